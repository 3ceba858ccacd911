//! `kafka-cluster`: prints the id, the brokers or the controllers of a cluster (Java: `ClusterTool`).

use broker_common::arguments::asks_for_help;
use broker_common::config::node::Voter;
use broker_common::extensions::Extension;
use broker_common::flags::{Table, flag, options, takes_value, usage};
use clap::{Arg, Command};
use kafka_record_tools::errors::{self, Failure};
use kafka_record_tools::shared::controllers::{self, Controllers, NEEDS_BROKER};
use kafka_record_tools::shared::options::{
    BOOTSTRAP_SERVER, COMMAND_CONFIG, Tool, connect, on_standard_error, parse_with_words,
};
use proto::kafka::ErrorCode;
use proto::kafka::messages::alter_replica_log_dirs::AlterReplicaLogDirsRequest;
use proto::kafka::messages::describe_cluster::DescribeClusterRequest;
use proto_client::kafka_client::{Cluster, Connection, Target};
use proto_security::secrets::shown_value;

use crate::api_versions::describe_brokers;

const ABOUT: &str = "usage: kafka-cluster.sh {cluster-id,unregister,list-endpoints,api-versions} --bootstrap-server host:port [--config FILE] [--id ID]\n\n\
                     The Kafka cluster tool. Options may be shortened to -b, -C, -c and -i.";

const TOOL: Tool = Tool { about: ABOUT, alone: None, bad_value: usage_error };

const COMMANDS: [&str; 4] = ["cluster-id", "unregister", "list-endpoints", "api-versions"];
const SHORT_NAMES: [(&str, &str); 4] = [
    ("-b", "--bootstrap-server"),
    ("-C", "--bootstrap-controller"),
    ("-c", "--config"),
    ("-i", "--id"),
];

/// Key of the request that only the brokers of KRaft serve.
const UNREGISTER_BROKER: i16 = 64;
/// Java: `EndpointType.CONTROLLER`.
const CONTROLLERS: i8 = 2;

options! {
    Options {
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER,
        bootstrap_controller: Option<String> = takes_value(
            "CONTROLLERS",
            "Controllers to connect to, in the place of brokers",
        ),
        config: Option<String> = COMMAND_CONFIG.or_named("command-config"),
        id: Option<i32> = takes_value("ID", "Broker to unregister. It gets no new replicas while it is down"),
        include_fenced_brokers: bool = flag("With list-endpoints, also list fenced brokers. A cluster on ZooKeeper has none"),
    }
}

pub(super) fn command(name: &'static str) -> Command {
    let command = Arg::new("COMMAND").required(true).value_parser(COMMANDS);
    Options::command(name).arg(command.help(
        "Print the id of the cluster, unregister a broker, or list the brokers or their requests",
    ))
}

fn usage_error(message: &str) -> i32 {
    on_standard_error(&format!("kafka-cluster: error: {message}"))
}

pub(super) async fn run(args: Vec<String>) -> i32 {
    if asks_for_help(&args) {
        println!("{ABOUT}\n{}", usage(&Options::flags()));
        return 0;
    }

    let args = args.into_iter().map(expand_short_name).collect();
    let (options, words): (Options, _) = match parse_with_words(&TOOL, args) {
        Ok(parsed) => parsed,
        Err(code) => return code,
    };
    if let Err(message) = check(&options, &words) {
        return usage_error(&message);
    }

    match execute(&words[0], &options).await {
        Ok(line) => {
            println!("{line}");
            0
        }
        Err(failure) => on_standard_error(&failure.0),
    }
}

/// Rewrites `-b`, `-bVALUE` and `-b=VALUE`.
fn expand_short_name(arg: String) -> String {
    let expanded = SHORT_NAMES.iter().find_map(|(short, long)| {
        Some(match arg.strip_prefix(short)? {
            "" => (*long).to_owned(),
            value => format!("{long}={}", value.strip_prefix('=').unwrap_or(value)),
        })
    });
    expanded.unwrap_or(arg)
}

