//! Renews this broker's lease in ZooKeeper, and asks the other brokers for vouches when that fails.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;

use broker_cluster::lease::{self, Lease, Renewal};
use broker_common::ids::{BrokerEpoch, BrokerId};
use broker_common::zk::json::BrokerInfo;
use broker_service::service::leadership::Leadership;
use broker_service::service::leadership::shared_lease::SharedLease;
use broker_storage::metadata::OFFSETS_TOPIC;
use broker_storage::mutants::{self, Mutant};
use proto_client::zk_client::ZkClient;
use proto_runtime::process::pause::pause;
use proto_status::history::{self, Event, Kind};
use tracing::{info, warn};

use super::session::Inbox;

/// Wait after a renewal has failed.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// Interval of the requests for a vouch.
const ASK_INTERVAL: Duration = Duration::from_millis(400);

/// The broker whose lease is kept, which is a real or a simulated one.
pub trait Holder {
    /// A task that ends when it is dropped.
    type Task;

    fn leadership(&self) -> &Leadership;

    /// The epoch of this broker's registration.
    fn epoch(&self) -> BrokerEpoch;

    fn set_epoch(&self, epoch: BrokerEpoch);

    /// Starts a task that runs [`ask_for_vouches`].
    fn start_asking(&self, peer: BrokerId) -> Self::Task;

    /// Lets this much time not count for the timeouts of the members of groups.
    fn stop_clock_of_groups(&self, time: Duration);
}

/// A connection over which this broker asks another one for vouches.
pub trait Voucher {
    /// Returns the ids in that broker's answer to Metadata, or `None` if the connection has ended.
    fn list_brokers(&mut self) -> impl Future<Output = Option<Vec<i32>>>;
}

/// Starts the lease of a registration that was sent at `sent_ms`, or extends it.
pub fn record_renewal(lease: &SharedLease, client: &ZkClient, sent_ms: u64) {
    let session_ms = u64::try_from(client.session_timeout().as_millis()).unwrap_or(u64::MAX);
    lease.with(|lease, now_ms| {
        lease.on_renewed(sent_ms, session_ms);
        lease.on_connected(now_ms);
    });
    lease.wake_requests();
}

pub fn record_loss(holder: &impl Holder) {
    let epoch = holder.epoch();
    let lease = &holder.leadership().lease;
    lease.with(|lease, _| lease.on_registration_lost(epoch));
    lease.wake_requests();
}

/// Keeps the lease of one session. `info`: this broker's registration.
pub async fn keep(
    holder: &impl Holder,
    client: &ZkClient,
    info: &BrokerInfo,
    inbox: &Inbox,
) -> Infallible {
    if info.lease.is_none() {
        std::future::pending::<()>().await;
    }
    tokio::select! {
        biased;
        never = renew(holder, client, info, inbox) => never,
        never = collect_vouches(holder, client) => never,
    }
}

async fn renew(
    holder: &impl Holder,
    client: &ZkClient,
    info: &BrokerInfo,
    inbox: &Inbox,
) -> Infallible {
    let leadership = holder.leadership();
    let id = BrokerId(leadership.id);
    let mut shortened = leadership.lease.watch_shortened();
    let mut is_missing = false;
    loop {
        let sent_ms = leadership.lease.now_ms();
        match lease::renew(client, id, info).await {
            Ok(Renewal::Held(epoch)) => {
                holder.set_epoch(epoch);
                record_renewal(&leadership.lease, client, sent_ms);
            }
            Ok(Renewal::Replaced) if mutants::is_active(Mutant::RenewWhileReplaced) => {
                record_renewal(&leadership.lease, client, sent_ms);
            }
            Ok(Renewal::Replaced) => {
                record_loss(holder);
                match lease::register_again(client, id, info).await {
                    Ok(()) => report_replacement(),
                    Err(_) => pause(RETRY_BACKOFF).await,
                }
                continue;
            }
            Ok(Renewal::Missing) => {
                record_loss(holder);
                if !std::mem::replace(&mut is_missing, true) {
                    warn!(
                        "A client has deleted the registration of this broker in ZooKeeper, so others take over its \
                         partitions. Restart this broker to register it again"
                    );
                }
            }
            Err(_) => {
                pause(RETRY_BACKOFF).await;
                continue;
            }
        }

        let interval_ms = leadership.lease.with(|lease, now| lease.renew_interval_ms(now));
        tokio::select! {
            biased;
            () = pause(Duration::from_millis(interval_ms)) => {}
            () = inbox.wait_for_registration_change() => {}
            _ = shortened.changed() => {}
        }
    }
}

