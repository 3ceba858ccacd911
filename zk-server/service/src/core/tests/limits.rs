//! Quotas, throttles, refusals, containers, snapshots.

use super::*;
use crate::core::Event;

#[test]
fn containers_and_ttl_nodes_go_when_their_time_is_over() {
    let mut w = World::with(Settings {
        types: EphemeralTypes { extended: true, emulate_353: false },
        max_session_timeout_ms: 10_000_000,
        ..Settings::default()
    });
    let mut c = w.long_lived_client();
    for path in ["/c", "/unused"] {
        w.call(&mut c, OpCode::CreateContainer, &create_body(path, 4)).ok().unwrap();
    }
    w.create(&mut c, "/c/x", 0).unwrap();
    let ttl =
        CreateTtlRequest { path: "/t", data: None, acl: vec![Acl::OPEN], flags: 5, ttl: 100_000 };
    let made = w.call(&mut c, OpCode::CreateTtl, &ttl.to_vec()).ok().unwrap();
    let made = Create2Response::from_bytes(&made).unwrap().stat;
    assert_eq!(made.ephemeral_owner, 0, "marks are not shown");
    w.pass(70_000);
    assert!(w.exists(&mut c, "/c", false).is_ok());
    w.delete(&mut c, "/c/x", -1).unwrap();
    w.pass(60_000);
    let names = w.children(&mut c, "/", false).unwrap();
    assert_eq!(names, ["unused", "zookeeper"], "after two minutes");
    w.check_log();
}

#[test]
fn quotas_are_counted_and_hard_ones_enforced() {
    let mut w = World::with(Settings { enforce_quota: true, ..Settings::default() });
    let mut c = w.client();
    w.create(&mut c, "/q", 0).unwrap();
    w.create(&mut c, "/zookeeper/quota/q", 0).unwrap();
    w.create(&mut c, "/zookeeper/quota/q/zookeeper_limits", 0).unwrap();
    w.set(&mut c, "/zookeeper/quota/q/zookeeper_limits", b"count=2,bytes=5=;countHardLimit=3", -1)
        .unwrap();
    w.create(&mut c, "/zookeeper/quota/q/zookeeper_stats", 0).unwrap();
    w.create(&mut c, "/q/a", 0).unwrap();
    w.create(&mut c, "/q/b", 0).unwrap();
    let usage = |w: &mut World, c: &mut Client| {
        let stats = w.get(c, "/zookeeper/quota/q/zookeeper_stats", false);
        stats.unwrap().0
    };
    assert_eq!(usage(&mut w, &mut c), b"count=3,bytes=12");
    assert_eq!(w.create(&mut c, "/q/c", 0), Err(ErrorCode::QuotaExceeded));
    w.delete(&mut c, "/q/a", -1).unwrap();
    assert_eq!(usage(&mut w, &mut c), b"count=2,bytes=8");
    w.check_log();
}

#[test]
fn a_quota_that_is_exceeded_is_reported_once_a_minute() {
    let mut w = World::with(Settings {
        enforce_quota: true,
        max_session_timeout_ms: 10_000_000,
        ..Settings::default()
    });
    let mut c = w.long_lived_client();
    let limits = "/zookeeper/quota/q/zookeeper_limits";
    for path in ["/q", "/zookeeper/quota/q", limits, "/zookeeper/quota/q/zookeeper_stats"] {
        w.create(&mut c, path, 0).unwrap();
    }
    w.set(&mut c, limits, b"count=1,bytes=-1", -1).unwrap();
    let reported = |w: &mut World| -> Vec<String> {
        let events = w.server.drain_events().into_iter();
        let quotas = events.filter_map(|event| match event {
            Event::Quota(quota) => Some(quota.to_string()),
            _ => None,
        });
        quotas.collect()
    };
    for path in ["/q/a", "/q/b", "/q/c"] {
        w.create(&mut c, path, 0).unwrap();
    }
    assert_eq!(reported(&mut w), ["/q [current count=2, softCountLimit=1]"]);
    w.pass(60_000);
    w.create(&mut c, "/q/d", 0).unwrap();
    assert_eq!(reported(&mut w), ["/q [current count=5, softCountLimit=1]"]);
    w.set(&mut c, limits, b"count=1,bytes=-1=;countHardLimit=5", -1).unwrap();
    for _ in 0..2 {
        let refused = w.create(&mut c, "/q/e", 0);
        assert_eq!(refused, Err(ErrorCode::QuotaExceeded));
    }
    assert_eq!(reported(&mut w), ["/q [current count=6, hardCountLimit=5]"]);
}

