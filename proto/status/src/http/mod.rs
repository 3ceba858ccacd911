//! A small HTTP/1.1 server for metrics and administration: one handler, GET and POST, TLS, idle connections
//! closed. Bodies go piece by piece in both directions where they are long, else they are bounded. Not
//! meant for anything that must scale.
#![allow(clippy::disallowed_methods, reason = "starts a task for each connection")]

use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HeaderName, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use proto_runtime::metrics::telemetry::{self, MetricFamily};
use proto_runtime::net::listen::Listener;

mod body;
mod connection_slots;
pub mod host;
mod socket;

pub use body::{Content, RequestBody};
pub use socket::Https;

use body::Outgoing;
use connection_slots::{ConnectionSlots, Visit};
use socket::Socket;

/// Value of `Strict-Transport-Security`, as Apache's servers send it.
const ONLY_HTTPS: &str = "max-age=86400; includeSubDomains";

/// Headers that proxies add.
const PROXY_HEADERS: [&str; 3] = ["forwarded", "x-forwarded-for", "x-real-ip"];

/// Bytes that [`encode`] replaces. Paths of znodes stay readable.
const ENCODED_BYTES: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~').remove(b'/');

/// Request of a client.
#[derive(Debug)]
pub struct Request {
    pub method: Method,
    /// without the query
    pub path: String,
    /// decoded names and values
    pub query: Vec<(String, String)>,
    pub accept: Option<String>,
    pub accept_encoding: Option<String>,
    pub authorization: Option<String>,
    pub forwarded_for: Option<String>,
    /// a proxy has added one of its headers
    pub is_forwarded: bool,
    /// the header `Host`
    pub host: Option<String>,
    /// subject of the client's certificate
    pub subject: Option<String>,
    pub body: RequestBody,
    pub peer: SocketAddr,
}

impl Request {
    /// Returns the names that a scrape asks for with `name[]`.
    pub fn metric_names(&self) -> Vec<&str> {
        let names = self.query.iter().filter(|(name, _)| name == "name[]");
        names.map(|(_, value)| value.as_str()).collect()
    }

    /// Whether `Host` is `localhost` or a loopback address. No other site can have such a name.
    pub fn is_for_localhost(&self) -> bool {
        let name = self.host.as_deref().and_then(host::host_without_port);
        name.is_some_and(|name| host::is_localhost(&name))
    }
}

#[derive(Debug)]
pub struct Response {
    pub status: u16,
    pub content_type: &'static str,
    pub headers: Vec<(&'static str, String)>,
    pub body: Content,
}

impl Response {
    pub fn new(status: u16, content_type: &'static str, body: impl Into<Bytes>) -> Self {
        Self { status, content_type, headers: Vec::new(), body: Content::Bytes(body.into()) }
    }

    /// Answers a scrape by Prometheus, in the format that it prefers.
    pub fn metrics(request: &Request, mut families: Vec<MetricFamily>) -> Self {
        telemetry::retain_named(&mut families, &request.metric_names());
        let (kind, body) = telemetry::encode_for_accept(request.accept.as_deref(), &families);
        Self::new(200, kind, body.freeze())
    }

    pub fn not_found() -> Self {
        Self::new(404, "text/plain", "not found\n")
    }
}

/// Bounds of a server.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// time without a request after which a connection is closed
    pub idle: Duration,
    /// connections at a time; one more takes the place of the one that has asked nothing for longest
    pub connections: usize,
    /// from this file descriptor on there are only a few
    pub crowded_from: u64,
}

/// Connections at a time when file descriptors are short.
const CROWDED: usize = 2;

/// Serves plain text until the future is dropped.
pub async fn serve<H, F>(listener: Listener, limits: Limits, handler: H)
where
    H: Fn(Request) -> F + Send + Sync + 'static,
    F: Future<Output = Response> + Send + 'static,
{
    serve_with_tls(listener, None, limits, handler).await;
}

