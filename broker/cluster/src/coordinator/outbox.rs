//! Effects of a machine since its driver last looked, and continuations of its appends.

use std::collections::HashMap;

use super::machine::{AppendId, Content, Effect, Machine, Token};

/// `Then` says what an append was for.
pub(crate) struct Outbox<M: Machine, Then> {
    effects: Vec<Effect<M>>,
    /// with their partitions
    appends: HashMap<AppendId, (i32, Then)>,
    next_append: u64,
}

impl<M: Machine, Then> Default for Outbox<M, Then> {
    fn default() -> Self {
        Self { effects: Vec::new(), appends: HashMap::new(), next_append: 0 }
    }
}

impl<M: Machine, Then> Outbox<M, Then> {
    pub(crate) fn take_effects(&mut self) -> Vec<Effect<M>> {
        std::mem::take(&mut self.effects)
    }

    pub(crate) fn reply(&mut self, token: Token, reply: M::Reply) {
        self.effects.push(Effect::Reply { token, reply });
    }

    pub(crate) fn push_effect(&mut self, other: M::Other) {
        self.effects.push(Effect::Other(other));
    }

    pub(crate) fn append(
        &mut self,
        partition: i32,
        content: Content<M::Record>,
        then: Then,
    ) -> AppendId {
        self.next_append += 1;
        let id = AppendId(self.next_append);
        self.appends.insert(id, (partition, then));
        self.effects.push(Effect::Append { id, partition, content });
        id
    }

    /// Returns the continuations of the appends in flight.
    pub(crate) fn continuations(&self) -> impl Iterator<Item = &Then> {
        self.appends.values().map(|(_, then)| then)
    }

    /// Returns the partition and the continuation of an append in flight.
    pub(crate) fn find_append(&self, id: AppendId) -> Option<&(i32, Then)> {
        self.appends.get(&id)
    }

    /// Returns the continuation of a finished append.
    pub(crate) fn finish_append(&mut self, id: AppendId) -> Option<Then> {
        self.appends.remove(&id).map(|(_, then)| then)
    }

    /// Drops the pending appends of a partition that another broker leads now, and returns what they were for.
    pub(crate) fn cancel_appends(&mut self, partition: i32) -> Vec<Then> {
        let ids = self.appends.iter().filter(|(_, (at, _))| *at == partition);
        let mut ids: Vec<AppendId> = ids.map(|(id, _)| *id).collect();
        ids.sort_unstable();
        ids.into_iter().filter_map(|id| self.finish_append(id)).collect()
    }
}
