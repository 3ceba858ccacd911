//! DescribeCluster: brokers and controller. Mirrors AuthHelper.computeDescribeClusterResponse.

use proto::kafka::messages::describe_cluster::{
    DescribeClusterBroker, DescribeClusterRequest, DescribeClusterResponse,
};
use proto::kafka::{ErrorCode, Str};

use crate::handlers::{Call, Handled};

/// End point types; KRaft's controllers do not exist here.
const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

pub(in crate::handlers) fn handle(call: Call, request: DescribeClusterRequest) -> Handled {
    let mut response = DescribeClusterResponse {
        endpoint_type: request.endpoint_type,
        ..DescribeClusterResponse::default()
    };
    if request.endpoint_type != BROKERS {
        response.error_code = match request.endpoint_type {
            CONTROLLERS => ErrorCode::MISMATCHED_ENDPOINT_TYPE,
            _ => ErrorCode::UNSUPPORTED_ENDPOINT_TYPE,
        };
        let why = match request.endpoint_type {
            CONTROLLERS => "The request was sent to an endpoint of type BROKER, but we wanted an endpoint of type CONTROLLER".to_owned(),
            other => format!("Unsupported endpoint type {other}"),
        };
        response.error_message = Some(Str::from(why));
        response.endpoint_type = BROKERS;
        return call.answer_now(&response);
    }

    let image = call.broker.metadata.load();
    let brokers = image.nodes.values().filter_map(|node| {
        let point = node.end_point(&call.peer.listener)?;
        Some(DescribeClusterBroker {
            broker_id: node.id,
            host: point.host.clone(),
            port: point.port,
            rack: node.rack.clone(),
            ..DescribeClusterBroker::default()
        })
    });

    response.brokers = brokers.collect();
    response.cluster_id = call.broker.cluster_id.as_str().into();
    response.controller_id = image.controller_id.unwrap_or(-1);
    if request.include_cluster_authorized_operations {
        response.cluster_authorized_operations = call.authorized_cluster_operations();
    }

    drop(image);
    call.answer_now(&response)
}
