//! The progress of a tool's long work: one line on a terminal, and advice when a signal ends the tool.
//!
//! A process has one standard error and one set of signals, so the state is global. Nothing is printed before [`start`].
#![allow(clippy::disallowed_methods, reason = "reads the clock, starts a thread, ends the process")]

use std::io::{self, IsTerminal, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tokio::runtime::Builder;

use crate::process::signals::Interrupt;
use crate::sync::{Mutex, MutexGuard};

/// Time between two updates of the line, and before the first one.
const INTERVAL: Duration = Duration::from_millis(250);
/// A line that wraps cannot be overwritten.
const MAX_COLUMNS: usize = 79;
/// Time before which the rate of a step gives no useful estimate.
const MIN_ESTIMATE_SECONDS: u64 = 2;

/// The unit in which a step counts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    Bytes,
    /// with their name in the plural
    Items(&'static str),
}

struct Step {
    label: String,
    total: Option<u64>,
    unit: Unit,
    since: Instant,
}

struct State {
    step: Option<Step>,
    advice: String,
    /// width of the line that is on the terminal
    columns: usize,
}

static DONE: AtomicU64 = AtomicU64::new(0);
static STATE: Mutex<State> = Mutex::new(State { step: None, advice: String::new(), columns: 0 });

fn lock() -> MutexGuard<'static, State> {
    STATE.lock()
}

/// Begins to show the steps, if standard error is a terminal. From here on, SIGINT, SIGTERM and SIGHUP print `Interrupted.`
/// with the advice, and end the process at once with 128 plus their number. Call it once.
pub fn start(advice: &str) -> io::Result<()> {
    set_advice(advice);
    // A blocked terminal must not hold up the end.
    let mut interrupt = Interrupt::listen(Duration::from_millis(800))?;
    let runtime = Builder::new_current_thread().enable_time().build()?;
    std::thread::spawn(move || {
        if let Err(code) = runtime.block_on(interrupt.run_until_signal(draw_forever())) {
            // The lock is held to the end, so the work begins no step that needs other advice.
            let mut state = lock();
            state.erase();
            let _ = writeln!(io::stderr(), "Interrupted. {}", state.advice);
            std::process::exit(code);
        }
    });
    Ok(())
}

/// Replaces the advice. Call it before the change that makes the previous advice wrong.
pub fn set_advice(advice: &str) {
    advice.clone_into(&mut lock().advice);
}

/// Begins a step, in the place of the previous one. The line is erased when the result is dropped.
pub fn begin(label: &str, total: Option<u64>, unit: Unit) -> StepGuard {
    let mut state = lock();
    DONE.store(0, Ordering::Release);
    state.step = Some(Step { label: label.to_owned(), total, unit, since: Instant::now() });
    StepGuard(())
}

/// Counts work of the current step. It costs one atomic addition.
pub fn advance(amount: u64) {
    DONE.fetch_add(amount, Ordering::AcqRel);
}

/// Erases the line while `print` writes whole lines. `print` must not call this module.
pub fn suspend<T>(print: impl FnOnce() -> T) -> T {
    let mut state = lock();
    state.erase();
    print()
}

/// Ends the current step when it is dropped. Steps do not nest.
#[derive(Debug)]
#[must_use = "the step ends when this is dropped"]
pub struct StepGuard(());

impl Drop for StepGuard {
    fn drop(&mut self) {
        let mut state = lock();
        state.step = None;
        state.erase();
    }
}

async fn draw_forever() {
    if !io::stderr().is_terminal() {
        return std::future::pending().await;
    }
    loop {
        tokio::time::sleep(INTERVAL).await;
        lock().draw();
    }
}

impl State {
    fn draw(&mut self) {
        let Some(step) = &self.step else { return };
        let line = step.line(DONE.load(Ordering::Acquire), step.since.elapsed());
        let columns = self.columns.max(line.chars().count());
        let _ = io::stderr().write_all(format!("\r{line:columns$}").as_bytes());
        self.columns = columns;
    }

    fn erase(&mut self) {
        if self.columns > 0 {
            // The terminal has echoed Ctrl-C as two characters after the line.
            let columns = MAX_COLUMNS.min(self.columns + 2);
            let _ = io::stderr().write_all(format!("\r{:columns$}\r", "").as_bytes());
            self.columns = 0;
        }
    }
}

impl Step {
    fn line(&self, done: u64, elapsed: Duration) -> String {
        let (amount, name): (fn(u64) -> String, _) = match self.unit {
            Unit::Bytes => (format_bytes, String::new()),
            Unit::Items(name) => (|count| count.to_string(), format!(" {name}")),
        };
        let mut numbers = amount(done);
        match self.total.filter(|total| *total > 0 && *total >= done) {
            None => numbers += &name,
            Some(total) => {
                let percent = u128::from(done) * 100 / u128::from(total);
                numbers += &format!(" of {}{name} ({percent}%)", amount(total));
                if done > 0 && elapsed.as_secs() >= MIN_ESTIMATE_SECONDS {
                    let left = elapsed.as_secs_f64() * (total - done) as f64 / done as f64;
                    numbers += &match left.ceil() as u64 {
                        seconds @ ..120 => format!(", {seconds} s left"),
                        seconds => format!(", {} min left", seconds / 60),
                    };
                }
            }
        }

        let room = MAX_COLUMNS.saturating_sub(numbers.len() + 2);
        format!("{:.room$}: {numbers}", self.label)
    }
}

fn format_bytes(bytes: u64) -> String {
    match bytes {
        ..1_000_000 => format!("{} kB", bytes / 1_000),
        1_000_000..1_000_000_000 => format!("{:.1} MB", bytes as f64 / 1e6),
        _ => format!("{:.2} GB", bytes as f64 / 1e9),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(label: &str, total: Option<u64>, unit: Unit, done: u64, seconds: u64) -> String {
        let step = Step { label: label.to_owned(), total, unit, since: Instant::now() };
        step.line(done, Duration::from_secs(seconds))
    }

    #[test]
    fn line_has_amount_share_and_estimate() {
        assert_eq!(
            line("Verifying", Some(2_000_000_000), Unit::Bytes, 500_000_000, 10),
            "Verifying: 500.0 MB of 2.00 GB (25%), 30 s left"
        );
        let znodes = Unit::Items("znodes");
        assert_eq!(line("Reading", None, znodes, 7, 10), "Reading: 7 znodes");
        assert_eq!(line("Reading", Some(5), znodes, 7, 10), "Reading: 7 znodes");
        assert_eq!(line("Restoring", Some(5), znodes, 0, 10), "Restoring: 0 of 5 znodes (0%)");
    }

    #[test]
    fn long_label_is_cut() {
        let line = line(&"x".repeat(300), None, Unit::Bytes, 5_000, 0);
        assert_eq!(line.len(), MAX_COLUMNS);
        assert!(line.ends_with("x: 5 kB"), "{line}");
    }
}
