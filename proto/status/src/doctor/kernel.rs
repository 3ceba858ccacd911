//! Facts from the kernel's tables and its log: the connections of each client, the servers that were killed for memory,
//! and the voltage of a Raspberry Pi.
#![allow(clippy::disallowed_methods, reason = "reads the system of this machine")]

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::Path;
use std::process::Command;

use proto::quorum::PortKind;
use proto_runtime::process::proc::{ProcessDir, TcpState};

use super::facts::ConfigFile;

const DEFAULT_MAX_CLIENT_CONNECTIONS: i64 = 60;
/// The flags of a Raspberry Pi's firmware.
const THROTTLED_FILE: &str = "sys/devices/platform/soc/soc:firmware/get_throttled";
/// The flags for a voltage that is too low now, and for one that was too low since the kernel last cleared the flag.
const LOW_VOLTAGE: u64 = 0x1_0001;

/// Returns the clients' addresses that have all the connections which a ZooKeeper server allows them, with that number.
pub(super) fn find_limited_clients(
    file: &ConfigFile,
    own_id: Option<i64>,
    pid: u32,
) -> Vec<(IpAddr, i64)> {
    let limit = file.number("maxClientCnxns").unwrap_or(DEFAULT_MAX_CLIENT_CONNECTIONS);
    if limit <= 0 {
        return Vec::new();
    }

    let addresses = [PortKind::Plain, PortKind::Tls].map(|kind| file.client_address(own_id, kind));
    let ports = Vec::from_iter(addresses.iter().flatten().map(|address| address.port));

    let mut counts = BTreeMap::new();
    for socket in ProcessDir::of(pid).tcp_sockets() {
        if socket.state == TcpState::Established && ports.contains(&socket.local_address.port()) {
            let client = socket.remote_address.ip().to_canonical();
            *counts.entry((client, socket.local_address)).or_insert(0) += 1;
        }
    }
    counts.retain(|_, count| *count >= limit);
    counts.into_keys().map(|(client, _)| (client, limit)).collect()
}

/// Of `total` processes that were killed for memory, returns the number of servers, and that of unknown programs.
pub(super) fn classify_kills(total: u64) -> (u64, u64) {
    if total == 0 {
        return (0, 0);
    }
    count_kills(&search_log("Killed process "), total)
}

/// Returns whether this is a Raspberry Pi whose voltage was too low since the boot.
pub(super) fn had_low_voltage(root: &Path, search_log: impl Fn(&str) -> String) -> bool {
    let read = |path| std::fs::read_to_string(path).unwrap_or_default();
    let flags = read(root.join(THROTTLED_FILE));
    if u64::from_str_radix(flags.trim(), 16).is_ok_and(|flags| flags & LOW_VOLTAGE != 0) {
        return true;
    }

    // The driver of this sensor clears the flag every 2 s, and logs "Undervoltage" or, in older kernels, "Under-voltage".
    let sensors = std::fs::read_dir(root.join("sys/class/hwmon")).into_iter().flatten().flatten();
    let mut names = sensors.map(|sensor| read(sensor.path().join("name")));
    names.any(|name| name.trim() == "rpi_volt") && !search_log("voltage detected!").is_empty()
}

/// Returns the lines with this text that the kernel has logged since the boot, as far as this user may read them.
pub(super) fn search_log(text: &str) -> String {
    let search = |command: &mut Command| {
        let output = command.output().map(|done| done.stdout).unwrap_or_default();
        let output = String::from_utf8_lossy(&output);
        String::from_iter(output.split_inclusive('\n').filter(|line| line.contains(text)))
    };

    let recent = search(&mut Command::new("dmesg"));
    if !recent.is_empty() {
        return recent;
    }

    // The kernel drops its oldest lines, and Debian shows the others only to root. The group adm may read the journal.
    search(Command::new("journalctl").args(["-k", "--lines=1000", "--grep", text]))
}

fn count_kills(log: &str, total: u64) -> (u64, u64) {
    let names = log
        .lines()
        .filter_map(|line| line.split_once("Killed process ")?.1.split(['(', ')']).nth(1));
    let servers = names.clone().filter(|name| ["broker", "zk-server", "java"].contains(name));
    (servers.count() as u64, total.saturating_sub(names.count() as u64))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_killed_server_counts() {
        let line =
            |name| format!("[ 71.5] Out of memory: Killed process 812 ({name}) total-vm:9kB\n");
        assert_eq!(count_kills(&line("rustc"), 1), (0, 0));
        assert_eq!(count_kills(&(line("rustc") + &line("broker")), 2), (1, 0));
        assert_eq!(count_kills("", 2), (0, 2));
    }

    #[test]
    fn past_dip_of_the_voltage_is_found_in_the_log_of_a_pi() {
        let root = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| {
            let path = root.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        };
        let is_found_with =
            |log: &str| had_low_voltage(root.path(), |text| log.matches(text).collect());
        assert!(!is_found_with("regulator: Undervoltage detected!"));

        write("sys/class/hwmon/hwmon1/name", "rpi_volt\n");
        write(THROTTLED_FILE, "20000\n");
        assert!(!is_found_with("EXT4-fs (mmcblk0p2): re-mounted."));
        assert!(is_found_with("hwmon hwmon1: Undervoltage detected!"));
        assert!(is_found_with("Under-voltage detected! (0x00050005)"));

        write(THROTTLED_FILE, "50000\n");
        assert!(is_found_with(""));
    }
}
