//! Synchronisation of a member with a leader of the other kind. Extra transactions in its log are truncated. Missing ones
//! arrive as transactions or, if there are too many, as a snapshot. An epoch that has no number left. And a member that
//! believes to be in step and is not.
#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test: prints what it saw, removes files"
)]

use std::path::Path;

use harness::peers::{Java, first_or_all, leading_or_all};
use harness::proc::{skipped, wait_until};
use harness::zk::{Ensemble, Kind, Load, ZkClient, ZkConfig, check, logged, logs};
use harness::{java_or_skip, netns};
use proto::jute::Jute;
use proto::zk::acl::{Acl, Id};
use proto::zk::request::CreateRequest;
use proto::zk::{ErrorCode, OpCode};

const OURS: Kind = Kind::Ours;
const JAVA36: Kind = Kind::Java("3.6.2");
const JAVA39: Kind = Kind::Java("3.9.5");
const TIMEOUT: i32 = 60_000;

fn connect(ensemble: &Ensemble, id: usize) -> ZkClient {
    ensemble.connect(id, TIMEOUT)
}

fn fill(ensemble: &Ensemble, name: &str, count: usize) {
    ensemble.through(1, |client| {
        for i in 0..count {
            let err = client.create(&format!("/{name}{i}"), 0)?;
            assert!(err == 0 || err == ErrorCode::NodeExists.code(), "{err}");
        }
        Ok(())
    });
}

fn count_in_log(ensemble: &Ensemble, id: usize, what: &str) -> usize {
    ensemble.log(id).matches(what).count()
}

/// Log lines of leader or learner for each kind of sync; of the two, our log is read.
fn synced_by(ensemble: &Ensemble, leader: (usize, Kind), how: [&str; 2]) -> usize {
    match leader {
        (id, OURS) => count_in_log(ensemble, id, how[0]),
        _ => count_in_log(ensemble, 3, how[1]),
    }
}

const CUT: [&str; 2] = ["sending Trunc", "Truncating log to get in sync with the leader"];
const SNAPSHOT: [&str; 2] = ["sending Snap", "Getting a snapshot from the leader"];
const DIFF: [&str; 2] = ["sending Diff", "Getting a diff from the leader"];

/// The third member leads and writes what no other member gets; then it follows the second.
fn in_step_again(dir: &Path, java: Java, second: Kind, third: Kind) {
    println!("led by {second}: {third}");
    let mut ensemble = Ensemble::on_hosts(dir, 3, 0)
        .unwrap()
        .java(java)
        .line("commitLogCount=20")
        .line("snapshotSizeFactor=-1");
    ensemble.start_all_led_by_highest(&[OURS, second, third]);
    fill(&ensemble, "common", 5);
    let mut client = connect(&ensemble, 3);
    // The session too, which else one of the two might have alone, and lead.
    ensemble.wait_level();
    for id in [1, 2] {
        ensemble.cut(id, true);
    }
    println!("the third writes alone");
    let logs = ensemble.member_dir(3).join("data/version-2");
    let create = |path| CreateRequest {
        path,
        data: Some(b"nobody else has it"),
        acl: vec![Acl::OPEN],
        flags: 0,
    };
    client.send(OpCode::Create, &create("/lost").to_vec());
    wait_until("it to be logged", || logged(&logs, b"nobody else has it"));
    ensemble.kill(3);
    ensemble.cut(3, true);
    for id in [1, 2] {
        ensemble.cut(id, false);
    }
    assert_eq!(ensemble.wait_serving(), 2);
    let leader = (2, second);
    println!("it comes back");
    ensemble.cut(3, false);
    let before = synced_by(&ensemble, leader, CUT);
    ensemble.start(3, third);
    assert_eq!(ensemble.wait_serving(), 2);
    // Before an epoch's first transaction its leader shows another zxid than the others.
    fill(&ensemble, "after", 1);
    ensemble.wait_level();
    assert!(synced_by(&ensemble, leader, CUT) > before, "{CUT:?}");
    let lost = ensemble.through(3, |client| client.synced("/lost"));
    assert_eq!(lost, None);

    // A little is missing, then all.
    for (what, how, count) in [("little", DIFF, 5), ("much", SNAPSHOT, 40)] {
        println!("it lacks {what}");
        ensemble.kill(3);
        let before = synced_by(&ensemble, leader, how);
        fill(&ensemble, what, count);
        if how == SNAPSHOT {
            std::fs::remove_dir_all(&logs).unwrap();
        }
        ensemble.start(3, third);
        assert_eq!(ensemble.wait_serving(), 2);
        ensemble.wait_level();
        assert!(synced_by(&ensemble, leader, how) > before, "{how:?}");
    }
    println!("all are the same");
    let load = Load::start(&ensemble.addrs(), 2, TIMEOUT);
    check(&mut ensemble, load);
}

