//! A leader's rounds of pings, its answers to renewals, and the followers that it drops early.

use proto::quorum::PacketType::*;
use proto::quorum::QuorumPacket;
use proto::zk::OpCode;

use super::broadcast::{Alone, request};
use crate::extensions::renewal;
use crate::ids::{LinkId, ServerId, SessionId};
use crate::zab::Effect;
use crate::zab::leader::Phase;
use crate::zab::testing::{at, view, zxid as z};

impl Alone {
    fn gets_at(&mut self, ms: u64, from: i64, packet: QuorumPacket) {
        let link = LinkId(from as u64);
        self.leader.on_packet(link, packet, &self.db, at(ms), &mut self.out);
    }

    /// Answers the last ping to that learner.
    pub(super) fn answers_ping(&mut self, ms: u64, from: i64) {
        let ping = self.to(from).into_iter().rfind(|sent| sent.0 == Ping);
        self.gets_at(ms, from, QuorumPacket::new(Ping, ping.unwrap().1));
    }

    fn confirmed_ms(&self) -> Option<u64> {
        self.out.iter().rev().find_map(|effect| match effect {
            Effect::Confirmed { at_us } => Some(at_us / 1000),
            _ => None,
        })
    }

    fn count(&self, to: i64, kind: proto::quorum::PacketType) -> usize {
        self.to(to).iter().filter(|sent| sent.0 == kind).count()
    }
}

#[test]
fn confirmation_is_the_send_time_of_a_ping_that_a_quorum_answers() {
    let mut alone = Alone::new(view(5, 1), false, &[2, 3, 4, 5], &[6]);
    alone.leader.tick(at(1001), &mut alone.out);
    alone.answers_ping(1100, 2);
    alone.answers_ping(1100, 6);
    // a report that answers no ping, and one of a ping that was never sent
    alone.gets_at(1100, 3, QuorumPacket::new(Ping, z(5, 1)));
    alone.gets_at(1100, 3, QuorumPacket::new(Ping, i64::MIN));
    alone.gets_at(1100, 2, renewal::request(false, true));
    assert_eq!(alone.confirmed_ms(), None);
    assert_eq!(alone.count(2, Revalidate), 0);
    alone.answers_ping(1700, 3);
    assert_eq!(alone.confirmed_ms(), Some(1001));
    assert_eq!(alone.to(2).last(), Some(&(Revalidate, 99_000)));
}

#[test]
fn renewal_that_a_later_round_or_proposal_releases_has_no_age() {
    for is_round in [true, false] {
        let mut alone = Alone::new(view(3, 0), false, &[2, 3], &[]);
        alone.leader.tick(at(1001), &mut alone.out);
        alone.gets_at(1100, 2, renewal::request(false, true));
        assert_eq!(alone.count(2, Revalidate), 0);
        if is_round {
            alone.leader.tick(at(2002), &mut alone.out);
            alone.answers_ping(3000, 3);
        } else {
            alone.write(z(5, 1), None);
            alone.logged(z(5, 1));
            alone.gets_at(3000, 3, QuorumPacket::new(Ack, z(5, 1)));
        }
        assert!(alone.to(2).contains(&(Revalidate, 0)), "{is_round}");
    }
}

#[test]
fn cover_lasts_until_its_learner_answers_a_later_ping() {
    let covers = |alone: &Alone| -> Vec<Option<u64>> {
        let until = |effect: &Effect| match effect {
            Effect::Covered { until_us } => Some(*until_us),
            _ => None,
        };
        alone.out.iter().filter_map(until).collect()
    };
    let mut alone = Alone::new(view(3, 0), false, &[2, 3], &[]);
    alone.leader.tick(at(1001), &mut alone.out);
    let notice =
        [&3i64.to_be_bytes()[..], &crate::extensions::report::COVERED.to_be_bytes()].concat();
    alone.gets_at(1100, 2, QuorumPacket::with_data(Ping, 0, notice));
    alone.answers_ping(1200, 3);
    alone.leader.tick(at(2002), &mut alone.out);
    alone.answers_ping(2003, 2);
    assert_eq!(covers(&alone), [Some(1_100_000)]);
    alone.answers_ping(2003, 3);
    assert_eq!(covers(&alone), [Some(1_100_000), None]);
}

