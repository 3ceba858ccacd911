//! Derives the files of an ordinary broker and an ordinary ZooKeeper server from a node's file. Apache's servers read them too.

use std::fmt::{Display, Write as _};
use std::path::Path;

use broker_common::config::def::Status;
use broker_common::config::node::{Address, Node, ROLES};
use broker_common::config::roles::{SESSION_TIMEOUT, ZOOKEEPER_TIMEOUT, cluster_keys};
use broker_common::config::{EndPoint, KafkaConfig, SecurityProtocol, keys};
use broker_common::node::storage::FormattedNode;
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::options::split_list;
use proto::host_port::add_brackets;
use proto::java::properties::{Properties, escape_value};

use crate::storage::{PEER_PORTS, to_failure, to_settings};

pub(super) const ZOOKEEPER_FILE: &str = "zoo.cfg";
pub(super) const BROKER_FILE: &str = "server.properties";

/// The range of session timeouts is that of a voter, so each broker keeps its own.
const ZOOKEEPER_LINES: &str = "tickTime=2000\n\
    initLimit=20\n\
    syncLimit=5\n\
    minSessionTimeout=1000\n\
    maxSessionTimeout=600000\n\
    autopurge.snapRetainCount=3\n\
    autopurge.purgeInterval=24\n\
    admin.enableServer=false\n";

/// The usual ports of a member, for the leader's data and for elections.
const DEFAULT_PEER_PORTS: [usize; 2] = [2888, 3888];
/// A ZooKeeper server's id has eight bits in its session ids, and 255 marks TTL nodes.
const MAX_SERVER_ID: i32 = 254;
const LOOPBACK: &str = "127.0.0.1";

const AUTHORIZER: &str = "authorizer.class.name";
const ACL_AUTHORIZER: &str = "kafka.security.authorizer.AclAuthorizer";
const MAX_BROKER_ID: &str = "reserved.broker.max.id";
/// Keys that only a node reads, or that only a node ignores.
const DROPPED_KEYS: [&str; 6] = [
    ROLES,
    "group.coordinator.rebalance.protocols",
    "node.id",
    "sasl.mechanism.controller.protocol",
    "zookeeper.clientCnxnSocket",
    "zookeeper.set.acl",
];

pub(super) struct ConfigFile {
    pub(super) name: &'static str,
    pub(super) text: String,
    /// the script that starts a server from this file
    pub(super) script: &'static str,
    /// the lines that the plan shows
    pub(super) summary: String,
}

pub(super) struct Configs {
    /// the first line of each file, which names the node
    pub(super) header: String,
    /// one for each role
    pub(super) files: Vec<ConfigFile>,
    /// the content of `myid`
    pub(super) server_id: usize,
    /// set if ZooKeeper has less protection than the controllers
    pub(super) warning: Option<String>,
}

impl Configs {
    /// `file` is the node's file before its variables are expanded.
    pub(super) fn new(
        formatted: &FormattedNode,
        file: &Properties,
        data_dir: &Path,
        peer_ports: Option<&str>,
    ) -> Result<Self, Failure> {
        let FormattedNode { config, node, cluster_id, .. } = formatted;
        let cluster_id = escape_value(cluster_id);
        let header = format!("# Converted from node {} of cluster {cluster_id}.\n", node.id);

        let is_protected = node.protocol != SecurityProtocol::Plaintext || config.access.is_some();
        let is_local =
            is_protected && node.has_broker && node.controller.is_some() && node.voters.len() == 1;
        let warning = is_protected.then(|| describe_lost_protection(is_local));

        let mut connect = node.connect_string();
        let mut files = Vec::new();
        if let Some(listener) = &node.controller {
            let mut address = Address { host: listener.host.clone(), port: listener.port };
            if is_local {
                address.host = LOOPBACK.to_owned();
                connect = address.to_string();
            }
            let mut file = zookeeper_file(node, &address, data_dir, peer_ports)?;
            file.summary.extend(describe_cluster_keys(config));
            files.push(file);
        }
        if node.has_broker {
            files.push(broker_file(config, node, file, &connect)?);
        }

        let comment = warning.as_ref().map(|text| format!("# {text}\n")).unwrap_or_default();
        for file in &mut files {
            file.text = format!("{header}{comment}{}", file.text);
        }
        let position = node.voters.iter().position(|voter| voter.id == node.id);
        let server_id = server_id(node, position.unwrap_or_default());
        Ok(Self { header, files, server_id, warning })
    }
}

/// Names the keys that other nodes have taken from this controller's file. ZooKeeper does not pass them on.
fn describe_cluster_keys(config: &KafkaConfig) -> Option<String> {
    let to_line = |(name, text): (&str, Option<&str>)| {
        let name = if name == SESSION_TIMEOUT { ZOOKEEPER_TIMEOUT } else { name };
        Some(format!("{name}={}", text?))
    };
    let entries = cluster_keys().into_iter().zip(config.cluster_texts());
    let lines: Vec<_> = entries.filter_map(to_line).collect();
    (!lines.is_empty()).then(|| format!("; each broker's own file now needs {}", lines.join(", ")))
}

fn describe_lost_protection(is_local: bool) -> String {
    let who = if is_local {
        format!("It listens only on {LOOPBACK}, and each program on this machine")
    } else {
        "Each program that reaches its ports".to_owned()
    };
    format!(
        "ZooKeeper does not get the TLS, the logins or the authorizer of the controllers. {who} can read and change all metadata, \
         including ACLs and SCRAM credentials, until you protect it as SECURITY.md describes."
    )
}

