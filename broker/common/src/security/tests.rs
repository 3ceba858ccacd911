//! Principals, ACLs and what they allow. `integration-tests/process/tests/broker/security.rs` compares all of it with Apache's.

use std::collections::BTreeMap;
use std::sync::Arc;

use proto::sasl::scram::{Mechanism, ScramCredential};

use super::*;

const TOPIC: ResourceType = ResourceType::Topic;

fn entry(principal: &str, host: &str, operation: Operation, permission: Permission) -> AclEntry {
    AclEntry {
        principal: Principal::parse(principal).unwrap(),
        host: host.into(),
        operation,
        permission,
    }
}

fn allow(principal: &str, operation: Operation) -> AclEntry {
    entry(principal, "*", operation, Permission::Allow)
}

fn deny(principal: &str, operation: Operation) -> AclEntry {
    entry(principal, "*", operation, Permission::Deny)
}

fn authorizer(acls: &[(PatternType, &str, Vec<AclEntry>)]) -> Authorizer {
    let mut all = Authorizer::default();
    for (pattern_type, name, entries) in acls {
        let resource = Resource::new(TOPIC, *pattern_type, name);
        all.acls.set(&resource, entries.clone());
    }
    all
}

#[test]
fn denials_win_and_imply_nothing() {
    use Operation::*;
    use PatternType::{Literal, Prefixed};
    let all = authorizer(&[
        (Literal, "t", vec![allow("User:a", Write), deny("User:a", Read)]),
        (Literal, "*", vec![allow("User:*", Read)]),
        (Prefixed, "p-", vec![allow("User:a", All), deny("User:a", Describe)]),
    ]);
    let may =
        |user: &str, name: &str| all.allowed_operations(&Principal::user(user), "h", TOPIC, name);
    assert_eq!(may("a", "t"), Operations::of(&[Write, Describe]));
    assert_eq!(may("b", "t"), Operations::of(&[Read, Describe]));
    assert!(may("a", "p-x").contains(Alter) && !may("a", "p-x").contains(Describe));
    assert!(!may("a", "p").contains(Alter));
}

#[test]
fn super_users_need_no_acl_and_the_first_acl_shuts_others_out() {
    let mut all =
        authorizer(&[(PatternType::Literal, "t", vec![allow("User:a", Operation::Read)])]);
    all.super_users = Arc::new(super_users("User:root; User:CN=b,OU=c;").unwrap());
    all.allows_without_acl = true;
    let may =
        |user: &str, name: &str| all.allowed_operations(&Principal::user(user), "h", TOPIC, name);
    assert_eq!(may("CN=b,OU=c", "t"), Operations::EVERY);
    assert_eq!(may("x", "other"), Operations::EVERY);
    assert_eq!(may("x", "t"), Operations::default());
    assert_eq!(super_users("User:a;b").unwrap_err().part, "b");
    assert!(super_users("").unwrap().is_empty());
}

#[test]
fn a_connection_remembers_until_acls_change() {
    let mut all =
        authorizer(&[(PatternType::Literal, "t", vec![allow("User:a", Operation::Read)])]);
    let mut access = PeerAccess::new(Principal::user("a"), "::1".parse().unwrap());
    assert_eq!(access.host(), "0:0:0:0:0:0:0:1");
    assert!(access.allowed_operations(&all, TOPIC, "t").contains(Operation::Read));
    all.acls.set(&Resource::new(TOPIC, PatternType::Literal, "t"), Vec::new());
    all.generation += 1;
    assert_eq!(access.allowed_operations(&all, TOPIC, "t"), Operations::default());
    for n in 0..5000 {
        access.allowed_operations(&all, TOPIC, &n.to_string());
    }
    let line = access.log_line(false, Operation::Write, TOPIC, "t", "PRODUCE", 1);
    let expected = "Principal = User:a is Denied Operation = Write from host = 0:0:0:0:0:0:0:1 \
                    on resource = Topic:LITERAL:t for request = PRODUCE with resourceRefCount = 1";
    assert_eq!(line, expected);
}

