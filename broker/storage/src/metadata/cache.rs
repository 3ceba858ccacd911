//! The current image, read without locks, and a way to wait for the next. Mirrors
//! kafka.server.MetadataCache.

use std::sync::Arc;

use arc_swap::{ArcSwap, Guard};
use proto::kafka::messages::update_metadata::UpdateMetadataRequest;
use proto::kafka::{Str, Uuid};
use proto_runtime::sync::Mutex;
use tokio::sync::watch;

use super::image::ClusterImage;

/// Shared by all handlers. Written by the requests of the controller, and of the one before it.
#[derive(Debug)]
pub struct MetadataCache {
    image: ArcSwap<ClusterImage>,
    /// held while the next image is built
    updating: Mutex<()>,
    changed: watch::Sender<u64>,
}

impl Default for MetadataCache {
    fn default() -> Self {
        Self { image: ArcSwap::default(), updating: Mutex::new(()), changed: watch::Sender::new(0) }
    }
}

impl MetadataCache {
    /// The image of this moment.
    pub fn load(&self) -> Guard<Arc<ClusterImage>> {
        self.image.load()
    }

    /// Returns the current image, to be kept over awaits.
    pub fn load_full(&self) -> Arc<ClusterImage> {
        self.image.load_full()
    }

    /// Takes over the controller's metadata; returns the partitions whose topics are gone.
    pub fn update(&self, request: &UpdateMetadataRequest) -> Vec<(Str, i32)> {
        self.replace(|image| image.with_update(request))
    }

    /// Forgets the topic with this id, and returns its partitions.
    pub fn remove_topic(&self, id: Uuid) -> Vec<(Str, i32)> {
        self.replace(|image| image.without_topic(id))
    }

    fn replace<T>(&self, change: impl FnOnce(&ClusterImage) -> (ClusterImage, T)) -> T {
        let _updating = self.updating.lock();
        let (next, deleted) = change(&self.image.load());
        self.image.store(Arc::new(next));
        self.changed.send_modify(|version| *version += 1);
        deleted
    }

    /// Waits until `found` returns true; give it a timeout.
    pub async fn wait_for(&self, mut found: impl FnMut(&ClusterImage) -> bool) {
        let mut changed = self.changed.subscribe();
        while !found(&self.image.load()) {
            if changed.changed().await.is_err() {
                return;
            }
        }
    }
}
