//! Requests of every kind, which move the metrics of a member.

use harness::zk::ZkClient;
use proto::jute::Jute;
use proto::zk::OpCode;
use proto::zk::acl::Acl;
use proto::zk::request::{
    CreateRequest, DeleteRequest, PathRequest, PathWatchRequest, SetDataRequest,
};

pub(super) fn create(client: &mut ZkClient, path: &str, flags: i32) {
    let request =
        CreateRequest { path, data: Some(b"data of a znode"), acl: vec![Acl::OPEN], flags };
    client.must(OpCode::Create, &request);
}

pub(super) fn requests(client: &mut ZkClient, role: &str) {
    let top = format!("/{role}");
    create(client, &top, 0);
    for i in 0..30 {
        create(client, &format!("{top}/{i}"), 0);
    }
    create(client, &format!("{top}-ephemeral"), 1);
    let watch = true;
    let watched = format!("{top}/0");
    client.must(OpCode::GetData, &PathWatchRequest { path: &watched, watch });
    client.must(OpCode::GetChildren2, &PathWatchRequest { path: &top, watch });
    let later = format!("{top}/later");
    let _ = client.call(OpCode::Exists, &PathWatchRequest { path: &later, watch }.to_vec());
    create(client, &later, 0);
    for _ in 0..20 {
        let set = SetDataRequest { path: &watched, data: Some(b"other data"), version: -1 };
        client.must(OpCode::SetData, &set);
        client.must(OpCode::GetData, &PathWatchRequest { path: &watched, watch: false });
    }
    // Many in flight, reads behind writes.
    for i in 0..40 {
        let path = format!("{top}/many{i}");
        let request = CreateRequest { path: &path, data: None, acl: vec![Acl::OPEN], flags: 0 };
        client.send(OpCode::Create, &request.to_vec());
        client.send(OpCode::Exists, &PathWatchRequest { path: &path, watch: false }.to_vec());
    }
    for _ in 0..80 {
        assert_eq!(client.receive().unwrap().0, 0);
    }
    client.must(OpCode::Sync, &PathRequest { path: "/" });
    let gone = DeleteRequest { path: &later, version: -1 };
    client.must(OpCode::Delete, &gone);
    let (error, _) = client.call(OpCode::Delete, &gone.to_vec()).unwrap();
    assert_ne!(error, 0);
    client.must(OpCode::GetData, &PathWatchRequest { path: &watched, watch });
}
