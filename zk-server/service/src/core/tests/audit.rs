//! Lines of the audit log.

use crate::core::Event;

use super::*;

fn lines(w: &mut World, session: i64) -> Vec<String> {
    let session = format!("session=0x{session:x}\t");
    let events = w.server.drain_events().into_iter();
    let lines = events.filter_map(|event| match event {
        Event::Audit { text, failed } => {
            assert_eq!(failed, text.ends_with("result=failure"));
            Some(text.strip_prefix(&session).unwrap().replace('\t', " "))
        }
        _ => None,
    });
    lines.collect()
}

#[test]
fn each_change_is_a_line_of_the_audit_log() {
    let mut w = World::with(Settings { audit: Some("zk".to_owned()), ..Settings::default() });
    let mut c = w.client();
    let mine = "user=127.0.0.1 ip=127.0.0.1 operation=";
    w.create(&mut c, "/s-", 2).unwrap();
    w.create(&mut c, "/e", 1).unwrap();
    w.create(&mut c, "/e", 0).unwrap_err();
    w.create(&mut c, "/a\nb", 0).unwrap_err();
    w.set(&mut c, "/e", b"x", -1).unwrap();
    w.get(&mut c, "/e", false).unwrap();
    let acl = vec![Acl::READ, Acl::new(perms::ALL, Id::new("ip", "10.0.0.1"))];
    let set_acl = SetAclRequest { path: "/e", acl, version: -1 };
    let set = w.call(&mut c, OpCode::SetAcl, &set_acl.to_vec());
    set.ok().unwrap();
    assert_eq!(
        lines(&mut w, c.session),
        [
            "create znode=/s-0000000000 znode_type=persistent_sequential result=success",
            "create znode=/e znode_type=ephemeral result=success",
            "create znode=/e znode_type=persistent result=failure",
            r"create znode=/a\u{a}b znode_type=persistent result=failure",
            "setData znode=/e result=success",
            "setAcl znode=/e acl=world:anyone:rip:10.0.0.1:cdrwa result=success",
        ]
        .map(|line| format!("{mine}{line}"))
    );
    let delete = |path| DeleteRequest { path, version: -1 }.to_vec();
    let both = [(OpCode::Create, create_body("/m", 0)), (OpCode::Delete, delete("/m"))];
    let done = w.call(&mut c, OpCode::Multi, &multi(&both));
    done.ok().unwrap();
    let none = [both[0].clone(), (OpCode::Delete, delete("/no"))];
    w.call(&mut c, OpCode::Multi, &multi(&none));
    w.call(&mut c, OpCode::CloseSession, &[]);
    let mut expected = [
        "create znode=/m znode_type=persistent result=success",
        "delete znode=/m result=success",
        "multiOperation result=failure",
    ]
    .map(|line| format!("{mine}{line}"))
    .to_vec();
    expected.push(
        "user=zk operation=ephemeralZNodeDeletionOnSessionCloseOrExpire znode=/e result=success"
            .to_owned(),
    );
    assert_eq!(lines(&mut w, c.session), expected);
}
