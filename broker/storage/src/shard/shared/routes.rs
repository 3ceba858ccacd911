//! Decides which shard has a partition. Each log directory has shards and threads of its own, so a disk that stalls holds up
//! only its own partitions. A log that moves to another directory keeps its shard until the next start.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use broker_common::names::TopicPartition;
use proto_runtime::sync::RwLock;

#[derive(Debug)]
pub(in crate::shard) struct Routes {
    dirs: Vec<PathBuf>,
    shards_per_dir: usize,
    /// The place in `dirs` of each open log. It stays empty with one directory.
    homes: RwLock<HashMap<TopicPartition, usize>>,
}

impl Routes {
    /// All directories together get two shards for each core, and none of them gets more than one for each core.
    pub(in crate::shard) fn new(dirs: Vec<PathBuf>, cores: usize) -> Self {
        let shards_per_dir = (2 * cores).div_ceil(dirs.len().max(1)).min(cores);
        Self { dirs, shards_per_dir, homes: RwLock::default() }
    }

    fn dir_count(&self) -> usize {
        self.dirs.len().max(1)
    }

    pub(in crate::shard) fn shard_count(&self) -> usize {
        self.dir_count() * self.shards_per_dir
    }

    /// Returns the number of threads for `num.io.threads`: the same for each directory, and one for a shard at most.
    pub(in crate::shard) fn thread_count(&self, wanted: usize) -> usize {
        wanted.div_ceil(self.dir_count()).clamp(1, self.shards_per_dir) * self.dir_count()
    }

    /// Partitions of a topic are spread evenly, from a shard that depends on the topic. The shards of the directories take
    /// turns, so a shard's number modulo [`Self::thread_count`] names a thread of its directory.
    pub(in crate::shard) fn shard_of(&self, partition: &TopicPartition) -> usize {
        let start = proto::checksum::crc32c(partition.topic.as_bytes()) as usize;
        let within = start.wrapping_add(partition.partition as usize) % self.shards_per_dir;
        if self.dirs.len() < 2 {
            return within;
        }
        let homes = self.homes.read();
        within * self.dirs.len() + homes.get(partition).copied().unwrap_or(0)
    }

    /// To be called before a log in this folder is opened. A log that is open stays where it is.
    pub(in crate::shard) fn add(&self, partition: &TopicPartition, folder: &Path) {
        if self.dirs.len() > 1 {
            let home = self.dirs.iter().position(|dir| folder.parent() == Some(dir));
            let mut homes = self.homes.write();
            homes.entry(partition.clone()).or_insert(home.unwrap_or(0));
        }
    }

    /// To be called after a log has left its shard.
    pub(in crate::shard) fn remove(&self, partition: &TopicPartition) {
        self.homes.write().remove(partition);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_share_no_thread() {
        for (count, cores, wanted) in [(1, 4, 8), (2, 4, 8), (2, 1, 1), (3, 4, 2), (12, 4, 8)] {
            let dirs: Vec<PathBuf> = (0..count).map(|n| format!("/disk{n}").into()).collect();
            let routes = Routes::new(dirs.clone(), cores);
            let mut owners = HashMap::new();
            for (index, dir) in (0..100).zip(dirs.iter().cycle()) {
                let partition = TopicPartition::new("t", index);
                routes.add(&partition, &dir.join(partition.to_string()));
                let shard = routes.shard_of(&partition);
                assert!(shard < routes.shard_count());
                let thread = shard % routes.thread_count(wanted);
                assert_eq!(*owners.entry(thread).or_insert(dir), dir);
            }
        }
    }

    #[test]
    fn open_log_keeps_its_shard() {
        let routes = Routes::new(vec!["/a".into(), "/b".into()], 1);
        let partition = TopicPartition::new("t", 0);
        routes.add(&partition, Path::new("/b/t-0"));
        routes.add(&partition, Path::new("/a/t-0"));
        assert_eq!(routes.shard_of(&partition), 1);
        routes.remove(&partition);
        routes.add(&partition, Path::new("/a/t-0"));
        assert_eq!(routes.shard_of(&partition), 0);
    }
}
