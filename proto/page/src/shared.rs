//! One computation for all viewers. Its result is freed when it expires, so an idle service holds no memory for it.
#![allow(
    clippy::disallowed_methods,
    reason = "reads the clock, and starts the task that frees a result"
)]

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use tokio::sync::Mutex;

/// Results that are kept at a time.
const MAX_RESULTS: usize = 64;

#[derive(Debug)]
pub struct Shared<T> {
    lifetime: Duration,
    last: Mutex<BTreeMap<String, (Instant, Weak<T>)>>,
}

impl<T: Send + Sync + 'static> Shared<T> {
    pub fn new(lifetime: Duration) -> Self {
        let last = Mutex::default();
        Self { lifetime, last }
    }

    /// Returns the last result, or that of `compute` if the last one has expired.
    pub async fn get(&self, compute: impl Future<Output = T>) -> Arc<T> {
        self.get_keyed(String::new(), compute).await
    }

    /// As [`Self::get`], with one result for each key.
    pub async fn get_keyed(&self, key: String, compute: impl Future<Output = T>) -> Arc<T> {
        let mut last = self.last.lock().await;
        last.retain(|_, (at, _)| at.elapsed() < self.lifetime);
        if let Some(result) = last.get(&key).and_then(|(_, result)| result.upgrade()) {
            return result;
        }

        let result = Arc::new(compute.await);
        if last.len() >= MAX_RESULTS {
            return result;
        }

        last.insert(key, (Instant::now(), Arc::downgrade(&result)));
        let kept = result.clone();
        let lifetime = self.lifetime;
        tokio::spawn(async move {
            tokio::time::sleep(lifetime).await;
            drop(kept);
        });
        result
    }
}
