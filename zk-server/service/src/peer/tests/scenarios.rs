//! One peer between two roles: when it looks again, and what it does when its port is taken.

use bytes::Bytes;
use proto::jute::Jute;
use proto::quorum::{Notification, PacketType, PeerState, QuorumPacket};
use proto::zk::OpCode;
use proto::zk::txn::TxnHeader;

use super::super::{Peer, PeerEvent, PeerInput, PeerOutput, PeerSettings, PeerStart};
use crate::ids::{Epoch, LinkId, Now, ServerId, Zxid};
use crate::peer::io::Port;
use crate::quorum::View;
use crate::store::orders::{DiskDone, DiskOrder};
use crate::tree::{Database, EphemeralTypes};
use crate::zab::testing::reconfig;
use crate::{core, election, zab};

fn at(ms: u64) -> Now {
    Now { mono_us: 1_000_000 + ms * 1000, wall_ms: 0 }
}

struct Alone {
    peer: Peer,
    out: Vec<PeerOutput>,
}

impl Alone {
    fn new(id: i64, lines: &str, delay_ms: u64) -> Self {
        Self::with(id, lines, |settings| {
            settings.observer_election_delay_ms = delay_ms;
        })
    }

    fn with(id: i64, lines: &str, change: impl FnOnce(&mut PeerSettings)) -> Self {
        let id = ServerId(id);
        let mut settings = PeerSettings {
            id,
            server: core::Settings { server_id: id, ..core::Settings::default() },
            zab: zab::Settings::DEFAULT,
            election: election::Settings::default(),
            commit_log_count: 500,
            read_only: false,
            oracle: None,
            sync_enabled: true,
            observer_election_delay_ms: 0,
        };
        change(&mut settings);
        let start = PeerStart {
            doubted: None,
            database: Database::new(EphemeralTypes::default(), true),
            current_epoch: Epoch(0),
            accepted_epoch: Epoch(0),
            active: View::parse("test", lines.as_bytes(), false).unwrap(),
            seen: None,
        };
        let mut alone = Self { peer: Peer::new(settings, start, at(0)), out: Vec::new() };
        alone.gets(0, PeerInput::Tick);
        alone
    }

    fn gets(&mut self, ms: u64, input: PeerInput) {
        self.peer.handle(at(ms), input, &mut self.out);
    }

    fn done(&mut self, ms: u64) {
        for output in std::mem::take(&mut self.out) {
            let done = match output {
                PeerOutput::Disk(DiskOrder::Flush) => DiskDone::Flushed,
                PeerOutput::Disk(DiskOrder::WriteEpoch { which, value }) => {
                    DiskDone::EpochWritten { which, value }
                }
                _ => continue,
            };
            self.gets(ms, PeerInput::Disk(done));
        }
    }

    /// Server 1 leads; the connection to it.
    fn follows_one_of_three(&mut self) -> LinkId {
        self.elects_server_1(5);
        let link = LinkId::FIRST_DIALLED;
        self.gets(6, PeerInput::Connected { link });
        link
    }

    fn elects_server_1(&mut self, ms: u64) {
        for (from, state) in [(1, PeerState::Leading), (3, PeerState::Following)] {
            let notification = Notification {
                state,
                leader: 1,
                zxid: 0,
                round: 1,
                peer_epoch: 4,
                version: Notification::VERSION,
                config: Bytes::new(),
            };
            self.gets(ms, PeerInput::Notification { from: ServerId(from), notification });
        }
        assert_eq!(self.peer.status().state, PeerState::Following);
    }

    /// Follows server 1 from `ms` on; the connection to it, and when it was asked for.
    fn dials_server_1(&mut self, mut ms: u64) -> (LinkId, u64) {
        self.out.clear();
        self.elects_server_1(ms);
        loop {
            let dialled = self.out.iter().find_map(|o| match o {
                PeerOutput::Dial { link, .. } => Some(*link),
                _ => None,
            });
            if let Some(link) = dialled {
                self.gets(ms, PeerInput::Connected { link });
                return (link, ms);
            }
            let next = self.peer.next_deadline().unwrap();
            ms = (next - at(0).mono_us).div_ceil(1000);
            self.gets(ms, PeerInput::Tick);
        }
    }

