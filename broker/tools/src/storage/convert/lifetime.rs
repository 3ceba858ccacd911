//! Tells how long the files in a folder last. A conversion moves the only copy of a node's metadata, so its target must last as
//! long as the node's own folders.
#![allow(clippy::disallowed_methods, reason = "a driver: inspects folders")]

use std::path::Path;

use nix::sys::statfs::{OVERLAYFS_SUPER_MAGIC, statfs};
use proto_container::mounts::{Mounts, Storage};
use proto_runtime::process::folders::{is_mounted_in_image, is_tmpfs};

/// Files that our images, Docker and podman put into a container.
const CONTAINER_MARKS: [&str; 3] = ["/opt/container/start", "/.dockerenv", "/run/.containerenv"];

/// What the machine does with a folder, from the shortest life to the longest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum OnMachine {
    InMemory,
    EmptiedAtBoot,
    EmptiedByAge,
    Kept,
}

/// What the end of this container does with a folder, from the shortest life to the longest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum InContainer {
    OwnLayer,
    AnonymousVolume,
    /// The folder is on a volume of the user, or this is no container.
    Kept,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Lifetime {
    on_machine: OnMachine,
    in_container: InContainer,
}

impl Lifetime {
    /// Inspects a path without links, which need not exist.
    pub(super) fn inspect(folder: &Path) -> Self {
        let on_machine = if is_tmpfs(folder) {
            OnMachine::InMemory
        } else if is_mounted_in_image(folder) {
            OnMachine::Kept
        } else if folder.starts_with("/tmp") {
            OnMachine::EmptiedAtBoot
        } else if folder.starts_with("/var/tmp") {
            OnMachine::EmptiedByAge
        } else {
            OnMachine::Kept
        };

        let in_container = match Mounts::read_by_names().covering(folder) {
            _ if !is_container() => InContainer::Kept,
            None | Some(Storage::Memory) => InContainer::OwnLayer,
            Some(Storage::Anonymous) => InContainer::AnonymousVolume,
            Some(Storage::Volume) => InContainer::Kept,
        };
        Self { on_machine, in_container }
    }

    /// Returns the reason why this folder may lose its files while the other one keeps them.
    pub(super) fn find_earlier_end(self, other: Self) -> Option<&'static str> {
        if self.on_machine < other.on_machine && self.on_machine == OnMachine::InMemory {
            return Some("is in memory (tmpfs)");
        }
        if self.in_container < other.in_container {
            return Some(match self.in_container {
                InContainer::OwnLayer => "is not on a volume, and ends with this container",
                _ => "is on an anonymous volume, which `docker run --rm` removes",
            });
        }
        (self.on_machine < other.on_machine).then_some("is in a folder that the system empties")
    }
}

/// Other engines leave no mark, but their root is an overlay. So is the root of a machine that forgets its changes at each boot.
fn is_container() -> bool {
    let is_overlay = statfs("/").is_ok_and(|root| root.filesystem_type() == OVERLAYFS_SUPER_MAGIC);
    is_overlay || CONTAINER_MARKS.iter().any(|mark| Path::new(mark).exists())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_shorter_life_has_a_reason() {
        let on_machine = |on_machine| Lifetime { on_machine, in_container: InContainer::Kept };
        let in_container = |in_container| Lifetime { on_machine: OnMachine::Kept, in_container };
        let kept = on_machine(OnMachine::Kept);
        let tmp = on_machine(OnMachine::EmptiedAtBoot);
        let var_tmp = on_machine(OnMachine::EmptiedByAge);
        let memory = on_machine(OnMachine::InMemory);
        let layer = in_container(InContainer::OwnLayer);
        let anonymous = in_container(InContainer::AnonymousVolume);

        for (target, data, word) in [
            (memory, tmp, "memory"),
            (tmp, var_tmp, "empties"),
            (var_tmp, kept, "empties"),
            (layer, anonymous, "this container"),
            (anonymous, kept, "anonymous"),
        ] {
            assert!(target.find_earlier_end(data).unwrap().contains(word), "{target:?}");
            assert_eq!(target.find_earlier_end(target), None);
            assert_eq!(data.find_earlier_end(target), None);
        }

        // A folder of the host's tmpfs outlives a container that has mounted it.
        assert!(layer.find_earlier_end(memory).is_some());
    }
}
