//! Standard output, standard error and progress bars.

use crate::{Result, views::View};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use std::io::{ErrorKind, Write};

#[derive(Clone, Copy, clap::ValueEnum)]
pub enum Format {
    Text,
    Json,
}

impl Format {
    pub fn render(self, view: &impl View) -> String {
        match self {
            Format::Text => view.text(),
            Format::Json => serde_json::to_string_pretty(view).expect("a view is plain data") + "\n",
        }
    }
}

/// Writes a result. False if its reader has gone, as `head` does.
pub fn print(text: &str) -> Result<bool> {
    match std::io::stdout().write_all(text.as_bytes()) {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => Err(format!("cannot write the output: {error}")),
        written => Ok(written.is_ok()),
    }
}

pub fn note(line: &str) {
    // There is nowhere to report that this failed.
    let _ = writeln!(std::io::stderr(), "{line}");
}

/// Asks on standard error. Only the answer `yes` agrees; the end of the input does not.
pub async fn agrees(question: &str) -> bool {
    let _ = write!(std::io::stderr(), "{question} Type yes to go on: ");
    let (sender, answer) = tokio::sync::oneshot::channel();
    // A read cannot be interrupted, so nobody waits for this thread.
    let reader = std::thread::Builder::new().name("question".to_owned()).spawn(move || sender.send(std::io::stdin().lines().next()));
    reader.is_ok() && matches!(answer.await, Ok(Some(Ok(line))) if line.trim().eq_ignore_ascii_case("yes"))
}

/// A bar that is drawn only on a terminal, and removed when it is dropped.
pub fn progress_bar(length: u64) -> ProgressBar {
    let style = ProgressStyle::with_template("{bar:24} {percent:>3}% {elapsed} {msg}").expect("the template is valid");
    ProgressBar::new(length).with_style(style).with_finish(ProgressFinish::AndClear)
}
