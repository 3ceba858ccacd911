//! The lowest floor: requests, settings, the log directories, and the state that shards and background threads share.

pub(super) mod burst;
pub(super) mod cleaner;
pub(super) mod clock_watch;
pub(super) mod context;
pub(super) mod damage;
pub(super) mod deleted_topics;
pub(super) mod dirs;
pub(super) mod events;
pub(super) mod full_dirs;
pub(super) mod limit;
pub(super) mod placement;
pub(super) mod recovery;
pub(super) mod requests;
pub(super) mod routes;
pub(super) mod scrub;
pub(super) mod settings;
pub(super) mod subscription;
pub(super) mod sync_queue;
pub(super) mod throttle;
