//! Shares partitions out among the members of a group. Pure. Has the assignors of Kafka's own jar, without racks. `range` and
//! `roundrobin` give Java's assignment. The sticky ones keep Java's promises, but may choose other partitions.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use proto::kafka::encode::EncodeError;
use proto::kafka::internal::consumer_protocol::{
    ConsumerProtocolSubscription, StickyUserData, TopicPartition as Share,
};
use proto::kafka::internal::{from_versioned_or_later, to_versioned};
use proto::kafka::messages::join_group::JoinGroupResponseMember;
use proto::kafka::{Message, Str};

use super::offsets::{TopicPartition, group_by_topic};

/// An entry of `partition.assignment.strategy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Assignor {
    Range,
    RoundRobin,
    Sticky,
    /// as `Sticky`, but a partition moves only after its owner has given it up
    CooperativeSticky,
}

/// The partitions that a member has got in a generation of its group.
#[derive(Debug, Clone)]
pub(super) struct Claim {
    pub(super) partitions: BTreeSet<TopicPartition>,
    pub(super) generation: i32,
}

impl Claim {
    pub(super) const NONE: Self = Self { partitions: BTreeSet::new(), generation: -1 };
}

/// A member, and the topics that it wants.
#[derive(Debug, Clone)]
pub(super) struct Subscriber {
    member_id: Str,
    instance_id: Option<Str>,
    pub(super) topics: Vec<Str>,
    claim: Claim,
}

/// The partitions of each member, in the order of the members.
type Shares = Vec<Vec<TopicPartition>>;

impl Assignor {
    /// The name of the group's protocol.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Range => "range",
            Self::RoundRobin => "roundrobin",
            Self::Sticky => "sticky",
            Self::CooperativeSticky => "cooperative-sticky",
        }
    }

    /// Encodes a subscription. A member that `is_cooperative` still owns the partitions of its claim.
    pub(super) fn write_subscription(
        self,
        topics: &[Str],
        claim: &Claim,
        is_cooperative: bool,
    ) -> Result<Bytes, EncodeError> {
        let mut subscription =
            ConsumerProtocolSubscription { topics: topics.to_vec(), ..Default::default() };
        let claimed = to_shares(claim.partitions.iter().cloned());
        let generation = claim.generation;

        match self {
            Self::Range | Self::RoundRobin => to_versioned(&subscription, 0),
            Self::Sticky => {
                let data = StickyUserData {
                    previous_assignment: claimed,
                    generation,
                    ..Default::default()
                };
                subscription.user_data = Some(data.to_bytes(1)?);
                to_versioned(&subscription, 0)
            }
            Self::CooperativeSticky => {
                if is_cooperative {
                    subscription.owned_partitions = claimed;
                }

                // Leaders that know only version 1 read the generation from the user data.
                subscription.generation_id = generation;
                subscription.user_data = Some(Bytes::copy_from_slice(&generation.to_be_bytes()));
                to_versioned(&subscription, 2)
            }
        }
    }

    /// Decodes a subscription. A member with an unreadable one gets nothing.
    pub(super) fn read_subscription(self, member: &JoinGroupResponseMember) -> Subscriber {
        let read = from_versioned_or_later::<ConsumerProtocolSubscription>(&member.metadata);
        let subscription = read.unwrap_or_default();

        let (claimed, generation) = if self == Self::Sticky {
            let bytes = subscription.user_data.unwrap_or_default();
            let data = StickyUserData::from_bytes(&bytes, 1)
                .or_else(|_| StickyUserData::from_bytes(&bytes, 0));
            let data = data.unwrap_or_default();
            (data.previous_assignment, data.generation)
        } else {
            (subscription.owned_partitions, subscription.generation_id)
        };

        Subscriber {
            member_id: member.member_id.clone(),
            instance_id: member.group_instance_id.clone(),
            topics: subscription.topics,
            claim: Claim { partitions: from_shares(claimed).collect(), generation },
        }
    }

    /// Returns each member's id with its partitions. `counts` has the number of partitions of each topic.
    pub(super) fn assign(
        self,
        mut members: Vec<Subscriber>,
        counts: &BTreeMap<Str, i32>,
    ) -> Vec<(Str, Vec<TopicPartition>)> {
        // Static members come first, by instance id.
        members.sort_by(|a, b| match (&a.instance_id, &b.instance_id) {
            (Some(a), Some(b)) => a.cmp(b),
            (Some(_), None) => std::cmp::Ordering::Less,
            (None, Some(_)) => std::cmp::Ordering::Greater,
            (None, None) => a.member_id.cmp(&b.member_id),
        });

        let mut shares = match self {
            Self::Range => assign_ranges(&members, counts),
            Self::RoundRobin => assign_in_turns(&members, counts),
            Self::Sticky | Self::CooperativeSticky => assign_sticky(&members, counts),
        };
        if self == Self::CooperativeSticky {
            withhold_moving(&members, &mut shares);
        }
        members.into_iter().map(|member| member.member_id).zip(shares).collect()
    }
}

