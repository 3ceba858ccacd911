//! Each way to bring a learner up to date, between our own leader and learner, and what leaders of
//! Java's send that ours does not.

use std::assert_matches;

use bytes::Bytes;
use proto::quorum::PacketType::*;
use proto::quorum::{PacketType, QuorumPacket};

use super::pump::{History, Wire, World};
use crate::extensions::renewal;
use crate::ids::{Epoch, LinkId, ServerId, Zxid};
use crate::store::epochs::EpochFile;
use crate::store::orders::{DiskDone, DiskOrder};
use crate::zab::learner::Phase;
use crate::zab::testing::{at, database, reconfig, record, record_by, view, zxid as z};
use crate::zab::{Effect, Learner, Settings, Start};

const QUICK_DETECTION: Settings = Settings { failure_detection_ms: 2000, ..Settings::DEFAULT };

fn history(zxids: &[i64]) -> History {
    zxids.iter().map(|&zxid| (zxid, record(zxid))).collect()
}

fn kinds(world: &World, to: i64) -> Vec<PacketType> {
    let down = world.trace.iter().filter(|t| t.1 == to);
    let sync = |kind: &PacketType| matches!(kind, Diff | Trunc | Snap);
    down.map(|t| t.2).filter(sync).collect()
}

/// Histories of learners, with the packets that the leader sends for each.
#[test]
fn learner_gets_its_missing_transactions() {
    let leader = [z(1, 1), z(1, 2), z(1, 3), z(2, 1), z(2, 2)];
    let cases: [(&[i64], usize, PacketType); 8] = [
        (&leader, 9, Diff),
        (&leader[..4], 9, Diff),
        (&leader[..2], 9, Diff),
        (&leader[..2], 2, Diff), // from the log
        (&[], 9, Snap),
        (&[z(1, 1), z(1, 2), z(1, 3), z(1, 4)], 9, Snap),
        (&[z(1, 1), z(1, 2), z(1, 3), z(2, 1), z(2, 2), z(2, 3)], 9, Trunc),
        (&[z(1, 1), z(1, 2), z(1, 3), z(1, 4)], 1, Snap), // from the log
    ];
    for (learner, kept, expected) in cases {
        let mut world = World::new(view(5, 0));
        for id in [1, 3, 4] {
            world.give(id, 2, &history(&leader));
        }
        world.forget(1, kept);
        world.lead(1);
        world.follow(3, 1);
        world.follow(4, 1);
        world.settle();
        assert!(world.node(1).serving);
        world.give(2, 1, &history(learner));
        world.follow(2, 1);
        world.settle();
        assert_eq!(kinds(&world, 2), [expected], "{learner:x?}");
        assert!(world.node(2).serving, "{:?}", world.node(2).abandoned);
        assert_eq!(world.node(2).zxids(), leader);
        assert_eq!(world.node(2).disk.history(), history(&leader));
    }
}

#[test]
fn learner_gets_a_snapshot_if_its_history_cannot_be_compared() {
    let zxids = [z(1, 1), z(1, 2), z(1, 3)];
    let mut world = World::new(view(3, 0));
    for id in [1, 3] {
        world.give(id, 1, &history(&zxids));
    }
    world.lead(1);
    world.follow(3, 1);
    world.settle();
    // The transactions have no digests, and the learner remembers none of them, as after a start from a snapshot.
    world.give(2, 1, &history(&zxids[..2]));
    world.forget(2, 0);
    world.follow(2, 1);
    world.settle();
    assert_eq!(kinds(&world, 2), [Snap]);
    assert!(world.node(2).serving);
}

/// ZOOKEEPER-3104, 4925, TLA+ issues 1 and 2: proposals go on while a learner is brought up to
/// date.
#[test]
fn a_late_joiner_sees_every_proposal_once() {
    for joins_after in 0..8 {
        let mut world = World::new(view(3, 1));
        world.give(1, 1, &history(&[z(1, 1), z(1, 2)]));
        world.lead(1);
        world.follow(2, 1);
        world.settle();
        let mut steps = 0;
        for _ in 0..4 {
            world.write(1);
            for link in world.links() {
                for up in [true, false] {
                    if steps == joins_after {
                        world.follow(3, 1);
                        world.follow(4, 1);
                    }
                    steps += 1;
                    world.deliver(link, up);
                }
            }
        }
        world.settle();
        assert!(steps > joins_after);
        let expected = world.node(1).zxids();
        assert_eq!(expected.len(), 6);
        for node in &world.nodes {
            assert!(node.serving, "{:?}", node.abandoned);
            assert_eq!(node.zxids(), expected);
        }
    }
}

