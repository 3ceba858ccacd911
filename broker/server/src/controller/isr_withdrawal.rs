//! A broker whose machine has lost power may lack records that were acknowledged. Before it registers, and so before any
//! controller can have it lead, it is taken out of every ISR that has others. It comes back as any follower does, once it has
//! caught up. KRaft's controller does the same for a broker that registers after an unclean shutdown (KIP-966).
//!
//! A controller that serves meanwhile has seen the broker go and takes it out by itself: Java's do so too. So it is left to
//! that one where a leader lives, which has to learn of it. Elsewhere the broker writes the states, fenced as a controller is.
//!
//! The same is done for partitions whose logs are still being recovered, where another one lives that is in sync: it leads
//! meanwhile.

use std::collections::BTreeSet;
use std::pin::Pin;
use std::time::Duration;

use broker_common::ids::{BrokerId, LeaderEpoch, PartitionEpoch};
use broker_common::names::TopicPartition;
use broker_common::zk::access::{children, create_all, get, retry};
use broker_common::zk::json;
use broker_common::zk::paths;
use bytes::Bytes;
use proto_client::zk_client::{CreateMode, Error, OwnedAcl, ZkClient};
use proto_runtime::join_bounded::try_join_bounded;
use proto_runtime::process::pause::pause;
use tracing::{info, warn};

use super::LeaderAndIsr;
use super::driver::ControlLoss;
use super::election::NO_LEADER;
use super::event::{Write, WriteResult};
use super::writer::Writer;
use super::znodes::read_states;

/// Between two looks at what a controller is to do.
const LOOK_EVERY: Duration = Duration::from_millis(50);

/// Number of checks after which the controller is no longer expected to do it.
const MAX_PROGRESS_CHECKS: u32 = 600;

/// Partitions that one notification names (ReplicationUtils in Kafka before 2.7).
const MOST_NAMED: usize = 3000;

type State = (TopicPartition, LeaderAndIsr, PartitionEpoch);

/// Why this broker is not to lead.
#[derive(Debug)]
pub enum Reason {
    MayLackRecords,
    /// the logs of these are not ready
    Recovers(BTreeSet<TopicPartition>),
}

/// The latest leader epoch with records in this broker's log of a partition, or [`LeaderEpoch::NONE`].
pub type LastEpoch<'a> =
    &'a (dyn Fn(TopicPartition) -> Pin<Box<dyn Future<Output = LeaderEpoch> + Send>> + Send + Sync);

/// The state without this broker, or `None` if no change is needed. The sole member of an ISR stays, unless it has no data
/// from that time: then the previous members have more. It leads again, but in a new epoch, since it may reuse offsets.
fn state_without_broker(
    id: BrokerId,
    now: &LeaderAndIsr,
    last_epoch: LeaderEpoch,
) -> Option<LeaderAndIsr> {
    let others = |isr: &[BrokerId]| -> Vec<BrokerId> {
        isr.iter().copied().filter(|one| *one != id).collect()
    };
    let before = now.before.as_ref().filter(|before| last_epoch < before.leader_epoch);
    let is_alone = now.isr == [id];
    let isr = match before {
        Some(before) if is_alone => others(&before.isr),
        _ => others(&now.isr),
    };
    let isr = if isr.is_empty() { now.isr.clone() } else { isr };
    let leader = if now.leader == id { NO_LEADER } else { now.leader };
    let is_new = (leader, &isr) != (now.leader, &now.isr);
    is_new.then(|| LeaderAndIsr {
        leader,
        leader_epoch: now.leader_epoch.next(),
        before: now.before.clone().filter(|_| isr == now.isr),
        isr,
        ..now.clone()
    })
}

impl Reason {
    /// Whether the reason applies to this partition's leader, which may be broker `id`.
    fn applies_to(&self, id: BrokerId, (tp, now, _): &State, live: &[String]) -> bool {
        let is_live = |other: &BrokerId| *other != id && live.contains(&other.to_string());
        match self {
            Self::MayLackRecords => true,
            Self::Recovers(unready) => unready.contains(tp) && now.isr.iter().any(is_live),
        }
    }
}

