//! The folder `zookeeper` on a machine that has no Kafka, as in ZooKeeper's image.

use std::collections::BTreeSet;
use std::fs;

use harness::proc::{repo_root, run};

use super::installed::{Installed, names};
use crate::healthy::findings;

fn install() -> Installed {
    let at = Installed::new("");
    fs::remove_dir_all(at.path("kafka")).unwrap();
    at
}

#[test]
fn each_script_works() {
    let at = install();
    let snapshot = at.path("data/version-2/snapshot.0");
    let log = at.path("logs-of-transactions/version-2/log.1");
    let backup = at.path("backup");
    let [snapshot, log, backup] = [&snapshot, &log, &backup].map(|path| path.display());
    let server = at.port.addr();
    // `zkEnv.sh` is a part of the others.
    let mut tested = BTreeSet::from(["zkEnv.sh".to_owned()]);
    let mut expect = |line: &str, code, part: &str| {
        let done = at.run(line);
        assert_eq!(done.status.code(), Some(code), "{line}: {done:?}");
        assert!(done.stdout.contains(part), "{line}: {done:?}");
        tested.extend(line.split(' ').next().map(str::to_owned));
    };
    expect("zkServer-initialize.sh --myid=1", 0, "");
    at.start();
    expect("zkServer.sh status", 0, "Mode: standalone");
    expect(&format!("zkCli.sh -server {server} create /gone"), 0, "");
    expect(&format!("zkCli.sh -server {server} delete /gone"), 0, "");
    expect("zkWhy.sh --znode /gone", 0, "deleted");
    expect("zkDoctor.sh --facts", 0, r#""mode":"standalone""#);
    expect(&format!("zkBackup.sh --to {backup}"), 0, "");
    expect("zkCleanup.sh -n 3", 0, "");
    expect(&format!("zkTxnLogToolkit.sh -d {log}"), 0, "/gone");
    expect(&format!("zkSnapShotToolkit.sh {snapshot}"), 0, "/zookeeper");
    expect(&format!("zkSnapshotRecursiveSummaryToolkit.sh {snapshot} / 1"), 0, "/zookeeper");
    expect(&format!("zkSnapshotComparer.sh -l {snapshot} -r {snapshot} -b 1 -n 1"), 0, "");
    assert_eq!(Vec::from_iter(tested), names(&at.path("zookeeper/bin")));
}

#[test]
fn doctor_checks_zookeeper_and_refuses_questions_about_brokers() {
    let at = install();
    let elsewhere = at.path("elsewhere");
    fs::create_dir(&elsewhere).unwrap();
    fs::rename(at.path("zookeeper/conf/zoo.cfg"), elsewhere.join("zoo.cfg")).unwrap();
    let mut doctor = at.command("zkDoctor.sh --json");
    doctor.env("ZOOCFGDIR", &elsewhere);
    let found = findings(&run(doctor, b""));
    let ids: BTreeSet<_> = found.iter().filter_map(|one| one["id"].as_str()).collect();
    assert!(ids.contains("purge") && ids.contains("quorum"), "{found:#?}");

    // The doctor is a process of `zk-server` with this file among its arguments, and is not the server.
    let facts =
        at.run(&format!("zkDoctor.sh --facts --config {}/zoo.cfg", elsewhere.display())).success();
    assert!(facts.contains(r#""servers":[]"#), "{facts}");

    let broker = repo_root().join("conf/server.properties");
    for arguments in
        ["--restart 1", "--bootstrap-server pi:9092", &format!("--files {}", broker.display())]
    {
        let refused = at.run(&format!("zkDoctor.sh {arguments}"));
        assert_eq!(refused.status.code(), Some(3), "{refused:?}");
        assert!(refused.stderr.contains("needs the checks of Kafka"), "{refused:?}");
    }
}
