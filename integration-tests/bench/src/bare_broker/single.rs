//! A bare broker without followers, for large produces and fetches. It makes our broker's system calls on the socket and on
//! the segments, and computes its checksum. Of a request it decodes only the size and the key.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::fd::AsFd;
use std::os::unix::fs::FileExt;
use std::path::Path;

use anyhow::{Context, Result, bail};
use nix::libc::off_t;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::sendfile::sendfile;
use proto::checksum::crc32c;
use proto::kafka::messages::list_offsets::{
    ListOffsetsPartitionResponse, ListOffsetsResponse, ListOffsetsTopicResponse,
};
use proto::kafka::{ApiKey, frame};
use socket2::SockRef;

use super::log::Log;
use crate::relay;
use crate::side::{Side, free_addr};

/// Size and number of the full segments in the topic of a load.
const SEGMENT_BYTES: u64 = 128 << 20;
const KEPT_SEGMENTS: u64 = 4;
/// The brokers' default for both buffers of a socket.
const SOCKET_BUFFER_BYTES: usize = 102_400;
const INPUT_BYTES: usize = 1 << 20;

/// Parts of the response to a fetch: the fields before the records, the records, and the tagged fields.
const HEAD_BYTES: usize = 64;
const FETCHED_BYTES: usize = 1 << 20;
const TAIL_BYTES: usize = 3;
/// Distance of the bytes that our broker reads to learn whether records are in memory.
const PROBE_STEP_BYTES: usize = 128 << 10;

/// API keys.
const PRODUCE: u8 = 0;
const FETCH: u8 = 1;
const LIST_OFFSETS: u8 = 2;

pub(crate) fn start(dir: &Path) -> Result<Side> {
    fs::create_dir_all(dir)?;
    let (mut command, addr) = (relay::command("single")?, free_addr()?);
    command.arg(addr.to_string()).arg(dir);
    Side::start(command, dir, addr, |addr| TcpStream::connect(addr).is_ok())
}

/// Serves one connection at a time, until the process is killed.
pub fn serve(addr: SocketAddr, dir: &Path) -> Result<()> {
    let mut log = Log::create(dir, SEGMENT_BYTES, KEPT_SEGMENTS)?;
    let listener = TcpListener::bind(addr)?;
    SockRef::from(&listener).set_recv_buffer_size(SOCKET_BUFFER_BYTES)?;
    SockRef::from(&listener).set_send_buffer_size(SOCKET_BUFFER_BYTES)?;
    listener.incoming().try_for_each(|client| serve_client(&client?, &mut log))
}

/// Returns when the client has closed the connection. Produces that arrive together share one write and one response.
fn serve_client(mut client: &TcpStream, log: &mut Log) -> Result<()> {
    client.set_nodelay(true)?;
    client.set_nonblocking(true)?;
    let (acknowledgement, offsets) = (super::answer()?, offsets_answer()?);
    let (mut input, mut output) = (vec![0; INPUT_BYTES], Vec::new());
    let (mut start, mut end) = (0, 0);
    loop {
        match when_ready(client, PollFlags::POLLIN, || client.read(&mut input[end..]))? {
            0 => return Ok(()),
            read => end += read,
        }
        let mut produced = start..start;
        while let Some(request) = first_request(&input[start..end]) {
            start += 4 + request.len();
            match request {
                [0, PRODUCE, ..] => {
                    std::hint::black_box(crc32c(request));
                    produced.end = start;
                    output.extend_from_slice(&acknowledgement);
                }
                [0, FETCH, ..] => send_records(client, log.active())?,
                [0, LIST_OFFSETS, ..] => output.extend_from_slice(&offsets),
                _ => bail!("the bare broker does not serve this request"),
            }
        }
        log.append(&input[produced])?;
        send(client, &output)?;
        output.clear();
        // A request that has partly arrived is seldom copied.
        if start == end || start > INPUT_BYTES / 2 {
            input.copy_within(start..end, 0);
            (start, end) = (0, end - start);
        }
    }
}

fn first_request(bytes: &[u8]) -> Option<&[u8]> {
    let (size, rest) = bytes.split_first_chunk()?;
    rest.get(..u32::from_be_bytes(*size) as usize)
}

/// Sends the beginning of a segment. The load does not decode a full response, so zeros stand for the other fields.
fn send_records(client: &TcpStream, segment: &File) -> Result<()> {
    for position in (0..=FETCHED_BYTES).step_by(PROBE_STEP_BYTES) {
        segment.read_exact_at(&mut [0], position as u64)?;
    }
    let mut head = [0; 4 + HEAD_BYTES];
    head[..4].copy_from_slice(&((HEAD_BYTES + FETCHED_BYTES + TAIL_BYTES) as u32).to_be_bytes());
    SockRef::from(client).set_tcp_cork(true)?;
    send(client, &head)?;
    let (mut position, mut left): (off_t, _) = (0, FETCHED_BYTES);
    while left > 0 {
        let call = || Ok(sendfile(client, segment, Some(&mut position), left)?);
        left -= when_ready(client, PollFlags::POLLOUT, call)?;
    }
    send(client, &[0; TAIL_BYTES])?;
    Ok(SockRef::from(client).set_tcp_cork(false)?)
}

fn send(mut client: &TcpStream, mut bytes: &[u8]) -> Result<()> {
    while !bytes.is_empty() {
        let sent = when_ready(client, PollFlags::POLLOUT, || client.write(bytes))?;
        bytes = &bytes[sent..];
    }
    Ok(())
}

/// Makes a call. If it would block, waits for `event` and retries.
fn when_ready(
    client: &TcpStream,
    event: PollFlags,
    mut call: impl FnMut() -> io::Result<usize>,
) -> io::Result<usize> {
    loop {
        match call() {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                poll(&mut [PollFd::new(client.as_fd(), event)], PollTimeout::NONE)?;
            }
            done => return done,
        }
    }
}

/// The frame that answers the load's ListOffsets before each round of fetches.
fn offsets_answer() -> Result<Vec<u8>> {
    let partitions = vec![ListOffsetsPartitionResponse::default()];
    let topics = vec![ListOffsetsTopicResponse { partitions, ..Default::default() }];
    let response = ListOffsetsResponse { topics, ..Default::default() };
    let frame = frame::encode_response(ApiKey::ListOffsets, 4, 0, &response)?;
    Ok(frame.into_bytes().context("a frame in memory")?.to_vec())
}

#[cfg(test)]
mod tests {
    use harness::load::kafka_load::KafkaLoad;
    use harness::load::round::Until;

    use super::*;
    use crate::measure::wait_for;

    #[test]
    fn serves_both_loads_and_deletes_old_segments() {
        let dir = tempfile::tempdir().unwrap();
        let mut log = Log::create(dir.path(), 2 << 20, 1).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut load = KafkaLoad::connect(listener.local_addr().unwrap(), "load", 1).unwrap();
        let server = std::thread::spawn(move || serve_client(&listener.accept()?.0, &mut log));
        load.produce(64_000, 4, Until::Count(20)).unwrap();
        assert_eq!(load.fetch(2, Until::Count(3)).unwrap().bytes >> 20, 3);
        load.produce(64_000, 4, Until::Count(55)).unwrap();
        drop(load);
        server.join().unwrap().unwrap();
        wait_for("a deletion", || Ok(!dir.path().join("0.log").exists())).unwrap();
        assert!(dir.path().join("1.log").exists());
    }
}
