//! ApiVersions: what this broker serves, read off the table of handlers. Mirrors
//! kafka.server.KafkaApis.handleApiVersionsRequest and KIP-511.

use broker_common::extensions::Extension;
use broker_storage::metrics::{Account, Software};
use proto::kafka::extensions::WATCHER_CLIENT_ID;
use proto::kafka::messages::api_versions::{ApiVersion, ApiVersionsRequest, ApiVersionsResponse};
use proto::kafka::{ApiKey, ErrorCode, ThrottleTime, frame};
use proto_client::kafka_client::identity::{broker_id_from_tags, broker_id_to_tags};

use crate::handlers::groups::WITH_TOPIC_IDS;
use crate::handlers::{Call, Handled, served_apis};
use crate::service::Broker;
use crate::service::cluster::catch_up::catch_up;
use crate::service::inquiry::clients::cut_name;
use crate::service::leadership::shared_lease::WatcherGuard;

/// Answers, or refuses names of client software that KIP-511 does not allow.
pub(in crate::handlers) fn handle(call: Call, request: ApiVersionsRequest) -> Handled {
    call.peer.greeting.get_or_init(|| call.api_version);
    let named = call.api_version < 3
        || (is_valid_name(&request.client_software_name)
            && is_valid_name(&request.client_software_version));
    if named && call.api_version >= 3 {
        call.peer.software_count.get_or_init(|| {
            call.broker.metrics.connections.count_software(Software {
                listener: call.peer.listener.clone(),
                name: request.client_software_name.to_string(),
                version: request.client_software_version.to_string(),
            })
        });
        let name = cut_name(&request.client_software_name);
        let version = cut_name(&request.client_software_version);
        call.peer.software.get_or_init(|| cut_name(&format!("{name} {version}")).to_owned());
    }

    let mut response = if named {
        // no finalized features: an epoch of 0 is what /feature has from its first writing on
        ApiVersionsResponse {
            api_keys: served_versions(&call.broker),
            finalized_features_epoch: call.broker.finalized_features_epoch(),
            ..ApiVersionsResponse::default()
        }
    } else {
        ApiVersionsResponse {
            error_code: ErrorCode::INVALID_REQUEST,
            ..ApiVersionsResponse::default()
        }
    };

    let expected = broker_id_from_tags(&request.unknown_tags);
    if expected.is_some() && call.is_from_broker() {
        response.unknown_tags = broker_id_to_tags(call.broker.id);
    }

    // A watcher that looks for another broker hangs up at once, which must not shorten the lease of this one.
    let is_watcher = call.client_id.as_deref() == Some(WATCHER_CLIENT_ID)
        && expected.is_none_or(|id| id == call.broker.id);
    if is_watcher && call.is_from_broker() {
        let guard = || WatcherGuard(call.broker.lease.clone());
        call.peer.watcher.get_or_init(guard);
    }

    if Extension::CatchUp.read(&request.unknown_tags).is_some() && call.is_from_broker() {
        return Handled::pending(async move {
            catch_up(&call.broker.cluster).await;
            call.answer(&response)
        });
    }
    call.answer_now(&response)
}

/// A version that is not known: answered in version 0 with the range of ApiVersions itself, so
/// that the client can ask again (KIP-511).
pub(in crate::handlers) fn answer_unsupported_version(
    broker: &Broker,
    correlation_id: i32,
) -> Handled {
    let own = served_versions(broker)
        .into_iter()
        .filter(|api| api.api_key == ApiKey::ApiVersions as i16)
        .collect();
    let response = ApiVersionsResponse {
        error_code: ErrorCode::UNSUPPORTED_VERSION,
        api_keys: own,
        ..ApiVersionsResponse::default()
    };

    let throttled = ThrottleTime::default();
    match frame::encode_response_counted(
        ApiKey::ApiVersions,
        0,
        correlation_id,
        throttled,
        &response,
    ) {
        Ok((frame, errors)) => {
            broker.metrics.requests.record_errors(ApiKey::ApiVersions, &errors);
            Handled::Ready(frame, Account::default())
        }
        Err(_) => Handled::Close,
    }
}

/// By rising number, as in Java.
fn served_versions(broker: &Broker) -> Vec<ApiVersion> {
    // Kafka on ZooKeeper has no offsets by topic id. franz-go takes the highest version even if its caller knows only names.
    let is_node = broker.config().node.is_some();
    let offers_ids = is_node && broker.metadata.load().has_all_topic_ids();

    let served = served_apis(broker).map(|(key, versions)| ApiVersion {
        api_key: key as i16,
        min_version: versions.min,
        max_version: match key {
            ApiKey::OffsetCommit | ApiKey::OffsetFetch if !offers_ids => WITH_TOPIC_IDS - 1,
            _ => versions.max,
        },
        ..ApiVersion::default()
    });
    let mut all: Vec<ApiVersion> = served.collect();
    all.sort_by_key(|api| api.api_key);
    all
}

/// `[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?`
fn is_valid_name(name: &str) -> bool {
    let bytes = name.as_bytes();
    let ends = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_alphanumeric);
    ends(bytes.first())
        && ends(bytes.last())
        && bytes.iter().all(|b| b.is_ascii_alphanumeric() || b"-.".contains(b))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_client_software_follow_kip_511() {
        for good in ["a", "apache-kafka-java", "3.9.0"] {
            assert!(is_valid_name(good), "{good}");
        }
        for bad in ["", "-a", "a.", "a b", "a_b"] {
            assert!(!is_valid_name(bad), "{bad}");
        }
    }
}
