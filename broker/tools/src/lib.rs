//! Kafka's command line tools, in one program: `kafka-tools NAME ARGUMENTS`; the scripts give each
//! its own name. Flags are the union of those of 0.8.2, 2.7 and 3.9.
#![allow(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "command line programs speak to their user"
)]

mod acls;
mod api_versions;
mod backup;
mod configs;
pub mod consumer;
mod consumer_perf;
mod delegation_tokens;
mod delete_records;
mod doctor;
mod dump_log;
mod elections;
mod end_to_end;
pub mod errors;
mod get_offsets;
pub mod groups;
mod internal;
mod log_dirs;
pub mod producer;
mod producer_perf;
mod reassign;
mod security_migration;
pub mod shared;
pub mod topics;
mod transactions;
mod verifiable;
mod verification;
mod why;

/// Each tool, and the classes that have been its main class in Java, which `kafka-run-class.sh` gets.
const TOOLS: [(&str, &[&str]); 26] = [
    (
        "kafka-topics",
        &[
            "org.apache.kafka.tools.TopicCommand",
            "kafka.admin.TopicCommand",
        ],
    ),
    (
        "kafka-console-producer",
        &[
            "kafka.tools.ConsoleProducer",
            "org.apache.kafka.tools.ConsoleProducer",
        ],
    ),
    (
        "kafka-console-consumer",
        &[
            "org.apache.kafka.tools.consumer.ConsoleConsumer",
            "kafka.tools.ConsoleConsumer",
        ],
    ),
    (
        "kafka-consumer-groups",
        &[
            "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
            "kafka.admin.ConsumerGroupCommand",
        ],
    ),
    (
        "kafka-reassign-partitions",
        &[
            "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
            "kafka.admin.ReassignPartitionsCommand",
        ],
    ),
    (
        "kafka-leader-election",
        &[
            "org.apache.kafka.tools.LeaderElectionCommand",
            "kafka.admin.LeaderElectionCommand",
        ],
    ),
    (
        "kafka-preferred-replica-election",
        &["kafka.admin.PreferredReplicaLeaderElectionCommand"],
    ),
    (
        "kafka-log-dirs",
        &[
            "org.apache.kafka.tools.LogDirsCommand",
            "kafka.admin.LogDirsCommand",
        ],
    ),
    (
        "kafka-replica-verification",
        &[
            "org.apache.kafka.tools.ReplicaVerificationTool",
            "kafka.tools.ReplicaVerificationTool",
        ],
    ),
    (
        "kafka-get-offsets",
        &[
            "org.apache.kafka.tools.GetOffsetShell",
            "kafka.tools.GetOffsetShell",
        ],
    ),
    (
        "kafka-delete-records",
        &[
            "org.apache.kafka.tools.DeleteRecordsCommand",
            "kafka.admin.DeleteRecordsCommand",
        ],
    ),
    (
        "kafka-broker-api-versions",
        &["kafka.admin.BrokerApiVersionsCommand"],
    ),
    ("kafka-configs", &["kafka.admin.ConfigCommand"]),
    ("kafka-dump-log", &["kafka.tools.DumpLogSegments"]),
    (
        "kafka-producer-perf-test",
        &[
            "org.apache.kafka.tools.ProducerPerformance",
            "org.apache.kafka.clients.tools.ProducerPerformance",
        ],
    ),
    (
        "kafka-consumer-perf-test",
        &[
            "org.apache.kafka.tools.ConsumerPerformance",
            "kafka.tools.ConsumerPerformance",
        ],
    ),
    (
        "kafka-verifiable-producer",
        &["org.apache.kafka.tools.VerifiableProducer"],
    ),
    (
        "kafka-verifiable-consumer",
        &["org.apache.kafka.tools.VerifiableConsumer"],
    ),
    (
        "kafka-e2e-latency",
        &[
            "org.apache.kafka.tools.EndToEndLatency",
            "kafka.tools.EndToEndLatency",
        ],
    ),
    (
        "kafka-transactions",
        &["org.apache.kafka.tools.TransactionsCommand"],
    ),
    ("kafka-acls", &["kafka.admin.AclCommand"]),
    (
        "kafka-delegation-tokens",
        &[
            "org.apache.kafka.tools.DelegationTokenCommand",
            "kafka.admin.DelegationTokenCommand",
        ],
    ),
    (
        "zookeeper-security-migration",
        &["kafka.admin.ZkSecurityMigrator"],
    ),
    // of this repository alone
    ("kafka-doctor", &[]),
    ("kafka-why", &[]),
    ("kafka-backup", &[]),
];

/// Runs the tool of that name, or of that class of Java's, on this thread; its exit code.
pub fn run(tool: &str, args: Vec<String>) -> i32 {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    match runtime {
        Ok(runtime) => runtime.block_on(run_tool(tool, args)),
        Err(error) => {
            eprintln!("{tool}: {error}");
            1
        }
    }
}

