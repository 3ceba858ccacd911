//! The memory that this process has, and the memory that it may have.

use std::path::Path;
use std::sync::LazyLock;

/// Returns the bytes of the machine, or the limit of this process's cgroups at its start if that is lower.
pub fn limit_bytes() -> usize {
    static BYTES: LazyLock<Option<u64>> =
        LazyLock::new(|| find_limit(|path| std::fs::read_to_string(path).ok()));
    BYTES.and_then(|bytes| bytes.try_into().ok()).unwrap_or(usize::MAX)
}

/// Returns the resident bytes that belong to no file.
pub fn anonymous_bytes() -> Option<u64> {
    parse_kb(&std::fs::read_to_string("/proc/self/status").ok()?, "RssAnon:")
}

fn parse_kb(text: &str, name: &str) -> Option<u64> {
    let value = text.lines().find_map(|line| line.strip_prefix(name))?;
    value.split_whitespace().next()?.parse::<u64>().ok()?.checked_mul(1024)
}

fn find_limit(read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
    let machine = read(Path::new("/proc/meminfo")).and_then(|text| parse_kb(&text, "MemTotal:"));
    let mut limits = Vec::from_iter(machine);
    for line in read(Path::new("/proc/self/cgroup")).unwrap_or_default().lines() {
        let (mount, names, group) = match line.splitn(3, ':').collect::<Vec<_>>()[..] {
            [_, "", group] => ("/sys/fs/cgroup", &["memory.max", "memory.high"][..], group),
            [_, "memory", group] => {
                ("/sys/fs/cgroup/memory", &["memory.limit_in_bytes"][..], group)
            }
            _ => continue,
        };

        // The limits of all parents apply, and a container has its own group at the mount.
        for group in Path::new(group.trim_start_matches('/')).ancestors() {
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
            let read = |path: &Path| match path.to_str()? {
                "/proc/meminfo" => Some("MemTotal:  1 kB\n".to_owned()),
                "/proc/self/cgroup" => Some(groups.to_owned()),
                path => (path.strip_prefix("/sys/fs/cgroup/")? == file).then(|| text.to_owned()),
            };
            assert_eq!(find_limit(read), Some(expected), "{groups} {file}");
        }
        assert_eq!(find_limit(|_| None), None);
    }
}
