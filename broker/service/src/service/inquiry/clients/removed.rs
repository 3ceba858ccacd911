//! The versions of clients' requests that Kafka 4 has removed (KIP-896), from `validVersions` in the schemas of Kafka 4.4.

use std::collections::BTreeSet;

use proto::kafka::ApiKey;

/// Requests with the lowest version that Kafka 4 serves.
const FIRST_VERSIONS: [(ApiKey, i16); 18] = [
    (ApiKey::Produce, 3),
    (ApiKey::Fetch, 4),
    (ApiKey::ListOffsets, 1),
    (ApiKey::OffsetCommit, 2),
    (ApiKey::OffsetFetch, 1),
    (ApiKey::CreateTopics, 2),
    (ApiKey::DeleteTopics, 1),
    (ApiKey::OffsetForLeaderEpoch, 2),
    (ApiKey::DescribeAcls, 1),
    (ApiKey::CreateAcls, 1),
    (ApiKey::DeleteAcls, 1),
    (ApiKey::DescribeConfigs, 1),
    (ApiKey::AlterReplicaLogDirs, 1),
    (ApiKey::DescribeLogDirs, 1),
    (ApiKey::CreateDelegationToken, 1),
    (ApiKey::RenewDelegationToken, 1),
    (ApiKey::ExpireDelegationToken, 1),
    (ApiKey::DescribeDelegationToken, 1),
];

/// Returns the bit that stands for a removed version, or 0 if Kafka 4 serves the version.
pub(super) fn to_bit(key: ApiKey, version: i16) -> u32 {
    let mut place = 0;
    for (listed, first) in FIRST_VERSIONS {
        if listed == key {
            return if (0..first).contains(&version) { 1 << (place + version) } else { 0 };
        }
        place += first;
    }
    0
}

/// Names the versions of these bits. Only the removed versions of Produce and Fetch need the message formats 0 and 1.
pub(super) fn to_names(bits: u32) -> BTreeSet<String> {
    let mut names = BTreeSet::new();
    for (key, first) in FIRST_VERSIONS {
        for version in (0..first).filter(|version| bits & to_bit(key, *version) != 0) {
            names.insert(format!("{} v{version}", key.name()));
            if matches!(key, ApiKey::Produce | ApiKey::Fetch) {
                names.insert("old message format".to_owned());
            }
        }
    }
    names
}
