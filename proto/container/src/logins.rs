//! Users and passwords from Bitnami's variables, and the JAAS entries for them.

use crate::{Result, Variables, refuse};

#[derive(Clone, PartialEq, Eq)]
pub struct Login {
    pub user: String,
    pub password: String,
}

impl Login {
    /// Reads `PREFIX_USER` and `PREFIX_PASSWORD`.
    pub fn read(variables: &Variables, prefix: &str) -> Result<Self> {
        let user = format!("{prefix}_USER");
        let password = format!("{prefix}_PASSWORD");
        match (variables.get(&user), variables.get(&password)) {
            (Some(user), Some(password)) => Ok(Self::new(user, password)),
            _ => refuse(format!("The login needs both {user} and {password}.")),
        }
    }

    /// Reads the lists `PREFIX_USERS` and `PREFIX_PASSWORDS`.
    pub fn read_list(variables: &Variables, prefix: &str) -> Result<Vec<Self>> {
        let list = |suffix: &str| variables.get(&format!("{prefix}_{suffix}"));
        let split = |suffix: &str, marks: &[char]| -> Vec<&str> {
            let entries = list(suffix).unwrap_or_default().split(marks);
            entries.filter(|entry| !entry.is_empty()).collect()
        };
        let users = split("USERS", &[',', ';', ' ']);
        let mut passwords = split("PASSWORDS", &[',', ';']);

        // Blanks may be separators. A password keeps its blanks where the count is right with them.
        if users.len() != passwords.len() || list("USERS").is_some_and(|all| all.contains(' ')) {
            passwords = split("PASSWORDS", &[',', ';', ' ']);
        }

        if users.len() != passwords.len() {
            return refuse(format!(
                "{prefix}_USERS and {prefix}_PASSWORDS must list the same number of entries, separated by commas."
            ));
        }

        let pairs = users.into_iter().zip(passwords);
        Ok(pairs.map(|(user, password)| Self::new(user, password)).collect())
    }

    fn new(user: &str, password: &str) -> Self {
        Self { user: user.to_owned(), password: password.to_owned() }
    }

    /// Returns the JAAS options with which a client logs in.
    pub fn client_options(&self) -> String {
        option("username", &self.user) + &option("password", &self.password)
    }
}

/// Returns the JAAS options with which a server accepts these logins.
pub fn server_options(logins: &[Login]) -> String {
    let of_user = |login: &Login| option(&format!("user_{}", login.user), &login.password);
    logins.iter().map(of_user).collect()
}

/// Returns a section of a JAAS file for ZooKeeper's DIGEST-MD5.
pub fn digest_section(name: &str, options: &str) -> Result<String> {
    if options.contains("${") {
        return refuse(
            "A password for ZooKeeper contains ${, which a JAAS file cannot hold: choose another one.",
        );
    }
    let module = "org.apache.zookeeper.server.auth.DigestLoginModule";
    Ok(format!("{name} {{\n  {module} required{options};\n}};\n"))
}

fn option(name: &str, value: &str) -> String {
    if name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_') {
        format!(" {name}={}", quote(value))
    } else {
        format!(" {}={}", quote(name), quote(value))
    }
}

fn quote(text: &str) -> String {
    let text = text.replace('\\', "\\\\").replace('"', "\\\"");
    format!("\"{}\"", text.replace('\r', "\\r").replace('\n', "\\n"))
}

#[cfg(test)]
mod tests {
    use proto::java::jaas::parse_value;

    use super::*;

    #[test]
    fn names_and_passwords_stay_text() {
        let text = " \"a\" 'b' \\n é\r\n; user_x=\"y\" \\";
        let entry = format!("M required{};", server_options(&[Login::new(text, text)]));
        let module = parse_value("key", &entry).unwrap();
        assert_eq!(module.users().collect::<Vec<_>>(), [(text, text)]);
        assert!(digest_section("Client", &option("password", "${a}")).is_err());
    }

    #[test]
    fn blanks_separate_passwords_only_where_the_count_needs_it() {
        let read = |users: &str, passwords: &str| {
            let lines = format!("A_USERS={users}\nA_PASSWORDS={passwords}");
            let logins = Login::read_list(&Variables::from_lines(&lines), "A").ok()?;
            let passwords: Vec<String> = logins.into_iter().map(|one| one.password).collect();
            Some(passwords.join("|"))
        };
        assert_eq!(read("a,b", "x y;z").unwrap(), "x y|z");
        assert_eq!(read("a,b", "x y").unwrap(), "x|y");
        assert_eq!(read("a, b", "x, y").unwrap(), "x|y");
        assert_eq!(read("a,b", "x"), None);
    }
}
