//! Plan of a run, derived from its seed: the cluster, its settings, and what happens to it when.

use std::sync::LazyLock;

use broker_common::config::{KafkaConfig, Settings};
use harness::rng::Rng;
use proto::java::properties::Properties;

use super::absences::Absence;
use super::accident_plan::{Accident, Habit};
use super::faults::{Fault, Kind, Planned};
use super::hints::{Hint, WrongHint};
use super::limits::Limits;
use super::rot::Rot;
use super::slow::{Delays, Hardware};

/// Times of the simulator are microseconds.
pub const MS: u64 = 1000;
pub const SECOND: u64 = 1000 * MS;

/// The topic that clients use, unless it is one that allows leaders outside the ISR.
pub const TOPIC: &str = "t";

/// The shortest session that the simulated ZooKeeper grants: two ticks.
pub(super) const MIN_SESSION_MS: u64 = 4000;

/// The smallest `failover.lease.ms` that replaces a silent broker.
const MIN_LEASE_MS: u64 = 1000;

/// Share of the random seeds that have accidents, in percent.
const ACCIDENT_PERCENT: usize = 25;

/// Selects those seeds. It spares the seeds that have failed without accidents.
const ACCIDENT_SALT: u64 = 0xACC0A1;

/// Share of the random seeds that get [`Plan::with_syncs_before_ack`], in percent.
const SYNCS_PERCENT: usize = 50;

/// Selects those seeds. It spares the seeds that have failed with other plans.
const SYNCS_SALT: u64 = 0x1B23;

/// Share of the seeds without accidents whose producers have five requests in flight, in percent.
const PIPELINING_PERCENT: usize = 50;

/// Selects those seeds. It spares the seeds that have failed with one request in flight.
const PIPELINING_SALT: u64 = 0x5F24;

/// Share of the seeds without accidents that have slow machines, in percent.
const SLOW_PERCENT: usize = 12;

/// Selects those seeds. It spares the seeds that have failed on quick machines.
const SLOW_SALT: u64 = 0x510D;

/// Share of the seeds on quick machines that have a plan of [`Plan::with_long_life`], in percent.
const LONG_LIFE_PERCENT: usize = 45;

/// Selects those seeds. It spares the seeds that have failed with other plans.
const LONG_LIFE_SALT: u64 = 0x100BC7;

/// Share of the remaining seeds whose old segments are damaged, in percent.
const ROT_PERCENT: usize = 40;

/// Selects those seeds.
const ROT_SALT: u64 = 0x2075;

/// The session timeout of a broker whose configuration names none.
static DEFAULT_SESSION_MS: LazyLock<u64> = LazyLock::new(|| {
    let overrides = ["zookeeper.connect=zookeeper:2181".to_owned()];
    let settings = Settings::new(Properties::new("server.properties"), &overrides);
    let config = settings.and_then(KafkaConfig::new);
    config.map_or(0, |config| config.zookeeper_session_timeout().as_millis() as u64)
});

