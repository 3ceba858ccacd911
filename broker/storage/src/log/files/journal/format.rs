//! The bytes of a journal. Pure.
//!
//! The file consists of blocks of 4 KiB. All numbers are big-endian, and zeros fill the rest of a block.
//!
//! | block | fields |
//! | --- | --- |
//! | the first | CRC-32C (4 bytes), the text `sync-journal`, version (2), salt (8) |
//! | each other | CRC-32C of the salt and the block (4), the three numbers of [`BlockHeader`] (8 each), entries |
//!
//! An entry has a note's token (8), a position in its segment (8), a length (2), and that many bytes.

use bytes::{Buf, BufMut};
use proto::checksum::{crc32c, crc32c_append};

pub(in crate::log) const BLOCK_BYTES: usize = 4096;

const MAGIC: &[u8] = b"sync-journal";
const VERSION: u16 = 1;
const CHECKSUM_BYTES: usize = 4;
const BLOCK_HEADER_BYTES: usize = CHECKSUM_BYTES + 3 * 8;
const ENTRY_HEADER_BYTES: usize = 8 + 8 + 2;

pub(in crate::log) type Block = [u8; BLOCK_BYTES];

/// The reason why a first block gives no salt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::log) enum BadHeader {
    Damaged,
    OtherVersion(u16),
}

pub(in crate::log) fn encode_header(salt: u64) -> Block {
    let mut block = [0; BLOCK_BYTES];
    let mut fields = &mut block[CHECKSUM_BYTES..];
    fields.put_slice(MAGIC);
    fields.put_u16(VERSION);
    fields.put_u64(salt);

    let checksum = crc32c(&block[CHECKSUM_BYTES..]);
    block[..CHECKSUM_BYTES].copy_from_slice(&checksum.to_be_bytes());
    block
}

/// Returns the salt. It tells this file's blocks from those of a former journal, which a crash can uncover on some file systems.
pub(in crate::log) fn decode_header(block: &Block) -> Result<u64, BadHeader> {
    let mut fields = &block[..];
    let is_intact = fields.get_u32() == crc32c(fields);
    if !is_intact || !fields.starts_with(MAGIC) {
        return Err(BadHeader::Damaged);
    }

    fields.advance(MAGIC.len());
    match fields.get_u16() {
        VERSION => Ok(fields.get_u64()),
        other => Err(BadHeader::OtherVersion(other)),
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::log) struct BlockHeader {
    /// The number of blocks that were written before this one.
    pub(in crate::log) sequence: u64,
    /// The segments have all entries of the blocks before this sequence number on the disk.
    pub(in crate::log) live_from: u64,
    /// The first block of the same write. The blocks before it were synced when this one was written.
    pub(in crate::log) group_from: u64,
}

/// Bytes that belong into a segment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::log) struct Entry<'a> {
    pub(in crate::log) token: u64,
    pub(in crate::log) position: u64,
    pub(in crate::log) bytes: &'a [u8],
}

fn block_checksum(salt: u64, fields: &[u8]) -> u32 {
    crc32c_append(crc32c(&salt.to_be_bytes()), fields)
}

/// Returns `None` for a block that is damaged, torn or unused.
pub(in crate::log) fn decode_block(
    salt: u64,
    block: &Block,
) -> Option<(BlockHeader, impl Iterator<Item = Entry<'_>>)> {
    let mut fields = &block[..];
    if fields.get_u32() != block_checksum(salt, fields) {
        return None;
    }

    let header = BlockHeader {
        sequence: fields.get_u64(),
        live_from: fields.get_u64(),
        group_from: fields.get_u64(),
    };
    let entries = std::iter::from_fn(move || {
        let token = fields.try_get_u64().ok()?;
        let position = fields.try_get_u64().ok()?;
        let len = fields.try_get_u16().ok()?;
        let bytes = fields.split_off(..usize::from(len))?;
        (len > 0).then_some(Entry { token, position, bytes })
    });
    Some((header, entries))
}

