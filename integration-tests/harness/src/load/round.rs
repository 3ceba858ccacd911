//! One round of load: how much was done, how long each request took, what the server paid.

#![allow(clippy::disallowed_methods, reason = "a load generator reads the clock")]

use std::collections::VecDeque;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail, ensure};

use crate::proc::pace_load;

/// Measurements of one round.
#[derive(Debug, Default, Clone)]
pub struct Round {
    pub operations: u64,
    /// payload bytes moved, for loads that count bytes
    pub bytes: u64,
    pub elapsed: Duration,
    /// microseconds, sorted once the round ends
    pub latencies: Vec<u32>,
    pub cpu: Duration,
    /// the server did not keep up with the load's rate
    pub is_behind: bool,
}

impl Round {
    /// The latency in microseconds below which `share` (0 to 1) of the requests stayed.
    pub fn percentile(&self, share: f64) -> f64 {
        if self.latencies.is_empty() {
            return 0.0;
        }
        let last = self.latencies.len() - 1;
        f64::from(self.latencies[(last as f64 * share).round() as usize])
    }

    pub fn cpu_us_per_operation(&self) -> f64 {
        self.cpu.as_secs_f64() * 1e6 / self.operations.max(1) as f64
    }

    pub fn cpu_s_per_gb(&self) -> f64 {
        self.cpu.as_secs_f64() / (self.bytes.max(1) as f64 / 1e9)
    }

    pub fn operations_per_second(&self) -> f64 {
        self.operations as f64 / self.elapsed.as_secs_f64().max(1e-9)
    }
}

/// The condition on which a round stops sending.
#[derive(Debug, Clone, Copy)]
pub enum Until {
    Time(Duration),
    /// the given number of requests was sent
    Count(u64),
}

impl Until {
    /// Number of requests that may still be sent.
    pub fn left(self, start: Instant, sent: u64) -> usize {
        match self {
            Self::Time(time) if start.elapsed() >= time => 0,
            Self::Time(_) => usize::MAX,
            Self::Count(count) => count.saturating_sub(sent) as usize,
        }
    }
}

/// Keeps `window` requests in flight on one connection. `request` appends one request
/// frame to the buffer; `reply` checks one reply frame (length stripped) and returns its payload
/// bytes.
pub fn pipelined(
    stream: &mut (impl Read + Write),
    window: usize,
    until: Until,
    mut request: impl FnMut(&mut Vec<u8>),
    mut reply: impl FnMut(&[u8]) -> Result<u64>,
) -> Result<Round> {
    let mut round = Round::default();
    let mut sent = VecDeque::with_capacity(window);
    let mut out = Vec::new();
    let mut inbox = Inbox::default();
    let start = Instant::now();
    loop {
        let left = until.left(start, round.operations + sent.len() as u64);
        if left > 0 {
            out.clear();
            let now = Instant::now();
            for _ in 0..left.min(window - sent.len()) {
                request(&mut out);
                sent.push_back(now);
            }
            if !out.is_empty() {
                stream.write_all(&out)?;
            }
        }
        if sent.is_empty() {
            break;
        }
        inbox.fill(stream)?;
        let now = Instant::now();
        while let Some(frame) = inbox.next() {
            round.bytes += reply(frame)?;
            let Some(at) = sent.pop_front() else { bail!("a reply that nobody asked for") };
            round.latencies.push(now.duration_since(at).as_micros().min(u32::MAX as u128) as u32);
            round.operations += 1;
        }
    }
    round.elapsed = start.elapsed();
    round.latencies.sort_unstable();
    Ok(round)
}

/// Time after which a server that has not answered a paced request fails the load.
const MAX_DELAY: Duration = Duration::from_mins(1);

/// A server whose median answer is later than this has fallen behind the rate.
const MAX_MEDIAN_DELAY: Duration = Duration::from_millis(50);

