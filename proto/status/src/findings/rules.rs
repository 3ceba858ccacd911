//! The kinds of problems with their published ids, and the conditions that both the doctor and the status page apply.

use super::Level;

/// A server that is this many transactions behind its leader lags.
const MAX_LAG_TRANSACTIONS: u64 = 1000;
/// A certificate with fewer days left is a warning.
const MIN_CERTIFICATE_DAYS: i64 = 30;
/// A disk with less than one part in this many free is a warning.
const MIN_FREE_PART: u64 = 10;

macro_rules! rules {
    ($($rule:ident: $doctor:expr, $page:expr;)*) => {
        /// Kind of a problem. The doctor prints findings of one level in this order.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Rule {
            $($rule,)*
        }

        impl Rule {
            pub const ALL: &[Self] = &[$(Self::$rule,)*];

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

// Rule, id of the doctor, id of the status page. Users' scripts read the ids, so none may change.
rules! {
    Config: Some("config"), None;
    Typo: Some("typo"), None;
    Setting: Some("setting"), None;
    Clock: Some("clock"), None;
    UnknownHost: Some("name"), None;
    NameDiffers: Some("name-differs"), None;
    PortClosed: Some("port"), None;
    PortTaken: Some("port-taken"), None;
    PortTwice: Some("port-twice"), None;
    NoSync: Some("no-sync"), None;
    SlowSync: Some("fsync"), None;
    DiskFull: Some("disk"), Some("disk-full");
    DiskLow: Some("disk"), Some("disk-low");
    DiskPlan: Some("disk-plan"), None;
    DiskForecast: Some("disk-outlook"), None;
    Wear: Some("wear"), None;
    Volatile: Some("volatile"), None;
    FsErrors: Some("fs-errors"), None;
    Damage: Some("damage"), Some("damage");
    FailingDisk: Some("failing-disk"), Some("failing-disk");
    Scrub: Some("scrub"), None;
    Backup: Some("backup"), Some("backup");
    Notify: Some("notify"), Some("notify");
    Power: Some("power"), None;
    OpenFiles: Some("files"), None;
    Swap: Some("swap"), None;
    Oom: Some("oom"), None;
    Owner: Some("owner"), None;
    Unreadable: Some("unreadable"), None;
    Version: Some("version"), None;
    Certificate: Some("cert"), Some("certificate");
    ClientCertificate: Some("client-cert"), Some("client-certificate");
    Login: Some("login"), None;
    Rights: Some("rights"), None;
    UnreadableZnode: Some("unreadable-znode"), None;
    Authorizer: Some("authorizer"), None;
    MyId: Some("myid"), None;
    MyIdTwice: Some("myid-twice"), None;
    Members: Some("members"), None;
    Standalone: Some("standalone"), Some("standalone");
    Ticks: Some("ticks"), None;
    EvenVoters: Some("even"), None;
    OneHost: Some("one-host"), None;
    Purge: Some("purge"), None;
    RefusedData: Some("refused-data"), None;
    DroppedZnodes: Some("dropped-znodes"), None;
    NoQuorum: None, Some("no-quorum");
    ServerDown: Some("quorum"), Some("server-down");
    ServerSilent: None, Some("server-silent");
    ServerNotServing: None, Some("server-not-serving");
    ServerBehind: Some("lag"), Some("server-behind");
    ClientLimit: Some("client-limit"), None;
    InitLimit: Some("init"), None;
    LargeZnode: Some("znode"), None;
    OpenAdmin: Some("admin"), None;
    SessionTimeout: Some("session"), None;
    BrokerIdTwice: Some("id-twice"), None;
    ForeignData: Some("data"), None;
    Advertised: Some("advertised"), None;
    Connect: Some("connect"), None;
    OneServer: Some("one-server"), None;
    Retention: Some("retention"), None;
    TinySize: Some("tiny-size"), None;
    Differs: Some("differs"), None;
    Unclean: Some("unclean"), None;
    NoZooKeeper: None, Some("no-zookeeper");
    NoController: None, Some("no-controller");
    BrokerDown: Some("brokers"), Some("broker-down");
    BrokerSilent: Some("broker-silent"), Some("broker-silent");
    LogDirFailed: Some("log-dir"), Some("log-dir-failed");
    Factor: Some("factor"), None;
    OffsetsTopic: Some("offsets"), None;
    AddedPartitions: Some("partitions"), None;
    OneCopy: Some("one-copy"), None;
    EmptyBroker: Some("empty-broker"), Some("empty-broker");
    MinIsrAll: Some("min-all"), None;
    MinIsrOne: Some("min-one"), None;
    Leaderless: Some("leaderless"), Some("no-leader");
    BelowMinimum: Some("isr"), Some("below-minimum");
    UnderReplicated: Some("isr"), Some("under-replicated");
    GroupProtocol: Some("group-protocol"), Some("group-protocol");
    FutureRecord: Some("future"), None;
    Deletion: Some("deletion"), None;
    SetAside: Some("set-aside"), None;
    Stray: Some("stray"), None;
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reference_lists_each_id() {
        let page = include_str!("../../../../docs/reference/findings.md");
        let has_id = |heading: &str, id: &str| {
            let mut chapters = page.split("\n## ");
            let chapter = chapters.find(|part| part.starts_with(heading)).unwrap();
            let mut first_cells = chapter.lines().filter_map(|row| row.split('|').nth(1));
            first_cells.any(|cell| cell.contains(&format!("`{id}`")))
        };
        for rule in Rule::ALL {
            let doctor = rule.doctor_id();
            let page = rule.page_id();
            assert!(doctor.or(page).is_some(), "{rule:?}");
            assert!(doctor.is_none_or(|id| has_id("Checks of the doctor\n", id)), "{rule:?}");
            assert!(page.is_none_or(|id| has_id("Findings of the status page\n", id)), "{rule:?}");
        }
    }
}
