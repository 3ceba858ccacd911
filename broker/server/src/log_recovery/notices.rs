//! The log lines and the history of elections by logs. Partitions with the same news share one line.

use std::collections::BTreeMap;

use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use broker_common::recovery::COMMAND;
use proto_runtime::format::text::format_list;
use proto_status::history::{self, Event, Kind, Partitions};
use tracing::{info, warn};

use super::elect::News;

/// Interval at which an unchanged wait is logged again.
const REPEAT_INTERVAL_MS: u64 = 300_000;

pub(super) type ByNews = BTreeMap<News, Vec<TopicPartition>>;

/// Remembers when each wait was last logged.
#[derive(Debug, Default)]
pub(super) struct Notices {
    logged_ms: BTreeMap<News, u64>,
    /// The brokers that those lines have named as silent.
    silent: Vec<BrokerId>,
}

impl Notices {
    /// `silent` are the running brokers that never report. `timeout_ms` is `unclean.recovery.timeout.ms`.
    pub(super) fn publish(
        &mut self,
        all: &ByNews,
        silent: &[BrokerId],
        timeout_ms: Option<u64>,
        now_ms: u64,
    ) {
        if self.silent != silent {
            *self = Self { logged_ms: BTreeMap::new(), silent: silent.to_vec() };
        }

        self.logged_ms
            .retain(|news, at_ms| all.contains_key(news) && now_ms < *at_ms + REPEAT_INTERVAL_MS);
        for (news, partitions) in all {
            let names = to_partitions(partitions);
            match news {
                News::Waits { brokers, is_limited } if !self.logged_ms.contains_key(news) => {
                    self.logged_ms.insert(news.clone(), now_ms);
                    let sentence = format!(
                        "No broker leads {names}, since no running replica is known to have all records: the election waits \
                         for the log of {}.",
                        name_brokers(brokers)
                    );

                    let advice = match timeout_ms {
                        Some(ms) if *is_limited => format!(
                            "The most complete log leads without it after {} s at most (unclean.recovery.timeout.ms).",
                            ms / 1000
                        ),
                        _ if !silent.is_empty() => format!(
                            "Start each broker with its own disk. Apache's brokers and earlier versions do not report their \
                             logs ({}): start this version on their log.dirs.",
                            name_brokers(silent)
                        ),
                        _ => "Start each broker with its own disk.".to_owned(),
                    };
                    warn!(
                        "{sentence} {advice} {COMMAND} shows the other choices, and the records that each gives up"
                    );
                    history::record(Event::new(Kind::Leader, &sentence).with_partitions(names));
                }
                News::Elected { without } => {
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
                News::Waits { .. } | News::Nothing => {}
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
