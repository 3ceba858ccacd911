//! Checks of addresses at the start: whether this broker is reached where its listeners are advertised, and whether
//! zookeeper.connect names a ZooKeeper. Mirrors the checks of kafka.server.KafkaServer.createBrokerInfo.
#![allow(
    clippy::disallowed_methods,
    reason = "resolves names, asks at addresses, waits for ZooKeeper"
)]

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use broker_cluster::dial::{Timeouts, dial};
use broker_common::config::{EndPoint, KafkaConfig, SecurityProtocol};
use broker_common::ids::BrokerId;
use broker_common::zk::json::{BrokerInfo, LeaseMark, LeaseTerms};
use broker_common::zk::{access, paths};
use broker_net::Net;
use proto::host_port::strip_brackets;
use proto::kafka::messages::metadata::MetadataRequest;
use proto::zk::client::ConnectString;
use proto_client::kafka_client::Security;
use proto_client::wrong_port::{self, ZOOKEEPERS_PORT};
use proto_client::zk_client::{self, ZkClient};
use proto_runtime::logging::STARTUP;
use proto_runtime::net::listen::{self, OwnHosts};
use proto_runtime::net::names;
use proto_runtime::process::clock::now_ms;
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::timeout;
use tracing::warn;

use crate::start_error::{StartError, to_start_error};

/// The advertised addresses: this host's name for empty hosts, bound ports for 0.
fn advertised_end_points(config: &KafkaConfig, net: &Net) -> Vec<EndPoint> {
    let mut end_points = Vec::new();
    for point in &config.advertised_listeners {
        let host = if point.host.is_empty() { host_name() } else { point.host.clone() };
        let port = if point.port == 0 { net.port(&point.name).unwrap_or(0) } else { point.port };
        end_points.push(EndPoint { host, port, ..point.clone() });
    }
    end_points
}

/// The registration of this broker in ZooKeeper.
pub(crate) fn broker_info(config: &KafkaConfig, net: &Net) -> BrokerInfo {
    BrokerInfo {
        end_points: advertised_end_points(config, net),
        jmx_port: -1,
        rack: config.broker_rack.clone(),
        timestamp_ms: now_ms(),
        lease: config.lease_ms().map(|ms| LeaseTerms { ms, mark: LeaseMark::Held }),
        group_protocols: config.group_protocols(),
        reports_logs: true,
        knows_eligible: true,
        searches_retries: true,
    }
}

/// The key that gives the advertised addresses, and its line.
fn advertised_key(config: &KafkaConfig) -> (&'static str, String) {
    let keys = ["advertised.listeners", "advertised.port", "advertised.host.name"];
    match keys.into_iter().find(|key| config.settings.is_set(key)) {
        Some(key) => (keys[0], config.settings.location_of(key)),
        None => ("listeners", config.settings.location_of("listeners")),
    }
}

fn is_loopback(host: &str) -> bool {
    let host = strip_brackets(host);
    let ip = host.parse::<IpAddr>();
    host.eq_ignore_ascii_case("localhost") || ip.is_ok_and(|ip| ip.is_loopback())
}

/// Where ZooKeeper is on other machines, brokers and clients are as well: each of them takes localhost for itself.
/// A further listener may advertise localhost for the clients on this machine.
pub(crate) fn localhost_warning(config: &KafkaConfig) -> Option<String> {
    let connect = ConnectString::parse(&config.zookeeper_connect).ok()?;
    let own = names::host_name();
    let is_elsewhere = |host: &str| !is_loopback(host) && host != own;
    let mut advertised = config.advertised_listeners.iter();
    let point = advertised
        .find(|point| point.name == config.inter_broker_listener && is_loopback(&point.host))?;
    let mut servers = connect.servers.iter();
    let server = servers.find(|server| is_elsewhere(&server.host))?;
    let (key, place) = advertised_key(config);
    Some(format!(
        "{place}: {key}={point}: brokers and clients on other machines, such as {}, are told to connect to themselves: name \
         an address of this machine that they reach",
        server.host
    ))
}

