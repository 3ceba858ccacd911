//! The status page of a broker: brokers, partitions, groups and topics of the whole cluster, and ZooKeeper's servers. Other
//! brokers are asked with the requests that Kafka's tools use, so they may be Apache's.

mod charts;
mod clients;
mod cluster;
mod contents;
mod groups;
mod peers;
mod reasons;
mod records;
mod settings;

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use broker_common::config::SecurityProtocol;
use broker_common::names::TopicPartition;
use broker_service::service::Broker;
use broker_service::service::cluster::Connections;
use broker_service::service::inquiry::{self, why};
use proto::zk::client::ConnectString;
use proto_page::clients::ClientList;
use proto_page::events::{self, Answers};
use proto_page::records::Records;
use proto_page::{Address, Page, Query, Route, Shared, Site, Subject};
use proto_page::{ensemble, kafka};
use proto_runtime::process::clock::now_ms;
use proto_runtime::process::runner::Service;
use proto_status::cluster::servers::query_servers;
use proto_status::cluster::{BrokerState, Cluster, Server, State, outage};
use proto_status::findings::{Rule, certificates, notifications};
use proto_status::history::{Answer, NoteKind, Question};
use proto_status::http::{Request, Response};

use charts::Charts;
use cluster::{Asker, Memberships};
use reasons::Reasons;

const MENU: &[(&str, &str)] = &[
    ("Overview", "?"),
    ("Topics", "?table=topics&page=1"),
    ("Groups", "?table=groups&page=1"),
    ("Clients", "?clients"),
    ("Events", "?table=events&page=1"),
];

/// Viewers share the state of the cluster for this time.
const LIFETIME: Duration = Duration::from_secs(1);
/// Partitions of a topic whose offsets are asked for.
const MAX_TOPIC_PARTITIONS: usize = 1000;

/// Timestamps of ListOffsets: the first offset, the end offset, and the oldest record.
const EARLIEST: i64 = -2;
const LATEST: i64 = -1;
const OLDEST_RECORD: i64 = 0;

pub(super) struct StatusPage {
    site: Site,
    asker: Asker,
    memberships: Memberships,
    cluster: Shared<Cluster>,
    groups: Shared<groups::Groups>,
    zookeeper: Shared<Vec<Server>>,
    clients: Shared<ClientList>,
    contents: Shared<contents::Stock>,
    answers: Answers,
    charts: Charts,
    records: Records,
}

impl StatusPage {
    pub(super) fn new(broker: &Arc<Broker>, port: u16) -> Self {
        let connect = ConnectString::parse(&broker.config().zookeeper_connect);
        let servers = connect.map(|connect| connect.servers).unwrap_or_default();
        let address = Address {
            service: "Kafka".to_owned(),
            port,
            is_https: false,
            client_ports: servers.iter().map(|server| server.port).collect(),
        };

        let config = broker.config();
        let listener = config
            .listeners
            .iter()
            .find(|one| one.name.eq_ignore_ascii_case(&config.inter_broker_listener));
        let is_protected = listener.is_some_and(|one| one.protocol != SecurityProtocol::Plaintext);

        Self {
            site: Site::new(
                Service::Kafka,
                address,
                format!("broker {}", broker.id),
                MENU,
                "metrics.http.status",
                inquiry::audience(&broker.observations),
            )
            .with_protected_brokers(is_protected),
            asker: Asker {
                broker: broker.clone(),
                connections: Arc::new(Connections::new("status")),
            },
            memberships: Memberships::default(),
            cluster: Shared::new(LIFETIME),
            groups: Shared::new(LIFETIME),
            zookeeper: Shared::new(LIFETIME),
            clients: Shared::new(LIFETIME),
            contents: Shared::new(contents::LIFETIME),
            answers: Answers::default(),
            charts: Charts::default(),
            records: Records::default(),
        }
    }

    /// Notes each broker that joins or leaves. Never returns.
    pub(super) async fn watch_brokers(&self) {
        self.memberships.watch_metadata(&self.asker.broker).await;
    }

    /// Returns `None` for a request that is not for the page.
    pub(super) fn route(&self, request: &Request) -> Option<Route> {
        self.site.route(request)
    }

