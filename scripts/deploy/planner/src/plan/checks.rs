//! Finds the reasons to change nothing.

use std::collections::BTreeSet;

use super::layout::Layout;
use super::security::Stage;
use super::{Problems, members};
use crate::facts::Service::{Kafka, ZooKeeper};
use crate::facts::{Goal, Listener, Machine, Part, Runs, SERVICES, StoppedServer};
use crate::health::START_EMPTY_KEY;
use crate::settings::{PROTECTED_ROOTS_KEY, is_loopback};

const MAX_CLOCK_DIFFERENCE_MS: i64 = 10_000;
const NOTED_CLOCK_DIFFERENCE_MS: i64 = 1000;
const MIN_FREE_MB: u64 = 500;

/// Refuses machines with a node's file. All other checks would take it for a broker without ZooKeeper, so this one is first.
pub(super) fn refuse_nodes(machines: &[Machine]) -> Result<(), Problems> {
    let staying = machines.iter().filter(|machine| machine.part != Part::Leaves);
    let nodes =
        staying.filter(|machine| machine.facts.kafka.settings.get("process.roles").is_some());
    let problems = Vec::from_iter(nodes.map(|machine| {
        format!(
            "{}: {} has process.roles, and deploy.sh manages only brokers with zookeeper.connect. Start and back up such a node \
             with its own scripts",
            machine.name, machine.facts.kafka.layout.config
        )
    }));
    if problems.is_empty() { Ok(()) } else { Err(problems) }
}

