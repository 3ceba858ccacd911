//! Bitnami's switches for TLS and logins.

use proto::java::properties::Properties;
use proto_container::logins::{Login, digest_section, server_options};
use proto_container::variables::is_yes;
use proto_container::{Host, Plan, Result, Settings, Variables, refuse};

use super::CONFIG_DIR;

const MOUNTED_JAAS_FILE: &str = "/opt/bitnami/zookeeper/conf/zoo_jaas.conf";
const LOGIN_KEY: &str = "sessionRequireClientSASLAuth";
/// Keys that turn a protection on, and that a variable of their own sets.
const PROTECTING_KEYS: [&str; 7] = [
    LOGIN_KEY,
    "enforce.auth.enabled",
    "quorum.auth.enableSasl",
    "quorum.auth.learnerRequireSasl",
    "quorum.auth.serverRequireSasl",
    "secureClientPort",
    "sslQuorum",
];

pub(super) fn add_tls(variables: &Variables, settings: &mut Settings) -> Result<()> {
    let port = variables.get("ZOO_TLS_PORT_NUMBER").unwrap_or("3181");
    for (names, keys, switch, value) in [
        ("ZOO_TLS_CLIENT", "ssl", "secureClientPort", port),
        ("ZOO_TLS_QUORUM", "ssl.quorum", "sslQuorum", "true"),
    ] {
        if !variables.is_on(&format!("{names}_ENABLE"))? {
            continue;
        }

        settings.set_default(switch, value);
        for (name, key) in [
            ("KEYSTORE_FILE", "keyStore.location"),
            ("KEYSTORE_PASSWORD", "keyStore.password"),
            ("TRUSTSTORE_FILE", "trustStore.location"),
            ("TRUSTSTORE_PASSWORD", "trustStore.password"),
            ("AUTH", "clientAuth"),
            ("CLIENT_AUTH", "clientAuth"),
        ] {
            if let Some(value) = variables.get(&format!("{names}_{name}")) {
                settings.set_default(format!("{keys}.{key}"), value);
            }
        }
    }
    Ok(())
}

/// Returns lines for `java.env`, which the scripts also read in `docker exec`.
pub(super) fn add_logins(
    variables: &Variables,
    host: &dyn Host,
    settings: &mut Settings,
    plan: &mut Plan,
) -> Result<String> {
    let for_clients = variables.is_on("ZOO_ENABLE_AUTH")?;
    let for_members = variables.is_on("ZOO_ENABLE_QUORUM_AUTH")?;
    let is_open = variables.is_on("ALLOW_ANONYMOUS_LOGIN")?;
    if for_clients {
        let provider = "org.apache.zookeeper.server.auth.SASLAuthenticationProvider";
        settings.set_default("authProvider.1", provider);
        if !is_open {
            settings.set_default(LOGIN_KEY, "true");
        }
    } else if variables.has("ALLOW_ANONYMOUS_LOGIN") && !is_open {
        return refuse(
            "ALLOW_ANONYMOUS_LOGIN=no needs ZOO_ENABLE_AUTH=yes, with ZOO_SERVER_USERS and ZOO_SERVER_PASSWORDS.",
        );
    }

    if for_members {
        for key in ["enableSasl", "learnerRequireSasl", "serverRequireSasl"] {
            settings.set_default(format!("quorum.auth.{key}"), "true");
        }
    }

    if !for_clients && !for_members {
        return Ok(String::new());
    }

    let jaas = if host.exists(MOUNTED_JAAS_FILE) {
        host.read_for("The login", MOUNTED_JAAS_FILE)?
    } else {
        jaas_sections(variables, for_clients, for_members)?.into()
    };
    let text = String::from_utf8_lossy(&jaas).into_owned();
    let has_client = text.split([' ', '{', '\n', '\t']).any(|word| word == "Client");
    plan.add_file("jaas.conf", jaas);

    let line = |name: &str| {
        format!("{name}=\"-Djava.security.auth.login.config={CONFIG_DIR}/jaas.conf ${name}\"\n")
    };
    let of_client = has_client.then(|| line("CLIENT_JVMFLAGS"));
    Ok(line("SERVER_JVMFLAGS") + &of_client.unwrap_or_default())
}

fn jaas_sections(variables: &Variables, for_clients: bool, for_members: bool) -> Result<String> {
    let mut text = String::new();
    if for_clients {
        let users = Login::read_list(variables, "ZOO_SERVER")?;
        if users.is_empty() {
            return refuse("ZOO_ENABLE_AUTH needs ZOO_SERVER_USERS and ZOO_SERVER_PASSWORDS.");
        }
        text += &digest_section("Server", &server_options(&users))?;
        if variables.has("ZOO_CLIENT_USER") {
            let login = Login::read(variables, "ZOO_CLIENT")?;
            text += &digest_section("Client", &login.client_options())?;
        }
    }

    if for_members {
        let users = Login::read_list(variables, "ZOO_QUORUM_SERVER")?;
        text += &digest_section("QuorumServer", &server_options(&users))?;
        let login = Login::read(variables, "ZOO_QUORUM_LEARNER")?;
        text += &digest_section("QuorumLearner", &login.client_options())?;
    }
    Ok(text)
}

/// Ends the start if a variable asks for a protection that the mounted file does not have.
pub(super) fn refuse_dropped_switches(variables: &Variables, file: &Properties) -> Result<()> {
    let is_set =
        |key| (file.trimmed_value(key)).is_some_and(|it| !it.eq_ignore_ascii_case("false"));
    let mut needed = Vec::new();
    for (name, key) in [
        ("ZOO_ENABLE_QUORUM_AUTH", "quorum.auth.enableSasl"),
        ("ZOO_TLS_CLIENT_ENABLE", "secureClientPort"),
        ("ZOO_TLS_QUORUM_ENABLE", "sslQuorum"),
    ] {
        needed.extend(variables.is_on(name)?.then_some((name, key)));
    }

    for (name, value) in variables.iter() {
        let key = super::keys::key_of_variable(name);
        let key = PROTECTING_KEYS.into_iter().find(|known| key.as_deref() == Some(known));
        let is_off = value.is_empty() || variables.is_on(name) == Ok(false);
        if !is_off {
            needed.extend(key.map(|key| (name, key)));
        }
    }

    let is_enforced = file.value("enforce.auth.enabled").is_some_and(is_yes);
    if !variables.is_on("ALLOW_ANONYMOUS_LOGIN")? && !is_enforced {
        if variables.is_on("ZOO_ENABLE_AUTH")? {
            needed.push(("ZOO_ENABLE_AUTH", LOGIN_KEY));
        } else if variables.has("ALLOW_ANONYMOUS_LOGIN") {
            needed.push(("ALLOW_ANONYMOUS_LOGIN", LOGIN_KEY));
        }
    }

    match needed.into_iter().find(|(_, key)| !is_set(key)) {
        Some((name, key)) => refuse(format!(
            "{name} has no effect with the mounted {}: set {key} in that file, or remove the variable.",
            file.source()
        )),
        None => Ok(()),
    }
}
