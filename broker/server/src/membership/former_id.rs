//! A broker that gets another id and keeps its data: `broker.id.former` names the one that it had, and the new one takes its
//! place in everything that ZooKeeper has about replicas. A user of the tutorial begins with broker 0 and then numbers three
//! machines from 1 on. (Java refuses the start, and advises to remove all data.) Each step may be the last before a crash:
//! the next start does what is left. The log directories get their new id after all this, when the broker has registered.
//!
//! **Only partitions whose logs are here are taken over from an ISR of one.** Nothing is taken over from a running broker:
//! the folders are then a copy of its own, without its later writes. They are marked, so that a later start in which that
//! broker is away for a moment doesn't take its place either.

use std::collections::HashSet;
use std::io;
use std::time::Duration;

use broker_common::config::EndPoint;
use broker_common::names::TopicPartition;
use broker_common::zk::access;
use broker_common::zk::json::{Assignment, BrokerInfo, LeaderAndIsr, TopicAssignment};
use broker_common::zk::paths;
use broker_storage::shard::{self, LogDirs};
use proto::zk::ErrorCode;
use proto_client::zk_client::{Error, ZkClient};
use proto_runtime::join_bounded::try_join_bounded;
use tracing::{info, warn};

/// Time for which the registration of a killed broker may remain: Kafka's usual session timeout.
const USUAL_SESSION_TIMEOUT: Duration = Duration::from_secs(18);

/// Gives the places of broker `former` to broker `new`, whose log directories have its data; refuses while either is
/// registered by another broker.
pub(crate) async fn take_over_replicas(
    client: &ZkClient,
    former: i32,
    new: i32,
    log_dirs: &mut LogDirs,
    own: &BrokerInfo,
) -> Result<(), String> {
    if !log_dirs.are_all_online() {
        return Err(
            "a log directory cannot be used, and may have partitions of that broker: repair the disk first".into(),
        );
    }
    if log_dirs.is_outdated_copy_of(former) {
        return Err(outdated_copy_message(former));
    }
    for id in [former, new] {
        match wait_for_its_end(client, id, own).await? {
            None => {}
            Some(at) if id == former => {
                log_dirs.mark_outdated(former).map_err(|e| e.to_string())?;
                return Err(format!(
                    "broker {former} lives{at}: {}",
                    outdated_copy_message(former)
                ));
            }
            Some(at) => {
                return Err(format!(
                    "broker {new} lives{at}: give this broker a broker.id that no other has"
                ));
            }
        }
    }
    let here = log_dirs.partitions().map_err(|e: io::Error| e.to_string())?;
    let topics = access::children(client, paths::TOPICS, false).await;
    let topics = topics.map_err(|e| e.to_string())?;
    let heir = IdSuccessor { former, new, here };
    let replace = topics.iter().map(|topic| heir.replace_in(client, topic));
    let replaced = try_join_bounded(replace.collect()).await;
    let replaced = replaced.map_err(|e| e.to_string())?;
    let count: usize = replaced.into_iter().sum();
    if count > 0 {
        // a controller that is there remembers what it has read: the next one reads everything
        match client.delete(paths::CONTROLLER, -1).await {
            Err(e) if e.code() != Some(ErrorCode::NoNode) => return Err(e.to_string()),
            _ => {}
        }
    }
    info!("broker {new} takes over {count} partitions of broker {former}, which it was before");
    Ok(())
}

fn outdated_copy_message(former: i32) -> String {
    format!(
        "log.dirs are a copy of what broker {former} had, and lack what it has written since. To go on with its data, stop \
         broker {former} for good and copy its log.dirs again; for a new broker, name folders of its own in log.dirs and \
         remove this line"
    )
}

/// Why a start is refused whose log directories have another broker's id.
pub(crate) async fn explain_id_mismatch(
    client: &ZkClient,
    error: shard::StartError,
    own: &BrokerInfo,
) -> String {
    if let shard::StartError::OtherBroker { configured, stored } = error {
        let found = read_registration(client, stored, own).await.ok().flatten();
        if let Some(at) = found.filter(|at| at.lives) {
            return format!(
                "Configured broker.id {configured} doesn't match stored broker.id {stored} in meta.properties, and \
                 broker {stored} lives{}. If that one was started with a wrong broker.id, stop it, and set broker.id={stored} \
                 here: these folders have the records. If log.dirs name its folders or a copy of them, name folders of this \
                 broker's own",
                at.text
            );
        }
    }
    error.to_string()
}

