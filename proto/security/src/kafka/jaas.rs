//! The login modules that belong to a process: those of the file that `-Djava.security.auth.login.config` names in
//! `KAFKA_OPTS` or another variable with Java options (Java: `JaasContext`).
#![allow(clippy::disallowed_methods, reason = "reads the file that the operator names")]

use proto::java::jaas::{JaasError, JaasFile, LoginModule};
use proto::java::text::decode;
use proto_runtime::process::console::env_var;
use proto_runtime::process::java_options::{kafka_options, property};

const OPTION: &str = "java.security.auth.login.config";

/// A JAAS file that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum JaasFileError {
    #[error("{path} (-D{OPTION}) cannot be read: {error}")]
    Unreadable { path: String, error: std::io::Error },
    #[error(transparent)]
    Malformed(#[from] JaasError),
}

/// Login modules of the first of these sections that the file has. `None`: there is no file, or none of them is in it.
pub fn read_login_modules(sections: &[&str]) -> Result<Option<Vec<LoginModule>>, JaasFileError> {
    let options = kafka_options();
    let Some(path) = jaas_path_in(&options) else {
        return Ok(None);
    };
    let bytes = std::fs::read(&path)
        .map_err(|error| JaasFileError::Unreadable { path: path.clone(), error })?;
    let home = |name: &str| if name == "user.home" { env_var("HOME") } else { None };
    let value = |name: &str| property(&options, name).or_else(|| home(name));
    let file = JaasFile::parse(&path, &decode(&bytes), value)?;
    let found = sections.iter().find_map(|name| file.section(name));
    Ok(found.map(<[LoginModule]>::to_vec))
}

/// The file that these options of a Java machine name. It may be a URL, and have a second `=` in front.
pub fn jaas_path_in(options: &str) -> Option<String> {
    let value = property(options, OPTION)?;
    let value = value.trim_start_matches('=');
    let path = value.strip_prefix("file:").unwrap_or(value);
    (!path.is_empty()).then(|| path.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_found_among_other_options() {
        let path = |options: &str| jaas_path_in(options).unwrap_or_default();
        assert_eq!(path("\"-Xmx1g -Djava.security.auth.login.config=/a -Dx=y\""), "/a");
        assert_eq!(path("-Djava.security.auth.login.config==file:/b"), "/b");
        assert_eq!(path("-Djava.security.auth.login.config="), "");
    }
}
