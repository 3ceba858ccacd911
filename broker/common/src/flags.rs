//! The options of a tool as a table, from which clap's parser and help are built. As with jopt-simple, which Apache's
//! tools use, names may be shortened and have one hyphen, and the value that an option needs is the next argument,
//! whatever that begins with.

use std::str::FromStr;

use clap::error::{ContextKind, ErrorKind};
use clap::{Arg, ArgAction, Command, ValueHint};
use proto::java::config_lint::Stray;
use proto_runtime::process::spelling::{Takes, option_text, respell};

const MAX_HELP_COLUMNS: usize = 120;
/// Id of the arguments that belong to no option.
const WORDS: &str = "WORDS";

pub const HELP: Flag = flag("Print usage information").named("help");
pub const VERSION: Flag = flag("Print the version").named("version");

#[derive(Debug, Clone, Copy)]
enum Value {
    None,
    Needed(&'static str),
    /// one or more words, up to the next option
    Many(&'static str),
    /// with the default for an omitted value
    Optional(&'static str, &'static str),
}

/// A row of the table. Without help it is an option of old releases, which the help leaves out.
#[derive(Debug, Clone, Copy)]
pub struct Flag {
    name: &'static str,
    other_name: &'static str,
    value: Value,
    help: &'static str,
    allowed_with: Option<&'static [&'static str]>,
    needed_with: &'static [&'static str],
    /// the option that has an empty value where this one is given
    empties: &'static str,
}

/// An option without a value.
pub const fn flag(help: &'static str) -> Flag {
    Flag {
        name: "",
        other_name: "",
        value: Value::None,
        help,
        allowed_with: None,
        needed_with: &[],
        empties: "",
    }
}

/// An option with a value, which the help calls `value`. Shells complete a `FILE` and a `DIR`.
pub const fn takes_value(value: &'static str, help: &'static str) -> Flag {
    Flag { value: Value::Needed(value), ..flag(help) }
}

/// An option with one value or more, as argparse4j's have them.
pub const fn takes_values(value: &'static str, help: &'static str) -> Flag {
    Flag { value: Value::Many(value), ..flag(help) }
}

/// An option whose value is `default` if it is omitted.
pub const fn may_take(value: &'static str, default: &'static str, help: &'static str) -> Flag {
    Flag { value: Value::Optional(value, default), ..flag(help) }
}

impl Flag {
    /// Sets a name other than that of the option's field.
    pub const fn named(self, name: &'static str) -> Self {
        Self { name, ..self }
    }

    pub const fn or_named(self, other_name: &'static str) -> Self {
        Self { other_name, ..self }
    }

    /// Allows the option only with these actions.
    pub const fn only_with(self, actions: &'static [&'static str]) -> Self {
        Self { allowed_with: Some(actions), ..self }
    }

    /// Requires the option with these actions, and allows it with no other.
    pub const fn needed_with(self, actions: &'static [&'static str]) -> Self {
        Self { needed_with: actions, ..self.only_with(actions) }
    }

    /// Stands for an empty value of another option, in the order of the arguments.
    pub const fn clears_option(self, other: &'static str) -> Self {
        Self { empties: other, ..self }
    }

    pub fn with_default_name(self, field: &'static str) -> Self {
        match self.name {
            "" => self.named(field),
            _ => self,
        }
    }

    /// Returns the name as it is typed after the hyphens.
    pub fn name(&self) -> String {
        self.name.replace('_', "-")
    }

    pub fn names(&self) -> impl Iterator<Item = String> + use<> {
        let other = Some(self.other_name).filter(|name| !name.is_empty());
        std::iter::once(self.name()).chain(other.map(str::to_owned))
    }

    /// Every option may be repeated here. The type of its field decides whether that is a mistake.
    fn to_arg(self) -> Arg {
        let arg = Arg::new(self.name())
            .long(self.name())
            .aliases(self.names().skip(1))
            .action(ArgAction::Append)
            .help(self.help)
            .hide(self.help.is_empty());
        let (arg, value) = match self.value {
            Value::None => return arg.num_args(0).default_missing_value(""),
            Value::Needed(value) => (arg.allow_hyphen_values(true), value),
            Value::Many(value) => (arg.num_args(1..), value),
            Value::Optional(value, default) => {
                (arg.num_args(0..=1).default_missing_value(default), value)
            }
        };

        arg.value_name(value).value_hint(match value {
            "FILE" | "FILES" => ValueHint::FilePath,
            "DIR" => ValueHint::DirPath,
            _ => ValueHint::Other,
        })
    }
}

