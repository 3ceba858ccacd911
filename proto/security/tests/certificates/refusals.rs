//! The words of refusals, the check of an own chain, and limits on work.

use std::assert_matches;

use proto_security::tls::{Cause, Trust, Usage, WeakAlgorithms, check_own_chain};

use crate::NOW;
use crate::encode::*;
use crate::pool::{Hash, KEYS, key};
use crate::rng::Rng;

/// A leaf, an intermediate authority and a root.
fn chain() -> [Draft; 3] {
    let root = Draft::root("root", key("rsa2048", 0));
    let middle = root.authority("middle", key("rsa2048", 1));
    [middle.leaf("leaf", key("p256", 0)), middle, root]
}

fn trust(root: &Draft) -> Trust {
    Trust::new("trust.pem".into(), vec![root.sign()], Default::default())
}

/// A change, and the words for it.
type Fault = (fn(&mut [Draft; 3]), &'static str);

const FAULTS: [Fault; 13] = [
    (|c| c[0].years.1 = 2024, "is out of date: its last day was 2024-01-01"),
    (|c| c[0].years.0 = 2040, "is not valid yet: it begins at 2040-01-01 00:00:00 UTC"),
    (
        |c| c[1].years.1 = 2024,
        "depends on the certificate CN=middle,O=Example, which is out of date: its last day was 2024",
    ),
    (
        |c| c[0].hash = Hash::Sha1,
        "is signed with SHA-1, which is too weak: replace it, or set ssl.allow.weak.certificates=true",
    ),
    (
        |c| c[1].hash = Hash::Md5,
        "depends on the certificate CN=middle,O=Example, which is signed with MD5",
    ),
    (|c| c[0].key = key("rsa1024", 0), "has an RSA key of 1024 bits, which is too weak"),
    (|c| c[0].key = key("dsa", 0), "has a DSA key, which is not safe"),
    (
        |c| c[0].signer = key("rsa2048", 2),
        "was signed by another CN=middle,O=Example than the one in its chain",
    ),
    (
        |c| c[1] = c[1].clone().with(KEY_USAGE, bits(SIGNS)),
        "depends on the certificate CN=middle,O=Example, which may not sign certificates: its keyUsage does not have keyCertSign",
    ),
    (
        |c| c[2] = c[2].clone().with(BASIC_CONSTRAINTS, sequence(&[])),
        "depends on the certificate CN=root,O=Example, which may not sign certificates: its basicConstraints",
    ),
    (
        |c| c[0] = c[0].clone().with(EXTENDED_USAGE, sequence(&[oid("1.3.6.1.5.5.7.3.1")])),
        "is not for this use: its extendedKeyUsage does not have clientAuth",
    ),
    (
        |c| {
            c[1] = c[1]
                .clone()
                .with(NAME_CONSTRAINTS, sequence(&[value(0xa1, &sequence(&[value(DNS, b"leaf")]))]))
        },
        "has the name leaf, which the nameConstraints of CN=middle,O=Example do not allow",
    ),
    (
        |c| c[1] = c[1].clone().with(NAME_CONSTRAINTS, sequence(&[value(0xa1, &[1, 2, 3])])),
        "depends on the certificate CN=middle,O=Example, which has a malformed extension nameConstraints",
    ),
];

#[test]
fn refusal_names_the_cause_and_the_certificate_that_has_it() {
    for (change, words) in FAULTS {
        let mut drafts = chain();
        change(&mut drafts);
        let chain = drafts.each_ref().map(Draft::sign);
        let refusal = trust(&drafts[2]).verify(&chain, Usage::Client, NOW);
        let text = refusal.clone().unwrap_err().to_string();
        let expected = format!("certificate CN=leaf,O=Example {words}");
        assert!(text.starts_with(&expected), "{text}");
        let own = check_own_chain(&chain, Usage::Client, WeakAlgorithms::default(), NOW);
        assert_eq!(own, refusal);
    }
}

#[test]
fn refusal_names_the_authority_that_is_missing() {
    let chain = chain().each_ref().map(Draft::sign);
    let trust = trust(&Draft::root("other", key("p256", 1)));
    for (count, missing) in [(1, "middle"), (2, "root"), (3, "root")] {
        let sent = &chain[..count];
        let refusal = trust.verify(sent, Usage::Server, NOW).unwrap_err();
        let words = format!("was signed by CN={missing},O=Example, which is not in trust.pem");
        assert!(refusal.to_string().contains(&words), "{refusal}");
        assert_eq!(check_own_chain(sent, Usage::Server, Default::default(), NOW), Ok(()));
    }
}

#[test]
fn search_among_authorities_of_one_name_ends() {
    let [leaf, _, root] = chain();
    // Each of the 9! orders of these is a path by its names.
    let twin = |own| Draft { key: own, ..Draft::root("middle", key("p256", 1)) };
    let mut chain = vec![leaf.sign()];
    chain.extend(KEYS[..9].iter().map(|key| twin(key).sign()));
    let refusal = trust(&root).verify(&chain, Usage::Client, NOW).unwrap_err();
    assert_matches!(refusal.cause, Cause::UnknownIssuer { .. });
    chain.push(root.sign());
    let refusal = trust(&root).verify(&chain, Usage::Client, NOW).unwrap_err();
    assert_matches!(refusal.cause, Cause::TooManyLinks { .. });
}

#[test]
fn damaged_certificates_are_refused_without_a_panic() {
    let drafts = chain();
    let (trust, mut rng) = (trust(&drafts[2]), Rng::new(1));
    let good = [drafts[0].sign(), drafts[1].sign()];
    for _ in 0..1000 {
        let (mut chain, which) = (good.clone(), rng.below(2));
        let mut bytes = chain[which].to_vec();
        let at = 4 + rng.below(drafts[which].content().len());
        bytes[at] ^= 1 << rng.below(8);
        chain[which] = bytes.into();
        assert!(trust.verify(&chain, Usage::Client, NOW).is_err(), "{which} {at}");
    }
}
