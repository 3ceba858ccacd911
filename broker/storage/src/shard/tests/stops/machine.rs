//! The log directories, the broker's start on them, and the look at the log that it has loaded.

use std::collections::BTreeMap;
use std::error::Error;
use std::os::unix::fs::FileExt;
use std::sync::mpsc;

use broker_common::clock::Clock;
use broker_common::set_aside;
use proto::kafka::Uuid;
use proto::records::{Batch, Batches, set_leader_epoch};

use super::*;
use crate::log::ops::tests::Recorder;
use crate::log::{
    Disk, Log, PeerAnswer, PeerRecords, Room, file, finish_repair, inspection_from, plan_repair,
};
use crate::shard::serve::command::Command;
use crate::shard::shared::context::ShardContext;
use crate::shard::shared::deleted_topics::is_kept;
use crate::shard::shared::placement::Dirs;
use crate::shard::shared::routes::Routes;
use crate::shard::startup::load::load_all;
use crate::shard::tests::moves::until;
use crate::threads::{Purpose, Threads};

pub(super) const NOW: i64 = 1_700_000_000_000;
pub(super) const TOPIC_ID: Uuid = Uuid([7; 16]);

/// The result of a start.
pub(super) struct Started {
    log: Result<Option<Box<Log>>, StartError>,
    inventory: Inventory,
}

pub(super) struct Machine {
    _folder: tempfile::TempDir,
    pub(super) recorder: Arc<Recorder>,
    pub(super) dirs: Vec<PathBuf>,
    pub(super) value_bytes: usize,
    pub(super) is_compacted: bool,
    /// The log of an intact replica.
    pub(super) peer: BTreeMap<i64, Row>,
    /// A shard without a worker, whose queue gets the loaded log.
    pub(super) shards: Shards,
    commands: tokio::sync::mpsc::Receiver<Command>,
}

/// Returns settings with which no timer changes the disk.
fn settings() -> LogManagerSettings {
    LogManagerSettings {
        io_threads: 1,
        initial_task_delay: Duration::MAX,
        high_watermark_checkpoint_interval: Duration::MAX,
        file_delete_delay: Duration::from_hours(1),
        cleaner: CleanerSettings { enabled: false, ..Default::default() },
        set_aside: SetAsideLimits { deleted_topic_ms: 1 << 40, ..Default::default() },
        min_free_bytes: Some(0),
        ..Default::default()
    }
}

fn row_of(batch: &Batch) -> Option<Row> {
    batch.check_crc().unwrap();
    let mut scratch = Vec::new();
    let record = batch.records(&mut scratch, 1 << 20).unwrap().next()?.unwrap();
    let key = record.key.unwrap()[0];
    let letter = if record.value.is_some() { key } else { key.to_ascii_uppercase() };
    Some(Row { offset: record.offset, epoch: batch.header.leader_epoch, letter })
}

fn read_rows(log: &mut Log) -> Result<Vec<Row>, Box<dyn Error>> {
    let mut rows = Vec::new();
    let mut next = log.log_start();
    while next < log.log_end() {
        let plan = log.read(next, 1 << 20, Isolation::LogEnd, true, Disk::Wait)?;
        let mut bytes = vec![0; plan.len];
        plan.file.ok_or("a read gets nothing")?.read_exact_at(&mut bytes, plan.position)?;
        for batch in Batches::new(&bytes).map(Result::unwrap) {
            rows.extend(row_of(&batch));
            next = batch.header.next_offset();
        }
    }
    Ok(rows)
}

/// Inspects all segments, and returns the number of findings.
pub(super) fn inspect(log: &mut Log) -> usize {
    let mut offset = 0;
    let mut count = 0;
    while let Some(inspection) = inspection_from(log, offset) {
        offset = inspection.base_offset() + 1;
        count += log.apply_findings(inspection.run(&mut |_| true).unwrap());
    }
    count
}

