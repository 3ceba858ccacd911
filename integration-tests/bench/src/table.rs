//! Comparisons as lines of a table: medians, and ratios of neighbouring rounds only.

use std::fmt::Write as _;

use anyhow::Result;
use harness::load::round::Round;

/// One measured load: rounds of both sides, `pairs[i]` (ours, Apache's) being neighbours in time. Apache's
/// are missing where ours runs alone.
#[derive(Debug)]
pub struct Comparison {
    pub name: String,
    pub pairs: Vec<(Round, Option<Round>)>,
    /// around each pair, what no server can do without: the p99 in microseconds of an `fdatasync` or an
    /// echo, the CPU time of a bare copy to a file in s/GB; 0 where it was not measured
    pub floor: Vec<f64>,
}

pub(super) fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or(f64::NAN)
}

/// Medians of ours, of Apache's and of the ratios of neighbours.
pub(super) fn medians(pairs: &[(f64, f64)]) -> (f64, f64, f64) {
    (
        median(pairs.iter().map(|pair| pair.0).collect()),
        median(pairs.iter().map(|pair| pair.1).collect()),
        median(pairs.iter().map(|pair| pair.0 / pair.1).collect()),
    )
}

/// Measures Apache's side if it runs. Otherwise the result is not a number, which the table shows as a dash.
pub(super) fn or_nan<T>(java: Option<T>, measure: impl FnOnce(T) -> Result<f64>) -> Result<f64> {
    java.map_or(Ok(f64::NAN), measure)
}

impl Comparison {
    pub fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            pairs: Vec::new(),
            floor: Vec::new(),
        }
    }

    /// Adds neighbouring rounds without a floor.
    pub fn push(&mut self, ours: Round, java: Option<Round>) {
        self.pairs.push((ours, java));
        self.floor.push(0.0);
    }

    /// Medians of a metric: of ours, of Apache's and of the ratios of neighbours.
    pub fn medians_of(&self, of: impl Fn(&Round) -> f64) -> (f64, f64, f64) {
        self.medians(|round, _| of(round))
    }

    fn medians(&self, figure: impl Fn(&Round, f64) -> f64) -> (f64, f64, f64) {
        let rounds = self.pairs.iter().zip(&self.floor);
        let values = rounds.map(|((ours, java), &floor)| {
            let java = java.as_ref().map_or(f64::NAN, |java| figure(java, floor));
            (figure(ours, floor), java)
        });
        medians(&values.collect::<Vec<_>>())
    }
}

/// Target of a metric.
#[derive(Debug, Clone, Copy)]
pub enum Target {
    None,
    /// at most this share of Apache's
    Ratio(f64),
    /// at least this multiple of Apache's
    Multiple(f64),
    /// ours at most this
    Ours(f64),
}

/// The lines of one table, printed as they come.
#[derive(Debug)]
pub struct Table {
    pub text: String,
}

impl Default for Table {
    fn default() -> Self {
        let mut table = Self {
            text: String::new(),
        };
        table.line("| load | figure | ours | Apache's | ours / Apache's | target |");
        table.line("| --- | --- | --- | --- | --- | --- |");
        table
    }
}

impl Table {
    #[allow(clippy::print_stdout, reason = "the benchmark's output")]
    fn line(&mut self, line: &str) {
        println!("{line}");
        self.text.push_str(line);
        self.text.push('\n');
    }

    /// Runs a load. If it fails, its row says why, and the others go on.
    #[allow(clippy::print_stderr, reason = "the benchmark's output")]
    pub fn attempt(&mut self, load: &str, run: impl FnOnce(&mut Self) -> Result<()>) {
        if let Err(error) = run(self) {
            eprintln!("{load}: {error:#}");
            // Command lines and logs do not belong into a table.
            let why = format!("{error:#}").replace('|', "/");
            let why: String = why.chars().take_while(|&c| c != '\n').take(120).collect();
            self.line(&format!("| {load} | failed: {why} | - | - | - | |"));
        }
    }

    /// A figure of the rounds.
    pub fn row(
        &mut self,
        c: &Comparison,
        figure: &str,
        target: Target,
        of: impl Fn(&Round) -> f64,
    ) {
        self.medians(c, figure, target, |round, _| of(round));
    }

    fn medians(
        &mut self,
        c: &Comparison,
        figure: &str,
        target: Target,
        of: impl Fn(&Round, f64) -> f64,
    ) {
        let (ours, java, ratio) = c.medians(of);
        self.plain(&c.name, figure, (ours, java, ratio), target);
    }

    /// Share of the p99 that no server can avoid.
    pub fn floor_share(&mut self, c: &Comparison, figure: &str) {
        self.share(c, figure, |round| round.percentile(0.99));
    }

    /// Share of a metric that no server can avoid.
    pub fn share(&mut self, c: &Comparison, figure: &str, of: impl Fn(&Round) -> f64) {
        let share = |round: &Round, floor: f64| (floor / of(round)).min(1.0);
        self.medians(c, figure, Target::None, share);
    }

    /// Throughput and latencies, with targets for the median and the p99.
    pub fn latencies(&mut self, c: &Comparison, p50: Target, p99: Target) {
        self.row(c, "op/s", Target::None, Round::operations_per_second);
        for (figure, share, target) in [
            ("p50 us", 0.5, p50),
            ("p99.9 us", 0.999, Target::None),
            ("p99 us", 0.99, p99),
        ] {
            self.row(c, figure, target, |r| r.percentile(share));
        }
    }

    /// Adds a metric that only ours has.
    pub fn alone(&mut self, load: &str, metric: &str, ours: f64, target: Target) {
        self.plain(load, metric, (ours, f64::NAN, f64::NAN), target);
    }

    /// Adds a metric that is not taken from rounds: ours, Apache's, their ratio. What is not a number was not
    /// measured.
    pub fn plain(&mut self, load: &str, figure: &str, values: (f64, f64, f64), target: Target) {
        let (ours, java, ratio) = values;
        // Of nothing there is no share either.
        let [ours_is, java_is, share] = [ours, java, ratio].map(|value| match value.is_finite() {
            true => format!("{value:.3}"),
            false => "-".to_owned(),
        });
        let mut line = format!("| {load} | {figure} | {ours_is} | {java_is} | {share} | ");
        let (limit, met) = match target {
            Target::None => (String::new(), true),
            Target::Ratio(_) | Target::Multiple(_) if java.is_nan() => (String::new(), true),
            Target::Ratio(limit) => (format!("<= {limit} "), ratio <= limit),
            Target::Multiple(limit) => (format!(">= {limit} "), ratio >= limit),
            Target::Ours(limit) => (format!("ours <= {limit} "), ours <= limit),
        };
        let verdict = match (limit.is_empty(), met) {
            (true, _) => "",
            (false, true) => "met",
            (false, false) => "MISSED",
        };
        let _ = write!(line, "{limit}{verdict} |");
        self.line(&line);
    }
}
