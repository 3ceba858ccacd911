//! Sends one four-letter word with a client's settings for TLS. Mirrors `FourLetterWordMain`.

use std::error::Error;
use std::process::ExitCode;

use proto::java::text::is_word;
use proto_client::four_letter::{self, Limits};
use proto_runtime::process::console::exit_status;

use super::arguments::Settings;

/// Runs the program with the arguments `HOST PORT WORD [SECURE]`.
pub fn send_word(arguments: &[String]) -> ExitCode {
    let ([host, port, word] | [host, port, word, _]) = arguments else {
        out!("Usage: FourLetterWordMain <host> <port> <cmd> <secure(optional)>");
        return ExitCode::from(u8::from(!arguments.is_empty()));
    };
    let is_secure = arguments.get(3).is_some_and(|secure| is_word(secure, "true"));

    match ask(host, port, word, is_secure) {
        Ok(answer) => {
            for line in answer.lines() {
                out!("{line}");
            }
            out!();
            ExitCode::from(exit_status(0))
        }
        Err(error) => {
            err!("{host}:{port}: {error}");
            ExitCode::FAILURE
        }
    }
}

pub(crate) fn ask(
    host: &str,
    port: &str,
    word: &str,
    is_secure: bool,
) -> Result<String, Box<dyn Error>> {
    let port = port.parse()?;

    // As in Java, the argument decides about TLS, and the property does not.
    let mut tls = Settings::load(None)?.tls;
    tls.is_secure = is_secure;
    let connector = tls.connector()?;

    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let question = four_letter::send(host, port, connector.as_ref(), word, Limits::ANY_WORD);
    let answer = runtime.block_on(question);
    runtime.shutdown_background();
    Ok(answer?)
}