/// Gives the log the role that a move needs, and waits for the end of any move.
pub(super) fn finish_move(manager: &LogManager) {
    let follow = |hosted: &mut Partition| {
        hosted.become_follower(&assigned(2, 9, &[1, 2]));
        Ok(())
    };
    manager.shards().blocking_run_on(&tp(0), follow).unwrap();
    run(until("the end of the move", async || manager.moves.all().is_empty()));
}

impl Machine {
    pub(super) fn new() -> Self {
        // On a real disk, each inspection would wait until its files are written.
        let folder = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let recorder = Recorder::new(folder.path());

        let throttles = Throttles::new(Window::default(), Window::default());
        let context = ShardContext::new(Duration::from_secs(30), false, Clock::start(), throttles);
        let threads = Threads::start(Purpose { name: "unused", sockets: false, blocking: 1 }, 1);
        let (sender, commands) = tokio::sync::mpsc::channel(8);
        let routes = Routes::new(Vec::new(), 1);
        Self {
            _folder: folder,
            dirs: vec![recorder.root.join("a")],
            recorder,
            value_bytes: 10,
            is_compacted: false,
            peer: BTreeMap::new(),
            shards: Shards::new(
                vec![sender],
                Vec::new(),
                routes,
                threads.unwrap(),
                Arc::default(),
                Arc::new(context),
            ),
            commands,
        }
    }

    /// Returns settings with which a segment has three records.
    pub(super) fn config(&self) -> LogConfig {
        LogConfig {
            segment_bytes: 3 * (self.value_bytes as u64 + 80),
            index_interval_bytes: 100,
            compact: self.is_compacted,
            delete: !self.is_compacted,
            ..LogConfig::default()
        }
    }

