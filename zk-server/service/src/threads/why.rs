//! Answers questions about sessions, znodes and the leader, from the history and the transaction log. Serves a running
//! server, and `zkWhy.sh`, which reads the files of any server.

use std::path::Path;

use proto_runtime::format::text::{self, format_duration};
use proto_status::history::{self, Answer, Entry, Kind, MAX_ENTRIES, Question};

use super::core::Core;
use crate::config::Config;
use crate::ids::SessionId;
use crate::store::log_search::{self, Effect, Found, Match, Target};
use crate::store::{RealDisk, StoreError};
use crate::tree::txn;

/// Bytes of the transaction log after which a running server opens no older file.
const MAX_SEARCHED_BYTES: u64 = 128 << 20;
/// Name of the source of entries that all members have.
const TRANSACTION_LOG: &str = "transaction log";

/// Begins the history of this server.
pub(crate) fn open_history(config: &Config) {
    let name = match config.server_id {
        Some(id) if config.members.distributed => format!("server {id}"),
        _ => "zk-server".to_owned(),
    };
    proto_security::notes::report_in(&config.data_dir);
    history::open(&config.data_dir, &name);
}

/// Answers a question to this running server.
pub async fn answer(core: &Core, config: &Config, question: &Question) -> Answer {
    let log_dir = config.data_log_dir.clone();
    let asked = question.clone();
    let work = move || explain(&log_dir, &asked, &history::search, MAX_SEARCHED_BYTES);
    let mut answer = history::run_search(Box::new(work)).await;
    if let Some(note) = describe_present_state(core, question) {
        answer.add_note(&note);
    }
    answer
}

/// Answers a question from a server's files. The server need not run.
pub fn answer_from_files(
    data_dir: &Path,
    log_dir: &Path,
    question: &Question,
) -> Result<Answer, String> {
    let read = |question: &Question| history::read(data_dir, question, MAX_ENTRIES);
    if let Err(error) = read(&Question::Leader) {
        return Err(format!("{}: {error}", data_dir.join(history::FILE).display()));
    }
    let recorded = |question: &Question| read(question).unwrap_or_default();
    Ok(explain(log_dir, question, &recorded, u64::MAX))
}

fn describe_present_state(core: &Core, question: &Question) -> Option<String> {
    match question {
        Question::Znode(path) => core.with_server(|server| {
            let exists = server.database().tree().find(path).is_some();
            let state = if exists { "exists" } else { "does not exist" };
            format!("{} {state} now.", text::format_name(path))
        }),
        Question::Session(id) => core.with_server(|server| {
            let here =
                server.connections().find(|conn| conn.open && conn.session == SessionId(*id));
            match here.map(|conn| conn.peer) {
                Some(client) => format!("Session 0x{id:x} is open, and connected from {client}."),
                None if server.database().sessions().contains_key(&SessionId(*id)) => {
                    format!("Session 0x{id:x} is open, and not connected to this server.")
                }
                None => format!("Session 0x{id:x} is not open."),
            }
        }),
        Question::Leader => Some(match core.peer_status().map(|peer| peer.leader) {
            None => "This server is not in an ensemble.".to_owned(),
            Some(None) => "This server has no leader now.".to_owned(),
            Some(Some(leader)) => format!("Server {leader} leads now."),
        }),
        Question::Recent => None,
        Question::Controller | Question::Topic(..) | Question::Group(_) => {
            Some("Brokers record this: ask one with kafka-why.sh.".to_owned())
        }
    }
}

