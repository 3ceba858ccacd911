//! Reads the facts of the machine that this program runs on: its configuration files, and what `/proc`, `/sys` and the disks
//! tell.
#![allow(
    clippy::disallowed_methods,
    reason = "reads the configuration and the system of this machine"
)]

use std::collections::BTreeSet;
use std::net::{IpAddr, ToSocketAddrs};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use proto::host_port::{HostPort, is_wildcard, strip_brackets};
use proto::quorum::PortKind;
use proto_runtime::net::port_holder::{self, Holder};
use proto_runtime::process::clock::now_ms;
use proto_runtime::process::proc::{self, ProcessDir};
use proto_runtime::process::runner::{Runner, Service};
use proto_security::notes::{FAILED_LOGINS, KEPT_CERTIFICATES};
use proto_security::secrets::{HIDDEN, shown_value};

use super::facts::{
    ConfigFile, Ensemble, Folder, Kind, MAX_BUFFER_OPTION, Machine, PROTECTED_ROOTS, Server,
    TakenPort, ZOOKEEPER_MIN_FREE, is_local,
};
use super::harmless::is_known_key;
use super::service_user::ServiceUser;
use super::{KafkaSupport, certificates, kernel, server_check, storage, unused, zookeeper};
use crate::scrub::{Damage, Report};
use crate::tool::config_file::{DEFAULT_LOG_DIR, read_properties, read_with_overrides};
use crate::tool::process::ServerProcess;
use crate::tool::{Error, QUORUM_FOLDER};

/// Files whose owners are compared: deeper ones were made by the same server.
const MAX_COMPARED_FILES: usize = 10_000;

/// Reads a configuration file without its unknown keys.
pub fn read_config_file(path: &str, kafka: Option<&dyn KafkaSupport>) -> Result<ConfigFile, Error> {
    keep_known_keys(ConfigFile::read(path)?, kafka)
}

fn keep_known_keys(
    mut file: ConfigFile,
    kafka: Option<&dyn KafkaSupport>,
) -> Result<ConfigFile, Error> {
    let kind = file.kind;
    if kind == Kind::Broker && kafka.is_none() {
        return Err(Error::NeedsKafka(file.path));
    }
    file.entries.retain(|(key, ..)| is_known_key(kind, key, kafka));
    Ok(file)
}

