//! Logins with Kerberos (SASL GSSAPI) for both services, by the system's library.
//!
//! | file | what it is |
//! | --- | --- |
//! | `account` | a `Krb5LoginModule` of a JAAS file: principal, keytab, ticket cache |
//! | `error` | the reasons of failed logins |
//! | `exchange` | the client's and the server's side of RFC 4752 |
//! | `gss` | the calls into `libgssapi_krb5.so.2`. Only this file and `krb5` have `unsafe` code |
//! | `krb5` | the calls for keytabs and ticket caches in memory |
//! | `rules` | principals, and the rules that make user names of them. Pure |
//! | `service` | the principal of a server that a client asks for |
//! | `tickets` | the tickets from a keytab, and their owner |

mod account;
mod error;
mod exchange;
mod gss;
mod krb5;
mod rules;
mod service;
mod tickets;
mod user_cache;

use std::os::unix::process::CommandExt;
use std::process::Command;

pub use account::Account;
pub use error::KerberosError;
pub use exchange::{Client, ClientExchange, MAX_TOKEN_BYTES, ServerExchange, ServerStep};
pub use rules::{NameError, Principal, RuleError, Rules};
pub use service::{Service, canonical_name};

/// The Java property that names `krb5.conf`.
pub const CONFIG_PROPERTY: &str = "java.security.krb5.conf";
/// The variable from which the library takes that file.
const CONFIG_VARIABLE: &str = "KRB5_CONFIG";

/// Makes the library read this `krb5.conf`. Call it first in `main`.
///
/// The library takes the path only from the environment, which a process with threads must not change. So the program
/// starts again with the variable, as the same process.
pub fn use_config(path: &str) {
    if path.is_empty() || std::env::var_os(CONFIG_VARIABLE).is_some_and(|set| set == path) {
        return;
    }

    let mut arguments = std::env::args_os();
    let error = match (arguments.next(), std::env::current_exe()) {
        (name, Ok(program)) => Command::new(program)
            .arg0(name.unwrap_or_default())
            .args(arguments)
            .env(CONFIG_VARIABLE, path)
            .exec(),
        (_, Err(error)) => error,
    };
    gss::disable(KerberosError::ConfigNotApplied {
        path: path.to_owned(),
        error: crate::SharedError::new(error),
    });
}

/// The default realm of the library's configuration.
pub fn default_realm() -> Option<String> {
    gss::realm(None)
}

/// Calls [`use_config`] with the last `-Djava.security.krb5.conf=FILE` in these variables.
pub fn use_config_from_env(variables: &[&str]) {
    const QUOTES: [char; 2] = ['"', '\''];
    let prefix = format!("-D{CONFIG_PROPERTY}=");
    let values =
        variables.iter().filter_map(|name| proto_runtime::process::java_options::variable(name));
    let options = values.collect::<Vec<_>>().join(" ");
    let mut options = options.split_ascii_whitespace().rev();
    if let Some(path) = options.find_map(|one| one.trim_matches(QUOTES).strip_prefix(&prefix)) {
        use_config(path.trim_matches(QUOTES));
    }
}
