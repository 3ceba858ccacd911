//! Refuses a run that would need a port which one machine does not reach on another.

use super::layout::Layout;
use super::security::Stage;
use crate::facts::Part;
use crate::facts::Service::{Kafka, ZooKeeper};
use crate::settings::is_loopback;

impl Layout<'_> {
    pub(super) fn check_firewalls(&mut self) {
        for n in self.remaining() {
            for m in self.remaining().into_iter().filter(|m| *m != n) {
                self.check_path(n, m);
            }
        }
    }

    fn check_path(&mut self, from: usize, to: usize) {
        let name = self.name(to);
        let blocked = &self.machines[from].facts.blocked_ports;
        let mut ports = self.find_new_ports(from, to);
        ports.retain(|port| {
            blocked.iter().any(|(host, one)| host == name && one.to_string() == *port)
        });
        if ports.is_empty() {
            return;
        }

        let ports = ports.join(" and port ");
        self.refuse(from, format!("it does not reach port {ports} of {name}. Open the ports of SECURITY.md in the firewall"));
    }

    /// Returns the ports that one machine begins to use on another in this run. A path that is in use already must not
    /// keep the user from an upgrade or a repair.
    fn find_new_ports(&self, from: usize, to: usize) -> Vec<String> {
        let is_new =
            |n| self.part(n) == Part::Joins || self.is_new(n, ZooKeeper) || self.is_new(n, Kafka);
        let is_new_path = is_new(from) || is_new(to) || self.options.restored_id.is_some();
        let stage = self.first_stage();
        let begins_plain = is_new_path && stage < Stage::Closed;
        let begins_tls = (self.options.is_secure && stage < Stage::Closed)
            || (is_new_path && stage > Stage::Plain);

        // The probes went to the name of the command. A server may use another network.
        let name = self.name(to);
        let resolved = &self.machines[from].facts.resolved;
        let is_probed = |host: &str| {
            let address = resolved.get(host).map_or(host, String::as_str);
            host == name || resolved.get(name).is_some_and(|probed| probed == address)
        };
        let zookeeper = self.settings(to, ZooKeeper);
        let broker = self.settings(to, Kafka);
        let client_port = zookeeper.client_port(self.server_ids[to]);
        let mut ports = Vec::new();

        // A single server that grows has no quorum until it reaches the second one.
        let member = self.server_ids[to].and_then(|id| self.wanted_members.get(&id));
        if let Some(member) = member.filter(|member| is_new_path && is_probed(&member.host)) {
            ports.extend(member.ports.split(':'));
        }

        if is_probed(self.member_host(to)) {
            if begins_plain && !zookeeper.get("clientPortAddress").is_some_and(is_loopback) {
                ports.push(&client_port);
            }
            if begins_tls {
                ports.push("2281");
            }
        }

        let plain_address = broker.plain_address(name);
        let tls_address = broker.tls_address(name);
        if begins_plain && broker.plain_listener().is_some() && is_probed(plain_address.0) {
            ports.push(plain_address.1);
        }
        if begins_tls && is_probed(tls_address.0) {
            ports.push(tls_address.1);
        }
        ports.into_iter().map(str::to_owned).collect()
    }
}
