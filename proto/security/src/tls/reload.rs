//! A configuration made of files, made again when their contents change (Java: `FileChangeWatcher`, which misses
//! the links that Kubernetes swaps). Bad files leave the previous configuration in use. A new certificate that would not work
//! leaves only the previous one in use, and each look judges it again. Each look also chooses again among several keys.

use std::sync::{Arc, Weak};
use std::time::Duration;

use arc_swap::ArcSwap;
use proto_runtime::process::clock::now_ms;
use proto_runtime::sync::Mutex;
use ring::digest::{Context, SHA256};
use rustls::pki_types::CertificateDer;
use rustls::sign::CertifiedKey;

use super::certificate::{Fields, Summary};
use super::clients::{Clients, warning_step};
use super::error::TlsError;
use super::name::format_name;
use super::pkix::Usage;
use super::renewal::find_regression;
use super::settings::{Material, Settings, read_file};
use super::verify::PeerCheck;
use crate::notes::KEPT_CERTIFICATES;

const INTERVAL: Duration = Duration::from_secs(10);

/// Settings, and what was made of their files last.
pub struct Live<C> {
    /// begins log lines: `secureClientPort`
    name: String,
    settings: Settings,
    make: fn(&Settings, &Material) -> Result<C, TlsError>,
    current: ArcSwap<Current<C>>,
    watched: Mutex<Watched>,
    clients: Mutex<Clients>,
}

impl<C> std::fmt::Debug for Live<C> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Live")
            .field("name", &self.name)
            .field("settings", &self.settings)
            .finish_non_exhaustive()
    }
}

struct Current<C> {
    config: Arc<C>,
    keys: Vec<Arc<CertifiedKey>>,
    peers: Arc<PeerCheck>,
    own: Vec<Summary>,
    trusted: Vec<Summary>,
}

impl<C> Current<C> {
    fn new(config: C, material: Material) -> Self {
        let (own, trusted) = material.summaries();
        Self { config: Arc::new(config), keys: material.keys, peers: material.peers, own, trusted }
    }
}

struct Watched {
    /// with the texts that providers have supplied at the last request
    settings: Settings,
    /// the last good content of the files
    material: Material,
    /// the reason why its certificate may not replace the current one
    waiting: Option<String>,
    /// of the files that were read last, good or bad
    digest: Vec<u8>,
    /// certificates that were warned about, with the days left at that time
    warned: Vec<(Summary, i64)>,
    /// the warnings about lists of revoked certificates at the last look
    of_lists: Vec<String>,
}

