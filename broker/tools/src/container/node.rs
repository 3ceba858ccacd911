//! The keys of a node with `process.roles` that the other images fill in, and the arguments of its format.

use proto::host_port::HostPort;
use proto_container::{Host, Result, Variables, refuse};

use super::aliases::Family;
use super::config::Config;
use super::listeners;

const ROLES: &str = "process.roles";
const VOTERS: &str = "controller.quorum.voters";
const BOOTSTRAP_SERVERS: &str = "controller.quorum.bootstrap.servers";
const CONTROLLER_NAMES: &str = "controller.listener.names";
const ADVERTISED: &str = "advertised.listeners";
const COMBINED: &str = "broker,controller";

/// Keys that Kafka has removed before it had KRaft. The other images ignore them, and our broker would not.
const FORMER_KEYS: [&str; 4] = ["host.name", "port", "advertised.host.name", "advertised.port"];

/// The inputs of a node's format.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Format {
    /// `None`: the variables name no id.
    pub(super) cluster_id: Option<String>,
    /// Whether a folder with another id ends the start, and a blank folder next to a formatted one stays blank. That is so in
    /// Apache's and Confluent's images. Bitnami's and Debezium's use the stored id for all folders.
    pub(super) is_strict: bool,
    pub(super) is_skipped: bool,
}

/// Whether the container is a node with `process.roles`. If not, it has the address of ZooKeeper.
pub(super) fn is_wanted(config: &Config, variables: &Variables, family: Family) -> Result<bool> {
    let is_asked_for = config.get(ROLES).is_some()
        || variables.is_on("KAFKA_ENABLE_KRAFT")?
        || family == Family::Debezium && variables.has("CLUSTER_ID");
    let has_zookeeper = config.get("zookeeper.connect").is_some();
    if is_asked_for && has_zookeeper {
        return refuse(
            "The settings ask for both ZooKeeper and KRaft: to use the cluster in that ZooKeeper, remove process.roles, \
             KAFKA_ENABLE_KRAFT and Debezium's CLUSTER_ID, and for a new cluster remove ZooKeeper's address.",
        );
    }
    if is_asked_for || has_zookeeper {
        return Ok(is_asked_for);
    }

    // A broker with a mistake in ZooKeeper's address must not become a cluster of its own.
    let is_for_zookeeper = config.mounted.is_some()
        || family == Family::Wurstmeister
        || variables.has("KAFKA_ENABLE_KRAFT")
        || variables.iter().any(|(name, _)| name.contains("ZOO"));
    if is_for_zookeeper {
        return refuse(
            "Set KAFKA_ZOOKEEPER_CONNECT to the ZooKeeper servers, for example to zookeeper:2181, or set KAFKA_PROCESS_ROLES.",
        );
    }
    Ok(true)
}

/// Returns the family of a node. Debezium's variables name no ZooKeeper here, so other signs count.
pub(super) fn find_family(family: Family, variables: &Variables, host: &dyn Host) -> Family {
    let has_one = |names: &str| names.split(' ').any(|name| variables.has(name));
    let is_debezium = has_one("NODE_ROLE")
        || has_one("NODE_ID BROKER_ID") && !has_one("KAFKA_NODE_ID KAFKA_BROKER_ID")
        || !has_one("KAFKA_PROCESS_ROLES")
            && (has_one("HOST_NAME ADVERTISED_HOST_NAME") || host.is_on_volume("/kafka/data"));
    match family {
        Family::Bitnami => family,
        _ if is_debezium => Family::Debezium,
        _ => Family::Unknown,
    }
}

/// Sets the keys that a node needs and the user has left out.
pub(super) fn complete(
    config: &mut Config,
    variables: &Variables,
    family: Family,
    notes: &mut Vec<String>,
) -> Result<Format> {
    if family == Family::Debezium {
        set_debezium_keys(config, variables);
    }
    config.settings.retain(|key| !FORMER_KEYS.contains(&key));

    let has_roles = config.get(ROLES).is_some();
    if !has_roles {
        config.settings.set(ROLES, COMBINED);
        config.set_default("group.initial.rebalance.delay.ms", "0");
    }
    config.set_default(CONTROLLER_NAMES, "CONTROLLER");

    if let Some(list) = variables.get("KAFKA_INITIAL_CONTROLLERS") {
        // Each entry ends with the id of a directory.
        let voters =
            list.split(',').map(|one| one.rsplit_once(':').map_or(one, |(voter, _)| voter));
        config.set_default(VOTERS, &voters.collect::<Vec<_>>().join(","));
    }

    // Several voters with the same default would be one node to each other.
    let has_several_voters = config.get(VOTERS).is_some_and(|list| list.contains(','));
    let default_id = (!has_several_voters).then_some("1");
    if let Some(id) = config.get("broker.id").or(default_id).map(str::to_owned) {
        config.set_default("node.id", &id);
    }

    set_listeners(config, family);
    if !has_roles && family == Family::Unknown && config.get(VOTERS).is_none() {
        advertise_localhost(config);
    }

    // Apache's and Confluent's images refuse roles without voters. A misspelt variable must not split a cluster.
    if !has_roles || family != Family::Unknown {
        set_lone_voter(config, family);
    }

    Ok(Format {
        cluster_id: read_cluster_id(variables, family, notes),
        is_strict: family == Family::Unknown,
        is_skipped: variables.is_on("KAFKA_SKIP_KRAFT_STORAGE_INIT")?,
    })
}

