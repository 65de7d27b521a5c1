//! `kubectl strata`: shows clusters, makes backups, plans restores, undoes changes, promotes standbys, drains machines and collects logs.
//!
//! ```text
//! arguments ─► commands, jobs, bundle ─► kubectl ─► API server ─► resources; by its proxy, the status port of each pod
//!                      └─► views (pure) ─► text or JSON
//! ```
//!
//! - Every request is a call of `kubectl`, so logins and proxies work exactly as they do there.
//! - It reads no Secret and gives no order to a node. It creates only KVBackups, KVRestores of mode Plan, and the Job of an `undo` with its approval.
//! - Only `drain` changes machines and deletes pods, and only it looks at all namespaces.
//! - Only `top --keys` runs a program in pods, and only it asks for the names of keys.
//! - Results go to standard output; warnings and progress go to standard error.

mod arguments;
mod bundle;
mod commands;
mod completion;
mod drain;
mod jobs;
mod kubectl;
mod limits;
mod promote;
mod redact;
mod terminal;
mod undo;
mod views;

use clap::Parser;
use std::process::ExitCode;

/// The error is one sentence for the user.
type Result<T> = std::result::Result<T, String>;

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let words: Vec<String> = std::env::args_os().map(|word| word.to_string_lossy().into_owned()).collect();
    let result = match words.split_first() {
        Some((program, words)) if program.ends_with(completion::PROGRAM) => completion::run(words).await,
        _ => commands::run(arguments::Arguments::parse()).await,
    };
    let Err(error) = result else { return ExitCode::SUCCESS };
    terminal::note(&format!("error: {error}"));
    ExitCode::FAILURE
}
