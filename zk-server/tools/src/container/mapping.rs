//! The pure mapping from the variables of the official image, and of Confluent's, Bitnami's and Debezium's, to a start.

use proto::java::properties::Properties;
use proto_container::{Host, Plan, Refusal, Result, Settings, Variables, refuse};

use super::folders::{self, LogMove};
use super::{CONFIG_DIR, keys, security};

pub(super) struct Start {
    /// The first data folder is `dataDir`.
    pub(super) plan: Plan,
    pub(super) place: Place,
    /// Content of a new `myid`.
    pub(super) id: u64,
    pub(super) log_move: Option<LogMove>,
}

/// The folder that has `zoo.cfg`.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Place {
    Memory,
    /// The user's own folder.
    Mounted(String),
    /// A folder next to the data: a reconfig writes the members there, and they must outlive the container.
    Data(String),
}

/// The image whose defaults the variables are written for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Family {
    Official,
    Bitnami,
    Confluent,
}

impl Family {
    fn find(variables: &Variables) -> Self {
        let has_one = |names: &str| names.split(' ').any(|name| variables.has(name));
        if has_one("ZOOKEEPER_CLIENT_PORT ZOOKEEPER_SECURE_CLIENT_PORT") {
            Self::Confluent
        } else if has_one(
            "ALLOW_ANONYMOUS_LOGIN ALLOW_EMPTY_PASSWORD ZOO_ENABLE_AUTH ZOO_SERVER_ID",
        ) {
            Self::Bitnami
        } else {
            Self::Official
        }
    }
}

pub(super) fn map(mut variables: Variables, host: &dyn Host) -> Result<Start> {
    variables.read_secret_files(host)?;
    let given_id = read_id(&variables)?;
    let id = given_id.unwrap_or(1);
    let mut plan = Plan::default();
    let mut settings = Settings::default();
    let mut log_move = None;
    let place = match find_mounted_folder(&variables, host) {
        Some(folder) => {
            let path = format!("{folder}/zoo.cfg");
            let file = read_properties(host, &path)?;
            security::refuse_dropped_switches(&variables, &file)?;
            for entry in file.iter() {
                settings.set(&entry.key, proto::java::text::trim(&entry.value));
            }
            refuse_incomplete_file(&variables, host, &settings, &path)?;
            let note = format!("{path} is in effect, and of the variables only the id.");
            plan.notes.push(note);
            Place::Mounted(folder)
        }
        None => {
            settings = keys::read(&variables, &mut plan.notes)?;
            let family = Family::find(&variables);
            set_defaults(&variables, family, id, &mut settings);
            log_move = folders::choose(&mut settings, host, family, &mut plan.notes)?;
            add_files(&variables, host, &mut settings, &mut plan)?
        }
    };

    if let Some(data) = settings.get("dataDir") {
        plan.add_data_folder(host, data);
        if let Some(logs) = settings.get("dataLogDir") {
            plan.add_data_folder(host, logs);
        }

        // The id belongs to the data: a variable does not change it.
        let kept = stored_id(host, data).unwrap_or_else(|| id.to_string());
        let note = format!("Server {kept} keeps its data in {data}.");
        plan.notes.push(note);
        if given_id.is_some() && kept != id.to_string() {
            let note = format!("The id in {data}/myid is in effect, not the {id} of the variable.");
            plan.notes.push(note);
        }
    }
    Ok(Start { plan, place, id, log_move })
}

/// Debezium's image adds the members to a mounted file, and has a volume for the logs that it names.
fn refuse_incomplete_file(
    variables: &Variables,
    host: &dyn Host,
    file: &Settings,
    path: &str,
) -> Result<()> {
    let has_members = file.iter().any(|(key, _)| is_member_key(key) || key == "dynamicConfigFile");
    if variables.get("SERVER_COUNT").is_some_and(|count| count.trim() != "1") && !has_members {
        return refuse(format!(
            "SERVER_COUNT has no effect with the mounted {path}: write the server.N lines into that file."
        ));
    }

    let logs = folders::DEBEZIUM_LOGS;
    let is_kept = file.get("dataDir").is_some_and(|data| host.is_on_volume(data));
    if file.get("dataLogDir") == Some(logs) && is_kept && host.mounts().covering(logs).is_none() {
        return refuse(format!(
            "The snapshots are on a volume, and their transaction logs are not: mount one at {logs}. If a former container has data, \
             mount its volume, which may be an anonymous one."
        ));
    }
    Ok(())
}

pub(super) fn stored_id(host: &dyn Host, data: &str) -> Option<String> {
    let path = format!("{data}/myid");
    // The server reports a file that cannot be read.
    let unreadable = || host.exists(&path).then(|| b"?".to_vec());
    let text = host.read(&path).or_else(unreadable)?;
    let id = proto::java::text::decode(&text).trim().to_owned();
    Some(id).filter(|id| !id.is_empty())
}

fn read_id(variables: &Variables) -> Result<Option<u64>> {
    let names = ["ZOO_MY_ID", "ZOO_SERVER_ID", "ZOOKEEPER_SERVER_ID", "SERVER_ID"];
    // Debezium's name is a common one, and may be meant for another program.
    let is_meant = |name: &&str| *name != "SERVER_ID" || variables.has("SERVER_COUNT");
    let Some(name) = names.into_iter().filter(is_meant).find(|name| variables.has(name)) else {
        return match variables.get("ZOOKEEPER_SERVERS") {
            Some(list) if !list.contains('=') => refuse(
                "ZOOKEEPER_SERVERS needs ZOOKEEPER_SERVER_ID, the position of this server in that list.",
            ),
            _ => Ok(None),
        };
    };

    let text = variables.get(name).unwrap_or_default();
    match text.trim().parse() {
        Ok(id) => Ok(Some(id)),
        Err(_) => {
            refuse(format!("The id of the server ({name}) is {text}, which is not a number."))
        }
    }
}

