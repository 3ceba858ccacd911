//! The members of a ZooKeeper ensemble, and the way from one list of them to another.

use std::collections::{BTreeMap, BTreeSet};

use proto::host_port::HostPort;

use crate::settings::Settings;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Member {
    pub host: String,
    pub ports: String,
    pub is_voter: bool,
}

impl Member {
    pub(super) fn new(host: &str) -> Self {
        Self { host: host.to_owned(), ports: "2888:3888".into(), is_voter: true }
    }

    fn parse(value: &str) -> Self {
        let value = value.split(';').next().unwrap_or_default().replace(' ', "");
        let (host, rest) = HostPort::split_host(&value).unwrap_or((&value, ""));
        let rest = rest.trim_start_matches(':').to_lowercase();
        let ports = rest.trim_end_matches(":participant").trim_end_matches(":observer");
        Self { host: host.into(), ports: ports.into(), is_voter: !rest.ends_with(":observer") }
    }

    fn value(&self) -> String {
        format!("{}:{}{}", self.host, self.ports, if self.is_voter { "" } else { ":observer" })
    }
}

pub(super) type Members = BTreeMap<i64, Member>;

pub(super) fn read(settings: &Settings) -> Members {
    let lines = settings.0.iter().filter_map(|(key, value)| {
        Some((key.strip_prefix("server.")?.parse().ok()?, Member::parse(value)))
    });
    lines.collect()
}

pub(crate) fn list_member_hosts(settings: &Settings) -> BTreeSet<String> {
    read(settings).into_values().map(|member| member.host).collect()
}

pub(super) fn describe(members: &Members) -> String {
    Vec::from_iter(members.iter().map(|(id, one)| format!("server.{id}={}", one.value()))).join(" ")
}

/// Writes the list into the settings of member `own`. A line keeps its spelling if its role stays.
pub(super) fn write(members: &Members, own: i64, settings: &mut Settings) {
    let former = read(settings);
    if former.len() <= 1 {
        settings.0.retain(|key, _| !key.starts_with("server."));
        if members.len() == 1 {
            return;
        }
        settings.set_default("initLimit", "20");
        settings.set_default("syncLimit", "10");
        settings.set("quorumListenOnAllIPs", "true");
    }

    for id in former.keys().filter(|id| !members.contains_key(id)) {
        settings.remove(&format!("server.{id}"));
    }

    for (id, member) in members {
        let line = if former.len() > 1 { former.get(id) } else { None };
        if line.is_none_or(|line| line.is_voter != member.is_voter) {
            let line = Member { is_voter: member.is_voter, ..line.unwrap_or(member).clone() };
            settings.set(&format!("server.{id}"), line.value());
        }
    }

    if members.get(&own).is_some_and(|member| !member.is_voter) {
        settings.set("peerType", "observer");
    } else if settings.has("peerType", "observer") {
        settings.remove("peerType");
    }
}

pub(super) fn find_differences(one: &Members, other: &Members) -> Vec<i64> {
    let ids = BTreeSet::from_iter(one.keys().chain(other.keys()).copied());
    ids.into_iter().filter(|id| one.get(id) != other.get(id)).collect()
}

/// Gives votes to an odd number of members. A further vote would not let the ensemble survive more failures.
pub(super) fn assign_votes(members: &mut Members) {
    let voters = members.len().saturating_sub(1) | 1;
    for (rank, member) in members.values_mut().enumerate() {
        member.is_voter = rank < voters;
    }
}

/// Returns the lists on the way, each with the one member in which it differs from the list before.
pub(super) fn find_path(from: &Members, to: &Members) -> Vec<(i64, Members)> {
    let mut ids = find_differences(from, to);
    // Votes are added before any is taken, because the member that leaves may be dead.
    ids.sort_by_key(|id| to.get(id).map_or(2, |member| u8::from(!member.is_voter)));
    let mut list = from.clone();
    let lists = ids.into_iter().map(|id| {
        list.remove(&id);
        list.extend(to.get(&id).map(|member| (id, member.clone())));
        (id, list.clone())
    });
    lists.collect()
}
