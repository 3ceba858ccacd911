//! Memory that a broker keeps after 10,000 partitions are deleted. It is its own controller. Apache's takes minutes to create
//! them, and is left out.

#![allow(clippy::disallowed_methods, reason = "waits, and lists a folder")]

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use harness::load::kafka_load::{self, KafkaLoad};
use proto::kafka::ErrorCode;
use proto::kafka::messages::delete_topics::DeleteTopicsRequest;

use crate::installation::Single;
use crate::many;
use crate::measure::{resident_mib, settle, wait_for};
use crate::plan::{Group, Plan};
use crate::program::{Each, Program};
use crate::report::Report;

const DELETED: &str = "10000 partitions deleted";
const MEMORY_KEPT: &str = "memory as a multiple of that before";

const TOPICS: i32 = 10;
/// Partitions that are there before, and stay.
const KEPT_PARTITIONS: i32 = 100;
const LINES: &str = "log.segment.delete.delay.ms=0";
/// The broker returns free pages a while after its last deletion.
const RELEASE_TIME: Duration = Duration::from_secs(3);

pub(crate) fn run(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    if !plan.wants(Group::Steady, DELETED) {
        return Ok(());
    }
    let mut ours = Each::try_new(&[Program::Ours], |_| Ok(()))?;
    let rounds = ours.rounds(plan.rounds, |program, ()| {
        let memory = measure(&Single::start(plan, program, dir, LINES)?)?;
        fs::remove_dir_all(dir)?;
        Ok(memory)
    })?;
    for (at, when) in ["before", "with them", "afterwards"].iter().enumerate() {
        report.add_values(DELETED, &format!("resident MiB {when}"), &rounds, |mib| mib[at]);
    }
    report.add_values(DELETED, MEMORY_KEPT, &rounds, |mib| mib[2] / mib[0]);
    Ok(())
}

/// Resident memory before the partitions, with them, and after their deletion.
fn measure(single: &Single) -> Result<[f64; 3]> {
    let pid = single.broker.pid();
    let memory = || settle(&[pid]).and_then(|()| resident_mib(pid));
    let connect = || KafkaLoad::connect(single.broker.addr, "kept", 1);
    let mut client = connect()?;
    client.create(&kafka_load::topic("kept", KEPT_PARTITIONS, 1, &[]))?;
    client.await_append()?;
    let before = memory()?;
    many::create(TOPICS, 1, connect)?;
    let full = memory()?;
    let request = DeleteTopicsRequest {
        topic_names: (0..TOPICS).map(|n| many::name(n).as_str().into()).collect(),
        timeout_ms: 100,
        ..DeleteTopicsRequest::default()
    };
    for result in client.call(4, &request)?.responses {
        let code = result.error_code;
        let has_begun = matches!(code, ErrorCode::NONE | ErrorCode::REQUEST_TIMED_OUT);
        ensure!(has_begun, "a topic cannot be deleted: {code:?}");
    }
    wait_for("the removal of the partitions' folders", || {
        let mut entries = fs::read_dir(single.files.logs())?.flatten();
        Ok(!entries.any(|entry| entry.file_name().to_string_lossy().starts_with(many::PREFIX)))
    })?;
    std::thread::sleep(RELEASE_TIME);
    Ok([before, full, memory()?])
}
