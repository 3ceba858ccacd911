//! The option `-javaagent:JAR=[HOST:]PORT:FILE`, and the version of its jar (Java: `io.prometheus.jmx.JavaAgent`).
//!
//! An agent counts as the exporter if the jar's name contains `prometheus` or `exporter`, or if `FILE` ends in `.yml` or `.yaml`.
//! Without `HOST`, the port listens on all interfaces.
#![allow(clippy::disallowed_methods, reason = "reads the jar that the operator names")]

use std::io::Read;

use flate2::read::DeflateDecoder;
use proto::host_port::{HostPort, strip_brackets};

/// Bytes that are read of a jar, whose manifest is among its first entries.
const MAX_HEAD_BYTES: u64 = 64 << 10;
/// Bytes of a ZIP entry's header, up to the entry's name.
const ENTRY_HEADER_BYTES: usize = 30;

/// An option that starts Prometheus' JMX exporter in a Java machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Agent {
    pub(super) jar: String,
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) file: String,
}

/// The major version of an agent, which decides on suffixes and on series that occur twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AgentVersion {
    V0,
    V1,
}

impl Agent {
    /// Returns `None` for any other option, and for other agents.
    pub fn parse(option: &str) -> Option<Self> {
        let option = option.replace(['"', '\''], "");
        let (jar, arguments) = option.strip_prefix("-javaagent:")?.split_once('=')?;
        let name = file_name(jar).to_lowercase();
        let has_rules = arguments.ends_with(".yml") || arguments.ends_with(".yaml");
        if !has_rules && !name.contains("prometheus") && !name.contains("exporter") {
            return None;
        }

        let on_host = |(host, rest): (&str, &str)| {
            if host.is_empty() {
                return None;
            }
            let (port, file) = rest.split_once(':')?;
            let port = port.parse().ok()?;
            Some(Self { jar: jar.into(), host: host.into(), port, file: file.into() })
        };
        let split = HostPort::split_host(arguments)
            .and_then(|(host, rest)| Some((strip_brackets(host), rest.strip_prefix(':')?)));
        split.and_then(on_host).or_else(|| on_host(("0.0.0.0", arguments)))
    }

    /// Finds the agents among options. Scripts may pass one option in several variables.
    pub fn find_all<'a>(options: impl Iterator<Item = &'a str>) -> Vec<Self> {
        let mut all = Vec::new();
        for agent in options.filter_map(Self::parse) {
            if !all.contains(&agent) {
                all.push(agent);
            }
        }
        all
    }

    /// Reads the version from the jar's manifest, or else from its name.
    pub fn read_version(&self) -> Option<AgentVersion> {
        let manifest = read_manifest(&self.jar).unwrap_or_default();
        let stated = manifest.lines().filter_map(|l| l.strip_prefix("Implementation-Version: "));
        let mut versions = stated.chain(file_name(&self.jar).split(['-', '_']));
        let major: u32 = versions.find_map(|version| version.split_once('.')?.0.parse().ok())?;
        Some(if major == 0 { AgentVersion::V0 } else { AgentVersion::V1 })
    }
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

fn read_manifest(jar: &str) -> Option<String> {
    const NAME: &[u8] = b"META-INF/MANIFEST.MF";
    let mut head = Vec::new();
    std::fs::File::open(jar).ok()?.take(MAX_HEAD_BYTES).read_to_end(&mut head).ok()?;
    let length = ENTRY_HEADER_BYTES + NAME.len();
    let is_manifest = |header: &[u8]| header.starts_with(b"PK\x03\x04") && header.ends_with(NAME);
    let entry = &head[head.windows(length).position(is_manifest)?..];
    let extra = usize::from(u16::from_le_bytes([entry[28], entry[29]]));
    let mut text = String::new();
    let content = DeflateDecoder::new(entry.get(length + extra..)?);
    content.take(MAX_HEAD_BYTES).read_to_string(&mut text).ok()?;
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn option_names_host_port_and_file() {
        for (arguments, host, file) in [
            ("7071:/a.yml", "0.0.0.0", "/a.yml"),
            ("7071:a:b.yml\"", "0.0.0.0", "a:b.yml"),
            ("node-1.lan:7071:a.yml", "node-1.lan", "a.yml"),
            ("[::1]:7071:a.yml", "::1", "a.yml"),
        ] {
            let option = format!("-javaagent:/0.1/jmx_prometheus_javaagent-1.0.1.jar={arguments}");
            let agent = Agent::parse(&option).unwrap();
            assert_eq!((&*agent.host, agent.port, &*agent.file), (host, 7071, file));
            assert_eq!(agent.read_version(), Some(AgentVersion::V1));
        }
        assert!(Agent::parse("-javaagent:/opt/jmx.jar=7071:rules.yml").is_some());
        for other in ["jolokia.jar=7071:a", "exporter.jar=a.yml", "exporter.jar=70000:a.yml"] {
            assert_eq!(Agent::parse(&format!("-javaagent:{other}")), None);
        }
    }
}
