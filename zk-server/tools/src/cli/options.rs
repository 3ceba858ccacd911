//! The options of a command: errors as `zkCli.sh` prints them, and the table of options in usages (Java:
//! `HelpFormatter`).

use std::fmt::Write;
use std::str::FromStr;

use super::commons_cli::{self, ParseError};
pub(super) use super::commons_cli::{Group, Opt, Parsed, flag, value};
use super::fail::Failure;

impl Parsed {
    /// The number that an option gives.
    pub(super) fn number<T: FromStr>(&self, option: &str) -> Result<Option<T>, Failure> {
        let parse = |text: &str| {
            let message = || format!("-{option} argument must be a number, not \"{text}\"");
            text.parse().map_err(|_| Failure::new(message()))
        };
        self.value(option).map(parse).transpose()
    }

    /// Returns the expected version: that of `-v`, or else `last`, a last word in the form of 3.4. Java ignores any other word there.
    pub(super) fn version(&self, last: Option<&String>) -> Result<i32, Failure> {
        let parse = |word: &String| {
            let advice = "Give one path, and put quotes around data with spaces.";
            word.parse().map_err(|_| {
                Failure::new(format!(
                    "\"{word}\" is one word too many, so nothing was changed. {advice}"
                ))
            })
        };
        let of_word = last.map(parse).transpose()?;
        Ok(self.number("v")?.or(of_word).unwrap_or(-1))
    }
}

/// Parses `words`, the command's name first. The error is the text that Java prints.
pub(super) fn parse(known: &[Opt], group: Group, words: &[String]) -> Result<Parsed, String> {
    commons_cli::parse(known, group, words).map_err(|ParseError { class, message }| {
        format!("org.apache.commons.cli.{class}Exception: {message}")
    })
}

/// The table of options of a usage text; each line ends with a newline.
pub(super) fn format_help(known: &[Opt]) -> String {
    let mut sorted: Vec<_> = known.iter().collect();
    sorted.sort_by_key(|o| o.name.to_lowercase());
    let label = |o: &Opt| format!("-{}{}", o.name, if o.takes_value { " <arg>" } else { "" });
    let width = sorted.iter().map(|o| label(o).len()).max().unwrap_or(0);
    let mut text = String::new();
    for option in sorted {
        // Writing to a string does not fail.
        let _ = writeln!(text, " {:width$}   {}", label(option), option.help);
    }
    text
}
