//! Command lines of the doctor and of why. clap parses them, and prints help and errors. Released versions also accept the
//! spellings of Kafka's tools, and other machines send those over ssh, so they are rewritten first.
#![allow(clippy::print_stderr, reason = "a command line tool")]

use clap::{Arg, ArgAction, ArgMatches, Command};
use proto::java::config_lint::Stray;
use proto_runtime::format::text::format_name;
use proto_runtime::process::spelling::{Takes, respell};
use proto_security::secrets::{HIDDEN, mentions_secret};

use super::{NO_RESULT, Program};

/// Id of the arguments that belong to no option.
const WORDS: &str = "words";

pub(crate) fn flag(name: &'static str, help: &'static str) -> Arg {
    let flag = Arg::new(name).long(name).help(help);
    flag.action(ArgAction::SetTrue).overrides_with(name)
}

pub(crate) fn option(name: &'static str, value: &'static str, help: &'static str) -> Arg {
    Arg::new(name).long(name).value_name(value).help(help)
}

/// An option with one file or more.
pub(crate) fn files(name: &'static str, help: &'static str) -> Arg {
    let files = option(name, "file", help).value_hint(clap::ValueHint::AnyPath);
    files.action(ArgAction::Append).num_args(1..)
}

pub(crate) fn config() -> Arg {
    files(
        "config",
        "zoo.cfg and server.properties of this machine's servers, or their folders; without it those that the installation's servers run with",
    )
}

pub(crate) fn json() -> Arg {
    flag("json", "One JSON object instead of text")
}

pub(crate) fn command(
    name: &'static str,
    about: &'static str,
    exit_codes: &'static str,
    options: Vec<Arg>,
) -> Command {
    let command = Command::new(name).bin_name(name).about(about).after_help(exit_codes);
    let command = command.infer_long_args(true).disable_version_flag(true);
    command.args(options).arg(flag("version", "Print the version"))
}

/// A command line that was understood.
#[derive(Debug)]
pub(crate) struct Arguments(ArgMatches);

impl Arguments {
    /// Returns the exit code if the tool has to end: after help, the version or a mistake.
    pub(crate) fn parse(
        program: Program,
        command: Command,
        args: Vec<String>,
    ) -> Result<Self, i32> {
        let args = if args.iter().any(|arg| ["-h", "--help"].contains(&arg.as_str())) {
            vec!["--help".to_owned()]
        } else {
            respell(args, |typed| look_up(&command, typed))
        };
        args.iter()
            .filter_map(|arg| stray_character_warning(arg))
            .for_each(|line| tracing::warn!("{line}"));

        // The tools have sentences of their own for these.
        let words = Arg::new(WORDS).action(ArgAction::Append).hide(true);
        match command.no_binary_name(true).arg(words).try_get_matches_from(args) {
            Ok(given) if given.get_flag("version") => Err((program.print_version)()),
            Ok(given) => Ok(Self(given)),
            Err(mut error) => {
                // The tip would advise to pass a misspelt option as a word.
                error.remove(clap::error::ContextKind::Suggested);
                let _ = error.print();
                Err(if error.use_stderr() { NO_RESULT } else { 0 })
            }
        }
    }

    pub(crate) fn has(&self, flag: &str) -> bool {
        self.0.get_flag(flag)
    }

