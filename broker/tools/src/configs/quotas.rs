//! Quotas of users, clients and addresses, and SCRAM credentials of users.

use std::collections::BTreeMap;

use broker_common::quota::text::format_double;
use kafka_record_tools::errors::{self, Failure};
use kafka_record_tools::shared::status::report_failure;
use proto::kafka::messages::alter_client_quotas::{
    AlterClientQuotasRequest, OpData, RequestEntityData, RequestEntryData,
};
use proto::kafka::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use proto::kafka::messages::describe_client_quotas::{
    ComponentData, DescribeClientQuotasRequest, EntityData, EntryData,
};
use proto::kafka::messages::describe_user_scram_credentials::{
    DescribeUserScramCredentialsRequest, UserName,
};
use proto::kafka::{ErrorCode, Str};
use proto::sasl::scram::Mechanism;
use proto_client::kafka_client::{Cluster, Target};
use proto_security::secrets::shown_value;

use super::credentials::{NewCredential, new_salt};
use super::options::{Entities, Kind};
use super::{Changes, End};

/// Match types of a component in DescribeClientQuotas.
const EXACT: i8 = 0;
const DEFAULT: i8 = 1;
const ANY: i8 = 2;

/// Java: `ClientQuotaEntity`.
fn entity_type(kind: Kind) -> &'static str {
    match kind {
        Kind::User => "user",
        Kind::Client => "client-id",
        _ => "ip",
    }
}

async fn find(cluster: &Cluster, entities: &Entities) -> Result<Vec<EntryData>, Failure> {
    let components = entities.kinds.iter().enumerate().map(|(at, kind)| {
        let name = entities.names.get(at);
        ComponentData {
            entity_type: entity_type(*kind).into(),
            match_type: match name.map(String::as_str) {
                None => ANY,
                Some("") => DEFAULT,
                Some(_) => EXACT,
            },
            r#match: name.filter(|name| !name.is_empty()).map(|name| name.as_str().into()),
            ..ComponentData::default()
        }
    });

    let request = DescribeClientQuotasRequest {
        components: components.collect(),
        strict: true,
        ..DescribeClientQuotasRequest::default()
    };
    let response = cluster.call(Target::Any, &request).await?;
    if response.error_code.is_some() {
        let why = response.error_message.as_ref();
        return Err(Failure::from_code(response.error_code, why));
    }
    Ok(response.entries.unwrap_or_default())
}

pub(super) async fn describe(cluster: &Cluster, entities: &Entities) -> Result<(), End> {
    for entry in find(cluster, entities).await? {
        let values: Vec<String> =
            entry.values.iter().map(|v| format!("{}={}", v.key, format_double(v.value))).collect();
        println!("Quota configs for {} are {}", describe_entity(&entry.entity), values.join(", "));
    }
    let is_default = entities.names.iter().any(String::is_empty);
    if entities.kinds == [Kind::User] && !is_default {
        print_credentials(cluster, &entities.names).await?;
    }
    Ok(())
}

fn describe_entity(entity: &[EntityData]) -> String {
    let part = |(key, text): (&str, &str)| {
        let found = entity.iter().find(|part| &*part.entity_type == key)?;
        Some(match &found.entity_name {
            Some(name) => format!("{text} '{name}'"),
            None => format!("the default {text}"),
        })
    };
    let texts = [("user", "user-principal"), ("client-id", "client-id"), ("ip", "ip")];
    let parts: Vec<String> = texts.into_iter().filter_map(part).collect();
    parts.join(", ")
}

async fn print_credentials(cluster: &Cluster, users: &[String]) -> Result<(), Failure> {
    let named =
        users.iter().map(|name| UserName { name: name.as_str().into(), ..UserName::default() });
    let request = DescribeUserScramCredentialsRequest {
        users: (!users.is_empty()).then(|| named.collect()),
        ..DescribeUserScramCredentialsRequest::default()
    };
    let response = cluster.call(Target::Any, &request).await?;
    if response.error_code.is_some() {
        let why = response.error_message.as_ref();
        return Err(Failure::from_code(response.error_code, why));
    }

    for result in response.results {
        let user = &result.user;
        // scripts search the output for "SCRAM" to learn whether a user has a password
        if result.error_code == ErrorCode::RESOURCE_NOT_FOUND {
            continue;
        }

        if result.error_code.is_some() {
            let why = errors::message(result.error_code, result.error_message.as_ref());
            report_failure(format!(
                "Error retrieving SCRAM credential configs for user-principal '{user}': {why}"
            ));
            continue;
        }

        let infos = result.credential_infos.iter().map(|info| {
            let name = Mechanism::by_code(info.mechanism).map_or("UNKNOWN", Mechanism::name);
            format!("{name}=iterations={}", info.iterations)
        });
        let infos: Vec<String> = infos.collect();
        println!("SCRAM credential configs for user-principal '{user}' are {}", infos.join(", "));
    }
    Ok(())
}

