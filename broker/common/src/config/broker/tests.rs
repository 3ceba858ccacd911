//! The broker's configuration, from the lines of a file.

use proto::java::properties::Properties;

use super::*;

fn config(text: &str) -> Result<KafkaConfig, String> {
    let text = format!("zookeeper.connect=localhost:2181\n{text}");
    let file = Properties::parse("f", text.as_bytes()).unwrap();
    KafkaConfig::new(Settings::new(file, &[]).unwrap()).map_err(|e| e.to_string())
}

#[test]
fn a_file_with_zookeeper_alone_gives_kafkas_defaults() {
    let config = config("").unwrap();
    assert_eq!(config.num_partitions, 1);
    assert_eq!(config.broker_id, -1);
    assert_eq!(config.log_dirs, ["/tmp/kafka-logs"]);
    assert_eq!(config.zookeeper_session_timeout_ms, 18_000);
    assert_eq!(config.zookeeper_session_timeout(), Duration::from_secs(18));
    assert_eq!(config.lease_ms(), Some(0));
    assert_eq!(config.zookeeper_connect_timeout_ms(), 18_000);
}

#[test]
fn a_chroot_after_each_server_gives_a_warning() {
    let warning = |connect: &str| {
        let text = format!("zookeeper.connect={connect}");
        let file = Properties::parse("f", text.as_bytes()).unwrap();
        let settings = Settings::new(file, &[]).unwrap();
        KafkaConfig::new(settings).unwrap().chroot_warning()
    };
    assert_eq!(warning("a:1,b:2/kafka"), None);
    let why = warning("a:1/kafka,b:2/kafka").unwrap();
    assert!(why.starts_with("f, line 1: "), "{why}");
    assert!(why.contains("the chroot /kafka,b:2/kafka;"), "{why}");
}

#[test]
fn a_dynamic_value_that_is_wrong_takes_no_other_with_it() {
    let layer = |pairs: &[(&str, &str)]| {
        let owned = |(k, v): &(&str, &str)| ((*k).to_owned(), (*v).to_owned());
        pairs.iter().map(owned).collect::<TopicOverrides>()
    };
    let file = config("log.retention.ms=3000\nlog.retention.bytes=9").unwrap();
    let of_all = layer(&[
        ("background.threads", "abc"),
        ("log.retention.ms", "-1"),
        // right because of the next one
        ("max.connections.per.ip", "0"),
        ("max.connections.per.ip.overrides", "a:1"),
    ]);
    let of_one = layer(&[("log.retention.bytes", "10GB"), ("num.io.threads", "3")]);
    let (next, lines) = file.with_dynamic([of_all, of_one]);
    let topic = &next.topic_defaults;
    assert_eq!((topic.retention_ms, topic.retention_bytes), (-1, -1));
    assert_eq!((next.max_connections_per_ip, next.num_io_threads), (0, 3));
    assert_eq!(next.background_threads, file.background_threads);
    let place = "dynamic broker configuration (kafka-configs)";
    assert_eq!(
        lines,
        [
            format!(
                "background.threads is left out until it is corrected: {place}: \
                     background.threads=abc: Not a number of type INT"
            ),
            format!(
                "log.retention.bytes deletes nothing until it is corrected: {place}: \
                     log.retention.bytes=10GB: Not a number of type LONG: write 10737418240"
            ),
        ]
    );
    // the previous dynamic values are gone
    let (next, lines) = next.with_dynamic([layer(&[("num.io.threads", "x")]), layer(&[])]);
    assert_eq!(next.topic_defaults, file.topic_defaults);
    assert_eq!(lines.len(), 1);
}

#[test]
fn refuses_what_it_cannot_honour() {
    for bad in [
        "process.roles=broker",
        "remote.log.storage.system.enable=true",
        "broker.id=2000",
        "log.dirs=,",
        "log.dirs=/a,/a",
        "log.retention.ms=0",
        "log.roll.ms=0",
        "log.roll.hours=0",
        "log.roll.jitter.ms=-1",
        "max.connections.per.ip=0",
        "max.connections.per.ip.overrides=host",
        "max.connections.per.ip.overrides=a:1,b:x",
        "replica.lag.time.max.ms=100",
        "log.cleaner.dedupe.buffer.size=1048576",
        "offsets.topic.compression.codec=9",
    ] {
        let error = config(bad).unwrap_err();
        assert!(error.starts_with("f, line 2: "), "{bad}: {error}");
    }
    let config = config("max.connections.per.ip=0\nmax.connections.per.ip.overrides=a:1, ::1 : 2,");
    let config = config.unwrap();
    assert_eq!(config.connections_per_host().unwrap(), [("a", 1), ("::1", 2)]);
}

#[test]
fn cleaner_without_threads_gives_a_warning() {
    let warning = |line| config(line).unwrap().cleaner_warning();
    assert!(warning("log.cleaner.threads=0").is_some());
    assert_eq!(warning(""), None);
}
