//! Four-letter words: what each prints, to the byte as Java 3.9 (package `server.command`).

mod text;

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use proto_runtime::sync::Mutex;

use crate::admin::AdminState;
use crate::core::io::Mode;

/// The answer to a word. `arguments` are the bytes after it.
pub async fn answer(
    word: &'static str,
    arguments: &[u8],
    peer: SocketAddr,
    admin: &Arc<AdminState>,
) -> String {
    if !admin.config.four_letter.allows(word) {
        admin.core.with_server(|server| server.stats.packets_received += 1);
        let (line, is_new) = admin.refused_words.add(word, &admin.config.four_letter.enabled);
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
    admin.core.with_server(|server| server.stats.packets_received += 1);
    let text = run(word, arguments, peer, admin);
    admin.core.with_server(|server| server.stats.packets_sent += 1);
    text
}

/// The words that were refused so far. Servers before 3.4.10 answered all of them, and probes of that time ask for
/// several.
#[derive(Debug, Default)]
pub struct RefusedWords(Mutex<Vec<&'static str>>);

impl RefusedWords {
    /// The line of zoo.cfg that allows this word and all that were refused before, and whether this is its first time.
    fn add(&self, word: &'static str, enabled: &[String]) -> (String, bool) {
        let mut refused = self.0.lock();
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
pub fn overview(admin: &AdminState) -> String {
    text::srvr(admin)
}

/// Java's answer between two roles in an ensemble, and on a leader that serves no clients.
const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving requests\n";

fn run(word: &str, arguments: &[u8], peer: SocketAddr, admin: &AdminState) -> String {
    let serves = |mode: &Mode| *mode != Mode::Leading || admin.config.ensemble.leader_serves;
    let mode = admin.core.with_server(|server| server.mode()).filter(serves);
    if mode.is_none() && !["envi", "gtmk", "isro", "ruok", "stmk"].contains(&word) {
        return NOT_SERVING.to_owned();
    }

    match word {
        "conf" => text::conf(admin),
        "cons" => text::cons(admin, peer),
        "crst" => {
            admin.core.with_server(crate::core::Server::reset_connection_stats);
            "Connection stats reset.\n".to_owned()
        }
        "dirs" => text::dirs(admin),
        "dump" => text::dump(admin),
        "envi" => text::envi(),
        "gtmk" => admin.trace_mask.load(Ordering::Acquire).to_string(),
        "hash" => text::hash(admin),
        "isro" => match mode {
            None => "null".to_owned(),
            Some(Mode::ReadOnly) => "ro".to_owned(),
            Some(_) => "rw".to_owned(),
        },
        "mntr" => text::mntr(admin),
        "ruok" => "imok".to_owned(),
        "srst" => {
            super::monitor::reset(admin);
            // Unlike the AdminServer's command, in Java too.
            admin.core.with_peer(crate::peer::Peer::reset_proposal_sizes);
            "Server stats reset.\n".to_owned()
        }
        "srvr" => text::srvr(admin),
        "stat" => text::stat(admin, peer),
        "stmk" => set_trace_mask(arguments, admin),
        "wchc" => text::watches_by_session(admin),
        "wchp" => text::watches_by_path(admin),
        "wchs" => text::watches_summary(admin),
        // `sniff` knows no other word.
        _ => String::new(),
    }
}

/// The mask is kept and shown; there is no trace log for it to select from, as in Java by default.
fn set_trace_mask(arguments: &[u8], admin: &AdminState) -> String {
    let Some(Ok(mask)) = arguments.get(..8).map(<[u8; 8]>::try_from) else {
        return String::new();
    };
    let mask = i64::from_be_bytes(mask);
    admin.trace_mask.store(mask, Ordering::Release);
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
