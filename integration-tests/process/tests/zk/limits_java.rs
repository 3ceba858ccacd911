//! Limits between the servers of an ensemble, in a full run also with one of Apache's at the other end: timeouts, how many
//! learners are synchronized at a time, the options of their sockets, and what ours logs about a peer that wants TLS or SASL.
#![allow(
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test: plain sockets, folders"
)]

use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;

use harness::java_or_skip;
use harness::peers::{Java, first_or_all};
use harness::proc::{Port, Socket, skipped, wait_until};
use harness::zk::{Ensemble, Kind, Learner, ZkClient};
use proto::quorum::PacketType;
use proto::zk::OpCode;
use proto::zk::acl::Acl;
use proto::zk::request::CreateRequest;

const OURS: Kind = Kind::Ours;
const JAVA: Kind = Kind::Java("3.9.5");
/// A learner and its leader. In a full run either kind leads the other.
fn pairs() -> Vec<[Kind; 2]> {
    first_or_all([[OURS, OURS], [JAVA, OURS], [OURS, JAVA]])
}

fn connect(ensemble: &Ensemble, id: usize) -> ZkClient {
    ensemble.connect(id, 60_000)
}

/// Number of large znodes that is more than the sockets buffer for a peer that does not read.
const UNREAD_REPLIES: u64 = 24;

/// Creates `UNREAD_REPLIES` znodes of 900,000 bytes, whose names begin with `name`.
fn fill(client: &mut ZkClient, name: &str) {
    for n in 0..UNREAD_REPLIES {
        let create = CreateRequest {
            path: &format!("/{name}{n}"),
            data: Some(&[b'x'; 900_000]),
            acl: vec![Acl::OPEN],
            flags: 0,
        };
        client.must(OpCode::Create, &create);
    }
}

/// `leader.maxConcurrentSnapSyncs` and `leader.maxConcurrentDiffSyncs`: while another one takes its time an
/// observer is refused and comes again, until there is a place.
#[test]
fn an_observer_comes_in_when_there_is_a_place() {
    let java = java_or_skip!();
    for [observer, leader] in pairs() {
        let dir = tempfile::tempdir().unwrap();
        let mut ensemble = Ensemble::local(dir.path(), 1, 2)
            .java(java)
            .line("standaloneEnabled=false")
            .line("initLimit=200")
            .line(&format!("commitLogCount={}", UNREAD_REPLIES + 6))
            .line("snapshotSizeFactor=-1")
            .line("leader.maxConcurrentSnapSyncs=1")
            .line("leader.maxConcurrentDiffSyncs=1");
        ensemble.start(1, leader);
        ensemble.wait_serving();
        let mut client = connect(&ensemble, 1);
        // What comes before is not in the committed log any more.
        for n in 0..9 {
            assert_eq!(client.create(&format!("/first{n}"), 0), Ok(0));
        }
        fill(&mut client, "snap");
        comes_in_after(&mut ensemble, observer, leader, PacketType::Snap, 0);
        ensemble.stop(2);
        let last = ensemble.zxid(1).unwrap();
        let last = i64::from_str_radix(last.trim_start_matches("0x"), 16).unwrap();
        fill(&mut client, "diff");
        comes_in_after(&mut ensemble, observer, leader, PacketType::Diff, last);
        let mut client = connect(&ensemble, 2);
        for name in ["snap", "diff"] {
            let path = format!("/{name}{}", UNREAD_REPLIES - 1);
            assert!(client.synced(&path).unwrap().is_some());
        }
    }
}

/// One whose history ends there is sent this and does not read it; server 2 waits until it has gone.
fn comes_in_after(
    ensemble: &mut Ensemble,
    observer: Kind,
    leader: Kind,
    sync: PacketType,
    zxid: i64,
) {
    let mut slow = Learner::observes(ensemble.ports(1)[1], 3, zxid);
    assert_eq!(slow.sync(), Some(sync));
    ensemble.start(2, observer);
    let what = if sync == PacketType::Snap { "snap" } else { "diff" };
    let refused = match leader {
        OURS => {
            format!("too many concurrent {what} syncs: it would be number 2, 1 are allowed")
        }
        _ => format!("new {what} sync would make 2 concurrently in progress; maximum is 1"),
    };
    wait_until("it to be refused twice", || ensemble.log(1).matches(&refused).count() > 1);
    assert_eq!(ensemble.mode(2), None);
    drop(slow);
    ensemble.wait_serving();
    assert_eq!(ensemble.mode(2).as_deref(), Some("observer"));
}

