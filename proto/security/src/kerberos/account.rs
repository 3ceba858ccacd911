//! A principal and the source of its keys or tickets (Java: the options of `Krb5LoginModule`).

use proto::java::jaas::{LoginModule, ModuleError};
use proto::java::text::is_word;

use super::gss::{self, Credential, Usage};
use super::krb5::OwnKeys;
use super::tickets::{self, Keytab};
use super::user_cache::UserCache;
use super::{CONFIG_VARIABLE, Client, KerberosError};
use crate::SharedError;
use crate::credential::Lease;

/// The place from which a login has its tickets.
pub(super) enum Origin {
    Keytab(Lease<Keytab>),
    Cache(UserCache),
}

/// The settings of a `Krb5LoginModule`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Account {
    /// none: the owner of the ticket cache, or for a server any principal of the keytab
    principal: Option<String>,
    keytab: Option<String>,
    /// `useTicketCache`
    uses_cache: bool,
    /// `ticketCache`; none: the user's default cache
    cache: Option<String>,
}

/// Removes `file:`, in any case, from a path.
fn without_scheme(path: &str) -> &str {
    match path.split_at_checked(5) {
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("file:") => rest,
        _ => path,
    }
}

impl Account {
    /// Whether a login module asks for Kerberos.
    pub fn is_module(module: &LoginModule) -> bool {
        module.class.ends_with("Krb5LoginModule")
    }

    fn read(module: &LoginModule) -> Self {
        let is_on = |name| module.option(name).is_some_and(|word| is_word(word, "true"));
        let principal = module.option("principal").filter(|name| *name != "*");
        let keytab = if is_on("useKeyTab") { module.option("keyTab") } else { None };
        Self {
            principal: principal.map(str::to_owned),
            keytab: keytab.map(|path| without_scheme(path).to_owned()),
            uses_cache: is_on("useTicketCache"),
            cache: module.option("ticketCache").map(str::to_owned),
        }
    }

    /// Reads the module of a client.
    pub fn for_client(module: &LoginModule) -> Result<Self, ModuleError> {
        let account = Self::read(module);
        if account.uses_cache || account.keytab.is_some() && account.principal.is_some() {
            Ok(account)
        } else {
            Err(ModuleError::KerberosClient)
        }
    }

    /// Reads the module of a server.
    pub fn for_server(module: &LoginModule) -> Result<Self, ModuleError> {
        let account = Self::read(module);
        if account.keytab.is_some() && module.option("principal").is_some() {
            Ok(account)
        } else {
            Err(ModuleError::KerberosServer)
        }
    }

    pub fn principal(&self) -> Option<&str> {
        self.principal.as_deref()
    }

    /// The account as a server with the same `krb5.conf` sees it. `None`: only its ticket cache has the principal.
    pub fn as_client(&self) -> Option<Client> {
        let name = self.principal()?;
        let default_realm = gss::realm(None).unwrap_or_default();
        let principal =
            if name.contains('@') { name.to_owned() } else { format!("{name}@{default_realm}") };
        Some(Client { principal, authzid: String::new(), default_realm })
    }

    /// Checks the library, `krb5.conf` and the keytab. Asks no KDC.
    pub fn check(&self) -> Result<(), KerberosError> {
        gss::load()?;
        // The library ignores a missing file, and then looks for KDCs in the DNS.
        let config = proto_runtime::process::console::env_var(CONFIG_VARIABLE);
        if let Some(path) = config.filter(|path| !path.contains(':')) {
            std::fs::metadata(&path).map_err(|error| KerberosError::NoConfig {
                path,
                error: SharedError::new(error),
            })?;
        }

        if self.keytab.is_some() && !self.uses_cache {
            self.acceptor_credential().map(drop)
        } else {
            Ok(())
        }
    }

    /// Checks that a client has a valid ticket, or gets one with its keytab. Can wait for a KDC.
    pub fn log_in(&self) -> Result<(), KerberosError> {
        let checked = self.with_tickets(|credential| {
            credential.lifetime().map_err(|error| KerberosError::EmptyCache { cause: error.into() })
        });
        checked.map(drop)
    }

    /// The keys with which a server checks tickets. Each call reads the keytab again.
    pub(super) fn acceptor_credential(&self) -> Result<Credential, KerberosError> {
        let keytab = self.keytab.as_deref().unwrap_or_default();

        // With a principal, the library would try only the version of the key that the ticket names. Without one it
        // tries all keys of a keytab, so it gets a keytab that has no keys of other principals.
        let acquire = |name: String| Credential::acquire(None, Usage::Server, &[(c"keytab", name)]);
        let acquired = match self.principal() {
            Some(principal) => {
                OwnKeys::read(keytab, principal).and_then(|keys| acquire(keys.name().to_owned()))
            }
            None => acquire(format!("FILE:{keytab}")),
        };
        acquired.map_err(|error| KerberosError::NoKey {
            keytab: keytab.to_owned(),
            principal: self.principal.clone(),
            cause: error.into(),
        })
    }

    /// Calls `use_tickets` with the ticket cache, and after a failure with the tickets from the keytab. Can wait for a KDC.
    pub(super) fn with_tickets<T>(
        &self,
        use_tickets: impl Fn(Credential) -> Result<T, KerberosError>,
    ) -> Result<(T, Origin), KerberosError> {
        let keytab = self.keytab.as_deref().zip(self.principal());

        // A look at an expired cache makes the library wait for a KDC.
        let uses_keytab = || keytab.is_some_and(|(path, name)| tickets::are_valid(name, path));
        if self.uses_cache && !uses_keytab() {
            let principal = self.principal().map(str::to_owned);
            let cache = UserCache { principal, name: self.cache.clone() };
            let used = cache.credential().and_then(&use_tickets);
            if used.is_ok() || keytab.is_none() {
                return used.map(|result| (result, Origin::Cache(cache)));
            }
        }

        let (keytab, name) = keytab.unwrap_or_default();
        let lease = tickets::take(name, keytab)?;
        match lease.value.credential().and_then(use_tickets) {
            Ok(result) => Ok((result, Origin::Keytab(lease))),
            Err(error) if error.is_refusal_of_ticket() => {
                lease.report_refusal();
                Err(KerberosError::Stale { cause: error.into() })
            }
            Err(error) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn servers_need_a_keytab_and_clients_a_keytab_or_a_cache() {
        for (options, is_client, is_server) in [
            ("useKeyTab=TRUE keyTab=\"file:/k\" principal=\"a/b\"", true, true),
            ("useKeyTab=true keyTab=\"/k\" principal=\"*\"", false, true),
            ("useKeyTab=true keyTab=\"/k\"", false, false),
            ("keyTab=\"/k\" principal=\"a\"", false, false),
            ("useTicketCache=true", true, false),
            ("", false, false),
        ] {
            let text = format!("com.sun.security.auth.module.Krb5LoginModule required {options};");
            let module = proto::java::jaas::parse_value("key", &text).unwrap();
            assert!(Account::is_module(&module));
            assert_eq!(Account::for_client(&module).is_ok(), is_client, "{options}");
            let server = Account::for_server(&module);
            let keytab = server.ok().and_then(|account| account.keytab);
            assert_eq!(keytab.as_deref(), is_server.then_some("/k"), "{options}");
        }
    }
}
