//! Cost of TLS in both services, and of ACLs in the broker.

mod acls;
mod broker;
mod many_acls;
mod tls;
mod zookeeper;

use std::path::Path;

use anyhow::Result;

use super::table::Table;
use super::{Plan, Run};

/// Loads that share their servers, and the function that runs them.
const LOADS: [(&[&str], Run); 5] = [
    (&broker::LOADS, broker::run),
    (&zookeeper::LOADS, zookeeper::run),
    (&[zookeeper::IDLE], zookeeper::idle),
    (&[acls::LOAD], acls::run),
    (&many_acls::LOADS, many_acls::run),
];

/// The table is printed as it grows. A load that fails leaves the others' rows.
pub fn run(plan: &Plan, dir: &Path) -> Result<Table> {
    Ok(super::run_each(plan, &dir.join("security"), &LOADS))
}
