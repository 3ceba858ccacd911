//! Principals of clients, a type and a name: `User:alice`. Mirrors org.apache.kafka.common.security.auth.KafkaPrincipal.

use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;

/// The text `TYPE:NAME`. Principals with equal texts are equal.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Principal(Arc<str>);

impl Principal {
    pub fn new(kind: &str, name: &str) -> Self {
        Self(format!("{kind}:{name}").into())
    }

    pub fn user(name: &str) -> Self {
        Self::new("User", name)
    }

    /// Clients without a login and without a certificate.
    pub fn anonymous() -> Self {
        Self::user("ANONYMOUS")
    }

    /// `TYPE:NAME`. The name may be empty and may have colons.
    pub fn parse(text: &str) -> Option<Self> {
        text.contains(':').then(|| Self(text.into()))
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub fn kind(&self) -> &str {
        self.split().0
    }

    pub fn name(&self) -> &str {
        self.split().1
    }

    fn split(&self) -> (&str, &str) {
        self.0.split_once(':').unwrap_or_default()
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A part of `super.users` that is not a principal.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{part:?} is not a principal: write User:NAME, with a semicolon between several")]
pub struct NotPrincipal {
    pub part: String,
}

/// The value of `super.users`: principals with `;` between them, since names of certificates have commas.
pub fn super_users(value: &str) -> Result<HashSet<Principal>, NotPrincipal> {
    // Java's `split` leaves out what is empty at the end, and nothing else
    let value = value.trim_end_matches(';');
    if value.is_empty() {
        return Ok(HashSet::new());
    }
    let principal = |part: &str| {
        let part = proto::java::text::trim(part);
        Principal::parse(part).ok_or_else(|| NotPrincipal { part: part.to_owned() })
    };
    value.split(';').map(principal).collect()
}
