//! Sockets of clients and other brokers: frames in, answers out in the order of the requests.
//!
//! `listener` binds and accepts, `limits` admits connections, `open` picks those to close, `frames` finds requests in
//! bytes, `memory` bounds what is being read, `buffers` has where to, `connection` is one client's task, `outbox`
//! writes, `page_cache` has files read before they are sent. `entrance` has what comes before the first request: `secure`
//! the certificates and handshakes of listeners with TLS, `login` those with SASL. `tls` is that side of a connection,
//! `session` the end of its login. `trim` returns unused memory. `broker_addresses` tells brokers from clients
//! near the limit of open files.
//!
//! # One request at a time
//!
//! - Apache's broker begins a request of a connection only after it has sent the previous answer. Clients and other brokers rely
//!   on that.
//!
//! | what rests on it | here | test |
//! | --- | --- | --- |
//! | The next leader recognizes each batch that an idempotent producer sends again. After a restart, Apache's broker knows only the last one. | Such a batch claims its partition until its answer has left. Five overlap if each replica searches its log (`partition/claims.rs`). Partitions with one replica are exempt. | `former_leader_leaves_one_unanswered_batch_of_a_producer`, `committed_batch_whose_answer_waits_for_another_partition_holds_the_next_one_back`, `restarted_follower_that_leads_recognizes_each_overlapping_batch` |
//! | A retry is among the remembered batches. | The leader searches its log. | `retry_of_a_forgotten_batch_is_acknowledged_only_once_it_is_committed` |
//! | No batch overtakes a refused one. | A later one finds a gap in its sequence, or else the recorded refusal (`partition/refused.rs`). A gap behind a batch that may be stored gets an error that every client retries (`handlers/records/gaps.rs`). | `refused_batch_is_not_overtaken`, `gap_is_hidden_while_the_answer_to_the_refused_batch_waits_for_another_partition` |
//! | Records keep their order. | An append enters its shard's queue before the next request begins. | `pipelined_requests_keep_their_order`, `a_producer_keeps_its_order_through_a_full_queue` |
//! | A request sees the effect of the previous one. | Only an append overlaps an append, and nothing overlaps a commit or the end of a transaction. | `offset_fetch_sees_the_commit_sent_before_it` |
//! | A transaction's first batch is verified before the next one is appended. | The verification holds the connection's next request back. | `a_new_producer_begins_with_the_first_batch_that_has_been_here` |
//! | A quota stops a client's next request. | A produce counts when it begins. | `clients_that_never_wait_keep_to_their_rate` |
//! | One writer cannot fill the followers' fetches. | A window limits its bytes. | `large_requests_overlap_only_while_answers_are_quick` |
//! | A producer without idempotence repeats one request's records after a change of leader. | It may repeat those of all its requests in flight. | `batches_without_a_producer_id_overlap` |
//! | A fetch does not see the appends that its connection sends later. | A waiting fetch may see them. | `requests_are_begun_while_there_is_room_for_them` |
//!
//! # Overlapping batches
//!
//! - Batches overlap only while the registration of each assigned replica announces the search. A replica that is down has none.
//!   A broker without a connection to ZooKeeper knows none.
//! - A compacted log keeps the claim, because compaction may remove what the search looks for. So does a log with unknown settings.
//! - Each batch is judged when it begins. So the claim returns as soon as this broker learns of a change of the registrations, of a
//!   reassignment, or of a new `cleanup.policy`.
//! - A stop ends the overlap, and waits up to a second for the answers.
//! - The requests that a connection begins without a wait reach a waiting follower in one answer (`connection/burst.rs`).
//!   The five requests of a producer at full speed also wait for each other (`connection/cohort.rs`).
//! - Accepted: any replica may be Apache's broker after its next start. A producer that still retries when that broker leads may
//!   double its batches, or fail. No acknowledged record is lost. So the way back begins with a stop of the producers.
//! - Rejected: two to four unanswered batches next to Apache's broker. It forgets all but the last one at a restart.
#![allow(
    clippy::disallowed_methods,
    reason = "the driver of connections reads clocks and starts tasks"
)]
#![warn(clippy::match_bool)]

mod broker_addresses;
mod buffers;
mod close_reason;
mod connection;
mod entrance;
mod frames;
mod limits;
mod listener;
mod login;
mod memory;
mod open;
mod outbox;
mod page_cache;
mod secure;
mod session;
mod signals;
mod tls;
mod trim;

pub use entrance::{Protection, check_protection};
pub use listener::{BindError, Net, NetSettings};
