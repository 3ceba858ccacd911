//! The status page of zk-server: the ensemble, the znodes that `world` may read, and a Kafka cluster among them.
//!
//! The page reads an image of the tree on a thread for blocking work. It asks the other servers with `srvr`, because a follower
//! knows only its leader.

mod branches;
mod charts;
mod kafka;
mod membership;
mod reasons;
mod servers;
mod tree;
mod znodes;

use std::sync::Arc;
use std::time::Duration;

use proto_page::curves::Curves;
use proto_page::events::{self, Answers};
use proto_page::kafka::{
    Contents, add_brokers, broker_page, topic_page, topic_table, unhealthy_table,
};
use proto_page::{Address, Audience, Cell, Page, Query, Route, Shared, Site, Subject, ensemble};
use proto_runtime::process::runner::Service;
use proto_runtime::sync::Mutex;
use proto_status::cluster::outage;
use proto_status::findings::{Rule, certificates, notifications};
use proto_status::http::{Request, Response};

use crate::admin::AdminState;
use kafka::{Addresses, Kafka};
use servers::Servers;
use tree::PublicTree;

const MENU: &[(&str, &str)] = &[
    ("Overview", "?"),
    ("Znodes", "?znode=/"),
    ("Largest", "?largest"),
    ("Events", "?table=events&page=1"),
];

/// Viewers share the state of the cluster for this time.
const CLUSTER_LIFETIME: Duration = Duration::from_secs(1);
/// Viewers share a walk through all znodes for this time.
const LARGEST_LIFETIME: Duration = Duration::from_secs(10);

const NO_KAFKA: &str = "This server has no znodes of Kafka that `world` may read.";

pub(super) struct StatusPage {
    site: Site,
    servers: Shared<Servers>,
    kafka: Shared<Option<Kafka>>,
    largest: Shared<Option<znodes::Largest>>,
    answers: Answers,
    curves: Curves,
    broker_addresses: Mutex<Addresses>,
}

impl StatusPage {
    pub(super) fn new(admin: &AdminState, is_https: bool) -> Self {
        let config = &admin.config;
        let name = match config.server_id {
            Some(id) if config.members.distributed => format!("server {id}"),
            _ => "server".to_owned(),
        };
        let client_ports = [admin.ports.bound.get(), admin.ports.secure_bound.get()];
        let address = Address {
            service: "ZooKeeper".to_owned(),
            port: admin.port.unwrap_or(0),
            is_https,
            client_ports: client_ports.into_iter().flatten().collect(),
        };

        Self {
            site: Site::new(
                Service::ZooKeeper,
                address,
                name,
                MENU,
                "admin.status",
                config.admin.status,
            ),
            servers: Shared::new(CLUSTER_LIFETIME),
            kafka: Shared::new(CLUSTER_LIFETIME),
            largest: Shared::new(LARGEST_LIFETIME),
            answers: Answers::default(),
            curves: Curves::default(),
            broker_addresses: Mutex::default(),
        }
    }

    /// Never returns, unless the page is off.
    pub(super) async fn record_curves(&self, admin: &AdminState) {
        if admin.config.admin.status != Audience::Off {
            charts::record(&self.curves, admin).await;
        }
    }

    /// Returns `None` for a request that is not for the page.
    pub(super) fn route(&self, request: &Request) -> Option<Route> {
        self.site.route(request)
    }

    pub(super) async fn answer(&self, route: Route, admin: &AdminState) -> Response {
        match route {
            Route::Done(response) => response,
            Route::Why(question) => reasons::respond(admin, &question).await,
            Route::Page(query) => self.site.respond(&query, self.page(&query, admin).await),
        }
    }

    async fn page(&self, query: &Query, admin: &AdminState) -> Page {
        match &query.subject {
            Subject::Overview => self.overview_page(query, admin).await,
            Subject::Znode(path) => {
                let mut page = znodes::znode_page(query, admin, path).await;
                // The search reads the transaction log.
                if page.is_missing || query.table.as_deref() == Some("history") {
                    reasons::add_history(query, &mut page, admin, &self.answers, ("znode", path))
                        .await;
                }
                page
            }
            Subject::Clients | Subject::Acls | Subject::Users => {
                let note = "kafka-browse.sh shows the clients, the ACLs and the users of Kafka.";
                Page::missing("Kafka".to_owned(), note)
            }
            Subject::Largest => {
                let largest =
                    self.largest.get(PublicTree::read(admin, znodes::Largest::find)).await;
                znodes::largest_page(query, admin, (*largest).as_ref())
            }
            Subject::Broker(id) => match &*self.cached_kafka(admin).await {
                Some(kafka) => {
                    let servers = self.servers.get(Servers::query_all(admin)).await;
                    let mut page = broker_page(&kafka.cluster, query, id, &servers.all);
                    self.explain_brokers(&mut page, admin, kafka).await;
                    page
                }
                None => Page::missing(format!("Broker {id}"), NO_KAFKA),
            },
            Subject::Topic(name) => match &*self.cached_kafka(admin).await {
                Some(kafka) => {
                    let mut page = topic_page(&kafka.cluster, query, name, &|_| [None; 3]);
                    let tabs = [
                        ("Records", Subject::Records(name.clone())),
                        ("Settings", Subject::Settings(name.clone())),
                    ];
                    if !page.is_missing {
                        for (text, subject) in tabs {
                            let link = self.site.neighbour_link(query, &subject);
                            page.tabs.extend(link.map(|(_, href)| (text, href)));
                        }
                    }
                    page
                }
                None => Page::missing(format!("Topic {name}"), NO_KAFKA),
            },
            Subject::Records(name) | Subject::Settings(name) => Page::missing(
                format!("Topic {name}"),
                "Records and settings are on the status page of a broker.",
            ),
            Subject::Group(name) => {
                Page::missing(format!("Group {name}"), "Groups are on the status page of a broker.")
            }
            Subject::Session(id) => {
                let mut page = Page::titled(format!("Session {id}"));
                reasons::add_history(query, &mut page, admin, &self.answers, ("session", id)).await;
                page
            }
        }
    }

