//! Rounds of ours and Apache's in turn, and what they cost the servers.
//!
//! Only neighbouring rounds are compared: a machine's speed changes within minutes, and its
//! neighbours' within seconds. Apache's round goes first and lasts as long as asked; ours of a
//! writing load then does the same number of requests, so that both sides hold and snapshot, roll
//! and delete as much.

#![allow(
    clippy::disallowed_methods,
    reason = "a benchmark reads clocks and starts what it measures"
)]

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use harness::load::process;
use harness::load::round::{Round, Until, pipelined};
use nix::time::{ClockId, clock_gettime};

use super::Plan;
use super::side::Side;
use super::table::Comparison;

/// Servers and the load generator that is connected to one of them.
#[derive(Debug)]
pub struct Measured<L> {
    pub servers: Vec<Side>,
    pub load: L,
}

impl<L> Measured<L> {
    /// One round and what it cost, with the work that it left behind (snapshots, deletions).
    pub fn round(&mut self, run: impl FnOnce(&mut L) -> Result<Round>) -> Result<Round> {
        costed(&self.servers, || run(&mut self.load))
    }
}

/// Runs a round, and adds to it the CPU time that `servers` spend until they are idle again.
pub(super) fn costed(servers: &[Side], run: impl FnOnce() -> Result<Round>) -> Result<Round> {
    let (cpu, user) = settled(servers)?;
    let mut round = run()?;
    let (cpu_then, user_then) = settled(servers)?;
    (round.cpu, round.user) = (cpu_then - cpu, user_then - user);
    Ok(round)
}

/// CPU time and user time of all servers, once they have nothing more to do.
fn settled(servers: &[Side]) -> Result<(Duration, Duration)> {
    let pids = || servers.iter().map(Side::pid);
    pids().try_for_each(settle)?;
    let cpu = pids().map(process::cpu_time).sum::<Result<_>>()?;
    Ok((cpu, pids().map(process::user_time).sum::<Result<_>>()?))
}

/// Polls until `is_done`, for up to five minutes. The error names `what`.
pub(super) fn wait_for(what: &str, mut is_done: impl FnMut() -> Result<bool>) -> Result<()> {
    const TIMEOUT: Duration = Duration::from_secs(300);
    let begun = Instant::now();
    while !is_done()? {
        ensure!(begun.elapsed() < TIMEOUT, "waited {TIMEOUT:?} for {what}");
        std::thread::sleep(Duration::from_millis(50));
    }
    Ok(())
}

/// Repeats a round of Apache's until its requests get no cheaper, but not for ever: a JVM that still
/// compiles its hot paths is no measure, and how long that takes differs from machine to machine.
pub(super) fn until_warm(mut round: impl FnMut() -> Result<Round>) -> Result<()> {
    const MAX_ROUNDS: usize = 12;
    let (mut best, mut since) = (f64::MAX, 0);
    for _ in 0..MAX_ROUNDS {
        let cost = round().context("warm-up")?.cpu_us_per_operation();
        since = if cost < best * 0.95 { 0 } else { since + 1 };
        best = best.min(cost);
        if since == 2 {
            break;
        }
    }
    Ok(())
}

/// Waits until a process has nothing more to do, but not for ever.
pub(super) fn settle(pid: u32) -> Result<()> {
    settle_since(pid, Instant::now())
}

/// As [`settle`], with one time limit for all servers.
pub(super) fn settle_all(servers: &[Side]) -> Result<()> {
    let begun = Instant::now();
    let mut pids = servers.iter().map(Side::pid);
    pids.try_for_each(|pid| settle_since(pid, begun))
}

fn settle_since(pid: u32, begun: Instant) -> Result<()> {
    const STEP: Duration = Duration::from_millis(50);
    let mut last = process::cpu_time(pid)?;
    while begun.elapsed() < Duration::from_secs(5) {
        std::thread::sleep(STEP);
        let now = process::cpu_time(pid)?;
        if now - last < STEP / 25 {
            break;
        }
        last = now;
    }
    Ok(())
}

/// Method that makes rounds of a load comparable.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// both sides for the same time
    Reads,
    /// both sides the same number of requests
    Writes,
}

/// Both sides and how often they are compared.
#[derive(Debug)]
pub struct Pair<L> {
    pub ours: Measured<L>,
    /// missing where ours runs alone
    pub java: Option<Measured<L>>,
    pub rounds: usize,
    pub time: Duration,
}

