//! Requests that follow a leader, a coordinator or the controller to another broker (Java: `AdminApiDriver`).

use std::collections::BTreeMap;
use std::time::Duration;

use proto::kafka::{ErrorCode, Request};

use super::AdminError;
use crate::kafka_client::failover::Failover;
use crate::kafka_client::offsets::{self, ByPartition, TopicPartition};
use crate::kafka_client::{CallError, Cluster};

pub const RETRY_INTERVAL: Duration = Duration::from_millis(100);
const LEADER_TIMEOUT: Duration = Duration::from_secs(30);

/// Whether a broker has just given up its role, or has not taken it over yet.
fn is_moving(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::NOT_LEADER_OR_FOLLOWER
            | ErrorCode::OFFSET_NOT_AVAILABLE
            | ErrorCode::NOT_COORDINATOR
            | ErrorCode::COORDINATOR_NOT_AVAILABLE
            | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS
    )
}

/// Whether a partition may soon have a leader that answers.
fn awaits_leader(code: ErrorCode) -> bool {
    is_moving(code)
        || matches!(code, ErrorCode::LEADER_NOT_AVAILABLE | ErrorCode::KAFKA_STORAGE_ERROR)
}

/// The time that is left to wait for a move.
pub struct Patience(pub Duration);

impl Patience {
    /// Returns whether to send a request again after this answer, and pauses before that.
    pub async fn should_retry(&mut self, code: ErrorCode) -> bool {
        is_moving(code) && self.pause().await
    }

    /// Pauses before the next attempt. Returns `false` at once if no time is left.
    pub(super) async fn pause(&mut self) -> bool {
        if self.0.is_zero() {
            return false;
        }
        self.0 = self.0.saturating_sub(RETRY_INTERVAL);
        tokio::time::sleep(RETRY_INTERVAL).await;
        true
    }
}

impl Cluster {
    /// Calls the controller, and the next one when it has moved.
    pub async fn call_controller<R: Request>(
        &mut self,
        request: &R,
        moved: impl Fn(&R::Response) -> bool,
    ) -> Result<R::Response, CallError> {
        for _ in 0..5 {
            let response = self.connect_controller().await?.call(request).await?;
            if !moved(&response) {
                return Ok(response);
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
            self.fetch_metadata(Some(&[])).await?;
        }
        self.connect_controller().await?.call(request).await
    }

    /// Sends a request to a group's coordinator, and again while the answer's `error` is retriable.
    pub async fn call_coordinator<R: Request>(
        &mut self,
        group: &str,
        request: &R,
        error: fn(&R::Response) -> Option<ErrorCode>,
    ) -> Result<R::Response, AdminError> {
        let mut patience = Patience(self.retry_timeout);
        loop {
            let response = self.connect_coordinator(group).await?.call(request).await?;
            if !error(&response).is_some_and(ErrorCode::is_retriable) || !patience.pause().await {
                return Ok(response);
            }
        }
    }
}

/// Asks the leaders, and again for the partitions whose leader moves or is being elected.
pub async fn follow_leaders(
    mut asked: BTreeMap<TopicPartition, i64>,
    mut ask: impl AsyncFnMut(&BTreeMap<TopicPartition, i64>) -> Result<ByPartition, CallError>,
) -> Result<ByPartition, CallError> {
    let mut found = ByPartition::new();
    let mut patience = Patience(LEADER_TIMEOUT);
    loop {
        // A failed call may have reached some leaders. Repeating a deletion up to the log's end would delete their newer records.
        found.extend(ask(&asked).await?);
        asked.retain(|name, _| {
            found.get(name).is_some_and(|answer| answer.is_err_and(awaits_leader))
        });
        if asked.is_empty() || !patience.pause().await {
            return Ok(found);
        }
    }
}

/// Returns the offset of each partition at its time.
pub async fn list_offsets(
    cluster: &mut Cluster,
    times: BTreeMap<TopicPartition, i64>,
) -> Result<ByPartition, CallError> {
    follow_leaders(times, async |times| ask_for_offsets(cluster, times).await).await
}

/// Asks the leaders for offsets, and again while one of them cannot be reached.
pub(super) async fn ask_for_offsets(
    cluster: &mut Cluster,
    times: &BTreeMap<TopicPartition, i64>,
) -> Result<ByPartition, CallError> {
    let mut failover = Failover::default();
    loop {
        match offsets::list_offsets(cluster, times, 0).await {
            Err(error) => failover.wait(cluster, error).await?,
            found => return found,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn request_waits_for_the_successor_of_a_dead_leader() {
        let name: TopicPartition = ("t".into(), 0);
        let answer = |result| ByPartition::from([(name.clone(), result)]);
        let mut answers =
            [Ok(answer(Err(ErrorCode::LEADER_NOT_AVAILABLE))), Ok(answer(Ok(7)))].into_iter();
        let asked = BTreeMap::from([(name.clone(), 7)]);
        let found = follow_leaders(asked, async |_| answers.next().unwrap()).await;
        assert_eq!(found.unwrap(), answer(Ok(7)));
    }

    #[tokio::test]
    async fn call_that_may_have_reached_some_leaders_is_not_repeated() {
        let mut answers = [Err(CallError::Closed(String::new()))].into_iter();
        let asked = BTreeMap::from([(("t".into(), 0), -1)]);
        assert!(follow_leaders(asked, async |_| answers.next().unwrap()).await.is_err());
    }
}
