//! The history on the page: recent events, and the answers to `why`.

use std::sync::Arc;
use std::time::Duration;

use super::model::{Cell, Page, Table};
use super::query::Query;
use super::shared::Shared;
use crate::history::{self, Answer, Entry, Question};

/// Events that the list of recent ones has.
const MAX_RECENT_EVENTS: usize = 100;
/// A search reads files, so a page that reloads itself repeats it only after this time.
const ANSWER_LIFETIME: Duration = Duration::from_secs(30);
/// A page waits this long for a search: the disk may hang.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(5);
/// An event explains a state that began within this time of it.
const MAX_REASON_DISTANCE_MS: u64 = 60_000;

/// The answers that pages show.
#[derive(Debug)]
pub struct Answers(Shared<Answer>);

impl Default for Answers {
    fn default() -> Self {
        Self(Shared::new(ANSWER_LIFETIME))
    }
}

impl Answers {
    /// Returns the last answer to a question, or that of `search` if it has expired or `version` has changed.
    pub async fn get(
        &self,
        question: &Question,
        version: i64,
        search: impl Future<Output = Answer>,
    ) -> Arc<Answer> {
        let limited = async {
            tokio::time::timeout(SEARCH_TIMEOUT, search)
                .await
                .unwrap_or_else(|_| {
                    let mut answer = Answer::default();
                    answer.add_note("The history was not read in time: the disk is slow.");
                    answer
                })
        };
        self.0
            .get_keyed(format!("{version} {}", question.to_query()), limited)
            .await
    }
}

/// The recent events of this server, oldest first.
pub fn recent() -> Vec<Entry> {
    history::recent(MAX_RECENT_EVENTS)
}

/// A version for [`Answers::get`] that changes with each event.
pub fn newest_ms() -> i64 {
    history::recent(1).last().map_or(0, |entry| entry.at_ms)
}

/// Whether an event happened at about the time when a state began.
pub fn is_near(entry: &Entry, since_ms: Option<i64>) -> bool {
    since_ms.is_some_and(|since_ms| entry.at_ms.abs_diff(since_ms) < MAX_REASON_DISTANCE_MS)
}

/// Adds the table of recent events.
pub fn add_recent(query: &Query, page: &mut Page, events: &[Entry]) {
    page.add(event_table(
        query,
        ("events", "Recent events on this server"),
        events,
    ));
}

/// Adds the events and the notes of an answer.
pub fn add_answer(query: &Query, page: &mut Page, answer: &Answer) {
    page.add(event_table(query, ("history", "History"), &answer.events));
    let row = |at: usize| vec![Cell::text(&answer.notes[at])];
    page.add(Table::new(
        query,
        ("notes", "Notes"),
        &["Note"],
        answer.notes.len(),
        &row,
    ));
}

/// Newest first.
fn event_table(query: &Query, name: (&'static str, &'static str), events: &[Entry]) -> Table {
    let row = |at: usize| {
        let entry = &events[events.len() - 1 - at];
        vec![Cell::Time(entry.at_ms), Cell::Text(entry.text())]
    };
    Table::new(query, name, &["Time", "Event"], events.len(), &row)
}
