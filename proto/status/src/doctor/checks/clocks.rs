//! Checks of the clocks: against each other, and against the times of files and znodes.

use proto_runtime::format::text::format_duration;

use crate::doctor::facts::{Facts, Machine};
use crate::findings::{Finding, Rule};

/// Clocks differ from here on.
const CLOCK_LIMIT_MS: i64 = 1000;
/// A change that is further ahead shows a clock that is behind.
const MAX_AHEAD_MS: i64 = 60_000;

pub(super) fn set_clock_command(machine: Option<&Machine>) -> &'static str {
    if machine.is_some_and(|machine| !machine.units.is_empty()) {
        "compare date with a correct clock, then: timedatectl set-ntp true"
    } else {
        "compare date with a correct clock, and give the machine a time server. A container has its host's clock"
    }
}

/// Returns the machine whose clock most others agree with, and that clock. Of two, that of the doctor's machine decides.
fn reference_clock(facts: &Facts) -> Option<(&Machine, i64)> {
    let mut clocks: Vec<_> = facts
        .machines
        .iter()
        .filter_map(|machine| Some((machine, machine.clock_ahead_ms?)))
        .collect();
    clocks.sort_by_key(|(_, ahead)| *ahead);
    let middle = clocks.get(clocks.len().saturating_sub(1) / 2..=clocks.len() / 2)?;
    middle.iter().copied().min_by_key(|(_, ahead)| ahead.unsigned_abs())
}

pub(super) fn check_differences(facts: &Facts) -> Vec<Finding> {
    let Some((reference, base)) = reference_clock(facts) else {
        return Vec::new();
    };

    let differ = facts.machines.iter().filter_map(|machine| {
        let apart = machine.clock_ahead_ms? - base;
        let error = machine.clock_error_ms + reference.clock_error_ms;
        (apart.abs() - error > CLOCK_LIMIT_MS).then(|| {
            let direction = if apart > 0 { "ahead of" } else { "behind" };
            let seconds = apart.abs() / 1000;
            let name = &reference.name;
            let sentence = format!("the clock is {seconds} s {direction} that of {name}");
            Rule::Clock.warning(sentence, set_clock_command(Some(machine))).on_machine(machine)
        })
    });
    differ.collect()
}

/// Returns the change that is furthest ahead of a machine's clock.
fn future_change(machine: &Machine) -> Option<(i64, String)> {
    let folders = machine.folders.iter().filter_map(|folder| {
        Some((folder.changed_ahead_ms?, format!("the last change in {}", folder.path)))
    });
    let tree = machine.ensemble.tree.as_ref().and_then(|tree| tree.changed_ahead_ms);
    let tree = tree.map(|ms| (ms, "the last change of a znode".to_owned()));
    let program =
        (machine.installed_ms_ago.saturating_neg(), "the installation of this program".to_owned());
    folders.chain(tree).chain([program]).max().filter(|(ms, _)| *ms > MAX_AHEAD_MS)
}

/// Finds that the clock of the doctor's own machine is behind. Times of records cannot be judged then.
pub fn check_own_clock(facts: &Facts) -> Vec<Finding> {
    let (machine, change) = match reference_clock(facts) {
        Some((other, ms)) => {
            let change = (ms - other.clock_error_ms > MAX_AHEAD_MS)
                .then(|| (ms, format!("that of {}", other.name)));
            (None, change)
        }
        None => (facts.machines.first(), facts.machines.first().and_then(future_change)),
    };

    let found = change.map(|(ms, what)| {
        let time = format_duration(ms.unsigned_abs());
        let sentence = format!("the clock of the doctor's machine is {time} behind {what}");
        Rule::Clock.warning(sentence, set_clock_command(machine))
    });
    found.into_iter().collect()
}
