//! Passes requests to the controller on this broker, and sends back its answers.

use broker_cluster::controller::Event;
use broker_cluster::controller::driver::{ActiveController, ControlLoss};
use broker_cluster::controller::request::ControllerRequest;
use tokio::sync::mpsc;

use super::host::QueuedTransport;
use super::session::{Inbox, Waiter};

/// Without an `active` controller, only requests for metrics and to catch up are answered.
/// `events` is the length of the controller's queue.
pub(super) async fn handle_request(
    command: ControllerRequest,
    active: Option<&mut ActiveController<impl QueuedTransport>>,
    events: usize,
    inbox: &Inbox,
) -> Result<(), ControlLoss> {
    if let ControllerRequest::CatchUp { answer } = command {
        inbox.push_waiter(answer);
        return Ok(());
    }
    if let ControllerRequest::Metrics { answer } = command {
        let values = active
            .as_ref()
            .map(|controller| controller.metrics(events, controller.transport().queued_counts()));
        let _ = answer.send(values.unwrap_or_default());
        return Ok(());
    }

    let Some(controller) = active else {
        return Ok(());
    };

    match command {
        ControllerRequest::ControlledShutdown { broker, broker_epoch, answer } => {
            drop(answer.send(controller.controlled_shutdown(broker, broker_epoch).await?))
        }
        ControllerRequest::ChangeIsr { leader, broker_epoch, proposals, answer } => {
            drop(answer.send(controller.change_isr(leader, broker_epoch, proposals).await?))
        }
        ControllerRequest::TopicNames { ids, answer } => {
            let _ = answer.send(Ok(controller.topic_names(&ids)));
        }
        ControllerRequest::Reassign { requests, answer } => {
            drop(answer.send(Ok(controller.reassign(&requests).await?)));
        }
        ControllerRequest::Reassignments { wanted, answer } => {
            drop(answer.send(Ok(controller.reassignments(wanted.as_deref()))));
        }
        ControllerRequest::Elect { partitions, kind, answer } => {
            drop(answer.send(Ok(controller.elect_leaders(&partitions, kind).await?)))
        }
        ControllerRequest::ProducerIds { broker, broker_epoch, answer } => {
            drop(answer.send(controller.allocate_producer_ids(broker, broker_epoch).await))
        }
        ControllerRequest::Metrics { .. } | ControllerRequest::CatchUp { .. } => {}
    }
    Ok(())
}

/// Lets the controller handle the brokers' answers in `queue`, and gives the waiter a mark in each broker's queue.
pub(super) async fn answer_waiter(
    waiter: Waiter,
    active: Option<&mut ActiveController<impl QueuedTransport>>,
    queue: &mut mpsc::Receiver<Event>,
) -> Result<(), ControlLoss> {
    let Some(controller) = active else {
        let _ = waiter.send(Default::default());
        return Ok(());
    };

    for _ in 0..queue.len() {
        let Ok(event) = queue.try_recv() else { break };
        controller.handle_event(event).await?;
    }
    let _ = waiter.send(controller.transport().mark_queues());
    Ok(())
}
