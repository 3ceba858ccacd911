//! Large trust stores, and the limit of the work for one chain.

use std::time::Duration;

use proto_security::tls::{Cause, Connector, Settings, Source, Trust, Usage};
use tokio::net::{TcpListener, TcpStream};

use crate::NOW;
use crate::encode::*;
use crate::handshakes::{accept, acceptor, settings, shake_hands};
use crate::pool::{KEYS, key};

fn judge(chain: &[Draft], trusted: &[Draft]) -> Result<(), Cause> {
    let [chain, trusted] = [chain, trusted].map(|all| Vec::from_iter(all.iter().map(Draft::sign)));
    let trust = Trust::new("store".into(), trusted, Default::default());
    trust.verify(&chain, Usage::Client, NOW).map_err(|refusal| refusal.cause)
}

/// Gives a certificate `count` names with `localhost` among them.
fn with_names(leaf: Draft, count: usize) -> Draft {
    let names = (1..count).map(|n| format!("host-{n:05}")).chain(["localhost".to_owned()]);
    let names = Vec::from_iter(names.map(|name| value(DNS, name.as_bytes())));
    leaf.with(ALTERNATIVE_NAMES, sequence(&names))
}

#[test]
fn names_times_constraints_have_a_limit() {
    let root = Draft::root("root", key("p256", 0));
    for (count, expected) in [(300, Ok(())), (1200, Err(Cause::TooManyNames))] {
        let excluded = value(0xa1, &sequence(&[value(DNS, b"x")]).repeat(count));
        let middle =
            root.authority("middle", key("p256", 1)).with(NAME_CONSTRAINTS, sequence(&[excluded]));
        let leaf = with_names(middle.leaf("leaf", key("ed25519", 0)), count);
        assert_eq!(judge(&[leaf, middle], std::slice::from_ref(&root)), expected);
    }
}

#[test]
fn signatures_of_all_paths_have_a_limit() {
    let (root, forged) = (Draft::root("root", key("p256", 0)), Draft::root("root", key("p256", 1)));
    let mut chain = vec![forged.leaf("leaf", key("p256", 1)), Draft::root("other", key("p256", 1))];
    chain.extend(KEYS[..8].iter().map(|key| Draft { key, ..forged.clone() }));
    assert_eq!(judge(&chain, &[root]), Err(Cause::TooManyPaths));
}

#[test]
fn last_of_many_authorities_of_one_name_is_found() {
    let root = Draft::root("root", key("p256", 0));
    let former = |serial| Draft { serial, ..Draft::root("root", key("p256", 1)) };
    let trusted = Vec::from_iter((2..181).map(former).chain([root.clone()]));
    let chain = [root.leaf("leaf", key("ed25519", 0)), Draft::root("other", key("p256", 1))];
    assert_eq!(judge(&chain[..1], &trusted), Ok(()));
    assert_eq!(judge(&chain, &trusted), Ok(()));
}

#[tokio::test]
async fn large_trust_store_and_long_chain_pass_the_handshake() {
    let root = Draft::root("root", key("p256", 0));
    // The certificate has 30 KB. The names of the authorities have 30 KB, and then more than TLS can send.
    let own = with_names(root.leaf("localhost", key("p256", 1)), 2500);
    for width in [130, 400] {
        let others = (1..180).map(|n| Draft::root(&format!("{n:0width$}"), key("p256", 1)));
        let pem = others.chain([root.clone()]).map(|one| pem("CERTIFICATE", &one.sign())).collect();
        let mut of_server = settings(&[&own], &root);
        of_server.trust_store.as_mut().unwrap().source = Source::Text { key: "store".into(), pem };
        let server = acceptor(of_server);
        for tls13 in [true, false] {
            let client = || Settings { tls13, ..settings(&[&own], &root) };
            assert_eq!(shake_hands(&server, client()).await.err(), None, "{width} {tls13}");
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            let member = Connector::new("member", client()).unwrap();
            let connect = member.connect_member("localhost", stream, Duration::from_mins(1));
            let (accepted, connected) = tokio::join!(accept(&listener, &server), connect);
            connected.unwrap();
            accepted.unwrap();
        }
    }
}

#[tokio::test]
async fn server_does_not_collect_a_longer_chain() {
    let root = Draft::root("root", key("p256", 0));
    let own = root.leaf("localhost", key("p256", 1));
    let server = acceptor(settings(&[&own], &root));
    let refusal =
        shake_hands(&server, settings(&[&with_names(own, 4000)], &root)).await.unwrap_err();
    assert!(refusal.contains("too many bytes"), "{refusal}");
}
