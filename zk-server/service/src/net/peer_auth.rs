//! Logins of servers at each other by SASL with DIGEST-MD5 or Kerberos, on the election and quorum ports (Java:
//! `SaslQuorumAuthLearner`, `SaslQuorumAuthServer`).

use std::io;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use proto::quorum::{AuthPacket, AuthPacketError, AuthStatus, is_sasl};
use proto::sasl::digest_md5::{DigestClient, DigestServer, Service};
use proto::sasl::{SaslError, nonce};
use proto::zk::client::Login;
use proto_security::kerberos::{
    self, Account, Client, ClientExchange, KerberosError, Principal, ServerExchange, ServerStep,
};
use proto_security::tls::Duplex;
use tokio::time::timeout;

use crate::config::{PeerLogin, QuorumAuth};
use crate::quorum::View;

/// A server that logs in has begun by then.
const SILENCE: Duration = Duration::from_secs(2);

/// Characters of a claimed user that the log shows.
const MAX_SHOWN_CHARS: usize = 100;

/// Failure of a login, on either side. Each text continues a sentence that begins with the peer.
#[derive(Debug, thiserror::Error)]
pub(super) enum PeerLoginError {
    #[error("no random bytes: {0}")]
    NoRandomness(getrandom::Error),
    #[error("cannot write: {0}")]
    Write(io::Error),
    #[error("cannot read: {0}")]
    Read(io::Error),
    #[error("it closed the connection during the login")]
    Closed,
    #[error(transparent)]
    Packet(#[from] AuthPacketError),
    #[error(transparent)]
    Digest(#[from] SaslError),
    #[error(transparent)]
    Kerberos(#[from] KerberosError),
    #[error("no ticket from a KDC in {} ms", .0.as_millis())]
    NoTicket(Duration),
    #[error("it refuses DIGEST-MD5: its log has the reason")]
    RefusesDigest,
    #[error("it refuses the user {user} or its password")]
    RefusesPassword { user: String },
    #[error("it does not log in: set quorum.auth.learnerRequireSasl=true on that server")]
    NoLogin,
    #[error("it cannot log in as {user:?}: it wants the rights of another user")]
    OtherAuthzid { user: String },
    #[error("it cannot log in as {principal:?}: no server.N line has the host of this principal")]
    NotMember { principal: String },
    #[error("it cannot log in as {user:?}: {error}")]
    WrongPassword { user: String, error: SaslError },
}

/// Failure of this server's login at another one.
#[derive(Debug, thiserror::Error)]
pub(super) enum OwnLoginError {
    #[error("login by SASL: {0}")]
    Failed(PeerLoginError),
    #[error("no answer to the login by SASL in {} ms: it needs quorum.auth.enableSasl=true", .0.as_millis())]
    Timeout(Duration),
}

fn random_nonce() -> Result<String, PeerLoginError> {
    let mut random = [0; 24];
    getrandom::fill(&mut random).map_err(PeerLoginError::NoRandomness)?;
    Ok(nonce(&random))
}

async fn send(stream: &Duplex, status: AuthStatus, token: &[u8]) -> Result<(), PeerLoginError> {
    let packet = AuthPacket::encode(status, token);
    let sent = stream.write_all(&packet).await;
    sent.map_err(PeerLoginError::Write)
}

async fn receive(stream: &mut Duplex, buffer: &mut BytesMut) -> Result<AuthPacket, PeerLoginError> {
    loop {
        if let Some(packet) = AuthPacket::decode(buffer)? {
            return Ok(packet);
        }
        match stream.read_buf(buffer).await {
            Ok(0) => return Err(PeerLoginError::Closed),
            Ok(_) => {}
            Err(error) => return Err(PeerLoginError::Read(error)),
        }
    }
}

/// Logs in at a server that was connected to, if servers do so. `host` is from its line in the configuration.
pub(super) async fn log_in(
    auth: Option<&QuorumAuth>,
    host: &str,
    stream: &mut Duplex,
    limit: Duration,
) -> Result<(), OwnLoginError> {
    let Some((auth, login)) = auth.and_then(|auth| Some((auth, auth.login.as_ref()?))) else {
        return Ok(());
    };

    let mut buffer = BytesMut::new();
    let result = match login {
        PeerLogin::Password(login) => {
            timeout(limit, send_password(login, stream, &mut buffer)).await
        }
        PeerLogin::Kerberos { account, service } => {
            let mut service = service.clone();
            if service.host.as_deref() == Some("_HOST") {
                let address = stream.socket().peer_addr().ok().map(|at| at.ip());
                service.host = Some(host.to_owned());
                service.address = if auth.canonicalizes_hosts { address } else { None };
            }

            match timeout(limit, ClientExchange::begin(account.clone(), service)).await {
                Ok(Ok(exchange)) => {
                    timeout(limit, send_ticket(exchange, stream, &mut buffer)).await
                }
                Ok(Err(error)) => Ok(Err(error.into())),
                Err(_) => Ok(Err(PeerLoginError::NoTicket(limit))),
            }
        }
    };

    match result {
        Ok(Ok(())) => {
            // The server can send more directly after the login.
            stream.unread(&buffer);
            Ok(())
        }
        Ok(Err(why)) => Err(OwnLoginError::Failed(why)),
        Err(_) => Err(OwnLoginError::Timeout(limit)),
    }
}

async fn send_password(
    login: &Login,
    stream: &mut Duplex,
    buffer: &mut BytesMut,
) -> Result<(), PeerLoginError> {
    send(stream, AuthStatus::InProgress, b"").await?;
    let challenge = receive(stream, buffer).await?;
    let service = Service::QUORUM;
    let Login { user, password } = login;
    if challenge.status == AuthStatus::Error {
        return Err(PeerLoginError::RefusesDigest);
    }

    let answer = DigestClient { service }.answer_challenge(
        &challenge.token,
        user,
        password,
        &random_nonce()?,
    );
    let (proof, response) = answer?;
    send(stream, AuthStatus::InProgress, &response).await?;

    let last = receive(stream, buffer).await?;
    if last.status != AuthStatus::Success {
        return Err(PeerLoginError::RefusesPassword { user: user.clone() });
    }
    Ok(proof.check(&last.token)?)
}

async fn send_ticket(
    mut exchange: ClientExchange,
    stream: &mut Duplex,
    buffer: &mut BytesMut,
) -> Result<(), PeerLoginError> {
    let mut challenge = Bytes::new();
    while let Some(token) = exchange.step(&challenge)? {
        send(stream, AuthStatus::InProgress, &token).await?;
        let answer = receive(stream, buffer).await?;
        match (answer.status, exchange.is_complete()) {
            (AuthStatus::InProgress, false) | (AuthStatus::Success, true) => {
                challenge = answer.token
            }
            _ => return Err(exchange.refusal_error().into()),
        }
    }
    Ok(())
}

/// Lets a server log in that has connected. `buffer` has what it has sent, and keeps what comes behind the login. The
/// caller limits the time. A Kerberos principal must have one of `hosts`.
pub(super) async fn accept_login(
    auth: Option<&QuorumAuth>,
    hosts: Vec<String>,
    stream: &mut Duplex,
    buffer: &mut BytesMut,
) -> Result<(), PeerLoginError> {
    let Some(auth) = auth else {
        return Ok(());
    };

    while buffer.len() < 8 {
        match timeout(SILENCE, stream.read_buf(buffer)).await {
            Ok(Ok(0)) | Err(_) => break,
            Ok(Ok(_)) => {}
            Ok(Err(error)) => return Err(PeerLoginError::Read(error)),
        }
    }

    if !is_sasl(buffer) {
        return if auth.is_required { Err(PeerLoginError::NoLogin) } else { Ok(()) };
    }

    let admitted = match &auth.kerberos {
        Some(account) => check_ticket(auth, account, hosts, stream, buffer).await,
        None => check_password(auth, stream, buffer).await,
    };
    match admitted {
        Ok(()) => Ok(()),
        Err(why) => {
            // The peer may still be connected, so the error is sent to it.
            let _ = send(stream, AuthStatus::Error, b"").await;
            Err(why)
        }
    }
}

async fn check_ticket(
    auth: &QuorumAuth,
    account: &Account,
    hosts: Vec<String>,
    stream: &mut Duplex,
    buffer: &mut BytesMut,
) -> Result<(), PeerLoginError> {
    let ticket = receive(stream, buffer).await?.token.to_vec();
    let mut step = ServerExchange::begin(account.clone(), ticket).await;
    let client = loop {
        match step? {
            ServerStep::Challenge(exchange, token) => {
                send(stream, AuthStatus::InProgress, &token).await?;
                step = exchange.step(&receive(stream, buffer).await?.token);
            }
            ServerStep::Complete(client) => break client,
        }
    };

    if !client.authzid.is_empty() && client.authzid != client.principal {
        return Err(PeerLoginError::OtherAuthzid { user: client.principal });
    }
    if !has_host(&client, hosts, auth.canonicalizes_hosts).await {
        return Err(PeerLoginError::NotMember { principal: client.principal });
    }
    send(stream, AuthStatus::Success, b"").await
}

async fn has_host(client: &Client, hosts: Vec<String>, canonicalizes: bool) -> bool {
    let Some(own) = Principal::parse(&client.principal).and_then(|principal| principal.host) else {
        return false;
    };

    let own = own.to_owned();
    let is_own = move |host: &String| host.eq_ignore_ascii_case(&own);
    if !canonicalizes {
        return hosts.iter().any(is_own);
    }

    let found = tokio::task::spawn_blocking(move || {
        let canonical = |host: String| kerberos::canonical_name(&host).unwrap_or(host);
        hosts.into_iter().map(canonical).any(|host| is_own(&host))
    });
    found.await.unwrap_or(false)
}

/// The hosts of all servers, also of those that a reconfiguration proposes.
pub(super) fn hosts_of(active: &View, proposed: Option<&View>) -> Vec<String> {
    let views = [active].into_iter().chain(proposed);
    let servers = views.flat_map(|view| &view.config().servers);
    let addresses = servers.flat_map(|server| &server.addresses);
    addresses.map(|(host, ..)| host.clone()).collect()
}

async fn check_password(
    auth: &QuorumAuth,
    stream: &mut Duplex,
    buffer: &mut BytesMut,
) -> Result<(), PeerLoginError> {
    receive(stream, buffer).await?;
    let (server, challenge) = DigestServer::new(Service::QUORUM, &random_nonce()?);
    send(stream, AuthStatus::InProgress, &challenge).await?;
    let response = receive(stream, buffer).await?;
    let login = server.read(&response.token)?;
    let user = login.user().to_owned();
    let shown = || user.chars().take(MAX_SHOWN_CHARS).collect();
    if login.authzid() != user {
        return Err(PeerLoginError::OtherAuthzid { user: shown() });
    }

    let password = auth.users.get(&user).map(String::as_str);
    let last = login
        .check(password)
        .map_err(|error| PeerLoginError::WrongPassword { user: shown(), error })?;
    send(stream, AuthStatus::Success, &last).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn principal_without_a_host_is_no_member() {
        for (principal, is_member) in [("zk/pi1@LAB", true), ("eve@LAB", false), ("pi1@LAB", false)]
        {
            let client = Client {
                principal: principal.to_owned(),
                authzid: String::new(),
                default_realm: "LAB".to_owned(),
            };
            assert_eq!(has_host(&client, vec!["pi1".to_owned()], false).await, is_member);
        }
    }
}
