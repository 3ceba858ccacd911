//! Makes a change of the cluster visible on all running brokers, before its admin request is answered.
//!
//! Each change is a write to ZooKeeper. It reaches a broker through a watch, or through the controller's queue. So a broker has
//! caught up when it has handled all watches that precede a sync, and has taken all requests that the controller has queued.
//!
//! The change is durable before the wait begins, so the wait has no error. A broker that exceeds a time limit is *late*: no
//! request waits for it again until that step has ended.
#![allow(clippy::disallowed_methods, reason = "a driver: a late step continues as a task")]

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use broker_cluster::controller::request::{ControllerRequest, QueueMarks};
use broker_common::extensions::Extension;
use broker_common::ids::BrokerId;
use broker_storage::threads::spawn_task;
use proto::kafka::messages::api_versions::ApiVersionsRequest;
use proto_runtime::sync::Mutex;
use tokio::sync::oneshot;
use tokio::task::{AbortHandle, JoinSet};

use super::{ClusterView, Connections};

/// Time for another broker to read the changes. A frozen broker delays one request by this time.
const ANSWER_LIMIT: Duration = Duration::from_secs(1);

/// Time for a broker that is known to run. It may have to create or delete many logs.
const WORK_LIMIT: Duration = Duration::from_secs(5);

/// The state that the waits of all admin requests share.
pub(super) struct CatchUp {
    connections: Connections,
    /// The last step of each broker that has exceeded its limit.
    late: Mutex<HashMap<i32, AbortHandle>>,
}

impl CatchUp {
    pub(super) fn new() -> Self {
        Self { connections: Connections::new("catch-up"), late: Mutex::default() }
    }

    /// Runs a step that depends on broker `id`. Returns `None` if the step fails, or the broker is late.
    async fn run_step<T: Send + 'static>(
        &self,
        id: i32,
        limit: Duration,
        step: impl Future<Output = Option<T>> + Send + 'static,
    ) -> Option<T> {
        if self.late.lock().get(&id).is_some_and(|step| !step.is_finished()) {
            return None;
        }

        let mut task = spawn_task(step);
        let Ok(ended) = tokio::time::timeout(limit, &mut task).await else {
            self.late.lock().insert(id, task.abort_handle());
            return None;
        };
        ended.ok()?
    }
}

/// Waits until all running brokers have applied the changes that this broker has written.
pub async fn wait_for_cluster(cluster: &Arc<ClusterView>) {
    let run_own_step =
        || cluster.catch_up.run_step(cluster.id, WORK_LIMIT, apply_fired_watches(cluster.clone()));
    let mut marks = run_own_step().await.unwrap_or_default();
    let is_controller = !marks.is_empty();

    let mut waits = JoinSet::new();
    for id in cluster.metadata.load_full().nodes.keys() {
        waits.spawn(wait_for_broker(cluster.clone(), *id, marks.remove(&BrokerId(*id))));
    }
    while waits.join_next().await.is_some() {}

    // The controller acts on the brokers' answers. That ends a deletion, and frees the topic's name.
    if is_controller {
        run_own_step().await;
    }
}

async fn wait_for_broker(
    cluster: Arc<ClusterView>,
    id: i32,
    mark: Option<oneshot::Receiver<()>>,
) -> Option<()> {
    if id != cluster.id {
        cluster.catch_up.run_step(id, ANSWER_LIMIT, ask_to_catch_up(cluster.clone(), id)).await?;
    }
    let mark = mark?;
    cluster.catch_up.run_step(id, WORK_LIMIT, async { mark.await.ok() }).await
}

/// Apache's broker ignores the tag and answers at once, which still shows that it runs.
async fn ask_to_catch_up(cluster: Arc<ClusterView>, id: i32) -> Option<()> {
    let connection = cluster.catch_up.connections.get_or_connect(&cluster, id).await.ok()?;
    let request = ApiVersionsRequest {
        client_software_name: "broker".into(),
        client_software_version: env!("CARGO_PKG_VERSION").into(),
        unknown_tags: Extension::CatchUp.to_flag(true),
    };
    connection.call(&request).await.ok().map(drop)
}

/// Applies the changes that other brokers have written.
pub async fn catch_up(cluster: &Arc<ClusterView>) {
    let Ok(client) = cluster.zk.client() else { return };
    if cluster.zk.is_connected() && client.sync("/").await.is_ok() {
        apply_fired_watches(cluster.clone()).await;
    }
}

/// Waits until this broker has handled the watches that have fired, and its logs have their settings.
async fn apply_fired_watches(cluster: Arc<ClusterView>) -> Option<QueueMarks> {
    let (answer, answered) = oneshot::channel();
    cluster.membership.send(ControllerRequest::CatchUp { answer }).await.ok()?;
    let marks = answered.await.ok()?;
    cluster.settings.stored.wait_for_log_updates().await;
    Some(marks)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn late_broker_is_skipped_until_its_step_has_ended() {
        let state = CatchUp::new();
        let run_quick_step = |id| state.run_step(id, WORK_LIMIT, async { Some(()) });
        let (thaw, thawed) = oneshot::channel::<()>();
        assert_eq!(state.run_step(1, Duration::ZERO, async { thawed.await.ok() }).await, None);
        assert_eq!(run_quick_step(1).await, None);

        drop(thaw);
        assert_eq!(run_quick_step(2).await, Some(()));
        assert_eq!(run_quick_step(1).await, Some(()));
    }
}
