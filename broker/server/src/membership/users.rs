//! SCRAM credentials of users, from /config/users into this broker. Mirrors kafka.server.UserConfigHandler.

use std::sync::Arc;
use std::time::Duration;

use broker_cluster::quota::text;
use broker_common::config::{EndPoint, SecurityProtocol, TopicOverrides};
use broker_common::security::ScramUsers;
use broker_common::zk::json::{self, BrokerInfo};
use broker_common::zk::{access, paths};
use broker_service::service::Broker;
use proto::escape::shell_word;
use proto::kafka::listener::address_of;
use proto::sasl::Mechanism;
use proto::sasl::scram::ScramCredential;
use proto_runtime::process::pause::pause;
use tracing::warn;

/// Takes the credentials of a user. Other entities have none.
pub(super) fn set_user(users: &mut ScramUsers, entity: &str, config: &TopicOverrides) {
    let name = entity.strip_prefix("users/");
    let name = name.filter(|name| !name.contains('/') && *name != paths::DEFAULT_ENTITY);
    let Some(name) = name else {
        return;
    };
    for mechanism in users.update(&text::decode(name), config) {
        warn!(
            "/config/{entity}: {} cannot be read: this user cannot log in with it",
            mechanism.name()
        );
    }
}

/// A line where this broker's own user cannot log in at other brokers, with the command that changes that.
pub(crate) fn unknown_own_user_warning(broker: &Broker) -> Option<String> {
    let config = broker.config();
    let login = config.peer_security.login.as_ref()?;
    let (user, password) = login.user_and_password()?;
    let listener = &config.inter_broker_listener;
    let begin = format!("brokers log in at each other's listener {listener} as user {user:?}, and");
    let Mechanism::Scram(mechanism) = login.mechanism() else {
        let point = config.listeners.iter().find(|point| point.name == *listener);
        let known = config.read_sasl_settings(point?).ok()?;
        let is_known = known.password_of(user) == Some(password);
        return (!is_known).then(|| {
            format!(
                "{begin} that user is unknown there or has another password: add user_{user}=\"PASSWORD\" to the login \
                 module that has username=\"{user}\""
            )
        });
    };

    if let Some(known) = broker.scram_credential(user, mechanism) {
        let salt = known.salt.clone();
        let iterations = known.iterations;
        let own = ScramCredential::new(mechanism, password, salt, iterations);
        return (own != known).then(|| {
            // The command below would lock out all brokers that have the right password.
            format!(
                "{begin} ZooKeeper has another password for it than sasl.jaas.config of this broker, which cannot connect to \
                 the others: correct it here"
            )
        });
    }

    // The command for a node needs the elected broker.
    if config.node.is_some() {
        return None;
    }

    Some(format!(
        "{begin} ZooKeeper has no such user, or this broker may not read it (is its JAAS file named in KAFKA_OPTS?): brokers \
         cannot connect to each other. If there is none, this makes it, with the password from sasl.jaas.config: \
         kafka-configs.sh --zookeeper {} --alter --add-config '{}=[iterations=8192,password=PASSWORD]' --entity-type users \
         --entity-name {}{}",
        shell_word(&config.zookeeper_connect),
        mechanism.name(),
        shell_word(user),
        if config.zookeeper_ssl_client_enable {
            " --zk-tls-config-file FILE, which may be server.properties"
        } else {
            ""
        }
    ))
}

/// Warns while a node's own SCRAM user is missing. The controller then reaches only the broker in which it runs, so no other one
/// answers the command that creates the user. Each newly elected broker gets a warning.
pub(crate) async fn warn_while_own_user_is_missing(broker: Arc<Broker>) {
    const POLL_INTERVAL: Duration = Duration::from_secs(1);

    let config = broker.config().clone();
    let Some(login) = &config.peer_security.login else { return };
    let Mechanism::Scram(mechanism) = login.mechanism() else { return };
    let Some((user, _)) = login.user_and_password() else { return };

    let mut named = None;
    while broker.scram_credential(user, mechanism).is_none() {
        let elected = find_elected_broker(&broker).await;
        if let Some((id, point)) = elected.filter(|elected| Some(elected) != named.as_ref()) {
            let keys = match point.protocol {
                SecurityProtocol::Plaintext => "",
                _ => " --command-config FILE",
            };
            let listener = point.to_string();
            warn!(
                target: proto_runtime::logging::STARTUP,
                "brokers log in at each other's listener {} as user {user:?}, and the cluster has no such user, so only the \
                 elected broker {id} answers. A new cluster gets the user from kafka-storage.sh format --add-scram. In this one, \
                 use a listener or a login that works to create it with the password from sasl.jaas.config: kafka-configs.sh \
                 --bootstrap-server {}{keys} --alter --add-config '{}=[iterations=8192,password=PASSWORD]' --entity-type users \
                 --entity-name {}",
                config.inter_broker_listener,
                shell_word(address_of(&listener)),
                mechanism.name(),
                shell_word(user)
            );
            named = Some((id, point));
        }
        pause(POLL_INTERVAL).await;
    }
}

/// Returns the controller's broker, and its listener that is most likely to work without the brokers' user.
async fn find_elected_broker(broker: &Broker) -> Option<(i32, EndPoint)> {
    let client = broker.zk.client().ok()?;
    let (data, _) = access::get(&client, paths::CONTROLLER, false).await.ok()??;
    let id = json::decode_controller(&data).ok()?;
    let (data, _) = access::get(&client, &paths::broker_id(id), false).await.ok()??;

    let config = broker.config();
    let points = BrokerInfo::decode(&data).ok()?.end_points.into_iter();
    let point = points.min_by_key(|point| {
        (point.protocol != SecurityProtocol::Plaintext, point.name == config.inter_broker_listener)
    });
    Some((id, point?))
}
