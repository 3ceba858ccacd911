//! The users of `--add-scram`, written `SCRAM-SHA-256=[name=alice,password=SECRET]` (Java: `ScramParser`). No error quotes the
//! argument, because any part of it may belong to a password.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use broker_common::node::storage::Users;
use broker_common::security::credential_to_text;
use kafka_record_tools::errors::Failure;
use proto::java::text::trim;
use proto::sasl::scram::{Mechanism, ScramCredential};

use crate::configs::credentials::new_salt;

const KEYS: [&str; 5] = ["name", "password", "iterations", "salt", "saltedpassword"];

/// Java's decoder needs no padding.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &base64::alphabet::STANDARD,
    GeneralPurposeConfig::new()
        .with_decode_padding_mode(DecodePaddingMode::Indifferent)
        .with_decode_allow_trailing_bits(true),
);

type Fields<'a> = BTreeMap<&'a str, &'a str>;

pub(super) fn parse_users<'a>(arguments: impl Iterator<Item = &'a str>) -> Result<Users, Failure> {
    let mut users = Users::new();
    for argument in arguments {
        let (mechanism, fields) = split(argument)?;
        let name = fields.get("name").filter(|name| !name.is_empty());
        let name = name.ok_or_else(|| Failure::new("You must supply 'name' to add-scram"))?;

        let credential = credential_to_text(&make_credential(mechanism, &fields)?);
        let of_user = users.entry((*name).to_owned()).or_default();
        of_user.insert(mechanism.name().to_owned(), credential);
    }
    Ok(users)
}

fn split(argument: &str) -> Result<(Mechanism, Fields<'_>), Failure> {
    let malformed = || {
        Failure::new(
            "Write --add-scram 'SCRAM-SHA-256=[name=NAME,password=PASSWORD]', without further commas.",
        )
    };
    let (mechanism, list) = trim(argument).split_once("=[").ok_or_else(malformed)?;
    let list = list.strip_suffix(']').ok_or_else(malformed)?;
    let mechanism = Mechanism::by_name(mechanism).ok_or_else(|| {
        Failure::new(
            "The add-scram mechanism is not supported: name SCRAM-SHA-256 or SCRAM-SHA-512.",
        )
    })?;

    let mut fields = Fields::new();
    for field in list.trim_end_matches(',').split(',') {
        let (key, value) = field.split_once('=').ok_or_else(malformed)?;
        if !KEYS.contains(&key) {
            return Err(Failure(format!(
                "Unknown SCRAM configurations: the keys are {}",
                KEYS.join(", ")
            )));
        }
        let unquoted = value.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
        fields.insert(key, unquoted.unwrap_or(value));
    }
    Ok((mechanism, fields))
}

fn make_credential(mechanism: Mechanism, fields: &Fields<'_>) -> Result<ScramCredential, Failure> {
    let iterations = read_iterations(fields)?;
    let decode = |key: &str| {
        let bytes = fields.get(key).map(|text| BASE64.decode(text)).transpose();
        bytes.map_err(|_| Failure(format!("Failed to decode given {key}: it is not base64")))
    };
    let salt = decode("salt")?;

    if let Some(password) = fields.get("password") {
        if password.is_empty() {
            return Err(Failure::new("The 'password' of add-scram must not be empty"));
        }
        let salt = salt.map_or_else(new_salt, Ok)?;
        return Ok(ScramCredential::new(mechanism, password, salt, iterations));
    }

    let salted =
        decode("saltedpassword")?.filter(|salted| !salted.is_empty()).ok_or_else(|| {
            Failure::new("You must supply one of 'password' or 'saltedpassword' to add-scram")
        })?;
    let salt = salt
        .ok_or_else(|| Failure::new("You must supply 'salt' with 'saltedpassword' to add-scram"))?;
    Ok(ScramCredential::from_salted(mechanism, &salted, salt, iterations))
}

fn read_iterations(fields: &Fields<'_>) -> Result<u32, Failure> {
    let Some(text) = fields.get("iterations") else { return Ok(Mechanism::MIN_ITERATIONS) };
    let allowed = Mechanism::MIN_ITERATIONS..=Mechanism::MAX_ITERATIONS;
    text.parse().ok().filter(|count| allowed.contains(count)).ok_or_else(|| {
        Failure(format!(
            "The 'iterations' value must be >= {} and <= {} for add-scram",
            allowed.start(),
            allowed.end()
        ))
    })
}
