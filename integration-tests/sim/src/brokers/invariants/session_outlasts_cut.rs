//! With default settings a broker keeps its ZooKeeper session for as long as Apache's does.

use super::{Facts, Seen, Verdict};
use crate::brokers::plan::SECOND;

/// Apache's default of `zookeeper.session.timeout.ms` since Kafka 2.5.
const APACHE_SESSION: u64 = 18 * SECOND;

pub(super) fn check(_: &Facts, seen: &Seen<'_>) -> Verdict {
    let Seen::DefaultSessionExpired { broker, silent_for } = seen else {
        return Verdict::Silent;
    };
    match *silent_for >= APACHE_SESSION {
        true => Verdict::Holds,
        false => Verdict::Broken(format!(
            "broker {} lives and loses its session after {silent_for} us of silence",
            broker + 1
        )),
    }
}
