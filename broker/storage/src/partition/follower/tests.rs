//! Followers among random leaders with model logs: elections, clean and unclean, deposed leaders that do not know it
//! yet, late answers, old and new versions, DeleteRecords, restarts. A seed is a history.

use std::assert_matches;

use super::*;
use crate::log::LeaderEpochs;

/// A number below `n`, of a small generator (xorshift).
struct Chance(u64);

impl Chance {
    fn below(&mut self, n: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        (self.0 >> 11) as usize % n
    }

    fn one_in(&mut self, n: usize) -> bool {
        self.below(n) == 0
    }

    fn between(&mut self, from: i64, to: i64) -> i64 {
        from + self.below((to - from + 1) as usize) as i64
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Batch {
    first: i64,
    last: i64,
    epoch: LeaderEpoch,
    value: u64,
}

#[derive(Debug, Clone, Default)]
struct Log {
    start: i64,
    end: i64,
    high_watermark: i64,
    batches: Vec<Batch>,
    epochs: LeaderEpochs,
}

impl Log {
    fn own(&self) -> OwnLog {
        OwnLog {
            start: self.start,
            end: self.end,
            last_epoch: self.epochs.latest().map(|e| e.epoch),
        }
    }

    fn end_of(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, i64)> {
        self.epochs.end_offset_for(epoch, self.end)
    }

    fn append(&mut self, batch: Batch) {
        if batch.first < self.end {
            assert!(batch.last >= self.end, "{batch:?} is before {}", self.end);
            if self.start == self.end {
                self.begin_at(batch.first);
            } else {
                self.cut(batch.first);
            }
        }
        self.epochs.assign(batch.epoch, batch.first);
        self.end = batch.last + 1;
        self.batches.push(batch);
    }

    fn begin_at(&mut self, offset: i64) {
        *self = Self { start: offset, end: offset, high_watermark: offset, ..Self::default() };
    }

    fn cut(&mut self, offset: i64) {
        let kept = self.batches.partition_point(|b| b.last < offset);
        let cut = self.batches.get(kept).map_or(offset, |b| b.first);
        self.end = self.end.min(offset).min(cut);
        self.batches.truncate(kept);
        self.start = self.start.min(self.end);
        self.high_watermark = self.high_watermark.min(self.end);
        self.epochs.truncate_from_end(self.end);
    }

    fn start_at(&mut self, offset: i64) {
        if offset > self.start {
            self.start = offset;
            self.batches.retain(|b| b.last >= offset);
            self.epochs.truncate_from_start(offset);
        }
    }
}

/// A leader's answer.
#[derive(Debug, Clone)]
enum Answer {
    Records { batches: Vec<Batch>, high_watermark: i64, start: i64 },
    Diverges(EpochEnd),
    OutOfRange,
}

#[derive(Debug, Clone)]
struct Leads {
    epoch: LeaderEpoch,
    epoch_start: i64,
    isr: Vec<usize>,
    /// ends of the replicas' logs, by their fetches
    ends: [i64; REPLICAS],
}

#[derive(Debug, Default)]
struct Replica {
    log: Log,
    /// of the last assignment that has come
    epoch: LeaderEpoch,
    leads: Option<Leads>,
    follows: Option<(usize, Follower)>,
    /// on its way: the offset that was asked for, and the answer
    answer: Option<(i64, Answer)>,
}

const REPLICAS: usize = 3;

struct World {
    chance: Chance,
    replicas: [Replica; REPLICAS],
    leader: usize,
    epoch: LeaderEpoch,
    isr: Vec<usize>,
    unclean: bool,
    committed: Vec<Batch>,
    next_value: u64,
}

impl World {
    fn new(seed: u64) -> Self {
        let mut world = Self {
            chance: Chance(seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1),
            replicas: Default::default(),
            leader: 0,
            epoch: LeaderEpoch(0),
            isr: (0..REPLICAS).collect(),
            unclean: seed % 4 == 3,
            committed: Vec::new(),
            next_value: 0,
        };
        world.elect(0);
        world
    }

    /// Every other leader knows Fetch v12.
    fn abilities(epoch: LeaderEpoch) -> LeaderFeatures {
        LeaderFeatures { compares_on_fetch: epoch.get() % 2 == 0, knows_epochs: true }
    }

    fn elect(&mut self, leader: usize) {
        if !self.isr.contains(&leader) {
            self.isr = vec![leader];
            self.committed.clear();
        }
        self.leader = leader;
        self.epoch = self.epoch.next();
    }

    /// LeaderAndIsr reaches a replica, at once or long after.
    fn assign(&mut self, id: usize) {
        let (leader, epoch) = (self.leader, self.epoch);
        let replica = &mut self.replicas[id];
        if replica.epoch == epoch {
            return;
        }
        replica.epoch = epoch;
        replica.answer = None;
        (replica.leads, replica.follows) = (None, None);
        if id != leader {
            replica.follows = Some((leader, Follower::new(epoch, replica.log.own())));
            return;
        }
        replica.log.epochs.assign(epoch, replica.log.end);
        replica.leads = Some(Leads {
            epoch,
            epoch_start: replica.log.end,
            isr: self.isr.clone(),
            ends: [-1; REPLICAS],
        });
        for batch in self.committed.iter().filter(|b| b.last >= replica.log.start) {
            let has = replica.log.batches.contains(batch);
            assert!(has, "the new leader {id} lacks {batch:?}, which was committed");
        }
    }

    fn produce(&mut self, id: usize) {
        let Some(leads) = &self.replicas[id].leads else {
            return;
        };
        let (epoch, first) = (leads.epoch, self.replicas[id].log.end);
        self.next_value += 1;
        let batch =
            Batch { first, last: first + self.chance.between(0, 4), epoch, value: self.next_value };
        self.replicas[id].log.append(batch);
        self.commit(id);
    }

    fn commit(&mut self, id: usize) {
        let replica = &mut self.replicas[id];
        let Some(leads) = &mut replica.leads else {
            return;
        };
        leads.ends[id] = replica.log.end;
        let least = leads.isr.iter().map(|of| leads.ends[*of]).min();
        let reached = least.unwrap_or(0);
        if reached > replica.log.high_watermark {
            let new = replica.log.batches.iter();
            let new = new.filter(|b| b.last < reached && b.last >= replica.log.high_watermark);
            if !self.unclean {
                self.committed.extend(new);
            }
            replica.log.high_watermark = reached;
        }
    }

    /// A follower's fetch as Java's `Partition.fetchRecords` answers it; `None`: another epoch.
    fn fetch(&mut self, from: usize, by: usize, epoch: LeaderEpoch, next: Next) -> Option<Answer> {
        let Next::Fetch { offset, last_epoch, .. } = next else {
            return None;
        };
        let World { chance, replicas, .. } = self;
        let Replica { log, leads, .. } = &mut replicas[from];
        let leads = leads.as_mut().filter(|leads| leads.epoch == epoch)?;
        if let Some(last) = last_epoch {
            match log.end_of(last) {
                None => return Some(Answer::OutOfRange),
                Some(_) if offset < log.start => return Some(Answer::OutOfRange),
                Some((of, end)) if of < last || end < offset => {
                    return Some(Answer::Diverges(EpochEnd::from_wire(of.get(), end)));
                }
                Some(_) => {}
            }
        }
        if !(log.start..=log.end).contains(&offset) {
            return Some(Answer::OutOfRange);
        }
        leads.ends[by] = offset;
        let at = log.batches.partition_point(|b| b.last < offset);
        let most = chance.below(4) + 1;
        let batches = log.batches[at..].iter().take(most).copied().collect();
        let isr_may_change = leads.epoch == self.epoch && !leads.isr.contains(&by);
        if isr_may_change && offset >= log.high_watermark.max(leads.epoch_start) {
            leads.isr.push(by);
            self.isr.clone_from(&leads.isr);
        }
        self.commit(from);
        let log = &self.replicas[from].log;
        Some(Answer::Records { batches, high_watermark: log.high_watermark, start: log.start })
    }

    /// A follower does what comes next: it asks, or takes the answer that has come.
    fn follow(&mut self, id: usize) {
        if let Some((asked, answer)) = self.replicas[id].answer.take() {
            return self.take(id, asked, answer);
        }
        let Some((leader, follower)) = self.replicas[id].follows.clone() else {
            return;
        };
        let epoch = follower.leader_epoch();
        let next = follower.next_action(Self::abilities(epoch));
        let its = &self.replicas[leader];
        let serves = its.leads.as_ref().is_some_and(|l| l.epoch == epoch);
        let (start, end) = (its.log.start, its.log.end);
        match next {
            Next::Fetch { offset, .. } => {
                let answer = self.fetch(leader, id, epoch, next);
                self.replicas[id].answer = answer.map(|answer| (offset, answer));
            }
            _ if !serves => {}
            Next::AskEpoch(asked) => {
                let (of, end) = its.log.end_of(asked).unwrap_or((LeaderEpoch::NONE, -1));
                self.cut_by(id, EpochEnd::from_wire(of.get(), end));
            }
            Next::AskBounds => {
                let own = &self.replicas[id].log;
                match cut_to_bounds(start, end, own.end) {
                    Range::Keep => {}
                    Range::BeginAt(offset) => self.replicas[id].log.begin_at(offset),
                    Range::Cut(offset) => self.cut(id, offset),
                }
                self.now_ends(id, false);
            }
            Next::CutToHighWatermark => {
                self.cut(id, self.replicas[id].log.high_watermark);
                self.now_ends(id, true);
            }
        }
    }

    fn take(&mut self, id: usize, asked: i64, answer: Answer) {
        let Replica { log, follows, .. } = &mut self.replicas[id];
        let Some((_, follower)) = follows.as_mut().filter(|(_, f)| f.expects_offset(asked)) else {
            return;
        };
        match answer {
            Answer::OutOfRange => follower.on_out_of_range(),
            Answer::Diverges(end) => self.cut_by(id, end),
            Answer::Records { batches, high_watermark, start } => {
                batches.into_iter().for_each(|batch| log.append(batch));
                log.high_watermark = high_watermark.min(log.end).max(log.high_watermark);
                log.start_at(start.min(log.high_watermark));
                follower.on_fetched(log.own());
            }
        }
    }

    fn cut_by(&mut self, id: usize, leader: EpochEnd) {
        let log = &self.replicas[id].log;
        let own_end = leader.epoch.and_then(|epoch| log.end_of(epoch));
        let cut = cut_by_epoch(leader, own_end, log.end, log.high_watermark);
        self.cut(id, cut.offset);
        self.now_ends(id, cut.compared);
    }

    fn now_ends(&mut self, id: usize, compared: bool) {
        let Replica { log, follows, .. } = &mut self.replicas[id];
        if let Some((_, follower)) = follows {
            follower.on_truncated(log.own(), compared);
        }
    }

    fn cut(&mut self, id: usize, offset: i64) {
        let before = self.replicas[id].log.clone();
        self.replicas[id].log.cut(offset);
        let end = self.replicas[id].log.end;
        let leader = self.replicas[id].follows.as_ref().map(|(leader, _)| *leader);
        let theirs = &self.replicas[leader.expect("only followers cut")].log.batches;
        for batch in before.batches.iter().filter(|b| b.first >= end) {
            let below = batch.last < before.high_watermark;
            assert!(
                !below || !theirs.contains(batch),
                "{id} cuts {batch:?} below its high watermark, and the leader has it"
            );
        }
    }

    fn step(&mut self) {
        let id = self.chance.below(REPLICAS);
        match self.chance.below(40) {
            0..10 => self.produce(id),
            10..30 => self.follow(id),
            30..34 => self.assign(id),
            34 => {
                let candidates = if self.unclean && self.chance.one_in(3) {
                    (0..REPLICAS).collect()
                } else {
                    self.isr.clone()
                };
                let leader = candidates[self.chance.below(candidates.len())];
                self.elect(leader);
            }
            35 => {
                // the controller takes a change from its own leader only
                let World { replicas, epoch, isr, .. } = self;
                let leads = replicas[self.leader].leads.as_mut();
                if let Some(leads) = leads.filter(|l| l.epoch == *epoch) {
                    leads.isr.retain(|of| *of != id || id == self.leader);
                    isr.clone_from(&leads.isr);
                }
            }
            36 => {
                let log = &mut self.replicas[self.leader].log;
                if self.replicas[self.leader].leads.is_some() {
                    let log = &mut self.replicas[self.leader].log;
                    let to = self.chance.between(log.start, log.high_watermark.max(log.start));
                    log.start_at(to);
                } else {
                    log.high_watermark = log.high_watermark.max(log.start);
                }
            }
            37 => {
                // a restart: an older high watermark, and an assignment as if it were new
                let replica = &mut self.replicas[id];
                if replica.leads.is_none() {
                    let mark = replica.log.high_watermark.max(replica.log.start);
                    replica.log.high_watermark = self.chance.between(replica.log.start, mark);
                    replica.epoch = LeaderEpoch(0);
                }
            }
            _ => {}
        }
        self.check();
    }

    /// Checks that equal offsets and epochs have equal bytes.
    fn check(&self) {
        for (a, b) in [(0, 1), (1, 2), (0, 2)] {
            let theirs = &self.replicas[b].log.batches;
            for batch in &self.replicas[a].log.batches {
                let at = theirs.partition_point(|b| b.last < batch.first);
                let same = theirs.get(at).filter(|b| b.first <= batch.last);
                let same = same.filter(|b| b.epoch == batch.epoch);
                assert!(same.is_none_or(|b| b == batch), "{batch:?} is {same:?} elsewhere");
            }
        }
    }
}

#[test]
fn followers_converge_after_any_sequence_of_leaders() {
    for seed in 0..400 {
        println!("seed {seed}");
        let mut world = World::new(seed);
        let steps = 50 + world.chance.below(400);
        (0..steps).for_each(|_| world.step());
        // in the end all learn of the last leader, and nothing more is written
        (0..REPLICAS).for_each(|id| world.assign(id));
        let mut rounds = 0;
        let leader = world.leader;
        let is_equal = |world: &World| {
            let logs = world.replicas.each_ref().map(|r| &r.log);
            logs.iter().all(|log| log.end == logs[leader].end)
        };
        while !is_equal(&world) || rounds < 10 {
            (0..REPLICAS).for_each(|id| world.follow(id));
            world.check();
            rounds += 1;
            assert!(rounds < 2000, "seed {seed}: followers do not get there");
        }
        let leads = &world.replicas[leader].log;
        for replica in &world.replicas {
            let from = replica.log.start.max(leads.start);
            let of = |log: &Log| -> Vec<Batch> {
                let all = log.batches.iter();
                all.filter(|b| b.last >= from).copied().collect()
            };
            assert_eq!(of(&replica.log), of(leads), "seed {seed}");
        }
    }
}

/// KIP-279: the leader names an epoch that the follower does not know.
#[test]
fn an_epoch_that_is_unknown_here_is_asked_about_again() {
    let cut = |leader, own_end| cut_by_epoch(leader, own_end, 100, 40);
    let at = |offset, compared| Cut { offset, compared };
    assert_eq!(cut(EpochEnd::from_wire(4, 80), Some((LeaderEpoch(3), 60))), at(60, false));
    assert_eq!(cut(EpochEnd::from_wire(4, 80), Some((LeaderEpoch(4), 90))), at(80, true));
    assert_eq!(cut(EpochEnd::from_wire(4, 200), Some((LeaderEpoch(4), 90))), at(90, true));
    // OffsetForLeaderEpoch v0 names no epoch, and a leader of old formats no offset
    assert_eq!(cut(EpochEnd::from_wire(-1, 80), None), at(80, true));
    assert_eq!(cut(EpochEnd::from_wire(-1, -1), None), at(40, true));
}

#[test]
fn a_log_of_old_formats_is_cut_to_its_high_watermark() {
    let log = OwnLog { start: 0, end: 9, last_epoch: None };
    for compares_on_fetch in [false, true] {
        let leader = LeaderFeatures { compares_on_fetch, knows_epochs: true };
        let mut follower = Follower::new(LeaderEpoch(1), log);
        assert_eq!(follower.next_action(leader), Next::CutToHighWatermark);
        follower.on_truncated(OwnLog { end: 5, ..log }, true);
        assert_matches!(follower.next_action(leader), Next::Fetch { offset: 5, .. });
    }
}

#[test]
fn out_of_range_follower_keeps_truncates_or_restarts() {
    assert_eq!(cut_to_bounds(10, 50, 5), Range::BeginAt(10));
    assert_eq!(cut_to_bounds(10, 50, 60), Range::Cut(50));
    assert_eq!(cut_to_bounds(10, 50, 50), Range::Keep);
}