impl Layout<'_> {
    pub(super) fn check(&mut self) {
        self.check_open();
        if self.options.goal == Goal::Uninstall {
            return self.check_uninstall();
        }
        if self.options.goal == Goal::Backup {
            return self.check_backup();
        }

        self.reachable().into_iter().for_each(|n| self.check_machine(n));
        let identities =
            self.machines.iter().map(|one| (!one.is_unreachable).then_some(&one.facts.identity));
        self.check_distinct(identities.collect(), "are the same machine. Name it once");
        self.check_clocks();
        match self.first_member {
            Some(first_member) => self.check_existing_cluster(first_member),
            None => self.check_new_cluster(),
        }
        self.check_security();
        self.check_changes();
        self.check_notifier();
        if self.uses_keys() || self.has_new_server() || self.options.restored_id.is_some() {
            self.remaining().into_iter().for_each(|n| self.check_name(n));
        }
        self.check_firewalls();
        for n in self.remaining() {
            self.check_restored_hosts(n);
            self.check_managed_hosts(n);
            self.check_apaches_key(n);
            self.note_missing_way_back(n);
        }
        if self.options.goal == Goal::BackToApache {
            self.check_way_back();
        }
    }

    fn check_distinct<T: PartialEq>(&mut self, values: Vec<Option<T>>, sentence: &str) {
        for (n, value) in values.iter().enumerate().filter(|(_, value)| value.is_some()) {
            if let Some(m) = values[..n].iter().position(|other| other == value) {
                self.problems.push(format!("{} and {} {sentence}", self.name(m), self.name(n)));
            }
        }
    }

    fn check_machine(&mut self, n: usize) {
        let facts = &self.machines[n].facts;
        let kafka = &facts.kafka;
        facts.obstacles.iter().for_each(|obstacle| self.refuse(n, obstacle));
        if self.part(n) == Part::Leaves {
            return;
        }

        // Restored records may fill a disk as far as they have filled the former one.
        let min_free_mb = if facts.restore.is_some() { 0 } else { MIN_FREE_MB };
        for (disk, free) in facts.free_mb.iter().filter(|(_, free)| **free < min_free_mb) {
            self.refuse(
                n,
                format!("the disk of {disk} has {free} MB free, and needs {MIN_FREE_MB}"),
            );
        }

        if let Some((written, stored)) =
            facts.broker_id().zip(kafka.stored_id).filter(|(one, other)| one != other)
        {
            self.refuse(n, format!("{} has broker.id={written}, and its data is that of broker {stored}. \
                 If that data is this machine's own, write broker.id={stored}. If you have swapped two disks, swap them back", kafka.layout.config));
        }

        if kafka.settings.has(START_EMPTY_KEY, "true") {
            self.notes.push(format!(
                "Remove {START_EMPTY_KEY} on {} when all partitions have leaders.",
                self.name(n)
            ));
        }
        self.check_server_ports(n);
    }

    fn check_server_ports(&mut self, n: usize) {
        let member = self.server_ids[n].and_then(|id| self.members.get(&id));
        let client_port = self.settings(n, ZooKeeper).client_port(self.server_ids[n]);
        let mut ports =
            Vec::from_iter(member.map_or("2888:3888", |member| &member.ports).split(':'));
        ports.push(&client_port);
        ports.extend(self.settings(n, Kafka).plain_listener().map(|(_, port)| port));
        if self.uses_keys() {
            ports.extend(["2281", "9093"]);
        }
        let ports = ports.into_iter().filter_map(|port| port.parse().ok()).collect();
        self.check_ports(n, ports);
    }

    pub(super) fn check_ports(&mut self, n: usize, ports: Vec<u16>) {
        let facts = &self.machines[n].facts;
        for port in ports {
            if let Some(Listener { program, pid, is_quickstart }) = facts.taken_ports.get(&port) {
                let remedy = if *is_quickstart {
                    "Run scripts/quickstart.sh stop there"
                } else {
                    "Stop that program"
                };
                self.refuse(
                    n,
                    format!("port {port} is taken by {program} (process {pid}). {remedy}"),
                );
            }
        }
    }

    /// The time of a command is uncertain, so this finds the difference that the clocks have at least.
    fn check_clocks(&mut self) {
        let machines = self.machines.iter().filter(|machine| !machine.is_unreachable);
        let ahead = machines.clone().max_by_key(|machine| machine.clock_ms.0);
        let Some((ahead, behind)) = ahead.zip(machines.min_by_key(|machine| machine.clock_ms.1))
        else {
            return;
        };

        let difference = ahead.clock_ms.0.saturating_sub(behind.clock_ms.1);
        let sentence = format!(
            "The clock of {} is {} s ahead of that of {}. Run on both: sudo timedatectl set-ntp true",
            ahead.name,
            difference / 1000,
            behind.name
        );
        if difference > MAX_CLOCK_DIFFERENCE_MS {
            self.problems.push(sentence);
        } else if difference > NOTED_CLOCK_DIFFERENCE_MS {
            self.notes.push(sentence);
        }
    }

    fn check_name(&mut self, n: usize) {
        let name = self.name(n);
        let own = &self.machines[n].facts.own_addresses;
        let line = format!("{} {name}", own.first().map_or("ADDRESS", String::as_str));
        let mut seen = None;
        for m in self.reachable() {
            let remedy = match &self.machines[m].facts.managed_hosts {
                None => format!("Write into its /etc/hosts: {line}"),
                Some(managed) => format!(
                    "Use names such as {}.local, or write into its /etc/hosts and its {}: {line}",
                    name.trim_end_matches(".local"),
                    managed.template
                ),
            };

            match (self.machines[m].facts.resolved.get(name), seen) {
                (None, _) => self.refuse(m, format!("{name} has no address there. {remedy}")),
                (Some(address), _) if is_loopback(address) => {
                    if m != n {
                        self.refuse(m, format!("{name} has the address {address} there. {remedy}"));
                    } else if self.machines.len() > 1 {
                        self.notes.push(format!(
                            "{name}: its own name is {address} there, so its servers listen on all addresses. You need not change that."
                        ));
                    }
                }
                (Some(address), Some(other))
                    if address != other && !(own.contains(address) && own.contains(other)) =>
                {
                    self.refuse(m, format!("{name} is {address} there, and {other} on another machine. Correct /etc/hosts"));
                }
                (address, _) => seen = address,
            }
        }

        if let Some(seen) = seen.filter(|seen| !own.contains(seen)) {
            self.notes.push(format!(
                "The other machines know {name} as {seen}, which is not among its addresses."
            ));
        }
    }

    fn check_managed_hosts(&mut self, n: usize) {
        let managed = self.machines[n].facts.managed_hosts.as_ref();
        let Some(managed) = managed.filter(|managed| !managed.lost_names.is_empty()) else {
            return;
        };

        self.notes.push(format!(
            "At the next boot of {}, cloud-init removes {} from its /etc/hosts. Copy these lines to its {}.",
            self.name(n),
            managed.lost_names.join(" and "),
            managed.template
        ));
    }

    /// An empty cluster would take the ports of a stopped one, and clients would find no topics.
    fn check_stopped_server(&mut self, n: usize) {
        let Some(StoppedServer { config, data }) = &self.machines[n].facts.stopped_server else {
            return;
        };

        self.refuse(n, format!(
            "{config} belongs to a stopped server, whose data includes {data}. To keep that data, start ZooKeeper and Kafka, \
             and run this again. To set up an empty cluster next to it, add --new-cluster"
        ));
    }

    fn check_new_cluster(&mut self) {
        if self.is_resized() {
            return self.refuse(0, "it has no znodes, and --add and --remove need a cluster. Name the cluster's machines without an option");
        }

        for n in self.all() {
            let zookeeper = self.server(n, ZooKeeper);
            let kafka = self.server(n, Kafka);
            if let Some(data) = [&kafka.data, &kafka.default_data, &zookeeper.default_data]
                .into_iter()
                .flatten()
                .next()
            {
                self.refuse(n, format!(
                    "{data} is data of an earlier cluster, and no dataDir of these machines has its znodes. \
                     Restore that cluster's configuration, or move the folder away"
                ));
            }

            if kafka.settings.chroot() != self.settings(0, Kafka).chroot() {
                self.problems.push(format!(
                    "{} and {} have different paths in zookeeper.connect",
                    self.name(0),
                    self.name(n)
                ));
            }
        }

        self.notes.push("This founds a new cluster. To replace a card, name all machines of its cluster instead.".into());
        self.note_access();
        self.note_kept_topics();
        if !self.options.is_new_cluster {
            self.check_former_cluster();
        }
    }

    /// An empty machine cannot know its past, but clients and brokers still have its address.
    fn check_former_cluster(&mut self) {
        let is_named = |name: &String| self.machines.iter().any(|machine| machine.name == *name);
        for n in self.all() {
            self.check_stopped_server(n);
            let list = members::read(self.settings(n, ZooKeeper));
            let config = &self.server(n, ZooKeeper).layout.config;
            if let Some(caller) = &self.machines[n].facts.caller {
                self.refuse(n, format!(
                    "the ZooKeeper server at {caller} has it in its cluster, and this command would found a second one. \
                     Name all machines of that cluster"
                ));
            } else if list.len() > self.machines.len() {
                self.refuse(
                    n,
                    format!(
                        "{config} lists the cluster {}, and this command would found a second one. \
                     Name all of its machines. If that cluster no longer exists, add --new-cluster",
                        members::describe(&list)
                    ),
                );
            }
        }

        let mut known = self.options.known_clusters.iter();
        if let Some(names) =
            known.find(|names| names.iter().any(is_named) && !names.iter().all(is_named))
        {
            self.problems.push(format!(
                "{} knows the cluster {}, and this command would found a second one at one of its addresses. \
                 Name all of its machines. If that cluster no longer exists, add --new-cluster",
                self.options.keys, names.join(" ")
            ));
        }
    }

    pub(super) fn check_identities(&mut self) {
        let mut first_cluster = None;
        for n in self.reachable() {
            let Some(id) = &self.machines[n].facts.cluster_id else { continue };
            let (m, first) = *first_cluster.get_or_insert((n, id));
            if first != id {
                self.problems.push(format!(
                    "{} and {} have data of different Kafka clusters: see cluster.id in meta.properties",
                    self.name(m), self.name(n)
                ));
            }
        }

        self.check_distinct(self.server_ids.clone(), "have the same myid");
        self.check_distinct(self.broker_ids.clone(), "have the same broker.id");
    }

    fn check_existing_cluster(&mut self, first_member: usize) {
        self.reachable().into_iter().for_each(|n| self.check_files(n));
        self.check_identities();
        self.check_votes(first_member);
        self.check_new_settings();
        if self.is_resized() {
            self.all().for_each(|n| self.check_resize(n));
        }

        for n in self.remaining() {
            self.check_written_id(n);
            let topics = Vec::from_iter(self.find_lost_topics(n)).join(", ");
            if !topics.is_empty() {
                self.notes.push(format!(
                    "{} had the only replica of partitions of these topics: {topics}. They have no leader until you restore \
                     its disk, or give them up with kafka-recover.sh. See \"Missing logs\" in docs/reference/recovery.md.",
                    self.name(n)
                ));
            }
        }
    }

    /// With a wrong id, the broker of a new disk would never get its replicas back.
    fn check_written_id(&mut self, n: usize) {
        let Some((cluster, id)) = self.cluster.zip(self.broker_ids[n]) else { return };
        let is_empty = self.part(n) == Part::Stays && self.server(n, Kafka).data.is_none();
        let absent = self.find_missed_brokers();
        if is_empty && cluster.partitions_on(id).next().is_none() && !absent.is_empty() {
            self.refuse(n, format!(
                "broker {id} has no replicas, while the brokers {absent:?} have replicas and do not run. \
                 If this machine was one of them, correct its broker.id. Otherwise start or drain them first"
            ));
        }
    }

    /// Returns the topics with a partition whose only replica was on a disk that is gone.
    pub(super) fn find_lost_topics(&self, n: usize) -> BTreeSet<&str> {
        let is_empty = self.server(n, Kafka).data.is_none() && self.machines.len() > 1;
        if !is_empty {
            return BTreeSet::new();
        }

        let partitions = self.cluster.iter().flat_map(|cluster| &cluster.partitions);
        let lost = partitions.filter(|one| one.replicas == self.broker_ids[n].as_slice());
        lost.map(|one| one.topic.as_str()).collect()
    }

    fn check_files(&mut self, n: usize) {
        let has_apache = self
            .all()
            .any(|m| SERVICES.iter().any(|one| self.server(m, *one).runs == Some(Runs::Apache)));
        let has_data = SERVICES.iter().any(|service| self.server(n, *service).data.is_some());

        // Only its process shows where a server of Apache has its files. A stopped one must not be set up again.
        let may_hide = (has_apache && self.part(n) == Part::Stays)
            || (has_data && self.machines[n].installed.is_none());
        for service in SERVICES {
            let server = self.server(n, service);
            let config = &server.layout.config;
            match &server.data {
                Some(data)
                    if !server.has_file
                        && ((server.settings.0.is_empty()
                            && (self.is_resized() || self.options.is_secure))
                            || self.select(|m| self.part(m) == Part::Stays).len() > 1) =>
                {
                    self.refuse(
                        n,
                        format!(
                            "{data} is data, and {config} is missing or a sample. Restore that file"
                        ),
                    );
                }
                None if may_hide && self.is_new(n, service) => self.refuse(
                    n,
                    format!(
                        "no server of {service} runs, and {config} is missing or a sample. \
                     Start that server, or write its configuration to that file"
                    ),
                ),
                _ => {}
            }
        }
    }

    /// Empty servers with a majority would elect one of themselves, and the others would drop their znodes.
    fn check_votes(&mut self, first_member: usize) {
        let voters = self.select(|n| {
            self.server_ids[n].and_then(|id| self.members.get(&id)).is_some_and(|one| one.is_voter)
        });
        let empty = self.select(|n| voters.contains(&n) && self.has_lost_znodes(n));
        if !empty.is_empty() && 2 * empty.len() >= voters.len() {
            self.problems.push(format!(
                "{} have no znodes, and would outvote {}. Follow \"From one machine to three\" in docs/reference/migration.md",
                Vec::from_iter(empty.iter().map(|n| self.name(*n))).join(" "),
                self.name(first_member)
            ));
        }
    }

    /// A machine that is just joining has never acknowledged a znode, so it has lost none.
    pub(super) fn has_lost_znodes(&self, n: usize) -> bool {
        let facts = &self.machines[n].facts;
        let is_joining =
            self.part(n) == Part::Joins && !self.is_new(n, ZooKeeper) && facts.kafka.data.is_none();
        facts.zookeeper.data.is_none()
            && !is_joining
            && (!facts.is_serving || self.is_new(n, ZooKeeper))
    }

    fn check_resize(&mut self, n: usize) {
        let zookeeper = self.settings(n, ZooKeeper);
        if zookeeper.has("reconfigEnabled", "true")
            || zookeeper.0.keys().any(|key| key.starts_with("group."))
        {
            self.refuse(n, "its ensemble has reconfigEnabled or groups. Follow \"Add and remove members\" in docs/reference/zookeeper.md");
        }

        let (host, _) = self.settings(n, Kafka).tls_address(self.name(n));
        if is_loopback(host) {
            self.refuse(n, format!("other machines cannot reach its broker at {host}. Correct listeners and advertised.listeners"));
        }
        if self.part(n) == Part::Joins && self.lists[n].as_ref().is_some_and(|list| list.len() == 1)
        {
            self.refuse(n, "it has a cluster of its own. Stop its servers, and move their data and configuration files away");
        }

        if self.part(n) != Part::Leaves {
            return self.check_client_address(n);
        }

        if !self.is_in(n, &self.members) {
            self.notes.push(format!("{} is not a member of ZooKeeper's ensemble.", self.name(n)));
        }

        if self.machines[n].is_unreachable {
            self.notes.push(format!(
                "If {} boots again, its broker joins the cluster. Erase its card before that, or else repeat --remove.",
                self.name(n)
            ));
        }

        let Some((id, cluster)) = self.broker_ids[n].zip(self.cluster) else { return };
        let is_gone = self.is_new(n, Kafka);
        if is_gone && cluster.brokers.contains_key(&id) {
            self.refuse(n, format!("its broker {id} is still registered, and ssh does not reach that broker. Repair ssh, or turn the machine off and wait a minute"));
        }

        if let Some(one) = cluster.partitions_on(id).find(|one| one.factor > self.remaining().len())
        {
            self.refuse(n, format!(
                "{} has {} replicas, and fewer brokers would remain. First run kafka-topics.sh --alter --replication-factor",
                one.topic, one.factor
            ));
        }

        if let Some(one) = cluster.partitions_on(id).find(|one| is_gone && one.replicas == [id]) {
            self.refuse(n, format!(
                "{}-{} has its only replica there. First bring the machine back, with a new card if necessary",
                one.topic, one.index
            ));
        }
    }

    fn check_client_address(&mut self, n: usize) {
        let has_tls =
            self.all().any(|m| self.settings(m, Kafka).has("zookeeper.ssl.client.enable", "true"));
        if !has_tls && self.settings(n, ZooKeeper).get("clientPortAddress").is_some_and(is_loopback)
        {
            self.refuse(n, "other machines cannot reach its ZooKeeper server. Remove clientPortAddress, or first run --secure");
        }
    }

    /// Refuses the way back to a broker that cannot read the key of `--secure`, and announces that before `--secure`.
    fn check_apaches_key(&mut self, n: usize) {
        let broker = self.machines[n].facts.apache_broker.as_ref();
        let Some(broker) = broker.filter(|broker| !broker.reads_our_keys()) else {
            return;
        };
        let [major, minor] = broker.version;
        let key = Kafka.tls_file("server.pem");
        let settings = self.settings(n, Kafka);

        // The user may have given the key a password.
        let uses_key = settings.has("ssl.keystore.location", &key)
            && settings.get("ssl.key.password").is_none();
        if self.options.goal == Goal::BackToApache && uses_key {
            self.refuse(n, format!(
                "Apache's Kafka {major}.{minor} ({}) cannot read {key}, because that key has no password. \
                 First give the broker a PKCS12 store: see \"Remove the package\" in docs/reference/migration.md",
                broker.jar
            ));
        } else if self.options.is_secure && self.stage(n, Kafka) == Stage::Plain {
            let note = format!(
                "Apache's Kafka {major}.{minor} cannot read the keys of --secure, so --back-to-apache will need other key stores."
            );
            if !self.notes.contains(&note) {
                self.notes.push(note);
            }
        }
    }

    fn note_missing_way_back(&mut self, n: usize) {
        let mut servers = SERVICES.into_iter().map(|service| self.server(n, service));
        if servers.any(|server| server.runs == Some(Runs::Apache) && server.way_back.is_none()) {
            self.notes.push(format!(
                "{}: --back-to-apache will refuse, because a server of Apache has neither a unit nor its scripts in /opt. \
                 To go back, use --uninstall, and start Apache's servers yourself.",
                self.name(n)
            ));
        }
    }

    fn check_way_back(&mut self) {
        for (n, service) in self.all().flat_map(|n| SERVICES.map(|service| (n, service))) {
            let server = self.server(n, service);
            if server.settings.has("authorizer.dry.run", "true") {
                self.refuse(n, "Apache's broker has no authorizer.dry.run, and would refuse all clients without ACLs. First finish --secure");
            }
            if server.way_back.is_none() || self.is_new(n, service) {
                self.refuse(n, format!(
                    "deploy.sh finds neither a unit nor the scripts of Apache's {service}. Go back by hand: docs/reference/migration.md"
                ));
            }
        }

        if self.all().any(|n| self.settings(n, ZooKeeper).get(PROTECTED_ROOTS_KEY).is_some()) {
            self.notes.push(format!(
                "Apache's ZooKeeper ignores {PROTECTED_ROOTS_KEY}, so each user of these machines can change Kafka's znodes."
            ));
        }
        if self.uses_revocations() {
            self.notes.push("Apache's brokers accept the certificates of removed clients. These clients still have no ACLs.".into());
        }
        self.notes.push("Apache's brokers do not serve share groups or group.protocol=consumer. See docs/reference/groups.md.".into());
    }

    /// A part of a running cluster must give its replicas and its vote away first.
    fn check_uninstall(&mut self) {
        for n in self.all() {
            let mut ids = self.lists[n].iter().flat_map(|list| list.keys());
            let is_part = ids.any(|id| !self.server_ids.contains(&Some(*id)));
            if is_part && self.machines[n].facts.is_serving {
                self.refuse(n, "it serves a cluster with other machines. Name them all, or first take it out with --remove");
            }
            let is_foreign = |service| self.server(n, service).runs == Some(Runs::Apache);
            if self.machines[n].installed.is_some() && SERVICES.into_iter().any(is_foreign) {
                self.refuse(n, "a server of Apache runs here, which the removal could stop. Use --back-to-apache");
            }
        }
    }
}
