//! Random histories of a group with members of both protocols. Replies are lost, writes fail, and the coordinator moves.
//! No partition may have two owners, and the group must become stable when the faults end.

use super::*;

const PARTITIONS: i32 = 7;
const STEP_MS: u64 = 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Protocol {
    Consumer,
    Eager,
    Cooperative,
}

#[derive(Debug)]
enum Next {
    Join,
    /// with the assignments, if this member leads a classic group
    Sync(Vec<(String, Bytes)>),
    Heartbeat,
}

#[derive(Debug)]
struct Client {
    protocol: Protocol,
    id: String,
    epoch: i32,
    owned: Vec<i32>,
    /// the last assignment of a member of the consumer protocol; it revokes the rest later
    assigned: Vec<i32>,
    next: Next,
    waits_for: Option<Token>,
}

struct Dice(u64);

impl Dice {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 % bound
    }
}

impl Client {
    fn new(dice: &mut Dice, is_mixed: bool) -> Self {
        let protocols = [Protocol::Consumer, Protocol::Eager, Protocol::Cooperative];
        let protocol = protocols[dice.below(if is_mixed { 3 } else { 1 }) as usize];
        let id = match protocol {
            Protocol::Consumer => format!("m{}", dice.below(u64::MAX)),
            _ => String::new(),
        };
        Self {
            protocol,
            id,
            epoch: 0,
            owned: Vec::new(),
            assigned: Vec::new(),
            next: Next::Join,
            waits_for: None,
        }
    }

    fn send(&mut self, w: &mut World) {
        self.waits_for = match (&self.next, self.protocol) {
            (_, Protocol::Consumer) => {
                let owned = owning("", 0, &self.owned).owned;
                Some(w.send(&HeartbeatRequest { epoch: self.epoch, owned, ..join(&self.id) }))
            }
            (Next::Join, protocol) => {
                if protocol == Protocol::Eager {
                    self.owned.clear();
                }
                let request = JoinRequest {
                    require_known_member_id: true,
                    ..classic_join(&self.id, &self.owned)
                };
                Some(w.submit(|coordinator, now, token| coordinator.join(now, token, request)))
            }
            (Next::Sync(assignments), _) => {
                let request = classic_sync(&self.id, self.epoch, assignments.clone());
                Some(w.submit(|coordinator, now, token| coordinator.sync(now, token, request)))
            }
            (Next::Heartbeat, _) => {
                let error = w.classic_heartbeat(&self.id, self.epoch);
                self.fail(error);
                None
            }
        };
    }

    fn receive(&mut self, reply: Reply) {
        match reply {
            Reply::Heartbeat(Ok(reply)) => {
                self.epoch = reply.epoch;
                self.assigned = reply.assignment.unwrap().iter().map(|one| one.index).collect();
                let added: Vec<i32> =
                    self.assigned.iter().copied().filter(|one| !self.owned.contains(one)).collect();
                self.owned.extend(added);
            }
            Reply::Join(reply) if reply.error == ErrorCode::MEMBER_ID_REQUIRED => {
                self.id = reply.member_id.to_string()
            }
            Reply::Join(reply) if reply.error.is_none() => {
                (self.epoch, self.next) =
                    (reply.generation, Next::Sync(assign_cooperatively(&reply.members)));
            }
            Reply::Sync(reply) if reply.error.is_none() => {
                let assigned = assigned_indexes(&reply.assignment);
                let has_revoked = self.owned.iter().any(|one| !assigned.contains(one));
                self.next = if has_revoked { Next::Join } else { Next::Heartbeat };
                self.owned = assigned;
            }
            Reply::Heartbeat(Err(Refusal { code: error, .. }))
            | Reply::Join(JoinReply { error, .. })
            | Reply::Sync(SyncReply { error, .. }) => self.fail(error),
            other => panic!("{other:?}"),
        }
    }

    fn fail(&mut self, error: ErrorCode) {
        match error {
            ErrorCode::NONE => return,
            ErrorCode::UNKNOWN_MEMBER_ID
            | ErrorCode::FENCED_MEMBER_EPOCH
            | ErrorCode::ILLEGAL_GENERATION => {
                (self.epoch, self.owned, self.assigned) = (0, Vec::new(), Vec::new());
                if error == ErrorCode::UNKNOWN_MEMBER_ID && self.protocol != Protocol::Consumer {
                    self.id.clear();
                }
            }
            ErrorCode::REBALANCE_IN_PROGRESS
            | ErrorCode::NOT_COORDINATOR
            | ErrorCode::COORDINATOR_NOT_AVAILABLE
            | ErrorCode::COORDINATOR_LOAD_IN_PROGRESS => {}
            other => panic!("{other} for {self:?}"),
        }
        self.next = Next::Join;
    }

