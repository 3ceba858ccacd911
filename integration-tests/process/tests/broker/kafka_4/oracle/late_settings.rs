//! A share consumer that arrives before the notification of its group's configuration.

use harness::broker::BrokerConfig;
use harness::zk::{ZkClient, ZkConfig};
use proto::zk::OpCode;
use proto::zk::request::SetDataRequest;

use super::delivery::Session;
use super::{Side, configs, shares};

#[test]
fn start_offset_follows_a_change_whose_notification_is_late() {
    let dir = tempfile::tempdir().unwrap();
    let zk_config = ZkConfig::new(&dir.path().join("zk"));
    let zookeeper = zk_config.start_ours();
    let config = BrokerConfig::new(&dir.path().join("b"), 0, &zookeeper.connect_string(), &[]);
    let _broker = config.start();
    let mut side = Side::new(config.addr());
    let topic_id = side.create("t", 1);
    side.append("t", 3);
    configs::set(&mut side, "g", "share.auto.offset.reset", "latest");
    let change = SetDataRequest {
        path: "/config/groups/g",
        data: Some(br#"{"version":1,"config":{"share.auto.offset.reset":"earliest"}}"#),
        version: -1,
    };
    let mut zk = ZkClient::connect(zk_config.addr(), 30_000).unwrap();
    zk.must(OpCode::SetData, &change);
    shares::settle(&mut side, &shares::join("g", "a", "t"), 1);
    Session::new("g", 1, topic_id).acquire(&mut side, "the first records", |_| {});
    assert_eq!(side.notes[0].1, "(30000, NONE(0) 0..=2 #1)");
}
