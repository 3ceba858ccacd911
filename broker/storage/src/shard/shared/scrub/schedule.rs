//! Decides when the scrub reads one log directory, where it continues, and when its report is written. Pure.
//!
//! The time of day decides only once in each run of the broker how long ago the last pass was. All waits use the monotonic
//! clock, so a clock that jumps causes at most one early pass.

use std::collections::BTreeSet;

use broker_common::names::TopicPartition;
use proto_runtime::format::text::format_list;
use proto_status::findings::damage::RequestedPass;
use proto_status::scrub::{Progress, Report};

const MINUTE_MS: u64 = 60_000;
const HOUR_MS: u64 = 60 * MINUTE_MS;

/// Time after a start in which no pass begins by itself. The broker catches up meanwhile, and a Raspberry Pi sets its clock.
const START_DELAY_MS: u64 = 10 * MINUTE_MS;
/// Time until a pass is repeated that could not read all segments.
const RETRY_INTERVAL_MS: u64 = 24 * HOUR_MS;
/// Time until a pass first stores its place. A broker that crashes every hour still advances.
const FIRST_SAVE_DELAY_MS: u64 = 15 * MINUTE_MS;
/// Time between two later writes of the place. One write costs ext4 up to 150 KB.
const SAVE_INTERVAL_MS: u64 = 8 * HOUR_MS;
/// Time after which a request that its client no longer repeats is dropped.
const REQUEST_LIFETIME_MS: u64 = 2 * MINUTE_MS;
const MAX_REQUESTS: usize = 16;
/// Repairs within this time count as one, because a single power cut can damage many logs.
const INCIDENT_MS: u64 = HOUR_MS;
/// Repairs of one incident that the report names.
const MAX_NAMED_REPAIRS: usize = 10;

#[derive(Debug, Clone, Copy)]
pub(in crate::shard) struct Now {
    pub(in crate::shard) uptime_ms: u64,
    pub(in crate::shard) wall_ms: i64,
}

/// The next segment of a pass. A pass takes the partitions in the order of their names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::shard) struct Place {
    pub(in crate::shard) partition: TopicPartition,
    pub(in crate::shard) offset: i64,
}

impl Place {
    fn to_text(&self) -> String {
        format!("{} {} {}", self.partition.topic, self.partition.partition, self.offset)
    }

    fn parse(text: &str) -> Option<Self> {
        let mut words = text.split(' ');
        let partition = TopicPartition::new(words.next()?, words.next()?.parse().ok()?);
        Some(Self { partition, offset: words.next()?.parse().ok()? })
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::shard) enum Job {
    /// A paced pass, which continues at its place if it has one.
    Scheduled(Option<Place>),
    /// A pass at full speed over these topics, or over all if the set is empty.
    Requested { id: u64, topics: BTreeSet<String> },
}

#[derive(Debug)]
struct Request {
    id: u64,
    topics: BTreeSet<String>,
    asked_ms: u64,
    pass: RequestedPass,
}

/// Repairs that share one entry of the report.
#[derive(Debug)]
struct Incident {
    began_ms: u64,
    names: Vec<String>,
    count: usize,
}

#[derive(Debug)]
pub(in crate::shard) struct Schedule {
    /// `None`: only requested passes run
    interval_ms: Option<u64>,
    report: Report,
    /// the uptime of the next scheduled pass; `None` during the delay after the start
    due_ms: Option<u64>,
    /// oldest first
    requests: Vec<Request>,
    incident: Option<Incident>,
    /// the uptime at which the report is to be written; `None` while the file has all of it
    save_ms: Option<u64>,
    has_saved: bool,
}

impl Schedule {
    pub(in crate::shard) fn new(interval_ms: Option<u64>, report: Report) -> Self {
        Self {
            interval_ms,
            report,
            due_ms: None,
            requests: Vec::new(),
            incident: None,
            save_ms: None,
            has_saved: false,
        }
    }

