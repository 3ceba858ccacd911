//! Ordinary days that need no remedy, and `kafka-recover` for those that do. No broker restarts for a remedy.

use broker_common::extensions::Extension;
use broker_common::recover_orders::{self, Order, PartitionName, Receipt};
use proto::kafka::messages::alter_replica_log_dirs::AlterReplicaLogDirsRequest;
use proto::kafka::messages::metadata::MetadataRequest;
use proto::zk::request::DeleteRequest;

use super::*;

impl Machines {
    /// Runs a tool with the first running broker.
    pub(super) fn tool(&self, line: &str) -> harness::proc::Finished {
        let (config, _) = self.running.values().next().unwrap();
        let mut command = Command::new(binary("kafka-tools"));
        command.args(line.split(' ')).args(["--bootstrap-server", &config.bootstrap()]);
        run(command, b"")
    }

    pub(super) fn recover(&self, arguments: &str) -> String {
        let ended = self.tool(format!("kafka-recover {arguments}").trim_end());
        // The list ends with 1 while a broker that has just been killed is still registered.
        let is_incomplete_list = arguments.is_empty() && ended.stderr.contains("does not answer");
        if is_incomplete_list { ended.stdout } else { ended.success() }
    }

    /// Returns the list as soon as it has this text.
    pub(super) fn await_listed(&self, text: &str) -> String {
        let mut list = String::new();
        wait_until(&format!("the list to have {text:?}"), || {
            list = self.recover("");
            list.contains(text)
        });
        list
    }

    fn strays(&self, id: i32) -> usize {
        let names = fs::read_dir(self.disk(id)).unwrap().map(|entry| entry.unwrap().file_name());
        names.filter(|name| name.to_str().unwrap().ends_with("-stray")).count()
    }

    fn topic_id(&self) -> Uuid {
        let request = MetadataRequest { topics: None, ..Default::default() };
        let known = self.client(1).call(12, &request).unwrap();
        known.topics.iter().find(|topic| topic.name.as_deref() == Some(TOPIC)).unwrap().topic_id
    }

    /// Replaces the topic's znode while the brokers are stopped.
    fn set_topic_znode(&self, text: &str) {
        self.set_znode("/brokers/topics/orders", text);
    }

    fn set_znode(&self, path: &str, text: &str) {
        let mut client = ZkClient::connect(self.zookeeper_config.addr(), 30_000).unwrap();
        let data = Some(text.as_bytes());
        client.must(OpCode::SetData, &SetDataRequest { path, data, version: -1 });
    }

    fn with_topic_ids(ids: &[i32], replicas: &[i32]) -> Self {
        let mut this = Self::new();
        ids.iter().for_each(|id| this.start(*id, &[TOPIC_IDS]));
        this.create_topic(replicas);
        this
    }

    /// Empties ZooKeeper, and starts these stopped brokers as a new cluster.
    fn wipe_zookeeper(&mut self, ids: &[i32]) {
        drop(self.zookeeper.take());
        fs::remove_dir_all(self.zookeeper_config.data_dir()).unwrap();
        self.zookeeper = Some(self.zookeeper_config.start_ours());
        for id in ids {
            fs::remove_file(self.disk(*id).join("meta.properties")).unwrap();
            self.start(*id, &[TOPIC_IDS]);
        }
    }

    /// Empties the disks of these brokers, which are all replicas, and waits until each has reported that.
    fn wipe_brokers(&mut self, ids: &[i32]) {
        self.stop(ids);
        for id in ids {
            fs::remove_dir_all(self.disk(*id)).unwrap();
            self.start(*id, &[]);
        }
        self.written = 0;
        wait_until("the missing logs to be listed", || {
            self.recover("").matches("Restart it with its").count() == ids.len()
        });
        // The only replica of a partition stays in its ISR.
        if ids.len() > 1 {
            self.await_empty_isr();
        }
    }
}

