//! The environment of a container.

use std::collections::BTreeMap;

use crate::{Host, Result, refuse};

#[derive(Debug, Clone, Default)]
pub struct Variables {
    values: BTreeMap<String, String>,
    /// the variables that Kubernetes and `docker run --link` set for other containers
    links: BTreeMap<String, String>,
}

impl Variables {
    pub fn new(all: impl IntoIterator<Item = (String, String)>) -> Self {
        let (links, values) = all.into_iter().partition(|(name, value)| is_link(name, value));
        Self { values, links }
    }

    /// Reads one `NAME=VALUE` from each line.
    pub fn from_lines(lines: &str) -> Self {
        let pairs = lines.lines().filter_map(|line| line.trim_start().split_once('='));
        Self::new(pairs.map(|(name, value)| (name.to_owned(), value.to_owned())))
    }

    /// Replaces Bitnami's variables such as `ZOO_CLIENT_PASSWORD_FILE` by those without `_FILE`.
    pub fn read_secret_files(&mut self, host: &dyn Host) -> Result<()> {
        for (name, path) in self.values.clone() {
            let Some(target) = name.strip_suffix("_FILE").filter(|name| may_be_in_file(name))
            else {
                continue;
            };
            self.values.remove(&name);
            if !path.is_empty() {
                self.set(target, host.read_secret(&name, &path)?);
            }
        }
        Ok(())
    }

    /// Returns a value that is not empty.
    pub fn get(&self, name: &str) -> Option<&str> {
        let value = self.values.get(name).map(String::as_str);
        value.filter(|value| !value.is_empty())
    }

    pub fn first_of(&self, names: &[&str]) -> Option<&str> {
        names.iter().find_map(|name| self.get(name))
    }

    pub fn has(&self, name: &str) -> bool {
        self.get(name).is_some()
    }

    pub fn set(&mut self, name: &str, value: impl Into<String>) {
        self.values.insert(name.to_owned(), value.into());
    }

    pub fn remove(&mut self, name: &str) -> Option<String> {
        self.values.remove(name)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.values.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Returns `HOST:PORT` of a linked container.
    pub fn linked_address(&self, alias: &str, port: u16) -> Option<&str> {
        let link = self.links.get(&format!("{alias}_PORT_{port}_TCP"))?;
        link.strip_prefix("tcp://")
    }

    /// Reads a switch. A mistyped one ends the start, because it may turn a protection on.
    pub fn is_on(&self, name: &str) -> Result<bool> {
        let value = self.get(name).unwrap_or_default();
        if is_yes(value) || is_word_of(value, &["no", "false", "off", "0", ""]) {
            return Ok(is_yes(value));
        }
        refuse(format!("{name} must be yes or no."))
    }
}

pub fn is_yes(value: &str) -> bool {
    is_word_of(value, &["yes", "true", "on", "1"])
}

/// `docker --env-file` leaves quotes around a value.
fn is_word_of(value: &str, words: &[&str]) -> bool {
    let word = value.trim_matches(|c: char| c.is_whitespace() || c == '"' || c == '\'');
    words.iter().any(|known| known.eq_ignore_ascii_case(word))
}

fn is_link(name: &str, value: &str) -> bool {
    let is_port = |rest: &str| {
        let protocol = rest.trim_start_matches(|c: char| c.is_ascii_digit());
        protocol != rest && (protocol == "_TCP" || protocol.starts_with("_TCP_"))
    };
    name.ends_with("_SERVICE_HOST")
        || name.ends_with("_SERVICE_PORT")
        || name.contains("_SERVICE_PORT_")
        || name.split("_PORT_").skip(1).any(is_port)
        || name.ends_with("_PORT") && value.starts_with("tcp://")
}

/// Whether a variable is a user, a password, a switch or the list of voters.
fn may_be_in_file(name: &str) -> bool {
    let singular = name.strip_suffix('S').unwrap_or(name);
    (name.starts_with("ZOO_") || name.starts_with("KAFKA_"))
        && (singular.ends_with("USER")
            || singular.ends_with("PASSWORD")
            || name.contains("_ENABLE")
            || name == "KAFKA_INITIAL_CONTROLLERS")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::FakeHost;

    #[test]
    fn variables_of_other_services_are_set_apart() {
        let variables = Variables::from_lines(
            "KAFKA_PORT=tcp://10.0.0.1:9092
             KAFKA_SERVICE_HOST=10.0.0.1
             KAFKA_SERVICE_PORT_CLIENT=9092
             KAFKA_PORT_9092_TCP=tcp://10.0.0.1:9092
             KAFKA_PORT_9092_TCP_ADDR=10.0.0.1
             ZOO_PORT_NUMBER=2182
             KAFKA_ADVERTISED_PORT=9093",
        );
        let names: Vec<&str> = variables.iter().map(|(name, _)| name).collect();
        assert_eq!(names, ["KAFKA_ADVERTISED_PORT", "ZOO_PORT_NUMBER"]);
        let linked = variables.linked_address("KAFKA", 9092);
        assert_eq!(linked, Some("10.0.0.1:9092"));
    }

    #[test]
    fn passwords_are_read_from_files() {
        let lines = "ZOO_SERVER_PASSWORDS_FILE=/p\nZOO_TLS_CLIENT_KEYSTORE_FILE=/k";
        let mut variables = Variables::from_lines(lines);
        let refused = variables.clone().read_secret_files(&FakeHost::default());
        assert!(refused.unwrap_err().0.contains("needs the file /p,"));
        let host = FakeHost::default().with_file("/p", " a b\r\n");
        variables.read_secret_files(&host).unwrap();
        let expected = [("ZOO_SERVER_PASSWORDS", " a b"), ("ZOO_TLS_CLIENT_KEYSTORE_FILE", "/k")];
        assert_eq!(variables.iter().collect::<Vec<_>>(), expected);
    }

    #[test]
    fn mistyped_switch_is_refused() {
        let variables = Variables::from_lines("A=\"On\"\nB=0\nC=enabled");
        let read = ["A", "B", "C", "D"].map(|name| variables.is_on(name).ok());
        assert_eq!(read, [Some(true), Some(false), None, Some(false)]);
    }
}
