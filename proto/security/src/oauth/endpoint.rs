//! A URL of an identity provider, and requests to it. Each request has a connection of its own.

use std::fmt;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::{Request, Response, StatusCode, Uri, header};
use hyper_util::rt::TokioIo;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use proto::java::jaas::LoginModule;
use proto_runtime::net::resolver;
use proto_runtime::process::java_options;
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::Keys;
use super::error::{InvalidKey, Problem, RedirectRefusal, RequestCause, RequestError};
use super::route::{Proxy, find_proxy, is_same_server, port_of, resolve_location};
use crate::SharedError;
use crate::kafka::ssl;
use crate::tls::{Connector, Settings, Stream};
use crate::url::path_of_file_url;

/// Property that limits the URLs of Kafka's handlers. In 3.9 all are allowed without it.
pub(super) const ALLOWED_URLS: &str = "org.apache.kafka.sasl.oauthbearer.allowed.urls";
pub(super) const MAX_BODY_BYTES: usize = 1 << 20;
pub(super) const MAX_REDIRECTS: usize = 5;
/// Bytes with which a proxy may answer `CONNECT`.
const MAX_TUNNEL_ANSWER_BYTES: usize = 16 << 10;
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
    /// the options of the Java machine, which name the proxies
    pub(super) java_options: String,
    /// the value of [`ALLOWED_URLS`], if it applies
    pub(super) allowed_urls: Option<String>,
}

/// One of the requests that a read makes.
struct Hop<'a> {
    url: Uri,
    authorization: Option<&'a str>,
    form: Option<&'a str>,
}