/// Builds clap's definition of a table. It has only the options of `flags`, not clap's `--help`.
pub fn command(name: &'static str, flags: &[Flag]) -> Command {
    Command::new(name)
        .no_binary_name(true)
        .disable_help_flag(true)
        .infer_long_args(true)
        .max_term_width(MAX_HELP_COLUMNS)
        .args(flags.iter().map(|flag| flag.to_arg()))
}

/// Returns the list of options for `--help`.
pub fn usage(flags: &[Flag]) -> String {
    let mut command = command("", flags).help_template("{all-args}");
    format!("\n{}", command.render_help().to_string().trim_end())
}

/// Mistake in the arguments, in jopt-simple's words.
#[derive(Debug, PartialEq, Eq)]
pub enum UsageError {
    /// an option that is unknown or has no value
    Option(String),
    /// a value that cannot be read, or too many
    Value(String),
}

impl UsageError {
    pub fn text(&self) -> &str {
        let (Self::Option(text) | Self::Value(text)) = self;
        text
    }
}

/// A tool's options: `options!` makes one of its rows.
pub trait Table: Sized {
    fn flags() -> Vec<Flag>;
    fn read(given: &ParsedArgs) -> Result<Self, UsageError>;
    /// Flags that were given, in the order of the table.
    fn given(&self) -> Vec<Flag>;

    /// Returns the definition for the manual page and the completions of the script `name`.
    fn command(name: &'static str) -> Command {
        command(name, &[Self::flags(), vec![HELP, VERSION]].concat())
    }

    fn parse(args: impl IntoIterator<Item = String>) -> Result<Self, UsageError> {
        Self::read(&ParsedArgs::parse(&Self::flags(), args)?)
    }

    fn is_given(&self, name: &str) -> bool {
        self.given().iter().any(|flag| flag.name() == name)
    }