/// Reads this machine, and asks ZooKeeper as these files name it.
pub(super) async fn inspect(
    paths: &[String],
    skips_unused: bool,
    kafka: Option<&dyn KafkaSupport>,
) -> Result<Machine, Error> {
    let root = Path::new("/");
    let (oom_kills, unnamed_oom_kills) = kernel::classify_kills(oom_kills(root));
    let mut machine = Machine {
        name: proto_runtime::net::names::host_name(),
        version: proto_runtime::version::line().to_owned(),
        installed_ms_ago: installed_ms_ago().unwrap_or(0),
        disk_errors: disk_errors(root),
        oom_kills,
        unnamed_oom_kills,
        failed_post: crate::findings::notifications::read_failure(),
        low_voltage: kernel::had_low_voltage(root, kernel::search_log),
        last_backup: crate::findings::backups::LastBackup::read(),
        link_mbits: storage::link_mbits(root),
        units: installed_units(root),
        ..Machine::default()
    };

    for path in paths {
        let server = ServerProcess::with_file(path);
        let mut file = keep_known_keys(ConfigFile::read_for(path, server.as_ref())?, kafka)?;
        if skips_unused && server.is_none() && unused::is_unused(&file, paths, &machine.ensemble) {
            continue;
        }

        let user = ServiceUser::find(&file, server.as_ref());
        let is_unprivileged = user.as_ref().is_some_and(ServiceUser::is_other);
        machine.is_unprivileged |= is_unprivileged;
        machine.doubtful.extend(server_check::check_local(
            &mut file,
            server.as_ref(),
            is_unprivileged,
        ));
        add_broker_data(&mut file, server.as_ref().map(|server| server.pid));

        if let Some(server) = &server {
            add_options(&mut file, server);
            machine.servers.push(describe_server(server));
            let folders = file.data_folders().into_iter().map(|(_, path)| PathBuf::from(path));
            for folder in folders.chain(file.quorum_dir()) {
                machine.kept_certificates.extend(KEPT_CERTIFICATES.read(&folder));
                machine.failed_logins.extend(FAILED_LOGINS.read(&folder));
            }
        }

        // The folders have the server's id, on which its client port depends.
        add_folders(&mut machine, &file);
        if server.is_none() {
            let own_id = machine.server_id(&file);
            machine.taken_ports.extend(taken_ports(&file, own_id));
        }

        add_hosts(&mut machine, &file);
        let with_secrets = read_with_overrides(path, server.as_ref())?;
        let mut stores = Vec::new();
        match (file.kind, kafka) {
            (Kind::ZooKeeper, _) => {
                if let Some(server) = &server {
                    let id = machine.server_id(&file);
                    machine
                        .limited_clients
                        .extend(kernel::find_limited_clients(&file, id, server.pid));
                }

                stores.extend(certificates::all_zookeeper_stores(&with_secrets));
                if machine.ensemble.members.is_empty() {
                    machine.ensemble =
                        zookeeper::inspect_ensemble(&file, paths, &with_secrets, kafka).await;
                }
            }
            (Kind::Broker, Some(kafka)) => {
                stores = kafka.stores(&with_secrets);
                machine.set_aside.extend(kafka.read_set_aside(&file));
                machine.strays.extend(kafka.read_strays(&file));

                let quorum = kafka.read_quorum(&mut file, &with_secrets);
                if let (Some(quorum), true) = (&quorum, machine.ensemble.members.is_empty()) {
                    machine.ensemble = zookeeper::inspect_quorum(quorum).await;
                }
                if machine.deletions.is_empty() {
                    machine.deletions = kafka.read_deletions(&file, quorum).await;
                }
                if machine.missing_user.is_none() {
                    machine.missing_user = kafka.find_missing_user(&file, &with_secrets).await;
                }
            }
            _ => {}
        }

        machine.certificates.extend(certificates::read(&stores));
        machine
            .unreadable
            .extend(user.iter().flat_map(|user| user.find_unreadable(&file, &stores)));
        machine.files.push(file);
    }

    machine.unknown_hosts.sort();
    machine.unknown_hosts.dedup();
    Ok(machine)
}

/// Asks the servers of the first `zoo.cfg` among these files.
pub(super) async fn ask_ensemble(
    files: &[ConfigFile],
    kafka: &dyn KafkaSupport,
) -> Option<Ensemble> {
    let file = files.iter().find(|file| file.kind == Kind::ZooKeeper)?;
    let server = ServerProcess::with_file(&file.path);
    let with_secrets = read_with_overrides(&file.path, server.as_ref()).ok()?;

    let configs = files.iter().filter(|file| file.kind != Kind::MyId);
    let paths = Vec::from_iter(configs.map(|file| file.path.clone()));
    Some(zookeeper::inspect_ensemble(file, &paths, &with_secrets, Some(kafka)).await)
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
            let opened = std::fs::File::open(&myid);
            machine.is_myid_private |=
                opened.is_err_and(|error| error.kind() == std::io::ErrorKind::PermissionDenied);
        }

        if let Some(folder) = &mut folder {
            // A container that runs as root can write all files, whichever user the image gives the folder.
            let is_root = |one: &ServerProcess| {
                one.user == 0 && Runner::of_process(one.pid) == Runner::Container
            };
            if ServerProcess::with_file(&file.path).as_ref().is_some_and(is_root) {
                folder.foreign = None;
            }

            let voter_dir = file.quorum_dir().filter(|dir| dir.parent() == Some(path));
            let path = voter_dir.as_deref().unwrap_or(path);
            folder.has_voter = voter_dir.is_some();
            folder.snapshot_bytes = storage::snapshot_bytes(path);
            folder.dropped_znodes = storage::dropped_znodes(path);
            folder.refusal = crate::refused_data::read(path);

            // A broker answers for its own folders, because its file does not list the damage.
            if key == "dataDir" || folder.has_voter {
                folder.scrub = Report::read(path).or_else(|| report_missing_folder(file, path));
            }
            if key == log_key || folder.has_voter {
                folder.sync_ms = storage::sync_ms(path);
            }
        }
        machine.folders.extend(folder);
    }
}

