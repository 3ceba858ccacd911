//! Works out which cluster the machines form: its members, and the ids of each machine.

use std::collections::BTreeSet;
use std::ops::Range;

use super::Problems;
use super::members::{self, Member, Members};
use crate::facts::Service::{Kafka, ZooKeeper};
use crate::facts::{Machine, Options, Part, Server, ServerLayout, Service};
use crate::health::Cluster;
use crate::settings::{Settings, is_wildcard};

/// The `zookeeper.connect` of our sample and of Apache's. Both also have `broker.id=0`.
const SAMPLE_CONNECT: &str = "localhost:2181";

pub(super) struct Layout<'a> {
    pub machines: &'a [Machine],
    pub options: &'a Options,
    /// The first machine that stays and has znodes. A new cluster has none.
    pub first_member: Option<usize>,
    pub cluster: Option<&'a Cluster>,
    /// The list in each machine's file.
    pub lists: Vec<Option<Members>>,
    /// The list that all machines have, or get first because its rollout was interrupted.
    pub members: Members,
    pub wanted_members: Members,
    pub server_ids: Vec<Option<i64>>,
    pub broker_ids: Vec<Option<i64>>,
    pub problems: Problems,
    pub notes: Vec<String>,
}

pub(super) fn find_first_member(machines: &[Machine]) -> Option<usize> {
    machines.iter().position(|one| one.part == Part::Stays && one.facts.zookeeper.data.is_some())
}

impl<'a> Layout<'a> {
    pub(super) fn read(machines: &'a [Machine], options: &'a Options) -> Self {
        let mut staying = machines.iter().filter(|one| one.part == Part::Stays);
        let mut layout = Self {
            machines,
            options,
            first_member: find_first_member(machines),
            cluster: staying.find_map(|one| one.facts.cluster.as_ref()),
            lists: vec![None; machines.len()],
            members: Members::new(),
            wanted_members: Members::new(),
            server_ids: vec![None; machines.len()],
            broker_ids: vec![None; machines.len()],
            problems: Vec::new(),
            notes: Vec::new(),
        };

        match layout.first_member {
            Some(first_member) => {
                layout.read_lists();
                layout.choose_members(first_member);
                layout.find_server_ids();
                layout.match_members();
                layout.check_named_members(first_member);
                layout.choose_wanted_members();
                layout.find_broker_ids();
            }
            None => layout.number_new_cluster(),
        }
        layout
    }

    pub(super) fn all(&self) -> Range<usize> {
        0..self.machines.len()
    }

    pub(super) fn select(&self, is_wanted: impl Fn(usize) -> bool) -> Vec<usize> {
        self.all().filter(|n| is_wanted(*n)).collect()
    }

    pub(super) fn reachable(&self) -> Vec<usize> {
        self.select(|n| !self.machines[n].is_unreachable)
    }

    /// Returns the machines that form the cluster in the end.
    pub(super) fn remaining(&self) -> Vec<usize> {
        self.select(|n| self.part(n) != Part::Leaves)
    }

