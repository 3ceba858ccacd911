//! Compares the brokers' defaults for topics. A partition follows those of its leader, and followers adopt its deletions.
//! Also compares the records that their limits for the disks spare.

use std::collections::{BTreeMap, BTreeSet};

use broker_common::config::{Settings, TopicConfig, TopicOverrides, keys};
use proto::java::properties::Properties;
use proto_runtime::format::text::format_first_names;
use proto_status::doctor::facts::{ConfigFile, Facts};
use proto_status::findings::{Finding, Level, Rule};

type Effect = (Level, &'static str);
type Read = fn(&TopicConfig) -> String;

const DELETES: Effect = (Level::Error, "one broker can delete records that another is set to keep");
const REFUSES: Effect = (Level::Warning, "one leader can refuse records that another accepts");

/// Keys of topics, each with the effect of a difference.
const COMPARED: [(&str, Effect, Read); 10] = [
    ("retention.ms", DELETES, |set| set.retention_ms.max(-1).to_string()),
    ("retention.bytes", DELETES, |set| set.retention_bytes.max(-1).to_string()),
    ("cleanup.policy", DELETES, |set| {
        let parts =
            [set.cleanup_compact.then_some("compact"), set.cleanup_delete.then_some("delete")];
        Vec::from_iter(parts.into_iter().flatten()).join(",")
    }),
    ("delete.retention.ms", DELETES, |set| set.delete_retention_ms.to_string()),
    ("min.compaction.lag.ms", DELETES, |set| set.min_compaction_lag_ms.to_string()),
    ("message.timestamp.type", DELETES, |set| {
        String::from(if set.log_append_time { "LogAppendTime" } else { "CreateTime" })
    }),
    ("max.message.bytes", REFUSES, |set| set.max_message_bytes.to_string()),
    ("min.insync.replicas", REFUSES, |set| set.min_insync_replicas.to_string()),
    ("message.timestamp.before.max.ms", REFUSES, |set| {
        set.message_timestamp_before_max_ms.to_string()
    }),
    ("message.timestamp.after.max.ms", REFUSES, |set| {
        set.message_timestamp_after_max_ms.to_string()
    }),
];

/// Brokers may differ in this key, as their disks do.
const DISK_LIMIT: &str = "log.dir.limit";
/// Keys that are compared among the brokers with a limit.
const SPARING: [&str; 2] = ["log.dir.limit.exempt.topics", "log.dir.limit.min.age.ms"];

struct Compared {
    defaults: TopicConfig,
    settings: Settings,
}

impl Compared {
    fn read_text(&self, key: &str) -> Option<String> {
        Some(self.settings.value(keys::broker_key(key)?).ok()??.to_string())
    }

    /// Returns the value of a key of [`SPARING`], with a list in order. `None`: the broker has no limit.
    fn read_sparing(&self, key: &str) -> Option<String> {
        self.read_text(DISK_LIMIT).filter(|limit| limit != "-1")?;
        let text = self.read_text(key).filter(|text| !text.is_empty());
        let entries = BTreeSet::from_iter(text.as_deref().unwrap_or("not set").split(','));
        Some(Vec::from_iter(entries).join(","))
    }
}

fn synonyms(key: &str) -> &'static [&'static str] {
    keys::topic_key(key).map_or(&[], |key| key.synonyms)
}

/// Returns the keys of a broker that give the compared values.
pub(in crate::doctor) fn broker_keys() -> impl Iterator<Item = &'static str> {
    let keys =
        COMPARED.into_iter().map(|(key, ..)| key).chain(["message.timestamp.difference.max.ms"]);
    keys.flat_map(synonyms).copied().chain([DISK_LIMIT]).chain(SPARING)
}

/// Resolves units and synonyms as the broker does. `None`: a value is invalid, or is the variable of a provider.
fn read_defaults<'a>(value: impl Fn(&str) -> Option<&'a str>) -> Option<Compared> {
    let mut file = Properties::new("");
    for (key, text) in broker_keys().filter_map(|key| Some((key, value(key)?))) {
        file.set(key.to_owned(), text.to_owned(), 0);
    }
    let settings = Settings::new(file, &[]).ok()?;
    Some(Compared { defaults: TopicConfig::new(&settings, &TopicOverrides::new()).ok()?, settings })
}

/// Names each value with its places, if there are several values.
fn describe_difference(
    all: &[(String, Compared)],
    read: &dyn Fn(&Compared) -> Option<String>,
) -> Option<String> {
    let mut places: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (place, set) in all {
        if let Some(value) = read(set) {
            places.entry(value).or_default().push(place.clone());
        }
    }
    let parts = places.iter().map(|(value, places)| {
        format!("{value} for {}", format_first_names(places.iter().cloned()))
    });
    (places.len() > 1).then(|| Vec::from_iter(parts).join("; "))
}

/// True if two brokers have a ZooKeeper server and their path in common.
fn shares_znodes(one: &ConfigFile, other: &ConfigFile) -> bool {
    let connects = [one, other].map(|file| file.connect_string().unwrap_or_default());
    let [(servers, path), (other_servers, other_path)] =
        connects.each_ref().map(|connect| connect.split_once('/').unwrap_or((connect, "")));
    let is_shared =
        |server: &str| other_servers.split(',').any(|other| other.trim() == server.trim());
    path == other_path && servers.split(',').any(is_shared)
}

/// Returns for each file the defaults of all files of its cluster. A machine may have brokers of several clusters.
fn group_files(facts: &Facts) -> Vec<Vec<(String, Compared)>> {
    let groups = facts.broker_files().map(|(_, own)| {
        let files = facts.broker_files().filter(|(_, file)| shares_znodes(own, file));
        Vec::from_iter(files.filter_map(|(machine, file)| {
            let of = if machine.name.is_empty() { "" } else { " of " };
            Some((
                format!("{}{of}{}", file.path, machine.name),
                read_defaults(|key| file.value(key))?,
            ))
        }))
    });
    groups.collect()
}

/// Compares the running brokers, and then the files, which count from the next start on.
pub(super) fn check_differences(facts: &Facts) -> Vec<Finding> {
    let brokers = facts.kafka().into_iter().flat_map(|kafka| &kafka.settings);
    let running = Vec::from_iter(brokers.filter_map(|(id, set)| {
        Some((format!("broker {id}"), read_defaults(|key| set.get(key).map(String::as_str))?))
    }));
    let clusters = group_files(facts);
    let compare = |read: &dyn Fn(&Compared) -> Option<String>| {
        std::iter::once(&running).chain(&clusters).find_map(|all| describe_difference(all, read))
    };
    let spared = SPARING.into_iter().filter_map(|key| {
        let values = compare(&|set| set.read_sparing(key))?;
        let (level, effect) = DELETES;
        let command = format!("give all brokers the same {key}");
        Some(Rule::Differs.finding(level, format!("{key} is {values}: {effect}"), command))
    });

    let found = COMPARED.into_iter().filter_map(|(key, (level, effect), read)| {
        let values = compare(&|set| Some(read(&set.defaults)))?;
        let sentence = format!("the default of {key} is {values}: {effect}");
        let keys = synonyms(key).join(", ");
        let command =
            format!("give all brokers the same {keys}, and restart those that you change");
        Some(Rule::Differs.finding(level, sentence, command))
    });
    found.chain(spared).collect()
}
