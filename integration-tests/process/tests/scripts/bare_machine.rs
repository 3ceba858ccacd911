//! The scripts of the README on a machine that has next to nothing: they name what is missing and how to get
//! it.
#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "a test: runs scripts")]

use std::fs;
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, SystemTime};

use harness::proc::{Finished, Port, binary, exchange, repo_root, run, target_dir};
use proto_runtime::sync::{Mutex, MutexGuard};

use crate::healthy::{assert_no_finding, assert_no_warning};

/// Programs of every Debian machine, as far as the scripts need them before they build.
const TOOLS: [&str; 16] = [
    "bash", "cat", "cut", "dirname", "env", "find", "grep", "head", "mkdir", "nproc", "readlink",
    "sed", "sort", "tail", "tr", "uname",
];

/// A stand-in for a compiler that is new enough.
const RUSTC: &str = "echo rustc 1.999.0";

/// One machine at a time: a program that is started while another test writes a script has that file open for a
/// moment, in which the script cannot be run ("Text file busy").
static ONE: Mutex<()> = Mutex::new(());

/// A user without rights on a machine with the tools and a checkout in which nothing was built.
pub(crate) struct Machine {
    dir: tempfile::TempDir,
    _one: MutexGuard<'static, ()>,
}

impl Machine {
    pub(crate) fn new(programs: &[(&str, &str)]) -> Self {
        let machine = Self {
            _one: ONE.lock(),
            // The servers warn of data in /tmp.
            dir: tempfile::tempdir_in(target_dir()).unwrap(),
        };
        machine.tools(&TOOLS);
        machine.program("id", "echo 1000");
        for (name, text) in programs {
            machine.program(name, text);
        }
        for file in
            ["Cargo.toml", "scripts/install.sh", "scripts/quickstart.sh", "scripts/setup.sh"]
        {
            let copy = machine.file(&format!("checkout/{file}"));
            fs::copy(repo_root().join(file), copy).unwrap();
        }
        machine
    }

    /// Gives it programs of this machine.
    pub(crate) fn tools(&self, names: &[&str]) {
        let path = std::env::var_os("PATH").unwrap();
        for tool in names {
            let mut places = std::env::split_paths(&path).map(|place| place.join(tool));
            let found = places.find(|place| place.exists()).expect(tool);
            symlink(found, self.dir.path().join(tool)).unwrap();
        }
    }

    /// The path of a file, whose folder is there.
    pub(crate) fn file(&self, name: &str) -> PathBuf {
        let path = self.dir.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        path
    }

    pub(crate) fn program(&self, name: &str, text: &str) {
        let path = self.file(name);
        fs::write(&path, format!("#!/bin/bash\n{text}\n")).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    }

    pub(crate) fn run(&self, script: &str, set: &[(&str, &str)]) -> Finished {
        run(self.command(script, set), b"")
    }

    fn command(&self, script: &str, set: &[(&str, &str)]) -> Command {
        let home = self.dir.path();
        let mut command = Command::new(home.join("checkout/scripts").join(script));
        command.env_clear();
        command.env("PATH", home).env("HOME", home);
        command.env("QUICKSTART_DIR", home.join("data"));
        command.envs(set.iter().copied());
        if script == "install.sh" {
            command.arg("--prefix").arg(home);
        }
        command
    }
}

fn on_a_bare_machine(script: &str, programs: &[(&str, &str)]) -> Finished {
    Machine::new(programs).run(script, &[])
}

#[test]
fn a_missing_compiler_is_named_with_the_command_that_installs_it() {
    let apt = ("apt-get", "exit 1");
    let finished = on_a_bare_machine("quickstart.sh", &[apt]);
    assert_eq!(finished.status.code(), Some(1), "{finished:?}");
    let command = "Install it with: su -l -c 'apt-get update && apt-get install -y gcc libc6-dev'";
    assert!(finished.stderr.contains(command), "{finished:?}");
    let finished = on_a_bare_machine("quickstart.sh", &[apt, ("sudo", "exit 1")]);
    assert_eq!(finished.status.code(), Some(1), "{finished:?}");
    let command = "Install it with: sudo apt-get update && sudo apt-get install -y gcc libc6-dev";
    assert!(finished.stderr.contains(command), "{finished:?}");
    let finished = on_a_bare_machine("install.sh", &[]);
    assert_eq!(finished.status.code(), Some(1), "{finished:?}");
    assert!(finished.stderr.contains("There is no apt-get here"), "{finished:?}");
    // A user with sudo gets the packages.
    let sudo = ("sudo", "[ \"$1\" = -n ] && exit; echo \"as root: $*\"; exit 7");
    let finished = on_a_bare_machine("quickstart.sh", &[apt, sudo]);
    assert_eq!(finished.status.code(), Some(1), "{finished:?}");
    assert!(finished.stdout.contains("as root: apt-get update"), "{finished:?}");
}