/// Returns the report that a running server cannot write, because its `dataDir` is gone.
fn report_missing_folder(file: &ConfigFile, folder: &Path) -> Option<Report> {
    // An edited file may name the folder of the next start.
    let server = ServerProcess::with_file(&file.path)?;
    if server.is_older_than(Path::new(&file.path))? {
        return None;
    }

    let name = folder.to_str().filter(|name| !name.contains(HIDDEN) && !name.contains("${"))?;
    let seen_by_server = ProcessDir::of(server.pid).resolve_in_root(&server.folder?.join(folder));
    let is_missing = !seen_by_server.try_exists().ok()?;

    // A server that still waits for its address has not opened a folder.
    let is_data = |path: PathBuf| {
        ["version-2", QUORUM_FOLDER].iter().any(|part| path.to_string_lossy().contains(part))
    };
    let is_lost = is_missing && open_files(server.pid).any(is_data);
    is_lost.then(|| Report {
        damage: vec![Damage::of_lost_files(name, now_ms())],
        ..Report::default()
    })
}

fn open_files(pid: u32) -> impl Iterator<Item = PathBuf> {
    ProcessDir::of(pid).open_files().into_iter().flatten()
}

/// Adds the Java options of a running ZooKeeper server that checks read. Lines of the file count more.
fn add_options(file: &mut ConfigFile, server: &ServerProcess) {
    if file.kind != Kind::ZooKeeper {
        return;
    }

    let variables = server.environment();
    let values = server_check::option_variables().into_iter().filter_map(|name| {
        let (_, value) = variables.iter().find(|(known, _)| known == name)?;
        Some(value.split_whitespace())
    });
    let arguments = server.line.properties.iter().map(String::as_str);
    let options = values.flatten().chain(arguments).filter_map(|word| {
        let (name, value) = word.split_once('=')?;
        let key = name.strip_prefix("-Dzookeeper.").unwrap_or(name);
        let is_read = [MAX_BUFFER_OPTION, ZOOKEEPER_MIN_FREE, PROTECTED_ROOTS, "forceSync"]
            .contains(&key)
            || key.starts_with("admin.");
        (is_read && is_known_key(file.kind, key, None))
            .then(|| (key.to_owned(), value.to_owned(), 0))
    });
    let mut entries: Vec<_> = options.collect();
    entries.append(&mut file.entries);
    file.entries = entries;
}

/// Adds the ids in a broker's folders, and the folders that the running broker has locked and the file does not name.
fn add_broker_data(file: &mut ConfigFile, pid: Option<u32>) {
    if file.kind != Kind::Broker {
        return;
    }

    let folders = file.data_folders();
    if folders.iter().any(|(_, path)| path.contains("${")) {
        return;
    }

    let mut named = Vec::new();
    for (_, path) in &folders {
        let folder = Path::new(path);
        let meta = read_properties(&folder.join("meta.properties").display().to_string()).ok();
        let id: Option<i64> = meta.and_then(|meta| meta.trimmed_value("broker.id")?.parse().ok());
        // A node has `folder_refusal` instead.
        if !file.is_node() {
            file.stored_ids.extend(id.map(|id| (path.clone(), id)));
        }
        named.extend(folder.canonicalize().ok());
    }

    if folders.is_empty() {
        named.extend(Path::new(DEFAULT_LOG_DIR).canonicalize().ok());
    }

    let locked = pid.map(locked_folders).unwrap_or_default();
    let omitted = locked.iter().filter(|folder| !named.contains(folder));
    // A path that has a secret in it is known only as it is shown.
    let shown = omitted.map(|folder| shown_value("log.dirs", &folder.to_string_lossy()));
    file.omitted_dirs =
        shown.filter(|shown| folders.iter().all(|(_, path)| path != shown)).collect();
}

