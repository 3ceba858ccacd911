//! Parts of an ensemble's member next to the core: its connections with the other servers.

use std::collections::BTreeMap;
use std::sync::Arc;

use proto::quorum::QuorumConfig;
use proto_runtime::metrics::Summary;
use proto_runtime::sync::{Mutex, MutexGuard};
use tokio::sync::watch;

use super::config_diff;
use crate::config::ClientPort;
use crate::core::stats::Sums;
use crate::ids::{Now, ServerId, Zxid};
use crate::net::election::ElectionNet;
use crate::net::pending_handshakes::HostWarnings;
use crate::net::quorum::QuorumNet;
use crate::peer::PeerEvent;
use crate::quorum::View;
use crate::zab::{self, event::Sync};

/// Durations of elections and syncs (Java: `ServerMetrics`).
#[derive(Debug, Clone, Default)]
pub struct ElectionMetrics {
    pub looking: u64,
    pub election_ms: Summary,
    pub unavailable_ms: Summary,
    pub leader_unavailable_ms: Summary,
    /// roles that ended because a voter looked for a leader again
    pub disloyal_voters: u64,
    /// learners synced by differences, and by snapshots
    pub diffs: u64,
    pub snaps: u64,
    /// learners that are being synced so, whenever one begins or is done
    pub diffs_in_flight: Sums,
    pub snaps_in_flight: Sums,
    /// what this server's own syncs with a leader took, as a follower and as an observer
    pub follower_sync_ms: Summary,
    pub observer_sync_ms: Summary,
    /// what it took to end connections between leader and learners
    pub closing_ms: Summary,
    syncing: BTreeMap<ServerId, Sync>,
    receiving_since_us: Option<u64>,
    observes: bool,
    /// since when this server has no leader, on the monotonic clock
    looking_since_us: Option<u64>,
    leads: bool,
}

impl ElectionMetrics {
    pub(super) fn looking_since_us(&self) -> Option<u64> {
        self.looking_since_us
    }

    pub(super) fn leads(&self) -> bool {
        self.leads
    }

    /// As `srst` leaves them.
    pub fn reset(&mut self) {
        *self = Self {
            syncing: std::mem::take(&mut self.syncing),
            receiving_since_us: self.receiving_since_us,
            observes: self.observes,
            looking_since_us: self.looking_since_us,
            leads: self.leads,
            ..Self::default()
        };
    }

    fn record_event(&mut self, event: &PeerEvent, now: Now) {
        match event {
            PeerEvent::Looking => {
                self.looking += 1;
                self.looking_since_us.get_or_insert(now.mono_us);
            }
            PeerEvent::Leading { took_us } => {
                self.leads = true;
                self.election_ms.record(took_us / 1000);
            }
            PeerEvent::Following { took_us, .. } | PeerEvent::Observing { took_us, .. } => {
                self.leads = false;
                self.observes = matches!(event, PeerEvent::Observing { .. });
                self.receiving_since_us = None;
                // Java's observer does not count its own.
                if !self.observes {
                    self.election_ms.record(took_us / 1000);
                }
            }
            PeerEvent::Serving { .. } => {
                if let Some(since) = self.receiving_since_us.take() {
                    let ms = now.mono_us.saturating_sub(since) / 1000;
                    if self.observes {
                        self.observer_sync_ms.record(ms)
                    } else {
                        self.follower_sync_ms.record(ms)
                    }
                }

                let Some(since) = self.looking_since_us.take() else {
                    return;
                };

                let ms = now.mono_us.saturating_sub(since) / 1000;
                self.unavailable_ms.record(ms);
                if self.leads {
                    self.leader_unavailable_ms.record(ms);
                }
            }
            PeerEvent::Abandoned { .. } => self.syncing.clear(),
            PeerEvent::Zab(event) => self.note_sync(event, now),
            _ => {}
        }
    }

    fn note_sync(&mut self, event: &zab::Event, now: Now) {
        match event {
            zab::Event::DisloyalVoter { .. } => self.disloyal_voters += 1,
            zab::Event::Receiving { .. } => self.receiving_since_us = Some(now.mono_us),
            zab::Event::Synchronizing { server, sync, .. } => {
                match sync {
                    Sync::Snap => self.snaps += 1,
                    Sync::Diff | Sync::Trunc => self.diffs += 1,
                }
                self.syncing.insert(*server, *sync);
                self.note_in_flight(*sync);
            }
            zab::Event::LearnerSynced { server }
            | zab::Event::LearnerClosed { server: Some(server), has_other_link: false, .. } => {
                if let Some(sync) = self.syncing.remove(server) {
                    self.note_in_flight(sync);
                }
            }
            _ => {}
        }
    }

    fn note_in_flight(&mut self, sync: Sync) {
        let snap = |sync: &Sync| *sync == Sync::Snap;
        let count = self.syncing.values().filter(|other| snap(other) == snap(&sync)).count() as u64;
        match sync {
            Sync::Snap => self.snaps_in_flight.add(count),
            Sync::Diff | Sync::Trunc => self.diffs_in_flight.add(count),
        }
    }
}

