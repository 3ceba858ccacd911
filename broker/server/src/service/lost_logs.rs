//! Partitions that ZooKeeper knows on this broker and no log directory has: the disk is not mounted, or the id is that of
//! another machine. Leading them empty would lose their records, since followers truncate to their leader.

use std::collections::HashSet;
use std::sync::PoisonError;

use broker_common::ids::BrokerEpoch;
use broker_common::names::TopicPartition;
use broker_common::zk::{access, paths};
use tracing::{error, warn};

use super::Broker;
use crate::replication::missing_logs::MissingLog;

/// Partitions that a line of the log names.
const MAX_NAMED: usize = 5;

impl Broker {
    /// The partitions that this broker must not lead. Different from Java, which serves them empty.
    pub(super) async fn lost_logs(&self, missing: &[MissingLog]) -> HashSet<TopicPartition> {
        let suspects = missing.iter().filter(|one| !one.is_new && one.leads);
        let mut suspects: Vec<_> = suspects.collect();
        if suspects.is_empty() || !self.replicas.has_begun_with_empty_dir().await {
            return HashSet::new();
        }
        let Ok(client) = self.zk.client() else {
            return suspects.iter().map(|one| one.partition.clone()).collect();
        };
        let live = access::children(&client, paths::BROKER_IDS, false).await;
        let is_alone = live.is_ok_and(|live| live == [self.id.to_string()]);
        let accepts_loss = self.config().lost_partitions_start_empty;
        // A cluster of one broker has no other machine whose place it could be.
        suspects.retain(|one| {
            let may_be_empty = accepts_loss || is_alone && one.has_one_replica;
            !(one.is_sole && may_be_empty)
        });
        let states = suspects.iter().map(|one| {
            let partition = &one.partition;
            paths::partition_state(&partition.topic, partition.partition)
        });
        let states = access::get_all(&client, states.collect(), false).await;
        let mut states = states.unwrap_or_default().into_iter();
        let lost = suspects.into_iter().filter(|_| {
            // A younger one was left without any log by a controller that died while it created the partition.
            let state = states.next().flatten();
            state.is_none_or(|(_, stat)| BrokerEpoch(stat.czxid) <= self.first_epoch())
        });
        lost.map(|one| one.partition.clone()).collect()
    }

    /// Logs how many partitions that are not new have no log here. Java logs nothing.
    pub(super) fn report_missing_logs(
        &self,
        missing: &[MissingLog],
        lost: &HashSet<TopicPartition>,
    ) {
        let config = self.config();
        let (place, dirs) = (config.place_of_log_dirs(), config.log_dirs.join(","));
        let reported = self.reported_lost_logs.lock();
        let mut reported = reported.unwrap_or_else(PoisonError::into_inner);
        // The controller repeats its request for an offline replica.
        let lost_now: Vec<_> = lost.difference(&reported).cloned().collect();
        reported.extend(lost_now.iter().cloned());
        if !lost_now.is_empty() {
            let id = self.id;
            error!(
                target: proto_runtime::logging::STARTUP,
                "{place}: log.dirs={dirs}: {} partitions that ZooKeeper knows on broker {id} are not there ({}). This broker does \
                 not lead them, as it would serve them empty. Is the disk mounted, does log.dirs name the folder that had them, and \
                 is broker.id={id} not that of another machine? Put that right and restart. Partitions with other replicas \
                 get a leader when one of these is back. Only if the records of the others are lost for good: restart with \
                 lost.partitions.start.empty=true",
                lost_now.len(),
                join_names(lost_now.iter())
            );
        }
        let begun = missing.iter().filter(|one| !one.is_new && !lost.contains(&one.partition));
        // what may lie on a disk that has failed does not begin
        let begun = begun.filter(|one| self.replicas.is_hosted(&one.partition));
        let begun: Vec<_> = begun.map(|one| &one.partition).collect();
        if !begun.is_empty() {
            warn!(
                target: proto_runtime::logging::STARTUP,
                "{place}: log.dirs={dirs}: {} partitions that ZooKeeper knows on this broker are not there, and start empty ({}): is the \
                 disk mounted, and does log.dirs name the folder that had them? If not, stop this broker before more is \
                 written, and put that right",
                begun.len(),
                join_names(begun.iter().copied())
            );
        }
    }
}

/// For example `t-0, t-1, ...`.
fn join_names<'a>(all: impl ExactSizeIterator<Item = &'a TopicPartition>) -> String {
    let more = if all.len() > MAX_NAMED { ", ..." } else { "" };
    let mut names: Vec<_> = all.map(ToString::to_string).collect();
    names.sort();
    names.truncate(MAX_NAMED);
    names.join(", ") + more
}
