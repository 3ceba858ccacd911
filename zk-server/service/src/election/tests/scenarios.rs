//! Elections as operators know them, step by step.

use bytes::Bytes;
use proto::quorum::{Notification, PeerState};

use super::super::testing::{Table, basis, view, voters};
use super::super::{Effect, Election, Settings};
use crate::ids::{Epoch, Now, ServerId, Zxid};

#[test]
fn the_longest_log_leads_then_the_highest_id() {
    let mut table = Table::new(voters(1..=3));
    for (id, zxid) in [(1, 5), (2, 9), (3, 7)] {
        table.start(id, 4, zxid);
    }
    assert!(table.decide(1000) < 10, "all have voted: nothing to wait for");
    assert_eq!(table.leader(), 2);

    let mut table = Table::new(voters(1..=3));
    for id in 1..=3 {
        table.start(id, 4, 5);
    }
    table.decide(1000);
    assert_eq!(table.leader(), 3);
}

#[test]
fn far_voters_elect_one_leader() {
    for one_way_us in [100_000, 200_000, 450_000, 900_000] {
        let mut table = Table::new(voters(1..=3));
        table.delay = Box::new(move |_, _| Some(one_way_us));
        for id in [1, 3] {
            table.start(id, 4, 5);
            table.with(id, |election, _, _| election.expect_slow_links());
            table.look(id);
        }
        table.decide(10_000);
        assert_eq!(table.leader(), 3, "{one_way_us} us");
    }
}

#[test]
fn a_later_epoch_counts_before_a_longer_log() {
    let mut table = Table::new(voters(1..=3));
    table.start(1, 3, 0x2_0000_0001);
    table.start(2, 2, 0x2_0000_00ff);
    table.start(3, 2, 0x2_0000_00ff);
    table.decide(1000);
    assert_eq!(table.leader(), 1);
}

#[test]
fn two_of_three_wait_for_a_third_that_has_sent_nothing() {
    let mut table = Table::new(voters(1..=3));
    table.start(1, 1, 1);
    table.start(2, 1, 1);
    let took = table.decide(1000);
    assert!((200..250).contains(&took), "{took}");
    assert_eq!(table.leader(), 2);

    let mut table = Table::new(voters(1..=3));
    table.start(1, 1, 1);
    table.start(2, 1, 1);
    for id in [1, 2] {
        table.with(id, |e, now, out| e.set_unreachable(ServerId(3), true, now, out));
    }
    assert!(table.decide(1000) >= 200, "it may be starting");
    assert_eq!(table.leader(), 2);
}

#[test]
fn one_of_three_decides_nothing() {
    let mut table = Table::new(voters(1..=3));
    table.start(3, 1, 1);
    table.with(3, |e, now, out| e.set_unreachable(ServerId(1), true, now, out));
    table.with(3, |e, now, out| e.set_unreachable(ServerId(2), true, now, out));
    table.run_for(600_000);
    assert_eq!(table.states(), [(3, PeerState::Looking, 3)]);
    // to two others, 200, 400 ... 3000 ms apart
    assert!((390..420).contains(&table.sent), "{}", table.sent);
}

/// The vote of a server with damaged files does not count. The server follows the leader that the others elect.
#[test]
fn server_without_data_has_no_vote() {
    let mut table = Table::new(voters(1..=3));
    table.start(1, 1, -1);
    table.start(2, 1, 5);
    table.run_for(60_000);
    let alone = [(1, PeerState::Looking, 1), (2, PeerState::Looking, 2)];
    assert_eq!(table.states(), alone);
    table.start(3, 1, 5);
    table.decide(10_000);
    assert_eq!(table.leader(), 3);
}

#[test]
fn one_of_one_leads_at_once() {
    let mut table = Table::new(voters([1]));
    table.start(1, 1, 1);
    assert_eq!(table.states(), [(1, PeerState::Leading, 1)]);
}

