//! Servers that are none: one that votes with numbers that cannot be, and one that is elected and sends
//! its followers what no leader sends. Real members survive both and serve afterwards. And one that sends what a
//! leader does: what its follower has on disk when it acknowledges it.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use bytes::BytesMut;
use harness::java_or_skip;
use harness::peers::first_or_all;
use harness::proc::{BadDisk, Process, TEST_TIMEOUT, binary, pace_load, wait_until};
use harness::rng::{Rng, seed};
use harness::zk::{Ensemble, Kind};
use proto::quorum::{Notification, PacketType, PeerState, QuorumPacket};
use tokio::runtime::Runtime;
use zk_service::clock::Clock;
use zk_service::ids::ServerId;
use zk_service::net::election::{ElectionNet, ElectionNetSettings, FromServer};
use zk_service::quorum::View;

const OURS: Kind = Kind::Ours;

fn view_of(ensemble: &Ensemble) -> View {
    let text = std::fs::read_to_string(ensemble.write(1)).unwrap();
    let lines: Vec<&str> = text.lines().filter(|l| l.starts_with("server.")).collect();
    View::parse("zoo.cfg", lines.join("\n").as_bytes(), false).unwrap()
}

/// An impostor on a server's election port.
struct FalsePeer {
    runtime: Runtime,
    net: std::sync::Arc<ElectionNet>,
}

impl FalsePeer {
    /// `answer`: its reply to a server's notification.
    fn start(
        me: i64,
        view: &View,
        answer: impl Fn(&Notification) -> Option<Notification> + Send + Sync + 'static,
    ) -> Self {
        let runtime = Runtime::new().unwrap();
        let settings = ElectionNetSettings {
            me: ServerId(me),
            listen_on_all: false,
            connect_timeout: Duration::from_secs(5),
            hello_timeout: Duration::from_secs(5),
            bind_retry: 3,
            keep_alive: false,
            multi_address: false,
            reachability: None,
            tls: None,
            auth: None,
            voter: None,
        };
        let handle = runtime.handle().clone();
        let net = ElectionNet::new(settings, view, Clock::start(), handle, Default::default());
        let replies = std::sync::Arc::downgrade(&net);
        let on_message = move |message| {
            if let (FromServer::Notification { from, notification }, Some(net)) =
                (message, replies.upgrade())
                && let Some(reply) = answer(&notification)
            {
                net.notify(from, &reply);
            }
        };
        runtime.block_on(net.start(on_message)).unwrap();
        Self { runtime, net }
    }

    fn stop(self) {
        self.runtime.shutdown_timeout(TEST_TIMEOUT);
    }
}

fn vote(state: PeerState, leader: i64, zxid: i64, round: i64, peer_epoch: i64) -> Notification {
    Notification {
        state,
        leader,
        zxid,
        round,
        peer_epoch,
        version: Notification::VERSION,
        config: bytes::Bytes::new(),
    }
}

fn no_panics(ensemble: &Ensemble) {
    for id in ensemble.ids() {
        let log = ensemble.member_dir(id).join("server.log");
        let log = std::fs::read_to_string(log).unwrap_or_default();
        assert!(!log.contains("panicked"), "{log}");
    }
}

#[test]
fn votes_that_cannot_be_hold_an_election_up_only_while_they_come() {
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::local(dir.path(), 3, 0);
    let false_two = FalsePeer::start(2, &view_of(&ensemble), |_| None);
    ensemble.start(1, OURS);
    ensemble.start(3, OURS);
    let ends = [0, 1, -1, i64::MAX, i64::MIN, 2];
    let states =
        [PeerState::Looking, PeerState::Leading, PeerState::Following, PeerState::Observing];
    let mut random = Rng::new(seed());
    let until = Instant::now() + Duration::from_secs(3);
    while Instant::now() < until {
        let mut any = || ends[random.below(ends.len())];
        let (leader, zxid, round, epoch) = (any(), any(), any(), any());
        let state = states[random.below(states.len())];
        let mut forged = vote(state, leader, zxid, round, epoch);
        if random.below(4) == 0 {
            forged.config = vec![b'x'; random.below(400_000)].into();
        }
        for to in [1, 3] {
            false_two.net.notify(ServerId(to), &forged);
        }
        pace_load(Duration::from_millis(5));
    }
    false_two.stop();
    ensemble.wait_serving();
    // The real one, whatever was sent in its name.
    ensemble.start(2, OURS);
    ensemble.wait_serving();
    no_panics(&ensemble);
}

