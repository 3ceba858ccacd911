//! The questions of one broker's page to another broker, and the replies. Both are JSON in a tagged field of DescribeLogDirs,
//! so they use the listener, the TLS and the login of the brokers. Apache's broker skips the field.

use proto::kafka::extensions::tags;
use proto::kafka::types::{TaggedField, Tags};
use proto_status::history::Answer;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::clients::Report;
use super::curves::Curve;

/// A larger field is ignored. The name of a group has up to 32 KiB, and JSON may escape each byte.
const MAX_INQUIRY_BYTES: usize = 256 << 10;
pub(super) const MAX_REPLY_BYTES: usize = 4 << 20;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Inquiry {
    /// a question to the history, as names and values
    Why(Vec<(String, String)>),
    /// the curves of the broker, and those of its groups with the highest lag
    BrokerCurves,
    TopicCurves(String),
    GroupCurves(String),
    /// the only question that tools ask too
    Clients,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Reply {
    /// the clock of the broker that replies, in milliseconds since 1970
    pub now_ms: i64,
    pub answer: Answer,
    pub curves: Vec<Curve>,
    pub clients: Option<Report>,
}

impl Inquiry {
    pub fn to_tags(&self) -> Tags {
        encode(self)
    }

    pub fn from_tags(tags: &Tags) -> Option<Self> {
        decode(tags, MAX_INQUIRY_BYTES)
    }
}

impl Reply {
    pub fn to_tags(&self) -> Tags {
        encode(self)
    }

    pub fn from_tags(tags: &Tags) -> Option<Self> {
        decode(tags, MAX_REPLY_BYTES)
    }
}

fn encode(value: &impl Serialize) -> Tags {
    let data = serde_json::to_vec(value).unwrap_or_default().into();
    let mut tags = Tags::default();
    tags.insert(TaggedField { tag: tags::INQUIRY, data });
    tags
}

fn decode<T: DeserializeOwned>(tags: &Tags, max_bytes: usize) -> Option<T> {
    let mut fields = tags.as_slice().iter();
    let field = fields.find(|field| field.tag == tags::INQUIRY && field.data.len() <= max_bytes)?;
    serde_json::from_slice(&field.data).ok()
}
