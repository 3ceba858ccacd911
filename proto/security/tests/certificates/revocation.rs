//! Lists of revoked certificates in handshakes: from a file, and from distribution points on loopback.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use proto_security::tls::{Acceptor, Crl, Revocation, Settings};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use crate::encode::*;
use crate::handshakes::{acceptor, settings, shake_hands};
use crate::pool::key;

const FROM_POINTS: Revocation = Revocation { file: None, uses_distribution_points: true };

fn root() -> Draft {
    Draft::root("root", key("p256", 0))
}

fn with_points(draft: Draft, urls: &[&str]) -> Draft {
    let points = urls.iter().map(|url| sequence(&[point(url)]));
    draft.with(DISTRIBUTION_POINTS, sequence(&Vec::from_iter(points)))
}

fn leaf(serial: u32, urls: &[&str]) -> Draft {
    let leaf = root().leaf("localhost", key("p256", 1));
    let leaf = Draft { serial, ..leaf };
    if urls.is_empty() { leaf } else { with_points(leaf, urls) }
}

fn server(revocation: Revocation) -> Acceptor {
    acceptor(Settings { revocation, ..settings(&[&leaf(1, &[])], &root()) })
}

/// The reason of a refusal, or "admitted".
async fn verdict(server: &Acceptor, chain: &[&Draft]) -> String {
    let result = shake_hands(server, settings(chain, &root())).await;
    result.err().unwrap_or("admitted".to_owned())
}

#[track_caller]
fn assert_has(text: String, words: &str) {
    assert!(text.contains(words), "{text}");
}

/// Gives each request this answer. Returns the URL and the number of requests.
async fn serve(head: &str, body: Vec<u8>) -> (String, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/root.crl", listener.local_addr().unwrap());
    let answer = [format!("HTTP/1.0 {head}\r\n\r\n").into_bytes(), body].concat();
    let requests = Arc::new(AtomicUsize::new(0));
    let count = requests.clone();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            count.fetch_add(1, Ordering::AcqRel);
            let _ = stream.read(&mut [0; 1024]).await;
            let _ = stream.write_all(&answer).await;
        }
    });
    (url, requests)
}

#[test]
fn list_that_ends_soon_has_a_warning() {
    let warning = |years| {
        let list = CrlDraft { years, ..root().crl(&[]) };
        Crl::read_all("ca.crl", &list.sign()).unwrap()[0].expiry_warning(crate::NOW)
    };
    assert_eq!(warning((2026, Some(2028))), None);
    assert_has(warning((2000, Some(2028))).unwrap(), "in ca.crl ends on 2028-01-01");
    assert_has(warning((2026, Some(2027))).unwrap(), "is out of date since 2027-01-01");
}

#[tokio::test]
async fn changed_file_of_lists_is_read_again() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let middle = root().authority("middle", key("p256", 2));
    let below = middle.leaf("below", key("p256", 3));
    let write = |lists: &[CrlDraft]| {
        let lists = lists.iter().map(|list| pem("X509 CRL", &list.sign()));
        std::fs::write(&file, String::from_iter(lists)).unwrap();
    };
    write(&[root().crl(&[7])]);
    let server = server(Revocation { file: Some(file.path().to_owned()), ..Revocation::default() });
    assert_has(verdict(&server, &[&leaf(7, &[])]).await, "was revoked on 2021-01-01");
    assert_has(verdict(&server, &[&leaf(8, &[])]).await, "admitted");
    assert_has(verdict(&server, &[&below, &middle]).await, "has no list of CN=middle");

    write(&[root().crl(&[8]), middle.crl(&[])]);
    assert!(server.live().reload_if_changed());
    assert_has(verdict(&server, &[&leaf(8, &[])]).await, "was revoked");
    assert_has(verdict(&server, &[&below, &middle]).await, "admitted");

    write(&[]);
    assert!(!server.live().reload_if_changed());
    assert_has(verdict(&server, &[&leaf(8, &[])]).await, "was revoked");

    std::fs::write(&file, root().crl(&[middle.serial]).sign()).unwrap();
    assert!(server.live().reload_if_changed());
    let refusal = verdict(&server, &[&below, &middle]).await;
    assert_has(refusal, "CN=middle,O=Example, which was revoked");
}

