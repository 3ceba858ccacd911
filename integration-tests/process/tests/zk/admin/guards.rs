//! Refusals that Apache's AdminServer does not have: requests of other sites, invented users where logins are required, and
//! users without rights on some znode.

use std::io::{Read, Write};
use std::net::TcpStream;

use harness::proc::exchange;
use proto::zk::OpCode;
use proto::zk::acl::{Acl, Id, perms};
use proto::zk::request::CreateRequest;
use zk_service::auth::digest;

use super::{ADMIN, RESTORE, SHED, SNAPSHOT, Side, root_acl};

/// The statuses of `snapshot`, `restore` and `shed_connections` for an admitted request without a body.
const ADMITTED: [u16; 3] = [200, 500, 400];

fn statuses(side: &Side, host: &str, login: &str) -> [u16; 3] {
    [("GET", SNAPSHOT), ("POST", RESTORE), ("POST", SHED)].map(|(method, path)| {
        let request = format!(
            "{method} {path} HTTP/1.0\r\nHost: {host}\r\nAuthorization: {login}\r\nContent-Length: 0\r\n\r\n"
        );
        let answer = exchange(side.admin.addr(), request.as_bytes());
        String::from_utf8_lossy(&answer).split(' ').nth(1).unwrap().parse::<u16>().unwrap()
    })
}

/// Whether the three commands admit a request. They must agree.
fn is_admitted(side: &Side, host: &str, login: &str) -> bool {
    let statuses = statuses(side, host, login);
    assert!([ADMITTED, [403; 3]].contains(&statuses), "{host} {login}: {statuses:?}");
    statuses[0] == 200
}

/// Starts a server whose root is open, and also names a user and the address of this test.
fn start_with_named_user(lines: &[&str]) -> Side {
    let side = Side::ours(lines);
    let hash = digest::generate(Default::default(), "admin:secret");
    let ids = [Id::ANYONE, Id::new("digest", &hash), Id::new("ip", "127.0.0.1")];
    root_acl(&mut side.client(), ids.map(|id| Acl::new(perms::ALL, id)).to_vec());
    side
}

#[test]
fn name_of_another_site_needs_a_password() {
    let side = start_with_named_user(&["admin.status=all"]);
    for host in
        ["localhost:8080", "[::1]:8080", "192.0.2.1", "pi-node13", "zk.lab.svc.cluster.local"]
    {
        assert!(is_admitted(&side, host, "digest any:word"), "{host}");
    }
    for host in ["site.example:8080", "localhost.site.example", "a!b.site.example"] {
        let admitted = ["digest any:word", "ip", "digest admin:secret"]
            .map(|login| is_admitted(&side, host, login));
        assert_eq!(admitted, [false, false, true], "{host}");
    }
}

#[test]
fn invented_user_is_refused_where_logins_are_required() {
    let mut side = start_with_named_user(&[]);
    let hash = digest::generate(Default::default(), "super:secret");
    for line in ["skipACL=no", "skipACL=yes"] {
        side.server = None;
        side.config = (side.config.line(line))
            .line("enforce.auth.enabled=true\nenforce.auth.schemes=digest")
            .line(&format!("DigestAuthenticationProvider.superDigest={hash}"));
        side.server = Some(side.config.start_ours());
        let logins = ["digest admin:wrong", "ip", "digest admin:secret", "digest super:secret"];
        assert_eq!(
            logins.map(|login| is_admitted(&side, "localhost", login)),
            [false, false, true, true],
            "{line}"
        );
    }
}

#[test]
fn invented_user_needs_localhost_and_no_proxy() {
    let side = start_with_named_user(&[]);
    for host in ["pi-node13", "other.local", "192.0.2.1", "localhost\r\nX-Forwarded-For: 192.0.2.9"]
    {
        let logins = ["digest any:word", "digest admin:secret"];
        assert_eq!(logins.map(|login| is_admitted(&side, host, login)), [false, true], "{host}");
    }
}

fn super_line() -> String {
    let hash = digest::generate(Default::default(), "super:secret");
    format!("DigestAuthenticationProvider.superDigest={hash}")
}

fn create_with_acl(side: &Side, path: &str, entry: Acl<'_>) {
    let request = CreateRequest { path, data: None, acl: vec![entry], flags: 0 };
    side.client().must(OpCode::Create, &request);
}

#[test]
fn snapshot_and_restore_respect_the_acl_of_each_znode() {
    let hash = digest::generate(Default::default(), "owner:secret");
    let of_owner = Acl::new(perms::ALL, Id::new("digest", &hash));
    // The first list is also that of /zookeeper/config.
    for (entry, of_others) in [(Acl::READ, 200), (of_owner, 403)] {
        let mut side = start_with_named_user(&["admin.status=all", &super_line()]);
        assert!(is_admitted(&side, "pi-node13", "digest any:word"));
        create_with_acl(&side, "/zookeeper/own", Acl::READ);
        assert!(is_admitted(&side, "localhost", "digest any:word"));
        create_with_acl(&side, "/own", entry);

        // The second round has the tree of a snapshot.
        for _ in 0..2 {
            assert!(!is_admitted(&side, "pi-node13", "digest any:word"));
            for login in ["digest any:word", "digest admin:secret", "ip"] {
                assert_eq!(statuses(&side, "localhost", login), [of_others, 403, 400], "{login}");
            }
            assert_eq!(statuses(&side, "localhost", "digest owner:secret"), [200, 403, 400]);
            assert!(is_admitted(&side, "pi-node13", "digest super:secret"));
            side.server = None;
            side.server = Some(side.config.start_ours());
        }
    }
}

#[test]
fn znode_that_is_protected_during_the_upload_stops_a_restore() {
    let side = Side::ours(&[]);
    let snapshot = side.snapshot(SNAPSHOT, &[ADMIN]).body;
    let mut upload = TcpStream::connect(side.admin.addr()).unwrap();
    let head = format!(
        "POST {RESTORE} HTTP/1.1\r\nHost: localhost\r\nAuthorization: digest any:word\r\nConnection: close\r\n\
         Expect: 100-continue\r\nContent-Length: {}\r\n\r\n",
        snapshot.len()
    );
    upload.write_all(head.as_bytes()).unwrap();

    // The server asks for the body after its first check.
    let mut interim = *b"HTTP/1.1 100 Continue\r\n\r\n";
    upload.read_exact(&mut interim).unwrap();
    assert!(interim.starts_with(b"HTTP/1.1 100"));
    create_with_acl(&side, "/own", Acl::READ);

    upload.write_all(&snapshot).unwrap();
    let mut answer = String::new();
    upload.read_to_string(&mut answer).unwrap();
    assert!(answer.starts_with("HTTP/1.1 403"), "{answer}");
    assert!(side.client().synced("/own").unwrap().is_some());
}

#[test]
fn snapshot_and_restore_need_an_identity_with_protected_roots() {
    let side = Side::ours(&["kafka.protectedRoots=/kafka", "skipACL=yes", &super_line()]);
    for login in ["digest any:word", "ip"] {
        assert_eq!(statuses(&side, "localhost", login), [403; 3], "{login}");
    }
    assert!(is_admitted(&side, "localhost", "digest super:secret"));
}
