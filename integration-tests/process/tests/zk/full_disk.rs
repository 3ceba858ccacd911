//! Disks that fill up. No server ends, and operations that need no more space continue. All others resume when space is free
//! again, without a restart.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::time::{Duration, Instant};

use harness::proc::{skipped, wait_until};
use harness::zk::{Ensemble, Kind, ZkClient, ZkConfig};
use harness::{java_or_skip, netns};
use proto::jute::Jute;
use proto::zk::acl::Acl;
use proto::zk::request::{CreateRequest, DeleteRequest, PathWatchRequest, SetDataRequest};
use proto::zk::{ErrorCode, OpCode};

const SESSION_MS: i32 = 60_000;
static DATA: [u8; 100_000] = [7; 100_000];
const FULL: i32 = ErrorCode::SystemError as i32;
/// `diskMinFreeBytes` of a disk that is never large enough.
const ALWAYS_FULL: &str = "diskMinFreeBytes=4000000000000000000";

fn create(client: &mut ZkClient, path: &str) -> i32 {
    let request = CreateRequest { path, data: Some(&DATA), acl: vec![Acl::OPEN], flags: 0 };
    client.call(OpCode::Create, &request.to_vec()).unwrap().0
}

fn set(path: &str) -> Vec<u8> {
    let request = SetDataRequest { path, data: Some(&DATA), version: -1 };
    request.to_vec()
}

fn delete(client: &mut ZkClient, path: &str) -> i32 {
    let request = DeleteRequest { path, version: -1 };
    client.call(OpCode::Delete, &request.to_vec()).unwrap().0
}

/// Creates large znodes until the server refuses one; how many there are.
fn fill(client: &mut ZkClient, name: &str) -> usize {
    let made = (0..2000).position(|n| match create(client, &format!("/{name}{n}")) {
        0 => false,
        err => {
            assert_eq!(err, FULL);
            true
        }
    });
    made.expect("a disk that fills up")
}

/// Another program's file. It takes `megabytes` megabytes, or all free space.
fn occupy(file: &Path, megabytes: usize) {
    let mut file = File::create(file).unwrap();
    let full = (0..megabytes).any(|_| file.write_all(&vec![1; 1 << 20]).is_err());
    assert_eq!(full, megabytes == usize::MAX);
}

#[test]
fn nearly_full_disk_refuses_only_what_needs_more_room() {
    if let Some(why) = netns::unavailable() {
        return skipped(&why);
    }
    let dir = tempfile::tempdir().unwrap();
    let config = ZkConfig::new(dir.path())
        .line("preAllocSize=1024")
        .line("autopurge.purgeInterval=24")
        .line("diskMinFreeBytes=8388608");
    let mut server = config.start_ours_on_small_disk(56 << 10);
    let folder = server.process.path(&config.data_dir().join("version-2"));
    let (others, rest) = (folder.join("others"), folder.join("rest"));
    occupy(&others, 16);
    let mut client = ZkClient::connect(config.addr(), SESSION_MS).unwrap();
    assert_eq!(create(&mut client, "/first"), 0);
    let purges = |log: &str| log.matches("Purge task completed.").count();
    wait_until("the first purge", || purges(&server.process.log()) == 1);
    let made = fill(&mut client, "n");
    assert!((200..400).contains(&made), "{made}");
    wait_until("a purge at once", || purges(&server.process.log()) == 2);
    let mntr = server.four_letter("mntr");
    assert!(mntr.contains("zk_disk_full\t1\n"), "{mntr}");
    assert!(mntr.contains("zk_disk_free_bytes\t"), "{mntr}");
    assert_eq!(server.process.log().matches("is nearly full: ").count(), 1);
    let history = server.process.path(&config.data_dir().join(proto_status::history::FILE));
    wait_until("the reason in the history", || {
        std::fs::read_to_string(&history).unwrap().contains(" is full: ")
    });

    // Sessions, ephemerals, deletions, changes of the same size, and what a deletion has made room for.
    let mut reader = ZkClient::connect(config.addr(), SESSION_MS).unwrap();
    assert_eq!(reader.create("/member", 1), Ok(0));
    assert_eq!(client.call(OpCode::SetData, &set("/n0")).unwrap().0, 0);
    assert_eq!(delete(&mut client, "/n1"), 0);
    assert_eq!(create(&mut client, "/instead"), 0);
    assert_eq!(create(&mut client, "/more"), FULL);

    // Others take the rest. Writes wait then, and nothing else does.
    occupy(&rest, usize::MAX);
    const WRITES: usize = 30;
    for _ in 0..WRITES {
        client.send(OpCode::SetData, &set("/n0"));
    }
    wait_until("the log to find no room", || {
        server.process.log().contains("counts no write as done until there is room")
    });
    let get = PathWatchRequest { path: "/instead", watch: false };
    reader.must(OpCode::GetData, &get);
    std::fs::remove_file(rest).unwrap();
    for _ in 0..WRITES {
        assert_eq!(client.receive().unwrap().0, 0);
    }
    assert_eq!(create(&mut client, "/more"), FULL);

    std::fs::remove_file(others).unwrap();
    wait_until("room for more", || create(&mut client, "/more") == 0);
    assert!(server.four_letter("mntr").contains("zk_disk_full\t0\n"));
    server.process.assert_running();
}