    /// The connection has ended before a packet, and so do all that follow. When this server looks for a leader again.
    fn is_turned_away(&mut self, mut link: LinkId, mut ms: u64) -> u64 {
        loop {
            self.out.clear();
            let reason = "closed".to_owned();
            self.gets(ms, PeerInput::Gone { link, reason });
            if self.peer.learner().is_none() {
                self.done(ms);
                return ms;
            }
            ms = (self.peer.next_deadline().unwrap() - at(0).mono_us).div_ceil(1000);
            self.gets(ms, PeerInput::Tick);
            link = LinkId(link.0 + 1);
            self.gets(ms, PeerInput::Connected { link });
        }
    }

    fn asks(&self) -> bool {
        let asks = |o: &PeerOutput| matches!(o, PeerOutput::Notify { .. });
        self.out.iter().any(asks)
    }
}

const OBSERVED: &str = "server.1=a:1:2\nserver.2=b:1:2:observer\n";

/// `observer.election.DelayMs` limits the delay after its leader has gone.
#[test]
fn an_observer_waits_before_it_looks_again() {
    for (delay_ms, waits) in [(0, false), (300, true)] {
        let mut alone = Alone::new(2, OBSERVED, delay_ms);
        assert!(alone.asks());
        let leads = Notification {
            state: PeerState::Leading,
            leader: 1,
            zxid: 0,
            round: 1,
            peer_epoch: 0,
            version: Notification::VERSION,
            config: bytes::Bytes::new(),
        };
        let from = 1;
        alone.gets(5, PeerInput::Notification { from: ServerId(from), notification: leads });
        let link = LinkId::FIRST_DIALLED;
        alone.gets(6, PeerInput::Connected { link });
        assert_eq!(alone.peer.status().state, PeerState::Observing);
        alone.done(6);
        let ms = alone.is_turned_away(link, 7);
        assert!(alone.peer.is_looking());
        assert_eq!(alone.asks(), !waits);
        if waits {
            let next = alone.peer.next_deadline().unwrap();
            let range = at(ms).mono_us..at(ms + 300).mono_us;
            assert!(range.contains(&next), "{next}");
            alone.gets(ms + 300, PeerInput::Tick);
            assert!(alone.asks());
        }
    }
}

/// Without its disk, the observer would log behind a gap.
#[test]
fn an_observer_without_a_log_begins_with_its_disk_when_it_gets_a_vote() {
    let lines = |role: &str| format!("server.1=a:1:2\nserver.2=b:1:2:{role}\nserver.3=c:1:2\n");
    let mut alone = Alone::with(2, &lines("observer"), |settings| {
        settings.sync_enabled = false;
    });
    alone.out.clear();
    let (zxid, record) = (Zxid(0x1_0000_0001), Bytes::new());
    let append = DiskOrder::Append { zxid, record };
    alone.peer.send_disk_order(append, &mut alone.out);
    let reloads = |alone: &mut Alone| {
        alone.peer.begin_election(&mut alone.out);
        let orders = std::mem::take(&mut alone.out);
        let reload = |output: &PeerOutput| matches!(output, PeerOutput::Disk(DiskOrder::Reload));
        orders.iter().any(reload)
    };
    assert!(!reloads(&mut alone), "an observer still");
    let view = View::parse("test", lines("participant").as_bytes(), false).unwrap();
    alone.peer.activate_config(view, &mut alone.out);
    assert!(reloads(&mut alone));
}

/// ZooKeeper's own leader gives up, too; see `net/quorum/listen.rs` for when.
#[test]
fn a_leader_without_its_port_does_nothing_and_gives_up() {
    let mut alone = Alone::new(1, "server.1=a:1:2\n", 0);
    let listens = |alone: &Alone, port| {
        let mut all = alone.out.iter();
        all.any(|o| matches!(o, PeerOutput::Listen(p) if *p == port))
    };
    assert!(listens(&alone, Some(Port::Quorum)));
    alone.done(1);
    assert!(alone.peer.server().is_none(), "alone, it is a quorum");
    let reason = "taken".to_owned();
    alone.gets(1500, PeerInput::NotListening { reason });
    assert!(listens(&alone, None));
    alone.done(1500);
    assert_eq!(alone.peer.status().state, PeerState::Leading, "once more");
    alone.out.clear();
    alone.gets(1501, PeerInput::Listening);
    alone.done(1501);
    alone.done(1501);
    assert!(alone.peer.server().is_some());
    assert_eq!(alone.peer.status().current_epoch, Epoch(1));
}

