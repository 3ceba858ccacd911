//! The state that a log derives from its files: segments, producers, leader epochs, its start and its damage.

pub(super) mod cut;
pub(super) mod damage;
pub(super) mod deletions;
pub(super) mod epoch;
pub(super) mod known_producers;
pub(super) mod producer;
pub(super) mod replay;
pub(super) mod resume;
pub(super) mod retries;
pub(super) mod segments;
pub(super) mod start;

use super::partition_log::Log;

impl Log {
    pub fn set_cleaned_to(&mut self, offset: Option<i64>) {
        if offset.is_some_and(|to| to > self.log_end) {
            tracing::warn!(
                "[{}] cleaner-offset-checkpoint has offset {}, but the log ends at {}: all of it is compacted again",
                self.name,
                offset.unwrap_or_default(),
                self.log_end
            );
        }
        self.cleaned_to = offset.filter(|to| *to <= self.log_end);
    }
}
