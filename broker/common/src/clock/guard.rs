//! The time by which data is deleted for its age. Pure: readings of the monotonic clock and of the time of day go in.
//!
//! A clock that is ahead makes all data look old. So the guard doubts the clock for a while after a step forward, after a
//! start long after the last write, and while ZooKeeper's clock is behind. Meanwhile ages count from the earliest time that
//! may be right. Data that was stamped before a step looks older by that step, so its timestamps are corrected.
//!
//! Rejected: a pause of all retention after a jump. Each boot of a Raspberry Pi has one, and a full disk cannot wait.

use std::fmt::Write;

use proto_runtime::format::text::{format_duration, format_time};

/// Largest difference between two clocks that is ignored.
const MAX_DRIFT_MS: i64 = 60_000;

/// Running time for which a step is left out, and the longest gap before a start that is believed at once.
pub const STEP_DOUBT_MS: i64 = 3_600_000;

/// Running time for which ZooKeeper's clock counts instead of a later one. It has a limit because that clock may be wrong.
const ZOOKEEPER_DOUBT_MS: i64 = 7 * 24 * 3_600_000;

/// Skews and steps that are remembered.
const MAX_ENTRIES: usize = 16;

const NOTE_VERSION: &str = "0";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cause {
    Step,
    Start,
    ZooKeeper,
}

/// A suspected skew: an earlier clock that may be the right one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct ClockSkew {
    /// its time of day minus the monotonic time
    offset_ms: i64,
    /// monotonic time
    until_ms: i64,
    cause: Cause,
}

/// A step forward, and the times of day that the clock has shown before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Step {
    from_ms: i64,
    to_ms: i64,
    by_ms: i64,
}

/// One moment, as the deletion of old data sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AgeClock {
    wall_ms: i64,
    earliest_ms: i64,
    mono_ms: i64,
    steps: Vec<Step>,
    /// the reason for `earliest_ms`, and the time for which it still counts
    doubt: Option<(Cause, i64)>,
}

impl AgeClock {
    /// A time of day that is known to be right.
    pub fn trusted(wall_ms: i64) -> Self {
        Self { wall_ms, earliest_ms: wall_ms, mono_ms: 0, steps: Vec::new(), doubt: None }
    }

    /// The time of day, for new timestamps.
    pub fn wall_ms(&self) -> i64 {
        self.wall_ms
    }

    /// The earliest time of day that may be right.
    pub fn earliest_ms(&self) -> i64 {
        self.earliest_ms
    }

    /// The age that data with this timestamp has at least.
    pub fn age_ms(&self, timestamp_ms: i64) -> i64 {
        self.earliest_ms.saturating_sub(self.correct(timestamp_ms))
    }

    /// The monotonic time.
    pub fn mono_ms(&self) -> i64 {
        self.mono_ms
    }

    /// The age that data has at least, if it was already stored at the monotonic time `stored_at_ms`.
    ///
    /// The data is as old as the running time since then, whatever the time of day is. But no data counts as older than the
    /// time of day makes it.
    pub fn stored_age_ms(&self, timestamp_ms: i64, stored_at_ms: i64) -> i64 {
        let running_ms = self.mono_ms.saturating_sub(stored_at_ms);
        let shown_ms = self.wall_ms.saturating_sub(self.correct(timestamp_ms));
        self.age_ms(timestamp_ms).max(running_ms.min(shown_ms))
    }

    /// Adds the steps that the clock has made after it has shown this time.
    pub fn correct(&self, timestamp_ms: i64) -> i64 {
        let latest_ms = self.earliest_ms.saturating_add(MAX_DRIFT_MS);
        let believed = self.steps.iter().filter(|s| s.to_ms.saturating_add(s.by_ms) <= latest_ms);
        believed.fold(timestamp_ms, |time, step| {
            let is_before = (step.from_ms..=step.to_ms).contains(&time);
            if is_before { time.saturating_add(step.by_ms) } else { time }
        })
    }

