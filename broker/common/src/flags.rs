//! The options of a tool as a table, and the parser that reads arguments by it. As with jopt-simple, which Apache's
//! tools use, names may be shortened and have one hyphen, and the value that an option needs is the next argument,
//! whatever that begins with.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::str::FromStr;

use proto::java::config_lint::Stray;

/// Columns of a usage text: all of it, and the names in front.
const USAGE_COLUMNS: usize = 100;
const NAMES: usize = 42;

#[derive(Debug, Clone, Copy)]
enum Value {
    None,
    Needed(&'static str),
    /// one or more words, up to the next option
    Many(&'static str),
    /// with the default for an omitted value
    Optional(&'static str, &'static str),
}

/// A row of the table. Without help it is an option of old releases, which a usage text leaves out.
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

/// An option with a value, which the usage text calls `value`.
pub const fn takes_value(value: &'static str, help: &'static str) -> Flag {
    Flag {
        value: Value::Needed(value),
        ..flag(help)
    }
}

/// An option with one value or more, as argparse4j's have them.
pub const fn takes_values(value: &'static str, help: &'static str) -> Flag {
    Flag {
        value: Value::Many(value),
        ..flag(help)
    }
}

/// An option whose value may lack, and what is meant then.
pub const fn may_take(value: &'static str, default: &'static str, help: &'static str) -> Flag {
    Flag {
        value: Value::Optional(value, default),
        ..flag(help)
    }
}

impl Flag {
    /// Where it has not the name of its field.
    pub const fn named(self, name: &'static str) -> Self {
        Self { name, ..self }
    }

    pub const fn or_named(self, other_name: &'static str) -> Self {
        Self { other_name, ..self }
    }

    /// The actions that it goes with.
    pub const fn only_with(self, actions: &'static [&'static str]) -> Self {
        Self {
            allowed_with: Some(actions),
            ..self
        }
    }

    /// The actions that go only with it.
    pub const fn needed_with(self, actions: &'static [&'static str]) -> Self {
        Self {
            needed_with: actions,
            ..self.only_with(actions)
        }
    }

    /// Stands for an empty value of another option, in the order of the arguments.
    pub const fn clears_option(self, other: &'static str) -> Self {
        Self {
            empties: other,
            ..self
        }
    }

    pub fn with_default_name(self, field: &'static str) -> Self {
        match self.name {
            "" => self.named(field),
            _ => self,
        }
    }

    /// As it is written behind the hyphens.
    pub fn name(&self) -> String {
        self.name.replace('_', "-")
    }

    pub fn names(&self) -> impl Iterator<Item = String> + use<> {
        let other = Some(self.other_name).filter(|name| !name.is_empty());
        std::iter::once(self.name()).chain(other.map(str::to_owned))
    }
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

    fn parse(args: impl IntoIterator<Item = String>) -> Result<Self, UsageError> {
        Self::read(&ParsedArgs::parse(&Self::flags(), args)?)
    }

    fn is_given(&self, name: &str) -> bool {
        self.given().iter().any(|flag| flag.name() == name)
    }

    /// The action that was given, where it is one alone.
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
    values: BTreeMap<String, Vec<String>>,
    pub words: Vec<String>,
}

impl ParsedArgs {
    pub fn parse(
        flags: &[Flag],
        args: impl IntoIterator<Item = String>,
    ) -> Result<Self, UsageError> {
        let mut given = Self::default();
        let mut args = args.into_iter().peekable();
        while let Some(arg) = args.next() {
            if arg == "--" {
                given.words.extend(args);
                break;
            }
            let Some(option) = option_name(&arg) else {
                given.words.push(arg);
                continue;
            };
            let (typed, value) = match option.split_once('=') {
                Some((name, value)) => (name, Some(value.to_owned())),
                None => (option, None),
            };
            let flag = find(flags, typed).ok_or_else(|| unknown_option_error(flags, typed))?;
            let value = match (flag.value, value) {
                (Value::None, _) => String::new(),
                (_, Some(value)) => value,
                (Value::Needed(_) | Value::Many(_), None) => args.next().ok_or_else(|| {
                    UsageError::Option(format!("Option {} requires an argument", flag.name()))
                })?,
                (Value::Optional(_, default), None) => {
                    let next = args.next_if(|next| option_name(next).is_none());
                    next.unwrap_or_else(|| default.to_owned())
                }
            };
            if !flag.empties.is_empty() {
                let others = given.values.entry(flag.empties.to_owned()).or_default();
                others.push(String::new());
            }
            let values = given.values.entry(flag.name()).or_default();
            values.push(value);
            if let Value::Many(_) = flag.value {
                values.extend(std::iter::from_fn(|| {
                    args.next_if(|next| option_name(next).is_none())
                }));
            }
        }
        Ok(given)
    }

