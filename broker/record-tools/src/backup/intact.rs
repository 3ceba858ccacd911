//! Reads the intact batches of a partition: from its leader, or from another replica where the leader's copy is damaged or
//! deleted. Offsets that no replica can serve are named, and never taken for a gap of compaction.

use std::ops::Range;

use broker_common::log_files::{Continuity, first_offset};
use bytes::Bytes;
use proto::kafka::ErrorCode;
use proto::records::{Batch, BatchHeader, Batches, set_leader_epoch};
use proto_client::kafka_client::offsets::TopicPartition;

use super::brokers::Brokers;
use super::committed::records;
use super::error::BackupError;

/// Bytes of a fetch that only looks whether an offset is readable.
pub(super) const PROBE_BYTES: i32 = 64 << 10;
/// Bound of all offsets. The high watermark is not a bound, because Apache's broker may send batches beyond it.
const MAX_OFFSET: i64 = i64::MAX / 2;

/// Answers of a leader that cannot read the offset.
const DAMAGE_CODES: [ErrorCode; 2] = [ErrorCode::CORRUPT_MESSAGE, ErrorCode::UNKNOWN_SERVER_ERROR];
/// Answers that mean damage if they outlast the timeout, and if later offsets are readable.
const DOUBTFUL_CODES: [ErrorCode; 3] = [
    ErrorCode::KAFKA_STORAGE_ERROR,
    ErrorCode::NOT_LEADER_OR_FOLLOWER,
    ErrorCode::OFFSET_NOT_AVAILABLE,
];

#[derive(Debug, Clone, Default)]
pub(super) struct Replicas {
    pub(super) all: Vec<i32>,
    pub(super) in_sync: Vec<i32>,
}

/// The place of a read.
#[derive(Debug, Clone)]
pub(super) struct Wanted {
    pub(super) offsets: Range<i64>,
    /// the end of the previous batch; no batch may begin below it
    pub(super) floor: i64,
    pub(super) previous_epoch: Option<i32>,
    pub(super) max_bytes: i32,
}

#[derive(Debug)]
pub(super) enum Read {
    /// at least one intact batch
    Batches(Bytes),
    /// Retention or a request has deleted the first offset.
    OutOfRange,
    /// No replica can serve the offsets up to this one.
    MissedUntil(i64),
}

/// The first intact batches in the answer of one replica.
#[derive(Debug)]
struct Stretch {
    bytes: Bytes,
    /// the first offset that the batches have, but not below the wanted one
    start: i64,
    follows_damage: bool,
    precedes_damage: bool,
    /// the only batch, if it follows a gap and no neighbour confirms its offset
    unconfirmed: Option<BatchHeader>,
}

/// The answer of one replica to a read.
#[derive(Debug)]
enum Offer {
    Stretch(Stretch),
    Damaged,
    OutOfRange,
    Unavailable(BackupError),
}

/// Reads one partition in the order of its offsets.
#[derive(Debug)]
pub(super) struct IntactReader<'a> {
    partition: TopicPartition,
    replicas: &'a Replicas,
    /// The topic is compacted, or an earlier gap suggests that it was.
    may_have_gaps: bool,
    /// The last read ended at a damaged batch. A broker may skip that batch, if the damage has lowered its offset.
    is_before_damage: bool,
    /// the first gap that only a former compaction can explain
    pub(super) unexplained_gap: Option<Range<i64>>,
}

impl<'a> IntactReader<'a> {
    pub(super) fn new(
        partition: TopicPartition,
        replicas: &'a Replicas,
        is_compacted: bool,
    ) -> Self {
        Self {
            partition,
            replicas,
            may_have_gaps: is_compacted,
            is_before_damage: false,
            unexplained_gap: None,
        }
    }

    pub(super) fn is_before_damage(&self) -> bool {
        self.is_before_damage
    }

    /// Prepares a read that does not continue the last one.
    pub(super) fn restart(&mut self) {
        self.is_before_damage = false;
    }

