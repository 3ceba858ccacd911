//! Logins, ACLs, JAAS configurations and principal rules against the classes of Kafka 3.9.2 and its ZooKeeper client.
#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "a test")]

use std::collections::HashSet;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Stdio};
use std::sync::Arc;

use broker_common::security::{
    AclEntry, Authorizer, Operation, PatternType, PeerAccess, Permission, Principal,
    PrincipalRules, Resource, ResourceType, acls_path, change_path, credential_to_text,
    decode_acls, decode_change, encode_acls, encode_change, super_users,
};
use harness::java_or_skip;
use harness::peers::{Java, is_full_run, recorded};
use harness::proc::{repo_root, run};
use harness::rng::{Rng, seed};
use proto::java::jaas::{JaasFile, LoginModule, parse_value};
use proto::sasl::digest_md5::{DigestClient, DigestServer, Service};
use proto::sasl::oauthbearer::{Bearer, OauthClient};
use proto::sasl::scram::{ClientFirst, Mechanism, ScramClient, ScramCredential};
use proto::sasl::{UnsecuredValidator, nonce, plain};

const KAFKA: &str = "kafka-3.9.2";

fn source(name: &str) -> std::path::PathBuf {
    repo_root().join("integration-tests/scenarios/kafka").join(name)
}

/// One side of a login, by `Logins.java`.
struct Peer {
    process: Child,
    questions: Option<ChildStdin>,
    answers: BufReader<ChildStdout>,
}

impl Peer {
    fn start(java: Java) -> Self {
        let mut command = java.program(KAFKA, &source("Logins.java"));
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut process = command.stderr(Stdio::null()).spawn().unwrap();
        Self {
            questions: process.stdin.take(),
            answers: BufReader::new(process.stdout.take().unwrap()),
            process,
        }
    }

    fn ask(&mut self, question: &str) -> String {
        writeln!(self.questions.as_ref().unwrap(), "{question}").unwrap();
        loop {
            let mut line = String::new();
            assert_ne!(self.answers.read_line(&mut line).unwrap(), 0, "{question}");
            // log lines are between the answers
            if let Some(answer) = line.strip_prefix("> ") {
                return answer.trim_end_matches('\n').to_owned();
            }
        }
    }

    fn begin(&mut self, side: &str, mechanism: &str, user: &str, secret: &str) {
        let question = format!("{side} {mechanism} {} {}", base64(user), base64(secret));
        assert_eq!(self.ask(&question), "ready", "{mechanism} {user:?}");
    }

    /// The answer's bytes, and whom the server has logged in.
    fn step(&mut self, message: &[u8]) -> Result<(Vec<u8>, String), String> {
        let answer = self.ask(&format!("step {}", base64(message)));
        let mut parts = answer.splitn(3, ' ');
        match parts.next() {
            Some("more" | "complete") => {
                let bytes = unbase64(parts.next().unwrap_or_default());
                Ok((bytes, parts.next().unwrap_or_default().to_owned()))
            }
            _ => Err(answer),
        }
    }
}

impl Drop for Peer {
    fn drop(&mut self) {
        self.questions = None;
        let _ = self.process.wait();
    }
}

const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";

fn base64(data: impl AsRef<[u8]>) -> String {
    let mut out = String::new();
    for chunk in data.as_ref().chunks(3) {
        let bytes = [0, 1, 2].map(|n| u32::from(chunk.get(n).copied().unwrap_or(0)));
        let all = bytes[0] << 16 | bytes[1] << 8 | bytes[2];
        for n in 0..4 {
            let letter = ALPHABET[(all >> (18 - 6 * n) & 63) as usize];
            out.push(if n <= chunk.len() { letter.into() } else { '=' });
        }
    }
    out
}

fn unbase64(text: &str) -> Vec<u8> {
    let value = |c| ALPHABET.iter().position(|letter| *letter == c).unwrap() as u32;
    let letters: Vec<u32> = text.bytes().filter(|c| *c != b'=').map(value).collect();
    let bytes = letters.chunks(4).flat_map(|chunk| {
        let all = (0..4).fold(0, |all, n| all << 6 | chunk.get(n).copied().unwrap_or(0));
        all.to_be_bytes()[1..chunk.len()].to_vec()
    });
    bytes.collect()
}

const MECHANISMS: [&str; 7] = [
    "PLAIN",
    "DIGEST-MD5",
    "OAUTHBEARER",
    "SCRAM-SHA-256",
    "SCRAM-SHA-512",
    "TOKEN-SHA-256",
    "TOKEN-SHA-512",
];

