//! The folders, the id and the listeners of a `server.properties`, as the broker and all tools read them.

use super::listener::split_listener;
use crate::java::text::trim;

/// The default of `log.dir`.
pub const DEFAULT_LOG_DIR: &str = "/tmp/kafka-logs";

/// A view of a broker's settings. It expands no variables, because their providers read files.
pub struct BrokerFile<'a> {
    get: Box<Lookup<'a>>,
}

type Lookup<'a> = dyn Fn(&str) -> Option<&'a str> + 'a;

impl<'a> BrokerFile<'a> {
    /// `get` returns the value of a key that is set.
    pub fn new(get: impl Fn(&str) -> Option<&'a str> + 'a) -> Self {
        Self { get: Box::new(get) }
    }

    fn list(&self, key: &str) -> Vec<&'a str> {
        let entries = (self.get)(key).unwrap_or_default().split(',');
        entries.map(trim).filter(|entry| !entry.is_empty()).collect()
    }

    /// Returns the key that names the log directories, if one does.
    pub fn log_dirs_key(&self) -> Option<&'static str> {
        ["log.dirs", "log.dir"].into_iter().find(|key| (self.get)(key).is_some())
    }

    pub fn log_dirs(&self) -> Vec<&'a str> {
        self.named_log_dirs().unwrap_or(vec![DEFAULT_LOG_DIR])
    }

    /// Returns `None` if the default applies.
    pub fn named_log_dirs(&self) -> Option<Vec<&'a str>> {
        Some(self.list(self.log_dirs_key()?))
    }

    fn is_node(&self) -> bool {
        !self.list("process.roles").is_empty()
    }

    pub fn id_key(&self) -> &'static str {
        let has_only_synonym = (self.get)("broker.id").is_none() && (self.get)("node.id").is_some();
        if self.is_node() || has_only_synonym { "node.id" } else { "broker.id" }
    }

    /// Returns the id of the broker or node, unless it is left to ZooKeeper.
    pub fn id(&self) -> Option<i64> {
        trim((self.get)(self.id_key())?).parse().ok().filter(|id| *id >= 0)
    }

    /// Returns the entries of `listeners` or `advertised.listeners` without those of the controllers.
    pub fn listeners(&self, key: &str) -> Vec<&'a str> {
        let mut listeners = self.list(key);
        if self.is_node() {
            let of_controllers = self.list("controller.listener.names");
            listeners.retain(|listener| {
                let name = split_listener(listener).map_or("", |(name, ..)| name.trim());
                !of_controllers.iter().any(|other| other.eq_ignore_ascii_case(name))
            });
        }
        listeners
    }
}
