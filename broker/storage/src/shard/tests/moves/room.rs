//! The room that moves need on both disks.

use super::*;

#[test]
fn move_fails_before_it_crosses_the_minimum_of_free_bytes() {
    let pair = Pair::new();
    let (source, _) = interrupt_move(&pair);
    let manager = start(source.parent().unwrap());
    run(with_ten_records(&manager));
    manager.close(BrokerEpoch(1));

    let settings = LogManagerSettings { min_free_bytes: Some(1 << 60), ..Default::default() };
    let dirs = LogDirs::open(&[pair.dir("a"), pair.dir("b")]).unwrap();
    let manager = LogManager::start(dirs, &settings, |_| LogConfig::default()).unwrap();
    run(lead(&manager, 0));
    run(until("the copy to go", async || pair.temporary().is_empty()));
    assert!(source.is_dir());
    manager.close(BrokerEpoch(2));
}

#[test]
fn only_one_of_two_moves_fails_if_the_limit_has_room_for_one() {
    let pair = Pair::new();
    let manager = start(&pair.dir("a"));
    for n in 0..2 {
        run(lead(&manager, n));
        run(append(manager.shards(), n, &[0; 60_000]));
    }
    manager.close(BrokerEpoch(1));

    let manager = pair.start();
    let size = broker_common::config::LimitSize::Bytes(100_000);
    let rules = broker_common::config::DiskLimit { size, ..Default::default() };
    manager.shards().context().limiter.rules.store(rules.into());
    let throttle = &manager.shards().throttles().log_dirs;
    throttle.set_limit(SLOW);
    throttle.record(1 << 40);
    run(async {
        for n in 0..2 {
            lead(&manager, n).await;
            manager.move_to(&tp(n), pair.dir("b").to_str().unwrap(), true).await.unwrap();
        }
        until("a move to fail", async || manager.moves.all().len() < 2).await;
        throttle.set_limit(None);
        until("the other one to end", async || manager.moves.all().is_empty()).await;
        assert_eq!(logs_in(&manager, &pair.dir("b")).await.len(), 1);
    });
    manager.close(BrokerEpoch(2));
}

#[test]
fn move_creates_no_file_in_the_folder_that_it_leaves() {
    let pair = Pair::new();
    let (source, future) = interrupt_move(&pair);
    let dirs = LogDirs::open(&[pair.dir("a"), pair.dir("b")]).unwrap();
    let settings =
        LogManagerSettings { file_delete_delay: Duration::from_hours(1), ..Default::default() };
    let manager = LogManager::start(dirs, &settings, |_| LogConfig::default()).unwrap();
    let before = crate::log::file::list(&source, false).unwrap();
    run(lead(&manager, 0));
    run(until("the end of the move", async || manager.moves.all().is_empty()));

    assert!(future.with_file_name("t-0").is_dir());
    let retired = source.with_file_name(&pair.temporary()[0]);
    assert_eq!(crate::log::file::list(&retired, false).unwrap(), before);
    manager.close(BrokerEpoch(2));
}
