//! Facts about the process and its machine: the version line, and the entries of `envi` (Java:
//! `Environment`, `Version`). Entries of a JVM are `<NA>`, as Java prints what it does not know.

use std::sync::{LazyLock, OnceLock, mpsc};
use std::time::Duration;

use nix::unistd::{Uid, User};
use proto_runtime::net::names;
use proto_runtime::process::proc::{MachineMemory, ProcessDir};
use proto_runtime::version::{self, COMMIT, DATE};

/// The ZooKeeper whose behaviour this server has.
pub const ZOOKEEPER: &str = "3.9.5";

/// `3.9.5-COMMIT, built on DATE`
pub fn full_version() -> &'static str {
    static TEXT: LazyLock<String> =
        LazyLock::new(|| format!("{ZOOKEEPER}-{COMMIT}, built on {DATE}"));
    &TEXT
}

/// Name and version of this program, in addition to ZooKeeper's.
pub fn own_version() -> &'static str {
    static TEXT: LazyLock<String> = LazyLock::new(|| {
        let own = version::line();
        format!("zk-server {own} in the place of ZooKeeper {ZOOKEEPER}")
    });
    &TEXT
}

/// Version and date as `zkServer.sh version` prints them (Java: `VersionInfoMain`).
pub fn version_line() -> String {
    format!("{ZOOKEEPER} {DATE}")
}

/// Time that a start waits for the name service. Java's waits for as long as that takes.
const NAME_TIMEOUT: Duration = Duration::from_millis(500);

/// The canonical name of this machine, or its local host name if the lookup fails.
pub fn host_name() -> &'static str {
    static NAME: OnceLock<String> = OnceLock::new();

    NAME.get_or_init(|| {
        let (sender, receiver) = mpsc::channel();
        let thread = std::thread::Builder::new().name("names".to_owned());
        // The receiver is gone if the lookup took too long.
        let asked = thread.spawn(move || drop(sender.send(names::canonical_host_name())));
        let full = asked.and_then(|_| {
            let answer = receiver.recv_timeout(NAME_TIMEOUT);
            answer.map_err(std::io::Error::other)?
        });
        full.unwrap_or_else(|_| names::host_name())
    })
}

/// The user that this process runs as.
pub fn user_name() -> String {
    let user = User::from_uid(Uid::effective()).ok().flatten();
    user.map_or_else(|| "<NA>".to_owned(), |user| user.name)
}

/// Names and values in Java's order.
pub fn entries() -> Vec<(&'static str, String)> {
    let user = User::from_uid(Uid::effective()).ok().flatten();
    let system = nix::sys::utsname::uname().ok();
    let na = || "<NA>".to_owned();
    let dir = std::env::current_dir();
    let memory = Memory::read();
    let megabytes = |kilobytes: u64| format!("{}MB", kilobytes >> 10);
    let arch = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        arch => arch,
    };

    vec![
        ("zookeeper.version", full_version().to_owned()),
        ("host.name", host_name().to_owned()),
        ("java.version", na()),
        ("java.vendor", na()),
        ("java.home", na()),
        ("java.class.path", na()),
        ("java.library.path", na()),
        ("java.io.tmpdir", std::env::temp_dir().display().to_string()),
        ("java.compiler", na()),
        ("os.name", system.map_or_else(na, |s| s.sysname().to_string_lossy().into_owned())),
        ("os.arch", arch.to_owned()),
        ("os.version", system.map_or_else(na, |s| s.release().to_string_lossy().into_owned())),
        ("user.name", user_name()),
        ("user.home", user.as_ref().map_or_else(na, |user| user.dir.display().to_string())),
        ("user.dir", dir.map_or_else(|_| na(), |dir| dir.display().to_string())),
        ("os.memory.free", megabytes(memory.available)),
        ("os.memory.max", megabytes(memory.total)),
        ("os.memory.total", megabytes(memory.resident)),
        // The names of 3.10.
        ("jvm.memory.free", megabytes(memory.available)),
        ("jvm.memory.max", megabytes(memory.total)),
        ("jvm.memory.total", megabytes(memory.resident)),
    ]
}

/// Kilobytes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Memory {
    /// of the machine
    pub total: u64,
    /// of the machine, for programs
    pub available: u64,
    /// of this process
    pub resident: u64,
}

impl Memory {
    pub fn read() -> Self {
        let machine = MachineMemory::read().ok();
        let process = ProcessDir::own().status().ok();
        Self {
            total: machine.map_or(0, |machine| machine.total_bytes) / 1024,
            available: machine.and_then(|machine| machine.available_bytes).unwrap_or(0) / 1024,
            resident: process.and_then(|status| status.vmrss).unwrap_or(0),
        }
    }
}

/// Files that this process has open.
pub fn open_file_count() -> u64 {
    // Reading the folder opens one more.
    let count = ProcessDir::own().count_open_files().unwrap_or(0);
    (count as u64).saturating_sub(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_have_the_names_of_java() {
        let names: Vec<&str> = entries().iter().map(|(name, _)| *name).collect();
        assert_eq!(names.len(), 21);
        assert_eq!((names[0], names[17]), ("zookeeper.version", "os.memory.total"));
        let memory = Memory::read();
        assert!(memory.total > memory.resident && memory.resident > 0);
        assert!(full_version().starts_with(ZOOKEEPER));
        assert!(open_file_count() > 2);
    }
}