/// Returns the folders whose `.lock` a process has open. The folder of a voter counts as its metadata directory.
fn locked_folders(pid: u32) -> BTreeSet<PathBuf> {
    let locks = open_files(pid).filter(|path| path.ends_with(".lock"));
    let folder_of = |lock: PathBuf| {
        let mut folders = lock.ancestors().skip(1);
        folders.find(|folder| !folder.ends_with(QUORUM_FOLDER)).map(Path::to_owned)
    };
    locks.filter_map(folder_of).collect()
}

fn describe_server(server: &ServerProcess) -> Server {
    let process = ProcessDir::of(server.pid);
    let runner = Runner::of_process(server.pid);
    Server {
        name: server.name.clone(),
        pid: server.pid,
        swapped_kb: process.status().ok().and_then(|status| status.vmswap).unwrap_or(0),
        open_file_limit: process.open_file_limit().unwrap_or(u64::MAX),
        is_replaced: server.name != "java"
            && server.program.to_string_lossy().ends_with(" (deleted)"),
        is_container: runner == Runner::Container,
        unit: match runner {
            Runner::Systemd(unit) => Some(unit),
            _ => None,
        },
    }
}

/// Returns the services that have a unit, on a machine that systemd runs.
fn installed_units(root: &Path) -> Vec<String> {
    let installed = Service::ALL.into_iter().filter(|one| one.has_unit(root));
    installed.map(|one| one.unit().to_owned()).collect()
}

/// Returns the time by which the last change in a folder is ahead of the clock. It is negative on a sound machine.
fn changed_ahead_ms(folder: &Path) -> Option<i64> {
    let entries = std::fs::read_dir(folder).ok()?.flatten().take(MAX_COMPARED_FILES);
    let newest = entries.filter_map(|entry| Some(entry.metadata().ok()?.mtime())).max()?;
    Some(newest.saturating_mul(1000).saturating_sub(now_ms()))
}

/// Ports of a server that does not run, where others listen.
fn taken_ports(file: &ConfigFile, own_id: Option<i64>) -> Vec<TakenPort> {
    let mut ports: Vec<(&str, Option<u16>)> = Vec::new();
    match file.kind {
        Kind::ZooKeeper => {
            if let Some(address) = file.client_address(own_id, PortKind::Plain) {
                let key = if address.is_from_line { "server.N" } else { "clientPort" };
                ports.push((key, Some(address.port)));
            }
            if file.value("admin.enableServer") != Some("false") {
                let port = file.value("admin.serverPort").unwrap_or("8080");
                ports.push(("admin.serverPort", port.parse().ok()));
            }
        }
        Kind::Broker => {
            let listeners = file.value("listeners").unwrap_or("PLAINTEXT://:9092");
            let port = |listener: &str| HostPort::parse(listener.trim()).port?.trim().parse().ok();
            ports.extend(listeners.split(',').map(|one| ("listeners", port(one))));
        }
        Kind::MyId => {}
    }

    let taken = ports.into_iter().filter_map(|(key, port)| {
        let port = port.filter(|port| *port > 0 && port_holder::is_listened(*port))?;
        let holder = port_holder::find_holder(port)
            .unwrap_or_else(|| Holder::Unknown("a process of another user".into()));
        Some(TakenPort { port, key: key.to_owned(), file: file.path.clone(), holder })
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
            || folder.starts_with("/tmp")
                && !proto_runtime::process::folders::is_mounted_in_image(folder),
        foreign: folder.metadata().ok().and_then(|found| foreign_files(folder, found.uid())),
        card: storage::sd_card_daily_writes(Path::new("/"), existing.metadata().ok()?.dev()),
        changed_ahead_ms: changed_ahead_ms(folder),
        has_no_partitions: storage::has_no_partitions(folder),
        ..Folder::default()
    })
}

