//! Faults of ensembles: kinds of faults, how long they last, and what each does to the world.

use std::path::Path;

use harness::rng::Rng;
use zk_service::ids::ServerId;

use super::plan::{MS, SECOND};
use super::ports::Stranger;
use super::server::id_of;
use super::world::{Event, World};

macro_rules! kinds {
    ($($(#[$m:meta])* $name:ident = $text:literal),* $(,)?) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Kind { $($(#[$m])* $name),* }

        impl Kind {
            pub const ALL: &'static [Kind] = &[$(Kind::$name),*];

            pub fn name(self) -> &'static str {
                match self { $(Self::$name => $text),* }
            }
        }
    };
}

kinds! {
    /// the process ends, its files stay as they are
    Kill = "kill",
    PowerCut = "power cut",
    /// at the n-th write, sync or rename from now
    PowerCutAtWrite = "power cut at a write",
    /// the process ends at the n-th of them, and the machine keeps running
    KillAtWrite = "kill at a write",
    CrashAll = "power cut of all",
    BitFlip = "bit flip",
    DiskFull = "disk full",
    FailedSync = "failed sync",
    SlowDisk = "slow disk",
    Pause = "pause",
    ClockJump = "clock jump",
    Partition = "partition",
    OneWay = "one-way partition",
    LeaderCut = "leader cut off",
    /// with a minority of the followers and with observers; in one direction or both
    LeaderSideCut = "leader's side cut off",
    /// a minority of the followers and observers; in one direction or both
    LearnersCut = "learners cut off",
    PairCut = "leader cut off from one server",
    LeaderPause = "leader paused",
    /// which TCP sends again
    PacketLoss = "packet loss",
    LinkLoss = "link loss",
    ElectionLoss = "election messages lost",
    Delay = "delay",
    /// another program has a server's quorum port
    PortTaken = "quorum port taken",
    ClientCut = "client cut off",
    ClientSilent = "client silent",
    Reconfigured = "restart with another configuration",
    /// by a client's `reconfig`
    Members = "members change",
    /// packets of the leader wait behind data on their links, and all disks sync slowly; votes have their own connections
    Overload = "narrow links and slow syncs",
    /// the leader's machine is gone, and no peer is notified
    DarkLeader = "leader's machine dark",
    /// the leader dies, and a moment later a follower starts again
    RestartAfterLeader = "restart after the leader's death",
    /// others do not reach a server's quorum port, and there is an election
    PortClosed = "quorum port out of reach",
    /// a disk does nothing for a while, and there is an election
    HungDisk = "hung disk",
    /// a server stands still for a moment
    ShortPause = "short pause",
    /// the newest log and the newest snapshot of one server, which then starts again
    Damage = "newest files damaged",
    /// an operator keeps a snapshot, and restores the one that was kept before
    Restore = "restore",
}

/// Faults that may happen at any time; a plan has damages and restores or not, and the six before them have plans of their own.
const RANDOM: &[Kind] = Kind::ALL.split_at(Kind::ALL.len() - 8).0;

/// One fault: what, to whom, for how long.
#[derive(Debug, Clone, Copy)]
pub struct Fault {
    pub kind: Kind,
    /// chooses the server, the link, the client
    pub pick: u64,
    pub lasts: u64,
}

#[derive(Debug, Clone, Copy)]
pub struct Planned {
    pub at: u64,
    pub fault: Fault,
}

impl Fault {
    pub fn random(rng: &mut Rng, reconfig: bool) -> Self {
        let lasts = match rng.below(3) {
            0 => 50 * MS + rng.next_u64() % (300 * MS),
            1 => 300 * MS + rng.next_u64() % (2 * SECOND),
            _ => SECOND + rng.next_u64() % (7 * SECOND),
        };
        let mut kind = *rng.pick(RANDOM);
        // The operator of a dynamic ensemble is a busy one.
        if reconfig && rng.chance(15) {
            kind = Kind::Members;
        } else if !reconfig && kind == Kind::Members {
            kind = Kind::Reconfigured;
        }
        Self { kind, pick: rng.next_u64(), lasts }
    }
}

impl World {
    /// A fault begins.
    pub(super) fn inject(&mut self, fault: Fault) {
        let n = self.servers.len();
        let mut rng = Rng::new(fault.pick);
        let one = rng.below(n);
        let until = self.now + fault.lasts;
        self.coverage.fault(fault.kind.name());
        match fault.kind {
            Kind::Kill => {
                self.kill(one);
                self.schedule(until, Event::Start { server: one });
            }
            Kind::PowerCut => {
                self.power_cut(one);
                self.schedule(until, Event::Start { server: one });
            }
            Kind::CrashAll => {
                for server in 0..n {
                    self.power_cut(server);
                    let at = self.now + 50 * MS + rng.next_u64() % (SECOND);
                    self.schedule(at, Event::Start { server });
                }
            }
            Kind::PowerCutAtWrite | Kind::KillAtWrite => {
                let n = 1 + rng.below(12) as u64;
                self.servers[one].fail_after(n, fault.kind == Kind::KillAtWrite);
            }
            Kind::BitFlip => self.flip(one, &mut rng),
            Kind::Damage => {
                self.damage(one, &mut rng);
                self.power_cut(one);
                self.schedule(until, Event::Start { server: one });
            }
            Kind::DiskFull => self.fill_disk(one, rng.below(3000) as u64, until),
            Kind::FailedSync => self.servers[one].disk.fail_syncs(1),
            Kind::SlowDisk => {
                self.servers[one].disk_us = 50 * MS + rng.next_u64() % (900 * MS);
                self.schedule(until, Event::DiskFast { server: one });
            }
            Kind::Overload => {
                self.backlog = self.now..until;
                for server in 0..n {
                    self.servers[server].disk_us = rng.next_u64() % (2 * SECOND);
                    self.schedule(until, Event::DiskFast { server });
                }
            }
            Kind::Pause => self.pause(one, until),
            Kind::LeaderPause => self.pause(self.leader().unwrap_or(one), until),
            Kind::ClockJump => {
                let jump = rng.below(7_200_000) as i64 - 3_600_000;
                self.servers[one].wall_offset_ms += jump;
            }
            Kind::Partition => {
                let side: Vec<bool> = (0..n).map(|_| rng.chance(50)).collect();
                let cut = |a: usize, b: usize| side[a] != side[b];
                self.block(cut, until);
            }
            Kind::OneWay => {
                let all = rng.chance(50);
                let other = (one + 1 + rng.below(n.max(2) - 1)) % n;
                self.block(|a, b| a == one && (b == other || all), until);
            }
            Kind::LeaderCut => {
                let leader = self.leader().unwrap_or(one);
                self.block(|a, b| a == leader || b == leader, until);
            }
            Kind::LeaderSideCut => self.cut_leader_side(&mut rng, until),
            Kind::LearnersCut => self.cut_learners(&mut rng, until),
            Kind::PairCut => self.cut_pair(&mut rng, until),
            Kind::PacketLoss => self.lose_packets(&mut rng, until),
            Kind::LinkLoss => self.break_links(&mut rng),
            Kind::ElectionLoss => {
                self.election_loss = 20 + rng.below(70);
                self.schedule(until, Event::ElectionCalm);
            }
            Kind::Delay => {
                self.slowness = 5 + rng.next_u64() % 100;
                self.schedule(until, Event::NetFast);
            }
            Kind::PortTaken => {
                let silent = rng.chance(70);
                self.take_port(one, Stranger { until, silent });
            }
            Kind::ClientCut => {
                let client = rng.below(self.clients.len());
                self.cut_client(client);
            }
            Kind::ClientSilent => {
                let client = rng.below(self.clients.len());
                self.clients[client].silent_until = until;
            }
            Kind::Reconfigured => {
                self.kill(one);
                let server = &mut self.servers[one];
                server.snap_count = *rng.pick(&[5, 50, 10_000]);
                server.commit_log_count = *rng.pick(&[1, 20, 500]);
                server.sync_limit = 2 + rng.below(6) as u64;
                self.schedule(until, Event::Start { server: one });
            }
            Kind::DarkLeader
            | Kind::RestartAfterLeader
            | Kind::PortClosed
            | Kind::HungDisk
            | Kind::ShortPause => self.inject_one_of_few(fault),
            Kind::Members => self.change_members(&mut rng),
            Kind::Restore => self.keep_and_restore(),
        }
    }
}

impl World {
    /// More damaged servers than one are more than an ensemble of three survives.
    fn may_be_damaged(&self, index: usize) -> bool {
        let view = self.facts.active();
        let id = id_of(index);
        let others = view.voters().iter().copied().filter(|&other| other != id);
        let others: Vec<ServerId> = others.collect();
        !self.servers.iter().any(|server| server.damaged)
            && !self.members_may_change()
            && view.server(id).is_some()
            && view.is_quorum(&others)
    }

    /// Damages files as a worn card does: the beginning of the newest log can't be read, nor the
    /// newest snapshot.
    fn damage(&mut self, index: usize, rng: &mut Rng) {
        if !self.may_be_damaged(index) {
            return;
        }
        let server = &mut self.servers[index];
        let files = server.disk.files();
        for prefix in ["log.", "snapshot."] {
            let of_kind = files.iter().filter(|(_, len)| *len > 16);
            let newest = of_kind.max_by_key(|(path, _)| zxid_in(path, prefix));
            if let Some((path, _)) = newest.filter(|(path, _)| zxid_in(path, prefix).is_some()) {
                server.disk.flip_bit(path, rng.below(4), rng.below(8) as u8);
                server.damaged = true;
            }
        }
    }

    /// A bit of an old log or a snapshot changes on the medium. The newest log is not touched: at its end a changed bit
    /// cannot be distinguished from an incomplete write.
    fn flip(&mut self, index: usize, rng: &mut Rng) {
        if !self.may_be_damaged(index) {
            return;
        }
        let server = &mut self.servers[index];
        let mut files = server.disk.files();
        let newest = files.iter().filter_map(|(path, _)| zxid_in(path, "log.")).max();
        files.retain(|(path, len)| {
            let log = zxid_in(path, "log.");
            let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
            *len > 0 && (log.is_some() && log != newest || name.starts_with("snapshot."))
        });
        if files.is_empty() {
            return;
        }
        let (path, len) = rng.pick(&files).clone();
        server.disk.flip_bit(&path, rng.below(len), rng.below(8) as u8);
        server.damaged = true;
    }
}

/// The zxid in the name of a log, or of a snapshot.
fn zxid_in(path: &Path, prefix: &str) -> Option<i64> {
    let name = path.file_name()?.to_str()?;
    i64::from_str_radix(name.strip_prefix(prefix)?, 16).ok()
}
