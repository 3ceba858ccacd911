//! Log lines in the shape of the originals (ZooKeeper: `2026-11-21 13:08:14,681 [myid:] - INFO  [thread:Class@line] -
//! text`, Kafka: `[2026-11-21 13:08:14,681] INFO text (logger)`), levels from `logging.yaml`, files rotated by the process
//! itself. A thread of its own writes the lines.
#![allow(clippy::disallowed_methods, reason = "writes log files")]

mod config;
mod hidden;
mod queue;
mod rotate;
mod targets;
mod tool;

use std::borrow::Cow;
use std::fmt::{self, Write as _};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use proto::escape;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

use crate::sync::RwLock;

pub use config::{ConfigError, Console, LogConfig};
pub use hidden::{hide, without_hidden};
use queue::{Line, LineQueue};
use rotate::RotatingFile;
pub use tool::init_for_tool;

use self::targets::published_name;
use crate::format::local_time::LocalTime;
use crate::process::clock::now_ms;

/// Lines with this target go to the console too when it is to show only what matters at start.
pub const STARTUP: &str = "startup";

/// Scripts set this variable for a server that they start in the background. In the foreground the console has the whole
/// log, as with Apache's servers: a container's user sees nothing else.
const IN_BACKGROUND: &str = "IN_BACKGROUND";

#[derive(Debug, thiserror::Error)]
pub enum LogError {
    #[error("cannot open the log file {path}: {source}")]
    Open { path: PathBuf, source: std::io::Error },
    #[error("cannot start the thread for the log: {0}")]
    Thread(std::io::Error),
    #[error("logging was set up before")]
    Twice,
}

/// The shape of a line.
#[derive(Debug, Clone)]
pub enum Pattern {
    /// as ZooKeeper's logback.xml: `myid` stands in each line; the function gives the class for a module
    ZooKeeper { myid: String, class: fn(&str) -> Cow<'_, str> },
    /// as Kafka's log4j.properties: the function gives the logger's name for a target
    Kafka { logger: fn(&str) -> &str },
}

/// Sets up logging for the whole process. Lines go to `file` as well as to the console.
pub fn init(config: &LogConfig, file: Option<&Path>, pattern: Pattern) -> Result<(), LogError> {
    let file = match file {
        Some(path) => Some(
            RotatingFile::open(path, config.max_bytes, config.max_files)
                .map_err(|source| LogError::Open { path: path.to_owned(), source })?,
        ),
        None => None,
    };

    let levels = Arc::new(RwLock::new(config.clone()));
    let is_unattended = file.is_some() && std::env::var_os(IN_BACKGROUND).is_some();
    let console = console_mode(config.console, is_unattended);
    let lines = Lines::start(levels.clone(), console, pattern, file).map_err(LogError::Thread)?;
    let _ = QUEUE.set(lines.queue.clone());
    let subscriber = tracing_subscriber::registry().with(lines);
    tracing::subscriber::set_global_default(subscriber).map_err(|_| LogError::Twice)?;

    let written = config.clone();
    let _ = LEVELS.set(Levels { now: levels, written });
    Ok(())
}

static QUEUE: OnceLock<Arc<LineQueue>> = OnceLock::new();

/// Waits until all lines are written, for `limit` at most. To be called before the process ends.
pub fn flush(limit: Duration) {
    if let Some(queue) = QUEUE.get() {
        queue.flush(limit);
    }
}

/// Time for which a server that ends waits for its last lines. A memory card can stall for most of it.
pub const FLUSH_LIMIT: Duration = Duration::from_secs(30);

/// Console output for a configuration and the presence of a log file. `elsewhere`: the console is unattended, and everything
/// is in a log file.
fn console_mode(configured: Console, elsewhere: bool) -> Console {
    match configured {
        Console::Auto if elsewhere => Console::Startup,
        Console::Auto => Console::All,
        console => console,
    }
}

/// The entry of a table of modules for a target; the longest matching prefix counts.
pub fn find_by_module<'t>(table: &[(&str, &'t str)], target: &str) -> Option<&'t str> {
    let begins = |module: &str| {
        let rest = target.strip_prefix(module);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
    };
    let found = table.iter().filter(|(module, _)| begins(module));
    found.max_by_key(|(module, _)| module.len()).map(|(_, value)| *value)
}