    /// Describes why the time of day does not count, as a sentence without its full stop.
    pub fn describe_doubt(&self) -> Option<String> {
        let (cause, left_ms) = self.doubt?;
        let ahead = format_duration(self.wall_ms.abs_diff(self.earliest_ms));
        let what = match cause {
            Cause::Step => format!("the clock of this machine has jumped forward by {ahead}"),
            Cause::Start => format!(
                "the clock of this machine has advanced by {ahead} while the broker wrote nothing"
            ),
            Cause::ZooKeeper => format!(
                "the clock of this machine is {ahead} ahead of the clock of ZooKeeper's leader"
            ),
        };

        Some(format!(
            "{what}, so deletion by age leaves that time out for the next {}; it shows {}: correct it before then if that is wrong",
            format_duration(left_ms.unsigned_abs()),
            format_time(self.wall_ms)
        ))
    }
}

/// Change that a reading has shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ClockChange {
    Forward,
    Back,
    /// the time of a doubt is over
    DoubtEnded,
}

/// The doubts about one machine's clock.
#[derive(Debug, Default)]
pub struct ClockGuard {
    /// monotonic time of the last reading, and the time of day minus that
    last: Option<(i64, i64)>,
    /// monotonic time since which the clock has not gone back
    forward_since_ms: i64,
    skews: Vec<ClockSkew>,
    /// monotonic time at which ZooKeeper's clock no longer counts. Only clocks that agree reset it
    zookeeper_until_ms: Option<i64>,
    /// oldest first
    steps: Vec<Step>,
}

impl ClockGuard {
    /// Takes a reading of both clocks.
    pub fn observe(&mut self, mono_ms: i64, wall_ms: i64) -> Option<ClockChange> {
        let offset_ms = wall_ms.saturating_sub(mono_ms);
        let (last_ms, former_ms) =
            self.last.replace((mono_ms, offset_ms)).unwrap_or((mono_ms, offset_ms));
        let count = self.skews.len();
        let is_earlier = |skew: &ClockSkew| offset_ms.saturating_sub(skew.offset_ms) > MAX_DRIFT_MS;
        self.skews.retain(|skew| skew.until_ms > mono_ms && is_earlier(skew));

        let by_ms = offset_ms.saturating_sub(former_ms);
        if by_ms > MAX_DRIFT_MS {
            self.add_skew(former_ms, mono_ms + STEP_DOUBT_MS, Cause::Step);
            let from_ms = self.forward_since_ms + former_ms - MAX_DRIFT_MS;
            self.add_step(Step { from_ms, to_ms: mono_ms + former_ms, by_ms });
            return Some(ClockChange::Forward);
        }

        if by_ms < -MAX_DRIFT_MS {
            self.forward_since_ms = last_ms;
            self.take_steps_back(by_ms, wall_ms);
            return Some(ClockChange::Back);
        }
        (self.skews.len() < count).then_some(ClockChange::DoubtEnded)
    }

    /// Shortens the steps that a step back by `by_ms` (negative) to `wall_ms` undoes.
    fn take_steps_back(&mut self, by_ms: i64, wall_ms: i64) {
        for step in &mut self.steps {
            let skipped = step.to_ms..step.to_ms.saturating_add(step.by_ms);
            if skipped.contains(&wall_ms.saturating_add(MAX_DRIFT_MS)) {
                step.by_ms = step.by_ms.saturating_add(by_ms);
            }
        }
        self.steps.retain(|step| step.by_ms > MAX_DRIFT_MS);
    }

    fn add_skew(&mut self, offset_ms: i64, until_ms: i64, cause: Cause) {
        let is_full = self.skews.len() >= MAX_ENTRIES;
        let must_merge = is_full && cause != Cause::ZooKeeper;
        let mut own = self.skews.iter_mut().filter(|skew| skew.cause != Cause::ZooKeeper);
        match own.next_back() {
            Some(last) if must_merge => {
                last.offset_ms = last.offset_ms.min(offset_ms);
                last.until_ms = last.until_ms.max(until_ms);
            }
            _ => self.skews.push(ClockSkew { offset_ms, until_ms, cause }),
        }
    }

