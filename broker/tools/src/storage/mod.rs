//! `kafka-storage`: formats, inspects and converts the folders of a node with `process.roles` (Java: `StorageTool`).
//!
//! `format`, `info` and `convert` are the commands. `scram` reads the users of a format, and `features` its versions.

mod convert;
mod features;
mod format;
mod info;
mod scram;

use std::path::Path;

use broker_common::config::Settings;
use broker_common::node::read_if_exists;
use clap::{ArgAction, Command};
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::argparse::{self, Arguments, option, switch};
use kafka_record_tools::shared::options::on_standard_error;
use proto::java::properties::Properties;
use proto::kafka::Uuid;
use proto_status::tool::sample;

use crate::features::{DEPENDENCIES, FEATURE, RELEASE_VERSION, VERSION_MAPPING, look_up};

pub(super) const SCRIPT: &str = "kafka-storage.sh";

const CONFIG: &str = "config";
const CLUSTER_ID: &str = "cluster-id";
const ADD_SCRAM: &str = "add-scram";
const IGNORE_FORMATTED: &str = "ignore-formatted";
const STANDALONE: &str = "standalone";
const NO_INITIAL_CONTROLLERS: &str = "no-initial-controllers";
const INITIAL_CONTROLLERS: &str = "initial-controllers";
const TO: &str = "to";
const PEER_PORTS: &str = "peer-ports";
const ALLOW_OPEN_ZOOKEEPER: &str = "allow-open-zookeeper";
const EXECUTE: &str = "execute";

const VOTER_OPTIONS: [&str; 3] = [STANDALONE, NO_INITIAL_CONTROLLERS, INITIAL_CONTROLLERS];

pub(super) fn command(name: &'static str) -> Command {
    let help = "Print the state of a node's folders, format them, print a new cluster id, turn a stopped node into an ordinary \
                broker and ZooKeeper server, or look up the features of Apache's releases";
    let commands = ["info", "format", "random-uuid", "convert", VERSION_MAPPING, DEPENDENCIES];
    argparse::tool(name, help, &commands).args([
        option(CONFIG, "FILE", "The node's server.properties").short('c'),
        option(CLUSTER_ID, "ID", "With format: the id that all nodes of the cluster share").short('t'),
        option(
            ADD_SCRAM,
            "CREDENTIAL",
            "With format: a user that the cluster begins with, as 'SCRAM-SHA-256=[name=alice,password=SECRET]'. May be repeated",
        )
        .short('S')
        .action(ArgAction::Append),
        switch(IGNORE_FORMATTED, "With format: skip the folders that are formatted already").short('g'),
        option(RELEASE_VERSION, "VERSION", "A release of Kafka. With format it is checked, and has no effect")
            .short('r'),
        option(FEATURE, "NAME=LEVEL", "A feature of KRaft. With format it is checked, and has no effect")
            .short('f')
            .action(ArgAction::Append),
        switch(STANDALONE, "With format: make this controller the only voter").short('s'),
        switch(NO_INITIAL_CONTROLLERS, "With format: name no voters").short('N'),
        option(
            INITIAL_CONTROLLERS,
            "VOTERS",
            "With format: all voters, as ID@HOST:PORT:DIRECTORY_ID and separated by commas. Each controller needs the same list",
        )
        .short('I'),
        option(TO, "DIR", "With convert: the folder for ZooKeeper's data, zoo.cfg and the new server.properties"),
        option(
            PEER_PORTS,
            "PORTS",
            "With convert: two free ports for each of several voters, in the order of their ids, as 2888:3888,2889:3889,2890:3890. \
             Each controller needs the same list",
        ),
        switch(ALLOW_OPEN_ZOOKEEPER, "With convert: accept that ZooKeeper does not get the protection of the controllers"),
        switch(EXECUTE, "With convert: carry out the plan, which is otherwise only printed"),
    ])
}

pub(super) async fn run(args: Vec<String>) -> i32 {
    let arguments = match parse(&args) {
        Ok(arguments) => arguments,
        Err(code) => return code,
    };

    let result = match arguments.command() {
        "info" => info::run(&arguments),
        "format" => format::run(&arguments).map(|()| 0),
        "convert" => convert::run(&arguments).map(|()| 0),
        VERSION_MAPPING | DEPENDENCIES => look_up(&arguments).map(|()| 0),
        _ => {
            println!("{}", random_id());
            Ok(0)
        }
    };
    result.unwrap_or_else(|failure| on_standard_error(&failure.0))
}

fn parse(args: &[String]) -> Result<Arguments, i32> {
    let arguments = Arguments::parse(command(SCRIPT), args)?;
    match arguments.command() {
        "info" => arguments.check(&[CONFIG], &[])?,
        "format" => {
            let others = [ADD_SCRAM, IGNORE_FORMATTED, RELEASE_VERSION, FEATURE];
            arguments.check(&[CONFIG, CLUSTER_ID], &[&others[..], &VOTER_OPTIONS].concat())?;
            arguments.check_exclusive(&VOTER_OPTIONS)?;
        }
        "convert" => {
            arguments.check(&[CONFIG, TO], &[PEER_PORTS, ALLOW_OPEN_ZOOKEEPER, EXECUTE])?
        }
        VERSION_MAPPING => arguments.check(&[], &[RELEASE_VERSION])?,
        DEPENDENCIES => arguments.check(&[FEATURE], &[])?,
        _ => arguments.check(&[], &[])?,
    }
    Ok(arguments)
}

/// Returns an id that a command line does not take for an option.
fn random_id() -> Uuid {
    loop {
        let id = Uuid(uuid::Uuid::new_v4().into_bytes());
        if !id.to_string().starts_with('-') {
            return id;
        }
    }
}

/// Returns the file of `--config` as a start reads it, but with its variables.
fn read_file(arguments: &Arguments) -> Result<Properties, Failure> {
    let file = parse_file(arguments, &read_text(arguments)?)?;
    Ok(sample::resolve(file, &[]))
}

fn read_text(arguments: &Arguments) -> Result<Vec<u8>, Failure> {
    let name = arguments.value(CONFIG).unwrap_or_default();
    let bytes = read_if_exists(Path::new(name)).map_err(to_failure)?;
    bytes.ok_or_else(|| Failure(format!("{name} does not exist")))
}

fn parse_file(arguments: &Arguments, text: &[u8]) -> Result<Properties, Failure> {
    Properties::parse(arguments.value(CONFIG).unwrap_or_default(), text).map_err(to_failure)
}

fn to_settings(file: Properties) -> Result<Settings, Failure> {
    Settings::new(file, &[]).and_then(Settings::expand_variables).map_err(to_failure)
}

fn to_failure(error: impl ToString) -> Failure {
    Failure(error.to_string())
}
