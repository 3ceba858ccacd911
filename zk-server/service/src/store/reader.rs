//! The transaction log, read (Java: `FileTxnLog.FileTxnIterator`).
//!
//! Java takes whatever does not parse for the end of a file, and fails on a wrong checksum. We
//! look closer: zeros to the end are the end; anything else is [`Damage`], and the caller decides
//! whether a power cut explains it.

use std::path::{Path, PathBuf};

use proto::jute::Jute;
use proto::zk::OpCode;
use proto::zk::txn::TxnHeader;
use simd_adler32::adler32;

use super::disk::{Access, Disk, DiskFile, clamp_len};
use super::error::StoreError;
use super::record::HEADER_LEN;
use super::reserve::last_nonzero;
use super::txnlog::{END_MARK, FILE_HEADER_LEN, MAGIC, MAX_BATCH_RECORDS, PREFIX_LEN};
use crate::ids::Zxid;

const CHUNK: usize = 1 << 20;
/// The unit that a disk writes whole or not at all.
const SECTOR: u64 = 512;

/// Number of zeros at the start of every record: the checksum field is twice as wide as the checksum.
const ZEROS: u64 = 4;

/// One record of a file.
#[derive(Debug, Clone, Copy)]
pub struct Entry<'a> {
    /// where its checksum stands
    pub offset: u64,
    pub header: TxnHeader,
    /// header, transaction and digest
    pub bytes: &'a [u8],
}

impl Entry<'_> {
    pub fn zxid(&self) -> Zxid {
        Zxid(self.header.zxid)
    }

    /// Where the next record stands.
    pub fn end(&self) -> u64 {
        self.offset + (PREFIX_LEN + self.bytes.len() + 1) as u64
    }
}

/// Reason why a log cannot be read further.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum DamageKind {
    #[error("the file header is cut off")]
    HeaderCutOff,
    #[error("the file header was never written")]
    HeaderUnwritten,
    #[error("this is not a transaction log")]
    NotALog,
    #[error("the file is cut off")]
    FileCutOff,
    #[error("there is no record here, but there are bytes further on")]
    MissingRecord,
    #[error("the record's length is negative")]
    NegativeLength,
    #[error("the record goes on past the end of the file")]
    PastEnd,
    #[error("the record is too short for a transaction")]
    TooShort,
    #[error("the record is too long for a transaction")]
    TooLong,
    #[error("the record's end mark is missing")]
    MissingEndMark,
    #[error("the record's checksum is wrong")]
    WrongChecksum,
}

/// Damage at the place of a record.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Damage {
    pub offset: u64,
    pub why: DamageKind,
}

/// Where [`LogReader::advance`] has arrived.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// at a record: see [`LogReader::entry`]
    Entry,
    /// Nothing but zeros from this offset on.
    End(u64),
    Damaged(Damage),
}

/// Rest of a file behind a damaged place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tail {
    /// where the last byte that is not zero ends
    pub used: u64,
    /// whole records that stand after the damage
    pub records_after: u64,
    /// a sector of the first damaged record was never written
    pub hole: bool,
    /// transactions from the damaged one to the last whole one, at least
    pub transactions: u64,
    /// zeros follow `used`
    pub is_padded: bool,
}

impl Tail {
    /// Whether all of it may be of one batch that was never synced.
    pub fn fits_one_batch(&self) -> bool {
        self.transactions <= MAX_BATCH_RECORDS
    }
}

#[derive(Debug)]
pub struct LogReader {
    path: PathBuf,
    file: Box<dyn DiskFile>,
    len: u64,
    /// where the next record stands
    offset: u64,
    /// offset, length and header of the record that was read last
    current: (u64, usize, TxnHeader),
    buf: Vec<u8>,
    buf_at: u64,
    buf_len: usize,
    /// a longer record is damaged, and is not read into memory
    pub(super) max_record_bytes: usize,
}

impl LogReader {
    /// Opens a file at its first record. The error is inner when the header is not whole.
    pub fn open(disk: &dyn Disk, path: &Path) -> Result<Result<Self, Damage>, StoreError> {
        Self::open_unchecked(disk, path)?.check_header()
    }

    /// Opens a file whatever its header is, for [`Self::inspect_tail`].
    pub fn open_unchecked(disk: &dyn Disk, path: &Path) -> Result<Self, StoreError> {
        let file = disk.open(path, Access::Read).map_err(StoreError::io("open", path))?;
        let len = file.size().map_err(StoreError::io("read", path))?;
        Ok(Self {
            path: path.to_owned(),
            file,
            len,
            offset: FILE_HEADER_LEN as u64,
            current: (0, 0, TxnHeader::default()),
            buf: Vec::new(),
            buf_at: 0,
            buf_len: 0,
            max_record_bytes: usize::MAX,
        })
    }

