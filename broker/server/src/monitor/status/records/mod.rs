//! The page of a topic's records. They are fetched from the leaders of their partitions, which may be Apache's.
//!
//! | file | content |
//! | --- | --- |
//! | `access` | the viewers that may read records |
//! | `reader` | the fetches of one partition |
//! | `decode` | batches into records that are cut |

mod access;
mod decode;
mod reader;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use broker_common::names::TopicPartition;
use proto::kafka::ErrorCode;
use proto::kafka::messages::describe_acls::DescribeAclsRequest;
use proto_client::kafka_client::Connection;
use proto_runtime::format::text::{format_count, format_first_names, format_thousands};
use proto_runtime::process::clock::now_ms;
use proto_status::page::kafka::{Cluster, Topic};
use proto_status::page::records::{Listing, Start, Wanted};
use proto_status::page::{Page, Query, Site};
use tokio::sync::Mutex;
use tokio::time::timeout;

use super::cluster::{ANSWER_TIMEOUT, Asker};
use super::{EARLIEST, LATEST, MAX_TOPIC_PARTITIONS};
use decode::{Cut, Filter};
use reader::{Reader, Turn};

/// Records of one page.
const PAGE_RECORDS: usize = 50;
/// Partitions with records that one page reads.
const MAX_READ_PARTITIONS: usize = 100;
/// Bytes that one page fetches and decompresses, shared by its partitions. Each may exceed its share by one step.
const MAX_READ_BYTES: usize = 32 << 20;
/// After this time a page begins no further partition.
const MAX_READ_MS: u64 = 10_000;
/// The code of each filter of DescribeAcls that matches all.
const ANY: i8 = 1;

#[derive(Default)]
pub(super) struct Records {
    turn: Arc<Mutex<()>>,
}

impl Records {
    pub(super) async fn page(
        &self,
        (site, query): (&Site, &Query),
        (asker, cluster): (&Asker, &Cluster),
        (name, topic): (&str, &Topic),
    ) -> Page {
        let mut page = Page::titled(format!("Topic {name}"));
        let allowed = access::check(
            &asker.broker.config(),
            &query.viewer,
            site.tunnel_command().as_deref(),
        );
        if let Err(refusal) = allowed {
            return forbidden(page, refusal);
        }
        let mut reading = Reading {
            asker,
            cluster,
            name,
            topic,
            turn: Arc::new(self.turn.clone().lock_owned().await),
            listing: Listing {
                partitions: topic.partitions.len(),
                ..Listing::default()
            },
            notes: Vec::new(),
        };
        match query.records.parse(now_ms()) {
            Err(mistake) => reading.notes.push(mistake),
            Ok(wanted) => {
                if let Err(HasAuthorizer) = reading.read(wanted, query.search.clone()).await {
                    return forbidden(page, access::HAS_AUTHORIZER.to_owned());
                }
            }
        }
        (page.records, page.notes) = (Some(reading.listing), reading.notes);
        page
    }
}

fn forbidden(mut page: Page, note: String) -> Page {
    page.notes.push(note);
    page.is_forbidden = true;
    page
}

/// A leader has an authorizer, and this broker has not: the cluster is being secured one broker at a time.
struct HasAuthorizer;

/// A partition to read.
struct Part {
    at: TopicPartition,
    leader: i32,
    /// the offsets of its log
    log: Range<i64>,
    /// those of them that are asked for
    offsets: Range<i64>,
}

/// The work for one page.
struct Reading<'a> {
    asker: &'a Asker,
    cluster: &'a Cluster,
    name: &'a str,
    topic: &'a Topic,
    turn: Turn,
    listing: Listing,
    notes: Vec<String>,
}