    /// Names of options with each of their values.
    pub fn values(&self) -> impl Iterator<Item = (&str, &str)> {
        let all = self.values.iter();
        all.flat_map(|(name, values)| values.iter().map(|value| (name.as_str(), value.as_str())))
    }

    pub fn has(&self, name: &str) -> bool {
        self.values.contains_key(name)
    }

    pub fn get<T: Argument>(&self, flag: &Flag) -> Result<T, UsageError> {
        let name = flag.name();
        let values = self.values.get(&name).map(Vec::as_slice);
        T::read(values.unwrap_or_default()).map_err(|unread| {
            UsageError::Value(match unread {
                BadValue::Bad(value) => format!("Cannot parse argument '{value}' of option {name}"),
                BadValue::Many => format!(
                    "Found multiple arguments for option {name}, but you asked for only one"
                ),
            })
        })
    }
}

/// The option's name behind the hyphens of an argument.
fn option_name(arg: &str) -> Option<&str> {
    let option = arg.strip_prefix('-').filter(|rest| !rest.is_empty())?;
    Some(option.strip_prefix('-').unwrap_or(option))
}

/// The option of that name, or the only one whose name begins so.
fn find<'a>(flags: &'a [Flag], typed: &str) -> Option<&'a Flag> {
    let exact = flags
        .iter()
        .find(|flag| flag.names().any(|name| name == typed));
    let mut begin = flags
        .iter()
        .filter(|flag| flag.names().any(|name| name.starts_with(typed)));
    exact.or_else(|| begin.next().filter(|_| begin.next().is_none()))
}

fn unknown_option_error(flags: &[Flag], typed: &str) -> UsageError {
    let mut text = format!("{typed} is not a recognized option");
    if typed == "broker-list" && find(flags, "bootstrap-server").is_some() {
        text.push_str(": this tool has --bootstrap-server for it");
    }
    if let Some(stray) = Stray::find(typed) {
        text.push_str(&format!(": it has {stray}"));
    }
    UsageError::Option(text)
}

/// Why a value has not the type of its field.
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
            [one] => one
                .parse()
                .map(Some)
                .map_err(|_| BadValue::Bad(one.clone())),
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

/// The table as a user reads it.
pub fn usage(flags: &[Flag]) -> String {
    let mut text = format!(
        "{:NAMES$}Description\n{:NAMES$}-----------\n",
        "Option", "------"
    );
    for flag in flags.iter().filter(|flag| !flag.help.is_empty()) {
        let mut names = format!("--{}", flag.name());
        match flag.value {
            Value::None => {}
            Value::Needed(value) => names.push_str(&format!(" <{value}>")),
            Value::Many(value) => names.push_str(&format!(" <{value}>...")),
            Value::Optional(value, _) => names.push_str(&format!(" [{value}]")),
        }
        if names.len() >= NAMES {
            let _ = writeln!(text, "{names}");
            names.clear();
        }
        for line in wrap_lines(flag.help, USAGE_COLUMNS - NAMES) {
            let _ = writeln!(text, "{names:NAMES$}{line}");
            names.clear();
        }
    }
    text
}

fn wrap_lines(text: &str, width: usize) -> Vec<String> {
    let mut lines = vec![String::new()];
    for word in text.split_whitespace() {
        match lines.last_mut() {
            Some(line) if line.is_empty() => line.push_str(word),
            Some(line) if line.len() + 1 + word.len() <= width => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines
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
            (
                "--partitions x",
                "Cannot parse argument 'x' of option partitions",
            ),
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
        assert!(text.contains("\n--bootstrap-server <hosts>"), "{text}");
        assert!(!text.contains("new-list"), "{text}");
    }
}
