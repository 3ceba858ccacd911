//! Clients that write, read and commit while brokers are troubled, and know exactly what was acknowledged: nothing of it
//! may be lost, nothing doubled, and the order stays.
#![allow(
    clippy::disallowed_methods,
    clippy::print_stdout,
    reason = "drives real brokers with threads, prints what it saw"
)]

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use super::committer::Committer;
use super::member::{Member, Seen};
use super::writer::{Writer, Written, number};
use super::{Client, RawKafka};
use crate::proc::wait_until;
use crate::progress::{AllProgress, Progress};

/// A client that runs until it is stopped.
type Run = Box<dyn FnOnce(&AtomicBool, &Progress) + Send>;

/// In the group that reads.
const MEMBERS: usize = 2;

/// Running clients. End them with [`Load::finish`].
#[derive(Debug)]
pub struct Load {
    brokers: BTreeMap<i32, SocketAddr>,
    topic: String,
    writers: Vec<JoinHandle<Written>>,
    readers: Vec<JoinHandle<()>>,
    seen: Arc<Seen>,
    stop_writers: Arc<AtomicBool>,
    stop_readers: Arc<AtomicBool>,
    /// of all that should never wait for long
    progress: AllProgress,
}

impl Load {
    /// An idempotent producer for each partition of the topic, a group that reads all of it, and one that only commits.
    /// Returns when all are at work.
    #[track_caller]
    pub fn start(brokers: &BTreeMap<i32, SocketAddr>, topic: &str, partitions: i32) -> Self {
        let seen = Arc::new(Seen::new(partitions));
        let mut load = Self {
            brokers: brokers.clone(),
            topic: topic.to_owned(),
            writers: Vec::new(),
            readers: Vec::new(),
            seen: seen.clone(),
            stop_writers: Arc::default(),
            stop_readers: Arc::default(),
            progress: AllProgress::default(),
        };
        for partition in 0..partitions {
            let progress = load.progress.add();
            load.write(topic, partition, true, progress);
        }
        let mut read = |run: Run| {
            let (stop, progress) = (load.stop_readers.clone(), load.progress.add());
            let thread = std::thread::spawn(move || run(&stop, &progress));
            load.readers.push(thread);
        };
        for _ in 0..MEMBERS {
            let member = Member::new(Client::new(brokers), topic, seen.clone());
            read(Box::new(|stop, progress| member.run(stop, progress)));
        }
        let committer = Committer::new(Client::new(brokers), topic);
        read(Box::new(|stop, progress| committer.run(stop, progress)));
        load.wait_for(3);
        load
    }

    /// One more producer. The test does not wait for it, since its partition may be without a leader for a while.
    pub fn also_write(&mut self, topic: &str, partition: i32, idempotent: bool) {
        self.write(topic, partition, idempotent, Arc::default());
    }

    fn write(&mut self, topic: &str, partition: i32, idempotent: bool, progress: Arc<Progress>) {
        let writer = Writer::new(Client::new(&self.brokers), topic, partition, idempotent);
        let stop = self.stop_writers.clone();
        let thread = std::thread::spawn(move || writer.run(&stop, &progress));
        self.writers.push(thread);
    }

    /// Waits until each client has `more` further requests acknowledged.
    #[track_caller]
    pub fn wait_for(&self, more: u64) {
        self.progress.wait_for_each(more, || self.check_running());
    }

    /// The longest time that a client waited for an acknowledgement, since this was asked last.
    #[track_caller]
    pub fn longest_gap(&self) -> Duration {
        self.progress.longest_gap(|| self.check_running())
    }

    #[track_caller]
    fn check_running(&self) {
        let failed = self.writers.iter().any(JoinHandle::is_finished)
            || self.readers.iter().any(JoinHandle::is_finished);
        assert!(!failed, "a client has failed");
    }

    /// Ends the clients when the group has read everything, and compares what the brokers have with what was
    /// acknowledged.
    #[track_caller]
    pub fn finish(self) {
        self.check_running();
        self.stop_writers.store(true, Ordering::Release);
        let writers = self.writers.into_iter();
        let written: Vec<Written> =
            writers.map(|writer| writer.join().expect("a writer")).collect();
        let of_group = written.iter().filter(|one| one.topic == self.topic);
        let ends: Vec<u64> = of_group.map(|one| one.count).collect();
        wait_until("the group to have read everything", || {
            let failed = self.readers.iter().any(JoinHandle::is_finished);
            assert!(!failed, "a reader has failed");
            self.seen.counts() == ends
        });
        self.stop_readers.store(true, Ordering::Release);
        for reader in self.readers {
            reader.join().expect("a reader");
        }
        let mut client = Client::new(&self.brokers);
        for one in &written {
            one.check(&mut client, &self.brokers);
        }
        let records: u64 = written.iter().map(|one| one.count).sum();
        println!("{records} records acknowledged, all of them there");
    }
}

impl Written {
    #[track_caller]
    fn check(&self, client: &mut Client, brokers: &BTreeMap<i32, SocketAddr>) {
        let name = format!("{}-{}", self.topic, self.partition);
        let leader = client.leader(&self.topic, self.partition).expect("a leader");
        let mut leader = RawKafka::connect(brokers[&leader]).expect("a broker that serves");
        let there = leader.read_partition(&self.topic, self.partition, 0);
        let there: Vec<u64> = there.iter().map(|(_, value)| number(value)).collect();
        for (offset, number) in &self.acknowledged {
            let found = there.get(*offset as usize);
            assert_eq!(found, Some(number), "{name}: offset {offset}");
        }
        if self.idempotent {
            assert_eq!(there.len() as u64, self.count, "{name}: records");
        }
    }
}
