//! `kafka-clients`: lists the clients of all brokers, and whether they would work with Kafka 4. Apache has no such tool.

use std::collections::BTreeSet;
use std::time::Duration;

use broker_common::flags::{flag, options};
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::options::{
    ALWAYS, BOOTSTRAP_SERVER, COMMAND_CONFIG, Parser, connect, run_tool,
};
use proto::escape;
use proto_client::kafka_client::{Cluster, Target};
use proto_page::clients::{Absence, Client, ClientList, Report};
use proto_runtime::format::text::format_time;
use proto_runtime::process::clock::now_ms;
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::groups::table::{MISSING, format_table};

const ABOUT: &str = "Lists the clients of the last day, and whether they would work with Kafka 4.";

/// Time for one broker to answer.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

const TITLES: [&str; 10] = [
    "CLIENT-ID",
    "ADDRESS",
    "USER",
    "SOFTWARE",
    "KAFKA-4",
    "CONNECTIONS",
    "LAST-REQUEST",
    "WRITES",
    "READS",
    "REMOVED-IN-4",
];

options! {
    Options {
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER.needed_with(ALWAYS),
        command_config: Option<String> = COMMAND_CONFIG,
        json: bool = flag("Print the list as JSON"),
    }
}

pub(super) async fn run(args: Vec<String>) -> i32 {
    run_tool(Parser::JoptSimple, ABOUT, args, async |options: Options| execute(&options).await)
        .await
}

async fn execute(options: &Options) -> Result<i32, Failure> {
    let servers = &options.bootstrap_server;
    let config = &options.command_config;
    let cluster = connect(servers.as_deref(), config.as_deref()).await?;
    let list = fetch_list(&cluster).await?;
    let now_ms = now_ms();
    if options.json {
        let clients: Value = list.clients.iter().map(|one| to_json(one, now_ms)).collect();
        let all = json!({ "version": 1, "complete": list.is_complete, "notes": list.notes, "clients": clients });
        println!("{}", escape::json(&format!("{all:#}")));
    } else {
        if !list.clients.is_empty() {
            let rows = list.clients.iter().map(|one| to_row(one, now_ms));
            print!("{}", format_table(TITLES.map(|title| (title, 0, true)), rows).trim_start());
        }
        list.notes.iter().for_each(|note| eprintln!("{}", escape::line(note)));
    }
    Ok(i32::from(!list.is_complete))
}

/// Asks each broker. The metadata has a broker that is down only among the replicas.
pub(crate) async fn fetch_list(cluster: &Cluster) -> Result<ClientList, Failure> {
    let metadata = timeout(ANSWER_TIMEOUT, cluster.fetch_metadata(None)).await;
    let metadata = metadata.map_err(|_| Failure::new("No broker has answered in time."))??;
    let running: BTreeSet<i32> = metadata.brokers.iter().map(|one| one.node_id).collect();
    let mut ids = running.clone();
    for topic in &metadata.topics {
        ids.extend(topic.partitions.iter().flat_map(|one| &one.replica_nodes));
    }

    let mut reports = Vec::new();
    for id in ids {
        let ask = async {
            if !running.contains(&id) {
                return Err(Absence::Unreachable);
            }
            let broker =
                cluster.connect(Target::Broker(id)).await.map_err(|_| Absence::Unreachable)?;
            Report::fetch(&broker).await
        };
        reports.push((id, timeout(ANSWER_TIMEOUT, ask).await.unwrap_or(Err(Absence::Unreachable))));
    }
    Ok(ClientList::merge(reports))
}

fn to_row(client: &Client, now_ms: i64) -> [String; 10] {
    let join =
        |names: &BTreeSet<String>| Vec::from_iter(names.iter().map(String::as_str)).join(",");
    let identity = client.identity.clone();
    let cells = [
        identity.client_id,
        identity.address,
        identity.user.unwrap_or_default(),
        identity.software.unwrap_or_default(),
        client.verdict().1.to_owned(),
        client.connections.to_string(),
        format_time(client.last_request_ms(now_ms)),
        join(&client.writes),
        join(&client.reads),
        join(&client.removed),
    ];
    cells.map(|text| escape::line(if text.is_empty() { MISSING } else { &text }).into_owned())
}

/// Returns the fields of a row of the status page.
fn to_json(client: &Client, now_ms: i64) -> Value {
    json!({
        "client_id": client.identity.client_id,
        "address": client.identity.address,
        "user": client.identity.user,
        "software": client.identity.software,
        "kafka_4": client.verdict().1,
        "removed_in_4": client.removed,
        "writes": client.writes,
        "reads": client.reads,
        "connections": client.connections,
        "last_request": client.last_request_ms(now_ms),
    })
}
