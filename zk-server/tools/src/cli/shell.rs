//! The program: arguments, the loop of the prompt, and the commands that are about the shell
//! itself: history, redo, printwatches, connect, close, quit (Java: `ZooKeeperMain`).

use std::future::Future;
use std::io::IsTerminal;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use proto::java::config_lint::Stray;
use proto_client::zk_client::{ClientConfig, JaasLoginError, States, ZkClient, ZkEvent, ZkEvents};
use proto_runtime::process::console::exit_status;
use proto_security::kerberos::KerberosError;
use tokio::runtime::Runtime;
use zk_service::net::environment::{full_version, own_version};

use super::arguments::{Arguments, HYPHENS, Settings};
use super::fail::Failure;
use super::history_expansion::CommandHistory;
use super::input::Input;
use super::options::{Parsed, parse};
use super::table::{Command, find, print_usage};
use super::{access, ensemble, nodes, quota, text, watching, words};

/// Time after which a wait for a connection is explained.
const MOMENT: Duration = Duration::from_secs(2);
/// Time that the first prompt waits for a session, so that it need not show CONNECTING.
const PROMPT_WAIT: Duration = Duration::from_secs(1);
const INVALID_INVOCATION: i32 = 2;

/// The events of one connection: taken by the task that prints them while a line is awaited,
/// otherwise by [`Shell::block_on_with_events`].
type SharedEvents = Arc<tokio::sync::Mutex<ZkEvents>>;

/// Prints events, unless `printwatches off`; as in Java also into a line that is being typed.
#[derive(Clone)]
struct Watcher {
    enabled: Arc<AtomicBool>,
}

impl Watcher {
    fn print(&self, event: &ZkEvent) {
        if self.enabled.load(Ordering::Acquire) {
            out!("{}", text::format_event(event));
        }
    }

    async fn print_all(&self, events: &SharedEvents) {
        let mut events = events.lock().await;
        while let Some(event) = events.recv().await {
            self.print(&event);
        }
    }
}

