//! The rule by which a disk is full. Both servers, their status pages and the doctor use it, so all name the same amount.

use std::fmt;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use nix::sys::statvfs::statvfs;
use proto::kafka::extensions::tags;
use proto::kafka::messages::describe_log_dirs::DescribeLogDirsResult;
use proto::kafka::types::TaggedField;

/// Messages use the decimal unit, so an amount that must be free is also enough when it is read as MiB.
const MB: u64 = 1_000_000;
/// Default of the free space that a server keeps for the work that frees more. It is small, because Apache's servers work
/// until the last byte.
const DEFAULT_MIN_FREE_BYTES: u64 = 32 * MB;
/// A small disk keeps one part in `MIN_FREE_PART` instead.
const MIN_FREE_PART: u64 = 50;
/// Enough for a new segment and the checkpoints.
const MIN_FREE_INODES: u64 = 16;
/// Time for which a full disk must have room before it no longer counts as full.
const SETTLE_TIME: Duration = Duration::from_secs(10);

/// Size and free space of a file system, for this process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Volume {
    pub total_bytes: u64,
    pub free_bytes: u64,
    /// `None`: the file system has no limit
    pub free_inodes: Option<u64>,
}

impl Volume {
    /// Reads the volume that holds `path`.
    #[allow(clippy::unnecessary_cast, reason = "the types differ between platforms")]
    pub fn read(path: &Path) -> io::Result<Self> {
        let stat = statvfs(path)?;
        let bytes = |blocks: u64| blocks.saturating_mul(stat.fragment_size() as u64);
        Ok(Self {
            total_bytes: bytes(stat.blocks() as u64),
            free_bytes: bytes(stat.blocks_available() as u64),
            free_inodes: (stat.files() > 0).then_some(stat.files_available() as u64),
        })
    }

    /// Returns the free bytes below which this volume is full. `configured` is the value of the server's key.
    pub fn min_free_bytes(&self, configured: Option<u64>) -> u64 {
        configured.unwrap_or(DEFAULT_MIN_FREE_BYTES.min(self.total_bytes / MIN_FREE_PART))
    }

    /// Returns `None` if this volume has room.
    pub fn shortage(&self, configured: Option<u64>) -> Option<Shortage> {
        let min_free = self.min_free_bytes(configured);
        let needs_bytes = self.free_bytes < min_free;
        let needs_inodes = self.free_inodes.is_some_and(|free| free < MIN_FREE_INODES);
        match (needs_bytes, needs_inodes) {
            (true, true) => Some(Shortage::BytesAndInodes(min_free)),
            (true, false) => Some(Shortage::Bytes(min_free)),
            (false, true) => Some(Shortage::Inodes),
            (false, false) => None,
        }
    }
}

/// The resource that a full disk is short of, with the free bytes that end the state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shortage {
    Bytes(u64),
    Inodes,
    BytesAndInodes(u64),
    /// a broker of another version reports it in other words
    Unknown,
}

impl Shortage {
    /// The command that shows the resource.
    pub fn command(self) -> &'static str {
        if self.needs_inodes() { "df -i" } else { "df -h" }
    }

    pub fn needs_inodes(self) -> bool {
        matches!(self, Self::Inodes | Self::BytesAndInodes(_))
    }

    /// Adds this shortage to a broker's description of its log directory.
    pub fn add_to(self, dir: &mut DescribeLogDirsResult) {
        dir.unknown_tags
            .insert(TaggedField { tag: tags::DISK_SHORTAGE, data: self.to_string().into() });
    }

    /// Returns the shortage that a broker reports for its log directory.
    pub fn reported_in(dir: &DescribeLogDirsResult) -> Option<Self> {
        let mut fields = dir.unknown_tags.as_slice().iter();
        let field = fields.find(|field| field.tag == tags::DISK_SHORTAGE)?;
        Some(Self::parse(&String::from_utf8_lossy(&field.data)).unwrap_or(Self::Unknown))
    }

    /// Reads the text of `Display`, which is all that brokers send.
    fn parse(text: &str) -> Option<Self> {
        let bytes = |megabytes: &str| Some(megabytes.parse::<u64>().ok()?.saturating_mul(MB));
        let words: Vec<&str> = text.split(' ').collect();
        match words[..] {
            [size, "MB", "and", _, "inodes", ..] => bytes(size).map(Self::BytesAndInodes),
            [size, "MB", ..] => bytes(size).map(Self::Bytes),
            [_, "inodes", ..] => Some(Self::Inodes),
            _ => None,
        }
    }
}

impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // rounded up, so that the named amount is enough
        let size = |bytes: u64| format!("{} MB", bytes.div_ceil(MB));
        match *self {
            Self::Bytes(bytes) => write!(f, "{}", size(bytes))?,
            Self::Unknown => f.write_str("more space")?,
            Self::Inodes => write!(f, "{MIN_FREE_INODES} inodes")?,
            Self::BytesAndInodes(bytes) => {
                write!(f, "{} and {MIN_FREE_INODES} inodes", size(bytes))?;
            }
        }
        write!(f, " must be free for {} s", SETTLE_TIME.as_secs())
    }
}

/// Formats bytes in the unit of a [`Shortage`], rounded down.
pub fn format_megabytes(bytes: u64) -> String {
    format!("{}.{} MB", bytes / MB, bytes % MB / (MB / 10))
}

/// State of one disk. It is full at the first shortage, and until it has had none for `SETTLE_TIME`.
#[derive(Debug, Default)]
pub struct DiskState {
    shortage: Option<Shortage>,
    has_room_since: Option<Instant>,
}

impl DiskState {
    /// Returns the last shortage while the disk counts as full.
    pub fn shortage(&self) -> Option<Shortage> {
        self.shortage
    }

    /// Takes the result of a check. Returns whether [`Self::shortage`] has changed.
    pub fn update(&mut self, found: Option<Shortage>, now: Instant) -> bool {
        let before = self.shortage;
        if found.is_some() {
            self.shortage = found;
            self.has_room_since = None;
        } else if now.duration_since(*self.has_room_since.get_or_insert(now)) >= SETTLE_TIME {
            self.shortage = None;
        }
        self.shortage != before
    }
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "tests")]
mod tests {
    use super::*;

    fn volume(free_bytes: u64, total_bytes: u64, free_inodes: Option<u64>) -> Volume {
        Volume { total_bytes, free_bytes, free_inodes }
    }

    #[test]
    fn default_accepts_disks_on_which_apache_works() {
        for (free, total) in [(400, 25_000), (100, 32_000), (120_000, 4_000_000), (2, 64)] {
            assert_eq!(volume(free * MB, total * MB, None).shortage(None), None);
        }
    }

    #[test]
    fn shortage_names_the_amount_that_ends_it() {
        let text = |free, inodes, configured| {
            let shortage = volume(free, 1 << 40, inodes).shortage(configured);
            shortage.map(|shortage| shortage.to_string())
        };
        assert_eq!(text(32 * MB, Some(16), None), None);
        for (free, inodes, configured, expected) in [
            (32 * MB - 1, None, None, "32 MB"),
            (MB, None, Some(10_000_000), "10 MB"),
            (4 * MB, None, Some(4 << 20), "5 MB"),
            (0, None, Some(1), "1 MB"),
            (32 * MB, Some(15), None, "16 inodes"),
            (0, Some(0), None, "32 MB and 16 inodes"),
        ] {
            let expected = format!("{expected} must be free for 10 s");
            assert_eq!(text(free, inodes, configured), Some(expected));
        }
    }

    #[test]
    fn reported_shortage_is_read_back() {
        for shortage in [
            Shortage::Bytes(32 * MB),
            Shortage::Inodes,
            Shortage::BytesAndInodes(MB),
            Shortage::Unknown,
        ] {
            let mut dir = DescribeLogDirsResult::default();
            assert_eq!(Shortage::reported_in(&dir), None);
            shortage.add_to(&mut dir);
            assert_eq!(Shortage::reported_in(&dir), Some(shortage));
        }
    }

    #[test]
    fn free_space_is_rounded_down() {
        assert_eq!(format_megabytes(4 * MB - 1), "3.9 MB");
    }

    #[test]
    fn disk_is_full_until_it_has_had_room_for_ten_seconds() {
        let mut state = DiskState::default();
        let start = Instant::now();
        let mut is_full = |is_short: bool, seconds| {
            let now = start + Duration::from_secs(seconds);
            state.update(is_short.then_some(Shortage::Inodes), now);
            state.shortage().is_some()
        };
        assert!(!is_full(false, 0));
        assert!(is_full(true, 20));
        assert!(is_full(false, 21));
        assert!(is_full(true, 25));
        assert!(is_full(false, 30));
        assert!(is_full(false, 39));
        assert!(!is_full(false, 40));
    }
}
