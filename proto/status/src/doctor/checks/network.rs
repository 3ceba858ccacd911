//! Checks of the ways between machines: the addresses of names, and ports.

use std::collections::BTreeMap;
use std::net::IpAddr;

use proto::escape::name_or;
use proto::host_port::HostPort;

use crate::doctor::facts::{Facts, Kind, Machine, host_of};
use crate::findings::{Finding, Rule};

/// A server that listens on a name with a loopback address, such as Debian's 127.0.1.1, is hidden from the others.
fn check_loopback_names(machine: &Machine) -> Vec<Finding> {
    let mut addresses = machine.addresses.values().flatten();
    if addresses.all(IpAddr::is_loopback) {
        return Vec::new();
    }

    let mut found = Vec::new();
    for file in &machine.files {
        let (hosts, key, command) = match file.kind {
            Kind::ZooKeeper if !file.has_value("quorumListenOnAllIPs", "true") => {
                (file.voters(), "quorumListenOnAllIPs", "set quorumListenOnAllIPs=true")
            }
            Kind::Broker => (
                file.listener_hosts(),
                "listeners",
                "write that name into advertised.listeners, and no host into listeners",
            ),
            _ => continue,
        };

        for host in hosts {
            let first = machine.addresses.get(&host).and_then(|all| all.first());
            if let Some(address) = first.filter(|address| address.is_loopback()) {
                let sentence =
                    format!("{host} is {address} here: other machines cannot reach this server");
                found.push(Rule::NameDiffers.error(sentence, command).at_key(machine, file, key));
            }
        }
    }
    found
}

pub(super) fn check_name_resolution(facts: &Facts) -> Vec<Finding> {
    let mut found: Vec<Finding> = facts.machines.iter().flat_map(check_loopback_names).collect();
    let mut known: BTreeMap<&str, (&Machine, &Vec<IpAddr>)> = BTreeMap::new();
    for machine in &facts.machines {
        for (host, here) in &machine.addresses {
            if here.iter().all(IpAddr::is_loopback) {
                continue;
            }

            let (first, there) = *known.entry(host).or_insert((machine, here));
            if !here.iter().any(|address| there.contains(address)) {
                let here = here[0];
                let there = there[0];
                let sentence = format!("{host} is {here} here, and {there} on {}", first.name);
                let host = name_or(host, "HOST");
                let command = format!("getent hosts {host} on both, then correct /etc/hosts");
                found.push(Rule::NameDiffers.error(sentence, command).on_machine(machine));
            }
        }
    }
    found
}

pub fn firewall_command(address: &str) -> String {
    let port = name_or(HostPort::parse(address).port.unwrap_or_default(), "PORT");
    let host = name_or(host_of(address), "HOST");
    format!("on {host}, for the address of this machine: ufw allow from ADDRESS to any port {port}")
}

/// Ports of running servers that a machine cannot connect to.
pub(super) fn check_reachable_ports(facts: &Facts) -> Vec<Finding> {
    let mut found = Vec::new();
    for machine in &facts.machines {
        let running = machine.ensemble.members.iter().filter(|member| {
            facts.views_of(member).any(|one| one.mode.is_some() || one.is_waiting)
        });
        for address in running.flat_map(|member| &member.closed) {
            let sentence = format!("{address} cannot be reached from here, and its server runs");
            found.push(
                Rule::PortClosed.error(sentence, firewall_command(address)).on_machine(machine),
            );
        }
    }
    found
}
