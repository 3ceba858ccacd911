//! Options of a run, and its choice of loads.

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::ValueEnum;
use clap::builder::PossibleValue;

use crate::program::Program;
use crate::summary;

/// Rounds that a figure of the manual needs.
pub const MIN_PUBLISHED_ROUNDS: usize = 5;

/// The loads of one subject.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Group {
    Zookeeper,
    Ensemble,
    Kafka,
    Reads,
    Groups,
    Logs,
    Brokers,
    Steady,
    Security,
    Disk,
    Scrub,
    Speed,
    Temporary,
    Scale,
}

impl ValueEnum for Group {
    fn value_variants<'a>() -> &'a [Self] {
        use Group::*;
        &[
            Zookeeper, Ensemble, Kafka, Reads, Groups, Logs, Brokers, Steady, Security, Disk,
            Scrub, Speed, Temporary, Scale,
        ]
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        let value = PossibleValue::new(format!("{self:?}").to_lowercase());
        Some(if *self == Self::Speed { value.alias("tails") } else { value })
    }
}

#[derive(Debug, Clone)]
pub struct Plan {
    /// folder of our programs
    pub binaries: PathBuf,
    /// folder of another build of ours
    pub baseline: Option<PathBuf>,
    pub rounds: usize,
    /// of a round
    pub time: Duration,
    /// none: the loads of the manual
    pub groups: Vec<Group>,
    /// parts of the names of the loads to run; all when empty
    pub only: Vec<String>,
    /// whether Apache's servers are left out
    pub ours_only: bool,
    /// whether our servers are left out
    pub apache_only: bool,
    /// divides the sizes of the longest loads
    pub shrink: NonZeroUsize,
}

impl Plan {
    /// Returns whether the plan measures everything that the manual shows.
    pub fn is_whole(&self) -> bool {
        let has_all_loads = self.has_default_loads() && self.shrink.get() == 1;
        let has_both_sides = !self.ours_only && !self.apache_only;
        has_all_loads && has_both_sides && self.rounds >= MIN_PUBLISHED_ROUNDS
    }

    /// Returns whether the loads are those of the manual.
    pub(crate) fn has_default_loads(&self) -> bool {
        self.groups.is_empty() && self.only.is_empty()
    }

    /// Returns the count that takes the place of `full` under `--shrink`.
    pub(crate) fn shrunk(&self, full: u64) -> u64 {
        full.div_ceil(self.shrink.get() as u64)
    }

    pub(crate) fn wants(&self, group: Group, load: &str) -> bool {
        let is_named = self.only.iter().any(|part| load.contains(part));
        match (self.groups.is_empty(), self.only.is_empty()) {
            (true, true) => summary::has_load(load),
            // The names of the large jobs share words with those of short loads.
            (true, false) => is_named && group != Group::Scale,
            (false, is_whole) => self.groups.contains(&group) && (is_whole || is_named),
        }
    }

    pub(crate) fn wants_any(
        &self,
        group: Group,
        loads: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> bool {
        let mut loads = loads.into_iter();
        loads.any(|load| self.wants(group, load.as_ref()))
    }

    /// Returns the programs of `possible` that take part.
    pub(crate) fn programs(&self, possible: &[Program]) -> Vec<Program> {
        let takes_part = |program: &Program| match program {
            Program::Apache | Program::ApacheSynced | Program::Kraft => !self.ours_only,
            Program::Baseline => self.baseline.is_some(),
            Program::Ours | Program::Disk => !self.apache_only,
        };
        possible.iter().copied().filter(takes_part).collect()
    }

    /// The folder of a build of ours.
    pub(crate) fn binaries_of(&self, program: Program) -> &Path {
        let baseline = self.baseline.as_ref();
        let baseline = baseline.filter(|_| program == Program::Baseline);
        baseline.unwrap_or(&self.binaries)
    }
}