#[derive(Debug, Clone)]
pub struct Plan {
    pub seed: u64,
    pub brokers: usize,
    pub topic: &'static str,
    pub partitions: i32,
    /// of each partition of the clients' topic
    pub replicas: usize,
    /// `replica.lag.time.max.ms`
    pub max_lag_ms: u64,
    /// followers ask for the ends of epochs before they fetch, as those of Kafka before 2.7
    pub asks_epochs: bool,
    /// each start gives the logs another topic id, as after a controller of Kafka 2.7
    pub loses_topic_ids: bool,
    /// `flush.messages=1` or `log.flush.before.ack`: a power cut takes nothing that was acknowledged
    pub flushes: bool,
    /// A run that flushes has the first of those keys.
    pub uses_flush_messages: bool,
    /// A start after a power cut adds `log.flush.before.ack`, and any other start removes it.
    pub adds_key_after_power_cut: bool,
    /// A broker that is marked as replaced gets its network back before the controller reads that mark.
    pub returns_at_mark: bool,
    /// A flipped bit may give a batch the leader epoch of its neighbour, which no broker can notice.
    pub forges_epochs: bool,
    pub limits: Limits,
    /// `zookeeper.session.timeout.ms`; `None`: the default
    pub session_ms: Option<u64>,
    /// the broker's own default, unless a test puts a bug in
    pub default_session_ms: u64,
    /// `failover.lease.ms`
    pub lease_ms: u64,
    /// `unclean.recovery.timeout.ms`
    pub recovery_timeout_ms: u64,
    /// an eligible replica waits only for seconds, as with `process.roles`
    pub elects_as_nodes: bool,
    /// `retention.ms` of the clients' topic
    pub retention_ms: Option<u64>,
    /// a message between two machines takes up to this
    pub delay: u64,
    /// `None`: disks and links are quick
    pub hardware: Option<Hardware>,
    /// `None`: a change of roles and the sync of a follower end at once
    pub delays: Option<Delays>,
    pub producers: usize,
    /// `max.in.flight.requests.per.connection` of the idempotent producers without transactions
    pub max_in_flight: usize,
    /// The first runs of broker 1 are those of an older release, which does not announce the search for retries.
    pub older_runs: u64,
    /// between two requests of a producer
    pub pause: u64,
    pub members: usize,
    /// `false`: members only send heartbeats, which need no write that could fail
    pub commits: bool,
    /// producers of transactions; without any there is no coordinator for them
    pub transactional: usize,
    /// members of the consumer group with `group.protocol=consumer`
    pub subscribers: usize,
    /// its members with the classic protocol
    pub classic_subscribers: usize,
    /// members of the share group
    pub workers: usize,
    /// `share.delivery.count.limit`
    pub delivery_count_limit: u8,
    pub faults: Vec<Planned>,
    pub accidents: Vec<Accident>,
    pub rots: Vec<Rot>,
    pub wrong_hints: Vec<WrongHint>,
    pub absences: Vec<Absence>,
    /// the time at which the brokers that have returned from a stop of the cluster must serve
    pub majority_serves_at: Option<u64>,
    /// the typical time between two compactions on each broker; empty: no topic is compacted
    pub cleaner_pauses: Vec<u64>,
    /// share of the producers' requests that arrive after their client has reconnected
    pub late_percent: usize,
    /// of the operator, after an accident
    pub habit: Habit,
    /// all faults end
    pub heal_at: u64,
    pub end_at: u64,
}

impl Plan {
    /// Without faults.
    pub fn calm(seed: u64) -> Self {
        let mut rng = Rng::new(seed ^ 0x5EED);
        let plan = Self {
            seed,
            brokers: 3,
            topic: TOPIC,
            partitions: 1 + rng.below(2) as i32,
            replicas: 3,
            max_lag_ms: *rng.pick(&[800, 1500, 3000]),
            asks_epochs: rng.chance(25),
            loses_topic_ids: false,
            flushes: rng.chance(20),
            uses_flush_messages: seed.is_multiple_of(4),
            adds_key_after_power_cut: false,
            returns_at_mark: false,
            forges_epochs: false,
            limits: Limits::ordinary(&mut rng),
            // a run is shorter with a short session
            session_ms: Some(6000),
            default_session_ms: *DEFAULT_SESSION_MS,
            lease_ms: *Rng::new(seed ^ 0x1EA5E).pick(&[0, 0, 0, 3000]),
            recovery_timeout_ms: 300_000,
            elects_as_nodes: true,
            retention_ms: None,
            delay: *rng.pick(&[MS / 2, 2 * MS, 20 * MS]),
            hardware: None,
            delays: None,
            producers: 3,
            max_in_flight: 1,
            older_runs: 0,
            pause: *rng.pick(&[60 * MS, 120 * MS]),
            members: 2,
            commits: true,
            transactional: 0,
            subscribers: 0,
            classic_subscribers: 0,
            workers: 0,
            delivery_count_limit: 5,
            faults: Vec::new(),
            accidents: Vec::new(),
            rots: Vec::new(),
            wrong_hints: Vec::new(),
            absences: Vec::new(),
            majority_serves_at: None,
            cleaner_pauses: Vec::new(),
            late_percent: 0,
            habit: Habit::Careful,
            heal_at: 22 * SECOND,
            end_at: 36 * SECOND,
        };
        match Rng::new(seed ^ 0x7A).chance(30) {
            true => plan.with_transactions(),
            false => plan,
        }
    }

