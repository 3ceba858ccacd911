//! The clients of a Kafka cluster: the report of each broker, and the list that a page or a tool makes of them.

use std::collections::{BTreeMap, BTreeSet};

use proto::kafka::messages::describe_log_dirs::DescribeLogDirsRequest;
use proto::kafka::{ApiKey, ErrorCode};
use proto_client::kafka_client::Connection;
use proto_client::kafka_client::admin::WithLogs;
use proto_runtime::format::text::{format_count, format_duration, format_first_names, format_list};
use proto_status::findings::Level;
use serde::{Deserialize, Serialize};

use super::inquiry::{Inquiry, MAX_REPLY_BYTES, Reply};
use super::{Cell, Page, Query, Table};

/// Time after its last request for which a broker remembers a client without a connection.
pub const RETENTION_MS: u64 = 24 * 3_600_000;
/// Leaves room for the other fields of a reply.
const MAX_REPORT_BYTES: usize = MAX_REPLY_BYTES - 4096;

/// Connections that agree in all of these fields count as one client.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(default)]
pub struct Identity {
    pub client_id: String,
    pub address: String,
    /// `None`: the viewer may not see it
    pub user: Option<String>,
    /// name and version, if the client sends them (KIP-511)
    pub software: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Client {
    pub identity: Identity,
    pub connections: usize,
    /// time since the last request, because the clocks of brokers may differ
    pub idle_ms: u64,
    pub writes: BTreeSet<String>,
    pub reads: BTreeSet<String>,
    /// the broker had no room for further topics
    pub has_more_topics: bool,
    /// the client has done more than to look for brokers
    pub has_worked: bool,
    /// the versions of requests and the message formats that it has used, and that Kafka 4 has removed
    pub removed: BTreeSet<String>,
}

impl Client {
    /// Whether the client would work with Kafka 4.
    pub fn verdict(&self) -> (Level, &'static str) {
        match (self.removed.is_empty(), self.has_worked) {
            (false, _) => (Level::Error, "no"),
            (true, false) => (Level::Neutral, "unknown"),
            (true, true) => (Level::Ok, "yes"),
        }
    }

    pub fn last_request_ms(&self, now_ms: i64) -> i64 {
        now_ms.saturating_sub_unsigned(self.idle_ms)
    }

    fn absorb(&mut self, other: &mut Self) {
        self.connections = self.connections.saturating_add(other.connections);
        self.idle_ms = self.idle_ms.min(other.idle_ms);
        self.writes.append(&mut other.writes);
        self.reads.append(&mut other.reads);
        self.removed.append(&mut other.removed);
        self.has_more_topics |= other.has_more_topics;
        self.has_worked |= other.has_worked;
    }

    fn cells(&self, now_ms: i64) -> Vec<Cell> {
        let Identity { client_id, address, user, software } = &self.identity;
        let names = |names: &BTreeSet<String>| Cell::Names(names.iter().cloned().collect());
        let topics = |topics| if user.is_some() { names(topics) } else { Cell::Unknown };
        let (level, verdict) = self.verdict();
        vec![
            Cell::text(client_id),
            Cell::text(address),
            user.as_deref().map_or(Cell::Unknown, Cell::text),
            software.as_deref().map_or(Cell::Unknown, Cell::text),
            Cell::State(level, verdict),
            names(&self.removed),
            topics(&self.writes),
            topics(&self.reads),
            Cell::count(self.connections),
            Cell::Time(self.last_request_ms(now_ms)),
        ]
    }
}

/// The clients of one broker. An identity may occur more than once.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Report {
    pub clients: Vec<Client>,
    /// entries for which the broker had no room
    pub dropped: usize,
    pub uptime_ms: u64,
    pub has_authorizer: bool,
}

impl Report {
    pub async fn fetch(broker: &Connection) -> Result<Self, Absence> {
        let version = broker.version_of::<DescribeLogDirsRequest>();
        if !version.is_ok_and(|version| version >= ApiKey::DescribeLogDirs.flexible_from()) {
            return Err(Absence::NoList);
        }

        let answer = broker.describe_log_dirs(WithLogs::None, Inquiry::Clients.to_tags()).await;
        let response = answer.map_err(|_| Absence::Unreachable)?;
        if response.error_code == ErrorCode::CLUSTER_AUTHORIZATION_FAILED {
            return Err(Absence::Refused);
        }

        Reply::from_tags(&response.unknown_tags)
            .and_then(|reply| reply.clients)
            .ok_or(Absence::NoList)
    }

    /// Drops the clients that do not fit into a reply. Those that Kafka 4 would refuse are dropped last.
    pub fn fit_into_reply(&mut self) {
        self.clients.sort_by_key(|one| (one.removed.is_empty(), one.idle_ms));
        let count = self.clients.len();
        let mut bytes = 0;
        self.clients.retain(|client| {
            bytes += serde_json::to_vec(client).map_or(0, |json| json.len() + 1);
            bytes <= MAX_REPORT_BYTES
        });
        self.dropped = self.dropped.saturating_add(count - self.clients.len());
    }

    pub fn hide_users_and_topics(&mut self) {
        for client in &mut self.clients {
            client.identity.user = None;
            client.has_more_topics = false;
            client.writes.clear();
            client.reads.clear();
        }
    }
}

/// The reason why a broker has given no report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Absence {
    Unreachable,
    Refused,
    NoList,
}