#[test]
fn a_leader_of_the_other_kind_cuts_sends_and_copies() {
    let java = java_or_skip!();
    if let Some(why) = netns::unavailable() {
        return skipped(&why);
    }
    let all = [(OURS, JAVA39), (JAVA39, OURS), (OURS, JAVA36), (JAVA36, OURS)];
    for (second, third) in leading_or_all(2, all) {
        let dir = tempfile::tempdir().unwrap();
        in_step_again(dir.path(), java, second, third);
    }
}

/// Bytes of a damaged `TRUE`: the log's checksum, Adler-32, is the same for both.
const FALSE: &[u8] = b"it was cac";
const TRUE: &[u8] = b"it was bcb";

/// The log of one member has come to hold something else, without a sign of it. Each transaction has the digest of the
/// resulting tree. Apache's member counts each from the damaged one on as a mismatch. Ours takes a snapshot at the first one.
#[test]
fn a_member_notices_that_its_tree_is_not_the_leaders() {
    let java = java_or_skip!();
    for [follower, leader] in first_or_all([[OURS, JAVA39], [JAVA39, OURS]]) {
        let dir = tempfile::tempdir().unwrap();
        let mut ensemble = Ensemble::local(dir.path(), 3, 0)
            .java(java)
            // One epoch to the end, however slow the machine is: its zxids are counted.
            .line("syncLimit=200");
        ensemble.start_all_led_by_highest(&[follower, OURS, leader]);
        let changed = ensemble.through(3, |client| {
            let create =
                CreateRequest { path: "/told", data: Some(TRUE), acl: vec![Acl::OPEN], flags: 0 };
            client.must(OpCode::Create, &create);
            Ok(client.ticket().zxid())
        });
        ensemble.wait_level();
        assert_eq!(mismatches(&ensemble, 1), 0);
        ensemble.stop(1);
        let logs = ensemble.member_dir(1).join("data/version-2");
        assert_eq!(replace_in_logs(&logs, TRUE, FALSE), 1);
        ensemble.start(1, follower);
        assert_eq!(ensemble.wait_serving(), 3);
        fill(&ensemble, "after", 20);
        ensemble.wait_level();
        let found = ensemble.through(1, |client| client.synced("/told"));
        if follower == OURS {
            assert_eq!(found.as_deref(), Some(TRUE));
            ensemble.wait_log(1, "shows that the leader has another history");
            continue;
        }
        assert_eq!(found.as_deref(), Some(FALSE));
        ensemble.wait_level();
        let last = ensemble.zxid(1).unwrap();
        let last = i64::from_str_radix(last.trim_start_matches("0x"), 16).unwrap();
        let since = last - changed + 1;
        assert!(since > 20);
        assert_eq!(mismatches(&ensemble, 1), since, "{follower} led by {leader}");
        assert_eq!(count_in_log(&ensemble, 1, "Digests are not matching. Value is Zxid."), 1);
        for id in [2, 3] {
            assert_eq!(mismatches(&ensemble, id), 0, "member {id}");
        }
    }
}