    pub(in crate::shard) fn report(&self) -> &Report {
        &self.report
    }

    /// Adds or renews a request, and returns its state. If too many wait, it is left to the client's next question.
    pub(in crate::shard) fn request(
        &mut self,
        id: u64,
        topics: &BTreeSet<String>,
        now: Now,
    ) -> RequestedPass {
        if let Some(known) = self.find_request(id) {
            known.asked_ms = now.uptime_ms;
            return known.pass;
        }

        if self.requests.len() == MAX_REQUESTS
            && let Some(oldest) = self.requests.iter().position(|one| one.pass.is_done)
        {
            self.requests.remove(oldest);
        }

        let pass = RequestedPass::default();
        if self.requests.len() < MAX_REQUESTS {
            self.requests.push(Request {
                id,
                topics: topics.clone(),
                asked_ms: now.uptime_ms,
                pass,
            });
        }
        pass
    }

    fn find_request(&mut self, id: u64) -> Option<&mut Request> {
        self.requests.iter_mut().find(|request| request.id == id)
    }

    fn first_open_request(&mut self, now: Now) -> Option<&Request> {
        self.requests
            .retain(|one| now.uptime_ms.saturating_sub(one.asked_ms) < REQUEST_LIFETIME_MS);
        self.requests.iter().find(|request| !request.pass.is_done)
    }

    /// Returns the pass that should run now. Requests go first.
    pub(in crate::shard) fn next_job(&mut self, now: Now) -> Option<Job> {
        if let Some(request) = self.first_open_request(now) {
            return Some(Job::Requested { id: request.id, topics: request.topics.clone() });
        }

        let interval_ms = self.interval_ms?;
        if self.due_ms.is_none() && now.uptime_ms >= START_DELAY_MS.min(interval_ms) {
            self.plan_next_pass(now);
        }

        if now.uptime_ms < self.due_ms? {
            return None;
        }
        Some(Job::Scheduled(self.report.place.as_deref().and_then(Place::parse)))
    }

    fn plan_next_pass(&mut self, now: Now) {
        let Some(mut interval_ms) = self.interval_ms else {
            return;
        };
        if self.report.unchecked_files > 0 {
            interval_ms = interval_ms.min(RETRY_INTERVAL_MS);
        }

        // A last pass in the future shows a wrong clock. The wait is never longer than the interval.
        let wait_ms = match self.report.last_pass_ms {
            Some(last_ms) if self.report.place.is_none() => {
                interval_ms.saturating_sub(last_ms.abs_diff(now.wall_ms))
            }
            _ => 0,
        };
        self.due_ms = Some(now.uptime_ms.saturating_add(wait_ms));
    }

    /// Whether a running pass should continue.
    pub(in crate::shard) fn is_wanted(&mut self, job: &Job, now: Now) -> bool {
        let requested = self.first_open_request(now).map(|request| request.id);
        match job {
            Job::Scheduled(_) => requested.is_none(),
            Job::Requested { id, .. } => requested == Some(*id),
        }
    }

    pub(in crate::shard) fn begin(&mut self, job: &Job) {
        // Damage that a new pass finds is a new sign of a failing disk.
        self.incident = None;

        if *job == Job::Scheduled(None) {
            self.report.unchecked_files = 0;
        }
    }

    pub(in crate::shard) fn set_progress(&mut self, job: &Job, progress: Progress) {
        match job {
            Job::Scheduled(_) => self.report.progress = progress,
            Job::Requested { id, .. } => {
                if let Some(request) = self.find_request(*id) {
                    request.pass.progress = progress;
                }
            }
        }
    }

    /// Records the segment that a pass reads next. A requested pass keeps no place.
    pub(in crate::shard) fn set_place(&mut self, job: &Job, place: &Place, now: Now) {
        if let Job::Scheduled(_) = job {
            self.report.place = Some(place.to_text());
            let delay_ms = if self.has_saved { SAVE_INTERVAL_MS } else { FIRST_SAVE_DELAY_MS };
            self.save_within(delay_ms, now);
        }
    }

