//! Permission checks, and the ACLs that a client may set (Java: `ZooKeeperServer.checkACL`,
//! `PrepRequestProcessor.fixupACL`).

use hashbrown::HashSet;
use proto::zk::ErrorCode;
use proto::zk::acl::{Acl, Id, perms};

use crate::tree::acls::{AclList, entry_len};

use super::ip;
use super::provider::{Identity, Providers};

/// `cdrwa` (Java: `ZKUtil.getPermString`)
pub fn format_permissions(bits: i32) -> String {
    [
        (perms::CREATE, 'c'),
        (perms::DELETE, 'd'),
        (perms::READ, 'r'),
        (perms::WRITE, 'w'),
        (perms::ADMIN, 'a'),
    ]
    .into_iter()
    .filter_map(|(bit, letter)| (bits & bit != 0).then_some(letter))
    .collect()
}

/// Whether a client is the super user.
pub fn is_super(ids: &[Identity]) -> bool {
    ids.iter().any(|id| &*id.scheme == "super")
}

/// May a client with these identities do one of `perm`?
pub fn check(
    providers: &Providers,
    acl: &AclList,
    perm: i32,
    ids: &[Identity],
) -> Result<(), ErrorCode> {
    if acl.world_perms() & perm != 0 || acl.is_empty() || providers.skip_acl {
        return Ok(());
    }
    if is_super(ids) {
        return Ok(());
    }

    // A client may have a thousand digests and a list forty thousand entries: each entry is looked up
    // once, not compared with all of them.
    let of = |scheme| ids.iter().filter(move |id| &*id.scheme == scheme);
    let digests: HashSet<&str> = of("digest").map(|id| &*id.id).collect();
    let subjects: Vec<&str> = of("x509").map(|id| &*id.id).collect();
    let users: Vec<&str> = of("sasl").map(|id| &*id.id).collect();
    let addresses: Vec<&str> = of("ip").map(|id| &*id.id).collect();

    let allowed =
        acl.iter().filter(|entry| entry.perms & perm != 0).any(|entry| match entry.id.scheme {
            "digest" => providers.digest_enabled && digests.contains(entry.id.id),
            "x509" => providers.x509 && subjects.contains(&entry.id.id),
            "sasl" => providers.sasl && is_sasl_user(providers, &users, entry.id.id),
            "ip" => addresses.iter().any(|ip| ip::matches(ip, entry.id.id)),
            _ => false,
        });
    if allowed { Ok(()) } else { Err(ErrorCode::NoAuth) }
}

/// Does an entry for this id count for one of `users` (Java: `SASLAuthenticationProvider.matches`)?
fn is_sasl_user(providers: &Providers, users: &[&str], id: &str) -> bool {
    let is_for_all = providers.any_sasl_user.as_deref() == Some(id);
    users.iter().any(|user| is_for_all || *user == id || *user == "super")
}

/// The ACL that a znode gets when a client asks for `acl`: without duplicates, and with `auth` replaced by the client's
/// identities. A list of more than `room` bytes is refused early, because a short request can expand to gigabytes.
pub fn fixup<'a>(
    providers: &Providers,
    acl: &[Acl<'a>],
    ids: &'a [Identity],
    mut room: usize,
) -> Result<Vec<Acl<'a>>, ErrorCode> {
    let mut fixed: Vec<Acl<'a>> = Vec::with_capacity(acl.len());
    // a request has room for tens of thousands
    let mut seen = HashSet::with_capacity(acl.len());
    for entry in acl {
        if !seen.insert((entry.perms, entry.id.scheme, entry.id.id)) {
            continue;
        }

        let before = fixed.len();
        if entry.id == Id::ANYONE {
            fixed.push(entry.clone());
        } else if entry.id.scheme == "auth" {
            fixed.extend(
                ids.iter()
                    .filter(|id| providers.is_authenticated(&id.scheme))
                    .map(|id| Acl::new(entry.perms, id.as_id())),
            );
            if fixed.len() == before {
                return Err(ErrorCode::InvalidAcl);
            }
        } else if providers.is_valid(entry.id.clone()) {
            fixed.push(entry.clone());
        } else {
            return Err(ErrorCode::InvalidAcl);
        }

        let added: usize = fixed[before..].iter().map(entry_len).sum();
        room = room.checked_sub(added).ok_or(ErrorCode::BadArguments)?;
    }

    if fixed.is_empty() {
        return Err(ErrorCode::InvalidAcl);
    }
    Ok(fixed)
}

