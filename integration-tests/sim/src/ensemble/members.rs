//! The operator of a dynamic ensemble: starts machines, has them join, leave, move and change their roles
//! by `reconfig` requests, and stops what is no member any more.

use std::collections::BTreeMap;

use harness::rng::Rng;
use proto::quorum::{QuorumConfig, QuorumServer, Role};
use zk_service::ids::ServerId;
use zk_service::quorum::View;

use super::accidents::Step;
use super::operation::Operation;
use super::plan::{MS, SECOND};
use super::scenarios::Scenario;
use super::server::{id_of, index_of};
use super::world::{Event, World};

/// Number of attempts to find a connected client for a request.
const TRIES: u32 = 20;

/// Until then a request for other members may be on its way still.
const ANSWERED_WITHIN: u64 = 3 * SECOND;

const RETURNED: &str = "removed server met an outdated member";

pub(super) const REMOVED_RETURNS: Scenario = Scenario {
    name: "a removed server meets a member that has missed the removal",
    issues: &[],
    premise: &[RETURNED],
    build: |plan, _| {
        (plan.reconfig, plan.spares) = (true, 1);
        plan.replacement_at = Some(2 * SECOND);
    },
};

/// One server's line of the configuration.
pub fn line(id: ServerId, port: u16, role: &str) -> String {
    let election = port + 1000;
    format!("server.{id}=server{id}:{port}:{election}:{role};0.0.0.0:2181")
}

fn role_name(role: Role) -> &'static str {
    match role {
        Role::Participant => "participant",
        Role::Observer => "observer",
    }
}

fn port(server: &QuorumServer) -> u16 {
    server.addresses.first().map_or(2888, |address| address.1)
}

/// The lines of a configuration as a request or a joiner's file has them.
fn lines(config: &QuorumConfig) -> String {
    let text = config.to_string();
    let lines = text.lines().filter(|line| !line.starts_with("version"));
    lines.collect::<Vec<_>>().join("\n")
}

/// Requested change of the members, with the servers that must run for it.
struct Change {
    joining: Vec<(ServerId, String)>,
    leaving: Option<ServerId>,
    members: Option<String>,
}

impl Change {
    fn of(joining: Vec<(ServerId, String)>, leaving: Option<ServerId>) -> Option<Self> {
        Some(Self { joining, leaving, members: None })
    }
}

impl World {
    /// The operator wants other members, soon.
    pub(super) fn change_members(&mut self, rng: &mut Rng) {
        let at = self.now + rng.next_u64() % (2 * SECOND);
        self.ask_for_members(rng, at);
    }

    pub(super) fn change_members_now(&mut self, rng: &mut Rng) {
        self.ask_for_members(rng, self.now);
    }

    fn ask_for_members(&mut self, rng: &mut Rng, at: u64) {
        let Some(change) = self.choose_change(rng) else {
            return;
        };
        // A machine that left, and comes back with another list over its files, may know of a change that the others have
        // not put in force yet. No operator does that while the ensemble is down.
        if self.leader().is_none() {
            return;
        }
        for (id, line) in &change.joining {
            self.enlist(*id, line);
        }
        let joining: Vec<String> = change.joining.into_iter().map(|(_, line)| line).collect();
        let operation = Operation::Reconfig {
            joining: joining.join(","),
            leaving: change.leaving.map(|id| id.to_string()).unwrap_or_default(),
            members: change.members,
        };
        let config = self.facts.config_of(self.facts.last_committed());
        self.schedule(at, Event::Ask { operation, config, tries: TRIES });
    }