/// No other broker may have an address of this one: clients would reach the wrong process (KafkaServer.createBrokerInfo). A
/// stopped broker's registration may still have the address that this container has got, so its end is awaited.
pub(crate) async fn check_end_points(
    config: &KafkaConfig,
    client: &ZkClient,
    id: i32,
    info: &BrokerInfo,
) -> Result<(), StartError> {
    const POLL_INTERVAL: Duration = Duration::from_millis(250);

    let (key, place) = advertised_key(config);
    let limit = 2 * client.session_timeout();
    // No session ends without a quorum, so the time for which a read waits does not count.
    let mut waited = Duration::ZERO;
    while let Some((other, common)) = find_taken_end_points(client, id, info).await? {
        if waited >= limit {
            return Err(StartError(format!(
                "{place}: {key}: requirement failed: Configured end points {common} in advertised \
                 listeners are already registered by broker {other}: give each broker an address \
                 of its own"
            )));
        }
        if waited.is_zero() {
            warn!(
                target: STARTUP,
                "{place}: {key}: broker {other} is registered with {common}; waiting up to {} s for its session to end. If \
                 that broker runs there, give this one an address of its own",
                limit.as_secs()
            );
        }

        tokio::time::sleep(POLL_INTERVAL).await;
        waited += POLL_INTERVAL;
    }
    Ok(())
}

/// Reads the registrations of all brokers. One that cannot be decoded is `None`, and the controller warns about it.
pub(crate) async fn read_registrations(
    client: &ZkClient,
    watch: bool,
) -> Result<Vec<(i32, Option<BrokerInfo>)>, zk_client::Error> {
    let names = access::children(client, paths::BROKER_IDS, watch).await?;
    let ids: Vec<i32> = names.iter().filter_map(|id| id.parse().ok()).collect();
    let paths = ids.iter().map(|id| paths::broker_id(*id)).collect();
    let nodes = access::get_all(client, paths, false).await?;
    let found = ids.into_iter().zip(nodes);
    Ok(found.filter_map(|(id, node)| Some((id, BrokerInfo::decode(&node?.0).ok()))).collect())
}

/// Returns another broker that is registered with addresses of this one, and those addresses.
async fn find_taken_end_points(
    client: &ZkClient,
    id: i32,
    info: &BrokerInfo,
) -> Result<Option<(i32, String)>, StartError> {
    for (other, theirs) in read_registrations(client, false).await.map_err(to_start_error)? {
        if other == id {
            continue;
        }

        let Some(theirs) = theirs else { continue };
        let common = common_end_points(info, &theirs);
        if !common.is_empty() {
            return Ok(Some((other, common)));
        }
    }
    Ok(None)
}

fn common_end_points(own: &BrokerInfo, theirs: &BrokerInfo) -> String {
    let address = |point: &EndPoint| format!("{}:{}", point.host, point.port);
    let theirs: Vec<_> = theirs.end_points.iter().map(address).collect();
    let own = own.end_points.iter().map(address);
    let common: Vec<_> = own.filter(|point| theirs.contains(point)).collect();
    common.join(",")
}

/// Where an address leads, as far as this machine knows without sending anything there.
#[derive(Debug, PartialEq, Eq)]
enum Way {
    /// to a listener of this broker
    Here,
    /// to this machine, which refuses connections there
    Nowhere,
    /// to another process or another machine, which may forward it
    Elsewhere,
}

async fn probe_address(address: SocketAddr, net: &Net) -> Way {
    if !is_of_this_machine(address.ip()).await {
        return Way::Elsewhere;
    }
    if net.is_bound_to(address) {
        return Way::Here;
    }
    let connected = timeout(Duration::from_secs(1), TcpStream::connect(address)).await;
    match connected {
        Ok(Err(e)) if e.kind() == io::ErrorKind::ConnectionRefused => Way::Nowhere,
        _ => Way::Elsewhere,
    }
}

/// Only an address of this machine can be bound.
async fn is_of_this_machine(ip: IpAddr) -> bool {
    UdpSocket::bind((ip, 0)).await.is_ok()
}

