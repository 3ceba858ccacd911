//! Command lines of the toolkits: clap with the spellings, messages and help of Apache Commons CLI 1.5 (Java:
//! `DefaultParser`, `HelpFormatter`). It takes `-rv`, `-z5`, `--recover`, `-recover`, `--rec` and `--zxid=5`.

use clap::error::ErrorKind;
use clap::{Arg, ArgAction, ArgMatches, Command, ValueHint};
use zk_service::net::environment::own_version;

/// Java's `ParseException`.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum OptionError {
    #[error("Unrecognized option: {0}")]
    Unrecognized(String),
    #[error("Ambiguous option: '{word}'  (could be: '{}')", .names.join("', '"))]
    Ambiguous { word: String, names: Vec<String> },
    #[error("Missing argument for option: {0}")]
    MissingValue(char),
    #[error("Missing required option{}: {}", if .0.len() == 1 { "" } else { "s" }, .0.join(", "))]
    MissingOptions(Vec<String>),
    #[error("For input string: \"{0}\"")]
    NotANumber(String),
}

/// Prints the version if `--version` is the only argument. Apache's tools do not have this option, so it has no
/// abbreviation: `--ver` means `--verbose`.
pub(super) fn answer_version(args: &[String]) -> bool {
    let is_asked = args == ["--version"];
    if is_asked {
        out!("{}", own_version());
    }
    is_asked
}

/// Returns a command without clap's `--help`, for arguments without the program's name.
pub(super) fn command(name: &'static str) -> Command {
    Command::new(name).no_binary_name(true).disable_help_flag(true).args_override_self(true)
}

pub(super) fn flag(short: Option<char>, long: &'static str, help: &'static str) -> Arg {
    let arg = Arg::new(long).short(short).long(long).help(help);
    arg.action(ArgAction::SetTrue)
}

pub(super) fn value(
    short: char,
    long: &'static str,
    name: &'static str,
    help: &'static str,
) -> Arg {
    let arg = flag(Some(short), long, help).action(ArgAction::Append);
    arg.value_name(name).value_hint(ValueHint::Other)
}

/// Returns the value of an argument. Java takes the first of several.
pub(super) fn first_value<'a>(matches: &'a ArgMatches, id: &str) -> Option<&'a str> {
    matches.get_one::<String>(id).map(String::as_str)
}

/// Parses the arguments. `command` has a positional argument that takes any number of words.
pub(super) fn parse(command: &mut Command, args: &[String]) -> Result<ArgMatches, OptionError> {
    let mut respelled = args.to_vec();
    // A value never begins with a hyphen, so each option is checked alone. Java's messages need its whole word.
    let options = args.iter().take_while(|word| *word != "--").enumerate();
    for (at, word) in options.filter(|(_, word)| word.starts_with('-') && *word != "-") {
        respelled[at] = respell(command, word)?;
        let Err(error) = command.try_get_matches_from_mut([&respelled[at]]) else {
            continue;
        };
        if error.kind() != ErrorKind::InvalidValue {
            return Err(OptionError::Unrecognized(word.clone()));
        }

        if args.get(at + 1).is_none_or(|next| next.starts_with('-')) {
            let option = &respelled[at];
            let long =
                command.get_arguments().find(|arg| arg.get_long() == option.strip_prefix("--"));
            let letter = long.and_then(Arg::get_short).or(option.chars().last());
            return Err(OptionError::MissingValue(letter.unwrap_or_default()));
        }
    }

    let matches = command.try_get_matches_from_mut(respelled);
    matches.map_err(|_| OptionError::Unrecognized(args.join(" ")))
}

/// Gives a long option two hyphens and its whole name. Java ignores the value of `--recover=x`.
fn respell(command: &Command, word: &str) -> Result<String, OptionError> {
    let (name, value) = word.split_at(word.find('=').unwrap_or(word.len()));
    let name = name.trim_start_matches('-');
    let has_two_hyphens = word.starts_with("--");
    let options = || command.get_arguments().filter_map(|arg| Some((arg.get_long()?, arg)));
    let is_letter =
        |arg: &Arg| !has_two_hyphens && arg.get_short().is_some_and(|it| name == it.to_string());
    let found: Vec<_> = match options().find(|(long, arg)| *long == name || is_letter(arg)) {
        Some(exact) => vec![exact],
        None => options().filter(|(long, _)| long.starts_with(name)).collect(),
    };

    match found[..] {
        [(long, arg)] if arg.get_action().takes_values() => Ok(format!("--{long}{value}")),
        [(long, _)] => Ok(format!("--{long}")),
        [_, ..] if has_two_hyphens => Err(OptionError::Ambiguous {
            word: word.to_owned(),
            names: found.iter().map(|(long, _)| (*long).to_owned()).collect(),
        }),
        _ => Ok(word.to_owned()),
    }
}

/// Returns Java's help: the usage line, and a row for each option.
pub(super) fn format_help(usage: &str, command: &Command) -> String {
    let row = |arg: &Arg| {
        let short = arg.get_short().map_or("   ".to_owned(), |it| format!("-{it},"));
        let names = if arg.get_action().takes_values() { arg.get_value_names() } else { None };
        let value = names.and_then(<[_]>::first);
        let value = value.map_or_else(String::new, |name| format!(" <{name}>"));
        Some((format!("{short}--{}{value}", arg.get_long()?), arg.get_help()?.to_string()))
    };
    let rows: Vec<_> = command.get_arguments().filter_map(row).collect();
    let width = rows.iter().map(|(label, _)| label.len()).max().unwrap_or(0);
    let rows = rows.iter().map(|(label, help)| format!("\n {label:width$}   {help}"));
    format!("usage: {usage}{}", rows.collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::txnlog;

    fn parse_line(line: &str) -> Result<ArgMatches, OptionError> {
        let words: Vec<_> = line.split(' ').map(str::to_owned).collect();
        parse(&mut txnlog::command("test"), &words)
    }

    #[test]
    fn all_spellings_of_an_option_mean_the_same() {
        for line in [
            "-rv -z 5 file",
            "file --recover --verbose --zxid=5",
            "-recover file -ver -z5 -z6",
            "--rec -v --zxid 5 -- file",
            "-r=x -vz 5 -r file",
        ] {
            let matches = parse_line(line).unwrap();
            assert!(matches.get_flag("recover") && matches.get_flag("verbose"), "{line}");
            assert_eq!(first_value(&matches, "zxid"), Some("5"), "{line}");
            assert_eq!(first_value(&matches, "FILE"), Some("file"), "{line}");
        }
    }

    #[test]
    fn messages_are_those_of_commons_cli() {
        for (line, message) in [
            ("-rx", "Unrecognized option: -rx"),
            ("--what=1", "Unrecognized option: --what=1"),
            ("--c", "Ambiguous option: '--c'  (could be: 'chop', 'cut')"),
            ("--zxid", "Missing argument for option: z"),
            ("-rz -5", "Missing argument for option: z"),
        ] {
            assert_eq!(parse_line(line).unwrap_err().to_string(), message);
        }
    }
}
