//! Plans for random clusters, compared with a search through all placements, and each refusal.

use proptest::prelude::*;

use super::*;

/// A cluster with brokers `1..` in these racks, and the replicas of each topic's partitions. Rack 0 stands for none.
fn layout(racks: &[u8], topics: &[Vec<Vec<i32>>]) -> Layout {
    let broker =
        |rack: &u8| Broker { rack: (*rack > 0).then(|| rack.to_string()), spare_bytes: None };
    let mut layout =
        Layout { brokers: (1..).zip(racks.iter().map(broker)).collect(), ..Layout::default() };
    for (topic, partitions) in topics.iter().enumerate() {
        for (index, replicas) in (0..).zip(partitions) {
            let partition = Partition {
                replicas: replicas.clone(),
                in_sync: replicas.clone(),
                offline: Vec::new(),
                leader: Some(replicas[0]),
                bytes: (index as u64 * 7 + topic as u64 * 3) % 11,
            };
            let name = TopicPartition::new(&format!("t{topic}"), index);
            layout.partitions.insert(name, partition);
        }
    }
    layout
}

fn first_topic(index: i32) -> TopicPartition {
    TopicPartition::new("t0", index)
}

fn partition(layout: &mut Layout, index: i32) -> &mut Partition {
    layout.partitions.get_mut(&first_topic(index)).unwrap()
}

fn stop(layout: &mut Layout, broker: i32) {
    layout.brokers.remove(&broker);
    for one in layout.partitions.values_mut() {
        one.offline.extend(one.replicas.iter().filter(|id| **id == broker));
        one.in_sync.retain(|id| *id != broker);
        one.leader = one.in_sync.first().copied();
    }
}

fn factor(factor: usize) -> Goal {
    let topics = BTreeSet::from(["t0".to_owned()]);
    Goal::Factor { topics, factor }
}

fn drain(broker: i32) -> Goal {
    Goal::Drain(BTreeSet::from([broker]))
}

fn targets(layout: &Layout, goal: &Goal) -> Vec<(i32, Vec<i32>)> {
    let changes = plan(layout, goal).unwrap().changes.into_iter();
    changes.map(|one| (one.partition.partition, one.to)).collect()
}

/// Returns the cluster after its plan, and checks that a second plan is empty.
fn reach(before: &Layout, goal: &Goal) -> Layout {
    let mut after = before.clone();
    for change in plan(before, goal).unwrap().changes {
        let partition = after.partitions.get_mut(&change.partition).unwrap();
        assert_eq!(partition.replicas, change.from);
        let distinct: BTreeSet<&i32> = change.to.iter().collect();
        assert_eq!(distinct.len(), change.to.len());
        (partition.in_sync, partition.replicas) = (change.to.clone(), change.to);
    }
    assert_eq!(plan(&after, goal).unwrap(), Plan::default());
    after
}

/// Sums of the squares of replicas by partition and rack, by topic and broker, and by broker. Then the number of moves.
fn score(before: &Layout, placement: &[Vec<i32>]) -> [usize; 4] {
    let mut counts: [BTreeMap<(usize, usize), usize>; 3] = Default::default();
    let mut moves = 0;
    for (at, ((name, old), replicas)) in before.partitions.iter().zip(placement).enumerate() {
        for id in replicas {
            let rack = before.brokers[id].rack.as_ref();
            let rack = rack.map_or(0, |rack| rack.parse().unwrap());
            let topic = name.topic[1..].parse().unwrap();
            let keys = [(at, rack), (topic, *id as usize), (0, *id as usize)];
            for (counts, key) in counts.iter_mut().zip(keys) {
                *counts.entry(key).or_default() += 1;
            }
            moves += usize::from(!old.replicas.contains(id));
        }
    }
    let [racks, topics, brokers] = counts.map(|counts| counts.values().map(|n| n * n).sum());
    [racks, topics, brokers, moves]
}

/// Tries each placement in which `is_allowed` accepts the old and the new replicas of all partitions.
fn best_score(before: &Layout, is_allowed: impl Fn(&str, &[i32], &[i32]) -> bool) -> [usize; 4] {
    let ids = || before.brokers.keys().copied();
    let subsets =
        (0..1 << ids().count()).map(|bits| ids().filter(|id| bits >> (id - 1) & 1 == 1).collect());
    let subsets: Vec<Vec<i32>> = subsets.collect();
    let mut placements: Vec<Vec<Vec<i32>>> = vec![Vec::new()];
    for (name, old) in &before.partitions {
        let allowed = subsets.iter().filter(|new| is_allowed(&name.topic, &old.replicas, new));
        let longer = allowed.flat_map(|new| {
            let each = placements.iter();
            each.map(move |start| [start, std::slice::from_ref(new)].concat())
        });
        placements = longer.collect();
    }
    placements.iter().map(|one| score(before, one)).min().unwrap()
}

