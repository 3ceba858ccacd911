//! Harness of the integration tests: real processes of this project's and of Apache's, and load on them. It depends on
//! neither server.

pub mod board;
pub mod broker;
pub mod card;
pub mod certificates;
pub mod kdc;
pub mod load;
pub mod machine;
pub mod netns;
pub mod pages;
pub mod peers;
pub mod proc;
pub mod progress;
pub mod prometheus;
pub mod rng;
pub mod zk;
