//! `kafka-recover`: lists the partitions that wait, the damage and the copies that are set aside, and carries out the operator's choice in
//! the running cluster. Apache has no such tool.
//!
//! | file | content |
//! | --- | --- |
//! | `facts` | the reports of all brokers, by partition |
//! | `plan` | the orders for a choice, and the records that it gives up |
//! | `deleted`, `undelete` | the plans for a deleted topic, and its return |
//! | `text` | the list |
//! | `requests` | the calls to the brokers |

mod deleted;
mod facts;
mod plan;
mod requests;
#[cfg(test)]
mod tests;
mod text;
mod undelete;

use std::collections::BTreeSet;

use broker_common::arguments::{own_command, parse_own};
use broker_common::flags::{Table, flag, options, takes_value};
use broker_common::names::TopicPartition;
use broker_common::recover_orders::{COMMAND, PartitionName};
use clap::Command;
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::damage::{DamageTool, Survey};
use kafka_record_tools::shared::options::{
    BOOTSTRAP_SERVER, COMMAND_CONFIG, connect, on_standard_error,
};
use proto::escape;
use proto::kafka::Uuid;
use proto_client::kafka_client::Cluster;

use self::deleted::Deletion;
use self::facts::{Facts, Located, Partition};
use self::plan::{Obstacle, Plan};

const ABOUT: &str = "Lists the partitions that wait, the damage, the deleted topics and the copies that are set aside, and shows which records each choice \
                     gives up. It changes nothing without --execute.";
const USAGE: &str = "kafka-recover.sh --bootstrap-server HOST:9092
       kafka-recover.sh --bootstrap-server HOST:9092 --topic TOPIC --accept-loss [--leader ID] [--execute]
       kafka-recover.sh --bootstrap-server HOST:9092 --topic TOPIC --restore [--topic-id ID] [--partial] [--execute]
       kafka-recover.sh --bootstrap-server HOST:9092 --topic TOPIC --remove-copies [--path PATH | --topic-id ID] [--execute]";

const CHOICES: &[&str] = &["accept-loss", "restore", "remove-copies"];

options! {
    Options {
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER,
        command_config: Option<String> = COMMAND_CONFIG,
        topic: Option<String> = takes_value("TOPIC", "Only this topic"),
        partition: Option<i32> = takes_value("NUMBER", "Only this partition of --topic")
            .only_with(&["list", "accept-loss", "remove-copies"]),
        all_topics: bool = flag("Apply the choice to all topics"),
        accept_loss: bool = flag(
            "Let the running replica with the most complete log lead each waiting partition, or else an empty one. \
             Give up the damaged offsets that no running replica has",
        ),
        leader: Option<i32> = takes_value("ID", "Let this broker lead instead").only_with(&["accept-loss"]),
        restore: bool = flag("Bring the deleted --topic back. Or serve the folders that the brokers have set aside or refuse because of their topic id"),
        topic_id: Option<String> = takes_value("ID", "Only the deleted topic or the folders with this topic id")
            .only_with(&["restore", "remove-copies"]),
        partial: bool = flag("Bring a deleted topic back even if some of its records are missing").only_with(&["restore"]),
        remove_copies: bool = flag("Delete the copies that the brokers keep and do not serve, also those of deleted topics"),
        path: Option<String> = takes_value("PATH", "Delete only the copies with this path").only_with(&["remove-copies"]),
        execute: bool = flag("Carry out the choice").only_with(CHOICES),
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Choice {
    AcceptLoss,
    Restore,
    RemoveCopies,
}

impl Options {
    /// Returns the choice, or `None` for the list.
    fn check(&self) -> Result<Option<Choice>, Failure> {
        let choices = [
            ("accept-loss", Choice::AcceptLoss),
            ("restore", Choice::Restore),
            ("remove-copies", Choice::RemoveCopies),
        ];
        let chosen = self.action(&choices);
        if chosen.is_none() && CHOICES.iter().any(|name| self.is_given(name)) {
            return Err(Failure::new(
                "Give only one of --accept-loss, --restore and --remove-copies.",
            ));
        }
        if self.bootstrap_server.is_none() {
            return Err(Failure::new("--bootstrap-server is missing."));
        }

        let action = chosen.map_or("list", |(name, _)| name);
        if let Some(option) = self.unfit_with(action) {
            return Err(Failure(format!("--{option} belongs to another choice: see --help.")));
        }
        if self.topic.is_none() && (self.partition.is_some() || self.topic_id.is_some()) {
            return Err(Failure::new("--partition and --topic-id need --topic."));
        }
        if chosen.is_some() && self.topic.is_some() == self.all_topics {
            return Err(Failure(format!("--{action} needs either --topic or --all-topics.")));
        }
        Ok(chosen.map(|(_, choice)| choice))
    }
}

/// The partitions that the operator has named.
#[derive(Debug, Default)]
struct Selection {
    topic: Option<String>,
    partition: Option<i32>,
}

impl Selection {
    fn contains(&self, name: &PartitionName) -> bool {
        self.topic.as_ref().is_none_or(|topic| *topic == name.topic)
            && self.partition.is_none_or(|index| index == name.index)
    }

    fn waiting<'a>(
        &self,
        facts: &'a Facts,
    ) -> impl Iterator<Item = (&'a PartitionName, &'a Partition)> {
        facts.partitions.iter().filter(|(name, one)| self.contains(name) && one.is_waiting())
    }

    /// A deleted topic is kept and removed as a whole.
    fn deletions<'a>(&self, facts: &'a Facts) -> impl Iterator<Item = &'a Deletion> {
        facts.deletions.values().flatten().filter(|one| {
            self.partition.is_none() && self.topic.as_ref().is_none_or(|topic| *topic == one.topic)
        })
    }

    fn copies<'a>(&self, facts: &'a Facts) -> impl Iterator<Item = &'a Located> {
        facts.copies.values().flatten().filter(|one| self.contains(&one.copy.name))
    }
}