/// An ACL as a client without the admin permission sees it: without password hashes.
pub fn redacted<'a>(acl: &Acl<'a>, buffer: &'a mut String) -> Acl<'a> {
    match (acl.id.scheme, acl.id.id.split_once(':')) {
        ("digest", Some((user, _))) => {
            buffer.clear();
            buffer.push_str(user);
            buffer.push_str(":x");
            Acl::new(acl.perms, Id::new(acl.id.scheme, buffer))
        }
        _ => acl.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree::acls::list_bytes;

    fn list(acls: &[Acl<'_>]) -> AclList {
        AclList::new(list_bytes(acls))
    }

    #[test]
    fn permission_checks() {
        let p = Providers::default();
        let me = [Identity::new("ip", "10.0.0.1"), Identity::new("digest", "a:h")];
        let mine = list(&[Acl::new(perms::READ, Id::new("digest", "a:h"))]);
        assert_eq!(check(&p, &mine, perms::READ, &me), Ok(()));
        assert_eq!(check(&p, &mine, perms::WRITE, &me), Err(ErrorCode::NoAuth));
        assert_eq!(check(&p, &mine, perms::READ, &me[..1]), Err(ErrorCode::NoAuth));
        let superuser = [Identity::new("super", "")];
        assert_eq!(check(&p, &mine, perms::ADMIN, &superuser), Ok(()));
        let net = list(&[Acl::new(perms::ALL, Id::new("ip", "10.0.0.0/8"))]);
        assert_eq!(check(&p, &net, perms::CREATE, &me), Ok(()));
        assert_eq!(check(&p, &list(&[]), perms::ALL, &[]), Ok(()));
        let skip = Providers { skip_acl: true, ..Providers::default() };
        assert_eq!(check(&skip, &mine, perms::WRITE, &[]), Ok(()));
    }

    #[test]
    fn acl_validation() {
        let p = Providers::default();
        let me = [Identity::new("ip", "10.0.0.1"), Identity::new("digest", "a:h")];
        let auth = Acl::new(perms::ALL, Id::new("auth", ""));
        assert_eq!(
            fixup(&p, &[auth.clone(), auth.clone(), Acl::OPEN], &me, 1000).unwrap(),
            [Acl::new(perms::ALL, Id::new("digest", "a:h")), Acl::OPEN]
        );
        for bad in [
            &[auth][..],
            &[],
            &[Acl::new(1, Id::new("world", "x"))],
            &[Acl::new(1, Id::new("sasl", "x"))],
            &[Acl::new(1, Id::new("digest", "nocolon"))],
            &[Acl::new(1, Id::new("ip", "nowhere"))],
        ] {
            assert_eq!(fixup(&p, bad, &me[..1], 1000), Err(ErrorCode::InvalidAcl));
        }
    }

    #[test]
    fn a_list_ends_where_its_room_does() {
        let p = Providers::default();
        let me = [Identity::new("digest", &format!("{}:h", "u".repeat(1000)))];
        let entry = |perms| Acl::new(perms, Id::new("auth", ""));
        let mut acl: Vec<_> = (0..3).map(entry).collect();
        let room = list_bytes(&fixup(&p, &acl, &me, 10_000).unwrap()).len();
        assert!(fixup(&p, &acl, &me, room).is_ok());
        // What comes behind is not looked at any more.
        acl.push(Acl::new(1, Id::new("unknown", "")));
        let refused = fixup(&p, &acl, &me, room - 100);
        assert_eq!(refused, Err(ErrorCode::BadArguments));
    }
}