/// The levels of this process: those of now, and those that logging.yaml gave it.
struct Levels {
    now: Arc<RwLock<LogConfig>>,
    written: LogConfig,
}

static LEVELS: OnceLock<Levels> = OnceLock::new();

/// The levels of now; the defaults before logging is set up.
pub fn levels() -> LogConfig {
    let now = LEVELS.get().map(|levels| levels.now.read().clone());
    now.unwrap_or_default()
}

/// Changes levels for as long as the process runs. `change` gets those of now and those of logging.yaml.
pub fn change_levels(change: impl FnOnce(&mut LogConfig, &LogConfig)) {
    if let Some(levels) = LEVELS.get() {
        let mut now = levels.now.write();
        change(&mut now, &levels.written);
        drop(now);
        // places that log remember whether they do
        tracing::callsite::rebuild_interest_cache();
    }
}

struct Lines {
    levels: Arc<RwLock<LogConfig>>,
    console: Console,
    pattern: Pattern,
    queue: Arc<LineQueue>,
}

impl Lines {
    fn start(
        levels: Arc<RwLock<LogConfig>>,
        console: Console,
        pattern: Pattern,
        mut file: Option<RotatingFile>,
    ) -> std::io::Result<Self> {
        let shape = pattern.clone();
        let queue = LineQueue::start(move |lines, dropped| {
            let note = (dropped > 0).then(|| Line {
                text: dropped_lines_warning(&shape, dropped),
                is_for_console: console != Console::Off,
            });
            lines.iter().chain(&note).for_each(|line| write_out(line, file.as_mut()));
        })?;
        Ok(Self { levels, console, pattern, queue })
    }
}

fn write_out(line: &Line, file: Option<&mut RotatingFile>) {
    if line.is_for_console {
        let _ = std::io::stdout().lock().write_all(line.text.as_bytes());
    }

    let Some(file) = file else { return };
    if let Err(error) = file.write(line.text.as_bytes()) {
        // If this fails too (both are on a full disk), the server still continues.
        let _ = writeln!(
            std::io::stderr(),
            "cannot write the log file {}: {error}: make room there; lines are lost until then",
            file.path().display()
        );
    }
}

fn dropped_lines_warning(pattern: &Pattern, count: u64) -> String {
    let time = LocalTime::from_millis(now_ms());
    let text =
        format!("{count} log lines were dropped, because the log's disk or reader has stalled");
    match pattern {
        Pattern::ZooKeeper { myid, .. } => {
            format!("{time} [myid:{myid}] - WARN  [log-lines:Logging@0] - {text}\n")
        }
        Pattern::Kafka { .. } => format!("[{time}] WARN {text} (kafka.utils.Logging)\n"),
    }
}

impl<S: Subscriber> Layer<S> for Lines {
    fn enabled(&self, metadata: &Metadata<'_>, _: Context<'_, S>) -> bool {
        *metadata.level() <= self.levels.read().effective_level(&published_name(metadata.target()))
    }

    fn max_level_hint(&self) -> Option<tracing::level_filters::LevelFilter> {
        Some(self.levels.read().most_verbose().into())
    }

    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let metadata = event.metadata();
        let mut line = String::with_capacity(160);
        if write_line(&mut line, &self.pattern, metadata, event).is_err() {
            return;
        }
        let is_for_console = match self.console {
            Console::All | Console::Auto => true,
            Console::Startup => *metadata.level() <= Level::WARN || metadata.target() == STARTUP,
            Console::Off => false,
        };
        self.queue.push(Line { text: line, is_for_console });
    }
}