/// The followers continue without the leader's disk. Java's leader would keep in memory what does not get
/// to the disk.
#[test]
fn a_leader_whose_disk_does_not_keep_up_gives_up() {
    let mut alone = Alone::new(1, "server.1=a:1:2\n", 0);
    alone.done(1);
    alone.gets(1, PeerInput::Listening);
    alone.done(1);
    alone.done(1);
    assert!(alone.peer.server().is_some());
    alone.peer.unlogged.most = 1000;
    for n in 2..=12 {
        assert_eq!(alone.peer.status().state, PeerState::Leading);
        let (zxid, record) = (Zxid(1 << 32 | n), Bytes::from_static(&[0; 100]));
        alone.peer.send_disk_order(DiskOrder::Append { zxid, record }, &mut alone.out);
        alone.gets(2, PeerInput::Tick);
    }
    assert!(alone.peer.server().is_none());
    let events = alone.peer.drain_events();
    let gave_up = |e: &PeerEvent| matches!(e, PeerEvent::Abandoned { reason, .. } if reason.contains("does not keep up") && reason.contains("at most 0 MiB"));
    assert!(events.iter().any(gave_up));
    alone.done(3);
    assert!(alone.peer.is_looking() || alone.peer.leader().is_some(), "when the disk has all");
}

/// Of three servers the third has this port.
fn three(port: u16, version: &str) -> String {
    let line = |id: u16| {
        let port = if id == 3 { port } else { 2888 };
        format!("server.{id}=host{id}:{port}:3888:participant;2181\n")
    };
    let lines: String = (1..=3).map(line).collect();
    lines + version
}

/// NEWLEADER brings a learner a configuration that it has missed, and before UPTODATE comes another one, which is not
/// committed yet: that one is in its file when its transaction is logged. After a restart the server must know that this
/// configuration's quorum counts.
#[test]
fn a_configuration_proposed_before_uptodate_is_in_its_file_when_it_is_logged() {
    let mut alone = Alone::with(2, &three(2888, ""), |settings| {
        settings.server.reconfig_enabled = true;
        settings.zab.reconfig_enabled = true;
        settings.election.reconfig = true;
    });
    let link = alone.follows_one_of_three();
    let first = three(2889, "version=400000001");
    let second = three(2890, "version=500000001");
    let logged = Zxid(5 << 32 | 1);
    let proposal = reconfig(logged.0, second.as_bytes());
    let packets = [
        QuorumPacket::leader_info(5),
        QuorumPacket::new(PacketType::Diff, 0),
        QuorumPacket::with_data(PacketType::NewLeader, 5 << 32, first.into_bytes()),
        QuorumPacket::with_data(PacketType::Proposal, logged.0, proposal),
        QuorumPacket::new(PacketType::UpToDate, -1),
    ];
    for packet in packets {
        let to_files = packet.kind != PacketType::Proposal;
        alone.gets(7, PeerInput::Packet { link, packet });
        if to_files && alone.peer.server().is_none() {
            alone.done(7);
        }
    }
    assert!(alone.peer.server().is_some(), "it serves");
    let append = alone.out.iter().position(
        |o| matches!(o, PeerOutput::Disk(DiskOrder::Append { zxid, .. }) if *zxid == logged),
    );
    let before = alone.out[..append.unwrap()].iter();
    let files: Vec<(Zxid, bool)> = before
        .filter_map(|o| match o {
            PeerOutput::Configured { view, active } => Some((view.version(), *active)),
            _ => None,
        })
        .collect();
    let second = (logged, false);
    assert_eq!(files, [second, (Epoch(4).zxid(1), true), second]);
}

/// A leader of a later version may know operations that this one does not.
#[test]
fn inapplicable_transaction_is_not_logged() {
    let mut alone = Alone::new(2, &three(2888, ""), 0);
    let link = alone.follows_one_of_three();
    let zxid = 5 << 32 | 1;
    let mut record = TxnHeader { zxid, op: OpCode::Multi.code(), ..TxnHeader::default() }.to_vec();
    // one operation, its type, its body
    1i32.write(&mut record);
    99i32.write(&mut record);
    Some(&b"?"[..]).write(&mut record);
    for packet in [
        QuorumPacket::leader_info(5),
        QuorumPacket::new(PacketType::Diff, zxid),
        QuorumPacket::with_data(PacketType::Proposal, zxid, record),
        QuorumPacket::new(PacketType::Commit, zxid),
    ] {
        let discovers = packet.kind == PacketType::LeaderInfo;
        alone.gets(7, PeerInput::Packet { link, packet });
        if discovers {
            alone.done(7);
        }
    }
    let appended = |o: &PeerOutput| matches!(o, PeerOutput::Disk(DiskOrder::Append { .. }));
    assert!(!alone.out.iter().any(appended));
    let events = alone.peer.drain_events();
    let gave_up = |e: &PeerEvent| matches!(e, PeerEvent::Abandoned { reason, .. } if reason.contains("transaction type 99"));
    assert!(events.iter().any(gave_up), "{events:?}");
}

