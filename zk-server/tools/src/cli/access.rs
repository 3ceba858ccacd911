//! Commands on access: getAcl, setAcl, addauth, whoami (Java: `GetAclCommand`, `SetAclCommand`,
//! `AclParser`, `AddAuthCommand`, `WhoAmICommand`).

use proto::zk::ErrorCode;
use proto::zk::acl::perms;
use proto_client::zk_client::{Error, OwnedAcl, ZkClient};
use zk_service::auth::acl::format_permissions;

use super::fail::Failure;
use super::options::Parsed;
use super::table::Command;
use super::{text, tree};

type Done = Result<(), Failure>;

/// An ACL as far as it can be read.
pub(super) struct TypedAcl {
    pub(super) entries: Vec<OwnedAcl>,
    is_complete: bool,
}

impl TypedAcl {
    /// As in Java, a command uses the readable parts. It has then not done all that was asked for.
    pub(super) fn check_complete(&self) -> Done {
        if self.is_complete { Ok(()) } else { Err(Failure::reported()) }
    }

    fn parse_perms(&mut self, text: &str) -> i32 {
        let mut bits = 0;
        for letter in text.chars() {
            bits |= match letter {
                'r' => perms::READ,
                'w' => perms::WRITE,
                'c' => perms::CREATE,
                'd' => perms::DELETE,
                'a' => perms::ADMIN,
                other => {
                    err!("Unknown perm type: {other}");
                    self.is_complete = false;
                    0
                }
            };
        }
        bits
    }
}

/// `scheme:id:perms,...`; parts that are not of this form are named and left out.
pub(super) fn parse_acl(text: &str) -> TypedAcl {
    let mut acl = TypedAcl { entries: Vec::new(), is_complete: true };
    for part in text.split(',') {
        let parsed = part.split_once(':').and_then(|(scheme, rest)| {
            let (id, perms) = rest.rsplit_once(':')?;
            Some((scheme, id, perms))
        });
        if let Some((scheme, id, perms)) = parsed {
            let perms = acl.parse_perms(perms);
            acl.entries.push(OwnedAcl::new(perms, scheme, id));
        } else {
            err!("{part} does not have the form scheme:id:perm");
            acl.is_complete &= part.is_empty();
        }
    }
    acl
}

pub(super) async fn get_acl(zk: &ZkClient, command: &Command, parsed: &Parsed) -> Done {
    let args = command.arguments(parsed, 1)?;
    let (acl, stat) = zk.get_acl(&args[0]).await?;
    for entry in acl {
        out!("'{},'{}\n: {}", entry.scheme, entry.id, format_permissions(entry.perms));
    }
    if parsed.has("s") {
        out!("{}", text::format_stat(&stat));
    }
    Ok(())
}

pub(super) async fn set_acl(zk: &ZkClient, command: &Command, parsed: &Parsed) -> Done {
    let args = command.arguments(parsed, 2)?;
    let acl = parse_acl(&args[1]);
    let version = parsed.version(args.get(2))?;
    if parsed.has("R") {
        let mut result = acl.check_complete();
        let set = async |path: &str| {
            if let Err(error) = zk.set_acl(path, &acl.entries, version).await {
                out!("{error}");
                result = Err(Failure::reported());
            }
        };
        tree::visit(zk, &args[0], false, set).await?;
        return result;
    }

    let stat = zk.set_acl(&args[0], &acl.entries, version).await?;
    if parsed.has("s") {
        out!("{}", text::format_stat(&stat));
    }
    acl.check_complete()
}

pub(super) async fn add_auth(zk: &ZkClient, command: &Command, parsed: &Parsed) -> Done {
    let args = command.arguments(parsed, 1)?;
    zk.add_auth(&args[0], args.get(1).map(String::as_bytes)).await;

    // A refusal ends the session, so the answer to the next request shows it.
    match zk.exists("/", false).await {
        Ok(_) | Err(Error::Keeper { code: ErrorCode::NoAuth, .. }) => Ok(()),
        Err(Error::Keeper { code, .. }) => Err(Error::Keeper { code, path: None }.into()),
        Err(error) => Err(error.into()),
    }
}

pub(super) async fn who_am_i(zk: &ZkClient) -> Done {
    let users = zk.who_am_i().await?;
    out!("Auth scheme: User");
    for (scheme, user) in users {
        out!("{scheme}: {user}");
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acls_are_parsed_as_java_does() {
        let acl = parse_acl("world:anyone:r,digest:u:hash=:cdrwa,ip:fe80::1:rw,nonsense").entries;
        let parts: Vec<_> = acl.iter().map(|a| (&*a.scheme, &*a.id, a.perms)).collect();
        assert_eq!(
            parts,
            [("world", "anyone", 1), ("digest", "u:hash=", 31), ("ip", "fe80::1", 3)]
        );
    }
}