    pub(super) async fn answer(&self, route: Route) -> Response {
        match route {
            Route::Done(response) => response,
            Route::Why(question) => {
                Site::why_response(&why::answer(&self.asker.broker.observations, &question).await)
            }
            Route::Page(query) => {
                let mut page = self.page(&query).await;
                let cluster = self.cached_cluster().await;
                if query.shows_curves() && !page.is_missing {
                    self.charts.add_to(&mut page, &query.subject, &self.asker, &cluster).await;
                }
                self.add_history(&query, &cluster, &mut page).await;
                self.site.respond(&query, page)
            }
        }
    }

    async fn page(&self, query: &Query) -> Page {
        match &query.subject {
            Subject::Overview => self.overview_page(query).await,
            Subject::Broker(id) => {
                let (cluster, servers) = tokio::join!(self.cached_cluster(), self.cached_servers());
                kafka::broker_page(&cluster, query, id, &servers)
            }
            Subject::Topic(name) | Subject::Records(name) | Subject::Settings(name) => {
                self.topic_tab(query, name).await
            }
            Subject::Group(name) => {
                groups::group_page(query, &self.asker, &*self.cached_cluster().await, name).await
            }
            Subject::Clients => {
                clients::page(query, &self.clients, &self.asker, &*self.cached_cluster().await)
                    .await
            }
            Subject::Acls | Subject::Users => {
                let note = "This page has no login. kafka-browse.sh shows ACLs and users with your own login.";
                Page::missing("ACLs and users".to_owned(), note)
            }
            Subject::Znode(_) | Subject::Session(_) | Subject::Largest => {
                let note = "Znodes and sessions are on the status page of zk-server.";
                Page::missing("ZooKeeper".to_owned(), note)
            }
        }
    }

    async fn topic_tab(&self, query: &Query, name: &str) -> Page {
        let cluster = self.cached_cluster().await;
        let mut page = match (&query.subject, cluster.topics.get(name)) {
            (Subject::Records(_), Some(topic)) => {
                records::page(&self.records, &self.site, query, &self.asker, &cluster, name, topic)
                    .await
            }
            (Subject::Settings(_), Some(_)) => {
                settings::settings_page(query, &self.asker.broker, name).await
            }
            _ => self.topic_page(query, name).await,
        };

        if !page.is_missing {
            page.tabs = vec![
                ("State", Subject::Topic(name.to_owned()).href()),
                ("Records", Subject::Records(name.to_owned()).href()),
                ("Settings", Subject::Settings(name.to_owned()).href()),
            ];
        }
        page
    }

    async fn add_history(&self, query: &Query, cluster: &Cluster, page: &mut Page) {
        let reasons = Reasons { asker: &self.asker, cluster, answers: &self.answers };
        reasons.add_causes(&mut page.findings).await;
        let question = match &query.subject {
            Subject::Topic(name) => Question::Topic(name.clone(), None),
            Subject::Group(name) => Question::Group(name.clone()),
            Subject::Overview | Subject::Broker(_) => {
                let recent = reasons.answer(&Question::Recent).await;
                return events::add_recent(query, page, &recent.events);
            }
            _ => return,
        };
        let mut answer = Answer::clone(&*reasons.answer(&question).await);

        // The tables have the leaders and replicas already.
        answer.notes.retain(|note| !matches!(note.kind, NoteKind::Leader | NoteKind::Topic));
        events::add_answer(query, page, &answer);
    }

    async fn cached_cluster(&self) -> Arc<Cluster> {
        let query = async {
            let mut cluster = cluster::query_cluster(&self.asker, &self.memberships).await;
            cluster.runner = self.site.runner(Service::Kafka).clone();
            cluster
        };
        self.cluster.get(query).await
    }

    async fn cached_servers(&self) -> Arc<Vec<Server>> {
        self.zookeeper.get(ask_zookeeper(&self.asker.broker)).await
    }

    async fn cached_groups(&self, cluster: &Cluster) -> Arc<groups::Groups> {
        self.groups.get(groups::Groups::query_all(&self.asker, cluster)).await
    }

