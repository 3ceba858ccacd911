//! The client of ZooKeeper's four-letter words: one connection for each word, which the server closes after its answer
//! (Java: `FourLetterWordMain`).

use std::io::{self, ErrorKind};
use std::time::Duration;

use proto_runtime::net::resolver;
use proto_security::tls::{Connector, Stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// time for each step: the look-up, the connection to one address, the handshake, one read
    pub step: Duration,
    /// the rest of a longer answer is not read
    pub answer_bytes: u64,
}

impl Limits {
    /// Limits for a word that an operator has chosen. `dump` and `wchp` list all ephemerals and watches.
    pub const ANY_WORD: Self = Self { step: Duration::from_secs(5), answer_bytes: 1 << 30 };
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// no address has accepted a connection
    #[error(transparent)]
    Connect(io::Error),
    /// the port is open, and the handshake or the answer has failed
    #[error(transparent)]
    Exchange(io::Error),
}

/// The fields of an answer to `srvr`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Srvr {
    /// `leader`, `follower`, `observer`, `standalone` or `read-only`
    pub mode: Option<String>,
    pub zxid: Option<i64>,
    pub connections: Option<i64>,
    pub znodes: Option<i64>,
    /// the server has answered that it serves no clients
    pub is_not_serving: bool,
    /// the text is one of ZooKeeper's answers, which includes the refusal of the word
    pub is_zookeeper: bool,
}

impl Srvr {
    const MAX_BYTES: u64 = 8 << 10;

    /// Sends `srvr`. `step` is that of [`Limits`].
    pub async fn query(
        host: &str,
        port: u16,
        tls: Option<&Connector>,
        step: Duration,
    ) -> Result<Self, Error> {
        let limits = Limits { step, answer_bytes: Self::MAX_BYTES };
        Ok(Self::parse(&send(host, port, tls, "srvr", limits).await?))
    }

    pub fn parse(text: &str) -> Self {
        let field = |name: &str| text.lines().find_map(|line| line.strip_prefix(name));
        let is_not_serving = text.contains("not currently serving");
        Self {
            mode: field("Mode: ").map(str::to_owned),
            zxid: field("Zxid: 0x").and_then(|hex| i64::from_str_radix(hex, 16).ok()),
            connections: field("Connections: ").and_then(|count| count.parse().ok()),
            znodes: field("Node count: ").and_then(|count| count.parse().ok()),
            is_not_serving,
            is_zookeeper: is_not_serving
                || text.starts_with("Zookeeper version")
                || text.starts_with("srvr is not executed"),
        }
    }
}

/// Sends a word, and returns the answer.
pub async fn send(
    host: &str,
    port: u16,
    tls: Option<&Connector>,
    word: &str,
    limits: Limits,
) -> Result<String, Error> {
    let stream = connect(host, port, tls, limits.step).await?;
    let answer = exchange(stream, word.as_bytes(), limits).await;
    let answer = answer.map_err(Error::Exchange)?;
    Ok(String::from_utf8_lossy(&answer).into_owned())
}

async fn within<T>(step: Duration, work: impl Future<Output = io::Result<T>>) -> io::Result<T> {
    let result = timeout(step, work).await;
    result.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()))
}

/// Connects to the first address of the host that accepts.
pub(crate) async fn connect(
    host: &str,
    port: u16,
    tls: Option<&Connector>,
    step: Duration,
) -> Result<Stream, Error> {
    let addresses = within(step, resolver::look_up(host, port)).await;
    let mut last = io::Error::new(ErrorKind::NotFound, "the name has no address");
    for address in addresses.map_err(Error::Connect)? {
        match (within(step, TcpStream::connect(address)).await, tls) {
            (Ok(socket), None) => return Ok(Stream::Plain(socket)),
            (Ok(socket), Some(tls)) => {
                return within(step, tls.connect(host, socket)).await.map_err(Error::Exchange);
            }
            (Err(error), _) => last = error,
        }
    }
    Err(Error::Connect(last))
}

/// Writes a question, and reads until the server closes the connection.
pub(crate) async fn exchange(
    mut stream: Stream,
    question: &[u8],
    limits: Limits,
) -> io::Result<Vec<u8>> {
    within(limits.step, stream.write_all(question)).await?;
    within(limits.step, stream.flush()).await?;
    let mut stream = stream.take(limits.answer_bytes);
    let mut answer = Vec::new();
    loop {
        match within(limits.step, stream.read_buf(&mut answer)).await {
            Ok(0) => return Ok(answer),
            Ok(_) => {}
            // A server may close without ending its TLS.
            Err(error) if !answer.is_empty() && error.kind() != ErrorKind::TimedOut => {
                return Ok(answer);
            }
            Err(error) => return Err(error),
        }
    }
}

#[cfg(test)]
#[allow(clippy::disallowed_methods, reason = "starts servers")]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    const TEST_LIMITS: Limits = Limits { step: Duration::from_mins(1), answer_bytes: 6 };

    async fn listen() -> (TcpListener, u16) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        (listener, port)
    }

    #[tokio::test]
    async fn answer_ends_at_its_limit() {
        let (listener, port) = listen().await;
        tokio::spawn(async move {
            let (mut client, _) = listener.accept().await.unwrap();
            let word = client.read_u32().await.unwrap().to_be_bytes();
            client.write_all(&word.repeat(3)).await.unwrap();
        });
        let answer = send("127.0.0.1", port, None, "ruok", TEST_LIMITS).await;
        assert_eq!(answer.unwrap(), "ruokru");
    }

    #[tokio::test]
    async fn silent_server_times_out() {
        let (_listener, port) = listen().await;
        let stream = connect("127.0.0.1", port, None, TEST_LIMITS.step).await.unwrap();
        let limits = Limits { step: Duration::from_millis(10), ..TEST_LIMITS };
        let error = exchange(stream, b"srvr", limits).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::TimedOut);
    }

    #[test]
    fn each_answer_to_srvr_identifies_zookeeper() {
        let serving = Srvr::parse("Zookeeper version: 3.9.5\nZxid: 0x1f\nMode: leader\n");
        assert_eq!((serving.mode.as_deref(), serving.zxid), (Some("leader"), Some(31)));
        let waiting = Srvr::parse("This ZooKeeper instance is not currently serving requests\n");
        let refusing = Srvr::parse("srvr is not executed because it is not in the whitelist.\n");
        assert!(waiting.is_not_serving && !refusing.is_not_serving);
        assert!(serving.is_zookeeper && waiting.is_zookeeper && refusing.is_zookeeper);
        assert_eq!(Srvr::parse("HTTP/1.1 400 Bad Request\r\n"), Srvr::default());
    }
}
