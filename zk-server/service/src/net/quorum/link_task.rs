//! The task of one link: reads packets and hands them to the core in batches, writes on when the socket
//! was full, and streams snapshots in both directions.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use proto::quorum::{PacketType, QuorumPacket, is_sasl};
use proto_security::tls::{Duplex, read_buf};
use socket2::SockRef;
use tokio::net::tcp::OwnedReadHalf;
use tokio::sync::mpsc;
use tokio::time::timeout;

use super::link::{Link, Todo};
use super::{QuorumNet, QuorumNetSettings, dial, set_socket_options};
use crate::ids::{ServerId, Zxid};
use crate::image::Image;
use crate::net::Member;
use crate::net::deferred_flush;
use crate::net::peer_tls::Incoming;
use crate::net::pending_handshakes::Place;
use crate::net::pending_handshakes::SASL;
use crate::net::{peer_auth, peer_tls};
use crate::peer::PeerInput;
use crate::peer::io::Port;
use crate::store::snapshot::wire::{self, Receiver};

/// Bytes read by one call.
const READ: usize = 64 << 10;
/// A learner's first packet is short.
const LONGEST_FIRST: usize = 4 << 10;
/// Minimum free space for which a read is worth its system call.
const LEAST_ROOM: usize = 4 << 10;
/// A piece of a snapshot, and how many wait for the socket.
const SNAPSHOT_CHUNK_BYTES: usize = 256 << 10;
const PIECES: usize = 4;

/// Why a link ends: `Ok` when the peer has closed it, else the reason for the peer.
type End = Result<(), String>;

/// A link that this server opens.
pub(super) async fn run_outgoing(
    net: Arc<QuorumNet>,
    link: Arc<Link>,
    server: ServerId,
    port: Port,
) {
    let Some(core) = net.core() else { return };
    let addresses = net.server(server);
    let addresses = addresses.map_or_else(Vec::new, |server| net.addresses(&server, port));
    let host = addresses.first().map_or_else(String::new, |(host, _)| host.clone());
    let settings = &net.settings;
    let connecting = dial::connect(addresses, settings.connect_timeout, settings.tls.clone());
    let connected = tokio::select! {
        connected = connecting => connected,
        () = wait_until_closed(&link) => Err(String::new()),
    };

    let end = match connected {
        Ok(mut stream) => {
            let auth = settings.auth.as_deref();
            let limit = settings.connect_timeout;
            if let Err(why) = peer_auth::log_in(auth, &host, &mut stream, limit).await {
                return finish(&net, &*core, &link, Err(why.to_string()));
            }

            if let Some(voter) = &settings.voter {
                let opened = voter.open_zab(server, &mut stream, limit, || !link.is_ending());
                if let Err(why) = opened.await {
                    return finish(&net, &*core, &link, Err(why));
                }
            }

            let socket = stream.socket();
            let peer = socket.peer_addr().map_or(String::new(), |a| a.to_string());
            set_socket_options(socket, settings.dialled_nodelay, settings.keep_alive);
            let mut buf = BytesMut::new();
            let (read, write) = stream.into_halves(&mut buf);
            link.open(write);
            core.handle_peer_input(PeerInput::Connected { link: link.id });

            let mut task = LinkTask::new(&net, &core, &link, read, peer, true);
            task.buf = buf;
            task.run().await
        }
        Err(why) => Err(why),
    };
    finish(&net, &*core, &link, end);
}

/// Runs a link that a learner has opened. The peer gets the link with its first packet. Until then the connection is
/// unidentified, and has a place among the pending handshakes.
pub(super) async fn run_incoming(
    net: Arc<QuorumNet>,
    stream: Incoming,
    peer: SocketAddr,
    place: Place,
    is_wanted: impl FnOnce() -> bool,
) {
    let Some(core) = net.core() else { return };
    let crowded = net.descriptors.is_crowded(stream.socket());
    let stall_timeout = net.settings.stall_timeout;
    let mut buf = BytesMut::new();
    let received = tokio::select! {
        biased;
        received = first_packet(&net.settings, net.hosts(), stream, &mut buf) => received,
        () = tokio::time::sleep(stall_timeout) => {
            Err(format!("it has not said who it is in {} ms (initLimit)", stall_timeout.as_millis()))
        }
        () = place.wait_for_eviction() => {
            Err("it has not said who it is, and its place is needed".to_owned())
        }
    };

    drop(place);
    let (stream, packet) = match received {
        Ok(Some(first)) => first,
        Ok(None) => return,
        Err(why) => return core.warn_of_non_server(peer, &why),
    };
    if crowded && !net.is_from_member(&packet) {
        return core
            .warn_of_non_server(peer, "it is in no configuration, and file descriptors are short");
    }
    if !is_wanted() {
        return;
    }

    let link = net.add(net.next_accepted());
    let (read, write) = stream.into_halves(&mut buf);
    link.open(write);
    core.handle_peer_input(PeerInput::Accepted { link: link.id, peer });
    core.handle_packets(link.id, &mut std::iter::once(packet));

    let mut talk = LinkTask::new(&net, &core, &link, read, peer.to_string(), false);
    talk.buf = buf;
    let end = match talk.deliver_packets() {
        Ok(()) => talk.run().await,
        end => end,
    };
    finish(&net, &*core, &link, end);
}