pub(super) async fn alter(
    cluster: &Cluster,
    entities: &Entities,
    changes: Changes,
) -> Result<(), End> {
    let Changes { added, deleted } = changes;
    let is_credential = |key: &String| Mechanism::by_name(key).is_some();
    let mut keys = added.keys().chain(&deleted);
    if keys.any(is_credential) {
        if !added.keys().chain(&deleted).all(is_credential) {
            return Err(End::Refused(
                "Cannot alter both quota and SCRAM credential configs simultaneously for 'users' using --bootstrap-server."
                    .into(),
            ));
        }
        return alter_credentials(cluster, entities, &added, &deleted).await;
    }

    let known = find(cluster, entities).await?;
    let known = known.first().map_or(&[][..], |entry| &entry.values);
    let unknown = deleted.iter().filter(|key| known.iter().all(|value| *value.key != ***key));
    let unknown: Vec<&str> = unknown.map(String::as_str).collect();
    if !unknown.is_empty() {
        return Err(End::Refused(format!("Invalid config(s): {}", unknown.join(","))));
    }

    let mut ops = Vec::new();
    for (key, text) in &added {
        let value = text.parse().map_err(|_| {
            End::Refused(format!(
                "Cannot parse quota configuration value for {key}: {}",
                shown_value(key, text)
            ))
        })?;
        ops.push(OpData { key: key.as_str().into(), value, ..OpData::default() });
    }

    ops.extend(deleted.iter().map(|key| OpData {
        key: key.as_str().into(),
        remove: true,
        ..OpData::default()
    }));

    let entity = entities.kinds.iter().zip(&entities.names).map(|(kind, name)| RequestEntityData {
        entity_type: entity_type(*kind).into(),
        entity_name: (!name.is_empty()).then(|| Str::from(name.as_str())),
        ..RequestEntityData::default()
    });
    let request = AlterClientQuotasRequest {
        entries: vec![RequestEntryData {
            entity: entity.collect(),
            ops,
            ..RequestEntryData::default()
        }],
        ..AlterClientQuotasRequest::default()
    };

    let response = cluster.call(Target::Any, &request).await?;
    let mut failed = response.entries.iter();
    match failed.find(|entry| entry.error_code.is_some()) {
        Some(entry) => {
            Err(Failure::from_code(entry.error_code, entry.error_message.as_ref()).into())
        }
        None => Ok(()),
    }
}

async fn alter_credentials(
    cluster: &Cluster,
    entities: &Entities,
    added: &BTreeMap<String, String>,
    deleted: &[String],
) -> Result<(), End> {
    let user = match (&entities.kinds[..], &entities.names[..]) {
        ([Kind::User], [name]) if !name.is_empty() => Str::from(name.as_str()),
        _ => {
            return Err(End::Refused(
                "SCRAM credentials belong to one user: name it with --entity-type users --entity-name".into(),
            ));
        }
    };

    let mut request = AlterUserScramCredentialsRequest::default();
    for (key, value) in added {
        let Some(new) = NewCredential::read(key, value)? else {
            continue;
        };

        let salt = new_salt()?;
        request.upsertions.push(ScramCredentialUpsertion {
            name: user.clone(),
            mechanism: new.mechanism.code(),
            iterations: i32::try_from(new.iterations).unwrap_or(i32::MAX),
            salted_password: new.salted_password(&salt).into(),
            salt: salt.into(),
            ..ScramCredentialUpsertion::default()
        });
    }

    let deletions = deleted.iter().filter_map(|key| Mechanism::by_name(key));
    let deletions = deletions.map(|mechanism| ScramCredentialDeletion {
        name: user.clone(),
        mechanism: mechanism.code(),
        ..ScramCredentialDeletion::default()
    });
    request.deletions = deletions.collect();

    let response = cluster.call_controller(&request, |response| {
        response.results.iter().any(|result| result.error_code == ErrorCode::NOT_CONTROLLER)
    });
    let response = response.await?;
    let mut failed = response.results.iter();
    match failed.find(|result| result.error_code.is_some()) {
        Some(result) => {
            Err(Failure::from_code(result.error_code, result.error_message.as_ref()).into())
        }
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entities_have_java_s_words() {
        let part = |entity_type: &str, name: Option<&str>| EntityData {
            entity_type: entity_type.into(),
            entity_name: name.map(Str::from),
            ..EntityData::default()
        };
        let both = [part("client-id", None), part("user", Some("u"))];
        assert_eq!(describe_entity(&both), "user-principal 'u', the default client-id");
    }
}
