//! Output format of records (Java: `DefaultMessageFormatter`, `LoggingMessageFormatter`,
//! `NoOpMessageFormatter`, `ChecksumMessageFormatter`). Writes into a buffer; never to the terminal itself.

use std::collections::HashMap;

use broker_common::quota::text::format_double;
use proto::java::text::{is_word, trim};
use proto::records::{Compression, MessageSetBuilder};
use proto_client::kafka_client::fetcher::Delivered;

use crate::errors::Failure;
use crate::internal::InternalFormatter;

/// Deserializer of keys and values; prints them as Java's `toString` does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Deserializer {
    Text,
    Short,
    Integer,
    Long,
    Float,
    Double,
    Bytes,
    Boolean,
    Uuid,
}

impl Deserializer {
    fn from_class_name(class: &str) -> Option<Self> {
        let short = class.strip_prefix("org.apache.kafka.common.serialization.")?;
        Some(match short {
            "StringDeserializer" => Self::Text,
            "ShortDeserializer" => Self::Short,
            "IntegerDeserializer" => Self::Integer,
            "LongDeserializer" => Self::Long,
            "FloatDeserializer" => Self::Float,
            "DoubleDeserializer" => Self::Double,
            "BytesDeserializer" => Self::Bytes,
            "BooleanDeserializer" => Self::Boolean,
            "UUIDDeserializer" => Self::Uuid,
            _ => return None,
        })
    }

    fn write(self, bytes: &[u8], out: &mut Vec<u8>) -> Result<(), Failure> {
        let (name, size) = match self {
            Self::Text => {
                out.extend_from_slice(String::from_utf8_lossy(bytes).as_bytes());
                return Ok(());
            }
            Self::Uuid => {
                let text = String::from_utf8_lossy(bytes);
                if uuid::Uuid::parse_str(&text).is_err() {
                    return Err(Failure::new("Error parsing data into UUID"));
                }
                out.extend_from_slice(text.as_bytes());
                return Ok(());
            }
            Self::Bytes => {
                for &byte in bytes {
                    match byte {
                        b' '..=b'~' if byte != b'\\' => out.push(byte),
                        _ => out.extend_from_slice(format!("\\x{byte:02X}").as_bytes()),
                    }
                }
                return Ok(());
            }
            // Java's messages do not name these two.
            Self::Float => ("", 4),
            Self::Double => ("", 8),
            Self::Short => ("Short", 2),
            Self::Integer => ("Integer", 4),
            Self::Long => ("Long", 8),
            Self::Boolean => ("Boolean", 1),
        };

        if bytes.len() != size {
            return Err(Failure::new(format!(
                "Size of data received by {name}Deserializer is not {size}"
            )));
        }

        let sign = if bytes[0] & 0x80 == 0 { 0 } else { -1_i64 };
        let value = bytes.iter().fold(sign, |value, byte| value << 8 | i64::from(*byte));
        match (self, value) {
            (Self::Double, bits) => out.extend(format_double(f64::from_bits(bits as u64)).bytes()),
            (Self::Float, bits) => {
                // A cast to a double would add digits.
                let digits = f32::from_bits(bits as u32).to_string();
                out.extend(format_double(digits.parse().unwrap_or(f64::NAN)).bytes());
            }
            (Self::Boolean, 0) => out.extend_from_slice(b"false"),
            (Self::Boolean, 1) => out.extend_from_slice(b"true"),
            (Self::Boolean, other) => {
                return Err(Failure::new(format!("Unexpected byte received: {other}")));
            }
            _ => out.extend_from_slice(value.to_string().as_bytes()),
        }
        Ok(())
    }
}

/// Parts of a record to print.
#[derive(Debug)]
enum Shape {
    Columns,
    Nothing,
    /// of Kafka's own topics
    Internal(InternalFormatter),
    /// behind this text
    Checksum {
        before: String,
        old: bool,
    },
}

#[derive(Debug)]
pub(super) struct Formatter {
    shape: Shape,
    timestamp: bool,
    partition: bool,
    offset: bool,
    delivery: bool,
    headers: bool,
    key: bool,
    value: bool,
    key_separator: Vec<u8>,
    line_separator: Vec<u8>,
    headers_separator: Vec<u8>,
    null_literal: Vec<u8>,
    key_deserializer: Option<Deserializer>,
    value_deserializer: Option<Deserializer>,
    headers_deserializer: Option<Deserializer>,
}

/// The properties that a formatter reads.
pub(super) const KEYS: [&str; 14] = [
    "print.timestamp",
    "print.key",
    "print.offset",
    "print.partition",
    "print.delivery",
    "print.headers",
    "print.value",
    "key.separator",
    "line.separator",
    "headers.separator",
    "null.literal",
    "key.deserializer",
    "value.deserializer",
    "headers.deserializer",
];

