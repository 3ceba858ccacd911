//! The memory that this process has, and the memory that it may have.

use std::path::Path;
use std::sync::LazyLock;

use super::proc::{MachineMemory, ProcessCGroup, ProcessDir};

/// Returns the bytes of the machine, or the limit of this process's cgroups at its start if that is lower.
pub fn limit_bytes() -> usize {
    static BYTES: LazyLock<Option<u64>> = LazyLock::new(|| {
        let machine = MachineMemory::read().ok().map(|memory| memory.total_bytes);
        let groups = ProcessDir::own().cgroups().unwrap_or_default();
        find_limit(machine, &groups, |path| std::fs::read_to_string(path).ok())
    });
    BYTES.and_then(|bytes| bytes.try_into().ok()).unwrap_or(usize::MAX)
}

/// Returns the resident bytes that belong to no file.
pub fn anonymous_bytes() -> Option<u64> {
    ProcessDir::own().status().ok()?.rssanon?.checked_mul(1024)
}

fn find_limit(
    machine_bytes: Option<u64>,
    groups: &[ProcessCGroup],
    read: impl Fn(&Path) -> Option<String>,
) -> Option<u64> {
    let mut limits = Vec::from_iter(machine_bytes);
    for group in groups {
        let (mount, names) = match &group.controllers[..] {
            [] => ("/sys/fs/cgroup", &["memory.max", "memory.high"][..]),
            [only] if only == "memory" => ("/sys/fs/cgroup/memory", &["memory.limit_in_bytes"][..]),
            _ => continue,
        };

        // The limits of all parents apply, and a container has its own group at the mount.
        for group in Path::new(group.pathname.trim_start_matches('/')).ancestors() {
            let texts =
                names.iter().filter_map(|name| read(&Path::new(mount).join(group).join(name)));
            limits.extend(texts.filter_map(|text| text.trim().parse::<u64>().ok()));
        }
    }
    limits.into_iter().min()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::process::proc::parse_cgroups;

    #[test]
    fn lowest_limit_of_the_machine_and_all_cgroups_applies() {
        for (groups, file, text, expected) in [
            ("0::/a/b", "a/b/memory.max", "max\n", 1024),
            ("0::/a/b", "a/b/memory.max", "500\n", 500),
            ("0::/a/b", "a/memory.high", "500\n", 500),
            ("0::/a/b", "c/memory.max", "500\n", 1024),
            ("0::/", "memory.max", "500\n", 500),
            ("5:cpu:/\n4:memory:/docker/a", "memory/memory.limit_in_bytes", "500\n", 500),
            ("4:memory:/", "memory/memory.limit_in_bytes", "9223372036854771712\n", 1024),
        ] {
            let read = |path: &Path| {
                let name = path.to_str()?.strip_prefix("/sys/fs/cgroup/")?;
                (name == file).then(|| text.to_owned())
            };
            let limit = find_limit(Some(1024), &parse_cgroups(groups), read);
            assert_eq!(limit, Some(expected), "{groups} {file}");
        }
        assert_eq!(find_limit(None, &[], |_| None), None);
    }
}
