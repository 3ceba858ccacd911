//! Kafka's command line tools, in one program: `kafka-tools NAME ARGUMENTS`; the scripts give each
//! its own name. Flags are the union of those of 0.8.2, 2.7, 3.9 and 4.2.
#![warn(clippy::match_bool)]

// These replace the standard macros in all tools, so that a closed pipe never ends a tool before its work is done.
#[macro_use(eprintln, print, println)]
extern crate proto_runtime;

mod acls;
mod api_versions;
mod browse;
mod clients;
mod cluster;
mod configs;
mod container;
mod delegation_tokens;
mod delete_records;
mod doctor;
mod elections;
mod features;
mod get_offsets;
pub mod groups;
mod kraft_only;
mod list_groups;
mod log_dirs;
mod metadata_quorum;
mod reassign;
mod recover;
mod security_migration;
mod storage;
pub mod topics;
mod transactions;
mod why;

use broker_common::arguments::print_version;
use broker_common::flags::Table;
use clap::Command;
use kafka_record_tools::{Running, Tool, shared};

static TOOLS: &[Tool] = &[
    Tool {
        script: "kafka-topics.sh",
        summary: "Create, delete, describe or change topics",
        classes: &["org.apache.kafka.tools.TopicCommand", "kafka.admin.TopicCommand"],
        command: topics::options::Options::command,
        run: |args| Box::pin(topics::run(args)),
    },
    Tool {
        script: "kafka-consumer-groups.sh",
        summary: "List, describe or delete consumer groups, and reset their offsets",
        classes: &[
            "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
            "kafka.admin.ConsumerGroupCommand",
        ],
        command: groups::options::Options::command,
        run: |args| Box::pin(groups::run(args)),
    },
    Tool {
        script: "kafka-share-groups.sh",
        summary: "List, describe or delete share groups, and reset their offsets",
        classes: &["org.apache.kafka.tools.consumer.group.ShareGroupCommand"],
        command: groups::share::options::Options::command,
        run: |args| Box::pin(groups::share::run(args)),
    },
    Tool {
        script: "kafka-reassign-partitions.sh",
        summary: "Balance or drain brokers, and move replicas between brokers or log directories",
        classes: &[
            "org.apache.kafka.tools.reassign.ReassignPartitionsCommand",
            "kafka.admin.ReassignPartitionsCommand",
        ],
        command: reassign::options::Options::command,
        run: |args| Box::pin(reassign::run(args)),
    },
    Tool {
        script: "kafka-cluster.sh",
        summary: "Print the id or the brokers of the cluster",
        classes: &["org.apache.kafka.tools.ClusterTool", "kafka.tools.ClusterTool"],
        command: cluster::command,
        run: |args| Box::pin(cluster::run(args)),
    },
    Tool {
        script: storage::SCRIPT,
        summary: "Format, inspect or convert the folders of a node with process.roles",
        classes: &["kafka.tools.StorageTool"],
        command: storage::command,
        run: |args| Box::pin(storage::run(args)),
    },
    Tool {
        script: metadata_quorum::SCRIPT,
        summary: "Print the leader and the members of the quorum of nodes with process.roles",
        classes: &["org.apache.kafka.tools.MetadataQuorumCommand"],
        command: metadata_quorum::command,
        run: |args| Box::pin(metadata_quorum::run(args)),
    },
    // These two have no classes, so that kafka-run-class.sh still runs Apache's where they are installed.
    Tool {
        script: "kafka-metadata-shell.sh",
        summary: "Explain that these brokers have no metadata log of KRaft",
        classes: &[],
        command: kraft_only::command,
        run: |args| Box::pin(kraft_only::refuse(kraft_only::METADATA_SHELL, args)),
    },
    Tool {
        script: features::SCRIPT,
        summary: "Print the features of Kafka 4 that the cluster serves",
        classes: &[],
        command: features::command,
        run: |args| Box::pin(features::run(args)),
    },
    Tool {
        script: "kafka-groups.sh",
        summary: "List the groups of all types",
        classes: &["org.apache.kafka.tools.GroupsCommand"],
        command: list_groups::Options::command,
        run: |args| Box::pin(list_groups::run(args)),
    },
    Tool {
        script: "kafka-streams-application-reset.sh",
        summary: "Reset a Kafka Streams application, so that it processes its input again",
        classes: &["org.apache.kafka.tools.StreamsResetter", "kafka.tools.StreamsResetter"],
        command: groups::streams_reset::Options::command,
        run: |args| Box::pin(groups::streams_reset::run(args)),
    },
    Tool {
        script: "kafka-leader-election.sh",
        summary: "Elect new leaders for partitions",
        classes: &[
            "org.apache.kafka.tools.LeaderElectionCommand",
            "kafka.admin.LeaderElectionCommand",
        ],
        command: elections::leader::Options::command,
        run: |args| Box::pin(elections::leader::run(args)),
    },
    Tool {
        script: "kafka-preferred-replica-election.sh",
        summary: "Return partitions to their preferred leaders",
        classes: &["kafka.admin.PreferredReplicaLeaderElectionCommand"],
        command: elections::preferred::Options::command,
        run: |args| Box::pin(elections::preferred::run(args)),
    },
    Tool {
        script: "kafka-log-dirs.sh",
        summary: "Print the size of each replica in the log directories, or check them for damage",
        classes: &["org.apache.kafka.tools.LogDirsCommand", "kafka.admin.LogDirsCommand"],
        command: log_dirs::Options::command,
        run: |args| Box::pin(log_dirs::run(args)),
    },
    Tool {
        script: "kafka-get-offsets.sh",
        summary: "Print the offsets of partitions",
        classes: &["org.apache.kafka.tools.GetOffsetShell", "kafka.tools.GetOffsetShell"],
        command: get_offsets::Options::command,
        run: |args| Box::pin(get_offsets::run(args)),
    },
    Tool {
        script: "kafka-delete-records.sh",
        summary: "Delete the records of partitions below an offset",
        classes: &[
            "org.apache.kafka.tools.DeleteRecordsCommand",
            "kafka.admin.DeleteRecordsCommand",
        ],
        command: delete_records::Options::command,
        run: |args| Box::pin(delete_records::run(args)),
    },
    Tool {
        script: "kafka-broker-api-versions.sh",
        summary: "Print the request versions that each broker supports",
        classes: &[
            "org.apache.kafka.tools.BrokerApiVersionsCommand",
            "kafka.admin.BrokerApiVersionsCommand",
        ],
        command: api_versions::Options::command,
        run: |args| Box::pin(api_versions::run(args)),
    },
    Tool {
        script: "kafka-configs.sh",
        summary: "Describe or change the configuration of topics, groups, brokers, users and clients",
        classes: &["kafka.admin.ConfigCommand"],
        command: configs::options::Options::command,
        run: |args| Box::pin(configs::run(args)),
    },
    Tool {
        script: "kafka-transactions.sh",
        summary: "List or describe transactions, and abort those that hang",
        classes: &["org.apache.kafka.tools.TransactionsCommand"],
        command: transactions::command,
        run: |args| Box::pin(transactions::run(args)),
    },
    Tool {
        script: "kafka-acls.sh",
        summary: "List, add or remove ACLs",
        classes: &["org.apache.kafka.tools.AclCommand", "kafka.admin.AclCommand"],
        command: acls::options::Options::command,
        run: |args| Box::pin(acls::run(args)),
    },
    Tool {
        script: "kafka-delegation-tokens.sh",
        summary: "Create, renew, expire or describe delegation tokens",
        classes: &[
            "org.apache.kafka.tools.DelegationTokenCommand",
            "kafka.admin.DelegationTokenCommand",
        ],
        command: delegation_tokens::Options::command,
        run: |args| Box::pin(delegation_tokens::run(args)),
    },
    Tool {
        script: "zookeeper-security-migration.sh",
        summary: "Protect Kafka's znodes with ACLs, or open them again",
        classes: &["kafka.admin.ZkSecurityMigrator"],
        command: security_migration::Options::command,
        run: |args| Box::pin(security_migration::run(args)),
    },
    Tool {
        script: "kafka-doctor.sh",
        summary: "Find problems in the configuration, the machines and the cluster",
        classes: &[],
        command: proto_status::doctor::command,
        run: |args| Box::pin(doctor::run(args)),
    },
    Tool {
        script: "kafka-why.sh",
        summary: "Print the recorded reasons for events in the cluster",
        classes: &[],
        command: proto_status::why::command,
        run: |args| Box::pin(why::run(args)),
    },
    Tool {
        script: "kafka-browse.sh",
        summary: "Show records, clients, ACLs and users in a browser, with the rights of your own login",
        classes: &[],
        command: browse::Options::command,
        run: |args| Box::pin(browse::run(args)),
    },
    Tool {
        script: "kafka-clients.sh",
        summary: "List the clients of the last day, and whether they would work with Kafka 4",
        classes: &[],
        command: clients::Options::command,
        run: |args| Box::pin(clients::run(args)),
    },
    Tool {
        script: "kafka-recover.sh",
        summary: "Let waiting partitions continue, and restore or remove copies that are set aside",
        classes: &[],
        command: recover::command,
        run: |args| Box::pin(recover::run(args)),
    },
];