    pub(super) fn encode<'a>(&self, rows: impl IntoIterator<Item = &'a Row>) -> Bytes {
        let mut all = Vec::new();
        for row in rows {
            let mut builder = BatchBuilder::new(BatchOptions {
                base_offset: row.offset,
                producer_id: 1,
                producer_epoch: 0,
                base_sequence: row.offset as i32,
                ..BatchOptions::default()
            });
            let key = [row.letter.to_ascii_lowercase()];
            let value = row.letter.is_ascii_lowercase().then(|| vec![row.letter; self.value_bytes]);
            builder.append(NOW + row.offset, Some(&key), value.as_deref(), std::iter::empty());
            let mut bytes = builder.build().unwrap();
            set_leader_epoch(&mut bytes, row.epoch);
            all.extend(bytes);
        }
        all.into()
    }

    pub(super) fn restore(&self, image: &Image, has_power: bool) {
        image.restore(&self.recorder.root);
        if has_power {
            BootNotes::read(&LogDirs::open(&self.dirs).unwrap()).unwrap().write().unwrap();
        }
    }

    /// Runs the part of [`LogManager::start`] that recovers the disks.
    pub(super) fn start(&mut self) -> Started {
        let facts =
            |path: &PathBuf| DirFacts { path: path.clone(), is_own: true, may_lack_records: false };
        let facts = self.dirs.iter().map(facts).collect();
        let inventory = Inventory::open(facts, false, BrokerId(1), BrokerId::NONE);

        let log_dirs = LogDirs::open(&self.dirs).unwrap();
        let full = self.shards.context().full.clone();
        let dirs = Dirs::new(log_dirs, mpsc::channel().0, full, &settings());
        let config = self.config();
        let loaded = load_all(&dirs, &self.shards, &|_: &str| config.clone(), &settings());
        let log = loaded.map(|_| match self.commands.try_recv().ok()? {
            Command::Host { log, .. } if !dirs.any_has_failed() => Some(log),
            _ => panic!("a directory has failed"),
        });
        Started { log, inventory }
    }

    pub(super) fn start_manager(&self) -> LogManager {
        let config = self.config();
        let dirs = LogDirs::open(&self.dirs).unwrap();
        LogManager::start(dirs, &settings(), |_| config.clone()).unwrap()
    }

    pub(super) fn folders_with_end(&self, end: &str) -> Vec<PathBuf> {
        let mut folders = Vec::new();
        for dir in &self.dirs {
            let names = file::list(dir, true).unwrap();
            folders
                .extend(names.iter().filter(|name| name.ends_with(end)).map(|name| dir.join(name)));
        }
        folders
    }

    fn has_kept_log(&self) -> bool {
        self.folders_with_end("-delete").iter().any(|folder| is_kept(folder))
    }

    pub(super) fn has_interrupted_work(&self) -> bool {
        self.has_kept_log() || !self.folders_with_end("-future").is_empty()
    }

    /// Lets a broker with all its threads end a move, or bring a deleted topic back.
    pub(super) fn finish_interrupted_work(&self) {
        // The thread of removals outlasts its broker, and must not meet the next image.
        let remove = |folder: &PathBuf| file::remove_dir(folder).unwrap();
        self.folders_with_end("-delete").iter().filter(|one| !is_kept(one)).for_each(remove);
        let manager = self.start_manager();
        if self.has_kept_log() {
            run(manager.reopen_deleted(&tp(0), TOPIC_ID, self.config())).unwrap().unwrap();
        } else {
            finish_move(&manager);
            let is_alone = async || file::list(&self.dirs[1], true).unwrap() == ["t-0"];
            run(until("the removal of the former copy", is_alone));
        }
        manager.close(BrokerEpoch(1));
        assert!(!self.has_interrupted_work());
    }

    /// Repairs a log from the intact replica.
    pub(super) fn heal(&self, log: &mut Log) -> Result<(), LogError> {
        for _ in 0..10 {
            let room = Room::Simulated(u64::MAX);
            let Some(mut repair) = plan_repair(log, 0, &[BrokerId(2)], room, NOW)? else { break };
            while let Some((_, wanted)) = repair.question() {
                let bytes = self.encode(self.peer.range(wanted.start..).map(|(_, row)| row));
                let high_watermark = self.peer.keys().next_back().unwrap() + 1;
                repair.on_answer(if bytes.is_empty() {
                    PeerAnswer::Uncommitted
                } else {
                    PeerAnswer::Records(PeerRecords { bytes, high_watermark, missed: None })
                });
            }
            finish_repair(log, repair.finish(), NOW)?;
        }
        Ok(())
    }

    pub(super) fn start_and_observe(&mut self) -> Outcome {
        let started = self.start();
        self.observe(started)
    }

    pub(super) fn observe(&self, started: Started) -> Outcome {
        let mut outcome = Outcome::default();
        outcome.log.is_kept = self.has_kept_log();
        outcome.error = self.examine(started, &mut outcome).err().map(|error| error.to_string());
        outcome
    }

    fn examine(&self, started: Started, outcome: &mut Outcome) -> Result<(), Box<dyn Error>> {
        let Some(mut log) = started.log? else { return Ok(()) };
        log.set_high_watermark(log.log_end());
        outcome.log.offsets = log.first_offset()..log.log_end();
        outcome.epochs = log.leader_epochs().to_vec();

        let cuts = set_aside::list(log.dir())?;
        for cut in &cuts {
            let mut reader = cut.batches();
            while let Some(batch) = reader.next_batch()? {
                outcome.set_aside.extend(row_of(&batch));
            }
        }

        let mark = started.inventory.survey(None).judge(&tp(0), None, Some(log.log_end()));
        let alarms = [
            ("loss at the load", log.has_lost_at_load()),
            ("older copy", mark.is_some()),
            ("damaged file", cuts.iter().any(|cut| cut.number.is_none())),
            ("damage at the start", log.has_damage()),
            ("inspection", inspect(&mut log) > 0),
        ];
        outcome.alarms.extend(alarms.iter().filter_map(|(name, is_on)| is_on.then_some(*name)));
        outcome.log.missing.extend(log.damage_report().ranges.into_iter().map(|one| one.offsets));

        self.heal(&mut log)?;
        outcome.log.rows = read_rows(&mut log)?;
        outcome.last_sequence = log.active_producers().next().map(|(_, one)| one.last_sequence());
        if log.has_damage() || log.dir().join("set-aside/unfinished").exists() {
            return Err("damage or an unfinished cut stays".into());
        }
        Ok(())
    }
}
