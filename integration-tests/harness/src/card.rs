//! An ext4 on a loop device, which stands for a memory card. Its count of writes includes the journal. Only root can mount it.

#![allow(clippy::disallowed_methods, reason = "mounts disks")]

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use nix::sys::signal::Signal;
use nix::sys::stat::{major, minor};

use crate::proc::Process;

/// Linux by default writes back what has been dirty for 30 s, and looks for it every 5 s.
pub const WRITE_BACK_SECONDS: u64 = 35;
const DEFAULT_DIRTY_EXPIRE_CENTISECS: u32 = 3000;

fn execute(command: &mut Command) -> Result<()> {
    let output = command.output().with_context(|| format!("cannot start {command:?}"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// Whether this machine keeps dirty pages for longer than Linux does by default. It would then show too little wear.
pub fn is_write_back_late() -> Result<bool> {
    let setting = fs::read_to_string("/proc/sys/vm/dirty_expire_centisecs")?;
    Ok(setting.trim().parse::<u32>()? > DEFAULT_DIRTY_EXPIRE_CENTISECS)
}

/// A mounted file system.
#[derive(Debug)]
pub struct Card(pub PathBuf);

impl Card {
    pub fn mount(dir: PathBuf) -> Result<Self> {
        let image = dir.with_extension("image");
        fs::create_dir_all(&dir)?;
        fs::File::create(&image)?.set_len(2 << 30)?;
        let options = "lazy_itable_init=0,lazy_journal_init=0,nodiscard";
        execute(Command::new("mke2fs").args(["-q", "-t", "ext4", "-E", options]).arg(&image))?;

        let card = Self(dir);
        card.insert()?;
        Ok(card)
    }

    fn insert(&self) -> Result<()> {
        let image = self.0.with_extension("image");
        execute(Command::new("mount").args(["-o", "loop,noatime"]).args([&image, &self.0]))
    }

    /// Drops all that has not reached the device, kills the card's user, and mounts the card again.
    pub fn cut_power(&self, user: &mut Process) -> Result<()> {
        const LOOP_DEVICES: u64 = 7;
        // EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH.
        const SHUT_DOWN: &str = "import fcntl, os, struct; fcntl.ioctl(os.open('.', 0), 0x8004587D, struct.pack('I', 2))";
        ensure!(major(self.0.metadata()?.dev()) == LOOP_DEVICES, "the card is not mounted");

        user.signal(Signal::SIGSTOP);
        execute(Command::new("python3").args(["-c", SHUT_DOWN]).current_dir(&self.0))?;
        user.kill();

        execute(Command::new("umount").arg(&self.0))?;
        self.insert()
    }

    pub fn write_back(&self) -> Result<()> {
        execute(Command::new("sync").arg("--file-system").arg(&self.0))
    }

    pub fn written_bytes(&self) -> Result<u64> {
        let device = self.0.metadata()?.dev();
        let stat =
            fs::read_to_string(format!("/sys/dev/block/{}:{}/stat", major(device), minor(device)))?;
        Ok(stat.split_whitespace().nth(6).context("no count of sectors")?.parse::<u64>()? * 512)
    }
}

impl Drop for Card {
    fn drop(&mut self) {
        let _ = execute(Command::new("umount").arg("--lazy").arg(&self.0));
    }
}
