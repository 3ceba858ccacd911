//! The tool `why`: prints the recorded reasons for what happened to a session, znode, leader, topic or group. `local` reads the
//! servers of this machine; `--ssh` runs the same tool on others and merges their answers.
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a command line tool")]

mod local;

use std::collections::BTreeMap;

use clap::{Command, value_parser};
use proto::escape;
use proto_runtime::format::text;

use crate::history::{Answer, Entry, Kind, NoteKind, Question};
use crate::tool::arguments::{self, Arguments, flag, option};
use crate::tool::remote::{self, Scripts};
use crate::tool::{Error, NO_RESULT, Program};

const SCRIPTS: Scripts = Scripts { zookeeper: "zkWhy.sh", kafka: "kafka-why.sh" };

const PARTLY_ANSWERED: i32 = 1;
const DEFAULT_EVENTS: usize = 20;
/// Two servers' entries within this time are about the same change.
const SAME_CHANGE_MS: u64 = 10_000;
/// A clock that goes back by less gets no note.
const MIN_CLOCK_STEP_MS: i64 = 1000;

/// Returns the definition of the command line. `name` is the command that users type.
pub fn command(name: &'static str) -> Command {
    let options = vec![
        option("session", "id", "Why this ZooKeeper session ended"),
        option("znode", "path", "Why this znode is gone"),
        flag("leader", "Why the leader of the ZooKeeper ensemble changed"),
        flag("controller", "Why the controller changed"),
        option(
            "topic",
            "name",
            "Why leaders of this topic moved, its ISRs shrank, its segments are kept or deleted, or its deletion waits",
        ),
        option("partition", "number", "Only this partition of --topic"),
        option("group", "name", "Why this group rebalanced"),
        option("last", "count", "Prints up to this number of events, the newest (default: 20)")
            .value_parser(value_parser!(usize)),
        arguments::config(),
        option(
            "ssh",
            "hosts",
            "Asks these machines, separated by commas: each has the same installation, and takes ssh without a password",
        ),
        arguments::json(),
    ];

    arguments::command(
        name,
        "Prints why something happened, from the history of this machine's servers. They need not run. Without a question it prints the recent events",
        "Exit code: 0 answered, 1 a server's history could not be read, 3 none could be read.",
        options,
    )
}

/// Result of asking one server or machine.
type Asked = Result<Answer, Error>;

/// Runs the tool, and returns its exit code.
pub async fn run(program: Program, args: Vec<String>) -> i32 {
    let given = match Arguments::parse(program, command(program.name), args) {
        Ok(given) => given,
        Err(code) => return code,
    };
    let question = match parse_question(&given) {
        Ok(question) => question,
        Err(mistake) => {
            eprintln!("{mistake}");
            return NO_RESULT;
        }
    };

    let count = given.value("last").unwrap_or(DEFAULT_EVENTS);
    let ssh = given.value::<String>("ssh");
    let configs = given.values("config");
    let asked: Vec<Asked> = match &ssh {
        Some(hosts) => {
            let ask = |host| ask_machine(host, &question, count, &configs);
            remote::hosts(hosts).map(ask).collect()
        }
        None => local::query_servers(&configs, &question, count).await,
    };

    if asked.is_empty() {
        eprintln!("--ssh names no machine");
    }

    let mut answer = Answer::default();
    let mut answered = false;
    let mut code = 0;
    for one in asked {
        match one {
            Ok(one) => {
                answer.merge(one);
                answered = true;
            }
            Err(error) => {
                error.print();
                code = PARTLY_ANSWERED;
            }
        }
    }

    if !answered {
        return NO_RESULT;
    }

    drop_referrals(&mut answer.events);
    answer.events.drain(..answer.events.len().saturating_sub(count));
    if given.has("json") {
        println!("{}", answer.to_json());
    } else {
        print(&answer, &question, ssh.is_some());
    }
    code
}

