//! `strata-load`: takes data that was computed elsewhere into clusters, and out of them.

use clap::{Parser, Subcommand};
use std::{io::Write as _, process::ExitCode};
use strata_client::output::log;
use strata_load::{
    apply,
    build::{self, tasks},
    export,
};

/// Bulk load and export for Strata.
///
/// Exit codes: 0 on success, 1 on failure, 2 for wrong arguments.
#[derive(Parser)]
#[command(version)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Writes an archive with all rows of some files into a bucket. A new KVCluster begins from it by a KVRestore.
    ///
    /// The archive exists as soon as the build ends well. After a failure, repeat the same command. Exit codes: 0 if the archive is complete, 1 if it is not.
    Build(build::Arguments),
    /// Merges the rows of some files into a table that serves clients. Each key changes at once, the whole load does not.
    Apply(apply::Arguments),
    /// Writes the keys of a table to Parquet or RDB files. For one moment of it, read from a scratch copy or a clone.
    Export(export::Arguments),
    /// Begins a build on many machines: fixes its files and options, and divides them into tasks. Then come sort, build --task, and finish.
    Plan(tasks::PlanArguments),
    /// Sorts the rows of one task of a plan, and stores them in the bucket.
    Sort(tasks::SortArguments),
    /// Ends a build on many machines: checks that every task is done, and makes the archive exist.
    Finish(tasks::FinishArguments),
}

#[expect(clippy::disallowed_methods, reason = "the one place that reads the environment, for the configuration")]
fn main() -> ExitCode {
    let variables = std::env::vars();
    let summary = match &Arguments::parse().command {
        Command::Build(arguments) => build::run(arguments, variables),
        Command::Apply(arguments) => apply::run(arguments).map(|()| String::new()),
        Command::Export(arguments) => export::run(arguments),
        Command::Plan(arguments) => tasks::plan(arguments, variables),
        Command::Sort(arguments) => tasks::sort(arguments, variables),
        Command::Finish(arguments) => tasks::finish(arguments, variables),
    };
    // Whoever closed the output reads the exit code.
    let _ = std::io::stdout().write_all(summary.as_deref().unwrap_or_default().as_bytes());
    summary.inspect_err(|error| log(error)).map_or(ExitCode::FAILURE, |_| ExitCode::SUCCESS)
}