/// None when the connection ends without a byte: a check whether the port is open.
async fn first_packet(
    settings: &QuorumNetSettings,
    hosts: Vec<String>,
    stream: Incoming,
    buf: &mut BytesMut,
) -> Result<Option<(Duplex, QuorumPacket)>, String> {
    let secured = peer_tls::secure_incoming(settings.tls.as_deref(), &hosts, stream).await;
    let Some(mut stream) = secured.map_err(|error| error.to_string())? else {
        return Ok(None);
    };

    peer_auth::accept_login(settings.auth.as_deref(), hosts, &mut stream, buf)
        .await
        .map_err(|error| error.to_string())?;

    loop {
        match QuorumPacket::decode(buf, LONGEST_FIRST) {
            Ok(Some(packet)) => return Ok(Some((stream, packet))),
            Ok(None) => {}
            Err(error) => {
                return Err(match buf.get(..4) {
                    Some(b"GET " | b"POST" | b"HEAD") => "it sent an HTTP request".to_owned(),
                    Some([0x16, 3, ..]) => {
                        "it sent a TLS hello: set sslQuorum=true or portUnification=true here, or take sslQuorum=true out there".to_owned()
                    }
                    _ if is_sasl(buf) => SASL.to_owned(),
                    _ => error.to_string(),
                });
            }
        }

        match stream.read_buf(buf).await {
            Ok(0) if buf.is_empty() => return Ok(None),
            Ok(0) => return Err(format!("it ended after {} bytes", buf.len())),
            Ok(_) => {}
            Err(error) => return Err(format!("cannot read: {error}")),
        }
    }
}

async fn wait_until_closed(link: &Link) {
    while !link.is_ending() {
        link.wake.notified().await;
    }
}

/// The peer has closed the link, or is notified that it is gone.
fn finish(net: &QuorumNet, core: &dyn Member, link: &Link, end: End) {
    net.remove_link(link.id);
    if let Some(socket) = link.socket() {
        let begun = Instant::now();
        let _ = SockRef::from(socket.socket().as_ref()).shutdown(std::net::Shutdown::Both);
        core.record_closing(begun.elapsed());
    }

    if let (Err(reason), false) = (end, link.is_closed()) {
        core.handle_peer_input(PeerInput::Gone { link: link.id, reason });
    }
}

struct LinkTask<'a> {
    net: &'a QuorumNet,
    core: &'a Arc<dyn Member>,
    link: &'a Arc<Link>,
    read: OwnedReadHalf,
    peer: String,
    buf: BytesMut,
    /// kept for its capacity
    packets: Vec<QuorumPacket>,
    /// this server is the learner
    learner: bool,
    /// what comes next is a snapshot
    at_snapshot: bool,
}

impl<'a> LinkTask<'a> {
    fn new(
        net: &'a QuorumNet,
        core: &'a Arc<dyn Member>,
        link: &'a Arc<Link>,
        read: OwnedReadHalf,
        peer: String,
        learner: bool,
    ) -> Self {
        Self {
            net,
            core,
            link,
            read,
            peer,
            buf: BytesMut::new(),
            packets: Vec::new(),
            learner,
            at_snapshot: false,
        }
    }

    async fn run(mut self) -> End {
        loop {
            let write = match self.link.next_action() {
                Todo::Close(None) => return Ok(()),
                Todo::Close(Some(why)) => return Err(why),
                Todo::Snapshot(image) => {
                    self.send_snapshot(image).await?;
                    continue;
                }
                Todo::Wait { write } => write,
            };

            if let Some(zxid) = self.link.take_snapshot_request() {
                self.receive_snapshot(zxid).await?;
                if self.link.is_ending() {
                    // What comes next may be the rest of the snapshot.
                    continue;
                }
                self.at_snapshot = false;
                self.deliver_packets()?;
                continue;
            }

            self.make_room();
            tokio::select! {
                biased;
                read = read_more(self.link, &mut self.read, &mut self.buf), if !self.at_snapshot => match read {
                    Ok(0) => return Err("the other side has closed the connection".to_owned()),
                    Ok(_) => self.deliver_packets()?,
                    Err(error) => return Err(format!("cannot read: {error}")),
                },
                () = wait_writable(self.link), if write => self.link.flush_more(),
                () = self.link.wake.notified() => {}
            }
        }
    }

    /// Packets keep the memory that they were read into, and some live long (the last committed
    /// transactions): what is left of it is used up before more is taken.
    fn make_room(&mut self) {
        if self.buf.capacity() - self.buf.len() < LEAST_ROOM {
            self.buf.reserve(READ);
        }
    }