/// A leader that has no quorum without it waits as long as that takes, and no longer.
#[test]
fn a_snapshot_that_a_quorum_needs_may_take_longer_than_the_limit() {
    for arrives in [true, false] {
        let mut world = World::new(view(3, 0));
        world.settings.force_snap_sync = true;
        world.slow_snapshots = true;
        world.give(1, 1, &history(&[z(1, 1), z(1, 2)]));
        world.lead(1);
        world.follow(2, 1);
        let link = world.link_of(2).unwrap();
        while !matches!(world.links[&link].down.front(), Some(Wire::Snapshot(..))) {
            let moved = world.deliver(link, true) || world.deliver(link, false);
            assert!(moved || world.disk_step(0) || world.disk_step(1));
        }
        while world.disk_step(0) {}
        let limit_ms = world.settings.ticks_us(world.settings.init_limit) / 1000;
        for _ in 0..40 {
            world.pass(limit_ms / 10);
        }
        assert_eq!(world.node(1).abandoned, None);
        if arrives {
            world.snapshot_sent(0, link);
            world.pass(limit_ms * 9 / 10);
            world.settle();
            assert!(world.node(1).serving && world.node(2).serving);
        } else {
            world.cut(link);
            world.pass(limit_ms);
            assert!(world.node(1).abandoned.is_some());
        }
    }
}

#[test]
fn an_observer_does_not_count() {
    let mut world = World::new(view(3, 1));
    world.lead(1);
    world.follow(4, 1);
    world.settle();
    assert!(!world.node(1).serving && !world.node(4).serving);
    world.follow(2, 1);
    world.settle();
    assert!(world.node(1).serving && world.node(4).serving);
    world.write(1);
    world.settle();
    assert_eq!(world.node(4).zxids(), [z(1, 1)]);
    let acks = world.trace.iter().filter(|t| t.0 == 4 && t.2 == Ack);
    assert!(acks.clone().all(|t| t.3 == z(1, 0)), "no proposal's");
    assert_eq!(acks.count(), 2);
}

#[test]
fn too_many_observers_at_a_time_are_sent_away() {
    let mut world = World::new(view(1, 2));
    world.settings.max_concurrent_snap_syncs = 1;
    world.give(1, 1, &history(&[z(1, 1)]));
    world.lead(1);
    world.settle();
    world.follow(2, 1);
    world.follow(3, 1);
    world.settle();
    let serving = |id| world.node(id).serving;
    // One is done before the other begins, or else the second is sent away.
    assert!(serving(2) || serving(3));
}

/// A learner by itself, and what it asks for.
struct Alone {
    learner: Learner,
    out: Vec<Effect>,
}

const LINK: LinkId = LinkId(50);

impl Alone {
    fn new(last_zxid: i64) -> Self {
        Self::with(Settings::DEFAULT, last_zxid)
    }

    fn with(settings: Settings, last_zxid: i64) -> Self {
        let start = Start {
            me: ServerId(2),
            active: view(3, 1),
            last_seen: view(3, 1),
            accepted_epoch: Epoch(last_zxid >> 32),
            current_epoch: Epoch(last_zxid >> 32),
            last_zxid: Zxid(last_zxid),
            oracle: None,
            connects_us: 0,
            takeover_timeout_us: u64::MAX,
        };
        let mut out = Vec::new();
        let mut learner =
            Learner::new(settings, start, ServerId(1), Vec::new(), LINK, at(0), &mut out);
        learner.on_connected(LINK, at(0), &mut out);
        let mut alone = Self { learner, out };
        alone.gets(QuorumPacket::leader_info(5));
        alone.done(EpochFile::Accepted);
        alone.out.clear();
        alone
    }

    fn gets(&mut self, packet: QuorumPacket) {
        self.learner.on_packet(LINK, packet, &database(&[], 0), at(1), &mut self.out);
    }

    fn done(&mut self, which: EpochFile) {
        let done = DiskDone::EpochWritten { which, value: Epoch(5) };
        self.learner.on_disk_done(done, &database(&[], 0), at(1), &mut self.out);
    }

    /// A follower whose leader has answered a renewal in that way.
    fn renewed_by(settings: Settings, answer: QuorumPacket) -> Self {
        let mut alone = Self::with(settings, z(4, 1));
        alone.gets(QuorumPacket::new(Diff, z(4, 1)));
        alone.gets(QuorumPacket::new(NewLeader, z(5, 0)));
        alone.done(EpochFile::Current);
        alone.gets(QuorumPacket::new(UpToDate, -1));
        alone.learner.renew(None, false, at(0), &mut alone.out);
        alone.gets(answer);
        alone
    }

