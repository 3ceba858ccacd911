//! The plan of a restore: the differences between a subtree's past and the running ensemble.

use std::collections::{BTreeSet, HashMap, HashSet};

use proto::zk::path::parent;
use proto::zk::stat::Stat;
use proto_client::zk_client::{Error, Op, OwnedAcl, ZkClient};
use proto_runtime::process::progress::{self, Unit};
use zk_service::tree::ephemeral::EphemeralType;

use super::kafka::{Clusters, Reason, Verdict};
use crate::backup::files::{Counters, Past, Znode, is_within};

/// Child that is created and deleted to raise the counter of sequential znodes.
pub(super) const COUNTER_CHILD: &str = "zkBackup-counter";
/// Bytes in a server's log for the creation and deletion of a child, apart from its path.
const COUNTER_LOG_BYTES: u64 = 60;
/// Digits that the server appends to the name of a sequential znode.
const SEQUENCE_DIGITS: usize = 10;

#[derive(Debug)]
pub(super) struct Raise {
    pub(super) path: String,
    /// number of the next sequential child
    pub(super) next: i64,
    /// children to create and delete
    pub(super) count: u64,
}

/// The steps of a restore. Paths are sorted with parents first.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) create: Vec<String>,
    pub(super) raise_counter: Vec<Raise>,
    /// with the version that was compared
    pub(super) set_data: Vec<(String, i32)>,
    pub(super) set_acl: Vec<(String, i32)>,
    /// the notification of Kafka's brokers that is written with a znode's data
    pub(super) notifications: HashMap<String, Op>,
    /// whether the root differs, and belongs to Kafka's brokers
    pub(super) is_root_refused: bool,
    /// znodes that were created since
    newer: Vec<String>,
    /// znodes of Kafka that differ, without their children
    left_out: Vec<(String, Reason)>,
    /// missing folders for notifications
    unnotified: BTreeSet<String>,
    ephemerals: usize,
}

pub(super) fn child_path(parent: &str, name: &str) -> String {
    format!("{}/{name}", parent.trim_end_matches('/'))
}

/// Returns the number of children that were ever created, which numbers the next sequential one.
pub(super) fn sequence_counter(stat: &Stat) -> i64 {
    i64::from(stat.cversion.wrapping_add(stat.num_children) as u32 / 2)
}

fn is_sequential_name(path: &str) -> bool {
    path.bytes().rev().take_while(u8::is_ascii_digit).count() >= SEQUENCE_DIGITS
}

/// Whether a znode is known to have its ACL of the past.
pub(super) fn has_former_acl(acl: &[OwnedAcl], stat: &Stat, node: &Znode<'_>) -> bool {
    // A hidden hash may be that of another password, unless the ACL has not been written since.
    let is_untouched = (stat.czxid, stat.aversion) == (node.stat.czxid, node.stat.aversion);
    *acl == *node.acl || is_untouched && is_same_acl(acl, &node.acl)
}

/// Compares ACLs. A client without the right `a` gets `x` in the place of a password's hash.
fn is_same_acl(live: &[OwnedAcl], past: &[OwnedAcl]) -> bool {
    let is_same = |(live, past): (&OwnedAcl, &OwnedAcl)| {
        let user = if live.scheme == "digest" { live.id.strip_suffix(":x") } else { None };
        let is_same_id = live.id == past.id || user == past.id.split(':').next();
        live.perms == past.perms && live.scheme == past.scheme && is_same_id
    };
    live.len() == past.len() && live.iter().zip(past).all(is_same)
}

/// A znode whose sequence counter in the ensemble is below that of the files.
struct LowCounter {
    path: String,
    /// the counter in the files
    next: i64,
    /// the counter in the ensemble
    reached: i64,
}

/// Collects the znodes whose counters may have to be raised.
struct CounterCheck<'a> {
    counters: Option<&'a Counters<'a>>,
    behind: Vec<LowCounter>,
}

impl CounterCheck<'_> {
    fn compare(&mut self, path: &str, live: Option<&Stat>) {
        let next = self.counters.map_or(0, |counters| i64::from(counters.get(path)));
        let reached = live.map_or(0, sequence_counter);
        if next > reached {
            self.behind.push(LowCounter { path: path.to_owned(), next, reached });
        }
    }
}

