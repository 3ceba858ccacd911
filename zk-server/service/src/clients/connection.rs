//! The task of one connection: reads, cuts frames, hands them to the core, and resumes writing after the socket was full.
//! All other writes are made by the thread that queued the bytes.

use std::cell::RefCell;
use std::future::{Future, poll_fn};
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use proto_security::tls::{Accepted, Duplex, Received, Wire};
use tokio::io::{AsyncRead, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use tokio::net::tcp::OwnedReadHalf;
use tokio::time::timeout;

use super::Clients;
use super::frames::{FrameBuffer, LenError};
use super::sniff::{SniffedProtocol, detect_protocol};
use crate::net::outbox::Conn;
use crate::net::voter::port::{KAFKA_REQUEST, TLS_HELLO};

/// Bytes read by one call.
const READ: usize = 64 << 10;
/// First bytes of a connection, by which its kind is known.
const SNIFFED_BYTES: usize = 8;
/// A ping with its length. It never waits for a turn.
const PING_BYTES: usize = 12;
/// Time after which a connection whose client reads no replies is closed, if its session is over (Java closes it at once) or
/// memory is short.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

thread_local! {
    /// Idle connections hold no buffer: all of a thread read into this one.
    static SCRATCH: RefCell<Vec<u8>> = RefCell::new(vec![0; READ]);
}

/// Serves an admitted connection to its end. `tls`: what came of its handshake, where it has TLS.
pub(super) fn serve(
    stream: TcpStream,
    tls: Option<Box<Accepted>>,
    peer: SocketAddr,
    clients: &Arc<Clients>,
) -> impl Future<Output = ()> {
    let (read, write) = stream.into_split();
    let mut buffer = FrameBuffer::default();
    let (write, subject) = match tls {
        None => (Wire::Plain(write), None),
        Some(tls) => {
            buffer.buffer_bytes(&tls.first_bytes);
            (Wire::tls(write, tls.records), tls.subject.map(Box::new))
        }
    };
    serve_connected(clients.core.connect(write, peer), read, buffer, subject, clients)
}

/// Serves a client of a voter's port to its end.
pub(super) async fn serve_duplex(stream: Duplex, peer: SocketAddr, clients: &Arc<Clients>) {
    let mut first_bytes = BytesMut::new();
    let (read, write) = stream.into_halves(&mut first_bytes);
    let mut buffer = FrameBuffer::default();
    buffer.buffer_bytes(&first_bytes);
    drop(first_bytes);
    serve_connected(clients.core.connect(write, peer), read, buffer, None, clients).await;
}

#[allow(clippy::manual_async_fn, reason = "an async fn keeps a second copy of its arguments")]
#[allow(clippy::box_collection, reason = "few connections have a subject")]
fn serve_connected(
    conn: Arc<Conn>,
    mut read: OwnedReadHalf,
    mut buffer: FrameBuffer,
    subject: Option<Box<String>>,
    clients: &Arc<Clients>,
) -> impl Future<Output = ()> {
    async move {
        let limit = Duration::from_millis(clients.limits.sessionless_timeout_ms);

        // What a connection needs at its beginning and at its end only is not kept all its life.
        let own = &conn;
        let half = &mut read;
        let rest = &mut buffer;
        let begin = Box::pin(timeout(limit, async move {
            let frames = read_first_frame(own, half, rest, clients).await?;
            match subject {
                None => clients.core.handle_frames(own.id, frames),
                Some(subject) => clients.core.handle_certified_frames(own.id, *subject, frames),
            }
            Some(())
        }));

        match begin.await {
            Ok(Some(())) => serve_frames(&conn, &mut read, &mut buffer, clients).await,
            Ok(None) => {}
            Err(_) => {
                clients.ports.counters.sessionless_expired.add(1);
                tracing::debug!("{} did not begin a session in time", conn.peer);
            }
        }
        clients.core.disconnect(conn.id);
    }
}

/// A connection over the limits: only a four-letter word is answered.
pub(super) async fn reply_to_refused(
    mut stream: TcpStream,
    peer: SocketAddr,
    clients: &Arc<Clients>,
) {
    let exchange = async {
        let mut head = [0; 4];
        tokio::io::AsyncReadExt::read_exact(&mut stream, &mut head).await?;
        if let Some(SniffedProtocol::Word(word)) = detect_protocol(&head) {
            let answer = crate::admin::four_letter::answer(word, &[], peer, &clients.admin).await;
            stream.write_all(answer.as_bytes()).await?;
            stream.shutdown().await?;
        }
        io::Result::Ok(())
    };
    let _ = timeout(Duration::from_secs(1), exchange).await;
}

/// Reads until the first frame is whole. `None`: there is nothing to serve.
async fn read_first_frame(
    conn: &Arc<Conn>,
    read: &mut OwnedReadHalf,
    buffer: &mut FrameBuffer,
    clients: &Arc<Clients>,
) -> Option<Bytes> {
    let mut known = false;
    // What came with the handshake.
    let mut pending = buffer.has_partial_frame();
    loop {
        let mut first_bytes = |bytes: &[u8]| buffer.buffer_bytes(bytes);
        if !std::mem::take(&mut pending)
            && !read_some(conn, read, &mut first_bytes).await.unwrap_or(false)
        {
            clients.ports.counters.dropped.add(1);
            return None;
        }

        if !known {
            match detect_protocol(buffer.partial_frame()) {
                None => continue,
                Some(SniffedProtocol::Frames) => {
                    known = buffer.partial_frame().len() >= SNIFFED_BYTES
                }
                Some(visitor) => {
                    answer_non_client(visitor, conn, read, buffer, clients).await;
                    return None;
                }
            }
        }

        let (frames, error) = buffer.split_frames(clients.limits.jute_max_buffer);
        if let Some(error) = error {
            report_len_error(conn, error, clients);
            return None;
        }

        let has_room = conn.track_partial_frame(buffer.partial_frame().len());
        if frames.is_some() || !has_room {
            return frames;
        }
    }
}

/// Answers a peer that is not a client, if there is an answer, and closes the connection.
async fn answer_non_client(
    visitor: SniffedProtocol,
    conn: &Arc<Conn>,
    read: &mut OwnedReadHalf,
    buffer: &mut FrameBuffer,
    clients: &Arc<Clients>,
) {
    let answer: Bytes = match visitor {
        SniffedProtocol::Word(word) => {
            // stmk takes eight bytes more.
            while word == "stmk" && buffer.partial_frame().len() < 12 {
                let mut more = |bytes: &[u8]| buffer.buffer_bytes(bytes);
                if !read_some(conn, read, &mut more).await.unwrap_or(false) {
                    return;
                }
            }
            let arguments = buffer.partial_frame().get(4..).unwrap_or_default();
            let text =
                crate::admin::four_letter::answer(word, arguments, conn.peer, &clients.admin).await;
            text.into()
        }
        SniffedProtocol::Http => {
            clients.wrong_port.warn_of_http(conn.peer, clients.admin.port);
            let text = "This is the port of ZooKeeper's clients; it does not speak HTTP.\n";
            let length = text.len();
            format!(
                "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nContent-Length: {length}\r\n\
                 Connection: close\r\n\r\n{text}"
            )
            .into()
        }
        SniffedProtocol::Tls => {
            match &clients.voter {
                Some(voter) => voter.warn_of_peer(conn.peer, TLS_HELLO),
                None => clients.wrong_port.warn_of_tls(conn.peer),
            }
            // A fatal alert, handshake_failure.
            Bytes::from_static(&[0x15, 0x03, 0x01, 0, 2, 2, 40])
        }
        SniffedProtocol::Kafka => {
            match &clients.voter {
                Some(voter) => voter.warn_of_peer(conn.peer, KAFKA_REQUEST),
                None => clients.wrong_port.warn_of_kafka(conn.peer),
            }
            Bytes::new()
        }
        SniffedProtocol::TelnetClose | SniffedProtocol::Frames => Bytes::new(),
    };

    conn.queue_bytes(answer);
    conn.close_when_sent();
    conn.flush();
    write_rest(conn).await;

    // The next request must not list a connection that has ended.
    clients.core.disconnect(conn.id);
    finish(conn, read).await;
}

/// Writes what was queued before the connection was closed, as long as the other side takes some of it.
async fn write_rest(conn: &Conn) {
    while !conn.pending_io().close {
        let writable = timeout(FLUSH_TIMEOUT, conn.write.writable());
        tokio::select! {
            () = conn.wake.notified() => {}
            in_time = writable, if conn.pending_io().write => match in_time {
                Ok(_) => conn.flush_more(),
                Err(_) => return conn.abort(),
            },
        }
    }
}

/// Ends the stream in both directions without a reset that could overtake the answer.
async fn finish(conn: &Arc<Conn>, read: &mut OwnedReadHalf) {
    conn.write.shut_down();
    let drained = async {
        let mut left = 1 << 20;
        let mut drop_bytes = |bytes: &[u8]| left -= bytes.len().min(left);
        while read_some(conn, read, &mut drop_bytes).await.unwrap_or(false) {}
    };
    let _ = timeout(Duration::from_millis(200), drained).await;
}

/// Serves a client's connection after its first frame.
async fn serve_frames(
    conn: &Arc<Conn>,
    read: &mut OwnedReadHalf,
    buffer: &mut FrameBuffer,
    clients: &Arc<Clients>,
) {
    // What came with the first frame.
    let mut pending = buffer.has_partial_frame();
    loop {
        let todo = conn.pending_io();
        if todo.end {
            Box::pin(write_rest(conn)).await;
            return Box::pin(finish(conn, read)).await;
        }

        if conn.take_drained() {
            // The next replies may be as long: other tasks get their turn first.
            tokio::task::yield_now().await;
            if must_wait(clients) {
                Box::pin(run_in_turn(conn, clients, || clients.core.on_drained(conn.id))).await;
            } else {
                clients.core.on_drained(conn.id);
            }
            continue;
        }

        let unfinished = buffer.has_partial_frame();
        let mut cut = (None, None);
        if pending && todo.read {
            pending = false;
            cut = buffer.split_frames(clients.limits.jute_max_buffer);
        } else {
            let mut take =
                |bytes: &[u8]| cut = buffer.push_and_split(bytes, clients.limits.jute_max_buffer);
            tokio::select! {
                biased;
                received = read_some(conn, read, &mut take), if todo.read => {
                    if !received.unwrap_or(false) {
                        clients.ports.counters.dropped.add(1);
                        return;
                    }
                }
                () = resume_writing(conn), if todo.write => continue,
                () = conn.wake.notified() => continue,
            }
        }

        match cut.0.take() {
            Some(frames) if frames.len() > PING_BYTES && must_wait(clients) => {
                let deliver = move || clients.core.handle_frames(conn.id, frames);
                Box::pin(run_in_turn(conn, clients, deliver)).await;
            }
            Some(frames) => clients.core.handle_frames(conn.id, frames),
            None => {}
        }

        if let Some(error) = cut.1 {
            return report_len_error(conn, error, clients);
        }

        let counts = unfinished || buffer.has_partial_frame();
        if counts && !conn.track_partial_frame(buffer.partial_frame().len()) {
            return;
        }
    }
}

/// Whether the server is so busy that clients take turns.
fn must_wait(clients: &Clients) -> bool {
    clients.turns.has_queue() || clients.core.is_timer_late()
}

/// Does `work` in the connection's turn, unless the connection ends before. Earlier replies are written meanwhile.
async fn run_in_turn(conn: &Conn, clients: &Clients, work: impl FnOnce()) {
    let mut turn = pin!(clients.turns.run(|| clients.core.on_waiting(conn.id), work));
    loop {
        let todo = conn.pending_io();
        if todo.end {
            return;
        }
        tokio::select! {
            biased;
            () = &mut turn => return,
            () = resume_writing(conn), if todo.write => {}
            () = conn.wake.notified() => {}
        }
    }
}

/// Writes what waits once the socket takes bytes again. On the heap, since few connections ever wait for that.
async fn resume_writing(conn: &Conn) {
    match Box::pin(timeout(FLUSH_TIMEOUT, conn.write.writable())).await {
        Ok(_) => conn.flush_more(),
        Err(_) => conn.on_stalled(),
    }
}

fn report_len_error(conn: &Conn, error: LenError, clients: &Clients) {
    tracing::warn!(
        "Len error. A message from /{} with advertised length of {} is either a malformed message \
         or too large to process (length is greater than jute.maxbuffer={})",
        conn.peer,
        error.len,
        clients.limits.jute_max_buffer
    );
}

/// One read into the thread's buffer. False at the end of the stream.
fn read_some<'a>(
    conn: &'a Conn,
    read: &'a mut OwnedReadHalf,
    take: &'a mut impl FnMut(&[u8]),
) -> impl Future<Output = io::Result<bool>> + 'a {
    poll_fn(move |context| {
        SCRATCH.with_borrow_mut(|scratch| {
            loop {
                let mut bytes = ReadBuf::new(scratch);
                match Pin::new(&mut *read).poll_read(context, &mut bytes) {
                    Poll::Pending => return Poll::Pending,
                    Poll::Ready(Err(error)) => return Poll::Ready(Err(error)),
                    Poll::Ready(Ok(())) => {}
                }

                let filled = bytes.filled_mut();
                if filled.is_empty() {
                    return Poll::Ready(Ok(false));
                }
                let Wire::Tls(tls) = &conn.write else {
                    take(filled);
                    return Poll::Ready(Ok(true));
                };

                match tls.receive(filled, &mut *take) {
                    Ok(Received::Nothing) => {}
                    received => return Poll::Ready(received.map(|r| r == Received::Bytes)),
                }
            }
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Ten thousand idle clients are held in a few megabytes.
    #[test]
    fn a_connection_is_small() {
        fn size<F>(
            _: impl FnOnce(TcpStream, Option<Box<Accepted>>, SocketAddr, &'static Arc<Clients>) -> F,
        ) -> usize {
            size_of::<F>()
        }
        let task = size(serve);
        let shared = size_of::<Conn>();
        let core = size_of::<crate::core::conn::Conn>();
        assert!(task <= 512, "{task}");
        assert!(shared <= 208, "{shared}");
        assert!(core <= 280, "{core}");
    }
}
