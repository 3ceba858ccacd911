//! A process that is killed leaves all that it has written: a start finds it, and does little for it.

use std::fs::Metadata;
use std::io::Write;
use std::os::unix::fs::MetadataExt;

use super::*;

fn after_a_kill(offsets: Offsets, config: LogConfig) -> LoadOptions {
    LoadOptions {
        log_start: offsets.log_start,
        recovery_point: offsets.recovery_point,
        clean: false,
        whole: true,
        ..options(config)
    }
}

/// Of the write that it was at, this share is in the file.
fn kill(world: &mut World, share: f64) {
    let old = world.log.take().unwrap();
    let last = old.state().segments.len() - 1;
    let name = segment::file_name(old.state().segments[last].base_offset, ".log");
    let torn = batch(&[vec![1; 200]], NOW, BatchOptions::default());
    let torn = &torn[..(torn.len() as f64 * share) as usize];
    let file = OpenOptions::new().append(true).open(world.dir.path().join(name));
    file.unwrap().write_all(torn).unwrap();
    let options = after_a_kill(old.offsets(), config());
    let mut log = open_log(world.dir.path(), options).unwrap();
    log.set_high_watermark(log.log_end());
    world.log = Some(log);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]
    #[test]
    fn everything_is_there(rounds in prop::collection::vec((prop::collection::vec(op(), 1..10), 0.0..1.0f64), 1..4)) {
        let dir = tempfile::tempdir().unwrap();
        let log = open_log(dir.path(), options(config())).unwrap();
        let mut world = World { dir, log: Some(log), model: Vec::new(), batches: Vec::new(), end: 0 };
        for (ops, share) in &rounds {
            ops.iter().for_each(|op| world.step(op));
            kill(&mut world, *share);
            world.check(0.0);
        }
    }
}

/// With thousands of partitions each write, and each wait for the disk, counts.
#[test]
fn nothing_is_written_for_a_log_that_is_as_it_was() {
    let (dir, mut log) = fresh(LogConfig::default());
    let idempotent = |sequence| BatchOptions {
        producer_id: 9,
        producer_epoch: 0,
        base_sequence: sequence,
        ..BatchOptions::default()
    };
    for sequence in 0..30 {
        let bytes = batch(&[vec![7; 100]], NOW, idempotent(sequence));
        let taken =
            log.append_as_leader(&bytes, Origin::Client, LeaderEpoch(3), NOW, &mut Vec::new());
        taken.unwrap();
    }
    let offsets = log.offsets();
    drop(log);
    let files = || {
        let all = std::fs::read_dir(dir.path()).unwrap().map(Result::unwrap);
        let changed = |of: &Metadata| (of.ino(), of.len(), of.ctime(), of.ctime_nsec());
        let mut all: Vec<_> =
            all.map(|file| (file.file_name(), changed(&file.metadata().unwrap()))).collect();
        all.sort();
        all
    };
    let before = files();
    let options = after_a_kill(offsets, LogConfig::default());
    let mut log = open_log(dir.path(), options).unwrap();
    assert_eq!(files(), before);
    assert_eq!((log.log_end(), log.latest_epoch()), (30, Some(LeaderEpoch(3))));
    // and yet all is known
    let again = batch(&[vec![7; 100]], NOW, idempotent(29));
    let taken = log.append_as_leader(&again, Origin::Client, LeaderEpoch(3), NOW, &mut Vec::new());
    assert!(taken.unwrap().duplicate);
}
