//! `kafka-backup.sh` with a share group: a cluster that does not know the group gets it as a share group.

use std::process::Command;

use harness::broker::{BrokerConfig, RawKafka, create_on};
use harness::proc::{binary, run, wait_until};
use harness::zk::ZkConfig;
use proto::kafka::messages::delete_groups::DeleteGroupsRequest;
use proto::records::{BatchBuilder, BatchOptions};

use super::text;

#[test]
fn restored_share_group_continues_at_its_start_offset() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, backup) = (dir.path(), dir.path().join("backup"));
    let zk = ZkConfig::new(&dir.join("zk"));
    let _zk = zk.start_ours();
    let lines = [
        "offsets.topic.replication.factor=1",
        "offsets.topic.num.partitions=1",
        "log.retention.ms=-1",
    ];
    let config = BrokerConfig::new(&dir.join("1"), 1, &zk.connect_string(), &lines);
    let mut broker = config.start();
    let tool = |name: &str, args: &str| {
        let mut command = Command::new(binary("kafka-tools"));
        command.args([name, "--bootstrap-server", &config.bootstrap()]);
        let backup = |arg| if arg == "BACKUP" { text(&backup) } else { arg };
        command.args(args.split(' ').map(backup));
        run(command, b"")
    };
    let mut client = RawKafka::connect(config.addr()).unwrap();
    client.call(4, &create_on("jobs", [vec![1]])).unwrap();
    client.await_leaders("jobs");
    let mut append = |value: &str| {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder.append(1, None, Some(value.as_bytes()), std::iter::empty());
        assert!((client.append("jobs", builder.build().unwrap()).error_code).is_none());
    };
    append("done");
    let reset = "--reset-offsets --group workers --topic jobs --to-latest --execute";
    tool("kafka-share-groups", reset).success();
    append("open");
    tool("kafka-backup", "--to BACKUP").success();

    let request =
        DeleteGroupsRequest { groups_names: vec!["workers".into()], ..Default::default() };
    wait_until("the group to be deleted", || {
        (client.call(2, &request).unwrap().results[0].error_code).is_none()
    });
    let restore = "--from BACKUP --restore jobs --as restored --execute";
    tool("kafka-backup", restore).success();
    let consume = "--group workers --topic restored --max-messages 1";
    let consumed = tool("kafka-console-share-consumer", consume).success();
    assert_eq!(consumed, "open\n");

    // The copy of `__consumer_offsets` has no record of this group, as after a compaction during the run.
    let reset = "--reset-offsets --group later --topic jobs --to-earliest --execute";
    tool("kafka-share-groups", reset).success();
    tool("kafka-backup", "--to BACKUP --topic jobs,restored").success();
    broker.stop();
    std::fs::remove_dir_all(config.log_dir()).unwrap();
    let restore = format!("--from BACKUP --restore-logs {} --execute", config.log_dir().display());
    tool("kafka-backup", &restore).success();

    let _broker = config.start();
    let consume = "--group later --topic jobs --max-messages 1";
    assert_eq!(tool("kafka-console-share-consumer", consume).success(), "done\n");
}
