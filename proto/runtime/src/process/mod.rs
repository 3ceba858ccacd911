//! The process and its machine: arguments, signals, limits, folders and free space.

pub mod allocator;
pub mod clock;
pub mod console;
pub mod disk_space;
pub mod files;
pub mod folders;
pub mod fstab;
pub mod java_options;
pub mod jps;
pub mod limits;
pub mod memory;
pub mod modes;
pub mod pause;
pub mod proc;
pub mod progress;
pub mod runner;
pub mod signals;
pub mod spelling;
pub mod syncs;
pub mod thread_dump;
pub mod threads;
