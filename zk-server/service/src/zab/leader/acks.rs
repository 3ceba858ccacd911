//! Servers that have logged a proposal. A leader has one such set for each write, so small sets need no allocation.

use crate::ids::ServerId;

/// Number of servers that are stored without an allocation.
const INLINE_SERVERS: usize = 5;

#[derive(Debug, Default)]
pub(super) struct Acks {
    few: [ServerId; INLINE_SERVERS],
    count: usize,
    /// all of them, once they were more than a few
    many: Vec<ServerId>,
}

impl Acks {
    /// In no order, each once.
    pub(super) fn servers(&self) -> &[ServerId] {
        if self.many.is_empty() { &self.few[..self.count] } else { &self.many }
    }

    pub(super) fn contains(&self, server: ServerId) -> bool {
        self.servers().contains(&server)
    }

    /// False when it was there.
    pub(super) fn insert(&mut self, server: ServerId) -> bool {
        if self.contains(server) {
            return false;
        }

        if !self.many.is_empty() {
            self.many.push(server);
        } else if self.count < INLINE_SERVERS {
            self.few[self.count] = server;
            self.count += 1;
        } else {
            self.many.extend(self.few);
            self.many.push(server);
            self.count = 0;
        }
        true
    }

    pub(super) fn remove(&mut self, server: ServerId) {
        self.many.retain(|&other| other != server);
        let few = &mut self.few[..self.count];
        if let Some(at) = few.iter().position(|&other| other == server) {
            few[at..].rotate_left(1);
            self.count -= 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_set_is_a_set(steps in proptest::collection::vec((prop::bool::weighted(0.7), 0..9i64), 0..60)) {
            let (mut acks, mut model) = (Acks::default(), BTreeSet::new());
            for (add, server) in steps {
                let server = ServerId(server);
                if add {
                    prop_assert_eq!(acks.insert(server), model.insert(server));
                } else {
                    acks.remove(server);
                    model.remove(&server);
                }
                let servers: BTreeSet<ServerId> = acks.servers().iter().copied().collect();
                prop_assert_eq!(acks.servers().len(), servers.len());
                prop_assert_eq!(&servers, &model);
                prop_assert!((0..9).map(ServerId).all(|server| acks.contains(server) == model.contains(&server)));
            }
        }
    }
}