    /// Counts a segment that a pass has skipped.
    pub(in crate::shard) fn count_unchecked(&mut self, job: &Job) {
        match job {
            Job::Scheduled(_) => {
                self.report.unchecked_files = self.report.unchecked_files.saturating_add(1);
            }
            Job::Requested { id, .. } => {
                if let Some(request) = self.find_request(*id) {
                    request.pass.unchecked_files += 1;
                }
            }
        }
    }

    /// Ends a pass that has reached its last segment. Returns the number of segments that it has skipped.
    pub(in crate::shard) fn finish(&mut self, job: &Job, now: Now) -> u64 {
        if let Job::Requested { id, topics } = job {
            let Some(request) = self.find_request(*id) else {
                return 0;
            };
            request.pass.is_done = true;
            let pass = request.pass;
            if !topics.is_empty() {
                return pass.unchecked_files;
            }

            // A pass over all topics replaces the scheduled one.
            self.report.progress = pass.progress;
            self.report.unchecked_files = pass.unchecked_files;
        }

        self.report.place = None;
        self.report.last_pass_ms = Some(now.wall_ms);
        self.plan_next_pass(now);
        self.save_within(0, now);
        self.report.unchecked_files
    }

    /// Records a repair. Returns whether it begins a new incident.
    pub(in crate::shard) fn add_repair(&mut self, subject: &str, now: Now) -> bool {
        self.save_within(0, now);

        let incident = self.incident.as_mut();
        let open = incident.filter(|one| now.uptime_ms.saturating_sub(one.began_ms) < INCIDENT_MS);
        if let Some((incident, entry)) = open.zip(self.report.repairs.last_mut()) {
            incident.count += 1;
            if incident.names.len() < MAX_NAMED_REPAIRS {
                incident.names.push(subject.to_owned());
            }
            entry.subject = format_list(&incident.names, incident.count);
            return false;
        }

        let names = vec![subject.to_owned()];
        self.incident = Some(Incident { began_ms: now.uptime_ms, names, count: 1 });
        self.report.add_repair(subject, now.wall_ms);
        true
    }

    fn save_within(&mut self, delay_ms: u64, now: Now) {
        let latest_ms = now.uptime_ms + delay_ms;
        self.save_ms = Some(self.save_ms.map_or(latest_ms, |due_ms| due_ms.min(latest_ms)));
    }

    /// Returns the report if it is to be written now.
    pub(in crate::shard) fn take_due_report(&mut self, now: Now) -> Option<Report> {
        if now.uptime_ms < self.save_ms? {
            return None;
        }
        self.take_changed_report()
    }

    /// Returns the report if the file is outdated.
    pub(in crate::shard) fn take_changed_report(&mut self) -> Option<Report> {
        self.save_ms.take()?;
        self.has_saved = true;
        Some(self.report.clone())
    }

