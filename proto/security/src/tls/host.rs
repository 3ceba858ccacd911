//! ZooKeeper's check that a certificate is for the host at the other end of a connection (Java: `ZKTrustManager`,
//! `ZKHostnameVerifier`). It follows the handshake, because it may wait for the name service.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use proto_runtime::net::resolver;
use rustls::pki_types::CertificateDer;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::certificate::{Fields, describe_hosts, describe_needed_name, list_hosts};
use super::name;

/// Time for all lookups of one check.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(15);
/// Names of one certificate that are looked up.
const MAX_LOOKED_UP_NAMES: usize = 16;
/// Beginning of the common name of an authority that `scripts/secure.sh` made.
const SCRIPT_AUTHORITY: &str = "authority of ";

/// Evidence that counts besides the peer's address and the name that was dialled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HostRule {
    /// `allowReverseDnsLookup`: names of the peer's address count
    pub allows_lookups: bool,
    /// A machine's certificate from `scripts/secure.sh` counts if the certificate or the peer's address is a member's.
    /// Such ensembles run without reverse lookups, and their machines may have addresses that no name has.
    pub knows_script: bool,
}

/// The other end of a connection.
#[derive(Debug, Clone, Copy)]
pub struct Remote<'a> {
    pub address: IpAddr,
    /// the name or address that was dialled; `None` for an accepted connection
    pub dialled: Option<&'a str>,
    /// hosts of the lines `server.N`; empty outside an ensemble
    pub members: &'a [String],
}

/// Reason for which a certificate does not prove a host. Each text continues a sentence that begins with the peer.
#[derive(Debug, thiserror::Error)]
pub enum HostError {
    #[error("it showed no certificate")]
    NoCertificate,
    #[error("its certificate cannot be read")]
    Malformed,
    #[error(
        "its certificate {subject} is not for {peer}, but for {}: if the machine is yours, make a certificate with {} \
         in its subjectAltName",
        describe_hosts(.hosts),
        .peer.needed_name()
    )]
    OtherHost { subject: String, hosts: Vec<String>, peer: Compared },
}

/// The names of a peer that a certificate was compared with.
#[derive(Debug, thiserror::Error)]
pub enum Compared {
    #[error("{0} or {1}")]
    Dialled(String, IpAddr),
    #[error("{0} or a name of that address")]
    LookedUp(IpAddr),
    #[error("{0} (the name service does not answer)")]
    Unanswered(IpAddr),
    #[error("{0} (allowReverseDnsLookup is false)")]
    AddressOnly(IpAddr),
}

impl Compared {
    fn needed_name(&self) -> String {
        match self {
            Self::Dialled(host, _) => host.clone(),
            Self::LookedUp(address) | Self::Unanswered(address) | Self::AddressOnly(address) => {
                describe_needed_name(&address.to_string())
            }
        }
    }
}

impl HostRule {
    /// The rule of Apache's servers and clients.
    pub const fn apache(allows_lookups: bool) -> Self {
        Self { allows_lookups, knows_script: false }
    }

    /// Checks the trusted certificate of a peer.
    pub async fn verify(
        self,
        certificate: &CertificateDer<'_>,
        remote: Remote<'_>,
    ) -> Result<(), HostError> {
        let hosts = Arc::new(Hosts::read(certificate).ok_or(HostError::Malformed)?);
        let address = remote.address.to_canonical();
        let dialled = remote.dialled.filter(|host| parse_address(host).is_none());
        if hosts.has_address(address) || dialled.is_some_and(|host| hosts.has_name(host)) {
            return Ok(());
        }

        // Dropping the set ends the wait for slower lookups.
        let mut proofs = JoinSet::new();
        if self.allows_lookups && dialled.is_none() {
            let hosts = hosts.clone();
            proofs.spawn(async move {
                let name = resolver::look_up_name(address).await;
                name.is_some_and(|name| hosts.has_name(&name))
            });
        }

        let is_of_script = self.knows_script && hosts.is_machine_of_script;
        // The name that was dialled must be in the certificate. Any name of the address would also do for an impostor.
        let uses_members = self.allows_lookups && (is_of_script || dialled.is_none());
        let members = if uses_members { remote.members } else { &[] };
        for member in members {
            let hosts = hosts.clone();
            let member = member.clone();
            if is_of_script {
                proofs.spawn(async move { hosts.is_of_member(&member, address).await });
            } else {
                proofs.spawn(async move { hosts.is_at_member(&member, address).await });
            };
        }

        let is_proven = async {
            while let Some(proof) = proofs.join_next().await {
                if matches!(proof, Ok(true)) {
                    return true;
                }
            }
            false
        };

        let peer = match (timeout(LOOKUP_TIMEOUT, is_proven).await, dialled) {
            (Ok(true), _) => return Ok(()),
            (_, Some(host)) => Compared::Dialled(host.to_owned(), address),
            (Err(_), None) => Compared::Unanswered(address),
            (Ok(false), None) if self.allows_lookups => Compared::LookedUp(address),
            (Ok(false), None) => Compared::AddressOnly(address),
        };

        Err(HostError::OtherHost {
            subject: hosts.subject.clone(),
            hosts: list_hosts(&hosts.names, &hosts.addresses),
            peer,
        })
    }
}

