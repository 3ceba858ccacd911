//! Which connections watch which paths (Java: `WatchManager`, `WatchStats`, `WatcherMode`).

pub mod table;

pub use table::{Full, Mode, Watches};
