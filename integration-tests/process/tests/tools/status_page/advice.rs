//! Advice of the pages and the logs for servers that a script, systemd or a container runs.

use std::fs;
use std::net::TcpStream;
use std::path::Path;
use std::process::Command;

use harness::broker::BrokerConfig;
use harness::proc::{Finished, Port, Process, behind, binary, install, run, skipped, wait_until};
use harness::zk::{ZkConfig, http_get};

use super::wait_finding;

const CONTAINER: [&str; 4] = ["--pid", "--fork", "--kill-child", "--mount-proc"];

fn server_command(program: &str, file: &Path) -> Command {
    let mut command = Command::new(binary(program));
    command.arg(file).env_remove("LOG_DIR");
    command
}

/// Runs a command from a script, in namespaces of its own. The script gets the command as `"$@"`.
fn unshared(flags: &[&str], script: &str, command: &Command) -> Command {
    let mut unshare = Command::new("unshare");
    unshare.args(flags).args(["sh", "-c", script, "sh"]);
    behind(unshare, command)
}

/// Runs a command in the namespaces of a container, as `docker exec` does.
fn run_inside(container: &Process, command: &Command) -> Finished {
    let (mut nsenter, namespaces) =
        (Command::new("nsenter"), format!("/proc/{}/ns", container.pid()));
    nsenter.arg(format!("--pid={namespaces}/pid_for_children"));
    nsenter.arg(format!("--mount={namespaces}/mnt"));
    run(behind(nsenter, command), b"")
}

#[test]
fn page_advises_the_way_in_which_its_server_is_run() {
    if !nix::unistd::geteuid().is_root() {
        return skipped("only root can make namespaces");
    }
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let stopped = Port::reserve();
    let connect = format!("{},{}", zookeeper.connect_string(), stopped.addr());
    let as_unit = "mount -t tmpfs none /run && mkdir -p /run/systemd/system && \
        mount -t tmpfs none /etc && mkdir -p /etc/systemd/system && : > /etc/systemd/system/zookeeper.service && \
        echo 0::/system.slice/kafka.service > /run/cgroup && mount --bind /run/cgroup /proc/$$/cgroup && exec \"$@\"";
    let cases = [
        (&[][..], "exec \"$@\"", "zkServer.sh start"),
        (&["--mount"], as_unit, "sudo systemctl start zookeeper"),
        (&CONTAINER, "exec \"$@\"", "start its container"),
        (&CONTAINER, "\"$@\" & wait", "start its container"),
    ];
    for (id, (flags, script, advice)) in (1..).zip(cases) {
        let (folder, web) = (dir.path().join(id.to_string()), Port::reserve());
        let lines = format!("metrics.http.host=127.0.0.1\nmetrics.http.port={}", web.number());
        let _config = BrokerConfig::new(&folder, id, &format!("{connect}/{id}"), &[&lines]);
        let command = server_command("broker", &folder.join("server.properties"));
        let broker =
            Process::spawn("broker", unshared(flags, script, &command), &folder.join("out"));
        wait_until("the page", || broker.log().contains("Serving metrics"));
        let about = stopped.addr().to_string();
        wait_finding(web.addr(), "server-down", |one| {
            let is_down = one["about"] == about && one["sentence"].to_string().contains("is down");
            assert!(!is_down || one["command"] == advice, "{one}");
            is_down
        });
        let refusal = http_get(web.addr(), "/", &[("X-Forwarded-For", "192.0.2.1")]).body;
        let has_tunnel = String::from_utf8_lossy(&refusal).contains("ssh -L");
        assert_eq!(has_tunnel, flags != CONTAINER, "{script}");
    }
}

#[test]
fn second_server_in_a_container_gets_no_advice_to_stop_the_first() {
    if !nix::unistd::geteuid().is_root() {
        return skipped("only root can make namespaces");
    }
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let folder = dir.path().join("broker");
    let _broker = BrokerConfig::new(&folder, 1, &zookeeper.connect_string(), &[]);
    let server = ZkConfig::new(&dir.path().join("server"));
    let start = |program: &str, file: &Path| {
        let command = unshared(&CONTAINER, "exec \"$@\"", &server_command(program, file));
        Process::spawn(program, command, &file.with_extension("out"))
    };
    let (properties, zoo) = (folder.join("server.properties"), server.write());
    let (first_broker, first_server) = (start("broker", &properties), start("zk-server", &zoo));
    wait_until("both servers", || {
        first_broker.log().contains("started (kafka.server.KafkaServer)")
            && TcpStream::connect(server.addr()).is_ok()
    });
    let (other_port, other_folder) = (Port::reserve(), dir.path().display());
    let refuse = |first: &Process, (program, file): (&str, &Path), line: &str, message: &str| {
        let copy = dir.path().join("second.cfg");
        fs::write(&copy, fs::read_to_string(file).unwrap() + "\n" + line).unwrap();
        let second = run_inside(first, &server_command(program, &copy));
        let output = second.stdout + &second.stderr;
        let advice = output.lines().find(|line| line.contains(message));
        assert!(advice.is_some_and(|line| !line.contains("stop ")), "{output}");
    };
    let line = format!("log.dirs={other_folder}/logs");
    refuse(&first_broker, ("broker", &properties), &line, "is taken by process 1 ");
    let line = format!("listeners=PLAINTEXT://{}", other_port.addr());
    refuse(&first_broker, ("broker", &properties), &line, "(process 1) is using");
    let line = format!("dataDir={other_folder}/data");
    refuse(&first_server, ("zk-server", &zoo), &line, "is taken (process 1 ");

    install(dir.path());
    let mut stop = Command::new(dir.path().join("zookeeper/bin/zkServer.sh"));
    stop.arg("stop").arg(&zoo);
    let advice = run_inside(&first_server, &stop).stderr;
    assert!(advice.contains("this container") && !advice.contains("kill"), "{advice}");
}
