//! Logins of clients by SASL with DIGEST-MD5 or Kerberos (Java: `ZooKeeperSaslServer`, `SaslServerCallbackHandler`).

use std::collections::BTreeMap;
use std::fmt;

use proto::sasl::digest_md5::{DigestServer, Service};
use proto::sasl::{SaslError, nonce};
use proto_security::kerberos::{Account, Client, KerberosError, NameError, Principal, Rules};
use sha2::{Digest, Sha256};

use super::Identity;
use crate::ids::ConnId;

/// Settings of logins by SASL.
#[derive(Clone, PartialEq, Eq, Default)]
pub struct SaslLogins {
    /// passwords of the users in the JAAS section; none without a section
    pub users: Option<BTreeMap<String, String>>,
    /// none unless the JAAS section asks for Kerberos
    pub kerberos: Option<KerberosLogins>,
    /// `superUser`, `superUser.*`
    pub super_users: Vec<String>,
    /// `allowSaslFailedClients`: a client stays connected after a failed login
    pub keeps_failed: bool,
    /// random bytes of this process, which make nonces unpredictable
    pub secret: [u8; 32],
}

/// Settings of logins with Kerberos.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KerberosLogins {
    pub account: Account,
    /// `security.auth_to_local`
    pub rules: Rules,
    /// `kerberos.removeHostFromPrincipal`
    pub removes_host: bool,
    /// `kerberos.removeRealmFromPrincipal`
    pub removes_realm: bool,
}

impl KerberosLogins {
    /// The id of a client in ACLs. A principal without a rule stays whole; Java takes the name that the client asks for.
    fn user_of(&self, client: &Client) -> Option<String> {
        let principal = Principal::parse(&client.principal)?;
        let Ok(mut user) = self.rules.short_name(principal, &client.default_realm) else {
            return Some(client.principal.clone());
        };

        let host = if self.removes_host { None } else { principal.host };
        if let Some(host) = host {
            user = format!("{user}/{host}");
        }
        let realm = if self.removes_realm { None } else { principal.realm };
        if let Some(realm) = realm {
            user = format!("{user}@{realm}");
        }
        Some(user)
    }
}

/// Without passwords.
impl fmt::Debug for SaslLogins {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SaslLogins")
            .field("users", &self.users.as_ref().map(BTreeMap::len))
            .field("kerberos", &self.kerberos)
            .field("super_users", &self.super_users)
            .field("keeps_failed", &self.keeps_failed)
            .finish_non_exhaustive()
    }
}

/// Progress of a connection's login.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LoginStep {
    New,
    /// the driver checks the client's ticket
    Checking,
    /// the client has a challenge
    Challenged,
    /// with or without success: there is no second login
    Ended,
}

/// Reason of a failed login, for the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoginFailure {
    /// as the client claims
    pub user: Option<String>,
    pub why: LoginError,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum LoginError {
    #[error(transparent)]
    Digest(Box<SaslError>),
    #[error(transparent)]
    Kerberos(Box<KerberosError>),
    #[error("{}", NameError::MalformedPrincipal)]
    MalformedPrincipal,
    #[error("a connection has one login only")]
    SecondLogin,
}

impl SaslLogins {
    /// Whether clients can log in.
    pub fn is_enabled(&self) -> bool {
        self.users.is_some() || self.kerberos.is_some()
    }

    fn identities(&self, user: &str) -> Vec<Identity> {
        let mut ids = vec![Identity::new("sasl", user)];
        if self.super_users.iter().any(|name| name == user) {
            ids.push(Identity::new("super", ""));
        }
        ids
    }

    /// The identities of a client that has logged in with Kerberos.
    pub fn identities_of(&self, client: &Client) -> Result<Vec<Identity>, LoginFailure> {
        let user = self.kerberos.as_ref().and_then(|kerberos| kerberos.user_of(client));
        user.map(|user| self.identities(&user)).ok_or_else(|| LoginFailure {
            user: Some(client.principal.clone()),
            why: LoginError::MalformedPrincipal,
        })
    }

