//! `kafka-reassign-partitions`: moves partitions between brokers, through these or through ZooKeeper (Java:
//! `ReassignPartitionsCommand` of 3.9 and of 2.7).
#![allow(clippy::disallowed_methods, reason = "reads the files that the user names")]

mod bootstrap;
mod dirs;
pub(super) mod options;
pub(super) mod placement;
mod plan;
pub(super) mod planner;
mod zookeeper;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use broker_common::assign::{AssignError, Candidate, Start, assign_replicas};
use broker_common::names::TopicPartition;
use broker_common::zk::json::Assignment;
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::controllers::{self, NEEDS_BROKER};
use kafka_record_tools::shared::options::{AdminClient, Tool, on_standard_error, parse};
use kafka_record_tools::shared::status::note_failure;
use proto_client::kafka_client;

use self::dirs::Dirs;
use self::options::{Action, Options};
use self::placement::{Placement, place};
use self::plan::{Replicas, join_commas, plural_suffix};
use self::planner::Goal;
use self::zookeeper::ZooKeeper;

const TOOL: Tool = Tool {
    about: "This tool helps to move topic partitions between replicas.",
    alone: Some("This tool helps to move topic partitions between replicas."),
    bad_value: on_standard_error,
};

/// Java's `default.api.timeout.ms`.
const API_TIMEOUT: Duration = Duration::from_mins(1);
/// The controller ends a reassignment a moment before the other brokers know its result. So `--verify` asks again for a while.
const MAX_VERIFY_REPEATS: u32 = 10;
const VERIFY_PAUSE: Duration = Duration::from_millis(200);

/// Throttles of a broker and of a topic: leaders', followers'.
const RATES: [&str; 2] =
    ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];
const ALTER_DIRS_RATE: &str = "replica.alter.log.dirs.io.max.bytes.per.second";
const REPLICAS: [&str; 2] =
    ["leader.replication.throttled.replicas", "follower.replication.throttled.replicas"];

const IN_PROGRESS: &str = "Cannot execute because there is an existing partition assignment.  Use --additional to override \
     this and create a new partition assignment in addition to the existing one. The --additional flag can also be used to \
     change the throttle by resubmitting the current reassignment.";

/// Early end of the tool.
enum End {
    /// as it is to be printed
    Refused(String),
    Failed(Failure),
}

impl From<Failure> for End {
    fn from(failure: Failure) -> Self {
        Self::Failed(failure)
    }
}

/// Type of the configured entity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Entity {
    Topic,
    Broker,
}

