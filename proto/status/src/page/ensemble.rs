//! ZooKeeper's servers on the page: their answers to `srvr`, their table, and the findings about single servers.
#![allow(
    clippy::disallowed_methods,
    reason = "starts a task for each server that is asked"
)]

use std::io;
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::model::{Cell, Finding, Level, Table};
use super::query::Query;
use super::text::{format_thousands, on_host, ping_command};

/// Time for one server to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(1500);
const MAX_ANSWER_BYTES: u64 = 8 << 10;
/// A server that is this many transactions behind is a finding.
const MAX_BEHIND_TXNS: i64 = 1000;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum State {
    Leader,
    Follower,
    Observer,
    Standalone,
    ReadOnly,
    /// runs, and serves no clients: it has no leader, or is being synchronized
    NotServing,
    /// runs, in an unknown role
    Running,
    Down,
    #[default]
    Unknown,
}

impl State {
    /// Parses the mode that `srvr` prints.
    pub fn from_mode(mode: &str) -> Self {
        match mode {
            "leader" => Self::Leader,
            "follower" => Self::Follower,
            "observer" => Self::Observer,
            "standalone" => Self::Standalone,
            "read-only" => Self::ReadOnly,
            _ => Self::Running,
        }
    }

    fn cell(self) -> Cell {
        match self {
            Self::Leader => Cell::State(Level::Ok, "leader"),
            Self::Standalone => Cell::State(Level::Ok, "standalone"),
            Self::Follower => Cell::State(Level::Neutral, "follower"),
            Self::Observer => Cell::State(Level::Neutral, "observer"),
            Self::Running => Cell::State(Level::Neutral, "running"),
            Self::Unknown => Cell::State(Level::Neutral, "unknown"),
            Self::ReadOnly => Cell::State(Level::Warning, "read-only"),
            Self::NotServing => Cell::State(Level::Warning, "not serving"),
            Self::Down => Cell::State(Level::Error, "down"),
        }
    }
}

#[derive(Debug, Clone, Default)]
pub struct Server {
    /// brokers do not know it
    pub id: Option<i64>,
    pub host: String,
    /// host and port for `srvr`; `None`: the server is not asked
    pub client: Option<(String, u16)>,
    pub state: State,
    /// `srvr` has timed out, as it does on an unplugged machine
    pub is_silent: bool,
    pub zxid: Option<i64>,
    pub connections: Option<i64>,
    pub znodes: Option<i64>,
    /// beginning of a bad state, in milliseconds since 1970
    pub since_ms: Option<i64>,
    /// its last message in an election
    pub heard_ms: Option<i64>,
}

impl Server {
    /// The id, else the address.
    fn key(&self) -> String {
        match (self.id, &self.client) {
            (Some(id), _) => id.to_string(),
            (None, Some((host, port))) => format!("{host}:{port}"),
            (None, None) => self.host.clone(),
        }
    }

    /// `2 (pi-node14)`, or `pi-node14:2181`
    pub fn name(&self) -> String {
        match self.id {
            Some(id) => format!("{id} ({})", self.host),
            None => self.key(),
        }
    }

    /// Whether this server is on `host`, and that machine does not answer.
    pub(super) fn is_unreachable_on(&self, host: &str) -> bool {
        self.state == State::Down && self.is_silent && self.host.eq_ignore_ascii_case(host)
    }

    /// Takes over an answer to `srvr`.
    fn read(&mut self, answer: io::Result<String>) {
        let text = match answer {
            Ok(text) => text,
            Err(error) => {
                self.state = State::Down;
                self.is_silent = error.kind() != io::ErrorKind::ConnectionRefused;
                return;
            }
        };
        let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name));
        self.state = match field("Mode: ") {
            Some(mode) => State::from_mode(mode),
            None if text.contains("not currently serving") => State::NotServing,
            None => State::Running,
        };
        self.zxid = field("Zxid: 0x").and_then(|hex| i64::from_str_radix(hex, 16).ok());
        self.connections = field("Connections: ").and_then(|count| count.parse().ok());
        self.znodes = field("Node count: ").and_then(|count| count.parse().ok());
    }

    /// The finding about this server, if it has a problem. `effect` continues the sentence about one that is down.
    pub fn finding(&self, all: &[Self], effect: &str) -> Option<Finding> {
        let behind = self.txn_lag(all).unwrap_or(0);
        let (id, problem, command) = match self.state {
            State::Down => {
                let problem = if self.is_silent {
                    "is unreachable"
                } else {
                    "is down"
                };
                let problem = format!("{problem}{effect}");
                ("server-down", problem, "sudo systemctl start zookeeper")
            }
            State::NotServing | State::ReadOnly => {
                let problem = "runs, but is not in sync with a leader".to_owned();
                ("server-not-serving", problem, "zkDoctor.sh")
            }
            State::Leader if self.is_silent => {
                let problem = "leads, but does not answer".to_owned();
                ("server-silent", problem, "")
            }
            _ if behind >= MAX_BEHIND_TXNS => {
                let problem = format!("is {} transactions behind", format_thousands(behind));
                ("server-behind", problem, "iostat -x 1")
            }
            _ => return None,
        };
        let command = match self.is_silent {
            true => ping_command(&self.host),
            false => on_host(Some(&self.host), command),
        };
        let sentence = format!("ZooKeeper server {} {problem}.", self.name());
        let finding = Finding::new(Level::Warning, id, &self.key(), sentence);
        Some(finding.with_command(command).with_since(self.since_ms))
    }

    /// Transactions that the leader has applied and this server has not.
    fn txn_lag(&self, all: &[Self]) -> Option<i64> {
        let leader = all.iter().find(|server| server.state == State::Leader)?;
        let (ahead, own) = (leader.zxid?, self.zxid?);
        // The counter starts at 0 in each epoch.
        Some(ahead.saturating_sub(own.max(ahead & !0xffff_ffff)).max(0))
    }
}

