//! kill -9 while clients write: nothing acknowledged is lost, nothing half done is seen, and
//! Apache's servers of both versions open the same folder; and the other way round.
#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test: drives real processes and threads, prints the seed"
)]

use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use harness::java_or_skip;
use harness::peers::{first_or_all, is_full_run, leading_or_all};
use harness::proc::{BadDisk, let_time_pass, run, wait_until};
use harness::rng::{Rng, seed};
use harness::zk::oracle::{Acls, Request, SUPER_DIGEST};
use harness::zk::{ZkClient, ZkConfig, ZkServer, change};
use nix::sys::signal::Signal;
use proto::jute::Jute;
use proto::zk::OpCode;
use proto::zk::request::PathWatchRequest;
use proto::zk::response::{GetChildrenResponse, GetDataResponse};

const ROUNDS: usize = 12;
const WRITERS: usize = 3;
/// Requests that a writer keeps under way.
const WINDOW: u64 = 16;
/// Children that a writer leaves standing.
const KEPT: u64 = 20;
const SESSION_MS: i32 = 600_000;

fn config(dir: &Path) -> ZkConfig {
    std::fs::create_dir_all(dir).expect("a folder");
    ZkConfig::new(dir)
        .line("maxSessionTimeout=600000")
        .line("snapCount=150")
        .line("preAllocSize=512")
        .property("zookeeper.DigestAuthenticationProvider.superDigest", SUPER_DIGEST)
}

/// Writes until the server dies; gives the number of the last change that was acknowledged.
fn write_on(addr: SocketAddr, writer: usize, from: u64) -> u64 {
    let (mut sent, mut acknowledged) = (from, from);
    let home = format!("/crash{writer}");
    let Ok(mut client) = ZkClient::connect(addr, SESSION_MS) else {
        return acknowledged;
    };
    loop {
        while sent < acknowledged + WINDOW {
            sent += 1;
            let change = change(&home, sent, KEPT, Some(&[b'x'; 100]));
            client.send(OpCode::Multi, &change.body);
        }
        match client.receive() {
            Ok((err, _)) => {
                assert_eq!(err, 0, "change {} of writer {writer}", acknowledged + 1);
                acknowledged += 1;
            }
            Err(_) => return acknowledged,
        }
    }
}

/// Checks that the server has a writer's changes up to some k, whole.
fn last_change(client: &mut ZkClient, writer: usize) -> u64 {
    let home = format!("/crash{writer}");
    let watch = false;
    let reply = client.must(OpCode::GetData, &PathWatchRequest { path: &home, watch });
    let data = GetDataResponse::from_bytes(&reply).unwrap().data.unwrap_or_default();
    let k: u64 = std::str::from_utf8(data).unwrap().parse().unwrap();
    let reply = client.must(OpCode::GetChildren, &PathWatchRequest { path: &home, watch });
    let mut children = GetChildrenResponse::from_bytes(&reply).unwrap().children;
    children.sort_unstable();
    let mut expected: Vec<String> =
        (k.saturating_sub(KEPT) + 1..=k).map(|n| format!("n{n}")).collect();
    expected.sort_unstable();
    assert_eq!(children, expected, "writer {writer} after change {k}");
    k
}

#[test]
fn killed_at_random_nothing_acknowledged_is_lost() {
    let seed = seed();
    println!("TEST_SEED={seed}");
    let mut rng = Rng::new(seed);
    let dir = tempfile::tempdir().unwrap();
    let config = config(&dir.path().join("zk"));
    let mut server = config.start_ours();
    let mut client = ZkClient::connect(server.addr(), SESSION_MS).unwrap();
    for writer in 0..WRITERS {
        let home = format!("/crash{writer}");
        let request = Request::create(OpCode::Create, &home, Some(b"0"), Acls::Open, 0);
        assert_eq!(client.call(OpCode::Create, &request.body).unwrap().0, 0);
    }
    let mut done = [0; WRITERS];
    for round in 0..ROUNDS {
        let acknowledged = killed_while_written(&mut server, &done, &mut rng);
        server = config.start_ours();
        let mut client = ZkClient::connect(server.addr(), SESSION_MS).unwrap();
        for (writer, &acknowledged) in acknowledged.iter().enumerate() {
            let k = last_change(&mut client, writer);
            assert!(
                (acknowledged..=acknowledged + WINDOW).contains(&k),
                "round {round}: writer {writer} had {acknowledged} acknowledged, {k} are there"
            );
            done[writer] = k;
        }
    }
    assert!(done.iter().sum::<u64>() > 0, "nothing was ever written");
    let expected = dump(&server);
    server.process.kill();

    if !is_full_run() {
        return;
    }
    let java = java_or_skip!();
    for version in ["3.6.2", "3.9.5"] {
        let copy = dir.path().join(version);
        let theirs = self::config(&copy);
        copy_folder(&config.data_dir(), &theirs.data_dir());
        let server = theirs.start_java(java, version);
        assert_eq!(dump(&server), expected, "Java {version}");
        no_digest_mismatch(&server);
    }
}