#[test]
fn a_late_server_joins_the_leader_even_with_a_longer_log() {
    let mut table = Table::new(voters(1..=3));
    table.start(1, 1, 1);
    table.start(2, 1, 1);
    table.decide(1000);
    table.run_for(10);
    for id in [1, 2] {
        table.with(id, |e, _, _| e.set_epoch(Epoch(2)));
    }
    table.start(3, 1, 9);
    let took = table.decide(1000);
    assert!(took < 10, "{took}");
    assert_eq!(table.leader(), 2);
    assert_eq!(table.servers[&3].vote().peer_epoch, Epoch(2));
    assert_eq!(table.looks_again, [(1, 3, false), (2, 3, false)]);
}

#[test]
fn a_late_server_joins_while_epochs_are_being_written() {
    let mut table = Table::new(voters(1..=3));
    table.start(1, 1, 1);
    table.start(2, 1, 1);
    table.decide(1000);
    table.with(2, |e, _, _| e.set_epoch(Epoch(2)));
    table.start(3, 1, 1);
    assert!(table.decide(1000) < 10);
    assert_eq!(table.leader(), 2);
}

/// A server whose quorum port is taken cannot lead: it is of the others' opinion, whatever its id
/// and its round.
#[test]
fn server_that_cannot_lead_helps_another_to_a_quorum() {
    let mut table = Table::new(voters(1..=3));
    for id in 1..=3 {
        table.start(id, 1, 1);
    }
    table.decide(1000);
    assert_eq!(table.leader(), 3);
    // It looks again, and the others are notified: in a later round than the one that they know.
    table.with(3, |e, now, out| e.set_can_lead(false, now, out));
    table.run_for(10);
    table.looks_again.clear();
    table.look(3);
    table.run_for(10);
    assert_eq!(table.looks_again, [(1, 3, true), (2, 3, true)]);
    table.look(1);
    table.look(2);
    table.decide(1000);
    assert_eq!(table.leader(), 2);
    // Of two, its vote is needed, and its round is the later one.
    table.stop(2);
    table.look(3);
    table.look(3);
    table.look(1);
    table.decide(1000);
    assert_eq!(table.leader(), 1);
    // Now it could lead.
    table.with(3, |e, now, out| e.set_can_lead(true, now, out));
    table.look(1);
    table.look(3);
    table.decide(1000);
    assert_eq!(table.leader(), 3);
}

#[test]
fn server_that_cannot_lead_rejects_a_shorter_history() {
    let mut table = Table::new(voters(1..=3));
    table.start(3, 1, 9);
    table.with(3, |e, now, out| e.set_can_lead(false, now, out));
    table.start(1, 1, 5);
    table.run_for(5000);
    assert!(!table.decided(), "{:?}", table.states());
    // Two others that agree need no third vote.
    table.start(2, 1, 5);
    table.decide(1000);
    assert_eq!(table.leader(), 2);
    // While it looks, it can change its mind.
    for id in 1..=3 {
        table.look(id);
    }
    table.stop(2);
    table.run_for(5000);
    assert!(!table.decided(), "{:?}", table.states());
    table.with(3, |e, now, out| e.set_can_lead(true, now, out));
    table.decide(1000);
    assert_eq!(table.leader(), 3);
}

/// A configuration with server 2 was proposed to two of three, the third is down: they need its vote, and it
/// knows nothing of that and has looked for a leader before (in Java they look at no vote of its own).
#[test]
fn a_server_that_does_not_know_that_it_votes_does_and_in_its_round() {
    let line = |id: &i64| format!("server.{id}=h{id}:2888:3888\n");
    let lines = |ids: &[i64]| ids.iter().map(line).collect::<String>();
    let proposed = view(&format!("{}version=300000001", lines(&[1, 2, 3, 5])));
    let mut table = Table::new(view(&lines(&[1, 3, 5])));
    for id in [1, 5] {
        table.start(id, 1, 9);
        let active = table.view.clone();
        table.with(id, |e, _, _| e.set_views(active, Some(proposed.clone())));
    }
    table.start(2, 1, 8);
    table.look(2);
    table.look(2);
    table.run_for(10_000);
    assert_eq!(table.leader(), 5);
}