impl Reading<'_> {
    /// Asks the leaders for the offsets of the wanted partitions.
    async fn locate(&mut self, wanted: Wanted) -> Vec<Part> {
        let mut all: Vec<_> = self.topic.partitions.iter().collect();
        all.retain(|one| wanted.partition.is_none_or(|index| index == one.index));
        if all.is_empty() {
            let count = format_count(self.topic.partitions.len(), "partition");
            self.notes
                .push(format!("This topic has only {count}, counted from 0."));
        }
        let is_cut = all.len() > MAX_TOPIC_PARTITIONS;
        all.truncate(MAX_TOPIC_PARTITIONS);
        let names = all
            .iter()
            .map(|one| TopicPartition::new(self.name, one.index));
        let names: Vec<TopicPartition> = names.collect();
        let fetch = |timestamp| self.asker.fetch_offsets(self.cluster, &names, timestamp);
        let (firsts, ends) = (fetch(EARLIEST).await, fetch(LATEST).await);
        let by_time = match wanted.start {
            Start::Time(ms) => fetch(ms).await,
            _ => Default::default(),
        };
        let part = |at: &TopicPartition, leader| {
            let log = firsts.get(at)?.0..ends.get(at)?.0;
            let inside = |offset: i64| offset.max(log.start).min(log.end);
            let offsets = match wanted.start {
                Start::Before(end) => log.start..inside(end),
                Start::Offset(one) if wanted.is_single => {
                    inside(one)..inside(one.saturating_add(1))
                }
                Start::Offset(start) => inside(start)..log.end,
                Start::Time(_) => match by_time.get(at)?.0 {
                    ..0 => log.end..log.end,
                    start => inside(start)..log.end,
                },
            };
            let at = at.clone();
            Some(Part {
                at,
                leader,
                log,
                offsets,
            })
        };
        let (mut parts, mut unanswered) = (Vec::new(), Vec::new());
        for (at, known) in names.iter().zip(all) {
            match part(at, known.leader) {
                Some(part) => parts.push(part),
                None => unanswered.push(at.to_string()),
            }
        }
        if !unanswered.is_empty() {
            let names = format_first_names(unanswered.into_iter());
            self.notes.push(format!(
                "The records of {names} are missing: no leader has answered."
            ));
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

    /// Returns `None` if the broker does not answer.
    async fn connect(&self, id: i32) -> Result<Option<Connection>, HasAuthorizer> {
        let request = DescribeAclsRequest {
            resource_type_filter: ANY,
            resource_name_filter: Some(self.name.into()),
            operation: ANY,
            permission_type: ANY,
            ..DescribeAclsRequest::default()
        };
        let ask = async {
            let connection = self.asker.connect(id).await?;
            Some((connection.call(&request).await.ok()?.error_code, connection))
        };
        match timeout(ANSWER_TIMEOUT, ask).await.ok().flatten() {
            None => Ok(None),
            Some((ErrorCode::SECURITY_DISABLED, connection)) => Ok(Some(connection)),
            Some(_) => Err(HasAuthorizer),
        }
    }

    async fn read(&mut self, wanted: Wanted, text: Option<String>) -> Result<(), HasAuthorizer> {
        let parts = self.locate(wanted).await;
        let mut connections = BTreeMap::new();
        let leaders: BTreeSet<i32> = parts.iter().map(|part| part.leader).collect();
        for leader in leaders {
            connections.insert(leader, self.connect(leader).await?);
        }
        let mut filter = Filter {
            offsets: 0..0,
            text,
            count: if wanted.is_single { 1 } else { PAGE_RECORDS },
            keeps_last: matches!(wanted.start, Start::Before(_)),
            cut: if wanted.is_single {
                Cut::SINGLE
            } else {
                Cut::IN_LIST
            },
        };
        let (began_ms, budget) = (
            self.asker.broker.uptime_ms(),
            MAX_READ_BYTES / parts.len().max(1),
        );
        let (mut failed, mut stopped) = (Vec::new(), Vec::new());
        for part in parts {
            let is_late = self.asker.broker.uptime_ms() - began_ms > MAX_READ_MS;
            let Some(connection) = connections[&part.leader].clone().filter(|_| !is_late) else {
                failed.push((part.at, "its leader is too slow".to_owned()));
                continue;
            };
            let mut reader = Reader {
                connection,
                partition: part.at.clone(),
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
                self.notes.push(format!(
                    "The batch up to offset {offset} of {at} is left out: {error}."
                ));
            }
            if records.len() < filter.count && searched != part.offsets {
                let (first, last) = (
                    format_thousands(searched.start),
                    format_thousands(searched.end - 1),
                );
                stopped.push(format!("{} from offset {first} to {last}", part.at));
            }
            let is_one_partition = self.is_one_partition(wanted);
            let listing = &mut self.listing;
            listing.records.extend(records);
            if is_one_partition {
                listing.older = Some(searched.start).filter(|start| *start > part.log.start);
                listing.newer = Some(searched.end).filter(|end| *end < part.log.end);
            } else {
                listing
                    .records
                    .sort_by_key(|one| (one.timestamp, one.partition, one.offset));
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
            let names = format_first_names(failed.iter().map(|(at, _)| at.to_string()));
            self.notes
                .push(format!("The records of {names} are missing: {why}."));
        }
        if !stopped.is_empty() {
            let parts = format_first_names(stopped.into_iter());
            self.notes.push(format!(
                "One page reads a limited amount. This one has read {parts}."
            ));
        }
        if self.listing.records.is_empty() && self.notes.is_empty() {
            self.notes.push("No record was found.".to_owned());
        }
        Ok(())
    }
}
