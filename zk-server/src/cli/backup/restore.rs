//! Restores a subtree through a client: compares the past with the running ensemble, and writes the difference.
//!
//! It deletes nothing. A restore that was interrupted continues when it is run again.

use std::collections::HashSet;

use bytes::Bytes;
use proto::zk::ErrorCode;
use proto::zk::acl::perms;
use proto::zk::client::ConnectString;
use proto::zk::path::parent;
use proto::zk::stat::Stat;
use service_common::zk_client::{ClientConfig, CreateMode, Error, Op, OwnedAcl, ZkClient};

use super::arguments::Options;
use super::configured_value;
use crate::cli::arguments::Arguments;
use crate::cli::fail::Failure;
use crate::cli::shell::client_config;
use crate::store::backup::{Past, Znode, is_within};
use crate::tree::ephemeral::{EphemeralType, ttl_of};

/// Bytes of one multi, well below the default of `jute.maxbuffer`.
const MAX_MULTI_BYTES: usize = 128 << 10;
/// Bytes of an operation in a multi apart from its path, data and ACL.
const OP_OVERHEAD_BYTES: usize = 64;
/// Child that is created and deleted to raise the counter of sequential znodes.
const COUNTER_CHILD: &str = "zkBackup-counter";
/// Digits that the server appends to the name of a sequential znode.
const SEQUENCE_DIGITS: usize = 10;

/// The steps of a restore, in the order of their execution. Paths are sorted with parents first.
#[derive(Debug, Default)]
struct Plan {
    create: Vec<String>,
    /// with the version that was compared
    set_data: Vec<(String, i32)>,
    /// with the number of the next sequential child
    raise_counter: Vec<(String, i32)>,
    set_acl: Vec<(String, i32)>,
    /// znodes that were created since
    newer: Vec<String>,
    ephemerals: usize,
}

pub(super) fn run(past: &Past, root: &str, options: &Options) -> Result<(), Failure> {
    if is_within(root, "/zookeeper") {
        return Err(Failure::new(
            "/zookeeper belongs to the servers, and is not restored",
        ));
    }
    let config = connection_config(options)?;
    let logins = read_logins(options)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::new(format!("no runtime: {error}")))?;
    runtime.block_on(async {
        let (server, timeout) = (config.connect.clone(), config.session_timeout);
        let connected = ZkClient::connect(config);
        let (zk, _events) = connected.map_err(|error| Failure::new(error.to_string()))?;
        if let Err(error) = zk.wait_connected(timeout).await {
            let why = zk.reach().describe_failures();
            return Err(Failure::new(format!(
                "No session with {server}: {error}. {why}"
            )));
        }
        for (scheme, secret) in &logins {
            zk.add_auth(scheme, Some(secret.as_bytes())).await;
        }
        out!("Restore of {root} at {} into {server}:", past.describe());
        let done = restore(&zk, past, root, options.is_executing).await;
        zk.close().await;
        done
    })
}

/// Collects the settings as `zkCli.sh` does, with the server of `zoo.cfg` as the default.
fn connection_config(options: &Options) -> Result<ClientConfig, Failure> {
    let value = |key| configured_value(options, key).ok().flatten();
    let mut args = Vec::new();
    if let Some(port) = value("clientPort") {
        let host = value("clientPortAddress").filter(|host| host != "0.0.0.0");
        args.push(match host.as_deref().unwrap_or("localhost") {
            host if host.contains(':') && !host.starts_with('[') => {
                format!("-server=[{host}]:{port}")
            }
            host => format!("-server={host}:{port}"),
        });
    }
    args.extend_from_slice(&options.connection);
    let config = client_config(&Arguments::parse(&args).map_err(Failure::new)?)?;
    let parsed = ConnectString::parse(&config.connect);
    if parsed.is_ok_and(|parsed| !matches!(parsed.chroot.as_str(), "" | "/")) {
        return Err(Failure::new(
            "The files have whole paths: write the chroot into the path of --restore, not into --server",
        ));
    }
    Ok(config)
}

