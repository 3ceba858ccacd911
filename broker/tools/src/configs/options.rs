//! The options of `kafka-configs`: those of 2.7 and 3.9 together, with their checks.

use std::fmt;

use broker_common::flags::{Table, flag, options, takes_value};
use kafka_record_tools::shared::options::{
    BOOTSTRAP_SERVER, COMMAND_CONFIG, ZK_TLS_CONFIG_FILE, ZOOKEEPER,
};

/// Type of the configured entity (Java: `ConfigType`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Topic,
    Client,
    User,
    Broker,
    Ip,
    BrokerLogger,
    ClientMetrics,
    Group,
}

const KINDS: [(&str, Kind); 8] = [
    ("topics", Kind::Topic),
    ("clients", Kind::Client),
    ("users", Kind::User),
    ("brokers", Kind::Broker),
    ("ips", Kind::Ip),
    ("broker-loggers", Kind::BrokerLogger),
    ("client-metrics", Kind::ClientMetrics),
    ("groups", Kind::Group),
];

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let known = KINDS.iter().find(|(_, kind)| kind == self);
        f.write_str(known.map_or("", |(name, _)| name))
    }
}

options! {
    Options {
        bootstrap_server: Option<String> = BOOTSTRAP_SERVER,
        bootstrap_controller: Option<String> = takes_value(
            "SERVERS",
            "Controllers to connect to. They describe only the settings that they store",
        ),
        zookeeper: Option<String> = ZOOKEEPER,
        command_config: Option<String> = COMMAND_CONFIG,
        alter: bool = flag("Change a configuration").only_with(&["alter"]),
        describe: bool = flag("Print configurations").only_with(&["describe"]),
        all: bool = flag("With --describe, also print the keys that have their defaults"),
        entity_type: Vec<String> = takes_value(
            "TYPE",
            "Type of the entity: topics, groups, brokers, broker-loggers, users, clients or ips. users and clients may be \
             combined",
        ),
        entity_name: Vec<String> = takes_value("NAME", "Name of the topic, group, user or client, IP address, or id of the broker"),
        entity_default: bool = flag(
            "Select the default for all brokers, users, clients or IP addresses that have no value of their own",
        ).clears_option("entity-name"),
        add_config: Option<String> = takes_value(
            "KEY=VALUE,...",
            "Keys to set. Put brackets around a value with commas: k1=v1,k2=[v1,v2]",
        ).only_with(&["alter"]),
        add_config_file: Option<String> = takes_value("FILE", "Property file with the keys to set")
            .only_with(&["alter"]),
        delete_config: Vec<String> = takes_value("KEY,...", "Keys to reset to their defaults")
            .only_with(&["alter"]),
        topic: Option<String> = takes_value("TOPIC", "Select this topic"),
        group: Option<String> = takes_value("GROUP", "Select this group"),
        client: Option<String> = takes_value("ID", "Select this client"),
        user: Option<String> = takes_value("USER", "Select this user"),
        broker: Option<String> = takes_value("ID", "Select this broker"),
        broker_logger: Option<String> = takes_value("ID", "Select the log levels of this broker"),
        ip: Option<String> = takes_value("ADDRESS", "Select this IP address"),
        client_metrics: Option<String> = takes_value("NAME", ""),
        client_defaults: bool = flag("Select the default for all clients"),
        user_defaults: bool = flag("Select the default for all users"),
        broker_defaults: bool = flag("Select the default for all brokers"),
        ip_defaults: bool = flag("Select the default for all IP addresses"),
        zk_tls_config_file: Option<String> = ZK_TLS_CONFIG_FILE,
    }
    ignored {
        "force" = flag(""),
    }
}

/// Entities to describe or change. No name: all of the kind; an empty one: the default.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Entities {
    pub(super) kinds: Vec<Kind>,
    pub(super) names: Vec<String>,
}

impl Entities {
    pub(super) fn kind(&self) -> Kind {
        self.kinds[0]
    }
}

impl Options {
    /// The flags that name kind and entity in one.
    fn shorthand_entities(&self) -> Vec<(Kind, String)> {
        let names = [
            (Kind::Topic, &self.topic),
            (Kind::Group, &self.group),
            (Kind::Client, &self.client),
            (Kind::User, &self.user),
            (Kind::Broker, &self.broker),
            (Kind::BrokerLogger, &self.broker_logger),
            (Kind::Ip, &self.ip),
            (Kind::ClientMetrics, &self.client_metrics),
        ];

        let defaults = [
            (Kind::Client, self.client_defaults),
            (Kind::User, self.user_defaults),
            (Kind::Broker, self.broker_defaults),
            (Kind::Ip, self.ip_defaults),
        ];

        let names = names.into_iter().filter_map(|(kind, name)| Some((kind, name.clone()?)));
        let defaults = defaults.into_iter().filter(|(_, is_given)| *is_given);
        names.chain(defaults.map(|(kind, _)| (kind, String::new()))).collect()
    }

    fn entities(&self) -> Result<Entities, String> {
        let named = self.shorthand_entities();
        let is_typed = !self.entity_type.is_empty() || !self.entity_name.is_empty();
        if !named.is_empty() && (is_typed || self.entity_default) {
            return Err(
                "--entity-{type,name,default} should not be used in conjunction with specific entity flags".into(),
            );
        }

        let mut entities = Entities { kinds: Vec::new(), names: self.entity_name.clone() };
        for text in &self.entity_type {
            let known = KINDS.iter().find(|(name, _)| name == text);
            let (_, kind) = known.ok_or_else(|| {
                let all: Vec<&str> = KINDS.iter().map(|(name, _)| *name).collect();
                format!(
                    "Invalid entity type {text}, the entity type must be one of {} with a --bootstrap-server or \
                     --bootstrap-controller argument",
                    all.join(", ")
                )
            })?;
            entities.kinds.push(*kind);
        }

        for (kind, name) in named {
            entities.kinds.push(kind);
            entities.names.push(name);
        }
        Ok(entities)
    }

