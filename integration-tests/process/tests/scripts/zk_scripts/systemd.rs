//! The scripts together with systemd: its units, and the server that it has started.

use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::process::Command;

use harness::proc::{Process, behind, run, skipped, wait_until};

use crate::zk_scripts::installed::Installed;

#[test]
fn systemd_units_name_what_was_installed() {
    let at = Installed::new("");
    let mut verify = Command::new("systemd-analyze");
    verify.arg("verify");
    for (unit, start) in [
        ("zookeeper", "zookeeper/bin/zkServer.sh start-foreground"),
        ("kafka", "kafka/bin/kafka-server-start.sh"),
    ] {
        let file = at.path(&format!("units/{unit}.service"));
        let text = fs::read_to_string(&file).unwrap();
        let start = format!("ExecStart={}", at.path(start).display());
        assert!(text.contains(&start) && !text.contains("@PREFIX@"), "{text}");
        verify.arg(file);
    }
    // Where systemd-analyze is there, it checks more.
    if Command::new("systemd-analyze").arg("--version").output().is_ok() {
        let verified = run(verify, b"");
        assert!(verified.status.success(), "{}", verified.stderr);
    }
}

/// One that systemd has started, as far as `/proc` and `systemctl` show it.
#[test]
fn zkserver_sh_knows_the_server_of_systemd() {
    if fs::metadata("/proc/self").unwrap().uid() != 0 {
        return skipped("only root can mount");
    }
    let at = Installed::new("");
    let run_as_unit = |line: &str, unit: &str, pid: u32| {
        let (cgroup, systemctl) = (at.path("cgroup"), at.path("programs/systemctl"));
        fs::write(&cgroup, format!("0::/system.slice/{unit}.service\n")).unwrap();
        fs::create_dir_all(at.path("programs")).unwrap();
        let main = format!("#!/bin/sh\n[ \"$4\" = zookeeper ] && echo {pid} || echo 1\n");
        fs::write(&systemctl, main).unwrap();
        fs::set_permissions(&systemctl, fs::Permissions::from_mode(0o755)).unwrap();
        let mut unshare = Command::new("unshare");
        let script = "mount --bind \"$0\" \"$1\" && shift && PATH=$1:$PATH && shift && exec \"$@\"";
        unshare.args(["--mount", "sh", "-c", script]).arg(cgroup);
        unshare.arg(format!("/proc/{pid}/cgroup"));
        unshare.arg(at.path("programs"));
        run(behind(unshare, &at.command(line)), b"")
    };
    let command = at.command("zkServer.sh start-foreground");
    let mut server = Process::spawn("zkServer.sh", command, &at.path("out"));
    wait_until("the server to serve", || at.srvr().contains("Mode: "));
    let pid = server.pid();
    for (line, code, shown, why) in [
        ("status", 0, "Mode: standalone".to_owned(), "systemctl status zookeeper"),
        ("start", 1, format!("already running as process {pid}."), "systemctl status zookeeper"),
        ("stop", 1, "FAILED TO STOP".to_owned(), "systemctl stop zookeeper"),
    ] {
        let finished = run_as_unit(&format!("zkServer.sh {line}"), "zookeeper", pid);
        assert_eq!(finished.status.code(), Some(code), "{finished:?}");
        assert!(finished.stdout.ends_with(&format!("{shown}\n")), "{finished:?}");
        assert!(finished.stderr.contains(why), "{finished:?}");
        // cron's, which has merely started it
        let finished = run_as_unit(&format!("zkServer.sh {line}"), "cron", pid);
        assert!(!finished.stderr.contains("systemctl"), "{finished:?}");
    }
    server.assert_running();
    server.stop();
}
