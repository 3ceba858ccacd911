//! SASL GSSAPI (RFC 4752) without a security layer (Java: `GssKrb5Client`, `GssKrb5Server`).
//!
//! 1. The client sends its ticket.
//! 2. The server proves that it has the key, if the client asks for that. The client answers with an empty token.
//! 3. The server signs the security layers that it offers. The client signs its choice.
//!
//! Only the first step of each side waits, for a KDC or for files. It runs on a thread of its own.

use std::fmt;
use std::sync::{Arc, LazyLock};

use proto::zk::client::{Exchange, ExchangeError};
use proto_runtime::sync::Mutex;
use tokio::sync::{Semaphore, oneshot};

use super::account::Origin;
use super::gss::{self, Context, Credential, Name};
use super::{Account, KerberosError, Service};
use crate::SharedError;

/// Size of the largest ticket of Active Directory.
pub const MAX_TOKEN_BYTES: usize = 64 << 10;
/// The bit of "no security layer", and a buffer size of 0.
const NO_LAYER: [u8; 4] = [1, 0, 0, 0];

/// The thread of each client and server that has a login under way. The logins behind it find its ticket in the cache,
/// and a login that waits for a KDC delays none at another server.
static CLIENT_THREADS: Mutex<Vec<(Account, Service, Arc<Semaphore>)>> = Mutex::new(Vec::new());
/// Threads that check tickets.
static SERVER_THREADS: LazyLock<Arc<Semaphore>> = LazyLock::new(|| Arc::new(Semaphore::new(4)));

fn client_thread(account: &Account, service: &Service) -> Arc<Semaphore> {
    let mut threads = CLIENT_THREADS.lock();
    threads.retain(|(.., thread)| Arc::strong_count(thread) > 1);

    let found = threads.iter().find(|(client, server, _)| client == account && server == service);
    if let Some((.., thread)) = found {
        return thread.clone();
    }

    let thread = Arc::new(Semaphore::new(1));
    threads.push((account.clone(), service.clone(), thread.clone()));
    thread
}

/// Runs `work` on a new thread. A thread of the runtime's pool would delay the end of the process.
async fn run_on_new_thread<T: Send + 'static>(
    threads: Arc<Semaphore>,
    work: impl FnOnce() -> Result<T, KerberosError> + Send + 'static,
) -> Result<T, KerberosError> {
    let permit = threads.acquire_owned().await;
    let (sender, result) = oneshot::channel();
    let thread = std::thread::Builder::new().name("kerberos".to_owned());
    let spawned = thread.spawn(move || {
        // The caller may have given up.
        let _ = sender.send(work());
        drop(permit);
    });
    spawned.map_err(|error| KerberosError::NoThread(SharedError::new(error)))?;
    result.await.map_err(|error| KerberosError::NoThread(SharedError::new(error)))?
}

/// A client's side of a login.
pub struct ClientExchange {
    context: Context,
    credential: Credential,
    server: Name,
    /// text of `server`
    principal: String,
    step: ClientStep,
    /// It is `None` only while the first step runs.
    origin: Option<Origin>,
}

/// A login that ends between the ticket and the server's proof counts as a refusal, because old servers only close the
/// connection. After the proof, a new ticket would not change the server's answer.
impl Drop for ClientExchange {
    fn drop(&mut self) {
        match (&self.step, &self.origin) {
            (ClientStep::AwaitsProof, Some(Origin::Keytab(lease))) => lease.report_refusal(),
            (ClientStep::AwaitsProof, Some(Origin::Cache(cache))) => {
                cache.report_refusal(&self.principal)
            }
            _ => {}
        }
    }
}

enum ClientStep {
    HasTicket(Vec<u8>),
    AwaitsProof,
    AwaitsOffer,
    Complete,
}

impl fmt::Debug for ClientExchange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "login at {}", self.principal)
    }
}

impl ClientExchange {
    /// Gets a ticket for the service, from the cache or from a KDC.
    pub async fn begin(account: Account, service: Service) -> Result<Self, KerberosError> {
        run_on_new_thread(client_thread(&account, &service), move || {
            let principal = service.principal();
            let (mut exchange, origin) = account.with_tickets(|credential| {
                let mut context = Context::new();
                let server = Name::new(&principal)?;
                let (ticket, _) = context.initiate(&credential, &server, &[]).map_err(|error| {
                    KerberosError::NoTicket { server: principal.clone(), cause: error.into() }
                })?;
                Ok(Self {
                    context,
                    credential,
                    server,
                    principal: principal.clone(),
                    step: ClientStep::HasTicket(ticket),
                    origin: None,
                })
            })?;

            if let Origin::Keytab(lease) = &origin {
                lease.value.record_server(&principal);
            }
            exchange.origin = Some(origin);
            Ok(exchange)
        })
        .await
    }

    /// Whether the client has made its last token.
    pub fn is_complete(&self) -> bool {
        matches!(self.step, ClientStep::Complete)
    }