impl<C: Send + Sync + 'static> Live<C> {
    pub(super) fn new(
        name: impl Into<String>,
        settings: Settings,
        make: fn(&Settings, &Material) -> Result<C, TlsError>,
    ) -> Result<Self, TlsError> {
        // Before the files are read: what changes meanwhile is seen by the next look.
        let digest = hash_files(&settings);
        let name = name.into();
        let material = read(&name, &settings)?;
        let current = Current::new(make(&settings, &material)?, material.clone());
        let watched = Watched {
            settings: settings.clone(),
            material,
            waiting: None,
            digest,
            warned: Vec::new(),
            of_lists: Vec::new(),
        };
        Ok(Self {
            name,
            settings,
            make,
            current: ArcSwap::from_pointee(current),
            clients: Mutex::default(),
            watched: Mutex::new(watched),
        })
    }

    pub(super) fn config(&self) -> Arc<C> {
        self.current.load().config.clone()
    }

    /// Fetches the lists of revoked certificates that a peer's chain needs. Each handshake ends with this call.
    pub(super) async fn check_revocation(
        &self,
        chain: &[CertificateDer<'static>],
        usage: Usage,
    ) -> Result<(), rustls::Error> {
        let peers = self.current.load().peers.clone();
        peers.finish(chain, usage).await
    }

    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Own certificates, one for each private key.
    pub fn certificates(&self) -> Vec<Summary> {
        self.current.load().own.clone()
    }

    /// Whole days until the first of its own certificates ends.
    pub fn days_left(&self) -> Option<i64> {
        let now = now();
        let current = self.current.load();
        current.own.iter().map(|own| own.days_left(now)).min()
    }

    /// Records the end of an accepted client's certificate, and returns its subject.
    pub(super) fn record_client(&self, certificate: &CertificateDer<'_>) -> Option<String> {
        let fields = Fields::read(certificate)?;
        let subject = format_name(fields.subject);
        // Another server of this cluster warns for itself. Its connections outlast a renewal, which this side would not see.
        let has_same_issuer = |own: &Summary| own.issuer == format_name(fields.issuer);
        if !(fields.is_for_servers() && self.current.load().own.iter().any(has_same_issuer)) {
            self.clients.lock().record(&subject, fields.not_after());
        }
        Some(subject)
    }

    /// Whole days until the certificates of clients end, each with its subject.
    pub fn client_days_left(&self) -> Vec<(i64, String)> {
        self.clients.lock().days_left(now())
    }

    /// Reads the stores of `settings` now. After an error the former certificates stay in use.
    pub fn reload(&self, settings: Settings) -> Result<(), TlsError> {
        let mut watched = self.watched.lock();
        let digest = hash_files(&settings);
        self.install(read(&self.name, &settings)?, &mut watched)?;
        watched.digest = digest;
        watched.settings = settings;
        self.log_read_files();

        let kept = watched.waiting.clone();
        kept.map_or(Ok(()), |reason| Err(TlsError::KeptCertificate(reason)))
    }

    fn log_read_files(&self) {
        let files: Vec<_> = self.settings.files().map(|file| file.display().to_string()).collect();
        tracing::info!("{}: read again: {}", self.name, files.join(", "));
    }

    /// Puts the trust store and the lists in force, and the keys unless their certificate is worse than the current one.
    fn install(&self, mut material: Material, watched: &mut Watched) -> Result<(), TlsError> {
        let former = self.current.load_full();
        let regression = former
            .keys
            .first()
            .and_then(|own| find_regression(&self.settings, &own.cert, &material, now()));
        let waiting = regression.zip(self.settings.key_store.as_ref()).map(|(fault, store)| {
            format!(
                "the running server keeps its former certificate instead of the one in {}, because the new {fault}",
                store.source.name()
            )
        });
        let offered = material.clone();
        if waiting.is_some() {
            material.keys.clone_from(&former.keys);
        }

        let current = Current::new((self.make)(&self.settings, &material)?, material);
        self.log_new_certificates(&former.own, &current.own);
        self.current.store(Arc::new(current));

        let reason = waiting.as_deref();
        if reason != watched.waiting.as_deref() {
            KEPT_CERTIFICATES.set(&self.name, reason);
            if let Some(reason) = reason {
                tracing::warn!("{}: {reason}. A start takes the new one as it is", self.name);
            }
        }
        watched.waiting = waiting;
        watched.material = offered;
        Ok(())
    }

    fn log_new_certificates(&self, former: &[Summary], current: &[Summary]) {
        let name = &self.name;
        for own in current.iter().filter(|own| !former.contains(own)) {
            let day = super::format_date(own.not_after);
            tracing::info!("{name}: new certificate {}, valid until {day}", own.subject);
        }

        let is_kept = |host: &String| {
            current.iter().any(|own| own.names.contains(host) || own.matches_host(host))
        };
        for host in former.iter().flat_map(|own| &own.names).filter(|host| !is_kept(host)) {
            tracing::warn!(
                "{name}: the new certificate is no longer for {host}, so clients that use this name refuse it"
            );
        }
    }

    /// Reads the files again if one of them has changed. True when a new configuration is in use.
    pub fn reload_if_changed(&self) -> bool {
        let mut watched = self.watched.lock();
        let digest = hash_files(&watched.settings);
        let mut is_new = false;
        if digest != watched.digest {
            watched.digest = digest;
            let material = read(&self.name, &watched.settings);
            match material.and_then(|material| self.install(material, &mut watched)) {
                Ok(()) => {
                    self.log_read_files();
                    is_new = true;
                }
                Err(error) => tracing::error!(
                    "{}: {error}. The certificates that were read before stay in use until the files are good",
                    self.name
                ),
            }
        } else {
            // The validity of a certificate may have begun or ended.
            let mut material = watched.material.clone();
            if material.rank_keys(self.settings.weak) || watched.waiting.is_some() {
                is_new = self.install(material, &mut watched).is_ok() && watched.waiting.is_none();
            }
            if let (true, Some(own)) = (is_new, self.current.load().own.first()) {
                tracing::info!("{}: now showing the certificate {}", self.name, own.subject);
            }
        }

        let of_lists = self.current.load().peers.list_warnings(now());
        for line in of_lists.iter().filter(|line| !watched.of_lists.contains(line)) {
            tracing::warn!("{}: {line}", self.name);
        }

        watched.of_lists = of_lists;
        for line in self.expiry_warnings(&mut watched.warned, now()) {
            tracing::warn!("{}: {line}", self.name);
        }

        let due = self.clients.lock().take_due(now());
        for (subject, not_after) in due {
            let subject = proto::escape::line(&subject);
            let day = super::format_date(not_after);
            tracing::warn!(
                "{}: the certificate of the client {subject} ends on {day}: give that client a new one",
                self.name
            );
        }
        is_new
    }

    /// A line for each certificate that ends soon, once 30, 7 and 1 days before.
    fn expiry_warnings(&self, warned: &mut Vec<(Summary, i64)>, now: i64) -> Vec<String> {
        let current = self.current.load();
        let all = current.own.iter().chain(&current.trusted);
        let mut lines = Vec::new();
        for summary in all {
            let days = summary.days_left(now);
            let Some(step) = warning_step(days) else {
                continue;
            };
            match warned.iter_mut().find(|(known, _)| known == summary) {
                Some((_, known)) if *known <= step => continue,
                Some((_, known)) => *known = step,
                None => warned.push((summary.clone(), step)),
            }
            lines.push(describe_expiry(summary, days));
        }
        lines
    }

    /// The time until the next look, which is earlier if one of the own certificates ends before it.
    fn pause(&self) -> Duration {
        let now = now();
        let current = self.current.load();
        let left = current.own.iter().filter_map(|own| u64::try_from(own.not_after - now).ok());
        left.map(|seconds| Duration::from_secs(seconds + 1)).fold(INTERVAL, Duration::min)
    }

    /// Looks every ten seconds, until the last handle is gone.
    pub fn spawn_reloader(self: &Arc<Self>) {
        let weak: Weak<Self> = Arc::downgrade(self);
        tokio::spawn(async move {
            while let Some(live) = weak.upgrade() {
                // Files may lie on a disk that takes its time.
                let look = tokio::task::spawn_blocking(move || {
                    live.reload_if_changed();
                    live.pause()
                });
                let Ok(pause) = look.await else { return };
                tokio::time::sleep(pause).await;
            }
        });
    }
}