/// A foreign ZooKeeper would get the quickstart's broker and topic. The script refuses before the build.
#[test]
fn a_port_that_is_taken_ends_the_quickstart() {
    let listener = TcpListener::bind(("127.0.0.1", 0)).unwrap();
    let taken = listener.local_addr().unwrap().port().to_string();
    let built = ("cargo", "echo built >&2; exit 9");
    let rust = [built, ("cc", ""), ("rustc", RUSTC)];
    let machine = Machine::new(&rust);
    let finished = machine.run("quickstart.sh", &[("QUICKSTART_ZK_PORT", &taken)]);
    assert_eq!(finished.status.code(), Some(1), "{finished:?}");
    let why = format!("Port {taken} of 127.0.0.1 is taken by another program.");
    assert!(finished.stderr.starts_with(&why), "{finished:?}");
    drop(listener);
}

/// Ends what the quickstart has started, however the test ends.
struct Started<'a>(&'a Machine);

impl Started<'_> {
    fn stop(&self) -> Finished {
        let mut stop = self.0.command("quickstart.sh", &[]);
        stop.arg("stop");
        run(stop, b"")
    }
}

impl Drop for Started<'_> {
    fn drop(&mut self) {
        self.stop();
    }
}

/// From the build, for which the programs under test stand, to the line that says how to stop the services.
#[test]
fn the_quickstart_shows_a_topic_and_leaves_both_services_running() {
    const PROGRAMS: [&str; 4] = ["zk-server", "zk-cli", "broker", "kafka-tools"];
    let programs = PROGRAMS.map(|name| binary(name).display().to_string());
    let build =
        format!("echo cargo $*; mkdir -p target/debug; cp {} target/debug", programs.join(" "));
    let rust = [("cargo", &*build), ("cc", ""), ("rustc", RUSTC)];
    let machine = Machine::new(&rust);
    machine.tools(&["cp", "date", "nohup", "rm", "seq", "sleep"]);
    for script in fs::read_dir(repo_root().join("scripts")).unwrap().flatten() {
        if script.path().is_file() {
            let copy = machine.file("checkout/scripts").join(script.file_name());
            fs::copy(script.path(), copy).unwrap();
        }
    }
    let (zk, kafka, page) = (Port::reserve(), Port::reserve(), Port::reserve());
    let [zk_port, kafka_port, page_port] =
        [&zk, &kafka, &page].map(|port| port.number().to_string());
    let ports = [
        ("QUICKSTART_ZK_PORT", &*zk_port),
        ("QUICKSTART_KAFKA_PORT", &*kafka_port),
        ("QUICKSTART_PAGE_PORT", &*page_port),
    ];
    let started = Started(&machine);
    let finished = machine.run("quickstart.sh", &ports);
    assert!(finished.status.success(), "{finished:?}");
    for part in [
        "cargo build --profile dev --locked --bins",
        "Created topic quickstart.",
        "\none\ntwo\nthree, at ",
        "/brokers/ids: [0]",
        "\"brokerid\":0",
        &format!("http://127.0.0.1:{page_port}/?records=quickstart"),
        "Stop them with: QUICKSTART_DIR=",
        "scripts/quickstart.sh stop",
    ] {
        assert!(finished.stdout.contains(part), "{part}: {finished:?}");
    }
    assert!(exchange(zk.addr(), b"srvr").starts_with(b"Zookeeper version: "));
    let mut doctor = machine.command("kafka-doctor.sh", &[]);
    doctor.args(["--json", "--config"]).arg(machine.file("data"));
    assert_no_finding(&run(doctor, b""));
    assert_no_warning(&machine.file("data/logs"));
    let stopped = started.stop();
    for name in ["zk-server", "broker"] {
        assert!(stopped.stdout.contains(&format!("{name} (process ")), "{stopped:?}");
    }
    for port in [&zk, &kafka] {
        assert!(TcpStream::connect(port.addr()).is_err(), "{stopped:?}");
    }
}

