//! Compares this replica with another one, and judges whether that one is whole. It performs no I/O.
//!
//! A replica is *blind* at offsets that it is missing or has missed, and for which the other one has no record either. A tombstone
//! or a marker may have been there. So an orphan before such offsets counts as deleted, if they can explain it. Any other
//! orphan shows that the other replica has lost records without knowing it.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::ops::Range;

use proto::records::BatchHeader;

use super::orphans::{KeyAt, Origin, Orphans};
use super::stretches::{Content, Side, Sides, Stretch, map_records};
use crate::log::files::missing::{overlap, span_of};
use crate::log::segment::batches::marker_of;

/// The inputs of a comparison apart from the batches.
#[derive(Debug, Clone)]
pub(super) struct Rules {
    /// The offsets of this replica.
    pub(super) offsets: Range<i64>,
    pub(super) high_watermark: i64,
    pub(super) last_stable: i64,
    pub(super) segment_starts: Vec<i64>,
    pub(super) missed: Option<Range<i64>>,
    pub(super) is_compacted: bool,
    pub(super) delete_retention_ms: i64,
    pub(super) now_ms: i64,
    /// A walk follows up to this many values. The others need a further walk.
    pub(super) max_candidates: usize,
}

/// The offsets at which one replica is blind.
#[derive(Debug, Default)]
struct Blindness {
    count: i64,
    end: i64,
    /// The end of those that are not in a hole.
    missed_end: i64,
    /// The copy takes batches of this replica at offsets that the other one does not know.
    is_sole_source: bool,
    /// For each producer, the first batch of its open transaction that only this replica has.
    open_txns: HashMap<i64, i64>,
}

/// The result of a comparison.
#[derive(Debug, Default)]
pub(super) struct Verdict {
    /// The number of this replica's missing offsets that the other one knows.
    pub(super) filled: i64,
    /// Whether this replica has missed a tombstone or a marker that matters.
    pub(super) is_outdated: bool,
    /// The copy would drop orphans of this replica as deleted.
    drops_orphans: bool,
    /// A value of the copy may have had a tombstone or a marker that neither replica has.
    pub(super) is_uncertain: bool,
    /// The other replica may be missing records of this one, or may have missed deletions.
    pub(super) is_peer_damaged: bool,
    /// The other replica has not yet committed offsets that this one needs.
    pub(super) is_peer_behind: bool,
    pub(super) has_transactions: bool,
    /// The offsets that the other replica does not know.
    pub(super) unknown_to_peer: Vec<Range<i64>>,
    /// The span of the offsets at which the replicas differ.
    pub(super) different: Option<Range<i64>>,
    /// From this offset on, this replica has all that the other one has.
    pub(super) complete_from: i64,
    /// The last offsets of each replica's batches that the other one has lost.
    pub(super) rescued: Sides<BTreeSet<i64>>,
    /// The end of the batches, by producer and first offset, whose marker may lie where their only replica is blind.
    unmarked: BTreeMap<(i64, i64), i64>,
}

impl Verdict {
    pub(super) fn is_peer_whole(&self) -> bool {
        !self.is_peer_damaged && !self.is_peer_behind && !self.is_uncertain
    }

    /// Returns whether a copy would neither drop nor add a value outside the holes.
    pub(super) fn has_same_values(&self) -> bool {
        !self.drops_orphans && self.rescued.peer.is_empty()
    }

    /// Returns whether a batch that only one replica has may have lost its marker. The producer's next one would then decide it.
    pub(super) fn is_unmarked(&self, producer: i64, offset: i64) -> bool {
        let last = self.unmarked.range((producer, i64::MIN)..=(producer, offset)).next_back();
        last.is_some_and(|(_, end)| offset < *end)
    }
}

#[derive(Debug)]
pub(super) struct Comparison {
    rules: Rules,
    verdict: Verdict,
    blind: Sides<Blindness>,
    /// A further walk repeats the offsets below this one, and only looks for orphans there.
    tallied_end: i64,
    /// The end of the last batch in each segment of this replica. Only after it can files be lost in silence.
    batch_ends: HashMap<usize, i64>,
    newest_timestamp: i64,
    hasher: RandomState,
    orphans: Orphans,
    /// The offset from which this walk has had no memory for further candidates.
    unfollowed_from: Option<i64>,
    /// Each batch with orphans, and their number.
    found: Sides<BTreeMap<i64, (Origin, i64)>>,
}