    pub(in crate::shard) fn on_failed_save(&mut self, now: Now) {
        self.save_within(SAVE_INTERVAL_MS, now);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: u64 = 24 * HOUR_MS;
    const MONTH_MS: u64 = 30 * DAY_MS;
    const BOOT_MS: i64 = 1_800_000_000_000;
    const FRESH: Job = Job::Scheduled(None);

    fn at(uptime_ms: u64) -> Now {
        Now { uptime_ms, wall_ms: BOOT_MS + uptime_ms as i64 }
    }

    fn monthly(report: Report) -> Schedule {
        Schedule::new(Some(MONTH_MS), report)
    }

    fn passed_at(last_pass_ms: i64) -> Schedule {
        monthly(Report { last_pass_ms: Some(last_pass_ms), ..Report::default() })
    }

    fn place(offset: i64) -> Place {
        Place { partition: TopicPartition::new("a-1", 2), offset }
    }

    fn request(schedule: &mut Schedule, id: u64, topics: &[&str], now: Now) -> Job {
        let topics: BTreeSet<String> = topics.iter().map(ToString::to_string).collect();
        schedule.request(id, &topics, now);
        Job::Requested { id, topics }
    }

    #[test]
    fn first_pass_begins_after_the_delay_and_the_next_after_the_interval() {
        let mut schedule = monthly(Report::default());
        assert_eq!(schedule.next_job(at(START_DELAY_MS - 1)), None);
        assert_eq!(schedule.next_job(at(START_DELAY_MS)), Some(FRESH));

        schedule.finish(&FRESH, at(DAY_MS));
        assert_eq!(schedule.next_job(at(DAY_MS + MONTH_MS - 1)), None);
        assert_eq!(schedule.next_job(at(DAY_MS + MONTH_MS)), Some(FRESH));
    }

    #[test]
    fn restart_keeps_the_date_of_the_next_pass() {
        let mut schedule = passed_at(BOOT_MS - 29 * DAY_MS as i64);
        assert_eq!(schedule.next_job(at(START_DELAY_MS)), None);
        assert_eq!(schedule.next_job(at(DAY_MS - 1)), None);
        assert_eq!(schedule.next_job(at(DAY_MS)), Some(FRESH));
    }

    #[test]
    fn restart_continues_at_the_place() {
        let mut before = passed_at(BOOT_MS);
        before.set_place(&FRESH, &place(70), at(0));

        let mut after = monthly(before.take_changed_report().unwrap());
        assert_eq!(after.next_job(at(START_DELAY_MS)), Some(Job::Scheduled(Some(place(70)))));
    }

    #[test]
    fn unreadable_place_begins_the_pass_again() {
        let report = Report { place: Some("a b".to_owned()), ..Report::default() };
        assert_eq!(monthly(report).next_job(at(START_DELAY_MS)), Some(FRESH));
    }

    #[test]
    fn wrong_clock_never_delays_a_pass_beyond_the_interval() {
        for last_pass_ms in [i64::MIN, 0, BOOT_MS + DAY_MS as i64, i64::MAX] {
            let mut schedule = passed_at(last_pass_ms);
            schedule.next_job(at(START_DELAY_MS));
            assert_eq!(schedule.next_job(at(START_DELAY_MS + MONTH_MS)), Some(FRESH));
        }
    }

    #[test]
    fn jumping_clock_starts_no_further_passes() {
        let mut schedule = monthly(Report::default());
        schedule.finish(&FRESH, at(HOUR_MS));

        for wall_ms in [0, i64::MAX, BOOT_MS] {
            assert_eq!(schedule.next_job(Now { uptime_ms: DAY_MS, wall_ms }), None);
        }
    }

    #[test]
    fn pass_with_skipped_segments_is_repeated_after_a_day() {
        let mut schedule = monthly(Report::default());
        schedule.count_unchecked(&FRESH);
        assert_eq!(schedule.finish(&FRESH, at(0)), 1);
        assert_eq!(schedule.next_job(at(DAY_MS)), Some(FRESH));

        schedule.begin(&FRESH);
        assert_eq!(schedule.finish(&FRESH, at(DAY_MS)), 0);
        assert_eq!(schedule.next_job(at(MONTH_MS)), None);
    }

    #[test]
    fn only_requests_run_while_the_scrub_is_off() {
        let mut schedule = Schedule::new(None, Report::default());
        assert_eq!(schedule.next_job(at(MONTH_MS)), None);

        let job = request(&mut schedule, 7, &[], at(MONTH_MS));
        assert_eq!(schedule.next_job(at(MONTH_MS)), Some(job));
    }

    #[test]
    fn request_for_one_topic_only_interrupts_the_scheduled_pass() {
        let now = at(HOUR_MS);
        let mut schedule = monthly(Report::default());
        schedule.set_place(&FRESH, &place(70), now);

        let job = request(&mut schedule, 7, &["t"], now);
        assert!(!schedule.is_wanted(&FRESH, now));
        schedule.set_place(&job, &place(0), now);
        schedule.finish(&job, now);

        assert!(schedule.request(7, &BTreeSet::new(), now).is_done);
        assert_eq!(schedule.report().last_pass_ms, None);
        assert_eq!(schedule.next_job(now), Some(Job::Scheduled(Some(place(70)))));
    }

    #[test]
    fn request_for_all_topics_replaces_the_scheduled_pass() {
        let now = at(HOUR_MS);
        let mut schedule = monthly(Report::default());
        schedule.set_place(&FRESH, &place(70), now);

        let job = request(&mut schedule, 7, &[], now);
        schedule.finish(&job, now);
        assert_eq!(schedule.report().last_pass_ms, Some(now.wall_ms));
        assert_eq!(schedule.next_job(now), None);
    }

    #[test]
    fn request_ends_when_its_client_stops_asking() {
        let mut schedule = Schedule::new(None, Report::default());
        let job = request(&mut schedule, 7, &[], at(0));
        request(&mut schedule, 7, &[], at(MINUTE_MS));

        assert!(schedule.is_wanted(&job, at(REQUEST_LIFETIME_MS)));
        assert!(!schedule.is_wanted(&job, at(MINUTE_MS + REQUEST_LIFETIME_MS)));
    }

    #[test]
    fn requests_are_bounded_and_a_finished_one_makes_room() {
        let mut schedule = Schedule::new(None, Report::default());
        for id in 0..100 {
            request(&mut schedule, id, &[], at(0));
        }
        assert_eq!(schedule.requests.len(), MAX_REQUESTS);

        let first = schedule.next_job(at(0)).unwrap();
        schedule.finish(&first, at(0));
        request(&mut schedule, 99, &[], at(0));
        assert_eq!(schedule.requests.last().unwrap().id, 99);
    }

    /// The benchmark multiplies the cost of one write by this number.
    #[test]
    fn pass_of_a_whole_day_writes_its_report_four_times() {
        let mut schedule = monthly(Report::default());
        let mut writes = 0;
        for uptime_ms in (0..DAY_MS).step_by(MINUTE_MS as usize) {
            schedule.set_place(&FRESH, &place(uptime_ms as i64), at(uptime_ms));
            writes += schedule.take_due_report(at(uptime_ms)).iter().count();
        }
        schedule.finish(&FRESH, at(DAY_MS));
        writes += schedule.take_due_report(at(DAY_MS)).iter().count();

        assert_eq!(writes, 4);
        assert_eq!(schedule.take_changed_report(), None);
    }

    #[test]
    fn failed_write_is_repeated_hours_later() {
        let mut schedule = monthly(Report::default());
        schedule.finish(&FRESH, at(0));
        let report = schedule.take_due_report(at(0)).unwrap();
        schedule.on_failed_save(at(0));

        assert_eq!(schedule.take_due_report(at(MINUTE_MS)), None);
        assert_eq!(schedule.take_due_report(at(SAVE_INTERVAL_MS)), Some(report));
    }

    #[test]
    fn repairs_of_one_incident_count_once() {
        let mut schedule = monthly(Report::default());
        assert!(schedule.add_repair("a-0", at(0)));
        assert!(!schedule.add_repair("b-0", at(MINUTE_MS)));
        assert_eq!(schedule.report().repairs[0].subject, "a-0 and b-0");
        assert_eq!(schedule.report().failing_disk("/data", BOOT_MS), None);

        assert!(schedule.add_repair("c-0", at(INCIDENT_MS)));
        schedule.begin(&FRESH);
        assert!(schedule.add_repair("d-0", at(INCIDENT_MS)));
        assert!(schedule.report().failing_disk("/data", BOOT_MS).is_some());
    }
}
