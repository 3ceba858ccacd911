//! Sessions: new, resumed, moved, expired, closed, kept over a restart.

use super::*;
use crate::ids::SessionId;

#[test]
fn a_session_is_resumed_moved_expired_and_closed() {
    let mut w = World::new();
    let mut a = w.client();
    w.create(&mut a, "/e", 1).unwrap();
    assert_eq!(w.create(&mut a, "/e/x", 0), Err(ErrorCode::NoChildrenForEphemerals));
    let stat = w.exists(&mut a, "/e", false).unwrap();
    assert_eq!(stat.ephemeral_owner, a.session);
    // Wrong password, unknown session: refused, and the connection of the owner stays.
    assert!(w.client_with(a.session, &[1; 16]).is_none());
    assert!(w.client_with(42, &crate::session::id::password(SessionId(42))).is_none());
    assert_eq!(w.closed.len(), 2);
    // Moved: the old connection is closed.
    let mut b = w.client_with(a.session, &a.password.clone()).unwrap();
    assert_eq!((b.session, w.closed.contains(&a.conn)), (a.session, true));
    w.exists(&mut b, "/e", false).unwrap();
    // Silent for its timeout: expired, its connection closed, its ephemeral gone.
    let mut watcher = w.client();
    w.exists(&mut watcher, "/e", true).unwrap();
    for _ in 0..3 {
        w.pass(5000);
        let ping = frame(-2, OpCode::Ping.code(), &[]);
        w.send(watcher.conn, &[ping]);
    }
    let replies = w.replies(watcher.conn);
    assert!(w.closed.contains(&b.conn));
    assert_eq!(replies.iter().filter(|r| r.xid == -2).count(), 3);
    let events: Vec<_> = replies.iter().filter(|r| r.xid == -1).map(Reply::event).collect();
    assert_eq!(events, [(2, "/e".to_owned())]);
    assert!(w.client_with(b.session, &b.password).is_none());
    // Closed by its client: reply, then close.
    let r = w.call(&mut watcher, OpCode::CloseSession, &[]);
    assert_eq!(r.ok(), Ok(Vec::new()));
    assert!(w.closed.contains(&watcher.conn));
    assert_eq!(w.server.session_count(), 0);
    w.check_log();
}

#[test]
fn no_session_expires_because_the_server_stalled() {
    let mut w = World::new();
    let mut c = w.client();
    w.create(&mut c, "/e", 1).unwrap();
    w.pass(4000);
    w.now.mono_us += 600_000_000;
    w.input(Input::Tick);
    assert_eq!(w.server.session_count(), 1);
    w.exists(&mut c, "/e", false).unwrap();
    assert_eq!(w.server.stats().stalls, 1);
    w.pass(20_000);
    assert_eq!(w.server.session_count(), 0);
}

#[test]
fn session_lives_while_its_requests_wait_for_their_turn() {
    let mut w = World::new();
    let (waiting, _silent) = (w.client(), w.client());
    for _ in 0..5 {
        w.pass(4000);
        w.input(Input::Waiting { conn: waiting.conn });
    }
    assert_eq!(w.server.session_count(), 1);
    assert!(!w.closed.contains(&waiting.conn));
}

#[test]
fn old_clients_and_early_requests() {
    let mut w = World::new();
    w.auto_sync = false;
    let conn = w.open();
    let mut connect = World::connect_frame(0, &[0; 16], 1, 0);
    connect.pop();
    let get = PathWatchRequest { path: "/", watch: false }.to_vec();
    let frames = [
        connect,
        frame(1, OpCode::Create.code(), &create_body("/early", 0)),
        frame(2, OpCode::GetChildren.code(), &get),
    ];
    w.send(conn, &frames);
    assert_eq!(w.paused, [conn], "nothing is read before there is a session");
    w.sync();
    let got = w.take(conn);
    assert_eq!(got.len(), 1);
    assert_eq!(got[0].len(), 4 + 4 + 8 + 4 + 16, "without the read-only flag");
    assert_eq!(i32::from_be_bytes(got[0][4..8].try_into().unwrap()), 6000);
    w.sync();
    let replies = w.replies(conn);
    assert_eq!(replies.iter().map(|r| r.xid).collect::<Vec<_>>(), [1, 2]);
    assert_eq!(w.paused, []);
}

/// An ephemeral that is made behind the end of its session would stay for ever.
#[test]
fn nothing_is_written_behind_the_end_of_a_session() {
    let mut w = World::new();
    let conn = w.open();
    let frames = [
        World::connect_frame(0, &[0; 16], 10_000, 0),
        frame(1, OpCode::CloseSession.code(), &[]),
        frame(2, OpCode::Create.code(), &create_body("/early", 1)),
    ];
    w.send(conn, &frames);
    assert!(w.closed.contains(&conn));
    // It waits behind many reads when the session expires.
    let mut c = w.client();
    w.auto_sync = false;
    let look = PathWatchRequest { path: "/", watch: false }.to_vec();
    let mut frames = vec![c.frame(OpCode::Create, &create_body("/a", 0))];
    frames.extend((0..100).map(|_| c.frame(OpCode::Exists, &look)));
    frames.push(c.frame(OpCode::Create, &create_body("/late", 1)));
    w.send(c.conn, &frames);
    w.pass(20_000);
    w.sync();
    w.sync();
    assert!(w.closed.contains(&c.conn));
    w.auto_sync = true;
    let mut c = w.client();
    assert_eq!(w.children(&mut c, "/", false).unwrap(), ["a", "zookeeper"]);
    assert_eq!(w.server.database().orphaned_sessions(), []);
    w.check_log();
}