impl Absence {
    fn reason(self) -> &'static str {
        match self {
            Self::Unreachable => "A broker that is down or does not answer cannot list them.",
            Self::Refused => "The list needs the permission Describe on the cluster.",
            Self::NoList => {
                "Apache's brokers, earlier releases and brokers with metrics.http.status=off keep no list."
            }
        }
    }
}

/// `broker 1`, `brokers 1 and 2`
fn format_brokers(ids: &[String]) -> String {
    let noun = if ids.len() == 1 { "broker" } else { "brokers" };
    format!("{noun} {}", format_list(ids, ids.len()))
}

/// The clients of all brokers.
#[derive(Debug, Default)]
pub struct ClientList {
    /// those that Kafka 4 would refuse are first
    pub clients: Vec<Client>,
    /// sentences about the limits of this list
    pub notes: Vec<String>,
    /// each broker has reported all clients that it has seen
    pub is_complete: bool,
}

impl ClientList {
    pub fn merge(reports: Vec<(i32, Result<Report, Absence>)>) -> Self {
        let mut clients = Vec::new();
        let mut notes = Vec::new();
        let mut young = Vec::new();
        let mut absent = BTreeMap::<_, Vec<_>>::new();
        let mut uptime_ms = RETENTION_MS;
        if reports.is_empty() {
            notes.push("No broker is known yet, so the clients are unknown.".to_owned());
        }

        for (id, report) in reports {
            match report {
                Err(absence) => absent.entry(absence).or_default().push(id.to_string()),
                Ok(report) => {
                    if report.dropped > 0 {
                        let count = format_count(report.dropped, "time");
                        notes.push(format!(
                            "The list of broker {id} was full, so it has dropped a client {count}."
                        ));
                    }
                    young.extend((report.uptime_ms < RETENTION_MS).then(|| id.to_string()));
                    uptime_ms = uptime_ms.min(report.uptime_ms);
                    clients.extend(report.clients);
                }
            }
        }

        for (absence, ids) in absent {
            let brokers = format_brokers(&ids);
            let reason = absence.reason();
            notes.push(format!("The clients of {brokers} are unknown. {reason}"));
        }

        let is_complete = notes.is_empty();
        if !young.is_empty() {
            let brokers = format_brokers(&young);
            let time = format_duration(uptime_ms);
            notes.push(format!("The list has no clients from before the start of {brokers}. The last start was {time} ago."));
        }

        clients.sort_by(|a, b| a.identity.cmp(&b.identity));
        clients.dedup_by(|next, kept| {
            let is_same = next.identity == kept.identity;
            if is_same {
                kept.absorb(next);
            }
            is_same
        });
        clients.sort_by_key(|one| one.removed.is_empty());

        let cut = clients.iter().filter(|one| one.has_more_topics);
        let names = format_first_names(cut.map(|one| format!("'{}'", one.identity.client_id)));
        if !names.is_empty() {
            notes.push(format!("The list has only the first topics of {names}."));
        }
        Self { clients, notes, is_complete }
    }

    pub fn page(&self, query: &Query, now_ms: i64) -> Page {
        let mut page = Page::titled("Clients".to_owned());
        page.notes.clone_from(&self.notes);
        let count =
            |is_counted: fn(&&Client) -> bool| match self.clients.iter().filter(is_counted).count()
            {
                0 if !self.is_complete => Cell::Unknown,
                count => Cell::count(count),
            };

        let list = if self.is_complete {
            Cell::State(Level::Ok, "complete")
        } else {
            Cell::State(Level::Warning, "incomplete")
        };
        page.facts = vec![
            ("Clients", count(|_| true)),
            ("Connected", count(|one| one.connections > 0)),
            ("Too old for Kafka 4", count(|one| !one.removed.is_empty())),
            ("List", list),
        ];

        let columns = &[
            "Client id",
            "Address",
            "User",
            "Software",
            "Kafka 4",
            "Removed in 4",
            "Writes",
            "Reads",
            "Connections",
            "Last request",
        ];

        let row = |at: usize| self.clients[at].cells(now_ms);
        page.add(Table::new(
            query,
            "clients",
            "Clients of the last day",
            columns,
            self.clients.len(),
            &row,
        ));
        page
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn large_report_is_cut_and_says_so() {
        let client = Client { reads: ["t".repeat(1 << 20)].into(), ..Client::default() };
        let mut report = Report { clients: vec![client; 5], ..Report::default() };
        report.clients[4].removed.insert("Fetch v3".to_owned());
        report.fit_into_reply();
        let tags = Reply { clients: Some(report), ..Reply::default() }.to_tags();
        let report = Reply::from_tags(&tags).unwrap().clients.unwrap();
        let list = ClientList::merge(vec![(1, Ok(report))]);
        assert!(!list.is_complete && list.notes[0].ends_with("dropped a client 2 times."));
        assert_eq!((list.clients.len(), list.clients[0].verdict().1), (1, "no"));
    }

    #[test]
    fn missing_report_is_not_an_empty_one() {
        let list = ClientList::merge(vec![(1, Ok(Report::default())), (2, Err(Absence::NoList))]);
        assert!(list.notes[0].starts_with("The clients of broker 2 are unknown."));
        assert_matches!(list.page(&Query::parse(&[], false), 0).facts[0].1, Cell::Unknown);
        assert!(!ClientList::merge(Vec::new()).is_complete);
    }
}