/// After a `git pull` the programs are those of yesterday's sources.
#[test]
fn programs_older_than_their_sources_are_built_before_they_are_installed() {
    let machine = Machine::new(&[("cc", ""), ("rustc", RUSTC)]);
    let now = SystemTime::now();
    for name in ["zk-server", "broker"] {
        let program = format!("checkout/target/release/{name}");
        machine.program(&program, "");
        let built = fs::File::open(machine.file(&program)).unwrap();
        built.set_modified(now).unwrap();
    }
    let changed = |at: SystemTime| {
        for source in ["proto", "zk-server", "broker"] {
            let source = machine.file(&format!("checkout/{source}/src/lib.rs"));
            let source = fs::File::create(source).unwrap();
            source.set_modified(at).unwrap();
        }
    };
    // The script continues with the programs that exist, and prints this next, because these two are not all.
    let next = "install.sh: zk-cli is not in ";
    let hour = Duration::from_hours(1);
    changed(now - hour);
    let finished = machine.run("install.sh", &[]);
    assert!(finished.stderr.starts_with(next), "{finished:?}");

    changed(now + hour);
    // A folder that cannot be written is no reason for a build.
    let mut elsewhere = machine.command("install.sh", &[]);
    elsewhere.args(["--prefix", "/proc/elsewhere"]);
    let finished = run(elsewhere, b"");
    let refused = "install.sh: /proc/elsewhere cannot be written: run this with sudo";
    assert!(finished.stderr.contains(refused), "{finished:?}");

    let finished = machine.run("install.sh", &[]);
    assert_eq!(finished.status.code(), Some(1), "{finished:?}");
    let older = "are older than their sources: build them first";
    assert!(finished.stderr.contains(older), "{finished:?}");
    assert!(!finished.stderr.contains(next), "{finished:?}");

    // The scripts may have installed Rust, and the user's PATH does not have that folder.
    machine.program(".cargo/bin/cargo", "echo cargo $*");
    let finished = machine.run("install.sh", &[]);
    assert!(finished.stdout.starts_with("cargo build --release"), "{finished:?}");
    assert!(finished.stderr.starts_with(next), "{finished:?}");
}

/// A machine with Rust, four cores and 16 GB. Its `cat` reads these files in the place of the kernel's.
fn machine_with_kernel_files(cargo: &str, files: &[(&str, &str)]) -> Machine {
    let machine = Machine::new(&[("cc", ""), ("rustc", RUSTC), ("cargo", cargo)]);
    for (name, text) in [("nproc", "echo 4"), ("cat", r#"sed '' "$HOME/$1""#)] {
        // The name is a link to the real program.
        fs::remove_file(machine.file(name)).unwrap();
        machine.program(name, text);
    }
    for (name, text) in [("proc/meminfo", "MemTotal:  16000000 kB")].iter().chain(files) {
        fs::write(machine.file(name), text).unwrap();
    }
    machine
}

#[test]
fn build_starts_only_the_compilers_that_fit_into_the_memory() {
    let parent_in_v2 = [
        ("proc/self/cgroup", "0::/lab/build"),
        ("sys/fs/cgroup/lab/build/memory.max", "max"),
        ("sys/fs/cgroup/lab/memory.max", "3500000000"),
    ];
    let container_in_v1 = [
        ("proc/self/cgroup", "5:cpu:/\n4:memory:/docker/1"),
        ("sys/fs/cgroup/memory/memory.limit_in_bytes", "6000000000"),
    ];
    let small_board = [("proc/meminfo", "MemTotal:  1900000 kB")];

    for (files, jobs) in
        [(&[][..], 4), (&parent_in_v2, 2), (&container_in_v1, 3), (&small_board, 1)]
    {
        let machine = machine_with_kernel_files("echo $CARGO_BUILD_JOBS", files);
        assert_eq!(machine.run("install.sh", &[]).stdout, format!("{jobs}\n"), "{files:?}");
    }
}

#[test]
fn killed_compiler_gets_one_sentence() {
    let cargo = "echo '  process did not exit: `rustc` (signal: 9, SIGKILL: kill)' >&2; exit 101";
    let machine = machine_with_kernel_files(cargo, &[]);

    for (jobs, remedy) in [("", "with CARGO_BUILD_JOBS=1"), ("1", "add swap")] {
        let finished = machine.run("install.sh", &[("CARGO_BUILD_JOBS", jobs)]);
        assert_eq!(finished.status.code(), Some(101));
        assert_eq!(finished.stderr.lines().count(), 1, "{finished:?}");
        assert!(finished.stderr.contains(remedy), "{finished:?}");
    }
}

#[test]
fn tools_are_built_where_the_scripts_look_first() {
    let machine = Machine::new(&[("cc", ""), ("cargo", "echo $*"), ("rustc", RUSTC)]);
    let scripts = repo_root().join("scripts");
    fs::copy(scripts.join("package.sh"), machine.file("checkout/scripts/package.sh")).unwrap();
    symlink(scripts.join("package"), machine.file("checkout/scripts/package")).unwrap();

    let assert_builds = |profile: &str| {
        let mut command = machine.command("package.sh", &[]);
        command.arg("tools");
        let finished = run(command, b"");
        assert!(finished.stdout.contains(&format!("--profile {profile} ")), "{finished:?}");
    };
    assert_builds("quickstart");

    machine.program("checkout/target/release/kafka-tools", "");
    assert_builds("release");
}
