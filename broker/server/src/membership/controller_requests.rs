//! Passes requests to the controller on this broker, and sends back its answers.

use crate::controller::driver::{ActiveController, ControlLoss};
use crate::controller::request::ControllerRequest;
use crate::service::controller_channels::Channels;

/// Without an `active` controller, only a request for metrics is answered. `events` is the length of the controller's queue.
pub(super) async fn handle_request(
    command: ControllerRequest,
    active: Option<&mut ActiveController<Channels>>,
    events: usize,
) -> Result<(), ControlLoss> {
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
        ControllerRequest::Metrics { .. } => {}
    }
    Ok(())
}
