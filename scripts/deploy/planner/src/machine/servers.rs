//! Reads the process, the files and the data of one service.

use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fs, io};

use proto::java::properties::escape_value;
use proto_security::secrets::shown_value;

use super::layout::{find_config, find_user, is_plain};
use super::processes::{Process, user_name};
use super::{Host, STATE, is_same_file, output, read_file, read_text};
use crate::Failure;
use crate::facts::Service::{Kafka, ZooKeeper};
use crate::facts::{ApacheBroker, Runs, Server, ServerLayout, Service, WayBack};
use crate::settings::Settings;

pub(super) struct Found {
    pub service: Service,
    pub server: Server,
    pub folders: Vec<String>,
    pub process: Option<Process>,
    /// Further processes of trusted users, and the processes of other users.
    further: Vec<Process>,
    strangers: Vec<Process>,
}

pub(super) fn read_settings(path: &str) -> Result<Settings, Failure> {
    Ok(Settings::parse(path, &read_file(path)?.unwrap_or_default())?)
}

pub(super) fn read_record(service: Service, name: &str) -> Result<Option<String>, Failure> {
    read_text(&format!("{STATE}/{service}.{name}"))
}

fn owner(path: &str) -> Option<u32> {
    fs::metadata(path).ok().map(|file| file.uid())
}

/// Any user can run a program with a server's name. That user would get a unit, folders and the machine's key.
pub(super) fn is_trusted(process: &Process) -> bool {
    let Process { uid, service, .. } = process;
    *uid == 0
        || process.unit.is_some()
        || user_name(*uid) == service.to_string()
        || std::env::var("SUDO_UID").is_ok_and(|own| own == uid.to_string())
        || ["", "_data"].iter().any(|end| owner(&format!("/opt/{service}{end}")) == Some(*uid))
}

fn list_names(folder: &str) -> Result<Vec<String>, Failure> {
    let names = fs::read_dir(folder).and_then(|entries| {
        entries.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
    });
    names.or_else(|error| match error.kind() {
        io::ErrorKind::NotFound | io::ErrorKind::NotADirectory => Ok(Vec::new()),
        _ => Err(Failure::Unreadable(folder.into(), error)),
    })
}

/// Returns a file with data. A ZooKeeper server that has never served has only `snapshot.0`.
pub(super) fn find_data(folders: &[String]) -> Result<Option<String>, Failure> {
    for folder in folders {
        let names = list_names(folder)?;
        if names.iter().any(|name| name == "meta.properties") {
            return Ok(Some(format!("{folder}/meta.properties")));
        }

        for name in names.iter().filter(|name| {
            name.split('-').skip(1).any(|end| end.starts_with(|c: char| c.is_ascii_digit()))
        }) {
            let is_data = |file: &String| match name.as_str() {
                "version-2" => {
                    file.starts_with("log.")
                        || (file.starts_with("snapshot.") && !file.starts_with("snapshot.0"))
                }
                _ => file.ends_with(".log"),
            };
            if let Some(file) = list_names(&format!("{folder}/{name}"))?.into_iter().find(is_data) {
                return Ok(Some(format!("{folder}/{name}/{file}")));
            }
        }
    }
    Ok(None)
}

fn data_folders(service: Service, settings: &Settings) -> Vec<String> {
    if service == ZooKeeper {
        let folders =
            [settings.get("dataDir").or(Some("/opt/zookeeper_data")), settings.get("dataLogDir")];
        return folders.into_iter().flatten().map(Into::into).collect();
    }
    // A broker whose file names no folder has used Apache's default.
    let has_used_default =
        !settings.0.is_empty() && Path::new("/tmp/kafka-logs/meta.properties").exists();
    let default = if has_used_default { "/tmp/kafka-logs" } else { "/opt/kafka_data" };
    let folders = settings.broker().named_log_dirs().unwrap_or(vec![default]);
    folders.into_iter().map(Into::into).collect()
}

/// Returns a file with znodes in the folders of a new `zoo.cfg`, unless they are those of the member `own_id`.
pub(crate) fn find_foreign_znodes(config: &str, own_id: &str) -> Result<Option<String>, Failure> {
    let folders = data_folders(ZooKeeper, &read_settings(config)?);
    let is_own = read_text(&format!("{}/myid", folders[0]))?.is_some_and(|id| id == own_id);
    let data = find_data(&folders)?;
    Ok(if is_own { None } else { data })
}

impl Found {
    /// Reads the facts that are cheap enough for each poll.
    pub(super) fn read(service: Service, all: &[Process]) -> Result<Self, Failure> {
        let (mut further, strangers): (Vec<_>, Vec<_>) =
            all.iter().filter(|one| one.service == service).cloned().partition(is_trusted);
        let process = further.pop();
        let config = find_config(service, process.as_ref())?;
        let mut settings = read_settings(&config)?;
        settings.expand_places();
        if let Some(dynamic) = settings.get("dynamicConfigFile").map(read_settings) {
            settings.0.extend(dynamic?.0.into_iter().filter(|(key, _)| key.starts_with("server.")));
        }

        let folders = data_folders(service, &settings);
        let data = find_data(&folders)?;
        let user = find_user(service, process.as_ref(), data.as_deref())?;
        let layout = ServerLayout { user, config, ..ServerLayout::default() };

        let runs = process.as_ref().map(|process| match process {
            _ if process.is_java => Runs::Apache,
            _ if process.is_managed() => Runs::Unit,
            _ => Runs::Other,
        });
        let server = Server { layout, settings, data, runs, ..Server::default() };
        let mut found = Self { service, server, folders, process, further, strangers };
        let id = match service {
            ZooKeeper => read_text(&format!("{}/myid", found.folders[0]))?,
            Kafka => found.read_stored("broker.id")?,
        };
        found.server.stored_id = id.and_then(|id| id.parse().ok());
        Ok(found)
    }

