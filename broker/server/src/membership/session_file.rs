//! The file by which a start finds the session of the broker's former run.
//!
//! The start may close that session only if the run has ended. The disk may be a clone of a running broker's, so that needs a proof.
//! The file must have the inode that it names, and one of these facts must hold:
//!
//! - It was written in this boot. The lock of the folder then shows that its writer has ended.
//! - Its writer has added the word `ended`, after it had stopped serving.
//! - It was written on this Raspberry Pi. A board runs one boot at a time.
//!
//! Its words are the session's id and password, the inode, the boot id, and then `board=SERIAL` and `ended` where they apply.
#![allow(clippy::disallowed_methods, reason = "the driver of one small file")]

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;

use broker_storage::shard::boot_id;
use nix::sys::statfs::{PROC_SUPER_MAGIC, statfs};
use proto_client::zk_client::Credentials;
use proto_runtime::process::proc::BOOT_ID;

/// Kafka looks at directories only, so it never sees this one.
const FILE: &str = ".zookeeper-session";
const ENDED: &str = "ended";
const DEVICE_TREE: &str = "/sys/firmware/devicetree/base";

/// The machine on which a broker runs, as the words of the file.
#[derive(Debug)]
pub(crate) struct Machine {
    boot: String,
    board: Option<String>,
}

impl Machine {
    pub(crate) fn read() -> Self {
        let boot = boot_id();
        // Some containers mount a boot id of their own, so several boots run on one board at once.
        let is_of_kernel =
            statfs(BOOT_ID).is_ok_and(|found| found.filesystem_type() == PROC_SUPER_MAGIC);
        let serial = if is_of_kernel && !boot.is_empty() {
            read_serial(Path::new(DEVICE_TREE))
        } else {
            None
        };
        Self { boot, board: serial.map(|serial| format!("board={serial}")) }
    }
}

/// Returns the serial number of a Raspberry Pi.
fn read_serial(device_tree: &Path) -> Option<String> {
    let read = |name| fs::read_to_string(device_tree.join(name)).ok();

    // Other makers' boot loaders may give each board the same number, or take it from the card.
    let kind = read("compatible").or_else(|| read("model"));
    if kind.is_some_and(|kind| !kind.to_lowercase().contains("raspberry")) {
        return None;
    }

    let text = read("serial-number")?;
    let serial = text.trim_end_matches(['\0', '\n']);
    u64::from_str_radix(serial, 16).is_ok_and(|number| number != 0).then(|| serial.to_owned())
}

/// Returns the stored session, unless its broker may still run elsewhere.
pub(crate) fn load(log_dir: &Path, machine: &Machine) -> Option<Credentials> {
    let path = log_dir.join(FILE);
    let text = fs::read_to_string(&path).ok()?;
    let words = Vec::from_iter(text.split_whitespace());
    let [id, password, inode, facts @ ..] = &words[..] else { return None };
    if inode.parse() != Ok(fs::metadata(path).ok()?.ino()) {
        return None;
    }

    let is_same_boot = facts.first().is_none_or(|boot| *boot == machine.boot);
    let is_same_board = machine.board.as_deref().is_some_and(|board| facts.contains(&board));
    if !is_same_boot && !is_same_board && !facts.contains(&ENDED) {
        return None;
    }

    let id = u64::from_str_radix(id, 16).ok()? as i64;
    let bytes = (0..password.len() / 2).map(|at| {
        password.get(at * 2..at * 2 + 2).and_then(|hex| u8::from_str_radix(hex, 16).ok())
    });
    Some(Credentials { id, password: bytes.collect::<Option<_>>()? })
}

/// Remembers the session, for the owner of the broker's files alone. It outlasts a power cut after [`sync`].
pub(crate) fn store(
    log_dir: &Path,
    credentials: &Credentials,
    machine: &Machine,
) -> io::Result<()> {
    let hex: String = credentials.password.iter().map(|byte| format!("{byte:02x}")).collect();
    let new = log_dir.join(".zookeeper-session.tmp");
    let mut out = File::options().write(true).create(true).truncate(true).mode(0o600).open(&new)?;
    let inode = out.metadata()?.ino();

    let board = machine.board.as_ref().map(|board| format!(" {board}")).unwrap_or_default();
    let line = format!("{:x} {hex} {inode} {}{board}\n", credentials.id, machine.boot);
    out.write_all(line.as_bytes())?;
    fs::rename(new, log_dir.join(FILE))
}

