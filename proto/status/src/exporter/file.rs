//! The exporter's YAML file as SnakeYAML reads it: the last of repeated keys counts, and `yes` is true.

use proto_security::tls::TlsError;
use serde_json::{Map, Value};

/// A reason why the exporter's file cannot be applied. No text quotes a password.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    #[error("the file cannot be read: {0}")]
    Unreadable(#[from] std::io::Error),
    #[error("the file is not YAML, in line {0}")]
    Syntax(usize),
    #[error("{key} {fault}")]
    Key { key: String, fault: String },
    #[error("httpServer.ssl: {0}")]
    Tls(#[from] Box<TlsError>),
}

/// A value of the file, with its path for messages.
#[derive(Clone, PartialEq)]
pub(super) struct Node {
    path: String,
    value: Value,
}

impl Node {
    pub(super) fn parse(file: &[u8]) -> Result<Self, FileError> {
        let mut value = serde_yaml::from_str(&proto::java::text::decode(file))
            .map_err(|error| FileError::Syntax(error.location().map_or(1, |at| at.line())))?;
        apply_merge_keys(&mut value);
        match value {
            Value::Null | Value::Object(_) => Ok(Self { path: String::new(), value }),
            _ => Err(FileError::Syntax(1)),
        }
    }

    pub(super) fn error(&self, fault: impl Into<String>) -> FileError {
        FileError::Key { key: self.path.trim_start_matches('.').to_owned(), fault: fault.into() }
    }

    fn child(&self, key: &str, value: &Value) -> Self {
        Self { path: format!("{}.{key}", self.path), value: value.clone() }
    }

    pub(super) fn get(&self, key: &str) -> Option<Self> {
        Some(self.child(key, self.value.get(key)?))
    }

    pub(super) fn require(&self, key: &str) -> Result<Self, FileError> {
        self.get(key).ok_or_else(|| self.error(format!("has no {key}")))
    }

    pub(super) fn text(&self) -> Result<String, FileError> {
        match &self.value {
            Value::String(text) => Ok(text.clone()),
            Value::Number(_) | Value::Bool(_) => Ok(self.value.to_string()),
            _ => Err(self.error("is not a text")),
        }
    }

    pub(super) fn text_of(&self, key: &str) -> Result<Option<String>, FileError> {
        self.get(key).filter(|node| !node.value.is_null()).map(|node| node.text()).transpose()
    }

    pub(super) fn is_set(&self, key: &str) -> Result<bool, FileError> {
        let Some(node) = self.get(key) else {
            return Ok(false);
        };
        match node.text()?.to_lowercase().as_str() {
            "true" | "yes" | "on" => Ok(true),
            "false" | "no" | "off" => Ok(false),
            _ => Err(node.error("is neither true nor false")),
        }
    }

    /// Returns the items of a list. Their paths count from 1.
    pub(super) fn items(&self) -> Result<Vec<Self>, FileError> {
        let items = self.value.as_array().ok_or_else(|| self.error("is not a list"))?;
        Ok((1..).zip(items).map(|(n, item)| self.child(&format!("{n}"), item)).collect())
    }

    pub(super) fn entries(&self) -> Result<Vec<(String, Self)>, FileError> {
        let map = self.value.as_object().ok_or_else(|| self.error("is not a map"))?;
        Ok(map.iter().map(|(key, value)| (key.clone(), self.child(key, value))).collect())
    }

    /// Refuses other keys, which may restrict access.
    pub(super) fn check_keys(&self, known: &[&str]) -> Result<(), FileError> {
        if self.entries()?.iter().all(|(key, _)| known.contains(&key.as_str())) {
            Ok(())
        } else {
            // A key with a missing blank contains its value.
            Err(self.error(format!("supports only the keys {}", known.join(", "))))
        }
    }
}

/// Replaces each key `<<` by the entries that it refers to.
fn apply_merge_keys(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(apply_merge_keys),
        Value::Object(map) => {
            map.values_mut().for_each(apply_merge_keys);
            let sources = match map.remove("<<") {
                Some(Value::Array(sources)) => sources,
                source => Vec::from_iter(source),
            };
            for (key, value) in sources.iter().filter_map(Value::as_object).flat_map(Map::iter) {
                map.entry(key).or_insert_with(|| value.clone());
            }
        }
        _ => {}
    }
}
