//! A reassignment as files and lines of text: what users write, what they read, and what follows for throttles. Pure.
//! Mirrors the parsing and formatting half of Kafka's ReassignPartitionsCommand.

use std::collections::{BTreeMap, BTreeSet};

use broker_common::names::TopicPartition;
use broker_common::zk::json::Assignment;
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::json_file::{
    describe_duplicates, list, list_if_any, parse, parse_number, parse_partition, string_field,
};
use kafka_record_tools::shared::options::split_list;
use serde_json::{Value, json};

use super::dirs::{Dirs, Replica};

/// Replicas by partition.
pub(super) type Replicas = BTreeMap<TopicPartition, Vec<i32>>;

/// Content of `--reassignment-json-file`.
#[derive(Debug, Default)]
pub(super) struct Reassignment {
    /// in the file's order
    pub(super) partitions: Vec<(TopicPartition, Vec<i32>)>,
    /// where `log_dirs` names one
    pub(super) dirs: Dirs,
}

/// The topics of `--topics-to-move-json-file`.
pub(super) fn parse_topics(file: &str) -> Result<Vec<String>, Failure> {
    let json = parse(file)?;
    let names = list(&json, "topics")?.iter().map(|one| string_field(one, "topic"));
    let names = names.map(|name| name.map(str::to_owned));
    let names: Vec<String> = names.collect::<Result<_, _>>()?;
    match describe_duplicates(&names) {
        Some(twice) => Err(Failure::new(format!(
            "List of topics to reassign contains duplicate entries: [{twice}]"
        ))),
        None => Ok(names),
    }
}

/// The ids of `--broker-list`.
pub(super) fn parse_brokers(list: &str) -> Result<Vec<i32>, Failure> {
    let ids = split_list(list).map(|id| {
        let text = || Failure::new(format!("For input string: \"{id}\""));
        id.parse().map_err(|_| text())
    });
    let ids: Vec<i32> = ids.collect::<Result<_, _>>()?;
    match describe_duplicates(&ids) {
        Some(twice) => {
            Err(Failure::new(format!("Broker list contains duplicate entries: [{twice}]")))
        }
        None => Ok(ids),
    }
}

pub(super) fn parse_reassignment(file: &str) -> Result<Reassignment, Failure> {
    let json = parse(file)?;
    let mut read = Reassignment::default();
    for one in list(&json, "partitions")? {
        let tp = parse_partition(one)?;
        let replicas = list(one, "replicas")?.iter().map(parse_number);
        let replicas: Vec<i32> = replicas.collect::<Result<_, _>>()?;
        let dirs = list_if_any(one, "log_dirs")?;
        if dirs.is_some_and(|dirs| dirs.len() != replicas.len()) {
            return Err(Failure::new(format!(
                "Size of replicas list {replicas:?} is different from size of log dirs list {} for partition {tp}",
                Value::from(dirs.unwrap_or_default())
            )));
        }

        for (broker, dir) in replicas.iter().zip(dirs.unwrap_or_default()) {
            let text = || Failure::new(format!("Expected `String` value, received {dir}"));
            let dir = dir.as_str().ok_or_else(text)?;
            if dir != "any" {
                let replica = Replica { broker: *broker, partition: tp.clone() };
                read.dirs.insert(replica, dir.to_owned());
            }
        }
        read.partitions.push((tp, replicas));
    }
    Ok(read)
}

/// Reads and checks the plan before anything is started.
pub(super) fn parse_and_check(file: &str) -> Result<(Replicas, Dirs), Failure> {
    let Reassignment { partitions, dirs } = parse_reassignment(file)?;
    let refuse = |why: String| Err(Failure::new(why));
    if partitions.is_empty() {
        return refuse("Partition reassignment list cannot be empty".into());
    }
    if partitions.iter().any(|(_, replicas)| replicas.is_empty()) {
        return refuse("Partition replica list cannot be empty".into());
    }

    let names: Vec<TopicPartition> = partitions.iter().map(|(tp, _)| tp.clone()).collect();
    if let Some(twice) = describe_duplicates(&names) {
        return refuse(format!(
            "Partition reassignment contains duplicate topic partitions: {twice}"
        ));
    }

    let twice = partitions.iter().filter_map(|(tp, replicas)| {
        let twice = describe_duplicates(replicas)?;
        Some(format!("{tp} contains multiple entries for {twice}"))
    });
    let twice: Vec<String> = twice.collect();
    if !twice.is_empty() {
        let twice = twice.join(". ");
        return refuse(format!(
            "Partition replica lists may not contain duplicate entries: {twice}"
        ));
    }
    Ok((partitions.into_iter().collect(), dirs))
}

/// Formats the plan for `--reassignment-json-file`.
pub(super) fn to_json(replicas: &Replicas) -> String {
    let one = |(tp, replicas): (&TopicPartition, &Vec<i32>)| {
        json!({
            "topic": &*tp.topic,
            "partition": tp.partition,
            "replicas": replicas,
            "log_dirs": vec!["any"; replicas.len()],
        })
    };
    let partitions: Vec<Value> = replicas.iter().map(one).collect();
    json!({ "version": 1, "partitions": partitions }).to_string()
}

pub(super) fn join_commas<T: ToString>(all: impl IntoIterator<Item = T>) -> String {
    let all: Vec<String> = all.into_iter().map(|one| one.to_string()).collect();
    all.join(",")
}

/// The plural ending of a noun for `count`.
pub(super) fn plural_suffix(count: usize) -> &'static str {
    if count == 1 { "" } else { "s" }
}