    pub(super) async fn read(
        &mut self,
        brokers: &mut Brokers,
        wanted: &Wanted,
    ) -> Result<Read, BackupError> {
        let offset = wanted.offsets.start;
        let of_leader = match self.ask(brokers, None, wanted).await {
            Offer::Stretch(stretch) if stretch.start == offset || self.may_skip(&stretch) => {
                return Ok(self.accept(stretch));
            }
            Offer::Unavailable(error) if !error.has_code(&DOUBTFUL_CODES) => return Err(error),
            offer => offer,
        };

        // Our broker skips the empty batches of an accepted loss, unless the fetch asks for one byte.
        if matches!(of_leader, Offer::Stretch(_)) {
            match self.ask(brokers, None, &Wanted { max_bytes: 1, ..wanted.clone() }).await {
                Offer::Stretch(stretch) if stretch.start == offset => {
                    return Ok(self.accept(stretch));
                }
                _ => {}
            }
        }

        // A replica that is out of sync may still have records that a user has deleted.
        let is_deleted = matches!(of_leader, Offer::OutOfRange);
        let followers = if is_deleted { &self.replicas.in_sync } else { &self.replicas.all };
        let leader = brokers.last_leader(&self.partition);
        let mut offers = vec![(None, of_leader)];
        for &id in followers.iter().filter(|id| Some(**id) != leader) {
            match self.ask(brokers, Some(id), wanted).await {
                Offer::Stretch(stretch) if stretch.start == offset => {
                    return Ok(self.accept(stretch));
                }
                offer => offers.push((Some(id), offer)),
            }
        }
        self.choose(brokers, wanted, offers).await
    }

    /// Whether compaction explains the gap before `stretch`.
    fn may_skip(&self, stretch: &Stretch) -> bool {
        self.may_have_gaps && !stretch.follows_damage && !self.is_before_damage
    }

    fn accept(&mut self, stretch: Stretch) -> Read {
        self.is_before_damage = stretch.precedes_damage;
        Read::Batches(stretch.bytes)
    }

    /// Decides a read whose first offset is in no offer. The leader's offer comes first.
    async fn choose(
        &mut self,
        brokers: &mut Brokers,
        wanted: &Wanted,
        offers: Vec<(Option<i32>, Offer)>,
    ) -> Result<Read, BackupError> {
        let Range { start: offset, end } = wanted.offsets;
        let mut stretches = Vec::new();
        let mut has_damage = false;
        let mut leader_error = None;
        for (replica, offer) in offers {
            match offer {
                Offer::Stretch(stretch) => {
                    has_damage |= stretch.follows_damage;
                    stretches.push((replica, stretch));
                }
                Offer::Damaged => has_damage = true,
                Offer::Unavailable(error) if replica.is_none() => leader_error = Some(error),
                Offer::Unavailable(_) | Offer::OutOfRange => {}
            }
        }

        let earliest = stretches.into_iter().min_by_key(|(_, one)| (one.start, one.follows_damage));
        let Some((replica, stretch)) = earliest else {
            if !has_damage && leader_error.is_none() {
                return Ok(Read::OutOfRange);
            }
            self.is_before_damage = false;
            return match (self.find_next_readable(brokers, wanted).await, leader_error) {
                (Some(next), _) => Ok(Read::MissedUntil(next)),
                (None, Some(error)) => Err(error),
                (None, None) => Ok(Read::MissedUntil(end)),
            };
        };

        // A follower compacts by itself, so its gap may cover the leader's damage.
        let is_known_damaged = std::mem::take(&mut self.is_before_damage) && replica.is_none();
        let is_compaction_gap = if is_known_damaged || stretch.follows_damage {
            false
        } else if self.may_have_gaps {
            true
        } else {
            !has_damage && !self.is_never_compacted(brokers, replica, offset).await
        };
        if !is_compaction_gap {
            return Ok(Read::MissedUntil(stretch.start.min(end)));
        }

        if !self.may_have_gaps {
            self.may_have_gaps = true;
            self.unexplained_gap = Some(offset..stretch.start);
        }
        Ok(self.accept(stretch))
    }