/// New values; `None` takes one away.
type Changes = Vec<(&'static str, Option<String>)>;

/// Reads and changes a cluster.
trait Cluster {
    async fn brokers(&mut self) -> Result<Vec<Candidate>, Failure>;
    /// of topics that exist
    async fn replicas(&mut self, topics: &BTreeSet<String>) -> Result<Replicas, Failure>;
    async fn under_way(&mut self) -> Result<BTreeMap<TopicPartition, Assignment>, Failure>;
    /// Whether each of these partitions has a reassignment that `under_way` does not show.
    async fn has_hidden_moves(&mut self, _partitions: &[&TopicPartition]) -> Result<bool, Failure> {
        Ok(false)
    }
    async fn begin(&mut self, proposed: &Replicas) -> Result<(), End>;
    async fn change(
        &mut self,
        entity: Entity,
        changes: BTreeMap<String, Changes>,
    ) -> Result<(), Failure>;
}

pub(super) async fn run(mut args: Vec<String>) -> i32 {
    let asks_controllers = controllers::rewrite_option(&mut args);
    let options: Options = match parse(&TOOL, args) {
        Ok(options) => options,
        Err(code) => return code,
    };
    let action = match options.check() {
        Ok(action) => action,
        Err(message) => return on_standard_error(&message),
    };

    let done = match action {
        Action::List if asks_controllers => list_at_controllers(&options).await,
        _ if asks_controllers => return on_standard_error(NEEDS_BROKER),
        _ => execute(&options, action).await,
    };
    match done {
        Ok(()) => return 0,
        Err(End::Refused(text)) => println!("{text}"),
        Err(End::Failed(failure)) => println!("Error: {failure}"),
    }
    1
}

async fn execute(options: &Options, action: Action) -> Result<(), End> {
    let zookeeper = options.zookeeper.as_deref();
    let servers = &options.bootstrap_server;
    let config = &options.command_config;
    if servers.is_some() {
        if zookeeper.is_some() {
            println!(
                "Warning: ignoring deprecated --zookeeper option because --bootstrap-server was specified.  The \
                 --zookeeper option will be removed in a future version of Kafka."
            );
        }

        let client = AdminClient::new(servers.as_deref(), config.as_deref(), API_TIMEOUT)?;
        let mut cluster = client.connect().await?;
        return match action {
            Action::Place => Ok(place(cluster, placement(options)?).await?),
            Action::Cancel => cancel(&mut cluster, options).await,
            Action::List => list(&mut cluster).await,
            Action::Verify => {
                let asked =
                    plan::parse_reassignment(&read(options.reassignment_json_file.as_ref())?)?;
                let done = verify(&mut cluster, &asked.partitions, "completed").await?;
                let moved = dirs::verify(&cluster, &asked.dirs, done).await?;
                clear_throttles(&mut cluster, options, &asked.partitions, done && moved).await
            }
            Action::Generate => generate(&mut cluster, options).await,
            Action::Execute => {
                let dirs = start(&mut cluster, options).await?;
                if dirs.is_empty() {
                    return Ok(());
                }
                dirs::start_moves(&cluster, dirs, options.move_start_timeout()).await
            }
        };
    }

    println!(
        "Warning: --zookeeper is deprecated, and will be removed in a future version of Kafka."
    );
    let mut zookeeper = ZooKeeper::connect(zookeeper.unwrap_or_default()).await?;
    let done = match action {
        Action::Verify => {
            let asked = plan::parse_reassignment(&read(options.reassignment_json_file.as_ref())?)?;
            refuse_dirs(&asked.dirs)?;
            println!(
                "Warning: because you are using the deprecated --zookeeper option, the results may be incomplete.  Use \
                 --bootstrap-server instead for more accurate results."
            );
            let done = verify(&mut zookeeper, &asked.partitions, "complete").await?;
            clear_throttles(&mut zookeeper, options, &asked.partitions, done).await
        }
        Action::Generate => generate(&mut zookeeper, options).await,
        _ => {
            let file = read(options.reassignment_json_file.as_ref())?;
            refuse_dirs(&plan::parse_reassignment(&file)?.dirs)?;
            start(&mut zookeeper, options).await.map(drop)
        }
    };
    zookeeper.close().await;
    done
}

fn placement(options: &Options) -> Result<Placement, Failure> {
    let goal = match options.drain.as_deref().map(plan::parse_brokers).transpose()? {
        None => Goal::Balance,
        Some(ids) if ids.is_empty() || ids.iter().any(|id| *id < 0) => {
            return Err(Failure::new("--drain needs the ids of brokers, such as 3 or 3,4"));
        }
        Some(ids) => Goal::Drain(ids.into_iter().collect()),
    };

    Ok(Placement {
        goal,
        executes: options.execute,
        throttle: options.throttle,
        ignores_racks: options.disable_rack_aware,
    })
}

/// ZooKeeper knows nothing of log directories.
fn refuse_dirs(dirs: &Dirs) -> Result<(), Failure> {
    if dirs.is_empty() {
        return Ok(());
    }
    Err(Failure::new(
        "bootstrap-server needs to be provided when replica reassignments are present.",
    ))
}

fn read(file: Option<&String>) -> Result<String, Failure> {
    let path = file.map(String::as_str).unwrap_or_default();
    let text = std::fs::read(path).map_err(|error| Failure::new(format!("{path}: {error}")))?;
    Ok(proto::java::text::decode(&text).into_owned())
}

/// Prints how far each partition is, and notes a failure if one stays on other replicas. Returns whether nothing at all is under
/// way.
async fn verify(
    cluster: &mut impl Cluster,
    partitions: &[(TopicPartition, Vec<i32>)],
    completed: &str,
) -> Result<bool, Failure> {
    let topics = partitions.iter().map(|(tp, _)| tp.topic.to_string()).collect();
    let mut repeats = 0;
    let (under_way, current) = loop {
        let under_way = cluster.under_way().await?;
        let current = cluster.replicas(&topics).await?;
        let settled = partitions.iter().filter(|(tp, _)| !under_way.contains_key(tp));
        let missed = settled.filter(|(tp, target)| current.get(tp) != Some(target));
        let missed: Vec<&TopicPartition> = missed.map(|(tp, _)| tp).collect();
        if missed.is_empty() || cluster.has_hidden_moves(&missed).await? {
            break (under_way, current);
        }
        if repeats == MAX_VERIFY_REPEATS {
            note_failure();
            break (under_way, current);
        }

        repeats += 1;
        tokio::time::sleep(VERIFY_PAUSE).await;
    };
    println!("Status of partition reassignment:");

    let sorted: BTreeMap<&TopicPartition, &Vec<i32>> =
        partitions.iter().map(|(tp, target)| (tp, target)).collect();
    for (tp, target) in sorted {
        let now = current.get(tp).map(Vec::as_slice).unwrap_or_default();
        if under_way.contains_key(tp) {
            println!("Reassignment of partition {tp} is still in progress.");
        } else if now == target {
            println!("Reassignment of partition {tp} is {completed}.");
        } else {
            println!(
                "There is no active reassignment of partition {tp}, but replica set is {} rather than {}.",
                join_commas(now),
                join_commas(target)
            );
        }
    }
    Ok(under_way.is_empty())
}

async fn clear_throttles(
    cluster: &mut impl Cluster,
    options: &Options,
    partitions: &[(TopicPartition, Vec<i32>)],
    done: bool,
) -> Result<(), End> {
    if !done || options.preserve_throttles {
        return Ok(());
    }

    let live = cluster.brokers().await?;
    let targets = partitions.iter().flat_map(|(_, replicas)| replicas.iter().copied());
    let brokers: BTreeSet<i32> = live.iter().map(|broker| broker.id).chain(targets).collect();
    println!(
        "Clearing broker-level throttles on broker{} {}",
        plural_suffix(brokers.len()),
        join_commas(&brokers)
    );

    let none = |keys: &[&'static str]| -> Changes { keys.iter().map(|key| (*key, None)).collect() };
    let rates = [RATES[0], RATES[1], ALTER_DIRS_RATE];
    let changes = brokers.iter().map(|id| (id.to_string(), none(&rates)));
    cluster.change(Entity::Broker, changes.collect()).await?;

    let topics: BTreeSet<&str> = partitions.iter().map(|(tp, _)| &*tp.topic).collect();
    println!(
        "Clearing topic-level throttles on topic{} {}",
        plural_suffix(topics.len()),
        join_commas(&topics)
    );

    let changes = topics.iter().map(|topic| ((*topic).to_owned(), none(&REPLICAS)));
    cluster.change(Entity::Topic, changes.collect()).await?;
    Ok(())
}

async fn generate(cluster: &mut impl Cluster, options: &Options) -> Result<(), End> {
    let wanted = plan::parse_brokers(options.broker_list.as_deref().unwrap_or_default())?;
    let topics = plan::parse_topics(&read(options.topics_to_move_json_file.as_ref())?)?;
    let current = cluster.replicas(&topics.iter().cloned().collect()).await?;
    if let Some(missing) =
        topics.iter().find(|topic| !current.keys().any(|tp| *tp.topic == ***topic))
    {
        return Err(Failure::new(format!("Topic {missing} not found.")).into());
    }

    let mut brokers = cluster.brokers().await?;
    brokers.retain(|broker| wanted.contains(&broker.id));
    for id in wanted.iter().filter(|id| !brokers.iter().any(|broker| broker.id == **id)) {
        note_failure();
        tracing::warn!("Broker {id} does not run, so the plan gives it no replica.");
    }
    if options.disable_rack_aware {
        brokers.iter_mut().for_each(|broker| broker.rack = None);
    }

    let mut proposed = Replicas::new();
    for topic in &topics {
        let partitions: Vec<&Vec<i32>> = current
            .iter()
            .filter(|(tp, _)| *tp.topic == **topic)
            .map(|(_, replicas)| replicas)
            .collect();
        let factor = partitions.first().map_or(0, |replicas| replicas.len());
        let start =
            Start { index: random_below(brokers.len())?, shift: random_below(brokers.len())? };

        let made = assign_replicas(&brokers, partitions.len(), factor, 0, start).map_err(|error| {
            Failure::new(match error {
                AssignError::Racks => "Not all brokers have rack information. Add --disable-rack-aware in command line \
                                       to make replica assignment without rack information."
                    .to_owned(),
                error => error.to_string(),
            })
        })?;
        proposed.extend(
            made.into_iter().map(|(index, replicas)| (TopicPartition::new(topic, index), replicas)),
        );
    }

    println!("Current partition replica assignment\n{}\n", plan::to_json(&current));
    println!("Proposed partition reassignment configuration\n{}", plan::to_json(&proposed));
    Ok(())
}

fn random_below(below: usize) -> Result<usize, Failure> {
    let number = getrandom::u32().map_err(|error| Failure::new(error.to_string()))?;
    Ok(number as usize % below.max(1))
}

/// Refuses a change of a replication factor. Only the controllers of KRaft can check that themselves.
fn check_factors(
    current: &Replicas,
    under_way: &BTreeMap<TopicPartition, Assignment>,
    proposed: &Replicas,
) -> Result<(), Failure> {
    for (partition, target) in proposed {
        // A partition that moves has both its former and its new replicas.
        let leaving = under_way.get(partition).map_or(0, |moving| moving.removing.len());
        let factor = current.get(partition).map_or(0, Vec::len).saturating_sub(leaving);
        if factor != target.len() {
            return Err(Failure(format!(
                "The replication factor of {partition} would change from {factor} to {}. No reassignment was begun.",
                target.len()
            )));
        }
    }
    Ok(())
}

/// Begins a reassignment. Gives the moves between log directories that are wanted too.
async fn start(cluster: &mut impl Cluster, options: &Options) -> Result<Dirs, End> {
    let (proposed, dirs) = plan::parse_and_check(&read(options.reassignment_json_file.as_ref())?)?;
    let under_way = cluster.under_way().await?;
    if !options.additional && !under_way.is_empty() {
        return Err(End::Refused(IN_PROGRESS.to_owned()));
    }

    let live = cluster.brokers().await?;
    let mut ids = proposed.values().flatten();
    if let Some(unknown) = ids.find(|id| live.iter().all(|broker| broker.id != **id)) {
        return Err(Failure::new(format!("Unknown broker id {unknown}")).into());
    }

    let topics = proposed.keys().map(|tp| tp.topic.to_string());
    let mut current = cluster.replicas(&topics.collect()).await?;
    current.retain(|tp, _| proposed.contains_key(tp));
    let missing: Vec<&TopicPartition> =
        proposed.keys().filter(|tp| !current.contains_key(tp)).collect();
    if !missing.is_empty() {
        let text = format!("Unable to find partition: {}", join_commas(missing));
        return Err(Failure::new(text).into());
    }

    if options.disallow_replication_factor_change {
        check_factors(&current, &under_way, &proposed)?;
    }

    println!(
        "Current partition replica assignment\n\n{}\n\nSave this to use as the --reassignment-json-file option during \
         rollback",
        plan::to_json(&current)
    );

    let throttle = options.throttle.filter(|rate| *rate >= 0);
    let between_dirs = options.replica_alter_log_dirs_throttle.filter(|rate| *rate >= 0);
    if throttle.is_some() || between_dirs.is_some() {
        println!(
            "Warning: You must run --verify periodically, until the reassignment completes, to ensure the throttle is \
             removed."
        );
    }

    if let Some(rate) = throttle {
        let moves = plan::planned_moves(&under_way, &proposed, &current);
        let topics = plan::throttled_replicas(&moves).into_iter();
        let topics = topics.map(|(topic, replicas)| {
            let changes = REPLICAS.into_iter().zip(replicas.map(Some));
            (topic, changes.collect())
        });
        cluster.change(Entity::Topic, topics.collect()).await?;

        let brokers = plan::brokers_of(&moves).into_iter();
        let brokers = brokers.map(|id| {
            let rates = RATES.map(|key| (key, Some(rate.to_string())));
            (id.to_string(), rates.to_vec())
        });
        cluster.change(Entity::Broker, brokers.collect()).await?;
        println!("The inter-broker throttle limit was set to {rate} B/s");
    }

    if let Some(rate) = between_dirs {
        let brokers: BTreeSet<i32> = dirs.keys().map(|replica| replica.broker).collect();
        let limit = vec![(ALTER_DIRS_RATE, Some(rate.to_string()))];
        let brokers = brokers.iter().map(|id| (id.to_string(), limit.clone()));
        cluster.change(Entity::Broker, brokers.collect()).await?;
        println!("The replica-alter-dir throttle limit was set to {rate} B/s");
    }

    cluster.begin(&proposed).await?;
    println!(
        "Successfully started partition reassignment{} for {}",
        plural_suffix(proposed.len()),
        join_commas(proposed.keys())
    );
    Ok(dirs)
}

async fn cancel(cluster: &mut kafka_client::Cluster, options: &Options) -> Result<(), End> {
    let plan::Reassignment { partitions, dirs } =
        plan::parse_reassignment(&read(options.reassignment_json_file.as_ref())?)?;

    // (3.9 leaves out those that only get more replicas)
    let under_way = cluster.under_way().await?;
    let named = partitions.iter().map(|(tp, _)| tp);
    let active: BTreeSet<TopicPartition> =
        named.filter(|tp| under_way.contains_key(tp)).cloned().collect();
    if active.is_empty() {
        println!("None of the specified partition reassignments are active.");
    } else {
        bootstrap::cancel(cluster, &active).await?;
        println!(
            "Successfully cancelled partition reassignment{} for: {}",
            plural_suffix(active.len()),
            join_commas(&active)
        );
    }

    let moving = dirs::moves_in_progress(cluster, &dirs).await?;
    if moving.is_empty() {
        println!("None of the specified partition moves are active.");
    } else {
        // back to where they are
        dirs::start_moves(cluster, moving, options.move_start_timeout()).await?;
    }
    clear_throttles(cluster, options, &partitions, true).await
}

async fn list(cluster: &mut kafka_client::Cluster) -> Result<(), End> {
    print_reassignments(&cluster.under_way().await?);
    Ok(())
}

async fn list_at_controllers(options: &Options) -> Result<(), End> {
    let servers = options.bootstrap_server.as_deref().unwrap_or_default();
    let file = options.command_config.as_deref();
    print_reassignments(&controllers::ask(servers, file, zookeeper::read_moving).await?);
    Ok(())
}

fn print_reassignments(under_way: &BTreeMap<TopicPartition, Assignment>) {
    if under_way.is_empty() {
        println!("No partition reassignments found.");
        return;
    }
    println!("Current partition reassignments:");
    for (tp, assignment) in under_way {
        println!("{}", plan::format_in_progress(tp, assignment));
    }
}
