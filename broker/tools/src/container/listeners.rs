//! The listeners of a configuration, as far as the entry point needs them. The broker judges their syntax.

use proto::host_port::{connectable_host, strip_brackets};
use proto::kafka::listener::{protocol_of, split_listener, split_listeners};
use proto_status::check::Report;

use super::config::Config;

pub(super) struct Listener {
    /// in capitals
    pub(super) name: String,
    pub(super) protocol: String,
    pub(super) host: String,
    pub(super) port: u16,
    /// Whether the listener belongs to the quorum of a node with `process.roles`.
    pub(super) is_controller: bool,
}

impl Listener {
    pub(super) fn has_tls(&self) -> bool {
        self.protocol.ends_with("SSL")
    }

    pub(super) fn has_login(&self) -> bool {
        self.protocol.starts_with("SASL_")
    }

    /// Returns the host at which a process of this container reaches the listener.
    pub(super) fn local_host(&self) -> &str {
        connectable_host(&self.host)
    }
}

/// Returns the names of the quorum's listeners, in capitals. `value` returns the value of a key.
fn controller_names<'a>(value: &impl Fn(&str) -> Option<&'a str>) -> Vec<String> {
    // A broker with ZooKeeper serves clients on a listener of that name.
    if value("process.roles").is_none_or(str::is_empty) {
        return Vec::new();
    }
    let names = value("controller.listener.names").unwrap_or_default().split(',');
    names.map(|name| name.trim().to_ascii_uppercase()).collect()
}

fn parse<'a>(list: &str, value: &impl Fn(&str) -> Option<&'a str>) -> Vec<Listener> {
    let protocol_map = value("listener.security.protocol.map");
    let controllers = controller_names(value);
    let parse_one = |(name, host, port): (&str, &str, &str)| {
        Some(Listener {
            name: name.to_ascii_uppercase(),
            protocol: protocol_of(name, protocol_map).to_ascii_uppercase(),
            host: strip_brackets(host).to_owned(),
            port: port.parse().ok()?,
            is_controller: controllers.contains(&name.to_ascii_uppercase()),
        })
    };
    split_listeners(list).filter_map(parse_one).collect()
}

pub(super) fn read(config: &Config) -> Vec<Listener> {
    parse(config.get("listeners").unwrap_or_default(), &|key| config.get(key))
}

/// Returns all listeners that need keys or logins. A node that is only a broker connects to the quorum's listener, which
/// has no port here.
pub(super) fn read_with_quorum(config: &Config) -> Vec<Listener> {
    let value = |key: &str| config.get(key);
    let mut all = read(config);
    for name in controller_names(&value) {
        if all.iter().all(|one| one.name != name) {
            all.extend(parse(&format!("{name}://:0"), &value));
        }
    }
    all
}

/// Derives missing listeners from the advertised ones. Bitnami's and Debezium's images listen on the default port,
/// whichever port is published.
pub(super) fn follow_advertised(config: &mut Config, has_default_port: bool) {
    let Some(advertised) = config.settings.get("advertised.listeners") else {
        return;
    };

    let has_default =
        has_default_port && advertised.starts_with("PLAINTEXT://") && !advertised.contains(',');
    let list = if has_default {
        format!(
            "PLAINTEXT://{}:{}",
            config.get("host.name").unwrap_or(""),
            config.get("port").unwrap_or("9092")
        )
    } else {
        on_all_interfaces(advertised)
    };
    config.set_default("listeners", &list);
}

/// Returns listeners on all interfaces, with the names and ports of the advertised ones.
fn on_all_interfaces(advertised: &str) -> String {
    let rewrite = |entry: &str| {
        let (name, _, port) = split_listener(entry.trim())?;
        Some(format!("{name}://0.0.0.0:{port}"))
    };
    let entries = advertised.split(',');
    let entries = entries.map(|entry| rewrite(entry).unwrap_or_else(|| entry.to_owned()));
    entries.collect::<Vec<_>>().join(",")
}

/// Returns `PROTOCOL HOST PORT` for the health check: of the first listener without TLS, or else of the last one. The protocol
/// of a node that is only a controller is `QUORUM`.
pub(super) fn health_address(in_effect: &Report) -> String {
    let value = |key: &str| in_effect.value(key);
    let host = value("host.name").unwrap_or("");
    let port = value("port").unwrap_or("9092");
    let legacy = format!("PLAINTEXT://{host}:{port}");
    let all = parse(value("listeners").unwrap_or(&legacy), &value);
    let served = || all.iter().filter(|one| !one.is_controller);
    let chosen = served().find(|one| !one.has_tls()).or(served().next_back());
    let Some(chosen) = chosen.or(all.first()) else {
        return String::new();
    };

    let protocol = if chosen.is_controller { "QUORUM" } else { &chosen.protocol };
    format!("{protocol} {} {}\n", chosen.local_host(), chosen.port)
}
