//! Quotas on a request's way: what it takes is counted for its client. A client over its quota is sent a throttle time. Its
//! connection is not read for that time, whether the client waits or not (KIP-219). Mirrors
//! kafka.server.RequestHandlerHelper and ControllerMutationQuota.
#![allow(clippy::disallowed_methods, reason = "measures the work of other threads")]

use std::time::{Duration, Instant};

use broker_cluster::quota::{Client, Kind};
use proto::kafka::{ApiKey, ErrorCode, Refusal, ThrottleTime};

use crate::handlers::Call;

impl Call {
    fn client(&self) -> Client<'_> {
        Client {
            user: self.peer.principal.name(),
            id: self.client_id.as_deref().unwrap_or_default(),
        }
    }

    /// Whether the request is exempt from quotas. Requests between brokers are exempt, because throttling them would stall
    /// the cluster.
    fn is_exempt(&self) -> bool {
        self.account.follower
            || self.is_repair
            || !self.is_refused
                && matches!(
                    self.api_key,
                    ApiKey::LeaderAndIsr
                        | ApiKey::StopReplica
                        | ApiKey::UpdateMetadata
                        | ApiKey::ControlledShutdown
                        | ApiKey::WriteTxnMarkers
                        | ApiKey::AlterPartition
                        | ApiKey::AllocateProducerIds
                        | ApiKey::ReadShareGroupState
                        | ApiKey::WriteShareGroupState
                )
    }

    /// Stops reading from this connection for `ms` milliseconds.
    fn mute_for(&self, kind: Kind, ms: u64) {
        let now_ms = self.broker.uptime_ms();
        // the throttle time in a response holds about three weeks
        let ms = ms.min(i32::MAX as u64);
        if ms > 0 && self.peer.mute_until(now_ms + ms) {
            let quotas = &self.broker.quotas;
            quotas.with_usage(|usage| usage.record_throttle(kind, self.client(), ms, now_ms));
        }
    }

    /// Counts the records that a producer sends. Java does so when it answers; here further requests may have been begun
    /// by then.
    pub(in crate::handlers) fn charge_produce(&self) {
        let quotas = &self.broker.quotas;
        if quotas.are_set() {
            let now_ms = self.broker.uptime_ms();
            let bytes = self.size as f64;
            let wait_ms = quotas
                .with_usage(|usage| usage.record(Kind::Produce, self.client(), bytes, now_ms));
            self.mute_for(Kind::Produce, wait_ms);
        }
    }

    /// The most that this consumer gets at once.
    pub(in crate::handlers) fn max_fetch_bytes(&self) -> i32 {
        let quotas = &self.broker.quotas;
        if !quotas.are_set() || self.is_exempt() {
            return i32::MAX;
        }
        let most = quotas.with_usage(|usage| usage.max_fetch_bytes(self.client()));
        most.map_or(i32::MAX, |bytes| bytes as i32)
    }

    /// Counts what a consumer is about to get; whether it gets it. If not, it has to ask again later.
    pub(in crate::handlers) fn charge_fetch(&self, bytes: impl FnOnce() -> usize) -> bool {
        let quotas = &self.broker.quotas;
        if !quotas.are_set() || self.is_exempt() {
            return true;
        }
        let now_ms = self.broker.uptime_ms();
        let bytes = bytes() as f64;
        let (gets_it, wait_ms) =
            quotas.with_usage(|usage| usage.fetch(self.client(), bytes, now_ms));
        self.mute_for(Kind::Fetch, wait_ms);
        gets_it
    }

    /// Counts partitions that are to be made or deleted. From version `strict` on a client knows the error that it gets
    /// when it has made too many (KIP-599).
    pub(in crate::handlers) fn charge_mutations(
        &self,
        partitions: usize,
        strict: i16,
    ) -> Result<(), Refusal> {
        let quotas = &self.broker.quotas;
        if !quotas.are_set() {
            return Ok(());
        }

        let now_ms = self.broker.uptime_ms();
        let count = partitions as f64;
        let is_strict = self.api_version >= strict;
        let counted = quotas
            .with_usage(|usage| usage.record_mutations(self.client(), count, is_strict, now_ms));
        let (Ok(wait_ms) | Err(wait_ms)) = counted;
        self.mute_for(Kind::ControllerMutation, wait_ms);
        counted.map(drop).map_err(|_| ErrorCode::THROTTLING_QUOTA_EXCEEDED.into())
    }

    /// Counts a topic that was auto-created for this client against its quota, without throttling the request.
    pub(in crate::handlers) fn has_made_topic(&self) {
        let quotas = &self.broker.quotas;
        if quotas.are_set() {
            let (partitions, _) = self.broker.config().auto_creation_defaults();
            let partitions = partitions.into();
            let now_ms = self.broker.uptime_ms();
            let _ = quotas.with_usage(|usage| {
                usage.record_mutations(self.client(), partitions, false, now_ms)
            });
        }
    }

    /// Other threads are at work for this request, until [`Self::record_work_time`].
    pub(in crate::handlers) fn start_work_timer(&self) -> Option<Instant> {
        self.broker.quotas.are_set().then(Instant::now)
    }

    /// Part of the time they only waited for others.
    pub(in crate::handlers) fn record_work_time(
        &self,
        begun: Option<Instant>,
        waited: Option<Duration>,
    ) {
        if let Some(begun) = begun {
            let waited = waited.unwrap_or_default();
            self.peer.add_thread_time(begun.elapsed().saturating_sub(waited));
        }
    }

    /// Exempts a request without an answer from the time quota, as no throttle time can be sent.
    pub(in crate::handlers) fn discard_thread_time(&self) {
        if self.broker.quotas.are_set() {
            self.peer.take_thread_time();
        }
    }

    /// Counts the time that threads have spent on this connection since its last answer. Gives what this answer says about
    /// waiting.
    pub(in crate::handlers) fn throttle_time(&self) -> ThrottleTime {
        let quotas = &self.broker.quotas;
        if !quotas.are_set() {
            return ThrottleTime::default();
        }

        let spent = self.peer.take_thread_time();
        if self.is_exempt() {
            return ThrottleTime::default();
        }

        let now_ms = self.broker.uptime_ms();
        let percent = percent_of_thread(spent);
        let wait_ms =
            quotas.with_usage(|usage| usage.record(Kind::Request, self.client(), percent, now_ms));
        self.mute_for(Kind::Request, wait_ms);
        let held_ms = self.peer.muted_until().saturating_sub(now_ms);
        ThrottleTime(i32::try_from(held_ms).unwrap_or(i32::MAX))
    }
}

/// Of a second of one thread.
fn percent_of_thread(spent: Duration) -> f64 {
    spent.as_secs_f64() * 100.0
}
