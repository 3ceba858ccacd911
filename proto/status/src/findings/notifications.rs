//! The finding of a machine whose notifier cannot post.

use super::{Finding, Rule};
use crate::doctor::facts::Facts;

/// The notifier writes the reason of a failed post here, and removes the file after the next successful one.
pub const FAILURE_FILE: &str = "/run/zookeeper-kafka-notify.failed";

pub(crate) fn read_failure() -> Option<String> {
    std::fs::read_to_string(FAILURE_FILE).ok()
}

fn describe(reason: &str) -> Finding {
    let sentence = format!("Notifications from this machine do not reach you: {reason}.");
    Rule::Notify.warning(sentence, "scripts/deploy.sh --notify URL")
}

pub fn own_finding() -> Option<Finding> {
    read_failure().as_deref().map(describe)
}

pub(crate) fn check(facts: &Facts) -> Vec<Finding> {
    let machines = facts.machines.iter();
    machines.filter_map(|one| Some(describe(one.failed_post.as_ref()?).on_machine(one))).collect()
}
