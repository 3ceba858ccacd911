//! The members that the `zoo.cfg` of a standalone server lists by now.
#![allow(clippy::disallowed_methods, reason = "reads zoo.cfg and myid again")]

use std::path::Path;

use proto_status::tool::ConfigFile;

use crate::admin::AdminState;
use crate::config::QuorumServer;

pub(super) struct Membership {
    /// the absolute path of `zoo.cfg`
    pub(super) path: String,
    /// `None`: there is no `myid` yet
    pub(super) own_id: Option<i64>,
    pub(super) listed: Vec<QuorumServer>,
}

impl Membership {
    /// Returns `None` if the next start is standalone too.
    pub(super) async fn read(admin: &AdminState) -> Option<Self> {
        let file = admin.config_file.clone()?;
        tokio::task::spawn_blocking(move || Self::read_file(&file)).await.ok()?
    }

    fn read_file(file: &Path) -> Option<Self> {
        let path = std::path::absolute(file).ok()?.to_str()?.to_owned();
        let config = ConfigFile::read(&path).ok()?;
        let listed = config.ensemble().servers;
        if listed.len() < 2 {
            return None;
        }

        let myid = ConfigFile::read(&format!("{}/myid", config.value("dataDir")?));
        let own_id = myid.ok().and_then(|myid| myid.number("myid"));
        Some(Self { path, own_id, listed })
    }
}
