//! Replies to the status page of any broker, this one included: the history, the curves and the clients of this broker.
//!
//! The replies travel in a tagged field of DescribeLogDirs. The brokers' HTTP ports are usually bound to loopback, and the
//! listener between brokers already has TLS and logins.

pub(super) mod metadata_report;
pub mod why;

use std::sync::Arc;

use proto_page::Audience;
use proto_page::chart::MAX_LINES;
use proto_page::clients::Report;
use proto_page::curves::{Measure, STEP_MS};
use proto_page::inquiry::{Inquiry, Reply};
use proto_runtime::process::clock::now_ms;
use proto_status::history::Question;

use super::Broker;

/// The measures of each topic, and of the broker.
pub const TRAFFIC: [Measure; 4] =
    [Measure::RecordsIn, Measure::RecordsOut, Measure::BytesIn, Measure::BytesOut];

/// The clients that get the page of this broker.
pub fn audience(broker: &Broker) -> Audience {
    Audience::parse(&broker.config().metrics_http_status).unwrap_or(Audience::Off)
}

/// Builds one report at a time, and not on a thread with sockets, because a full list takes tens of milliseconds.
#[allow(clippy::disallowed_methods, reason = "a driver: hands slow work to another thread")]
async fn report_clients(broker: Arc<Broker>) -> Option<Report> {
    static TURN: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
    let turn = TURN.lock().await;
    let built = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        let mut report = broker.clients.report(broker.uptime_ms());
        report.has_authorizer = broker.access.is_some();
        report.fit_into_reply();
        report
    });
    built.await.ok()
}

/// Returns `None` if the page is off, or the question is not understood.
pub async fn reply(broker: &Arc<Broker>, inquiry: &Inquiry) -> Option<Reply> {
    if audience(broker) == Audience::Off {
        return None;
    }

    let mut reply = Reply::default();
    let curves = &broker.curves;
    let step = broker.uptime_ms() / STEP_MS;
    let read = |measures: &[Measure], subject: &str| -> Vec<_> {
        measures.iter().filter_map(|measure| curves.read(step, *measure, subject)).collect()
    };
    match inquiry {
        Inquiry::Why(pairs) => {
            reply.answer = why::answer(broker, &Question::parse(pairs).ok()?).await;
        }
        Inquiry::BrokerCurves => {
            reply.curves = read(&TRAFFIC, "");
            reply.curves.extend(read(&[Measure::FreeDisk], ""));
            let lags = curves.read_highest(step, Measure::Lag, MAX_LINES);
            reply.curves.extend(lags);
        }
        Inquiry::Clients => reply.clients = report_clients(broker.clone()).await,
        Inquiry::TopicCurves(topic) => reply.curves = read(&TRAFFIC, topic),
        Inquiry::GroupCurves(group) => reply.curves = read(&[Measure::Lag], group),
    }

    reply.now_ms = now_ms();
    Some(reply)
}
