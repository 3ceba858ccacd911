//! Operations of clients, as frames on their connections.

use harness::zk::oracle::{Acls, Request};
use proto::jute::Jute;
use proto::zk::OpCode;
use proto::zk::request::{CreateMode, ReconfigRequest};

use super::history::WatchKind;

/// Minimum lifetime of nodes with a TTL.
pub const TTL_MS: i64 = 1500;

/// One request of the workload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Operation {
    Create {
        path: String,
        data: Vec<u8>,
        mode: CreateMode,
        acl: Acls,
    },
    Set {
        path: String,
        data: Vec<u8>,
        version: i32,
    },
    Delete {
        path: String,
        version: i32,
    },
    /// checks, sets, creations and deletions that come together or not at all
    Multi {
        parts: Vec<Operation>,
    },
    /// on its own: refused, and never logged
    Check {
        path: String,
        version: i32,
    },
    /// a watch of this session is given up
    Unwatch {
        path: String,
        kind: WatchKind,
    },
    Reconfig {
        joining: String,
        leaving: String,
        members: Option<String>,
    },
    Data {
        path: String,
        watch: bool,
    },
    Exists {
        path: String,
        watch: bool,
    },
    Children {
        path: String,
        watch: bool,
    },
    Sync,
    Close,
}

impl Operation {
    pub fn is_write(&self) -> bool {
        matches!(
            self,
            Self::Create { .. }
                | Self::Set { .. }
                | Self::Delete { .. }
                | Self::Multi { .. }
                | Self::Reconfig { .. }
                | Self::Close
        )
    }

    pub fn request(&self) -> Request {
        match self {
            Self::Create { path, data, mode, acl } => match mode {
                CreateMode::PersistentWithTtl => {
                    Request::create_ttl(path, Some(data), *acl, mode.flag(), TTL_MS)
                }
                CreateMode::Container => {
                    Request::create(OpCode::CreateContainer, path, Some(data), *acl, mode.flag())
                }
                _ => Request::create(OpCode::Create, path, Some(data), *acl, mode.flag()),
            },
            Self::Set { path, data, version } => Request::set(path, Some(data), *version),
            Self::Delete { path, version } => Request::delete(path, *version),
            Self::Multi { parts } => {
                let parts: Vec<Request> = parts.iter().map(Self::request).collect();
                Request::multi(OpCode::Multi, &parts)
            }
            Self::Check { path, version } => Request::check(path, *version),
            Self::Unwatch { path, kind } => {
                let kind = match kind {
                    WatchKind::Child => 1,
                    WatchKind::Data => 2,
                };
                Request::watches(OpCode::RemoveWatches, path, kind)
            }
            Self::Reconfig { joining, leaving, members } => Request::raw(
                OpCode::Reconfig.code(),
                ReconfigRequest {
                    joining_servers: Some(joining),
                    leaving_servers: Some(leaving),
                    new_members: members.as_deref(),
                    cur_config_id: -1,
                }
                .to_vec(),
            ),
            Self::Data { path, watch } => Request::read(OpCode::GetData, path, *watch),
            Self::Exists { path, watch } => Request::read(OpCode::Exists, path, *watch),
            Self::Children { path, watch } => Request::read(OpCode::GetChildren, path, *watch),
            Self::Sync => Request::path(OpCode::Sync, "/"),
            Self::Close => Request::close_session(),
        }
    }
}