    fn choose_change(&self, rng: &mut Rng) -> Option<Change> {
        let config = self.facts.active().config().clone();
        if config.hierarchical {
            return self.weigh(config, rng);
        }
        let leader = self.leader().map(id_of);
        let leader = leader.and_then(|id| config.server(id.0));
        let member = match leader {
            Some(leader) if rng.chance(40) => leader,
            _ => rng.pick(&config.servers),
        };
        let member_id = ServerId(member.id);
        let machines = (0..self.servers.len()).map(id_of);
        let outside: Vec<ServerId> = machines.filter(|&id| config.server(id.0).is_none()).collect();
        let newcomer = (!outside.is_empty()).then(|| *rng.pick(&outside));
        let votes = member.role == Role::Participant;
        // One damaged server must not be too much.
        let spare = config.voter_count() > 3;
        let participant = |id| (id, line(id, 2888, "participant"));
        match (rng.below(6), newcomer) {
            (0, Some(id)) => {
                let role = *rng.pick(&["participant", "participant", "observer"]);
                Change::of(vec![(id, line(id, 2888, role))], None)
            }
            (1, _) if spare || !votes => Change::of(Vec::new(), Some(member_id)),
            (2, Some(id)) if votes => Change::of(vec![participant(id)], Some(member_id)),
            (3, _) if spare || !votes => {
                let role = if votes { "observer" } else { "participant" };
                Change::of(vec![(member_id, line(member_id, port(member), role))], None)
            }
            (4, newcomer) => {
                let mut next = config.clone();
                if spare || !votes {
                    next.servers.retain(|server| server.id != member.id);
                }
                let mut text = lines(&next);
                let mut joining = Vec::new();
                if let Some(id) = newcomer {
                    joining.push(participant(id));
                    text = format!("{text}\n{}", joining[0].1);
                }
                Some(Change { joining, leaving: None, members: Some(text) })
            }
            _ => {
                let moved = line(member_id, port(member) + 1, role_name(member.role));
                Change::of(vec![(member_id, moved)], None)
            }
        }
    }

    /// Changes the weight of one server. All members are listed again, as groups require.
    fn weigh(&self, mut config: QuorumConfig, rng: &mut Rng) -> Option<Change> {
        let voters: Vec<i64> = config.servers.iter().map(|server| server.id).collect();
        // The first server keeps its weight, so that some group has any.
        let id = *rng.pick(voters.get(1..)?);
        config.weights.insert(id, rng.below(3) as i64);
        config.weights.insert(voters[0], 1);
        let members = Some(lines(&config));
        self.has_whole_quorum(config).then_some(Change {
            joining: Vec::new(),
            leaving: None,
            members,
        })
    }

    /// One damaged server must not be too much for these members.
    fn has_whole_quorum(&self, config: QuorumConfig) -> bool {
        let voters = config.servers.iter().map(|server| ServerId(server.id));
        let whole = |id: &ServerId| !self.servers[index_of(*id)].damaged;
        let whole: Vec<ServerId> = voters.filter(whole).collect();
        View::new(config).is_quorum(&whole)
    }

    /// A machine that is no member is started with the members as they are and itself.
    fn enlist(&mut self, id: ServerId, line: &str) {
        let view = self.facts.active();
        if view.server(id).is_some() {
            return;
        }
        let text = format!("{}\n{line}\n", lines(view.config()));
        let now = self.now;
        let Some(server) = self.servers.get_mut(index_of(id)) else {
            return;
        };
        server.enlisted = true;
        server.wanted_until = now + 5 * SECOND;
        if server.live.is_none() {
            let config = QuorumConfig::from_text("a joiner's file", text.as_bytes(), false);
            server.view = View::new(config.expect("lines in the right form"));
            server.seen = None;
            let index = server.index;
            self.schedule(now, Event::Start { server: index });
        }
    }

    pub(super) fn replace_follower(&mut self) {
        let Some(leader) = self.leader() else { return };
        let outdated = (leader + 1 + self.rng.below(2)) % 3;
        let removed = 3 - leader - outdated;
        self.power_cut(outdated);

        let spare = id_of(self.plan.members());
        let joining = line(spare, 2888, "participant");
        self.enlist(spare, &joining);
        let leaving = id_of(removed).to_string();
        let operation = Operation::Reconfig { joining, leaving, members: None };
        let config = self.facts.config_of(self.facts.last_committed());
        self.schedule(self.now + SECOND, Event::Ask { operation, config, tries: TRIES });

        let step = Step::ReturnRemoved { removed, outdated };
        self.schedule(self.now + 6 * SECOND, Event::Accident(step));
    }