fn explain(
    log_dir: &Path,
    question: &Question,
    recorded: &dyn Fn(&Question) -> Vec<Entry>,
    max_bytes: u64,
) -> Answer {
    let mut answer = Answer::new(recorded(question));
    let search = |target: Target<'_>| log_search::search(&RealDisk, log_dir, target, max_bytes);
    let (subject, found) = match question {
        Question::Session(id) => (format!("session 0x{id:x}"), search(Target::Session(*id))),
        Question::Znode(path) => (text::format_name(path), search_znode(path, &search)),
        _ => return answer,
    };
    let found = match found {
        Ok(found) => found,
        Err(error) => {
            answer.add_note(&format!("The transaction log cannot be read: {error}"));
            return answer;
        }
    };

    let is_znode = matches!(question, Question::Znode(_));
    // The history has more to say about an expiry.
    let is_known = |one: &Match| {
        !is_znode && one.effect == Effect::SessionExpired && !answer.events.is_empty()
    };
    let entries = found.matches.iter().filter(|one| !is_known(one));
    let entries = entries.map(|one| {
        let (kind, sentence) = if is_znode {
            (Kind::Znode, describe_znode_txn(&subject, one))
        } else {
            (Kind::Session, describe_session_txn(one))
        };
        let sentence = format!("{sentence} (zxid 0x{:x}).", one.header.zxid);
        Entry::new(one.header.time, TRANSACTION_LOG, kind, &sentence)
    });

    let entries = entries.collect();
    answer.merge(Answer::new(entries));
    let mut newest_first = found.matches.iter().rev();
    let expiry = newest_first.find(|one| is_znode && one.effect == Effect::SessionExpired);
    if let Some(expiry) = expiry {
        let session = Question::Session(expiry.header.client_id);
        answer.merge(Answer::new(recorded(&session)));
    }

    if found.matches.is_empty() {
        let since = found.since_ms.map(|ms| format!(" since {}", text::format_time(ms)));
        answer.add_note(&format!(
            "The transaction log has no beginning and no end of {subject}{}.",
            since.unwrap_or_default()
        ));
    }

    if found.is_partial {
        answer.add_note("Older transaction logs were not searched: zkWhy.sh searches all.");
    }
    answer
}

/// Before 3.6, and with `closeSessionTxn.enabled=false`, the end of a session does not list its ephemerals.
fn search_znode(
    path: &str,
    search: &dyn Fn(Target<'_>) -> Result<Found, StoreError>,
) -> Result<Found, StoreError> {
    let mut found = search(Target::Znode(path))?;
    let is_ephemeral = |last: &&Match| last.effect == Effect::Created(txn::Kind::Ephemeral);
    if let Some(owner) = found.matches.back().filter(is_ephemeral).map(|last| last.header.client_id)
    {
        let mut life = search(Target::Session(owner))?.matches;
        life.retain(|one| matches!(one.effect, Effect::SessionClosed | Effect::SessionExpired));
        found.matches.extend(life.pop_front());
    }
    Ok(found)
}

fn describe_znode_txn(path: &str, found: &Match) -> String {
    let session = format!("session 0x{:x}", found.header.client_id);
    match found.effect {
        Effect::Created(kind) => {
            let kind = match kind {
                txn::Kind::Plain => String::new(),
                txn::Kind::Ephemeral => " as an ephemeral".to_owned(),
                txn::Kind::Container => " as a container".to_owned(),
                txn::Kind::Ttl(ms) => {
                    format!(" with a TTL of {}", format_duration(ms.unsigned_abs()))
                }
            };
            format!("{path} was created{kind} by {session}")
        }
        Effect::Deleted => format!("{path} was deleted by a request of {session}"),
        Effect::Swept => format!(
            "{path} was deleted by the server: it was a container without children, or its TTL was over"
        ),
        Effect::SessionExpired => {
            format!("{path} was deleted because its owner, {session}, expired")
        }
        Effect::SessionClosed | Effect::SessionOpened { .. } => {
            format!("{path} was deleted because its owner, {session}, was closed by its client")
        }
    }
}

fn describe_session_txn(found: &Match) -> String {
    let what = match found.effect {
        Effect::SessionOpened { timeout_ms } => {
            let timeout = format_duration(timeout_ms.unsigned_abs().into());
            format!("was opened with a timeout of {timeout}")
        }
        Effect::SessionExpired => {
            "expired: no server heard its client within the timeout".to_owned()
        }
        _ => "was closed by its client".to_owned(),
    };
    format!("Session 0x{:x} {what}", found.header.client_id)
}