#[test]
fn two_servers_that_cannot_lead_wait_for_the_third() {
    let mut table = Table::new(voters(1..=3));
    for id in [2, 3] {
        table.start(id, 1, 1);
        table.with(id, |e, now, out| e.set_can_lead(false, now, out));
    }
    table.run_for(5000);
    assert!(!table.decided(), "{:?}", table.states());
    table.start(1, 1, 1);
    table.decide(1000);
    assert_eq!(table.leader(), 1);
    // A single server has no other candidate.
    let mut table = Table::new(voters([1]));
    table.start(1, 1, 1);
    table.with(1, |e, now, out| e.set_can_lead(false, now, out));
    table.look(1);
    table.decide(1000);
    assert_eq!(table.leader(), 1);
}

#[test]
fn the_loss_of_the_leader_starts_a_new_round() {
    let mut table = Table::new(voters(1..=3));
    for id in 1..=3 {
        table.start(id, 1, 1);
    }
    table.decide(1000);
    assert_eq!(table.leader(), 3);
    table.stop(3);
    table.bases.insert(1, basis(2, 0x2_0000_0004));
    table.bases.insert(2, basis(2, 0x2_0000_0003));
    table.look(1);
    // The other server has not noticed yet: its vote for the dead leader elects no server.
    table.run_for(150);
    assert_eq!(table.servers[&1].state(), PeerState::Looking);
    table.look(2);
    let took = table.decide(2000);
    assert!(took < 450, "{took}");
    assert_eq!(table.leader(), 1);
    table.start(3, 2, 0x2_0000_0004);
    table.decide(1000);
    assert_eq!(table.leader(), 1);
}

#[test]
fn late_loss_detection_costs_no_extra_interval() {
    let mut table = Table::new(voters(1..=3));
    for id in 1..=3 {
        table.start(id, 1, 1);
    }
    table.decide(1000);
    table.run_for(10);
    table.stop(3);
    for (id, late) in [(2, 0), (1, 12)] {
        table.run_for(late);
        table.look(id);
        table.with(id, |e, now, out| e.set_unreachable(ServerId(3), true, now, out));
    }
    let took = table.decide(1000);
    assert!(took < 5, "{took}");
    assert_eq!(table.leader(), 2);
}

#[test]
fn a_leader_that_restarts_is_not_elected_by_votes_of_yesterday() {
    let mut table = Table::new(voters(1..=3));
    for id in 1..=3 {
        table.start(id, 1, 1);
    }
    table.decide(1000);
    table.look(1);
    table.look(2);
    table.stop(3);
    table.run_for(1);
    table.stop(1);
    table.stop(2);
    // Both follow 3 in round 2; 3 restarts in round 1.
    for id in [1, 2] {
        table.start(id, 1, 1);
    }
    table.decide(1000);
    table.start(3, 1, 1);
    table.decide(1000);
    assert_eq!(table.leader(), 2);
}

#[test]
fn a_vote_that_got_lost_is_sent_again() {
    let mut table = Table::new(voters(1..=3));
    let mut lost = 0;
    table.delay = Box::new(move |_, _| {
        lost += 1;
        (lost > 12).then_some(500)
    });
    for id in 1..=3 {
        table.start(id, 1, 1);
    }
    let took = table.decide(5000);
    assert!(took < 1500, "{took}");
    assert_eq!(table.leader(), 3);
}

#[test]
fn observers_find_the_leader_and_never_count() {
    let three =
        "server.1=a:1:2\nserver.2=b:1:2\nserver.3=c:1:2:observer\nserver.4=d:1:2:observer\n";
    let mut table = Table::new(view(three));
    table.start(3, 9, 0x9_0000_0000);
    table.start(4, 9, 0x9_0000_0000);
    table.start(1, 1, 1);
    table.run_for(5000);
    assert!(!table.decided(), "{:?}", table.states());
    table.start(2, 1, 1);
    table.decide(60_000);
    assert_eq!(table.leader(), 2);
    assert_eq!(table.servers[&3].state(), PeerState::Observing);
}

#[test]
fn the_voters_of_a_proposed_configuration_count() {
    let mut table = Table::new(voters(1..=3));
    let next = voters([1, 4, 5]).with_version(Zxid(7));
    for id in [1, 2, 3, 4] {
        table.start(id, 1, 1);
        let (active, next) = (table.view.clone(), next.clone());
        table.with(id, |e, _, _| e.set_views(active, Some(next)));
    }
    for id in 1..=4 {
        table.look(id);
    }
    table.decide(2000);
    assert_eq!(table.leader(), 3, "4 has a vote and cannot lead yet");
    for id in [1, 2, 3] {
        table.look(id);
    }
    table.stop(4);
    table.run_for(5000);
    assert_eq!(table.servers[&3].state(), PeerState::Looking);
}

