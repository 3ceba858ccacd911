//! Operations of the broker in ZooKeeper, through its current session. Decides nothing. Mirrors
//! kafka.zk.KafkaZkClient and AdminZkClient.

use std::collections::BTreeMap;
use std::sync::Arc;

use arc_swap::ArcSwapOption;
use bytes::Bytes;
use proto::zk::ErrorCode;
use proto::zk::stat::Stat;
use proto_client::zk_client::{CreateMode, Error, Op, OwnedAcl, States, ZkClient};
use proto_runtime::process::pause::pause;
use tracing::error;

use super::json::{self, TopicAssignment};
use super::{paths, settings};
use proto_runtime::join_bounded::try_join_bounded;

/// Target of log lines: `logging.yaml` and the broker's table of loggers have this name.
const LOGGER: &str = "broker::zk";

/// Bytes that ZooKeeper's servers accept in one request, unless their jute.maxbuffer is set: on more they close the
/// connection.
pub const MAX_REQUEST_BYTES: usize = 0xf_ffff;

/// The size of an assignment that leaves room for the paths, rights and configuration in its request.
const MAX_SURE_TOPIC_BYTES: usize = MAX_REQUEST_BYTES - 4096;

/// A znode's content.
pub type Node = (Bytes, Stat);

/// Why an operation could not be done.
#[derive(Debug, thiserror::Error)]
pub enum ZkError {
    #[error("there is no session with ZooKeeper at the moment")]
    Down,
    #[error(transparent)]
    Client(#[from] Error),
    #[error(transparent)]
    Json(#[from] json::JsonError),
    #[error(
        "the topic would take {0} bytes, and its servers accept no more than their jute.maxbuffer \
         ({MAX_REQUEST_BYTES} bytes where it is not set): ask for fewer partitions or replicas"
    )]
    TooLong(usize),
    /// a change that would replace unreadable settings
    #[error("{0}")]
    UnknownSettings(String),
    #[error("another client has changed these settings meanwhile: repeat the command")]
    ChangedSettings,
}

impl ZkError {
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Client(error) => error.code(),
            _ => None,
        }
    }

    /// There is no connection or no session: not an answer of ZooKeeper's.
    pub fn is_unreachable(&self) -> bool {
        match self {
            Self::Down => true,
            Self::Client(error) => {
                error.is_connection_loss() || error.code() == Some(ErrorCode::SessionExpired)
            }
            Self::Json(_) | Self::TooLong(_) | Self::UnknownSettings(_) | Self::ChangedSettings => {
                false
            }
        }
    }

    pub fn has_code(&self, code: ErrorCode) -> bool {
        self.code() == Some(code)
    }
}

/// The session of the moment; replaced when it has expired.
#[derive(Debug, Default)]
pub struct ZkAccess {
    client: ArcSwapOption<ZkClient>,
}

impl ZkAccess {
    pub fn set(&self, client: Option<ZkClient>) {
        self.client.store(client.map(Arc::new));
    }

    pub fn client(&self) -> Result<ZkClient, ZkError> {
        self.client.load().as_deref().cloned().ok_or(ZkError::Down)
    }

    /// Whether a server answers now.
    pub fn is_connected(&self) -> bool {
        let client = self.client.load();
        client.as_ref().is_some_and(|client| client.state() == States::Connected)
    }

