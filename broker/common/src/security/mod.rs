//! Principals, access control lists, the authorizer and delegation tokens. Pure: no sockets, no ZooKeeper, no time. A principal
//! comes from an exchange in `proto::sasl` or from a certificate's name.

mod acl;
mod acl_znodes;
mod authorizer;
mod delegation_token;
mod filter_index;
mod mistakes;
mod peer_access;
mod principal;
mod refusals;
mod scram_users;

pub use acl::{
    AclEntry, AclFilter, Operation, Operations, PatternType, Permission, Resource, ResourceType,
};
pub use acl_znodes::{
    CHANGE_FOLDERS, EXTENDED_CHANGES, LITERAL_CHANGES, acls_path, change_path, decode_acls,
    decode_change, encode_acls, encode_change, resource_of, roots,
};
pub use authorizer::{Acls, Authorizer};
pub use delegation_token::{DelegationToken, TOKEN_CHANGES, TOKENS, TokenChange, TokenRules};
pub use filter_index::FilterIndex;
pub use mistakes::{acl_warning, super_user_warning};
pub use peer_access::PeerAccess;
pub use principal::{NotPrincipal, Principal, super_users};
pub use proto_security::kafka::principal_rules::{MappingRuleError, PrincipalRules};
pub use refusals::{Bootstrap, RefusalLog, grant_advice};
pub use scram_users::{ScramUsers, credential_from_text, credential_to_text};

#[cfg(test)]
mod tests;