    pub(super) fn return_removed(&mut self, removed: usize, outdated: usize) {
        let id = id_of(removed);
        if self.facts.active().server(id).is_some() {
            return;
        }
        self.coverage.happened(RETURNED);

        let is_apart = |server| server == removed || server == outdated;
        self.block(|from, to| is_apart(from) != is_apart(to), self.now + 4 * SECOND);
        self.kill(removed);
        self.enlist(id, &line(id, 2888, "participant"));
        self.start(outdated);
    }

    /// Whether a request for other members may still be on its way.
    pub(super) fn members_may_change(&self) -> bool {
        self.asked_at.is_some_and(|at| self.now < at + ANSWERED_WITHIN)
    }

    /// A client asks for it, as soon as one is connected. With a damaged server, the operator makes one change at a time,
    /// and only to the current configuration. Two changes that each replace a member could together leave two, the damaged
    /// one among them.
    pub(super) fn ask(&mut self, operation: Operation, config: i64, tries: u32) {
        let damaged = self.servers.iter().any(|server| server.damaged);
        let changed = config != self.facts.config_of(self.facts.last_committed());
        // The server may have been damaged since the change was chosen.
        let needs_damaged = match &operation {
            Operation::Reconfig { members: Some(text), .. } => {
                let config = QuorumConfig::from_text("a request", text.as_bytes(), false);
                config.is_ok_and(|config| !self.has_whole_quorum(config))
            }
            _ => false,
        };
        if self.healing || damaged && (changed || needs_damaged || self.members_may_change()) {
            return;
        }
        let ready = (0..self.clients.len()).filter(|&index| self.can_ask(index));
        let ready: Vec<usize> = ready.collect();
        if ready.is_empty() {
            if tries > 0 {
                let tries = tries - 1;
                let at = self.now + 300 * MS;
                let event = Event::Ask { operation, config, tries };
                self.schedule(at, event);
            }
            return;
        }
        let client = *self.rng.pick(&ready);
        self.log(|| format!("client {client} asks for {operation:?}"));
        self.asked_at = Some(self.now);
        self.send_request(client, operation);
    }

    /// Handles the servers that a committed reconfiguration has added or removed.
    pub(super) fn members_changed(&mut self, before: &View, leader: ServerId) {
        let now = self.facts.active().clone();
        self.log(|| format!("members: {}", String::from_utf8_lossy(now.text())));
        let (old, new) = (by_id(before), by_id(&now));
        for (id, server) in &new {
            let what = match old.get(id) {
                None => "member joined",
                Some(was) if was.role != server.role => "member changed its role",
                Some(was) if was.addresses != server.addresses => "member changed its address",
                Some(_) => continue,
            };
            self.coverage.happened(what);
            let server = index_of(*id);
            self.servers[server].enlisted = true;
            // a change that was decided while the others healed
            if self.healing {
                self.schedule(self.now + 10 * MS, Event::Start { server });
            }
        }
        if now.config().weights != before.config().weights {
            self.coverage.happened("weights changed");
        }
        let addresses = |view: &View| view.server(leader).map(|s| s.addresses.clone());
        if !now.is_voter(leader) || addresses(&now) != addresses(before) {
            self.coverage.happened("leader reconfigured away");
        }
        for id in old.keys().filter(|id| !new.contains_key(id)) {
            self.coverage.happened("member left");
            if self.rng.chance(60) {
                let at = self.now + self.rng.next_u64() % (3 * SECOND);
                let server = index_of(*id);
                self.schedule(at, Event::Discharge { server });
            }
        }
    }

    /// The machine of one that is no member any more is stopped.
    pub(super) fn discharge(&mut self, index: usize) {
        let server = &self.servers[index];
        let member = self.facts.active().server(server.id()).is_some();
        if member || self.now < server.wanted_until || self.healing {
            return;
        }
        self.kill(index);
        self.servers[index].enlisted = false;
    }
}

fn by_id(view: &View) -> BTreeMap<ServerId, QuorumServer> {
    let servers = view.config().servers.iter();
    servers.map(|server| (ServerId(server.id), server.clone())).collect()
}
