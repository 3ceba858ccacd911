//! Finds the processes that look like a server, ours or Apache's.

use std::path::{Component, Path, PathBuf};
use std::time::SystemTime;

use nix::unistd::{Uid, User};
use proto_runtime::process::java_options::{
    AFTER_COMMAND_LINE, BEFORE_COMMAND_LINE, kafka_variables,
};
use proto_runtime::process::proc::{ProcessDir, list_pids};
use proto_status::tool::Kind;
use proto_status::tool::process::{Invocation, ServerArguments};

use super::{is_same_file, output};
use crate::Failure;
use crate::facts::{ApacheBroker, Service};

#[derive(Clone)]
pub(super) struct Process {
    pub pid: u32,
    pub service: Service,
    pub is_java: bool,
    pub uid: u32,
    pub words: Vec<String>,
    pub config: String,
    /// The `key=value` of each `--override`.
    pub overrides: Vec<String>,
    /// The system's unit that exists to run this process. A service such as cron may merely have started it.
    pub unit: Option<String>,
}

pub(super) fn find_servers() -> Result<Vec<Process>, Failure> {
    // An unreadable list must not look like a machine without servers.
    Ok(list_pids()?.filter_map(Process::read).collect())
}

pub(super) fn user_name(uid: u32) -> String {
    User::from_uid(Uid::from_raw(uid))
        .ok()
        .flatten()
        .map_or_else(|| uid.to_string(), |user| user.name)
}

impl Process {
    /// Returns `None` for another program, for a server in a container, and for a process that has ended.
    fn read(pid: u32) -> Option<Self> {
        let invocation = Invocation::read(pid)?;
        let program = invocation.name.as_str();
        let folder = ProcessDir::of(pid);

        // With a link, any user can give this name to a program that runs as root.
        let file = folder.read_link("exe").ok()?;
        let is_genuine = file.file_name()?.to_string_lossy().starts_with(program);
        if !is_genuine || !is_same_file(folder.join("ns/pid"), ProcessDir::own().join("ns/pid")) {
            return None;
        }

        let words = invocation.words();
        let arguments = ServerArguments::parse(program, &words)?;
        if words.iter().any(|word| word.contains("/target/quickstart/")) {
            return None;
        }

        let service =
            if arguments.kind == Kind::Broker { Service::Kafka } else { Service::ZooKeeper };
        let last = arguments.file.or(words[1..].last().map(Into::into))?;
        let mut config = folder.read_link("cwd").ok()?.join(last);
        if config.components().any(|part| part == Component::ParentDir) {
            config = config.canonicalize().unwrap_or(config);
        }

        let uid = folder.status().ok()?.ruid;
        let config = config.display().to_string();
        Some(Self {
            pid,
            service,
            is_java: program == "java",
            uid,
            words: words.into_iter().map(str::to_owned).collect(),
            config,
            overrides: arguments.overrides,
            unit: find_unit(pid),
        })
    }

    pub(super) fn folder(&self) -> ProcessDir {
        ProcessDir::of(self.pid)
    }

    /// True if the unit of the service's name runs a program of the package.
    pub(super) fn is_managed(&self) -> bool {
        let folder = Path::new(&self.words[0]).parent().unwrap_or(Path::new(""));
        self.unit == Some(format!("{}.service", self.service))
            && ["/opt/zookeeper/lib", "/opt/kafka/libs"].iter().any(|own| is_same_file(folder, own))
    }

    /// Returns the installation whose script has started this JVM. Apache's scripts put `bin/..` into the class path.
    pub(super) fn find_apache_home(&self) -> Option<PathBuf> {
        let class_path = self.words.iter().skip_while(|word| *word != "-cp").nth(1)?;
        let mut folders = class_path.split(':').flat_map(|entry| Path::new(entry).ancestors());
        let home = folders.find(|folder| folder.ends_with("bin/.."))?;
        self.folder().join("cwd").join(home).canonicalize().ok()
    }

    pub(super) fn java_variables(&self) -> Vec<String> {
        let names = ["KAFKA_OPTS", "SERVER_JVMFLAGS", "JVMFLAGS", "JAVA_TOOL_OPTIONS"];
        let all = self.folder().environment().unwrap_or_default();
        let wanted = all.iter().filter(|(name, _)| names.contains(&name.as_str()));
        wanted.map(|(name, value)| format!("{name}={}", value.replace(['\n', '\t'], " "))).collect()
    }

    /// Returns the option that starts Prometheus' JMX exporter, with absolute paths.
    pub(super) fn exporter_option(&self) -> Option<String> {
        let folder = self.folder().read_link("cwd").ok()?;
        let environment = self.folder().environment().unwrap_or_default();
        let names = [kafka_variables(), vec!["SERVER_JVMFLAGS", "JVMFLAGS"]].concat();
        let values = environment.iter().map(|(name, value)| (name.as_str(), value.as_str()));

        // Java has the options of Apache's scripts in its command line. Other variables may be those of the other service.
        let values = values.filter(|(name, _)| {
            if self.is_java {
                BEFORE_COMMAND_LINE.contains(name) || *name == AFTER_COMMAND_LINE
            } else {
                names.contains(name)
                    && name.contains("JVMFLAGS") == (self.service == Service::ZooKeeper)
            }
        });
        let options = values.flat_map(|(_, value)| value.split_whitespace());
        let mut words = self.words.iter().map(String::as_str).chain(options);
        words.find_map(|word| anchor_exporter(word, &folder))
    }

    pub(super) fn start_time(&self) -> Option<SystemTime> {
        let since_boot = self.folder().start_since_boot().ok()?;
        let uptime = nix::time::clock_gettime(nix::time::ClockId::CLOCK_BOOTTIME).ok()?;
        Some(SystemTime::now().checked_sub(uptime.into())? + since_boot)
    }

    /// Returns the jar of Apache's broker that this process has open.
    pub(super) fn apache_broker(&self) -> Option<ApacheBroker> {
        if !self.is_java {
            return None;
        }

        self.folder().open_files().ok()?.find_map(|file| ApacheBroker::from_jar(file.to_str()?))
    }
}

/// Returns `None` for another option than `-javaagent:JAR=[HOST:]PORT:RULES`.
fn anchor_exporter(option: &str, folder: &Path) -> Option<String> {
    let (jar, arguments) = option.strip_prefix("-javaagent:")?.split_once('=')?;
    let (address, rules) = arguments.rsplit_once(':')?;
    address.rsplit(':').next()?.parse::<u16>().ok()?;
    let jar = folder.join(jar);
    let rules = folder.join(rules);
    Some(format!("-javaagent:{}={address}:{}", jar.display(), rules.display()))
}

fn find_unit(pid: u32) -> Option<String> {
    let groups = ProcessDir::of(pid).cgroups().ok()?;
    // A user can create groups of any name below user.slice.
    let paths = groups.iter().map(|group| &group.pathname);
    let mut paths = paths.filter(|path| !path.contains("/user.slice/"));
    let unit = paths.find_map(|path| {
        path.rsplit_once("/system.slice/")
            .map(|(_, unit)| unit)
            .filter(|unit| unit.ends_with(".service") && !unit.contains('/'))
    })?;
    let is_own = unit.contains("kafka")
        || unit.contains("zookeeper")
        || output("systemctl", &["show", "--property=MainPID", "--value", unit]).ok()?
            == pid.to_string();
    is_own.then(|| unit.to_owned())
}