fn all_tools() -> impl Iterator<Item = &'static Tool> {
    TOOLS.iter().chain(kafka_record_tools::TOOLS)
}

/// Returns the summary and the command line of each tool, for the manual pages and completions.
pub fn commands() -> impl Iterator<Item = (&'static str, Command)> {
    all_tools().map(|tool| (tool.summary, (tool.command)(tool.script)))
}

/// Runs the tool with this name, script or Java class on this thread. Returns its exit code.
pub fn run(name: &str, args: Vec<String>) -> i32 {
    let is_named =
        |tool: &&Tool| tool.name() == name || tool.script == name || tool.classes.contains(&name);
    let run: fn(Vec<String>) -> Running = match all_tools().find(is_named) {
        Some(tool) => tool.run,
        None if name == container::NAME => |args| Box::pin(container::run(args)),
        None => return run_without_tool(name),
    };

    if let Err(error) = proto_runtime::logging::init_for_tool() {
        eprintln!("{error}");
    }

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    match runtime {
        Ok(runtime) => shared::status::exit_code(runtime.block_on(run(args))),
        Err(error) => {
            eprintln!("{name}: {error}");
            1
        }
    }
}

/// Returns the help of the program itself, which lists the tools.
pub fn help() -> String {
    let width = all_tools().map(|tool| tool.name().len()).max().unwrap_or(0);
    let mut rows: Vec<String> =
        all_tools().map(|tool| format!("  {:width$}  {}", tool.name(), tool.summary)).collect();
    rows.sort();

    format!(
        "usage: kafka-tools NAME ARGUMENTS\n\n\
         Runs one of Kafka's command line tools. `kafka-tools NAME --help` lists its options.\n\n{}",
        rows.join("\n")
    )
}