fn report_replacement() {
    let sentence =
        "This broker was replaced while it was paused or cut off, and has registered again.";
    warn!("{sentence}");
    history::record(Event::new(Kind::Broker, sentence));
}

/// Asks each other broker for vouches while the lease is about to end, or has ended.
async fn collect_vouches(holder: &impl Holder, client: &ZkClient) -> Infallible {
    let leadership = holder.leadership();
    let mut shortened = leadership.lease.watch_shortened();
    let due_in_ms = || {
        let lease = &leadership.lease;
        lease.with(|lease, now| lease.vouches_due_ms(now).saturating_sub(now))
    };
    loop {
        let wait_ms = due_in_ms();
        if wait_ms > 0 {
            // a lease that waits for the controller names no time
            let longest_ms = leadership.lease.with(|lease, now| lease.renew_interval_ms(now));
            tokio::select! {
                biased;
                () = pause(Duration::from_millis(wait_ms.min(longest_ms))) => {}
                _ = shortened.changed() => {}
            }
            continue;
        }

        let mut asked = BTreeSet::from([leadership.id]);
        let mut tasks = Vec::new();
        let mut has_ended = false;
        while due_in_ms() == 0 {
            let image = leadership.metadata.load_full();
            for peer in image.nodes.keys().filter(|peer| asked.insert(**peer)) {
                tasks.push(holder.start_asking(BrokerId(*peer)));
            }

            if !leadership.lease.is_valid() && !std::mem::replace(&mut has_ended, true) {
                warn!(
                    "The lease of this broker has ended, since ZooKeeper does not answer in time. Requests wait for it, \
                     unless this broker reaches all other replicas in sync"
                );
            }

            let is_connected = client.state().is_connected();
            if is_connected {
                leadership.lease.with(Lease::on_connected);
            }

            // A member must not time out while its heartbeat waits behind slow syncs. Without ZooKeeper, the network may be
            // down. Clients then give up their ids, and their groups would wait for members that were kept.
            let heartbeats_wait =
                leadership.lease.is_renewal_late() && !leadership.may_coordinate(OFFSETS_TOPIC);
            if is_connected && heartbeats_wait {
                holder.stop_clock_of_groups(RETRY_BACKOFF);
            }

            pause(RETRY_BACKOFF).await;
            leadership.lease.wake_requests();
        }

        if has_ended && leadership.lease.is_valid() {
            info!("The lease of this broker is renewed");
        }
    }
}

/// Asks one broker for vouches, over the connections that `connect` makes.
pub async fn ask_for_vouches<V: Voucher, F: Future<Output = Option<V>>>(
    leadership: &Leadership,
    peer: BrokerId,
    connect: impl Fn() -> F,
) {
    loop {
        // a broker that cannot be asked gives no vouch
        if let Some(voucher) = connect().await {
            ask_over_one_connection(leadership, peer, voucher).await;
        }
        pause(ASK_INTERVAL).await;
    }
}

async fn ask_over_one_connection(
    leadership: &Leadership,
    peer: BrokerId,
    mut voucher: impl Voucher,
) {
    let lease = &leadership.lease;
    loop {
        let sent_ms = lease.now_ms();
        let Some(brokers) = voucher.list_brokers().await else { return };
        if brokers.contains(&leadership.id) {
            lease.with(|lease, _| lease.on_vouch(peer, sent_ms));
        } else if !brokers.is_empty() {
            lease.with(|lease, _| lease.on_vouch_denied(peer));
        }
        lease.wake_requests();
        pause(ASK_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use broker_common::clock::Clock;

    use super::*;

    /// A broker that gives these answers, and then closes the connection.
    impl Voucher for std::vec::IntoIter<Vec<i32>> {
        async fn list_brokers(&mut self) -> Option<Vec<i32>> {
            self.next()
        }
    }

    #[tokio::test]
    async fn broker_without_metadata_denies_no_vouch() {
        let leadership = Leadership {
            id: 1,
            lease: Arc::new(SharedLease::new(0, Clock::manual(Arc::default()))),
            metadata: Arc::default(),
            min_isr: Box::new(|_| 1),
        };
        let peer = BrokerId(2);
        leadership.lease.with(|lease, now_ms| {
            lease.on_renewed(now_ms, 18_000);
            lease.on_vouch(peer, now_ms);
        });

        for (listed, is_denial) in [(vec![], false), (vec![2], true)] {
            ask_over_one_connection(&leadership, peer, vec![listed].into_iter()).await;
            let may_be_renewed = leadership.lease.with(|lease, now| lease.may_be_renewed(now));
            assert_eq!(may_be_renewed, !is_denial);
        }
    }
}