    /// Writes one entity's configuration and the notification for all brokers atomically, since the caller may be cancelled
    /// at any moment. If the new configuration is derived from one that was read `before`, that one must still be stored.
    pub async fn set_config(
        &self,
        entity: &str,
        before: Option<&BTreeMap<String, String>>,
        config: &BTreeMap<String, String>,
    ) -> Result<(), ZkError> {
        let client = self.client()?;
        let config = settings::check_replacement(&client, entity, config).await?;
        let config = config.map_err(ZkError::UnknownSettings)?;
        let path = format!("/config/{entity}");
        let data = json::encode_config(&config);
        let notification = config_change_op(entity);
        let create = [create_op(path.clone(), data.clone()), notification.clone()];

        loop {
            if let Some(version) = find_config_version(&client, &path, before, &config).await? {
                let set =
                    Op::SetData { path: path.clone(), data: Some(data.clone().into()), version };
                let set = [set, notification.clone()];
                match retry(|| client.multi(&set)).await {
                    Err(Error::Multi { code: ErrorCode::BadVersion, .. }) => continue,
                    // A removal is a change too: the write must not bring a revoked credential back.
                    Err(Error::Multi { index: 0, code: ErrorCode::NoNode }) if before.is_some() => {
                        continue;
                    }
                    Err(Error::Multi { code: ErrorCode::NoNode, .. }) => {}
                    done => return Ok(done.map(drop)?),
                }
            }

            // before the first broker, there is no place for notifications either
            create_all(&client, paths::CONFIG_CHANGES, None).await?;
            if let Some((above, _)) = path.rsplit_once('/') {
                create_all(&client, above, None).await?;
            }

            match retry(|| client.multi(&create)).await {
                Err(Error::Multi { index: 0, code: ErrorCode::NodeExists }) => {}
                done => return Ok(done.map(drop)?),
            }
        }
    }

    /// Creates a topic: its configuration and its assignment, in one step.
    pub async fn create_topic(
        &self,
        name: &str,
        assignment: &TopicAssignment,
        config: &BTreeMap<String, String>,
    ) -> Result<(), ZkError> {
        self.create_topic_with(name, assignment, config, &[]).await
    }

    /// Creates a topic and the znodes `below` it, in one step.
    pub async fn create_topic_with(
        &self,
        name: &str,
        assignment: &TopicAssignment,
        config: &BTreeMap<String, String>,
        below: &[Op],
    ) -> Result<(), ZkError> {
        let client = self.client()?;
        let config_path = paths::topic_config(name);
        let config = json::encode_config(config);
        let assignment = assignment.encode();
        loop {
            // a topic that was deleted by hand may have left its configuration
            let left = retry(|| client.exists(&config_path, false)).await?;
            let (config, otherwise) = match left {
                Some(_) => (
                    Op::SetData {
                        path: config_path.clone(),
                        data: Some(config.clone().into()),
                        version: -1,
                    },
                    ErrorCode::NoNode,
                ),
                None => (create_op(config_path.clone(), config.clone()), ErrorCode::NodeExists),
            };

            let topic = create_op(paths::topic(name), assignment.clone());
            let ops = [&[config, topic], below].concat();
            match write_topic(&client, &ops, name, &assignment).await {
                // another client is deleting or creating the same topic
                Err(ZkError::Client(Error::Multi { index: 0, code })) if code == otherwise => {}
                done => return done,
            }
        }
    }

    /// Replaces a topic's assignment, if its znode still has this version.
    pub async fn set_topic(
        &self,
        name: &str,
        assignment: &TopicAssignment,
        version: i32,
    ) -> Result<(), ZkError> {
        let client = self.client()?;
        let assignment = assignment.encode();
        let data = Some(assignment.clone().into());
        let set = Op::SetData { path: paths::topic(name), data, version };
        write_topic(&client, &[set], name, &assignment).await
    }

    pub async fn read_topic(&self, name: &str) -> Result<Option<(TopicAssignment, i32)>, ZkError> {
        let client = self.client()?;
        match get(&client, &paths::topic(name), false).await? {
            Some((data, stat)) => Ok(Some((TopicAssignment::decode(&data)?, stat.version))),
            None => Ok(None),
        }
    }

    pub async fn is_marked_for_deletion(&self, topic: &str) -> Result<bool, ZkError> {
        let client = self.client()?;
        let path = paths::delete_topic(topic);
        let marked = retry(|| client.exists(&path, false)).await?;
        Ok(marked.is_some())
    }

    /// Asks the controller to delete a topic.
    pub async fn request_deletion(&self, name: &str) -> Result<(), ZkError> {
        let client = self.client()?;
        let path = paths::delete_topic(name);
        let acl = [OwnedAcl::OPEN];
        retry(|| client.create(&path, None, &acl, CreateMode::Persistent)).await?;
        Ok(())
    }

