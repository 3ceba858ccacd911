//! The findings about a broker's damaged data, and the tables of its scrub and its repairs.

use proto_runtime::process::clock::now_ms;
use proto_status::findings::Finding;

use super::{Broker, LogDir};
use crate::{Cell, Query, Subject, Table};

fn link_to_broker(finding: Finding, id: i32) -> Finding {
    let id = id.to_string();
    finding.about(&id).with_link(Subject::Broker(id).href())
}

pub(super) fn broker_findings(id: i32, broker: &Broker) -> Vec<Finding> {
    let servers = broker.command_address();
    let mut findings = Vec::new();
    for dir in &broker.log_dirs {
        if let Some(status) = &dir.scrub {
            findings.extend(status.findings(id, &dir.path, &servers, now_ms()));
        }
    }
    findings.into_iter().map(|finding| link_to_broker(finding, id)).collect()
}

/// Returns a finding for each damaged range of one topic on this broker.
pub(super) fn topic_findings(id: i32, broker: &Broker, topic: &str) -> Vec<Finding> {
    let servers = broker.command_address();
    let statuses = broker.log_dirs.iter().filter_map(|dir| dir.scrub.as_ref());
    statuses
        .flat_map(|status| &status.ranges)
        .filter(|range| range.topic == topic)
        .map(|range| link_to_broker(range.finding(id, &servers), id))
        .collect()
}

pub(super) fn pass_table(query: &Query, dirs: &[LogDir]) -> Table {
    let known: Vec<_> =
        dirs.iter().filter_map(|dir| Some((&dir.path, dir.scrub.as_ref()?))).collect();

    let row = |at: usize| {
        let (path, status) = known[at];
        let report = &status.report;
        let is_unfinished = report.place.is_some();
        vec![
            Cell::Code(path.clone()),
            Cell::time(report.last_pass_ms),
            Cell::bytes(is_unfinished.then_some(report.progress.checked_bytes)),
            Cell::count(status.range_count()),
            Cell::count(report.recent_repairs(now_ms()).count()),
        ]
    };
    let columns = &["Path", "Last pass", "Read in this pass", "Damaged ranges", "Recent repairs"];
    Table::new(query, "scrub", "Scrub", columns, known.len(), &row)
}

pub(super) fn repair_table(query: &Query, dirs: &[LogDir]) -> Table {
    let mut repairs = Vec::new();
    for dir in dirs {
        let of_dir = dir.scrub.iter().flat_map(|status| &status.report.repairs);
        repairs.extend(of_dir.map(|repair| (&dir.path, repair)));
    }
    repairs.sort_by_key(|(_, repair)| std::cmp::Reverse(repair.at_ms));

    let row = |at: usize| {
        let (path, repair) = repairs[at];
        vec![Cell::Time(repair.at_ms), Cell::Code(path.clone()), Cell::text(&repair.subject)]
    };
    Table::new(query, "repairs", "Repairs", &["Time", "Path", "Data"], repairs.len(), &row)
}
