//! The election of the controller in ZooKeeper. The broker that creates /controller and increments /controller_epoch in one
//! step wins. Mirrors KafkaController.elect and KafkaZkClient.registerControllerAndIncrementControllerEpoch.

use broker_cluster::controller::driver::ControlLoss;
use broker_common::ids::{BrokerId, ControllerEpoch};
use broker_common::zk::{access, json, paths};
use proto::kafka::extensions::znodes::ELECTION_MARK;
use proto::zk::ErrorCode;
use proto_client::zk_client::{CreateMode, Error, Op, OwnedAcl, ZkClient};
use proto_status::history::{self, Event, Kind};
use tracing::info;

use super::controller_watch::DeadController;

/// The result of an election.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ElectionResult {
    /// another broker is the controller
    Elsewhere,
    Here {
        epoch: ControllerEpoch,
        /// of the znode /controller_epoch, by which this controller's writes are fenced
        epoch_version: i32,
    },
}

/// Competes for /controller, watching it in any case. If the `dead` controller still owns the znode, it is replaced.
pub async fn try_become_controller(
    client: &ZkClient,
    id: BrokerId,
    now_ms: i64,
    dead: Option<DeadController>,
) -> Result<ElectionResult, ControlLoss> {
    loop {
        let incumbent = access::retry(|| client.exists(paths::CONTROLLER, true)).await?;
        let mut claim = Vec::new();
        match incumbent {
            None => {}
            Some(stat) if dead.is_some_and(|dead| dead.session == stat.ephemeral_owner) => {
                claim.push(Op::Delete { path: paths::CONTROLLER.into(), version: stat.version });
            }
            Some(stat) if stat.ephemeral_owner != client.session().id => {
                return Ok(ElectionResult::Elsewhere);
            }
            Some(stat) => {
                // ours from before a resignation: begin with a new epoch
                match client.delete(paths::CONTROLLER, stat.version).await {
                    Err(e) if !e.is_connection_loss() && e.code() != Some(ErrorCode::NoNode) => {
                        return Err(e.into());
                    }
                    _ => continue,
                }
            }
        }

        // 0 is never an epoch: the first controller has 1
        access::create_all(client, paths::CONTROLLER_EPOCH, Some(b"0")).await?;
        let Some((data, stat)) = access::get(client, paths::CONTROLLER_EPOCH, false).await? else {
            continue;
        };

        // A successor's /controller has the same version as the dead one's. Only the epoch fences the deletion, so the
        // dead one must still be there after the epoch was read.
        if let Some(dead) = incumbent {
            let again = access::retry(|| client.exists(paths::CONTROLLER, true)).await?;
            if again.is_none_or(|again| again.czxid != dead.czxid) {
                continue;
            }
        }

        let text = String::from_utf8_lossy(&data);
        let last: Option<i32> = text.trim().parse().ok();
        let Some(epoch) = last.and_then(|last| last.checked_add(1)).map(ControllerEpoch) else {
            return Err(ControlLoss::NoEpoch(text.into_owned()));
        };

        claim.extend(claim_ops(id, now_ms, epoch, stat.version));
        match client.multi(&claim).await {
            Ok(_) => {}
            Err(Error::Multi {
                code: ErrorCode::NodeExists | ErrorCode::BadVersion | ErrorCode::NoNode,
                ..
            }) => continue,
            Err(e) if e.is_connection_loss() => continue,
            Err(e) => return Err(e.into()),
        }

        // in the words that alerts look for
        info!(
            target: super::CONTROLLER,
            "[Controller id={id}] elected, epoch {epoch}: {id} successfully elected as the controller. Epoch incremented to \
             {epoch} and epoch zk version is now {}",
            stat.version + 1
        );
        return Ok(ElectionResult::Here { epoch, epoch_version: stat.version + 1 });
    }
}

/// Returns the operations that create /controller and write `epoch`, if /controller_epoch still has `version`.
fn claim_ops(id: BrokerId, now_ms: i64, epoch: ControllerEpoch, version: i32) -> [Op; 4] {
    [
        Op::Create {
            path: paths::CONTROLLER.into(),
            data: Some(json::encode_controller(id.get(), now_ms).into()),
            acl: vec![OwnedAcl::OPEN],
            mode: CreateMode::Ephemeral,
            ttl: -1,
        },
        Op::SetData {
            path: paths::CONTROLLER_EPOCH.into(),
            data: Some(epoch.to_string().into_bytes().into()),
            version,
        },
        // These two keep the lists of eligible replicas valid: see `OtherControllers`.
        Op::Create {
            path: ELECTION_MARK.into(),
            data: None,
            acl: vec![OwnedAcl::OPEN],
            mode: CreateMode::Persistent,
            ttl: -1,
        },
        Op::Delete { path: ELECTION_MARK.into(), version: -1 },
    ]
}

/// Records why broker `id` was elected. `former`: the last controller that it knew.
pub(super) async fn record_election(
    client: &ZkClient,
    id: BrokerId,
    epoch: ControllerEpoch,
    former: Option<BrokerId>,
    dead: Option<DeadController>,
) {
    let why = match (dead, former) {
        (Some(dead), _) => format!(
            "the previous one, broker {}, died (it refused connections or was silent, and its lease ended)",
            dead.id
        ),
        (None, None) => "the cluster had none when this broker joined".to_owned(),
        (None, Some(former)) if former == id => {
            "it was the controller before, and had resigned or lost its ZooKeeper session, or /controller was deleted".to_owned()
        }
        (None, Some(former)) => {
            let what = match client.exists(&paths::broker_id(former.get()), false).await {
                Ok(None) => "stopped or lost its ZooKeeper session",
                _ => "lost /controller: a client deleted it, or that broker resigned or restarted",
            };
            format!("the previous one, broker {former}, {what} (zkWhy.sh --znode /controller has the reason)")
        }
    };
    let sentence = format!("Broker {id} became the controller in epoch {epoch}: {why}.");
    history::record(Event::new(Kind::Controller, &sentence));
}

/// Records that this broker has lost its session, and with it its registration and any controllership.
pub(super) fn record_expiry(session: i64) {
    let sentence = format!(
        "The ZooKeeper session of this broker expired, so it registers again (zkWhy.sh --session 0x{session:x} has the reason)."
    );
    history::record(Event::new(Kind::Broker, &sentence).with_session(session));
}
