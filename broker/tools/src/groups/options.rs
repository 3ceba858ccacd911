//! The flags of `kafka-consumer-groups`, and which of them go together.

use broker_common::flags::{Table, flag, may_take, options, takes_value};
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, split_list};

pub(super) const ABOUT: &str = "This tool helps to list all consumer groups, describe a consumer \
    group, delete consumer group info, or reset consumer group offsets.";

options! {
    Options {
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER,
        command_config: Option<String> = COMMAND_CONFIG,
        zookeeper: Option<String> = takes_value(
            "SERVERS",
            "ZooKeeper servers with the groups of the old consumers, as in Kafka 0.9 to 1.1: host:port[/chroot]",
        ),
        group: Vec<String> = takes_value("GROUP", "Consumer group. May be repeated"),
        all_groups: bool = flag("Select all groups"),
        topic: Vec<String> = takes_value("TOPIC", "Topic, or some of its partitions as topic:0,1,2. May be repeated"),
        all_topics: bool = flag("Select all topics for which the group has offsets"),
        list: bool = flag("List all groups"),
        describe: bool = flag("Describe groups and their lag"),
        delete: bool = flag("Delete groups"),
        reset_offsets: bool = flag("Set the offsets of groups without active members"),
        delete_offsets: bool = flag("Delete offsets of a group"),
        validate_regex: Option<String> = takes_value("REGEX", "Check the pattern of a subscription with group.protocol=consumer"),
        timeout: Option<u64> = takes_value("MS", "Time that a request may take"),
        dry_run: bool = flag("Only print the offsets that --reset-offsets would set"),
        execute: bool = flag("Set the offsets of --reset-offsets"),
        export: bool = flag("Print the offsets as CSV"),
        to_offset: Option<i64> = takes_value("OFFSET", "Reset to this offset"),
        from_file: Option<String> = takes_value("FILE", "Reset to the offsets of a CSV file"),
        to_datetime: Option<String> = takes_value("TIME", "Reset to a time: YYYY-MM-DDTHH:mm:SS.sss"),
        by_duration: Option<String> = takes_value("DURATION", "Reset to this time before now: PnDTnHnMnS"),
        to_earliest: bool = flag("Reset to the earliest offset"),
        to_latest: bool = flag("Reset to the latest offset"),
        to_current: bool = flag("Reset to the committed offset"),
        shift_by: Option<i64> = takes_value("COUNT", "Add this number to the committed offset. It may be negative"),
        members: bool = flag("Describe the members"),
        verbose: bool = flag("With --members, also print their partitions. Of a group with group.protocol=consumer, also print epochs"),
        offsets: bool = flag("Describe the offsets. This is the default of --describe"),
        state: Option<String> = may_take(
            "STATES",
            "",
            "Describe the state. With --list, print the state, or list only groups in these states",
        ),
        group_type: Option<String> = may_take(
            "TYPES",
            "",
            "With --list, print the type, or list only groups of these types",
        ).named("type"),
    }
    // of 0.9 to 1.1: there are no others
    ignored {
        "new-consumer" = flag(""),
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    List,
    Describe,
    Delete,
    ResetOffsets,
    DeleteOffsets,
}

pub(super) const ACTIONS: [(&str, Action); 5] = [
    ("list", Action::List),
    ("describe", Action::Describe),
    ("delete", Action::Delete),
    ("reset-offsets", Action::ResetOffsets),
    ("delete-offsets", Action::DeleteOffsets),
];

/// Where offsets are reset to.
const SCENARIOS: [&str; 8] = [
    "to-offset",
    "to-datetime",
    "by-duration",
    "to-earliest",
    "to-latest",
    "to-current",
    "shift-by",
    "from-file",
];

const DRY_RUN: &str = "WARN: No action will be performed as the --execute option is missing.In a \
    future major release, the default behavior of this command will be to prompt the user before \
    executing the reset rather than doing a dry run. You should add the --dry-run option \
    explicitly if you are scripting this command and want to keep the current default behavior \
    without prompting.";

/// Action on groups in ZooKeeper.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OldAction<'a> {
    List,
    Describe(&'a str),
    /// of one topic only, where one is named; of all groups where none is
    Delete(&'a [String], Option<&'a str>),
}

impl Options {
    /// Returns the action for `--zookeeper` (Java: `checkArgs` of 1.1).
    pub(super) fn check_old(&self) -> Result<OldAction<'_>, String> {
        if self.bootstrap_server.is_some() {
            return Err("Option [bootstrap-server] is not valid with [zookeeper].".to_owned());
        }
        if self.reset_offsets || self.delete_offsets {
            return Err("--reset-offsets and --delete-offsets need --bootstrap-server".to_owned());
        }

        let all = (self.all_groups, "all-groups");
        let of_members = (self.members || self.verbose, "members");
        let of_state = (self.state.is_some(), "state");
        let of_offsets = (self.offsets, "offsets");
        for (given, name) in [all, of_members, of_state, of_offsets] {
            if given {
                return Err(format!(
                    "Option(s) [{name}] are unavailable given other options on the command line"
                ));
            }
        }

        match (self.list, self.describe, self.delete) {
            (true, false, false) if !self.group.is_empty() => {
                Err("Option \"[group]\" can't be used with option \"[list]\"".to_owned())
            }
            (true, false, false) => Ok(OldAction::List),
            (false, true, false) => match self.group.first() {
                Some(group) => Ok(OldAction::Describe(group)),
                None => Err("Missing required argument \"[group]\"".to_owned()),
            },
            (false, false, true) if self.group.is_empty() && self.topic.is_empty() => {
                Err("Option [delete] either takes [group], [topic], or both".to_owned())
            }
            (false, false, true) => {
                Ok(OldAction::Delete(&self.group, self.topic.first().map(String::as_str)))
            }
            _ => {
                Err("Command must include exactly one action: --list, --describe, --delete"
                    .to_owned())
            }
        }
    }

    /// Returns the action, or the flags that are missing or contradict each other.
    pub(super) fn check(&self) -> Result<Action, String> {
        if self.bootstrap_server.is_none() {
            return Err("Missing required argument \"[bootstrap-server]\"".to_owned());
        }

        let Some((_, action)) = self.action(&ACTIONS) else {
            return Err("Command must include exactly one action: --list, --describe, --delete, \
                 --reset-offsets, --delete-offsets"
                .to_owned());
        };

        self.check_availability(action)?;
        let no_group = self.group.is_empty() && !self.all_groups;
        let scope = "[all-groups], [group]";
        match action {
            Action::List if !self.group.is_empty() => {
                return Err("Option \"[group]\" can't be used with option \"[list]\"".to_owned());
            }
            Action::Describe if no_group => {
                return Err(format!("Option [describe] takes one of these options: {scope}"));
            }
            Action::Describe
                if [self.members, self.offsets, self.state.is_some()]
                    .iter()
                    .filter(|given| **given)
                    .count()
                    > 1 =>
            {
                return Err(
                    "Option [describe] takes at most one of these options: [members], [offsets], \
                     [state]"
                        .to_owned(),
                );
            }
            Action::Describe if self.state.as_ref().is_some_and(|s| !s.is_empty()) => {
                return Err("Option [describe] does not take a value for [state]".to_owned());
            }
            Action::Delete if no_group => {
                return Err(format!("Option [delete] takes one of these options: {scope}"));
            }
            Action::Delete if !self.topic.is_empty() => {
                return Err(
                    "The consumer does not support topic-specific offset deletion from a consumer \
                     group."
                        .to_owned(),
                );
            }
            Action::DeleteOffsets if self.group.is_empty() || self.topic.is_empty() => {
                return Err(
                    "Option [delete-offsets] takes the following options: [group], [topic]"
                        .to_owned(),
                );
            }
            Action::DeleteOffsets if self.group.len() > 1 => {
                return Err("Option [delete-offsets] takes only one [group]".to_owned());
            }
            Action::ResetOffsets => self.check_reset(no_group)?,
            _ => {}
        }

        if !self.group.is_empty() && self.all_groups {
            return Err("Option \"[group]\" can't be used with option \"[all-groups]\"".to_owned());
        }

        match action {
            Action::List if !self.topic.is_empty() => {
                return Err("Option \"[topic]\" can't be used with option \"[list]\"".to_owned());
            }
            Action::Describe if !self.topic.is_empty() => {
                return Err(
                    "Option \"[topic]\" can't be used with option \"[describe]\"".to_owned()
                );
            }
            _ => {}
        }

        for argument in &self.topic {
            parse_topic_argument(argument).map_err(|failure| failure.0)?;
        }
        Ok(action)
    }

    fn check_availability(&self, action: Action) -> Result<(), String> {
        let describing = action == Action::Describe;
        for (given, name, fits) in [
            (self.members, "members", describing),
            (self.verbose, "verbose", describing),
            (self.offsets, "offsets", describing),
            (self.state.is_some(), "state", describing || action == Action::List),
            (self.group_type.is_some(), "type", action == Action::List),
        ] {
            if given && !fits {
                return Err(format!(
                    "Option(s) [{name}] are unavailable given other options on the command line"
                ));
            }
        }
        Ok(())
    }

    fn check_reset(&self, no_group: bool) -> Result<(), String> {
        if self.dry_run && self.execute {
            return Err(
                "Option [reset-offsets] only accepts one of [execute] and [dry-run]".to_owned()
            );
        }

        if !self.dry_run && !self.execute {
            eprintln!("{DRY_RUN}");
        }

        if no_group {
            return Err("Option [reset-offsets] takes one of these options: [all-groups], [group]"
                .to_owned());
        }

        let given = SCENARIOS.into_iter().filter(|name| self.is_given(name));
        let given: Vec<&str> = given.collect();
        match given[..] {
            [] => Err(
                "Option '[reset-offsets]' requires one of the following scenarios: [[to-offset], \
                 [to-current], [to-datetime], [from-file], [by-duration], [to-earliest], \
                 [to-latest], [shift-by]]"
                    .to_owned(),
            ),
            [one, other, ..] => {
                Err(format!("Option \"[{one}]\" can't be used with option \"[{other}]\""))
            }
            ["from-file"] => Ok(()),
            _ if self.topic.is_empty() && !self.all_topics => {
                Err("One of the reset scopes should be defined: --all-topics, --topic.".to_owned())
            }
            _ => Ok(()),
        }
    }
}

