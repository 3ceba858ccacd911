//! One holder of a lock, whatever is cut off or paused. `syncLimit` is minutes unless a test says otherwise, so it explains no
//! result.

use std::process::Command;
use std::time::Duration;

use harness::proc::{skipped, wait_until};
use harness::zk::{Ensemble, Gone, Ticket, ZkClient};
use harness::{java_or_skip, netns};
use proto::jute::Jute;
use proto::zk::OpCode;
use proto::zk::request::PathWatchRequest;

use super::{JAVA39, OURS, SESSION_MS};

const EPHEMERAL: i32 = 1;
const HOLDER_MS: i32 = 8000;
/// Limit of each wait for a server that may be in an election.
const ATTEMPT: Duration = Duration::from_secs(1);

fn on_hosts(dir: &tempfile::TempDir, voters: usize, observers: usize) -> Option<Ensemble> {
    if let Some(why) = netns::unavailable() {
        skipped(&why);
        return None;
    }
    let ensemble = Ensemble::on_hosts(dir.path(), voters, observers).unwrap();
    Some(ensemble.line("syncLimit=1200").line("failureDetectionMs=2000"))
}

/// Drops all packets between `side` and the other members. Clients still reach every member.
fn partition(ensemble: &Ensemble, side: &[usize]) {
    let net = ensemble.net().unwrap();
    for other in ensemble.ids().filter(|id| !side.contains(id)) {
        for (from, to) in side.iter().flat_map(|&id| [(id, other), (other, id)]) {
            let mut ip = Command::new("ip");
            ip.args(["neigh", "replace", &net.addr(to as u8).to_string()]);
            ip.args("lladdr 02:00:00:00:00:99 nud permanent dev eth0".split(' '));
            assert!(net.on_host(from as u8, &ip).status().unwrap().success());
        }
    }
}

/// A client with an ephemeral znode.
struct Holder {
    client: ZkClient,
    path: String,
    is_taken: bool,
}

impl Holder {
    fn new(ensemble: &Ensemble, id: usize, timeout_ms: i32) -> Self {
        let mut client = ZkClient::connect(ensemble.addr(id), timeout_ms).unwrap();
        let path = format!("/lock{id}");
        assert_eq!(client.create(&path, EPHEMERAL), Ok(0));
        Self { client, path, is_taken: false }
    }

    fn ask(&mut self) {
        let (path, watch) = (self.path.as_str(), false);
        let exists = PathWatchRequest { path, watch };
        self.client.send(OpCode::Exists, &exists.to_vec());
    }

    fn is_served(&mut self) -> bool {
        self.ask();
        self.client.receive().is_ok()
    }
}

/// A client of that member takes each lock as soon as it is free. No holder may be answered after that.
fn take_locks(ensemble: &Ensemble, id: usize, holders: &mut [Holder]) {
    let mut ticket = Ticket::default();
    wait_until("the locks to be taken", || {
        let mut rival = ZkClient::resume(ensemble.addr(id), &ticket, SESSION_MS, ATTEMPT);
        for holder in holders.iter_mut() {
            if let (Ok(rival), false) = (&mut rival, holder.is_taken) {
                ticket = rival.ticket();
                // The answer to an earlier attempt may be lost, so the owner counts.
                let _ = rival.create(&holder.path, EPHEMERAL);
                holder.is_taken = owner(rival, &holder.path) == Some(rival.session);
            }
            let is_served = holder.is_served();
            assert!(!(is_served && holder.is_taken), "two hold {}", holder.path);
        }
        holders.iter().all(|holder| holder.is_taken)
    });
}

fn owner(client: &mut ZkClient, path: &str) -> Option<i64> {
    let exists = PathWatchRequest { path, watch: false };
    let (_, stat) = client.call(OpCode::Exists, &exists.to_vec()).ok()?;
    let stat = proto::zk::stat::Stat::from_bytes(&stat).ok()?;
    Some(stat.ephemeral_owner)
}