#[test]
fn three_disks_that_fill_together_end_no_server() {
    if let Some(why) = netns::unavailable() {
        return skipped(&why);
    }
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble =
        Ensemble::local(dir.path(), 3, 0).small_disks(48 << 10).line("diskMinFreeBytes=8388608");
    let leader = ensemble.start_all(&[Kind::Ours; 3]);
    let others = |ensemble: &Ensemble, id: usize| {
        let folder = ensemble.member_dir(id).join("data/version-2/others");
        ensemble.process(id).path(&folder)
    };
    for id in 1..=3 {
        occupy(&others(&ensemble, id), 20);
    }
    let mut client = ZkClient::connect(ensemble.addr(leader), SESSION_MS).unwrap();
    let made = fill(&mut client, "n");
    assert!(made > 100, "{made}");
    let is_full = |ensemble: &Ensemble, id| {
        let mntr = ensemble.four_letter(id, "mntr");
        mntr.contains("zk_disk_full\t1\n")
    };
    for id in 1..=3 {
        wait_until("each member to notice", || is_full(&ensemble, id));
        let mut client = ZkClient::connect(ensemble.addr(id), SESSION_MS).unwrap();
        assert_eq!(client.synced("/n0").unwrap().unwrap(), DATA);
    }

    // Two full disks elect a leader, and it knows about the other one.
    ensemble.kill(leader);
    let leader = ensemble.wait_serving();
    let mut client = ZkClient::connect(ensemble.addr(leader), SESSION_MS).unwrap();
    let more = fill(&mut client, "m");
    assert!(more < 40, "{more}");
    assert_eq!(delete(&mut client, "/n0"), 0);
    for id in ensemble.running() {
        std::fs::remove_file(others(&ensemble, id)).unwrap();
    }
    wait_until("room for more", || create(&mut client, "/more") == 0);
    assert_eq!(ensemble.running().len(), 2);
}

#[test]
fn growth_ends_when_the_disks_of_a_quorum_are_full() {
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::local(dir.path(), 3, 0);
    ensemble.own_line(1, ALWAYS_FULL);
    ensemble.own_line(2, "diskMinFreeBytes=1");
    ensemble.own_line(3, "diskMinFreeBytes=1");
    let leader = ensemble.start_all_led_by_highest(&[Kind::Ours; 3]);
    let mut client = ZkClient::connect(ensemble.addr(leader), SESSION_MS).unwrap();
    let is_full = |id| ensemble.four_letter(id, "mntr").contains("zk_disk_full\t1\n");
    wait_until("member 1 to notice", || is_full(1));
    for n in 0..30 {
        assert_eq!(create(&mut client, &format!("/n{n}")), 0);
    }
    ensemble.stop(2);
    ensemble.own_line(2, ALWAYS_FULL);
    ensemble.start(2, Kind::Ours);
    ensemble.wait_mode(2, Some("follower"));
    let mut n = 0;
    wait_until("growth to be refused", || {
        n += 1;
        create(&mut client, &format!("/more{n}")) == FULL
    });
    assert_eq!(delete(&mut client, "/n0"), 0);
}

/// Apache's servers ignore the report, and nothing else changes for them.
#[test]
fn leader_of_apaches_passes_over_a_full_disk() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::local(dir.path(), 3, 0).java(java);
    ensemble.own_line(1, ALWAYS_FULL);
    let version = Kind::Java("3.9.5");
    let leader = ensemble.start_all_led_by_highest(&[Kind::Ours, version.or_ours(), version]);
    assert_ne!(leader, 1);
    wait_until("the disk to be full", || {
        ensemble.four_letter(1, "mntr").contains("zk_disk_full\t1\n")
    });
    // Only the answers to pings keep this session.
    let session = Duration::from_secs(8);
    let mut client = ZkClient::connect(ensemble.addr(1), 8000).unwrap();
    assert_eq!(client.create("/member", 1), Ok(0));
    let get = PathWatchRequest { path: "/member", watch: false };
    let begun = Instant::now();
    wait_until("a session to outlive its timeout", || {
        client.must(OpCode::GetData, &get);
        begun.elapsed() > session + Duration::from_secs(2)
    });
    for n in 0..30 {
        assert_eq!(create(&mut client, &format!("/n{n}")), 0);
    }
    assert_eq!(ensemble.mode(1).as_deref(), Some("follower"));
}
