//! The history in real files: restarts, limits, damage, and a folder that cannot be written.
#![allow(clippy::disallowed_methods, reason = "reads and damages files")]

use std::path::Path;
use std::time::Duration;

use super::files::{self, MAX_FILE_BYTES};
use super::recorder::{MAX_UNWRITTEN_BYTES, Recorder};
use super::*;

fn sentences(folder: &Path, question: &Question) -> Vec<String> {
    let entries = read(folder, question, MAX_ENTRIES).unwrap();
    entries.into_iter().map(|entry| entry.sentence).collect()
}

fn wait_until_idle(recorder: &Recorder) {
    while recorder.backlog().0 {
        std::thread::sleep(Duration::from_millis(10));
    }
}

fn of_group(group: &str, sentence: &str) -> Event {
    Event::new(Kind::Group, sentence).with_group(group)
}

fn parse(pairs: &[(&str, &str)]) -> Result<Question, String> {
    let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
    Question::parse(&pairs.iter().map(owned).collect::<Vec<_>>())
}

#[test]
fn events_survive_a_restart_and_a_torn_line() {
    let dir = tempfile::tempdir().unwrap();
    let first = Recorder::open(dir.path(), "broker 1");
    first.record(of_group("g", "one\u{1b}[2J\n\u{202e}"));
    wait_until_idle(&first);
    files::append(dir.path(), "{\"version\":1,\"event\":{\"at\0\0").unwrap();
    let second = Recorder::open(dir.path(), "broker 1");
    let recent = second.recent(2);
    assert_eq!(recent[0].sentence, r"one\u{1b}[2J\u{a}\u{202e}");
    assert!(recent[1].sentence.contains("recorded no stop"));
    second.record(of_group("g", "two"));
    second.record(of_group("h", "other"));
    second.close();
    wait_until_idle(&second);
    let of_g = sentences(dir.path(), &Question::Group("g".into()));
    assert_eq!(of_g, [recent[0].sentence.as_str(), "two"]);
    let third = Recorder::open(dir.path(), "broker 1");
    assert_eq!(third.recent(1)[0].sentence, "The process started.");
    wait_until_idle(&third);
}

#[test]
fn repeats_become_a_count() {
    let dir = tempfile::tempdir().unwrap();
    let recorder = Recorder::open(dir.path(), "broker 1");
    for _ in 0..2 {
        recorder.record(of_group("g", "other"));
        (0..500).for_each(|_| recorder.record(of_group("g", "again")));
        wait_until_idle(&recorder);
    }
    let found = read(dir.path(), &Question::Group("g".into()), 10).unwrap();
    let counts: Vec<_> = found.iter().map(|e| (&*e.sentence, e.count)).collect();
    assert_eq!(counts, [("other", 2), ("again", 1000)]);
    assert!(std::fs::metadata(dir.path().join(FILE)).unwrap().len() < 20_000);
}

#[test]
fn files_are_bounded() {
    let dir = tempfile::tempdir().unwrap();
    let filler = "x".repeat(300_000);
    for n in 0..30 {
        let entry = Entry::new(n, "broker 1", Kind::Other, &n.to_string());
        let line = files::Line::encode(entry, Default::default());
        files::append(dir.path(), &format!("{filler}\n{line}")).unwrap();
    }
    let files = std::fs::read_dir(dir.path()).unwrap();
    let sizes: Vec<u64> = files.map(|f| f.unwrap().metadata().unwrap().len()).collect();
    assert!(sizes.len() == 2 && sizes.iter().all(|size| *size <= MAX_FILE_BYTES));
    let kept: Vec<String> = (18..30).map(|n| n.to_string()).collect();
    assert_eq!(sentences(dir.path(), &Question::Recent), kept);
}

#[test]
fn unwritable_events_stay_in_bounded_memory_until_the_disk_works() {
    let dir = tempfile::tempdir().unwrap();
    let folder = dir.path().join("missing");
    let recorder = Recorder::open(&folder, "broker 1");
    for n in 0..3000 {
        recorder.record(of_group(&n.to_string(), &format!("{n:300}")));
    }
    assert!(recorder.backlog().1 <= MAX_UNWRITTEN_BYTES);
    let last = Question::Group("2999".into());
    assert_eq!(recorder.search(&last).len(), 1);
    assert_eq!(recorder.recent(usize::MAX).len(), 100);
    std::fs::create_dir(&folder).unwrap();
    recorder.close();
    wait_until_idle(&recorder);
    assert_eq!(sentences(&folder, &last).len(), 1);
}

