//! The kinds of problems with their published ids, and the conditions that both the doctor and the status page apply.

use super::Level;

/// A server that is this many transactions behind its leader lags.
const MAX_LAG_TRANSACTIONS: u64 = 1000;
/// A certificate with fewer days left is a warning.
const MIN_CERTIFICATE_DAYS: i64 = 30;
/// A disk with less than one part in this many free is a warning.
const MIN_FREE_PART: u64 = 10;

macro_rules! rules {
    ($($(#[doc = $meaning:literal])+ $rule:ident: $doctor:expr, $page:expr;)*) => {
        /// Kind of a problem. The doctor prints findings of one level in this order.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Rule {
            $($rule,)*
        }

        impl Rule {
            pub const ALL: &[Self] = &[$(Self::$rule,)*];

            /// Returns the description for the manual's list of findings, in Markdown.
            pub fn meaning(self) -> &'static str {
                match self {
                    $(Self::$rule => concat!($($meaning),+),)*
                }
            }

            /// Returns the doctor's id, or `None` if the doctor does not report this problem.
            pub fn doctor_id(self) -> Option<&'static str> {
                match self {
                    $(Self::$rule => $doctor,)*
                }
            }

            /// Returns the id in `/status.json`, or `None` if the page does not show this problem.
            pub fn page_id(self) -> Option<&'static str> {
                match self {
                    $(Self::$rule => $page,)*
                }
            }
        }
    };
}

