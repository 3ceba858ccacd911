//! One ZooKeeper server with large replies, and its memory after a large tree.

#![allow(clippy::disallowed_methods, reason = "reads the clock, and resets a peak in /proc")]

use std::fmt::Write as _;
use std::io::Write as _;
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;
use harness::load::process::{counter, resident_kib};
use harness::load::round::{Inbox, Round, Until};
use harness::load::wire::Wire;
use proto::jute::Jute;
use proto::zk::OpCode;
use proto::zk::request::{DeleteRequest, PathWatchRequest, SetDataRequest};
use socket2::{Domain, Socket, Type};

use crate::installation::ON_ZOOKEEPER;
use crate::measure::{Kind, Measured, compare, resident_mib, settle};
use crate::plan::{Group, Plan};
use crate::program::{Each, Program};
use crate::report::{CPU_PER_REQUEST, Report};
use crate::side::Side;
use crate::zk_load::{self, ZkLoad};
use crate::zookeeper;

pub(crate) const GET: &str = "get of 500 KB";
pub(crate) const CHILDREN: &str = "list of 100000 children";
pub(crate) const WATCHERS: &str = "1000 watchers of 800 KB";
pub(crate) const DELETED: &str = "1000000 znodes deleted";

pub(crate) const GROWTH: &str = "MB of growth";
pub(crate) const CLOSED: &str = "closed clients";
pub(crate) const FULL: &str = "resident MiB before";
pub(crate) const KEPT: &str = "resident MiB within a minute";

const LINES: &str = "maxClientCnxns=0\nmaxSessionTimeout=600000";
const WINDOW: usize = 500;
const WATCHER_COUNT: usize = 1000;
const WATCHED_BYTES: usize = 800_000;
const DELETED_COUNT: u64 = 1_000_000;
const ETHERNET_SEGMENT_BYTES: u32 = 1460;

pub(crate) fn run(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    let wants = |load| plan.wants(Group::Reads, load);
    if ![GET, CHILDREN, WATCHERS, DELETED].into_iter().any(wants) {
        return Ok(());
    }

    let start = |program: Program| zookeeper::start(plan, program, &dir.join(program.key()), LINES);
    let mut servers = Each::try_new(&plan.programs(&ON_ZOOKEEPER), start)?;
    if wants(WATCHERS) {
        // A second round would find the memory of the first one.
        let rounds = servers.rounds(1, |_, server| notify_watchers(server))?;
        report.add_values(WATCHERS, GROWTH, &rounds, |result| result.0);
        report.add_values(WATCHERS, CLOSED, &rounds, |result| result.1 as f64);
    }

    let mut sides = servers.try_map(|_, server| {
        let mut load = ZkLoad::connect(server.addr)?;
        fill(&mut load, "/large", 100_000)?;
        set(&mut load, "/large", 500_000)?;
        Ok(Measured::new([server], load))
    })?;
    for (name, op) in [(GET, OpCode::GetData), (CHILDREN, OpCode::GetChildren2)] {
        if wants(name) {
            let request = PathWatchRequest { path: "/large", watch: false };
            let read =
                |load: &mut ZkLoad, until| load.repeat(op, 1, until, |_, out| request.write(out));
            let rounds = compare(plan, &mut sides, Kind::Timed, &read)?;
            report.add(name, CPU_PER_REQUEST, &rounds, Round::cpu_us_per_operation);
        }
    }
    drop(servers);

    if wants(DELETED) {
        let programs = plan.programs(&[Program::Ours, Program::Baseline]);
        let rounds = [Each::try_new(&programs, |program| {
            fill_and_delete(&zookeeper::start(
                plan,
                program,
                &dir.join("deleted").join(program.key()),
                LINES,
            )?)
        })?];
        report.add_values(DELETED, FULL, &rounds, |memory| memory.0);
        report.add_values(DELETED, KEPT, &rounds, |memory| memory.1);
    }
    Ok(())
}

fn fill(load: &mut ZkLoad, parent: &str, children: u64) -> Result<Round> {
    load.make(parent)?;
    load.create(children, WINDOW, |number, path| {
        let _ = write!(path, "{parent}/{number}");
    })
}

fn set(load: &mut ZkLoad, path: &str, bytes: usize) -> Result<Round> {
    let data = vec![b'x'; bytes];
    let request = SetDataRequest { path, data: Some(&data), version: -1 };
    load.repeat(OpCode::SetData, 1, Until::Count(1), |_, out| request.write(out))
}

/// The large packets of the loopback device would give each socket room for a whole reply.
fn connect_with_small_packets(addr: SocketAddr) -> Result<ZkLoad> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.set_tcp_mss(ETHERNET_SEGMENT_BYTES)?;
    socket.set_read_timeout(Some(Duration::from_secs(60)))?;
    socket.connect(&addr.into())?;
    ZkLoad::over(Wire::Plain(TcpStream::from(socket)))
}

/// Changes a znode, which all watchers then ask for before one reads its reply. Returns the MB by which the server has grown, and
/// the number of watchers that got no reply.
fn notify_watchers(server: &Side) -> Result<(f64, usize)> {
    let path = "/config";
    let mut writer = ZkLoad::connect(server.addr)?;
    writer.make(path)?;

    let watch = PathWatchRequest { path, watch: true };
    let mut watchers = Vec::new();
    for _ in 0..WATCHER_COUNT {
        let mut watcher = connect_with_small_packets(server.addr)?;
        watcher.repeat(OpCode::GetData, 1, Until::Count(1), |_, out| watch.write(out))?;
        watchers.push(watcher.into_wire());
    }

    // This value resets the peak of the resident memory (proc(5)).
    std::fs::write(format!("/proc/{}/clear_refs", server.pid()), "5")?;
    let before_kib = resident_kib(server.pid())?;
    set(&mut writer, path, WATCHED_BYTES)?;

    let mut get = Vec::new();
    zk_load::get(&mut get, 2, path);
    for watcher in &mut watchers {
        Inbox::default().receive(watcher)?;
        watcher.write_all(&get)?;
    }
    settle(&[server.pid()])?;

    watchers.retain_mut(|watcher| {
        Inbox::default().receive(watcher).is_ok_and(|reply| reply.len() > WATCHED_BYTES)
    });
    let growth_kib = counter(server.pid(), "status", "VmHWM:")?.saturating_sub(before_kib);
    Ok((growth_kib as f64 * 1024.0 / 1e6, WATCHER_COUNT - watchers.len()))
}

/// Returns the resident MiB with the znodes, and when most of them are given back or a minute has passed.
fn fill_and_delete(server: &Side) -> Result<(f64, f64)> {
    let mut load = ZkLoad::connect(server.addr)?;
    fill(&mut load, "/many", DELETED_COUNT)?;
    let full = resident_mib(server.pid())?;

    load.repeat(OpCode::Delete, WINDOW, Until::Count(DELETED_COUNT), |number, out| {
        DeleteRequest { path: &format!("/many/{number}"), version: -1 }.write(out);
    })?;

    let deleted = Instant::now();
    while resident_mib(server.pid())? > full / 5.0 && deleted.elapsed() < Duration::from_secs(59) {
        std::thread::sleep(Duration::from_secs(1));
    }
    Ok((full, resident_mib(server.pid())?))
}
