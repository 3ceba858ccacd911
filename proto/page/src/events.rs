//! The history on the page: recent events, and the answers to `why`.

use std::sync::Arc;
use std::time::Duration;

use proto_status::history::{self, Answer, Entry, Question};

use super::{Cell, Page, Query, Shared, Table};

/// Events that the list of recent ones has.
const MAX_RECENT_EVENTS: usize = 100;
/// A search reads files, so a page that reloads itself repeats it only after this time.
const ANSWER_LIFETIME: Duration = Duration::from_secs(30);
/// A page waits this long for a search: the disk may hang.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(5);
/// An event explains a state that began within this time of it.
const MAX_REASON_DISTANCE_MS: u64 = 60_000;
/// Two servers' entries within this time are about the same change.
const MAX_REFERRAL_DISTANCE_MS: i64 = 10_000;
/// A smaller difference of two clocks may be the time of the reply.
const MIN_CLOCK_DIFFERENCE_MS: u64 = 2000;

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
            tokio::time::timeout(SEARCH_TIMEOUT, search).await.unwrap_or_else(|_| {
                let mut answer = Answer::default();
                answer.add_note("The history was not read in time: the disk is slow.");
                answer
            })
        };
        self.0.get_keyed(format!("{version} {}", question.to_query()), limited).await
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
    page.add(event_table(query, "events", "Recent events", events));
    page.marks = (events.to_vec(), "events");
}

/// Moves the entries of a server whose clock is `ahead_ms` ahead to the clock of this one.
pub fn correct_clock(events: &mut [Entry], ahead_ms: i64) {
    if ahead_ms.unsigned_abs() >= MIN_CLOCK_DIFFERENCE_MS {
        for entry in events {
            entry.at_ms = entry.at_ms.saturating_sub(ahead_ms);
            entry.first_ms = entry.first_ms.saturating_sub(ahead_ms);
        }
    }
}

/// Whether `entry` has the reason for which `referral` names its server.
fn explains(entry: &Entry, referral: &Entry) -> bool {
    let from_ms = entry.first_ms.saturating_sub(MAX_REFERRAL_DISTANCE_MS);
    let to_ms = entry.at_ms.saturating_add(MAX_REFERRAL_DISTANCE_MS);
    referral.ask.as_ref() == Some(&entry.server)
        && entry.kind == referral.kind
        && (from_ms..=to_ms).contains(&referral.at_ms)
}

/// Replaces the entries that refer to another server by the reasons among the `fetched` ones. Other fetched entries are
/// added if `is_added` holds.
pub fn resolve_referrals(
    events: &mut Vec<Entry>,
    mut fetched: Vec<Entry>,
    is_added: impl Fn(&Entry) -> bool,
) {
    fetched.retain(|entry| {
        entry.ask.is_none() && (is_added(entry) || events.iter().any(|own| explains(entry, own)))
    });
    events.retain(|own| !fetched.iter().any(|entry| explains(entry, own)));
    for mut entry in fetched {
        entry.sentence = format!("{} (Recorded by {}.)", entry.sentence, entry.server);
        let at = events.iter().rposition(|own| own.at_ms <= entry.at_ms);
        events.insert(at.map_or(0, |at| at + 1), entry);
    }
}

/// Adds the events and the notes of an answer.
pub fn add_answer(query: &Query, page: &mut Page, answer: &Answer) {
    page.add(event_table(query, "history", "History", &answer.events));
    page.marks = (answer.events.clone(), "history");
    let row = |at: usize| vec![Cell::text(&answer.notes[at].text)];
    page.add(Table::new(query, "notes", "Notes", &["Note"], answer.notes.len(), &row));
}

/// Newest first.
fn event_table(query: &Query, id: &'static str, title: &'static str, events: &[Entry]) -> Table {
    let row = |at: usize| {
        let entry = &events[events.len() - 1 - at];
        vec![Cell::Time(entry.at_ms), Cell::Text(entry.text())]
    };
    Table::new(query, id, title, &["Time", "Event"], events.len(), &row)
}

#[cfg(test)]
mod tests {
    use proto_status::history::Kind;

    use super::*;

    #[test]
    fn referral_is_replaced_only_by_its_reason() {
        let referral = |at_ms| {
            let mut entry = Entry::new(at_ms, "broker 1", Kind::Leader, "Ask broker 2.");
            entry.ask = Some("broker 2".to_owned());
            entry
        };
        let mut events = vec![referral(100_000), referral(200_000)];
        let ahead_ms = 3_600_000;
        let mut fetched = vec![
            Entry::new(ahead_ms + 99_000, "broker 2", Kind::Leader, "It died."),
            Entry::new(ahead_ms + 200_000, "broker 2", Kind::Isr, "It lags."),
        ];
        correct_clock(&mut fetched, ahead_ms);
        resolve_referrals(&mut events, fetched, |_| false);
        let sentences: Vec<_> = events.iter().map(|entry| &*entry.sentence).collect();
        assert_eq!(sentences, ["It died. (Recorded by broker 2.)", "Ask broker 2."]);
    }
}
