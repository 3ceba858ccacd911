//! Notes about brokers that are gone. A tutorial that changes a `broker.id` leaves partitions which no cluster can serve.

use std::collections::BTreeSet;

use broker_common::names::OFFSETS_TOPIC;
use proto::escape::shell_word;
use proto_runtime::format::text::format_first_names;

use super::Step;
use super::layout::Layout;
use super::security::Stage;
use crate::facts::Service::{Kafka, ZooKeeper};

impl Layout<'_> {
    /// Returns the absent brokers that share a partition with a broker of the cluster, and so have been a part of it.
    pub(super) fn find_missed_brokers(&self) -> Vec<i64> {
        let Some(cluster) = self.cluster else { return Vec::new() };
        let absent = self.find_absent_brokers();
        let is_missed =
            |id: &i64| cluster.partitions_on(*id).any(|one| !cluster.is_stranded(one, &absent));
        absent.iter().copied().filter(is_missed).collect()
    }

    pub(super) fn describe_stranded(&self) -> Vec<String> {
        let Some(cluster) = self.cluster else { return Vec::new() };
        let absent = self.find_absent_brokers();
        let (stranded, served): (Vec<_>, Vec<_>) =
            cluster.partitions.iter().partition(|one| cluster.is_stranded(one, &absent));

        let mut notes = Vec::new();
        for topic in BTreeSet::from_iter(stranded.iter().map(|one| &one.topic)) {
            let own = stranded.iter().filter(|one| one.topic == *topic);
            let names = format_first_names(own.clone().map(|one| format!("{topic}-{}", one.index)));
            let ids = BTreeSet::from_iter(own.flat_map(|one| &one.replicas));
            let brokers = format_first_names(ids.iter().map(|id| format!("broker {id}")));
            let mut note = format!(
                "This run skips {names}: all replicas are on {brokers}, which none of these machines has. \
                 If it is on another machine, start it there, and run this again."
            );
            if topic == OFFSETS_TOPIC {
                note += " Consumer groups cannot work without these partitions.";
            }

            // The removal of the znodes would take the topic's other partitions too.
            if served.iter().any(|one| one.topic == *topic) {
                note += " See \"Partitions of a former broker\" in docs/reference/deploy.md.";
            } else {
                note += &format!(
                    " If it is gone for good, you can give the topic up: stop all brokers, run {}, and start them again.",
                    self.describe_deletion(topic)
                );
            }
            notes.push(note);
        }
        notes
    }

    /// Returns the command that deletes a topic's znodes, and its place. A secured cluster obeys only the administrator.
    fn describe_deletion(&self, topic: &str) -> String {
        let name = self.name(0);
        let chroot = self.settings(0, Kafka).chroot().trim_end_matches('/');
        let deletion = format!("deleteall {chroot}/brokers/topics/{topic}");
        if self.options.is_secure || self.stage(0, ZooKeeper) != Stage::Plain {
            let file = format!("{}/client/zookeeper.cfg", self.options.keys);
            return format!(
                "\"scripts/zkCli.sh -server {name}:2281 -client-configuration {} {deletion}\" in your clone",
                shell_word(&file)
            );
        }

        let port = self.settings(0, ZooKeeper).client_port(self.server_ids[0]);
        format!("\"zkCli.sh -server localhost:{port} {deletion}\" on {name}")
    }

    /// Warns of a broker's restart while a dead machine still has replicas.
    pub(super) fn describe_second_outage(&self, steps: &[(usize, Step)]) -> Option<String> {
        let dead = self.all().find(|n| self.machines[*n].is_unreachable)?;
        let drain = steps.iter().position(|(_, step)| matches!(step, Step::Drain(_)))?;
        let mut earlier = steps[..drain].iter();
        if !earlier.any(|(_, step)| matches!(step, Step::Restart(all) if all.contains(&Kafka))) {
            return None;
        }

        Some(format!(
            "Brokers restart while {} is dead and still has replicas. Two brokers are then down, and producers with acks=all may \
             have to wait. With four or more machines, first run only --remove, with the installed package.",
            self.name(dead)
        ))
    }
}
