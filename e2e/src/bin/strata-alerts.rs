//! `strata-alerts`: what `make alerts` runs. See `strata_e2e::siege::kubernetes::alerts`.

use clap::Parser;
use std::{process::ExitCode, time::Duration};
use strata_e2e::{
    failure::Failure,
    harness::kubernetes::lab::{Lab, Lifetime},
    siege::{kubernetes::alerts, namespace},
};

/// Each fault on a real Kubernetes must fire its alert in a real Prometheus, and a quiet cluster none.
#[derive(Debug, Parser)]
struct Arguments {
    /// Only these trials, separated by commas.
    #[arg(long, value_delimiter = ',', value_parser = alerts::names())]
    only: Vec<String>,
    /// Length of the trial `quiet`, in minutes.
    #[arg(long, default_value_t = 30, value_parser = clap::value_parser!(u64).range(1..=1_440))]
    minutes: u64,
    /// Play: within the network of this lab, where this program starts itself.
    #[arg(long, hide = true)]
    lab: Option<String>,
}

#[tokio::main]
async fn main() -> Result<ExitCode, Failure> {
    let Arguments { only, minutes, lab } = Arguments::parse();
    let is_well = if let Some(lab) = lab {
        alerts::run(&lab, &only, Duration::from_secs(minutes * 60)).await?
    } else {
        let (lab, _) = Lab::up(&format!("alerts-{}", std::process::id()), Lifetime::OfThisProcess).await?;
        let inside: Vec<String> = std::env::args().skip(1).chain([format!("--lab={}", lab.name())]).collect();
        namespace::accompany(lab.entrance(&inside)?.into(), "enter the lab").await?.success()
    };
    Ok(if is_well { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