/// Cuts `side` off, with a holder on each of its members. The rival uses member 1.
fn assert_one_holder(ensemble: &Ensemble, side: &[usize]) {
    let holder = |&id: &usize| Holder::new(ensemble, id, HOLDER_MS);
    let mut holders: Vec<Holder> = side.iter().map(holder).collect();
    // The rival's member has all the locks.
    let mut client = ZkClient::connect(ensemble.addr(1), SESSION_MS).unwrap();
    assert!(client.synced(&holders[0].path).unwrap().is_some());
    partition(ensemble, side);
    take_locks(ensemble, 1, &mut holders);
}

/// Without early detection on that side, only the leases stop it.
#[test]
fn former_leaders_side_stops_before_its_locks_are_free() {
    let dir = tempfile::tempdir().unwrap();
    let Some(mut ensemble) = on_hosts(&dir, 5, 1) else {
        return;
    };
    let side = [5, 4, 6];
    for id in side {
        ensemble.own_line(id, "failureDetectionMs=0");
    }
    ensemble.start_all_led_by_highest(&[OURS; 6]);
    assert_one_holder(&ensemble, &side);
    assert_eq!(ensemble.mode(5).as_deref(), Some("leader"));
}

#[test]
fn lock_has_one_holder_when_the_leader_of_a_mixed_ensemble_is_cut_off() {
    let java = java_or_skip!();
    for kinds in [[OURS, OURS, JAVA39], [JAVA39, OURS, OURS]] {
        let dir = tempfile::tempdir().unwrap();
        let Some(ensemble) = on_hosts(&dir, 3, 0) else {
            return;
        };
        // 12 s: an early election and the holder's timeout end sooner
        let mut ensemble = ensemble.java(java).line("syncLimit=24");
        let leader = ensemble.start_all_led_by_highest(&kinds);
        assert_one_holder(&ensemble, &[leader]);
    }
}

/// Apache's observer serves until `syncLimit`, so the voters must wait as long.
#[test]
fn lock_on_apaches_observer_has_one_holder_when_the_leader_goes_dark() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let Some(ensemble) = on_hosts(&dir, 3, 1) else {
        return;
    };
    let mut ensemble = ensemble.java(java).line("syncLimit=24");
    let leader = ensemble.start_all_led_by_highest(&[OURS, OURS, OURS, JAVA39]);
    let mut holders = [Holder::new(&ensemble, 4, HOLDER_MS)];
    // The followers learn of the observer with the pings that these cause.
    for id in [1, 2, 1, 2] {
        let mut client = ZkClient::connect(ensemble.addr(id), SESSION_MS).unwrap();
        assert!(client.synced(&holders[0].path).unwrap().is_some());
    }
    ensemble.cut(leader, true);
    take_locks(&ensemble, 1, &mut holders);
}

#[test]
fn follower_that_is_cut_off_from_apaches_leader_stops_before_its_lock_is_free() {
    let java = java_or_skip!();
    let dir = tempfile::tempdir().unwrap();
    let Some(ensemble) = on_hosts(&dir, 3, 0) else {
        return;
    };
    let mut ensemble = ensemble.java(java);
    ensemble.start_all_led_by_highest(&[OURS, OURS, JAVA39]);
    assert_one_holder(&ensemble, &[2]);
    assert_eq!(ensemble.mode(2).as_deref(), Some("follower"));
}

#[test]
fn paused_follower_does_not_answer_an_expired_session() {
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::local(dir.path(), 3, 0);
    ensemble.start_all_led_by_highest(&[OURS; 3]);
    let mut holder = Holder::new(&ensemble, 2, HOLDER_MS);
    ensemble.pause(2);
    let mut rival = ZkClient::connect(ensemble.addr(3), SESSION_MS).unwrap();
    wait_until("the lock to be free", || rival.create(&holder.path, EPHEMERAL) == Ok(0));
    holder.ask();
    ensemble.unpause(2);
    assert_eq!(holder.client.receive(), Err(Gone));
}

