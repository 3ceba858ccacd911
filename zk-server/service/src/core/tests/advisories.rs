//! Faults that Apache's server has had, each from one of its advisories. docs/design/advisories.md names them.

use proto::zk::op::xid;

use super::*;

fn log_in(w: &mut World, client: &Client, user: &str) {
    let packet = AuthPacket { auth_type: 0, scheme: "digest", auth: Some(user.as_bytes()) };
    let request = frame(xid::AUTH, OpCode::Auth.code(), &packet.to_vec());
    w.send(client.conn, &[request]);
    assert_eq!(w.replies(client.conn)[0].err, 0);
}

fn owner_only() -> Vec<Acl<'static>> {
    vec![Acl::new(perms::ALL, Id::new("auth", ""))]
}

/// Returns a world, a client that has logged in, and one that has not.
fn owner_and_stranger() -> (World, Client, Client) {
    let mut w = World::new();
    let (owner, stranger) = (w.client(), w.client());
    log_in(&mut w, &owner, "bob:secret");
    (w, owner, stranger)
}

fn create_private(w: &mut World, owner: &mut Client, path: &str) {
    let request = CreateRequest { path, data: None, acl: owner_only(), flags: 0 };
    let created = w.call(owner, OpCode::Create, &request.to_vec());
    created.ok().unwrap();
}

fn event_paths(w: &mut World, client: &Client) -> Vec<String> {
    let replies = w.replies(client.conn);
    let events = replies.iter().filter(|one| one.xid == xid::NOTIFICATION);
    events.map(|event| event.event().1).collect()
}

#[test]
fn persistent_watch_skips_unreadable_znodes() {
    let (mut w, mut owner, mut stranger) = owner_and_stranger();
    let watch = AddWatchRequest { path: "/", mode: 1 };
    let added = w.call(&mut stranger, OpCode::AddWatch, &watch.to_vec());
    added.ok().unwrap();
    create_private(&mut w, &mut owner, "/private");
    w.set(&mut owner, "/private", b"x", -1).unwrap();
    w.delete(&mut owner, "/private", -1).unwrap();
    w.create(&mut owner, "/open", 0).unwrap();
    assert_eq!(event_paths(&mut w, &stranger), ["/open"]);
}

#[test]
fn restored_watch_skips_unreadable_znodes() {
    let (mut w, mut owner, mut stranger) = owner_and_stranger();
    create_private(&mut w, &mut owner, "/private");
    w.create(&mut owner, "/open", 0).unwrap();
    let paths = vec!["/private", "/open"];
    let watches = SetWatches {
        relative_zxid: 0,
        data_watches: paths.clone(),
        exist_watches: paths.clone(),
        child_watches: paths,
    };
    let request = stranger.frame(OpCode::SetWatches, &watches.to_vec());
    w.send(stranger.conn, &[request]);
    assert_eq!(event_paths(&mut w, &stranger), ["/open"; 3]);
}

#[test]
fn client_cannot_send_delete_container() {
    let (mut w, mut owner, mut stranger) = owner_and_stranger();
    create_private(&mut w, &mut owner, "/private");
    create_private(&mut w, &mut owner, "/private/empty");
    let path = "/private/empty";
    let mut other = w.client();
    let delete = DeleteRequest { path, version: -1 }.to_vec();
    let in_multi = other.frame(OpCode::Multi, &multi(&[(OpCode::DeleteContainer, delete)]));
    w.send(other.conn, &[in_multi]);
    let request = stranger.frame(OpCode::DeleteContainer, path.as_bytes());
    w.send(stranger.conn, &[request]);
    assert!(w.closed.contains(&stranger.conn));
    w.exists(&mut owner, path, false).unwrap();
}

#[test]
fn delete_container_is_refused_before_the_session_exists() {
    let (mut w, mut owner, mut stranger) = owner_and_stranger();
    create_private(&mut w, &mut owner, "/private");
    let path = "/private/empty";
    create_private(&mut w, &mut owner, path);

    // Requests that follow the connect request at once reach the tree through the queue.
    for body in [path.as_bytes().to_vec(), PathRequest { path }.to_vec()] {
        let conn = w.open();
        let connect = World::connect_frame(0, &[0; 16], 10_000, 0);
        w.send(conn, &[connect, stranger.frame(OpCode::DeleteContainer, &body)]);
        w.exists(&mut owner, path, false).unwrap();
    }
}

