//! The parts of the container images' entry points that both services share.
//!
//! A service maps [`Variables`] to a [`Plan`] with a pure function, which sees the container only through [`Host`].
//! [`driver`] carries the plan out.
#![warn(clippy::match_bool)]

pub mod added_volume;
pub mod claim;
pub mod driver;
pub mod host;
pub mod logins;
pub mod mounts;
pub mod plan;
pub mod settings;
pub mod variables;

pub use host::Host;
pub use plan::Plan;
pub use settings::Settings;
pub use variables::Variables;

/// The sentence that ends a start. It names variables and files, and has no value that may be secret.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct Refusal(pub String);

pub type Result<T> = std::result::Result<T, Refusal>;

pub fn refuse<T>(sentence: impl Into<String>) -> Result<T> {
    Err(Refusal(sentence.into()))
}
