//! `kafka-features`: prints which of Kafka 4's features a cluster serves (Java: `FeatureCommand`). Our brokers store no levels,
//! so a change succeeds only if it is true already.
//!
//! `catalog` has Apache's features, and `served` finds the levels of a cluster.

pub(crate) mod catalog;
mod served;

use clap::{ArgAction, Command};
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::argparse::{self, Arguments, option, switch};
use kafka_record_tools::shared::controllers::{self, Controllers};
use kafka_record_tools::shared::options::{connect, on_standard_error};

use self::catalog::{GROUP_VERSION, METADATA_VERSION, SHARE_VERSION};
use self::served::Levels;

pub(super) const SCRIPT: &str = "kafka-features.sh";

pub(crate) const VERSION_MAPPING: &str = "version-mapping";
pub(crate) const DEPENDENCIES: &str = "feature-dependencies";

pub(crate) const RELEASE_VERSION: &str = "release-version";
pub(crate) const FEATURE: &str = "feature";
const BOOTSTRAP_SERVER: &str = "bootstrap-server";
const BOOTSTRAP_CONTROLLER: &str = "bootstrap-controller";
const COMMAND_CONFIG: &str = "command-config";
const NODE_ID: &str = "node-id";
const METADATA: &str = "metadata";
const UNSAFE: &str = "unsafe";
const DRY_RUN: &str = "dry-run";

const NO_METADATA_VERSION: &str = "These brokers keep their metadata in ZooKeeper servers, so they have no metadata.version of KRaft.";

pub(super) fn command(name: &'static str) -> Command {
    let help = "Print the levels that the cluster serves, ask for a level, or look up the levels of Apache's releases";
    let commands = ["describe", "upgrade", "downgrade", "disable", VERSION_MAPPING, DEPENDENCIES];
    argparse::tool(name, help, &commands).args([
        option(
            BOOTSTRAP_SERVER,
            "SERVERS",
            "Brokers to connect to: host:port, separated by commas",
        ),
        option(
            BOOTSTRAP_CONTROLLER,
            "CONTROLLERS",
            "Controllers to connect to, in the place of brokers",
        ),
        option(COMMAND_CONFIG, "FILE", "Property file for the connection"),
        option(NODE_ID, "ID", "With describe: the node to ask"),
        option(FEATURE, "NAME=LEVEL", "A feature, with disable only its name. May be repeated")
            .action(ArgAction::Append),
        option(RELEASE_VERSION, "VERSION", "A release of Kafka"),
        option(METADATA, "VERSION", "A version of KRaft's metadata"),
        switch(UNSAFE, "With downgrade or disable: has no effect"),
        switch(DRY_RUN, "Only say whether the request would succeed"),
    ])
}

pub(super) async fn run(args: Vec<String>) -> i32 {
    let arguments = match parse(&args) {
        Ok(arguments) => arguments,
        Err(code) => return code,
    };

    let done = match arguments.command() {
        VERSION_MAPPING | DEPENDENCIES => look_up(&arguments),
        "describe" => describe(&arguments).await,
        _ => update(&arguments).await,
    };
    done.map_or_else(|failure| on_standard_error(&failure.0), |()| 0)
}

fn parse(args: &[String]) -> Result<Arguments, i32> {
    let arguments = Arguments::parse(command(SCRIPT), args)?;
    let (required, optional): (&[&str], &[&str]) = match arguments.command() {
        "describe" => (&[], &[NODE_ID]),
        "upgrade" => (&[], &[FEATURE, RELEASE_VERSION, METADATA, DRY_RUN]),
        "downgrade" => (&[], &[FEATURE, RELEASE_VERSION, METADATA, DRY_RUN, UNSAFE]),
        "disable" => (&[], &[FEATURE, DRY_RUN, UNSAFE]),
        VERSION_MAPPING => (&[], &[RELEASE_VERSION]),
        _ => (&[FEATURE], &[]),
    };

    let servers = [BOOTSTRAP_SERVER, BOOTSTRAP_CONTROLLER];
    arguments.check(required, &[optional, &servers, &[COMMAND_CONFIG]].concat())?;
    if ![VERSION_MAPPING, DEPENDENCIES].contains(&arguments.command()) {
        arguments.check_one_of(&servers)?;
    }
    Ok(arguments)
}

