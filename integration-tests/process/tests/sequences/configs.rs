//! Calls that change the settings of topics, and the defaults of all brokers.

use proto::kafka::messages::alter_configs::{self, AlterConfigsRequest};
use proto::kafka::messages::describe_configs::{DescribeConfigsRequest, DescribeConfigsResource};
use proto::kafka::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};

use crate::call::{Call, Draw};

const TOPIC: i8 = 2;
const BROKER: i8 = 4;

/// The operations of `IncrementalAlterConfigs`, by their numbers.
const OPERATIONS: [&str; 4] = ["set", "delete", "append", "subtract"];
/// The sources of a value, by their numbers.
const SOURCES: [&str; 6] = ["unknown", "topic", "broker", "cluster", "file", "default"];

type Setting = (&'static str, &'static str);

const USUAL: &[Setting] = &[
    ("retention.ms", "86400000"),
    ("retention.ms", "-1"),
    ("retention.bytes", "1000000000"),
    ("cleanup.policy", "compact"),
    ("cleanup.policy", "delete"),
    ("cleanup.policy", "compact,delete"),
    ("min.insync.replicas", "1"),
    ("min.insync.replicas", "2"),
    ("min.insync.replicas", "3"),
    ("max.message.bytes", "1000"),
    ("compression.type", "gzip"),
    ("segment.bytes", "2000000"),
    ("min.cleanable.dirty.ratio", "0.1"),
];

const ODD: &[Setting] = &[
    ("retention.ms", "soon"),
    ("retention.ms", "-2"),
    ("cleanup.policy", "never"),
    ("min.insync.replicas", "0"),
    ("compression.type", "GZIP"),
    ("segment.bytes", "500000"),
    ("message.downconversion.enable", "false"),
    ("remote.storage.enable", "true"),
    ("no.such.key", "1"),
];

pub(crate) fn setting(draw: &mut Draw) -> Setting {
    draw.mostly(USUAL, ODD)
}

fn alter(
    resource_type: i8,
    name: &str,
    operation: usize,
    (key, value): Setting,
    validate_only: bool,
) -> Call {
    let config = AlterableConfig {
        name: key.into(),
        config_operation: operation as i8,
        value: Some(value.into()),
        ..Default::default()
    };
    let resource = AlterConfigsResource {
        resource_type,
        resource_name: name.into(),
        configs: vec![config],
        ..Default::default()
    };
    let request = IncrementalAlterConfigsRequest {
        resources: vec![resource],
        validate_only,
        ..Default::default()
    };

    let subject = format!("IncrementalAlterConfigs {} {key}={value}", OPERATIONS[operation]);
    Call::new(name, format!("{subject}, only validate: {validate_only}"), move |side, _, facts| {
        facts.note(&subject, side.ask(1, &request).responses[0].error_code);
    })
}

pub(crate) fn change(draw: &mut Draw) -> Call {
    let name = draw.name("topic");
    let setting = setting(draw);
    let operation = if setting.0 == "cleanup.policy" {
        draw.rng.below(4)
    } else {
        draw.mostly(&[0, 0, 1], &[2, 3])
    };
    alter(TOPIC, &name, operation, setting, draw.rng.chance(10)).shows(view(&name))
}

pub(crate) fn change_default(draw: &mut Draw) -> Call {
    let usual = [
        ("log.retention.ms", "172800000"),
        ("message.max.bytes", "2000000"),
        ("log.cleaner.backoff.ms", "20000"),
    ];
    let setting = draw
        .mostly(&usual, &[("log.retention.ms", "soon"), ("auto.create.topics.enable", "false")]);
    let operation = draw.pick(&[0, 0, 1]);
    alter(BROKER, "", operation, setting, draw.rng.chance(10))
        .shows(default_view())
        .shows(view(&draw.name("topic")))
}

pub(crate) fn replacement(
    topic: &str,
    configs: Vec<alter_configs::AlterableConfig>,
) -> AlterConfigsRequest {
    let resource = alter_configs::AlterConfigsResource {
        resource_type: TOPIC,
        resource_name: topic.into(),
        configs,
        ..Default::default()
    };
    AlterConfigsRequest { resources: vec![resource], ..Default::default() }
}

pub(crate) fn replace(draw: &mut Draw) -> Call {
    let name = draw.name("topic");
    let (key, value) = setting(draw);
    let config = alter_configs::AlterableConfig {
        name: key.into(),
        value: Some(value.into()),
        ..Default::default()
    };
    let request = replacement(&name, vec![config]);

    let subject = format!("AlterConfigs {key}={value}");
    let call = Call::new(&name, subject.clone(), move |side, _, facts| {
        facts.note(&subject, side.ask(2, &request).responses[0].error_code);
    });
    call.shows(view(&name))
}

fn describe(resource_type: i8, name: &str) -> Call {
    let resource =
        DescribeConfigsResource { resource_type, resource_name: name.into(), ..Default::default() };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    Call::new(name, "describe the settings", move |side, _, facts| {
        let result = side.ask(4, &request).results.remove(0);
        facts.note("DescribeConfigs", result.error_code);
        for config in result.configs {
            let value = config.value.as_deref().unwrap_or("null");
            let source = SOURCES[config.config_source as usize];
            facts.note(format!("DescribeConfigs {}", config.name), format!("{value} ({source})"));
        }
    })
}

pub(crate) fn view(name: &str) -> Call {
    describe(TOPIC, name)
}

pub(crate) fn default_view() -> Call {
    describe(BROKER, "")
}
