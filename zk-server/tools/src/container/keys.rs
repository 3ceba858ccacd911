//! The keys of `zoo.cfg` that variables set.

use proto_container::variables::is_yes;
use proto_container::{Result, Settings, Variables, refuse};

/// Keys that `ZOO_NAME` or `ZOOKEEPER_NAME` sets. NAME is the key in capitals, with underscores anywhere and without dots.
const KEYS: &str = "4lw.commands.whitelist admin.commandURL admin.enableServer admin.idleTimeout admin.serverAddress
    admin.serverPort authProvider.1 authProvider.2 authProvider.sasl authProvider.x509 autopurge.purgeInterval
    autopurge.snapRetainCount client.portUnification clientCnxnSocket clientPort clientPortAddress cnxTimeout dataDir
    dataLogDir electionAlg enforce.auth.enabled enforce.auth.schemes fips-mode forceSync fsync.warningthresholdms
    globalOutstandingLimit initLimit jute.maxbuffer leaderServes maxClientCnxns maxCnxns maxSessionTimeout minSessionTimeout
    peerType preAllocSize quorum.auth.enableSasl quorum.auth.learnerRequireSasl quorum.auth.serverRequireSasl
    quorumListenOnAllIPs reconfigEnabled secureClientPort serverCnxnFactory sessionRequireClientSASLAuth skipACL snapCount
    ssl.authProvider sslQuorum standaloneEnabled syncEnabled syncLimit tickTime X509AuthenticationProvider.superUser";

/// Further keys of that kind, behind `ssl.` and behind `ssl.quorum.`.
const TLS_KEYS: &str = "ciphersuites clientAuth clientHostnameVerification context.supplier.class crl enabledProtocols
    handshakeDetectionTimeoutMillis hostnameVerification keyStore.location keyStore.password keyStore.type ocsp protocol
    trustStore.location trustStore.password trustStore.type client.keyStore.location client.keyStore.password
    client.keyStore.type server.trustStore.location server.trustStore.password server.trustStore.type";

/// Variables whose names differ from their keys.
const RENAMED: [(&str, &str); 10] = [
    ("ZOO_ADMINSERVER_ENABLED", "admin.enableServer"),
    ("ZOO_ENABLE_ADMIN_SERVER", "admin.enableServer"),
    ("ZOO_ADMIN_SERVER_PORT_NUMBER", "admin.serverPort"),
    ("ZOO_PORT_NUMBER", "clientPort"),
    ("ZOO_AUTOPURGE_INTERVAL", "autopurge.purgeInterval"),
    ("ZOO_AUTOPURGE_RETAIN_COUNT", "autopurge.snapRetainCount"),
    ("ZOO_LISTEN_ALLIPS_ENABLED", "quorumListenOnAllIPs"),
    ("ZOO_PROMETHEUS_METRICS_PORT_NUMBER", "metricsProvider.httpPort"),
    ("ZOOKEEPER_SSL_OCPS", "ssl.ocsp"),
    ("ZOOKEEPER_SSL_QUORUM_OCPS", "ssl.quorum.ocsp"),
];

/// Returns the name without the prefix of these images.
fn strip_prefix(name: &str) -> Option<&str> {
    name.strip_prefix("ZOO_").or(name.strip_prefix("ZOOKEEPER_"))
}

pub(super) fn key_of_variable(name: &str) -> Option<String> {
    let rest = strip_prefix(name)?;
    if let Some((_, key)) = RENAMED.iter().find(|(known, _)| *known == name) {
        return Some((*key).to_owned());
    }
    let letters = rest.replace('_', "");
    let of_tls = TLS_KEYS.split_whitespace();
    let of_tls = of_tls.flat_map(|key| [format!("ssl.{key}"), format!("ssl.quorum.{key}")]);
    let mut keys = KEYS.split_whitespace().map(str::to_owned).chain(of_tls);
    keys.find(|key| key.replace(['.', '-'], "").to_ascii_uppercase() == letters)
}

