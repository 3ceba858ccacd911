//! Clients of ensembles of ours and Apache's: sessions that move between them, local sessions, and
//! members that join, change and leave while it asks any of them.
//!
//! The seed (`TEST_SEED`) chooses the place of one server of Apache's. A full run has all compositions.
#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test: prints what it saw, makes folders"
)]

use std::path::Path;

use harness::java_or_skip;
use harness::peers::{Java, is_full_run};
use harness::proc::wait_until;
use harness::rng::{Rng, seed};
use harness::zk::{Ensemble, Kind, ZkClient, reconfig};
use proto::jute::Jute;
use proto::zk::acl::Acl;
use proto::zk::request::{CreateRequest, SetDataRequest};
use proto::zk::{ErrorCode, OpCode};

const OURS: Kind = Kind::Ours;
const JAVA36: Kind = Kind::Java("3.6.2");
const JAVA39: Kind = Kind::Java("3.9.5");
const TIMEOUT: i32 = 60_000;

fn choice(all: &[[Kind; 4]]) -> Vec<[Kind; 4]> {
    if is_full_run() {
        return all.to_vec();
    }
    let seed = seed();
    println!("TEST_SEED={seed}");
    let mut kinds = [OURS; 4];
    kinds[Rng::new(seed).below(kinds.len())] = JAVA39;
    vec![kinds]
}

fn named(kinds: &[Kind]) -> String {
    let names: Vec<String> = kinds.iter().map(Kind::to_string).collect();
    names.join(", ")
}

fn create(path: &str, flags: i32) -> CreateRequest<'_> {
    CreateRequest { path, data: Some(b"x"), acl: vec![Acl::OPEN], flags }
}

fn connect(ensemble: &Ensemble, id: usize) -> ZkClient {
    ensemble.connect(id, TIMEOUT)
}

/// A session with its ephemeral goes once around all members; its old connections may not write.
fn session_moves(dir: &Path, java: Java, kinds: &[Kind]) {
    println!("a session wanders: {}", named(kinds));
    let mut ensemble = Ensemble::local(dir, 3, 1).java(java);
    ensemble.start_all(kinds);
    let mut client = connect(&ensemble, 1);
    client.must(OpCode::Create, &create("/mine", 1));
    for id in [2, 3, 4, 1, 3, 2] {
        let mut next = ensemble.resume(id, &client.ticket(), TIMEOUT);
        assert_eq!(next.session, client.session, "it lives on member {id}");
        let data = Some(&b"old"[..]);
        let late = SetDataRequest { path: "/mine", data, version: -1 };
        let refused = client.call(OpCode::SetData, &late.to_vec());
        assert!(refused.is_err(), "the connection before writes no more");
        assert_eq!(next.synced("/mine").unwrap().as_deref(), Some(&b"x"[..]));
        client = next;
    }
    assert_eq!(client.call(OpCode::CloseSession, &[]).unwrap().0, 0);
    for id in ensemble.ids() {
        let gone = ensemble.through(id, |client| client.synced("/mine"));
        assert_eq!(gone, None);
    }
}

/// Sessions that one member keeps for itself, until they create an ephemeral.
fn local(dir: &Path, java: Java, kinds: &[Kind]) {
    println!("local sessions: {}", named(kinds));
    let mut ensemble = Ensemble::local(dir, 3, 1)
        .java(java)
        .line("localSessionsEnabled=true")
        .line("localSessionsUpgradingEnabled=true");
    ensemble.start_all(kinds);
    for id in ensemble.ids() {
        let elsewhere = id % 4 + 1;
        let keeps = |sessions: usize| {
            let mntr = ensemble.four_letter(id, "mntr");
            let line = format!("zk_local_sessions\t{sessions}\n");
            assert!(mntr.contains(&line), "{line}{mntr}");
        };
        keeps(0);
        let mut client = connect(&ensemble, id);
        client.must(OpCode::Create, &create(&format!("/kept{id}"), 0));
        keeps(1);
        let other = ensemble.resume(elsewhere, &client.ticket(), TIMEOUT);
        assert_eq!(other.session, 0, "nobody else knows it");
        let path = format!("/mine{id}");
        client.must(OpCode::Create, &create(&path, 1));
        keeps(0);
        let mut other = ensemble.resume(elsewhere, &client.ticket(), TIMEOUT);
        assert_eq!(other.session, client.session, "now the ensemble knows it");
        assert!(other.synced(&path).unwrap().is_some());
    }
}

/// The observer leaves, joins as a voter; then the leader leaves.
fn reconfigured(dir: &Path, java: Java, kinds: &[Kind]) {
    println!("reconfigured: {}", named(kinds));
    let mut ensemble = Ensemble::local(dir, 3, 1)
        .java(java)
        .line("reconfigEnabled=true")
        .line("standaloneEnabled=false")
        .property("zookeeper.skipACL", "yes");
    let leader = ensemble.start_all(kinds);
    ensemble.reconfigure(&[1], &reconfig(None, Some("4")));
    let joins = ensemble.joins_as(4, "participant");
    ensemble.reconfigure(&[2], &reconfig(Some(&joins), None));
    ensemble.wait_mode(4, Some("follower"));
    let leaving = leader.to_string();
    ensemble.reconfigure(&[4], &reconfig(None, Some(&leaving)));
    let rest: Vec<usize> = ensemble.ids().filter(|&id| id != leader).collect();
    wait_until("one of the others to lead", || {
        let leads = |&id: &usize| ensemble.mode(id).as_deref() == Some("leader");
        rest.iter().any(leads) && rest.iter().all(|&id| ensemble.mode(id).is_some())
    });
    let written = |id: usize| {
        ensemble.through(id, |client| {
            let err = client.create(&format!("/after{id}"), 0)?;
            assert!(err == 0 || err == ErrorCode::NodeExists.code(), "{err}");
            client.synced("/zookeeper/config")
        })
    };
    let texts: Vec<_> = rest.into_iter().map(written).collect();
    let text = String::from_utf8(texts[0].clone().unwrap()).unwrap();
    assert!(texts.iter().all(|other| *other == texts[0]), "{texts:?}");
    assert!(text.contains("server.4=") && !text.contains(&format!("server.{leader}=")));
}

/// Servers of both kinds in every place: leader, followers, observer.
fn compositions() -> Vec<[Kind; 4]> {
    vec![
        [OURS, JAVA39, OURS, JAVA39],
        [JAVA39, OURS, JAVA39, OURS],
        [OURS, JAVA36, OURS, JAVA36],
        [JAVA36, OURS, JAVA36, OURS],
        [OURS, OURS, OURS, OURS],
    ]
}

#[test]
fn a_session_moves_between_members() {
    let java = java_or_skip!();
    for kinds in choice(&compositions()) {
        session_moves(tempfile::tempdir().unwrap().path(), java, &kinds);
    }
}

#[test]
fn local_sessions_stay_until_they_create_an_ephemeral() {
    let java = java_or_skip!();
    for kinds in choice(&compositions()) {
        local(tempfile::tempdir().unwrap().path(), java, &kinds);
    }
}

#[test]
fn members_join_change_and_leave() {
    let java = java_or_skip!();
    for kinds in choice(&compositions()) {
        reconfigured(tempfile::tempdir().unwrap().path(), java, &kinds);
    }
}
