//! `kafka-broker-api-versions`: which requests each broker serves, and in which versions (Java:
//! `BrokerApiVersionsCommand`, and `NodeApiVersions.toString`).

use std::collections::BTreeMap;

use broker_common::flags::options;
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::options::{
    ALWAYS, BOOTSTRAP_SERVER, COMMAND_CONFIG, Parser, connect, run_tool,
};
use kafka_record_tools::shared::status::note_failure;
use proto::kafka::{ApiKey, VersionRange};
use proto_client::kafka_client::{Cluster, Target};

const ABOUT: &str = "This tool helps to retrieve broker version information.";

/// The last API of Kafka 3.9. A later one has a line only where the broker serves it.
const LAST_OF_3_9: i16 = 87;

/// APIs that only brokers in KRaft mode serve, by number, with the latest version of 3.9.
const OF_KRAFT: [(i16, &str, i16); 11] = [
    (55, "DescribeQuorum", 2),
    (64, "UnregisterBroker", 0),
    (71, "GetTelemetrySubscriptions", 0),
    (72, "PushTelemetry", 0),
    (74, "ListClientMetricsResources", 0),
    (75, "DescribeTopicPartitions", 0),
    (80, "AddRaftVoter", 0),
    (81, "RemoveRaftVoter", 0),
    (83, "InitializeShareGroupState", 0),
    (86, "DeleteShareGroupState", 0),
    (87, "ReadShareGroupStateSummary", 0),
];

options! {
    Options {
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER.needed_with(ALWAYS),
        command_config: Option<String> = COMMAND_CONFIG,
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
    for entry in describe_brokers(&cluster, "").await.values() {
        println!("{entry}");
    }
    Ok(0)
}

/// Returns the entry of each broker by its id. `state` follows the rack.
pub(crate) async fn describe_brokers(cluster: &Cluster, state: &str) -> BTreeMap<i32, String> {
    let mut entries = BTreeMap::new();
    let brokers = cluster.brokers();
    for broker in brokers {
        let served = cluster.connect(Target::Broker(broker.node_id)).await;
        let served = served.map_or_else(
            |error| {
                note_failure();
                format!("ERROR: {error}")
            },
            |connection| format_versions(connection.versions()),
        );
        let rack = broker.rack.as_deref().unwrap_or("null");
        let host = &broker.host;
        let port = broker.port;
        let id = broker.node_id;
        entries.insert(id, format!("{host}:{port} (id: {id} rack: {rack}{state}) -> {served}"));
    }
    entries
}

fn format_versions(served: &[(i16, VersionRange)]) -> String {
    // name and latest version of what this program knows
    let known =
        ApiKey::ALL.iter().map(|key| (*key as i16, (format!("{key:?}"), key.versions().max)));
    let of_kraft = OF_KRAFT.iter().map(|(key, name, max)| (*key, ((*name).to_owned(), *max)));
    let known: BTreeMap<i16, (String, i16)> = known.chain(of_kraft).collect();
    let mut lines: BTreeMap<i16, String> = known
        .range(..=LAST_OF_3_9)
        .map(|(key, (name, _))| (*key, format!("{name}({key}): UNSUPPORTED")))
        .collect();

    for (key, VersionRange { min, max }) in served {
        let range = if min == max { min.to_string() } else { format!("{min} to {max}") };
        let line = match known.get(key) {
            None => format!("UNKNOWN({key}): {range}"),
            Some((name, latest)) if latest < min => {
                format!("{name}({key}): {range} [unusable: node too new]")
            }
            Some((name, latest)) => format!("{name}({key}): {range} [usable: {}]", latest.min(max)),
        };
        lines.insert(*key, line);
    }

    let lines: Vec<String> = lines.into_values().collect();
    format!("(\n\t{}\n)", lines.join(",\n\t"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_request_has_a_line() {
        let range = |min, max| VersionRange { min, max };
        let text = format_versions(&[(0, range(0, 99)), (1, range(98, 99)), (999, range(3, 3))]);
        let latest = ApiKey::Produce.versions().max;
        for line in [
            &format!("(\n\tProduce(0): 0 to 99 [usable: {latest}],\n"),
            "\tFetch(1): 98 to 99 [unusable: node too new],\n",
            "\tListOffsets(2): UNSUPPORTED,\n",
            "\tUNKNOWN(999): 3\n)",
        ] {
            assert!(text.contains(line), "{line:?} in {text}");
        }
    }
}