#[test]
fn quota_counting_continues_from_any_written_stats() {
    let mut w = World::with(Settings { enforce_quota: true, ..Settings::default() });
    let mut c = w.client();
    w.create(&mut c, "/q", 0).unwrap();
    w.create(&mut c, "/zookeeper/quota/q", 0).unwrap();
    for name in ["zookeeper_limits", "zookeeper_stats"] {
        let path = format!("/zookeeper/quota/q/{name}");
        w.create(&mut c, &path, 0).unwrap();
        let most = format!("count={0},bytes={0}", i64::MAX);
        w.set(&mut c, &path, most.as_bytes(), -1).unwrap();
    }
    w.create(&mut c, "/q/a", 0).unwrap();
    w.check_log();
}

#[test]
fn refusals() {
    let mut w = World::new();
    let mut c = w.client();
    let ttl = CreateTtlRequest { path: "/t", data: None, acl: vec![Acl::OPEN], flags: 5, ttl: 1 };
    let reconfig = ReconfigRequest::default().to_vec();
    for (op, body, error) in [
        (OpCode::CreateTtl, ttl.to_vec(), ErrorCode::Unimplemented),
        (OpCode::Reconfig, reconfig, ErrorCode::ReconfigDisabled),
        (OpCode::Create, create_body("/a/", 0), ErrorCode::NoNode),
        (OpCode::Create, create_body("/a", 9), ErrorCode::BadArguments),
        (OpCode::Create, b"\0\0\0\x02/".to_vec(), ErrorCode::MarshallingError),
        (OpCode::GetData, b"\x7f\xff\xff\xff".to_vec(), ErrorCode::MarshallingError),
    ] {
        assert_eq!(w.call(&mut c, op, &body).ok(), Err(error), "{op:?} {body:?}");
    }
    // Unknown: answered, then closed.
    let r = w.call(&mut c, OpCode::Check, &[]);
    assert_eq!((r.zxid, r.clone().ok()), (-1, Err(ErrorCode::Unimplemented)));
    assert!(w.closed.contains(&c.conn));
    // A client that has seen more than we have is sent away.
    let conn = w.open();
    w.send(conn, &[World::connect_frame(0, &[], 10_000, 1 << 40)]);
    assert!(w.take(conn).is_empty() && w.closed.contains(&conn));
    // Garbage instead of a connect request.
    let conn = w.open();
    w.send(conn, &[vec![1, 2, 3]]);
    assert!(w.closed.contains(&conn));
    w.check_log();
}

#[test]
fn snapshots_are_of_the_state_at_which_the_log_was_rolled() {
    let mut w = World::with(Settings { snap_count: 10, ..Settings::default() });
    let mut c = w.client();
    for i in 0..30 {
        w.create(&mut c, &format!("/n{i}"), 0).unwrap();
    }
    assert!(w.rolls >= 2);
    assert_eq!(w.snapshots.len(), 1, "the first is still being written");
    let image = w.snapshots[0].0.clone();
    let zxid = image.zxid();
    let mut nodes = 0;
    image.nodes(&mut |_| nodes += 1);
    assert_eq!(nodes, 4 + zxid.0 - 1);
    w.input(Input::SnapshotDone { zxid, ok: true });
    for i in 30..60 {
        w.create(&mut c, &format!("/n{i}"), 0).unwrap();
    }
    assert_eq!(w.snapshots.len(), 2);
}