impl Plan {
    /// Compares the subtree of `root`. Without `counters`, none is raised.
    pub(super) async fn compare(
        zk: &ZkClient,
        past: &Past,
        counters: Option<&Counters<'_>>,
        root: &str,
    ) -> Result<Self, Error> {
        zk.sync("/").await?;
        let total = past.paths(root).count() as u64;
        let _step = progress::begin("Comparing", Some(total), Unit::Items("znodes"));
        let mut plan = Self::default();
        let mut clusters = Clusters::new(zk, past);
        let mut counters = CounterCheck { counters, behind: Vec::new() };

        plan.compare_ancestors(zk, past, root, &mut clusters, &mut counters).await?;
        if plan.is_root_refused {
            return Ok(plan);
        }
        plan.compare_subtree(zk, past, root, &mut clusters, &mut counters).await?;

        // A subtree of which only the brokers' znodes differ is not restored at all.
        plan.is_root_refused |= clusters.is_owned_subtree(root).await?
            && !plan.left_out.is_empty()
            && plan.create.is_empty()
            && plan.set_data.is_empty();
        plan.add_counters(counters.behind);
        Ok(plan)
    }

    /// Plans the creation of the missing ancestors of `root`. If one must be left out, the plan has only that refusal.
    async fn compare_ancestors(
        &mut self,
        zk: &ZkClient,
        past: &Past,
        root: &str,
        clusters: &mut Clusters<'_>,
        counters: &mut CounterCheck<'_>,
    ) -> Result<(), Error> {
        let ancestors = root.match_indices('/').map(|(end, _)| &root[..end.max(1)]);
        for path in ancestors.filter(|path| *path != root) {
            let live = zk.exists(path, false).await?;
            if live.is_some() {
                if path == parent(root) && is_sequential_name(root) {
                    counters.compare(path, live.as_ref());
                }
                continue;
            }

            let verdict = match past.get(path) {
                Some(node) => clusters.judge(path, &node, false).await?,
                None => Verdict::Restore,
            };
            if let Verdict::LeaveOut(reason) = verdict {
                *self = Self {
                    is_root_refused: true,
                    left_out: Vec::from_iter(reason.map(|reason| (path.to_owned(), reason))),
                    ..Self::default()
                };
                return Ok(());
            }

            if !matches!(verdict, Verdict::RestoreWithoutCounter) {
                counters.compare(path, None);
            }

            self.create.push(path.to_owned());
            self.add_notification(clusters, path.to_owned(), verdict).await?;
        }
        Ok(())
    }

    /// Plans the writes for `root` and the znodes below it, parents first.
    async fn compare_subtree(
        &mut self,
        zk: &ZkClient,
        past: &Past,
        root: &str,
        clusters: &mut Clusters<'_>,
        counters: &mut CounterCheck<'_>,
    ) -> Result<(), Error> {
        // Parents that the ensemble does not have. Their children need no lookup.
        let mut missing = HashSet::new();
        // A missing znode that is left out takes its children with it.
        let mut skipped: Option<String> = None;
        for path in past.paths(root) {
            progress::advance(1);
            let is_skipped = skipped.as_ref().is_some_and(|top| is_within(&path, top));
            if is_skipped || is_within(&path, "/zookeeper") {
                continue;
            }
            let Some(node) = past.get(&path) else {
                continue;
            };
            if node.kind == EphemeralType::Normal {
                self.ephemerals += 1;
                continue;
            }

            let live = if missing.contains(parent(&path)) {
                None
            } else {
                zk.exists(&path, false).await?
            };
            if live.as_ref().is_some_and(|stat| stat.ephemeral_owner != 0) {
                self.newer.push(path);
                continue;
            }

            let verdict = clusters.judge(&path, &node, live.is_some()).await?;
            if let Verdict::LeaveOut(reason) = verdict {
                if live.is_none() {
                    skipped = Some(path.clone());
                }
                self.is_root_refused |= path == root && reason.is_some();
                self.left_out.extend(reason.map(|reason| (path, reason)));
                continue;
            }

            if !matches!(verdict, Verdict::RestoreWithoutCounter) {
                counters.compare(&path, live.as_ref());
            }

            let children = past.children(&path);
            let is_written = match live {
                Some(_) => self.compare_znode(zk, &path, &node, &children).await?,
                None => {
                    if !children.is_empty() {
                        missing.insert(path.clone());
                    }
                    self.create.push(path.clone());
                    true
                }
            };
            if is_written {
                self.add_notification(clusters, path, verdict).await?;
            }
        }
        Ok(())
    }