    async fn cached_kafka(&self, admin: &AdminState) -> Arc<Option<Kafka>> {
        let read = async {
            let servers = self.servers.get(Servers::query_all(admin)).await;
            let mut kafka = PublicTree::read(admin, Kafka::find).await??;
            kafka.mark_silent_brokers(admin, &servers.all).await;
            kafka.cluster.runner = self.site.runner(Service::Kafka).clone();
            let mut known = self.broker_addresses.lock();
            kafka.sync_addresses(&mut known);
            Some(kafka)
        };
        self.kafka.get(read).await
    }

    async fn explain_brokers(&self, page: &mut Page, admin: &AdminState, kafka: &Kafka) {
        for finding in &mut page.findings {
            if finding.rule == Rule::BrokerDown {
                reasons::explain_broker(finding, admin, &self.answers, kafka).await;
            }
        }
    }

    async fn overview_page(&self, query: &Query, admin: &AdminState) -> Page {
        let servers = self.servers.get(Servers::query_all(admin)).await;
        let kafka = self.cached_kafka(admin).await;
        let mut page = Page::default();
        let mut summary = servers.summary();
        page.findings = servers.findings(self.site.runner(Service::ZooKeeper));

        let recent = events::recent();
        for finding in page.findings.iter_mut().filter(|finding| finding.rule == Rule::ServerDown) {
            reasons::explain_server(finding, &recent, &servers.all);
        }

        page.add(ensemble::server_table(query, &servers.all));
        add_own_state(admin, &mut page);
        if query.shows_curves() {
            charts::add_charts(&self.curves, admin, &mut page);
        }

        if let Some(kafka) = &*kafka {
            let Kafka { chroot, cluster, .. } = kafka;
            summary = format!("{summary} {}", cluster.summary());
            add_brokers(cluster, query, &servers.all, &mut page);
            self.explain_brokers(&mut page, admin, kafka).await;
            page.add(unhealthy_table(cluster, query));
            page.add(topic_table(cluster, query, &Contents::new()));
            if !chroot.is_empty() {
                page.facts.push(("Kafka in", znodes::link_cell(chroot, chroot)));
            }
        }

        let cluster = (*kafka).as_ref().map(|kafka| &kafka.cluster);
        let now_ms = proto_runtime::process::clock::now_ms();
        outage::explain(&mut page.findings, cluster, &servers.all, now_ms);

        events::add_recent(query, &mut page, &recent);
        page.summary = Some(summary);
        page
    }
}

/// Adds the facts and findings about this server alone.
fn add_own_state(admin: &AdminState, page: &mut Page) {
    let counts = admin.core.with_server(|server| {
        let znodes = server.database().tree().node_count();
        [znodes, server.session_count(), server.watch_count()].map(Cell::count)
    });
    page.facts
        .extend(["Znodes", "Sessions", "Watches"].into_iter().zip(counts.into_iter().flatten()));

    let syncs = admin.log.metrics().fsync_ms.clone();
    if syncs.count() > 0 {
        page.facts.push(("Sync time", Cell::Text(format!("{:.1} ms", syncs.avg()))));
    }

    let (free, shortage) = admin.log.disk_space();
    if free > 0 || shortage.is_some() {
        page.facts.push(("Disk free", Cell::Bytes(free)));
    }

    if let Some(shortage) = shortage {
        let free = proto_runtime::process::disk_space::format_megabytes(free);
        let sentence = format!("The disk of this server is full: {free} are free, and {shortage}.");
        page.findings.push(Rule::DiskFull.error(&sentence, shortage.command()));
    }

    page.add_last_backup();
    page.findings.extend(notifications::own_finding());

    let scrub = admin.scrub.report();
    page.facts.extend(scrub.last_pass_ms.map(|ms| ("Last scrub", Cell::Time(ms))));
    let folders = crate::threads::scrub::describe_folders(&admin.config);
    page.findings.extend(scrub.findings(&folders, proto_runtime::process::clock::now_ms()));

    let days = admin.ports.secure.as_ref().and_then(|secure| secure.days_left());
    let for_servers =
        admin.core.ensemble().and_then(|ensemble| ensemble.quorum.certificate_days_left());
    let days = days.into_iter().chain(for_servers).min();
    page.findings.extend(certificates::own_finding(days, "zkServer.sh --check"));
    let clients = admin.ports.secure.iter().flat_map(|secure| secure.client_days_left());
    page.findings.extend(certificates::client_finding(clients.collect(), ""));
}