impl<L> Pair<L> {
    /// Two single servers, each with the load generator that `connect` makes for it.
    pub fn of_servers(
        plan: &Plan,
        (ours, java): (Side, Option<Side>),
        connect: impl Fn(SocketAddr) -> Result<L>,
    ) -> Result<Self> {
        let measured = |side: Side| -> Result<_> {
            let load = connect(side.addr)?;
            let servers = vec![side];
            Ok(Measured { servers, load })
        };
        Ok(Self {
            ours: measured(ours)?,
            java: java.map(measured).transpose()?,
            rounds: plan.rounds,
            time: plan.time,
        })
    }

    /// Replaces the load generators by those that `load` makes for the first server of each side.
    pub fn with_load<M>(self, load: impl Fn(&Side) -> M) -> Pair<M> {
        let replace = |Measured { servers, .. }: Measured<L>| Measured {
            load: load(&servers[0]),
            servers,
        };
        Pair {
            ours: replace(self.ours),
            java: self.java.map(replace),
            rounds: self.rounds,
            time: self.time,
        }
    }

    /// The first server of each side.
    pub fn servers(&self) -> (&Side, Option<&Side>) {
        let java = self.java.as_ref().map(|java| &java.servers[0]);
        (&self.ours.servers[0], java)
    }

    /// Compares one load. `before` runs around every pair of rounds and measures their floor.
    pub fn compare(
        &mut self,
        name: &str,
        kind: Kind,
        before: &mut dyn FnMut() -> Result<f64>,
        run: &dyn Fn(&mut L, Until) -> Result<Round>,
    ) -> Result<Comparison> {
        let mut comparison = Comparison::new(name);
        for _ in 0..self.rounds {
            let floor = before()?;
            let (ours, java) = self.pair(kind, self.time, run)?;
            comparison.floor.push(floor.midpoint(before()?));
            comparison.pairs.push((ours, java));
        }
        Ok(comparison)
    }

    /// Runs a load in rounds of `time` until Apache's server is warm.
    pub fn warm_up(
        &mut self,
        kind: Kind,
        time: Duration,
        run: &dyn Fn(&mut L, Until) -> Result<Round>,
    ) -> Result<()> {
        if self.java.is_none() {
            return self.pair(kind, time, run).map(drop);
        }
        until_warm(|| Ok(self.pair(kind, time, run)?.1.unwrap_or_default()))
    }

    /// As [`Self::warm_up`] in less time: ours gets a single round.
    pub fn warm_up_java(&mut self, run: &dyn Fn(&mut L, Until) -> Result<Round>) -> Result<()> {
        let until = Until::Time(self.time);
        if let Some(java) = &mut self.java {
            until_warm(|| java.round(|load| run(load, until)))?;
        }
        run(&mut self.ours.load, Until::Time(self.time / 4)).map(drop)
    }

    fn pair(
        &mut self,
        kind: Kind,
        time: Duration,
        run: &dyn Fn(&mut L, Until) -> Result<Round>,
    ) -> Result<(Round, Option<Round>)> {
        let timed = |side: &mut Measured<L>| side.round(|load| run(load, Until::Time(time)));
        let java = self.java.as_mut().map(timed).transpose()?;
        let until = match (kind, &java) {
            (Kind::Writes, Some(java)) => Until::Count(java.operations),
            _ => Until::Time(time),
        };
        let ours = self.ours.round(|load| run(load, until))?;
        Ok((ours, java))
    }
}

/// A server that does nothing but answer: what a round trip costs kernel and load generator.
#[derive(Debug)]
pub struct EchoProbe {
    stream: TcpStream,
}

impl EchoProbe {
    /// A getData request and its answer have about this length.
    const FRAME: [u8; 160] = [0; 160];

    pub fn new() -> Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let stream = TcpStream::connect(listener.local_addr()?)?;
        let (mut echo, _) = listener.accept()?;
        for stream in [&stream, &echo] {
            stream.set_nodelay(true)?;
        }
        // It ends with its connection.
        std::thread::spawn(move || {
            let mut frame = Self::FRAME;
            while echo.read_exact(&mut frame).is_ok() && echo.write_all(&frame).is_ok() {}
        });
        Ok(Self { stream })
    }

    pub fn p99_us(&mut self, time: Duration) -> Result<f64> {
        let length = (Self::FRAME.len() - 4) as u32;
        let request = |out: &mut Vec<u8>| {
            out.extend(length.to_be_bytes());
            out.extend(&Self::FRAME[4..]);
        };
        let stream = &mut self.stream;
        let round = pipelined(stream, 1, Until::Time(time), request, |_| Ok(0))?;
        Ok(round.percentile(0.99))
    }
}

