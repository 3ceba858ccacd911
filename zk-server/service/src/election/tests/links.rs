//! Dialing, closing and reporting of election connections.

use std::assert_matches;
use std::collections::BTreeMap;
use std::net::IpAddr;

use bytes::Bytes;
use proto::quorum::{Address, InitialMessage};

use super::super::links::{DialFailure, Links, Order, Wire};
use crate::ids::{Now, ServerId};

fn at(ms: u64) -> Now {
    Now { mono_us: ms * 1000, wall_ms: 0 }
}

fn address(id: i64) -> Address {
    Address { host: format!("h{id}"), port: 3888 }
}

fn links(me: i64) -> Links {
    let mut links = Links::new(ServerId(me));
    links.configure((1..=3).map(|id| (ServerId(id), vec![address(id)])).collect());
    links
}

fn from(server: i64) -> InitialMessage {
    InitialMessage { server, addresses: vec![address(server)] }
}

fn ip(last: u8) -> IpAddr {
    [10, 0, 0, last].into()
}

fn message() -> Bytes {
    Bytes::from_static(b"vote")
}

fn orders(f: impl FnOnce(&mut Vec<Order>)) -> Vec<Order> {
    let mut out = Vec::new();
    f(&mut out);
    out
}

fn dial(server: i64) -> Order {
    Order::Dial { server: ServerId(server), addresses: vec![address(server)] }
}

fn kept(wire: Wire, server: i64) -> [Order; 2] {
    [
        Order::Keep { wire, server: ServerId(server) },
        Order::Reach { server: ServerId(server), gone: false },
    ]
}

#[test]
fn the_higher_id_dials_and_keeps() {
    let mut two = links(2);
    let out = orders(|out| two.send(ServerId(1), message(), true, at(0), out));
    assert_eq!(out, [dial(1)]);
    let out = orders(|out| two.send(ServerId(1), message(), true, at(1), out));
    assert_eq!(out, [], "one try at a time");
    let out = orders(|out| two.on_dialled(ServerId(1), Wire(7), ip(1), at(2), out));
    assert_eq!(out, kept(Wire(7), 1));
    let out = orders(|out| two.send(ServerId(1), message(), true, at(3), out));
    let write = Order::Write { wire: Wire(7), message: message() };
    assert_eq!(out, [write]);
}

#[test]
fn the_lower_id_dials_and_is_dialled_back() {
    let mut one = links(1);
    let out = orders(|out| one.send(ServerId(2), message(), true, at(0), out));
    assert_eq!(out, [dial(2)]);
    let out = orders(|out| one.on_dialled(ServerId(2), Wire(1), ip(2), at(1), out));
    assert_eq!(out, [held(Wire(1), 2)]);
    let mut two = links(2);
    let out = orders(|out| two.on_accepted(Wire(1), ip(1), from(1), at(1), out));
    assert_eq!(out, [held(Wire(1), 1), dial(1)]);
    let out = orders(|out| two.on_dialled(ServerId(1), Wire(2), ip(1), at(2), out));
    assert_eq!(out[0], Order::Close { wire: Wire(1) });
    assert_eq!(out[1..], kept(Wire(2), 1));
    let out = orders(|out| one.on_accepted(Wire(2), ip(2), from(2), at(2), out));
    assert_eq!(out[0], Order::Close { wire: Wire(1) });
    assert_eq!(out[1..], kept(Wire(2), 2));
    // A second connection takes the place of the first.
    let out = orders(|out| one.on_accepted(Wire(3), ip(2), from(2), at(3), out));
    assert_eq!(out[0], Order::Close { wire: Wire(2) });
    let out = orders(|out| one.on_closed(Wire(2), at(4), out));
    assert_eq!(out, [], "the old one is nobody's");
}

/// A connection that waits for the one that the higher id makes.
fn held(wire: Wire, server: i64) -> Order {
    Order::Keep { wire, server: ServerId(server) }
}

#[test]
fn a_server_that_does_not_dial_back_is_tried_again() {
    let mut one = links(1);
    orders(|out| one.send(ServerId(2), message(), true, at(0), out));
    orders(|out| one.on_dialled(ServerId(2), Wire(1), ip(2), at(1), out));
    assert_eq!(one.next_deadline(), Some(10_001_000));
    // as Java's do
    orders(|out| one.on_closed(Wire(1), at(2), out));
    assert_eq!(one.next_deadline(), Some(2_002_000));
    assert_eq!(orders(|out| one.tick(at(2002), out)), [dial(2)]);
    orders(|out| one.on_dialled(ServerId(2), Wire(2), ip(2), at(2003), out));
    let (since, why) = one.contacts()[0].failing.clone().unwrap();
    assert_eq!(since, 1000);
    assert!(why.contains("election port of this server, h1:3888"), "{why}");
}