/// Takes broker `id` out of the ISRs. If another broker is registered with that id, returns its registration and its
/// session.
pub async fn leave_all_isrs(
    client: &ZkClient,
    id: BrokerId,
    reason: &Reason,
    last_epoch: LastEpoch<'_>,
) -> Result<Option<(Bytes, i64)>, ControlLoss> {
    let (mut partitions, mut left, mut looks) = (None, 0, 0);
    loop {
        // A controller that is elected after this was read fences what is written here, or reads it.
        let Some((epoch, fence)) = get(client, paths::CONTROLLER_EPOCH, false).await? else {
            return Ok(None);
        };
        if let Some((data, stat)) = get(client, &paths::broker_id(id.get()), false).await? {
            return Ok(Some((data, stat.ephemeral_owner)));
        }
        let is_ruled = retry(|| client.exists(paths::CONTROLLER, false)).await?;
        let live = children(client, paths::BROKER_IDS, false).await?;
        let wanted = match partitions.take() {
            Some(partitions) => partitions,
            None => all_partitions(client).await?,
        };
        let states = read_states(client, wanted).await?;
        let mut due: Vec<(State, LeaderAndIsr)> = Vec::new();
        let states = states.into_iter();
        for state in states.filter(|state| reason.applies_to(id, state, &live)) {
            let (tp, now, _) = &state;
            let last_epoch = match now.before {
                Some(_) if now.isr == [id] => last_epoch(tp.clone()).await,
                _ => LeaderEpoch::NONE,
            };
            due.extend(state_without_broker(id, now, last_epoch).map(|next| (state, next)));
        }
        if due.is_empty() || looks > MAX_PROGRESS_CHECKS {
            log_withdrawal(reason, left, &due);
            return Ok(None);
        }
        left = left.max(due.len());
        partitions = Some(due.iter().map(|((tp, ..), _)| topic_and_index(tp)).collect());
        let is_left_to_the_controller = |now: &LeaderAndIsr| {
            let lives = now.leader != id && live.contains(&now.leader.to_string());
            is_ruled.is_some() && lives && looks < MAX_PROGRESS_CHECKS
        };
        let own = due.into_iter().filter(|((_, now, _), _)| !is_left_to_the_controller(now));
        let writes = own.map(|((tp, _, version), next)| Write::SetState(tp, next, version));
        let writes: Vec<Write> = writes.collect();
        if !writes.is_empty() {
            let text = String::from_utf8_lossy(&epoch);
            let epoch = text.trim().parse();
            let writer = Writer {
                client: client.clone(),
                id,
                epoch: epoch.map_err(|_| ControlLoss::NoEpoch(text.into_owned()))?,
                epoch_version: fence.version,
            };
            match writer.write(writes).await {
                Ok(written) => {
                    let (refused, done): (Vec<_>, Vec<_>) = written
                        .into_iter()
                        .partition(|(_, outcome)| matches!(outcome, WriteResult::Failed(_)));
                    notify_controller(client, done.iter().map(|(write, _)| write)).await?;
                    // what may not be written now may not be written in a moment
                    let refused: Vec<_> =
                        refused.iter().filter_map(|(write, _)| written_partition(write)).collect();
                    if let Some(partitions) = &mut partitions {
                        partitions.retain(|partition| !refused.contains(partition));
                    }
                }
                // the next controller removes this broker
                Err(ControlLoss::Fenced) => {}
                Err(lost) => return Err(lost),
            }
        }
        pause(LOOK_EVERY).await;
        looks += 1;
    }
}

fn log_withdrawal(reason: &Reason, left: usize, due: &[(State, LeaderAndIsr)]) {
    let why = match reason {
        Reason::MayLackRecords => {
            "This machine has lost power or crashed: the logs here may lack records"
        }
        Reason::Recovers(_) => "Some logs are still being recovered",
    };
    if left > 0 {
        info!("{why}. {left} partitions are led by others until this broker has caught up");
    }
    if let Some(((tp, ..), _)) = due.first() {
        warn!(
            "{why}. {tp} and {} other partitions still have this broker in sync: look at the controller's log",
            due.len() - 1
        );
    }
}

fn written_partition(write: &Write) -> Option<(String, i32)> {
    match write {
        Write::SetState(tp, ..) => Some(topic_and_index(tp)),
        _ => None,
    }
}

fn topic_and_index(tp: &TopicPartition) -> (String, i32) {
    (tp.topic.to_string(), tp.partition)
}

/// Every partition that has a state, but none of a topic that is being deleted.
async fn all_partitions(client: &ZkClient) -> Result<Vec<(String, i32)>, Error> {
    let deleting = children(client, paths::DELETE_TOPICS, false).await?;
    let mut topics = children(client, paths::TOPICS, false).await?;
    topics.retain(|topic| !deleting.contains(topic));
    let parents: Vec<String> = topics.iter().map(|topic| paths::partitions(topic)).collect();
    let partitions = parents.iter().map(|path| children(client, path, false));
    let partitions = try_join_bounded(partitions.collect()).await?;
    let of = |(topic, names): (String, Vec<String>)| {
        let indexes = names.into_iter().filter_map(|name| name.parse().ok());
        indexes.map(|index| (topic.clone(), index)).collect::<Vec<_>>()
    };
    Ok(topics.into_iter().zip(partitions).flat_map(of).collect())
}

