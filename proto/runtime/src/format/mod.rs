//! Text for people: amounts, times, and patterns as users write them.

pub mod java_regex;
pub mod local_time;
pub mod text;