struct Shell {
    runtime: Runtime,
    config: ClientConfig,
    wait: bool,
    host: String,
    zk: ZkClient,
    events: SharedEvents,
    watcher: Watcher,
    history: Vec<String>,
    /// whether a person types the commands, and so has seen each earlier failure
    is_interactive: bool,
    exit_code: i32,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Flow {
    Continue,
    Exit,
}

/// Runs the program with its arguments and ends the process: as with Java, a session that was not
/// closed stays at the server until it expires.
pub fn run(args: &[String]) -> ! {
    proto_security::kerberos::use_config_from_env(&["CLIENT_JVMFLAGS", "JVMFLAGS"]);
    match args.first().map(|arg| arg.trim_start_matches(HYPHENS)) {
        Some("h" | "help") if args[0].starts_with(HYPHENS) => {
            print_usage();
            std::process::exit(0);
        }
        Some("version") if args[0].starts_with(HYPHENS) => {
            err!("{}", own_version());
            out!("ZooKeeper CLI version: {}", full_version());
            std::process::exit(0);
        }
        _ => {}
    }

    let arguments = Arguments::parse(args).unwrap_or_else(|why| {
        err!("{why}");
        std::process::exit(INVALID_INVOCATION)
    });
    let code = match start(&arguments) {
        Ok((mut shell, input)) => shell.run(arguments.command, input),
        Err(failure) => {
            err!("{}", failure.message);
            failure.code
        }
    };
    std::process::exit(exit_status(u8::try_from(code).unwrap_or(1)).into())
}

/// Collects the settings of a connection: servers, timeout, TLS and login. `without_ticket` decides whether the
/// client continues without SASL if Kerberos gives it no ticket.
pub(crate) fn client_config(
    arguments: &Arguments,
    without_ticket: fn(KerberosError) -> Result<(), KerberosError>,
) -> Result<ClientConfig, Failure> {
    let settings = Settings::load(arguments.client_configuration.as_deref())
        .map_err(|message| Failure::new(message).with_code(INVALID_INVOCATION))?;
    let tls = settings
        .tls
        .connector()
        .map_err(|message| Failure::new(message).with_code(INVALID_INVOCATION))?;

    let timeout: i32 = arguments.timeout.parse().map_err(|_| {
        let text = &arguments.timeout;
        Failure::new(format!("-timeout {text} is not a number of milliseconds"))
    })?;
    let timeout = Duration::from_millis(timeout.max(0).unsigned_abs().into());
    let mut config = ClientConfig::new(&arguments.server, timeout);
    config.read_only = arguments.read_only;
    config.expire_when_silent = true;
    config.tls = tls.map(Arc::new);

    let invalid = |message: String| Failure::new(message).with_code(INVALID_INVOCATION);
    let ticket = match settings.login.apply(&mut config) {
        Ok(()) => config.kerberos.as_ref().map_or(Ok(()), |login| login.account.log_in()),
        Err(JaasLoginError::Kerberos(error @ KerberosError::NoKey { .. })) => Err(error),
        Err(error) => return Err(invalid(error.to_string())),
    };
    if let Err(error) = ticket {
        without_ticket(error).map_err(|error| invalid(error.to_string()))?;
        config.kerberos = None;
    } else if let (false, Some(missing)) =
        (config.has_login(), settings.login.missing_section_warning())
    {
        // Java's client continues without a login, too.
        err!("{missing}");
    }

    config.max_frame = settings.max_buffer.unwrap_or(config.max_frame);
    Ok(config)
}

fn start(arguments: &Arguments) -> Result<(Shell, Option<Input>), Failure> {
    let config = client_config(arguments, |error| {
        err!("The login with Kerberos has failed, so this client continues without SASL: {error}");
        Ok(())
    })?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
        .map_err(|error| Failure::new(format!("no runtime: {error}")))?;

    out!("Connecting to {}", arguments.server);
    let at_prompt = arguments.command.is_empty();
    let input = at_prompt.then(|| Input::open(runtime.handle(), !arguments.has_no_prompt));
    let watcher = Watcher { enabled: Arc::new(AtomicBool::new(true)) };
    let (zk, events) = connect(&runtime, config.clone())?;
    let shell = Shell {
        runtime,
        host: config.connect.clone(),
        config,
        wait: arguments.wait,
        zk,
        events,
        watcher,
        history: Vec::new(),
        is_interactive: std::io::stdin().is_terminal(),
        exit_code: 0,
    };
    shell.wait_for_connection()?;
    Ok((shell, input))
}

fn connect(runtime: &Runtime, config: ClientConfig) -> Result<(ZkClient, SharedEvents), Failure> {
    let _inside = runtime.enter();
    let (zk, events) =
        ZkClient::connect(config).map_err(|error| Failure::new(error.to_string()))?;
    Ok((zk, Arc::new(tokio::sync::Mutex::new(events))))
}

impl Shell {
    /// One command of the arguments, or the prompt; the exit code.
    fn run(&mut self, command: Vec<String>, input: Option<Input>) -> i32 {
        let Some(mut input) = input else {
            self.process_command(&command);
            return self.exit_code;
        };

        out!("Welcome to ZooKeeper!");
        let is_plain = matches!(input, Input::Pipe { has_prompt: false, .. });
        out!("JLine support is {}", if is_plain { "disabled" } else { "enabled" });
        self.wait_for_first_event();

        let mut past = CommandHistory::default();
        loop {
            input.set_client(Some(self.zk.clone()));
            let line = match self.read_line(&mut input) {
                Ok(Some(line)) => line,
                Ok(None) => break,
                Err(error) => {
                    err!("The rest of the input cannot be read, and is not run: {error}");
                    return 1;
                }
            };
            let line = if is_plain { line } else { words::unescape(&past.expand_and_add(line)) };
            if !line.is_empty() && self.execute(line) == Flow::Exit {
                return self.exit_code;
            }
        }

        // What Java prints when its input ends.
        if matches!(input, Input::Pipe { has_prompt: true, .. }) {
            out!("JLine support is disabled");
        }
        self.exit_code
    }

    fn prompt(&self) -> String {
        let state = self.zk.state().java_name();
        format!("[zk: {}({state}) {}] ", self.host, self.history.len())
    }