/// A firewall on the machine of server 1 blocks all incoming connections.
#[test]
fn connection_of_the_lower_id_is_used_when_dialling_back_fails() {
    let (mut one, mut two) = (links(1), links(2));
    orders(|out| one.send(ServerId(2), message(), true, at(0), out));
    orders(|out| one.on_dialled(ServerId(2), Wire(1), ip(2), at(1), out));
    orders(|out| two.on_accepted(Wire(1), ip(1), from(1), at(1), out));
    let why = "h1:3888: no answer in 5000 ms";
    let out = orders(|out| two.on_dial_failed(ServerId(1), DialFailure::Other, why, at(5001), out));
    assert_matches!(&out[0], Order::Warn(text) if text.contains(why) && text.contains("server 1 has made is used"),
        "{out:?}");
    assert_eq!(out[1..], kept(Wire(1), 1));
    assert_eq!(two.connected_servers(), [ServerId(1)]);
    let write = Order::Write { wire: Wire(1), message: message() };
    let out = orders(|out| two.send(ServerId(1), message(), true, at(5002), out));
    assert_eq!(out, std::slice::from_ref(&write));
    assert!(one.connected_servers().is_empty());
    let out = orders(|out| one.on_received(ServerId(2), Wire(1), at(5003), out));
    assert_eq!(out, kept(Wire(1), 2));
    let out = orders(|out| one.send(ServerId(2), message(), true, at(5004), out));
    assert_eq!(out, [write]);
    assert_eq!((one.next_deadline(), two.next_deadline()), (None, None));
}

/// A proxy accepts for a server that is down.
#[test]
fn a_server_that_never_sends_anything_is_not_taken_for_a_twin() {
    let mut links = links(2);
    let mut out = Vec::new();
    for n in 1..=8 {
        links.on_dialled(ServerId(1), Wire(n), ip(1), at(n * 100), &mut out);
        links.send(ServerId(1), message(), true, at(n * 100), &mut out);
        links.on_dialled(ServerId(1), Wire(n), ip(1), at(n * 100), &mut out);
        links.on_closed(Wire(n), at(n * 100 + 1), &mut out);
    }
    let warning = |order: &Order| match order {
        Order::Warn(text) => Some(text.clone()),
        _ => None,
    };
    let warnings: Vec<String> = out.iter().filter_map(warning).collect();
    assert_eq!(warnings.len(), 1, "{warnings:?}");
    assert!(warnings[0].contains("proxy") && !warnings[0].contains("myid"));
}

#[test]
fn an_unreachable_server_is_logged_once_a_minute() {
    let mut three = links(3);
    orders(|out| three.send(ServerId(1), message(), true, at(0), out));
    let why = "h1:3888: Connection refused";
    let out =
        orders(|out| three.on_dial_failed(ServerId(1), DialFailure::Refused, why, at(1), out));
    assert_eq!(
        out,
        [
            Order::Info(format!("Cannot open channel to 1 at election address {why}")),
            Order::Reach { server: ServerId(1), gone: true },
        ]
    );
    let (mut warnings, mut tries) = (0, 0);
    for ms in 2..130_000 {
        if three.next_deadline().is_some_and(|due| due <= ms * 1000) {
            assert_eq!(orders(|out| three.tick(at(ms), out)), [dial(1)]);
            let out = orders(|out| {
                three.on_dial_failed(ServerId(1), DialFailure::Refused, why, at(ms), out)
            });
            (warnings, tries) = (warnings + out.len(), tries + 1);
        }
    }
    assert_eq!(warnings, 2, "once a minute");
    assert!((60..80).contains(&tries), "{tries}");
    // It dials, so it runs; but the address in its message is wrong.
    for second in [130, 132] {
        let out = orders(|out| three.on_accepted(Wire(9), ip(1), from(1), at(second * 1000), out));
        let reach = |gone| Order::Reach { server: ServerId(1), gone };
        assert_eq!(out[..2], [reach(false), held(Wire(9), 1)]);
        assert_eq!(out.last(), Some(&dial(1)));
        orders(|out| three.on_closed(Wire(9), at(second * 1000), out));
        let out = orders(|out| {
            three.on_dial_failed(ServerId(1), DialFailure::Refused, why, at(second * 1000), out)
        });
        assert_eq!(out, [reach(true)], "logged already");
    }
    let out = orders(|out| three.on_dialled(ServerId(1), Wire(10), ip(1), at(133_000), out));
    assert_matches!(&out[0], Order::Info(text) if text.contains("reach again"), "{out:?}");
}