    /// Over several partitions.
    pub fn with_transactions(self) -> Self {
        Self { partitions: 3, transactional: 3, ..self }
    }

    /// With five requests in flight, as Java's producer has them. Longer pauses keep the run short.
    pub fn with_pipelining(self) -> Self {
        let older_runs = *Rng::new(self.seed ^ 0x01D).pick(&[0, 0, 0, 1, 2]);
        Self { max_in_flight: 5, older_runs, pause: 2 * self.pause, ..self }
    }

    /// With a consumer group, which has classic members in half of the runs.
    pub fn with_consumer_group(self) -> Self {
        let mut rng = Rng::new(self.seed ^ 0x848);
        let (subscribers, classic_subscribers) = *rng.pick(&[(3, 0), (3, 0), (2, 1), (1, 2)]);
        Self { partitions: 3, subscribers, classic_subscribers, ..self }
    }

    /// With a share group. Its members share partitions if the topic has fewer than three.
    pub fn with_share_group(self) -> Self {
        Self {
            workers: 3,
            delivery_count_limit: *Rng::new(self.seed ^ 0x932).pick(&[3, 5, 25]),
            ..self
        }
    }

    /// The run is long enough for that session to end, and has as many records as others.
    pub fn with_default_session(self) -> Self {
        Self {
            session_ms: None,
            pause: 2 * self.pause,
            heal_at: self.heal_at + 14 * SECOND,
            end_at: self.end_at + 14 * SECOND,
            ..self
        }
    }

    /// Gives the run slow syncs and narrow links, and the default timeouts. Its only faults end processes and move leaders.
    pub fn with_slow_hardware(self) -> Self {
        let mut rng = Rng::new(self.seed ^ 0x510E);
        let mut plan = Self {
            hardware: Some(Hardware::draw(&mut rng)),
            lease_ms: 0,
            max_lag_ms: 30_000,
            ..self.with_default_session()
        };
        let mut at = 4 * SECOND;
        while at < plan.heal_at {
            let kind = *rng.pick(&[Kind::Kill, Kind::KillController, Kind::Stop, Kind::Balance]);
            plan.add(at, kind, &mut rng);
            at += 2 * SECOND + rng.next_u64() % (8 * SECOND);
        }
        plan
    }

    /// Records expire during the run. Consumers of transactions could not tell what they have missed.
    pub fn with_retention(self) -> Self {
        Self { retention_ms: Some(2000), transactional: 0, ..self }
    }

    /// Each limit has its smallest value with a chance of `percent`.
    pub fn with_small_limits(mut self, rng: &mut Rng, percent: u64) -> Self {
        self.limits.shrink(rng, percent);
        if rng.next_u64() % 100 < percent {
            self.session_ms = Some(MIN_SESSION_MS);
        }
        if rng.next_u64() % 100 < percent {
            self.lease_ms = MIN_LEASE_MS;
        }
        self.members = self.members.min(self.limits.group_max_size);
        // followers that never wait send a fetch for each round trip
        if self.limits.replica_fetch_wait_max_ms == 0 {
            self.delay = 20 * MS;
        }
        if self.limits.rolls_always() {
            self.pause *= 3;
        }
        self
    }

    /// The timeout of a broker's session.
    pub(super) fn session_timeout_ms(&self) -> u64 {
        self.session_ms.unwrap_or(self.default_session_ms)
    }

    /// Returns whether a run of a broker announces the search for retries. Without pipelining, nothing reads that.
    pub(super) fn announces(&self, node: usize, life: u64) -> bool {
        self.max_in_flight > 1 && (node > 0 || life > self.older_runs)
    }

    /// `log.flush.before.ack`
    pub(super) fn syncs_first(&self) -> bool {
        self.flushes && !self.uses_flush_messages
    }

    /// With faults of all kinds, with accidents, or with slow machines.
    pub fn random(seed: u64) -> Self {
        if Rng::new(seed ^ ACCIDENT_SALT).chance(ACCIDENT_PERCENT) {
            return Self::with_accidents(seed);
        }
        let plan = Self::without_accidents(seed).with_random_syncs();
        let is_pipelined = Rng::new(seed ^ PIPELINING_SALT).chance(PIPELINING_PERCENT);
        if is_pipelined { plan.with_pipelining() } else { plan }
    }

