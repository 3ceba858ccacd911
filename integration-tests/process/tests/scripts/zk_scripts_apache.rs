//! Apache's own scripts and ours, each in an installation of its own: the same command lines leave the same
//! output, exit codes and files.
#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test: drives real processes"
)]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use harness::java_or_skip;
use harness::peers::{Java, is_full_run, recorded};
use harness::proc::{Port, binary, name_port, repo_root, run, wait_until};
use harness::zk::{Ensemble, Kind, current_snapshot_name, masked, serves};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde::{Deserialize, Serialize};

/// Configurations by name; `@` is the folder of the test.
const CONFIGURATIONS: [(&str, &str); 4] = [
    ("zoo", "dataDir=@/data\nclientPort=PORT\n"),
    ("apart", "dataDir=@/apart\ndataLogDir=@/apart-logs\nclientPort=PORT\n"),
    ("no-port", "dataDir=@/no-port\n"),
    ("no-data", "clientPort=PORT\n"),
];

/// Each zkCli.sh opens a session, and none of them ends before the servers do.
const CONNECT: &str = "-server 127.0.0.1:PORT -timeout 400000 -waitforconnection";

/// Command lines in their order (a line that zkCli.sh does not understand opens a session in 3.9 alone, so those come
/// behind the log that is looked at); words that begin with `ZOO` are variables. Starts that fail are not among them:
/// ours print why and end in failure, Apache's print STARTED.
const LINES: [&str; 43] = [
    "zkServer.sh",
    "zkServer.sh nonsense",
    "zkServer.sh version",
    "zkServer.sh status",
    "zkServer.sh stop",
    "zkServer.sh status no-port.cfg",
    "zkServer.sh --config @/zookeeper/conf status apart.cfg",
    "zkServer.sh stop @/zookeeper/conf/apart.cfg",
    "ZOO_DATADIR_AUTOCREATE_DISABLE=1 zkServer.sh start",
    "ZOO_DATADIR_AUTOCREATE_DISABLE=1 zkServer.sh start apart.cfg",
    "zkServer-initialize.sh -h",
    "zkServer-initialize.sh --help",
    "zkServer-initialize.sh --what",
    "zkServer-initialize.sh --configfile=/no/such.cfg",
    "zkServer-initialize.sh --configfile @/zookeeper/conf/no-data.cfg",
    "zkServer-initialize.sh --configfile @/zookeeper/conf/apart.cfg --myid=7",
    "zkServer-initialize.sh --configfile=@/zookeeper/conf/apart.cfg",
    "zkServer-initialize.sh --configfile=@/zookeeper/conf/apart.cfg --force",
    "zkServer-initialize.sh --myid 1",
    "zkServer.sh start",
    "zkServer.sh start",
    "zkServer.sh status",
    "zkCli.sh CONNECT create /a data",
    "zkCli.sh CONNECT get /none",
    "zkServer.sh restart",
    "zkCli.sh CONNECT get /a",
    "zkCli.sh CONNECT delete",
    "zkServer.sh stop",
    "zkServer.sh stop",
    "ZOOPIDFILE=@/pids/its.pid ZOO_LOG_DIR=@/logs zkServer.sh start apart.cfg",
    "ZOOPIDFILE=@/pids/its.pid ZOO_LOG_DIR=@/logs zkServer.sh stop apart.cfg",
    "zkCleanup.sh",
    "zkCleanup.sh -n 2",
    "zkCleanup.sh -n x",
    "zkCleanup.sh -n 3",
    "ZOOCFG=apart.cfg zkCleanup.sh -n 3",
    "zkTxnLogToolkit.sh",
    "zkTxnLogToolkit.sh /no/such/log",
    "zkTxnLogToolkit.sh -d @/data/version-2/log.1",
    "zkTxnLogToolkit.sh -r -y @/data/version-2/log.1",
    "zkSnapShotToolkit.sh",
    "zkSnapShotToolkit.sh /no/such/snapshot",
    "zkSnapShotToolkit.sh -d @/data/version-2/snapshot.0",
];

/// Where ours print what those of 3.9 print, and 3.6's print something else.
const LATER: [&str; 2] = ["zkServer.sh version", "zkCli.sh "];

/// An installation, its zoo.cfg, and all that its scripts make.
struct Place {
    dir: tempfile::TempDir,
    port: Port,
}

/// Output and files of a command line.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Left {
    code: Option<i32>,
    stdout: Vec<String>,
    stderr: Vec<String>,
    files: Vec<String>,
}