    /// The next line; events are printed as they come.
    fn read_line(&self, input: &mut Input) -> std::io::Result<Option<String>> {
        let watcher = self.watcher.clone();
        let events = self.events.clone();
        let printing = self.runtime.spawn(async move { watcher.print_all(&events).await });
        let line = input.read_line(&self.prompt());
        printing.abort();
        line
    }

    /// Waits for `work`. Events that arrived before its end are printed before the shell continues.
    fn block_on_with_events<T>(&self, work: impl Future<Output = T>) -> T {
        self.runtime.block_on(async {
            let mut events = self.events.lock().await;
            let moment = tokio::time::sleep(MOMENT);
            tokio::pin!(work, moment);
            let mut is_told = false;
            loop {
                tokio::select! {
                    biased;
                    Some(event) = events.recv() => self.watcher.print(&event),
                    done = &mut work => break done,
                    () = &mut moment, if !is_told => {
                        is_told = true;
                        if self.zk.state() == States::Connecting {
                            err!("{}", self.not_connected_message());
                        }
                    }
                }
            }
        })
    }

    fn not_connected_message(&self) -> String {
        let host = &self.host;
        match self.zk.reach().describe_failures().as_str() {
            "" => format!("{host} has not answered yet"),
            why => format!("{host} has not answered yet ({why})"),
        }
    }

    /// Waits a moment for a new session, and prints its first event.
    fn wait_for_first_event(&self) {
        let first = self.runtime.block_on(async {
            let mut events = self.events.lock().await;
            tokio::time::timeout(PROMPT_WAIT, events.recv()).await
        });
        if let Ok(Some(event)) = first {
            self.watcher.print(&event);
        }
    }

    /// `-waitforconnection`
    fn wait_for_connection(&self) -> Result<(), Failure> {
        if !self.wait {
            return Ok(());
        }
        let limit = self.config.session_timeout;
        self.block_on_with_events(self.zk.wait_connected(limit)).map_err(|error| {
            let host = &self.host;
            let ms = limit.as_millis();
            Failure::new(format!("{error}: no session with {host} within {ms} ms"))
        })
    }

    fn execute(&mut self, line: String) -> Flow {
        let words = words::split(&line);
        self.history.push(line);
        // While it runs, the line's own number is the count.
        self.process_command(&words)
    }

    fn process_command(&mut self, words: &[String]) -> Flow {
        // A command in the arguments has no line: the user's shell has read its quotes.
        let line = self.history.last();
        let checked = line.map_or(Ok(()), |line| refuse_joined_path(words, line));
        if checked.is_ok()
            && let Some(warning) = stray_in_path(words)
        {
            err!("{warning}");
        }

        match checked.and_then(|()| self.dispatch_command(words)) {
            Ok(Flow::Exit) => Flow::Exit,
            Ok(Flow::Continue) => {
                if self.is_interactive {
                    self.exit_code = 0;
                }
                Flow::Continue
            }
            Err(failure) => {
                // A line of blanks or a comment asks for nothing.
                let first = self.history.last().map(|line| line.trim_start().chars().next());
                if !matches!(first, Some(None | Some('#'))) {
                    self.exit_code = failure.code;
                }
                if failure.message.is_empty() {
                    return Flow::Continue;
                }

                err!(
                    "{}{}{}",
                    failure.message,
                    too_large_hint(&failure, words),
                    stray_character_hint(words)
                );

                // Java's client logs it.
                let why = self.zk.reach().describe_failures();
                if matches!(self.zk.state(), States::Connecting | States::AuthFailed)
                    && !why.is_empty()
                {
                    err!("{why}");
                }
                Flow::Continue
            }
        }
    }

