//! Three brokers, all ours or all Apache's.

use std::path::Path;

use anyhow::{Context, Result};
use harness::load::kafka_load::KafkaLoad;

use super::Plan;
use super::kafka::Installation;
use super::side::Side;

pub(super) const BROKERS: i32 = 3;

/// Files and processes of the brokers, each in the order of the ids, which begin at 1.
#[derive(Debug)]
pub(super) struct Cluster<'a> {
    pub(super) files: Vec<Installation<'a>>,
    pub(super) brokers: Vec<Side>,
}

impl<'a> Cluster<'a> {
    /// Starts Apache's brokers if a class path is given. `lines` go into each `server.properties`.
    pub(super) fn start(
        plan: &'a Plan,
        java: Option<&str>,
        dir: &Path,
        zookeeper: &str,
        lines: &'a str,
    ) -> Result<Self> {
        let files = (1..=BROKERS).map(|id| Installation {
            plan,
            java: java.map(str::to_owned),
            dir: dir.join(format!("broker-{id}")),
            id,
            zookeeper: zookeeper.to_owned(),
            tls: None,
            lines,
        });
        let files: Vec<_> = files.collect();
        let brokers = files.iter().map(Installation::start);
        let brokers = brokers.collect::<Result<_>>()?;
        Ok(Self { files, brokers })
    }

    pub(super) fn side(&self, id: i32) -> Result<&Side> {
        let at = usize::try_from(id - 1).ok();
        at.and_then(|at| self.brokers.get(at))
            .with_context(|| format!("no broker {id}"))
    }

    /// A connection to the broker that creates topics.
    pub(super) fn controller(&self, topic: &str) -> Result<KafkaLoad> {
        let mut any = KafkaLoad::connect(self.brokers[0].addr, topic, -1)?;
        let controller = any.await_controller()?;
        KafkaLoad::connect(self.side(controller)?.addr, topic, -1)
    }
}
