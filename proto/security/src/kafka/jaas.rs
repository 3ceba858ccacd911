//! The login modules that belong to a process: those of the file that `-Djava.security.auth.login.config` names in
//! `KAFKA_OPTS` or another variable with Java options (Java: `JaasContext`).

use std::cell::RefCell;

use proto::java::jaas::LoginModule;
use proto_runtime::process::java_options::{kafka_options, property};

use crate::jaas::{self, FILE_PROPERTY, JaasFileError};

/// Login modules of the first of these sections that the file has. `None`: there is no file, or none of them is in it.
pub fn read_login_modules(sections: &[&str]) -> Result<Option<Vec<LoginModule>>, JaasFileError> {
    let options = kafka_options();
    let Some(path) = jaas_path_in(&options) else {
        return Ok(None);
    };
    let file = jaas::read(&path, |name| property(&options, name))?;
    let found = sections.iter().find_map(|name| file.section(name));
    Ok(found.map(<[LoginModule]>::to_vec))
}

/// The properties that the file names as `${NAME}`.
pub fn read_named_properties() -> Vec<String> {
    let options = kafka_options();
    let names = RefCell::new(Vec::new());
    let record = |name: &str| {
        names.borrow_mut().push(name.to_owned());
        property(&options, name)
    };

    // The logins report a file that cannot be used.
    if let Some(path) = jaas_path_in(&options) {
        let _ = jaas::read(&path, record);
    }
    names.into_inner()
}

/// The file that these options of a Java machine name. It may be a URL, and have a second `=` in front.
pub fn jaas_path_in(options: &str) -> Option<String> {
    let value = property(options, FILE_PROPERTY)?;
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
