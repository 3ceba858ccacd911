//! The settings in force for each group, and the switch of the new group protocols: a group begins to use one only while
//! every registered broker serves it.
//!
//! - ApiVersions does not depend on other brokers, because clients keep its answer.
//! - Rejected: a switch in `/feature`. Apache's broker refuses to start on a finalized feature that it does not have.

use std::collections::BTreeMap;
use std::sync::Arc;

use arc_swap::{ArcSwap, ArcSwapOption};
use broker_common::config::KafkaConfig;
use broker_common::config::group::{GroupOverrides, GroupProtocol, GroupSettings};
use broker_storage::metadata::SharedMap;
use tracing::warn;

use super::LiveSettings;

/// The protocols of each registered broker, by its id.
type RegisteredProtocols = BTreeMap<i32, Vec<GroupProtocol>>;

/// The membership's task writes, and handlers read without a lock.
pub(super) struct GroupSupport {
    /// of groups without overrides; the broker's keys for them are read only at a start
    defaults: GroupSettings,
    configured: ArcSwap<SharedMap<String, Arc<Configured>>>,
    /// `None` until the registrations were read
    registered: ArcSwapOption<RegisteredProtocols>,
}

/// A group that sets keys itself.
struct Configured {
    overrides: GroupOverrides,
    settings: GroupSettings,
}

impl GroupSupport {
    pub(super) fn new(config: &KafkaConfig) -> Self {
        Self {
            defaults: GroupSettings::new(&config.settings, &GroupOverrides::new()),
            configured: ArcSwap::default(),
            registered: ArcSwapOption::empty(),
        }
    }
}

impl LiveSettings {
    /// The settings in force for a group. Takes no lock.
    pub fn group_settings(&self, group: &str) -> GroupSettings {
        let support = &self.group_support;
        let configured = support.configured.load();
        configured.get(group).map_or(support.defaults, |own| own.settings)
    }

    /// The keys that a group sets itself.
    pub(crate) fn group_overrides(&self, group: &str) -> GroupOverrides {
        let configured = self.group_support.configured.load();
        configured.get(group).map(|own| own.overrides.clone()).unwrap_or_default()
    }

    pub fn set_group_overrides(&self, group: &str, overrides: GroupOverrides) {
        let own = (!overrides.is_empty()).then(|| self.configure_group(group, overrides));
        self.group_support.configured.rcu(|all| {
            let mut all = SharedMap::clone(all);
            if let Some(own) = &own {
                all.insert_mut(group.to_owned(), own.clone());
            } else {
                all.remove_mut(group);
            }
            all
        });
    }

    fn configure_group(&self, group: &str, overrides: GroupOverrides) -> Arc<Configured> {
        let config = self.config();
        if let Err(why) = GroupSettings::validate(&config.settings, &overrides) {
            warn!(
                "configuration of group {group:?}: {why}. kafka-configs.sh --describe --all shows the values that apply"
            );
        }
        let settings = GroupSettings::new(&config.settings, &overrides);
        Arc::new(Configured { overrides, settings })
    }

    /// The reason why no group may begin to use `protocol` now, as a sentence for the client.
    pub fn refusal_of(&self, protocol: GroupProtocol) -> Option<String> {
        let own = self.id;
        if !self.config().new_group_protocols_enable {
            return Some(format!(
                "Broker {own} does not serve {protocol}: its server.properties has new.group.protocols.enable=false."
            ));
        }

        if self.group_support.registered.load().is_none() {
            return Some(format!(
                "Broker {own} cannot serve {protocol} before it has read the registrations of all brokers from ZooKeeper."
            ));
        }

        let id = *self.brokers_without(protocol).first()?;
        Some(format!(
            "Broker {id} does not serve {protocol}, and every broker of the cluster has to. It is Apache Kafka or an \
             older version, or it has new.group.protocols.enable=false."
        ))
    }

    /// The registered brokers that do not serve `protocol`, by rising id.
    pub fn brokers_without(&self, protocol: GroupProtocol) -> Vec<i32> {
        let registered = self.group_support.registered.load();
        let all = registered.iter().flat_map(|brokers| brokers.iter());
        let without = all.filter(|(_, served)| !served.contains(&protocol));
        without.map(|(id, _)| *id).collect()
    }

    pub fn set_registered_protocols(&self, brokers: RegisteredProtocols) {
        self.group_support.registered.store(Some(Arc::new(brokers)));
    }
}
