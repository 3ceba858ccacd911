//! `kafka-get-offsets`: where partitions end, where they begin, or where they were at a time (Java: `GetOffsetShell` of
//! 2.7 and 3.9).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use broker_common::flags::{flag, options, takes_value};
use kafka_record_tools::errors;
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::listing::fetch_all_topics;
use kafka_record_tools::shared::options::{
    BOOTSTRAP_SERVER, COMMAND_CONFIG, Tool, TopicFilter, connect, on_standard_error, parse,
    split_list,
};
use kafka_record_tools::shared::status::note_failure;
use proto_client::kafka_client::offsets::{EARLIEST, LATEST, list_offsets};

const ABOUT: &str = "An interactive shell for getting topic-partition offsets.";

const TOOL: Tool = Tool { about: ABOUT, alone: Some(ABOUT), bad_value: on_standard_error };

/// Times with names, as `ListOffsets` has them.
const NAMED_TIMES: [(&str, i64); 5] = [
    ("latest", LATEST),
    ("earliest", EARLIEST),
    ("max-timestamp", -3),
    ("earliest-local", -4),
    ("latest-tiered", -5),
];

options! {
    Options {
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER,
        broker_list: Option<String> = takes_value("SERVERS", "Former name of --bootstrap-server"),
        topic_partitions: Option<String> = takes_value(
            "PATTERNS",
            "Regular expressions of topics, each with an optional partition or range: \
             topic1:1,topic2:0-3,topic3,topic4:5-,topic5:-3. A range excludes its end",
        ),
        topic: Option<String> = takes_value("REGEX", "Regular expression of the topics (default: all)"),
        partitions: Option<String> = takes_value(
            "NUMBERS",
            "Partitions of these topics, separated by commas (default: all)",
        ),
        time: Option<String> = takes_value(
            "TIME",
            "Offset to print: -1 or latest (the default), -2 or earliest, -3 or max-timestamp, or the first at or after a \
             timestamp in milliseconds",
        ),
        command_config: Option<String> = COMMAND_CONFIG,
        exclude_internal_topics: bool = flag("Leave out internal topics"),
    }
    ignored {
        "offsets" = takes_value("count", ""),
        "max-wait-ms" = takes_value("ms", ""),
    }
}

pub(super) async fn run(args: Vec<String>) -> i32 {
    let options: Options = match parse(&TOOL, args) {
        Ok(options) => options,
        Err(code) => return code,
    };
    match execute(&options).await {
        Ok(()) => 0,
        Err(failure) => on_standard_error(&format!("Error occurred: {failure}")),
    }
}

async fn execute(options: &Options) -> Result<(), Failure> {
    let servers = options.bootstrap_server.as_ref();
    let servers = servers.or(options.broker_list.as_ref());
    if servers.is_none() {
        return Err(Failure::new("Missing required option(s) [bootstrap-server]"));
    }

    let rules = parse_rules(options)?;
    let time = parse_time(options.time.as_deref().unwrap_or("latest"))?;
    let config = options.command_config.as_deref();
    let cluster = connect(servers.map(String::as_str), config).await?;
    let metadata = fetch_all_topics(&cluster).await?;
    let mut times = BTreeMap::new();
    for topic in metadata.topics {
        if options.exclude_internal_topics && topic.is_internal {
            continue;
        }
        let Some(name) = topic.name else {
            continue;
        };
        let indexes = topic.partitions.iter().map(|p| p.partition_index);
        for index in indexes.filter(|index| rules.iter().any(|rule| rule.allows(&name, *index))) {
            times.insert((name.clone(), index), time);
        }
    }

    if times.is_empty() {
        if let Some(named) = options.topic_partitions.as_ref().or(options.partitions.as_ref()) {
            tracing::warn!("No partition matches {named}.");
        }
        return Err(Failure::new(
            "Could not match any topic-partitions with the specified filters",
        ));
    }

    let parts = split_list(options.topic_partitions.as_deref().unwrap_or_default());
    for (part, rule) in parts.zip(&rules) {
        if !times.keys().any(|(name, index)| rule.allows(name, *index)) {
            note_failure();
            tracing::warn!("No partition matches {part}.");
        }
    }

    if let [Rule { partitions: Partitions::Some(named), .. }] = &rules[..] {
        let found: BTreeSet<i32> = times.keys().map(|(_, index)| *index).collect();
        for index in named.difference(&found) {
            note_failure();
            tracing::warn!("No partition matches {index}.");
        }
    }

    let mut lines = BTreeMap::new();
    for ((topic, partition), offset) in list_offsets(&cluster, times).await? {
        let name = format!("{topic}-{partition}");
        match offset {
            Ok(offset) if offset >= 0 => {
                lines.insert(name, format!("{topic}:{partition}:{offset}"));
            }
            // no record is so young
            Ok(_) => {}
            Err(code) => {
                let why = errors::format_exception(code);
                note_failure();
                eprintln!("Skip getting offsets for topic-partition {name} due to error: {why}");
            }
        }
    }

    for line in lines.into_values() {
        println!("{line}");
    }
    Ok(())
}