    /// The nonce follows from the connection's number, so nothing has to be kept for it.
    fn start_exchange(&self, conn: ConnId) -> (DigestServer, Vec<u8>) {
        let hash =
            Sha256::new().chain_update(self.secret).chain_update(conn.0.to_be_bytes()).finalize();
        let mut random = [0; 24];
        random.copy_from_slice(&hash[..24]);
        DigestServer::new(Service::CLIENTS, &nonce(&random))
    }

    /// The server's first message.
    pub fn challenge(&self, conn: ConnId) -> Vec<u8> {
        self.start_exchange(conn).1
    }

    /// Checks the client's response to the challenge. Returns its identities and the server's last message.
    pub fn check(
        &self,
        conn: ConnId,
        response: &[u8],
    ) -> Result<(Vec<Identity>, Vec<u8>), LoginFailure> {
        let failure =
            |user, why: SaslError| LoginFailure { user, why: LoginError::Digest(Box::new(why)) };
        let login = self.start_exchange(conn).0.read(response);
        let login = login.map_err(|why| failure(None, why))?;
        let user = login.user().to_owned();
        let password = self.users.as_ref().and_then(|users| users.get(&user));
        let message = login
            .check(password.map(String::as_str))
            .map_err(|why| failure(Some(user.clone()), why))?;
        Ok((self.identities(&user), message))
    }
}

/// Whether an ACL may have this id (Java: `KerberosName`): with an `@` it is `name@REALM` or `name/host@REALM`.
pub fn is_valid(id: &str) -> bool {
    Principal::parse(id).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::sasl::digest_md5::DigestClient;

    fn logins() -> SaslLogins {
        let users = [("bob", "secret"), ("root", "toor")];
        let users = users.map(|(user, password)| (user.to_owned(), password.to_owned()));
        SaslLogins {
            users: Some(BTreeMap::from(users)),
            super_users: vec!["root".to_owned()],
            ..SaslLogins::default()
        }
    }

    #[test]
    fn identities_follow_from_user_and_password() {
        let logins = logins();
        let login = |user: &str, password: &str| {
            let service = Service::CLIENTS;
            let client = DigestClient { service };
            let challenge = logins.challenge(ConnId(7));
            let (proof, answer) = client.answer_challenge(&challenge, user, password, "n").unwrap();
            // The nonce is that of its own connection.
            assert!(logins.check(ConnId(8), &answer).is_err());
            let (ids, message) = logins.check(ConnId(7), &answer)?;
            proof.check(&message).unwrap();
            Ok::<_, LoginFailure>(ids)
        };
        assert_eq!(login("bob", "secret").unwrap(), [Identity::new("sasl", "bob")]);
        let root = [Identity::new("sasl", "root"), Identity::new("super", "")];
        assert_eq!(login("root", "toor").unwrap(), root);
        for (user, password) in [("bob", "toor"), ("eve", "secret")] {
            let failure = login(user, password).unwrap_err();
            assert_eq!(failure.user.as_deref(), Some(user));
            assert!(!format!("{failure:?}").contains(password));
        }
        assert!(!format!("{logins:?}").contains("secret"));
    }

    #[test]
    fn authorization_id_gives_no_identity() {
        let module =
            proto::java::jaas::parse_value("", "Krb5LoginModule required useTicketCache=true;");
        let kerberos = KerberosLogins {
            account: Account::for_client(&module.unwrap()).unwrap(),
            rules: Rules::default(),
            removes_host: false,
            removes_realm: false,
        };
        let client = Client {
            principal: "eve@OTHER".to_owned(),
            authzid: "root".to_owned(),
            default_realm: "LAB".to_owned(),
        };
        assert_eq!(kerberos.user_of(&client).as_deref(), Some("eve@OTHER"));
    }

    #[test]
    fn ids_are_names_of_kerberos() {
        for id in ["bob", "", "a/b/c", "bob@LAB", "zk/host@LAB", "@"] {
            assert!(is_valid(id), "{id}");
        }
        for id in ["a@b@c", "a/b/c@LAB", "bob@LAB/x"] {
            assert!(!is_valid(id), "{id}");
        }
    }
}
