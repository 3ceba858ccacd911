//! Checks of the ZooKeeper ensemble: `zoo.cfg`, `myid`, and which members answer.

use std::collections::{BTreeMap, BTreeSet};

use proto::escape::shell_word;
use proto::host_port::is_wildcard;
use proto::java::interval::parse_interval_ms;
use proto::java::properties::decode_long;
use proto::quorum::QuorumServer;
use proto_runtime::format::text::format_size;
use proto_runtime::process::runner::Service;

use super::service::{infer_runner, start_command};
use crate::cluster::findings::lag_finding;
use crate::cluster::{Server, State};
use crate::doctor::facts::{ConfigFile, Facts, Kind, MAX_BUFFER_OPTION, Machine, Member};
use crate::findings::standalone::{Cure, is_split, standalone_finding};
use crate::findings::{Finding, Level, Rule};

/// Default of `jute.maxbuffer`.
const MAX_BUFFER_BYTES: u64 = 0xf_ffff;
/// Speed of a network whose interfaces report none.
const ASSUMED_MBITS: u64 = 100;

fn id_of(file: &ConfigFile) -> Option<i64> {
    file.number("myid")
}

/// Every member has a number that its ensemble lists.
pub(super) fn check_myid(facts: &Facts) -> Vec<Finding> {
    let mut found = Vec::new();
    for machine in &facts.machines {
        let is_here = |kind| machine.files.iter().filter(move |file| file.kind == kind);
        for config in is_here(Kind::ZooKeeper) {
            let members = config.ensemble();
            if members.servers.is_empty() {
                continue;
            }

            let listed: Vec<String> = members.servers.iter().map(|s| s.id.to_string()).collect();
            for file in is_here(Kind::MyId) {
                let known = id_of(file).is_some_and(|id| members.server(id).is_some());
                if !known {
                    let id = file.value("myid").unwrap_or("nothing");
                    let sentence = format!(
                        "myid is {id}, and {} lists the servers {}",
                        config.path,
                        listed.join(", ")
                    );
                    let command = format!(
                        "write the number of this machine: echo N > {}",
                        shell_word(&file.path)
                    );
                    found.push(Rule::MyId.error(sentence, command).at_key(machine, file, "myid"));
                }
            }

            if machine.is_myid_private {
                let sentence = "not checked: this user may not read myid and the data next to it";
                let finding = Rule::MyId.warning(sentence, "run the doctor with sudo");
                found.push(finding.at_key(machine, config, "dataDir"));
                continue;
            }

            // files alone may be those of several machines
            if !machine.name.is_empty() && is_here(Kind::MyId).next().is_none() {
                let folder = config.value("dataDir").unwrap_or("dataDir");
                found.push(
                    Rule::MyId
                        .error(
                            format!(
                                "{folder}/myid is missing: this server does not know its number"
                            ),
                            format!(
                                "write the number of this machine: echo N > {}/myid",
                                shell_word(folder)
                            ),
                        )
                        .at_key(machine, config, "dataDir"),
                );
            }
        }
    }
    found
}

pub(super) fn check_duplicate_myid(facts: &Facts) -> Vec<Finding> {
    find_duplicates(
        facts.files(Kind::MyId),
        id_of,
        |id, first, file| {
            let command = format!(
                "write another number that zoo.cfg lists: echo N > {}",
                shell_word(&file.path)
            );
            let sentence =
                format!("myid is {id}, as in {first}: one of the two servers cannot join");
            Rule::MyIdTwice.error(sentence, command)
        },
        |_| "myid",
    )
}

/// Findings for each file whose number an earlier one has.
pub fn find_duplicates<'a>(
    files: impl Iterator<Item = (&'a Machine, &'a ConfigFile)>,
    number: impl Fn(&ConfigFile) -> Option<i64>,
    finding: impl Fn(i64, &str, &ConfigFile) -> Finding,
    key: impl Fn(&ConfigFile) -> &'static str,
) -> Vec<Finding> {
    let mut known: BTreeMap<i64, String> = BTreeMap::new();
    let mut found = Vec::new();
    for (machine, file) in files {
        let Some(number) = number(file) else {
            continue;
        };

        match known.get(&number) {
            Some(first) => {
                found.push(finding(number, first, file).at_key(machine, file, key(file)))
            }
            None => {
                let place = match machine.name.as_str() {
                    "" => file.path.clone(),
                    name => format!("{} of {name}", file.path),
                };
                known.insert(number, place);
            }
        }
    }
    found
}

