//! The file `cluster.json` of a backup, which has the ids and the settings of each machine.

use serde::{Deserialize, Serialize};

use crate::Failure;
use crate::facts::{ServerLayout, Service};
use crate::settings::Settings;

pub(crate) const VERSION: u32 = 1;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct SavedCluster {
    pub version: u32,
    pub cluster_id: Option<String>,
    /// The certificates of the two authorities in the backup's keys. They are empty for a cluster without TLS.
    pub authority: String,
    pub users_authority: String,
    pub machines: Vec<SavedMachine>,
    /// The machines that have answered in no run. A restore sets them up like a new card.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unsaved: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct SavedMachine {
    pub name: String,
    /// A single server may have no id.
    pub myid: Option<i64>,
    pub broker_id: i64,
    pub zookeeper: SavedServer,
    pub kafka: SavedServer,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct SavedServer {
    pub settings: Settings,
    /// The text of `tls/authority.pem`, without white space.
    pub trusts: String,
    /// `None` in a backup of release 1.4.0 or earlier.
    pub layout: Option<ServerLayout>,
}

/// A finished run in the folder of a backup.
#[derive(Debug, Clone, Copy, PartialEq, Deserialize)]
pub(crate) struct SavedRun {
    pub number: u32,
    pub is_complete: bool,
}

impl SavedCluster {
    pub(crate) fn parse(text: &str) -> Result<Self, Failure> {
        let value: serde_json::Value = serde_json::from_str(text)?;
        if value["version"] != VERSION {
            return Err(Failure::BackupVersion);
        }
        Ok(serde_json::from_value(value)?)
    }

    pub(crate) fn machine(&self, name: &str) -> Option<&SavedMachine> {
        self.machines.iter().find(|machine| machine.name == name)
    }
}

impl SavedMachine {
    pub(crate) fn server(&self, service: Service) -> &SavedServer {
        service.pick(&self.zookeeper, &self.kafka)
    }
}
