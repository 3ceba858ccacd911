//! Work of one broker on its logs other than appending and reading records: transactions, compaction, partitions by
//! the thousand, and waiting for the disk.

mod cleaning;
mod flush;
mod partitions;
mod transactions;

use std::path::Path;

use anyhow::Result;

use super::table::Table;
use super::{Plan, Run};

/// Each has brokers of its own.
const LOADS: [(&[&str], Run); 5] = [
    (&[transactions::LOAD], transactions::run),
    (&[cleaning::LOAD], cleaning::run),
    (&[partitions::RESTARTED], partitions::restarted),
    (&[partitions::KILLED], partitions::killed),
    (&[flush::LOAD], flush::run),
];

/// The table is printed as it grows. A load that fails leaves the others' rows.
pub fn run(plan: &Plan, dir: &Path) -> Result<Table> {
    Ok(super::run_each(plan, &dir.join("logs"), &LOADS))
}