/// A single server adds a second one, and loses power when only the second has logged the change.
#[test]
fn server_that_logged_its_own_joining_helps_one_that_did_not() {
    let mut table = Table::new(voters([1]));
    let proposed = voters(1..=2).with_version(Zxid(0x3_0000_0001));
    table.start(2, 3, 0x3_0000_0001);
    table.start(1, 3, 0x2_0000_0004);
    for id in 1..=2 {
        let (active, next) = (table.view.clone(), Some(proposed.clone()));
        table.with(id, |e, _, _| e.set_views(active, next));
        table.look(id);
    }
    table.decide(1000);
    assert_eq!(table.leader(), 1);
}

#[test]
fn a_newer_configuration_in_a_notification_is_reported() {
    let now = Now::default();
    let basis = basis(1, 1);
    let settings = Settings { reconfig: true, ..Settings::default() };
    let mut election = Election::new(ServerId(1), settings, voters(1..=3), basis);
    let mut out = Vec::new();
    election.start_round(basis, now, &mut out);
    let newer = voters(1..=4).with_version(Zxid(9));
    let mut notification = Notification {
        state: PeerState::Looking,
        leader: 3,
        zxid: 1,
        round: 1,
        peer_epoch: 1,
        version: 2,
        config: newer.text().clone(),
    };
    out.clear();
    election.on_notification(ServerId(3), &notification, now, &mut out);
    assert_eq!(out, [Effect::NewerView(newer.clone())], "and no vote is counted");
    election.set_views(newer, None);
    election.start_round(basis, now, &mut out);
    out.clear();
    notification.config = Bytes::from_static(b"nonsense");
    notification.round = 2;
    election.on_notification(ServerId(3), &notification, now, &mut out);
    assert_eq!(election.vote().leader, ServerId(3), "a text that can't be read costs no vote");
    let off = Settings::default();
    let mut election = Election::new(ServerId(1), off, voters(1..=3), basis);
    election.start_round(basis, now, &mut out);
    out.clear();
    notification.config = voters([1]).with_version(Zxid(9)).text().clone();
    election.on_notification(ServerId(3), &notification, now, &mut out);
    assert!(!out.iter().any(|effect| matches!(effect, Effect::NewerView(_))));
}

#[test]
fn list_without_a_version_gives_way_to_no_configuration_that_the_history_has_replaced() {
    let is_adopted = |own: i64, offered: i64| {
        let now = Now::default();
        let basis = basis(1, 9);
        let settings = Settings { reconfig: true, ..Settings::default() };
        let list = voters(1..=4).with_version(Zxid(own));
        let mut election = Election::new(ServerId(1), settings, list, basis);
        election.set_logged_version(Zxid(7));

        let mut out = Vec::new();
        election.start_round(basis, now, &mut out);
        let config = voters(1..=3).with_version(Zxid(offered)).text().clone();
        let notification = Notification { config, ..election.own_notification() };
        election.on_notification(ServerId(3), &notification, now, &mut out);
        out.iter().any(|effect| matches!(effect, Effect::NewerView(_)))
    };

    assert!(!is_adopted(0, 6));
    assert!(is_adopted(0, 7));
    assert!(is_adopted(0, 8));
    assert!(is_adopted(5, 6), "a logged configuration may never have been committed");
}

#[test]
fn non_voters_are_answered_and_not_for_ever() {
    let mut table = Table::new(voters([1, 2]));
    table.start(1, 1, 1);
    table.view = voters([8, 9]);
    table.start(8, 1, 1);
    let notification = Notification {
        state: PeerState::Looking,
        leader: 8,
        zxid: 9,
        round: 77,
        peer_epoch: 9,
        version: 2,
        config: Bytes::new(),
    };
    table.with(1, |e, now, out| e.on_notification(ServerId(8), &notification, now, out));
    let before = table.sent;
    table.run_for(1000);
    assert!(table.sent - before < 100, "{}", table.sent - before);
    assert_eq!(table.servers[&1].vote().leader, ServerId(1), "its vote does not count");
}

