//! Curves as inline SVG, with marks for events. The labels are HTML, so they keep their size at any width.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use maud::{Html, html};
use proto::escape;
use proto_runtime::format::local_time::LocalTime;
use proto_runtime::format::text::{format_clock, format_size, format_thousands, shorten};
use proto_status::history::{Entry, Kind};

use super::curves::{MAX_STEPS, STEP_MS};

/// Lines of one chart. Each has a colour in the style sheet.
pub const MAX_LINES: usize = 6;
/// The spans of the time axis, in steps. A chart has the shortest that holds all values.
const SPANS: [usize; 4] = [30, 90, 180, MAX_STEPS as usize];
/// Size of the drawing, in its own units.
const WIDTH: f32 = 360.0;
const HEIGHT: f32 = 100.0;
/// Events that are closer than this share a mark.
const MARK_WIDTH: f32 = 6.0;
/// Events that the text of one mark lists.
const MAX_MARK_EVENTS: usize = 4;
const MAX_EVENT_CHARS: usize = 200;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    Count,
    Bytes,
    Milliseconds,
}

#[derive(Debug, Clone)]
pub struct Chart {
    pub title: &'static str,
    pub unit: Unit,
    /// names with their values, oldest first; the last value is the current one
    pub lines: Vec<(String, Vec<Option<f32>>)>,
}

impl Unit {
    fn format(self, value: f32) -> String {
        let number = || match value {
            ..0.005 => "0".to_owned(),
            100.0.. => format_thousands(value.round() as i64),
            _ => {
                let digits = if value < 1.0 { 2 } else { 1 };
                let text = format!("{value:.digits$}");
                text.trim_end_matches('0').trim_end_matches('.').to_owned()
            }
        };

        match self {
            Self::Count => number(),
            Self::Bytes => format_size(value as u64),
            Self::Milliseconds => format!("{} ms", number()),
        }
    }

    /// The end of the vertical axis: a round number that is at least `peak`.
    fn axis_end(self, peak: f32) -> f32 {
        let least = match self {
            Self::Count => 1.0,
            // The tick in the middle has to be a whole number of bytes.
            Self::Bytes => 10.0,
            Self::Milliseconds => 0.1,
        };
        let peak = peak.max(least);
        let scale = match self {
            Self::Bytes => 1024f32.powf((peak.log2() / 10.0).floor()),
            _ => 1.0,
        };
        let power = scale * 10f32.powf((peak / scale).log10().floor());
        let ends = [1.0, 2.0, 3.0, 5.0, 10.0].map(|factor| factor * power);
        ends.into_iter().find(|end| *end >= peak).unwrap_or(peak)
    }
}

/// The attribute `d` of a line. A value without neighbours is a dot.
fn path(values: &[Option<f32>], span: usize, top: f32) -> String {
    let mut path = String::new();
    let mut is_drawing = false;
    for (age, value) in values.iter().rev().take(span).enumerate() {
        if let Some(value) = value {
            let x = WIDTH - age as f32 * WIDTH / span as f32;
            let y = HEIGHT - (value / top).clamp(0.0, 1.0) * HEIGHT;
            let _ = if is_drawing {
                write!(path, "L{x:.0} {y:.1}")
            } else {
                write!(path, "M{x:.0} {y:.1}h0")
            };
        }
        is_drawing = value.is_some();
    }
    path
}

/// The position and the text of each mark.
fn marks(events: &[Entry], span_ms: i64, now_ms: i64) -> Vec<(f32, String)> {
    let mut by_place: BTreeMap<i64, Vec<&Entry>> = BTreeMap::new();
    let x =
        |entry: &Entry| WIDTH - now_ms.saturating_sub(entry.at_ms) as f32 * WIDTH / span_ms as f32;
    // Each segment that retention deletes is an event.
    for entry in events.iter().filter(|entry| entry.kind != Kind::Retention) {
        if (0.0..=WIDTH).contains(&x(entry)) {
            let place = (x(entry) / MARK_WIDTH) as i64;
            by_place.entry(place).or_default().push(entry);
        }
    }

    let mark = |entries: Vec<&Entry>| {
        let line = |entry: &&Entry| {
            let text = shorten(&entry.sentence, MAX_EVENT_CHARS);
            format!("{} {text}", format_clock(entry.at_ms, now_ms))
        };
        let mut lines: Vec<String> = entries.iter().take(MAX_MARK_EVENTS).map(line).collect();
        if entries.len() > lines.len() {
            lines.push(format!("and {} more", entries.len() - lines.len()));
        }
        (x(entries[0]), lines.join("\n"))
    };
    by_place.into_values().map(mark).collect()
}

