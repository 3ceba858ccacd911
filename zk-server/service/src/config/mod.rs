//! zoo.cfg, Java system properties and `myid`: one table of keys, one typed [`Config`].
//! Mirrors Java's `QuorumPeerConfig`, `ServerConfig` and the places that read system properties.

mod access;
mod dynamic;
mod ensemble;
mod error;
mod flags;
mod https;
pub mod key;
pub mod keys;
mod load;
mod path_stats;
mod quorum;
mod resolve;
mod restrictions;
mod sasl;
mod settings;
pub mod shown;
#[cfg(test)]
mod tests;
mod tls;
mod voter;

pub use access::{Access, ThrottleSettings};
pub use dynamic::DynamicFiles;
pub use ensemble::{Ensemble, Members};
pub use error::{ConfigError, ConfigErrorKind};
pub use flags::JvmFlags;
pub use https::{AdminTls, MetricsPorts};
pub use key::{Key, Kind, ReadFrom, Status};
pub use load::{load, load_arguments, read_client_address, read_value};
pub use path_stats::PathStats;
pub use quorum::{QuorumConfig, QuorumServer, Role, find_shared_addresses, is_wildcard};
pub use resolve::{Settings, Value};
pub use sasl::{JaasText, PeerLogin, QuorumAuth};
pub use settings::{Admin, ClientPort, Config, Core, Files, FourLetter, Limits, Metrics, Sources};
pub use tls::{ClientTls, KeyPlaces, PortTlsError, QuorumTls};
pub use voter::{CertificateUsers, VoterConfig};