#[test]
fn lost_connection_is_redialled_while_looking() {
    let mut three = links(3);
    for looking in [true, false] {
        orders(|out| three.send(ServerId(1), message(), looking, at(0), out));
        orders(|out| three.on_dialled(ServerId(1), Wire(1), ip(1), at(0), out));
        orders(|out| three.send(ServerId(1), message(), looking, at(1), out));
        let out = orders(|out| three.on_closed(Wire(1), at(2), out));
        assert_eq!(!out.is_empty(), looking);
        orders(|out| three.on_dialled(ServerId(1), Wire(2), ip(1), at(0), out));
        orders(|out| three.on_closed(Wire(2), at(2), out));
        three = links(3);
    }
}

#[test]
fn an_id_that_is_given_twice_names_both() {
    let mut one = links(1);
    let mut other = from(1);
    other.addresses[0].host = "elsewhere".into();
    let out = orders(|out| one.on_accepted(Wire(1), ip(9), other.clone(), at(0), out));
    assert_eq!(out[0], Order::Close { wire: Wire(1) });
    let Order::Warn(text) = &out[1] else { panic!("{out:?}") };
    for part in ["our own ID", "10.0.0.9", "elsewhere:3888", "h1:3888", "myid"] {
        assert!(text.contains(part), "{text}");
    }
    let out = orders(|out| one.on_accepted(Wire(2), ip(9), other, at(1), out));
    assert_eq!(out, [Order::Close { wire: Wire(2) }], "logged once");
    orders(|out| one.on_accepted(Wire(3), ip(3), from(3), at(2), out));
    let out = orders(|out| one.on_accepted(Wire(4), ip(4), from(3), at(3), out));
    assert_matches!(&out[0], Order::Warn(text) if text.contains("Two hosts say that they are server 3: 10.0.0.3"),
        "{out:?}");
}

#[test]
fn servers_of_no_configuration_are_limited() {
    let mut five = Links::new(ServerId(500));
    five.configure(BTreeMap::from([(ServerId(500), vec![address(500)])]));
    let out = orders(|out| five.on_accepted(Wire(1), ip(1), from(4), at(0), out));
    assert_eq!(out, [held(Wire(1), 4), dial(4)], "a joiner");
    let observer = InitialMessage { server: i64::MAX, addresses: Vec::new() };
    let out = orders(|out| five.on_accepted(Wire(2), ip(1), observer, at(0), out));
    assert_eq!(out, kept(Wire(2), -1));
    let out = orders(|out| {
        for id in 0..100 {
            five.on_accepted(Wire(10 + id as u64), ip(1), from(600 + id), at(0), out);
        }
    });
    let warnings = |out: &[Order]| {
        let refused = |order: &&Order| matches!(order, Order::Warn(text) if text.contains("is in no configuration"));
        out.iter().filter(refused).count()
    };
    assert_eq!(warnings(&out), 1, "not for each");
    let out = orders(|out| five.on_accepted(Wire(900), ip(1), from(900), at(60_000), out));
    assert_eq!(out[0], Order::Close { wire: Wire(900) });
    assert_eq!(warnings(&out), 1, "once a minute");
    let mut wildcard = from(499);
    wildcard.addresses[0].host = "0.0.0.0".into();
    let mut alone = Links::new(ServerId(500));
    let out = orders(|out| alone.on_accepted(Wire(5), ip(1), wildcard, at(0), out));
    assert_eq!(out[0], held(Wire(5), 499));
    assert_eq!(out[1..], kept(Wire(5), 499), "nowhere to dial");
}

