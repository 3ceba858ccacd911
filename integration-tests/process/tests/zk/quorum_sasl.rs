//! Logins of the servers of an ensemble at each other, ours and Apache's.
#![allow(
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test: writes its files, starts programs"
)]

use std::path::Path;

use harness::java_or_skip;
use harness::zk::Kind::{Java, Ours};
use harness::zk::{Ensemble, Kind, Load, check};

const JAVA: Kind = Java("3.9.5");
const MODULE: &str = "org.apache.zookeeper.server.auth.DigestLoginModule required";
const LINES: [&str; 3] = [
    "quorum.auth.enableSasl=true",
    "quorum.auth.learnerRequireSasl=true",
    "quorum.auth.serverRequireSasl=true",
];

/// Three servers that know one user, and a file with a wrong password for it.
fn ensemble(dir: &Path) -> Ensemble {
    let file = dir.join("server.jaas");
    let text = format!(
        "Peers {{ {MODULE} user_zk=\"secret\"; }};\n\
         Peer {{ {MODULE} username=\"zk\" password=\"secret\"; }};\n\
         Stranger {{ {MODULE} username=\"zk\" password=\"guess\"; }};\n"
    );
    std::fs::write(&file, text).unwrap();
    Ensemble::local(dir, 3, 0)
        .property("java.security.auth.login.config", file.to_str().unwrap())
        .property("zookeeper.fips-mode", "false")
        .line("quorum.auth.server.saslLoginContext=Peers")
        .line("quorum.auth.learner.saslLoginContext=Peer")
}

#[test]
fn servers_log_in_at_each_other() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = ensemble(dir.path()).java(java);
    for line in LINES {
        ensemble = ensemble.line(line);
    }
    let kinds = [Ours, JAVA, Ours];
    ensemble.start_all_led_by_highest(&kinds);
    let load = Load::start(&ensemble.addrs(), 3, 20_000);
    load.wait_for(30);
    // Apache's or the other one of ours leads next.
    ensemble.kill(3);
    load.wait_for(30);
    ensemble.start(3, Ours);
    ensemble.wait_serving();
    check(&mut ensemble, load);
    ensemble.stop(1);
    ensemble.own_line(1, "quorum.auth.learner.saslLoginContext=Stranger");
    ensemble.start(1, Ours);
    ensemble.wait_log(3, "it cannot log in as \"zk\": DIGEST-MD5: the password is wrong");
    // A host has few lines a minute in the log of one process.
    ensemble.stop(1);
    ensemble.stop(3);
    ensemble.start(3, Ours);
    ensemble.wait_serving();
    for line in LINES {
        ensemble.own_line(1, line.split('=').next().unwrap());
    }
    ensemble.start(1, Ours);
    ensemble.wait_log(3, "it does not log in: set quorum.auth.learnerRequireSasl=true");
    assert!(!ensemble.log(3).contains("secret") && !ensemble.log(3).contains("guess"));
}

#[test]
fn a_running_ensemble_begins_to_log_in() {
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = ensemble(dir.path());
    ensemble.start_all(&[Ours; 3]);
    let load = Load::start(&ensemble.addrs(), 3, 20_000);
    for line in LINES {
        for id in ensemble.ids() {
            ensemble.own_line(id, line);
            ensemble.stop(id);
            ensemble.start(id, Ours);
            ensemble.wait_serving();
        }
        load.wait_for(10);
    }
    check(&mut ensemble, load);
}
