//! The short form of a plan, and of sentences that several machines have in common.

use super::{Plan, Step};
use crate::facts::{Machine, Runs, SERVICES};

/// Returns one line for each group of machines with the same steps, and the notes.
pub(crate) fn summarize(plan: &Plan, machines: &[Machine]) -> Vec<String> {
    let mut lines = Vec::new();
    for (n, machine) in machines.iter().enumerate() {
        let own_steps = plan.steps.iter().filter(|(m, _)| *m == n);
        let actions = join_distinct(own_steps.filter_map(|(_, step)| name_action(step, machine)));
        lines.extend(actions.map(|actions| format!("{}: {actions}", machine.name)));
    }
    let mut lines = merge_machines(&lines, machines);

    let common = join_distinct(plan.steps.iter().filter_map(|(_, step)| name_common_action(step)));
    lines.extend(common.map(|actions| format!("The cluster: {actions}")));
    if lines.is_empty() {
        lines.push("No machine needs a change.".into());
    }

    lines.extend(merge_machines(&plan.notes, machines).iter().map(|note| format!("Note: {note}")));
    lines
}

fn join_distinct(actions: impl Iterator<Item = String>) -> Option<String> {
    let mut distinct = Vec::new();
    for action in actions {
        if !distinct.contains(&action) {
            distinct.push(action);
        }
    }
    (!distinct.is_empty()).then(|| distinct.join(", "))
}

pub(crate) fn runs_apache(machine: &Machine) -> bool {
    SERVICES.iter().any(|service| machine.facts.server(*service).runs == Some(Runs::Apache))
}

/// Returns `None` for a step that is not about its machine.
pub(crate) fn name_action(step: &Step, machine: &Machine) -> Option<String> {
    Some(match step {
        Step::Install => {
            format!("install version {}", machine.offered.as_deref().unwrap_or_default())
        }
        Step::Adopt(service, layout) => {
            format!("give {service} the user {} and {}", layout.user, layout.config)
        }
        Step::Permit { users, dropped } => name_permission(users, dropped),
        Step::ForwardScripts(scripts) => {
            let mut folders =
                Vec::from_iter(scripts.iter().filter_map(|path| Some(path.rsplit_once('/')?.0)));
            folders.dedup();
            format!("let the start and stop scripts in {} call ours", folders.join(" and "))
        }
        Step::CopyKeys(_) => "copy the certificates".into(),
        Step::CloseFolders => "close the data folders to other users".into(),
        Step::Configure(_) => "write the settings".into(),
        Step::SetMembers(_) => "change ZooKeeper's members".into(),
        Step::Start(service) => format!("start {service}"),
        Step::Restart(_) if runs_apache(machine) => "replace Apache's servers".into(),
        Step::Restart(services) => {
            format!(
                "restart {}",
                Vec::from_iter(services.iter().map(ToString::to_string)).join(" and ")
            )
        }
        Step::Stop(service) => format!("stop {service}"),
        Step::Uninstall => "remove the package".into(),
        Step::StartApache(..) => "start Apache's servers".into(),
        Step::InstallNotifier(_) => "turn notifications on".into(),
        Step::RemoveNotifier => "turn notifications off".into(),
        Step::SetAside => "move the cloned data and settings aside".into(),
        Step::SaveFiles => "back up the ids and the settings".into(),
        Step::RestoreFiles { .. } => "restore the ids, the settings and the znodes".into(),
        Step::RestoreRecords(_) => "restore the records".into(),
        _ => return None,
    })
}

fn name_permission(users: &[String], dropped: &[String]) -> String {
    let mut actions = Vec::new();
    if !users.is_empty() {
        let names = users.join(" and ");
        actions
            .push(format!("let {names} start and stop the units through sudo without a password"));
    }
    if !dropped.is_empty() {
        actions
            .push(format!("remove {} from the rule of sudo for the units", dropped.join(" and ")));
    }
    actions.join(", ")
}

pub(super) fn name_common_action(step: &Step) -> Option<String> {
    Some(match step {
        Step::SendTestMessage(_) => "send a test message".into(),
        Step::Replicate => "give three replicas to each topic".into(),
        Step::Balance => "spread the replicas evenly over all brokers".into(),
        Step::Drain(id) => format!("move all replicas away from broker {id}"),
        Step::RemoveAcls(user) => format!("remove all ACLs of {user}"),
        Step::SaveRecords { .. } => "back up the new records and offsets".into(),
        Step::SaveZnodes => "back up the znodes".into(),
        Step::PruneBackup { removed, .. } => format!("remove {} earlier run(s)", removed.len()),
        Step::RestoreKeys => "restore the folder of the keys if it is missing".into(),
        _ => return None,
    })
}

/// Turns `a: text` and `b: text` into `a, b: text`.
pub(crate) fn merge_machines(lines: &[String], machines: &[Machine]) -> Vec<String> {
    struct Group<'a> {
        names: Vec<&'a str>,
        text: &'a str,
    }

    let mut groups = Vec::<Group>::new();
    for line in lines {
        let named =
            line.split_once(": ").filter(|(name, _)| machines.iter().any(|one| one.name == *name));
        let name = named.map(|(name, _)| name);
        let text = named.map_or(line.as_str(), |(_, text)| text);
        match groups.iter_mut().find(|group| group.text == text) {
            Some(group) => group.names.extend(name),
            None => groups.push(Group { names: Vec::from_iter(name), text }),
        }
    }

    let merged = groups.iter().map(|Group { names, text }| {
        if names.is_empty() { text.to_string() } else { format!("{}: {text}", names.join(", ")) }
    });
    merged.collect()
}
