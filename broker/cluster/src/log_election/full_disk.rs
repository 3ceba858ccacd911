//! A broker takes its replicas on a full disk out of their ISRs, and names the successors of its leaders.
//!
//! Java's broker reports such replicas as offline. That cannot be made conditional: three full brokers would leave no
//! leader, or an unclean one. So this broker writes the partitions' states itself, conditional on their versions, and has
//! the controller send them. Every controller since Kafka 1.0 does that.
//!
//! - A notification of an ISR change in the same multi makes the controller read the state. Java's controller sends no
//!   LeaderAndIsr for that, so an event of log directories follows for each replica. That controller then logs
//!   `Handling log directory failure`, although no disk has failed.
//! - Java's leader does not notice that a follower has no room. So a follower that has dropped records leaves by the same write.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use broker_common::ids::{BrokerId, LeaderEpoch};
use broker_common::names::TopicPartition;
use broker_common::zk::access::{children, retry};
use broker_common::zk::json::IsrBefore;
use broker_common::zk::paths;
use broker_storage::partition::Withdrawal;
use proto_client::zk_client::{Error, ZkClient};
use proto_runtime::process::pause::pause;
use tracing::{debug, warn};

use super::writes::{request_assignments, write_each_state};
use crate::controller::LeaderAndIsr;
use crate::controller::Write;
use crate::controller::znodes::read_states;

/// Time for the controller's requests to arrive. An earlier offer would ask for them again.
const DELIVERY_TIME: Duration = Duration::from_millis(250);

/// Result of an offer to leave the ISR.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decision {
    Write(LeaderAndIsr),
    /// the state remains
    Keep,
    /// the state has an epoch that this leader has not been sent yet
    Resend,
}

/// Decides on the offer of broker `id` for a partition in the state `now`. `live` has the registered brokers.
pub fn decide(id: BrokerId, offer: &Withdrawal, now: &LeaderAndIsr, live: &[BrokerId]) -> Decision {
    if now.leader_epoch != offer.epoch() {
        let has_missed_epoch = offer.is_of_leader() && now.leader_epoch > offer.epoch();
        return if has_missed_epoch { Decision::Resend } else { Decision::Keep };
    }

    let isr: Vec<BrokerId> = now.isr.iter().copied().filter(|one| *one != id).collect();
    let may_lead = |one: &BrokerId| isr.contains(one) && live.contains(one);
    let leader = match offer {
        Withdrawal::Leader { successors, min_isr, .. } => {
            let able: Vec<BrokerId> = successors.iter().copied().filter(may_lead).collect();
            let is_enough = now.leader == id && able.len() >= *min_isr;
            if is_enough { able.first().copied() } else { None }
        }
        Withdrawal::Damaged { successors, .. } => {
            // A damaged replica still counts for new records, so the ISR stays as it is.
            let successor = successors.iter().copied().find(may_lead);
            return match successor {
                Some(leader) if now.leader == id => {
                    let leader_epoch = now.leader_epoch.next();
                    Decision::Write(LeaderAndIsr { leader, leader_epoch, ..now.clone() })
                }
                _ => Decision::Keep,
            };
        }
        Withdrawal::WithoutLog { .. } if now.leader == id => isr.iter().copied().find(may_lead),
        Withdrawal::Follower { .. } | Withdrawal::WithoutLog { .. } => {
            Some(now.leader).filter(may_lead)
        }
    };

    let Some(leader) = leader else { return Decision::Keep };
    if !now.isr.contains(&id) {
        return Decision::Keep;
    }

    let leader_epoch = now.leader_epoch.next();
    // The last member may have lost power already. This replica then has more (`elect.rs`).
    let has_log = !matches!(offer, Withdrawal::WithoutLog { .. });
    let before = (isr.len() == 1 && has_log).then(|| IsrBefore { leader_epoch, isr: vec![id] });
    Decision::Write(LeaderAndIsr { leader, leader_epoch, isr, before, ..now.clone() })
}

/// Carries out the offers of broker `id`, one call at a time. Returns the partitions that it continues to lead, with their
/// epochs: no write of this or an earlier call can replace it any more.
pub async fn withdraw(
    client: &ZkClient,
    id: BrokerId,
    offers: Vec<(TopicPartition, Withdrawal)>,
) -> Result<Vec<(TopicPartition, LeaderEpoch)>, Error> {
    if offers.is_empty() {
        return Ok(Vec::new());
    }
    let mut offers: BTreeMap<_, _> = offers.into_iter().collect();

    // a write whose answer was lost must be seen
    retry(|| client.sync(paths::TOPICS)).await?;
    let deleting = BTreeSet::from_iter(children(client, paths::DELETE_TOPICS, false).await?);
    offers.retain(|tp, _| !deleting.contains(&*tp.topic));
    let live = children(client, paths::BROKER_IDS, false).await?;
    let live: Vec<BrokerId> = live.iter().filter_map(|id| id.parse().ok()).collect();
    let names = offers.keys().map(|tp| (tp.topic.to_string(), tp.partition));

    let mut writes = Vec::new();
    let mut kept = Vec::new();
    let mut changed = Vec::new();
    let mut written = Vec::new();
    for (tp, now, version) in read_states(client, names.collect()).await? {
        let Some(offer) = offers.get(&tp) else {
            continue;
        };
        match decide(id, offer, &now, &live) {
            Decision::Write(next) => {
                written.push(tp.clone());
                writes.push(Write::SetState(tp, next, version));
            }
            Decision::Keep => kept.push((tp, offer.epoch())),
            Decision::Resend => changed.push(tp),
        }
    }

    // The next offers for refused partitions are decided on their new states.
    let refused = write_each_state(client, writes, &live.iter().copied().collect()).await?;
    if let Some(code) = refused.values().next() {
        debug!(
            "The states of {} partitions on a full disk are not written: {code:?}",
            refused.len()
        );
    }
    written.retain(|tp| !refused.contains_key(tp));

    log_withdrawals(id, &written, &offers);

    changed.extend(written);
    if !changed.is_empty() {
        request_assignments(client, &changed).await?;
        pause(DELIVERY_TIME).await;
    }
    Ok(kept)
}