fn assert_best(before: &Layout, goal: &Goal, is_allowed: impl Fn(&str, &[i32], &[i32]) -> bool) {
    let after = reach(before, goal).partitions.into_values();
    let placement: Vec<Vec<i32>> = after.map(|one| one.replicas).collect();
    for ((name, old), new) in before.partitions.iter().zip(&placement) {
        assert!(is_allowed(&name.topic, &old.replicas, new), "{name}: {new:?}");
    }
    assert_eq!(score(before, &placement), best_score(before, is_allowed));
}

fn contains_all(set: &[i32], part: &[i32]) -> bool {
    part.iter().all(|id| set.contains(id))
}

/// Difference between the brokers with the most and the fewest of `ids`.
fn unevenness(layout: &Layout, ids: impl Iterator<Item = i32>) -> usize {
    let ids: Vec<i32> = ids.collect();
    let counts = layout.brokers.keys();
    let counts = counts.map(|broker| ids.iter().filter(|id| *id == broker).count());
    counts.clone().max().unwrap() - counts.min().unwrap()
}

/// Clusters with up to `max_racks` racks, in which some brokers may be empty. The factor is below the number of brokers.
fn clusters(
    max_brokers: usize,
    max_racks: u8,
    max_topics: usize,
    max_partitions: usize,
) -> impl Strategy<Value = Layout> {
    let counts = (2..=max_brokers).prop_flat_map(|brokers| (Just(brokers), 1..=brokers));
    counts.prop_flat_map(move |(brokers, used)| {
        let ids: Vec<i32> = (1..=used as i32).collect();
        let topic = (1..=used.min(brokers - 1).min(3)).prop_flat_map(move |factor| {
            let replicas = prop::sample::subsequence(ids.clone(), factor).prop_shuffle();
            prop::collection::vec(replicas, 1..=max_partitions)
        });
        let racks = prop::collection::vec(1..=max_racks, brokers);
        let topics = prop::collection::vec(topic, 1..=max_topics);
        (racks, topics).prop_map(|(racks, topics)| layout(&racks, &topics))
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn no_placement_is_better_than_a_balance(before in clusters(4, 3, 2, 2)) {
        assert_best(&before, &Goal::Balance, |_, old, new| old.len() == new.len());
    }

    #[test]
    fn drain_moves_only_the_replicas_of_its_broker(before in clusters(5, 3, 2, 3)) {
        assert_best(&before, &drain(1), |_, old, new| {
            old.len() == new.len() && old.iter().all(|id| new.contains(id) == (*id != 1)) && !new.contains(&1)
        });
    }

    #[test]
    fn new_factor_only_adds_or_removes(before in clusters(4, 3, 2, 4), count in 1..=4_usize) {
        let count = count.min(before.brokers.len());
        assert_best(&before, &factor(count), |topic, old, new| {
            let count = if topic == "t0" { count } else { old.len() };
            new.len() == count && (contains_all(old, new) || contains_all(new, old))
        });
    }

    #[test]
    fn balance_is_even_in_each_topic_and_over_all(before in clusters(7, 1, 6, 20)) {
        let after = reach(&before, &Goal::Balance);
        let topics: BTreeSet<&str> = after.partitions.keys().map(|name| &*name.topic).collect();
        for prefix in topics.into_iter().chain(["t"]) {
            let partitions = after.partitions.iter().filter(|(name, _)| name.topic.starts_with(prefix));
            let replicas = partitions.map(|(_, one)| &one.replicas);
            prop_assert!(unevenness(&after, replicas.clone().flatten().copied()) <= 1, "{prefix}");
            // Over all topics the leaders depend on where the replicas are.
            prop_assert!(prefix == "t" || unevenness(&after, replicas.map(|ids| ids[0])) <= 1, "{prefix}");
        }
    }

    #[test]
    fn balance_keeps_racks_apart(before in clusters(7, 4, 4, 12)) {
        let after = reach(&before, &Goal::Balance);
        let all: BTreeSet<_> = after.brokers.values().map(|broker| &broker.rack).collect();
        for one in after.partitions.values() {
            let used: BTreeSet<_> = one.replicas.iter().map(|id| &after.brokers[id].rack).collect();
            prop_assert_eq!(used.len(), one.replicas.len().min(all.len()));
        }
    }
}

#[test]
fn large_cluster_moves_only_the_share_of_its_new_brokers() {
    let replicas = |at: i32| (0..3).map(|replica| (at + replica) % 6 + 1).collect();
    let topic = |topic: i32| (topic..topic + 6).map(replicas).collect();
    let before = layout(&[0; 9], &(0..100).map(topic).collect::<Vec<_>>());
    let changes = plan(&before, &Goal::Balance).unwrap().changes;
    assert_eq!(changes.iter().flat_map(Change::added).count(), 100 * 6);
}

#[test]
fn small_partitions_move_first() {
    let mut before = layout(&[0, 0], &[vec![vec![1]; 4]]);
    for (index, bytes) in (0..).zip([900, 5, 700, 8]) {
        partition(&mut before, index).bytes = bytes;
    }
    assert_eq!(targets(&before, &Goal::Balance), [(1, vec![2]), (3, vec![2])]);
}

#[test]
fn leaders_are_evened_without_a_copy() {
    let topics = vec![vec![vec![1, 2, 3]]; 6];
    let before = layout(&[0, 0, 0], &topics);
    let plan = plan(&before, &Goal::Balance).unwrap();
    assert_eq!((plan.changes.len(), plan.copies().len()), (4, 0));
    let after = reach(&before, &Goal::Balance);
    let leaders = after.partitions.values().map(|one| one.replicas[0]);
    assert_eq!(unevenness(&after, leaders), 0);
}

#[test]
fn replicas_out_of_sync_are_removed_first() {
    let mut before = layout(&[1, 1, 2], &[vec![vec![3, 1, 2]]]);
    partition(&mut before, 0).in_sync = vec![1, 2];
    assert_eq!(targets(&before, &factor(2)), [(0, vec![1, 2])]);
    partition(&mut before, 0).in_sync = vec![2];
    assert_eq!(targets(&before, &factor(1)), [(0, vec![2])]);
    stop(&mut before, 3);
    assert_eq!(targets(&before, &factor(2)), [(0, vec![1, 2])]);
}

#[test]
fn partitions_that_cannot_move_are_named_and_stay() {
    let mut before = layout(&[0; 4], &[vec![vec![3], vec![1, 3], vec![1], vec![1]]]);
    stop(&mut before, 3);
    let no_leader = (first_topic(0), Obstacle::NoLeader);
    let both = [no_leader.clone(), (first_topic(1), Obstacle::Offline(3))];
    for (goal, skipped, changed) in [
        (Goal::Balance, &both[..], &[2, 3][..]),
        (factor(3), &both, &[2, 3]),
        (drain(1), &both[1..], &[2, 3]),
        (drain(3), &both[..1], &[1]),
    ] {
        let plan = plan(&before, &goal).unwrap();
        let indexes = plan.changes.iter().map(|one| one.partition.partition);
        assert_eq!(indexes.collect::<Vec<_>>(), changed, "{goal:?}");
        assert_eq!(plan.skipped, skipped, "{goal:?}");
    }
}

#[test]
fn unsafe_plans_are_refused() {
    let mut before = layout(&[0, 0, 0], &[vec![vec![1, 2]]]);
    let refusal = |layout: &Layout, goal| plan(layout, &goal).unwrap_err().to_string();
    assert_eq!(
        refusal(&before, factor(4)),
        "Replication factor: 4 larger than available brokers: 3."
    );
    before.min_in_sync.insert("t0".into(), 2);
    assert!(
        refusal(&before, factor(1))
            .starts_with("Topic t0 has min.insync.replicas=2: with 1 replica it")
    );
    let two = Goal::Drain(BTreeSet::from([2, 3]));
    assert!(
        refusal(&before, two)
            .starts_with("Topic t0 has 2 replicas, and the drain would leave 1 running broker.")
    );
    partition(&mut before, 0).bytes = 100;
    before.brokers.get_mut(&3).unwrap().spare_bytes = Some(99);
    assert!(refusal(&before, drain(1)).starts_with("Broker 3 would copy 100 B, and has 99 B free"));
    before.brokers.get_mut(&3).unwrap().spare_bytes = Some(101);
    assert_eq!(targets(&before, &drain(1)), [(0, vec![2, 3])]);
    before.brokers.get_mut(&3).unwrap().rack = Some("a".into());
    assert_eq!(plan(&before, &Goal::Balance), Err(Refusal::Racks));
}