/// Whether the owner of a file is of no concern to a server, which only reads `myid`. Operators write it with `sudo`.
fn may_have_any_owner(path: &Path) -> bool {
    const READABLE_BY_ALL: u32 = 0o004;
    path.ends_with("myid") && path.metadata().is_ok_and(|found| found.mode() & READABLE_BY_ALL != 0)
}

/// Files in a data folder, and in its folders, that do not belong to `owner`.
fn foreign_files(folder: &Path, owner: u32) -> Option<(usize, String)> {
    let list = |folder: &Path| {
        let entries = std::fs::read_dir(folder).into_iter().flatten().flatten();
        entries.map(|entry| entry.path()).collect::<Vec<_>>()
    };

    // The root of each ext4 has this folder, which no server uses.
    let mut upper = list(folder);
    upper.retain(|path| !path.ends_with("lost+found"));
    let lower = upper.iter().filter(|path| path.is_dir()).flat_map(|path| list(path));
    let all = upper.iter().cloned().chain(lower).take(MAX_COMPARED_FILES);
    let is_foreign = |path: &PathBuf| {
        path.symlink_metadata().is_ok_and(|found| found.uid() != owner) && !may_have_any_owner(path)
    };
    let foreign: Vec<PathBuf> = all.filter(is_foreign).collect();
    let first = foreign.first()?.display().to_string();
    Some((foreign.len(), first))
}

/// Looks up the hosts that a file names.
fn add_hosts(machine: &mut Machine, file: &ConfigFile) {
    let mut hosts = file.voters();
    hosts.extend(file.listener_hosts());
    let connect = file.connect_string().unwrap_or_default();
    let connect = connect.split('/').next().unwrap_or_default();
    let addresses = connect.split(',').map(str::trim).filter(|one| !one.is_empty());
    hosts.extend(addresses.map(|one| HostPort::parse(one).host.to_owned()));

    for host in hosts {
        let name = strip_brackets(&host);
        if is_wildcard(name) || is_local(&host) {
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
    proc::count_oom_kills(&root.join("proc")).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn taken_client_port_is_found_in_the_key_and_in_the_own_line() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("zoo.cfg");

        for (line, expected) in [
            (format!("clientPort={port}"), Some("clientPort")),
            (format!("server.1=a:1:2;{port}"), Some("server.N")),
            (format!("server.2=a:1:2;{port}"), None),
        ] {
            std::fs::write(&path, format!("dataDir=/none\nadmin.enableServer=false\n{line}"))
                .unwrap();
            let file = ConfigFile::read(path.to_str().unwrap()).unwrap();
            let taken = taken_ports(&file, Some(1));
            assert_eq!(taken.first().map(|taken| taken.key.as_str()), expected, "{line}");
        }
    }

    #[test]
    fn system_files_are_read() {
        let dir = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| {
            let path = dir.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        };
        assert!(disk_errors(dir.path()).is_empty());
        write("sys/fs/ext4/mmcblk0p2/errors_count", "3\n");
        write("sys/fs/ext4/sda1/errors_count", "0\n");
        write("sys/fs/ext4/features/x", "");
        write("proc/vmstat", "nr_free_pages 7\noom_kill 2\n");
        assert_eq!(disk_errors(dir.path()), [("mmcblk0p2".to_owned(), 3)]);
        assert_eq!(oom_kills(dir.path()), 2);
        write("lib/systemd/system/kafka.service", "");
        assert!(installed_units(dir.path()).is_empty());
        write("run/systemd/system/x", "");
        assert_eq!(installed_units(dir.path()), ["kafka"]);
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
        assert_eq!(foreign_with("lost+found", 0o700), None);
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