    pub(super) fn read_stored(&self, key: &str) -> Result<Option<String>, Failure> {
        for folder in &self.folders {
            if let Some(value) = read_settings(&format!("{folder}/meta.properties"))?.get(key) {
                return Ok(Some(value.to_owned()));
            }
        }
        Ok(None)
    }

    /// Reads the facts that only a plan needs.
    pub(super) fn read_details(&mut self) -> Result<(), Failure> {
        self.complete_layout()?;

        let service = self.service;
        let server = &mut self.server;
        server.default_data = find_data(&[format!("/opt/{service}_data")])?;
        server.trusts = read_text(&service.tls_file("authority.pem"))?
            .unwrap_or_default()
            .split_whitespace()
            .collect();
        server.has_own_unit = Path::new(&format!("/etc/systemd/system/{service}.service")).exists();
        server.way_back = find_way_back(service, self.process.as_ref())?;
        let Some(file) = fs::metadata(&server.layout.config).ok().filter(|file| file.is_file())
        else {
            return Ok(());
        };

        let sum = |program| {
            output(program, &[&server.layout.config])
                .map(|line| line.split(' ').take(1).collect::<String>())
        };
        let samples =
            output("dpkg-query", &["--show", "--showformat", "${Conffiles}", "zookeeper-kafka"]);
        server.has_file = !samples.unwrap_or_default().contains(&format!(
            " {} {}",
            server.layout.config,
            sum("md5sum")?
        ));
        let started = read_record(service, "started")?;
        server.was_started = server.has_file && started.is_some();

        let Some(process) = &self.process else { return Ok(()) };
        let checksum = sum("sha256sum")?;
        let is_changed = started.is_some_and(|started| !started.starts_with(&checksum));
        let program = service.pick("/opt/zookeeper/lib/zk-server", "/opt/kafka/libs/broker");

        // The user may have restarted the server with a wrong line, and then restored the file.
        server.is_edited = is_changed || file.modified().ok() > process.start_time();
        server.is_stale = server.is_edited
            || !process.is_managed()
            || !is_same_file(process.folder().join("exe"), program);
        Ok(())
    }

    /// Returns the programs that `--back-to-apache` would start. The user may have replaced the jars since the takeover.
    pub(super) fn find_apache_broker(&self) -> Result<Option<ApacheBroker>, Failure> {
        if let Some(running) = self.process.as_ref().and_then(Process::apache_broker) {
            return Ok(Some(running));
        }

        let former_jar = read_record(Kafka, "jar")?;
        let former_folder = former_jar.as_deref().and_then(|jar| Some(jar.rsplit_once('/')?.0));
        for folder in
            former_folder.into_iter().chain(["/opt/kafka/libs", "/opt/kafka/share/java/kafka"])
        {
            let names = list_names(folder)?;
            let jars =
                names.iter().filter_map(|name| ApacheBroker::from_jar(&format!("{folder}/{name}")));
            if let Some(oldest) = jars.min() {
                return Ok(Some(oldest));
            }
        }
        Ok(None)
    }

    pub(super) fn find_obstacles(&self, host: &Host) -> Result<Vec<String>, Failure> {
        let service = self.service;
        let Server { layout: ServerLayout { config, .. }, settings, .. } = &self.server;
        let mut found = Vec::new();
        if read_file(config)?.is_some_and(|text| text.contains(&0)) {
            found.push(format!("{config} is saved as UTF-16. Save it as UTF-8"));
        }

        for path in self.folders.iter().chain([config]) {
            if !path.starts_with('/')
                || !path.chars().all(|c| c.is_ascii_alphanumeric() || "/._+-".contains(c))
            {
                found.push(format!("a unit cannot name {path}: it needs an absolute path of letters, digits and . _ + -"));
            }
        }

        if settings.get("secureClientPort").is_some() && host.zookeeper_address().is_none() {
            found.push(format!("{config} has no clientPort, where deploy.sh asks for the replicas. Add one, with clientPortAddress=127.0.0.1"));
        }

        if !self.further.is_empty() {
            found.push(format!(
                "{} servers of {service} run here, and deploy.sh handles one",
                self.further.len() + 1
            ));
        }

        match &self.process {
            Some(process) if process.is_managed() => {}
            Some(process) => found.extend(self.check_takeover(process, host)?),
            None => found.extend(self.strangers.iter().map(|Process { pid, uid, .. }| {
                let user = user_name(*uid);
                format!(
                    "process {pid} of {user} looks like {service}, and deploy.sh does not trust that user. End the process. \
                     If it is your server, run there: sudo install -d -o {user} /opt/{service}"
                )
            })),
        }
        Ok(found)
    }