    pub(super) fn name(&self, n: usize) -> &'a str {
        &self.machines[n].name
    }

    pub(super) fn part(&self, n: usize) -> Part {
        self.machines[n].part
    }

    pub(super) fn server(&self, n: usize, service: Service) -> &'a Server {
        self.machines[n].facts.server(service)
    }

    pub(super) fn settings(&self, n: usize, service: Service) -> &'a Settings {
        &self.server(n, service).settings
    }

    pub(super) fn is_resized(&self) -> bool {
        self.all().any(|n| self.part(n) != Part::Stays)
    }

    pub(super) fn is_in(&self, n: usize, members: &Members) -> bool {
        self.server_ids[n].is_some_and(|id| members.contains_key(&id))
    }

    /// True if the server has neither data nor the lines that make it a part of the cluster.
    pub(super) fn is_new(&self, n: usize, service: Service) -> bool {
        let server = self.server(n, service);
        let is_joined = match service {
            ZooKeeper => !members::read(&server.settings).is_empty(),
            Kafka => {
                server.settings.get("zookeeper.connect").is_some_and(|all| all != SAMPLE_CONNECT)
            }
        };
        self.first_member.is_none() || (server.data.is_none() && !(server.has_file && is_joined))
    }

    pub(super) fn has_new_server(&self) -> bool {
        self.remaining().into_iter().any(|n| self.is_new(n, ZooKeeper) || self.is_new(n, Kafka))
    }

    /// Returns the host of a machine in the lines `server.N`.
    pub(super) fn member_host(&self, n: usize) -> &str {
        let member = self.server_ids[n]
            .and_then(|id| self.members.get(&id).or(self.wanted_members.get(&id)));
        member.map_or(self.name(n), |member| &member.host)
    }

    pub(super) fn zookeeper_connect(&self, has_tls: bool, chroot: &str) -> String {
        let addresses = self.remaining().into_iter().map(|n| {
            let port = match (has_tls, self.is_new(n, ZooKeeper)) {
                (true, _) => "2281".to_owned(),
                (false, true) => self.new_settings(n, ZooKeeper).client_port(self.server_ids[n]),
                (false, false) => self.settings(n, ZooKeeper).client_port(self.server_ids[n]),
            };
            format!("{}:{port}", self.member_host(n))
        });
        Vec::from_iter(addresses).join(",") + chroot
    }

    pub(super) fn refuse(&mut self, n: usize, sentence: impl AsRef<str>) {
        self.problems.push(format!("{}: {}", self.name(n), sentence.as_ref()));
    }

    fn number_new_cluster(&mut self) {
        for (id, n) in (1..).zip(self.all()) {
            self.server_ids[n] = Some(id);
            self.broker_ids[n] = Some(id);
            self.members.insert(id, Member::new(self.name(n)));
        }
        members::assign_votes(&mut self.members);
        self.wanted_members = self.members.clone();
    }

    fn read_lists(&mut self) {
        let written =
            Vec::from_iter(self.all().map(|n| members::read(self.settings(n, ZooKeeper))));
        for n in self.select(|n| !self.is_new(n, ZooKeeper)) {
            let mut list = written[n].clone();
            let mut id = self.server(n, ZooKeeper).stored_id;
            if list.len() <= 1 {
                list = [(*id.get_or_insert(1), Member::new(self.name(n)))].into();
            } else if let Some((id, own)) = id.and_then(|id| Some((id, list.get_mut(&id)?))) {
                // A server may have another name for itself, such as 0.0.0.0.
                match self.all().filter(|m| *m != n).find_map(|m| written[m].get(&id)) {
                    Some(seen) if !is_wildcard(&seen.host) => own.host.clone_from(&seen.host),
                    _ if is_wildcard(&own.host) => own.host = self.name(n).to_owned(),
                    _ => {}
                }
            }

            self.lists[n] = Some(list);
            self.server_ids[n] = id;
        }
    }

    /// Chooses the current list. After an interrupted change of one member, that is the newer of the two lists.
    fn choose_members(&mut self, first_member: usize) {
        let first = self.lists[first_member].clone().unwrap_or_default();
        let lists = |machines: Vec<usize>| {
            machines.into_iter().filter_map(|n| Some((n, self.lists[n].clone()?)))
        };

        // The file of a machine that has left is never changed again.
        let counts = |n| {
            self.part(n) != Part::Leaves
                || lists(self.remaining()).all(|(_, list)| self.is_in(n, &list))
        };
        let others = Vec::from_iter(lists(self.select(counts)).filter(|(_, list)| *list != first));
        self.members = first;
        let Some((n, other)) = others.first() else { return };
        let is_one_change = self.is_resized() && others.iter().all(|(_, list)| list == other);
        let role = |list: &Members, id| list.get(&id).map(|member| member.is_voter);

        match members::find_differences(&self.members, other)[..] {
            [id] if is_one_change && role(&self.members, id) != role(other, id) => {
                // The member that changes gets the new list first, unless it leaves.
                let subject = self.all().find(|m| self.server_ids[*m] == Some(id));
                let is_newer = match subject.filter(|m| self.part(*m) != Part::Leaves) {
                    Some(m) => self.lists[m].as_ref() == Some(other),
                    None => other.len() < self.members.len(),
                };
                if is_newer {
                    self.members = other.clone();
                }
            }
            _ => self.problems.push(format!(
                "{} and {} list different members in {}. Repeat an interrupted --add or --remove, or correct the lines server.N",
                self.name(first_member),
                self.name(*n),
                self.server(*n, ZooKeeper).layout.config
            )),
        }
    }

    fn find_server_ids(&mut self) {
        // A machine with a new disk has the id of the line with its name.
        for n in self.select(|n| self.server_ids[n].is_none()) {
            let list = self.lists[n].as_ref().unwrap_or(&self.members);
            let line = list.iter().find(|(_, member)| member.host == self.name(n));
            let stored = if self.machines[n].is_unreachable {
                self.find_saved(n).and_then(|saved| saved.myid)
            } else if self.part(n) == Part::Stays {
                self.server(n, ZooKeeper).stored_id
            } else {
                None
            };
            self.server_ids[n] = stored.or(line.map(|(id, _)| *id));
        }
    }

    /// Refuses a command whose machines are not those of the ensemble.
    fn check_named_members(&mut self, first_member: usize) {
        let has_stranger =
            self.all().any(|n| self.part(n) == Part::Stays && !self.is_in(n, &self.members));
        let Server { data, layout: ServerLayout { config, .. }, .. } =
            self.server(first_member, ZooKeeper);
        if self.members.len() == 1 && has_stranger {
            self.refuse(first_member, format!(
                "{} is data of a single server, and {config} lists no others. To keep the data, write --add before each new machine",
                data.as_deref().unwrap_or_default()
            ));
        } else if has_stranger
            || self.members.keys().any(|id| !self.server_ids.contains(&Some(*id)))
        {
            self.problems.push(format!(
                "{} is in an ensemble of {}: {}. Name all of its machines. Write --add before a new one, and --remove before one that leaves",
                self.name(first_member),
                self.members.len(),
                members::describe(&self.members)
            ));
        }
    }

    fn choose_wanted_members(&mut self) {
        self.wanted_members = self.members.clone();
        for n in self.select(|n| self.part(n) == Part::Joins) {
            let id = self.server_ids[n].unwrap_or_else(|| self.find_free_id());
            let member = Member::new(&self.choose_member_host(n));
            self.server_ids[n] = Some(id);
            self.wanted_members.entry(id).or_insert(member);
        }

        for n in self.select(|n| self.part(n) == Part::Leaves) {
            self.wanted_members.retain(|id, _| Some(*id) != self.server_ids[n]);
        }

        if self.is_resized() {
            members::assign_votes(&mut self.wanted_members);
        }
    }

    /// Returns an id that a new machine can use for both of its servers.
    fn find_free_id(&self) -> i64 {
        let is_taken = |id: i64| {
            self.all()
                .any(|n| !self.is_new(n, Kafka) && self.machines[n].facts.broker_id() == Some(id))
                || self.cluster.is_some_and(|all| {
                    all.brokers.contains_key(&id) || all.partitions_on(id).next().is_some()
                })
        };
        let highest = self.server_ids.iter().flatten().max().map_or(0, |id| *id);
        (highest..i64::MAX).skip(1).find(|id| !is_taken(*id)).unwrap_or(highest)
    }

    /// Returns the brokers that have replicas, do not run, and belong to none of the machines.
    pub(super) fn find_absent_brokers(&self) -> Vec<i64> {
        let Some(cluster) = self.cluster else { return Vec::new() };
        let ids = BTreeSet::from_iter(
            cluster.partitions.iter().flat_map(|one| one.replicas.iter().copied()),
        );
        ids.into_iter()
            .filter(|id| !cluster.brokers.contains_key(id) && !self.broker_ids.contains(&Some(*id)))
            .collect()
    }

    fn find_broker_ids(&mut self) {
        for n in self.select(|n| self.server(n, Kafka).has_file || !self.is_new(n, Kafka)) {
            let is_sample = self.is_new(n, Kafka)
                && self.settings(n, Kafka).has("zookeeper.connect", SAMPLE_CONNECT);
            self.broker_ids[n] =
                self.machines[n].facts.broker_id().filter(|id| !is_sample || *id != 0);
        }
        for n in self.select(|n| self.machines[n].is_unreachable) {
            self.broker_ids[n] = self.find_saved(n).map(|saved| saved.broker_id);
        }
        self.infer_missing_broker_ids();
    }

    /// Gives a broker without a file the id of its ZooKeeper server, or that of the only missed broker. A wrong id would leave
    /// replicas without a broker, so any other case is refused.
    fn infer_missing_broker_ids(&mut self) {
        let uses_server_ids =
            self.all().all(|n| self.is_new(n, Kafka) || self.broker_ids[n] == self.server_ids[n]);
        let partitions = self.cluster.iter().flat_map(|cluster| &cluster.partitions);
        let mut unowned_ids =
            Vec::from_iter(partitions.flat_map(|one| one.replicas.iter().copied()));
        unowned_ids.retain(|id| !self.broker_ids.contains(&Some(*id)));

        let unknown = self.select(|n| self.is_new(n, Kafka) && self.broker_ids[n].is_none());
        let lost_count = unknown.iter().filter(|n| self.part(**n) != Part::Joins).count();
        let absent = self.find_absent_brokers();

        // A broker with only stranded partitions may be a former id of any machine.
        let missed = self.find_missed_brokers();
        for n in unknown {
            // Replicas of another id without a machine may be those of this machine's former disk.
            let is_ambiguous = !uses_server_ids
                || unowned_ids.iter().any(|id| !self.server_ids.contains(&Some(*id)));
            let has_replicas = self.server_ids[n].is_some_and(|id| unowned_ids.contains(&id));
            if self.part(n) == Part::Joins
                || !self.is_in(n, &self.members)
                || !is_ambiguous
                || (uses_server_ids && has_replicas)
            {
                self.broker_ids[n] = self.server_ids[n];
            } else if let (1, [id]) = (lost_count, &missed[..]) {
                self.broker_ids[n] = Some(*id);
            } else if self.cluster.is_none()
                && !self.options.is_second_plan
                && self.part(n) == Part::Stays
            {
                // The second plan reads the replicas, and only that one writes the broker's file.
            } else if self.part(n) == Part::Stays {
                let config = &self.server(n, Kafka).layout.config;
                self.refuse(n, format!("its broker.id does not follow from the others. The brokers {absent:?} have replicas and do not run. Create {config} there, with only the line broker.id"));
            } else if self.cluster.is_none() || !unowned_ids.is_empty() {
                self.refuse(n, "its broker.id does not follow from the others. First run kafka-reassign-partitions.sh --drain for it");
            }
        }
    }
}
