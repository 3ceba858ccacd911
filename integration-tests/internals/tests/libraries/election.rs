//! The election of the controller, with a real ZooKeeper.
#![allow(clippy::disallowed_methods, reason = "a test")]

use std::assert_matches;
use std::time::Duration;

use broker::membership::controller_watch::DeadController;
use broker::membership::election::{ElectionResult, try_become_controller};
use broker_common::ids::{BrokerEpoch, BrokerId, ControllerEpoch};
use harness::zk::ZkConfig;
use proto_client::zk_client::{ClientConfig, CreateMode, Op, OwnedAcl, ZkClient};

/// The longest session that the server gives.
const SESSION: Duration = Duration::from_secs(40);

/// Two brokers see the same dead controller. The slower one must not delete the znode of the quicker one.
#[tokio::test]
async fn second_successor_leaves_the_new_controller_in_place() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(dir.path()).start_ours();
    let connect = async || {
        let config = ClientConfig::new(&zookeeper.connect_string(), SESSION);
        let (client, events) = ZkClient::connect(config).unwrap();
        client.wait_connected(SESSION).await.unwrap();
        (client, events)
    };
    let ((former, _events), (slower, _more_events)) = (connect().await, connect().await);
    let elected = try_become_controller(&former, BrokerId(1), 0, None).await.unwrap();
    assert_matches!(elected, ElectionResult::Here { epoch: ControllerEpoch(1), .. });
    let dead = DeadController {
        session: former.session().id,
        id: BrokerId(1),
        broker_epoch: BrokerEpoch(0),
    };
    let takeover = [
        Op::Delete { path: "/controller".into(), version: 0 },
        Op::Create {
            path: "/controller".into(),
            data: None,
            acl: vec![OwnedAcl::OPEN],
            mode: CreateMode::Persistent,
            ttl: -1,
        },
        Op::SetData { path: "/controller_epoch".into(), data: Some("2".into()), version: 1 },
    ];
    // One session orders the takeover right behind the first request of the election.
    let (election, taken) = tokio::join!(
        biased;
        try_become_controller(&slower, BrokerId(3), 0, Some(dead)),
        slower.multi(&takeover)
    );
    taken.unwrap();
    assert_eq!(election.unwrap(), ElectionResult::Elsewhere);
}
