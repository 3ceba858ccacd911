//! Keeps a copy of the znodes that a server loses when another history replaces its own.
//!
//! A server cannot tell a leader that has lost its data from one whose clients have deleted znodes. So each persistent znode that
//! the new state does not have is written to a snapshot of its own first, which `zkBackup.sh --from FILE` reads.
//!
//! - Rejected: keeping the old logs alone. They cannot be read without their snapshot, and a purge removes that.
//! - Rejected: letting the returning member win. Clients of the new history have had their writes acknowledged too.

use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};

use proto::zk::acl::Acl;

use super::cut;
use super::disk::Disk;
use super::error::StoreError;
use super::names::{DROPPED, OUTDATED, TREE, ZNODES};
use super::snapshot::Snapshots;
use crate::ids::Zxid;
use crate::image::{Image, ImageNode, ImageSource, ZxidDigest};
use crate::tree::quota;

/// State that takes the place of a server's own.
#[derive(Debug)]
pub enum Replacement {
    Snapshot(Image),
    /// The server's history up to this transaction.
    Truncation(Zxid),
}

/// A copy that was written.
#[derive(Debug)]
pub struct Dropped {
    pub path: PathBuf,
    /// number of znodes that the new state does not have as they were
    pub znodes: usize,
    /// the new state may be a continuation of the old one
    pub is_outdated: bool,
}

/// Writes the znodes of `ours` that `replacement` does not have, if there are any.
pub(super) fn set_aside(
    disk: &dyn Disk,
    snapshots: &Snapshots,
    dir: &Path,
    ours: &dyn ImageSource,
    replacement: &Replacement,
) -> Result<Option<Dropped>, StoreError> {
    let loss = Loss::find(ours, replacement);
    if loss.lost == 0 {
        return Ok(None);
    }

    let part = Part { whole: ours, paths: &loss.paths };
    let is_mostly_missing = loss.missing * 2 >= loss.total;
    let image: &dyn ImageSource = if is_mostly_missing { ours } else { &part };
    let kind = if loss.is_outdated() {
        OUTDATED
    } else if is_mostly_missing {
        TREE
    } else {
        ZNODES
    };

    let path = cut::free_name(disk, dir, &format!("{DROPPED}{kind}.{:x}", ours.zxid()))?;
    snapshots.write_copy(image, &path)?;
    Ok(Some(Dropped { path, znodes: loss.lost, is_outdated: kind == OUTDATED }))
}

/// Counts the znodes of `ours` that `replacement` does not have as they are. A state that continues `ours` lacks none.
pub(crate) fn count_lacking(ours: &dyn ImageSource, replacement: &Replacement) -> usize {
    let loss = Loss::find(ours, replacement);
    if loss.is_outdated() { 0 } else { loss.lost }
}

/// State of one of this server's znodes after the replacement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fate {
    Kept,
    Changed,
    Missing,
}

#[derive(Debug, Default)]
struct Loss {
    total: usize,
    lost: usize,
    missing: usize,
    /// hashes of the paths of lost znodes and of their ancestors
    paths: HashSet<u64>,
    may_be_outdated: bool,
}

impl Loss {
    fn find(ours: &dyn ImageSource, replacement: &Replacement) -> Self {
        match replacement {
            Replacement::Snapshot(theirs) => compare(ours, &*theirs.0),
            Replacement::Truncation(end) => Self::count(ours, |node| match node.stat {
                stat if stat.czxid > end.0 => Fate::Missing,
                stat if stat.mzxid > end.0 => Fate::Changed,
                _ => Fate::Kept,
            }),
        }
    }

    /// Clients that empty a queue may delete most znodes. One that both states have shows that they share their past.
    fn is_outdated(&self) -> bool {
        self.may_be_outdated && self.missing < self.total
    }

