//! Protection of the connection to ZooKeeper, and of what the broker writes there: TLS, a login, ACLs. Mirrors
//! `KafkaConfig.zkTlsClientAuthEnabled`, `JaasUtils.isZkSaslEnabled` and `ZkData.defaultAcls`.

use std::sync::Arc;

use proto::escape::shell_word;
use proto::java::properties::{Properties, PropertiesError};
use proto::java::text::{is_word, trim};
use proto::zk::acl::perms;
use proto_client::zk_client::{ClientConfig, JaasLoginError, LoginProperties, OwnedAcl, ZkClient};
use proto_security::kafka::ssl::{self, SslError};
use proto_security::tls::{Audience, Connector, HostRule, Revocation, Settings, TlsError, Usage};

use super::paths;
use crate::config::node::Node;
use crate::config::quorum_security::QuorumSecurity;
use crate::config::zookeeper_properties::{self, PropertyError};
use crate::config::{ConfigError, KafkaConfig, SecurityError, TlsKeyError};
use crate::node::{FileError, voter_config};

/// Only the broker reads what is below them (ZkData.SensitiveRootPaths).
const SECRETS: [&str; 3] = ["/config/users", "/config/brokers", "/delegation_token/tokens"];

const OCSP: &str = "zookeeper.ssl.ocsp.enable";

/// Keys of TLS. Behind `zookeeper.` they are those of listeners.
const OF_TLS: [&str; 9] = [
    "ssl.allow.weak.certificates",
    "zookeeper.ssl.cipher.suites",
    "zookeeper.ssl.crl.location",
    "zookeeper.ssl.enabled.protocols",
    "zookeeper.ssl.endpoint.identification.algorithm",
    "zookeeper.ssl.keystore.location",
    "zookeeper.ssl.keystore.password",
    "zookeeper.ssl.truststore.location",
    "zookeeper.ssl.truststore.password",
];