// Rule, id of the doctor, id of the status page. Users' scripts read the ids, so none may change. The comments become
// docs/reference/findings.md, so their links begin in that folder.
rules! {
    /// The server would not start with this configuration file.
    Config: Some("config"), None;
    /// A key is misspelled.
    Typo: Some("typo"), None;
    /// `--check` warns about something other than a misspelled key. With `--files`, it reports only problems that the settings
    /// alone cause, on any machine ([the scope `file`](diagnosis.md#check-a-configuration)).
    Setting: Some("setting"), None;
    /// The clock of the doctor's machine is more than a minute behind. With `--ssh`, the doctor also reports a clock that differs
    /// from the others by more than 1 s. The doctor compares the machines' clocks. Without other machines, it compares the clock
    /// with the times of data files, znodes and the installation.
    Clock: Some("clock"), None;
    /// A host name in the configuration does not resolve to an IP address.
    UnknownHost: Some("name"), None;
    /// A server listens on a name that resolves to a loopback address. With `--ssh`, the doctor also reports a name that has
    /// different addresses on two machines.
    NameDiffers: Some("name-differs"), None;
    /// A machine cannot connect to a port of a running ZooKeeper member, or of a registered broker. The doctor connects to each
    /// client port and election port, to the leader's quorum port, and to each broker. The servers may log these connections. It
    /// tries the brokers only from the machine on which you start it.
    PortClosed: Some("port"), None;
    /// A server is stopped, and another program listens on its port.
    PortTaken: Some("port-taken"), None;
    /// `zoo.cfg` uses one port for two purposes: in a key such as `clientPort`, and as this server's quorum port or election port
    /// in `server.N`.
    PortTwice: Some("port-twice"), None;
    /// ZooKeeper has `forceSync=no`, so a power cut can lose acknowledged writes.
    NoSync: Some("no-sync"), None;
    /// A broker has `log.flush.before.ack=false`, in its file or while it runs. So a power cut of all machines can lose records that
    /// `acks=all` has acknowledged, except in topics with `flush.messages=1`. This is a note.
    UnsyncedAcks: Some("unsynced-acks"), None;
    /// A running broker has replicas, and does not report `log.flush.before.ack`. It is Apache's broker, or an earlier release. So a
    /// power cut of all machines can lose acknowledged records of those partitions. This is a note.
    ApacheReplica: Some("apache-replica"), None;
    /// A sync to disk takes more than 100 ms in the folder of ZooKeeper's transaction log. The doctor measures 50 syncs of an
    /// unnamed temporary file. It reports the second slowest sync. It skips a folder in which it has no permission to write.
    SlowSync: Some("fsync"), None;
    /// A server refuses writes, because its free space is below `log.dir.min.free.bytes` or `diskMinFreeBytes`, or because the
    /// inodes are used up. This is an error. If the doctor does not have a broker's configuration file, it asks that broker.
    DiskFull: Some("disk"), Some("disk-full");
    /// Less than 10 % of a disk is free. This is a warning.
    DiskLow: Some("disk"), Some("disk-low");
    /// Topics will fill a log directory before their retention deletes records. The doctor estimates each partition's daily growth
    /// from the timestamps. For a topic without a time limit, the doctor calculates the growth of 30 days. It skips compacted
    /// topics, and brokers before Kafka 3.3.
    DiskPlan: Some("disk-plan"), None;
    /// This note says how old the oldest records of a log directory are, and when its disk will be full. If you have set
    /// `log.dir.limit`, the doctor reports this note instead of `disk-plan`. The note then becomes a warning 30 days before the
    /// disk is full. The doctor also warns if an entry of `log.dir.limit.exempt.topics` matches no topic. The broker estimates the
    /// growth of its 256 largest logs. It divides each log's size by the age of its first record. An age of less than an hour
    /// counts as one hour. It leaves out compacted topics. Apache's brokers report no estimate.
    DiskForecast: Some("disk-outlook"), None;
    /// The machine writes more than 20 GiB a day to an SD card that has a data folder. The doctor reads how many sectors the kernel
    /// has written since the boot, for all programs together. The machine must have run for an hour.
    Wear: Some("wear"), None;
    /// A data folder is in `/tmp` or on a tmpfs, so a reboot can erase it.
    Volatile: Some("volatile"), None;
    /// An ext4 file system has counted errors.
    FsErrors: Some("fs-errors"), None;
    /// [ZooKeeper](zookeeper.md#the-scrub) or [a broker](kafka.md#check-the-logs-for-damage) has found damage that it has not
    /// repaired yet, or the files of a running ZooKeeper server are gone. It is an error, or a warning while a broker's repair runs
    /// or its copy of a compacted log has stalled. Only a broker's page shows the brokers' damage.
    Damage: Some("damage"), Some("damage");
    /// The server has repaired damage twice within 90 days. Replace the card or disk.
    FailingDisk: Some("failing-disk"), Some("failing-disk");
    /// This note has the date of the scrub's last pass, and the repairs of the last 90 days.
    Scrub: Some("scrub"), None;
    /// This note has the age of the last complete `deploy.sh --backup`. After three regular runs, it becomes a warning when two in
    /// a row are missing.
    Backup: Some("backup"), Some("backup");
    /// The last post of [`--notify`](deploy.md#notifications) from this machine has failed.
    Notify: Some("notify"), Some("notify");
    /// The voltage of a Raspberry Pi was too low since the boot. It reads the kernel's log with `dmesg` or `journalctl`. A user
    /// that may use neither sees only a dip of the last 2 s.
    Power: Some("power"), None;
    /// The broker's limit of open files is too low. It needs 3 files for each partition, plus
    /// [its reserve](requirements.md#open-files). Each segment that is read needs one more, which this check does not count.
    OpenFiles: Some("files"), None;
    /// More than 16 MiB of a server's memory is in swap.
    Swap: Some("swap"), None;
    /// Since the boot, the kernel has killed a server because it had no free memory. It reads the names in the kernel's log.
    /// Without them, this is a note.
    Oom: Some("oom"), None;
    /// A data folder has files that do not belong to the folder's owner. The file `myid` may have another owner, if all users may
    /// read it.
    Owner: Some("owner"), None;
    /// The service's user cannot read a configuration file, a key store or a trust store. The doctor checks the permissions for the
    /// user of the running server. If the server is stopped, it takes the owner of the data folder.
    Unreadable: Some("unreadable"), None;
    /// A server still runs the old program, a day after an upgrade. With `--ssh`, the doctor also reports a machine that has a
    /// different version or commit from the machine that you installed last. The doctor uses the version of its own program on each
    /// machine, and the time when that file was installed.
    Version: Some("version"), None;
    /// The certificate of a server or of its issuer expires in fewer than 30 days. Or peers refuse the certificate because of its
    /// algorithm or usage, or because it is not valid yet. Or a server [keeps its former certificate](tls.md#renew-certificates).
    /// The doctor reads the stores that the configuration files name, and the file `kept-certificates` in a running server's data
    /// folder. It is a warning, and an error after the expiry. A page reports only its own server's certificates.
    Certificate: Some("cert"), Some("certificate");
    /// The certificate of a [broker's client](tls.md#renew-certificates) expires in fewer than 30 days.
    ClientCertificate: Some("client-cert"), Some("client-certificate");
    /// A server's last request for [a Kerberos ticket or an OAuth token](logins.md#refresh-of-tickets-and-tokens) has failed. The
    /// doctor reads the file `failed-logins` in a running server's data folder.
    Login: Some("login"), None;
    /// The doctor cannot check a part of the cluster. ACLs deny it access, or it cannot use a key store or trust store.
    Rights: Some("rights"), None;
    /// A broker [cannot read the znode](acls.md#znodes-that-a-broker-cannot-read) of a user, a token, ACLs or settings.
    UnreadableZnode: Some("unreadable-znode"), None;
    /// A stored ACL [denies a network](acls.md#add-and-remove-acls), and so denies nothing. Only our brokers report that.
    DeniedNetwork: Some("acl-network"), None;
    /// All controllers name an authorizer, and [a broker does not](nodes.md#the-controllers-file).
    Authorizer: Some("authorizer"), None;
    /// The file `myid` is missing, or `zoo.cfg` has no line `server.N` for its number.
    MyId: Some("myid"), None;
    /// Two servers have the same `myid`.
    MyIdTwice: Some("myid-twice"), None;
    /// The members' `zoo.cfg` files have different lists of servers. Or a file has `0.0.0.0` in the line of another server.
    Members: Some("members"), None;
    /// A server [runs standalone, although it is listed as a member](recovery.md#a-member-runs-standalone). It asks each member for
    /// its mode. It is an error, or a warning while no other member serves. A broker's page reports only the error, and only if
    /// `zookeeper.connect` names this server and a member of the quorum.
    Standalone: Some("standalone"), Some("standalone");
    /// The members' `zoo.cfg` files differ in `tickTime`, `initLimit` or `syncLimit`.
    Ticks: Some("ticks"), None;
    /// The ensemble has an even number of voters.
    EvenVoters: Some("even"), None;
    /// A majority of the voters runs on one machine.
    OneHost: Some("one-host"), None;
    /// A server never deletes its old snapshots and transaction logs.
    Purge: Some("purge"), None;
    /// A server has ended or has no vote, because it does not accept its files. The finding repeats
    /// [its message](messages.md#messages-of-zookeeper).
    RefusedData: Some("refused-data"), None;
    /// This server has [set znodes aside](zookeeper.md#znodes-that-were-set-aside), because other data has replaced them.
    DroppedZnodes: Some("dropped-znodes"), None;
    /// ZooKeeper has no leader. This is an error.
    NoQuorum: None, Some("no-quorum");
    /// A member or a node's voter does not serve clients. It is stopped, it has no quorum, or it accepts connections but does not
    /// answer. For members on one host, the doctor needs each `zoo.cfg`, or `;PORT` in their lines. On the page it is a warning, or
    /// an error without a quorum. The page reports it only if neither the client port nor the election port answers.
    ServerDown: Some("quorum"), Some("server-down");
    /// ZooKeeper's leader has not answered for 1.5 s, or the page cannot find out the state of a server. This is a warning.
    ServerSilent: None, Some("server-silent");
    /// A ZooKeeper server runs, but is not in sync with a leader. Or the TLS handshake or the login with that server fails. This is
    /// a warning.
    ServerNotServing: None, Some("server-not-serving");
    /// A member is at least 1,000 transactions behind its leader, and is still that far behind 10 s later.
    ServerBehind: Some("lag"), Some("server-behind");
    /// An address has all connections that `maxClientCnxns` allows, so ZooKeeper refuses its further clients. It counts the sockets
    /// of the server on this machine.
    ClientLimit: Some("client-limit"), None;
    /// The leader would need more than half of `initLimit` to send a snapshot. The doctor divides the size of the newest snapshot
    /// file by the speed of the slowest network interface. If no interface reports a speed, it assumes 100 Mbit/s. If the file is
    /// compressed, the real transfer takes longer.
    InitLimit: Some("init"), None;
    /// A znode's data, or its list of children, is larger than 80 % of `jute.maxbuffer`. The doctor reads the first 20,000 znodes,
    /// level by level. It takes `jute.maxbuffer` from the options of the running server, or else uses the default.
    LargeZnode: Some("znode"), None;
    /// Any client on another machine can download a snapshot from the AdminServer, unless an ACL protects a znode. The doctor reads
    /// `zoo.cfg`, the options of the running server, and the ACL of `/`. It does not know whether a firewall protects the
    /// port.
    OpenAdmin: Some("admin"), None;
    /// The brokers use ZooKeeper's port with TLS, but a client without a certificate can change their znodes on the other port.
    /// `deploy.sh --secure` [protects them](zookeeper.md#kafkas-znodes).
    OpenZnodes: Some("open-znodes"), None;
    /// ZooKeeper does not grant the timeout that the broker asks for in `zookeeper.session.timeout.ms`.
    SessionTimeout: Some("session"), None;
    /// Two brokers have the same `broker.id` or `node.id`.
    BrokerIdTwice: Some("id-twice"), None;
    /// The `broker.id` in the configuration differs from the one in `meta.properties` of a folder with partitions. The advice is
    /// [`broker.id.former`](kafka.md#change-a-brokers-id), unless the stored id runs at another address. Or the running broker uses
    /// a folder that is missing from `log.dirs` in its file. Or a node's folders are not formatted, or not its own.
    ForeignData: Some("data"), None;
    /// A broker advertises localhost to its clients, although the cluster has several machines. Or two brokers advertise the same
    /// address.
    Advertised: Some("advertised"), None;
    /// The brokers name different ensembles or different paths in `zookeeper.connect`, or nodes have no voter in common.
    Connect: Some("connect"), None;
    /// `zookeeper.connect` names only one server of the ensemble in `zoo.cfg`. The broker has no connection to ZooKeeper while that
    /// server is down.
    OneServer: Some("one-server"), None;
    /// `log.retention.ms`, or a topic's `retention.ms`, is less than a minute. Or `log.retention.bytes` is less than 1,000. Or a
    /// log grows beyond `retention.bytes`, which waits while the log's compaction is due or has failed.
    Retention: Some("retention"), None;
    /// `message.max.bytes`, `socket.request.max.bytes` or `log.segment.bytes` is less than 1,000, so the broker refuses most
    /// writes.
    TinySize: Some("tiny-size"), None;
    /// The running brokers, or their files, have different defaults for topics. This is an error for settings that can delete
    /// records: the retention, the cleanup policy, the times of compaction, and the type of timestamps. It is a warning for
    /// settings that can refuse records: the limits of sizes and timestamps, and `min.insync.replicas`. It is also an error if the
    /// brokers differ in `log.dir.limit.exempt.topics` or `log.dir.limit.min.age.ms`.
    Differs: Some("differs"), None;
    /// A broker or a topic has `unclean.leader.election.enable=true`.
    Unclean: Some("unclean"), None;
    /// This broker has no connection to ZooKeeper. This is an error.
    NoZooKeeper: None, Some("no-zookeeper");
    /// Kafka has no controller, or none has reached this broker yet. This is an error.
    NoController: None, Some("no-controller");
    /// No broker answers. Or the doctor has no certificate or login that the brokers accept (`--command-config`). Or a broker has
    /// replicas, but is not registered in ZooKeeper. Or the SCRAM user with which the brokers log in at each other does not exist.
    /// That is only a warning if a single broker runs and answers the doctor. The page reports a broker that is not registered, as
    /// an error.
    BrokerDown: Some("brokers"), Some("broker-down");
    /// A registered broker accepts a connection, and does not answer for 5 s. Or the TLS handshake or the login with that broker
    /// fails. The page warns after 2 s. ZooKeeper's page tries only a broker on the host of a server that does not answer.
    BrokerSilent: Some("broker-silent"), Some("broker-silent");
    /// A log directory has failed.
    LogDirFailed: Some("log-dir"), Some("log-dir-failed");
    /// A replication factor, or a minimum of replicas in sync, is higher than the number of brokers. With
    /// `internal.topics.start.small`, the defaults of the internal topics are accepted. The doctor checks the values in the
    /// `server.properties` files and on the running brokers. If no broker runs, it counts each `server.properties` as one broker.
    /// It then makes this check only if it has read three or more such files, for example with `--files` or `--ssh`.
    Factor: Some("factor"), None;
    /// The cluster has several brokers, but `__consumer_offsets` has only one replica.
    OffsetsTopic: Some("offsets"), None;
    /// `__consumer_offsets` or `__transaction_state` has more partitions than the brokers would create. If they were added later,
    /// the coordinators no longer find the offsets or transactions from before.
    AddedPartitions: Some("partitions"), None;
    /// The cluster has three or more brokers, but a topic has only one replica.
    OneCopy: Some("one-copy"), None;
    /// A running broker has no replicas, while another broker has several.
    EmptyBroker: Some("empty-broker"), Some("empty-broker");
    /// A topic needs all of its replicas in sync. So it refuses writes with `acks=all` when any one of them stops.
    MinIsrAll: Some("min-all"), None;
    /// A topic has three or more replicas, but `min.insync.replicas=1`. So an acknowledged record may be on only one broker.
    MinIsrOne: Some("min-one"), None;
    /// Some partitions have no leader. Their [logs may be missing](recovery.md#missing-logs).
    Leaderless: Some("leaderless"), Some("no-leader");
    /// Fewer replicas are in sync than `min.insync.replicas`. This is an error.
    BelowMinimum: Some("isr"), Some("below-minimum");
    /// Some replicas are out of sync at this moment. This is a warning.
    UnderReplicated: Some("isr"), Some("under-replicated");
    /// Running groups use Kafka 4's protocols, but
    /// [a broker does not serve these protocols](groups.md#brokers-without-the-new-protocols).
    GroupProtocol: Some("group-protocol"), Some("group-protocol");
    /// A record's timestamp is more than an hour in the future. The doctor does not report this if the check `clock` finds that the
    /// clock of the doctor's machine is behind.
    FutureRecord: Some("future"), None;
    /// The deletion of a topic has been waiting for more than 5 minutes.
    Deletion: Some("deletion"), None;
    /// A broker of this machine has [cut records from a log, and has kept them](recovery.md#records-that-were-cut-from-a-log). This
    /// is a warning if the records may have been acknowledged. Otherwise it is a note.
    SetAside: Some("set-aside"), None;
    /// This machine has [a `-stray` folder](recovery.md#a-folder-belongs-to-another-topic). This is a warning if the folder has
    /// records. Otherwise it is a note.
    Stray: Some("stray"), None;
    /// If you stopped the broker that `--restart` names, some partitions would refuse writes with `acks=all`. An error means that
    /// other replicas must catch up first, so waiting can help. A warning means that the partitions have too few replicas, so
    /// waiting does not help. It is also an error if the quorum needs this node's voter for its majority, or if another broker
    /// [checks or copies a log](recovery.md#a-compacted-replica-is-copied-again) or does not answer.
    Restart: Some("restart"), None;
}

