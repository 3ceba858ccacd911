//! Sixty-four znodes in one piece of memory: their fixed records, and behind one another what has no fixed
//! length (owner, name, data). Millions of znodes are held: an allocation of its own for each one's bytes
//! would cost its length and a pointer, a count of references and the allocator's own a fifth of
//! all memory, and a copy of the chunk (see `nodes`) as many jumps through it.
//!
//! Bytes that are given up stay as waste until the chunk needs room, or most of its bytes are waste. Long ones are apart, so that a
//! copy of the chunk never copies much.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;

use bytes::Bytes;
use proto::zk::stat::StatPersisted;

pub(super) const CHUNK: usize = 64;
pub(super) const NONE: u32 = u32::MAX;
/// Longer ones are apart.
const MAX_INLINE_BYTES: usize = 256;
/// Less waste than this is not worth a copy of the other bytes.
const MIN_REMOVED_WASTE_BYTES: usize = 1024;
/// Of an ephemeral's, container's or TTL node's owner, which stands before its name.
const OWNER: usize = 8;

/// The data is Java's null.
const NULL_DATA: u8 = 1;
/// An owner stands before the name.
const OWNED: u8 = 2;
/// The bytes are in a piece of their own.
const IS_SEPARATE: u8 = 4;

/// Fixed-length part of a node. The fields of a stat are stored one by one, since a `StatPersisted` has padding at its end,
/// and most nodes have no owner.
#[derive(Debug, Clone)]
pub struct Record {
    czxid: i64,
    mzxid: i64,
    pzxid: i64,
    ctime: i64,
    mtime: i64,
    version: i32,
    cversion: i32,
    aversion: i32,
    /// key in the ACL table
    pub acl: i32,
    /// CRC over path and data; 0 where the tree's digest leaves it out
    pub crc: u32,
    /// half of the path's
    pub(super) hash: u32,
    name_len: u32,
    data_len: u32,
    pub(super) parent: u32,
    pub(super) first_child: u32,
    pub(super) next: u32,
    /// the first child's is the last one
    pub(super) prev: u32,
    pub(super) children: u32,
    /// where its bytes begin, or which of the long ones they are
    at: u16,
    flags: u8,
}

impl Record {
    fn vacant() -> Self {
        Self {
            czxid: 0,
            mzxid: 0,
            pzxid: 0,
            ctime: 0,
            mtime: 0,
            version: 0,
            cversion: 0,
            aversion: 0,
            acl: 0,
            crc: 0,
            hash: 0,
            name_len: 0,
            data_len: 0,
            parent: NONE,
            first_child: NONE,
            next: NONE,
            prev: NONE,
            children: 0,
            at: 0,
            flags: 0,
        }
    }

    fn has_flag(&self, flag: u8) -> bool {
        self.flags & flag != 0
    }

    pub fn data_len(&self) -> usize {
        self.data_len as usize
    }

    pub fn children(&self) -> u32 {
        self.children
    }

    fn owner_len(&self) -> usize {
        if self.has_flag(OWNED) { OWNER } else { 0 }
    }

    /// Of all its bytes.
    fn bytes_len(&self) -> usize {
        self.owner_len() + self.name_len as usize + self.data_len()
    }
}

/// Data longer than `MAX_INLINE_BYTES`.
#[derive(Debug, Clone)]
struct LongData {
    slot: u8,
    bytes: Arc<[u8]>,
}

#[derive(Debug, Clone)]
pub(super) struct Chunk {
    records: [Record; CHUNK],
    /// A bit for each slot that has a node.
    occupied: u64,
    text: Vec<u8>,
    /// bytes of it that no node uses
    waste: usize,
    long: Vec<LongData>,
}

impl Chunk {
    /// Returns vacant slots with room for as many bytes as the chunk `like` has, because nodes that are created together are alike.
    pub(super) fn new(like: Option<&Self>) -> Self {
        let text = like.map_or(0, |like| like.text.len() - like.waste);
        Self {
            records: std::array::from_fn(|_| Record::vacant()),
            occupied: 0,
            text: Vec::with_capacity(text),
            waste: 0,
            long: Vec::new(),
        }
    }

