//! `kafka-verifiable-producer` and `kafka-verifiable-consumer`: print each thing that happens as a line of JSON, for tests
//! that compare what was sent with what arrives (Java: `VerifiableProducer`, `VerifiableConsumer`).

pub(super) mod consumer;
pub(super) mod producer;

use proto_runtime::process::clock::now_ms;

fn print_event(name: &str, fields: &[(&str, String)]) {
    print!("{}", format_event(name, fields));
}

/// Returns the line of an event. `fields`, which are JSON already, follow time and name in their order.
fn format_event(name: &str, fields: &[(&str, String)]) -> String {
    let fields = fields.iter().map(|(key, value)| format!(",\"{key}\":{value}"));
    let fields: String = fields.collect();
    format!("{{\"timestamp\":{},\"name\":\"{name}\"{fields}}}\n", now_ms())
}

fn json_string(bytes: Option<&[u8]>) -> String {
    let text = bytes.map(String::from_utf8_lossy);
    serde_json::json!(text).to_string()
}