fn send(socket: &mut TcpStream, kind: PacketType, zxid: i64, data: Option<&[u8]>) {
    let packet = match data {
        Some(data) => QuorumPacket::with_data(kind, zxid, data.to_vec()),
        None => QuorumPacket::new(kind, zxid),
    };
    let mut bytes = Vec::new();
    packet.encode(&mut bytes);
    let _ = socket.write_all(&bytes);
}

fn receive(socket: &mut TcpStream, buf: &mut BytesMut) -> Option<QuorumPacket> {
    loop {
        if let Ok(Some(packet)) = QuorumPacket::decode(buf, 1 << 20) {
            return Some(packet);
        }
        let mut piece = [0; 4096];
        match socket.read(&mut piece) {
            Ok(n) if n > 0 => buf.extend_from_slice(&piece[..n]),
            _ => return None,
        }
    }
}

/// Packets after LEADERINFO and ACKEPOCH.
type Scene = fn(&mut TcpStream, &mut Rng);

const EPOCH: i64 = 5;
const SNAP: PacketType = PacketType::Snap;

/// A snapshot's beginning: no sessions, no ACLs.
fn empty_begin(socket: &mut TcpStream) {
    send(socket, SNAP, EPOCH << 32, None);
    let _ = socket.write_all(&[0; 8]);
}

const SCENES: &[(&str, Scene)] = &[
    ("it ends", |_, _| {}),
    ("HTTP", |s, _| drop(s.write_all(b"HTTP/1.1 400 Bad Request\r\n\r\n"))),
    ("a packet of 2 GB", |s, _| {
        let _ = s.write_all(&[0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 1, 0x7f, 0xff, 0xff, 0xff]);
    }),
    ("a snapshot with 2^31 sessions", |s, _| {
        send(s, SNAP, EPOCH << 32, None);
        let _ = s.write_all(&i32::MAX.to_be_bytes());
        let _ = s.write_all(&[7; 120]);
    }),
    ("a snapshot with -1 sessions", |s, _| {
        send(s, SNAP, EPOCH << 32, None);
        let _ = s.write_all(&(-1i32).to_be_bytes());
    }),
    ("a path of 2 GB", |s, _| {
        empty_begin(s);
        let _ = s.write_all(&i32::MAX.to_be_bytes());
        let _ = s.write_all(&vec![b'/'; 1 << 20]);
    }),
    ("an ACL list that never ends", |s, _| {
        send(s, SNAP, EPOCH << 32, None);
        let _ =
            s.write_all(&[0, 0, 0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 1, 0x7f, 0xff, 0xff, 0xff]);
        for _ in 0..64 {
            // perms 0 and two empty identities, for up to 64 MB
            if s.write_all(&vec![0; 1 << 20]).is_err() {
                return;
            }
        }
    }),
    // More than its process may grow by.
    ("256 MB of nothing as a snapshot", |s, _| {
        empty_begin(s);
        for _ in 0..256 {
            if s.write_all(&vec![0; 1 << 20]).is_err() {
                return;
            }
        }
    }),
    ("random bytes as a snapshot", |s, random| {
        send(s, SNAP, EPOCH << 32, None);
        let bytes = random.bytes(100_000);
        let _ = s.write_all(&bytes);
    }),
    ("TRUNC to what cannot be", |s, _| send(s, PacketType::Trunc, i64::MAX, None)),
    ("UPTODATE at once", |s, _| send(s, PacketType::UpToDate, -1, None)),
    ("proposals that are none", |s, random| {
        send(s, PacketType::Diff, EPOCH << 32, None);
        let garbage = random.bytes(200);
        send(s, PacketType::Proposal, 1, Some(&garbage));
        send(s, PacketType::Commit, 1, None);
    }),
    ("commits of nothing", |s, _| {
        send(s, PacketType::Diff, EPOCH << 32, None);
        send(s, PacketType::Commit, i64::MAX, None);
    }),
    ("a configuration that is none", |s, random| {
        send(s, PacketType::Diff, 0, None);
        let garbage = random.bytes(2000);
        send(s, PacketType::NewLeader, EPOCH << 32, Some(&garbage));
    }),
    ("packets of all kinds", |s, random| {
        for kind in (0..40).filter_map(PacketType::from_number) {
            let garbage = random.bytes(30);
            send(s, kind, random.below(9) as i64, Some(&garbage));
        }
    }),
];

