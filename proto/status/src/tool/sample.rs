//! The shipped `config/server.properties`, which both the tutorials for ZooKeeper and the quickstart of Kafka 4 name.
//!
//! The file configures a broker with ZooKeeper. `kafka-storage.sh format --standalone` marks its empty folder, and the file stands
//! for a single node for as long as it names a folder with that mark. So the folder decides, and no program changes the file.

use proto::java::properties::Properties;
use proto::kafka::broker_file::BrokerFile;
use proto::kafka::listener::split_listeners;

use super::config_file::read_properties;
use super::node::ROLES;

/// The key of `meta.properties` that marks a folder.
pub const MARK: &str = "formatted.with.sample";
pub const PROTOCOL_MAP: &str = "listener.security.protocol.map";

/// The comment by which a format recognizes the sample and its copies.
const COMMENT: &str = "# After kafka-storage.sh format --standalone, this file starts a node";
const CONNECT: &str = "localhost:2181";
const CONTROLLER: &str = "CONTROLLER";
const CONTROLLER_ADDRESS: &str = "localhost:9093";
const DEFAULT_PROTOCOLS: &str =
    "PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL";

/// Whether this is the text of the sample, in which the user has chosen neither a ZooKeeper nor roles.
pub fn is_sample(text: &[u8]) -> bool {
    let has_comment = String::from_utf8_lossy(text).contains(COMMENT);
    has_comment && Properties::parse("", text).is_ok_and(|file| is_undecided(&file))
}

fn is_undecided(file: &Properties) -> bool {
    file.trimmed_value("zookeeper.connect") == Some(CONNECT) && file.value(ROLES).is_none()
}

/// Returns the keys of a node if the folder of `file` has the mark, and otherwise `file`. The overrides only select the folder.
pub fn resolve(file: Properties, overrides: &[String]) -> Properties {
    if !is_undecided(&file) {
        return file;
    }

    let value = |key: &str| {
        let mut pairs = overrides.iter().filter_map(|text| text.split_once('='));
        let given = pairs.rfind(|(name, _)| name.trim() == key);
        given.map(|(_, value)| value).or(file.trimmed_value(key))
    };
    let folders = BrokerFile::new(value).log_dirs();

    // An unreadable mark does no harm, because a broker with ZooKeeper refuses the folder of a node.
    let has_mark = |folder: &str| {
        let meta = read_properties(&format!("{folder}/meta.properties"));
        meta.is_ok_and(|meta| meta.value(MARK).is_some())
    };
    if folders.into_iter().any(has_mark) { to_node(&file) } else { file }
}

/// Replaces the keys for ZooKeeper by those of Kafka 4's file. All other keys keep their values and their lines.
pub fn to_node(file: &Properties) -> Properties {
    let mut listeners = file.trimmed_value("listeners").unwrap_or("PLAINTEXT://:9092").to_owned();
    if split_listeners(&listeners).all(|(name, ..)| name != CONTROLLER) {
        listeners += &format!(",{CONTROLLER}://{CONTROLLER_ADDRESS}");
    }
    let protocols = add_controller_protocol(file.trimmed_value(PROTOCOL_MAP));

    let mut node = Properties::new(file.source());
    let mut add = |key: &str, value: &str| {
        if node.value(key).is_none() {
            node.set(key.to_owned(), value.to_owned(), file.get(key).map_or(0, |one| one.line));
        }
    };
    add("listeners", &listeners);
    add(PROTOCOL_MAP, &protocols);

    let is_kept = |key: &str| key != "broker.id" && !key.starts_with("zookeeper.");
    for entry in file.iter().filter(|entry| is_kept(&entry.key)) {
        add(&entry.key, &entry.value);
    }

    add(ROLES, "broker,controller");
    add("node.id", file.trimmed_value("broker.id").filter(|id| *id != "0").unwrap_or("1"));
    add("controller.listener.names", CONTROLLER);
    add("controller.quorum.bootstrap.servers", CONTROLLER_ADDRESS);
    if file.trimmed_value("listeners").is_none() {
        add("advertised.listeners", "PLAINTEXT://localhost:9092");
    }
    node
}

/// Returns a value of [`PROTOCOL_MAP`] in which the listener CONTROLLER has a protocol.
pub fn add_controller_protocol(map: Option<&str>) -> String {
    let map = map.unwrap_or(DEFAULT_PROTOCOLS);
    let mut entries = map.split(',').filter_map(|entry| entry.split_once(':'));
    if entries.any(|(name, _)| name.trim().eq_ignore_ascii_case(CONTROLLER)) {
        return map.to_owned();
    }
    format!("{map},{CONTROLLER}:PLAINTEXT")
}
