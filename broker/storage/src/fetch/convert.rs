//! Records for clients of Fetch v0 to v3, which know formats v0 or v1 only: read from the file and
//! rewritten. So are the records around a row of empty batches. Mirrors
//! org.apache.kafka.common.record.LazyDownConversionRecords.
//!
//! Java rewrites as the socket takes bytes. Here an answer is rewritten at once, and all that wait to be
//! sent share `MAX_CONVERTED_BYTES`: where it is used up, answers are short, so that clients ask again.
#![allow(
    clippy::disallowed_methods,
    reason = "reads a region of a log's file, away from the threads of connections"
)]

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use proto::records::{Batches, Compression, LOG_OVERHEAD, RecordsError, V2_OVERHEAD, down_convert};
use proto_runtime::process::memory::limit_bytes;

use crate::log::read_within_memory;

/// Bytes that one batch may decompress to.
const DECOMPRESSED_MAX: usize = 256 << 20;

/// Bytes of all answers that were rewritten and have not left.
const MAX_CONVERTED_BYTES: usize = 64 << 20;

/// Rewritten at a time: each may decompress a batch.
const MAX_CONCURRENT_CONVERSIONS: usize = 2;

/// Limits that all conversions share.
#[derive(Debug)]
pub struct Conversions {
    room: Arc<Semaphore>,
    turns: Arc<Semaphore>,
}

/// A part of the room, free again when the answer that it is for is gone.
#[derive(Debug)]
pub struct Share {
    _room: Option<OwnedSemaphorePermit>,
}

impl Default for Conversions {
    fn default() -> Self {
        Self {
            room: Arc::new(Semaphore::new(MAX_CONVERTED_BYTES.min(limit_bytes() / 16))),
            turns: Arc::new(Semaphore::new(MAX_CONCURRENT_CONVERSIONS)),
        }
    }
}

impl Conversions {
    /// Number of bytes out of `len` that there is room for, with the reservation. `first`: at least the first batch,
    /// without which the client could not continue.
    pub fn reserve_memory(&self, len: usize, first_batch: usize, first: bool) -> (usize, Share) {
        let free = len.min(self.room.available_permits());
        let least = if first { first_batch } else { 0 };
        let taken = u32::try_from(free)
            .ok()
            .and_then(|free| self.room.clone().try_acquire_many_owned(free).ok());
        let room = taken.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
        let given = match room.max(least) {
            given if given < first_batch.min(len) => 0,
            given => given.min(len),
        };
        (given, Share { _room: taken })
    }
}

/// Converted records, with their reservation.
struct ReservedRecords {
    bytes: Vec<u8>,
    _share: Share,
}

