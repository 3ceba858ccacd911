//! The options of a command at the prompt, as Apache Commons CLI 1.5 reads them (Java: `DefaultParser`), with its messages:
//! `-sw`, `-v5`, `-v=5`, `-file x`, anywhere between the arguments.

/// One option: `-name`, with a value when `takes_value`.
#[derive(Debug)]
pub(super) struct Opt {
    pub(super) name: &'static str,
    pub(super) takes_value: bool,
    pub(super) help: &'static str,
}

pub(super) const fn flag(name: &'static str, help: &'static str) -> Opt {
    Opt { name, takes_value: false, help }
}

pub(super) const fn value(name: &'static str, help: &'static str) -> Opt {
    Opt { takes_value: true, ..flag(name, help) }
}

/// Java's `ParseException`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ParseError {
    /// name of the class, without its package and `Exception`
    pub(super) class: &'static str,
    pub(super) message: String,
}

/// Relation between the options of a command.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Group {
    /// any of them
    Free,
    /// at most one
    AtMostOne,
    /// exactly one
    ExactlyOne,
}

/// Parsed options: options with their values, and the other words.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub(super) struct Parsed {
    options: Vec<(&'static str, Option<String>)>,
    pub(super) args: Vec<String>,
}

impl Parsed {
    pub(super) fn has(&self, name: &str) -> bool {
        self.options.iter().any(|(n, _)| *n == name)
    }

    /// The first value given for an option.
    pub(super) fn value(&self, name: &str) -> Option<&str> {
        let mut values = self.options.iter().filter(|(n, _)| *n == name);
        values.find_map(|(_, value)| value.as_deref())
    }
}

struct Parser<'a> {
    known: &'a [Opt],
    group: Group,
    parsed: Parsed,
    /// an option that waits for its value
    open: Option<&'a Opt>,
    only_args: bool,
}

pub(super) fn parse(known: &[Opt], group: Group, words: &[String]) -> Result<Parsed, ParseError> {
    let mut parser =
        Parser { known, group, parsed: Parsed::default(), open: None, only_args: false };
    for word in words {
        parser.parse_word(word)?;
    }

    parser.check_open()?;
    if group == Group::ExactlyOne && parser.parsed.options.is_empty() {
        let one = |o: &Opt| format!("-{} {}", o.name, o.help);
        let all: Vec<_> = known.iter().map(one).collect();
        return Err(parse_error(
            "MissingOption",
            format!("Missing required option: [{}]", all.join(", ")),
        ));
    }
    Ok(parser.parsed)
}

fn parse_error(class: &'static str, message: String) -> ParseError {
    ParseError { class, message }
}

fn unrecognized_option_error(word: &str) -> ParseError {
    parse_error("UnrecognizedOption", format!("Unrecognized option: {word}"))
}

/// Without the double quotes around it, if there are none inside.
fn strip_quotes(value: &str) -> &str {
    match value.strip_prefix('"').and_then(|v| v.strip_suffix('"')) {
        Some(inner) if !inner.contains('"') => inner,
        _ => value,
    }
}

