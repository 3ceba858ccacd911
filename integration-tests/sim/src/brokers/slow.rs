//! Slow machines: syncs that take seconds, and links on which a message waits behind those before it.

use std::collections::BTreeMap;

use harness::rng::Rng;

use super::asks::{Answer, Ask};
use super::net::{Message, Place};
use super::plan::{MS, SECOND};
use super::world::World;
use crate::network::Lane;

/// The machines are quick until then, so the topic exists before the first fault.
const SLOW_FROM: u64 = 2 * SECOND;
/// A sync of a quick disk.
const QUICK_SYNC: u64 = 5 * MS;
/// The buffer of a link holds this much. TCP slows a sender down that has more.
const MAX_LINK_QUEUE: u64 = 700 * MS;
/// The size of a message without its records.
const HEADER_BYTES: usize = 100;

/// The speed of a run's machines, until its faults end.
#[derive(Debug, Clone, Copy)]
pub struct Hardware {
    pub zookeeper_sync: u64,
    /// only a broker with `log.flush.before.ack` waits for it
    pub broker_sync: u64,
    /// The records of a run are small, so a low rate stands for large records.
    pub link_bytes_per_second: u64,
}

impl Hardware {
    pub fn draw(rng: &mut Rng) -> Self {
        Self {
            zookeeper_sync: *rng.pick(&[300 * MS, SECOND, SECOND, 2 * SECOND, 5 * SECOND]),
            broker_sync: *rng.pick(&[QUICK_SYNC, 300 * MS, SECOND]),
            link_bytes_per_second: *rng.pick(&[10_000, 30_000, 2_500_000]),
        }
    }
}

/// The longest times of work that other runs do at once. Each piece takes a random part of its time.
#[derive(Debug, Clone, Copy)]
pub struct Delays {
    /// One step of a change of roles.
    pub role_step: u64,
    /// One sync of a broker, also of a follower.
    pub sync: u64,
}

/// The work that slow machines have not finished.
#[derive(Debug, Default)]
pub(super) struct Backlog {
    /// the time at which each machine's link has sent all its messages
    links: BTreeMap<Place, u64>,
    disks: BTreeMap<usize, Lane>,
}

fn size_of_message(message: &Message) -> usize {
    let payload = match message {
        Message::Ask(_, ask) => match &**ask {
            Ask::Produce { records, .. } => records.len(),
            _ => 0,
        },
        Message::Answer(_, answer) => match &**answer {
            Answer::Fetched(fetched) => {
                let partitions = fetched.responses.iter().flat_map(|topic| &topic.partitions);
                partitions.map(|partition| partition.records.len()).sum()
            }
            Answer::Read(Ok(read)) => read.bytes.len(),
            _ => 0,
        },
        Message::Bytes(bytes) => bytes.len(),
        Message::Closed | Message::Reset => 0,
    };
    HEADER_BYTES + payload
}

impl World {
    /// Returns the speed of the machines while they are slow.
    pub(super) fn slow_hardware(&self) -> Option<Hardware> {
        self.plan.hardware.filter(|_| self.now >= SLOW_FROM && !self.is_healing)
    }

    /// Returns the time that a message waits for its sender's link, and takes on it.
    pub(super) fn link_delay(&mut self, from: Place, to: Place, message: &Message) -> u64 {
        let Some(hardware) = self.slow_hardware().filter(|_| from != to) else {
            return 0;
        };
        let takes = size_of_message(message) as u64 * SECOND / hardware.link_bytes_per_second;
        let free_at = self.backlog_of_hardware.links.entry(from).or_default();
        let delay = (free_at.saturating_sub(self.now) + takes).min(MAX_LINK_QUEUE);
        *free_at = self.now + delay;
        if delay > 250 * MS {
            self.coverage.happened("message waited on a narrow link");
        }
        delay
    }

    /// Returns the time at which a broker's disk finishes a sync that begins now.
    pub(super) fn end_of_sync(&mut self, node: usize) -> u64 {
        if self.plan.hardware.is_none() && self.plan.delays.is_none() {
            return self.now + QUICK_SYNC;
        }
        let takes = match (self.slow_hardware(), self.plan.delays) {
            (Some(hardware), _) => hardware.broker_sync,
            (None, Some(delays)) if !self.is_healing => self.rng.next_u64() % delays.sync,
            _ => QUICK_SYNC,
        };
        self.backlog_of_hardware.disks.entry(node).or_default().arrival(self.now + takes)
    }
}
