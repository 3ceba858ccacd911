//! Reads the state of the machine that this program runs on. A file that cannot be read is an error, and never empty.
#![allow(clippy::disallowed_methods, reason = "a driver: reads files, processes and the clock")]

mod clients;
mod doctor;
mod hosts;
mod layout;
mod logs;
mod notifier;
mod peers;
mod processes;
mod repairs;
mod servers;
pub(crate) mod status;
mod stopped;
mod sudoers;
mod zookeeper;

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::net::ToSocketAddrs;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};
use std::{fs, thread};

use proto::host_port::HostPort;
use proto::java::properties::escape_value;
use proto_client::four_letter::Srvr;
use proto_runtime::process::proc::{BOOT_ID, ProcessDir};
use proto_status::cluster::State;
use proto_status::tool::deployment::RECORDS as STATE;

use crate::Failure;
use crate::facts::Service::{Kafka, ZooKeeper};
use crate::facts::{Facts, Listener, RestoreMark, Runs, SERVICES};
use crate::health::{Condition, Repairs};
use crate::plan::list_member_hosts;
use crate::settings::{Settings, is_loopback, is_wildcard, join_address};

pub(crate) use notifier::{run_round, send_test_message};
use servers::Found;
pub(crate) use servers::find_foreign_znodes;
pub(crate) use sudoers::find_administrators;

const MAX_FILE_BYTES: u64 = 4 << 20;
const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// Each question about repairs needs a login, which may be one at a KDC or an identity provider.
const REPAIR_POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The time in which a server that is only in an election finds its leader.
const ELECTION_WAIT_S: u64 = 3;

/// Returns `None` for a missing file. A service's user may have put a pipe or a device in its place.
pub(crate) fn read_file(path: &str) -> Result<Option<Vec<u8>>, Failure> {
    let mut bytes = Vec::new();
    let file = fs::File::options().read(true).custom_flags(nix::libc::O_NONBLOCK).open(path);
    match file.and_then(|file| file.take(MAX_FILE_BYTES).read_to_end(&mut bytes)) {
        Ok(length) if (length as u64) < MAX_FILE_BYTES => Ok(Some(bytes)),
        Ok(_) => Err(Failure::Unreadable(path.into(), io::ErrorKind::FileTooLarge.into())),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Failure::Unreadable(path.into(), error)),
    }
}

fn read_text(path: &str) -> Result<Option<String>, Failure> {
    let text = read_file(path)?.map(|bytes| String::from_utf8_lossy(&bytes).trim().to_owned());
    Ok(text.filter(|text| !text.is_empty()))
}

/// Returns the output of a command that succeeds.
fn output(program: &str, args: &[&str]) -> Result<String, Failure> {
    let failure = |error| Failure::Unreadable(format!("the output of {program}"), error);
    let done = Command::new(program).args(args).stdin(Stdio::null()).output().map_err(failure)?;
    if done.status.success() {
        Ok(String::from_utf8_lossy(&done.stdout).trim_end().to_owned())
    } else {
        Err(failure(io::Error::other(String::from_utf8_lossy(&done.stderr).trim())))
    }
}

fn is_same_file(one: impl AsRef<Path>, other: impl AsRef<Path>) -> bool {
    let identity = |path: &Path| fs::metadata(path).ok().map(|file| (file.dev(), file.ino()));
    identity(one.as_ref()).is_some_and(|own| Some(own) == identity(other.as_ref()))
}

/// The two servers of this machine.
pub(crate) struct Host {
    zookeeper: Found,
    kafka: Found,
}

impl Host {
    pub(crate) fn read() -> Result<Self, Failure> {
        let all = processes::find_servers()?;
        Ok(Self { zookeeper: Found::read(ZooKeeper, &all)?, kafka: Found::read(Kafka, &all)? })
    }

    /// Returns the facts that a condition needs.
    fn read_health(&self, condition: &Condition) -> Facts {
        let mode = self.ask_zookeeper().and_then(|answer| Srvr::parse(&answer).mode);
        let state = mode.as_deref().map_or(State::Unknown, State::from_mode);
        let is_serving = state.is_serving();
        let cluster = match condition {
            _ if !is_serving => None,
            Condition::Serving | Condition::InUnits => None,
            Condition::Registered | Condition::Unregistered => self.read_cluster(false),
            Condition::InSync { .. }
            | Condition::CaughtUp(_)
            | Condition::Leads(_)
            | Condition::Drained(_)
            | Condition::NeedsNoRepairFrom(_) => self.read_cluster(true),
        };

        let repairs = match condition {
            Condition::NeedsNoRepairFrom(_) => self.ask_repairs(cluster.as_ref()),
            _ => Repairs::NotAsked,
        };

        let zookeeper = self.zookeeper.server.clone();
        let kafka = self.kafka.server.clone();
        Facts {
            zookeeper,
            kafka,
            is_serving,
            is_leader: state == State::Leader,
            cluster,
            repairs,
            ..Facts::default()
        }
    }