    /// Returns the action, if exactly one was given.
    fn action<A: Copy>(&self, actions: &[(&'static str, A)]) -> Option<(&'static str, A)> {
        let mut chosen = actions.iter().filter(|(name, _)| self.is_given(name));
        let action = chosen.next()?;
        chosen.next().is_none().then_some(*action)
    }

    /// The first option that the action needs and that is missing.
    fn missing_with(&self, action: &str) -> Option<String> {
        let flags = Self::flags().into_iter();
        let needed = flags.filter(|flag| flag.needed_with.contains(&action));
        let mut names = needed.map(|flag| flag.name());
        names.find(|name| !self.is_given(name))
    }

    /// The first option that does not go with the action.
    fn unfit_with(&self, action: &str) -> Option<String> {
        let unfit = |flag: &Flag| flag.allowed_with.is_some_and(|all| !all.contains(&action));
        self.given().iter().find(|f| unfit(f)).map(Flag::name)
    }
}

/// Makes a tool's options: a field for each row of the table, and rows that are accepted and do nothing.
#[macro_export]
macro_rules! options {
    ($name:ident { $($field:ident: $type:ty = $flag:expr,)* } $(ignored { $($old:literal = $ignored:expr,)* })?) => {
        #[derive(Debug, Clone)]
        pub(crate) struct $name {
            $(pub(crate) $field: $type,)*
        }

        impl $crate::flags::Table for $name {
            fn flags() -> Vec<$crate::flags::Flag> {
                vec![
                    $($flag.with_default_name(stringify!($field)),)*
                    $($($ignored.named($old),)*)?
                ]
            }

            fn read(
                given: &$crate::flags::ParsedArgs,
            ) -> Result<Self, $crate::flags::UsageError> {
                Ok(Self { $($field: given.get(&$flag.with_default_name(stringify!($field)))?,)* })
            }

            fn given(&self) -> Vec<$crate::flags::Flag> {
                use $crate::flags::Argument;
                let rows = [$((self.$field.is_given(), $flag.with_default_name(stringify!($field))),)*];
                rows.into_iter().filter(|(given, _)| *given).map(|(_, flag)| flag).collect()
            }
        }
    };
}
pub use options;

/// Arguments, sorted into options with their values and words that belong to none.
#[derive(Debug, Default)]
pub struct ParsedArgs {
    /// names and values, in the order of the arguments
    values: Vec<(String, String)>,
    pub words: Vec<String>,
}

impl ParsedArgs {
    /// Parses the arguments of one of Apache's tools. Errors have the texts of jopt-simple.
    pub fn parse(
        flags: &[Flag],
        args: impl IntoIterator<Item = String>,
    ) -> Result<Self, UsageError> {
        let mut command = command("", flags).arg(Arg::new(WORDS).action(ArgAction::Append));
        Self::parse_with(&mut command, flags, args).map_err(|error| java_error(flags, &error))
    }

    /// Parses with a `command` that has the options of `flags`. Errors are clap's.
    pub fn parse_with(
        command: &mut Command,
        flags: &[Flag],
        args: impl IntoIterator<Item = String>,
    ) -> Result<Self, clap::Error> {
        let matches = command.try_get_matches_from_mut(respell(args, |it| look_up(flags, it)))?;
        let values_of =
            |id: &str| matches.try_get_many::<String>(id).ok().flatten().into_iter().flatten();
        let mut values = Vec::new();
        for flag in flags {
            let name = flag.name();
            let indices = matches.indices_of(&name).into_iter().flatten();
            for (index, value) in indices.zip(values_of(&name)) {
                values.push((index, (name.clone(), value.clone())));
                if !flag.empties.is_empty() {
                    values.push((index, (flag.empties.to_owned(), String::new())));
                }
            }
        }

        values.sort_by_key(|(index, _)| *index);
        Ok(Self {
            values: values.into_iter().map(|(_, value)| value).collect(),
            words: values_of(WORDS).cloned().collect(),
        })
    }

    /// Names of options with each of their values.
    pub fn values(&self) -> impl Iterator<Item = (&str, &str)> {
        self.values.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    pub fn has(&self, name: &str) -> bool {
        self.values().any(|(given, _)| given == name)
    }

    pub fn get<T: Argument>(&self, flag: &Flag) -> Result<T, UsageError> {
        let name = flag.name();
        let values = self.values().filter(|(given, _)| *given == name);
        let values: Vec<String> = values.map(|(_, value)| value.to_owned()).collect();
        T::read(&values).map_err(|unread| {
            UsageError::Value(match unread {
                BadValue::Bad(value) => format!("Cannot parse argument '{value}' of option {name}"),
                BadValue::Many => format!(
                    "Found multiple arguments for option {name}, but you asked for only one"
                ),
            })
        })
    }
}

/// Keeps the name as it was typed, because errors quote it.
fn look_up(flags: &[Flag], typed: &str) -> (String, Takes) {
    let takes = match find(flags, typed).map(|flag| flag.value) {
        Some(Value::None) => Takes::Nothing,
        Some(Value::Needed(_)) => Takes::One,
        Some(Value::Many(_)) => Takes::Many,
        Some(Value::Optional(..)) | None => Takes::Optional,
    };
    (typed.to_owned(), takes)
}

/// Returns the name of an option that takes no value and has got one other than `true`. Java ignores the value, so
/// `--execute=false` would execute.
pub fn switch_with_value(flags: &[Flag], args: &[String]) -> Option<String> {
    args.iter().find_map(|arg| {
        let (typed, value) = option_text(arg)?.split_once('=')?;
        let flag = find(flags, typed).filter(|flag| matches!(flag.value, Value::None))?;
        (value != "true").then(|| flag.name())
    })
}

/// Translates an error of clap. Only a name can be wrong, or a value be missing.
fn java_error(flags: &[Flag], error: &clap::Error) -> UsageError {
    let argument = error.get(ContextKind::InvalidArg).map(ToString::to_string);
    let argument = argument.unwrap_or_default();
    let option = argument.strip_prefix("--").unwrap_or(&argument);
    match error.kind() {
        ErrorKind::UnknownArgument => unknown_option_error(flags, option),
        _ => {
            let name = option.split(' ').next().unwrap_or_default();
            UsageError::Option(format!("Option {name} requires an argument"))
        }
    }
}

/// The option of that name, or the only one whose name begins so.
fn find<'a>(flags: &'a [Flag], typed: &str) -> Option<&'a Flag> {
    let exact = flags.iter().find(|flag| flag.names().any(|name| name == typed));
    if exact.is_some() {
        return exact;
    }

    let mut candidates =
        flags.iter().filter(|flag| flag.names().any(|name| name.starts_with(typed)));
    let first = candidates.next()?;
    let is_unambiguous = candidates.next().is_none();
    is_unambiguous.then_some(first)
}

fn unknown_option_error(flags: &[Flag], typed: &str) -> UsageError {
    let mut text = format!("{typed} is not a recognized option");
    if typed == "broker-list" && find(flags, "bootstrap-server").is_some() {
        text.push_str(": this tool has --bootstrap-server for it");
    }
    if typed == "bootstrap-controller" && find(flags, "bootstrap-server").is_some() {
        text.push_str(": name only a broker, with --bootstrap-server");
    }
    if let Some(stray) = Stray::find(typed) {
        text.push_str(&format!(": it has {stray}"));
    }
    UsageError::Option(text)
}

/// Reason why a value does not have the type of its field.
#[derive(Debug)]
pub enum BadValue {
    Bad(String),
    Many,
}

/// The type of a field.
pub trait Argument: Sized {
    fn read(values: &[String]) -> Result<Self, BadValue>;
    fn is_given(&self) -> bool;
}

impl Argument for bool {
    fn read(values: &[String]) -> Result<Self, BadValue> {
        Ok(!values.is_empty())
    }

