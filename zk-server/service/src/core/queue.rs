//! The requests of one connection that have no reply yet, in their order (Java: the queues of
//! `CommitProcessor`). Replies leave from the front. Writes are sent on their way while they wait
//! behind reads, but behind a few reads only: all of those are answered at once when their turn
//! comes, however long the answers are.
//!
//! - A connection whose unsent replies pass 1 MB gets backpressure: its further requests wait. Otherwise thirty bytes of
//!   `getData` could make the server hold gigabytes. Work for a reply, such as counting znodes, counts as if it were sent.
//! - Those requests wait for their own client. They do not count in `globalOutstandingLimit`, which would make the others wait.

use std::collections::VecDeque;

use bytes::Bytes;

/// Reads that may wait in front of a write that is on its way. Behind more of them a write waits.
pub const MAX_READS_AHEAD: usize = 64;

/// Reason why a connection's replies wait.
#[derive(Debug)]
pub enum Waiting {
    /// a write on its way, by its token
    Write(i64),
    /// a request that must not overtake what stands before it
    Request { frame: Bytes, at_us: u64 },
}

#[derive(Debug, Default)]
pub struct Queue {
    waiting: VecDeque<Waiting>,
    /// number of sorted entries at the front: writes in flight, and reads
    sorted: usize,
    /// reads among the sorted ones
    reads: usize,
}

impl Queue {
    pub fn len(&self) -> usize {
        self.waiting.len()
    }

    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub fn front(&self) -> Option<&Waiting> {
        self.waiting.front()
    }

    pub fn iter(&self) -> impl Iterator<Item = &Waiting> {
        self.waiting.iter()
    }

    /// Everything that waits is sorted: a write may be sent on its way behind it.
    pub fn is_sorted(&self) -> bool {
        self.sorted == self.waiting.len()
    }

    /// Whether a write of this connection is on its way.
    pub fn has_writes(&self) -> bool {
        self.sorted > self.reads
    }

    /// A write that is on its way, behind what is sorted.
    pub fn push_write(&mut self, token: i64) {
        debug_assert!(self.is_sorted());
        self.waiting.push_back(Waiting::Write(token));
        self.sorted += 1;
    }

    /// The request that was taken from the front is a write, and on its way now.
    pub fn push_write_front(&mut self, token: i64) {
        self.waiting.push_front(Waiting::Write(token));
        self.sorted += 1;
    }

    /// A request that waits its turn.
    pub fn push(&mut self, frame: Bytes, at_us: u64) {
        self.waiting.push_back(Waiting::Request { frame, at_us });
    }

    /// The first request that is not sorted, if there is room for another one.
    pub fn first_unsorted(&self) -> Option<(&Bytes, u64)> {
        match self.waiting.get(self.sorted) {
            Some(Waiting::Request { frame, at_us }) if self.reads <= MAX_READS_AHEAD => {
                Some((frame, *at_us))
            }
            _ => None,
        }
    }

    /// [`Self::first_unsorted`] is a read.
    pub fn mark_read(&mut self) {
        self.sorted += 1;
        self.reads += 1;
    }

    /// [`Self::first_unsorted`] is a write, and on its way now.
    pub fn mark_write(&mut self, token: i64) {
        if let Some(place) = self.waiting.get_mut(self.sorted) {
            *place = Waiting::Write(token);
            self.sorted += 1;
        }
    }

    pub fn pop(&mut self) -> Option<Waiting> {
        let first = self.waiting.pop_front();
        if self.sorted > 0 && first.is_some() {
            self.sorted -= 1;
            self.reads -= usize::from(matches!(first, Some(Waiting::Request { .. })));
        }
        first
    }

    /// Frees memory that a client that seldom writes does not need.
    pub fn shrink_if_empty(&mut self) {
        if self.waiting.is_empty() {
            self.waiting = VecDeque::new();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn writes_pass_only_a_few_queued_reads() {
        let mut queue = Queue::default();
        queue.push_write(1);
        for n in 0..200 {
            queue.push(Bytes::new(), n);
        }
        while queue.first_unsorted().is_some() {
            queue.mark_read();
        }
        assert_eq!(queue.reads, MAX_READS_AHEAD + 1);
        assert!(!queue.is_sorted() && queue.has_writes());
        assert_matches!(queue.pop(), Some(Waiting::Write(1)));
        assert!(!queue.has_writes());
        queue.pop();
        assert_eq!(queue.first_unsorted().map(|(_, at)| at), Some(65));
        queue.mark_write(2);
        assert!(queue.has_writes() && queue.first_unsorted().is_some());
        while queue.pop().is_some() {}
        assert_eq!((queue.sorted, queue.reads, queue.len()), (0, 0, 0));
        // What was never looked at leaves, too.
        queue.push(Bytes::new(), 0);
        assert!(!queue.is_sorted() && queue.pop().is_some() && queue.is_sorted());
        queue.push_write_front(3);
        assert!(queue.is_sorted() && queue.has_writes());
    }
}
