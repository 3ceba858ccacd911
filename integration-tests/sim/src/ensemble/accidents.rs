//! Accidents of small machines: disks that are absent, empty, older or swapped, and clocks that jump. They happen alone, to two
//! machines at once, and while all machines are without power. `copies` has the rules that hold in spite of them.

use std::path::Path;

use harness::rng::Rng;

use super::emptied::Removal;
use super::faults::{Fault, Kind, Planned};
use super::plan::{MS, Plan, SECOND};
use super::scenarios::Scenario;
use super::world::{Event, World};
use crate::disk::Folder;

pub(super) const DATA_DIR: &str = "/data/version-2";
pub(super) const LOG_DIR: &str = "/logs/version-2";
const YEAR_MS: i64 = 365 * 86_400_000;
/// Number of refused starts after which the operator follows the server's message.
const MAX_REFUSALS: u32 = 2;
/// Time after which the operator follows the message of a member that waits for a refill.
const MAX_REFILL_WAIT_US: u64 = 4 * SECOND;

pub const IN_PAIR: &str = "accident of two machines";
pub const IN_POWER_CUT: &str = "accident during a power cut of all";
pub const REFUSED: &str = "server refused folders that do not belong together";
const WITHOUT_LOGS: &str = "member without its logs waited for a refill";
pub const LOST_DATA: &str = "server started with less than it had";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mishap {
    /// for one or two starts
    Absent,
    Empty,
    Older,
    /// with another machine's, for one or two starts
    Swapped,
    /// by a year, for four seconds
    ClockAhead,
    ClockBack,
    /// by years, until NTP sets it
    ClockWrongAtBoot,
}

impl Mishap {
    pub const ALL: &[Self] = &[
        Self::Absent,
        Self::Empty,
        Self::Older,
        Self::Swapped,
        Self::ClockAhead,
        Self::ClockBack,
        Self::ClockWrongAtBoot,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Absent => "accident: disk absent",
            Self::Empty => "accident: disk empty",
            Self::Older => "accident: disk older",
            Self::Swapped => "accident: disks swapped",
            Self::ClockAhead => "accident: clock a year ahead",
            Self::ClockBack => "accident: clock a year back",
            Self::ClockWrongAtBoot => "accident: clock wrong at boot",
        }
    }
}

/// Folders that an accident strikes. A machine with one folder always loses both.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Disks {
    Data,
    Logs,
    Both,
}

#[derive(Debug, Clone, Copy)]
pub struct Accident {
    pub at: u64,
    pub mishap: Mishap,
    /// the mishap of a second machine at the same moment
    pub second: Option<Mishap>,
    pub disks: Disks,
    /// all machines lose power, and the others return after the struck ones
    pub is_in_power_cut: bool,
    /// age of the files on an older disk
    pub age_us: u64,
    pub pick: u64,
}

/// Step of an accident.
#[derive(Debug)]
pub enum Step {
    /// The operator copies all disks, for the accident with this index.
    Copy(usize),
    Strike(usize),
    /// The server is switched off, and misses the next writes.
    Outdate(usize),
    /// Of the two others, one gets a new disk and one starts late.
    NewDisk {
        outdated: usize,
    },
    /// The operator removes the files of a running member.
    Remove(Removal),
    /// All stop, and the member with all transactions starts last.
    RestartAfter(Removal),
    /// The operator copies the files of all voters, and later brings most of them back.
    BackUp,
    RollBack(Vec<[Folder; 2]>),
    /// The operator copies the card of a follower, and starts both.
    CopyCard,
    /// The operator replaces a follower, while the other one is off.
    ReplaceFollower,
    /// The removed server is about to join again, and reaches only the member that has missed its removal.
    ReturnRemoved {
        removed: usize,
        outdated: usize,
    },
    /// The server gets its own disks back.
    Return(usize),
    /// The operator empties a member that no quorum has refilled since its start.
    GiveUp {
        server: usize,
        life: u64,
    },
    SetClock {
        server: usize,
        by_ms: i64,
    },
}

