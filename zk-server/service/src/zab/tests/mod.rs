//! Leader and learners wired in memory: stories, and random runs with crashes that check what ZAB
//! promises.

mod broadcast;
mod discovery;
mod disk;
mod effects;
mod garbage;
mod leases;
mod observer_master;
mod oracle;
mod pump;
mod random;
mod restore;
mod sync;
mod twins;