/// `syncLimit`: a follower that stands still is given up by the leader, and a leader by its followers;
/// each comes back. Apache's side closes its sockets and writes to them in threads of their own, which
/// nothing but options asks of it.
#[test]
fn stalled_learner_is_dropped_and_returns() {
    let java = java_or_skip!();
    for [other, leader] in pairs() {
        let dir = tempfile::tempdir().unwrap();
        let mut ensemble = Ensemble::local(dir.path(), 3, 0)
            .java(java)
            .line("learner.asyncSending=true")
            .line("learner.closeSocketAsync=true")
            .line("leader.closeSocketAsync=true")
            .line("syncLimit=6");
        ensemble.start_all_led_by_highest(&[other, other, leader]);
        ensemble.pause(1);
        wait_until("the leader to miss it", || {
            let mntr = ensemble.four_letter(3, "mntr");
            mntr.contains("zk_synced_followers\t1\n")
        });
        ensemble.unpause(1);
        wait_until("the follower to return", || {
            ensemble.four_letter(3, "mntr").contains("zk_synced_followers\t2\n")
        });
        assert_eq!(ensemble.wait_serving(), 3);
        ensemble.pause(3);
        wait_until("another leader", || {
            [1, 2].map(|id| ensemble.mode(id)).contains(&Some("leader".to_owned()))
        });
        if other == OURS {
            ensemble.wait_log(1, "leader 3 has been silent for");
        }
        // Its vote may have come before it serves.
        ensemble.through(1, |client| client.create("/without", 0));
        ensemble.unpause(3);
        assert_ne!(ensemble.wait_serving(), 3);
        let there = ensemble.through(3, |client| client.synced("/without"));
        assert!(there.is_some());
    }
}

/// Two members, of which the first looks for the quorum port of the second, which leads, somewhere else.
fn start_with_wrong_port(
    dir: &Path,
    java: Java,
    kinds: [Kind; 2],
    port: u16,
    lines: &[&str],
) -> Ensemble {
    let mut ensemble = Ensemble::local(dir, 2, 0).java(java);
    for line in lines {
        ensemble = ensemble.line(line);
    }
    let election = ensemble.ports(2)[2];
    ensemble.own_line(1, &format!("server.2=127.0.0.1:{port}:{election}"));
    for id in [1, 2] {
        ensemble.start(id, kinds[id - 1]);
    }
    ensemble
}

/// The servers find each other once the first one has the right port.
#[track_caller]
fn correct_port(ensemble: &mut Ensemble, kind: Kind) {
    ensemble.kill(1);
    let [_, quorum, election] = ensemble.ports(2);
    ensemble.own_line(1, &format!("server.2=127.0.0.1:{quorum}:{election}"));
    ensemble.start(1, kind);
    assert_eq!(ensemble.wait_serving(), 2);
}

/// `initLimit`: a follower whose leader sends nothing, and a leader whose follower does not come, give up.
#[test]
fn no_server_waits_beyond_init_limit() {
    let java = java_or_skip!();
    for kinds in pairs() {
        let dir = tempfile::tempdir().unwrap();
        let silent = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let port = silent.local_addr().unwrap().port();
        let mut ensemble = start_with_wrong_port(dir.path(), java, kinds, port, &["initLimit=4"]);
        ensemble.wait_log(2, "Timeout while waiting for epoch from quorum");
        let given_up = match kinds[0] {
            OURS => "leader 2 has been silent for",
            _ => "Read timed out",
        };
        ensemble.wait_log(1, given_up);
        correct_port(&mut ensemble, kinds[0]);
    }
}

