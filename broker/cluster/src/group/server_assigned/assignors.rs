//! The targets of a group's members. Pure. Members are positions in a list.
//!
//! Each assignor returns its own result unchanged. So a new coordinator can compute the targets again to check them.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap, HashMap, HashSet};

use proto::kafka::Uuid;

use super::requests::{Partition, Partitions};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Topic {
    pub(super) id: Uuid,
    pub(super) partitions: i32,
    /// in rising order, and not empty
    pub(super) subscribers: Vec<usize>,
}

impl Topic {
    fn partition(&self, index: i32) -> Partition {
        Partition { topic: self.id, index }
    }

    fn among<'a>(
        &self,
        partitions: &'a Partitions,
    ) -> impl Iterator<Item = &'a Partition> + use<'a> {
        partitions.range(self.partition(0)..self.partition(self.partitions))
    }
}

/// Gives each subscriber a contiguous range of each topic. Topics with the same subscribers and the same number of
/// partitions are assigned alike, which joins rely on.
pub(super) fn range(topics: &[Topic], members: usize) -> Vec<Partitions> {
    let mut targets = vec![Partitions::new(); members];
    for topic in topics {
        let count = topic.partitions as usize;
        let subscribers = topic.subscribers.len();
        let mut indexes = 0..topic.partitions;
        for (rank, member) in topic.subscribers.iter().enumerate() {
            let share = count / subscribers + usize::from(rank < count % subscribers);
            targets[*member]
                .extend(indexes.by_ref().take(share).map(|index| topic.partition(index)));
        }
    }
    targets
}

/// Evens out the partitions over the members, and moves as few as that takes.
///
/// In the result no member has a partition that a member with two fewer partitions subscribes to.
pub(super) fn uniform(topics: &[Topic], current: &[&Partitions]) -> Vec<Partitions> {
    let mut targets = vec![Partitions::new(); current.len()];
    let mut free: Vec<(&Topic, Vec<bool>)> =
        topics.iter().map(|topic| (topic, vec![true; topic.partitions as usize])).collect();
    let positions: HashMap<Uuid, usize> = topics.iter().map(|topic| topic.id).zip(0..).collect();
    for (member, partitions) in current.iter().enumerate() {
        let is_kept = |one: &&Partition| {
            positions.get(&one.topic).is_some_and(|position| {
                let (topic, is_free) = &mut free[*position];
                topic.subscribers.binary_search(&member).is_ok()
                    && is_free.get_mut(one.index as usize).is_some_and(std::mem::take)
            })
        };
        targets[member].extend(partitions.iter().filter(is_kept));
    }

    free.retain(|(_, is_free)| is_free.contains(&true));
    // Topics with few subscribers leave the least choice.
    free.sort_by_key(|(topic, _)| topic.subscribers.len());

    for (topic, is_free) in free {
        let loads =
            topic.subscribers.iter().map(|&member| Reverse((targets[member].len(), member)));
        let mut least_loaded: BinaryHeap<_> = loads.collect();
        for (index, _) in (0..).zip(is_free).filter(|(_, is_free)| *is_free) {
            if let Some(Reverse((load, member))) = least_loaded.pop() {
                targets[member].insert(topic.partition(index));
                least_loaded.push(Reverse((load + 1, member)));
            }
        }
    }

    let topics = topics.iter().map(|topic| (topic.id, topic)).collect();
    while even_out(&mut targets, &topics) {}
    targets
}

/// Moves partitions from the most loaded members to the least loaded. Returns whether any has moved.
fn even_out(targets: &mut [Partitions], topics: &HashMap<Uuid, &Topic>) -> bool {
    let mut by_load: BTreeSet<(usize, usize)> =
        targets.iter().map(Partitions::len).zip(0..).collect();
    let mut has_moved = false;

    // pairs of which the first has nothing for the second
    let mut unrelated = HashSet::new();
    // A member that can give nothing stays out of this round.
    while let Some((load, donor)) = by_load.pop_last() {
        let mut receivers = by_load.iter().take_while(|(other, _)| other + 1 < load);
        let found = receivers.find_map(|&(other, receiver)| {
            if unrelated.contains(&(donor, receiver)) {
                return None;
            }
            let partition = partition_for(receiver, &targets[donor], topics);
            unrelated.extend(partition.is_none().then_some((donor, receiver)));
            Some((other, receiver, partition?))
        });

        if let Some((other, receiver, partition)) = found {
            targets[donor].remove(&partition);
            targets[receiver].insert(partition);
            by_load.remove(&(other, receiver));
            by_load.extend([(load - 1, donor), (other + 1, receiver)]);
            has_moved = true;
        }
    }
    has_moved
}

