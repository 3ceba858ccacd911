//! The lines between `deploy.sh` and the planner.
//!
//! A line of the request is `KEY VALUE`, and the lines after `machine NAME` belong to that machine. A line of the answer
//! is `VERB MACHINE REST`. `scripts/deploy/steps.sh` has a case for each verb, and never evaluates a line.

use serde_json::json;

use crate::facts::{Goal, Machine, Options, Part, ServerLayout, Service, WayBack};
use crate::plan::{self, Edit, Needs, Step, report, summary};
use crate::saved::SavedCluster;
use crate::{ADDITIONS, ADMINISTRATORS, Failure, LAYOUTS, PROTOCOL, SAFE_DEFAULTS};

pub(crate) fn read_request(text: &str) -> Result<(Vec<Machine>, Options), Failure> {
    let mut machines = Vec::<Machine>::new();
    let mut options = Options::default();
    for line in text.lines() {
        let (key, value) = line.split_once(' ').unwrap_or((line, ""));
        let optional = (!value.is_empty()).then(|| value.to_owned());
        match (key, machines.last_mut()) {
            ("--secure", _) => options.is_secure = true,
            ("--open", _) => options.is_open = true,
            ("--close-plaintext", _) => options.closes_plaintext = true,
            ("--new-cluster", _) => options.is_new_cluster = true,
            ("--new-authority", _) => options.adds_authority = true,
            ("--drop-old-authority", _) => options.drops_authority = true,
            ("--remove-client", _) => options.removed_client = optional,
            ("--back-to-apache", _) => options.goal = Goal::BackToApache,
            ("--uninstall", _) => options.goal = Goal::Uninstall,
            ("--reset-clones", _) => options.resets_clones = true,
            ("--accept-loss", _) => options.accepts_loss = true,
            ("--notify", _) => options.notified_address = Some(value.into()),
            ("--set", _) => {
                let (name, text) = value.split_once('=').ok_or(Failure::Request(key.into()))?;
                options.changes.insert(name.into(), Some(text.trim().into()));
            }
            ("--unset", _) => {
                options.changes.insert(value.into(), None);
            }
            ("--backup", _) => options.goal = Goal::Backup,
            ("--restore", _) => options.restored_id = Some(value.into()),
            ("--keep", _) => options.kept_runs = Some(serde_json::from_str(value)?),
            ("saved-run", _) => options.saved_runs.push(serde_json::from_str(value)?),
            ("saved", _) => options.saved = Some(SavedCluster::parse(value)?),
            ("protocol", _) if value == ADDITIONS => options.knows_additions = true,
            ("protocol", _) if value == LAYOUTS => options.knows_layouts = true,
            ("protocol", _) if value == ADMINISTRATORS => options.knows_administrators = true,
            ("protocol", _) if value == SAFE_DEFAULTS => options.knows_safe_defaults = true,
            ("protocol", _) => options.wants_summary = value == PROTOCOL,
            ("again", _) => options.is_second_plan = true,
            ("keys", _) => options.keys = value.into(),
            ("authority", _) => options.authority = value.into(),
            ("users-authority", _) => options.users_authority = value.into(),
            ("cluster", _) => {
                options.known_clusters.push(value.split_whitespace().map(Into::into).collect())
            }
            ("target", _) => options.target = value.into(),
            ("options", _) => options.repeated_options = value.into(),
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
                machine.facts = serde_json::from_str(value)?;
                machine.is_unreachable = false;
            }
            ("holdings", Some(machine)) => machine.holdings = serde_json::from_str(value)?,
            ("obstacle", Some(machine)) => machine.facts.obstacles.push(value.into()),
            _ => return Err(Failure::Request(key.into())),
        }
    }

    let is_complete = machines.first().is_some_and(|first| first.part == Part::Stays)
        && machines.iter().all(|one| {
            !one.is_unreachable || one.part == Part::Leaves || options.goal == Goal::Backup
        });
    if is_complete { Ok((machines, options)) } else { Err(Failure::Request("machine".into())) }
}

pub(crate) fn answer(machines: &[Machine], options: &Options) -> Vec<String> {
    if plan::needs_own_folder(machines, options) {
        return vec!["use-own-folder 0".into()];
    }

    let plan = match plan::plan(machines, options) {
        Ok(plan) => plan,
        Err(problems) => {
            let problems = summary::merge_machines(&problems, machines);
            return problems.iter().map(|problem| format!("problem 0 {problem}")).collect();
        }
    };

    let mut lines =
        Vec::from_iter(plan.checks.iter().flat_map(|(n, step)| encode_step(*n, step, machines)));
    lines.push("heading 0 Plan".into());
    lines.extend(
        report::describe_plan(&plan, machines, options).iter().map(|line| format!("say 0 {line}")),
    );
    if options.wants_summary {
        lines.extend(
            summary::summarize(&plan, machines).iter().map(|line| format!("summary 0 {line}")),
        );
        if machines.iter().any(summary::runs_apache) {
            lines.push("takeover 0".into());
        }
    }

    if options.knows_layouts {
        let ids = Vec::from_iter(plan.former_brokers.iter().map(i64::to_string));
        lines.push(format!("former-brokers 0 {}", ids.join(" ")));
    }

    lines.push("begin 0".into());
    let ends = Vec::from_iter((0..machines.len()).map(|n| find_end(&plan.steps, n, &machines[n])));
    for (at, (n, step)) in plan.steps.iter().enumerate() {
        lines.extend(encode_step(*n, step, machines));
        if options.wants_summary {
            let finished = (0..machines.len()).filter(|m| ends[*m] == Some(at));
            lines.extend(finished.map(|m| format!("finished {m}")));
        }
    }
    lines
}

