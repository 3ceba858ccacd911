//! `kafka-browse`: serves records, clients, ACLs and users to a browser on this machine. It reads them as a client does, so the
//! cluster's ACLs apply. A broker's own page shows no records if there are ACLs.
//!
//! Other users of this machine reach the port too. So each path begins with a random word, which only the terminal shows.

mod access;

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use broker_common::flags::{options, takes_value};
use kafka_record_tools::errors::Failure;
use kafka_record_tools::shared::options::{
    BOOTSTRAP_SERVER, COMMAND_CONFIG, Tool, connect, on_standard_error, parse,
};
use proto::kafka::ErrorCode;
use proto::kafka::messages::metadata::MetadataResponseTopic;
use proto_client::kafka_client::offsets::list_reachable_offsets;
use proto_client::kafka_client::{Cluster, Connection, Target};
use proto_page::records::{Leaders, Records};
use proto_page::{Address, Audience, Cell, Page, Query, Route, Site, Subject, Table};
use proto_runtime::net::listen::bind_host;
use proto_runtime::process::clock::now_ms;
use proto_runtime::process::runner::Service;
use proto_status::cluster::{Partition, Topic};
use proto_status::http::{self, Limits, Request, Response};
use tokio::time::timeout;

use crate::clients::fetch_list;

const ABOUT: &str = "Shows records, clients, ACLs and users in a browser on this machine, with the rights of your own login.";

const TOOL: Tool = Tool { about: ABOUT, alone: Some(ABOUT), bad_value: on_standard_error };

const DEFAULT_PORT: i32 = 7072;
const MENU: &[(&str, &str)] = &[
    ("Topics", "?table=topics&page=1"),
    ("Clients", "?clients"),
    ("ACLs", "?acls"),
    ("Users", "?users"),
];
/// Time for the brokers to answer one question.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
const HTTP_LIMITS: Limits =
    Limits { idle: Duration::from_secs(30), connections: 32, crowded_from: u64::MAX };

options! {
    Options {
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER,
        command_config: Option<String> = COMMAND_CONFIG,
        port: Option<i32> = takes_value("PORT", "Port on 127.0.0.1 (default: 7072). 0 takes a free one"),
    }
}

pub(super) async fn run(args: Vec<String>) -> i32 {
    let options: Options = match parse(&TOOL, args) {
        Ok(options) => options,
        Err(code) => return code,
    };
    match serve(&options).await {
        Ok(()) => 0,
        Err(failure) => on_standard_error(&failure.0),
    }
}

async fn serve(options: &Options) -> Result<(), Failure> {
    let Some(servers) = options.bootstrap_server.as_deref() else {
        return Err(Failure::new("Missing required option(s) [bootstrap-server]"));
    };

    let port = u16::try_from(options.port.unwrap_or(DEFAULT_PORT));
    let port = port.map_err(|_| Failure::new("--port takes a number from 0 to 65535."))?;
    let cannot_listen = |error| {
        Failure(format!(
            "Cannot listen on 127.0.0.1:{port}: {error}. Choose another port with --port."
        ))
    };
    let listener = bind_host("127.0.0.1", port).await.map_err(cannot_listen)?;
    let port = listener.local_addr().map_err(cannot_listen)?.port();
    let mut secret = [0; 16];
    getrandom::fill(&mut secret).map_err(|error| Failure(format!("No random bytes: {error}.")))?;

    let address =
        Address { service: "Kafka".to_owned(), port, is_https: false, client_ports: Vec::new() };
    let pages = Arc::new(Pages {
        prefix: format!("/{:032x}", u128::from_be_bytes(secret)),
        site: Site::new(
            Service::Kafka,
            address,
            "kafka-browse.sh".to_owned(),
            MENU,
            "",
            Audience::All,
        ),
        cluster: connect(Some(servers), options.command_config.as_deref()).await?.without_retries(),
        records: Records::default(),
    });

    println!("Open http://127.0.0.1:{port}{}/", pages.prefix);
    println!("This address shows all records that your login may read. Ctrl-C ends it.");
    let handler = move |request| {
        let pages = pages.clone();
        async move { pages.answer(request).await }
    };
    http::serve(listener, HTTP_LIMITS, handler).await;
    Ok(())
}

struct Pages {
    /// `/` and the random word
    prefix: String,
    site: Site,
    cluster: Cluster,
    records: Records,
}

