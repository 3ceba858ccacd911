//! Machines in memory. They carry out steps, and assert the rules of a plan before and after each one.

use std::collections::BTreeSet;

use crate::facts::Service::{Kafka, ZooKeeper};
use crate::facts::{
    Facts, Goal, Machine, Options, Part, RestoreMark, Runs, SERVICES, Service, WayBack,
};
use crate::health::{Cluster, Partition, Repairs};
use crate::plan::security::{Stage, principal, read_stage};
use crate::plan::{Edit, Keys, Problems, Step, Timeout, members, plan};
use crate::settings::{PROTECTED_ROOTS_KEY, Settings};

pub(super) const MACHINE_COUNT: usize = 7;
const BACKUP_ID: &str = "backup";
pub(super) const RETENTION: &str = "log.retention.hours";

#[derive(Clone, Default)]
pub(super) struct Pi {
    pub machine: Machine,
    /// The settings that each server has read at its start.
    pub started: [Settings; 2],
    /// The authority of its certificate, which is empty if that has expired.
    pub issuer: String,
}

impl Pi {
    pub(super) fn new(n: usize) -> Self {
        let mut facts = Facts {
            identity: n.to_string(),
            has_curl: true,
            has_sudo: true,
            repairs: Repairs::Answered(Vec::new()),
            own_addresses: vec![format!("10.0.0.{n}")],
            ..Facts::default()
        };
        facts.resolved =
            (0..MACHINE_COUNT).map(|m| (format!("pi{m}"), format!("10.0.0.{m}"))).collect();
        for service in SERVICES {
            facts.server_mut(service).layout.config = service.default_config().into();
            facts.server_mut(service).layout.user = service.to_string();
            facts.server_mut(service).way_back = Some(WayBack::Script);
        }
        Self {
            machine: Machine { name: format!("pi{n}"), facts, ..Machine::default() },
            ..Self::default()
        }
    }

    pub(super) fn runs(&self, service: Service) -> bool {
        self.machine.facts.server(service).runs.is_some()
    }

    fn id(&self) -> i64 {
        self.machine.facts.zookeeper.stored_id.unwrap_or(1)
    }

    pub(super) fn voters(&self) -> BTreeSet<i64> {
        let list = members::read(&self.started[0]);
        let voters = list.iter().filter(|(_, member)| member.is_voter).map(|(id, _)| *id);
        if list.is_empty() { [self.id()].into() } else { voters.collect() }
    }

    pub(super) fn stage(&self, service: Service) -> Stage {
        read_stage(service, &self.started[service as usize]).unwrap()
    }

    fn accepts(&self, other: &Self) -> bool {
        let is_trusted =
            !other.issuer.is_empty() && self.machine.facts.zookeeper.trusts.contains(&other.issuer);
        self.stage(ZooKeeper).max(other.stage(ZooKeeper)) < Stage::Uses || is_trusted
    }
}

#[derive(Clone)]
pub(super) struct World {
    pub pis: Vec<Pi>,
    /// The machines of the command.
    pub named: Vec<(usize, Part)>,
    pub cluster: Cluster,
    pub version: u32,
    pub authority: String,
    /// The machines as they were when a backup copied their files.
    saved: Vec<Pi>,
    pub done: Vec<(usize, Step)>,
}

impl World {
    pub(super) fn empty(count: usize) -> Self {
        Self {
            pis: (0..MACHINE_COUNT).map(Pi::new).collect(),
            named: (0..count).map(|n| (n, Part::Stays)).collect(),
            cluster: Cluster::default(),
            version: 1,
            authority: "<first>".into(),
            saved: (0..MACHINE_COUNT).map(Pi::new).collect(),
            done: Vec::new(),
        }
    }

    /// Returns a cluster with a topic, whose brokers keep their records for ever.
    pub(super) fn running(count: usize, is_secure: bool) -> Self {
        let mut world = Self::empty(count);
        (0..count).for_each(|n| world.write(n, Kafka, RETENTION, "-1"));
        world.run(&Options { is_secure, ..Options::default() }, usize::MAX).unwrap();
        world.create_topic();
        world.done.clear();
        world
    }

    pub(super) fn create_topic(&mut self) {
        let partitions =
            (0..5).map(|index| Partition { topic: "orders".into(), index, ..Partition::default() });
        self.cluster.partitions = partitions.collect();
        self.spread(None);
        self.catch_up();
    }

    pub(super) fn facts(&mut self, n: usize) -> &mut Facts {
        &mut self.pis[n].machine.facts
    }

    pub(super) fn write(&mut self, n: usize, service: Service, key: &str, value: &str) {
        let server = self.facts(n).server_mut(service);
        server.settings.set(key, value);
        (server.has_file, server.is_stale, server.is_edited) = (true, true, true);
    }

