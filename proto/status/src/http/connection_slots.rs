//! Slots for connected clients: a bounded number, of which the silent ones make room for one that
//! asks.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use proto_runtime::sync::Mutex;
use tokio::sync::Notify;

/// One open connection.
#[derive(Debug, Default)]
pub(super) struct SlotHolder {
    /// a request of it is being answered, and it is not waited for
    pub(super) busy: AtomicBool,
    /// the turn of its last answer, or of its coming
    turn: AtomicU64,
    pub(super) leave: Notify,
}

/// The open connections. Many silent ones must not keep out one that asks.
#[derive(Debug, Default)]
pub(super) struct ConnectionSlots {
    all: Mutex<Vec<Arc<SlotHolder>>>,
    turns: AtomicU64,
    left: Notify,
}

impl ConnectionSlots {
    fn next_turn(&self) -> u64 {
        self.turns.fetch_add(1, Ordering::AcqRel)
    }

    /// Waits for a place; asks the holder to leave that has been silent for longest.
    pub(super) async fn acquire(self: &Arc<Self>, places: usize) -> Place {
        loop {
            {
                let mut all = self.all.lock();
                if all.len() < places {
                    let holder = Arc::new(SlotHolder::default());
                    holder.turn.store(self.next_turn(), Ordering::Release);
                    all.push(holder.clone());
                    return Place { slots: self.clone(), holder };
                }
                let silent = all.iter().filter(|g| !g.busy.load(Ordering::Acquire));
                if let Some(holder) = silent.min_by_key(|g| g.turn.load(Ordering::Acquire)) {
                    holder.leave.notify_one();
                }
            }

            // All of them may be busy: one of them is silent soon.
            let _ = tokio::time::timeout(Duration::from_millis(50), self.left.notified()).await;
        }
    }
}

/// A holder's place, free again when this is dropped.
#[derive(Debug)]
pub(super) struct Place {
    slots: Arc<ConnectionSlots>,
    pub(super) holder: Arc<SlotHolder>,
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut all = self.slots.all.lock();
        all.retain(|holder| !Arc::ptr_eq(holder, &self.holder));
        self.slots.left.notify_one();
    }
}

/// A request that is being answered, until the last byte of the answer is on its way.
#[derive(Debug)]
pub(super) struct Visit(Presence);

/// Slot of the client that sent a request.
#[derive(Debug, Clone)]
pub(super) struct Presence {
    holder: Arc<SlotHolder>,
    slots: Arc<ConnectionSlots>,
}

/// The holder is waited for, and may be asked to leave as a silent one.
#[derive(Debug)]
pub(super) struct Waits<'a>(&'a Presence);

impl Place {
    pub(super) fn begin_request(&self) -> Visit {
        self.holder.busy.store(true, Ordering::Release);
        Visit(Presence { holder: self.holder.clone(), slots: self.slots.clone() })
    }
}

impl Visit {
    pub(super) fn presence(&self) -> &Presence {
        &self.0
    }

    /// Ends the connection.
    pub(super) fn end_connection(&self) {
        self.0.holder.leave.notify_one();
    }
}

impl Presence {
    pub(super) fn idle_guard(&self) -> Waits<'_> {
        self.mark_idle();
        Waits(self)
    }

    fn mark_idle(&self) {
        let turn = self.slots.next_turn();
        self.holder.turn.store(turn, Ordering::Release);
        self.holder.busy.store(false, Ordering::Release);
    }
}

impl Drop for Waits<'_> {
    fn drop(&mut self) {
        self.0.holder.busy.store(true, Ordering::Release);
    }
}

impl Drop for Visit {
    fn drop(&mut self) {
        self.0.mark_idle();
    }
}
