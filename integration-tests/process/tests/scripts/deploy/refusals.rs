//! Machines that `deploy.sh` refuses, before it has changed any.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use harness::proc::{repo_root, run};

use super::pis::Pis;

/// Prints all that a deployment would change.
const FILES: &str = "find /opt/zookeeper* /opt/kafka* /var/lib/zookeeper-kafka /etc/systemd/system /var/lib/dpkg/status \
                     -printf '%p %s %T@\\n' 2> /dev/null || true";

#[track_caller]
fn assert_refused(pis: &Pis, options: &str, sentences: &[&str]) {
    let before = pis.on_each(FILES);
    let log = pis.deploy(&format!("--packages 1 {options}"), 1);
    for sentence in sentences {
        assert!(log.contains(sentence), "{sentence}");
    }
    assert!(log.ends_with("nothing was changed\n"));
    assert_eq!(pis.on_each(FILES), before);
    assert!(!pis.path("keys").exists());
}

#[test]
fn unfit_machines_are_refused_before_any_change() {
    let Some(pis) = Pis::boot() else { return };
    pis.pack_nothing();
    let before = pis.on_each(FILES);
    // The date of Ubuntu 26.04 ignores the width of a field.
    pis.on(1, "printf '#!/bin/bash\\nexec /bin/date \"${@//%%3N/%%N}\"\\n' > /usr/local/bin/date; chmod +x /usr/local/bin/date");
    let plan = pis.deploy("--packages 1 --dry-run", 0);
    assert!(plan.contains("make or renew the certificates") && plan.contains("--open founds one"));
    assert!(plan.contains("write /opt/kafka/config/server.properties for broker 3"));
    assert!(plan.contains("pi-node13, pi-node14, pi-node15: its own name is 127.0.1.1"));
    assert_eq!(pis.on_each(FILES), before);
    assert!(!pis.path("keys").exists());

    // One run names the faults of all machines.
    pis.on(
        0,
        "sed -i 's/.* pi-node14/127.0.1.1 pi-node14/' /etc/hosts
         systemd-run --quiet --unit other /usr/sbin/sshd -D -f /dev/null -h /root/host_key -p 9092
         mkdir -p /opt/kafka_data; echo broker.id=1 > /opt/kafka_data/meta.properties",
    );
    pis.on(
        1,
        "printf '#!/bin/sh\\nexec /bin/date -d \"1 day ago\" \"$@\"\\n' > /usr/local/bin/date; chmod +x /usr/local/bin/date",
    );
    pis.on(2, "mkdir /opt/kafka_data; mount -t tmpfs -o size=20m small /opt/kafka_data");
    // Any user can run a program with the broker's name, and with a file and a folder of its own.
    pis.on(
        2,
        "cp /usr/bin/cat /tmp/broker; mkfifo -m 644 /tmp/pipe; install -d -o nobody /tmp/own; echo log.dirs=/tmp/own > /tmp/file
         systemd-run --quiet --unit login --uid nobody -p Type=oneshot --remain-after-exit sh -c '/tmp/broker /tmp/file /tmp/pipe > /dev/null &'
         until pgrep -x broker; do sleep 0.1; done",
    );
    harness::proc::wait_until("the other program to listen", || {
        pis.on(0, "ss -Hltn").contains(":9092")
    });
    let sentences = [
        "pi-node13: pi-node14 has the address 127.0.1.1 there. Write into its /etc/hosts: 10.77.0.2 pi-node14",
        "pi-node13: port 9092 is taken by sshd",
        "pi-node13: /opt/kafka_data/meta.properties is data of an earlier cluster",
        "of nobody looks like kafka, and deploy.sh does not trust that user",
        "s ahead of that of pi-node14",
        "pi-node15: the disk of /opt/kafka_data has 20 MB free",
    ];
    assert_refused(&pis, "--secure", &sentences);

    // A file without log.dirs stands for Apache's default.
    pis.on(
        1,
        "mkdir -p /opt/kafka/config /tmp/kafka-logs; echo num.partitions=2 > /opt/kafka/config/server.properties
         echo broker.id=2 > /tmp/kafka-logs/meta.properties",
    );
    assert_refused(&pis, "", &["pi-node14: /tmp/kafka-logs/meta.properties is data"]);
    pis.on(1, "rm -r /opt/kafka /tmp/kafka-logs");

    // Two empty servers would make the third drop its znodes.
    pis.on(
        0,
        "mkdir -p /opt/zookeeper_data/version-2 /opt/zookeeper/conf; cd /opt/zookeeper_data
         echo znodes > version-2/log.1; echo 1 > myid",
    );
    assert_refused(&pis, "", &["log.1 is data of a single server"]);
    pis.on(
        0,
        "for n in 1 2 3; do echo server.$n=pi-node1$((n + 2)):2888:3888; done > /opt/zookeeper/conf/zoo.cfg
         echo secureClientPort=2281 >> /opt/zookeeper/conf/zoo.cfg",
    );
    let sentences = [
        "pi-node14 pi-node15 have no znodes, and would outvote pi-node13",
        "has secureClientPort, which --secure does not change",
    ];
    assert_refused(&pis, "--secure", &sentences);
    let sentences = ["are the same machine", "is in an ensemble of 3"];
    assert_refused(&pis, "pi@10.77.0.3", &sentences);
}

