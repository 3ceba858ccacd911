//! Sources of the lists of revoked certificates, and the fetching of distribution points (JDK: `URICertStore`).

use std::collections::HashMap;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::{BodyExt, Empty, Limited};
use hyper::header::{HOST, LOCATION};
use hyper::{Request, Response, Uri};
use hyper_util::rt::TokioIo;
use proto::java::text::is_word;
use proto_runtime::net::resolver;
use proto_runtime::process::java_options::CHECK_REVOCATION;
use proto_runtime::sync::Mutex;
use tokio::net::TcpStream;
use tokio::sync::watch;

use super::error::FileError;
use super::pkix::{Crl, FetchError, Fetched, Obstacle};
use super::settings::read_file;
use crate::SharedError;
use crate::url::path_of_file_url;

const ENABLE_POINTS: &str = "com.sun.security.enableCRLDP";

/// Time for which a fetched list is used, as in Java.
const LIST_LIFETIME: Duration = Duration::from_secs(30);
/// Time for which a failure is remembered, so that a crowd of clients does not become a crowd of requests.
const FAILURE_LIFETIME: Duration = Duration::from_secs(2);
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
const MAX_LIST_BYTES: usize = 16 << 20;
const MAX_REDIRECTS: usize = 4;
/// URLs that are remembered or being fetched at one time.
const MAX_URLS: usize = 256;

/// Settings for revoked certificates. The default checks nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Revocation {
    /// a file with the lists of the authorities
    pub file: Option<PathBuf>,
    /// whether lists that the file does not have are fetched from the URLs in the certificates
    pub uses_distribution_points: bool,
}

/// Java's option that checks for revoked certificates, without any source of lists.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "{variable}: -D{CHECK_REVOCATION}=true: revoked certificates cannot be looked up without lists: add \
     -D{ENABLE_POINTS}=true, or name a file with lists"
)]
pub struct NoLists {
    /// the variable that has the option
    variable: String,
}

impl Revocation {
    /// The reason with which a setting for OCSP is refused.
    pub const NO_OCSP: &'static str = "OCSP is not supported, and revoked certificates would be accepted: use lists of revoked certificates (CRLs), or keep Apache's server";

    /// Adds what Java's own options ask for. `property` gives the value of one, and the variable that has it.
    pub fn with_java_options<V: Display>(
        mut self,
        property: impl Fn(&str) -> Option<(String, V)>,
    ) -> Result<Self, NoLists> {
        let switch = |name| property(name).filter(|(value, _)| is_word(value, "true"));
        let Some((_, variable)) = switch(CHECK_REVOCATION) else {
            return Ok(self);
        };
        self.uses_distribution_points |= switch(ENABLE_POINTS).is_some();
        if self == Self::default() {
            Err(NoLists { variable: variable.to_string() })
        } else {
            Ok(self)
        }
    }

    /// The lists of the file; none without one.
    pub(super) fn read_file(&self) -> Result<Vec<Crl>, FileError> {
        self.file.as_deref().map_or(Ok(Vec::new()), read_lists)
    }
}

fn read_lists(path: &Path) -> Result<Vec<Crl>, FileError> {
    let place = path.display().to_string();
    if std::fs::metadata(path).is_ok_and(|file| file.len() > MAX_LIST_BYTES as u64) {
        return Err(FileError::CrlTooLong { path: path.into(), limit: MAX_LIST_BYTES });
    }
    Crl::read_all(&place, &read_file(path)?).map_err(|_| FileError::NotCrl(path.into()))
}

/// The result of a fetch and its end of life; `None` while the fetch runs.
type Outcome = Option<(Fetched, Instant)>;

/// The lists of distribution points. All handshakes that need a URL share one fetch.
#[derive(Debug, Default)]
pub(super) struct Fetcher {
    urls: Mutex<HashMap<String, watch::Receiver<Outcome>>>,
}

impl Fetcher {
    /// The result of a recent fetch.
    pub(super) fn cached(&self, url: &str) -> Option<Fetched> {
        let outcome = self.urls.lock().get(url)?.borrow().clone();
        outcome.and_then(|(fetched, end)| (Instant::now() < end).then_some(fetched))
    }

