//! `kafka-configs --zookeeper` for users, clients and addresses: reads and writes their quotas and passwords itself, as Kafka's tool of 2.7
//! does. Brokers follow the notification.

use std::collections::BTreeMap;

use broker_common::quota::{CONNECTION_RATE, Kind as Limit, text};
use broker_common::security::credential_to_text;
use broker_common::zk::paths::DEFAULT_ENTITY;
use broker_common::zk::quotas::{self, Names};
use broker_common::zk::{ZkAccess, ZkError};
use proto::sasl::scram::Mechanism;
use proto_client::zk_client::ZkClient;

use super::credentials::NewCredential;
use super::options::{Entities, Kind};
use super::zookeeper::{check_deleted, to_failure};
use super::{Changes, End};

pub(super) async fn describe_or_alter(
    client: &ZkClient,
    access: &ZkAccess,
    is_alter: bool,
    entities: &Entities,
    changes: &Changes,
) -> Result<(), End> {
    let names = |kind| {
        let at = entities.kinds.iter().position(|one| *one == kind)?;
        Some(match entities.names.get(at).map(String::as_str) {
            None => Names::All,
            Some("") => Names::One(DEFAULT_ENTITY.to_owned()),
            Some(name) => Names::One(text::encode(name)),
        })
    };

    let paths = match (names(Kind::User), names(Kind::Client)) {
        (Some(users), Some(clients)) => {
            quotas::list_user_client_paths(client, &users, &clients).await
        }
        _ => {
            let kind = entities.kind();
            let names = names(kind).unwrap_or(Names::All);
            quotas::list_entity_paths(client, &kind.to_string(), &names).await
        }
    };

    let mut paths = paths.map_err(|e| to_failure(ZkError::from(e)))?;
    paths.sort();
    for path in paths {
        let whose = describe_entity(&path);
        let mut configs = access.read_config(&path).await.map_err(to_failure)?;
        if !is_alter {
            // a user may be there only for the clients below
            if !configs.is_empty() || !entities.names.is_empty() {
                let pairs: Vec<String> = configs.iter().map(|(k, v)| format!("{k}={v}")).collect();
                println!("Configs for {whose} are {}", pairs.join(","));
            }
            continue;
        }

        let before = configs.clone();
        check_deleted(&configs, changes)?;
        let mut added = changes.added.clone();
        if entities.kinds == [Kind::User] && !path.ends_with(DEFAULT_ENTITY) {
            configs.extend(take_credentials(&mut added)?);
        }

        check_added(entities.kind(), &added)?;
        configs.extend(added);
        configs.retain(|key, _| !changes.deleted.contains(key));
        access.set_quotas(&path, Some(&before), &configs).await.map_err(to_failure)?;
        println!("Completed updating config for entity: {whose}.");
    }
    Ok(())
}

/// Takes the passwords out, and returns them as brokers read them.
fn take_credentials(added: &mut BTreeMap<String, String>) -> Result<BTreeMap<String, String>, End> {
    let mut credentials = BTreeMap::new();
    for mechanism in Mechanism::ALL {
        let Some((key, value)) = added.remove_entry(mechanism.name()) else {
            continue;
        };
        if let Some(new) = NewCredential::read(&key, &value)? {
            credentials.insert(key, credential_to_text(&new.credential()?));
        }
    }
    Ok(credentials)
}

/// As Java calls it.
fn describe_entity(path: &str) -> String {
    let parts = quotas::split_entity_path(path).into_iter().map(|(kind, name)| {
        let kind = match kind {
            "users" => "user-principal",
            "clients" => "client-id",
            other => other,
        };
        match name {
            DEFAULT_ENTITY => format!("default {kind}"),
            name => format!("{kind} '{}'", text::decode(name)),
        }
    });
    parts.collect::<Vec<_>>().join(", ")
}

/// Brokers would pass over what they cannot read.
fn check_added(kind: Kind, added: &BTreeMap<String, String>) -> Result<(), End> {
    for (key, value) in added {
        let known = match kind {
            Kind::Ip => key == CONNECTION_RATE,
            _ => Limit::ALL.iter().any(|limit| limit.key() == key),
        };
        if !known {
            return Err(End::Refused(format!(
                "requirement failed: Unknown Dynamic Configuration: Set({key})."
            )));
        }

        let (is_valid, what) = match key.as_str() {
            "request_percentage" | "controller_mutation_rate" => {
                (value.parse::<f64>().is_ok(), "DOUBLE")
            }
            CONNECTION_RATE => (value.parse::<u32>().is_ok(), "INT"),
            _ => (value.parse::<i64>().is_ok(), "LONG"),
        };

        if !is_valid {
            return Err(End::Refused(format!(
                "Invalid value {value} for configuration {key}: Not a number of type {what}"
            )));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entities_have_the_words_of_2_7() {
        for (path, words) in [
            ("users/a%20b", "user-principal 'a b'"),
            ("users/u/clients/<default>", "user-principal 'u', default client-id"),
            ("clients/c", "client-id 'c'"),
        ] {
            assert_eq!(describe_entity(path), words);
        }
    }

    #[test]
    fn a_value_is_a_number_of_its_kind() {
        let check = |key: &str, value: &str| {
            let added = BTreeMap::from([(key.to_owned(), value.to_owned())]);
            check_added(Kind::User, &added).is_ok()
        };
        assert!(check("producer_byte_rate", "1024") && check("request_percentage", "0.5"));
        assert!(!check("producer_byte_rate", "0.5") && !check("nothing", "1"));
    }
}
