//! Batches that take long to be looked into.

use std::assert_matches;

use super::*;
use crate::log::LogError;

#[test]
fn search_of_an_expensive_batch_is_deferred_to_the_caller() {
    let (_dir, mut log) = fresh(LogConfig::default());
    append(&mut log, &[vec![1]], NOW - 9);
    let many = BatchOptions { compression: Compression::Gzip, ..BatchOptions::default() };
    let many = batch(&vec![vec![0]; 5000], NOW, many);
    log.append_as_leader(&many, Origin::Client, LeaderEpoch(0), NOW, &mut Vec::new()).unwrap();
    let mut find = |timestamp, disk| log.offset_for_timestamp(timestamp, &mut Vec::new(), disk);
    for (timestamp, offset) in [(NOW - 9, 0), (NOW, 1), (NOW + 4999, 5000)] {
        let found = find(timestamp, Disk::Wait).unwrap();
        assert_eq!(found.map(|found| found.offset), Some(offset));
        match find(timestamp, Disk::Never) {
            Ok(at_once) => assert_eq!((at_once, offset), (found, 0)),
            Err(LogError::DeferredSearch(search)) => {
                assert_eq!(search.run().unwrap(), found);
                let error = LogError::DeferredSearch(search).with_search_bound(offset);
                assert_matches!(error, LogError::DeferredSearch(s) if s.run().unwrap().is_none());
            }
            Err(other) => panic!("{other}"),
        }
    }
}
