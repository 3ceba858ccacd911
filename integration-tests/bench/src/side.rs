//! A server under measurement: started on a free loopback port in a folder of its own, and ended with the value.

#![allow(clippy::disallowed_methods, reason = "starts servers and times them")]

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use nix::sys::signal::{self, Signal};
use nix::unistd::Pid;

use crate::measure::{resident_mib, settle};
use crate::program::Each;
use crate::report::{FIRST_ANSWER, RESIDENT, Report};

/// Maximum duration of a start or a stop.
const START_TIMEOUT: Duration = Duration::from_mins(2);

/// A running server under measurement.
#[derive(Debug)]
pub(crate) struct Side {
    pub(crate) child: Child,
    pub(crate) addr: SocketAddr,
    /// from exec to the first answer
    pub(crate) ready: Duration,
    pub(crate) log: PathBuf,
}

impl Drop for Side {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Side {
    pub(crate) fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Starts `command` with its output in `dir`, and waits until `answers` is true.
    pub(crate) fn start(
        mut command: Command,
        dir: &Path,
        addr: SocketAddr,
        answers: impl Fn(SocketAddr) -> bool,
    ) -> Result<Self> {
        let log = dir.join("out.log");
        let out = File::create(&log)?;
        command.stdin(Stdio::null()).stdout(out.try_clone()?).stderr(out);
        let start = Instant::now();
        let child = command.spawn().with_context(|| format!("cannot start {command:?}"))?;
        let mut side = Self { child, addr, ready: Duration::ZERO, log };
        while !answers(addr) {
            if side.child.try_wait()?.is_some() || start.elapsed() > START_TIMEOUT {
                let output = fs::read_to_string(&side.log).unwrap_or_default();
                bail!("{command:?} does not serve on {addr}:\n{output}");
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        side.ready = start.elapsed();
        Ok(side)
    }

    /// Ends it as an operator does.
    pub(crate) fn stop(&mut self) -> Result<()> {
        self.stop_within(START_TIMEOUT)
    }

    pub(crate) fn stop_within(&mut self, timeout: Duration) -> Result<()> {
        signal::kill(Pid::from_raw(self.pid() as i32), Signal::SIGTERM)?;
        let begun = Instant::now();
        while self.child.try_wait()?.is_none() {
            ensure!(begun.elapsed() < timeout, "it has not stopped in time");
            std::thread::sleep(Duration::from_millis(10));
        }
        Ok(())
    }

    pub(crate) fn kill(&mut self) -> Result<()> {
        self.child.kill()?;
        Ok(self.child.wait().map(drop)?)
    }

    /// Returns the seconds that its start took, and its memory in MiB once it is idle.
    pub(crate) fn start_figures(&self) -> Result<(f64, f64)> {
        settle(&[self.pid()])?;
        Ok((self.ready.as_secs_f64(), resident_mib(self.pid())?))
    }
}

/// Adds the rows of [`Side::start_figures`].
pub(crate) fn add_starts(report: &mut Report, load: &str, rounds: &[Each<(f64, f64)>]) {
    report.add_values(load, FIRST_ANSWER, rounds, |start| start.0);
    report.add_values(load, RESIDENT, rounds, |start| start.1);
}

/// Returns the class path of one of Apache's programs, which is fetched on first use.
pub(crate) fn class_path(peer: &str) -> Result<String> {
    let java = harness::peers::java().map_err(anyhow::Error::msg)?;
    Ok(java.class_path(peer))
}

/// Returns a port of the loopback interface that no process listens on now.
pub(crate) fn free_addr() -> Result<SocketAddr> {
    Ok(TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?)
}

/// Whether a ZooKeeper server answers `srvr`.
pub(crate) fn answers_srvr(addr: SocketAddr) -> bool {
    let ask = || -> std::io::Result<String> {
        let mut stream = TcpStream::connect_timeout(&addr, Duration::from_secs(1))?;
        stream.set_read_timeout(Some(Duration::from_secs(5)))?;
        stream.write_all(b"srvr")?;
        let mut text = String::new();
        stream.read_to_string(&mut text)?;
        Ok(text)
    };
    ask().is_ok_and(|text| text.contains("Mode: "))
}

/// An ApiVersions request: size 10, key 18, version 0, correlation 1, no client id.
pub(crate) const API_VERSIONS: [u8; 14] = [0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 255, 255];

/// Whether a broker answers ApiVersions v0.
pub(crate) fn answers_api_versions(addr: SocketAddr) -> bool {
    let ask = || -> std::io::Result<[u8; 10]> {
        let mut stream = TcpStream::connect_timeout(&addr, Duration::from_secs(1))?;
        stream.set_read_timeout(Some(Duration::from_secs(5)))?;
        stream.write_all(&API_VERSIONS)?;
        let mut head = [0; 10];
        stream.read_exact(&mut head)?;
        Ok(head)
    };
    ask().is_ok_and(|head| head[8..] == [0, 0])
}
