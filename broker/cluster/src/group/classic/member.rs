//! One member of a group (Java: `MemberMetadata`).

use std::sync::Arc;

use bytes::Bytes;

use crate::group::effect::{DescribedMember, Token};

/// Names, each once, in the member's order of preference, with its metadata for each.
pub(crate) type Protocols = Vec<(Arc<str>, Bytes)>;

/// Bytes that a member takes: what it has brought along, twice its client's name, which is in its id too, and the rest.
pub(crate) fn size(client_id: &str, protocols: &Protocols) -> usize {
    const FIXED_MEMBER_BYTES: usize = 512;
    let sizes = protocols.iter().map(|(name, metadata)| name.len() + metadata.len());
    FIXED_MEMBER_BYTES + 2 * client_id.len() + sizes.sum::<usize>()
}

#[derive(Debug)]
pub(crate) struct Member {
    pub(crate) id: Arc<str>,
    pub(crate) group_instance_id: Option<Arc<str>>,
    pub(crate) client_id: Arc<str>,
    pub(crate) client_host: Arc<str>,
    pub(crate) rebalance_timeout_ms: i32,
    pub(crate) session_timeout_ms: i32,
    pub(crate) protocols: Protocols,
    pub(crate) assignment: Bytes,
    pub(crate) awaiting_join: Option<Token>,
    pub(crate) awaiting_sync: Option<Token>,
    /// joined, but its first rebalance has not completed
    pub(crate) is_new: bool,
    /// when the session ends unless a request comes
    pub(crate) deadline_ms: u64,
    /// the earliest entry that the timer set holds for it
    pub(crate) timer_at_ms: Option<u64>,
}

impl Member {
    pub(crate) fn metadata(&self, protocol: &str) -> Bytes {
        self.protocols
            .iter()
            .find(|(name, _)| &**name == protocol)
            .map(|(_, metadata)| metadata.clone())
            .unwrap_or_default()
    }

    pub(crate) fn held_bytes(&self) -> usize {
        size(&self.client_id, &self.protocols)
    }

    /// Whether a wait for the rest of the group takes the place of heartbeats. A new member's does not: it may have
    /// gone while it waited.
    pub(crate) fn is_excused_from_heartbeats(&self) -> bool {
        !self.is_new && (self.awaiting_join.is_some() || self.awaiting_sync.is_some())
    }

    pub(crate) fn describe(&self, protocol: Option<&str>) -> DescribedMember {
        DescribedMember {
            member_id: self.id.clone(),
            group_instance_id: self.group_instance_id.clone(),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            metadata: protocol.map(|p| self.metadata(p)).unwrap_or_default(),
            assignment: protocol.map(|_| self.assignment.clone()).unwrap_or_default(),
        }
    }
}
