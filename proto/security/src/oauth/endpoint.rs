//! A URL of an identity provider, and one request to it. Each request has a connection of its own.

use std::fmt;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::{Request, Response, StatusCode, Uri, header};
use hyper_util::rt::TokioIo;
use proto::java::jaas::LoginModule;
use proto_runtime::net::resolver;
use proto_runtime::process::java_options;
use serde_json::Value;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::Keys;
use crate::kafka::ssl;
use crate::kafka::ssl::Invalid;
use crate::tls::{Connector, Password, Settings, StoreSettings, Stream};

/// Property that limits the URLs of Kafka's handlers. In 3.9 all are allowed without it.
const ALLOWED_URLS: &str = "org.apache.kafka.sasl.oauthbearer.allowed.urls";
const MAX_BODY_BYTES: usize = 1 << 20;
/// Characters of a provider's error text that a message quotes.
const MAX_QUOTED_CHARS: usize = 200;
/// Java waits without a limit by default.
const DEFAULT_TIMEOUT_MS: f64 = 10_000.0;

/// Authorities of the system, on Debian, Red Hat, SUSE and Alpine.
const SYSTEM_TRUST_STORES: [&str; 4] = [
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/tls/certs/ca-bundle.crt",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
];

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

/// A request without a result.
#[derive(Debug, Clone)]
pub(super) struct RequestError {
    /// a sentence with the URL
    pub(super) why: String,
    /// another attempt has the same result
    pub(super) is_final: bool,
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
    ) -> Result<Self, Invalid> {
        let url = keys.text(key);
        let url = url.ok_or_else(|| (key, "the URL of the identity provider is missing".into()))?;
        if let Some((list, variable)) = java_options::kafka_property(ALLOWED_URLS) {
            if !list.split(',').any(|allowed| allowed == url) {
                return Err((
                    key,
                    format!("-D{ALLOWED_URLS} of {variable} does not list this URL"),
                ));
            }
        }
        let timeouts = [
            timeout_of(keys, "sasl.login.connect.timeout.ms")?,
            timeout_of(keys, "sasl.login.read.timeout.ms")?,
        ];
        let tls = || {
            let settings = ssl::settings(|key| module?.option(key).map(str::to_owned));
            let settings = settings.map_err(|(option, why)| format!("option {option}: {why}"))?;
            connector(key, settings, "ssl.truststore.location")
        };
        Self::parse(&url, timeouts, tls).map_err(|why| (key, why))
    }

    /// Reads a URL. `tls` is called for `https:`.
    pub(super) fn parse(
        url: &str,
        [connect_timeout, read_timeout]: [Duration; 2],
        tls: impl FnOnce() -> Result<Connector, String>,
    ) -> Result<Self, String> {
        let (scheme, rest) = url.split_once(':').unwrap_or_default();
        let tls = match scheme.to_ascii_lowercase().as_str() {
            "file" => {
                let path = percent_encoding::percent_decode_str(rest)
                    .decode_utf8_lossy()
                    .into_owned();
                let local = path.strip_prefix("//localhost/").map(|p| format!("/{p}"));
                let path = local
                    .as_deref()
                    .or(path.strip_prefix("//"))
                    .unwrap_or(&path);
                return Ok(Self::File(path.into()));
            }
            "http" => None,
            "https" => Some(tls()?),
            _ => return Err("write a URL that begins with https:, http: or file:".to_owned()),
        };
        let url = url.parse::<Uri>().ok().filter(|url| url.scheme().is_some());
        let server = Server {
            url: url.ok_or("the URL is malformed")?,
            tls,
            connect_timeout,
            read_timeout,
        };
        if server.authority().contains('@') {
            return Err("remove user and password from the URL".to_owned());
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
        let failed = |why: String, is_final| RequestError {
            why: format!("{self}: {why}"),
            is_final,
        };
        let server = match self {
            Self::Http(server) => server,
            Self::File(path) => {
                let path = path.clone();
                let read = tokio::task::spawn_blocking(move || read_file(&path)).await;
                let read = read.unwrap_or_else(|error| Err(error.to_string()));
                return read.map_err(|why| failed(why, true));
            }
        };
        let stream = timeout(server.connect_timeout, server.connect()).await;
        let stream = stream.unwrap_or_else(|_| Err(std::io::ErrorKind::TimedOut.into()));
        let stream = stream.map_err(|error| {
            let is_untrusted = error.kind() == std::io::ErrorKind::InvalidData;
            failed(format!("cannot connect: {error}"), is_untrusted)
        })?;
        let request = server.send_request(stream, authorization, form);
        let response = timeout(server.read_timeout, request).await;
        let late = |_| {
            Err(format!(
                "no answer within {} ms",
                server.read_timeout.as_millis()
            ))
        };
        let response = response.unwrap_or_else(late);
        let response = response.map_err(|why| failed(why, false))?;
        let status = response.status();
        if status.is_success() {
            return Ok(response.into_body());
        }
        let may_pass = status.is_server_error()
            || [StatusCode::REQUEST_TIMEOUT, StatusCode::TOO_MANY_REQUESTS].contains(&status);
        let why = format!("the answer is {status}{}", describe_error(&response));
        Err(failed(why, !may_pass))
    }
}

