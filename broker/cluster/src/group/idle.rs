//! Chooses the groups that keep their offsets beyond the default retention.
//!
//! Java's coordinator deletes an offset after a week, even if the topic keeps its records. The group then skips its unread records,
//! or reads all again. So offsets stay here, up to a number that bounds their memory.

use std::cmp::Reverse;
use std::collections::HashSet;
use std::sync::Arc;

use broker_common::clock::AgeClock;

use super::context::GroupContext;
use super::state::{Group, Retention};

/// A tool without `--group` adds a random number to one of these. No later run uses that group.
const GENERATED_PREFIXES: [&str; 2] = ["console-consumer-", "perf-consumer-"];

fn is_generated(group_id: &str) -> bool {
    let mut numbers = GENERATED_PREFIXES.iter().filter_map(|prefix| group_id.strip_prefix(prefix));
    numbers.any(|number| number.parse::<u32>().is_ok())
}

/// Returns the time of the group's last commit, or of the departure of its last member.
fn last_active_ms(group: &Group) -> Option<i64> {
    let left_ms = match group.retention() {
        Retention::SinceEmpty(since_ms) => since_ms,
        Retention::SinceCommit => None,
        Retention::UnlessSubscribed | Retention::Forever => Some(i64::MAX),
    };
    let commits = group.offsets.committed.values().map(|entry| entry.value.commit_timestamp);
    commits.max().max(left_ms)
}

/// Returns the groups that keep their expired offsets. Those that have been idle for the longest time give way first.
pub(super) fn choose_spared<'a>(
    groups: impl Iterator<Item = &'a Group>,
    ctx: &GroupContext,
    clock: &AgeClock,
) -> HashSet<Arc<str>> {
    if ctx.config.max_idle_offsets == 0 {
        return HashSet::new();
    }

    let mut candidates = Vec::new();
    for group in groups.filter(|group| !is_generated(&group.id)) {
        let count = group.expired_offsets(ctx, clock).len();
        if count > 0 {
            candidates.push((Reverse(last_active_ms(group)), &group.id, count));
        }
    }
    candidates.sort_unstable();

    let mut room = ctx.config.max_idle_offsets;
    let mut spared = HashSet::new();
    for (_, id, count) in candidates {
        // A group that is too large leaves its room to older ones.
        if let Some(rest) = room.checked_sub(count) {
            room = rest;
            spared.insert(id.clone());
        }
    }
    spared
}
