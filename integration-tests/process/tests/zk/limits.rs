//! Limits of time and number between the servers of an ensemble, held against servers of ours by peers
//! of the test: one that votes, learners that stand still, a follower that stops. Where a peer can see that
//! Apache's server does the same it is asked the same.
#![allow(
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test: plain sockets, clocks, folders"
)]

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::time::{Duration, Instant};

use bytes::{Bytes, BytesMut};
use harness::java_or_skip;
use harness::peers::{Java, is_full_run};
use harness::proc::{TEST_TIMEOUT, wait_until};
use harness::zk::{Ensemble, Kind, Learner, Load, ZkClient, check};
use proto::quorum::{Address, InitialMessage, Notification, PacketType};

const OURS: Kind = Kind::Ours;

/// An ensemble whose members are Apache's where there is Java, else ours.
fn members(dir: &Path, java: Option<Java>, voters: usize, observers: usize) -> (Ensemble, Kind) {
    let ensemble = Ensemble::local(dir, voters, observers);
    match java {
        Some(java) => (ensemble.java(java), Kind::Java("3.9.5")),
        None => (ensemble, OURS),
    }
}

fn local(port: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, port))
}

/// A server that only votes, on one connection of the election port.
struct Voter {
    stream: TcpStream,
    read: BytesMut,
}

impl Voter {
    /// One with a lower id than the server's: it is dialled.
    fn dialled(listener: &TcpListener) -> Self {
        let mut voter = Self::new(listener.accept().unwrap().0);
        while InitialMessage::decode(&mut voter.read).unwrap().is_none() {
            voter.more();
        }
        voter
    }

    /// One with a higher id than the server's: it dials.
    fn dials(id: i64, port: u16, at: u16) -> Self {
        let mut initial = Vec::new();
        let own = Address { host: "127.0.0.1".to_owned(), port };
        let message = InitialMessage { server: id, addresses: vec![own] };
        message.encode(false, &mut initial);
        let mut stream = TcpStream::connect(local(at)).unwrap();
        stream.write_all(&initial).unwrap();
        Self::new(stream)
    }

    fn new(stream: TcpStream) -> Self {
        stream.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
        let read = BytesMut::new();
        Self { stream, read }
    }

    fn more(&mut self) {
        let mut bytes = [0; 4096];
        let read = self.stream.read(&mut bytes).unwrap();
        assert_ne!(read, 0, "the server has closed the connection");
        self.read.extend_from_slice(&bytes[..read]);
    }

    fn receive(&mut self) -> Notification {
        loop {
            if let Some(length) = self.read.first_chunk::<4>() {
                let length = u32::from_be_bytes(*length) as usize;
                if self.read.len() >= 4 + length {
                    let message: Bytes = self.read.split_to(4 + length).freeze().slice(4..);
                    return Notification::decode(&message).unwrap();
                }
            }
            self.more();
        }
    }

    fn send(&mut self, notification: &Notification) {
        let mut message = Vec::new();
        notification.encode(&mut message);
        let length = u32::try_from(message.len()).unwrap().to_be_bytes();
        self.stream.write_all(&length).unwrap();
        self.stream.write_all(&message).unwrap();
    }
}

/// Two members, of which only `id` runs; the other one's election port is the test's.
fn one_of_two(dir: &Path, id: usize, lines: &[&str]) -> (Ensemble, TcpListener) {
    one_of_two_of(None, dir, id, lines)
}

fn one_of_two_of(
    java: Option<Java>,
    dir: &Path,
    id: usize,
    lines: &[&str],
) -> (Ensemble, TcpListener) {
    let (ensemble, kind) = members(dir, java, 2, 0);
    let mut ensemble = ensemble.line("tickTime=100");
    for line in lines {
        ensemble = ensemble.line(line);
    }
    let listener = TcpListener::bind(local(ensemble.ports(3 - id)[2])).unwrap();
    ensemble.start(id, kind);
    (ensemble, listener)
}

