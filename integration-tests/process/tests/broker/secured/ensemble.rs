//! An ensemble of ours and Apache's whose members use both TLS and logins.

use harness::certificates::Authority;
use harness::java_or_skip;
use harness::zk::{Ensemble, Kind, Load, check};

#[test]
fn leaders_of_both_kinds_are_killed_with_tls_and_logins() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let ca = Authority::new(&dir.path().join("tls"));
    let key = ca.certify("server", "/CN=server", "DNS:localhost,IP:127.0.0.1", 99);
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule required";
    let sections = format!(
        "QuorumServer {{ {module} user_zk=\"secret\"; }};\n\
         QuorumLearner {{ {module} username=\"zk\" password=\"secret\"; }};\n"
    );
    let jaas = dir.path().join("server.jaas");
    std::fs::write(&jaas, sections).unwrap();
    let trusted = ca.path("ca.pem");
    let mut ensemble = Ensemble::local(dir.path(), 3, 0)
        .java(java)
        .property("java.security.auth.login.config", jaas.to_str().unwrap())
        .property("zookeeper.fips-mode", "false")
        .line("sslQuorum=true")
        .line(&format!("ssl.quorum.keyStore.location={}", key.display()))
        .line(&format!("ssl.quorum.trustStore.location={}", trusted.display()))
        .line("quorum.auth.enableSasl=true")
        .line("quorum.auth.learnerRequireSasl=true")
        .line("quorum.auth.serverRequireSasl=true");
    let kinds = [Kind::Ours, Kind::Ours, Kind::Java("3.9.5")];
    let mut leader = ensemble.start_all_led_by_highest(&kinds);
    assert_eq!(leader, 3);
    let load = Load::start(&ensemble.addrs(), 3, 20_000);
    // Apache's leads first. One of ours leads next, with Apache's as its follower.
    for _ in 0..2 {
        load.wait_for(30);
        ensemble.kill(leader);
        load.wait_for(30);
        ensemble.start(leader, kinds[leader - 1]);
        leader = ensemble.wait_serving();
    }
    check(&mut ensemble, load);
}