/// Warns of advertised addresses that lead nowhere. The start continues, because a name or a forwarded port may arrive later, and
/// clients may know a name that is unknown here. Returns the other endpoints that do not lead straight to a listener.
pub(crate) async fn check_advertised(config: &KafkaConfig, net: &Net) -> Vec<EndPoint> {
    let mut doubtful = Vec::new();
    let (key, place) = advertised_key(config);
    for point in advertised_end_points(config, net) {
        // A node in KRaft mode never connects to itself, so a lone one may advertise only a forwarded port.
        let is_for_brokers = point.name == config.inter_broker_listener && config.node.is_none();
        let addresses = match tokio::net::lookup_host((point.host.as_str(), point.port)).await {
            Ok(addresses) => addresses,
            Err(error) => {
                warn!(target: STARTUP, "{}", describe_unknown_name((key, &place), &point, &error));
                continue;
            }
        };

        let mut ways = Vec::new();
        for address in addresses {
            ways.push(probe_address(address, net).await);
        }

        if ways.contains(&Way::Here) {
            continue;
        }

        if is_for_brokers && ways.iter().all(|way| *way == Way::Nowhere) {
            let listeners: Vec<_> = config.listeners.iter().map(ToString::to_string).collect();
            warn!(
                target: STARTUP,
                "{place}: {key}={point}: this machine has that address and refuses connections there, so neither brokers nor \
                 clients can connect: unless that port is about to be forwarded, name the address and port of listeners={}",
                listeners.join(",")
            );
            continue;
        }
        doubtful.push(point);
    }
    doubtful
}

fn describe_unknown_name(
    (key, place): (&str, &str),
    point: &EndPoint,
    error: &io::Error,
) -> String {
    format!(
        "{place}: {key}={point}: {} has no address here ({error}); clients that do not know it otherwise cannot connect",
        point.host
    )
}

/// Returns a warning for each name that the broker itself needs, and that has no address. Waits for the name service.
pub(crate) fn find_unknown_names(config: &KafkaConfig) -> Vec<String> {
    let own = ("listeners", config.settings.location_of("listeners"));
    let advertised = advertised_key(config);
    let for_brokers = config.advertised_listeners.iter().filter(|point| {
        point.name == config.inter_broker_listener && !config.listeners.contains(point)
    });
    let all = config.listeners.iter().map(|point| (&own, point));
    let all = all.chain(for_brokers.map(|point| (&advertised, point)));

    let warnings = all.filter_map(|((key, place), point)| {
        let error = listen::addresses(&point.host, point.port).err()?;
        Some(describe_unknown_name((key, place), point, &error))
    });
    warnings.collect()
}

/// Returns the hosts that a start waits for: those of the listeners, and that of a node's controller.
pub fn own_hosts(config: &KafkaConfig) -> Vec<OwnHosts> {
    let controller = config.node.as_ref().and_then(|node| node.controller.as_ref());
    let of_listener = |point: &EndPoint| OwnHosts {
        place: config.settings.location_of("listeners"),
        hosts: vec![point.host.clone()],
    };
    let mut hosts = Vec::from_iter(config.listeners.iter().chain(controller).map(of_listener));

    // Without a configured name, only the name service knows the one that clients have to get.
    let unnamed = config.advertised_listeners.iter().find(|point| point.host.is_empty());
    if let Some(point) = unnamed
        && names::canonical_host_name().is_err()
    {
        hosts.push(OwnHosts { hosts: vec![names::host_name()], ..of_listener(point) });
    }
    hosts
}

pub(crate) async fn wait_for_own_hosts(config: &KafkaConfig) -> Result<(), StartError> {
    let warn = |line: &str| warn!(target: STARTUP, "{line}");
    listen::wait_for_hosts(&own_hosts(config), warn).await.map_err(StartError)
}