    fn add_step(&mut self, step: Step) {
        if self.steps.len() >= MAX_ENTRIES {
            self.steps.remove(0);
        }
        self.steps.push(step);
    }

    /// Takes the time of the last write before this start. Returns whether the clock is doubted for that.
    pub fn compare_with_last_write(&mut self, mono_ms: i64, wall_ms: i64, written_ms: i64) -> bool {
        let is_doubted = wall_ms.saturating_sub(written_ms) > STEP_DOUBT_MS;
        if is_doubted {
            self.add_skew(written_ms - mono_ms, mono_ms + STEP_DOUBT_MS, Cause::Start);
        }
        is_doubted
    }

    /// Takes ZooKeeper's time of day. Returns whether the clock is doubted for that, and was not before.
    pub fn compare_with_zookeeper(&mut self, mono_ms: i64, wall_ms: i64, other_ms: i64) -> bool {
        let known = self.skews.iter().position(|skew| skew.cause == Cause::ZooKeeper);
        let known = known.map(|at| self.skews.remove(at));
        let is_ahead = wall_ms.saturating_sub(other_ms) > MAX_DRIFT_MS;
        let until_ms = self.zookeeper_until_ms.unwrap_or(mono_ms + ZOOKEEPER_DOUBT_MS);
        self.zookeeper_until_ms = is_ahead.then_some(until_ms);
        let is_doubted = is_ahead && until_ms > mono_ms;
        if is_doubted {
            self.add_skew(other_ms.saturating_sub(mono_ms), until_ms, Cause::ZooKeeper);
        }
        is_doubted && known.is_none()
    }

    pub fn has_doubts(&self) -> bool {
        !self.skews.is_empty()
    }

    /// The clock for ages, after [`Self::observe`] has taken the same reading.
    pub fn age_clock(&self, mono_ms: i64, wall_ms: i64) -> AgeClock {
        let earliest = self.skews.iter().min_by_key(|skew| skew.offset_ms);
        AgeClock {
            wall_ms,
            earliest_ms: earliest
                .map_or(wall_ms, |skew| skew.offset_ms.saturating_add(mono_ms).min(wall_ms)),
            mono_ms,
            steps: self.steps.clone(),
            doubt: earliest.map(|skew| (skew.cause, skew.until_ms - mono_ms)),
        }
    }

    /// Text from which the next start continues; empty if there is nothing to remember. Each start asks ZooKeeper again.
    pub fn to_note(&self, mono_ms: i64) -> String {
        let mut lines = String::new();
        for skew in &self.skews {
            let word = match skew.cause {
                Cause::Step => "jump",
                Cause::Start => "start",
                Cause::ZooKeeper => continue,
            };
            let time_ms = skew.offset_ms.saturating_add(mono_ms);
            let _ = writeln!(lines, "{word} {time_ms} {}", skew.until_ms - mono_ms);
        }

        if let Some(until_ms) = self.zookeeper_until_ms {
            let _ = writeln!(lines, "zookeeper {}", (until_ms - mono_ms).max(0));
        }

        for Step { from_ms, to_ms, by_ms } in &self.steps {
            let _ = writeln!(lines, "step {from_ms} {to_ms} {by_ms}");
        }
        if lines.is_empty() { lines } else { format!("{NOTE_VERSION}\n{lines}") }
    }

    /// Continues from a note. One that cannot be read may have had any doubt, so nothing is old for a while.
    pub fn restore(&mut self, mono_ms: i64, note: &str) {
        if self.try_restore(mono_ms, note).is_none() {
            self.add_skew(-mono_ms, mono_ms + STEP_DOUBT_MS, Cause::Start);
        }
    }

