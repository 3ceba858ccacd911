//! The paths of the status page, its access rule and its headers.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use hyper::Method;
use proto::escape;

use super::model::Page;
use super::query::{Query, Subject};
use super::{html, json};
use crate::findings::Rule;
use crate::history::{Answer, Question};
use crate::http::{Request, Response};

const PATHS: [&str; 7] = [
    "/",
    "/status",
    "/status.json",
    "/status.css",
    "/status.js",
    "/status.svg",
    "/why",
];

const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
    connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

/// After this time without a viewer a finding counts as new: it may have ended and begun again.
const MAX_UNWATCHED_MS: i64 = 60_000;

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
    Page(Query),
    /// the service answers a question, for [`Site::why_response`]
    Why(Question),
}

/// The status page of one server.
#[derive(Debug)]
pub struct Site {
    /// `ZooKeeper` or `Kafka`
    pub(super) service: &'static str,
    /// `broker 1`
    pub(super) server: String,
    pub(super) host: String,
    /// text and target of the links in the header
    pub(super) menu: &'static [(&'static str, &'static str)],
    audience: Audience,
    /// the key that sets `audience`
    key: &'static str,
    port: u16,
    noticed: Mutex<Noticed>,
}

/// The findings of the last overview, each with the time when it first appeared.
#[derive(Debug, Default)]
struct Noticed {
    last_ms: i64,
    first_ms: BTreeMap<(Rule, String), i64>,
}

impl Site {
    pub fn new(
        (service, server): (&'static str, String),
        menu: &'static [(&'static str, &'static str)],
        (key, audience): (&'static str, Audience),
        port: u16,
    ) -> Self {
        Self {
            service,
            server,
            host: proto_runtime::net::names::host_name(),
            menu,
            audience,
            key,
            port,
            noticed: Mutex::default(),
        }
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
                Some(Route::Page(Query::parse(&request.query, is_json)))
            }
        }
    }

    fn remote_access_message(&self) -> String {
        let Self {
            host, key, port, ..
        } = self;
        format!(
            "The status page opens only on its own machine, under the name localhost. From another machine run\n\n    \
             ssh -L {port}:localhost:{port} {host}\n\nand open localhost:{port}. With {key}=all it opens for every \
             client that reaches this port.\n"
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
        page.findings.sort_by_key(|finding| Reverse(finding.level));
        if query.subject == Subject::Overview {
            self.set_first_seen(&mut page, now_ms);
            if let Some(id) = &query.table {
                page.facts.clear();
                page.tables.retain(|table| table.id == id);
                if page.tables.is_empty() {
                    page.notes.push("The list is empty.".to_owned());
                }
            }
        }
        let status = if page.is_missing { 404 } else { 200 };
        with_security_headers(match query.is_json {
            true => Response::new(
                status,
                "application/json",
                escape::json(&json::render_page(self, &page, now_ms)).into_owned(),
            ),
            false => {
                let html = html::render_page(self, query, &page, now_ms);
                Response::new(status, "text/html; charset=utf-8", html)
            }
        })
    }

    /// Sets the time when each finding first appeared.
    fn set_first_seen(&self, page: &mut Page, now_ms: i64) {
        let mut noticed = self.noticed.lock().unwrap_or_else(PoisonError::into_inner);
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
