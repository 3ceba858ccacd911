//! Decides what `deploy.sh` does. The code here reads no file, socket or clock.
//!
//! A plan follows only from the facts, so the same command continues an interrupted run. Each plan keeps these rules:
//!
//! - A broker that serves restarts only after a wait for all servers and replicas, and for the repairs that may need it.
//! - The lists of members on the machines differ in at most one member, so any two quorums have a server in common.
//! - A ZooKeeper server that has lost its znodes starts only next to a quorum that has them.
//! - A broker without data gets no setting that would delete records which the others keep.
//! - The stages of TLS on the machines differ by at most one.
//! - ZooKeeper protects Kafka's znodes only while all brokers reach it with a certificate.
//! - A restore writes only to machines without data, and a backup only notes its time on them.

mod adoption;
mod backup;
mod changes;
mod checks;
mod clones;
mod effects;
mod firewall;
mod folders;
mod hosts;
mod layout;
mod losses;
mod members;
mod new_files;
mod notifier;
mod repairs;
pub(crate) mod report;
mod restore;
mod rollout;
mod security;
mod stranded;
pub(crate) mod summary;
#[cfg(test)]
mod tests;
mod undo;

use crate::facts::{Goal, Machine, Options, ServerLayout, Service, WayBack};
use crate::health::Condition;
use crate::notify::NotifierConfig;
use crate::saved::SavedCluster;
use crate::settings::Changes;

pub(crate) use adoption::Needs;
pub(crate) use folders::needs_own_folder;
use layout::Layout;
pub(crate) use members::list_member_hosts;

/// The reasons for a refusal. Each names a way out.
pub(crate) type Problems = Vec<String>;

