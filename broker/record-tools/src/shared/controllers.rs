//! `--bootstrap-controller`: a session with the controllers of nodes, for questions that only read. The controllers are
//! ZooKeeper servers, so the tool reads znodes, with the TLS and the user of `--command-config`. No broker has to run.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use broker_common::config::node::{Address, Voter};
use broker_common::node::quorum_report::{QuorumReport, VoterReport};
use broker_common::zk::controllers::{self, ANSWER_TIMEOUT, RecordError, ask_progress};
use broker_common::zk::json::{BrokerInfo, ClusterId};
use broker_common::zk::{access, paths};
use proto_client::kafka_client::cluster::parse_addresses;
use proto_client::wrong_port;
use proto_client::zk_client::{ClientConfig, Login, ZkClient};
use proto_runtime::join_bounded::join_bounded;
use proto_security::tls::Connector;
use tokio::time::timeout;

use super::listing::POLL_INTERVAL;
use super::settings::Settings;
use crate::errors::Failure;

/// The answer to any other command with `--bootstrap-controller`.
pub const NEEDS_BROKER: &str = "These controllers are not KRaft's, and only show what they store, so name a broker \
    with --bootstrap-server for this command.";
const KAFKA_SERVER: &str = "A Kafka server answers there: name a broker with --bootstrap-server, and ask Apache's \
    controllers with Apache's tool.";

/// Java's `default.api.timeout.ms`.
const API_TIMEOUT: Duration = Duration::from_mins(1);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
const SESSION_TIMEOUT: Duration = Duration::from_secs(30);

impl From<RecordError> for Failure {
    fn from(error: RecordError) -> Self {
        Self(error.to_string())
    }
}

/// Rewrites `--bootstrap-controller` to `--bootstrap-server`, and returns whether it did. As an option of its own, it would
/// make the abbreviation `--bootstrap` ambiguous.
pub fn rewrite_option(args: &mut [String]) -> bool {
    let position = |name| args.iter().position(|arg| arg.split('=').next() == Some(name));
    let (Some(at), None) = (position("--bootstrap-controller"), position("--bootstrap-server"))
    else {
        return false;
    };
    args[at] = args[at].replacen("controller", "server", 1);
    true
}

pub fn is_kafka_server(failure: &Failure) -> bool {
    failure.0 == KAFKA_SERVER
}

/// A quorum that has a leader and a cluster.
pub struct Controllers {
    pub client: ZkClient,
    pub cluster_id: String,
    /// as the user has named them
    addresses: Vec<Address>,
    tls: Option<Arc<Connector>>,
}

/// Runs a question in a session of its own. `servers` and `file` are the values of the two options.
pub async fn ask<T>(
    servers: &str,
    file: Option<&str>,
    question: impl AsyncFnOnce(&Controllers) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let addresses = parse_addresses(servers)?.into_iter();
    let addresses: Vec<_> = addresses.map(|(host, port)| Address { host, port }).collect();
    let servers = addresses.iter().map(Address::to_string).collect::<Vec<_>>().join(",");
    let (config, limit) = read_config(&servers, file)?;
    let tls = config.tls.clone();
    let (client, _events) = ZkClient::connect(config).map_err(|why| Failure(why.to_string()))?;

    let answer = timeout(limit, async {
        let cluster_id = tokio::select! {
            id = wait_for_cluster(&client) => id?,
            () = wait_for_kafka(&servers, tls.as_deref()) => return Err(Failure::new(KAFKA_SERVER)),
        };
        question(&Controllers { client: client.clone(), cluster_id, addresses, tls }).await
    });
    let answer = answer.await.unwrap_or_else(|_| {
        Err(Failure(format!(
            "No quorum has answered at {servers} within {} ms ({}): more than half of the controllers must run, and \
             --command-config needs the security.protocol of their listener.",
            limit.as_millis(),
            client.reach().describe_failures()
        )))
    });

    // A server that is not ZooKeeper never answers the close.
    let _ = timeout(CLOSE_TIMEOUT, client.close()).await;
    answer
}

