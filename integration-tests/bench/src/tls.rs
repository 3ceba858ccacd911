//! Certificates of the loads with TLS, and the load of handshakes, which both services get.

#![allow(clippy::disallowed_methods, reason = "reads the clock")]

use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Result, anyhow};
use harness::certificates::Authority;
use harness::load::round::{Round, Until};
use harness::load::wire::Wire;
use rustls::client::Resumption;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore};

use crate::measure::{Kind, Measured, compare, wait_for};
use crate::plan::Plan;
use crate::program::Each;
use crate::report::Report;
use crate::side::Side;

/// Threads that connect at the same time.
const THREADS: usize = 4;
/// Handshakes of one thread in a round. Each takes a local port for a while.
const MAX_HANDSHAKES: u64 = 2_000;

/// The servers' files in PEM, and the client's settings.
pub(crate) struct Tls {
    /// private key and certificate
    pub(crate) key_store: PathBuf,
    pub(crate) trust_store: PathBuf,
    client: Arc<ClientConfig>,
}

impl Tls {
    pub(crate) fn new(dir: &Path) -> Result<Self> {
        let authority = Authority::new(&dir.join("tls"));
        let [key_store, client] = ["server", "client"].map(|name| {
            let subject = format!("/CN={name}");
            authority.certify(name, &subject, "DNS:localhost,IP:127.0.0.1", 99)
        });
        let trust_store = authority.path("ca.pem");
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_file(&trust_store)?)?;
        #[allow(deprecated, reason = "Java has no post-quantum key exchange either")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let mut config = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&rustls::version::TLS13])?
            .with_root_certificates(roots)
            .with_client_auth_cert(
                vec![CertificateDer::from_pem_file(&client)?],
                PrivateKeyDer::from_pem_file(&client)?,
            )?;
        config.resumption = Resumption::disabled();
        Ok(Self { key_store, trust_store, client: Arc::new(config) })
    }

    pub(crate) fn connect(&self, addr: SocketAddr) -> Result<Wire> {
        Wire::connect(addr, Some(&self.client))
    }

    /// Compares full handshakes. `ask` gets an answer on each connection, so the server has finished its part.
    pub(crate) fn handshakes(
        &self,
        plan: &Plan,
        load: &str,
        mut sides: Each<Measured<SocketAddr>>,
        ask: fn(&mut Wire) -> Result<()>,
        report: &mut Report,
    ) -> Result<()> {
        let run = |addr: &mut SocketAddr, until| self.handshake_round(*addr, until, ask);
        let rounds = compare(plan, &mut sides, Kind::Timed, &run)?;
        report.add(load, "handshakes/s", &rounds, Round::operations_per_second);
        report.add(load, "CPU us/handshake", &rounds, Round::cpu_us_per_operation);
        Ok(())
    }

    fn handshake_round(
        &self,
        addr: SocketAddr,
        until: Until,
        ask: fn(&mut Wire) -> Result<()>,
    ) -> Result<Round> {
        let start = Instant::now();
        let counts = on_threads(&|| {
            let mut count = 0;
            while count < MAX_HANDSHAKES && until.left(start, count) > 0 {
                let mut wire = self.connect(addr)?;
                ask(&mut wire)?;
                wire.close();
                count += 1;
            }
            Ok(count)
        })?;
        Ok(Round { operations: counts.iter().sum(), elapsed: start.elapsed(), ..Round::default() })
    }
}

/// Runs `work` on each of the connecting threads.
pub(crate) fn on_threads<T: Send>(work: &(dyn Fn() -> Result<T> + Sync)) -> Result<Vec<T>> {
    std::thread::scope(|scope| {
        let threads = [(); THREADS].map(|()| scope.spawn(work));
        let results = threads.into_iter().map(|thread| thread.join());
        results.map(|result| result.map_err(|_| anyhow!("a client panicked"))?).collect()
    })
}

/// Makes `addr` the address of a server, once it listens there.
pub(crate) fn use_port(mut side: Side, addr: SocketAddr) -> Result<Side> {
    wait_for("the port with TLS", || Ok(TcpStream::connect(addr).is_ok()))?;
    side.addr = addr;
    Ok(side)
}
