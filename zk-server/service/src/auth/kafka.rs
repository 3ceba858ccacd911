//! The znodes of the Kafka clusters that `kafka.protectedRoots` names, and the clients that may use them. Apache's server has no
//! such rule.
//!
//! The rule looks only at paths. So it also covers znodes that do not exist yet, and each member applies it to its own clients
//! without the help of its leader.

use proto::java::text::trim;
use proto::zk::path::{self, PathError};

use super::Identity;
use crate::tree::quota;

/// The children of a chroot in which Kafka keeps its state (Java: `ZkData.SecureRootPaths`, and `/consumers`). The znodes that
/// only our broker has are below these.
const TOP_NAMES: [&str; 17] = [
    "admin",
    "brokers",
    "cluster",
    "config",
    "consumers",
    "controller",
    "controller_epoch",
    "delegation_token",
    "feature",
    "isr_change_notification",
    "kafka-acl",
    "kafka-acl-changes",
    "kafka-acl-extended",
    "kafka-acl-extended-changes",
    "latest_producer_id_block",
    "log_dir_event_notification",
    "migration",
];

/// Starts of the paths below a chroot whose data has credentials or passwords.
pub const SECRET_PATHS: [&str; 3] = ["/config/users/", "/config/brokers/", "/delegation_token/"];

/// Whether a client has proved more than any program can claim. A `digest` user can be invented, and all users of a machine
/// share its address.
fn has_identity(ids: &[Identity]) -> bool {
    ids.iter().any(|id| matches!(&*id.scheme, "x509" | "sasl" | "super"))
}

/// The chroots of the protected clusters. The root of the tree is the empty string.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct KafkaRoots(Vec<String>);

impl KafkaRoots {
    /// Reads a list with commas. An empty text names no cluster.
    pub fn parse(text: &str) -> Result<Self, PathError> {
        if text.is_empty() {
            return Ok(Self::default());
        }

        let mut roots = Vec::new();
        for root in text.split(',').map(trim) {
            path::validate(root)?;
            roots.push(root.trim_end_matches('/').to_owned());
        }
        Ok(Self(roots))
    }

    /// Whether the rule restricts a client with these identities.
    pub fn restricts(&self, ids: &[Identity]) -> bool {
        !self.0.is_empty() && !has_identity(ids)
    }

    /// Whether the data of a znode is secret.
    pub fn is_secret(&self, path: &str) -> bool {
        let mut below_roots = self.0.iter().filter_map(|root| strip_ancestor(path, root));
        below_roots.any(|below| SECRET_PATHS.iter().any(|start| below.starts_with(start)))
    }

    /// Whether a change of this znode can harm a cluster.
    pub fn is_protected(&self, path: &str) -> bool {
        let Some(below) = strip_ancestor(path, "/zookeeper") else {
            return self.is_of_cluster(path);
        };

        // A hard quota stops the writes of the brokers.
        if let Some(limited) = strip_ancestor(below, "/quota") {
            return self.is_of_cluster(quota::subtree_of(path).unwrap_or(limited));
        }
        matches!(below, "" | "/config") || self.is_of_cluster(path)
    }

    /// Whether a znode is one of Kafka's, a chroot, or an ancestor of a chroot.
    fn is_of_cluster(&self, path: &str) -> bool {
        let path = if path == "/" { "" } else { path };
        self.0.iter().any(|root| {
            let top_name = strip_ancestor(path, root).and_then(|below| below.split('/').nth(1));
            top_name.is_some_and(|name| TOP_NAMES.contains(&name))
                || strip_ancestor(root, path).is_some()
        })
    }
}

/// Returns the rest of `path`, which is empty or begins with a slash, if `ancestor` is that znode or one above it.
fn strip_ancestor<'a>(path: &'a str, ancestor: &str) -> Option<&'a str> {
    path.strip_prefix(ancestor).filter(|rest| rest.is_empty() || rest.starts_with('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clusters_with_their_ancestors_and_quotas_are_protected() {
        let roots = KafkaRoots::parse("/, /a/kafka").unwrap();
        let protected = "/ /brokers /brokers/log_dirs/1 /migration /a /a/kafka /a/kafka/kafka-acl/Topic /zookeeper \
            /zookeeper/config /zookeeper/quota /zookeeper/quota/a /zookeeper/quota/a/zookeeper_limits \
            /zookeeper/quota/config/topics/zookeeper_stats";
        let free = "/app /app/brokers /configs /a/other /a/kafka2/brokers /a/kafka/app /zookeeper/quota/app \
            /zookeeper/quota/a/other/zookeeper_limits";

        assert!(roots.is_protected(""));
        for path in protected.split(' ') {
            assert!(roots.is_protected(path), "{path}");
        }
        for path in free.split(' ') {
            assert!(!roots.is_protected(path), "{path}");
        }
    }

    #[test]
    fn only_credentials_of_the_named_clusters_are_secret() {
        let roots = KafkaRoots::parse("/kafka").unwrap();
        for path in ["/config/users/bob", "/config/brokers/<default>", "/delegation_token/tokens/t"]
        {
            assert!(roots.is_secret(&format!("/kafka{path}")), "{path}");
            assert!(!roots.is_secret(path), "{path}");
        }
        assert!(!roots.is_secret("/kafka/config/topics/t"));
    }

    #[test]
    fn each_root_must_be_a_path() {
        for text in ["kafka", "/kafka/", "/a,,/b", "/a,", "true"] {
            assert!(KafkaRoots::parse(text).is_err(), "{text}");
        }
        assert!(!KafkaRoots::parse("").unwrap().restricts(&[]));
    }
}