    /// Reports to the controller that a log directory of this broker has failed.
    pub async fn report_log_dir_failure(&self, broker: i32) -> Result<(), ZkError> {
        let client = self.client()?;
        let prefix = format!("{}/log_dir_event_", paths::LOG_DIR_EVENTS);
        let data = json::encode_log_dir_event(broker);
        let acl = [OwnedAcl::OPEN];
        let mode = CreateMode::PersistentSequential;
        retry(|| client.create(&prefix, Some(&data), &acl, mode)).await?;
        Ok(())
    }

    /// Configuration of an entity such as `topics/T`, or an empty map if it has none.
    pub async fn read_config(&self, entity: &str) -> Result<BTreeMap<String, String>, ZkError> {
        let client = self.client()?;
        let node = get(&client, &format!("/config/{entity}"), false).await?;
        Ok(node.map(|(data, _)| json::decode_config(&data)).unwrap_or_default())
    }
}

/// Returns the version with which `after` may replace a configuration, or `None` if its znode is missing.
pub(super) async fn find_config_version(
    client: &ZkClient,
    path: &str,
    before: Option<&BTreeMap<String, String>>,
    after: &BTreeMap<String, String>,
) -> Result<Option<i32>, ZkError> {
    let Some(before) = before else { return Ok(Some(-1)) };
    retry(|| client.sync("/")).await?;
    let node = get(client, path, false).await?;
    let now = node.as_ref().map(|(data, _)| json::decode_config(data)).unwrap_or_default();
    // A write whose answer was lost has stored `after` already.
    if now != *before && now != *after {
        return Err(ZkError::ChangedSettings);
    }
    Ok(node.map(|(_, stat)| stat.version))
}

/// Carries out operations that store a topic's assignment.
async fn write_topic(
    client: &ZkClient,
    ops: &[Op],
    name: &str,
    assignment: &[u8],
) -> Result<(), ZkError> {
    // A server closes the connection at each try of a request that is too long.
    let written = if assignment.len() > MAX_SURE_TOPIC_BYTES {
        client.multi(ops).await.map(drop)
    } else {
        write_once(client, ops, &paths::topic(name), Some(assignment)).await
    };
    written.map_err(|error| topic_write_error(error, assignment.len()))
}

/// Why a topic's assignment of this length was not written.
pub fn topic_write_error(error: Error, length: usize) -> ZkError {
    if error.is_connection_loss() && length > MAX_SURE_TOPIC_BYTES {
        ZkError::TooLong(length)
    } else {
        error.into()
    }
}

/// Tells all brokers that an entity's configuration has changed.
pub fn config_change_op(entity: &str) -> Op {
    Op::Create {
        path: format!("{}/config_change_", paths::CONFIG_CHANGES),
        data: Some(json::encode_config_change(entity).into()),
        acl: vec![OwnedAcl::OPEN],
        mode: CreateMode::PersistentSequential,
        ttl: -1,
    }
}

pub fn create_op(path: String, data: Vec<u8>) -> Op {
    let acl = vec![OwnedAcl::OPEN];
    let mode = CreateMode::Persistent;
    Op::Create { path, data: Some(data.into()), acl, mode, ttl: -1 }
}

/// Repeats an operation that may be repeated while connections come and go; the session's end
/// ends it.
pub async fn retry<T, F>(mut call: impl FnMut() -> F) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    loop {
        match call().await {
            Err(error) if error.is_connection_loss() => {
                pause(std::time::Duration::from_millis(100)).await;
            }
            done => return done,
        }
    }
}

/// Repeats a conditional write as [`retry`] does. A repetition fails if only the first answer was lost. So the write then counts
/// as done if the znode at `path` has its `result`. `None` stands for a deleted znode.
pub async fn write_once(
    client: &ZkClient,
    ops: &[Op],
    path: &str,
    result: Option<&[u8]>,
) -> Result<(), Error> {
    let mut tries = 0;
    let written = retry(|| {
        tries += 1;
        client.multi(ops)
    })
    .await;

    if written.is_err() && tries > 1 {
        let node = get(client, path, false).await?;
        if node.as_ref().map(|(data, _)| &data[..]) == result {
            return Ok(());
        }
    }
    written.map(drop)
}