    /// Whether the replica has a record without a key just before this offset. Compaction would have removed it.
    async fn is_never_compacted(
        &self,
        brokers: &mut Brokers,
        replica: Option<i32>,
        offset: i64,
    ) -> bool {
        let Ok(Some(bytes)) = self.fetch(brokers, replica, offset - 1, 1).await else {
            return false;
        };
        let Ok(Some(batch)) = Batch::first(&bytes) else {
            return false;
        };

        let mut scratch = Vec::new();
        let Ok(found) = records(&batch, 0, &mut scratch) else {
            return false;
        };
        found.map_while(Result::ok).any(|record| record.offset < offset && record.key.is_none())
    }

    /// Finds the first offset behind the damage that a replica serves. It takes growing steps, and then bisects the last one.
    async fn find_next_readable(&self, brokers: &mut Brokers, wanted: &Wanted) -> Option<i64> {
        let last = wanted.offsets.end - 1;
        let mut damaged = wanted.offsets.start;
        let mut step = 1;
        let mut readable = loop {
            if damaged >= last {
                return None;
            }
            let probe = last.min(damaged.saturating_add(step));
            if self.is_readable(brokers, wanted, probe).await {
                break probe;
            }
            damaged = probe;
            step *= 2;
        };

        while readable - damaged > 1 {
            let probe = damaged + (readable - damaged) / 2;
            if self.is_readable(brokers, wanted, probe).await {
                readable = probe;
            } else {
                damaged = probe;
            }
        }
        Some(readable)
    }

    async fn is_readable(&self, brokers: &mut Brokers, wanted: &Wanted, offset: i64) -> bool {
        let offsets = offset..wanted.offsets.end;
        let probe = Wanted { offsets, max_bytes: PROBE_BYTES, ..wanted.clone() };
        for &id in &self.replicas.all {
            if matches!(self.ask(brokers, Some(id), &probe).await, Offer::Stretch(_)) {
                return true;
            }
        }
        false
    }

    /// Asks one replica, or the leader for `None`.
    /// Apache's followers answer such a fetch only from Kafka 2.4 on.
    async fn ask(&self, brokers: &mut Brokers, replica: Option<i32>, wanted: &Wanted) -> Offer {
        let bytes = match self.fetch(brokers, replica, wanted.offsets.start, wanted.max_bytes).await
        {
            Ok(Some(bytes)) => bytes,
            Ok(None) => return Offer::OutOfRange,
            Err(error) if error.has_code(&DAMAGE_CODES) => return Offer::Damaged,
            Err(error) => return Offer::Unavailable(error),
        };
        let Some(stretch) = first_stretch(&bytes, wanted, self.may_have_gaps) else {
            return Offer::Damaged;
        };
        let Some(header) = stretch.unconfirmed else {
            return Offer::Stretch(stretch);
        };

        // If damage has raised the offset of a segment's last batch, the broker finds another batch at that offset, or none.
        let is_same =
            |bytes: &Bytes| BatchHeader::parse(bytes).is_ok_and(|found| found == Some(header));
        match self.fetch(brokers, replica, header.last_offset(), 1).await {
            Ok(Some(bytes)) if is_same(&bytes) => Offer::Stretch(stretch),
            Err(error) if !error.has_code(&[ErrorCode::OFFSET_NOT_AVAILABLE]) => {
                Offer::Unavailable(error)
            }
            _ => Offer::Damaged,
        }
    }

    async fn fetch(
        &self,
        brokers: &mut Brokers,
        replica: Option<i32>,
        offset: i64,
        max_bytes: i32,
    ) -> Result<Option<Bytes>, BackupError> {
        match replica {
            Some(id) => brokers.fetch_from(id, &self.partition, offset, max_bytes).await,
            None => brokers.fetch(&self.partition, offset, max_bytes).await,
        }
    }
}

