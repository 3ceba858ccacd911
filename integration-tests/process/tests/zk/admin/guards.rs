//! Refusals that Apache's AdminServer does not have: requests of other sites, and invented users where logins are required.

use harness::proc::exchange;
use proto::zk::OpCode;
use proto::zk::acl::{Acl, Id, perms};
use proto::zk::request::CreateRequest;
use zk_service::auth::digest;

use super::{RESTORE, SHED, SNAPSHOT, Side, root_acl};

/// Whether the three commands admit a request. They must agree.
fn is_admitted(side: &Side, host: &str, login: &str) -> bool {
    let statuses = [("GET", SNAPSHOT), ("POST", RESTORE), ("POST", SHED)].map(|(method, path)| {
        let request = format!(
            "{method} {path} HTTP/1.0\r\nHost: {host}\r\nAuthorization: {login}\r\nContent-Length: 0\r\n\r\n"
        );
        let answer = exchange(side.admin.addr(), request.as_bytes());
        String::from_utf8_lossy(&answer).split(' ').nth(1).unwrap().parse::<u16>().unwrap()
    });
    assert!([[200, 500, 400], [403; 3]].contains(&statuses), "{host} {login}: {statuses:?}");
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

#[test]
fn invented_user_must_be_local_where_a_znode_has_an_acl() {
    // The first list is also that of /zookeeper/config.
    for entry in [Acl::READ, Acl::new(perms::ALL, Id::new("digest", "owner:hash"))] {
        let mut side = start_with_named_user(&["admin.status=all"]);
        // The second round has the tree of a snapshot.
        for _ in 0..2 {
            assert!(is_admitted(&side, "pi-node13", "digest any:word"));
            side.server = None;
            side.server = Some(side.config.start_ours());
        }
        let request = CreateRequest { path: "/own", data: None, acl: vec![entry], flags: 0 };
        side.client().must(OpCode::Create, &request);
        let logins = ["digest any:word", "digest admin:secret"];
        assert_eq!(logins.map(|login| is_admitted(&side, "pi-node13", login)), [false, true]);
        assert!(is_admitted(&side, "localhost", "digest any:word"));
    }
}
