//! Reads the facts of the machine that this program runs on: its configuration files, and what `/proc`, `/sys` and the disks
//! tell.
#![allow(
    clippy::disallowed_methods,
    reason = "reads the configuration and the system of this machine"
)]

use std::net::{IpAddr, ToSocketAddrs};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use proto_runtime::net::listen::is_every_interface;
use proto_runtime::net::port_holder;
use proto_runtime::process::clock::now_ms;

use super::facts::{
    ConfigFile, Folder, Kind, MAX_BUFFER_OPTION, Machine, Server, TakenPort, ZOOKEEPER_MIN_FREE,
    is_local,
};
use super::harmless::is_known_key;
use super::{KafkaSupport, certificates, storage, zookeeper};
use crate::tool::Error;
use crate::tool::config_file::{DEFAULT_LOG_DIR, read_properties};

/// Files whose owners are compared: deeper ones were made by the same server.
const MAX_COMPARED_FILES: usize = 10_000;

/// Bits of a Raspberry Pi's `get_throttled`: too low a voltage now, and since the start.
const LOW_VOLTAGE: u64 = 0x1_0001;

/// Reads a configuration file without its unknown keys.
pub fn read_config_file(path: &str, kafka: Option<&dyn KafkaSupport>) -> Result<ConfigFile, Error> {
    let mut file = ConfigFile::read(path)?;
    let kind = file.kind;
    if kind == Kind::Broker && kafka.is_none() {
        return Err(Error::NeedsKafka(path.to_owned()));
    }
    file.entries
        .retain(|(key, ..)| is_known_key(kind, key, kafka));
    Ok(file)
}

/// Reads this machine, and asks ZooKeeper as these files name it.
pub(super) async fn inspect(
    paths: &[String],
    kafka: Option<&dyn KafkaSupport>,
) -> Result<Machine, Error> {
    let root = Path::new("/");
    let mut machine = Machine {
        name: proto_runtime::net::names::host_name(),
        version: proto_runtime::version::line().to_owned(),
        installed_ms_ago: installed_ms_ago().unwrap_or(0),
        disk_errors: disk_errors(root),
        oom_kills: oom_kills(root),
        low_voltage: had_low_voltage(root),
        link_mbits: storage::link_mbits(root),
        ..Machine::default()
    };
    for path in paths {
        let mut file = read_config_file(path, kafka)?;
        let server = find_server_process(&file);
        let pid = server.as_ref().map(|server| server.pid);
        if let Some(checked) = run_check(&file, pid) {
            file.refusal = startup_error(&checked);
            file.typos = typos(path, &String::from_utf8_lossy(&checked.stdout));
        }
        add_broker_data(&mut file, pid);
        match server {
            Some(server) => {
                add_options(&mut file, server.pid);
                machine.servers.push(server);
            }
            None => machine.taken_ports.extend(taken_ports(&file)),
        }
        add_folders(&mut machine, &file);
        add_hosts(&mut machine, &file);
        let with_secrets = read_properties(path)?;
        match (file.kind, kafka) {
            (Kind::ZooKeeper, _) => {
                let stores = certificates::all_zookeeper_stores(&with_secrets);
                machine.certificates.extend(certificates::read(&stores));
                if machine.ensemble.members.is_empty() {
                    machine.ensemble =
                        zookeeper::inspect_ensemble(&file, &with_secrets, kafka).await;
                }
            }
            (Kind::Broker, Some(kafka)) => {
                machine
                    .certificates
                    .extend(certificates::read(&kafka.stores(&with_secrets)));
                if machine.deletions.is_empty() {
                    machine.deletions = kafka.read_deletions(&file).await;
                }
            }
            _ => {}
        }
        machine.files.push(file);
    }
    machine.unknown_hosts.sort();
    machine.unknown_hosts.dedup();
    Ok(machine)
}

/// Packages keep the time of the build as the time of modification. The time of the last change of the inode is later.
fn installed_ms_ago() -> Option<i64> {
    let program = std::env::current_exe().ok()?.metadata().ok()?;
    Some(now_ms() - program.ctime() * 1000)
}

