//! A URL of an identity provider, and one request to it. Each request has a connection of its own.

use std::fmt;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::{Request, Response, Uri, header};
use hyper_util::rt::TokioIo;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use proto::java::jaas::LoginModule;
use proto_runtime::net::resolver;
use proto_runtime::process::java_options;
use serde_json::Value;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::Keys;
use super::error::{InvalidKey, Problem, RequestCause, RequestError};
use crate::SharedError;
use crate::kafka::ssl;
use crate::tls::{Connector, Settings, Stream};
use crate::url::path_of_file_url;

/// Property that limits the URLs of Kafka's handlers. In 3.9 all are allowed without it.
pub(super) const ALLOWED_URLS: &str = "org.apache.kafka.sasl.oauthbearer.allowed.urls";
pub(super) const MAX_BODY_BYTES: usize = 1 << 20;
/// Characters of a provider's error text that a message quotes.
const MAX_QUOTED_CHARS: usize = 200;
/// Java waits without a limit by default.
const DEFAULT_TIMEOUT_MS: f64 = 10_000.0;

pub(super) enum Endpoint {
    File(PathBuf),
    Http(Box<Server>),
}

pub(super) struct Server {
    url: Uri,
    tls: Option<Connector>,
    connect_timeout: Duration,
    read_timeout: Duration,
}

/// The URL without its query, which may have a secret.
impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "{}", path.display()),
            Self::Http(server) => {
                let scheme = server.url.scheme_str().unwrap_or_default();
                write!(f, "{scheme}://{}{}", server.authority(), server.url.path())
            }
        }
    }
}

impl Endpoint {
    /// Reads the URL of `key`. The `ssl.` options of the login module count for `https:`.
    pub(super) fn new(
        key: &'static str,
        keys: &mut Keys<'_>,
        module: Option<&LoginModule>,
    ) -> Result<Self, InvalidKey> {
        let url = keys.text(key);
        let url = url.ok_or(Problem::NoUrl.of_key(key))?;
        if let Some((list, variable)) = java_options::kafka_property(ALLOWED_URLS) {
            if !list.split(',').any(|allowed| allowed == url) {
                return Err(Problem::UrlNotAllowed { variable }.of_key(key));
            }
        }

        let timeouts = [
            timeout_of(keys, "sasl.login.connect.timeout.ms")?,
            timeout_of(keys, "sasl.login.read.timeout.ms")?,
        ];
        let tls = || {
            let settings = ssl::settings(|key| module?.option(key).map(str::to_owned));
            let settings = settings.map_err(Problem::SslOption)?;
            connector(key, settings, "ssl.truststore.location")
        };
        Self::parse(&url, timeouts, tls).map_err(|problem| problem.of_key(key))
    }

    /// Reads a URL. `tls` is called for `https:`.
    pub(super) fn parse(
        url: &str,
        [connect_timeout, read_timeout]: [Duration; 2],
        tls: impl FnOnce() -> Result<Connector, Problem>,
    ) -> Result<Self, Problem> {
        let (scheme, rest) = url.split_once(':').unwrap_or_default();
        let tls = match scheme.to_ascii_lowercase().as_str() {
            "file" => return Ok(Self::File(path_of_file_url(rest))),
            "http" => None,
            "https" => Some(tls()?),
            _ => return Err(Problem::Scheme),
        };

        let url = url.parse::<Uri>().ok().filter(|url| url.scheme().is_some());
        let server =
            Server { url: url.ok_or(Problem::MalformedUrl)?, tls, connect_timeout, read_timeout };
        if server.authority().contains('@') {
            return Err(Problem::UserInUrl);
        }
        Ok(Self::Http(Box::new(server)))
    }

    /// Whether any machine on the way can read and change what is sent.
    pub(super) fn is_unprotected(&self) -> bool {
        matches!(self, Self::Http(server) if server.tls.is_none())
    }

    /// Returns the file, or the body of the answer. With a form the request is a POST.
    pub(super) async fn read(
        &self,
        authorization: Option<&str>,
        form: Option<&str>,
    ) -> Result<Bytes, RequestError> {
        let read = match self {
            Self::Http(server) => server.read(authorization, form).await,
            Self::File(path) => {
                let path = path.clone();
                let read = tokio::task::spawn_blocking(move || read_file(&path)).await;
                read.unwrap_or_else(|error| Err(RequestCause::Task(SharedError::new(error))))
            }
        };
        read.map_err(|cause| self.error(cause))
    }

    pub(super) fn error(&self, cause: RequestCause) -> RequestError {
        RequestError { url: self.to_string(), cause }
    }
}

/// In Java 0 means no limit.
fn timeout_of(keys: &mut Keys<'_>, key: &'static str) -> Result<Duration, InvalidKey> {
    let limit = keys.millis(key, DEFAULT_TIMEOUT_MS)?;
    Ok(if limit.is_zero() { Duration::MAX } else { limit })
}

