//! The headlines as a bar chart in SVG. Each row has a scale of its own.

use std::fmt::Write as _;

use crate::program::Program;
use crate::report::{Report, Row, rounded};
use crate::summary::{HEADLINES, Headline};

const BARS: [(Program, &str); 2] = [(Program::Ours, "#0072b2"), (Program::Apache, "#8c8c8c")];

/// Sizes in pixels.
const WIDTH: usize = 820;
const BARS_AT: usize = 380;
const LONGEST_BAR: f64 = 360.0;
const BAR_STEP: usize = 13;
const ROW_GAP: usize = 10;
const LEGEND_HEIGHT: usize = 40;
const LEGEND_STEP: usize = 130;

pub(crate) fn draw(report: &Report) -> String {
    let mut body = String::new();
    for (at, (program, color)) in BARS.into_iter().enumerate() {
        let (x, title) = (BARS_AT + at * LEGEND_STEP, program.title_with_syncs());
        let _ = writeln!(
            body,
            r#"<rect x="{x}" y="13" width="11" height="11" fill="{color}"/><text x="{}" y="23">{title}</text>"#,
            x + 16
        );
    }
    let mut y = LEGEND_HEIGHT;
    for headline in &HEADLINES {
        if let Some(row) = report.row(headline.load, headline.metric) {
            y = draw_row(&mut body, headline, row, y) + ROW_GAP;
        }
    }
    format!(
        r##"<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{y}" viewBox="0 0 {WIDTH} {y}" font-family="sans-serif" font-size="12">
<rect width="{WIDTH}" height="{y}" fill="#fff"/>
<text x="10" y="23" font-weight="bold">Shorter is better.</text>
{body}</svg>
"##
    )
}

/// Returns where the row ends.
fn draw_row(body: &mut String, headline: &Headline, row: &Row, top: usize) -> usize {
    let bars = BARS.map(|(program, color)| Some((row.median(program)?, color)));
    let bars: Vec<_> = bars.into_iter().flatten().collect();
    let largest = bars.iter().map(|(value, _)| *value).fold(f64::MIN_POSITIVE, f64::max);
    let Headline { label, unit, .. } = headline;
    let middle = top + bars.len() * BAR_STEP / 2 + 3;
    let _ = writeln!(
        body,
        r#"<text x="{}" y="{middle}" text-anchor="end">{label}</text>"#,
        BARS_AT - 10
    );
    let mut y = top;
    for (value, color) in bars {
        let width = (value / largest * LONGEST_BAR).round().max(1.0) as usize;
        let _ = writeln!(
            body,
            r#"<rect x="{BARS_AT}" y="{y}" width="{width}" height="11" fill="{color}"/><text x="{}" y="{}" font-size="11">{} {unit}</text>"#,
            BARS_AT + width + 5,
            y + 10,
            rounded(value)
        );
        y += BAR_STEP;
    }
    y
}
