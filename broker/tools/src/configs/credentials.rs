//! New SCRAM credentials, written `SCRAM-SHA-256=[iterations=8192,password=PASSWORD]` (Java:
//! `ConfigCommand.preProcessScramCredentials`, `ScramFormatter`).

use kafka_record_tools::errors::Failure;
use proto::sasl::scram::{Mechanism, ScramCredential};

use super::End;

/// Iterations where none are given.
const DEFAULT_ITERATIONS: u32 = 4096;

/// A mechanism with the password that is to be stored for it.
pub(super) struct NewCredential {
    pub(super) mechanism: Mechanism,
    pub(super) iterations: u32,
    password: String,
}

impl NewCredential {
    /// `None`: the key is not a mechanism. No error has the password.
    pub(super) fn read(key: &str, value: &str) -> Result<Option<Self>, End> {
        let Some(mechanism) = Mechanism::by_name(key) else {
            return Ok(None);
        };

        let refused = |why: String| End::Refused(why);
        let given = value.strip_prefix("iterations=").and_then(|rest| rest.split_once(','));
        let (iterations, rest) = match given {
            Some((iterations, rest)) => (Some(iterations), rest),
            None => (None, value),
        };
        let Some(password) = rest.strip_prefix("password=") else {
            return Err(refused(format!(
                "Invalid credential property {key}: write {key}=[iterations=8192,password=PASSWORD]"
            )));
        };

        if password.is_empty() {
            return Err(refused("Password must not be empty".to_owned()));
        }

        // Java takes all that follows as the password, and clients may log in with it
        if password.contains(",iterations=") {
            eprintln!(
                "Warning: all that follows \"password=\" is the password for {key}, \",iterations=\" included: to set the \
                 iterations, write {key}=[iterations=8192,password=PASSWORD]"
            );
        }

        let iterations = match iterations {
            None | Some("-1") => DEFAULT_ITERATIONS,
            Some(text) => text.parse().map_err(|_| {
                refused(format!("Invalid credential property {key}: iterations is not a number"))
            })?,
        };

        let min = Mechanism::MIN_ITERATIONS;
        if iterations < min {
            return Err(refused(format!(
                "Iterations {iterations} is less than the minimum {min} required for {key}"
            )));
        }

        let max = Mechanism::MAX_ITERATIONS;
        if iterations > max {
            return Err(refused(format!(
                "Iterations {iterations} is more than the maximum {max} that brokers take"
            )));
        }
        Ok(Some(Self { mechanism, iterations, password: password.to_owned() }))
    }

    pub(super) fn salted_password(&self, salt: &[u8]) -> Vec<u8> {
        let mechanism = self.mechanism;
        let iterations = self.iterations;
        mechanism.salted_password(&self.password, salt, iterations)
    }

    /// Returns the part that a server stores.
    pub(super) fn credential(&self) -> Result<ScramCredential, Failure> {
        let mechanism = self.mechanism;
        let iterations = self.iterations;
        let salt = new_salt()?;
        Ok(ScramCredential::new(mechanism, &self.password, salt, iterations))
    }
}

pub(crate) fn new_salt() -> Result<Vec<u8>, Failure> {
    let mut salt = vec![0; 24];
    getrandom::fill(&mut salt).map_err(|error| Failure::new(error.to_string()))?;
    Ok(salt)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passwords_are_read_as_by_java() {
        let read = |value: &str| match NewCredential::read("SCRAM-SHA-256", value) {
            Ok(new) => Ok(new.map(|new| (new.iterations, new.password)).unwrap()),
            Err(End::Refused(why)) => Err(why),
            Err(End::Failed(failure)) => Err(failure.0),
        };
        assert_eq!(read("password=a,b=c"), Ok((4096, "a,b=c".to_owned())));
        assert_eq!(read("iterations=8192,password=a"), Ok((8192, "a".to_owned())));
        for wrong in [
            "password=",
            "hush",
            "iterations=1,password=hush",
            "iterations=x,password=hush",
            "iterations=99999,password=hush",
        ] {
            assert!(!read(wrong).unwrap_err().contains("hush"), "{wrong}");
        }
    }
}
