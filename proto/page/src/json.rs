//! A page as JSON.

use proto_status::findings::Finding;
use serde_json::{Map, Value, json};

use super::chart::Chart;
use super::curves::STEP_MS;
use super::records::records_json;
use super::table::field_name;
use super::{Cell, Page, Query, Site, Table};

const FORMAT_VERSION: u32 = 1;

pub(super) fn render_page(site: &Site, query: &Query, page: &Page, now_ms: i64) -> String {
    let verdict = page.verdict();
    let facts: Map<_, _> = page.facts.iter().map(|(name, cell)| field_json(name, cell)).collect();
    let tables: Map<_, _> =
        page.tables.iter().map(|one| (one.id.to_owned(), table_json(one))).collect();
    let mut value = json!({
        "version": FORMAT_VERSION,
        "service": site.address.service,
        "server": site.server,
        "host": site.host,
        "time_ms": now_ms,
        "level": verdict.map(|(level, _)| level.name()),
        "verdict": verdict.map(|(_, sentence)| sentence),
        "findings": Value::Array(page.findings.iter().map(finding_json).collect()),
        "notes": page.notes.iter().chain(&page.chart_note).collect::<Vec<_>>(),
        "facts": Value::Object(facts),
        "data": page.data,
        "tables": Value::Object(tables),
    });

    if query.wants_curves {
        value["curves"] = page.charts.iter().map(chart_json).collect();
    }
    if let Some(listing) = &page.records {
        value["records"] = records_json(query, listing);
        value["cursor"] = listing.cursor.format().into();
    }
    format!("{value:#}\n")
}

fn chart_json(chart: &Chart) -> (String, Value) {
    let lines: Map<_, _> =
        chart.lines.iter().map(|(name, values)| (name.clone(), json!(values))).collect();
    (field_name(chart.title), json!({ "step_ms": STEP_MS, "lines": lines }))
}

fn finding_json(finding: &Finding) -> Value {
    json!({
        "id": finding.rule.page_id(),
        "level": finding.level.name(),
        "about": finding.about,
        "sentence": finding.sentence,
        "command": Some(&finding.command).filter(|command| !command.is_empty()),
        "since_ms": finding.since_ms,
        "noticed_ms": finding.noticed_ms,
        "why": finding.why,
        "cause": finding.cause,
    })
}

fn table_json(table: &Table) -> Value {
    let rows = table.rows.iter().map(|row| {
        let fields = table.columns.iter().zip(row);
        Value::Object(fields.map(|(name, cell)| field_json(name, cell)).collect())
    });
    json!({ "total": table.total, "skipped": table.skipped, "rows": Value::Array(rows.collect()) })
}

fn field_json(name: &str, cell: &Cell) -> (String, Value) {
    let value = match cell {
        Cell::Unknown => Value::Null,
        Cell::Text(text) | Cell::Code(text) | Cell::Link(text, _) => text.as_str().into(),
        Cell::Number(number) | Cell::Time(number) => (*number).into(),
        Cell::Total { own, internal } => (own + internal).into(),
        Cell::Names(names) => names.as_slice().into(),
        Cell::Bytes(bytes) => (*bytes).into(),
        Cell::State(_, word) | Cell::LabelledState { value: word, .. } => (*word).into(),
        Cell::Replicas(replicas) => replicas
            .iter()
            .map(|(id, is_in_sync)| json!({ "broker": id, "in_sync": is_in_sync }))
            .collect(),
        Cell::Disk { free, total } => json!({ "free": free, "total": total }),
    };
    (field_name(name), value)
}
