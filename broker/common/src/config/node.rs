//! The keys of a file with `process.roles`: the node's roles, the voters and the controller's listener. Mirrors the checks of
//! kafka.server.KafkaConfig and org.apache.kafka.raft.QuorumConfig.

use std::fmt;
use std::path::PathBuf;

use proto::host_port::{HostPort, connectable_host, join_host_port};
use proto::java::text::trim;

use super::listeners::{self, EndPoint, SecurityProtocol};
use super::settings::{ConfigError, Settings};

pub const ROLES: &str = "process.roles";
pub const VOTERS: &str = "controller.quorum.voters";
pub const BOOTSTRAP_SERVERS: &str = "controller.quorum.bootstrap.servers";
pub const LISTENER_NAMES: &str = "controller.listener.names";
const METADATA_DIR: &str = "metadata.log.dir";
const NODE_ID: &str = "node.id";

/// A voter's position in the list has eight bits in its session ids, and 255 marks TTL nodes.
const MAX_VOTERS: u8 = 254;

/// The address of a controller's listener.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Address {
    pub host: String,
    pub port: u16,
}

impl Address {
    fn parse(text: &str) -> Option<Self> {
        // Java also accepts a listener's name before the address.
        let text = text.split_once("://").map_or(text, |(_, address)| address);
        let address = HostPort::parse(text);
        let host = address.bare_host();

        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-%._:".contains(&byte);
        if !host.bytes().all(is_allowed) {
            return None;
        }
        Some(Self::new(host, address.port_number()?))
    }

    /// A host that stands for all interfaces is reached on this machine.
    fn new(host: &str, port: u16) -> Self {
        Self { host: connectable_host(host).to_owned(), port }
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&join_host_port(&self.host, self.port))
    }
}

/// A member of the quorum.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Voter {
    pub id: i32,
    pub address: Address,
}

impl fmt::Display for Voter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.id, self.address)
    }
}

/// Parses `ID@HOST:PORT,...`, and sorts the voters by their ids.
pub fn parse_voters(text: &str) -> Result<Vec<Voter>, String> {
    let parse = |entry: &str| {
        let (id, address) = entry.split_once('@')?;
        let id = id.parse().ok().filter(|id| *id >= 0)?;
        Some(Voter { id, address: Address::parse(address)? })
    };

    let mut voters: Vec<Voter> = Vec::new();
    for entry in split_list(text) {
        let voter = parse(entry).ok_or_else(|| format!("{entry} is not ID@HOST:PORT"))?;
        if voters.iter().any(|other| other.id == voter.id) {
            return Err(format!("the id {} is given twice", voter.id));
        }
        if voters.iter().any(|other| other.address == voter.address) {
            return Err(format!("the address {} is given twice", voter.address));
        }
        voters.push(voter);
    }

    if voters.len() > MAX_VOTERS.into() {
        return Err(format!("a quorum has at most {MAX_VOTERS} voters"));
    }
    voters.sort_by_key(|voter| voter.id);
    Ok(voters)
}

/// The voters that `kafka-storage.sh format` was given, for a file that names none.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InitialVoters {
    /// The node is the only voter, at the address of its file.
    Standalone,
    Listed(Vec<Voter>),
}

impl InitialVoters {
    const STANDALONE: &str = "standalone";

    pub fn parse(text: &str) -> Result<Self, String> {
        match text {
            Self::STANDALONE => Ok(Self::Standalone),
            list => parse_voters(list).map(Self::Listed),
        }
    }
}

impl fmt::Display for InitialVoters {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Standalone => f.write_str(Self::STANDALONE),
            Self::Listed(voters) => f.write_str(&join(voters)),
        }
    }
}

/// A node with `process.roles`.
#[derive(Debug, Clone)]
pub struct Node {
    pub id: i32,
    pub has_broker: bool,
    /// the controller's listener as it is bound, if the node has that role
    pub controller: Option<EndPoint>,
    /// the name of the listener on which the voters are reached
    pub listener_name: String,
    pub protocol: SecurityProtocol,
    /// sorted by id, and empty if neither the file nor the format has named them
    pub voters: Vec<Voter>,
    pub bootstrap_servers: Vec<Address>,
    /// `metadata.log.dir`, or the first log directory
    pub metadata_dir: PathBuf,
}

impl Node {
    /// Returns `None` for a file without `process.roles`.
    pub(super) fn read(
        settings: &Settings,
        first_log_dir: &str,
    ) -> Result<Option<Self>, ConfigError> {
        if !is_node(settings) {
            return Ok(None);
        }
        if !text(settings, "zookeeper.connect").is_empty() {
            let problem = "a node with this key runs a quorum of its own, so remove either this line or zookeeper.connect: a \
                           cluster that has data in ZooKeeper keeps zookeeper.connect";
            return Err(settings.invalid_value_error(ROLES, problem));
        }

        let id = read_id(settings)?;
        let (listener_name, protocol) = read_listener_name(settings)?;
        let controller = read_controller(settings, &listener_name)?;
        let metadata_dir = match text(settings, METADATA_DIR) {
            "" => first_log_dir,
            dir => dir,
        };

        let mut node = Self {
            id,
            has_broker: has_role(settings, "broker"),
            controller,
            listener_name,
            protocol,
            voters: Vec::new(),
            bootstrap_servers: read_bootstrap_servers(settings)?,
            metadata_dir: metadata_dir.into(),
        };
        node.voters = node.read_voters(settings)?;
        node.check_voters(settings)?;
        Ok(Some(node))
    }

