//! Delegation tokens: their times, their secret, the principals that may change them, and their znodes. Mirrors
//! TokenInformation and DelegationTokenManagerZk.
//!
//! The znode of a delegation token has version 1 unless it needs a requester: Kafka 2.7 reads no other. An expired token gives no
//! login, where Java gives one whose session has ended.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use proto::kafka::ErrorCode;
use proto::sasl::scram::{Mechanism, ScramCredential};
use proto_status::http::decode;
use serde_json::{Value, json};

use super::Principal;
use crate::names::encode;

/// Parent of one znode for each token.
pub const TOKENS: &str = "/delegation_token/tokens";
/// Parent of the notifications, which have a token's id as content.
pub const TOKEN_CHANGES: &str = "/delegation_token/token_changes";

/// The keys `delegation.token.*`.
#[derive(Clone, PartialEq, Eq)]
pub struct TokenRules {
    pub secret: String,
    pub max_lifetime_ms: i64,
    /// time until a token has to be renewed
    pub expiry_time_ms: i64,
    pub check_interval_ms: i64,
}

impl fmt::Debug for TokenRules {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokenRules").finish_non_exhaustive()
    }
}

/// A token without its HMAC. Times are milliseconds since 1970.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DelegationToken {
    pub id: String,
    pub owner: Principal,
    pub requester: Principal,
    pub renewers: Vec<Principal>,
    pub issued_ms: i64,
    pub expires_ms: i64,
    /// limit of renewals
    pub max_ms: i64,
}

/// A request about an existing token, with its period in milliseconds.
#[derive(Debug, Clone, Copy)]
pub enum TokenChange {
    /// A negative period stands for `delegation.token.expiry.time.ms`.
    Renew(i64),
    /// A negative period deletes the token.
    Expire(i64),
}

impl TokenRules {
    /// Makes a token. A lifetime of 0 or less stands for the longest.
    pub fn issue(
        &self,
        random: &[u8; 16],
        owner: Principal,
        requester: Principal,
        renewers: Vec<Principal>,
        lifetime_ms: i64,
        now_ms: i64,
    ) -> DelegationToken {
        let max_ms = now_ms.saturating_add(match lifetime_ms {
            ..=0 => self.max_lifetime_ms,
            wanted => wanted.min(self.max_lifetime_ms),
        });
        DelegationToken {
            id: URL_SAFE_NO_PAD.encode(random),
            owner,
            requester,
            renewers,
            issued_ms: now_ms,
            expires_ms: now_ms.saturating_add(self.expiry_time_ms).min(max_ms),
            max_ms,
        }
    }

    /// The token's secret. ZooKeeper does not have it.
    pub fn hmac(&self, id: &str) -> Vec<u8> {
        Mechanism::Sha512.hmac(self.secret.as_bytes(), id.as_bytes())
    }

    /// Derives the credential of logins with the token, which takes thousands of hashes.
    pub fn credential(&self, id: &str, mechanism: Mechanism) -> ScramCredential {
        // the id is random, and so serves as salt
        let password = STANDARD.encode(self.hmac(id));
        let salt = id.as_bytes().to_vec();
        ScramCredential::new(mechanism, &password, salt, Mechanism::MIN_ITERATIONS)
    }

    /// Returns the token's new expiry time, or `None` if it is to be deleted.
    pub fn new_expiry(
        &self,
        token: &DelegationToken,
        client: &Principal,
        change: TokenChange,
        now_ms: i64,
    ) -> Result<Option<i64>, ErrorCode> {
        if token.owner != *client && !token.renewers.contains(client) {
            return Err(ErrorCode::DELEGATION_TOKEN_OWNER_MISMATCH);
        }

        let period = match change {
            TokenChange::Expire(..0) => return Ok(None),
            TokenChange::Renew(..0) => self.expiry_time_ms,
            TokenChange::Renew(period) | TokenChange::Expire(period) => period,
        };
        if token.is_expired(now_ms) {
            return Err(ErrorCode::DELEGATION_TOKEN_EXPIRED);
        }
        Ok(Some(now_ms.saturating_add(period).min(token.max_ms)))
    }
}

impl DelegationToken {
    pub fn path(id: &str) -> String {
        format!("{TOKENS}/{id}")
    }

