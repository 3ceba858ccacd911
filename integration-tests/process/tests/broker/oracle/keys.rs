//! Effects of a topic's configuration on records: which are taken, and how they are kept and given out.

use std::time::UNIX_EPOCH;

use harness::broker::fetch;
use proto::kafka::ErrorCode;
use proto::records::{BatchBuilder, BatchOptions, Compression};

use super::{Side, batch, produce};

const HOUR: i64 = 3_600_000;

const TOPICS: &[(&str, &[(&str, &str)])] = &[
    ("plain", &[]),
    ("difference", &[("message.timestamp.difference.max.ms", "3600000")]),
    (
        "difference-and-before",
        &[
            ("message.timestamp.difference.max.ms", "3600000"),
            ("message.timestamp.before.max.ms", "36000000"),
        ],
    ),
    ("log-time", &[("message.timestamp.type", "LogAppendTime")]),
    (
        "log-time-near",
        &[("message.timestamp.type", "LogAppendTime"), ("message.timestamp.before.max.ms", "1000")],
    ),
    ("not-converted", &[("message.downconversion.enable", "false")]),
    ("small", &[("max.message.bytes", "300")]),
    ("two-in-sync", &[("min.insync.replicas", "2")]),
    ("of-gzip", &[("compression.type", "gzip")]),
    ("of-lz4", &[("compression.type", "lz4")]),
    ("of-zstd", &[("compression.type", "zstd")]),
    ("uncompressed", &[("compression.type", "uncompressed")]),
    ("preallocated", &[("preallocate", "true")]),
];

pub(crate) fn story(side: &mut Side) {
    let now = i64::try_from(UNIX_EPOCH.elapsed().unwrap().as_millis()).unwrap();
    let gzip = BatchOptions { compression: Compression::Gzip, ..Default::default() };
    let mut big = BatchBuilder::new(BatchOptions::default());
    big.append(now, None, Some(&[b'x'; 400]), std::iter::empty());
    let big = big.build().unwrap();
    for (name, configs) in TOPICS {
        let topic = format!("keys-{name}");
        side.create(&topic, 1, configs);
        for (what, acks, records) in [
            ("now", 1, batch(BatchOptions::default(), &[now; 3])),
            ("all acks", -1, batch(BatchOptions::default(), &[now])),
            ("zipped", 1, batch(gzip, &[now; 5])),
            ("old", 1, batch(BatchOptions::default(), &[now - 2 * HOUR])),
            ("older", 1, batch(BatchOptions::default(), &[1000])),
            ("new", 1, batch(BatchOptions::default(), &[now + 2 * HOUR])),
            ("big", 1, big.clone()),
        ] {
            let request = produce(&topic, 0, acks, records);
            let mut answer = side.broker.call(9, &request).unwrap();
            let mut answer = answer.responses.remove(0).partition_responses.remove(0);
            answer.log_append_time_ms = answer.log_append_time_ms.signum();
            for error in &mut answer.record_errors {
                let message = &mut error.batch_index_error_message;
                *message = message.as_deref().map(|text| without_times(text).into());
            }
            side.note(format!("{what} to {topic}"), answer);
        }
        for version in [0, 2, 3, 4, 9, 10, 11] {
            for offset in [0, 4] {
                given_out(side, &topic, version, offset);
            }
        }
    }
}

/// A message that has milliseconds since 1970 in it.
fn without_times(text: &str) -> String {
    let digits = |word: &str| word.bytes().filter(u8::is_ascii_digit).count();
    let words = text.split(' ');
    let masked = words.map(|word| if digits(word) > 9 { "TIME" } else { word });
    masked.collect::<Vec<_>>().join(" ")
}

/// Notes the first batch or message: format, attributes, and how many records.
fn given_out(side: &mut Side, topic: &str, version: i16, offset: i64) {
    let answer = side.broker.call(version, &fetch(topic, offset)).unwrap();
    let partition = &answer.responses[0].partitions[0];
    let bytes = partition.records.bytes().cloned().unwrap_or_default();
    let first = match bytes.get(16) {
        Some(2) => Some((2, bytes[22], bytes[57..61].to_vec())),
        Some(magic) => Some((*magic, bytes[17], Vec::new())),
        None => None,
    };
    let (error, end) = (partition.error_code, partition.high_watermark);
    assert!(error != ErrorCode::UNKNOWN_SERVER_ERROR, "{topic}");
    side.note(format!("fetch v{version} of {topic} from {offset}"), (error, end, first));
}
