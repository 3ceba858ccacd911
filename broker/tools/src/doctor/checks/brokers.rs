//! Checks of the brokers' `server.properties`.

use std::collections::{BTreeMap, BTreeSet};

use proto::escape::{name_or, shell_word};
use proto::host_port::HostPort;
use proto::kafka::listener::{address_of, split_listener};
use proto_status::cluster::outage::{is_same_host, may_have_quorum};
use proto_status::doctor::checks::find_duplicates;
use proto_status::doctor::facts::{
    ConfigFile, Facts, Kind, Machine, Topic, grant_session_ms, host_of, is_local,
};
use proto_status::findings::problems::Problem;
use proto_status::findings::{Finding, Rule};

/// A session timeout that ZooKeeper does not grant.
pub(super) fn check_session_timeout(facts: &Facts) -> Vec<Finding> {
    let Some((_, zoo)) = facts.files(Kind::ZooKeeper).next() else {
        return Vec::new();
    };

    const KEY: &str = "zookeeper.session.timeout.ms";

    let brokers = facts.files(Kind::Broker).filter(|(_, file)| !file.is_node());
    let outside = brokers.filter_map(|(machine, file)| {
        let wanted = file.number(KEY)?;
        let granted = grant_session_ms(zoo, wanted);
        let (key, verb) = if wanted > granted {
            ("maxSessionTimeout", "at most")
        } else {
            ("minSessionTimeout", "at least")
        };
        (granted != wanted).then(|| {
            let sentence =
                format!("{wanted} ms become {granted} ms: {} grants {verb} that", zoo.path);
            let command = format!("set {key}={wanted} in zoo.cfg of all servers");
            Rule::SessionTimeout.warning(sentence, command).at_key(machine, file, KEY)
        })
    });
    outside.collect()
}

/// Names the key with which a leader serves without ZooKeeper, while brokers run and cannot renew their leases.
pub(super) fn check_lease_without_quorum(facts: &Facts) -> Vec<Finding> {
    let mut files = facts.files(Kind::Broker).peekable();
    let is_lease_off = files.peek().is_some()
        && files.all(|(_, file)| file.number("failover.lease.ms") == Some(-1));
    let topics = facts.kafka().into_iter().flat_map(|kafka| &kafka.topics);
    let has_followers = topics.flat_map(|topic| &topic.partitions).any(|one| one.in_sync.len() > 1);
    let mut reported = facts.kafka().into_iter().flat_map(|kafka| kafka.problems.values());
    let is_cut_off = match &facts.servers()[..] {
        [] => reported.any(|problems| problems.contains(&Problem::NoZooKeeper)),
        servers => !may_have_quorum(servers),
    };
    if is_lease_off || !has_followers || !is_cut_off {
        return Vec::new();
    }

    let sentence = "there is no majority within reach, so a leader refuses acks=1 too while a member of its ISR is absent, because that one may lead by now";
    let command = "bring the quorum back, and restart no broker before that. To serve in a later outage, at the risk of losing those \
        records, set failover.lease.ms=-1 on all brokers";
    vec![Rule::ServerDown.error(sentence, command)]
}

pub(super) fn check_duplicate_ids(facts: &Facts) -> Vec<Finding> {
    find_duplicates(
        facts.files(Kind::Broker),
        ConfigFile::broker_id,
        |id, first, file| {
            let key = file.id_key();
            let sentence =
                format!("{key} is {id}, as in {first}: only one of the two can run in a cluster");
            let command = format!(
                "give each broker a {key} of its own. But if these are two clusters, name the files of one after --config"
            );
            Rule::BrokerIdTwice.error(sentence, command)
        },
        ConfigFile::id_key,
    )
}

