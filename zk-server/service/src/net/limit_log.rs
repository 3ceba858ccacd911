//! The log lines of the limits that clients meet: one a minute for each limit.

use std::net::{Ipv4Addr, SocketAddr};

use proto_runtime::net::complaints::Complaints;

use crate::core::limits::Limit;

#[derive(Debug, Default)]
pub struct LimitLog(Complaints);

impl LimitLog {
    /// Warns that a client has met the limit, unless that limit had its line within the last minute.
    pub fn report(&self, limit: Limit, client: SocketAddr) {
        if let Some(line) = self.format_line_if_due(limit, client) {
            tracing::warn!("{line}");
        }
    }

    pub(super) fn format_line_if_due(&self, limit: Limit, client: SocketAddr) -> Option<String> {
        // All clients share a limit's line.
        let is_due = self.0.may_complain(Ipv4Addr::UNSPECIFIED.into(), &format!("{limit:?}"));
        is_due.then(|| format!("Limit reached for client {client}. {limit}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_limit_has_one_line_for_all_clients() {
        let log = LimitLog::default();
        let [first, second] = [1, 2].map(|host| SocketAddr::from(([127, 0, 0, host], 7)));
        for (limit, value) in [
            (Limit::Watches, "at most 1000000 watches for a connection, and 1024 MiB"),
            (Limit::Identities, "at most 1000 identities, of 1 MiB"),
            (Limit::BacklogBytes(7 << 20), "more than 7 MiB"),
        ] {
            let line = log.format_line_if_due(limit, first).unwrap();
            assert!(line.starts_with("Limit reached for client 127.0.0.1:7. A "), "{line}");
            assert!(line.contains(value) && line.contains(", so "), "{line}");
            assert_eq!(log.format_line_if_due(limit, second), None);
        }
    }
}