/// Serves until the future is dropped, with TLS if `https` is given.
pub async fn serve_with_tls<H, F>(
    mut listener: Listener,
    https: Option<Https>,
    limits: Limits,
    handler: H,
) where
    H: Fn(Request) -> F + Send + Sync + 'static,
    F: Future<Output = Response> + Send + 'static,
{
    if let Some(https) = &https {
        https.acceptor.live().spawn_reloader();
    }

    let https = Arc::new(https);
    let handler = Arc::new(handler);
    let slots = Arc::new(ConnectionSlots::default());
    loop {
        let (stream, peer) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::debug!("accept: {error}");
                tokio::time::sleep(Duration::from_millis(100)).await;
                continue;
            }
        };

        // A client of an IPv4 address on a socket of both families.
        let peer = SocketAddr::new(peer.ip().to_canonical(), peer.port());
        let crowded = proto_runtime::process::limits::fd_number(&stream) >= limits.crowded_from;
        let most = if crowded { CROWDED } else { usize::MAX };
        let place = slots.acquire(limits.connections.min(most)).await;
        let handler = handler.clone();
        let holder = place.holder.clone();
        let https = https.clone();

        tokio::spawn(async move {
            let accepted = tokio::select! {
                socket = Socket::accept(stream, peer, (*https).as_ref(), limits.idle) => socket,
                () = holder.leave.notified() => None,
            };
            let Some(mut socket) = accepted else {
                return;
            };

            let is_tls = socket.is_tls();
            let subject = socket.subject.take();
            let service = service_fn(|request| {
                let handler = &handler;
                let place = &place;
                let subject = subject.clone();
                async move {
                    let visit = place.begin_request();
                    let request = read(request, peer, subject, limits, &visit);
                    // A browser would apply the header to all ports of localhost.
                    let is_strict = is_tls && !request.is_for_localhost();
                    let mut response = handler(request).await;
                    if is_strict {
                        let header = ("strict-transport-security", ONLY_HTTPS.to_owned());
                        response.headers.push(header);
                    }
                    Ok::<_, std::convert::Infallible>(to_hyper_response(response, visit, limits))
                }
            });

            let connection = http1::Builder::new()
                .timer(TokioTimer::new())
                .header_read_timeout(limits.idle)
                .max_buf_size(64 << 10)
                // One that has closed its side (`nc -N`) waits for the answer.
                .half_close(true)
                .serve_connection(TokioIo::new(socket), service);

            tokio::select! {
                ended = connection => if let Err(error) = ended {
                    tracing::debug!("HTTP connection of {peer}: {error}");
                },
                () = holder.leave.notified() => {
                    tracing::debug!("HTTP connection of {peer} made room for another");
                }
            }
        });
    }
}

/// A request whose body has yet to come.
fn read(
    request: hyper::Request<Incoming>,
    peer: SocketAddr,
    subject: Option<String>,
    limits: Limits,
    visit: &Visit,
) -> Request {
    let (parts, body) = request.into_parts();
    let header = |name| {
        let value: Option<&HeaderValue> = parts.headers.get(name);
        value.and_then(|v| v.to_str().ok()).map(str::to_owned)
    };
    Request {
        path: parts.uri.path().to_owned(),
        query: parts.uri.query().map(parse_query).unwrap_or_default(),
        accept: header(hyper::header::ACCEPT),
        accept_encoding: header(hyper::header::ACCEPT_ENCODING),
        authorization: header(hyper::header::AUTHORIZATION),
        forwarded_for: header(HeaderName::from_static("x-forwarded-for")),
        is_forwarded: PROXY_HEADERS.iter().any(|name| parts.headers.contains_key(*name)),
        host: header(hyper::header::HOST),
        subject,
        method: parts.method,
        body: RequestBody::new(body, limits.idle, visit.presence()),
        peer,
    }
}

fn to_hyper_response(
    response: Response,
    visit: Visit,
    limits: Limits,
) -> hyper::Response<Outgoing> {
    let body = Outgoing::new(response.body, visit, limits.idle);
    let mut rendered = hyper::Response::new(body);
    *rendered.status_mut() =
        StatusCode::from_u16(response.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);

    let headers = rendered.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(response.content_type));
    for (name, value) in response.headers {
        if let Ok(value) = HeaderValue::from_str(&value) {
            headers.insert(HeaderName::from_static(name), value);
        }
    }
    rendered
}

/// Names and values of a query, percent-decoded.
fn parse_query(text: &str) -> Vec<(String, String)> {
    let pairs = text.split('&').filter(|pair| !pair.is_empty());
    pairs
        .map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            (decode(name), decode(value))
        })
        .collect()
}

/// Decodes text of a URL: percent-encoded, with `+` for a blank. A `%` without two digits stays as it is.
pub fn decode(text: &str) -> String {
    let text = text.replace('+', " ");
    percent_decode_str(&text).decode_utf8_lossy().into_owned()
}