/// Returns mistakes in the words of argparse4j.
fn check(options: &Options, words: &[String]) -> Result<(), String> {
    let command = match words {
        [] => return Err("too few arguments".to_owned()),
        [command, ..] if !COMMANDS.contains(&command.as_str()) => {
            return Err(format!(
                "invalid choice: '{command}' (choose from '{}')",
                COMMANDS.join("', '")
            ));
        }
        [command] => command.as_str(),
        [_, stray, ..] => return Err(format!("unrecognized arguments: '{stray}'")),
    };

    let servers = (&options.bootstrap_server, &options.bootstrap_controller);
    let message = match (command, options.id, servers) {
        ("cluster-id" | "unregister" | "api-versions", ..) if options.include_fenced_brokers => {
            "unrecognized arguments: '--include-fenced-brokers'"
        }
        ("cluster-id" | "list-endpoints" | "api-versions", Some(_), _) => {
            "unrecognized arguments: '--id'"
        }
        (.., (Some(_), Some(_))) => {
            "argument --bootstrap-controller/-C: not allowed with argument --bootstrap-server/-b"
        }
        ("unregister", None, _) => "argument --id/-i is required",
        (.., (None, None)) => {
            "one of the arguments --bootstrap-server/-b --bootstrap-controller/-C is required"
        }
        _ => return Ok(()),
    };
    Err(message.to_owned())
}

/// Returns the text to print.
async fn execute(command: &str, options: &Options) -> Result<String, Failure> {
    if let Some(servers) = &options.bootstrap_controller {
        return ask_controllers(command, servers, options).await;
    }

    let cluster = connect(options.bootstrap_server.as_deref(), options.config.as_deref()).await?;
    if let Some(id) = options.id {
        return unregister(&cluster, id).await;
    }
    if command == "api-versions" {
        let entries = describe_brokers(&cluster, " isFenced: false").await;
        return Ok(Vec::from_iter(entries.into_values()).join("\n"));
    }
    if command == "list-endpoints" {
        return Ok(format_endpoints(&cluster));
    }

    Ok(match cluster.fetch_metadata(Some(&[])).await?.cluster_id {
        Some(id) => format!("Cluster ID: {id}"),
        None => "No cluster ID found. The Kafka version is probably too old.".to_owned(),
    })
}

/// Returns the table of the registered brokers, with the columns of Java's tool.
fn format_endpoints(cluster: &Cluster) -> String {
    let mut brokers: Vec<_> = cluster.brokers().into_iter().collect();
    brokers.sort_by_key(|broker| broker.node_id);

    let host_width = brokers.iter().map(|broker| broker.host.len()).max().unwrap_or(0);
    let racks = brokers.iter().filter_map(|broker| broker.rack.as_deref());
    let rack_width = racks.map(str::len).max().unwrap_or(10);
    let format_row = |[id, host, port, rack, state, kind]: [&str; 6]| {
        format!("{id:10} {host:host_width$} {port:10} {rack:rack_width$} {state:10} {kind:15}")
    };

    let mut rows = vec![format_row(["ID", "HOST", "PORT", "RACK", "STATE", "ENDPOINT_TYPE"])];
    for broker in brokers {
        let id = broker.node_id.to_string();
        let port = broker.port.to_string();
        let rack = shown_value("broker.rack", broker.rack.as_deref().unwrap_or("null"));
        rows.push(format_row([&id, &broker.host, &port, &rack, "unfenced", "broker"]));
    }
    rows.join("\n")
}