    fn proposal(&mut self, zxid: i64) {
        self.gets(QuorumPacket::with_data(Proposal, zxid, record(zxid)));
    }

    fn commit(&mut self, zxid: i64) {
        self.gets(QuorumPacket::new(Commit, zxid));
    }

    fn applied(&self) -> Vec<i64> {
        let applied = self.out.iter().filter_map(|effect| match effect {
            Effect::Apply { zxid, .. } => Some(zxid.0),
            _ => None,
        });
        applied.collect()
    }

    fn acks(&self) -> Vec<i64> {
        let acks = self.out.iter().filter_map(|effect| match effect {
            Effect::Send { packet, .. } if packet.kind == Ack => Some(packet.zxid),
            _ => None,
        });
        acks.collect()
    }

    fn reason(&self) -> Option<&str> {
        self.out.iter().find_map(|effect| match effect {
            Effect::Abandon { reason } => Some(reason.as_str()),
            _ => None,
        })
    }
}

/// ZOOKEEPER-4394, 3911: a leader's proposals and commits in every place between DIFF and UPTODATE.
#[test]
fn only_what_is_committed_is_applied_before_uptodate() {
    let mut alone = Alone::new(z(4, 1));
    alone.gets(QuorumPacket::new(Diff, z(4, 3)));
    alone.proposal(z(4, 2));
    alone.commit(z(4, 2));
    alone.proposal(z(4, 3));
    alone.proposal(z(5, 1));
    alone.proposal(z(5, 2));
    alone.commit(z(4, 3));
    alone.gets(QuorumPacket::new(NewLeader, z(5, 0)));
    assert_eq!((alone.applied(), alone.acks()), (vec![z(4, 2), z(4, 3)], vec![]));
    alone.commit(z(5, 1));
    alone.proposal(z(5, 3));
    alone.done(EpochFile::Current);
    assert_eq!(alone.acks(), [z(5, 0)]);
    alone.learner.on_disk_done(
        DiskDone::Logged { zxid: crate::ids::Zxid(z(5, 1)) },
        &database(&[], 0),
        at(1),
        &mut alone.out,
    );
    assert_eq!(alone.acks(), [z(5, 0), z(5, 1)], "sent after NEWLEADER began");
    alone.gets(QuorumPacket::new(UpToDate, -1));
    let proposed = alone.out.iter().filter_map(|effect| match effect {
        Effect::Propose { zxid, .. } => Some(zxid.0),
        _ => None,
    });
    assert_eq!(proposed.collect::<Vec<_>>(), [z(5, 2), z(5, 3)]);
    assert_eq!(alone.applied(), [z(4, 2), z(4, 3), z(5, 1)]);
    assert_eq!(alone.acks().last(), Some(&z(5, 0)));
}

/// With NEWLEADER comes the last configuration that the leader has proposed. Where it is committed only
/// later, it is in force only then.
#[test]
fn a_configuration_that_is_only_proposed_is_not_in_force_at_uptodate() {
    let text = b"server.1=host1:2888:3888\nserver.2=host2:2888:3888\nversion=500000001";
    let settings = Settings { reconfig_enabled: true, ..Settings::DEFAULT };
    for committed in [true, false] {
        let mut alone = Alone::with(settings, z(4, 1));
        alone.gets(QuorumPacket::new(Diff, z(5, 1)));
        let proposal = reconfig(z(5, 1), text);
        alone.gets(QuorumPacket::with_data(Proposal, z(5, 1), proposal));
        if committed {
            alone.commit(z(5, 1));
        }
        let begins = z(5, 0);
        alone.gets(QuorumPacket::with_data(NewLeader, begins, &text[..]));
        alone.done(EpochFile::Current);
        alone.gets(QuorumPacket::new(UpToDate, -1));
        let activated = |alone: &Alone| {
            let mut views = alone.out.iter();
            views.any(
                |e| matches!(e, Effect::Activate { view, .. } if view.version() == Zxid(z(5, 1))),
            )
        };
        let seen = |e: &Effect| matches!(e, Effect::Seen(view) if view.version() == Zxid(z(5, 1)));
        assert!(alone.out.iter().any(seen), "committed: {committed}");
        assert_eq!(activated(&alone), committed);
        if !committed {
            alone.gets(QuorumPacket::commit_and_activate(z(5, 1), 1));
            assert!(activated(&alone), "{:?}", alone.reason());
        }
    }
}

