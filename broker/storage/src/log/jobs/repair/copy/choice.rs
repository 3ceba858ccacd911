//! Chooses the batch that a copy gets for a stretch. It performs no I/O.
//!
//! A whole replica supplies its batches as they are. If two damaged ones are combined, a value stays only if neither has compacted
//! it away, because its tombstone may be gone. Tombstones and markers of either replica always stay, and expire again.

use std::collections::HashSet;
use std::io;

use proto::records::{BatchHeader, Filter, Filtered, Record};

use super::comparison::{Rules, Verdict};
use super::stretches::{Side, Stretch, map_records};
use crate::log::files::config::DECOMPRESSED_LIMIT;
use crate::log::files::decompression_memory::read_within_memory;
use crate::log::jobs::repair::pieces::OwnedBatch;

pub(super) fn choose(
    stretch: &Stretch,
    verdict: &Verdict,
    rules: &Rules,
) -> io::Result<Option<OwnedBatch>> {
    let (side, batch) = match (stretch.content.own.batch(), stretch.content.peer.batch()) {
        (Some(own), Some(peer)) => return choose_version(own, peer, verdict, rules),
        (Some(own), None) => (Side::Own, own),
        (None, Some(peer)) => (Side::Peer, peer),
        (None, None) => return Ok(None),
    };

    let header = &batch.header;
    let is_from_whole_replica = side == Side::Peer && verdict.is_peer_whole();
    let is_only_copy = !stretch.content[side.other()].is_known()
        || verdict.rescued[side].contains(&header.last_offset());
    if is_from_whole_replica || is_only_copy || header.is_control() {
        return Ok(Some(batch.clone()));
    }

    if header.is_transactional() && verdict.is_unmarked(header.producer_id, header.offset) {
        return Ok(None);
    }
    keep_records(batch, false, rules, |record| record.value.is_none())
}

fn choose_version(
    own: &OwnedBatch,
    peer: &OwnedBatch,
    verdict: &Verdict,
    rules: &Rules,
) -> io::Result<Option<OwnedBatch>> {
    if own.header.is_control() && peer.header.is_control() && own.header.count > peer.header.count {
        return Ok(Some(own.clone()));
    }
    let is_same_batch = own.header.magic < 2 || own.header.offset == peer.header.offset;
    if verdict.is_peer_whole()
        || own.bytes == peer.bytes
        || peer.header.is_control()
        || !is_same_batch
    {
        return Ok(Some(peer.clone()));
    }

    let count_tombstones = |batch| {
        io::Result::Ok(
            map_records(batch, |record| usize::from(record.value.is_none()))?
                .into_iter()
                .sum::<usize>(),
        )
    };
    let mut versions = [peer, own];
    if count_tombstones(own)? > count_tombstones(peer)? {
        versions.reverse();
    }

    let [chosen, other] = versions;
    let in_other: HashSet<i64> = map_records(other, |record| record.offset)?.into_iter().collect();
    keep_records(chosen, true, rules, |record| {
        record.value.is_none() || in_other.contains(&record.offset)
    })
}

fn keep_records(
    batch: &OwnedBatch,
    keep_empty: bool,
    rules: &Rules,
    keep: impl Fn(&Record<'_>) -> bool,
) -> io::Result<Option<OwnedBatch>> {
    let delete_horizon = rules.now_ms.saturating_add(rules.delete_retention_ms);
    let filtered = read_within_memory(DECOMPRESSED_LIMIT, &mut Vec::new(), |limit, scratch| {
        let filter = Filter { delete_horizon, marker_may_go: false, keep_empty, limit };
        batch.as_batch().filter(filter, scratch, &keep)
    });

    Ok(match filtered.map_err(io::Error::other)?.0 {
        Filtered::Same => Some(batch.clone()),
        Filtered::Nothing => None,
        Filtered::Other(bytes) => {
            let header =
                BatchHeader::parse(&bytes).ok().flatten().ok_or(io::ErrorKind::InvalidData)?;
            Some(OwnedBatch { header, bytes: bytes.into() })
        }
    })
}