    fn check_proof(&mut self, proof: &[u8]) -> Result<Vec<u8>, KerberosError> {
        if proof.is_empty() || proof.starts_with(b"realm=") {
            return Err(KerberosError::NoProof);
        }
        match self.context.initiate(&self.credential, &self.server, proof)? {
            (token, true) => Ok(token),
            (_, false) => Err(KerberosError::IncompleteProof),
        }
    }

    fn choose_layer(&mut self, offer: &[u8]) -> Result<Vec<u8>, KerberosError> {
        match self.context.verify(offer)?[..] {
            [layers, _, _, _] if layers & NO_LAYER[0] != 0 => self.context.wrap(&NO_LAYER),
            _ => Err(KerberosError::SecurityLayer),
        }
    }

    /// Takes the server's token, which is empty in the first call. Returns the next token, or none after the login.
    pub fn step(&mut self, token: &[u8]) -> Result<Option<Vec<u8>>, KerberosError> {
        let (response, next) = match &mut self.step {
            ClientStep::HasTicket(ticket) => (Ok(std::mem::take(ticket)), ClientStep::AwaitsProof),
            ClientStep::AwaitsProof => (self.check_proof(token), ClientStep::AwaitsOffer),
            ClientStep::AwaitsOffer => (self.choose_layer(token), ClientStep::Complete),
            ClientStep::Complete => return Ok(None),
        };
        let response = response.map_err(|error| KerberosError::ServerToken {
            server: self.principal.clone(),
            cause: error.into(),
        })?;
        self.step = next;
        Ok(Some(response))
    }

    /// The error for a refusal by the server.
    pub fn refusal_error(&self) -> KerberosError {
        KerberosError::RefusedByServer { server: self.principal.clone() }
    }
}

impl Exchange for ClientExchange {
    fn respond(&mut self, token: &[u8]) -> Result<Option<Vec<u8>>, ExchangeError> {
        Ok(self.step(token)?)
    }

    fn refusal(&self) -> ExchangeError {
        self.refusal_error().into()
    }
}

/// A client that has logged in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Client {
    pub principal: String,
    /// the identity that it asks for; empty for its own
    pub authzid: String,
    /// of this server, for the rule `DEFAULT`; empty if `krb5.conf` has none
    pub default_realm: String,
}

/// A server's side of a login, after it has accepted the ticket.
pub struct ServerExchange {
    context: Context,
    client: Client,
    has_offered: bool,
}

impl fmt::Debug for ServerExchange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "login of {}", self.client.principal)
    }
}

/// Result of a client's token.
#[derive(Debug)]
pub enum ServerStep {
    /// The client gets this token, and the exchange takes its response.
    Challenge(Box<ServerExchange>, Vec<u8>),
    Complete(Client),
}

impl ServerExchange {
    /// Checks a client's first token with the keytab.
    pub async fn begin(account: Account, ticket: Vec<u8>) -> Result<ServerStep, KerberosError> {
        if ticket.is_empty() {
            return Err(KerberosError::EmptyTicket);
        }

        check_size(&ticket)?;
        run_on_new_thread(SERVER_THREADS.clone(), move || {
            let keys = account.acceptor_credential()?;
            let (context, principal, proof) = Context::accept(&keys, &ticket)
                .map_err(|error| error.for_ticket(account.principal()))?;
            let exchange = Box::new(Self {
                context,
                client: Client {
                    principal,
                    authzid: String::new(),
                    default_realm: gss::realm(None).unwrap_or_default(),
                },
                has_offered: false,
            });

            if proof.is_empty() {
                exchange.step(&[])
            } else {
                Ok(ServerStep::Challenge(exchange, proof))
            }
        })
        .await
    }

    /// The principal of the ticket. The client has not logged in before [`ServerStep::Complete`].
    pub fn principal(&self) -> &str {
        &self.client.principal
    }

    /// Takes a later token of the client. Does not wait.
    pub fn step(mut self: Box<Self>, token: &[u8]) -> Result<ServerStep, KerberosError> {
        check_size(token)?;
        if !self.has_offered {
            self.has_offered = true;
            let offer = self.context.wrap(&NO_LAYER)?;
            return Ok(ServerStep::Challenge(self, offer));
        }

        let choice = self.context.verify(token);
        let choice = choice.map_err(|error| KerberosError::LastToken { cause: error.into() })?;
        let [1, _, _, _, authzid @ ..] = &choice[..] else {
            return Err(KerberosError::SecurityLayer);
        };

        self.client.authzid = String::from_utf8_lossy(authzid).into_owned();
        Ok(ServerStep::Complete(self.client))
    }
}

fn check_size(token: &[u8]) -> Result<(), KerberosError> {
    match token.len() {
        ..=MAX_TOKEN_BYTES => Ok(()),
        _ => Err(KerberosError::LongToken),
    }
}
