//! The return of a whole cluster after a reboot: three ZooKeeper servers and three brokers start at once.

#![allow(clippy::disallowed_methods, reason = "a benchmark reads clocks")]

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result};
use harness::board;
use harness::load::kafka_load::{self, KafkaLoad};
use harness::proc::Port;
use harness::zk::Ensemble;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, geteuid};

use crate::measure::{sleep_until, wait_for};
use crate::plan::{Group, Plan};
use crate::program::{Each, Program};
use crate::report::Report;
use crate::side::Side;
use crate::{ensemble, installation, many};

pub(crate) const AFTER_POWER_CUT: &str = "six servers return after a power cut";
pub(crate) const AFTER_SCRIPT: &str = "six servers return after the stop script";
pub(crate) const SECONDS: &str = "s until each partition has accepted a record with acks=all";

const TOPIC: &str = "readings";
/// The number of machines, and of the topic's partitions and replicas.
const SIZE: usize = 3;
const MAX_ROUNDS: usize = 3;
/// The time of one `ssh` in the tutorial's `cluster-stop.sh`, which waits for no server.
const SSH_TIME: Duration = Duration::from_millis(200);
/// The time after that script at which the machines are switched off. Apache's broker may still be waiting for ZooKeeper.
const SWITCH_OFF_TIME: Duration = Duration::from_secs(10);

struct Lab<'a> {
    plan: &'a Plan,
    program: Program,
    dir: PathBuf,
    brokers: Vec<Side>,
    ports: [Port; SIZE],
    ensemble: Ensemble,
}

pub(crate) fn run(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    if !plan.wants_any(Group::Brokers, [AFTER_POWER_CUT, AFTER_SCRIPT]) {
        return Ok(());
    }

    let programs = plan.programs(&ensemble::PROGRAMS);
    let mut labs = Each::try_new(&programs, |program| Lab::start(plan, program, dir))?;
    for load in
        [AFTER_POWER_CUT, AFTER_SCRIPT].into_iter().filter(|load| plan.wants(Group::Brokers, load))
    {
        let rounds = labs.rounds(plan.rounds.min(MAX_ROUNDS), |_, lab| {
            if load == AFTER_SCRIPT {
                lab.run_stop_script()?;
            }
            lab.switch_off()?;
            lab.time_return()
        })?;
        report.add_values(load, SECONDS, &rounds, |seconds| *seconds);
    }
    Ok(())
}

impl<'a> Lab<'a> {
    fn start(plan: &'a Plan, program: Program, dir: &Path) -> Result<Self> {
        let ensemble = ensemble::start(dir, program)?;
        let ports = std::array::from_fn(|_| Port::reserve());
        let mut lab =
            Self { plan, program, dir: dir.to_owned(), brokers: Vec::new(), ports, ensemble };
        lab.spawn_brokers()?;

        let count_brokers = |index| anyhow::Ok(lab.connect(index)?.metadata(TOPIC)?.brokers.len());
        wait_for("all brokers", || {
            Ok((0..SIZE).all(|index| count_brokers(index).is_ok_and(|count| count == SIZE)))
        })?;
        let controller = lab.connect(0)?.await_controller()?;
        let topic = kafka_load::topic(TOPIC, SIZE as i32, SIZE as i16, &[]);
        lab.connect(controller.try_into()?)?.create(&topic)?;
        lab.await_in_sync()?;
        Ok(lab)
    }

    fn addr(&self, index: usize) -> SocketAddr {
        self.ports[index].addr()
    }

    fn connect(&self, index: usize) -> Result<KafkaLoad> {
        KafkaLoad::connect(self.addr(index), TOPIC, -1)
    }

    fn broker_dir(&self, index: usize) -> PathBuf {
        self.dir.join(format!("{}-broker-{index}", self.program.key()))
    }

    fn spawn_broker(&self, index: usize) -> Result<Side> {
        let addr = self.addr(index);
        let servers =
            Vec::from_iter(self.ensemble.addrs().iter().map(ToString::to_string)).join(",");
        let lines = format!(
            "broker.id={index}\nlisteners=PLAINTEXT://{addr}\nzookeeper.connect={servers}\nmin.insync.replicas=2"
        );

        let dir = self.broker_dir(index);
        let mut command =
            installation::command(self.plan, self.program, &dir, index as i32, &lines)?;
        // Only root can simulate a board, and only its figures are published.
        if geteuid().is_root() {
            command = board::on_board(index as u32 + 1, &command);
        }
        Side::start(command, &dir, addr, |_| true)
    }

    fn spawn_brokers(&mut self) -> Result<()> {
        self.brokers = (0..SIZE).map(|index| self.spawn_broker(index)).collect::<Result<_>>()?;
        Ok(())
    }

    /// Waits for a condition. Apache's broker ends while its former session lasts, so it is started again, as a unit would do.
    fn supervise_until(
        &mut self,
        what: &str,
        is_done: impl Fn(&Self) -> Result<bool>,
    ) -> Result<()> {
        wait_for(what, || {
            for index in 0..SIZE {
                if self.program.is_java() && self.brokers[index].child.try_wait()?.is_some() {
                    self.brokers[index] = self.spawn_broker(index)?;
                }
            }
            Ok(is_done(self).unwrap_or(false))
        })
    }

    fn await_in_sync(&mut self) -> Result<()> {
        (0..SIZE).try_for_each(|index| {
            self.supervise_until("all replicas", |lab| {
                many::is_led(&mut lab.connect(index)?, TOPIC, SIZE as i32, None, SIZE)
            })
        })
    }

    fn run_stop_script(&mut self) -> Result<()> {
        let servers = self.ensemble.ids().map(|id| self.ensemble.process(id).pid());
        for pid in self.brokers.iter().map(Side::pid).chain(servers) {
            kill(Pid::from_raw(pid.try_into()?), Signal::SIGTERM)?;
            sleep_until(Instant::now() + SSH_TIME);
        }

        let begun = Instant::now();
        self.brokers.iter_mut().try_for_each(|broker| {
            wait_for("the stop", || {
                Ok(broker.child.try_wait()?.is_some() || begun.elapsed() > SWITCH_OFF_TIME)
            })
        })
    }

    fn switch_off(&mut self) -> Result<()> {
        // ZooKeeper is first, so that it learns nothing about the end of the brokers.
        self.ensemble.ids().for_each(|id| self.ensemble.kill(id));
        self.brokers.clear();
        if !self.program.is_java() {
            (0..SIZE).try_for_each(|index| board::reboot(&self.broker_dir(index).join("logs")))?;
        }
        Ok(())
    }

    fn time_return(&mut self) -> Result<f64> {
        let begun = Instant::now();
        let kind = ensemble::kind_of(self.program);
        self.ensemble.ids().for_each(|id| self.ensemble.start_again(id, kind));
        self.spawn_brokers()?;
        self.supervise_until("a record in each partition", |lab| {
            Ok((0..SIZE).any(|index| lab.write_to_each(index).is_ok()))
        })?;
        let seconds = begun.elapsed().as_secs_f64();

        self.await_in_sync()?;
        Ok(seconds)
    }

    /// Writes to the leaders that this broker names.
    fn write_to_each(&self, index: usize) -> Result<()> {
        let metadata = self.connect(index)?.metadata(TOPIC)?;
        let topic = metadata.topics.iter().find(|topic| topic.partitions.len() == SIZE);
        for partition in &topic.context("the topic is not known yet")?.partitions {
            let mut leader = self.connect(partition.leader_id.try_into()?)?;
            leader.append_to(TOPIC, [(partition.partition_index, kafka_load::batch(100)?)])?;
        }
        Ok(())
    }
}