/// Returns the first intact batches that follow each other in a fetched answer.
fn first_stretch(bytes: &Bytes, wanted: &Wanted, may_have_gaps: bool) -> Option<Stretch> {
    let offset = wanted.offsets.start;
    let mut continuity = Continuity::new(wanted.floor, MAX_OFFSET);
    let mut batches = Batches::new(bytes).peekable();
    let mut found: Option<Stretch> = None;
    // the positions of the stretch in `bytes`
    let mut taken = 0..0;
    let mut follows_damage = false;
    let mut previous_epoch = wanted.previous_epoch;
    let mut wrong_epochs = Vec::new();

    while let Some(parsed) = batches.next() {
        let following = batches.peek().and_then(|next| Some(next.as_ref().ok()?.header));
        let Ok(batch) = parsed else {
            if let Some(stretch) = &mut found {
                stretch.precedes_damage = true;
            }
            break;
        };
        let header = batch.header;
        let has_gap = continuity.has_gap_before(&header) && first_offset(&header) > offset;
        let is_intact = continuity.judge(&batch, following.as_ref()).is_ok();

        let is_new_epoch = previous_epoch.is_some_and(|epoch| epoch != header.leader_epoch);
        match &mut found {
            // The stretch has not begun: skip damage, and batches below the wanted offset.
            None if !is_intact || header.next_offset() <= offset => {
                follows_damage |= !is_intact;
                taken.start += header.size;
                taken.end = taken.start;
                continue;
            }
            None => {
                found = Some(Stretch {
                    bytes: Bytes::new(),
                    start: if has_gap { first_offset(&header) } else { offset },
                    follows_damage,
                    precedes_damage: false,
                    unconfirmed: (has_gap && following.is_none()).then_some(header),
                });
            }
            Some(stretch) if !is_intact => {
                stretch.precedes_damage = true;
                break;
            }
            // The next read judges this batch with its successor.
            Some(_) if following.is_none() && (has_gap || is_new_epoch) => break,
            // The next read judges the gap.
            Some(_) if has_gap && !may_have_gaps => break,
            Some(_) => {}
        }

        // No checksum covers the epoch, but two equal neighbours show the right one.
        let is_outlier = is_new_epoch && following.map(|next| next.leader_epoch) == previous_epoch;
        match previous_epoch {
            Some(epoch) if is_outlier && header.magic >= 2 => {
                wrong_epochs.push((taken.len(), epoch))
            }
            _ => previous_epoch = Some(header.leader_epoch),
        }
        taken.end += header.size;
    }

    let mut stretch = found?;
    stretch.bytes = bytes.slice(taken);
    if !wrong_epochs.is_empty() {
        let mut corrected = stretch.bytes.to_vec();
        for (at, epoch) in wrong_epochs {
            set_leader_epoch(&mut corrected[at..], epoch);
        }
        stretch.bytes = corrected.into();
    }
    Some(stretch)
}

#[cfg(test)]
mod tests {
    use proto::records::{BatchBuilder, BatchOptions};

    use super::*;

    fn batch(base_offset: i64) -> Vec<u8> {
        let mut builder =
            BatchBuilder::new(BatchOptions { base_offset, ..BatchOptions::default() });
        for _ in 0..10 {
            builder.append(0, None, Some(b"value"), [].into_iter());
        }
        let mut bytes = builder.build().unwrap();
        set_leader_epoch(&mut bytes, 3);
        bytes
    }

    #[test]
    fn no_flipped_bit_reaches_the_backup() {
        let whole = [0, 10, 20, 30].map(batch).concat();
        let size = whole.len() / 4;
        let wanted = Wanted { offsets: 0..40, floor: 0, previous_epoch: None, max_bytes: 0 };

        for bit in size * 8..size * 16 {
            let mut bytes = whole.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            let stretch = first_stretch(&bytes.into(), &wanted, true).unwrap();

            let is_in_epoch = (12..16).contains(&(bit / 8 - size));
            let intact = if is_in_epoch { &whole[..] } else { &whole[..size] };
            assert_eq!(stretch.bytes, intact, "bit {bit}");
        }
    }
}