fn count_of(content: &Content) -> i64 {
    content.batch().map_or(-1, |batch| batch.header.count.into())
}

fn producer_of(header: &BatchHeader) -> Option<i64> {
    header.is_transactional().then_some(header.producer_id)
}

impl Stretch {
    fn is_identical(&self) -> bool {
        match (&self.content.own, &self.content.peer) {
            (Content::Batch(own), Content::Batch(peer)) => own.bytes == peer.bytes,
            (Content::Absent, Content::Absent) => true,
            _ => false,
        }
    }

    fn any_header(&self) -> Option<BatchHeader> {
        self.content.own.batch().or(self.content.peer.batch()).map(|batch| batch.header)
    }
}

impl Comparison {
    pub(super) fn new(rules: Rules) -> Self {
        Self {
            tallied_end: rules.offsets.start,
            batch_ends: HashMap::new(),
            newest_timestamp: rules.now_ms,
            rules,
            verdict: Verdict::default(),
            blind: Sides::default(),
            hasher: RandomState::new(),
            orphans: Orphans::default(),
            unfollowed_from: None,
            found: Sides::default(),
        }
    }

    /// Returns whether later records may still supersede a value that only one replica has.
    pub(super) fn has_candidates(&self) -> bool {
        self.orphans.candidate_count() > 0
    }

    pub(super) fn pass(
        &mut self,
        stretch: &Stretch,
        missed_by_peer: Option<&Range<i64>>,
    ) -> io::Result<()> {
        if stretch.offsets.end > self.tallied_end && stretch.offsets.end < i64::MAX {
            self.tallied_end = stretch.offsets.end;
            self.verdict.is_peer_damaged |= missed_by_peer.is_some();

            let is_missed = |missed: Option<&Range<i64>>| {
                missed.is_some_and(|missed| overlap(missed, &stretch.offsets))
            };
            let is_missed = Sides {
                own: is_missed(self.rules.missed.as_ref()),
                peer: is_missed(missed_by_peer),
            };
            if stretch.content.own.batch().is_some() {
                self.batch_ends.insert(self.segment_of(stretch.offsets.start), stretch.offsets.end);
            }
            self.tally_blindness(stretch, &is_missed);
            self.tally_transactions(stretch);
            if stretch.offsets.start < self.rules.offsets.end {
                self.tally_difference(stretch, is_missed.own);
            }
        }
        self.follow_keys(stretch)
    }

    fn tally_blindness(&mut self, stretch: &Stretch, is_missed: &Sides<bool>) {
        let Stretch { offsets, content } = stretch;
        let recordless = offsets.end
            - offsets.start
            - count_of(&content.own).max(count_of(&content.peer)).max(0);
        let is_blind =
            |side: Side| recordless > 0 && (is_missed[side] || !content[side].is_known());

        // A hole of both stays a hole. In any other case the copy no longer shows that a replica was blind.
        let is_erased = content.own.is_known() || content.peer.is_known();
        self.verdict.is_uncertain |= is_erased && is_blind(Side::Own) && is_blind(Side::Peer);

        for side in Side::BOTH {
            let blind = &mut self.blind[side];
            if is_blind(side) {
                self.verdict.is_uncertain |= is_erased && blind.is_sole_source;
                self.verdict.is_outdated |= side == Side::Own && !blind.open_txns.is_empty();
                self.verdict
                    .unmarked
                    .extend(blind.open_txns.drain().map(|txn| (txn, offsets.start)));

                blind.count += recordless;
                blind.end = offsets.end;
                if !matches!(content[side], Content::Hole) {
                    blind.missed_end = offsets.end;
                }
            }
            blind.is_sole_source |=
                content[side].batch().is_some() && matches!(content[side.other()], Content::Hole);
        }
    }

