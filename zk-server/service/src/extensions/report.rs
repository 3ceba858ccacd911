//! Notices in a learner's answer to PING, which is a list of sessions and timeouts. No session has the id of a notice, so Apache's
//! leaders ignore it.

use crate::ids::{ServerId, SessionId};

/// Session and timeout of the notice that a voter's disk is nearly full.
pub(crate) const DISK_FULL: (SessionId, i32) = (SessionId::NONE, 0);

/// Timeout of the notice that a voter has covered a server's reports (`peer/vouches.rs`). The session is that server's id.
pub(crate) const COVERED: i32 = i32::MIN;

/// Id that stands for all covered servers that no configuration lists.
pub(crate) const NON_MEMBER: ServerId = ServerId(i64::MIN);