    /// Returns the reasons why a unit cannot take the place of the running server.
    fn check_takeover(&self, process: &Process, host: &Host) -> Result<Vec<String>, Failure> {
        let service = self.service;
        let ServerLayout { config, user, .. } = &self.server.layout;
        let mut found = Vec::from_iter(describe_overrides(process, config));
        let mut kept = String::new();
        if service == ZooKeeper {
            // The unit reads these files too, so their options stay.
            for name in ["java.env", "zookeeper-env.sh"] {
                kept.extend(read_text(&Path::new(config).with_file_name(name).to_string_lossy())?);
            }
        }

        let variables = process.java_variables();
        let options = variables
            .iter()
            .filter_map(|line| line.split_once('='))
            .flat_map(|(_, value)| value.split(' '));
        for option in BTreeSet::from_iter(options.chain(process.words.iter().map(String::as_str))) {
            let begins = |starts: &[&str]| starts.iter().any(|start| option.starts_with(start));
            if begins(&["-Dzookeeper.", "-Djute.", "-Djava.security.", "-Djavax.net."])
                && !begins(&["-Dzookeeper.log", "-Dzookeeper.root.logger", "-Dzookeeper.jmx"])
                && !kept.contains(option)
            {
                let name = option.split('=').next().unwrap_or_default();
                found.push(format!("{service} runs with {name}, which its unit would not have. Replace this server by hand: docs/reference/migration.md"));
            }
        }

        if let Some(option) = process.exporter_option().filter(|one| !is_plain(one)) {
            found.push(format!(
                "a unit cannot have {option}: it needs paths of letters, digits and . _ + -"
            ));
        }

        // Root must not give the user a folder only because the user's file names it.
        for folder in &self.folders {
            if output("runuser", &["-u", user, "--", "test", "-w", folder]).is_err() {
                found.push(format!(
                    "process {} of {user} looks like {service}, and cannot write {folder} of its file. End it, or give it that folder",
                    process.pid
                ));
            }
        }

        let (numbers, oldest) = match service {
            _ if !process.is_java => return Ok(found),
            ZooKeeper => {
                let answer = host.ask_zookeeper().unwrap_or_default();
                let version = answer.strip_prefix("Zookeeper version: ").unwrap_or_default();
                let numbers = version.split('.').take(2).filter_map(|part| part.parse().ok());
                (Vec::<u32>::from_iter(numbers), [3, 6])
            }
            Kafka => (
                process.apache_broker().map(|one| one.version.to_vec()).unwrap_or_default(),
                [2, 7],
            ),
        };

        if numbers.len() == 2 && numbers[..] < oldest[..] {
            found.push(format!(
                "Apache's {service} {}.{} cannot be in one cluster with ours, which needs {}.{}. On all machines, stop the \
                 servers and copy their files to {} and {}. Then run this again",
                numbers[0], numbers[1], oldest[0], oldest[1], ZooKeeper.default_config(), Kafka.default_config()
            ));
        }
        Ok(found)
    }
}

/// Returns the way to keep the settings of `--override`, which a unit would not have.
fn describe_overrides(process: &Process, config: &str) -> Option<String> {
    let lines = process.overrides.iter().map(|setting| {
        let (key, value) = setting.split_once('=').unwrap_or((setting, ""));
        format!("\"{key}={}\"", escape_value(&shown_value(key, value)))
    });
    let lines = Vec::from_iter(lines).join(", ");
    if lines.is_empty() {
        return None;
    }

    let restart = match &process.unit {
        Some(unit) => format!(
            "Then remove --override from {unit}, and run there: sudo systemctl daemon-reload && sudo systemctl restart {unit}"
        ),
        None => format!(
            "Then stop the broker with kafka-server-stop.sh, and start it without --override: kafka-server-start.sh -daemon {config}"
        ),
    };
    Some(format!(
        "{} runs with --override, which the unit of deploy.sh would not have. Set these lines in {config}: {lines}. {restart}",
        process.service
    ))
}

fn find_way_back(service: Service, process: Option<&Process>) -> Result<Option<WayBack>, Failure> {
    let running =
        process.filter(|process| process.is_java).and_then(|process| process.unit.clone());
    let own = format!("{service}.service");
    let is_there = |end: &str| Path::new(&format!("/etc/systemd/system/{own}{end}")).exists();
    let is_installed = Path::new("/opt/kafka/libs/broker").exists();
    let renamed = (is_there(".before-deploy") || (!is_installed && is_there(""))).then_some(own);
    if let Some(unit) = running.or(read_record(service, "unit")?).or(renamed) {
        return Ok(Some(WayBack::Unit(unit)));
    }

    let folder = if is_installed { "bin.apache" } else { "bin" };
    let script = service.pick("zkServer.sh", "kafka-server-start.sh");
    Ok(Path::new(&format!("/opt/{service}/{folder}/{script}")).exists().then_some(WayBack::Script))
}
