//! The configuration of groups: resource type 32.

use harness::proc::wait_until;
use proto::kafka::ErrorCode;
use proto::kafka::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use proto::kafka::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};

use super::consumers::Member;
use super::{Side, texts};

const GROUP_RESOURCE: i8 = 32;

/// Returns a request that sets a key, or deletes it.
pub(super) fn alter(group: &str, key: &str, value: Option<&str>) -> IncrementalAlterConfigsRequest {
    IncrementalAlterConfigsRequest {
        resources: vec![AlterConfigsResource {
            resource_type: GROUP_RESOURCE,
            resource_name: group.into(),
            configs: vec![AlterableConfig {
                name: key.into(),
                config_operation: i8::from(value.is_none()),
                value: value.map(Into::into),
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    }
}

pub(super) fn describe(group: &str, key: &str) -> DescribeConfigsRequest {
    DescribeConfigsRequest {
        resources: vec![DescribeConfigsResource {
            resource_type: GROUP_RESOURCE,
            resource_name: group.into(),
            configuration_keys: Some(texts(&[key])),
            ..Default::default()
        }],
        ..Default::default()
    }
}

/// Sets a key, and waits until the broker describes it.
pub(super) fn set(side: &mut Side, group: &str, key: &str, value: &str) {
    let answer = side.call(1, &alter(group, key, Some(value)));
    assert_eq!(answer.responses[0].error_code, ErrorCode::NONE, "{answer:?}");
    wait_until(key, || {
        let described = side.call(4, &describe(group, key));
        described.results[0].configs[0].value.as_deref() == Some(value)
    });
}

fn note_key(side: &mut Side, question: &str, key: &str) {
    let result = side.call(4, &describe("configured", key)).results.remove(0);
    let found = result.configs.first();
    let found = found.map(|c| (&c.value, c.config_source, c.config_type, c.read_only));
    side.note(format!("{question} {key}"), (result.error_code, found));
}

pub(super) fn story(side: &mut Side) {
    // Each key with a valid value, and invalid ones.
    let keys: [(&str, &str, &[&str]); 9] = [
        ("consumer.session.timeout.ms", "50000", &["44999", "600001", "x"]),
        ("consumer.heartbeat.interval.ms", "300", &["199", "15001"]),
        ("share.session.timeout.ms", "50000", &["44999", "600001"]),
        ("share.heartbeat.interval.ms", "300", &["199", "15001"]),
        ("share.record.lock.duration.ms", "2000", &["999", "60001"]),
        ("share.delivery.count.limit", "4", &["1", "11"]),
        ("share.partition.max.record.locks", "200", &["99", "4001"]),
        ("share.auto.offset.reset", "by_duration:PT1H", &["none", "by_duration:1h"]),
        ("share.isolation.level", "read_committed", &["committed"]),
    ];
    for (key, valid, invalid) in keys {
        note_key(side, "default of", key);
        for value in invalid {
            let answer = side.call(1, &alter("configured", key, Some(value)));
            side.note(format!("{key}={value}"), answer.responses[0].error_code);
        }
        set(side, "configured", key, valid);
        note_key(side, "changed", key);
    }
    for (question, request) in [
        ("unknown key of a group", alter("configured", "retention.ms", Some("1"))),
        ("key of a group without a name", alter("", keys[0].0, Some("50000"))),
        ("deletion of a group's key", alter("configured", keys[0].0, None)),
    ] {
        let code = side.call(1, &request).responses[0].error_code;
        side.note(question, code);
    }
    Member::new("configured", "a", "missing").beat(side, "member of a configured group");
}
