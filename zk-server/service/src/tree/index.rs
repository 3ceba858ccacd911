//! The nodes by the hash of their paths: many small tables, so that no growth moves more than a few
//! thousand entries (extendible hashing).
//!
//! A single table would move a million entries when it grows at a million nodes, and no client would be answered meanwhile.
//! A table that is full is cut in two by one more bit of its entries' hashes; a list of all combinations of those bits says
//! which table has which. A tree of some thousand nodes has one table. Smaller ones would be cut faster, but the list of a
//! million nodes' would not stay in the processor's cache, and every operation looks into it.
//!
//! No hash and no path is kept here: the owner of the nodes provides an entry's hash.

use super::buckets::Buckets;

/// Of the largest table: 32 KB, with room for 5,376 entries.
const BUCKETS: usize = 512;
/// More bits choose no part: a list of 4 MB is enough for a billion nodes. Their tables grow.
const MAX_BITS: u32 = 20;

#[derive(Debug)]
pub(super) struct Index {
    parts: Vec<Buckets>,
    /// for each part, the number of high hash bits that all its entries share
    same: Vec<u32>,
    /// which part has the hashes that begin with this number
    which: Vec<u32>,
    /// bits of that number
    bits: u32,
    /// of the largest table
    buckets: usize,
}

impl Index {
    pub(super) fn new() -> Self {
        Self::with_buckets(BUCKETS)
    }

    fn with_buckets(buckets: usize) -> Self {
        Self { parts: vec![Buckets::new(1)], same: vec![0], which: vec![0], bits: 0, buckets }
    }

    /// The place in the list.
    fn directory_slot(&self, hash: u32) -> usize {
        // by 32 where there is one part
        (u64::from(hash) >> (32 - self.bits)) as usize
    }

    fn part_index(&self, hash: u32) -> usize {
        self.which[self.directory_slot(hash)] as usize
    }

    /// The entry of that hash that `is` it.
    pub(super) fn find(&self, hash: u32, is: impl FnMut(u32) -> bool) -> Option<u32> {
        self.parts[self.part_index(hash)].find(hash, is)
    }

    pub(super) fn remove(&mut self, hash: u32, id: u32) {
        let part = self.part_index(hash);
        self.parts[part].remove(hash, id);
    }

    /// Adds an entry that is not there. `hash_of` gives that of any.
    pub(super) fn insert(&mut self, hash: u32, id: u32, hash_of: impl Fn(u32) -> u32) {
        loop {
            let at = self.part_index(hash);
            let part = &mut self.parts[at];
            if part.has_room() {
                return part.insert(hash, id);
            }

            let count = part.count();
            if count < self.buckets || self.same[at] == MAX_BITS {
                let old = std::mem::replace(part, Buckets::new(2 * count));
                for id in old.iter() {
                    part.insert(hash_of(id), id);
                }
            } else {
                let old = std::mem::replace(part, Buckets::new(count));
                self.same[at] += 1;
                self.split_part(at, hash, &old, &hash_of);
            }
        }
    }

    /// Shares the entries of a part, which has one bit more already, with a new one. `hash` is of that part.
    fn split_part(&mut self, at: usize, hash: u32, old: &Buckets, hash_of: &impl Fn(u32) -> u32) {
        let bits = self.same[at];
        if bits > self.bits {
            self.which = self.which.iter().flat_map(|&part| [part; 2]).collect();
            self.bits = bits;
        }

        // All hashes first: each is somewhere else in memory, and a processor waits for many of them at once
        // when it has nothing else to do between.
        let all: Vec<(u32, u32)> = old.iter().map(|id| (hash_of(id), id)).collect();
        let mut other = Buckets::new(old.count());
        for (hash, id) in all {
            match hash >> (32 - bits) & 1 {
                0 => self.parts[at].insert(hash, id),
                _ => other.insert(hash, id),
            }
        }

        // The numbers of both lie side by side, those of the new one behind.
        let span = 1 << (self.bits - bits);
        let first = self.directory_slot(hash) & !(2 * span - 1);
        self.which[first + span..first + 2 * span].fill(self.parts.len() as u32);
        self.parts.push(other);
        self.same.push(bits);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use proptest::prelude::*;

    use super::*;

    fn spread(hash: u32) -> u64 {
        u64::from(hash).wrapping_mul(0x9e37_79b9_7f4a_7c15)
    }

    fn hash(id: u32) -> u32 {
        spread(id.wrapping_add(1)) as u32 ^ (spread(id) >> 40) as u32
    }

    #[test]
    fn no_table_is_larger_than_a_full_one() {
        let mut index = Index::with_buckets(4);
        for id in 0..10_000 {
            index.insert(hash(id), id, hash);
        }
        assert!(index.parts.iter().all(|part| part.count() <= 4));
        assert!(index.parts.len() <= 1024, "{} parts", index.parts.len());
        for id in 0..10_000 {
            assert_eq!(index.find(hash(id), |i| i == id), Some(id));
        }
        // as many come as go
        let parts = 2 * index.parts.len();
        for id in 0..100_000 {
            index.remove(hash(id), id);
            let new = id + 10_000;
            index.insert(hash(new), new, hash);
        }
        assert!(index.parts.len() <= parts, "{}", index.parts.len());
    }

    #[test]
    fn equal_hashes_end_no_tree() {
        let mut index = Index::with_buckets(4);
        for id in 0..500 {
            index.insert(7, id, |_| 7);
        }
        assert_eq!(index.find(7, |i| i == 499), Some(499));
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(40))]
        #[test]
        fn inserted_node_is_found(
            steps in proptest::collection::vec((prop::bool::weighted(0.7), 0..1500u32), 0..4000),
            mask in prop_oneof![8 => Just(u32::MAX), 1 => Just(0xf0), 1 => Just(0xc000_0000)],
        ) {
            let hash = |id| hash(id) & mask;
            let (mut index, mut model) = (Index::with_buckets(4), HashMap::new());
            for (add, id) in steps {
                if add && model.insert(id, ()).is_none() {
                    index.insert(hash(id), id, hash);
                } else if !add && model.remove(&id).is_some() {
                    index.remove(hash(id), id);
                }
            }
            for id in 0..1500 {
                let there = model.contains_key(&id).then_some(id);
                prop_assert_eq!(index.find(hash(id), |i| i == id), there);
            }
        }
    }
}
