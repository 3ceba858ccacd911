//! Every message in every version against crate `kafka-protocol`, in both directions: what ours
//! wrote, the oracle reads as the same fields and writes as the same bytes.
//!
//! The oracle follows Kafka 4. For each version that Kafka 4 has dropped, the classes of Kafka 3.9.2 have recorded bytes and fields.

use bytes::BytesMut;
use kafka_protocol::{messages as theirs, protocol as oracle};
use proptest::prelude::*;

use super::sample::Sampler;
use super::{CASES, golden, read_whole};
use crate::kafka::ApiKey;
use crate::kafka::api_key::for_each_message;
use crate::kafka::decode::Decoder;
use crate::kafka::encode::Encoder;
use crate::kafka::header::RequestHeader;
use crate::kafka::messages::*;
use crate::kafka::types::Str;
use crate::kafka::wire::Message;

/// Null and empty look alike here: a field that the version does not have is null in ours and may be empty in the oracle's.
/// Where the version has it, the comparison of bytes tells them apart.
const NOTHING: &str = "None";

/// Fields with their defaults, which only one side has: the other side has none of their versions.
/// A field with another value stays in the comparison.
const UNSET_FIELDS: [&str; 25] = [
    // only in ours
    "commit_timestamp:-1",
    "is_default:false",
    "max_num_offsets:1",
    "old_style_offsets:None",
    "topic_name:None",
    // only in the oracle's
    "allow_replication_factor_change:true",
    "cluster_id:None",
    "enable_2_pc:false",
    "error_code:0",
    "error_message:None",
    "high_watermark:9223372036854775807",
    "include_fenced_brokers:false",
    "is_cordoned:false",
    "is_fenced:false",
    "keep_prepared_txn:false",
    "node_id:-1",
    "ongoing_txn_producer_epoch:-1",
    "ongoing_txn_producer_id:-1",
    "partition_max_bytes:0",
    "producer_epoch:-1",
    "producer_id:-1",
    "timeout_ms:0",
    "topic_id:AAAAAAAAAAAAAAAAAAAAAA",
    "transaction_version:0",
    "transactional_id_pattern:None",
];

const DROPPED_VERSIONS: &str =
    include_str!("../../../../../integration-tests/golden/kafka/dropped-versions-kafka-3.9.2.txt");

/// Expands to `$known` if the oracle has the API of this module, and else to `$dropped`.
macro_rules! if_known {
    (leader_and_isr, $known:expr, $dropped:expr) => {
        $dropped
    };
    (stop_replica, $known:expr, $dropped:expr) => {
        $dropped
    };
    (update_metadata, $known:expr, $dropped:expr) => {
        $dropped
    };
    (controlled_shutdown, $known:expr, $dropped:expr) => {
        $dropped
    };
    ($module:ident, $known:expr, $dropped:expr) => {
        $known
    };
}

/// A debug text with the two crates' differences taken out: names of types, forms of wrappers.
fn plain(debug: &str) -> String {
    let chars: Vec<char> = debug.chars().collect();
    let mut out = String::new();
    let mut i = 0;
    while i < chars.len() {
        let c = chars[i];
        if c == '"' {
            // Text and bytes are copied as they are.
            let start = i;
            i += 1;
            while chars[i] != '"' {
                i += if chars[i] == '\\' { 2 } else { 1 };
            }
            i += 1;
            out.extend(&chars[start..i]);
        } else if c.is_alphanumeric() || c == '_' || c == '-' || c == '.' {
            let start = i;
            while i < chars.len() && (chars[i].is_alphanumeric() || "_-.".contains(chars[i])) {
                i += 1;
            }
            let word: String = chars[start..i].iter().collect();
            let before_body = chars.get(i) == Some(&'(')
                || (chars.get(i) == Some(&' ') && chars.get(i + 1) == Some(&'{'));
            match word.as_str() {
                _ if before_body => {}
                "Null" => out.push_str("None"),
                "unknown_tagged_fields" => out.push_str("unknown_tags"),
                "generation_id_or_member_epoch" => out.push_str("generation_id"),
                _ => out.push_str(&plain_word(word.trim_start_matches('_'))),
            }
        } else {
            if !"() ".contains(c) {
                out.push(c);
            }
            i += 1;
        }
    }
    sorted(&mut out.as_str())
}

