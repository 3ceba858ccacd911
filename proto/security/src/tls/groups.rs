//! Groups for the key exchange.
//!
//! A server of rustls prefers P-384 and P-521 wherever a client lists them. Ordinary clients list them, but send their
//! share for X25519 or P-256: the choice would cost them a round trip, and the server five times the work. So a server
//! has the large groups only for a client that lists no small one.

use std::cell::Cell;
use std::sync::Arc;

use p521::ecdh::EphemeralSecret;
use p521::elliptic_curve::Generate;
use p521::elliptic_curve::sec1::ToSec1Point;
use rustls::crypto::ring::kx_group::{SECP256R1, SECP384R1, X25519};
use rustls::crypto::{ActiveKeyExchange, SharedSecret, SupportedKxGroup};
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use rustls::{Error, NamedGroup, PeerMisbehaved, ProtocolVersion};

use super::pkix::Usage;

/// The first byte of a point with both coordinates, the only form that TLS allows.
const UNCOMPRESSED: u8 = 4;

thread_local! {
    /// Whether the hello that this thread is processing lists a small group. rustls shows a hello only to the resolver
    /// of certificates, and chooses the group later in the same call.
    static HAS_SMALL_GROUP: Cell<bool> = const { Cell::new(false) };
}

/// The groups of one side. A client sends its share for the first.
pub(super) fn for_side(side: Usage) -> Vec<&'static dyn SupportedKxGroup> {
    static LAST_RESORTS: [LastResort; 2] = [LastResort(SECP384R1), LastResort(&P521)];
    match side {
        Usage::Client => vec![X25519, SECP256R1, SECP384R1, &P521],
        Usage::Server => vec![X25519, SECP256R1, &LAST_RESORTS[0], &LAST_RESORTS[1]],
    }
}

/// A resolver that also notes the groups of each hello.
#[derive(Debug)]
pub(super) struct NotingGroups<R>(pub(super) R);

impl<R: ResolvesServerCert> ResolvesServerCert for NotingGroups<R> {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let groups = hello.named_groups().unwrap_or_default();
        let small = [NamedGroup::X25519, NamedGroup::secp256r1];
        HAS_SMALL_GROUP.set(groups.iter().any(|group| small.contains(group)));
        self.0.resolve(hello)
    }
}

#[derive(Debug)]
struct LastResort(&'static dyn SupportedKxGroup);

impl SupportedKxGroup for LastResort {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        self.0.start()
    }

    fn name(&self) -> NamedGroup {
        self.0.name()
    }

    fn usable_for_version(&self, _: ProtocolVersion) -> bool {
        !HAS_SMALL_GROUP.get()
    }
}

#[derive(Debug)]
struct P521;

impl SupportedKxGroup for P521 {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let secret = EphemeralSecret::try_generate().map_err(|_| Error::FailedToGetRandomBytes)?;
        let share = secret.public_key().to_sec1_point(false);
        Ok(Box::new(P521Exchange { secret, share }))
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}

struct P521Exchange {
    secret: EphemeralSecret,
    share: p521::Sec1Point,
}

impl ActiveKeyExchange for P521Exchange {
    fn complete(self: Box<Self>, peer: &[u8]) -> Result<SharedSecret, Error> {
        if peer.first() != Some(&UNCOMPRESSED) {
            return Err(PeerMisbehaved::InvalidKeyShare.into());
        }

        let key =
            p521::PublicKey::from_sec1_bytes(peer).map_err(|_| PeerMisbehaved::InvalidKeyShare)?;
        let shared = self.secret.diffie_hellman(&key);
        Ok(SharedSecret::from(&shared.raw_secret_bytes()[..]))
    }

    fn pub_key(&self) -> &[u8] {
        self.share.as_bytes()
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}