async fn unregister(cluster: &Cluster, id: i32) -> Result<String, Failure> {
    let connection = cluster.connect(Target::Any).await?;
    if connection.versions().iter().any(|(key, _)| *key == UNREGISTER_BROKER) {
        return Err(Failure::new(
            "This cluster runs on KRaft. Unregister its brokers with Apache's tool.",
        ));
    }

    match request_unregistration(&connection, id).await? {
        ErrorCode::NONE if cluster.brokers().into_iter().any(|broker| broker.node_id == id) => {
            Ok(format!(
                "Broker {id} still runs. It gets no new replicas after it has stopped, unless it starts again."
            ))
        }
        ErrorCode::NONE => Ok(format!("Broker {id} is no longer registered.")),
        ErrorCode::UNSUPPORTED_VERSION => {
            Err(Failure::new("The target cluster does not support the broker unregistration API."))
        }
        code => Err(Failure(errors::exception_with_reason(code, None))),
    }
}

async fn request_unregistration(connection: &Connection, id: i32) -> Result<ErrorCode, Failure> {
    const FIRST_VERSION_WITH_TAGS: i16 = 2;

    if connection.version_of::<AlterReplicaLogDirsRequest>().unwrap_or(0) < FIRST_VERSION_WITH_TAGS
    {
        return Ok(ErrorCode::UNSUPPORTED_VERSION);
    }
    let unknown_tags = Extension::Unregister.to_tags(&[id.to_string()]);
    let response =
        connection.call(&AlterReplicaLogDirsRequest { unknown_tags, ..Default::default() }).await?;
    let code =
        Extension::Unregister.read(&response.unknown_tags).and_then(|text| text.parse().ok());
    Ok(code.map_or(ErrorCode::UNSUPPORTED_VERSION, ErrorCode))
}

async fn ask_controllers(
    command: &str,
    servers: &str,
    options: &Options,
) -> Result<String, Failure> {
    if options.include_fenced_brokers {
        return Err(Failure::new(
            "The option --include-fenced-brokers is only supported with --bootstrap-server option",
        ));
    }

    let question = async |quorum: &Controllers| match command {
        "cluster-id" => Ok(format!("Cluster ID: {}", quorum.cluster_id)),
        "list-endpoints" => Ok(format_voters(&quorum.read_voters().await?)),
        _ => Err(Failure::new(NEEDS_BROKER)),
    };
    match controllers::ask(servers, options.config.as_deref(), question).await {
        Err(failure) if controllers::is_kafka_server(&failure) => {
            Err(add_brokers_answer(failure, servers, options).await)
        }
        answer => answer,
    }
}

fn format_voters(voters: &[Voter]) -> String {
    let host_width = voters.iter().map(|voter| voter.address.host.len()).max().unwrap_or(0);
    let format_row = |[id, host, port, rack, kind]: [&str; 5]| {
        format!("{id:10} {host:host_width$} {port:10} {rack:10} {kind:15}")
    };

    let mut rows = vec![format_row(["ID", "HOST", "PORT", "RACK", "ENDPOINT_TYPE"])];
    for Voter { id, address } in voters {
        let port = address.port.to_string();
        rows.push(format_row([&id.to_string(), &address.host, &port, "null", "controller"]));
    }
    rows.join("\n")
}

/// Puts the answer of a broker that is taken for a controller before the failure.
async fn add_brokers_answer(failure: Failure, servers: &str, options: &Options) -> Failure {
    let request =
        DescribeClusterRequest { endpoint_type: CONTROLLERS, ..DescribeClusterRequest::default() };
    let ask = async {
        let cluster = connect(Some(servers), options.config.as_deref()).await?;
        Ok::<_, Failure>(cluster.call(Target::Any, &request).await?)
    };
    let why = match ask.await {
        Ok(response) if response.error_code == ErrorCode::MISMATCHED_ENDPOINT_TYPE => format!(
            "org.apache.kafka.common.errors.MismatchedEndpointTypeException: {}",
            errors::message(response.error_code, response.error_message.as_ref())
        ),
        Ok(response) if !response.error_code.is_none() => {
            errors::exception_with_reason(response.error_code, response.error_message.as_ref())
        }
        _ => return failure,
    };
    Failure(format!("{why}\n{failure}"))
}
