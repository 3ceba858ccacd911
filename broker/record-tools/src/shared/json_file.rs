//! Files of JSON that name partitions, as several tools take them. Java's messages for what is wrong (`DecodeJson`).

use std::collections::BTreeSet;

use broker_common::names::TopicPartition;
use proto::java::config_lint::Stray;
use proto::java::properties::nearest_key;
use proto::java::text::trim;
use serde_json::{Deserializer, Value};

use crate::errors::Failure;

/// The file's text. Its `version` is 1, or is not there.
pub fn parse(text: &str) -> Result<Value, Failure> {
    let json: Value = serde_json::from_str(without_trailing_text(text)).map_err(|error| {
        let why = explain_parse_error(text, &error);
        Failure(format!("The input string is not a valid JSON: {why}"))
    })?;
    match json.get("version") {
        None => Ok(json),
        Some(version) if as_integer(version) == Some(1) || version.as_str() == Some("1") => {
            Ok(json)
        }
        Some(other) => Err(Failure::new(format!("Not supported version field value {other}"))),
    }
}

/// Removes the text after the document, which Java ignores: `--execute` prints such text after the plan for a rollback. A second
/// document stays, and so fails the file, because either of the two may be meant.
fn without_trailing_text(text: &str) -> &str {
    let mut documents = Deserializer::from_str(text).into_iter::<Value>();
    let Some(Ok(_)) = documents.next() else { return text };

    let (document, rest) = text.split_at(documents.byte_offset());
    let has_second = rest.match_indices(['{', '[']).any(|(at, _)| begins_with_json(&rest[at..]));
    if has_second { text } else { document }
}

/// Whether the text begins with a document, or is one that was cut off.
fn begins_with_json(text: &str) -> bool {
    let first = Deserializer::from_str(text).into_iter::<Value>().next();
    first.is_some_and(|first| first.err().is_none_or(|error| error.is_eof()))
}

/// The parser's message with its place, and what to write where people often write something else.
fn explain_parse_error(text: &str, error: &serde_json::Error) -> String {
    if trim(text).is_empty() {
        return "the file is empty".to_owned();
    }

    let line = text.lines().nth(error.line().saturating_sub(1));
    let column = error.column();

    // of the parser's bytes: the character that it stopped at, or the one before it
    let line = line.unwrap_or_default().as_bytes();
    let rest = &line[column.saturating_sub(1).min(line.len())..];
    let rest = String::from_utf8_lossy(rest);
    let stray = Stray::find(&String::from_utf8_lossy(line));
    let advice = match (stray, rest.chars().next()) {
        _ if error.to_string().starts_with("trailing characters") => {
            ": the file has a second document".to_owned()
        }
        (Some(stray), _) => format!(": the line has {stray}"),
        (None, Some('\'')) => ": JSON has double quotes".to_owned(),
        (None, Some('/' | '#')) => ": JSON has no comments".to_owned(),
        _ => String::new(),
    };
    format!("{error}{advice}")
}

/// The list under a key that has to be there.
pub fn list<'a>(json: &'a Value, key: &str) -> Result<&'a [Value], Failure> {
    let value = field(json, key)?;
    let wrong = || Failure(format!("Expected JSON array, received {value} for `{key}`"));
    value.as_array().map(Vec::as_slice).ok_or_else(wrong)
}

/// The list under a key that may be left out, but not misspelt.
pub fn list_if_any<'a>(json: &'a Value, key: &str) -> Result<Option<&'a [Value]>, Failure> {
    match (json.get(key), find_misspelt_key(json, key)) {
        (Some(_), _) => list(json, key).map(Some),
        (None, Some(written)) => {
            Err(Failure(format!("No such field exists: `{written}`: write `{key}`")))
        }
        (None, None) => Ok(None),
    }
}

/// The key that was written for this one.
fn find_misspelt_key<'a>(json: &'a Value, key: &str) -> Option<&'a str> {
    let keys = json.as_object()?.keys();
    let mut keys = keys.map(String::as_str);
    keys.find(|written| nearest_key(written, std::iter::once(key)).is_some())
}

fn field<'a>(json: &'a Value, key: &str) -> Result<&'a Value, Failure> {
    let missing = || {
        let keys = json.as_object().map(|fields| fields.keys());
        let keys: Vec<String> = keys.into_iter().flatten().map(|key| format!("`{key}`")).collect();
        let there = if keys.is_empty() {
            format!(", in {json}")
        } else {
            format!(", there is {}", keys.join(", "))
        };
        Failure(format!("No such field exists: `{key}`{there}"))
    };
    json.get(key).ok_or_else(missing)
}

