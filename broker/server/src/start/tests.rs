//! Tests of the lines that a start logs.

use broker_common::config::Settings;
use proto::java::properties::Properties;

use super::*;

#[test]
fn says_what_a_power_cut_takes() {
    let line = |lines: &str| {
        let text = format!("zookeeper.connect=a:1\n{lines}");
        let file = Properties::parse("f", text.as_bytes()).unwrap();
        power_cut_line(&KafkaConfig::new(Settings::new(file, &[]).unwrap()).unwrap())
    };
    for (lines, said) in [
        ("", "the last half minute are lost, those of acks=all too"),
        ("log.flush.interval.messages=1", "nothing that was acknowledged"),
        ("log.flush.interval.messages=500", "up to 500 records"),
        // no scheduler checks for logs that are due
        ("log.flush.interval.ms=1000", "the last half minute"),
        ("log.flush.interval.ms=1000\nlog.flush.scheduler.interval.ms=3000", "up to 3000 ms"),
    ] {
        let line = line(&format!("log.flush.before.ack=false\n{lines}"));
        assert!(line.contains(said), "{lines}: {line}");
    }
    assert!(line("").contains("nothing that acks=all has"), "{}", line(""));
}

#[test]
fn a_default_is_not_blamed_on_the_file() {
    let warning = |line: &str| {
        let text = format!("zookeeper.connect=a:1\n{line}");
        let file = Properties::parse("f", text.as_bytes()).unwrap();
        let config = KafkaConfig::new(Settings::new(file, &[]).unwrap()).unwrap();
        volatile_warning(&config.log_dirs[0], &config).map(|one| one.message).unwrap_or_default()
    };
    let unset = warning("");
    let begin = "f: log.dirs is not set, and its default /tmp/kafka-logs is in ";
    assert!(unset.starts_with(begin), "{unset}");
    let old = warning("log.dir=/tmp/a");
    assert!(old.starts_with("f, line 2: log.dir=/tmp/a is in "), "{old}");
    assert_eq!(warning("log.dirs=/no-such-folder"), "");
}
