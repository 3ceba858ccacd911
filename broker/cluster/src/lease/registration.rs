//! The steps of the lease in ZooKeeper. All of them read or mark the broker's registration, and its version orders them.

use std::time::Duration;

use broker_common::ids::{BrokerEpoch, BrokerId};
use broker_common::zk::access::{get, retry};
use broker_common::zk::json::{BrokerInfo, LeaseMark};
use broker_common::zk::paths;
use broker_storage::mutants::{self, Mutant};
use proto::zk::ErrorCode;
use proto::zk::stat::Stat;
use proto_client::zk_client::{CreateMode, Error, Op, OwnedAcl, ZkClient};
use proto_runtime::process::pause::pause;
use tracing::info;

/// Result of an attempt to renew the lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Renewal {
    /// with the broker epoch of the registration
    Held(BrokerEpoch),
    /// others may lead this broker's partitions: see [`register_again`]
    Replaced,
    /// a client has deleted the registration
    Missing,
}

/// Renews the lease of broker `id`, this one, and watches its registration. Removes a suspicion by writing `info`.
/// Makes one attempt, since the lease counts from the moment of this call.
pub async fn renew(client: &ZkClient, id: BrokerId, info: &BrokerInfo) -> Result<Renewal, Error> {
    let path = paths::broker_id(id.get());
    client.sync(&path).await?;
    loop {
        let (data, stat) = match client.get_data(&path, true).await {
            Err(e) if e.code() == Some(ErrorCode::NoNode) => return Ok(Renewal::Missing),
            read => read?,
        };
        if stat.ephemeral_owner != client.session().id {
            return Ok(Renewal::Missing);
        }

        let found = BrokerInfo::decode(&data.unwrap_or_default());
        match found.map_or(LeaseMark::Held, |found| found.mark()) {
            LeaseMark::Held => return Ok(Renewal::Held(BrokerEpoch(stat.czxid))),
            LeaseMark::Replaced => return Ok(Renewal::Replaced),
            LeaseMark::Suspected => {}
        }

        match client.set_data(&path, Some(&info.encode()), stat.version).await {
            Ok(_) => info!(
                "Another broker gets no answer from this one, and suspected that it has stopped. This broker keeps its \
                 partitions. Check the network between the brokers"
            ),
            Err(e) if is_conflict(&e) => {}
            Err(e) => return Err(e),
        }
    }
}

/// Exchanges a replaced registration for one with a new broker epoch. It is one step, so that our controller never sees the
/// broker unregistered and elects uncleanly. Java's treats it as a restart. Ours concludes from the unchanged session
/// that the broker was replaced, so call this function for no other reason.
pub async fn register_again(
    client: &ZkClient,
    id: BrokerId,
    info: &BrokerInfo,
) -> Result<(), Error> {
    let path = paths::broker_id(id.get());
    let delete = Op::Delete { path: path.clone(), version: -1 };
    let create = Op::Create {
        path,
        data: Some(info.encode().into()),
        acl: vec![OwnedAcl::OPEN],
        mode: CreateMode::Ephemeral,
        ttl: -1,
    };
    client.multi(&[delete, create]).await.map(drop)
}

/// Marks the registration of another broker as suspected, waits until its lease has ended, and marks it as replaced.
/// Returns `false` if the broker has objected, answers again, or no longer has this registration.
///
/// `required_wait_ms` is that of the [`FailureDetector`](super::FailureDetector), at the moment of each call.
pub async fn replace(
    client: &ZkClient,
    id: BrokerId,
    epoch: BrokerEpoch,
    required_wait_ms: impl Fn() -> Option<u64>,
) -> Result<bool, Error> {
    let path = paths::broker_id(id.get());
    let Some((info, mut stat)) = read(client, &path, epoch).await? else {
        return Ok(false);
    };
    if info.mark() == LeaseMark::Replaced {
        return Ok(true);
    }

    if !mutants::is_active(Mutant::ReplaceWithoutChallenge) {
        if info.mark() == LeaseMark::Held {
            write_mark(client, &path, &info, LeaseMark::Suspected, &stat).await?;
            // another watcher's mark serves as well
            match read(client, &path, epoch).await? {
                Some((now, marked)) if now.mark() != LeaseMark::Held => stat = marked,
                _ => return Ok(false),
            }
        }

        let Some(wait_ms) = required_wait_ms() else {
            return Ok(false);
        };
        pause(Duration::from_millis(wait_ms)).await;
    }

    // the versions of a later registration begin again
    if required_wait_ms().is_some() && read(client, &path, epoch).await?.is_some() {
        write_mark(client, &path, &info, LeaseMark::Replaced, &stat).await?;
    }

    let now = read(client, &path, epoch).await?;
    Ok(now.is_some_and(|(now, _)| now.mark() == LeaseMark::Replaced))
}

/// The registration, if it has this broker epoch and announces a lease.
async fn read(
    client: &ZkClient,
    path: &str,
    epoch: BrokerEpoch,
) -> Result<Option<(BrokerInfo, Stat)>, Error> {
    let node = get(client, path, false).await?;
    let node = node.filter(|(_, stat)| BrokerEpoch(stat.czxid) == epoch);
    let node = node.and_then(|(data, stat)| Some((BrokerInfo::decode(&data).ok()?, stat)));
    Ok(node.filter(|(info, _)| info.lease.is_some()))
}

/// Writes a mark, unless the registration has changed since `read_as`.
async fn write_mark(
    client: &ZkClient,
    path: &str,
    info: &BrokerInfo,
    mark: LeaseMark,
    read_as: &Stat,
) -> Result<(), Error> {
    let data = info.with_mark(mark).encode();
    match retry(|| client.set_data(path, Some(&data), read_as.version)).await {
        Err(e) if !is_conflict(&e) => Err(e),
        _ => Ok(()),
    }
}

fn is_conflict(error: &Error) -> bool {
    matches!(error.code(), Some(ErrorCode::BadVersion | ErrorCode::NoNode))
}
