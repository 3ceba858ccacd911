//! Options for a Java machine in the environment. Apache's scripts hand all their variables to one machine, so a property
//! counts in any of them.

use std::io::{self, Read};

use nix::sys::utsname::uname;
use nix::unistd::{Uid, User};

use crate::process::console::env_var;

/// Variables that a Java machine reads before its command line.
pub const BEFORE_COMMAND_LINE: [&str; 2] = ["JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS"];
/// Variables of Kafka's scripts, in the order of the command line that they build.
pub const OF_KAFKA: [&str; 7] = [
    "KAFKA_HEAP_OPTS",
    "KAFKA_JVM_PERFORMANCE_OPTS",
    "KAFKA_GC_LOG_OPTS",
    "KAFKA_JMX_OPTS",
    "KAFKA_LOG4J_OPTS",
    "KAFKA_OPTS",
    "EXTRA_ARGS",
];
/// Variable that a Java machine reads after its command line.
pub const AFTER_COMMAND_LINE: &str = "_JAVA_OPTIONS";

/// Property that makes Java's TLS refuse revoked certificates.
pub const CHECK_REVOCATION: &str = "com.sun.net.ssl.checkRevocation";

/// `docker --env-file` leaves quotes around values.
const QUOTES: [char; 2] = ['"', '\''];

/// All variables whose options reach a program of Kafka. A later one outranks an earlier one.
pub fn kafka_variables() -> Vec<&'static str> {
    let names = BEFORE_COMMAND_LINE.into_iter().chain(OF_KAFKA);
    names.chain([AFTER_COMMAND_LINE]).collect()
}

/// Reads a file that an option names.
#[allow(clippy::disallowed_methods, reason = "reads the file that the operator names")]
pub fn read_file(path: &str) -> io::Result<Vec<u8>> {
    const MAX_BYTES: u64 = 1 << 20;
    let mut bytes = Vec::new();
    let file = std::fs::File::open(path)?;
    match file.take(MAX_BYTES + 1).read_to_end(&mut bytes)? as u64 {
        0..=MAX_BYTES => Ok(bytes),
        _ => Err(io::Error::other(format!("it has more than {MAX_BYTES} bytes"))),
    }
}

/// Replaces `@FILE` and `-XX:VMOptionsFile=FILE` by the options in the file.
fn expand_files(options: &str) -> std::io::Result<String> {
    let expand = |options: &str, prefix: &str| {
        let words = options.split_whitespace().map(|word| {
            let Some(path) = word.trim_matches(QUOTES).strip_prefix(prefix) else {
                return Ok(word.to_owned());
            };
            let bytes = read_file(path)?;
            let text = proto::java::text::decode(&bytes);
            let words = text
                .lines()
                .flat_map(|line| line.split_whitespace().take_while(|word| !word.starts_with('#')));
            Ok(words.collect::<Vec<_>>().join(" "))
        });
        std::io::Result::Ok(words.collect::<std::io::Result<Vec<String>>>()?.join(" "))
    };

    // A file of the first kind may name one of the second.
    expand(&expand(options, "@")?, "-XX:VMOptionsFile=")
}

/// A variable that names a file with options, which cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("{variable}: a file with options cannot be read: {error}")]
pub struct UnreadableOptions {
    variable: String,
    error: std::io::Error,
}

/// The options in a variable, with those in the files that it names.
pub fn variable(name: &str) -> Option<String> {
    let options = env_var(name)?;
    Some(expand_files(&options).unwrap_or(options))
}

/// Refuses variables that name a file with options which cannot be read, as a Java machine does.
pub fn refuse_unreadable_files(variables: &[&str]) -> Result<(), UnreadableOptions> {
    for name in variables {
        expand_files(&env_var(name).unwrap_or_default())
            .map_err(|error| UnreadableOptions { variable: (*name).to_owned(), error })?;
    }
    Ok(())
}

/// The options of all [`kafka_variables`].
pub fn kafka_options() -> String {
    let values: Vec<String> = kafka_variables().into_iter().filter_map(variable).collect();
    values.join(" ")
}

/// The value of a property. The last definition counts.
pub fn property(options: &str, name: &str) -> Option<String> {
    let mut definitions = options.split_whitespace().filter_map(|option| {
        let definition = option.trim_matches(QUOTES).strip_prefix("-D")?;
        let (key, value) = definition.split_once('=').unwrap_or((definition, ""));
        (key == name).then(|| value.trim_matches(QUOTES).to_owned())
    });
    definitions.next_back()
}

/// The value of a property for a program of Kafka, and the variable that has it.
pub fn kafka_property(name: &str) -> Option<(String, &'static str)> {
    let mut variables = kafka_variables().into_iter().rev();
    variables.find_map(|one| Some((property(&variable(one)?, name)?, one)))
}

/// The value of a property that each Java machine sets by itself. Those that describe Java, such as `java.home`, have none.
#[allow(clippy::disallowed_methods, reason = "asks the system about this process")]
pub fn built_in_property(name: &str) -> Option<String> {
    let user = || User::from_uid(Uid::current()).ok().flatten();
    Some(match name {
        "user.name" => user()?.name,
        "user.home" => match user() {
            Some(user) => user.dir.display().to_string(),
            None => env_var("HOME")?,
        },
        "user.dir" => std::env::current_dir().ok()?.display().to_string(),
        "java.io.tmpdir" => "/tmp".to_owned(),
        "file.separator" => "/".to_owned(),
        "path.separator" => ":".to_owned(),
        "line.separator" => "\n".to_owned(),
        "os.name" => uname().ok()?.sysname().display().to_string(),
        "os.version" => uname().ok()?.release().display().to_string(),
        "os.arch" => std::env::consts::ARCH.replace("x86_64", "amd64"),
        _ => return None,
    })
}

/// Beginnings of the options of a Java machine.
const OPTION_PREFIXES: [&str; 8] =
    ["-D", "-X", "-javaagent:", "-agent", "-server", "-verbose", "--add-", "-ea"];

/// Options for a message, without their values: any value may be a password. Any other word is the rest of a value.
pub fn without_values<'a>(options: impl IntoIterator<Item = &'a str>) -> String {
    let names = options.into_iter().filter_map(|option| {
        let name = option.split('=').next()?;
        OPTION_PREFIXES.iter().any(|prefix| name.starts_with(prefix)).then_some(name)
    });
    names.collect::<Vec<_>>().join(" ")
}
