//! The flags of `kafka-console-consumer`, and which of them go together.

use broker_common::flags::{flag, options, takes_value};

use crate::errors::Failure;
use crate::shared::options::BOOTSTRAP_SERVER;
use crate::shared::settings::parse_key_values;

pub(super) const ABOUT: &str =
    "This tool helps to read data from Kafka topics and outputs it to standard output.";

options! {
    Options {
        topic: Option<String> = takes_value("TOPIC", "Topic to read"),
        include: Option<String> = takes_value("REGEX", "Regular expression of the topics to read"),
        whitelist: Option<String> = takes_value("REGEX", "Former name of --include"),
        zookeeper: Option<String> = takes_value(
            "SERVERS",
            "ZooKeeper servers that list the brokers and keep the offsets, as in Kafka up to 1.1: host:port[/chroot]",
        ),
        blacklist: Option<String> = takes_value("REGEX", "With --zookeeper, regular expression of the topics to leave out"),
        delete_consumer_offsets: bool = flag("With --zookeeper, delete the group's znodes before the start"),
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER,
        partition: Option<i32> = takes_value("NUMBER", "Partition to read. Reading begins at its end, or at --offset"),
        offset: Option<String> = takes_value("OFFSET", "Offset to begin at: a number, earliest or latest"),
        from_beginning: bool = flag("Begin with the earliest message if the group has no offset yet"),
        max_messages: Option<i64> = takes_value("COUNT", "Stop after this number of messages"),
        timeout_ms: Option<i64> = takes_value("MS", "Stop when no message has arrived for this time"),
        skip_message_on_error: bool = flag("Skip a message that cannot be formatted instead of stopping"),
        group: Option<String> = takes_value("GROUP", "Consumer group to join"),
        isolation_level: Option<String> = takes_value("LEVEL", "Isolation level: read_committed or read_uncommitted"),
        consumer_property: Vec<String> = takes_value("KEY=VALUE", "Property of the consumer. Also named --command-property")
            .or_named("command-property"),
        consumer_config: Option<String> = takes_value("FILE", "Property file for the consumer. Also named --command-config")
            .named("consumer.config").or_named("command-config"),
        formatter: Option<String> = takes_value(
            "CLASS",
            "Formatter of the messages: DefaultMessageFormatter, LoggingMessageFormatter, NoOpMessageFormatter or \
             ChecksumMessageFormatter. For the internal topics, org.apache.kafka.tools.consumer has \
             OffsetsMessageFormatter, GroupMetadataMessageFormatter and TransactionLogMessageFormatter",
        ),
        property: Vec<String> = takes_value(
            "KEY=VALUE",
            "Property of the formatter: print.timestamp, print.key, print.offset, print.partition, print.headers, \
             print.value, key.separator, line.separator, headers.separator, null.literal, key.deserializer, \
             value.deserializer or headers.deserializer. Also named --formatter-property",
        ).or_named("formatter-property"),
        formatter_config: Option<String> = takes_value("FILE", "Property file for the formatter"),
        key_deserializer: Option<String> = takes_value("CLASS", "Deserializer of keys"),
        value_deserializer: Option<String> = takes_value("CLASS", "Deserializer of values"),
        enable_systest_events: bool = flag("Print a line to standard output when the consumer has stopped"),
        csv_reporter_enabled: bool = flag(""),
        metrics_dir: Option<String> = takes_value("metrics directory", ""),
    }
    // of 0.9 to 1.1: there is no other
    ignored {
        "new-consumer" = flag(""),
    }
}

fn err<T>(message: impl Into<String>) -> Result<T, Failure> {
    Err(Failure::new(message))
}