fn add_folders(machine: &mut Machine, file: &ConfigFile) {
    let log_key = match file.value("dataLogDir") {
        Some(_) => "dataLogDir",
        None => "dataDir",
    };
    for (key, path) in file.data_folders() {
        let mut folder = inspect_folder(&path);
        let path = Path::new(&path);
        if key == "dataDir" {
            let myid = path.join("myid").display().to_string();
            machine.files.extend(ConfigFile::read(&myid).ok());
        }
        if let Some(folder) = &mut folder {
            folder.snapshot_bytes = storage::snapshot_bytes(path);
            folder.sync_ms = (key == log_key).then(|| storage::sync_ms(path)).flatten();
        }
        machine.folders.extend(folder);
    }
}

fn read_process_file(pid: u32, name: &str) -> String {
    let bytes = std::fs::read(format!("/proc/{pid}/{name}")).unwrap_or_default();
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Returns the variables with Java options that a process was started with.
fn option_variables(pid: u32) -> Vec<(&'static str, String)> {
    let variables = read_process_file(pid, "environ");
    let find = |name: &'static str| {
        let mut all = variables.split('\0').filter_map(|one| one.split_once('='));
        Some((name, all.find(|(key, _)| *key == name)?.1.to_owned()))
    };
    let mut names = proto_runtime::process::java_options::kafka_variables();
    names.extend(["SERVER_JVMFLAGS", "JVMFLAGS"]);
    names.into_iter().filter_map(find).collect()
}

/// Adds the Java options of a running ZooKeeper server that checks read. Lines of the file count more.
fn add_options(file: &mut ConfigFile, pid: u32) {
    if file.kind != Kind::ZooKeeper {
        return;
    }
    let (variables, arguments) = (option_variables(pid), read_process_file(pid, "cmdline"));
    let words = variables
        .iter()
        .flat_map(|(_, value)| value.split_whitespace());
    let options = words.chain(arguments.split('\0')).filter_map(|word| {
        let (name, value) = word.split_once('=')?;
        let key = name.strip_prefix("-Dzookeeper.").unwrap_or(name);
        let is_read =
            [MAX_BUFFER_OPTION, ZOOKEEPER_MIN_FREE].contains(&key) || key.starts_with("admin.");
        (is_read && is_known_key(file.kind, key, None))
            .then(|| (key.to_owned(), value.to_owned(), 0))
    });
    let mut entries: Vec<_> = options.collect();
    entries.append(&mut file.entries);
    file.entries = entries;
}

/// Runs the server's `--check` on this file. `pid` is the process that runs with it.
fn run_check(file: &ConfigFile, pid: Option<u32>) -> Option<Output> {
    /// Reads the files next to zoo.cfg as zkServer.sh does.
    const WITH_ENV_FILES: &str = r#"for file in "$(dirname "$2")"/{zookeeper-env.sh,java.env}; do
        [ ! -r "$file" ] || . "$file" &> /dev/null; done; export SERVER_JVMFLAGS JVMFLAGS; exec "$0" "$@""#;
    let server = match file.kind {
        Kind::Broker => "broker",
        Kind::ZooKeeper | Kind::MyId => "zk-server",
    };
    let server = std::env::current_exe().ok()?.with_file_name(server);
    let mut check = Command::new(&server);
    if file.kind == Kind::ZooKeeper && server.exists() {
        check = Command::new("bash");
        check.args(["-c", WITH_ENV_FILES]).arg(server);
    }
    check
        .envs(pid.map(option_variables).unwrap_or_default())
        .arg("--check")
        .arg(&file.path)
        .output()
        .ok()
}

/// Why a server does not start, from the result of its `--check`.
fn startup_error(checked: &Output) -> Option<String> {
    if checked.status.success() {
        return None;
    }
    let error = String::from_utf8_lossy(&checked.stderr).trim().to_owned();
    Some(error).filter(|error| !error.is_empty())
}

/// Returns the warnings about misspelt keys in the output of `--check`, each with its line. They quote no value.
fn typos(path: &str, output: &str) -> Vec<(Option<u32>, String)> {
    const MARKS: [&str; 2] = ["has no effect: did you mean ", "has no effect: write "];
    let place = format!("{path}, line ");
    let warnings = output
        .lines()
        .filter_map(|line| line.strip_prefix("warning: "));
    let misspelt = warnings.filter(|text| MARKS.iter().any(|mark| text.contains(mark)));
    let split = |text: &str| match text
        .strip_prefix(&place)
        .and_then(|rest| rest.split_once(": "))
    {
        Some((line, sentence)) => (line.parse().ok(), sentence.to_owned()),
        None => (None, text.to_owned()),
    };
    misspelt.map(split).collect()
}