/// The blocks of one write.
#[derive(Debug, Default)]
pub(in crate::log) struct Group {
    bytes: Vec<u8>,
}

impl Group {
    /// Returns the most blocks by which an entry of this length can extend a group.
    pub(in crate::log) fn max_blocks_for(len: u64) -> u64 {
        len.div_ceil((BLOCK_BYTES - BLOCK_HEADER_BYTES - ENTRY_HEADER_BYTES) as u64)
    }

    pub(in crate::log) fn block_count(&self) -> u64 {
        self.bytes.len().div_ceil(BLOCK_BYTES) as u64
    }

    /// Adds an entry. It is split at the end of each block, so that a block can be read without its neighbours.
    pub(in crate::log) fn add(&mut self, mut entry: Entry<'_>) {
        while !entry.bytes.is_empty() {
            let block_end = self.bytes.len().next_multiple_of(BLOCK_BYTES);
            let free = block_end - self.bytes.len();
            if free <= ENTRY_HEADER_BYTES {
                self.bytes.resize(block_end + BLOCK_HEADER_BYTES, 0);
                continue;
            }

            let (part, rest) =
                entry.bytes.split_at(entry.bytes.len().min(free - ENTRY_HEADER_BYTES));
            self.bytes.put_u64(entry.token);
            self.bytes.put_u64(entry.position);
            self.bytes.put_u16(part.len() as u16);
            self.bytes.put_slice(part);

            entry.position += part.len() as u64;
            entry.bytes = rest;
        }
    }

    /// Returns the complete blocks. The first one gets the sequence number `first`.
    pub(in crate::log) fn seal(mut self, salt: u64, first: u64, live_from: u64) -> Vec<u8> {
        self.bytes.resize(self.bytes.len().next_multiple_of(BLOCK_BYTES), 0);
        for (block, sequence) in self.bytes.as_chunks_mut::<BLOCK_BYTES>().0.iter_mut().zip(first..)
        {
            let mut fields = &mut block[CHECKSUM_BYTES..];
            fields.put_u64(sequence);
            fields.put_u64(live_from);
            fields.put_u64(first);

            let checksum = block_checksum(salt, &block[CHECKSUM_BYTES..]);
            block[..CHECKSUM_BYTES].copy_from_slice(&checksum.to_be_bytes());
        }
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn entries_come_back_within_their_bound(lengths in prop::collection::vec(0usize..9000, 1..6)) {
            let tails: Vec<Vec<u8>> =
                lengths.iter().map(|len| (0..*len).map(|at| at as u8).collect()).collect();
            let mut group = Group::default();
            for (token, bytes) in (0..).zip(&tails) {
                let before = group.block_count();
                group.add(Entry { token, position: 100, bytes });
                assert!(group.block_count() - before <= Group::max_blocks_for(bytes.len() as u64));
            }

            let mut found = vec![Vec::new(); tails.len()];
            for (block, sequence) in group.seal(7, 40, 3).as_chunks().0.iter().zip(40..) {
                assert!(decode_block(8, block).is_none(), "another journal has another salt");
                let (header, entries) = decode_block(7, block).unwrap();
                assert_eq!(header, BlockHeader { sequence, live_from: 3, group_from: 40 });
                for entry in entries {
                    let tail = &mut found[entry.token as usize];
                    assert_eq!(entry.position, 100 + tail.len() as u64);
                    tail.extend_from_slice(entry.bytes);
                }
            }
            assert_eq!(found, tails);
        }
    }

    #[test]
    fn header_of_a_later_version_is_not_taken_for_damage() {
        let mut block = encode_header(7);
        assert_eq!(block[4..26], *b"sync-journal\0\x01\0\0\0\0\0\0\0\x07");
        assert_eq!(decode_header(&block), Ok(7));

        block[17] = 2;
        assert_eq!(decode_header(&block), Err(BadHeader::Damaged));
        let checksum = crc32c(&block[4..]);
        block[..4].copy_from_slice(&checksum.to_be_bytes());
        assert_eq!(decode_header(&block), Err(BadHeader::OtherVersion(2)));
    }
}
