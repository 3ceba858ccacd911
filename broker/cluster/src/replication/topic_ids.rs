//! Creates topic ids.
//!
//! A controller of Kafka 2.7 drops the id from a topic's znode, and the folders keep it. The next controller may not know that
//! id, and so gives the topic another one. Such a *late* id is a UUID of version 8, whereas all others have version 4. So every
//! broker can tell that another id in its folder does not prove another topic, whichever controller has written the znode since.

use proto::kafka::Uuid;
use proto::kafka::extensions::LATE_TOPIC_ID_VERSION;

/// The byte whose upper half is the version of a UUID.
const VERSION_BYTE: usize = 6;

/// A random id that tools can take as an argument: no reserved one, none that begins with a dash.
pub fn new_topic_id() -> Uuid {
    loop {
        let id = Uuid(uuid::Uuid::new_v4().into_bytes());
        if !id.is_zero() && id != Uuid::ONE && !id.to_string().starts_with('-') {
            return id;
        }
    }
}

/// A random id for a topic that has logs already.
pub fn new_late_topic_id() -> Uuid {
    let mut id = new_topic_id();
    id.0[VERSION_BYTE] = (LATE_TOPIC_ID_VERSION << 4) | (id.0[VERSION_BYTE] & 0x0f);
    id
}

pub(crate) fn is_late_topic_id(id: Uuid) -> bool {
    id.0[VERSION_BYTE] >> 4 == LATE_TOPIC_ID_VERSION
}
