//! `strata-follow`: moves a live Redis or Valkey into Strata.

use clap::Parser;
use std::process::ExitCode;
use strata_client::output;
use strata_follow::{compare, copy, cut_over, mirror, report, sync};

/// Moves a live Redis or Valkey into Strata: report, sync, compare, cut-over.
///
/// Exit codes: 0 on success, 1 on failure or differences, 2 for wrong arguments.
#[derive(Parser)]
#[command(version)]
enum Command {
    /// Says what the source uses that Strata lacks, how much data it has, and what that would cost. Changes nothing.
    Report(report::Arguments),
    /// Copies the source into an empty target as a replica does, and follows its writes until the cut-over. Resumes a run that was killed.
    Sync(sync::Arguments),
    /// Compares every key of both sides. Changes nothing, and may run while `sync` does.
    Compare(compare::Arguments),
    /// Makes the source refuse writes, waits until the target has all of them, and ends `sync`.
    CutOver(cut_over::Arguments),
    /// Copies a source that takes no writes into an empty target without replication: from Kvrocks, from an older Strata, or from Strata back to Redis.
    /// With --merge, it brings a prefix or a table back from a scratch copy, into a table that serves clients.
    Copy(copy::Arguments),
    /// Keeps a standby table in step with its primary in another Strata cluster. The operator runs it for `spec.mirror`.
    Mirror(mirror::Arguments),
}

fn main() -> ExitCode {
    let done = match Command::parse() {
        Command::Report(arguments) => report::run(&arguments),
        Command::Sync(arguments) => sync::run(&arguments),
        Command::Compare(arguments) => compare::run(&arguments),
        Command::CutOver(arguments) => cut_over::run(&arguments),
        Command::Copy(arguments) => copy::run(&arguments),
        Command::Mirror(arguments) => mirror::run(&arguments),
    };
    done.inspect_err(|error| output::log(error)).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}
