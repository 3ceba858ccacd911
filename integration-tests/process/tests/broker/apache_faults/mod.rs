//! The corrected faults of `docs/reference/differences.md`. Each story returns what a user sees, on our brokers or on Apache's 3.9.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

mod client;
mod limits;
mod ordinary;

use std::time::Duration;

use harness::broker::metadata;
use harness::java_or_skip;
use harness::peers::Java;
use harness::proc::{pace_load, wait_until};
use proto::kafka::messages::create_partitions::{CreatePartitionsRequest, CreatePartitionsTopic};
use proto::kafka::messages::incremental_alter_configs::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use proto::kafka::messages::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use proto::kafka::messages::offset_fetch::OffsetFetchRequest;
use proto::kafka::{ErrorCode, Request};
use proto::records::BatchOptions;

use client::{COMPACTED, Producer, SHORT_WAIT, Site, TOPIC};

/// Defines the two tests of a story, from the right result and from Apache's.
macro_rules! compare {
    ($story:ident, $right:expr, $apaches:expr) => {
        mod $story {
            use super::*;

            #[test]
            fn holds_on_ours() {
                assert_eq!($story(None), $right);
            }

            #[test]
            #[ignore = "shows a fault of Apache's broker"]
            fn fails_on_apaches() {
                let java = java_or_skip!();
                assert_eq!($story(Some(java)), $apaches);
            }
        }
    };
}

compare!(two_of_three_serve_after_a_clean_stop, Some(vec!["first".to_owned()]), None);
compare!(late_commit_has_no_effect, ["debit-1"], ["debit-1", "debit-2"]);
compare!(refused_batch_is_not_overtaken, ["old", "first", "second"], ["old", "second"]);
compare!(offsets_outlast_a_request_for_more_partitions, true, false);
compare!(follower_returns_after_segments_were_made_smaller, true, false);
compare!(deleted_key_stays_deleted, ["other"], ["leaver", "other"]);
compare!(aborted_record_stays_aborted, ["committed", "other"], ["aborted", "committed", "other"]);

fn two_of_three_serve_after_a_clean_stop(java: Option<Java>) -> Option<Vec<String>> {
    let mut site = Site::new(java, SHORT_WAIT);
    site.write("first");
    site.stop(&[1, 2, 3]);

    site.start(&[1, 2]);
    site.gets_leader_within(Duration::from_secs(45)).then(|| site.read_keys())
}

fn late_commit_has_no_effect(java: Option<Java>) -> Vec<String> {
    let mut site = Site::new(java, &[]);
    let mut producer = Producer::new(&mut site);
    producer.write(&site, "debit-1");

    // The first commit is stuck on this connection, and its retry succeeds.
    let mut stuck = site.connect(site.find_txn_coordinator().unwrap()).unwrap();
    stuck.call(7, &metadata(TOPIC, false)).unwrap();
    producer.end(&site, true);
    producer.write(&site, "debit-2");

    if producer.send_end(stuck, true) != Some(ErrorCode::NONE) {
        producer.end(&site, false);
    }
    site.read_keys()
}

fn refused_batch_is_not_overtaken(java: Option<Java>) -> Vec<String> {
    let mut site = Site::new(java, &[]);
    let send = |site: &Site, base_sequence, key| {
        let options =
            BatchOptions { producer_id: 7, producer_epoch: 0, base_sequence, ..Default::default() };
        site.send(options, -1, key, Some("value")).unwrap()
    };
    site.write("old");
    site.stop(&[2, 3]);
    wait_until("the leader to be alone", || site.cluster.in_sync(1, TOPIC).len() == 1);
    assert_eq!(send(&site, 0, "first"), ErrorCode::NOT_ENOUGH_REPLICAS);

    // The second batch was on its way already. The producer then retries both.
    site.start(&[2]);
    site.write("old");
    for (sequence, key) in [(1, "second"), (0, "first"), (1, "second")] {
        send(&site, sequence, key);
    }
    site.read_keys()
}

fn ask_group_coordinator<R: Request>(site: &Site, group: &str, request: &R) -> Option<R::Response> {
    site.connect(site.client().coordinator(group).ok()?)?.call(5, request).ok()
}

