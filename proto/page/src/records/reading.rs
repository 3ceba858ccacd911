//! Reads the records of one page. They are fetched from the leaders of their partitions, which may be Apache's.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use proto_client::kafka_client::Connection;
use proto_client::kafka_client::offsets::{EARLIEST, LATEST};
use proto_runtime::format::text::{format_count, format_first_names, format_thousands};
use proto_runtime::process::clock::now_ms;
use proto_status::cluster::Topic;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::decode::{Cut, Filter};
use super::reader::{Reader, Turn};
use super::{Listing, Start, Wanted};
use crate::{Cell, Page, Query};

/// Partitions of a topic whose offsets are asked for.
const MAX_LOCATED_PARTITIONS: usize = 1000;
/// Records of one page.
const PAGE_RECORDS: usize = 50;
/// Partitions with records that one page reads.
const MAX_READ_PARTITIONS: usize = 100;
/// Bytes that one page fetches and decompresses, shared by its partitions. Each may exceed its share by one step.
const MAX_READ_BYTES: usize = 32 << 20;
/// Replaces [`MAX_READ_BYTES`] for a page that updates itself.
const MAX_LIVE_BYTES: usize = 8 << 20;
/// After this time a page begins no further partition.
const MAX_READ_TIME: Duration = Duration::from_secs(10);

/// The number of offsets in these logs, if all are known. Compaction and transactions leave offsets without a record.
pub(crate) fn max_count_fact(
    mut logs: impl Iterator<Item = Option<Range<i64>>>,
) -> (&'static str, Cell) {
    let sum = logs.try_fold(0i64, |sum, log| {
        let log = log.filter(|log| log.start >= 0 && log.end >= log.start)?;
        Some(sum.saturating_add(log.end - log.start))
    });
    (crate::table::ESTIMATED_RECORDS, Cell::number(sum))
}

/// The brokers that lead the partitions of one topic.
pub trait Leaders: Sync {
    /// Returns the offset at `timestamp` of each partition whose leader answers.
    fn fetch_offsets(
        &self,
        partitions: &[i32],
        timestamp: i64,
    ) -> impl Future<Output = HashMap<i32, i64>> + Send;

    /// Returns `None` if the broker does not answer. The error is the sentence that refuses the page.
    fn connect(&self, id: i32) -> impl Future<Output = Result<Option<Connection>, String>> + Send;
}

/// Makes the pages of records, one at a time.
#[derive(Default)]
pub struct Records {
    turn: Arc<Mutex<()>>,
}

impl Records {
    pub async fn page(
        &self,
        query: &Query,
        leaders: &impl Leaders,
        name: &str,
        topic: &Topic,
    ) -> Page {
        let title = format!("Topic {name}");
        let mut reading = Reading {
            leaders,
            name,
            topic,
            turn: Arc::new(self.turn.clone().lock_owned().await),
            listing: Listing { partitions: topic.partitions.len(), ..Listing::default() },
            notes: Vec::new(),
            facts: Vec::new(),
        };

        match query.records.parse(now_ms()) {
            Err(mistake) => reading.notes.push(mistake),
            Ok(wanted) => {
                if let Err(refusal) = reading.read(&wanted, query.search.clone()).await {
                    return Page::forbidden(title, refusal);
                }
            }
        }

        let mut page = Page::titled(title);
        page.records = Some(reading.listing);
        page.notes = reading.notes;
        page.facts = reading.facts;
        page
    }
}

/// A partition to read.
struct Part {
    index: i32,
    /// `orders-0`
    at: String,
    leader: i32,
    /// the offsets of its log
    log: Range<i64>,
    /// those of them that are asked for
    offsets: Range<i64>,
}

/// The work for one page.
struct Reading<'a, L> {
    leaders: &'a L,
    name: &'a str,
    topic: &'a Topic,
    turn: Turn,
    listing: Listing,
    notes: Vec<String>,
    facts: Vec<(&'static str, Cell)>,
}

