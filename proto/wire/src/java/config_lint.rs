//! Values in configuration files that Java and this project read differently from what their author meant: quotes, comments,
//! letters in another encoding, semicolons for commas, invisible characters, numbers with a unit. Pure: text in, sentences
//! without place and full stop out.

use std::fmt;
use std::net::Ipv6Addr;

use crate::java::properties::{Property, escape_value};
use crate::java::text::trim;

/// Type of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    One,
    /// words with commas between them
    Words,
    /// folders with commas between them; their names may have blanks
    Folders,
}

/// Quotes, as typed by people and produced by word processors and web pages.
const QUOTES: [char; 10] = ['"', '\'', '“', '”', '„', '‘', '’', '‚', '«', '»'];

/// Returns a warning for each misleading part of a value, with the correction.
pub fn lint_value(property: &Property, shape: Shape) -> Vec<String> {
    let key = trim(&property.key);
    let value = trim(&property.value);
    let seen = as_displayed(value, property.is_utf8);
    let mut all = Vec::new();
    let has_comment = value.contains(" #") || value.contains("\t#");
    if has_comment {
        all.push(format!(
            "as in Java, what follows the # is part of {key}: a comment needs a line of its own"
        ));
    }

    let has_quotes = seen.starts_with(QUOTES);
    if has_quotes {
        all.push(format!("as in Java, the quotes are part of {key}: take them out"));
    }

    let is_folder = shape == Shape::Folders || seen.starts_with('/');
    let stray = Stray::find(&seen).filter(|stray| is_invisible(stray.character) || !is_folder);
    if let Some(stray) = stray.filter(|stray| is_invisible(stray.character) || !has_quotes) {
        all.push(format!("{key} has {stray}: type the line again"));
    } else if seen != value && !has_quotes {
        let folder = if seen.contains('/') { ", and rename the folder that is there" } else { "" };
        all.push(format!(
            "{key} is read as {value}, for Java takes this file for ISO-8859-1: write {} for {seen}{folder}",
            escape_value(&seen)
        ));
    }

    if !has_comment && !has_quotes {
        all.extend(separator_warning(key, &seen, shape));
    }

    // A folder that begins with a variable has a warning of its own.
    let is_explained = match shape {
        Shape::Folders => value.split(',').map(str::trim).any(is_for_a_shell),
        _ => key.ends_with("Dir") && is_for_a_shell(value),
    };
    let variable = if is_explained { None } else { find_shell_variable(value) };
    if let Some(variable) = variable {
        all.push(format!(
            "no shell reads this file, so {variable} is not replaced: write its value"
        ));
    }
    all
}

/// Returns the first `$NAME` or `${NAME}` in capitals. Providers' variables, `$1` and nested classes have other forms.
fn find_shell_variable(value: &str) -> Option<&str> {
    value.match_indices('$').find_map(|(start, _)| {
        let has_braces = value[start..].starts_with("${");
        let rest = &value[start + 1 + usize::from(has_braces)..];
        let after = rest.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || c == '_');
        let name = &rest[..rest.len() - after.len()];
        let is_name = name.starts_with(|c: char| c.is_ascii_uppercase())
            && !name.contains(|c: char| c.is_ascii_lowercase());
        let end = value.len() - after.len() + usize::from(has_braces);
        (is_name && (!has_braces || after.starts_with('}'))).then(|| &value[start..end])
    })
}

/// Whether a list stands in brackets, as YAML has it. An address of IPv6 stands in its own.
fn is_in_brackets(list: &str) -> bool {
    let inner = list.strip_prefix('[').and_then(|l| l.strip_suffix(']'));
    inner.is_some_and(|inner| !inner.contains(']') && inner.parse::<Ipv6Addr>().is_err())
}

