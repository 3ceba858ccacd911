//! Routes what arrives at a simulated broker to the part that it is for: requests, answers, and changes of connections.

use broker_cluster::controller::request::ControllerRequest;
use broker_cluster::replication::sim::LeaderAnswer;
use broker_common::ids::LeaderEpoch;
use broker_common::names::TopicPartition;
use broker_service::service::leadership::shared_lease::WatcherGuard;
use proto::kafka::ErrorCode;

use super::asks::{Answer, Ask, Asker};
use super::broker::{Appender, Commander, to_append};
use super::groups::Heard;
use super::net::{ConnectOutcome, Purpose};
use super::plan::MS;
use super::session::Output;
use super::wires::News;
use super::world::{Event, World, id_of};

impl World {
    /// A request has come.
    pub(super) fn serve(&mut self, node: usize, asker: Asker, ask: Ask) {
        let now_ms = self.now / MS;
        let coordinated = ask.coordinator().map(|topic| TopicPartition::new(topic, 0));
        if let Ask::Produce { partition, .. } = &ask {
            self.judge_lease(node, partition, self.may_acknowledge(node, partition));
        } else if let Some(partition) = &coordinated {
            self.judge_lease(node, partition, self.may_coordinate(node, partition));
        }
        if coordinated.is_some_and(|partition| !self.may_coordinate(node, &partition)) {
            self.coverage.happened("request refused without a lease");
            return self.answer(asker.0, asker.1, Answer::NotCoordinator);
        }
        if !self.admit(node, asker, &ask) {
            return;
        }
        let may_serve = match &ask {
            Ask::Produce { partition, .. } => {
                self.may_be_renewed(node) || self.may_acknowledge(node, partition)
            }
            Ask::Leader(partition) => self.names_leader(node, partition),
            _ => true,
        };
        let Some(process) = self.at(node) else { return };
        process.set_clock(now_ms);
        let answer = match ask {
            // which of its runs is meant shows once it has registered
            Ask::Control(_) if process.epoch.known().is_none() => {
                process.early.push((asker, ask));
                return;
            }
            Ask::Control(request) => return self.control_asked(node, asker, request),
            Ask::Ping => {
                let guard = || WatcherGuard(process.leadership.lease.clone());
                process.watched_over.entry(asker.0).or_insert_with(guard);
                Answer::Pong
            }
            Ask::Vouch(peer) => Answer::Brokers(self.answer_vouch(node, peer)),
            Ask::Leader(_) if !may_serve => Answer::Leader(None),
            Ask::Produce { partition, records, .. } if !may_serve => {
                process.shard.record_refusal(&partition, &records);
                Answer::Produced(Err(ErrorCode::NOT_LEADER_OR_FOLLOWER))
            }
            Ask::Fetch(request, epoch) => return self.fetch_asked(node, asker, &request, epoch),
            Ask::EndOfEpoch(partition, current, epoch) => {
                let end = process.shard.run_on(&partition, move |hosted| {
                    hosted.check_leader(Some(current))?;
                    Ok(hosted.log.end_offset_for_epoch(epoch).unwrap_or((LeaderEpoch::NONE, -1)))
                });
                let end =
                    end.map(|(epoch, end)| LeaderAnswer::EndOfEpoch { epoch: epoch.get(), end });
                Answer::ToFollower(partition, end.map_err(|e| e.code()))
            }
            Ask::Bounds(partition, current) => {
                let bounds = process.shard.run_on(&partition, move |hosted| {
                    hosted.check_leader(Some(current))?;
                    let (start, end) = (hosted.log.log_start(), hosted.log.log_end());
                    Ok(LeaderAnswer::Bounds { start, end })
                });
                Answer::ToFollower(partition, bounds.map_err(|e| e.code()))
            }
            Ask::Isr { leader, broker_epoch, proposals } => {
                return self.change_isr(
                    node,
                    Commander::Asker(asker),
                    (leader, broker_epoch),
                    proposals,
                );
            }
            Ask::ControlledShutdown { broker, broker_epoch } => {
                let request =
                    |answer| ControllerRequest::ControlledShutdown { broker, broker_epoch, answer };
                return self.command(node, Commander::Asker(asker), request, Output::ShutDown);
            }
            Ask::Leader(partition) => {
                let known = process.image.partition(&partition.topic, partition.partition);
                Answer::Leader(known.map(|known| (known.leader, known.leader_epoch)))
            }
            Ask::Produce { partition, records, needs_all, transactional_id } => {
                let item = to_append(partition, records);
                return match transactional_id {
                    Some(id) => self.take_transactional(node, asker, id, item),
                    None => self.append(node, item, needs_all, Appender::Client(asker)),
                };
            }
            Ask::Read { partition, offset, leader_epoch, last_epoch, isolation } => {
                let epochs = (leader_epoch, last_epoch);
                let read = self.read(node, partition.clone(), offset, epochs, isolation);
                if read.as_ref().is_ok_and(|read| !read.bytes.is_empty()) {
                    self.reads_on(node, asker.0, &partition);
                }
                Answer::Read(read)
            }
            Ask::Join(request) => return self.group_asked(node, asker, Heard::Join(request)),
            Ask::Sync(request) => return self.group_asked(node, asker, Heard::Sync(request)),
            Ask::Commit(request) => {
                let offsets = request.offsets.iter().map(|(_, one)| one.offset);
                let offsets: Vec<i64> = offsets.collect();
                self.log(|| format!("commit of {offsets:?} arrives on connection {}", asker.0));
                return self.group_asked(node, asker, Heard::Commit(request));
            }
            Ask::GroupHeartbeat(request) => {
                return self.group_asked(node, asker, Heard::Heartbeat(request));
            }
            Ask::ShareFetch(request) => return self.share_fetch_asked(node, asker, &request),
            Ask::ShareState(led, new) => return self.state_call_asked(node, asker, led, new),
            Ask::Transaction(asked) => return self.transaction_asked(node, asker, asked),
            Ask::Heartbeat(group, member, generation) => {
                Answer::Heartbeat(self.heartbeat(node, &group, member, generation))
            }
            Ask::Offset(group, partition) => {
                Answer::Offset(self.committed_offset(node, &group, &partition))
            }
        };
        self.answer_in_turn(node, asker, answer);
    }