impl Place {
    /// Apache's of that version, or ours.
    fn new(apaches: Option<(Java, &str)>) -> Self {
        let place = Self { dir: tempfile::tempdir().unwrap(), port: Port::reserve() };
        if let Some((java, version)) = apaches {
            java.install_zookeeper(version, &place.path("zookeeper"));
        } else {
            let mut install = Command::new(repo_root().join("scripts/install.sh"));
            install.arg("--prefix").arg(place.dir.path());
            let programs = binary("zk-server");
            install.arg("--binaries").arg(programs.parent().unwrap());
            run(install, b"").success();
        }
        for (name, lines) in CONFIGURATIONS {
            let more = "clientPortAddress=127.0.0.1\nadmin.enableServer=false\ntickTime=20000\n";
            let text = place.here(&format!("{lines}{more}"));
            let path = place.path("zookeeper/conf").join(format!("{name}.cfg"));
            fs::write(path, text).unwrap();
        }
        place
    }

    fn path(&self, path: &str) -> PathBuf {
        self.dir.path().join(path)
    }

    fn here(&self, text: &str) -> String {
        text.replace('@', &self.dir.path().display().to_string())
            .replace("CONNECT", CONNECT)
            .replace("PORT", &self.port.number().to_string())
    }

    /// Lines without the place and the time.
    fn lines(&self, text: &str) -> Vec<String> {
        let text = text.replace(&self.dir.path().display().to_string(), "@");
        let text = name_port(&text, self.port.number(), "PORT").replace(" PM ", " AM ");
        let lines = text.lines().filter(|line| !is_of_one(line));
        lines.map(masked).collect()
    }

    fn files(&self) -> Vec<String> {
        let mut found = Vec::new();
        let mut folders = vec![self.dir.path().to_owned()];
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(folder).unwrap() {
                let path = entry.unwrap().path();
                let name = path.strip_prefix(self.dir.path()).unwrap();
                let installed = [
                    "zookeeper/bin",
                    "zookeeper/lib",
                    "zookeeper/conf",
                    "zookeeper/share",
                    "kafka",
                ];
                if installed.iter().any(|folder| name == Path::new(folder)) {
                    continue;
                }
                // Apache's makes empty folders also for a question. Its server logs to the console alone.
                if path.is_dir() {
                    folders.push(path);
                } else if path.extension().is_none_or(|end| end != "log")
                    && !path.ends_with(proto_status::history::FILE)
                    && !path.ends_with("pairing")
                    && !path.ends_with(".refused-data")
                {
                    found.push(name.display().to_string());
                }
            }
        }
        found.sort();
        found
    }

    fn run(&self, line: &str) -> Left {
        let line = self.here(line);
        let mut words = line.split(' ').peekable();
        let mut variables =
            vec![("ZK_SERVER_HEAP", "128"), ("USER", "operator"), ("HOSTNAME", "host")];
        let is_variable = |word: &&str| word.starts_with("ZOO");
        while let Some(variable) = words.next_if(is_variable) {
            variables.push(variable.split_once('=').unwrap());
        }
        let script = words.next().unwrap();
        let mut command = Command::new(self.path("zookeeper/bin").join(script));
        command.args(words).current_dir(self.dir.path());
        for name in ["ZOOCFGDIR", "JVMFLAGS", "SERVER_JVMFLAGS", "JAVA_HOME"] {
            command.env_remove(name);
        }
        command.envs(variables).env("TZ", "UTC");
        let finished = run(command, b"");
        let starts = ["zkServer.sh start", "zkServer.sh restart"].map(|part| line.contains(part));
        if starts.contains(&true) && finished.status.success() {
            let begun = Instant::now();
            wait_until("the server to serve", || serves(self.port.addr(), begun));
            let snapshot = format!("/{}", current_snapshot_name(self.port.addr()));
            wait_until("the snapshot of the start", || {
                self.files().iter().any(|name| name.ends_with(&snapshot))
            });
        }
        Left {
            code: finished.status.code(),
            stdout: self.lines(&finished.stdout),
            stderr: self.lines(&finished.stderr),
            files: self.files(),
        }
    }
}

/// Whether only one of the two prints the line: where Java is, that JMX is on, log lines on the console; and
/// events, which a thread of its own prints at any moment.
fn is_of_one(line: &str) -> bool {
    let logged = ["INFO", "WARN", "ERROR"].map(|level| format!(" {level} "));
    line.is_empty()
        || line.ends_with("/bin/java")
        || line.contains("JMX")
        || line.starts_with("20") && logged.iter().any(|level| line.contains(level))
        || line == "WATCHER::"
        // whose version it is
        || line.starts_with("zk-server ") && line.contains(" in the place of ")
        // a mode that only ours has
        || line.trim_start().starts_with("--cut ")
        || line.starts_with("WatchedEvent ")
}

