//! Ten thousand sessions on one server of an ensemble, each with a watch on one znode: what they take
//! there, and how long it is until all of them are notified that it has changed.

#![allow(clippy::disallowed_methods, reason = "a load generator reads the clock")]

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use harness::load::process;
use harness::load::round::Round;
use harness::zk::oracle::{Acls, Request};
use harness::zk::{Ensemble, ZkClient, frame, plain_connect};
use proto::jute::Jute;
use proto::zk::OpCode;
use proto::zk::op::xid;
use proto::zk::request::{ConnectRequest, PathWatchRequest};
use proto::zk::response::ReplyHeader;

use crate::ensemble::{Refused, SERVERS, SESSION_MS, pids};
use crate::measure::cpu_time;
use crate::plan::Plan;
use crate::program::Each;
use crate::report::Report;
use crate::warm_up::until_warm;

pub(crate) const LOAD: &str = "10000 sessions with a watch";
const WATCHERS: usize = 10_000;
/// Sessions that are opened at a time.
const CONCURRENT_CONNECTS: usize = 100;
const PATH: &str = "/storm";

pub(crate) fn run(plan: &Plan, ensembles: &Each<Ensemble>, report: &mut Report) -> Result<()> {
    proto_runtime::process::limits::raise_open_files()?;
    // One after the other: both at once are more files than many systems let a process have.
    let measured = ensembles.try_map(|_, ensemble| {
        let mut storm = Storm::gather(ensemble)?;
        until_warm(&pids(ensemble), || storm.round())?;
        let rounds = (0..plan.rounds).map(|_| storm.round());
        let rounds = rounds.collect::<Result<Vec<_>>>()?;
        Ok((rounds, storm.per_session, storm.per_watch))
    })?;
    let rounds = (0..plan.rounds).map(|at| measured.try_map(|_, one| Ok(one.0[at].clone())));
    let rounds = rounds.collect::<Result<Vec<_>>>()?;
    let elapsed_ms = |round: &Round| round.elapsed.as_secs_f64() * 1e3;
    report.add(LOAD, "ms until all are notified", &rounds, elapsed_ms);
    report.add(LOAD, "CPU us/watch", &rounds, Round::cpu_us_per_operation);
    let once = [measured];
    report.add_values(LOAD, "bytes/session", &once, |one| one.1);
    report.add_values(LOAD, "bytes/watch", &once, |one| one.2);
    Ok(())
}

struct Storm<'a> {
    ensemble: &'a Ensemble,
    writer: ZkClient,
    watchers: Vec<Watcher>,
    armed: bool,
    per_session: f64,
    per_watch: f64,
}

impl<'a> Storm<'a> {
    /// Connects all to a follower, and gives each its watch.
    fn gather(ensemble: &'a Ensemble) -> Result<Self> {
        let id = ensemble.leader().context("no leader")? % SERVERS + 1;
        let (addr, pid) = (ensemble.addr(id), ensemble.process(id).pid());
        let connect = || ZkClient::connect(addr, SESSION_MS).map_err(|_| Refused);
        let mut writer = connect()?;
        let made = Request::create(OpCode::Create, PATH, Some(b"0"), Acls::Open, 0);
        writer.call(OpCode::Create, &made.body).map_err(|_| Refused)?;
        let resident = || -> Result<f64> { Ok(process::resident_kib(pid)? as f64 * 1024.0) };
        let empty = resident()?;
        let mut watchers = Vec::with_capacity(WATCHERS);
        while watchers.len() < WATCHERS {
            let crowd: Vec<Watcher> =
                (0..CONCURRENT_CONNECTS).map(|_| Watcher::connect(addr)).collect::<Result<_>>()?;
            watchers.extend(crowd);
            let new = watchers.len() - CONCURRENT_CONNECTS;
            for watcher in &mut watchers[new..] {
                watcher.frame(|_| Ok(()))?;
            }
        }
        let connected = resident()?;
        for watcher in &mut watchers {
            watcher.watch()?;
        }
        let each = |more: f64| more.max(0.0) / WATCHERS as f64;
        Ok(Self {
            ensemble,
            // The first writer sent no pings meanwhile: on a slow disk its session has expired.
            writer: connect()?,
            watchers,
            armed: true,
            per_session: each(connected - empty),
            per_watch: each(resident()? - connected),
        })
    }

    /// One change, until every watcher is notified; each notification is an operation.
    fn round(&mut self) -> Result<Round> {
        if !std::mem::take(&mut self.armed) {
            for watcher in &mut self.watchers {
                watcher.watch()?;
            }
        }
        let before = cpu_time(&pids(self.ensemble))?;
        let begun = Instant::now();
        let set = Request::set(PATH, Some(b"1"), -1);
        self.writer.send(OpCode::SetData, &set.body);
        for watcher in &mut self.watchers {
            watcher.wait_event()?;
        }
        let elapsed = begun.elapsed();
        self.writer.receive().map_err(|_| Refused)?;
        Ok(Round {
            operations: WATCHERS as u64,
            elapsed,
            cpu: cpu_time(&pids(self.ensemble))? - before,
            ..Round::default()
        })
    }
}

struct Watcher(TcpStream);

impl Watcher {
    /// Asks for a session; the answer comes later.
    fn connect(addr: SocketAddr) -> Result<Self> {
        let stream = TcpStream::connect(addr)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(Duration::from_secs(60)))?;
        let mut watcher = Self(stream);
        let connect = plain_connect(&ConnectRequest {
            timeout: 120_000,
            password: Some(&[0; 16]),
            ..ConnectRequest::default()
        });
        watcher.0.write_all(&connect)?;
        Ok(watcher)
    }

    fn watch(&mut self) -> Result<()> {
        let request = PathWatchRequest { path: PATH, watch: true };
        let ask = frame(1, OpCode::GetData.code(), &request.to_vec());
        self.0.write_all(&ask)?;
        self.expect(1)
    }

    fn wait_event(&mut self) -> Result<()> {
        self.expect(xid::NOTIFICATION)
    }

    fn expect(&mut self, xid: i32) -> Result<()> {
        self.frame(|frame| {
            let header = ReplyHeader::from_bytes(frame)?;
            if header.xid != xid || header.err != 0 {
                bail!("xid {} with error {} instead of {xid}", header.xid, header.err);
            }
            Ok(())
        })
    }

    /// One frame, which nothing follows: mostly one read, and no memory that is kept.
    fn frame(&mut self, look: impl FnOnce(&[u8]) -> Result<()>) -> Result<()> {
        let mut buffer = [0; 512];
        let mut end = 0;
        loop {
            let n = self.0.read(&mut buffer[end..])?;
            if n == 0 {
                bail!("the server closed the connection, or its answer is too long");
            }
            end += n;
            if let Some((length, body)) = buffer[..end].split_first_chunk() {
                if body.len() >= u32::from_be_bytes(*length) as usize {
                    return look(body);
                }
            }
        }
    }
}
