//! The flags of `kafka-topics`, and which of them go together.

use std::collections::BTreeSet;

use broker_common::flags::{Table, flag, options, takes_value};
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::options::{
    BOOTSTRAP_SERVER, COMMAND_CONFIG, ZOOKEEPER, split_list,
};

options! {
    Options {
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER,
        command_config: Option<String> = COMMAND_CONFIG,
        zookeeper: Option<String> = ZOOKEEPER,
        list: bool = flag("List all topics"),
        create: bool = flag("Create a topic"),
        delete: bool = flag("Delete topics"),
        alter: bool = flag("Change the number of partitions, the replication factor or the configuration"),
        describe: bool = flag("Describe topics"),
        topic: Option<String> = takes_value(
            "TOPIC",
            "Name of the topic to create. For the other actions it is a regular expression, but --delete and --alter take a legal name as it stands",
        ),
        topic_id: Option<String> = takes_value("ID", "Describe the topic with this id"),
        config: Vec<String> = takes_value(
            "KEY=VALUE",
            "Key to set for the topic. May be repeated",
        ).only_with(&["alter", "create"]),
        delete_config: Vec<String> = takes_value(
            "KEY",
            "With --zookeeper, key to reset to its default",
        ).or_named("deleteConfig").only_with(&["alter"]),
        partitions: Option<i32> = takes_value("COUNT", "Number of partitions")
            .only_with(&["alter", "create"]),
        replication_factor: Option<i32> = takes_value(
            "COUNT",
            "Number of replicas of each partition. With --alter, add or remove replicas and wait for the end",
        ).only_with(&["alter", "create"]),
        throttle: Option<i64> = takes_value(
            "RATE",
            "With --alter --replication-factor, bytes per second that each broker copies",
        ).only_with(&["alter"]),
        replica_assignment: Option<String> = takes_value(
            "ASSIGNMENT",
            "Broker ids of each partition, such as 1:2,1:3,2:3",
        ).only_with(&["alter", "create"]),
        under_replicated_partitions: bool = flag("Describe only partitions with replicas out of sync")
            .only_with(&["describe"]),
        unavailable_partitions: bool = flag("Describe only partitions without a live leader")
            .only_with(&["describe"]),
        under_min_isr_partitions: bool = flag(
            "Describe only partitions with fewer replicas in sync than min.insync.replicas",
        ).only_with(&["describe"]),
        at_min_isr_partitions: bool = flag(
            "Describe only partitions with exactly min.insync.replicas replicas in sync",
        ).only_with(&["describe"]),
        topics_with_overrides: bool = flag("Describe only topics that have configurations of their own")
            .only_with(&["describe"]),
        if_exists: bool = flag("Report no error if the topic does not exist")
            .only_with(&["alter", "delete", "describe"]),
        if_not_exists: bool = flag("Report no error if the topic exists").only_with(&["create"]),
        disable_rack_aware: bool = flag("Assign replicas without regard to racks"),
        exclude_internal: bool = flag("Leave out internal topics").only_with(&["list", "describe"]),
        partition_size_limit_per_response: Option<i32> = takes_value(
            "COUNT",
            "Accepted for Apache's scripts, and has no effect",
        ),
    }
    ignored {
        "force" = flag("Accepted for old scripts, and has no effect"),
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Create,
    List,
    Describe,
    Alter,
    Delete,
}

const ACTIONS: [(&str, Action); 5] = [
    ("list", Action::List),
    ("describe", Action::Describe),
    ("create", Action::Create),
    ("alter", Action::Alter),
    ("delete", Action::Delete),
];

/// Flags of which one chooses partitions to describe.
const REPORTS: [&str; 4] = [
    "under-replicated-partitions",
    "under-min-isr-partitions",
    "at-min-isr-partitions",
    "unavailable-partitions",
];

impl Options {
    /// Returns the action, or the flags that are missing or contradict each other.
    pub(super) fn check(&self) -> Result<Action, String> {
        let Some((name, action)) = self.action(&ACTIONS) else {
            return Err("Command must include exactly one action: --list, --describe, --create, \
                        --alter or --delete"
                .to_owned());
        };

        match (&self.bootstrap_server, &self.zookeeper) {
            (None, None) => return Err("--bootstrap-server must be specified".to_owned()),
            (Some(_), Some(_)) => {
                return Err(
                    "Only one of --bootstrap-server or --zookeeper must be specified".to_owned()
                );
            }
            _ => {}
        }

        self.check_required(action)?;
        self.check_combinations(name, action)?;
        Ok(action)
    }

    fn check_required(&self, action: Action) -> Result<(), String> {
        let missing = |name: &str| Err(format!("Missing required argument \"[{name}]\""));
        let named = self.topic.is_some() || self.topic_id.is_some();
        match action {
            Action::List => {}
            Action::Describe if self.if_exists && !named => {
                return Err("--topic or --topic-id is required to describe a topic".to_owned());
            }
            Action::Describe => {}
            _ if self.topic.is_none() => return missing("topic"),
            Action::Create if self.zookeeper.is_some() && self.replica_assignment.is_none() => {
                if self.partitions.is_none() {
                    return missing("partitions");
                }
                if self.replication_factor.is_none() {
                    return missing("replication-factor");
                }
            }
            Action::Alter if self.zookeeper.is_none() => {
                if !self.config.is_empty() {
                    return Err("Option combination \"[[bootstrap-server], [config]]\" can't be \
                                used with option \"[alter]\" (the kafka-configs CLI supports \
                                altering topic configs with a --bootstrap-server option)"
                        .to_owned());
                }
                if self.partitions.is_none() && self.replication_factor.is_none() {
                    return missing("partitions");
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn check_combinations(&self, name: &str, action: Action) -> Result<(), String> {
        let clash =
            |a: &str, b: &str| Err(format!("Option \"[{a}]\" can't be used with option \"[{b}]\""));
        if let Some(unfit) = self.unfit_with(name) {
            return clash(&unfit, name);
        }
        if self.mixes_factor_with_other_changes() {
            return clash("replication-factor", name);
        }
        if self.throttle.is_some() && self.replication_factor.is_none() {
            return Err("Option \"[throttle]\" needs option \"[replication-factor]\"".to_owned());
        }
        if !self.delete_config.is_empty() && self.bootstrap_server.is_some() {
            return clash("delete-config", "bootstrap-server");
        }

        if action == Action::Create && self.replica_assignment.is_some() {
            if self.partitions.is_some() {
                return clash("replica-assignment", "partitions");
            }
            if self.replication_factor.is_some() {
                return clash("replica-assignment", "replication-factor");
            }
        }

        let given = REPORTS.into_iter().filter(|name| self.is_given(name));
        let given: Vec<&str> = given.collect();
        // The least number of replicas in sync is known to brokers and is not in ZooKeeper.
        let by_least = given.iter().find(|name| name.contains("min-isr"));
        if let (Some(report), true) = (by_least, self.zookeeper.is_some()) {
            return clash(report, "zookeeper");
        }

        match given[..] {
            [one, ..] if self.topics_with_overrides => clash(one, "topics-with-overrides"),
            // Each may be given with the others since 3.0.
            [one, other, ..] if self.zookeeper.is_some() => clash(one, other),
            _ => Ok(()),
        }
    }

    /// A new replication factor needs the brokers, and a command that can be repeated.
    pub(super) fn mixes_factor_with_other_changes(&self) -> bool {
        let others = ["zookeeper", "partitions", "replica-assignment"];
        self.alter
            && self.replication_factor.is_some()
            && others.iter().any(|name| self.is_given(name))
    }

    /// `--config` as pairs.
    pub(super) fn configs(&self) -> Result<Vec<(String, String)>, Failure> {
        let pair = |text: &String| {
            let (name, value) = text.split_once('=')?;
            let name = name.trim();
            let value = value.trim();
            (!name.is_empty() && !value.is_empty()).then(|| (name.to_owned(), value.to_owned()))
        };
        self.config.iter().map(pair).collect::<Option<_>>().ok_or_else(|| {
            Failure::new(
                "requirement failed: Invalid topic config: all configs to be added must be in \
                 the format \"key=val\".",
            )
        })
    }

    /// `--replica-assignment`: the brokers of each partition.
    pub(super) fn assignment(&self) -> Result<Option<Vec<Vec<i32>>>, Failure> {
        let Some(text) = self.replica_assignment.as_deref().filter(|t| !t.is_empty()) else {
            return Ok(None);
        };

        let mut partitions: Vec<Vec<i32>> = Vec::new();
        for (index, part) in split_list(text).enumerate() {
            let brokers = part
                .split(':')
                .map(|id| id.trim().parse())
                .collect::<Result<Vec<i32>, _>>()
                .map_err(|_| Failure::new(format!("For input string: \"{part}\"")))?;
            let mut seen = Vec::new();
            for broker in &brokers {
                if seen.contains(broker) {
                    return Err(Failure::new(format!(
                        "Partition replica lists may not contain duplicate entries: {broker}"
                    )));
                }
                seen.push(*broker);
            }

            if partitions.first().is_some_and(|first| first.len() != brokers.len()) {
                return Err(Failure::new(format!(
                    "Partition {index} has different replication factor: {brokers:?}"
                )));
            }
            partitions.push(brokers);
        }
        Ok(Some(partitions))
    }

    /// Apache's broker creates a topic on brokers that it does not know, so a typing mistake is only named.
    pub(super) fn warn_of_absent_brokers(&self, running: &BTreeSet<i32>) -> Result<(), Failure> {
        let named: BTreeSet<i32> = self.assignment()?.into_iter().flatten().flatten().collect();
        for id in named.difference(running) {
            tracing::warn!(
                "--replica-assignment names broker {id}, which does not exist or is not running. Its replicas stay offline \
                 until it starts."
            );
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(line: &str) -> Result<Action, String> {
        let parsed = Options::parse(line.split_whitespace().map(str::to_owned));
        parsed.map_err(|mistake| mistake.text().to_owned())?.check()
    }

    #[test]
    fn flags_that_do_not_go_together_are_refused() {
        assert_eq!(check("--list --bootstrap-server a:1"), Ok(Action::List));
        assert_eq!(check("--create --bootstrap a:1 --topic t"), Ok(Action::Create));
        for bad in [
            "--list",
            "--list --create --bootstrap-server a:1",
            "--bootstrap-server a:1",
            "--list --bootstrap-server a:1 --zookeeper b:2",
            "--create --bootstrap-server a:1",
            "--create --zookeeper a:1 --topic t",
            "--alter --bootstrap-server a:1 --topic t --config a=b",
            "--alter --bootstrap-server a:1 --topic t --replication-factor 2 --partitions 3",
            "--alter --bootstrap-server a:1 --topic t --partitions 3 --throttle 5",
            "--alter --zookeeper a:1 --topic t --replication-factor 2",
            "--describe --bootstrap-server a:1 --partitions 3",
            "--create --bootstrap-server a:1 --topic t --replica-assignment 0 --partitions 1",
        ] {
            assert!(check(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn assignments_are_read() {
        let read = |text: &str| {
            let arguments = ["--replica-assignment", text].map(str::to_owned);
            let options = Options::parse(arguments).unwrap();
            options.assignment().map_err(|e| e.0)
        };
        assert_eq!(read("1,1,"), Ok(Some(vec![vec![1], vec![1]])));
        assert_eq!(read("0:1, 1:2"), Ok(Some(vec![vec![0, 1], vec![1, 2]])));
        assert!(read("0:0").unwrap_err().contains("duplicate entries: 0"));
        assert!(read("0,0:1").unwrap_err().starts_with("Partition 1 has different"));
    }
}
