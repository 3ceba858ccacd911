//! WriteTxnMarkers: a transaction's coordinator, or an administrator, ends transactions in partitions that this broker
//! leads.

use proto::kafka::messages::write_txn_markers::{WriteTxnMarkersRequest, WriteTxnMarkersResponse};

use crate::handlers::{Call, Handled};
use crate::service::coordinators::txn::write_markers::write_markers;

pub(in crate::handlers) fn handle(call: Call, request: WriteTxnMarkersRequest) -> Handled {
    Handled::pending(async move {
        let markers = write_markers(&call.broker.coordinators, &request.markers).await;
        call.answer(&WriteTxnMarkersResponse { markers, ..WriteTxnMarkersResponse::default() })
    })
}
