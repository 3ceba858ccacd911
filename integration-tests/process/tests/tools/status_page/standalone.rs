//! A ZooKeeper server that was started alone, and was not restarted when its file got the lines of an ensemble.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use harness::proc::{Finished, install, run, wait_until};
use harness::zk::{Ensemble, Kind, ZkClient};
use serde_json::Value;

use super::cluster::Broker;
use super::outages::{configure_machines, join_addresses};
use super::{findings, wait_finding};
use crate::doctor::doctor;

const RESTART: &str = "zkServer.sh --config \"$CONFIG\" restart";
/// The arguments of `find` that put a member's data aside.
const RENAME: &str = "-name version-2 -prune -execdir mv version-2 former ';'";

/// A user's shell with ZooKeeper's scripts. It stops the server that they have started.
struct Shell {
    home: PathBuf,
    config: PathBuf,
}

impl Shell {
    fn run(&self, line: &str) -> Finished {
        let path = format!("{}/zookeeper/bin:/usr/bin:/bin", self.home.display());
        let mut shell = Command::new("bash");
        shell.args(["-c", line]).current_dir(&self.home).env("PATH", path).env("HOME", &self.home);
        shell.env("ZOO_LOG_DIR", self.home.join("logs")).env("CONFIG", &self.config);
        run(shell, b"")
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        self.run("zkServer.sh --config \"$CONFIG\" stop");
    }
}

/// Returns the doctor's findings about the state of the members.
fn examine(config: &Path) -> Vec<Value> {
    let report = doctor(&["--json", "--config", config.to_str().unwrap()]).stdout;
    let report: Value = serde_json::from_str(&report).unwrap();
    let mut found = report["findings"].as_array().unwrap().clone();
    found.retain(|finding| finding["id"] == "standalone" || finding["id"] == "quorum");
    found
}

#[track_caller]
fn assert_standalone(config: &Path, level: &str) -> String {
    let found = examine(config);
    let [finding] = &found[..] else { panic!("{found:?}") };
    assert!(finding["id"] == "standalone" && finding["level"] == level, "{finding}");
    finding["command"].as_str().unwrap().to_owned()
}

/// Starts member 1 with a file that has only its own `server.N` line.
fn start_alone(ensemble: &Ensemble, home: &Path) -> Shell {
    let file = ensemble.write(1);
    let text = fs::read_to_string(&file).unwrap();
    let is_of_other = |line: &str| line.starts_with("server.") && !line.starts_with("server.1=");
    let lines = Vec::from_iter(text.lines().filter(|line| !is_of_other(line)));
    fs::write(&file, lines.join("\n")).unwrap();

    install(home);
    let shell = Shell { home: home.to_owned(), config: ensemble.member_dir(1) };
    shell.run("zkServer.sh --config \"$CONFIG\" start").success();
    ensemble.wait_mode(1, Some("standalone"));
    shell
}

/// Starts the other members, and writes `/alone` to the standalone tree and `/shared` to that of the quorum.
fn split_trees(ensemble: &mut Ensemble) {
    for id in [2, 3] {
        ensemble.start(id, Kind::Ours);
    }
    wait_until("the quorum", || [2, 3].iter().all(|id| ensemble.mode(*id).is_some()));
    for (id, path) in [(1, "/alone"), (2, "/shared")] {
        let mut client = ZkClient::connect(ensemble.addr(id), 30_000).unwrap();
        assert_eq!(client.create(path, 0).unwrap(), 0);
    }
}

#[test]
fn standalone_member_is_an_error_whose_cure_saves_its_znodes() {
    let dir = tempfile::tempdir().unwrap();
    let (mut ensemble, pages) = configure_machines(&dir.path().join("zk"));
    let shell = start_alone(&ensemble, dir.path());
    assert!(examine(&shell.config).is_empty());
    assert!(findings(pages[0].addr()).is_empty());

    // No second tree exists before the others start.
    ensemble.write(1);
    assert_standalone(&shell.config, "warning");
    wait_finding(pages[0].addr(), "standalone", |finding| finding["level"] == "warning");

    split_trees(&mut ensemble);
    let cure = assert_standalone(&shell.config, "error");
    let from_afar = assert_standalone(&ensemble.member_dir(2), "error");
    assert!(from_afar.starts_with("on 127.0.0.1, "), "{from_afar}");
    let broker = Broker::start(dir.path(), 1, &join_addresses(&ensemble), &[]);
    for page in [pages[1].addr(), pages[2].addr(), broker.page()] {
        wait_finding(page, "standalone", |finding| {
            finding["level"] == "error" && finding["command"].to_string().contains("zkBackup.sh")
        });
    }
    drop(broker);
    let own = wait_finding(pages[0].addr(), "standalone", |finding| finding["level"] == "error");
    assert_eq!(own["command"], cure);

    // The command drops nothing, whichever tree the owner wants.
    shell.run(&cure).success();
    assert_eq!(ensemble.mode(1).as_deref(), Some("standalone"));

    // The owner chooses the others' tree. A second run, which finds a member, leaves the first copy as it is.
    shell.run("zkServer.sh --config \"$CONFIG\" stop").success();
    shell.run(&format!("find \"$CONFIG\" {RENAME}")).success();
    shell.run(RESTART).success();
    ensemble.wait_mode(1, Some("follower"));
    shell.run(&cure).success();
    let saved = shell.run("for copy in znodes-*; do zkBackup.sh --from $copy ls /; done").stdout;
    assert!(saved.contains("alone"), "{saved}");
    let mut client = ZkClient::connect(ensemble.addr(1), 30_000).unwrap();
    assert!(client.synced("/shared").unwrap().is_some());
    assert!(examine(&shell.config).is_empty());
}

#[test]
fn steps_of_the_finding_keep_the_standalone_tree() {
    let dir = tempfile::tempdir().unwrap();
    let (mut ensemble, _pages) = configure_machines(&dir.path().join("zk"));
    let shell = start_alone(&ensemble, dir.path());
    ensemble.write(1);
    split_trees(&mut ensemble);
    shell.run(&assert_standalone(&shell.config, "error")).success();

    for id in [2, 3] {
        ensemble.stop(id);
        shell.run(&format!("find '{}' {RENAME}", ensemble.member_dir(id).display())).success();
    }
    shell.run(RESTART).success();
    for id in [2, 3] {
        ensemble.start(id, Kind::Ours);
        ensemble.wait_mode(id, Some("follower"));
    }

    let mut client = ZkClient::connect(ensemble.addr(3), 30_000).unwrap();
    assert!(client.synced("/alone").unwrap().is_some());
    assert!(examine(&shell.config).is_empty());
}