/// A Java leader keeps committing while it takes its snapshot.
#[test]
fn transactions_in_the_snapshot_are_skipped() {
    let mut alone = Alone::new(0);
    alone.gets(QuorumPacket::new(Snap, z(5, 3)));
    let db = database(&[z(5, 1), z(5, 2), z(5, 3)], 9);
    alone.learner.on_snapshot(LINK, Box::new(db), at(1), &mut alone.out);
    for zxid in [z(5, 2), z(5, 3), z(5, 4)] {
        alone.proposal(zxid);
        alone.commit(zxid);
    }
    assert_eq!((alone.applied(), alone.reason()), (vec![z(5, 4)], None));
}

#[test]
fn a_snapshot_is_saved_before_it_is_used() {
    let mut alone = Alone::new(z(4, 9));
    alone.gets(QuorumPacket::new(Snap, z(3, 1)));
    let zxid = z(3, 1);
    assert_eq!(alone.learner.phase(), Phase::ReceivingSnapshot { zxid: Zxid(zxid) });
    let db = database(&[z(3, 1)], 9);
    alone.out.clear();
    alone.learner.on_snapshot(LINK, Box::new(db), at(1), &mut alone.out);
    alone.proposal(z(5, 1));
    alone.commit(z(5, 1));
    assert_matches!(
        &alone.out[..],
        [Effect::Disk(DiskOrder::SaveSnapshot(_)), Effect::Install(_), Effect::Apply { .. }]
    );
}

#[test]
fn a_log_that_cannot_be_cut_where_the_leader_wants_ends_the_role() {
    for (end, expected) in [(z(4, 1), Phase::Synchronizing), (z(3, 9), Phase::Over)] {
        let mut alone = Alone::new(z(4, 2));
        alone.gets(QuorumPacket::new(Trunc, z(4, 1)));
        let (empty, database) = (database(&[], 0), Box::new(database(&[end], 9)));
        let done = DiskDone::Reloaded { database };
        alone.learner.on_disk_done(done, &empty, at(1), &mut alone.out);
        assert_eq!(alone.learner.phase(), expected);
    }
    // To the beginning of its epoch, where no transaction is.
    let mut alone = Alone::new(z(4, 2));
    alone.gets(QuorumPacket::new(Trunc, z(4, 0)));
    let (empty, database) = (database(&[], 0), Box::new(database(&[z(3, 9)], 9)));
    let done = DiskDone::Reloaded { database };
    alone.learner.on_disk_done(done, &empty, at(1), &mut alone.out);
    alone.proposal(z(5, 1));
    assert_eq!(alone.reason(), None);
}

#[test]
fn a_hole_in_what_the_leader_sends_ends_the_role() {
    for zxid in [z(4, 3), z(4, 9)] {
        let mut alone = Alone::new(z(4, 1));
        alone.gets(QuorumPacket::new(Diff, zxid));
        alone.proposal(zxid);
        assert!(alone.reason().unwrap().starts_with("DIFF sync got proposal"));
    }
    let mut alone = Alone::new(z(4, 1));
    alone.gets(QuorumPacket::new(Diff, z(4, 2)));
    alone.proposal(z(4, 2));
    alone.commit(z(4, 3));
    assert!(alone.reason().unwrap().contains("but next proposal is"));
    let mut alone = Alone::new(z(4, 1));
    alone.gets(QuorumPacket::new(Diff, z(4, 2)));
    let broken = Bytes::from_static(b"no transaction");
    alone.gets(QuorumPacket::with_data(Proposal, z(4, 2), broken));
    assert!(alone.reason().unwrap().contains("can't be read"));
    let mut alone = Alone::new(z(4, 1));
    alone.gets(QuorumPacket::new(Diff, z(4, 2)));
    alone.gets(QuorumPacket::with_data(Proposal, z(4, 2), record_by(z(4, 3), 1)));
    assert!(alone.reason().is_some(), "the zxid inside is another");
}

/// Each wait for the leader has its limit; what takes its time here has none.
#[test]
fn a_silent_leader_is_left() {
    let late = |alone: &mut Alone, ms: u64| {
        let next = |alone: &Alone| alone.learner.next_deadline().unwrap() / 1000;
        while next(alone) < ms {
            let probes = |alone: &Alone| {
                let probes = |e: &&Effect| matches!(e, Effect::Probe { server: ServerId(1) });
                alone.out.iter().filter(probes).count()
            };
            let before = probes(alone);
            let now = at(next(alone));
            alone.learner.tick(now, &mut alone.out);
            assert_eq!(probes(alone), before + 1, "is its machine there?");
        }
        assert_eq!(next(alone), ms);
        alone.learner.tick(at(ms - 1), &mut alone.out);
        assert_eq!(alone.reason(), None);
        alone.learner.tick(at(ms), &mut alone.out);
        let reason = alone.reason().unwrap();
        assert!(reason.starts_with("leader 1 has been silent"), "{reason}");
    };
    late(&mut Alone::new(z(4, 1)), 20_001);
    let mut alone = Alone::new(z(4, 1));
    alone.gets(QuorumPacket::new(Diff, z(4, 1)));
    alone.gets(QuorumPacket::new(NewLeader, z(5, 0)));
    assert_eq!(alone.learner.next_deadline(), None);
    alone.done(EpochFile::Current);
    alone.gets(QuorumPacket::new(UpToDate, -1));
    late(&mut alone, 10_001);
}

