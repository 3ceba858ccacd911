//! The values of the last hour. A server records each measure once a step, and equal values in a row take one entry. Pure:
//! the caller counts the steps.
//!
//! A server loses its curves when it stops, so a cluster's totals lack the past values of a broker that has stopped.

use std::collections::{BTreeMap, HashMap, VecDeque};

use proto_runtime::sync::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};

/// Time between two values.
pub const STEP_MS: u64 = 10_000;
/// Values of a curve: one hour.
pub(super) const MAX_STEPS: u64 = 360;
/// Groups with a curve on one coordinator.
pub const MAX_GROUPS: usize = 1000;
/// Topics with curves on one broker.
const MAX_TOPICS: usize = 250;
/// A subject with a longer name has no curve.
const MAX_NAME_BYTES: usize = 255;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Measure {
    RecordsIn,
    RecordsOut,
    BytesIn,
    BytesOut,
    Lag,
    FreeDisk,
    Reads,
    Writes,
    ReadLatency,
    WriteLatency,
}

/// Values of one measure, oldest first. The last one is that of the current step.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Curve {
    pub measure: Measure,
    /// a topic or a group; empty for the whole server
    pub subject: String,
    pub values: Vec<Option<f32>>,
}

impl Curve {
    pub(super) fn peak(&self) -> f32 {
        self.values.iter().flatten().copied().fold(0.0, f32::max)
    }
}

/// Returns the curves with the highest peaks, the highest first.
pub fn highest(mut curves: Vec<Curve>, count: usize) -> Vec<Curve> {
    // The bits of positive numbers have their order.
    curves.sort_by_cached_key(|curve| std::cmp::Reverse(curve.peak().to_bits()));
    curves.truncate(count);
    curves
}

/// Joins the curves of several servers that have the same measure and subject.
pub fn merge(curves: impl Iterator<Item = Curve>, join: fn(f32, f32) -> f32) -> Vec<Curve> {
    let mut merged: Vec<Curve> = Vec::new();
    for mut curve in curves {
        let is_same =
            |one: &&mut Curve| one.measure == curve.measure && one.subject == curve.subject;
        let Some(known) = merged.iter_mut().find(is_same) else {
            merged.push(curve);
            continue;
        };

        if known.values.len() < curve.values.len() {
            std::mem::swap(known, &mut curve);
        }

        let pairs = known.values.iter_mut().rev().zip(curve.values.iter().rev());
        for (own, other) in pairs {
            *own = own.iter().chain(other).copied().reduce(join);
        }
    }
    merged
}

#[derive(Debug, Default)]
struct Series {
    /// the step after the last value
    end: u64,
    /// numbers of steps with their value, oldest first; NaN for steps without a value
    runs: VecDeque<(u16, f32)>,
}

impl Series {
    fn push(&mut self, step: u64, value: f32) {
        let Some(missed) = step.checked_sub(self.end) else {
            return;
        };

        if !self.runs.is_empty() {
            self.extend(missed.min(MAX_STEPS) as u16, f32::NAN);
        }

        self.extend(1, value);
        self.end = step + 1;
        let steps: u64 = self.runs.iter().map(|(count, _)| u64::from(*count)).sum();
        let mut excess = steps.saturating_sub(MAX_STEPS) as u16;
        while excess > 0 {
            let Some((count, _)) = self.runs.front_mut() else { break };
            let dropped = excess.min(*count);
            *count -= dropped;
            excess -= dropped;
            if *count == 0 {
                self.runs.pop_front();
            }
        }

        if self.runs.capacity() > 4 * self.runs.len() {
            self.runs.shrink_to_fit();
        }
    }

    fn extend(&mut self, steps: u16, value: f32) {
        match self.runs.back_mut() {
            Some((count, last)) if last.to_bits() == value.to_bits() => *count += steps,
            _ if steps > 0 => self.runs.push_back((steps, value)),
            _ => {}
        }
    }

    fn peak(&self) -> f32 {
        self.runs.iter().map(|(_, value)| *value).fold(0.0, f32::max)
    }

    fn values(&self, step: u64) -> Vec<Option<f32>> {
        let missed = (step + 1).saturating_sub(self.end).min(MAX_STEPS) as u16;
        let runs = self.runs.iter().copied().chain([(missed, f32::NAN)]);
        let each = runs.flat_map(|(count, value)| std::iter::repeat_n(value, count.into()));
        let mut values: Vec<_> = each.map(|value| value.is_finite().then_some(value)).collect();
        values.drain(..values.len().saturating_sub(MAX_STEPS as usize));
        values
    }
}

/// The curves of one server.
#[derive(Debug, Default)]
pub struct Curves(Mutex<BTreeMap<Measure, BTreeMap<Box<str>, Series>>>);

impl Curves {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<Measure, BTreeMap<Box<str>, Series>>> {
        self.0.lock()
    }

    /// Adds the values of a measure by subject. At the limit a new subject replaces those whose curves have ended, and one
    /// with a value also replaces those that had only zeros.
    pub fn record<'a>(
        &self,
        step: u64,
        measure: Measure,
        values: impl IntoIterator<Item = (&'a str, f32)>,
    ) {
        let limit = match measure {
            Measure::Lag => MAX_GROUPS,
            _ => MAX_TOPICS + 1,
        };
        let mut curves = self.lock();
        let all = curves.entry(measure).or_default();
        all.retain(|_, series| series.end + MAX_STEPS > step);

        let latest_end = all.values().map(|series| series.end).max().unwrap_or(0);
        let mut has_dropped_ended = false;
        let mut has_made_room = false;
        for (subject, value) in values {
            if let Some(series) = all.get_mut(subject) {
                series.push(step, value);
                continue;
            }

            if all.len() >= limit && !std::mem::replace(&mut has_dropped_ended, true) {
                all.retain(|_, series| series.end >= latest_end);
            }
            if all.len() >= limit && value > 0.0 && !std::mem::replace(&mut has_made_room, true) {
                all.retain(|name, series| name.is_empty() || series.peak() > 0.0);
            }
            if all.len() < limit && subject.len() <= MAX_NAME_BYTES {
                all.entry(subject.into()).or_default().push(step, value);
            }
        }
    }

