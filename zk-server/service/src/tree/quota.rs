//! Quotas: which subtrees have one, and the text that limit and stat nodes hold (Java: `Quotas`,
//! `PathTrie`, `StatsTrack`).

use std::collections::{BTreeMap, BTreeSet};

use proto::zk::path::last_slash;

/// Quotas live below this node.
pub const ROOT: &str = "/zookeeper/quota";
/// Holds the limits of a subtree.
pub const LIMITS_NODE: &str = "zookeeper_limits";
/// Holds what the subtree has.
pub const STATS: &str = "zookeeper_stats";

pub fn limits_path(prefix: &str) -> String {
    format!("{ROOT}{prefix}/{LIMITS_NODE}")
}

pub fn stats_path(prefix: &str) -> String {
    format!("{ROOT}{prefix}/{STATS}")
}

/// The subtree whose limits a znode holds, or what that has; empty for the root, which can have no quota.
pub fn subtree_of(path: &str) -> Option<&str> {
    let (subtree, name) = path.strip_prefix(ROOT)?.rsplit_once('/')?;
    (name == LIMITS_NODE || name == STATS).then_some(subtree)
}

/// The subtrees with a quota.
#[derive(Debug, Default)]
pub struct QuotaPrefixes(BTreeSet<Box<str>>);

impl QuotaPrefixes {
    pub fn insert(&mut self, path: &str) {
        if path.len() > 1 {
            self.0.insert(path.into());
        }
    }

    pub fn remove(&mut self, path: &str) {
        self.0.remove(path);
    }

    pub fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(|path| &**path)
    }

    /// The deepest subtree with a quota that `path` lies in. The root has none.
    pub fn deepest_prefix<'p>(&self, path: &'p str) -> Option<&'p str> {
        if self.0.is_empty() {
            return None;
        }
        let mut prefix = path;
        while prefix.len() > 1 {
            if self.0.contains(prefix) {
                return Some(prefix);
            }
            prefix = &prefix[..last_slash(prefix)?];
        }
        None
    }
}

/// `count=1,bytes=2` and, since 3.7, `=;byteHardLimit=3;countHardLimit=4`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StatsTrack(BTreeMap<String, i64>);

impl StatsTrack {
    /// Parses a quota. Text that is not a quota yields no limits.
    pub fn parse(data: &[u8]) -> Self {
        let text = String::from_utf8_lossy(data);
        let pairs = text.split([',', ';']).filter_map(|pair| {
            let mut parts = pair.split('=');
            let key = parts.next()?;
            let value = parts.next()?;
            let value = if value.is_empty() { -1 } else { value.parse().ok()? };
            Some((key.to_owned(), value))
        });
        Self(pairs.collect())
    }

    /// Whether it is the text of a quota, or nothing (Java: `StatsTrack.isValidStatsData`).
    pub fn is_valid(data: &[u8]) -> bool {
        const SEPARATORS: [char; 2] = [',', ';'];

        let text = String::from_utf8_lossy(data);
        let text = text.trim_end_matches(SEPARATORS);
        let is_number = |value: &str| value.is_empty() || value.parse::<i64>().is_ok();
        let mut pairs = text.split(SEPARATORS).filter(|pair| !pair.is_empty());
        !text.starts_with(SEPARATORS)
            && pairs.all(|pair| {
                // What ends in a separator has nothing behind it, as in Java.
                let mut parts = pair.trim_end_matches('=').split('=');
                parts.next().is_some_and(|key| !key.is_empty())
                    && parts.next().is_some_and(is_number)
            })
    }

    pub fn from_counts(count: i64, bytes: i64) -> Self {
        let mut track = Self::default();
        track.set_count(count);
        track.set_bytes(bytes);
        track
    }

    fn value(&self, key: &str) -> i64 {
        self.0.get(key).copied().unwrap_or(-1)
    }

    pub fn count(&self) -> i64 {
        self.value("count")
    }

    pub fn bytes(&self) -> i64 {
        self.value("bytes")
    }

    pub fn count_hard_limit(&self) -> i64 {
        self.value("countHardLimit")
    }

    pub fn byte_hard_limit(&self) -> i64 {
        self.value("byteHardLimit")
    }

    pub fn set_count(&mut self, count: i64) {
        self.0.insert("count".into(), count);
    }

    pub fn set_bytes(&mut self, bytes: i64) {
        self.0.insert("bytes".into(), bytes);
    }

    /// As Java writes it: the two old keys first, then an `=` that makes old servers ignore the
    /// rest.
    pub fn to_text(&self) -> String {
        let mut out = format!("count={},bytes={}", self.count(), self.bytes());
        let mut first = true;
        for (key, value) in &self.0 {
            if key == "count" || key == "bytes" {
                continue;
            }
            if first {
                out.push('=');
                first = false;
            }
            out.push_str(&format!(";{key}={value}"));
        }
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_javas() {
        let text = "count=5,bytes=-1=;byteHardLimit=7;countHardLimit=9";
        let track = StatsTrack::parse(text.as_bytes());
        assert_eq!((track.count(), track.bytes(), track.byte_hard_limit()), (5, -1, 7));
        assert_eq!(track.count_hard_limit(), 9);
        assert_eq!(track.to_text(), text);
        assert_eq!(StatsTrack::from_counts(1, 2).to_text(), "count=1,bytes=2");
        assert_eq!(StatsTrack::parse(b"junk").count(), -1);
        assert_eq!(StatsTrack::parse(b"").to_text(), "count=-1,bytes=-1");
        for good in [text, "", "count=1,bytes=2", "a==1", "a=1;;b=-2,"] {
            assert!(StatsTrack::is_valid(good.as_bytes()), "{good}");
        }
        for bad in ["junk", "count=", "count=x", "=1", ";a=1", "count=1,bytes"] {
            assert!(!StatsTrack::is_valid(bad.as_bytes()), "{bad}");
        }
        assert_eq!(subtree_of("/zookeeper/quota/a/b/zookeeper_limits"), Some("/a/b"));
        assert_eq!(subtree_of("/zookeeper/quota/zookeeper_stats"), Some(""));
        assert_eq!(subtree_of("/zookeeper/quota/a"), None);
    }

    #[test]
    fn the_deepest_prefix_counts() {
        let mut quotas = QuotaPrefixes::default();
        quotas.insert("/a");
        quotas.insert("/a/b/c");
        quotas.insert("");
        quotas.insert("/");
        assert_eq!(quotas.deepest_prefix("/a/b/c/d"), Some("/a/b/c"));
        assert_eq!(quotas.deepest_prefix("/a/b"), Some("/a"));
        assert_eq!(quotas.deepest_prefix("/ab"), None);
        quotas.remove("/a");
        assert_eq!(quotas.deepest_prefix("/a/b"), None);
    }
}
