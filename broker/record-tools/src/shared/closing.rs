//! The end of a tool in good order, with the times that its steps have after a signal.

use std::collections::BTreeMap;
use std::time::Duration;

use proto_client::kafka_client::consumer::{Consumer, ConsumerError};
use proto_client::kafka_client::offsets::TopicPartition;
use proto_runtime::process::signals::Interrupt;
use tokio::time::timeout;

use super::output::{Output, has_reader};
use super::status::note_failure;

/// The reader has taken the last record by then, or it stays incomplete.
const RECORD_TIME: Duration = Duration::from_secs(24);
/// The servers have answered by then, or the tool reports what is missing.
pub(crate) const CLOSE_TIME: Duration = Duration::from_secs(28);
/// The process ends by then, even if a blocked terminal holds it up. Java's consumer has 30 s to close.
pub(crate) const END_TIME: Duration = Duration::from_secs(29);
/// A tool at its own end gives up a reader that has taken nothing for this time. One with a buffer takes minutes of work at once.
pub(crate) const MAX_READER_STALL: Duration = Duration::from_mins(5);
/// The same limit while others wait: a user after a signal, or a group in its rebalance.
pub(crate) const MAX_URGENT_READER_STALL: Duration = Duration::from_secs(5);

/// The partition and the offset of a record.
pub(crate) type Place = (TopicPartition, i64);

/// Returns the first offset of each partition that the reader does not have yet.
pub(crate) fn find_pending_offsets(out: &mut Output<Place>) -> BTreeMap<TopicPartition, i64> {
    out.take_delivered();

    let mut first_offsets = BTreeMap::new();
    for (partition, offset) in out.pending() {
        if !first_offsets.contains_key(partition) {
            first_offsets.insert(partition.clone(), *offset);
        }
    }
    first_offsets
}

/// Writes the records of a poll, and lets no commit pass one that is not delivered. Returns whether all are written.
pub(crate) async fn write_records(
    consumer: &mut Consumer,
    out: &mut Output<Place>,
) -> Result<bool, ConsumerError> {
    consumer.set_pending(find_pending_offsets(out));
    let is_written = consumer.keep_alive(out.flush()).await?;
    consumer.set_pending(find_pending_offsets(out));
    Ok(is_written)
}

/// Whether [`finish_output`] may have to wait after a signal. The user may not wait for it, so the tool commits first.
pub(crate) fn is_reader_behind<T>(out: &mut Output<T>, interrupt: &Interrupt) -> bool {
    interrupt.code().is_some() && (out.find_torn_record().is_some() || out.has_unread_bytes())
}

/// Completes a record that a signal has interrupted, and waits while the reader empties the pipe.
pub(crate) async fn finish_output<T>(out: &mut Output<T>, interrupt: &mut Interrupt) {
    if interrupt.code().is_none() {
        let _ = interrupt.run_until_signal(out.wait_for_reader(MAX_READER_STALL)).await;
    }

    if interrupt.code().is_some() {
        let rest = async {
            if let Some(end) = out.find_torn_record() {
                out.write_up_to(end).await;
            }
            out.wait_for_reader(MAX_URGENT_READER_STALL).await;
        };
        let rest = timeout(interrupt.left_of(RECORD_TIME), rest);
        let _ = interrupt.finish("the reader to take the last records", rest).await;
    }

    if out.has_unread_bytes() && has_reader() {
        note_failure();
        tracing::warn!(
            "The reader has not taken the last records from its pipe, so the group gets them again."
        );
    }
}

/// Commits exactly the records that are delivered, and leaves the group.
pub(crate) async fn close_consumer(
    mut consumer: Consumer,
    out: &mut Output<Place>,
    interrupt: &mut Interrupt,
) {
    if is_reader_behind(out, interrupt) {
        consumer.set_pending(find_pending_offsets(out));
        consumer.begin_auto_commit(RECORD_TIME);
    }

    // Only a member can commit, so it stays for as long as the reader makes progress.
    let _ = consumer.keep_alive_for(Duration::MAX, finish_output(out, interrupt)).await;
    consumer.set_pending(find_pending_offsets(out));

    let close = consumer.close(interrupt.left_of(CLOSE_TIME));
    if !interrupt.finish("the group's coordinator, to commit and to leave", close).await {
        note_failure();
    }
}