/// `topic[:0,1,...]` of `--topic`: its name, and the partitions that are named.
pub(super) fn parse_topic_argument(argument: &str) -> Result<(String, Option<Vec<i32>>), Failure> {
    let Some((topic, partitions)) = argument.split_once(':') else {
        return Ok((argument.to_owned(), None));
    };

    if partitions.is_empty() || partitions.contains(':') {
        return Err(Failure::new(format!(
            "Invalid topic arg '{argument}', expected topic name and partitions"
        )));
    }

    let number = |text: &str| {
        text.parse().map_err(|_| {
            Failure::new(format!("Invalid partition '{text}' specified in topic arg '{argument}''"))
        })
    };
    let numbers = split_list(partitions).map(number).collect::<Result<_, _>>()?;
    Ok((topic.to_owned(), Some(numbers)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(args: &str) -> Result<Action, String> {
        let all = format!("--bootstrap-server a:1 {args}");
        let parsed = Options::parse(all.split_whitespace().map(str::to_owned));
        parsed.unwrap().check()
    }

    #[test]
    fn flags_and_their_company() {
        assert_eq!(check("--list --state"), Ok(Action::List));
        assert_eq!(check("--list --state stable,empty --type"), Ok(Action::List));
        assert_eq!(check("--describe --all-groups --members --verbose"), Ok(Action::Describe));
        let reset = "--reset-offsets --dry-run --group g";
        assert_eq!(check(&format!("{reset} --all-topics --shift-by -2")), Ok(Action::ResetOffsets));
        assert!(check("--list --describe").unwrap_err().starts_with("Command must"));
        assert!(check("--list --members").unwrap_err().starts_with("Option(s) [members]"));
        assert!(check("--describe").unwrap_err().ends_with("[all-groups], [group]"));
        assert!(check(&format!("{reset} --to-latest")).unwrap_err().starts_with("One of the"));
        assert!(check(&format!("{reset} --topic t")).unwrap_err().contains("scenarios"));
        assert!(
            check(&format!("{reset} --topic t --to-latest --to-current"))
                .unwrap_err()
                .contains("can't be used with")
        );
        assert!(check("--delete --group g --topic t").is_err());
        assert!(
            check("--describe --group g --topic t").unwrap_err().ends_with("option \"[describe]\"")
        );
        let reset = format!("{reset} --by-duration -PT1H");
        assert_eq!(check(&format!("{reset} --topic t:0")), Ok(Action::ResetOffsets));
        assert!(check(&format!("{reset} --topic t:x")).is_err());
    }

    #[test]
    fn zookeeper_option_combinations() {
        let check = |args: &str| {
            let all = format!("--zookeeper a:1 {args}");
            let options = Options::parse(all.split_whitespace().map(str::to_owned)).unwrap();
            options.check_old().map(|action| format!("{action:?}"))
        };
        assert_eq!(check("--list").unwrap(), "List");
        assert_eq!(check("--describe --group g").unwrap(), "Describe(\"g\")");
        assert!(check("--describe").unwrap_err().starts_with("Missing"));
        assert!(check("--delete").unwrap_err().starts_with("Option [delete]"));
        assert_eq!(check("--delete --topic t").unwrap(), "Delete([], Some(\"t\"))");
        let both = check("--list --bootstrap-server b:1").unwrap_err();
        assert!(both.contains("is not valid with"), "{both}");
        assert!(check("--list --delete").unwrap_err().contains("one action"));
        assert!(check("--describe --group g --members").is_err());
    }

    #[test]
    fn topics_with_partitions() {
        assert_eq!(parse_topic_argument("t:0,2").unwrap(), ("t".to_owned(), Some(vec![0, 2])));
        assert_eq!(parse_topic_argument("t").unwrap(), ("t".to_owned(), None));
        let trailing = parse_topic_argument("t:0,").unwrap();
        assert_eq!(trailing, ("t".to_owned(), Some(vec![0])));
        assert!(parse_topic_argument("t:").is_err());
        assert!(parse_topic_argument("t:x").unwrap_err().0.contains("'x'"));
    }
}
