//! Minutes of findings, each with the messages that they cause.

use serde_json::Value;

use super::request::{Style, Webhook};
use super::*;

fn finding(id: &str, level: &str, sentence: &str) -> Observation {
    Observation {
        id: id.into(),
        level: level.into(),
        sentence: sentence.into(),
        ..Observation::default()
    }
}

/// A digit is a broker that is down, `w` and `e` are this machine's disk, `b` is its dead broker, and `?` a failed doctor.
/// `r` is another machine's disk. A capital is an outage, and `B` one without a quorum.
fn find(state: char, minute: usize) -> Option<Vec<Observation>> {
    let disk = |level| Observation {
        machine: Some("pi".into()),
        ..finding("disk", level, &format!("{minute} MiB are free"))
    };
    Some(match state {
        '?' => return None,
        '.' => Vec::new(),
        'A' | 'B' => {
            let cause = Cause {
                id: if state == 'B' { "B: NoQuorum".into() } else { state.into() },
                sentence: format!("{state} is down."),
                recovery: format!("{state} is back."),
            };
            vec![Observation {
                cause: Some(cause),
                ..finding("quorum", "error", "ZooKeeper does not answer")
            }]
        }
        'w' => vec![disk("warning")],
        'r' => vec![Observation { machine: None, ..disk("warning") }],
        'e' => vec![disk("error")],
        'b' => vec![finding("brokers", "error", "no broker answers: refused")],
        id => vec![
            finding("brokers", "error", &format!("broker {id} has replicas and is not registered")),
            finding("quorum", "warning", &format!("ZooKeeper at pi{id}:2181 does not answer")),
            Observation {
                command: format!("start broker {id}, or read its log"),
                ..finding("isr", "warning", &format!("not all replicas are in sync: t-{minute}"))
            },
        ],
    })
}

/// Returns for each minute the first letter of its news. Posts fail before the minute `online_from`.
fn play(watch: &mut Watch, states: &str, is_speaker: bool, online_from: usize) -> String {
    let letters = states.chars().enumerate().map(|(minute, state)| {
        watch.observe(&Round {
            findings: find(state, minute),
            host_name: "pi".into(),
            members: None,
            is_speaker,
        });
        match watch.compose("pi") {
            Some(message) if minute >= online_from => {
                watch.mark_posted();
                message.chars().next().unwrap()
            }
            _ => '.',
        }
    });
    letters.collect()
}

#[test]
fn lasting_finding_is_posted_once_and_so_is_its_end() {
    for (case, states, expected) in [
        ("a dead machine", "2222222....", "...E....O.."),
        ("an outage that grows and shrinks", "AAAABBBBAAAA..", "...E...E...E.O"),
        ("an outage whose description changes", "AABBAA..", "...E...O"),
        ("two restarts", "222..222...", "..........."),
        ("a rolling restart", "111222333..", "..........."),
        ("a broker that ends again and again", "2.2.2.2.2..", "......E...O"),
        ("a disk that fills", "wwwweeeeww..", "...W...E...O"),
        ("an unknown state is no end", "2222bbb???2..", "...E........O"),
        ("the full disk of a dead machine", "rrrrAAAA..", "...W...E.O"),
        ("this disk during an outage", "wwwwAAAA..", "...W.O.E.O"),
        ("a doctor that fails", "?????..", "...E..O"),
    ] {
        let mut watch = Watch::default();
        assert_eq!(play(&mut watch, states, true, 0), expected, "{case}");
        assert!(watch.alerts.is_empty(), "{case}");
    }
}

#[test]
fn failed_post_is_repeated_even_after_the_end_of_its_finding() {
    assert_eq!(play(&mut Watch::default(), "22222222", true, 6), "......E.");
    assert_eq!(play(&mut Watch::default(), "2222.......", true, 8), "........EO.");
}

#[test]
fn machine_that_was_cut_off_reports_no_other_as_down() {
    let mut watch = Watch::default();
    play(&mut watch, "BBBB", true, usize::MAX);
    watch.mark_unreachable("pi");
    play(&mut watch, ".", false, usize::MAX);

    let message = watch.compose("pi").unwrap();
    assert!(message.starts_with("Error: pi could not reach a majority"), "{message}");
    assert!(!message.contains("down") && !message.contains("ZooKeeper"), "{message}");
}