    pub(super) fn stop(&mut self, n: usize, service: Service) {
        self.facts(n).server_mut(service).runs = None;
        self.facts(n).is_serving &= service == Kafka;
        if let Some(id) = service.pick(None, self.facts(n).broker_id()) {
            self.cluster.brokers.remove(&id);
            self.cluster
                .partitions
                .iter_mut()
                .for_each(|one| one.in_sync.retain(|other| *other != id));
        }
    }

    pub(super) fn replace_card(&mut self, n: usize) {
        self.stop(n, Kafka);
        self.pis[n] = Pi::new(n);
    }

    pub(super) fn lose_all_cards(&mut self) {
        (0..MACHINE_COUNT).for_each(|n| self.replace_card(n));
    }

    /// Gives a machine a copy of another one's card. Its servers do not run.
    pub(super) fn clone_card(&mut self, from: usize, to: usize) {
        self.replace_card(to);
        let original = self.pis[from].machine.clone();
        self.pis[to].machine.installed = original.installed;
        for service in SERVICES {
            let server = self.facts(to).server_mut(service);
            server.clone_from(original.facts.server(service));
            server.runs = None;
        }
    }

    /// Makes a backup, and returns the command that restores it.
    pub(super) fn back_up(&mut self) -> Options {
        let before = self.machines();
        self.done.clear();
        self.run(&Options { goal: Goal::Backup, ..Options::default() }, usize::MAX).unwrap();
        assert_eq!(self.machines(), before);

        let saved = self.done.drain(..).find_map(|(_, step)| match step {
            Step::BeginBackup(saved) => Some(saved),
            _ => None,
        });
        Options { restored_id: Some(BACKUP_ID.into()), saved, ..Options::default() }
    }

    fn restore_files(&mut self, n: usize, edit: Edit) {
        for (m, _) in self.named.clone() {
            let facts = self.facts(m);
            let is_blank = facts.zookeeper.data.is_none() && facts.kafka.data.is_none();
            assert!(
                facts.restore.as_ref().map_or(is_blank, |mark| !mark.has_started),
                "pi{m} has data"
            );
        }

        let saved = self.saved[n].clone();
        self.pis[n].issuer = saved.issuer;
        let facts = self.facts(n);
        facts.restore =
            Some(RestoreMark { id: BACKUP_ID.into(), is_copied: false, has_started: false });
        for service in SERVICES {
            let former = saved.machine.facts.server(service);
            let server = facts.server_mut(service);
            server.settings = former.settings.clone();
            server.trusts.clone_from(&former.trusts);
            server.has_file = true;
        }
        facts.zookeeper.data = Some("log.1".into());
        self.configure(n, edit);
    }

    pub(super) fn start(&mut self, n: usize, service: Service, runs: Runs) {
        let mut marks = self.pis.iter().filter_map(|pi| pi.machine.facts.restore.as_ref());
        let is_first = !marks.any(|mark| mark.has_started);
        if let Some(mark) = &mut self.facts(n).restore {
            mark.has_started = true;
            let is_whole = self
                .machines()
                .iter()
                .all(|one| one.facts.kafka.data.is_some() || one.facts.restore.is_none());
            assert!(is_whole || !is_first, "pi{n} starts before all machines have their records");
        }

        let pi = &mut self.pis[n];
        assert_eq!(pi.machine.installed.is_some(), runs == Runs::Unit, "pi{n} has other programs");
        let server = pi.machine.facts.server_mut(service);
        assert!(server.has_file, "pi{n} starts {service} with a sample");
        assert!(
            service == ZooKeeper || server.settings.has(RETENTION, "-1"),
            "pi{n} deletes records"
        );
        (server.runs, server.is_stale, server.is_edited) = (Some(runs), false, false);
        pi.started[service as usize] = server.settings.clone();
        assert!(
            pi.stage(service) == Stage::Plain || !pi.machine.facts.kafka.trusts.is_empty(),
            "pi{n} has no keys"
        );
    }

