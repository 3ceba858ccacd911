//! The report of a broker in the layout of Apache's tool. A zxid takes the place of an offset, and the brokers that are not voters
//! take that of the observers.

use std::collections::BTreeSet;

use broker_common::node::quorum_report::{QuorumReport, VoterReport};
use kafka_record_tools::errors::Failure;

pub(super) const COLUMNS: [&str; 7] = [
    "NodeId",
    "DirectoryId",
    "LogEndOffset",
    "Lag",
    "LastFetchTimestamp",
    "LastCaughtUpTimestamp",
    "Status",
];

const UNKNOWN: &str = "unknown";

/// A quorum that has a leader.
pub(super) struct Quorum<'a> {
    report: &'a QuorumReport,
    leader: &'a VoterReport,
    leader_zxid: i64,
    /// `None` if a voter's id is unknown, because that voter may be any of the brokers
    observers: Option<BTreeSet<i32>>,
}

impl<'a> Quorum<'a> {
    pub(super) fn new(report: &'a QuorumReport, brokers: BTreeSet<i32>) -> Result<Self, Failure> {
        // A former leader may not have noticed the election yet.
        let claims = report.voters.iter().filter_map(|voter| {
            let progress = voter.progress.filter(|progress| progress.is_leader)?;
            Some((voter, progress.zxid))
        });
        let (leader, leader_zxid) = claims.max_by_key(|(_, zxid)| *zxid).ok_or_else(|| {
            Failure::new("The quorum has no leader that answers at its listed address: more than half of the controllers must run.")
        })?;

        let ids: Option<BTreeSet<i32>> = report.voters.iter().map(|voter| voter.id).collect();
        let observers = ids.map(|ids| &brokers - &ids);
        Ok(Self { report, leader, leader_zxid, observers })
    }

    /// Returns the number of transactions by which a voter is behind. The zxids of two epochs do not show that.
    fn lag_of(&self, voter: &VoterReport) -> Option<i64> {
        let zxid = voter.progress?.zxid;
        // The follower may have answered later than the leader.
        (epoch_of(zxid) == epoch_of(self.leader_zxid)).then(|| (self.leader_zxid - zxid).max(0))
    }

    pub(super) fn format_status(&self, cluster_id: Option<&str>) -> String {
        let voters = &self.report.voters;
        let max_lag = voters.iter().try_fold(0, |max, voter| Some(self.lag_of(voter)?.max(max)));
        let voters = voters.iter().map(|voter| {
            let id = voter.id.map_or_else(|| "null".to_owned(), |id| id.to_string());
            let end_point = format!("{}://{}", self.report.listener, voter.address);
            format!(r#"{{"id": {id}, "endpoints": ["{end_point}"]}}"#)
        });
        let observers = self.observers.as_ref();
        let observers =
            observers.map(|ids| format_list(ids.iter().map(|id| format!(r#"{{"id": {id}}}"#))));

        let lines = [
            ("ClusterId:", or_unknown(cluster_id)),
            ("LeaderId:", or_unknown(self.leader.id)),
            ("LeaderEpoch:", epoch_of(self.leader_zxid).to_string()),
            ("HighWatermark:", self.leader_zxid.to_string()),
            ("MaxFollowerLag:", or_unknown(max_lag)),
            ("MaxFollowerLagTimeMs:", or_unknown(max_lag.filter(|lag| *lag == 0))),
            ("CurrentVoters:", format_list(voters)),
            ("CurrentObservers:", or_unknown(observers)),
        ];
        lines.map(|(name, value)| format!("{name:24}{}", proto::escape::line(&value))).join("\n")
    }

    /// Returns the cells of the leader, of the other voters, and of the observers.
    pub(super) fn rows(&self) -> Vec<Vec<String>> {
        let mut rows = vec![self.row_of(self.leader, "Leader")];
        for voter in self.report.voters.iter().filter(|voter| voter.id != self.leader.id) {
            let is_follower = voter.progress.is_some_and(|progress| !progress.is_leader);
            rows.push(self.row_of(voter, if is_follower { "Follower" } else { UNKNOWN }));
        }
        for id in self.observers.iter().flatten() {
            let observer = VoterReport { id: Some(*id), address: String::new(), progress: None };
            rows.push(self.row_of(&observer, "Observer"));
        }
        rows
    }

    fn row_of(&self, voter: &VoterReport, status: &str) -> Vec<String> {
        let id = or_unknown(voter.id);
        let zxid = or_unknown(voter.progress.map(|progress| progress.zxid));
        let lag = or_unknown(self.lag_of(voter));
        [&id, UNKNOWN, &zxid, &lag, UNKNOWN, UNKNOWN, status].map(str::to_owned).into()
    }
}

fn epoch_of(zxid: i64) -> i64 {
    zxid >> 32
}

fn or_unknown(value: Option<impl ToString>) -> String {
    value.map_or_else(|| UNKNOWN.to_owned(), |value| value.to_string())
}

fn format_list(items: impl Iterator<Item = String>) -> String {
    format!("[{}]", items.collect::<Vec<_>>().join(", "))
}
