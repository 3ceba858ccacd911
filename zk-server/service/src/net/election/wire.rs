//! A connection of the election port that is kept: the newest message goes out, notifications come in
//! (Java: `SendWorker`, `RecvWorker`).

use std::io;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use proto::quorum::{Notification, is_sasl};
use proto_runtime::sync::Mutex;
use proto_security::tls::{self, Duplex};
use tokio::net::tcp::OwnedReadHalf;
use tokio::sync::Notify;

use super::dial::set_user_timeout;
use super::{ElectionNet, FromServer};
use crate::election::links::Wire;
use crate::ids::ServerId;
use crate::net::pending_handshakes::SASL;
use crate::peer::io::PROBE_TIMEOUT_MS;

/// The system counts from the first time that it sends something again, which is up to 400 ms later.
const UNACKNOWLEDGED: Duration = Duration::from_millis(PROBE_TIMEOUT_MS - 400);

/// Decision on a connection, for its task.
#[derive(Debug, Default)]
pub(super) struct Slot {
    server: OnceLock<ServerId>,
    newest: Mutex<Option<Bytes>>,
    ring: Notify,
    closed: AtomicBool,
    /// the other machine has to acknowledge what is sent from here on within [`PROBE_TIMEOUT_MS`]
    expects_answer: AtomicBool,
}

/// Why a connection has ended.
#[derive(Debug)]
pub(super) struct End {
    pub why: String,
    /// the other machine has acknowledged nothing for a while, or its network says that it is not there
    pub is_unanswered: bool,
}

impl From<String> for End {
    fn from(why: String) -> Self {
        Self { why, is_unanswered: false }
    }
}

impl From<io::Error> for End {
    fn from(error: io::Error) -> Self {
        use io::ErrorKind::{HostUnreachable, NetworkUnreachable, TimedOut};
        let kinds = [HostUnreachable, NetworkUnreachable, TimedOut];
        Self { why: error.to_string(), is_unanswered: kinds.contains(&error.kind()) }
    }
}

impl Slot {
    pub(super) fn write(&self, message: Bytes) {
        *self.newest.lock() = Some(message);
        self.ring.notify_one();
    }

    pub(super) fn close(&self) {
        self.closed.store(true, Ordering::Release);
        self.ring.notify_one();
    }

    pub(super) fn expect_answer(&self) {
        self.expects_answer.store(true, Ordering::Release);
    }

    pub(super) fn set_server(&self, server: ServerId) {
        let _ = self.server.set(server);
    }

    /// Server at the other end; `None` while the connection is not accepted.
    pub(super) fn server(&self) -> Option<ServerId> {
        self.server.get().copied()
    }

    fn take_message(&self) -> Option<Bytes> {
        let mut newest = self.newest.lock();
        newest.take()
    }
}

/// Returns why it ended.
pub(super) async fn run(
    net: &Arc<ElectionNet>,
    server: ServerId,
    wire: Wire,
    slot: &Slot,
    stream: Duplex,
    mut read: BytesMut,
) -> End {
    let remote = stream.socket().peer_addr();
    let remote = remote.map_or(IpAddr::from([0; 4]), |at| at.ip().to_canonical());
    let (mut reader, writer) = stream.into_halves(&mut read);
    tokio::select! {
        end = receive(net, server, wire, remote, &mut reader, &writer, read) => end,
        end = send(slot, &writer) => match end {
            Ok(()) => "closed by this server".to_owned().into(),
            Err(error) => error.into(),
        },
    }
}

async fn send(slot: &Slot, writer: &tls::Wire) -> io::Result<()> {
    loop {
        while let Some(message) = slot.take_message() {
            if slot.expects_answer.swap(false, Ordering::AcqRel) {
                set_user_timeout(writer.socket().as_ref(), UNACKNOWLEDGED);
            }
            tls::write_all(writer, &message).await?;
        }
        if slot.closed.load(Ordering::Acquire) {
            return Ok(());
        }
        slot.ring.notified().await;
    }
}

async fn receive(
    net: &Arc<ElectionNet>,
    server: ServerId,
    wire: Wire,
    remote: IpAddr,
    reader: &mut OwnedReadHalf,
    writer: &tls::Wire,
    mut read: BytesMut,
) -> End {
    loop {
        loop {
            match next_message(&mut read) {
                Ok(Some(message)) => on_message(net, server, wire, remote, &message),
                Ok(None) => break,
                Err(length) => {
                    let why = if is_sasl(&read) {
                        format!("server {server}: {SASL}")
                    } else {
                        format!(
                            "a message of {length} bytes from server {server}: 1 to {} are read",
                            Notification::MAX_MESSAGE_BYTES
                        )
                    };
                    let line = format!("Closing the connection of {remote} on the election port");
                    net.warn_of(remote, &line, &why);
                    return why.into();
                }
            }
        }

        match tls::read_buf(reader, writer, &mut read).await {
            Ok(0) => return "closed by the other server".to_owned().into(),
            Ok(_) => {}
            Err(error) => return error.into(),
        }
    }
}

fn on_message(net: &Arc<ElectionNet>, from: ServerId, wire: Wire, remote: IpAddr, message: &Bytes) {
    match Notification::decode(message) {
        Ok(notification) => {
            net.update_and_forward(|links, now, out| links.on_received(from, wire, now, out));
            net.forward_event(FromServer::Notification { from, notification });
        }
        // as Java does: the next one may be all right
        Err(error) => {
            let length = message.len();
            let line = format!(
                "Skipping the processing of a partial / malformed response message sent by sid={from} at {remote} (message length: {length})"
            );
            net.warn_of(remote, &line, &error.to_string());
        }
    }
}

/// A message behind its length; the length alone when it is out of range.
fn next_message(read: &mut BytesMut) -> Result<Option<Bytes>, i32> {
    let Some(head) = read.first_chunk::<4>() else {
        return Ok(None);
    };

    let length = i32::from_be_bytes(*head);
    let size = usize::try_from(length).map_err(|_| length)?;
    if size == 0 || size > Notification::MAX_MESSAGE_BYTES {
        return Err(length);
    }
    if read.len() < 4 + size {
        return Ok(None);
    }

    read.advance(4);
    Ok(Some(read.split_to(size).freeze()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_come_off_by_their_length() {
        let mut read = BytesMut::from(&[0, 0, 0, 2, 7, 8, 0, 0, 0, 1][..]);
        assert_eq!(next_message(&mut read), Ok(Some(vec![7, 8].into())));
        assert_eq!(next_message(&mut read), Ok(None));
        for bad in [0, -1, 512 * 1024 + 1] {
            let mut read = BytesMut::from(&i32::to_be_bytes(bad)[..]);
            assert_eq!(next_message(&mut read), Err(bad));
        }
    }
}