    fn read_voters(&self, settings: &Settings) -> Result<Vec<Voter>, ConfigError> {
        let of_file = parse_voters(text(settings, VOTERS));
        let of_file = of_file.map_err(|why| settings.invalid_value_error(VOTERS, why))?;
        if !of_file.is_empty() {
            return Ok(of_file);
        }
        if self.bootstrap_servers.is_empty() {
            let problem = format!(
                "a node needs either this key, such as {VOTERS}=1@localhost:9093, or {BOOTSTRAP_SERVERS}"
            );
            return Err(settings.missing_key_error(VOTERS, problem));
        }

        match (&settings.initial_voters, &self.controller) {
            (Some(InitialVoters::Listed(voters)), _) => Ok(voters.clone()),
            (Some(InitialVoters::Standalone), Some(bound)) => {
                let advertised = listeners::find_advertised(settings, &bound.name)?;
                let point = advertised.as_ref().unwrap_or(bound);
                Ok(vec![Voter { id: self.id, address: Address::new(&point.host, point.port) }])
            }
            _ => Ok(Vec::new()),
        }
    }

    fn check_voters(&self, settings: &Settings) -> Result<(), ConfigError> {
        let is_listed = self.voters.iter().any(|voter| voter.id == self.id);
        let voters = join(&self.voters);
        let problem = match self.controller {
            Some(_) if !is_listed && !self.voters.is_empty() => {
                format!("a node with the role controller must be one of the voters, {voters}")
            }
            None if is_listed => {
                format!(
                    "a node without the role controller must not be one of the voters, {voters}"
                )
            }
            _ => return Ok(()),
        };
        Err(settings.invalid_value_error(NODE_ID, problem))
    }

    /// Returns the voters' addresses in the form of `zookeeper.connect`.
    pub fn connect_string(&self) -> String {
        if self.voters.is_empty() {
            return join(&self.bootstrap_servers);
        }
        let addresses: Vec<_> = self.voters.iter().map(|voter| &voter.address).collect();
        join(&addresses)
    }

    /// Returns the key that names the voters' addresses in the file.
    pub fn addresses_key(settings: &Settings) -> &'static str {
        if text(settings, VOTERS).is_empty() { BOOTSTRAP_SERVERS } else { VOTERS }
    }

    /// Returns the listener on which the voters are reached. It has no address on a node without the role controller.
    pub fn quorum_listener(&self) -> EndPoint {
        self.controller.clone().unwrap_or_else(|| EndPoint {
            name: self.listener_name.clone(),
            host: String::new(),
            port: 0,
            protocol: self.protocol,
        })
    }
}

pub fn is_node(settings: &Settings) -> bool {
    split_list(text(settings, ROLES)).next().is_some()
}

pub(super) fn has_role(settings: &Settings, role: &str) -> bool {
    split_list(text(settings, ROLES)).any(|one| one == role)
}

/// Returns the names of the controller's listeners. A file without `process.roles` has none.
pub(super) fn listener_names(settings: &Settings) -> Vec<String> {
    if !is_node(settings) {
        return Vec::new();
    }
    split_list(text(settings, LISTENER_NAMES)).map(str::to_uppercase).collect()
}

fn read_id(settings: &Settings) -> Result<i32, ConfigError> {
    if !settings.is_set(NODE_ID) {
        return Err(settings.missing_key_error(NODE_ID, "give each node a number of its own"));
    }

    let parse = |key: &str| text(settings, key).parse::<i32>().ok();
    let Some(id) = parse(NODE_ID).filter(|id| *id >= 0) else {
        return Err(settings.invalid_value_error(NODE_ID, "it must be 0 or more"));
    };
    if parse("broker.id") != Some(id) {
        let problem = format!("it must be equal to {NODE_ID}, which is {id}");
        return Err(settings.invalid_value_error("broker.id", problem));
    }
    Ok(id)
}

fn read_listener_name(settings: &Settings) -> Result<(String, SecurityProtocol), ConfigError> {
    let Some(name) = listener_names(settings).into_iter().next() else {
        let problem = "name the listener of the controllers, such as CONTROLLER";
        return Err(settings.missing_key_error(LISTENER_NAMES, problem));
    };

    let Some(protocol) = listeners::protocol_map(settings)?.get(&name).copied() else {
        let problem =
            format!("{name} has no entry in listener.security.protocol.map: add {name}:PLAINTEXT");
        return Err(settings.invalid_value_error(LISTENER_NAMES, problem));
    };
    Ok((name, protocol))
}

