//! The command of a container: the broker, one of Debezium's commands, or any program.

use proto_container::{Result, Variables, refuse};

/// Argument with which the entry point starts the process that creates topics.
pub(super) const CREATE_TOPICS: &str = "--create-topics";

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// Starts the broker with these further arguments.
    Serve(Vec<String>),
    /// The first half of a start, as Confluent's script `configure`: writes the configuration.
    Configure,
    /// The second half, as Confluent's script `launch`: starts the broker with that configuration.
    Launch,
    CreateTopics {
        connect: String,
        topics: Vec<String>,
    },
    /// A program and its arguments.
    Run(Vec<String>),
}

pub(super) fn choose(arguments: &[String], variables: &Variables) -> Result<Action> {
    let Some((first, rest)) = arguments.split_first() else {
        return Ok(Action::Serve(Vec::new()));
    };

    let linked = variables.linked_address("KAFKA", 9092);
    let server = variables.get("KAFKA_BROKER").or(linked);
    let tool = |script: &str, words: &[&str]| {
        let begin = [script, "--bootstrap-server", server.unwrap_or("localhost:9092")];
        Action::Run(begin.iter().chain(words).map(|word| (*word).to_owned()).collect())
    };
    Ok(match (first.as_str(), rest) {
        ("start", []) => Action::Serve(Vec::new()),
        ("--configure", []) => Action::Configure,
        ("--launch", []) => Action::Launch,
        (CREATE_TOPICS, [connect, topics @ ..]) => {
            Action::CreateTopics { connect: connect.clone(), topics: topics.to_vec() }
        }
        (option, _) if option.starts_with("--override") => Action::Serve(arguments.to_vec()),
        ("list-topics", _) => tool("kafka-topics.sh", &["--list"]),
        ("create-topic", _) => {
            let usage = "create-topic [-p PARTITIONS] [-r REPLICAS] [-c POLICY] TOPIC";
            let line = Line::parse(rest, "", "prc", usage)?;
            let policy = format!("--config=cleanup.policy={}", line.get('c').unwrap_or("delete"));
            let partitions = line.get('p').unwrap_or("1");
            let factor = line.get('r').unwrap_or("1");
            let words = vec![
                "--create",
                "--partitions",
                partitions,
                "--replication-factor",
                factor,
                &policy,
                "--topic",
            ];
            tool("kafka-topics.sh", &[words, line.rest].concat())
        }
        ("watch-topic", _) => {
            let line = Line::parse(rest, "ak", "m", "watch-topic [-a] [-k] [-m BYTES] TOPIC")?;
            let key = format!("print.key={}", line.get('k').is_some());
            let bytes = format!("fetch.min.bytes={}", line.get('m').unwrap_or("1"));
            let mut words = vec!["--property", &key, "--consumer-property", &bytes];
            words.extend(line.get('a').map(|_| "--from-beginning"));
            words.push("--topic");
            tool("kafka-console-consumer.sh", &[words, line.rest].concat())
        }
        _ => Action::Run(arguments.to_vec()),
    })
}

/// Options of one letter, followed by at least one word.
struct Line<'a> {
    options: Vec<(char, &'a str)>,
    rest: Vec<&'a str>,
}

impl<'a> Line<'a> {
    fn parse(words: &'a [String], flags: &str, with_value: &str, usage: &str) -> Result<Self> {
        let mut words = words.iter().map(String::as_str).peekable();
        let mut options = Vec::new();
        while let Some(word) = words.next_if(|word| word.starts_with('-')) {
            let mut letters = word[1..].chars();
            while let Some(letter) = letters.next() {
                if with_value.contains(letter) {
                    let joined = Some(letters.as_str()).filter(|value| !value.is_empty());
                    options.push((letter, joined.or_else(|| words.next()).unwrap_or_default()));
                    break;
                } else if !flags.contains(letter) {
                    return refuse(format!("Usage: {usage}"));
                }
                options.push((letter, ""));
            }
        }

        let rest: Vec<&str> = words.collect();
        if rest.is_empty() { refuse(format!("Usage: {usage}")) } else { Ok(Self { options, rest }) }
    }

    fn get(&self, letter: char) -> Option<&'a str> {
        let found = self.options.iter().rfind(|(known, _)| *known == letter);
        found.map(|(_, value)| *value)
    }
}
