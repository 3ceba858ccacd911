//! A new node for a test, next to a combined node of Kafka 4.4 with the same settings.
#![allow(clippy::disallowed_methods, reason = "starts servers and times them")]

use std::fs;
use std::io::{BufRead, BufReader};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use harness::broker::node::children;
use harness::load::kafka_load::{self, KafkaLoad};
use harness::load::process::resident_kib;
use harness::load::round::Until;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;
use proto::kafka::{ErrorCode, Records};

use crate::groups::join_alone;
use crate::installation;
use crate::plan::{Group, Plan};
use crate::program::{Each, Program};
use crate::report::Report;
use crate::side::{Side, free_addr};

pub(crate) const LOAD: &str = "a new node for a test";
pub(crate) const TOPIC_TIME: &str = "ms until a topic is created";
pub(crate) const GROUP_TIME: &str = "ms until a group has read a record";
pub(crate) const MEMORY: &str = "resident MB of all processes";

const TOPIC: &str = "lessons";
const TIMEOUT: Duration = Duration::from_mins(2);
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The times count from before the format.
struct FirstUse {
    topic: Duration,
    group: Duration,
    megabytes: f64,
}

pub(crate) fn run(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    if !plan.wants(Group::Temporary, LOAD) {
        return Ok(());
    }
    fs::create_dir_all(dir)?;

    let programs = plan.programs(&[Program::Kraft, Program::Ours, Program::Baseline]);
    let mut sides = Each::try_new(&programs, |_| Ok(()))?;
    let mut turn = |program: Program, (): &mut ()| match program {
        Program::Kraft => use_apaches_node(plan, dir),
        _ => use_our_node(plan.binaries_of(program), dir),
    };

    // The first round reads the programs from the disk.
    sides.rounds(1, &mut turn)?;
    let rounds = sides.rounds(plan.rounds, turn)?;
    report.add_values(LOAD, TOPIC_TIME, &rounds, |first| first.topic.as_secs_f64() * 1e3);
    report.add_values(LOAD, GROUP_TIME, &rounds, |first| first.group.as_secs_f64() * 1e3);
    report.add_values(LOAD, MEMORY, &rounds, |first| first.megabytes);
    Ok(())
}

fn use_our_node(binaries: &Path, dir: &Path) -> Result<FirstUse> {
    let mut command = Command::new(binaries.join("broker"));
    command.arg("--temporary").env("TMPDIR", dir).stdin(Stdio::piped()).stdout(Stdio::piped());

    let begun = Instant::now();
    let mut node = command.spawn()?;
    let mut line = String::new();
    BufReader::new(node.stdout.as_mut().context("no output")?).read_line(&mut line)?;
    let addr = line.trim_end().parse().context("the node has printed no address")?;
    let first_use = use_node(addr, node.id(), begun);

    // This closes the node's input first.
    ensure!(node.wait()?.success(), "the node has failed");
    first_use
}

fn use_apaches_node(plan: &Plan, parent: &Path) -> Result<FirstUse> {
    let dir = tempfile::tempdir_in(parent)?;
    let addr = free_addr()?;
    let controller = free_addr()?;
    let id = installation::CONTROLLER_ID;
    let lines = format!(
        "listeners=PLAINTEXT://{addr},CONTROLLER://{controller}\n{}\n\
         offsets.topic.num.partitions=1\ngroup.initial.rebalance.delay.ms=0",
        installation::kraft_lines("broker,controller", id, controller)
    );

    let begun = Instant::now();
    let command = installation::command(plan, Program::Kraft, dir.path(), id, &lines)?;
    let node = Side::start(command, dir.path(), addr, |_| true)?;
    use_node(addr, node.pid(), begun)
}

fn use_node(addr: SocketAddr, pid: u32, begun: Instant) -> Result<FirstUse> {
    let mut client = retry(|| {
        let mut client = KafkaLoad::connect(addr, TOPIC, -1)?;
        let created = client.call(5, &kafka_load::topic(TOPIC, 1, 1, &[]))?;
        ensure!(created.topics.iter().all(|topic| topic.error_code == ErrorCode::NONE));
        Ok(client)
    })?;
    let topic = begun.elapsed();

    retry(|| client.produce(100, 1, Until::Count(1)))?;
    retry(|| {
        let find = FindCoordinatorRequest { key: "readers".into(), ..Default::default() };
        ensure!(client.call(3, &find)?.error_code == ErrorCode::NONE, "no coordinator");
        join_alone(&mut client, &find.key, 10_000)
    })?;

    let fetched = client.call(11, &harness::broker::fetch(TOPIC, 0))?;
    let mut partitions = fetched.responses.iter().flat_map(|topic| &topic.partitions);
    let records = partitions.next().map(|partition| &partition.records);
    ensure!(matches!(records, Some(Records::Bytes(bytes)) if !bytes.is_empty()), "no record");
    let group = begun.elapsed();

    let mut kib = resident_kib(pid)?;
    for (child, _) in children(pid) {
        kib += resident_kib(child)?;
    }
    Ok(FirstUse { topic, group, megabytes: kib as f64 * 1024.0 / 1e6 })
}

fn retry<T>(mut attempt: impl FnMut() -> Result<T>) -> Result<T> {
    let begun = Instant::now();
    loop {
        match attempt() {
            Err(_) if begun.elapsed() < TIMEOUT => std::thread::sleep(POLL_INTERVAL),
            result => return result,
        }
    }
}