    /// Closes the consumer, and waits for no reply.
    fn leave(&self, w: &mut World) {
        match self.protocol {
            Protocol::Consumer => drop(w.send(&beat(&self.id, LEAVE_EPOCH))),
            _ => drop(w.coordinator.leave(w.now, "g", &[(identity(&self.id), None)])),
        }
    }
}

/// A classic leader's assignments: round robin, without the partitions that another member still owns.
fn assign_cooperatively(members: &[JoinedMember]) -> Vec<(String, Bytes)> {
    let owned = |member: &JoinedMember| -> Vec<i32> {
        let subscription: ConsumerProtocolSubscription = from_versioned(&member.metadata).unwrap();
        subscription.owned_partitions.into_iter().flat_map(|topic| topic.partitions).collect()
    };
    let mut members: Vec<&JoinedMember> = members.iter().collect();
    members.sort_by_key(|member| &member.member_id);
    let assignment = |(rank, member): (usize, &&JoinedMember)| {
        let is_free = |index: &i32| {
            members.iter().all(|other| other == member || !owned(other).contains(index))
        };
        let indexes: Vec<i32> =
            (0..PARTITIONS).skip(rank).step_by(members.len()).filter(is_free).collect();
        (member.member_id.to_string(), assignment_bytes(&indexes))
    };
    members.iter().enumerate().map(assignment).collect()
}

fn owned_partitions(clients: &[Client]) -> Vec<i32> {
    let mut all: Vec<i32> = clients.iter().flat_map(|client| client.owned.clone()).collect();
    all.sort_unstable();
    all
}

fn run(seed: u64) {
    run_with(seed, &Config::default());
}

fn run_with(seed: u64, config: &Config) {
    let mut dice = Dice(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1);
    let is_mixed = !seed.is_multiple_of(3);
    let max_rewritten_bytes = if seed.is_multiple_of(4) { usize::MAX } else { 0 };
    let mut w = World::new(Config { max_rewritten_bytes, ..config.clone() });
    w.set_topic("t", TOPIC, PARTITIONS);
    let mut clients: Vec<Client> = (0..4).map(|_| Client::new(&mut dice, is_mixed)).collect();
    // The faults last less than any timeout. A member that has timed out may read until it learns so.
    for step in 0..1500 {
        let has_faults = step < 600;
        w.holds_appends = has_faults;
        w.wait(if has_faults { STEP_MS } else { 10 * STEP_MS });
        let client = &mut clients[dice.below(4) as usize];
        match if has_faults { dice.below(100) } else { 99 } {
            0 => w.move_coordinator(),
            1 => w.finish_append(Err(ErrorCode::REQUEST_TIMED_OUT)),
            2 => w.finish_append(Err(ErrorCode::NOT_ENOUGH_REPLICAS)),
            3..=4 => std::mem::replace(client, Client::new(&mut dice, is_mixed)).leave(&mut w),
            5..=8 if client.waits_for.take().is_some() => client.next = Next::Join,
            9..=35 if w.in_flight.is_empty() => {}
            9..=35 => {
                w.finish_append(Ok(()));
                w.assert_log_has_the_group();
            }
            _ => match client.waits_for {
                None => {
                    if client.protocol == Protocol::Consumer && dice.below(2) == 0 {
                        client.owned.retain(|one| client.assigned.contains(one));
                    }
                    client.send(&mut w);
                }
                Some(token) => {
                    if let Some(reply) = w.replies.remove(&token) {
                        client.waits_for = None;
                        client.receive(reply);
                    }
                }
            },
        }
        let owned = owned_partitions(&clients);
        assert!(
            owned.windows(2).all(|pair| pair[0] != pair[1]),
            "seed {seed}, step {step}: {clients:#?}"
        );
    }
    let all: Vec<i32> = (0..PARTITIONS).collect();
    assert_eq!(
        (owned_partitions(&clients), w.listed().1),
        (all, "Stable"),
        "seed {seed}: {clients:#?}"
    );
}

#[test]
fn member_joins_a_rebalance_that_all_others_have_left() {
    (1_798_909_073..1_798_909_103).for_each(run);
}

#[test]
fn no_partition_has_two_owners() {
    let base: u64 = std::env::var("TEST_SEED").map_or(0, |seed| seed.parse().unwrap());
    let count = if std::env::var("ENSEMBLES").is_ok() { 2000 } else { 30 };
    (base..base + count).for_each(run);
}

#[test]
fn no_partition_has_two_owners_while_assignments_pause() {
    let config = Config { assignment_pause_per_item_us: 1_000_000, ..Config::default() };
    (0..60).for_each(|seed| run_with(seed, &config));
}
