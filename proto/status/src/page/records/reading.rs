//! Reads the records of one page. They are fetched from the leaders of their partitions, which may be Apache's.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use proto_client::kafka_client::Connection;
use proto_client::kafka_client::offsets::{EARLIEST, LATEST};
use proto_runtime::format::text::{format_count, format_first_names, format_thousands};
use proto_runtime::process::clock::now_ms;
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::decode::{Cut, Filter};
use super::reader::{Reader, Turn};
use super::{Listing, Start, Wanted};
use crate::page::kafka::Topic;
use crate::page::{Page, Query};

/// Partitions of a topic whose offsets are asked for.
const MAX_LOCATED_PARTITIONS: usize = 1000;
/// Records of one page.
const PAGE_RECORDS: usize = 50;
/// Partitions with records that one page reads.
const MAX_READ_PARTITIONS: usize = 100;
/// Bytes that one page fetches and decompresses, shared by its partitions. Each may exceed its share by one step.
const MAX_READ_BYTES: usize = 32 << 20;
/// After this time a page begins no further partition.
const MAX_READ_TIME: Duration = Duration::from_secs(10);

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
        (name, topic): (&str, &Topic),
    ) -> Page {
        let title = format!("Topic {name}");
        let mut reading = Reading {
            leaders,
            name,
            topic,
            turn: Arc::new(self.turn.clone().lock_owned().await),
            listing: Listing { partitions: topic.partitions.len(), ..Listing::default() },
            notes: Vec::new(),
        };
        match query.records.parse(now_ms()) {
            Err(mistake) => reading.notes.push(mistake),
            Ok(wanted) => {
                if let Err(refusal) = reading.read(wanted, query.search.clone()).await {
                    return Page::forbidden(title, refusal);
                }
            }
        }
        let mut page = Page::titled(title);
        (page.records, page.notes) = (Some(reading.listing), reading.notes);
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
}

impl<L: Leaders> Reading<'_, L> {
    /// Asks the leaders for the offsets of the wanted partitions.
    async fn locate(&mut self, wanted: Wanted) -> Vec<Part> {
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
        let (firsts, ends) = (fetch(EARLIEST).await, fetch(LATEST).await);
        let by_time = match wanted.start {
            Start::Time(ms) => fetch(ms).await,
            _ => Default::default(),
        };
        let part = |index: i32, at: String, leader| {
            let log = *firsts.get(&index)?..*ends.get(&index)?;
            let inside = |offset: i64| offset.max(log.start).min(log.end);
            let offsets = match wanted.start {
                Start::Before(end) => log.start..inside(end),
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
        let (mut parts, mut unanswered) = (Vec::new(), Vec::new());
        for known in all {
            let at = format!("{}-{}", self.name, known.index);
            match part(known.index, at.clone(), known.leader) {
                Some(part) => parts.push(part),
                None => unanswered.push(at),
            }
        }
        if !unanswered.is_empty() {
            let names = format_first_names(unanswered.into_iter());
            self.notes.push(format!("The records of {names} are missing: no leader has answered."));
        }
        if self.is_one_partition(wanted) {
            return parts;
        }
        parts.retain(|part| !part.offsets.is_empty());
        if is_cut || parts.len() > MAX_READ_PARTITIONS {
            parts.truncate(MAX_READ_PARTITIONS);
            self.notes.push(
                "Only the first partitions are read: name one to see its records.".to_owned(),
            );
        }
        parts
    }

    fn is_one_partition(&self, wanted: Wanted) -> bool {
        wanted.partition.is_some() || self.topic.partitions.len() == 1
    }

    async fn read(&mut self, wanted: Wanted, text: Option<String>) -> Result<(), String> {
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
        let (began, budget) = (Instant::now(), MAX_READ_BYTES / parts.len().max(1));
        let (mut failed, mut stopped) = (Vec::new(), Vec::new());
        for part in parts {
            let is_late = began.elapsed() > MAX_READ_TIME;
            let Some(connection) = connections[&part.leader].clone().filter(|_| !is_late) else {
                failed.push((part.at, "its leader is too slow".to_owned()));
                continue;
            };
            let mut reader = Reader {
                connection,
                partition: (self.name.into(), part.index),
                turn: self.turn.clone(),
                budget,
                spent: 0,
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
                let (offset, at) = (format_thousands(offset), &part.at);
                self.notes
                    .push(format!("The batch up to offset {offset} of {at} is left out: {error}."));
            }
            if records.len() < filter.count && searched != part.offsets {
                let (first, last) =
                    (format_thousands(searched.start), format_thousands(searched.end - 1));
                stopped.push(format!("{} from offset {first} to {last}", part.at));
            }
            let is_one_partition = self.is_one_partition(wanted);
            let listing = &mut self.listing;
            listing.records.extend(records);
            if is_one_partition {
                listing.older = Some(searched.start).filter(|start| *start > part.log.start);
                listing.newer = Some(searched.end).filter(|end| *end < part.log.end);
            } else {
                listing.records.sort_by_key(|one| (one.timestamp, one.partition, one.offset));
            }
            let excess = listing.records.len().saturating_sub(filter.count);
            match filter.keeps_last {
                true => drop(listing.records.drain(..excess)),
                false => listing.records.truncate(filter.count),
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
        if self.listing.records.is_empty() && self.notes.is_empty() {
            self.notes.push("No record was found.".to_owned());
        }
        Ok(())
    }
}
