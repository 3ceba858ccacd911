//! The facts about their logs that brokers keep in ZooKeeper. Pure. Apache's brokers ignore both values.

use serde_json::{Value, json};

use super::json::{int, ints};
use crate::ids::{BrokerId, LeaderEpoch};

/// The variable in which a container's entry point lists the log directories that end with the container, separated by commas.
pub const CONTAINER_DIRS_VARIABLE: &str = "LOG_DIRS_WITHOUT_VOLUME";
/// The file in which a broker in a container names the partitions that wait for their logs. The health check prints it.
pub const CONTAINER_WAITING_FILE: &str = "/dev/shm/kafka/waiting";

/// The content of `/brokers/log_dirs/ID`: the number that the broker last wrote into each of its log directories.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RunRecord {
    pub run: u64,
    /// The broker has not stopped since, so it may have reserved producer ids that a backup with this record does not show.
    pub is_running: bool,
    pub log_dirs: Vec<String>,
    /// All these directories end with their container, and the broker waits for no other disk.
    pub ends_with_container: bool,
    /// The mount point above each of the directories. Empty if that is unknown.
    pub mounts: Vec<String>,
    /// The path of each of the directories within its file system. Empty if that is unknown.
    pub sources: Vec<String>,
    /// For each of the directories, the identity of its topmost folder in `/tmp`. Empty unless all lie there.
    pub tmp_folders: Vec<String>,
    /// Some partitions wait for a disk that an earlier run had.
    pub awaits_disk: bool,
}

impl RunRecord {
    pub fn encode(&self) -> Vec<u8> {
        let mut json = json!({ "version": 1, "run": self.run, "log_dirs": self.log_dirs });
        if self.is_running {
            json["running"] = true.into();
        }
        if self.ends_with_container {
            json["ends_with_container"] = true.into();
        }
        if !self.mounts.is_empty() {
            json["mounts"] = self.mounts.clone().into();
        }
        if !self.sources.is_empty() {
            json["sources"] = self.sources.clone().into();
        }
        if !self.tmp_folders.is_empty() {
            json["tmp_folders"] = self.tmp_folders.clone().into();
        }
        if self.awaits_disk {
            json["awaits_disk"] = true.into();
        }
        json.to_string().into_bytes()
    }

    pub fn decode(data: &[u8]) -> Option<Self> {
        let json: Value = serde_json::from_slice(data).ok()?;
        let texts = |key: &str| -> Option<Vec<String>> {
            json.get(key)?.as_array()?.iter().map(|text| text.as_str().map(str::to_owned)).collect()
        };
        Some(Self {
            run: json.get("run")?.as_u64()?,
            is_running: json["running"] == true,
            log_dirs: texts("log_dirs")?,
            ends_with_container: json["ends_with_container"] == true,
            mounts: texts("mounts").unwrap_or_default(),
            sources: texts("sources").unwrap_or_default(),
            tmp_folders: texts("tmp_folders").unwrap_or_default(),
            awaits_disk: json["awaits_disk"] == true,
        })
    }
}

/// The amount that a log may have lost, from nothing to any amount.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Condition {
    /// The log has every record that its broker wrote to it.
    Whole,
    /// The machine has lost power, so the records that were not synced may be gone.
    Unsynced,
    /// The log is an older copy, or it was begun again.
    Older,
}

impl Condition {
    const NAMES: [(Self, &str); 3] =
        [(Self::Whole, "whole"), (Self::Unsynced, "unsynced"), (Self::Older, "older")];
}

/// Where a log ends. The derived order is that of completeness.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The leader epoch of the last record, or [`LeaderEpoch::NONE`].
    pub epoch: LeaderEpoch,
    pub end: i64,
}

impl Position {
    pub const EMPTY: Self = Self { epoch: LeaderEpoch::NONE, end: 0 };
}

/// The report of one broker on its log of a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Report {
    Present(Condition, Position),
    /// No disk of the broker has the log. If the broker left the ISR for that reason, a disk with this run number has it whole.
    Missing {
        run: Option<u64>,
    },
}

/// The field `log_reports` of a partition's state. Only a state without a leader has it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LogReports {
    /// The members of the ISR when the first of them left it because of its log.
    pub last_isr: Vec<BrokerId>,
    /// In the order of the ids.
    pub logs: Vec<(BrokerId, Report)>,
    /// The brokers whose reported logs have provably lost no acknowledged record, in the order of the ids.
    pub synced: Vec<BrokerId>,
    /// An operator is exchanging the folders of the replicas, so no broker reports or is elected.
    pub is_held: bool,
}

impl LogReports {
    pub fn is_empty(&self) -> bool {
        self.last_isr.is_empty() && self.logs.is_empty()
    }

