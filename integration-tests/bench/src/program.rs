//! The programs that get the same load, and a value for each of them.

use anyhow::{Context, Result};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Program {
    Ours,
    /// another build of ours
    Baseline,
    /// ZooKeeper 3.9, or Kafka 3.9 on ZooKeeper
    Apache,
    /// Kafka 3.9 on a topic with `flush.messages=1`
    ApacheSynced,
    /// Kafka 4.4
    Kraft,
    /// no server, but only the writes and syncs that a load needs
    Disk,
}

impl Program {
    pub const ALL: [Self; 6] =
        [Self::Ours, Self::Baseline, Self::Apache, Self::ApacheSynced, Self::Kraft, Self::Disk];

    /// The name in folders and in the CSV file.
    pub fn key(self) -> &'static str {
        match self {
            Self::Ours => "ours",
            Self::Baseline => "baseline",
            Self::Apache => "apache",
            Self::ApacheSynced => "apache-synced",
            Self::Kraft => "kraft",
            Self::Disk => "disk",
        }
    }

    /// The name in tables.
    pub fn title(self) -> &'static str {
        match self {
            Self::Ours => "ours",
            Self::Baseline => "baseline",
            Self::Apache => "Apache's 3.9",
            Self::ApacheSynced => "Apache's 3.9, `flush.messages=1`",
            Self::Kraft => "Kafka 4.4, KRaft",
            Self::Disk => "the disk alone",
        }
    }

    /// The name in the manual, which says whether the broker syncs a record before it acknowledges it.
    pub fn title_with_syncs(self) -> &'static str {
        match self {
            Self::Ours => "ours, synced",
            Self::Apache => "Apache's 3.9, unsynced",
            _ => self.title(),
        }
    }

    pub fn is_java(self) -> bool {
        matches!(self, Self::Apache | Self::ApacheSynced | Self::Kraft)
    }
}

/// A value for each program, in the order of their turns in a first round.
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

    /// Runs `count` rounds, in each of which all programs take their turns. Each round begins one program further on, so that
    /// no program always inherits the same predecessor's work of the disk.
    pub fn rounds<U>(
        &mut self,
        count: usize,
        mut turn: impl FnMut(Program, &mut T) -> Result<U>,
    ) -> Result<Vec<Each<U>>> {
        (0..count).map(|round| self.round(round, &mut turn)).collect()
    }

    /// Runs the round with this number, which decides the order of the turns. The results keep the order of `self`.
    pub fn round<U>(
        &mut self,
        number: usize,
        turn: impl FnMut(Program, &mut T) -> Result<U>,
    ) -> Result<Each<U>> {
        let first = number.checked_rem(self.0.len()).unwrap_or(0);
        self.0.rotate_left(first);
        let results = self.try_map_mut(turn);
        self.0.rotate_right(first);

        let mut results = results?;
        results.0.rotate_right(first);
        Ok(results)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_round_begins_with_the_next_program() {
        use Program::{Apache, Baseline, Ours};
        let mut sides = Each::try_new(&[Apache, Ours, Baseline], |_| Ok(())).unwrap();
        let mut turns = Vec::new();
        let turn = |program, _: &mut ()| {
            turns.push(program);
            Ok(program)
        };
        let rounds = sides.rounds(3, turn).unwrap();

        assert_eq!(turns, [Apache, Ours, Baseline, Ours, Baseline, Apache, Baseline, Apache, Ours]);
        for round in rounds {
            assert_eq!(round.0, [(Apache, Apache), (Ours, Ours), (Baseline, Baseline)]);
        }
    }
}
