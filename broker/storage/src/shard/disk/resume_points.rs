//! Chooses the logs that get a resume point (`log/state/resume.rs`), so that a start after a power cut reads at most 150 MB of a log
//! directory. Pure.
//!
//! Each point costs a few syncs, whatever it spares. So a directory gets none while it is within its budget, and then the logs with
//! the most bytes come first.

/// The budget of a directory. The rest of the 150 MB is for one step, and for the appends during a flush.
const BUDGET_BYTES: u64 = 112 << 20;

/// A point that spares less is not worth its writes. So more than a hundred busy logs can exceed the budget.
const MIN_SPARED_BYTES: u64 = 1 << 20;

/// Each flush holds files open. The end of this many is more than a step, so the other logs follow.
const MAX_POINTS_AT_ONCE: usize = 32;

/// Returns the logs that need a resume point. `logs` are those of one directory, with their bytes to recover.
pub(in crate::shard) fn choose<T>(mut logs: Vec<(u64, T)>) -> Vec<T> {
    let mut total: u64 = logs.iter().map(|(bytes, _)| bytes).sum();
    logs.retain(|(bytes, _)| *bytes >= MIN_SPARED_BYTES);
    logs.sort_by_key(|(bytes, _)| *bytes);

    let mut chosen = Vec::new();
    while total > BUDGET_BYTES && chosen.len() < MAX_POINTS_AT_ONCE {
        let Some((bytes, log)) = logs.pop() else { break };
        total -= bytes;
        chosen.push(log);
    }
    chosen
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::shard::shared::events::STEP_BYTES;

    #[test]
    fn equally_busy_logs_stay_within_the_budget_with_few_points() {
        for (count, least_bytes_per_point) in [(1, 100 << 20), (50, 4 << 20), (100, 2 << 20)] {
            let mut logs = vec![0; count];
            let mut points = 0;
            for _ in 0..1000 {
                logs.iter_mut().for_each(|bytes| *bytes += STEP_BYTES / count as u64);
                assert!(logs.iter().sum::<u64>() <= BUDGET_BYTES + STEP_BYTES);

                for log in choose(logs.iter().copied().zip(0..count).collect()) {
                    logs[log] = 0;
                    points += 1;
                }
            }
            assert!(1000 * STEP_BYTES / points >= least_bytes_per_point, "{count} logs");
        }
    }
}
