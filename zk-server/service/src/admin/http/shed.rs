//! The command `shed_connections`: closes a share of the connections, so that their clients move to another server (Java:
//! `ShedConnectionsCommand`, since 3.10).

use std::fmt::Display;

use proto_status::http::{Request, Response};
use serde_json::{Value, json};

use super::commands::to_body;
use super::{json_response, refusal_response, rights};
use crate::admin::AdminState;
use crate::auth::Identity;

const NAME: &str = "shed_connections";

/// Bytes that a request may have: its one field takes twenty.
const MAX_REQUEST_BYTES: usize = 4096;

pub(super) async fn shed_connections(
    request: &mut Request,
    admin: &AdminState,
    ids: &[Identity],
) -> Response {
    let checked = admin.core.with_server(|server| rights::check_shedding(server, ids));
    if let Err(refused) = checked.unwrap_or(Err(rights::NOT_SERVING)) {
        return refusal_response(NAME, request, &refused);
    }

    let percentage = match read_percentage(request).await {
        Ok(percentage) => percentage,
        Err(why) => return json_response(400, NAME, to_body(json!({ "error": why }))),
    };
    let count = admin.core.shed_connections(percentage);
    tracing::info!("Shed {count} connections ({percentage}%) for {}", request.peer);
    let answer = json!({ "connections_shed": count, "percentage_requested": percentage });
    json_response(200, NAME, to_body(answer))
}

async fn read_percentage(request: &mut Request) -> Result<usize, String> {
    let mut text = Vec::new();
    while let Some(piece) = request.body.next_chunk().await.map_err(bad_body_message)? {
        if text.len() + piece.len() > MAX_REQUEST_BYTES {
            return Err(bad_body_message(format!("it has more than {MAX_REQUEST_BYTES} bytes")));
        }
        text.extend_from_slice(&piece);
    }
    parse_percentage(&text)
}

fn bad_body_message(why: impl Display) -> String {
    format!("Invalid JSON or failed to read request body: {why}")
}

/// The field `percentage`, which Java takes as a text too.
fn parse_percentage(text: &[u8]) -> Result<usize, String> {
    let missing = || "Missing required field: percentage".to_owned();
    if text.trim_ascii().is_empty() {
        return Err(missing());
    }

    let value: Value = serde_json::from_slice(text).map_err(bad_body_message)?;
    let number = match value.get("percentage").ok_or_else(missing)? {
        Value::String(text) => text.trim().parse().ok(),
        value => value.as_f64(),
    };
    match number {
        Some(number) if (0.0..=100.0).contains(&number) => Ok(number as usize),
        _ => Err("Percentage must be between 0 and 100".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_percentage_is_a_number_up_to_100() {
        for (text, percentage) in [
            (r#"{"percentage": 50}"#, 50),
            (r#"{"percentage": "7", "more": 1}"#, 7),
            (r#"{"percentage": 99.9}"#, 99),
        ] {
            assert_eq!(parse_percentage(text.as_bytes()).unwrap(), percentage);
        }
        for (text, why) in [
            ("", "Missing"),
            ("[]", "Missing"),
            (r#"{"percentage": 101}"#, "between"),
            (r#"{"percentage": null}"#, "between"),
            ("{", "Invalid JSON"),
        ] {
            assert!(parse_percentage(text.as_bytes()).unwrap_err().contains(why), "{text}");
        }
    }
}
