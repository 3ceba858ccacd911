//! Threads of one kind, each with a runtime of its own, whose number may change while tasks run on
//! them: those of connections and those of the logs. A thread that is given up ends with its last
//! task. Knows nothing of what runs. Mirrors how kafka.network.SocketServer adds and removes
//! processors, and kafka.server.KafkaRequestHandlerPool.resizeThreadPool.
//!
//! One runtime a thread and not one over all: what a log has finished wakes the thread that waits
//! for it and no other, and threads do not hand the system's events to each other.
#![allow(clippy::disallowed_methods, reason = "starts threads and what runs on them")]

use std::convert::Infallible;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::thread::JoinHandle;

use proto_runtime::sync::Mutex;
use tokio::runtime::{Builder, Handle, Runtime, RuntimeMetrics};
use tokio::sync::{mpsc, oneshot};

/// Starts a task on the current runtime. The box lets all tasks share one copy of tokio's generic code.
pub fn spawn_task<T: Send + 'static>(
    task: impl Future<Output = T> + Send + 'static,
) -> tokio::task::JoinHandle<T> {
    let task: Pin<Box<dyn Future<Output = T> + Send>> = Box::pin(task);
    tokio::spawn(task)
}

/// Purpose of a group of threads.
#[derive(Debug, Clone, Copy)]
pub struct Purpose {
    /// `NAME-0`, `NAME-1` and so on
    pub name: &'static str,
    /// they have sockets
    pub sockets: bool,
    /// extra threads for each that may block on the disk, started on demand after the first
    pub blocking: usize,
}

/// All threads of one kind.
#[derive(Debug)]
pub struct Threads {
    purpose: Purpose,
    pool: Mutex<Pool>,
}

#[derive(Debug, Default)]
struct Pool {
    threads: Vec<Thread>,
    /// whose turn it is
    next: usize,
    /// those that continue until their last task has ended
    given_up: Vec<JoinHandle<()>>,
}

#[derive(Debug)]
struct Thread {
    seat: ThreadSlot,
    handle: JoinHandle<()>,
}

/// A place on a thread, which lasts as long as there is one.
#[derive(Debug, Clone)]
pub struct ThreadSlot {
    runtime: Handle,
    /// nothing is ever sent: the thread waits until all of these are gone
    _held: mpsc::Sender<Infallible>,
}

impl ThreadSlot {
    /// Starts a thread that ends with its last task.
    pub fn on_new_thread(purpose: Purpose, number: usize) -> io::Result<Self> {
        Ok(start(purpose, number)?.seat)
    }

    /// Runs a task there to its end.
    pub fn spawn(self, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_boxed(Box::pin(task));
    }

    /// Without the box, the outer future would have room for two copies of the task, and be compiled for each kind.
    fn spawn_boxed(self, task: Pin<Box<dyn Future<Output = ()> + Send>>) {
        let runtime = self.runtime.clone();
        runtime.spawn(async move {
            task.await;
            drop(self);
        });
    }

    /// Runs work on the calling thread, and lets it start the timers and tasks of that thread.
    pub fn run_within<T>(&self, work: impl FnOnce() -> T) -> T {
        let _entered = self.runtime.enter();
        work()
    }

    /// Runs work that may block, next to that thread.
    pub fn spawn_blocking(self, work: impl FnOnce() + Send + 'static) {
        let runtime = self.runtime.clone();
        runtime.spawn_blocking(move || {
            work();
            drop(self);
        });
    }
}

impl Threads {
    /// `count` threads, one at least.
    pub fn start(purpose: Purpose, count: usize) -> io::Result<Self> {
        let this = Self { purpose, pool: Mutex::default() };
        this.resize(count)?;
        Ok(this)
    }

    /// Starts threads or gives up the last ones. What runs on those stays there.
    pub fn resize(&self, count: usize) -> io::Result<()> {
        let mut pool = self.pool.lock();
        pool.given_up.retain(|handle| !handle.is_finished());
        while pool.threads.len() < count.max(1) {
            let thread = start(self.purpose, pool.threads.len())?;
            pool.threads.push(thread);
        }

        while pool.threads.len() > count.max(1) {
            let Some(thread) = pool.threads.pop() else {
                break;
            };
            pool.given_up.push(thread.handle);
        }
        Ok(())
    }