/// The first packets of a leader and its follower; false when the follower has gone.
fn agree_on_epoch(socket: &mut TcpStream) -> bool {
    socket.set_read_timeout(Some(TEST_TIMEOUT)).unwrap();
    let mut buf = BytesMut::new();
    if receive(socket, &mut buf).is_none() {
        return false;
    }
    let protocol = 0x10000i32.to_be_bytes();
    send(socket, PacketType::LeaderInfo, EPOCH << 32, Some(&protocol));
    receive(socket, &mut buf).is_some()
}

/// Servers 2 and 3, which agree that the third leads, and its quorum port.
fn false_quorum(ensemble: &Ensemble) -> (TcpListener, [FalsePeer; 2]) {
    let view = view_of(ensemble);
    let port = view.server(ServerId(3)).unwrap().addresses[0].1;
    let listener = TcpListener::bind(SocketAddr::from((Ipv4Addr::LOCALHOST, port))).unwrap();
    let votes = |state| {
        move |notification: &Notification| {
            let looking = notification.state == PeerState::Looking;
            looking.then(|| vote(state, 3, 0, notification.round, 0))
        }
    };
    let two = FalsePeer::start(2, &view, votes(PeerState::Following));
    let three = FalsePeer::start(3, &view, votes(PeerState::Leading));
    (listener, [two, three])
}

#[test]
fn a_false_leader_breaks_no_follower() {
    let dir = tempfile::tempdir().unwrap();
    let mut ensemble = Ensemble::local(dir.path(), 3, 0);
    let (listener, [two, three]) = false_quorum(&ensemble);
    ensemble.start(1, OURS);
    let mut random = Rng::new(seed());
    let mut most = 0;
    for (what, scene) in SCENES {
        let mut socket = loop {
            let (mut socket, _) = listener.accept().unwrap();
            if agree_on_epoch(&mut socket) {
                break socket;
            }
        };
        socket.set_write_timeout(Some(TEST_TIMEOUT)).unwrap();
        scene(&mut socket, &mut random);
        most = most.max(ensemble.process(1).resident_kb());
        // Then nothing more comes.
        let _ = socket.shutdown(std::net::Shutdown::Write);
        let end = socket.read_to_end(&mut Vec::new());
        let open = end.is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock);
        assert!(!open, "{what}: the follower is still there");
    }
    assert!(most < 200 << 10, "{most} KiB");
    two.stop();
    three.stop();
    drop(listener);
    wait_until("the follower to notice", || {
        ensemble.mode(1).is_none() && !ensemble.four_letter(1, "srvr").is_empty()
    });
    ensemble.start(2, OURS);
    ensemble.start(3, OURS);
    ensemble.wait_serving();
    no_panics(&ensemble);
}

const KEPT: &[u8] = b"what the leader counts on from here on";

/// The transaction that creates `/kept`.
fn creates_kept(zxid: i64) -> Vec<u8> {
    let mut txn = Vec::new();
    let text = |txn: &mut Vec<u8>, text: &[u8]| {
        txn.extend((text.len() as i32).to_be_bytes());
        txn.extend(text);
    };
    // session, its number of the request, zxid, time, type
    txn.extend(1i64.to_be_bytes());
    txn.extend(1i32.to_be_bytes());
    txn.extend(zxid.to_be_bytes());
    txn.extend(1_700_000_000_000i64.to_be_bytes());
    txn.extend(1i32.to_be_bytes());
    text(&mut txn, b"/kept");
    text(&mut txn, KEPT);
    // one entry: all permissions for every client
    txn.extend([0, 0, 0, 1, 0, 0, 0, 31]);
    text(&mut txn, b"world");
    text(&mut txn, b"anyone");
    // not ephemeral; the parent's cversion
    txn.extend([0, 0, 0, 0, 1]);
    txn
}

