//! `strata-node verify-bucket`: reads a bucket alone and says what is restorable to which moment, and which objects are damaged, missing or
//! unreferenced.
//!
//! Exit codes: 0 sound, 1 not sound, 2 the bucket cannot be read.

use super::bucket_arguments::{BucketArguments, NoBucket};
use crate::{
    bridge::segment_rows,
    config,
    shell::{
        runtime::clock::SystemClock,
        s3::{inspect::BucketReader, object_stores::ObjectStores},
    },
};
use clap::Args;
use serde_json::{Value, json};
use std::{fmt::Write as _, io::Write, process::ExitCode};
use strata_archive::{
    Place,
    format::layout::Layout,
    store::ObjectError,
    verify::{BackupRestorable, Depth, Report, Restorable, Verifier},
};
use strata_base::rfc3339;

/// Looks at the verification, 50 ms each, between two lines about its progress.
const LOOKS_PER_LINE: u64 = 40;

/// Objects of one kind that are named in the text; JSON names all.
const NAMED_MAX: usize = 50;

/// What `--quick` leaves out.
const NOT_CHECKED: &str = "the entries in log objects, cold values, older checkpoints and log, and unreferenced objects";

/// What only `--deep` reads.
const NOT_READ: &str = "the contents of checkpoint files and segments; --deep reads them";

/// Which bucket to read, and how.
#[derive(Args)]
pub struct Arguments {
    #[command(flatten)]
    bucket: BucketArguments,
    /// Read all checkpoint files and segments and verify their checksums, not only their sizes. Without --quick, log objects are always verified.
    #[arg(long)]
    deep: bool,
    /// Check only that the latest state and each backup can be planned, and that their files are there. Takes about as long at any age of the archive.
    #[arg(long)]
    quick: bool,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    /// How long to retry temporary failures, in seconds.
    #[arg(long, default_value_t = 30)]
    patience_seconds: u64,
}

