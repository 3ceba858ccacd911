//! The page with all keys of both servers.

use broker_common::config::def::{Key, Status, Update, VersionSpan};
use broker_common::config::effect::is_read_at_start;
use broker_common::config::keys::{self, TopicKey};
use broker_common::config::stored::LISTENER_KEYS;
use broker_common::config::unserved::STOPPING_KEYS;
use harness::pages::table;
use zk_service::config::key as zk;

const OURS: &str = "**Only ours.** ";

pub(super) fn page() -> String {
    let of_zookeeper = zk_service::config::keys::all().map(zookeeper_row);
    let of_zookeeper = sorted_table(["key", "default", "effect"], of_zookeeper);

    let of_broker = keys::broker_keys().map(broker_row).chain(authorizer_rows());
    let of_broker = sorted_table(["key", "default", "changes at run time", "effect"], of_broker);

    let of_topics = keys::topic_keys().map(topic_row);
    let of_topics = sorted_table(["key", "default", "default from", "effect"], of_topics);

    let group_row = |key: &Key| [code(key.name), default(key.default), effect(key)];
    let of_groups = sorted_table(["key", "default", "effect"], keys::group_keys().map(group_row));

    let unbuilt_row = |(name, reason)| [code(name), format!("It {reason}.")];
    let unbuilt = sorted_table(["key", "reason"], keys::unbuilt_keys().map(unbuilt_row));

    format!(
        "# Configuration keys

This page has each key of [zoo.cfg](#zoocfg), of [server.properties](#serverproperties), of [topics](#topics) and of [groups](#groups).
A server logs each key that you set and that has no effect on it. Apache's servers ignore the keys that are marked \"Only ours\".
The defaults are those of a file without the key. [`--check`](diagnosis.md#check-a-configuration) prints the values of your own file.

## zoo.cfg

A change needs a restart. Only the list of members can [change at run time](zookeeper.md#add-and-remove-members). Most keys also work
as Java options, such as `-Dzookeeper.snapCount=5000`. A `*` stands for any ending.

{of_zookeeper}
## server.properties

[`kafka-configs.sh`](kafka.md#change-a-running-broker) changes a key at run time, for one broker or for all. Its option `--describe --all`
lists most of our own keys only when they are set.

{of_broker}
## Topics

`kafka-configs.sh --entity-type topics` changes each of these keys at run time. A topic without a key takes the broker's value.

{of_topics}
## Groups

`kafka-configs.sh --group NAME` changes each of these keys at run time, for [Kafka 4's groups](groups.md#settings).

{of_groups}
## Keys of Kafka 4 without effect

{unbuilt}"
    )
}

fn sorted_table<const N: usize>(
    header: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> String {
    let mut rows: Vec<_> = rows.collect();
    rows.sort_by_key(|row| row[0].trim_matches('`').to_lowercase());
    table(header, rows)
}

fn code(text: &str) -> String {
    format!("`{text}`")
}

fn default(text: Option<&str>) -> String {
    text.filter(|text| !text.is_empty()).map_or("not set".to_owned(), code)
}

/// Gives a text a capital letter and a full stop. A first word such as `zoo.cfg` is a name, and keeps its spelling.
fn sentence(text: &str) -> String {
    let mut text = text.trim_end_matches('.').to_owned();
    let first_word = text.split([' ', ',']).next().unwrap_or_default();
    if !first_word.is_empty() && first_word.chars().all(|letter| letter.is_ascii_lowercase()) {
        text[..1].make_ascii_uppercase();
    }
    text + "."
}

fn zookeeper_row(key: &zk::Key) -> [String; 3] {
    let values = |allowed: &[&str]| {
        let named = allowed.iter().filter(|value| !value.is_empty());
        let named: Vec<String> = named.map(|value| code(value)).collect();
        match named[..] {
            [] => "A value".to_owned(),
            _ => format!("A value other than {}", named.join(" or ")),
        }
    };
    let remark = match key.status {
        zk::Status::Effective => String::new(),
        zk::Status::Noted(why) => format!(" **No effect:** {why}."),
        zk::Status::Warned { unless, why } => {
            format!(" **{} gets a warning:** {why}.", values(unless))
        }
        zk::Status::Refused { unless, why } => {
            format!(" **{} is refused:** {why}.", values(unless))
        }
    };

    let mark = if key.since == "none" { OURS } else { "" };
    let effect = format!("{mark}{}{remark}", sentence(key.doc));
    [code(key.name), default(Some(key.default)), effect]
}

fn effect(key: &Key) -> String {
    let remark = match key.status.no_effect_reason() {
        None => String::new(),
        Some(reason) if STOPPING_KEYS.contains(&key.name) => {
            format!(
                " **Another value may [stop the start](differences.md#what-is-refused):** it {reason}."
            )
        }
        Some(reason) if key.status == Status::Node => format!(" It {reason}."),
        Some(reason) => format!(" **No effect:** it {reason}."),
    };

    let mark = if key.age == VersionSpan::Ours { OURS } else { "" };
    format!("{mark}{}{remark}", key.doc)
}

fn broker_row(key: &Key) -> [String; 4] {
    let is_fixed = key.status != Status::Effective || LISTENER_KEYS.contains(&key.name);
    let at_run_time = match key.update {
        Update::ReadOnly => "no",
        _ if is_read_at_start(key.name) => "after a restart",
        _ if is_fixed => "no",
        Update::PerBroker => "for one broker",
        Update::ClusterWide | Update::Topic => "yes",
    };
    [code(key.name), default(key.default), at_run_time.to_owned(), effect(key)]
}

/// Returns the rows of the keys that only Kafka's authorizer defines.
fn authorizer_rows() -> [[String; 4]; 2] {
    [
        (
            "allow.everyone.if.no.acl.found",
            Some("false"),
            "All clients may use a resource that has no ACL.",
        ),
        ("super.users", None, "These principals may do everything. Semicolons separate them."),
    ]
    .map(|(name, value, effect)| {
        [code(name), default(value), "after a restart".to_owned(), effect.to_owned()]
    })
}

fn topic_row(TopicKey { key, synonyms }: &TopicKey) -> [String; 4] {
    let of_broker: Vec<String> = synonyms.iter().map(|name| code(name)).collect();
    [code(key.name), default(key.default), of_broker.join(", "), effect(key)]
}