/// Describes the remaining lifetime of a certificate.
pub fn describe_expiry(summary: &Summary, days: i64) -> String {
    let subject = &summary.subject;
    let day = super::format_date(summary.not_after);
    match days {
        ..0 => format!("the certificate {subject} is out of date since {day}: replace it"),
        0 => format!("the certificate {subject} ends today: replace it"),
        1 => format!("the certificate {subject} ends in 1 day, on {day}: replace it before"),
        _ => format!("the certificate {subject} ends in {days} days, on {day}: replace it before"),
    }
}

fn read(name: &str, settings: &Settings) -> Result<Material, TlsError> {
    let material = settings.read()?;
    for note in &material.notes {
        tracing::warn!("{name}: {note}");
    }
    Ok(material)
}

/// Of the contents of all files; one that cannot be read counts as its error.
fn hash_files(settings: &Settings) -> Vec<u8> {
    let mut context = Context::new(&SHA256);
    for path in settings.files() {
        let content = read_file(path).unwrap_or_else(|error| error.to_string().into_bytes());
        context.update(&(content.len() as u64).to_be_bytes());
        context.update(&content);
    }
    context.finish().as_ref().to_vec()
}

/// Certificates end by the calendar.
pub(super) fn now() -> i64 {
    now_ms() / 1000
}