impl Formatter {
    /// `old`: of the consumer through ZooKeeper.
    pub(super) fn new(
        class: Option<&str>,
        properties: &HashMap<String, String>,
        old: bool,
    ) -> Result<Self, Failure> {
        let class = class.unwrap_or("DefaultMessageFormatter");
        let short = class.rsplit(['.', '$']).next().unwrap_or(class);
        let internal = InternalFormatter::from_class_name(class);
        let shape = match short {
            // What the logging one writes besides goes to a log that tools do not keep.
            "DefaultMessageFormatter" | "LoggingMessageFormatter" => Shape::Columns,
            "NoOpMessageFormatter" => Shape::Nothing,
            "ChecksumMessageFormatter" => {
                if !old {
                    eprintln!(
                        "WARNING: {class}: records have no checksum of their own since 0.11; 0 stands for it, \
                         as with Kafka 2.7"
                    );
                }
                let topic = properties.get("topic").map(|topic| format!("{topic}:"));
                let before = topic.unwrap_or_default();
                Shape::Checksum { before, old }
            }
            _ => Shape::Internal(internal.ok_or_else(|| {
                Failure::new(format!(
                    "--formatter {class} is not here; there are DefaultMessageFormatter, \
                     LoggingMessageFormatter, NoOpMessageFormatter, ChecksumMessageFormatter, and for \
                     Kafka's own topics \
                     org.apache.kafka.tools.consumer.OffsetsMessageFormatter, \
                     GroupMetadataMessageFormatter and TransactionLogMessageFormatter of that package"
                ))
            })?),
        };

        let moved = !matches!(shape, Shape::Checksum { .. });
        if !old && moved && class.starts_with("kafka.") {
            eprintln!(
                "WARNING: {class} is deprecated and will be removed in the next major release. \
                 Please use org.apache.kafka.tools.consumer.{short} instead"
            );
        }

        let flag = |key: &str, default: bool| {
            properties.get(key).map_or(default, |v| is_word(trim(v), "true"))
        };
        let text = |key: &str, default: &str| {
            let value = properties.get(key).map_or(default, String::as_str);
            value.as_bytes().to_vec()
        };

        let deserializer = |key: &str| {
            let class = properties.get(key)?;
            let known = Deserializer::from_class_name(class);
            if known.is_none() {
                tracing::error!("Unable to instantiate a deserializer from {class}");
            }
            known
        };

        Ok(Self {
            shape,
            timestamp: flag("print.timestamp", false),
            partition: flag("print.partition", false),
            offset: flag("print.offset", false),
            delivery: flag("print.delivery", false),
            headers: flag("print.headers", false),
            key: flag("print.key", false),
            value: flag("print.value", true),
            key_separator: text("key.separator", "\t"),
            line_separator: text("line.separator", "\n"),
            headers_separator: text("headers.separator", ","),
            null_literal: text("null.literal", "null"),
            key_deserializer: deserializer("key.deserializer"),
            value_deserializer: deserializer("value.deserializer"),
            headers_deserializer: deserializer("headers.deserializer"),
        })
    }

    /// Appends the record as it is shown; after an error `out` holds what came before it.
    pub(super) fn write(&self, message: &Delivered<'_>, out: &mut Vec<u8>) -> Result<(), Failure> {
        let record = &message.record;
        match &self.shape {
            Shape::Columns => {}
            Shape::Nothing => return Ok(()),
            Shape::Internal(internal) => return internal.write(record.key, record.value, out),
            Shape::Checksum { before, old } => {
                let sum = if *old { checksum(record.key, record.value)? } else { 0 };
                out.extend_from_slice(format!("{before}checksum:{sum}\n").as_bytes());
                return Ok(());
            }
        }

        let columns = [
            self.timestamp,
            self.partition,
            self.offset,
            self.delivery,
            self.headers,
            self.key,
            self.value,
        ];

        for (at, shown) in columns.into_iter().enumerate() {
            if !shown {
                continue;
            }

            match at {
                0 => match message.timestamp_type {
                    Some(kind) => {
                        let text = format!("{}:{}", kind.name(), record.timestamp);
                        out.extend_from_slice(text.as_bytes());
                    }
                    None => out.extend_from_slice(b"NO_TIMESTAMP"),
                },
                1 => out.extend_from_slice(format!("Partition:{}", message.partition).as_bytes()),
                2 => out.extend_from_slice(format!("Offset:{}", record.offset).as_bytes()),
                3 => match message.delivery_count {
                    Some(count) => out.extend_from_slice(format!("Delivery:{count}").as_bytes()),
                    None => out.extend_from_slice(b"Delivery:NOT_PRESENT"),
                },
                4 => self.write_headers(message, out)?,
                5 => self.write_field(self.key_deserializer, record.key, out)?,
                _ => self.write_field(self.value_deserializer, record.value, out)?,
            }

            let more = columns[at + 1..].contains(&true);
            out.extend_from_slice(if more { &self.key_separator } else { &self.line_separator });
        }
        Ok(())
    }

