//! Tests that call the broker's crates next to real programs. They stand apart from the process tests, so that a change in the
//! broker does not compile those again.

mod election;
mod kafka_log;
