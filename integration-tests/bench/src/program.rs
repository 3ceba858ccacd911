//! The programs that get the same load, and a value for each of them.

use anyhow::{Context, Result};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Program {
    Ours,
    /// another build of ours
    Baseline,
    /// ZooKeeper 3.9, or Kafka 3.9 on ZooKeeper
    Apache,
    /// Kafka 4.4
    Kraft,
}

impl Program {
    pub const ALL: [Self; 4] = [Self::Ours, Self::Baseline, Self::Apache, Self::Kraft];

    /// The name in folders and in the CSV file.
    pub fn key(self) -> &'static str {
        match self {
            Self::Ours => "ours",
            Self::Baseline => "baseline",
            Self::Apache => "apache",
            Self::Kraft => "kraft",
        }
    }

    /// The name in tables.
    pub fn title(self) -> &'static str {
        match self {
            Self::Ours => "ours",
            Self::Baseline => "baseline",
            Self::Apache => "Apache's 3.9",
            Self::Kraft => "Kafka 4.4, KRaft",
        }
    }

    pub fn is_java(self) -> bool {
        matches!(self, Self::Apache | Self::Kraft)
    }
}

/// A value for each program, in the order of their turns.
#[derive(Debug)]
pub struct Each<T>(Vec<(Program, T)>);

impl<T> Each<T> {
    pub fn try_new(
        programs: &[Program],
        mut make: impl FnMut(Program) -> Result<T>,
    ) -> Result<Self> {
        let each = programs.iter().map(|&program| (program, ()));
        Each(each.collect()).try_into_each(|program, ()| make(program))
    }

    pub fn get(&self, program: Program) -> Option<&T> {
        let found = self.iter().find(|(other, _)| *other == program);
        found.map(|(_, value)| value)
    }

    pub fn iter(&self) -> impl Iterator<Item = (Program, &T)> {
        self.0.iter().map(|(program, value)| (*program, value))
    }

    pub fn retain(&mut self, keep: impl Fn(Program) -> bool) {
        self.0.retain(|(program, _)| keep(*program));
    }

    pub fn try_into_each<U>(self, mut f: impl FnMut(Program, T) -> Result<U>) -> Result<Each<U>> {
        let each = self
            .0
            .into_iter()
            .map(|(program, value)| Ok((program, f(program, value).context(program.title())?)));
        Ok(Each(each.collect::<Result<_>>()?))
    }

    pub fn try_map<'a, U>(&'a self, f: impl FnMut(Program, &'a T) -> Result<U>) -> Result<Each<U>> {
        Each(self.iter().collect()).try_into_each(f)
    }

    pub fn try_map_mut<'a, U>(
        &'a mut self,
        f: impl FnMut(Program, &'a mut T) -> Result<U>,
    ) -> Result<Each<U>> {
        let each = self.0.iter_mut().map(|(program, value)| (*program, value));
        Each(each.collect()).try_into_each(f)
    }

    /// Runs `count` rounds, in each of which all programs take their turns.
    pub fn rounds<U>(
        &mut self,
        count: usize,
        mut turn: impl FnMut(Program, &mut T) -> Result<U>,
    ) -> Result<Vec<Each<U>>> {
        let rounds = (0..count).map(|_| self.try_map_mut(&mut turn));
        rounds.collect()
    }
}
