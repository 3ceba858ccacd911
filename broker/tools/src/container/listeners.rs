//! The listeners of a configuration, as far as the entry point needs them. The broker judges their syntax.

use proto::kafka::listener::{protocol_of, split_listener, split_listeners};
use proto_status::check::Report;

pub(super) struct Listener {
    /// in capitals
    pub(super) name: String,
    pub(super) protocol: String,
    pub(super) host: String,
    pub(super) port: u16,
}

impl Listener {
    pub(super) fn has_tls(&self) -> bool {
        self.protocol.ends_with("SSL")
    }

    pub(super) fn has_login(&self) -> bool {
        self.protocol.starts_with("SASL_")
    }
}

pub(super) fn parse(list: Option<&str>, protocol_map: Option<&str>) -> Vec<Listener> {
    let parse_one = |(name, host, port): (&str, &str, &str)| {
        Some(Listener {
            name: name.to_ascii_uppercase(),
            protocol: protocol_of(name, protocol_map).to_ascii_uppercase(),
            host: host.trim_matches(['[', ']']).to_owned(),
            port: port.parse().ok()?,
        })
    };
    split_listeners(list.unwrap_or_default()).filter_map(parse_one).collect()
}

/// Returns listeners on all interfaces, with the names and ports of the advertised ones.
pub(super) fn on_all_interfaces(advertised: &str) -> String {
    let rewrite = |entry: &str| {
        let (name, _, port) = split_listener(entry.trim())?;
        Some(format!("{name}://0.0.0.0:{port}"))
    };
    let entries = advertised.split(',');
    let entries = entries.map(|entry| rewrite(entry).unwrap_or_else(|| entry.to_owned()));
    entries.collect::<Vec<_>>().join(",")
}

/// Returns `PROTOCOL HOST PORT` for the health check: of the first listener without TLS, or else of the last one.
pub(super) fn health_address(in_effect: &Report) -> String {
    let value = |key| in_effect.value(key);
    let host = value("host.name").unwrap_or("");
    let port = value("port").unwrap_or("9092");
    let legacy = format!("PLAINTEXT://{host}:{port}");
    let list = value("listeners").or(Some(&legacy));
    let all = parse(list, value("listener.security.protocol.map"));
    let Some(chosen) = all.iter().find(|one| !one.has_tls()).or(all.last()) else {
        return String::new();
    };

    let host = match chosen.host.as_str() {
        "" | "0.0.0.0" | "::" => "localhost",
        host => host,
    };
    format!("{} {host} {}\n", chosen.protocol, chosen.port)
}