#[tokio::test]
async fn distribution_point_is_fetched_for_trusted_chains_only() {
    let (url, requests) = serve("200 OK", root().crl(&[7]).sign()).await;
    let (revoked, server) = (leaf(7, &[&url]), server(FROM_POINTS));
    let forged = Draft { signer: key("p256", 2), ..leaf(8, &[&url]) };
    assert_has(verdict(&server, &[&forged]).await, "was signed by another");
    let expired = Draft { years: (2020, 2021), ..leaf(8, &[&url]) };
    assert_has(verdict(&server, &[&expired]).await, "is out of date");
    assert_eq!(requests.load(Ordering::Acquire), 0);
    // The first refusal follows the handshake, and the second is part of it.
    for _ in 0..2 {
        assert_has(verdict(&server, &[&revoked]).await, "was revoked");
    }
    assert_has(verdict(&server, &[&leaf(8, &[&url])]).await, "admitted");
    assert_eq!(requests.load(Ordering::Acquire), 1);
}

#[tokio::test]
async fn client_refuses_a_revoked_server() {
    let (url, _) = serve("200 OK", root().crl(&[7]).sign()).await;
    let server = acceptor(settings(&[&leaf(7, &[&url])], &root()));
    let client = Settings { revocation: FROM_POINTS, ..settings(&[&leaf(8, &[])], &root()) };
    assert_has(shake_hands(&server, client).await.unwrap_err(), "was revoked");
}

#[tokio::test]
async fn later_points_redirections_and_files_are_tried() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, root().crl(&[7]).sign()).unwrap();
    let (good, _) = serve("200 OK", root().crl(&[7]).sign()).await;
    let (moved, _) = serve(&format!("302 Found\r\nLocation: {good}"), Vec::new()).await;
    let (missing, _) = serve("404 Not Found", Vec::new()).await;
    let (server, local) = (server(FROM_POINTS), format!("file://{}", file.path().display()));
    for urls in [&["ldap:///CN=root", &missing, &moved][..], &[&local]] {
        assert_has(verdict(&server, &[&leaf(7, urls)]).await, "was revoked");
        assert_has(verdict(&server, &[&leaf(8, urls)]).await, "admitted");
    }
}

#[tokio::test]
async fn client_is_refused_without_a_usable_list() {
    let server = server(FROM_POINTS);
    assert_has(verdict(&server, &[&leaf(8, &[])]).await, "no URL of a list");
    let old = CrlDraft { years: (2020, Some(2021)), ..root().crl(&[]) };
    let forged = CrlDraft { signer: key("p256", 2), ..root().crl(&[]) };
    for (head, body, words) in [
        ("500 Oops", Vec::new(), "the answer is 500"),
        ("302 Found\r\nLocation: /again", Vec::new(), "redirects more than 4 times"),
        ("302 Found\r\nLocation: file://localhost/none", Vec::new(), "is not an http: URL"),
        ("200 OK", b"<html>".to_vec(), "is not a list of revoked certificates"),
        ("200 OK", vec![0; 17 << 20], "length limit exceeded"),
        ("200 OK", old.sign(), "is out of date since 2021-01-01"),
        ("200 OK", forged.sign(), "was not signed by CN=root"),
    ] {
        let (url, _) = serve(head, body).await;
        assert_has(verdict(&server, &[&leaf(8, &[&url])]).await, words);
    }
}

#[tokio::test]
async fn silent_distribution_point_holds_up_no_other_client() {
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let waiting = leaf(8, &[&format!("http://{}/", silent.local_addr().unwrap())]);
    let (url, _) = serve("200 OK", root().crl(&[]).sign()).await;
    let server = server(FROM_POINTS);
    let other = async {
        let _request = silent.accept().await.unwrap();
        assert_has(verdict(&server, &[&leaf(9, &[&url])]).await, "admitted");
        assert_eq!(server.pending_handshakes(), 1);
    };
    let chain = [&waiting];
    let (refusal, ()) = tokio::join!(verdict(&server, &chain), other);
    assert_has(refusal, "cannot be fetched");
}