/// A user with the password that the server knows, and the one that the client has.
struct Case {
    mechanism: &'static str,
    user: String,
    known: String,
    password: String,
    nonce: String,
}

fn cases(rng: &mut Rng) -> Vec<Case> {
    let mut cases = Vec::new();
    for n in 0..4 * MECHANISMS.len() {
        let text = |rng: &mut Rng, letters: &[char]| -> String {
            (0..1 + rng.below(20)).map(|_| *rng.pick(letters)).collect()
        };
        let user = text(rng, &['a', 'B', '7', ',', '=', '"', '\\', ' ', '.', '-']);
        let known = text(rng, &['a', '=', ',', '"', '\\', ' ', 'ä', 'ж', '€', '😀']);
        let random: Vec<u8> = rng.bytes(24);
        cases.push(Case {
            mechanism: MECHANISMS[n % MECHANISMS.len()],
            // names in tokens have no quotes here, which JSON would escape
            user: user.replace(['"', '\\'], "x"),
            password: if n % 3 == 2 { format!("{known}!") } else { known.clone() },
            known,
            nonce: nonce(&random.try_into().unwrap()),
        });
    }
    cases
}

fn scram(mechanism: &str) -> (Mechanism, bool) {
    let name = mechanism.replace("TOKEN", "SCRAM");
    (Mechanism::by_name(&name).unwrap(), mechanism.starts_with("TOKEN"))
}

fn credential(case: &Case) -> ScramCredential {
    let (mechanism, _) = scram(case.mechanism);
    ScramCredential::new(mechanism, &case.known, case.nonce.clone().into(), 4096)
}

fn token(case: &Case) -> String {
    // an expired one in the place of a wrong password
    let expires: i64 = if case.password == case.known { 4_000_000_000 } else { 1 };
    let claims = format!("{{\"sub\":\"{}\",\"exp\":{expires}}}", case.user);
    let [header, claims] = ["{\"alg\":\"none\"}", &claims].map(base64);
    // `=` may only stand at the end of a token
    let (header, claims) = (header.trim_end_matches('='), claims.trim_end_matches('='));
    format!("{header}.{claims}.")
}

/// Our client at Java's server: whom that has logged in.
fn log_in_at_java(java: &mut Peer, case: &Case) -> Result<String, String> {
    let (user, password, nonce) = (&*case.user, &*case.password, &*case.nonce);
    let ours = |error: proto::sasl::SaslError| format!("ours: {error}");
    match case.mechanism {
        "PLAIN" => {
            java.begin("server", "PLAIN", user, &case.known);
            Ok(java.step(&plain::client_message(user, password))?.1)
        }
        "OAUTHBEARER" => {
            java.begin("server", "OAUTHBEARER", user, "");
            let (client, first) = OauthClient::new(&token(case), &[("a", "b")]).unwrap();
            let (answer, name) = java.step(&first)?;
            match client.answer(&answer) {
                None => Ok(name),
                Some(confirmation) => Err(java.step(&confirmation).unwrap_err()),
            }
        }
        "DIGEST-MD5" => {
            java.begin("server", "DIGEST-MD5", user, &case.known);
            let (challenge, _) = java.step(b"")?;
            let client = DigestClient { service: Service::CLIENTS };
            let answer = client.answer_challenge(&challenge, user, password, nonce);
            let (proof, response) = answer.map_err(ours)?;
            let (answer, name) = java.step(&response)?;
            proof.check(&answer).map_err(ours)?;
            Ok(name)
        }
        name => {
            java.begin("server", name, user, &credential_to_text(&credential(case)));
            let (mechanism, is_token) = scram(name);
            let (client, first) = ScramClient::new(mechanism, user, password, is_token, nonce);
            let (proof, last) = client.prove(&java.step(&first)?.0).map_err(ours)?;
            let (answer, name) = java.step(&last)?;
            proof.check(&answer).map_err(ours)?;
            Ok(name)
        }
    }
}

