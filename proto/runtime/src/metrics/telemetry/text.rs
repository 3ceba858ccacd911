//! Prometheus' text format 0.0.4, spelled as Java's client library spells it (`3.0`, a comma after
//! the last label).

use std::fmt::Write;

use proto::escape::is_unprintable;

use super::family::{LabelPair, Metric, MetricFamily, MetricType};

/// Appends families in the text format.
pub fn write_text(families: &[MetricFamily], out: &mut String) {
    for family in families {
        let name = family.name.as_deref().unwrap_or_default();
        write_header(name, family.help.as_deref().unwrap_or_default(), family.r#type(), out);
        for metric in &family.metric {
            write_metric(name, metric, out);
        }
    }
}

/// Appends the two comments that begin a family.
pub fn write_header(name: &str, help: &str, kind: MetricType, out: &mut String) {
    out.extend(["# HELP ", name, " "]);
    escape(help, false, out);
    let kind = match kind {
        MetricType::Counter => "counter",
        MetricType::Gauge => "gauge",
        MetricType::Summary => "summary",
        MetricType::Untyped => "untyped",
        MetricType::Histogram => "histogram",
    };
    out.extend(["\n# TYPE ", name, " ", kind, "\n"]);
}

/// Appends a label and a comma.
pub fn write_label(name: &str, value: &str, out: &mut String) {
    out.extend([name, "=\""]);
    escape(value, true, out);
    out.push_str("\",");
}

fn write_metric(name: &str, metric: &Metric, out: &mut String) {
    let single = metric
        .counter
        .as_ref()
        .map(|counter| counter.value)
        .or_else(|| metric.gauge.as_ref().map(|gauge| gauge.value))
        .or_else(|| metric.untyped.as_ref().map(|untyped| untyped.value));
    if let Some(value) = single {
        write_sample(name, "", &metric.label, None, value.unwrap_or_default(), out);
    }

    if let Some(summary) = &metric.summary {
        for quantile in &summary.quantile {
            let rank = format_number(quantile.quantile.unwrap_or_default());
            let extra = Some(("quantile", rank.as_str()));
            let value = quantile.value.unwrap_or_default();
            write_sample(name, "", &metric.label, extra, value, out);
        }
        let count = summary.sample_count;
        let sum = summary.sample_sum;
        write_totals(name, metric, count, sum, out);
    }

    if let Some(histogram) = &metric.histogram {
        for bucket in &histogram.bucket {
            let bound = format_number(bucket.upper_bound.unwrap_or(f64::INFINITY));
            let extra = Some(("le", bound.as_str()));
            let count = count_as_f64(bucket.cumulative_count);
            write_sample(name, "_bucket", &metric.label, extra, count, out);
        }
        let count = histogram.sample_count;
        let sum = histogram.sample_sum;
        write_totals(name, metric, count, sum, out);
    }
}

fn write_totals(
    name: &str,
    metric: &Metric,
    count: Option<u64>,
    sum: Option<f64>,
    out: &mut String,
) {
    if count.is_some() {
        write_sample(name, "_count", &metric.label, None, count_as_f64(count), out);
    }
    if let Some(sum) = sum {
        write_sample(name, "_sum", &metric.label, None, sum, out);
    }
}

/// A count as Prometheus keeps all values; exact up to 2^53.
#[allow(clippy::cast_precision_loss, reason = "the format knows only doubles")]
fn count_as_f64(count: Option<u64>) -> f64 {
    count.unwrap_or_default() as f64
}

fn write_sample(
    name: &str,
    suffix: &str,
    labels: &[LabelPair],
    extra: Option<(&str, &str)>,
    value: f64,
    out: &mut String,
) {
    out.push_str(name);
    out.push_str(suffix);
    let own = labels.iter().map(|label| {
        let name = label.name.as_deref().unwrap_or_default();
        (name, label.value.as_deref().unwrap_or_default())
    });

    let mut first = true;
    for (name, value) in own.chain(extra) {
        out.push_str(if first { "{" } else { "" });
        first = false;
        write_label(name, value, out);
    }

    out.push_str(if first { " " } else { "} " });
    write_number(value, out);
    out.push('\n');
}

/// Appends the value of a sample.
pub fn write_number(value: f64, out: &mut String) {
    if value.is_infinite() {
        out.push_str(if value > 0.0 { "+Inf" } else { "-Inf" });
    } else {
        // Writing into a String cannot fail.
        let _ = write!(out, "{value:?}");
    }
}

fn format_number(value: f64) -> String {
    let mut text = String::new();
    write_number(value, &mut text);
    text
}

fn escape(text: &str, quotes: bool, out: &mut String) {
    for c in text.chars() {
        match c {
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '"' if quotes => out.push_str("\\\""),
            // The format has no escape for these, so the value has the text of one.
            c if is_unprintable(c) => {
                out.push('\\');
                out.extend(c.escape_unicode());
            }
            c => out.push(c),
        }
    }
}
