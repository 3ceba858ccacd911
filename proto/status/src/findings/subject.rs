//! The subjects that have a status page, to which findings link.

use crate::http::encode;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum Subject {
    #[default]
    Overview,
    Broker(String),
    Topic(String),
    /// the records of a topic
    Records(String),
    /// the settings of a topic
    Settings(String),
    Group(String),
    /// the clients of Kafka
    Clients,
    /// the ACLs of Kafka
    Acls,
    /// the users of Kafka
    Users,
    Znode(String),
    Session(String),
    /// the znodes with the most bytes and the most children
    Largest,
}

impl Subject {
    /// The name and the value of the parameter that selects this subject.
    pub fn parameter(&self) -> Option<(&'static str, &str)> {
        Some(match self {
            Self::Overview => return None,
            Self::Largest => ("largest", ""),
            Self::Clients => ("clients", ""),
            Self::Acls => ("acls", ""),
            Self::Users => ("users", ""),
            Self::Broker(id) => ("broker", id),
            Self::Topic(name) => ("topic", name),
            Self::Records(name) => ("records", name),
            Self::Settings(name) => ("settings", name),
            Self::Group(name) => ("group", name),
            Self::Znode(path) => ("znode", path),
            Self::Session(id) => ("session", id),
        })
    }

    /// The relative link to the page of this subject.
    pub fn href(&self) -> String {
        match self.parameter() {
            None => "?".to_owned(),
            Some((name, _))
                if matches!(self, Self::Largest | Self::Clients | Self::Acls | Self::Users) =>
            {
                format!("?{name}")
            }
            Some((name, value)) => format!("?{name}={}", encode(value)),
        }
    }
}
