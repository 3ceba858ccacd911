//! Carries the plain connections of test clients to a broker: as they are, or with TLS and a login by SCRAM.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use proto::kafka::messages::sasl_authenticate::SaslAuthenticateRequest;
use proto::kafka::messages::sasl_handshake::SaslHandshakeRequest;
use proto::kafka::{ErrorCode, Request, frame};
use proto::sasl::scram::{Mechanism, ScramClient};
use proto_security::tls::{Connector, Stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Runtime;
use tokio::sync::watch;

const MECHANISM: Mechanism = Mechanism::Sha256;

/// A listener of a broker.
#[derive(Clone)]
pub(crate) struct Route {
    pub(crate) to: SocketAddr,
    /// for SASL_SSL: the TLS, and the user, whose password is [`password`]
    pub(crate) login: Option<(Arc<Connector>, &'static str)>,
}

pub(crate) fn password(user: &str) -> String {
    format!("{user}-secret")
}

/// Listens on `from` for as long as the returned sender lives. A new route closes all connections.
pub(crate) fn open(runtime: &Runtime, from: SocketAddr, route: Route) -> watch::Sender<Route> {
    let (sender, routes) = watch::channel(route);
    let listener = runtime.block_on(TcpListener::bind(from)).unwrap();
    runtime.spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let mut routes = routes.clone();
            tokio::spawn(async move {
                let route = routes.borrow_and_update().clone();
                tokio::select! {
                    _ = carry(client, route) => {}
                    _ = routes.changed() => {}
                }
            });
        }
    });
    sender
}

async fn carry(mut client: TcpStream, route: Route) -> io::Result<()> {
    let socket = TcpStream::connect(route.to).await?;
    socket.set_nodelay(true)?;
    client.set_nodelay(true)?;
    let mut broker = match &route.login {
        None => Stream::Plain(socket),
        Some((tls, user)) => {
            let mut stream = tls.connect("127.0.0.1", socket).await?;
            log_in(&mut stream, user).await?;
            stream
        }
    };
    copy_bidirectional(&mut client, &mut broker).await.map(drop)
}

async fn log_in(stream: &mut Stream, user: &str) -> io::Result<()> {
    let handshake =
        SaslHandshakeRequest { mechanism: MECHANISM.name().into(), ..Default::default() };
    call(stream, &handshake).await?;
    let (client, first) = ScramClient::new(MECHANISM, user, &password(user), false, "nonce");
    let challenge = authenticate(stream, first).await?;
    let (proof, last) = client.prove(&challenge).unwrap();
    proof.check(&authenticate(stream, last).await?).unwrap();
    Ok(())
}

async fn authenticate(stream: &mut Stream, token: Vec<u8>) -> io::Result<Vec<u8>> {
    let request = SaslAuthenticateRequest { auth_bytes: token.into(), ..Default::default() };
    let answer = call(stream, &request).await?;
    match answer.error_code {
        ErrorCode::NONE => Ok(answer.auth_bytes.to_vec()),
        code => Err(io::Error::other(code.to_string())),
    }
}

async fn call<R: Request>(stream: &mut Stream, request: &R) -> io::Result<R::Response> {
    let frame = frame::encode_request(1, 0, Some("tests".into()), request).unwrap();
    let bytes = frame.into_bytes().unwrap_or_default();
    stream.write_all(&bytes).await?;
    stream.flush().await?;
    let mut body = vec![0; stream.read_u32().await? as usize];
    stream.read_exact(&mut body).await?;
    Ok(frame::read_response::<R>(&body.into(), 1).unwrap().1)
}
