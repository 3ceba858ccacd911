//! Key sets, claims and URLs, also damaged ones.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use proto::java::jaas::parse_value;
use proto::sasl::jwt::{ClaimRules, Jwt, SignatureError};
use proto::sasl::{UnsecuredLogin, UnsecuredValidator};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING as ES256, EcdsaKeyPair, KeyPair};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::endpoint::{Endpoint, form_encode};
use super::token_source::Schedule;
use super::*;

const HEADER: &str = r#"{"alg":"ES256","kid":"k"}"#;
const CLAIMS: &str = r#"{"sub":" a ","iat":90,"exp":200,"aud":["x","kafka"],"iss":"i"}"#;

struct Signer(EcdsaKeyPair);

impl Signer {
    fn new() -> Self {
        let random = SystemRandom::new();
        let key = EcdsaKeyPair::generate_pkcs8(&ES256, &random).unwrap();
        Self(EcdsaKeyPair::from_pkcs8(&ES256, key.as_ref(), &random).unwrap())
    }

    fn key_set(&self, more: &str) -> String {
        let (x, y) = self.0.public_key().as_ref()[1..].split_at(32);
        let [x, y] = [x, y].map(|number| URL_SAFE_NO_PAD.encode(number));
        format!(
            r#"{{"keys":[{{"kty":"oct","k":"AA"}},{{"kty":"RSA","kid":"r","n":"AAEC","e":"AQAB"}},
            {{"kty":"EC","crv":"P-256","kid":"k","x":"{x}","y":"{y}"{more}}}]}}"#
        )
    }

    fn sign(&self, header: &str, claims: &str) -> String {
        let signed = [header, claims].map(|json| URL_SAFE_NO_PAD.encode(json)).join(".");
        let signature = self.0.sign(&SystemRandom::new(), signed.as_bytes());
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature.unwrap()))
    }
}

fn rules() -> ClaimRules {
    ClaimRules {
        audiences: vec!["kafka".to_owned()],
        issuer: Some("i".to_owned()),
        clock_skew_ms: 30_000,
        principal_claim: "sub".to_owned(),
        scope_claim: "scope".to_owned(),
    }
}

