//! The image that variables are written for, and the variables that stand for others.

use proto_container::{Host, Result, Variables, refuse};

use super::folders::{CONFLUENT, has_data};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Family {
    Bitnami,
    Debezium,
    Wurstmeister,
    /// Confluent's or Apache's image, or another one with only the variables that all have.
    Unknown,
}

impl Family {
    pub(super) fn find(variables: &Variables, host: &dyn Host) -> Self {
        let has_one = |names: &str| names.split(' ').any(|name| variables.has(name));
        // Kubernetes sets the address too, but only `docker run --link` sets the name.
        let is_linked = variables.linked_address("ZOOKEEPER", 2181).is_some()
            && variables.has("ZOOKEEPER_NAME");
        let id = variables.first_of(&["NODE_ID", "BROKER_ID"]);
        let has_data_of_debezium =
            id.is_some_and(|id| has_data(host, &format!("/kafka/data/{id}")));

        if variables.iter().any(|(name, _)| name.starts_with("KAFKA_CFG_"))
            || has_one("ALLOW_PLAINTEXT_LISTENER KAFKA_ENABLE_KRAFT BITNAMI_DEBUG")
            || host.is_on_volume("/bitnami/kafka/data")
        {
            Self::Bitnami
        } else if (!variables.has("KAFKA_ZOOKEEPER_CONNECT") || has_data_of_debezium)
            && (variables.has("ZOOKEEPER_CONNECT") || is_linked)
        {
            Self::Debezium
        } else if has_one("HOSTNAME_COMMAND PORT_COMMAND BROKER_ID_COMMAND")
            // Confluent's image does not start without that variable.
            || has_one("KAFKA_ADVERTISED_HOST_NAME") && !has_one("KAFKA_ADVERTISED_LISTENERS")
            || host.is_on_volume("/kafka")
        {
            Self::Wurstmeister
        } else {
            Self::Unknown
        }
    }
}

/// Former names of Bitnami's variables, each with the present one.
const OF_BITNAMI: [(&str, &str); 11] = [
    ("KAFKA_LOGS_DIRS", "KAFKA_LOG_DIRS"),
    ("KAFKA_SEGMENT_BYTES", "KAFKA_LOG_SEGMENT_BYTES"),
    ("KAFKA_MAX_MESSAGE_BYTES", "KAFKA_MESSAGE_MAX_BYTES"),
    ("KAFKA_ZOOKEEPER_CONNECT_TIMEOUT_MS", "KAFKA_ZOOKEEPER_CONNECTION_TIMEOUT_MS"),
    ("KAFKA_PORT_NUMBER", "KAFKA_PORT"),
    ("KAFKA_BROKER_USER", "KAFKA_CLIENT_USERS"),
    ("KAFKA_BROKER_PASSWORD", "KAFKA_CLIENT_PASSWORDS"),
    ("KAFKA_CLIENT_USER", "KAFKA_CLIENT_USERS"),
    ("KAFKA_CLIENT_PASSWORD", "KAFKA_CLIENT_PASSWORDS"),
    ("KAFKA_CFG_TLS_TYPE", "KAFKA_TLS_TYPE"),
    ("KAFKA_CFG_TLS_CLIENT_AUTH", "KAFKA_TLS_CLIENT_AUTH"),
];

const OF_DEBEZIUM: [(&str, &str); 8] = [
    ("ZOOKEEPER_CONNECT", "KAFKA_ZOOKEEPER_CONNECT"),
    ("NODE_ID", "KAFKA_BROKER_ID"),
    ("BROKER_ID", "KAFKA_BROKER_ID"),
    ("HOST_NAME", "KAFKA_HOST_NAME"),
    ("PORT", "KAFKA_PORT"),
    ("ADVERTISED_HOST_NAME", "KAFKA_ADVERTISED_HOST_NAME"),
    ("ADVERTISED_PORT", "KAFKA_ADVERTISED_PORT"),
    ("LOG_LEVEL", "KAFKA_LOG4J_ROOT_LOGLEVEL"),
];

/// Variables with a shell command, each with the variable that gets its output.
const COMMANDS: [(&str, &str); 7] = [
    ("KAFKA_BROKER_ID_COMMAND", "KAFKA_BROKER_ID"),
    ("BROKER_ID_COMMAND", "KAFKA_BROKER_ID"),
    ("RACK_COMMAND", "KAFKA_BROKER_RACK"),
    ("KAFKA_NODE_ID_COMMAND", "KAFKA_NODE_ID"),
    ("KAFKA_CONTROLLER_QUORUM_VOTERS_COMMAND", "KAFKA_CONTROLLER_QUORUM_VOTERS"),
    (
        "KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS_COMMAND",
        "KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS",
    ),
    ("KAFKA_INITIAL_CONTROLLERS_COMMAND", "KAFKA_INITIAL_CONTROLLERS"),
];

