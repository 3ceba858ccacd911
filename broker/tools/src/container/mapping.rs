//! The pure mapping from the variables of Apache's, Confluent's, Bitnami's, wurstmeister's and Debezium's images to a start.

use proto_container::{Host, Plan, Result, Variables};

use super::aliases::{self, Family};
use super::config::Config;
use super::former::Cluster;
use super::node::{self, Format};
use super::security::{Scram, Security};
use super::{folders, keys, listeners, topics};

pub(super) struct Start {
    pub(super) plan: Plan,
    /// Value of `KAFKA_OPTS`.
    pub(super) java_options: String,
    /// Further arguments of the broker.
    pub(super) options: Vec<String>,
    pub(super) scram: Scram,
    pub(super) topics: Vec<String>,
    /// `None`: the broker has the address of ZooKeeper.
    pub(super) format: Option<Format>,
}

pub(super) fn map(mut variables: Variables, cluster: &Cluster, host: &dyn Host) -> Result<Start> {
    variables.read_secret_files(host)?;
    let mut family = Family::find(&variables, host);
    aliases::resolve(&mut variables, family, host)?;
    let mut plan = Plan { is_one_folder_enough: true, ..Plan::default() };
    let mut config =
        Config::new(keys::read(&variables, &mut plan.notes), &variables, family, host)?;

    let mut format = None;
    if node::is_wanted(&config, &variables, family)? {
        family = node::find_family(family, &variables, host);
        if family == Family::Debezium {
            aliases::resolve_debezium(&mut variables, host);
            config.settings = keys::read(&variables, &mut Vec::new());
        }

        // Files for Apache's image often have this variable, and create the same topics with a command.
        if variables.remove("KAFKA_CREATE_TOPICS").is_some() {
            plan.notes
                .push("KAFKA_CREATE_TOPICS has no effect here: set CREATE_TOPICS.".to_owned());
        }
        format = Some(node::complete(&mut config, &variables, family, &mut plan.notes)?);
    } else {
        let has_default_port =
            family == Family::Debezium || variables.has("KAFKA_CFG_ADVERTISED_LISTENERS");
        listeners::follow_advertised(&mut config, has_default_port);
    }

    for folder in folders::choose(&mut config, family, cluster, host, &mut plan.notes)? {
        plan.add_data_folder(host, &folder);
    }

    if config.mounted.is_none() {
        // Bitnami's other variables also stand in files for Confluent's image.
        let is_bitnami = variables.iter().any(|(name, _)| name.starts_with("KAFKA_CFG_"));
        set_internal_topics(&mut config, is_bitnami);
    }

    let security = Security { variables: &variables, host, config: &mut config, plan: &mut plan };
    let (scram, java_options) = security.configure()?;
    plan.add_file("server.properties", config.to_bytes());
    let mounted = config.mounted.as_ref();
    if let Some(levels) =
        mounted.and_then(|file| host.read(&format!("{}/logging.yaml", file.folder)))
    {
        plan.add_file("logging.yaml", levels);
    }

    plan.set_log_level(variables.get("KAFKA_LOG4J_ROOT_LOGLEVEL"))?;
    let topics = topics::read(&variables, &mut plan.notes);
    add_notes(&config, family, host, &mut plan.notes);
    let options = variables.get("KAFKA_EXTRA_FLAGS").unwrap_or_default();
    Ok(Start {
        plan,
        options: options.split_whitespace().map(str::to_owned).collect(),
        java_options,
        scram,
        topics,
        format,
    })
}

/// Bitnami's, wurstmeister's and Debezium's images start from Apache's sample file, in which internal topics have one replica.
fn set_internal_topics(config: &mut Config, is_bitnami: bool) {
    let keys = [
        "offsets.topic.replication.factor",
        "transaction.state.log.replication.factor",
        "transaction.state.log.min.isr",
    ];

    // Variables that replicate the offsets describe a cluster, whose topics must survive a disk too.
    if let Some(factor) =
        config.get(keys[0]).filter(|factor| factor.trim() != "1").map(str::to_owned)
    {
        config.set_default("default.replication.factor", &factor);
    }

    let is_above_1 = |key| config.get(key).is_some_and(|value| value.trim() != "1");
    let is_cluster = is_above_1("default.replication.factor") || is_above_1("min.insync.replicas");

    // Each write to a topic with one replica would fail.
    let needs_replicas = is_above_1("min.insync.replicas");
    if is_bitnami && !needs_replicas {
        keys.iter().for_each(|key| config.set_default(key, "1"));
    } else if !is_cluster && !keys.into_iter().any(is_above_1) {
        // The variables may be written for a single broker of wurstmeister's, or for a cluster of Confluent's.
        config.set_default("internal.topics.start.small", "true");
    }
}

fn add_notes(config: &Config, family: Family, host: &dyn Host, notes: &mut Vec<String>) {
    notes.extend(
        config
            .mounted
            .iter()
            .map(|file| format!("{}/server.properties is in effect.", file.folder)),
    );
    if let Some(path) = &config.ignored {
        notes.push(format!("The changes in {path} have no effect on a node: set variables."));
    }

    let has_port = ["advertised.port", "listeners"].iter().any(|key| config.get(key).is_some());
    if family == Family::Wurstmeister && !has_port && host.exists("/var/run/docker.sock") {
        let note = "Docker's socket is not used: if the published port is not 9092, set KAFKA_ADVERTISED_PORT.";
        notes.push(note.to_owned());
    }
    if !host.list("/docker-entrypoint-initdb.d").is_empty() {
        notes.push("/docker-entrypoint-initdb.d has no effect in this image.".to_owned());
    }
}
