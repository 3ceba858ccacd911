//! The finding of a broker without replicas.

use std::collections::BTreeMap;

/// Returns the `running` brokers that a balance would give their first replica. `replicas` has the broker of each replica.
pub fn find_empty_brokers(
    running: impl Iterator<Item = i32>,
    replicas: impl Iterator<Item = i32>,
) -> Vec<i32> {
    let mut counts: BTreeMap<i32, usize> = running.map(|id| (id, 0)).collect();
    for id in replicas {
        match counts.get_mut(&id) {
            Some(count) => *count += 1,
            // A stopped broker is the more urgent problem, and a balance leaves out its partitions.
            None => return Vec::new(),
        }
    }
    let has_surplus = counts.values().any(|count| *count > 1);
    counts.retain(|_, count| has_surplus && *count == 0);
    counts.into_keys().collect()
}

/// Returns the remedy. `address` must be safe in a shell.
pub fn balance_command(address: &str) -> String {
    format!("kafka-reassign-partitions.sh --bootstrap-server {address} --balance --execute")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_broker_counts_only_if_a_balance_would_fill_it() {
        let find = |replicas: &[i32]| find_empty_brokers(1..=3, replicas.iter().copied());
        assert_eq!(find(&[1, 1, 2]), [3]);
        for replicas in [&[][..], &[1, 2], &[1, 1, 2, 3], &[1, 1, 4]] {
            assert!(find(replicas).is_empty(), "{replicas:?}");
        }
    }
}
