//! The znodes of a subtree at a moment: a snapshot from before it, and the log up to it.
//!
//! Only the subtree and its ancestors are kept in memory.

use jiff::{Timestamp, ZonedDateTime};
use proto::zk::acl::Acl;
use proto::zk::client::OwnedAcl;
use proto::zk::stat::StatPersisted;
use proto::zk::txn::TxnHeader;
use proto_runtime::format::local_time::{LocalTime, system_zone};
use proto_runtime::process::progress::{self, Unit};
use zk_service::ids::Zxid;
use zk_service::image::{ImageNode, ImageSink, ZxidDigest};
use zk_service::store::names::Named;
use zk_service::store::real::RealDisk;
use zk_service::store::snapshot;
use zk_service::tree::ephemeral::EphemeralType;
use zk_service::tree::nodes::NodeId;
use zk_service::tree::txn::Body;
use zk_service::tree::{Database, EphemeralTypes};

use super::transactions::{Transactions, find_boundary, operations, unreadable_error};
use super::{BackupError, Folders, SnapshotError};

/// Files of any server are read, so the marks of TTL znodes are understood.
const TYPES: EphemeralTypes = EphemeralTypes { extended: true, emulate_353: false };

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    /// after this transaction
    Zxid(Zxid),
    /// milliseconds since 1970
    Time(i64),
    /// after the last transaction of the files
    End,
}

impl Moment {
    fn includes(self, zxid: i64, time_ms: i64) -> bool {
        match self {
            Self::Zxid(moment) => zxid <= moment.0,
            Self::Time(moment) => time_ms <= moment,
            Self::End => true,
        }
    }

    /// Returns the zxid after which the logs have the changes since this moment.
    pub fn last_logged(self, folders: &Folders) -> Result<Zxid, BackupError> {
        let found = find_boundary(folders, &|header| self.includes(header.zxid, header.time))?;
        Ok(Zxid(found.last.map_or(-1, |header| header.zxid)))
    }
}

/// Formats milliseconds since 1970 as local time, in a form that `--at` reads. A time that occurs twice gets its offset.
pub fn format_time(time_ms: i64) -> String {
    let zone = system_zone();
    let local = LocalTime::from_millis(time_ms).to_string();
    let zoned =
        Timestamp::from_millisecond(time_ms).map(|time| time.to_zoned_datetime(zone.clone()));
    let is_repeated =
        |zoned: &ZonedDateTime| zone.to_ambiguous_timestamp(zoned.datetime()).is_ambiguous();
    let offset = zoned.ok().filter(is_repeated);
    let offset = offset.map(|zoned| zoned.strftime("%:z").to_string());
    local.replace(',', ".") + &offset.unwrap_or_default()
}

/// Whether `path` is `top` or lies below it.
pub fn is_within(path: &str, top: &str) -> bool {
    let rest = path.strip_prefix(top);
    top == "/" || rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// The znodes to keep: `root`, its ancestors, and up to `levels` levels below it.
#[derive(Debug, Clone, Copy)]
pub struct Scope<'a> {
    pub root: &'a str,
    pub levels: usize,
}

impl Scope<'_> {
    fn contains(&self, path: &str) -> bool {
        let depth = |path: &str| path.trim_end_matches('/').matches('/').count();
        is_within(self.root, path)
            || is_within(path, self.root) && depth(path) - depth(self.root) <= self.levels
    }

    fn is_changed_by(&self, operation: &Body<'_>) -> bool {
        match operation {
            Body::Create(create) => self.contains(create.path),
            Body::Delete { path } | Body::SetData { path, .. } | Body::SetAcl { path, .. } => {
                self.contains(path)
            }
            Body::CloseSession(_) => true,
            _ => false,
        }
    }
}

#[derive(Debug)]
pub struct Znode<'a> {
    pub data: Option<&'a [u8]>,
    pub acl: Vec<OwnedAcl>,
    pub stat: StatPersisted,
    pub kind: EphemeralType,
}

/// A transaction or a snapshot, with its time.
#[derive(Debug, Clone, Copy)]
pub struct Point {
    zxid: Zxid,
    time_ms: i64,
}