/// The log behind the last snapshot would grow for ever where a server never lives long enough.
#[test]
fn a_server_that_starts_over_and_over_takes_its_snapshot_too() {
    let settings = Settings { snap_count: 100, ..Settings::default() };
    let mut db = Database::new(settings.types, settings.digest_enabled);
    let mut taken = Vec::new();
    for life in 0..20 {
        let mut w = World::on(settings.clone(), db);
        let mut c = w.client();
        for i in 0..30 {
            w.create(&mut c, &format!("/n{life}-{i}"), 0).unwrap();
        }
        taken.extend(w.snapshots.iter().map(|_| life));
        db = w.server.retire(&mut Vec::new()).database;
    }
    assert!((6..=13).contains(&taken.len()), "{taken:?}");
}

#[test]
fn the_throttle_holds_writes_back_in_order() {
    let mut w = World::with(Settings { throttle_max_requests: 2, ..Settings::default() });
    let mut c = w.client();
    w.auto_sync = false;
    let frames = c.creates(6);
    w.send(c.conn, &frames);
    assert_eq!(w.server.outstanding_proposals(), 2);
    assert_eq!(w.server.outstanding_requests(), 6);
    let mut seen = Vec::new();
    for _ in 0..6 {
        w.sync();
        seen.extend(w.replies(c.conn).iter().map(|r| r.xid));
    }
    assert_eq!(seen, [1, 2, 3, 4, 5, 6]);
    assert_eq!(w.server.outstanding_requests(), 0);
    w.check_log();
}

/// Others' writes fill the throttle while a connection has a read between two writes that are on their way.
#[test]
fn a_read_between_writes_keeps_its_place_when_the_throttle_is_full() {
    let mut w = World::with(Settings { throttle_max_requests: 2, ..Settings::default() });
    let mut c = w.client();
    w.auto_sync = false;
    let body = PathWatchRequest { path: "/a", watch: false };
    let frames = [
        c.frame(OpCode::Create, &create_body("/a", 0)),
        c.frame(OpCode::Exists, &body.to_vec()),
        c.frame(OpCode::Create, &create_body("/b", 0)),
    ];
    w.send(c.conn, &frames);
    let ping = frame(-2, OpCode::Ping.code(), &[]);
    w.send(c.conn, &[ping]);
    for _ in 0..2 {
        let conn = w.open();
        let connect = World::connect_frame(0, &[0; 16], 10_000, 0);
        w.send(conn, &[connect]);
    }
    for _ in 0..4 {
        w.sync();
    }
    let seen: Vec<i32> = w.replies(c.conn).iter().map(|r| r.xid).collect();
    assert_eq!(seen, [1, 2, 3, -2]);
    assert_eq!(w.server.outstanding_requests(), 0);
    w.check_log();
}

#[test]
fn replies_are_not_made_faster_than_they_are_read() {
    let mut w = World::with(Settings { throttle_max_requests: 0, ..Settings::default() });
    let mut c = w.client();
    w.create(&mut c, "/big", 0).unwrap();
    let data = vec![7; 500_000];
    w.set(&mut c, "/big", &data, -1).unwrap();
    let read = |path| PathWatchRequest { path, watch: false }.to_vec();
    let set = SetDataRequest { path: "/big", data: Some(b"new"), version: -1 };
    // Behind a write, and with one in the middle.
    let mut frames = vec![c.frame(OpCode::Create, &create_body("/x", 0))];
    frames.extend((0..100).map(|_| c.frame(OpCode::GetData, &read("/big"))));
    frames.push(c.frame(OpCode::SetData, &set.to_vec()));
    frames.extend((0..50).map(|_| c.frame(OpCode::GetData, &read("/big"))));
    w.send(c.conn, &frames);
    let mut xids = Vec::new();
    let mut rounds = 0;
    loop {
        let replies = w.replies(c.conn);
        let bytes: usize = replies.iter().map(|r| r.body.len()).sum();
        assert!(bytes < 2 << 20, "{bytes} bytes at once");
        for r in replies {
            let old = r.xid <= c.xid - 51 && r.body.len() > 100_000;
            assert!(r.err == 0 && (r.body.len() < 1000 || old), "{}", r.xid);
            xids.push(r.xid);
        }
        match w.backpressured.pop() {
            Some(conn) => w.input(Input::Drained { conn }),
            None => break,
        }
        rounds += 1;
    }
    assert!(rounds >= 30, "{rounds}");
    let all: Vec<i32> = (c.xid - 151..=c.xid).collect();
    assert_eq!(xids, all, "in order, none lost");
    assert_eq!(w.paused, [], "it is read from again");
    assert_eq!(w.server.outstanding_requests(), 0);
    w.exists(&mut c, "/x", false).unwrap();
    w.check_log();
}