/// Unanswered notifications are repeated after `fastleader.minNotificationInterval`, then at growing
/// intervals up to `fastleader.maxNotificationInterval`.
#[test]
fn votes_are_repeated_as_often_as_configured() {
    votes_are_repeated(None);
    if is_full_run() {
        votes_are_repeated(Some(java_or_skip!()));
    }
}

fn votes_are_repeated(java: Option<Java>) {
    let dir = tempfile::tempdir().unwrap();
    let long = ["fastleader.minNotificationInterval=2000"];
    // Nothing was sent before it: however late the test receives it, the pause is not longer than that.
    let before = Instant::now();
    let (_ensemble, listener) = one_of_two_of(java, &dir.path().join("min"), 2, &long);
    let mut voter = Voter::dialled(&listener);
    voter.receive();
    voter.receive();
    let pause = before.elapsed();
    assert!(pause >= Duration::from_millis(2000), "{pause:?}");

    let short = ["fastleader.maxNotificationInterval=200"];
    let (_ensemble, listener) = one_of_two_of(java, &dir.path().join("max"), 2, &short);
    let mut voter = Voter::dialled(&listener);
    // Doubled each time, these would take days.
    for _ in 0..20 {
        voter.receive();
    }
}

/// `initLimit`, or `leader.maxTimeToWaitForEpoch` when a voter has no leader.
#[test]
fn a_leader_waits_for_an_epoch_no_longer_than_configured() {
    let dir = tempfile::tempdir().unwrap();
    let lines = ["initLimit=100000", "leader.maxTimeToWaitForEpoch=300"];
    let (ensemble, listener) = one_of_two(&dir.path().join("voter"), 2, &lines);
    let mut voter = Voter::dialled(&listener);
    let vote = voter.receive();
    assert_eq!(vote.leader, 2);
    voter.send(&vote);
    ensemble.wait_log(2, "LEADING");
    // Its voter has no leader and asks on, so that it gives up.
    let given_up = "Quit leading due to voter changed mind.";
    wait_until(given_up, || {
        voter.send(&vote);
        ensemble.log(2).contains(given_up)
    });

    let (ensemble, listener) = one_of_two(&dir.path().join("limit"), 2, &["initLimit=3"]);
    let mut voter = Voter::dialled(&listener);
    let vote = voter.receive();
    voter.send(&vote);
    ensemble.wait_log(2, "Timeout while waiting for epoch from quorum");
}

/// `leaderConnectDelayDuringRetryMs`: pauses grow up to it, and from there on they are logged.
#[test]
fn a_follower_dials_its_leader_as_often_as_configured() {
    let dir = tempfile::tempdir().unwrap();
    for (delay, tries) in [(5, 1), (40, 4)] {
        let delay = format!("leaderConnectDelayDuringRetryMs={delay}");
        let dir = dir.path().join(&delay);
        let (ensemble, listener) = one_of_two(&dir, 1, &[&delay]);
        let port = listener.local_addr().unwrap().port();
        let own = ensemble.ports(1)[2];
        wait_until("it to listen", || TcpStream::connect(local(own)).is_ok());
        let mut voter = Voter::dials(2, port, own);
        let mut vote = voter.receive();
        (vote.leader, vote.zxid) = (2, 1);
        voter.send(&vote);
        ensemble.wait_log(1, "connecting to the leader");
        let log = ensemble.log(1);
        let line = log.lines().find(|l| l.contains("connecting to the leader"));
        let expected = format!("tries={tries},");
        assert!(line.unwrap().contains(&expected), "{delay}: {line:?}");
    }
}

/// `quorumCnxnTimeoutMs`, `cnxTimeout`, and `tcpKeepAlive`, which the system shows.
#[test]
fn connections_of_the_election_port_obey_their_options() {
    one_whose_queue_is_full_is_left();
    election_sockets_obey(None);
    if is_full_run() {
        election_sockets_obey(Some(java_or_skip!()));
    }
}

