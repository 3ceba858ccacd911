//! Authorization of the admin commands that return or replace all data. The `Authorization` header must identify a user with
//! all permissions on the root znode (Java: `Commands.handleAuthentication`, `handleAuthorization`).
//!
//! The default ACL of the root gives those permissions to any invented user. So a client that the operator has not named must
//! also meet the demands of a client port, of the status page for `Host`, and, unless it is local, of the other znodes' ACLs. A
//! request under the name of another site needs a password that the operator has set.
//!
//! The same rules apply to the command `shed_connections`. The other two also need [rights on all znodes](super::rights).

use std::net::IpAddr;

use proto::zk::acl::perms;
use proto_page::Audience;
use proto_security::tls::{ClientAuth, Summary};
use proto_status::http::Request;
use proto_status::http::host::{host_without_port, is_own_name};

use crate::admin::AdminState;
use crate::auth::{Identity, Proof, acl};
use crate::net::{ClientPortBound, environment};
use crate::tree::acls::AclList;

/// The AdminServer's own end of a connection.
pub(super) struct Endpoint {
    /// as it is bound
    pub(super) address: Option<IpAddr>,
    pub(super) certificates: Vec<Summary>,
}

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
const NOT_LOCALHOST: Refused = Refused {
    status: 403,
    why: "Not authorized: call this server localhost. Another name needs admin.status=all, the super user, or a user that \
          the ACL of / names",
};
const PROTECTED_ZNODES: Refused = Refused {
    status: 403,
    why: "Not authorized: the ACLs of some znodes restrict this user, so this command needs the super user, or a user that \
          the ACL of / names",
};

/// Returns the identities of a client that is admitted.
pub(super) fn check(
    request: &Request,
    admin: &AdminState,
    endpoint: &Endpoint,
) -> Result<Vec<Identity>, Refused> {
    let Some(header) = &request.authorization else {
        return Err(MISSING);
    };

    let (scheme, auth) = split_auth_header(header).ok_or(NOT_AUTHENTICATED)?;
    let address = client_address(request, admin);
    let has_own_host = has_own_host(request, admin, &endpoint.certificates);
    let has_page_host = request.is_for_localhost() || admin.config.admin.status == Audience::All;
    let is_local = request.is_for_localhost()
        && !request.is_forwarded
        && request.peer.ip().to_canonical().is_loopback();

    let checked = admin.core.with_server(|server| {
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
        let allows = |key: i32, wanted: i32| {
            let mut bits = (0..5).map(|bit| 1 << bit).filter(|bit| wanted & bit != 0);
            bits.all(|bit| acl::check(providers, tree.acls().get_ref(key), bit, &ids).is_ok())
        };
        if !allows(tree.node(root).acl, perms::ALL) {
            return Err(NOT_AUTHORIZED);
        }

        // Each server has this read-only znode.
        let config = tree.find("/zookeeper/config").map(|id| tree.node(id).acl);
        let is_open = |(key, count): (i32, u64)| {
            allows(key, if Some(key) == config && count == 1 { perms::READ } else { perms::ALL })
        };
        let is_named = is_named(list, &ids);

        // A proxy hides the client, unless the operator trusts it and has named the address that it reports.
        let is_reported =
            is_named && admin.config.access.forwarded_for && request.forwarded_for.is_some();
        let peer = (!request.is_forwarded || is_reported).then(|| request.peer.ip());
        let reaches = |port: &ClientPortBound| {
            port.address().is_some_and(|bound| can_reach(bound.ip(), peer, endpoint.address))
        };

        // A browser lends its address and its certificate to any site, but no password.
        let verdict = match (scheme, is_named) {
            ("digest", true) => Ok(()),
            (_, false) if !has_page_host => Err(NOT_LOCALHOST),
            _ if !has_own_host => Err(FOREIGN_HOST),
            ("x509", true) => Ok(()),
            _ if !meets_client_port(request, scheme, admin, reaches) => Err(NO_LOGIN),
            // Scripts on this machine need no entry in the ACL of the root, as with Apache's server.
            _ if is_local => Ok(()),
            (_, false) if !tree.acls().uses().all(is_open) => Err(PROTECTED_ZNODES),
            _ => Ok(()),
        };
        verdict.map(|()| ids)
    });
    checked.unwrap_or(Err(FAILED))
}

