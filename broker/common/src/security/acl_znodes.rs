//! ACLs in ZooKeeper: `/kafka-acl/Topic/NAME`, `/kafka-acl-extended/prefixed/Topic/NAME`, and the notifications of
//! changes for other brokers. Mirrors kafka.zk.ZkAclStore, ZkAclChangeStore and AclEntry.

use std::borrow::Cow;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{AclEntry, Operation, PatternType, Permission, Principal, Resource, ResourceType};

const LITERAL: &str = "/kafka-acl";
const PREFIXED: &str = "/kafka-acl-extended/prefixed";
/// Parent of the notifications of changes to literal names.
pub const LITERAL_CHANGES: &str = "/kafka-acl-changes";
/// Parent of the notifications of changes to prefixes.
pub const EXTENDED_CHANGES: &str = "/kafka-acl-extended-changes";
/// Both parents of notifications.
pub const CHANGE_FOLDERS: [&str; 2] = [LITERAL_CHANGES, EXTENDED_CHANGES];

/// The folders that have one of each resource type, with what the names in them are.
pub fn roots() -> [(&'static str, PatternType); 2] {
    [(LITERAL, PatternType::Literal), (PREFIXED, PatternType::Prefixed)]
}

/// Path of a resource's ACLs.
pub fn acls_path(resource: &Resource) -> String {
    let root = match resource.pattern_type {
        PatternType::Prefixed => PREFIXED,
        _ => LITERAL,
    };
    format!("{root}/{}/{}", resource.resource_type.name(), resource.name)
}

/// The resource whose ACLs a path has.
pub fn resource_of(path: &str) -> Option<Resource> {
    roots().into_iter().find_map(|(root, pattern_type)| {
        let (resource_type, name) = path.strip_prefix(root)?.strip_prefix('/')?.split_once('/')?;
        let resource_type = ResourceType::by_name(resource_type);
        let is_one = resource_type != ResourceType::Unknown && !name.contains('/');
        is_one.then(|| Resource::new(resource_type, pattern_type, name))
    })
}

/// The JSON at [`acls_path`]. Each change of one ACL writes and reads all ACLs of its resource, so the texts are borrowed.
#[derive(Serialize, Deserialize)]
struct StoredAcls<'a> {
    #[serde(borrow)]
    acls: Vec<StoredEntry<'a>>,
    version: i64,
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct StoredEntry<'a> {
    #[serde(borrow)]
    principal: Cow<'a, str>,
    #[serde(borrow)]
    permission_type: Cow<'a, str>,
    #[serde(borrow)]
    host: Cow<'a, str>,
    #[serde(borrow)]
    operation: Cow<'a, str>,
}

/// The content of [`acls_path`].
pub fn encode_acls(entries: &[AclEntry]) -> Vec<u8> {
    let acls = entries.iter().map(|entry| StoredEntry {
        principal: entry.principal.as_str().into(),
        permission_type: entry.permission.name().into(),
        host: (&*entry.host).into(),
        operation: entry.operation.name().into(),
    });
    // Texts and a number cannot fail.
    serde_json::to_vec(&StoredAcls { acls: acls.collect(), version: 1 }).unwrap_or_default()
}

/// `None` for what is no ACL. Names of later versions become `Unknown` and match nothing.
pub fn decode_acls(data: &[u8]) -> Option<Vec<AclEntry>> {
    if data.is_empty() {
        return Some(Vec::new());
    }

    // Only a `Value` accepts a repeated key. The last one counts, as in Java.
    let read_leniently = || StoredAcls::deserialize(serde_json::from_slice::<Value>(data)?);
    let text = std::str::from_utf8(data).ok()?;
    let stored: StoredAcls<'_> = serde_json::from_str(text).or_else(|_| read_leniently()).ok()?;
    if stored.version != 1 {
        return None;
    }

    let any_host: Arc<str> = AclEntry::WILDCARD_HOST.into();
    let entry = |entry: &StoredEntry<'_>| {
        Some(AclEntry {
            principal: Principal::parse(&entry.principal)?,
            host: if *entry.host == *any_host { any_host.clone() } else { (&*entry.host).into() },
            operation: Operation::by_name(&entry.operation),
            permission: Permission::by_name(&entry.permission_type),
        })
    };

    let mut entries: Vec<AclEntry> = stored.acls.iter().map(entry).collect::<Option<_>>()?;
    entries.sort();
    entries.dedup();
    Some(entries)
}

/// Path of a notification's sequence znode, without the number.
pub fn change_path(resource: &Resource) -> String {
    let folder = match resource.pattern_type {
        PatternType::Prefixed => EXTENDED_CHANGES,
        _ => LITERAL_CHANGES,
    };
    format!("{folder}/acl_changes_")
}

/// The content of a notification.
pub fn encode_change(resource: &Resource) -> Vec<u8> {
    let resource_type = resource.resource_type.constant_name();
    let name = &*resource.name;
    match resource.pattern_type {
        PatternType::Prefixed => json!({
            "version": 1,
            "resourceType": resource_type,
            "name": name,
            "patternType": resource.pattern_type.constant_name(),
        })
        .to_string(),
        _ => format!("{resource_type}:{name}"),
    }
    .into_bytes()
}

/// Resource whose ACLs have changed: `TYPE:NAME` for a literal name, JSON for others.
pub fn decode_change(data: &[u8]) -> Option<Resource> {
    let resource = |resource_type: &str, pattern_type, name: &str| {
        let resource_type = ResourceType::by_name(&resource_type.replace('_', ""));
        let is_known =
            resource_type != ResourceType::Unknown && pattern_type != PatternType::Unknown;
        is_known.then(|| Resource::new(resource_type, pattern_type, name))
    };

    let text = std::str::from_utf8(data).ok()?;
    if !text.starts_with('{') {
        let (resource_type, name) = text.split_once(':')?;
        return resource(resource_type, PatternType::Literal, name);
    }

    let json: Value = serde_json::from_str(text).ok()?;
    let field = |key: &str| json.get(key)?.as_str();
    let pattern_type = PatternType::by_name(field("patternType")?);
    resource(field("resourceType")?, pattern_type, field("name")?)
}
