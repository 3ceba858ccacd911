//! The flags of `kafka-reassign-partitions`, and which of them go together.

use std::time::Duration;

use broker_common::flags::{Table, flag, options, takes_value};
use kafka_record_tools::shared::options::{BOOTSTRAP_SERVER, COMMAND_CONFIG, ZOOKEEPER};

options! {
    Options {
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER,
        command_config: Option<String> = COMMAND_CONFIG,
        zookeeper: Option<String> = ZOOKEEPER.only_with(&["generate", "execute", "verify"]),
        generate: bool = flag("Propose an assignment for the partitions of some topics, and change nothing"),
        balance: bool = flag("Plan the fewest moves that even out replicas and preferred leaders over the brokers"),
        drain: Option<String> = takes_value("IDS", "Plan the moves of all replicas off these brokers, separated by commas"),
        execute: bool = flag(
            "Carry out the plan of --balance or --drain and wait for its end, or begin the reassignment of \
             --reassignment-json-file",
        ),
        verify: bool = flag("Print the progress of --reassignment-json-file, and remove its throttles once it is complete"),
        cancel: bool = flag("Stop a reassignment. The partitions return to their previous replicas"),
        list: bool = flag("List the active reassignments"),
        reassignment_json_file: Option<String> = takes_value(
            "FILE",
            "File with partitions, their new replicas, and optional log directories: \
             {\"partitions\":[{\"topic\":\"foo\",\"partition\":1,\"replicas\":[1,2],\"log_dirs\":[\"any\",\"/data/2\"]}],\"version\":1}",
        ).needed_with(&["execute", "verify", "cancel"]),
        topics_to_move_json_file: Option<String> = takes_value(
            "FILE",
            "File with topics for --generate: {\"topics\":[{\"topic\":\"foo\"},{\"topic\":\"foo1\"}],\"version\":1}",
        ).needed_with(&["generate"]),
        broker_list: Option<String> = takes_value("IDS", "Ids of the brokers for --generate, separated by commas")
            .needed_with(&["generate"]),
        disable_rack_aware: bool = flag("Assign replicas without regard to racks")
            .only_with(&["generate", "balance", "drain"]),
        throttle: Option<i64> = takes_value("RATE", "Bytes per second for moves between brokers").only_with(&["execute", "balance", "drain"]),
        replica_alter_log_dirs_throttle: Option<i64> = takes_value(
            "RATE",
            "Bytes per second for moves between the log directories of a broker",
        ).only_with(&["execute"]),
        timeout: Option<i64> = takes_value(
            "MS",
            "Time to wait until moves between log directories begin",
        ).only_with(&["execute", "cancel"]),
        additional: bool = flag("Add to the active reassignments, or change their throttle")
            .only_with(&["execute"]),
        disallow_replication_factor_change: bool = flag("Begin no reassignment if the file changes a partition's number of replicas")
            .only_with(&["execute"]),
        preserve_throttles: bool = flag("Keep the throttles").only_with(&["verify", "cancel"]),
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Action {
    Generate,
    Execute,
    Verify,
    Cancel,
    List,
    /// `--balance` or `--drain`
    Place,
}

/// `--execute` is first: it is no action of its own next to `--balance` or `--drain`.
const ACTIONS: [(&str, Action); 7] = [
    ("execute", Action::Execute),
    ("generate", Action::Generate),
    ("balance", Action::Place),
    ("drain", Action::Place),
    ("verify", Action::Verify),
    ("cancel", Action::Cancel),
    ("list", Action::List),
];

/// Options that have no effect with --zookeeper alone.
const BY_BROKERS: [&str; 7] = [
    "balance",
    "drain",
    "replica-alter-log-dirs-throttle",
    "timeout",
    "additional",
    "cancel",
    "list",
];

impl Options {
    /// For moves between log directories: a replica may have to come to its broker first.
    pub(super) fn move_start_timeout(&self) -> Duration {
        let millis = self.timeout.map_or(10_000, |timeout| timeout.max(0));
        Duration::from_millis(u64::try_from(millis).unwrap_or_default())
    }

    /// Returns the action, or the flags that are missing or contradict each other.
    pub(super) fn check(&self) -> Result<Action, String> {
        let places = self.balance || self.drain.is_some();
        let Some((name, action)) = self.action(&ACTIONS[usize::from(places)..]) else {
            return Err(
                "Command must include exactly one action: --generate, --execute, --verify, --cancel, --list, --balance, --drain"
                    .to_owned(),
            );
        };

        if self.bootstrap_server.is_none() && self.zookeeper.is_none() {
            return Err("Please specify --bootstrap-server".to_owned());
        }
        if let Some(missing) = self.missing_with(name) {
            return Err(format!("Missing required argument \"[{missing}]\""));
        }
        if let Some(unfit) = self.unfit_with(name) {
            return Err(format!("Option \"[{unfit}]\" can't be used with action \"[{name}]\""));
        }

        let mut by_brokers = BY_BROKERS.into_iter().filter(|name| self.is_given(name));
        match by_brokers.next() {
            Some(flag) if self.bootstrap_server.is_none() => {
                Err(format!("You must specify --bootstrap-server when using \"[{flag}]\""))
            }
            _ => Ok(action),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_that_do_not_go_together_give_the_messages_of_java() {
        let check = |line: &str| {
            let options = Options::parse(line.split(' ').map(str::to_owned));
            options.unwrap().check()
        };
        let brokers = "--bootstrap-server a:1";
        assert_eq!(check(&format!("{brokers} --list")), Ok(Action::List));
        assert_eq!(check("--list"), Err("Please specify --bootstrap-server".into()));
        assert_eq!(
            check(&format!("{brokers} --execute")),
            Err("Missing required argument \"[reassignment-json-file]\"".into())
        );
        assert_eq!(
            check(&format!("{brokers} --verify --reassignment-json-file f --throttle 5")),
            Err("Option \"[throttle]\" can't be used with action \"[verify]\"".into())
        );
        for (flags, result) in [
            ("--balance", Ok(Action::Place)),
            ("--drain 3 --execute --throttle 5", Ok(Action::Place)),
            ("--balance --drain 3", Err("Command must include exactly one action")),
            ("--balance --verify", Err("Command must include exactly one action")),
            (
                "--balance --execute --reassignment-json-file f",
                Err("Option \"[reassignment-json-file]\" can't be"),
            ),
        ] {
            match (check(&format!("{brokers} {flags}")), result) {
                (Err(text), Err(start)) => assert!(text.starts_with(start), "{text}"),
                (found, _) => assert_eq!(found.ok(), result.ok(), "{flags}"),
            }
        }
        let old = "--zookeeper z:1 --execute --reassignment-json-file f";
        assert_eq!(check(old), Ok(Action::Execute));
        assert_eq!(
            check(&format!("{old} --additional")),
            Err("You must specify --bootstrap-server when using \"[additional]\"".into())
        );
    }
}
