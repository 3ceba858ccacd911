//! The values of all rounds of a run, their medians and spreads, and their CSV file.

use std::fmt::Write as _;

use anyhow::{Context, Result, bail};
use harness::load::round::Round;

use crate::program::{Each, Program};

const CSV_HEADER: &str = "load,metric,program,round,value,behind";

/// One round of one program.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Sample {
    pub program: Program,
    pub value: f64,
    /// the program did not keep up with the load's rate
    pub is_behind: bool,
}

impl Sample {
    pub(crate) fn new(program: Program, value: f64, is_behind: bool) -> Self {
        // As many digits as the file has, so that it gives the same pages.
        let value = format!("{value:.4e}").parse().unwrap_or(value);
        Self { program, value, is_behind }
    }
}

/// One metric of one load.
#[derive(Debug, Clone, PartialEq)]
pub struct Row {
    pub load: String,
    pub metric: String,
    /// in the order of the rounds
    pub samples: Vec<Sample>,
}

/// Summary of the rounds of one program.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Figure {
    Measured {
        median: f64,
        min: f64,
        max: f64,
    },
    /// A late round measures the length of a queue, so the program has no figure.
    Behind {
        rounds: usize,
        of: usize,
    },
}

impl Row {
    /// `None` for a program that did not take part.
    pub fn figure(&self, program: Program) -> Option<Figure> {
        let own = || self.samples.iter().filter(|s| s.program == program);
        let mut values: Vec<f64> = own().map(|sample| sample.value).collect();
        values.sort_by(f64::total_cmp);
        let (min, max, of) = (*values.first()?, *values.last()?, values.len());
        let median = (values[(of - 1) / 2] + values[of / 2]) / 2.0;
        Some(match own().filter(|sample| sample.is_behind).count() {
            0 => Figure::Measured { median, min, max },
            rounds => Figure::Behind { rounds, of },
        })
    }

    pub fn median(&self, program: Program) -> Option<f64> {
        match self.figure(program)? {
            Figure::Measured { median, .. } => Some(median),
            Figure::Behind { .. } => None,
        }
    }

    /// The median with the smallest and the largest value.
    pub fn cell(&self, program: Program, unit: &str) -> String {
        match self.figure(program) {
            None => "-".to_owned(),
            Some(Figure::Behind { rounds, of }) => {
                format!("fell behind in {rounds} of {of} rounds")
            }
            Some(Figure::Measured { median, min, max }) => {
                let [median, min, max] = [median, min, max].map(rounded);
                let median = format!("{median} {unit}");
                match min == max {
                    true => median.trim_end().to_owned(),
                    false => format!("{} ({min}-{max})", median.trim_end()),
                }
            }
        }
    }

    /// A line below [`table_header`].
    pub fn line(&self) -> String {
        let cells = Program::ALL.map(|program| self.cell(program, ""));
        format!("| {} | {} | {} |", self.load, self.metric, cells.join(" | "))
    }
}

pub fn table_header() -> String {
    let titles = Program::ALL.map(Program::title).join(" | ");
    let rule = " --- |".repeat(2 + Program::ALL.len());
    format!("| load | metric | {titles} |\n|{rule}")
}

/// Two significant digits.
pub fn rounded(value: f64) -> String {
    if !value.is_normal() {
        return value.to_string();
    }
    let value: f64 = format!("{value:.1e}").parse().unwrap_or(value);
    let decimals = (1.0 - value.abs().log10().floor()).max(0.0) as usize;
    format!("{value:.decimals$}")
}

#[derive(Debug, Default, PartialEq)]
pub struct Report {
    pub rows: Vec<Row>,
}

impl Report {
    pub fn row(&self, load: &str, metric: &str) -> Option<&Row> {
        let mut rows = self.rows.iter();
        rows.find(|row| row.load == load && row.metric == metric)
    }

    /// Replaces the samples of some programs in a row, and keeps those of the others.
    pub(crate) fn put(&mut self, load: &str, metric: &str, samples: &[Sample]) {
        match self.rows.iter_mut().find(|row| row.load == load && row.metric == metric) {
            Some(row) => {
                row.samples.retain(|old| samples.iter().all(|new| new.program != old.program));
                row.samples.extend(samples);
            }
            None => self.rows.push(Row {
                load: load.to_owned(),
                metric: metric.to_owned(),
                samples: samples.to_vec(),
            }),
        }
    }

    /// Adds a row of values that no rate can spoil.
    pub(crate) fn add_values<T>(
        &mut self,
        load: &str,
        metric: &str,
        rounds: &[Each<T>],
        of: impl Fn(&T) -> f64,
    ) {
        self.add_samples(load, metric, rounds, |round| (of(round), false));
    }

    pub(crate) fn add(
        &mut self,
        load: &str,
        metric: &str,
        rounds: &[Each<Round>],
        of: impl Fn(&Round) -> f64,
    ) {
        self.add_samples(load, metric, rounds, |round| (of(round), round.is_behind));
    }

