//! One ZooKeeper server with TLS: reads, handshakes, and the memory of idle clients.

#![allow(clippy::disallowed_methods, reason = "reads the clock")]

use std::io::{Read, Write};
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use harness::load::round::Round;
use harness::load::wire::Wire;

use crate::installation::ON_ZOOKEEPER;
use crate::measure::{Kind, Measured, compare, resident_mib, settle};
use crate::plan::{Group, Plan};
use crate::program::{Each, Program};
use crate::report::{CPU_PER_REQUEST, RESIDENT, Report};
use crate::side::{Side, free_addr};
use crate::tls::{Tls, on_threads, use_port};
use crate::zk_load::{ZkLoad, ZkOp};
use crate::zookeeper;

const GET: &str = "zk-server, get over TLS, 64 in flight";
const HANDSHAKES: &str = "zk-server, TLS handshakes";
const IDLE: &str = "zk-server, 10000 idle TLS clients";

const IDLE_CLIENTS: usize = 10_000;
/// Time limit for all of them to connect. A session lasts longer without a ping.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(400);

/// Starts a server. The address of the result is that with TLS.
fn start(plan: &Plan, program: Program, dir: &Path, tls: &Tls) -> Result<Side> {
    let addr = free_addr()?;
    let lines = format!(
        "secureClientPort={}\nsecureClientPortAddress={}\n\
         serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory\n\
         ssl.keyStore.location={}\nssl.trustStore.location={}\n\
         maxClientCnxns=0\nmaxSessionTimeout=600000",
        addr.port(),
        addr.ip(),
        tls.key_store.display(),
        tls.trust_store.display(),
    );
    let dir = dir.join(program.key());
    use_port(zookeeper::start(plan, program, &dir, &lines)?, addr)
}

pub(crate) fn run(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    if !plan.wants_any(Group::Security, [GET, HANDSHAKES, IDLE]) {
        return Ok(());
    }
    let (tls, programs) = (Tls::new(dir)?, plan.programs(&ON_ZOOKEEPER));
    let servers = Each::try_new(&programs, |program| start(plan, program, dir, &tls))?;
    if plan.wants(Group::Security, GET) {
        let mut sides = servers.try_map(|_, server| {
            let load = ZkLoad::prepare_over(tls.connect(server.addr)?, "load")?;
            Ok(Measured::new([server], load))
        })?;
        let get = |load: &mut ZkLoad, until| load.run(ZkOp::Get, 64, until);
        let rounds = compare(plan, &mut sides, Kind::Timed, &get)?;
        report.add(GET, CPU_PER_REQUEST, &rounds, Round::cpu_us_per_operation);
        report.add_latencies(GET, &rounds);
    }
    if plan.wants(Group::Security, HANDSHAKES) {
        let sides = servers.try_map(|_, server| Ok(Measured::new([server], server.addr)))?;
        tls.handshakes(plan, HANDSHAKES, sides, ask_srvr, report)?;
    }
    if plan.wants(Group::Security, IDLE) {
        proto_runtime::process::limits::raise_open_files()?;
        // One after the other: both at once are more files than many systems let a process have.
        let once = Each::try_new(&programs, |program| {
            idle_mib(start(plan, program, &dir.join("idle"), &tls)?, &tls)
        })?;
        report.add_values(IDLE, RESIDENT, &[once], |&mib| mib);
    }
    Ok(())
}

/// Opens no session, which would wait for the disk.
fn ask_srvr(wire: &mut Wire) -> Result<()> {
    wire.write_all(b"srvr")?;
    let mut text = String::new();
    // A server may close without notice after its answer.
    let end = wire.read_to_string(&mut text);
    ensure!(text.contains("Mode: "), "no answer to srvr: {end:?}");
    Ok(())
}

fn idle_mib(server: Side, tls: &Tls) -> Result<f64> {
    let (addr, begun, taken) = (server.addr, Instant::now(), AtomicUsize::new(0));
    let mut clients = on_threads(&|| {
        let mut clients = Vec::new();
        while taken.fetch_add(1, Ordering::AcqRel) < IDLE_CLIENTS {
            let is_in_time = begun.elapsed() < CONNECT_TIMEOUT;
            ensure!(is_in_time, "not all have connected in {CONNECT_TIMEOUT:?}");
            clients.push(ZkLoad::over(tls.connect(addr)?)?);
        }
        Ok(clients)
    })?;
    settle(&[server.pid()])?;
    let mib = resident_mib(server.pid())?;
    // The oldest connections are the first that a server would close.
    let mut oldest = clients.iter_mut().filter_map(|each| each.first_mut());
    oldest.try_for_each(ZkLoad::check_session)?;
    // Before its clients: it would log the end of each.
    drop(server);
    Ok(mib)
}