fn parse_time(text: &str) -> Result<i64, Failure> {
    let mut known = NAMED_TIMES.iter().filter(|(name, _)| *name == text);
    let time = known.next().map(|(_, time)| *time);
    time.or_else(|| text.parse().ok()).ok_or_else(|| {
        Failure::new(format!(
            "Malformed time argument {text}. Please use -1 or latest / -2 or earliest / -3 or max-timestamp / -4 or \
             earliest-local / -5 or latest-tiered, or a specified long format timestamp"
        ))
    })
}

#[derive(Debug)]
enum Partitions {
    All,
    Some(BTreeSet<i32>),
    Between(Range<i32>),
}

/// Partitions that are asked for.
#[derive(Debug)]
struct Rule {
    topics: TopicFilter,
    partitions: Partitions,
}

impl Rule {
    fn allows(&self, topic: &str, partition: i32) -> bool {
        let is_wanted = match &self.partitions {
            Partitions::All => true,
            Partitions::Some(all) => all.contains(&partition),
            Partitions::Between(range) => range.contains(&partition),
        };
        is_wanted && self.topics.allows(topic)
    }

    /// A part of `--topic-partitions`.
    fn parse(text: &str) -> Result<Self, Failure> {
        let (topic, partitions) = text.split_once(':').unwrap_or((text, ""));
        let topic = if topic.is_empty() { ".*" } else { topic };
        let number = |text: &str, otherwise: i32| match text {
            "" => Some(otherwise),
            text if text.bytes().all(|byte| byte.is_ascii_digit()) => text.parse().ok(),
            _ => None,
        };
        let range = match partitions.split_once('-') {
            Some((from, to)) => number(from, 0).zip(number(to, i32::MAX)),
            None if partitions.is_empty() => Some((0, i32::MAX)),
            None => number(partitions, 0).map(|only| (only, only.saturating_add(1))),
        };

        let refused = || Failure::new(format!("Invalid rule specification: {text}"));
        let (from, to) = range.ok_or_else(refused)?;
        Ok(Self { topics: TopicFilter::new(topic)?, partitions: Partitions::Between(from..to) })
    }
}

fn parse_rules(options: &Options) -> Result<Vec<Rule>, Failure> {
    if let Some(list) = &options.topic_partitions {
        if options.topic.is_some() || options.partitions.is_some() {
            return Err(Failure::new(
                "--topic-partitions cannot be used with --topic or --partitions",
            ));
        }
        return split_list(list).map(Rule::parse).collect();
    }

    let partitions = match options.partitions.as_deref().unwrap_or_default() {
        "" => Partitions::All,
        list => {
            let ids: Result<_, _> = split_list(list).map(str::parse).collect();
            Partitions::Some(ids.map_err(|_| {
                Failure::new(format!(
                    "--partitions expects a comma separated list of numeric partition ids, but received: {list}"
                ))
            })?)
        }
    };
    let topics = TopicFilter::new(options.topic.as_deref().unwrap_or(".*"))?;
    Ok(vec![Rule { topics, partitions }])
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker_common::flags::Table;

    fn allowed(line: &str) -> Result<String, String> {
        let options = Options::parse(line.split_whitespace().map(str::to_owned)).unwrap();
        let rules = parse_rules(&options).map_err(|failure| failure.0)?;
        let all = ["a", "b"].into_iter().flat_map(|topic| (0..5).map(move |p| (topic, p)));
        let all = all.filter(|(topic, p)| rules.iter().any(|rule| rule.allows(topic, *p)));
        Ok(all.map(|(topic, p)| format!("{topic}{p}")).collect())
    }

    #[test]
    fn partitions_are_named_in_many_ways() {
        for (line, expected) in [
            ("--topic a", "a0a1a2a3a4"),
            ("--partitions 1,7", "a1b1"),
            ("--topic-partitions a:1,b:2-4", "a1b2b3"),
            ("--topic-partitions a:3-,:-1", "a0a3a4b0"),
            ("--topic-partitions b", "b0b1b2b3b4"),
        ] {
            assert_eq!(allowed(line).as_deref(), Ok(expected), "{line}");
        }
        for (line, begin) in [
            ("--topic a --topic-partitions b", "--topic-partitions cannot"),
            ("--partitions x", "--partitions expects"),
            ("--topic-partitions a:x", "Invalid rule specification: a:x"),
        ] {
            let refused = allowed(line).unwrap_err();
            assert!(refused.starts_with(begin), "{refused}");
        }
    }

    #[test]
    fn times_have_names_or_are_numbers() {
        assert_eq!(parse_time("earliest").unwrap(), -2);
        assert_eq!(parse_time("-1").unwrap(), -1);
        assert_eq!(parse_time("1700000000000").unwrap(), 1_700_000_000_000);
        assert!(parse_time("yesterday").is_err());
    }
}
