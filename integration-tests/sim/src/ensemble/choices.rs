//! Random choices of a simulated client: reads and writes of every kind on a few paths that all share.

use harness::zk::oracle::Acls;
use proto::zk::request::CreateMode;

use super::clients::Habit;
use super::copies::KEPT_PREFIX;
use super::history::WatchKind;
use super::observe::HEALS_WITHIN;
use super::operation::Operation;
use super::world::World;

impl World {
    /// Chooses operations on quotas and on nodes that servers remove by themselves.
    fn special(&mut self, data: Vec<u8>, acl: Acls) -> Operation {
        let n = self.rng.below(3);
        let kinds = if self.plan.quotas { 7 } else { 5 };
        let (path, mode) = match self.rng.below(kinds) {
            0 => (format!("/k{n}"), CreateMode::Container),
            1 => {
                let child = self.rng.below(2);
                (format!("/k{n}/c{child}"), CreateMode::Persistent)
            }
            2 | 3 => {
                let child = self.rng.below(2);
                return Operation::Delete { path: format!("/k{n}/c{child}"), version: -1 };
            }
            4 => (format!("/t{n}"), CreateMode::PersistentWithTtl),
            _ => return self.quota(),
        };
        Operation::Create { path, data, mode, acl }
    }

    /// A quota for one of the busy places. Follows the order of Java's `setquota`. A server counts a subtree when its stats
    /// node is created, and recounts those with limits when it reads its files. In another order, restarted servers would
    /// have better counts than the others (in Java, too).
    fn quota(&mut self) -> Operation {
        let top = *self.rng.pick(&["a", "b", "c"]);
        let path = format!("/zookeeper/quota/{top}");
        let limits = format!("{path}/zookeeper_limits");
        let limited = self.facts.model.at(&limits, i64::MAX).is_some();
        let (path, data) = match self.rng.below(3) {
            0 => (path, &b""[..]),
            1 if limited => (path + "/zookeeper_stats", &b""[..]),
            _ => (limits, &b"count=9,bytes=300=;countHardLimit=12;byteHardLimit=400"[..]),
        };
        Operation::Create {
            path,
            data: data.to_vec(),
            mode: CreateMode::Persistent,
            acl: Acls::Open,
        }
    }

    /// The version that a write is for: mostly any, else one that is there now, or nearly.
    fn version(&mut self, path: &str) -> i32 {
        let znode = self.facts.model.at(path, i64::MAX);
        let now = znode.map_or(0, |znode| znode.version);
        match self.rng.below(8) {
            0 => now,
            1 => now + 1,
            _ => -1,
        }
    }

    /// Several writes in one, of which any may fail.
    fn multi(&mut self, path: &str, data: &[u8], version: i32) -> Operation {
        let mut parts = vec![Operation::Check { path: path.to_owned(), version }];
        for _ in 0..1 + self.rng.below(3) {
            let child = format!("{path}/m{}", self.rng.below(3));
            let (path, data) = (path.to_owned(), data.to_vec());
            parts.push(match self.rng.below(8) {
                0..3 => Operation::Set { path, data, version: -1 },
                3 => Operation::Delete { path: child, version: -1 },
                4 => Operation::Create {
                    path: format!("/e{}", self.rng.below(5)),
                    data,
                    mode: CreateMode::Ephemeral,
                    acl: Acls::Open,
                },
                _ => Operation::Create {
                    path: child,
                    data,
                    mode: CreateMode::Persistent,
                    acl: Acls::Open,
                },
            });
        }
        Operation::Multi { parts }
    }

    /// Chooses what a client sends in this turn.
    pub(super) fn operations(&mut self, index: usize) -> Vec<Operation> {
        let client = &self.clients[index];
        match client.habit {
            Habit::Busy => {
                let burst = 1 + self.rng.below(2);
                (0..burst).map(|_| self.operation(index)).collect()
            }
            _ if !client.pending.is_empty() => Vec::new(),
            _ if self.owes_write(index) => vec![self.operation(index)],
            Habit::Holds if client.view.last_write == 0 && !client.view.read_only => {
                vec![Operation::Create {
                    path: format!("/lock{}", index % 2),
                    data: Vec::new(),
                    mode: CreateMode::Ephemeral,
                    acl: Acls::Open,
                }]
            }
            Habit::Reads if self.rng.chance(30) => {
                let (path, watch) = ("/a".to_owned(), false);
                vec![Operation::Sync, Operation::Data { path, watch }]
            }
            Habit::Keeps => {
                let path = format!("{KEPT_PREFIX}{index}-{}", client.made);
                self.clients[index].made += 1;
                vec![Operation::Create {
                    path,
                    data: Vec::new(),
                    mode: CreateMode::Persistent,
                    acl: Acls::Open,
                }]
            }
            Habit::Holds | Habit::Reads => Vec::new(),
        }
    }

    /// Whether a client can write when all is well is not left to chance.
    fn owes_write(&self, index: usize) -> bool {
        let well = self.plan.heal_at + HEALS_WITHIN;
        self.now > well && self.clients[index].last_write < well
    }

    /// Chooses a client's next operation.
    fn operation(&mut self, index: usize) -> Operation {
        const PLACES: &[&str] = &["/a", "/b", "/c", "/d", "/a/x", "/a/y", "/b/x"];
        let path = (*self.rng.pick(PLACES)).to_owned();
        let n = self.clients[index].made;
        self.clients[index].made += 1;
        let data = format!("client {index} operation {n}").into_bytes();
        let watch = self.rng.chance(50) && !self.clients[index].view.read_only;
        let version = self.version(&path);
        if self.owes_write(index) {
            return Operation::Set { path, data, version: -1 };
        }
        // All of them let every client read and write.
        let acl = *self.rng.pick(&[Acls::Open, Acls::Open, Acls::NoAdmin, Acls::Duplicates]);
        match self.rng.below(100) {
            0..25 => Operation::Set { path, data, version },
            25..35 => self.special(data, acl),
            35..43 => Operation::Create { path, data, mode: CreateMode::Persistent, acl },
            43..46 => Operation::Delete { path, version },
            46..52 => {
                let path = format!("{path}-");
                Operation::Create { path, data, mode: CreateMode::PersistentSequential, acl }
            }
            52..59 => {
                let path = format!("/e{}", self.rng.below(5));
                Operation::Create { path, data, mode: CreateMode::Ephemeral, acl }
            }
            59..63 => self.multi(&path, &data, version),
            63 => {
                let kind = *self.rng.pick(&[WatchKind::Data, WatchKind::Child]);
                Operation::Unwatch { path, kind }
            }
            64..75 => Operation::Data { path, watch },
            75..84 => Operation::Exists { path, watch },
            84..92 => Operation::Children { path, watch },
            92..98 => Operation::Sync,
            98 if n.is_multiple_of(4) => Operation::Check { path, version },
            98 => Operation::Sync,
            _ if self.rng.chance(30) => Operation::Close,
            _ => Operation::Delete { path: format!("/e{}", n % 5), version },
        }
    }
}
