//! Where command lines come from: a terminal, with editing, history and completion (Java: JLine,
//! `JLineZNodeCompleter`), or a pipe, which sees the same prompts unless they are switched off.

use std::io::{BufRead, BufReader, ErrorKind, IsTerminal, Stdin, Write};
use std::os::fd::AsFd;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use proto_client::zk_client::ZkClient;
use proto_runtime::process::console::Piped;
use rustyline::completion::Completer;
use rustyline::error::ReadlineError;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::history::DefaultHistory;
use rustyline::validate::Validator;
use rustyline::{CompletionType, Config, Context, Editor, Helper};
use tokio::runtime::Handle;

use super::table::COMMANDS;

/// Completes names of commands, and paths of znodes that the server knows.
pub(super) struct ZnodeCompleter {
    runtime: Handle,
    pub(super) zk: Option<ZkClient>,
}

impl ZnodeCompleter {
    fn complete_path(&self, token: &str) -> Vec<String> {
        let Some(zk) = self.zk.as_ref().filter(|zk| zk.state().is_connected()) else {
            return Vec::new();
        };

        let at = token.rfind('/').unwrap_or(0);
        let dir = if at == 0 { "/" } else { &token[..at] };
        let prefix = &token[at + 1..];
        let Ok((children, _)) = self.runtime.block_on(zk.get_children(dir, false)) else {
            return Vec::new();
        };

        let matching = children.iter().filter(|child| child.starts_with(prefix));
        let mut paths: Vec<_> = matching.map(|child| format!("{}/{child}", &token[..at])).collect();
        paths.sort();
        paths
    }
}

impl Completer for ZnodeCompleter {
    type Candidate = String;

    fn complete(
        &self,
        line: &str,
        pos: usize,
        _: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<String>)> {
        let start = line[..pos].rfind(' ').map_or(0, |at| at + 1);
        let token = &line[start..pos];
        let candidates = if token.starts_with('/') {
            self.complete_path(token)
        } else {
            let names = COMMANDS.iter().map(|command| command.name);
            names.filter(|name| name.starts_with(token)).map(str::to_owned).collect()
        };
        Ok((start, candidates))
    }
}

impl Helper for ZnodeCompleter {}
impl Hinter for ZnodeCompleter {
    type Hint = String;
}
impl Highlighter for ZnodeCompleter {}
impl Validator for ZnodeCompleter {}

/// Lines of a terminal or of a pipe.
pub(super) enum Input {
    Terminal(Box<Editor<ZnodeCompleter, DefaultHistory>>),
    Pipe { from: BufReader<Piped<Stdin>>, has_prompt: bool },
}

impl Input {
    /// The input of this process.
    pub(super) fn open(runtime: &Handle, has_prompt: bool) -> Self {
        let pipe = || Self::Pipe { from: BufReader::new(Piped::new(std::io::stdin())), has_prompt };
        if !std::io::stdin().is_terminal() {
            return pipe();
        }

        let config = Config::builder()
            .completion_type(CompletionType::List)
            // Lines that are pasted together are commands one after the other.
            .bracketed_paste(false)
            .build();
        let editor = Editor::<ZnodeCompleter, DefaultHistory>::with_config(config);
        let Ok(mut editor) = editor else {
            return pipe();
        };

        editor.set_helper(Some(ZnodeCompleter { runtime: runtime.clone(), zk: None }));
        Self::Terminal(Box::new(editor))
    }

    /// The server that completion asks.
    pub(super) fn set_client(&mut self, zk: Option<ZkClient>) {
        let Self::Terminal(editor) = self else {
            return;
        };
        if let Some(helper) = editor.helper_mut() {
            helper.zk = zk;
        }
    }

    /// The next line; `None` at the end of the input.
    pub(super) fn read_line(&mut self, prompt: &str) -> std::io::Result<Option<String>> {
        match self {
            Self::Pipe { from, has_prompt } => {
                if *has_prompt {
                    let mut out = std::io::stdout().lock();
                    // The reader of the output may be gone.
                    let _ = out.write_all(prompt.as_bytes()).and_then(|()| out.flush());
                }

                let mut line = Vec::new();
                if from.read_until(b'\n', &mut line)? == 0 {
                    return Ok(None);
                }

                let line = String::from_utf8_lossy(&line);
                Ok(Some(line.trim_end_matches(['\n', '\r']).to_owned()))
            }
            Self::Terminal(editor) => loop {
                match editor.readline(prompt) {
                    Ok(line) => {
                        // A history that is full forgets its oldest line.
                        let _ = editor.add_history_entry(&line);
                        return Ok(Some(line));
                    }
                    // Ctrl-C gives the line up, Ctrl-D ends.
                    Err(ReadlineError::Interrupted) => {}
                    // What is left of the line is no command either; the editor has dropped what it had read.
                    Err(ReadlineError::Io(error)) if error.kind() == ErrorKind::InvalidData => {
                        drop_typed_ahead();
                        err!(
                            "\nA letter came that is not UTF-8, and the line with it is given up: set the terminal to UTF-8"
                        );
                    }
                    Err(_) => return Ok(None),
                }
            },
        }
    }
}

/// Takes what waits at the terminal.
fn drop_typed_ahead() {
    let stdin = std::io::stdin();
    let mut rest = [0; 1024];
    loop {
        let mut waiting = [PollFd::new(stdin.as_fd(), PollFlags::POLLIN)];
        let is_there = poll(&mut waiting, PollTimeout::ZERO).is_ok_and(|count| count > 0);
        if !is_there || !nix::unistd::read(stdin.as_fd(), &mut rest).is_ok_and(|size| size > 0) {
            return;
        }
    }
}
