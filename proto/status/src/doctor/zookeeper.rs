//! Asks ZooKeeper from this machine: each member with `srvr`, their ports, and the sizes of znodes.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use proto::host_port::{connectable_host, is_wildcard, join_host_port};
use proto::java::properties::Properties;
use proto::quorum::{ClientAddress, PortKind, QuorumServer};
use proto::zk::ErrorCode;
use proto::zk::acl::perms;
use proto::zk::client::{ConnectString, Error};
use proto_client::four_letter::Srvr;
use proto_client::zk_client::{ClientConfig, LoginProperties, OwnedAcl, ZkClient};
use proto_runtime::join_bounded::join_bounded;
use proto_runtime::process::clock::now_ms;
use proto_runtime::process::java_options::kafka_options;
use proto_security::tls::{Connector, Settings, Usage, is_certificate_error};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::KafkaSupport;
use super::certificates::zookeeper_stores;
use super::facts::{ConfigFile, Ensemble, Member, Tree, Znode, is_local};
use crate::findings::rules::{is_behind, transaction_lag};
use crate::probe::{Probe, Timeouts, probe_server};

pub const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// Time for all steps of one `srvr`.
const QUERY_TIMEOUT: Duration = Duration::from_secs(15);
pub const SESSION_TIMEOUT: Duration = Duration::from_secs(10);
/// Time for which a member has to stay behind its leader.
const LAG_DURATION: Duration = Duration::from_secs(10);
/// Znodes whose sizes are read, level by level from the root.
const MAX_ZNODES: usize = 20_000;
/// Time for the znodes that are read by one check.
pub const READ_TIMEOUT: Duration = Duration::from_secs(20);
const ZNODES_PER_ROUND: usize = 256;
/// Znodes that are kept as facts, the largest first.
const MAX_REPORTED_ZNODES: usize = 10;

/// The quorum of a node, as its file and its folders name it.
#[derive(Debug)]
pub struct Quorum {
    /// in the order of the client's addresses; empty if the node knows only addresses
    pub voter_ids: Vec<i64>,
    /// with the TLS and the login of the controller's listener. The error is a sentence.
    pub client: Result<ClientConfig, String>,
}

/// A server's port for clients, and its line in `zoo.cfg`.
struct Target {
    host: String,
    /// `None`: only a `zoo.cfg` that the doctor does not have names it
    port: Option<u16>,
    server: Option<QuorumServer>,
}

impl Target {
    /// Returns the address for clients, or else the one for elections.
    fn address(&self) -> String {
        let peer = self.server.as_ref().and_then(|server| server.addresses.first());
        let election = peer.map(|(_, _, election)| *election);
        join_host_port(&self.host, self.port.or(election).unwrap_or_default())
    }
}

/// Returns the ports of a `zoo.cfg` for clients with TLS, or for those without.
fn client_ports(file: &ConfigFile, kind: PortKind) -> Vec<Target> {
    let servers = file.ensemble().servers;
    if servers.is_empty() {
        let alone = file.client_address(None, kind).map(|address| {
            let host = connectable_host(address.host.as_deref().unwrap_or_default());
            Target { host: host.to_owned(), port: Some(address.port), server: None }
        });
        return alone.into_iter().collect();
    }

    let each = servers.into_iter().filter_map(|server| {
        let (peer_host, ..) = server.addresses.first()?;
        let ClientAddress { host, port, is_from_line } =
            file.client_address(Some(server.id), kind)?;

        // The members share the port of this file's keys, but each has a host of its own.
        let host = host.filter(|host| is_from_line && !is_wildcard(host));
        let host = connectable_host(host.as_ref().unwrap_or(peer_host)).to_owned();
        let server = Some(server);
        Some(Target { host, port: Some(port), server })
    });
    each.collect()
}

/// Gives the members that share a host the ports of their own files among `paths`, because they cannot share a port too.
fn separate_ports(targets: &mut [Target], paths: &[String], kind: PortKind) {
    let read_port = |path: &String| {
        let file = ConfigFile::read_as_running(path).ok()?;
        let myid = ConfigFile::read(&format!("{}/myid", file.value("dataDir")?)).ok()?;
        let id = myid.number("myid")?;
        Some((id, file.client_address(Some(id), kind)?.port))
    };
    let ports: BTreeMap<i64, u16> = paths.iter().filter_map(read_port).collect();

    let addresses: Vec<String> = targets.iter().map(Target::address).collect();
    for (target, own) in targets.iter_mut().zip(&addresses) {
        let is_shared = addresses.iter().filter(|other| *other == own).count() > 1;
        if is_shared {
            target.port = target.server.as_ref().and_then(|server| ports.get(&server.id)).copied();
        }
    }
}