impl Drop for Place {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let out = fs::read_dir(self.path("zookeeper/logs")).into_iter().flatten();
            for file in out.flatten() {
                let text = fs::read_to_string(file.path()).unwrap_or_default();
                let from = text.len().saturating_sub(3000);
                println!("---- {} ----\n{}", file.path().display(), &text[from..]);
            }
        }
        // Whatever a failed test has left running.
        for file in ["data/zookeeper_server.pid", "pids/its.pid"] {
            let pid = fs::read_to_string(self.path(file)).ok();
            if let Some(pid) = pid.and_then(|pid| pid.parse().ok()) {
                let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
            }
        }
    }
}

/// Difference between the two that should not be there.
fn difference(line: &str, version: &str, theirs: &Left, ours: &Left) -> Option<String> {
    let earlier = version != "3.9.5";
    let printed = |left: &Left| {
        // Ours has two further commands.
        let is_ours = |line: &String| line.contains("--check") || line.contains(" scrub ");
        let stderr = left.stderr.iter().filter(|line| !is_ours(line));
        (left.stdout.clone(), stderr.cloned().collect::<Vec<_>>())
    };
    let exception = theirs.stderr.iter().any(|line| line.contains("Exception in thread"));
    let same_output = match earlier && LATER.iter().any(|part| line.contains(part)) {
        true => true,
        // Ours has a sentence in its place.
        false if exception => !ours.stderr.is_empty(),
        false => printed(theirs) == printed(ours),
    };
    // Where the logs lie apart, Java's server looks there for the mark that zkServer-initialize.sh has left next to the data.
    let kept = |left: &Left| -> Vec<String> {
        left.files.iter().filter(|name| *name != "apart/initialize").cloned().collect()
    };
    // An intended difference: Apache's script ends with 0 after an unknown command.
    let code = if line == "zkServer.sh nonsense" { Some(1) } else { theirs.code };
    let same = same_output && code == ours.code && kept(theirs) == kept(ours);
    (!same).then(|| format!("{line}: Apache's {theirs:#?}, ours {ours:#?}"))
}

fn compare(version: &str) {
    let run_all = |place: Place| Vec::from(LINES.map(|line| place.run(line)));
    let questions = format!("{CONFIGURATIONS:?} {CONNECT} {LINES:?}");
    let theirs = recorded(&format!("scripts-zookeeper-{version}"), &questions, |java| {
        run_all(Place::new(Some((java, version))))
    });
    let ours = run_all(Place::new(None));
    let all = LINES.iter().zip(theirs.iter().zip(&ours));
    let different: Vec<String> =
        all.filter_map(|(line, (theirs, ours))| difference(line, version, theirs, ours)).collect();
    assert!(different.is_empty(), "{version}: {}", different.join("\n"));
}

#[test]
fn the_scripts_do_what_apaches_do() {
    compare("3.9.5");
}

#[test]
#[ignore = "a further version of the_scripts_do_what_apaches_do"]
fn the_scripts_do_what_those_of_3_6_do() {
    compare("3.6.2");
}

/// The port for clients stands in the member's own line of the list of servers, which is in `zoo.cfg`, or in the
/// file next to it that a server with `reconfigEnabled=true` moves it to.
#[test]
fn the_mode_is_shown_of_members_whose_line_has_the_port() {
    let scripts = Place::new(None);
    // Apache's script starts a Java machine for each line.
    let apaches =
        if is_full_run() { Some(Place::new(Some((java_or_skip!(), "3.9.5")))) } else { None };
    for moved in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let mut ensemble =
            Ensemble::local(dir.path(), 2, 1).line(&format!("reconfigEnabled={moved}"));
        for id in ensemble.ids() {
            for (other, role) in (1..).zip(["participant", "participant", "observer"]) {
                // One for all addresses, which leaves the host out.
                let line = ensemble.joins_as(other, role);
                let line = match other {
                    1 => line.replace(";127.0.0.1:", ";"),
                    _ => line,
                };
                ensemble.own_line(id, &line);
            }
            ensemble.own_line(id, "clientPort");
            ensemble.own_line(id, "clientPortAddress");
        }
        let leader = ensemble.start_all(&[Kind::Ours; 3]);
        let roles = ["", "follower", "follower", "observer"];
        for id in ensemble.ids() {
            let role = if id == leader { "leader" } else { roles[id] };
            let config = ensemble.member_dir(id);
            let line = format!("zkServer.sh --config {} status", config.display());
            let ours = scripts.run(&line);
            let outcome = |left: &Left| (left.code, left.stdout.clone(), left.stderr.clone());
            if let Some(apaches) = &apaches {
                assert_eq!(outcome(&ours), outcome(&apaches.run(&line)), "member {id}");
            }
            assert_eq!(ours.code, Some(0), "{ours:?}");
            assert_eq!(ours.stdout.last(), Some(&format!("Mode: {role}")));
            let dynamic = "Looking in dynamic config file.";
            let dynamic = ours.stdout.iter().any(|line| line.ends_with(dynamic));
            assert_eq!(dynamic, moved, "{:?}", ours.stdout);
        }
    }
}
