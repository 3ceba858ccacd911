//! The exchanges of the RFCs, both sides of each against the other, and messages that are wrong.

use proptest::prelude::*;

use super::digest_md5::{DigestClient, DigestServer, Service};
use super::oauthbearer::{Bearer, OauthClient};
use super::scram::{ClientFirst, Mechanism, ScramClient, ScramCredential};
use super::*;
use crate::java::jaas::parse_value;

/// RFC 7677, section 3.
#[test]
fn scram_is_that_of_the_rfc() {
    let (mechanism, salt) = (Mechanism::Sha256, "W22ZaJ0SNY7soEsUEjb6gQ==");
    let nonce = "rOprNGfwEbeRWgbNEkqO";
    let server_nonce = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
    let (client, first) = ScramClient::new(mechanism, "user", "pencil", false, nonce);
    assert_eq!(first, b"n,,n=user,r=rOprNGfwEbeRWgbNEkqO");

    let salt = STANDARD.decode(salt).unwrap();
    let credential = ScramCredential::new(mechanism, "pencil", salt, 4096);
    let first = ClientFirst::read(&first).unwrap();
    assert_eq!((first.user(), first.is_token()), ("user", false));
    let (server, answer) = first.answer(mechanism, Some(credential), server_nonce).unwrap();
    let expected =
        "r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
    assert_eq!(answer, expected.as_bytes());

    let (proof, last) = client.prove(&answer).unwrap();
    let expected = "c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,\
                    p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=";
    assert_eq!(last, expected.as_bytes());
    let signature = server.finish(&last).unwrap();
    assert_eq!(signature, b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
    proof.check(&signature).unwrap();
}

fn scram(user: &str, password: &str, known: &str, is_token: bool) -> Result<(), SaslError> {
    let mechanism = Mechanism::Sha512;
    let (client, first) = ScramClient::new(mechanism, user, password, is_token, "c");
    let first = ClientFirst::read(&first)?;
    assert_eq!((first.user(), first.is_token()), (user, is_token));
    let credential = ScramCredential::new(mechanism, known, b"salt".to_vec(), 4096);
    let (server, answer) = first.answer(mechanism, Some(credential), "s")?;
    let (proof, last) = client.prove(&answer)?;
    proof.check(&server.finish(&last)?)
}

#[test]
fn scram_needs_the_password() {
    scram("a=b,c", "p,=ä", "p,=ä", false).unwrap();
    scram("id", "aG1hYw==", "aG1hYw==", true).unwrap();
    scram("a", "p", "q", false).unwrap_err();
}

#[test]
fn scram_refuses_a_replayed_proof() {
    let mechanism = Mechanism::Sha256;
    let (client, first) = ScramClient::new(mechanism, "a", "p", false, "c");
    let begin = |nonce| {
        let credential = ScramCredential::new(mechanism, "p", b"salt".to_vec(), 4096);
        let first = ClientFirst::read(&first).unwrap();
        first.answer(mechanism, Some(credential), nonce).unwrap()
    };
    let (recorded, challenge) = begin("old");
    let (_, proof) = client.prove(&challenge).unwrap();
    recorded.finish(&proof).unwrap();
    let refused = begin("new").0.finish(&proof).unwrap_err();
    assert!(refused.to_string().contains("nonce"), "{refused}");
}

#[test]
fn scram_refuses_what_java_refuses() {
    for message in [
        "n,,n=a",
        "n,,n=,r=b",
        "y,,n=a,r=b",
        "p=tls-unique,,n=a,r=b",
        "n,,n=a=b,r=b",
        "n,,n=a,r=b c",
        "n,,n=a,r=b,x",
        "n,,n=a,r=b,1=x",
        "n,,n=ä,r=b",
        "n,b,n=a,r=b",
        "",
    ] {
        assert!(ClientFirst::read(message.as_bytes()).is_err(), "{message}");
    }
    let read = |text: &str| ClientFirst::read(text.as_bytes()).unwrap();
    assert!(read("n,a=a,m=x,n=a,r=b,x=y=z,tokenauth=TRUE").is_token());

    let mechanism = Mechanism::Sha256;
    let credential = |iterations| ScramCredential {
        salt: Vec::new(),
        stored_key: Vec::new(),
        server_key: Vec::new(),
        iterations,
    };
    let answer = |first: &str, credential| read(first).answer(mechanism, credential, "s").map(drop);
    answer("n,a=a,n=a,r=b", Some(credential(4096))).unwrap();
    let other = answer("n,a=b,n=a,r=b", Some(credential(4096)));
    assert_eq!(other, Err(SaslError::OtherAuthzid));
    answer("n,,n=a,r=b", Some(credential(4095))).unwrap_err();
    assert!(!answer("n,,n=a,r=b", None).unwrap_err().is_public());

    for challenge in [
        "r=other,s=c2FsdA==,i=4096",
        "r=cs,s=c2FsdA==,i=4095",
        "r=cs,s=c2FsdA==,i=4000000000",
        "r=cs,s=c2FsdA==,i=+4096",
        "r=cs,s=%,i=4096",
    ] {
        let (client, _) = ScramClient::new(mechanism, "a", "b", false, "c");
        assert!(client.prove(challenge.as_bytes()).is_err(), "{challenge}");
    }
}

#[test]
fn plain_takes_user_and_password() {
    let login = |message: &[u8], password| plain::Login::read(message)?.check(password);
    let message = plain::client_message("a", "b");
    assert_eq!(message, b"\0a\0b");
    assert_eq!(login(&message, Some("b")).unwrap(), "a");
    assert_eq!(login(b"a\0a\0b", Some("b")).unwrap(), "a");
    for (message, password) in [
        (&b"\0a\0b"[..], Some("c")),
        (b"\0a\0b", None),
        (b"c\0a\0b", Some("b")),
        (b"\0\0b", Some("b")),
        (b"\0a\0", Some("")),
        (b"a\0b", Some("b")),
        (b"\0a\0b\0", Some("b")),
    ] {
        let refused = login(message, password);
        assert!(refused.unwrap_err().is_public(), "{message:?}");
    }
}

fn digest(user: &str, password: &str, known: Option<&str>) -> Result<(), SaslError> {
    let service = Service::CLIENTS;
    let (server, challenge) = DigestServer::new(service, "s");
    let client = DigestClient { service };
    let (proof, response) = client.answer_challenge(&challenge, user, password, "c")?;
    let login = server.read(&response)?;
    assert_eq!((login.user(), &*login.authzid()), (user, user));
    proof.check(&login.check(known)?)
}

#[test]
fn digest_md5_needs_the_password() {
    digest("a\"b\\, c", "p", Some("p")).unwrap();
    digest("ä", "ж", Some("ж")).unwrap();
    digest("a", "p", Some("q")).unwrap_err();
    digest("a", "p", None).unwrap_err();
}

#[test]
fn digest_md5_refuses_other_services_and_repetitions() {
    let respond = |change: &dyn Fn(String) -> String| {
        let (server, challenge) = DigestServer::new(Service::CLIENTS, "s");
        let client = DigestClient { service: Service::CLIENTS };
        let (_, response) = client.answer_challenge(&challenge, "a", "p", "c").unwrap();
        let response = change(String::from_utf8(response).unwrap());
        server.read(response.as_bytes())?.check(Some("p"))
    };
    respond(&|all| all).unwrap();
    respond(&|all| all.replace("zookeeper/", "ZooKeeper/")).unwrap_err();
    for (from, to) in [
        ("zookeeper/zk-sasl-md5", "zookeeper/other"),
        ("realm=\"zk-sasl-md5\"", "realm=\"other\""),
        ("nonce=\"s\"", "nonce=\"t\""),
        ("qop=auth", "qop=auth-int"),
        ("qop=auth", "qop=auth,username=\"b\""),
        ("cnonce=\"c\"", "cnonce=\"c"),
        ("nc=", "=, "),
    ] {
        let refused = respond(&|all| {
            assert!(all.contains(from), "{all}");
            all.replace(from, to)
        });
        assert!(refused.is_err(), "{from} {to}");
    }
}

#[test]
fn oauthbearer_shows_a_token_and_confirms_a_refusal() {
    let (client, first) = OauthClient::new("a.b.", &[("traceId", "1 2")]).unwrap();
    assert_eq!(first, b"n,,\x01auth=Bearer a.b.\x01traceId=1 2\x01\x01");
    let bearer = Bearer::read(&first).unwrap();
    assert_eq!(bearer.token, "a.b.");
    assert_eq!(bearer.extensions, [("traceId".to_owned(), "1 2".to_owned())]);
    bearer.accept("a").unwrap();

    let refusal =
        TokenRefusal::InsufficientScope { required: vec!["x".to_owned(), "y".to_owned()] };
    let json = "{\"status\":\"insufficient_scope\", \"scope\":\"[x, y]\"}";
    assert_eq!(refusal.message(), json.as_bytes());
    let confirmed = client.answer(&refusal.message()).unwrap();
    let error = refusal.handle_reply(&confirmed).err().unwrap();
    assert!(error.is_public());
    assert_eq!(error.to_string(), json);
    let (client, _) = OauthClient::new("a.b.", &[]).unwrap();
    assert!(client.answer(b"").is_none());

    for wrong in [
        "n,,\x01\x01",
        "n,,\x01auth=Bearer a",
        "n,,\x01auth=Basic a\x01\x01",
        "n,,\x01auth=Bearer a b\x01\x01",
        "n,,\x01auth=Bearer a\x01x\x01\x01",
        "y,,\x01auth=Bearer a\x01\x01",
    ] {
        assert!(Bearer::read(wrong.as_bytes()).is_err(), "{wrong:?}");
    }
    let named = Bearer::read(b"n,a=b,\x01auth=bearer a\x01\x01").unwrap();
    named.accept("b").unwrap();
    named.accept("a").unwrap_err();
}

#[test]
fn unsecured_tokens_are_checked_as_java_checks_them() {
    let validator = |options: &str| {
        let module = parse_value("test", &format!("M required {options};")).unwrap();
        UnsecuredValidator::new(&module)
    };
    let token = |header: &str, claims: &str| {
        let [header, claims] = [header, claims].map(|json| STANDARD.encode(json));
        format!("{header}.{claims}.")
    };
    const NONE: &str = r#"{"alg":"none"}"#;
    let check = |options: &str, claims: &str| {
        let checked = validator(options).unwrap().check(&token(NONE, claims), 10_000);
        checked.map_err(|refusal| refusal.status())
    };
    let checked = check("", r#"{"sub":"a","exp":10.5,"iat":10}"#).unwrap();
    assert_eq!((&*checked.principal, checked.expires_ms), ("a", 10_500));
    for (options, claims) in [
        ("", r#"{"sub":"a","exp":10}"#),
        ("", r#"{"sub":"a","exp":20,"iat":11}"#),
        ("", r#"{"sub":"a"}"#),
        ("", r#"{"sub":" ","exp":20}"#),
        ("", r#"{"sub":1,"exp":20}"#),
        ("", r#"{"exp":20}"#),
        ("", "[]"),
        ("unsecuredValidatorPrincipalClaimName=x", r#"{"sub":"a","exp":20}"#),
    ] {
        assert_eq!(check(options, claims), Err("invalid_token"), "{claims}");
    }
    check("unsecuredValidatorAllowableClockSkewMs=\"1\"", r#"{"sub":"a","exp":10}"#).unwrap();
    let scope = "unsecuredValidatorRequiredScope=\"x y\"";
    check(scope, r#"{"sub":"a","exp":20,"scope":["y","x"]}"#).unwrap();
    let one = check(scope, r#"{"sub":"a","exp":20,"scope":"x y"}"#);
    assert_eq!(one, Err("insufficient_scope"));

    let claims = r#"{"sub":"a","exp":20}"#;
    let signed = token(r#"{"alg":"HS256"}"#, claims);
    validator("").unwrap().check(&signed, 0).unwrap_err();
    let signed = format!("{}c2ln", token(NONE, claims));
    validator("").unwrap().check(&signed, 0).unwrap_err();
    validator("unsecuredValidatorAllowableClockSkewMs=\"-1\"").unwrap_err();
}

proptest! {
    /// Nothing that is sent ends in a panic.
    #[test]
    fn any_message_is_read(message: Vec<u8>, like: bool, at in 0..40_usize) {
        let mut message = message;
        if like {
            let known: [&[u8]; 4] = [
                b"n,,n=user,r=nonce,tokenauth=true",
                b"c=biws,r=cs,p=AAAA",
                b"username=\"a\",realm=\"zk-sasl-md5\",nonce=\"s\",cnonce=c,response=r",
                b"n,,\x01auth=Bearer a.b.\x01\x01",
            ];
            let mut changed = known[at % 4].to_vec();
            let from = at.min(changed.len());
            changed.splice(from..from, message);
            message = changed;
        }
        let _ = ClientFirst::read(&message);
        let _ = plain::Login::read(&message);
        let _ = Bearer::read(&message);
        let (server, _) = DigestServer::new(Service::QUORUM, "s");
        let _ = server.read(&message);
        let (client, _) = ScramClient::new(Mechanism::Sha256, "a", "b", false, "c");
        let _ = client.prove(&message);
        let text = String::from_utf8_lossy(&message);
        let _ = crate::java::jaas::JaasFile::parse("f", &text, |_| None);
    }
}