/// A controller that lives looks at these states again.
async fn notify_controller(
    client: &ZkClient,
    writes: impl Iterator<Item = &Write>,
) -> Result<(), Error> {
    let named = writes.filter_map(|write| match write {
        Write::SetState(tp, ..) => Some((&*tp.topic, tp.partition)),
        _ => None,
    });
    let named: Vec<(&str, i32)> = named.collect();
    create_all(client, paths::ISR_CHANGES, None).await?;
    let prefix = format!("{}/isr_change_", paths::ISR_CHANGES);
    let (acl, mode) = ([OwnedAcl::OPEN], CreateMode::PersistentSequential);
    for some in named.chunks(MOST_NAMED) {
        let note = json::encode_partitions(some.iter().copied());
        // one more than is needed does no harm
        retry(|| client.create(&prefix, Some(&note), &acl, mode)).await?;
    }
    Ok(())
}

#[cfg(test)]
#[allow(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;
    use broker_common::ids::ControllerEpoch;
    use broker_common::zk::json::IsrBefore;

    fn state(leader: i32, isr: &[i32]) -> LeaderAndIsr {
        LeaderAndIsr {
            leader: BrokerId(leader),
            leader_epoch: LeaderEpoch(4),
            isr: BrokerId::list(isr),
            controller_epoch: ControllerEpoch(7),
            recovery: 0,
            before: None,
        }
    }

    #[test]
    fn broker_that_may_have_lost_records_yields_to_other_isr_members() {
        let next = |leader, isr: &[i32]| {
            let next = state_without_broker(BrokerId(1), &state(leader, isr), LeaderEpoch(4))?;
            assert_eq!(
                (next.leader_epoch, next.controller_epoch),
                (LeaderEpoch(5), ControllerEpoch(7))
            );
            Some((next.leader.get(), BrokerId::numbers(&next.isr)))
        };
        assert_eq!(next(1, &[1, 2, 3]), Some((-1, vec![2, 3])));
        assert_eq!(next(2, &[1, 2]), Some((2, vec![2])));
        assert_eq!(next(-1, &[3, 1]), Some((-1, vec![3])));
        // the last member is elected again, in a later epoch
        assert_eq!(next(1, &[1]), Some((-1, vec![1])));
        // and that is all
        assert_eq!(next(-1, &[1]), None);
        assert_eq!(next(2, &[2, 3]), None);
    }

    #[test]
    fn recovering_broker_leaves_isr_to_live_replicas() {
        let tp = |partition| TopicPartition::new("t", partition);
        let reason = Reason::Recovers([tp(0)].into());
        let concerns = |partition, isr: &[i32], live: &[&str]| {
            let live: Vec<String> = live.iter().map(ToString::to_string).collect();
            reason.applies_to(
                BrokerId(1),
                &(tp(partition), state(1, isr), PartitionEpoch(0)),
                &live,
            )
        };
        assert!(concerns(0, &[1, 2], &["2", "3"]));
        assert!(!concerns(0, &[1, 2], &["3"]), "it would wait for a dead one");
        assert!(!concerns(0, &[1], &["2"]));
        assert!(!concerns(1, &[1, 2], &["2"]), "its log is ready");
    }

    #[test]
    fn restarted_sole_isr_member_yields_to_live_replica() {
        let alone = LeaderAndIsr {
            before: Some(IsrBefore { leader_epoch: LeaderEpoch(4), isr: BrokerId::list(&[3, 2]) }),
            ..state(1, &[1])
        };
        let next = state_without_broker(BrokerId(1), &alone, LeaderEpoch(3)).unwrap();
        assert_eq!(
            (next.leader, next.isr, next.before),
            (BrokerId::NONE, BrokerId::list(&[3, 2]), None)
        );
        // it has records from that time: the others lack those
        let next = state_without_broker(BrokerId(1), &alone, LeaderEpoch(4)).unwrap();
        assert_eq!((next.leader, &next.isr), (BrokerId::NONE, &alone.isr));
        assert_eq!(state_without_broker(BrokerId(1), &next, LeaderEpoch(4)), None);
        // and the previous members play no part
        assert_eq!(state_without_broker(BrokerId(2), &alone, LeaderEpoch(3)), None);
    }
}