#[test]
fn acls_and_notifications_are_read_as_they_were_written() {
    let entries =
        vec![deny("User:a:b", Operation::All), allow("User:*", Operation::DescribeConfigs)];
    let mut read = decode_acls(&encode_acls(&entries)).unwrap();
    read.sort();
    let mut sorted = entries;
    sorted.sort();
    assert_eq!(read, sorted);
    assert_eq!(decode_acls(b""), Some(Vec::new()));
    for wrong in ["{", r#"{"version":2,"acls":[]}"#, r#"{"version":1,"acls":[{}]}"#] {
        assert_eq!(decode_acls(wrong.as_bytes()), None, "{wrong}");
    }
    for resource in [
        Resource::new(ResourceType::TransactionalId, PatternType::Literal, "a:b"),
        Resource::new(TOPIC, PatternType::Prefixed, "\"x"),
    ] {
        assert_eq!(decode_change(&encode_change(&resource)), Some(resource.clone()));
        assert_eq!(resource_of(&acls_path(&resource)), Some(resource));
    }
    assert_eq!(decode_change(b"Topic:t").unwrap().resource_type, TOPIC);
    assert_eq!(decode_change(b"nothing"), None);
    assert_eq!(resource_of("/kafka-acl/Topic"), None);
}

fn allow_many(count: usize) -> Vec<AclEntry> {
    (0..count).map(|n| allow(&format!("User:{n}"), Operation::Read)).collect()
}

#[test]
fn further_acl_allocates_only_the_principals_of_the_others() {
    let resource = Resource::new(TOPIC, PatternType::Literal, "t");
    let mut acls = Acls::default();
    acls.set(&resource, allow_many(1000));
    let entries = allow_many(1001);

    let measured = allocation_counter::measure(|| {
        acls.set(&resource, decode_acls(&encode_acls(&entries)).unwrap());
    });
    assert_eq!(acls.get(&resource).len(), 1001);
    assert!(measured.count_total < 1100, "{measured:?}");
}

#[test]
fn check_of_a_principal_skips_the_acls_of_others() {
    let mut entries = allow_many(1000);
    entries.extend([deny("User:*", Operation::Write), allow("User:7", Operation::All)]);
    let authorizer = authorizer(&[(PatternType::Literal, "t", entries)]);
    let stored = authorizer.acls.get(&Resource::new(TOPIC, PatternType::Literal, "t"));

    let user = Principal::user("7");
    assert_eq!(super::authorizer::entries_for(stored, &user).count(), 3);
    let allowed = authorizer.allowed_operations(&user, "::1", TOPIC, "t");
    assert!(allowed.contains(Operation::Delete) && !allowed.contains(Operation::Write));
}

#[test]
fn stored_acls_may_have_escapes_and_repeated_keys() {
    let entry = r#""principal":"User:\u0061","permissionType":"Deny","host":"*","operation":"All""#;
    for keys in [r#""version":1"#, r#""version":2,"version":1,"other":[]"#] {
        let read = decode_acls(format!(r#"{{{keys},"acls":[{{{entry}}}]}}"#).as_bytes());
        assert_eq!(read, Some(vec![deny("User:a", Operation::All)]), "{keys}");
    }
}

#[test]
fn rules_make_users_of_certificates() {
    let rules = |text: &str| PrincipalRules::parse(text);
    let name = |text: &str, name: &str| rules(text).unwrap().apply(name);
    let user = |text: &str| Some(text.to_owned());
    assert_eq!(name("DEFAULT", "CN=a,OU=b"), user("CN=a,OU=b"));
    let several = "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/, RULE:^CN=(.*?),OU=(.*?)$/$1@$2$9/L";
    assert_eq!(name(several, "CN=Kafka,OU=ServiceUsers,O=x"), user("Kafka"));
    assert_eq!(name(several, "CN=Duke,OU=JavaSoft"), user("duke@javasoft$9"));
    assert_eq!(name(several, "OU=x"), None);
    // Java finds an empty match behind the first
    assert_eq!(name("RULE:.*/x/U", "a"), user("XX"));
    for wrong in ["default", "RULE:a/b", "RULE:(/b/", "RULE:a/b/X", "DEFAULT/L"] {
        rules(wrong).unwrap_err();
    }
}

#[test]
fn scram_users_come_and_go_with_their_znode() {
    let credential = ScramCredential {
        salt: b"salt".to_vec(),
        stored_key: b"k".to_vec(),
        server_key: b"s".to_vec(),
        iterations: 4096,
    };
    let text = credential_to_text(&credential);
    assert_eq!(text, "salt=c2FsdA==,stored_key=aw==,server_key=cw==,iterations=4096");
    let config = |text: &str| BTreeMap::from([("SCRAM-SHA-512".to_owned(), text.to_owned())]);
    let mut users = ScramUsers::default();
    assert!(users.update("a", &config(&text)).is_empty());
    assert_eq!(users.get("a", Mechanism::Sha512), Some(&credential));
    assert_eq!(users.get("a", Mechanism::Sha256), None);
    let unreadable = users.update("a", &config(&text.replace("salt=", "salt=?")));
    assert_eq!((unreadable, users.iter().count()), (vec![Mechanism::Sha512], 0));
    assert_eq!(credential_from_text(&format!("{text},x=y")), None);
}
