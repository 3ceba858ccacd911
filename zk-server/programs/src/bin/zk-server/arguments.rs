//! The command line of the server. Its first argument chooses the action, which takes all others.

use clap::error::ErrorKind;
use clap::{Arg, ArgAction, Command};

pub(crate) const USAGE: &str =
    "Usage: zk-server [-Dname=value ...] [--check] configfile | port datadir [ticktime] [maxcnxns]";

#[derive(Debug, Clone, Copy)]
pub(crate) enum Action {
    Serve,
    Check,
    Value,
    FourLetterWord,
    SecureFourLetterWord,
    Why,
    Scrub,
    Voter,
    Help,
    Version,
}

/// Each action with its option, the names of its values, and its help.
const ACTIONS: [(Action, &str, &[&str], &str); 7] = [
    (
        Action::Check,
        "check",
        &["FILE"],
        "Read the configuration as a start does, and start nothing. --json after it prints JSON",
    ),
    (Action::Value, "value", &["KEY", "FILE"], "Print the value of a key of the configuration"),
    (
        Action::FourLetterWord,
        "four-letter-word",
        &["HOST", "PORT", "WORD"],
        "Send a four-letter word, and print the answer",
    ),
    (
        Action::SecureFourLetterWord,
        "secure-four-letter-word",
        &["FILE", "WORD"],
        "Send a four-letter word to the TLS port of this configuration",
    ),
    (
        Action::Why,
        "why",
        &["DATADIR", "DATALOGDIR", "NAME", "VALUE"],
        "Print the history of a session or znode as JSON, for zkWhy.sh",
    ),
    (
        Action::Scrub,
        "scrub",
        &["DATADIR"],
        "Let the server that runs in this folder check its snapshots and logs now",
    ),
    (
        Action::Voter,
        "voter",
        &["FILE"],
        "Run as the controller of a Kafka node, whose broker starts this server and ends it by closing standard input",
    ),
];
const SERVE: &str = "serve";

fn command() -> Command {
    // Each action checks the number of its values.
    let options = ACTIONS.map(|(_, long, values, help)| {
        let option = Arg::new(long).long(long).value_names(values).help(help);
        option.num_args(0..).allow_hyphen_values(true)
    });
    let serve = Arg::new(SERVE).num_args(1..).trailing_var_arg(true).hide(true);
    let version = Arg::new("version").long("version").help("Print the version");
    Command::new("zk-server")
        .no_binary_name(true)
        .help_template(format!("{USAGE}\n\n{{all-args}}"))
        .version(proto_runtime::version::line())
        .disable_version_flag(true)
        .args(options)
        .args([serve, version.action(ArgAction::Version)])
}

pub(crate) fn help() -> String {
    command().render_help().to_string()
}

/// Returns the action with its values, or `None` if the first argument is an unknown option.
pub(crate) fn parse(arguments: &[String]) -> Option<(Action, Vec<String>)> {
    let matches = match command().try_get_matches_from(arguments) {
        Ok(matches) => matches,
        Err(error) if error.kind() == ErrorKind::DisplayHelp => {
            return Some((Action::Help, Vec::new()));
        }
        Err(error) if error.kind() == ErrorKind::DisplayVersion => {
            return Some((Action::Version, Vec::new()));
        }
        Err(_) => return None,
    };

    let values = |id| matches.get_many(id).into_iter().flatten().cloned().collect();
    if let Some((action, id, ..)) = ACTIONS.iter().find(|(_, id, ..)| matches.contains_id(id)) {
        return Some((*action, values(id)));
    }

    // Web pages and word processors put long dashes in the place of hyphens.
    let is_option = |first: &String| first.starts_with(['-', '\u{2013}', '\u{2014}']);
    (!arguments.first().is_some_and(is_option)).then(|| (Action::Serve, values(SERVE)))
}
