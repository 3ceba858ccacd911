//! Command lines with a command and short options, which Apache's tools parse with argparse4j. Mistakes have its words.

use broker_common::arguments::{on_standard_error, print_version};
use clap::error::{ContextKind, ErrorKind};
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command, ValueHint};
use proto_security::secrets::{HIDDEN, mentions_secret};

/// Id of the argument that names the command.
const COMMAND: &str = "COMMAND";
const VERSION: &str = "version";
const MAX_HELP_COLUMNS: usize = 120;

/// Returns the definition of a tool with these commands. Of a repeated option, the last value counts.
pub fn tool(name: &'static str, help: &'static str, commands: &[&'static str]) -> Command {
    let command = Arg::new(COMMAND).help(help).value_parser(commands.to_vec());
    Command::new(name)
        .no_binary_name(true)
        .infer_long_args(true)
        .args_override_self(true)
        .max_term_width(MAX_HELP_COLUMNS)
        .args([command, switch(VERSION, "Print the version").display_order(usize::MAX)])
}

pub fn switch(long: &'static str, help: &'static str) -> Arg {
    Arg::new(long).long(long).help(help).action(ArgAction::SetTrue)
}

pub fn option(long: &'static str, value: &'static str, help: &'static str) -> Arg {
    let hint = match value {
        "FILE" => ValueHint::FilePath,
        "DIR" => ValueHint::DirPath,
        _ => ValueHint::Other,
    };
    Arg::new(long).long(long).help(help).value_name(value).value_hint(hint)
}

/// A parsed command line.
pub struct Arguments {
    definition: Command,
    matches: ArgMatches,
}

impl Arguments {
    /// The error is the exit code: 0 after help, 1 after a mistake.
    pub fn parse(mut definition: Command, args: &[String]) -> Result<Self, i32> {
        let matches = match definition.try_get_matches_from_mut(args) {
            Ok(matches) => matches,
            Err(help) if help.kind() == ErrorKind::DisplayHelp => {
                println!("{}", help.to_string().trim_end());
                return Err(0);
            }
            Err(error) => return Err(report(&definition, &explain(&definition, &error, args))),
        };

        let arguments = Self { definition, matches };
        if arguments.has(VERSION) {
            return Err(print_version());
        }
        if !arguments.has(COMMAND) {
            return Err(report(&arguments.definition, "too few arguments"));
        }
        Ok(arguments)
    }

    pub fn command(&self) -> &str {
        self.value(COMMAND).unwrap_or_default()
    }

    pub fn has(&self, long: &str) -> bool {
        self.matches.value_source(long) == Some(ValueSource::CommandLine)
    }

    pub fn value(&self, long: &str) -> Option<&str> {
        self.values(long).last()
    }

    pub fn values(&self, long: &str) -> impl Iterator<Item = &str> {
        self.matches.get_many::<String>(long).into_iter().flatten().map(String::as_str)
    }

    /// Checks that the command has each `required` option, and no others but `optional` ones. The error is the exit code.
    pub fn check(&self, required: &[&str], optional: &[&str]) -> Result<(), i32> {
        let is_allowed = |long: &str| required.contains(&long) || optional.contains(&long);
        let mut options = self.definition.get_arguments().filter_map(Arg::get_long);
        if let Some(long) =
            options.find(|long| *long != "help" && self.has(long) && !is_allowed(long))
        {
            return Err(report(&self.definition, &format!("unrecognized arguments: '--{long}'")));
        }

        let Some(missing) = required.iter().find(|long| !self.has(long)) else { return Ok(()) };
        let missing = spell(&self.definition, missing);
        Err(report(&self.definition, &format!("argument {missing} is required")))
    }

    /// Checks that exactly one of these options is given. The error is the exit code.
    pub fn check_one_of(&self, options: &[&str]) -> Result<(), i32> {
        if options.iter().any(|long| self.has(long)) {
            return self.check_exclusive(options);
        }
        let mistake = format!("one of the arguments --{} is required", options.join(" --"));
        Err(report(&self.definition, &mistake))
    }

    /// Checks that at most one of these options is given. The error is the exit code.
    pub fn check_exclusive(&self, options: &[&str]) -> Result<(), i32> {
        let given = options.iter().filter(|long| self.has(long));
        let mut given = given.map(|long| spell(&self.definition, long));
        let Some((first, second)) = given.next().zip(given.next()) else { return Ok(()) };
        let mistake = format!("argument {second}: not allowed with argument {first}");
        Err(report(&self.definition, &mistake))
    }
}

/// Prints a mistake, and returns the exit code.
fn report(definition: &Command, mistake: &str) -> i32 {
    let usage = definition.clone().render_usage();
    let name = definition.get_name().trim_end_matches(".sh");
    on_standard_error(&format!("{usage}\n{name}: error: {mistake}"))
}

/// Returns `--config/-c`.
fn spell(definition: &Command, long: &str) -> String {
    let option = definition.get_arguments().find(|arg| arg.get_long() == Some(long));
    match option.and_then(Arg::get_short) {
        Some(short) => format!("--{long}/-{short}"),
        None => format!("--{long}"),
    }
}

fn explain(definition: &Command, error: &clap::Error, args: &[String]) -> String {
    let context = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    // A stray word may be the part of a password after a blank.
    let has_secret = args.iter().any(|arg| mentions_secret(arg));
    let shown = |word: String| if has_secret { HIDDEN.to_owned() } else { word };

    let argument = context(ContextKind::InvalidArg);
    let long = argument.strip_prefix("--").and_then(|rest| rest.split(' ').next());
    match (error.kind(), long) {
        (ErrorKind::InvalidValue, Some(long)) => {
            format!("argument {}: expected one argument", spell(definition, long))
        }
        (ErrorKind::InvalidValue, None) => format!(
            "invalid choice: '{}' (choose from {})",
            shown(context(ContextKind::InvalidValue)),
            context(ContextKind::ValidValue)
        ),
        (ErrorKind::TooManyValues, Some(long)) => {
            format!("argument {}: it takes no value", spell(definition, long))
        }
        _ => format!("unrecognized arguments: '{}'", shown(argument)),
    }
}
