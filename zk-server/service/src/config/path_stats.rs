//! The keys `pathStats.*`: how the most used paths are counted and logged.

use super::resolve::Settings;

const SECOND_US: u64 = 1_000_000;

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct PathStats {
    pub enabled: bool,
    /// `slotCapacity`: slots that are kept in addition to the current one
    pub slots: u64,
    /// `slotDuration`
    pub slot_us: u64,
    pub max_depth: usize,
    /// share of requests that are counted
    pub sample_rate: f64,
    pub initial_delay_us: u64,
    pub delay_us: u64,
    /// `topPathMax`: paths in a report
    pub top: usize,
}

impl Default for PathStats {
    fn default() -> Self {
        Self {
            enabled: false,
            slots: 60,
            slot_us: 15 * SECOND_US,
            max_depth: 6,
            sample_rate: 0.1,
            initial_delay_us: 5 * 60 * SECOND_US,
            delay_us: 5 * 60 * SECOND_US,
            top: 20,
        }
    }
}

pub(super) fn read_path_stats(set: &mut Settings) -> PathStats {
    let number = |value: i32| u32::try_from(value).unwrap_or(0);
    let us = |value: i64, unit: u64| u64::try_from(value).unwrap_or(0).saturating_mul(unit);
    PathStats {
        enabled: set.bool("pathStats.enabled"),
        slots: u64::from(number(set.int("pathStats.slotCapacity"))),
        slot_us: us(set.int("pathStats.slotDuration").max(1).into(), SECOND_US),
        max_depth: number(set.int("pathStats.maxDepth")).max(1) as usize,
        sample_rate: set.float("pathStats.sampleRate"),
        initial_delay_us: us(set.long("pathStats.initialDelay"), 60 * SECOND_US),
        delay_us: us(set.long("pathStats.delay").max(1), 60 * SECOND_US),
        top: number(set.int("pathStats.topPathMax")) as usize,
    }
}
