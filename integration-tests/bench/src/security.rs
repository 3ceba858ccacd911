//! Cost of TLS in both services, and of ACLs in the broker.

pub(crate) mod acls;
mod broker;
mod zookeeper;

pub(crate) use acls::run as acls;
pub(crate) use broker::run as broker;
pub(crate) use zookeeper::run as zookeeper;
