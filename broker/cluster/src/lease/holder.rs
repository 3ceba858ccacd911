//! Decides whether this broker may still act as a leader. Pure.

use std::collections::{BTreeMap, BTreeSet};

use broker_common::ids::{BrokerEpoch, BrokerId, PartitionEpoch};
use broker_common::names::{TopicPartition, is_internal};
use broker_storage::metadata::{ClusterImage, PartitionImage};
use broker_storage::mutants::{self, Mutant};
use broker_storage::partition::isr::ChangeKind;
use proto::kafka::messages::leader_and_isr::LeaderAndIsrRequest;

use super::{SHORT_LEASE_MS, SHORT_PHASE_MS};

/// Time for which a vouch holds.
const VOUCH_MS: u64 = 2000;

const RENEWALS_PER_PERIOD: u64 = 6;

/// The lease of one broker. It is unlimited until the first renewal.
#[derive(Debug, Default)]
pub struct Lease {
    /// as announced; 0: the session timeout
    announced_ms: u64,
    /// of the last renewal, but for the short phase
    period_ms: u64,
    until_ms: Option<u64>,
    /// the last moment at which the session was known to have a connection
    connected_ms: u64,
    /// renewals that are sent before this moment are short
    short_until_ms: u64,
    /// the last broker epoch whose partitions others may have taken over
    lost_epoch: Option<BrokerEpoch>,
    /// the latest broker epoch in a LeaderAndIsr
    informed_epoch: BrokerEpoch,
    /// ends of the vouches for this broker, by the broker that gave them
    vouches: BTreeMap<BrokerId, u64>,
    /// brokers whose metadata has dropped this one since the last renewal
    deniers: BTreeSet<BrokerId>,
    /// ends of this broker's vouches for others
    given: BTreeMap<BrokerId, u64>,
    /// brokers that this one may have succeeded, and that its metadata may still list
    succeeded: BTreeSet<BrokerId>,
    /// ISRs that may be in force before the metadata has them, with the partition epoch that they replace
    proposed: BTreeMap<TopicPartition, (PartitionEpoch, Vec<BrokerId>)>,
    /// the latest leader epoch in which a LeaderAndIsr has made this broker a partition's coordinator
    coordinated: BTreeMap<TopicPartition, i32>,
}

impl Lease {
    pub fn new(announced_ms: u64) -> Self {
        Self { announced_ms, ..Self::default() }
    }

    /// ZooKeeper had the registration without a mark at some moment after `sent_ms`.
    pub fn on_renewed(&mut self, sent_ms: u64, session_ms: u64) {
        self.period_ms = match self.announced_ms {
            0 => session_ms,
            ms => ms.min(session_ms),
        };
        let until_ms = sent_ms.saturating_add(self.period_at(sent_ms));
        self.until_ms = self.until_ms.max(Some(until_ms));
        self.deniers.clear();
    }

    /// The session has a connection, so a renewal that is late only waits for ZooKeeper's disks. An announced lease is for quick
    /// machines, and ends long before a session notices a lost connection.
    pub fn on_connected(&mut self, now_ms: u64) {
        if self.announced_ms == 0 {
            self.connected_ms = now_ms;
        }
    }

    fn period_at(&self, now_ms: u64) -> u64 {
        if now_ms < self.short_until_ms {
            self.period_ms.min(SHORT_LEASE_MS)
        } else {
            self.period_ms
        }
    }

    pub fn renew_interval_ms(&self, now_ms: u64) -> u64 {
        (self.period_at(now_ms) / RENEWALS_PER_PERIOD).max(10)
    }

    /// The connection of a watcher has ended, so that watcher may take this process for ended.
    pub fn on_watcher_lost(&mut self, now_ms: u64) {
        self.short_until_ms = now_ms + SHORT_PHASE_MS;
        self.until_ms = self.until_ms.map(|ms| ms.min(now_ms + SHORT_LEASE_MS));
    }

