//! The one reader of JAAS files, for all sections and all programs (Java: `ConfigFile`).
#![allow(clippy::disallowed_methods, reason = "reads the file that the operator names")]

use proto::java::jaas::{JaasError, JaasFile};
use proto::java::text::decode;
use proto_runtime::process::java_options::built_in_property;

/// The Java property that names the file.
pub const FILE_PROPERTY: &str = "java.security.auth.login.config";

/// A JAAS file that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum JaasFileError {
    #[error("{path} (-D{FILE_PROPERTY}) cannot be read: {error}")]
    Unreadable { path: String, error: std::io::Error },
    #[error(transparent)]
    Malformed(#[from] JaasError),
}

/// Reads and parses a file. `property` returns the Java properties of the program.
pub fn read(
    path: &str,
    property: impl Fn(&str) -> Option<String>,
) -> Result<JaasFile, JaasFileError> {
    let bytes = std::fs::read(path)
        .map_err(|error| JaasFileError::Unreadable { path: path.to_owned(), error })?;
    Ok(parse(path, &decode(&bytes), property)?)
}

/// Parses the text of a file. `${NAME}` is a Java property, from an option or else one that a Java machine sets by itself.
pub fn parse(
    path: &str,
    text: &str,
    property: impl Fn(&str) -> Option<String>,
) -> Result<JaasFile, JaasError> {
    JaasFile::parse(path, text, |name| property(name).or_else(|| built_in_property(name)))
}
