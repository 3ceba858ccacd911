//! The names by which members and clients reach a machine. They may be addresses or aliases, and not the names of the command.

use std::net::IpAddr;

use proto::host_port::strip_brackets;
use proto::kafka::listener::split_listeners;

use super::layout::Layout;
use crate::facts::Part;
use crate::facts::Service::{Kafka, ZooKeeper};
use crate::settings::{is_loopback, is_wildcard};

pub(super) fn is_address(host: &str) -> bool {
    strip_brackets(host).parse::<IpAddr>().is_ok()
}

impl Layout<'_> {
    pub(super) fn has_host(&self, n: usize, host: &str) -> bool {
        self.machines.iter().any(|observer| self.machines[n].has_host(host, &observer.facts))
    }

    /// Returns the address of a machine's name. On the machine itself, that name may stand for 127.0.1.1.
    pub(super) fn find_address(&self, n: usize) -> Option<&str> {
        let seen = self.machines.iter().filter_map(|other| other.facts.resolved.get(self.name(n)));
        seen.map(String::as_str).find(|address| !is_loopback(address))
    }

    /// Gives each machine that has no id yet that of the one free line `server.N` which leads to it, and to no other machine.
    pub(super) fn match_members(&mut self) {
        let mut free = self.members.clone();
        free.retain(|id, _| !self.server_ids.contains(&Some(*id)));
        let are_all_found = free.values().all(|one| {
            self.all().any(|n| self.server_ids[n].is_none() && self.has_host(n, &one.host))
        });

        for n in self.select(|n| self.server_ids[n].is_none()) {
            let lines = Vec::from_iter(free.iter().filter(|(_, one)| self.has_host(n, &one.host)));
            match lines[..] {
                [(id, one)] if self.select(|m| self.has_host(m, &one.host)) == [n] => {
                    self.server_ids[n] = Some(*id);
                }
                [] if are_all_found || self.part(n) == Part::Joins => {}
                _ => {
                    let folders = self.settings(n, ZooKeeper).data_folders(ZooKeeper);
                    let folder = folders.first().map_or("/opt/zookeeper_data", String::as_str);
                    let mut problem = format!(
                        "no single line of {} leads to it. If one is its own, pass the host of that line in the place of this name",
                        super::members::describe(&free)
                    );
                    if self.part(n) == Part::Stays {
                        problem += &format!(
                            ". Or give the machine that address, and write the number into its {folder}/myid"
                        );
                    }
                    self.refuse(n, problem);
                }
            }
        }
    }

    /// Returns the host for the line of a machine that joins: an address if the first member has one.
    pub(super) fn choose_member_host(&self, n: usize) -> String {
        let first = self.first_member.filter(|m| is_address(self.member_host(*m)));
        let host = first.and_then(|m| self.translate_host(self.member_host(m), m, n));
        host.unwrap_or(self.name(n).to_owned())
    }

    /// Returns the host that is to machine `to` as this one is to machine `from`, or `None` if no rule gives one.
    pub(super) fn translate_host(&self, host: &str, from: usize, to: usize) -> Option<String> {
        let suffix = host.strip_prefix(self.name(from));
        if let Some(domain) = suffix.filter(|rest| rest.is_empty() || rest.starts_with('.')) {
            return Some(format!("{}{domain}", self.name(to)));
        }

        let is_like_member =
            host == self.member_host(from) && is_address(host) == is_address(self.member_host(to));
        if is_like_member {
            return Some(self.member_host(to).to_owned());
        }
        if self.find_address(from) == Some(host) {
            return self.find_address(to).map(Into::into);
        }

        // The command may have names such as pi1.local.
        let shorten =
            |n| if is_address(self.name(n)) { None } else { self.name(n).split('.').next() };
        if shorten(from) == Some(host) { shorten(to).map(Into::into) } else { None }
    }

    /// Returns the host that a new broker advertises. The error is a host of another broker that has no counterpart.
    pub(super) fn find_advertised_host(&self, n: usize) -> Result<String, &str> {
        let mut result = Ok(self.name(n).to_owned());
        for m in self.donors(Kafka) {
            // A broker with the name of the command does not show that the clients can resolve such names.
            let (host, _) = self.settings(m, Kafka).tls_address(self.name(m));
            if host == self.name(m) || is_wildcard(host) || is_loopback(host) {
                continue;
            }

            match self.translate_host(host, m, n) {
                Some(own) => return Ok(own),
                None => result = Err(host),
            }
        }
        result
    }

    pub(super) fn check_advertised_host(&mut self, n: usize) {
        let broker = self.server(n, Kafka);
        let has_chosen = broker.has_file && !broker.settings.tls_address("").0.is_empty();
        if let (Err(host), false) = (self.find_advertised_host(n), has_chosen) {
            let problem = format!(
                "another broker advertises {host}, and such a host for this machine is unknown. \
                 Write advertised.listeners=PLAINTEXT://HOST:9092 into {} there",
                broker.layout.config
            );
            self.refuse(n, problem);
        }
    }

    /// Refuses a restore onto a card on which the saved hosts mean other addresses.
    pub(super) fn check_restored_hosts(&mut self, n: usize) {
        if self.options.restored_id.is_none() || self.machines.len() == 1 {
            return;
        }

        let member = self.member_host(n);
        if is_address(member) && !self.has_host(n, member) {
            let problem = format!("the backup has it at {member}. Give it that address again");
            self.refuse(n, problem);
        }

        let name = self.name(n);
        let mut listeners =
            split_listeners(self.settings(n, Kafka).get("listeners").unwrap_or_default());
        let is_local =
            self.machines[n].facts.resolved.get(name).is_some_and(|own| is_loopback(own));
        if is_local && listeners.any(|(_, host, _)| host == name) {
            self.refuse(n, "its broker listens on its name, which is a loopback address there. Correct its /etc/hosts");
        }
    }

    /// Returns the names that a machine's certificate needs, separated by commas.
    pub(super) fn list_certified_hosts(&self, n: usize) -> String {
        let broker = if self.is_new(n, Kafka) {
            &self.new_settings(n, Kafka)
        } else {
            self.settings(n, Kafka)
        };
        let (advertised, _) = broker.tls_address(self.name(n));
        [self.name(n), self.member_host(n), advertised].join(",").replace(['[', ']'], "")
    }
}