    /// The registration with this broker epoch was replaced or deleted, or its session has expired.
    pub fn on_registration_lost(&mut self, epoch: BrokerEpoch) {
        if self.until_ms.is_none() {
            return;
        }
        self.until_ms = Some(0);
        self.vouches.clear();
        if !mutants::is_active(Mutant::ResumeBeforeLeaderAndIsr) {
            self.lost_epoch = Some(epoch.max(self.informed_epoch));
        }
    }

    /// A LeaderAndIsr is applied. Controllers before 2.2 send the broker epoch -1.
    pub fn on_leader_and_isr(&mut self, broker_epoch: BrokerEpoch) {
        self.informed_epoch = self.informed_epoch.max(broker_epoch);
        let is_still_lost = |lost: &BrokerEpoch| (BrokerEpoch(0)..=*lost).contains(&broker_epoch);
        self.lost_epoch = self.lost_epoch.filter(is_still_lost);
    }

    /// Whether others may lead this broker's partitions, and no controller has sent their present leaders yet.
    pub fn is_lost(&self) -> bool {
        self.lost_epoch.is_some()
    }

    /// The moment until which this broker may lead all of its partitions.
    pub fn valid_until_ms(&self) -> u64 {
        match self.lost_epoch {
            _ if mutants::is_active(Mutant::ServeWithoutLease) => u64::MAX,
            Some(_) => 0,
            None => self.until_ms.unwrap_or(u64::MAX),
        }
    }

    /// Whether a renewal may still come, so that requests wait for it. That lasts for one more period after the lease and
    /// after the last connection to ZooKeeper, unless another broker takes this one for replaced.
    pub fn may_be_renewed(&self, now_ms: u64) -> bool {
        !self.is_lost()
            && !mutants::is_active(Mutant::RefuseWhileInDoubt)
            && self.deniers.is_empty()
            && now_ms < self.valid_until_ms().max(self.connected_ms).saturating_add(self.period_ms)
    }

    /// The moment from which this broker asks for vouches, so that it has them when the lease ends.
    pub fn vouches_due_ms(&self, now_ms: u64) -> u64 {
        let ahead_ms = (self.period_at(now_ms) / 2).min(VOUCH_MS);
        match (self.lost_epoch, self.until_ms) {
            (None, Some(until_ms)) => until_ms.saturating_sub(ahead_ms),
            _ => u64::MAX,
        }
    }

    /// `peer` has listed this broker in its answer to a request of `sent_ms`.
    pub fn on_vouch(&mut self, peer: BrokerId, sent_ms: u64) {
        self.vouches.insert(peer, sent_ms + VOUCH_MS);
        self.deniers.remove(&peer);
    }

    /// `peer` has listed other brokers, and not this one. If it has never vouched, it may not know this registration yet.
    pub fn on_vouch_denied(&mut self, peer: BrokerId) {
        if self.vouches.contains_key(&peer) {
            self.deniers.insert(peer);
        }
    }

    /// Notes an ISR that this broker, as leader, is about to ask for in place of the one of `partition_epoch`.
    pub fn on_isr_proposed(
        &mut self,
        tp: &TopicPartition,
        partition_epoch: PartitionEpoch,
        isr: &[BrokerId],
    ) {
        let (epoch, members) = self.proposed.entry(tp.clone()).or_default();
        *epoch = partition_epoch;
        members.extend(isr);
        members.sort_unstable();
        members.dedup();
    }

    /// The controller has written nothing for this proposal, so a replica that was to join cannot succeed this broker.
    pub fn on_isr_refused(&mut self, tp: &TopicPartition, change: &ChangeKind) {
        if let (ChangeKind::Join(replica), Some((_, members))) = (change, self.proposed.get_mut(tp))
        {
            members.retain(|member| member != replica);
        }
    }

    /// Forgets the proposals that the metadata has overtaken. `epoch_of` gives a partition's epoch there.
    pub fn forget_proposals(
        &mut self,
        epoch_of: impl Fn(&TopicPartition) -> Option<PartitionEpoch>,
    ) {
        let is_open =
            |tp: &TopicPartition, epoch: PartitionEpoch| epoch_of(tp).is_some_and(|e| e <= epoch);
        self.proposed.retain(|tp, (epoch, _)| is_open(tp, *epoch));
    }