#[test]
fn wrong_arguments_are_refused_before_any_connection() {
    for (script, line, sentence) in [
        ("deploy.sh", "a b", "two machines stop when either one fails"),
        ("deploy.sh", "a pi@a c", "a is named twice"),
        ("deploy.sh", "a,b,c", "is not a machine"),
        ("deploy.sh", "a:22", "is not a machine"),
        ("deploy.sh", "a --secur", "unknown option --secur"),
        ("deploy.sh", "a --wait soon", "a number of seconds"),
        ("deploy.sh", "a --keys --secure", "--keys needs a value"),
        ("deploy.sh", "a --open --secure", "contradict each other"),
        ("deploy.sh", "a --close-plaintext", "needs --secure"),
        ("deploy.sh", "a --add b", "two machines stop when either one fails"),
        ("deploy.sh", "a b --remove c", "at least three machines must remain"),
        ("deploy.sh", "a --uninstall --secure", "a run of their own"),
        ("deploy.sh", "a --remove-client ../b", "a client's name"),
        ("deploy.sh", "a --set num.partitions", "write --set num.partitions=VALUE"),
        ("deploy.sh", "a --set k=1\n--uninstall", "has a line break"),
        ("deploy.sh", "a --set k=1 --unset k", "k is named twice"),
        ("deploy.sh", "a --set k=1 --uninstall", "a run of their own"),
        ("deploy.sh", "a --backup b --restore b", "a run of their own"),
        ("deploy.sh", "a --backup nas:/b", "a folder of this computer"),
        ("deploy.sh", "a --backup b --keep 0", "a number from 1 on"),
        ("deploy.sh", "a --restore b --keep 3", "--keep needs --backup"),
        ("deploy.sh", "a --backup b --run 3", "--run needs --restore"),
        ("deploy.sh", "--keys /nonexistent --secure", "knows no cluster yet"),
        ("add-client.sh", "a ../name topic", "a client's name"),
        ("add-client.sh", "a name *", "a topic's name"),
    ] {
        let mut command = Command::new(repo_root().join("scripts").join(script));
        // ssh ends at a missing configuration, so a fault of the script reaches no host.
        command.args(["--ssh-config", "/nonexistent"]);
        command.args(line.split(' '));
        let finished = run(command, b"");
        assert_eq!(finished.status.code(), Some(2), "{line}: {finished:?}");
        assert!(finished.stderr.contains(sentence), "{line}: {finished:?}");
    }
}

