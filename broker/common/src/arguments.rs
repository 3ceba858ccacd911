//! Command lines of the broker and of the tools: mistakes are reported with the messages and exit codes of Java's. Mirrors
//! CommandLineUtils and CommandDefaultOptions.

use std::sync::LazyLock;

use clap::Command;
use clap::error::ErrorKind;
use proto::java::config_lint::Stray;
use proto_runtime::{eprintln, println, version};
use proto_security::secrets::{HIDDEN, mentions_secret};

use crate::flags::{self, ParsedArgs, Table, UsageError, usage};

/// The release whose tools these are, for `--version`.
pub const VERSION: &str = "3.9.2";

/// Name and version of these programs, in addition to Kafka's.
pub fn own_version() -> &'static str {
    static TEXT: LazyLock<String> =
        LazyLock::new(|| format!("broker {} in the place of Kafka {VERSION}", version::line()));
    &TEXT
}

/// Answers `--version`, and returns the exit code. Scripts read standard output, so it has only Kafka's number.
pub fn print_version() -> i32 {
    eprintln!("{}", own_version());
    println!("{VERSION}");
    0
}

/// A tool, and how it reports mistakes in its arguments.
pub struct Tool {
    /// printed before the options with `--help`
    pub about: &'static str,
    /// the same where there are no arguments; `None`: what is missing is reported
    pub alone: Option<&'static str>,
    /// reports a value that cannot be read; gives the exit code
    pub bad_value: fn(&str) -> i32,
}

/// Reports a value as any other mistake.
pub fn on_standard_error(message: &str) -> i32 {
    eprintln!("{message}");
    1
}

/// Parses the arguments. Mistakes have the messages and the exit codes of Java's tools; as theirs, help goes to
/// standard error with code 1. Words that belong to no option are passed over, as Java's tools do; but with a warning.
pub fn parse<T: Table>(tool: &Tool, args: Vec<String>) -> Result<T, i32> {
    let (options, words) = parse_with_words(tool, args.clone())?;
    check_extra_words(&words, &args)?;
    Ok(options)
}

/// Parses the command line of a tool that also takes words.
pub fn parse_with_words<T: Table>(tool: &Tool, args: Vec<String>) -> Result<(T, Vec<String>), i32> {
    let flags = [T::flags(), vec![flags::HELP, flags::VERSION]].concat();
    let help = |about: &str| on_standard_error(&format!("{about}\n{}", usage(&flags)));
    if args.is_empty()
        && let Some(about) = tool.alone
    {
        return Err(help(about));
    }

    let given = match ParsedArgs::parse(&flags, args) {
        Ok(given) => given,
        Err(mistake) => return Err(on_standard_error(mistake.text())),
    };
    if given.has("help") {
        return Err(help(tool.about));
    }

    answer_version_and_warn(&given)?;
    match T::read(&given) {
        Ok(options) => Ok((options, given.words)),
        Err(UsageError::Value(text)) => Err((tool.bad_value)(&text)),
        Err(UsageError::Option(text)) => Err(on_standard_error(&text)),
    }
}

/// Builds the definition of a tool that Apache does not have. Such a tool has clap's own help and errors.
pub fn own_command<T: Table>(name: &'static str) -> Command {
    flags::command(name, &own_flags::<T>()).disable_help_flag(false)
}

fn own_flags<T: Table>() -> Vec<flags::Flag> {
    [T::flags(), vec![flags::VERSION]].concat()
}