/// Java's client at our server: whom that has logged in.
fn log_in_at_ours(java: &mut Peer, case: &Case) -> Result<String, String> {
    let (user, password) = (&*case.user, &*case.password);
    let ours = |error: proto::sasl::SaslError| format!("ours: {error}");
    let secret = if case.mechanism == "OAUTHBEARER" { token(case) } else { password.to_owned() };
    java.begin("client", case.mechanism, user, &secret);
    match case.mechanism {
        "PLAIN" => {
            let login = plain::Login::read(&java.step(b"")?.0).map_err(ours)?;
            login.check(Some(&case.known)).map_err(ours)
        }
        "OAUTHBEARER" => {
            let bearer = Bearer::read(&java.step(b"")?.0).map_err(ours)?;
            let module = parse_value("test", "M required;").unwrap();
            let checked = UnsecuredValidator::new(&module).unwrap().check(&bearer.token, 2000);
            match checked {
                Ok(token) => {
                    bearer.accept(&token.principal).map_err(ours)?;
                    java.step(b"")?;
                    Ok(token.principal)
                }
                Err(refusal) => {
                    let (confirmation, _) = java.step(&refusal.message())?;
                    Err(ours(refusal.handle_reply(&confirmation).err().unwrap()))
                }
            }
        }
        "DIGEST-MD5" => {
            let (server, challenge) = DigestServer::new(Service::CLIENTS, &case.nonce);
            let login = server.read(&java.step(&challenge)?.0).map_err(ours)?;
            assert_eq!(login.authzid(), user);
            java.step(&login.check(Some(&case.known)).map_err(ours)?)?;
            Ok(login.user().to_owned())
        }
        name => {
            let first = ClientFirst::read(&java.step(b"")?.0).map_err(ours)?;
            let (mechanism, is_token) = scram(name);
            assert_eq!(first.is_token(), is_token);
            let user = first.user().to_owned();
            let answer = first.answer(mechanism, Some(credential(case)), &case.nonce);
            let (server, answer) = answer.map_err(ours)?;
            let last = server.finish(&java.step(&answer)?.0).map_err(ours)?;
            java.step(&last)?;
            Ok(user)
        }
    }
}

#[test]
fn logins_work_with_apaches_clients_and_servers() {
    let java = java_or_skip!();
    let seed = seed();
    println!("TEST_SEED={seed}");
    let mut java = Peer::start(java);
    for case in cases(&mut Rng::new(seed)) {
        let what = format!("{} {:?} {:?}", case.mechanism, case.user, case.password);
        let is_token = case.mechanism.starts_with("TOKEN");
        let ours = log_in_at_ours(&mut java, &case);
        let javas = log_in_at_java(&mut java, &case);
        if case.password == case.known {
            assert_eq!(ours.as_ref(), Ok(&case.user), "{what}");
            let owner = if is_token { "owner" } else { &case.user };
            assert_eq!(javas.as_deref(), Ok(owner), "{what}");
        } else {
            assert!(ours.unwrap_err().starts_with("ours: "), "{what}");
            assert!(javas.unwrap_err().starts_with("refused "), "{what}");
        }
    }
}

fn hex(text: &str) -> String {
    text.bytes().map(|b| format!("{b:02x}")).collect()
}

/// Returns the seed of recorded questions. Only a full run asks others.
#[allow(clippy::print_stdout, reason = "a test prints its seed")]
fn questions_seed() -> u64 {
    let seed = if is_full_run() { seed() } else { 1 };
    println!("TEST_SEED={seed}");
    seed
}

/// Answers of `Security.java`, one for each question.
fn ask(subject: &str, questions: &[Vec<String>]) -> Vec<String> {
    let line = |question: &Vec<String>| {
        let fields: Vec<String> = question[1..].iter().map(|field| hex(field)).collect();
        format!("{} {}\n", question[0], fields.join(" "))
    };
    let input: String = questions.iter().map(line).collect();
    let answers: Vec<String> = recorded(&format!("{subject}-{KAFKA}"), &input, |java| {
        let program = java.program_with(KAFKA, &["-Duser.home=/home/x"], &source("Security.java"));
        let output = run(program, input.as_bytes()).success();
        let answers = output.lines().filter_map(|line| line.strip_prefix("> "));
        answers.map(str::to_owned).collect()
    });
    assert_eq!(answers.len(), questions.len(), "{answers:?}");
    answers
}

fn question(fields: &[&str]) -> Vec<String> {
    fields.iter().map(|&field| field.to_owned()).collect()
}

