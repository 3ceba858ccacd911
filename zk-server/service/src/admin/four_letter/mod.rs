//! Four-letter words: what each prints, to the byte as Java 3.9 (package `server.command`).

mod text;

use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};

use crate::core::io::Mode;
use crate::net::Net;

/// The answer to a word. `arguments` are the bytes after it.
pub async fn answer(
    word: &'static str,
    arguments: &[u8],
    peer: SocketAddr,
    net: &Arc<Net>,
) -> String {
    if !net.config.four_letter.allows(word) {
        net.core.with_server(|server| server.stats.packets_received += 1);
        let (line, is_new) = net.refused_words.add(word, &net.config.four_letter.enabled);
        let refusal = format!("{word} is not executed because it is not in the whitelist.\n");
        if is_new {
            tracing::warn!(
                "Command {}: write {line} in zoo.cfg and restart, to allow all that was asked for so far",
                refusal.trim_end_matches(['.', '\n'])
            );
        }
        return format!("{refusal}Write {line} in zoo.cfg and restart to allow it.\n");
    }

    tracing::info!("Processing {word} command from /{peer}");
    net.core.with_server(|server| server.stats.packets_received += 1);
    let text = run(word, arguments, peer, net);
    net.core.with_server(|server| server.stats.packets_sent += 1);
    text
}

/// The words that were refused so far. Servers before 3.4.10 answered all of them, and probes of that time ask for
/// several.
#[derive(Debug, Default)]
pub struct RefusedWords(Mutex<Vec<&'static str>>);

impl RefusedWords {
    /// The line of zoo.cfg that allows this word and all that were refused before, and whether this is its first time.
    fn add(&self, word: &'static str, enabled: &[String]) -> (String, bool) {
        let mut refused = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_new = !refused.contains(&word);
        if is_new {
            refused.push(word);
        }
        let words = enabled.iter().map(String::as_str);
        let words: Vec<&str> = words.chain(refused.iter().copied()).collect();
        let line = format!("4lw.commands.whitelist={}", words.join(","));
        (line, is_new)
    }
}

/// Formats the answer to `srvr`.
pub fn overview(net: &Net) -> String {
    text::srvr(net)
}

/// Java's answer between two roles in an ensemble, and on a leader that serves no clients.
const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving requests\n";

fn run(word: &str, arguments: &[u8], peer: SocketAddr, net: &Net) -> String {
    let serves = |mode: &Mode| *mode != Mode::Leading || net.config.ensemble.leader_serves;
    let mode = net.core.with_server(|server| server.mode()).filter(serves);
    if mode.is_none() && !["envi", "gtmk", "isro", "ruok", "stmk"].contains(&word) {
        return NOT_SERVING.to_owned();
    }

    match word {
        "conf" => text::conf(net),
        "cons" => text::cons(net, peer),
        "crst" => {
            net.core.with_server(crate::core::Server::reset_connection_stats);
            "Connection stats reset.\n".to_owned()
        }
        "dirs" => text::dirs(net),
        "dump" => text::dump(net),
        "envi" => text::envi(),
        "gtmk" => net.trace_mask.load(Ordering::Acquire).to_string(),
        "hash" => text::hash(net),
        "isro" => match mode {
            None => "null".to_owned(),
            Some(Mode::ReadOnly) => "ro".to_owned(),
            Some(_) => "rw".to_owned(),
        },
        "mntr" => text::mntr(net),
        "ruok" => "imok".to_owned(),
        "srst" => {
            super::monitor::reset(net);
            // Unlike the AdminServer's command, in Java too.
            net.core.with_peer(crate::peer::Peer::reset_proposal_sizes);
            "Server stats reset.\n".to_owned()
        }
        "srvr" => text::srvr(net),
        "stat" => text::stat(net, peer),
        "stmk" => set_trace_mask(arguments, net),
        "wchc" => text::watches_by_session(net),
        "wchp" => text::watches_by_path(net),
        "wchs" => text::watches_summary(net),
        // `sniff` knows no other word.
        _ => String::new(),
    }
}

/// The mask is kept and shown; there is no trace log for it to select from, as in Java by default.
fn set_trace_mask(arguments: &[u8], net: &Net) -> String {
    let Some(Ok(mask)) = arguments.get(..8).map(<[u8; 8]>::try_from) else {
        return String::new();
    };
    let mask = i64::from_be_bytes(mask);
    net.trace_mask.store(mask, Ordering::Release);
    mask.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_line_allows_all_that_was_asked_for() {
        let refused = RefusedWords::default();
        let enabled = ["srvr".to_owned()];
        let line = |words: &str| format!("4lw.commands.whitelist=srvr,{words}");
        assert_eq!(refused.add("ruok", &enabled), (line("ruok"), true));
        assert_eq!(refused.add("mntr", &enabled), (line("ruok,mntr"), true));
        assert_eq!(refused.add("ruok", &enabled), (line("ruok,mntr"), false));
    }
}