/// Rewrites the variables of a family as those that all images share.
pub(super) fn resolve(variables: &mut Variables, family: Family, host: &dyn Host) -> Result<()> {
    match family {
        Family::Bitnami => rename(variables, &OF_BITNAMI),
        Family::Debezium => resolve_debezium(variables, host),
        Family::Wurstmeister | Family::Unknown => {}
    }

    for (name, target) in COMMANDS {
        if variables.has(name) && !variables.has(target) {
            let output = run(variables, name, host)?;
            variables.set(target, output);
        }
        variables.remove(name);
    }

    for name in ["HOSTNAME_COMMAND", "PORT_COMMAND"] {
        let mark = format!("_{{{name}}}");
        let is_default_name = name == "HOSTNAME_COMMAND"
            && !["KAFKA_ADVERTISED_HOST_NAME", "KAFKA_LISTENERS", "KAFKA_ADVERTISED_LISTENERS"]
                .iter()
                .any(|it| variables.has(it));
        let users = variables.iter().filter(|(_, value)| value.contains(&mark));
        let users: Vec<_> =
            users.map(|(user, value)| (user.to_owned(), value.to_owned())).collect();
        if !variables.has(name) || users.is_empty() && !is_default_name {
            continue;
        }

        let output = run(variables, name, host)?;
        for (user, value) in users {
            variables.set(&user, value.replace(&mark, &output));
        }

        if is_default_name {
            variables.set("KAFKA_ADVERTISED_HOST_NAME", output);
        }
    }

    resolve_protocol_names(variables);
    Ok(())
}

/// Early versions of wurstmeister's image make two listeners from names and ports.
fn resolve_protocol_names(variables: &mut Variables) {
    let outer = variables.remove("KAFKA_ADVERTISED_PROTOCOL_NAME");
    let inner = variables.remove("KAFKA_PROTOCOL_NAME").or(outer.clone());
    let has_names = variables.has("KAFKA_LISTENER_SECURITY_PROTOCOL_MAP")
        && variables.first_of(&["KAFKA_LISTENERS", "KAFKA_ADVERTISED_LISTENERS"]).is_none();
    if !has_names {
        return;
    }
    let Some(inner) = inner else {
        return;
    };

    let mut take = |name: &str| variables.remove(name).filter(|value| !value.is_empty());
    let host = take("KAFKA_HOST_NAME");
    let port = take("KAFKA_PORT");
    let mut bound =
        format!("{inner}://{}:{}", host.unwrap_or_default(), port.as_deref().unwrap_or("9092"));
    let mut advertised = bound.clone();
    let host = take("KAFKA_ADVERTISED_HOST_NAME").unwrap_or_default();
    if let (Some(outer), Some(port)) = (outer, take("KAFKA_ADVERTISED_PORT")) {
        bound = format!("{outer}://:{port},{bound}");
        advertised = format!("{outer}://{host}:{port},{advertised}");
    }

    variables.set("KAFKA_LISTENERS", bound);
    variables.set("KAFKA_ADVERTISED_LISTENERS", advertised);
    if !variables.has("KAFKA_SECURITY_INTER_BROKER_PROTOCOL") {
        set_default(variables, "KAFKA_INTER_BROKER_LISTENER_NAME", Some(inner));
    }
}

fn run(variables: &Variables, name: &str, host: &dyn Host) -> Result<String> {
    let output = variables.get(name).and_then(|command| host.run(command));
    match output.as_deref().map(str::trim) {
        Some(output) if !output.is_empty() => Ok(output.to_owned()),
        _ => refuse(format!("The command in {name} has printed nothing.")),
    }
}

fn set_default(variables: &mut Variables, name: &str, value: Option<String>) {
    let Some(value) = value else { return };
    if !variables.has(name) {
        variables.set(name, value);
    }
}

fn rename(variables: &mut Variables, names: &[(&str, &str)]) {
    for (from, to) in names {
        let value = variables.remove(from).filter(|value| !value.is_empty());
        set_default(variables, to, value);
    }
}

pub(super) fn resolve_debezium(variables: &mut Variables, host: &dyn Host) {
    // That image overwrites these two, so its data is where they have no effect. Only ours has used Confluent's folder, and
    // the owner then needs a variable that chooses.
    variables.remove("KAFKA_BROKER_ID");
    let names_data = variables.get("KAFKA_LOG_DIRS").is_some_and(|named| has_data(host, named));
    if !(names_data && has_data(host, CONFLUENT)) {
        variables.remove("KAFKA_LOG_DIRS");
    }
    rename(variables, &OF_DEBEZIUM);

    let linked = variables.linked_address("ZOOKEEPER", 2181).map(str::to_owned);
    set_default(variables, "KAFKA_ZOOKEEPER_CONNECT", linked);
    set_default(variables, "KAFKA_BROKER_ID", Some("1".to_owned()));
    let id = variables.get("KAFKA_BROKER_ID").unwrap_or_default();
    let folder = variables.get("KAFKA_DATA").map(|data| format!("{data}/{id}"));
    set_default(variables, "KAFKA_LOG_DIRS", folder);

    // That image advertises the container's address, which clients on the host reach without a name.
    let own = variables.get("KAFKA_HOST_NAME").filter(|name| *name != "0.0.0.0");
    let own = own.map(str::to_owned).or_else(|| host.address());
    if !variables.has("KAFKA_ADVERTISED_LISTENERS") {
        set_default(variables, "KAFKA_ADVERTISED_HOST_NAME", own);
    }
}
