//! Facts from the kernel's tables and its log: the connections of each client, and the servers that were killed for memory.
#![allow(clippy::disallowed_methods, reason = "reads the system of this machine")]

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::process::Command;

use super::facts::ConfigFile;
use crate::tool::process::read_file;

const DEFAULT_MAX_CLIENT_CONNECTIONS: i64 = 60;
/// The state of a connected socket in the kernel's tables.
const ESTABLISHED: &str = "01";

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

    let keys = ["clientPort", "secureClientPort"];
    let mut ports = Vec::from_iter(keys.iter().filter_map(|key| file.value(key)?.parse().ok()));
    for server in file.ensemble().servers.iter().filter(|server| Some(server.id) == own_id) {
        ports.extend(server.client.iter().chain(&server.secure_client).map(|(_, port)| *port));
    }

    let table = read_file(pid, "net/tcp") + &read_file(pid, "net/tcp6");
    let mut counts = BTreeMap::new();
    for (local, client) in table.lines().filter_map(|line| parse_connection(line, &ports)) {
        *counts.entry((client, local)).or_insert(0) += 1;
    }
    counts.retain(|_, count| *count >= limit);
    counts.into_keys().map(|(client, _)| (client, limit)).collect()
}

/// Returns the local end and the client of a connection to one of these ports.
fn parse_connection<'a>(line: &'a str, ports: &[u16]) -> Option<(&'a str, IpAddr)> {
    let mut fields = line.split_whitespace();
    let local = fields.nth(1)?;
    let (remote, _) = fields.next()?.split_once(':')?;
    let port = u16::from_str_radix(local.split_once(':')?.1, 16).ok()?;
    if fields.next()? != ESTABLISHED || !ports.contains(&port) {
        return None;
    }

    // The kernel prints words of 32 bits in the machine's order.
    let mut bytes = Vec::new();
    for at in (0..remote.len()).step_by(8) {
        bytes.extend(u32::from_str_radix(remote.get(at..at + 8)?, 16).ok()?.to_ne_bytes());
    }
    let client = match <[u8; 4]>::try_from(&bytes[..]) {
        Ok(short) => IpAddr::from(short),
        Err(_) => IpAddr::from(<[u8; 16]>::try_from(bytes).ok()?).to_canonical(),
    };
    Some((local, client))
}

/// Of `total` processes that were killed for memory, returns the number of servers, and that of unknown programs.
pub(super) fn classify_kills(total: u64) -> (u64, u64) {
    if total == 0 {
        return (0, 0);
    }
    let log = Command::new("dmesg").output().map(|done| done.stdout).unwrap_or_default();
    count_kills(&String::from_utf8_lossy(&log), total)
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
}
