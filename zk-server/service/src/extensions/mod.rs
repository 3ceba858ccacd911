//! Our own additions to ZooKeeper's protocols. They travel inside Apache's messages, in fields that Apache's servers ignore or
//! return unchanged. Released servers read them, so no number here may change or get a second meaning.
//!
//! | module | carrier | meaning |
//! | --- | --- | --- |
//! | [`doubt`] | the epoch of a vote | the sender's files may be incomplete |
//! | [`fingerprint`] | bytes after the epoch of ACKEPOCH | checksums of the learner's history |
//! | [`renewal`] | the zxid of PING, and a REVALIDATE of session 0 | the leases of leader and learners |
//! | [`report`] | entries among the sessions in an answer to PING | a nearly full disk, and covered learners |
//! | [`vouch`] | votes of the two lowest rounds | questions and answers that replace a late renewal |
//!
//! [`greeting`] is not inside a message of Apache's. Only the voters of Kafka nodes send it, before the first such message.
//!
//! One mark is part of the tree, and so of each snapshot: [`crate::tree::Database::restore_at`] records a restore in the stat of
//! `/zookeeper`.

pub(crate) mod doubt;
pub(crate) mod fingerprint;
pub(crate) mod greeting;
pub(crate) mod renewal;
pub(crate) mod report;
pub(crate) mod vouch;
