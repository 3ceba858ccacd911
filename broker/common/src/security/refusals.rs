//! Refused operations in log lines: each cause once a minute, with the `kafka-acls.sh` command that allows it.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash, RandomState};

use proto::escape::{is_unprintable, name_or, shell_word};

use super::{AclEntry, Authorizer, Operation, PatternType, Principal, Resource, ResourceType};

/// Time for which a cause is not logged again.
const REPEAT_AFTER_MS: u64 = 60_000;
/// Causes that are remembered. Further ones are logged when older ones are forgotten.
const MAX_CAUSES: usize = 10_000;
/// Time between two searches for causes to forget: each reads all of them.
const SWEEP_INTERVAL_MS: u64 = 1000;

/// Times at which causes were logged.
#[derive(Debug, Default)]
pub struct RefusalLog {
    hasher: RandomState,
    logged_at: HashMap<u64, u64>,
    next_sweep_ms: u64,
}

impl RefusalLog {
    /// True when the cause was not logged within the last minute. It then counts as logged.
    pub fn is_due(&mut self, cause: impl Hash, now_ms: u64) -> bool {
        let cause = self.hasher.hash_one(cause);
        let is_recent = |at: &u64| now_ms.saturating_sub(*at) < REPEAT_AFTER_MS;
        if self.logged_at.get(&cause).is_some_and(is_recent) {
            return false;
        }

        if self.logged_at.len() >= MAX_CAUSES && now_ms >= self.next_sweep_ms {
            self.next_sweep_ms = now_ms + SWEEP_INTERVAL_MS;
            self.logged_at.retain(|_, at| is_recent(at));
        }

        let has_room = self.logged_at.len() < MAX_CAUSES;
        if has_room {
            self.logged_at.insert(cause, now_ms);
        }
        has_room
    }
}

/// The listener that a command connects to.
#[derive(Debug, Clone, Copy)]
pub struct Bootstrap<'a> {
    /// `host:port`; empty if it is not known
    pub address: &'a str,
    /// The listener has TLS or logins, or may have them.
    pub needs_config: bool,
}

/// Tells an administrator how to allow a refused operation. Clients choose names: what a shell could misread is quoted, and a name
/// that no command can have gets none.
pub fn grant_advice(
    authorizer: &Authorizer,
    principal: &Principal,
    host: &str,
    operation: Operation,
    resource_type: ResourceType,
    name: &str,
    server: Bootstrap<'_>,
) -> String {
    if let Some(pattern) = authorizer.find_unreadable(resource_type, name) {
        let path = super::acls_path(pattern);
        return format!("only super users are admitted while this broker cannot read {path:?}");
    }

    let address = name_or(server.address, "HOST:PORT");
    let mut tool = format!("kafka-acls.sh --bootstrap-server {address}");
    if server.needs_config {
        tool.push_str(" --command-config admin.properties");
    }

    let is_odd = |text: &str| text.is_empty() || text.contains(is_unprintable);
    if is_odd(name) || is_odd(principal.as_str()) || name == Resource::WILDCARD {
        return "no ACL can be for this name alone".to_owned();
    }

    match authorizer.find_denying_acl(principal, host, operation, resource_type, name) {
        Some((resource, entry)) => {
            let AclEntry { principal, host, .. } = &entry;
            format!(
                "an ACL denies it, which this removes: {tool} --remove --deny-principal {} --deny-host {} --operation {} {}",
                shell_word(principal.as_str()),
                shell_word(host),
                entry.operation.name(),
                resource_options(&resource)
            )
        }
        None => {
            let resource = Resource::new(resource_type, PatternType::Literal, name);
            // all clients without a name are this principal
            let from = if *principal == Principal::anonymous() {
                format!(" --allow-host {}", shell_word(host))
            } else {
                String::new()
            };
            format!(
                "to allow it: {tool} --add --allow-principal {}{from} --operation {} {}",
                shell_word(principal.as_str()),
                operation.name(),
                resource_options(&resource)
            )
        }
    }
}