    fn write_headers(&self, message: &Delivered<'_>, out: &mut Vec<u8>) -> Result<(), Failure> {
        let headers = message.record.headers;
        if headers.is_empty() {
            out.extend_from_slice(b"NO_HEADERS");
        }

        for (at, header) in headers.iter().enumerate() {
            if at > 0 {
                out.extend_from_slice(&self.headers_separator);
            }
            out.extend_from_slice(header.key);
            out.push(b':');
            self.write_field(self.headers_deserializer, header.value, out)?;
        }
        Ok(())
    }

    fn write_field(
        &self,
        deserializer: Option<Deserializer>,
        bytes: Option<&[u8]>,
        out: &mut Vec<u8>,
    ) -> Result<(), Failure> {
        let bytes = bytes.unwrap_or(&self.null_literal);
        match deserializer {
            Some(deserializer) => deserializer.write(bytes, out),
            None => {
                out.extend_from_slice(bytes);
                Ok(())
            }
        }
    }
}

/// The checksum that a message of 0.8 with this key and value has.
fn checksum(key: Option<&[u8]>, value: Option<&[u8]>) -> Result<u32, Failure> {
    let mut set = MessageSetBuilder::new(0, Compression::None, None);
    set.append(0, 0, key, value);
    let mut message = Vec::new();
    set.finish_into(&mut message).map_err(|e| Failure::new(e.to_string()))?;
    // behind offset and size
    let sum = message[12..].first_chunk().copied().unwrap_or_default();
    Ok(u32::from_be_bytes(sum))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::kafka::Str;
    use proto::records::{Record, TimestampType};

    fn shown(properties: &[(&str, &str)], key: Option<&[u8]>, value: Option<&[u8]>) -> String {
        let owned = |(k, v): &(&str, &str)| ((*k).to_owned(), (*v).to_owned());
        let formatter =
            Formatter::new(None, &properties.iter().map(owned).collect(), false).unwrap();
        let record = Record {
            offset: 3,
            timestamp: 9,
            sequence: -1,
            key,
            value,
            headers: Default::default(),
            message_crc: None,
        };
        let message = Delivered {
            topic: &Str::from_static("t"),
            partition: 1,
            timestamp_type: Some(TimestampType::CreateTime),
            delivery_count: None,
            record,
        };
        let mut out = Vec::new();
        match formatter.write(&message, &mut out) {
            Ok(()) => String::from_utf8(out).unwrap(),
            Err(failure) => failure.0,
        }
    }

    #[test]
    fn columns_stand_as_in_java() {
        assert_eq!(shown(&[], None, Some(b"v")), "v\n");
        let all = KEYS[..6].iter().map(|k| (*k, "true")).collect::<Vec<_>>();
        assert_eq!(
            shown(&all, None, Some(b"v")),
            "CreateTime:9\tPartition:1\tOffset:3\tDelivery:NOT_PRESENT\tNO_HEADERS\tnull\tv\n"
        );
        let key_only = [("print.key", "true"), ("print.value", "false")];
        assert_eq!(shown(&key_only, Some(b"k"), Some(b"v")), "k\n");
    }

    #[test]
    fn fractions_and_bytes_are_printed_as_in_java() {
        let check = |name: &str, bytes: &[u8], text: &str| {
            let class = format!("org.apache.kafka.common.serialization.{name}Deserializer");
            assert_eq!(
                shown(&[("value.deserializer", &class)], None, Some(bytes)).trim_end(),
                text
            );
        };
        for text in ["0.1", "-0.0", "3.0", "0.001", "1.0E7", "-1.5E-4", "NaN", "-Infinity"] {
            check("Double", &text.parse::<f64>().unwrap().to_be_bytes(), text);
            check("Float", &text.parse::<f32>().unwrap().to_be_bytes(), text);
        }
        check("Double", b"@@@@@@@@", "32.501960784313724");
        check("Float", b"x", "Size of data received by Deserializer is not 4");
        check("Bytes", b"a \\\n\xff", r"a \x5C\x0A\xFF");
    }

    #[test]
    fn numbers_are_read() {
        let integer = "org.apache.kafka.common.serialization.IntegerDeserializer";
        let by = [("value.deserializer", integer)];
        assert_eq!(shown(&by, None, Some(&[255, 255, 255, 254])), "-2\n");
        assert_eq!(
            shown(&by, None, Some(b"x")),
            "Size of data received by IntegerDeserializer is not 4"
        );
    }
}