#[test]
fn peer_link_report() {
    let mut links = links(2);
    let mut out = Vec::new();
    links.send(ServerId(1), message(), true, at(0), &mut out);
    links.on_dial_failed(ServerId(1), DialFailure::Refused, "h1:3888: refused", at(5), &mut out);
    links.on_accepted(Wire(3), ip(3), from(3), at(6), &mut out);
    links.on_received(ServerId(3), Wire(3), at(7), &mut out);
    let contacts = links.contacts();
    assert_eq!(contacts.len(), 2, "of the configuration, without this one");
    assert_eq!(contacts[0].server, ServerId(1));
    assert_eq!(contacts[0].addresses, [address(1)]);
    assert!(!contacts[0].connected);
    let why = "h1:3888: refused".to_owned();
    assert_eq!(contacts[0].failing, Some((5000, why)));
    assert!(contacts[1].connected);
    assert_eq!(contacts[1].last_message_at, Some(7000));
    assert_eq!(contacts[1].failing, None);
}

#[test]
fn peer_with_our_own_id_is_logged_once_a_minute() {
    let mut links = links(2);
    let mut warns = |ms| {
        let out = orders(|out| links.on_accepted(Wire(ms), ip(9), from(2), at(ms), out));
        assert_eq!(out[0], Order::Close { wire: Wire(ms) });
        out.len() == 2
    };
    assert!(warns(1) && !warns(2) && !warns(60_000) && warns(60_001));
}

#[test]
fn name_without_an_address_gets_a_warning_only_if_it_stays_so() {
    let mut links = links(2);
    orders(|out| links.send(ServerId(1), message(), true, at(0), out));
    let mut fail = |ms| {
        orders(|out| links.on_dial_failed(ServerId(1), DialFailure::Unresolved, "h1", at(ms), out))
    };

    assert_matches!(fail(1)[..], [Order::Info(_)]);
    assert_matches!(fail(61_000)[..], [Order::Warn(_)]);
}

#[test]
fn connections_that_end_over_and_over_are_logged() {
    let mut links = links(2);
    let mut out = Vec::new();
    let mut round = |n: u64, ms| {
        links.on_accepted(Wire(n), ip(3), from(3), at(ms), &mut out);
        links.on_closed(Wire(n), at(ms + 100), &mut out);
    };
    for n in 1..=7 {
        round(n, n * 500);
    }
    // one that lasts
    links.on_accepted(Wire(9), ip(3), from(3), at(5000), &mut out);
    links.on_closed(Wire(9), at(11_000), &mut out);
    let warnings = |out: &[Order]| {
        let closed = |order: &&Order| matches!(order, Order::Warn(text) if text.contains("Server 3 has closed"));
        out.iter().filter(closed).count()
    };
    assert_eq!(warnings(&out), 0);
    for n in 10..=20 {
        links.on_accepted(Wire(n), ip(3), from(3), at(10_000 + n * 1000), &mut out);
        links.on_closed(Wire(n), at(10_100 + n * 1000), &mut out);
    }
    assert_eq!(warnings(&out), 1);
}

/// Of two servers with one number each takes the other's connection; one that wants SASL ends all of them.
#[test]
fn connections_that_end_at_once_are_redialled_with_a_delay() {
    let mut links = links(2);
    let (mut now, mut dialled) = (0, 0);
    let mut out = orders(|out| links.send(ServerId(1), message(), true, at(0), out));
    while now < 20_000 {
        now += 1;
        if std::mem::take(&mut out).contains(&dial(1)) {
            dialled += 1;
            links.on_dialled(ServerId(1), Wire(now), ip(1), at(now), &mut out);
            links.on_closed(Wire(now), at(now), &mut out);
        }
        links.tick(at(now), &mut out);
    }
    assert!((10..50).contains(&dialled), "{dialled}");
}

#[test]
fn of_the_addresses_that_a_server_names_a_few_are_dialled() {
    let mut links = links(3);
    let many = InitialMessage { server: 2, addresses: (10..500).map(address).collect() };
    let out = orders(|out| links.on_accepted(Wire(1), ip(2), many, at(0), out));
    let dialled = out.iter().find_map(|order| match order {
        Order::Dial { addresses, .. } => Some(addresses.len()),
        _ => None,
    });
    assert_eq!(dialled, Some(9), "its own line and eight");
}

#[test]
fn a_server_that_a_configuration_does_not_name_still_sends_its_addresses() {
    let mut links = links(2);
    let before = links.initial_message().addresses;
    assert!(!before.is_empty());
    links.configure(BTreeMap::from([(ServerId(1), vec![address(1)])]));
    assert_eq!(links.initial_message().addresses, before);
}
