//! A simulated broker's own lease: renewals, vouches, and the gate before its answers. The decisions are those of
//! `broker_cluster::lease`, and the loops mirror `membership/lease_keeper.rs`.

use std::cell::RefCell;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;

use broker_cluster::lease::{self, Lease, Renewal};
use broker_common::ids::BrokerId;
use broker_common::names::TopicPartition;
use proto_client::zk_client::ZkClient;
use proto_runtime::process::pause::pause;
use tokio::sync::{Notify, watch};

use super::asks::Ask;
use super::facts::Seen;
use super::net::{ConnectOutcome, Party, Purpose};
use super::plan::MS;
use super::session::{Member, Output};
use super::world::{World, id_of, node_of};

/// Wait after a renewal has failed.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// Interval of the requests for a vouch.
const ASK_INTERVAL: Duration = Duration::from_millis(400);

/// The lease, as the world and the broker's task share it.
pub(super) struct SharedLease {
    pub(super) machine: RefCell<Lease>,
    /// notified when the lease is cut short
    shortened: watch::Sender<()>,
    pub(super) registration_changed: Notify,
}

impl SharedLease {
    pub(super) fn new(announced_ms: u64) -> Rc<Self> {
        Rc::new(Self {
            machine: RefCell::new(Lease::new(announced_ms)),
            shortened: watch::Sender::new(()),
            registration_changed: Notify::new(),
        })
    }

    pub(super) fn on_watcher_lost(&self, now_ms: u64) {
        self.machine.borrow_mut().on_watcher_lost(now_ms);
        self.shortened.send_replace(());
    }
}

/// The connection over which a broker asks another for vouches.
pub(super) struct Voucher {
    conn: u64,
    /// when the open request was sent, or the connection begun
    busy_since_ms: Option<u64>,
}

impl Member {
    /// Keeps the lease of one session.
    pub(super) async fn keep_lease(&self, client: &ZkClient) -> Infallible {
        tokio::select! {
            biased;
            never = self.renew(client) => never,
            never = self.collect_vouches(client) => never,
        }
    }

    pub(super) fn record_renewal(&self, sent_ms: u64) {
        let mut machine = self.lease.machine.borrow_mut();
        machine.on_renewed(sent_ms, self.session_ms);
        machine.on_connected(self.shared.uptime_ms());
    }

    pub(super) fn record_loss(&self) {
        let mut machine = self.lease.machine.borrow_mut();
        machine.on_registration_lost(self.epoch.get());
    }

    fn renew_interval_ms(&self) -> u64 {
        let machine = self.lease.machine.borrow();
        machine.renew_interval_ms(self.shared.uptime_ms())
    }

    async fn renew(&self, client: &ZkClient) -> Infallible {
        let mut shortened = self.lease.shortened.subscribe();
        let info = self.info();
        loop {
            let sent_ms = self.shared.uptime_ms();
            match lease::renew(client, self.id, &info).await {
                Ok(Renewal::Held(epoch)) => {
                    if self.epoch.replace(epoch) != epoch {
                        self.shared.out(Output::RegisteredAgain(epoch));
                    }
                    self.record_renewal(sent_ms);
                }
                Ok(Renewal::Replaced) => {
                    self.record_loss();
                    if lease::register_again(client, self.id, &info).await.is_err() {
                        pause(RETRY_BACKOFF).await;
                    }
                    continue;
                }
                Ok(Renewal::Missing) => self.record_loss(),
                Err(_) => {
                    pause(RETRY_BACKOFF).await;
                    continue;
                }
            }
            tokio::select! {
                biased;
                () = pause(Duration::from_millis(self.renew_interval_ms())) => {}
                () = self.lease.registration_changed.notified() => {}
                _ = shortened.changed() => {}
            }
        }
    }

    async fn collect_vouches(&self, client: &ZkClient) -> Infallible {
        let mut shortened = self.lease.shortened.subscribe();
        loop {
            let now_ms = self.shared.uptime_ms();
            let due_ms = self.lease.machine.borrow().vouches_due_ms(now_ms);
            if due_ms <= now_ms {
                if client.state().is_connected() {
                    self.lease.machine.borrow_mut().on_connected(now_ms);
                }
                self.shared.out(Output::AskForVouches);
                pause(ASK_INTERVAL).await;
                continue;
            }
            let wait_ms = (due_ms - now_ms).min(self.renew_interval_ms());
            tokio::select! {
                biased;
                () = pause(Duration::from_millis(wait_ms)) => {}
                _ = shortened.changed() => {}
            }
        }
    }
}

impl World {
    /// Whether a broker can be sure that no other has taken over a partition: `Broker::may_acknowledge`.
    pub(super) fn may_acknowledge(&self, node: usize, partition: &TopicPartition) -> bool {
        self.may_lead(node, partition).unwrap_or(false)
    }

