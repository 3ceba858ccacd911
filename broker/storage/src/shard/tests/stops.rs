//! Stops short stories before each operation on the disk, as a kill and as two kinds of power cut.
//!
//! A story runs once, and a recorder keeps the images that each stop would leave. The broker starts on each distinct image, and
//! its log is compared with a model. That start is recorded too, and a start on any of its images has to find the same log.
//! A second run of the story finds no descriptor at the first attempt of each opening, and has to end as the first one does.

mod journal;
mod machine;
mod model;
mod stories;
mod story;

use std::collections::HashMap;
use std::sync::Arc;

use indexmap::IndexSet;

use super::*;
use crate::log::ops::tests::{Image, Stop};
use crate::shard::shared::dirs::kept_name;
use machine::Machine;
use model::{Model, Outcome, Row};
use story::Story;

/// An image, and whether its machine has kept its power.
type Remains = (Arc<Image>, bool);

/// Returns whether the load never opens this path. Second stops that differ only in such paths share one start.
fn is_unread(path: &str) -> bool {
    let is_kept = || path.contains(&kept_name(&tp(0), machine::TOPIC_ID));
    path.contains("-future")
        || path.ends_with("offset-checkpoint.tmp")
        || (path.contains("-delete") && !is_kept())
}

struct Search {
    machine: Machine,
    outcomes: HashMap<Remains, Outcome>,
    /// The images whose recovery was stopped too, with the outcomes that the model has to allow.
    searched: HashMap<Remains, Vec<Outcome>>,
    second_stops: usize,
}

impl Search {
    fn new(machine: Machine) -> Self {
        Self { machine, outcomes: HashMap::new(), searched: HashMap::new(), second_stops: 0 }
    }

    fn check(&mut self, image: &Arc<Image>, stop: Stop, model: &Model) -> Result<(), String> {
        let has = |end| image.has_name_with_end(end);
        if has(".log.swap") && has("index.tmp") && !has(".cleaned") {
            return Err("Apache's broker would take the data without its indexes".into());
        }

        let remains = (image.clone(), stop == Stop::Kill);
        if !self.searched.contains_key(&remains) {
            let outcomes = self.recover(&remains)?;
            self.searched.insert(remains.clone(), outcomes);
        }
        self.searched[&remains].iter().try_for_each(|outcome| {
            model.check(outcome, stop).map_err(|fault| format!("{fault}: {outcome:?}"))
        })
    }

    /// Starts on an image, and stops that start before each of its operations.
    fn recover(&mut self, remains: &Remains) -> Result<Vec<Outcome>, String> {
        let (image, has_power) = remains;
        let machine = &mut self.machine;
        machine.restore(image, *has_power);
        machine.recorder.begin(image);
        let started = machine.start();
        let moments = machine.recorder.take_moments();
        machine.recorder.end();
        let mut outcomes = vec![machine.observe(started)];
        self.outcomes.insert(remains.clone(), outcomes[0].clone());

        if machine.has_interrupted_work() {
            machine.finish_interrupted_work();
            outcomes.push(machine.start_and_observe());
        }

        // After a kill, a power cut may rightly take further records.
        let kinds = if *has_power { 1 } else { Stop::ALL.len() };
        self.second_stops += kinds * moments.len();
        let images: IndexSet<_> = moments.iter().flat_map(|moment| &moment[..kinds]).collect();
        for image in images {
            let image = &Arc::new(image.without(is_unread));
            let second = self.outcomes.entry((image.clone(), *has_power)).or_insert_with(|| {
                machine.restore(image, *has_power);
                machine.start_and_observe()
            });
            if second.log != outcomes[0].log {
                return Err(format!(
                    "a second stop turns {:?} into {second:?} with {image:?}",
                    outcomes[0]
                ));
            }
            if !outcomes.contains(second) {
                outcomes.push(second.clone());
            }
        }
        Ok(outcomes)
    }
}

/// Returns the first fault of a story. The last stops come first, because most bugs show there.
fn find_fault(tell: impl Fn(&mut Story)) -> Option<String> {
    let (machine, moments) = Story::record(Machine::new(), &tell);
    let mut search = Search::new(machine);
    moments.iter().rev().find_map(|(moment, model)| {
        let mut stops = moment.iter().zip(Stop::ALL);
        stops.find_map(|(image, stop)| search.check(image, stop, model).err())
    })
}

fn stop_at_each_operation(tell: impl Fn(&mut Story)) {
    let (mut machine, moments) = Story::record(Machine::new(), &tell);

    let starved = Machine::new();
    starved.recorder.refuse_openings();
    let (mut starved, starved_moments) = Story::record(starved, &tell);
    assert_eq!(starved_moments.len(), moments.len());
    assert_eq!(starved.start_and_observe(), machine.start_and_observe());
    assert!(starved.recorder.refusals() > 0);

    let mut search = Search::new(machine);
    let mut faults = Vec::new();
    for (number, (moment, model)) in moments.iter().enumerate() {
        for (image, stop) in moment.iter().zip(Stop::ALL) {
            if let Err(fault) = search.check(image, stop, model) {
                faults.push(format!("{stop:?} at {number}: {fault}\n  {image:?}"));
            }
        }
    }

    println!(
        "{} stops, {} second stops, {} distinct images, {} refused openings",
        moments.len() * Stop::ALL.len(),
        search.second_stops,
        search.outcomes.len(),
        starved.recorder.refusals()
    );
    assert!(faults.is_empty(), "{} faults:\n{}", faults.len(), faults.join("\n"));
}
