//! A firewall in front of a port of this machine: it forwards connections, or rejects them like a closed port.
#![allow(clippy::disallowed_methods, reason = "moves bytes by threads")]

use std::io::{self, ErrorKind};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use super::{Port, pause_before_retry};

/// Rejects at the beginning, and when it is dropped.
#[derive(Debug)]
pub struct Firewall {
    port: Port,
    open: Option<(JoinHandle<()>, Arc<Forwarded>)>,
}

#[derive(Debug, Default)]
struct Forwarded {
    stop: AtomicBool,
    streams: Mutex<Vec<TcpStream>>,
}

impl Firewall {
    #[allow(clippy::new_without_default, reason = "it reserves a port")]
    pub fn new() -> Self {
        Self { port: Port::reserve(), open: None }
    }

    /// Where others connect to.
    pub fn addr(&self) -> SocketAddr {
        self.port.addr()
    }

    /// Forwards from now on.
    pub fn allow(&mut self, to: SocketAddr) {
        self.reject();
        let listener = TcpListener::bind(self.addr()).expect("a reserved port");
        listener.set_nonblocking(true).expect("a socket");
        let forwarded = Arc::<Forwarded>::default();
        let of_thread = forwarded.clone();
        let thread = std::thread::spawn(move || {
            while !of_thread.stop.load(Ordering::Acquire) {
                match listener.accept() {
                    Ok((stream, _)) => drop(of_thread.forward(stream, to)),
                    Err(e) if e.kind() == ErrorKind::WouldBlock => {
                        pause_before_retry(Duration::from_millis(5));
                    }
                    Err(e) => panic!("the firewall's port: {e}"),
                }
            }
        });
        self.open = Some((thread, forwarded));
    }

    /// Connections end, and no new one is accepted.
    pub fn reject(&mut self) {
        let Some((thread, forwarded)) = self.open.take() else {
            return;
        };
        forwarded.stop.store(true, Ordering::Release);
        let _ = thread.join();
        for stream in forwarded.lock().drain(..) {
            let _ = stream.shutdown(Shutdown::Both);
        }
    }
}

impl Drop for Firewall {
    fn drop(&mut self) {
        self.reject();
    }
}

impl Forwarded {
    fn lock(&self) -> std::sync::MutexGuard<'_, Vec<TcpStream>> {
        self.streams.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn forward(&self, client: TcpStream, to: SocketAddr) -> io::Result<()> {
        client.set_nonblocking(false)?;
        let server = TcpStream::connect(to)?;
        self.lock().extend([client.try_clone()?, server.try_clone()?]);
        for (mut from, mut to) in [(client.try_clone()?, server.try_clone()?), (server, client)] {
            std::thread::spawn(move || {
                let _ = io::copy(&mut from, &mut to);
                let _ = to.shutdown(Shutdown::Both);
            });
        }
        Ok(())
    }
}
