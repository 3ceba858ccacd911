//! One member of a group (Java: `MemberMetadata`).

use std::sync::Arc;

use bytes::Bytes;

use super::effect::{DescribedMember, Token};

/// Names, each once, in the member's order of preference, with its metadata for each.
pub(super) type Protocols = Vec<(Arc<str>, Bytes)>;

/// Bytes that a member takes: what it has brought along, twice its client's name, which is in its id too, and the rest.
pub(super) fn size(client_id: &str, protocols: &Protocols) -> usize {
    const FIXED_MEMBER_BYTES: usize = 512;
    let sizes = protocols
        .iter()
        .map(|(name, metadata)| name.len() + metadata.len());
    FIXED_MEMBER_BYTES + 2 * client_id.len() + sizes.sum::<usize>()
}

#[derive(Debug)]
pub(super) struct Member {
    pub(super) id: Arc<str>,
    pub(super) group_instance_id: Option<Arc<str>>,
    pub(super) client_id: Arc<str>,
    pub(super) client_host: Arc<str>,
    pub(super) rebalance_timeout_ms: i32,
    pub(super) session_timeout_ms: i32,
    pub(super) protocols: Protocols,
    pub(super) assignment: Bytes,
    pub(super) awaiting_join: Option<Token>,
    pub(super) awaiting_sync: Option<Token>,
    /// joined, but its first rebalance has not completed
    pub(super) is_new: bool,
    /// when the session ends unless a request comes
    pub(super) deadline_ms: u64,
    /// the earliest entry that the timer set holds for it
    pub(super) timer_at_ms: Option<u64>,
}

impl Member {
    pub(super) fn metadata(&self, protocol: &str) -> Bytes {
        self.protocols
            .iter()
            .find(|(name, _)| &**name == protocol)
            .map(|(_, metadata)| metadata.clone())
            .unwrap_or_default()
    }

    pub(super) fn held_bytes(&self) -> usize {
        size(&self.client_id, &self.protocols)
    }

    /// Whether a wait for the rest of the group takes the place of heartbeats. A new member's does not: it may have
    /// gone while it waited.
    pub(super) fn is_excused_from_heartbeats(&self) -> bool {
        !self.is_new && (self.awaiting_join.is_some() || self.awaiting_sync.is_some())
    }

    pub(super) fn describe(&self, protocol: Option<&str>) -> DescribedMember {
        DescribedMember {
            member_id: self.id.clone(),
            group_instance_id: self.group_instance_id.clone(),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            metadata: protocol.map(|p| self.metadata(p)).unwrap_or_default(),
            assignment: protocol
                .map(|_| self.assignment.clone())
                .unwrap_or_default(),
        }
    }
}
