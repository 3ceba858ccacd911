//! A follower's half of a fetch session (KIP-227): the leader remembers what each partition was asked with, and is
//! sent only what has changed. Pure. Mirrors org.apache.kafka.clients.FetchSessionHandler.

use std::collections::BTreeMap;
use std::sync::Arc;

use proto::kafka::messages::fetch::{FetchPartition, FetchRequest, FetchTopic, ForgottenTopic};
use proto::kafka::{ErrorCode, Str, Uuid};

/// Ends a session where there is one, and begins another.
const INITIAL_EPOCH: i32 = 0;
/// No session at all.
const SESSIONLESS_EPOCH: i32 = -1;

#[derive(Debug, Default)]
pub(super) struct FetchSession {
    /// 0: the leader has given none
    id: i32,
    /// of the next request
    epoch: i32,
}

/// Partitions of the next request.
#[derive(Debug, Default)]
pub(super) struct Changes {
    wanted: BTreeMap<Arc<str>, (Uuid, Vec<FetchPartition>)>,
    forgotten: BTreeMap<Arc<str>, (Uuid, Vec<i32>)>,
}

impl Changes {
    pub(super) fn add_partition(&mut self, topic: &Arc<str>, id: Uuid, partition: FetchPartition) {
        let (_, partitions) = self.wanted.entry(topic.clone()).or_insert((id, Vec::new()));
        partitions.push(partition);
    }

    pub(super) fn forget_partition(&mut self, topic: &Arc<str>, id: Uuid, partition: i32) {
        let (_, partitions) = self.forgotten.entry(topic.clone()).or_insert((id, Vec::new()));
        partitions.push(partition);
    }
}

impl FetchSession {
    /// Whether the next request has to name all partitions: the leader knows none.
    pub(super) fn is_new(&self) -> bool {
        self.epoch == INITIAL_EPOCH || self.id == 0
    }

    /// Puts the changes into a request of this version.
    pub(super) fn fill_request(&self, version: i16, changes: Changes, request: &mut FetchRequest) {
        let is_new = self.is_new();
        if version >= 7 {
            request.session_id = self.id;
            request.session_epoch = self.epoch;
        } else {
            request.session_epoch = SESSIONLESS_EPOCH;
        }

        for (topic, (topic_id, partitions)) in changes.wanted {
            request.topics.push(FetchTopic {
                topic: Str::from(&*topic),
                topic_id,
                partitions,
                ..FetchTopic::default()
            });
        }

        if is_new {
            return;
        }

        for (topic, (topic_id, partitions)) in changes.forgotten {
            request.forgotten_topics_data.push(ForgottenTopic {
                topic: Str::from(&*topic),
                topic_id,
                partitions,
                ..ForgottenTopic::default()
            });
        }
    }

    /// The leader has answered. After an error the session starts over.
    pub(super) fn on_response(&mut self, error: ErrorCode, id: i32) -> Result<(), ErrorCode> {
        match error {
            ErrorCode::NONE => {
                self.id = id;
                // after the largest number comes 1: 0 would begin a new session
                self.epoch = match id {
                    0 => INITIAL_EPOCH,
                    _ => self.epoch.checked_add(1).unwrap_or(1),
                };
                Ok(())
            }
            ErrorCode::FETCH_SESSION_ID_NOT_FOUND => {
                *self = Self::default();
                Err(error)
            }
            _ => {
                self.reset();
                Err(error)
            }
        }
    }

    /// Makes the next request end this session, because it is unknown what has reached the leader.
    pub(super) fn reset(&mut self) {
        self.epoch = INITIAL_EPOCH;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Session, its epoch, partitions asked for, partitions forgotten.
    fn next(session: &FetchSession, version: i16) -> (i32, i32, usize, usize) {
        let mut changes = Changes::default();
        let topic: Arc<str> = "t".into();
        changes.add_partition(&topic, Uuid::ZERO, FetchPartition::default());
        changes.forget_partition(&topic, Uuid::ZERO, 3);
        let mut request = FetchRequest::default();
        session.fill_request(version, changes, &mut request);
        let forgotten = request.forgotten_topics_data.len();
        let id = request.session_id;
        let epoch = request.session_epoch;
        (id, epoch, request.topics.len(), forgotten)
    }

    #[test]
    fn session_begins_continues_and_starts_over() {
        let mut session = FetchSession::default();
        assert_eq!(next(&session, 12), (0, 0, 1, 0));
        session.on_response(ErrorCode::NONE, 7).unwrap();
        assert_eq!(next(&session, 12), (7, 1, 1, 1));
        session.on_response(ErrorCode::NONE, 7).unwrap();
        assert_eq!(next(&session, 12), (7, 2, 1, 1));
        session.epoch = i32::MAX;
        session.on_response(ErrorCode::NONE, 7).unwrap();
        assert_eq!(next(&session, 12), (7, 1, 1, 1));
        let lost = session.on_response(ErrorCode::INVALID_FETCH_SESSION_EPOCH, 0);
        lost.unwrap_err();
        assert_eq!(next(&session, 12), (7, 0, 1, 0), "the old one is closed");
        let gone = session.on_response(ErrorCode::FETCH_SESSION_ID_NOT_FOUND, 0);
        gone.unwrap_err();
        assert_eq!(next(&session, 12), (0, 0, 1, 0));
        // a leader without room for sessions, and one that knows none
        session.on_response(ErrorCode::NONE, 0).unwrap();
        assert_eq!(next(&session, 12), (0, 0, 1, 0));
        assert_eq!(next(&session, 5), (0, -1, 1, 0));
    }
}