/// The options that name a resource.
fn resource_options(resource: &Resource) -> String {
    let option = match resource.resource_type {
        ResourceType::Cluster => return "--cluster".to_owned(),
        ResourceType::Group => "--group",
        ResourceType::TransactionalId => "--transactional-id",
        ResourceType::DelegationToken => "--delegation-token",
        ResourceType::User => "--user-principal",
        ResourceType::Topic | ResourceType::Unknown | ResourceType::Any => "--topic",
    };

    let pattern = match resource.pattern_type {
        PatternType::Prefixed => " --resource-pattern-type prefixed",
        _ => "",
    };
    format!("{option} {}{pattern}", shell_word(&resource.name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::security::Permission;

    const PLAIN_TEXT: Bootstrap<'_> = Bootstrap { address: "b:9092", needs_config: false };

    #[test]
    fn command_for_a_secured_listener_has_its_address_and_a_file_of_settings() {
        for (address, shown) in
            [("b:9093", "b:9093"), ("b;rm:9093", "HOST:PORT"), ("", "HOST:PORT")]
        {
            let server = Bootstrap { address, needs_config: true };
            let advice = grant_advice(
                &Authorizer::default(),
                &Principal::user("a"),
                "::1",
                Operation::Read,
                ResourceType::Topic,
                "t",
                server,
            );
            let options =
                format!("--bootstrap-server {shown} --command-config admin.properties --add");
            assert!(advice.contains(&options), "{advice}");
        }
    }

    #[test]
    fn cause_is_logged_once_a_minute() {
        let mut log = RefusalLog::default();
        assert!(log.is_due("a", 5) && log.is_due("b", 5));
        assert!(!log.is_due("a", 60_004));
        assert!(log.is_due("a", 60_005));
        for n in 0..2 * MAX_CAUSES {
            log.is_due(n, 70_000);
        }
        assert_eq!(log.logged_at.len(), MAX_CAUSES);
        assert!(!log.is_due("new", 70_000) && log.is_due("new", 130_000));
    }

    #[test]
    fn command_allows_one_operation_and_is_safe_to_paste() {
        let mut authorizer = Authorizer::default();
        let alice = Principal::user("alice");
        let message = |authorizer: &Authorizer, resource_type, name| {
            grant_advice(
                authorizer,
                &alice,
                "10.0.0.1",
                Operation::Read,
                resource_type,
                name,
                PLAIN_TEXT,
            )
        };
        let add = "to allow it: kafka-acls.sh --bootstrap-server b:9092 --add --allow-principal User:alice --operation Read";
        for (resource_type, name, options) in [
            (ResourceType::Topic, "t", "--topic t"),
            (ResourceType::Group, "a';rm -r b", r"--group 'a'\'';rm -r b'"),
            (ResourceType::Cluster, Resource::CLUSTER, "--cluster"),
        ] {
            assert_eq!(message(&authorizer, resource_type, name), format!("{add} {options}"));
        }
        for name in ["*", "", "a\nb"] {
            assert!(!message(&authorizer, ResourceType::Group, name).contains("--add"));
        }
        let anonymous = Principal::anonymous();
        let nameless = grant_advice(
            &authorizer,
            &anonymous,
            "::1",
            Operation::Read,
            ResourceType::Group,
            "g",
            PLAIN_TEXT,
        );
        assert!(nameless.contains("--allow-principal User:ANONYMOUS --allow-host ::1 --operation"));
        let prefix = Resource::new(ResourceType::Topic, PatternType::Prefixed, "p");
        let denies = AclEntry {
            principal: Principal::parse("User:*").unwrap(),
            host: "*".into(),
            operation: Operation::All,
            permission: Permission::Deny,
        };
        authorizer.acls.set(&prefix, vec![denies]);
        let removes = "--remove --deny-principal 'User:*' --deny-host '*' --operation All --topic p \
                       --resource-pattern-type prefixed";
        assert!(message(&authorizer, ResourceType::Topic, "pt").ends_with(removes));
    }
}