/// The client sent the write before it knew that its answers wait.
#[test]
fn a_write_does_not_overtake_answers_that_wait_for_their_client() {
    for throttle in [0, 1] {
        let mut w =
            World::with(Settings { throttle_max_requests: throttle, ..Settings::default() });
        let (mut c, mut other) = (w.client(), w.client());
        w.create(&mut c, "/big", 0).unwrap();
        w.set(&mut c, "/big", &vec![7; 500_000], -1).unwrap();
        w.auto_sync = false;
        let read = PathWatchRequest { path: "/big", watch: false };
        let first = c.xid + 1;
        let mut frames = vec![c.frame(OpCode::Create, &create_body("/x", 0))];
        frames.extend((0..5).map(|_| c.frame(OpCode::GetData, &read.to_vec())));
        w.send(c.conn, &frames);
        w.sync();
        assert_eq!(w.backpressured, [c.conn]);
        let write = c.frame(OpCode::Create, &create_body("/y", 0));
        w.send(c.conn, &[write]);
        w.sync();
        // Where writes are throttled, another one is in the way when the client has read.
        let busy = other.frame(OpCode::Create, &create_body("/z", 0));
        w.send(other.conn, &[busy]);
        while let Some(conn) = w.backpressured.pop() {
            w.input(Input::Drained { conn });
        }
        w.sync();
        w.sync();
        let xids: Vec<i32> = w.replies(c.conn).iter().map(|r| r.xid).collect();
        assert_eq!(xids, Vec::from_iter(first..=c.xid));
        assert_eq!((w.server.stuck, w.server.outstanding_requests()), (0, 0));
        w.check_log();
    }
}

#[test]
fn one_commit_answers_only_some_of_many_large_reads() {
    let mut w = World::new();
    let mut clients: Vec<_> = (0..40).map(|_| w.client()).collect();
    w.create(&mut clients[0], "/big", 0).unwrap();
    w.set(&mut clients[0], "/big", &vec![7; 900_000], -1).unwrap();
    w.auto_sync = false;
    let read = PathWatchRequest { path: "/big", watch: false }.to_vec();
    for (n, c) in clients.iter_mut().enumerate() {
        let create = c.frame(OpCode::Create, &create_body(&format!("/{n}"), 0));
        let frames = [create, c.frame(OpCode::GetData, &read)];
        w.send(c.conn, &frames);
    }
    w.sync();
    let count = |w: &mut World| clients.iter().map(|c| w.take(c.conn).len()).sum::<usize>();
    let at_once = count(&mut w);
    assert!((41..=50).contains(&at_once), "{at_once}");
    while let Some(conn) = w.backpressured.pop() {
        w.input(Input::Drained { conn });
    }
    assert_eq!(at_once + count(&mut w), 80);
}

/// Short answers can be as much work as long ones.
#[test]
fn one_whose_reads_are_much_work_gives_others_their_turn() {
    let mut w = World::new();
    let mut c = w.client();
    let names: Vec<_> = (0..1000).map(|n| format!("{n:0>90}:x")).collect();
    let entries = names.iter();
    let create = CreateRequest {
        path: "/theirs",
        data: None,
        acl: entries.map(|name| Acl::new(perms::ALL, Id::new("digest", name))).collect(),
        flags: 0,
    };
    w.call(&mut c, OpCode::Create, &create.to_vec()).ok().unwrap();
    let read = PathWatchRequest { path: "/theirs", watch: false };
    let reads: Vec<_> = (0..50).map(|_| c.frame(OpCode::GetData, &read.to_vec())).collect();
    w.send(c.conn, &reads);
    let mut turns = vec![w.take(c.conn).len()];
    while let Some(conn) = w.backpressured.pop() {
        w.input(Input::Drained { conn });
        turns.push(w.take(conn).len());
    }
    assert_eq!(turns.iter().sum::<usize>(), 50);
    assert!(turns.len() > 3, "{turns:?}");
    w.create(&mut c, "/ours", 0).unwrap();
}

