//! The page of a topic's settings.

use broker_common::config::describe::describe_topic;
use broker_service::service::Broker;
use proto_page::{Cell, Page, Query, Table};
use proto_security::secrets::shown_value;
use proto_status::findings::Level;
use tokio::time::timeout;

use super::cluster::ANSWER_TIMEOUT;

/// Sources of DescribeConfigs.
const OF_TOPIC: i8 = 1;
const DEFAULT: i8 = 5;

/// The topic's own settings come first, then those that the broker changes.
pub(super) async fn settings_page(query: &Query, broker: &Broker, topic: &str) -> Page {
    let mut page = Page::titled(format!("Topic {topic}"));
    // A broker follows the settings of the topics of which it has a replica.
    let has_replica = broker.metadata.load().topic(topic).is_some_and(|topic| {
        let mut partitions = topic.partitions.values();
        partitions.any(|one| one.replicas.contains(&broker.id))
    });

    let read = timeout(ANSWER_TIMEOUT, broker.settings.try_read_topic_overrides(topic));
    if !has_replica && !matches!(read.await, Ok(Ok(()))) {
        let note = "ZooKeeper has the settings of this topic, and does not answer.";
        page.notes.push(note.to_owned());
        return page;
    }

    let mut keys =
        describe_topic(&broker.config().settings, &broker.settings.topic_overrides(topic));
    keys.sort_by(|a, b| (a.source, &a.name).cmp(&(b.source, &b.name)));
    let row = |at: usize| {
        let key = &keys[at];
        let value = key.value.as_ref().map(|value| shown_value(&key.name, value));
        vec![
            Cell::Code(key.name.clone()),
            value.map_or(Cell::Unknown, Cell::Code),
            match key.source {
                OF_TOPIC => Cell::State(Level::Ok, "topic"),
                DEFAULT => Cell::State(Level::Neutral, "default"),
                _ => Cell::State(Level::Neutral, "broker"),
            },
            Cell::text(key.documentation),
        ]
    };

    let columns = &["Setting", "Value", "Set by", "Meaning"];
    page.add(Table::new(query, "settings", "Settings", columns, keys.len(), &row));
    page
}
