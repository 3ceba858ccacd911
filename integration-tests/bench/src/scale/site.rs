//! A ZooKeeper server with brokers that stop and start again at the same addresses.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use harness::load::kafka_load::KafkaLoad;
use harness::load::wire::Wire;
use harness::proc::Port;
use harness::zk::ZkClient;
use proto::kafka::messages::metadata::MetadataRequest;
use proto::kafka::{ErrorCode, Str};
use tempfile::TempDir;

use super::meter::{Deadline, Meter};
use crate::installation::Installation;
use crate::plan::Plan;
use crate::program::Program;
use crate::side::Side;
use crate::zookeeper;

/// The heap of Apache's start script is meant for far fewer replicas.
const JAVA_HEAP: &str = "-Xmx3G";

/// Leaders move only in the jobs. Small indexes spare Apache's broker two sparse files of 10 MB for each replica.
pub(super) const LINES: &str = "log.retention.check.interval.ms=300000\n\
    offsets.topic.replication.factor=3\n\
    group.initial.rebalance.delay.ms=0\n\
    auto.leader.rebalance.enable=false\n\
    log.index.size.max.bytes=4096\n\
    authorizer.class.name=kafka.security.authorizer.AclAuthorizer\n\
    super.users=User:ANONYMOUS";

pub(super) struct Site<'a> {
    plan: &'a Plan,
    program: Program,
    lines: &'static str,
    /// the topics that have records in all partitions
    pub(super) topics: Vec<Str>,
    running: BTreeMap<i32, Side>,
    ports: BTreeMap<i32, Port>,
    zookeeper: Side,
    /// last, so that it is removed after the servers have ended
    dir: TempDir,
}

impl<'a> Site<'a> {
    /// Starts the program's own ZooKeeper. `lines` go into each `server.properties`.
    pub(super) fn new(meter: &Meter<'a, '_>, parent: &Path, lines: &'static str) -> Result<Self> {
        let dir = tempfile::tempdir_in(parent)?;
        Ok(Self {
            plan: meter.plan,
            program: meter.program,
            lines,
            topics: Vec::new(),
            running: BTreeMap::new(),
            ports: BTreeMap::new(),
            zookeeper: zookeeper::start(
                meter.plan,
                meter.program,
                &dir.path().join("zookeeper"),
                "",
            )?,
            dir,
        })
    }

    pub(super) fn dir(&self) -> &Path {
        self.dir.path()
    }

    fn installation(&self, id: i32) -> Installation<'a> {
        Installation {
            plan: self.plan,
            program: self.program,
            dir: self.dir().join(format!("broker-{id}")),
            id,
            coordinators: vec![self.zookeeper.addr],
            tls: None,
            lines: self.lines,
            variables: &[],
        }
    }

    pub(super) fn logs(&self, id: i32) -> PathBuf {
        self.installation(id).logs()
    }

    /// Leaves a stopped broker without its logs. They are only moved, because ext4 creates files slowly after many removals.
    #[allow(clippy::disallowed_methods, reason = "moves the folder of a stopped broker")]
    pub(super) fn wipe(&self, id: i32) -> Result<()> {
        let former = tempfile::tempdir_in(self.dir())?.keep();
        Ok(std::fs::rename(self.logs(id), former)?)
    }

    pub(super) fn running_ids(&self) -> Vec<i32> {
        self.running.keys().copied().collect()
    }

    /// Starts brokers side by side, and waits until each of them knows all running brokers.
    pub(super) fn start(&mut self, ids: &[i32], deadline: Deadline) -> Result<()> {
        for &id in ids {
            let addr = self.ports.entry(id).or_insert_with(Port::reserve).addr();
            let variables = [("_JAVA_OPTIONS", Path::new(JAVA_HEAP))];
            let files = Installation { variables: &variables, ..self.installation(id) };
            self.running.insert(id, files.start_at(addr, |_| true)?);
        }

        for &id in ids {
            deadline.retry(|| {
                let known = self.connect(id, deadline)?.call(4, &MetadataRequest::default())?;
                ensure!(known.brokers.len() == self.running.len(), "broker {id} misses another");
                Ok(())
            })?;
        }
        Ok(())
    }

    pub(super) fn stop(&mut self, id: i32, deadline: Deadline) -> Result<()> {
        let mut broker = self.running.remove(&id).context("the broker does not run")?;
        broker.stop_within(deadline.remaining())
    }

    /// Kills brokers at the same moment.
    pub(super) fn kill(&mut self, ids: &[i32]) -> Result<()> {
        for id in ids {
            self.running.get_mut(id).context("the broker does not run")?.child.kill()?;
        }
        self.running.retain(|id, _| !ids.contains(id));
        Ok(())
    }

    /// Kills all brokers, and removes their ephemeral znodes, as the end of their sessions would. Returns their ids.
    pub(super) fn kill_all(&mut self) -> Result<Vec<i32>> {
        let ids = self.running_ids();
        self.kill(&ids)?;

        zookeeper::remove_znode(&self.zookeeper, "/controller")?;
        for &id in &ids {
            self.unregister(id)?;
        }
        Ok(ids)
    }

    /// Removes the registration of a killed broker, if its session has not ended yet.
    pub(super) fn unregister(&self, id: i32) -> Result<()> {
        zookeeper::remove_znode(&self.zookeeper, &format!("/brokers/ids/{id}"))
    }

    pub(super) fn connect_zookeeper(&self) -> Result<ZkClient> {
        ZkClient::connect(self.zookeeper.addr, 30_000).ok().context("no session")
    }

    pub(super) fn addr(&self, id: i32) -> Result<SocketAddr> {
        Ok(self.running.get(&id).with_context(|| format!("broker {id} does not run"))?.addr)
    }

    /// Returns a client that waits for an answer until the deadline.
    pub(super) fn connect(&self, id: i32, deadline: Deadline) -> Result<KafkaLoad> {
        let wire = Wire::connect(self.addr(id)?, None)?;
        wire.plain()?.set_read_timeout(Some(deadline.remaining()))?;
        Ok(KafkaLoad::over(wire, "", -1))
    }

    pub(super) fn connect_any(&self, deadline: Deadline) -> Result<KafkaLoad> {
        self.connect(*self.running.keys().next().context("no broker runs")?, deadline)
    }

    pub(super) fn controller_id(&self) -> Result<i32> {
        self.connect_any(Deadline::for_setup())?.await_controller()
    }

    pub(super) fn connect_controller(&self, deadline: Deadline) -> Result<KafkaLoad> {
        self.connect(self.controller_id()?, deadline)
    }
}

/// Fails unless a response has `count` results, all without an error.
pub(super) fn check_codes(count: usize, codes: impl IntoIterator<Item = ErrorCode>) -> Result<()> {
    let mut found = 0;
    for code in codes {
        ensure!(code == ErrorCode::NONE, "item {found} of {count} is refused: {code:?}");
        found += 1;
    }

    ensure!(found == count, "the response has {found} of {count} results");
    Ok(())
}

/// Returns `count` names with a prefix.
pub(super) fn numbered(prefix: &str, count: usize) -> Vec<Str> {
    (0..count).map(|number| format!("{prefix}-{number:04}").into()).collect()
}
