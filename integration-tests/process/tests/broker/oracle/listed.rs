//! Requests that both brokers list and do not serve: SASL, delegation tokens, and what needs KRaft. Programs tell a
//! broker's version by its list, and go on when they read the error.

use proto::kafka::ErrorCode;
use proto::kafka::messages::alter_user_scram_credentials::{
    AlterUserScramCredentialsRequest, ScramCredentialDeletion, ScramCredentialUpsertion,
};
use proto::kafka::messages::consumer_group_describe::ConsumerGroupDescribeRequest;
use proto::kafka::messages::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use proto::kafka::messages::create_delegation_token::{
    CreatableRenewers, CreateDelegationTokenRequest,
};
use proto::kafka::messages::describe_delegation_token::DescribeDelegationTokenRequest;
use proto::kafka::messages::envelope::EnvelopeRequest;
use proto::kafka::messages::expire_delegation_token::ExpireDelegationTokenRequest;
use proto::kafka::messages::renew_delegation_token::RenewDelegationTokenRequest;
use proto::kafka::messages::sasl_authenticate::SaslAuthenticateRequest;
use proto::kafka::messages::update_features::{FeatureUpdateKey, UpdateFeaturesRequest};

use super::Side;
use super::versions::each;

pub(crate) fn story(side: &mut Side) {
    let authenticate = |_| SaslAuthenticateRequest {
        auth_bytes: vec![0, b'u', 0, b'p'].into(),
        ..Default::default()
    };
    each(side, "", 0..=2, authenticate, |_| {});
    tokens(side);
    features(side);
    groups(side);
    credentials(side);
    // Java closes the connection
    if let Ok(answer) = side.connect().call(0, &EnvelopeRequest::default()) {
        assert_eq!(answer.error_code, ErrorCode::UNSUPPORTED_VERSION);
    }
}

fn tokens(side: &mut Side) {
    for owner in [None, Some("somebody")] {
        let create = |version| CreateDelegationTokenRequest {
            owner_principal_type: owner.filter(|_| version > 2).map(|_| "User".into()),
            owner_principal_name: owner.filter(|_| version > 2).map(Into::into),
            renewers: vec![CreatableRenewers {
                principal_type: "User".into(),
                principal_name: "other".into(),
                ..Default::default()
            }],
            max_lifetime_ms: 1000,
            ..Default::default()
        };
        each(side, &format!("{owner:?}"), 0..=3, create, |_| {});
    }
    let renew = |_| RenewDelegationTokenRequest::default();
    each(side, "", 0..=2, renew, |_| {});
    let expire = |_| ExpireDelegationTokenRequest::default();
    each(side, "", 0..=2, expire, |_| {});
    let describe = |_| DescribeDelegationTokenRequest::default();
    each(side, "", 0..=3, describe, |_| {});
}

fn features(side: &mut Side) {
    for (feature, max_version_level, upgrade_type) in [
        ("metadata.version", 7, 1),
        ("metadata.version", 0, 1),
        ("metadata.version", 0, 2),
        ("metadata.version", 7, 3),
        ("metadata.version", 7, 9),
        ("", 1, 1),
    ] {
        let update = |version| UpdateFeaturesRequest {
            feature_updates: vec![FeatureUpdateKey {
                feature: feature.into(),
                max_version_level,
                allow_downgrade: version == 0 && upgrade_type > 1,
                upgrade_type: if version == 0 { 1 } else { upgrade_type },
                ..Default::default()
            }],
            ..Default::default()
        };
        let what = format!("{feature} {max_version_level} {upgrade_type}");
        each(side, &what, 0..=1, update, |_| {});
    }
}

fn groups(side: &mut Side) {
    let heartbeat =
        |_| ConsumerGroupHeartbeatRequest { group_id: "g".into(), ..Default::default() };
    // only ours names the key that is off
    each(side, "", 0..=0, heartbeat, |answer| {
        answer.error_message = None;
    });
    let describe = |_| ConsumerGroupDescribeRequest {
        group_ids: vec!["g".into(), "h".into()],
        ..Default::default()
    };
    each(side, "", 0..=0, describe, |_| {});
}

/// Changes of SCRAM credentials: each with the mechanisms to delete, and those to set with their iterations.
fn credentials(side: &mut Side) {
    type Case<'a> = (&'a str, &'a str, &'a [i8], &'a [(i8, i32)]);
    const CASES: [Case<'_>; 11] = [
        ("unknown mechanisms", "scram", &[9], &[(9, 4096)]),
        ("unknown deletion", "scram", &[0], &[]),
        ("no name", "", &[1], &[]),
        ("too few", "scram", &[], &[(1, 4095)]),
        ("too many", "scram", &[], &[(2, 16385)]),
        ("twice", "scram", &[1], &[(1, 4096)]),
        ("not there", "scram", &[1], &[]),
        ("set", "scram", &[], &[(1, 4096), (2, 16384)]),
        ("one less", "scram", &[1], &[]),
        ("gone already", "scram", &[1], &[(2, 8192)]),
        ("none left", "scram", &[2], &[]),
    ];
    for (what, user, deleted, set) in CASES {
        let deletion = |mechanism: &i8| ScramCredentialDeletion {
            name: user.into(),
            mechanism: *mechanism,
            ..Default::default()
        };
        let upsertion = |(mechanism, iterations): &(i8, i32)| ScramCredentialUpsertion {
            name: user.into(),
            mechanism: *mechanism,
            iterations: *iterations,
            salt: "salt".into(),
            salted_password: "salted".into(),
            ..Default::default()
        };
        let alter = |_| AlterUserScramCredentialsRequest {
            deletions: deleted.iter().map(deletion).collect(),
            upsertions: set.iter().map(upsertion).collect(),
            ..Default::default()
        };
        each(side, what, 0..=0, alter, |_| {});
    }
}
