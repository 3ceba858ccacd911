//! The jobs, with their full sizes and their time limits.

use std::time::Duration;

pub(super) const TOPICS: usize = 4_000;
pub(super) const PARTITIONS_PER_TOPIC: usize = 3;
pub(super) const REPLICAS: usize = 3;
pub(super) const USER_COUNT: usize = 1_000;
pub(super) const GROUP_COUNT: usize = 2_000;
pub(super) const DELETED_PARTITIONS: usize = 400;
pub(super) const MOVED_TOPICS: usize = 400;
pub(super) const TOPICS_OF_ONE_BROKER: usize = 1_000;
pub(super) const SEGMENTS: usize = 5_000;
pub(super) const BROKER_COUNT: usize = 30;
pub(super) const ZNODES: usize = 1_000_000;

/// Time limit of the steps that prepare a job.
pub(super) const SETUP_TIMEOUT: Duration = Duration::from_mins(15);
pub(super) const JOB_TIMEOUT: Duration = Duration::from_mins(10);

#[derive(Debug, Clone, Copy)]
pub(super) struct Job {
    /// has the full size
    pub(super) name: &'static str,
}

const fn job(name: &'static str) -> Job {
    Job { name }
}

pub(super) const IDLE: Job = job("no request for 5 s");
pub(super) const SETTINGS: Job = job("change a setting of 4,000 topics");
pub(super) const CREATE_ACLS: Job = job("create ACLs for 4,000 topics");
pub(super) const DELETE_ACLS: Job = job("delete a user's 4,000 ACLs");
pub(super) const USERS: Job = job("set quotas and passwords of 1,000 users");
pub(super) const GROUPS: Job = job("2,000 groups form and commit");
pub(super) const DELETE: Job = job("delete a topic of 400 partitions");
pub(super) const SHUTDOWN: Job = job("controlled shutdown of a broker");
pub(super) const LAST_IN_SYNC: Job = job("a second shutdown leaves one replica in sync");
pub(super) const RESTART: Job = job("both brokers start again");
pub(super) const ELECT: Job = job("elect the preferred leaders");
pub(super) const KILL_LEADER: Job = job("a leader is killed");
pub(super) const WIPED: Job = job("a wiped broker starts");
pub(super) const KILL_CONTROLLER: Job = job("the controller is killed");
pub(super) const RECOVER: Job = job("a killed broker starts");
pub(super) const POWER_CUT: Job = job("all brokers start after a power cut");
pub(super) const REASSIGN: Job = job("reassign 1,200 partitions to a fourth broker");
pub(super) const BACKUP: Job = job("back up all topics");
pub(super) const RESTORE: Job = job("restore all brokers from the backup");
pub(super) const CREATE: Job = job("create 4,000 topics with settings");
pub(super) const ONE_BROKER: Job = job("one broker gets 10,000 replicas");
pub(super) const RETENTION: Job = job("retention deletes 5,000 segments");
pub(super) const BROKERS: Job = job("30 brokers start and get 1,200 partitions");
pub(super) const CREATE_ZNODES: Job = job("create 1,000,000 znodes");
pub(super) const LOAD_ZNODES: Job = job("ZooKeeper starts with 1,000,000 znodes");
