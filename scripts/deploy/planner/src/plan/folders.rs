//! Keeps a second cluster out of the first one's folder of keys, so that the two share no authority and no client's files.

use crate::facts::{Goal, Machine, Options, Part};

/// Whether the folder of the keys belongs to another cluster than that of these machines.
pub(crate) fn needs_own_folder(machines: &[Machine], options: &Options) -> bool {
    let is_removal = matches!(options.goal, Goal::Uninstall | Goal::BackToApache);
    if !options.knows_additions || options.is_second_plan || is_removal {
        return false;
    }

    // The last list has the machines with only a certificate. Next to a recorded cluster, these have left it.
    let owners = match &options.known_clusters[..] {
        [certified] => certified.clone(),
        [recorded @ .., _] => recorded.concat(),
        [] => Vec::new(),
    };
    let mut members = machines.iter().filter(|machine| machine.part != Part::Joins);
    if owners.is_empty() || members.clone().any(|machine| owners.contains(&machine.name)) {
        return false;
    }

    // A cluster that already has this authority keeps it, under any names.
    let authority = &options.authority;
    let is_trusted = members.any(|machine| {
        let server = &machine.facts.zookeeper;
        server.data.is_some() && server.trusts.contains(authority)
    });
    let is_saved = options.saved.as_ref().is_some_and(|saved| saved.authority == *authority);
    authority.is_empty() || !(is_trusted || is_saved)
}