/// The client is on a follower, or on the leader, whose followers have no client then.
#[test]
fn session_outlasts_a_paused_leader() {
    for id in [2, 3] {
        let dir = tempfile::tempdir().unwrap();
        let mut ensemble = Ensemble::local(dir.path(), 3, 0)
            .line("syncLimit=1200")
            .line("failureDetectionMs=2000");
        ensemble.start_all_led_by_highest(&[OURS; 3]);
        let mut holder = Holder::new(&ensemble, id, HOLDER_MS);
        // The followers learn that all keep leases with the pings that these cause.
        for id in [1, 2, 1, 2] {
            let mut client = ZkClient::connect(ensemble.addr(id), SESSION_MS).unwrap();
            assert!(client.synced(&holder.path).unwrap().is_some());
        }
        ensemble.pause(3);
        if id == 2 {
            ensemble.wait_log(2, "and clients have no lease");
            assert!(!holder.is_served());
        }
        let ticket = holder.client.ticket();
        wait_until("another member to answer", || {
            let moved = ZkClient::resume(ensemble.addr(1), &ticket, HOLDER_MS, ATTEMPT);
            moved.is_ok_and(|mut client| {
                assert_eq!(client.session, ticket.session, "it has expired");
                owner(&mut client, &holder.path) == Some(ticket.session)
            })
        });
        ensemble.unpause(3);
    }
}

#[test]
fn leader_that_is_cut_off_gives_up_and_its_client_keeps_its_session() {
    let dir = tempfile::tempdir().unwrap();
    let Some(mut ensemble) = on_hosts(&dir, 3, 0) else {
        return;
    };
    let leader = ensemble.start_all_led_by_highest(&[OURS; 3]);
    let mut holder = Holder::new(&ensemble, leader, HOLDER_MS);
    partition(&ensemble, &[leader]);
    wait_until("the leader to close", || !holder.is_served());
    let ticket = holder.client.ticket();
    wait_until("another member to answer", || {
        let moved = ZkClient::resume(ensemble.addr(1), &ticket, HOLDER_MS, ATTEMPT);
        moved.is_ok_and(|mut client| {
            assert_eq!(client.session, ticket.session, "it has expired");
            owner(&mut client, &holder.path) == Some(ticket.session)
        })
    });
    ensemble.wait_mode(leader, None);
}

#[test]
fn replaced_leader_answers_no_sync() {
    let dir = tempfile::tempdir().unwrap();
    let Some(ensemble) = on_hosts(&dir, 3, 0) else {
        return;
    };
    let mut ensemble = ensemble.line("maxSessionTimeout=600000");
    ensemble.own_line(3, "failureDetectionMs=0");
    let leader = ensemble.start_all_led_by_highest(&[OURS; 3]);
    let (new, limit) = (Ticket::default(), Duration::from_secs(5));
    let mut reader = ZkClient::resume(ensemble.addr(leader), &new, 600_000, limit).unwrap();
    assert_eq!(reader.synced("/new"), Ok(None));
    partition(&ensemble, &[leader]);
    wait_until("a write under the next leader", || {
        let writer = ZkClient::resume(ensemble.addr(1), &new, SESSION_MS, ATTEMPT);
        writer.is_ok_and(|mut writer| writer.create("/new", 0).is_ok())
    });
    assert!(reader.call(OpCode::Ping, &[]).is_ok(), "it still serves");
    assert_eq!(reader.synced("/new"), Err(Gone));
}

/// By default, followers wait for `syncLimit`. They serve a session with a shorter timeout until then, as Apache's do.
#[test]
fn followers_serve_until_they_replace_a_silent_leader() {
    let java = java_or_skip!();
    for kinds in [[OURS; 3], [OURS, OURS, JAVA39], [JAVA39, OURS, OURS]] {
        let dir = tempfile::tempdir().unwrap();
        let mut ensemble = Ensemble::local(dir.path(), 3, 0).java(java).line("syncLimit=24");
        let leader = ensemble.start_all_led_by_highest(&kinds);
        let mut holder = Holder::new(&ensemble, 2, HOLDER_MS);
        // The first sync causes a ping. After the second, the follower knows whether a member of Apache's has joined.
        for _ in 0..2 {
            assert!(holder.client.synced(&holder.path).unwrap().is_some());
        }
        ensemble.pause(leader);
        wait_until("the follower to close the connection", || !holder.is_served());
        let text = "leader 3 has been silent for ";
        ensemble.wait_log(2, text);
        let log = ensemble.log(2);
        let ms = log.split(text).nth(1).unwrap().split(' ').next().unwrap();
        assert!(ms.parse::<u64>().unwrap() >= 12_000, "{ms} ms");
        assert!(!log.contains("no contact with a quorum"), "{log}");
        ensemble.unpause(leader);
    }
}