/// Reads the schemes and secrets of `--auth-file`.
fn read_logins(options: &Options) -> Result<Vec<(String, String)>, Failure> {
    let Some(file) = &options.auth_file else {
        return Ok(Vec::new());
    };
    let bytes = std::fs::read(file).map_err(|error| Failure::new(format!("{file}: {error}")))?;
    let mut logins = Vec::new();
    for (number, line) in (1..).zip(proto::text::decode(&bytes).lines()) {
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let (scheme, secret) = line.split_once([' ', '\t']).ok_or_else(|| {
            Failure::new(format!("{file}, line {number}: write digest USER:PASSWORD"))
        })?;
        logins.push((scheme.to_owned(), secret.trim_start().to_owned()));
    }
    Ok(logins)
}

async fn restore(
    zk: &ZkClient,
    past: &Past,
    root: &str,
    is_executing: bool,
) -> Result<(), Failure> {
    let planned = Plan::compare(zk, past, root).await;
    let plan = planned.map_err(|error| explain_error(error, "Nothing was changed."))?;
    plan.print();
    let steps =
        plan.create.len() + plan.set_data.len() + plan.raise_counter.len() + plan.set_acl.len();
    if steps == 0 {
        out!("Nothing to restore.");
    } else if is_executing {
        let advice = "The restore is incomplete. Run the command again to continue it.";
        let executed = plan.execute(zk, past).await;
        executed.map_err(|error| explain_error(error, advice))?;
        out!("Restored {root} in {steps} step(s).");
    } else {
        out!("Nothing was changed. Add --execute to carry out these {steps} step(s).");
    }
    Ok(())
}

fn explain_error(error: Error, state: &str) -> Failure {
    let advice = match error.code() {
        Some(ErrorCode::NoAuth) => {
            " Log in with --auth-file or --client-configuration as a user that the ACLs allow."
        }
        Some(ErrorCode::Unimplemented) => " TTL znodes need extendedTypesEnabled=true.",
        _ => "",
    };
    Failure::new(format!("{}.{advice} {state}", Failure::from(error).message))
}

fn child_path(parent: &str, name: &str) -> String {
    format!("{}/{name}", parent.trim_end_matches('/'))
}

/// Returns the number of children that were ever created, which numbers the next sequential one.
fn sequence_counter(stat: &Stat) -> i64 {
    (i64::from(stat.cversion) + i64::from(stat.num_children)) / 2
}

/// Compares ACLs. A client without the right `a` gets `x` in the place of a password's hash.
fn is_same_acl(live: &[OwnedAcl], past: &[OwnedAcl]) -> bool {
    let is_same = |(live, past): (&OwnedAcl, &OwnedAcl)| {
        let user = live
            .id
            .strip_suffix(":x")
            .filter(|_| live.scheme == "digest");
        let is_same_id = live.id == past.id || user == past.id.split(':').next();
        live.perms == past.perms && live.scheme == past.scheme && is_same_id
    };
    live.len() == past.len() && live.iter().zip(past).all(is_same)
}

fn is_allowed_to_world(acl: &[OwnedAcl], rights: i32) -> bool {
    let mut entries = acl.iter();
    entries.any(|entry| entry.scheme == "world" && entry.perms & rights == rights)
}