#[derive(Debug)]
pub struct Ensemble {
    pub quorum: Arc<QuorumNet>,
    pub election: Arc<ElectionNet>,
    view: Mutex<View>,
    me: ServerId,
    /// where this server's clients connect, when a reconfiguration has changed it
    client: watch::Sender<Option<ClientPort>>,
    metrics: Mutex<ElectionMetrics>,
    /// how the configurations of others differ, as it was logged last
    differences: Mutex<BTreeMap<ServerId, String>>,
    /// warnings about hosts that connected to the quorum port and are not servers
    pub(super) host_warnings: HostWarnings,
    pub(super) leader_report: Mutex<super::leader_report::LeaderReport>,
}

impl Ensemble {
    pub fn new(
        me: ServerId,
        quorum: Arc<QuorumNet>,
        election: Arc<ElectionNet>,
        view: View,
    ) -> Self {
        Self {
            me,
            client: watch::Sender::new(None),
            quorum,
            election,
            view: Mutex::new(view),
            metrics: Mutex::default(),
            differences: Mutex::default(),
            host_warnings: HostWarnings::default(),
            leader_report: Mutex::default(),
        }
    }

    /// Servers may have come, gone or moved; one that is only proposed is no reason to forget others.
    pub fn configure(&self, view: &View, active: bool) {
        self.quorum.configure(view.clone(), active);
        if active {
            self.election.configure(view);
            self.move_clients(view);
            let was_listed = self.is_member(self.me);
            *self.view.lock() = view.clone();
            if was_listed && !self.is_member(self.me) {
                tracing::warn!(
                    "The configuration of the ensemble has no line for this server: it follows without a \
                     vote, until reconfig -add brings one"
                );
            }
        } else {
            self.election.add_proposed_view(view);
        }
    }

    /// Another address for clients than the configuration before had.
    fn move_clients(&self, view: &View) {
        let old = self.view.lock();
        let client = |view: &View| view.server(self.me).and_then(|s| s.client.clone());
        let (Some((host, port)), Some(server)) = (client(view), view.server(self.me)) else {
            return;
        };
        if client(&old).as_ref() == Some(&(host.clone(), port)) {
            return;
        }

        let any = host == "0.0.0.0" || host == "::";
        self.client.send_replace(Some(ClientPort {
            key: "clientPort",
            host: (!any).then_some(host),
            port,
            backlog: None,
            place: server.place.clone(),
            server: Some(self.me.0),
        }));
    }

    pub fn client_addresses(&self) -> watch::Receiver<Option<ClientPort>> {
        self.client.subscribe()
    }

    pub fn metrics(&self) -> MutexGuard<'_, ElectionMetrics> {
        self.metrics.lock()
    }

    /// Counts the member's events.
    pub(super) fn record_event(&self, event: &PeerEvent, now: Now) {
        self.metrics().record_event(event, now);
    }

    /// Compares the configuration that another server goes by with this server's, and logs once in what it
    /// differs.
    pub(super) fn warn_of_config_mismatch(&self, from: ServerId, config: &[u8]) {
        let Ok(theirs) = QuorumConfig::from_text("a notification", config, true) else {
            return;
        };

        let ours = self.view();
        if theirs.servers.is_empty() || Zxid(theirs.version) != ours.version() {
            return;
        }

        let mut logged = self.differences.lock();
        match config_diff::first_difference(ours.config(), &theirs) {
            None => {
                logged.remove(&from);
            }
            Some(difference) if logged.get(&from) == Some(&difference) => {}
            Some(difference) => {
                tracing::error!(
                    "The configuration of {} is not that of this server: {difference}. Give both the \
                     same server lines and restart the one that is wrong",
                    self.describe_server(from)
                );
                logged.insert(from, difference);
            }
        }
    }

    /// The ids of the servers that vote.
    pub(super) fn format_voters(&self) -> String {
        let view = self.view.lock();
        let servers = view.config().servers.iter().map(|server| ServerId(server.id));
        let voters: Vec<String> =
            servers.filter(|id| view.is_voter(*id)).map(|id| id.to_string()).collect();
        voters.join(", ")
    }

    pub(super) fn me(&self) -> ServerId {
        self.me
    }

    /// The configuration that is in use.
    pub(super) fn view(&self) -> View {
        let view = self.view.lock();
        view.clone()
    }

    /// Whether the configuration lists this server.
    pub(super) fn is_member(&self, id: ServerId) -> bool {
        let view = self.view.lock();
        view.server(id).is_some()
    }

    /// Name of a server in log lines.
    pub fn describe_server(&self, id: ServerId) -> String {
        let view = self.view.lock();
        match view.server(id).and_then(|server| server.addresses.first()) {
            Some((host, port, _)) => format!("server {id} ({host}:{port})"),
            None => format!("server {id}"),
        }
    }
}
