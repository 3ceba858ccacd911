//! Certificates that end soon, as a running server knows them: its own, and those of its clients.

use proto::kafka::extensions::tags;
use proto::kafka::types::{TaggedField, Tags};
use proto_runtime::format::text::{format_count, format_first_names};

use super::rules::certificate_level;
use super::{Finding, Rule};

/// The whole days that a client's certificate has left, and its subject.
pub type ClientDays = (i64, String);

fn describe_end(days_left: i64) -> String {
    match usize::try_from(days_left) {
        Ok(days) => format!("expires within {}", format_count(days.saturating_add(1), "day")),
        Err(_) => "has expired".to_owned(),
    }
}

pub fn own_finding(days_left: Option<i64>, command: &str) -> Option<Finding> {
    let sentence = format!("The certificate of this server {}.", describe_end(days_left?));
    Some(Rule::Certificate.finding(certificate_level(days_left?)?, sentence, command))
}

/// Returns the clients whose certificates end soon, the earliest first.
fn keep_ending(mut clients: Vec<ClientDays>) -> Vec<ClientDays> {
    clients.retain(|(days, _)| certificate_level(*days).is_some());
    clients.sort();
    clients.dedup();
    clients
}

/// An expired certificate is a warning too, because its client may have left.
pub fn client_finding(clients: Vec<ClientDays>, command: &str) -> Option<Finding> {
    let ending = keep_ending(clients);
    let names = ending.iter().map(|(days, subject)| format!("{subject} {}", describe_end(*days)));
    let sentence = format!("Clients need new certificates: {}.", format_first_names(names));
    (!ending.is_empty()).then(|| Rule::ClientCertificate.warning(sentence, command))
}

pub fn clients_to_tags(clients: Vec<ClientDays>) -> Tags {
    let ending = keep_ending(clients);
    let mut tags = Tags::default();
    if !ending.is_empty() {
        let data = serde_json::to_vec(&ending).unwrap_or_default().into();
        tags.insert(TaggedField { tag: tags::EXPIRING_CLIENTS, data });
    }
    tags
}

pub fn clients_from_tags(tags: &Tags) -> Vec<ClientDays> {
    let field = tags.as_slice().iter().find(|field| field.tag == tags::EXPIRING_CLIENTS);
    field.and_then(|field| serde_json::from_slice(&field.data).ok()).unwrap_or_default()
}
