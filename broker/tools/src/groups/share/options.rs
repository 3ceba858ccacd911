//! The flags of `kafka-share-groups`, and which of them go together.

use broker_common::flags::{Table, flag, may_take, options, takes_value};
use kafka_record_tools::shared::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, split_list};

use crate::groups::options::{ACTIONS, Action};

pub(super) const ABOUT: &str = "This tool helps to list, describe, reset and delete share groups.";

options! {
    Options {
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER,
        command_config: Option<String> = COMMAND_CONFIG,
        group: Vec<String> = takes_value("GROUP", "Share group. May be repeated with --describe and --delete")
            .only_with(&["describe", "delete", "reset-offsets", "delete-offsets"]),
        all_groups: bool = flag("Select all share groups").only_with(&["describe", "delete"]),
        topic: Vec<String> = takes_value(
            "TOPIC",
            "Topic. With --reset-offsets also some of its partitions, as topic:0,1,2. May be repeated",
        ).only_with(&["reset-offsets", "delete-offsets"]),
        all_topics: bool = flag("Select all topics for which the group has offsets").only_with(&["reset-offsets"]),
        list: bool = flag("List all share groups"),
        describe: bool = flag("Describe share groups and their lag"),
        delete: bool = flag("Delete share groups without members"),
        reset_offsets: bool = flag("Set the start offsets of a share group without members"),
        delete_offsets: bool = flag("Delete the offsets of topics in a share group without members"),
        timeout: Option<u64> = takes_value("MS", "Time that a request may take"),
        dry_run: bool = flag("Only print the offsets that --reset-offsets would set").only_with(&["reset-offsets"]),
        execute: bool = flag("Set the offsets of --reset-offsets"),
        export: bool = flag("Print the offsets of --reset-offsets as CSV"),
        to_offset: Option<i64> = takes_value("OFFSET", "Reset to this offset"),
        from_file: Option<String> = takes_value("FILE", "Reset to the offsets of a CSV file"),
        to_current: bool = flag("Reset to the present start offset"),
        to_datetime: Option<String> = takes_value("TIME", "Reset to a time: YYYY-MM-DDTHH:mm:SS.sss"),
        to_earliest: bool = flag("Reset to the earliest offset"),
        to_latest: bool = flag("Reset to the latest offset"),
        members: bool = flag("Describe the members").only_with(&["describe"]),
        offsets: bool = flag("Describe the offsets. This is the default of --describe").only_with(&["describe"]),
        state: Option<String> = may_take(
            "STATES",
            "",
            "Describe the state. With --list, print the state, or list only groups in these states",
        ).only_with(&["describe", "list"]),
        verbose: bool = flag("Also print epochs").only_with(&["describe"]),
    }
}

const STATES: [&str; 3] = ["Stable", "Dead", "Empty"];

impl Options {
    /// Returns the action, or the flags that are missing or contradict each other.
    pub(super) fn check(&self) -> Result<Action, String> {
        if self.bootstrap_server.is_none() {
            return Err("Missing required argument \"[bootstrap-server]\"".into());
        }

        let Some((name, action)) = self.action(&ACTIONS) else {
            return Err("Command must include exactly one action: --list, --describe, --delete, --reset-offsets, \
                        --delete-offsets."
                .into());
        };

        if let Some(unfit) = self.unfit_with(name) {
            return Err(format!("Option \"[{unfit}]\" can't be used with option \"[{name}]\""));
        }

        match self.broken_rule(action) {
            Some(rule) => Err(format!("Option [{name}] {rule}")),
            None => self.states().map(|_| action),
        }
    }

    fn broken_rule(&self, action: Action) -> Option<&'static str> {
        let count = |flags: [bool; 3]| flags.into_iter().filter(|is_given| *is_given).count();
        let scenarios = count([self.to_datetime.is_some(), self.to_earliest, self.to_latest])
            + count([self.to_offset.is_some(), self.from_file.is_some(), self.to_current]);
        let has_topics = !self.topic.is_empty() || self.all_topics;
        let has_group = !self.group.is_empty();
        Some(match action {
            Action::Describe | Action::Delete if has_group && self.all_groups => {
                "takes either [group] or [all-groups], not both."
            }
            Action::Describe | Action::Delete if !has_group && !self.all_groups => {
                "takes one of these options: [all-groups], [group]"
            }
            Action::Describe if count([self.members, self.offsets, self.state.is_some()]) > 1 => {
                "takes at most one of these options: [members], [offsets], [state]"
            }
            Action::Describe if self.state.as_ref().is_some_and(|states| !states.is_empty()) => {
                "does not take a value for [state]"
            }
            Action::DeleteOffsets if !has_group || self.topic.is_empty() => {
                "takes the following options: [group], [topic]"
            }
            Action::DeleteOffsets | Action::ResetOffsets if self.group.len() > 1 => {
                "takes only one [group]"
            }
            Action::ResetOffsets if self.dry_run && self.execute => {
                "only accepts one of [execute] and [dry-run]"
            }
            Action::ResetOffsets if !self.dry_run && !self.execute => {
                "takes the option: [execute] or [dry-run]"
            }
            Action::ResetOffsets if !has_group => "takes the option: [group]",
            Action::ResetOffsets if has_topics == self.from_file.is_some() => {
                "takes one of these options: [all-topics], [from-file], [topic]"
            }
            Action::ResetOffsets if scenarios != 1 => {
                "takes one of these options: [from-file], [to-current], [to-datetime], [to-earliest], [to-latest], [to-offset]"
            }
            _ => return None,
        })
    }

    /// The states that `--list` is to show; none for all.
    pub(super) fn states(&self) -> Result<Vec<String>, String> {
        let text = self.state.as_deref().unwrap_or_default();
        let known = |name: &str| {
            let state = STATES.into_iter().find(|state| state.eq_ignore_ascii_case(name));
            let invalid =
                || format!("Invalid state list '{text}'. Valid states are: {}", STATES.join(", "));
            state.map(str::to_owned).ok_or_else(invalid)
        };
        split_list(text).map(known).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mistakes_are_named() {
        let reset = "--reset-offsets --group g --topic t";
        for (line, part) in [
            ("--list --describe", "exactly one action"),
            ("--list --state busy", "Valid states are"),
            ("--describe", "[all-groups], [group]"),
            ("--delete --group g --topic t", "\"[topic]\" can't be used"),
            ("--delete --group g --dry-run", "\"[dry-run]\" can't be used"),
            (&format!("{reset} --to-latest"), "[execute] or [dry-run]"),
            (&format!("{reset} --execute --to-latest --to-earliest"), "[to-datetime]"),
            (&format!("{reset} --execute --to-offset 1 --to-current"), "[to-offset]"),
            (&format!("{reset} --execute --from-file f"), "[from-file], [topic]"),
        ] {
            let words = format!("--bootstrap-server a:1 {line}");
            let options = Options::parse(words.split(' ').map(str::to_owned)).unwrap();
            let refusal = options.check().unwrap_err();
            assert!(refusal.contains(part), "{line}: {refusal}");
        }
    }
}