fn run_without_tool(argument: &str) -> i32 {
    match argument {
        "--help" | "-h" | "help" => {
            println!("{}", help());
            0
        }
        "--version" => print_version(),
        "--classes" => {
            let classes = all_tools().flat_map(|tool| tool.classes);
            classes.for_each(|class| println!("{class}"));
            0
        }
        other => {
            let names: Vec<&str> = all_tools().map(Tool::name).collect();
            eprintln!("kafka-tools has no {other}; it has: {}", names.join(", "));
            if other.contains('.') {
                eprintln!(
                    "Other classes of Kafka's run on its jars: see kafka-run-class.sh in docs/reference/tools.md"
                );
            }
            1
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::{Tool, all_tools};

    /// Flags of Kafka's own tools: release, tool, flags.
    const FLAGS: &str = include_str!("../../../integration-tests/golden/kafka-tools/flags.txt");

    fn long_options(name: &str) -> Vec<String> {
        let tool = all_tools().find(|tool| tool.name() == name).unwrap();
        let command = (tool.command)(tool.script);
        let names = command.get_arguments().flat_map(|arg| {
            let aliases = arg.get_all_aliases().unwrap_or_default();
            arg.get_long().into_iter().chain(aliases)
        });
        names.map(str::to_owned).collect()
    }

    #[test]
    fn each_tool_has_its_script() {
        let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../scripts");
        for name in all_tools().map(Tool::name) {
            let script = std::fs::read_to_string(scripts.join(format!("{name}.sh"))).unwrap();
            assert!(script.contains(&format!("\nexec \"$program\" {name} \"$@\"")), "{name}");
        }
    }

    #[test]
    fn every_flag_of_four_releases_is_known() {
        for line in FLAGS.lines() {
            let mut columns = line.split(' ');
            let (Some(release), Some(tool)) = (columns.next(), columns.next()) else {
                panic!("{line}");
            };
            let known = long_options(tool);
            for flag in columns {
                // These two rewrite the option before they parse it.
                if flag == "--bootstrap-controller"
                    && ["kafka-acls", "kafka-reassign-partitions"].contains(&tool)
                {
                    continue;
                }
                assert!(
                    known.iter().any(|name| *name == flag[2..]),
                    "{tool} does not know {flag} of {release}"
                );
            }
        }
    }
}