#[test]
fn a_designated_leader_needs_no_election() {
    let mut table = Table::new(voters(1..=3));
    for id in 1..=3 {
        table.start(id, 1, 1);
    }
    table.decide(1000);
    table.run_for(10);
    let states = [1, 2, 3].map(|id| {
        let mut state = PeerState::Looking;
        table.with(id, |e, _, _| state = e.designate_leader(ServerId(2), Zxid(5)));
        state
    });
    assert_eq!(states, [PeerState::Following, PeerState::Leading, PeerState::Following]);
    for id in 1..=3 {
        table.with(id, |e, _, _| e.set_epoch(Epoch(2)));
    }
    table.start(1, 1, 1);
    table.decide(1000);
    assert_eq!(table.leader(), 2, "who comes late finds it all the same");
}

#[test]
fn rounds_wrap_around_after_the_last_number() {
    let mut table = Table::new(voters(1..=3));
    for id in 1..=3 {
        table.start(id, 1, 1);
    }
    table.decide(1000);
    for id in 1..=2 {
        table.look(id);
    }
    let last = Notification {
        state: PeerState::Looking,
        leader: 1,
        zxid: 0,
        round: i64::MAX,
        peer_epoch: 0,
        version: 2,
        config: Bytes::new(),
    };
    table.with(2, |e, now, out| e.on_notification(ServerId(1), &last, now, out));
    for _ in 0..3 {
        table.run_for(1000);
        for id in 1..=3 {
            table.look(id);
            table.with(id, |e, _, _| assert!(e.own_notification().round > 0));
        }
        table.decide(1000);
        assert_eq!(table.leader(), 3);
    }
}

#[test]
fn an_observer_need_not_ask_again_when_there_is_a_leader() {
    let lines: String = (1..=4)
        .map(|id| {
            let role = if id == 4 { "observer" } else { "participant" };
            format!("server.{id}=h{id}:2888:3888:{role}\n")
        })
        .collect();
    let mut table = Table::new(view(&lines));
    table.start(3, 1, 1);
    table.start(4, 1, 1);
    table.run_for(300_000);
    table.start(2, 1, 1);
    let took = table.decide(100_000);
    assert!(took < 500, "{took}");
    assert_eq!(table.leader(), 3);
}

/// Of two servers (Java: `QuorumOracleMaj`).
#[test]
fn an_oracle_decides_between_two() {
    let mut table = Table::new(voters(1..=2));
    table.start(1, 1, 1);
    table.with(1, |e, now, out| e.set_oracle_grant(false, now, out));
    table.run_for(1000);
    assert!(!table.decided(), "it needs the other one");
    table.with(1, |e, now, out| e.set_oracle_grant(true, now, out));
    let took = table.decide(1000);
    assert!((200..250).contains(&took), "a better one may come: {took}");
    assert_eq!(table.leader(), 1);
    // The other one comes back, and follows.
    table.start(2, 1, 9);
    table.with(2, |e, now, out| e.set_oracle_grant(false, now, out));
    table.decide(1000);
    assert_eq!(table.leader(), 1);

    // Both are there: the oracle does not count.
    let mut table = Table::new(voters(1..=2));
    for (id, zxid) in [(1, 1), (2, 9)] {
        table.start(id, 1, zxid);
        table.with(id, |e, now, out| e.set_oracle_grant(id == 1, now, out));
    }
    table.decide(1000);
    assert_eq!(table.leader(), 2);

    // Of three servers it never does.
    let mut table = Table::new(voters(1..=3));
    table.start(1, 1, 1);
    table.with(1, |e, now, out| e.set_oracle_grant(true, now, out));
    table.run_for(1000);
    assert!(!table.decided());
}

