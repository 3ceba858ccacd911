//! The order of admin requests: the answer to a change leaves only when [all running brokers have it](catch_up). So the client's
//! next request sees the change, whichever broker gets it.

use proto::kafka::ApiKey;
use proto::kafka::decode::Decoder;

use crate::handlers::{Api, Call, Handled};
use crate::service::Broker;
use crate::service::cluster::catch_up;

/// Whether requests of this API change state of which each broker has a copy.
fn changes_cluster(key: ApiKey) -> bool {
    matches!(
        key,
        ApiKey::CreateTopics
            | ApiKey::DeleteTopics
            | ApiKey::CreatePartitions
            | ApiKey::AlterConfigs
            | ApiKey::IncrementalAlterConfigs
            | ApiKey::CreateAcls
            | ApiKey::DeleteAcls
            | ApiKey::AlterClientQuotas
            | ApiKey::AlterUserScramCredentials
            | ApiKey::AlterPartitionReassignments
            | ApiKey::ElectLeaders
            | ApiKey::CreateDelegationToken
            | ApiKey::RenewDelegationToken
            | ApiKey::ExpireDelegationToken
    )
}

/// Calls the handler of an API, and holds its answer back if it has changed the cluster.
pub(in crate::handlers) fn handle(api: &Api, call: Call, decoder: &mut Decoder<'_>) -> Handled {
    if !changes_cluster(api.key) {
        return (api.handle)(call, decoder);
    }

    let broker = call.broker.clone();
    let writes_before = count_writes(&broker);
    let handled = (api.handle)(call, decoder);
    let Handled::Pending(answer) = handled else {
        debug_assert!(matches!(handled, Handled::Ready(..) | Handled::Close));
        return handled;
    };

    Handled::pending(async move {
        let answer = answer.await;
        // A refused request has no effect to wait for, and one that has timed out has no time left.
        if count_writes(&broker) != writes_before && broker.zk.is_connected() {
            catch_up::wait_for_cluster(&broker.cluster).await;
        }
        answer
    })
}

fn count_writes(broker: &Broker) -> u64 {
    broker.zk.client().map_or(0, |client| client.answered_writes())
}
