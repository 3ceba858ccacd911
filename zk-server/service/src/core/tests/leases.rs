//! Leases: a server closes a connection before another server can end its session. All sessions have 10 s.

use super::ensemble::{Ensemble, Member};
use super::*;
use crate::core::io::FromQuorum;
use crate::ids::SessionId;

fn is_closed(e: &Ensemble, m: &Member) -> bool {
    e.nodes[m.node].closed.contains(&m.client.conn)
}

/// Whether a ping is answered.
fn is_served(e: &mut Ensemble, m: &Member) -> bool {
    let ping = frame(-2, OpCode::Ping.code(), &[]);
    e.send(m.node, m.client.conn, &[ping]);
    !e.replies(m).is_empty()
}

#[test]
fn server_without_a_confirmation_closes_after_its_timeout() {
    for node in [0, 1, 3] {
        let mut e = Ensemble::new();
        let m = e.client(node);
        e.nodes[node].cut = true;
        e.pass(9900);
        assert!(is_served(&mut e, &m), "node {node}");
        e.pass(100);
        assert!(is_closed(&e, &m), "node {node}");
    }
}

#[test]
fn server_that_wakes_from_a_pause_closes_before_it_answers() {
    for node in [0, 1, 3] {
        let mut e = Ensemble::new();
        let m = e.client(node);
        e.now.mono_us += 10_000_000;
        assert!(!is_served(&mut e, &m), "node {node}");
        assert!(is_closed(&e, &m));
    }
}

#[test]
fn learner_counts_the_age_of_its_leaders_confirmation() {
    let mut e = Ensemble::new();
    let m = e.client(1);
    e.nodes[1].cut = true;
    e.pass(4000);
    assert!(is_served(&mut e, &m));
    e.nodes[1].server.take_report(e.now.mono_us);
    let age_us = 3_000_000;
    e.input(1, Input::Quorum(FromQuorum::Renewed { age_us }));
    e.pass(6900);
    assert!(is_served(&mut e, &m));
    e.pass(100);
    assert!(is_closed(&e, &m));
}

#[test]
fn vouches_keep_a_lease_whose_renewals_are_late() {
    for node in [0, 1, 3] {
        let mut e = Ensemble::new();
        let m = e.client(node);
        e.nodes[node].cut = true;
        e.pass(3000);
        assert_eq!(e.nodes[node].questions, 0, "node {node}");
        for _ in 0..5 {
            let asked = e.nodes[node].questions;
            e.pass(4000);
            assert!(e.nodes[node].questions > asked && is_served(&mut e, &m), "node {node}");
            if node > 0 {
                e.nodes[node].server.take_report(e.now.mono_us);
            }
            let at_us = e.now.mono_us;
            e.input(node, Input::Quorum(FromQuorum::Vouched { at_us }));
        }
        e.pass(10_000);
        assert!(is_closed(&e, &m), "node {node}");
    }
}

#[test]
fn late_client_of_a_learner_is_served_only_if_its_report_arrives() {
    for is_cut in [false, true] {
        let mut e = Ensemble::new();
        let m = e.client(1);
        e.pass(9500);
        e.ping();
        e.nodes[1].cut = is_cut;
        assert!(is_served(&mut e, &m));
        e.pass(500);
        assert_eq!(is_closed(&e, &m), is_cut);
    }
}

#[test]
fn lease_follows_the_timeout_that_a_later_leader_knows() {
    let mut e = Ensemble::new();
    let first = e.client(1);
    let conn = e.open(0);
    let (session, password) = (first.client.session, &first.client.password);
    let connect = World::connect_frame(session, password, 40_000, 0);
    e.send(0, conn, &[connect]);
    let m = e.connected(0, conn).unwrap();
    assert_eq!(m.client.timeout, 40_000);
    e.nodes[0].cut = true;
    e.pass(10_000);
    assert!(is_closed(&e, &m));
}

#[test]
fn handshake_is_answered_until_the_lease_ends() {
    let mut e = Ensemble::new();
    let m = e.client(0);
    e.nodes[0].cut = true;
    for (ms, answers) in [(9900, 1), (100, 0)] {
        e.pass(ms);
        let conn = e.connect(0, m.client.session, &m.client.password, 0);
        assert_eq!(e.take(0, conn).len(), answers);
    }
}

#[test]
fn client_that_a_leader_turns_away_keeps_its_session() {
    let mut e = Ensemble::new();
    let m = e.client(0);
    e.nodes[0].cut = true;
    e.pass(30_000);
    assert!(is_closed(&e, &m));
    let conn = e.connect(0, m.client.session, &m.client.password, 0);
    let ping = frame(-2, OpCode::Ping.code(), &[]);
    e.send(0, conn, &[ping]);
    assert_eq!(e.take(0, conn).len(), 0, "it waits for a confirmation");
    e.nodes[0].cut = false;
    e.pass(100);
    let answers = e.take(0, conn);
    let response = ConnectResponse::from_bytes(&answers[0]).unwrap();
    assert_eq!(response.session_id, m.client.session);
    assert_eq!(reply(&answers[1]).xid, -2);
}

#[test]
fn leader_reports_an_unknown_session_only_after_a_confirmation() {
    let mut e = Ensemble::new();
    e.pass(100);
    e.nodes[0].cut = true;
    e.pass(100);
    let session = 0x0200_0000_0000_0007;
    let conn = e.connect(0, session, &crate::session::id::password(SessionId(session)), 0);
    assert_eq!(e.take(0, conn).len(), 0);
    e.nodes[0].cut = false;
    e.pass(100);
    let answers = e.take(0, conn);
    let response = ConnectResponse::from_bytes(&answers[0]).unwrap();
    assert_eq!(response.timeout, 0);
}

#[test]
fn local_session_has_a_lease_once_it_is_upgraded() {
    let settings =
        Settings { local_sessions: true, local_sessions_upgrading: true, ..Settings::default() };
    let mut e = Ensemble::with(settings, 3);
    let (local, mut upgraded) = (e.client(1), e.client(1));
    e.create(&mut upgraded, "/lock", 1).unwrap();
    e.nodes[1].cut = true;
    e.pass(10_000);
    assert!(is_served(&mut e, &local));
    assert!(is_closed(&e, &upgraded));
}

#[test]
fn sync_on_the_leader_waits_for_the_ensemble() {
    let mut e = Ensemble::new();
    let mut m = e.client(0);
    e.nodes[0].cut = true;
    let body = proto::zk::request::PathRequest { path: "/" }.to_vec();
    e.ask(&mut m, OpCode::Sync, &body);
    assert_eq!(e.replies(&m), []);
    e.nodes[0].cut = false;
    e.pump();
    assert_eq!(e.replies(&m).len(), 1);
}
