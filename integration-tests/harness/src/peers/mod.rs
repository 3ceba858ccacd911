//! Apache's own ZooKeeper and Kafka, any release that Maven carries: servers, tools, clients; and
//! clients in Python.
//!
//! `peers/NAME/pom.xml` says what NAME's class path is; Maven resolves it once and the answer is
//! kept under `target/peers`. ZooKeeper servers, ours and Java's, are started by [`crate::zk`].

mod installation;
mod java;
mod kafka;
mod maven;
mod python;
mod recorded;
mod transcript;

pub(crate) use java::KEEP_CLASSES;
pub use java::{Java, MEASURED, java};
pub use kafka::{JavaBroker, broker_command, broker_count};
pub use python::{CONFLUENT_KAFKA, python};
pub use recorded::{first_or_all, is_full_run, leading_or_all, recorded};
pub use transcript::{Apache, with_apache};

/// Returns the Java machine, or skips the test without one: `let java = java_or_skip!();`
#[macro_export]
macro_rules! java_or_skip {
    () => {
        match $crate::peers::java() {
            Ok(java) => java,
            Err(reason) => {
                $crate::proc::skipped(&reason);
                return;
            }
        }
    };
}
