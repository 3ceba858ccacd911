//! Renews this broker's lease in ZooKeeper, and asks the other brokers for vouches when that fails.
#![allow(
    clippy::disallowed_methods,
    reason = "a driver: it times the renewals and starts the tasks that ask"
)]

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use broker_cluster::dial::{Timeouts, Unreachable};
use broker_cluster::lease::{self, Lease, Renewal};
use broker_cluster::replication::fetcher::dial_peer;
use broker_common::ids::BrokerId;
use broker_common::zk::json::BrokerInfo;
use broker_service::service::Broker;
use broker_storage::metadata::OFFSETS_TOPIC;
use proto::kafka::extensions::VOUCH_CLIENT_PREFIX;
use proto::kafka::messages::metadata::MetadataRequest;
use proto_client::zk_client::ZkClient;
use proto_status::history::{self, Event, Kind};
use tokio::task::JoinSet;
use tokio::time::sleep;
use tracing::{info, warn};

use super::session::Inbox;

/// Wait after a renewal has failed.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// Interval of the requests for a vouch.
const ASK_INTERVAL: Duration = Duration::from_millis(400);

/// Timeout of such a request: a later answer has expired.
const ASK_TIMEOUT: Duration = Duration::from_secs(2);

/// Starts the lease of a registration that was sent at `sent_ms`, or extends it.
pub(super) fn record_renewal(broker: &Broker, client: &ZkClient, sent_ms: u64) {
    let session_ms = u64::try_from(client.session_timeout().as_millis()).unwrap_or(u64::MAX);
    broker.lease.with(|lease, now_ms| {
        lease.on_renewed(sent_ms, session_ms);
        lease.on_connected(now_ms);
    });
    broker.lease.wake_requests();
}

pub(super) fn record_loss(broker: &Broker) {
    let epoch = broker.cluster.epoch();
    broker.lease.with(|lease, _| lease.on_registration_lost(epoch));
    broker.lease.wake_requests();
}

/// Keeps the lease of one session. `info`: this broker's registration.
pub(super) async fn keep(
    broker: &Arc<Broker>,
    client: &ZkClient,
    info: &BrokerInfo,
    inbox: &Inbox,
) -> Infallible {
    if info.lease.is_none() {
        return std::future::pending().await;
    }
    tokio::select! {
        never = renew(broker, client, info, inbox) => never,
        never = collect_vouches(broker, client) => never,
    }
}

async fn renew(broker: &Broker, client: &ZkClient, info: &BrokerInfo, inbox: &Inbox) -> Infallible {
    let mut shortened = broker.lease.watch_shortened();
    let mut is_missing = false;
    loop {
        let sent_ms = broker.lease.now_ms();
        match lease::renew(client, BrokerId(broker.id), info).await {
            Ok(Renewal::Held(epoch)) => {
                broker.cluster.set_epoch(epoch);
                record_renewal(broker, client, sent_ms);
            }
            Ok(Renewal::Replaced) => {
                record_loss(broker);
                match lease::register_again(client, BrokerId(broker.id), info).await {
                    Ok(()) => report_replacement(),
                    Err(_) => sleep(RETRY_BACKOFF).await,
                }
                continue;
            }
            Ok(Renewal::Missing) => {
                record_loss(broker);
                if !std::mem::replace(&mut is_missing, true) {
                    warn!(
                        "A client has deleted the registration of this broker in ZooKeeper, so others take over its \
                         partitions. Restart this broker to register it again"
                    );
                }
            }
            Err(_) => {
                sleep(RETRY_BACKOFF).await;
                continue;
            }
        }

        let interval_ms = broker.lease.with(|lease, now| lease.renew_interval_ms(now));
        tokio::select! {
            () = sleep(Duration::from_millis(interval_ms)) => {}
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
async fn collect_vouches(broker: &Arc<Broker>, client: &ZkClient) -> Infallible {
    let mut shortened = broker.lease.watch_shortened();
    let due_in_ms = || {
        let lease = &broker.lease;
        lease.with(|lease, now| lease.vouches_due_ms(now).saturating_sub(now))
    };
    loop {
        let wait_ms = due_in_ms();
        if wait_ms > 0 {
            // a lease that waits for the controller names no time
            let longest_ms = broker.lease.with(|lease, now| lease.renew_interval_ms(now));
            tokio::select! {
                () = sleep(Duration::from_millis(wait_ms.min(longest_ms))) => {}
                _ = shortened.changed() => {}
            }
            continue;
        }

        let mut asked = BTreeSet::from([broker.id]);
        let mut tasks = JoinSet::new();
        let mut has_ended = false;
        while due_in_ms() == 0 {
            let image = broker.metadata.load_full();
            for peer in image.nodes.keys().filter(|peer| asked.insert(**peer)) {
                tasks.spawn(ask_for_vouches(broker.clone(), BrokerId(*peer)));
            }

            if !broker.lease.is_valid() && !std::mem::replace(&mut has_ended, true) {
                warn!(
                    "The lease of this broker has ended, since ZooKeeper does not answer in time. Requests wait for it, \
                     unless this broker reaches all other replicas in sync"
                );
            }

            let is_connected = client.state().is_connected();
            if is_connected {
                broker.lease.with(Lease::on_connected);
            }

            // A member must not time out while its heartbeat waits behind slow syncs. Without ZooKeeper, the network may be
            // down. Clients then give up their ids, and their groups would wait for members that were kept.
            let heartbeats_wait =
                broker.lease.is_renewal_late() && !broker.leadership.may_coordinate(OFFSETS_TOPIC);
            if is_connected && heartbeats_wait {
                if let Some(groups) = broker.coordinators.groups.get() {
                    groups.stop_clock_for(RETRY_BACKOFF);
                }
            }

            sleep(RETRY_BACKOFF).await;
            broker.lease.wake_requests();
        }

        if has_ended && broker.lease.is_valid() {
            info!("The lease of this broker is renewed");
        }
    }
}

async fn ask_for_vouches(broker: Arc<Broker>, peer: BrokerId) {
    loop {
        // a broker that cannot be asked gives no vouch
        let _ = ask_over_one_connection(&broker, peer).await;
        sleep(ASK_INTERVAL).await;
    }
}

async fn ask_over_one_connection(broker: &Broker, peer: BrokerId) -> Result<(), Unreachable> {
    let client_id = format!("{VOUCH_CLIENT_PREFIX}{}", broker.id);
    let connection =
        dial_peer(&*broker.cluster, peer, &client_id, Timeouts::of(ASK_TIMEOUT)).await?;
    let request = MetadataRequest { topics: Some(Vec::new()), ..MetadataRequest::default() };
    loop {
        let sent_ms = broker.lease.now_ms();
        let answer = connection.call(&request).await?;
        if answer.brokers.iter().any(|one| one.node_id == broker.id) {
            broker.lease.with(|lease, _| lease.on_vouch(peer, sent_ms));
        } else if !answer.brokers.is_empty() {
            broker.lease.with(|lease, _| lease.on_vouch_denied(peer));
        }
        broker.lease.wake_requests();
        sleep(ASK_INTERVAL).await;
    }
}
