//! Throttling of clients: the same limits on Apache's server and on ours, the same clients, and both must let
//! in, refuse and keep waiting the same.
#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "a test: drives real processes")]

use std::path::PathBuf;
use std::time::Duration;

use harness::java_or_skip;
use harness::peers::{Java, is_full_run, recorded};
use harness::proc::{let_time_pass, shim, wait_until};
use harness::zk::{Ensemble, Kind, ZkClient, ZkConfig, ZkServer};
use proto::jute::Jute;
use proto::zk::acl::Acl;
use proto::zk::request::{CreateRequest, PathWatchRequest};
use proto::zk::{ErrorCode, OpCode};

/// A server whose disk can be stopped.
struct TestServer {
    server: ZkServer,
    still: PathBuf,
    _dir: tempfile::TempDir,
}

impl TestServer {
    /// Apache's where there is Java, else ours.
    fn start(java: Option<Java>, lines: &[&str]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let new = ZkConfig::new(dir.path());
        let config = lines.iter().fold(new, |config, line| {
            let (name, value) = line.split_once('=').unwrap();
            config.property(&format!("zookeeper.{name}"), value)
        });
        let (library, still) = (shim("weather", dir.path()), dir.path().join("still"));
        let variables = [("LD_PRELOAD", &*library), ("STILL_DISK", &*still)];
        let server = match java {
            Some(java) => config.start_java_with(java, "3.9.5", &variables),
            None => config.start_ours_with(&variables),
        };
        Self { server, still, _dir: dir }
    }

    fn set_disk_stopped(&self, stopped: bool) {
        match stopped {
            true => std::fs::write(&self.still, "").unwrap(),
            false => std::fs::remove_file(&self.still).unwrap(),
        }
    }

    fn client(&self) -> ZkClient {
        ZkClient::connect(self.server.addr(), 40_000).unwrap()
    }

    /// A figure of `mntr`.
    fn figure(&self, name: &str) -> f64 {
        let mntr = self.server.four_letter("mntr");
        let of = |line: &str| line.strip_prefix(&format!("zk_{name}\t"))?.parse().ok();
        mntr.lines().find_map(of).unwrap_or_default()
    }

    #[track_caller]
    fn wait_figure(&self, name: &str, wanted: f64) {
        wait_until(&format!("{name} to be {wanted}"), || self.figure(name) >= wanted);
    }
}

/// Returns the answers of our server with these properties. A full run compares them with those of Apache's.
#[track_caller]
fn same<T: PartialEq + std::fmt::Debug>(
    java: Java,
    lines: &[&str],
    story: impl Fn(&TestServer) -> T,
) -> T {
    let ours = story(&TestServer::start(None, lines));
    if is_full_run() {
        let theirs = story(&TestServer::start(Some(java), lines));
        assert_eq!(theirs, ours, "{lines:?}: Apache's server, then ours");
    }
    ours
}

fn create(path: &str, bytes: usize) -> Vec<u8> {
    let data = vec![b'x'; bytes];
    let request = CreateRequest { path, data: Some(&data), acl: vec![Acl::OPEN], flags: 0 };
    request.to_vec()
}

/// `connection_throttle_tokens`, `_fill_time` and the weights.
#[test]
fn sessions_over_the_tokens_are_refused() {
    let java = java_or_skip!();
    // Nothing comes back into the bucket.
    let bucket = ["connection_throttle_tokens=3", "connection_throttle_fill_time=1000000000"];
    let opened = |tested: &TestServer| {
        let open = |_| ZkClient::connect(tested.server.addr(), 40_000).is_ok();
        let opened = [(); 5].map(open);
        (opened, tested.figure("connection_rejected"))
    };
    let opened = same(java, &bucket, opened);
    assert_eq!(opened, ([true, true, true, false, false], 2.0));

    let weights = [
        &bucket[..],
        &[
            "connection_throttle_weight_enabled=true",
            "connection_throttle_global_session_weight=4",
            "connection_throttle_renew_session_weight=3",
        ],
    ];
    let resumed = same(java, &weights.concat(), |tested| {
        let ticket = tested.client().ticket();
        let limit = Duration::from_secs(20);
        let resume = |_| ZkClient::resume(tested.server.addr(), &ticket, 40_000, limit).is_ok();
        [(); 4].map(resume)
    });
    assert_eq!(resumed, [true, true, false, false], "4 and 3 and 3 of 12");
}