fn log_withdrawals(
    id: BrokerId,
    written: &[TopicPartition],
    offers: &BTreeMap<TopicPartition, Withdrawal>,
) {
    let is_damaged =
        |tp: &&TopicPartition| matches!(offers.get(*tp), Some(Withdrawal::Damaged { .. }));
    let (damaged, full): (Vec<_>, Vec<_>) = written.iter().partition(is_damaged);
    for partition in damaged {
        warn!("Broker {id} lets an intact replica lead {partition} while it repairs its own");
    }
    if let Some(first) = full.first() {
        let partitions = match full.len() {
            1 => first.to_string(),
            count => format!("{count} partitions ({first}, ...)"),
        };
        warn!(
            "Broker {id} leaves the ISR of {partitions}, because its disk is full: replicas with room take over. It rejoins \
             when it has room and has caught up"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker_common::ids::ControllerEpoch;

    const LIVE: [i32; 3] = [1, 2, 3];

    fn state(leader: i32, isr: &[i32]) -> LeaderAndIsr {
        LeaderAndIsr {
            leader: BrokerId(leader),
            leader_epoch: LeaderEpoch(4),
            isr: BrokerId::list(isr),
            controller_epoch: ControllerEpoch(7),
            recovery: 0,
            before: None,
            eligible: None,
            reports: Default::default(),
        }
    }

    fn leader(epoch: i32, successors: &[i32], min_isr: usize) -> Withdrawal {
        Withdrawal::Leader {
            epoch: LeaderEpoch(epoch),
            successors: BrokerId::list(successors),
            min_isr,
        }
    }

    fn written(offer: &Withdrawal, now: &LeaderAndIsr, live: &[i32]) -> Option<(i32, Vec<i32>)> {
        let Decision::Write(next) = decide(BrokerId(1), offer, now, &BrokerId::list(live)) else {
            return None;
        };
        assert_eq!(
            (next.leader_epoch, next.controller_epoch),
            (LeaderEpoch(5), ControllerEpoch(7))
        );
        Some((next.leader.get(), BrokerId::numbers(&next.isr)))
    }

    #[test]
    fn leader_hands_over_only_to_enough_live_isr_members() {
        let offer = leader(4, &[3, 2], 2);
        let all = state(1, &LIVE);
        assert_eq!(written(&offer, &all, &LIVE), Some((3, vec![2, 3])));
        assert_eq!(written(&offer, &all, &[1, 2]), None);
        assert_eq!(written(&offer, &state(1, &[1, 2]), &LIVE), None);
        let offer = leader(4, &[3, 2], 1);
        assert_eq!(written(&offer, &all, &[1, 2]), Some((2, vec![2, 3])));
        assert_eq!(written(&offer, &state(1, &[1]), &LIVE), None);
    }

    #[test]
    fn leader_resumes_only_if_zookeeper_has_its_epoch() {
        let now = state(1, &LIVE);
        assert_eq!(
            decide(BrokerId(1), &leader(4, &[], 1), &now, &LIVE.map(BrokerId)),
            Decision::Keep
        );
        assert_eq!(
            decide(BrokerId(1), &leader(3, &[], 1), &now, &LIVE.map(BrokerId)),
            Decision::Resend
        );
    }

    #[test]
    fn follower_leaves_only_a_live_leader_of_its_epoch() {
        let offer = Withdrawal::Follower { epoch: LeaderEpoch(4) };
        let all = state(2, &LIVE);
        assert_eq!(written(&offer, &all, &LIVE), Some((2, vec![2, 3])));
        assert_eq!(written(&offer, &all, &[1, 3]), None);
        assert_eq!(written(&offer, &state(2, &[2, 3]), &LIVE), None);
        assert_eq!(written(&offer, &state(-1, &[1, 2]), &LIVE), None);
        assert_eq!(written(&offer, &state(1, &LIVE), &LIVE), None);
        let late = Withdrawal::Follower { epoch: LeaderEpoch(3) };
        assert_eq!(written(&late, &all, &LIVE), None);
    }

    #[test]
    fn replica_without_log_leaves_unless_it_is_the_last() {
        let offer = Withdrawal::WithoutLog { epoch: LeaderEpoch(4) };
        let next = written(&offer, &state(1, &LIVE), &[1, 3]);
        assert_eq!(next, Some((3, vec![2, 3])));
        assert_eq!(written(&offer, &state(1, &[1]), &LIVE), None);
    }
}
