//! Reads the facts of the machine that this program runs on: its configuration files, and what `/proc`, `/sys` and the disks
//! tell.
#![allow(
    clippy::disallowed_methods,
    reason = "reads the configuration and the system of this machine"
)]

use std::net::ToSocketAddrs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use proto::properties::Properties;
use service_common::port_holder;

use super::checks::is_elsewhere;
use super::facts::{ConfigFile, Folder, Kind, Machine, Server, TakenPort, is_secret};
use crate::Failure;

/// Files whose owners are compared: deeper ones were made by the same server.
const MAX_COMPARED_FILES: usize = 10_000;

/// Bits of a Raspberry Pi's `get_throttled`: too low a voltage now, and since the start.
const LOW_VOLTAGE: u64 = 0x1_0001;

/// The configuration of the installation that this program belongs to.
pub(crate) fn installed() -> Vec<String> {
    let program = std::env::current_exe().and_then(|path| path.canonicalize());
    let Ok(program) = program else {
        return Vec::new();
    };
    let kafka = program.ancestors().nth(2).map(Path::to_owned);
    let Some(kafka) = kafka else {
        return Vec::new();
    };
    let zookeeper = kafka.with_file_name("zookeeper");
    let files = [
        zookeeper.join("conf/zoo.cfg"),
        kafka.join("config/server.properties"),
    ];
    let files = files.iter().filter(|file| file.exists());
    files.map(|file| file.display().to_string()).collect()
}

fn read(path: &str) -> Result<Properties, Failure> {
    let text = std::fs::read(path).map_err(|error| Failure(format!("{path}: {error}")))?;
    Properties::parse(path, &text).map_err(|error| Failure(error.to_string()))
}

/// A `zoo.cfg`, `server.properties` or `myid`, by its name and its keys.
pub(crate) fn config_file(path: &str) -> Result<ConfigFile, Failure> {
    if Path::new(path)
        .file_name()
        .is_some_and(|name| name == "myid")
    {
        let id = std::fs::read_to_string(path);
        let id = id.map_err(|error| Failure(format!("{path}: {error}")))?;
        let mut properties = Properties::new(path);
        properties.set("myid".to_owned(), id.trim().to_owned(), 1);
        return Ok(ConfigFile::new(Kind::MyId, path, &properties));
    }
    let mut properties = read(path)?;
    let has = |key: &str| properties.value(key).is_some();
    let kind = if has("dataDir") {
        Kind::ZooKeeper
    } else if ["zookeeper.connect", "broker.id", "log.dirs"]
        .iter()
        .any(|key| has(key))
    {
        Kind::Broker
    } else {
        return Err(Failure(format!(
            "{path} is neither a zoo.cfg (dataDir is missing) nor a server.properties (zookeeper.connect is missing)"
        )));
    };
    // members that were changed while the ensemble ran
    let dynamic = properties.trimmed("dynamicConfigFile").map(str::to_owned);
    if let Some(members) = dynamic.and_then(|file| read(&file).ok()) {
        for member in members.iter() {
            properties.set(member.key.clone(), member.value.clone(), 0);
        }
    }
    Ok(ConfigFile::new(kind, path, &properties))
}

/// Reads this machine and the servers with these files.
pub(super) fn look(paths: &[String]) -> Result<Machine, Failure> {
    let mut machine = Machine {
        name: service_common::names::host_name(),
        ..Machine::default()
    };
    for path in paths {
        let mut file = config_file(path)?;
        file.refusal = refusal(&file).map(without_secret);
        let server = server_of(&file);
        if server.is_none() {
            machine.taken_ports.extend(taken_ports(&file));
        }
        machine.servers.extend(server);
        for (key, folder) in file.data_folders() {
            if key == "dataDir" {
                let myid = Path::new(&folder).join("myid").display().to_string();
                machine.files.extend(config_file(&myid).ok());
            }
            machine.folders.extend(folder_at(&folder));
        }
        machine.unknown_hosts.extend(unknown_hosts(&file));
        machine.files.push(file);
    }
    machine.unknown_hosts.sort();
    machine.unknown_hosts.dedup();
    let root = Path::new("/");
    machine.disk_errors = disk_errors(root);
    machine.oom_kills = oom_kills(root);
    machine.low_voltage = low_voltage(root);
    Ok(machine)
}

