//! Output for the user: lines, and a progress bar on a terminal.
use std::fmt::Display;
use std::io::{IsTerminal, Write};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

/// The visible progress bar. Lines are printed above it.
static BAR: Mutex<Option<ProgressBar>> = Mutex::new(None);

/// Prints a line. Errors of a closed terminal are ignored: the program must still stop its processes, and
/// `println!` would panic.
pub(crate) fn print_line(line: impl Display) {
    let print = || drop(writeln!(std::io::stdout(), "{line}"));
    match &*shown_bar() {
        Some(bar) => bar.suspend(print),
        None => print(),
    }
}

fn shown_bar() -> MutexGuard<'static, Option<ProgressBar>> {
    BAR.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Counts steps towards a known total.
pub(crate) struct Progress {
    /// `None` if the output is no terminal. A bar would only fill a log with escape codes.
    bar: Option<ProgressBar>,
}

impl Progress {
    pub(crate) fn new() -> Self {
        let bar = std::io::stderr().is_terminal().then(terminal_bar);
        shown_bar().clone_from(&bar);
        Self { bar }
    }

    pub(crate) fn set_total(&self, steps: usize) {
        if let Some(bar) = &self.bar {
            bar.set_length(steps as u64);
        }
    }

    /// Names the next steps and their number.
    pub(crate) fn begin(&self, phase: &'static str, steps: usize) {
        match &self.bar {
            Some(bar) => bar.set_message(phase),
            None => print_line(format_args!("sample data: {phase} ({steps})")),
        }
    }

    pub(crate) fn step(&self) {
        if let Some(bar) = &self.bar {
            bar.inc(1);
        }
    }

    pub(crate) fn finish(self) {
        match &self.bar {
            Some(bar) => bar.finish_with_message("sample data loaded"),
            None => print_line("sample data: loaded"),
        }
    }
}

impl Drop for Progress {
    /// From now on, lines are printed below the bar.
    fn drop(&mut self) {
        shown_bar().take();
    }
}

fn terminal_bar() -> ProgressBar {
    let bar = ProgressBar::new(0);
    let style = ProgressStyle::with_template("{bar:30.cyan} {pos:>3}/{len} {elapsed} {msg}")
        .expect("the template is a constant");
    bar.set_style(style);
    bar.enable_steady_tick(Duration::from_millis(200));
    bar
}