/// Adds the ids in a broker's folders, and the folders that the running broker has locked and the file does not name.
fn add_broker_data(file: &mut ConfigFile, pid: Option<u32>) {
    if file.kind != Kind::Broker {
        return;
    }
    let arguments = pid
        .map(|pid| read_process_file(pid, "cmdline"))
        .unwrap_or_default();
    let is_overridden = |key: &&str| arguments.contains(&format!("{key}="));
    let folders = file.data_folders();
    let has_variable = folders.iter().any(|(_, path)| path.contains("${"));
    if has_variable
        || ["broker.id", "log.dirs", "log.dir"]
            .iter()
            .any(is_overridden)
    {
        return;
    }
    let start = pid
        .map(|pid| PathBuf::from(format!("/proc/{pid}/cwd")))
        .unwrap_or_default();
    let mut named = Vec::new();
    for (_, path) in &folders {
        let folder = start.join(path);
        let meta = read_properties(&folder.join("meta.properties").display().to_string()).ok();
        let id: Option<i64> = meta.and_then(|meta| meta.trimmed_value("broker.id")?.parse().ok());
        file.stored_ids.extend(id.map(|id| (path.clone(), id)));
        named.extend(folder.canonicalize().ok());
    }
    if folders.is_empty() {
        named.extend(Path::new(DEFAULT_LOG_DIR).canonicalize().ok());
    }
    let locked = pid.map(locked_folders).unwrap_or_default();
    let omitted = locked.iter().filter(|folder| !named.contains(folder));
    file.omitted_dirs = omitted.map(|folder| folder.display().to_string()).collect();
}

/// Returns the folders whose `.lock` a process has open.
fn locked_folders(pid: u32) -> Vec<PathBuf> {
    let open = std::fs::read_dir(format!("/proc/{pid}/fd"))
        .into_iter()
        .flatten()
        .flatten();
    let files = open.filter_map(|entry| std::fs::read_link(entry.path()).ok());
    let locks = files.filter(|path| path.ends_with(".lock"));
    locks
        .filter_map(|lock| lock.parent().map(Path::to_owned))
        .collect()
}

/// The process that was started with this file.
fn find_server_process(file: &ConfigFile) -> Option<Server> {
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
        // `zk-server` also runs ZooKeeper's tools, this one included, each under a name of its own.
        let started_as = Path::new(arguments.next()?).file_name()?.to_string_lossy();
        if started_as.starts_with("zk-") && started_as != "zk-server" {
            return None;
        }
        let has_file =
            arguments.any(|one| Path::new(one).canonicalize().is_ok_and(|p| p == wanted));
        let program = std::fs::read_link(folder.join("exe")).unwrap_or_default();
        has_file.then(|| Server {
            is_replaced: name != "java" && program.to_string_lossy().ends_with(" (deleted)"),
            name,
            pid,
            swapped_kb: read_number_after(&folder.join("status"), "VmSwap:").unwrap_or(0),
            open_file_limit: read_number_after(&folder.join("limits"), "Max open files")
                .unwrap_or(u64::MAX),
        })
    });
    servers.next()
}

/// The first number behind the name of a line.
fn read_number_after(path: &Path, name: &str) -> Option<u64> {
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
            port_holder::find_holder(port).unwrap_or_else(|| "a process of another user".into());
        Some(TakenPort {
            port,
            key: key.to_owned(),
            file: file.path.clone(),
            holder,
        })
    });
    taken.collect()
}

