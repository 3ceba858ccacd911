//! `pathStats.*`: the reports of the paths that are used most.

use super::*;
use crate::config::PathStats;
use crate::core::Event;

/// Everything is counted and reported.
const ALL: PathStats = PathStats {
    enabled: true,
    slots: 2,
    slot_us: 10_000_000,
    max_depth: 9,
    sample_rate: 1.0,
    initial_delay_us: 5_000_000,
    delay_us: 10_000_000,
    top: 100,
};

type Counts = Vec<(String, u64)>;

impl World {
    fn counting(path_stats: PathStats) -> Self {
        Self::with(Settings {
            path_stats,
            max_session_timeout_ms: 10_000_000,
            ..Settings::default()
        })
    }

    /// Reads and writes of each report since the last call.
    fn reports(&mut self) -> Vec<(Counts, Counts)> {
        let events = self.server.drain_events().into_iter();
        let reports = events.filter_map(|event| match event {
            Event::TopPaths { reads, writes } => Some((reads, writes)),
            _ => None,
        });
        reports.collect()
    }

    /// A tree to the depth of 6, whose last node is read twice and does not exist a third time.
    fn work(&mut self, c: &mut Client) {
        let path = "/a/b/c/d/e/f";
        for (end, _) in path.match_indices('/').skip(1) {
            self.create(c, &path[..end], 0).unwrap();
        }
        self.create(c, path, 0).unwrap();
        self.exists(c, path, false).unwrap();
        self.get(c, path, false).unwrap();
        self.children(c, "/", false).unwrap();
        self.exists(c, "/none", false).unwrap_err();
        self.create(c, "/a", 0).unwrap_err();
        let sync = PathRequest { path: "/a/b" }.to_vec();
        self.call(c, OpCode::Sync, &sync).ok().unwrap();
        let forged = PathRequest { path: "/a\nforged" }.to_vec();
        self.call(c, OpCode::Sync, &forged).ok().unwrap();
    }
}

fn counted(counts: &[(&str, u64)]) -> Counts {
    let owned = counts.iter().map(|&(path, count)| (path.to_owned(), count));
    owned.collect()
}

#[test]
fn the_most_used_paths_are_reported() {
    let mut w = World::counting(ALL);
    let mut c = w.long_lived_client();
    w.work(&mut c);
    w.pass(4_999);
    assert_eq!(w.reports(), [], "before its time");
    w.pass(1);
    let reads = counted(&[("/a/b/c/d", 2), ("/", 1)]);
    let writes = counted(&[("/a/b/c/d", 3), ("/a/b", 2), ("/a", 1), ("/a/b/c", 1)]);
    assert_eq!(w.reports(), [(reads.clone(), writes.clone())]);
    w.pass(10_000);
    w.set(&mut c, "/a", b"", -1).unwrap();
    w.pass(10_000);
    let more = counted(&[("/a/b/c/d", 3), ("/a", 2), ("/a/b", 2), ("/a/b/c", 1)]);
    assert_eq!(w.reports(), [(reads.clone(), writes), (reads, more)]);
    // The first slot is too old now, and then the second.
    w.pass(20_000);
    assert_eq!(w.reports(), [(vec![], counted(&[("/a", 1)])), (vec![], vec![])]);

    let mut w = World::counting(PathStats { max_depth: 2, top: 1, ..ALL });
    let mut c = w.long_lived_client();
    w.work(&mut c);
    w.pass(5_000);
    assert_eq!(w.reports(), [(counted(&[("/a/b", 2)]), counted(&[("/a/b", 6)]))]);

    let mut w = World::counting(PathStats { sample_rate: 0.1, ..ALL });
    let mut c = w.long_lived_client();
    for _ in 0..1000 {
        w.exists(&mut c, "/", false).unwrap();
    }
    w.pass(5_000);
    let sampled = w.reports()[0].0[0].1;
    assert!((60..140).contains(&sampled), "{sampled} of 1000");

    let mut w = World::counting(PathStats { enabled: false, ..ALL });
    let mut c = w.long_lived_client();
    w.work(&mut c);
    w.pass(60_000);
    assert_eq!(w.reports(), []);
}
