//! A consumer's part in its group: when it rebalances, where it begins to read, and when it sends heartbeats and commits (Java:
//! `ConsumerCoordinator`).

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use proto::kafka::Str;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::{Consumer, ConsumerError, Subscription};
use crate::kafka_client::assignor::Assignor;
use crate::kafka_client::membership::{GroupError, Heartbeat, Membership};
use crate::kafka_client::offsets::{TopicPartition, commit};

/// One heartbeat without an answer does not hold up the next one.
const MAX_HEARTBEATS_IN_FLIGHT: usize = 2;
/// The time in which a working coordinator answers a commit (Java: `offsets.commit.timeout.ms`).
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);

/// The offsets of a commit, and why it has failed.
pub(super) type Committed = (BTreeMap<TopicPartition, i64>, Option<String>);

impl Consumer {
    /// Sets the first offset of each partition that was handed out, but has not reached its user. No commit passes it.
    pub fn set_pending(&mut self, first_offsets: BTreeMap<TopicPartition, i64>) {
        self.pending = first_offsets;
    }

    /// Whether the consumer commits by itself.
    pub fn has_auto_commit(&self) -> bool {
        self.membership.is_some() && self.options.auto_commit.is_some()
    }

    /// Whether the next poll joins the group, and may so give partitions to other members.
    pub fn is_rebalance_due(&self) -> bool {
        // A member whose topics were deleted joins too, because its group would wait for it.
        let has_reason = |member: &Membership| member.is_known() || !self.known.is_empty();
        !self.joined && self.membership.as_ref().is_some_and(has_reason)
    }

    pub(super) fn take_coordinator_answers(&mut self) -> Result<(), ConsumerError> {
        while let Some(Ok(answer)) = self.heartbeats.try_join_next() {
            self.on_heartbeat(answer)?;
        }
        if let Some(Ok(committed)) = self.commits.try_join_next() {
            self.on_committed(committed);
        }
        Ok(())
    }

    /// Commits or rebalances if that is due.
    pub(super) async fn poll_group(&mut self) -> Result<(), ConsumerError> {
        if self.is_rebalance_due() {
            return self.join().await;
        }

        let is_due =
            self.options.auto_commit.is_some_and(|time| self.last_commit.elapsed() >= time);
        if is_due && self.commits.is_empty() {
            self.begin_auto_commit(Duration::ZERO);
        }
        Ok(())
    }

    /// Runs the caller's `work` on the records of one poll, and sends heartbeats meanwhile. After `max.poll.interval.ms` the
    /// consumer commits up to the pending records and leaves its group. The next poll joins again.
    pub async fn keep_alive<T>(
        &mut self,
        work: impl Future<Output = T>,
    ) -> Result<T, ConsumerError> {
        let options = self.membership.as_ref().map(Membership::options);
        let limit = options.map_or(Duration::MAX, |options| options.max_poll_interval);
        self.keep_alive_for(limit, work).await
    }

    /// As [`Self::keep_alive`], with another limit than `max.poll.interval.ms`.
    pub async fn keep_alive_for<T>(
        &mut self,
        limit: Duration,
        work: impl Future<Output = T>,
    ) -> Result<T, ConsumerError> {
        let begun = Instant::now();
        let mut work = pin!(work);
        while self.membership.as_ref().is_some_and(Membership::is_known) {
            let left = limit.saturating_sub(begun.elapsed());
            if left.is_zero() {
                self.leave_for_slow_work().await;
                break;
            }

            let pause = self.begin_due_heartbeat();
            tokio::select! {
                done = &mut work => return Ok(done),
                Some(Ok(answer)) = self.heartbeats.join_next() => self.on_heartbeat(answer)?,
                () = sleep(pause.min(left)) => {}
            }
        }
        Ok(work.await)
    }

    async fn leave_for_slow_work(&mut self) {
        tracing::warn!(
            "consumer poll timeout has expired: the records of one poll were not read within max.poll.interval.ms. This \
             consumer leaves its group, and joins it again when they are read. Raise that time."
        );

        // Without an offset, a member that takes the partitions over might begin at their end.
        self.begin_auto_commit(COMMIT_TIMEOUT);
        let _ = timeout(COMMIT_TIMEOUT, self.wait_for_commit()).await;

        self.heartbeats = JoinSet::new();
        self.joined = false;
        if let Some(membership) = &mut self.membership {
            membership.leave("consumer poll timeout has expired.").await;
        }
    }