/// Whether the members can be asked only with TLS: they have no other port, or one for their own machines.
fn needs_tls(file: &ConfigFile) -> bool {
    let plain = client_ports(file, PortKind::Plain);
    let is_private = file.value("clientPortAddress").is_some_and(is_local);
    let is_apart = plain.iter().any(|target| !is_local(&target.host));
    !client_ports(file, PortKind::Tls).is_empty() && (plain.is_empty() || is_private && is_apart)
}

/// Whether a connection can be made from this machine.
pub async fn is_open(address: &str) -> bool {
    let connected = timeout(ANSWER_TIMEOUT, TcpStream::connect(address)).await;
    matches!(connected, Ok(Ok(_)))
}

enum Answer {
    Serves {
        mode: String,
        zxid: i64,
    },
    NoQuorum,
    /// the port is open
    Silent,
    Closed,
    NotAsked,
    /// by TLS, with the reason
    Refused(std::io::Error),
}

async fn query_server(target: &Target, tls: Option<&Connector>) -> Answer {
    let Some(port) = target.port else {
        return Answer::NotAsked;
    };

    let timeouts = Timeouts { step: ANSWER_TIMEOUT, total: QUERY_TIMEOUT };
    match probe_server(&target.host, port, tls, timeouts).await {
        Probe::Answered(srvr)
            if srvr.is_not_serving || srvr.mode.as_deref() == Some("read-only") =>
        {
            Answer::NoQuorum
        }
        Probe::Answered(Srvr { mode: Some(mode), zxid, .. }) => {
            Answer::Serves { mode, zxid: zxid.unwrap_or(0) }
        }
        Probe::Closed | Probe::Unreachable => Answer::Closed,
        Probe::Refused(error) => Answer::Refused(error),
        Probe::Answered(_) | Probe::Silent | Probe::HungUp => Answer::Silent,
    }
}

async fn query_servers(targets: &[Target], tls: Option<&Connector>) -> Vec<Answer> {
    join_bounded(targets.iter().map(|target| query_server(target, tls)).collect()).await
}

/// Transactions of the leader's epoch that each member is behind. The leader is asked first, so that writes in between
/// do not count.
async fn measure_lags(
    leader: &Target,
    targets: &[Target],
    members: &[Member],
    tls: Option<&Connector>,
) -> Vec<u64> {
    let Answer::Serves { zxid: latest, .. } = query_server(leader, tls).await else {
        return vec![0; targets.len()];
    };

    // A machine that is off would cost another timeout.
    let lags = targets.iter().zip(members).map(|(target, member)| async move {
        if member.mode.is_none() || member.is_standalone() {
            return 0;
        }
        match query_server(target, tls).await {
            Answer::Serves { zxid, .. } => transaction_lag(latest, zxid),
            _ => 0,
        }
    });
    join_bounded(lags.collect()).await
}

/// Whether a member's port for elections takes a connection.
async fn is_electing(target: &Target) -> bool {
    match target.server.as_ref().and_then(|server| server.addresses.first()) {
        Some((host, _, election)) => is_open(&join_host_port(host, *election)).await,
        None => false,
    }
}

async fn to_member(target: &Target, answer: &Answer, is_electing: bool) -> Member {
    let mut member = Member {
        id: target.server.as_ref().map(|server| server.id),
        address: target.address(),
        is_electing,
        ..Member::default()
    };
    match answer {
        Answer::Serves { mode, .. } => member.mode = Some(mode.clone()),
        Answer::Closed => member.closed.push(member.address.clone()),
        Answer::NoQuorum => member.is_waiting = true,
        Answer::NotAsked => member.is_port_unknown = true,
        Answer::Silent | Answer::Refused(_) => {}
    }

    let server = target.server.as_ref();
    if let Some((host, quorum, election)) = server.and_then(|server| server.addresses.first()) {
        // only a leader listens on its quorum port
        if member.is_leader() && !is_open(&join_host_port(host, *quorum)).await {
            member.closed.push(join_host_port(host, *quorum));
        }
        if !is_electing && !member.is_standalone() {
            member.closed.push(join_host_port(host, *election));
        }
    }
    member
}