fn election_sockets_obey(java: Option<Java>) {
    let dir = tempfile::tempdir().unwrap();
    for keep_alive in ["true", "false"] {
        let lines = ["quorumCnxnTimeoutMs=300", &format!("tcpKeepAlive={keep_alive}")];
        let (ensemble, listener) = one_of_two_of(java, &dir.path().join(keep_alive), 2, &lines);
        let _voter = Voter::dialled(&listener);
        let port = listener.local_addr().unwrap().port();
        let wanted = if keep_alive == "true" { "02" } else { "00" };
        wait_until("the timer of its socket", || {
            let timer = timer_of_connection_to(port);
            assert!(wanted == "02" || timer.as_deref() != Some("02"));
            timer.as_deref() == Some(wanted)
        });
        let start = Instant::now();
        let mut silent = TcpStream::connect(local(ensemble.ports(2)[2])).unwrap();
        silent.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
        assert_eq!(silent.read(&mut [0; 1]).unwrap(), 0);
        assert!(start.elapsed() > Duration::from_millis(250));
        if java.is_none() {
            let reason = "it has not said who it is in 300 ms (quorumCnxnTimeoutMs)";
            ensemble.wait_log(2, reason);
        }
    }
}

/// The system of the other server does not answer.
fn one_whose_queue_is_full_is_left() {
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::local(dir.path(), 2, 0).line("cnxTimeout=300");
    let at = local(ensemble.ports(1)[2]);
    let _deaf = TcpListener::bind(at).unwrap();
    let connects = || TcpStream::connect_timeout(&at, Duration::from_millis(200)).ok();
    let _queue: Vec<TcpStream> = std::iter::from_fn(connects).collect();
    ensemble.start(2, OURS);
    ensemble.wait_log(2, &format!("{at}: no answer in 300 ms"));
}

/// The timer of the socket that is connected to that port of loopback: 00 for no timer, 02 for keep-alive.
fn timer_of_connection_to(port: u16) -> Option<String> {
    let sockets = std::fs::read_to_string("/proc/net/tcp").unwrap();
    let remote = format!("0100007F:{port:04X}");
    let mut lines = sockets.lines().map(str::split_whitespace);
    lines.find_map(|mut fields| {
        let found = fields.clone().nth(2) == Some(&remote) && fields.clone().nth(3) == Some("01");
        let timer = fields.nth(5)?;
        found.then(|| timer[..2].to_owned())
    })
}

/// `electionPortBindRetry` is the number of attempts, and it is enough that the last one succeeds.
#[test]
fn the_election_port_is_tried_as_often_as_configured() {
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::local(dir.path(), 3, 0);
    ensemble.own_line(1, "electionPortBindRetry=3");
    ensemble.own_line(2, "electionPortBindRetry=100");
    let taken = [1, 2].map(|id| TcpListener::bind(local(ensemble.ports(id)[2])).unwrap());
    for id in ensemble.ids() {
        ensemble.start(id, OURS);
    }
    ensemble.wait_log(1, "(3 tries: electionPortBindRetry)");
    let mut ended = ensemble.take(1);
    assert_eq!(ended.wait().code(), Some(14));
    drop(taken);
    ensemble.wait_serving();
    // Of those that it makes once a second, two at least by then, it logs one a minute.
    for id in [1, 2] {
        let log = ensemble.log(id);
        assert_eq!(log.matches("cannot bind the election port").count(), 1);
    }
    drop(ensemble);
    if !is_full_run() {
        return;
    }
    // Apache's ends the same.
    let (ensemble, kind) = members(&dir.path().join("java"), Some(java_or_skip!()), 2, 0);
    let mut ensemble = ensemble.line("electionPortBindRetry=2");
    let _taken = TcpListener::bind(local(ensemble.ports(1)[2])).unwrap();
    ensemble.start(1, kind);
    ensemble.wait_log(1, "after 2 errors");
    assert_eq!(ensemble.take(1).wait().code(), Some(14));
}