pub(crate) fn sync(log_dir: &Path) -> io::Result<()> {
    File::open(log_dir.join(FILE))?.sync_all()?;
    File::open(log_dir)?.sync_all()
}

/// Records that the run with this session serves no longer.
pub(crate) fn mark_ended(log_dir: &Path, session: i64, machine: &Machine) -> io::Result<()> {
    // The next run may replace the file at any time. So it is opened first, and then checked.
    let mut file = File::options().append(true).open(log_dir.join(FILE))?;
    if load(log_dir, machine).is_none_or(|stored| stored.id != session) {
        return Ok(());
    }

    writeln!(file, "{ENDED}")?;
    sync(log_dir)
}

/// Removes the file of a session that is closed.
pub(crate) fn remove(log_dir: &Path) {
    let _ = fs::remove_file(log_dir.join(FILE));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn machine(boot: &str, serial: Option<u8>) -> Machine {
        Machine { boot: boot.to_owned(), board: serial.map(|serial| format!("board={serial}")) }
    }

    fn session() -> Credentials {
        Credentials { id: -5, password: vec![0, 255, 7] }
    }

    #[test]
    fn the_file_keeps_a_session_for_its_owner_alone() {
        let dir = tempfile::tempdir().unwrap();
        let pi = machine("first", Some(1));
        store(dir.path(), &session(), &pi).unwrap();
        assert_eq!(load(dir.path(), &pi), Some(session()));
        assert_eq!(load(dir.path(), &machine("second", Some(1))), Some(session()));
        assert_eq!(fs::metadata(dir.path().join(FILE)).unwrap().mode() & 0o777, 0o600);

        for clone in [machine("second", Some(2)), machine("second", None)] {
            mark_ended(dir.path(), session().id, &clone).unwrap();
            assert_eq!(load(dir.path(), &clone), None, "a cloned disk has the same inode");
        }

        let copy = tempfile::tempdir().unwrap();
        fs::copy(dir.path().join(FILE), copy.path().join(FILE)).unwrap();
        assert_eq!(load(copy.path(), &pi), None);
    }

    #[test]
    fn file_without_a_board_counts_in_its_boot_or_after_its_stop() {
        let dir = tempfile::tempdir().unwrap();
        let inode = File::create(dir.path().join(FILE)).unwrap().metadata().unwrap().ino();
        // Version 1.4.0 writes this line on every machine.
        fs::write(dir.path().join(FILE), format!("fffffffffffffffb 00ff07 {inode} first\n"))
            .unwrap();
        let first = machine("first", None);
        let second = machine("second", None);
        assert_eq!(load(dir.path(), &first), Some(session()));

        mark_ended(dir.path(), 1, &first).unwrap();
        assert_eq!(load(dir.path(), &second), None);
        mark_ended(dir.path(), session().id, &first).unwrap();
        assert_eq!(load(dir.path(), &second), Some(session()));
    }

    #[test]
    fn only_a_raspberry_pi_with_a_number_is_recognized() {
        for (kind, serial, expected) in [
            (
                "raspberrypi,4-model-b\0brcm,bcm2711\0",
                "10000000a1b2c3d4\0",
                Some("10000000a1b2c3d4"),
            ),
            ("raspberrypi,4-model-b\0", "0000000000000000\0", None),
            ("raspberrypi,4-model-b\0", "", None),
            ("pine64,rock64\0", "10000000a1b2c3d4\0", None),
        ] {
            let tree = tempfile::tempdir().unwrap();
            fs::write(tree.path().join("compatible"), kind).unwrap();
            fs::write(tree.path().join("serial-number"), serial).unwrap();
            assert_eq!(read_serial(tree.path()).as_deref(), expected);
        }
    }
}