pub(super) fn to_shares(partitions: impl IntoIterator<Item = TopicPartition>) -> Vec<Share> {
    let topics = group_by_topic(partitions.into_iter().map(|partition| (partition, ())));
    let shares = topics.into_iter().map(|(topic, indexes)| Share {
        topic,
        partitions: indexes.into_iter().map(|(index, ())| index).collect(),
        ..Share::default()
    });
    shares.collect()
}

pub(super) fn from_shares(shares: Vec<Share>) -> impl Iterator<Item = TopicPartition> {
    shares.into_iter().flat_map(|share| {
        let topic = share.topic.detach();
        share.partitions.into_iter().map(move |index| (topic.clone(), index))
    })
}

fn all_partitions(counts: &BTreeMap<Str, i32>) -> impl Iterator<Item = TopicPartition> {
    counts.iter().flat_map(|(topic, count)| (0..*count).map(move |index| (topic.clone(), index)))
}

/// Returns the places of the members that want a topic.
fn readers_of(members: &[Subscriber], topic: &Str) -> Vec<usize> {
    (0..members.len()).filter(|at| members[*at].topics.contains(topic)).collect()
}

/// Gives each member a run of each topic. The first members get one partition more if the number does not divide.
fn assign_ranges(members: &[Subscriber], counts: &BTreeMap<Str, i32>) -> Shares {
    let mut shares = vec![Vec::new(); members.len()];
    for (topic, count) in counts {
        let readers = readers_of(members, topic);
        let mut left = 0..*count;
        for (rank, reader) in readers.iter().enumerate() {
            let size = left.len().div_ceil(readers.len() - rank);
            shares[*reader].extend(left.by_ref().take(size).map(|index| (topic.clone(), index)));
        }
    }
    shares
}

fn assign_in_turns(members: &[Subscriber], counts: &BTreeMap<Str, i32>) -> Shares {
    let mut shares = vec![Vec::new(); members.len()];
    let mut turn = 0;
    for partition in all_partitions(counts) {
        let readers = readers_of(members, &partition.0);
        if let Some(&reader) = readers.iter().find(|at| **at >= turn).or(readers.first()) {
            shares[reader].push(partition);
            turn = reader + 1;
        }
    }
    shares
}

/// Leaves each partition with its latest owner, as far as the balance allows.
fn assign_sticky(members: &[Subscriber], counts: &BTreeMap<Str, i32>) -> Shares {
    let mut shares = vec![Vec::new(); members.len()];
    let mut free = Vec::new();
    for partition in all_partitions(counts) {
        let readers = readers_of(members, &partition.0).into_iter();
        let owners = readers.filter(|at| members[*at].claim.partitions.contains(&partition));
        match owners.max_by_key(|at| members[*at].claim.generation) {
            Some(owner) => shares[owner].push(partition),
            None => free.push(partition),
        }
    }

    for partition in free {
        if let Some(reader) = least_loaded(members, &shares, &partition.0) {
            shares[reader].push(partition);
        }
    }

    // Each move lowers the sum of the squares of the loads, so the loop ends.
    while move_one(members, &mut shares) {}
    shares
}

fn least_loaded(members: &[Subscriber], shares: &Shares, topic: &Str) -> Option<usize> {
    readers_of(members, topic).into_iter().min_by_key(|at| shares[*at].len())
}

