//! Orders the steps. `Rollout` tracks the state that the machines have after the steps so far.

mod removal;
mod securing;

use proto::kafka::listener::{split_listener, split_listeners};

use super::layout::Layout;
use super::members::{self, Members};
use super::new_files::REPLICA_KEYS;
use super::security::{Stage, principal};
use super::{Edit, Keys, Step, Timeout};
use crate::facts::Service::{Kafka, ZooKeeper};
use crate::facts::{Goal, Machine, Part, Runs, SERVICES, Server, Service};
use crate::health::{Condition, START_EMPTY_KEY, to_model_id};
use crate::settings::Settings;

struct Rollout<'a> {
    layout: &'a Layout<'a>,
    machines: Vec<Machine>,
    members: Members,
    needs_keys: Vec<bool>,
    is_set_up: Vec<bool>,
    /// The brokers that only their restart can mend, so that no wait asks them.
    broken: Vec<usize>,
    /// The title of the next steps, which appears only if there are any.
    heading: Option<String>,
    steps: Vec<(usize, Step)>,
}

pub(super) fn order_steps(layout: &Layout) -> Vec<(usize, Step)> {
    let copies_keys = layout.uses_keys() && !layout.rotates_authority();
    let mut rollout = Rollout {
        layout,
        machines: layout.machines.to_vec(),
        members: layout.members.clone(),
        needs_keys: layout.all().map(|n| copies_keys && layout.part(n) != Part::Leaves).collect(),
        is_set_up: vec![false; layout.machines.len()],
        broken: Vec::new(),
        heading: None,
        steps: Vec::new(),
    };

    match layout.options.goal {
        Goal::Run => rollout.run(),
        Goal::Backup => return layout.order_backup(),
        Goal::BackToApache => rollout.go_back(),
        Goal::Uninstall => rollout.uninstall(),
    }
    rollout.steps
}

