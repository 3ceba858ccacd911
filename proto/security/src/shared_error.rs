//! An error of the system or of a library, inside an enum that is cloned or compared.

use std::error::Error;
use std::sync::Arc;

/// A foreign error. Clones share it, and two are equal if their texts are.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{0}")]
pub struct SharedError(Arc<dyn Error + Send + Sync>);

impl SharedError {
    pub fn new(error: impl Into<Box<dyn Error + Send + Sync>>) -> Self {
        Self(error.into().into())
    }

    pub(crate) fn as_io(&self) -> Option<&std::io::Error> {
        self.0.downcast_ref()
    }
}

impl PartialEq for SharedError {
    fn eq(&self, other: &Self) -> bool {
        self.to_string() == other.to_string()
    }
}

impl Eq for SharedError {}
