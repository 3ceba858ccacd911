//! A hash table of small numbers whose lookup waits for memory once: a bucket is one line of the processor's
//! cache and has entries together with what of their hashes tells them apart. (Tables that keep the
//! two apart, as `hashbrown`'s, wait twice, one behind the other; with the znodes of a busy
//! ensemble that was an eighth of its processor time.)
//!
//! An entry that finds its bucket full goes to the next one with room, and those on its way count it, so
//! that a search knows where to end and a removal leaves nothing behind. It never grows by itself.

/// Of a bucket.
const PLACES: usize = 12;

#[derive(Debug, Clone, Default)]
#[repr(align(64))]
struct Bucket {
    /// eight bits of each entry's hash, the highest one set; 0 for an empty place
    tags: [u8; PLACES],
    /// entries that went past it, since it was full
    passed: u32,
    entries: [u32; PLACES],
}

impl Bucket {
    /// The places with this tag, the lowest first. All but the first may be wrong.
    fn slots_with_tag(&self, tag: u8) -> impl Iterator<Item = usize> + use<> {
        const ONES: u128 = u128::MAX / 255;
        // The four lanes that are no places have what no tag is.
        let mut lanes = [1; 16];
        lanes[..PLACES].copy_from_slice(&self.tags);
        let apart = u128::from_le_bytes(lanes) ^ (ONES * u128::from(tag));
        let mut equal = apart.wrapping_sub(ONES) & !apart & (ONES << 7);
        std::iter::from_fn(move || {
            let place = equal.trailing_zeros() as usize / 8;
            equal &= equal.wrapping_sub(1);
            (place < PLACES).then_some(place)
        })
    }
}

#[derive(Debug)]
pub(super) struct Buckets {
    /// a power of two of them
    buckets: Vec<Bucket>,
    len: usize,
}

impl Buckets {
    /// `count` is a power of two.
    pub(super) fn new(count: usize) -> Self {
        Self { buckets: vec![Bucket::default(); count], len: 0 }
    }

    /// Buckets.
    pub(super) fn count(&self) -> usize {
        self.buckets.len()
    }

    /// Is there room for one more? With seven eighths of the places taken hardly any entry is not in its own
    /// bucket.
    pub(super) fn has_room(&self) -> bool {
        self.len < self.buckets.len() * PLACES / 8 * 7
    }

    /// An entry's own bucket and its tag. The highest bits of all hashes here may be the same.
    fn bucket_and_tag(&self, hash: u32) -> (usize, u8) {
        let spread = u64::from(hash).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let bucket = (spread >> 32) as usize & (self.buckets.len() - 1);
        (bucket, (spread >> 56) as u8 | 0x80)
    }

    fn next_bucket(&self, bucket: usize) -> usize {
        (bucket + 1) & (self.buckets.len() - 1)
    }

    /// The entry of that hash that `is` it.
    pub(super) fn find(&self, hash: u32, mut is: impl FnMut(u32) -> bool) -> Option<u32> {
        let (mut at, tag) = self.bucket_and_tag(hash);
        for _ in 0..self.buckets.len() {
            let bucket = &self.buckets[at];
            for place in bucket.slots_with_tag(tag) {
                if is(bucket.entries[place]) {
                    return Some(bucket.entries[place]);
                }
            }
            if bucket.passed == 0 {
                break;
            }
            at = self.next_bucket(at);
        }
        None
    }

    /// Adds an entry; there [has to be room](Self::has_room).
    pub(super) fn insert(&mut self, hash: u32, entry: u32) {
        let (mut at, tag) = self.bucket_and_tag(hash);
        loop {
            let bucket = &mut self.buckets[at];
            if let Some(place) = bucket.slots_with_tag(0).next() {
                bucket.tags[place] = tag;
                bucket.entries[place] = entry;
                self.len += 1;
                return;
            }
            bucket.passed += 1;
            at = self.next_bucket(at);
        }
    }

    pub(super) fn remove(&mut self, hash: u32, entry: u32) {
        let (own, tag) = self.bucket_and_tag(hash);
        let mut at = own;
        for _ in 0..self.buckets.len() {
            let bucket = &mut self.buckets[at];
            let there =
                |&place: &usize| bucket.tags[place] == tag && bucket.entries[place] == entry;
            if let Some(place) = bucket.slots_with_tag(tag).find(there) {
                bucket.tags[place] = 0;
                self.len -= 1;
                break;
            }

            if bucket.passed == 0 {
                return;
            }
            at = self.next_bucket(at);
        }

        let mut passed = own;
        while passed != at {
            self.buckets[passed].passed -= 1;
            passed = self.next_bucket(passed);
        }
    }

    /// All entries, in no order.
    pub(super) fn iter(&self) -> impl Iterator<Item = u32> + '_ {
        self.buckets.iter().flat_map(|bucket| {
            let both = bucket.tags.iter().zip(bucket.entries);
            both.filter(|&(&tag, _)| tag != 0).map(|(_, entry)| entry)
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_bucket_is_one_line_of_the_cache() {
        assert_eq!((size_of::<Bucket>(), align_of::<Bucket>()), (64, 64));
    }

    proptest! {
        /// Also where all want the same bucket, or have the same tag.
        #[test]
        fn inserted_node_is_found(
            steps in proptest::collection::vec((prop::bool::weighted(0.6), 0..60u32), 0..300),
            same in prop_oneof![2 => Just(u32::MAX), 1 => Just(1), 1 => Just(0)],
        ) {
            let hash = |entry: u32| entry.wrapping_mul(0x85eb_ca6b) & same;
            let (mut buckets, mut model) = (Buckets::new(4), BTreeMap::new());
            for (add, entry) in steps {
                if add && buckets.has_room() && model.insert(entry, ()).is_none() {
                    buckets.insert(hash(entry), entry);
                } else if !add {
                    // also of what is not there
                    buckets.remove(hash(entry), entry);
                    model.remove(&entry);
                }
            }
            for entry in 0..60 {
                let there = model.contains_key(&entry).then_some(entry);
                prop_assert_eq!(buckets.find(hash(entry), |e| e == entry), there);
            }
            let mut all: Vec<u32> = buckets.iter().collect();
            all.sort_unstable();
            prop_assert_eq!(all, Vec::from_iter(model.into_keys()));
            // Each entry counts in the buckets that it went past, and in no others.
            let mut passed = vec![0; buckets.count()];
            for (at, bucket) in buckets.buckets.iter().enumerate() {
                let taken = (0..PLACES).filter(|&place| bucket.tags[place] != 0);
                for entry in taken.map(|place| bucket.entries[place]) {
                    let mut past = buckets.bucket_and_tag(hash(entry)).0;
                    while past != at {
                        passed[past] += 1;
                        past = buckets.next_bucket(past);
                    }
                }
            }
            prop_assert_eq!(passed, Vec::from_iter(buckets.buckets.iter().map(|b| b.passed)));
        }
    }
}
