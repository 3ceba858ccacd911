//! Logins of servers at each other by SASL with DIGEST-MD5 or Kerberos, on the election and quorum ports (Java:
//! `SaslQuorumAuthLearner`, `SaslQuorumAuthServer`).

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use proto::quorum::{AuthPacket, AuthStatus, is_sasl};
use proto::sasl::digest_md5::{DigestClient, DigestServer, Service};
use proto::sasl::nonce;
use proto::zk::client::{Exchange, Login};
use proto_security::kerberos::{
    self, Account, Client, ClientExchange, Principal, ServerExchange, ServerStep,
};
use proto_security::tls::Duplex;
use tokio::time::timeout;

use crate::config::{PeerLogin, QuorumAuth};
use crate::quorum::View;

/// A server that logs in has begun by then.
const SILENCE: Duration = Duration::from_secs(2);

fn random_nonce() -> Result<String, String> {
    let mut random = [0; 24];
    getrandom::fill(&mut random).map_err(|error| format!("no random bytes: {error}"))?;
    Ok(nonce(&random))
}

async fn send(stream: &Duplex, status: AuthStatus, token: &[u8]) -> Result<(), String> {
    let packet = AuthPacket::encode(status, token);
    let sent = stream.write_all(&packet).await;
    sent.map_err(|error| format!("cannot write: {error}"))
}

async fn receive(stream: &mut Duplex, buffer: &mut BytesMut) -> Result<AuthPacket, String> {
    loop {
        if let Some(packet) = AuthPacket::decode(buffer)? {
            return Ok(packet);
        }
        match stream.read_buf(buffer).await {
            Ok(0) => return Err("it closed the connection during the login".to_owned()),
            Ok(_) => {}
            Err(error) => return Err(format!("cannot read: {error}")),
        }
    }
}

/// Logs in at a server that was connected to, if servers do so. `host` is from its line in the configuration. The error
/// is the end of a sentence.
pub(super) async fn log_in(
    auth: Option<&QuorumAuth>,
    host: &str,
    stream: &mut Duplex,
    limit: Duration,
) -> Result<(), String> {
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
                service.address = address.filter(|_| auth.canonicalizes_hosts);
            }
            match timeout(limit, ClientExchange::begin(account.clone(), service)).await {
                Ok(Ok(exchange)) => {
                    timeout(limit, send_ticket(exchange, stream, &mut buffer)).await
                }
                Ok(Err(error)) => Ok(Err(error.why)),
                Err(_) => Ok(Err(format!(
                    "no ticket from a KDC in {} ms",
                    limit.as_millis()
                ))),
            }
        }
    };
    match result {
        Ok(Ok(())) => {
            // The server can send more directly after the login.
            stream.unread(&buffer);
            Ok(())
        }
        Ok(Err(why)) => Err(format!("login by SASL: {why}")),
        Err(_) => Err(format!(
            "no answer to the login by SASL in {} ms: it needs quorum.auth.enableSasl=true",
            limit.as_millis()
        )),
    }
}

async fn send_password(
    login: &Login,
    stream: &mut Duplex,
    buffer: &mut BytesMut,
) -> Result<(), String> {
    send(stream, AuthStatus::InProgress, b"").await?;
    let challenge = receive(stream, buffer).await?;
    let (service, Login { user, password }) = (Service::QUORUM, login);
    if challenge.status == AuthStatus::Error {
        return Err("it refuses DIGEST-MD5: its log has the reason".to_owned());
    }
    let answer = DigestClient { service }.answer_challenge(
        &challenge.token,
        user,
        password,
        &random_nonce()?,
    );
    let (proof, response) = answer.map_err(|why| why.to_string())?;
    send(stream, AuthStatus::InProgress, &response).await?;
    let last = receive(stream, buffer).await?;
    if last.status != AuthStatus::Success {
        return Err(format!("it refuses the user {user} or its password"));
    }
    proof.check(&last.token).map_err(|why| why.to_string())
}

async fn send_ticket(
    mut exchange: ClientExchange,
    stream: &mut Duplex,
    buffer: &mut BytesMut,
) -> Result<(), String> {
    let mut challenge = Bytes::new();
    while let Some(token) = exchange.respond(&challenge)? {
        send(stream, AuthStatus::InProgress, &token).await?;
        let answer = receive(stream, buffer).await?;
        match (answer.status, exchange.is_complete()) {
            (AuthStatus::InProgress, false) | (AuthStatus::Success, true) => {
                challenge = answer.token
            }
            _ => return Err(exchange.refusal()),
        }
    }
    Ok(())
}

/// Lets a server log in that has connected. `buffer` has what it has sent, and keeps what comes behind the login. The
/// error is the end of a sentence that begins with its address. The caller limits the time. A Kerberos principal must
/// have one of `hosts`.
pub(super) async fn accept_login(
    auth: Option<&QuorumAuth>,
    hosts: Vec<String>,
    stream: &mut Duplex,
    buffer: &mut BytesMut,
) -> Result<(), String> {
    let Some(auth) = auth else {
        return Ok(());
    };
    while buffer.len() < 8 {
        match timeout(SILENCE, stream.read_buf(buffer)).await {
            Ok(Ok(0)) | Err(_) => break,
            Ok(Ok(_)) => {}
            Ok(Err(error)) => return Err(format!("cannot read: {error}")),
        }
    }
    if !is_sasl(buffer) {
        return match auth.is_required {
            true => Err(
                "it does not log in: set quorum.auth.learnerRequireSasl=true on that server"
                    .to_owned(),
            ),
            false => Ok(()),
        };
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
) -> Result<(), String> {
    let ticket = receive(stream, buffer).await?.token.to_vec();
    let mut step = ServerExchange::begin(account.clone(), ticket).await;
    let client = loop {
        match step.map_err(|error| error.why)? {
            ServerStep::Challenge(exchange, token) => {
                send(stream, AuthStatus::InProgress, &token).await?;
                step = exchange.step(&receive(stream, buffer).await?.token);
            }
            ServerStep::Complete(client) => break client,
        }
    };
    let failed = |why| format!("it cannot log in as {:?}: {why}", client.principal);
    if !client.authzid.is_empty() && client.authzid != client.principal {
        return Err(failed("it wants the rights of another user"));
    }
    if !has_host(&client, hosts, auth.canonicalizes_hosts).await {
        return Err(failed("no server.N line has the host of this principal"));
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
) -> Result<(), String> {
    receive(stream, buffer).await?;
    let (server, challenge) = DigestServer::new(Service::QUORUM, &random_nonce()?);
    send(stream, AuthStatus::InProgress, &challenge).await?;
    let response = receive(stream, buffer).await?;
    let login = server
        .read(&response.token)
        .map_err(|why| why.to_string())?;
    let user = login.user().to_owned();
    let failed = |why: &dyn std::fmt::Display| {
        let user: String = user.chars().take(100).collect();
        format!("it cannot log in as {user:?}: {why}")
    };
    if login.authzid() != user {
        return Err(failed(&"it wants the rights of another user"));
    }
    let password = auth.users.get(&user).map(String::as_str);
    let last = login.check(password).map_err(|why| failed(&why))?;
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
            assert_eq!(
                has_host(&client, vec!["pi1".to_owned()], false).await,
                is_member
            );
        }
    }
}
