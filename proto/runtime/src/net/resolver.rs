//! Addresses of the hosts that this process connects to or listens at.
//!
//! A look-up ignores its caller's time limit, and continues after the caller has given up: with a dead name server the
//! answer takes seconds. The last answer of a name counts while a newer one is slow or fails (Java:
//! `MultipleAddresses.recreateSocketAddress`). If the process can start no thread, the caller's own does a name's first look-up.
#![allow(
    clippy::disallowed_methods,
    reason = "a driver: reads the clock, waits for the name service"
)]

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr, ToSocketAddrs};
use std::sync::{Arc, LazyLock};
use std::thread;
use std::time::{Duration, Instant};

use proto::host_port::strip_brackets;
use tokio::sync::watch;
use tokio::time::timeout;

use crate::net::names::{confirmed_name, ipv4_first};
use crate::sync::{Mutex, MutexGuard};

/// A name that has had an answer waits for a newer one this long.
const NEWER_ANSWER_WAIT: Duration = Duration::from_millis(250);
/// Names whose last answer is kept. Other servers can send names too.
const MAX_NAMES: usize = 1024;
/// Reverse lookups that may be in progress. Each has a thread.
const MAX_REVERSE_LOOKUPS: usize = 64;
/// Time for which the answer of a reverse lookup counts.
const NAME_LIFETIME: Duration = Duration::from_secs(10);

/// The result of a reverse lookup and its time, once it has ended.
type NameAnswer = watch::Receiver<Option<(Option<String>, Instant)>>;
type Found = Result<Arc<[SocketAddr]>, (io::ErrorKind, String)>;
type Answer = watch::Receiver<Option<Found>>;
type LookUp = Box<dyn Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync>;

/// The addresses of a host with that port, those of IPv4 first. At least one.
pub async fn look_up(host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
    static SYSTEM: LazyLock<Arc<Resolver>> =
        LazyLock::new(|| Resolver::new(|host| Ok(ipv4_first((host, 0).to_socket_addrs()?))));
    SYSTEM.look_up(host, port).await
}

/// The name of an address, if that name leads back to it (Java: `InetAddress.getHostName`). An answer is kept for some
/// seconds, so that a caller that gave up finds it at its next try.
pub async fn look_up_name(address: IpAddr) -> Option<String> {
    static LOOKUPS: Mutex<BTreeMap<IpAddr, NameAnswer>> = Mutex::new(BTreeMap::new());

    let mut answer = {
        let mut lookups = LOOKUPS.lock();
        lookups.retain(|_, answer| {
            let answer = answer.borrow();
            answer.as_ref().is_none_or(|(_, at)| at.elapsed() < NAME_LIFETIME)
        });

        if !lookups.contains_key(&address) {
            let pending = lookups.values().filter(|answer| answer.borrow().is_none());
            if pending.count() >= MAX_REVERSE_LOOKUPS {
                return None;
            }

            if lookups.len() >= MAX_NAMES {
                lookups.retain(|_, answer| answer.borrow().is_none());
            }

            let (sender, answer) = watch::channel(None);
            let thread = thread::Builder::new().name("names".to_owned());
            let ask = move || sender.send_replace(Some((confirmed_name(address), Instant::now())));
            thread.spawn(ask).ok()?;
            lookups.insert(address, answer);
        }
        lookups.get(&address)?.clone()
    };
    let answer = answer.wait_for(Option::is_some).await.ok()?;
    answer.as_ref()?.0.clone()
}

struct Resolver {
    look_up: LookUp,
    new_thread: fn() -> thread::Builder,
    names: Mutex<BTreeMap<String, Name>>,
}

struct Name {
    last: Option<Arc<[SocketAddr]>>,
    /// the look-up that is on its way, one at a time
    pending: Option<Answer>,
    asked_at: Instant,
    is_failing: bool,
}

