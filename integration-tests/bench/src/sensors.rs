//! A Pi's day: 50 sensors each send a record a second to three brokers, over TLS, and one group reads them.

#![allow(clippy::disallowed_methods, reason = "paces a load")]

mod member;

use std::collections::BTreeMap;
use std::path::Path;
use std::thread::ScopedJoinHandle;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use harness::card::{Card, WRITE_BACK_SECONDS, is_write_back_late};
use harness::load::kafka_load::{self, KafkaLoad};
use harness::load::round::{Round, Until};
use harness::proc::Port;

use crate::cluster::{Cluster, SIZE};
use crate::installation::{Installation, ON_ZOOKEEPER, start_coordinator};
use crate::measure::{cpu_time, resident_mib, settle, sleep_until};
use crate::plan::{Group, Plan};
use crate::program::{Each, Program};
use crate::report::{P50, RESIDENT, Report};
use crate::side::Side;
use crate::tls::Tls;
use crate::warm_up::{compiler_time_since, compiler_times};
use member::Member;

pub(crate) const LOAD: &str = "50 sensors";
pub(crate) const SHARED_PARTITIONS: &str = "50 sensors in five partitions";
pub(crate) const CPU: &str = "% of a core for each broker";
pub(crate) const COMPILERS: &str = "% of a core for each broker's JIT compilers";
pub(crate) const DAILY_WRITES: &str = "MB a day to the busiest disk";

const TOPIC: &str = "sensors";
const SENSORS: i32 = 50;
const RECORD_BYTES: usize = 100;
/// The sensors are spread evenly over each second.
const INTERVAL: Duration = Duration::from_millis(1000 / SENSORS as u64);

const JVM_WARM_UP_SECONDS: u64 = 150;
const OUR_WARM_UP_SECONDS: u64 = 10;
/// Our journal grows during its first 4,096 syncs, and writes each block twice until then. That is no daily cost.
const WARM_UP_RECORDS: u64 = 4500;
/// A broker writes its first checkpoints after 30 s.
const MIN_UPTIME: Duration = Duration::from_secs(40);
/// The writes of windows of 105 s differ by 15 %, so this window is three times as long.
const MEASURED_WRITE_BACKS: u64 = 9;
pub(crate) const MEASURED_SECONDS: u64 = MEASURED_WRITE_BACKS * WRITE_BACK_SECONDS;
/// A run that ends later than this has not had the sensors' rate.
const MAX_DELAY: Duration = Duration::from_secs(10);

/// The first line restores the default interval of retention, which the other loads shorten. The second is our default on a memory
/// card, for which the loop devices stand.
const LINES: &str = "log.retention.check.interval.ms=300000\n\
    log.flush.gather.ms=200\n\
    offsets.topic.replication.factor=3\n\
    min.insync.replicas=2\n\
    security.inter.broker.protocol=SSL\n\
    ssl.client.auth=required\n\
    ssl.keystore.type=PEM\n\
    ssl.truststore.type=PEM";

struct Load {
    name: &'static str,
    partitions: i32,
    programs: &'static [Program],
}

const LOADS: [Load; 2] = [
    Load { name: LOAD, partitions: SENSORS, programs: &ON_ZOOKEEPER },
    Load { name: SHARED_PARTITIONS, partitions: 5, programs: &[Program::Ours] },
];

/// The brokers of one program with their clients. The servers end before their cards are unmounted.
struct Site<'a> {
    sensors: Vec<KafkaLoad>,
    member: Member,
    pids: Vec<u32>,
    _servers: (Cluster<'a>, Side),
    cards: Vec<Card>,
}

struct Figures {
    largest_mib: f64,
    cpu_percent: f64,
    compilers_percent: f64,
    daily_megabytes: f64,
    median_ms: f64,
}

