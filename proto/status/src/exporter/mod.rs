//! The port of Prometheus' JMX exporter, without Java. A server reports its metrics as the beans of Apache's server, and
//! the operator's rules name them. This file is the driver: each port has a thread, and no fault stops the server.
#![allow(clippy::disallowed_methods, reason = "starts a thread and measures scrapes")]

mod access;
mod agent;
mod bean;
mod collector;
mod file;
mod process;
mod rates;
mod rules;

use std::io::Write;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use proto_runtime::logging::STARTUP;
use proto_runtime::metrics::telemetry::{self, MetricFamily};
use proto_runtime::net::{listen, port_holder};
use proto_runtime::process::java_options::read_file;
use proto_runtime::process::threads::build_runtime;
use tokio::sync::Mutex;
use tracing::{info, warn};

pub use agent::{Agent, AgentVersion};
pub use bean::{Value, format_java_double, quote_if_needed};
pub use collector::{Bean, Collector};
pub use file::FileError;
pub use rates::Rates;
pub use rules::Rules;

use crate::http::{Limits, Request, Response, serve_with_tls};
use access::Login;
use file::Node;

/// Sections of the exporter's file that have no effect.
const IGNORED_SECTIONS: [&str; 2] = ["metricCustomizers", "openTelemetry"];

/// The other sections that the agents know.
const KNOWN_SECTIONS: &str = "httpServer rules startDelaySeconds hostPort jmxUrl username password ssl lowercaseOutputName \
    lowercaseOutputLabelNames inferCounterTypeFromName excludeJvmMetrics includeObjectNames whitelistObjectNames \
    excludeObjectNames blacklistObjectNames includeObjectNameAttributes excludeObjectNameAttributes \
    autoExcludeObjectNameAttributes";

/// The work of [`Server::collect`].
pub type Collecting<'a> = Pin<Box<dyn Future<Output = ()> + Send + 'a>>;

/// A server whose metrics are exported.
pub trait Server: Send + Sync {
    /// Adds all beans. Runs on the exporter's thread, and may block it.
    fn collect<'a>(&'a self, out: &'a mut Collector) -> Collecting<'a>;

    /// Returns the value of an option `-Dname=value`.
    fn java_property(&self, name: &str) -> Option<String>;

    /// Returns the key of the server's configuration that has this port.
    fn key_of_port(&self, port: u16) -> Option<&'static str>;
}