/// A message may quote the value that is wrong.
fn without_secret(message: String) -> String {
    match is_secret(&message) {
        true => "no server starts with this file, because of a key with a secret value".into(),
        false => message,
    }
}

/// Why a server does not start with this file.
fn refusal(file: &ConfigFile) -> Option<String> {
    let server = match file.kind {
        Kind::Broker => "broker",
        Kind::ZooKeeper | Kind::MyId => "zk-server",
    };
    let server = std::env::current_exe().ok()?.with_file_name(server);
    let checked = Command::new(server)
        .arg("--check")
        .arg(&file.path)
        .output()
        .ok()?;
    if checked.status.success() {
        return None;
    }
    let error = String::from_utf8_lossy(&checked.stderr).trim().to_owned();
    Some(error).filter(|error| !error.is_empty())
}

/// The process that was started with this file.
fn server_of(file: &ConfigFile) -> Option<Server> {
    let wanted = Path::new(&file.path).canonicalize().ok()?;
    let processes = std::fs::read_dir("/proc").ok()?.flatten();
    let pids = processes.filter_map(|entry| entry.file_name().to_str()?.parse::<u32>().ok());
    let mut servers = pids.filter_map(|pid| {
        let folder = PathBuf::from(format!("/proc/{pid}"));
        let name = std::fs::read_to_string(folder.join("comm")).ok()?;
        let name = name.trim().to_owned();
        if !["broker", "zk-server", "java"].contains(&name.as_str()) {
            return None;
        }
        let command = std::fs::read_to_string(folder.join("cmdline")).ok()?;
        let mut arguments = command.split('\0').filter(|argument| !argument.is_empty());
        let has_file =
            arguments.any(|one| Path::new(one).canonicalize().is_ok_and(|p| p == wanted));
        has_file.then(|| Server {
            name,
            pid,
            swapped_kb: line_of(&folder.join("status"), "VmSwap:").unwrap_or(0),
            open_file_limit: line_of(&folder.join("limits"), "Max open files").unwrap_or(u64::MAX),
        })
    });
    servers.next()
}

/// The first number behind the name of a line.
fn line_of(path: &Path, name: &str) -> Option<u64> {
    let text = std::fs::read_to_string(path).ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix(name))?;
    line.split_whitespace().next()?.parse().ok()
}

/// Ports of a server that does not run, where others listen.
fn taken_ports(file: &ConfigFile) -> Vec<TakenPort> {
    let mut ports: Vec<(&str, Option<u16>)> = Vec::new();
    match file.kind {
        Kind::ZooKeeper => {
            let port = |key, default| match file.value(key) {
                Some(value) => value.parse().ok(),
                None => default,
            };
            ports.push(("clientPort", port("clientPort", None)));
            if file.value("admin.enableServer") != Some("false") {
                ports.push(("admin.serverPort", port("admin.serverPort", Some(8080))));
            }
        }
        Kind::Broker => {
            let listeners = file.value("listeners").unwrap_or("PLAINTEXT://:9092");
            let port = |listener: &str| listener.rsplit_once(':')?.1.trim().parse().ok();
            ports.extend(listeners.split(',').map(|one| ("listeners", port(one))));
        }
        Kind::MyId => {}
    }
    let taken = ports.into_iter().filter_map(|(key, port)| {
        let port = port.filter(|port| *port > 0 && port_holder::is_listened(*port))?;
        let holder =
            port_holder::of_port(port).unwrap_or_else(|| "a process of another user".into());
        Some(TakenPort {
            port,
            key: key.to_owned(),
            file: file.path.clone(),
            holder,
        })
    });
    taken.collect()
}

fn folder_at(path: &str) -> Option<Folder> {
    let folder = Path::new(path);
    let existing = folder.ancestors().find(|parent| parent.exists())?;
    let volume = rustix::fs::statvfs(existing).ok()?;
    let bytes = |blocks: u64| blocks.saturating_mul(volume.f_frsize);
    Some(Folder {
        path: path.to_owned(),
        total_bytes: bytes(volume.f_blocks),
        free_bytes: bytes(volume.f_bavail),
        is_volatile: service_common::folders::is_tmpfs(folder) || folder.starts_with("/tmp"),
        foreign: foreign_files(folder),
    })
}

