//! Finds machines whose card is a copy of another machine's card, and plans `--reset-clones`.

use super::{Preparation, Problems, Step, members};
use crate::facts::{Machine, Part, SERVICES, Server};

fn advertises(machine: &Machine, other: &Machine) -> bool {
    other.has_host(machine.facts.kafka.settings.tls_address(&machine.name).0, &machine.facts)
}

/// Whether a machine's files show that their ids are not its own. The user may have corrected some of them.
fn has_foreign_ids(machine: &Machine, other: &Machine) -> bool {
    let facts = &machine.facts;
    let list = members::read(&facts.zookeeper.settings);
    let member = facts.zookeeper.stored_id.and_then(|id| list.get(&id));

    member.is_some_and(|member| other.has_host(&member.host, facts))
        || advertises(machine, other)
        || facts.broker_id() != facts.kafka.stored_id
        || !facts.kafka.has_file
}

fn is_clone_of(machine: &Machine, original: &Machine) -> bool {
    let own = &machine.facts;
    let theirs = &original.facts;
    if own.identity == theirs.identity
        || theirs.kafka.stored_id.is_none()
        || theirs.zookeeper.data.is_none()
    {
        return false;
    }

    // The records of any other broker are no copy, whatever the settings are.
    let is_copy = match own.kafka.stored_id {
        Some(id) => theirs.kafka.stored_id == Some(id) && own.cluster_id == theirs.cluster_id,
        None => advertises(machine, original),
    };
    is_copy && has_foreign_ids(machine, original) && !has_foreign_ids(original, machine)
}

impl Preparation {
    pub(super) fn reset_clones(&mut self) -> Result<(), Problems> {
        let mut problems = Vec::new();
        for n in 0..self.machines.len() {
            let machine = &self.machines[n];
            if machine.part == Part::Leaves || machine.installed.is_none() {
                continue;
            }
            let Some(original) = self.machines.iter().find(|one| is_clone_of(machine, one)) else {
                continue;
            };

            if self.options.resets_clones {
                self.reset(n);
            } else {
                problems.push(format!(
                    "{}: it has a copy of the files of {}, as a cloned card has. Add --reset-clones, which moves \
                     that copy aside, and gives the machine its own ids and data",
                    machine.name, original.name
                ));
            }
        }
        if problems.is_empty() { Ok(()) } else { Err(problems) }
    }

    fn reset(&mut self, n: usize) {
        if self.steps.is_empty() {
            self.steps.push((0, Step::Heading("Resetting cloned cards".into())));
        }
        self.steps.push((n, Step::SetAside));

        let Machine { name, facts, .. } = &mut self.machines[n];
        self.notes.push(format!(
            "{name}: the copy stays in folders such as /opt/kafka_data.clone.*. Remove them when all replicas are in sync."
        ));
        for service in SERVICES {
            let server = facts.server_mut(service);
            *server = Server { layout: server.layout.clone(), ..Server::default() };
        }
        facts.is_serving = false;
        facts.is_leader = false;
        facts.cluster = None;
        facts.cluster_id = None;
    }
}