#[test]
fn dark_leader_is_left_early_only_if_all_keep_leases() {
    let of_java = QuorumPacket { zxid: -1, ..renewal::answer(0, false) };
    for (answer, failure_detection_ms, leaves_ms) in [
        (renewal::answer(0, true), 2000, 2001),
        (renewal::answer(0, true), 5000, 5001),
        (renewal::answer(0, true), 0, 10_001),
        (renewal::answer(0, false), 2000, 10_001),
        (of_java, 2000, 10_001),
    ] {
        let settings = Settings { failure_detection_ms, ..Settings::DEFAULT };
        let mut alone = Alone::renewed_by(settings, answer);
        alone.learner.set_unreachable(ServerId(1), true, at(1900));
        if leaves_ms == 10_001 {
            alone.learner.on_server_looking(ServerId(3), true, at(1900), &mut alone.out);
        }
        alone.learner.tick(at(leaves_ms - 1), &mut alone.out);
        assert_eq!(alone.reason(), None);
        alone.learner.tick(at(leaves_ms), &mut alone.out);
        assert!(alone.reason().is_some());
    }
}

#[test]
fn paused_leader_is_left_when_a_client_has_no_lease() {
    for (all_keep_leases, failure_detection_ms, lease_ms, leaves_ms) in [
        (true, 2000, 0, 2001),
        (true, 2000, 3000, 3001),
        (true, 0, 0, 10_001),
        (false, 2000, 0, 10_001),
    ] {
        let settings = Settings { failure_detection_ms, ..Settings::DEFAULT };
        let mut alone = Alone::renewed_by(settings, renewal::answer(0, all_keep_leases));
        alone.learner.on_client_waiting(lease_ms, at(1000));
        alone.learner.tick(at(leaves_ms - 1), &mut alone.out);
        assert_eq!(alone.reason(), None);
        assert_eq!(alone.learner.next_deadline(), Some(leaves_ms * 1000));
        alone.learner.tick(at(leaves_ms), &mut alone.out);
        assert!(alone.reason().is_some());
    }
}

#[test]
fn follower_that_wakes_from_a_pause_keeps_its_leader() {
    let mut alone = Alone::renewed_by(QUICK_DETECTION, renewal::answer(0, true));
    alone.learner.on_client_waiting(0, at(5000));
    alone.learner.tick(at(5000), &mut alone.out);
    alone.gets(QuorumPacket::new(Ping, -2));
    alone.learner.tick(at(6000), &mut alone.out);
    assert_eq!(alone.reason(), None);
}

#[test]
fn two_followers_that_do_not_hear_the_leader_leave_it_together() {
    for (ms, later, leaves) in [(900, true, false), (1300, false, false), (1300, true, true)] {
        let mut alone = Alone::renewed_by(QUICK_DETECTION, renewal::answer(0, true));
        alone.learner.on_server_looking(ServerId(3), later, at(ms), &mut alone.out);
        assert_eq!(alone.reason().is_some(), leaves, "{ms} ms, {later}");
    }
}

#[test]
fn leader_with_a_pre_zab_protocol_is_refused() {
    let start = Start {
        me: ServerId(2),
        active: view(3, 0),
        last_seen: view(3, 0),
        accepted_epoch: Epoch(0),
        current_epoch: Epoch(0),
        last_zxid: Zxid(0),
        oracle: None,
        connects_us: 0,
        takeover_timeout_us: u64::MAX,
    };
    let mut out = Vec::new();
    let mut learner =
        Learner::new(Settings::DEFAULT, start, ServerId(1), Vec::new(), LINK, at(0), &mut out);
    learner.on_connected(LINK, at(0), &mut out);
    let packet = QuorumPacket::new(NewLeader, z(5, 0));
    learner.on_packet(LINK, packet, &database(&[], 0), at(1), &mut out);
    assert_eq!(learner.phase(), Phase::Over);
}
