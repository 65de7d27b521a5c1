//! The end of a build: the document with which its archive exists, and its summary.

use super::{Build, Recipe, rows::Totals, shard::Uploaded};
use crate::{LoadError, archive::Archive, sample::Samples};
use serde_json::json;
use strata_archive::format::documents::{ClusterDocument, TableDocument};

/// The setting of the cluster's document that says which files it was built of.
const LOADED: &str = "loadedFrom";

/// The setting that says that the rows have raised the feature level, and no flag.
const RAISED: &str = "levelRaisedByRows";

/// Makes the archive exist, and returns the summary. `digest` is that of its files and options.
pub(super) fn publish(archive: &Archive, build: &Build, digest: &str, totals: &Totals, shards: &[Uploaded]) -> Result<String, LoadError> {
    if shards.iter().all(|shard| shard.keys == 0) {
        let (rows, expired) = (totals.rows, expired_example(shards));
        return Err(LoadError::Refused(format!(
            "the archive would have no keys, from {rows} rows: check the files and their expire times{expired}"
        )));
    }
    let mut document = ClusterDocument {
        cluster: build.cluster.clone(),
        incarnation: build.incarnation,
        number: 0,
        parent: None,
        shards: shards.iter().map(|shard| shard.document.clone()).collect(),
        lives: Vec::new(),
        tables: vec![TableDocument::default()],
        settings: [(LOADED.to_owned(), json!(digest))].into(),
        retention: None,
    };
    document.raise_level(totals.level);
    if totals.level > build.recipe.feature_level.unwrap_or_default() {
        document.settings.insert(RAISED.to_owned(), json!(true));
    }
    let summary = summary(archive, &build.recipe, totals, shards)?;
    let checkpoints = shards.iter().map(|shard| Ok((shard.document.shard, shard.checkpoint()?))).collect::<Result<_, LoadError>>()?;
    let plan = archive.store.runtime.block_on(archive.publish(&document, checkpoints))?;
    if plan.shards.len() != shards.len() {
        return Err(LoadError::Broken(format!("{} shards were written, and a restore would find {}", shards.len(), plan.shards.len())));
    }
    Ok(summary)
}

/// Whether a finished build had this digest and level: then there is nothing to do.
pub(super) fn compare(archive: &Archive, recipe: &Recipe, digest: &str, document: &ClusterDocument) -> Result<String, LoadError> {
    let path = archive.layout.path();
    let has_level = match recipe.fixed_level() {
        Some(level) => document.feature_level() == level,
        None => document.feature_level().is_first() || document.settings.contains_key(RAISED),
    };
    if document.settings.get(LOADED) == Some(&json!(digest)) && has_level {
        return Ok(format!(
            "{path} already holds an archive of the same files: nothing to do; `strata-node verify-bucket --deep` checks it\n"
        ));
    }
    Err(LoadError::Refused(format!(
        "{path} already holds an archive of other files or options: choose another path with --path, such as one with today's date"
    )))
}

fn expired_example(shards: &[Uploaded]) -> String {
    shards.iter().find_map(|shard| shard.samples.expired()).map_or(String::new(), |key| format!(", such as {key}"))
}

fn summary(archive: &Archive, recipe: &Recipe, totals: &Totals, shards: &[Uploaded]) -> Result<String, LoadError> {
    let sum = |of: fn(&Uploaded) -> u64| shards.iter().map(of).sum::<u64>();
    let (keys, expired, deleted) = (sum(|shard| shard.keys), sum(|shard| shard.others.expired), sum(|shard| shard.others.deleted));
    let Some(replaced) = totals.rows.checked_sub(keys + expired + deleted + sum(|shard| shard.others.libraries)) else {
        return Err(LoadError::Broken(format!("the shards hold more than the {} rows that were read: build again", totals.rows)));
    };
    let others = [
        (expired, format!("expired{}", expired_example(shards))),
        (deleted, "marked as deleted".to_owned()),
        (replaced, "replaced by later rows".to_owned()),
    ];
    let left_out = others.into_iter().chain(totals.left_out.iter().map(|(what, count)| (*count, what.clone())));
    let left_out: String = left_out.filter(|(count, _)| *count > 0).map(|(count, why)| format!("left out: {count} {why}\n")).collect();
    let samples = Samples::text(shards.iter().map(|shard| &shard.samples), recipe.input.show_keys.into());
    let (path, bytes) = (archive.layout.path(), sum(|shard| shard.bytes));
    Ok(format!("{path}: {keys} keys in {} shards, {bytes} bytes\n{left_out}{}{samples}", shards.len(), totals.doubts))
}