    /// Plans the notification of a znode that is written, if it needs one.
    async fn add_notification(
        &mut self,
        clusters: &mut Clusters<'_>,
        path: String,
        verdict: Verdict,
    ) -> Result<(), Error> {
        if let Verdict::RestoreAndNotify(notification) = verdict {
            match clusters.prepare(&notification).await? {
                Some(op) => drop(self.notifications.insert(path, op)),
                None => drop(self.unnotified.insert(notification.folder)),
            }
        }
        Ok(())
    }

    /// Plans the counters that the creation of the children does not raise far enough.
    fn add_counters(&mut self, behind: Vec<LowCounter>) {
        let mut created: HashMap<&str, i64> = HashMap::new();
        for path in &self.create {
            *created.entry(parent(path)).or_default() += 1;
        }
        for LowCounter { path, next, reached } in behind {
            let created = created.get(path.as_str()).copied().unwrap_or(0);
            if let Ok(count @ 1..) = u64::try_from(next - reached - created) {
                self.raise_counter.push(Raise { path, next, count });
            }
        }
    }

    /// Plans the changes of a znode that exists. Returns whether its data is written.
    async fn compare_znode(
        &mut self,
        zk: &ZkClient,
        path: &str,
        node: &Znode<'_>,
        children: &[String],
    ) -> Result<bool, Error> {
        let (data, stat) = zk.get_data(path, false).await?;
        let is_changed = data.as_deref().unwrap_or_default() != node.data.unwrap_or_default();
        if is_changed {
            self.set_data.push((path.to_owned(), stat.version));
        }

        let (acl, stat) = zk.get_acl(path).await?;
        if !has_former_acl(&acl, &stat, node) {
            self.set_acl.push((path.to_owned(), stat.aversion));
        }

        if stat.num_children > 0 {
            let (mut names, _) = zk.get_children(path, false).await?;
            names.retain(|name| children.binary_search(name).is_err());
            names.sort_unstable();
            let newer = names.iter().map(|name| child_path(path, name));
            self.newer.extend(newer);
        }
        Ok(is_changed)
    }

    pub(super) fn steps(&self) -> usize {
        self.create.len() + self.set_data.len() + self.raise_counter.len() + self.set_acl.len()
    }

    pub(super) fn print(&self) {
        for path in &self.create {
            out!("create {path}");
        }

        for Raise { path, next, .. } in &self.raise_counter {
            out!("number the sequential children of {path} from {next} on");
        }

        for (path, _) in &self.set_acl {
            out!("overwrite the ACL of {path}");
        }

        for (path, _) in &self.set_data {
            out!("overwrite the data of {path}");
        }

        if !self.notifications.is_empty() {
            let count = self.notifications.len();
            out!("notify Kafka's brokers of {count} changed ACL(s), config(s) or token(s)");
        }

        for path in &self.newer {
            out!("keep {path}, which is newer");
        }

        for (path, reason) in &self.left_out {
            out!("leave out {path}: {}", reason.describe());
        }

        if self.ephemerals > 0 {
            out!("leave out {} ephemeral znode(s)", self.ephemerals);
        }

        if self.left_out.iter().any(|it| it.1 == Reason::Running) {
            out!(
                "Kafka is running, so its topics and its state stay as they are. kafka-backup.sh restores a topic with its records."
            );
        }

        for folder in &self.unnotified {
            out!(
                "Warning: {folder} is missing, so the brokers cannot be notified. Restart them after the restore."
            );
        }
        self.print_counter_cost();
    }

    fn print_counter_cost(&self) {
        let mut writes = 0;
        let mut bytes = 0;
        for Raise { path, count, .. } in &self.raise_counter {
            let path_bytes = child_path(path, COUNTER_CHILD).len() as u64;
            writes += 2 * count;
            bytes += count * (COUNTER_LOG_BYTES + 2 * path_bytes);
        }

        let size = match bytes {
            0 => return,
            1..1_000_000 => format!("{bytes} bytes"),
            _ => format!("{} MB", bytes / 1_000_000),
        };
        out!(
            "Raising the counters takes {writes} writes, and {size} in the log of each server. With --skip-counters, sequence \
             numbers may repeat instead."
        );
        out!(
            "The counters are raised after all znodes are created, and numbers repeat until then. Stop the clients that \
             create sequential children there until the restore has ended."
        );
    }
}