impl<'a> Parser<'a> {
    fn find(&self, name: &str) -> Option<&'a Opt> {
        self.known.iter().find(|o| o.name == name)
    }

    fn parse_word(&mut self, word: &str) -> Result<(), ParseError> {
        if self.only_args {
            self.parsed.args.push(word.to_owned());
        } else if word == "--" {
            self.only_args = true;
        } else if self.open.is_some() && !self.looks_like_option(word) {
            self.set_option_value(strip_quotes(word));
        } else if word.starts_with('-') && word != "-" {
            self.parse_option_word(word)?;
        } else {
            self.parsed.args.push(word.to_owned());
        }
        Ok(())
    }

    /// `-s`, `-sv`, `-s=x`: whether it begins with a known option.
    fn looks_like_option(&self, word: &str) -> bool {
        let Some(rest) = word.strip_prefix('-') else {
            return false;
        };
        let name = rest.split('=').next().unwrap_or(rest);
        let first = name.chars().next().map(String::from);
        self.find(name).is_some() || first.is_some_and(|first| self.find(&first).is_some())
    }

    fn parse_option_word(&mut self, word: &str) -> Result<(), ParseError> {
        let (name, value) = match word.split_once('=') {
            Some((name, value)) => (name, Some(value)),
            None => (word, None),
        };
        let name = name.trim_start_matches('-');
        let whole = if word.starts_with("--") { None } else { self.find(name) };

        // Only a letter that takes a value may have `=`.
        let allows_equals = whole.is_some_and(|o| o.takes_value && o.name.len() == 1);
        match whole {
            _ if value.is_some() && !allows_equals => Err(unrecognized_option_error(word)),
            Some(option) => self.add_option(option, value),
            None if word.starts_with("--") => Err(unrecognized_option_error(word)),
            None => self.parse_joined_options(word, name),
        }
    }

    /// `-sw`, `-t5`: one letter an option, what follows one with a value is its value.
    fn parse_joined_options(&mut self, word: &str, letters: &str) -> Result<(), ParseError> {
        for (at, letter) in letters.char_indices() {
            let option = self.find(letter.encode_utf8(&mut [0; 4]));
            let option = option.ok_or_else(|| unrecognized_option_error(word))?;
            if option.takes_value {
                let rest = &letters[at + letter.len_utf8()..];
                return self.add_option(option, Some(rest).filter(|rest| !rest.is_empty()));
            }
            self.add_option(option, None)?;
        }
        Ok(())
    }

    /// Adds an option. `value` is what its own word has.
    fn add_option(&mut self, option: &'a Opt, value: Option<&str>) -> Result<(), ParseError> {
        let name = option.name;
        self.check_open()?;
        if self.group != Group::Free {
            let other = self.parsed.options.iter().find(|(n, _)| *n != name);
            if let Some((other, _)) = other {
                let message = format!(
                    "The option '{name}' was specified but an option from this group has already been selected: '{other}'"
                );
                return Err(parse_error("AlreadySelected", message));
            }
        }

        let value = if option.takes_value { value } else { None };
        self.parsed.options.push((name, value.map(str::to_owned)));
        self.open = (option.takes_value && value.is_none()).then_some(option);
        Ok(())
    }

    fn set_option_value(&mut self, value: &str) {
        if let Some((_, slot)) = self.parsed.options.last_mut() {
            *slot = Some(value.to_owned());
        }
        self.open = None;
    }

    fn check_open(&self) -> Result<(), ParseError> {
        match self.open {
            None => Ok(()),
            Some(Opt { name, .. }) => {
                Err(parse_error("MissingArgument", format!("Missing argument for option: {name}")))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    static OPTIONS: [Opt; 3] = [flag("s", "stats"), value("v", "version"), value("file", "path")];

    fn run(line: &str) -> Result<Parsed, ParseError> {
        let words: Vec<_> = line.split(' ').map(str::to_owned).collect();
        parse(&OPTIONS, Group::Free, &words)
    }

    #[test]
    fn values_stand_apart_or_joined() {
        for line in ["c -s -v 5 /a", "c -v5 -s /a", "c /a -sv5", "c -v=5 /a -s", "c -sv 5 /a"] {
            let parsed = run(line).unwrap();
            assert!(parsed.has("s"), "{line}");
            assert_eq!(parsed.value("v"), Some("5"), "{line}");
            assert_eq!(parsed.args, ["c", "/a"], "{line}");
        }
        assert_eq!(run("c -v -1").unwrap().value("v"), Some("-1"));
        assert_eq!(run("c -file x -- -s").unwrap().args, ["c", "-s"]);
        assert_eq!(run("c -").unwrap().args, ["c", "-"]);
    }

    #[test]
    fn messages_are_those_of_commons_cli() {
        for (line, name, message) in [
            ("c -z", "UnrecognizedOption", "Unrecognized option: -z"),
            ("c --s", "UnrecognizedOption", "Unrecognized option: --s"),
            ("c -sz", "UnrecognizedOption", "Unrecognized option: -sz"),
            ("c -file=x", "UnrecognizedOption", "Unrecognized option: -file=x"),
            ("c -s=x", "UnrecognizedOption", "Unrecognized option: -s=x"),
            ("c -1", "UnrecognizedOption", "Unrecognized option: -1"),
            ("c -v", "MissingArgument", "Missing argument for option: v"),
            ("c -v -s", "MissingArgument", "Missing argument for option: v"),
        ] {
            assert_eq!(run(line), Err(parse_error(name, message.to_owned())), "{line}");
        }
    }
}