pub(super) fn command(name: &'static str) -> Command {
    own_command::<Options>(name).about(ABOUT).override_usage(USAGE)
}

pub(super) async fn run(args: Vec<String>) -> i32 {
    let options: Options = match parse_own(command(COMMAND), args) {
        Ok(options) => options,
        Err(code) => return code,
    };
    execute(&options).await.unwrap_or_else(|failure| on_standard_error(&failure.0))
}

async fn execute(options: &Options) -> Result<i32, Failure> {
    let choice = options.check()?;
    let servers = options.bootstrap_server.as_deref();
    let cluster = connect(servers, options.command_config.as_deref()).await?;
    // A list is incomplete without a broker. An order is often given because one is away.
    let on_silence = || {
        if choice.is_none() {
            kafka_record_tools::shared::status::note_failure();
        }
    };
    let facts = requests::fetch_facts(&cluster, on_silence).await?;

    let selection = Selection { topic: options.topic.clone(), partition: options.partition };
    let is_known =
        facts.partitions.keys().chain(facts.copies.keys()).any(|one| selection.contains(one))
            || selection.deletions(&facts).next().is_some();
    if selection.topic.is_some() && !is_known {
        return Err(Failure::new("The cluster has no such topic or partition, and no copy of it."));
    }
    let Some(choice) = choice else {
        print_lines(&text::describe_cluster(&facts, &selection));
        let damage = survey_damage(options).await?;
        damage.print_damage();
        damage.print_unknown();
        print_lines(&text::describe_next_steps(&facts, &selection));
        return Ok(0);
    };

    if let (Choice::Restore, Some(topic)) = (choice, &options.topic) {
        let refuse = |why| Failure(format!("The deleted topic {topic} cannot be restored: {why}."));
        if let Some(deletion) =
            deleted::select(&facts, topic, options.topic_id.as_deref()).map_err(refuse)?
        {
            let plan = deletion.plan_restore(&facts, options.partial).map_err(refuse)?;
            return undelete::run(&cluster, &facts, deletion, plan, options).await;
        }
    }

    let mut plan = Plan::default();
    let mut obstacles = Vec::new();
    for (subject, planned) in plan_each(options, choice, &facts, &selection) {
        match planned {
            Ok(part) => plan.append(part),
            Err(obstacle) => obstacles.push((subject, obstacle)),
        }
    }
    print_lines(&text::describe_plan(&plan, &obstacles));
    if choice == Choice::RemoveCopies {
        print_lines(&text::describe_unknown_copies(&facts));
    }

    // The copies on an absent broker stay.
    let mut named = facts.partitions.iter().filter(|(name, _)| selection.contains(name));
    let misses_copies = choice == Choice::RemoveCopies
        && options.path.is_none()
        && named.any(|(_, partition)| partition.has_replica(facts::ReplicaState::Absent));
    let mut has_obstacles = !obstacles.is_empty() || misses_copies;
    let mut lost_ranges = None;
    if choice == Choice::AcceptLoss {
        let mut damage = survey_damage(options).await?;
        let has_lost_ranges = damage.preview_loss(options.execute).await;
        damage.print_unknown();
        if has_lost_ranges {
            lost_ranges = Some(damage);
        } else {
            has_obstacles |= damage.print_damage();
        }
    }

    if plan.steps.is_empty() && lost_ranges.is_none() {
        println!(
            "Nothing was changed{}.",
            if has_obstacles { "" } else { ": there is nothing to do" }
        );
    } else if options.execute {
        requests::execute(&cluster, &plan).await?;
        if let Some(mut damage) = lost_ranges
            && (!damage.give_up().await || damage.print_damage())
        {
            return Ok(1);
        }
        println!("Done.");
    } else {
        println!("Nothing was changed. Add --execute to carry this out.");
    }
    Ok(i32::from(has_obstacles))
}

