//! Names that look like the name of another client or host.

use proto_security::tls::{Cause, Summary, Trust, Usage, subject};

use crate::NOW;
use crate::encode::*;
use crate::handshakes::{acceptor, settings, shake_hands_with};
use crate::pool::key;

/// Returns the identity of a client whose subject has one part with these attributes, or the cause of its refusal.
fn identify(attributes: &[Vec<u8>]) -> Result<String, Cause> {
    let root = Draft::root("root", key("p256", 0));
    let mut leaf = root.leaf("leaf", key("p256", 1));
    leaf.subject = sequence(&[value(0x31, &attributes.concat())]);
    let (trust, chain) =
        (Trust::new("store".into(), vec![root.sign()], Default::default()), [leaf.sign()]);
    trust.verify(&chain, Usage::Client, NOW).map_err(|refusal| refusal.cause)?;
    Ok(subject(&chain[0]).unwrap())
}

#[test]
fn only_the_bytes_of_a_type_give_its_keyword() {
    for (kind, expected) in [
        (oid("2.5.4.3"), "CN=a"),
        (oid("0.9.2342.19200300.100.1.25"), "DC=a"),
        (oid("0.9.2342.19200300.100.1.1"), "UID=a"),
        (oid("2.5.4.18446744073709551619"), "2.5.4.18446744073709551619=#0c0161"),
        (value(6, &[0x55, 4, 0x80, 3]), "#55048003=#0c0161"),
        (value(6, &[0x55, 4, 3, 0x81]), "#55040381=#0c0161"),
        (
            value(6, &[&[0x55, 4, 0x81][..], &[0x80; 19], &[3]].concat()),
            &format!("#550481{}03=#0c0161", "80".repeat(19)),
        ),
    ] {
        assert_eq!(identify(&[sequence(&[kind, value(UTF8, b"a")])]).unwrap(), expected);
    }
}

#[test]
fn no_byte_of_a_subject_is_skipped() {
    let common = |content: &[u8]| sequence(&[oid("2.5.4.3"), content.to_vec()]);
    assert_eq!(identify(&[common(b"\x1e\x03\0ab")]).unwrap(), "CN=#1e03006162");
    assert_eq!(identify(&[common(b"\x0c\x02a\xff")]).unwrap(), "CN=#0c0261ff");
    for attributes in [
        vec![common(b"\x0c\x01a\x0c\x01b")],
        vec![common(b"\x0c\x01a"), common(b"\x1f\x20\x01b")],
        vec![common(b"\x0c\x01a"), value(5, &[])],
    ] {
        assert_eq!(identify(&attributes), Err(Cause::Malformed), "{attributes:?}");
    }
}

#[test]
fn common_name_matches_no_host_outside_the_constraints() {
    let root = Draft::root("root", key("p256", 0));
    let permitted = sequence(&[value(0xa0, &sequence(&[value(DNS, b"team.example")]))]);
    let team = root.authority("a team", key("p256", 1)).with(NAME_CONSTRAINTS, permitted);
    let trust = Trust::new("store".into(), vec![root.sign()], Default::default());
    for (label, host) in [
        ("KAFKA", "kafka"),
        ("*", "kafka"),
        ("k*", "kafka"),
        ("a_b", "a_b"),
        ("\u{212a}afka", "kafka"),
    ] {
        for domain in ["team.example", "corp.example"] {
            let mut leaf = team.leaf(&format!("{label}.{domain}"), key("ed25519", 0));
            leaf.extensions.clear();
            let chain = [leaf.sign(), team.sign()];
            let is_accepted = trust.verify(&chain, Usage::Server, NOW).is_ok()
                && Summary::parse(&chain[0]).unwrap().matches_host(&format!("{host}.{domain}"));
            assert_eq!(
                is_accepted,
                domain == "team.example" && label.is_ascii(),
                "{label}.{domain}"
            );
        }
    }
}

#[tokio::test]
async fn refusal_shows_why_a_similar_name_does_not_count() {
    let root = Draft::root("root", key("p256", 0));
    for (written, host, words) in [
        ("\u{212a}afka", "kafka", r"is not for kafka, but for \u{212a}afka:"),
        (
            "127.0.0.1",
            "127.0.0.1",
            "but for DNS:127.0.0.1: use one of these, or make a certificate with IP:127.0.0.1 ",
        ),
    ] {
        let own = root.leaf(written, key("p256", 1));
        assert!(!Summary::parse(&own.sign()).unwrap().matches_host(host));
        let server = acceptor(settings(&[&own], &root));
        let refusal = shake_hands_with(host, &server, settings(&[&own], &root)).await.unwrap_err();
        assert!(refusal.contains(words), "{refusal}");
    }
}