    /// Java: `checkArgs`.
    pub(super) fn check(&self) -> Result<Entities, String> {
        let actions = [("alter", ()), ("describe", ())];
        let Some((action, ())) = self.action(&actions) else {
            return Err("Command must include exactly one action: --describe, --alter".into());
        };
        if let Some(unfit) = self.unfit_with(action) {
            return Err(format!("Option \"[{action}]\" can't be used with option \"[{unfit}]\""));
        }

        let entities = self.entities()?;
        let Entities { kinds, names } = &entities;
        match kinds[..] {
            [] => return Err("At least one entity type must be specified".into()),
            [one, other] if one == other => {
                return Err(format!("Duplicate entity type(s) specified: {one}"));
            }
            [_] | [Kind::User, Kind::Client] | [Kind::Client, Kind::User] => {}
            _ => {
                return Err(
                    "Only 'users' and 'clients' entity types may be specified together".into()
                );
            }
        }

        let servers = [&self.bootstrap_server, &self.bootstrap_controller, &self.zookeeper];
        match servers.iter().filter(|server| server.is_some()).count() {
            0 => {
                return Err(
                    "One of the required --bootstrap-server, --boostrap-controller, or --zookeeper arguments must be \
                     specified"
                        .into(),
                );
            }
            1 => {}
            _ => {
                return Err(
                    "Only one of --bootstrap-server, --boostrap-controller, and --zookeeper can be specified".into(),
                );
            }
        }

        if self.all && self.zookeeper.is_some() {
            return Err("--bootstrap-server must be specified for --all".into());
        }

        let kind = entities.kind();
        if matches!(kind, Kind::Broker | Kind::BrokerLogger) {
            let is_no_id = |name: &&String| !name.is_empty() && name.parse::<i32>().is_err();
            if let Some(name) = names.iter().find(is_no_id) {
                return Err(format!(
                    "The entity name for {kind} must be a valid integer broker id, but it is: {name}"
                ));
            }
        }

        let has_name = names.iter().any(|name| !name.is_empty());
        if !self.alter {
            return match kind {
                Kind::BrokerLogger if !has_name => {
                    Err(format!("an entity name must be specified with --describe of {kind}"))
                }
                _ => Ok(entities),
            };
        }

        let has_defaults =
            !matches!(kind, Kind::Topic | Kind::Group | Kind::BrokerLogger | Kind::ClientMetrics);
        if has_defaults && names.is_empty() {
            return Err(
                "an entity-name or default entity must be specified with --alter of users, clients, brokers or ips"
                    .into(),
            );
        }

        if !has_defaults && !has_name {
            return Err(format!("an entity name must be specified with --alter of {kind}"));
        }
        if kinds.len() != names.len() {
            return Err("An entity name must be specified for every entity type".into());
        }

        match (&self.add_config, &self.add_config_file) {
            (Some(_), Some(_)) => {
                Err("Only one of --add-config or --add-config-file must be specified".into())
            }
            (None, None) if self.delete_config.is_empty() => Err(
                "At least one of --add-config, --add-config-file, or --delete-config must be specified with --alter"
                    .into(),
            ),
            _ => Ok(entities),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(line: &str) -> Result<Entities, String> {
        let words = line.split_whitespace().map(str::to_owned);
        Options::parse(words).unwrap().check()
    }

    #[test]
    fn entities_are_named_in_two_ways() {
        for line in [
            "--describe --bootstrap-server a:1 --entity-type topics --entity-name t",
            "--describe --bootstrap-server a:1 --topic t",
        ] {
            let expected = Entities { kinds: vec![Kind::Topic], names: vec!["t".into()] };
            assert_eq!(check(line), Ok(expected), "{line}");
        }
        let line = "--alter --bootstrap-server a:1 --delete-config a --entity-type users --entity-default \
                    --entity-type clients";
        assert_eq!(check(&format!("{line} --entity-name app")).unwrap().names, ["", "app"]);
        assert_eq!(check(&format!("{line} --entity-default")).unwrap().names, ["", ""]);
        let line = "--alter --bootstrap-server a:1 --broker-defaults --delete-config a,b";
        assert_eq!(check(line).unwrap().names, [""]);
    }

    #[test]
    fn mistakes_have_the_messages_of_java() {
        for (line, begin) in [
            ("--topic t", "Command must include exactly one action"),
            ("--describe --alter", "Command must include exactly one action"),
            ("--describe --add-config a=b", "Option \"[describe]\" can't be used with option"),
            ("--describe", "At least one entity type must be specified"),
            ("--describe --topic t", "One of the required --bootstrap-server"),
            ("--describe --entity-type x", "Invalid entity type x, the entity"),
            ("--describe --topic t --user u", "Only 'users' and 'clients'"),
            ("--describe --topic t --entity-name t", "--entity-{type,name,default}"),
            ("--describe --broker x --bootstrap-server a:1", "The entity name for brokers must"),
            (
                "--alter --entity-type topics --bootstrap-server a:1",
                "an entity name must be specified",
            ),
            ("--alter --topic t --bootstrap-server a:1", "At least one of --add-config"),
        ] {
            let refused = check(line).unwrap_err();
            assert!(refused.starts_with(begin), "{line}: {refused}");
        }
    }
}