    /// Lets time pass: servers elect a leader, and replicas copy their records.
    pub(super) fn catch_up(&mut self) {
        for n in 0..MACHINE_COUNT {
            let (pi, voters) = (&self.pis[n], self.pis[n].voters());
            let peers = self.pis.iter().filter(|other| {
                other.runs(ZooKeeper)
                    && voters.contains(&other.id())
                    && other.voters() == voters
                    && pi.accepts(other)
                    && other.accepts(pi)
            });
            let is_serving = pi.runs(ZooKeeper) && 2 * peers.count() > voters.len();
            let (is_leader, is_registered) =
                (voters.last() == Some(&pi.id()), is_serving && pi.runs(Kafka));
            let addresses = pi.started[1]
                .get("advertised.listeners")
                .unwrap_or_default()
                .split(',')
                .map(Into::into)
                .collect();
            let facts = &mut self.pis[n].machine.facts;
            (facts.is_serving, facts.is_leader) = (is_serving, is_serving && is_leader);
            if is_serving {
                facts.zookeeper.data = Some("log.1".into());
            }
            if is_registered {
                (facts.kafka.data, facts.kafka.stored_id) =
                    (Some("meta.properties".into()), facts.broker_id());
                self.cluster.brokers.insert(facts.broker_id().unwrap(), addresses);
            }
        }
        for one in &mut self.cluster.partitions {
            let is_reached = |id: &i64| {
                self.cluster.brokers.get(id).is_some_and(|all| !all.concat().contains("typo"))
            };
            one.in_sync = one.replicas.iter().copied().filter(is_reached).collect();
            one.leader = one.in_sync.first().copied();
        }
    }

    fn report(&self, n: usize) -> Facts {
        let facts = self.pis[n].machine.facts.clone();
        Facts { cluster: facts.is_serving.then(|| self.cluster.clone()), ..facts }
    }

    pub(super) fn machines(&self) -> Vec<Machine> {
        let machines = self.named.iter().map(|&(n, part)| {
            let machine = self.pis[n].machine.clone();
            let offered = Some(self.version.to_string())
                .filter(|version| machine.installed.as_ref() != Some(version));
            Machine { part, offered, facts: self.report(n), ..machine }
        });
        machines.collect()
    }

    /// Runs the command, and interrupts it after some steps. Returns whether it has reached its end.
    pub(super) fn run(&mut self, options: &Options, max_steps: usize) -> Result<bool, Problems> {
        let options = Options {
            authority: self.authority.clone(),
            knows_layouts: true,
            knows_administrators: true,
            ..options.clone()
        };
        for (count, (index, step)) in
            plan(&self.machines(), &options)?.steps.into_iter().enumerate()
        {
            if count == max_steps {
                return Ok(false);
            }
            if step == Step::PlanAgain {
                assert!(!options.is_second_plan);
                return self.run(&Options { is_second_plan: true, ..options }, max_steps - count);
            }
            let n = self.named[index].0;
            self.done.push((n, step.clone()));
            self.apply(n, step, options.goal)?;
            self.assert_rules();
        }
        Ok(true)
    }

    fn apply(&mut self, n: usize, step: Step, goal: Goal) -> Result<(), Problems> {
        assert!(!self.pis[n].machine.is_unreachable);
        match step {
            Step::Install => {
                self.pis[n].machine.installed = Some(self.version.to_string());
                for service in SERVICES {
                    let server = self.facts(n).server_mut(service);
                    server.is_stale = true;
                    if !server.has_file {
                        server.settings = Settings::sample(service);
                    }
                }
            }
            Step::Uninstall => self.pis[n].machine.installed = None,
            Step::Adopt(service, layout) => self.facts(n).server_mut(service).layout = layout,
            Step::Permit { .. } => {
                let administrators = self.facts(n).administrators.clone();
                for service in SERVICES {
                    let server = self.facts(n).server_mut(service);
                    server.permitted_users.clone_from(&administrators);
                    server.permitted_users.extend(server.layout.operator().map(Into::into));
                }
            }
            Step::CopyKeys(keys) => self.copy_keys(n, keys),
            Step::Configure(edit) => self.configure(n, edit),
            Step::SetMembers(edit) => {
                self.configure(n, edit);
                self.stop(n, ZooKeeper);
                self.start(n, ZooKeeper, Runs::Unit);
            }
            Step::Start(service) => self.start(n, service, Runs::Unit),
            Step::StartApache(service, _) => self.start(n, service, Runs::Apache),
            Step::Restart(services) => {
                for service in services {
                    self.stop_safely(n, service);
                    self.start(n, service, Runs::Unit);
                }
            }
            Step::Stop(service) if goal == Goal::Uninstall => self.stop(n, service),
            Step::Stop(service) => self.stop_safely(n, service),
            Step::Wait(Timeout::Full | Timeout::Short, conditions) => {
                self.catch_up();
                let mut missing = conditions.iter().filter_map(|(index, one)| {
                    one.find_missing(&self.report(self.named[*index].0))
                });
                return missing.next().map_or(Ok(()), |reason| Err(vec![reason]));
            }
            Step::SaveFiles => self.saved[n] = self.pis[n].clone(),
            Step::RestoreFiles { edit, .. } => self.restore_files(n, edit),
            Step::RestoreRecords(id) => {
                assert_eq!(self.saved[n].machine.facts.kafka.stored_id, Some(id));
                self.facts(n).kafka.data = Some("orders-0".into());
                self.facts(n).restore.as_mut().unwrap().is_copied = true;
            }
            Step::EndRestore => self.facts(n).restore = None,
            Step::InstallNotifier(config) => self.facts(n).notifier = Some(config),
            Step::RemoveNotifier => self.facts(n).notifier = None,
            Step::SetAside => {
                assert_eq!(self.pis[n].started, <[Settings; 2]>::default(), "pi{n} is not a clone");
                *self.facts(n) = Pi::new(n).machine.facts;
            }
            Step::Replicate | Step::Balance => self.spread(None),
            Step::Drain(id) => self.spread(Some(id)),
            _ => {}
        }
        Ok(())
    }