#[test]
fn leader_that_has_waited_for_a_quorum_is_not_passed_over() {
    let mut alone = Alone::new(2, &three(2888, ""), 0);
    let link = alone.follows_one_of_three();
    let ms = 4 + zab::Settings::DEFAULT.tick_time_ms * zab::Settings::DEFAULT.init_limit;
    alone.gets(ms, PeerInput::Gone { link, reason: "closed".to_owned() });
    alone.done(ms);
    assert!(alone.peer.is_looking());
    alone.elects_server_1(ms);
}

#[test]
fn follower_assumes_a_foreign_voter_only_after_its_leaders_answer() {
    for (rest, is_foreign) in [(&[0u8][..], true), (&[0, 1], false), (&[1], false)] {
        let mut alone = Alone::new(2, &three(2888, ""), 0);
        let link = alone.follows_one_of_three();
        for packet in [
            QuorumPacket::leader_info(5),
            QuorumPacket::new(PacketType::Diff, 0),
            QuorumPacket::new(PacketType::NewLeader, 5 << 32),
            QuorumPacket::new(PacketType::UpToDate, -1),
            QuorumPacket::with_data(PacketType::Revalidate, 0, [&[0; 8], rest].concat()),
        ] {
            assert!(!alone.peer.learner().unwrap().has_foreign_voter());
            alone.gets(7, PeerInput::Packet { link, packet });
            alone.done(7);
        }
        assert_eq!(alone.peer.learner().unwrap().has_foreign_voter(), is_foreign);
    }
}

/// A member with data from before a reconfig, or with another server's port in its configuration, is refused until an
/// operator fixes it.
#[test]
fn rejected_learner_backs_off_and_votes_at_once() {
    let mut alone = Alone::new(2, &three(2888, ""), 0);
    let turned_away = |alone: &mut Alone, ms| {
        let (link, dialled) = alone.dials_server_1(ms);
        let ended = alone.is_turned_away(link, dialled);
        assert!(alone.asks(), "an election begins");
        // Until then others have the time to elect another leader.
        (dialled, ended + 1000)
    };
    let mut ms = 5;
    let mut dialled = Vec::new();
    for _ in 0..9 {
        let (at, next) = turned_away(&mut alone, ms);
        dialled.push(at);
        ms = next;
    }
    let pauses: Vec<u64> = dialled.windows(2).map(|two| two[1] - two[0]).collect();
    assert_eq!(pauses, [1555, 1555, 1555, 1555, 1555, 1600, 2000, 2000]);
    let is_logged = |e: &PeerEvent| matches!(e, PeerEvent::Zab(zab::Event::TurnedAway { .. }));
    let events = alone.peer.drain_events();
    assert_eq!(events.iter().filter(|e| is_logged(e)).count(), 1);

    // Time spent on other work counts towards the pause.
    let (last, next) = turned_away(&mut alone, ms + 3000);
    assert_eq!(last, ms + 3000);

    let (link, dialled) = alone.dials_server_1(next);
    assert_eq!(dialled, last + 2000);
    for packet in [
        QuorumPacket::leader_info(5),
        QuorumPacket::new(PacketType::Diff, 0),
        QuorumPacket::new(PacketType::NewLeader, 5 << 32),
        QuorumPacket::new(PacketType::UpToDate, -1),
    ] {
        alone.gets(dialled, PeerInput::Packet { link, packet });
        alone.done(dialled);
    }
    assert!(alone.peer.server().is_some(), "it serves");
    let reason = "killed".to_owned();
    alone.gets(dialled, PeerInput::Gone { link, reason });
    alone.done(dialled);
    let mut ms = dialled;
    for _ in 0..2 {
        let (dialled, next) = turned_away(&mut alone, ms);
        assert_eq!(dialled, ms, "as at first");
        ms = next;
    }
}
