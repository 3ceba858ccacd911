//! Log lines about clients: each cause once a minute for an address.
#![allow(clippy::disallowed_methods, reason = "reads the clock")]

use std::collections::HashMap;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use crate::sync::Mutex;

const PAUSE: Duration = Duration::from_mins(1);
/// Lines a minute, whatever clients do.
const MAX_LINES: usize = 100;

/// Lines of the last minute.
#[derive(Debug, Default)]
pub struct Complaints(Mutex<HashMap<(IpAddr, String), Instant>>);

impl Complaints {
    /// Whether a line with this reason is to be logged now.
    pub fn may_complain(&self, client: IpAddr, why: &str) -> bool {
        let mut known = self.0.lock();
        let now = Instant::now();
        known.retain(|_, logged| now.duration_since(*logged) < PAUSE);
        if known.len() >= MAX_LINES || known.contains_key(&(client, why.to_owned())) {
            return false;
        }
        known.insert((client, why.to_owned()), now);
        true
    }
}
