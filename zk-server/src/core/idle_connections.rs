//! Connections whose clients have fallen silent, on a learner. The leader reports neither that a session has ended nor that
//! it has moved. Without this check such connections would stay for ever, keep their watches, and count against their
//! address's limit. Mirrors the `ConnectionExpirerThread` of Java's server.

const EVERY_US: u64 = 1_000_000;

/// When the connections were looked at.
#[derive(Debug)]
pub(crate) struct IdleConnections {
    looked_us: u64,
    /// since then this server has run without a break
    runs_since_us: u64,
}

impl IdleConnections {
    pub(crate) fn new(now_us: u64) -> Self {
        Self {
            looked_us: now_us,
            runs_since_us: now_us,
        }
    }

    pub(crate) fn next_us(&self) -> u64 {
        self.looked_us + EVERY_US
    }

    /// Begins a look, if it is time for one. Gives from when on this server would have heard a client: one that has stood
    /// still has not read yet what came meanwhile.
    pub(crate) fn begin_check(&mut self, now_us: u64) -> Option<u64> {
        if now_us < self.next_us() {
            return None;
        }
        if now_us > self.looked_us + 3 * EVERY_US {
            self.runs_since_us = now_us;
        }
        self.looked_us = now_us;
        Some(self.runs_since_us)
    }
}