/// Reads a znode. Returns `None` if it does not exist.
pub async fn get(client: &ZkClient, path: &str, watch: bool) -> Result<Option<Node>, Error> {
    match retry(|| client.get_data(path, watch)).await {
        Ok((data, stat)) => Ok(Some((data.unwrap_or_default(), stat))),
        Err(error) if error.code() == Some(ErrorCode::NoNode) => Ok(None),
        Err(error) => Err(error),
    }
}

/// A znode's children; none if it is not there.
pub async fn children(client: &ZkClient, path: &str, watch: bool) -> Result<Vec<String>, Error> {
    match retry(|| client.get_children(path, watch)).await {
        Ok((children, _)) => Ok(children),
        Err(error) if error.code() == Some(ErrorCode::NoNode) => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}

/// Turns the result of a read into `None` if the znode's ACL has refused it.
pub fn unless_refused<T>(read: Result<T, Error>) -> Result<Option<T>, Error> {
    match read {
        Err(error) if error.code() == Some(ErrorCode::NoAuth) => Ok(None),
        read => read.map(Some),
    }
}

/// Reads a znode, and treats one without read permission as missing, so that a foreign znode does not fail the whole
/// operation.
pub async fn get_readable(
    client: &ZkClient,
    path: &str,
    watch: bool,
) -> Result<Option<Node>, Error> {
    match get(client, path, watch).await {
        Err(error) if error.code() == Some(ErrorCode::NoAuth) => {
            error!(target: LOGGER, "{path} may not be read by this broker and is passed over: look at its ACL");
            Ok(None)
        }
        done => done,
    }
}

/// Many znodes at once, in the order of the paths, without those that may not be read.
pub async fn get_all(
    client: &ZkClient,
    paths: Vec<String>,
    watch: bool,
) -> Result<Vec<Option<Node>>, Error> {
    let reads = paths.iter().map(|path| get_readable(client, path, watch));
    try_join_bounded(reads.collect()).await
}

/// Creates a znode and what is missing above it; one that exists stays as it is.
pub async fn create_all(client: &ZkClient, path: &str, data: Option<&[u8]>) -> Result<(), Error> {
    let mut ends: Vec<usize> = path.match_indices('/').map(|(at, _)| at).skip(1).collect();
    ends.push(path.len());
    let acl = [OwnedAcl::OPEN];

    // from the bottom up until something is there, then down again
    let mut missing = ends.len();
    while missing > 0 {
        let (part, data) = path_prefix_and_data(path, ends[missing - 1], data);
        match retry(|| client.create(part, data, &acl, CreateMode::Persistent)).await {
            Ok(_) => break,
            Err(error) if error.code() == Some(ErrorCode::NodeExists) => break,
            // a client without the create permission may still use a znode that exists
            Err(error) if error.code() == Some(ErrorCode::NoAuth) => {
                match retry(|| client.exists(part, false)).await? {
                    Some(_) => break,
                    None => return Err(error),
                }
            }
            Err(error) if error.code() == Some(ErrorCode::NoNode) => missing -= 1,
            Err(error) => return Err(error),
        }
    }

    for end in &ends[missing.min(ends.len())..] {
        let (part, data) = path_prefix_and_data(path, *end, data);
        match retry(|| client.create(part, data, &acl, CreateMode::Persistent)).await {
            Err(error) if error.code() != Some(ErrorCode::NodeExists) => return Err(error),
            _ => {}
        }
    }
    Ok(())
}

fn path_prefix_and_data<'a>(
    path: &'a str,
    end: usize,
    data: Option<&'a [u8]>,
) -> (&'a str, Option<&'a [u8]>) {
    (&path[..end], if end == path.len() { data } else { None })
}