/// Requests of a client that does not read wait for that client alone: others are read from as fast
/// as ever.
#[test]
fn client_that_does_not_read_delays_no_other_client() {
    let mut w = World::with(Settings { global_outstanding_limit: 50, ..Settings::default() });
    let mut c = w.client();
    w.create(&mut c, "/big", 0).unwrap();
    w.set(&mut c, "/big", &vec![7; 500_000], -1).unwrap();
    let read = PathWatchRequest { path: "/big", watch: false };
    let frames: Vec<_> = (0..100).map(|_| c.frame(OpCode::GetData, &read.to_vec())).collect();
    w.send(c.conn, &frames[..90]);
    w.send(c.conn, &frames[90..]);
    assert!(w.backpressured.contains(&c.conn) && w.server.outstanding_requests() > 50);
    let mut other = w.client();
    let writes = [0, 1].map(|n| other.frame(OpCode::Create, &create_body(&format!("/n{n}"), 0)));
    w.send(other.conn, &writes);
    assert_eq!(w.paused, []);
    w.take(other.conn);
    // Nothing of it is counted wrong afterwards.
    while let Some(conn) = w.backpressured.pop() {
        w.input(Input::Drained { conn });
        w.take(conn);
    }
    assert_eq!(w.server.outstanding_requests(), 0);
    assert_eq!(w.server.stuck, 0);
    w.send(c.conn, &frames);
    assert!(w.server.stuck > 0);
    w.input(Input::Disconnected { conn: c.conn });
    assert_eq!(w.server.stuck, 0);
}

#[test]
fn a_multi_read_has_an_end() {
    let mut w = World::new();
    let mut c = w.client();
    w.create(&mut c, "/big", 0).unwrap();
    w.set(&mut c, "/big", &vec![7; 1_000_000], -1).unwrap();
    let read = PathWatchRequest { path: "/big", watch: false };
    let one = (OpCode::GetData, read.to_vec());
    let few = multi(&vec![one.clone(); 3]);
    assert!(w.call(&mut c, OpCode::MultiRead, &few).ok().is_ok());
    let many = multi(&vec![one; 1000]);
    assert_eq!(w.call(&mut c, OpCode::MultiRead, &many).ok(), Err(ErrorCode::BadArguments));
}

/// Containers below `/`, and what is left of them after each of `seconds`.
fn left_after(settings: Settings, seconds: &[u64]) -> Vec<usize> {
    let mut w = World::with(Settings { max_session_timeout_ms: 10_000_000, ..settings });
    let mut c = w.long_lived_client();
    for i in 0..30 {
        let path = format!("/used{i}");
        let create = create_body(&path, 4);
        w.call(&mut c, OpCode::CreateContainer, &create).ok().unwrap();
        w.create(&mut c, &format!("{path}/x"), 0).unwrap();
        w.delete(&mut c, &format!("{path}/x"), -1).unwrap();
    }
    let create = create_body("/unused", 4);
    w.call(&mut c, OpCode::CreateContainer, &create).ok().unwrap();
    let mut left = Vec::new();
    for &seconds in seconds {
        w.pass(seconds * 1000);
        left.push(w.children(&mut c, "/", false).unwrap().len() - 1);
    }
    left
}

#[test]
fn containers_are_looked_at_and_deleted_at_their_pace() {
    let settings = |interval, per_minute, never_used| Settings {
        container_check_interval_ms: interval,
        container_max_per_minute: per_minute,
        container_max_never_used_ms: never_used,
        ..Settings::default()
    };
    assert_eq!(left_after(settings(5_000, 10_000, 0), &[4, 2]), [31, 1]);
    assert_eq!(left_after(settings(20_000, 10_000, 0), &[19, 2]), [31, 1]);
    // Six in a minute: one at once, and one every ten seconds.
    assert_eq!(left_after(settings(5_000, 6, 0), &[6, 10, 20]), [30, 29, 27]);
    assert_eq!(left_after(settings(5_000, 10_000, 7_000), &[6, 5]), [1, 0]);
}