fn java_options(variables: &Variables) -> String {
    let mut names = proto_runtime::process::java_options::kafka_variables();
    names.extend(["SERVER_JVMFLAGS", "JVMFLAGS"]);
    let values = names.into_iter().filter_map(|name| variables.get(name));
    values.collect::<Vec<_>>().join(" ")
}

fn read_properties(host: &dyn Host, path: &str) -> Result<Properties> {
    let text = host.read_for("The server", path)?;
    Properties::parse(path, &text).map_err(|error| Refusal(error.to_string()))
}

fn find_mounted_folder(variables: &Variables, host: &dyn Host) -> Option<String> {
    let named = variables.get("ZOOCFGDIR").filter(|it| *it != CONFIG_DIR);
    let known = [
        variables.get("ZOO_CONF_DIR").unwrap_or("/conf"),
        "/opt/bitnami/zookeeper/conf",
        "/zookeeper/conf",
        "/opt/zookeeper/conf",
    ];
    let versioned = folders::versioned_homes(host).into_iter();
    let all = named.into_iter().chain(known).map(str::to_owned);
    let mut all = all.chain(versioned.map(|home| home + "/conf"));
    all.find(|folder| host.exists(&format!("{folder}/zoo.cfg")))
}

fn add_files(
    variables: &Variables,
    host: &dyn Host,
    settings: &mut Settings,
    plan: &mut Plan,
) -> Result<Place> {
    if variables.is_on("ZOO_ENABLE_PROMETHEUS_METRICS")? {
        let provider = "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider";
        settings.set_default("metricsProvider.className", provider);
    }

    security::add_tls(variables, settings)?;
    let mut java_env = security::add_logins(variables, host, settings, plan)?;
    if host.exists("/conf/java.env") {
        java_env.insert_str(0, ". /conf/java.env\n");
    }
    if !java_env.is_empty() {
        plan.add_file("java.env", java_env);
    }

    let levels = ["ZOO_LOG_LEVEL", "ZOOKEEPER_LOG4J_ROOT_LOGLEVEL", "ZOO_LOG4J_PROP"];
    let is_level = |word: &&str| ["TRACE", "DEBUG", "INFO", "WARN", "ERROR"].contains(word);
    let of_debezium = variables.get("LOG_LEVEL").filter(is_level);
    plan.set_log_level(variables.first_of(&levels).or(of_debezium))?;

    let place = match (settings.get("reconfigEnabled"), settings.get("dataDir")) {
        (Some("true"), Some(data)) => {
            let folder = format!("{data}/conf");
            keep_members(host, &folder, settings, plan)?;
            Place::Data(folder)
        }
        _ => Place::Memory,
    };
    plan.add_file("zoo.cfg", settings.to_text());
    Ok(place)
}

fn is_member_key(key: &str) -> bool {
    matches!(key.split_once('.'), Some(("server" | "group" | "weight", id)) if id.parse::<u64>().is_ok())
}

fn set_defaults(variables: &Variables, family: Family, id: u64, settings: &mut Settings) {
    let (defaults, words): (&[(&str, &str)], _) = match family {
        Family::Official => {
            (&[("tickTime", "2000"), ("initLimit", "5"), ("syncLimit", "2")], "srvr,ruok")
        }
        Family::Bitnami => (
            &[("tickTime", "2000"), ("clientPort", "2181"), ("admin.enableServer", "false")],
            "srvr,mntr,ruok",
        ),
        Family::Confluent => (&[], "srvr,ruok"),
    };

    let common = [("initLimit", "10"), ("syncLimit", "5"), ("4lw.commands.whitelist", words)];
    let options = java_options(variables);
    for (key, value) in defaults.iter().chain(&common) {
        // A key in the file would win over the user's Java property.
        if !key.contains('.') || !options.contains(&format!("-Dzookeeper.{key}=")) {
            settings.set_default(*key, *value);
        }
    }

    let has_members = settings.iter().any(|(key, _)| is_member_key(key));
    let own_key = format!("server.{id}");
    if !has_members && settings.get("standaloneEnabled") == Some("false") {
        settings.set(&own_key, "localhost:2888:3888");
    }

    let has_port = settings.get(&own_key).is_some_and(|it| it.contains(';'));
    // A server with a port for TLS gets no port without TLS that was not asked for.
    if !has_port && settings.get("secureClientPort").is_none() {
        // Only the official image of 3.4 reads ZOO_PORT, and only its members have no port for clients.
        let port = if has_members { variables.get("ZOO_PORT") } else { None };
        settings.set_default("clientPort", port.unwrap_or("2181"));
    }
}

/// Replaces the members of the variables by those that the ensemble has stored.
fn keep_members(
    host: &dyn Host,
    folder: &str,
    settings: &mut Settings,
    plan: &mut Plan,
) -> Result<()> {
    let path = format!("{folder}/zoo.cfg");
    if !host.exists(&path) {
        return Ok(());
    }

    if let Some(members) = read_properties(host, &path)?.trimmed_value("dynamicConfigFile") {
        let name = members.rsplit('/').next().unwrap_or_default();
        plan.notes.push(format!(
            "The members of the ensemble are those in {folder}/{name}, not those of the variables."
        ));
        settings.set("dynamicConfigFile", members);
        settings.retain(|key| !is_member_key(key));
    }
    Ok(())
}