fn has_wildcard(server: &QuorumServer) -> bool {
    server.addresses.iter().any(|(host, ..)| is_wildcard(host))
}

/// Whether two lines describe one server. `0.0.0.0` stands for any host.
fn is_same_server(one: &QuorumServer, other: &QuorumServer) -> bool {
    let without_hosts = |server: &QuorumServer| {
        let mut server = server.clone();
        server.addresses.iter_mut().for_each(|(host, ..)| host.clear());
        server
    };
    one == other
        || (has_wildcard(one) || has_wildcard(other)) && without_hosts(one) == without_hosts(other)
}

/// Only a server's own line may have `0.0.0.0`.
pub(super) fn check_wildcards(facts: &Facts) -> Vec<Finding> {
    let mut found = Vec::new();
    let mut owners = BTreeSet::<i64>::new();
    for (machine, file) in facts.files(Kind::ZooKeeper) {
        let servers = file.ensemble().servers;
        let ids: Vec<i64> =
            servers.iter().filter(|server| has_wildcard(server)).map(|server| server.id).collect();
        // Without a `myid`, such a line names the file's server, unless an earlier file has claimed that one.
        let own =
            machine.server_id(file).or_else(|| ids.iter().copied().find(|id| !owners.contains(id)));
        owners.extend(own);

        for id in ids.into_iter().filter(|id| Some(*id) != own) {
            let sentence = format!(
                "server.{id} has the address of all interfaces, and is not this server's own line"
            );
            let command =
                format!("write the host of server {id} into that line, and restart this server");
            found.push(Rule::Members.error(sentence, command).at_key(
                machine,
                file,
                &format!("server.{id}"),
            ));
        }
    }
    found
}

/// All files list the same servers.
pub(super) fn check_members(facts: &Facts) -> Vec<Finding> {
    let files = facts.files(Kind::ZooKeeper);
    let lists: Vec<_> =
        files.map(|(machine, file)| (machine, file, file.ensemble().servers)).collect();
    let difference = |has: &[QuorumServer], wanted: &[QuorumServer]| {
        let missing =
            wanted.iter().find(|server| !has.iter().any(|one| is_same_server(one, server)));
        let more = has.iter().find(|server| !wanted.iter().any(|one| is_same_server(one, server)));
        missing.or(more).map(|server| server.id)
    };

    let mut found = Vec::new();
    let mut agreeing = Vec::<(&ConfigFile, &[QuorumServer])>::new();
    for (machine, file, has) in &lists {
        let mut earlier = agreeing.iter();
        let Some((other, id)) =
            earlier.find_map(|(other, wanted)| Some((*other, difference(has, wanted)?)))
        else {
            agreeing.push((*file, has.as_slice()));
            continue;
        };

        let sentence = format!("server.{id} is not the same as in {}", other.path);
        let command = "give all servers the same server.N lines, with 0.0.0.0 at most in a server's own, and restart one after \
                       the other";
        found.push(Rule::Members.error(sentence, command).at_key(
            machine,
            file,
            &format!("server.{id}"),
        ));
    }
    found
}

/// Servers with other limits give each other up at other times.
pub(super) fn check_ticks(facts: &Facts) -> Vec<Finding> {
    let mut files = facts.files(Kind::ZooKeeper);
    let Some((_, first)) = files.next() else {
        return Vec::new();
    };

    let mut found = Vec::new();
    for (machine, file) in files {
        for key in ["tickTime", "initLimit", "syncLimit"] {
            let here = file.value(key);
            let there = first.value(key);
            if here != there {
                let [here, there] = [here, there].map(|value| value.unwrap_or("not set"));
                let sentence = format!("{key} is {here}, and {there} in {}", first.path);
                let command = format!("set the same {key} on all servers");
                found.push(Rule::Ticks.warning(sentence, command).at_key(machine, file, key));
            }
        }
    }
    found
}

/// The first file stands for all: `members` compares them.
fn first_ensemble(facts: &Facts) -> Option<(&Machine, &ConfigFile, Vec<String>)> {
    let (machine, file) = facts.files(Kind::ZooKeeper).next()?;
    let voters = file.voters();
    (!voters.is_empty()).then_some((machine, file, voters))
}

