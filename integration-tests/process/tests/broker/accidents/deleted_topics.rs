//! `deleted.topic.retention.ms`: `kafka-recover` brings a deleted topic back, and its copies go when they have to.

use broker_common::extensions::Extension;
use broker_common::recover_orders::{self, Order, PartitionName, Receipt};
use proto::kafka::messages::alter_replica_log_dirs::AlterReplicaLogDirsRequest;

use super::*;

const KEEP: [&str; 5] = [
    "deleted.topic.retention.ms=86400000",
    "log.segment.delete.delay.ms=0",
    "offsets.topic.num.partitions=1",
    "offsets.topic.replication.factor=1",
    TOPIC_IDS,
];
const RESTORE: &str = "--topic orders --restore --execute";

impl Machines {
    fn keeping(ids: &[i32], lines: &[&str]) -> Self {
        let mut this = Self::new();
        ids.iter().for_each(|id| this.start(*id, &[&KEEP, lines].concat()));
        this.create_topic(ids);
        this
    }

    fn delete_topic(&self) {
        self.tool("kafka-topics --delete --topic orders").success();
        self.await_deletion();
    }

    fn await_deletion(&self) {
        wait_until("the deletion to end", || {
            let list = self.recover("");
            list.contains("which was deleted at") && !list.contains("its deletion has not ended")
        });
    }

    /// Returns the ids of the deleted topics, the oldest first.
    fn deleted_ids(&self) -> Vec<String> {
        let list = self.recover("");
        let rests = list.split("--remove-copies --topic orders --topic-id ").skip(1);
        rests.map(|rest| rest.split(',').next().unwrap().to_owned()).collect()
    }

    fn assert_refused(&self, arguments: &str, reason: &str) {
        let ended = self.tool(&format!("kafka-recover {arguments}"));
        let output = ended.stdout + &ended.stderr;
        assert!(!ended.status.success() && output.contains(reason), "{output}");
    }

    fn commit(&self, offset: i64) {
        let options = format!(
            "--group billing --topic orders --reset-offsets --to-offset {offset} --execute"
        );
        self.tool(&format!("kafka-consumer-groups {options}")).success();
    }

    fn committed(&self) -> String {
        let table = self.tool("kafka-consumer-groups --group billing --describe").success();
        let row = table.lines().find(|line| line.starts_with("billing")).unwrap();
        row.split_whitespace().nth(3).unwrap().to_owned()
    }

    /// Returns the error of an order.
    fn order(&self, broker: i32, order: &Order) -> Option<String> {
        let unknown_tags = recover_orders::to_tags(Extension::RecoveryOrders, &[order]);
        let request = AlterReplicaLogDirsRequest { unknown_tags, ..Default::default() };
        let tags = self.client(broker).call(2, &request).unwrap().unknown_tags;
        recover_orders::from_tags::<Receipt>(Extension::RecoveryOrders, &tags).unwrap().error
    }

    fn await_removal(&self, id: i32) {
        wait_until("the records to be removed", || !is_kept_below(&self.disk(id), "order-0009"));
    }
}