    fn try_restore(&mut self, mono_ms: i64, note: &str) -> Option<()> {
        let mut lines = note.lines();
        if lines.next().is_some_and(|version| version != NOTE_VERSION) {
            return None;
        }

        for line in lines {
            let (word, numbers) = line.split_once(' ')?;
            let numbers = numbers.split(' ').map(|number| number.parse().ok());
            match (word, &numbers.collect::<Option<Vec<i64>>>()?[..]) {
                ("jump" | "start", &[time_ms, left_ms]) => {
                    let cause = if word == "jump" { Cause::Step } else { Cause::Start };
                    let until_ms = mono_ms + left_ms.clamp(0, STEP_DOUBT_MS);
                    self.add_skew(time_ms.saturating_sub(mono_ms), until_ms, cause);
                }
                ("zookeeper", &[left_ms]) => {
                    self.zookeeper_until_ms = Some(mono_ms + left_ms.clamp(0, ZOOKEEPER_DOUBT_MS));
                }
                ("step", &[from_ms, to_ms, by_ms]) if by_ms >= 0 => {
                    self.add_step(Step { from_ms, to_ms, by_ms });
                }
                _ => return None,
            }
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: i64 = 60_000;
    const DAY: i64 = 24 * 60 * MINUTE;
    const YEAR: i64 = 365 * DAY;
    const BEGIN: i64 = 1_700_000_000_000;

    struct Machine {
        guard: ClockGuard,
        mono: i64,
        wall: i64,
    }

    impl Machine {
        fn start(wall: i64, note: &str) -> Self {
            let mut guard = ClockGuard::default();
            guard.restore(0, note);
            guard.observe(0, wall);
            Self { guard, mono: 0, wall }
        }

        fn run(&mut self, ms: i64) -> Option<ClockChange> {
            self.mono += ms;
            self.set_clock(ms)
        }

        fn set_clock(&mut self, by_ms: i64) -> Option<ClockChange> {
            self.wall += by_ms;
            self.guard.observe(self.mono, self.wall)
        }

        fn restart(&self) -> Self {
            Self::start(self.wall, &self.guard.to_note(self.mono))
        }

        fn age(&self, timestamp: i64) -> i64 {
            self.guard.age_clock(self.mono, self.wall).age_ms(timestamp)
        }
    }

    #[test]
    fn step_that_is_taken_back_leaves_no_trace() {
        let mut machine = Machine::start(BEGIN, "");
        machine.run(MINUTE);
        assert_eq!(machine.set_clock(YEAR), Some(ClockChange::Forward));
        machine.run(4000);
        assert_eq!(machine.age(BEGIN - DAY), DAY + MINUTE + 4000);
        assert_eq!(machine.set_clock(-YEAR), Some(ClockChange::Back));
        assert_eq!(machine.age(BEGIN), MINUTE + 4000);
        assert_eq!(machine.guard.to_note(machine.mono), "");
    }

    #[test]
    fn drift_is_not_doubted() {
        let mut machine = Machine::start(BEGIN, "");
        for _ in 0..100 {
            assert_eq!(machine.set_clock(5000), None);
        }
        assert_eq!(machine.age(BEGIN), 500_000);
    }

    #[test]
    fn step_counts_after_an_hour_except_for_data_stamped_before_it() {
        let mut machine = Machine::start(BEGIN, "");
        machine.run(MINUTE);
        machine.set_clock(30 * DAY);
        assert_eq!(machine.run(STEP_DOUBT_MS), Some(ClockChange::DoubtEnded));
        for machine in [&machine, &machine.restart()] {
            assert_eq!(machine.age(BEGIN - DAY), 31 * DAY + 61 * MINUTE);
            assert_eq!(machine.age(BEGIN), 61 * MINUTE);
        }
    }

    #[test]
    fn data_stamped_while_the_clock_was_set_back_is_not_old() {
        let mut machine = Machine::start(BEGIN, "");
        machine.run(DAY);
        machine.set_clock(-YEAR);
        let stamped = machine.wall;
        machine.run(MINUTE);
        machine.set_clock(YEAR);
        machine.run(STEP_DOUBT_MS);
        assert_eq!(machine.age(stamped), 61 * MINUTE);
        assert_eq!(machine.age(BEGIN), DAY + 61 * MINUTE);
    }

    #[test]
    fn doubt_outlasts_restarts_and_ends_after_an_hour_of_running() {
        let mut machine = Machine::start(BEGIN + 30 * DAY, "");
        assert!(machine.guard.compare_with_last_write(0, machine.wall, BEGIN));
        for run in 0..3 {
            assert_eq!(machine.age(BEGIN), run * 20 * MINUTE);
            machine.run(20 * MINUTE);
            machine = machine.restart();
        }
        assert_eq!(machine.age(BEGIN), 30 * DAY + 60 * MINUTE);
        assert!(!machine.guard.compare_with_last_write(0, machine.wall, machine.wall - MINUTE));
    }

    #[test]
    fn stored_data_is_as_old_as_the_running_time_since_it_was_stored() {
        let mut machine = Machine::start(BEGIN + DAY, "");
        assert!(machine.guard.compare_with_last_write(0, machine.wall, BEGIN));
        machine.run(10 * MINUTE);
        let appended = machine.wall;
        let stored_at = machine.mono;
        machine.run(MINUTE);
        let age = |machine: &Machine, timestamp| {
            machine.guard.age_clock(machine.mono, machine.wall).stored_age_ms(timestamp, stored_at)
        };

        assert_eq!(age(&machine, appended), MINUTE);
        assert_eq!(age(&machine, BEGIN), 11 * MINUTE, "a timestamp from before the start");
        assert_eq!(age(&machine, appended - 60 * MINUTE), MINUTE, "this clock may be ahead");
        assert!(age(&machine, appended + DAY) < 0, "a timestamp in the future");

        machine.set_clock(YEAR);
        machine.run(MINUTE);
        assert_eq!(age(&machine, appended), 2 * MINUTE, "a step does not count");
    }

    #[test]
    fn zookeepers_time_counts_until_it_agrees_or_a_week_is_over() {
        let mut machine = Machine::start(BEGIN + YEAR, "");
        assert!(machine.guard.compare_with_zookeeper(0, machine.wall, BEGIN));
        machine.run(6 * DAY);
        assert!(!machine.guard.compare_with_zookeeper(machine.mono, machine.wall, BEGIN + 6 * DAY));
        assert_eq!(machine.age(BEGIN), 6 * DAY);
        machine.run(DAY);
        assert_eq!(machine.age(BEGIN), YEAR + 7 * DAY);

        let mut machine = Machine::start(machine.wall, &machine.guard.to_note(machine.mono));
        assert!(
            !machine.guard.compare_with_zookeeper(0, machine.wall, BEGIN),
            "a restart renews nothing"
        );
        machine.guard.compare_with_zookeeper(0, machine.wall, machine.wall);
        assert!(machine.guard.compare_with_zookeeper(machine.mono, machine.wall, BEGIN));
        machine.guard.compare_with_zookeeper(machine.mono, machine.wall, machine.wall);
        assert!(!machine.guard.has_doubts());
    }

    #[test]
    fn many_steps_take_bounded_memory_and_each_is_left_out() {
        let mut machine = Machine::start(BEGIN, "");
        for _ in 0..100 {
            machine.run(1000);
            machine.set_clock(DAY);
        }
        assert_eq!(machine.age(BEGIN - DAY), DAY + 100_000);
        assert_eq!([machine.guard.skews.len(), machine.guard.steps.len()], [MAX_ENTRIES; 2]);
    }

    #[test]
    fn unreadable_note_makes_nothing_old_for_an_hour() {
        for note in ["1\n", "0\njump 5\n", "0\nstep 1 2 -3\n", "\0\0\0"] {
            let mut machine = Machine::start(BEGIN, note);
            assert!(machine.age(BEGIN - YEAR) < 0, "{note:?}");
            machine.run(STEP_DOUBT_MS);
            assert_eq!(machine.age(BEGIN), STEP_DOUBT_MS);
        }
    }
}