/// Effects of accidents on one machine.
#[derive(Debug, Default)]
pub struct Aftermath {
    /// copies of its folders, by the index of the accident that brings them back
    copies: Vec<(usize, [Folder; 2])>,
    away: Option<Away>,
    /// an accident has changed its folders since its last start
    pub(super) is_struck: bool,
    /// the folders may not belong together
    pub(super) may_refuse: bool,
    /// one folder is as it was, so a start must not accept less than the server had
    must_be_whole: bool,
    refusals: u32,
}

/// Disks that will return.
#[derive(Debug)]
struct Away {
    disks: Disks,
    /// the absent files, or the machine that has them
    place: Place,
    starts_left: u32,
    has_started: bool,
}

#[derive(Debug)]
enum Place {
    Shelf([Folder; 2]),
    Machine(usize),
}

impl Plan {
    /// The random run of a seed, with two to five accidents among a few other faults.
    pub fn with_accidents(seed: u64) -> Self {
        let mut rng = Rng::new(seed ^ 0xacc1_de27);
        let mut plan = Self::calm(seed);
        plan.voters = *rng.pick(&[3, 3, 3, 3, 5, 1]);
        plan.observers = *rng.pick(&[0, 0, 1]);
        plan.keepers = 1;
        plan.tick_time_ms = *rng.pick(&[200, 400, 500]);
        plan.commit_log_count = *rng.pick(&[5, 30, 500]);
        plan.snap_count = *rng.pick(&[20, 100, 1000]);
        plan.snapshot_size_factor = *rng.pick(&[-1.0, 0.33, 100.0]);
        plan.think_us = *rng.pick(&[250, 400]) * MS;
        plan.purges = rng.chance(50);
        plan.observer_masters = rng.chance(50);
        plan.waits_for_room = true;
        plan.has_log_disk = rng.chance(60);
        let moment = |rng: &mut Rng| 3 * SECOND + rng.next_u64() % (33 * SECOND);
        for _ in 0..rng.below(10) {
            let (at, fault) = (moment(&mut rng), Fault::random(&mut rng, false));
            // A damaged member needs a quorum of others with all their data.
            if fault.kind != Kind::BitFlip {
                plan.faults.push(Planned { at, fault });
            }
        }
        for _ in 0..2 + rng.below(4) {
            let mishap = *rng.pick(Mishap::ALL);
            let other = if rng.chance(60) { mishap } else { *rng.pick(Mishap::ALL) };
            plan.accidents.push(Accident {
                at: moment(&mut rng),
                mishap,
                second: rng.chance(50).then_some(other),
                disks: *rng.pick(&[Disks::Data, Disks::Logs, Disks::Both, Disks::Both]),
                is_in_power_cut: rng.chance(40),
                age_us: 100 * MS + rng.next_u64() % (10 * SECOND),
                pick: rng.next_u64(),
            });
        }
        plan.vary_detection()
    }
}

impl World {
    pub(super) fn schedule_accidents(&mut self) {
        self.schedule_removal();
        if let Some(at) = self.plan.replacement_at {
            self.schedule(at, Event::Accident(Step::ReplaceFollower));
        }
        if let Some(at) = self.plan.copy_at {
            self.schedule(at, Event::Accident(Step::CopyCard));
        }
        if let Some(at) = self.plan.backup_at {
            self.schedule(at, Event::Accident(Step::BackUp));
        }
        if let Some(at) = self.plan.new_disk_at {
            let outdated = self.rng.below(3);
            self.schedule(at, Event::Accident(Step::Outdate(outdated)));
            self.schedule(at + 6 * SECOND, Event::Accident(Step::NewDisk { outdated }));
        }
        for (index, accident) in self.plan.accidents.clone().into_iter().enumerate() {
            let copied_at = accident.at.saturating_sub(accident.age_us);
            self.schedule(copied_at, Event::Accident(Step::Copy(index)));
            self.schedule(accident.at, Event::Accident(Step::Strike(index)));
        }
    }