#[test]
fn other_machines_post_only_their_own_findings() {
    assert_eq!(play(&mut Watch::default(), "22222wwww", false, 0), "........W");
}

#[test]
fn former_speaker_posts_the_end_after_a_boot() {
    let mut watch = Watch::default();
    assert_eq!(play(&mut watch, "2222", true, 0), "...E");
    assert_eq!(play(&mut watch.keep_posted(), "22222..", false, 0), "......O");
}

#[test]
fn one_machine_speaks_with_any_one_or_two_off() {
    let config = NotifierConfig {
        address: String::new(),
        machine: String::new(),
        brokers: [1, 2, 3].into(),
    };
    for mask in 1..8 {
        let running = BTreeSet::from_iter((1..=3).filter(|id| mask & (1 << (id - 1)) != 0));
        let registered = if running.len() > 1 { running.clone() } else { BTreeSet::new() };
        let speakers = running.iter().filter(|id| config.is_speaker(Some(**id), &registered));
        assert_eq!(speakers.count(), 1, "{running:?}");
    }
}

#[test]
fn many_findings_fit_one_message() {
    let findings = (0..500)
        .map(|n| finding("one-copy", "warning", &format!("t{n} has\nOver: {}", "é&".repeat(900))));
    let round = Round {
        findings: Some(findings.collect()),
        host_name: "pi".into(),
        members: None,
        is_speaker: true,
    };
    let mut watch = Watch::default();
    (0..LASTING_ROUNDS).for_each(|_| watch.observe(&round));

    let message = watch.compose("pi").unwrap();
    assert!(
        request::escape_markup(&message).len() < 2000
            && message.contains(" more.")
            && !message.contains("\nOver"),
        "{message}"
    );
}

#[test]
fn address_decides_the_style() {
    for (address, style) in [
        ("https://host.invalid/topic", Some(Style::Ntfy)),
        ("http://me:a+b@host.invalid:81/topic/?auth=a/b", Some(Style::Ntfy)),
        ("https://host.invalid/services/T/B/X", Some(Style::Slack)),
        ("slack+https://host.invalid/hook", Some(Style::Slack)),
        ("ntfy+https://host.invalid/ntfy/topic", Some(Style::Ntfy)),
        ("https://host.invalid/", None),
        ("host.invalid/topic", None),
        ("ftp://host.invalid/topic", None),
        ("https://host.invalid/a\nb", None),
    ] {
        assert_eq!(Webhook::parse(address).map(|webhook| webhook.style), style, "{address}");
    }
}

#[test]
fn address_is_completed_as_its_service_needs_it() {
    for (address, url) in [
        ("ntfy.sh/topic", "https://ntfy.sh/topic"),
        (
            "https://discord.invalid/api/webhooks/1/x?a=b",
            "https://discord.invalid/api/webhooks/1/x/slack?a=b",
        ),
    ] {
        assert_eq!(Webhook::parse(address).unwrap().url, url);
        assert_eq!(Webhook::parse(url).unwrap().url, url);
    }
}

#[test]
fn names_stay_text() {
    let text = "<!channel> @all _a_ & \"\\\nb";
    let slack = Webhook::parse("https://host.invalid/a/b").unwrap();
    let body: Value = serde_json::from_str(&slack.format_body(text)).unwrap();
    assert_eq!(body["text"], "&lt;!channel&gt; @\u{200b}all _a_ &amp; \"\\\nb");
    assert_eq!(body["mrkdwn"], false);

    let request = Webhook::parse("https://host.invalid/a").unwrap().format_request(text);
    assert_eq!(request.lines().last(), Some(r#"data-raw = "<!channel> @all _a_ & \"\\\nb""#));
}

#[test]
fn removed_machine_is_not_back() {
    let mut watch = Watch::default();
    let mut messages = String::new();
    for state in "AAAA..".chars() {
        let members = Some(["pi".into(), state.into()].into());
        watch.observe(&Round {
            findings: find(state, 0),
            host_name: "pi".into(),
            members,
            is_speaker: true,
        });
        messages.extend(watch.compose("pi"));
        watch.mark_posted();
    }
    assert!(messages.contains("Over: A is no longer a member"), "{messages}");
}
