//! ZooKeeper for the tools that take `--zookeeper`: connecting, and what several of them read or
//! delete (Java: `ZkUtils` of 0.8.2 to 1.1).

use std::time::Duration;

use broker_common::zk::json::BrokerInfo;
use broker_common::zk::paths;
use broker_common::zk::protection::apply_login_and_tls;
use proto::zk::ErrorCode;
use proto::zk::client::Error;
use proto_client::wrong_port;
use proto_client::zk_client::{ClientConfig, CreateMode, OwnedAcl, ZkClient, ZkEvents};

use crate::errors::Failure;

/// Longest wait for a connection, as Apache's tools have it.
pub const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// Time without an answer after which a warning names what the tool is waiting for.
const WARN_AFTER: Duration = Duration::from_secs(2);

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self(error.to_string())
    }
}

pub fn has_code(error: &Error, code: ErrorCode) -> bool {
    error.code() == Some(code)
}

/// Connects; where no server answers the failure is `refusal` with each server's reason.
pub async fn connect(
    hosts: &str,
    session_timeout: Duration,
    refusal: &str,
) -> Result<(ZkClient, ZkEvents), Failure> {
    connect_with(None, hosts, session_timeout, refusal).await
}

/// As [`connect`]; `tls_file` is the value of `--zk-tls-config-file`.
pub async fn connect_with(
    tls_file: Option<&str>,
    hosts: &str,
    session_timeout: Duration,
    refusal: &str,
) -> Result<(ZkClient, ZkEvents), Failure> {
    let mut config = ClientConfig::new(hosts, session_timeout);
    apply_login_and_tls(&mut config, tls_file).map_err(|error| Failure(error.to_string()))?;
    open(config, refusal).await
}

/// Connects with the caller's own settings.
pub async fn open(config: ClientConfig, refusal: &str) -> Result<(ZkClient, ZkEvents), Failure> {
    let hosts = &config.connect.clone();
    let (client, events) =
        ZkClient::connect(config).map_err(|error| Failure::new(error.to_string()))?;
    let mut waited = client.wait_connected(WARN_AFTER).await;
    if waited.is_err() && client.state().is_alive() {
        if let Some(mistaken) = wrong_port::kafka_port_hint(hosts).await {
            return Err(Failure(mistaken));
        }
        let left = CONNECT_TIMEOUT - WARN_AFTER;
        tracing::warn!(
            "no ZooKeeper server answers yet at {hosts} ({}); retrying for {} ms",
            client.reach().describe_failures(),
            left.as_millis()
        );
        waited = client.wait_connected(left).await;
    }

    match waited {
        Ok(()) => Ok((client, events)),
        Err(_) => Err(Failure::new(format!("{refusal} ({})", client.reach().describe_failures()))),
    }
}

/// The children's names; none where there is no such znode.
pub async fn children(client: &ZkClient, path: &str, watch: bool) -> Result<Vec<String>, Failure> {
    match client.get_children(path, watch).await {
        Ok((names, _)) => Ok(names),
        Err(error) if has_code(&error, ErrorCode::NoNode) => Ok(Vec::new()),
        Err(error) => Err(error.into()),
    }
}

/// The data; `None` where there is no such znode.
pub async fn read(client: &ZkClient, path: &str, watch: bool) -> Result<Option<Vec<u8>>, Failure> {
    match client.get_data(path, watch).await {
        Ok((data, _)) => Ok(Some(data.map(|d| d.to_vec()).unwrap_or_default())),
        Err(error) if has_code(&error, ErrorCode::NoNode) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Addresses of the live brokers.
pub async fn brokers(client: &ZkClient) -> Result<Vec<(String, u16)>, Failure> {
    let mut addresses = Vec::new();
    for id in children(client, paths::BROKER_IDS, false).await? {
        let path = format!("{}/{id}", paths::BROKER_IDS);
        let Some(data) = read(client, &path, false).await? else {
            continue;
        };
        let info = BrokerInfo::decode(&data).map_err(|e| Failure::new(e.to_string()))?;
        addresses.extend(info.end_points.into_iter().map(|p| (p.host, p.port)));
    }
    Ok(addresses)
}

/// Creates a znode, and the missing ones above it. Fails if the znode exists.
pub async fn create_with_parents(
    client: &ZkClient,
    path: &str,
    data: &[u8],
    mode: CreateMode,
) -> Result<(), Error> {
    let acl = [OwnedAcl::OPEN];
    match client.create(path, Some(data), &acl, mode).await {
        Err(error) if has_code(&error, ErrorCode::NoNode) => {}
        done => return done.map(drop),
    }

    for (at, _) in path.match_indices('/').skip(1) {
        match client.create(&path[..at], None, &acl, CreateMode::Persistent).await {
            Err(error) if !has_code(&error, ErrorCode::NodeExists) => return Err(error),
            _ => {}
        }
    }
    client.create(path, Some(data), &acl, mode).await.map(drop)
}

/// Deletes the znode and everything below it.
pub async fn delete_tree(client: &ZkClient, path: &str) -> Result<(), Failure> {
    let mut left = vec![path.to_owned()];
    while let Some(path) = left.last().cloned() {
        let below = children(client, &path, false).await?;
        if below.is_empty() {
            match client.delete(&path, -1).await {
                Ok(()) => {}
                Err(error) if has_code(&error, ErrorCode::NoNode) => {}
                // Another client has created a child meanwhile.
                Err(error) if has_code(&error, ErrorCode::NotEmpty) => continue,
                Err(error) => return Err(error.into()),
            }
            left.pop();
        } else {
            left.extend(below.iter().map(|c| format!("{path}/{c}")));
        }
    }
    Ok(())
}