fn refused(why: String) -> Ensemble {
    Ensemble { refusal: Some(why), ..Ensemble::default() }
}

/// The ensemble of a `zoo.cfg` as this machine sees it. With TLS the doctor shows the certificate of the server.
pub(super) async fn inspect_ensemble(
    file: &ConfigFile,
    all_paths: &[String],
    properties: &Properties,
    kafka: Option<&dyn KafkaSupport>,
) -> Ensemble {
    let connector = needs_tls(file).then(|| {
        let settings =
            Settings { checks_names: false, ..zookeeper_stores(properties, "ssl.", Usage::Client) };
        Connector::new("connections to ZooKeeper", settings).map(Arc::new)
    });
    let connector = match connector.transpose() {
        Ok(connector) => connector,
        Err(error) => {
            return Ensemble {
                is_certificate_refused: error.is_in_store(),
                ..refused(error.to_string())
            };
        }
    };

    let kind = if connector.is_some() { PortKind::Tls } else { PortKind::Plain };
    let mut targets = client_ports(file, kind);
    separate_ports(&mut targets, all_paths, kind);

    let session = |server: &str| session_config(server, connector.clone(), kafka);
    inspect_servers(&targets, connector.as_deref(), session).await
}

/// The quorum of a node as this machine sees it.
pub(super) async fn inspect_quorum(quorum: &Quorum) -> Ensemble {
    let client = match &quorum.client {
        Ok(client) => client,
        Err(why) => return refused(why.clone()),
    };

    let servers = ConnectString::parse(&client.connect).map(|connect| connect.servers);
    let targets: Vec<Target> = servers
        .into_iter()
        .flatten()
        .map(|server| Target { host: server.host, port: Some(server.port), server: None })
        .collect();
    let session = |server: &str| Ok(ClientConfig { connect: server.to_owned(), ..client.clone() });
    let mut ensemble = inspect_servers(&targets, client.tls.as_deref(), session).await;

    for (at, member) in ensemble.members.iter_mut().enumerate() {
        member.id = quorum.voter_ids.get(at).copied();
        member.is_of_node = true;
    }
    ensemble
}

/// Asks each server, and reads the tree from one that serves. `session` returns the settings for its address.
async fn inspect_servers(
    targets: &[Target],
    tls: Option<&Connector>,
    session: impl FnOnce(&str) -> Result<ClientConfig, String>,
) -> Ensemble {
    // Both ports of a machine that is off share one timeout.
    let elections = join_bounded(targets.iter().map(is_electing).collect());
    let (answers, are_electing) = tokio::join!(query_servers(targets, tls), elections);
    for (target, answer) in targets.iter().zip(&answers) {
        if let Answer::Refused(error) = answer {
            let why = format!("{}: {error}", target.host);
            return Ensemble {
                is_certificate_refused: is_certificate_error(error),
                ..refused(why)
            };
        }
    }

    let each = targets.iter().zip(&answers).zip(are_electing);
    let members =
        each.map(|((target, answer), is_electing)| to_member(target, answer, is_electing));
    let mut members = join_bounded(members.collect()).await;
    if let Some(leader) = members.iter().position(Member::is_leader) {
        let first = measure_lags(&targets[leader], targets, &members, tls).await;
        if first.iter().any(|lag| is_behind(*lag)) {
            sleep(LAG_DURATION).await;
            let second = measure_lags(&targets[leader], targets, &members, tls).await;
            for (member, (first, second)) in members.iter_mut().zip(first.into_iter().zip(second)) {
                member.lag = first.min(second);
            }
        }
    }

    let serving = members.iter().filter(|member| member.mode.is_some());
    let serving = serving.min_by_key(|member| member.is_standalone());
    let tree = match serving.map(|member| session(&member.address)) {
        Some(Ok(config)) => inspect_tree(config).await,
        Some(Err(why)) => Err(why),
        None => Ok(None),
    };
    Ensemble {
        members,
        refusal: tree.as_ref().err().cloned(),
        is_certificate_refused: false,
        tree: tree.unwrap_or_default(),
    }
}

/// Opens a session. `None`: no server answers.
pub async fn open_session(config: ClientConfig) -> Result<Option<ZkClient>, String> {
    let (client, _) = ZkClient::connect(config).map_err(|error| error.to_string())?;
    match client.wait_connected(ANSWER_TIMEOUT).await {
        Ok(()) => Ok(Some(client)),
        Err(_) if client.state().is_alive() => Ok(None),
        Err(error) => Err(error.to_string()),
    }
}

