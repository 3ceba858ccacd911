//! Minimum work of any broker for a produce: receive it, append it, send it to the followers, wait for them, answer.
//! Nothing is decoded or checked. Three of these processes make 18 system calls for a request.

#![allow(
    clippy::disallowed_methods,
    reason = "starts processes that write files and wait for sockets"
)]

use std::fs::{self, File};
use std::io::Write;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};

use anyhow::{Context, Result};
use harness::load::kafka_load::PRODUCE;
use harness::load::round::Inbox;
use nix::fcntl::{PosixFadviseAdvice, posix_fadvise};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use proto::kafka::messages::produce::{
    PartitionProduceResponse, ProduceResponse, TopicProduceResponse,
};
use proto::kafka::{ApiKey, frame};

use super::side::{Side, free_addr};
use super::{relay, zk_load};

/// Size at which a segment is synced and the next one begins.
pub(super) const SEGMENT_BYTES: u64 = 512 << 20;
/// Appended bytes after which write-back is started.
const WRITE_BACK_BYTES: u64 = 8 << 20;

/// Starts a leader and `replicas - 1` followers. The leader is the first of the result.
pub(super) fn start(dir: &Path, replicas: i32) -> Result<Vec<Side>> {
    let mut sides: Vec<Side> = Vec::new();
    for id in (1..=replicas).rev() {
        let (dir, addr) = (dir.join(format!("bare-{id}")), free_addr()?);
        fs::create_dir_all(&dir)?;
        let mut command = relay::command("broker")?;
        command.arg(addr.to_string()).arg(&dir);
        if id == 1 {
            command.args(sides.iter().map(|follower| follower.addr.to_string()));
        }
        let listens = |addr: SocketAddr| TcpStream::connect(addr).is_ok();
        sides.insert(0, Side::start(command, &dir, addr, listens)?);
    }
    Ok(sides)
}

/// Serves one connection at a time, until the process is killed. A leader is the client of its followers.
pub fn serve(addr: SocketAddr, dir: &Path, followers: &[SocketAddr]) -> Result<()> {
    let followers = followers.iter().map(|addr| Link::new(TcpStream::connect(addr)?));
    let mut followers = followers.collect::<Result<Vec<_>>>()?;
    let mut log = Log::create(dir)?;
    let (answer, mut request) = (answer()?, Vec::new());
    for client in TcpListener::bind(addr)?.incoming() {
        let mut client = Link::new(client?)?;
        while let Ok(body) = client.receive() {
            log.append(body)?;
            if !followers.is_empty() {
                request.clear();
                zk_load::frame(&mut request, |out| out.extend_from_slice(body));
            }
            for follower in &mut followers {
                follower.stream.write_all(&request)?;
            }
            for follower in &mut followers {
                follower.receive()?;
            }
            if client.stream.write_all(&answer).is_err() {
                break;
            }
        }
    }
    Ok(())
}

/// The frame that acknowledges any produce.
fn answer() -> Result<Vec<u8>> {
    let response = ProduceResponse {
        responses: vec![TopicProduceResponse {
            partition_responses: vec![PartitionProduceResponse::default()],
            ..TopicProduceResponse::default()
        }],
        ..ProduceResponse::default()
    };
    let frame = frame::encode_response(ApiKey::Produce, PRODUCE, 0, &response)?;
    Ok(frame.into_bytes().context("a frame in memory")?.to_vec())
}

struct Link {
    stream: TcpStream,
    inbox: Inbox,
}

impl Link {
    fn new(stream: TcpStream) -> Result<Self> {
        stream.set_nodelay(true)?;
        let inbox = Inbox::default();
        Ok(Self { stream, inbox })
    }

    /// Waits with a call of its own before it reads, as a server with several connections has to.
    fn receive(&mut self) -> Result<&[u8]> {
        if !self.inbox.has_frame() {
            let readable = PollFd::new(self.stream.as_fd(), PollFlags::POLLIN);
            poll(&mut [readable], PollTimeout::NONE)?;
        }
        self.inbox.receive(&mut self.stream)
    }
}

/// Work for the thread that waits for the disk.
enum Flush {
    /// offset and length
    WriteBack(Arc<File>, u64, u64),
    /// a full segment with its number
    Sync(Arc<File>, u64),
}

/// Segments that grow by plain writes, without preallocation.
struct Log {
    dir: PathBuf,
    segment: u64,
    file: Arc<File>,
    size: u64,
    /// end of the range whose write-back was requested
    written_back: u64,
    flusher: mpsc::Sender<Flush>,
}

impl Log {
    fn create(dir: &Path) -> Result<Self> {
        let (flusher, work) = mpsc::channel();
        let folder = dir.to_owned();
        std::thread::spawn(move || work.iter().try_for_each(|job| flush(&folder, job)));
        Ok(Self {
            dir: dir.to_owned(),
            segment: 0,
            file: Arc::new(File::create(segment_path(dir, 0))?),
            size: 0,
            written_back: 0,
            flusher,
        })
    }

    fn append(&mut self, bytes: &[u8]) -> Result<()> {
        self.file.as_ref().write_all(bytes)?;
        self.size += bytes.len() as u64;
        let dirty = self.size - self.written_back;
        let job = if self.size >= SEGMENT_BYTES {
            let next = File::create(segment_path(&self.dir, self.segment + 1))?;
            let full = std::mem::replace(&mut self.file, Arc::new(next));
            (self.segment, self.size) = (self.segment + 1, 0);
            Flush::Sync(full, self.segment - 1)
        } else if dirty >= WRITE_BACK_BYTES {
            Flush::WriteBack(self.file.clone(), self.written_back, dirty)
        } else {
            return Ok(());
        };
        self.written_back = self.size;
        let sent = self.flusher.send(job);
        sent.ok().context("a segment cannot be flushed")
    }
}

fn flush(dir: &Path, job: Flush) -> Result<()> {
    match job {
        // For dirty pages this advice does what `sync_file_range` does, which has no safe binding.
        Flush::WriteBack(file, offset, length) => {
            let advice = PosixFadviseAdvice::POSIX_FADV_DONTNEED;
            posix_fadvise(&file, offset.try_into()?, length.try_into()?, advice)?;
        }
        Flush::Sync(file, segment) => {
            file.sync_data()?;
            if let Some(previous) = segment.checked_sub(1) {
                fs::remove_file(segment_path(dir, previous))?;
            }
        }
    }
    Ok(())
}

fn segment_path(dir: &Path, segment: u64) -> PathBuf {
    dir.join(format!("{segment}.log"))
}