    fn check_header(mut self) -> Result<Result<Self, Damage>, StoreError> {
        let damage = |why| Damage { offset: 0, why };
        if self.len < FILE_HEADER_LEN as u64 {
            return Ok(Err(damage(DamageKind::HeaderCutOff)));
        }

        let header = self.bytes_at(0, FILE_HEADER_LEN)?;
        if header.iter().all(|b| *b == 0) {
            return Ok(Err(damage(DamageKind::HeaderUnwritten)));
        }
        if &header[..4] != MAGIC {
            return Ok(Err(damage(DamageKind::NotALog)));
        }
        Ok(Ok(self))
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Version and database id of the file header.
    pub fn file_header(&mut self) -> Result<(i32, i64), StoreError> {
        let header = self.bytes_at(0, FILE_HEADER_LEN)?;
        let mut version = [0; 4];
        let mut dbid = [0; 8];
        version.copy_from_slice(&header[4..8]);
        dbid.copy_from_slice(&header[8..16]);
        Ok((i32::from_be_bytes(version), i64::from_be_bytes(dbid)))
    }

    /// Goes to the next record. After an end or damage it returns the same again.
    pub fn advance(&mut self) -> Result<Step, StoreError> {
        let offset = self.offset;
        let damaged = |why| Ok(Step::Damaged(Damage { offset, why }));
        match self.parse(offset)? {
            Ok(Some(len)) => {
                let bytes = self.bytes_at(offset + PREFIX_LEN as u64, len)?;
                let Ok(header) = TxnHeader::from_bytes(bytes) else {
                    return damaged(DamageKind::TooShort);
                };
                self.current = (offset, len, header);
                self.offset = offset + (PREFIX_LEN + len + 1) as u64;
                Ok(Step::Entry)
            }
            Ok(None) if self.end_of_nonzero(offset)? == offset => Ok(Step::End(offset)),
            Ok(None) => damaged(DamageKind::MissingRecord),
            Err(why) => damaged(why),
        }
    }

    /// The record that [`Self::advance`] has arrived at.
    pub fn entry(&self) -> Entry<'_> {
        let (offset, len, header) = self.current;
        // `advance` has brought it into the buffer, and nothing else reads before the next one
        let start = (offset + PREFIX_LEN as u64 - self.buf_at) as usize;
        Entry { offset, header, bytes: &self.buf[start..start + len] }
    }

    /// Judges what stands at `offset`: the length of a whole record, nothing, or why it is damaged.
    fn parse(&mut self, offset: u64) -> Result<Result<Option<usize>, DamageKind>, StoreError> {
        let left = self.len.saturating_sub(offset);
        if left < PREFIX_LEN as u64 {
            return Ok(Ok(None));
        }

        let (crc, len) = read_prefix(self.bytes_at(offset, PREFIX_LEN)?);
        if len == 0 {
            return Ok(Ok(None));
        }
        let Ok(len) = usize::try_from(len) else {
            return Ok(Err(DamageKind::NegativeLength));
        };
        if (len as u64) >= left - PREFIX_LEN as u64 {
            return Ok(Err(DamageKind::PastEnd));
        }
        if len < HEADER_LEN {
            return Ok(Err(DamageKind::TooShort));
        }

        if len > self.max_record_bytes {
            return Ok(Err(DamageKind::TooLong));
        }

        let body = self.bytes_at(offset + PREFIX_LEN as u64, len + 1)?;
        if body[len] != END_MARK {
            return Ok(Err(DamageKind::MissingEndMark));
        }
        if u64::from(adler32(&&body[..len])) != crc {
            return Ok(Err(DamageKind::WrongChecksum));
        }
        Ok(Ok(Some(len)))
    }