    /// Returns the curve of one subject up to `step`.
    pub fn read(&self, step: u64, measure: Measure, subject: &str) -> Option<Curve> {
        let values = self.lock().get(&measure)?.get(subject)?.values(step);
        Some(Curve { measure, subject: subject.to_owned(), values })
    }

    /// Returns up to `count` curves of a measure: those with the highest peaks.
    pub fn read_highest(&self, step: u64, measure: Measure, count: usize) -> Vec<Curve> {
        let curves = self.lock();
        let mut all: Vec<_> = curves.get(&measure).into_iter().flatten().collect();
        all.sort_by_cached_key(|(_, series)| std::cmp::Reverse(series.peak().to_bits()));
        all.truncate(count);
        let highest = all.into_iter().map(|(subject, series)| Curve {
            measure,
            subject: subject.to_string(),
            values: series.values(step),
        });
        highest.collect()
    }
}

/// Turns `N` counters of each subject into their growth since the previous call.
#[derive(Debug, Default)]
pub struct Growth<const N: usize>(HashMap<Box<str>, [u64; N]>);

impl<const N: usize> Growth<N> {
    /// A new subject has grown from zero. So has a counter that was reset. Subjects that are missing are forgotten.
    pub fn advance(&mut self, counters: Vec<(Box<str>, [u64; N])>) -> Vec<(Box<str>, [u64; N])> {
        let before = std::mem::replace(&mut self.0, counters.iter().cloned().collect());
        let grown = counters.into_iter().map(|(subject, now)| {
            let before = before.get(&subject).unwrap_or(&[0; N]);
            let grown =
                std::array::from_fn(|at| now[at].checked_sub(before[at]).unwrap_or(now[at]));
            (subject, grown)
        });
        grown.collect()
    }
}

/// Returns an amount for each second of `elapsed_ms`.
pub fn per_second(amount: u64, elapsed_ms: u64) -> f32 {
    amount as f32 * 1000.0 / elapsed_ms.max(1) as f32
}

#[cfg(test)]
mod tests {
    use super::*;

    fn runs(curves: &Curves) -> usize {
        let all = curves.lock();
        let series = all.values().flat_map(BTreeMap::values);
        series.map(|series| series.runs.capacity()).sum()
    }

    #[test]
    fn missed_steps_are_gaps_and_an_hour_is_kept() {
        let curves = Curves::default();
        let read = |step| Some(curves.read(step, Measure::Lag, "g")?.values);
        for (step, value) in [(7, 1.0), (8, 1.0), (8, 9.0), (10, 2.0)] {
            curves.record(step, Measure::Lag, [("g", value)]);
        }
        assert_eq!(read(11).unwrap(), [Some(1.0), Some(1.0), None, Some(2.0), None]);
        for step in 11..1000u16 {
            curves.record(step.into(), Measure::Lag, [("g", step.into())]);
        }
        let hour: Vec<_> = (640..1000u16).map(|step| Some(f32::from(step))).collect();
        assert_eq!(read(999).unwrap(), hour);
        curves.record(100_000, Measure::Lag, []);
        assert_eq!(read(100_000), None);
    }

    #[test]
    fn idle_subjects_take_one_entry_and_yield_to_active_ones() {
        let curves = Curves::default();
        let names: Vec<String> = (0..2 * MAX_TOPICS).map(|n| n.to_string()).collect();
        for step in 0..2 * MAX_STEPS {
            curves.record(step, Measure::BytesIn, names.iter().map(|name| (&**name, 0.0)));
        }
        assert!(runs(&curves) <= 4 * (MAX_TOPICS + 1));
        curves.record(2 * MAX_STEPS, Measure::BytesIn, [("busy", 5.0)]);
        let highest = curves.read_highest(2 * MAX_STEPS, Measure::BytesIn, 1);
        assert_eq!((&*highest[0].subject, highest[0].peak()), ("busy", 5.0));
    }

    #[test]
    fn curves_of_servers_are_joined_at_their_ends() {
        let curve = |values: &[Option<f32>]| Curve {
            measure: Measure::BytesIn,
            subject: String::new(),
            values: values.to_vec(),
        };
        let all = [curve(&[Some(1.0), None]), curve(&[None, Some(2.0), Some(3.0)])];
        let merged = merge(all.into_iter(), |a, b| a + b);
        assert_eq!(merged, [curve(&[None, Some(3.0), Some(3.0)])]);
    }

    #[test]
    fn reset_counter_grows_from_zero() {
        let mut growth = Growth::default();
        let grown = [5, 7, 3].map(|count| growth.advance(vec![("".into(), [count])])[0].1[0]);
        assert_eq!(grown, [5, 2, 3]);
    }

    #[test]
    fn deleted_subjects_yield_to_new_ones() {
        let curves = Curves::default();
        let names: Vec<String> = (0..MAX_GROUPS).map(|n| n.to_string()).collect();
        curves.record(0, Measure::Lag, names.iter().map(|name| (&**name, 9.0)));
        for step in [1, 2] {
            curves.record(step, Measure::Lag, [("new", 0.0), ("0", 9.0)]);
        }
        let length = |name| curves.read(2, Measure::Lag, name).map(|curve| curve.values.len());
        assert_eq!(["new", "0", "1"].map(length), [Some(1), Some(3), None]);
    }
}