pub fn string_field<'a>(json: &'a Value, key: &str) -> Result<&'a str, Failure> {
    let value = field(json, key)?;
    let wrong = || Failure::new(format!("Expected `String` value, received {value}"));
    value.as_str().ok_or_else(wrong)
}

/// A whole number. Programs that know fractions alone write 1 as 1.0.
fn as_integer(value: &Value) -> Option<i64> {
    // beyond it not every number is one of these
    let is_whole = |number: &f64| number.fract() == 0.0 && number.abs() < 9e15;
    let of_fraction = || value.as_f64().filter(is_whole).map(|number| number as i64);
    value.as_i64().or_else(of_fraction)
}

pub fn parse_number<T: TryFrom<i64>>(value: &Value) -> Result<T, Failure> {
    let number = as_integer(value).and_then(|number| T::try_from(number).ok());
    number.ok_or_else(|| Failure::new(format!("Expected `Number` value, received {value}")))
}

pub fn number_field(json: &Value, key: &str) -> Result<i64, Failure> {
    parse_number(field(json, key)?)
}

pub fn parse_partition(json: &Value) -> Result<TopicPartition, Failure> {
    let partition = parse_number(field(json, "partition")?)?;
    Ok(TopicPartition::new(string_field(json, "topic")?, partition))
}

/// Returns the duplicates as text.
pub fn describe_duplicates<T: Ord + ToString>(all: &[T]) -> Option<String> {
    let mut seen = BTreeSet::new();
    let twice: BTreeSet<&T> = all.iter().filter(|one| !seen.insert(*one)).collect();
    let twice: Vec<String> = twice.into_iter().map(ToString::to_string).collect();
    (!twice.is_empty()).then(|| twice.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slip_is_reported_with_its_place() {
        for (text, part) in [
            ("{\"a\":[1,]}", "trailing comma at line 1 column 9"),
            ("\n{'a':1}", "at line 2 column 2: JSON has double quotes"),
            ("{ // back\n}", "column 3: JSON has no comments"),
            ("{\"a\":\n# x\n1}", "line 2 column 1: JSON has no comments"),
            ("{\u{201c}a\u{201d}:1}", "a curly quote (U+201C)"),
            ("{\u{a0}\"a\":1}", "a no-break space (U+00A0)"),
            (" \n", "the file is empty"),
            ("{\"a\":1", "EOF while parsing an object at line 1"),
        ] {
            let why = parse(text).unwrap_err().0;
            assert!(
                why.starts_with("The input string is not a valid JSON: ") && why.contains(part),
                "{text}: {why}"
            );
        }
    }

    #[test]
    fn text_may_follow_the_document_but_no_second_one() {
        for rest in
            ["\n\nSave this for the rollback\n", " // back", "\n[2027-01-10] WARN {t=UNKNOWN}"]
        {
            assert_eq!(parse(&format!(r#"{{"a":1}}{rest}"#)).unwrap()["a"], 1, "{rest}");
        }
        for rest in ["{}", "\nProposed\n{\"a\":2}\nEnd", "\n[1]", "\n{\"a\":", ",{\"b\":2}]}"] {
            let why = parse(&format!(r#"{{"a":1}}{rest}"#)).unwrap_err().0;
            assert!(why.ends_with("the file has a second document"), "{rest}: {why}");
        }
    }

    #[test]
    fn keys_and_shapes_are_those_that_are_read() {
        let json = parse(r#"{"topic":[],"replicas":"1","log_dir":[]}"#).unwrap();
        for (read, why) in [
            (
                list(&json, "topics").map(<[Value]>::len),
                "No such field exists: `topics`, there is `topic`, `replicas`, `log_dir`",
            ),
            (
                list(&json, "replicas").map(<[Value]>::len),
                "Expected JSON array, received \"1\" for `replicas`",
            ),
            (
                list_if_any(&json, "log_dirs").map(|_| 0),
                "No such field exists: `log_dir`: write `log_dirs`",
            ),
        ] {
            assert_eq!(read.unwrap_err().0, why);
        }
        assert_eq!(list_if_any(&json, "partitions").unwrap(), None);
        assert_eq!(parse_number::<i32>(&Value::from(2.0)).unwrap(), 2);
        assert!(parse_number::<i32>(&Value::from(2.5)).is_err());
        assert_eq!(
            parse(r#"{"version":"2"}"#).unwrap_err().0,
            "Not supported version field value \"2\""
        );
    }
}