    pub(super) fn take_accident_step(&mut self, step: Step) {
        match step {
            Step::Copy(index) => {
                let Accident { mishap, second, .. } = self.plan.accidents[index];
                if mishap == Mishap::Older || second == Some(Mishap::Older) {
                    for server in &mut self.servers {
                        let copy =
                            [DATA_DIR, LOG_DIR].map(|dir| server.disk.folder(Path::new(dir)));
                        server.aftermath.copies.push((index, copy));
                    }
                }
            }
            Step::Strike(index) => self.begin_accident(index),
            Step::Outdate(server) => self.power_cut(server),
            Step::NewDisk { outdated } => self.start_with_new_disk(outdated),
            Step::Remove(removal) => self.remove_files(removal),
            Step::RestartAfter(removal) => self.restart_after(removal),
            Step::CopyCard => self.copy_card(),
            Step::ReplaceFollower => self.replace_follower(),
            Step::ReturnRemoved { removed, outdated } => self.return_removed(removed, outdated),
            Step::BackUp => self.back_up(),
            Step::RollBack(backups) => self.roll_back(backups),
            Step::Return(server) => self.return_disks(server),
            Step::GiveUp { server, life } => self.give_up_refill(server, life),
            Step::SetClock { server, by_ms } => self.servers[server].wall_offset_ms += by_ms,
        }
    }

    fn start_with_new_disk(&mut self, outdated: usize) {
        let emptied = (outdated + 1 + self.rng.below(2)) % 3;
        let whole = 3 - outdated - emptied;
        self.power_cut(whole);
        self.replace_disks(emptied, Disks::Both, Default::default());

        for (server, max_delay_us) in
            [(outdated, 300 * MS), (emptied, 300 * MS), (whole, 2 * SECOND)]
        {
            let at = self.now + 50 * MS + self.rng.next_u64() % max_delay_us;
            self.schedule(at, Event::Start { server });
        }
    }

    fn begin_accident(&mut self, index: usize) {
        let accident = self.plan.accidents[index];
        self.log(|| format!("{accident:?}"));
        let mut rng = Rng::new(accident.pick);
        let is_sound = |server: &usize| {
            let aftermath = &self.servers[*server].aftermath;
            aftermath.away.is_none() && !aftermath.is_struck
        };
        let mut sound: Vec<usize> = (0..self.servers.len()).filter(is_sound).collect();
        let first = rng.below(sound.len().max(1));
        sound.rotate_left(first);
        let mut others_return_at = self.now;
        if accident.is_in_power_cut {
            self.coverage.happened(IN_POWER_CUT);
            others_return_at += rng.next_u64() % (6 * SECOND);
            (0..self.servers.len()).for_each(|server| self.power_cut(server));
        }
        for (n, mishap) in
            [Some(accident.mishap), accident.second].into_iter().flatten().enumerate()
        {
            let needed = if mishap == Mishap::Swapped { 2 } else { 1 };
            let Some(rest) = sound.len().checked_sub(needed) else {
                continue;
            };
            let struck = sound.split_off(rest);
            self.log(|| format!("{mishap:?} strikes the indexes {struck:?}"));
            self.coverage.fault(mishap.name());
            if n == 1 {
                self.coverage.happened(IN_PAIR);
            }
            self.apply_mishap(mishap, index, &struck, &mut rng);
            for server in struck {
                self.schedule(
                    self.now + 50 * MS + rng.next_u64() % (300 * MS),
                    Event::Start { server },
                );
            }
        }
        if accident.is_in_power_cut {
            for server in 0..self.servers.len() {
                self.schedule(others_return_at + 50 * MS, Event::Start { server });
            }
        }
    }