/// In Java 0 means no limit.
fn timeout_of(keys: &mut Keys<'_>, key: &'static str) -> Result<Duration, Invalid> {
    let limit = keys.millis(key, DEFAULT_TIMEOUT_MS)?;
    Ok(if limit.is_zero() {
        Duration::MAX
    } else {
        limit
    })
}

pub(super) fn read_file(path: &Path) -> Result<Bytes, String> {
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path)
        .and_then(|file| file.take(MAX_BODY_BYTES as u64 + 1).read_to_end(&mut bytes));
    match read {
        Ok(0..=MAX_BODY_BYTES) => Ok(proto::java::text::decode(&bytes).into_owned().into()),
        Ok(_) => Err(format!("the file has more than {MAX_BODY_BYTES} bytes")),
        Err(error) => Err(format!("the file cannot be read: {error}")),
    }
}

/// The target of a redirection, or the error of RFC 6749, section 5.2.
fn describe_error(response: &Response<Bytes>) -> String {
    let json: Value = serde_json::from_slice(response.body()).unwrap_or_default();
    let location = response.headers().get(header::LOCATION);
    let location = location.and_then(|value| value.to_str().ok());
    let parts = [
        location,
        json["error"].as_str(),
        json["error_description"].as_str(),
    ];
    let quoted = |text: &str| text.chars().take(MAX_QUOTED_CHARS).collect::<String>();
    let parts = parts.into_iter().flatten();
    parts.map(|text| format!(", {:?}", quoted(text))).collect()
}

/// Encodes a value of a form, as Java's `URLEncoder`.
pub(super) fn form_encode(text: &str) -> String {
    let encode = |byte: u8| match byte {
        b' ' => "+".to_owned(),
        _ if byte.is_ascii_alphanumeric() || b".-*_".contains(&byte) => {
            char::from(byte).to_string()
        }
        _ => format!("%{byte:02X}"),
    };
    text.bytes().map(encode).collect()
}

pub(super) fn basic_authorization(id: &str, secret: &str) -> String {
    format!("Basic {}", STANDARD.encode(format!("{id}:{secret}")))
}

/// Trusts the store of `option`, else the one that `KAFKA_OPTS` names for Java, else the system's.
pub(super) fn connector(
    name: &str,
    mut settings: Settings,
    option: &str,
) -> Result<Connector, String> {
    let of_java = || {
        let options = java_options::kafka_options();
        let path = java_options::property(&options, "javax.net.ssl.trustStore")?;
        let password = java_options::property(&options, "javax.net.ssl.trustStorePassword");
        Some(StoreSettings::file(
            path,
            password.map_or(Password::None, Password::Text),
        ))
    };
    let of_system = || {
        let mut paths = SYSTEM_TRUST_STORES.into_iter();
        let path = paths.find(|path| Path::new(path).exists())?;
        Some(StoreSettings::file(path, Password::None))
    };
    settings.trust_store = settings
        .trust_store
        .take()
        .or_else(of_java)
        .or_else(of_system);
    if settings.trust_store.is_none() {
        return Err(format!(
            "https needs certificates to trust, and the system has none: add the option {option}"
        ));
    }
    Connector::new(name, settings)
}

impl Server {
    fn authority(&self) -> &str {
        self.url
            .authority()
            .map_or("", |authority| authority.as_str())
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
    ) -> Result<Response<Bytes>, String> {
        let target = self.url.path_and_query().map_or("/", |path| path.as_str());
        let mut request = Request::builder()
            .uri(target)
            .header(header::HOST, self.authority())
            .header(
                header::USER_AGENT,
                concat!("zk-kafka/", env!("CARGO_PKG_VERSION")),
            )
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
        let request = request.map_err(|error| error.to_string())?;
        let opened = hyper::client::conn::http1::handshake(TokioIo::new(stream)).await;
        let (mut sender, connection) = opened.map_err(|error| error.to_string())?;
        // The sender is dropped with the answer, which ends the connection.
        let answer = async move {
            let response = sender.send_request(request).await;
            let (head, body) = response.map_err(|error| error.to_string())?.into_parts();
            let body = Limited::new(body, MAX_BODY_BYTES).collect().await;
            let body = body.map_err(|error| format!("the answer cannot be read: {error}"))?;
            Ok(Response::from_parts(head, body.to_bytes()))
        };
        tokio::join!(answer, connection).0
    }
}
