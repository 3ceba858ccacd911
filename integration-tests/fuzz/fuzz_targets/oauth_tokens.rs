//! OAUTHBEARER messages, tokens and key sets of any content: nothing panics, and an accepted token has a user and time left.
#![no_main]
use libfuzzer_sys::fuzz_target;
use proto::sasl::UnsecuredValidator;
use proto::sasl::jwt::{ClaimRules, Jwt};
use proto::sasl::oauthbearer::Bearer;
use proto_security::oauth::KeySet;

const NOW_MS: i64 = 100_000;

// A token, and after the first line feed a key set.
fuzz_target!(|data: &[u8]| {
    let _ = Bearer::read(data);
    let text = String::from_utf8_lossy(data);
    let (token, keys) = text.split_once('\n').unwrap_or((&*text, ""));
    let keys = KeySet::read(keys.as_bytes());
    let _ = UnsecuredValidator::default().check(token, NOW_MS);
    let Ok(token) = Jwt::read(token) else {
        return;
    };
    let _ = keys.map(|keys| keys.verify(&token));
    let rules = ClaimRules {
        audiences: vec!["kafka".to_owned()],
        allows_unverified_audience: false,
        issuer: None,
        clock_skew_ms: 30_000,
        principal_claim: "sub".to_owned(),
        scope_claim: "scope".to_owned(),
    };
    if let Ok(valid) = rules.check(&token, NOW_MS) {
        assert!(valid.expires_ms > NOW_MS && !valid.principal.is_empty());
    }
});
