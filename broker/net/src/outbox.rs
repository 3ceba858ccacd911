//! Queue of the answers that one connection has yet to write: bytes go out with vectored writes,
//! regions of files with sendfile, never through user space. Mirrors
//! org.apache.kafka.common.network.Send and FileRecords.writeTo.

use std::cell::RefCell;
use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, IoSlice};
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use bytes::Buf;
use nix::libc::off_t;
use proto::kafka::{FrameOut, Region, Segment};
use socket2::SockRef;
use tokio::io::Interest;
use tokio::net::TcpStream;

use super::page_cache::{self, Loading, Readers};
use super::tls::Tls;

/// Pieces handed to one vectored write.
const SLICES: usize = 32;

/// The most that one sendfile call moves, so that one fast reader does not hold a worker.
const SENDFILE: usize = 1 << 20;

/// Time for which records that were in memory are assumed to stay there while a socket makes room:
/// a reader that keeps up takes a megabyte in a few steps. After that, memory may have had to give.
const PAGE_CACHE_GRACE: Duration = Duration::from_millis(100);

/// Bytes that are sealed for TLS at once.
const MAX_SEALED_BYTES: usize = 64 << 10;

thread_local! {
    /// Bytes to be sealed, of all connections of a thread.
    static PLAIN: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

/// The frames to be written, in order.
pub(super) struct Outbox {
    segments: VecDeque<Segment>,
    len: usize,
    /// bytes that were ever put in
    pushed: u64,
    readers: Readers,
    /// bytes of the region in front that are in memory
    warm: usize,
    /// when that was seen
    warm_at: Option<Instant>,
    /// nothing is written before they are there
    loading: Option<(usize, Loading)>,
    /// Whether the socket is corked, so that the bytes around a file region leave together and the
    /// reader wakes once.
    corked: bool,
    tls: Option<Box<Tls>>,
    /// bytes that are sealed, and not counted as written
    sealed: usize,
}

impl Outbox {
    pub(super) fn new(readers: Readers) -> Self {
        Self {
            segments: VecDeque::new(),
            len: 0,
            pushed: 0,
            readers,
            warm: 0,
            warm_at: None,
            loading: None,
            corked: false,
            tls: None,
            sealed: 0,
        }
    }

    /// Seals all that is written from now on.
    pub(super) fn set_tls(&mut self, tls: Tls) {
        self.tls = Some(Box::new(tls));
    }

    pub(super) fn tls(&mut self) -> Option<&mut Tls> {
        self.tls.as_deref_mut()
    }

    pub(super) fn push(&mut self, frame: FrameOut) {
        self.len += frame.len();
        self.pushed += frame.len() as u64;
        self.segments.extend(frame.into_segments());
    }

    /// Leaves out the first bytes, which were written from elsewhere.
    pub(super) fn skip_written(&mut self, written: usize) {
        self.len -= written;
        self.advance_bytes(written);
    }

    /// Bytes that are still to be written.
    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// Bytes that were ever put in.
    pub(super) fn pushed(&self) -> u64 {
        self.pushed
    }

    /// Bytes of them that the socket has taken.
    pub(super) fn written(&self) -> u64 {
        self.pushed - self.len as u64
    }

    pub(super) fn is_empty(&self) -> bool {
        self.segments.is_empty() && self.tls.as_ref().is_none_or(|tls| tls.is_flushed())
    }

    /// Waits for bytes of a file; ready when there is something to write again.
    pub(super) fn poll_loaded(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Some((len, loading)) = &mut self.loading else {
            return Poll::Pending;
        };
        let len = *len;
        loading.as_mut().poll(cx).map(|()| {
            // not asked again: what memory has no room for would be read for ever
            self.warm = len;
            self.warm_at = None;
            self.loading = None;
        })
    }

    /// Waits for its file, not for the socket.
    pub(super) fn is_loading(&self) -> bool {
        self.loading.is_some()
    }

    /// Writes as much as the socket takes; `Ok` also when it takes nothing more for now, or when
    /// the file has to be read first.
    pub(super) fn write(&mut self, stream: &TcpStream) -> io::Result<()> {
        if let Some(mut tls) = self.tls.take() {
            let written = self.write_sealed(stream, &mut tls);
            self.tls = Some(tls);
            return written;
        }

        let is_region = |segment: &Segment| matches!(segment, Segment::Region(_));
        if !self.corked && self.segments.iter().any(is_region) {
            self.set_cork(stream, true)?;
        }

        self.write_all(stream)?;
        if self.corked && self.segments.is_empty() {
            self.set_cork(stream, false)?;
        }
        Ok(())
    }

    fn write_sealed(&mut self, stream: &TcpStream, tls: &mut Tls) -> io::Result<()> {
        while tls.flush(stream)? {
            self.len -= std::mem::take(&mut self.sealed);
            if self.segments.is_empty() || self.is_loading() {
                break;
            }

            self.sealed = PLAIN.with_borrow_mut(|plain| {
                plain.clear();
                self.take_plaintext(plain)?;
                if !plain.is_empty() {
                    tls.encrypt(plain)?;
                }
                io::Result::Ok(plain.len())
            })?;
        }
        Ok(())
    }

    /// Moves bytes from the front into `plain`, up to what is sealed at once, or to a region that is not in memory.
    fn take_plaintext(&mut self, plain: &mut Vec<u8>) -> io::Result<()> {
        while plain.len() < MAX_SEALED_BYTES {
            let room = MAX_SEALED_BYTES - plain.len();
            let region = match self.segments.front() {
                None => break,
                Some(Segment::Bytes(bytes)) => {
                    let count = bytes.len().min(room);
                    plain.extend_from_slice(&bytes[..count]);
                    self.advance_bytes(count);
                    continue;
                }
                Some(Segment::Region(region)) => region,
            };

            let file = file_of(region)?;
            let position = region.position;
            let len = region.len.min(SENDFILE);
            let in_memory = region.in_memory;
            self.probe_page_cache(&file, position, len, in_memory);
            if self.warm == 0 {
                self.loading = Some((len, self.readers.load(file, position, len)));
                break;
            }

            let begin = plain.len();
            plain.resize(begin + room.min(len).min(self.warm), 0);
            let read = file.read_at(&mut plain[begin..], position)?;
            plain.truncate(begin + read);
            if read == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            self.advance_region(read);
        }
        Ok(())
    }

    /// Has the system keep what does not fill a packet, or send it.
    fn set_cork(&mut self, stream: &TcpStream, corked: bool) -> io::Result<()> {
        SockRef::from(stream).set_tcp_cork(corked)?;
        self.corked = corked;
        Ok(())
    }

    fn write_all(&mut self, stream: &TcpStream) -> io::Result<()> {
        while !self.segments.is_empty() && !self.is_loading() {
            match self.write_once(stream) {
                Ok(Some(0)) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(Some(written)) => self.len -= written,
                Ok(None) => {}
                Err(e) if e.kind() == io::ErrorKind::WouldBlock => return Ok(()),
                Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
                Err(e) => return Err(e),
            }
        }
        Ok(())
    }

    /// `None`: nothing, because the file is being read.
    fn write_once(&mut self, stream: &TcpStream) -> io::Result<Option<usize>> {
        let Some(Segment::Region(region)) = self.segments.front() else {
            let written = self.write_bytes(stream)?;
            self.advance_bytes(written);
            return Ok(Some(written));
        };

        let file = file_of(region)?;
        let position = region.position;
        let len = region.len.min(SENDFILE);
        let in_memory = region.in_memory;

        // a socket that takes nothing is no reason to look at the file
        let sent = stream.try_io(Interest::WRITABLE, || {
            self.probe_page_cache(&file, position, len, in_memory);
            match self.warm {
                0 => Ok(0),
                warm => send(stream, &file, position, len.min(warm)),
            }
        })?;

        if self.warm == 0 {
            self.loading = Some((len, self.readers.load(file, position, len)));
            return Ok(None);
        }

        self.advance_region(sent);
        Ok(Some(sent))
    }

    /// Finds out how many bytes are in memory, unless that is known from a moment ago.
    fn probe_page_cache(&mut self, file: &File, position: u64, len: usize, in_memory: bool) {
        let now = Instant::now();
        let fresh = |at: Instant| now.duration_since(at) < PAGE_CACHE_GRACE;
        if self.warm > 0 && self.warm_at.is_none_or(fresh) {
            // what was just read counts from now on
            self.warm_at.get_or_insert(now);
            return;
        }
        self.warm_at = Some(now);
        self.warm = if in_memory { len } else { page_cache::cached_len(file, position, len) };
    }

    fn write_bytes(&self, stream: &TcpStream) -> io::Result<usize> {
        let mut slices = [IoSlice::new(&[]); SLICES];
        let mut used = 0;
        for (slot, segment) in slices.iter_mut().zip(&self.segments) {
            let Segment::Bytes(bytes) = segment else {
                break;
            };
            *slot = IoSlice::new(bytes);
            used += 1;
        }
        stream.try_write_vectored(&slices[..used])
    }

    fn advance_bytes(&mut self, mut written: usize) {
        while let Some(Segment::Bytes(bytes)) = self.segments.front_mut() {
            if bytes.len() > written {
                bytes.advance(written);
                return;
            }
            written -= bytes.len();
            self.segments.pop_front();
            if written == 0 {
                return;
            }
        }
    }

    fn advance_region(&mut self, sent: usize) {
        if let Some(Segment::Region(region)) = self.segments.front_mut() {
            region.position += sent as u64;
            region.len -= sent;
            self.warm -= sent;
            if region.len == 0 {
                self.segments.pop_front();
                self.warm = 0;
            }
        }
    }
}

/// The log hands out regions whose file is a [`std::fs::File`].
fn file_of(region: &Region) -> io::Result<Arc<File>> {
    let file = region.file.clone().downcast::<File>();
    file.map_err(|_| io::Error::other("a region of something that is not a file"))
}

fn send(stream: &TcpStream, file: &File, position: u64, len: usize) -> io::Result<usize> {
    let mut offset = off_t::try_from(position).map_err(io::Error::other)?;
    nix::sys::sendfile::sendfile(stream, file, Some(&mut offset), len).map_err(io::Error::from)
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;

    use tokio::io::AsyncReadExt;
    use tokio::net::TcpListener;

    use super::*;

    async fn pair() -> (TcpStream, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (ours, theirs) = tokio::join!(TcpStream::connect(address), listener.accept());
        (ours.unwrap(), theirs.unwrap().0)
    }

    fn outbox(file: &Arc<File>, len: usize) -> Outbox {
        let mut outbox = Outbox::new(Readers::default());
        outbox.segments.push_back(Segment::Region(Region {
            file: file.clone(),
            position: 0,
            len,
            in_memory: false,
        }));
        outbox.segments.push_back(Segment::Bytes("end".into()));
        outbox.len = len + 3;
        outbox
    }

    /// Writes all of it to a reader; how often the file had to be read first.
    async fn deliver(mut outbox: Outbox, expected: &[u8]) -> usize {
        let (ours, mut theirs) = pair().await;
        let mut loads = 0;
        let write = async {
            loop {
                outbox.write(&ours).unwrap();
                if outbox.is_loading() {
                    loads += 1;
                    poll_fn(|cx| outbox.poll_loaded(cx)).await;
                } else if outbox.is_empty() {
                    break;
                } else {
                    ours.writable().await.unwrap();
                }
            }
        };
        let mut got = vec![0; expected.len() + 3];
        let (_, read) = tokio::join!(write, theirs.read_exact(&mut got));
        read.unwrap();
        assert!(got.starts_with(expected) && got.ends_with(b"end"));
        loads
    }

    #[tokio::test]
    async fn uncached_records_are_read_by_another_thread_before_sending() {
        let bytes: Vec<u8> = (0..3_000_000u32).map(|n| (n % 251) as u8).collect();
        let warm = tempfile::tempfile().unwrap();
        warm.write_all_at(&bytes, 0).unwrap();
        assert_eq!(deliver(outbox(&Arc::new(warm), bytes.len()), &bytes).await, 0);
        if let Some(cold) = page_cache::tests::cold_file(&bytes) {
            assert!(deliver(outbox(&cold, bytes.len()), &bytes).await >= 1);
        }
    }
}
