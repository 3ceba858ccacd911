//! Plans `--restore`. Its steps turn blank machines into a stopped cluster, which the usual plan then starts.
//!
//! Each machine has a mark from before its first restored file until the cluster serves. Files are copied only while no
//! server of the cluster has started, and no server starts before all machines have their files.

use std::collections::BTreeSet;
use std::path::Path;

use super::adoption::{Needs, order_adoption};
use super::hosts::is_address;
use super::layout::Layout;
use super::new_files::DISK_LIMIT_KEY;
use super::{Edit, Preparation, Problems, Step, members};
use crate::facts::Service::{Kafka, ZooKeeper};
use crate::facts::{Facts, Machine, SERVICES, Service};
use crate::saved::{SavedCluster, SavedMachine};
use crate::settings::{Settings, is_loopback};

const MAKE_BLANK: &str = "see \"Restore over a cluster\" in docs/reference/deploy.md";

fn has_started(facts: &Facts) -> bool {
    let is_running = SERVICES.iter().any(|service| facts.server(*service).runs.is_some());
    facts
        .restore
        .as_ref()
        .is_some_and(|mark| mark.has_started || is_running || facts.kafka.stored_id.is_some())
}

/// Whether no machine still waits for files of a restore.
fn is_copy_complete(machines: &[Machine]) -> bool {
    let mut marks = machines.iter().filter_map(|machine| machine.facts.restore.as_ref());
    marks.all(|mark| mark.is_copied) && machines.iter().any(|machine| has_started(&machine.facts))
}

/// Keeps any other command from starting half of a restore.
pub(super) fn refuse_unfinished(machines: &[Machine]) -> Result<(), Problems> {
    match machines.iter().find(|machine| machine.facts.restore.is_some()) {
        Some(machine) if !is_copy_complete(machines) => Err(vec![format!(
            "{} has a part of a backup. Repeat the command with --restore. To give that restore up, {MAKE_BLANK}",
            machine.name
        )]),
        _ => Ok(()),
    }
}

impl Preparation {
    pub(super) fn restore(&mut self, id: &str, saved: &SavedCluster) -> Result<(), Problems> {
        let mut names = BTreeSet::from_iter(saved.machines.iter().map(|one| one.name.as_str()));
        names.extend(saved.unsaved.iter().map(String::as_str));
        if names != self.machines.iter().map(|one| one.name.as_str()).collect() {
            return Err(vec![format!(
                "the backup is of the machines {}. Give your machines these names, and name all of them or none",
                Vec::from_iter(names).join(" ")
            )]);
        }

        let is_starting = self.is_starting(id, saved);
        if !is_starting {
            self.check_blank(id)?;
        }
        if !self.options.is_second_plan {
            self.order_verification(saved);
            self.steps.push((0, Step::Heading("Restoring".into())));
            self.restore_keys(saved)?;
            if is_starting {
                self.notes.push("An earlier run has copied the backup. The servers keep what they have written since.".into());
            }
        }
        if is_starting {
            return Ok(());
        }

        self.notes.push(
            "The brokers delete restored records after one more retention time, or at once if they exceed a log.dir.limit on these \
             disks. The backup keeps them."
                .into(),
        );
        for n in 0..self.machines.len() {
            if let Some(own) = saved.machine(&self.machines[n].name) {
                self.restore_machine(n, own);
            }
        }
        Ok(())
    }

    fn order_verification(&mut self, saved: &SavedCluster) {
        let files = saved.machines.iter().map(|one| self.apply_changes(Kafka, &one.kafka.settings));
        let mut limits = Vec::from_iter(files.map(|settings| list_retention(&settings)));
        limits.dedup();

        // The run may have older settings of a machine that was off.
        if limits.len() > 1 {
            self.notes.push("The saved brokers differ in their retention, so they may delete more than the forecast says. Give them one value with --set.".into());
        }
        self.checks.push((0, Step::VerifyBackup(limits.into_iter().next().unwrap_or_default())));
    }

    /// Whether an earlier run has copied this backup to all machines, and has begun to start them.
    fn is_starting(&self, id: &str, saved: &SavedCluster) -> bool {
        let is_restored = |machine: &Machine| {
            let facts = &machine.facts;
            let is_of_backup = match &facts.restore {
                Some(mark) => mark.id == id,
                // The last steps remove one mark after the other.
                None => facts.kafka.stored_id.is_some() && facts.cluster_id == saved.cluster_id,
            };
            (is_of_backup && facts.zookeeper.data.is_some())
                || saved.unsaved.contains(&machine.name)
        };
        is_copy_complete(&self.machines) && self.machines.iter().all(is_restored)
    }

    fn check_blank(&self, id: &str) -> Result<(), Problems> {
        let mut problems = Vec::new();
        for Machine { name, facts, .. } in &self.machines {
            if facts.restore.as_ref().is_some_and(|mark| mark.id == id) && !has_started(facts) {
                continue;
            }

            let servers = [&facts.kafka, &facts.zookeeper];
            let data =
                servers.iter().find_map(|one| one.data.as_ref().or(one.default_data.as_ref()));
            if let Some(data) = data {
                problems.push(format!("{name}: it has data, such as {data}"));
            } else if servers.iter().any(|server| server.runs.is_some()) {
                problems.push(format!("{name}: a server runs there"));
            }
        }
        if problems.is_empty() {
            return Ok(());
        }

        problems.push(format!(
            "A restore overwrites no data. To start these machines or to replace a card, run this without --restore. \
             To go back to the backup, {MAKE_BLANK}"
        ));
        Err(problems)
    }