impl Options {
    /// Java: `checkRequiredArgs`, and the rules of the group options together.
    pub(super) fn check(&self) -> Result<(), Failure> {
        if self.csv_reporter_enabled || self.metrics_dir.is_some() {
            tracing::warn!(
                "--csv-reporter-enabled and --metrics-dir are ignored: this tool writes no files of metrics"
            );
        }

        let old = self.blacklist.is_some() || self.delete_consumer_offsets;
        match (&self.zookeeper, &self.bootstrap_server) {
            (Some(_), Some(_)) => {
                return err("Only one of --bootstrap-server or --zookeeper must be specified");
            }
            (Some(_), None) if self.partition.is_some() || self.offset.is_some() => {
                return err("--partition and --offset need --bootstrap-server");
            }
            (Some(_), None) => return Ok(()),
            (None, _) if old => {
                return err("--blacklist and --delete-consumer-offsets need --zookeeper");
            }
            (None, _) => {}
        }

        let pattern = self.include.as_ref().or(self.whitelist.as_ref());
        if self.topic.is_some() == pattern.is_some() {
            let old = if self.whitelist.is_some() {
                "--whitelist is DEPRECATED use --include instead; ignored if --include specified."
            } else {
                ""
            };
            return err(format!("Exactly one of --include/--topic is required. {old}"));
        }

        match self.partition {
            Some(_) if self.topic.is_none() => {
                return err("The topic is required when partition is specified.");
            }
            Some(_) if self.from_beginning && self.offset.is_some() => {
                return err("Options from-beginning and offset cannot be specified together.");
            }
            None if self.offset.is_some() => {
                return err("The partition is required when offset is specified.");
            }
            _ => {}
        }

        if self.bootstrap_server.is_none() {
            return err("Missing required argument \"[bootstrap-server]\"");
        }
        Ok(())
    }

    /// The offset to begin at: at least 0, or a time as `ListOffsets` takes it.
    pub(super) fn start(&self) -> Result<i64, Failure> {
        use proto_client::kafka_client::offsets::{EARLIEST, LATEST};

        let Some(offset) = &self.offset else {
            return Ok(if self.from_beginning { EARLIEST } else { LATEST });
        };

        match offset.to_lowercase().as_str() {
            "earliest" => Ok(EARLIEST),
            "latest" => Ok(LATEST),
            number => match number.parse() {
                Ok(at) if at >= 0 => Ok(at),
                _ => err(format!(
                    "The provided offset value '{offset}' is incorrect. Valid values are \
                     'earliest', 'latest', or a non-negative long."
                )),
            },
        }
    }

    /// The one group that flag, property and file may name; `in_file` is the file's.
    pub(super) fn group_id(&self, in_file: Option<&str>) -> Result<Option<String>, Failure> {
        let properties = parse_key_values(&self.consumer_property)?;
        let in_property =
            properties.iter().rev().find(|(k, _)| k == "group.id").map(|(_, v)| v.as_str());
        let mut named: Vec<&str> = Vec::new();
        for group in [self.group.as_deref(), in_file, in_property].into_iter().flatten() {
            if !named.contains(&group) {
                named.push(group);
            }
        }

        if named.len() > 1 {
            let quoted: Vec<String> = named.iter().map(|g| format!("'{g}'")).collect();
            return err(format!(
                "The group ids provided in different places (directly using '--group', via \
                 '--consumer-property', or via '--consumer.config') do not match. Detected group \
                 ids: {}",
                quoted.join(", ")
            ));
        }

        if !named.is_empty() && self.partition.is_some() {
            return err("Options group and partition cannot be specified together.");
        }
        Ok(named.first().map(|g| (*g).to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker_common::flags::Table;

    fn options(args: &str) -> Options {
        Options::parse(args.split(' ').map(str::to_owned)).unwrap()
    }

    fn refusal(args: &str) -> String {
        options(args).check().unwrap_err().0
    }

    #[test]
    fn flags_that_do_not_go_together() {
        assert!(refusal("--bootstrap-server a:1").starts_with("Exactly one of"));
        assert!(refusal("--topic a --include b").starts_with("Exactly one of"));
        assert!(refusal("--topic a --offset 1").starts_with("The partition is required"));
        assert!(refusal("--topic a --partition 0 --offset 1 --from-b").starts_with("Options from"));
        assert!(refusal("--topic a").starts_with("Missing required"));
        assert!(options("--zookeeper a:1 --topic a --csv-r").check().is_ok());
        assert!(options("--topic a --bootstrap-server b:1").check().is_ok());
        assert!(options("--topic a --offset -3").start().is_err());
        let two = options("--group a --consumer-property group.id=b").group_id(None);
        assert!(two.unwrap_err().0.ends_with("Detected group ids: 'a', 'b'"));
        let one = options("--group a --consumer-property group.id=a").group_id(Some("a"));
        assert_eq!(one.unwrap().as_deref(), Some("a"));
    }
}