#[derive(Debug, Default)]
pub(crate) struct Plan {
    /// Steps that change nothing, and can refuse the run. A dry run takes them too.
    pub checks: Vec<(usize, Step)>,
    /// Each step, with the index of its machine.
    pub steps: Vec<(usize, Step)>,
    pub notes: Vec<String>,
    /// The brokers that have replicas, and that no machine has.
    pub former_brokers: Vec<i64>,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Step {
    Heading(String),
    /// Makes or renews the certificates, for all names of each machine.
    MakeKeys(Vec<String>),
    /// Writes the list of revoked certificates, after it has added the client of `--remove-client`.
    MakeRevocations,
    /// Copies the package, whose programs must accept the machine's files.
    Send,
    Install,
    CheckLayout(Service, Needs),
    /// Gives a server without data the layout of the other machines, or of a backup.
    Adopt(Service, ServerLayout),
    /// Writes the rule that lets `users` start and stop the units through sudo. The `dropped` users lose it.
    Permit {
        users: Vec<String>,
        dropped: Vec<String>,
    },
    /// Lets the start and stop scripts of another installation call those of the package.
    ForwardScripts(Vec<String>),
    CopyKeys(Keys),
    /// Takes all rights on the data folders away from other users.
    CloseFolders,
    Configure(Edit),
    /// Edits the files and restarts ZooKeeper. No interruption separates the two.
    SetMembers(Edit),
    Start(Service),
    Restart(Vec<Service>),
    /// Stops a server, and keeps it from starting with the machine.
    Stop(Service),
    /// Waits until all conditions hold in one pass over their machines.
    Wait(Timeout, Vec<(usize, Condition)>),
    /// Gathers the facts again. The steps after this one are only a forecast.
    PlanAgain,
    /// Ends the run if the last stage of TLS would cut clients off.
    CheckClients,
    /// Gives three replicas to all topics.
    Replicate,
    Balance,
    Drain(i64),
    RemoveAcls(String),
    Uninstall,
    StartApache(Service, WayBack),
    /// Lets the servers' programs check the files as they would be after the edit.
    CheckSettings(Edit),
    /// If a step up to `EndTrial` fails, the machine takes these steps, and the run ends.
    BeginTrial(Vec<Step>),
    /// Fails if the broker has answered a client before the trial, and no longer does.
    EndTrial,
    SendTestMessage(NotifierConfig),
    InstallNotifier(NotifierConfig),
    RemoveNotifier,
    /// Stops both servers, and moves their data, settings and keys aside.
    SetAside,
    BeginBackup(SavedCluster),
    /// Copies the machine's configuration folders into the backup.
    SaveFiles,
    /// Takes these folders from the previous run, because the machine does not answer.
    ReuseFiles,
    SaveRecords {
        addresses: Vec<String>,
        has_tls: bool,
    },
    SaveZnodes,
    /// Makes the new files a part of the backup, which must have these topics unless they were deleted.
    EndBackup(Vec<String>),
    /// Removes earlier runs. The one in `reserve` stays if the new run is incomplete.
    PruneBackup {
        removed: Vec<u32>,
        reserve: Option<u32>,
    },
    /// Verifies the run, and warns of the records that these defaults for topics would delete.
    VerifyBackup(Vec<String>),
    /// Checks that the data folders of the backup's settings are empty, and that the first has room for the records.
    CheckFolders {
        broker_id: i64,
        folders: Vec<String>,
    },
    RestoreKeys,
    /// Marks the machine, and restores its configuration folders and the znodes.
    RestoreFiles {
        edit: Edit,
        folders: Vec<String>,
    },
    /// Copies the partitions of this broker.
    RestoreRecords(i64),
    /// Removes the machine's mark.
    EndRestore,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Edit {
    pub files: Vec<(Service, Changes)>,
    /// The services whose changes are the whole content of a new file.
    pub new_files: Vec<Service>,
    pub myid: Option<i64>,
}

/// The files that a machine gets from the folder `keys`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Keys {
    /// The authorities, in addition to those that it trusts.
    Trust,
    /// Only its own certificate.
    Certificate,
    /// The certificate and the authorities, in the place of the former ones.
    All,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Timeout {
    /// The run fails after the time of `--wait`.
    Full,
    /// The run fails after some seconds.
    Short,
    /// The run continues after some seconds.
    Optional,
}

/// The steps that precede a rollout, and the state that they leave.
#[derive(Default)]
struct Preparation {
    machines: Vec<Machine>,
    options: Options,
    checks: Vec<(usize, Step)>,
    steps: Vec<(usize, Step)>,
    notes: Vec<String>,
}

fn prepare(machines: &[Machine], options: &Options) -> Result<Preparation, Problems> {
    let mut preparation = Preparation {
        machines: machines.to_vec(),
        options: options.clone(),
        ..Preparation::default()
    };
    if let Some(id) = &options.restored_id {
        let saved =
            options.saved.as_ref().ok_or_else(|| vec!["the folder has no backup".to_owned()])?;
        preparation.restore(id, saved)?;
    } else if options.goal != Goal::Uninstall {
        restore::refuse_unfinished(machines)?;
        if options.goal == Goal::Run {
            preparation.reset_clones()?;
            preparation.secure_new_cluster();
        }
    }
    Ok(preparation)
}

/// Returns the steps from the facts to the wanted state. The first machine must be one that stays.
pub(crate) fn plan(machines: &[Machine], options: &Options) -> Result<Plan, Problems> {
    if options.goal != Goal::Uninstall {
        checks::refuse_nodes(machines)?;
    }

    let Preparation { machines, options, mut checks, mut steps, mut notes } =
        prepare(machines, options)?;

    let mut layout = Layout::read(&machines, &options);
    if options.goal == Goal::Uninstall {
        // The state of the data and the disks does not matter for a removal.
        layout.problems.clear();
    }
    layout.check();
    if !layout.problems.is_empty() {
        return Err(layout.problems);
    }

    checks.extend(layout.order_settings_checks());
    steps.extend(rollout::order_steps(&layout));
    if options.knows_additions {
        steps = layout.add_trials(steps);
        layout.add_notifiers(&mut steps);
    }
    if options.knows_layouts && options.goal == Goal::Run {
        layout.add_adoptions(&mut checks, &mut steps);
        layout.add_owners_scripts(&mut steps);
    }

    notes.extend(layout.describe_stranded());
    notes.extend(layout.describe_second_outage(&steps));
    notes.extend(layout.describe_repairs(&steps));
    notes.append(&mut layout.notes);
    Ok(Plan { checks, steps, notes, former_brokers: layout.find_absent_brokers() })
}
