//! SCRAM credentials as `/config/users/NAME` has them: `"SCRAM-SHA-256":"salt=..,stored_key=..,..."`. Mirrors Kafka's
//! ScramCredentialUtils and CredentialProvider.

use std::collections::{BTreeMap, HashMap};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use proto::sasl::scram::{Mechanism, ScramCredential};

const KEYS: [&str; 4] = ["salt", "stored_key", "server_key", "iterations"];

pub fn credential_to_text(credential: &ScramCredential) -> String {
    let [salt, stored_key, server_key] =
        [&credential.salt, &credential.stored_key, &credential.server_key]
            .map(|bytes| STANDARD.encode(bytes));
    format!(
        "salt={salt},stored_key={stored_key},server_key={server_key},iterations={}",
        credential.iterations
    )
}

pub fn credential_from_text(text: &str) -> Option<ScramCredential> {
    let mut values: HashMap<&str, &str> = HashMap::new();
    for part in text.split(',') {
        let (key, value) = part.split_once('=')?;
        values.insert(key, value);
    }

    let [salt, stored_key, server_key, iterations] = KEYS.map(|key| values.get(key).copied());
    let bytes = |value: Option<&str>| STANDARD.decode(value?).ok();
    let credential = ScramCredential {
        salt: bytes(salt)?,
        stored_key: bytes(stored_key)?,
        server_key: bytes(server_key)?,
        iterations: iterations?.parse().ok()?,
    };
    (values.len() == KEYS.len()).then_some(credential)
}

/// The credentials of all users.
#[derive(Debug, Clone, Default)]
pub struct ScramUsers(HashMap<String, BTreeMap<Mechanism, ScramCredential>>);

impl ScramUsers {
    /// Takes what `/config/users/NAME` has for a user. The result are the mechanisms whose credential cannot be read: the
    /// user cannot log in with those.
    pub fn update(&mut self, user: &str, config: &BTreeMap<String, String>) -> Vec<Mechanism> {
        let mut unreadable = Vec::new();
        let mut credentials = BTreeMap::new();
        for mechanism in Mechanism::ALL {
            match config.get(mechanism.name()).map(|text| credential_from_text(text)) {
                None => {}
                Some(None) => unreadable.push(mechanism),
                Some(Some(credential)) => {
                    credentials.insert(mechanism, credential);
                }
            }
        }

        if credentials.is_empty() {
            self.0.remove(user);
        } else {
            self.0.insert(user.to_owned(), credentials);
        }
        unreadable
    }

    pub fn get(&self, user: &str, mechanism: Mechanism) -> Option<&ScramCredential> {
        self.0.get(user)?.get(&mechanism)
    }

    /// All users with their credentials, in no order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &BTreeMap<Mechanism, ScramCredential>)> {
        self.0.iter().map(|(user, credentials)| (&**user, credentials))
    }
}
