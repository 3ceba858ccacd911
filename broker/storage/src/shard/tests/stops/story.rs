//! The steps of a story. Each one acts on a shard, and changes the model. The story also does the work of the shard's
//! background threads, so the order of all operations is fixed.

use std::ops::RangeBounds;
use std::rc::Rc;
use std::sync::mpsc;

use super::machine::{NOW, TOPIC_ID};
use super::*;
use crate::log::ops::tests::Moment;
use crate::log::{FileToDelete, LoadOptions, Log, append_fetched, checkpoint, file, open_log};
use crate::shard::disk::checkpoints::{Written, write_checkpoints};
use crate::shard::serve::command::{Command, DiskTask};
use crate::shard::serve::state::Worker;
use crate::shard::shared::events::Event;

type Moments = Vec<(Moment, Rc<Model>)>;

pub(super) struct Story {
    pub(super) machine: Machine,
    /// The leader epoch of the next records.
    pub(super) epoch: i32,
    model: Rc<Model>,
    moments: Moments,
    worker: Worker,
    flushes: mpsc::Receiver<DiskTask>,
    events: mpsc::Receiver<Event>,
    written: Written<'static>,
}

impl Story {
    /// Runs a story on an empty log, and returns each of its moments with the model of that time.
    pub(super) fn record(machine: Machine, tell: impl Fn(&mut Self)) -> (Machine, Moments) {
        machine.recorder.begin(&Image::default());
        LogDirs::open(&machine.dirs).unwrap();
        let folder = machine.dirs[0].join("t-0");
        file::create_dir(&folder).unwrap();
        file::sync_dir(&machine.recorder.root).unwrap();
        checkpoint::write_partition_metadata(&folder, &TOPIC_ID.to_string()).unwrap();
        let options = LoadOptions {
            name: "t-0".into(),
            config: machine.config(),
            log_start: 0,
            recovery_point: 0,
            clean: false,
            whole: false,
            now_ms: NOW,
        };

        let (flusher, flushes) = mpsc::channel();
        let (control, events) = mpsc::channel();
        let own = machine.shards.senders()[0].downgrade();
        let mut worker =
            Worker::new(flusher, own, control, Arc::default(), machine.shards.context());
        worker.add_partition(tp(0), open_log(&folder, options).unwrap(), 0);

        let mut story = Self {
            machine,
            epoch: 1,
            model: Rc::default(),
            moments: Vec::new(),
            worker,
            flushes,
            events,
            written: Written::default(),
        };
        story.checkpoint();
        tell(&mut story);
        story.model();
        story.machine.recorder.end();
        (story.machine, story.moments)
    }

    /// Ends the preparation, which gets no stops.
    pub(super) fn begin(&mut self) {
        self.model();
        self.moments.clear();
    }

    /// Returns the model for a change, which applies to all later stops.
    pub(super) fn model(&mut self) -> &mut Model {
        let moments = self.machine.recorder.take_moments();
        self.moments.extend(moments.into_iter().map(|moment| (moment, self.model.clone())));
        self.machine.recorder.advance_clock();
        Rc::make_mut(&mut self.model)
    }

    pub(super) fn on_log<T>(&mut self, work: impl FnOnce(&mut Log) -> T) -> T {
        self.worker.run_work(&tp(0), |hosted| work(&mut hosted.unwrap().log))
    }

    pub(super) fn configure(&mut self, change: impl FnOnce(&mut Machine)) {
        change(&mut self.machine);
        let config = self.machine.config();
        self.model().is_compacted = config.compact;
        self.on_log(|log| log.set_config(config));
    }

    /// Lets the leader write a record for each letter. From now on the log may have them.
    pub(super) fn produce(&mut self, first_offset: i64, letters: &str) -> Vec<Row> {
        let row = |(offset, letter)| Row { offset, epoch: self.epoch, letter };
        let rows: Vec<Row> = (first_offset..).zip(letters.bytes()).map(row).collect();
        self.machine.peer.extend(rows.iter().map(|row| (row.offset, *row)));
        for promise in self.model().promises() {
            promise.allowed.extend(&rows);
        }
        rows
    }

    /// Appends and commits the records of one fetch.
    pub(super) fn append(&mut self, letters: &str) {
        let end = self.on_log(|log| log.log_end());
        let rows = self.produce(end, letters);
        let bytes = self.machine.encode(&rows);
        let end = self.on_log(|log| append_fetched(log, &bytes, NOW)).unwrap();
        self.on_log(|log| log.set_high_watermark(end));
        self.model().kill.required.extend(rows);
    }

    /// Allows the loss of these records.
    pub(super) fn release(&mut self, offsets: impl RangeBounds<i64>) {
        for promise in self.model().promises() {
            promise.required.retain(|row| !offsets.contains(&row.offset));
        }
    }

    /// Runs work that removes these records, so that no kill brings them back.
    pub(super) fn remove<T>(
        &mut self,
        offsets: impl RangeBounds<i64> + Clone,
        work: impl FnOnce(&mut Log) -> Result<T, LogError>,
    ) {
        self.release(offsets.clone());
        self.on_log(work).unwrap();
        self.model().kill.allowed.retain(|row| !offsets.contains(&row.offset));
    }

    /// Requires that the present records are set aside if they leave the log.
    pub(super) fn expect_cut(&mut self) {
        for promise in self.model().promises() {
            promise.recoverable.extend(&promise.required);
        }
    }

    /// Requires that a power cut now leaves what a kill does.
    pub(super) fn expect_durable(&mut self) {
        let model = self.model();
        model.power_cut = model.kill.clone();
    }

    pub(super) fn delete_records(&mut self, end: i64) {
        self.release(..end);
        self.on_log(|log| log.delete_on_request(end)).unwrap();

        // As with Apache's broker, the records can return until the next checkpoint.
        self.checkpoint();
        for promise in self.model().promises() {
            promise.allowed.retain(|row| row.offset >= end);
        }
    }

    pub(super) fn heal(&mut self) {
        let heal = |hosted: Result<&mut Partition, LogError>| self.machine.heal(&mut hosted?.log);
        self.worker.run_work(&tp(0), heal).unwrap();
    }

    pub(super) fn run_flushes(&mut self) {
        while let Ok(DiskTask::Flush(task)) = self.flushes.try_recv() {
            let result = task.job.run();
            self.worker.handle(Command::Flushed {
                partition: tp(0),
                ticket: task.job.ticket(),
                result,
            });

            let end = self.on_log(|log| log.offsets().recovery_point);
            let model = self.model();
            let synced = model.kill.required.iter().filter(|row| row.offset < end);
            model.power_cut.required.extend(synced);
        }
    }

    pub(super) fn checkpoint(&mut self) {
        let (reply, logs) = mpsc::channel();
        self.worker.handle(Command::Collect { reply });
        let logs = logs.recv().unwrap();
        write_checkpoints(&self.machine.dirs[0], &logs, &checkpoint::ALL_FILES, &mut self.written)
            .unwrap();
    }

    pub(super) fn remove_files(&mut self) {
        for event in self.events.try_iter() {
            if let Event::RemoveFiles(files) = event {
                files.iter().for_each(FileToDelete::remove);
            }
        }
    }

    /// Appends records, and brings everything to stable storage.
    pub(super) fn append_durably(&mut self, letters: &str) {
        self.remove_files();
        self.append(letters);
        self.run_flushes();
        self.on_log(|log| log.flush(NOW)).unwrap();
        self.expect_durable();
        self.checkpoint();
    }
}