/// A file whose `broker.id` or `log.dirs` are not those of the broker's data.
pub(super) fn check_data(facts: &Facts) -> Vec<Finding> {
    let mut found = Vec::new();
    for (machine, file) in facts.files(Kind::Broker) {
        let id = file.number("broker.id");
        let former = file.number("broker.id.former");
        let id = id.filter(|id| *id >= 0);

        // The broker ignores the id in a folder without partitions.
        let is_empty = |path: &str| {
            machine.folders.iter().any(|folder| folder.path == path && folder.has_no_partitions)
        };
        let mut stored = file.stored_ids.iter().filter(|(path, _)| !is_empty(path));
        let other = stored.find(|(_, stored)| ![id, former].contains(&Some(*stored)));
        if let (Some(id), Some((path, stored))) = (id, other) {
            let sentence = format!(
                "broker.id is {id}, and {path} has the data of broker {stored}: the next start fails"
            );
            let command = advise_on_other_id(facts, machine, file, *stored);
            found.push(Rule::ForeignData.error(sentence, command).at_key(
                machine,
                file,
                "broker.id",
            ));
        }

        for path in &file.omitted_dirs {
            let sentence = format!(
                "the running broker has its data in {path}, which log.dirs does not name: the next start is without that data"
            );
            let command = format!(
                "name {} in log.dirs, or stop the broker and move the data before it starts",
                shell_word(path)
            );
            found
                .push(Rule::ForeignData.error(sentence, command).at_key(machine, file, "log.dirs"));
        }
    }
    found
}

/// Returns the advice that the broker logs when it finds the data of broker `stored` in its folders.
fn advise_on_other_id(facts: &Facts, machine: &Machine, file: &ConfigFile, stored: i64) -> String {
    // The folders of a broker that runs elsewhere may be an outdated copy, which must not take its place.
    if let Some(address) = find_running_elsewhere(facts, machine, file, stored) {
        let address = name_or(address, "another address");
        return format!(
            "broker {stored} runs at {address}. If that one was started with a wrong broker.id, stop it, and set \
             broker.id={stored} here. If log.dirs name its folders or a copy of them, name folders of this broker's own"
        );
    }

    format!(
        "if broker {stored} was this broker, add the line broker.id.former={stored}, and restart it: it then keeps its data and its \
         partitions under the new id. If the new id is a mistake, change it back. If this is the disk of another machine, put it back \
         there. For a new broker, name folders of its own in log.dirs"
    )
}

/// Returns the address of broker `id`, if it takes connections there, and is not the broker of `file`.
fn find_running_elsewhere<'a>(
    facts: &'a Facts,
    machine: &Machine,
    file: &ConfigFile,
    id: i64,
) -> Option<&'a str> {
    let kafka = facts.kafka()?;
    let id = i32::try_from(id).ok()?;
    let registered = kafka.brokers.get(&id)?;
    let HostPort { host, port } = HostPort::parse(registered);
    let port = port?;

    // The broker of this file may still run with its former id, under any name of its machine.
    let is_stored_here = |path: &str| file.stored_ids.iter().any(|(own, _)| own == path);
    let uses_folders =
        kafka.log_dirs.iter().any(|dir| dir.broker == id && is_stored_here(&dir.path));
    if uses_folders && machine.servers.iter().any(|server| server.name == "broker") {
        return None;
    }

    // Without a host a broker advertises the name of its machine, which may resolve to localhost.
    let own = advertised_of(file).map_or(vec![":9092"], |(_, addresses)| addresses);
    let is_own = own.iter().map(|own| HostPort::parse(own)).any(|own| {
        let is_own_host = match own.bare_host() {
            "" => is_local(host) || is_same_host(&machine.name, host),
            own_host => is_same_host(own_host, host),
        };
        own.port == Some(port) && is_own_host
    });
    (!is_own && !kafka.unreachable.contains(&id)).then_some(registered)
}

/// A node whose folders are not formatted, or not its own.
pub(super) fn check_node_folders(facts: &Facts) -> Vec<Finding> {
    let found = facts.files(Kind::Broker).filter_map(|(machine, file)| {
        let sentence = format!("the next start fails: {}", file.folder_refusal.as_ref()?);
        let command = format!("kafka-storage.sh info -c {}", shell_word(&file.path));
        Some(Rule::ForeignData.error(sentence, command).at_key(machine, file, "log.dirs"))
    });
    found.collect()
}