/// Where a broker is registered.
struct Registered {
    /// ` at HOST:PORT`
    text: String,
    /// something answers at an address of its own
    lives: bool,
}

/// `None` where broker `id` is not registered.
async fn read_registration(
    client: &ZkClient,
    id: i32,
    own: &BrokerInfo,
) -> Result<Option<Registered>, Error> {
    let node = access::get(client, &paths::broker_id(id), false).await?;
    let Some((data, _)) = node else {
        return Ok(None);
    };
    let points = BrokerInfo::decode(&data).map_or_else(|_| Vec::new(), |info| info.end_points);
    let text = points.first().map_or_else(String::new, |p| format!(" at {}:{}", p.host, p.port));
    let lives = is_running_elsewhere(&points, own).await;
    Ok(Some(Registered { text, lives }))
}

/// Whether another process than this one answers at one of these addresses.
pub(super) async fn is_running_elsewhere(points: &[EndPoint], own: &BrokerInfo) -> bool {
    let is_own = |point: &EndPoint| {
        let mut own = own.end_points.iter();
        own.any(|own| (&own.host, own.port) == (&point.host, point.port))
    };
    let mut lives = false;
    for point in points.iter().filter(|point| !is_own(point)) {
        let Ok(addresses) = proto_runtime::net::resolver::look_up(&point.host, point.port).await
        else {
            continue;
        };
        let connect = tokio::net::TcpStream::connect(&addresses[..]);
        let answer = tokio::time::timeout(Duration::from_secs(1), connect).await;
        lives |= answer.is_ok_and(|stream| stream.is_ok());
    }
    lives
}