    fn count(ours: &dyn ImageSource, mut fate: impl FnMut(&ImageNode<'_>) -> Fate) -> Self {
        let mut loss = Self::default();
        ours.nodes(&mut |node| {
            if !is_user_data(&node) {
                return;
            }
            loss.total += 1;
            let fate = fate(&node);
            if fate != Fate::Kept {
                loss.lost += 1;
                loss.missing += usize::from(fate == Fate::Missing);
                let ancestors = node.path.match_indices('/').map(|(at, _)| &node.path[..at]);
                loss.paths.extend(ancestors.chain([node.path]).map(hash));
            }
        });
        loss
    }
}

/// A znode of the new state, with hashes in the place of its fields.
struct NodeSummary {
    identity: u64,
    content: u64,
    aversion: i32,
}

/// Finds the znodes of `ours` that are missing or different in `theirs`.
fn compare(ours: &dyn ImageSource, theirs: &dyn ImageSource) -> Loss {
    let content = |node: &ImageNode<'_>| hash((node.stat.mzxid, node.stat.mtime, node.data));
    let mut known = Vec::new();

    // If their history continues ours, we have each of their znodes that has not changed since our end.
    let mut unchanged = 0_usize;
    let mut shared = 0;
    theirs.nodes(&mut |node| {
        if is_user_data(&node) {
            known.push(NodeSummary {
                identity: identity(&node),
                content: content(&node),
                aversion: node.stat.aversion,
            });
            unchanged += usize::from(node.stat.mzxid <= ours.zxid().0);
        }
    });
    known.sort_unstable_by_key(|node| (node.identity, node.content, node.aversion));

    let loss = Loss::count(ours, |node| {
        let Ok(at) = known.binary_search_by_key(&identity(node), |entry| entry.identity) else {
            return Fate::Missing;
        };
        let is_shared = known[at].content == content(node);
        shared += usize::from(is_shared);
        if is_shared && known[at].aversion == node.stat.aversion {
            Fate::Kept
        } else {
            Fate::Changed
        }
    });
    let may_be_outdated =
        theirs.zxid() > ours.zxid() && shared == unchanged && !has_missed_creations(ours, theirs);
    Loss { may_be_outdated, ..loss }
}

/// Whether `theirs` never had some of our znodes. A deleted znode would still count in its parent's stored `cversion`, which
/// grows with each created child.
fn has_missed_creations(ours: &dyn ImageSource, theirs: &dyn ImageSource) -> bool {
    struct Parent {
        identity: u64,
        min_cversion: i32,
    }

    let mut parents = HashMap::new();
    ours.nodes(&mut |node| {
        if node.stat.cversion > 0 {
            parents.insert(
                hash(node.path),
                Parent { identity: identity(&node), min_cversion: node.stat.cversion },
            );
        }
    });

    theirs.nodes(&mut |node| {
        let is_later = ours.zxid().0 < node.stat.czxid && node.stat.czxid <= theirs.zxid().0;
        if let (true, Some((path, _))) = (is_later, node.path.rsplit_once('/')) {
            parents
                .entry(hash(path))
                .and_modify(|parent| parent.min_cversion = parent.min_cversion.wrapping_add(1));
        }
    });

    let mut has_missed = false;
    theirs.nodes(&mut |node| {
        has_missed |= parents.get(&hash(node.path)).is_some_and(|parent| {
            parent.identity == identity(&node)
                && node.stat.cversion.wrapping_sub(parent.min_cversion) < 0
        });
    });
    has_missed
}

fn identity(node: &ImageNode<'_>) -> u64 {
    hash((node.path, node.stat.czxid, node.stat.ctime))
}

/// Whether a client has written the znode, and it outlives that client's session.
fn is_user_data(node: &ImageNode<'_>) -> bool {
    let is_own = node.path.starts_with("/zookeeper/") && !node.path.ends_with(quota::LIMITS_NODE);
    let is_unused_root = node.path.is_empty() && node.stat.mzxid == 0;
    !is_own && !is_unused_root && node.path != "/zookeeper" && node.stat.ephemeral_owner <= 0
}

fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Some znodes of a state, without its sessions.
struct Part<'a> {
    whole: &'a dyn ImageSource,
    paths: &'a HashSet<u64>,
}

impl ImageSource for Part<'_> {
    fn zxid(&self) -> Zxid {
        self.whole.zxid()
    }

    fn digest(&self) -> Option<ZxidDigest> {
        None
    }

    fn sessions(&self, _: &mut dyn FnMut(i64, i32)) {}

    fn session_count(&self) -> usize {
        0
    }

    fn acls(&self, each: &mut dyn FnMut(i64, &[Acl<'_>])) {
        self.whole.acls(each);
    }

    fn acl_count(&self) -> usize {
        self.whole.acl_count()
    }

    fn nodes(&self, each: &mut dyn FnMut(ImageNode<'_>)) {
        self.whole.nodes(&mut |node| {
            if self.paths.contains(&hash(node.path)) {
                each(node);
            }
        });
    }
}
