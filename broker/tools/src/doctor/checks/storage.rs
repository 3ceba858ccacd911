//! Checks of the brokers' resources: disks on other machines, topics that outgrow a disk, and open files.

use std::collections::BTreeMap;

use proto::escape::name_or;
use proto_runtime::format::text::format_size;
use proto_status::doctor::checks::{
    check_own_clock, findings_per_item, low_space_finding, open_files_command,
};
use proto_status::doctor::facts::{DAY_MS, Facts, Folder, Kind, LogDir, Machine, Topic};
use proto_status::findings::{Finding, Rule};

/// Files that a broker needs: for each partition, and for connections.
const FILES_PER_PARTITION: u64 = 3;
const OTHER_FILES: u64 = 4096;
/// Days that are planned for a topic that keeps its records for ever.
const PLANNED_DAYS: f64 = 30.0;
/// Growth up to this size is no finding: `disk` reports a disk that has no room for it.
const MIN_PLANNED_BYTES: u64 = 1 << 20;

/// Bytes that a replica of this size still grows by, if each day brings as much as the last one.
fn expected_growth(topic: &Topic, index: i32, size: u64) -> Option<u64> {
    let settings = topic.settings.as_ref().filter(|set| !set.is_compacted)?;
    let partition = topic.partitions.iter().find(|one| one.index == index)?;
    let per_day = size as f64 * partition.recent_share;
    let by_time = match settings.retention_ms {
        Some(ms) => per_day * (ms as f64 / DAY_MS as f64),
        None => size as f64 + per_day * PLANNED_DAYS,
    };
    let needed = (by_time as u64).min(settings.retention_bytes.unwrap_or(u64::MAX));
    Some(needed.saturating_sub(size))
}

fn disk_plan_finding(
    facts: &Facts,
    topics: &BTreeMap<&str, &Topic>,
    dir: &LogDir,
) -> Option<Finding> {
    let (_, free) = dir.space?;
    let mut by_topic: BTreeMap<&str, u64> = BTreeMap::new();
    for ((name, index), size) in &dir.partitions {
        let topic = topics.get(name.as_str());
        let more = topic.and_then(|topic| expected_growth(topic, *index, *size));
        let sum = by_topic.entry(name).or_default();
        *sum = sum.saturating_add(more.unwrap_or(0));
    }

    let needed = by_topic.values().copied().fold(0, u64::saturating_add);
    let (largest, _) = by_topic.into_iter().max_by_key(|(_, bytes)| *bytes)?;
    (needed > free.max(MIN_PLANNED_BYTES)).then(|| {
        let sentence = format!(
            "at the rate of the last day {} of broker {} needs {} more, most for {largest}, and {} are free",
            dir.path,
            dir.broker,
            format_size(needed),
            format_size(free)
        );

        let command = format!(
            "add a disk, or have the oldest records of each partition deleted: kafka-configs.sh --bootstrap-server {} \
             --alter --entity-type topics --entity-name {} --add-config retention.bytes=BYTES",
            facts.broker_address(),
            name_or(largest, "TOPIC")
        );
        Rule::DiskPlan.warning(sentence, command)
    })
}

pub(super) fn check_disk_plan(facts: &Facts) -> Vec<Finding> {
    let Some(kafka) = facts.kafka() else {
        return Vec::new();
    };
    // With a clock that is behind, older records count for the last day.
    if !check_own_clock(facts).is_empty() {
        return Vec::new();
    }

    let topics = kafka.topics.iter().map(|topic| (topic.name.as_str(), topic)).collect();
    // `disk-outlook` judges a directory with a limit.
    let dirs = kafka
        .log_dirs
        .iter()
        .filter(|dir| dir.forecast.as_ref().is_none_or(|forecast| forecast.limit_bytes.is_none()));
    dirs.filter_map(|dir| disk_plan_finding(facts, &topics, dir)).collect()
}

/// Disks of the brokers whose files the doctor has not read.
pub(super) fn check_remote_disks(facts: &Facts) -> Vec<Finding> {
    let mut found = Vec::new();
    let here = facts.broker_files().filter_map(|(_, file)| file.broker_id());
    let here: Vec<i64> = here.collect();
    let dirs = facts.kafka().into_iter().flat_map(|kafka| &kafka.log_dirs);
    for dir in dirs.filter(|dir| !here.contains(&dir.broker.into())) {
        let (total_bytes, free_bytes) = dir.space.unwrap_or_default();
        let folder =
            Folder { path: dir.path.clone(), total_bytes, free_bytes, ..Folder::default() };
        found.extend(low_space_finding(
            facts,
            Kind::Broker,
            dir.shortage,
            &folder,
            &format!("{} of broker {}", dir.path, dir.broker),
        ));
    }
    found
}

/// Files that the brokers of this machine need, by the partitions of the largest one.
pub(super) fn check_open_files(facts: &Facts) -> Vec<Finding> {
    let dirs = facts.kafka().into_iter().flat_map(|kafka| &kafka.log_dirs);
    let partitions = dirs.map(|dir| dir.partitions.len() as u64).max().unwrap_or(0);
    let needed = partitions * FILES_PER_PARTITION + OTHER_FILES;
    let brokers = |machine: &'_ Machine| machine.servers.clone();
    findings_per_item(facts, brokers, |_, server| {
        let limit = server.open_file_limit;
        (server.name == "broker" && limit < needed).then(|| {
            let sentence =
                format!("the broker may open {limit} files, and can need {needed} or more");
            Rule::OpenFiles.warning(sentence, open_files_command(&server))
        })
    })
}