/// Why nothing can be said about the bucket.
#[derive(Debug, thiserror::Error)]
enum CannotRead {
    #[error(transparent)]
    Settings(#[from] NoBucket),
    #[error("cannot start: {0}")]
    Start(#[from] std::io::Error),
    #[error("cannot read the bucket: {0}; check --endpoint, --bucket and the credentials")]
    Store(#[from] ObjectError),
}

/// Verifies, prints, and says by the exit code how it went.
pub fn run(arguments: &Arguments, variables: impl Iterator<Item = (String, String)>) -> ExitCode {
    let mut out = std::io::stdout().lock();
    let settings = arguments.bucket.settings(variables).map_err(CannotRead::from);
    match settings.and_then(|settings| Ok((verify(arguments, &settings)?, settings))) {
        Ok((report, settings)) => {
            let text = if arguments.json {
                format!("{:#}\n", as_json(&report, &settings, arguments.quick))
            } else {
                as_text(&report, &settings, arguments.quick)
            };
            if report.incarnations.is_empty() && report.damaged.is_empty() {
                tell(&format!("there is no archive below {}: check --endpoint, --bucket and --path", settings.path));
            } else if !arguments.deep {
                tell(&format!("not read: {NOT_READ}"));
            }
            let written = out.write_all(text.as_bytes()).and_then(|()| out.flush());
            if report.is_sound() && written.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
        }
        Err(why) => {
            if let (true, CannotRead::Store(error)) = (arguments.json, &why) {
                let error = json!({ "class": error.class.name(), "message": error.message });
                // Whoever closed the output reads the exit code.
                let _ = writeln!(out, "{:#}", json!({ "isSound": false, "error": error }));
            }
            tell(&why.to_string());
            ExitCode::from(2)
        }
    }
}

fn verify(arguments: &Arguments, settings: &config::Archive) -> Result<Report, CannotRead> {
    let layout = Layout::new(settings.path.as_str()).map_err(|error| NoBucket::Settings(error.to_string()))?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let stores = ObjectStores::new(settings, runtime.handle().clone());
    let place = stores.place();
    let patience_millis = arguments.patience_seconds.saturating_mul(1_000);
    let reader = BucketReader { stores, clock: SystemClock::start(), patience_millis };
    let depth = if arguments.deep { Depth::Bytes } else { Depth::Sizes };
    let (mut looks, mut known) = (0_u64, String::new());
    let watch = |verifier: &Verifier| {
        looks += 1;
        let problem = verifier.problem().map(|error| format!("retrying: {error}")).unwrap_or_default();
        if !problem.is_empty() && problem != known {
            tell(&problem);
        }
        known = problem;
        if looks.is_multiple_of(LOOKS_PER_LINE) {
            tell(&format!("{} requests answered so far", verifier.progress()));
        }
    };
    let verifier =
        if arguments.quick { Verifier::quick(place, layout, depth) } else { Verifier::new(place, layout, depth, segment_rows::DECODER) };
    Ok(runtime.block_on(reader.run_verifier(verifier, watch))?)
}

/// A line for people, beside the answer.
fn tell(line: &str) {
    // Progress that nobody reads is no failure.
    let _ = writeln!(std::io::stderr(), "verify-bucket: {line}");
}

fn as_text(report: &Report, settings: &config::Archive, is_quick: bool) -> String {
    let config::Archive { path, bucket, endpoint, .. } = settings;
    let extent = if is_quick { "quick check".to_owned() } else { format!("{} objects, {} bytes", report.objects, report.bytes) };
    let mut text = format!("{path} in bucket {bucket} at {endpoint}: {extent}\n");
    for one in &report.incarnations {
        describe(one, &mut text);
    }
    for BackupRestorable { name, incarnation, time_ms, bytes, lost_segment } in &report.backups {
        let state = match (bytes, lost_segment) {
            (Err(why), _) => format!("cannot be restored in full: {why}"),
            (Ok(bytes), Some(key)) => format!("{bytes} bytes, but {}", lacks_cold_values(key)),
            (Ok(bytes), None) => format!("{bytes} bytes"),
        };
        let _ = writeln!(text, "backup {name}: {}, incarnation {incarnation}, {state}", rfc3339(*time_ms));
    }
    let _ = match &report.choice {
        Ok(incarnation) => writeln!(text, "incarnation restored by default: {incarnation}"),
        Err(why) => writeln!(text, "no incarnation can be restored by default: {why}"),
    };
    let damaged: Vec<String> = report.damaged.iter().map(|(key, what)| format!("{key}: {what}")).collect();
    list("damaged", damaged.iter(), &mut text);
    list("missing", report.missing.iter(), &mut text);
    let misdated: Vec<String> = report.misdated.iter().map(|(key, what)| format!("{key}: {what}")).collect();
    list("misdated", misdated.iter(), &mut text);
    list("unreferenced", report.unreferenced.iter(), &mut text);
    if is_quick {
        let _ = writeln!(text, "not checked: {NOT_CHECKED}");
    }
    let verdict = if report.is_sound() { "sound" } else { "not sound" };
    let _ = writeln!(
        text,
        "verdict: {verdict} damaged={} missing={} unreferenced={}",
        report.damaged.len(),
        report.missing.len(),
        report.unreferenced.len()
    );
    text
}

fn lacks_cold_values(segment: &str) -> String {
    format!("it lacks cold values: {segment} is damaged or missing")
}

fn describe(one: &Restorable, text: &mut String) {
    let written = |ms| if ms == 0 { "never written".to_owned() } else { format!("state as of {}", rfc3339(ms)) };
    // Writing into a text does not fail.
    let _ = match &one.shards {
        Ok(shards) => {
            let last = shards.iter().map(|shard| shard.last_write_ms).max().unwrap_or(0);
            writeln!(text, "incarnation {}: {} shards, {}", one.incarnation, shards.len(), written(last))
        }
        Err(why) => writeln!(text, "incarnation {}: cannot be restored: {why}", one.incarnation),
    };
    for shard in one.shards.iter().flatten() {
        let _ = write!(text, "  shard {}: index {}, {}", shard.shard, shard.index, written(shard.last_write_ms));
        let _ = match shard.gap {
            Some((before, behind)) => {
                writeln!(text, "; the log entries {} to {} are missing, and all later ones are lost", before + 1, behind - 1)
            }
            None => writeln!(text),
        };
    }
}

fn list<'a>(what: &str, keys: impl ExactSizeIterator<Item = &'a String>, text: &mut String) {
    let count = keys.len();
    for key in keys.take(NAMED_MAX) {
        let _ = writeln!(text, "{what}: {key}");
    }
    if count > NAMED_MAX {
        let _ = writeln!(text, "{what}: and {} more; --json names all", count - NAMED_MAX);
    }
}

fn as_json(report: &Report, settings: &config::Archive, is_quick: bool) -> Value {
    let incarnation = |one: &Restorable| {
        let mut value = json!({ "incarnation": one.incarnation });
        match &one.shards {
            Err(why) => value["error"] = json!(why),
            Ok(shards) => {
                let shard = |shard: &strata_archive::verify::ShardRestorable| json!({ "shard": shard.shard, "index": shard.index, "lastWriteMillis": shard.last_write_ms, "gap": shard.gap });
                value["lastWriteMillis"] = json!(shards.iter().map(|shard| shard.last_write_ms).max());
                value["shards"] = shards.iter().map(shard).collect();
            }
        }
        value
    };
    let backup = |one: &BackupRestorable| {
        let (bytes, error) =
            (one.bytes.as_ref().ok(), one.bytes.clone().err().or_else(|| one.lost_segment.as_deref().map(lacks_cold_values)));
        json!({ "name": one.name, "incarnation": one.incarnation, "timeMillis": one.time_ms, "bytes": bytes, "error": error })
    };
    let choice = match &report.choice {
        Ok(incarnation) => json!({ "incarnation": incarnation }),
        Err(why) => json!({ "error": why }),
    };
    let damaged: Vec<Value> = report.damaged.iter().map(|(key, what)| json!({ "key": key, "what": what })).collect();
    let place = Place { store: settings.endpoint.clone(), bucket: settings.bucket.clone() };
    json!({
        "isSound": report.is_sound(),
        "place": place,
        "path": settings.path,
        "notChecked": is_quick.then_some(NOT_CHECKED),
        "objects": (!is_quick).then_some(report.objects),
        "bytes": (!is_quick).then_some(report.bytes),
        "incarnations": report.incarnations.iter().map(incarnation).collect::<Vec<_>>(),
        "backups": report.backups.iter().map(backup).collect::<Vec<_>>(),
        "choice": choice,
        "damaged": damaged,
        "missing": report.missing,
        "misdated": report.misdated.iter().map(|(key, what)| json!({ "key": key, "what": what })).collect::<Vec<_>>(),
        "unreferenced": report.unreferenced,
    })
}

#[cfg(test)]
mod tests;
