//! A page as HTML. maud escapes all text, and `visible` shows the characters that have no glyph.

use maud::{DOCTYPE, Markup, html};

use super::model::{Cell, Finding, Level, Page, Table};
use super::query::Query;
use super::site::Site;
use super::text::{age, clock, grouped, size, visible};
use crate::local_time::LocalTime;

/// Seconds between reloads in a browser without JavaScript.
const RELOAD_SECONDS: u32 = 10;

pub(super) fn page(site: &Site, query: &Query, page: &Page, now_ms: i64) -> String {
    let level = page.verdict().map_or(Level::Neutral, |(level, _)| level);
    let title = match page.title.as_str() {
        "" => label(level).to_owned(),
        title => visible(title),
    };
    let here = query.href(false);
    let markup = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " · " (site.service) " " (site.server) }
                link rel="stylesheet" href="status.css";
                link rel="icon" href={ "status.svg?" (level.name()) };
                @if !query.is_paused {
                    script src="status.js" defer {}
                    noscript { meta http-equiv="refresh" content=(RELOAD_SECONDS); }
                }
            }
            body {
                header {
                    a.brand href="?" {
                        strong { (site.service) }
                        span { (site.server) " on " (visible(&site.host)) }
                    }
                    nav {
                        @for (text, href) in site.menu {
                            a href=(href) aria-current=[(*href == here).then_some("page")] { (text) }
                        }
                    }
                }
                p id="stale" role="alert" hidden {}
                main { (content(page, now_ms)) }
                footer {
                    span id="time" { "As of " (clock(now_ms, now_ms)) " " (LocalTime::at(now_ms).zone) }
                    a href=(query.href(!query.is_paused)) {
                        @if query.is_paused { "Resume updates" } @else { "Pause updates" }
                    }
                    a href={ "status.json" (here) } { "JSON" }
                }
            }
        }
    };
    markup.into_string()
}

fn label(level: Level) -> &'static str {
    match level {
        Level::Neutral => "Status",
        Level::Ok => "Healthy",
        Level::Warning => "Warning",
        Level::Error => "Error",
    }
}

/// The icon of the browser's tab, in the colour of the level with this name.
pub(super) fn icon(level: &str) -> String {
    let colour = match level {
        "ok" => "#1f9d55",
        "warning" => "#e09b00",
        "error" => "#d92d20",
        _ => "#7a8494",
    };
    format!(
        "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'><circle cx='8' cy='8' r='7' fill='{colour}'/></svg>"
    )
}

fn content(page: &Page, now_ms: i64) -> Markup {
    html! {
        @if !page.title.is_empty() {
            div.title {
                @if !page.parents.is_empty() {
                    nav aria-label="Parents" {
                        @for (text, href) in &page.parents { a href=(href) { (visible(text)) } }
                    }
                }
                h1 { (visible(&page.title)) }
                @if let Some(href) = &page.history_href { a href=(href) { "History" } }
            }
        }
        @if let Some((level, sentence)) = page.verdict() {
            section id="verdict" class=(level.name()) {
                span.label { (label(level)) }
                @if page.title.is_empty() {
                    h1.sentence { (visible(sentence)) }
                } @else {
                    p.sentence { (visible(sentence)) }
                }
                @if let Some(worst) = page.findings.first() { (details(worst, now_ms)) }
            }
        }
        @if page.findings.len() > 1 {
            ul.findings {
                @for finding in &page.findings[1..] {
                    li {
                        span class={ "state " (finding.level.name()) } { (label(finding.level)) }
                        div {
                            p.sentence { (visible(&finding.sentence)) }
                            (details(finding, now_ms))
                        }
                    }
                }
            }
        }
        @for note in &page.notes { p.note { (visible(note)) } }
        @if !page.facts.is_empty() {
            dl.facts {
                @for (name, cell) in &page.facts {
                    div { dt { (name) } dd { (value(cell, now_ms)) } }
                }
            }
        }
        @if let Some(data) = &page.data {
            section.card {
                h2 { "Data" }
                pre { @for line in data.lines() { (visible(&line.replace('\t', "    "))) "\n" } }
            }
        }
        @for one in &page.tables { (table(one, now_ms)) }
    }
}

