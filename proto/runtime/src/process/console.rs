//! Arguments, input and output of programs: arguments, variables, piped text in any encoding, and output without a reader.
//! The standard `println!` panics if it cannot write. So a tool that changes something, or whose status has a meaning, prints
//! with this crate's macros of the same names. A tool that only prints can use [`exit_on_broken_pipe`].
#![allow(clippy::disallowed_methods, reason = "ends the process")]

use std::any::Any;
use std::ffi::OsString;
use std::fmt::Arguments;
use std::io::{self, Read, Write};
use std::sync::OnceLock;

use proto::java::text::Decoder;

/// The arguments of this process. An argument that is not UTF-8 ends the process with a message, because its encoding cannot
/// be guessed.
pub fn arguments() -> Vec<String> {
    let all = std::env::args_os().skip(1).map(OsString::into_string);
    all.collect::<Result<_, _>>().unwrap_or_else(|argument| {
        let _ = writeln!(
            io::stderr(),
            "the argument {argument:?} is not UTF-8: set the terminal, or save the script that has it, in UTF-8"
        );
        std::process::exit(1)
    })
}

/// A variable of the environment, with U+FFFD for what is not UTF-8.
pub fn env_var(name: &str) -> Option<String> {
    let value = std::env::var_os(name)?;
    Some(value.to_string_lossy().into_owned())
}

/// Standard input as UTF-8 lines: PowerShell's `>` writes UTF-16, and editors put a mark in front.
#[derive(Debug)]
pub struct Piped<R> {
    from: R,
    decoder: Decoder,
    ready: Vec<u8>,
    /// how much of it is read
    read: usize,
    has_ended: bool,
}

impl<R: Read> Piped<R> {
    pub fn new(from: R) -> Self {
        Self { from, decoder: Decoder::default(), ready: Vec::new(), read: 0, has_ended: false }
    }
}

impl<R: Read> Read for Piped<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.read == self.ready.len() && !self.has_ended {
            let mut chunk = [0; 1 << 13];
            let size = self.from.read(&mut chunk)?;
            self.ready.clear();
            self.read = 0;
            self.decoder.push(&chunk[..size], &mut self.ready);
            if size == 0 {
                self.decoder.finish(&mut self.ready);
                self.has_ended = true;
            }
        }

        let size = (&self.ready[self.read..]).read(out)?;
        self.read += size;
        Ok(size)
    }
}

/// The first error of [`LossyStdout`].
static OUTPUT_ERROR: OnceLock<io::ErrorKind> = OnceLock::new();

/// Standard output that never fails, like Java's `System.out`. It drops all output after the first error.
#[derive(Debug)]
pub struct LossyStdout;

impl LossyStdout {
    fn attempt(operation: impl FnOnce(io::Stdout) -> io::Result<()>) {
        if is_output_lost() {
            return;
        }
        let Err(error) = operation(io::stdout()) else {
            return;
        };

        // A reader such as `head` ends on purpose.
        let is_first = OUTPUT_ERROR.set(error.kind()).is_ok();
        if is_first && error.kind() != io::ErrorKind::BrokenPipe {
            print_error(format_args!("{NOT_PRINTED}stdout: {error}\n"));
        }
    }
}

impl Write for LossyStdout {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        Self::attempt(|mut out| out.write_all(bytes));
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Self::attempt(|mut out| out.flush());
        Ok(())
    }
}

/// Whether [`LossyStdout`] drops its output. A tool that would run for ever ends then.
pub fn is_output_lost() -> bool {
    OUTPUT_ERROR.get().is_some()
}

/// Returns a tool's own status, or 1 instead of 0 if output was lost for another reason than a closed pipe.
pub fn exit_status(own: u8) -> u8 {
    match OUTPUT_ERROR.get() {
        None | Some(io::ErrorKind::BrokenPipe) => own,
        Some(_) => own.max(1),
    }
}

pub fn print_output(text: Arguments<'_>) {
    LossyStdout::attempt(|mut out| out.write_fmt(text));
}

pub fn print_error(text: Arguments<'_>) {
    let _ = io::stderr().write_fmt(text);
}

/// Prints to standard output, and never fails.
#[macro_export]
macro_rules! print {
    ($($arg:tt)*) => { $crate::process::console::print_output(format_args!($($arg)*)) };
}

/// Prints a line to standard output, and never fails.
#[macro_export]
macro_rules! println {
    () => { $crate::print!("\n") };
    ($($arg:tt)*) => { $crate::print!("{}\n", format_args!($($arg)*)) };
}

/// Prints a line to standard error, and never fails.
#[macro_export]
macro_rules! eprintln {
    () => { $crate::eprintln!("") };
    ($($arg:tt)*) => { $crate::process::console::print_error(format_args!("{}\n", format_args!($($arg)*))) };
}

/// The standard library's message when `println!` and its kin could not write.
const NOT_PRINTED: &str = "failed printing to ";

/// Makes the tool exit when its output cannot be written: with success if the reader has closed the pipe (`| head -1`,
/// `| grep -q`), otherwise with 1 and the reason. Other panics stay what they are.
pub fn exit_on_broken_pipe() {
    let others = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        let Some(why) = print_failure_text(panic.payload()) else {
            return others(panic);
        };
        if why.contains("Broken pipe") {
            std::process::exit(0);
        }
        let _ = writeln!(std::io::stderr(), "{why}");
        std::process::exit(1);
    }));
}

fn print_failure_text(payload: &dyn Any) -> Option<&str> {
    let text = match payload.downcast_ref::<String>() {
        Some(text) => text.as_str(),
        None => payload.downcast_ref::<&str>()?,
    };
    text.starts_with(NOT_PRINTED).then_some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn piped_text_comes_as_utf_8() {
        let wide = "k\u{e9}\r\n".encode_utf16().flat_map(u16::to_le_bytes);
        let wide: Vec<u8> = [0xff, 0xfe].into_iter().chain(wide).collect();
        for (piped, expected) in [
            (&wide[..], "k\u{e9}\r\n".as_bytes()),
            (b"\xef\xbb\xbfk", b"k"),
            (b"\xef", b"\xef"),
            (b"", b""),
        ] {
            let mut read = Vec::new();
            Piped::new(piped).read_to_end(&mut read).unwrap();
            assert_eq!(read, expected);
        }
    }
}