    /// Searches the rest of the file, byte by byte, for whole records after the damage. `last_good` is the last transaction before it.
    pub fn inspect_tail(&mut self, damage: Damage, last_good: Zxid) -> Result<Tail, StoreError> {
        let from = damage.offset;
        let used = self.end_of_nonzero(from)?;
        let mut records_after = 0;
        let mut span = 0;
        let mut damaged_end = used;
        let mut hole_search_end = used;
        let mut at = from + 1;

        while at + ((PREFIX_LEN + HEADER_LEN) as u64) < used {
            match self.record_at(at, last_good)? {
                Some((len, zxid)) => {
                    if Zxid(zxid).epoch() == last_good.epoch() {
                        span = zxid.abs_diff(last_good.0);
                    }
                    if records_after == 0 {
                        damaged_end = at;
                        // An unwritten sector may end within the zeros with which this record begins. Its checksum may add some.
                        let prefix = self.bytes_at(at, PREFIX_LEN)?;
                        let zeros = prefix.iter().take_while(|byte| **byte == 0).count();
                        hole_search_end = at + zeros as u64;
                    }
                    records_after += 1;
                    at += (PREFIX_LEN + len + 1) as u64;
                }
                None => at += 1,
            }
        }

        Ok(Tail {
            used,
            records_after,
            hole: self.has_hole(from, hole_search_end)?
                && !self.has_flipped_bit(from, damaged_end)?,
            transactions: span.max(records_after + 1),
            is_padded: used < self.len,
        })
    }

    /// Whether the damaged record was once written completely, and its body, length or end mark has changed since. A power cut
    /// does not explain that: it leaves sectors out, but never changes one.
    pub fn was_record_complete(&mut self, damage: Damage, tail: &Tail) -> Result<bool, StoreError> {
        let body = damage.offset + PREFIX_LEN as u64;
        if body >= tail.used {
            return Ok(false);
        }

        let (crc, len) = read_prefix(self.bytes_at(damage.offset, PREFIX_LEN)?);
        let Ok(rest) = usize::try_from(tail.used - body) else {
            return Ok(false);
        };

        let bytes = self.bytes_at(body, rest)?;
        let sound = |bytes: &[u8]| u64::from(adler32(&bytes)) == crc;
        let claimed = usize::try_from(len).ok().filter(|&len| len < bytes.len());
        if let Some(len) = claimed.filter(|&len| len >= HEADER_LEN) {
            let mark = bytes[len];
            if mark == END_MARK || mark != 0 && sound(&bytes[..len]) {
                return Ok(true);
            }
        }

        // The length itself may be damaged, so the rest of the file is tried as one record.
        let (&last, rest) = bytes.split_last().unwrap_or((&0, bytes));
        Ok(last == END_MARK && sound(rest))
    }

    /// Returns the right checksum of a whole record, if the stored one lacks only one bit and an unwritten sector explains that.
    pub(super) fn find_torn_checksum(&mut self, damage: Damage) -> Result<Option<u64>, StoreError> {
        let in_first_sector = (SECTOR - damage.offset % SECTOR) as usize;
        if damage.why != DamageKind::WrongChecksum || in_first_sector > size_of::<u64>() {
            return Ok(None);
        }

        // The scan has checked the length, but a failing disk can return other bytes now.
        let (stored, len) = read_prefix(self.bytes_at(damage.offset, PREFIX_LEN)?);
        let body_at = damage.offset + PREFIX_LEN as u64;
        let fits = |len: &usize| body_at + (*len as u64) < self.len;
        let Some(len) = usize::try_from(len).ok().filter(fits) else {
            return Ok(None);
        };

        let body = self.bytes_at(body_at, len)?;
        let actual = u64::from(adler32(&body));

        let mut torn = actual.to_be_bytes();
        torn[..in_first_sector].fill(0);
        let is_explained = stored == u64::from_be_bytes(torn);
        Ok((is_explained && (stored ^ actual).is_power_of_two()).then_some(actual))
    }

    /// The length and zxid of a record that begins exactly at `at`, if one does.
    fn record_at(&mut self, at: u64, last_good: Zxid) -> Result<Option<(usize, i64)>, StoreError> {
        let head = self.bytes_at(at, PREFIX_LEN + HEADER_LEN)?;
        // cheap tests first: an adler32 is never 0 and has 32 bits
        if head[..4] != [0; 4] || head[4..8] == [0; 4] {
            return Ok(None);
        }
        let zxid = match TxnHeader::from_bytes(&head[PREFIX_LEN..]) {
            Ok(h) if h.zxid > last_good.0 && OpCode::from_code(h.op).is_some() => h.zxid,
            _ => return Ok(None),
        };
        Ok(self.parse(at)?.ok().flatten().map(|len| (len, zxid)))
    }