/// Server 1 cannot reach server 3, and Apache's servers always vote for the highest id.
#[test]
fn server_that_passes_over_a_leader_yields_when_its_vote_is_needed() {
    let basis = basis(1, 1);
    let mut now = Now { mono_us: 1_000_000, wall_ms: 0 };
    let mut election = Election::new(ServerId(1), Settings::default(), voters(1..=4), basis);
    let mut out = Vec::new();
    election.on_leader_unreached(ServerId(3), now);
    election.start_round(basis, now, &mut out);
    let notification = Notification {
        state: PeerState::Looking,
        leader: 3,
        zxid: 1,
        round: 1,
        peer_epoch: 1,
        version: Notification::VERSION,
        config: Bytes::new(),
    };
    for from in [2, 3] {
        election.on_notification(ServerId(from), &notification, now, &mut out);
    }
    assert_eq!(election.vote().leader, ServerId(1));
    while election.state() == PeerState::Looking {
        now.mono_us = election.next_deadline().unwrap();
        assert!(now.mono_us < 4_000_000, "it never gives in");
        election.tick(now, &mut out);
    }
    assert_eq!(election.vote().leader, ServerId(3));
}

/// Server 3 yields twice, and then votes for a server that it has passed over: itself.
#[test]
fn vote_for_a_passed_over_server_does_not_yield_to_a_shorter_history() {
    let basis = basis(1, 5);
    let mut now = Now { mono_us: 1_000_000, wall_ms: 0 };
    let mut election = Election::new(ServerId(3), Settings::default(), voters(1..=5), basis);
    let mut out = Vec::new();
    election.start_round(basis, now, &mut out);
    // sender, its candidate and that one's zxid; the wait in ms, and the vote after it
    for (from, leader, zxid, wait_ms, vote) in
        [(1, 2, 5, 400, 2), (4, 5, 5, 0, 5), (1, 3, 5, 400, 3), (2, 1, 1, 0, 3)]
    {
        let notification = Notification {
            state: PeerState::Looking,
            leader,
            zxid,
            round: 1,
            peer_epoch: 1,
            version: Notification::VERSION,
            config: Bytes::new(),
        };
        election.on_notification(ServerId(from), &notification, now, &mut out);
        now.mono_us += wait_ms * 1000;
        election.tick(now, &mut out);
        assert_eq!(election.vote().leader, ServerId(vote), "after {from} voted for {leader}");
    }
}

/// Server 3 is unreachable, and server 1 knows it: the other two elect a server with the same history.
#[test]
fn a_leader_that_could_not_be_reached_gives_way() {
    let mut table = Table::new(voters(1..=3));
    for id in [1, 3] {
        table.start(id, 1, 1);
    }
    table.decide(1000);
    assert_eq!(table.leader(), 3);
    table.with(1, |e, now, _| e.on_leader_unreached(ServerId(3), now));
    table.look(1);
    table.run_for(5);
    assert!(!table.servers[&3].is_backed());
    table.look(3);
    let took = table.decide(1000);
    assert!((400..900).contains(&took), "{took}");
    assert_eq!(table.leader(), 1);
    // Server 3 does not vote for a shorter history than its own, and only these two run: it gets another try.
    table.bases.insert(3, basis(1, 2));
    table.look(1);
    table.look(3);
    table.decide(5000);
    assert_eq!(table.leader(), 3);
}

#[test]
fn leader_that_was_reached_again_is_elected_at_once() {
    let mut table = Table::new(voters(1..=3));
    table.start(1, 1, 1);
    table.start(3, 1, 2);
    table.with(1, |e, now, _| e.on_leader_unreached(ServerId(3), now));
    table.with(1, |e, _, _| e.on_leader_reached(ServerId(3)));
    table.look(1);
    table.look(3);
    table.decide(300);
    assert_eq!(table.leader(), 3);
}

/// A quorum without the unreachable server does not need what that one alone has logged.
#[test]
fn an_unreachable_leader_with_a_longer_history_gives_way_to_a_quorum() {
    let mut table = Table::new(voters(1..=3));
    for id in 1..=3 {
        table.start(id, 1, 1);
    }
    table.decide(1000);
    assert_eq!(table.leader(), 3);
    table.bases.insert(3, basis(1, 2));
    for id in [1, 2] {
        table.with(id, |e, now, _| e.on_leader_unreached(ServerId(3), now));
    }
    for id in 1..=3 {
        table.look(id);
    }
    table.run_for(1000);
    let votes: Vec<i64> = table.states().iter().map(|(_, _, vote)| *vote).collect();
    assert_eq!(votes[..2], [2, 2]);
}
