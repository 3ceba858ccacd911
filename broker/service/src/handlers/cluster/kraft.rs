//! Requests that need KRaft, and that Kafka's brokers in ZooKeeper mode list all the same: programs tell a broker's
//! version by its list. Mirrors KafkaApis.handleUpdateFeatures and handleEnvelope.

use proto::kafka::ErrorCode;
use proto::kafka::messages::envelope::{EnvelopeRequest, EnvelopeResponse};
use proto::kafka::messages::update_features::{
    FeatureUpdateKey, UpdatableFeatureResult, UpdateFeaturesRequest, UpdateFeaturesResponse,
};

use crate::handlers::{Call, Handled, unique_by};

/// `FeatureUpdate.UpgradeType`: the highest number that it knows
const UNSAFE_DOWNGRADE: i8 = 3;
const UPGRADE: i8 = 1;

/// Brokers in ZooKeeper mode support no feature, so each update is refused.
pub(in crate::handlers) fn update_features(call: Call, request: UpdateFeaturesRequest) -> Handled {
    let updates = unique_by(&request.feature_updates, |update| update.feature.as_str());
    let results = updates.map(|update| UpdatableFeatureResult {
        feature: update.feature.clone(),
        error_code: ErrorCode::INVALID_REQUEST,
        error_message: Some(feature_update_error(update, call.api_version).into()),
        ..UpdatableFeatureResult::default()
    });
    call.answer_now(&UpdateFeaturesResponse {
        results: results.collect(),
        ..UpdateFeaturesResponse::default()
    })
}

/// `KafkaController.validateFeatureUpdate`
fn feature_update_error(update: &FeatureUpdateKey, version: i16) -> String {
    let level = update.max_version_level;
    let may_downgrade = match version {
        0 => update.allow_downgrade,
        _ => update.upgrade_type != UPGRADE,
    };
    if update.feature.is_empty() {
        "Feature name can not be empty.".to_owned()
    } else if version > 0 && !(UPGRADE..=UNSAFE_DOWNGRADE).contains(&update.upgrade_type) {
        "Received unknown upgrade type.".to_owned()
    } else if level < 1 && may_downgrade {
        "Can not delete non-existing finalized feature.".to_owned()
    } else if level < 1 {
        format!(
            "Can not provide versionLevel: {level} less than 1 without setting the SAFE downgradeType in the request."
        )
    } else {
        "Could not apply finalized feature update because the provided feature is not supported."
            .to_owned()
    }
}

/// Different from Java on purpose, whose brokers close the connection: one that forwards would dial again for ever.
pub(in crate::handlers) fn envelope(call: Call, _: EnvelopeRequest) -> Handled {
    call.answer_now(&EnvelopeResponse {
        error_code: ErrorCode::UNSUPPORTED_VERSION,
        ..EnvelopeResponse::default()
    })
}
