//! Refuses the commits of members that may still have offsets of a deleted topic.
//!
//! A commit names its topic only by name, so Java's coordinator stores a late one for a new topic with that name. The group then
//! skips records. Here the topic is marked until a generation begins in which it exists again. A commit of a marked topic gets the
//! error at which a client gives up its partitions, and begins the rebalance that removes the mark.

use std::sync::Arc;

use broker_storage::metadata::ClusterImage;
use proto_runtime::format::text;

use super::state::ClassicGroup;
use crate::group::context::GroupContext;

/// The state of a topic that was deleted while members read it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DeletedTopic {
    Marked,
    /// A commit was refused, so the next generation removes the mark in any case.
    Refused,
}

impl ClassicGroup {
    /// Marks a deleted topic, if a member subscribes to it.
    pub(crate) fn mark_deleted(&mut self, topic: &Arc<str>) {
        if self.subscribed_topics.as_ref().is_some_and(|topics| topics.contains(&**topic)) {
            self.deleted_topics.insert(topic.clone(), DeletedTopic::Marked);
        }
    }

    /// Returns whether a member's commit for these topics has to be refused. All members then have to join anew.
    pub(crate) fn refuse_if_late<'a>(
        &mut self,
        mut topics: impl Iterator<Item = &'a Arc<str>>,
        ctx: &mut GroupContext,
    ) -> bool {
        let Some(topic) = topics.find(|topic| self.deleted_topics.contains_key(*topic)) else {
            return false;
        };

        self.deleted_topics.insert(topic.clone(), DeletedTopic::Refused);
        let name = text::format_name(topic);
        let why = format!("a member committed an offset of {name}, which was deleted meanwhile");
        // In an ordinary rebalance, cooperative members would keep their partitions, with the offsets of the deleted topic.
        for id in Vec::from_iter(self.members.keys().cloned()) {
            self.remove_and_rebalance(&id, &why, ctx);
        }
        true
    }

    /// Removes the marks that a new generation does not need.
    pub(crate) fn renew_marks(&mut self, metadata: &ClusterImage) {
        let subscribed = self.subscribed_topics.as_ref();
        self.deleted_topics.retain(|topic, state| {
            let is_subscribed = subscribed.is_some_and(|topics| topics.contains(&**topic));
            *state == DeletedTopic::Marked && is_subscribed && metadata.topic(topic).is_none()
        });
    }
}