    pub fn of(&self, broker: BrokerId) -> Option<Report> {
        self.logs.iter().find(|(id, _)| *id == broker).map(|(_, report)| *report)
    }

    pub fn set(&mut self, broker: BrokerId, report: Option<Report>) {
        self.logs.retain(|(id, _)| *id != broker);
        self.logs.extend(report.map(|report| (broker, report)));
        self.logs.sort_by_key(|(id, _)| *id);
        self.synced.retain(|id| *id != broker);
    }

    /// Adds to the report of a broker that its log has synced each acknowledged record.
    pub fn prove_synced(&mut self, broker: BrokerId) {
        if let Err(index) = self.synced.binary_search(&broker) {
            self.synced.insert(index, broker);
        }
    }

    /// Whether a broker has reported a recent log that has synced each acknowledged record.
    pub fn is_synced(&self, broker: BrokerId) -> bool {
        let is_recent = matches!(
            self.of(broker),
            Some(Report::Present(Condition::Whole | Condition::Unsynced, _))
        );
        is_recent && self.synced.contains(&broker)
    }

    pub fn extend_last_isr(&mut self, members: &[BrokerId]) {
        self.last_isr.extend(members);
        self.last_isr.sort();
        self.last_isr.dedup();
    }

    pub(super) fn to_json(&self) -> Value {
        let logs = self.logs.iter().map(|(id, report)| match report {
            Report::Missing { run } => json!({ "broker": id.get(), "log": "missing", "run": run }),
            Report::Present(condition, Position { epoch, end }) => {
                let name = Condition::NAMES.iter().find(|(one, _)| one == condition);
                let name = name.map(|(_, name)| name);
                json!({ "broker": id.get(), "log": name, "epoch": epoch.get(), "end": end })
            }
        });

        let logs: Vec<Value> = logs.collect();
        let mut json = json!({ "last_isr": BrokerId::numbers(&self.last_isr), "logs": logs });
        if !self.synced.is_empty() {
            json["synced"] = BrokerId::numbers(&self.synced).into();
        }
        if self.is_held {
            json["held"] = true.into();
        }
        json
    }

    /// A report that cannot be read is left out, so its broker is awaited.
    pub(super) fn from_json(json: &Value) -> Self {
        let read = |log: &Value| {
            let report = match log.get("log")?.as_str()? {
                "missing" => Report::Missing { run: log.get("run").and_then(Value::as_u64) },
                name => {
                    let (condition, _) = Condition::NAMES.iter().find(|(_, one)| *one == name)?;
                    let epoch = LeaderEpoch(int(log.get("epoch")?)?);
                    Report::Present(*condition, Position { epoch, end: log.get("end")?.as_i64()? })
                }
            };
            Some((BrokerId(int(log.get("broker")?)?), report))
        };

        let logs = json.get("logs").and_then(Value::as_array).into_iter().flatten();
        let last_isr = json.get("last_isr").and_then(ints).unwrap_or_default();
        Self {
            last_isr: BrokerId::list(&last_isr),
            logs: logs.filter_map(read).collect(),
            synced: BrokerId::list(&json.get("synced").and_then(ints).unwrap_or_default()),
            is_held: json.get("held").and_then(Value::as_bool).unwrap_or(false),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zk::json::LeaderAndIsr;

    #[test]
    fn reports_are_read_as_they_were_written() {
        let text = r#"{"controller_epoch":2,"leader":-1,"version":1,"leader_epoch":5,"isr":[],"log_reports":{"last_isr":[1,2],"logs":[{"broker":1,"log":"unsynced","epoch":4,"end":90},{"broker":2,"log":"missing","run":7}],"synced":[1]}}"#;
        let state = LeaderAndIsr::decode(text.as_bytes()).unwrap();
        let position = Position { epoch: LeaderEpoch(4), end: 90 };
        let reports = &state.reports;
        assert_eq!(reports.of(BrokerId(1)), Some(Report::Present(Condition::Unsynced, position)));
        assert_eq!(reports.of(BrokerId(2)), Some(Report::Missing { run: Some(7) }));
        assert!(reports.is_synced(BrokerId(1)) && !reports.is_synced(BrokerId(2)));
        assert_eq!(String::from_utf8(state.encode()).unwrap(), text);
    }

    #[test]
    fn run_record_is_read_as_it_was_written() {
        let record = RunRecord {
            run: 7,
            is_running: true,
            log_dirs: vec!["/mnt/\"usb\"".into()],
            ends_with_container: true,
            mounts: vec!["/mnt".into()],
            sources: vec!["/usb".into()],
            tmp_folders: vec!["12 34".into()],
            awaits_disk: true,
        };
        assert_eq!(RunRecord::decode(&record.encode()), Some(record));
        assert_eq!(RunRecord::decode(b"{run:7}"), None);
    }
}