pub(super) fn check_even_voters(facts: &Facts) -> Vec<Finding> {
    let Some((machine, file, voters)) = first_ensemble(facts) else {
        return Vec::new();
    };

    let count = voters.len();
    if count % 2 == 1 {
        return Vec::new();
    }

    let sentence = format!(
        "{count} servers vote, and {} may fail: as many as with {}",
        (count - 1) / 2,
        count - 1
    );
    let command = "add a server, or let one observe: server.N=HOST:2888:3888:observer";
    vec![Rule::EvenVoters.warning(sentence, command).at_key(machine, file, "")]
}

pub(super) fn check_single_host(facts: &Facts) -> Vec<Finding> {
    let Some((machine, file, voters)) = first_ensemble(facts) else {
        return Vec::new();
    };

    let hosts: BTreeSet<&String> = voters.iter().collect();
    let majority =
        |host: &&&String| voters.iter().filter(|one| one == *host).count() * 2 > voters.len();
    if voters.len() <= 1 {
        return Vec::new();
    }
    let Some(host) = hosts.iter().find(majority) else {
        return Vec::new();
    };

    let sentence = format!("most servers run on {host}: its loss ends all writes");
    let command = "put each server on a machine of its own: server.N=HOST:2888:3888";
    vec![Rule::OneHost.warning(sentence, command).at_key(machine, file, "")]
}

pub(super) fn check_autopurge(facts: &Facts) -> Vec<Finding> {
    let files = facts.files(Kind::ZooKeeper);
    let off = files.filter(|(_, file)| {
        let interval = file.value("autopurge.purgeInterval");
        interval.and_then(parse_interval_ms).unwrap_or(0) <= 0
    });
    off.map(|(machine, file)| {
        let sentence = "old snapshots and logs are never deleted";
        let command = "set autopurge.purgeInterval=24";
        Rule::Purge.warning(sentence, command).at_key(machine, file, "autopurge.purgeInterval")
    })
    .collect()
}

/// Members that run standalone, because they were started before their file listed the others.
pub(super) fn check_standalone(facts: &Facts) -> Vec<Finding> {
    let servers = facts.servers();
    // A single `server.N` line makes no ensemble.
    if servers.len() < 2 {
        return Vec::new();
    }

    let mut found = Vec::new();
    for (member, server) in facts.members().iter().zip(&servers) {
        // A standalone server has no port for elections. If that is open, another server has answered at the port for clients.
        let is_electing = facts.views_of(member).any(|view| view.is_electing);
        if server.state != State::Standalone || server.is_of_node || is_electing {
            continue;
        }

        let mut files = facts.files(Kind::ZooKeeper);
        let own = files.find(|(machine, file)| machine.server_id(file) == member.id);
        let machines =
            own.map_or(&facts.machines[..], |(machine, _)| std::slice::from_ref(machine));
        let cure = Cure {
            runner: &infer_runner(machines, Service::ZooKeeper),
            host: &server.host,
            config: own.map(|(_, file)| file.path.as_str()),
        };

        let name = member.name_at(facts.address_of(member));
        let finding = standalone_finding(&name, is_split(server, &servers), cure);
        found.push(finding.about(own.map_or("", |(machine, _)| &machine.name)));
    }
    found
}

