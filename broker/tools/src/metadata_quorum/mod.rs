//! `kafka-metadata-quorum`: prints the leader and the members of a quorum of nodes (Java: `MetadataQuorumCommand`). A broker or
//! this tool asks the voters, and `view` gives the report the layout of Apache's tool.

mod view;

use std::collections::BTreeSet;

use broker_common::extensions::Extension;
use broker_common::node::quorum_report::QuorumReport;
use broker_common::recover_orders::from_tags;
use clap::Command;
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::argparse::{self, Arguments, option, switch};
use kafka_record_tools::shared::controllers::{self, Controllers};
use kafka_record_tools::shared::listing::print_table;
use kafka_record_tools::shared::options::{connect, on_standard_error};
use proto_client::kafka_client::Target;
use proto_client::kafka_client::admin::WithLogs;

use self::view::Quorum;

pub(super) const SCRIPT: &str = "kafka-metadata-quorum.sh";

const BOOTSTRAP_SERVER: &str = "bootstrap-server";
const BOOTSTRAP_CONTROLLER: &str = "bootstrap-controller";
const COMMAND_CONFIG: &str = "command-config";
const STATUS: &str = "status";
const REPLICATION: &str = "replication";
const HUMAN_READABLE: &str = "human-readable";

const CHANGES_OF_VOTERS: [&str; 2] = ["add-controller", "remove-controller"];

pub(super) fn command(name: &'static str) -> Command {
    argparse::tool(name, "Print the state of the quorum", &["describe"]).args([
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
        switch(STATUS, "Print the leader, the voters and the other brokers"),
        switch(REPLICATION, "Print a row for each node"),
        switch(HUMAN_READABLE, "").hide(true),
    ])
}

pub(super) async fn run(args: Vec<String>) -> i32 {
    if let Some(name) = args.iter().find(|arg| CHANGES_OF_VOTERS.contains(&arg.as_str())) {
        return on_standard_error(&format!(
            "{name} needs KRaft: these controllers are ZooKeeper servers, and the voters that a cluster begins with cannot change."
        ));
    }
    let arguments = match parse(&args) {
        Ok(arguments) => arguments,
        Err(code) => return code,
    };

    match describe(&arguments).await {
        Ok(()) => 0,
        Err(failure) => on_standard_error(&failure.0),
    }
}

fn parse(args: &[String]) -> Result<Arguments, i32> {
    let arguments = Arguments::parse(command(SCRIPT), args)?;
    arguments.check_one_of(&[BOOTSTRAP_SERVER, BOOTSTRAP_CONTROLLER])?;

    let mistake = match (arguments.has(STATUS), arguments.has(REPLICATION)) {
        (true, true) => {
            "Only one of --status or --replication should be specified with describe sub-command"
        }
        (false, false) => {
            "One of --status or --replication must be specified with describe sub-command"
        }
        (true, false) if arguments.has(HUMAN_READABLE) => {
            "The option --human-readable is only supported along with --replication"
        }
        _ => return Ok(arguments),
    };
    Err(on_standard_error(mistake))
}

async fn describe(arguments: &Arguments) -> Result<(), Failure> {
    let Some(servers) = arguments.value(BOOTSTRAP_CONTROLLER) else {
        return describe_through_broker(arguments).await;
    };

    let question = async |quorum: &Controllers| {
        let brokers = quorum.read_brokers().await?.into_keys().collect();
        print(arguments, &quorum.report().await?, brokers, Some(&quorum.cluster_id))
    };
    controllers::ask(servers, arguments.value(COMMAND_CONFIG), question).await
}

async fn describe_through_broker(arguments: &Arguments) -> Result<(), Failure> {
    let cluster =
        connect(arguments.value(BOOTSTRAP_SERVER), arguments.value(COMMAND_CONFIG)).await?;
    let metadata = cluster.fetch_metadata(Some(&[])).await?;
    let broker = cluster.connect(Target::Any).await?;
    let response = broker.describe_log_dirs(WithLogs::None, Extension::Quorum.to_tags(&[])).await?;
    response.error_code.check(None)?;

    let report: QuorumReport = from_tags(Extension::Quorum, &response.unknown_tags).ok_or_else(|| {
        Failure::new(
            "This broker reports no quorum: if it has zookeeper.connect, ask its servers with zkServer.sh status, and if it is \
             Apache's, use Apache's tool.",
        )
    })?;
    let brokers = metadata.brokers.iter().map(|broker| broker.node_id).collect();
    print(arguments, &report, brokers, metadata.cluster_id.as_deref())
}

fn print(
    arguments: &Arguments,
    report: &QuorumReport,
    brokers: BTreeSet<i32>,
    cluster_id: Option<&str>,
) -> Result<(), Failure> {
    let quorum = Quorum::new(report, brokers)?;
    if arguments.has(STATUS) {
        println!("{}", quorum.format_status(cluster_id));
    } else {
        print_table(&view::COLUMNS, &quorum.rows());
    }
    Ok(())
}
