//! One ZooKeeper server with TLS: reads, handshakes, and the memory of idle clients.

#![allow(clippy::disallowed_methods, reason = "reads the clock")]

use std::io::{Read, Write};
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use harness::load::round::Round;
use harness::load::wire::Wire;

use super::tls::{Tls, on_threads, use_port};
use crate::Plan;
use crate::measure::{Kind, Pair, settle};
use crate::side::{Side, free_addr};
use crate::table::{Table, Target, or_nan};
use crate::zk_load::{ZkLoad, ZkOp};
use crate::zookeeper::{class_path, start_with};

const GET: &str = "zk-server, get over TLS, 64 in flight";
const HANDSHAKES: &str = "zk-server, TLS handshakes";
pub(super) const LOADS: [&str; 2] = [GET, HANDSHAKES];
pub(super) const IDLE: &str = "zk-server, 10000 idle TLS clients";

const IDLE_CLIENTS: usize = 10_000;
/// Time limit for all of them to connect. A session lasts longer without a ping.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(400);

/// Starts Apache's server if a class path is given. The address of the result is that with TLS.
fn start(plan: &Plan, java: Option<&str>, dir: &Path, tls: &Tls) -> Result<Side> {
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
    let dir = dir.join(java.map_or("zk-ours", |_| "zk-java"));
    use_port(start_with(plan, java, &dir, &lines)?, addr)
}

pub(super) fn run(plan: &Plan, dir: &Path, table: &mut Table) -> Result<()> {
    let tls = Tls::new(dir)?;
    let ours = start(plan, None, dir, &tls)?;
    let java = plan.with_java(|| start(plan, Some(&class_path()?), dir, &tls))?;
    let mut pair = Pair::of_servers(plan, (ours, java), |addr| {
        ZkLoad::prepare_over(tls.connect(addr)?, "load")
    })?;
    if plan.wants(GET) {
        let get = |load: &mut ZkLoad, until| load.run(ZkOp::Get, 64, until);
        pair.warm_up_java(&get)?;
        let c = pair.compare(GET, Kind::Reads, &mut || Ok(0.0), &get)?;
        let twentieth = Target::Ratio(0.05);
        table.row(&c, "CPU us/op", twentieth, Round::cpu_us_per_operation);
        table.row(&c, "op/s", Target::None, Round::operations_per_second);
    }
    if plan.wants(HANDSHAKES) {
        tls.handshakes(HANDSHAKES, pair, ask_srvr, table)?;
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

pub(super) fn idle(plan: &Plan, dir: &Path, table: &mut Table) -> Result<()> {
    proto_runtime::process::limits::raise_open_files()?;
    let tls = Tls::new(dir)?;
    // One after the other: both at once are more files than many systems let a process have.
    let ours = idle_mb(start(plan, None, dir, &tls)?, &tls)?;
    let java = or_nan(plan.with_java(class_path)?, |class_path| {
        idle_mb(start(plan, Some(&class_path), dir, &tls)?, &tls)
    });
    let theirs = java.as_ref().map_or(f64::NAN, |mb| *mb);
    let values = (ours, theirs, ours / theirs);
    table.plain(IDLE, "resident MB", values, Target::Ours(65.0));
    // Ours has its row even if Apache's has failed.
    java.map(drop)
}

fn idle_mb(server: Side, tls: &Tls) -> Result<f64> {
    let (addr, begun, taken) = (server.addr, Instant::now(), AtomicUsize::new(0));
    let mut clients = on_threads(&|| {
        let mut clients = Vec::new();
        while taken.fetch_add(1, Ordering::Relaxed) < IDLE_CLIENTS {
            let is_in_time = begun.elapsed() < CONNECT_TIMEOUT;
            ensure!(is_in_time, "not all have connected in {CONNECT_TIMEOUT:?}");
            clients.push(ZkLoad::over(tls.connect(addr)?)?);
        }
        Ok(clients)
    })?;
    settle(server.pid())?;
    let kib = server.resident_kib()?;
    // The oldest connections are the first that a server would close.
    let mut oldest = clients.iter_mut().filter_map(|each| each.first_mut());
    oldest.try_for_each(ZkLoad::check_session)?;
    // Before its clients: it would log the end of each.
    drop(server);
    Ok(kib as f64 * 1024.0 / 1e6)
}