fn compare(subject: &str, questions: &[Vec<String>], ours: &[String]) {
    let mut differences = Vec::new();
    for ((question, ours), java) in questions.iter().zip(ours).zip(ask(subject, questions)) {
        if *ours != java {
            differences.push(format!("{question:?}\n  Java {java}\n  ours {ours}"));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

const PRINCIPALS: [&str; 5] = ["User:a", "User:b", "User:*", "Group:a", "User:CN=a,OU=b:c"];
const NAMES: [&str; 9] = ["a", "ab", "abc", "b", "*", "ä", "äb", "a:b", "ba"];
const HOSTS: [&str; 3] = ["127.0.0.1", "::1", "10.0.0.1"];

fn random_acls(rng: &mut Rng) -> Vec<AclEntry> {
    let entries = (0..rng.below(4)).map(|_| {
        let principal = *rng.pick(&PRINCIPALS);
        AclEntry {
            principal: Principal::parse(principal).unwrap(),
            host: (*rng.pick(&["*", "*", "127.0.0.1", "0:0:0:0:0:0:0:1", "::1"])).into(),
            operation: *rng.pick(&Operation::ALL[2..]),
            permission: *rng.pick(&[Permission::Allow, Permission::Allow, Permission::Deny]),
        }
    });
    let mut entries: Vec<AclEntry> = entries.collect();
    entries.sort();
    entries.dedup();
    entries
}

#[test]
fn acls_allow_and_deny_as_in_apaches_authorizer() {
    let mut rng = Rng::new(questions_seed());
    let (mut questions, mut ours) = (Vec::new(), Vec::new());
    for _ in 0..if is_full_run() { 60 } else { 30 } {
        let mut all = Authorizer {
            super_users: Arc::new(super_users("User:root;User:CN=x,OU=y").unwrap()),
            allows_without_acl: rng.chance(30),
            ..Authorizer::default()
        };
        let without = all.allows_without_acl.to_string();
        questions.push(question(&["new", "User:root; User:CN=x,OU=y", &without]));
        ours.push("new".to_owned());
        let types = &ResourceType::ALL[2..];
        let few = [*rng.pick(types), *rng.pick(types)];
        for _ in 0..rng.below(12) {
            let pattern = *rng.pick(&[PatternType::Literal, PatternType::Prefixed]);
            let name = *rng.pick(&NAMES);
            let resource = Resource::new(*rng.pick(&few), pattern, name);
            let entries = random_acls(&mut rng);
            let written = String::from_utf8(encode_acls(&entries)).unwrap();
            let fields = [resource.resource_type.name(), pattern.name(), &resource.name, &written];
            questions.push(question(&[&["acls"], &fields[..]].concat()));
            let change = String::from_utf8(encode_change(&resource)).unwrap();
            assert_eq!(decode_change(change.as_bytes()).as_ref(), Some(&resource));
            ours.push([acls_path(&resource), written, change_path(&resource), change].join("\t"));
            all.acls.set(&resource, entries);
        }
        for _ in 0..40 {
            let principal =
                *rng.pick(&["User:a", "User:b", "Group:a", "User:root", "User:CN=a,OU=b:c"]);
            let (host, name) = (*rng.pick(&HOSTS), *rng.pick(&NAMES));
            let resource_type = *rng.pick(&few);
            let who = Principal::parse(principal).unwrap();
            let mut access = PeerAccess::new(who.clone(), host.parse().unwrap());
            let allowed = access.allowed_operations(&all, resource_type, name);
            let names = Operation::ALL[3..].iter().filter(|one| allowed.contains(**one));
            let names: Vec<&str> = names.map(|one| one.name()).collect();
            questions.push(question(&["may", principal, host, resource_type.name(), name]));
            ours.push(names.join(","));

            let operation = *rng.pick(&Operation::ALL[3..]);
            let somewhere = all.may_somewhere(&who, access.host(), operation, resource_type);
            questions.push(question(&[
                "somewhere",
                principal,
                host,
                operation.name(),
                resource_type.name(),
            ]));
            ours.push(somewhere.to_string());
        }
    }
    // Java writes the entries of a set in the order of their hashes.
    let javas = ask("authorizer", &questions);
    let mut differences = Vec::new();
    for ((question, ours), java) in questions.iter().zip(&ours).zip(&javas) {
        let same = if question[0] == "acls" {
            let parts = |text: &str| text.split('\t').map(str::to_owned).collect::<Vec<_>>();
            let (ours, java) = (parts(ours), parts(java));
            let lengths: HashSet<usize> = [ours[1].len(), java[1].len()].into();
            let read = |text: &str| decode_acls(text.as_bytes()).unwrap();
            let rest = |parts: &[String]| [parts[0].clone(), parts[2].clone(), parts[3].clone()];
            rest(&ours) == rest(&java)
                && lengths.len() == 1
                && read(&ours[1]) == read(&java[1])
                && (read(&ours[1]).len() > 1 || ours[1] == java[1])
        } else {
            ours == java
        };
        if !same {
            differences.push(format!("{question:?}\n  Java {java}\n  ours {ours}"));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

/// As `Security.java` prints them.
fn printed(modules: &[LoginModule]) -> String {
    let mut all = String::new();
    for module in modules {
        let flag = format!("{:?}", module.flag).to_lowercase();
        all.push_str(&format!("{} {flag}", hex(&module.class)));
        for (name, value) in module.options() {
            all.push_str(&format!(" {}={}", hex(name), hex(value)));
        }
        all.push(';');
    }
    all
}

#[test]
fn jaas_configurations_mean_what_they_mean_to_java() {
    const ODD: [&str; 24] = [
        "Server",
        "{",
        "}",
        ";",
        "=",
        "required",
        "Optional",
        "a",
        "\"x y\"",
        "'q r'",
        "// c \" \n",
        "/* ; \n */",
        "\n",
        "5",
        "-",
        "a-b.c",
        "\"${user.home}/${/}k\"",
        "\"\\101\\n\\\"\\q\\7\"",
        "*",
        "$x",
        "\"open\n",
        "\"${none}\"",
        "\"${{x}}\"",
        "/ab\n",
    ];
    const FILE: [&str; 18] = [
        "Server",
        "{",
        "a.b.Module",
        "required",
        "user_a",
        "=",
        "\"p\"",
        "b",
        "=",
        "word",
        ";",
        "M2",
        "sufficient",
        ";",
        "}",
        ";",
        "Client",
        "{ M required; };",
    ];
    const VALUE: [&str; 9] =
        ["a.b.Module", "required", "username", "=", "'a'", "b", "=", "word", ";"];
    let mut rng = Rng::new(questions_seed());
    let (mut questions, mut ours) = (Vec::new(), Vec::new());
    for n in 0..1500 {
        let is_file = n % 2 == 0;
        let mut parts = if is_file { FILE.to_vec() } else { VALUE.to_vec() };
        for _ in 0..rng.below(4) {
            let at = rng.below(parts.len());
            match rng.below(3) {
                0 => drop(parts.remove(at)),
                1 => parts[at] = *rng.pick(&ODD),
                _ => parts.insert(at, *rng.pick(&ODD)),
            }
        }
        let text = parts.join(" ");
        if is_file {
            let home = |name: &str| (name == "user.home").then(|| "/home/x".to_owned());
            let read = JaasFile::parse("file", &text, home);
            ours.push(read.map_or("refused".to_owned(), |file| {
                file.section("Server").map_or("none".to_owned(), printed)
            }));
            questions.push(question(&["jaas-file", &text, "Server"]));
        } else {
            let read = parse_value("sasl.jaas.config", &text);
            ours.push(read.map_or("refused".to_owned(), |module| printed(&[module])));
            questions.push(question(&["jaas-value", &text]));
        }
    }
    assert!(ours.iter().filter(|ours| *ours != "refused").count() > 200);
    compare("jaas", &questions, &ours);
}

#[test]
fn principal_rules_give_the_names_that_java_gives() {
    let rules = [
        "DEFAULT",
        "",
        " , DEFAULT",
        "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/,RULE:^CN=(.*?),OU=(.*?),O=(.*?)$/$1@$2/L, DEFAULT",
        "RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/L",
        "RULE:^cn=(.?),ou=(.?)$/$1/U , RULE:.*/x/",
        "RULE:CN=(\\w+).*/$1$2/",
        "RULE:CN=(\\w+),(.*)/\\$1 $2 $15/U",
        "RULE:^CN=(.*?), OU=(.*?)$/$1\\/$2/",
        "RULE:(.*)/a$1b/",
        "RULE:(.*),O\\/=.*/$1/",
        "RULE:a/b",
        "RULE:(/b/",
        "DEFAULT/L",
        "default",
        "RULE:a/b/X",
        "RULE:a//L,DEFAULT DEFAULT",
    ];
    let names = [
        "CN=Duke,OU=ServiceUsers,O=Org,C=US",
        "CN=kafka1.Example,OU=SME,O=mycp",
        "CN=Ä b, OU=x",
        "O=x",
        "",
    ];
    let (mut questions, mut ours) = (Vec::new(), Vec::new());
    for rules in rules {
        for name in names {
            let user = PrincipalRules::parse(rules).ok().and_then(|rules| rules.apply(name));
            questions.push(question(&["rules", rules, name]));
            ours.push(user.unwrap_or("refused".to_owned()));
        }
    }
    compare("principal-rules", &questions, &ours);
}