    /// Returns lines of `SERVICE.NAME VALUE` for `scripts/deploy/machine/servers.sh`.
    pub(crate) fn shell_variables(&self) -> Result<Vec<String>, Failure> {
        let mut lines = Vec::new();
        for found in [&self.zookeeper, &self.kafka] {
            let server = &found.server;
            let process = found.process.as_ref();
            let mut add =
                |name: &str, value: &str| lines.push(format!("{}.{name} {value}", found.service));
            add("config", &server.layout.config);
            add("user", &server.layout.user);
            add("operator", server.layout.operator().unwrap_or_default());
            add("data", server.data.as_deref().unwrap_or_default());
            add("id", &server.stored_id.map(|id| id.to_string()).unwrap_or_default());
            add("pid", &process.map(|process| process.pid.to_string()).unwrap_or_default());
            add("unit", process.and_then(|process| process.unit.as_deref()).unwrap_or_default());
            add("exporter", &process.and_then(|one| one.exporter_option()).unwrap_or_default());
            add(
                "jar",
                &process.and_then(|one| one.apache_broker()).map(|one| one.jar).unwrap_or_default(),
            );
            let home = process.and_then(|one| one.find_apache_home()).unwrap_or_default();
            add("home", home.to_str().filter(|path| layout::is_plain(path)).unwrap_or_default());
            add("is_managed", if server.runs == Some(Runs::Unit) { "yes" } else { "" });
            found.folders.iter().for_each(|folder| add("folders", folder));
            process
                .iter()
                .flat_map(|process| process.java_variables())
                .for_each(|variable| add("variables", &variable));
            found.find_obstacles(self)?.iter().for_each(|obstacle| add("obstacles", obstacle));
        }

        let settings = &self.kafka.server.settings;
        let address = match settings.plain_listener() {
            Some(_) => settings.plain_address("localhost"),
            None => settings.tls_address("localhost"),
        };
        lines.push(format!("kafka.address {}", join_address(address)));
        Ok(lines)
    }

    /// Returns the settings of a client that uses the broker's own stores, if the broker has only TLS.
    pub(crate) fn client_lines(&self) -> Vec<String> {
        let settings = &self.kafka.server.settings;
        if settings.plain_listener().is_some()
            || !settings.has("security.inter.broker.protocol", "SSL")
        {
            return Vec::new();
        }
        list_store_lines(settings)
    }

    fn find_taken_ports(&self) -> Result<BTreeMap<u16, Listener>, Failure> {
        let sockets = output("ss", &["-Hltnp"])?;
        // A unit may have restarted its server since the first search.
        let now = Self::read()?;
        let own = [&self.zookeeper, &self.kafka, &now.zookeeper, &now.kafka]
            .map(|one| Some(one.process.as_ref()?.pid));
        let listeners = sockets.lines().filter_map(|line| {
            let port = HostPort::parse(line.split_whitespace().nth(3)?).port_number()?;
            let (program, rest) = line.split_once("((\"")?.1.split_once("\",pid=")?;
            let pid =
                rest.split(',').next()?.parse().ok().filter(|pid| !own.contains(&Some(*pid)))?;
            let is_quickstart = ProcessDir::of(pid)
                .read_link("exe")
                .ok()?
                .to_string_lossy()
                .contains("/target/quickstart/");
            Some((port, Listener { program: program.into(), pid, is_quickstart }))
        });
        Ok(listeners.collect())
    }

    fn measure_free_space(&self) -> BTreeMap<String, u64> {
        let folders = self.zookeeper.folders.iter().chain(&self.kafka.folders).map(String::as_str);
        let disks = folders.chain(["/opt", "/var/lib"]).filter_map(|folder| {
            let path = Path::new(folder).ancestors().find_map(|path| path.canonicalize().ok())?;
            let device = |path: &Path| fs::metadata(path).ok().map(|file| file.dev());
            let top = path.ancestors().take_while(|above| device(above) == device(&path)).last()?;
            let space = nix::sys::statvfs::statvfs(&path).ok()?;
            let bytes = u128::from(space.blocks_available()) * u128::from(space.fragment_size());
            Some((top.display().to_string(), u64::try_from(bytes >> 20).ok()?))
        });
        disks.collect()
    }
}

