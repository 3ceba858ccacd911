//! The records of a topic as HTML and as JSON.

use maud::{Html, html};
use proto::escape;
use proto_runtime::format::local_time::LocalTime;
use proto_runtime::format::text::{format_clock, format_size, format_thousands};
use serde_json::{Value, json};

use super::{Field, Format, Listing, Record, Selection};
use crate::query::Query;

/// The link to other records of a partition, with the format and the search of this page.
fn href(query: &Query, partition: impl ToString, select: impl FnOnce(&mut Selection)) -> String {
    let mut records = Selection {
        partition: partition.to_string(),
        format: query.records.format,
        ..Selection::default()
    };
    select(&mut records);
    let search = if records.is_single { None } else { query.search.clone() };
    let query = Query { records, search, ..query.clone() };
    query.href()
}

/// The format of the values. A list for programs has them as they are.
fn value_format(query: &Query) -> Format {
    match query.records.format {
        Format::Auto if query.records.is_single || !query.is_json => Format::Json,
        format => format,
    }
}

pub(crate) fn render_records(query: &Query, listing: &Listing, now_ms: i64) -> Html {
    let selection = &query.records;
    let zone = LocalTime::from_millis(now_ms).zone;
    html! {
        form.card id="selection" {
            @if let Some((name, topic)) = query.subject.parameter() {
                input type="hidden" name=(name) value=(topic);
            }
            label { "Partition"
                input name="partition" type="number" min="0" max=(listing.partitions.saturating_sub(1))
                    placeholder="all" value=(escape::line(&selection.partition));
            }
            label { "From offset"
                input name="offset" inputmode="numeric" placeholder="newest" value=(escape::line(&selection.offset));
            }
            label { "From time (" (zone) ")"
                input name="time" placeholder="13:08" value=(escape::line(&selection.time));
            }
            label { "Contains"
                input name="search" type="search" value=(escape::line(query.search.as_deref().unwrap_or_default()));
            }
            label { "Format"
                select name="format" {
                    @for format in Format::ALL {
                        option selected[format == selection.format] { (format.name()) }
                    }
                }
            }
            button { "Show" }
            button.other name="count" value="1" { "Count" }
        }
        @if selection.is_count {
            small { "The count includes tombstones. It leaves out the records of aborted and undecided transactions." }
        } @else {
            (render_list(query, listing, now_ms))
        }
    }
}

fn render_list(query: &Query, listing: &Listing, now_ms: i64) -> Html {
    let selection = &query.records;
    let partition = selection.partition.parse().unwrap_or(0);
    let cursor = listing.cursor.format();
    let is_live = selection.is_live && !query.is_paused;
    let resumed = Query { is_paused: false, ..query.clone() };
    html! {
        section.card.list[!selection.is_single] id="records" {
            h2 {
                "Records " span.count { (listing.records.len()) }
                @if is_live { " " span.state.ok { "live" } }
                @if !selection.is_single {
                    a href=(href(&resumed, &selection.partition, |next| next.is_live = !is_live)) {
                        @if is_live { "Stop following" } @else { "Follow new records" }
                    }
                }
            }
            @for record in &listing.records { (render_record(query, record, now_ms)) }
            @if listing.older.is_some() || listing.newer.is_some() || cursor.is_some() {
                p.pager {
                    @if let Some(cursor) = cursor {
                        a href=(href(query, "", |next| next.cursor = cursor)) { "Older" }
                    }
                    @if let Some(offset) = listing.older {
                        a href=(href(query, partition, |next| next.before = offset.to_string())) { "Older" }
                    }
                    @if let Some(offset) = listing.newer {
                        a href=(href(query, partition, |next| next.offset = offset.to_string())) { "Newer" }
                    }
                }
            }
        }
    }
}

fn render_record(query: &Query, record: &Record, now_ms: i64) -> Html {
    let single = href(query, record.partition, |next| {
        next.offset = record.offset.to_string();
        next.is_single = true;
    });
    let format = query.records.format;
    let is_cut = record.value.as_ref().is_some_and(|value| value.cut_bytes() > 0);
    let more_headers = record.header_count - record.headers.len();

    html! {
        article {
            p.place {
                a href=(single) { "offset " (format_thousands(record.offset)) }
                a href=(href(query, record.partition, |_| {})) { "partition " (record.partition) }
                @if record.timestamp >= 0 {
                    span { (format_clock(record.timestamp, now_ms)) (format!(".{:03}", record.timestamp % 1000)) }
                }
                @if let Some(value) = &record.value { span { (format_size(value.size as u64)) } }
                @if let Some(state) = record.transaction { span.state.warning { (state) } }
            }
            dl {
                @if record.key.is_some() { dt { "Key" } dd.key { (render_field(record.key.as_ref(), format)) } }
                @for (name, value) in &record.headers {
                    dt { "Header" }
                    dd.header { (render_field(Some(name), Format::Auto)) ": " (render_field(value.as_ref(), format)) }
                }
                @if more_headers > 0 { dt { "Header" } dd { small { "and " (more_headers) " more" } } }
                dt { "Value" }
                dd.value {
                    (render_field(record.value.as_ref(), value_format(query)))
                    @if is_cut && !query.records.is_single { small { " · " a href=(single) { "Open the record" } } }
                }
            }
        }
    }
}

fn render_field(field: Option<&Field>, format: Format) -> Html {
    let Some(field) = field else {
        return html! { small { "null" } };
    };
    let (text, format) = field.format(format);
    html! {
        @if field.size == 0 { small { "empty" } }
        code class=(format.name()) { (escape::line_except(&text, &['\n', '\t'])) }
        @if field.cut_bytes() > 0 { small { " … and " (format_size(field.cut_bytes() as u64)) " more" } }
    }
}

pub(crate) fn records_json(query: &Query, listing: &Listing) -> Value {
    let field = |field: Option<&Field>, format| {
        field.map_or(Value::Null, |field| {
            let (text, format) = field.format(format);
            json!({ "text": text, "format": format.name(), "size": field.size, "cut": field.cut_bytes() })
        })
    };

    let format = query.records.format;
    let record = |record: &Record| {
        let headers = record.headers.iter().map(|(name, value)| {
            json!({ "name": name.format(Format::Text).0, "value": field(value.as_ref(), format) })
        });
        json!({
            "partition": record.partition,
            "offset": record.offset,
            "time_ms": Some(record.timestamp).filter(|ms| *ms >= 0),
            "transaction": record.transaction,
            "key": field(record.key.as_ref(), format),
            "headers": Value::Array(headers.collect()),
            "value": field(record.value.as_ref(), value_format(query)),
        })
    };
    listing.records.iter().map(record).collect()
}
