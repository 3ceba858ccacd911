//! A client's login with Kerberos, and the principal of its server (Java: `SaslServerPrincipal`).
//!
//! By default, the principal is `zookeeper/HOST`, where HOST is the name of the server's address. With
//! `zookeeper.sasl.client.canonicalize.hostname=false`, a host name in the connect string is used as it is written.

use std::net::IpAddr;

use proto_security::kerberos::{Account, Service};

/// Settings of logins with Kerberos.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KerberosLogin {
    pub account: Account,
    pub server: ServerPrincipal,
}

/// Properties that make the principal of a server.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServerPrincipal {
    /// `zookeeper.server.principal`, for all servers
    pub(super) fixed: Option<String>,
    /// `zookeeper.sasl.client.username`
    pub(super) name: Option<String>,
    /// `zookeeper.server.realm`
    pub(super) realm: Option<String>,
    /// `zookeeper.sasl.client.canonicalize.hostname=false`
    pub(super) keeps_host: bool,
}

impl ServerPrincipal {
    /// `host` is from the connect string, and `address` is that of the connection.
    pub(super) fn service_for(&self, host: &str, address: Option<IpAddr>) -> Service {
        let mut service = match &self.fixed {
            Some(principal) => Service::parse(principal),
            None => Service {
                name: self.name.as_deref().unwrap_or("zookeeper").to_owned(),
                host: Some(host.to_owned()),
                address: if !self.keeps_host || host.parse::<IpAddr>().is_ok() {
                    address
                } else {
                    None
                },
                realm: None,
            },
        };
        service.realm = service.realm.or_else(|| self.realm.clone());
        service
    }
}