/// Runs the two commands that need no cluster. `kafka-storage` has them too.
pub(crate) fn look_up(arguments: &Arguments) -> Result<(), Failure> {
    if arguments.command() == VERSION_MAPPING {
        println!("{}", catalog::format_mapping(arguments.value(RELEASE_VERSION))?);
        return Ok(());
    }
    for text in arguments.values(FEATURE) {
        println!("{}", catalog::format_dependencies(text)?);
    }
    Ok(())
}

async fn find_levels(arguments: &Arguments) -> Result<Levels, Failure> {
    let parse_id = |text: &str| {
        let id = text.parse::<i32>().ok().filter(|id| *id >= 0);
        id.ok_or_else(|| Failure(format!("Invalid node id {text}: must be non-negative.")))
    };
    let node = arguments.value(NODE_ID).map(parse_id).transpose()?;
    let file = arguments.value(COMMAND_CONFIG);

    if let Some(servers) = arguments.value(BOOTSTRAP_CONTROLLER) {
        let question = async |quorum: &Controllers| served::ask_controllers(quorum, node).await;
        return controllers::ask(servers, file, question).await;
    }
    served::ask_broker(connect(arguments.value(BOOTSTRAP_SERVER), file).await?, node).await
}

async fn describe(arguments: &Arguments) -> Result<(), Failure> {
    for (name, level) in find_levels(arguments).await? {
        println!(
            "Feature: {name:40}  SupportedMinVersion: {level:<15}  SupportedMaxVersion: {level:<15}  \
             FinalizedVersionLevel: {level:<15}  Epoch: -"
        );
    }
    eprintln!("{NO_METADATA_VERSION}");
    Ok(())
}

async fn update(arguments: &Arguments) -> Result<(), Failure> {
    let wanted = read_wanted(arguments)?;
    let served = find_levels(arguments).await?;
    let verb = arguments.command();
    let (success, refusal) =
        if arguments.has(DRY_RUN) { ("can be", "Can not") } else { ("was", "Could not") };

    let mut failures = 0;
    for (name, level) in &wanted {
        let target = if verb == "disable" { String::new() } else { format!(" to {level}") };
        let served = served.get(name.as_str()).copied();
        if served == Some(*level) {
            println!("{name} {success} {verb}d{target}.");
        } else {
            println!("{refusal} {verb} {name}{target}. {}", explain_refusal(name, served));
            failures += 1;
        }
    }

    if failures > 0 {
        return Err(Failure(format!("{failures} out of {} operation(s) failed.", wanted.len())));
    }
    Ok(())
}

fn read_wanted(arguments: &Arguments) -> Result<Levels, Failure> {
    if arguments.has(RELEASE_VERSION) && (arguments.has(METADATA) || arguments.has(FEATURE)) {
        return Err(Failure::new("Can not specify `release-version` with other feature flags."));
    }

    let verb = arguments.command();
    let mut wanted = Levels::new();
    if let Some(release) = arguments.value(RELEASE_VERSION).or(arguments.value(METADATA)) {
        wanted.insert(METADATA_VERSION.to_owned(), catalog::level_of_release(release)?);
    }
    for text in arguments.values(FEATURE) {
        let (name, level) =
            if verb == "disable" { (text, 0) } else { catalog::parse_feature(text)? };
        if wanted.insert(name.to_owned(), level).is_some() {
            return Err(Failure(format!("Feature {name} was specified more than once.")));
        }
    }

    if wanted.is_empty() {
        return Err(Failure(format!("You must specify at least one feature to {verb}")));
    }
    Ok(wanted)
}

fn explain_refusal(name: &str, served: Option<usize>) -> String {
    match (name, served) {
        (METADATA_VERSION, _) => NO_METADATA_VERSION.to_owned(),
        (_, None) => "The level of this feature is unknown.".to_owned(),
        (GROUP_VERSION | SHARE_VERSION, Some(level)) => format!(
            "These brokers serve level {level}, and new.group.protocols.enable in their files chooses between 0 and 1."
        ),
        (_, Some(level)) => format!("These brokers serve only level {level}."),
    }
}
