//! Text as Java reads it: properties, JAAS files, encodings, and the mistakes that people make in them.

pub mod config_lint;
pub mod interval;
pub mod jaas;
pub mod properties;
pub mod text;
