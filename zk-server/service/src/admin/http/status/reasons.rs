//! The reasons on the status page, from the history and the transaction log.

use proto_page::events::{self, Answers};
use proto_page::{Page, Query, Site};
use proto_status::cluster::Server;
use proto_status::findings::Finding;
use proto_status::history::{Entry, Kind, Question};
use proto_status::http::Response;

use super::kafka::Kafka;
use super::tree::PublicTree;
use crate::admin::AdminState;
use crate::ids::SessionId;
use crate::threads::why;

/// Answers `GET /why`.
pub(super) async fn respond(admin: &AdminState, question: &Question) -> Response {
    match question {
        Question::Znode(path) if !is_public(admin, path) => {
            Site::forbidden("Not every client may read this znode: run zkWhy.sh on this machine.\n")
        }
        _ => Site::why_response(&why::answer(&admin.core, &admin.config, question).await),
    }
}

/// Whether `world` may read a znode, or the nearest existing one above it.
fn is_public(admin: &AdminState, path: &str) -> bool {
    let is_readable = admin.core.with_server(|server| {
        let parents = path.rmatch_indices('/').map(|(at, _)| &path[..at]);
        let mut paths = std::iter::once(path).chain(parents);
        let nearest = paths.find_map(|path| server.database().tree().find(path))?;
        Some(PublicTree::from_server(admin, server)?.node(nearest).is_some())
    });
    is_readable.flatten() == Some(true)
}

/// Adds the history of a znode or a session to its page.
pub(super) async fn add_history(
    query: &Query,
    page: &mut Page,
    admin: &AdminState,
    answers: &Answers,
    pair: (&str, &str),
) {
    let question = match Question::parse(&[(pair.0.to_owned(), pair.1.to_owned())]) {
        Ok(question) => question,
        Err(mistake) => return page.notes.push(format!("{mistake}.")),
    };
    let version = match &question {
        Question::Znode(path) if !is_public(admin, path) => return,
        Question::Znode(_) => page.is_missing.into(),
        Question::Session(id) => {
            let is_open = admin
                .core
                .with_server(|server| server.database().sessions().contains_key(&SessionId(*id)));
            is_open.unwrap_or(false).into()
        }
        _ => 0,
    };
    let answer =
        answers.get(&question, version, why::answer(&admin.core, &admin.config, &question)).await;
    events::add_answer(query, page, &answer);
}

/// Adds to the finding about a server that is down the event in which this server lost it.
pub(super) fn explain_server(finding: &mut Finding, recent: &[Entry], servers: &[Server]) {
    let id = &finding.about;
    let losses =
        [format!("lost its learner, server {id} "), format!("lost its leader, server {id}:")];
    let is_loss = |entry: &&Entry| {
        entry.kind == Kind::Ensemble && losses.iter().any(|loss| entry.sentence.contains(loss))
    };
    let mut since_start = recent.iter().rev().take_while(|entry| entry.kind != Kind::Start);

    // A server that has voted since the event was back in between.
    let server = servers.iter().find(|server| server.id == id.parse().ok());
    let heard_ms = server.and_then(|server| server.heard_ms);
    let is_current = |entry: &&Entry| heard_ms.is_none_or(|heard_ms| heard_ms <= entry.at_ms);
    if let Some(entry) = since_start.find(is_loss).filter(is_current) {
        finding.since_ms = Some(entry.at_ms);
        finding.why = Some(entry.sentence.clone());
    }
}

/// Adds to the finding about a broker that is down the end of its registration.
pub(super) async fn explain_broker(
    finding: &mut Finding,
    admin: &AdminState,
    answers: &Answers,
    kafka: &Kafka,
) {
    let question = Question::Znode(format!("{}/brokers/ids/{}", kafka.chroot, finding.about));
    let answer = answers
        .get(&question, kafka.brokers_zxid, why::answer(&admin.core, &admin.config, &question))
        .await;
    let newest = |kind| answer.events.iter().rfind(|entry| entry.kind == kind);
    if let Some(deletion) = newest(Kind::Znode) {
        finding.since_ms = Some(deletion.at_ms);
        let expiry =
            newest(Kind::Session).filter(|expiry| events::is_near(expiry, finding.since_ms));
        finding.why = Some(expiry.unwrap_or(deletion).sentence.clone());
    }
}