    pub(super) fn first_vacant_slot(&self) -> Option<usize> {
        Some(self.occupied.trailing_ones() as usize).filter(|slot| *slot < CHUNK)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.occupied == 0
    }

    pub(super) fn get(&self, slot: usize) -> Node<'_> {
        Node { record: &self.records[slot], chunk: self }
    }

    pub(super) fn get_mut(&mut self, slot: usize) -> NodeMut<'_> {
        NodeMut { chunk: self, slot }
    }

    fn bytes(&self, record: &Record) -> &[u8] {
        let at = usize::from(record.at);
        if record.has_flag(IS_SEPARATE) {
            &self.long[at].bytes
        } else {
            &self.text[at..at + record.bytes_len()]
        }
    }

    /// Releases the bytes of this slot.
    fn free_bytes(&mut self, slot: usize) {
        let record = &mut self.records[slot];
        let at = usize::from(record.at);
        if record.has_flag(IS_SEPARATE) {
            record.flags &= !IS_SEPARATE;
            self.long.swap_remove(at);
            if let Some(moved) = self.long.get(at) {
                self.records[usize::from(moved.slot)].at = at as u16;
            }
        } else {
            self.waste += record.bytes_len();
        }

        let record = &mut self.records[slot];
        record.at = 0;
        record.name_len = 0;
        record.data_len = 0;
        record.flags = 0;
    }

    /// Gives a slot that has no bytes these ones.
    fn store_bytes(&mut self, slot: usize, owner: i64, name: &[u8], data: Option<&[u8]>) {
        let mut flags = 0;
        if data.is_none() {
            flags |= NULL_DATA;
        }
        if owner != 0 {
            flags |= OWNED;
        }

        let owner = owner.to_be_bytes();
        let owner = if flags & OWNED == 0 { &[] } else { &owner[..] };
        let data = data.unwrap_or_default();
        let parts = [owner, name, data];
        let len = owner.len() + name.len() + data.len();
        let at = if len > MAX_INLINE_BYTES {
            flags |= IS_SEPARATE;
            let slot = slot as u8;
            let bytes = parts.concat().into();
            self.long.push(LongData { slot, bytes });
            self.long.len() - 1
        } else {
            self.make_room(len);
            let at = self.text.len();
            for part in parts {
                self.text.extend_from_slice(part);
            }
            at
        };

        let record = &mut self.records[slot];
        // `make_room` and the number of slots keep it small
        record.at = at as u16;
        record.flags = flags;
        record.name_len = name.len() as u32;
        record.data_len = data.len() as u32;
        if slot + 1 == CHUNK {
            // Chunks are filled in order: what comes from here on takes the place of something.
            self.text.shrink_to_fit();
        }
    }

    fn make_room(&mut self, more: usize) {
        if self.text.capacity() - self.text.len() >= more {
            return;
        }

        let spare = self.text.len() / 8;
        if self.waste <= spare {
            return self.text.reserve_exact(more.max(spare));
        }
        self.remove_waste(more);
    }

    /// Copies the bytes that are in use, and leaves room for `more`.
    fn remove_waste(&mut self, more: usize) {
        let mut text = Vec::with_capacity(self.text.len() - self.waste + more);
        for record in &mut self.records {
            if !record.has_flag(IS_SEPARATE) {
                let at = usize::from(record.at);
                let len = record.bytes_len();
                record.at = text.len() as u16;
                text.extend_from_slice(&self.text[at..at + len]);
            }
        }

        self.text = text;
        self.waste = 0;
    }
}

/// A znode to look at.
#[derive(Debug, Clone, Copy)]
pub struct Node<'a> {
    record: &'a Record,
    chunk: &'a Chunk,
}

impl Deref for Node<'_> {
    type Target = Record;

    fn deref(&self) -> &Record {
        self.record
    }
}