impl Plan {
    async fn compare(zk: &ZkClient, past: &Past, root: &str) -> Result<Self, Error> {
        zk.sync("/").await?;
        let mut plan = Self::default();
        for (end, _) in root.match_indices('/').skip(1) {
            if zk.exists(&root[..end], false).await?.is_none() {
                plan.create.push(root[..end].to_owned());
            }
        }
        let mut missing = HashSet::new();
        for path in past.paths(root) {
            let Some(node) = past.get(&path).filter(|_| !is_within(&path, "/zookeeper")) else {
                continue;
            };
            if node.kind == EphemeralType::Normal {
                plan.ephemerals += 1;
                continue;
            }
            let live = match missing.contains(parent(&path)) {
                true => None,
                false => zk.exists(&path, false).await?,
            };
            let children = past.children(&path);
            // Names that only look sequential have numbers that the parent has not reached.
            let numbers = children.iter().filter_map(|name| {
                let digits = name.get(name.len().checked_sub(SEQUENCE_DIGITS)?..)?;
                let number = digits.parse::<i32>().ok();
                number.filter(|number| (0..node.stat.cversion).contains(number))
            });
            let next = numbers.max().map_or(0, |highest| highest + 1);
            if i64::from(next) > live.as_ref().map_or(0, sequence_counter) {
                plan.raise_counter.push((path.clone(), next));
            }
            match live {
                None => {
                    if !children.is_empty() {
                        missing.insert(path.clone());
                    }
                    plan.create.push(path);
                }
                Some(stat) if stat.ephemeral_owner != 0 => plan.newer.push(path),
                Some(_) => plan.compare_znode(zk, &path, &node, &children).await?,
            }
        }
        Ok(plan)
    }

    async fn compare_znode(
        &mut self,
        zk: &ZkClient,
        path: &str,
        node: &Znode<'_>,
        children: &[String],
    ) -> Result<(), Error> {
        let (data, stat) = zk.get_data(path, false).await?;
        if data.as_deref().unwrap_or_default() != node.data.unwrap_or_default() {
            self.set_data.push((path.to_owned(), stat.version));
        }
        let (acl, stat) = zk.get_acl(path).await?;
        if !is_same_acl(&acl, &node.acl) {
            self.set_acl.push((path.to_owned(), stat.aversion));
        }
        if stat.num_children > 0 {
            let (mut names, _) = zk.get_children(path, false).await?;
            names.retain(|name| children.binary_search(name).is_err());
            names.sort_unstable();
            let newer = names.iter().map(|name| child_path(path, name));
            self.newer.extend(newer);
        }
        Ok(())
    }

    fn print(&self) {
        for path in &self.create {
            out!("create {path}");
        }
        for (path, _) in &self.set_data {
            out!("overwrite the data of {path}");
        }
        for (path, next) in &self.raise_counter {
            out!("number the sequential children of {path} from {next} on");
        }
        for (path, _) in &self.set_acl {
            out!("overwrite the ACL of {path}");
        }
        for path in &self.newer {
            out!("keep {path}, which is newer");
        }
        if self.ephemerals > 0 {
            out!("leave out {} ephemeral znode(s)", self.ephemerals);
        }
    }

    async fn execute(&self, zk: &ZkClient, past: &Past) -> Result<(), Error> {
        let parents: HashSet<&str> = self.create.iter().map(|path| parent(path)).collect();
        let mut batch = Batch::new(zk);
        let mut widened = Vec::new();
        for path in &self.create {
            let Some(node) = past.get(path) else { continue };
            if parents.contains(path.as_str())
                && !is_allowed_to_world(&node.acl, perms::CREATE | perms::DELETE)
            {
                batch.flush().await?;
                if create_guarded_parent(zk, path, &node).await? {
                    widened.push((path.clone(), 0));
                }
            } else {
                batch.push(create(path, &node, None)).await?;
            }
        }
        batch.flush().await?;
        for (path, version) in &self.set_data {
            let data = past.get(path).and_then(|node| node.data);
            zk.set_data(path, data, *version).await?;
        }
        for (path, next) in &self.raise_counter {
            let reached = zk
                .exists(path, false)
                .await?
                .as_ref()
                .map_or(0, sequence_counter);
            raise_counter(zk, path, i64::from(*next) - reached).await?;
        }
        for (path, version) in widened.iter().chain(&self.set_acl) {
            let acl = past.get(path).map(|node| node.acl).unwrap_or_default();
            zk.set_acl(path, &acl, *version).await?;
        }
        Ok(())
    }
}