/// Connects to the advertised addresses, and warns where this broker does not answer.
pub(crate) async fn dial_advertised(
    config: Arc<KafkaConfig>,
    id: BrokerId,
    cluster_id: String,
    points: Vec<EndPoint>,
) {
    for point in points {
        let security = match point.protocol {
            SecurityProtocol::Plaintext => Security::default(),
            _ if point.name == config.inter_broker_listener => config.peer_security.clone(),
            SecurityProtocol::Ssl if config.peer_security.tls.is_some() => {
                Security { login: None, ..config.peer_security.clone() }
            }
            // this broker has no certificates or no user for it
            _ => continue,
        };

        let Err(why) = check_broker_answers(id, &point, &cluster_id, security).await else {
            continue;
        };

        let (key, place) = advertised_key(&config);
        warn!(
            target: STARTUP,
            "{place}: {key}={point}: clients get this address, and when this broker tried to connect: {why}. Unless \
             they have another way to it, name an address of this host that they reach"
        );
    }
}

/// Whether a broker of this cluster answers there.
async fn check_broker_answers(
    id: BrokerId,
    point: &EndPoint,
    cluster_id: &str,
    security: Security,
) -> Result<(), String> {
    const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

    let timeouts = Timeouts::of(LOOKUP_TIMEOUT);
    let connected =
        dial(id, &point.host, point.port, &security, "advertised.listeners", timeouts).await;
    let connection = connected.map_err(|e| e.to_string())?;
    let answer = connection.call(&MetadataRequest::default()).await;
    let answer = answer.map_err(|e| e.to_string())?;
    match answer.cluster_id {
        Some(id) if *id == *cluster_id => Ok(()),
        _ => Err("a broker of another cluster answers".into()),
    }
}

/// The full name of this host: others need not know the short one. A name without an address has no full form.
fn host_name() -> String {
    names::canonical_host_name().unwrap_or_else(|_| names::host_name())
}

/// Returns when what zookeeper.connect names is a Kafka broker, this one or another.
pub(crate) async fn is_no_zookeeper(config: &KafkaConfig, net: &Net) -> StartError {
    let connect = &config.zookeeper_connect;
    let place = config.settings.location_of("zookeeper.connect");
    let servers = ConnectString::parse(connect).map_or_else(|_| Vec::new(), |c| c.servers);
    for server in servers {
        let found = tokio::net::lookup_host((server.host.as_str(), server.port)).await;
        for address in found.into_iter().flatten() {
            if is_of_this_machine(address.ip()).await && net.is_bound_to(address) {
                return StartError(format!(
                    "{place}: zookeeper.connect={connect}: {server} is this broker itself: {ZOOKEEPERS_PORT}"
                ));
            }
        }
    }

    // ZooKeeper has answered by then, where it runs
    tokio::time::sleep(Duration::from_secs(2)).await;
    match wrong_port::kafka_port_hint(connect).await {
        Some(why) => StartError(format!("{place}: zookeeper.connect={connect}: {why}")),
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use proto::java::properties::Properties;

    use super::*;
    use broker_common::config::Settings;

    #[test]
    fn localhost_is_no_address_for_a_cluster() {
        let warning = |connect: &str, listener: &str| {
            let text =
                format!("zookeeper.connect={connect}\nlisteners=PLAINTEXT://{listener}:9092\n");
            let file = Properties::parse("f", text.as_bytes()).unwrap();
            let config = KafkaConfig::new(Settings::new(file, &[]).unwrap()).unwrap();
            localhost_warning(&config).unwrap_or_default()
        };
        for host in ["localhost", "127.0.1.1", "[::1]"] {
            let line = warning("127.0.0.1:1,pi-2:2181/kafka", host);
            let begin =
                format!("f, line 2: listeners=PLAINTEXT://{host}:9092: brokers and clients on");
            assert!(line.starts_with(&begin) && line.contains("such as pi-2,"), "{line}");
            assert_eq!(warning("localhost:2181,127.0.0.1:2182", host), "");
        }
        assert_eq!(warning("pi-2:2181", "pi-1"), "");
        assert_eq!(warning("pi-2:2181", ""), "");
        let with_second = "pi-1:9093,SSL://localhost";
        assert_eq!(warning("pi-2:2181", with_second), "");
    }
}
