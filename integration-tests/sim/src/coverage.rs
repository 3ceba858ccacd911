//! Events that runs have exercised: faults, invariants, scenarios, and how much of each.

use std::collections::BTreeMap;
use std::fmt;

pub type Counts = BTreeMap<&'static str, u64>;

/// Counts names that come again and again. It knows them by where they lie in the program.
#[derive(Debug, Default)]
pub struct Tally(Vec<(&'static str, u64)>);

impl Tally {
    pub fn count(&mut self, name: &'static str) {
        match self.0.iter_mut().find(|(known, _)| std::ptr::eq(*known, name)) {
            Some((_, count)) => *count += 1,
            None => self.0.push((name, 1)),
        }
    }

    /// Empties it into counts by name: one name may lie in several places.
    pub fn add_to(&mut self, counts: &mut Counts) {
        for (name, count) in self.0.drain(..) {
            *counts.entry(name).or_default() += count;
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Coverage {
    pub faults: Counts,
    /// what disks have done
    pub deeds: Counts,
    pub checks: Counts,
    /// things that happened: elections, snapshots sent, transactions cut off
    pub happened: Counts,
    /// what clients were sent, and was judged
    pub judged: Counts,
    /// runs of scenarios that were what they are meant to be
    pub scenarios: Counts,
    pub simulated_us: u64,
    pub runs: u64,
}

impl Coverage {
    /// Each of these names once.
    pub fn names(names: impl IntoIterator<Item = &'static str>) -> Counts {
        names.into_iter().map(|name| (name, 1)).collect()
    }

    pub fn fault(&mut self, kind: &'static str) {
        *self.faults.entry(kind).or_default() += 1;
    }

    pub fn check(&mut self, name: &'static str) {
        *self.checks.entry(name).or_default() += 1;
    }

    pub fn happened(&mut self, what: &'static str) {
        *self.happened.entry(what).or_default() += 1;
    }

    pub fn scenario(&mut self, name: &'static str) {
        *self.scenarios.entry(name).or_default() += 1;
    }

    pub fn add(&mut self, other: &Self) {
        for (into, (_, from)) in self.sections_mut().into_iter().zip(other.sections()) {
            for (name, count) in from {
                *into.entry(name).or_default() += count;
            }
        }
        self.simulated_us += other.simulated_us;
        self.runs += other.runs;
    }

    /// Events of `all` that these runs never exercised.
    pub fn missing(&self, all: &Self) -> Vec<&'static str> {
        let sections = self.sections().into_iter().zip(all.sections());
        let missing = sections.flat_map(|((_, there), (_, wanted))| {
            let absent = move |name: &&&'static str| !there.contains_key(**name);
            wanted.keys().filter(absent)
        });
        missing.copied().collect()
    }

    fn sections(&self) -> [(&'static str, &Counts); 6] {
        [
            ("faults", &self.faults),
            ("disks", &self.deeds),
            ("checks", &self.checks),
            ("happened", &self.happened),
            ("judged", &self.judged),
            ("scenarios", &self.scenarios),
        ]
    }

    fn sections_mut(&mut self) -> [&mut Counts; 6] {
        [
            &mut self.faults,
            &mut self.deeds,
            &mut self.checks,
            &mut self.happened,
            &mut self.judged,
            &mut self.scenarios,
        ]
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.simulated_us / 1_000_000;
        let faults: u64 = self.faults.values().sum();
        let runs = self.runs;
        writeln!(f, "{runs} runs, {seconds} simulated seconds, {faults} faults")?;
        for (title, counts) in self.sections() {
            if !counts.is_empty() {
                writeln!(f, "{title}:")?;
            }
            for (name, count) in counts {
                writeln!(f, "  {name:<58} {count}")?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unexercised_fault_is_reported() {
        let all = Coverage {
            faults: Coverage::names(["kill"]),
            deeds: Coverage::names(["write torn"]),
            checks: Coverage::names(["Agreement", "Heals"]),
            ..Coverage::default()
        };
        assert_eq!(all.missing(&all), [""; 0]);
        let mut runs = Coverage::default();
        runs.fault("kill");
        runs.check("Heals");
        assert_eq!(runs.missing(&all), ["write torn", "Agreement"]);
        runs.add(&all);
        assert_eq!(runs.missing(&all), [""; 0]);
        assert_eq!((runs.faults["kill"], runs.checks["Agreement"]), (2, 1));
    }
}