/// Returns the text that belongs between the beginning of a list and its next word. A blank may have split an address.
fn separator_between(key: &str, list: &str, word: &str) -> &'static str {
    let is_port = |text: &str| {
        let before_chroot = text.split('/').next().unwrap_or_default();
        before_chroot.parse::<u32>().is_ok()
    };
    let has_servers = key.contains("connect");
    let is_continued = list.ends_with(':')
        || list.ends_with("://")
        || word == ":"
        || word.starts_with("://")
        || word.strip_prefix(':').is_some_and(is_port)
        || has_servers && word.starts_with('/');
    if list.is_empty() || is_continued {
        ""
    } else if has_servers && is_port(word) {
        ":"
    } else {
        ","
    }
}

fn separator_warning(key: &str, value: &str, shape: Shape) -> Option<String> {
    if shape != Shape::One && is_in_brackets(value) {
        return Some(format!(
            "the brackets are part of {key}: take them out, commas alone separate its parts"
        ));
    }

    let mut parts = value.split(',').map(trim);
    match shape {
        Shape::One => None,
        Shape::Words => parts.any(|part| part.contains([';', ' ', '\t'])).then(|| {
            let words = value.split([',', ';', ' ', '\t']);
            let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
            let mut right = String::new();
            for word in words {
                right += separator_between(key, &right, word);
                right += word;
            }
            format!("commas separate the parts of {key}: write {right}")
        }),
        Shape::Folders => parts.find_map(|part| {
            if [";", " /", ":/"].iter().any(|between| part.contains(between)) {
                return Some(format!(
                    "{part} is one folder to {key}: separate several with commas"
                ));
            }
            is_for_a_shell(part).then(|| {
                format!("no shell reads this file: {part} is the name of a folder, below the one where the broker starts")
            })
        }),
    }
}

/// `~/data` and `$HOME/data`; what has a colon is for a provider of Kafka's.
pub fn is_for_a_shell(folder: &str) -> bool {
    folder.starts_with('~') || folder.starts_with('$') && !folder.contains(':')
}

/// The key that was meant where it has invisible characters, or some that only look like ASCII.
pub fn intended_key(property: &Property) -> Option<String> {
    let plain = to_plain_ascii(&as_displayed(&property.key, property.is_utf8));
    // a wide equals sign is part of the key
    let plain = plain.split(['=', ':']).next().unwrap_or_default();
    let plain = trim(plain);
    (plain != trim(&property.key) && plain.is_ascii()).then(|| plain.to_owned())
}

/// Why such a key does not count.
pub fn invisible_key_warning(property: &Property, plain: &str) -> String {
    let stray = Stray::find(&as_displayed(&property.key, property.is_utf8));
    let stray = stray.map_or_else(String::new, |stray| stray.to_string());
    format!(
        "this line has {stray} in its key, which makes it another one: type the line again, with the key {plain}"
    )
}

/// A character that comes with text from web pages and word processors, and is not what it looks like.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stray {
    pub character: char,
    /// counted from 1, in characters
    pub position: usize,
}

impl Stray {
    /// The first invisible character. Without one the first dash, quote or wide character that stands for one of
    /// ASCII, where the rest is ASCII: other text may mean it.
    pub fn find(text: &str) -> Option<Self> {
        if text.is_ascii() {
            return None;
        }

        let seen = as_displayed(text, true);
        let first = |is_stray: fn(char) -> bool| {
            let position = seen.chars().position(is_stray)?;
            let character = seen.chars().nth(position)?;
            Some(Self { character, position: position + 1 })
        };

        let is_ascii = |c: char| c.is_ascii() || ascii_lookalike(c).is_some();
        first(is_invisible).or_else(|| {
            let found = first(|c| ascii_lookalike(c).is_some())?;
            seen.chars().all(is_ascii).then_some(found)
        })
    }
}