async fn run_tool(tool: &str, args: Vec<String>) -> i32 {
    if let Err(error) = proto_runtime::logging::init_for_tool() {
        eprintln!("{error}");
    }
    let mut tools = TOOLS.iter();
    let named = tools.find(|(name, classes)| *name == tool || classes.contains(&tool));
    match named.map_or(tool, |(name, _)| name) {
        "kafka-topics" => topics::run(args).await,
        "kafka-console-consumer" => consumer::run(args).await,
        "kafka-consumer-groups" => groups::run(args).await,
        "kafka-console-producer" => producer::run(args).await,
        "kafka-reassign-partitions" => reassign::run(args).await,
        "kafka-leader-election" => elections::leader::run(args).await,
        "kafka-preferred-replica-election" => elections::preferred::run(args).await,
        "kafka-log-dirs" => log_dirs::run(args).await,
        "kafka-replica-verification" => verification::run(args).await,
        "kafka-get-offsets" => get_offsets::run(args).await,
        "kafka-delete-records" => delete_records::run(args).await,
        "kafka-broker-api-versions" => api_versions::run(args).await,
        "kafka-configs" => configs::run(args).await,
        "kafka-dump-log" => dump_log::run(args).await,
        "kafka-producer-perf-test" => producer_perf::run(args).await,
        "kafka-consumer-perf-test" => consumer_perf::run(args).await,
        "kafka-verifiable-producer" => verifiable::producer::run(args).await,
        "kafka-verifiable-consumer" => verifiable::consumer::run(args).await,
        "kafka-e2e-latency" => end_to_end::run(args).await,
        "kafka-transactions" => transactions::run(args).await,
        "kafka-acls" => acls::run(args).await,
        "kafka-delegation-tokens" => delegation_tokens::run(args).await,
        "zookeeper-security-migration" => security_migration::run(args).await,
        "kafka-doctor" => doctor::run(args).await,
        "kafka-why" => why::run(args).await,
        "kafka-backup" => backup::run(args).await,
        "--classes" => {
            let classes = TOOLS.iter().flat_map(|(_, classes)| classes.iter());
            classes.for_each(|class| println!("{class}"));
            0
        }
        other => {
            let names: Vec<&str> = TOOLS.iter().map(|(name, _)| *name).collect();
            eprintln!("kafka-tools has no {other}; it has: {}", names.join(", "));
            if other.contains('.') {
                eprintln!(
                    "Other classes of Kafka's run on its jars: see kafka-run-class.sh in docs/reference.md"
                );
            }
            1
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{
        TOOLS, acls, api_versions, configs, consumer, consumer_perf, delete_records, dump_log,
        elections, get_offsets, groups, log_dirs, producer, producer_perf, reassign, topics,
        transactions, verifiable, verification,
    };
    use broker_common::flags::{Flag, Table};

    /// Flags of Kafka's own tools: release, tool, flags.
    const FLAGS: &str = include_str!("../../../integration-tests/golden/kafka-tools/flags.txt");

    fn flags(tool: &str) -> Vec<Flag> {
        match tool {
            "kafka-topics" => topics::options::Options::flags(),
            "kafka-console-producer" => producer::options::Options::flags(),
            "kafka-console-consumer" => consumer::options::Options::flags(),
            "kafka-consumer-groups" => groups::options::Options::flags(),
            "kafka-reassign-partitions" => reassign::options::Options::flags(),
            "kafka-leader-election" => elections::leader::Options::flags(),
            "kafka-preferred-replica-election" => elections::preferred::Options::flags(),
            "kafka-log-dirs" => log_dirs::Options::flags(),
            "kafka-replica-verification" => verification::Options::flags(),
            "kafka-get-offsets" => get_offsets::Options::flags(),
            "kafka-delete-records" => delete_records::Options::flags(),
            "kafka-broker-api-versions" => api_versions::Options::flags(),
            "kafka-configs" => configs::Options::flags(),
            "kafka-dump-log" => dump_log::Options::flags(),
            "kafka-producer-perf-test" => producer_perf::Options::flags(),
            "kafka-consumer-perf-test" => consumer_perf::Options::flags(),
            "kafka-verifiable-producer" => verifiable::producer::Options::flags(),
            "kafka-verifiable-consumer" => verifiable::consumer::Options::flags(),
            "kafka-transactions" => transactions::Options::flags(),
            "kafka-acls" => acls::options::Options::flags(),
            other => panic!("{other} is no tool of ours"),
        }
    }

    #[test]
    fn each_tool_has_its_script() {
        let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scripts");
        for (name, _) in TOOLS {
            let script = std::fs::read_to_string(scripts.join(format!("{name}.sh"))).unwrap();
            assert!(
                script.contains(&format!("\nexec \"$program\" {name} \"$@\"")),
                "{name}"
            );
        }
    }

    #[test]
    fn every_flag_of_three_releases_is_known() {
        for line in FLAGS.lines() {
            let mut columns = line.split(' ');
            let (Some(release), Some(tool)) = (columns.next(), columns.next()) else {
                panic!("{line}");
            };
            let known: Vec<String> = flags(tool).iter().flat_map(Flag::names).collect();
            let everywhere = ["--help", "--version"];
            for flag in columns.filter(|flag| !everywhere.contains(flag)) {
                assert!(
                    known.iter().any(|name| *name == flag[2..]),
                    "{tool} does not know {flag} of {release}"
                );
            }
        }
    }
}