/// Asks all servers that have a `client` address, concurrently.
pub async fn query_servers(servers: &mut [Server]) {
    query_selected(servers, &vec![true; servers.len()]).await;
    // A follower may have answered before the leader. Its second answer is later than the leader's.
    let is_behind = |server: &Server| server.txn_lag(servers).is_some_and(|count| count > 0);
    let behind: Vec<bool> = servers.iter().map(is_behind).collect();
    query_selected(servers, &behind).await;
}

async fn query_selected(servers: &mut [Server], is_asked: &[bool]) {
    let mut answers = Vec::new();
    for (at, server) in servers.iter().enumerate() {
        if let Some((host, port)) = server.client.clone().filter(|_| is_asked[at]) {
            let answer =
                async move { tokio::time::timeout(ANSWER_TIMEOUT, send_srvr(&host, port)).await? };
            answers.push((at, tokio::spawn(answer)));
        }
    }
    for (at, answer) in answers {
        if let Ok(answer) = answer.await {
            servers[at].read(answer);
        }
    }
}

async fn send_srvr(host: &str, port: u16) -> io::Result<String> {
    let addresses = proto_runtime::net::resolver::look_up(host, port).await?;
    let mut socket = TcpStream::connect(&addresses[..]).await?;
    let mut answer = Vec::new();
    // A server that closes the connection early is running.
    if socket.write_all(b"srvr").await.is_ok() {
        let _ = socket.take(MAX_ANSWER_BYTES).read_to_end(&mut answer).await;
    }
    Ok(String::from_utf8_lossy(&answer).into_owned())
}

pub fn server_table(query: &Query, servers: &[Server]) -> Table {
    let columns = &[
        "Server",
        "Machine",
        "Role",
        "Behind",
        "Connections",
        "Znodes",
        "Last zxid",
    ];
    let row = |at: usize| {
        let server = &servers[at];
        let machine = if server.id.is_some() {
            server.host.clone()
        } else {
            server.key()
        };
        let zxid = server.zxid.map(|zxid| Cell::Code(format!("0x{zxid:x}")));
        vec![
            server
                .id
                .map_or(Cell::Unknown, |id| Cell::Text(id.to_string())),
            Cell::Text(machine),
            match server.state {
                State::Down if server.is_silent => Cell::State(Level::Error, "unreachable"),
                state => state.cell(),
            },
            Cell::number(server.txn_lag(servers)),
            Cell::number(server.connections),
            Cell::number(server.znodes),
            zxid.unwrap_or(Cell::Unknown),
        ]
    };
    Table::new(
        query,
        ("servers", "ZooKeeper servers"),
        columns,
        servers.len(),
        &row,
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answering(mode: &str, zxid: &str) -> Server {
        let mut server = Server::default();
        server.read(Ok(format!("Zxid: {zxid}\nMode: {mode}\n")));
        server
    }

    #[test]
    fn lag_counts_from_the_start_of_the_epoch() {
        let all = [
            answering("leader", "0x2000003e8"),
            answering("follower", "0x100000009"),
            answering("follower", "0x2000003e7"),
            answering("observer", "0x2000003e9"),
        ];
        let behind = all.each_ref().map(|server| server.txn_lag(&all));
        assert_eq!(behind, [0, 1000, 1, 0].map(Some));
        let findings = all.iter().filter_map(|server| server.finding(&all, ""));
        assert_eq!(
            findings.map(|one| one.id).collect::<Vec<_>>(),
            ["server-behind"]
        );
    }
}
