//! The lines between `deploy.sh` and the planner.
//!
//! A line of the request is `KEY VALUE`, and the lines after `machine NAME` belong to that machine. A line of the answer
//! is `VERB MACHINE REST`. `scripts/deploy/steps.sh` has a case for each verb, and never evaluates a line.

use serde_json::json;

use crate::Failure;
use crate::facts::{Goal, Machine, Part, WayBack, Wish};
use crate::plan::{self, Edit, Step, report};

pub(crate) fn read_request(text: &str) -> Result<(Vec<Machine>, Wish), Failure> {
    let (mut machines, mut wish) = (Vec::<Machine>::new(), Wish::default());
    for line in text.lines() {
        let (key, value) = line.split_once(' ').unwrap_or((line, ""));
        let optional = (!value.is_empty()).then(|| value.to_owned());
        match (key, machines.last_mut()) {
            ("--secure", _) => wish.is_secure = true,
            ("--close-plaintext", _) => wish.closes_plaintext = true,
            ("--new-cluster", _) => wish.is_new_cluster = true,
            ("--new-authority", _) => wish.adds_authority = true,
            ("--drop-old-authority", _) => wish.drops_authority = true,
            ("--remove-client", _) => wish.removed_client = optional,
            ("--back-to-apache", _) => wish.goal = Goal::BackToApache,
            ("--uninstall", _) => wish.goal = Goal::Uninstall,
            ("again", _) => wish.is_second_plan = true,
            ("keys", _) => wish.keys = value.into(),
            ("authority", _) => wish.authority = value.into(),
            ("users-authority", _) => wish.users_authority = value.into(),
            ("cluster", _) => {
                wish.known_clusters.push(value.split_whitespace().map(Into::into).collect())
            }
            ("target", _) => wish.target = value.into(),
            ("options", _) => wish.repeated_options = value.into(),
            ("machine", _) => machines.push(Machine {
                name: value.into(),
                is_unreachable: true,
                ..Machine::default()
            }),
            ("stays", Some(machine)) => machine.part = Part::Stays,
            ("joins", Some(machine)) => machine.part = Part::Joins,
            ("leaves", Some(machine)) => machine.part = Part::Leaves,
            ("installed", Some(machine)) => machine.installed = optional,
            ("offered", Some(machine)) => machine.offered = optional,
            ("architecture", Some(machine)) => machine.architecture = value.into(),
            ("clock", Some(machine)) => machine.clock_ms = serde_json::from_str(value)?,
            ("facts", Some(machine)) => {
                (machine.facts, machine.is_unreachable) = (serde_json::from_str(value)?, false)
            }
            ("obstacle", Some(machine)) => machine.facts.obstacles.push(value.into()),
            _ => return Err(Failure::Request(key.into())),
        }
    }
    let is_complete = machines.first().is_some_and(|first| first.part == Part::Stays)
        && machines.iter().all(|one| !one.is_unreachable || one.part == Part::Leaves);
    if is_complete { Ok((machines, wish)) } else { Err(Failure::Request("machine".into())) }
}

pub(crate) fn answer(machines: &[Machine], wish: &Wish) -> Vec<String> {
    let plan = match plan::plan(machines, wish) {
        Ok(plan) => plan,
        Err(problems) => {
            return problems.iter().map(|problem| format!("problem 0 {problem}")).collect();
        }
    };
    let mut lines = vec!["heading 0 Plan".to_owned()];
    lines.extend(
        report::describe_plan(&plan, machines, wish).iter().map(|line| format!("say 0 {line}")),
    );
    lines.push("begin 0".into());
    lines.extend(plan.steps.iter().flat_map(|(n, step)| encode_step(*n, step, machines)));
    lines
}

fn encode_step(n: usize, step: &Step, machines: &[Machine]) -> Vec<String> {
    let change = |progress: &str, function: &str| {
        vec![format!("progress {n} {progress}"), format!("change {n} {function}")]
    };
    let tool = |progress: &str, function: &str| {
        vec![format!("progress {n} {progress}"), format!("call {n} {function}")]
    };
    let give = |edit: &Edit| {
        let files = edit.files.iter().map(|(service, changes)| {
            let ending = if edit.new_files.contains(service) { ".new" } else { "" };
            format!("give {n} {service}{ending} {}", json!(changes))
        });
        Vec::from_iter(files.chain(edit.myid.map(|id| format!("give {n} myid {id}"))))
    };
    match step {
        Step::Heading(heading) => vec![format!("heading {n} {heading}")],
        Step::MakeKeys(hosts) => vec![format!("make-keys {n} {}", hosts.join(" "))],
        Step::MakeRevocations => vec![format!("make-revocations {n}")],
        Step::Send => vec![format!("send {n}")],
        Step::Install => change(
            &format!("installing {}", machines[n].offered.as_deref().unwrap_or_default()),
            "install_package",
        ),
        Step::CopyKeys(keys) => vec![format!("copy-keys {n} {keys:?}")],
        Step::Configure(edit) => [give(edit), change("writing the settings", "configure")].concat(),
        Step::SetMembers(edit) => {
            [give(edit), change("starting zookeeper with the new members", "set_members")].concat()
        }
        Step::Start(service) => {
            change(&format!("starting {service}"), &format!("start_service {service}"))
        }
        Step::Restart(services) => {
            let names = Vec::from_iter(services.iter().map(ToString::to_string));
            change(
                &format!("restarting {}", names.join(" and ")),
                &format!("restart_services {}", names.join(" ")),
            )
        }
        Step::Stop(service) => {
            change(&format!("stopping {service}"), &format!("retire_service {service}"))
        }
        Step::Wait(patience, conditions) => {
            let items = conditions.iter().map(|(m, condition)| format!("{m}:{}", json!(condition)));
            vec![format!("wait {n} {patience:?} {}", Vec::from_iter(items).join(" "))]
        }
        Step::PlanAgain => vec![format!("plan-again {n}")],
        Step::CheckClients => {
            let remaining = machines.iter().enumerate().filter(|(_, one)| one.part != Part::Leaves);
            let lists = remaining.map(|(m, one)| format!("list-clients {m} {}", one.facts.time_s));
            lists.chain([format!("stop-for-clients {n}")]).collect()
        }
        Step::Replicate => tool("adding replicas", "replicate_topics"),
        Step::Balance => tool("moving replicas", "balance_replicas"),
        Step::Drain(id) => tool("moving replicas", &format!("drain_broker {id}")),
        Step::RemoveAcls(user) => tool("removing ACLs", &format!("remove_acls {user}")),
        Step::Uninstall => change("removing the package", "remove_package"),
        Step::StartApache(service, way) => {
            let unit = if let WayBack::Unit(unit) = way { unit } else { "" };
            change(
                &format!("starting Apache's {service}"),
                &format!("start_apache {service} {unit}"),
            )
        }
    }
}