fn inspect_folder(path: &str) -> Option<Folder> {
    let folder = Path::new(path);
    let existing = folder.ancestors().find(|parent| parent.exists())?;
    let volume = proto_runtime::process::disk_space::Volume::read(existing).ok()?;
    Some(Folder {
        path: path.to_owned(),
        total_bytes: volume.total_bytes,
        free_bytes: volume.free_bytes,
        free_inodes: volume.free_inodes,
        is_volatile: proto_runtime::process::folders::is_tmpfs(folder)
            || folder.starts_with("/tmp"),
        foreign: folder
            .metadata()
            .ok()
            .and_then(|found| foreign_files(folder, found.uid())),
        card: storage::sd_card_daily_writes(Path::new("/"), existing.metadata().ok()?.dev()),
        ..Folder::default()
    })
}

/// Whether the owner of a file is of no concern to a server, which only reads `myid`. Operators write it with `sudo`.
fn may_have_any_owner(path: &Path) -> bool {
    const READABLE_BY_ALL: u32 = 0o004;
    path.ends_with("myid")
        && path
            .metadata()
            .is_ok_and(|found| found.mode() & READABLE_BY_ALL != 0)
}

/// Files in a data folder, and in its folders, that do not belong to `owner`.
fn foreign_files(folder: &Path, owner: u32) -> Option<(usize, String)> {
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
            && !may_have_any_owner(path)
    };
    let foreign: Vec<PathBuf> = all.filter(is_foreign).collect();
    let first = foreign.first()?.display().to_string();
    Some((foreign.len(), first))
}

/// Looks up the hosts that a file names.
fn add_hosts(machine: &mut Machine, file: &ConfigFile) {
    let mut hosts = file.voters();
    hosts.extend(file.listener_hosts());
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
    for host in hosts {
        let name = host.trim_start_matches('[').trim_end_matches(']');
        if name.is_empty() || is_every_interface(name) || is_local(&host) {
            continue;
        }
        match (name, 0).to_socket_addrs() {
            Ok(found) => {
                let mut addresses: Vec<IpAddr> = found.map(|address| address.ip()).collect();
                addresses.sort_by_key(IpAddr::is_ipv6);
                machine.addresses.insert(host, addresses);
            }
            Err(_) => machine.unknown_hosts.push(host),
        }
    }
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
    read_number_after(&root.join("proc/vmstat"), "oom_kill ").unwrap_or(0)
}

fn had_low_voltage(root: &Path) -> bool {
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
        assert!(!had_low_voltage(dir.path()) && disk_errors(dir.path()).is_empty());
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
        assert!(had_low_voltage(dir.path()));
        write(
            "sys/devices/platform/soc/soc:firmware/get_throttled",
            "20000\n",
        );
        assert!(!had_low_voltage(dir.path()));
    }

    #[test]
    fn myid_of_another_user_is_foreign_only_if_it_is_private() {
        use std::os::unix::fs::PermissionsExt;

        let dir = tempfile::tempdir().unwrap();
        let server = dir.path().metadata().unwrap().uid() + 1;
        let foreign_with = |name: &str, mode| {
            let path = dir.path().join(name);
            std::fs::write(&path, "1").unwrap();
            std::fs::set_permissions(&path, PermissionsExt::from_mode(mode)).unwrap();
            foreign_files(dir.path(), server).map(|(count, _)| count)
        };
        assert_eq!(foreign_with("myid", 0o600), Some(1));
        assert_eq!(foreign_with("myid", 0o644), None);
        assert_eq!(foreign_with("log.1", 0o644), Some(1));
    }

    #[test]
    fn folder_on_disk_is_described_and_passwords_stay_out() {
        let dir = tempfile::tempdir_in(env!("CARGO_MANIFEST_DIR")).unwrap();
        let folder = inspect_folder(dir.path().to_str().unwrap()).unwrap();
        assert!(folder.total_bytes >= folder.free_bytes && folder.total_bytes > 0);
        assert_eq!(folder.foreign, None);
        let path = dir.path().join("zoo.cfg");
        std::fs::write(&path, "dataDir=/a\nssl.keyStore.password=geheim\ngeheim\n").unwrap();
        let file = read_config_file(path.to_str().unwrap(), None).unwrap();
        assert_eq!((file.kind, file.entries.len()), (Kind::ZooKeeper, 2));
        assert_eq!(file.value("ssl.keyStore.password"), Some("[hidden]"));
        std::fs::write(&path, "a=b\n").unwrap();
        assert!(read_config_file(path.to_str().unwrap(), None).is_err());
    }
}