#[derive(Debug, thiserror::Error)]
enum PortError {
    #[error(
        "{0} has the same port, and answers there without this file's rules, password and TLS. Change one of the two"
    )]
    Configured(&'static str),
    #[error(transparent)]
    File(#[from] FileError),
    #[error("it cannot be bound{holder}: {error}")]
    Bind { holder: String, error: std::io::Error },
    #[error("its thread cannot start: {0}")]
    Thread(#[from] std::io::Error),
}

/// Serves an agent's port until the process ends. The server has bound its own ports before.
pub fn start(agent: &Agent, limits: Limits, server: Arc<dyn Server>) {
    let own = agent.clone();
    let thread = std::thread::Builder::new().name("exporter".to_owned()).spawn(move || {
        let runtime = build_runtime(tokio::runtime::Builder::new_current_thread().enable_all());
        let runtime = runtime.map_err(PortError::Thread);
        if let Err(why) = runtime.and_then(|runtime| runtime.block_on(serve(&own, limits, server)))
        {
            report_closed(&own, &why);
        }
    });
    if let Err(error) = thread {
        report_closed(agent, &error.into());
    }
}

/// Returns the warnings about an agent's file, for a start and for `--check`.
pub fn check_file(agent: &Agent) -> Vec<String> {
    let file = &agent.file;
    let content = read_file(file).map_err(FileError::Unreadable);
    match content.and_then(|content| list_unknown_sections(&content)) {
        Ok(names) => Vec::from_iter(names.iter().map(|name| {
            format!("{file}: the JMX exporter has no section {name}, and ignores it. A password and TLS belong in httpServer")
        })),
        Err(why) => vec![format!("The JMX exporter cannot use {file}: {why}")],
    }
}

fn list_unknown_sections(content: &[u8]) -> Result<Vec<String>, FileError> {
    // An empty file has no map.
    let mut sections = Node::parse(content)?.entries().unwrap_or_default();
    sections.retain(|(key, _)| {
        KNOWN_SECTIONS.split(' ').chain(IGNORED_SECTIONS).all(|known| known != key)
    });

    // A key with a missing blank contains its value, which may be a password.
    let names = sections.iter().map(|(key, _)| key.split([':', '=', '\n']).take(1).collect());
    Ok(names.collect())
}

fn report_closed(Agent { host, port, file, .. }: &Agent, why: &PortError) {
    warn!(target: STARTUP, "The JMX exporter's port {host}:{port} for {file} stays closed: {why}");
}

async fn serve(agent: &Agent, limits: Limits, server: Arc<dyn Server>) -> Result<(), PortError> {
    let Agent { jar, host, port, file } = agent;
    if let Some(key) = server.key_of_port(*port) {
        return Err(PortError::Configured(key));
    }

    let content = read_file(file).map_err(FileError::Unreadable)?;
    let version = agent.read_version();
    let rules = Rules::parse(&content, version.unwrap_or(AgentVersion::V0))?;
    let root = Node::parse(&content)?;
    let http = root.get("httpServer");
    if let Some(http) = &http {
        http.check_keys(&["authentication", "ssl", "threads", "metrics"])?;
    }

    let section = |key| http.as_ref()?.get(key);
    let login =
        section("authentication").map(|node| Login::read(&node).map(Arc::new)).transpose()?;
    let https = section("ssl").map(|node| access::read_https(&node, &*server)).transpose()?;
    let listener = listen::bind_host(host, *port).await.map_err(|error| {
        let holder = port_holder::find_holder(*port).map(|who| format!(", held by {who}"));
        PortError::Bind { holder: holder.unwrap_or_default(), error }
    })?;

    if version.is_none() {
        warn!(
            "{jar} has no version in its name or manifest, so metrics have the names of agents 0.x. \
             For those of 1.x, end the name in the option with -1.0.jar"
        );
    }

    for key in IGNORED_SECTIONS.iter().filter(|key| root.get(key).is_some()) {
        warn!("{file}: {key} is not supported, and has no effect");
    }

    let scheme = if https.is_some() { "https" } else { "http" };
    info!(
        "Serving the JMX exporter's metrics at {scheme}://{host}:{port}/metrics, by the rules in {file}"
    );

    let exporter = Arc::new(Mutex::new(Exporter {
        server,
        collector: Collector::new(rules),
        started: Instant::now(),
        file: file.clone(),
        content,
        http,
        reloads: 0,
        failed_reloads: 0,
    }));
    let handler = move |request| answer(request, login.clone(), exporter.clone());
    serve_with_tls(listener, https, limits, handler).await;
    Ok(())
}

async fn answer(
    request: Request,
    login: Option<Arc<Login>>,
    exporter: Arc<Mutex<Exporter>>,
) -> Response {
    if let Some(login) = login
        && !login.admits(request.authorization.as_deref()).await
    {
        let headers = vec![("www-authenticate", "Basic realm=\"/\"".to_owned())];
        return Response { headers, ..Response::new(401, "text/plain", "") };
    }

    if request.path == "/-/healthy" {
        return Response::new(200, "text/plain", "Exporter is healthy.\n");
    }

    let names = request.metric_names();
    let text = exporter.lock().await.scrape(&names).await;
    let mut encodings = request.accept_encoding.as_deref().unwrap_or_default().split(',');
    match encodings.any(|encoding| encoding.trim() == "gzip").then(|| compress(&text)) {
        Some(Ok(body)) => Response {
            headers: vec![("content-encoding", "gzip".to_owned())],
            ..Response::new(200, telemetry::TEXT_TYPE, body)
        },
        _ => Response::new(200, telemetry::TEXT_TYPE, text),
    }
}

fn compress(text: &str) -> std::io::Result<Vec<u8>> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(text.as_bytes())?;
    encoder.finish()
}

struct Exporter {
    server: Arc<dyn Server>,
    collector: Collector,
    started: Instant,
    file: String,
    /// of the file, when it was last read
    content: Vec<u8>,
    /// the section `httpServer` that is in force
    http: Option<Node>,
    reloads: u32,
    failed_reloads: u32,
}

impl Exporter {
    async fn scrape(&mut self, names: &[&str]) -> String {
        let begun = Instant::now();
        if let Err(why) = self.reload_rules() {
            self.failed_reloads = self.failed_reloads.saturating_add(1);
            warn!("The JMX exporter's previous rules stay in use: {}: {why}", self.file);
        }

        self.collector.begin(begun - self.started);
        self.server.collect(&mut self.collector).await;
        let mut families = Vec::new();
        if !self.collector.rules().excludes_process {
            process::export_process(&mut self.collector, &mut families);
        }

        let mut text = self.collector.finish(names);
        families.extend(self.own_families(begun.elapsed()));
        telemetry::retain_named(&mut families, names);
        telemetry::write_text(&families, &mut text);
        text
    }

    /// Applies a changed file. As in the agent, the rules outlast their file.
    fn reload_rules(&mut self) -> Result<(), FileError> {
        let Some(content) = read_file(&self.file).ok().filter(|new| *new != self.content) else {
            return Ok(());
        };
        self.content = content;
        let rules = Rules::parse(&self.content, self.collector.rules().version)?;
        self.collector.set_rules(rules);
        self.reloads = self.reloads.saturating_add(1);
        if Node::parse(&self.content)?.get("httpServer") != self.http {
            warn!("{}: httpServer has changed. Restart the server to apply it", self.file);
        }
        Ok(())
    }

    fn own_families(&self, took: Duration) -> [MetricFamily; 5] {
        let gauge = MetricFamily::gauge;
        let counter = MetricFamily::counter;
        let cached = self.collector.cached_count() as f64;
        [
            gauge("jmx_scrape_duration_seconds", "Seconds of this scrape", took.as_secs_f64()),
            gauge("jmx_scrape_error", "0: this scrape has read the beans", 0.0),
            gauge("jmx_scrape_cached_beans", "Attributes whose rule is known", cached),
            counter(
                "jmx_config_reload_success_total",
                "Changed rules that were applied",
                self.reloads.into(),
            ),
            counter(
                "jmx_config_reload_failure_total",
                "Changed rules that were refused",
                self.failed_reloads.into(),
            ),
        ]
    }
}