/// Clients go on from `done` until the server is killed at a random moment; what each has had acknowledged.
fn killed_while_written(server: &mut ZkServer, done: &[u64], rng: &mut Rng) -> Vec<u64> {
    let addr = server.addr();
    let zxid = || {
        let srvr = server.four_letter("srvr");
        let hex = srvr.lines().find_map(|line| line.strip_prefix("Zxid: 0x"));
        u64::from_str_radix(hex.unwrap(), 16).unwrap()
    };
    // Each writer opens a session, and one of them has been answered when it writes beyond its window.
    let busy = zxid() + done.len() as u64 * (1 + WINDOW);
    let write = |(writer, &from)| std::thread::spawn(move || write_on(addr, writer, from));
    let writers: Vec<_> = done.iter().enumerate().map(write).collect();
    wait_until("a change to be acknowledged", || zxid() > busy);
    let_time_pass(Duration::from_millis(rng.below(200) as u64));
    server.process.kill();
    writers.into_iter().map(|w| w.join().unwrap()).collect()
}

/// Each server is killed while clients write, and the other kind continues in its folder without any repair.
#[test]
fn killed_server_leaves_a_folder_that_the_other_kind_opens() {
    let java = java_or_skip!();
    let seed = seed();
    println!("TEST_SEED={seed}");
    let mut rng = Rng::new(seed);
    let dir = tempfile::tempdir().unwrap();
    let config = config(&dir.path().join("zk"));
    let mut done = [0; WRITERS];
    let turns = ["ours", "3.9.5", "ours", "3.6.2", "ours", "3.9.5", "ours", "3.6.2"];
    for (turn, version) in leading_or_all(3, turns).into_iter().enumerate() {
        let mut server = match version {
            "ours" => config.start_ours(),
            _ => config.start_java(java, version),
        };
        let addr = server.addr();
        let mut client = ZkClient::connect(addr, SESSION_MS).unwrap();
        for (writer, done) in done.iter_mut().enumerate() {
            if turn == 0 {
                let home = format!("/crash{writer}");
                let request = Request::create(OpCode::Create, &home, Some(b"0"), Acls::Open, 0);
                assert_eq!(client.call(OpCode::Create, &request.body).unwrap().0, 0);
            }
            let k = last_change(&mut client, writer);
            assert!(
                (*done..=*done + WINDOW).contains(&k),
                "turn {turn}, {version}: writer {writer} had {done} acknowledged, {k} are there"
            );
            *done = k;
        }
        let acknowledged = killed_while_written(&mut server, &done, &mut rng);
        done.copy_from_slice(&acknowledged);
    }
    assert!(done.iter().sum::<u64>() > 0, "nothing was ever written");
}

/// Killed when a log has its room and no records yet: Java's servers refuse a log of zeros.
#[test]
fn a_log_without_records_keeps_no_server_from_starting() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let disk = BadDisk::new(dir.path());
    let config = config(&dir.path().join("zk"));
    let mut server = config.start_ours_with(&disk.variables());
    disk.fail(&["write 600000 log."]);
    let addr = server.addr();
    let client = std::thread::spawn(move || ZkClient::connect(addr, SESSION_MS).is_ok());
    wait_until("the first record to be written", || disk.has_failed("write 600000"));
    server.process.kill();
    assert!(!client.join().unwrap());

    for version in first_or_all(["3.9.5", "3.6.2"]) {
        let copy = dir.path().join(version);
        let theirs = self::config(&copy);
        copy_folder(&config.data_dir(), &theirs.data_dir());
        let server = theirs.start_java(java, version);
        assert!(ZkClient::connect(server.addr(), SESSION_MS).is_ok());
    }
    let server = config.start_ours();
    assert!(ZkClient::connect(server.addr(), SESSION_MS).is_ok());
}