/// Returns the settings of the session, and the time for the whole question.
fn read_config(servers: &str, file: Option<&str>) -> Result<(ClientConfig, Duration), Failure> {
    let mut settings = Settings::load(file, "command-config", &[])?;
    for key in ["bootstrap.controllers", "bootstrap.servers", "client.id", "request.timeout.ms"] {
        settings.get(key);
    }
    let limit = settings.flag_or_key_duration("default.api.timeout.ms", None)?;

    let mut config = ClientConfig::new(servers, SESSION_TIMEOUT);
    let protocol = settings.get("security.protocol").unwrap_or_default();
    if protocol.to_ascii_uppercase().starts_with("SASL_") {
        if settings.get("sasl.mechanism") != Some("PLAIN") {
            return Err(Failure::new("These controllers need sasl.mechanism=PLAIN."));
        }
        let modules = settings.read_login_modules()?;
        config.login = modules.iter().find_map(|module| Login::from_module(module).ok());
    }
    config.tls = settings.finish()?.tls;
    Ok((config, limit.unwrap_or(API_TIMEOUT)))
}

async fn wait_for_cluster(client: &ZkClient) -> Result<String, Failure> {
    let refused = |error| {
        Failure(format!(
            "The controller refuses this client ({error}): --command-config needs a user of its listener, and with an \
             authorizer one of super.users."
        ))
    };

    loop {
        let node = access::get(client, paths::CLUSTER_ID, false).await.map_err(refused)?;
        if let Some((data, _)) = node {
            return Ok(ClusterId::decode(&data).map_err(|why| Failure(why.to_string()))?.id);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns only if a Kafka server answers at each address.
async fn wait_for_kafka(servers: &str, tls: Option<&Connector>) {
    tokio::time::sleep(POLL_INTERVAL).await;
    if wrong_port::find_kafka_servers(servers, tls).await.len() < servers.split(',').count() {
        std::future::pending().await
    }
}

impl Controllers {
    pub async fn read_voters(&self) -> Result<Vec<Voter>, Failure> {
        let voters = controllers::read_voters(&self.client).await?;
        if voters.is_empty() {
            return Err(Failure::new(
                "This server names no voters, because it is an ordinary ZooKeeper server or has an earlier version: name a \
                 broker with --bootstrap-server.",
            ));
        }
        Ok(voters)
    }

    /// Reads the registered brokers.
    pub async fn read_brokers(&self) -> Result<BTreeMap<i32, BrokerInfo>, Failure> {
        let names = access::children(&self.client, paths::BROKER_IDS, false).await?;
        let mut brokers = BTreeMap::new();
        for id in names.iter().filter_map(|name| name.parse().ok()) {
            let node = access::get(&self.client, &paths::broker_id(id), false).await?;
            let Some((data, _)) = node else { continue };
            brokers.insert(id, BrokerInfo::decode(&data).map_err(|why| Failure(why.to_string()))?);
        }
        Ok(brokers)
    }

    /// Asks each voter for its state.
    pub async fn report(&self) -> Result<QuorumReport, Failure> {
        let record = controllers::read_records(&self.client).await?.into_iter().next();
        let listener = record.map_or_else(|| "unknown".to_owned(), |record| record.listener);

        let voters = self.read_voters().await?;
        let answers = voters.iter().map(|voter| self.ask_voter(voter, voters.len() == 1));
        Ok(QuorumReport { listener, voters: join_bounded(answers.collect()).await })
    }

    async fn ask_voter(&self, voter: &Voter, is_alone: bool) -> VoterReport {
        // A single voter often calls itself localhost.
        let address = match &self.addresses[..] {
            [named] if is_alone => named,
            _ => &voter.address,
        };
        let answer = timeout(ANSWER_TIMEOUT, ask_progress(address, self.tls.as_deref())).await;
        let progress = answer.ok().flatten();
        VoterReport { id: Some(voter.id), address: voter.address.to_string(), progress }
    }
}
