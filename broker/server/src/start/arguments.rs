//! The command line of the broker itself: `server.properties [--override property=value]*` (Java: `Kafka.getPropsFromArgs`).

use broker_common::arguments::{Tool, check_extra_words, on_standard_error, parse_with_words};
use broker_common::flags::{Table, flag, options, takes_value};
use clap::{Arg, Command, ValueHint};

pub const USAGE: &str =
    "kafka-server-start.sh [-daemon | --check] server.properties [--override property=value]*";

const TOOL: Tool = Tool {
    about: "USAGE: kafka-server-start.sh [-daemon | --check] server.properties [--override property=value]*",
    alone: None,
    bad_value: on_standard_error,
};

options! {
    Options {
        overrides: Vec<String> = takes_value(
            "KEY=VALUE",
            "Property that replaces the one in server.properties. May be repeated",
        ).named("override"),
        check: bool = flag("Read the file as a start does, print the effective settings and all warnings, and start nothing"),
        json: bool = flag("With --check: print the problems and the effective settings as JSON"),
        temporary: bool = flag(
            "In the place of a file: start a node for tests, print its address, and remove it when standard input ends",
        ),
    }
}

/// Arguments of the broker's start.
#[derive(Debug)]
pub struct Arguments {
    /// server.properties
    pub file: Option<String>,
    /// properties that replace those of the file
    pub overrides: Vec<String>,
    /// whether the file is only checked
    pub check: bool,
    pub json: bool,
    /// whether a node for tests starts without a file
    pub temporary: bool,
}

/// Returns the definition for the manual page and the completions of the script `name`.
pub fn command(name: &'static str) -> Command {
    let file = Arg::new("server.properties").help("Configuration of the broker");
    Options::command(name).override_usage(USAGE).arg(file.value_hint(ValueHint::FilePath))
}

/// Mistakes are printed as Java prints them; `Err` is the exit code.
pub fn parse(mut args: Vec<String>) -> Result<Arguments, i32> {
    // The scripts add these words only for the process list.
    if matches!(&args[..], [option, _class, ..] if option == "--as-java") {
        args.drain(..2);
    }
    let (options, mut words) = parse_with_words::<Options>(&TOOL, args.clone())?;
    let file = (!words.is_empty()).then(|| words.remove(0));
    check_extra_words(&words, &args)?;
    Ok(Arguments {
        file,
        overrides: options.overrides,
        check: options.check,
        json: options.json,
        temporary: options.temporary,
    })
}