impl Resolver {
    fn new(
        look_up: impl Fn(&str) -> io::Result<Vec<SocketAddr>> + Send + Sync + 'static,
    ) -> Arc<Self> {
        let new_thread = || thread::Builder::new().name("names".to_owned());
        Arc::new(Self { look_up: Box::new(look_up), new_thread, names: Mutex::default() })
    }

    async fn look_up(self: &Arc<Self>, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        // Java accepts an IPv6 address in brackets wherever it accepts a host.
        let host = strip_brackets(host);
        if let Ok(ip) = host.parse::<IpAddr>() {
            return Ok(vec![SocketAddr::new(ip, port)]);
        }

        let (last, mut answer) = self.start_lookup(host)?;
        let answered = async {
            match answer.wait_for(Option::is_some).await.as_deref() {
                Ok(Some(found)) => found.clone(),
                _ => Err((io::ErrorKind::Other, "the look-up has ended".to_owned())),
            }
        };
        let found = match last {
            None => answered.await,
            Some(last) => match timeout(NEWER_ANSWER_WAIT, answered).await {
                Ok(Ok(newer)) => Ok(newer),
                _ => Ok(last),
            },
        };

        let found = found.map_err(|(kind, why)| io::Error::new(kind, why))?;
        let with_port = found.iter().map(|address| {
            let mut address = *address;
            address.set_port(port);
            address
        });
        Ok(with_port.collect())
    }

    /// The last answer of a name, and the next one.
    fn start_lookup(
        self: &Arc<Self>,
        host: &str,
    ) -> io::Result<(Option<Arc<[SocketAddr]>>, Answer)> {
        let mut names = self.lock();
        if names.len() >= MAX_NAMES && !names.contains_key(host) {
            let idle = names.iter().filter(|(_, name)| name.pending.is_none());
            let oldest = idle.min_by_key(|(_, name)| name.asked_at);
            let Some(oldest) = oldest.map(|(host, _)| host.clone()) else {
                return Err(io::Error::other("too many names are being looked up"));
            };
            names.remove(&oldest);
        }

        let name = names.entry(host.to_owned()).or_insert_with(|| Name {
            last: None,
            pending: None,
            asked_at: Instant::now(),
            is_failing: false,
        });
        name.asked_at = Instant::now();
        if let Some(pending) = &name.pending {
            return Ok((name.last.clone(), pending.clone()));
        }

        let (sender, answer) = watch::channel(None);
        let this = self.clone();
        let looked_up = host.to_owned();

        // A thread of its own: the runtime's would keep others waiting, and its end.
        let started = (self.new_thread)().spawn(move || {
            sender.send_replace(Some(this.ask_name_service(&looked_up)));
        });
        match started {
            Ok(_) => name.pending = Some(answer.clone()),
            // The answer is closed, so the caller takes the last one.
            Err(_) if name.last.is_some() => {}
            // A name service that has failed must not hold up the caller's thread again.
            Err(error) if name.is_failing => return Err(error),
            Err(_) => {
                drop(names);
                return Ok((None, watch::channel(Some(self.ask_name_service(host))).1));
            }
        }
        Ok((name.last.clone(), answer))
    }

    /// Waits for the name service, and stores its answer.
    fn ask_name_service(&self, host: &str) -> Found {
        let found = match (self.look_up)(host) {
            Ok(found) if found.is_empty() => {
                Err((io::ErrorKind::NotFound, "the name has no address".to_owned()))
            }
            Ok(found) => Ok(found.into()),
            Err(error) => Err((error.kind(), error.to_string())),
        };
        self.store_result(host, &found);
        found
    }

