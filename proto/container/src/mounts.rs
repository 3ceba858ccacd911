//! The mounts of a container, and how long the data on each lives.

use std::path::Path;

use proto_runtime::process::proc::{MountInfo, ProcessDir, parse_mounts};

/// Folders that the images declare as volumes. An engine mounts an anonymous volume at each that has no other mount.
const DECLARED: [&str; 5] = [
    "/data",
    "/datalog",
    "/var/lib/zookeeper/data",
    "/var/lib/zookeeper/log",
    "/var/lib/kafka/data",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Storage {
    /// A volume or a bind folder that the user has asked for.
    Volume,
    /// A volume that the engine has added for the image. Compose passes it to the container that replaces this one, but
    /// not after `down`.
    Anonymous,
    /// A tmpfs.
    Memory,
}

#[derive(Debug, Clone, Default)]
pub struct Mounts(Vec<(String, Storage)>);

impl Mounts {
    pub fn read() -> Self {
        Self::classify(&read_table(), is_declared)
    }

    /// Reads the mounts, and counts a volume without a name as anonymous even if the user has asked for it.
    pub fn read_by_names() -> Self {
        Self::classify(&read_table(), |_| true)
    }

    /// Reads the format of `/proc/PID/mountinfo`. The root is left out.
    pub fn parse(table: &str) -> Self {
        Self::classify(&parse_mounts(table), is_declared)
    }

    fn classify(table: &[MountInfo], may_be_anonymous: fn(&str) -> bool) -> Self {
        let classify_mount = |mount: &MountInfo| {
            let source = mount.root.as_str();
            let point = mount.mount_point.to_string_lossy().replace("\\040", " ");

            // A bind folder on the host's tmpfs outlives the container.
            let storage = if mount.fs_type == "tmpfs" && source == "/" {
                Storage::Memory
            } else if may_be_anonymous(&point) && is_anonymous(source) {
                Storage::Anonymous
            } else {
                Storage::Volume
            };
            (point != "/").then_some((point, storage))
        };
        Self(table.iter().filter_map(classify_mount).collect())
    }

    pub fn add(&mut self, point: &str, storage: Storage) {
        self.0.push((point.to_owned(), storage));
    }

    pub fn is_point(&self, path: impl AsRef<Path>) -> bool {
        let mut points = self.0.iter();
        points.any(|(point, _)| Path::new(point) == path.as_ref())
    }

    /// Returns the storage of the mount that has this path, or `None` for the container's own files.
    pub fn covering(&self, path: impl AsRef<Path>) -> Option<Storage> {
        let above = self.0.iter().filter(|(point, _)| path.as_ref().starts_with(point));
        let deepest = above.max_by_key(|(point, _)| point.len());
        deepest.map(|(_, storage)| *storage)
    }

    /// Returns the nearest volume of the user that is mounted at this path or above it, even if another mount hides it there.
    pub fn nearest_volume(&self, path: impl AsRef<Path>) -> Option<&str> {
        let volumes = self.0.iter().filter(|(_, storage)| *storage == Storage::Volume);
        let points = volumes.map(|(point, _)| point.as_str());
        points.filter(|point| path.as_ref().starts_with(point)).max_by_key(|point| point.len())
    }

    /// Whether the data at a path without links is known to end with the container.
    pub fn ends_with_container(&self, path: &Path) -> bool {
        // A table that could not be read has no mounts.
        !self.0.is_empty() && matches!(self.covering(path), None | Some(Storage::Memory))
    }
}

fn read_table() -> Vec<MountInfo> {
    ProcessDir::own().mounts().unwrap_or_default()
}

fn is_declared(point: &str) -> bool {
    DECLARED.contains(&point)
}

/// Docker, podman and containerd name an anonymous volume with 64 hexadecimal digits.
fn is_anonymous(source: &str) -> bool {
    let folder = source.strip_suffix("/_data").unwrap_or(source);
    folder.rsplit_once("/volumes/").is_some_and(|(_, name)| {
        name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn volume_without_a_name_can_count_as_anonymous_anywhere() {
        let name = "3f".repeat(32);
        let table = format!(
            "4 1 8:1 /var/lib/docker/volumes/{name}/_data /home/appuser rw - ext4 /dev/sda1 rw"
        );
        let mounts = Mounts::classify(&parse_mounts(&table), |_| true);
        assert_eq!(mounts.covering("/home/appuser/converted"), Some(Storage::Anonymous));
    }

    #[test]
    fn deepest_mount_decides_the_storage() {
        let random = format!("/var/lib/docker/volumes/{}/_data", "3f".repeat(32));
        let mounts = Mounts::parse(&format!(
            "1 0 0:9 / / rw - overlay overlay rw
2 1 8:1 /var/lib/docker/volumes/app_kafka/_data /var/lib/kafka rw master:1 - ext4 /dev/sda1 rw
3 2 8:1 {random} /var/lib/kafka/data rw - ext4 /dev/sda1 rw
4 1 8:1 {random} /kafka rw - ext4 /dev/sda1 rw
5 1 0:7 / /data rw - tmpfs tmpfs rw
6 1 0:8 /project /my\\040data rw - tmpfs tmpfs rw"
        ));
        for (path, storage) in [
            ("/var/lib/kafka/other", Some(Storage::Volume)),
            ("/var/lib/kafka/data/a", Some(Storage::Anonymous)),
            ("/kafka", Some(Storage::Volume)),
            ("/data", Some(Storage::Memory)),
            ("/my data", Some(Storage::Volume)),
            ("/datalog", None),
        ] {
            assert_eq!(mounts.covering(path), storage, "{path}");
        }
    }
}