#[test]
fn single_broker_starts_empty_after_a_second_one_has_left() {
    let mut machines = Machines::with_replicas(&[1]);
    machines.start(2, &[]);
    machines.stop(&[2, 1]);
    fs::remove_dir_all(machines.disk(1)).unwrap();
    machines.start(1, &[]);
    machines.assert_records(&[1], 0);
}

#[test]
fn folder_that_was_moved_to_a_new_disk_is_whole() {
    let mut machines = Machines::with_replicas(&[1, 2]);
    machines.stop(&[2, 1]);
    // A disk is added, and then that disk is replaced.
    let mut folder = machines.disk(1).join("orders-0");
    for name in ["added", "replacement"] {
        let disk = machines.dir.path().join(name);
        fs::create_dir(&disk).unwrap();
        fs::rename(&folder, disk.join("orders-0")).unwrap();
        folder = disk.join("orders-0");

        machines
            .start(1, &[&format!("log.dirs={},{}", machines.disk(1).display(), disk.display())]);
        machines.assert_records(&[1], 10);
        machines.stop(&[1]);
    }
}

#[test]
fn older_folder_on_a_new_disk_is_not_whole() {
    let mut machines = Machines::with_replicas(&[1, 2]);
    fs::create_dir(machines.aside()).unwrap();
    copy(&machines.disk(1).join("orders-0"), &machines.aside());
    machines.write(5);
    machines.stop(&[2, 1]);
    machines.start(1, &[&format!("log.dirs={}", machines.aside().display())]);
    machines.await_wait(1, 2);
}