/// Synchronises one follower by DIFF up to NEWLEADER, and gives its connection.
fn sends_history(listener: &TcpListener) -> TcpStream {
    loop {
        let (mut socket, _) = listener.accept().unwrap();
        if !agree_on_epoch(&mut socket) {
            continue;
        }
        let zxid = 1 << 32 | 1;
        send(&mut socket, PacketType::Diff, zxid, None);
        let txn = creates_kept(zxid);
        send(&mut socket, PacketType::Proposal, zxid, Some(&txn));
        send(&mut socket, PacketType::Commit, zxid, None);
        send(&mut socket, PacketType::NewLeader, EPOCH << 32, None);
        return socket;
    }
}

/// Repeats until a follower has acknowledged NEWLEADER.
fn synchronise(listener: &TcpListener) {
    loop {
        let mut socket = sends_history(listener);
        let mut buf = BytesMut::new();
        while let Some(packet) = receive(&mut socket, &mut buf) {
            if packet.kind == PacketType::Ack && packet.zxid == EPOCH << 32 {
                return;
            }
        }
    }
}

/// Whether a file of this folder has the transaction.
fn has_kept(files: &Path) -> bool {
    let Ok(files) = std::fs::read_dir(files) else {
        return false;
    };
    let mut files = files.map(|file| std::fs::read(file.unwrap().path()).unwrap_or_default());
    files.any(|bytes| bytes.windows(KEPT.len()).any(|window| window == KEPT))
}

/// A leader counts on every server that has acknowledged NEWLEADER: what was committed before lies on its disk
/// (ZOOKEEPER-3911, 4643). With 3.6.2 it does not: its epoch is written and acknowledged first, and when such
/// members are a part of the quorum and die then, the ensemble loses what it has committed. That is Java's, and
/// no leader can know; 3.9.5 and ours have written it.
#[test]
fn newleader_ack_implies_synced_history_except_3_6_2() {
    let java = java_or_skip!();
    for (kind, keeps) in
        first_or_all([(OURS, true), (Kind::Java("3.9.5"), true), (Kind::Java("3.6.2"), false)])
    {
        let dir = tempfile::tempdir().unwrap();
        let mut ensemble = Ensemble::local(dir.path(), 3, 0).java(java);
        let (listener, peers) = false_quorum(&ensemble);
        ensemble.start(1, kind);
        synchronise(&listener);
        ensemble.kill(1);
        let files = ensemble.member_dir(1).join("data/version-2");
        let epoch = std::fs::read_to_string(files.join("currentEpoch")).unwrap();
        assert_eq!(epoch.trim(), EPOCH.to_string(), "{kind}");
        assert_eq!(has_kept(&files), keeps, "{kind}");
        for peer in peers {
            peer.stop();
        }
    }
}

/// Killed when the history of a later epoch is in the log and the epoch is not in its file: Apache's servers refuse
/// a folder whose `currentEpoch` is older than its log.
#[test]
fn a_folder_whose_epoch_is_behind_its_log_is_started_from_by_all() {
    let java = java_or_skip!();
    for kind in first_or_all([OURS, Kind::Java("3.9.5"), Kind::Java("3.6.2")]) {
        let dir = tempfile::tempdir().unwrap();
        let mut ensemble = Ensemble::local(dir.path(), 3, 0).java(java);
        let (listener, peers) = false_quorum(&ensemble);
        let disk = BadDisk::new(dir.path());
        disk.fail(&["sync 600000 version-2/log."]);
        let mut command = Command::new(binary("zk-server"));
        command.arg(ensemble.write(1)).envs(disk.variables());
        command.env_remove("SERVER_JVMFLAGS").env_remove("JVMFLAGS");
        let mut member = Process::spawn("member 1", command, &dir.path().join("first.log"));
        let _leader = sends_history(&listener);
        let files = ensemble.member_dir(1).join("data/version-2");
        wait_until("the history to be in the log", || has_kept(&files));
        member.kill();
        // Java 3.6 starts where this is missing, 3.9 also where it is behind.
        assert!(!files.join("currentEpoch").exists());
        for peer in peers {
            peer.stop();
        }
        drop(listener);
        ensemble.start_all(&[kind, OURS, OURS]);
        let kept = ensemble.through(2, |client| client.synced("/kept"));
        assert_eq!(kept.as_deref(), Some(KEPT), "{kind}");
    }
}