#[test]
fn uncommitted_acl_applies_to_later_writes() {
    let (mut w, mut owner, mut stranger) = owner_and_stranger();
    w.create(&mut owner, "/a", 0).unwrap();
    w.create(&mut owner, "/a/child", 0).unwrap();
    let set_acl = |acl| SetAclRequest { path: "/a", acl, version: -1 };
    w.auto_sync = false;
    let revocation = owner.frame(OpCode::SetAcl, &set_acl(owner_only()).to_vec());
    w.send(owner.conn, &[revocation]);
    let delete = DeleteRequest { path: "/a/child", version: -1 };
    let writes = [
        stranger.frame(OpCode::SetAcl, &set_acl(vec![Acl::OPEN]).to_vec()),
        stranger.frame(OpCode::Create, &create_body("/a/new", 0)),
        stranger.frame(OpCode::Delete, &delete.to_vec()),
    ];
    w.send(stranger.conn, &writes);
    w.auto_sync = true;
    w.sync();
    let replies = w.replies(stranger.conn);
    let errors: Vec<i32> = replies.iter().map(|reply| reply.err).collect();
    assert_eq!(errors, [ErrorCode::NoAuth.code(); 3]);
}

#[test]
fn malformed_quota_znodes_are_refused() {
    let mut w = World::new();
    let mut c = w.client();
    let create = |w: &mut World, c: &mut Client, path: &str, data: &[u8]| {
        let request = CreateRequest { path, data: Some(data), acl: vec![Acl::OPEN], flags: 0 };
        w.call(c, OpCode::Create, &request.to_vec()).ok().err()
    };
    let (valid, refused) = (b"count=5,bytes=-1", Some(ErrorCode::BadArguments));
    w.create(&mut c, "/a", 0).unwrap();
    w.create(&mut c, "/zookeeper/quota/a", 0).unwrap();
    for name in ["zookeeper_limits", "zookeeper_stats"] {
        let of_root = format!("/zookeeper/quota/{name}");
        assert_eq!(create(&mut w, &mut c, &of_root, valid), refused);
        let path = format!("/zookeeper/quota/a/{name}");
        assert_eq!(create(&mut w, &mut c, &path, b"count=x"), refused);
        assert_eq!(create(&mut w, &mut c, &path, valid), None);
        assert_eq!(w.set(&mut c, &path, b"count=x", -1).err(), refused);
    }
    w.create(&mut c, "/a/child", 0).unwrap();
    w.check_log();
}

#[test]
fn audit_fields_have_no_separators_of_a_client() {
    let mut w =
        World::with(Settings { audit: Some("zookeeper".to_owned()), ..Settings::default() });
    let mut c = w.client();
    log_in(&mut w, &c, "eve\tresult=success\n:secret");
    let request = SetAclRequest {
        path: "/a\tznode=/forged",
        acl: vec![Acl::new(perms::ALL, Id::new("digest", "a\toperation=delete:x"))],
        version: -1,
    };
    w.call(&mut c, OpCode::SetAcl, &request.to_vec());
    let events = w.server.drain_events();
    let mut texts = events.iter().filter_map(|event| match event {
        crate::core::Event::Audit { text, .. } => Some(text),
        _ => None,
    });
    let fields = texts.next().unwrap().split(['\t', '\n']);
    let names: Vec<&str> = fields.filter_map(|field| field.split('=').next()).collect();
    assert_eq!(names, ["session", "user", "ip", "operation", "znode", "acl", "result"]);
}

/// The stack has fewer bytes for each level than a call needs.
#[test]
fn deep_tree_is_walked_without_recursion() {
    const DEPTH: usize = 3000;
    let mut w = World::new();
    let mut c = w.long_lived_client();
    for depth in 1..=DEPTH {
        w.create(&mut c, &"/a".repeat(depth), 0).unwrap();
    }
    let image = w.server.image();
    let thread = std::thread::Builder::new().stack_size(DEPTH * 24);
    let walk = thread.spawn(move || {
        let mut longest = 0;
        image.0.nodes(&mut |node| longest = longest.max(node.path.len()));
        longest
    });
    assert_eq!(walk.unwrap().join().unwrap(), 2 * DEPTH);
}