/// `syncLimit` of each member: the one with the short limit leaves a leader that stands still. The other one would wait for
/// hours, but finds the leader silent too when it is asked for its vote.
#[test]
fn a_silent_leader_is_left_after_sync_limit() {
    let dir = tempfile::tempdir().unwrap();
    let ensemble = Ensemble::local(dir.path(), 3, 0).line("tickTime=100");
    let mut ensemble = ensemble.line("failureDetectionMs=2000");
    ensemble.own_line(1, "syncLimit=5");
    ensemble.own_line(2, "syncLimit=100000");
    ensemble.own_line(3, "syncLimit=100000");
    ensemble.start_all_led_by_highest(&[OURS; 3]);
    ensemble.pause(3);
    ensemble.wait_log(1, "leader 3 has been silent for ");
    ensemble.wait_log(2, "looks for a leader again, and leader 3 is silent");
    ensemble.wait_mode(2, Some("leader"));
    assert!(!ensemble.log(2).contains("has been silent"));
    ensemble.unpause(3);
    assert_eq!(ensemble.wait_serving(), 2);
    // As a leader it has a long limit: it closed no connection for silence.
    assert!(!ensemble.log(3).contains("it has been silent"));
}

/// Starts a leader with `count` transactions, whose observers the test plays. Returns its quorum port and the last zxid.
fn leads(java: Option<Java>, dir: &Path, lines: &[&str], count: usize) -> (Ensemble, u16, i64) {
    let (ensemble, kind) = members(dir, java, 1, 5);
    let mut ensemble = ensemble.line("standaloneEnabled=false");
    for line in lines {
        ensemble = ensemble.line(line);
    }
    ensemble.start(1, kind);
    ensemble.wait_serving();
    let mut client = ZkClient::connect(ensemble.addr(1), 20_000).unwrap();
    for n in 0..count {
        assert_eq!(client.create(&format!("/n{n}"), 0), Ok(0));
    }
    let port = ensemble.ports(1)[1];
    (ensemble, port, client.ticket().zxid())
}

/// A learner gets missing transactions from memory (`commitLogCount`), from the log
/// (`snapshotSizeFactor`), or as a snapshot, which `forceSnapshotSync` prefers; the number of
/// concurrent syncs is limited (`leader.maxConcurrentSnapSyncs`, `leader.maxConcurrentDiffSyncs`).
#[test]
fn learners_are_synchronised_as_configured() {
    let dir = tempfile::tempdir().unwrap();
    let lines = [
        "commitLogCount=5",
        "snapshotSizeFactor=-1",
        // No stalled learner times out before the last one has connected.
        "initLimit=200",
        "leader.maxConcurrentSnapSyncs=2",
        "leader.maxConcurrentDiffSyncs=1",
    ];
    let (_ensemble, port, last) = leads(None, dir.path(), &lines, 20);
    let first = last - 19;
    let mut one = Learner::observes(port, 2, first);
    assert_eq!(one.sync(), Some(PacketType::Snap));
    let mut two = Learner::observes(port, 3, first);
    assert_eq!(two.sync(), Some(PacketType::Snap));
    let mut three = Learner::observes(port, 4, first);
    assert_eq!(three.sync(), None, "a third snapshot");
    let mut four = Learner::observes(port, 5, last - 3);
    assert_eq!(four.sync(), Some(PacketType::Diff));
    let mut five = Learner::observes(port, 6, last - 3);
    assert_eq!(five.sync(), None, "a second difference");
    drop(four);
    wait_until("the first difference to be given up", || {
        Learner::observes(port, 6, last - 3).sync() == Some(PacketType::Diff)
    });

    learners_get_what_they_lack(None);
    // Apache's leader finishes such a small sync at once, so `zk_limits_java` sends more to test its limits.
    if is_full_run() {
        learners_get_what_they_lack(Some(java_or_skip!()));
    }
}

fn learners_get_what_they_lack(java: Option<Java>) {
    let dir = tempfile::tempdir().unwrap();
    // Apache's keeps no fewer in memory.
    let memory = "commitLogCount=500";
    for (lines, lacks, sync) in [
        ([memory, "snapshotSizeFactor=-1"], 519, PacketType::Snap),
        ([memory, "snapshotSizeFactor=1000"], 519, PacketType::Diff),
        ([memory, "forceSnapshotSync=true"], 0, PacketType::Snap),
    ] {
        let (_ensemble, port, last) = leads(java, &dir.path().join(lines[1]), &lines, 520);
        let mut learner = Learner::observes(port, 2, last - lacks);
        assert_eq!(learner.sync(), Some(sync), "{lines:?}");
    }
}

