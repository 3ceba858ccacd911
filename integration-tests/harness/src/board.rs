//! A simulated Raspberry Pi for a broker: its serial number, and its reboot.
#![allow(clippy::disallowed_methods, reason = "edits the files of a stopped broker")]

use std::path::Path;
use std::process::Command;
use std::{fs, io};

use crate::proc::behind;

/// Returns the command, to be run with the device tree of a board with this serial number. Needs root.
pub fn on_board(serial: u32, command: &Command) -> Command {
    let script = format!(
        "tree=/sys/firmware/devicetree/base && mount -t tmpfs board /sys/firmware && mkdir -p $tree && \
         printf 'raspberrypi,4-model-b\\0' > $tree/compatible && printf '{serial:016x}\\0' > $tree/serial-number && exec \"$@\""
    );
    let mut unshare = Command::new("unshare");
    unshare.args(["--mount", "sh", "-c", &script, "sh"]);
    behind(unshare, command)
}

/// Makes the notes in a log directory those of an earlier boot. They keep their inodes.
pub fn reboot(log_dir: &Path) -> io::Result<()> {
    let boot = fs::read_to_string("/proc/sys/kernel/random/boot_id")?;
    for name in [".boot-id", ".zookeeper-session"] {
        let path = log_dir.join(name);
        let text = fs::read_to_string(&path)?;
        fs::write(path, text.replace(boot.trim(), "an-earlier-boot"))?;
    }
    Ok(())
}
