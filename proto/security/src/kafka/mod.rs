//! Kafka's spelling of security settings: the `ssl.` keys, the rules for principals, and the JAAS file that `KAFKA_OPTS` names.

pub mod jaas;
pub mod principal_rules;
pub mod ssl;
