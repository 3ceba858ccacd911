//! Kafka's spelling of security settings: the `ssl.` keys, and the JAAS file that `KAFKA_OPTS` names.

pub mod jaas;
pub mod ssl;