pub(super) fn read_file(path: &Path) -> Result<Bytes, RequestCause> {
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path)
        .and_then(|file| file.take(MAX_BODY_BYTES as u64 + 1).read_to_end(&mut bytes));
    match read {
        Ok(0..=MAX_BODY_BYTES) => Ok(proto::java::text::decode(&bytes).into_owned().into()),
        Ok(_) => Err(RequestCause::LongFile),
        Err(error) => Err(RequestCause::UnreadableFile(SharedError::new(error))),
    }
}

/// The target of a redirection, or the error of RFC 6749, section 5.2.
fn error_details(response: &Response<Bytes>) -> Vec<String> {
    let json: Value = serde_json::from_slice(response.body()).unwrap_or_default();
    let location = response.headers().get(header::LOCATION);
    let location = location.and_then(|value| value.to_str().ok());
    let parts = [location, json["error"].as_str(), json["error_description"].as_str()];
    let quoted = |text: &str| text.chars().take(MAX_QUOTED_CHARS).collect::<String>();
    parts.into_iter().flatten().map(quoted).collect()
}

/// Encodes a value of a form, as Java's `URLEncoder`.
pub(super) fn form_encode(text: &str) -> String {
    const ESCAPED: &AsciiSet =
        &NON_ALPHANUMERIC.remove(b'.').remove(b'-').remove(b'*').remove(b'_').remove(b' ');
    utf8_percent_encode(text, ESCAPED).to_string().replace(' ', "+")
}

pub(super) fn basic_authorization(id: &str, secret: &str) -> String {
    format!("Basic {}", STANDARD.encode(format!("{id}:{secret}")))
}

/// Trusts the store of `option`, else the one that `KAFKA_OPTS` names for Java, else the system's.
pub(super) fn connector(
    name: &str,
    mut settings: Settings,
    option: &'static str,
) -> Result<Connector, Problem> {
    settings.trust_defaults(&java_options::kafka_options());
    if settings.trust_store.is_none() {
        return Err(Problem::NoTrustStore { option });
    }
    Connector::new(name, settings).map_err(|error| Problem::Tls(Box::new(error)))
}

impl Server {
    fn authority(&self) -> &str {
        self.url.authority().map_or("", |authority| authority.as_str())
    }

    async fn read(
        &self,
        authorization: Option<&str>,
        form: Option<&str>,
    ) -> Result<Bytes, RequestCause> {
        let stream = timeout(self.connect_timeout, self.connect()).await;
        let stream = stream.unwrap_or_else(|_| Err(std::io::ErrorKind::TimedOut.into()));
        let stream = stream.map_err(|error| match error.kind() {
            std::io::ErrorKind::InvalidData => RequestCause::Untrusted(SharedError::new(error)),
            _ => RequestCause::Unreachable(SharedError::new(error)),
        })?;
        let request = self.send_request(stream, authorization, form);
        let response = timeout(self.read_timeout, request).await;
        let response = response.map_err(|_| RequestCause::Timeout(self.read_timeout))??;
        match response.status() {
            status if status.is_success() => Ok(response.into_body()),
            status => Err(RequestCause::Status { status, details: error_details(&response) }),
        }
    }

    async fn connect(&self) -> std::io::Result<Stream> {
        let host = self.url.host().unwrap_or_default().trim_matches(['[', ']']);
        let usual_port = if self.tls.is_some() { 443 } else { 80 };
        let addresses = resolver::look_up(host, self.url.port_u16().unwrap_or(usual_port)).await?;
        let stream = TcpStream::connect(&addresses[..]).await?;
        match &self.tls {
            Some(tls) => tls.connect(host, stream).await,
            None => Ok(Stream::Plain(stream)),
        }
    }

    async fn send_request(
        &self,
        stream: Stream,
        authorization: Option<&str>,
        form: Option<&str>,
    ) -> Result<Response<Bytes>, RequestCause> {
        let target = self.url.path_and_query().map_or("/", |path| path.as_str());
        let mut request = Request::builder()
            .uri(target)
            .header(header::HOST, self.authority())
            .header(header::USER_AGENT, concat!("zk-kafka/", env!("CARGO_PKG_VERSION")))
            .header(header::ACCEPT, "application/json")
            .header(header::CACHE_CONTROL, "no-cache");
        if let Some(authorization) = authorization {
            request = request.header(header::AUTHORIZATION, authorization);
        }

        let request = match form {
            None => request.body(Full::<Bytes>::default()),
            Some(form) => request
                .method("POST")
                .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded")
                .body(Full::from(form.to_owned())),
        };

        let request = request.map_err(|error| RequestCause::Http(SharedError::new(error)))?;
        let opened = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await;
        let (mut sender, connection) =
            opened.map_err(|error| RequestCause::Http(SharedError::new(error)))?;

        // The sender is dropped with the answer, which ends the connection.
        let answer = async move {
            let response = sender.send_request(request).await;
            let (head, body) =
                response.map_err(|error| RequestCause::Http(SharedError::new(error)))?.into_parts();
            let body = Limited::new(body, MAX_BODY_BYTES).collect().await;
            let body = body.map_err(|error| RequestCause::Body(SharedError::new(error)))?;
            Ok(Response::from_parts(head, body.to_bytes()))
        };
        tokio::join!(answer, connection).0
    }
}
