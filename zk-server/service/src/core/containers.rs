//! When containers and TTL nodes are looked at, and which of them are to be deleted.

use std::collections::VecDeque;

use super::settings::Settings;
use super::znode_ages::ZnodeAges;
use crate::ids::{Now, Zxid};

#[derive(Debug)]
pub(crate) struct ContainerSweep {
    pub(crate) check_interval_us: u64,
    /// between two deletions
    pub(crate) pace_us: u64,
    pub(crate) next_check_us: u64,
    pub(crate) next_delete_us: u64,
    pub(crate) candidates: VecDeque<String>,
    pub(crate) ages: ZnodeAges,
}

impl ContainerSweep {
    pub(crate) fn new(settings: &Settings, last: Zxid, now: Now) -> Self {
        let check_interval_us = settings.container_check_interval_ms.max(1) * 1000;
        Self {
            check_interval_us,
            pace_us: 60_000 / settings.container_max_per_minute.max(1) * 1000,
            next_check_us: now.mono_us + check_interval_us,
            next_delete_us: 0,
            candidates: VecDeque::new(),
            ages: ZnodeAges::new(last, now),
        }
    }

    pub(crate) fn next_us(&self) -> u64 {
        if self.candidates.is_empty() { self.next_check_us } else { self.next_delete_us }
    }
}