/// `connection_throttle_freeze_time` and `_drop_increase`: a connection that arrives while there are no tokens makes later
/// refusals likelier, even when there are tokens again.
#[test]
fn an_empty_bucket_makes_refusals_likelier() {
    let lines = [
        "connection_throttle_tokens=1",
        "connection_throttle_fill_time=1000000000",
        "connection_throttle_freeze_time=0",
        "connection_throttle_drop_increase=0.25",
    ];
    let chances = |java| {
        let tested = TestServer::start(java, &lines);
        let _first = tested.client();
        let mut chances = Vec::new();
        wait_until("all to be refused", || {
            assert!(ZkClient::connect(tested.server.addr(), 40_000).is_err());
            chances.push(tested.figure("connection_drop_probability"));
            chances.last() == Some(&1.0)
        });
        // Two within a millisecond count once, the first session and the first refusal too.
        chances.retain(|chance| *chance > 0.0);
        chances.dedup();
        chances
    };
    let theirs =
        recorded("refusals-zookeeper-3.9.5", &lines.join("\n"), |java| chances(Some(java)));
    assert_eq!(theirs, chances(None));
}

/// `request_throttle_max_requests` and `throttled_op_wait_time`
#[test]
fn requests_that_waited_too_long_are_answered_so() {
    let java = java_or_skip!();
    let lines = ["request_throttle_max_requests=1", "throttled_op_wait_time=300"];
    let answers = same(java, &lines, |tested| {
        let mut clients = [(); 3].map(|()| tested.client());
        tested.set_disk_stopped(true);
        clients[0].send(OpCode::Create, &create("/first", 1));
        tested.wait_figure("outstanding_requests", 1.0);
        clients[1].send(OpCode::Create, &create("/second", 1));
        let path = "/";
        let read = PathWatchRequest { path, watch: false };
        clients[2].send(OpCode::GetData, &read.to_vec());
        wait_until("the server to read all requests", || {
            let cons = tested.server.four_letter("cons");
            let has_request = |line: &&str| line.contains("sid=") && line.contains("recved=2,");
            cons.lines().filter(has_request).count() == clients.len()
        });
        // The queued requests wait at least this long.
        let_time_pass(Duration::from_millis(400));
        tested.set_disk_stopped(false);
        clients.map(|mut client| client.receive().unwrap().0)
    });
    let throttled = ErrorCode::ThrottledOp.code();
    assert_eq!(answers, [0, throttled, throttled]);
}

/// No client gets their replies.
#[test]
fn writes_whose_client_has_left_are_counted() {
    let java = java_or_skip!();
    let stale = same(java, &[], |tested| {
        let [mut leaves, mut stays] = [(); 2].map(|()| tested.client());
        tested.set_disk_stopped(true);
        // The last one fails.
        for path in ["/first", "/second", "/second"] {
            leaves.send(OpCode::Create, &create(path, 1));
        }
        tested.wait_figure("outstanding_requests", 3.0);
        drop(leaves);
        wait_until("the server to see it", || {
            tested.server.four_letter("cons").matches("sid=").count() == 1
        });
        tested.set_disk_stopped(false);
        // Answered after them.
        assert_eq!(stays.create("/third", 0), Ok(0));
        tested.figure("stale_replies")
    });
    assert_eq!(stale, 2.0);
}