    pub fn is_expired(&self, now_ms: i64) -> bool {
        self.expires_ms.min(self.max_ms) < now_ms
    }

    /// Whether the principal is the owner, the requester or a renewer.
    pub fn involves(&self, principal: &Principal) -> bool {
        [&self.owner, &self.requester].contains(&principal) || self.renewers.contains(principal)
    }

    /// The content of the znode. Kafka before 3.3 reads only version 1, which has no requester.
    pub fn encode(&self) -> Vec<u8> {
        let text = |principal: &Principal| encode(principal.as_str());
        let mut json = json!({
            "version": 1,
            "owner": text(&self.owner),
            "renewers": self.renewers.iter().map(text).collect::<Vec<_>>(),
            "issueTimestamp": self.issued_ms,
            "maxTimestamp": self.max_ms,
            "expiryTimestamp": self.expires_ms,
            "tokenId": self.id,
        });

        if self.requester != self.owner {
            json["version"] = 3.into();
            json["tokenRequester"] = text(&self.requester).into();
        }
        json.to_string().into_bytes()
    }

    /// Returns `None` if the bytes are not a token of a known version.
    pub fn decode(data: &[u8]) -> Option<Self> {
        let json: Value = serde_json::from_slice(data).ok()?;
        let principal = |value: &Value| Principal::parse(&decode(value.as_str()?));
        let requester = match json["version"].as_i64()? {
            1 | 2 => "owner",
            3 => "tokenRequester",
            _ => return None,
        };

        let renewers = json["renewers"].as_array()?.iter();
        Some(Self {
            id: json["tokenId"].as_str()?.to_owned(),
            owner: principal(&json["owner"])?,
            requester: principal(&json[requester])?,
            renewers: renewers.map(principal).collect::<Option<_>>()?,
            issued_ms: json["issueTimestamp"].as_i64()?,
            expires_ms: json["expiryTimestamp"].as_i64()?,
            max_ms: json["maxTimestamp"].as_i64()?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rules() -> TokenRules {
        TokenRules {
            secret: "s".to_owned(),
            max_lifetime_ms: 100,
            expiry_time_ms: 10,
            check_interval_ms: 1,
        }
    }

    fn token(requester: &str, lifetime_ms: i64) -> DelegationToken {
        let [owner, requester, renewer] = ["CN=ä b", requester, "r"].map(Principal::user);
        rules().issue(&[7; 16], owner, requester, vec![renewer], lifetime_ms, 1000)
    }

    #[test]
    fn owner_and_renewers_change_a_token_within_its_lifetime() {
        use TokenChange::{Expire, Renew};
        let times = |token: DelegationToken| (token.expires_ms, token.max_ms);
        assert_eq!(times(token("q", 5)), (1005, 1005));
        assert_eq!(times(token("q", i64::MAX)), (1010, 1100));
        let token = token("q", -1);
        for (client, change, now_ms, expected) in [
            ("r", Renew(-1), 1010, Ok(Some(1020))),
            ("CN=ä b", Renew(i64::MAX), 1001, Ok(Some(1100))),
            ("r", Expire(2), 1001, Ok(Some(1003))),
            ("r", Expire(-1), 2000, Ok(None)),
            ("r", Renew(5), 1011, Err(ErrorCode::DELEGATION_TOKEN_EXPIRED)),
            ("q", Expire(-1), 1001, Err(ErrorCode::DELEGATION_TOKEN_OWNER_MISMATCH)),
        ] {
            let changed = rules().new_expiry(&token, &Principal::user(client), change, now_ms);
            assert_eq!(changed, expected, "{client} {change:?}");
        }
    }

    #[test]
    fn znode_has_the_oldest_version_that_fits_and_survives_damage() {
        for (requester, version) in [("CN=ä b", "{\"version\":1,"), ("q", "{\"version\":3,")] {
            let token = token(requester, -1);
            let data = token.encode();
            assert!(data.starts_with(version.as_bytes()));
            assert_eq!(DelegationToken::decode(&data), Some(token));
            for at in 0..data.len() {
                assert_eq!(DelegationToken::decode(&data[..at]), None);
                for byte in *b"\"%9-[" {
                    let mut damaged = data.clone();
                    damaged[at] = byte;
                    let _ = DelegationToken::decode(&damaged);
                }
            }
        }
    }
}
