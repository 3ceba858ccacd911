//! A page as HTML. maud escapes all text, and `visible` shows the characters that have no glyph.

use maud::{DOCTYPE, Html, html};
use proto::escape;
use proto_runtime::format::local_time::LocalTime;
use proto_runtime::format::text::{
    format_age, format_clock, format_count, format_size, format_thousands,
};
use proto_status::cluster::outage::group_by_cause;
use proto_status::findings::{Finding, Level};

use super::chart::render_charts;
use super::query::Sort;
use super::records::render_records;
use super::table::field_name;
use super::{Branch, Cell, Page, Query, Site, Subject, Table};

/// Seconds between reloads in a browser without JavaScript.
const RELOAD_SECONDS: u32 = 10;

pub(super) fn render_page(site: &Site, query: &Query, page: &Page, now_ms: i64) -> String {
    let level = page.verdict().map_or(Level::Neutral, |(level, _)| level);
    let title = match page.title.as_str() {
        "" => level_label(level).to_owned(),
        title => escape::line(title).into_owned(),
    };
    let href = |is_paused| {
        let query = query.clone();
        Query { is_paused, ..query }.href()
    };
    let here = href(false);
    let has_records = matches!(query.subject, Subject::Records(_));

    // Records would move while they are read, and each reload would read the logs.
    let can_update = !has_records || query.records.is_live;
    let service = &site.address.service;
    let markup = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (title) " · " (service) " " (site.server) }
                link rel="stylesheet" href="status.css";
                link rel="icon" href={ "status.svg?" (level.name()) };
                @if can_update && !query.is_paused {
                    script src="status.js" defer {}
                    noscript { meta http-equiv="refresh" content=(RELOAD_SECONDS); }
                }
            }
            body {
                header {
                    a.brand href="?" {
                        strong { (service) }
                        span { (site.server) " on " (escape::line(&site.host)) }
                    }
                    nav {
                        @for (text, href) in site.menu {
                            a href=(href) aria-current=[(*href == here).then_some("page")] { (text) }
                        }
                        @if let Some((service, href)) = site.neighbour_link(query, &Subject::Overview) {
                            a.neighbour href=(href) { (service) }
                        }
                    }
                    @if !has_records { (render_search(query)) }
                }
                p id="stale" role="alert" hidden {}
                main { (render_content(query, page, now_ms)) }
                footer {
                    span id="time" { "As of " (format_clock(now_ms, now_ms)) " " (LocalTime::from_millis(now_ms).zone) }
                    @if can_update {
                        a href=(href(!query.is_paused)) {
                            @if query.is_paused { "Resume updates" } @else { "Pause updates" }
                        }
                    }
                    a href={ "status.json" (here) } { "JSON" }
                }
            }
        }
    };
    markup.into_string()
}

/// The form is outside of `main`, so that an update keeps the typed text.
fn render_search(query: &Query) -> Html {
    let hint = match query.subject {
        Subject::Znode(_) => "Search below this znode",
        _ => "Search this page",
    };
    let table = if query.subject == Subject::Overview { query.table.as_deref() } else { None };
    html! {
        form role="search" {
            @for (name, value) in query.subject.parameter().into_iter().chain(table.map(|id| ("table", id))) {
                input type="hidden" name=(name) value=(escape::line(value));
            }
            input type="search" name="search" placeholder=(hint) aria-label=(hint)
                value=(escape::line(query.search.as_deref().unwrap_or_default()));
        }
    }
}

fn render_branch(branch: &Branch) -> Html {
    let more = branch.child_count.unwrap_or(0).saturating_sub(branch.children.len());
    let is_open = !branch.children.is_empty();
    html! {
        li.open[is_open].closed[!is_open && more > 0] {
            a href=(branch.href) aria-current=[branch.is_current.then_some("page")] { (escape::line(&branch.name)) }
            @if !is_open && more > 0 { " " small { (format_thousands(more as i64)) } }
            @if is_open {
                ul {
                    @for child in &branch.children { (render_branch(child)) }
                    @if more > 0 { li { a href=(branch.href) { small { "and " (format_thousands(more as i64)) " more" } } } }
                }
            }
        }
    }
}