    /// Hands over the packets that are whole. What follows a leader's `Snap` is a snapshot: it is left
    /// where it is until the peer wants it.
    fn deliver_packets(&mut self) -> End {
        let packets = &mut self.packets;
        let result = loop {
            match QuorumPacket::decode(&mut self.buf, self.net.settings.max_packet) {
                Ok(Some(packet)) => {
                    self.at_snapshot = self.learner && packet.kind == PacketType::Snap;
                    packets.push(packet);
                    if self.at_snapshot {
                        break Ok(());
                    }
                }
                Ok(None) => break Ok(()),
                Err(error) => break Err(error),
            }
        };

        if !packets.is_empty() {
            self.core.handle_packets(self.link.id, &mut packets.drain(..));
        } else if !self.buf.is_empty() {
            self.core.handle_peer_input(PeerInput::Receiving { link: self.link.id });
        }

        // The peer logs it when it closes the link.
        result.map_err(|error| error.to_string())
    }

    /// The image goes from a thread that walks the tree through a few pieces to the socket.
    async fn send_snapshot(&mut self, image: Image) -> End {
        let zxid = image.0.zxid();
        let (give, mut pieces) = mpsc::channel::<Bytes>(PIECES);
        let walking = tokio::task::spawn_blocking(move || {
            wire::send(&*image.0, SNAPSHOT_CHUNK_BYTES, |piece| {
                give.blocking_send(piece).map_err(|_| io::Error::from(io::ErrorKind::BrokenPipe))
            })
        });

        let mut sent = 0;
        while let Some(mut piece) = pieces.recv().await {
            sent += piece.len();
            self.write(&mut piece).await?;
            if self.link.is_ending() {
                // No piece may follow one that was not written to its end.
                return Ok(());
            }
        }

        match walking.await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => return Err(error.to_string()),
            Err(error) => return Err(error.to_string()),
        }

        tracing::info!(
            "Sent a snapshot of {sent} bytes as of zxid 0x{:x} to {}",
            zxid.0,
            self.peer
        );
        self.core.handle_peer_input(PeerInput::SnapshotSent { link: self.link.id });
        self.link.flush_more();
        Ok(())
    }

    async fn write(&self, piece: &mut Bytes) -> End {
        let Some(socket) = self.link.socket() else {
            return Err("not connected".to_owned());
        };

        while !piece.is_empty() {
            match socket.try_write(piece) {
                Ok(n) => drop(piece.split_to(n)),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    tokio::select! {
                        ready = timeout(self.net.settings.stall_timeout, socket.writable()) => {
                            if ready.is_err() {
                                return Err(stalled_message(self.net.settings.stall_timeout));
                            }
                        }
                        () = wait_until_closed(self.link) => return Ok(()),
                    }
                }
                Err(error) => return Err(format!("cannot write: {error}")),
            }
        }
        Ok(())
    }

    async fn receive_snapshot(&mut self, zxid: Zxid) -> End {
        let settings = &self.net.settings;
        let mut receiver = Receiver::new(&settings.database, settings.max_packet);
        loop {
            // A million znodes are built here: other tasks of this thread go elsewhere meanwhile.
            let buf = &mut self.buf;
            let whole = deferred_flush::flush_and_block(|| receiver.consume(buf));
            match whole {
                Ok(true) => break,
                Ok(false) => {}
                Err(error) => {
                    tracing::error!("The snapshot from {} is refused: {error}", self.peer);
                    return Err(error.to_string());
                }
            }

            self.buf.reserve(SNAPSHOT_CHUNK_BYTES);
            let read = tokio::select! {
                read = timeout(
                    settings.stall_timeout,
                    read_more(self.link, &mut self.read, &mut self.buf),
                ) => read,
                () = wait_until_closed(self.link) => return Ok(()),
            };

            match read {
                Err(_) => return Err(stalled_message(settings.stall_timeout)),
                Ok(Ok(0)) => {
                    return Err("the other side has closed the connection within a snapshot".into());
                }
                Ok(Ok(_)) => {}
                Ok(Err(error)) => return Err(format!("cannot read: {error}")),
            }
        }

        let (nodes, bytes) = receiver.progress();
        tracing::info!(
            "Got a snapshot of {bytes} bytes with {nodes} znodes as of zxid 0x{:x} from {}",
            zxid.0,
            self.peer
        );

        let database =
            deferred_flush::flush_and_block(|| receiver.finish(zxid, &self.net.settings.database));
        self.core.handle_peer_input(PeerInput::Snapshot { link: self.link.id, database });
        Ok(())
    }
}

async fn read_more(link: &Link, read: &mut OwnedReadHalf, buf: &mut BytesMut) -> io::Result<usize> {
    match link.socket() {
        Some(write) => read_buf(read, write, buf).await,
        None => std::future::pending().await,
    }
}

async fn wait_writable(link: &Link) {
    match link.socket() {
        Some(socket) => drop(socket.writable().await),
        None => std::future::pending().await,
    }
}

fn stalled_message(limit: Duration) -> String {
    format!("the snapshot stood still for {} ms (initLimit)", limit.as_millis())
}