    fn restore_keys(&mut self, saved: &SavedCluster) -> Result<(), Problems> {
        if saved.authority.is_empty() {
            return Ok(());
        }
        if !self.options.authority.is_empty() && self.options.authority != saved.authority {
            return Err(vec![format!(
                "{} has another authority than the backup. Rename that folder, or name a new one with --keys",
                self.options.keys
            )]);
        }

        self.options.authority.clone_from(&saved.authority);
        self.options.users_authority.clone_from(&saved.users_authority);
        self.steps.push((0, Step::RestoreKeys));
        Ok(())
    }

    /// Applies `--set` and `--unset`. They precede the first start, at which the former retention would delete records.
    fn apply_changes(&self, service: Service, saved: &Settings) -> Settings {
        let mut settings = saved.clone();
        Layout::read(&self.machines, &self.options).apply_changes(service, &mut settings);
        settings
    }

    fn restore_layouts(&mut self, n: usize, saved: &SavedMachine) {
        for service in SERVICES {
            let saved = saved.server(service);
            let own = &mut self.machines[n].facts.server_mut(service).layout;
            let wanted = saved.layout.as_ref().unwrap_or(own).clone();

            // The backup has the files next to the package's samples.
            let mut needs = Needs::new(service, &wanted, &saved.settings);
            let mut folders =
                SERVICES.iter().filter_map(|one| Path::new(one.default_config()).parent());
            needs
                .exporter_rules
                .take_if(|file| folders.any(|folder| Path::new(file).starts_with(folder)));

            self.checks.push((n, Step::CheckLayout(service, needs)));
            self.steps.extend(order_adoption(service, own, &wanted).map(|step| (n, step)));
            *own = wanted;
        }
    }

    fn restore_machine(&mut self, n: usize, saved: &SavedMachine) {
        let broker = self.apply_changes(Kafka, &complete_broker_settings(saved));
        let zookeeper = &self
            .apply_changes(ZooKeeper, &complete_zookeeper_settings(saved, &self.machines[n].facts));
        let folders = [broker.data_folders(Kafka), zookeeper.data_folders(ZooKeeper)].concat();
        self.checks
            .push((n, Step::CheckFolders { broker_id: saved.broker_id, folders: folders.clone() }));

        let machine = &mut self.machines[n];
        if let Some(limit) = broker.get(DISK_LIMIT_KEY) {
            self.notes
                .push(format!("{}: the restored file has {DISK_LIMIT_KEY}={limit}.", machine.name));
        }
        if let Some(version) = machine.offered.take() {
            machine.installed = Some(version);
            self.steps.extend([(n, Step::Send), (n, Step::Install)]);
        }

        if self.options.knows_layouts {
            self.restore_layouts(n, saved);
        }

        let mut files = vec![(Kafka, saved.kafka.settings.changes_to(&broker))];
        if *zookeeper != saved.zookeeper.settings {
            files.push((ZooKeeper, saved.zookeeper.settings.changes_to(zookeeper)));
        }
        let edit = Edit { files, new_files: Vec::new(), myid: saved.myid };
        self.steps.push((n, Step::RestoreFiles { edit, folders }));
        self.steps.push((n, Step::RestoreRecords(saved.broker_id)));

        let machine = &mut self.machines[n];
        for service in SERVICES {
            let server = machine.facts.server_mut(service);
            server.settings = service.pick(zookeeper, &broker).clone();
            server.trusts.clone_from(&saved.server(service).trusts);
            server.has_file = true;
            server.data = Some("the backup".into());
        }
        machine.facts.zookeeper.stored_id = saved.myid;
    }
}

/// Returns the retention that a broker's file gives to topics, as words `KEY=VALUE`.
fn list_retention(settings: &Settings) -> Vec<String> {
    let number = |unit: &str| settings.get(&format!("log.retention.{unit}"))?.parse::<i64>().ok();
    let minutes = number("minutes").unwrap_or(number("hours").unwrap_or(168).saturating_mul(60));
    let policy = settings.get("log.cleanup.policy").unwrap_or("delete");
    vec![
        format!("retention.ms={}", number("ms").unwrap_or(minutes.saturating_mul(60_000))),
        format!("retention.bytes={}", number("bytes").unwrap_or(-1)),
        format!("cleanup.policy={}", policy.replace(' ', "")),
    ]
}

/// A new card gives its own name a loopback address, on which no other member would reach the server.
fn complete_zookeeper_settings(saved: &SavedMachine, facts: &Facts) -> Settings {
    let mut settings = saved.zookeeper.settings.clone();
    let has_loopback_name = facts.resolved.get(&saved.name).is_some_and(|own| is_loopback(own));
    let member = saved.myid.and_then(|id| members::read(&settings).remove(&id));

    // The machine has resolved only the name of the command.
    if member
        .is_some_and(|own| !is_address(&own.host) && (has_loopback_name || own.host != saved.name))
    {
        settings.set_default("quorumListenOnAllIPs", "true");
    }
    settings
}

/// Adds what the broker had only in its data folder, or by default.
fn complete_broker_settings(saved: &SavedMachine) -> Settings {
    let mut settings = saved.kafka.settings.clone();
    let id = saved.broker_id.to_string();
    if !settings.has("broker.id", &id) {
        // A broker that generates ids refuses a written one of their range.
        settings.set("broker.id", id);
        settings.set("broker.id.generation.enable", "false");
    }
    if settings.broker().log_dirs_key().is_none() {
        settings.set("log.dirs", "/opt/kafka_data");
    }
    settings
}