/// Parses the arguments with an [`own_command`]. The error is the exit code: 0 after help, 1 after a mistake.
pub fn parse_own<T: Table>(mut command: Command, mut args: Vec<String>) -> Result<T, i32> {
    if args.is_empty() || asks_for_help(&args) {
        args = vec!["--help".to_owned()];
    }

    let report = |error: clap::Error| {
        // The reader may be gone.
        let _ = error.print();
        i32::from(error.use_stderr())
    };
    if let Some(name) = flags::switch_with_value(&own_flags::<T>(), &args) {
        let text = format!("--{name} takes no value: give it alone, or leave it out");
        return Err(report(command.error(ErrorKind::TooManyValues, text)));
    }

    let given = ParsedArgs::parse_with(&mut command, &own_flags::<T>(), args).map_err(report)?;
    answer_version_and_warn(&given)?;
    T::read(&given)
        .map_err(|mistake| report(command.error(ErrorKind::InvalidValue, mistake.text())))
}

/// Whether any argument is `-h` or `--help`, also in the place of a value.
pub fn asks_for_help(args: &[String]) -> bool {
    args.iter().any(|arg| arg == "-h" || arg == "--help")
}

fn answer_version_and_warn(given: &ParsedArgs) -> Result<(), i32> {
    if given.has("version") {
        return Err(print_version());
    }
    for line in stray_character_warnings(given) {
        tracing::warn!("{line}");
    }
    Ok(())
}

/// Options whose values are text of records, or between them.
const TEXTS: [&str; 4] = ["property", "formatter-property", "reader-property", "payload-delimiter"];

/// A line for each value with a character that came with pasted text. It counts as it stands: names may have it.
fn stray_character_warnings(given: &ParsedArgs) -> Vec<String> {
    let names = given.values().filter(|(name, _)| !TEXTS.contains(name));
    let lines = names.filter_map(|(name, value)| {
        let stray = Stray::find(value)?;
        let at = stray.position;
        let value = if mentions_secret(name) || mentions_secret(value) { HIDDEN } else { value };
        Some(format!(
            "--{name} {value} has {stray} as its character {at}: if you pasted it, type it again"
        ))
    });
    lines.collect()
}

/// Words that belong to no option are passed over with a warning. One that was meant to be an option is refused. A word
/// behind an argument that names a secret is not shown: it may be the part of that secret after a blank.
pub fn check_extra_words(words: &[String], args: &[String]) -> Result<(), i32> {
    let harmless: Vec<&String> = args.iter().take_while(|one| !mentions_secret(one)).collect();
    for word in words {
        let name = word.trim_start_matches(['\u{2014}', '\u{2013}']);
        if name.len() < word.len() {
            let name = name.trim_start_matches('-');
            // as word processors and web pages print two hyphens
            return Err(on_standard_error(&format!(
                "'{word}' begins with a long dash instead of two hyphens: write --{name}"
            )));
        }
        let word = if harmless.contains(&word) { word } else { HIDDEN };
        tracing::warn!("'{word}' belongs to no option and is ignored");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::flags::takes_value;

    #[test]
    fn own_tool_refuses_a_switch_with_a_value() {
        crate::options! {
            Switches { execute: bool = flags::flag("Execute"), }
        }
        let executes = |arg: &str| {
            let command = flags::command("tool", &own_flags::<Switches>());
            parse_own::<Switches>(command, vec![arg.to_owned()]).map(|options| options.execute)
        };
        assert_eq!(executes("--execute"), Ok(true));
        assert_eq!(executes("--execute=true"), Ok(true));
        assert_eq!(executes("--execute=false"), Err(1));
    }

    #[test]
    fn pasted_characters_are_named_unless_they_are_text() {
        let flags = [takes_value("", "").named("topic"), takes_value("", "").named("property")];
        let lines = |args: [&str; 2]| {
            let given = ParsedArgs::parse(&flags, args.map(str::to_owned)).unwrap();
            stray_character_warnings(&given)
        };
        assert_eq!(
            lines(["--topic", "t\u{200b}"]),
            [
                "--topic t\u{200b} has a character that cannot be seen (U+200B) as its character 2: if you pasted it, \
                 type it again"
            ]
        );
        assert!(lines(["--property", "key.separator=\u{a0}"]).is_empty());
        assert!(lines(["--topic", "caf\u{e9}\u{2013}bar"]).is_empty());
    }
}
