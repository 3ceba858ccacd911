//! The topics that `--topic` selects. For Java it is always a pattern, so that a deletion of `orders.eu` takes `orders-eu` too.
//! Here a change takes a legal name as it stands, and tells the user what a pattern takes.

use broker_common::names::is_internal;
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::options::TopicFilter;
use kafka_record_tools::shared::selection::Selection;

use super::options::Options;
use super::report_error;

/// Returns those of all topics that the options name, sorted.
pub(super) fn select_topics(
    options: &Options,
    mut all: Vec<String>,
) -> Result<Vec<String>, Failure> {
    all.sort();
    all.retain(|name| !(options.exclude_internal && is_internal(name)));
    let Some(text) = options.topic.as_deref() else { return Ok(all) };
    if !is_change(options) {
        let filter = TopicFilter::new(text)?;
        all.retain(|name| filter.allows(name));
        if options.describe && !options.if_exists && !all.is_empty() {
            for name in Selection::parse(text)?.names() {
                let part = TopicFilter::new(name)?;
                if !is_internal(name) && !all.iter().any(|found| part.allows(found)) {
                    report_error(&format_missing(options, name));
                }
            }
        }
        return Ok(all);
    }

    let selection = Selection::parse(text)?;
    all.retain(|name| selection.allows(name));
    if all.is_empty() {
        return Ok(all);
    }

    if selection.has_pattern() {
        eprintln!("The pattern '{text}' takes these topics: {}", all.join(", "));
    }
    for name in selection.names() {
        if !options.if_exists && !all.iter().any(|found| found == name) {
            report_error(&format_missing(options, name));
        }
    }
    Ok(all)
}

/// An error when a topic was named, none was found, and that is not allowed.
pub(super) fn ensure_found(options: &Options, found: &[String]) -> Result<(), Failure> {
    let named = options.topic.as_deref().filter(|name| !name.is_empty() || is_change(options));
    match named {
        Some(name) if found.is_empty() && !options.if_exists => {
            Err(Failure(format_missing(options, name)))
        }
        _ => Ok(()),
    }
}

fn is_change(options: &Options) -> bool {
    options.delete || options.alter
}

fn format_missing(options: &Options, name: &str) -> String {
    // 3.9 shows the name in the wrapping that it has in Java, 2.7 as it is.
    match options.zookeeper {
        Some(_) => format!("Topic '{name}' does not exist as expected"),
        None => format!("Topic 'Optional[{name}]' does not exist as expected"),
    }
}
