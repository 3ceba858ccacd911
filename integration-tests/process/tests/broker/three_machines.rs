//! Three machines on loopback, each with a broker and a zk-server: the cluster continues when one of them dies.
#![allow(clippy::unwrap_used, reason = "a test")]

use harness::broker::{Cluster, Load};
use harness::zk::Kind;

const TOPIC: &str = "orders";

/// Kills both servers of a machine, waits until the clients continue on the others, and starts the servers again.
fn lose_and_restore(cluster: &mut Cluster, load: &Load, machine: usize) {
    let broker = i32::try_from(machine).unwrap();
    cluster.zookeeper().kill(machine);
    cluster.kill(broker);
    load.wait_for(10);

    cluster.zookeeper().start(machine, Kind::Ours);
    cluster.start(broker, Kind::Ours);
    cluster.zookeeper().wait_serving();
    cluster.wait_in_sync();
}

#[test]
fn clients_continue_and_lose_nothing_when_a_machine_dies() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = Cluster::local(dir.path(), &[]);
    cluster.start_all([Kind::Ours; 3]);
    cluster.create(TOPIC, &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]]);
    let load = Load::start(&cluster.addrs(), TOPIC, 3);

    let zookeeper_leader = cluster.zookeeper().wait_serving();
    lose_and_restore(&mut cluster, &load, zookeeper_leader);

    let controller = usize::try_from(cluster.wait_in_sync()).unwrap();
    lose_and_restore(&mut cluster, &load, controller);

    load.finish();
    for partition in 0..3 {
        cluster.check_files(TOPIC, partition);
    }
}