/// Where the broker is, if it lives.
async fn wait_for_its_end(
    client: &ZkClient,
    id: i32,
    own: &BrokerInfo,
) -> Result<Option<String>, String> {
    const POLL_INTERVAL: Duration = Duration::from_millis(250);
    let mut waited = Duration::ZERO;
    loop {
        let found = read_registration(client, id, own).await;
        let Some(found) = found.map_err(|e| e.to_string())? else {
            return Ok(None);
        };
        if found.lives || waited >= USUAL_SESSION_TIMEOUT {
            return Ok(Some(found.text));
        }
        if waited.is_zero() {
            warn!(
                "broker {id} is registered{}; waiting for its ZooKeeper session to end",
                found.text
            );
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        waited += POLL_INTERVAL;
    }
}

/// A broker with another id than before.
struct IdSuccessor {
    former: i32,
    new: i32,
    /// its logs
    here: HashSet<TopicPartition>,
}

impl IdSuccessor {
    /// Replaces the former id in one topic, and returns the number of its partitions.
    async fn replace_in(&self, client: &ZkClient, topic: &str) -> Result<usize, Error> {
        let (former, new) = (self.former, self.new);
        let path = paths::topic(topic);
        let partitions = loop {
            let Some((data, stat)) = access::get(client, &path, false).await? else {
                return Ok(0);
            };
            let Ok(mut znode) = TopicAssignment::decode(&data) else {
                return Ok(0);
            };
            let mut had = Vec::new();
            for (index, assignment) in &mut znode.partitions {
                if assignment.replicas.contains(&former)
                    && self.is_lost(client, topic, *index).await?
                {
                    continue;
                }
                if replace_assigned(assignment, former, new) {
                    had.push(*index);
                }
            }
            // the states of a start that was interrupted here may be left
            let all: Vec<i32> = znode.partitions.keys().copied().collect();
            if had.is_empty() {
                break all;
            }
            let data = znode.encode();
            match client.set_data(&path, Some(&data), stat.version).await {
                Ok(_) => break all,
                Err(e) if e.is_connection_loss() || e.code() == Some(ErrorCode::BadVersion) => {}
                Err(e) => return Err(e),
            }
        };
        let mut count = 0;
        for index in partitions {
            count += usize::from(self.replace_state(client, topic, index).await?);
        }
        Ok(count)
    }

    /// Whether only the former broker has the partition's records, and they are not here: that one may come back.
    async fn is_lost(&self, client: &ZkClient, topic: &str, index: i32) -> Result<bool, Error> {
        let partition = TopicPartition::new(topic, index);
        if self.here.contains(&partition) {
            return Ok(false);
        }
        let node = access::get(client, &paths::partition_state(topic, index), false).await?;
        let state = node.and_then(|(data, _)| LeaderAndIsr::decode(&data).ok());
        let is_lost = state.is_some_and(|state| state.isr == [self.former]);
        if is_lost {
            warn!(
                "{partition} stays with broker {}: log.dirs do not have its log, and no other broker has its records",
                self.former
            );
        }
        Ok(is_lost)
    }

    async fn replace_state(
        &self,
        client: &ZkClient,
        topic: &str,
        index: i32,
    ) -> Result<bool, Error> {
        let path = paths::partition_state(topic, index);
        let has_log = self.here.contains(&TopicPartition::new(topic, index));
        loop {
            let Some((data, stat)) = access::get(client, &path, false).await? else {
                return Ok(false);
            };
            let mut state = match LeaderAndIsr::decode(&data) {
                Ok(state) => state,
                Err(e) => {
                    warn!("state of {}: {e}", TopicPartition::new(topic, index));
                    return Ok(false);
                }
            };
            if !replace_in_state(&mut state, self.former, self.new, has_log) {
                return Ok(false);
            }
            let data = state.encode();
            match client.set_data(&path, Some(&data), stat.version).await {
                Ok(_) => return Ok(true),
                Err(e) if e.is_connection_loss() || e.code() == Some(ErrorCode::BadVersion) => {}
                Err(e) => return Err(e),
            }
        }
    }
}

/// Whether there was anything to replace.
fn replace_id(ids: &mut Vec<i32>, former: i32, new: i32) -> bool {
    let Some(at) = ids.iter().position(|id| *id == former) else {
        return false;
    };
    if ids.contains(&new) {
        ids.remove(at);
    } else {
        ids[at] = new;
    }
    true
}

fn replace_assigned(assignment: &mut Assignment, former: i32, new: i32) -> bool {
    let had = replace_id(&mut assignment.replicas, former, new);
    replace_id(&mut assignment.adding, former, new);
    replace_id(&mut assignment.removing, former, new);
    had
}

/// Puts the new id in the former id's place in the ISR, if it has the log. It leads only once the controller elects it.
fn replace_in_state(state: &mut LeaderAndIsr, former: i32, new: i32, has_log: bool) -> bool {
    if !has_log && state.isr == [former] {
        return false;
    }
    let led = state.leader == former;
    if led {
        state.leader = -1;
    }
    if let Some(before) = &mut state.before {
        replace_id(&mut before.isr, former, new);
    }
    if has_log {
        return replace_id(&mut state.isr, former, new) || led;
    }
    let in_sync = state.isr.len();
    state.isr.retain(|id| *id != former);
    state.isr.len() < in_sync || led
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker_common::ids::{ControllerEpoch, LeaderEpoch};

    #[test]
    fn the_new_id_has_the_places_of_the_former() {
        let mut assignment =
            Assignment { replicas: vec![2, 0, 3], adding: vec![3], removing: vec![0] };
        assert!(replace_assigned(&mut assignment, 0, 1));
        let wanted = Assignment { replicas: vec![2, 1, 3], adding: vec![3], removing: vec![1] };
        assert_eq!(assignment, wanted);
        assert!(!replace_assigned(&mut assignment, 0, 1), "once is enough");
        let mut both = vec![1, 0];
        assert!(replace_id(&mut both, 0, 1));
        assert_eq!(both, [1], "no broker has a replica twice");
        let mut state = LeaderAndIsr {
            leader: 0,
            leader_epoch: LeaderEpoch(5),
            isr: vec![0, 2],
            controller_epoch: ControllerEpoch(1),
            recovery: 0,
            before: None,
            reports: Default::default(),
        };
        let mut without_log = state.clone();
        assert!(replace_in_state(&mut without_log, 0, 1, false));
        assert_eq!((without_log.leader, &without_log.isr[..]), (-1, &[2][..]));
        let mut alone = LeaderAndIsr { isr: vec![0], ..state.clone() };
        assert!(!replace_in_state(&mut alone, 0, 1, false));
        assert!(replace_in_state(&mut state, 0, 1, true));
        assert_eq!((state.leader, state.isr.as_slice()), (-1, &[1, 2][..]));
        assert!(!replace_in_state(&mut state, 0, 1, true));
    }
}