/// Returns the id of the voter at this position: its node id if the ids of all voters fit, and otherwise its rank.
fn server_id(node: &Node, position: usize) -> usize {
    let all_fit = node.voters.iter().all(|voter| (1..=MAX_SERVER_ID).contains(&voter.id));
    match node.voters.get(position) {
        Some(voter) if all_fit => voter.id.unsigned_abs() as usize,
        _ => position + 1,
    }
}

fn zookeeper_file(
    node: &Node,
    address: &Address,
    data_dir: &Path,
    peer_ports: Option<&str>,
) -> Result<ConfigFile, Failure> {
    let mut lines = vec![format!("clientPort={}", address.port)];
    if !address.host.is_empty() {
        lines.push(format!("clientPortAddress={}", address.host));
    }

    let ports = peer_ports
        .map_or_else(|| Ok(default_peer_ports(node)), |text| parse_peer_ports(node, text))?;
    if node.voters.len() > 1 {
        for (position, (voter, ports)) in node.voters.iter().zip(ports).enumerate() {
            let host = add_brackets(&voter.address.host);
            lines.push(format!("server.{}={host}:{ports}", server_id(node, position)));
        }
    }

    let mut text = String::new();
    add_line(&mut text, "dataDir", data_dir.display());
    let _ = write!(text, "{}\n{ZOOKEEPER_LINES}", lines.join("\n"));
    let summary = lines.join(", ");
    Ok(ConfigFile { name: ZOOKEEPER_FILE, text, script: "zookeeper-server-start.sh", summary })
}

/// Returns `PORT:PORT` for each voter. Further voters on a host get the next ports.
fn default_peer_ports(node: &Node) -> Vec<String> {
    let ports = node.voters.iter().enumerate().map(|(position, voter)| {
        let earlier = node.voters[..position].iter();
        let offset = earlier.filter(|other| other.address.host == voter.address.host).count();
        DEFAULT_PEER_PORTS.map(|port| (port + offset).to_string()).join(":")
    });
    ports.collect()
}

fn parse_peer_ports(node: &Node, text: &str) -> Result<Vec<String>, Failure> {
    let is_port = |text: &str| text.parse::<u16>().is_ok_and(|port| port != 0);
    let is_pair = |pair: &&str| {
        pair.split_once(':')
            .is_some_and(|(one, other)| is_port(one) && is_port(other) && one != other)
    };

    let pairs: Vec<&str> = split_list(text).collect();
    if pairs.len() != node.voters.len() || !pairs.iter().all(is_pair) {
        return Err(Failure(format!(
            "--{PEER_PORTS} needs a pair such as 2888:3888 for each of the {} voters, in the order of their ids.",
            node.voters.len()
        )));
    }
    Ok(pairs.into_iter().map(str::to_owned).collect())
}

fn broker_file(
    config: &KafkaConfig,
    node: &Node,
    file: &Properties,
    connect: &str,
) -> Result<ConfigFile, Failure> {
    let mut own = vec![
        ("broker.id", node.id.to_string()),
        ("zookeeper.connect", connect.to_owned()),
        ("listeners", join(&config.listeners)),
    ];
    if file.get("advertised.listeners").is_some() {
        own.push(("advertised.listeners", join(&config.advertised_listeners)));
    }
    if node.id > config.reserved_broker_max_id {
        own.push((MAX_BROKER_ID, node.id.to_string()));
    }
    if config.access.is_some() {
        own.push((AUTHORIZER, ACL_AUTHORIZER.to_owned()));
    }

    let mut text = String::new();
    for (key, value) in &own {
        add_line(&mut text, key, value);
    }
    for property in file.iter() {
        let is_replaced = own.iter().any(|(key, _)| *key == property.key);
        if !is_replaced && !is_dropped(&property.key, node) {
            add_line(&mut text, &property.key, &property.value);
        }
    }

    // A file that no broker reads must not replace one that works.
    let written = Properties::parse(BROKER_FILE, text.as_bytes()).map_err(to_failure)?;
    KafkaConfig::new(to_settings(written)?).map_err(to_failure)?;

    let summary = format!("broker.id={}, zookeeper.connect={connect}", node.id);
    Ok(ConfigFile { name: BROKER_FILE, text, script: "kafka-server-start.sh", summary })
}

fn is_dropped(key: &str, node: &Node) -> bool {
    let is_of_kraft =
        keys::broker_key(key).is_some_and(|key| matches!(key.status, Status::Node | Status::KRaft));
    let listener_prefix = format!("listener.name.{}.", node.listener_name.to_lowercase());

    is_of_kraft
        || DROPPED_KEYS.contains(&key)
        || key.starts_with("share.coordinator.state.topic.")
        || key.starts_with("zookeeper.ssl.")
        || key.starts_with(&listener_prefix)
}

fn join(points: &[EndPoint]) -> String {
    points.iter().map(EndPoint::to_string).collect::<Vec<_>>().join(",")
}

fn add_line(text: &mut String, key: &str, value: impl Display) {
    let key = escape_value(key).replace(' ', "\\ ").replace('=', "\\=").replace(':', "\\:");
    let value = escape_value(&value.to_string());
    // A reader skips blanks before a value.
    let escape = if value.starts_with(' ') { "\\" } else { "" };
    let _ = writeln!(text, "{key}={escape}{value}");
}