impl fmt::Display for Stray {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let number = u32::from(self.character);
        match (self.character, ascii_lookalike(self.character)) {
            ('\u{a0}', _) => write!(f, "a no-break space (U+00A0)"),
            (_, Some('-')) => write!(f, "a long dash (U+{number:04X}) in the place of a hyphen"),
            (_, Some('"' | '\'')) => write!(f, "a curly quote (U+{number:04X})"),
            (c, Some(meant)) => write!(f, "{c} (U+{number:04X}) in the place of {meant}"),
            _ => write!(f, "a character that cannot be seen (U+{number:04X})"),
        }
    }
}

/// The text without invisible characters, and in ASCII where it only looks like that.
fn to_plain_ascii(seen: &str) -> String {
    let visible = seen.chars().filter(|c| !is_invisible(*c));
    visible.map(|c| ascii_lookalike(c).unwrap_or(c)).collect()
}

/// The character of ASCII that this one looks like.
fn ascii_lookalike(c: char) -> Option<char> {
    match c {
        '\u{2010}'..='\u{2015}' | '\u{2212}' => Some('-'),
        '“' | '”' | '„' | '«' | '»' => Some('"'),
        '‘' | '’' | '‚' => Some('\''),
        '\u{ff01}'..='\u{ff5e}' => char::from_u32(u32::from(c) - 0xfee0),
        _ => None,
    }
}