/// Encodes text as a value of a query.
pub fn encode(text: &str) -> String {
    utf8_percent_encode(text, ENCODED_BYTES).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpStream;
    use tokio::task::JoinHandle;

    #[test]
    fn queries_are_decoded() {
        let pair = |a: &str, b: &str| (a.to_owned(), b.to_owned());
        assert_eq!(
            parse_query("a=1&b=x%20y+z&c&%zz=%4"),
            [pair("a", "1"), pair("b", "x y z"), pair("c", ""), pair("%zz", "%4")]
        );
    }

    #[test]
    fn encoded_text_is_decoded_again() {
        let text = "/a b+c&d=%\u{e9}~";
        assert_eq!(encode(text), "/a%20b%2Bc%26d%3D%25%C3%A9~");
        assert_eq!(decode(&encode(text)), text);
    }

    /// A server of `handler`, and where it is.
    async fn serving<H, F>(idle: Duration, handler: H) -> (SocketAddr, JoinHandle<()>)
    where
        H: Fn(Request) -> F + Send + Sync + 'static,
        F: Future<Output = Response> + Send + 'static,
    {
        let listener = proto_runtime::net::listen::bind_host("127.0.0.1", 0).await.unwrap();
        let address = listener.local_addr().unwrap();
        let limits = Limits { idle, connections: 3, crowded_from: u64::MAX };
        (address, tokio::spawn(serve(listener, limits, handler)))
    }

    /// A connection on which these bytes were sent.
    async fn connected(address: SocketAddr, bytes: &[u8]) -> TcpStream {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(bytes).await.unwrap();
        stream
    }

    async fn get(address: SocketAddr) -> String {
        let request = b"GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n";
        let mut answer = String::new();
        let mut stream = connected(address, request).await;
        stream.read_to_string(&mut answer).await.unwrap();
        answer
    }

    #[tokio::test]
    async fn requests_are_answered_and_bodies_go_piece_by_piece() {
        let handler = |mut request: Request| async move {
            if request.method == Method::POST {
                // what came goes back
                let mut all = Vec::new();
                while let Ok(Some(piece)) = request.body.next_chunk().await {
                    all.extend_from_slice(&piece);
                }
                let body = Content::Stream {
                    length: all.len() as u64,
                    source: Box::new(std::io::Cursor::new(all)),
                };
                return Response { body, ..Response::new(200, "application/octet-stream", "") };
            }
            Response::new(200, "text/plain", format!("{} {:?}", request.path, request.query))
        };
        let (address, server) = serving(Duration::from_secs(5), handler).await;
        let ask = |text: String| async move {
            let stream = TcpStream::connect(address).await.unwrap();
            let (mut read, mut write) = stream.into_split();
            let writing = tokio::spawn(async move { write.write_all(text.as_bytes()).await });
            let mut answer = String::new();
            read.read_to_string(&mut answer).await.unwrap();
            writing.await.unwrap().unwrap();
            answer
        };
        let head = "HTTP/1.1\r\nHost: x\r\nConnection: close\r\n";
        let answer = ask(format!("GET /a?b=c {head}\r\n")).await;
        assert!(answer.starts_with("HTTP/1.1 200 OK"), "{answer}");
        assert!(answer.ends_with("/a [(\"b\", \"c\")]"), "{answer}");
        let long = "0123456789".repeat(100_000);
        let answer =
            ask(format!("POST / {head}Content-Length: {}\r\n\r\n{long}", long.len())).await;
        assert!(answer.contains("content-length: 1000000\r\n"));
        assert!(answer.ends_with(&format!("\r\n\r\n{long}")));
        server.abort();
    }

    /// Reads what comes, and then returns how that ended.
    async fn swallow(mut request: Request) -> Response {
        let end = loop {
            match request.body.next_chunk().await {
                Ok(Some(_)) => {}
                Ok(None) => break "whole".to_owned(),
                Err(error) => break error.to_string(),
            }
        };
        Response::new(200, "text/plain", end)
    }

    const DROPS: &[u8] = b"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 100000\r\n\r\n...";

    #[tokio::test]
    async fn slow_sender_yields_its_slot() {
        let (address, server) = serving(Duration::from_hours(1), swallow).await;
        let mut slow = Vec::new();
        for _ in 0..5 {
            slow.push(connected(address, DROPS).await);
        }
        let answer = get(address).await;
        assert!(answer.ends_with("whole"), "{answer}");
        server.abort();
    }

    #[tokio::test]
    async fn slow_sender_is_disconnected() {
        let (address, server) = serving(Duration::from_millis(500), swallow).await;
        let (mut read, mut write) = connected(address, DROPS).await.into_split();
        let dropping = tokio::spawn(async move {
            while write.write_all(b".").await.is_ok() {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        });
        let mut answer = vec![0; 1024];
        let length = read.read(&mut answer).await.unwrap();
        let answer = String::from_utf8_lossy(&answer[..length]).into_owned();
        assert!(answer.contains("slower than 1024 bytes a second"), "{answer}");
        dropping.abort();
        server.abort();
    }

    #[tokio::test]
    async fn silent_connections_make_room_for_one_that_asks() {
        let handler = |_| async { Response::new(200, "text/plain", "here") };
        let (address, server) = serving(Duration::from_hours(1), handler).await;
        let mut silent = Vec::new();
        for begun in ["", "GET / HT", "POST / HTTP/1.1\r\nContent-Length: 3\r\n\r\n"].repeat(10) {
            silent.push(connected(address, begun.as_bytes()).await);
        }
        for _ in 0..5 {
            let answer = get(address).await;
            assert!(answer.ends_with("here"), "{answer}");
        }
        server.abort();
    }
}