/// A line of `--list`.
pub(super) fn format_in_progress(tp: &TopicPartition, assignment: &Assignment) -> String {
    let part = |name: &str, ids: &[i32]| match ids {
        [] => String::new(),
        ids => format!(" {name}: {}.", join_commas(ids)),
    };
    format!(
        "{tp}: replicas: {}.{}{}",
        join_commas(&assignment.replicas),
        part("adding", &assignment.adding),
        part("removing", &assignment.removing)
    )
}

/// From where to where a partition's records go.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Move {
    sources: BTreeSet<i32>,
    destinations: BTreeSet<i32>,
}

impl Move {
    pub(super) fn has_copy(&self) -> bool {
        !self.destinations.is_empty()
    }
}

/// All that moves once `proposed` is begun.
pub(super) fn planned_moves(
    under_way: &BTreeMap<TopicPartition, Assignment>,
    proposed: &Replicas,
    current: &Replicas,
) -> BTreeMap<TopicPartition, Move> {
    let begun = under_way.iter().map(|(tp, assignment)| {
        let adding: BTreeSet<i32> = assignment.adding.iter().copied().collect();
        let all: BTreeSet<i32> = assignment.replicas.iter().copied().collect();
        let moves =
            Move { sources: all.difference(&adding).copied().collect(), destinations: adding };
        (tp.clone(), moves)
    });

    let mut moves: BTreeMap<TopicPartition, Move> = begun.collect();
    for (tp, replicas) in proposed {
        let sources = match moves.remove(tp) {
            Some(begun) => begun.sources,
            None => current.get(tp).into_iter().flatten().copied().collect(),
        };
        let new = replicas.iter().copied().filter(|id| !sources.contains(id));
        let destinations = new.collect();
        let one = Move { sources, destinations };
        moves.insert(tp.clone(), one);
    }
    moves
}

/// `leader.` and `follower.replication.throttled.replicas` of each topic.
pub(super) fn throttled_replicas(
    moves: &BTreeMap<TopicPartition, Move>,
) -> BTreeMap<String, [String; 2]> {
    let mut topics: BTreeMap<String, [BTreeSet<String>; 2]> = BTreeMap::new();
    for (tp, one) in moves {
        let [leaders, followers] = topics.entry(tp.topic.to_string()).or_default();
        let replica = |id: &i32| format!("{}:{id}", tp.partition);
        leaders.extend(one.sources.iter().map(replica));
        followers.extend(one.destinations.iter().map(replica));
    }
    topics.into_iter().map(|(topic, replicas)| (topic, replicas.map(join_commas))).collect()
}

pub(super) fn brokers_of(moves: &BTreeMap<TopicPartition, Move>) -> BTreeSet<i32> {
    let ends = moves.values().flat_map(|one| [&one.sources, &one.destinations]);
    ends.flatten().copied().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tp(partition: i32) -> TopicPartition {
        TopicPartition::new("foo", partition)
    }

    #[test]
    fn printed_plan_is_accepted_as_input() {
        let replicas = Replicas::from([(tp(0), vec![1, 2]), (tp(1), vec![3])]);
        let text = to_json(&replicas);
        assert!(text.starts_with(
            r#"{"version":1,"partitions":[{"topic":"foo","partition":0,"replicas":[1,2],"log_dirs":["any","any"]},"#
        ));
        assert_eq!(parse_and_check(&text).unwrap(), (replicas, Dirs::new()));
        let named = text.replacen("[\"any\",\"any\"]", "[\"any\",\"/data/2\"]", 1);
        let (_, dirs) = parse_and_check(&named).unwrap();
        let replica = Replica { broker: 2, partition: tp(0) };
        assert_eq!(dirs, Dirs::from([(replica, "/data/2".to_owned())]));
    }

    #[test]
    fn mistakes_in_files_are_reported() {
        let message = |partitions: &str| {
            let text = format!(r#"{{"version":1,"partitions":[{partitions}]}}"#);
            parse_and_check(&text).unwrap_err().0
        };
        let foo = r#"{"topic":"foo","partition":0,"replicas":[1,2]}"#;
        for (partitions, wanted) in [
            ("", "Partition reassignment list cannot be empty"),
            (
                &format!("{foo},{foo}"),
                "Partition reassignment contains duplicate topic partitions: foo-0",
            ),
            (&foo.replace("1,2", ""), "Partition replica list cannot be empty"),
            (
                &foo.replace("1,2", "1,1"),
                "Partition replica lists may not contain duplicate entries: foo-0 contains multiple entries for 1",
            ),
        ] {
            assert_eq!(message(partitions), wanted);
        }
        assert!(parse_topics("{").is_err());
        let plan = parse_topics(r#"{"partitions":[]}"#).unwrap_err().0;
        assert!(plan.starts_with("No such field exists: `topics`"), "{plan}");
        assert_eq!(parse_brokers("1, 2,").unwrap(), [1, 2]);
        assert_eq!(
            parse_brokers("1,1").unwrap_err().0,
            "Broker list contains duplicate entries: [1]"
        );
        let other = parse_topics(r#"{"version":2}"#).unwrap_err().0;
        assert_eq!(other, "Not supported version field value 2");
    }

    #[test]
    fn throttles_are_for_what_moves() {
        let begun = Assignment { replicas: vec![3, 1], adding: vec![3], removing: vec![1] };
        let under_way = BTreeMap::from([(tp(0), begun)]);
        let current = Replicas::from([(tp(1), vec![1, 2])]);
        let proposed = Replicas::from([(tp(1), vec![2, 4])]);
        let moves = planned_moves(&under_way, &proposed, &current);
        let throttles = throttled_replicas(&moves);
        assert_eq!(throttles["foo"], ["0:1,1:1,1:2".to_owned(), "0:3,1:4".to_owned()]);
        assert_eq!(brokers_of(&moves), [1, 2, 3, 4].into());
    }
}
