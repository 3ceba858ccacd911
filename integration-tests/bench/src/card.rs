//! An ext4 on a loop device, which stands for a memory card. Its count of writes includes the journal. Only root can mount it.

#![allow(clippy::disallowed_methods, reason = "mounts disks")]

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use nix::sys::stat::{major, minor};

/// Linux by default writes back what has been dirty for 30 s, and looks for it every 5 s.
pub(crate) const WRITE_BACK_SECONDS: u64 = 35;
const DEFAULT_DIRTY_EXPIRE_CENTISECS: u32 = 3000;

fn execute(command: &mut Command) -> Result<()> {
    let output = command.output().with_context(|| format!("cannot start {command:?}"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// Whether this machine keeps dirty pages for longer than Linux does by default. It would then show too little wear.
pub(crate) fn is_write_back_late() -> Result<bool> {
    let setting = fs::read_to_string("/proc/sys/vm/dirty_expire_centisecs")?;
    Ok(setting.trim().parse::<u32>()? > DEFAULT_DIRTY_EXPIRE_CENTISECS)
}

/// A mounted file system.
pub(crate) struct Card(pub(crate) PathBuf);

impl Card {
    pub(crate) fn mount(dir: PathBuf) -> Result<Self> {
        let image = dir.with_extension("image");
        fs::create_dir_all(&dir)?;
        fs::File::create(&image)?.set_len(2 << 30)?;
        let options = "lazy_itable_init=0,lazy_journal_init=0,nodiscard";
        execute(Command::new("mke2fs").args(["-q", "-t", "ext4", "-E", options]).arg(&image))?;
        execute(Command::new("mount").args(["-o", "loop,noatime"]).args([&image, &dir]))?;
        Ok(Self(dir))
    }

    pub(crate) fn write_back(&self) -> Result<()> {
        execute(Command::new("sync").arg("--file-system").arg(&self.0))
    }

    pub(crate) fn written_bytes(&self) -> Result<u64> {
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