    async fn overview_page(&self, query: &Query) -> Page {
        let broker = &self.asker.broker;
        let (cluster, servers) = tokio::join!(self.cached_cluster(), self.cached_servers());
        let stock = self.contents.get(contents::Stock::query(&self.asker, &cluster));
        let (groups, stock) = tokio::join!(self.cached_groups(&cluster), stock);
        let mut page = Page::default();
        page.summary = Some(cluster.summary());
        if !broker.zk.is_connected() {
            let sentence = "This broker has no connection to ZooKeeper: its view of the cluster may be outdated.";
            page.findings.push(Rule::NoZooKeeper.error(sentence, "kafka-doctor.sh"));
        } else if cluster.brokers.is_empty() {
            let sentence = "No controller has reached this broker yet, so it serves no clients.";
            page.findings.push(Rule::NoController.error(sentence, "kafka-doctor.sh"));
        }

        kafka::add_brokers(&cluster, query, &servers, &mut page);
        page.findings.extend(servers.iter().filter_map(|server| {
            let service = if server.is_of_node { Service::Kafka } else { Service::ZooKeeper };
            server.finding(&servers, "", self.site.runner(service))
        }));
        outage::explain(&mut page.findings, Some(&cluster), &servers, now_ms());
        page.findings.extend(notifications::own_finding());
        page.findings.extend(groups.protocol_finding(broker));

        let listeners = &broker.metrics.listeners;
        let days = listeners.all().iter().filter_map(|(_, one)| one.certificate_days_left()).min();
        page.findings.extend(certificates::own_finding(days, "kafka-doctor.sh"));
        page.findings
            .extend(certificates::client_finding(listeners.client_days_left(), "kafka-doctor.sh"));
        page.add_last_backup();
        page.add(ensemble::server_table(query, &servers));
        page.add(kafka::unhealthy_table(&cluster, query));
        groups.add_to(query, &mut page, None);
        page.add(kafka::topic_table(&cluster, query, &stock.topics));
        page.add(stock.deleted_table(query));
        page
    }

    async fn topic_page(&self, query: &Query, name: &str) -> Page {
        let cluster = self.cached_cluster().await;
        let partitions = cluster.topics.get(name).map_or(&[][..], |topic| &topic.partitions);
        let is_cut = partitions.len() > MAX_TOPIC_PARTITIONS;
        let partitions = partitions.iter().take(MAX_TOPIC_PARTITIONS);
        let partitions: Vec<_> =
            partitions.map(|one| TopicPartition::new(name, one.index)).collect();
        let mut found = Vec::new();
        for timestamp in [EARLIEST, LATEST, OLDEST_RECORD] {
            found.push(self.asker.fetch_offsets(&cluster, &partitions, timestamp).await);
        }

        let offsets = |partition| {
            let at = TopicPartition::new(name, partition);
            let [first, end, oldest] = [0, 1, 2].map(|kind| found[kind].get(&at));
            let oldest_ms = oldest.map(|(_, ms)| *ms).filter(|ms| *ms > 0);
            [first.map(|(offset, _)| *offset), end.map(|(offset, _)| *offset), oldest_ms]
        };
        let mut page = kafka::topic_page(&cluster, query, name, &offsets);
        if is_cut {
            page.notes.push(format!(
                "Only the first {MAX_TOPIC_PARTITIONS} partitions show their offsets."
            ));
        }

        if !page.is_missing {
            page.facts.push(("Retention", contents::retention_cell(&self.asker.broker, name)));
            self.cached_groups(&cluster).await.add_to(query, &mut page, Some(name));
        }
        page
    }
}

/// An offset and its record's timestamp, by partition.
type Offsets = HashMap<TopicPartition, (i64, i64)>;

fn is_up(cluster: &Cluster, id: i32) -> bool {
    cluster.brokers.get(&id).is_some_and(|broker| broker.state == BrokerState::Up)
}

/// Probes the servers of `zookeeper.connect` or the voters, with the TLS of the broker's session.
async fn ask_zookeeper(broker: &Broker) -> Vec<Server> {
    let connect = ConnectString::parse(&broker.config().zookeeper_connect);
    let server = |listed: proto::zk::client::Server| Server {
        client: Some((listed.host.clone(), listed.port)),
        host: listed.host,
        state: State::Unknown,
        ..Server::default()
    };
    let listed = connect.map(|connect| connect.servers).unwrap_or_default();
    let mut servers: Vec<Server> = listed.into_iter().map(server).collect();

    if let Some(node) = &broker.config().node {
        for (at, server) in servers.iter_mut().enumerate() {
            server.id = node.voters.get(at).map(|voter| voter.id.into());
            server.is_of_node = true;
        }
    }

    let tls = broker.cluster.zookeeper_tls.get().map(Arc::as_ref);
    query_servers(&mut servers, tls).await;

    // An open port proves nothing to a broker: it may be that of a proxy.
    for server in &mut servers {
        if server.state == State::Running {
            server.state = State::Unknown;
        }
    }
    servers
}