/// Transactions after which the member's tree had not the digest that they carry.
fn mismatches(ensemble: &Ensemble, id: usize) -> i64 {
    let mntr = ensemble.four_letter(id, "mntr");
    let mut lines = mntr.lines();
    let count = lines.find_map(|line| line.strip_prefix("zk_digest_mismatches_count\t"));
    count.unwrap_or_else(|| panic!("{mntr}")).parse().unwrap()
}

/// Puts bytes in the place of as many others, and gives how often.
fn replace_in_logs(dir: &Path, old: &[u8], new: &[u8]) -> usize {
    let mut count = 0;
    for log in logs(dir) {
        let mut bytes = std::fs::read(&log).unwrap();
        let places = bytes.windows(old.len()).zip(0..);
        let places = places.filter(|(window, _)| *window == old);
        let places: Vec<usize> = places.map(|(_, at)| at).collect();
        for &at in &places {
            bytes[at..at + new.len()].copy_from_slice(new);
        }
        count += places.len();
        std::fs::write(&log, bytes).unwrap();
    }
    count
}

/// Leaders have a switch to begin near the last zxid of an epoch. At that end the ensemble elects again, and loses nothing.
/// In a full run Java's also leads ours, and ours leads Java's.
#[test]
fn an_epoch_without_numbers_left_is_followed_by_another() {
    let java = java_or_skip!();
    for kinds in first_or_all([[OURS; 3], [OURS, OURS, JAVA39], [JAVA36, JAVA39, OURS]]) {
        let dir = tempfile::tempdir().unwrap();
        // Each leader begins there: after one has come to the end, the next must not while all is compared.
        let near_the_end = (u32::MAX - 1700).to_string();
        let mut ensemble = Ensemble::local(dir.path(), 3, 0)
            .java(java)
            // What it misses from the beginning of an epoch must not trouble a learner.
            .property("zookeeper.test.allowDiscontinuousProposals", "true")
            .property("zookeeper.testingonly.initialZxid", &near_the_end);
        ensemble.start_all_led_by_highest(&kinds);
        let epoch = |ensemble: &Ensemble| {
            let zxid = ensemble.zxid(1).unwrap_or_default();
            let zxid = i64::from_str_radix(zxid.trim_start_matches("0x"), 16);
            zxid.map_or(0, |zxid| zxid >> 32)
        };
        let load = Load::start(&ensemble.addrs(), 3, TIMEOUT);
        let first = epoch(&ensemble);
        wait_until("the next epoch", || epoch(&ensemble) > first);
        load.wait_for(20);
        ensemble.wait_serving();
        assert!(count_in_log(&ensemble, 3, "have rolled over") > 0);
        check(&mut ensemble, load);
    }
}

/// Apache's server writes records that none can read again, when `auth` entries stand for long identities. A leader
/// that has such a one brings it to its followers all the same: in parts, each of which can be read.
#[test]
fn overlong_transaction_is_sent_as_snapshot() {
    let java = java_or_skip!();
    for follower in first_or_all([OURS, JAVA39]) {
        let dir = tempfile::tempdir().unwrap();
        let mut ensemble = Ensemble::local(dir.path(), 2, 0).java(java);
        let alone = ZkConfig::new(&ensemble.member_dir(2)).line("jute.maxbuffer=8000000");
        let server = alone.start_ours();
        let mut client = ZkClient::connect(alone.addr(), TIMEOUT).unwrap();
        client.authenticate("digest", format!("{}:pw", "u".repeat(900_000)).as_bytes());
        let me = (1..=5).map(|perms| Acl::new(perms, Id::new("auth", "")));
        let request = CreateRequest {
            path: "/long",
            data: Some(b"x"),
            acl: me.chain([Acl::OPEN]).collect(),
            flags: 0,
        };
        client.must(OpCode::Create, &request);
        drop(server);
        assert_eq!(ensemble.start_all(&[follower, OURS]), 2);
        let there = connect(&ensemble, 1).synced("/long").unwrap();
        assert_eq!(there.as_deref(), Some(&b"x"[..]));
    }
}
