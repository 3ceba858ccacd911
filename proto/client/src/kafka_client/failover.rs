//! A tool's wait for the successor of a broker that has gone. Metadata names that broker until its session has ended.

use std::time::Duration;

use proto::kafka::ApiKey;
use tokio::time::{Instant, sleep};

use super::{CallError, Cluster};

const POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Default)]
pub(super) struct Failover {
    since: Option<Instant>,
}

impl Failover {
    /// Pauses and refreshes the metadata, so that the caller can try again. Returns `error` if the request may have been sent,
    /// if no other broker could take over, or if the time is up.
    pub(super) async fn wait(
        &mut self,
        cluster: &mut Cluster,
        error: CallError,
    ) -> Result<(), CallError> {
        let is_unreachable = matches!(
            error,
            CallError::Down { .. }
                | CallError::Advertised { .. }
                | CallError::Connect { .. }
                | CallError::Timeout { api: ApiKey::ApiVersions, .. }
        );
        let waited = self.since.map_or(Duration::ZERO, |since| since.elapsed());
        if !is_unreachable || waited >= cluster.retry_timeout {
            return Err(error);
        }

        let known_brokers = cluster.brokers().len();
        sleep(POLL_INTERVAL).await;
        let refreshed = Box::pin(cluster.fetch_metadata(Some(&[]))).await;
        if refreshed.is_err() || known_brokers.max(cluster.brokers().len()) < 2 {
            return Err(error);
        }

        if self.since.is_none() {
            tracing::warn!("{error}; retrying for {} ms", cluster.retry_timeout.as_millis());
            self.since = Some(Instant::now());
        }
        Ok(())
    }
}