/// `events_href` is the link of each mark.
pub(super) fn render_charts(
    charts: &[Chart],
    events: &[Entry],
    events_href: &str,
    now_ms: i64,
) -> Html {
    let lines = charts.iter().flat_map(|chart| &chart.lines);
    let steps = lines.map(|(_, values)| values.len()).max().unwrap_or(0);
    let span = SPANS.into_iter().find(|span| *span >= steps);
    let span = span.unwrap_or(MAX_STEPS as usize);
    let span_ms = span as i64 * STEP_MS as i64;
    let marks = marks(events, span_ms, now_ms);
    let clock = |ms| {
        let time = LocalTime::from_millis(ms);
        format!("{:02}:{:02}", time.hour, time.minute)
    };

    html! {
        section id="curves" {
            @for chart in charts {
                @let lines = &chart.lines[..chart.lines.len().min(MAX_LINES)];
                @let values = lines.iter().flat_map(|(_, values)| values.iter().flatten());
                @let top = chart.unit.axis_end(values.copied().fold(0.0, f32::max));
                figure.card {
                    figcaption { (chart.title) }
                    p.scale { @for value in [top, top / 2.0, 0.0] { small { (chart.unit.format(value)) } } }
                    svg viewBox={ "0 0 " (WIDTH) " " (HEIGHT) } preserveAspectRatio="none" role="img" aria-label=(chart.title) {
                        path.grid d={ "M0 0H" (WIDTH) "M0 " (HEIGHT / 2.0) "H" (WIDTH) "M0 " (HEIGHT) "H" (WIDTH) } {}
                        @for (x, text) in &marks {
                            a.mark href=(events_href) {
                                title { (text) }
                                path.target d=(format!("M{x:.0} 0V{HEIGHT}")) {}
                                path d=(format!("M{x:.0} 0V{HEIGHT}")) {}
                            }
                        }
                        @for (number, (_, values)) in lines.iter().enumerate().rev() {
                            path class={ "curve c" (number) } d=(path(values, span, top)) {}
                        }
                    }
                    p.axis {
                        small { (clock(now_ms - span_ms)) }
                        small { (clock(now_ms - span_ms / 2)) }
                        small { (clock(now_ms)) }
                    }
                    ul.legend {
                        @for (number, (name, values)) in lines.iter().enumerate() {
                            // The current step may have no value yet.
                            @let current = values.iter().rev().take(2).flatten().next();
                            li class={ "c" (number) } {
                                (escape::line(name)) " "
                                b { (current.map_or_else(|| "–".to_owned(), |value| chart.unit.format(*value))) }
                            }
                        }
                        @if !marks.is_empty() { li.mark { a href=(events_href) { "events" } } }
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn value_axis_is_labelled() {
        let lines = vec![("broker 1".to_owned(), vec![Some(6.3)])];
        let html = render_charts(&[Chart { title: "Load", unit: Unit::Count, lines }], &[], "", 0)
            .into_string();
        assert!(
            html.contains("<small>10</small><small>5</small><small>0</small>")
                && html.contains("<b>6.3</b>"),
            "{html}"
        );
    }

    #[test]
    fn axis_ends_at_a_round_number() {
        let end = |unit: Unit, peak| unit.format(unit.axis_end(peak));
        assert_eq!(end(Unit::Count, 0.0), "1");
        assert_eq!(end(Unit::Count, 1234.0), "2,000");
        assert_eq!(end(Unit::Count, 7.0), "10");
        assert_eq!(end(Unit::Bytes, 28.4 * 1024.0 * 1024.0), "30 MiB");
        assert_eq!(end(Unit::Milliseconds, 0.42), "0.5 ms");
    }

    #[test]
    fn axis_of_few_bytes_has_whole_ticks() {
        for peak in [0.0, 0.4, 2.5, 4.0] {
            let lines = vec![("broker 1".to_owned(), vec![Some(peak)])];
            let chart = Chart { title: "In", unit: Unit::Bytes, lines };
            let html = render_charts(&[chart], &[], "", 0).into_string();
            assert!(html.contains("<small>10 B</small><small>5 B</small><small>0 B<"), "{html}");
        }
    }

    #[test]
    fn gap_interrupts_the_line() {
        let values = [Some(1.0), None, Some(0.0), Some(2.0)];
        assert_eq!(path(&values, 4, 2.0), "M360 0.0h0L270 100.0M90 50.0h0");
    }

    #[test]
    fn close_events_share_a_mark_and_old_ones_have_none() {
        let entry = |at_ms| Entry::new(at_ms, "broker 1", Kind::Leader, "Moved.");
        let marks = marks(&[entry(5), entry(820_100), entry(820_200)], 360_000, 1_000_000);
        assert_eq!(marks.len(), 1);
        assert_eq!((marks[0].0.round(), marks[0].1.lines().count()), (180.0, 2));
    }
}
