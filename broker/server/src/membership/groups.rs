//! The group protocols that the registrations in /brokers/ids announce.

use broker_cluster::group::effect::GroupKind;
use broker_common::config::group::GroupProtocol;
use broker_service::service::Broker;
use proto_status::findings::group_protocols;
use tracing::warn;

use super::announcements::Registrations;

/// Records the protocols of all registered brokers.
pub(super) fn adopt_protocols(broker: &Broker, registrations: Registrations) {
    if !broker.config().new_group_protocols_enable {
        return;
    }
    let brokers = registrations
        .into_iter()
        .map(|(id, info)| (id, info.map(|info| info.group_protocols).unwrap_or_default()));

    let before = broker.settings.brokers_without(GroupProtocol::Consumer);
    broker.settings.set_registered_protocols(brokers.collect());
    let mut joined = broker.settings.brokers_without(GroupProtocol::Consumer);
    joined.retain(|id| !before.contains(id));
    warn_of_running_groups(broker, &joined);
}

/// Names this coordinator's running groups of the new protocols, which the brokers that have `joined` do not serve.
fn warn_of_running_groups(broker: &Broker, joined: &[i32]) {
    if joined.is_empty() {
        return;
    }
    let Some(groups) = broker.coordinators.groups.get() else {
        return;
    };
    let (_, mut running) = groups.with_machine(|coordinator, _| coordinator.list(&[]));
    running.retain(|group| {
        group.kind != GroupKind::Classic && !matches!(group.state, "Empty" | "Dead")
    });
    let names: Vec<String> = running.iter().map(|group| group.group_id.to_string()).collect();
    if let Some(finding) = group_protocols::finding(joined, &names) {
        warn!("{}. Replace that broker, or {}", finding.sentence, finding.command);
    }
}
