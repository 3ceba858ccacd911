//! Inquiries to the registered brokers of this cluster. Their addresses come from the metadata alone.

use broker_service::service::inquiry;
use proto_client::kafka_client::admin::WithLogs;
use proto_page::inquiry::{Inquiry, Reply};
use proto_runtime::join_bounded::join_bounded;
use tokio::time::timeout;

use super::cluster::{ANSWER_TIMEOUT, Asker};

/// Asks these brokers concurrently. Apache's broker has no reply, and neither has one whose page is off.
pub(super) async fn inquire(
    asker: &Asker,
    ids: Vec<i32>,
    inquiry: &Inquiry,
) -> Vec<(i32, Option<Reply>)> {
    let mut asked = Vec::new();
    for id in &ids {
        asked.push(timeout(ANSWER_TIMEOUT, inquire_one(asker, *id, inquiry)));
    }
    let replies = join_bounded(asked).await.into_iter();
    let replies = replies.map(|reply| reply.ok().flatten());
    ids.into_iter().zip(replies).collect()
}

async fn inquire_one(asker: &Asker, id: i32, inquiry: &Inquiry) -> Option<Reply> {
    if id == asker.broker.id {
        return inquiry::reply(&asker.broker.observations, inquiry).await;
    }
    let broker = asker.connect(id).await?;
    let response = broker.describe_log_dirs(WithLogs::None, inquiry.to_tags()).await.ok()?;
    Reply::from_tags(&response.unknown_tags)
}