#[test]
fn deleted_topic_returns_with_its_start_its_settings_and_its_groups() {
    for version in [TOPIC_IDS, "inter.broker.protocol.version=2.7"] {
        // The coordinator has no replica.
        let lines = [&KEEP[..], &[version]].concat();
        let mut machines = Machines::new();
        machines.start(1, &lines);
        machines.client(1).await_leaders("__consumer_offsets");
        machines.start(2, &lines);
        machines.create_topic(&[2]);
        machines.commit(7);

        let file = machines.aside();
        fs::write(
            &file,
            r#"{"version":1,"partitions":[{"topic":"orders","partition":0,"offset":3}]}"#,
        )
        .unwrap();
        machines
            .tool(&format!("kafka-delete-records --offset-json-file {}", file.display()))
            .success();
        machines
            .tool("kafka-configs --topic orders --alter --add-config cleanup.policy=compact")
            .success();
        let records = machines.client(2).read_to_end(TOPIC, 3);
        machines.delete_topic();
        machines.stop(&[2, 1]);
        [1, 2].into_iter().for_each(|id| machines.start(id, &lines));

        machines.await_listed("the offsets of 1 group");
        assert!(machines.recover("--topic orders --restore").contains("offsets 3 to 9"));
        assert_eq!(machines.state(), None);
        machines.recover(RESTORE);
        machines.await_isr(&[2]);
        assert_eq!(machines.client(2).read_to_end(TOPIC, 3), records);
        assert_eq!(
            machines.tool("kafka-get-offsets --topic orders --time earliest").success(),
            "orders:0:3\n"
        );
        assert!(
            machines
                .tool("kafka-topics --topic orders --describe")
                .success()
                .contains("cleanup.policy=compact")
        );
        assert_eq!(machines.committed(), "7");
        assert_eq!(machines.recover(""), "No partition waits.\n");
    }
}

#[test]
fn deleted_topic_returns_only_from_a_replica_that_was_in_sync() {
    let mut machines = Machines::keeping(&[1, 2, 3], &[]);
    for (stopped, isr) in [(1, &[2, 3][..]), (2, &[3])] {
        machines.stop(&[stopped]);
        machines.await_isr(isr);
        machines.write(5);
    }
    machines.tool("kafka-topics --delete --topic orders").success();
    machines.await_listed("its deletion has not ended");
    [1, 2].into_iter().for_each(|id| machines.start(id, &KEEP));
    machines.await_deletion();

    machines.stop(&[3]);
    machines.await_listed("add --partial");
    machines.assert_refused(RESTORE, "add --partial");
    assert!(
        machines
            .recover("--topic orders --restore --partial")
            .contains("offsets 0 to 14. This gives up")
    );

    machines.start(3, &KEEP);
    machines.stop(&[2]);
    machines.await_listed("it returns with");
    machines.recover(RESTORE);
    machines.start(2, &KEEP);
    machines.write(1);
    machines.assert_records(&[1, 2, 3], 21);
}

#[test]
fn name_of_a_deleted_topic_is_free_and_each_deletion_is_kept() {
    let mut machines = Machines::keeping(&[1], &[]);
    machines.delete_topic();
    machines.create_topic(&[1]);
    assert_eq!(machines.client(1).read_to_end(TOPIC, 0)[0], (0, "order-0010".to_owned()));
    machines.assert_refused(RESTORE, "another topic has its name");

    machines.delete_topic();
    machines.assert_refused(RESTORE, "deleted several times");
    machines.recover(&format!("{RESTORE} --topic-id {}", machines.deleted_ids()[0]));
    assert!(is_kept_below(&machines.disk(1), "order-0019"));
    machines.recover("--all-topics --remove-copies --execute");
    wait_until("the journal to end", || !is_kept_below(&machines.disk(1), "order-0019"));
    machines.assert_records(&[1], 10);

    machines.delete_topic();
    machines.recover(RESTORE);
    machines.assert_records(&[1], 10);
}

#[test]
fn interrupted_return_keeps_its_copies_and_is_finished() {
    let unclean = ["unclean.leader.election.enable=true"];
    let mut machines = Machines::keeping(&[1, 2], &unclean);
    machines.delete_topic();
    let id = machines.deleted_ids().remove(0);
    let reopen =
        Order::ReopenLog { name: PartitionName { topic: TOPIC.into(), index: 0 }, id: id.clone() };
    assert_eq!(machines.order(1, &Order::Recreate { topic: TOPIC.into(), id }), None);
    assert_eq!(machines.order(1, &reopen), None);
    assert!(machines.order(1, &reopen).is_some());

    machines.cut_power();
    [1, 2].into_iter().for_each(|id| machines.start(id, &[&KEEP[..], &unclean].concat()));
    machines.await_listed("broker 2 has no records");
    machines.assert_refused("--topic orders --remove-copies --execute", "a restore has not ended");
    machines.recover(RESTORE);
    machines.write(1);
    machines.assert_records(&[1, 2], 11);
}