    fn is_given(&self) -> bool {
        *self
    }
}

impl<T: FromStr> Argument for Option<T> {
    fn read(values: &[String]) -> Result<Self, BadValue> {
        match values {
            [] => Ok(None),
            [one] => one.parse().map(Some).map_err(|_| BadValue::Bad(one.clone())),
            _ => Err(BadValue::Many),
        }
    }

    fn is_given(&self) -> bool {
        self.is_some()
    }
}

impl Argument for Vec<String> {
    fn read(values: &[String]) -> Result<Self, BadValue> {
        Ok(values.to_vec())
    }

    fn is_given(&self) -> bool {
        !self.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    options! {
        Sample {
            bootstrap_server: Option<String> = takes_value("hosts", "Brokers to connect to"),
            partitions: Option<i32> = takes_value("count", "How many").needed_with(&["list"]),
            list: bool = flag("List"),
            state: Option<String> = may_take("state", "", "State").only_with(&["list"]),
            config: Vec<String> = takes_value("name=value", "A configuration"),
            props: Vec<String> = takes_values("name=value", "Configurations"),
        }
        ignored {
            "new-list" = flag(""),
        }
    }

    fn read(line: &str) -> Result<Sample, String> {
        let parsed = Sample::parse(line.split_whitespace().map(str::to_owned));
        parsed.map_err(|mistake| mistake.text().to_owned())
    }

    #[test]
    fn mistakes_have_the_messages_of_jopt_simple() {
        for (line, message) in [
            ("--bogus", "bogus is not a recognized option"),
            ("stray --bogus=1", "bogus is not a recognized option"),
            ("-bogus", "bogus is not a recognized option"),
            ("--partitions", "Option partitions requires an argument"),
            ("--partitions x", "Cannot parse argument 'x' of option partitions"),
            (
                "--partitions 1 -part=2",
                "Found multiple arguments for option partitions, but you asked for only one",
            ),
            (
                "--list\u{200b}",
                "list\u{200b} is not a recognized option: it has a character that cannot be seen (U+200B)",
            ),
            (
                "--broker-list a:1",
                "broker-list is not a recognized option: this tool has --bootstrap-server for it",
            ),
        ] {
            assert_eq!(read(line).unwrap_err(), message, "{line}");
        }
    }

    #[test]
    fn options_have_one_hyphen_or_two_and_may_be_short() {
        for line in [
            "--bootstrap-server a:1 --partitions 3",
            "-bootstrap-server a:1 -partitions=3",
            "--boot=a:1 -part 3 --new-list stray",
        ] {
            let sample = read(line).unwrap();
            assert_eq!(sample.bootstrap_server.as_deref(), Some("a:1"), "{line}");
            assert_eq!(sample.partitions, Some(3), "{line}");
        }
    }

    #[test]
    fn a_value_may_begin_with_a_hyphen_where_one_is_needed() {
        let sample = read("--bootstrap-server -x --partitions -1 --state --list").unwrap();
        assert_eq!(sample.bootstrap_server.as_deref(), Some("-x"));
        assert_eq!(sample.partitions, Some(-1));
        assert_eq!(sample.state.as_deref(), Some(""));
        assert!(sample.list);
    }

    #[test]
    fn some_options_take_all_words_up_to_the_next() {
        let sample = read("--props a=1 b=-2 --list --props=c=3").unwrap();
        assert_eq!(sample.props, ["a=1", "b=-2", "c=3"]);
        assert!(sample.list);
    }

    #[test]
    fn two_hyphens_end_the_options_unless_they_are_a_value() {
        let args = ["--config", "--", "--list=x", "-", "--", "-part", "1"].map(str::to_owned);
        let given = ParsedArgs::parse(&Sample::flags(), args).unwrap();
        assert!(given.values().eq([("config", "--"), ("list", "")]));
        assert_eq!(given.words, ["-", "-part", "1"]);
    }

    #[test]
    fn cleared_value_keeps_its_place() {
        let flags = [
            takes_value("name", "").named("name"),
            flag("").named("default").clears_option("name"),
        ];
        let args = ["--name", "a", "--default", "--name", "b"].map(str::to_owned);
        let given = ParsedArgs::parse(&flags, args).unwrap();
        assert_eq!(given.get::<Vec<String>>(&flags[0]).unwrap(), ["a", "", "b"]);
    }

    #[test]
    fn actions_have_their_options() {
        let actions = [("list", 1), ("config", 2)];
        let sample = read("--list --state x").unwrap();
        assert_eq!(sample.action(&actions), Some(("list", 1)));
        assert_eq!(sample.missing_with("list").as_deref(), Some("partitions"));
        assert_eq!(sample.unfit_with("list"), None);
        assert_eq!(sample.unfit_with("config").as_deref(), Some("state"));
        let both = read("--list --config a=b").unwrap();
        assert_eq!(both.action(&actions), None);
    }

    #[test]
    fn old_options_are_not_shown() {
        let text = usage(&Sample::flags());
        assert!(text.contains(" --bootstrap-server <hosts>"), "{text}");
        assert!(!text.contains("new-list"), "{text}");
    }
}
