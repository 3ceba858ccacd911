//! `currentEpoch` and `acceptedEpoch`: a decimal number in a text file next to the snapshots (Java:
//! `QuorumPeer.readLongFromFile`, `writeLongToFile`).

use std::io;
use std::path::{Path, PathBuf};

use super::disk::{Disk, read_small, remove_durably, replace_small};
use super::error::StoreError;
use crate::ids::{Epoch, Zxid};

/// One of the two files that hold an epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum EpochFile {
    /// of the leader whose history this server has
    Current,
    /// the newest that this server has promised itself to
    Accepted,
}

impl EpochFile {
    pub fn file_name(self) -> &'static str {
        match self {
            Self::Current => "currentEpoch",
            Self::Accepted => "acceptedEpoch",
        }
    }
}

/// The last one that can be led: a zxid has 31 bits for it.
pub const MAX_EPOCH: Epoch = Epoch(i32::MAX as i64 - 1);

/// There must be a later one: with any other number a server could neither lead nor follow.
const VALID_EPOCHS: std::ops::Range<Epoch> = Epoch(0)..MAX_EPOCH;

/// `None` when the file is not there.
pub fn read(disk: &dyn Disk, dir: &Path, file: EpochFile) -> Result<Option<Epoch>, StoreError> {
    read_file(disk, dir.join(file.file_name()))
}

/// Reads the `currentEpoch.tmp` of a Java server that died during a change of the epoch.
pub fn read_unfinished(
    disk: &dyn Disk,
    dir: &Path,
    file: EpochFile,
) -> Result<Option<Epoch>, StoreError> {
    read_file(disk, dir.join(format!("{}.tmp", file.file_name())))
}

/// Whether ZooKeeper 3.4 died while it changed the epoch (its file `updatingEpoch`).
pub fn was_updating(disk: &dyn Disk, dir: &Path) -> Result<bool, StoreError> {
    let path = dir.join("updatingEpoch");
    disk.exists(&path).map_err(StoreError::io("look for", &path))
}

fn read_file(disk: &dyn Disk, path: PathBuf) -> Result<Option<Epoch>, StoreError> {
    let bytes = match read_small(disk, &path, 4096) {
        Ok(bytes) => bytes,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(e) => return Err(StoreError::io("read", &path)(e)),
    };
    let text = String::from_utf8_lossy(&bytes);
    match text.lines().next().unwrap_or_default().trim().parse().map(Epoch) {
        Ok(epoch) if VALID_EPOCHS.contains(&epoch) => Ok(Some(epoch)),
        _ => Err(StoreError::BadEpoch { text: text.into_owned(), path }),
    }
}

/// Replaces the file: afterwards it holds this number, whatever happens; before, the old one.
pub fn write(disk: &dyn Disk, dir: &Path, file: EpochFile, value: Epoch) -> Result<(), StoreError> {
    write_file(disk, dir, file.file_name(), value)
}

/// Writes the file by which a start accepts transactions of a later epoch than `currentEpoch`, here
/// and in Java: `currentEpoch.tmp`. It goes out of use when `currentEpoch` catches up.
pub fn write_unfinished(disk: &dyn Disk, dir: &Path, value: Epoch) -> Result<(), StoreError> {
    write_file(disk, dir, UNFINISHED, value)
}

const UNFINISHED: &str = "currentEpoch.tmp";

/// Removes `currentEpoch`. Until it is written again, a start uses the epoch of the last transaction.
pub fn remove_current(disk: &dyn Disk, dir: &Path) -> Result<(), StoreError> {
    remove_durably(disk, dir, EpochFile::Current.file_name())
}

fn write_file(disk: &dyn Disk, dir: &Path, name: &str, value: Epoch) -> Result<(), StoreError> {
    replace_small(disk, dir, name, value.to_string().as_bytes())
}

/// Both epochs of a server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Epochs {
    pub current: Epoch,
    pub accepted: Epoch,
    /// Notes for the operator about files that were missing and have been created.
    pub notes: Vec<String>,
}

/// Loads the epochs of an ensemble's server whose last transaction is `last` (Java:
/// `QuorumPeer.loadDataBase`). Makes the files where they are missing.
pub fn load(disk: &dyn Disk, dir: &Path, last: Zxid) -> Result<Epochs, StoreError> {
    let mut notes = Vec::new();
    // -1: this server has nothing, and trusts nothing
    let of_last = last.max(Zxid::ZERO).epoch();
    let mut current = match read(disk, dir, EpochFile::Current)? {
        Some(current) => current,
        None => {
            write(disk, dir, EpochFile::Current, of_last)?;
            let unfinished = dir.join(UNFINISHED);
            if disk.exists(&unfinished).map_err(StoreError::io("look for", &unfinished))? {
                notes.push(interrupted_sync_message(of_last));
            } else if last > Zxid::ZERO {
                notes.push(missing_file_message(EpochFile::Current, of_last));
            }
            of_last
        }
    };

    // The log is ahead of the epoch. Only an interrupted synchronisation explains that, and it leaves a file behind.
    if of_last > current {
        match read_unfinished(disk, dir, EpochFile::Current) {
            // Java takes the file's number, but the history of that epoch may not have arrived. The file may also be torn.
            Ok(Some(_)) | Err(StoreError::BadEpoch { .. }) => {}
            Ok(None) if was_updating(disk, dir)? => {}
            Ok(None) => {
                return Err(StoreError::OldEpoch { dir: dir.to_owned(), current, last });
            }
            Err(error) => return Err(error),
        }
        write(disk, dir, EpochFile::Current, of_last)?;
        notes.push(interrupted_sync_message(of_last));
        current = of_last;
    }

    let accepted = match read(disk, dir, EpochFile::Accepted)? {
        Some(accepted) => accepted,
        None => {
            let value = of_last.max(current);
            write(disk, dir, EpochFile::Accepted, value)?;
            // nothing is missing in a new folder
            if last > Zxid::ZERO {
                notes.push(missing_file_message(EpochFile::Accepted, value));
            }
            value
        }
    };

    if accepted >= current {
        return Ok(Epochs { current, accepted, notes });
    }

    // A Java server that could not rename its file has gone on with the new epoch in memory.
    match read_unfinished(disk, dir, EpochFile::Accepted) {
        Ok(Some(accepted)) if accepted >= current => {
            write(disk, dir, EpochFile::Accepted, accepted)?;
            notes.push(format!("Took the accepted epoch {accepted} from acceptedEpoch.tmp"));
            Ok(Epochs { current, accepted, notes })
        }
        _ => Err(StoreError::OldAcceptedEpoch { dir: dir.to_owned(), current, accepted }),
    }
}