    /// Returns the time after which to call it again, unless an answer comes first.
    pub(super) fn begin_due_heartbeat(&mut self) -> Duration {
        let has_room = self.heartbeats.len() < MAX_HEARTBEATS_IN_FLIGHT;
        let Some(membership) = self.membership.as_ref().filter(|one| has_room && one.is_known())
        else {
            return Duration::MAX;
        };

        let now = Instant::now();
        if now >= self.next_heartbeat {
            self.heartbeats.spawn(membership.heartbeat());
            self.next_heartbeat = now + membership.heartbeat_interval();
        }
        self.next_heartbeat - now
    }

    pub(super) fn on_heartbeat(
        &mut self,
        answer: Result<Heartbeat, GroupError>,
    ) -> Result<(), ConsumerError> {
        if let Some(membership) = &mut self.membership {
            self.joined &= membership.on_heartbeat(answer)?;
        }
        Ok(())
    }

    async fn join(&mut self) -> Result<(), ConsumerError> {
        let begun = match self.rebalancing {
            Duration::ZERO => self.created,
            _ => Instant::now(),
        };
        self.heartbeats = JoinSet::new();

        // A position in a deleted topic must not reach a new topic of the same name.
        let mut positions = self.fetcher.positions().clone();
        positions.retain(|(topic, _), _| self.known.contains_key(topic));
        self.fetcher.assign(positions);
        self.fetcher.retain_epochs(|topic| self.known.contains_key(topic));
        self.begin_auto_commit(COMMIT_TIMEOUT);
        self.wait_for_commit().await;

        let topics: Vec<Str> = match &self.subscription {
            Subscription::Topics(topics) => topics.clone(),
            _ => self.known.keys().cloned().collect(),
        };
        let Some(membership) = &mut self.membership else {
            return Ok(());
        };

        let former = self.fetcher.positions().clone();
        let mut kept = former.clone();
        self.fetcher.assign(BTreeMap::new());
        let assigned = membership.join(&topics).await?;
        let heartbeat = membership.heartbeat_interval();
        let must_confirm = membership.must_confirm();
        kept.retain(|partition, _| membership.has_kept(partition));

        // In these protocols the partitions arrive later, when other members have given them up.
        let may_arrive = membership.options().is_incremental
            || membership.chosen == Some(Assignor::CooperativeSticky);
        if assigned.is_empty() && !may_arrive && !self.known.is_empty() {
            let topics: Vec<&str> = self.known.keys().map(Str::as_str).collect();
            let line = format!(
                "this consumer gets no records: other members of its group have all partitions of {}. It gets some \
                 when one of them leaves; with a group of its own it reads everything",
                topics.join(", ")
            );
            self.cluster.warn(line);
        }

        let mut added = assigned.clone();
        added.retain(|partition| !kept.contains_key(partition));
        let mut stored = BTreeMap::new();
        if !added.is_empty() {
            stored = membership.fetch_committed(&added).await?;
        }

        // If no other member has committed meanwhile, the former position neither skips nor repeats a record.
        let mut positions = BTreeMap::new();
        let mut resumed = BTreeMap::new();
        for partition in &added {
            let committed = stored.remove(partition);
            let offset = committed.map(|committed| committed.offset);
            positions.extend(offset.map(|offset| (partition.clone(), offset)));

            if let Some(position) = former.get(partition)
                && offset.as_ref() == self.committed.get(partition)
            {
                resumed.insert(partition.clone(), *position);
            } else if let Some(committed) = committed {
                self.fetcher.record_committed(partition.clone(), committed);
            }
        }

        if let Subscription::Topics(_) = self.subscription {
            self.fetcher.leaders.set_topics(Some(topics));
        }
        membership.shared.keys().for_each(|topic| self.fetcher.leaders.add_topic(topic));
        self.fetcher.leaders.restart_lookup();

        if self.options.from_beginning {
            let group = membership.options().group.clone();
            self.log_committed(&group, &positions);
        }
        self.committed.retain(|at, _| kept.contains_key(at));
        self.committed.extend(positions.clone());
        positions.extend(resumed);

        // A reset position is committed like any other: records that arrive while no member reads belong to this group too.
        added.retain(|partition| !positions.contains_key(partition));
        for partition in added {
            let time = self.reset_time(&partition)?;
            positions.insert(partition, time);
        }
        positions.extend(kept);
        self.fetcher.assign(positions);

        let now = Instant::now();
        self.assigned = Some(assigned);
        self.rebalancing += now - begun;
        self.joined = true;
        self.next_heartbeat = if must_confirm { now } else { now + heartbeat };
        self.last_commit = now;
        Ok(())
    }