impl<'a> Node<'a> {
    fn bytes(&self) -> &'a [u8] {
        self.chunk.bytes(self.record)
    }

    fn owner(&self) -> i64 {
        if !self.has_flag(OWNED) {
            return 0;
        }
        self.bytes().first_chunk().map_or(0, |&owner| i64::from_be_bytes(owner))
    }

    pub fn name(&self) -> &'a [u8] {
        let from = self.owner_len();
        &self.bytes()[from..from + self.name_len as usize]
    }

    /// `None` is Java's null.
    pub fn data(&self) -> Option<&'a [u8]> {
        let from = self.owner_len() + self.name_len as usize;
        (!self.has_flag(NULL_DATA)).then(|| &self.bytes()[from..])
    }

    /// Returns long data without a copy. The bytes stay as they are when the znode changes.
    pub fn shared_data(&self) -> Option<Bytes> {
        let long = self.has_flag(IS_SEPARATE).then(|| &self.chunk.long[usize::from(self.at)])?;
        Some(Bytes::from_owner(long.bytes.clone()).slice_ref(self.data()?))
    }

    pub fn stat(&self) -> StatPersisted {
        StatPersisted {
            czxid: self.czxid,
            mzxid: self.mzxid,
            ctime: self.ctime,
            mtime: self.mtime,
            version: self.version,
            cversion: self.cversion,
            aversion: self.aversion,
            ephemeral_owner: self.owner(),
            pzxid: self.pzxid,
        }
    }
}

/// A znode to change.
#[derive(Debug)]
pub struct NodeMut<'a> {
    chunk: &'a mut Chunk,
    slot: usize,
}

impl Deref for NodeMut<'_> {
    type Target = Record;

    fn deref(&self) -> &Record {
        &self.chunk.records[self.slot]
    }
}

impl DerefMut for NodeMut<'_> {
    fn deref_mut(&mut self) -> &mut Record {
        &mut self.chunk.records[self.slot]
    }
}

