//! Parts of Kafka that the broker and the tools share: configuration, names, access control lists, the znodes that both
//! read and write, and command lines.
#![warn(clippy::match_bool)]

pub mod arguments;
pub mod assign;
pub mod clock;
pub mod config;
pub mod extensions;
pub mod flags;
pub mod ids;
pub mod java_errors;
pub mod log_files;
pub mod meta_properties;
pub mod names;
pub mod node;
pub mod patterns;
pub mod probe;
pub mod quota;
pub mod recent;
pub mod recover_orders;
pub mod security;
pub mod set_aside;
pub mod share_format;
pub mod zk;