/// The whole process, as when its machine is suspended.
#[test]
fn a_server_that_stood_still_expires_no_session() {
    let dir = tempfile::tempdir().unwrap();
    let server = ZkConfig::new(dir.path()).line("tickTime=500").start_ours();
    let timeout = Duration::from_secs(2);
    let mut client = ZkClient::connect(server.addr(), 2000).unwrap();
    let mine = Request::create(OpCode::Create, "/mine", None, Acls::Open, 1);
    assert_eq!(client.call(OpCode::Create, &mine.body).unwrap().0, 0);
    server.process.signal(Signal::SIGSTOP);
    let_time_pass(timeout * 2);
    // What a living client has sent meanwhile waits in the socket.
    let there = Request::read(OpCode::Exists, "/mine", false);
    client.send(OpCode::Exists, &there.body);
    server.process.signal(Signal::SIGCONT);
    let (err, _) = client.receive().expect("the session lives on");
    assert_eq!(err, 0, "the ephemeral is there");
}

/// All that super can see.
fn dump(server: &ZkServer) -> String {
    let mut client = ZkClient::connect(server.addr(), SESSION_MS).unwrap();
    client.authenticate("digest", b"super:admin");
    client.dump()
}

fn copy_folder(from: &Path, to: &Path) {
    std::fs::create_dir_all(to.parent().expect("a parent")).unwrap();
    let mut cp = Command::new("cp");
    cp.arg("-a").arg(from).arg(to);
    run(cp, b"").success();
}

/// Java compares the digest of its tree with those in the log and the snapshot.
fn no_digest_mismatch(server: &ZkServer) {
    let log = server.process.log();
    assert!(!log.to_lowercase().contains("digest"), "{log}");
}

/// Nodes of every kind, changed in every way.
fn workload(client: &mut ZkClient, name: &str) {
    let open = Acls::Open;
    let mut requests = vec![Request::create(OpCode::Create, name, Some(b"top"), open, 0)];
    for i in 0..60 {
        let path = format!("{name}/n{i}");
        requests.push(match i % 6 {
            0 => Request::create(OpCode::Create, &path, Some(&[i; 50]), open, 1),
            1 => Request::create(OpCode::Create2, &path, None, Acls::AliceBob, 0),
            2 => Request::create(OpCode::CreateContainer, &path, Some(b"c"), open, 4),
            3 => Request::create_ttl(&path, Some(b"t"), open, 5, 3_600_000),
            _ => Request::create(OpCode::Create, &path, Some(b""), Acls::Duplicates, 2),
        });
    }
    for i in 0..30 {
        let path = format!("{name}/n{}", i * 2);
        requests.push(Request::set(&path, Some(&[7; 33]), -1));
        requests.push(Request::set_acl(&format!("{name}/n{i}"), Acls::ReadOnly, -1));
        requests.push(Request::set(&format!("{name}/nowhere"), None, -1));
    }
    requests.push(Request::multi(
        OpCode::Multi,
        &[
            Request::delete(&format!("{name}/n0"), -1),
            Request::create(OpCode::Create, &format!("{name}/m"), None, open, 0),
            Request::set(name, Some(b"changed"), -1),
        ],
    ));
    let bad = Request::create(OpCode::Create, name, None, open, 0);
    requests.push(Request::multi(OpCode::Multi, &[bad, Request::check(name, 0)]));
    for request in requests {
        let op = OpCode::from_code(request.op).expect("an operation");
        client.call(op, &request.body).expect("the server answers");
    }
}

#[test]
fn one_folder_served_in_turn_by_java_and_ours() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let config = config(&dir.path().join("zk"))
        .property("zookeeper.extendedTypesEnabled", "true")
        .property("znode.container.checkIntervalMs", "3600000");
    let mut expected: Option<String> = None;
    let turns = ["3.6.2", "ours", "3.9.5", "ours", "3.6.2", "3.9.5", "ours"];
    for (turn, version) in leading_or_all(4, turns).into_iter().enumerate() {
        let mut server = match version {
            "ours" => config.start_ours(),
            _ => config.start_java(java, version),
        };
        let mut client = ZkClient::connect(server.addr(), SESSION_MS).unwrap();
        let found = dump(&server);
        if let Some(expected) = &expected {
            assert_eq!(&found, expected, "turn {turn}: {version}");
        }
        workload(&mut client, &format!("/turn{turn}"));
        expected = Some(dump(&server));
        if version != "ours" {
            no_digest_mismatch(&server);
        }
        // Half of the time without a goodbye.
        if turn % 2 == 0 {
            server.process.kill();
        } else {
            server.process.stop();
        }
    }
}