/// Java's observer master reports session 0 with the timeout of a renewal that was answered as valid.
#[test]
fn forwarded_renewal_is_not_taken_for_a_full_disk() {
    let is_full = |timeout_ms: i32| {
        let touch = [&0i64.to_be_bytes()[..], &timeout_ms.to_be_bytes()].concat();
        let report = QuorumPacket::with_data(Ping, 0, touch);
        crate::zab::handler::read_ping_reply(&report, &mut Vec::new()).unwrap()
    };
    let ask = proto::quorum::payload::Revalidate::read(&renewal::request(false, false));
    assert!(!is_full(ask.unwrap().timeout_ms));
    assert!(is_full(0));
}

#[test]
fn syncs_share_a_ping_that_leaves_after_they_arrive() {
    let mut alone = Alone::new(view(3, 0), false, &[2, 3], &[]);
    for _ in 0..5 {
        alone.gets(2, request(OpCode::Sync));
    }
    assert_eq!((alone.count(2, Ping), alone.count(2, Sync)), (1, 0));
    alone.answers_ping(2, 3);
    assert_eq!((alone.count(2, Ping), alone.count(2, Sync)), (2, 1));
    alone.answers_ping(3, 3);
    assert_eq!((alone.count(2, Ping), alone.count(2, Sync)), (2, 5));
}

#[test]
fn sync_is_answered_before_the_commit_of_a_later_write() {
    let mut alone = Alone::new(view(3, 0), false, &[2, 3], &[]);
    alone.write(z(5, 1), None);
    alone.leader.on_sync(None, at(1), &mut alone.out);
    alone.write(z(5, 2), None);
    for zxid in [z(5, 1), z(5, 2)] {
        alone.acks(2, zxid);
    }
    alone.out.clear();
    alone.logged(z(5, 2));
    alone.out.retain(|e| !matches!(e, Effect::Send { .. }));
    let [Effect::Commit { zxid: first }, Effect::Synced, Effect::Commit { zxid: second }] =
        alone.out[..]
    else {
        panic!("{:?}", alone.out);
    };
    assert_eq!((first.0, second.0), (z(5, 1), z(5, 2)));
}

#[test]
fn unknown_session_waits_for_a_round_and_answers_keep_their_order() {
    let mut alone = Alone::new(view(3, 0), false, &[2, 3], &[]);
    for (session, valid) in [(7, false), (8, true)] {
        alone.leader.on_revalidated(LinkId(2), SessionId(session), valid, at(1), &mut alone.out);
    }
    assert_eq!(alone.count(2, Revalidate), 0);
    alone.answers_ping(2, 2);
    assert_eq!(alone.count(2, Revalidate), 2);
}

#[test]
fn leader_gives_up_early_only_for_dark_followers_while_all_keep_leases() {
    for (renews, is_dark) in [(true, true), (true, false), (false, true)] {
        let mut alone = Alone::new(view(3, 1), false, &[2, 3], &[4]);
        for id in [2, 3].into_iter().chain(renews.then_some(4)) {
            alone.gets(id, renewal::request(false, true));
        }
        assert_eq!(alone.count(2, Ping), usize::from(renews), "it is notified");
        alone.leader.tick(at(1300), &mut alone.out);
        let probes = alone.out.iter().filter(|e| matches!(e, Effect::Probe { .. }));
        assert_eq!(probes.count(), 2 * usize::from(renews));
        alone.leader.set_unreachable(ServerId(2), true, at(1900));
        alone.leader.set_unreachable(ServerId(3), is_dark, at(1900));
        alone.leader.tick(at(2000), &mut alone.out);
        assert_eq!(alone.leader.phase(), Phase::Serving);
        alone.leader.tick(at(2001), &mut alone.out);
        assert_eq!(alone.leader.phase() == Phase::Over, renews && is_dark);
    }
}
