//! Open files: their limit is raised as far as the system allows without privileges, never lowered (Java's
//! virtual machine does the same, `-XX:+MaxFDLimit`), and the last ones are kept from clients, so that a log
//! can begin its next file and another server come in whatever comes to the ports. (Apache's servers accept
//! until there are none, and stop when a log needs one.)
#![allow(clippy::disallowed_methods, reason = "reads a clock")]

use std::os::fd::AsRawFd;
use std::time::{Duration, Instant};

use nix::sys::resource::{Resource, getrlimit, setrlimit};

use super::runner::Runner;
use crate::sync::Mutex;

/// Limit on open files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OpenFiles {
    pub soft: u64,
    pub hard: u64,
}

/// Raises the soft limit of open files to the hard one and returns what holds now.
pub fn raise_open_files() -> nix::Result<OpenFiles> {
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    if soft < hard {
        setrlimit(Resource::RLIMIT_NOFILE, hard, hard)?;
    }
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    #[allow(clippy::useless_conversion, reason = "32-bit systems count in u32")]
    let limits = OpenFiles { soft: soft.into(), hard: hard.into() };
    Ok(limits)
}

/// The least that is kept: a server without clients has about thirty open.
const KEPT_AT_LEAST: u64 = 64;
const WARN_AGAIN_AFTER: Duration = Duration::from_mins(1);

/// Use of descriptors, by purpose. The system gives the lowest number that is free: all below that of
/// a new connection are in use.
#[derive(Debug)]
pub struct Descriptors {
    limit: u64,
    kept: u64,
    last_warning: Mutex<Option<Instant>>,
}

impl Default for Descriptors {
    /// Enough of them.
    fn default() -> Self {
        Self::new(u64::MAX, 0)
    }
}

impl Descriptors {
    /// A quarter of the limit is kept, `most` at most.
    pub fn new(limit: u64, most: u64) -> Self {
        Self {
            limit,
            kept: (limit / 4).clamp(KEPT_AT_LEAST, most.max(KEPT_AT_LEAST)),
            last_warning: Mutex::default(),
        }
    }

    /// Whether a client may stay that has come in on this socket.
    pub fn has_room_for_client(&self, socket: &impl AsRawFd) -> bool {
        fd_number(socket) < self.limit.saturating_sub(self.kept)
    }

    /// The descriptor number from which unidentified peers and operators get only a few connections.
    pub fn crowded_threshold(&self) -> u64 {
        self.limit.saturating_sub(self.kept / 2)
    }

    pub fn is_crowded(&self, socket: &impl AsRawFd) -> bool {
        fd_number(socket) >= self.crowded_threshold()
    }

    /// The warning about clients that are turned away, when it is due.
    pub fn warning_if_due(&self) -> Option<String> {
        let mut last_warning = self.last_warning.lock();
        if last_warning.is_some_and(|at| at.elapsed() < WARN_AGAIN_AFTER) {
            return None;
        }

        *last_warning = Some(Instant::now());
        Some(format!(
            "Clients are turned away: this process may have {} files open, and the last {} are kept for its \
             own files and for other servers. Raise the limit: {}",
            self.limit,
            self.kept,
            Runner::of_this_process().open_files_command("NUMBER")
        ))
    }
}

pub fn fd_number(socket: &impl AsRawFd) -> u64 {
    u64::try_from(socket.as_raw_fd()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_soft_limit_becomes_the_hard_one() {
        let files = raise_open_files().unwrap();
        assert_eq!(files.soft, files.hard);
    }

    #[test]
    fn the_last_ones_are_kept_and_logged_once() {
        let many = Descriptors::new(65_536, 192);
        assert_eq!((many.kept, many.crowded_threshold()), (192, 65_536 - 96));
        let few = Descriptors::new(256, 192);
        assert_eq!((few.kept, few.crowded_threshold()), (64, 224));
        let none = Descriptors::new(3, 192);
        let socket = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        assert!(many.has_room_for_client(&socket) && !many.is_crowded(&socket));
        assert!(!none.has_room_for_client(&socket) && none.is_crowded(&socket));
        let warning = many.warning_if_due().unwrap();
        assert!(warning.contains("65536 files"), "{warning}");
        assert_eq!(many.warning_if_due(), None);
    }
}
