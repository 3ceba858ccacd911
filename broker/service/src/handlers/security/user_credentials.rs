//! DescribeUserScramCredentials and AlterUserScramCredentials: users with a password in ZooKeeper. Mirrors
//! ZkAdminManager.describeUserScramCredentials and alterUserScramCredentials.

use std::collections::BTreeMap;

use broker_cluster::quota::text;
use broker_common::security::credential_to_text;
use broker_common::zk::quotas::{self, Names};
use indexmap::IndexMap;
use proto::kafka::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
    AlterUserScramCredentialsResult, ScramCredentialUpsertion,
};
use proto::kafka::messages::describe_user_scram_credentials::{
    CredentialInfo, DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
    DescribeUserScramCredentialsResult, UserName,
};
use proto::kafka::{ErrorCode, Refusal, Str};
use proto::sasl::scram::{Mechanism, ScramCredential};

use crate::handlers::request::side_by_side::join_each;
use crate::handlers::request::stall_timer::StallTimer;
use crate::handlers::topics;
use crate::handlers::{Call, Handled};

pub(in crate::handlers) fn describe(
    call: Call,
    request: DescribeUserScramCredentialsRequest,
) -> Handled {
    Handled::pending(async move {
        let users = request.users.unwrap_or_default();
        let response = match StallTimer::new(&call.peer).repeat(|| find(&call, &users)).await {
            Ok(results) => DescribeUserScramCredentialsResponse {
                // as Java's, empty and not null
                error_message: Some(Str::EMPTY),
                results,
                ..DescribeUserScramCredentialsResponse::default()
            },
            Err(refusal) => DescribeUserScramCredentialsResponse {
                error_code: refusal.code,
                error_message: Some(refusal.text().into()),
                ..DescribeUserScramCredentialsResponse::default()
            },
        };
        call.answer(&response)
    })
}

/// The results of these users, or of all that have credentials.
async fn find(
    call: &Call,
    users: &[UserName],
) -> Result<Vec<DescribeUserScramCredentialsResult>, Refusal> {
    let zk = call.broker.zk.client().map_err(|e| topics::zk_refusal(&e))?;
    let named = users.iter().filter(|user| !user.name.is_empty());
    let mut entities: Vec<String> =
        named.map(|user| format!("users/{}", text::encode(&user.name))).collect();
    let failed = |e: proto_client::zk_client::Error| topics::zk_refusal(&e.into());
    if users.is_empty() {
        let all = quotas::list_entity_paths(&zk, "users", &Names::All).await;
        entities = all.map_err(failed)?;
    }

    let found = quotas::read(&zk, entities).await.map_err(failed)?;
    let mut known = BTreeMap::new();
    for (entity, config) in &found {
        let name = text::decode(entity.trim_start_matches("users/"));
        if let Some(result) = describe_credentials(&name, config) {
            known.insert(name, result);
        }
    }

    if users.is_empty() {
        return Ok(known.into_values().collect());
    }

    let mut times: IndexMap<&str, usize> = IndexMap::new();
    for user in users {
        *times.entry(&user.name).or_default() += 1;
    }

    let results = times.into_iter().map(|(name, times)| {
        let refused = |code, why| error_result(name, code, why);
        match known.remove(name) {
            _ if name.is_empty() => refused(
                ErrorCode::RESOURCE_NOT_FOUND,
                "Username must not be empty".to_owned(),
            ),
            _ if times > 1 => refused(
                ErrorCode::DUPLICATE_RESOURCE,
                format!(
                    "Cannot describe SCRAM credentials for the same user twice in a single request: {name}"
                ),
            ),
            Some(result) => result,
            None => refused(
                ErrorCode::RESOURCE_NOT_FOUND,
                format!("Attempt to describe a user credential that does not exist: {name}"),
            ),
        }
    });
    Ok(results.collect())
}

/// Changes of one user's credentials; `None` deletes one.
type Changes = Vec<(i8, Option<ScramCredentialUpsertion>)>;

pub(in crate::handlers) fn alter(call: Call, request: AlterUserScramCredentialsRequest) -> Handled {
    let mut users: IndexMap<Str, Changes> = IndexMap::new();
    for one in request.upsertions {
        let changes = users.entry(one.name.clone()).or_default();
        changes.push((one.mechanism, Some(one)));
    }

    for one in request.deletions {
        users.entry(one.name).or_default().push((one.mechanism, None));
    }

    Handled::pending(async move {
        let timer = StallTimer::new(&call.peer);
        let altered = join_each(users.iter(), |(user, changes)| {
            timer.repeat(|| alter_user(&call, user, changes))
        })
        .await;

        let mut results = Vec::with_capacity(users.len());
        for (user, altered) in users.into_keys().zip(altered) {
            let (error_code, why) = topics::code_and_message(altered);
            results.push(AlterUserScramCredentialsResult {
                user,
                error_code,
                // as Java's, empty and not null
                error_message: Some(why.unwrap_or(Str::EMPTY)),
                ..AlterUserScramCredentialsResult::default()
            });
        }
        call.answer(&AlterUserScramCredentialsResponse {
            results,
            ..AlterUserScramCredentialsResponse::default()
        })
    })
}