    /// Whether broker `id`, this one, can be sure that no replica in sync has taken over the partition.
    pub fn may_lead(
        &self,
        id: BrokerId,
        topic: &str,
        partition: &PartitionImage,
        min_isr: usize,
        now_ms: u64,
    ) -> bool {
        if now_ms < self.valid_until_ms() {
            return true;
        }

        let proposed = self.proposed.get(&TopicPartition::new(topic, partition.index));
        let proposed = proposed.filter(|(epoch, _)| partition.partition_epoch <= *epoch);

        // a broker lists a new registration as well, whichever partitions it has taken over from the former one
        let vouches = |peer: &BrokerId| {
            self.lost_epoch.is_none() && self.vouches.get(peer).is_some_and(|end| now_ms < *end)
        };
        let proposed = proposed.into_iter().flat_map(|(_, isr)| isr);

        // Below the minimum, any replica that has left may be eligible. Stopped brokers cannot vouch, and this leader commits
        // nothing. So it serves clients as Apache's does, until it learns that it was replaced.
        let is_replaced = self.is_lost() || !self.deniers.is_empty();
        let counts_eligible = is_replaced && partition.isr.len() < min_isr;
        let electable = if counts_eligible { &partition.replicas } else { &partition.isr };
        let mut successors = electable.iter().copied().map(BrokerId).chain(proposed.copied());
        successors.all(|peer| peer == id || vouches(&peer))
    }

    /// Whether broker `id`, this one, coordinates a partition of this topic that the metadata does not give it yet. A controller
    /// may die between its two requests. The metadata then does not show who has to vouch.
    pub fn has_unlisted_role(&self, id: BrokerId, topic: &str, image: &ClusterImage) -> bool {
        let mut roles = self.coordinated.iter().filter(|(tp, _)| &*tp.topic == topic);
        roles.any(|(tp, epoch)| {
            let listed = image.partition(topic, tp.partition);
            listed.is_none_or(|one| BrokerId(one.leader) != id && one.leader_epoch < *epoch)
        })
    }

    fn note_coordinated(&mut self, id: BrokerId, request: &LeaderAndIsrRequest) {
        let grouped = request.topic_states.iter().flat_map(|topic| {
            topic.partition_states.iter().map(|state| (&topic.topic_name, state))
        });
        let ungrouped = request.ungrouped_partition_states.iter();
        for (topic, state) in grouped.chain(ungrouped.map(|state| (&state.topic_name, state))) {
            if BrokerId(state.leader) == id && is_internal(topic) {
                let partition = TopicPartition::new(topic, state.partition_index);
                let epoch = self.coordinated.entry(partition).or_default();
                *epoch = state.leader_epoch.max(*epoch);
            }
        }
    }

    /// Whether this broker vouches for one that its metadata lists. If so, it takes nothing over from it for a while.
    pub fn vouch_for(&mut self, peer: BrokerId, now_ms: u64) -> bool {
        let vouches = !self.succeeded.contains(&peer);
        if vouches {
            self.given.insert(peer, now_ms + VOUCH_MS);
        }
        vouches
    }

    /// Withdraws the vouches for brokers that the request may make broker `id`, this one, succeed. Returns the time until
    /// the last of them expires: the request has to wait that long.
    pub fn before_leader_and_isr(
        &mut self,
        id: BrokerId,
        request: &LeaderAndIsrRequest,
        now_ms: u64,
    ) -> u64 {
        self.note_coordinated(id, request);
        if mutants::is_active(Mutant::IgnoreOwnVouch) {
            return 0;
        }

        let states = request.topic_states.iter().flat_map(|topic| &topic.partition_states);
        let states = states.chain(&request.ungrouped_partition_states);
        let mut until_ms = now_ms;
        for state in states.filter(|state| BrokerId(state.leader) == id) {
            // a leader that is replaced leaves the ISR in the same write
            let outside = state.replicas.iter().filter(|r| !state.isr.contains(r));
            for peer in outside.copied().map(BrokerId) {
                self.succeeded.insert(peer);
                until_ms = until_ms.max(self.given.get(&peer).copied().unwrap_or(0));
            }
        }
        until_ms - now_ms
    }

