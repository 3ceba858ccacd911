//! Several links of one id at a leader: twins, and a server whose former link is half open.

use proto::quorum::{LearnerInfo, PROTOCOL_VERSION, PacketType, QuorumPacket};

use super::broadcast::Alone;
use crate::ids::{LinkId, ServerId};
use crate::zab::testing::{at, view, zxid as z};
use crate::zab::{Effect, Event};

/// The second link of server 2.
const SECOND: i64 = 12;

/// Synchronises server 2 on another link, from the same address.
fn connect_again(alone: &mut Alone, link: i64) {
    alone.leader.on_accepted(LinkId(link as u64), "10.0.0.9:4000".parse().unwrap(), at(1));
    let info = LearnerInfo { server: Some(2), protocol: PROTOCOL_VERSION, config_version: Some(0) };
    alone.gets(link, info.packet(PacketType::FollowerInfo, 5));
    alone.gets(link, QuorumPacket::ack_epoch(z(4, 1), None));
    alone.acks(link, z(5, 0));
}

fn last_ping(alone: &Alone, link: i64) -> QuorumPacket {
    let (kind, zxid) =
        alone.to(link).into_iter().rfind(|(kind, _)| *kind == PacketType::Ping).unwrap();
    QuorumPacket::with_data(kind, zxid, bytes::Bytes::new())
}

fn count(alone: &Alone, is_wanted: fn(&Effect) -> bool) -> usize {
    alone.out.iter().filter(|effect| is_wanted(effect)).count()
}

fn warnings(alone: &Alone) -> usize {
    count(alone, |effect| matches!(effect, Effect::Log(Event::Twins { .. })))
}

#[test]
fn late_ack_on_a_former_link_commits_nothing() {
    let mut alone = Alone::new(view(3, 0), false, &[2], &[]);
    alone.write(z(5, 1), None);
    alone.logged(z(5, 1));
    alone.leader.request_round(at(1), &mut alone.out);
    let earlier_ping = last_ping(&alone, 2);

    connect_again(&mut alone, SECOND);
    assert!(alone.to(SECOND).contains(&(PacketType::UpToDate, -1)));
    alone.acks(2, z(5, 1));
    alone.gets(2, earlier_ping);
    assert_eq!((alone.committed(), warnings(&alone)), (None, 0));

    alone.acks(SECOND, z(5, 1));
    assert_eq!(alone.committed(), Some(z(5, 1)));
}

#[test]
fn acks_of_a_twin_count_again_when_it_answers_a_later_ping() {
    let mut alone = Alone::new(view(3, 0), false, &[2], &[]);
    alone.write(z(5, 1), None);
    alone.acks(2, z(5, 1));
    connect_again(&mut alone, SECOND);
    alone.logged(z(5, 1));
    assert_eq!(alone.committed(), None);

    for link in [2, SECOND, 2] {
        alone.gets(link, last_ping(&alone, 2));
    }
    assert_eq!((alone.committed(), warnings(&alone)), (Some(z(5, 1)), 1));
    assert_eq!(count(&alone, |effect| matches!(effect, Effect::Close { .. })), 0);
}

#[test]
fn twins_count_once_for_commits_leases_and_metrics() {
    let mut alone = Alone::new(view(5, 0), false, &[2, 3], &[]);
    connect_again(&mut alone, SECOND);
    let ping = last_ping(&alone, 2);
    alone.write(z(5, 1), None);
    alone.logged(z(5, 1));
    for link in [2, SECOND] {
        alone.gets(link, ping.clone());
        alone.acks(link, z(5, 1));
    }

    let confirmations = |alone: &Alone| count(alone, |e| matches!(e, Effect::Confirmed { .. }));
    assert_eq!((alone.committed(), confirmations(&alone)), (None, 0));
    let status = alone.leader.status();
    assert_eq!((status.synced_followers, status.learners.len()), (2, 2));
    assert_eq!(alone.leader.reported_us(ServerId(2)), None);

    alone.gets(3, ping);
    alone.acks(3, z(5, 1));
    assert_eq!((alone.committed(), confirmations(&alone)), (Some(z(5, 1)), 1));
}

#[test]
fn ninth_link_of_an_id_closes_the_one_that_is_silent_for_the_longest_time() {
    let mut alone = Alone::new(view(3, 0), false, &[2], &[]);
    (SECOND..SECOND + 7).for_each(|link| connect_again(&mut alone, link));
    alone.leader.on_receiving(LinkId(2), at(2));
    connect_again(&mut alone, SECOND + 7);

    let closed = alone.out.iter().filter_map(|effect| match effect {
        Effect::Close { link } => Some(*link),
        _ => None,
    });
    assert_eq!(closed.collect::<Vec<_>>(), [LinkId(SECOND as u64)]);
}
