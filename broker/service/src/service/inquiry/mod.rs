//! Replies to the status page of any broker, this one included: the history, the curves and the clients of this broker.
//!
//! The replies travel in a tagged field of DescribeLogDirs. The brokers' HTTP ports are usually bound to loopback, and the
//! listener between brokers already has TLS and logins.

pub(crate) mod clients;
pub(super) mod metadata_report;
pub mod why;

use std::sync::Arc;

use broker_common::clock::Clock;
use broker_storage::shard::Shards;
use proto_page::Audience;
use proto_page::chart::MAX_LINES;
use proto_page::clients::Report;
use proto_page::curves::{Curves, Measure, STEP_MS};
use proto_page::inquiry::{Inquiry, Reply};
use proto_runtime::process::clock::now_ms;
use proto_status::history::Question;

use self::clients::Clients;
use super::cluster::ClusterView;
use super::coordinators::Coordinators;
use super::settings::LiveSettings;

/// The measures of each topic, and of the broker.
pub const TRAFFIC: [Measure; 4] =
    [Measure::RecordsIn, Measure::RecordsOut, Measure::BytesIn, Measure::BytesOut];

/// What this broker has recorded for the status pages, and the parts that an answer describes.
pub struct Observations {
    pub curves: Curves,
    pub(crate) clients: Clients,
    cluster: Arc<ClusterView>,
    settings: Arc<LiveSettings>,
    coordinators: Arc<Coordinators>,
    shards: Shards,
    clock: Clock,
    has_authorizer: bool,
}

impl Observations {
    pub(super) fn new(
        cluster: Arc<ClusterView>,
        settings: Arc<LiveSettings>,
        coordinators: Arc<Coordinators>,
        shards: Shards,
        clock: Clock,
    ) -> Self {
        let has_authorizer = settings.config().access.is_some();
        Self {
            curves: Curves::default(),
            clients: Clients::default(),
            cluster,
            settings,
            coordinators,
            shards,
            clock,
            has_authorizer,
        }
    }
}

/// The clients that get the page of this broker.
pub fn audience(observed: &Observations) -> Audience {
    Audience::parse(&observed.settings.config().metrics_http_status).unwrap_or(Audience::Off)
}

/// Builds one report at a time, and not on a thread with sockets, because a full list takes tens of milliseconds.
#[allow(clippy::disallowed_methods, reason = "a driver: hands slow work to another thread")]
async fn report_clients(observed: Arc<Observations>) -> Option<Report> {
    static TURN: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
    let turn = TURN.lock().await;
    let built = tokio::task::spawn_blocking(move || {
        let _turn = turn;
        let mut report = observed.clients.report(observed.clock.uptime_ms());
        report.has_authorizer = observed.has_authorizer;
        report.fit_into_reply();
        report
    });
    built.await.ok()
}

/// Returns `None` if the page is off, or the question is not understood.
pub async fn reply(observed: &Arc<Observations>, inquiry: &Inquiry) -> Option<Reply> {
    if audience(observed) == Audience::Off {
        return None;
    }

    let mut reply = Reply::default();
    let curves = &observed.curves;
    let step = observed.clock.uptime_ms() / STEP_MS;
    let read = |measures: &[Measure], subject: &str| -> Vec<_> {
        measures.iter().filter_map(|measure| curves.read(step, *measure, subject)).collect()
    };
    match inquiry {
        Inquiry::Why(pairs) => {
            reply.answer = why::answer(observed, &Question::parse(pairs).ok()?).await;
        }
        Inquiry::BrokerCurves => {
            reply.curves = read(&TRAFFIC, "");
            reply.curves.extend(read(&[Measure::FreeDisk], ""));
            let lags = curves.read_highest(step, Measure::Lag, MAX_LINES);
            reply.curves.extend(lags);
        }
        Inquiry::Clients => reply.clients = report_clients(observed.clone()).await,
        Inquiry::TopicCurves(topic) => reply.curves = read(&TRAFFIC, topic),
        Inquiry::GroupCurves(group) => reply.curves = read(&[Measure::Lag], group),
    }

    reply.now_ms = now_ms();
    Some(reply)
}
