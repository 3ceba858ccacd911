//! Notes about brokers that are gone. A tutorial that changes a `broker.id` leaves partitions which no cluster can serve.

use std::collections::BTreeSet;

use broker_common::names::OFFSETS_TOPIC;
use proto_runtime::format::text::format_first_names;

use super::Step;
use super::layout::Layout;
use crate::facts::Service::Kafka;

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
                    " If it is gone for good, you can give the topic up: stop all brokers, \
                     run \"zkCli.sh -server localhost:{} deleteall {}/brokers/topics/{topic}\" on {}, and start them again.",
                    self.machines[0].facts.zookeeper.settings.client_port(self.server_ids[0]),
                    self.settings(0, Kafka).chroot().trim_end_matches('/'),
                    self.name(0)
                );
            }
            notes.push(note);
        }
        notes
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