    pub(crate) fn value<T: Clone + Send + Sync + 'static>(&self, option: &str) -> Option<T> {
        self.0.get_one(option).cloned()
    }

    pub(crate) fn values(&self, option: &str) -> Vec<String> {
        self.0.get_many(option).into_iter().flatten().cloned().collect()
    }

    /// Returns the first argument that belongs to no option.
    pub(crate) fn first_word(&self) -> Option<String> {
        self.value(WORDS)
    }

    /// Warns of each argument that belongs to no option. Returns the exit code if one was meant to be an option.
    pub(crate) fn skip_words(&self, args: &[String]) -> Result<(), i32> {
        // A shell splits a secret with blanks into several arguments.
        let harmless = || args.iter().take_while(|arg| !mentions_secret(arg));
        for word in self.values(WORDS) {
            let shown = if harmless().any(|arg| *arg == word) {
                format_name(&word)
            } else {
                HIDDEN.to_owned()
            };
            if word.starts_with(['\u{2013}', '\u{2014}']) {
                let name = shown.trim_start_matches(['\u{2013}', '\u{2014}', '-']);
                eprintln!(
                    "'{shown}' begins with a long dash instead of two hyphens: write --{name}"
                );
                return Err(NO_RESULT);
            }
            tracing::warn!("'{shown}' belongs to no option and is ignored");
        }
        Ok(())
    }
}

/// Returns the only option whose name begins with `typed`, or the one with that name.
fn find<'a>(command: &'a Command, typed: &str) -> Option<&'a Arg> {
    let options = || command.get_arguments();
    let mut longer = options().filter(|option| option.get_id().as_str().starts_with(typed));
    let exact = options().find(|option| option.get_id() == typed);
    exact.or_else(|| longer.next().filter(|_| longer.next().is_none()))
}

/// Completes a shortened name. The value of a flag is ignored: released versions send `--leader=''`.
fn look_up(command: &Command, typed: &str) -> (String, Takes) {
    let Some(option) = find(command, typed) else { return (format_name(typed), Takes::Nothing) };
    let takes = match option.get_action() {
        ArgAction::SetTrue => Takes::Nothing,
        ArgAction::Append => Takes::Many,
        _ => Takes::One,
    };
    (option.get_id().to_string(), takes)
}

/// Returns a line about a value with a character that pasted text brings along. The value applies as it is.
fn stray_character_warning(respelt: &str) -> Option<String> {
    let (name, value) = respelt.strip_prefix("--")?.split_once('=')?;
    let stray = Stray::find(value)?;
    let shown = if mentions_secret(value) { HIDDEN } else { value };
    let at = stray.position;
    Some(format!(
        "--{name} {shown} has {stray} as its character {at}: if you pasted it, type it again"
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{doctor, why};

    const PROGRAM: Program = Program { name: "tool", print_version: || 7 };

    fn parse(command: fn(&'static str) -> Command, line: &str) -> Result<Arguments, i32> {
        Arguments::parse(PROGRAM, command("tool"), line.split(' ').map(str::to_owned).collect())
    }

    #[test]
    fn definitions_are_consistent() {
        doctor::command("doctor").debug_assert();
        why::command("why").debug_assert();
    }

    #[test]
    fn released_spellings_are_accepted() {
        for line in [
            "--group -g --leader --config a b",
            "-group=-g -leader -leader --config=a b",
            "--gr -g --leader= --conf a --config=b --",
        ] {
            let given = parse(why::command, line).unwrap();
            assert_eq!(given.value::<String>("group").unwrap(), "-g", "{line}");
            assert_eq!(given.values("config"), ["a", "b"], "{line}");
            assert!(given.has("leader") && given.first_word().is_none(), "{line}");
        }
    }

    #[test]
    fn mistakes_help_and_version_end_the_tool() {
        for (line, code) in [
            ("--nonsense", NO_RESULT),
            ("--co a", NO_RESULT),
            ("--restart", NO_RESULT),
            ("--restart x", NO_RESULT),
            ("--ssh a --ssh b", NO_RESULT),
            ("--nonsense -h", 0),
            ("-version", 7),
        ] {
            assert_eq!(parse(doctor::command, line).unwrap_err(), code, "{line}");
        }
    }

    #[test]
    fn word_with_a_long_dash_is_refused() {
        let skip =
            |word: &str| parse(doctor::command, word).unwrap().skip_words(&[word.to_owned()]);
        assert_eq!([skip("json"), skip("\u{2014}json")], [Ok(()), Err(NO_RESULT)]);
    }
}
