//! The lease that lets a broker be replaced before its ZooKeeper session ends. Java has none.
//!
//! | file | what it is |
//! | --- | --- |
//! | `holder` | a broker's own lease, and the vouches that it gets and gives; pure |
//! | `detector` | the suspicion that another broker has stopped; pure |
//! | `registration` | renewal and replacement in ZooKeeper |
//!
//! # Holding the lease
//!
//! - A broker announces its lease in its registration (`lease_ms`, which Java ignores). It renews the lease six times a period,
//!   by `sync` and a read of the registration. That writes nothing. The lease counts from the moment the `sync` was sent.
//! - The period is the session timeout, or `failover.lease.ms` if that is shorter.
//! - A lease delays answers. For one period after its end, requests of coordinators wait before and after their work, and so does
//!   a produce with `acks=1`. One with `acks=all` is appended at once, so its sequence gets no gap, and is acknowledged when it
//!   is committed. A consumer whose session is shorter than the period may time out meanwhile.
//! - With the default lease, that period begins only when the connection to ZooKeeper is lost, because a renewal may wait behind
//!   slow syncs. The group coordinator's clock stands still while heartbeats wait behind those.
//! - A broker refuses producers and coordinates nothing after that period, or once ZooKeeper or another broker shows that it was
//!   replaced. It serves fetches, which get only committed records. A request compares the clock with one atomic, so a paused
//!   process needs no timer to notice.
//! - A partition is exempt while the other members of its ISR vouch for the broker. So a leader that is alone in its ISR, and has
//!   proposed no addition, needs no lease. An election outside the ISR is not covered: stopped replicas could never vouch. While a
//!   replica is eligible, the leader commits nothing.
//! - A vouch is an answer to Metadata that lists the broker, and holds for 2 s. A broker of ours takes over no partition from a
//!   broker until its last vouch has expired. One of Java's does, so both may lead for those 2 s.
//! - A broker that was replaced, or whose session has expired, registers again. Lease and vouches count again once a controller
//!   has sent LeaderAndIsr for the new broker epoch.
//!
//! # Replacing a broker
//!
//! - The controller watches each broker that has announced a lease, and each broker watches the controller
//!   (`service/leadership/broker_watch.rs`). A watcher has a connection for that alone.
//! - A watcher that suspects a broker marks its registration `suspected`. A broker that has ZooKeeper removes the mark at once.
//!   So a cut between brokers, a firewall or lost packets move no leadership.
//! - The mark prevents renewals. When it has stood for a whole lease, the watcher changes it to `replaced`, if the znode's
//!   version is the same. The controller acts on that mark alone. The watcher of a controller then takes `/controller`.
//! - A replaced broker may register again before the controller has read the mark. Only the mark makes a broker register twice
//!   in one session, so the controller takes such a registration for the mark. One of another session is a restart.
//! - An ended process closes the watcher's connection in order, and its port then refuses. A firewall resets or drops instead. A
//!   proxy that ends does the same as a process, but the broker behind it sees its own side close. Its leases then last 500 ms,
//!   for the next 5 s. So the watcher waits 600 ms.
//! - Silence is suspected only with `failover.lease.ms`, after half of it. That is not the default: the writes with `acks=1` of
//!   the last lease are lost, and Java keeps them if the cut is shorter than the session.
//! - Rejected: asking other brokers whether they reach the suspect. Its clients may still reach it.
//! - Rejected: deleting the registration. The controller would elect uncleanly, next to a broker that may be back in a moment.
//! - Rejected: a shorter session. A broker that is cut off from ZooKeeper alone would lose its partitions.
//!
//! # Limits
//!
//! - The lease does not cover an election of the preferred replica or a reassignment. A leader that the controller cannot reach
//!   learns of those late, as in Java.
//! - The proof needs a `sync` that is never stale. A deposed leader of Apache's ZooKeeper answers it for up to `syncLimit`.
//! - A proxy may close only the watcher's side, while the broker is also cut off from ZooKeeper. The broker is then replaced
//!   early, and stops when its ordinary lease ends.

mod detector;
mod holder;
mod registration;

pub use detector::FailureDetector;
pub use holder::Lease;
pub use registration::{Renewal, register_again, renew, replace};

/// Period of the leases after a watcher's connection has ended.
const SHORT_LEASE_MS: u64 = 500;

/// Time for which leases stay short. The watcher may take the broker for ended during most of it.
const SHORT_PHASE_MS: u64 = 5000;