fn has_role(config: &Config, role: &str) -> bool {
    config.get(ROLES).unwrap_or_default().split(',').any(|one| one.trim() == role)
}

/// Reads the variables as `aliases::resolve_debezium` has left them.
fn set_debezium_keys(config: &mut Config, variables: &Variables) {
    let roles = match variables.get("NODE_ROLE") {
        Some(role @ ("broker" | "controller")) => role,
        _ => COMBINED,
    };
    config.set_default(ROLES, roles);
    config.settings.set("node.id", variables.get("KAFKA_BROKER_ID").unwrap_or("1"));

    let host = variables.get("KAFKA_HOST_NAME").unwrap_or_default();
    let port = variables.get("KAFKA_PORT").unwrap_or("9092");
    let controller_port = variables.get("CONTROLLER_PORT").unwrap_or("9093");
    let mut bound = Vec::new();
    if has_role(config, "broker") {
        bound.push(format!("PLAINTEXT://{host}:{port}"));
        let host = variables.get("KAFKA_ADVERTISED_HOST_NAME").unwrap_or_default();
        let port = variables.get("KAFKA_ADVERTISED_PORT").unwrap_or("9092");
        config.set_default(ADVERTISED, &format!("PLAINTEXT://{host}:{port}"));
    }
    if has_role(config, "controller") {
        bound.push(format!("CONTROLLER://{host}:{controller_port}"));
    }
    config.set_default("listeners", &bound.join(","));
}

fn set_listeners(config: &mut Config, family: Family) {
    if config.get("listeners").is_none() {
        if has_role(config, "broker") {
            listeners::follow_advertised(config, family == Family::Bitnami);
            config.set_default("listeners", "PLAINTEXT://:9092");
        }
        add_controller_listener(config);
    }

    // confluent-local knows this name without a map.
    if listeners::read(config).iter().any(|one| one.name == "PLAINTEXT_HOST") {
        let map = "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT";
        config.set_default("listener.security.protocol.map", map);
    }
}

fn add_controller_listener(config: &mut Config) {
    let known = listeners::read(config);
    if !has_role(config, "controller") || known.iter().any(|one| one.is_controller) {
        return;
    }

    let prefix = format!("{}@", config.get("node.id").unwrap_or_default());
    let mut voters = config.get(VOTERS).unwrap_or_default().split(',');
    let own_port =
        voters.find_map(|voter| HostPort::parse(voter.trim().strip_prefix(&prefix)?).port);
    let address = match own_port {
        Some(port) => format!(":{port}"),
        // No other node knows this voter, so no other machine needs its port.
        None => {
            let is_free = |port: &u16| known.iter().all(|one| one.port != *port);
            format!("localhost:{}", (9093..u16::MAX).find(is_free).unwrap_or_default())
        }
    };

    let name = config.get(CONTROLLER_NAMES).and_then(|names| names.split(',').next());
    let controller = format!("{}://{address}", name.unwrap_or_default().trim());
    let list = config.get("listeners").map(|list| list.trim_end_matches([',', ' ']));
    let list: Vec<&str> = list.into_iter().chain([&*controller]).collect();
    config.settings.set("listeners", list.join(","));
}

/// Apache's image and confluent-local serve clients on the host by default.
fn advertise_localhost(config: &mut Config) {
    let served = listeners::read(config).into_iter().filter(|one| !one.is_controller);
    let list: Vec<_> = served.map(|one| format!("{}://localhost:{}", one.name, one.port)).collect();
    config.set_default(ADVERTISED, &list.join(","));
}

/// Makes a controller that knows no voters the only one.
fn set_lone_voter(config: &mut Config, family: Family) {
    // Bitnami's and Debezium's images format with --standalone. Each of several controllers would get a quorum of its own.
    let is_alone = config
        .get(BOOTSTRAP_SERVERS)
        .is_none_or(|servers| family != Family::Unknown && !servers.contains(','));
    let own = listeners::read(config).into_iter().find(|one| one.is_controller);
    let Some(own) = own else { return };
    if !is_alone {
        return;
    }

    let id = config.get("node.id").unwrap_or_default();
    let voter = format!("{id}@{}:{}", own.local_host(), own.port);
    config.set_default(VOTERS, &voter);
}

fn read_cluster_id(
    variables: &Variables,
    family: Family,
    notes: &mut Vec<String>,
) -> Option<String> {
    let of_bitnami = ["KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID"];
    let common = variables.get("CLUSTER_ID");
    if family == Family::Bitnami {
        return variables.first_of(&of_bitnami).or(common).map(str::to_owned);
    }

    if common.is_none() {
        let ignored = of_bitnami.iter().filter(|name| variables.has(name));
        notes.extend(ignored.map(|name| format!("{name} has no effect here: set CLUSTER_ID.")));
    }
    common.map(str::to_owned)
}