/// The hosts that a certificate is for.
#[derive(Debug, Default)]
struct Hosts {
    subject: String,
    /// in lower case, with wildcards
    names: Vec<String>,
    addresses: Vec<IpAddr>,
    is_machine_of_script: bool,
}

impl Hosts {
    fn read(certificate: &CertificateDer<'_>) -> Option<Self> {
        let fields = Fields::read(certificate)?;
        let (mut names, mut addresses) = fields.names();
        if names.is_empty() && addresses.is_empty() {
            let common_name = name::common_name(fields.subject);
            // Name constraints take a text in brackets for no address, so it must not count as one here.
            match common_name.as_deref().and_then(|name| name.parse().ok()) {
                Some(address) => addresses.push(address),
                None => names.extend(common_name),
            }
        }

        // The script begins the names of each machine with these two, and gives them to no client.
        let is_machine = names.first().is_some_and(|name| name == "localhost")
            && addresses.first() == Some(&IpAddr::from([127, 0, 0, 1]));
        let issuer = name::common_name(fields.issuer).unwrap_or_default();
        Some(Self {
            subject: name::format_name(fields.subject),
            names: names.iter().map(|name| name.to_ascii_lowercase()).collect(),
            addresses: addresses.iter().map(IpAddr::to_canonical).collect(),
            is_machine_of_script: is_machine && issuer.starts_with(SCRIPT_AUTHORITY),
        })
    }

    fn has_address(&self, address: IpAddr) -> bool {
        self.addresses.contains(&address)
    }

    fn has_name(&self, host: &str) -> bool {
        let host = host.trim_end_matches('.').to_ascii_lowercase();
        let mut names = self.names.iter();
        parse_address(&host).is_none() && names.any(|pattern| matches_pattern(&host, pattern))
    }

    /// Whether one of the certificate's names leads to one of these addresses.
    async fn has_name_of(&self, addresses: &[IpAddr]) -> bool {
        let is_host = |name: &&String| !name.contains('*') && parse_address(name).is_none();
        let mut lookups = JoinSet::new();
        for name in self.names.iter().filter(is_host).take(MAX_LOOKED_UP_NAMES) {
            let name = name.clone();
            lookups.spawn(async move { addresses_of(&name).await });
        }

        while let Some(found) = lookups.join_next().await {
            if found.is_ok_and(|found| found.iter().any(|one| addresses.contains(one))) {
                return true;
            }
        }
        false
    }

    /// Whether the peer is at a member's address, and the certificate has a name of that address. This stands in for
    /// the reverse lookup, which many small networks do not answer.
    async fn is_at_member(&self, member: &str, peer: IpAddr) -> bool {
        addresses_of(member).await.contains(&peer)
            && (self.has_name(member) || self.has_name_of(&[peer]).await)
    }

    /// Whether the peer is at a member's address, or the certificate is for that member.
    async fn is_of_member(&self, member: &str, peer: IpAddr) -> bool {
        if member != "localhost" && self.has_name(member) {
            return true;
        }
        let mut addresses = addresses_of(member).await;
        if addresses.contains(&peer) {
            return true;
        }
        // All machines of the script have the loopback address.
        addresses.retain(|address| !address.is_loopback());
        addresses.iter().any(|address| self.has_address(*address))
            || !addresses.is_empty() && self.has_name_of(&addresses).await
    }
}

async fn addresses_of(host: &str) -> Vec<IpAddr> {
    let found = resolver::look_up(host, 0).await.unwrap_or_default();
    found.iter().map(|one| one.ip().to_canonical()).collect()
}

fn parse_address(host: &str) -> Option<IpAddr> {
    host.trim_matches(['[', ']']).parse().ok()
}

/// The first `*` stands for any text without a dot.
fn matches_pattern(host: &str, pattern: &str) -> bool {
    let Some((prefix, suffix)) = pattern.split_once('*') else {
        return host == pattern;
    };
    let rest = host.strip_prefix(prefix);
    let covered = rest.and_then(|rest| rest.strip_suffix(suffix));
    covered.is_some_and(|covered| !covered.contains('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcard_covers_text_without_a_dot() {
        for (host, pattern, expected) in [
            ("ZK1.example.com.", "zk1.example.com", true),
            ("zk1.example.com", "*.example.com", true),
            ("zk1.example.com", "zk*.example.com", true),
            ("zk1", "zk*", true),
            ("a.zk1.example.com", "*.example.com", false),
            ("example.com", "*.example.com", false),
            ("zk", "zk*k", false),
            ("10.0.0.1", "10.0.0.*", false),
            ("10.0.0.1", "10.0.0.1", false),
        ] {
            let hosts = Hosts { names: vec![pattern.to_owned()], ..Hosts::default() };
            assert_eq!(hosts.has_name(host), expected, "{host} {pattern}");
        }
    }
}
