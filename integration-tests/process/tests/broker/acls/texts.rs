//! Texts of refusals begin with Apache's, which scripts match.

use harness::broker::{BrokerConfig, RawKafka};
use harness::zk::ZkConfig;
use proto::kafka::messages::describe_acls::DescribeAclsRequest;
use proto::kafka::messages::describe_client_quotas::DescribeClientQuotasRequest;
use proto::kafka::messages::find_coordinator::FindCoordinatorRequest;

use super::requests::CLIENT;
use super::{WITH_ACLS, allow_this_machine};

#[test]
fn refusals_begin_with_apaches_text() {
    let dir = tempfile::tempdir().unwrap();
    let zookeeper = ZkConfig::new(&dir.path().join("zk")).start_ours();
    let connect = zookeeper.connect_string();
    allow_this_machine(&connect);
    let config = BrokerConfig::new(&dir.path().join("b"), 0, &connect, &[WITH_ACLS]);
    let _broker = config.start();
    let mut client = RawKafka::connect_from(CLIENT, config.addr()).unwrap();

    let answer = client.call(1, &DescribeClientQuotasRequest::default()).unwrap();
    assert_eq!(
        answer.error_message.unwrap().as_str(),
        "Cluster authorization failed. User:ANONYMOUS has no permission for DescribeConfigs on the cluster."
    );
    let answer = client.call(3, &DescribeAclsRequest::default()).unwrap();
    let text = answer.error_message.unwrap();
    let expected = "Request DescribeAcls is not authorized. Cluster authorization failed. User:";
    assert!(text.starts_with(expected), "{text}");
    for (key_type, expected) in
        [(0, "Group authorization failed."), (1, "Transactional Id authorization failed.")]
    {
        let request = FindCoordinatorRequest { key: "k".into(), key_type, ..Default::default() };
        let answer = client.call(3, &request).unwrap();
        assert_eq!(answer.error_message.unwrap().as_str(), expected);
    }
}