    /// Whether a sector between the two places was reserved and never written: one of zeros, or
    /// zeros from the first place to where its sector ends. (Those of a record's beginning prove nothing.)
    fn has_hole(&mut self, from: u64, to: u64) -> Result<bool, StoreError> {
        let mut at = from.next_multiple_of(SECTOR);
        let rest = (at.min(to) - from) as usize;
        if rest as u64 > ZEROS && self.bytes_at(from, rest)?.iter().all(|b| *b == 0) {
            return Ok(true);
        }

        while at + SECTOR <= to {
            if self.bytes_at(at, SECTOR as usize)?.iter().all(|b| *b == 0) {
                return Ok(true);
            }
            at += SECTOR;
        }
        Ok(false)
    }

    /// Whether the bytes between the two places are one record but for one bit. Its sectors of zeros are data then.
    fn has_flipped_bit(&mut self, from: u64, to: u64) -> Result<bool, StoreError> {
        let len = usize::try_from(to - from).unwrap_or(0);
        if len <= PREFIX_LEN + HEADER_LEN {
            return Ok(false);
        }

        let record = self.bytes_at(from, len)?;
        let (checksum, claimed) = read_prefix(record);
        let body = &record[PREFIX_LEN..len - 1];
        let mark = record[len - 1];

        // The bit may be in the length, the end mark or the checksum.
        let wrong_frame_bits =
            (claimed as u32 ^ body.len() as u32).count_ones() + (mark ^ END_MARK).count_ones();
        let actual = adler32(&body);
        if wrong_frame_bits + (checksum ^ u64::from(actual)).count_ones() == 1 {
            return Ok(true);
        }
        if wrong_frame_bits > 0 {
            return Ok(false);
        }

        // Otherwise it is in the body.
        let written = u32::try_from(checksum).ok();
        let found = written.and_then(|written| find_flipped_bit(body, written, actual));
        // a sector that was never written may have had a single bit set
        Ok(found.is_some_and(|at| {
            let at = PREFIX_LEN + at;
            let in_sector = ((from + at as u64) % SECTOR) as usize;
            let sector = at.saturating_sub(in_sector)..len.min(at + SECTOR as usize - in_sector);
            record[sector].iter().any(|byte| *byte != 0)
        }))
    }

    /// The end of the last non-zero byte after `from`, or `from` if all are zero.
    fn end_of_nonzero(&mut self, from: u64) -> Result<u64, StoreError> {
        let mut used = from;
        let mut at = from;
        while at < self.len {
            let n = clamp_len(CHUNK, self.len - at);
            used = last_nonzero(self.bytes_at(at, n)?).map_or(used, |i| at + i as u64 + 1);
            at += n as u64;
        }
        Ok(used)
    }

    /// `n` bytes from `offset` on, all of them within the file.
    fn bytes_at(&mut self, offset: u64, n: usize) -> Result<&[u8], StoreError> {
        let end = offset + n as u64;
        if offset < self.buf_at || end > self.buf_at + self.buf_len as u64 {
            let want = clamp_len(n.max(CHUNK), self.len - offset);
            if self.buf.len() < want {
                self.buf.resize(want, 0);
            }

            let got = self
                .file
                .read_at(&mut self.buf[..want], offset)
                .map_err(StoreError::io("read", &self.path))?;

            // Reserved zeros that the log's writer has released since.
            self.buf[got..want].fill(0);
            self.buf_at = offset;
            self.buf_len = want;
        }

        let start = (offset - self.buf_at) as usize;
        Ok(&self.buf[start..start + n])
    }
}

/// Finds a byte in which one flipped bit changes the Adler-32 of `body` from `written` to `actual`. The checksum's low half
/// is the sum of all bytes, and its high half weighs each byte by its distance from the end.
fn find_flipped_bit(body: &[u8], written: u32, actual: u32) -> Option<usize> {
    const MODULUS: i64 = 65_521;

    let change = |shift: u32| {
        let half = |sum: u32| i64::from((sum >> shift) & 0xffff);
        (half(actual) - half(written)).rem_euclid(MODULUS)
    };
    let sum = change(0);
    let weighted = change(16);
    let is_set = sum < MODULUS / 2;
    let bit = u8::try_from(if is_set { sum } else { MODULUS - sum }).ok();
    let bit = bit.filter(|bit| bit.is_power_of_two())?;
    (0..body.len()).find(|&at| {
        (body[at] & bit != 0) == is_set && (body.len() - at) as i64 * sum % MODULUS == weighted
    })
}

/// Checksum and length before a record.
pub fn read_prefix(bytes: &[u8]) -> (u64, i32) {
    let mut crc = [0; 8];
    let mut len = [0; 4];
    crc.copy_from_slice(&bytes[..8]);
    len.copy_from_slice(&bytes[8..PREFIX_LEN]);
    (u64::from_be_bytes(crc), i32::from_be_bytes(len))
}
