//! The scrub: reads each segment about once a month, so that damage is found while other replicas still have the records.
//! Java has no such reader.
//!
//! Each log directory has its own schedule, and a thread only while a pass runs. The control thread starts due passes, and is the
//! only writer of the report's file until the broker stops. No decision about data rests on that file.
//!
//! `pace` sets the speed, `pass` reads, and `status` answers operators. The schedule is in `shard/shared/scrub/`.
//!
//! - The tool repeats its request for a pass with each poll. So a pass at full speed ends soon after its tool, without a request
//!   to cancel it.
//! - Rejected: a date for each segment. Compaction and repairs would have to keep it, and each date is a write.

mod pace;
mod pass;
mod status;

use std::sync::Arc;
use std::time::Duration;

use crate::shard::serve::shards::Shards;
use crate::shard::shared::scrub::schedule::Job;
use crate::shard::shared::scrub::{DirScrub, Scrubber, State};
use pass::Pass;

/// Priority of a scrub thread. The disk schedulers that know priorities derive theirs from it.
const NICE: i32 = 10;

impl Scrubber {
    /// Starts the passes that are due, and writes the reports that are due. Waits for the disk.
    pub(in crate::shard) fn poll(&self, shards: &Shards) {
        for dir in self.usable() {
            dir.start_if_due(shards);

            let report = dir.lock().schedule.take_due_report(dir.now());
            if let Some(report) = report {
                dir.save(&report);
            }
        }
    }
}

impl DirScrub {
    fn next_job(&self, state: &mut State) -> Option<Job> {
        if state.is_closed || !self.is_usable() {
            return None;
        }
        state.schedule.next_job(self.now())
    }

    fn start_if_due(self: &Arc<Self>, shards: &Shards) {
        let mut state = self.lock();
        if state.thread.is_some() || self.next_job(&mut state).is_none() {
            return;
        }

        let dir = self.clone();
        let shards = shards.clone();
        let builder = std::thread::Builder::new().name("log-scrub".into());
        match builder.spawn(move || dir.run_jobs(&shards)) {
            Ok(thread) => state.thread = Some(thread),
            Err(error) => {
                tracing::warn!("The scrub waits, because its thread cannot start: {error}")
            }
        }
    }

    fn run_jobs(&self, shards: &Shards) {
        let _ = rustix::process::nice(NICE);
        loop {
            let mut state = self.lock();
            let Some(job) = self.next_job(&mut state) else {
                state.thread = None;
                return;
            };
            drop(state);

            Pass::run(self, shards, &job);
        }
    }

    /// Waits for `time`. Returns false as soon as the job has to end.
    fn wait_while_wanted(&self, job: &Job, time: Duration) -> bool {
        let is_wanted = |state: &mut State| {
            !state.is_closed && self.is_usable() && state.schedule.is_wanted(job, self.now())
        };
        let mut state = self.changed.wait_timeout_while(self.lock(), time, is_wanted);
        is_wanted(&mut state)
    }
}
