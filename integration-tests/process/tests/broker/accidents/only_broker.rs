//! The only broker of a cluster without the folder of its last run, and a broker whose folder was in `/tmp`.

use super::*;
use crate::full_disk::is_root;

const MISSING: &str = "partitions that ZooKeeper knows on broker 1 are not there (orders-0)";

/// A folder that is mounted at another one, until this is dropped.
struct Mount(PathBuf);

impl Mount {
    fn new(folder: &Path, point: &Path) -> Self {
        let mut mount = Command::new("mount");
        mount.arg("--bind").arg(folder).arg(point);
        run(mount, b"").success();
        Self(point.to_owned())
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(&self.0).status();
    }
}

impl Machines {
    /// Starts the only broker twice, and checks each time that it accepts no record.
    fn assert_only_broker_waits(&mut self, lines: &[&str]) {
        for is_last in [false, true] {
            self.start(1, lines);
            self.await_line(1, MISSING);
            self.await_listed("orders-0");
            let mut batch = BatchBuilder::new(BatchOptions::default());
            batch.append(1_700_000_000_000, None, Some(b"hidden"), std::iter::empty());
            let answer = self.client(1).append(TOPIC, batch.build().unwrap());
            assert_ne!(answer.error_code, ErrorCode::NONE);
            let created = self.tool("kafka-topics --create --topic other");
            assert!(created.stdout.contains("waits for its disk"), "{created:?}");
            if !is_last {
                self.stop(&[1]);
            }
        }
    }
}

#[test]
fn only_broker_waits_for_a_disk_that_is_not_mounted() {
    if !is_root() {
        return;
    }
    let mut machines = Machines::new();
    let (disk, point) = (machines.aside(), machines.disk(1));
    for folder in [&disk, &point] {
        fs::create_dir_all(folder).unwrap();
    }
    let mount = Mount::new(&disk, &point);
    machines.add_replicas(&[1]);
    machines.stop(&[1]);
    drop(mount);

    machines.assert_only_broker_waits(&[]);
    machines.stop(&[1]);
    let _mount = Mount::new(&disk, &point);
    machines.start(1, &[]);
    machines.write(1);
    machines.assert_records(&[1], 11);
}

/// A container's volume is such a folder.
#[test]
fn only_broker_waits_for_the_disk_of_a_bound_folder() {
    if !is_root() {
        return;
    }
    let mut machines = Machines::new();
    let (ssd, point) = (machines.aside(), machines.disk(1));
    for folder in [&ssd, &point] {
        fs::create_dir_all(folder).unwrap();
    }
    let bind = || {
        fs::create_dir(ssd.join("kafka")).unwrap();
        Mount::new(&ssd.join("kafka"), &point)
    };

    let mut mount = Command::new("mount");
    mount.args(["-t", "tmpfs", "ssd"]).arg(&ssd);
    run(mount, b"").success();
    let mounts = (Mount(ssd.clone()), bind());
    machines.add_replicas(&[1]);
    machines.stop(&[1]);
    drop(mounts);

    let _without_disk = bind();
    machines.assert_only_broker_waits(&[]);
    machines.stop(&[1]);
}

#[test]
fn only_broker_waits_for_a_folder_that_was_moved_out_of_tmp() {
    let mut machines = Machines::new();
    let folder = tempfile::tempdir_in("/tmp").unwrap();
    machines.start(1, &[&format!("log.dirs={}/logs", folder.path().display())]);
    machines.create_topic(&[1]);
    machines.stop(&[1]);

    fs::remove_dir_all(folder.path()).unwrap();
    machines.assert_only_broker_waits(&[]);
}

#[test]
fn only_broker_waits_after_a_change_of_log_dirs_until_the_loss_is_accepted() {
    let mut machines = Machines::with_replicas(&[1]);
    machines.stop(&[1]);
    let other = format!("log.dirs={}", machines.aside().display());
    machines.assert_only_broker_waits(&[&other]);

    machines.await_listed("Restart it with its");
    machines.recover("--all-topics --accept-loss --execute");
    machines.written = 0;
    machines.write(1);
    machines.assert_records(&[1], 1);

    // The wait is over, so a folder that is emptied starts empty again.
    machines.stop(&[1]);
    fs::remove_dir_all(machines.aside()).unwrap();
    machines.start(1, &[&other]);
    machines.assert_records(&[1], 0);
}

#[test]
fn partition_starts_empty_after_its_only_log_has_gone_with_tmp() {
    let mut machines = Machines::new();
    let folder = tempfile::tempdir_in("/tmp").unwrap();
    let in_tmp = format!("log.dirs={}/logs", folder.path().display());
    machines.start(2, &[]);
    machines.start(1, &[&in_tmp]);
    machines.create_topic(&[1]);
    machines.stop(&[1]);

    // The folder is new, as after a reboot.
    fs::remove_dir_all(folder.path()).unwrap();
    machines.start(1, &[&in_tmp]);
    machines.written = 0;
    machines.write(1);
    machines.assert_records(&[1], 1);
}