    fn dispatch_command(&mut self, words: &[String]) -> Result<Flow, Failure> {
        let Some(name) = words.first() else {
            print_usage();
            return Err(Failure::new("No command entered"));
        };
        let Some(command) = find(name) else {
            print_usage();
            return Err(Failure::not_found(name));
        };

        match (command.name, words.get(1)) {
            ("quit" | "exit", _) => {
                self.close();
                return Ok(Flow::Exit);
            }
            ("redo", Some(number)) if self.redo(number)? == Flow::Exit => {
                return Ok(Flow::Exit);
            }
            ("history", _) => self.print_history(),
            ("printwatches", None) => {
                let enabled = self.watcher.enabled.load(Ordering::Acquire);
                out!("printwatches is {}", if enabled { "on" } else { "off" });
            }
            ("printwatches", Some(word)) => {
                self.watcher.enabled.store(word == "on", Ordering::Release);
            }
            ("connect", host) => {
                let host = host.cloned().unwrap_or_else(|| self.host.clone());
                self.reconnect(host)?;
            }
            _ => {}
        }

        // A login may fail before a command of the arguments begins. That command has to fail too, because scripts read its status.
        let is_at_prompt = !self.history.is_empty();
        if is_at_prompt && !self.zk.state().is_alive() {
            out!("Not connected");
            let needs_session =
                !matches!(command.name, "close" | "history" | "printwatches" | "version");
            return if needs_session { Err(Failure::reported()) } else { Ok(Flow::Continue) };
        }

        let parsed = match command.options {
            Some(options) => parse(options, command.group, words).map_err(Failure::new)?,
            None => Parsed::default(),
        };
        if command.name == "close" {
            self.close();
        }

        self.block_on_with_events(run_server_command(&self.zk, command, &parsed))?;
        Ok(Flow::Continue)
    }

    fn close(&self) {
        self.block_on_with_events(self.zk.close());
        // The session has ended, so its events end too.
        self.runtime.block_on(self.watcher.print_all(&self.events));
    }

    fn reconnect(&mut self, host: String) -> Result<(), Failure> {
        if self.zk.state().is_alive() {
            self.close();
        }
        self.config.connect.clone_from(&host);
        let (zk, events) = connect(&self.runtime, self.config.clone())?;
        self.zk = zk;
        self.events = events;
        self.host = host;
        self.wait_for_connection()?;
        self.wait_for_first_event();
        Ok(())
    }

    fn redo(&mut self, number: &str) -> Result<Flow, Failure> {
        let Ok(index) = number.parse::<i64>() else {
            return Err(Failure::new(format!("redo: \"{number}\" is not a command number")));
        };

        let last = self.history.len().saturating_sub(1);
        let line = usize::try_from(index).ok().filter(|&index| index < last);
        let Some(line) = line.map(|index| self.history[index].clone()) else {
            return Err(Failure::new("Command index out of range"));
        };

        let words = words::split(&line);
        if words.first().is_some_and(|word| word == "redo") {
            return Err(Failure::new("No redoing redos"));
        }

        self.history[last] = line;
        Ok(self.process_command(&words))
    }