    /// An UpdateMetadata is applied, so the metadata lists no broker that this one has succeeded.
    pub fn on_update_metadata(&mut self) {
        self.succeeded.clear();
    }
}

#[cfg(test)]
mod tests {
    use proto::kafka::messages::leader_and_isr::LeaderAndIsrPartitionState;

    use super::*;

    const SESSION_MS: u64 = 18_000;

    fn partition(isr: &[i32]) -> PartitionImage {
        PartitionImage {
            index: 0,
            leader: 1,
            leader_epoch: 0,
            controller_epoch: 1,
            partition_epoch: PartitionEpoch(4),
            isr: isr.to_vec(),
            replicas: vec![1, 2, 3],
            offline: Vec::new(),
        }
    }

    fn may_lead(lease: &Lease, isr: &[i32], now_ms: u64) -> bool {
        lease.may_lead(BrokerId(1), "t", &partition(isr), 1, now_ms)
    }

    fn renewed_at_zero(announced_ms: u64) -> Lease {
        let mut lease = Lease::new(announced_ms);
        lease.on_renewed(0, SESSION_MS);
        lease
    }

    #[test]
    fn lone_leader_serves_until_it_learns_that_it_was_replaced() {
        for topic in ["t", "__consumer_offsets", "__transaction_state"] {
            let leads =
                |lease: &Lease| lease.may_lead(BrokerId(1), topic, &partition(&[1]), 2, 1 << 40);
            let mut expired = renewed_at_zero(3000);
            assert!(leads(&expired));
            expired.on_registration_lost(BrokerEpoch(1));
            assert!(!leads(&expired));

            let mut denied = renewed_at_zero(3000);
            denied.on_vouch(BrokerId(2), 0);
            denied.on_vouch_denied(BrokerId(2));
            assert!(!leads(&denied));
        }
    }

    #[test]
    fn lease_ends_with_the_session_at_the_latest() {
        for (announced_ms, end) in [(0, SESSION_MS), (3000, 3000), (60_000, SESSION_MS)] {
            let lease = renewed_at_zero(announced_ms);
            assert!(may_lead(&lease, &[1, 2], end - 1));
            assert!(!may_lead(&lease, &[1, 2], end));
            assert!(lease.vouches_due_ms(0) < end);
        }
    }

    #[test]
    fn requests_wait_for_one_period_unless_the_registration_is_lost() {
        let mut lease = renewed_at_zero(0);
        lease.on_watcher_lost(1000);
        assert!(lease.may_be_renewed(1500 + SESSION_MS - 1));
        assert!(!lease.may_be_renewed(1500 + SESSION_MS));
        lease.on_vouch_denied(BrokerId(2));
        assert!(lease.may_be_renewed(1600), "broker 2 may have older metadata");
        lease.on_vouch(BrokerId(2), 1000);
        lease.on_vouch_denied(BrokerId(2));
        assert!(!lease.may_be_renewed(1600));
        lease.on_vouch(BrokerId(2), 1600);
        assert!(lease.may_be_renewed(1600));
        lease.on_registration_lost(BrokerEpoch(7));
        assert!(!lease.may_be_renewed(1600));
    }

    #[test]
    fn requests_wait_for_as_long_as_zookeeper_is_connected() {
        let mut lease = renewed_at_zero(0);
        lease.on_connected(10 * SESSION_MS);
        assert!(!may_lead(&lease, &[1, 2], 10 * SESSION_MS));
        assert!(lease.may_be_renewed(11 * SESSION_MS - 1));
        assert!(!lease.may_be_renewed(11 * SESSION_MS));
    }

    #[test]
    fn broker_without_a_lease_always_leads() {
        let mut lease = Lease::new(0);
        lease.on_watcher_lost(0);
        lease.on_registration_lost(BrokerEpoch(7));
        assert!(may_lead(&lease, &[1, 2], 1 << 40));
    }

