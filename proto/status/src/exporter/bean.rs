//! Names of beans, patterns for them, and the values of attributes (Java: `javax.management.ObjectName`).

use std::borrow::Cow;
use std::fmt;

/// The name of a bean. The order of its properties is that of Apache's server.
#[derive(Debug, Clone, Copy)]
pub(super) struct BeanName<'a> {
    pub(super) domain: &'a str,
    pub(super) properties: &'a [(&'a str, &'a str)],
}

/// The value of an attribute. Rules see its text, so it has the type that it has in Java.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    Int(i64),
    Real(f64),
    Bool(bool),
    Text(Box<str>),
}

impl Value {
    pub fn to_number(&self) -> Option<f64> {
        match self {
            Self::Int(value) => Some(*value as f64),
            Self::Real(value) => Some(*value),
            Self::Bool(value) => Some(f64::from(*value)),
            Self::Text(_) => None,
        }
    }

    /// Whether the texts of two values are equal, or are numbers that differ only in digits.
    pub(super) fn has_form_of(&self, other: &Self) -> bool {
        let form = |x: f64| {
            let is_tiny = x != 0.0 && x.abs() < 1e-3;
            (x.is_nan(), x.is_infinite(), x < 0.0, is_tiny, x.abs() >= 1e7)
        };
        match (self, other) {
            (Self::Int(a), Self::Int(b)) => (*a < 0) == (*b < 0),
            (Self::Real(a), Self::Real(b)) => form(*a) == form(*b),
            _ => self == other,
        }
    }
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Int(value) => value.fmt(f),
            Self::Real(value) if *value != 0.0 && value.abs() < 1e-3 => {
                f.write_str(&format_scientific(*value))
            }
            Self::Real(value) => f.write_str(&format_java_double(*value)),
            Self::Bool(value) => value.fmt(f),
            Self::Text(value) => value.fmt(f),
        }
    }
}

/// `Double.toString`, except that small fractions have no exponent.
pub fn format_java_double(value: f64) -> String {
    if value.abs() < 1e7 { format!("{value:?}") } else { format_scientific(value) }
}

fn format_scientific(value: f64) -> String {
    let text = format!("{value:E}");
    match text.split_once('E') {
        Some((digits, power)) if !digits.contains('.') => format!("{digits}.0E{power}"),
        _ => text,
    }
}

macro_rules! value_from {
    ($($variant:ident($source:ty)),*) => {$(
        impl From<$source> for Value {
            fn from(value: $source) -> Self {
                Self::$variant(value.into())
            }
        }
    )*};
}

value_from!(Int(u8), Int(i32), Int(u32), Int(i64), Real(f64), Bool(bool), Text(&str), Text(String));

impl From<u64> for Value {
    fn from(value: u64) -> Self {
        Self::Int(i64::try_from(value).unwrap_or(i64::MAX))
    }
}

impl From<usize> for Value {
    fn from(value: usize) -> Self {
        Self::from(value as u64)
    }
}

/// Quotes the value of a property if it has special characters (Java: `Sanitizer.jmxSanitize`).
pub fn quote_if_needed(value: &str) -> Cow<'_, str> {
    if value.chars().all(|c| c.is_ascii_alphanumeric() || "_-%. \t".contains(c)) {
        return value.into();
    }

    let mut quoted = String::from('"');
    for c in value.chars() {
        match c {
            '\n' => quoted.push_str("\\n"),
            '\\' | '"' | '*' | '?' => quoted.extend(['\\', c]),
            c => quoted.push(c),
        }
    }
    (quoted + "\"").into()
}

/// A name with wildcards, such as `kafka.*:type=Log*,*`.
#[derive(Debug)]
pub(super) struct NamePattern {
    domain: String,
    properties: Vec<(String, String)>,
    allows_others: bool,
}

impl NamePattern {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (domain, list) = if text.is_empty() { ("*", "*") } else { text.split_once(':')? };
        let mut is_quoted = false;
        let mut is_escaped = false;
        let parts = list.split(|c| {
            is_quoted ^= c == '"' && !is_escaped;
            is_escaped = c == '\\' && !is_escaped;
            c == ',' && !is_quoted
        });

        let mut properties = Vec::new();
        let mut allows_others = false;
        for part in parts {
            match part.split_once('=') {
                Some((key, value)) => properties.push((key.to_owned(), value.to_owned())),
                None if part == "*" => allows_others = true,
                None => return None,
            }
        }
        Some(Self { domain: domain.to_owned(), properties, allows_others })
    }

    pub(super) fn matches(&self, name: BeanName<'_>) -> bool {
        self.compare(name, matches_wildcards)
    }

    /// Whether this is the name itself. Wildcards have no meaning in the lists of attributes.
    pub(super) fn equals(&self, name: BeanName<'_>) -> bool {
        !self.allows_others && self.compare(name, |own, other| own == other)
    }

    fn compare(&self, name: BeanName<'_>, fits: fn(&str, &str) -> bool) -> bool {
        let is_present = |(key, value): &(String, String)| {
            name.properties.iter().any(|other| key == other.0 && fits(value, other.1))
        };
        fits(&self.domain, name.domain)
            && (self.allows_others || self.properties.len() == name.properties.len())
            && self.properties.iter().all(is_present)
    }
}

fn matches_wildcards(pattern: &str, text: &str) -> bool {
    let mut pattern = pattern.chars();
    let mut text = text.chars();
    let mut last_star = None;
    loop {
        let wanted = pattern.next();
        if wanted == Some('*') {
            last_star = Some((pattern.clone(), text.clone()));
            continue;
        }
        let Some(found) = text.next() else {
            return wanted.is_none();
        };

        if wanted != Some(found) && wanted != Some('?') {
            let Some((behind_star, rest)) = &mut last_star else {
                return false;
            };
            rest.next();
            pattern = behind_star.clone();
            text = rest.clone();
        }
    }
}
