//! The result of a server's `--check`. The servers print it as text or as JSON, and other programs read the JSON.

use std::fmt;
use std::path::Path;

use proto::escape;
use proto::java::text::trim;
use proto_security::secrets::{HIDDEN, is_secret, shown_value};
use serde::{Deserialize, Serialize};

use crate::tool::config_file::read_properties;

/// The subject of a problem. Users' scripts read the names, so none may change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ProblemKind {
    /// a misspelt key
    Typo,
    /// a file that cannot be read or parsed
    File,
    MyId,
    /// a data folder that the system empties
    Volatile,
    /// too few voters, or an even number
    Voters,
    /// a member's address that cannot be dialled
    Members,
    Advertised,
    /// a key store, a certificate or a login
    Security,
    /// a certificate that ends soon, or has ended
    Expiry,
    /// any other, also a kind of a later version
    #[serde(other)]
    Setting,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Scope {
    /// The settings alone cause the problem, so a copy of the file has it on any machine.
    File,
    /// The problem also depends on other files, variables, Java options, names or the clock.
    Machine,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    pub key: Option<String>,
    /// in the checked file
    pub line: Option<u32>,
    pub kind: ProblemKind,
    pub scope: Scope,
    /// as the log of a start has it
    pub message: String,
}

impl ProblemKind {
    pub fn in_scope(self, scope: Scope, message: impl ToString) -> Problem {
        Problem { key: None, line: None, kind: self, scope, message: message.to_string() }
    }

    pub fn in_file(self, message: impl ToString) -> Problem {
        self.in_scope(Scope::File, message)
    }

    pub fn on_machine(self, message: impl ToString) -> Problem {
        self.in_scope(Scope::Machine, message)
    }
}

impl From<String> for Problem {
    fn from(message: String) -> Self {
        ProblemKind::Setting.in_file(message)
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl Problem {
    #[must_use]
    pub fn with_key(self, key: &str) -> Self {
        Self { key: Some(key.to_owned()), ..self }
    }

    /// Returns the line of the file `path` that the message begins with, and the rest of the message.
    pub(crate) fn split_place(&self, path: &str) -> (Option<u32>, &str) {
        let place = self.message.strip_prefix(path).and_then(|rest| rest.split_once(": "));
        let split = place.and_then(|(line, sentence)| match line {
            "" => Some((None, sentence)),
            _ => Some((Some(line.strip_prefix(", line ")?.parse().ok()?), sentence)),
        });
        split.unwrap_or((None, &self.message))
    }
}

/// A value in effect.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Effective {
    pub key: String,
    /// `None`: a secret
    pub value: Option<String>,
    /// a file with its line, an option, or `default`
    pub source: String,
}

impl Effective {
    pub fn new(key: &str, value: &str, source: impl ToString) -> Self {
        let value = (!is_secret(key)).then(|| shown_value(key, value));
        Self { key: key.to_owned(), value, source: source.to_string() }
    }
}

impl fmt::Display for Effective {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.value {
            Some(value) => write!(f, "{}={value} ({})", self.key, self.source),
            None => write!(f, "{}={HIDDEN}", self.key),
        }
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Report {
    /// A start ends with the first one.
    pub errors: Vec<Problem>,
    pub warnings: Vec<Problem>,
    pub values: Vec<Effective>,
}

impl Report {
    pub fn parse(json: &[u8]) -> Option<Self> {
        serde_json::from_slice(json).ok()
    }

    pub fn value(&self, key: &str) -> Option<&str> {
        self.values.iter().find(|one| one.key == key)?.value.as_deref()
    }

    /// Completes each problem with its line or its key in the checked file. `is_known` tests for a key of the server: any
    /// other line may be a part of a secret.
    pub fn into_json(mut self, path: &Path, is_known: fn(&str) -> bool) -> String {
        let path = path.display().to_string();
        let file = read_properties(&path).unwrap_or_default();
        let has_providers = file.value("config.providers").is_some();
        for problem in self.errors.iter_mut().chain(&mut self.warnings) {
            let of_key = || Some(file.get(problem.key.as_deref()?)?.line);
            problem.line = problem.split_place(&path).0.or_else(of_key);
            let repeated = file.repeated().iter().map(|one| (one.ignored, &one.key));
            let mut lines = file.iter().map(|one| (one.line, &one.key)).chain(repeated);
            let Some((_, key)) = lines.find(|(line, _)| Some(*line) == problem.line) else {
                continue;
            };

            // The message of a typo quotes its key too.
            if problem.kind == ProblemKind::Typo || is_known(trim(key)) {
                problem.key = Some(trim(key).to_owned());
            }
            if has_providers && file.value(key).is_some_and(|value| value.contains("${")) {
                problem.scope = Scope::Machine;
            }
        }
        escape::json(&serde_json::to_string(&self).unwrap_or_default()).into_owned()
    }
}
