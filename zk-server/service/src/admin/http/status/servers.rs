//! The servers of the ensemble: their answers to `srvr`, corrected by what this server knows from its own connections. A
//! client port that is closed to this server is therefore not a finding. A server whose election port answers is not down.

use proto::host_port::is_wildcard;
use proto::quorum::PeerState;
use proto_runtime::format::text::format_count;
use proto_runtime::join_bounded::join_bounded;
use proto_runtime::process::runner::Runner;
use proto_security::tls::{Connector, Settings};
use proto_status::cluster::servers::query_servers;
use proto_status::cluster::{Server, State};
use proto_status::findings::standalone::{Cure, is_split, standalone_finding};
use proto_status::findings::{Finding, Rule};

use super::membership::Membership;
use crate::admin::AdminState;
use crate::admin::monitor::ServerStats;
use crate::config::QuorumServer;
use crate::election::links::Contact;
use crate::ids::ServerId;
use crate::net::election::PortState;
use crate::peer::PeerStatus;
use crate::quorum::View;
use crate::zab::leader::LearnerStatus;

pub(super) struct Servers {
    pub(super) all: Vec<Server>,
    /// `None`: this server is standalone
    view: Option<View>,
    outsider: Option<Outsider>,
}

/// This server while it is standalone, and its file lists an ensemble.
struct Outsider {
    config: String,
    /// other members accept writes
    is_split: bool,
}

impl Outsider {
    async fn find(admin: &AdminState, own: &Server) -> Option<Self> {
        if own.state != State::Standalone {
            return None;
        }

        let Membership { path, own_id, listed } = Membership::read(admin).await?;
        let to_server = |line: &QuorumServer| Server {
            id: Some(line.id),
            client: client_address(line, line.client.as_ref(), admin.ports.bound.get(), &listed),
            ..Server::default()
        };
        let others = listed.iter().filter(|line| Some(line.id) != own_id);
        let mut others: Vec<Server> = others.map(to_server).collect();
        query_servers(&mut others, None).await;
        query_secure_ports(admin, &listed, &mut others).await;

        // Without `myid`, this server is among those that have answered.
        others.retain(|server| own_id.is_some() || server.state != State::Standalone);
        Some(Self { config: path, is_split: is_split(own, &others) })
    }

    fn finding(&self, host: &str, runner: &Runner) -> Finding {
        let cure = Cure { runner, host, config: Some(&self.config) };
        standalone_finding("This server", self.is_split, cure)
    }
}

impl Servers {
    pub(super) async fn query_all(admin: &AdminState) -> Self {
        let own = own_state(admin);
        let Some(view) = admin.core.peer_status().map(|peer| peer.active) else {
            let outsider = Outsider::find(admin, &own).await;
            return Self { all: vec![own], view: None, outsider };
        };

        let listed = &view.config().servers;
        let server = |line: &QuorumServer| {
            let id = Some(line.id);
            let host = host_of(line).to_owned();
            if id == admin.config.server_id {
                Server { id, host, ..own.clone() }
            } else {
                Server {
                    id,
                    host,
                    client: client_address(
                        line,
                        line.client.as_ref(),
                        admin.ports.bound.get(),
                        listed,
                    ),
                    ..Server::default()
                }
            }
        };

        let mut all: Vec<Server> = listed.iter().map(server).collect();
        all.sort_by_key(|server| server.id);
        query_servers(&mut all, None).await;
        query_secure_ports(admin, listed, &mut all).await;
        fill_from_own_view(admin, &mut all);
        check_missing(admin, &mut all).await;
        Self { all, view: Some(view), outsider: None }
    }

    fn leader(&self) -> Option<&Server> {
        self.all.iter().find(|server| server.state == State::Leader)
    }

    /// The sentence about an ensemble without findings.
    pub(super) fn summary(&self) -> String {
        match self.leader() {
            Some(leader) => {
                let servers = format_count(self.all.len(), "ZooKeeper server");
                format!("Server {} leads {servers}.", leader.name())
            }
            None => "ZooKeeper runs on one server.".to_owned(),
        }
    }