    #[test]
    fn leases_are_short_after_a_watcher_is_lost() {
        let mut lease = renewed_at_zero(0);
        lease.on_watcher_lost(1000);
        assert_eq!(lease.valid_until_ms(), 1500);
        lease.on_renewed(990, SESSION_MS);
        assert_eq!(lease.valid_until_ms(), 1500, "sent before the loss");
        lease.on_renewed(5999, SESSION_MS);
        assert_eq!(lease.valid_until_ms(), 6499);
        lease.on_renewed(6000, SESSION_MS);
        assert_eq!(lease.valid_until_ms(), 24_000);
    }

    #[test]
    fn partition_is_led_while_all_possible_successors_vouch() {
        let mut lease = renewed_at_zero(3000);
        assert!(may_lead(&lease, &[1], 9000));
        lease.on_vouch(BrokerId(2), 8000);
        assert!(may_lead(&lease, &[1, 2], 9999));
        assert!(!may_lead(&lease, &[1, 2], 10_000));
        assert!(!may_lead(&lease, &[1, 2, 3], 9000));
    }

    #[test]
    fn proposed_isr_member_is_a_possible_successor() {
        let mut lease = renewed_at_zero(3000);
        lease.on_isr_proposed(
            &TopicPartition::new("t", 0),
            PartitionEpoch(4),
            &[1, 2].map(BrokerId),
        );
        lease.forget_proposals(|_| Some(PartitionEpoch(4)));
        assert!(!may_lead(&lease, &[1], 9000));
        lease.forget_proposals(|_| Some(PartitionEpoch(5)));
        assert!(may_lead(&lease, &[1], 9000));
    }

    #[test]
    fn refused_isr_member_is_no_possible_successor() {
        let mut lease = renewed_at_zero(3000);
        let tp = TopicPartition::new("t", 0);
        lease.on_isr_proposed(&tp, PartitionEpoch(4), &[1, 2].map(BrokerId));
        lease.on_isr_proposed(&tp, PartitionEpoch(5), &[1, 2, 3].map(BrokerId));
        lease.on_isr_refused(&tp, &ChangeKind::Join(BrokerId(3)));
        assert!(!may_lead(&lease, &[1], 9000), "broker 2 has joined");

        lease.on_vouch(BrokerId(2), 8000);
        assert!(may_lead(&lease, &[1], 9000));
    }

    #[test]
    fn replaced_broker_waits_for_the_state_of_its_new_epoch() {
        let mut lease = renewed_at_zero(0);
        lease.on_registration_lost(BrokerEpoch(7));
        lease.on_renewed(100, SESSION_MS);
        lease.on_vouch(BrokerId(2), 100);
        lease.on_leader_and_isr(BrokerEpoch(7));
        assert!(!may_lead(&lease, &[1, 2], 200));
        assert!(may_lead(&lease, &[1], 200));
        lease.on_leader_and_isr(BrokerEpoch(9));
        assert!(may_lead(&lease, &[1, 2], 200));
    }

    #[test]
    fn successor_waits_for_the_end_of_its_vouch() {
        let request = |leader, isr: &[i32]| LeaderAndIsrRequest {
            ungrouped_partition_states: vec![LeaderAndIsrPartitionState {
                leader,
                isr: isr.to_vec(),
                replicas: vec![1, 2, 3],
                ..Default::default()
            }],
            ..Default::default()
        };
        let mut lease = renewed_at_zero(0);
        assert!(lease.vouch_for(BrokerId(1), 100));
        let mut wait =
            |leader, isr| lease.before_leader_and_isr(BrokerId(2), &request(leader, isr), 600);
        assert_eq!(wait(3, &[2, 3]), 0);
        assert_eq!(wait(2, &[1, 2]), 0);
        assert_eq!(wait(2, &[2, 3]), 1500);
        assert!(!lease.vouch_for(BrokerId(1), 700));
        lease.on_update_metadata();
        assert!(lease.vouch_for(BrokerId(1), 3000));
    }
}
