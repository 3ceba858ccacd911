//! Keeps the disk away from the threads of connections: sendfile reads what is not in memory itself,
//! and everyone on that thread would wait with it. Before bytes of a file are sent, a few of them are
//! asked for without waiting; where they are not there, a thread that may block reads them first.
//! Decides nothing about what is sent. (Java's network threads wait for the disk, KAFKA-7504.)

use std::fs::File;
use std::io::{self, IoSliceMut};
use std::os::unix::fs::FileExt;
use std::pin::Pin;
use std::sync::Arc;

use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};
use nix::libc::off_t;
use rustix::io::{Errno, ReadWriteFlags, preadv2};
use tokio::sync::Semaphore;

/// Distance of the bytes that are looked at: what the kernel reads ahead at once.
const PROBE_STEP_BYTES: usize = 128 << 10;

/// Read beyond what is asked for, because a consumer continues there.
const READ_AHEAD_BYTES: usize = 2 << 20;

/// Reads of all connections at a time: enough for a disk to have a queue.
const MAX_CONCURRENT_READS: usize = 16;

/// Number of bytes out of `len` from `position` on that can be sent without the disk.
pub(super) fn cached_len(file: &File, position: u64, len: usize) -> usize {
    cached_prefix_len(len, |at| is_cold(file, position + at as u64))
}

/// Number of bytes out of `len` before the first step that begins or ends with an uncached one.
fn cached_prefix_len(len: usize, is_cold: impl Fn(usize) -> bool) -> usize {
    let mut known = 0;
    while known < len {
        // the last byte too: a step may end in the middle of what was read ahead
        let next = (known + PROBE_STEP_BYTES).min(len);
        let first = known == 0 && is_cold(0);
        if first || is_cold(next - 1) {
            return known;
        }
        known = next;
    }
    len
}

/// Only a clear answer counts: where the file system gives none, the file is sent as it is.
fn is_cold(file: &File, position: u64) -> bool {
    let mut byte = [0];
    let asked = preadv2(file, &mut [IoSliceMut::new(&mut byte)], position, ReadWriteFlags::NOWAIT);
    // the byte exists, so 0 is the way of Linux 5.9 and 5.10 to say that it is not in memory
    matches!(asked, Err(Errno::AGAIN) | Ok(0))
}

/// Reading under way; it ends when the bytes are in memory, or cannot be read.
pub(super) type Loading = Pin<Box<dyn Future<Output = ()> + Send>>;

/// The threads that read, shared by all connections.
#[derive(Debug, Clone)]
pub(super) struct Readers(Arc<Semaphore>);

impl Default for Readers {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(MAX_CONCURRENT_READS)))
    }
}

impl Readers {
    /// Errors are left to sendfile, which meets them again.
    pub(super) fn load(&self, file: Arc<File>, position: u64, len: usize) -> Loading {
        let readers = self.0.clone();
        Box::pin(async move {
            let _turn = readers.acquire_owned().await;
            let _ = tokio::task::spawn_blocking(move || read(&file, position, len)).await;
        })
    }
}

fn read(file: &File, position: u64, len: usize) -> io::Result<()> {
    if let (Ok(offset), Ok(len)) =
        (off_t::try_from(position), off_t::try_from(len + READ_AHEAD_BYTES))
    {
        // everything is on its way at once; the reads below wait for it
        let will_need = PosixFadviseAdvice::POSIX_FADV_WILLNEED;
        let _ = posix_fadvise(file, offset, len, will_need);
    }

    let mut buffer = vec![0; PROBE_STEP_BYTES.min(len)];
    let end = position + len as u64;
    let mut at = position;
    while at < end {
        let wanted = usize::try_from(end - at).map_or(buffer.len(), |left| left.min(buffer.len()));
        match file.read_at(&mut buffer[..wanted], at)? {
            0 => break,
            read => at += read as u64,
        }
    }
    Ok(())
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// A file of which nothing is in memory; `None` where the file system keeps it there (tmpfs).
    pub(in super::super) fn cold_file(bytes: &[u8]) -> Option<Arc<File>> {
        // next to the executable: folders for temporary files are often in memory
        let beside = std::env::current_exe().ok()?.parent()?.to_owned();
        let file = tempfile::tempfile_in(beside).ok()?;
        file.write_all_at(bytes, 0).ok()?;
        file.sync_all().ok()?;
        posix_fadvise(&file, 0, 0, PosixFadviseAdvice::POSIX_FADV_DONTNEED).ok()?;
        // a request for one byte makes the kernel read only the page of that byte
        posix_fadvise(&file, 0, 0, PosixFadviseAdvice::POSIX_FADV_RANDOM).ok()?;
        is_cold(&file, 0).then(|| Arc::new(file))
    }

    #[tokio::test]
    async fn uncached_pages_are_detected_and_read() {
        let bytes = vec![7; 3 * PROBE_STEP_BYTES + 5];
        let warm = tempfile::tempfile().unwrap();
        warm.write_all_at(&bytes, 0).unwrap();
        assert_eq!(cached_len(&warm, 0, bytes.len()), bytes.len());
        let Some(cold) = cold_file(&bytes) else {
            return;
        };
        assert!(cached_len(&cold, 0, bytes.len()) < bytes.len());
        let readers = Readers::default();
        readers.load(cold.clone(), 0, bytes.len()).await;
        assert_eq!(cached_len(&cold, 0, bytes.len()), bytes.len());
    }

    #[test]
    fn a_piece_that_is_missing_in_the_middle_is_seen() {
        // not with a file: which of its pages the kernel drops or reads ahead is up to the kernel
        let len = 8 * PROBE_STEP_BYTES + 5;
        assert_eq!(cached_prefix_len(len, |_| false), len);
        for missing in 1..=8 {
            let piece = missing * PROBE_STEP_BYTES..(missing + 1) * PROBE_STEP_BYTES;
            assert_eq!(
                cached_prefix_len(len, |at| piece.contains(&at)),
                missing * PROBE_STEP_BYTES
            );
        }
        assert_eq!(cached_prefix_len(len, |at| at == 0), 0);
    }
}