/// Returns the controller's listener, and checks that the listeners fit the roles.
fn read_controller(settings: &Settings, name: &str) -> Result<Option<EndPoint>, ConfigError> {
    let refuse = |key: &str, problem: String| Err(settings.invalid_value_error(key, problem));
    let names = listener_names(settings);
    let (of_controller, of_broker): (Vec<_>, Vec<_>) =
        listeners::read_bound(settings)?.into_iter().partition(|point| names.contains(&point.name));

    if !has_role(settings, "controller") {
        let Some(point) = of_controller.first() else { return Ok(None) };
        let problem = format!("a node without the role controller has no listener {}", point.name);
        return refuse("listeners", problem);
    }

    if names.len() > 1 {
        return refuse(LISTENER_NAMES, "this controller serves only one listener".to_owned());
    }
    let Some(point) = of_controller.into_iter().next() else {
        let problem =
            format!("a node with the role controller needs a listener such as {name}://:9093");
        return refuse("listeners", problem);
    };
    if point.port == 0 {
        return refuse("listeners", format!("the other nodes must know the port of {name}"));
    }

    match of_broker.first() {
        Some(other) if !has_role(settings, "broker") => {
            let problem = format!("a node without the role broker has no listener {}", other.name);
            refuse("listeners", problem)
        }
        _ => Ok(Some(point)),
    }
}

fn read_bootstrap_servers(settings: &Settings) -> Result<Vec<Address>, ConfigError> {
    let parse = |entry: &str| {
        let problem = format!("{entry} is not HOST:PORT");
        Address::parse(entry)
            .ok_or_else(|| settings.invalid_value_error(BOOTSTRAP_SERVERS, problem))
    };
    split_list(text(settings, BOOTSTRAP_SERVERS)).map(parse).collect()
}

fn text<'a>(settings: &'a Settings, key: &str) -> &'a str {
    settings.text(key).map_or("", |(text, _)| trim(text))
}

fn split_list(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(trim).filter(|entry| !entry.is_empty())
}

fn join(items: &[impl ToString]) -> String {
    let items: Vec<String> = items.iter().map(ToString::to_string).collect();
    items.join(",")
}

#[cfg(test)]
mod tests {
    use proto::java::properties::Properties;

    use super::super::KafkaConfig;
    use super::*;

    const COMBINED: &str = "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n\
        controller.quorum.voters=1@a:9093\nlisteners=PLAINTEXT://:9092,CONTROLLER://:9093\n";

    /// Reads the file of a combined node, in which later lines win.
    fn read(lines: &str) -> Result<KafkaConfig, String> {
        let file = Properties::parse("f", format!("{COMBINED}{lines}").as_bytes()).unwrap();
        KafkaConfig::new(Settings::new(file, &[]).unwrap()).map_err(|error| error.to_string())
    }

    #[test]
    fn clients_never_see_the_controllers_listener() {
        let config = read("advertised.listeners=CONTROLLER://a:9093,PLAINTEXT://a:9092,").unwrap();
        for points in [&config.listeners, &config.advertised_listeners] {
            assert_eq!(points.iter().map(|point| point.port).collect::<Vec<_>>(), [9092]);
        }
        assert_eq!(config.zookeeper_connect, "a:9093");
        assert_eq!(config.node.unwrap().controller.unwrap().port, 9093);
    }

    #[test]
    fn standalone_voter_has_the_address_of_its_file() {
        let text = COMBINED.replace("voters=1@", "bootstrap.servers=");
        let settings = Settings::new(Properties::parse("f", text.as_bytes()).unwrap(), &[]);
        let settings = settings.unwrap().with_initial_voters(InitialVoters::Standalone);
        assert_eq!(KafkaConfig::new(settings).unwrap().zookeeper_connect, "localhost:9093");
    }

    #[test]
    fn contradictory_keys_are_refused_with_their_line() {
        for (lines, key) in [
            ("zookeeper.connect=z:2181", "process.roles"),
            ("broker.id=2", "broker.id"),
            ("node.id=2", "node.id"),
            ("controller.quorum.voters=", "controller.quorum.voters"),
            ("controller.quorum.voters=a:9093", "controller.quorum.voters"),
            ("controller.quorum.voters=1@a:1,1@b:1", "controller.quorum.voters"),
            ("controller.listener.names=", "controller.listener.names"),
            ("listeners=PLAINTEXT://:9092", "listeners"),
            ("listeners=CONTROLLER://:9093", "listeners"),
            ("process.roles=controller", "listeners"),
            ("process.roles=broker\nnode.id=2", "listeners"),
            ("process.roles=broker\nlisteners=PLAINTEXT://:9092", "node.id"),
            ("listener.security.protocol.map=PLAINTEXT:PLAINTEXT", "controller.listener.names"),
            ("inter.broker.listener.name=CONTROLLER", "inter.broker.listener.name"),
        ] {
            let error = read(lines).unwrap_err();
            assert!(error.contains(&format!(": {key}")), "{lines}: {error}");
        }
    }
}
