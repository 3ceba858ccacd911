//! The flags of `kafka-console-producer`.

use broker_common::flags::{flag, may_take, options, takes_value};
use proto_client::kafka_client::Security;
use proto_client::kafka_client::producer::ProducerOptions;

use crate::errors::Failure;
use crate::shared::options::BOOTSTRAP_SERVER;
use crate::shared::producing::producer_options;
use crate::shared::settings::Settings;

options! {
    Options {
        topic: Option<String> = takes_value("TOPIC", "Topic to produce to"),
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER,
        broker_list: Option<String> = takes_value("SERVERS", "Former name of --bootstrap-server"),
        sync: bool = flag("Wait for the answer to each message before the next is sent"),
        compression_codec: Option<String> = may_take(
            "CODEC",
            "gzip",
            "Compression: none, gzip, snappy, lz4 or zstd. Without a value it is gzip",
        ),
        batch_size: Option<u64> = takes_value("BYTES", "Size of a batch"),
        max_partition_memory_bytes: Option<u64> = takes_value("BYTES", "Size of a batch. Overrides --batch-size"),
        message_send_max_retries: Option<u32> = takes_value("COUNT", "Number of retries for a batch"),
        retry_backoff_ms: Option<u64> = takes_value("MS", "Time before a retry"),
        request_required_acks: Option<String> = takes_value("ACKS", "Acknowledgements to wait for: 0, 1, -1 or all"),
        request_timeout_ms: Option<u64> = takes_value("MS", "Time that a broker may take to answer"),
        max_block_ms: Option<u64> = takes_value("MS", "Time to wait for the topic's metadata")
            .or_named("metadata-fetch-timeout-ms"),
        metadata_expiry_ms: Option<u64> = takes_value("MS", "Time after which the tool looks for new partitions"),
        max_memory_bytes: Option<u64> = takes_value("BYTES", "Memory for messages that wait to be sent"),
        property: Vec<String> = takes_value(
            "KEY=VALUE",
            "Property of the line reader: parse.key, key.separator, parse.headers, headers.delimiter, headers.separator, \
             headers.key.separator, ignore.error or null.marker. Also named --reader-property",
        ).or_named("reader-property"),
        reader_config: Option<String> = takes_value("FILE", "Property file for the line reader"),
        line_reader: Option<String> = takes_value(
            "CLASS",
            "Class that reads the lines. Only Kafka's LineMessageReader is supported",
        ),
        producer_property: Vec<String> = takes_value("KEY=VALUE", "Property of the producer. Also named --command-property")
            .or_named("command-property"),
        producer_config: Option<String> = takes_value("FILE", "Property file for the producer. Also named --command-config")
            .named("producer.config").or_named("command-config"),
        value_serializer: Option<String> = takes_value("encoder_class", ""),
        key_serializer: Option<String> = takes_value("encoder_class", ""),
    }
    ignored {
        "timeout" = takes_value("MS", "Accepted for old scripts, and has no effect"),
        "socket-buffer-size" = takes_value("size", ""),
        // of 0.8.2: there is one producer, whose queue --max-memory-bytes bounds, and a full one makes the reader wait
        "new-producer" = flag(""),
        "queue-size" = takes_value("queue_size", ""),
        "queue-enqueuetimeout-ms" = takes_value("ms", ""),
    }
}

/// Options of one run.
#[derive(Debug)]
pub(super) struct RunOptions {
    pub(super) topic: String,
    pub(super) servers: String,
    pub(super) client_id: String,
    pub(super) producer: ProducerOptions,
    pub(super) security: Security,
}

/// A class of the user's own would have made other bytes of a line.
fn check_serializer(flag: &str, class: Option<&str>) -> Result<(), Failure> {
    let name = class.and_then(|class| class.rsplit('.').next());
    match name {
        None
        | Some("DefaultEncoder" | "StringEncoder" | "ByteArraySerializer" | "StringSerializer") => {
            Ok(())
        }
        Some(_) => Err(Failure::new(format!(
            "--{flag} {} is not here; there are kafka.serializer.DefaultEncoder and StringEncoder",
            class.unwrap_or_default()
        ))),
    }
}

impl Options {
    pub(super) fn check(&self) -> Result<RunOptions, Failure> {
        for (flag, class) in
            [("key-serializer", &self.key_serializer), ("value-serializer", &self.value_serializer)]
        {
            check_serializer(flag, class.as_deref())?;
        }

        let missing = |what: &str| Failure::new(format!("Missing required {what}"));
        let servers = self.bootstrap_server.as_ref();
        let servers = servers.or(self.broker_list.as_ref()).cloned();
        let servers = servers.ok_or_else(|| missing("option(s) [bootstrap-server]"))?;
        let topic = self.topic.clone();
        let topic = topic.ok_or_else(|| missing("argument \"[topic]\""))?;
        let file = self.producer_config.as_deref();
        let mut set = Settings::load(file, "producer-property", &self.producer_property)?;
        self.set_flags(&mut set);

        let producer = producer_options(&mut set)?;
        let client_id = set.get("client.id").unwrap_or("console-producer").to_owned();

        // servers come from the flag
        set.get("bootstrap.servers");
        let security = set.finish()?;
        Ok(RunOptions { security, topic, servers, client_id, producer })
    }

    /// Flags stand over the file. The defaults are those of Java's library: its console producer gives up after 6 s.
    fn set_flags(&self, set: &mut Settings) {
        let codec = self.compression_codec.as_ref();
        set.override_with_flag("compression.type", "compression-codec", codec);

        let acks = self.request_required_acks.as_ref();
        set.override_with_flag("acks", "request-required-acks", acks);
        for (key, flag, value) in [
            ("retries", "message-send-max-retries", self.message_send_max_retries.map(u64::from)),
            ("retry.backoff.ms", "retry-backoff-ms", self.retry_backoff_ms),
            ("request.timeout.ms", "request-timeout-ms", self.request_timeout_ms),
            ("max.block.ms", "max-block-ms", self.max_block_ms),
            ("metadata.max.age.ms", "metadata-expiry-ms", self.metadata_expiry_ms),
            ("batch.size", "batch-size", self.batch_size),
            ("batch.size", "max-partition-memory-bytes", self.max_partition_memory_bytes),
            ("buffer.memory", "max-memory-bytes", self.max_memory_bytes),
        ] {
            set.override_with_flag(key, flag, value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use broker_common::flags::Table;

    #[test]
    fn timeouts_and_retries_are_those_of_javas_library() {
        let options = Options::parse(["--broker-list", "a:1", "--topic", "t"].map(str::to_owned));
        let producer = options.unwrap().check().unwrap().producer;
        assert_eq!((producer.request_timeout.as_secs(), producer.retries), (30, u32::MAX));
    }

    #[test]
    fn serializers_that_would_change_the_bytes_are_refused() {
        let check = |class: &str| {
            let args = ["--broker-list", "a:1", "--topic", "t", "--key-serializer", class];
            let options = Options::parse(args.map(str::to_owned)).unwrap();
            options.check().map(|_| ())
        };
        assert!(check("kafka.serializer.StringEncoder").is_ok());
        assert!(check("kafka.serializer.DefaultEncoder").is_ok());
        let refused = check("org.example.Avro").unwrap_err().0;
        assert!(refused.starts_with("--key-serializer org.example.Avro is not here"), "{refused}");
    }
}