#[allow(clippy::print_stderr, reason = "the benchmark's output")]
pub(crate) fn run(plan: &Plan, dir: &Path, report: &mut Report) -> Result<()> {
    let loads: Vec<_> = LOADS.iter().filter(|load| plan.wants(Group::Disk, load.name)).collect();
    if loads.is_empty() {
        return Ok(());
    }
    if !nix::unistd::geteuid().is_root() {
        eprintln!("{LOAD}: left out, because only root can mount a loop device");
        return Ok(());
    }

    let tls = Tls::new(dir)?;
    let lines = format!(
        "{LINES}\nssl.keystore.location={}\nssl.truststore.location={}",
        tls.key_store.display(),
        tls.trust_store.display()
    );
    let mut all_sites = Vec::new();
    for load in &loads {
        let dir = dir.join(load.partitions.to_string());
        let start = |program| Site::start(plan, program, &dir, &tls, &lines, load.partitions);
        all_sites.push(Each::try_new(&plan.programs(load.programs), start)?);
    }

    let started = Instant::now();
    for sites in &mut all_sites {
        sites.try_map_mut(|program, site| {
            let seconds = if program.is_java() { JVM_WARM_UP_SECONDS } else { OUR_WARM_UP_SECONDS };
            site.warm_up(Duration::from_secs(plan.shrunk(seconds)))
        })?;
    }
    sleep_until(started + MIN_UPTIME);
    nix::unistd::sync();

    let seconds = plan.shrunk(MEASURED_WRITE_BACKS) * WRITE_BACK_SECONDS;
    for (load, figures) in loads.iter().zip(measure_together(&mut all_sites, seconds)?) {
        let figures = [figures];
        report.add_values(load.name, RESIDENT, &figures, |one| one.largest_mib);
        report.add_values(load.name, CPU, &figures, |one| one.cpu_percent);
        report.add_values(load.name, COMPILERS, &figures, |one| one.compilers_percent);
        report.add_values(load.name, DAILY_WRITES, &figures, |one| one.daily_megabytes);
        report.add_values(load.name, P50, &figures, |one| one.median_ms);
    }
    Ok(())
}

/// Runs all clusters at the same time. They get their records at different moments.
fn measure_together(all_sites: &mut [Each<Site>], seconds: u64) -> Result<Vec<Each<Figures>>> {
    let count = all_sites.iter().flat_map(Each::iter).count() as u32;
    std::thread::scope(|scope| {
        let mut start = Instant::now();
        let mut all_threads = Vec::new();
        for sites in all_sites {
            all_threads.push(sites.try_map_mut(|_, site| {
                start += INTERVAL / count;
                Ok(scope.spawn(move || site.measure(start, seconds)))
            })?);
        }

        let join = |_, thread: ScopedJoinHandle<_>| {
            thread.join().map_err(|_| anyhow!("a sensor panicked"))?
        };
        all_threads.into_iter().map(|threads| threads.try_into_each(join)).collect()
    })
}

impl<'a> Site<'a> {
    fn start(
        plan: &'a Plan,
        program: Program,
        dir: &Path,
        tls: &Tls,
        lines: &'a str,
        partitions: i32,
    ) -> Result<Self> {
        let cards = (1..=SIZE).map(|id| Card::mount(dir.join(format!("{}-{id}", program.key()))));
        let cards: Vec<Card> = cards.collect::<Result<_>>()?;
        let zookeeper = start_coordinator(plan, program, &cards[0].0)?;

        let tls_ports: Vec<Port> = cards.iter().map(|_| Port::reserve()).collect();
        let tls_addr = |id: i32| tls_ports[id as usize - 1].addr();
        let files = (1..).zip(&cards).map(|(id, card)| Installation {
            plan,
            program,
            dir: card.0.clone(),
            id,
            coordinators: vec![zookeeper.addr],
            tls: Some(tls_addr(id)),
            lines,
            variables: &[],
        });
        let cluster = Cluster::start_on(files.collect())?;

        let mut controller = cluster.controller(TOPIC)?;
        controller.create(&kafka_load::topic(TOPIC, partitions, SIZE as i16, &[]))?;
        cluster.await_in_sync(TOPIC, partitions)?;
        let metadata = controller.metadata(TOPIC)?;

        let connect = |id| Ok(KafkaLoad::over(tls.connect(tls_addr(id))?, TOPIC, -1));
        let partitions = metadata.topics.iter().flat_map(|topic| &topic.partitions);
        let mut sensors = Vec::new();
        for partition in partitions.clone().cycle().take(SENSORS as usize) {
            let mut sensor = connect(partition.leader_id)?;
            sensor.partition = partition.partition_index;
            sensor.await_append()?;
            sensors.push(sensor);
        }

        let mut partitions_by_leader = BTreeMap::<i32, Vec<i32>>::new();
        for partition in partitions {
            let led = partitions_by_leader.entry(partition.leader_id).or_default();
            led.push(partition.partition_index);
        }
        let member = Member::join(&connect, partitions_by_leader)?;
        let pids = cluster.brokers.iter().map(Side::pid).collect();
        Ok(Self { sensors, member, pids, _servers: (cluster, zookeeper), cards })
    }

