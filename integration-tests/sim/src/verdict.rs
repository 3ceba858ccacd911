//! Verdict on a run: verdicts on what was seen in it, and the failure that ends it.

/// The verdict of an invariant on something that was seen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    /// it has nothing to do with it
    Silent,
    Holds,
    Broken(String),
}

/// A run that has shown an error.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("seed {seed}, after {at_us} us: {property}: {what}")]
pub struct Failure {
    pub seed: u64,
    pub at_us: u64,
    pub property: &'static str,
    pub what: String,
}