    pub(super) fn findings(&self, runner: &Runner) -> Vec<Finding> {
        let Some(view) = &self.view else {
            let host = &self.all[0].host;
            return Vec::from_iter(self.outsider.as_ref().map(|own| own.finding(host, runner)));
        };

        let is_down = |server: &&Server| server.state == State::Down;
        let is_refused = |server: &&Server| server.refusal.is_some();
        let is_voter = |server: &Server| server.id.is_some_and(|id| view.is_voter(ServerId(id)));
        let is_standalone = |server: &&Server| server.state == State::Standalone;
        let running = self.all.iter().filter(|server| {
            is_voter(server) && !is_down(server) && !is_refused(server) && !is_standalone(server)
        });
        let running: Vec<_> = running.filter_map(|server| server.id.map(ServerId)).collect();
        let mut findings = Vec::new();
        let has_leader = self.leader().is_some();

        if !has_leader {
            let down: Vec<String> = self.all.iter().filter(is_down).map(Server::name).collect();
            let refused: Vec<String> =
                self.all.iter().filter(is_refused).map(Server::name).collect();
            let cause = match down.as_slice() {
                _ if view.is_quorum(&running) => "an election is under way".to_owned(),
                _ if !refused.is_empty() => format!(
                    "the handshake or the login with server {} fails",
                    refused.join(" and server ")
                ),
                [] => "too few servers answer".to_owned(),
                [one] => format!("server {one} is down"),
                several => format!("servers {} are down", several.join(" and ")),
            };
            let sentence = format!("ZooKeeper has no leader and accepts no writes: {cause}.");
            findings.push(Rule::NoQuorum.error(sentence, ""));
        }

        let is_needed = |lost: &ServerId| !view.is_quorum(running.iter().filter(|id| *id != lost));
        let is_at_limit = has_leader && running.iter().any(is_needed);
        // Without a leader no member serves. One that is down must not start before a standalone one has restarted.
        let has_standalone = self.all.iter().any(|server| is_standalone(&server));
        let is_reported = |server: &&Server| {
            has_leader
                || is_standalone(server)
                || is_refused(server)
                || is_down(server) && !has_standalone
        };
        for server in self.all.iter().filter(is_reported) {
            let effect = if is_at_limit && is_voter(server) {
                ": one more loss stops all writes"
            } else {
                ""
            };
            findings.extend(server.finding(&self.all, effect, runner));
        }
        findings
    }
}

fn own_state(admin: &AdminState) -> Server {
    let host = proto_runtime::net::names::host_name();
    if admin.core.with_server(|_| ()).is_none() {
        return Server { host, state: State::NotServing, ..Server::default() };
    }

    let stats = ServerStats::collect(admin);
    Server {
        host,
        state: State::from_mode(stats.mode.name()),
        zxid: Some(stats.zxid),
        connections: stats.connections.try_into().ok(),
        znodes: stats.node_count.try_into().ok(),
        ..Server::default()
    }
}

fn host_of(server: &QuorumServer) -> &str {
    server.addresses.first().map_or("", |(host, ..)| host.as_str())
}

/// Returns the address that is `written` in a server's line. Without one, servers on machines of their own have this
/// server's port.
fn client_address(
    server: &QuorumServer,
    written: Option<&(String, u16)>,
    own_port: Option<u16>,
    all: &[QuorumServer],
) -> Option<(String, u16)> {
    let host = host_of(server);
    match written {
        Some((client, port)) if is_wildcard(client) => Some((host.to_owned(), *port)),
        Some(client) => Some(client.clone()),
        None => {
            let is_alone = all.iter().filter(|other| host_of(other) == host).count() == 1;
            is_alone.then_some((host.to_owned(), own_port?))
        }
    }
}

/// Asks the servers that have not answered again, with TLS and this server's certificate, as the doctor does. A secured
/// member opens its other port only to its own machine, and its connection for elections stays open while it hangs.
async fn query_secure_ports(admin: &AdminState, listed: &[QuorumServer], all: &mut [Server]) {
    let Some(own_port) = admin.ports.secure_bound.get() else {
        return;
    };

    let with_secure_port = |server: &Server| {
        let line = listed.iter().find(|line| Some(line.id) == server.id)?;
        let client = client_address(line, line.secure_client.as_ref(), Some(own_port), listed)?;
        Some(Server { client: Some(client), is_silent: false, ..server.clone() })
    };
    let missing = all.iter().filter(|server| matches!(server.state, State::Down | State::Unknown));
    let mut asked: Vec<Server> = missing.filter_map(with_secure_port).collect();
    if asked.is_empty() {
        return;
    }

    // The connector reads and decrypts the stores.
    let settings = Settings { checks_names: false, ..admin.config.tls.dialling.clone() };
    let connector =
        tokio::task::spawn_blocking(|| Connector::new("the status page", settings).ok());
    let Ok(Some(connector)) = connector.await else {
        return;
    };
    query_servers(&mut asked, Some(&connector)).await;

    // A refusal proves nothing, because a server's certificate need not be valid for clients.
    asked
        .retain(|server| server.is_silent || !matches!(server.state, State::Down | State::Running));
    for server in all {
        if let Some(result) = asked.iter().find(|result| result.id == server.id) {
            server.clone_from(result);
        }
    }
}