#[test]
fn signature_needs_a_published_signing_key() {
    use SignatureError::{Algorithm, Missing, UnknownKey, Wrong};
    let (own, other) = (Signer::new(), Signer::new());
    let verify = |more: &str, token: &str| {
        let keys = KeySet::read(own.key_set(more).as_bytes()).unwrap();
        keys.verify(&Jwt::read(token).unwrap())
    };
    for (signer, header, expected) in [
        (&own, HEADER, Ok(())),
        (&own, r#"{"alg":"ES256"}"#, Ok(())),
        (&other, HEADER, Err(Wrong)),
        (&other, r#"{"alg":"ES256"}"#, Err(UnknownKey)),
        (&own, r#"{"alg":"ES256","kid":"new"}"#, Err(UnknownKey)),
        (&own, r#"{"alg":"ES384","kid":"k"}"#, Err(Wrong)),
        (&own, r#"{"alg":"RS256","kid":"r"}"#, Err(Wrong)),
        (&own, r#"{"alg":"HS256","kid":"k"}"#, Err(Algorithm)),
        (&own, r#"{"alg":"none","kid":"k"}"#, Err(Missing)),
    ] {
        assert_eq!(verify("", &signer.sign(header, CLAIMS)), expected, "{header}");
    }
    for more in [r#","use":"enc""#, r#","key_ops":["encrypt"]"#] {
        assert_eq!(verify(more, &own.sign(HEADER, CLAIMS)), Err(UnknownKey));
    }
}

#[test]
fn ed25519_key_verifies_its_tokens() {
    let key = ring::signature::Ed25519KeyPair::from_seed_unchecked(&[7; 32]).unwrap();
    let x = URL_SAFE_NO_PAD.encode(key.public_key());
    let keys = format!(r#"{{"keys":[{{"kty":"OKP","crv":"Ed25519","x":"{x}"}}]}}"#);
    let keys = KeySet::read(keys.as_bytes()).unwrap();
    let signed = format!("{}.e30", URL_SAFE_NO_PAD.encode(r#"{"alg":"EdDSA"}"#));
    for (message, is_valid) in [(&*signed, true), ("other", false)] {
        let signature = URL_SAFE_NO_PAD.encode(key.sign(message.as_bytes()));
        let token = format!("{signed}.{signature}");
        assert_eq!(keys.verify(&Jwt::read(&token).unwrap()).is_ok(), is_valid);
    }
}

#[test]
fn claims_are_checked_with_the_clock_skew() {
    let signer = Signer::new();
    let check = |rules: &ClaimRules, claims: &str, now_ms| {
        let token = signer.sign(HEADER, claims);
        let valid = rules.check(&Jwt::read(&token).unwrap(), now_ms);
        valid
            .map(|valid| (valid.principal, valid.expires_ms))
            .map_err(|refusal| refusal.to_string())
    };
    assert_eq!(check(&rules(), CLAIMS, 100_000), Ok(("a".to_owned(), 200_000)));
    assert_eq!(check(&rules(), CLAIMS, 229_999).unwrap().1, 230_000);
    check(&rules(), CLAIMS, 230_000).unwrap_err();
    check(&rules(), &CLAIMS.replace("90", "90,\"nbf\":130"), 100_000).unwrap();
    for (from, to, reason) in [
        ("90", "90,\"nbf\":131", "not valid yet"),
        ("90", "201", "expires before"),
        ("90", "90,\"scope\":[\"a\",\"a \"]", "repeated"),
        ("200", "\"200\"", "not a time"),
        ("exp", "x", "no claim exp"),
        ("iat", "x", "no claim iat"),
        ("kafka", "other", "expected.audience"),
        ("aud", "x", "expected.audience"),
        ("iss", "x", "expected.issuer"),
        (" a ", " ", "sub.claim.name"),
    ] {
        let refused = check(&rules(), &CLAIMS.replace(from, to), 100_000).unwrap_err();
        assert!(refused.contains(reason), "{to}: {refused}");
    }
    let audiences = Vec::new();
    let open = ClaimRules { audiences, ..rules() };
    check(&open, CLAIMS, 100_000).unwrap_err();
    check(&open, &CLAIMS.replace("aud", "x"), 100_000).unwrap();
}

#[test]
fn damaged_tokens_and_key_sets_give_no_login_and_no_panic() {
    let mut state = 28_u64;
    let mut damage = |text: &str| {
        const PIECES: [&str; 10] = ["", "\"", "-", "1e999", "9e18", "[", "null", ".", "A", "é"];
        let mut next = |limit: usize| {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (state >> 33) as usize % limit
        };
        let at = next(text.len());
        let end = (at + next(4)).min(text.len());
        format!("{}{}{}", &text[..at], PIECES[next(PIECES.len())], &text[end..])
    };
    let signer = Signer::new();
    let (token, json) = (signer.sign(HEADER, CLAIMS), signer.key_set(""));
    let (keys, intact) = (KeySet::read(json.as_bytes()).unwrap(), Jwt::read(&token).unwrap());
    let module = r#"M required unsecuredLoginStringClaim_sub="a" unsecuredLoginListClaim_s="|a|b" unsecuredLoginNumberClaim_n="1";"#;
    for _ in 0..1000 {
        if let Ok(damaged) = Jwt::read(&damage(&token)) {
            assert!(keys.verify(&damaged).is_err() || damaged.signed == intact.signed);
        }
        if let Some(damaged) = KeySet::read(damage(&json).as_bytes()) {
            let _ = damaged.verify(&intact);
        }
        let unsigned = format!("e30.{}.", URL_SAFE_NO_PAD.encode(damage(CLAIMS)));
        if let Ok(damaged) = Jwt::read(&unsigned) {
            let _ = rules().check(&damaged, 100_000);
        }
        if let Ok(module) = parse_value("test", &damage(module)) {
            if let Ok(Some(login)) = UnsecuredLogin::new(&module) {
                let _ = UnsecuredValidator::default().check(&login.issue_token(1), 1);
            }
        }
    }
}

#[test]
fn url_is_a_file_or_a_server() {
    let shown = |url: &str| {
        let mut get = |key: &str| (key == "url").then(|| url.to_owned());
        let endpoint = Endpoint::new("url", &mut Keys(&mut get), None);
        endpoint.map(|endpoint| endpoint.to_string()).ok()
    };
    for url in ["file:/a%20b+c", "FILE:///a b+c", " file://localhost/a b+c "] {
        assert_eq!(shown(url).unwrap(), "/a b+c");
    }
    assert_eq!(shown("http://[::1]:8/k?secret").unwrap(), "http://[::1]:8/k");
    for url in ["", "/keys", "ftp://localhost/k", "http:", "http://a:b@localhost/"] {
        assert_eq!(shown(url), None, "{url}");
    }
}

#[test]
fn form_has_the_escapes_of_java() {
    assert_eq!(form_encode("aZ9.-*_ +~%/é"), "aZ9.-*_+%2B%7E%25%2F%C3%A9");
}

#[test]
fn token_is_replaced_before_it_expires() {
    let schedule = Schedule { factor: 0.5, jitter: 0.25, min_period_ms: 60.0, buffer_ms: 30.0 };
    for (lifetime, random, expected) in [
        (1000.0, 0.0, 500.0),
        (1000.0, 1.0, 750.0),
        (100.0, 0.0, 60.0),
        (100.0, 1.0, 70.0),
        (80.0, 0.0, 40.0),
    ] {
        assert_eq!(schedule.refresh_after_ms(lifetime, random), expected);
    }
}

#[tokio::test]
async fn valid_token_outlasts_a_failing_provider() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        for (status, token) in [(503, ""), (200, "one"), (503, ""), (200, "two")] {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = Vec::new();
            while !request.ends_with(b"client_credentials") {
                assert_ne!(stream.read_buf(&mut request).await.unwrap(), 0);
            }
            assert!(request.starts_with(b"POST / HTTP/1.1"));
            let body = format!(r#"{{"access_token":"{token}","expires_in":600}}"#);
            let answer = format!("HTTP/1.0 {status} \r\n\r\n{body}");
            stream.write_all(answer.as_bytes()).await.unwrap();
        }
    });
    let module = parse_value("test", "M required clientId=a clientSecret=b extension_x=y;");
    let mut get = |key: &str| match key {
        "sasl.login.callback.handler.class" => Some(Handler::provider_class("Login")),
        "sasl.oauthbearer.token.endpoint.url" => Some(url.clone()),
        "sasl.login.retry.backoff.ms" => Some("1".to_owned()),
        "sasl.login.retry.backoff.max.ms" => Some("2000".to_owned()),
        // each token is due at once
        _ => key.starts_with("sasl.login.refresh.").then(|| "0".to_owned()),
    };
    let source = TokenSource::new(&module.unwrap(), &mut get).unwrap().unwrap();
    let message =
        |token: &str| format!("n,,\u{1}auth=Bearer {token}\u{1}x=y\u{1}\u{1}").into_bytes();
    for _ in 0..2 {
        assert_eq!(source.begin_login().await.unwrap().1, message("one"));
    }
    let replaced = async {
        while source.begin_login().await.unwrap().1 != message("two") {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), replaced).await.unwrap();
}