fn interrupted_sync_message(value: Epoch) -> String {
    format!(
        "The server ended while it got transactions of a new epoch, before it had noted the epoch. Setting \
         current epoch to {value}."
    )
}

fn missing_file_message(file: EpochFile, value: Epoch) -> String {
    format!(
        "{} not found! Creating with a reasonable default of {value}. This should only happen when you \
         are upgrading your installation",
        file.file_name()
    )
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::super::real::RealDisk;
    use super::*;

    #[test]
    fn an_epoch_is_replaced_whole() {
        let dir = tempfile::tempdir().unwrap();
        let get = || read(&RealDisk, dir.path(), EpochFile::Current);
        assert_eq!(get().unwrap(), None);
        for value in [Epoch(0), Epoch(7), MAX_EPOCH.offset(-1)] {
            write(&RealDisk, dir.path(), EpochFile::Current, value).unwrap();
            assert_eq!(get().unwrap(), Some(value));
        }
        // Java's println and printf forms
        std::fs::write(dir.path().join("currentEpoch"), "12\n").unwrap();
        assert_eq!(get().unwrap(), Some(Epoch(12)));
        // No leader takes a server that has accepted 2147483646: there is no epoch after it.
        for text in ["", "twelve", "-5", "2147483646", "99999999999999999999"] {
            std::fs::write(dir.path().join("currentEpoch"), text).unwrap();
            assert_matches!(get(), Err(StoreError::BadEpoch { .. }), "{text}");
        }
    }

    fn found(dir: &Path, last: i64) -> Result<(i64, i64), StoreError> {
        load(&RealDisk, dir, Zxid(last)).map(|e| (e.current.0, e.accepted.0))
    }

    #[test]
    fn missing_files_follow_from_the_last_transaction() {
        let dir = tempfile::tempdir().unwrap();
        let new = tempfile::tempdir().unwrap();
        let fresh = load(&RealDisk, new.path(), Zxid(0)).unwrap();
        assert_eq!(fresh, Epochs::default(), "nothing to report");
        assert_eq!(found(dir.path(), 0x3_0000_0007).unwrap(), (3, 3));
        assert_eq!(read(&RealDisk, dir.path(), EpochFile::Accepted).unwrap(), Some(Epoch(3)));
        std::fs::remove_file(dir.path().join("acceptedEpoch")).unwrap();
        std::fs::write(dir.path().join("currentEpoch"), "5").unwrap();
        assert_eq!(found(dir.path(), 0x3_0000_0007).unwrap(), (5, 5));
    }

    #[test]
    fn numbers_that_messages_name_let_the_server_start() {
        let dir = tempfile::tempdir().unwrap();
        let put = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
        let last = 0x1a_0000_0001;
        put("currentEpoch", "1");
        put("acceptedEpoch", "1");
        for file in ["currentEpoch", "acceptedEpoch"] {
            let message = found(dir.path(), last).unwrap_err().to_string();
            assert!(message.contains(&format!("write 26 into the file {file}")), "{message}");
            put(file, "26");
        }
        assert_eq!(found(dir.path(), last).unwrap(), (26, 26));
    }

    #[test]
    fn a_transaction_of_a_later_epoch_needs_a_note_of_it() {
        let dir = tempfile::tempdir().unwrap();
        let put = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
        put("currentEpoch", "1");
        put("acceptedEpoch", "4");
        let last = 0x2_0000_0001;
        assert_matches!(found(dir.path(), last), Err(StoreError::OldEpoch { .. }));
        write_unfinished(&RealDisk, dir.path(), Epoch(2)).unwrap();
        assert_eq!(found(dir.path(), last).unwrap(), (2, 4));
        put("currentEpoch", "1");
        put("currentEpoch.tmp", "");
        assert_eq!(found(dir.path(), last).unwrap(), (2, 4));
        put("currentEpoch", "1");
        std::fs::remove_file(dir.path().join("currentEpoch.tmp")).unwrap();
        put("updatingEpoch", "");
        assert_eq!(found(dir.path(), last).unwrap(), (2, 4));
        put("acceptedEpoch", "1");
        assert_matches!(found(dir.path(), last), Err(StoreError::OldAcceptedEpoch { .. }));
        put("acceptedEpoch.tmp", "3");
        assert_eq!(found(dir.path(), last).unwrap(), (2, 3));
    }
}
