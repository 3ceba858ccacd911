//! Decides what `deploy.sh` does. The code here reads no file, socket or clock.
//!
//! A plan follows only from the facts, so the same command continues an interrupted run. Each plan keeps these rules:
//!
//! - A broker that serves restarts only after a wait for all servers and replicas.
//! - The lists of members on the machines differ in at most one member, so any two quorums have a server in common.
//! - A ZooKeeper server that has lost its znodes starts only next to a quorum that has them.
//! - A broker without data gets no setting that would delete records which the others keep.
//! - The stages of TLS on the machines differ by at most one.

mod checks;
mod firewall;
mod layout;
mod members;
mod new_files;
pub(crate) mod report;
mod rollout;
mod security;
#[cfg(test)]
mod tests;

use crate::facts::{Goal, Machine, Service, WayBack, Wish};
use crate::health::Condition;
use crate::settings::Changes;

use layout::Layout;

/// The reasons for a refusal. Each names a way out.
pub(crate) type Problems = Vec<String>;

#[derive(Debug, Default)]
pub(crate) struct Plan {
    /// Each step, with the index of its machine.
    pub steps: Vec<(usize, Step)>,
    pub notes: Vec<String>,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Step {
    Heading(String),
    /// Makes or renews the certificates, for all names of each machine.
    MakeKeys(Vec<String>),
    /// Writes the list of revoked certificates, after it has added the client of the wish.
    MakeRevocations,
    /// Copies the package, whose programs must accept the machine's files.
    Send,
    Install,
    CopyKeys(Keys),
    Configure(Edit),
    /// Edits the files and restarts ZooKeeper. No interruption separates the two.
    SetMembers(Edit),
    Start(Service),
    Restart(Vec<Service>),
    /// Stops a server, and keeps it from starting with the machine.
    Stop(Service),
    /// Waits until all conditions hold in one pass over their machines.
    Wait(Patience, Vec<(usize, Condition)>),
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
pub(crate) enum Patience {
    /// The run fails after the time of `--wait`.
    Full,
    /// The run fails after some seconds.
    Short,
    /// The run continues after some seconds.
    Optional,
}

/// Returns the steps from the facts to the wish. The first machine must be one that stays.
pub(crate) fn plan(machines: &[Machine], wish: &Wish) -> Result<Plan, Problems> {
    let mut layout = Layout::read(machines, wish);
    if wish.goal == Goal::Uninstall {
        // The state of the data and the disks does not matter for a removal.
        layout.problems.clear();
    }
    layout.check();
    if !layout.problems.is_empty() {
        return Err(layout.problems);
    }
    Ok(Plan { steps: rollout::order_steps(&layout), notes: layout.notes })
}