/// Files in a data folder, and in its folders, that belong to another user than the folder.
fn foreign_files(folder: &Path) -> Option<(usize, String)> {
    let owner = folder.metadata().ok()?.uid();
    let list = |folder: &Path| {
        let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
        entries.map(|entry| entry.path()).collect::<Vec<_>>()
    };
    let upper = list(folder);
    let lower = upper
        .iter()
        .filter(|path| path.is_dir())
        .flat_map(|path| list(path));
    let all = upper.iter().cloned().chain(lower).take(MAX_COMPARED_FILES);
    let is_foreign = |path: &PathBuf| {
        path.symlink_metadata()
            .is_ok_and(|found| found.uid() != owner)
    };
    let foreign: Vec<PathBuf> = all.filter(is_foreign).collect();
    let first = foreign.first()?.display().to_string();
    Some((foreign.len(), first))
}

fn unknown_hosts(file: &ConfigFile) -> Vec<String> {
    let mut hosts = file.voters();
    let connect = file.value("zookeeper.connect").unwrap_or_default();
    let connect = connect.split('/').next().unwrap_or_default();
    let addresses = connect
        .split(',')
        .map(str::trim)
        .filter(|one| !one.is_empty());
    hosts.extend(addresses.map(|one| {
        one.rsplit_once(':')
            .map_or(one, |(host, _)| host)
            .to_owned()
    }));
    let is_unknown = |host: &String| {
        let name = host.trim_start_matches('[').trim_end_matches(']');
        is_elsewhere(host) && (name, 0).to_socket_addrs().is_err()
    };
    hosts.retain(is_unknown);
    hosts
}

fn disk_errors(root: &Path) -> Vec<(String, u64)> {
    let disks = std::fs::read_dir(root.join("sys/fs/ext4")).into_iter();
    let counts = disks.flatten().flatten().filter_map(|disk| {
        let count = std::fs::read_to_string(disk.path().join("errors_count")).ok()?;
        let count = count.trim().parse().ok().filter(|count| *count > 0)?;
        Some((disk.file_name().to_string_lossy().into_owned(), count))
    });
    counts.collect()
}

fn oom_kills(root: &Path) -> u64 {
    line_of(&root.join("proc/vmstat"), "oom_kill ").unwrap_or(0)
}

fn low_voltage(root: &Path) -> bool {
    let path = root.join("sys/devices/platform/soc/soc:firmware/get_throttled");
    let flags = std::fs::read_to_string(path).unwrap_or_default();
    u64::from_str_radix(flags.trim(), 16).is_ok_and(|flags| flags & LOW_VOLTAGE != 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn system_files_are_read() {
        let dir = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| {
            let path = dir.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        };
        assert!(!low_voltage(dir.path()) && disk_errors(dir.path()).is_empty());
        write("sys/fs/ext4/mmcblk0p2/errors_count", "3\n");
        write("sys/fs/ext4/sda1/errors_count", "0\n");
        write("sys/fs/ext4/features/x", "");
        write("proc/vmstat", "nr_free_pages 7\noom_kill 2\n");
        write(
            "sys/devices/platform/soc/soc:firmware/get_throttled",
            "50000\n",
        );
        assert_eq!(disk_errors(dir.path()), [("mmcblk0p2".to_owned(), 3)]);
        assert_eq!(oom_kills(dir.path()), 2);
        assert!(low_voltage(dir.path()));
        write(
            "sys/devices/platform/soc/soc:firmware/get_throttled",
            "20000\n",
        );
        assert!(!low_voltage(dir.path()));
    }

    #[test]
    fn folder_on_disk_is_described_and_passwords_stay_out() {
        let dir = tempfile::tempdir_in(env!("CARGO_MANIFEST_DIR")).unwrap();
        let folder = folder_at(dir.path().to_str().unwrap()).unwrap();
        assert!(folder.total_bytes >= folder.free_bytes && folder.total_bytes > 0);
        assert_eq!(folder.foreign, None);
        let path = dir.path().join("server.properties");
        std::fs::write(&path, "broker.id=1\nssl.key.password=geheim\n").unwrap();
        let file = config_file(path.to_str().unwrap()).unwrap();
        assert_eq!(file.kind, Kind::Broker);
        assert_eq!(file.value("ssl.key.password"), Some("[hidden]"));
        std::fs::write(&path, "a=b\n").unwrap();
        assert!(config_file(path.to_str().unwrap()).is_err());
    }
}