    /// Whether a broker may answer as the coordinator of a partition: `Broker::may_coordinate`.
    pub(super) fn may_coordinate(&self, node: usize, partition: &TopicPartition) -> bool {
        let has_unlisted_role = self.nodes[node].process.as_ref().is_some_and(|process| {
            let lease = process.lease.machine.borrow();
            lease.has_unlisted_role(id_of(node), &partition.topic, &process.image)
        });
        let may_lead = self.may_lead(node, partition);
        may_lead.unwrap_or_else(|| !self.is_lease_lost(node) && !has_unlisted_role)
    }

    /// Whether a broker's answer to Metadata names the leader that it knows.
    pub(super) fn names_leader(&self, node: usize, partition: &TopicPartition) -> bool {
        !self.is_lease_lost(node) || self.may_lead(node, partition).unwrap_or(true)
    }

    /// Whether a broker appends and lets the answer wait for its lease: `SharedLease::is_renewal_late`.
    pub(super) fn may_be_renewed(&self, node: usize) -> bool {
        let process = self.nodes[node].process.as_ref();
        process.is_some_and(|process| process.lease.machine.borrow().may_be_renewed(self.now / MS))
    }

    /// Checks on slow machines that a request without a lease would wait for it. A simulated client asks again instead.
    pub(super) fn judge_lease(&mut self, node: usize, partition: &TopicPartition, has_lease: bool) {
        if self.plan.hardware.is_none() {
            return;
        }
        let waits = !has_lease && self.may_be_renewed(node);
        if waits {
            self.coverage.happened("request waited for a lease");
        }
        let is_stopping = self.at(node).is_none_or(|process| process.is_stopping);
        let is_refused = !has_lease && !waits && !is_stopping;
        self.see(&Seen::AskedOnSlowMachines { broker: node, partition, is_refused });
    }

    fn is_lease_lost(&self, node: usize) -> bool {
        let process = self.nodes[node].process.as_ref();
        process.is_some_and(|process| process.lease.machine.borrow().is_lost())
    }

    /// `None`: the lease has ended, and the metadata names another leader.
    fn may_lead(&self, node: usize, partition: &TopicPartition) -> Option<bool> {
        let process = self.nodes[node].process.as_ref()?;
        let (lease, now_ms) = (process.lease.machine.borrow(), self.now / MS);
        if now_ms < lease.valid_until_ms() {
            return Some(true);
        }
        let (id, topic) = (id_of(node), &*partition.topic);
        let known = process.image.partition(topic, partition.partition);
        let led = known.filter(|known| BrokerId(known.leader) == id)?;
        Some(lease.may_lead(id, topic, led, self.plan.limits.min_insync_replicas, now_ms))
    }

    pub(super) fn ask_for_vouches(&mut self, node: usize) {
        let Some(process) = self.at(node) else { return };
        let peers = process.image.nodes.keys().copied().map(BrokerId);
        let peers: Vec<BrokerId> = peers.filter(|peer| *peer != id_of(node)).collect();
        for peer in peers {
            self.ask_for_vouch(node, peer);
        }
    }

    fn ask_for_vouch(&mut self, node: usize, peer: BrokerId) {
        let now_ms = self.now / MS;
        let Some(process) = self.at(node) else { return };
        let life = process.life;
        let conn = match process.vouchers.get(&peer) {
            Some(voucher) if voucher.busy_since_ms.is_some() => return,
            Some(&Voucher { conn, .. }) => {
                self.ask(conn, Ask::Vouch(id_of(node)));
                conn
            }
            None => {
                let purpose = Purpose::Vouch(peer);
                let client = Party::Broker { node, life, purpose };
                self.dial(client, node_of(peer))
            }
        };
        if let Some(process) = self.at(node) {
            let busy_since_ms = Some(now_ms);
            let voucher = Voucher { conn, busy_since_ms };
            process.vouchers.insert(peer, voucher);
        }
    }

    pub(super) fn voucher_dialled(&mut self, node: usize, peer: BrokerId, tried: ConnectOutcome) {
        if tried != ConnectOutcome::Connected {
            return self.voucher_broken(node, peer);
        }
        if let Some(voucher) = self.at(node).and_then(|one| one.vouchers.get_mut(&peer)) {
            voucher.busy_since_ms = None;
            self.ask_for_vouch(node, peer);
        }
    }

    pub(super) fn voucher_broken(&mut self, node: usize, peer: BrokerId) {
        if let Some(process) = self.at(node) {
            process.vouchers.remove(&peer);
        }
    }

    pub(super) fn vouch_answered(&mut self, node: usize, peer: BrokerId, vouches: Option<bool>) {
        let Some(process) = self.at(node) else { return };
        let voucher = process.vouchers.get_mut(&peer);
        let sent_ms = voucher.and_then(|voucher| voucher.busy_since_ms.take());
        if vouches.is_none() {
            process.lease.machine.borrow_mut().on_vouch_denied(peer);
        }
        if let Some(sent_ms) = sent_ms.filter(|_| vouches == Some(true)) {
            process.lease.machine.borrow_mut().on_vouch(peer, sent_ms);
            self.coverage.happened("broker vouched for another");
        }
    }
}