/// The next value of a plain text with the fields of each struct sorted: ours keep tagged fields
/// last. Empty tags are left out, as messages that never became flexible have none there.
fn sorted(rest: &mut &str) -> String {
    let close = match rest.chars().next() {
        Some('{') => '}',
        Some('[') => ']',
        _ => return scalar(rest),
    };
    *rest = &rest[1..];
    let mut items = Vec::new();
    while !rest.starts_with(close) {
        let mut item = sorted(rest);
        if let Some(value) = rest.strip_prefix(':') {
            *rest = value;
            item = format!("{item}:{}", sorted(rest));
        }
        *rest = rest.strip_prefix(',').unwrap_or(rest);
        if item != "unknown_tags:{}" && !UNSET_FIELDS.contains(&item.as_str()) {
            items.push(item);
        }
    }
    *rest = &rest[1..];
    if items.is_empty() && close == ']' {
        return NOTHING.to_owned();
    }
    if close == ']' {
        return format!("[{}]", items.join(","));
    }
    items.sort();
    format!("{{{}}}", items.join(","))
}

fn scalar(rest: &mut &str) -> String {
    let mut quoted = false;
    let mut escaped = false;
    let end = rest.find(|c: char| {
        let end = !quoted && ":,]}".contains(c);
        quoted ^= c == '"' && !escaped;
        escaped = c == '\\' && !escaped;
        end
    });
    let (value, left) = rest.split_at(end.unwrap_or(rest.len()));
    *rest = left;
    match value {
        "\"\"" | "b\"\"" => NOTHING.to_owned(),
        _ => value.to_owned(),
    }
}

/// Ids: ours show Kafka's base64, the oracle's the usual form.
fn plain_word(word: &str) -> String {
    let hex: String = word.chars().filter(|c| *c != '-').collect();
    if word.len() == 36
        && hex.len() == 32
        && let Ok(id) = u128::from_str_radix(&hex, 16)
    {
        return format!("{:?}", crate::kafka::Uuid(id.to_be_bytes()));
    }
    word.to_owned()
}

fn versions<M: Message>() -> std::ops::RangeInclusive<i16> {
    M::VERSIONS.min..=M::VERSIONS.max
}

/// The versions of a message that the oracle has too.
fn shared_versions<M: Message, O: oracle::Message>() -> Vec<i16> {
    versions::<M>()
        .filter(|version| (O::VERSIONS.min..=O::VERSIONS.max).contains(version))
        .collect()
}

fn check<M, O>(seed: u64)
where
    M: Message + std::fmt::Debug,
    O: oracle::Message + oracle::Encodable + oracle::Decodable + std::fmt::Debug,
{
    for version in shared_versions::<M, O>() {
        check_one::<M, O>(version, seed);
    }
}

fn check_one<M, O>(version: i16, seed: u64)
where
    M: Message + std::fmt::Debug,
    O: oracle::Encodable + oracle::Decodable + std::fmt::Debug,
{
    let what = format!("{} v{version} seed {seed}", M::NAME);
    let value = M::sample(&mut Sampler::new(seed), M::ver(version));
    let ours = value.to_bytes(version).expect(&what);
    let mut left = ours.clone();
    let theirs = O::decode(&mut left, version).expect(&what);
    assert!(left.is_empty(), "{what}: the oracle left bytes over");
    let (a, b) = (format!("{value:?}"), format!("{theirs:?}"));
    assert_eq!(plain(&a), plain(&b), "{what}\n{a}\n{b}");
    let mut bytes = BytesMut::new();
    theirs.encode(&mut bytes, version).expect(&what);
    let bytes = bytes.freeze();
    assert_eq!(bytes, ours, "{what}\n{a}");
    let back: M = read_whole(&bytes, version);
    assert_eq!(format!("{back:?}"), a, "{what}");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(CASES))]

    #[test]
    fn every_message_and_version_agrees_with_the_oracle(seed: u64) {
        macro_rules! check {
            ($module:ident :: $name:ident) => {
                if_known!($module, check::<$module::$name, theirs::$name>(seed), {})
            };
        }
        for_each_message!(check);
    }

    #[test]
    fn the_consumer_protocol_agrees_with_the_oracle(seed: u64) {
        use crate::kafka::internal::consumer_protocol as ours;
        for version in versions::<ours::ConsumerProtocolSubscription>() {
            check_one::<ours::ConsumerProtocolSubscription, theirs::ConsumerProtocolSubscription>(version, seed);
        }
        for version in versions::<ours::ConsumerProtocolAssignment>() {
            check_one::<ours::ConsumerProtocolAssignment, theirs::ConsumerProtocolAssignment>(version, seed);
        }
    }
}