/// One of `offered` that the receiver subscribes to. Looks at each topic once.
fn partition_for(
    receiver: usize,
    offered: &Partitions,
    topics: &HashMap<Uuid, &Topic>,
) -> Option<Partition> {
    let mut candidate = *offered.last()?;
    loop {
        let topic = topics.get(&candidate.topic)?;
        if topic.subscribers.binary_search(&receiver).is_ok() {
            return Some(candidate);
        }
        candidate = *offered.range(..topic.partition(0)).next_back()?;
    }
}

/// Gives each partition at least one member, and each member at least one partition of each of its topics.
pub(super) fn share(topics: &[Topic], current: &[&Partitions]) -> Vec<Partitions> {
    let mut targets = vec![Partitions::new(); current.len()];
    for topic in topics {
        let partitions = topic.partitions as usize;
        let members = topic.subscribers.len();
        let pairs = topic.subscribers.iter().enumerate().flat_map(|(rank, member)| {
            topic.among(current[*member]).map(move |one| (one.index as usize, rank))
        });
        let mut add = |index: usize, rank: usize| {
            targets[topic.subscribers[rank]].insert(topic.partition(index as i32));
        };
        if partitions >= members {
            spread(partitions, members, pairs).for_each(|(index, rank)| add(index, rank));
        } else {
            let pairs = pairs.map(|(index, rank)| (rank, index));
            spread(members, partitions, pairs).for_each(|(rank, index)| add(index, rank));
        }
    }
    targets
}

