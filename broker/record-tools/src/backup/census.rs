//! The topics of the cluster. A topic that the metadata leaves out counts as deleted only if no broker contradicts that.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use broker_common::clock::Clock;
use proto::kafka::Str;
use proto::kafka::messages::metadata::MetadataResponse;

use super::brokers::Brokers;
use super::error::BackupError;
use super::manifest::{Manifest, State, Topic};
use crate::shared::listing::POLL_INTERVAL;

/// Time for which a topic must stay unlisted. A new controller sends the partitions in several requests.
const MIN_ABSENCE: Duration = Duration::from_secs(1);

/// Topics that may exist although the metadata leaves out some or all of their partitions, with the reason.
type Doubts = BTreeMap<Str, BackupError>;

/// Whether a run succeeds in spite of this doubt. A user without the right to see logs has it after each deletion.
pub(super) fn is_warning(doubt: &BackupError, metadata: &MetadataResponse) -> bool {
    matches!(doubt, BackupError::UnknownLogs(_)) && !metadata.topics.is_empty()
}

/// Returns the metadata of all topics, and the doubts about wanted topics that have outlasted the timeout. `seen` has the
/// topics of earlier passes, which the manifest may not have.
pub(super) async fn list_topics(
    brokers: &mut Brokers,
    manifest: &Manifest,
    seen: &[Topic],
    is_wanted: impl Fn(&str) -> bool,
) -> Result<(MetadataResponse, Doubts), BackupError> {
    let mut since_first_answer = None;
    loop {
        let metadata = brokers.fetch_metadata(None).await?;
        let waited =
            Duration::from_millis(since_first_answer.get_or_insert_with(Clock::start).uptime_ms());
        let counts: BTreeMap<&str, usize> = metadata
            .topics
            .iter()
            .filter_map(|one| Some((one.name.as_deref()?, one.partitions.len())))
            .collect();
        let count_listed = |name: &str| counts.get(name).copied().unwrap_or(0);
        let current = manifest.topics.iter().filter(|one| one.state == State::Current);
        let missing: Vec<&Topic> = current
            .chain(seen)
            .filter(|one| is_wanted(&one.name) && count_listed(&one.name) < one.partitions.len())
            .collect();

        let mut doubts = Doubts::new();
        if missing.is_empty() && !counts.is_empty() {
            return Ok((metadata, doubts));
        }

        for id in metadata.brokers.iter().map(|broker| broker.node_id) {
            let logs = brokers.fetch_logs(id).await;
            // Only former replicas count: Apache's broker keeps a log that was reassigned during its absence.
            for topic in &missing {
                let name = Str::from(&topic.name);
                let unlisted = (0..).zip(&topic.partitions).skip(count_listed(&name));
                for (index, _) in unlisted.filter(|(_, one)| one.replicas.contains(&id)) {
                    let doubt = match &logs {
                        Ok(logs) if logs.partitions.contains(&(name.clone(), index)) => {
                            BackupError::UnlistedLogs(id)
                        }
                        // A topic that was created again may have fewer partitions.
                        Ok(logs) if logs.is_complete || count_listed(&name) > 0 => continue,
                        Ok(_) if doubts.contains_key(&name) => continue,
                        Ok(_) => BackupError::UnknownLogs(id),
                        Err(error) => BackupError::UnconfirmedDeletion(error.to_string()),
                    };
                    doubts.insert(name.clone(), doubt);
                }
            }

            // A broker that has not heard from the controller lists no topics. Any log contradicts such a list.
            if counts.is_empty() {
                let stored = logs
                    .into_iter()
                    .flat_map(|logs| logs.partitions)
                    .filter(|(name, _)| is_wanted(name));
                doubts.extend(stored.map(|(name, _)| (name, BackupError::UnlistedLogs(id))));
            }
        }

        // The metadata also leaves out the topics that ACLs hide. Waiting does not help for these.
        let missing: BTreeSet<Str> = missing.iter().map(|one| Str::from(&one.name)).collect();
        let names = missing.iter().chain(doubts.keys()).cloned().collect();
        let hidden = brokers.find_hidden(&names).await?;
        doubts.retain(|name, _| !hidden.contains(name));

        let is_settled = doubts.values().all(|doubt| is_warning(doubt, &metadata));
        if waited >= MIN_ABSENCE && (is_settled || waited >= brokers.timeout()) {
            doubts.extend(
                missing.intersection(&hidden).map(|name| (name.clone(), BackupError::Hidden)),
            );
            return Ok((metadata, doubts));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