impl Point {
    fn from_header(header: TxnHeader) -> Self {
        Self { zxid: Zxid(header.zxid), time_ms: header.time }
    }

    fn from_snapshot(file: &Named) -> Self {
        Self { zxid: file.zxid, time_ms: file.modified_ms }
    }

    pub(super) fn describe(self) -> String {
        format!("{:#x} ({})", self.zxid.0, format_time(self.time_ms))
    }
}

#[derive(Debug)]
pub struct Past {
    point: Point,
    /// zxid of the snapshot that was loaded
    pub(super) base: Zxid,
    database: Database,
}

impl Past {
    pub fn load(folders: &Folders, moment: Moment, scope: Scope<'_>) -> Result<Self, BackupError> {
        let snapshots = folders.snapshots()?;
        let Some(oldest) = snapshots.first() else {
            return Err(BackupError::NoSnapshot(folders.snapshot_dir.clone()));
        };

        let point = locate_moment(folders, &snapshots, moment)?.filter(|at| at.zxid >= oldest.zxid);
        let Some(point) = point else {
            return Err(BackupError::BeforeFiles {
                dir: folders.snapshot_dir.clone(),
                first: Point::from_snapshot(oldest),
            });
        };

        let mut errors = Vec::new();
        for file in snapshots.iter().rev().filter(|f| f.zxid <= point.zxid) {
            match load_snapshot(file, point.zxid, scope) {
                Ok(mut database) => {
                    replay(folders, &snapshots, &mut database, point.zxid, scope)?;
                    let base = file.zxid;
                    return Ok(Self { point, base, database });
                }
                Err(error) => errors.push(error),
            }
        }
        Err(BackupError::NoSnapshotBefore { point, errors })
    }

    /// Names the last transaction and its time.
    pub fn describe(&self) -> String {
        self.point.describe()
    }

    pub fn zxid(&self) -> Zxid {
        self.point.zxid
    }

    pub(super) fn contains(&self, path: &str) -> bool {
        self.database.tree().find(path).is_some()
    }

    pub fn get(&self, path: &str) -> Option<Znode<'_>> {
        let tree = self.database.tree();
        let node = tree.node(tree.find(path)?);
        let owned = |acl: Acl<'_>| OwnedAcl::new(acl.perms, acl.id.scheme, acl.id.id);
        Some(Znode {
            data: node.data(),
            acl: tree.acls().get_ref(node.acl).iter().map(owned).collect(),
            stat: node.stat(),
            kind: TYPES.classify(node.stat().ephemeral_owner),
        })
    }

    /// Returns the names of a znode's children, sorted.
    pub fn children(&self, path: &str) -> Vec<String> {
        let tree = self.database.tree();
        let parent = tree.find(path).into_iter();
        let name = |id: NodeId| String::from_utf8_lossy(tree.node(id).name()).into_owned();
        let mut names: Vec<String> =
            parent.flat_map(|id| tree.arena().children(id)).map(name).collect();
        names.sort_unstable();
        names
    }

    /// Walks over `root` and all paths below it: parents first, siblings sorted.
    pub fn paths(&self, root: &str) -> impl Iterator<Item = String> {
        let mut stack = Vec::from_iter(self.get(root).map(|_| root.to_owned()));
        std::iter::from_fn(move || {
            let path = stack.pop()?;
            let parent = path.trim_end_matches('/');
            let children = self.children(&path).into_iter().rev();
            stack.extend(children.map(|name| format!("{parent}/{name}")));
            Some(path)
        })
    }
}

