//! Logins of servers at each other by SASL with DIGEST-MD5, on the election and quorum ports (Java:
//! `SaslQuorumAuthLearner`, `SaslQuorumAuthServer`).

use std::time::Duration;

use bytes::BytesMut;
use proto::quorum::{AuthPacket, AuthStatus, is_sasl};
use proto::sasl::digest_md5::{DigestClient, DigestServer, Service};
use proto::sasl::nonce;
use service_common::tls::Duplex;
use tokio::time::timeout;

use crate::config::QuorumAuth;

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

/// Logs in at a server that was connected to, if servers do so. The error is the end of a sentence.
pub(super) async fn log_in(
    auth: Option<&QuorumAuth>,
    stream: &mut Duplex,
    limit: Duration,
) -> Result<(), String> {
    let Some(login) = auth.and_then(|auth| auth.login.as_ref()) else {
        return Ok(());
    };
    let exchange = async {
        let mut buffer = BytesMut::new();
        send(stream, AuthStatus::InProgress, b"").await?;
        let challenge = receive(stream, &mut buffer).await?;
        let service = Service::QUORUM;
        let answer = DigestClient { service }.answer(
            &challenge.token,
            &login.user,
            &login.password,
            &random_nonce()?,
        );
        let (proof, response) = answer.map_err(|why| why.to_string())?;
        send(stream, AuthStatus::InProgress, &response).await?;
        let last = receive(stream, &mut buffer).await?;
        if last.status != AuthStatus::Success {
            let user = &login.user;
            return Err(format!("it refuses the user {user} or its password"));
        }
        proof.check(&last.token).map_err(|why| why.to_string())?;
        // What it has sent behind the login.
        stream.unread(&buffer);
        Ok(())
    };
    match timeout(limit, exchange).await {
        Ok(result) => result.map_err(|why| format!("login by SASL: {why}")),
        Err(_) => Err(format!(
            "no answer to the login by SASL in {} ms: it needs quorum.auth.enableSasl=true",
            limit.as_millis()
        )),
    }
}

/// Lets a server log in that has connected. `buffer` has what it has sent, and keeps what comes behind the login. The
/// error is the end of a sentence that begins with its address. The caller limits the time.
pub(super) async fn admit(
    auth: Option<&QuorumAuth>,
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
    match exchange(auth, stream, buffer).await {
        Ok(()) => Ok(()),
        Err(why) => {
            // For whoever is still there.
            let _ = send(stream, AuthStatus::Error, b"").await;
            Err(why)
        }
    }
}

async fn exchange(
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