impl AsRef<[u8]> for ReservedRecords {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// The newest format that a version of Fetch understands; `None`: all of them.
pub fn max_magic_for(version: i16) -> Option<u8> {
    match version {
        0 | 1 => Some(0),
        2 | 3 => Some(1),
        _ => None,
    }
}

#[derive(Debug, thiserror::Error)]
pub enum ConvertError {
    #[error(transparent)]
    Records(#[from] RecordsError),
    #[error("reading records to be converted: {0}")]
    Io(#[from] io::Error),
}

/// Records in a log's file, to be rewritten.
#[derive(Debug)]
pub struct Stored {
    pub file: Arc<File>,
    pub position: u64,
    pub len: usize,
    /// length of the first batch, which may be more
    pub first_batch: usize,
    /// what the client asked for
    pub first_offset: i64,
}

impl Stored {
    /// Reads and rewrites in its turn, on a thread that may block. Without a `magic` it only drops empty batches.
    pub async fn convert(
        self,
        magic: Option<u8>,
        conversions: &Conversions,
        share: Share,
    ) -> Result<Bytes, ConvertError> {
        let turn = conversions.turns.clone().acquire_owned().await;
        let work = tokio::task::spawn_blocking(move || {
            let _turn = turn;
            let bytes = match magic {
                Some(magic) => self.read_and_convert(magic)?,
                None => self.read_without_empty_batches()?,
            };
            Ok(Bytes::from_owner(ReservedRecords { bytes, _share: share }))
        });
        work.await.unwrap_or_else(|e| Err(io::Error::other(e).into()))
    }

    /// Keeps the first batch in any case, so that the consumer advances.
    fn read_without_empty_batches(&self) -> io::Result<Vec<u8>> {
        let mut stored = vec![0; self.len];
        self.file.read_exact_at(&mut stored, self.position)?;

        let mut kept = Vec::with_capacity(self.len);
        for batch in Batches::new(&stored).map_while(Result::ok) {
            if batch.header.count > 0 || kept.is_empty() {
                kept.extend_from_slice(batch.bytes);
            }
        }
        Ok(kept)
    }

    fn read_and_convert(&self, magic: u8) -> Result<Vec<u8>, ConvertError> {
        let mut stored = vec![0; self.len];
        self.file.read_exact_at(&mut stored, self.position)?;

        // what cannot be rewritten is refused when it is the first that the client asks for
        let end = match convertible_len(&stored)? {
            0 => stored.len(),
            end => end,
        };
        let convert = |bytes: &[u8]| {
            read_within_memory(DECOMPRESSED_MAX, &mut Vec::new(), |limit, _| {
                down_convert(bytes, magic, self.first_offset, limit)
            })
        };
        let mut converted = convert(&stored[..end])?;

        if converted.is_empty() && self.first_batch > stored.len() {
            stored.resize(self.first_batch, 0);
            self.file.read_exact_at(&mut stored, self.position)?;
            converted = convert(&stored)?;
            // Brokers of that time sent as much of a message as was asked for: by its beginning clients know that it is
            // larger than their fetch size, and report that.
            converted.truncate(self.len);
        }

        Ok(if converted.is_empty() && !stored.is_empty() {
            oversized_message_stub(self.len)
        } else {
            converted
        })
    }
}

/// Where the first batch begins whose codec old clients do not know, or the batches end.
fn convertible_len(stored: &[u8]) -> Result<usize, RecordsError> {
    let mut batches = Batches::new(stored);
    let mut end = 0;
    while let Some(batch) = batches.next() {
        if batch?.header.compression()? == Compression::Zstd {
            break;
        }
        end = batches.position();
    }
    Ok(end)
}

/// Where nothing is for old clients, the beginning of a message without its end: nothing at all would leave them waiting.
fn oversized_message_stub(len: usize) -> Vec<u8> {
    let size = (len + 1).max(V2_OVERHEAD) as i32;
    let mut head = [0xff; LOG_OVERHEAD];
    head[8..].copy_from_slice(&size.to_be_bytes());
    head.to_vec()
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use proto::records::{BatchBuilder, BatchOptions};

    use super::*;

    #[test]
    fn of_a_message_over_the_fetch_size_its_beginning_is_sent() {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        let value = vec![b'x'; 50_000];
        builder.append(1_700_000_000_000, None, Some(&value), std::iter::empty());
        let batch = builder.build().unwrap();
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(&batch).unwrap();
        let stored = Stored {
            file: Arc::new(file),
            position: 0,
            len: 1024,
            first_batch: batch.len(),
            first_offset: 0,
        };
        let sent = stored.read_and_convert(1).unwrap();
        assert_eq!(sent.len(), 1024);
        let size = i32::from_be_bytes(sent[8..12].try_into().unwrap());
        // format and attributes
        assert_eq!((size > 50_000, &sent[16..18]), (true, &[1, 0][..]));
        assert!(sent.ends_with(b"xxx"));
    }

    #[test]
    fn answers_that_wait_share_the_room() {
        let all = Conversions::default();
        let (most, share) = all.reserve_memory(MAX_CONVERTED_BYTES - 1000, 500, true);
        assert_eq!(most, MAX_CONVERTED_BYTES - 1000);
        let (rest, _other) = all.reserve_memory(5000, 500, true);
        assert_eq!(rest, 1000);
        assert_eq!(all.reserve_memory(5000, 500, true).0, 500, "a batch each at the least");
        assert_eq!(all.reserve_memory(200, 500, true).0, 200, "what the client has room for");
        assert_eq!(all.reserve_memory(5000, 500, false).0, 0, "but one only");
        drop(share);
        assert_eq!(all.reserve_memory(5000, 500, false).0, 5000);
    }
}
