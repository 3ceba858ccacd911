//! Problems that only a running broker knows. It adds them to its answer to DescribeLogDirs, as a line of JSON each.

use proto::kafka::extensions::tags;
use proto::kafka::types::{TaggedField, Tags};
use serde::{Deserialize, Serialize};

use super::{Finding, Rule};

pub const AUTHORIZER_LINE: &str =
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Problem {
    /// All voters name an authorizer, and the broker's file does not.
    MissingAuthorizer,
    /// The path of ACLs, settings or a token that the broker may not read, or cannot parse.
    UnreadableZnode(String),
    /// The broker has no connection to ZooKeeper.
    NoZooKeeper,
    /// `count` stored ACLs deny a network, and match no client. The other fields describe the first one.
    DeniedNetwork { znode: String, host: String, count: usize },
}

impl Problem {
    pub fn to_finding(&self, broker: i32) -> Finding {
        match self {
            Self::UnreadableZnode(path) => {
                let effect = match path.split('/').collect::<Vec<_>>()[..] {
                    [_, "config", "topics" | "brokers", ..] => "keeps all records that these settings are for",
                    [_, "config", "users"] | [_, "config", "users", _] | [_, "delegation_token", ..] => "refuses the logins that are stored there",
                    [_, "config", ..] => "does not apply these settings",
                    _ => "admits only super users to the resources of these ACLs",
                };
                Rule::UnreadableZnode.error(
                    format!("broker {broker} cannot read the znode {path}, so it {effect}"),
                    "search that broker's log for this path: it has the cause and the remedy",
                )
            }
            Self::NoZooKeeper => Rule::ServerDown.error(
                format!("broker {broker} has no connection to ZooKeeper"),
                "run zkDoctor.sh on a machine of its zookeeper.connect",
            ),
            Self::DeniedNetwork { znode, host, count } => {
                let others = match count {
                    0 | 1 => String::new(),
                    _ => format!(" ({count} ACLs deny a network)"),
                };
                Rule::DeniedNetwork.error(
                    format!("the DENY for the network {host} in {znode} denies nothing, because an ACL matches only single addresses{others}"),
                    "deny each address, or allow only the wanted ones. Then remove that ACL with the options --remove and --deny-host of kafka-acls.sh",
                )
            }
            Self::MissingAuthorizer => Rule::Authorizer.warning(
                format!(
                    "all controllers name an authorizer and broker {broker} does not, so all clients may read and write its \
                     records, and only super users may change topics there"
                ),
                format!("add {AUTHORIZER_LINE} and the controllers' super.users to its file, and restart it"),
            ),
        }
    }
}

pub fn add_to_tags(problems: &[Problem], tags: &mut Tags) {
    if !problems.is_empty() {
        let lines = Vec::from_iter(problems.iter().flat_map(serde_json::to_string));
        tags.insert(TaggedField { tag: tags::PROBLEMS, data: lines.join("\n").into() });
    }
}

/// Leaves out the problems that only a later version knows.
pub fn from_tags(tags: &Tags) -> Vec<Problem> {
    let fields = tags.as_slice().iter().filter(|field| field.tag == tags::PROBLEMS);
    let lines = fields.flat_map(|field| field.data.split(|byte| *byte == b'\n'));
    lines.flat_map(serde_json::from_slice).collect()
}