/// Puts each item into one bin, evenly, and keeps as many of the pairs of item and bin in `current` as possible.
fn spread<I: Iterator<Item = (usize, usize)>>(
    items: usize,
    bins: usize,
    current: I,
) -> impl Iterator<Item = (usize, usize)> + use<I> {
    let quota = items / bins;
    let mut larger_bins = items % bins;
    let mut places = vec![None; items];
    let mut loads = vec![0; bins];
    let mut place = |item: usize, bin: usize, places: &mut [Option<usize>]| {
        let is_larger = loads[bin] == quota && larger_bins > 0;
        let fits = places[item].is_none() && (loads[bin] < quota || is_larger);
        if fits {
            larger_bins -= usize::from(is_larger);
            loads[bin] += 1;
            places[item] = Some(bin);
        }
    };

    current.for_each(|(item, bin)| place(item, bin, &mut places));
    let mut bin = 0;
    for item in 0..items {
        while places[item].is_none() && bin < bins {
            place(item, bin, &mut places);
            bin += usize::from(places[item].is_none());
        }
    }
    places.into_iter().enumerate().filter_map(|(item, bin)| Some((item, bin?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Topics for `members`, from a seed. With `is_alike` all members subscribe to all topics.
    fn topics(seed: u64, members: usize, is_alike: bool) -> Vec<Topic> {
        let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
        let mut next = move |bound: u64| {
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            state % bound
        };
        let topic = |n| Topic {
            id: Uuid([n; 16]),
            partitions: 1 + next(20) as i32,
            subscribers: (0..members).filter(|_| is_alike || next(2) == 0).collect(),
        };
        (1..=4).map(topic).filter(|topic| !topic.subscribers.is_empty()).collect()
    }

    fn refs(targets: &[Partitions]) -> Vec<&Partitions> {
        targets.iter().collect()
    }

    fn holders(targets: &[Partitions], partition: Partition) -> Vec<usize> {
        (0..targets.len()).filter(|member| targets[*member].contains(&partition)).collect()
    }

    #[test]
    fn uniform_is_complete_even_and_stable() {
        for seed in 0..300 {
            let members = 1 + seed as usize % 9;
            let before = uniform(
                &topics(seed + 1000, members, false),
                &refs(&vec![Partitions::new(); members]),
            );
            let topics = topics(seed, members, false);
            let targets = uniform(&topics, &refs(&before));
            let total: i32 = topics.iter().map(|topic| topic.partitions).sum();
            assert_eq!(
                targets.iter().map(Partitions::len).sum::<usize>(),
                total as usize,
                "{seed}"
            );
            for topic in &topics {
                let least = topic.subscribers.iter().map(|one| targets[*one].len()).min().unwrap();
                for index in 0..topic.partitions {
                    let holder = holders(&targets, topic.partition(index))[0];
                    assert!(
                        topic.subscribers.contains(&holder) && targets[holder].len() <= least + 1,
                        "{seed}"
                    );
                }
            }
            assert_eq!(uniform(&topics, &refs(&targets)), targets, "{seed}");
        }
    }

    #[test]
    fn uniform_moves_only_the_share_of_a_new_member() {
        for seed in 0..100 {
            let mut targets = Vec::new();
            for members in 1..12 {
                targets.push(Partitions::new());
                let topics = topics(seed, members, true);
                let next = uniform(&topics, &refs(&targets));
                let total: i32 = topics.iter().map(|topic| topic.partitions).sum();
                assert_eq!(next[members - 1].len(), total as usize / members, "{seed}");
                assert!(
                    next.iter()
                        .zip(&targets)
                        .take(members - 1)
                        .all(|(next, before)| next.is_subset(before))
                );
                targets = next;
            }
        }
    }

    /// Takes minutes if each move tries all topics for each unrelated member.
    #[test]
    fn uniform_passes_over_members_of_other_topics() {
        let topic =
            |n: u128, subscribers| Topic { id: Uuid(n.to_be_bytes()), partitions: 10, subscribers };
        let topics = |readers: Vec<usize>| -> Vec<Topic> {
            let shared = (1..=500).map(|n| topic(n, readers.clone()));
            shared.chain([topic(501, (2..102).collect())]).collect()
        };
        let before = uniform(&topics(vec![0]), &refs(&vec![Partitions::new(); 102]));
        let after = uniform(&topics(vec![0, 1]), &refs(&before));
        assert_eq!((after[0].len(), after[1].len()), (2500, 2500));
    }

    #[test]
    fn range_assigns_equal_topics_alike() {
        let topic = |n| Topic { id: Uuid([n; 16]), partitions: 5, subscribers: vec![0, 2] };
        let targets = range(&[topic(1), topic(2)], 3);
        let indexes =
            |member: usize| -> Vec<i32> { targets[member].iter().map(|one| one.index).collect() };
        assert_eq!(
            [indexes(0), indexes(1), indexes(2)],
            [vec![0, 1, 2, 0, 1, 2], vec![], vec![3, 4, 3, 4]]
        );
    }

    #[test]
    fn share_covers_partitions_and_members_evenly() {
        for seed in 0..100 {
            let mut targets = Vec::new();
            for members in 1..25 {
                targets.push(Partitions::new());
                let topics = topics(seed, members, seed % 2 == 0);
                targets = share(&topics, &refs(&targets));
                for topic in &topics {
                    let of_members =
                        topic.subscribers.iter().map(|one| topic.among(&targets[*one]).count());
                    let of_partitions = (0..topic.partitions)
                        .map(|index| holders(&targets, topic.partition(index)).len());
                    for counts in [of_members.collect::<Vec<_>>(), of_partitions.collect()] {
                        let least = counts.iter().min().unwrap();
                        let most = counts.iter().max().unwrap();
                        assert!(*least >= 1 && most - least <= 1, "{seed}: {counts:?}");
                    }
                }
                assert_eq!(share(&topics, &refs(&targets)), targets, "{seed}");
            }
        }
    }
}
