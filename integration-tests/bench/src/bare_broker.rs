//! Minimum work of any broker for a produce: receive it, append it, send it to the followers, wait for them, answer.
//! Nothing is decoded or checked. Three of these processes make 18 system calls for a request.

#![allow(
    clippy::disallowed_methods,
    reason = "starts processes that write files and wait for sockets"
)]

mod log;
pub mod single;

use std::fs;
use std::io::Write;
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::fd::AsFd;
use std::path::Path;

use anyhow::{Context, Result};
use harness::load::kafka_load::PRODUCE;
use harness::load::round::Inbox;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use proto::kafka::messages::produce::{
    PartitionProduceResponse, ProduceResponse, TopicProduceResponse,
};
use proto::kafka::{ApiKey, frame};

use super::side::{Side, free_addr};
use super::{relay, zk_load};
use log::Log;

/// Size at which a segment is synced and the next one begins.
pub(super) const SEGMENT_BYTES: u64 = 512 << 20;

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
    let mut log = Log::create(dir, SEGMENT_BYTES, 1)?;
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