fn session_config(
    server: &str,
    tls: Option<Arc<Connector>>,
    kafka: Option<&dyn KafkaSupport>,
) -> Result<ClientConfig, String> {
    let mut config = ClientConfig::new(server, SESSION_TIMEOUT);
    config.tls = tls;
    match kafka {
        Some(kafka) => kafka.protect_session(&mut config)?,
        None => {
            let login = LoginProperties::from_options(&kafka_options());
            login.apply(&mut config).map_err(|error| error.to_string())?;
        }
    }
    Ok(config)
}

/// The error is the reason why the doctor may not read the root.
async fn inspect_tree(config: ClientConfig) -> Result<Option<Tree>, String> {
    let Some(client) = open_session(config).await? else {
        return Ok(None);
    };

    let mut tree = Tree::default();
    // the sizes that were read in time are kept
    let read = timeout(READ_TIMEOUT, read_tree(&client, &mut tree)).await;
    let _ = timeout(ANSWER_TIMEOUT, client.close()).await;
    match read {
        Ok(Err(error)) if error.code() != Some(ErrorCode::ConnectionLoss) => Err(error.to_string()),
        _ => Ok(Some(tree)),
    }
}

async fn read_tree(client: &ZkClient, tree: &mut Tree) -> Result<(), Error> {
    let is_open = |acl: &OwnedAcl| acl.scheme == "world" && acl.perms == perms::ALL;
    tree.is_root_open = client.get_acl("/").await?.0.iter().any(is_open);
    let mut waiting = VecDeque::from(["/".to_owned()]);
    let mut queued = 1;
    while !waiting.is_empty() {
        let count = waiting.len().min(ZNODES_PER_ROUND);
        let paths: Vec<String> = waiting.drain(..count).collect();
        let reads = paths.iter().map(|path| client.get_children(path, false));
        let answers = join_bounded(reads.collect()).await;
        for (path, answer) in paths.into_iter().zip(answers) {
            let (names, stat) = match answer {
                Ok(answer) => answer,
                Err(error) if path == "/" => return Err(error),
                // deleted meanwhile, or protected
                Err(_) => continue,
            };
            let ahead_ms = stat.mtime.saturating_sub(now_ms());
            tree.changed_ahead_ms = tree.changed_ahead_ms.max(Some(ahead_ms));

            if let Some((_, below)) =
                path.split_once("/brokers/topics/").filter(|(_, below)| below.ends_with("/state"))
            {
                tree.state_times.insert(below.to_owned(), stat.mtime);
            }

            let is_kafka_root = names.iter().any(|name| name == "brokers");
            tree.has_kafka = tree.has_kafka.max(Some(is_kafka_root));

            let parent = path.trim_end_matches('/');
            for name in names.iter().take(MAX_ZNODES - queued) {
                waiting.push_back(format!("{parent}/{name}"));
                queued += 1;
            }

            tree.largest.push(Znode {
                data_bytes: u64::try_from(stat.data_length).unwrap_or(0),
                // each name follows its length
                children_bytes: names.iter().map(|name| name.len() as u64 + 4).sum(),
                path,
            });
        }

        let largest = &mut tree.largest;
        largest.sort_by_key(|znode| std::cmp::Reverse(znode.data_bytes.max(znode.children_bytes)));
        largest.truncate(MAX_REPORTED_ZNODES);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tool::Kind;

    #[test]
    fn each_member_is_asked_at_the_address_of_its_line_or_at_its_own_host() {
        let text = "clientPort=5\nclientPortAddress=a\nserver.1=a:1:2\nserver.2=b:1:2\n\
                    server.3=c:1:2;6\nserver.4=d:1:2;[::]:7\nserver.5=e:1:2;[fd00::5]:8";
        let properties = Properties::parse("zoo.cfg", text.as_bytes()).unwrap();
        let file = ConfigFile::new(Kind::ZooKeeper, "zoo.cfg", &properties);

        let targets = client_ports(&file, PortKind::Plain);
        let addresses = Vec::from_iter(targets.iter().map(Target::address));
        assert_eq!(addresses, ["a:5", "b:5", "c:6", "d:7", "[fd00::5]:8"]);
        assert!(client_ports(&file, PortKind::Tls).is_empty());
    }
}
