//! Records that Java would not read again are not written.

use std::assert_matches;

use super::*;

#[test]
fn no_record_is_longer_than_java_reads() {
    let mut w = World::with(Settings { longest_record: 20_000, ..Settings::default() });
    let mut c = w.client();
    for i in 0..300 {
        let path =
            format!("/ephemeral-with-a-name-as-long-as-names-sometimes-are-on-such-a-server-{i}");
        w.create(&mut c, &path, 1).unwrap();
    }
    // Each list of the identities is longer than what asked for it.
    for i in 0..50 {
        let auth = AuthPacket {
            auth_type: 0,
            scheme: "digest",
            auth: Some(format!("user{i}:password").as_bytes()),
        }
        .to_vec();
        let packet = frame(-4, OpCode::Auth.code(), &auth);
        w.send(c.conn, &[packet]);
        w.take(c.conn);
    }
    let create = |i: usize| {
        let body = CreateRequest {
            path: &format!("/a{i}"),
            data: None,
            acl: vec![Acl { perms: perms::ALL, id: Id { scheme: "auth", id: "" } }],
            flags: 0,
        };
        (OpCode::Create, body.to_vec())
    };
    let ops: Vec<_> = (0..150).map(create).collect();
    let r = w.call(&mut c, OpCode::Multi, &multi(&ops));
    assert_eq!(r.err, 0, "the codes are in the parts");
    assert_eq!(w.exists(&mut c, "/a0", false), Err(ErrorCode::NoNode));
    let close = c.frame(OpCode::CloseSession, &[]);
    w.send(c.conn, &[close]);
    assert!(w.log.iter().all(|record| record.len() <= 20_000));
    let mut c = w.client();
    assert_eq!(w.children(&mut c, "/", false).unwrap(), ["zookeeper"]);
    w.check_log();
}

/// Forty kilobytes of requests must not take a gigabyte.
#[test]
fn records_that_wait_for_the_disk_have_a_limit() {
    let mut w = World::new();
    let mut c = w.client();
    let user = format!("{}:password", "u".repeat(900_000));
    let proof = AuthPacket { auth_type: 0, scheme: "digest", auth: Some(user.as_bytes()) };
    w.send(c.conn, &[frame(-4, OpCode::Auth.code(), &proof.to_vec())]);
    w.take(c.conn);
    w.auto_sync = false;
    let before = w.log.len();
    let writes: Vec<_> = (0..400)
        .map(|n| {
            let create = CreateRequest {
                path: &format!("/n{n}"),
                data: None,
                acl: vec![Acl::new(1, Id::new("auth", ""))],
                flags: 0,
            };
            c.frame(OpCode::Create, &create.to_vec())
        })
        .collect();
    w.send(c.conn, &writes);
    let waiting = w.log.len() - before;
    assert!((280..320).contains(&waiting), "{waiting}");
    while w.log.len() - before < 400 {
        w.sync();
    }
    w.sync();
    assert_eq!(w.take(c.conn).len(), 400);
}

/// A client's write can grow in the log: by the client's identities, by text that is not UTF-8, or by a sequence number.
#[test]
fn a_write_that_grows_beyond_what_java_reads_is_refused() {
    let mut w = World::with(Settings { longest_record: 20_000, ..Settings::default() });
    let mut c = w.client();
    w.create(&mut c, "/there", 0).unwrap();
    let user = format!("{}:password", "u".repeat(9000));
    let proof = AuthPacket { auth_type: 0, scheme: "digest", auth: Some(user.as_bytes()) };
    let packet = frame(-4, OpCode::Auth.code(), &proof.to_vec());
    w.send(c.conn, &[packet]);
    w.take(c.conn);
    let before = w.server.database().tree().digest();
    let me = |perms| Acl::new(perms, Id::new("auth", ""));
    // A byte that is no text becomes three that are.
    let other = format!("u:{}", "~".repeat(9000));
    let other = [Acl::new(perms::ALL, Id::new("digest", &other))];
    for acl in [&[me(1), me(2), me(4)][..], &other] {
        let create = CreateRequest { path: "/new", data: None, acl: acl.to_vec(), flags: 0 };
        let set = SetAclRequest { path: "/there", acl: acl.to_vec(), version: -1 };
        for (op, mut body) in [(OpCode::Create, create.to_vec()), (OpCode::SetAcl, set.to_vec())] {
            for byte in body.iter_mut().filter(|byte| **byte == b'~') {
                *byte = 0xff;
            }
            assert_eq!(w.call(&mut c, op, &body).ok(), Err(ErrorCode::BadArguments));
        }
    }
    assert_eq!(w.server.database().tree().digest(), before);
    let sequential = |len| {
        let data = vec![0; len];
        let create =
            CreateRequest { path: "/there/n", data: Some(&data), acl: vec![Acl::OPEN], flags: 2 };
        create.to_vec()
    };
    let made = (19_700..20_000).take_while(|&len| {
        let made = w.call(&mut c, OpCode::Create, &sequential(len)).ok();
        assert_matches!(made, Ok(_) | Err(ErrorCode::BadArguments));
        made.is_ok()
    });
    assert!((100..250).contains(&made.count()));
    assert!(w.log.iter().all(|record| record.len() <= 20_000));
    assert!(w.log.iter().any(|record| record.len() > 19_900));
    let long = "d".repeat(19_990);
    let set = w.set(&mut c, "/there", long.as_bytes(), -1);
    assert_eq!(set, Err(ErrorCode::BadArguments));
    w.check_log();
}
