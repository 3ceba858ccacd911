//! `kafka-leader-election`: preferred or unclean leaders, for one, some or all partitions (Java: `LeaderElectionCommand`).

use std::collections::BTreeSet;
use std::str::FromStr;
use std::time::Duration;

use broker_common::flags::{Table, flag, options, takes_value};
use broker_common::names::TopicPartition;
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::options::{
    AdminClient, BOOTSTRAP_SERVER, Tool, on_standard_error, parse,
};

use super::{elect, join_partitions, read_partitions};

const ABOUT: &str = "This tool attempts to elect a new leader for a set of topic partitions.";

const TOOL: Tool = Tool { about: ABOUT, alone: Some(ABOUT), bad_value: on_standard_error };

/// For connecting and for the answer; the controller has half of it.
const API_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ElectionType {
    Preferred,
    Unclean,
}

impl ElectionType {
    fn name(self) -> &'static str {
        match self {
            Self::Preferred => "PREFERRED",
            Self::Unclean => "UNCLEAN",
        }
    }
}

impl FromStr for ElectionType {
    type Err = ();

    fn from_str(text: &str) -> Result<Self, ()> {
        let known = [Self::Preferred, Self::Unclean].into_iter();
        let mut named = known.filter(|known| known.name().eq_ignore_ascii_case(text));
        named.next().ok_or(())
    }
}

options! {
    Options {
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER,
        admin_config: Option<String> = takes_value("FILE", "Property file for the connection. Also named --command-config")
            .named("admin.config").or_named("command-config"),
        path_to_json_file: Option<String> = takes_value(
            "FILE",
            "File with partitions: {\"partitions\":[{\"topic\":\"foo\",\"partition\":1}]}",
        ),
        topic: Option<String> = takes_value("TOPIC", "Topic of the partition to elect a leader for"),
        partition: Option<i32> = takes_value("NUMBER", "Partition of --topic"),
        all_topic_partitions: bool = flag("Elect leaders for all partitions that need another one"),
        election_type: Option<ElectionType> = takes_value(
            "TYPE",
            "preferred elects the first assigned replica. unclean elects any live replica if there is no leader",
        ),
    }
}

impl Options {
    fn check(&self) -> Result<ElectionType, String> {
        let needed = ["bootstrap-server", "election-type"].into_iter();
        let missing: Vec<&str> = needed.filter(|name| !self.is_given(name)).collect();
        let election_type = if missing.is_empty() { self.election_type } else { None };
        let Some(election_type) = election_type else {
            let missing = missing.join(", ");
            return Err(format!("Missing required option(s): {missing}"));
        };

        let ways = ["topic", "all-topic-partitions", "path-to-json-file"].into_iter();
        if ways.filter(|name| self.is_given(name)).count() != 1 {
            return Err(
                "One and only one of the following options is required: topic, all-topic-partitions, \
                 path-to-json-file"
                    .to_owned(),
            );
        }

        match (&self.topic, self.partition) {
            (Some(_), None) => Err("Missing required option(s): partition".to_owned()),
            (None, Some(_)) => Err("Option partition is only allowed if topic is used".to_owned()),
            _ => Ok(election_type),
        }
    }

    fn partitions(&self) -> Result<Option<BTreeSet<TopicPartition>>, Failure> {
        if let Some(path) = &self.path_to_json_file {
            let empty = "Replica election data is missing \"partitions\" field";
            return read_partitions(path, empty).map(Some);
        }
        let one = self.topic.as_ref().zip(self.partition);
        Ok(one.map(|(topic, index)| BTreeSet::from([TopicPartition::new(topic, index)])))
    }
}

pub(crate) async fn run(args: Vec<String>) -> i32 {
    let options: Options = match parse(&TOOL, args) {
        Ok(options) => options,
        Err(code) => return code,
    };
    match execute(&options).await {
        Ok(()) => 0,
        Err(failure) => on_standard_error(&failure.0),
    }
}

async fn execute(options: &Options) -> Result<(), Failure> {
    let election_type = options.check().map_err(Failure)?;
    let partitions = options.partitions()?;
    let servers = &options.bootstrap_server;
    let config = &options.admin_config;
    let client = AdminClient::new(servers.as_deref(), config.as_deref(), API_TIMEOUT)?;
    let kind = match election_type {
        ElectionType::Preferred => 0,
        ElectionType::Unclean => 1,
    };
    let results = elect(client, kind, partitions.as_ref(), 15_000).await?;
    let name = election_type.name();
    if !results.elected.is_empty() {
        let elected = join_partitions(&results.elected);
        println!("Successfully completed leader election ({name}) for partitions {elected}");
    }

    if !results.unneeded.is_empty() {
        let unneeded = join_partitions(&results.unneeded);
        println!("Valid replica already elected for partitions {unneeded}");
    }

    for (tp, why) in &results.failed {
        println!("Error completing leader election ({name}) for partition: {tp}: {why}");
    }

    match results.failed.len() {
        0 => Ok(()),
        count => Err(Failure(format!("{count} replica(s) could not be elected"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn which_partitions_has_to_be_clear() {
        let check = |line: &str| {
            let line = format!("--bootstrap-server a:1 {line}");
            let options = Options::parse(line.split_whitespace().map(str::to_owned));
            options.unwrap().check()
        };
        let preferred = "--election-type preferred";
        let all = format!("{preferred} --all-topic-partitions");
        assert_eq!(check(&all), Ok(ElectionType::Preferred));
        assert_eq!(
            check("--all-topic-partitions"),
            Err("Missing required option(s): election-type".into())
        );
        assert!(check(preferred).unwrap_err().starts_with("One and only one"));
        let alone = format!("{preferred} --topic t");
        assert_eq!(check(&alone), Err("Missing required option(s): partition".into()));
        let unclean = check("--election-type UNCLEAN --topic t --partition 0");
        assert_eq!(unclean, Ok(ElectionType::Unclean));
    }
}