fn create(path: &str, node: &Znode<'_>, further_acl: Option<OwnedAcl>) -> Op {
    let (mode, ttl) = match node.kind {
        EphemeralType::Container => (CreateMode::Container, 0),
        EphemeralType::Ttl => {
            let ttl = ttl_of(node.stat.ephemeral_owner);
            (CreateMode::PersistentWithTtl, ttl)
        }
        EphemeralType::Void | EphemeralType::Normal => (CreateMode::Persistent, 0),
    };
    Op::Create {
        path: path.to_owned(),
        data: node.data.map(Bytes::copy_from_slice),
        acl: node.acl.iter().cloned().chain(further_acl).collect(),
        mode,
        ttl,
    }
}

/// Creates a znode whose ACL may forbid its children, with an entry for this client. Returns whether it has one.
///
/// A client without a login is `world`. It adds that entry only where all clients may read the data anyway.
async fn create_guarded_parent(zk: &ZkClient, path: &str, node: &Znode<'_>) -> Result<bool, Error> {
    let rights = perms::CREATE | perms::DELETE | perms::ADMIN;
    let own = OwnedAcl::new(rights, "auth", "");
    match send(zk, &[create(path, node, Some(own))]).await {
        Err(error) if error.code() == Some(ErrorCode::InvalidAcl) => {}
        done => return done.map(|()| true),
    }
    let is_public = is_allowed_to_world(&node.acl, perms::READ);
    let world = is_public.then(|| OwnedAcl::new(rights, "world", "anyone"));
    send(zk, &[create(path, node, world)]).await?;
    Ok(is_public)
}

/// Creates and deletes a child `count` times. Otherwise a new sequential child could get the name of a restored one.
async fn raise_counter(zk: &ZkClient, path: &str, mut count: i64) -> Result<(), Error> {
    let child = child_path(path, COUNTER_CHILD);
    let pair = [
        Op::Create {
            path: child.clone(),
            data: None,
            acl: vec![OwnedAcl::OPEN],
            mode: CreateMode::Persistent,
            ttl: 0,
        },
        Op::Delete {
            path: child.clone(),
            version: -1,
        },
    ];
    let pairs_per_multi = (MAX_MULTI_BYTES / (2 * (child.len() + OP_OVERHEAD_BYTES))).max(1);
    while count > 0 {
        let pairs = pairs_per_multi.min(usize::try_from(count).unwrap_or(usize::MAX));
        let ops: Vec<Op> = pair.iter().cycle().take(2 * pairs).cloned().collect();
        send(zk, &ops).await?;
        count -= pairs as i64;
    }
    Ok(())
}

/// Sends a multi. Its error names the znode that caused it.
async fn send(zk: &ZkClient, ops: &[Op]) -> Result<(), Error> {
    match zk.multi(ops).await {
        Err(Error::Multi { code, index }) => {
            let path = match ops.get(index) {
                Some(Op::Create { path, .. } | Op::Delete { path, .. }) => Some(path.clone()),
                _ => None,
            };
            Err(Error::Keeper { code, path })
        }
        done => done.map(drop),
    }
}

/// Gathers creations into multis, so that many share one sync of the servers' logs.
struct Batch<'a> {
    zk: &'a ZkClient,
    ops: Vec<Op>,
    bytes: usize,
}

impl<'a> Batch<'a> {
    fn new(zk: &'a ZkClient) -> Self {
        Self {
            zk,
            ops: Vec::new(),
            bytes: 0,
        }
    }

    async fn push(&mut self, op: Op) -> Result<(), Error> {
        let mut bytes = OP_OVERHEAD_BYTES;
        if let Op::Create {
            path, data, acl, ..
        } = &op
        {
            let acl = acl.iter().map(|entry| entry.id.len() + OP_OVERHEAD_BYTES);
            bytes += path.len() + data.as_ref().map_or(0, Bytes::len) + acl.sum::<usize>();
        }
        if self.bytes + bytes > MAX_MULTI_BYTES {
            self.flush().await?;
        }
        self.bytes += bytes;
        self.ops.push(op);
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), Error> {
        self.bytes = 0;
        send(self.zk, &std::mem::take(&mut self.ops)).await
    }
}