/// Returns the settings of a client that uses the stores of this broker.
fn list_store_lines(broker: &Settings) -> Vec<String> {
    let is_store = |key: &str| key.starts_with("ssl.key") || key.starts_with("ssl.trust");
    let stores = broker.0.iter().filter(|(key, _)| is_store(key));
    let lines = stores.map(|(key, value)| format!("{key}={}", escape_value(value)));
    lines.chain(["security.protocol=SSL".into()]).collect()
}

fn read_restore_mark() -> Result<Option<RestoreMark>, Failure> {
    let Some(id) = read_text(&format!("{STATE}/restore"))? else { return Ok(None) };

    let is_copied = read_text(&format!("{STATE}/restore.copied"))?.as_ref() == Some(&id);
    let has_started = read_text(&format!("{STATE}/zookeeper.started"))?.is_some();
    Ok(Some(RestoreMark { id, is_copied, has_started }))
}

/// Returns a name with its address.
fn resolve(name: &str) -> Option<(String, String)> {
    let address = (name, 0).to_socket_addrs().ok()?.min_by_key(|address| address.is_ipv6())?;
    Some((name.to_owned(), address.ip().to_string()))
}

pub(crate) fn gather_facts(names: &[&str]) -> Result<Facts, Failure> {
    let mut host = Host::read()?;
    if host.zookeeper.process.is_some() {
        wait_for(&Condition::Serving, ELECTION_WAIT_S)?;
    }
    host.zookeeper.read_details()?;
    host.kafka.read_details()?;
    let boot = read_text(BOOT_ID)?.unwrap_or_default();
    let mut facts = Facts {
        identity: format!("{boot} {}", ProcessDir::own().read_link("ns/net")?.display()),
        time_s: proto_runtime::process::clock::now_ms() / 1000,
        own_addresses: output("hostname", &["-I"])
            .unwrap_or_default()
            .split_whitespace()
            .map(Into::into)
            .collect(),
        resolved: names.iter().copied().filter_map(resolve).collect(),
        managed_hosts: hosts::read_managed_hosts(names)?,
        apache_broker: host.kafka.find_apache_broker()?,
        restore: read_restore_mark()?,
        notifier: notifier::read_config(),
        has_curl: output("curl", &["--version"]).is_ok(),
        has_sudo: sudoers::has_sudo(),
        administrators: find_administrators()?,
        taken_ports: host.find_taken_ports()?,
        free_mb: host.measure_free_space(),
        obstacles: [host.zookeeper.find_obstacles(&host)?, host.kafka.find_obstacles(&host)?]
            .concat(),
        cluster_id: host.kafka.read_stored("cluster.id")?,
        ..host.read_health(&Condition::InSync { gone: None, former: Vec::new() })
    };
    facts.repairs = host.ask_repairs(facts.cluster.as_ref());

    let mut ports = peers::CLIENT_PORTS.to_vec();
    if facts.zookeeper.settings.0.keys().filter(|key| key.starts_with("server.")).count() <= 1 {
        ports.extend(peers::MEMBER_PORTS);
    }
    let mut others = facts.resolved.clone();
    others.retain(|_, address| !is_loopback(address) && !facts.own_addresses.contains(address));
    facts.blocked_ports = peers::find_blocked_ports(&others, &ports);

    let mut aliases = list_member_hosts(&facts.zookeeper.settings);
    aliases.insert(facts.kafka.settings.tls_address("").0.to_owned());
    aliases.retain(|alias| !is_wildcard(alias) && !names.contains(&alias.as_str()));
    facts.resolved.extend(aliases.iter().filter_map(|alias| resolve(alias)));

    if facts.zookeeper.data.is_none() {
        let mut known = [host.zookeeper.folders.clone(), host.kafka.folders.clone()].concat();
        known.extend(SERVICES.map(|service| format!("/opt/{service}_data")));
        facts.stopped_server = stopped::find_stopped_server(&stopped::USUAL_FOLDERS, &known);
    }

    if names.len() == 1 && facts.zookeeper.data.is_none() && facts.zookeeper.runs.is_none() {
        facts.caller = peers::find_caller()?;
    }
    // A broker that has never run may have another path for its znodes than the cluster.
    if host.kafka.server.data.is_none() {
        facts.cluster = None;
    }
    Ok(facts)
}

/// Returns the reason why the condition does not hold after some seconds.
pub(crate) fn wait_for(condition: &Condition, seconds: u64) -> Result<Option<String>, Failure> {
    let start = Instant::now();
    let interval = match condition {
        Condition::NeedsNoRepairFrom(_) => REPAIR_POLL_INTERVAL,
        _ => POLL_INTERVAL,
    };
    loop {
        let missing = condition.find_missing(&Host::read()?.read_health(condition));
        if missing.is_none() || start.elapsed().as_secs() >= seconds {
            return Ok(missing);
        }
        thread::sleep(interval);
    }
}
