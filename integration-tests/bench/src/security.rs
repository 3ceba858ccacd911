//! Cost of TLS in both services, and of ACLs in the broker.

pub(crate) mod acls;
mod broker;
mod many_acls;
mod tls;
mod zookeeper;

pub(crate) use acls::run as acls;
pub(crate) use broker::run as broker;
pub(crate) use many_acls::run as many_acls;
pub(crate) use zookeeper::run as zookeeper;
