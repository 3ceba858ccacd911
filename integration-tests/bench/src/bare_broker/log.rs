//! The segments of a bare broker. They are written, written back, synced and deleted with the calls that our broker makes.

use std::fs::{self, File};
use std::io::Write;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use nix::libc::{SYNC_FILE_RANGE_WRITE, sync_file_range};

/// Write-back is started for each complete piece of this size, in steps.
const WRITE_BACK_BYTES: u64 = 8 << 20;
const WRITE_BACK_STEP_BYTES: u32 = 256 << 10;
/// Half of the brokers' interval of retention, and their `file.delete.delay.ms`.
const DELETION_DELAY: Duration = Duration::from_millis(1_500);

/// Work for the thread that waits for the disk.
enum Flush {
    WriteBack(Arc<File>, Range<u64>),
    Sync(Arc<File>),
}

/// Segments that grow by plain writes, without preallocation.
pub(super) struct Log {
    dir: PathBuf,
    segment_bytes: u64,
    /// full segments that stay
    kept: u64,
    segment: u64,
    file: Arc<File>,
    size: u64,
    /// end of the range whose write-back was requested
    written_back: u64,
    flusher: mpsc::Sender<Flush>,
    remover: mpsc::Sender<(PathBuf, Instant)>,
}

impl Log {
    pub(super) fn create(dir: &Path, segment_bytes: u64, kept: u64) -> Result<Self> {
        let (flusher, flushes) = mpsc::channel();
        std::thread::spawn(move || flushes.iter().try_for_each(flush));
        let (remover, removals) = mpsc::channel();
        std::thread::spawn(move || removals.iter().try_for_each(remove));
        Ok(Self {
            dir: dir.to_owned(),
            segment_bytes,
            kept,
            segment: 0,
            file: Arc::new(File::create_new(segment_path(dir, 0))?),
            size: 0,
            written_back: 0,
            flusher,
            remover,
        })
    }

    /// The segment that grows. It is open for reading too.
    pub(super) fn active(&self) -> &File {
        &self.file
    }

    pub(super) fn append(&mut self, bytes: &[u8]) -> Result<()> {
        if self.size + bytes.len() as u64 > self.segment_bytes {
            self.roll()?;
        }
        self.active().write_all(bytes)?;
        self.size += bytes.len() as u64;
        let end = self.size - self.size % WRITE_BACK_BYTES;
        let start = std::mem::replace(&mut self.written_back, end);
        if start < end {
            let job = Flush::WriteBack(self.file.clone(), start..end);
            self.flusher.send(job).ok().context("a segment cannot be flushed")?;
        }
        Ok(())
    }

    fn roll(&mut self) -> Result<()> {
        if let Some(oldest) = self.segment.checked_sub(self.kept) {
            let job = (segment_path(&self.dir, oldest), Instant::now());
            self.remover.send(job).ok().context("a segment cannot be deleted")?;
        }
        (self.segment, self.size, self.written_back) = (self.segment + 1, 0, 0);
        let next = File::create_new(segment_path(&self.dir, self.segment))?;
        let full = std::mem::replace(&mut self.file, Arc::new(next));
        self.flusher.send(Flush::Sync(full)).ok().context("a segment cannot be flushed")
    }
}

#[allow(unsafe_code, reason = "neither nix nor rustix has sync_file_range")]
fn flush(job: Flush) -> Result<()> {
    match job {
        Flush::WriteBack(file, range) => {
            for start in range.step_by(WRITE_BACK_STEP_BYTES as usize) {
                let (start, len) = (start.try_into()?, WRITE_BACK_STEP_BYTES.into());
                // SAFETY: the call takes no pointers, and `file` keeps the descriptor open.
                unsafe { sync_file_range(file.as_raw_fd(), start, len, SYNC_FILE_RANGE_WRITE) };
                std::thread::yield_now();
            }
        }
        Flush::Sync(file) => file.sync_data()?,
    }
    Ok(())
}

fn remove((path, expired_at): (PathBuf, Instant)) -> Result<()> {
    std::thread::sleep(DELETION_DELAY.saturating_sub(expired_at.elapsed()));
    Ok(fs::remove_file(path)?)
}

fn segment_path(dir: &Path, segment: u64) -> PathBuf {
    dir.join(format!("{segment}.log"))
}