/// The URL without its query, which may have a secret.
impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => write!(f, "{}", path.display()),
            Self::Http(server) => {
                let scheme = server.url.scheme_str().unwrap_or_default();
                write!(f, "{scheme}://{}{}", authority_of(&server.url), server.url.path())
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
        let allowed = java_options::kafka_property(ALLOWED_URLS);
        if let Some((list, variable)) = &allowed
            && !is_listed(list, &url)
        {
            return Err(Problem::UrlNotAllowed { variable }.of_key(key));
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
        let mut endpoint =
            Self::parse(&url, timeouts, tls).map_err(|problem| problem.of_key(key))?;
        if let Self::Http(server) = &mut endpoint {
            server.allowed_urls = allowed.map(|(list, _)| list);
        }
        Ok(endpoint)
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
        let server = Server {
            url: url.ok_or(Problem::MalformedUrl)?,
            tls,
            connect_timeout,
            read_timeout,
            java_options: java_options::kafka_options(),
            allowed_urls: None,
        };
        if authority_of(&server.url).contains('@') {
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

fn is_listed(allowed_urls: &str, url: &str) -> bool {
    allowed_urls.split(',').any(|allowed| allowed == url)
}

fn authority_of(url: &Uri) -> &str {
    url.authority().map_or("", |authority| authority.as_str())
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

fn quote(text: &str) -> String {
    text.chars().take(MAX_QUOTED_CHARS).collect()
}

/// The error of RFC 6749, section 5.2.
fn error_details(response: &Response<Bytes>) -> Vec<String> {
    let json: Value = serde_json::from_slice(response.body()).unwrap_or_default();
    let parts = [json["error"].as_str(), json["error_description"].as_str()];
    parts.into_iter().flatten().map(quote).collect()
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

async fn dial(host: &str, port: u16) -> io::Result<TcpStream> {
    TcpStream::connect(&resolver::look_up(host, port).await?[..]).await
}

/// Asks a proxy for a tunnel to the server of a URL.
pub(super) async fn open_tunnel(stream: &mut TcpStream, url: &Uri) -> io::Result<()> {
    let target = format!("{}:{}", url.host().unwrap_or_default(), port_of(url));
    let request = format!("CONNECT {target} HTTP/1.1\r\nHost: {target}\r\n\r\n");
    stream.write_all(request.as_bytes()).await?;

    // The bytes after the head belong to TLS, so they must stay in the socket.
    let mut head = Vec::new();
    while !head.ends_with(b"\n\r\n") && !head.ends_with(b"\n\n") {
        if head.len() == MAX_TUNNEL_ANSWER_BYTES {
            return Err(io::Error::other("its answer to CONNECT has no end"));
        }
        head.push(stream.read_u8().await?);
    }

    let head = String::from_utf8_lossy(&head);
    let line = head.lines().next().unwrap_or_default();
    let status = line.split(' ').nth(1).and_then(|code| code.parse::<StatusCode>().ok());
    if status.is_some_and(|status| status.is_success()) {
        Ok(())
    } else {
        Err(io::Error::other(format!("its answer to CONNECT is {:?}", quote(line))))
    }
}

impl Server {
    async fn read(
        &self,
        authorization: Option<&str>,
        form: Option<&str>,
    ) -> Result<Bytes, RequestCause> {
        let mut hop = Hop { url: self.url.clone(), authorization, form };
        let mut redirects = 0;
        loop {
            let response = self.request(&hop).await?;
            let status = response.status();
            if status.is_success() {
                return Ok(response.into_body());
            }

            let location = response.headers().get(header::LOCATION);
            let location = location.and_then(|value| value.to_str().ok());
            let (301..=303 | 307 | 308, Some(location)) = (status.as_u16(), location) else {
                return Err(RequestCause::Status { status, details: error_details(&response) });
            };

            let next = match redirects {
                MAX_REDIRECTS.. => Err(RedirectRefusal::Count),
                _ => self.follow(&hop, status, location),
            };
            let target = quote(location.split('?').next().unwrap_or_default());
            hop = next.map_err(|why| RequestCause::Redirect { target, why })?;
            redirects += 1;
        }
    }

    /// Returns the request that follows a redirect.
    fn follow<'a>(
        &self,
        hop: &Hop<'a>,
        status: StatusCode,
        location: &str,
    ) -> Result<Hop<'a>, RedirectRefusal> {
        let url = resolve_location(&hop.url, location).ok_or(RedirectRefusal::Target)?;
        if self.allowed_urls.as_ref().is_some_and(|list| !is_listed(list, &url.to_string())) {
            return Err(RedirectRefusal::NotAllowed);
        }

        let form = if status == StatusCode::SEE_OTHER { None } else { hop.form };
        if is_same_server(&hop.url, &url) {
            return Ok(Hop { url, authorization: hop.authorization, form });
        }

        // Another server may give out keys without the secret, but no token.
        match hop.form {
            Some(_) => Err(RedirectRefusal::Secret),
            None => Ok(Hop { url, authorization: None, form: None }),
        }
    }

    async fn request(&self, hop: &Hop<'_>) -> Result<Response<Bytes>, RequestCause> {
        let proxy = find_proxy(&self.java_options, &hop.url);
        let stream = timeout(self.connect_timeout, self.connect(&hop.url, proxy.as_ref())).await;
        let stream = stream.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
        let stream = stream.map_err(|error| match (error.kind(), &proxy) {
            (io::ErrorKind::InvalidData, _) => RequestCause::Untrusted(SharedError::new(error)),
            (_, Some(Proxy { host, port })) => RequestCause::Proxy {
                host: host.clone(),
                port: *port,
                error: SharedError::new(error),
            },
            (_, None) => RequestCause::Unreachable(SharedError::new(error)),
        })?;

        // Without a tunnel, a proxy needs the whole URL.
        let target = match (proxy, &self.tls) {
            (Some(_), None) => hop.url.to_string(),
            _ => hop.url.path_and_query().map_or("/", |path| path.as_str()).to_owned(),
        };
        let response = timeout(self.read_timeout, Self::send_request(stream, &target, hop)).await;
        response.map_err(|_| RequestCause::Timeout(self.read_timeout))?
    }

    async fn connect(&self, url: &Uri, proxy: Option<&Proxy>) -> io::Result<Stream> {
        let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
        let mut stream = match proxy {
            Some(proxy) => dial(&proxy.host, proxy.port).await?,
            None => dial(host, port_of(url)).await?,
        };
        let Some(tls) = &self.tls else {
            return Ok(Stream::Plain(stream));
        };

        if proxy.is_some() {
            open_tunnel(&mut stream, url).await?;
        }
        tls.connect(host, stream).await
    }

    async fn send_request(
        stream: Stream,
        target: &str,
        hop: &Hop<'_>,
    ) -> Result<Response<Bytes>, RequestCause> {
        let Hop { url, authorization, form } = hop;
        let mut request = Request::builder()
            .uri(target)
            .header(header::HOST, authority_of(url))
            .header(header::USER_AGENT, concat!("zk-kafka/", env!("CARGO_PKG_VERSION")))
            .header(header::ACCEPT, "application/json")
            .header(header::CACHE_CONTROL, "no-cache");
        if let Some(authorization) = *authorization {
            request = request.header(header::AUTHORIZATION, authorization);
        }

        let request = match *form {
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
