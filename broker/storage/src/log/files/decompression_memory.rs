//! Keeps decompression within the memory of the machine or the cgroup. Each thread may decompress a small share at any time.
//! Batches that need more take turns. With enough memory, no batch needs a turn.

use std::sync::LazyLock;

use bytes::Bytes;
use proto::records::{RecordsError, Validated, Validator};
use proto_runtime::process::memory::limit_bytes;
use proto_runtime::sync::Mutex;

use super::config::DECOMPRESSED_LIMIT;

/// A producer's batch may decompress to one part in this many of the memory. The codec or a rewrite needs as much again.
const PRODUCED_PART: usize = 8;
/// A stored batch may be larger, because a leader with more memory may have accepted it.
const STORED_PART: usize = 4;
/// The shares of all cores together are one part in this many of the memory.
const SHARES_PART: usize = 32;

static SHARE_BYTES: LazyLock<usize> = LazyLock::new(|| {
    limit_bytes() / SHARES_PART / std::thread::available_parallelism().map_or(1, usize::from)
});
static TURN: Mutex<()> = Mutex::new(());

/// Checks a producer's records, as [`Validator::validate`] does.
pub fn validate_within_memory(
    mut rules: Validator<'_>,
    records: &Bytes,
    next_offset: i64,
    scratch: &mut Vec<u8>,
) -> Result<Option<Validated>, RecordsError> {
    let max = rules.decompressed_max.min(limit_bytes() / PRODUCED_PART);
    run_in_steps(*SHARE_BYTES, max, scratch, |limit, scratch| {
        rules.decompressed_max = limit;
        rules.validate(records, next_offset, scratch)
    })
}

/// Gives `read` a limit of up to `max` bytes and a buffer, to decompress stored batches. It may run twice.
pub(crate) fn read_within_memory<T>(
    max: usize,
    scratch: &mut Vec<u8>,
    read: impl FnMut(usize, &mut Vec<u8>) -> Result<T, RecordsError>,
) -> Result<T, RecordsError> {
    run_in_steps(*SHARE_BYTES, max.min(limit_bytes() / STORED_PART), scratch, read)
}

/// Returns the bytes that each cleaner may decompress. A cleaner takes no turn: with its low priority it would delay producers.
pub(crate) fn cleaner_limit(threads: usize) -> usize {
    DECOMPRESSED_LIMIT.min(limit_bytes() / STORED_PART / threads)
}

fn run_in_steps<T>(
    share: usize,
    max: usize,
    scratch: &mut Vec<u8>,
    mut work: impl FnMut(usize, &mut Vec<u8>) -> Result<T, RecordsError>,
) -> Result<T, RecordsError> {
    match work(share.min(max), scratch) {
        Err(error) if share < max && may_need_more(&error) => {
            *scratch = Vec::new();
            let _turn = TURN.lock();
            // A buffer that grew step by step would leave megabytes in the heap of each thread.
            let mut buffer = Vec::new();
            let _ = buffer.try_reserve_exact(max + 1);
            work(max, &mut buffer)
        }
        result => result,
    }
}

/// The decoder of zstd also refuses a frame whose window is beyond the limit. Such an error names no record.
fn may_need_more(error: &RecordsError) -> bool {
    match error {
        RecordsError::TooLarge { .. } => true,
        RecordsError::Invalid { records, .. } => records.is_empty(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use proto::records::{Compression, compress, decompress};

    use super::*;

    /// Returns the decompressed size, and the number of attempts.
    fn unpack(codec: Compression, packed: &[u8], max: usize) -> (Option<usize>, usize) {
        let mut attempts = 0;
        let size = run_in_steps(100_000, max, &mut Vec::new(), |limit, out| {
            attempts += 1;
            assert!(limit == 100_000 || TURN.try_lock().is_none());
            decompress(codec, 2, packed, limit, out).map(|()| out.len())
        });
        (size.ok(), attempts)
    }

    #[test]
    fn only_batches_beyond_the_share_take_a_turn() {
        for codec in [Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd] {
            for (size, expected) in
                [(1000, (Some(1000), 1)), (200_000, (Some(200_000), 2)), (400_000, (None, 2))]
            {
                let mut packed = Vec::new();
                compress(codec, None, 2, &vec![0; size], &mut packed).unwrap();
                assert_eq!(unpack(codec, &packed, 300_000), expected, "{codec:?}");
            }
        }
    }

    #[test]
    fn small_batch_with_a_window_of_8_mib_takes_a_turn() {
        let frame = [0x28, 0xb5, 0x2f, 0xfd, 0, 13 << 3, 9, 0, 0, b'x'];
        assert_eq!(unpack(Compression::Zstd, &frame, 16_000_000), (Some(1), 2));
    }
}