    pub(super) async fn fetch(&self, url: &str) -> Fetched {
        let mut outcome = self.start(url)?;
        let outcome = outcome.wait_for(Option::is_some).await;
        match outcome.ok().and_then(|outcome| outcome.clone()) {
            Some((fetched, _)) => fetched,
            None => Err(Obstacle::Interrupted { url: url.to_owned() }),
        }
    }

    /// The fetch is a task of its own, which continues when the first client gives up.
    fn start(&self, url: &str) -> Result<watch::Receiver<Outcome>, Obstacle> {
        let mut urls = self.urls.lock();
        let now = Instant::now();
        urls.retain(|_, outcome| {
            let is_running = outcome.has_changed().is_ok();
            let outcome = outcome.borrow();
            outcome.as_ref().map_or(is_running, |(_, end)| now < *end)
        });
        if let Some(outcome) = urls.get(url) {
            return Ok(outcome.clone());
        }
        if urls.len() >= MAX_URLS {
            return Err(Obstacle::TooManyUrls(MAX_URLS));
        }

        let (done, outcome) = watch::channel(None);
        urls.insert(url.to_owned(), outcome.clone());
        let url = url.to_owned();
        tokio::spawn(async move {
            let fetched = tokio::time::timeout(FETCH_TIMEOUT, fetch_list(&url)).await;
            let fetched = fetched.unwrap_or(Err(FetchError::Timeout(FETCH_TIMEOUT)));
            let (fetched, lifetime) = match fetched {
                Ok(list) => (Ok(Arc::new(list)), LIST_LIFETIME),
                Err(error) => (Err(Obstacle::Fetch { url, error }), FAILURE_LIFETIME),
            };
            done.send_replace(Some((fetched, Instant::now() + lifetime)));
        });
        Ok(outcome)
    }
}

async fn fetch_list(url: &str) -> Result<Crl, FetchError> {
    let (scheme, rest) = url.split_once(':').unwrap_or_default();
    let lists = match scheme.to_ascii_lowercase().as_str() {
        "file" => {
            let path = path_of_file_url(rest);
            tokio::task::spawn_blocking(move || Ok(read_lists(&path)?)).await
        }
        "http" => {
            let place = url.to_owned();
            let body = download(url).await?;
            let read = move || Crl::read_all(&place, &body).map_err(FetchError::Content);
            tokio::task::spawn_blocking(read).await
        }
        _ => return Err(FetchError::Scheme),
    };
    let mut lists = lists.map_err(|error| FetchError::Task(SharedError::new(error)))??;
    Ok(lists.swap_remove(0))
}

async fn download(url: &str) -> Result<Bytes, FetchError> {
    let mut url = url.replace(' ', "%20");
    for _ in 0..=MAX_REDIRECTS {
        let target = url.parse::<Uri>().map_err(|_| FetchError::MalformedUrl)?;
        let (Some("http"), Some(authority)) = (target.scheme_str(), target.authority()) else {
            return Err(FetchError::RedirectScheme { url });
        };

        let response = get(&target, authority.as_str()).await;
        let response = response.map_err(|error| FetchError::Request(SharedError::new(error)))?;
        let status = response.status();
        let location = response.headers().get(LOCATION);
        url = match location.and_then(|location| location.to_str().ok()) {
            _ if status.is_success() => return Ok(response.into_body()),
            Some(path) if status.is_redirection() && path.starts_with('/') => {
                format!("http://{authority}{path}")
            }
            Some(location) if status.is_redirection() => location.to_owned(),
            _ => return Err(FetchError::Status(status)),
        };
    }
    Err(FetchError::TooManyRedirects(MAX_REDIRECTS))
}

async fn get(
    url: &Uri,
    authority: &str,
) -> Result<Response<Bytes>, Box<dyn std::error::Error + Send + Sync>> {
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    let addresses = resolver::look_up(host, url.port_u16().unwrap_or(80)).await?;
    let stream = TokioIo::new(TcpStream::connect(&addresses[..]).await?);
    let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await?;
    let request = Request::get(url.path_and_query().map_or("/", |path| path.as_str()));
    let request = request.header(HOST, authority);
    let request = request.body(Empty::<Bytes>::new())?;

    // The sender is dropped with the answer, which ends the connection.
    let answer = async move {
        let (head, body) = sender.send_request(request).await?.into_parts();
        let body = Limited::new(body, MAX_LIST_BYTES).collect().await?;
        Ok(Response::from_parts(head, body.to_bytes()))
    };
    tokio::join!(answer, connection).0
}