    fn tally_transactions(&mut self, stretch: &Stretch) {
        let Some(header) = stretch.any_header() else { return };
        self.newest_timestamp = self.newest_timestamp.max(header.max_timestamp);
        let Some(producer) = producer_of(&header) else { return };
        self.verdict.has_transactions = true;

        for side in Side::BOTH {
            let open_txns = &mut self.blind[side].open_txns;
            if header.is_control() {
                open_txns.remove(&producer);
            } else if matches!(stretch.content[side.other()], Content::Absent) {
                open_txns.entry(producer).or_insert(header.offset);
            }
        }
    }

    fn tally_difference(&mut self, stretch: &Stretch, is_missed: bool) {
        let Stretch { offsets, content } = stretch;
        let verdict = &mut self.verdict;
        let is_hole = matches!(content.own, Content::Hole);

        if !content.peer.is_known() {
            match verdict.unknown_to_peer.last_mut() {
                Some(last) if last.end == offsets.start => last.end = offsets.end,
                _ => verdict.unknown_to_peer.push(offsets.clone()),
            }
            let is_unwritten = matches!(content.peer, Content::Unwritten);
            verdict.is_peer_damaged |= !is_unwritten;
            verdict.is_peer_behind |=
                is_unwritten && (is_hole || is_missed || self.blind.peer.end == offsets.end);
            return;
        }

        if is_hole {
            verdict.filled += offsets.end - offsets.start;
        }
        if !stretch.is_identical() {
            verdict.different = Some(span_of(verdict.different.take(), offsets));
        }

        // Two versions of a batch may each have a record that the other one does not have.
        let is_dense = count_of(&content.own) >= offsets.end - offsets.start;
        let may_lack_records =
            content.peer.batch().is_some() && !is_dense && !stretch.is_identical();

        // The copy may bring back the values that such a tombstone has removed. With the other replica's version, the cleaner sees
        // that it has to pass the tombstone again, whatever its checkpoint says after a crash.
        let has_horizon =
            |content: &Content| content.batch().map(|batch| batch.header.has_delete_horizon());
        let expires_only_here =
            has_horizon(&content.own) == Some(true) && has_horizon(&content.peer) == Some(false);
        if is_hole || is_missed || may_lack_records || expires_only_here {
            verdict.complete_from = offsets.end;
        }
        verdict.is_outdated |= is_missed && count_of(&content.peer) > count_of(&content.own).max(0);
    }

    fn follow_keys(&mut self, stretch: &Stretch) -> io::Result<()> {
        let Some(header) = stretch.any_header() else { return Ok(()) };

        // A batch that neither replica has committed may still be truncated, so it supersedes no value.
        let is_committed_here = header.last_offset() < self.rules.high_watermark;
        if !is_committed_here && matches!(stretch.content.peer, Content::Unwritten) {
            return Ok(());
        }

        if header.is_control() {
            let batches = Side::BOTH.into_iter().filter_map(|side| stretch.content[side].batch());
            let marker = batches.filter_map(|batch| marker_of(&batch.as_batch()).ok()?).next();
            self.orphans
                .on_marker(header.producer_id, marker.is_none_or(|(marker, _)| marker.commit));
            return Ok(());
        }
        if stretch.is_identical() && !self.has_candidates() {
            return Ok(());
        }

        if self.orphans.candidate_count() >= self.rules.max_candidates {
            self.unfollowed_from.get_or_insert(stretch.offsets.start);
        }
        for (record, sole_side) in self.read_keys(stretch)?.into_values() {
            let is_followed = |side: &Side| {
                stretch.content[side.other()].is_known() && self.unfollowed_from.is_none()
            };
            let origin = sole_side.filter(is_followed).map(|side| Origin {
                side,
                last_offset: header.last_offset(),
                timestamp: header.max_timestamp,
                producer: producer_of(&header),
                is_compacted_away: stretch.content[side.other()].batch().is_some(),
            });
            self.orphans.on_record(record, producer_of(&header), origin);
        }
        Ok(())
    }

