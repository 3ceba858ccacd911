//! The configuration of groups in DescribeConfigs and the two requests that alter it. Mirrors the resource type GROUP in
//! ConfigHelper and ControllerConfigurationValidator.

use std::time::Duration;

use broker_common::config::describe::{DescribedKey, describe_group};
use broker_common::config::group::{GroupOverrides, GroupSettings};
use broker_common::zk::access::retry;
use broker_common::zk::paths;
use proto::kafka::{ErrorCode, Refusal};

use crate::handlers::Call;
use crate::handlers::topics;

/// The resource type (ConfigResource.Type).
const GROUP: i8 = 32;

/// Bytes of the name of a group with a configuration. One answer of ZooKeeper has all of these names.
const MAX_NAME_BYTES: usize = 1024;

/// Time for which a fetch waits for ZooKeeper. It then uses the settings that this broker knows.
const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Whether a resource is a group. With the new protocols off the type is unknown, as in Kafka 3.9.
pub(super) fn is_group(call: &Call, resource_type: i8) -> bool {
    resource_type == GROUP && call.broker.config().new_group_protocols_enable
}

/// Any name has a configuration, whether such a group exists or not.
pub(in crate::handlers) fn describe(
    call: &Call,
    group: &str,
) -> Result<Vec<DescribedKey>, Refusal> {
    if group.is_empty() {
        return Err(Refusal::new(ErrorCode::INVALID_REQUEST, "Group name must not be empty"));
    }
    let broker = &call.broker;
    Ok(describe_group(&broker.config().settings, &broker.settings.group_overrides(group)))
}

/// The path below /config of a group that may have a configuration.
pub(in crate::handlers) fn entity(group: &str) -> Result<String, Refusal> {
    let why = match group.len() {
        0 => "Default group resources are not allowed.".to_owned(),
        1..=MAX_NAME_BYTES => return Ok(paths::group_entity(group)),
        _ => {
            format!("The name of a group with a configuration has {MAX_NAME_BYTES} bytes at most.")
        }
    };
    Err(Refusal::new(ErrorCode::INVALID_REQUEST, why))
}

/// Checks all overrides of a group, and stores them. A group without overrides has no znode.
pub(in crate::handlers) async fn store(
    call: &Call,
    entity: &str,
    before: Option<&GroupOverrides>,
    overrides: &GroupOverrides,
    validate_only: bool,
) -> Result<(), Refusal> {
    let checked = GroupSettings::validate(&call.broker.config().settings, overrides);
    checked.map_err(|why| Refusal::new(ErrorCode::INVALID_CONFIG, why))?;
    if validate_only {
        return Ok(());
    }
    let stored = call.broker.zk.set_quotas(entity, before, overrides).await;
    stored.map_err(|e| topics::zk_refusal(&e))
}

/// Reads a group's settings from ZooKeeper, with every change that was confirmed before. The notification of such a change
/// may not have reached this broker yet. Returns `None` if ZooKeeper does not answer in time.
pub(in crate::handlers) async fn read_current_settings(
    call: &Call,
    group: &str,
) -> Option<GroupSettings> {
    let entity = entity(group).ok()?;
    let zk = &call.broker.zk;
    let read = async {
        let client = zk.client().ok()?;
        retry(|| client.sync(paths::CONFIG_CHANGES)).await.ok()?;
        zk.read_config(&entity).await.ok()
    };
    let overrides = tokio::time::timeout(READ_TIMEOUT, read).await.ok()??;
    Some(GroupSettings::new(&call.broker.config().settings, &overrides))
}
