//! The command line of the broker itself: `server.properties [--override property=value]*` (Java: `Kafka.getPropsFromArgs`).

use broker_common::arguments::{Tool, check_extra_words, on_standard_error, parse_with_words};
use broker_common::flags::{flag, options, takes_value};

pub(crate) const USAGE: &str =
    "kafka-server-start.sh [-daemon | --check] server.properties [--override property=value]*";

const TOOL: Tool = Tool {
    about: "USAGE: kafka-server-start.sh [-daemon | --check] server.properties [--override property=value]*",
    alone: None,
    bad_value: on_standard_error,
};

options! {
    Options {
        overrides: Vec<String> = takes_value(
            "property=value",
            "Optional property that should override values set in server.properties file",
        ).named("override"),
        check: bool = flag("Read the file as a start does, print what counts and every warning, and start nothing"),
    }
}

/// Arguments of the broker's start.
#[derive(Debug)]
pub(crate) struct Arguments {
    /// server.properties
    pub(crate) file: Option<String>,
    /// the properties that stand over it
    pub(crate) overrides: Vec<String>,
    /// it is read only
    pub(crate) check: bool,
}

/// Mistakes are printed as Java prints them; `Err` is the exit code.
pub(crate) fn parse(args: Vec<String>) -> Result<Arguments, i32> {
    let (options, mut words) = parse_with_words::<Options>(&TOOL, args.clone())?;
    let file = (!words.is_empty()).then(|| words.remove(0));
    check_extra_words(&words, &args)?;
    Ok(Arguments {
        file,
        overrides: options.overrides,
        check: options.check,
    })
}
