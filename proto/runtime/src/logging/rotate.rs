//! A log file that is renamed to `NAME.1`, `NAME.2`, ... when it has grown to its limit (log4j's
//! `RollingFileAppender`).

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::process::modes;

#[derive(Debug)]
pub(super) struct RotatingFile {
    path: PathBuf,
    file: File,
    /// The device and the inode of `file`.
    identity: (u64, u64),
    len: u64,
    max_bytes: u64,
    max_files: u32,
    /// lines that could not be written since the last one that was
    lost: u64,
}

impl RotatingFile {
    /// Opens for appending; missing folders are made.
    pub(super) fn open(path: &Path, max_bytes: u64, max_files: u32) -> io::Result<Self> {
        if let Some(dir) = path.parent().filter(|dir| !dir.as_os_str().is_empty()) {
            std::fs::create_dir_all(dir)?;
        }

        let file = append(path)?;
        let opened = file.metadata()?;
        Ok(Self {
            identity: (opened.dev(), opened.ino()),
            len: opened.len(),
            path: path.to_owned(),
            file,
            max_bytes,
            max_files,
            lost: 0,
        })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Writes a line. An error is given for the first of several lines that are lost, and the file gets their
    /// number once it takes lines again.
    pub(super) fn write(&mut self, line: &[u8]) -> io::Result<()> {
        // logrotate or a cleaning job may have taken the file away. If no new one can be opened, the former one gets the line.
        let is_at_path =
            self.path.metadata().is_ok_and(|found| (found.dev(), found.ino()) == self.identity);
        if !is_at_path {
            let _ = self.reopen();
        }

        let size = u64::try_from(line.len()).unwrap_or(u64::MAX);
        let mut result = Ok(());
        if self.len > 0 && self.len.saturating_add(size) > self.max_bytes {
            result = self.rotate();
            if result.is_err() {
                // Not with every line: what was renamed already would be renamed on and on, and go.
                self.len = 0;
            }
        }

        match self.write_line(line) {
            Ok(()) => {
                self.len += size;
                result
            }
            Err(error) => {
                self.lost += 1;
                if self.lost == 1 { Err(error) } else { Ok(()) }
            }
        }
    }

    fn write_line(&mut self, line: &[u8]) -> io::Result<()> {
        if self.lost > 0 {
            // The first of them may be there in part.
            let note = format!("\n{} lines could not be written here\n", self.lost);
            self.file.write_all(note.as_bytes())?;
            self.lost = 0;
        }
        self.file.write_all(line)
    }

    fn rotate(&mut self) -> io::Result<()> {
        for number in (1..=self.max_files).rev() {
            let from = match number {
                1 => self.path.clone(),
                _ => self.numbered_path(number - 1),
            };
            match std::fs::rename(&from, self.numbered_path(number)) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }

        if self.max_files == 0 {
            std::fs::remove_file(&self.path)?;
        }

        self.reopen()
    }

    /// Opens the file that the path names now. A folder that the owner has removed stays removed.
    fn reopen(&mut self) -> io::Result<()> {
        let is_new = !self.path.exists();
        let former = std::mem::replace(&mut self.file, append(&self.path)?);
        // A server closes its umask after it has opened the first file. Programs that collect logs must read the later ones too.
        if is_new && let Ok(former) = former.metadata() {
            modes::copy_rights(&self.file, &former);
        }

        let opened = self.file.metadata()?;
        self.identity = (opened.dev(), opened.ino());
        self.len = opened.len();
        Ok(())
    }

    fn numbered_path(&self, number: u32) -> PathBuf {
        let mut name = self.path.clone().into_os_string();
        name.push(format!(".{number}"));
        PathBuf::from(name)
    }
}

fn append(path: &Path) -> io::Result<File> {
    OpenOptions::new().create(true).append(true).open(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_files_move_on_and_the_oldest_goes() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("logs/server.log");
        let mut file = RotatingFile::open(&path, 10, 2).unwrap();
        for line in ["one...\n", "two...\n", "three.\n", "four..\n"] {
            file.write(line.as_bytes()).unwrap();
        }
        let read = |name: &str| std::fs::read_to_string(dir.path().join("logs").join(name)).ok();
        assert_eq!(read("server.log").as_deref(), Some("four..\n"));
        assert_eq!(read("server.log.1").as_deref(), Some("three.\n"));
        assert_eq!(read("server.log.2").as_deref(), Some("two...\n"));
        assert_eq!(read("server.log.3"), None);
        let mut again = RotatingFile::open(&path, 10, 2).unwrap();
        again.write(b"five..\n").unwrap();
        assert_eq!(read("server.log.1").as_deref(), Some("four..\n"));
    }

    #[test]
    fn next_file_has_the_mode_of_the_former_one() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let mut file = RotatingFile::open(&path, 4, 1).unwrap();
        let mode = std::os::unix::fs::PermissionsExt::from_mode(0o606);
        std::fs::set_permissions(&path, mode).unwrap();

        file.write(b"one").unwrap();
        file.write(b"two").unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"two");
        assert_eq!(path.metadata().unwrap().mode() & 0o777, 0o606);
    }

    #[test]
    fn file_that_was_removed_or_replaced_is_opened_again() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let mut file = RotatingFile::open(&path, 1000, 1).unwrap();
        std::fs::remove_file(&path).unwrap();
        file.write(b"one").unwrap();

        std::fs::rename(&path, path.with_extension("old")).unwrap();
        std::fs::write(&path, "").unwrap();
        file.write(b"two").unwrap();
        assert_eq!(std::fs::read(path.with_extension("old")).unwrap(), b"one");
        assert_eq!(std::fs::read(&path).unwrap(), b"two");
    }

    #[test]
    fn lost_log_lines_are_reported_once() {
        let full = Path::new("/dev/full");
        let mut file = RotatingFile::open(full, 1 << 20, 1).unwrap();
        assert!(file.write(b"one\n").is_err());
        assert!(file.write(b"two\n").is_ok());
        let dir = tempfile::tempdir().unwrap();
        file.file = append(&dir.path().join("log")).unwrap();
        file.write(b"three\n").unwrap();
        file.write(b"four\n").unwrap();
        let text = std::fs::read_to_string(dir.path().join("log")).unwrap();
        assert_eq!(text, "\n2 lines could not be written here\nthree\nfour\n");
    }

    #[test]
    fn a_file_that_cannot_be_rotated_grows_on() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let mut file = RotatingFile::open(&path, 10, 1).unwrap();
        file.write(b"one...\n").unwrap();
        std::fs::create_dir_all(dir.path().join("log.1/in the way")).unwrap();
        assert!(file.write(b"two...\n").is_err());
        file.write(b"3\n").unwrap();
        let text = std::fs::read_to_string(&path).unwrap();
        assert_eq!(text, "one...\ntwo...\n3\n");
    }
}
