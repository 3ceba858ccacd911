//! Bounds on the allocations and system calls of a read and of a write.
#![allow(clippy::unwrap_used, reason = "a test")]

use harness::proc::{Budget, CostMeter};
use harness::zk::oracle::Request;
use harness::zk::{ZkClient, ZkConfig};
use proto::zk::OpCode;
use proto::zk::request::PathWatchRequest;

const PATH: &str = "/counted";

#[test]
fn get_and_set_stay_within_their_budgets() {
    let dir = tempfile::tempdir().unwrap();
    let meter = CostMeter::new(dir.path());
    let server = ZkConfig::new(&dir.path().join("zk")).start_ours_with(&meter.variables());
    let pids = [server.process.pid()];
    let mut client = ZkClient::connect(server.addr(), 30_000).unwrap();
    assert_eq!(client.create(PATH, 0).unwrap(), 0);

    let set = Request::set(PATH, Some(&[7; 100]), -1);
    let budget = Budget { allocations: 3.5, system_calls: 9.5 };
    meter.check("set", &pids, budget, || {
        assert_eq!(client.call(OpCode::SetData, &set.body).unwrap().0, 0);
    });

    let get = PathWatchRequest { path: PATH, watch: false };
    let budget = Budget { allocations: 2.5, system_calls: 3.5 };
    meter.check("get", &pids, budget, || {
        assert!(client.must(OpCode::GetData, &get).len() > 100);
    });
}