/// The rest of each recorded line that begins with these two words.
fn recorded(name: &str, version: impl std::fmt::Display) -> Vec<&'static str> {
    let prefix = format!("{name} {version} ");
    DROPPED_VERSIONS.lines().filter_map(|line| line.strip_prefix(&prefix)).collect()
}

/// Our version of the header in front of a message.
fn header_version(name: &str, version: i16) -> i16 {
    let find_key = |api| *ApiKey::ALL.iter().find(|key| key.name() == api).expect("an API");
    match name.strip_suffix("Request") {
        Some(api) => find_key(api).request_header_version(version),
        None => find_key(name.trim_end_matches("Response")).response_header_version(version),
    }
}

fn check_dropped<M: Message + std::fmt::Debug>(shared: &[i16]) {
    for version in versions::<M>().filter(|version| !shared.contains(version)) {
        let what = format!("{} v{version}", M::NAME);
        let lines = recorded(M::NAME, version);
        assert!(!lines.is_empty(), "{what} is unknown to the oracle, and is not recorded");

        for line in lines {
            let [header, hex, fields] = Vec::from_iter(line.split(' '))[..] else {
                panic!("{what}: a header, bytes and fields are needed");
            };
            let bytes = golden::bytes(hex);
            let ours: M = read_whole(&bytes, version);
            assert_eq!(plain(&format!("{ours:?}")), plain(fields), "{what}");
            assert_eq!(ours.to_bytes(version), Ok(bytes), "{what}");
            assert_eq!(header_version(M::NAME, version).to_string(), header, "{what}");
        }
    }
}

#[test]
fn each_version_that_the_oracle_lacks_agrees_with_kafka_3_9() {
    macro_rules! check {
        ($module:ident :: $name:ident) => {
            let shared = if_known!($module, shared_versions::<$module::$name, theirs::$name>(), []);
            check_dropped::<$module::$name>(&shared);
        };
    }
    for_each_message!(check);
}

fn same_default<M: Message + std::fmt::Debug>(theirs: &str) {
    let ours = format!("{:?}", M::default());
    assert_eq!(plain(&ours), plain(theirs), "{ours}\n{theirs}");
}

#[test]
fn messages_start_with_the_oracle_s_defaults() {
    macro_rules! check {
        ($module:ident :: $name:ident) => {
            let default = if_known!(
                $module,
                format!("{:?}", theirs::$name::default()),
                recorded(stringify!($name), "default").concat()
            );
            same_default::<$module::$name>(&default);
        };
    }
    for_each_message!(check);
}

fn same_header_versions<M: Message, O: oracle::Message + oracle::HeaderVersion>() {
    for version in shared_versions::<M, O>() {
        assert_eq!(
            header_version(M::NAME, version),
            O::header_version(version),
            "{} v{version}",
            M::NAME
        );
    }
}

#[test]
fn header_versions_agree_with_the_oracle() {
    macro_rules! check {
        ($module:ident :: $name:ident) => {
            if_known!($module, same_header_versions::<$module::$name, theirs::$name>(), {})
        };
    }
    for_each_message!(check);
}

#[test]
fn request_headers_agree_with_the_oracle() {
    for (key, version) in [(7, 0), (7, 1), (0, 8), (18, 3), (18, 99)] {
        for client_id in [None, Some("a client")] {
            let key = ApiKey::try_from(key).expect("known");
            let header_version = key.request_header_version(version);
            let ours = RequestHeader {
                api_key: key,
                api_version: version,
                correlation_id: 77,
                client_id: client_id.filter(|_| header_version > 0).map(Str::from),
                unknown_tags: Default::default(),
            };
            let mut e = Encoder::new();
            ours.write(&mut e).expect("plain");
            let bytes = e.finish().into_bytes().expect("no file in a header");
            let theirs = theirs::RequestHeader::default()
                .with_request_api_key(key as i16)
                .with_request_api_version(version)
                .with_correlation_id(77)
                .with_client_id(
                    ours.client_id.as_ref().map(|s| oracle::StrBytes::from_string(s.to_string())),
                );
            let mut expected = BytesMut::new();
            oracle::Encodable::encode(&theirs, &mut expected, header_version.max(1))
                .expect("plain");
            // The oracle lacks version 0, which ends before the client's id.
            if header_version == 0 {
                expected.truncate(8);
            }
            assert_eq!(bytes, expected.freeze(), "{key} v{version}");
            assert_eq!(RequestHeader::read(&mut Decoder::new(&bytes)), Ok(ours));
        }
    }
}