    /// Runs the load without its pauses.
    fn warm_up(&mut self, time: Duration) -> Result<()> {
        // A loop gets a sync for each record.
        self.sensors[0].produce(RECORD_BYTES, 1, Until::Count(WARM_UP_RECORDS))?;

        let start = Instant::now();
        while start.elapsed() < time {
            for sensor in &mut self.sensors {
                sensor.produce(RECORD_BYTES, 1, Until::Count(1))?;
            }
            self.member.end_second()?;
        }
        settle(&self.pids)
    }

    /// Runs the load at its rate. Each sensor has a thread, so that a slow answer delays no other sensor.
    fn run_paced(&mut self, start: Instant, seconds: u64) -> Result<Round> {
        // The kernel's setting applies to the whole machine, so the benchmark imitates the default and leaves the setting alone.
        let imitates_write_back = is_write_back_late()?;

        std::thread::scope(|scope| {
            let mut threads = Vec::new();
            for (turn, sensor) in (0..).zip(&mut self.sensors) {
                threads.push(
                    scope.spawn(move || run_sensor(sensor, start + INTERVAL * turn, seconds)),
                );
            }

            for second in 1..=seconds {
                sleep_until(start + Duration::from_secs(second));
                self.member.end_second()?;
                if imitates_write_back && second % WRITE_BACK_SECONDS == 0 {
                    self.cards.iter().try_for_each(Card::write_back)?;
                }
            }

            let mut round = Round::default();
            for thread in threads {
                round.latencies.extend(thread.join().map_err(|_| anyhow!("a sensor panicked"))??);
            }
            round.latencies.sort_unstable();
            Ok(round)
        })
    }

    fn measure(&mut self, start: Instant, seconds: u64) -> Result<Figures> {
        let written_before = self.written_bytes()?;
        let compilers_before = compiler_times(&self.pids);
        let cpu_before = cpu_time(&self.pids)?;

        let round = self.run_paced(start, seconds)?;
        let delay = start.elapsed().saturating_sub(Duration::from_secs(seconds));
        ensure!(delay < MAX_DELAY, "the brokers are {delay:?} behind the sensors");

        // A JVM that has run for a day no longer compiles.
        let compilers = compiler_time_since(&self.pids, &compilers_before);
        let cpu = (cpu_time(&self.pids)? - cpu_before).saturating_sub(compilers);
        let percent =
            |time: Duration| time.as_secs_f64() * 100.0 / seconds as f64 / f64::from(SIZE);

        let counts = self.written_bytes()?.into_iter().zip(written_before);
        let written = counts.map(|(after, before)| after - before).max();
        let written = written.filter(|&bytes| bytes > 0).context("the devices count no writes")?;
        let days = seconds as f64 / 86_400.0;

        let mut largest_mib = 0.0;
        for &pid in &self.pids {
            largest_mib = resident_mib(pid)?.max(largest_mib);
        }

        Ok(Figures {
            largest_mib,
            cpu_percent: percent(cpu),
            compilers_percent: percent(compilers),
            daily_megabytes: written as f64 / 1e6 / days,
            median_ms: round.percentile(0.5) / 1000.0,
        })
    }

    fn written_bytes(&self) -> Result<Vec<u64>> {
        self.cards.iter().map(Card::written_bytes).collect()
    }
}

/// Sends one record in each second. Returns the latencies in microseconds.
fn run_sensor(sensor: &mut KafkaLoad, start: Instant, seconds: u64) -> Result<Vec<u32>> {
    let mut latencies = Vec::new();
    for second in 0..seconds {
        sleep_until(start + Duration::from_secs(second));
        latencies.extend(sensor.produce(RECORD_BYTES, 1, Until::Count(1))?.latencies);
    }
    Ok(latencies)
}