    fn apply_mishap(&mut self, mishap: Mishap, index: usize, struck: &[usize], rng: &mut Rng) {
        let disks =
            if self.plan.has_log_disk { self.plan.accidents[index].disks } else { Disks::Both };
        let (server, starts_left) = (struck[0], 1 + rng.below(2) as u32);
        let away = |place| Some(Away { disks, place, starts_left, has_started: false });
        match mishap {
            Mishap::Absent => {
                let own = self.replace_disks(server, disks, Default::default());
                self.servers[server].aftermath.away = away(Place::Shelf(own));
            }
            Mishap::Empty => drop(self.replace_disks(server, disks, Default::default())),
            Mishap::Older => {
                let copies = &mut self.servers[server].aftermath.copies;
                let copy =
                    copies.iter().position(|(of, _)| *of == index).map(|at| copies.remove(at).1);
                self.replace_disks(server, disks, copy.unwrap_or_default());
                // The end of a log that is still being written is recorded nowhere else.
                self.servers[server].aftermath.must_be_whole = false;
            }
            Mishap::Swapped => {
                self.swap_disks(server, struck[1], disks);
                self.servers[server].aftermath.away = away(Place::Machine(struck[1]));
                self.servers[struck[1]].aftermath.away = away(Place::Machine(server));
            }
            Mishap::ClockAhead => {
                self.set_clock(self.leader().unwrap_or(server), YEAR_MS, 4 * SECOND)
            }
            Mishap::ClockBack => {
                self.set_clock(self.leader().unwrap_or(server), -YEAR_MS, 4 * SECOND)
            }
            Mishap::ClockWrongAtBoot => {
                self.power_cut(server);
                let by_ms = *rng.pick(&[YEAR_MS, -10 * YEAR_MS]);
                self.set_clock(server, by_ms, SECOND + rng.next_u64() % (10 * SECOND));
            }
        }
    }

    fn give_up_refill(&mut self, server: usize, life: u64) {
        let member = &self.servers[server];
        if member.life != life || !member.refills || member.aftermath.away.is_some() {
            return;
        }

        self.replace_disks(server, Disks::Both, Default::default());
        self.servers[server].aftermath.may_refuse = false;
        self.schedule(self.now + 100 * MS, Event::Start { server });
    }

    fn set_clock(&mut self, server: usize, by_ms: i64, lasts: u64) {
        self.servers[server].wall_offset_ms += by_ms;
        self.schedule(self.now + lasts, Event::Accident(Step::SetClock { server, by_ms: -by_ms }));
    }

    /// Switches a machine off, and gives it other files. Returns those that it had.
    pub(super) fn replace_disks(
        &mut self,
        index: usize,
        disks: Disks,
        [data, logs]: [Folder; 2],
    ) -> [Folder; 2] {
        self.power_cut(index);
        let server = &mut self.servers[index];
        server.disk.power_cycle();
        server.owed.clear();
        // A member that waits for a refill may have lost its other folder already.
        let is_single = disks != Disks::Both && !server.refills;
        let aftermath = &mut server.aftermath;
        (aftermath.is_struck, aftermath.must_be_whole) = (true, is_single);
        // An older copy may be of a moment at which the machine had a wrong disk.
        aftermath.may_refuse = self.plan.has_log_disk;
        let replace = |dir, files, spared| match disks == spared {
            true => Folder::new(),
            false => server.disk.replace_folder(Path::new(dir), files),
        };
        [replace(DATA_DIR, data, Disks::Logs), replace(LOG_DIR, logs, Disks::Data)]
    }

    fn swap_disks(&mut self, one: usize, other: usize, disks: Disks) {
        let of_one = self.replace_disks(one, disks, Default::default());
        let of_other = self.replace_disks(other, disks, of_one);
        self.replace_disks(one, disks, of_other);
    }

    pub(super) fn return_disks(&mut self, server: usize) {
        let Some(away) = self.servers[server].aftermath.away.take() else {
            return;
        };
        self.log(|| format!("server {} gets its disks back", server + 1));
        let (mut returned, mut has_started) = (vec![server], away.has_started);
        match away.place {
            Place::Shelf(own) => drop(self.replace_disks(server, away.disks, own)),
            Place::Machine(other) => {
                has_started |=
                    self.servers[other].aftermath.away.take().is_some_and(|away| away.has_started);
                self.swap_disks(server, other, away.disks);
                returned.push(other);
            }
        }
        for server in returned {
            // Starts that were refused must have left everything as it was.
            let aftermath = &mut self.servers[server].aftermath;
            (aftermath.may_refuse, aftermath.must_be_whole) = (has_started, !has_started);
            self.schedule(self.now + 100 * MS, Event::Start { server });
        }
    }

