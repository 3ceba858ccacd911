//! Asks the running servers: ZooKeeper's with `srvr`, and the brokers for topics, settings and log directories.

use std::time::Duration;

use proto::kafka::messages::describe_configs::{
    DescribeConfigsRequest, DescribeConfigsResource, DescribeConfigsResult,
};
use proto::kafka::messages::metadata::MetadataResponseTopic;
use service_common::kafka_client::Cluster;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::facts::{ConfigFile, Kafka, Kind, LogDir, Member, Partition, Topic};
use crate::options::AdminClient;
use crate::{Failure, log_dirs};

const ZOOKEEPER_TIMEOUT: Duration = Duration::from_secs(3);
const BROKER_TIMEOUT: Duration = Duration::from_secs(5);

/// `ConfigResource.Type.TOPIC`
const TOPIC: i8 = 2;
const MIN_IN_SYNC: &str = "min.insync.replicas";
const UNCLEAN: &str = "unclean.leader.election.enable";

fn reachable(host: &str) -> &str {
    if host.is_empty() || service_common::listen::is_every_interface(host) {
        "localhost"
    } else {
        host
    }
}

/// Where clients of the servers of a `zoo.cfg` connect.
fn addresses(file: &ConfigFile) -> Vec<String> {
    let port = file.value("clientPort");
    let servers = file.ensemble().servers;
    if servers.is_empty() {
        let host = reachable(file.value("clientPortAddress").unwrap_or_default());
        return port
            .map(|port| format!("{host}:{port}"))
            .into_iter()
            .collect();
    }
    let each = servers.iter().filter_map(|server| {
        let (host, ..) = server.addresses.first()?;
        match &server.client {
            Some((client, port)) if service_common::listen::is_every_interface(client) => {
                Some(format!("{host}:{port}"))
            }
            Some((client, port)) => Some(format!("{client}:{port}")),
            None => Some(format!("{host}:{}", port?)),
        }
    });
    each.collect()
}

/// The servers that a `zoo.cfg` names, and what each says of itself.
pub(super) async fn members(file: &ConfigFile) -> Vec<Member> {
    let mut members = Vec::new();
    for address in addresses(file) {
        let mode = timeout(ZOOKEEPER_TIMEOUT, mode(&address)).await;
        members.push(Member {
            mode: mode.ok().flatten(),
            address,
        });
    }
    members
}

async fn mode(address: &str) -> Option<String> {
    let mut socket = TcpStream::connect(address).await.ok()?;
    socket.write_all(b"srvr").await.ok()?;
    let mut answer = String::new();
    socket
        .take(1 << 16)
        .read_to_string(&mut answer)
        .await
        .ok()?;
    let mode = answer
        .lines()
        .find_map(|line| line.strip_prefix("Mode: "))?;
    Some(mode.to_owned())
}

fn is_plain(listener: &str) -> bool {
    let protocol = listener.split_once("://").map(|(name, _)| name.trim());
    protocol.is_none_or(|name| name.eq_ignore_ascii_case("PLAINTEXT"))
}

/// Whether clients of this broker need TLS or a login, as far as the names of its listeners say.
pub(super) fn is_protected(file: &ConfigFile) -> bool {
    let listeners = file.value("listeners");
    file.kind == Kind::Broker && listeners.is_some_and(|all| !all.split(',').any(is_plain))
}

/// Where a broker of this machine listens: without TLS and logins where it does.
pub(super) fn bootstrap(file: &ConfigFile) -> Option<String> {
    if file.kind != Kind::Broker {
        return None;
    }
    let all = file.value("listeners").unwrap_or("PLAINTEXT://:9092");
    let plain = all.split(',').find(|listener| is_plain(listener));
    let listener = plain.or_else(|| all.split(',').next())?;
    let address = listener
        .rsplit_once("://")
        .map_or(listener, |(_, address)| address);
    let (host, port) = address.rsplit_once(':')?;
    Some(format!("{}:{}", reachable(host), port.trim()))
}

pub(super) async fn kafka(servers: &str, config: Option<&str>) -> Result<Kafka, Failure> {
    let client = AdminClient::new(Some(servers), config, BROKER_TIMEOUT)?;
    let mut cluster = client.connect().await?;
    let metadata = cluster.metadata(None).await?;
    let brokers = metadata.brokers.iter();
    let mut kafka = Kafka {
        brokers: brokers
            .map(|broker| (broker.node_id, format!("{}:{}", broker.host, broker.port)))
            .collect(),
        topics: metadata.topics.iter().map(topic).collect(),
        log_dirs: Vec::new(),
    };
    settings(&mut cluster, &mut kafka.topics).await?;
    for id in kafka.brokers.keys() {
        // one that has just gone is found by its partitions
        let Ok(dirs) = log_dirs::describe(&mut cluster, *id).await else {
            continue;
        };
        kafka.log_dirs.extend(dirs.iter().map(|dir| {
            let bytes = |bytes: i64| u64::try_from(bytes).ok().filter(|bytes| *bytes > 0);
            LogDir {
                broker: *id,
                path: dir.log_dir.to_string(),
                has_failed: dir.error_code.is_some(),
                space: bytes(dir.total_bytes)
                    .map(|total| (total, bytes(dir.usable_bytes).unwrap_or(0))),
                partitions: dir.topics.iter().map(|topic| topic.partitions.len()).sum(),
            }
        }));
    }
    Ok(kafka)
}

fn topic(topic: &MetadataResponseTopic) -> Topic {
    let partitions = topic.partitions.iter().map(|one| Partition {
        index: one.partition_index,
        leader: one.leader_id,
        replicas: one.replica_nodes.clone(),
        in_sync: one.isr_nodes.clone(),
    });
    Topic {
        name: topic
            .name
            .as_ref()
            .map(ToString::to_string)
            .unwrap_or_default(),
        partitions: partitions.collect(),
        min_in_sync: 1,
        is_unclean: false,
    }
}

/// Adds what is set for the topics.
async fn settings(cluster: &mut Cluster, topics: &mut [Topic]) -> Result<(), Failure> {
    let resource = |topic: &Topic| DescribeConfigsResource {
        resource_type: TOPIC,
        resource_name: topic.name.as_str().into(),
        configuration_keys: Some(vec![MIN_IN_SYNC.into(), UNCLEAN.into()]),
        ..DescribeConfigsResource::default()
    };
    let request = DescribeConfigsRequest {
        resources: topics.iter().map(resource).collect(),
        ..DescribeConfigsRequest::default()
    };
    let response = cluster.any().await?.call(&request).await?;
    for topic in topics {
        let mut results = response.results.iter();
        let Some(found) = results.find(|found| *found.resource_name == *topic.name) else {
            continue;
        };
        let min = value(found, MIN_IN_SYNC).and_then(|value| value.parse().ok());
        topic.min_in_sync = min.unwrap_or(1);
        topic.is_unclean = value(found, UNCLEAN) == Some("true");
    }
    Ok(())
}

fn value<'a>(found: &'a DescribeConfigsResult, key: &str) -> Option<&'a str> {
    let config = found.configs.iter().find(|config| *config.name == *key)?;
    config.value.as_deref()
}