async fn alter_user(call: &Call, user: &str, changes: &Changes) -> Result<(), Refusal> {
    let changes = validate_changes(user, changes)?;
    store(call, user, changes).await
}

/// The changes as ZooKeeper has them, by the names of mechanisms.
fn validate_changes(
    user: &str,
    changes: &Changes,
) -> Result<BTreeMap<&'static str, Option<String>>, Refusal> {
    let unacceptable = |why: &str| Err(Refusal::new(ErrorCode::UNACCEPTABLE_CREDENTIAL, why));
    if user.is_empty() {
        return unacceptable("Username must not be empty");
    }

    let mut checked = BTreeMap::new();
    let mut is_repeated = false;
    for (code, upsertion) in changes {
        let Some(mechanism) = Mechanism::by_code(*code) else {
            let why = "Unknown SCRAM mechanism".to_owned();
            return Err(Refusal::new(ErrorCode::UNSUPPORTED_SASL_MECHANISM, why));
        };

        let text = match upsertion {
            None => None,
            Some(new) => {
                let iterations = u32::try_from(new.iterations).unwrap_or(0);
                if iterations < Mechanism::MIN_ITERATIONS {
                    return unacceptable("Too few iterations");
                }
                if iterations > Mechanism::MAX_ITERATIONS {
                    return unacceptable("Too many iterations");
                }
                let salted = &new.salted_password;
                let salt = new.salt.to_vec();
                let credential = ScramCredential::from_salted(mechanism, salted, salt, iterations);
                Some(credential_to_text(&credential))
            }
        };
        is_repeated |= checked.insert(mechanism.name(), text).is_some();
    }

    if is_repeated {
        let why = "A user credential cannot be altered twice in the same request";
        return Err(Refusal::new(ErrorCode::DUPLICATE_RESOURCE, why));
    }
    Ok(checked)
}

/// Writes them next to the quotas of the user. Brokers follow the notification.
async fn store(
    call: &Call,
    user: &str,
    changes: BTreeMap<&'static str, Option<String>>,
) -> Result<(), Refusal> {
    let zk = &call.broker.zk;
    let path = format!("users/{}", text::encode(user));
    let read = zk.read_config(&path).await;
    let before = read.map_err(|e| topics::zk_refusal(&e))?;
    let mut config = before.clone();
    for (mechanism, credential) in changes {
        if let Some(text) = credential {
            config.insert(mechanism.to_owned(), text);
        } else if config.remove(mechanism).is_none() {
            let why = "Attempt to delete a user credential that does not exist";
            return Err(Refusal::new(ErrorCode::RESOURCE_NOT_FOUND, why));
        }
    }

    let set = zk.set_quotas(&path, Some(&before), &config).await;
    set.map_err(|e| topics::zk_refusal(&e))
}

fn error_result(
    name: &str,
    error_code: ErrorCode,
    why: String,
) -> DescribeUserScramCredentialsResult {
    DescribeUserScramCredentialsResult {
        user: name.into(),
        error_code,
        error_message: Some(why.into()),
        ..DescribeUserScramCredentialsResult::default()
    }
}

/// `None`: this user has none.
fn describe_credentials(
    user: &str,
    config: &BTreeMap<String, String>,
) -> Option<DescribeUserScramCredentialsResult> {
    let mut result = DescribeUserScramCredentialsResult {
        user: user.into(),
        error_message: Some(Str::EMPTY),
        ..DescribeUserScramCredentialsResult::default()
    };
    for mechanism in Mechanism::ALL {
        let Some(text) = config.get(mechanism.name()) else {
            continue;
        };

        let iterations = text.split(',').find_map(|part| part.strip_prefix("iterations="));
        match iterations.and_then(|text| text.parse().ok()) {
            Some(iterations) => result.credential_infos.push(CredentialInfo {
                mechanism: mechanism.code(),
                iterations,
                ..CredentialInfo::default()
            }),
            None => result.error_code = ErrorCode::UNKNOWN_SERVER_ERROR,
        }
    }

    let has_any = !result.credential_infos.is_empty() || result.error_code.is_some();
    has_any.then_some(result)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn iterations_are_read_out_of_credentials() {
        let config = |pairs: &[(&str, &str)]| {
            let owned = |(key, value): &(&str, &str)| ((*key).to_owned(), (*value).to_owned());
            pairs.iter().map(owned).collect::<BTreeMap<_, _>>()
        };
        assert_eq!(describe_credentials("u", &config(&[("producer_byte_rate", "1")])), None);
        let stored = "salt=a,stored_key=b,server_key=c,iterations=8192";
        let found = describe_credentials("u", &config(&[("SCRAM-SHA-512", stored)])).unwrap();
        let info = &found.credential_infos[0];
        assert_eq!((info.mechanism, info.iterations), (2, 8192));
        let found = describe_credentials("u", &config(&[("SCRAM-SHA-256", "x")])).unwrap();
        assert_eq!(found.error_code, ErrorCode::UNKNOWN_SERVER_ERROR);
    }
}
