//! Sources of the lists of revoked certificates, and the fetching of distribution points (JDK: `URICertStore`).

use std::collections::HashMap;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::{BodyExt, Empty, Limited};
use hyper::header::{HOST, LOCATION};
use hyper::{Request, Response, Uri};
use hyper_util::rt::TokioIo;
use proto::java::text::is_word;
use proto_runtime::net::resolver;
use proto_runtime::process::java_options::CHECK_REVOCATION;
use tokio::net::TcpStream;
use tokio::sync::watch;

use super::pkix::{Crl, Fetched};
use super::settings::read_file;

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

impl Revocation {
    /// The reason with which a setting for OCSP is refused.
    pub const NO_OCSP: &'static str = "OCSP is not supported, and revoked certificates would be accepted: use lists of revoked certificates (CRLs), or keep Apache's server";

    /// Adds what Java's own options ask for. `property` gives the value of one, and the variable that has it.
    pub fn with_java_options<V: Display>(
        mut self,
        property: impl Fn(&str) -> Option<(String, V)>,
    ) -> Result<Self, String> {
        let switch = |name| property(name).filter(|(value, _)| is_word(value, "true"));
        let Some((_, variable)) = switch(CHECK_REVOCATION) else {
            return Ok(self);
        };
        self.uses_distribution_points |= switch(ENABLE_POINTS).is_some();
        match self == Self::default() {
            false => Ok(self),
            true => Err(format!(
                "{variable}: -D{CHECK_REVOCATION}=true: revoked certificates cannot be looked up without lists: add \
                 -D{ENABLE_POINTS}=true, or name a file with lists"
            )),
        }
    }

    /// The lists of the file; none without one.
    pub(super) fn read_file(&self) -> Result<Vec<Crl>, String> {
        self.file.as_deref().map_or(Ok(Vec::new()), read_lists)
    }
}

fn read_lists(path: &Path) -> Result<Vec<Crl>, String> {
    let place = path.display().to_string();
    if std::fs::metadata(path).is_ok_and(|file| file.len() > MAX_LIST_BYTES as u64) {
        return Err(format!("{place} has more than {MAX_LIST_BYTES} bytes"));
    }
    Crl::read_all(&place, &read_file(path)?).map_err(|why| format!("{place} {why}"))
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
        let outcome = self.lock().get(url)?.borrow().clone();
        outcome.and_then(|(fetched, end)| (Instant::now() < end).then_some(fetched))
    }

    pub(super) async fn fetch(&self, url: &str) -> Fetched {
        let mut outcome = self.start(url)?;
        let outcome = outcome.wait_for(Option::is_some).await;
        match outcome.ok().and_then(|outcome| outcome.clone()) {
            Some((fetched, _)) => fetched,
            None => Err(format!("the fetch of {url} was interrupted")),
        }
    }

    /// The fetch is a task of its own, which continues when the first client gives up.
    fn start(&self, url: &str) -> Result<watch::Receiver<Outcome>, String> {
        let mut urls = self.lock();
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
            return Err(format!("{MAX_URLS} other distribution points are in use"));
        }
        let (done, outcome) = watch::channel(None);
        urls.insert(url.to_owned(), outcome.clone());
        let url = url.to_owned();
        tokio::spawn(async move {
            let fetched = tokio::time::timeout(FETCH_TIMEOUT, fetch_list(&url)).await;
            let seconds = FETCH_TIMEOUT.as_secs();
            let fetched = fetched.unwrap_or_else(|_| Err(format!("no answer within {seconds} s")));
            let (fetched, lifetime) = match fetched {
                Ok(list) => (Ok(Arc::new(list)), LIST_LIFETIME),
                Err(why) => (
                    Err(format!("{url} cannot be fetched: {why}")),
                    FAILURE_LIFETIME,
                ),
            };
            done.send_replace(Some((fetched, Instant::now() + lifetime)));
        });
        Ok(outcome)
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, watch::Receiver<Outcome>>> {
        self.urls.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn fetch_list(url: &str) -> Result<Crl, String> {
    let (scheme, rest) = url.split_once(':').unwrap_or_default();
    let lists = match scheme.to_ascii_lowercase().as_str() {
        "file" => {
            let path = percent_encoding::percent_decode_str(rest)
                .decode_utf8_lossy()
                .into_owned();
            let local = path.strip_prefix("//localhost").or(path.strip_prefix("//"));
            let path = PathBuf::from(local.unwrap_or(&path));
            tokio::task::spawn_blocking(move || read_lists(&path)).await
        }
        "http" => {
            let (place, body) = (url.to_owned(), download(url).await?);
            let read = move || Crl::read_all(&place, &body).map_err(|why| format!("it {why}"));
            tokio::task::spawn_blocking(read).await
        }
        _ => return Err("only http: and file: are supported".to_owned()),
    };
    let mut lists = lists.map_err(|error| error.to_string())??;
    Ok(lists.swap_remove(0))
}

async fn download(url: &str) -> Result<Bytes, String> {
    let mut url = url.replace(' ', "%20");
    for _ in 0..=MAX_REDIRECTS {
        let target = url.parse::<Uri>().map_err(|_| "the URL is malformed")?;
        let (Some("http"), Some(authority)) = (target.scheme_str(), target.authority()) else {
            return Err(format!("it redirects to {url}, which is not an http: URL"));
        };
        let response = get(&target, authority.as_str()).await;
        let response = response.map_err(|error| error.to_string())?;
        let (status, location) = (response.status(), response.headers().get(LOCATION));
        url = match location.and_then(|location| location.to_str().ok()) {
            _ if status.is_success() => return Ok(response.into_body()),
            Some(path) if status.is_redirection() && path.starts_with('/') => {
                format!("http://{authority}{path}")
            }
            Some(location) if status.is_redirection() => location.to_owned(),
            _ => return Err(format!("the answer is {status}")),
        };
    }
    Err(format!("it redirects more than {MAX_REDIRECTS} times"))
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
