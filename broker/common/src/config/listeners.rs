//! Listener addresses: what to bind, what to publish, and the ones no client could use. Never
//! resolves a name. Mirrors kafka.cluster.EndPoint, SocketServerConfigs.listenerListToEndPoints
//! and the listener checks of kafka.server.KafkaConfig.

use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::net::IpAddr;

use proto::host_port::{join_host_port, strip_brackets};
use proto::java::text::trim;
use proto::kafka::listener::{split_listener, split_listeners};

use super::broker::KafkaConfig;
use super::settings::{ConfigError, Settings};
use super::{node, sasl, tls};

/// Security protocol of a listener.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SecurityProtocol {
    Plaintext,
    Ssl,
    SaslPlaintext,
    SaslSsl,
}

impl SecurityProtocol {
    pub fn from_name(name: &str) -> Option<Self> {
        Some(match name.to_uppercase().as_str() {
            "PLAINTEXT" => Self::Plaintext,
            "SSL" => Self::Ssl,
            "SASL_PLAINTEXT" => Self::SaslPlaintext,
            "SASL_SSL" => Self::SaslSsl,
            _ => return None,
        })
    }

    /// Whether connections are encrypted.
    pub fn has_tls(self) -> bool {
        matches!(self, Self::Ssl | Self::SaslSsl)
    }

    /// Whether clients have to log in.
    pub fn has_sasl(self) -> bool {
        matches!(self, Self::SaslPlaintext | Self::SaslSsl)
    }

    /// The number of this protocol in requests among brokers (SecurityProtocol.id).
    pub fn id(self) -> i16 {
        match self {
            Self::Plaintext => 0,
            Self::Ssl => 1,
            Self::SaslPlaintext => 2,
            Self::SaslSsl => 3,
        }
    }

    pub fn from_id(id: i16) -> Option<Self> {
        [Self::Plaintext, Self::Ssl, Self::SaslPlaintext, Self::SaslSsl]
            .into_iter()
            .find(|protocol| protocol.id() == id)
    }
}

impl fmt::Display for SecurityProtocol {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Plaintext => "PLAINTEXT",
            Self::Ssl => "SSL",
            Self::SaslPlaintext => "SASL_PLAINTEXT",
            Self::SaslSsl => "SASL_SSL",
        })
    }
}

/// One listener: its name, address and protection. An empty host is "all interfaces" where it is
/// bound, and "this host's name" where it is published.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EndPoint {
    pub name: String,
    pub host: String,
    pub port: u16,
    pub protocol: SecurityProtocol,
}

impl fmt::Display for EndPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}", self.name, join_host_port(&self.host, self.port))
    }
}

/// NAME -> protocol, as listener.security.protocol.map and registrations have it.
pub(crate) type ProtocolMap = BTreeMap<String, SecurityProtocol>;