/// Asks all brokers for the damage of the named partitions.
async fn survey_damage(options: &Options) -> Result<DamageTool, Failure> {
    let servers = options.bootstrap_server.as_deref();
    let command_config = options.command_config.as_deref();
    let cluster = connect(servers, command_config).await?;

    let topics = options.topic.iter().cloned().collect();
    let survey = Survey::begin(cluster, BTreeSet::new(), topics, options.partition).await?;
    Ok(DamageTool::new(survey, servers, command_config))
}

/// Plans a choice for each partition, topic or copy that it applies to.
fn plan_each(
    options: &Options,
    choice: Choice,
    facts: &Facts,
    selection: &Selection,
) -> Vec<(String, Result<Plan, Obstacle>)> {
    let mut all = Vec::new();
    match choice {
        Choice::AcceptLoss => {
            for (name, partition) in selection.waiting(facts) {
                let planned = plan::accept_loss(facts, name, partition, options.leader);
                all.push((name.to_string(), planned));
            }
        }
        Choice::Restore => {
            let mut topics: BTreeSet<&str> = facts.copies.keys().map(|one| &*one.topic).collect();
            topics.retain(|topic| !plan::list_sources(facts, topic).is_empty());
            if let Some(topic) = &options.topic {
                topics = BTreeSet::from([topic.as_str()]);
            }
            for topic in topics {
                let planned =
                    plan::restore(facts, topic, options.topic_id.as_deref(), new_spare_id());
                all.push((topic.to_owned(), planned));
            }
        }
        Choice::RemoveCopies => {
            let is_named =
                |one: &&Located| options.path.as_ref().is_none_or(|path| *path == one.copy.path);
            let mut copies: Vec<&Located> = selection.copies(facts).filter(is_named).collect();
            let has_id =
                |id: Option<&String>| options.topic_id.is_none() || id == options.topic_id.as_ref();
            copies.retain(|one| has_id(one.copy.topic_id.as_ref()));
            // A cut goes before the folder that has it.
            copies.sort_by_key(|one| std::cmp::Reverse(one.copy.kind));
            all.extend(copies.iter().map(|one| (one.copy.path.clone(), plan::remove(facts, one))));

            if options.path.is_none() {
                let deletions = selection.deletions(facts).filter(|one| has_id(Some(&one.id)));
                all.extend(deletions.map(|one| (one.topic.clone(), one.plan_removal(facts))));
            }

            if all.is_empty() {
                all.extend(options.path.clone().map(|path| (path, Err(Obstacle::UnknownPath))));
                all.extend(options.topic_id.clone().map(|id| (id, Err(Obstacle::NoKeptLog))));
            }
        }
    }
    all
}

/// Returns an id that can be typed after `--topic-id`.
fn new_spare_id() -> Uuid {
    let mut id = Uuid(uuid::Uuid::new_v4().into_bytes());
    // The text of such an id begins with a letter.
    id.0[0] &= 0x7f;
    id
}

fn print_lines(lines: &[String]) {
    for line in lines {
        println!("{}", escape::line(line));
    }
}

/// Lets those of these partitions start empty whose brokers all run without the log. Returns them.
pub(crate) async fn start_empty_if_all_are_lost(
    cluster: &Cluster,
    partitions: &[TopicPartition],
) -> Result<BTreeSet<TopicPartition>, Failure> {
    let facts = requests::fetch_facts(cluster, || ()).await?;
    let mut plan = Plan::default();
    for name in partitions.iter().map(PartitionName::from) {
        let Some(partition) = facts.partitions.get(&name) else { continue };
        if partition.leader < 0 && partition.is_lost_everywhere() {
            plan.append(plan::accept_loss(&facts, &name, partition, None).unwrap_or_default());
        }
    }

    requests::execute(cluster, &plan).await?;
    Ok(plan.effects.iter().map(|(name, _)| name.to_partition()).collect())
}