/// Finds the last change up to `moment`. Fails where the files miss the changes around it.
fn locate_moment(
    folders: &Folders,
    snapshots: &[Named],
    moment: Moment,
) -> Result<Option<Point>, BackupError> {
    let found = find_boundary(folders, &|header| moment.includes(header.zxid, header.time))?;
    let mut last = found.last.map(Point::from_header);
    let next = found.next.map(Point::from_header);

    // A snapshot between two neighbours of the log replaces transactions that the log does not have.
    let mut skipped = None;
    for snapshot in snapshots.iter().map(Point::from_snapshot) {
        let is_between = last.is_none_or(|last| snapshot.zxid > last.zxid)
            && next.is_none_or(|next| snapshot.zxid < next.zxid);
        if is_between && moment.includes(snapshot.zxid.0, snapshot.time_ms) {
            last = Some(snapshot);
            skipped = None;
        } else if is_between {
            skipped = skipped.or(Some(snapshot));
        }
    }

    let Some(last) = last else {
        return Ok(None);
    };
    if moment == Moment::Zxid(last.zxid) {
        return Ok(Some(last));
    }

    let is_adjacent = |next: &Point| {
        let begins_epoch = next.zxid.epoch() > last.zxid.epoch() && next.zxid.counter() <= 1;
        next.zxid.0 == last.zxid.0 + 1 || begins_epoch
    };
    match (skipped.or(next.filter(|next| !is_adjacent(next))), moment) {
        (Some(next), _) => Err(BackupError::InGap { last, next }),
        (None, Moment::Zxid(_)) if next.is_none() => Err(BackupError::AfterFiles(last)),
        (None, _) => Ok(Some(last)),
    }
}

/// Passes the znodes of a scope to a database.
struct ScopedSink<'a> {
    database: Database,
    scope: Scope<'a>,
    /// the newest change that the snapshot is known to have
    newest: i64,
}

impl ImageSink for ScopedSink<'_> {
    fn session(&mut self, _: i64, _: i32) {}

    fn acl(&mut self, key: i64, acl: Vec<Acl<'_>>) {
        self.database.acl(key, acl);
    }

    fn node(&mut self, node: ImageNode<'_>) -> Result<(), String> {
        progress::advance(1);
        // The configuration has its version in the place of a zxid.
        if !is_within(node.path, "/zookeeper") {
            self.newest = self.newest.max(node.stat.mzxid).max(node.stat.pzxid);
        }
        if self.scope.contains(node.path) { self.database.node(node) } else { Ok(()) }
    }

    fn digest(&mut self, digest: ZxidDigest) {
        self.newest = self.newest.max(digest.zxid);
    }
}

/// Loads a snapshot, unless it has changes after `until`: those of Apache's servers are fuzzy.
fn load_snapshot(file: &Named, until: Zxid, scope: Scope<'_>) -> Result<Database, SnapshotError> {
    let mut sink = ScopedSink { database: Database::for_snapshot(TYPES, false), scope, newest: 0 };
    let _step = progress::begin("Reading a snapshot", None, Unit::Items("znodes"));
    let path = file.path.clone();
    if let Err(why) = snapshot::load(&RealDisk, &path, &mut sink) {
        return Err(SnapshotError::Unreadable { path, why });
    }
    if sink.newest > until.0 {
        return Err(SnapshotError::TooNew { path, newest: Zxid(sink.newest) });
    }
    sink.database.finish_load(file.zxid);
    Ok(sink.database)
}

/// Applies the transactions up to `until` that change the scope. Fails if any transaction is missing.
fn replay(
    folders: &Folders,
    snapshots: &[Named],
    database: &mut Database,
    until: Zxid,
    scope: Scope<'_>,
) -> Result<(), BackupError> {
    let mut last = database.last_zxid();
    let mut transactions = Transactions::open_after(folders, last)?;
    let _step = progress::begin("Reading logs", None, Unit::Items("transactions"));
    while last < until {
        progress::advance(1);
        let missing = || BackupError::MissingTransactions { dir: folders.log_dir.clone(), last };
        let entry = transactions.next_record()?.ok_or_else(missing)?;
        let zxid = entry.zxid();
        // A snapshot between two neighbours of the log reveals a gap that a new epoch would hide.
        let later = &snapshots[snapshots.partition_point(|file| file.zxid <= last)..];
        if zxid > until || later.first().is_some_and(|file| file.zxid < zxid) {
            return Err(missing());
        }

        if operations(&entry)?.iter().any(|op| scope.is_changed_by(op)) {
            let applied = database.apply_logged(entry.bytes);
            applied.map_err(|why| unreadable_error(&entry, &why))?;
        }

        if !transactions.gaps().is_empty() {
            return Err(missing());
        }
        last = zxid;
    }
    Ok(())
}