fn details(finding: &Finding, now_ms: i64) -> Markup {
    let since = finding.since_ms.map(|ms| ("Since ", ms));
    let since = since.or(finding
        .noticed_ms
        .map(|ms| ("First seen on this page at ", ms)));
    html! {
        @if let Some(why) = &finding.why { p.why { (visible(why)) } }
        p.details {
            @if let Some((words, ms)) = since {
                span { (words) (clock(ms, now_ms)) ", " (age(ms, now_ms)) }
            }
            @if let Some(command) = &finding.command { code { (visible(command)) } }
            @if let Some(href) = &finding.href { a href=(href) { "Details" } }
        }
    }
}

fn table(table: &Table, now_ms: i64) -> Markup {
    let cells = |column: usize| table.rows.iter().filter_map(move |row| row.get(column));
    // A column without any value is left out.
    let is_shown = |column: &usize| cells(*column).any(|cell| !matches!(cell, Cell::Unknown));
    let class = |column: usize| {
        let is_number = |cell: &Cell| matches!(cell, Cell::Number(_) | Cell::Bytes(_));
        let is_sentence = |cell: &Cell| matches!(cell, Cell::Text(text) if text.len() > 40);
        let is_wide = |cell: &Cell| match cell {
            Cell::Text(text) | Cell::Code(text) | Cell::Link(text, _) => text.len() > 10,
            Cell::State(_, word) => word.len() > 10,
            _ => matches!(cell, Cell::Time(_) | Cell::Disk { .. } | Cell::Replicas(_)),
        };
        if cells(column).any(is_number) {
            Some("number")
        } else if cells(column).any(is_sentence) {
            Some("long")
        } else {
            cells(column).any(is_wide).then_some("wide")
        }
    };
    let columns = (0..table.columns.len()).filter(is_shown);
    let columns: Vec<_> = columns.map(|column| (column, class(column))).collect();
    let number = |count: usize| grouped(i64::try_from(count).unwrap_or(i64::MAX));
    html! {
        section.card id=(table.id) {
            table {
                caption { (table.title) " " span.count { (number(table.total)) } }
                thead { tr {
                    @for (column, class) in &columns {
                        th scope="col" class=[class] { (table.columns[*column]) }
                    }
                } }
                tbody {
                    @for row in &table.rows {
                        tr {
                            @for (column, class) in &columns {
                                td class=[class] data-label=(table.columns[*column]) {
                                    (value(row.get(*column).unwrap_or(&Cell::Unknown), now_ms))
                                }
                            }
                        }
                    }
                }
            }
            @if !table.links.is_empty() {
                p.pager {
                    span {
                        (number(table.skipped + 1)) " to " (number(table.skipped + table.rows.len()))
                        " of " (number(table.total))
                    }
                    @for (text, href) in &table.links { a href=(href) { (text) } }
                }
            }
        }
    }
}

fn value(cell: &Cell, now_ms: i64) -> Markup {
    match cell {
        Cell::Unknown => html! { span.unknown { "–" } },
        Cell::Text(text) => html! { (visible(text)) },
        Cell::Code(text) => html! { code { (visible(text)) } },
        Cell::Number(number) => html! { (grouped(*number)) },
        Cell::Bytes(bytes) => html! { (size(*bytes)) },
        Cell::Time(ms) => html! {
            span.time { (clock(*ms, now_ms)) " " small { (age(*ms, now_ms)) } }
        },
        Cell::Link(text, href) => html! {
            a href=(href) { @if text.is_empty() { "(empty)" } @else { (visible(text)) } }
        },
        Cell::State(level, word) => html! { span class={ "state " (level.name()) } { (word) } },
        Cell::Replicas(replicas) => html! {
            @for (id, is_in_sync) in replicas {
                a.replica.behind[!is_in_sync] href={ "?broker=" (id) } {
                    (id) @if !is_in_sync { " out" }
                }
                " "
            }
        },
        Cell::Disk { free, total } => html! {
            span.disk {
                meter value=(total.saturating_sub(*free)) max=(total) high=(total - total / 10) optimum="0"
                    aria-label="used" {}
                (size(*free)) " free"
            }
        },
    }
}
