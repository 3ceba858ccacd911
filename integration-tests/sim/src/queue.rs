//! Event queue of a simulated world: events by their time, those of one moment in the order in which they were
//! scheduled.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use slab::Slab;

/// Events are large: they stay where they are, and the heap sorts their times.
#[derive(Debug)]
pub struct Queue<E> {
    times: BinaryHeap<Reverse<(u64, u64, usize)>>,
    events: Slab<E>,
    scheduled: u64,
}

impl<E> Default for Queue<E> {
    fn default() -> Self {
        Self { times: BinaryHeap::new(), events: Slab::new(), scheduled: 0 }
    }
}

impl<E> Queue<E> {
    pub fn schedule(&mut self, at: u64, event: E) {
        self.scheduled += 1;
        let place = self.events.insert(event);
        self.times.push(Reverse((at, self.scheduled, place)));
    }

    /// The next event with its time, or `None` if the queue is empty or the event is after `end`.
    pub fn next_until(&mut self, end: u64) -> Option<(u64, E)> {
        let Reverse((at, _, place)) = self.times.pop()?;
        let event = self.events.remove(place);
        (at <= end).then_some((at, event))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_come_by_time_and_then_in_their_order() {
        let mut queue = Queue::default();
        for (at, event) in [(5, 'c'), (3, 'a'), (5, 'd'), (3, 'b'), (9, 'e')] {
            queue.schedule(at, event);
        }
        let all: Vec<_> = std::iter::from_fn(|| queue.next_until(8)).collect();
        assert_eq!(all, [(3, 'a'), (3, 'b'), (5, 'c'), (5, 'd')]);
    }
}