/// A server with `globalOutstandingLimit` requests in progress stops reading further ones.
#[test]
fn reading_stops_at_the_limit_of_requests() {
    const MAX_OUTSTANDING: usize = 5;
    let java = java_or_skip!();
    let limit = format!("globalOutstandingLimit={MAX_OUTSTANDING}");
    let done = same(java, &[&limit], |tested| {
        let mut client = tested.client();
        tested.set_disk_stopped(true);
        for n in 0..200 {
            client.send(OpCode::Create, &create(&format!("/n{n}"), 1000));
        }
        tested.wait_figure("outstanding_requests", MAX_OUTSTANDING as f64);
        let mut before = 0.0;
        wait_until("it to have stopped reading", || {
            let now = tested.figure("outstanding_requests");
            std::mem::replace(&mut before, now) == now
        });
        // What one read of the socket has brought, up to 64 KB of it, is taken in with the last one. Java
        // counts what its threads hand over to each other now in neither place.
        assert!(before <= (64 + 3 * MAX_OUTSTANDING) as f64, "{before}");
        tested.set_disk_stopped(false);
        (0..200).filter(|_| client.receive().unwrap().0 == 0).count()
    });
    assert_eq!(done, 200);
}

/// `largeRequestThreshold` and `largeRequestMaxBytes`
#[test]
fn large_requests_share_a_byte_limit() {
    let java = java_or_skip!();
    let lines = ["largeRequestThreshold=1000", "largeRequestMaxBytes=5000"];
    let answers = same(java, &lines, |tested| {
        let mut clients = [(); 5].map(|()| tested.client());
        let too_large = clients[0].call(OpCode::Create, &create("/alone", 6000));
        tested.set_disk_stopped(true);
        clients[1].send(OpCode::Create, &create("/first", 3000));
        tested.wait_figure("outstanding_requests", 1.0);
        let second = clients[2].call(OpCode::Create, &create("/second", 3000));
        clients[3].send(OpCode::Create, &create("/small", 900));
        tested.wait_figure("outstanding_requests", 2.0);
        tested.set_disk_stopped(false);
        let first = clients[1].receive();
        let small = clients[3].receive();
        let after = clients[4].call(OpCode::Create, &create("/third", 3000));
        let answered = [too_large, second, first, small, after].map(|answer| answer.map(|a| a.0));
        (answered.map(|answer| answer.ok()), tested.figure("large_requests_rejected"))
    });
    assert_eq!(answers, ([None, None, Some(0), Some(0), Some(0)], 2.0));
}

/// `observer.reconnectDelayMs` and `observer.election.DelayMs`: Java takes a random part of them, and a part of
/// that many is longer than any test.
#[test]
fn observers_wait_as_long_as_configured() {
    let java = java_or_skip!();
    let long = "4000000000";
    for key in ["observer.reconnectDelayMs", "observer.election.DelayMs"] {
        let dir = tempfile::tempdir().unwrap();
        let mut ensemble = Ensemble::local(dir.path(), 1, 3)
            .java(java)
            .java_option("-Dpeer.log=INFO")
            .line("standaloneEnabled=false");
        for id in [2, 3] {
            ensemble.own_line(id, &format!("{key}={long}"));
        }
        let kinds = [Kind::Ours, Kind::Java("3.9.5").or_ours(), Kind::Ours, Kind::Ours];
        for (id, kind) in (1..).zip(kinds) {
            ensemble.start(id, kind);
        }
        if key.contains("election") {
            // They wait when they have lost a leader.
            ensemble.wait_serving();
            ensemble.kill(1);
            for id in [2, 3, 4] {
                ensemble.wait_mode(id, None);
            }
            ensemble.start(1, kinds[0]);
        }
        ensemble.wait_mode(4, Some("observer"));
        ensemble.wait_log(2, "before reconnecting with the leader");
        for id in [2, 3] {
            assert_eq!(ensemble.mode(id), None, "{key}: server {id}");
            ensemble.kill(id);
            ensemble.own_line(id, key);
            ensemble.start(id, kinds[id - 1]);
            ensemble.wait_mode(id, Some("observer"));
        }
    }
}
