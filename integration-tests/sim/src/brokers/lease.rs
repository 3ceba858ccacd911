//! Runs the broker's own keeper of its lease over simulated connections, and asks that lease before each answer.

use std::sync::Arc;
use std::time::Duration;

use broker::membership::lease_keeper::{Holder, Voucher, ask_for_vouches};
use broker_common::clock::Clock;
use broker_common::ids::{BrokerEpoch, BrokerId};
use broker_common::names::TopicPartition;
use broker_service::service::leadership::Leadership;
use broker_service::service::leadership::shared_lease::SharedLease;

use super::asks::{Answer, Ask};
use super::facts::Seen;
use super::member::Member;
use super::session::Output;
use super::task::Spawned;
use super::wires::Wire;
use super::world::{World, id_of};

impl Holder for Member {
    type Task = Spawned;

    fn leadership(&self) -> &Leadership {
        &self.leadership
    }

    fn epoch(&self) -> BrokerEpoch {
        self.epoch.get()
    }

    fn set_epoch(&self, epoch: BrokerEpoch) {
        if self.epoch.replace(epoch) != epoch && self.is_registered.get() {
            self.shared.out(Output::NewEpoch(epoch));
        }
    }

    fn start_asking(&self, peer: BrokerId) -> Spawned {
        let (leadership, shared) = (self.leadership.clone(), self.shared.clone());
        self.shared.spawn(async move {
            let asker = BrokerId(leadership.id);
            let connect = || async {
                let wire = Wire::dial(&shared, peer).await.ok()?;
                Some(SimVoucher { wire, asker })
            };
            ask_for_vouches(&leadership, peer, connect).await;
        })
    }

    /// No simulated heartbeat waits for a lease, because its member asks again instead.
    fn stop_clock_of_groups(&self, _: Duration) {}
}

struct SimVoucher {
    wire: Wire,
    asker: BrokerId,
}

impl Voucher for SimVoucher {
    async fn list_brokers(&mut self) -> Option<Vec<i32>> {
        match self.wire.call(Ask::Vouch(self.asker)).await? {
            Answer::Brokers(ids) => Some(ids),
            _ => None,
        }
    }
}

impl World {
    pub(super) fn new_leadership(&self, node: usize) -> Arc<Leadership> {
        let clock = Clock::manual(self.uptime_ms.clone());
        let min_isr = self.plan.limits.min_insync_replicas;
        Arc::new(Leadership {
            id: id_of(node).get(),
            lease: Arc::new(SharedLease::new(self.plan.lease_ms, clock)),
            metadata: Arc::default(),
            min_isr: Box::new(move |_| min_isr),
        })
    }

    fn leadership_of(&self, node: usize) -> Option<&Leadership> {
        Some(&self.nodes[node].process.as_ref()?.leadership)
    }

    pub(super) fn may_acknowledge(&self, node: usize, partition: &TopicPartition) -> bool {
        let leadership = self.leadership_of(node);
        leadership.is_some_and(|one| one.may_acknowledge(&partition.topic, partition.partition))
    }

    pub(super) fn may_coordinate(&self, node: usize, partition: &TopicPartition) -> bool {
        self.leadership_of(node).is_some_and(|one| one.may_coordinate(&partition.topic))
    }

    /// Whether a broker's answer to Metadata names the leader that it knows.
    pub(super) fn names_leader(&self, node: usize, partition: &TopicPartition) -> bool {
        let Some(leadership) = self.leadership_of(node) else { return true };
        let image = leadership.metadata.load();
        let known = image.partition(&partition.topic, partition.partition);
        let led = known.filter(|known| known.leader == leadership.id);
        !leadership.lease.is_lost()
            || led.is_none_or(|led| leadership.may_lead(&partition.topic, led))
    }

    /// Whether a broker appends and lets the answer wait for its lease.
    pub(super) fn may_be_renewed(&self, node: usize) -> bool {
        self.leadership_of(node).is_some_and(|one| one.lease.is_renewal_late())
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

    /// Returns the brokers in the answer to a request for a vouch. A broker that withholds its vouch lists none.
    pub(super) fn answer_vouch(&mut self, node: usize, peer: BrokerId) -> Vec<i32> {
        let Some(leadership) = self.leadership_of(node) else { return Vec::new() };
        let brokers: Vec<i32> = leadership.metadata.load().nodes.keys().copied().collect();
        if brokers.contains(&peer.get()) {
            if !leadership.lease.with(|lease, now_ms| lease.vouch_for(peer, now_ms)) {
                return Vec::new();
            }
            self.coverage.happened("broker vouched for another");
        }
        brokers
    }
}