/// `host:port` parts of `zookeeper.connect` or of the voters, and the path below them.
fn connect_of(file: &ConfigFile) -> Option<(BTreeSet<String>, String)> {
    let value = &file.connect_string()?[..];
    let (hosts, path) = value.find('/').map_or((value, ""), |at| value.split_at(at));
    let hosts = hosts.split(',').map(|host| host.trim().to_owned());
    Some((hosts.collect(), path.trim_end_matches('/').to_owned()))
}

/// Returns the key with the addresses that a broker gives to clients, and each `host:port` of it.
fn advertised_of(file: &ConfigFile) -> Option<(&'static str, Vec<&str>)> {
    let lists = ["advertised.listeners", "listeners"].map(|key| (key, file.broker_listeners(key)));
    let (key, listeners) = lists.into_iter().find(|(_, listeners)| !listeners.is_empty())?;
    let listeners = listeners.into_iter().filter(|listener| split_listener(listener).is_some());
    Some((key, listeners.map(|listener| address_of(listener).trim()).collect()))
}

/// A broker of several machines that names itself localhost: clients elsewhere connect to themselves.
pub(super) fn check_advertised(facts: &Facts) -> Vec<Finding> {
    let found = facts.files(Kind::Broker).filter_map(|(machine, file)| {
        let (key, addresses) = advertised_of(file)?;
        let (hosts, _) = connect_of(file)?;
        let is_only_voter = file.quorum_dir().is_some() && hosts.len() == 1;
        let is_alone = is_only_voter && facts.kafka().is_some_and(|kafka| kafka.brokers.len() == 1);
        let is_apart = !is_alone && hosts.iter().any(|host| !is_local(host_of(host)));
        let is_private = addresses.iter().all(|address| is_local(host_of(address)));
        let sentence =
            format!("clients on other machines are sent to {}", host_of(addresses.first()?));
        let command =
            "set advertised.listeners=PLAINTEXT://HOST:9092 with a name that the others know";
        (is_apart && is_private)
            .then(|| Rule::Advertised.error(sentence, command).at_key(machine, file, key))
    });
    found.collect()
}

/// Returns the registered broker with this address, if the broker of `file` is not registered.
fn find_registered_rival(facts: &Facts, file: &ConfigFile, address: &str) -> Option<i32> {
    let brokers = &facts.kafka()?.brokers;
    let own = i32::try_from(file.broker_id()?).ok()?;
    let has_data_of = |id: i32| file.stored_ids.iter().any(|(_, stored)| *stored == i64::from(id));
    let (id, _) = brokers.iter().find(|(_, has)| has.eq_ignore_ascii_case(address))?;
    (!brokers.contains_key(&own) && !has_data_of(*id)).then_some(*id)
}

/// Brokers that advertise the address of another one, as they do with a copied file.
pub(super) fn check_duplicate_addresses(facts: &Facts) -> Vec<Finding> {
    let mut owners: BTreeMap<String, String> = BTreeMap::new();
    let mut found = Vec::new();
    for (machine, file) in facts.files(Kind::Broker) {
        let Some((key, addresses)) = advertised_of(file) else {
            continue;
        };

        let place = match machine.name.as_str() {
            "" => file.path.clone(),
            name => format!("{} of {name}", file.path),
        };

        // Without a host a broker advertises the name of its machine.
        let is_fixed = |address: &&str| !host_of(address).is_empty() && !address.ends_with(":0");
        let fixed = addresses.into_iter().filter(is_fixed);
        for address in fixed.map(str::to_lowercase).collect::<BTreeSet<_>>() {
            let rival = find_registered_rival(facts, file, &address);
            let rival = rival.map(|id| format!("broker {id}"));
            let Some(owner) = rival.or_else(|| owners.get(&address).cloned()) else {
                owners.insert(address, place.clone());
                continue;
            };

            let sentence = format!(
                "{address} is advertised here and by {owner}: only one of these brokers can start"
            );
            let command = format!("on each machine, write its own name into {key}");
            let finding = Rule::Advertised.error(sentence, command);
            found.push(finding.at_key(machine, file, key));
        }
    }
    found
}

