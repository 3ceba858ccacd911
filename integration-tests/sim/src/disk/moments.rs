//! Copies of a disk before each of its changes. One run of some work thus gives all the states in which a stop can leave it.

use std::sync::Arc;

use harness::rng::Rng;
use proto_runtime::sync::Mutex;

use super::{SimDisk, World};

/// The way in which a process ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stop {
    /// All changes stay, and a later power cut can still drop the unsynced ones.
    Kill,
    /// The disk drops all unsynced changes.
    PowerCut,
    /// The seed chooses the unsynced names and sectors that stay.
    TearingPowerCut { seed: u64 },
}

/// The state of a disk between two changes.
#[derive(Debug, Clone)]
pub struct Moment(World);

impl Moment {
    /// Returns a new disk with the files that a stop at this moment leaves.
    pub fn stop(&self, stop: Stop) -> SimDisk {
        let mut world = self.0.clone();
        match stop {
            Stop::Kill => {}
            Stop::PowerCut => {
                world.unsynced.clear();
                for inode in world.inodes.values_mut() {
                    inode.unsynced.clear();
                }
                world.lose_unsynced();
            }
            Stop::TearingPowerCut { seed } => {
                world.rng = Rng::new(seed);
                world.lose_unsynced();
            }
        }
        SimDisk(Arc::new(Mutex::new(world)))
    }
}

impl SimDisk {
    /// Returns the present state.
    pub fn moment(&self) -> Moment {
        Moment(self.world().clone())
    }

    /// Runs `work`, and returns its result and the state before each of its changes.
    pub fn record<T>(&self, work: impl FnOnce() -> T) -> (T, Vec<Moment>) {
        self.world().moments = Some(Vec::new());
        let result = work();
        (result, self.world().moments.take().unwrap_or_default())
    }
}

impl World {
    pub(super) fn record_moment(&mut self) {
        // The list is taken out first, so that the copy does not contain it.
        let Some(mut moments) = self.moments.take() else { return };
        moments.push(Moment(self.clone()));
        self.moments = Some(moments);
    }
}