/// Connections to a port that send nothing, as many as are let in.
fn silent(port: u16, count: usize) -> Vec<TcpStream> {
    let connect = |_| TcpStream::connect(local(port)).ok();
    (0..count).filter_map(connect).collect()
}

/// Clients, and strangers on the ports between the servers, take all the files that they get: logs roll,
/// snapshots are written, members come back and elect another leader all the same.
#[test]
fn floods_leave_file_descriptors_to_the_servers() {
    const KEPT: &str = "may have 256 files open, and the last 64 are kept";
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::local(dir.path(), 3, 0)
        .line("snapCount=50")
        .line("initLimit=100")
        .open_files(256);
    ensemble.start_all_led_by_highest(&[OURS; 3]);
    let mut client = ZkClient::connect(ensemble.addr(1), 60_000).unwrap();
    let flood = |ensemble: &Ensemble, id: usize| {
        let [clients, quorum, election] = ensemble.ports(id);
        let all = [(clients, 300), (quorum, 60), (election, 60)];
        let held = all.map(|(port, count)| silent(port, count));
        ensemble.wait_log(id, KEPT);
        held
    };
    let mut floods: Vec<_> = ensemble.ids().map(|id| flood(&ensemble, id)).collect();
    let snapshots = |id: usize| {
        let files = ensemble.member_dir(id).join("data/version-2");
        let names = std::fs::read_dir(files).unwrap();
        let names = names.map(|entry| entry.unwrap().file_name().into_string().unwrap());
        names.filter(|name| name.starts_with("snapshot.")).count()
    };
    let before: Vec<usize> = ensemble.ids().map(snapshots).collect();
    for n in 0..300 {
        assert_eq!(client.create(&format!("/n{n}"), 0), Ok(0));
    }
    for (id, before) in ensemble.ids().zip(before) {
        wait_until("logs to have rolled", || snapshots(id) > before + 2);
    }
    ensemble.kill(2);
    ensemble.start(2, OURS);
    ensemble.wait_serving();
    floods.push(flood(&ensemble, 2));
    assert_eq!(client.create("/with-all", 0), Ok(0));
    ensemble.kill(3);
    assert_eq!(ensemble.wait_serving(), 2);
    drop(floods);
    for id in [1, 2] {
        wait_until("room for a client", || {
            ZkClient::connect(ensemble.addr(id), 60_000)
                .is_ok_and(|mut client| client.synced("/with-all") == Ok(Some(b"x".to_vec())))
        });
        let log = ensemble.log(id);
        assert!(log.matches(KEPT).count() < 10, "{log}");
        assert!(!log.contains("Too many open files"), "{log}");
    }
}

/// The smallest value of each limit that still admits a request.
const SMALLEST_LIMITS: [(&str, &str); 13] = [
    ("globalOutstandingLimit", "1"),
    ("request_throttle_max_requests", "1"),
    ("request_throttle_stall_time", "1"),
    ("largeRequestThreshold", "1"),
    ("maxBatchSize", "1"),
    ("commitLogCount", "1"),
    ("preAllocSize", "1"),
    ("snapCount", "2"),
    ("snapSizeLimitInKb", "1"),
    ("txnLogSizeLimitInKb", "1"),
    ("leader.maxConcurrentSnapSyncs", "1"),
    ("leader.maxConcurrentDiffSyncs", "1"),
    ("observerMaster.sizeLimit", "1"),
];

#[test]
fn ensemble_with_the_smallest_limits_commits_and_fails_over() {
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::local(dir.path(), 3, 1);
    for (name, value) in SMALLEST_LIMITS {
        ensemble = ensemble.property(&format!("zookeeper.{name}"), value);
    }
    let leader = ensemble.start_all(&[Kind::Ours; 4]);
    let load = Load::start(&ensemble.addrs(), 4, 60_000);
    load.wait_for(20);
    ensemble.kill(leader);
    load.wait_for(20);
    ensemble.start(leader, Kind::Ours);
    ensemble.wait_serving();
    load.wait_for(20);
    check(&mut ensemble, load);
}
