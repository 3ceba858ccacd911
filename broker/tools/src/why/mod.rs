//! `kafka-why`: prints the recorded reasons for what happened to a session, znode, leader, topic or group. `local` reads the
//! servers of this machine; `--ssh` runs the same tool on others and merges their answers.

mod local;

use broker_common::flags::{Table, flag, options, takes_value, takes_values, usage};
use proto::escape;
use proto_status::history::{Answer, Entry, Question, text};

use super::doctor::remote;
use crate::errors::Failure;
use crate::shared::options::{
    Tool, on_standard_error, parse_with_words, point_to_help, split_list,
};

const ABOUT: &str = "Prints why something happened, from the history of this machine's servers. They need not run. Without a \
question it prints the recent events.\nExit code: 0 answered, 1 a server's history could not be read, 3 none could be read.";

const PARTLY_ANSWERED: i32 = 1;
const NOT_ANSWERED: i32 = 3;
const DEFAULT_EVENTS: usize = 20;
/// Two servers' entries within this time are about the same change.
const SAME_CHANGE_MS: u64 = 10_000;

options! {
    Options {
        session: Option<String> = takes_value("id", "Why this ZooKeeper session ended"),
        znode: Option<String> = takes_value("path", "Why this znode is gone"),
        leader: bool = flag("Why the leader of the ZooKeeper ensemble changed"),
        controller: bool = flag("Why the controller changed"),
        topic: Option<String> = takes_value(
            "name",
            "Why leaders of this topic moved, its ISRs shrank, its segments are kept or deleted, or its deletion waits",
        ),
        partition: Option<String> = takes_value("number", "Only this partition of --topic"),
        group: Option<String> = takes_value("name", "Why this group rebalanced"),
        last: Option<usize> = takes_value("count", "Prints up to this number of events, the newest (default: 20)"),
        config: Vec<String> = takes_values(
            "file",
            "zoo.cfg and server.properties of this machine's servers, or their folders; without it those of the installation",
        ),
        ssh: Option<String> = takes_value(
            "hosts",
            "Asks these machines, separated by commas: each has the same installation, and takes ssh without a password",
        ),
        json: bool = flag("One JSON object instead of text"),
    }
}

/// Result of asking one server or machine.
type Asked = Result<Answer, Failure>;

pub(super) async fn run(args: Vec<String>) -> i32 {
    if args
        .iter()
        .any(|arg| ["-h", "--help"].contains(&arg.as_str()))
    {
        println!("{ABOUT}\n{}", usage(&Options::flags()));
        return 0;
    }
    let tool = Tool {
        about: ABOUT,
        alone: None,
        bad_value: on_standard_error,
    };
    let (options, words): (Options, _) =
        match parse_with_words(&tool, args).inspect_err(point_to_help) {
            Ok(parsed) => parsed,
            Err(0) => return 0,
            Err(_) => return NOT_ANSWERED,
        };
    let question = match parse_question(&options, &words) {
        Ok(question) => question,
        Err(mistake) => {
            eprintln!("{mistake}");
            return NOT_ANSWERED;
        }
    };
    let count = options.last.unwrap_or(DEFAULT_EVENTS);
    let asked: Vec<Asked> = match &options.ssh {
        Some(hosts) => {
            let ask = |host| ask_machine(host, &question, count, &options.config);
            split_list(hosts).map(ask).collect()
        }
        None => local::query_servers(&options.config, &question, count).await,
    };
    if asked.is_empty() {
        eprintln!("--ssh names no machine");
    }
    let (mut answer, mut answered, mut code) = (Answer::default(), false, 0);
    for one in asked {
        match one {
            Ok(one) => {
                answer.merge(one);
                answered = true;
            }
            Err(failure) => {
                eprintln!("{}", escape::line(&failure.0));
                code = PARTLY_ANSWERED;
            }
        }
    }
    if !answered {
        return NOT_ANSWERED;
    }
    drop_referrals(&mut answer.events);
    answer
        .events
        .drain(..answer.events.len().saturating_sub(count));
    if options.json {
        println!("{}", answer.to_json());
    } else {
        print(&answer, &question, options.ssh.is_some());
    }
    code
}

fn parse_question(options: &Options, words: &[String]) -> Result<Question, String> {
    if let Some(word) = words.first() {
        return Err(format!(
            "'{}' belongs to no option: ask with --session, --znode, --leader, --controller, --topic or --group",
            text::format_name(word)
        ));
    }
    let given = [
        ("session", options.session.clone()),
        ("znode", options.znode.clone()),
        ("leader", options.leader.then(String::new)),
        ("controller", options.controller.then(String::new)),
        ("topic", options.topic.clone()),
        ("partition", options.partition.clone()),
        ("group", options.group.clone()),
    ];
    let given = given
        .into_iter()
        .filter_map(|(name, value)| Some((name.to_owned(), value?)));
    Question::parse(&given.collect::<Vec<_>>())
}

fn ask_machine(host: &str, question: &Question, count: usize, configs: &[String]) -> Asked {
    let mut command = format!(
        "{} --json --last {count}",
        remote::script_path("kafka-why.sh")?
    );
    let configs = configs.iter().map(|file| ("config", file.clone()));
    for (name, value) in question.to_pairs().into_iter().chain(configs) {
        command += &format!(" --{name}={}", escape::shell_word(&value));
    }
    // A machine on which one of two servers has answered still has an answer.
    let output = remote::ssh(host, &format!("{command} || [ $? = {PARTLY_ANSWERED} ]"))?;
    for line in String::from_utf8_lossy(&output.stderr).lines() {
        eprintln!("{host}: {}", escape::line(line));
    }
    let answer = serde_json::from_slice(&output.stdout);
    answer.map_err(|error| Failure(format!("the answer of {host} cannot be read: {error}")))
}

/// Removes entries that refer to another server, if that server's own entry is there.
fn drop_referrals(events: &mut Vec<Entry>) {
    let own: Vec<Entry> = events
        .iter()
        .filter(|one| one.ask.is_none())
        .cloned()
        .collect();
    events.retain(|referral| {
        !own.iter().any(|entry| {
            referral.ask.as_ref() == Some(&entry.server)
                && referral.kind == entry.kind
                && referral.at_ms.abs_diff(entry.at_ms) <= SAME_CHANGE_MS
        })
    });
}

fn print(answer: &Answer, question: &Question, has_asked_others: bool) {
    for entry in &answer.events {
        println!(
            "{}  {}: {}",
            entry.time(),
            escape::line(&entry.server),
            entry.text()
        );
    }
    if answer.events.is_empty() {
        let recorder = match question {
            Question::Group(_) => {
                " The group's coordinator records its rebalances (kafka-consumer-groups.sh --describe --state names it)."
            }
            Question::Topic(..) => " Each broker records only while it runs.",
            _ => "",
        };
        match has_asked_others {
            true => println!("No event is recorded on these machines."),
            false => println!(
                "No event is recorded on this machine.{recorder} --ssh HOST,HOST asks other machines."
            ),
        }
    }
    for note in &answer.notes {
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
    let has_state = answer.notes.iter().any(|note| note.contains(" is led by "));
    (answer.events.is_empty() && !has_state && !topic.is_empty()).then(|| {
        let topic = escape::name_or(topic, "TOPIC");
        format!("If you mean a partition, ask with --topic {topic} --partition {partition}.")
    })
}
