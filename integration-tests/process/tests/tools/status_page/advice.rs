//! Advice of the pages and the logs for servers that a script, systemd or a container runs.

use std::fs;
use std::path::Path;
use std::process::Command;

use harness::broker::BrokerConfig;
use harness::proc::{Port, Process, behind, binary, run, skipped, wait_until};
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
        let lines = format!(
            "metrics.http.host=127.0.0.1\nmetrics.http.port={}",
            web.number()
        );
        let _config = BrokerConfig::new(&folder, id, &format!("{connect}/{id}"), &[&lines]);
        let command = server_command("broker", &folder.join("server.properties"));
        let broker = Process::spawn(
            "broker",
            unshared(flags, script, &command),
            &folder.join("out"),
        );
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