/// A follower whose leader refuses it votes again; the leader sees that and gives up with `leader.maxTimeToWaitForEpoch`.
#[test]
fn a_leader_that_cannot_be_reached_is_left_and_knows_it() {
    let java = java_or_skip!();
    let lines =
        ["initLimit=200", "connectToLearnerMasterLimit=3", "leader.maxTimeToWaitForEpoch=300"];
    for kinds in pairs() {
        let dir = tempfile::tempdir().unwrap();
        let nobody = Port::reserve();
        let mut ensemble = start_with_wrong_port(dir.path(), java, kinds, nobody.number(), &lines);
        let given_up = match kinds[1] {
            OURS => "Quit leading due to voter changed mind.",
            _ => "Timeout while waiting for epoch from quorum",
        };
        ensemble.wait_log(2, given_up);
        if kinds[0] == OURS {
            ensemble.wait_log(1, "can't be reached");
        }
        correct_port(&mut ensemble, kinds[0]);
        let mntr = ensemble.four_letter(2, "mntr");
        let counted = "zk_quit_leading_due_to_disloyal_voter\t";
        assert!(mntr.contains(counted), "{mntr}");
        assert!(!mntr.contains(&format!("{counted}0\n")), "{kinds:?}");
    }
}

/// `leader.nodelay` and `follower.nodelay`: each is for its own end of the connections between leader and
/// followers.
#[test]
fn each_end_delays_small_packets_as_configured() {
    let java = java_or_skip!();
    for kinds in pairs() {
        for [of_follower, of_leader] in [[true, false], [false, true]] {
            let dir = tempfile::tempdir().unwrap();
            let mut ensemble = Ensemble::local(dir.path(), 2, 0).java(java);
            // true is the default of both
            ensemble = if of_leader {
                ensemble.property("follower.nodelay", "false")
            } else {
                ensemble.property("leader.nodelay", "false")
            };
            assert_eq!(ensemble.start_all(&kinds), 2);
            let [_, quorum, _] = ensemble.ports(2);
            for (id, wanted) in [(1, of_follower), (2, of_leader)] {
                let sockets = match ensemble.process(id).sockets() {
                    Ok(sockets) => sockets,
                    Err(why) => return skipped(&why),
                };
                let end = |socket: &Socket| socket.port == quorum || socket.peer_port == quorum;
                let ends: Vec<bool> =
                    sockets.into_iter().filter(end).map(|socket| socket.nodelay).collect();
                assert_eq!(ends, [wanted], "{} of {kinds:?}", kinds[id - 1]);
            }
        }
    }
}

/// A server of Java's that wants TLS or SASL between servers stays out; ours log why, and serve.
#[test]
fn a_member_that_wants_tls_or_sasl_is_logged() {
    let java = java_or_skip!();
    let jaas = tempfile::NamedTempFile::new().unwrap();
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule required";
    let text = format!(
        "QuorumServer {{ {module} user_zk=\"secret\"; }};\n\
         QuorumLearner {{ {module} username=\"zk\" password=\"secret\"; }};\n"
    );
    std::fs::write(&jaas, text).unwrap();
    let login = format!("-Djava.security.auth.login.config={}", jaas.path().display());
    let sasl = [
        "quorum.auth.enableSasl=true",
        "quorum.auth.learnerRequireSasl=true",
        "quorum.auth.serverRequireSasl=true",
    ];
    for (lines, warning) in [
        (
            &["sslQuorum=true"][..],
            "it sent a TLS hello: set sslQuorum=true or portUnification=true here",
        ),
        (&sasl[..], "it logs in by SASL: set quorum.auth.enableSasl=true here too"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let mut ensemble = Ensemble::local(dir.path(), 3, 0)
            .java(java)
            .java_option(&login)
            // Which knows no DIGEST-MD5.
            .java_option("-Dzookeeper.fips-mode=false");
        for line in lines {
            ensemble.own_line(3, line);
        }
        for (id, kind) in [(1, OURS), (2, OURS), (3, JAVA)] {
            ensemble.start(id, kind);
        }
        for id in [1, 2] {
            ensemble.wait_log(id, warning);
        }
        assert_eq!(ensemble.mode(3), None);
        ensemble.through(1, |client| client.create("/served", 0));
    }
}
