//! Clean stops and late starts, after which our brokers must keep all that Apache's keep.

use std::time::Duration;

use harness::proc::wait_until;
use proto::kafka::ErrorCode;
use proto::records::BatchOptions;

use super::client::Site;

#[test]
fn eligible_replica_waits_for_a_broker_that_starts_late() {
    let mut site = Site::new(None, &[]);
    site.stop(&[1, 2]);
    wait_until("an answer with acks=1", || {
        site.send(BatchOptions::default(), 1, "alone", Some("value")) == Some(ErrorCode::NONE)
    });
    site.stop(&[3]);

    site.start(&[1, 2]);
    assert!(!site.gets_leader_within(Duration::from_secs(9)));
    site.start(&[3]);
    assert_eq!(site.read_keys(), ["alone"]);
}
