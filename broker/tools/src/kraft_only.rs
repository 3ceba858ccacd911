//! The tool for KRaft's metadata log. Lessons call it, so it says why it cannot work here.

use broker_common::arguments::print_version;
use clap::Command;
use kafka_record_tools::shared::options::on_standard_error;

pub(super) const METADATA_SHELL: &str = "kafka-metadata-shell.sh reads the metadata log of KRaft, and these brokers keep their \
    metadata in ZooKeeper servers, which zookeeper-shell.sh reads.";

pub(super) fn command(name: &'static str) -> Command {
    Command::new(name).disable_help_flag(true)
}

pub(super) async fn refuse(reason: &str, args: Vec<String>) -> i32 {
    if args == ["--version"] {
        return print_version();
    }
    if args == ["--help"] || args == ["-h"] {
        return on_standard_error(&format!("Usage: this script has no commands. {reason}"));
    }
    on_standard_error(reason)
}