    /// Logs the offsets that a group starts from, which Java does not.
    fn log_committed(&self, group: &str, committed: &BTreeMap<TopicPartition, i64>) {
        let read = committed.iter().find(|(_, offset)| **offset > 0);
        if let Some(((topic, partition), offset)) = read {
            let line = format!(
                "group {group} has read {topic}-{partition} up to offset {offset} and goes on there, not from the \
                 beginning: take another group, or set its offsets back (kafka-consumer-groups --reset-offsets \
                 --to-earliest)"
            );
            self.cluster.warn(line);
        }
    }

    /// Begins a commit if commits go by themselves. It is repeated for `retry_timeout`.
    pub fn begin_auto_commit(&mut self, retry_timeout: Duration) {
        if self.options.auto_commit.is_some() {
            self.begin_commit(retry_timeout);
        }
    }

    /// Commits all positions if one has moved. So a group's offsets are those of all its partitions, empty ones included.
    fn begin_commit(&mut self, retry_timeout: Duration) {
        if let Some(Ok(committed)) = self.commits.try_join_next() {
            self.on_committed(committed);
        }
        // An earlier commit that is not sent yet must not overwrite this one.
        self.commits = JoinSet::new();
        self.last_commit = Instant::now();

        let Some(membership) = &self.membership else { return };
        let offsets = self.fetcher.offsets_to_commit(&self.pending, &self.committed);
        if offsets.iter().all(|(partition, at)| self.committed.get(partition) == Some(at)) {
            return;
        }

        let who = membership.is_known().then(|| membership.committer());
        let cluster = self.cluster.with_retry_timeout(retry_timeout);
        let with_epochs = self.fetcher.add_epochs(&offsets);
        self.commits.spawn(async move {
            let Some(who) = who else {
                return (offsets, Some("this consumer is no longer a member".to_owned()));
            };
            let failure = match commit(&cluster, &who, &with_epochs).await {
                Ok(refused) => refused.map(|(_, code)| code.to_string()),
                Err(error) => Some(error.to_string()),
            };
            (offsets, failure)
        });
    }

    fn on_committed(&mut self, (offsets, failure): Committed) {
        match failure {
            None => self.committed.extend(offsets),
            Some(why) => self.cluster.warn(format!("Offset commit failed: {why}")),
        }
    }

    async fn wait_for_commit(&mut self) -> Option<Committed> {
        let committed = self.commits.join_next().await?.ok()?;
        self.on_committed(committed.clone());
        Some(committed)
    }

    /// Commits what was handed out. Gives the offsets, and why they were not committed.
    pub async fn commit_now(&mut self) -> Option<Committed> {
        self.begin_commit(Duration::ZERO);
        self.wait_for_commit().await
    }

    /// Commits what was handed out, where commits go by themselves, and leaves the group. It takes `limit` at most.
    /// Returns whether no commit has failed.
    pub async fn close(mut self, limit: Duration) -> bool {
        let begun = Instant::now();
        let commit = async {
            loop {
                self.begin_auto_commit(limit);
                match timeout(COMMIT_TIMEOUT, self.wait_for_commit()).await {
                    Ok(committed) => return committed,
                    // The coordinator may hang, and have a successor by now.
                    Err(_) => self.cluster.drop_coordinators(),
                }
            }
        };
        let has_failed = matches!(timeout(limit, commit).await, Err(_) | Ok(Some((_, Some(_)))));
        if has_failed {
            tracing::warn!(
                "The last offsets are not committed, so the group may get their records again."
            );
        }

        if let Some(membership) = &mut self.membership {
            let left = limit.saturating_sub(begun.elapsed());
            let _ = timeout(left, membership.leave("the consumer is being closed")).await;
        }
        !has_failed
    }
}