/// The text as an editor shows it, which reads UTF-8.
fn as_displayed(text: &str, is_utf8: bool) -> String {
    let mut bytes = Vec::with_capacity(text.len());
    for c in text.chars() {
        match u8::try_from(c) {
            Ok(byte) => bytes.push(byte),
            Err(_) => bytes.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    match String::from_utf8(bytes) {
        Ok(seen) if is_utf8 => seen,
        _ => text.to_owned(),
    }
}

/// Blanks that are none, marks of zero width, and those that turn the direction of writing.
fn is_invisible(c: char) -> bool {
    matches!(c, '\u{80}'..='\u{a0}' | '\u{ad}' | '\u{34f}' | '\u{61c}' | '\u{1680}' | '\u{180e}'
        | '\u{2000}'..='\u{200f}' | '\u{2028}'..='\u{202f}' | '\u{205f}'..='\u{206f}' | '\u{3000}'
        | '\u{3164}' | '\u{fe00}'..='\u{fe0f}' | '\u{feff}')
}

/// Unit of a number.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Unit {
    None,
    /// a unit of time, in milliseconds
    Time(f64),
    /// a unit of size, in bytes
    Size(f64),
}

impl Unit {
    /// As the names of keys tell: `log.retention.hours`, `tickTime`, `snapSizeLimitInKb`.
    pub fn from_key(key: &str) -> Self {
        const UNITS: [(&str, Unit); 12] = [
            ("ms", Unit::Time(1.0)),
            ("time", Unit::Time(1.0)),
            ("timeout", Unit::Time(1.0)),
            (".seconds", Unit::Time(1e3)),
            (".minutes", Unit::Time(6e4)),
            (".hours", Unit::Time(3.6e6)),
            ("purgeinterval", Unit::Time(3.6e6)),
            ("bytes", Unit::Size(1.0)),
            (".size", Unit::Size(1.0)),
            ("maxbuffer", Unit::Size(1.0)),
            ("inkb", Unit::Size(1024.0)),
            ("preallocsize", Unit::Size(1024.0)),
        ];

        let key = key.to_ascii_lowercase();
        let unit = UNITS.into_iter().find(|(end, _)| key.ends_with(end));
        unit.map_or(Self::None, |(_, unit)| unit)
    }

    fn factor(self, suffix: &str) -> Option<f64> {
        let (names, one): (&[(&[&str], f64)], f64) = match self {
            _ if suffix.is_empty() => return Some(1.0),
            Self::None => return None,
            Self::Time(one) => (&TIME_UNITS, one),
            Self::Size(one) => (&SIZES, one),
        };
        let found = names.iter().find(|(names, _)| names.contains(&suffix));
        found.map(|(_, size)| size / one)
    }
}

const TIME_UNITS: [(&[&str], f64); 6] = [
    (&["ms", "msec", "millis", "milliseconds"], 1.0),
    (&["s", "sec", "second", "seconds"], 1e3),
    (&["m", "min", "minute", "minutes"], 6e4),
    (&["h", "hour", "hours"], 3.6e6),
    (&["d", "day", "days"], 8.64e7),
    (&["w", "week", "weeks"], 6.048e8),
];

const SIZES: [(&[&str], f64); 5] = [
    (&["b", "byte", "bytes"], 1.0),
    (&["k", "kb", "kib"], 1024.0),
    (&["m", "mb", "mib"], 1_048_576.0),
    (&["g", "gb", "gib"], 1_073_741_824.0),
    (&["t", "tb", "tib"], 1_099_511_627_776.0),
];

/// The whole number that a user meant by `1e3`, `10,000`, `"5"`, `7d` or `64 MB`.
pub fn intended_number(text: &str, unit: Unit) -> Option<i64> {
    let typed = to_plain_ascii(&as_displayed(text, true));
    let bare = typed.split(" #").next().unwrap_or_default();
    let bare = trim(bare).trim_matches(QUOTES);
    let mut groups = bare.split([',', '_', ' ', '\'']);
    let first = groups.next().unwrap_or_default();
    let in_thousands =
        groups.all(|group| group.len() == 3 && group.bytes().all(|b| b.is_ascii_digit()));
    let bare = if in_thousands && first.len() <= 3 {
        bare.replace([',', '_', ' ', '\''], "")
    } else {
        bare.to_owned()
    };
    if bare.len() > 40
        || !bare.trim_start_matches(['-', '+']).starts_with(|c: char| c.is_ascii_digit())
    {
        return None;
    }

    let ends = (1..=bare.len()).rev().filter(|at| bare.is_char_boundary(*at));
    let (number, suffix) =
        ends.filter_map(|at| Some((bare[..at].parse::<f64>().ok()?, &bare[at..]))).next()?;
    let number = number * unit.factor(&trim(suffix).to_ascii_lowercase())?;

    // beyond it not every number is one of these
    let is_whole = number.fract() == 0.0 && number.abs() < 9e15;
    (is_whole && number.to_string() != text).then_some(number as i64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::java::properties::Properties;

    fn of(line: &str, shape: Shape) -> String {
        let file = Properties::parse("f", line.as_bytes()).unwrap();
        lint_value(file.iter().next().unwrap(), shape).join("; ")
    }

    #[test]
    fn misleading_value_gets_an_explanation() {
        use Shape::{Folders, One, Words};
        for (line, shape, part) in [
            ("a=/x # fast", One, "what follows the # is part of a"),
            ("a=\"/x\"", One, "the quotes are part of a"),
            ("a=“/x”", One, "the quotes are part of a"),
            ("a=/donn\u{e9}es", One, "ISO-8859-1: write /donn\\u00e9es for /donn\u{e9}es"),
            ("a=/x\u{a0}", One, "a no-break space (U+00A0)"),
            ("a=/x\u{200b}", One, "cannot be seen (U+200B)"),
            ("a=/x\u{2066}", One, "cannot be seen (U+2066)"),
            ("a=my\u{2013}host", One, "a long dash (U+2013) in the place"),
            ("a=h\u{ff1a}1", One, "\u{ff1a} (U+FF1A) in the place of :"),
            ("a=/x\u{2013}1", One, "write /x\\u20131 for"),
            ("a=[mntr,ruok]", Words, "the brackets are part of a"),
            ("a=[/x,/y]", Folders, "the brackets are part of a"),
            ("a=mntr;ruok", Words, "write mntr,ruok"),
            ("a=mntr ruok", Words, "write mntr,ruok"),
            ("connect=zk1 2181 zk2;2181", Words, "write zk1:2181,zk2:2181"),
            ("a=/x;/y", Folders, "/x;/y is one folder to a: separate"),
            ("a=/x /y", Folders, "/x /y is one folder to a: separate"),
            ("a=~/x", Folders, "no shell reads this file"),
            ("a=/y,$HOME/x", Folders, "no shell reads this file: $HOME/x"),
        ] {
            let said = of(line, shape);
            assert!(said.contains(part) && !said.contains("; "), "{line}: {said}");
        }
        for (line, shape) in [
            ("a=/x#y", One),
            ("a=[::1]", Words),
            ("a=[::1]:2181,[::2]:2181", Words),
            ("a=mntr, ruok", Words),
            ("a=/my disk/x, /y", Folders),
            ("a=${env:DATA}", Folders),
            ("a=/donn\\u00e9es", One),
            ("a=/donn\\u00c3\\u00a9es", One),
        ] {
            assert_eq!(of(line, shape), "", "{line}");
        }
    }

    #[test]
    fn a_key_behind_a_no_break_space_is_found() {
        for text in [
            "\u{a0}\u{a0}dataDir=/x".as_bytes(),
            b"\xa0dataDir=/x",
            "\u{200b}dataDir\u{a0}=/x".as_bytes(),
            "dataDir\u{ff1d}/x".as_bytes(),
        ] {
            let file = Properties::parse("f", text).unwrap();
            let property = file.iter().next().unwrap();
            assert_eq!(intended_key(property).as_deref(), Some("dataDir"), "{property:?}");
        }
        let file = Properties::parse("f", "cl\u{e9}=1\ndataDir=/x".as_bytes()).unwrap();
        assert!(file.iter().all(|property| intended_key(property).is_none()));
    }

    #[test]
    fn numbers_as_people_type_them() {
        for (key, text, number) in [
            ("log.retention.ms", "7d", Some(604_800_000)),
            ("log.retention.hours", "7 days", Some(168)),
            ("tickTime", "2s", Some(2000)),
            ("tickTime", "\"2000\"", Some(2000)),
            ("tickTime", "2000 # ms", Some(2000)),
            ("log.retention.bytes", "10GB", Some(10_737_418_240)),
            ("preAllocSize", "64M", Some(65_536)),
            ("snapCount", "1e5", Some(100_000)),
            ("snapCount", "100,000", Some(100_000)),
            ("snapCount", "10_000", Some(10_000)),
            ("snapCount", "\u{2013}1", Some(-1)),
            ("snapCount", "\u{a0}5\u{200b}", Some(5)),
            ("snapCount", "5d", None),
            ("snapCount", "1.5", None),
            ("snapCount", "100000", None),
            ("snapCount", "many", None),
            ("snapCount", "", None),
            ("snapCount", "inf", None),
        ] {
            assert_eq!(intended_number(text, Unit::from_key(key)), number, "{key}={text}");
        }
    }

    #[test]
    fn example_for_an_address_with_a_blank_is_valid() {
        for (line, right) in [
            ("zookeeper.connect=a: 2181", "a:2181"),
            ("zookeeper.connect=a :2181 b : 2181", "a:2181,b:2181"),
            ("zookeeper.connect=a 2181 /kafka", "a:2181/kafka"),
            ("listeners=SSL: //a: 9093", "SSL://a:9093"),
            ("listeners=SSL:// a:9093", "SSL://a:9093"),
        ] {
            let warning = of(line, Shape::Words);
            assert!(warning.ends_with(&format!("write {right}")), "{warning}");
        }
    }

    #[test]
    fn variable_of_a_shell_is_named() {
        for (value, variable) in [("${ID}", "${ID}"), ("SSL://$MY_HOST:1", "$MY_HOST")] {
            let warning = of(&format!("a={value}"), Shape::One);
            assert!(warning.contains(&format!("so {variable} is not")), "{warning}");
        }
        for value in ["${env:ID}", "${ENV:ID}", "RULE:^(.*)$/$1/L", "a.B$Inner", "$", "${"] {
            assert_eq!(of(&format!("a={value}"), Shape::One), "");
        }
    }
}
