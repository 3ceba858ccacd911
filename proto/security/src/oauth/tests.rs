//! Key sets, claims and URLs, also damaged ones.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use proto::java::jaas::parse_value;
use proto::sasl::jwt::{ClaimRules, Jwt, SignatureError};
use proto::sasl::{UnsecuredLogin, UnsecuredValidator};
use proto_runtime::sync::Mutex;
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING as ES256, EcdsaKeyPair, KeyPair};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use super::endpoint::{Endpoint, form_encode, open_tunnel};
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
        allows_unverified_audience: false,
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
    check(&ClaimRules { allows_unverified_audience: true, ..open }, CLAIMS, 100_000).unwrap();
    let listed = ClaimRules { allows_unverified_audience: true, ..rules() };
    check(&listed, &CLAIMS.replace("kafka", "other"), 100_000).unwrap_err();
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
        if let Ok(module) = parse_value("test", &damage(module))
            && let Ok(Some(login)) = UnsecuredLogin::new(&module)
        {
            let _ = UnsecuredValidator::default().check(&login.issue_token(1), 1);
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
    tokio::time::timeout(Duration::from_mins(1), replaced).await.unwrap();
}

/// The heads of the requests that a server has had, in lower case.
type Heads = Arc<Mutex<Vec<String>>>;

/// Starts a server that answers `/to/STATUS/LOCATION` with that redirect, `/loop` with itself, and a tunnel to port 2
/// with 407.
async fn start_server() -> (String, Heads) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let heads = Heads::default();
    let seen = heads.clone();
    tokio::spawn(async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut head = Vec::new();
            while !head.ends_with(if head.starts_with(b"POST") { b"form" } else { b"\r\n\r\n" }) {
                assert_ne!(stream.read_buf(&mut head).await.unwrap(), 0);
            }
            let head = String::from_utf8(head).unwrap().to_lowercase();
            let target = head.split(' ').nth(1).unwrap();
            let answer = match target.strip_prefix("/to/").and_then(|rest| rest.split_once('/')) {
                Some((status, location)) => format!("{status} \r\nLocation: {location}\r\n\r\n"),
                None if target == "/loop" => "302 \r\nLocation: loop\r\n\r\n".to_owned(),
                None if target.ends_with(":2") => "407 Who\r\n\r\n".to_owned(),
                None => "200 \r\n\r\nbody".to_owned(),
            };
            seen.lock().push(head);
            stream.write_all(format!("HTTP/1.0 {answer}").as_bytes()).await.unwrap();
        }
    });
    (url, heads)
}

/// Returns the body or the error of a request with a secret.
async fn read(url: &str, form: Option<&str>, options: &str, allowed: Option<&str>) -> String {
    let tls = || Err(Problem::Scheme);
    let mut endpoint = Endpoint::parse(url, [Duration::from_mins(10); 2], tls).unwrap();
    if let Endpoint::Http(server) = &mut endpoint {
        server.java_options = options.to_owned();
        server.allowed_urls = allowed.map(str::to_owned);
    }
    match endpoint.read(Some("secret"), form).await {
        Ok(body) => String::from_utf8_lossy(&body).into_owned(),
        Err(error) => error.to_string(),
    }
}

#[tokio::test]
async fn redirects_take_no_secret_to_another_server() {
    let ((own, own_heads), (other, other_heads)) = (start_server().await, start_server().await);
    let read =
        async |path: &str, form, allowed| read(&format!("{own}{path}"), form, "", allowed).await;

    assert_eq!(read("/to/307//token", Some("form"), None).await, "body");
    let head = own_heads.lock().pop().unwrap();
    assert!(head.starts_with("post /token ") && head.contains("authorization: secret"), "{head}");

    let (away, keys) = (format!("/to/302/{other}/keys"), format!("{other}/keys"));
    for (path, form, allowed, part) in [
        (&*away, Some("form"), None, "secret goes only to"),
        (&away, None, Some(&*own), "allowed.urls does not list"),
        (&away.replace("http:", "https:"), None, None, "same scheme"),
        ("/loop", None, None, "5 redirects"),
    ] {
        let error = read(path, form, allowed).await;
        assert!(error.contains(part), "{error}");
    }
    assert!(other_heads.lock().is_empty());

    assert_eq!(read(&away, None, Some(&keys)).await, "body");
    let head = other_heads.lock().pop().unwrap();
    assert!(head.starts_with("get /keys ") && !head.contains("secret"), "{head}");
}

#[tokio::test]
async fn proxy_gets_the_whole_url_or_a_request_for_a_tunnel() {
    let (proxy, heads) = start_server().await;
    let port = proxy.rsplit(':').next().unwrap();
    let options = format!("-DproxyHost=127.0.0.1 -DproxyPort={port} -Dhttp.nonProxyHosts=");

    assert_eq!(read("http://127.0.0.1:1/keys", None, &options, None).await, "body");
    let head = heads.lock().pop().unwrap();
    assert!(head.starts_with("get http://127.0.0.1:1/keys "), "{head}");

    let mut stream = TcpStream::connect(format!("127.0.0.1:{port}")).await.unwrap();
    open_tunnel(&mut stream, &"https://localhost/keys".parse().unwrap()).await.unwrap();
    let mut behind_head = String::new();
    stream.read_to_string(&mut behind_head).await.unwrap();
    assert_eq!(behind_head, "body");
    assert!(heads.lock().pop().unwrap().starts_with("connect localhost:443 "));

    let mut stream = TcpStream::connect(format!("127.0.0.1:{port}")).await.unwrap();
    let refused = open_tunnel(&mut stream, &"https://localhost:2/".parse().unwrap()).await;
    assert!(refused.unwrap_err().to_string().contains("407 Who"));
}

#[tokio::test]
async fn refused_token_is_replaced_and_an_expired_one_names_the_providers_answer() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move {
        for (status, token, seconds) in [(200, "one", 600), (200, "two", 1), (401, "", 0)] {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = Vec::new();
            while !request.ends_with(b"client_credentials") {
                assert_ne!(stream.read_buf(&mut request).await.unwrap(), 0);
            }
            let body = format!(r#"{{"access_token":"{token}","expires_in":{seconds}}}"#);
            stream.write_all(format!("HTTP/1.0 {status} \r\n\r\n{body}").as_bytes()).await.unwrap();
        }
    });
    let module = parse_value("test", "M required clientId=a clientSecret=b;").unwrap();
    let mut get = |key: &str| match key {
        "sasl.login.callback.handler.class" => Some(Handler::provider_class("Login")),
        _ => (key == token_source::URL).then(|| url.clone()),
    };
    let source = TokenSource::new(&module, &mut get).unwrap().unwrap();

    let expired = async {
        loop {
            match source.begin_login().await {
                Ok((login, _)) => login.answer(b"invalid_token").unwrap(),
                Err(error) => return error,
            };
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let error = tokio::time::timeout(Duration::from_mins(5), expired).await.unwrap();
    assert!(error.to_string().contains("401 Unauthorized"), "{error}");
    // A tool that has had a token keeps trying.
    assert_eq!(error.kind(), std::io::ErrorKind::Other);
}
