//! SCRAM credentials of users, from /config/users into this broker. Mirrors kafka.server.UserConfigHandler.

use broker_cluster::quota::text;
use broker_common::config::TopicOverrides;
use broker_common::security::ScramUsers;
use broker_common::zk::{own_user, paths};
use broker_service::service::Broker;
use proto::sasl::Mechanism;
use proto::sasl::scram::ScramCredential;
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

    if let Some(known) = broker.access.scram_credential(user, mechanism) {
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

    let command = own_user::creation_command(&config, user, mechanism);
    if config.node.is_some() {
        return Some(format!(
            "{begin} the cluster has no such user: brokers cannot connect to each other. A new cluster gets the user from \
             kafka-storage.sh format --add-scram. For this one, run the following on this machine, with the password from \
             sasl.jaas.config: {command}"
        ));
    }

    Some(format!(
        "{begin} ZooKeeper has no such user, or this broker may not read it (is its JAAS file named in KAFKA_OPTS?): brokers \
         cannot connect to each other. If there is none, this command creates it with the password from sasl.jaas.config: {command}"
    ))
}
