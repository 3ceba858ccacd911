//! State of files and names in memory and on the medium, and the way of unsynced changes from one to the
//! other.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;

const SECTOR: usize = 512;

/// A change of a file's bytes that is not synced.
#[derive(Debug, Clone)]
pub(super) enum Change {
    Write {
        offset: usize,
        bytes: Vec<u8>,
    },
    Len(usize),
    /// a length that a failed sync has left over: the file system tries it again, and memory has it
    LenAgain(usize),
}

/// A change of a name that is not synced.
#[derive(Debug, Clone)]
pub(super) enum Naming {
    Link(OsString, u64),
    Rename(OsString, OsString),
    Unlink(OsString),
}

/// The bytes of a file. Zeros at its end, which are reserved ahead of what is written, take no room here.
#[derive(Debug, Clone, Default)]
pub(super) struct Contents {
    written: Vec<u8>,
    len: usize,
}

impl Contents {
    pub(super) fn len(&self) -> usize {
        self.len
    }

    fn set_len(&mut self, len: usize) {
        self.written.truncate(len);
        self.len = len;
    }

    fn write(&mut self, offset: usize, bytes: &[u8]) {
        let end = offset + bytes.len();
        if self.written.len() < end {
            self.written.resize(end, 0);
        }
        self.written[offset..end].copy_from_slice(bytes);
        self.len = self.len.max(end);
    }

    /// Takes over what another one has between these places.
    fn copy(&mut self, from: &Self, begin: usize, end: usize) {
        let there = from.written.len().clamp(begin, end);
        self.write(begin, from.written.get(begin..there).unwrap_or_default());
        let old = self.written.len().min(end);
        if there < old {
            self.written[there..old].fill(0);
        }
        self.len = self.len.max(end);
    }

    pub(super) fn read(&self, offset: usize, buf: &mut [u8]) -> usize {
        let n = self.len.saturating_sub(offset).min(buf.len());
        let written = self.written.get(offset..).unwrap_or_default();
        let there = written.len().min(n);
        buf[..there].copy_from_slice(&written[..there]);
        buf[there..n].fill(0);
        n
    }

    pub(super) fn flip_bit(&mut self, offset: usize, bit: u8) {
        if offset < self.len {
            if self.written.len() <= offset {
                self.written.resize(offset + 1, 0);
            }
            self.written[offset] ^= 1 << (bit % 8);
        }
    }

    /// Without the zeros at its end.
    pub(super) fn used(&self) -> &[u8] {
        let end = self.written.iter().rposition(|&byte| byte != 0);
        &self.written[..end.map_or(0, |last| last + 1)]
    }

    pub(super) fn to_vec(&self) -> Vec<u8> {
        let mut bytes = self.written.clone();
        bytes.resize(self.len, 0);
        bytes
    }

    fn assign(&mut self, other: &Self) {
        self.written.clone_from(&other.written);
        self.len = other.len;
    }
}

#[derive(Debug, Clone, Default)]
pub(super) struct Inode {
    /// as a running process sees it
    pub(super) live: Contents,
    /// the same without what is not synced
    pub(super) clean: Contents,
    /// as the medium has it
    pub(super) durable: Contents,
    pub(super) unsynced: Vec<Change>,
}

/// Whole paths, which compare more quickly as plain bytes than as paths.
pub(super) type Names = BTreeMap<OsString, u64>;

impl Inode {
    /// The oldest change that is not synced comes to the medium, as far as `keep` says: how many of its
    /// sectors, of how many.
    pub(super) fn write_out(
        &mut self,
        change: &Change,
        mut keep: impl FnMut() -> bool,
    ) -> (usize, usize) {
        if !matches!(change, Change::LenAgain(_)) {
            change.apply(&mut self.clean);
        }
        let (mut kept, mut all) = (0, 0);
        match change {
            Change::Len(_) | Change::LenAgain(_) => {
                all = 1;
                if keep() {
                    kept = 1;
                    change.apply(&mut self.durable);
                }
            }
            Change::Write { offset, bytes } => {
                let end = offset + bytes.len();
                let mut at = *offset;
                while at < end {
                    let begin = at / SECTOR * SECTOR;
                    let next = end.min(begin + SECTOR);
                    all += 1;
                    if keep() {
                        kept += 1;
                        let len = next.max(self.durable.len());
                        let until = len.min(begin + SECTOR).min(self.clean.len());
                        self.durable.copy(&self.clean, begin, until);
                    }
                    at = next;
                }
            }
        }
        (kept, all)
    }

    pub(super) fn unsynced_writes(&self) -> usize {
        let is_write = |change: &&Change| matches!(change, Change::Write { .. });
        self.unsynced.iter().filter(is_write).count()
    }

    /// Memory has nothing but what is on the medium.
    pub(super) fn read_again(&mut self) {
        self.live.assign(&self.durable);
        self.clean.assign(&self.durable);
    }
}

impl Naming {
    pub(super) fn is_in(&self, dir: &Path) -> bool {
        let (Self::Link(path, _) | Self::Rename(_, path) | Self::Unlink(path)) = self;
        Path::new(path).parent() == Some(dir)
    }

    pub(super) fn apply(self, names: &mut Names) {
        match self {
            Self::Link(path, inode) => {
                names.insert(path, inode);
            }
            Self::Rename(from, to) => {
                if let Some(inode) = names.remove(&from) {
                    names.insert(to, inode);
                }
            }
            Self::Unlink(path) => {
                names.remove(&path);
            }
        }
    }
}

impl Change {
    pub(super) fn apply(&self, to: &mut Contents) {
        match self {
            Self::Write { offset, bytes } => to.write(*offset, bytes),
            Self::Len(len) | Self::LenAgain(len) => to.set_len(*len),
        }
    }
}
