//! The log lines and the history of elections by logs. Partitions with the same outcome share one line.

use std::collections::BTreeMap;

use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use broker_common::recover_orders::COMMAND;
use proto_runtime::format::text::format_list;
use proto_status::history::{self, Event, Kind, Partitions};
use tracing::{info, warn};

use super::driver::Settings;
use super::elect::Outcome;

/// Interval at which an unchanged wait is logged again.
const REPEAT_INTERVAL_MS: u64 = 300_000;

pub(super) type ByOutcome = BTreeMap<Outcome, Vec<TopicPartition>>;

/// Remembers when each wait was last logged.
#[derive(Debug, Default)]
pub(super) struct Notices {
    logged_ms: BTreeMap<Outcome, u64>,
    /// The brokers that those lines have named as brokers that never report.
    non_reporting: Vec<BrokerId>,
}

impl Notices {
    /// `non_reporting` are the running brokers that never report.
    pub(super) fn publish(
        &mut self,
        all: &ByOutcome,
        non_reporting: &[BrokerId],
        Settings { timeout_ms, is_node, .. }: Settings,
        now_ms: u64,
    ) {
        if self.non_reporting != non_reporting {
            *self = Self { logged_ms: BTreeMap::new(), non_reporting: non_reporting.to_vec() };
        }

        self.logged_ms.retain(|outcome, at_ms| {
            all.contains_key(outcome) && now_ms < *at_ms + REPEAT_INTERVAL_MS
        });
        for (outcome, partitions) in all {
            let names = to_partitions(partitions);
            match outcome {
                Outcome::Waits { brokers, is_limited } if !self.logged_ms.contains_key(outcome) => {
                    self.logged_ms.insert(outcome.clone(), now_ms);
                    let sentence = format!(
                        "No broker leads {names}, since no running replica is known to have all records: the election waits \
                         for the log of {}.",
                        name_brokers(brokers)
                    );

                    let advice = match timeout_ms {
                        Some(ms) if *is_limited => format!(
                            "Start the other brokers. The most complete log leads without them after {} s at most \
                             (unclean.recovery.timeout.ms), and by default after 30 s if it provably has all records.",
                            ms / 1000
                        ),
                        _ if !non_reporting.is_empty() => format!(
                            "Start each broker with its own disk. Apache's brokers and earlier versions do not report their \
                             logs ({}): start this version on their log.dirs.",
                            name_brokers(non_reporting)
                        ),
                        _ => "Start the other brokers, each with its own disk.".to_owned(),
                    };
                    warn!(
                        "{sentence} {advice} If one cannot return, {COMMAND} shows the other choices, and the records that each gives up"
                    );
                    history::record(Event::new(Kind::Leader, &sentence).with_partitions(names));
                }
                Outcome::WaitsAsEligible { brokers } if !self.logged_ms.contains_key(outcome) => {
                    self.logged_ms.insert(outcome.clone(), now_ms);
                    let limit = match timeout_ms {
                        Some(_) if is_node => "for a few seconds".to_owned(),
                        Some(ms) => format!("up to {} s (unclean.recovery.timeout.ms)", ms / 1000),
                        None => "without a limit (unclean.recovery.timeout.ms=-1)".to_owned(),
                    };
                    info!(
                        "This broker has all committed records of {names}. Before it leads, it waits {limit} for {}, which may \
                         have further records of acks=1",
                        name_brokers(brokers)
                    );
                }
                Outcome::Elected { without } => {
                    let mut sentence = format!(
                        "This broker has the most complete log of {names}, and is elected."
                    );
                    if !without.is_empty() {
                        sentence += &format!(
                            " The log of {} was not compared. If it has further records, they are set aside when it returns.",
                            name_brokers(without)
                        );
                    }
                    info!("{sentence}");
                    history::record(Event::new(Kind::Leader, &sentence).with_partitions(names));
                }
                Outcome::Waits { .. } | Outcome::WaitsAsEligible { .. } | Outcome::Nothing => {}
            }
        }
    }
}

pub(super) fn warn_of_older_zookeeper(partitions: &[TopicPartition]) {
    let names = to_partitions(partitions);
    let sentence = format!(
        "ZooKeeper's state of {names} is older than the logs of this broker, so the replicas compare their logs, and the most \
         complete one leads."
    );
    warn!("{sentence} If ZooKeeper's data was restored, restart each broker that has kept running");
    history::record(Event::new(Kind::Leader, &sentence).with_partitions(names));
}

pub(super) fn warn_of_older_only_replicas(partitions: &[TopicPartition]) {
    warn!(
        "The logs of {} are an older copy, and have no other replica, so later records may be missing. If a newer disk exists, \
         stop this broker before more is written",
        to_partitions(partitions)
    );
}

pub(super) fn to_partitions(partitions: &[TopicPartition]) -> Partitions {
    let mut names = Partitions::default();
    partitions.iter().for_each(|one| names.add(&one.topic, one.partition));
    names
}

/// For example `broker 1 and broker 3`.
fn name_brokers(ids: &[BrokerId]) -> String {
    let names: Vec<String> = ids.iter().map(|id| format!("broker {id}")).collect();
    format_list(&names, names.len())
}