impl<L: Leaders> Reading<'_, L> {
    /// Asks the leaders for the offsets of the wanted partitions.
    async fn locate(&mut self, wanted: &Wanted) -> Vec<Part> {
        let mut all: Vec<_> = self.topic.partitions.iter().collect();
        all.retain(|one| wanted.partition.is_none_or(|index| index == one.index));
        if all.is_empty() {
            let count = format_count(self.topic.partitions.len(), "partition");
            self.notes.push(format!("This topic has only {count}, counted from 0."));
        }

        let is_cut = all.len() > MAX_LOCATED_PARTITIONS;
        all.truncate(MAX_LOCATED_PARTITIONS);
        let indexes: Vec<i32> = all.iter().map(|one| one.index).collect();
        let fetch = |timestamp| self.leaders.fetch_offsets(&indexes, timestamp);
        let firsts = fetch(EARLIEST).await;
        let ends = fetch(LATEST).await;
        let by_time = match wanted.start {
            Start::Time(ms) => fetch(ms).await,
            _ => Default::default(),
        };

        let log_of = |index: &i32| Some(*firsts.get(index)?..*ends.get(index)?);
        if !wanted.is_single && !indexes.is_empty() {
            self.facts
                .push(max_count_fact(indexes.iter().map(log_of).chain(is_cut.then_some(None))));
        }

        let end_of = |index: i32, end: i64| match &wanted.cursor {
            Some(cursor) => cursor.0.get(&index).copied().unwrap_or(0),
            None => end,
        };
        let part = |index: i32, at: String, leader| {
            let log = log_of(&index)?;
            let inside = |offset: i64| offset.max(log.start).min(log.end);
            let offsets = match wanted.start {
                Start::Before(end) => log.start..inside(end_of(index, end)),
                Start::Offset(one) if wanted.is_single => {
                    inside(one)..inside(one.saturating_add(1))
                }
                Start::Offset(start) => inside(start)..log.end,
                Start::Time(_) => match *by_time.get(&index)? {
                    ..0 => log.end..log.end,
                    start => inside(start)..log.end,
                },
            };
            Some(Part { index, at, leader, log, offsets })
        };

        let mut parts = Vec::new();
        let mut unanswered = Vec::new();
        for known in all {
            let at = format!("{}-{}", self.name, known.index);
            match part(known.index, at.clone(), known.leader) {
                Some(part) => parts.push(part),
                None => {
                    unanswered.push(at);
                    if let (Start::Before(end), ..=MAX_READ_PARTITIONS) =
                        (wanted.start, unanswered.len())
                    {
                        self.leave_for_next_page(wanted, known.index, 0..end_of(known.index, end));
                    }
                }
            }
        }

        if !unanswered.is_empty() {
            let names = format_first_names(unanswered.into_iter());
            self.notes.push(format!("The records of {names} are missing: no leader has answered."));
        }

        if self.is_one_partition(wanted) {
            return parts;
        }

        // A cursor has only the partitions that its first page has read.
        let filled = parts.iter().filter(|part| !part.log.is_empty()).count();
        let was_cut = wanted.cursor.is_some() && filled > MAX_READ_PARTITIONS;
        parts.retain(|part| !part.offsets.is_empty());

        if is_cut || was_cut || parts.len() > MAX_READ_PARTITIONS {
            parts.truncate(MAX_READ_PARTITIONS);
            self.notes.push(
                "Only the first partitions are read: name one to see its records.".to_owned(),
            );
        }
        parts
    }

    fn is_one_partition(&self, wanted: &Wanted) -> bool {
        wanted.partition.is_some() || self.topic.partitions.len() == 1
    }

    /// Notes the offsets of a partition that the page of older records has to read.
    fn leave_for_next_page(&mut self, wanted: &Wanted, index: i32, offsets: Range<i64>) {
        let is_backward = matches!(wanted.start, Start::Before(_)) && !wanted.is_count;
        if is_backward && !self.is_one_partition(wanted) && !offsets.is_empty() {
            self.listing.cursor.0.insert(index, offsets.end);
        } else {
            self.listing.cursor.0.remove(&index);
        };
    }

    async fn read(&mut self, wanted: &Wanted, text: Option<String>) -> Result<(), String> {
        let parts = self.locate(wanted).await;
        let mut connections = BTreeMap::new();
        let leaders: BTreeSet<i32> = parts.iter().map(|part| part.leader).collect();
        for leader in leaders {
            connections.insert(leader, self.leaders.connect(leader).await?);
        }

        let mut filter = Filter {
            offsets: 0..0,
            text,
            count: if wanted.is_single { 1 } else { PAGE_RECORDS },
            keeps_last: matches!(wanted.start, Start::Before(_)),
            cut: if wanted.is_single { Cut::SINGLE } else { Cut::IN_LIST },
        };

        if wanted.is_count {
            filter.count = 0;
            filter.keeps_last = true;
        }

        let max_bytes = if wanted.is_live { MAX_LIVE_BYTES } else { MAX_READ_BYTES };
        let began = Instant::now();
        let budget = max_bytes / parts.len().max(1);
        let mut committed = 0;
        let mut failed = Vec::new();
        let mut stopped = Vec::new();
        for part in parts {
            self.leave_for_next_page(wanted, part.index, part.offsets.clone());
            let is_late = began.elapsed() > MAX_READ_TIME;
            let connection = if is_late { None } else { connections[&part.leader].clone() };
            let Some(connection) = connection else {
                failed.push((part.at, "its leader is too slow".to_owned()));
                continue;
            };

            let mut reader = Reader {
                connection,
                partition: (self.name.into(), part.index),
                turn: self.turn.clone(),
                budget,
                spent: 0,
                committed: 0,
                skipped: None,
            };

            filter.offsets = part.offsets.clone();
            let (records, searched) = match reader.read(&filter).await {
                Ok(found) => found,
                Err(why) => {
                    failed.push((part.at, why));
                    continue;
                }
            };

            if let Some((offset, error)) = reader.skipped {
                let offset = format_thousands(offset);
                let at = &part.at;
                self.notes
                    .push(format!("The batch up to offset {offset} of {at} is left out: {error}."));
            }

            if (wanted.is_count || records.len() < filter.count) && searched != part.offsets {
                let first = format_thousands(searched.start);
                let last = format_thousands(searched.end - 1);
                stopped.push(format!("{} from offset {first} to {last}", part.at));
            }

            if wanted.is_count {
                committed += reader.committed;
                continue;
            }

            self.leave_for_next_page(wanted, part.index, part.log.start..searched.start);
            let is_one_partition = self.is_one_partition(wanted);
            let listing = &mut self.listing;
            if is_one_partition {
                listing.records.extend(records);
                listing.older = Some(searched.start).filter(|start| *start > part.log.start);
                listing.newer = Some(searched.end).filter(|end| *end < part.log.end);
            } else if filter.keeps_last {
                let shown = std::mem::take(&mut listing.records).into();
                listing.records = listing.cursor.merge([shown, records], filter.count);
            } else {
                listing.records.extend(records);
                listing.records.sort_by_key(|one| (one.timestamp, one.partition, one.offset));
                listing.records.truncate(filter.count);
            }
        }

        if filter.keeps_last {
            self.listing.records.reverse();
        }
        if let Some((_, why)) = failed.first() {
            let names = format_first_names(failed.iter().map(|(at, _)| at.clone()));
            self.notes.push(format!("The records of {names} are missing: {why}."));
        }
        if !stopped.is_empty() {
            let parts = format_first_names(stopped.into_iter());
            self.notes.push(format!("One page reads a limited amount. This one has read {parts}."));
        }

        if wanted.is_count {
            // Each note is about records that were not read.
            if self.notes.is_empty() {
                self.facts = vec![("Records", Cell::count(committed))];
            } else {
                self.facts.insert(0, ("Records at least", Cell::count(committed)));
            }
        } else if self.listing.records.is_empty() && self.notes.is_empty() {
            self.notes.push("No record was found.".to_owned());
        }
        Ok(())
    }
}
