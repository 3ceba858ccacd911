//! Authorization of the admin commands that return or replace all data. The `Authorization` header must identify a user with
//! all permissions on the root znode (Java: `Commands.handleAuthentication`, `handleAuthorization`).
//!
//! The default ACL of the root gives those permissions to any invented user. So a client that the operator has not named must
//! also meet the demands of a client port. A request under the name of another site needs a password that the operator has set.

use proto::zk::acl::perms;
use proto_security::tls::{ClientAuth, Summary};
use proto_status::http::Request;
use proto_status::http::host::{host_without_port, is_localhost, is_own_name};

use crate::auth::{Identity, Proof, acl};
use crate::net::{Net, environment};
use crate::tree::acls::AclList;

/// The answer's status, and the sentence in it.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Refused {
    pub(super) status: u16,
    pub(super) why: &'static str,
}

const MISSING: Refused = Refused { status: 401, why: "Auth info is missing for the command" };
const NOT_AUTHENTICATED: Refused = Refused { status: 401, why: "Not authenticated" };
const NOT_AUTHORIZED: Refused = Refused { status: 403, why: "Not authorized" };
const FAILED: Refused = Refused { status: 500, why: "Error occurred during auth" };
const NO_LOGIN: Refused = Refused {
    status: 403,
    why: "Not authorized: the client ports do not serve every client, so this command needs the super user, or a digest or \
          x509 user that the ACL of / names",
};
const FOREIGN_HOST: Refused = Refused {
    status: 403,
    why: "Not authorized: call this server localhost, or by its address or host name. Another name needs the super user, or \
          a digest user that the ACL of / names",
};

/// Checks a request. `certificates` are those of the AdminServer.
pub(super) fn check(request: &Request, net: &Net, certificates: &[Summary]) -> Result<(), Refused> {
    let Some(header) = &request.authorization else {
        return Err(MISSING);
    };
    let (scheme, auth) = split_auth_header(header).ok_or(NOT_AUTHENTICATED)?;
    let address = client_address(request, net);
    let has_own_host = has_own_host(request, net, certificates);
    let checked = net.core.with_server(|server| {
        let providers = &server.settings().providers;
        // The `ensemble` scheme proves no identity.
        let proof = match &request.subject {
            Some(subject) if scheme == "x509" && providers.x509 => {
                Proof::Proved(providers.certificate_identities(subject))
            }
            _ => providers.authenticate(scheme, auth, &address),
        };
        let ids: Vec<Identity> = match proof {
            Proof::Proved(ids) => ids,
            _ => return Err(NOT_AUTHENTICATED),
        };
        let tree = server.database().tree();
        let Some(root) = tree.find("") else {
            return Err(FAILED);
        };
        let list = tree.acls().get_ref(tree.node(root).acl);
        let mut bits = (0..5).map(|bit| 1 << bit).filter(|bit| perms::ALL & bit != 0);
        if !bits.all(|bit| acl::check(providers, list, bit, &ids).is_ok()) {
            return Err(NOT_AUTHORIZED);
        }
        // A browser lends its address and its certificate to any site, but no password.
        match (scheme, is_named(list, &ids)) {
            ("digest", true) => Ok(()),
            _ if !has_own_host => Err(FOREIGN_HOST),
            ("x509", true) => Ok(()),
            _ if meets_client_port(request, scheme, net) => Ok(()),
            _ => Err(NO_LOGIN),
        }
    });
    checked.unwrap_or(Err(FAILED))
}

/// Whether a client is the super user, or has all permissions by the entries for its own identity.
fn is_named(list: &AclList, ids: &[Identity]) -> bool {
    let own = list.iter().filter(|entry| ids.iter().any(|id| id.as_id() == entry.id));
    own.fold(0, |all, entry| all | entry.perms) & perms::ALL == perms::ALL
        || ids.iter().any(|id| &*id.scheme == "super")
}

/// Whether the request cannot be one of another site. A browser always sends `Host`.
fn has_own_host(request: &Request, net: &Net, certificates: &[Summary]) -> bool {
    let Some(host) = &request.host else {
        return true;
    };
    let config = &net.config;
    let member = config.server_id.and_then(|id| config.members.quorum.server(id));
    let addresses = member.into_iter().flat_map(|server| &server.addresses);
    let mut own: Vec<String> = addresses.map(|(host, ..)| host.clone()).collect();
    own.extend([
        config.admin.address.clone(),
        environment::host_name().to_owned(),
        proto_runtime::net::names::host_name(),
    ]);
    host_without_port(host).is_some_and(|name| {
        is_own_name(&name, &own) || certificates.iter().any(|own| own.matches_host(&name))
    })
}

/// Whether a client port would serve a client that has proved this scheme. A `digest` user is no login here, because any
/// client can invent one.
fn meets_client_port(request: &Request, scheme: &str, net: &Net) -> bool {
    let (config, access) = (&net.config, &net.config.access);
    let has_certificate = request.subject.is_some();
    let is_proved = |required: &String| required == "ip" || required == "x509" && scheme == "x509";
    let reaches =
        |host: Option<&str>| request.peer.ip().is_loopback() || !host.is_some_and(is_localhost);
    let has_plain_port = net.bound.get().is_some()
        && reaches(config.client.as_ref().and_then(|port| port.host.as_deref()));
    let has_secure_port =
        config.tls.port.as_ref().is_some_and(|port| reaches(port.host.as_deref()))
            && (has_certificate || config.tls.settings.client_auth != ClientAuth::Need);
    (has_plain_port || has_secure_port)
        && (!access.enforced || access.schemes.iter().any(is_proved))
}

/// Scheme and data, as Java splits them at spaces: empty parts at the end do not count.
fn split_auth_header(header: &str) -> Option<(&str, Option<&[u8]>)> {
    let mut parts = header.trim_end_matches(' ').split(' ');
    let scheme = parts.next()?;
    let auth = parts.next().map(str::as_bytes);
    parts.next().is_none().then_some((scheme, auth))
}

/// Address of the client, for the scheme `ip`. Behind a proxy only what that one has added, the last address, is no
/// claim of the client.
fn client_address(request: &Request, net: &Net) -> String {
    let behind_proxy = net.config.access.forwarded_for.then_some(&request.forwarded_for);
    let last = behind_proxy.and_then(|header| {
        let mut addresses = header.as_ref()?.rsplit(',').map(str::trim);
        addresses.find(|address| !address.is_empty())
    });
    last.map_or_else(|| request.peer.ip().to_string(), str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headers_are_split_as_java_does() {
        assert_eq!(split_auth_header("digest a:b"), Some(("digest", Some(&b"a:b"[..]))));
        assert_eq!(split_auth_header("ip"), Some(("ip", None)));
        assert_eq!(split_auth_header("ip  "), Some(("ip", None)));
        assert_eq!(split_auth_header("digest  a:b"), None);
        assert_eq!(split_auth_header("digest a:b c"), None);
    }
}
