//! The paths of the status page, its access rule and its headers.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::os::unix::net::UnixDatagram;

use hyper::Method;
use proto::escape;
use proto_runtime::process::runner::{Runner, Service};
use proto_runtime::sync::Mutex;
use proto_status::findings::Rule;
use proto_status::history::{Answer, Question};
use proto_status::http::host::host_without_port;
use proto_status::http::{Request, Response};

use super::commands::ToolAccess;
use super::model::Page;
use super::neighbour::Address;
use super::{Query, Subject, Viewer};
use super::{html, json};

const PATHS: [&str; 7] =
    ["/", "/status", "/status.json", "/status.css", "/status.js", "/status.svg", "/why"];

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'";

/// After this time without a viewer a finding counts as new: it may have ended and begun again.
const MAX_UNWATCHED_MS: i64 = 60_000;

/// Time after which the page of the other service is looked for again.
const NEIGHBOUR_LIFETIME_MS: u64 = 2000;

const TEXT: &str = "text/plain; charset=utf-8";

/// The clients that get the page.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Audience {
    Local,
    All,
    Off,
}

impl Audience {
    /// Parses `local`, `all` or `off`, in any case.
    pub fn parse(text: &str) -> Option<Self> {
        match text.to_ascii_lowercase().as_str() {
            "local" => Some(Self::Local),
            "all" => Some(Self::All),
            "off" => Some(Self::Off),
            _ => None,
        }
    }
}

#[derive(Debug)]
pub enum Route {
    /// a refusal or a static file
    Done(Response),
    /// the service fills in a page, for [`Site::respond`]
    Page(Box<Query>),
    /// the service answers a question, for [`Site::why_response`]
    Why(Question),
}

/// The status page of one server.
#[derive(Debug)]
pub struct Site {
    pub(super) address: Address,
    _announcement: Option<UnixDatagram>,
    /// the page of the other service, and the time when it was looked for
    neighbour: Mutex<(i64, Option<Address>)>,
    /// `broker 1`
    pub(super) server: String,
    pub(super) host: String,
    /// text and target of the links in the header
    pub(super) menu: &'static [(&'static str, &'static str)],
    audience: Audience,
    /// the key that sets `audience`
    key: &'static str,
    noticed: Mutex<Noticed>,
    /// the probable runners of ZooKeeper's servers and of the brokers
    runners: [Runner; 2],
    tools: ToolAccess,
}

/// The findings of the last overview, each with the time when it first appeared.
#[derive(Debug, Default)]
struct Noticed {
    last_ms: i64,
    first_ms: BTreeMap<(Rule, String), i64>,
}

impl Site {
    pub fn new(
        own: Service,
        address: Address,
        server: String,
        menu: &'static [(&'static str, &'static str)],
        key: &'static str,
        audience: Audience,
    ) -> Self {
        let announcement = (audience != Audience::Off).then(|| address.announce());
        Self {
            address,
            _announcement: announcement.flatten(),
            neighbour: Mutex::default(),
            server,
            host: proto_runtime::net::names::host_name(),
            menu,
            audience,
            key,
            noticed: Mutex::default(),
            tools: ToolAccess::find(),
            runners: [Service::ZooKeeper, Service::Kafka]
                .map(|service| Runner::infer_from_this_process(own, service)),
        }
    }

    /// States whether the brokers' addresses on this page need TLS or a login.
    pub fn with_protected_brokers(mut self, is_protected: bool) -> Self {
        self.tools.is_protected = Some(is_protected);
        self
    }

    /// Returns the probable runner of a service's servers: the page knows only that of its own server.
    pub fn runner(&self, service: Service) -> &Runner {
        &self.runners[usize::from(service == Service::Kafka)]
    }

    /// Returns `None` for a request that is not for the page.
    pub fn route(&self, request: &Request) -> Option<Route> {
        let path = request.path.as_str();
        if self.audience == Audience::Off || !PATHS.contains(&path) {
            return None;
        }

        let done = |response| Some(Route::Done(with_security_headers(response)));
        // A foreign `Host` from loopback is a site whose name was rebound to this machine.
        let is_local =
            request.peer.ip().is_loopback() && request.is_for_localhost() && !request.is_forwarded;
        if self.audience == Audience::Local && !is_local {
            return done(Response::new(403, TEXT, self.remote_access_message()));
        }

        if request.method != Method::GET && request.method != Method::HEAD {
            let mut response = Response::new(405, TEXT, "use GET\n");
            response.headers.push(("allow", "GET, HEAD".to_owned()));
            return done(response);
        }

        let file = |kind, text: &'static str| done(Response::new(200, kind, text));
        match path {
            "/status.css" => file("text/css; charset=utf-8", include_str!("status.css")),
            "/status.js" => file("text/javascript; charset=utf-8", include_str!("status.js")),
            "/status.svg" => {
                let level = request.query.first().map_or("", |(name, _)| name.as_str());
                done(Response::new(200, "image/svg+xml", html::favicon(level)))
            }
            "/why" => match Question::parse(&request.query) {
                Ok(question) => Some(Route::Why(question)),
                Err(mistake) => done(Response::new(400, TEXT, mistake + "\n")),
            },
            _ => {
                let is_json = path == "/status.json";
                let mut query = Query::parse(&request.query, is_json);
                let host = request.host.as_deref().and_then(host_without_port);
                query.viewer = Viewer { is_local, host };
                Some(Route::Page(Box::new(query)))
            }
        }
    }