/// Sends `count` requests, one each `interval`, whether or not the previous ones are answered. The connections take
/// turns, each with a function that writes its next request. A latency counts from the time at which the request was due.
pub fn paced(
    connections: Vec<(&TcpStream, impl FnMut(&mut Vec<u8>) + Send)>,
    interval: Duration,
    count: u32,
    reply: fn(&[u8]) -> Result<u64>,
) -> Result<Round> {
    // The threads start meanwhile.
    let start = Instant::now() + Duration::from_millis(10);
    let mut round = Round::default();
    std::thread::scope(|scope| -> Result<()> {
        let mut readers = Vec::new();
        let connection_count = connections.len();
        for (first, (stream, request)) in (0..).zip(connections) {
            let turns = (first..count).step_by(connection_count);
            let due = turns.map(move |n| start + interval * n);
            let times = due.clone();
            // The reader reports a connection that fails.
            scope.spawn(move || send_when_due(stream, request, times));
            readers.push(scope.spawn(move || {
                read_delays(stream, due, reply).inspect_err(|_| {
                    // Ends the sender.
                    let _ = stream.shutdown(Shutdown::Both);
                })
            }));
        }
        for reader in readers {
            let delays = reader.join().map_err(|_| anyhow!("a reader panicked"))?;
            round.latencies.extend(delays?);
        }
        Ok(())
    })?;
    (round.operations, round.elapsed) = (count.into(), start.elapsed());
    round.latencies.sort_unstable();
    round.is_behind = round.percentile(0.5) > MAX_MEDIAN_DELAY.as_micros() as f64;
    Ok(round)
}

fn send_when_due(
    mut stream: &TcpStream,
    mut request: impl FnMut(&mut Vec<u8>),
    due: impl Iterator<Item = Instant>,
) -> Result<()> {
    let mut frame = Vec::new();
    for time in due {
        frame.clear();
        request(&mut frame);
        pace_load(time.saturating_duration_since(Instant::now()));
        stream.write_all(&frame)?;
    }
    Ok(())
}

/// Microseconds from each due time to its reply.
fn read_delays(
    mut stream: &TcpStream,
    due: impl Iterator<Item = Instant>,
    reply: fn(&[u8]) -> Result<u64>,
) -> Result<Vec<u32>> {
    let (mut inbox, mut delays) = (Inbox::default(), Vec::new());
    for time in due {
        let frame = inbox.receive(&mut stream)?;
        let delay = time.elapsed();
        ensure!(delay < MAX_DELAY, "the server is {MAX_DELAY:?} behind");
        reply(frame)?;
        delays.push(delay.as_micros() as u32);
    }
    Ok(delays)
}

/// Reassembles frames of a 4-byte length and a body.
#[derive(Debug, Default)]
pub struct Inbox {
    buffer: Vec<u8>,
    start: usize,
    end: usize,
}

impl Inbox {
    /// Waits until at least one more read has brought bytes, and a whole frame when one had begun.
    pub fn fill(&mut self, stream: &mut dyn Read) -> Result<()> {
        loop {
            if self.start > 0 {
                self.buffer.copy_within(self.start..self.end, 0);
                self.end -= self.start;
                self.start = 0;
            }
            let wanted = self.frame_len().unwrap_or(0).max(256 * 1024);
            if self.buffer.len() < wanted {
                self.buffer.resize(wanted, 0);
            }
            let n = stream.read(&mut self.buffer[self.end..])?;
            if n == 0 {
                bail!("the server closed the connection");
            }
            self.end += n;
            if self.has_frame() {
                return Ok(());
            }
        }
    }

    pub fn has_frame(&self) -> bool {
        let len = self.frame_len();
        len.is_some_and(|len| self.end - self.start >= len)
    }

    /// The next frame without its length, read from `stream` if it has not arrived yet.
    pub fn receive(&mut self, stream: &mut dyn Read) -> Result<&[u8]> {
        if !self.has_frame() {
            self.fill(stream)?;
        }
        self.next().context("no frame")
    }

    fn frame_len(&self) -> Option<usize> {
        let head = self.buffer.get(self.start..self.start + 4)?;
        (self.end - self.start >= 4)
            .then(|| 4 + u32::from_be_bytes([head[0], head[1], head[2], head[3]]) as usize)
    }

    /// The next whole frame without its length.
    #[allow(clippy::should_implement_trait, reason = "lends from itself")]
    pub fn next(&mut self) -> Option<&[u8]> {
        let len = self.frame_len()?;
        if self.end - self.start < len {
            return None;
        }
        let from = self.start + 4;
        self.start += len;
        Some(&self.buffer[from..self.start])
    }
}
