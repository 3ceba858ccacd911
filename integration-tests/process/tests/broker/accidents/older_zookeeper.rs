//! A ZooKeeper that is older than the brokers' logs.

use super::*;

#[test]
fn isr_of_an_older_zookeeper_does_not_decide() {
    let machines = Machines::with_replicas(&[2, 1]);
    copy(&machines.zookeeper_config.data_dir(), &machines.aside());
    let mut machines = stopped_with_a_stale_follower(machines);
    drop(machines.zookeeper.take());
    replace(&machines.aside(), &machines.zookeeper_config.data_dir());
    machines.zookeeper = Some(machines.zookeeper_config.start_ours());
    machines.start(2, &[]);
    machines.await_line(2, "is older than the logs of this broker");
    machines.await_wait(2, 1);
    machines.start(1, &[]);
    machines.assert_records(&[1, 2], 20);
    machines.write(1);
    machines.assert_records(&[1, 2], 21);
}

#[test]
fn stop_does_not_hide_the_age_of_an_older_zookeeper() {
    let mut machines = Machines::with_replicas(&[1]);
    let path = broker_common::zk::paths::run_record(1);
    let mut client = ZkClient::connect(machines.zookeeper_config.addr(), 60_000).unwrap();
    let older = client.synced(&path).unwrap();
    machines.stop(&[1]);
    machines.start(1, &[]);

    // The record of the broker's runs goes back after the start has compared it with the disk.
    let mut client = ZkClient::connect(machines.zookeeper_config.addr(), 60_000).unwrap();
    client.must(
        OpCode::SetData,
        &SetDataRequest { path: &path, data: older.as_deref(), version: -1 },
    );
    machines.stop(&[1]);

    machines.start(1, &[]);
    machines.await_line(1, "is older than the logs of this broker");
}
