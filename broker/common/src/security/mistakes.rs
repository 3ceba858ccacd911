//! Hosts and principals that are valid but match no client. They are compared as text, as by Apache's brokers.

use std::net::IpAddr;

use super::peer_access::format_java_address;
use super::{AclEntry, Principal};

/// A warning for an entry that applies to no client.
pub fn acl_warning(entry: &AclEntry) -> Option<String> {
    let of_principal = || {
        let principal = entry.principal.as_str();
        let why = principal_mistake(&entry.principal, "give each an ACL of its own")?;
        Some(format!("the principal {principal:?} {why}"))
    };
    host_warning(&entry.host).or_else(of_principal)
}

/// A warning for a member of `super.users` that is no client's principal.
pub fn super_user_warning(principal: &Principal) -> Option<String> {
    let text = principal.as_str();
    let why = match text {
        AclEntry::WILDCARD_PRINCIPAL => "is a wildcard only in ACLs".to_owned(),
        _ => principal_mistake(principal, "put a semicolon between them")?,
    };
    Some(format!("{text:?} in super.users {why}"))
}

fn host_warning(host: &str) -> Option<String> {
    let address = host.trim_matches(['[', ']']).parse::<IpAddr>();
    let advice = match address.map(format_java_address) {
        Ok(address) if address == host => return None,
        Ok(address) => format!("write it as {address}"),
        Err(_) if host == AclEntry::WILDCARD_HOST => return None,
        Err(_) => "write one IP address or *, not a name, a network or a list".to_owned(),
    };
    Some(format!("the host {host:?} matches no client: {advice}"))
}

/// `for_several` is the advice for several principals that were written as one.
fn principal_mistake(principal: &Principal, for_several: &str) -> Option<String> {
    let name = principal.name();
    if principal.kind() != "User" {
        Some("matches no client: each client is User:NAME".to_owned())
    } else if [",User:", " User:", ";User:"].iter().any(|next| name.contains(next)) {
        Some(format!("is one name, not several users: {for_several}"))
    } else if name.starts_with("CN=") && name.replace("\\,", "").contains(", ") {
        Some("matches no certificate: a subject has no blank after a comma".to_owned())
    } else if name.len() > 1 && name.ends_with('*') {
        Some("is one name, not a pattern".to_owned())
    } else {
        None
    }
}