#[test]
fn own_topics_are_named_before_internal_ones() {
    let mut moved = Partitions::default();
    (0..50).for_each(|n| moved.add("__consumer_offsets", n));
    (0..2).for_each(|n| moved.add("orders", n));
    assert_eq!(moved.to_string(), "orders-0, orders-1, __consumer_offsets-0 and 49 more");
}

#[test]
fn ten_thousand_partitions_are_one_event() {
    let dir = tempfile::tempdir().unwrap();
    let recorder = Recorder::open(dir.path(), "broker 1");
    let mut moved = Partitions::default();
    (0..10_000).for_each(|n| moved.add("t", 2 * n));
    recorder.record(Event::new(Kind::Leader, &moved.to_string()).with_partitions(moved));
    wait_until_idle(&recorder);
    let of =
        |topic: &str, partition| sentences(dir.path(), &Question::Topic(topic.into(), partition));
    assert_eq!(of("t", Some(19_998)), ["t-19998, t-0, t-2 and 9997 more"]);
    assert_eq!(of("t", None), ["t-0, t-2, t-4 and 9997 more"]);
    assert!(of("t", Some(1)).is_empty() && of("u", None).is_empty());
    assert!(std::fs::metadata(dir.path().join(FILE)).unwrap().len() < 60_000);
    let mut many = Partitions::default();
    (0..2000).for_each(|n| many.add(&format!("{n:0200}"), 0));
    recorder.record(Event::new(Kind::Leader, "Many.").with_partitions(many));
    wait_until_idle(&recorder);
    assert_eq!(of(&format!("{:0200}", 0), None), ["Many."]);
    assert!(of(&format!("{:0200}", 1999), None)[0].contains("may not be among them"));
}

#[test]
fn questions_are_parsed_or_refused() {
    for id in ["0x1f", " 0X1F ", "31", "1f"] {
        assert_eq!(parse(&[("session", id)]), Ok(Question::Session(31)));
    }
    assert_eq!(parse(&[("session", "0xffffffffffffffff")]), Ok(Question::Session(-1)));
    assert_eq!(parse(&[("znode", "/a/")]), Ok(Question::Znode("/a".into())));
    let partition = parse(&[("partition", "2"), ("topic", "t")]).unwrap();
    assert_eq!(partition.to_query(), "topic=t&partition=2");
    assert_eq!(Question::Group("a &ä".into()).to_query(), "group=a%20%26%C3%A4");
    for wrong in [
        &[("session", "zz")][..],
        &[("znode", "a")],
        &[("partition", "1")],
        &[("topic", "t"), ("partition", "-1")],
        &[("topic", "t"), ("group", "g")],
        &[("colour", "")],
    ] {
        assert!(parse(wrong).is_err(), "{wrong:?}");
    }
}

/// Merges answers whose events are letters with their times.
fn merged(answers: &[&[(&str, i64)]]) -> String {
    let mut all = Answer::default();
    for events in answers {
        let entry = |(name, at_ms): &(&str, i64)| Entry::new(*at_ms, "broker 1", Kind::Other, name);
        all.merge(Answer::new(events.iter().map(entry).collect()));
    }
    all.events.into_iter().map(|one| one.sentence).collect()
}

#[test]
fn events_keep_their_order_when_the_clock_goes_back() {
    let all = [("a", 50), ("b", 60), ("c", 10), ("d", 20)];
    assert_eq!(merged(&[&all]), "abcd");
    // the file and the memory of one server
    assert_eq!(merged(&[&all[2..], &all]), "abcd");
    assert_eq!(merged(&[&all[..3], &all[2..]]), "abcd");
    assert_eq!(merged(&[&all[1..], &all[..2]]), "abcd");
    // another server
    assert_eq!(merged(&[&all, &[("x", 55), ("y", 70)]]), "axbcdy");
}

#[test]
fn merged_repeat_has_its_latest_count_and_place() {
    let first = Entry::new(1, "broker 1", Kind::Other, "again");
    let between = Entry::new(2, "broker 1", Kind::Other, "between");
    let repeat = Entry { at_ms: 3, count: 2, ..first.clone() };
    let mut answer = Answer::new(vec![first, between.clone()]);
    answer.merge(Answer::new(vec![between.clone(), repeat.clone()]));
    assert_eq!(answer.events, [between, repeat]);
}

#[test]
fn broker_to_ask_is_read_back() {
    let ask = Event::new(Kind::Leader, "").with_broker_to_ask(12).ask;
    let entry = Entry { ask, ..Entry::new(0, "broker 1", Kind::Leader, "") };
    assert_eq!(entry.broker_to_ask(), Some(12));
}