/// Whether a client is the super user, or has all permissions by the entries for its own identity.
fn is_named(list: &AclList, ids: &[Identity]) -> bool {
    let own = list.iter().filter(|entry| ids.iter().any(|id| id.as_id() == entry.id));
    own.fold(0, |all, entry| all | entry.perms) & perms::ALL == perms::ALL || acl::is_super(ids)
}

/// Whether the request cannot be one of another site. A browser always sends `Host`.
fn has_own_host(request: &Request, admin: &AdminState, certificates: &[Summary]) -> bool {
    let Some(host) = &request.host else {
        return true;
    };

    let config = &admin.config;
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
fn meets_client_port(
    request: &Request,
    scheme: &str,
    admin: &AdminState,
    reaches: impl Fn(&ClientPortBound) -> bool,
) -> bool {
    let config = &admin.config;
    let access = &admin.config.access;
    let has_certificate = request.subject.is_some();
    let is_proved = |required: &String| required == "ip" || required == "x509" && scheme == "x509";
    let has_secure_port = reaches(&admin.ports.secure_bound)
        && (has_certificate || config.tls.settings.client_auth != ClientAuth::Need);
    (reaches(&admin.ports.bound) || has_secure_port)
        && (!access.enforced || access.schemes.iter().any(is_proved))
}

/// Whether a client of the AdminServer at `admin` is known to reach the address `bound` too. `peer` is `None` behind a proxy.
fn can_reach(bound: IpAddr, peer: Option<IpAddr>, admin: Option<IpAddr>) -> bool {
    let is_bound = |address: IpAddr| address.to_canonical() == bound.to_canonical();
    let is_local = |peer: IpAddr| peer.to_canonical().is_loopback() || is_bound(peer);
    bound.to_canonical().is_unspecified()
        || peer.is_some_and(|peer| is_local(peer) || admin.is_some_and(is_bound))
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
fn client_address(request: &Request, admin: &AdminState) -> String {
    let behind_proxy = admin.config.access.forwarded_for.then_some(&request.forwarded_for);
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
    fn client_port_on_one_address_is_not_reached_from_everywhere() {
        for (bound, peer, admin, expected) in [
            ("::", "proxy", "::", true),
            ("0.0.0.0", "192.0.2.9", "::", true),
            ("127.0.0.1", "proxy", "127.0.0.1", false),
            ("127.0.1.1", "192.0.2.9", "::", false),
            ("192.0.2.1", "192.0.2.9", "::", false),
            ("192.0.2.1", "192.0.2.9", "192.0.2.2", false),
            ("192.0.2.1", "192.0.2.9", "192.0.2.1", true),
            ("192.0.2.1", "192.0.2.1", "::", true),
            ("192.0.2.1", "::ffff:127.0.0.1", "::", true),
        ] {
            let found = can_reach(bound.parse().unwrap(), peer.parse().ok(), admin.parse().ok());
            assert_eq!(found, expected, "{bound} {peer} {admin}");
        }
    }

    #[test]
    fn headers_are_split_as_java_does() {
        assert_eq!(split_auth_header("digest a:b"), Some(("digest", Some(&b"a:b"[..]))));
        assert_eq!(split_auth_header("ip"), Some(("ip", None)));
        assert_eq!(split_auth_header("ip  "), Some(("ip", None)));
        assert_eq!(split_auth_header("digest  a:b"), None);
        assert_eq!(split_auth_header("digest a:b c"), None);
    }
}
