//! One broker with TLS: produce, fetch, handshakes.

use std::io::Write;
use std::path::Path;

use anyhow::{Result, ensure};
use harness::load::kafka_load::KafkaLoad;
use harness::load::round::{Inbox, Round, Until};
use harness::load::wire::Wire;

use crate::installation::{BROKERS, Installation};
use crate::measure::{Kind, Measured, compare};
use crate::plan::{Group, Plan};
use crate::program::Each;
use crate::report::{CPU_PER_GB, Report};
use crate::side::{API_VERSIONS, free_addr};
use crate::tls::{Tls, use_port};

const PRODUCE: &str = "broker, produce 64 KB over TLS";
const FETCH: &str = "broker, fetch 1 MB over TLS";
const HANDSHAKES: &str = "broker, TLS handshakes";

/// Batches of 64 KB that make each fetch a full one.
const FILL_BATCHES: u64 = 400;

pub(crate) fn run(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    if !plan.wants_any(Group::Security, [PRODUCE, FETCH, HANDSHAKES]) {
        return Ok(());
    }
    let tls = Tls::new(dir)?;
    let lines = format!("ssl.keystore.type=PEM\nssl.keystore.location={}", tls.key_store.display());
    let brokers = Each::try_new(&plan.programs(&BROKERS), |program| {
        let (mut files, coordinator) = Installation::alone(plan, program, dir, &lines)?;
        let addr = free_addr()?;
        files.tls = Some(addr);
        Ok((use_port(files.start()?, addr)?, coordinator))
    })?;
    let mut sides = brokers.try_map(|_, (broker, _)| {
        let mut load = KafkaLoad::over(tls.connect(broker.addr)?, "load", -1);
        load.create_topic(1)?;
        load.await_append()?;
        load.produce(64_000, 4, Until::Count(FILL_BATCHES))?;
        Ok(Measured::new([broker], load))
    })?;
    type Load = fn(&mut KafkaLoad, Until) -> Result<Round>;
    let loads: [(&str, Kind, Load); 2] = [
        (PRODUCE, Kind::Counted, |load, until| load.produce(64_000, 4, until)),
        (FETCH, Kind::Timed, |load, until| load.fetch(2, until)),
    ];
    for (name, kind, run) in loads {
        if plan.wants(Group::Security, name) {
            let rounds = compare(plan, &mut sides, kind, &run)?;
            report.add(name, CPU_PER_GB, &rounds, Round::cpu_s_per_gb);
            report.add_latencies(name, &rounds);
        }
    }
    if plan.wants(Group::Security, HANDSHAKES) {
        let sides = brokers.try_map(|_, (broker, _)| Ok(Measured::new([broker], broker.addr)))?;
        tls.handshakes(plan, HANDSHAKES, sides, ask_api_versions, report)?;
    }
    Ok(())
}

fn ask_api_versions(wire: &mut Wire) -> Result<()> {
    wire.write_all(&API_VERSIONS)?;
    let mut inbox = Inbox::default();
    let error_code = inbox.receive(wire)?.get(4..6);
    ensure!(error_code == Some(&[0, 0]), "ApiVersions is refused");
    Ok(())
}
