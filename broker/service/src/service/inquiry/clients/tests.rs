//! Limits and expiry of the list of clients.

use proto_page::clients::ClientList;

use super::*;

fn produce(clients: &Clients, id: &str, version: i16, now_ms: u64) -> Senders {
    let mut senders = Senders::default();
    let identify = || Some(Identity { client_id: id.to_owned(), ..Identity::default() });
    senders.note_request(clients, id, ApiKey::Produce, version, now_ms, identify);
    senders
}

fn verdicts(clients: &Clients, now_ms: u64) -> Vec<String> {
    let list = ClientList::merge(vec![(1, Ok(clients.report(now_ms)))]);
    list.clients
        .iter()
        .map(|one| format!("{} {}", one.identity.client_id, one.verdict().1))
        .collect()
}

#[test]
fn clients_without_connections_are_forgotten_after_a_day() {
    let clients = Clients::default();
    produce(&clients, "gone", 3, 0);
    produce(&clients, "upgraded", 2, 0);
    let _open = [produce(&clients, "upgraded", 3, 0), produce(&clients, "old", 2, 0)];
    assert_eq!(verdicts(&clients, RETENTION_MS - 1), ["old no", "upgraded no", "gone yes"]);
    assert_eq!(verdicts(&clients, RETENTION_MS), ["old no", "upgraded yes"]);
}

#[test]
fn full_list_keeps_old_and_connected_clients_and_counts_the_others() {
    let clients = Clients::default();
    produce(&clients, "old", 2, 0);
    produce(&clients, "gone", 3, 1);
    let open: Vec<_> =
        (0..MAX_CLIENTS).map(|id| produce(&clients, &id.to_string(), 3, 2)).collect();
    let listed = verdicts(&clients, 2);
    assert_eq!((listed.len(), &*listed[0]), (MAX_CLIENTS, "old no"));
    assert!(!listed.contains(&"gone yes".to_owned()));
    assert_eq!(clients.report(2 * RETENTION_MS).dropped, 2);
    drop(open);
    assert_eq!(clients.report(2 * RETENTION_MS).dropped, 0);
}

#[test]
fn known_senders_and_topics_need_no_lock_and_no_copy() {
    let clients = Clients::default();
    let mut senders = produce(&clients, "a", 2, 0);
    senders.note_topic(Direction::Write, "t");
    let before = senders.latest().unwrap().topics[0].load_full();
    senders.note_request(&clients, "b", ApiKey::Metadata, 1, 0, || None);
    let _list = clients.lock();
    for (id, version) in [("a", 3), ("b", 3), ("a", 2)] {
        senders.note_request(&clients, id, ApiKey::Produce, version, 5000, || panic!("{id}"));
        senders.note_topic(Direction::Write, "t");
    }
    assert!(Arc::ptr_eq(&before, &senders.latest().unwrap().topics[0].load_full()));
}

#[test]
fn topics_and_names_are_bounded() {
    let clients = Clients::default();
    let senders = produce(&clients, "a", 3, 0);
    for number in 0..100 {
        senders.note_topic(Direction::Write, &number.to_string());
        senders.note_topic(Direction::Read, &format!("{number:0200}"));
    }
    let client = &clients.report(0).clients[0];
    assert_eq!(
        (client.writes.len(), client.reads.len(), client.has_more_topics),
        (MAX_TOPICS, 10, true)
    );
    assert_eq!(cut_name(&"€".repeat(100)).len(), 255);
}

#[test]
fn each_removed_version_has_its_own_bit() {
    let bits =
        ApiKey::ALL.iter().flat_map(|key| (0..20).map(|version| removed::to_bit(*key, version)));
    assert_eq!(bits.sum::<u32>(), (1 << 26) - 1);
    assert_eq!(
        removed::to_names(removed::to_bit(ApiKey::OffsetCommit, 1)),
        ["OffsetCommit v1".to_owned()].into()
    );
}

#[test]
fn burst_of_new_ids_evicts_one_batch_a_second() {
    let clients = Clients::default();
    (0..MAX_CLIENTS).for_each(|id| drop(produce(&clients, &id.to_string(), 3, 0)));
    for seconds in 1..3 {
        for id in 0..1000 {
            produce(&clients, &format!("new {seconds} {id}"), 3, seconds as u64 * TIME_STEP_MS);
        }
        let new = verdicts(&clients, 0).into_iter().filter(|line| line.starts_with("new"));
        assert_eq!(new.count(), seconds * EVICTED_PER_SCAN);
    }
}