impl Rollout<'_> {
    fn run(&mut self) {
        let layout = self.layout;
        self.prepare();
        self.begin("Setting up and starting");
        self.start_zookeeper();

        let broken = layout.select(|n| {
            self.runs(n, Kafka) && self.is_broken(n) && self.restart_would_help(n, Kafka)
        });
        let is_unclear = layout.cluster.is_none() || !broken.is_empty();
        if layout.first_member.is_some() && is_unclear && !layout.options.is_second_plan {
            // A broker may only have been starting, or waiting for ZooKeeper.
            let running = layout.select(|n| self.runs(n, Kafka));
            self.wait(
                Timeout::Optional,
                running.into_iter().map(|n| (n, Condition::Registered)).collect(),
            );
            self.push(0, Step::PlanAgain);
        }

        self.start_brokers(broken);
        let starts_own_unit = |(n, step): &(usize, Step)| matches!(step, Step::Start(service) if layout.server(*n, *service).has_own_unit);
        if self.steps.iter().any(starts_own_unit) {
            // A unit of the user may have started Apache's server.
            self.settle();
            self.push(0, Step::PlanAgain);
        }

        self.roll("Updating one machine at a time", |_, service, settings| {
            layout.apply_changes(service, settings)
        });
        if layout.is_resized() {
            self.resize();
        }
        if layout.rotates_authority() {
            self.rotate_authority();
        }
        if layout.options.is_secure {
            self.close_folders();
            self.move_to_tls();
            self.protect_znodes();
        }

        if let Some(client) = &layout.options.removed_client {
            self.remove_client(client);
        }

        self.heading = None;
        self.settle();
        for n in self.restored() {
            self.push(n, Step::EndRestore);
        }
    }

    /// Returns the machines that have the mark of a restore.
    fn restored(&self) -> Vec<usize> {
        self.layout.select(|n| self.machines[n].facts.restore.is_some())
    }

    fn begin(&mut self, heading: &str) {
        self.heading = Some(heading.to_owned());
    }

    fn push(&mut self, n: usize, step: Step) {
        if !matches!(step, Step::Wait(..)) {
            self.steps.extend(self.heading.take().map(|heading| (0, Step::Heading(heading))));
        }
        self.steps.push((n, step));
    }

    fn server(&mut self, n: usize, service: Service) -> &mut Server {
        self.machines[n].facts.server_mut(service)
    }

    fn runs(&self, n: usize, service: Service) -> bool {
        self.machines[n].facts.server(service).runs.is_some()
    }

    /// Returns the members that can run, with ZooKeeper's leader last.
    fn present(&self) -> Vec<usize> {
        let layout = self.layout;
        let is_gone = |n| layout.part(n) == Part::Leaves && layout.is_new(n, ZooKeeper);
        let mut present = layout.select(|n| layout.is_in(n, &self.members) && !is_gone(n));
        present.sort_by_key(|n| self.machines[*n].facts.is_leader);
        present
    }

    fn wait(&mut self, timeout: Timeout, conditions: Vec<(usize, Condition)>) {
        let is_empty = conditions.is_empty();
        let step = Step::Wait(timeout, conditions);
        if !is_empty && self.steps.last().is_none_or(|(_, last)| *last != step) {
            self.push(0, step);
        }
    }

    fn wait_for_quorum(&mut self, machines: &[usize]) {
        self.wait(Timeout::Full, machines.iter().map(|n| (*n, Condition::Serving)).collect());
    }

    /// Waits until all servers serve and all replicas are in sync.
    fn settle(&mut self) {
        let layout = self.layout;
        let condition =
            |n| if self.runs(n, Kafka) { Condition::Registered } else { Condition::Serving };
        let mut conditions = Vec::from_iter(self.present().into_iter().map(|n| (n, condition(n))));
        let is_gone = |n| layout.is_new(n, Kafka) || !layout.is_in(n, &layout.members);
        let gone = layout.all().find(|n| layout.part(*n) == Part::Leaves && is_gone(*n));
        let gone = gone.and_then(|n| layout.broker_ids[n]);
        conditions.push((0, Condition::InSync { gone, former: layout.find_absent_brokers() }));
        self.wait(Timeout::Full, conditions);
    }

    /// Waits until no other broker may need this one for a repair.
    fn wait_for_repairs(&mut self, n: usize) {
        let layout = self.layout;
        let may_be_source = self.runs(n, Kafka) && !layout.is_new(n, Kafka);
        let (true, Some(id)) = (may_be_source, layout.broker_ids[n]) else { return };

        let mut peers = self.present();
        peers.retain(|m| *m != n && self.runs(*m, Kafka));
        peers.retain(|m| layout.awaits_repairs_of(*m) && !self.broken.contains(m));
        let mut added =
            Vec::from_iter(peers.iter().map(|m| (*m, Condition::NeedsNoRepairFrom(id))));

        // A replica may fall behind during a long repair, so both must hold in one pass.
        if let Some((_, Step::Wait(Timeout::Full, conditions))) = self.steps.last_mut() {
            added.retain(|condition| !conditions.contains(condition));
            conditions.append(&mut added);
        }
        self.wait(Timeout::Full, added);
    }

    fn prepare(&mut self) {
        let layout = self.layout;
        self.begin("Preparing");
        if layout.uses_keys() {
            let hosts = layout.remaining().into_iter().map(|n| layout.list_certified_hosts(n));
            self.push(0, Step::MakeKeys(hosts.collect()));
            if layout.uses_revocations() {
                self.push(0, Step::MakeRevocations);
            }
        }

        for n in layout.all() {
            if layout.part(n) == Part::Leaves && !self.present().contains(&n) {
                self.machines[n].offered = None;
            } else if self.machines[n].offered.is_some() {
                // A machine that was removed has lost the keys that its files name, and the new programs check these files.
                if layout.part(n) == Part::Joins && layout.stage(n, ZooKeeper) != Stage::Plain {
                    self.copy_keys(n);
                }
                self.push(n, Step::Send);
            }
        }

        // The renewal precedes each wait, because servers with expired certificates have no quorum.
        for n in layout.select(|n| {
            layout.stage(n, ZooKeeper) != Stage::Plain && layout.machines[n].installed.is_some()
        }) {
            self.copy_keys(n);
        }
    }

    fn copy_keys(&mut self, n: usize) {
        if std::mem::take(&mut self.needs_keys[n]) {
            self.push(n, Step::CopyKeys(Keys::All));
        }
    }

    /// Gives a machine the programs, the keys and the settings for its next start.
    fn install(&mut self, n: usize) {
        if self.machines[n].offered.take().is_some() {
            self.push(n, Step::Install);
            SERVICES.into_iter().for_each(|service| self.server(n, service).is_stale = true);
        }
        self.copy_keys(n);

        let layout = self.layout;
        let edit = self.edit(n, |service, settings| layout.apply_changes(service, settings));
        self.configure(n, edit);
    }

    fn edit(&mut self, n: usize, change: impl Fn(Service, &mut Settings)) -> Edit {
        let mut edit = Edit::default();
        for service in SERVICES {
            let server = self.server(n, service);
            let mut wanted = server.settings.clone();
            change(service, &mut wanted);

            if wanted != server.settings {
                let former = std::mem::replace(&mut server.settings, wanted);
                let is_new = !server.has_file && server.data.is_none();
                edit.new_files.extend(is_new.then_some(service));
                let former = if is_new { Settings::default() } else { former };
                edit.files.push((service, former.changes_to(&server.settings)));
                server.has_file = true;
                server.is_stale = true;
            }
        }
        edit
    }

    /// Writes the files of new servers, and the current list of members if the machine needs it.
    fn edit_identity(&mut self, n: usize, sets_members: bool) -> Edit {
        let layout = self.layout;
        let list = self.members.clone();
        let is_first =
            !std::mem::replace(&mut self.is_set_up[n], true) && layout.part(n) != Part::Leaves;
        let id = layout.server_ids[n];

        // Only the znodes show which id the broker of a lost disk had. The second plan has read them.
        let knows_ids = layout.first_member.is_none()
            || layout.cluster.is_some()
            || layout.options.is_second_plan;
        let mut edit = self.edit(n, |service, settings| {
            let is_new =
                is_first && layout.is_new(n, service) && (service == ZooKeeper || knows_ids);
            if is_new {
                *settings = layout.new_settings(n, service);
            }
            if service == ZooKeeper && (is_new || sets_members) {
                members::write(&list, id.unwrap_or_default(), settings);
            }
        });

        // A new file may name another folder than the one with the stored id.
        let is_moved = is_first && layout.is_new(n, ZooKeeper);
        if list.len() > 1 && (self.server(n, ZooKeeper).stored_id != id || is_moved) {
            self.server(n, ZooKeeper).stored_id = id;
            edit.myid = id;
        }
        edit
    }

    fn configure(&mut self, n: usize, edit: Edit) {
        if edit != Edit::default() {
            self.push(n, Step::Configure(edit));
        }
    }

    fn mark_started(&mut self, n: usize, service: Service) {
        let server = self.server(n, service);
        server.runs = Some(Runs::Unit);
        server.is_stale = false;
        server.is_edited = false;
    }

    fn start(&mut self, n: usize, service: Service) {
        if !self.runs(n, service) {
            self.install(n);
            self.push(n, Step::Start(service));
            self.mark_started(n, service);
        }
    }

    fn stop(&mut self, n: usize, service: Service) {
        if service == Kafka {
            self.wait_for_repairs(n);
        }
        self.server(n, service).runs = None;
        self.push(n, Step::Stop(service));
    }

    fn restart(&mut self, n: usize, services: Vec<Service>) {
        if services.contains(&Kafka) {
            self.wait_for_repairs(n);
        }
        services.iter().for_each(|service| self.mark_started(n, *service));
        self.push(n, Step::Restart(services));
    }

    /// True if a restart would give the server another file, program or certificate.
    fn restart_would_help(&self, n: usize, service: Service) -> bool {
        let machine = &self.layout.machines[n];
        let server = self.layout.server(n, service);
        let is_renewed =
            self.layout.options.is_secure && self.layout.stage(n, service) != Stage::Plain;
        server.runs == Some(Runs::Unit)
            && (self.layout.is_edited(n, service)
                || server.is_stale
                || is_renewed
                || machine.offered.is_some())
    }

    /// Brings the ensemble to a quorum with all of its members.
    fn start_zookeeper(&mut self) {
        let layout = self.layout;
        let present = self.present();
        for &n in &present {
            // A server that still runs alone would begin a history of its own.
            for service in [Kafka, ZooKeeper] {
                // A unit that fails for want of myid would start as soon as that file is back, and vote too early.
                let may_start = self.runs(n, service) || self.machines[n].installed.is_some();
                let is_early = service == ZooKeeper
                    && layout.first_member.is_some()
                    && layout.has_lost_znodes(n);
                if (layout.is_new(n, service) && self.runs(n, service)) || (is_early && may_start) {
                    self.stop(n, service);
                }
            }
        }
        for &n in &present {
            let edit = self.edit_identity(n, false);
            if edit != Edit::default() {
                self.install(n);
            }
            self.configure(n, edit);
        }

        // The servers with znodes form a quorum first, so that an empty one cannot decide the election.
        let is_behind =
            |n: usize| layout.lists[n].as_ref().is_some_and(|list| *list != layout.members);
        let (empty, mut intact): (Vec<usize>, Vec<usize>) =
            present.iter().partition(|n| layout.has_lost_znodes(**n));
        intact.sort_by_key(|n| is_behind(*n));
        for (group, awaited) in [(&intact, &intact), (&empty, &present)] {
            for &n in group {
                if is_behind(n) {
                    self.set_members(n);
                } else if self.runs(n, ZooKeeper)
                    && !self.machines[n].facts.is_serving
                    && self.restart_would_help(n, ZooKeeper)
                {
                    self.install(n);
                    self.restart(n, vec![ZooKeeper]);
                }
                self.start(n, ZooKeeper);
            }
            self.wait_for_quorum(awaited);
        }
    }

    fn start_brokers(&mut self, broken: Vec<usize>) {
        let layout = self.layout;

        // Restored znodes have the sessions of the former brokers, which must expire first.
        // The session of a dead card would make its lost partitions look as if they had a leader.
        let mut replaced = self.restored();
        replaced.extend(
            layout.remaining().into_iter().filter(|n| !layout.find_lost_topics(*n).is_empty()),
        );
        let stopped = replaced.into_iter().filter(|n| !self.runs(*n, Kafka));
        self.wait(Timeout::Full, stopped.map(|n| (n, Condition::Unregistered)).collect());

        for n in self.present() {
            let has_replicas = match layout.cluster.zip(layout.broker_ids[n]) {
                Some((cluster, id)) => cluster.partitions_on(id).next().is_some(),
                None => layout.server(n, Kafka).data.is_some(),
            };

            // A broker that joins starts when the others know it. One that leaves only has to hand over its replicas.
            let is_needed = match layout.part(n) {
                Part::Stays => true,
                Part::Joins => has_replicas,
                Part::Leaves => has_replicas && !layout.is_new(n, Kafka),
            };
            if is_needed {
                self.start(n, Kafka);
            }
        }

        self.broken.clone_from(&broken);
        for n in broken {
            self.install(n);
            self.restart(n, vec![Kafka]);
            self.wait(Timeout::Optional, vec![(n, Condition::Registered)]);
        }
        self.broken.clear();

        for n in layout.remaining().into_iter().filter(|n| !layout.find_lost_topics(*n).is_empty())
        {
            self.wait(Timeout::Full, vec![(n, Condition::Registered)]);
            self.wait(
                Timeout::Short,
                Vec::from_iter(layout.broker_ids[n].map(|id| (n, Condition::Leads(id)))),
            );
        }
    }

    /// True if a wait for this broker's replicas would be a wait for its own restart.
    fn is_broken(&self, n: usize) -> bool {
        let Some((cluster, id)) = self.layout.cluster.zip(self.layout.broker_ids[n]) else {
            return false;
        };
        let Some(addresses) = cluster.brokers.get(&id) else { return true };
        let settings = self.layout.settings(n, Kafka);
        let cluster = cluster.to_model();
        let id = to_model_id(id);
        let all = cluster.topics.values().flat_map(|topic| &topic.partitions);
        let own = all.filter(|one| one.replicas.contains(&id));
        let mut shared = own.clone().filter(|one| one.replicas.len() > 1).peekable();

        // A changed file can repair a broker that is in sync nowhere, has registered a wrong address, or may start lost logs empty.
        let is_useless =
            shared.peek().is_some() && shared.clone().all(|one| !cluster.is_in_sync(one, id));
        let is_cut_off = shared.any(|one| !cluster.is_in_sync(one, id) || one.in_sync == [id]);
        let mut written = split_listeners(settings.get("advertised.listeners").unwrap_or_default());
        let has_moved = written.any(|new @ (name, host, _)| {
            let mut registered = addresses.iter().filter_map(|old| split_listener(old));
            !host.is_empty() && registered.any(|old| old.0 == name && old != new)
        });
        let starts_empty =
            settings.has(START_EMPTY_KEY, "true") && own.clone().any(|one| one.leader < 0);
        self.layout.is_edited(n, Kafka) && (is_useless || (is_cut_off && has_moved) || starts_empty)
    }

    /// Brings one machine after the other to the package and to changed settings.
    fn roll(&mut self, heading: &str, change: impl Fn(usize, Service, &mut Settings)) {
        self.begin(heading);
        for n in self.present() {
            let edit = self.edit(n, |service, settings| change(n, service, settings));
            let is_upgraded = self.machines[n].offered.is_some();
            let facts = &self.machines[n].facts;
            let stale =
                Vec::from_iter(SERVICES.into_iter().filter(|one| {
                    self.runs(n, *one) && (is_upgraded || facts.server(*one).is_stale)
                }));
            let is_taken_over = stale.iter().any(|one| facts.server(*one).runs != Some(Runs::Unit));
            if stale.is_empty() {
                self.configure(n, edit);
                continue;
            }

            // A machine keeps its files during a long repair. A drop-in may let the broker stop together with ZooKeeper.
            self.settle();
            self.wait_for_repairs(n);
            self.install(n);
            self.configure(n, edit);

            // Another server may have stopped in the meantime.
            self.settle();
            self.restart(n, stale);
            self.settle();
            if is_taken_over {
                self.wait(Timeout::Short, vec![(n, Condition::InUnits)]);
            }
        }
    }

    fn roll_brokers(&mut self, heading: &str, change: impl Fn(&mut Settings)) {
        self.roll(heading, |_, service, settings| {
            if service == Kafka {
                change(settings);
            }
        });
    }

    fn set_members(&mut self, n: usize) {
        let was_running = self.runs(n, ZooKeeper);
        self.install(n);
        let edit = self.edit_identity(n, true);
        self.push(n, Step::SetMembers(edit));
        self.mark_started(n, ZooKeeper);
        // A server with the new list may find no quorum until the next one has that list too.
        if was_running {
            self.wait(Timeout::Optional, vec![(n, Condition::Serving)]);
        }
    }

    fn change_member(&mut self, id: i64, list: Members) {
        let layout = self.layout;
        let role = list.get(&id).map_or("leaves", |member| {
            if member.is_voter { "becomes a voter" } else { "becomes an observer" }
        });
        self.begin(&format!("ZooKeeper's server {id} {role}"));
        self.settle();

        let is_subject = |n: &usize| layout.server_ids[*n] == Some(id);
        if !list.contains_key(&id)
            && let Some(n) = self.present().into_iter().find(is_subject)
        {
            self.stop(n, ZooKeeper);
        }

        self.members = list;
        let mut order = self.present();
        order.sort_by_key(|n| !is_subject(n));

        for n in order {
            for service in [Kafka, ZooKeeper] {
                if !self.is_set_up[n] && self.runs(n, service) {
                    self.stop(n, service);
                }
            }
            self.set_members(n);
        }
        self.settle();
    }

    fn resize(&mut self) {
        let layout = self.layout;
        let joining = layout.select(|n| layout.part(n) == Part::Joins);
        let mut path =
            members::find_path(&self.members, &layout.wanted_members).into_iter().peekable();
        while let Some((id, list)) = path.next_if(|(id, list)| list.contains_key(id)) {
            self.change_member(id, list);
        }

        let leaving = layout.all().find(|n| layout.part(*n) == Part::Leaves);
        if !joining.is_empty() {
            self.roll_brokers("Introducing the new machines to the brokers", |settings| {
                layout.name_machines(settings)
            });
            joining.iter().for_each(|n| self.start(*n, Kafka));
        }

        if let Some(n) = leaving {
            self.retire_broker(n);
            path.for_each(|(id, list)| self.change_member(id, list));
            let user = principal(layout.name(n));
            self.roll_brokers(
                &format!("Removing {} from the brokers' files", layout.name(n)),
                |settings| {
                    layout.name_machines(settings);
                    if settings.super_users().any(|known| known == user) {
                        let others =
                            Vec::from_iter(settings.super_users().filter(|known| *known != user));
                        settings.set("super.users", others.join(";"));
                    }
                },
            );
        }

        // Two machines stay if a growth from one was interrupted.
        if layout.machines.len() - joining.len() < 3 {
            self.replicate();
        }

        if !joining.is_empty() {
            self.begin("Spreading the replicas");
            self.settle();
            self.push(0, Step::Balance);
        }
    }

    fn retire_broker(&mut self, n: usize) {
        let is_member = self.layout.is_in(n, &self.members);
        // A machine that was removed while it was dead may have booted again.
        let has_returned =
            !is_member && !self.layout.is_new(n, Kafka) && self.machines[n].installed.is_some();
        if !is_member && !has_returned {
            return;
        }
        let Some(id) = self.layout.broker_ids[n] else {
            return;
        };

        self.begin(&format!("Emptying broker {id}"));
        if has_returned {
            self.stop(n, ZooKeeper);
        }

        self.settle();
        self.push(0, Step::Drain(id));
        if !self.layout.is_new(n, Kafka) {
            self.stop(n, Kafka);
        }

        // A topic may have been created since the last move. The next run then starts the broker again.
        self.wait(Timeout::Short, vec![(0, Condition::Drained(id))]);
    }

    /// Gives a former single machine the replicas of a cluster.
    fn replicate(&mut self) {
        self.begin("Copying all topics to three machines");
        self.settle();

        // With min.insync.replicas=2 a topic of one replica would refuse records.
        self.push(0, Step::Replicate);
        self.roll_brokers("Giving new topics three replicas", |settings| {
            for (key, value) in REPLICA_KEYS {
                if settings.get(key).is_none_or(|now| now == "1") {
                    settings.set(key, value);
                }
            }
        });
        self.push(0, Step::Replicate);
    }
}
