//! A working certificate is replaced only by one that works, and a chain has the authority that has signed it.

use std::time::Duration;

use proto_security::tls::{Audience, Settings, Source};

use crate::encode::{Draft, EXTENDED_USAGE, oid, pem, sequence};
use crate::handshakes::{acceptor, settings, shake_hands};
use crate::pool::key;

fn root() -> Draft {
    Draft::root("root", key("p256", 0))
}

fn current() -> Draft {
    root().leaf("localhost", key("p256", 1))
}

/// Returns whether a server that shows `current` takes the certificate of the `next` stores.
fn is_taken(audience: Audience, current: &Draft, next: Settings) -> bool {
    let server = acceptor(Settings { audience, ..settings(&[current], &root()) });
    let before = server.live().certificates();
    let reloaded = server.live().reload(next);
    assert_eq!(reloaded.is_ok(), server.live().certificates() != before, "{reloaded:?}");
    reloaded.is_ok()
}

#[test]
fn new_certificate_must_pass_the_checks_that_the_current_one_passes() {
    let sound = root().leaf("other", key("p256", 2));
    let only_for = |usage| sound.clone().with(EXTENDED_USAGE, sequence(&[oid(usage)]));
    let next_root = Draft::root("next", key("p256", 3));
    let of_next_root = next_root.leaf("other", key("p256", 2));
    let self_signed = Draft::root("other", key("p256", 2)).leaf("other", key("p256", 2));
    let expired = Draft { years: (2020, 2021), ..current() };

    let audiences = [Audience::Clients, Audience::Peers, Audience::Servers];
    for (name, new, expected) in [
        ("another subject", sound.clone(), [true; 3]),
        ("expired", Draft { years: (2020, 2021), ..sound.clone() }, [false; 3]),
        ("early", Draft { years: (2100, 2120), ..sound.clone() }, [false; 3]),
        ("serverAuth", only_for("1.3.6.1.5.5.7.3.1"), [true, false, false]),
        ("clientAuth", only_for("1.3.6.1.5.5.7.3.2"), [false, false, true]),
        ("self-signed", self_signed.clone(), [false; 3]),
        ("another authority", of_next_root.clone(), [true, false, false]),
    ] {
        let next = || settings(&[&new], &root());
        assert_eq!(audiences.map(|one| is_taken(one, &current(), next())), expected, "{name}");
        assert!(is_taken(Audience::Peers, &expired, next()), "{name}");
    }

    assert!(is_taken(Audience::Peers, &current(), settings(&[&of_next_root], &next_root)));
    assert!(is_taken(Audience::Clients, &next_root, settings(&[&self_signed], &root())));

    let mut trusting = settings(&[&self_signed], &root());
    trusting.trust_store.clone_from(&trusting.key_store);
    assert!(is_taken(Audience::Clients, &current(), trusting));

    let list = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&list, pem("X509 CRL", &root().crl(&[current().serial]).sign())).unwrap();
    let mut revoking = settings(&[&self_signed], &root());
    revoking.revocation.file = Some(list.path().to_owned());
    assert!(is_taken(Audience::Clients, &current(), revoking));
}

#[tokio::test]
async fn trust_store_applies_while_the_certificate_stays() {
    let server = acceptor(settings(&[&current()], &root()));
    let next_root = Draft::root("next", key("p256", 3));
    let interim = Draft::root("localhost", key("p256", 2));
    let refusal = server.live().reload(settings(&[&interim], &next_root)).unwrap_err();
    assert!(refusal.to_string().contains("is self-signed"), "{refusal}");

    let client =
        |authority: &Draft| settings(&[&authority.leaf("client", key("p256", 2))], &root());
    shake_hands(&server, client(&next_root)).await.unwrap();
    shake_hands(&server, client(&root())).await.unwrap_err();
}

#[tokio::test]
async fn successor_in_the_same_store_is_shown_when_a_certificate_ends() {
    let (root, successor) = (root(), current());
    let former = root.leaf("former", key("p256", 2));
    let former = Draft { end: Some(jiff::Timestamp::now() + Duration::from_secs(2)), ..former };
    let mut both = settings(&[&former, &successor], &root);
    if let Source::Text { pem: text, .. } = &mut both.key_store.as_mut().unwrap().source {
        text.push_str(&pem("PRIVATE KEY", &successor.key.pkcs8));
    }

    let server = acceptor(both);
    server.live().spawn_reloader();
    let replaced = async {
        while !server.live().certificates()[0].subject.contains("localhost") {
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(Duration::from_mins(10), replaced).await.unwrap();
    shake_hands(&server, settings(&[&current()], &root)).await.unwrap();
}

#[tokio::test]
async fn chain_leaves_out_former_generations_of_its_authority() {
    let issuing = root().authority("issuing", key("p256", 2));
    let with_former_key = root().authority("issuing", key("p256", 3));
    let expired = Draft { years: (2020, 2021), ..issuing.clone() };
    let own = issuing.leaf("localhost", key("p256", 1));

    let server = acceptor(settings(&[&own, &with_former_key, &expired, &issuing], &root()));
    shake_hands(&server, settings(&[&current()], &root())).await.unwrap();
}