impl NodeMut<'_> {
    fn view(&self) -> Node<'_> {
        self.chunk.get(self.slot)
    }

    pub fn stat(&self) -> StatPersisted {
        self.view().stat()
    }

    pub fn set_stat(&mut self, stat: &StatPersisted) {
        self.czxid = stat.czxid;
        self.mzxid = stat.mzxid;
        self.ctime = stat.ctime;
        self.mtime = stat.mtime;
        self.version = stat.version;
        self.cversion = stat.cversion;
        self.aversion = stat.aversion;
        self.pzxid = stat.pzxid;

        if self.view().owner() != stat.ephemeral_owner {
            let old = self.view();
            let name = old.name().to_owned();
            let data = old.data().map(<[u8]>::to_owned);
            self.chunk.free_bytes(self.slot);
            let owner = stat.ephemeral_owner;
            self.chunk.store_bytes(self.slot, owner, &name, data.as_deref());
        }
    }

    pub fn set_data(&mut self, data: Option<&[u8]>) {
        if !self.try_overwrite(data) {
            let old = self.view();
            let owner = old.owner();
            let name = old.name().to_owned();
            self.chunk.free_bytes(self.slot);
            self.chunk.store_bytes(self.slot, owner, &name, data);
        }
    }

    /// False when the new data does not fit, or an image has the old.
    fn try_overwrite(&mut self, data: Option<&[u8]>) -> bool {
        let record = &mut self.chunk.records[self.slot];
        let new = data.unwrap_or_default();
        if new.len() != record.data_len() {
            return false;
        }

        let at = usize::from(record.at);
        let end = record.bytes_len();
        let bytes = if record.has_flag(IS_SEPARATE) {
            match Arc::get_mut(&mut self.chunk.long[at].bytes) {
                Some(bytes) => bytes,
                None => return false,
            }
        } else {
            &mut self.chunk.text[at..at + end]
        };

        bytes[end - new.len()..].copy_from_slice(new);
        match data {
            Some(_) => record.flags &= !NULL_DATA,
            None => record.flags |= NULL_DATA,
        }
        true
    }

    /// Makes a node of a vacant slot.
    pub(super) fn init(&mut self, stat: &StatPersisted, name: &[u8], data: Option<&[u8]>) {
        **self = Record::vacant();
        self.chunk.occupied |= 1 << self.slot;
        let owner = stat.ephemeral_owner;
        self.chunk.store_bytes(self.slot, owner, name, data);
        self.set_stat(stat);
    }

    /// Makes the slot vacant.
    pub(super) fn clear(&mut self) {
        self.chunk.free_bytes(self.slot);
        **self = Record::vacant();
        self.chunk.occupied &= !(1 << self.slot);

        if self.chunk.waste > MIN_REMOVED_WASTE_BYTES.max(self.chunk.text.len() / 4 * 3) {
            self.chunk.remove_waste(0);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_record_is_small() {
        assert_eq!(size_of::<Record>(), 96);
    }

    fn data() -> impl Strategy<Value = Option<Vec<u8>>> {
        let length = prop_oneof![4 => 0..40usize, 2 => 200..300usize, 1 => 0..2000usize];
        let bytes = (length, any::<u8>()).prop_map(|(length, byte)| vec![byte; length]);
        proptest::option::weighted(0.9, bytes)
    }

    #[derive(Debug, Clone)]
    enum Step {
        Fill(String, i64, Option<Vec<u8>>),
        Data(Option<Vec<u8>>),
        Owner(i64),
        Clear,
        Image,
    }

    fn step() -> impl Strategy<Value = Step> {
        let owner = || prop_oneof![3 => Just(0), 1 => any::<i64>()];
        prop_oneof![
            4 => ("[a-z]{1,9}|[a-z]{250,260}", owner(), data()).prop_map(|(n, o, d)| Step::Fill(n, o, d)),
            6 => data().prop_map(Step::Data),
            1 => owner().prop_map(Step::Owner),
            2 => Just(Step::Clear),
            1 => Just(Step::Image),
        ]
    }

    type Model = Vec<Option<(String, i64, Option<Vec<u8>>)>>;

    fn check(chunk: &Chunk, model: &Model) {
        for (slot, there) in model.iter().enumerate() {
            let node = chunk.get(slot);
            let Some((name, owner, data)) = there else {
                assert_eq!(node.bytes_len(), 0);
                continue;
            };
            assert_eq!(node.name(), name.as_bytes());
            assert_eq!(node.data(), data.as_deref());
            assert_eq!(node.stat().ephemeral_owner, *owner);
            assert_eq!(node.stat().czxid, slot as i64 + 1);
        }
        let long = chunk.records.iter().filter(|record| record.has_flag(IS_SEPARATE));
        assert_eq!(long.count(), chunk.long.len());
        assert!(chunk.text.capacity() <= 2 * CHUNK * (MAX_INLINE_BYTES + OWNER));
    }

    proptest! {
        #[test]
        fn every_slot_keeps_its_own_bytes(steps in proptest::collection::vec((0..CHUNK, step()), 0..600)) {
            let mut chunk = Arc::new(Chunk::new(None));
            let mut model: Model = vec![None; CHUNK];
            let mut images = Vec::new();
            for (slot, step) in steps {
                if let Step::Image = step {
                    images.push((chunk.clone(), model.clone()));
                    continue;
                }
                let mut node = Arc::make_mut(&mut chunk).get_mut(slot);
                let there = &mut model[slot];
                match (step, &mut *there) {
                    (Step::Fill(name, owner, data), None) => {
                        let stat = StatPersisted {
                            czxid: slot as i64 + 1,
                            ephemeral_owner: owner,
                            ..StatPersisted::default()
                        };
                        node.init(&stat, name.as_bytes(), data.as_deref());
                        *there = Some((name, owner, data));
                    }
                    (Step::Data(data), Some(old)) => {
                        node.set_data(data.as_deref());
                        old.2 = data;
                    }
                    (Step::Owner(owner), Some(old)) => {
                        let stat = StatPersisted {
                            ephemeral_owner: owner,
                            ..node.stat()
                        };
                        node.set_stat(&stat);
                        old.1 = owner;
                    }
                    (Step::Clear, Some(_)) => {
                        node.clear();
                        *there = None;
                    }
                    _ => {}
                }
            }
            check(&chunk, &model);
            for (image, model) in images {
                check(&image, &model);
            }
        }
    }
}