/// A server that does nothing but keep what it gets: what a byte that is received and written costs
/// the kernel.
#[derive(Debug)]
pub struct KeepProbe {
    stream: TcpStream,
    /// CPU time of the probe's thread so far, in nanoseconds
    cpu: Arc<AtomicU64>,
}

impl KeepProbe {
    /// Files as large as the segments of the broker's topic; the one before is deleted.
    const FILE: u64 = 128 << 20;

    /// Keeps frames of `size` bytes in `dir`.
    pub fn new(dir: &Path, size: usize) -> Result<Self> {
        fs::create_dir_all(dir)?;
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let stream = TcpStream::connect(listener.local_addr()?)?;
        let (peer, _) = listener.accept()?;
        for stream in [&stream, &peer] {
            stream.set_nodelay(true)?;
        }
        let cpu = Arc::new(AtomicU64::new(0));
        let (path, spent) = (dir.join("keep.probe"), cpu.clone());
        // It ends with its connection.
        std::thread::spawn(move || Self::keep(peer, &path, size, &spent));
        Ok(Self { stream, cpu })
    }

    fn keep(mut peer: TcpStream, path: &Path, size: usize, cpu: &AtomicU64) -> Result<()> {
        let mut frame = vec![0; 4 + size];
        let mut file = File::create(path)?;
        let mut written = 0;
        while peer.read_exact(&mut frame).is_ok() {
            file.write_all(&frame)?;
            written += frame.len() as u64;
            if written >= Self::FILE {
                fs::remove_file(path)?;
                file = File::create(path)?;
                written = 0;
            }
            let spent: Duration = clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID)?.into();
            cpu.store(spent.as_nanos() as u64, Ordering::Relaxed);
            peer.write_all(&[0, 0, 0, 1, 0])?;
        }
        Ok(())
    }

    /// CPU seconds for a GB, `window` frames in flight.
    pub fn cpu_s_per_gb(&mut self, size: usize, window: usize, time: Duration) -> Result<f64> {
        let mut frame = (size as u32).to_be_bytes().to_vec();
        frame.resize(4 + size, b'x');
        let spent = |cpu: &AtomicU64| Duration::from_nanos(cpu.load(Ordering::Relaxed));
        let before = spent(&self.cpu);
        let mut round = pipelined(
            &mut self.stream,
            window,
            Until::Time(time),
            |out| out.extend_from_slice(&frame),
            |_| Ok(frame.len() as u64),
        )?;
        round.cpu = spent(&self.cpu) - before;
        Ok(round.cpu_s_per_gb())
    }
}

/// The disk's own price of a commit: p99 of a small append and `fdatasync`, in microseconds.
#[derive(Debug)]
pub struct DiskProbe {
    file: File,
    at: u64,
}

impl DiskProbe {
    /// Approximate size of the data that one `fdatasync` covers at 64 requests of 100 bytes in
    /// flight.
    const APPEND: [u8; 8192] = [1; 8192];
    const SIZE: u64 = 64 << 20;

    /// A preallocated file in `dir`, as a transaction log is one.
    pub fn new(dir: &Path) -> Result<Self> {
        fs::create_dir_all(dir)?;
        let file = File::create(dir.join("fdatasync.probe"))?;
        file.set_len(Self::SIZE)?;
        file.sync_all()?;
        Ok(Self { file, at: 0 })
    }

    pub fn p99_us(&mut self, time: Duration) -> Result<f64> {
        let mut round = Round::default();
        let start = Instant::now();
        while start.elapsed() < time {
            let before = Instant::now();
            self.file.write_all_at(&Self::APPEND, self.at)?;
            self.file.sync_data()?;
            self.at = (self.at + Self::APPEND.len() as u64) % Self::SIZE;
            round.latencies.push(before.elapsed().as_micros() as u32);
        }
        round.latencies.sort_unstable();
        Ok(round.percentile(0.99))
    }
}