fn level_label(level: Level) -> &'static str {
    match level {
        Level::Neutral => "Status",
        Level::Ok | Level::Note => "Healthy",
        Level::Warning => "Warning",
        Level::Error => "Error",
    }
}

/// The icon of the browser's tab, in the colour of the level with this name.
pub(super) fn favicon(level: &str) -> String {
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

fn render_content(query: &Query, page: &Page, now_ms: i64) -> Html {
    let (events, events_table) = &page.marks;
    // Further findings would push the requested rows off a phone's screen.
    let is_selection =
        query.subject == Subject::Overview && (query.search.is_some() || query.table.is_some());
    html! {
        @if !page.title.is_empty() {
            div.title {
                @if !page.parents.is_empty() {
                    nav aria-label="Parents" {
                        @for (text, href) in &page.parents { a href=(href) { (escape::line(text)) } }
                    }
                }
                h1 { (escape::line(&page.title)) }
                @if !page.tabs.is_empty() {
                    p.tabs {
                        @for (text, href) in &page.tabs {
                            a href=(href) aria-current=[(*href == query.subject.href()).then_some("page")] { (text) }
                        }
                    }
                }
            }
        }
        @if let Some(root) = &page.tree { nav.card id="tree" aria-label="Znodes" { ul { (render_branch(root)) } } }
        @let groups = group_by_cause(&page.findings);
        @if let Some((level, sentence)) = page.verdict() {
            section id="verdict" class=(level.name()) {
                span.label { (level_label(level)) }
                @if page.title.is_empty() {
                    h1.sentence { (escape::line(sentence)) }
                } @else {
                    p.sentence { (escape::line(sentence)) }
                }
                @if let Some(worst) = groups.first() { (render_group(worst, now_ms)) }
            }
        }
        @if groups.len() > 1 && is_selection {
            a href="?" { (format_count(groups.len() - 1, "further finding")) }
        } @else if groups.len() > 1 {
            ul.findings {
                @for group in &groups[1..] {
                    @let finding = group[0];
                    li {
                        span class={ "state " (finding.level.name()) } { (level_label(finding.level)) }
                        div {
                            p.sentence { (escape::line(finding.headline())) }
                            (render_group(group, now_ms))
                        }
                    }
                }
            }
        }
        @for note in &page.notes { p.note { (escape::line(note)) } }
        @if !page.facts.is_empty() {
            dl.facts {
                @for (name, cell) in &page.facts {
                    div { dt { (name) } dd { (render_cell(cell, now_ms)) } }
                }
            }
        }
        @if !page.charts.is_empty() {
            (render_charts(&page.charts, events, &format!("#{events_table}"), now_ms))
        }
        @if let Some(note) = &page.chart_note { small { (escape::line(note)) } }
        @if let Some(listing) = &page.records { (render_records(query, listing, now_ms)) }
        @if let Some(data) = &page.data {
            section.card {
                h2 { "Data" }
                pre { @for line in data.lines() { (escape::line(&line.replace('\t', "    "))) "\n" } }
            }
        }
        @for one in &page.tables { (render_table(query, one, now_ms)) }
    }
}

fn render_details(finding: &Finding, now_ms: i64) -> Html {
    let since = finding.since_ms.map(|ms| ("Since ", ms));
    let since = since.or(finding.noticed_ms.map(|ms| ("First seen on this page at ", ms)));
    html! {
        @if let Some(why) = &finding.why { p.why { (escape::line(why)) } }
        p.details {
            @if let Some((words, ms)) = since {
                span { (words) (format_clock(ms, now_ms)) ", " (format_age(ms, now_ms)) }
            }
            @if !finding.command.is_empty() { code { (escape::line(&finding.command)) } }
            @if let Some(href) = &finding.href { a href=(href) { "Details" } }
        }
    }
}

/// The part below a headline: the details of one finding, or all findings that have that cause.
fn render_group(group: &[&Finding], now_ms: i64) -> Html {
    html! {
        @for finding in group {
            @if finding.cause.is_some() { p.effect { (escape::line(&finding.sentence)) } }
            (render_details(finding, now_ms))
        }
    }
}

/// The head of a column: a link that sorts by it, or reverses the order. Numbers begin with the largest.
fn render_heading(query: &Query, table: &Table, name: &str, class: Option<&str>) -> Html {
    let mut sorted = query.for_table(table.id, 1);
    let field = field_name(name);
    let current = sorted.sort.take().filter(|sort| sort.field == field);
    let current = current.map(|sort| sort.is_descending);
    sorted.sort = Some(Sort {
        field,
        is_descending: current.map_or(class == Some("number"), |is_descending| !is_descending),
    });

    let order = current.map(|is_descending| if is_descending { "descending" } else { "ascending" });
    html! {
        th scope="col" class=[class] aria-sort=[order] {
            @if table.total > 1 { a href={ (sorted.href()) "#" (table.id) } { (name) } } @else { (name) }
        }
    }
}

fn render_table(query: &Query, table: &Table, now_ms: i64) -> Html {
    let cells = |column: usize| table.rows.iter().filter_map(move |row| row.get(column));
    // A column without any value is left out.
    let is_shown = |column: &usize| cells(*column).any(|cell| !matches!(cell, Cell::Unknown));
    let class = |column: usize| {
        let is_number = |cell: &Cell| matches!(cell, Cell::Number(_) | Cell::Bytes(_));
        let is_sentence = |cell: &Cell| matches!(cell, Cell::Text(text) if text.len() > 40);
        let is_wide = |cell: &Cell| match cell {
            Cell::Text(text) | Cell::Code(text) | Cell::Link(text, _) => text.len() > 10,
            Cell::State(_, word) | Cell::LabelledState { label: word, .. } => word.len() > 10,
            Cell::Names(names) => names.iter().any(|name| name.len() > 10),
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
    let number = |count: usize| format_thousands(i64::try_from(count).unwrap_or(i64::MAX));
    html! {
        section.card id=(table.id) {
            table {
                caption { (table.title) " " span.count { (number(table.total + table.folded)) } }
                thead { tr {
                    @for (column, class) in &columns {
                        (render_heading(query, table, table.columns[*column], *class))
                    }
                } }
                tbody {
                    @for row in &table.rows {
                        tr {
                            @for (column, class) in &columns {
                                td class=[class] data-label=(table.columns[*column]) {
                                    (render_cell(row.get(*column).unwrap_or(&Cell::Unknown), now_ms))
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

fn render_cell(cell: &Cell, now_ms: i64) -> Html {
    match cell {
        Cell::Unknown => html! { span.unknown { "–" } },
        Cell::Text(text) => html! { (escape::line(text)) },
        Cell::Code(text) => html! { code { (escape::line(text)) } },
        Cell::Names(names) if names.is_empty() => render_cell(&Cell::Unknown, now_ms),
        Cell::Names(names) => {
            html! { ul.names { @for name in names { li { (escape::line(name)) } } } }
        }
        Cell::Number(number) => html! { (format_thousands(*number)) },
        Cell::Bytes(bytes) => html! { (format_size(*bytes)) },
        Cell::Time(ms) => html! {
            span.time { (format_clock(*ms, now_ms)) " " small { (format_age(*ms, now_ms)) } }
        },
        Cell::Link(text, href) => html! {
            a href=(href) { @if text.is_empty() { "(empty)" } @else { (escape::line(text)) } }
        },
        Cell::State(level, word) | Cell::LabelledState { level, label: word, .. } => {
            html! { span class={ "state " (level.name()) } { (word) } }
        }
        Cell::Replicas(replicas) => html! {
            @for (id, is_in_sync) in replicas {
                a.replica.behind[!is_in_sync] href={ "?broker=" (id) } {
                    (id) @if !is_in_sync { " out" }
                }
                " "
            }
        },
        Cell::Total { own, internal } => html! {
            (render_cell(&Cell::count(*own), now_ms))
            @if *internal > 0 { " " small { "+ " (internal) " internal" } }
        },
        Cell::Disk { free, total } => html! {
            span.disk {
                meter value=(total.saturating_sub(*free)) max=(total) high=(total - total / 10) optimum="0"
                    aria-label="used" {}
                (format_size(*free)) " free"
            }
        },
    }
}