fn parse_question(given: &Arguments) -> Result<Question, String> {
    if let Some(word) = given.first_word() {
        return Err(format!(
            "'{}' belongs to no option: ask with --session, --znode, --leader, --controller, --topic or --group",
            text::format_name(&word)
        ));
    }

    let mut pairs = Vec::new();
    for name in ["session", "znode", "leader", "controller", "topic", "partition", "group"] {
        let value = match name {
            "leader" | "controller" => given.has(name).then(String::new),
            _ => given.value(name),
        };
        pairs.extend(value.map(|value| (name.to_owned(), value)));
    }
    Question::parse(&pairs)
}

fn ask_machine(host: &str, question: &Question, count: usize, configs: &[String]) -> Asked {
    let mut arguments = format!("--json --last {count}");
    let configs = configs.iter().map(|file| ("config", file.clone()));
    for (name, value) in question.to_pairs().into_iter().chain(configs) {
        arguments += &format!(" --{name}={}", escape::shell_word(&value));
    }

    // A machine on which one of two servers has answered still has an answer.
    let output =
        remote::run_tool(host, SCRIPTS, &format!("{arguments} || [ $? = {PARTLY_ANSWERED} ]"))?;
    for line in String::from_utf8_lossy(&output.stderr).lines() {
        eprintln!("{host}: {}", escape::line(line));
    }
    remote::parse_answer(host, &output)
}

/// Removes entries that refer to another server, if that server's own entry is there.
fn drop_referrals(events: &mut Vec<Entry>) {
    let own: Vec<Entry> = events.iter().filter(|one| one.ask.is_none()).cloned().collect();
    events.retain(|referral| {
        !own.iter().any(|entry| {
            referral.ask.as_ref() == Some(&entry.server)
                && referral.kind == entry.kind
                && referral.at_ms.abs_diff(entry.at_ms) <= SAME_CHANGE_MS
        })
    });
}

/// Returns a note for each event whose time is before that of its server's previous event.
fn clock_notes(events: &[Entry]) -> Vec<String> {
    let mut previous = BTreeMap::new();
    let notes = events.iter().filter_map(|entry| {
        let before = previous.insert(&entry.server, entry.at_ms)?;
        (before.saturating_sub(entry.at_ms) > MIN_CLOCK_STEP_MS).then(|| {
            format!(
                "The clock of {} went back from {} to {}. Its events are in the order in which they happened.",
                entry.server,
                text::format_time(before),
                entry.time()
            )
        })
    });
    notes.collect()
}

fn print(answer: &Answer, question: &Question, has_asked_others: bool) {
    for entry in &answer.events {
        println!("{}  {}: {}", entry.time(), escape::line(&entry.server), entry.text());
    }

    if answer.events.is_empty() {
        let recorder = match question {
            Question::Group(_) => {
                " The group's coordinator records its rebalances (kafka-consumer-groups.sh --describe --state names it)."
            }
            Question::Topic(..) => " Each broker records only while it runs.",
            _ => "",
        };

        if has_asked_others {
            println!("No event is recorded on these machines.")
        } else {
            println!(
                "No event is recorded on this machine.{recorder} --ssh HOST,HOST asks other machines."
            )
        }
    }

    for note in clock_notes(&answer.events).iter().chain(answer.notes.iter().map(|note| &note.text))
    {
        println!("{}", escape::line(note));
    }

    if let Some(hint) = partition_hint(answer, question) {
        println!("{hint}");
    }
}

/// Returns a hint if the answer knows no such topic, and the name has the form of a partition's: `test-0`.
fn partition_hint(answer: &Answer, question: &Question) -> Option<String> {
    let Question::Topic(name, None) = question else {
        return None;
    };
    let (topic, number) = name.rsplit_once('-')?;
    let partition: u32 = number.parse().ok()?;
    let has_state = answer.notes.iter().any(|note| note.kind == NoteKind::Leader);
    let has_events = answer.events.iter().any(|entry| entry.kind != Kind::Disk);
    (!has_events && !has_state && !topic.is_empty()).then(|| {
        let topic = escape::name_or(topic, "TOPIC");
        format!("If you mean a partition, ask with --topic {topic} --partition {partition}.")
    })
}