    fn stop_safely(&mut self, n: usize, service: Service) {
        let id = service.pick(None, self.facts(n).broker_id()).unwrap_or(-1);
        let dead = self.named.iter().filter(|(m, _)| self.pis[*m].machine.is_unreachable).count();
        for one in self.cluster.partitions.iter().filter(|one| one.in_sync.contains(&id)) {
            assert!(
                one.in_sync.len() + dead >= one.replicas.len(),
                "pi{n} stops while a replica is behind"
            );
        }
        self.stop(n, service);
    }

    fn copy_keys(&mut self, n: usize, keys: Keys) {
        let pi = &mut self.pis[n];
        if keys != Keys::Trust {
            pi.issuer.clone_from(&self.authority);
        }
        for service in SERVICES {
            let trusts = &mut pi.machine.facts.server_mut(service).trusts;
            match keys {
                Keys::All => trusts.clone_from(&self.authority),
                Keys::Trust if !trusts.contains(&self.authority) => {
                    trusts.insert_str(0, &self.authority)
                }
                _ => {}
            }
        }
    }

    fn configure(&mut self, n: usize, edit: Edit) {
        for (service, changes) in edit.files {
            let server = self.facts(n).server_mut(service);
            if edit.new_files.contains(&service) {
                assert!(!server.has_file, "pi{n} loses its file");
                server.settings.0.clear();
            }
            (server.has_file, server.is_stale, server.is_edited) = (true, true, true);
            for (key, value) in changes {
                server.settings.remove(&key);
                server.settings.0.extend(value.map(|value| (key, value)));
            }
        }
        let server = &mut self.facts(n).zookeeper;
        assert!(
            edit.myid.is_none() || server.stored_id.is_none() || server.stored_id == edit.myid,
            "pi{n} changes its id"
        );
        server.stored_id = edit.myid.or(server.stored_id);
    }

    fn spread(&mut self, without: Option<i64>) {
        let ids =
            Vec::from_iter(self.cluster.brokers.keys().copied().filter(|id| Some(*id) != without));
        for (at, one) in self.cluster.partitions.iter_mut().enumerate() {
            one.factor = ids.len().min(3);
            one.replicas = ids.iter().copied().cycle().skip(at).take(one.factor).collect();
            one.in_sync.clone_from(&one.replicas);
        }
    }

    fn assert_rules(&self) {
        let running = |service| self.pis.iter().filter(move |pi| pi.runs(service));
        let is_empty = |pi: &&Pi| pi.machine.facts.zookeeper.data.is_none();
        let all_voters = BTreeSet::from_iter(running(ZooKeeper).map(Pi::voters));
        for voters in &all_voters {
            assert!(
                all_voters.iter().all(|other| voters.symmetric_difference(other).count() <= 1),
                "two quorums may be disjoint"
            );
            let empty = running(ZooKeeper).filter(is_empty).filter(|pi| voters.contains(&pi.id()));
            assert!(
                self.cluster.partitions.is_empty() || 2 * empty.count() <= voters.len(),
                "empty servers have a majority"
            );
        }
        let stages = BTreeSet::from_iter(
            SERVICES
                .into_iter()
                .flat_map(|service| running(service).map(move |pi| pi.stage(service) as u8)),
        );
        assert!(
            stages.last().zip(stages.first()).is_none_or(|(high, low)| high - low <= 1),
            "{stages:?}"
        );
        let is_protected = running(ZooKeeper).any(|pi| pi.started[0].has(PROTECTED_ROOTS_KEY, "/"));
        assert!(
            !is_protected || running(Kafka).all(|pi| pi.started[1].has_certificate_for_zookeeper()),
            "ZooKeeper locks a broker out"
        );
        for pi in running(Kafka).filter(|pi| pi.started[1].has("listeners", "SSL://:9093")) {
            let knows = |other: &Pi| {
                pi.started[1].super_users().any(|user| user == principal(&other.machine.name))
            };
            assert!(running(Kafka).all(knows), "{} refuses another broker", pi.machine.name);
        }
    }
}