impl Pages {
    async fn answer(&self, mut request: Request) -> Response {
        let (prefix, path) = request.path.split_at_checked(self.prefix.len()).unwrap_or_default();
        if !proto::sasl::constant_time_eq(prefix.as_bytes(), self.prefix.as_bytes()) {
            return Site::forbidden("Open the address that kafka-browse.sh has printed.\n");
        }
        request.path = path.to_owned();
        match self.site.route(&request) {
            Some(Route::Done(response)) => response,
            Some(Route::Page(query)) => self.site.respond(&query, self.page(&query).await),
            Some(Route::Why(_)) | None => Response::not_found(),
        }
    }

    async fn page(&self, query: &Query) -> Page {
        match query.subject {
            Subject::Acls => access::acls_page(query, &self.cluster).await,
            Subject::Users => access::users_page(query, &self.cluster).await,
            Subject::Clients => match fetch_list(&self.cluster).await {
                Ok(list) => list.page(query, now_ms()),
                Err(failure) => Page::missing("Clients".to_owned(), &failure.0),
            },
            _ => self.records_page(query).await,
        }
    }

    async fn records_page(&self, query: &Query) -> Page {
        let topics = match self.fetch_topics().await {
            Ok(topics) => topics,
            Err(why) => {
                return Page::missing(
                    "Topics".to_owned(),
                    &format!("The cluster does not answer: {why}."),
                );
            }
        };

        let (Subject::Records(name) | Subject::Topic(name)) = &query.subject else {
            return topics_page(query, &topics);
        };
        let Some(topic) = topics.get(name) else {
            let note = "This topic does not exist, or your login may not see it.";
            return Page::missing(format!("Topic {name}"), note);
        };

        let leaders = TopicLeaders { cluster: &self.cluster, name };
        self.records.page(query, &leaders, name, topic).await
    }

    /// Asks for all topics. A request that names one would create it on an old broker.
    async fn fetch_topics(&self) -> Result<BTreeMap<String, Topic>, String> {
        let answer = timeout(ANSWER_TIMEOUT, self.cluster.fetch_metadata(None)).await;
        let answer = answer.map_err(|_| "no broker has answered in time")?;
        let topics = answer.map_err(|error| error.to_string())?.topics;
        Ok(topics.into_iter().filter_map(describe).collect())
    }
}

fn describe(topic: MetadataResponseTopic) -> Option<(String, Topic)> {
    if topic.error_code != ErrorCode::NONE {
        return None;
    }

    let name = topic.name?;
    let partitions = topic.partitions.iter().map(|one| Partition {
        index: one.partition_index,
        leader: one.leader_id,
        ..Partition::default()
    });
    let mut described = Topic { partitions: partitions.collect(), ..Topic::default() };
    described.partitions.sort_by_key(|one| one.index);
    Some((name.to_string(), described))
}

fn topics_page(query: &Query, topics: &BTreeMap<String, Topic>) -> Page {
    let mut topics: Vec<_> = topics.iter().collect();
    topics.sort_by_key(|(name, _)| name.starts_with("__"));
    let row = |at: usize| {
        let (name, topic) = topics[at];
        let link = Cell::Link(name.clone(), Subject::Records(name.clone()).href());
        vec![link, Cell::count(topic.partitions.len())]
    };

    let mut page = Page::titled("Records".to_owned());
    page.add(Table::new(query, "topics", "Topics", &["Topic", "Partitions"], topics.len(), &row));
    if topics.is_empty() {
        page.notes.push("Your login sees no topic.".to_owned());
    }
    page
}

struct TopicLeaders<'a> {
    cluster: &'a Cluster,
    name: &'a str,
}

impl Leaders for TopicLeaders<'_> {
    async fn fetch_offsets(&self, partitions: &[i32], timestamp: i64) -> HashMap<i32, i64> {
        let times = partitions.iter().map(|index| ((self.name.into(), *index), timestamp));
        let times = times.collect();
        let Ok(Ok(found)) =
            timeout(ANSWER_TIMEOUT, list_reachable_offsets(self.cluster, &times)).await
        else {
            return HashMap::new();
        };
        found.into_iter().filter_map(|((_, index), offset)| Some((index, offset.ok()?))).collect()
    }

    async fn connect(&self, id: i32) -> Result<Option<Connection>, String> {
        let connected = timeout(ANSWER_TIMEOUT, self.cluster.connect(Target::Broker(id))).await;
        Ok(connected.ok().and_then(Result::ok))
    }
}