/// Reason for which a session with ZooKeeper cannot have its TLS or its login.
#[derive(Debug, thiserror::Error)]
pub enum ProtectionError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Login(#[from] JaasLoginError),
    #[error(transparent)]
    JavaOptions(#[from] PropertyError),
    #[error(transparent)]
    TlsKey(#[from] TlsKeyError),
    #[error(transparent)]
    ControllerListener(#[from] SecurityError),
    #[error(transparent)]
    NodeSecret(#[from] FileError),
    /// No single key of the broker is at fault.
    #[error("{place}: {error}")]
    BrokerTls { place: String, error: Box<TlsError> },
    #[error(transparent)]
    ToolTls(#[from] TlsError),
    #[error("{file}: {error}")]
    UnreadableFile { file: String, error: std::io::Error },
    #[error(transparent)]
    MalformedFile(#[from] PropertiesError),
    #[error("{file}: {}: {error}", .error.key())]
    KeyInFile { file: String, error: KeyError },
    #[error(
        "{file}: zookeeper.ssl.truststore.location is missing: ZooKeeper's certificates are checked with it"
    )]
    NoTrustStore { file: String },
}

/// A value that cannot be used. The text continues a sentence that begins with its key.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    #[error("{}", Revocation::NO_OCSP)]
    Ocsp,
    #[error(transparent)]
    Ssl(#[from] SslError),
}

impl KeyError {
    fn key(&self) -> &'static str {
        match self {
            Self::Ocsp => OCSP,
            Self::Ssl(error) => own_name(error.key()).unwrap_or(error.key()),
        }
    }
}

/// The name for connections to ZooKeeper of a listener's key.
fn own_name(key: &str) -> Option<&'static str> {
    OF_TLS.into_iter().find(|name| name.trim_start_matches("zookeeper.") == key)
}

/// Settings of sessions with ZooKeeper. Reads the key stores and the JAAS file.
pub fn client_config(config: &KafkaConfig) -> Result<ClientConfig, ProtectionError> {
    let mut client =
        ClientConfig::new(&config.zookeeper_connect, config.zookeeper_session_timeout());
    if config.lease_ms().is_none() {
        client.silence = None;
    }

    if let Some(node) = &config.node {
        protect_for_node(&mut client, config, node)?;
        return Ok(client);
    }

    client.tls = tls_connector(config)?.map(Arc::new);
    log_in(&mut client)?;
    let settings = &config.settings;
    if config.zookeeper_set_acl {
        let key_store = "zookeeper.ssl.keystore.location";
        let has_certificate = client.tls.is_some() && settings.is_set(key_store);
        if !client.has_login() && !has_certificate {
            let why = format!(
                "ZooKeeper must know this broker as a user: name a JAAS file with a section Client by \
                 -Djava.security.auth.login.config=FILE in KAFKA_OPTS, or set zookeeper.ssl.client.enable=true and \
                 {key_store}"
            );
            return Err(settings.invalid_value_error("zookeeper.set.acl", why).into());
        }
        client.acls = Some(acl_for_path);
    }
    Ok(client)
}

/// Gives a client of a node's quorum the TLS and the login of the controller's listener. The keys `zookeeper.*` do not count.
fn protect_for_node(
    client: &mut ClientConfig,
    config: &KafkaConfig,
    node: &Node,
) -> Result<(), ProtectionError> {
    let security = QuorumSecurity::new(config, node);
    security.check_keys()?;
    client.tls = security.connector()?;
    client.login = if security.admits_only_this_node()? {
        voter_config::read_own_login(node)?
    } else {
        security.login()?
    };
    Ok(())
}

/// A line for each fault that ZooKeeper will find in the certificate of this client.
pub fn certificate_warnings(client: &ClientConfig) -> Vec<String> {
    let settings = client.tls.iter().map(|tls| tls.live().settings());
    let lines = settings.flat_map(|settings| settings.own_warnings(&[Usage::Client]));
    let lines = lines.map(|line| format!("connections to ZooKeeper: {line}"));
    lines.collect()
}

/// Gives a client the login that the Java options name.
fn log_in(client: &mut ClientConfig) -> Result<(), JaasLoginError> {
    let options = proto_runtime::process::java_options::kafka_options();
    LoginProperties::from_options(&options).apply(client)
}

/// Gives a tool's session its login, and the TLS of the file that `--zk-tls-config-file` names. What a tool with a user
/// writes is protected, as `zookeeper.set.acl` does it. With a broker's own file, that key decides for its certificate, because
/// each broker may have another subject.
pub fn apply_login_and_tls(
    client: &mut ClientConfig,
    tls_file: Option<&str>,
) -> Result<(), ProtectionError> {
    log_in(client)?;
    let layers = read_tool_layers(tls_file)?;
    let mut protects_with_certificate = false;
    if let Some(settings) = read_tool_tls(tls_file, &layers)? {
        protects_with_certificate = settings.key_store.is_some() && !is_of_open_broker(&layers);
        let connector = new_connector(settings)?;
        client.tls = Some(Arc::new(connector));
    }
    if client.has_login() || protects_with_certificate {
        client.acls = Some(acl_for_path);
    }
    Ok(())
}

/// Whether the last layer is the file of a broker that gives its znodes no ACLs.
fn is_of_open_broker(layers: &[Properties]) -> bool {
    layers.last().is_some_and(|file| {
        let sets_acls =
            file.trimmed_value("zookeeper.set.acl").is_some_and(|text| is_word(text, "true"));
        file.value("zookeeper.connect").is_some() && !sets_acls
    })
}

/// Returns the Java properties, and then the file that outranks them.
#[allow(clippy::disallowed_methods, reason = "reads the file that the user names")]
fn read_tool_layers(file: Option<&str>) -> Result<Vec<Properties>, ProtectionError> {
    let mut layers = zookeeper_properties::read_layers(file.map(|_| true))?;
    if let Some(file) = file {
        let text = std::fs::read(file)
            .map_err(|error| ProtectionError::UnreadableFile { file: file.to_owned(), error })?;
        layers.push(Properties::parse(file, &text)?);
    }
    Ok(layers)
}

/// The keys of TLS with a broker's names for them. Others are ignored, as by Apache's tools.
fn read_tool_tls(
    file: Option<&str>,
    layers: &[Properties],
) -> Result<Option<Settings>, ProtectionError> {
    if layers.is_empty() {
        return Ok(None);
    }

    let file = file.unwrap_or("-Dzookeeper.client.secure=true");
    let settings = read_tls(|key| {
        let mut values = layers.iter().rev().filter_map(|layer| layer.value(key));
        values.next().map(str::to_owned)
    });
    let mut settings =
        settings.map_err(|error| ProtectionError::KeyInFile { file: file.to_owned(), error })?;
    settings.trust_defaults(&proto_runtime::process::java_options::kafka_options());
    match settings.trust_store {
        Some(_) => Ok(Some(settings)),
        None => Err(ProtectionError::NoTrustStore { file: file.to_owned() }),
    }
}

/// A line where any client may still change secrets: `zookeeper.set.acl=true` counts for new znodes alone.
pub async fn open_secrets(config: &KafkaConfig, client: &ZkClient) -> Option<String> {
    if !config.zookeeper_set_acl {
        return None;
    }

    let mut open = Vec::new();
    for secret in SECRETS {
        let acl = client.get_acl(secret).await;
        let of_all = |acl: &OwnedAcl| acl.scheme == "world" && acl.perms & !perms::READ != 0;
        if acl.is_ok_and(|(acl, _)| acl.iter().any(of_all)) {
            open.push(secret);
        }
    }

    (!open.is_empty()).then(|| {
        format!(
            "{}: zookeeper.set.acl=true does not change existing znodes: each client of ZooKeeper may still change {}. \
             Protect them with: zookeeper-security-migration.sh --zookeeper.acl=secure --zookeeper.connect={}",
            config.settings.location_of("zookeeper.set.acl"),
            open.join(" and "),
            shell_word(&config.zookeeper_connect)
        )
    })
}

/// Reads the keys of TLS to ZooKeeper.
fn read_tls(get: impl Fn(&'static str) -> Option<String>) -> Result<Settings, KeyError> {
    let is_on = |key| get(key).is_some_and(|text| is_word(trim(&text), "true"));
    if is_on(OCSP) {
        return Err(KeyError::Ocsp);
    }

    let text = |key: &str| {
        let protocol = get("zookeeper.ssl.protocol");
        let only =
            protocol.filter(|text| key == "ssl.enabled.protocols" && trim(text) == "TLSv1.3");
        get(own_name(key)?).or(only)
    };
    let mut settings = ssl::settings_without_java_options(text)?;
    settings.revocation.uses_distribution_points = is_on("zookeeper.ssl.crl.enable");
    Ok(settings)
}

fn tls_connector(config: &KafkaConfig) -> Result<Option<Connector>, ProtectionError> {
    if !config.zookeeper_ssl_client_enable {
        return Ok(None);
    }

    let settings = &config.settings;
    let tls = read_tls(|key| settings.text(key).map(|(text, _)| text.to_owned()))
        .map_err(|why| settings.invalid_value_error(why.key(), why.to_string()))?;
    if tls.trust_store.is_none() {
        let why = "ZooKeeper's certificates are checked with it";
        let missing = settings.missing_key_error("zookeeper.ssl.truststore.location", why);
        return Err(missing.into());
    }

    let written = |key: &str| {
        let name = own_name(key)?;
        (!trim(settings.text(name)?.0).is_empty()).then(|| name.to_owned())
    };
    let connector = new_connector(tls).map(Some);
    connector.map_err(|error| match TlsKeyError::find(settings, error, written) {
        Ok(of_key) => of_key.into(),
        Err(error) => ProtectionError::BrokerTls {
            place: settings.location_of("zookeeper.ssl.client.enable"),
            error,
        },
    })
}

/// The client in Apache's Kafka always allows reverse lookups.
fn new_connector(settings: Settings) -> Result<Connector, TlsError> {
    let settings = Settings { audience: Audience::Servers, ..settings };
    Connector::for_zookeeper("connections to ZooKeeper", settings, HostRule::apache(true))
}

/// ACL of a new znode: all may read what is no secret, and consumers of old write their own.
pub fn acl_for_path(path: &str) -> Vec<OwnedAcl> {
    if path == paths::CONSUMERS {
        return vec![OwnedAcl::OPEN];
    }
    let mut acl = vec![OwnedAcl::new(perms::ALL, "auth", "")];
    if !SECRETS.iter().any(|secret| path.starts_with(secret)) {
        acl.push(OwnedAcl::new(perms::READ, "world", "anyone"));
    }
    acl
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Settings as Texts;

    fn refusal(lines: &str) -> String {
        let text = format!("zookeeper.connect=localhost:2181\n{lines}");
        let file = Properties::parse("f", text.as_bytes()).unwrap();
        let config = KafkaConfig::new(Texts::new(file, &[]).unwrap()).unwrap();
        client_config(&config).unwrap_err().to_string()
    }

    #[test]
    fn protection_that_cannot_be_had_is_refused() {
        let tls = "zookeeper.ssl.client.enable=true\n";
        for (lines, part) in [
            (
                "zookeeper.set.acl=true".to_owned(),
                "f, line 2: zookeeper.set.acl=true: ZooKeeper must know",
            ),
            (tls.to_owned(), "zookeeper.ssl.truststore.location"),
            (
                format!("{tls}zookeeper.ssl.ocsp.enable=true"),
                "f, line 3: zookeeper.ssl.ocsp.enable=true: OCSP is not",
            ),
            (
                format!("{tls}zookeeper.ssl.enabled.protocols=SSLv3"),
                "f, line 3: zookeeper.ssl.enabled.protocols=SSLv3",
            ),
            (
                format!("{tls}zookeeper.ssl.truststore.location=/no/such"),
                "f, line 3: zookeeper.ssl.truststore.location: /no/such cannot be read",
            ),
        ] {
            let why = refusal(&lines);
            assert!(why.contains(part), "{lines}: {why}");
        }
    }

    #[test]
    fn secrets_are_for_brokers_alone() {
        let world = |path: &str| {
            let acl = acl_for_path(path);
            let of_all = acl.iter().filter(|acl| acl.scheme == "world");
            of_all.map(|acl| acl.perms).sum::<i32>()
        };
        assert_eq!(world("/consumers"), perms::ALL);
        assert_eq!(world("/consumers/g"), perms::READ);
        assert_eq!(world("/brokers/topics/t"), perms::READ);
        assert_eq!(world("/config/users/bob"), 0);
    }
}