    /// Gives half of the seeds `log.flush.before.ack`. The others keep what [`Self::calm`] has drawn.
    pub(super) fn with_random_syncs(self) -> Self {
        let is_selected = Rng::new(self.seed ^ SYNCS_SALT).chance(SYNCS_PERCENT);
        if is_selected { self.with_syncs_before_ack() } else { self }
    }

    /// With faults of all kinds or with slow machines, and with one request of each producer in flight.
    pub fn without_accidents(seed: u64) -> Self {
        let mut plan = Self::calm(seed);
        // No seed that has failed with another plan has this remainder.
        if seed % 16 == 6 {
            return plan.with_ordinary_day();
        }
        if Rng::new(seed ^ SLOW_SALT).chance(SLOW_PERCENT) {
            return plan.with_slow_hardware();
        }
        if Rng::new(seed ^ LONG_LIFE_SALT).chance(LONG_LIFE_PERCENT) {
            return plan.with_long_life();
        }
        let mut rng = Rng::new(seed ^ 0xFA17);
        plan = match rng.below(20) {
            0..4 => plan.with_default_session(),
            4..6 => plan.with_retention(),
            6 => plan.with_small_limits(&mut rng, 25),
            7 => Self { commits: false, ..plan },
            8 => Self { replicas: 1, ..plan },
            _ if Rng::new(seed ^ 0x859).chance(25) => plan.with_consumer_group().with_share_group(),
            _ => plan,
        };
        if Rng::new(seed ^ ROT_SALT).chance(ROT_PERCENT) {
            plan = plan.with_rot(2 * SECOND);
        }
        // in some runs all comes at once
        let gap = *rng.pick(&[SECOND, 3 * SECOND, 6 * SECOND]);
        plan.with_faults(gap, &mut rng)
    }

    /// Adds a random choice of the events of months: compactions, absences, late requests, and damage to any file.
    pub fn with_long_life(mut self) -> Self {
        let mut rng = Rng::new(self.seed ^ 0x11FE);
        self.pause = 120 * MS;
        match rng.below(10) {
            0..4 => self = self.with_transactions(),
            4 => self = self.with_consumer_group().with_share_group(),
            _ => {}
        }
        if rng.chance(75) {
            self = self.with_compaction();
        }
        if rng.chance(40) {
            self.late_percent = 5;
        }
        if rng.chance(15) {
            return self.with_cluster_stop();
        }

        if rng.chance(50) {
            self = self.with_long_absence();
        }
        if rng.chance(50) {
            self = self.with_rot(2 * SECOND);
        }
        if rng.chance(50) {
            self = self.with_wrong_hints(Hint::ALL, 3 * SECOND);
        }
        let gap = *rng.pick(&[3 * SECOND, 8 * SECOND]);
        self.with_faults(gap, &mut rng)
    }

    /// Adds faults of all kinds, with a mean distance of `gap`.
    fn with_faults(mut self, gap: u64, rng: &mut Rng) -> Self {
        let mut at = 3 * SECOND;
        loop {
            at += rng.next_u64() % (2 * gap);
            if at >= self.heal_at {
                return self;
            }
            let kind = *rng.pick(Kind::ALL);
            self.add(at, kind, rng);
        }
    }

    /// Whether a replica may need a scrub or a repair.
    pub(super) fn needs_repairs(&self) -> bool {
        !self.rots.is_empty() || !self.wrong_hints.is_empty() || self.has_compaction()
    }

    /// Returns the machine that keeps the segments of its compacted logs intact. Their repair needs one whole replica.
    pub(super) fn sound_node(&self) -> usize {
        (self.seed % self.brokers as u64) as usize
    }

    pub fn add(&mut self, at: u64, kind: Kind, rng: &mut Rng) {
        let lasts = *rng.pick(&[100 * MS, 700 * MS, 2 * SECOND, 8 * SECOND]);
        let fault = Fault { kind, pick: rng.next_u64(), lasts: lasts + rng.next_u64() % lasts };
        self.faults.push(Planned { at, fault });
    }
}
