//! Evidence of which broker is at the other end of a connection. Brokers may get each other's addresses, and a name's last
//! address counts while the name server is silent.

use std::time::{Duration, Instant};

use proto::kafka::extensions::tags::BROKER_ID;
use proto::kafka::types::{TaggedField, Tags};
use proto_runtime::sync::Mutex;

/// Time after which a broker that only refuses may be another one. A new leader learns of its role sooner.
const MAX_REFUSAL_TIME: Duration = Duration::from_secs(3);

/// Returns the tags of an ApiVersions request or response that names a broker.
pub fn broker_id_to_tags(id: i32) -> Tags {
    let mut tags = Tags::default();
    tags.insert(TaggedField { tag: BROKER_ID, data: id.to_string().into() });
    tags
}

pub fn broker_id_from_tags(tags: &Tags) -> Option<i32> {
    let field = tags.as_slice().iter().find(|field| field.tag == BROKER_ID)?;
    std::str::from_utf8(&field.data).ok()?.parse().ok()
}

/// The times of the first and the last refusal since an answer without an error.
#[derive(Debug, Default)]
pub(super) struct Refusals(Mutex<Option<std::ops::Range<Instant>>>);

impl Refusals {
    pub(super) fn record_answer(&self, is_refusal: bool, now: Instant) {
        let mut times = self.0.lock();
        let first = times.as_ref().map_or(now, |times| times.start);
        *times = is_refusal.then_some(first..now);
    }

    pub(super) fn have_lasted(&self) -> bool {
        let times = self.0.lock();
        times.as_ref().is_some_and(|times| times.end - times.start >= MAX_REFUSAL_TIME)
    }
}