    /// A connection of a broker's own stands, or not.
    pub(super) fn broker_dialled(
        &mut self,
        node: usize,
        purpose: Purpose,
        conn: u64,
        tried: ConnectOutcome,
    ) {
        match purpose {
            Purpose::Channel(id) => self.channel_dialled(node, id, conn, tried),
            Purpose::Fetcher(leader) => self.fetcher_dialled(node, leader, tried),
            Purpose::Isr => self.isr_dialled(node, tried),
            Purpose::Wire => self.tell_wire(node, conn, News::Dialled(tried)),
            Purpose::ZooKeeper(session) => self.session_dialled(session, conn, tried),
            Purpose::Transactions(id) => self.errands_dialled(node, id, conn, tried),
            Purpose::ShareState => self.state_call_dialled(node, conn, tried),
            Purpose::Stop => {
                let Some(process) = self.at(node) else { return };
                let (id, epoch, life) = (id_of(node), process.epoch, process.life);
                if tried == ConnectOutcome::Connected {
                    let ask = Ask::ControlledShutdown { broker: id, broker_epoch: epoch };
                    self.ask(conn, ask);
                } else {
                    self.schedule(self.now + 500 * MS, Event::AskToStop { node, life });
                }
            }
        }
    }

    /// `is_orderly`: by the other side's close, not by a reset or a timeout.
    pub(super) fn broker_disconnected(
        &mut self,
        node: usize,
        purpose: Purpose,
        conn: u64,
        is_orderly: bool,
    ) {
        match purpose {
            Purpose::Channel(id) => self.channel_broken(node, id, conn),
            Purpose::Fetcher(leader) => self.fetcher_broken(node, leader, conn),
            Purpose::Isr => self.isr_broken(node),
            Purpose::Wire => self.tell_wire(node, conn, News::Ended { is_orderly }),
            Purpose::ZooKeeper(session) => self.session_disconnected(session, conn),
            Purpose::Transactions(id) => self.errands_broken(node, id, conn),
            Purpose::ShareState => {
                self.end_state_call(node, conn, Err(ErrorCode::NETWORK_EXCEPTION))
            }
            Purpose::Stop => {
                let life = self.at(node).map_or(0, |process| process.life);
                self.schedule(self.now + 500 * MS, Event::AskToStop { node, life });
            }
        }
    }

    pub(super) fn broker_answered(
        &mut self,
        node: usize,
        purpose: Purpose,
        (conn, number): Asker,
        answer: Answer,
    ) {
        match (purpose, answer) {
            (Purpose::Channel(id), Answer::Control(results)) => {
                self.control_answered(node, id, results);
            }
            (Purpose::Fetcher(leader), answer) => {
                self.fetch_answered(node, leader, number, answer);
            }
            (Purpose::Wire, answer) => self.tell_wire(node, conn, News::Answered(Box::new(answer))),
            (Purpose::Isr, Answer::Isr(answer)) => self.isrs_answered(node, answer),
            (Purpose::Transactions(id), answer) => self.errand_answered(node, id, number, answer),
            (Purpose::ShareState, answer) => self.state_call_answered(node, conn, answer),
            (Purpose::Stop, Answer::ShutDown(left)) => {
                if left.is_ok_and(|left| left.is_empty()) {
                    self.leave_cluster(node);
                } else {
                    let life = self.at(node).map_or(0, |process| process.life);
                    self.schedule(self.now + 500 * MS, Event::AskToStop { node, life });
                }
            }
            _ => {}
        }
    }
}