#[test]
fn copy_of_a_deleted_topic_gives_way_to_each_limit() {
    for line in [
        "deleted.topic.retention.ms=0",
        "deleted.topic.retention.ms=300",
        "log.set.aside.bytes=100",
        "log.dir.min.free.bytes=1000000000000000",
    ] {
        let mut machines = Machines::keeping(&[1], &[]);
        machines.delete_topic();
        machines.stop(&[1]);
        assert!(is_kept_below(&machines.disk(1), "order-0009"));

        machines.start(1, &[&KEEP[..], &[line]].concat());
        machines.await_removal(1);
    }
}

#[test]
fn copy_does_not_age_while_its_deletion_waits_for_a_broker() {
    let short = ["deleted.topic.retention.ms=4000"];
    let mut machines = Machines::keeping(&[1, 2], &short);
    machines.stop(&[2]);
    machines.await_isr(&[1]);
    machines.tool("kafka-topics --delete --topic orders").success();
    machines.await_listed("its deletion has not ended");

    // The copy of a later deletion, which needs only broker 1, shows that the time has passed.
    machines.tool("kafka-topics --create --topic later --replica-assignment 1").success();
    machines.client(1).await_leaders("later");
    machines.tool("kafka-topics --delete --topic later").success();
    machines.await_line(1, "Removed the copy of the deleted topic later ");
    wait_until("the later copy to expire", || !machines.recover("").contains("--topic later"));
    assert!(is_kept_below(&machines.disk(1), "order-0009"));

    machines.start(2, &[&KEEP[..], &short].concat());
    machines.await_removal(1);
}

#[test]
fn copy_does_not_wait_for_a_retired_broker() {
    let mut machines = Machines::keeping(&[1], &[]);
    machines.start(2, &KEEP);
    wait_until("a partition on broker 2", || {
        let line = "kafka-topics --alter --topic orders --partitions 2 --replica-assignment 1,2";
        machines.tool(line).status.success()
    });
    wait_until("its log", || machines.disk(2).join("orders-1").exists());
    machines.delete_topic();
    machines.stop(&[2, 1]);
    assert!(is_kept_below(&machines.disk(1), "order-0009"));

    machines.start(1, &[&KEEP[..], &["deleted.topic.retention.ms=300"]].concat());
    machines.await_removal(1);
}

#[test]
fn replica_that_a_reassignment_removes_is_not_kept() {
    let machines = Machines::keeping(&[1, 2], &[]);
    let file = machines.aside();
    fs::write(
        &file,
        r#"{"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[1]}]}"#,
    )
    .unwrap();
    machines
        .tool(&format!(
            "kafka-reassign-partitions --execute --reassignment-json-file {}",
            file.display()
        ))
        .success();
    machines.await_removal(2);
    assert!(machines.deleted_ids().is_empty());
}

#[test]
fn return_needs_the_permissions_for_the_topic_and_its_groups() {
    let authorizer = "authorizer.class.name=kafka.security.authorizer.AclAuthorizer";
    let machines = Machines::keeping(&[1], &[authorizer, "allow.everyone.if.no.acl.found=true"]);
    machines.commit(7);
    machines.delete_topic();

    for (resource, operation, refusal) in [
        ("--group billing", "Describe", "may not commit for group billing"),
        ("--topic orders", "Delete", "may not create topic orders"),
    ] {
        machines
            .tool(&format!(
                "kafka-acls --add {resource} --allow-principal User:* --operation {operation}"
            ))
            .success();
        wait_until("the ACL to be in force", || {
            machines.tool("kafka-acls --list").stdout.contains(&operation.to_uppercase())
        });
        machines.assert_refused(RESTORE, refusal);
    }
    assert_eq!(machines.state(), None);
}