fn commit_offset(site: &Site, group: &str) {
    let partitions =
        vec![OffsetCommitRequestPartition { committed_offset: 7, ..Default::default() }];
    let topics =
        vec![OffsetCommitRequestTopic { name: TOPIC.into(), partitions, ..Default::default() }];
    let request = OffsetCommitRequest { group_id: group.into(), topics, ..Default::default() };
    wait_until("a commit", || {
        let answer = ask_group_coordinator(site, group, &request);
        answer.is_some_and(|answer| answer.topics[0].partitions[0].error_code.is_none())
    });
}

fn has_offset(site: &Site, group: &str) -> bool {
    let request = OffsetFetchRequest { group_id: group.into(), topics: None, ..Default::default() };
    let mut answer = None;
    wait_until("the offsets", || {
        answer = ask_group_coordinator(site, group, &request);
        answer.as_ref().is_some_and(|answer| answer.error_code.is_none())
    });
    !answer.unwrap().topics.is_empty()
}

fn offsets_outlast_a_request_for_more_partitions(java: Option<Java>) -> bool {
    let mut site = Site::new(java, &[]);
    let groups = ["billing", "audit", "mail", "search", "alerts", "export"];
    groups.iter().for_each(|group| commit_offset(&site, group));

    let topic = CreatePartitionsTopic {
        name: "__consumer_offsets".into(),
        count: 7,
        assignments: None,
        ..Default::default()
    };
    let request =
        CreatePartitionsRequest { topics: vec![topic], timeout_ms: 30_000, ..Default::default() };
    site.cluster.ask_controller(1, &request).unwrap();

    // Apache's broker counts the partitions only when it starts.
    site.stop(&[1, 2, 3]);
    site.start(&[1, 2, 3]);
    site.cluster.wait_in_sync();
    site.cluster.elect_preferred();
    groups.iter().all(|group| has_offset(&site, group))
}

/// Writes for many times `delete.retention.ms`, and then lets the absent broker 1 return and lead.
fn return_after_compactions(site: &mut Site) {
    for _ in 0..25 {
        site.write("other");
        pace_load(Duration::from_millis(600));
    }

    site.start(&[1]);
    site.cluster.wait_in_sync();
    site.cluster.elect_preferred();
}

fn deleted_key_stays_deleted(java: Option<Java>) -> Vec<String> {
    let mut site = Site::new(java, COMPACTED);
    site.write("leaver");
    site.stop(&[1]);
    site.write_with(BatchOptions::default(), "leaver", None);

    return_after_compactions(&mut site);
    site.read_keys()
}

fn aborted_record_stays_aborted(java: Option<Java>) -> Vec<String> {
    let mut site = Site::new(java, COMPACTED);
    let mut producer = Producer::new(&mut site);
    producer.write(&site, "aborted");
    site.stop(&[1]);
    producer.end(&site, false);

    // A replica without the first marker takes the next one for the end of both transactions.
    producer.write(&site, "committed");
    producer.end(&site, true);
    return_after_compactions(&mut site);
    site.read_keys()
}

fn follower_returns_after_segments_were_made_smaller(java: Option<Java>) -> bool {
    let mut site = Site::new(java, &[]);
    site.stop(&[3]);
    wait_until("the follower to leave", || site.cluster.in_sync(1, TOPIC).len() == 2);
    site.write(&"large".repeat(1000));

    let smaller = AlterableConfig {
        name: "segment.bytes".into(),
        value: Some("1024".into()),
        ..Default::default()
    };
    let topic = AlterConfigsResource {
        resource_type: 2,
        resource_name: TOPIC.into(),
        configs: vec![smaller],
        ..Default::default()
    };
    let request = IncrementalAlterConfigsRequest { resources: vec![topic], ..Default::default() };
    wait_until("the new setting", || {
        let answer = site.cluster.ask_controller(1, &request);
        answer.is_some_and(|answer| answer.responses[0].error_code.is_none())
    });

    site.start(&[3]);
    site.gets_in_sync_within(Duration::from_secs(45))
}