fn write_line(
    line: &mut String,
    pattern: &Pattern,
    metadata: &Metadata<'_>,
    event: &Event<'_>,
) -> fmt::Result {
    let time = LocalTime::from_millis(now_ms());
    let level = metadata.level().as_str();
    match pattern {
        Pattern::ZooKeeper { myid, class } => {
            let thread = std::thread::current();
            let module = match metadata.target() {
                STARTUP => metadata.module_path().unwrap_or(STARTUP),
                target => target,
            };
            write!(
                line,
                "{time} [myid:{myid}] - {level:<5} [{}:{}@{}] - ",
                thread.name().unwrap_or("-"),
                class(&published_name(module)),
                metadata.line().unwrap_or_default()
            )?;
            event.record(&mut Fields(line));
        }
        Pattern::Kafka { logger } => {
            write!(line, "[{time}] {level} ")?;
            event.record(&mut Fields(line));
            write!(line, " ({})", logger(&published_name(metadata.target())))?;
        }
    }

    line.push('\n');
    Ok(())
}

/// The message, then `name=value` for each further field. All layouts write through it, so no text can begin a line of its
/// own or send an escape to a terminal. Tabs stay: they separate the fields of the audit log.
struct Fields<'a>(&'a mut String);

impl Visit for Fields<'_> {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.record_debug(field, &format_args!("{value}"));
    }

    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        let start = self.0.len();
        // Writing into a String cannot fail.
        let _ = match field.name() {
            "message" => write!(self.0, "{value:?}"),
            name => write!(self.0, " {name}={value:?}"),
        };

        if let Cow::Owned(shown) = without_hidden(&self.0[start..]) {
            self.0.replace_range(start.., &shown);
        }
        if let Cow::Owned(escaped) = escape::line_except(&self.0[start..], &['\t']) {
            self.0.replace_range(start.., &escaped);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_look_like_those_of_java() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("zookeeper.log");
        let pattern = Pattern::ZooKeeper {
            myid: "3".to_owned(),
            class: |module| module.rsplit("::").next().unwrap_or(module).into(),
        };
        let file = Some(RotatingFile::open(&path, 1 << 20, 2).unwrap());
        let lines = Lines::start(Arc::default(), Console::Off, pattern, file).unwrap();
        let queue = lines.queue.clone();
        let subscriber = tracing_subscriber::registry().with(lines);
        tracing::subscriber::with_default(subscriber, || {
            tracing::info!(port = 2181, "binding to port {}", "0.0.0.0:2181");
            tracing::debug!("not shown");
        });
        queue.flush(FLUSH_LIMIT);
        let text = std::fs::read_to_string(&path).unwrap();
        let (time, rest) = text.split_at(23);
        assert_eq!(time.len(), "2026-11-21 13:08:14,681".len());
        assert!(rest.starts_with(" [myid:3] - INFO  ["), "{text}");
        let (place, message) = rest.rsplit_once("] - ").unwrap();
        assert_eq!(message, "binding to port 0.0.0.0:2181 port=2181\n");
        let (_, line) = place.rsplit_once(":tests@").unwrap();
        assert!(line.parse::<u32>().is_ok(), "{text}");
    }

    #[test]
    fn the_console_has_everything_unless_a_server_in_the_background_has_a_log_file() {
        assert_eq!(console_mode(Console::Auto, false), Console::All);
        assert_eq!(console_mode(Console::Auto, true), Console::Startup);
        assert_eq!(console_mode(Console::Off, false), Console::Off);
    }

    #[test]
    fn lines_of_a_broker_look_like_those_of_kafka() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("server.log");
        let pattern =
            Pattern::Kafka { logger: |target| target.rsplit("::").next().unwrap_or(target) };
        let file = Some(RotatingFile::open(&path, 1 << 20, 2).unwrap());
        let lines = Lines::start(Arc::default(), Console::Off, pattern, file).unwrap();
        let queue = lines.queue.clone();
        let subscriber = tracing_subscriber::registry().with(lines);
        tracing::subscriber::with_default(subscriber, || {
            tracing::warn!("[KafkaServer id={}] started", 0);
        });
        queue.flush(FLUSH_LIMIT);
        let text = std::fs::read_to_string(&path).unwrap();
        let (time, rest) = text.split_at("[2026-11-21 13:08:14,681]".len());
        assert!(time.starts_with('[') && time.ends_with(']'), "{text}");
        assert_eq!(rest, " WARN [KafkaServer id=0] started (tests)\n");
    }
}