    /// The last ten lines and this one.
    fn print_history(&self) {
        if self.history.is_empty() {
            out!("0 - null");
        }
        let first = self.history.len().saturating_sub(11);
        for (number, line) in self.history.iter().enumerate().skip(first) {
            out!("{number} - {line}");
        }
    }
}

/// The commands that ask the server.
async fn run_server_command(
    zk: &ZkClient,
    command: &Command,
    parsed: &Parsed,
) -> Result<(), Failure> {
    match command.name {
        "addWatch" => watching::add(zk, command, parsed).await,
        "addauth" => access::add_auth(zk, command, parsed).await,
        "config" => ensemble::print_config(zk, parsed).await,
        "create" => nodes::create(zk, command, parsed).await,
        "delete" => nodes::delete(zk, command, parsed).await,
        "deleteall" | "rmr" => nodes::delete_all(zk, command, parsed).await,
        "delquota" => quota::delete(zk, command, parsed).await,
        "get" => nodes::get(zk, command, parsed).await,
        "getAcl" => access::get_acl(zk, command, parsed).await,
        "getAllChildrenNumber" => nodes::print_descendant_count(zk, command, parsed).await,
        "getEphemerals" => nodes::print_ephemerals(zk, parsed).await,
        "listquota" => quota::list(zk, command, parsed).await,
        "ls" | "ls2" => nodes::ls(zk, command, parsed).await,
        "reconfig" => ensemble::reconfig(zk, command, parsed).await,
        "removewatches" => watching::remove(zk, command, parsed).await,
        "set" => nodes::set(zk, command, parsed).await,
        "setAcl" => access::set_acl(zk, command, parsed).await,
        "setquota" => quota::set(zk, command, parsed).await,
        "stat" => nodes::stat(zk, command, parsed).await,
        "sync" => nodes::sync(zk, command, parsed).await,
        "version" => ensemble::print_version(command, parsed),
        "whoami" => access::who_am_i(zk).await,
        // About the shell itself: done already.
        _ => Ok(()),
    }
}

/// Names the hard-to-see character that makes a pasted command fail. A path gets a warning of its own.
fn stray_character_hint(words: &[String]) -> String {
    let mut found = words.iter().filter(|word| !word.starts_with('/'));
    let found = found.find_map(|word| Some((word, Stray::find(word)?)));
    found.map_or_else(String::new, |(word, stray)| {
        let at = stray.position;
        format!("\n\"{word}\" has {stray} as its character {at}: if you pasted it, type it again")
    })
}

/// Refuses to create a path with a character that looks like the blank before the data, unless `line` has it in quotes.
fn refuse_joined_path(words: &[String], line: &str) -> Result<(), Failure> {
    let is_create = words.first().is_some_and(|name| name == "create");
    let path = words.iter().find(|word| is_create && word.starts_with('/'));
    let is_quoted = |path: &&String| {
        ['"', '\''].iter().any(|quote| line.contains(&format!("{quote}{path}{quote}")))
    };
    let Some(path) = path.filter(|path| !is_quoted(path)) else {
        return Ok(());
    };

    let mut characters = path.chars().zip(1..);
    let Some((character, position)) = characters.find(|(c, _)| c.is_whitespace() && !c.is_ascii())
    else {
        return Ok(());
    };

    let stray = Stray { character, position };
    Err(Failure::new(format!(
        "The path {path} has {stray} as its character {position}, and nothing was created: type a blank there. To keep the \
         character, write the path in quotes at the prompt"
    )))
}

/// Warns about an invisible character in a path, which is valid but differs from what it looks like.
fn stray_in_path(words: &[String]) -> Option<String> {
    let path = words.iter().skip(1).find(|word| word.starts_with('/'))?;
    let stray = Stray::find(path)?;
    let at = stray.position;
    Some(format!("The path {path} has {stray} as its character {at}, and is taken as it stands"))
}

/// A server closes the connection without an answer when a request is longer than its jute.maxbuffer.
fn too_large_hint(failure: &Failure, words: &[String]) -> String {
    const MAX_DATA_BYTES: usize = 0xf_ffff;
    let size: usize = words.iter().map(String::len).sum();
    if size > MAX_DATA_BYTES && failure.is_connection_loss {
        format!(
            ": it is too large with its {size} bytes, unless the server's jute.maxbuffer is more than {MAX_DATA_BYTES}"
        )
    } else {
        String::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pasted_characters_are_named() {
        let words = |line: &str| -> Vec<String> { words::split(line) };
        let said = stray_character_hint(&words("ls\u{a0}/a"));
        assert!(said.contains("a no-break space (U+00A0) as its character 3"), "{said}");
        let said = stray_character_hint(&words("ls \u{2013}R /a"));
        assert!(said.contains("a long dash (U+2013)"), "{said}");
        let said = stray_in_path(&words("get /a\u{feff} x")).unwrap();
        assert!(said.contains("(U+FEFF) as its character 3"), "{said}");
        for line in ["create /a caf\u{e9}\u{2013}x", "get /donn\u{e9}es", "ls /"] {
            assert_eq!(stray_in_path(&words(line)), None, "{line}");
        }
        assert_eq!(stray_character_hint(&words("set /a caf\u{e9}\u{2013}x")), "");
    }

    #[test]
    fn a_request_that_is_too_large_is_named() {
        let code = proto::zk::ErrorCode::ConnectionLoss;
        let lost = Failure::from(proto_client::zk_client::Error::Keeper { code, path: None });
        let words = |size: usize| vec!["create".to_owned(), "x".repeat(size)];
        assert_eq!(too_large_hint(&lost, &words(1000)), "");
        assert!(too_large_hint(&lost, &words(1 << 20)).contains("jute.maxbuffer"));
        assert_eq!(too_large_hint(&Failure::new("else"), &words(1 << 20)), "");
    }
}
