//! Transaction log, snapshots and epoch files, in the format of Java's `version-2` folder. The only
//! place of this crate that touches data files.
//!
//! | module | what it is | in Java |
//! | --- | --- | --- |
//! | [`disk`] | the file system as the store sees it; real and simulated | |
//! | [`real`] | the real one | |
//! | [`names`] | `log.ZXID`, `snapshot.ZXID` | `Util` |
//! | [`record`] | what a log record holds | `SerializeUtils` |
//! | [`txnlog`] | appending, group commit, padding | `FileTxnLog`, `FilePadding` |
//! | [`reader`] | reading logs, telling a torn tail from damage | `FileTxnIterator` |
//! | [`scan`] | the records of all files after a zxid | |
//! | [`log_search`] | the life of a znode or a session | |
//! | [`snapshot`] | writing and loading snapshots | `FileSnap`, `SnapStream` |
//! | [`recover`] | what a start does | `FileTxnSnapLog.restore` |
//! | `damaged_snapshots` | what is left when snapshots are damaged | |
//! | [`logs_alone`] | whether logs without a snapshot are the whole history | |
//! | `refill` | a damaged member, until its leader gives it a snapshot | |
//! | [`scrub`] | checking the files of a running server, and replacing damaged ones | |
//! | `uncached` | reads that pass the page cache by | |
//! | `reserve` | room that killed servers have reserved | |
//! | [`lock`] | one server for each folder | |
//! | [`cut`] | giving up the end of the log, with a copy kept | `FileTxnLog.truncate` |
//! | [`dropped`] | a copy of the znodes that another history replaces | |
//! | [`expiry`] | the limits of age and space for files that are set aside | |
//! | `pairing` | whether `dataDir` and `dataLogDir` belong together | |
//! | [`snapshot_upload`] | a snapshot that an operator brings | `ZooKeeperServer.restoreFromSnapshot` |
//! | [`purge`] | removing what no start needs | `PurgeTxnLog` |
//! | [`epochs`] | `currentEpoch`, `acceptedEpoch` | `QuorumPeer` |
//! | [`membership`] | the quorum of a Kafka node's voter | |
//! | [`orders`] | carrying out what the core asks for | `SyncRequestProcessor` |
//! | [`facade`] | [`Store`]: all of it for the log thread | `FileTxnSnapLog` |

#![allow(clippy::disallowed_methods, reason = "this module is the driver of the data files")]

pub mod cut;
mod damaged_snapshots;
pub mod disk;
pub mod dropped;
pub mod epochs;
pub mod error;
pub mod expiry;
pub mod facade;
pub mod lock;
pub mod log_search;
pub mod logs_alone;
pub mod membership;
pub mod names;
pub mod orders;
mod pairing;
pub mod purge;
pub mod reader;
pub mod real;
pub mod record;
pub mod recover;
mod refill;
mod reserve;
mod restoring;
pub mod scan;
pub mod scrub;
pub mod snapshot;
pub mod snapshot_upload;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
pub mod trail;
pub mod txnlog;
mod uncached;

pub use disk::{Disk, DiskFile};
pub use error::StoreError;
pub use facade::VERSION_DIR;
pub use facade::{Store, StoreConfig};
pub use lock::FolderLock;
pub use orders::{Job, JobRunner, Loaded, SyncedLog, Worker};
pub use pairing::PAIRING;
pub use real::RealDisk;
pub use recover::{Recovered, Replay};
pub use restoring::DatabaseSettings;
pub use snapshot::{Compression, Snapshots};
pub use snapshot_upload::{Received, SnapshotUpload};