#[test]
fn each_failure_of_ssh_has_its_own_remedy() {
    let dir = tempfile::tempdir().unwrap();
    let ssh = dir.path().join("ssh");
    fs::write(&ssh, "#!/bin/sh\necho \"$ERROR\" >&2; exit 255\n").unwrap();
    fs::set_permissions(&ssh, fs::Permissions::from_mode(0o755)).unwrap();
    let path = format!("{}:{}", dir.path().display(), std::env::var("PATH").unwrap());

    for (error, remedy) in [
        ("ssh: connect to host a port 22: No route to host", "switched on"),
        ("ssh: connect to host a port 22: Connection timed out", "switched on"),
        ("ssh: Could not resolve hostname a: Name or service not known", "Check the name"),
        ("ssh: connect to host a port 22: Connection refused", "has no ssh server"),
        ("@ WARNING: REMOTE HOST IDENTIFICATION HAS CHANGED! @", "ssh-keygen -R a"),
        ("pi@a: Permission denied (publickey).", "ssh-copy-id pi@a"),
    ] {
        let mut command = Command::new(repo_root().join("scripts/deploy.sh"));
        command
            .args(["--ssh-config", "/nonexistent", "pi@a"])
            .env("PATH", &path)
            .env("LOG_DIR", dir.path())
            .env("ERROR", error);
        let printed = run(command, b"").stderr;
        assert!(printed.contains(error) && printed.contains(remedy), "{printed}");
        assert_eq!(printed.contains("ssh-copy-id"), error.contains("denied"), "{printed}");
    }
}

#[test]
fn revocation_next_to_a_dead_machine_names_another_way() {
    let dir = tempfile::tempdir().unwrap();
    let issued = dir.path().join("users/.issued");
    fs::create_dir_all(&issued).unwrap();
    fs::write(issued.join("laptop"), "01\n").unwrap();

    let printed =
        run_with_program(dir.path(), "ssh", "exit 255", &["a", "--remove-client", "laptop"]);
    assert!(printed.contains("--remove --force --allow-principal User:CN=laptop"), "{printed}");
}

/// Runs `deploy.sh` with a script in the place of a program, and returns all that it has printed.
fn run_with_program(dir: &Path, name: &str, script: &str, options: &[&str]) -> String {
    fs::write(dir.join(name), format!("#!/bin/sh\n{script}\n")).unwrap();
    fs::set_permissions(dir.join(name), fs::Permissions::from_mode(0o755)).unwrap();

    let mut command = Command::new(repo_root().join("scripts/deploy.sh"));
    command.args(["--ssh-config", "/nonexistent", "--keys"]).arg(dir).args(options);
    command.env("PATH", format!("{}:{}", dir.display(), std::env::var("PATH").unwrap()));
    command.env("LOG_DIR", dir);
    let finished = run(command, b"");
    assert!(!finished.status.success(), "{finished:?}");
    finished.stdout + &finished.stderr
}

#[test]
fn macos_gets_one_sentence() {
    let dir = tempfile::tempdir().unwrap();
    let printed = run_with_program(dir.path(), "uname", "echo Darwin", &["a"]);
    assert!(printed.contains("needs Linux") && printed.lines().count() == 1, "{printed}");
}

#[test]
fn machines_are_remembered_only_for_a_single_cluster() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join(".targets"), "pi@b\n").unwrap();
    for (clusters, expected) in [
        (" a b c d \n", "Checking b c d a "),
        (" a b c d \n", "ssh pi@b fails"),
        (" a b c d \n e \n", "knows several clusters"),
    ] {
        fs::write(dir.path().join(".clusters"), clusters).unwrap();
        let printed = run_with_program(dir.path(), "ssh", "exit 255", &["--remove", "a"]);
        assert!(printed.contains(expected), "{printed}");
    }

    fs::write(dir.path().join(".clusters"), " a \n").unwrap();
    let printed = run_with_program(dir.path(), "ssh", "exit 255", &["--uninstall"]);
    assert!(printed.contains("need the names of the machines"), "{printed}");
}
