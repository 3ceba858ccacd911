//! Child processes that never outlive the test that started them.
#![allow(
    clippy::print_stderr,
    clippy::disallowed_methods,
    reason = "starts real processes and shows their logs when a test fails"
)]

use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::wait::{TEST_TIMEOUT, wait_until};
use super::{defer_to_extended_run, pause_before_retry};
use crate::peers::KEEP_CLASSES;

/// For a Java machine to write what others may use.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// Programs that need root, or that a machine with only Rust and Python does not have.
const EXTENDED_PROGRAMS: [&str; 10] = [
    "chromedriver",
    "curl",
    "go",
    "java",
    "nsenter",
    "setpriv",
    "ssh",
    "strace",
    "systemd-analyze",
    "unshare",
];

/// A server in the background. Dropping it kills it; when the test is failing, its log is shown.
#[derive(Debug)]
pub struct Process {
    name: String,
    child: Child,
    log: PathBuf,
    /// a Java machine that keeps its classes for others if it ends in order
    keeps: bool,
}

impl Process {
    /// Starts `command` with stdout and stderr appended to `log`.
    pub fn spawn(name: &str, mut command: Command, log: &Path) -> Self {
        let out = File::options()
            .append(true)
            .create(true)
            .open(log)
            .unwrap_or_else(|e| panic!("{}: {e}", log.display()));
        let err = out.try_clone().expect("a second handle");
        command.stdin(Stdio::null()).stdout(out).stderr(err);
        let child = spawn(&mut command)
            .unwrap_or_else(|e| panic!("cannot start {name} ({command:?}): {e}"));
        let keeps = |arg: &OsStr| arg.to_string_lossy().starts_with(KEEP_CLASSES);
        Self {
            name: name.to_owned(),
            child,
            log: log.to_owned(),
            keeps: command.get_args().any(keeps),
        }
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Path by which this test finds a file of the process, which may have disks of its own.
    pub fn path(&self, file: &Path) -> PathBuf {
        let file = file.strip_prefix("/").unwrap_or(file);
        Path::new(&format!("/proc/{}/root", self.pid())).join(file)
    }

    /// Resident memory.
    pub fn resident_kb(&self) -> u64 {
        crate::load::process::resident_kib(self.pid()).expect("a running process")
    }

    /// All that it has printed since its log was created.
    pub fn log(&self) -> String {
        std::fs::read(&self.log)
            .map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
            .unwrap_or_default()
    }

    /// Exit status, if the process has ended.
    pub fn exited(&mut self) -> Option<ExitStatus> {
        self.child.try_wait().expect("our own child")
    }

    /// Fails at once, with the log shown, when the process has ended.
    #[track_caller]
    pub fn assert_running(&mut self) {
        let exited = self.exited();
        assert!(exited.is_none(), "{} ended: {exited:?}", self.name);
    }

    /// `kill -9`, and waits for the end.
    pub fn kill(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// Sends a signal. After `SIGSTOP` it waits until no thread runs, because each thread stops only when it is scheduled.
    pub fn signal(&self, signal: Signal) {
        kill(Pid::from_raw(self.pid() as i32), signal).expect("our own child");
        if signal == Signal::SIGSTOP {
            wait_until(&format!("{} to stop", self.name), || self.is_stopped());
        }
    }

    fn is_stopped(&self) -> bool {
        let threads = std::fs::read_dir(format!("/proc/{}/task", self.pid()));
        threads.into_iter().flatten().flatten().all(|thread| {
            let stat = std::fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
            let after_name = stat.rsplit_once(") ");
            after_name.is_none_or(|(_, rest)| rest.starts_with(['T', 't', 'Z', 'X']))
        })
    }

    /// Asks it to end (SIGTERM) and waits for that.
    #[track_caller]
    pub fn stop(&mut self) -> ExitStatus {
        if self.exited().is_none() {
            self.signal(Signal::SIGTERM);
        }
        self.wait()
    }

    /// Waits for its end.
    #[track_caller]
    pub fn wait(&mut self) -> ExitStatus {
        let name = self.name.clone();
        wait_until(&format!("{name} to end"), || self.exited().is_some());
        self.exited().expect("it has ended")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if self.keeps
            && !std::thread::panicking()
            && self.child.try_wait().is_ok_and(|end| end.is_none())
        {
            self.signal(Signal::SIGTERM);
            let asked = Instant::now();
            // One that is stopped, or waits for others that are gone, is killed after all.
            while asked.elapsed() < STOP_TIMEOUT && self.exited().is_none() {
                pause_before_retry(Duration::from_millis(10));
            }
        }
        self.kill();
        if std::thread::panicking() {
            let log = self.log();
            // what the waiting asked
            let asked = |line: &&str| !line.contains("Processing srvr command");
            let lines: Vec<&str> = log.lines().filter(asked).collect();
            let from = lines.len().saturating_sub(80);
            eprintln!("---- log of {} (last lines) ----", self.name);
            eprintln!("{}", lines[from..].join("\n"));
        }
    }
}

/// `wrapper`, which starts what follows it, with a command, its folder and its variables.
pub fn behind(mut wrapper: Command, command: &Command) -> Command {
    wrapper.arg(command.get_program()).args(command.get_args());
    if let Some(dir) = command.get_current_dir() {
        wrapper.current_dir(dir);
    }
    for (key, value) in command.get_envs() {
        match value {
            Some(value) => wrapper.env(key, value),
            None => wrapper.env_remove(key),
        };
    }
    wrapper
}

/// A command that may have up to `limit` files open.
pub fn with_open_files(limit: u32, command: &Command) -> Command {
    let mut shell = Command::new("sh");
    let script = format!("ulimit -n {limit}; exec \"$@\"");
    shell.args(["-c", &script, "sh"]);
    behind(shell, command)
}

/// A command that finds an empty disk of `kb` kilobytes in the place of a folder. The disk is gone when the command has
/// ended; until then [`Process::path`] leads there. Needs root.
pub fn with_small_disk(folder: &Path, kb: u32, command: &Command) -> Command {
    std::fs::create_dir_all(folder).expect("a folder to mount on");
    let mut unshare = Command::new("unshare");
    let script =
        format!("mount -t tmpfs -o size={kb}k small '{}' && exec \"$@\"", folder.display());
    unshare.args(["--mount", "sh", "-c", &script, "sh"]);
    behind(unshare, command)
}

/// Output and status of a finished program.
#[derive(Debug, Clone)]
pub struct Finished {
    pub status: ExitStatus,
    pub stdout: String,
    pub stderr: String,
}

impl Finished {
    /// stdout of a program that must have succeeded.
    #[track_caller]
    pub fn success(self) -> String {
        assert!(
            self.status.success(),
            "{}\n---- stdout ----\n{}\n---- stderr ----\n{}",
            self.status,
            self.stdout,
            self.stderr
        );
        self.stdout
    }
}

/// Starts a program. The basic run defers the test if the program is missing, or is one of [`EXTENDED_PROGRAMS`].
fn spawn(command: &mut Command) -> io::Result<Child> {
    let program = Path::new(command.get_program()).file_name().unwrap_or_default();
    let program = program.to_string_lossy().into_owned();
    if EXTENDED_PROGRAMS.contains(&program.as_str()) {
        defer_to_extended_run(&format!("it needs {program}"));
    }

    let start = Instant::now();
    loop {
        match command.spawn() {
            Err(e) if e.kind() == ErrorKind::NotFound => {
                defer_to_extended_run(&format!("{program} is missing"));
                return Err(e);
            }
            // A script that a test has just written may still be open in a program that another test started at that moment.
            Err(e)
                if e.kind() == ErrorKind::ExecutableFileBusy && start.elapsed() < TEST_TIMEOUT =>
            {
                pause_before_retry(Duration::from_millis(5));
            }
            done => return done,
        }
    }
}

/// Runs a program to its end with `stdin` as its input; panics when it takes longer than
/// [`TEST_TIMEOUT`].
#[track_caller]
pub fn run(mut command: Command, stdin: &[u8]) -> Finished {
    let dir = tempfile::tempdir().expect("a temporary folder");
    let (out, err) = (dir.path().join("out"), dir.path().join("err"));
    command
        .stdin(Stdio::piped())
        .stdout(File::create(&out).expect("a temporary file"))
        .stderr(File::create(&err).expect("a temporary file"));
    let mut child = spawn(&mut command).unwrap_or_else(|e| panic!("cannot start {command:?}: {e}"));
    let mut pipe = child.stdin.take().expect("stdin is a pipe");
    let input = stdin.to_owned();
    // The program may end without reading it all: a broken pipe is its right.
    let writer = std::thread::spawn(move || pipe.write_all(&input));
    let start = Instant::now();
    let read = |path| {
        let bytes = std::fs::read(path).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    };
    let status = loop {
        if let Some(status) = child.try_wait().expect("our own child") {
            break status;
        }
        if start.elapsed() > TEST_TIMEOUT {
            let _ = child.kill();
            let _ = child.wait();
            panic!(
                "{command:?} did not end within {TEST_TIMEOUT:?}\n{}\n{}",
                read(&out),
                read(&err)
            );
        }
        pause_before_retry(Duration::from_millis(5));
    };
    let _ = writer.join();
    Finished { status, stdout: read(&out), stderr: read(&err) }
}