pub fn default_protocol_map() -> ProtocolMap {
    ["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]
        .into_iter()
        .filter_map(|name| Some((name.to_owned(), SecurityProtocol::from_name(name)?)))
        .collect()
}

/// Reads `NAME://host:port`.
pub fn parse_end_point(text: &str, map: &ProtocolMap) -> Result<EndPoint, String> {
    let malformed = || {
        format!(
            "{text} is not a listener: write NAME://host:port, as in PLAINTEXT://localhost:9092"
        )
    };
    let (name, host, port) = split_listener(text).ok_or_else(malformed)?;
    let host = strip_brackets(host);
    let allowed = |b: u8| b.is_ascii_alphanumeric() || b"-%._:".contains(&b);
    if name.is_empty() || !host.bytes().all(allowed) {
        return Err(malformed());
    }

    let is_number = !port.is_empty() && port.bytes().all(|b| b.is_ascii_digit());
    let port = port.parse().map_err(|_| {
        if is_number {
            format!("{text} is not a listener: {port} is not a port, the largest is 65535")
        } else {
            malformed()
        }
    })?;

    let name = name.to_uppercase();
    let protocol = *map.get(&name).ok_or_else(|| {
        format!(
            "listener {name} has no entry in listener.security.protocol.map: add {name}:PLAINTEXT"
        )
    })?;
    Ok(EndPoint { name, host: host.to_owned(), port, protocol })
}

pub(super) fn protocol_map(settings: &Settings) -> Result<ProtocolMap, ConfigError> {
    const KEY: &str = "listener.security.protocol.map";

    let Some((text, _)) = settings.text(KEY) else {
        return Ok(implied_protocol_map(settings));
    };

    let mut map = ProtocolMap::new();
    for entry in text.split(',').map(trim).filter(|entry| !entry.is_empty()) {
        let (name, protocol) = entry.rsplit_once(':').ok_or_else(|| {
            settings.invalid_value_error(KEY, format!("{entry} is not a NAME:PROTOCOL pair"))
        })?;
        let protocol =
            SecurityProtocol::from_name(&trim(protocol).to_uppercase()).ok_or_else(|| {
                settings.invalid_value_error(
                    KEY,
                    format!("{protocol} is not one of PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL"),
                )
            })?;
        map.insert(trim(name).to_uppercase(), protocol);
    }
    Ok(map)
}

/// The controller's listeners are PLAINTEXT without a map, unless any listener is protected.
fn implied_protocol_map(settings: &Settings) -> ProtocolMap {
    let mut map = default_protocol_map();
    let controller_names = node::listener_names(settings);
    let listeners = settings.text("listeners").map_or("", |(text, _)| text);

    let is_protected = |name: &str| {
        SecurityProtocol::from_name(trim(name)).is_some_and(|it| it != SecurityProtocol::Plaintext)
    };
    let has_protection = split_listeners(listeners).any(|(name, ..)| is_protected(name))
        || controller_names.iter().any(|name| is_protected(name));
    if !has_protection {
        map.extend(controller_names.into_iter().map(|name| (name, SecurityProtocol::Plaintext)));
    }
    map
}

/// Returns all listeners to bind, including the controller's.
pub(super) fn read_bound(settings: &Settings) -> Result<Vec<EndPoint>, ConfigError> {
    let (key, text) = listeners_or_legacy_keys(settings, ("listeners", "host.name", "port"));
    let bound = parse_list(settings, key, &text, &protocol_map(settings)?)?;

    let mut ports = HashSet::new();
    for point in &bound {
        if point.port != 0 && !ports.insert((point.port, is_v6(&point.host))) {
            let problem = "Each listener must have a different port";
            return Err(settings.invalid_value_error(key, problem));
        }
    }
    Ok(bound)
}

/// Returns the entry of `advertised.listeners` with this name.
pub(super) fn find_advertised(
    settings: &Settings,
    name: &str,
) -> Result<Option<EndPoint>, ConfigError> {
    const KEY: &str = "advertised.listeners";

    let Some((text, _)) = settings.text(KEY) else { return Ok(None) };
    let points = parse_list(settings, KEY, text, &protocol_map(settings)?)?;
    Ok(points.into_iter().find(|point| point.name == name))
}

/// Leaves out the controller's listeners, which the broker neither binds nor publishes.
fn of_broker(
    settings: &Settings,
    key: &str,
    mut points: Vec<EndPoint>,
) -> Result<Vec<EndPoint>, ConfigError> {
    let controller_names = node::listener_names(settings);
    points.retain(|point| !controller_names.contains(&point.name));
    if points.is_empty() {
        let problem = "the role broker needs a listener that is not in controller.listener.names";
        return Err(settings.invalid_value_error(key, problem));
    }
    Ok(points)
}

fn parse_list(
    settings: &Settings,
    key: &str,
    text: &str,
    map: &ProtocolMap,
) -> Result<Vec<EndPoint>, ConfigError> {
    let mut points: Vec<EndPoint> = Vec::new();
    for entry in text.split(',').map(trim).filter(|entry| !entry.is_empty()) {
        let point = parse_end_point(entry, map)
            .map_err(|problem| settings.invalid_value_error(key, problem))?;
        if points.iter().any(|other| other.name == point.name) {
            return Err(
                settings.invalid_value_error(key, "Each listener must have a different name")
            );
        }
        points.push(point);
    }

    if points.is_empty() {
        return Err(settings.invalid_value_error(key, "at least one listener must be given"));
    }
    Ok(points)
}

/// The listeners of one broker, checked against each other.
#[derive(Debug, Clone, Default)]
pub(crate) struct Listeners {
    pub bound: Vec<EndPoint>,
    /// what is published; an empty host stands for this host's name, port 0 for the bound one
    pub advertised: Vec<EndPoint>,
    pub inter_broker: String,
}

/// The key and the text that `listeners` or, without it, the keys of old versions give.
fn listeners_or_legacy_keys<'a>(
    settings: &'a Settings,
    keys: (&'a str, &str, &str),
) -> (&'a str, String) {
    let (list, host, port) = keys;
    if let Some((text, _)) = settings.text(list) {
        return (list, text.to_owned());
    }
    let text = |key: &str| settings.text(key).map(|(text, _)| text);
    let host = text(host).unwrap_or("");
    let port = text(port).or(text("port")).unwrap_or("9092");
    (list, format!("PLAINTEXT://{host}:{port}"))
}

fn check(settings: &Settings, point: &EndPoint, is_for_brokers: bool) -> Result<(), ConfigError> {
    tls::check_classes(settings, point)?;
    tls::check(settings, point, is_for_brokers)?;
    sasl::check(settings, point, is_for_brokers)
}

impl KafkaConfig {
    /// Refuses listeners whose TLS or SASL cannot be served. A start calls this after it has read the stored settings.
    pub fn check_listeners(&self) -> Result<(), ConfigError> {
        for point in &self.listeners {
            let is_for_brokers = point.name == self.inter_broker_listener;
            check(&self.settings, point, is_for_brokers)?;
        }
        Ok(())
    }
}

impl Listeners {
    pub(crate) fn read(settings: &Settings) -> Result<Self, ConfigError> {
        if node::is_node(settings) && !node::has_role(settings, "broker") {
            return Ok(Self::default());
        }

        let map = protocol_map(settings)?;
        let bound = of_broker(settings, "listeners", read_bound(settings)?)?;
        let advertised = Self::read_advertised(settings, &map, &bound)?;
        let inter_broker = Self::read_inter_broker_name(settings, &advertised)?;
        Ok(Self { bound, advertised, inter_broker })
    }

    fn read_advertised(
        settings: &Settings,
        map: &ProtocolMap,
        bound: &[EndPoint],
    ) -> Result<Vec<EndPoint>, ConfigError> {
        let old = settings.is_set("advertised.host.name") || settings.is_set("advertised.port");
        let set = settings.is_set("advertised.listeners");
        let (key, points) = if set || old {
            let keys = ("advertised.listeners", "advertised.host.name", "advertised.port");
            let (key, text) = listeners_or_legacy_keys(settings, keys);
            let points = of_broker(settings, key, parse_list(settings, key, &text, map)?)?;
            (if set { key } else { "advertised.host.name" }, points)
        } else {
            ("listeners", bound.to_vec())
        };

        for point in &points {
            if !bound.iter().any(|other| other.name == point.name) {
                let problem = format!("{} is not among the names in listeners", point.name);
                return Err(settings.invalid_value_error(key, problem));
            }

            if let Some(why) = unreachable_reason(&point.host) {
                let problem = format!(
                    "clients cannot connect to {}, {why}: set advertised.listeners={}://ADDRESS:{} \
                     with an address of this host that clients reach",
                    point.host, point.name, point.port
                );
                return Err(settings.invalid_value_error(key, problem));
            }

            let port_of_listener = bound.iter().any(|o| o.name == point.name && o.port == 0);
            if point.port == 0 && !port_of_listener {
                return Err(settings
                    .invalid_value_error(key, "clients cannot connect to port 0: give the port"));
            }
        }
        Ok(points)
    }

    fn read_inter_broker_name(
        settings: &Settings,
        points: &[EndPoint],
    ) -> Result<String, ConfigError> {
        const NAME: &str = "inter.broker.listener.name";
        const PROTOCOL: &str = "security.inter.broker.protocol";

        if let Some((name, _)) = settings.text(NAME) {
            if settings.is_set(PROTOCOL) {
                return Err(settings.invalid_value_error(
                    NAME,
                    format!("only one of {NAME} and {PROTOCOL} may be set"),
                ));
            }

            let name = trim(name).to_uppercase();
            if !points.iter().any(|point| point.name == name) {
                return Err(
                    settings.invalid_value_error(NAME, "it must be a name in advertised.listeners")
                );
            }
            return Ok(name);
        }

        let name = settings.text(PROTOCOL).map_or("PLAINTEXT", |(text, _)| text);
        if points.iter().any(|point| point.name == name) {
            return Ok(name.to_owned());
        }

        let problem =
            format!("no listener is named {name}: set {NAME} to the one that brokers use");
        let key = if settings.is_set(PROTOCOL) { PROTOCOL } else { "listeners" };
        Err(settings.invalid_value_error(key, problem))
    }
}

fn is_v6(host: &str) -> bool {
    host.contains(':')
}

/// Why no client can ever connect to this host.
fn unreachable_reason(host: &str) -> Option<&'static str> {
    match host.parse::<IpAddr>() {
        Ok(ip) if ip.is_unspecified() => Some("the address that means all interfaces"),
        Ok(ip) if ip.is_multicast() => Some("a multicast address"),
        Ok(IpAddr::V4(ip)) if ip.is_broadcast() => Some("the broadcast address"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use proto::java::properties::Properties;

    use super::*;

    fn read(text: &str) -> Result<Listeners, String> {
        let file = Properties::parse("f", text.as_bytes()).unwrap();
        let settings = Settings::new(file, &[]).unwrap();
        let read = Listeners::read(&settings).map_err(|e| e.to_string())?;
        for point in &read.bound {
            check(&settings, point, point.name == read.inter_broker).map_err(|e| e.to_string())?;
        }
        Ok(read)
    }

    fn shown(points: &[EndPoint]) -> String {
        points.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
    }

    #[test]
    fn the_newest_key_wins_and_the_oldest_still_work() {
        let both = |text| read(text).map(|l| (shown(&l.bound), shown(&l.advertised))).unwrap();
        let pair = |a: &str, b: &str| (a.to_owned(), b.to_owned());
        assert_eq!(both(""), pair("PLAINTEXT://:9092", "PLAINTEXT://:9092"));
        assert_eq!(both("host.name=h\nport=1\n"), pair("PLAINTEXT://h:1", "PLAINTEXT://h:1"));
        assert_eq!(
            both("port=1\nadvertised.host.name=a\n"),
            pair("PLAINTEXT://:1", "PLAINTEXT://a:1")
        );
        assert_eq!(both("port=1\nadvertised.port=7\n"), pair("PLAINTEXT://:1", "PLAINTEXT://:7"));
        assert_eq!(
            both("listeners=PLAINTEXT://[::1]:9\nhost.name=x\nadvertised.host.name=y"),
            pair("PLAINTEXT://[::1]:9", "PLAINTEXT://y:9092")
        );
        let both_ports =
            "listeners=PLAINTEXT://0.0.0.0:9\nadvertised.host.name=y\nadvertised.port=9";
        assert_eq!(both(both_ports), pair("PLAINTEXT://0.0.0.0:9", "PLAINTEXT://y:9"));
    }

    #[test]
    fn refuses_what_no_client_can_reach() {
        let error = read("listeners=PLAINTEXT://0.0.0.0:9092").unwrap_err();
        assert!(error.starts_with("f, line 1: listeners="), "{error}");
        assert!(error.contains("set advertised.listeners=PLAINTEXT://ADDRESS:9092"), "{error}");
        for bad in ["[::]:1", "224.0.0.1:1", "255.255.255.255:1", "h:0"] {
            assert!(read(&format!("advertised.listeners=PLAINTEXT://{bad}")).is_err(), "{bad}");
        }
    }

    #[test]
    fn refuses_protocols_that_are_not_served_and_names_that_do_not_match() {
        for bad in [
            "listeners=SASL_SSL://:9093,PLAINTEXT://:1",
            "listeners=SSL://:9093,PLAINTEXT://:1",
            "listeners=SSL://:9093\nssl.keystore.location=k\nssl.truststore.location=t",
            "listeners=SSL://:9093\nsecurity.inter.broker.protocol=SSL\nssl.keystore.location=k",
            "listeners=SSL://:9093,PLAINTEXT://:1\nssl.keystore.location=k\nssl.client.auth=required",
            "listeners=A://:1",
            "listeners=PLAINTEXT://:1,PLAINTEXT://:2",
            "listeners=PLAINTEXT://:1,B://:1\nlistener.security.protocol.map=B:PLAINTEXT,PLAINTEXT:PLAINTEXT",
            "advertised.listeners=B://h:1\nlistener.security.protocol.map=B:PLAINTEXT,PLAINTEXT:PLAINTEXT",
            "inter.broker.listener.name=X",
            "security.inter.broker.protocol=SSL",
            "listeners=PLAINTEXT:/:1",
            "listeners=PLAINTEXT://:99999",
        ] {
            assert!(read(bad).is_err(), "{bad}");
        }
        let named = read(
            "listeners=IN://:1,OUT://:2\ninter.broker.listener.name=in\n\
             listener.security.protocol.map=IN:plaintext,OUT:PLAINTEXT",
        );
        assert_eq!(named.unwrap().inter_broker, "IN");
        let stores = "listener.name.ssl.ssl.keystore.location=k\nssl.truststore.location=t";
        let secure = format!("listeners=SSL://:9093\nsecurity.inter.broker.protocol=SSL\n{stores}");
        assert_eq!(read(&secure).unwrap().inter_broker, "SSL");
    }
}