    /// Returns the records of both replicas by offset. A value that only one of them has comes with that side.
    fn read_keys(&self, stretch: &Stretch) -> io::Result<BTreeMap<i64, (KeyAt, Option<Side>)>> {
        let mut records = BTreeMap::new();
        for side in Side::BOTH {
            let Some(batch) = stretch.content[side].batch() else { continue };
            let keys = map_records(batch, |record| {
                // No record supersedes one without a key, but compaction removes it.
                let key = self.hasher.hash_one(record.key.ok_or(record.offset));
                let is_value = if record.key.is_some() {
                    record.value.is_some()
                } else {
                    !self.rules.is_compacted
                };
                (KeyAt { key, offset: record.offset }, is_value)
            })?;

            for (record, is_value) in
                keys.into_iter().filter(|(record, _)| record.offset >= self.rules.offsets.start)
            {
                let is_sole = is_value && !records.contains_key(&record.offset);
                records.insert(record.offset, (record, is_sole.then_some(side)));
            }
        }
        Ok(records)
    }

    /// Ends a walk. Returns the offset at which a further one has to begin.
    pub(super) fn end_walk(&mut self) -> Option<i64> {
        // Until the later record is stable, consumers get the value before it, whose tombstone this replica may have missed.
        let shows_old_value = self.orphans.last_superseding >= Some(self.rules.last_stable);
        self.verdict.is_outdated |= shows_old_value && self.rules.missed.is_some();

        for origin in self.orphans.take() {
            self.found[origin.side].entry(origin.last_offset).or_insert((origin, 0)).1 += 1;
        }
        self.unfollowed_from.take().filter(|offset| *offset < self.rules.offsets.end)
    }

    pub(super) fn finish(mut self) -> Verdict {
        for side in Side::BOTH {
            // Each deleted key needs an offset for its tombstone.
            let is_unmarked = |origin: &Origin| {
                origin
                    .producer
                    .is_some_and(|producer| self.verdict.is_unmarked(producer, origin.last_offset))
            };
            let deletable = self.found[side]
                .values()
                .filter(|(origin, _)| self.may_be_deleted(origin) && !is_unmarked(origin));
            let are_explained =
                deletable.map(|(_, count)| count).sum::<i64>() <= self.blind[side].count;

            let origins = self.found[side].values().map(|(origin, _)| origin);
            let (deleted, lost): (Vec<&Origin>, Vec<&Origin>) = origins.partition(|origin| {
                origin.is_compacted_away
                    || self.is_removed_here(origin)
                    || (self.may_be_deleted(origin) && (are_explained || is_unmarked(origin)))
            });

            if side == Side::Own {
                self.verdict.is_outdated |=
                    deleted.iter().any(|origin| origin.last_offset < self.verdict.complete_from);
                self.verdict.drops_orphans = deleted.iter().any(|origin| !origin.is_compacted_away);
                self.verdict.is_peer_damaged |= !lost.is_empty();
            } else {
                self.verdict.is_peer_damaged |=
                    deleted.iter().any(|origin| self.is_removed_here(origin));
            }
            self.verdict.rescued[side] = lost.iter().map(|origin| origin.last_offset).collect();
        }
        self.verdict
    }

    fn segment_of(&self, offset: i64) -> usize {
        self.rules.segment_starts.partition_point(|start| *start <= offset)
    }

    /// Returns whether this replica's cleaner has removed an orphan of the other one. That one has then missed the tombstone without
    /// knowing it, as Apache's brokers do.
    fn is_removed_here(&self, origin: &Origin) -> bool {
        let end = self.batch_ends.get(&self.segment_of(origin.last_offset));
        let is_inside_segment = end.is_some_and(|end| origin.last_offset < *end);
        origin.side == Side::Peer && is_inside_segment && self.rules.missed.is_none()
    }

    fn may_be_deleted(&self, origin: &Origin) -> bool {
        let blind = &self.blind[origin.side];

        // The other replica can have purged the tombstone in a hole only after this time.
        let age_ms = self.newest_timestamp.saturating_sub(origin.timestamp);
        let is_old = age_ms >= self.rules.delete_retention_ms;
        origin.last_offset < if is_old { blind.end } else { blind.missed_end }
    }
}
