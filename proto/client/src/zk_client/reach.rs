//! Reachability of a client's servers, for messages to operators: which one it had, and why the others did
//! not answer. Decides nothing.

use std::collections::BTreeMap;

use proto::zk::client::Server;
use proto_runtime::sync::Mutex;

/// Shared by a client's task and its handles.
#[derive(Debug, Default)]
pub struct ConnectHistory(Mutex<Known>);

#[derive(Debug, Default)]
struct Known {
    trying: Option<String>,
    connected: Option<String>,
    /// the last reason of each server that could not be had
    failures: BTreeMap<String, String>,
}

impl ConnectHistory {
    pub(super) fn record_attempt(&self, server: &Server) {
        self.0.lock().trying = Some(server.to_string());
    }

    pub(super) fn record_failure(&self, why: impl ToString) {
        let mut known = self.0.lock();
        if let Some(server) = known.trying.clone() {
            known.failures.insert(server, why.to_string());
        }
    }

    pub(super) fn record_connected(&self) {
        let mut known = self.0.lock();
        known.connected = known.trying.clone();
        known.failures.clear();
    }

    /// The server of the last connection that stood.
    pub fn connected_server(&self) -> Option<String> {
        self.0.lock().connected.clone()
    }

    /// `host:port: why` of each server that has failed since the last connection that stood.
    pub fn describe_failures(&self) -> String {
        let known = self.0.lock();
        let failures: Vec<_> =
            known.failures.iter().map(|(s, why)| format!("{s}: {why}")).collect();
        failures.join("; ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_reason_of_each_server_stands_until_one_answers() {
        let server = |host: &str| Server { host: host.into(), port: 2181 };
        let reach = ConnectHistory::default();
        for (host, why) in [("a", "refused"), ("b", "no name"), ("a", "no answer")] {
            reach.record_attempt(&server(host));
            reach.record_failure(why);
        }
        assert_eq!(reach.describe_failures(), "a:2181: no answer; b:2181: no name");
        assert_eq!(reach.connected_server(), None);
        reach.record_attempt(&server("b"));
        reach.record_connected();
        reach.record_attempt(&server("a"));
        assert_eq!(reach.connected_server().as_deref(), Some("b:2181"));
        assert_eq!(reach.describe_failures(), "");
    }
}