/// Several containers are found in one search and deleted one after the other.
#[test]
fn reused_container_is_not_deleted() {
    let mut w = World::with(Settings {
        types: EphemeralTypes { extended: true, emulate_353: false },
        container_max_per_minute: 6,
        max_session_timeout_ms: 10_000_000,
        ..Settings::default()
    });
    let mut c = w.long_lived_client();
    let ttl = |path| {
        CreateTtlRequest { path, data: None, acl: vec![Acl::OPEN], flags: 5, ttl: 30_000 }.to_vec()
    };
    for path in ["/over", "/again", "/new"] {
        let created = w.call(&mut c, OpCode::CreateTtl, &ttl(path));
        assert_eq!(created.err, 0);
    }
    w.pass(61_000);
    assert!(w.exists(&mut c, "/over", false).is_err(), "the first of them");
    w.set(&mut c, "/again", b"used", -1).unwrap();
    w.delete(&mut c, "/new", -1).unwrap();
    w.create(&mut c, "/new", 0).unwrap();
    w.pass(25_000);
    w.exists(&mut c, "/again", false).expect("its time began anew");
    w.exists(&mut c, "/new", false).expect("it has no end");
    w.check_log();
}

#[test]
fn reading_stops_at_the_global_limit_of_requests() {
    let mut w = World::with(Settings { global_outstanding_limit: 3, ..Settings::default() });
    let mut c = w.client();
    w.auto_sync = false;
    for (i, paused) in [(0, false), (1, false), (2, false), (3, true)] {
        let create = c.frame(OpCode::Create, &create_body(&format!("/n{i}"), 0));
        w.send(c.conn, &[create]);
        assert_eq!(w.paused.contains(&c.conn), paused, "{i}");
    }
    w.sync();
    assert!(w.paused.is_empty());
}

#[test]
fn throttled_request_gets_throttled_op() {
    let mut w = World::with(Settings {
        throttle_max_requests: 1,
        throttled_op_wait_ms: 500,
        ..Settings::default()
    });
    let mut c = w.client();
    w.auto_sync = false;
    let frames = c.creates(3);
    w.send(c.conn, &frames);
    w.pass(600);
    w.sync();
    let replies = w.replies(c.conn);
    let errors: Vec<i32> = replies.iter().map(|reply| reply.err).collect();
    let throttled = ErrorCode::ThrottledOp.code();
    assert_eq!(errors, [0, throttled, throttled]);
    assert_eq!(w.server.stats().throttled_ops, 2);
}

#[test]
fn large_requests_together_have_a_limit() {
    let mut w = World::with(Settings {
        large_request_threshold: Some(100),
        large_request_max_bytes: 1000,
        ..Settings::default()
    });
    let mut c = w.client();
    w.create(&mut c, "/a", 0).unwrap();
    let (second, third) = (w.client().conn, w.client().conn);
    w.auto_sync = false;
    let set = |len: usize| {
        let data = vec![7; len];
        SetDataRequest { path: "/a", data: Some(&data), version: -1 }.to_vec()
    };
    let small: Vec<_> = (0..50).map(|_| c.frame(OpCode::SetData, &set(10))).collect();
    w.send(c.conn, &small);
    let large = c.frame(OpCode::SetData, &set(600));
    w.send(c.conn, std::slice::from_ref(&large));
    assert!(w.closed.is_empty());
    w.send(second, std::slice::from_ref(&large));
    assert_eq!(w.closed, [second]);
    assert_eq!(w.server.stats().large_requests_rejected, 1);
    // The limit also holds for a request that arrives before its session exists.
    let early = w.open();
    w.send(early, &[World::connect_frame(0, &[0; 16], 10_000, 0), large.clone()]);
    assert_eq!(w.closed.pop(), Some(early));
    // Their bytes are given back with the answer.
    w.sync();
    w.send(third, &[large]);
    assert_eq!(w.closed, [second]);
}
