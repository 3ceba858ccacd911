//! Plans `--backup`, which changes no server. It refuses a cluster that `--restore` could not bring back.

use std::collections::BTreeSet;

use broker_common::names::TRANSACTIONS_TOPIC;

use super::Step;
use super::layout::Layout;
use super::security::{Stage, Trust, principal, read_stage};
use crate::facts::SERVICES;
use crate::facts::Service::Kafka;
use crate::saved::{self, SavedCluster, SavedMachine, SavedServer};
use crate::settings::join_address;

const BY_HAND: &str = "Follow \"Back up by hand\" in docs/reference/backup.md";

impl Layout<'_> {
    pub(super) fn check_backup(&mut self) {
        for n in self.reachable() {
            self.check_saved_machine(n);
        }
        for n in self.select(|n| self.machines[n].is_unreachable) {
            let consequence = match self.find_saved(n) {
                Some(_) => "This run takes its settings from the previous one",
                None => "No run has its settings, so a restore sets it up like a new card",
            };
            self.notes.push(format!("{}: it does not answer. {consequence}.", self.name(n)));
        }
        self.check_identities();
        if !self.problems.is_empty() {
            return;
        }

        let Some(cluster) = self.cluster else {
            let problem =
                "ZooKeeper does not serve. To start the cluster, run this without --backup";
            return self.problems.push(problem.into());
        };
        let absent = self.find_absent_brokers();
        let served = cluster.partitions.iter().filter(|one| !cluster.is_stranded(one, &absent));
        let mut owners = served.flat_map(|partition| &partition.replicas);
        if let Some(id) = owners.find(|id| !self.broker_ids.contains(&Some(**id))) {
            self.problems.push(format!(
                "broker {id} has replicas, and is on none of these machines. {BY_HAND}"
            ));
        }

        if self.options.saved.as_ref().is_some_and(|saved| saved.cluster_id != self.cluster_id()) {
            self.problems.push(
                "the folder has the backup of another cluster. Keep it, and name a new folder"
                    .into(),
            );
        }
        if self.least_trust() == Trust::Missing {
            self.problems.push(format!(
                "{} does not have the keys of this cluster. Name their folder with --keys",
                self.options.keys
            ));
        }
        if self.options.is_secure && self.first_stage() != Stage::Closed {
            self.problems.push(
                "a backup does not secure the cluster. Give --secure a run of its own".into(),
            );
        }
    }

    fn check_saved_machine(&mut self, n: usize) {
        let machine = &self.machines[n];
        if SERVICES.iter().any(|service| self.is_new(n, *service)) || self.broker_ids[n].is_none() {
            return self.refuse(n, "its servers are not set up. First run this without --backup");
        }
        if machine.installed.is_none() {
            return self.refuse(n, format!("it does not have our package. {BY_HAND}"));
        }
        for obstacle in &machine.facts.obstacles {
            self.refuse(n, obstacle);
        }

        // The brokers hide topics and groups from a user without rights, and report no error.
        let settings = self.settings(n, Kafka);
        let admin = principal("client");
        match read_stage(Kafka, settings) {
            Err(key) => self.refuse(
                n,
                format!(
                    "its broker has {key}, so deploy.sh does not know how to log in. {BY_HAND}"
                ),
            ),
            Ok(Stage::Closed) if !settings.super_users().any(|user| user == admin) => {
                self.refuse(
                    n,
                    format!("a backup must read all topics. Add {admin} to super.users"),
                );
            }
            Ok(_) => {}
        }
    }

    pub(super) fn find_saved(&self, n: usize) -> Option<&SavedMachine> {
        self.options.saved.as_ref()?.machine(self.name(n))
    }

    fn cluster_id(&self) -> Option<String> {
        self.machines.iter().find_map(|machine| machine.facts.cluster_id.clone())
    }

    pub(super) fn order_backup(&self) -> Vec<(usize, Step)> {
        let mut steps = vec![(0, Step::Heading("Backing up".into()))];
        steps.push((0, Step::BeginBackup(self.describe_cluster())));
        for n in self.all() {
            if !self.machines[n].is_unreachable {
                steps.push((n, Step::SaveFiles));
            } else if self.find_saved(n).is_some() {
                steps.push((n, Step::ReuseFiles));
            }
        }

        let has_tls = self.first_stage() > Stage::Plain;
        let addresses = self.reachable().into_iter().map(|n| {
            let settings = self.settings(n, Kafka);
            let name = self.name(n);
            join_address(if has_tls {
                settings.tls_address(name)
            } else {
                settings.plain_address(name)
            })
        });
        steps.push((0, Step::SaveRecords { addresses: addresses.collect(), has_tls }));

        // The znodes are last, so that they know each topic of the records. A follower's log may be behind.
        let leader = self.reachable().into_iter().max_by_key(|n| {
            let facts = &self.machines[*n].facts;
            (facts.is_leader, facts.is_serving)
        });
        steps.push((leader.unwrap_or_default(), Step::SaveZnodes));

        let partitions = self.cluster.iter().flat_map(|cluster| &cluster.partitions);
        let partitions = partitions.filter(|partition| !partition.is_deleted);
        let mut topics = BTreeSet::from_iter(partitions.map(|partition| partition.topic.clone()));
        topics.remove(TRANSACTIONS_TOPIC);
        steps.push((0, Step::EndBackup(topics.into_iter().collect())));
        steps.extend(self.options.kept_runs.map(|count| (0, self.choose_pruned(count))));
        steps
    }

    /// Keeps `count` runs with the new one. Failed runs must not displace the last complete one.
    fn choose_pruned(&self, count: usize) -> Step {
        let runs = &self.options.saved_runs;
        let older = runs.iter().rev().skip(count.saturating_sub(1)).rev();
        Step::PruneBackup {
            removed: older.map(|run| run.number).collect(),
            reserve: runs.iter().rfind(|run| run.is_complete).map(|run| run.number),
        }
    }

    fn describe_cluster(&self) -> SavedCluster {
        let unsaved =
            self.select(|n| self.machines[n].is_unreachable && self.find_saved(n).is_none());
        let machines = self.machines.iter().enumerate().filter_map(|(n, machine)| {
            if machine.is_unreachable {
                return self.find_saved(n).cloned();
            }

            let [zookeeper, kafka] = SERVICES.map(|service| {
                let server = machine.facts.server(service);
                SavedServer {
                    settings: server.settings.clone(),
                    trusts: server.trusts.clone(),
                    layout: Some(server.layout.clone()),
                }
            });
            Some(SavedMachine {
                name: machine.name.clone(),
                myid: machine.facts.zookeeper.stored_id,
                broker_id: machine.facts.broker_id().unwrap_or_default(),
                zookeeper,
                kafka,
            })
        });

        let mut saved = SavedCluster {
            version: saved::VERSION,
            cluster_id: self.cluster_id(),
            authority: String::new(),
            users_authority: String::new(),
            machines: machines.collect(),
            unsaved: unsaved.into_iter().map(|n| self.name(n).to_owned()).collect(),
        };
        if self.has_tls() {
            saved.authority.clone_from(&self.options.authority);
            saved.users_authority.clone_from(&self.options.users_authority);
        }
        saved
    }
}