    fn neighbour(&self) -> Option<Address> {
        let now_ms = proto_runtime::process::clock::now_ms();
        let mut known = self.neighbour.lock();
        if known.0.abs_diff(now_ms) >= NEIGHBOUR_LIFETIME_MS {
            *known = (now_ms, self.address.find_neighbour());
        }
        known.1.clone()
    }

    /// Returns the name of the other service on this machine, and the link to its page for the viewer of `query`.
    pub fn neighbour_link(&self, query: &Query, subject: &Subject) -> Option<(String, String)> {
        let other = self.neighbour()?;
        let host = query.viewer.host.as_ref()?;
        let scheme = other.scheme();
        let port = other.port;
        let subject = subject.href();
        let href = format!("{scheme}://{host}:{port}/status{subject}");
        Some((other.service, href))
    }

    /// The command that forwards the pages of this machine to another one. A container has no ssh.
    pub fn tunnel_command(&self) -> Option<String> {
        if self.runners.contains(&Runner::Container) {
            return None;
        }
        let ports = [Some(self.address.port), self.neighbour().map(|other| other.port)];
        let forwards = ports.into_iter().flatten();
        let forwards: String =
            forwards.map(|port| format!("-L {port}:localhost:{port} ")).collect();
        let host = escape::name_or(&self.host, "HOST");
        Some(format!("ssh {forwards}{host}"))
    }

    fn remote_access_message(&self) -> String {
        let key = self.key;
        let port = self.address.port;
        let Some(tunnel) = self.tunnel_command() else {
            return format!(
                "The status page opens only inside its container. With {key}=all it opens for every client that reaches this \
                 port, also for other containers. Publish the port only for the host itself:\n\n    -p 127.0.0.1:{port}:{port}\n"
            );
        };

        format!(
            "The status page opens only on its own machine, under the name localhost. From another machine run\n\n    \
             {tunnel}\n\nand open localhost:{port}. With {key}=all it opens for every client that reaches this port.\n"
        )
    }

    pub fn why_response(answer: &Answer) -> Response {
        with_security_headers(Response::new(200, "application/json", answer.to_json()))
    }

    pub fn forbidden(sentence: &'static str) -> Response {
        with_security_headers(Response::new(403, TEXT, sentence))
    }

    pub fn respond(&self, query: &Query, mut page: Page) -> Response {
        let now_ms = proto_runtime::process::clock::now_ms();
        // A lost server is the likely cause of other findings of its level.
        let lost = [Rule::ServerDown, Rule::ServerSilent, Rule::BrokerDown, Rule::BrokerSilent];
        page.findings
            .sort_by_key(|finding| (Reverse(finding.level), !lost.contains(&finding.rule)));
        for finding in &mut page.findings {
            self.tools.complete(&mut finding.command, self.runner(Service::Kafka));
        }

        if query.subject == Subject::Overview {
            self.set_first_seen(&mut page, now_ms);
            if let Some(id) = &query.table {
                page.facts.clear();
                page.tables.retain(|table| table.id == id);
                if page.tables.is_empty() && query.search.is_none() {
                    page.notes.push("The list is empty.".to_owned());
                }
            }
        }

        let is_list = page.records.is_none() && !page.is_missing && !page.is_forbidden;
        let search = if is_list { query.search.as_ref() } else { None };
        if let Some(text) = search {
            page.facts.clear();
            page.data = None;
            if page.tables.is_empty() {
                page.notes.push(format!("Nothing here contains '{text}'."));
            }
        }

        let status = match (page.is_forbidden, page.is_missing) {
            (true, _) => 403,
            (_, true) => 404,
            _ => 200,
        };
        with_security_headers(if query.is_json {
            Response::new(
                status,
                "application/json",
                escape::json(&json::render_page(self, query, &page, now_ms)).into_owned(),
            )
        } else {
            let html = html::render_page(self, query, &page, now_ms);
            Response::new(status, "text/html; charset=utf-8", html)
        })
    }

    /// Sets the time when each finding first appeared.
    fn set_first_seen(&self, page: &mut Page, now_ms: i64) {
        let mut noticed = self.noticed.lock();
        let mut previous = std::mem::take(&mut noticed.first_ms);
        if now_ms - std::mem::replace(&mut noticed.last_ms, now_ms) > MAX_UNWATCHED_MS {
            previous.clear();
        }
        for finding in &mut page.findings {
            let key = (finding.rule, finding.about.clone());
            let first_ms = previous.get(&key).copied().unwrap_or(now_ms);
            finding.noticed_ms = Some(first_ms);
            noticed.first_ms.insert(key, first_ms);
        }
    }
}

/// Adds the headers that keep other sites and caches away from the content.
fn with_security_headers(mut response: Response) -> Response {
    let headers = [
        ("content-security-policy", POLICY),
        ("x-content-type-options", "nosniff"),
        ("cross-origin-resource-policy", "same-origin"),
        ("referrer-policy", "no-referrer"),
        ("cache-control", "no-store"),
    ];
    let headers = headers.map(|(name, value)| (name, value.to_owned()));
    response.headers.extend(headers);
    response
}