#[test]
fn a_restart_keeps_sessions_and_forgets_orphans() {
    let mut w = World::new();
    let mut c = w.client();
    w.create(&mut c, "/e", 1).unwrap();
    let image = w.server.image();
    let mut db = Database::for_snapshot(EphemeralTypes::default(), true);
    image_into(&image, &mut db);
    assert!(db.finish_load(image.0.zxid()), "the digest is the tree's");
    assert_eq!(db.tree().digest(), w.server.database().tree().digest());
    let mut again = World::on(Settings::default(), db);
    let mut c = again.client_with(c.session, &c.password).expect("still there");
    again.exists(&mut c, "/e", false).unwrap();
    // Without the session in the snapshot its ephemeral goes.
    let mut db = Database::for_snapshot(EphemeralTypes::default(), true);
    image.0.acls(&mut |key, acl| crate::image::ImageSink::acl(&mut db, key, acl.to_vec()));
    image.0.nodes(&mut |n| crate::image::ImageSink::node(&mut db, n).unwrap());
    db.finish_load(image.0.zxid());
    let mut again = World::on(Settings::default(), db);
    let mut c = again.client();
    assert_eq!(again.exists(&mut c, "/e", false), Err(ErrorCode::NoNode));
}

#[test]
fn replacement_of_an_orphan_survives_restart() {
    use crate::image::ImageSink;
    let mut w = World::new();
    let mut c = w.client();
    w.create(&mut c, "/e", 1).unwrap();
    let image = w.server.image();
    let orphaned = || {
        let mut db = Database::for_snapshot(EphemeralTypes::default(), true);
        image.0.acls(&mut |key, acl| db.acl(key, acl.to_vec()));
        image.0.nodes(&mut |n| db.node(n).unwrap());
        db.finish_load(image.0.zxid());
        db
    };
    let mut w = World::on(Settings::default(), orphaned());
    let mut c = w.client();
    w.create(&mut c, "/e", 0).unwrap();
    // What a restart reads: the same snapshot, and the log behind it.
    let mut db = orphaned();
    for record in &w.log {
        db.apply_logged(record).unwrap();
    }
    assert_eq!(db.digest_mismatches(), 0);
    let mut again = World::on(Settings::default(), db);
    let mut c = again.client();
    again.exists(&mut c, "/e", false).expect("it was acknowledged");
}

pub(super) fn image_into(image: &crate::image::Image, db: &mut Database) {
    use crate::image::ImageSink;
    image.0.sessions(&mut |id, timeout| db.session(id, timeout));
    image.0.acls(&mut |key, acl| db.acl(key, acl.to_vec()));
    image.0.nodes(&mut |n| db.node(n).unwrap());
    db.digest(image.0.digest().unwrap());
}

#[test]
fn no_session_id_comes_back_with_the_time_of_day() {
    let mut w = World::new();
    let mut c = w.client();
    let over = c.session;
    w.call(&mut c, OpCode::CloseSession, &[]);
    let database = w.server.retire(&mut Vec::new()).database;
    assert!(database.sessions().is_empty());
    // It starts at the same time as the one before.
    let mut again = World::on(Settings::default(), database);
    assert!(again.client().session > over);
}

#[test]
fn a_wall_clock_that_jumps_changes_times_and_nothing_else() {
    const YEAR_MS: i64 = 365 * 24 * 3_600_000;
    let mut w = World::new();
    let mut c = w.client();
    w.create(&mut c, "/mine", 1).unwrap();
    for jump in [YEAR_MS, -3 * YEAR_MS, 2 * YEAR_MS, -w.now.wall_ms - YEAR_MS] {
        w.now.wall_ms += jump;
        for _ in 0..4 {
            w.pass(3000);
            w.exists(&mut c, "/mine", false).unwrap();
        }
        let path = format!("/at{jump}");
        w.create(&mut c, &path, 0).unwrap();
        let stat = w.exists(&mut c, &path, false).unwrap();
        assert_eq!(stat.ctime, w.now.wall_ms, "Stats tell the wall clock, back or ahead");
        w.set(&mut c, "/mine", b"x", -1).unwrap();
        assert_eq!(w.server.stats().sessions_expired, 0);
        assert_eq!(w.server.stats().stalls, 0);
    }
    w.check_log();
    // Idle time still counts, on the clock that does not jump.
    w.now.wall_ms -= YEAR_MS;
    w.pass(15_000);
    assert_eq!(w.server.stats().sessions_expired, 1);
}
