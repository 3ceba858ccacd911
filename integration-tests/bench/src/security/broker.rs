//! One broker with TLS: produce, fetch, handshakes.

use std::io::Write;
use std::path::Path;

use anyhow::{Result, ensure};
use harness::load::kafka_load::KafkaLoad;
use harness::load::round::{Inbox, Round, Until};
use harness::load::wire::Wire;

use super::tls::{Tls, use_port};
use crate::Plan;
use crate::kafka::{Installation, class_path};
use crate::measure::{Kind, Pair};
use crate::side::{API_VERSIONS, free_addr};
use crate::table::{Table, Target};

const PRODUCE: &str = "broker, produce 64 KB over TLS";
const FETCH: &str = "broker, fetch 1 MB over TLS";
const HANDSHAKES: &str = "broker, TLS handshakes";
pub(super) const LOADS: [&str; 3] = [PRODUCE, FETCH, HANDSHAKES];

/// Batches of 64 KB that make each fetch a full one.
const FILL_BATCHES: u64 = 400;

pub(super) fn run(plan: &Plan, dir: &Path, table: &mut Table) -> Result<()> {
    let tls = Tls::new(dir)?;
    let lines = format!(
        "ssl.keystore.type=PEM\nssl.keystore.location={}",
        tls.key_store.display()
    );
    let start = |java: Option<String>| -> Result<_> {
        let (mut files, zookeeper) = Installation::alone(plan, java, dir, &lines)?;
        let addr = free_addr()?;
        files.tls = Some(addr);
        Ok((use_port(files.start()?, addr)?, zookeeper))
    };
    let (ours, _our_zookeeper) = start(None)?;
    let (java, _java_zookeeper) = plan.with_java(|| start(Some(class_path()?)))?.unzip();
    let mut pair = Pair::of_servers(plan, (ours, java), |addr| {
        let mut load = KafkaLoad::over(tls.connect(addr)?, "load", 1);
        load.create_topic(1)?;
        load.await_append()?;
        load.produce(64_000, 4, Until::Count(FILL_BATCHES))?;
        Ok(load)
    })?;
    type Load = fn(&mut KafkaLoad, Until) -> Result<Round>;
    let loads: [(&str, Kind, Load); 2] = [
        (PRODUCE, Kind::Writes, |load, until| {
            load.produce(64_000, 4, until)
        }),
        (FETCH, Kind::Reads, |load, until| load.fetch(2, until)),
    ];
    for (name, kind, run) in loads {
        if plan.wants(name) {
            pair.warm_up_java(&run)?;
            let c = pair.compare(name, kind, &mut || Ok(0.0), &run)?;
            table.row(&c, "CPU s/GB", Target::Ratio(0.5), Round::cpu_s_per_gb);
            table.row(&c, "op/s", Target::None, Round::operations_per_second);
        }
    }
    if plan.wants(HANDSHAKES) {
        tls.handshakes(HANDSHAKES, pair, ask_api_versions, table)?;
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