/// Moves a partition to a member that has at least two fewer. Returns whether there was such a partition.
fn move_one(members: &[Subscriber], shares: &mut Shares) -> bool {
    let mut givers: Vec<usize> = (0..members.len()).collect();
    givers.sort_by_key(|at| Reverse(shares[*at].len()));

    for giver in givers {
        // The last partitions of a share are new to their member, so their move costs nothing.
        for place in (0..shares[giver].len()).rev() {
            let taker = least_loaded(members, shares, &shares[giver][place].0).unwrap_or(giver);
            if shares[taker].len() + 1 < shares[giver].len() {
                let partition = shares[giver].remove(place);
                shares[taker].push(partition);
                return true;
            }
        }
    }
    false
}

/// Leaves out the partitions that another member still owns. That member gives them up, and begins a second rebalance.
fn withhold_moving(members: &[Subscriber], shares: &mut Shares) {
    for (member, share) in members.iter().zip(shares) {
        share.retain(|partition| {
            let owns = |one: &Subscriber| one.claim.partitions.contains(partition);
            owns(member) || !members.iter().any(owns)
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Assigns five partitions of `x` and two of `y`. Each member is given by its topics and its claim in `x`.
    fn assign(assignor: Assignor, members: &[(&str, &[i32])]) -> Vec<String> {
        let members = members.iter().enumerate().map(|(id, (topics, owned))| {
            let topics: Vec<Str> = topics.split(' ').map(Str::from).collect();
            let partitions = owned.iter().map(|index| ("x".into(), *index)).collect();
            let claim = Claim { partitions, generation: id as i32 };
            assignor.read_subscription(&JoinGroupResponseMember {
                member_id: id.to_string().into(),
                metadata: assignor.write_subscription(&topics, &claim, true).unwrap(),
                ..Default::default()
            })
        });
        let counts = BTreeMap::from([("x".into(), 5), ("y".into(), 2), ("unwanted".into(), 1)]);
        let shares = assignor.assign(members.collect(), &counts).into_iter();
        shares
            .map(|(_, share)| share.iter().map(|(topic, n)| format!("{topic}{n}")).collect())
            .collect()
    }

    #[test]
    fn the_first_members_get_one_more() {
        let members = [("x", &[][..]), ("x", &[]), ("x y", &[])];
        assert_eq!(assign(Assignor::Range, &members), ["x0x1", "x2x3", "x4y0y1"]);
        assert_eq!(assign(Assignor::RoundRobin, &members), ["x0x3", "x1x4", "x2y0y1"]);
    }

    #[test]
    fn more_members_than_partitions() {
        assert_eq!(assign(Assignor::Range, &[("y", &[][..]); 3]), ["y0", "y1", ""]);
    }

    #[test]
    fn static_members_are_first() {
        let member = |id: &str, instance_id| Subscriber {
            member_id: id.into(),
            instance_id,
            topics: vec!["x".into()],
            claim: Claim::NONE,
        };
        let members = vec![member("a", None), member("z", Some("1".into()))];
        let shares = Assignor::Range.assign(members, &BTreeMap::from([("x".into(), 1)]));
        assert_eq!(shares[0], ("z".into(), vec![("x".into(), 0)]));
    }

    #[test]
    fn partition_stays_with_its_latest_owner() {
        let members = [("x", &[0, 4, 9][..]), ("x", &[0, 1])];
        assert_eq!(assign(Assignor::Sticky, &members), ["x4x2x3", "x0x1"]);
    }

    #[test]
    fn cooperative_partition_moves_in_two_rounds() {
        let round = |assignor, owned: &[i32]| assign(assignor, &[("x", owned), ("x", &[])]);
        assert_eq!(round(Assignor::Sticky, &[0, 1, 2, 3, 4]), ["x0x1x2", "x4x3"]);
        assert_eq!(round(Assignor::CooperativeSticky, &[0, 1, 2, 3, 4]), ["x0x1x2", ""]);
        assert_eq!(round(Assignor::CooperativeSticky, &[0, 1, 2]), ["x0x1x2", "x3x4"]);
    }
}