/// Returns the transactions of the leader's epoch that a server has not applied.
pub fn transaction_lag(leader_zxid: i64, zxid: i64) -> u64 {
    // The counter starts at 0 in each epoch.
    let applied = zxid.max(leader_zxid & !0xffff_ffff);
    u64::try_from(leader_zxid.saturating_sub(applied)).unwrap_or(0)
}

pub fn is_behind(lag: u64) -> bool {
    lag >= MAX_LAG_TRANSACTIONS
}

/// Returns the level of a certificate that has expired, or expires soon.
pub fn certificate_level(days_left: i64) -> Option<Level> {
    match days_left {
        ..0 => Some(Level::Error),
        0..MIN_CERTIFICATE_DAYS => Some(Level::Warning),
        _ => None,
    }
}

/// Whether a disk is close to full. [`proto_runtime::process::disk_space`] decides when it is full.
pub fn is_disk_low(free_bytes: u64, total_bytes: u64) -> bool {
    free_bytes < total_bytes / MIN_FREE_PART
}

/// The state of a partition, the worst last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Health {
    InSync,
    UnderReplicated,
    BelowMinimum,
    Leaderless,
}

impl Health {
    /// A negative `leader` stands for none.
    pub fn of(leader: i32, replicas: &[i32], in_sync: &[i32], min_in_sync: Option<usize>) -> Self {
        if leader < 0 {
            Self::Leaderless
        } else if in_sync.len() < min_in_sync.unwrap_or(1).min(replicas.len()) {
            Self::BelowMinimum
        } else if in_sync.len() < replicas.len() {
            Self::UnderReplicated
        } else {
            Self::InSync
        }
    }

    pub fn level(self) -> Level {
        match self {
            Self::InSync => Level::Ok,
            Self::UnderReplicated => Level::Warning,
            Self::BelowMinimum | Self::Leaderless => Level::Error,
        }
    }
}