    /// Notes a start that has succeeded. The server's history ended at `had`, and ends at `has` now.
    pub(super) fn on_started(&mut self, index: usize, had: i64, has: i64) {
        // A member that waits for a refill has no vote, so it need not be whole.
        let is_without_logs = self.servers[index].refills && !self.plan.accidents.is_empty();
        if is_without_logs {
            self.coverage.happened(WITHOUT_LOGS);
            let give_up = Step::GiveUp { server: index, life: self.servers[index].life };
            self.schedule(self.now + MAX_REFILL_WAIT_US, Event::Accident(give_up));
        }

        let aftermath = &mut self.servers[index].aftermath;
        (aftermath.may_refuse, aftermath.refusals) = (false, 0);
        if let Some(away) = &mut aftermath.away {
            away.has_started = true;
        }
        if std::mem::take(&mut aftermath.is_struck) && !is_without_logs {
            match aftermath.must_be_whole {
                true => self.check_start_is_whole(index, had, has),
                false => self.note_lost_data(index, had),
            }
        }
        if self.servers[index].aftermath.away.is_some() {
            let runs_for = SECOND + self.rng.next_u64() % (3 * SECOND);
            self.count_start(index, runs_for);
        }
    }

    /// Notes a start that was refused. Returns whether an accident explains that.
    pub(super) fn on_refused(&mut self, index: usize) -> bool {
        let aftermath = &mut self.servers[index].aftermath;
        if !aftermath.may_refuse {
            return false;
        }
        self.coverage.happened(REFUSED);
        aftermath.refusals += 1;
        if aftermath.away.is_none() && aftermath.refusals >= MAX_REFUSALS {
            // The operator moves both folders away, whether or not the others serve.
            self.replace_disks(index, Disks::Both, Default::default());
            self.servers[index].aftermath.may_refuse = false;
        }
        self.count_start(index, 300 * MS);
        true
    }

    fn count_start(&mut self, server: usize, runs_for: u64) {
        let Some(away) = &mut self.servers[server].aftermath.away else {
            return;
        };
        away.starts_left = away.starts_left.saturating_sub(1);
        let event = match away.starts_left {
            0 => Event::Accident(Step::Return(server)),
            _ => Event::Restart { server },
        };
        self.schedule(self.now + runs_for, event);
    }
}

/// Adds the same accident at two moments.
fn twice(plan: &mut Plan, rng: &mut Rng, (mishap, second): (Mishap, Option<Mishap>), disks: Disks) {
    (plan.keepers, plan.clients, plan.think_us) = (1, 2, 100 * MS);
    for at in [4 * SECOND, 15 * SECOND] {
        plan.accidents.push(Accident {
            at: at + rng.next_u64() % SECOND,
            mishap,
            second,
            disks,
            is_in_power_cut: second.is_some(),
            age_us: 2 * SECOND,
            pick: rng.next_u64(),
        });
    }
}

pub(super) const LOG_DISK_ABSENT: Scenario = Scenario {
    name: "the log disk is not mounted",
    issues: &[],
    premise: &[WITHOUT_LOGS],
    build: |plan, rng| {
        plan.has_log_disk = true;
        twice(plan, rng, (Mishap::Absent, None), Disks::Logs);
    },
};

pub(super) const TWO_EMPTIED: Scenario = Scenario {
    name: "two emptied members start first",
    issues: &[],
    premise: &[LOST_DATA, super::copies::FORKED],
    build: |plan, rng| twice(plan, rng, (Mishap::Empty, Some(Mishap::Empty)), Disks::Both),
};

pub(super) const NEW_DISK: Scenario = Scenario {
    name: "an emptied and an outdated member start first",
    issues: &[261],
    premise: &[LOST_DATA],
    build: |plan, rng| {
        (plan.voters, plan.keepers) = (3, 1);
        plan.new_disk_at = Some(4 * SECOND + rng.next_u64() % SECOND);
    },
};

pub(super) const TWO_OLDER: Scenario = Scenario {
    name: "two members with older disks start first",
    issues: &[],
    premise: &[LOST_DATA, super::copies::FORKED],
    build: |plan, rng| twice(plan, rng, (Mishap::Older, Some(Mishap::Older)), Disks::Both),
};

pub(super) const CLOCK_AHEAD: Scenario = Scenario {
    name: "the leader's clock is a year ahead",
    issues: &[],
    premise: &["node with a TTL removed"],
    build: |plan, rng| {
        twice(plan, rng, (Mishap::ClockAhead, None), Disks::Both);
        (plan.clients, plan.think_us) = (4, 40 * MS);
    },
};