/// Returns the hosts of the ensemble's voters, as all its files name them.
fn ensemble_hosts(facts: &Facts) -> BTreeSet<String> {
    let lists = facts.files(Kind::ZooKeeper).map(|(_, file)| file.voters());
    lists.filter(|voters| voters.len() > 1).flatten().collect()
}

/// Whether a `host:port` names a member of the ensemble. A broker next to a member may call it localhost.
fn is_member(address: &str, ensemble: &BTreeSet<String>) -> bool {
    let host = host_of(address);
    ensemble.contains(host) || is_local(host) && !ensemble.is_empty()
}

/// A broker that names one server of an ensemble.
pub(super) fn check_single_server(facts: &Facts) -> Vec<Finding> {
    let ensemble = ensemble_hosts(facts);
    let brokers = facts.files(Kind::Broker).filter(|(_, file)| !file.is_node());
    let found = brokers.filter_map(|(machine, file)| {
        // `--check` explains a chroot after each server.
        let (hosts, _) = connect_of(file).filter(|(hosts, path)| hosts.len() == 1 && !path.contains(','))?;
        let host = hosts.first().filter(|host| is_member(host, &ensemble))?;
        let sentence = format!("zookeeper.connect names one server of the ensemble: the broker is without ZooKeeper while {host} is down");
        let command = "name all servers, and keep a path at the end: zookeeper.connect=HOST1:2181,HOST2:2181,HOST3:2181";
        Some(Rule::OneServer.warning(sentence, command).at_key(machine, file, "zookeeper.connect"))
    });
    found.collect()
}

/// Brokers that belong to different clusters.
pub(super) fn check_zookeeper_connect(facts: &Facts) -> Vec<Finding> {
    let mut files = facts.files(Kind::Broker);
    let Some((first, (hosts, path))) =
        files.next().and_then(|(_, file)| Some((file, connect_of(file)?)))
    else {
        return Vec::new();
    };

    let ensemble = ensemble_hosts(facts);
    let others = files.filter_map(|(machine, file)| {
        let (other_hosts, other_path) = connect_of(file)?;
        let are_members = hosts.union(&other_hosts).all(|host| is_member(host, &ensemble));
        let is_same = other_path == path && (are_members || !hosts.is_disjoint(&other_hosts));
        (!is_same).then(|| {
            let sentence = format!("this broker joins another cluster than that of {}", first.path);
            let key = file.connect_key();
            let command = if file.is_node() {
                "a new node needs the voters of its cluster. A node that has run keeps its own, so check each cluster alone"
            } else {
                "set the same zookeeper.connect on all brokers, with the same path at its end"
            };
            Rule::Connect.error(sentence, command).at_key(machine, file, key)
        })
    });
    others.collect()
}

pub(super) fn check_unclean_election(facts: &Facts) -> Vec<Finding> {
    const KEY: &str = "unclean.leader.election.enable";

    let sentence =
        "a replica that is behind may become the leader: acknowledged records are lost then";
    let files = facts.broker_files();
    let files =
        files.filter(|(_, file)| file.value(KEY).is_some_and(|v| v.eq_ignore_ascii_case("true")));
    let command = format!("set {KEY}=false");
    let in_files = files.map(|(machine, file)| {
        Rule::Unclean.warning(sentence, command.as_str()).at_key(machine, file, KEY)
    });
    let mut found: Vec<Finding> = in_files.collect();
    let topics = facts.kafka().into_iter().flat_map(|kafka| &kafka.topics);

    if found.is_empty() {
        let is_unclean = |topic: &&Topic| topic.settings.as_ref().is_some_and(|set| set.is_unclean);
        found.extend(topics.filter(is_unclean).map(|topic| {
            let command = format!(
                "kafka-configs.sh --bootstrap-server {} --alter --entity-type topics --entity-name {} --add-config {KEY}=false",
                facts.broker_address(),
                name_or(&topic.name, "TOPIC")
            );
            Rule::Unclean.warning(format!("{}: {sentence}", topic.name), command)
        }));
    }
    found
}