#[test]
fn topic_whose_id_kafka_2_7_has_dropped_keeps_its_records() {
    let mut machines = Machines::with_topic_ids(&[1, 2], &[2]);
    machines.stop(&[2, 1]);
    machines.set_topic_znode(r#"{"version":2,"partitions":{"0":[2]}}"#);
    // The controller has no replica, so it does not know the id.
    [1, 2].into_iter().for_each(|id| machines.start(id, &[TOPIC_IDS]));
    machines.write(1);
    machines.assert_records(&[2], 11);
    assert_eq!(machines.recover(""), "No partition waits.\n");
}

#[test]
fn wiped_brokers_start_empty_by_either_command() {
    let mut machines = Machines::with_replicas(&[1, 2]);
    machines.wipe_brokers(&[1, 2]);
    let plan = machines.recover("--all-topics --accept-loss");
    assert!(plan.contains("This gives up all records.\nNothing was changed."), "{plan}");
    assert!(machines.recover("").contains("orders-0: no leader"));
    machines.recover("--all-topics --accept-loss --execute");
    machines.write(1);
    machines.assert_records(&[1, 2], 1);

    machines.wipe_brokers(&[1, 2]);
    machines
        .tool("kafka-leader-election --election-type unclean --topic orders --partition 0")
        .success();
    machines.write(2);
    machines.assert_records(&[1, 2], 2);
}

#[test]
fn only_replica_starts_empty_without_a_restart() {
    let mut machines = Machines::with_replicas(&[1]);
    machines.start(2, &[]);
    machines.wipe_brokers(&[1]);
    machines.recover("--topic orders --accept-loss --execute");
    machines.write(1);
    machines.assert_records(&[1], 1);
}

#[test]
fn records_of_an_absent_broker_are_given_up_and_their_copy_is_removed() {
    let mut machines = stopped_with_a_stale_follower(Machines::with_replicas(&[1, 2]));
    machines.start(2, &[]);
    machines
        .await_listed("gives up the records from offset 10 on: a disk of broker 1 may have them");
    machines.recover("--topic orders --accept-loss --execute");
    machines.start(1, &[]);
    machines.assert_records(&[1, 2], 10);

    machines.await_listed("cut from the log, offsets 10 to 19");
    machines.recover("--topic orders --remove-copies");
    assert!(is_kept_below(&machines.disk(1), "order-0019"));
    machines.recover("--topic orders --remove-copies --execute");
    assert!(!is_kept_below(&machines.disk(1), "order-0019"));
    machines.assert_records(&[1, 2], 10);
}

#[test]
fn former_replica_that_no_controller_has_stopped_is_listed_without_a_restart() {
    let mut machines = Machines::with_topic_ids(&[1, 2], &[1, 2]);
    let topic_id = machines.topic_id();

    // A controller has made the last writes of a reassignment, and has died before it has sent anything.
    machines.set_znode(
        "/brokers/topics/orders/partitions/0/state",
        r#"{"controller_epoch":1,"leader":1,"version":1,"leader_epoch":5,"isr":[1]}"#,
    );
    machines.set_topic_znode(&format!(
        r#"{{"version":3,"topic_id":"{topic_id}","partitions":{{"0":[1]}}}}"#
    ));
    let mut client = ZkClient::connect(machines.zookeeper_config.addr(), 30_000).unwrap();
    client.must(OpCode::Delete, &DeleteRequest { path: "/controller", version: -1 });

    machines.await_listed("a log that is not assigned to this broker, offsets 0 to 9");
    assert!(is_kept_below(&machines.disk(2), "order-0009"));
    machines.recover("--topic orders --remove-copies --execute");
    assert!(!machines.disk(2).join("orders-0").exists());
    machines.write(1);
    machines.assert_records(&[1], 11);
}

#[test]
fn refused_folder_is_restored_or_given_up() {
    for (choice, count) in [("--restore", 10), ("--accept-loss", 0)] {
        let mut machines = Machines::with_topic_ids(&[1], &[1]);
        machines.stop(&[1]);
        machines.set_topic_znode(
            r#"{"version":3,"topic_id":"BwcHBwcHBwcHBwcHBwcHBw","partitions":{"0":[1]}}"#,
        );
        machines.start(1, &[TOPIC_IDS]);
        assert!(machines.await_line(1, "refuses the replica").contains("kafka-recover.sh"));
        machines.await_listed("a log of another topic, offsets 0 to 9");

        machines.recover(&format!("--topic orders {choice} --execute"));
        machines.written = count;
        machines.write(1);
        machines.assert_records(&[1], count + 1);
        assert_eq!(machines.strays(1), usize::from(count == 0));
    }
}

#[test]
fn topic_is_restored_with_its_id_after_zookeeper_was_wiped() {
    let machines = Machines::with_topic_ids(&[1, 2], &[2, 1]);
    let former_id = machines.topic_id();
    let mut machines = stopped_with_a_stale_follower(machines);
    machines.wipe_zookeeper(&[1, 2]);
    machines.await_listed("first create it with its former settings and --replica-assignment 1:2.");
    machines.create_topic(&[2, 1]);

    // The new topic has records, so the restore needs the id.
    assert!(!machines.tool("kafka-recover --all-topics --restore --execute").status.success());
    machines.recover(&format!("--topic orders --restore --topic-id {former_id} --execute"));
    machines.written = 20;
    machines.write(1);
    machines.assert_records(&[1, 2], 21);
    assert_eq!(machines.topic_id(), former_id);

    assert!(is_kept_below(&machines.disk(2), "order-0029"));
    machines.recover("--all-topics --remove-copies --execute");
    assert_eq!([machines.strays(1), machines.strays(2)], [0, 0]);
    machines.assert_records(&[1, 2], 21);
}

#[test]
fn wipe_of_zookeeper_leaves_no_empty_folders_and_can_be_undone() {
    let create = |machines: &Machines| {
        let line = "kafka-topics --create --topic unused --partitions 5 --replication-factor 1";
        wait_until("the topic to be created", || machines.tool(line).status.success());
        machines.client(1).await_leaders("unused");
    };
    let mut machines = Machines::with_topic_ids(&[1], &[1]);
    create(&machines);
    machines.stop(&[1]);
    copy(&machines.zookeeper_config.data_dir(), &machines.aside());
    machines.wipe_zookeeper(&[1]);
    create(&machines);
    machines.await_listed("a log that is not assigned to this broker, offsets 0 to 9");
    assert_eq!(machines.strays(1), 0);
    machines.recover("--topic orders --remove-copies --execute");
    assert!(!machines.disk(1).join("orders-0").exists());

    machines.stop(&[1]);
    drop(machines.zookeeper.take());
    replace(&machines.aside(), &machines.zookeeper_config.data_dir());
    machines.zookeeper = Some(machines.zookeeper_config.start_ours());
    fs::remove_file(machines.disk(1).join("meta.properties")).unwrap();
    machines.start(1, &[TOPIC_IDS]);
    machines.client(1).await_leaders("unused");
    assert_eq!(machines.recover(""), "No partition waits.\n");
}

#[test]
fn choices_need_their_permissions() {
    let mut machines = Machines::with_topic_ids(&[1], &[1]);
    machines.stop(&[1]);
    machines.set_topic_znode(
        r#"{"version":3,"topic_id":"BwcHBwcHBwcHBwcHBwcHBw","partitions":{"0":[1]}}"#,
    );
    let authorizer = "authorizer.class.name=kafka.security.authorizer.AclAuthorizer";
    machines.start(1, &[TOPIC_IDS, authorizer, "allow.everyone.if.no.acl.found=true"]);
    machines.await_listed("refuses its folder");

    for (resource, operation, choice, refusal) in [
        ("--topic orders", "Delete", "--restore", "may not delete topic orders"),
        ("--cluster", "Alter", "--accept-loss", "needs the permission Alter on the cluster"),
    ] {
        for acl in [
            "--allow-principal User:* --operation All".to_owned(),
            format!("--deny-principal User:* --operation {operation}"),
        ] {
            machines.tool(&format!("kafka-acls --add {resource} {acl}")).success();
        }
        wait_until("the ACL to be in force", || {
            machines.tool("kafka-acls --list").stdout.contains(&operation.to_uppercase())
        });
        let refused = machines.tool(&format!("kafka-recover --topic orders {choice} --execute"));
        assert!(
            !refused.status.success() && refused.stderr.contains(refusal),
            "{}",
            refused.stderr
        );
    }
    machines.await_listed("refuses its folder");
}

#[test]
fn removal_of_a_copy_that_no_running_broker_lists_fails() {
    let mut machines = Machines::with_replicas(&[1, 2]);
    machines.stop(&[2]);
    machines.await_listed("The copies on broker 2 are unknown.");

    let ended = machines.tool("kafka-recover --topic orders --remove-copies --path copy --execute");
    assert!(!ended.status.success(), "{}", ended.stdout);
    assert!(ended.stdout.contains("no running broker lists this path"), "{}", ended.stdout);
    assert!(ended.stdout.contains("The copies on broker 2 are unknown."), "{}", ended.stdout);
}

#[test]
fn broker_removes_only_its_copies() {
    let machines = Machines::with_replicas(&[1]);
    let log = machines.disk(1).join("orders-0");
    let outside = machines.dir.path().join(format!("orders-0.{}-stray", "a".repeat(32)));
    copy(&log, &outside);

    for path in [outside, log.join("00000000000000000000.log"), log, machines.disk(1)] {
        let name = PartitionName { topic: TOPIC.into(), index: 0 };
        let orders = [Order::Remove { name, path: path.display().to_string() }];
        let unknown_tags = recover_orders::to_tags(Extension::RecoveryOrders, &orders);
        let request = AlterReplicaLogDirsRequest { unknown_tags, ..Default::default() };
        let tags = machines.client(1).call(2, &request).unwrap().unknown_tags;

        let receipt: Receipt = recover_orders::from_tags(Extension::RecoveryOrders, &tags).unwrap();
        assert!(receipt.error.unwrap().contains("is not a copy"));
        assert!(path.exists());
    }
    machines.assert_records(&[1], 10);
}