    /// Adds the rows of throughput and latencies.
    pub(crate) fn add_latencies(&mut self, load: &str, rounds: &[Each<Round>]) {
        self.add(load, "requests/s", rounds, Round::operations_per_second);
        for (metric, share) in [(P50, 0.5), (P99, 0.99), (P999, 0.999)] {
            self.add(load, metric, rounds, |r| r.percentile(share) / 1000.0);
        }
    }

    #[allow(clippy::print_stdout, reason = "the table grows while the run lasts")]
    fn add_samples<T>(
        &mut self,
        load: &str,
        metric: &str,
        rounds: &[Each<T>],
        of: impl Fn(&T) -> (f64, bool),
    ) {
        let samples = rounds.iter().flat_map(Each::iter).map(|(program, round)| {
            let (value, is_behind) = of(round);
            Sample::new(program, value, is_behind)
        });
        let row = Row {
            load: load.to_owned(),
            metric: metric.to_owned(),
            samples: samples.filter(|sample| sample.value.is_finite()).collect(),
        };
        println!("{}", row.line());
        self.rows.push(row);
    }

    pub fn to_csv(&self) -> String {
        let mut text = format!("{CSV_HEADER}\n");
        for Row { load, metric, samples } in &self.rows {
            for (at, sample) in samples.iter().enumerate() {
                let earlier = samples[..=at].iter();
                let round = earlier.filter(|s| s.program == sample.program).count();
                let (key, value, behind) = (sample.program.key(), sample.value, sample.is_behind);
                let _ = writeln!(text, "\"{load}\",\"{metric}\",{key},{round},{value},{behind}");
            }
        }
        text
    }

    /// Reads what [`Self::to_csv`] wrote.
    pub fn from_csv(text: &str) -> Result<Self> {
        let mut report = Self::default();
        for line in text.lines().skip(1) {
            let ["", load, ",", metric, rest] = line.split('"').collect::<Vec<_>>()[..] else {
                bail!("no load and metric: {line}");
            };
            let ["", key, _round, value, behind] = rest.split(',').collect::<Vec<_>>()[..] else {
                bail!("not six fields: {line}");
            };
            let program = Program::ALL.into_iter().find(|p| p.key() == key);
            let sample = Sample {
                program: program.with_context(|| format!("no such program: {line}"))?,
                value: value.parse()?,
                is_behind: behind.parse()?,
            };
            match report.rows.last_mut() {
                Some(row) if row.load == load && row.metric == metric => row.samples.push(sample),
                _ => report.rows.push(Row {
                    load: load.to_owned(),
                    metric: metric.to_owned(),
                    samples: vec![sample],
                }),
            }
        }
        Ok(report)
    }
}

/// Names of metrics that several loads have.
pub(crate) const CPU_PER_REQUEST: &str = "CPU us/request";
pub(crate) const CPU_PER_GB: &str = "CPU s/GB";
pub(crate) const RESIDENT: &str = "resident MiB";
pub(crate) const FIRST_ANSWER: &str = "s to the first answer";
pub(crate) const P50: &str = "p50 ms";
pub(crate) const P99: &str = "p99 ms";
pub(crate) const P999: &str = "p99.9 ms";

#[cfg(test)]
mod tests {
    use super::*;

    fn report() -> Report {
        let programs = [Program::Apache, Program::Ours];
        let rounds = [(3, false), (1, true), (2, false)].map(|(operations, is_late)| {
            let round = |program: Program| Round {
                operations,
                is_behind: is_late && program.is_java(),
                ..Round::default()
            };
            Each::try_new(&programs, |program| Ok(round(program))).unwrap()
        });
        let mut report = Report::default();
        report.add("a load, paced", "count", &rounds, |r| r.operations as f64 / 3.0);
        report
    }

    #[test]
    fn program_that_fell_behind_has_no_figure() {
        let row = &report().rows[0];
        assert_eq!(row.cell(Program::Ours, "s"), "0.67 s (0.33-1.0)");
        assert_eq!(row.cell(Program::Apache, "s"), "fell behind in 1 of 3 rounds");
        assert_eq!(row.median(Program::Apache), None);
        assert_eq!(row.cell(Program::Kraft, "s"), "-");
    }

    #[test]
    fn csv_file_has_the_whole_report() {
        assert_eq!(Report::from_csv(&report().to_csv()).unwrap(), report());
    }

    #[test]
    fn new_samples_replace_only_those_of_their_program() {
        let mut report = report();
        report.put("a load, paced", "count", &[Sample::new(Program::Ours, 7.0, false)]);

        assert_eq!(report.rows[0].cell(Program::Ours, "s"), "7.0 s");
        assert_eq!(report.rows[0].cell(Program::Apache, "s"), "fell behind in 1 of 3 rounds");
    }

    #[test]
    fn figures_have_two_digits() {
        let figures = [0.0151, 0.25, 1.0, 9.96, 603.4, 0.0].map(rounded);
        assert_eq!(figures, ["0.015", "0.25", "1.0", "10", "600", "0"]);
    }
}