/// Members that do not serve. Without a majority it is an error.
pub(super) fn check_quorum(facts: &Facts) -> Vec<Finding> {
    let servers = facts.servers();
    let serving = servers.iter().filter(|one| one.state.proves_quorum()).count();
    let has_quorum = serving > 0;

    // The advice to start the others would give them a quorum without the znodes of a standalone member.
    if !has_quorum && !check_standalone(facts).is_empty() {
        return Vec::new();
    }

    let is_unasked =
        |member: &Member, server: &Server| member.is_port_unknown && server.state == State::Running;
    let has_unasked =
        facts.members().iter().zip(&servers).any(|(member, server)| is_unasked(member, server));
    let (level, rest) = match (has_quorum, servers.len()) {
        (_, 1) => (Level::Error, String::new()),
        _ if has_unasked => (Level::Warning, String::new()),
        (true, _) if serving == 1 => (Level::Warning, "; 1 other serves".to_owned()),
        (true, _) => (Level::Warning, format!("; {serving} others serve")),
        (false, _) => (Level::Error, "; there is no majority".to_owned()),
    };

    let do_all_run = servers.iter().all(|one| one.state != State::Down);
    let mut found = Vec::new();
    for (member, server) in facts.members().iter().zip(&servers) {
        let kind = if server.is_of_node { Kind::Broker } else { Kind::ZooKeeper };
        let start = start_command(facts, kind);
        let (problem, command) = match server.state {
            State::Leader | State::Follower | State::Observer | State::Standalone => continue,
            State::NotServing | State::ReadOnly if do_all_run => (
                "runs, and is in no quorum",
                "all servers run, so run the doctor on each machine, and read their logs: they cannot use their files, or cannot reach each other",
            ),
            State::NotServing | State::ReadOnly => (
                "runs, and is in no quorum",
                "leave it running. Start the servers that do not answer, and read in its log which ones it cannot reach",
            ),
            State::Unknown => (
                "accepts connections, and does not answer",
                "read its log: it may hang, or refuse this client's certificate or address",
            ),
            State::Running if is_unasked(member, server) => (
                "runs, and was not asked, because only its own zoo.cfg names its port for clients",
                "name the zoo.cfg of each server after --config, or end each server.N line with ;PORT",
            ),
            State::Running => (
                "runs, and takes no connection at this port",
                "if it has another port for clients, end its server.N line with ;PORT. Else open this port for this machine",
            ),
            State::Down => ("does not answer", start.as_str()),
        };
        let name = member.name_at(facts.address_of(member));
        found.push(Rule::ServerDown.finding(level, format!("{name} {problem}{rest}"), command));
    }
    found
}

pub(super) fn check_lag(facts: &Facts) -> Vec<Finding> {
    let command = "on that machine: iostat -x 1";
    let members = facts.members().iter();
    members
        .filter_map(|one| lag_finding(&one.name_at(&one.address), one.lag, command.into()))
        .collect()
}

/// A snapshot that takes more than half of `initLimit` to send.
pub(super) fn check_init_limit(facts: &Facts) -> Vec<Finding> {
    let files = facts.files(Kind::ZooKeeper);
    let members = files.filter(|(_, file)| file.voters().len() > 1);
    let slow = members.filter_map(|(machine, file)| {
        let data_dir = file.value("dataDir")?;
        let folder = machine.folders.iter().find(|one| one.path == data_dir)?;
        let bytes = folder.snapshot_bytes?;
        let mbits = machine.link_mbits.unwrap_or(ASSUMED_MBITS).max(1);
        let sending_ms = bytes / 125 / mbits;
        let tick_ms = u64::try_from(file.number("tickTime").unwrap_or(3000)).ok()?;
        let ticks = u64::try_from(file.number("initLimit")?).ok()?;
        let limit_ms = ticks.saturating_mul(tick_ms);

        (sending_ms > limit_ms / 2).then(|| {
            let sentence = format!(
                "a snapshot of {} takes {} s at {mbits} Mbit/s, and initLimit allows {} s: a new member may fail to join",
                format_size(bytes),
                sending_ms / 1000,
                limit_ms / 1000
            );
            let ticks = (sending_ms * 4).div_ceil(tick_ms.max(1));
            let command = format!("set initLimit={ticks} on all servers");
            Rule::InitLimit.warning(sentence, command).at_key(machine, file, "initLimit")
        })
    });
    slow.collect()
}

/// Data or a list of children that has four fifths of `jute.maxbuffer`.
pub(super) fn check_znode_sizes(facts: &Facts) -> Vec<Finding> {
    let limits = facts.files(Kind::ZooKeeper).map(|(_, file)| {
        let set = file.value(MAX_BUFFER_OPTION).and_then(decode_long);
        set.and_then(|bytes| u64::try_from(bytes).ok()).unwrap_or(MAX_BUFFER_BYTES)
    });
    let limit = limits.min().unwrap_or(MAX_BUFFER_BYTES);
    let znodes = facts.tree().into_iter().flat_map(|tree| &tree.largest);
    let large = znodes.filter_map(|znode| {
        let (bytes, part) = if znode.data_bytes >= znode.children_bytes {
            (znode.data_bytes, "data")
        } else {
            (znode.children_bytes, "names of children")
        };
        (bytes > limit / 5 * 4).then(|| {
            let path = &znode.path;
            let sentence = format!(
                "{path} has {} of {part}, and jute.maxbuffer allows {}",
                format_size(bytes),
                format_size(limit)
            );
            Rule::LargeZnode.warning(sentence, format!("zkCli.sh stat {}", shell_word(path)))
        })
    });
    large.collect()
}