/// Returns the index of the step after which a machine is finished: the wait that follows its last action.
fn find_end(steps: &[(usize, Step)], n: usize, machine: &Machine) -> Option<usize> {
    // The steps for the owner's scripts follow those of all machines.
    let last_action = steps.iter().rposition(|(m, step)| {
        let is_for_scripts = matches!(step, Step::Permit { .. } | Step::ForwardScripts(_));
        *m == n && !is_for_scripts && summary::name_action(step, machine).is_some()
    });
    let Some(last_action) = last_action else { return steps.len().checked_sub(1) };

    let is_in_trial = |at: usize| matches!(steps.get(at + 1), Some((_, Step::EndTrial)));
    let wait = (last_action..steps.len())
        .find(|at| matches!(steps[*at].1, Step::Wait(..)) && !is_in_trial(*at));
    Some(wait.unwrap_or(last_action))
}

fn encode_needs(n: usize, service: Service, needs: &Needs) -> String {
    let mut line = format!("check-layout {n} {service} {}", needs.user);
    for (kind, values) in [
        ("path", needs.paths.as_slice()),
        ("disk", needs.mounted_folders.as_slice()),
        ("host", needs.hosts.as_slice()),
        ("rules", needs.exporter_rules.as_slice()),
        ("vacant", needs.vacant_file.as_slice()),
    ] {
        line.extend(values.iter().map(|value| format!(" {kind}:{value}")));
    }
    line
}

fn encode_adoption(service: Service, layout: &ServerLayout) -> String {
    let ServerLayout { user, config, exporter, scripts, .. } = layout;
    let exporter = exporter.as_deref().unwrap_or("none");
    format!("adopt_layout {service} {user} {config} {exporter} {}", scripts.join(" "))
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

    let give_notifier = |config| vec![format!("give {n} notify.json {}", json!(config))];

    match step {
        Step::Heading(heading) => vec![format!("heading {n} {heading}")],
        Step::MakeKeys(hosts) => vec![format!("make-keys {n} {}", hosts.join(" "))],
        Step::MakeRevocations => vec![format!("make-revocations {n}")],
        Step::Send => vec![format!("send {n}")],
        Step::Install => change(
            &format!("installing {}", machines[n].offered.as_deref().unwrap_or_default()),
            "install_package",
        ),
        Step::CheckLayout(service, needs) => vec![encode_needs(n, *service, needs)],
        Step::Adopt(service, layout) => {
            change("setting the layout", &encode_adoption(*service, layout))
        }
        Step::Permit { .. } => change("writing the rule of sudo", "permit_units administrators"),
        Step::ForwardScripts(all) => {
            change("forwarding the scripts", &format!("forward_scripts {}", all.join(" ")))
        }
        Step::CopyKeys(keys) => vec![format!("copy-keys {n} {keys:?}")],
        Step::CloseFolders => vec![format!("close-folders {n}")],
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
        Step::Wait(timeout, conditions) => {
            let items = conditions.iter().map(|(m, condition)| format!("{m}:{}", json!(condition)));
            vec![format!("wait {n} {timeout:?} {}", Vec::from_iter(items).join(" "))]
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
        Step::CheckSettings(edit) => [give(edit), vec![format!("check-settings {n}")]].concat(),
        Step::BeginTrial(undo) => {
            let lines = undo.iter().flat_map(|step| encode_step(n, step, machines));
            lines
                .map(|line| format!("on-failure {n} {line}"))
                .chain([format!("begin-trial {n}")])
                .collect()
        }
        Step::EndTrial => vec![format!("end-trial {n}")],
        Step::SendTestMessage(config) => {
            [give_notifier(config), change("sending a test message", "send_test_message")].concat()
        }
        Step::InstallNotifier(config) => {
            [give_notifier(config), change("turning notifications on", "install_notifier")].concat()
        }
        Step::RemoveNotifier => change("turning notifications off", "remove_notifier"),
        Step::SetAside => change("moving the cloned files aside", "set_clone_aside"),
        Step::BeginBackup(saved) => {
            let mut lines = vec![format!("begin-backup {n} {}", json!(saved))];
            if !saved.authority.is_empty() {
                lines.push(format!("save-keys {n}"));
            }
            lines
        }
        Step::SaveFiles => vec![format!("save-files {n}")],
        Step::SaveRecords { addresses, has_tls } => {
            vec![format!("save-records {n} {} {has_tls}", addresses.join(","))]
        }
        Step::SaveZnodes => vec![format!("save-znodes {n}")],
        Step::EndBackup(topics) => vec![format!("end-backup {n} {}", topics.join(" "))],
        Step::ReuseFiles => vec![format!("reuse-files {n}")],
        Step::PruneBackup { removed, reserve } => {
            let removed = Vec::from_iter(removed.iter().map(u32::to_string)).join(" ");
            vec![format!("prune-backup {n} {} {removed}", json!(reserve))]
        }
        Step::VerifyBackup(defaults) => vec![format!("verify-backup {n} {}", defaults.join(" "))],
        Step::CheckFolders { broker_id, folders } => {
            vec![format!("check-folders {n} {broker_id} {}", folders.join(" "))]
        }
        Step::RestoreKeys => vec![format!("restore-keys {n}")],
        Step::RestoreFiles { edit, folders } => {
            [give(edit), vec![format!("restore-files {n} {}", folders.join(" "))]].concat()
        }
        Step::RestoreRecords(id) => vec![format!("restore-records {n} {id}")],
        Step::EndRestore => change("ending the restore", "end_restore"),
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