/// Replaces the states that `srvr` has not shown.
fn fill_from_own_view(admin: &AdminState, all: &mut [Server]) {
    let known = admin
        .core
        .with_peer(|peer| (peer.status(), peer.leader().map(|leader| leader.status().learners)));
    let (Some((peer, learners)), Some(ensemble)) = (known, admin.core.ensemble()) else {
        return;
    };

    let contacts = ensemble.election.contacts();
    let connections = Connections {
        peer: &peer,
        learners: learners.as_deref(),
        is_serving: all
            .iter()
            .any(|server| server.id == Some(peer.id.0) && server.state != State::NotServing),
        reaches_client_ports: all
            .iter()
            .any(|server| server.client.is_some() && server.state != State::Down),
        has_observer_masters: admin.config.ensemble.observer_port.is_some(),
    };

    let now = admin.core.now();
    let wall_ms = |mono_us: u64| {
        now.wall_ms - i64::try_from(now.mono_us.saturating_sub(mono_us) / 1000).unwrap_or(0)
    };
    for server in all.iter_mut().filter(|server| server.id != Some(peer.id.0)) {
        let contact = contacts.iter().find(|contact| Some(contact.server.0) == server.id);
        server.state = connections.state_of(server, contact);
        server.is_silent &= server.state == State::Down || connections.reaches_client_ports;
        server.since_ms = contact.and_then(|one| Some(wall_ms(one.failing.as_ref()?.0)));
        server.heard_ms = contact.and_then(|one| one.last_message_at).map(wall_ms);
    }
}

/// Corrects the servers that seem down although they run, and finds the reason why a running one has no connection.
async fn check_missing(admin: &AdminState, all: &mut [Server]) {
    let Some(ensemble) = admin.core.ensemble() else {
        return;
    };

    let contacts = ensemble.election.contacts();
    let has_leader = all.iter().any(|server| server.state == State::Leader);
    let is_led_here =
        all.iter().any(|one| one.state == State::Leader && one.id == admin.config.server_id);
    let mut checks = Vec::new();
    for server in all.iter_mut() {
        let contact = contacts.iter().find(|one| Some(one.server.0) == server.id);
        let is_missing = |contact: &&Contact| match server.state {
            State::Down => true,
            State::NotServing | State::ReadOnly | State::Running => !contact.connected,
            _ => false,
        };
        let Some(contact) = contact.filter(is_missing) else {
            continue;
        };

        let election = &ensemble.election;
        checks.push(async move {
            server.refusal = match election.check_port(&contact.addresses).await {
                PortState::Absent => return,
                // The system accepts connections for a paused process.
                PortState::Listening if server.is_silent => return,
                PortState::Refused(reason) => Some(format!("{reason}.")),
                // A server without a leader dials the others all the time, with its login.
                PortState::Listening if !has_leader && contact.has_login_failed => {
                    contact.failing.as_ref().map(|(_, why)| format!("{why}."))
                }
                PortState::Listening => None,
            };
            server.is_silent = false;
            if server.state == State::Down {
                let is_outside = is_led_here || server.refusal.is_some();
                server.state = if is_outside { State::NotServing } else { State::Running };
            }
        });
    }
    join_bounded(checks).await;
}

/// The connections of this server to the others.
struct Connections<'a> {
    peer: &'a PeerStatus,
    /// `None`: this server does not lead
    learners: Option<&'a [LearnerStatus]>,
    is_serving: bool,
    /// another server has answered `srvr`
    reaches_client_ports: bool,
    has_observer_masters: bool,
}

impl Connections<'_> {
    fn state_of(&self, server: &Server, election: Option<&Contact>) -> State {
        let id = server.id.map(ServerId);
        let is_observer = id.is_some_and(|id| self.peer.active.is_observer(id));

        // A leader with `leaderServes=no` answers that it does not serve.
        let is_learner = matches!(self.peer.state, PeerState::Following | PeerState::Observing);
        if is_learner && self.is_serving && self.peer.leader == id {
            return State::Leader;
        }

        // A standalone server takes no part in elections, so another server has answered at this member's port for clients.
        let is_connected = election.is_some_and(|contact| contact.connected);
        let is_foreign = server.state == State::Standalone && is_connected;
        if !is_foreign && !matches!(server.state, State::Down | State::Unknown | State::Running) {
            return server.state;
        }

        let mut learners = self.learners.into_iter().flatten();
        let learner = learners.find(|learner| learner.server == id);

        // The connections to an unplugged machine stay open for a while.
        if server.is_silent && self.reaches_client_ports {
            return State::Down;
        }

        let has_failed = election.is_some_and(|contact| contact.failing.is_some());
        let is_led_here = self.learners.is_some() && !(is_observer && self.has_observer_masters);
        let is_expected = !is_observer || self.peer.active.is_voter(self.peer.id);
        match learner {
            Some(learner) if !learner.synced => State::NotServing,
            Some(_) if is_observer => State::Observer,
            Some(_) => State::Follower,
            None if server.state == State::Running => State::Running,
            None if is_led_here => State::Down,
            None if is_connected && (self.is_serving || !server.is_silent) => State::Running,
            None if is_expected || has_failed => State::Down,
            // Observers have no connection to each other.
            None => server.state,
        }
    }
}