/// Whether another function reads the variable. `rest` is its name without the prefix.
fn is_read_elsewhere(rest: &str) -> bool {
    let names = "CONF_DIR MY_ID SERVER_ID SERVERS GROUPS WEIGHTS LOG_LEVEL LOG4J_PROP LOG4J_ROOT_LOGLEVEL PORT ENABLE_AUTH
        ENABLE_QUORUM_AUTH ENABLE_PROMETHEUS_METRICS TLS_PORT_NUMBER SERVER_USERS SERVER_PASSWORDS CLIENT_USER CLIENT_PASSWORD
        QUORUM_SERVER_USERS QUORUM_SERVER_PASSWORDS QUORUM_LEARNER_USER QUORUM_LEARNER_PASSWORD";
    let of_tls = "ENABLE AUTH CLIENT_AUTH KEYSTORE_FILE KEYSTORE_PASSWORD TRUSTSTORE_FILE TRUSTSTORE_PASSWORD";
    let (names, name) = match rest.strip_prefix("TLS_CLIENT_").or(rest.strip_prefix("TLS_QUORUM_"))
    {
        Some(name) => (of_tls, name),
        None => (names, rest),
    };
    rest.starts_with("CFG_") || names.split_whitespace().any(|known| known == name)
}

pub(super) fn read(variables: &Variables, notes: &mut Vec<String>) -> Result<Settings> {
    let mut settings = Settings::default();
    for (name, value) in variables.iter().filter(|(_, value)| !value.is_empty()) {
        let Some(rest) = strip_prefix(name) else {
            continue;
        };

        let Some(key) = key_of_variable(name) else {
            if !is_read_elsewhere(rest) {
                notes.push(format!("{name} has no effect in this image."));
            }
            continue;
        };

        // Bitnami's switches are yes and no.
        let value = match key.as_str() {
            "admin.enableServer" | "fips-mode" | "quorumListenOnAllIPs" | "reconfigEnabled" => {
                is_yes(value).to_string()
            }
            "sessionRequireClientSASLAuth" | "enforce.auth.enabled" => {
                variables.is_on(name)?.to_string()
            }
            key if key.starts_with("quorum.auth.") => variables.is_on(name)?.to_string(),
            _ => value.to_owned(),
        };
        settings.set(key, value);
    }

    read_members(variables, &mut settings)?;
    // The remaining two forms win over all others.
    if let Some(list) = variables.get("ZOO_CFG_EXTRA") {
        let advice = "ZOO_CFG_EXTRA takes KEY=VALUE, separated by blanks: for a value with blanks, set ZOO_CFG_KEY=VALUE.";
        read_pairs(list, advice, &mut settings)?;
    }

    for (name, value) in variables.iter() {
        match name.strip_prefix("ZOO_CFG_") {
            None | Some("" | "EXTRA") => {}
            Some(key) => settings.set(key.replace('_', "."), value),
        }
    }
    Ok(settings)
}

fn read_pairs(list: &str, advice: &str, settings: &mut Settings) -> Result<()> {
    for entry in list.split_whitespace() {
        match entry.split_once('=') {
            Some((key, value)) if !key.is_empty() => settings.set(key, value),
            _ => return refuse(advice),
        }
    }
    Ok(())
}

fn read_members(variables: &Variables, settings: &mut Settings) -> Result<()> {
    for (name, kind) in [
        ("ZOO_SERVERS", "server"),
        ("ZOOKEEPER_SERVERS", "server"),
        ("ZOOKEEPER_GROUPS", "group"),
        ("ZOOKEEPER_WEIGHTS", "weight"),
    ] {
        let list = variables.get(name).unwrap_or_default();
        // The official image: server.1=a:2888:3888;2181 server.2=...
        if list.contains('=') {
            let advice =
                format!("{name} takes server.ID=HOST:2888:3888;2181, separated by blanks.");
            read_pairs(list, &advice, settings)?;
            continue;
        }

        // Confluent's: a:2888:3888;b:2888:3888. Bitnami's has commas, and may have ids: a:2888:3888::7.
        let entries = list.split(|c: char| c == ',' || c == ';' || c.is_whitespace());
        for (position, entry) in (1..).zip(entries.filter(|entry| !entry.is_empty())) {
            let with_id = entry.rsplit_once("::");
            let with_id = with_id.and_then(|(rest, id)| Some((rest, id.parse::<u64>().ok()?)));
            let (value, id) = with_id.unwrap_or((entry, position));
            settings.set(format!("{kind}.{id}"), value);
        }
    }

    // Debezium's servers have fixed names.
    let count = variables.get("SERVER_COUNT").unwrap_or("1");
    let Ok(count) = count.parse::<u8>() else {
        return refuse("SERVER_COUNT must be the number of servers.");
    };

    // A single server runs standalone, without a list of members.
    let members = if count > 1 { count } else { 0 };
    for id in 1..=members {
        let host = if variables.get("SERVER_ID").unwrap_or("1") == id.to_string() {
            "0.0.0.0".to_owned()
        } else {
            format!("zookeeper-{id}")
        };
        settings.set_default(format!("server.{id}"), format!("{host}:2888:3888"));
    }
    Ok(())
}