    fn store_result(&self, host: &str, found: &Found) {
        let mut names = self.lock();
        let Some(name) = names.get_mut(host) else {
            return;
        };

        name.pending = None;
        let was_failing = std::mem::replace(&mut name.is_failing, found.is_err());
        match (found, &name.last) {
            (Ok(found), _) => {
                name.last = Some(found.clone());
                if was_failing {
                    tracing::info!("{host} has an address again: {}", found[0].ip());
                }
            }
            (Err((_, why)), Some(last)) if !was_failing => tracing::warn!(
                "{host} has no address at the moment ({why}): its last one is used, {}",
                last[0].ip()
            ),
            (Err(_), _) => {}
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Name>> {
        self.names.lock()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::sync::mpsc;

    use super::*;

    /// Answers with what the test sends, one message a look-up.
    fn by_hand() -> (Arc<Resolver>, mpsc::Sender<Option<&'static str>>, Arc<AtomicUsize>) {
        let (sender, answers) = mpsc::channel::<Option<&str>>();
        let answers = Mutex::new(answers);
        let count = Arc::new(AtomicUsize::new(0));
        let counted = count.clone();
        let resolver = Resolver::new(move |_| {
            counted.fetch_add(1, Ordering::AcqRel);
            let answer = answers.lock().recv().ok().flatten();
            let ip: IpAddr = answer.ok_or_else(|| io::Error::other("no answer"))?.parse().unwrap();
            Ok(vec![SocketAddr::new(ip, 0)])
        });
        (resolver, sender, count)
    }

    fn at(text: &str) -> Vec<SocketAddr> {
        vec![text.parse().unwrap()]
    }

    #[tokio::test]
    async fn last_answer_counts_while_a_newer_one_is_slow_or_fails() {
        let (resolver, answers, _) = by_hand();
        answers.send(None).unwrap();
        assert!(resolver.look_up("zk1", 1).await.is_err(), "none before");
        answers.send(Some("10.0.0.1")).unwrap();
        assert_eq!(resolver.look_up("zk1", 2888).await.unwrap(), at("10.0.0.1:2888"));
        answers.send(None).unwrap();
        assert_eq!(resolver.look_up("zk1", 3888).await.unwrap(), at("10.0.0.1:3888"));
        // no answer yet
        assert_eq!(resolver.look_up("zk1", 3888).await.unwrap(), at("10.0.0.1:3888"));
        answers.send(Some("10.0.0.2")).unwrap();
        let moved =
            async { while resolver.look_up("zk1", 1).await.unwrap() != at("10.0.0.2:1") {} };
        timeout(Duration::from_mins(1), moved).await.unwrap();
    }

    #[tokio::test]
    async fn look_up_survives_a_caller_that_gives_up() {
        let (resolver, answers, count) = by_hand();
        let short = Duration::from_millis(1);
        for _ in 0..3 {
            let given_up = timeout(short, resolver.look_up("zk1", 1)).await;
            assert!(given_up.is_err());
        }
        answers.send(Some("10.0.0.1")).unwrap();
        assert_eq!(resolver.look_up("zk1", 1).await.unwrap(), at("10.0.0.1:1"));
        assert!(count.load(Ordering::Acquire) <= 2, "one at a time");
    }

    #[tokio::test]
    async fn caller_looks_a_new_name_up_once_if_no_thread_can_start() {
        let (mut resolver, answers, count) = by_hand();
        let too_large = || thread::Builder::new().stack_size(usize::MAX / 16 * 15);
        Arc::get_mut(&mut resolver).unwrap().new_thread = too_large;

        answers.send(Some("10.0.0.1")).unwrap();
        answers.send(None).unwrap();
        for _ in 0..2 {
            assert_eq!(resolver.look_up("zk1", 1).await.unwrap(), at("10.0.0.1:1"));
            assert!(resolver.look_up("unknown", 1).await.is_err());
        }
        assert_eq!(count.load(Ordering::Acquire), 2);
    }

    #[tokio::test]
    async fn addresses_are_not_looked_up() {
        let (resolver, _answers, count) = by_hand();
        for (host, shown) in [("10.0.0.1", "10.0.0.1:7"), ("::1", "[::1]:7"), ("[::]", "[::]:7")] {
            assert_eq!(resolver.look_up(host, 7).await.unwrap(), at(shown));
        }
        assert_eq!(count.load(Ordering::Acquire), 0);
    }
}