    pub fn count(&self) -> usize {
        self.pool.lock().threads.len()
    }

    /// A place on the thread whose turn it is; `None` after the end.
    pub fn next_slot(&self) -> Option<ThreadSlot> {
        let mut pool = self.pool.lock();
        let at = pool.next;
        pool.next = at.wrapping_add(1);
        pool.slot_at(at)
    }

    /// A place on the thread of this number, counted around; `None` after the end.
    pub fn slot_at(&self, number: usize) -> Option<ThreadSlot> {
        self.pool.lock().slot_at(number)
    }

    /// The runtimes' metrics, which show how busy the threads are.
    pub fn runtime_metrics(&self) -> Vec<RuntimeMetrics> {
        let pool = self.pool.lock();
        pool.threads.iter().map(|t| t.seat.runtime.metrics()).collect()
    }

    /// Waits until all tasks have ended. Blocks: not for async code.
    pub fn join(&self) {
        let pool = std::mem::take(&mut *self.pool.lock());
        let threads = pool.threads.into_iter().map(|thread| thread.handle);
        for handle in threads.chain(pool.given_up) {
            // the panic has been logged where it happened
            let _ = handle.join();
        }
    }
}

impl Pool {
    fn slot_at(&self, number: usize) -> Option<ThreadSlot> {
        let at = number.checked_rem(self.threads.len())?;
        Some(self.threads[at].seat.clone())
    }
}

fn start(purpose: Purpose, number: usize) -> io::Result<Thread> {
    let name = format!("{}-{number}", purpose.name);
    let mut builder = Builder::new_current_thread();
    builder
        .enable_time()
        .on_thread_park(proto_runtime::process::allocator::trim_heap_if_requested)
        .thread_name(format!("{}-disk", purpose.name))
        .max_blocking_threads(purpose.blocking);
    if purpose.sockets {
        builder.enable_io();
    }

    let (held, mut all_gone) = mpsc::channel(1);
    // The thread comes first: if it cannot start, async code would have to drop the runtime, which panics.
    let (hand_over, handed_over) = oneshot::channel::<Runtime>();
    let serve = move || {
        if let Ok(runtime) = handed_over.blocking_recv() {
            runtime.block_on(all_gone.recv());
        }
    };
    let handle = std::thread::Builder::new().name(name).spawn(serve)?;
    let runtime = proto_runtime::process::threads::build_runtime(&mut builder)?;
    let seat = ThreadSlot { runtime: runtime.handle().clone(), _held: held };

    // the thread waits for it
    let _ = hand_over.send(runtime);
    Ok(Thread { seat, handle })
}

#[cfg(test)]
mod tests {
    use super::*;

    const PURPOSE: Purpose = Purpose { name: "test", sockets: false, blocking: 1 };

    fn name_of(seat: ThreadSlot) -> String {
        let (reply, answer) = oneshot::channel();
        seat.spawn(async move {
            let thread = std::thread::current();
            let _ = reply.send(thread.name().unwrap_or_default().to_owned());
        });
        answer.blocking_recv().unwrap()
    }

    #[test]
    fn tasks_take_their_turns_and_stay_when_their_thread_is_given_up() {
        let threads = Threads::start(PURPOSE, 2).unwrap();
        let turns = [(); 3].map(|()| name_of(threads.next_slot().unwrap()));
        assert_eq!(turns, ["test-0", "test-1", "test-0"]);

        let (go, gone) = oneshot::channel();
        let (reply, answer) = oneshot::channel();
        threads.slot_at(1).unwrap().spawn(async move {
            gone.await.unwrap();
            let _ = reply.send(std::thread::current().name() == Some("test-1"));
        });
        threads.resize(1).unwrap();
        assert_eq!(threads.count(), 1);
        assert_eq!(name_of(threads.slot_at(1).unwrap()), "test-0");
        go.send(()).unwrap();
        assert!(answer.blocking_recv().unwrap());

        threads.resize(3).unwrap();
        assert_eq!(name_of(threads.slot_at(2).unwrap()), "test-2");
        threads.join();
        assert!(threads.next_slot().is_none());
    }
}
