//! Errors of a configuration: a message that names the line to change, the warnings that may explain it, and the exit
//! code that Java's `QuorumPeerMain` would leave with.

use std::fmt;

use proto_status::check::{Problem, ProblemKind, Scope};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigErrorKind {
    /// `ExitCode.INVALID_INVOCATION`
    Invalid,
    /// `ExitCode.UNEXPECTED_ERROR`
    Unexpected,
    /// `ExitCode.UNABLE_TO_ACCESS_DATADIR`
    DataDir,
}

/// One sentence: key, place, and what to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfigError {
    pub kind: ConfigErrorKind,
    pub message: String,
    /// about other lines, found on the way
    pub warnings: Vec<Problem>,
    pub subject: ProblemKind,
    pub scope: Scope,
    /// the error of the file itself that a start would find after this one
    pub next: Option<Box<Problem>>,
}

impl ConfigError {
    fn new(kind: ConfigErrorKind, message: String) -> Self {
        let subject = ProblemKind::Setting;
        let scope = Scope::File;
        Self { kind, message, warnings: Vec::new(), subject, scope, next: None }
    }

    /// Marks an error that depends on other files or on Java options.
    pub(super) fn on_machine(self, subject: ProblemKind) -> Self {
        Self { subject, scope: Scope::Machine, ..self }
    }

    /// An error about logins or stores, which a JAAS file or a Java option may cause or correct.
    pub(super) fn security(message: impl Into<String>) -> Self {
        Self::invalid(message).on_machine(ProblemKind::Security)
    }

    pub fn problem(&self) -> Problem {
        self.subject.in_scope(self.scope, self)
    }

    pub(super) fn invalid(message: impl Into<String>) -> Self {
        Self::new(ConfigErrorKind::Invalid, message.into())
    }

    pub(super) fn unexpected(message: impl Into<String>) -> Self {
        Self::new(ConfigErrorKind::Unexpected, message.into())
    }

    pub(super) fn data_dir(message: impl Into<String>) -> Self {
        Self::new(ConfigErrorKind::DataDir, message.into())
    }

    /// With the warnings of the same start. What is known of the value that the message is about belongs to it:
    /// operators see the last line first.
    pub(super) fn with_warnings(mut self, warnings: &[Problem]) -> Self {
        let (place, rest) = self.message.split_once(": ").unwrap_or_default();
        let place = format!("{place}: ");
        let key = rest.split('=').next().unwrap_or_default();
        let of_value = |warning: &&Problem| {
            let what = warning.message.strip_prefix(&place);
            what.is_some_and(|what| !key.is_empty() && what.contains(key))
        };
        let (more, others): (Vec<_>, Vec<_>) = warnings.iter().partition(of_value);
        let more: Vec<&str> = more.iter().map(|warning| &warning.message[place.len()..]).collect();
        self.warnings.extend(others.into_iter().cloned());
        for what in more {
            self.message.push_str(" Look: ");
            self.message.push_str(what);
        }
        self
    }

    pub fn exit_code(&self) -> u8 {
        match self.kind {
            ConfigErrorKind::Unexpected => 1,
            ConfigErrorKind::Invalid => 2,
            ConfigErrorKind::DataDir => 3,
        }
    }
}

impl fmt::Display for ConfigError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for ConfigError {}
