//! Where the newest record of each key lies, in memory of a fixed size. Mirrors Java's `SkimpyOffsetMap`.
//!
//! Keys are kept as 128 bits of a hash with secret numbers, so that two of them are never the same by chance or
//! by design.

use std::hash::{BuildHasher, Hasher, RandomState};

/// The two halves of a key's hash.
type Hash = [u64; 2];

/// A hash, and the offset plus one: 0 is a free place.
type Slot = [u64; 3];

pub(super) struct OffsetMap {
    slots: Vec<Slot>,
    secret: RandomState,
    count: usize,
    max_count: usize,
    /// keys that wait for their places
    staged: Vec<(Hash, i64)>,
}

impl OffsetMap {
    /// `memory` is in bytes, and the share `load_factor` of it is used. A map for few `offsets` allocates only the memory
    /// that they need.
    pub(super) fn new(memory: usize, load_factor: f64, offsets: u64) -> Self {
        let share = load_factor.clamp(0.01, 0.99);
        let slots = memory / size_of::<Slot>();
        let needed = (offsets as f64 / share) as usize;
        let slots = slots.min(needed.saturating_add(2)).max(2);
        Self {
            slots: vec![[0; 3]; slots],
            secret: RandomState::new(),
            count: 0,
            max_count: ((slots as f64 * share) as usize).clamp(1, slots - 1),
            staged: Vec::new(),
        }
    }

    /// Hashes the key, and the key with one more byte. SipHash has 256 bits of state, so the two results are independent.
    fn hash(&self, key: &[u8]) -> Hash {
        let mut hasher = self.secret.build_hasher();
        hasher.write(key);
        let first = hasher.finish();
        hasher.write_u8(0xff);
        [first, hasher.finish()]
    }

    /// The place where the search for a key begins.
    fn first_place(&self, hash: Hash) -> usize {
        ((u128::from(hash[0]) * self.slots.len() as u128) >> 64) as usize
    }

    /// The place of a key, or the free one where it belongs.
    fn find(&self, hash: Hash) -> usize {
        let mut at = self.first_place(hash);
        loop {
            let [one, two, offset] = self.slots[at];
            if offset == 0 || [one, two] == hash {
                return at;
            }
            at = if at + 1 == self.slots.len() { 0 } else { at + 1 };
        }
    }

    /// Notes where a key is. It counts from the next `insert_staged` on.
    pub(super) fn stage(&mut self, key: &[u8], offset: i64) {
        let hash = self.hash(key);
        self.staged.push((hash, offset));
    }

    /// Inserts the staged keys together, so that their cache misses overlap. Returns false if they do not all fit.
    pub(super) fn insert_staged(&mut self) -> bool {
        let mut staged = std::mem::take(&mut self.staged);
        // No branch depends on these loads, so the processor fetches many places into its cache at the same time.
        let places = staged.iter().map(|(hash, _)| &self.slots[self.first_place(*hash)]);
        std::hint::black_box(places.fold(0, |sum, slot| sum ^ slot[0] ^ slot[2]));

        let have_room = staged.drain(..).all(|([one, two], offset)| {
            let at = self.find([one, two]);
            if self.slots[at][2] == 0 {
                if self.count == self.max_count {
                    return false;
                }
                self.count += 1;
            }
            self.slots[at] = [one, two, offset as u64 + 1];
            true
        });
        self.staged = staged;
        have_room
    }

    pub(super) fn get(&self, key: &[u8]) -> Option<i64> {
        let at = self.find(self.hash(key));
        self.slots[at][2].checked_sub(1).map(|offset| offset as i64)
    }

    /// The offsets without their keys, in the same memory. The map has none any more.
    pub(super) fn take_offsets(&mut self) -> Offsets {
        let mut slots = std::mem::replace(&mut self.slots, vec![[0; 3]]);
        let words = slots.as_flattened_mut();
        let mut count = 0;
        for slot in 0..words.len() / 3 {
            if let Some(offset) = words[slot * 3 + 2].checked_sub(1) {
                words[count] = offset;
                count += 1;
            }
        }
        words[..count].sort_unstable();
        Offsets { slots, count, next: 0 }
    }

    /// Used share of the memory, 0 to 1.
    pub(super) fn utilization(&self) -> f64 {
        self.count as f64 / self.slots.len() as f64
    }
}

/// Sorted offsets, for lookups in ascending order.
pub(super) struct Offsets {
    slots: Vec<Slot>,
    count: usize,
    /// the first that is not below what was asked last
    next: usize,
}

impl Offsets {
    pub(super) fn contains(&mut self, offset: i64) -> bool {
        self.first_from(offset) == Some(offset)
    }

    /// Returns the smallest offset that is not below `offset`.
    pub(super) fn first_from(&mut self, offset: i64) -> Option<i64> {
        let offset = offset as u64;
        let offsets = &self.slots.as_flattened()[..self.count];
        let is_behind = self.next > 0 && offsets[self.next - 1] >= offset;
        let from = if is_behind { 0 } else { self.next };
        let below = offsets[from..].iter().take_while(|o| **o < offset);
        self.next = from + below.count();
        offsets.get(self.next).map(|&found| found as i64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(map: &mut OffsetMap, key: &[u8], offset: i64) -> bool {
        map.stage(key, offset);
        map.insert_staged()
    }

    #[test]
    fn the_newest_offset_of_each_key_is_found_until_the_map_is_full() {
        let mut map = OffsetMap::new(24 * 1000, 0.9, 1 << 40);
        let key = |n: i64| n.to_be_bytes();
        for round in 0..2 {
            for n in 0..900 {
                assert!(put(&mut map, &key(n), round * 900 + n));
            }
        }
        assert!(!put(&mut map, &key(900), 1800), "it has 900 keys at most");
        assert!(put(&mut map, &key(899), 1801), "a known key needs no room");
        assert_eq!(map.get(&key(899)), Some(1801));
        assert!((0..899).all(|n| map.get(&key(n)) == Some(900 + n)));
        assert_eq!(map.get(&key(901)), None);
        assert!((map.utilization() - 0.9).abs() < 0.01);
    }

    #[test]
    fn key_differs_from_its_prefixes() {
        let mut map = OffsetMap::new(1 << 20, 0.9, 20);
        assert!((0..20).all(|n| put(&mut map, &[0xff; 20][..n], n as i64)));
        assert!((0..20).all(|n| map.get(&[0xff; 20][..n]) == Some(n as i64)));
    }

    #[test]
    fn few_offsets_take_little_memory() {
        let mut map = OffsetMap::new(1 << 30, 0.9, 10);
        assert!(map.slots.len() < 20);
        assert!((0..10u8).all(|n| put(&mut map, &[n], 0)));
        assert_eq!(map.get(&[0]), Some(0));
    }

    #[test]
    fn offsets_are_found_without_their_keys() {
        let mut map = OffsetMap::new(1 << 20, 0.9, 1000);
        for offset in 0..1000_i64 {
            map.stage(&(offset % 300).to_be_bytes(), offset * 3);
        }
        assert!(map.insert_staged());
        let mut offsets = map.take_offsets();
        let newest = |offset: i64| offset % 3 == 0 && (2100..3000).contains(&offset);
        assert!((0..3100).all(|o| offsets.contains(o) == newest(o)));
        assert_eq!([0, 2101, 2998].map(|o| offsets.first_from(o)), [Some(2100), Some(2103), None]);
        // lookups in descending order work too
        assert!((0..3100).rev().all(|o| offsets.contains(o) == newest(o)));
    }
}
