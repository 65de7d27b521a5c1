//! What a standalone node does with a damaged data folder: it refuses it and states the loss, until `--accept-data-loss` has that loss's code.
//!
//! The code is a digest of the statement and of how far each shard is, so a flag that is left in place accepts no later loss. A salvaged folder no
//! longer continues its archive, and never writes to it again.
//!
//! If the damage is proven to lie in a part of the log that nothing needs, the node replaces the log without asking.

use super::Arguments;
use crate::{
    cli::run::Failure,
    config::{Config, STANDALONE},
    descriptor::Descriptor,
    shell::{
        disk::{
            Disk, FOUNDING_FILE, read_founding,
            salvage::{self, Salvage},
        },
        integrity::{progress::Progress, restart},
    },
};
use std::collections::BTreeMap;
use strata_archive::format::documents::Digest;
use strata_base::{FeatureLevel, IncarnationId, PeerId, ShardId, SlotRange, TableId};
use strata_engine::{
    EngineError,
    identity::{Identity, Membership},
};
use strata_founding::Founding;
use strata_node_api::{Member, MemberRole};

/// Maximum number of damaged files that a refusal names.
const NAMED_MAX: usize = 5;

/// Fails unless the folder is sound, or was salvaged just now.
pub(super) fn require_sound(arguments: &Arguments, config: &Config, disk: &mut Disk) -> Result<(), Failure> {
    let data = &config.data_dir;
    if arguments.accept_data_loss.is_some() {
        tracing::info!("reading all files for --accept-data-loss");
        disk.verify_tablets();
    }
    let needs_founding = || {
        let has_cold_keys = disk.survey.tablets.values().any(|tablet| tablet.has_cold_keys);
        has_cold_keys || (disk.survey.identity_damage.is_none() && descriptors(disk, &disk.identity, None).is_none())
    };
    let founding = read_founding(data, &disk.identity).and_then(|founding| match founding {
        None if needs_founding() => Err(EngineError::missing(&data.join(FOUNDING_FILE))),
        founding => Ok(founding),
    });
    let damage: Vec<EngineError> = disk.survey.damage().chain(founding.as_ref().err()).cloned().collect();
    if let Some(error) = damage.iter().find(|error| !matches!(error, EngineError::Damaged { .. })) {
        return Err(error.clone().into());
    }
    if !damage.is_empty() {
        salvage_if_accepted(arguments, config, disk, &founding, &damage)?;
        if let Some(damage) = disk.survey.damage().next() {
            return Err(format!("{damage}, right after the salvage: replace the disk").into());
        }
        if let Err(error) = Progress::reset(data) {
            tracing::warn!(%error, "cannot restart the scrub; its old findings stay until the next pass");
        }
    } else if arguments.accept_data_loss.is_some() {
        tracing::warn!("nothing is damaged: leave out --accept-data-loss, which makes each start read all files");
    }
    // No operator will end a quarantine, and its cause is gone.
    Ok(restart::clear(data)?)
}

fn salvage_if_accepted(
    arguments: &Arguments,
    config: &Config,
    disk: &mut Disk,
    founding: &Result<Option<Founding>, EngineError>,
    damage: &[EngineError],
) -> Result<(), Failure> {
    let (is_founding_lost, founding) = (founding.is_err(), founding.as_ref().ok().and_then(Option::as_ref));
    let is_scratch = founding.is_some_and(Founding::is_scratch);
    let is_archived = !is_scratch && (founding.is_some() || !disk.identity.archive.is_null());
    let restore = match config.archive.is_some() || is_archived || is_scratch {
        true => "restore from the bucket by starting with the same flags and an empty --data",
        false => "start from a backup of the folder (it has no bucket to restore from)",
    };
    let found = describe_damage(damage);
    let refusal = format!(
        "{found}. Nothing was changed. If this folder was copied while its node ran, stop that node and copy it again. If you have what is lost, \
         put it back, or {restore}"
    );
    tracing::info!("{found}; reading what is left");
    let unreadable = |error: EngineError| format!("{refusal}. What is left cannot be read: {error}");
    let salvage = Salvage::plan(disk).map_err(unreadable)?;

    // A restore that has not ended has served nobody, and its tablets may be incomplete.
    let is_restoring = is_archived && !disk.identity.is_published && founding.is_some_and(|founding| founding.first.parent.is_some());
    let identity =
        salvaged_identity(disk, founding, salvage.last_entries().len()).filter(|_| !is_restoring || disk.survey.identity_damage.is_some());
    let Some((shards, identity)) = identity.and_then(|identity| Some((descriptors(disk, &identity, founding)?, identity))) else {
        return Err(refusal.into());
    };
    let is_whole = |shard: ShardId| salvage.keeps_all_writes(shard) && (!is_archived || salvage.reaches_cut(shard));
    if damage.len() == 1 && disk.survey.log.damage.is_some() && shards.iter().all(|descriptor| is_whole(descriptor.shard)) {
        tracing::warn!(
            "{found}; no write is lost, since the tablets and the rest of the log have them all. Replacing the log: check the disk"
        );
        return salvage
            .replace_log(disk)
            .map_err(|error| format!("{found}. No write is lost, but the log cannot be copied: {error}").into());
    }
    let keys = describe_keys(&salvage, &shards, &salvage.count_keys(&disk.survey).map_err(unreadable)?);
    let loss = describe_loss(disk, &salvage, &shards, bucket_loss(is_archived, is_founding_lost));
    let state = format!("{damage:?} {loss} {:?} {}", salvage.last_entries(), salvage::count(&config.data_dir));
    let code = &Digest::of(state.replace(&config.data_dir.join("").display().to_string(), "").as_bytes()).to_string()[..8];
    // Without the founding, any path may be the old one.
    let (path, keeps_path) = match founding.filter(|_| is_archived) {
        Some(old) => (" and a new --path, or no bucket", config.archive.as_ref().is_some_and(|archive| archive.path == old.archive.path)),
        None if is_founding_lost => (" and no bucket", config.archive.is_some()),
        None => ("", false),
    };
    if arguments.accept_data_loss.as_deref() != Some(code) || keeps_path {
        let kept = config.data_dir.join(salvage::KEPT);
        let wrong = arguments.accept_data_loss.as_deref().filter(|given| !given.is_empty() && *given != code);
        let wrong =
            wrong.map(|given| format!(" The code {given} is wrong: it is mistyped, or stands for another loss.")).unwrap_or_default();
        return Err(format!(
            "{refusal}.{wrong} To go on with what is left, start with --accept-data-loss {code}{path}: that keeps the damaged files in {}, \
             and loses {loss}. {keys}",
            kept.display()
        )
        .into());
    }
    tracing::warn!("{found}; accepting the loss of {loss}. {keys}");
    let tie = match (is_scratch, is_founding_lost) {
        (true, _) => salvage::BucketTie::Kept,
        (false, true) => salvage::BucketTie::Lost,
        (false, false) => salvage::BucketTie::Left,
    };
    Ok(salvage.replace_store(disk, identity, shards, tie)?)
}

fn describe_damage(damage: &[EngineError]) -> String {
    let mut found: Vec<String> = damage.iter().take(NAMED_MAX).map(ToString::to_string).collect();
    found.extend((damage.len() > NAMED_MAX).then(|| format!("and {} more", damage.len() - NAMED_MAX)));
    found.join("; ")
}

/// How many keys stay, as a sentence. Only the salvage itself finds out how much of a damaged tablet can be read.
fn describe_keys(salvage: &Salvage, shards: &[Descriptor], counts: &BTreeMap<ShardId, u64>) -> String {
    let (sound, damaged): (Vec<ShardId>, Vec<ShardId>) =
        shards.iter().map(|descriptor| descriptor.shard).partition(|shard| salvage.has_sound_tablet(*shard));
    let keys: u64 = sound.iter().filter_map(|shard| counts.get(shard)).sum();
    match damaged.iter().map(|shard| counts.get(shard).copied()).sum::<Option<u64>>() {
        _ if damaged.is_empty() => format!("Keys left: {keys}"),
        Some(others) => format!("Keys left: about {}, less the unreadable ones of the {others} in damaged shards", keys + others),
        None => format!("Keys left: {keys} in sound shards, and those that can be read in damaged shards, which may be all"),
    }
}

fn bucket_loss(is_archived: bool, is_founding_lost: bool) -> Option<&'static str> {
    match (is_archived, is_founding_lost) {
        (true, _) => Some("the tie to its archive, which stays as it is"),
        (false, true) => {
            Some("the tie to its bucket, and the cold values and cold keys that only the bucket has (the count below includes those keys)")
        }
        (false, false) => None,
    }
}

fn describe_loss(disk: &Disk, salvage: &Salvage, shards: &[Descriptor], bucket_loss: Option<&str>) -> String {
    let tablets = shards.iter().filter(|descriptor| !salvage.has_sound_tablet(descriptor.shard)).count();
    let keeps_all_writes = shards.iter().all(|descriptor| salvage.keeps_all_writes(descriptor.shard));
    let may_lose_entries = disk.survey.log.damage.is_some() && !keeps_all_writes;
    let may_lose_users = !salvage.knows_users() && (tablets > 0 || may_lose_entries);
    let losses = [
        may_lose_entries.then(|| salvage.log_loss()),
        (tablets > 0).then(|| {
            format!("the writes that only the damaged files of {tablets} shard(s) held (their keys may be missing, be older, or be back after a deletion)")
        }),
        disk.survey.identity_damage.is_some().then(|| "the folder's settings (it gets the newest feature level)".to_owned()),
        may_lose_users.then(|| "perhaps its users and passwords, which have no sound copy (it may then let everybody in: check ACL LIST)".to_owned()),
        bucket_loss.map(str::to_owned),
        Some("the history of its change stream, if it has one".to_owned()),
    ];
    let losses = losses.into_iter().flatten().collect::<Vec<_>>().join("; ");
    if disk.survey.log.damage.is_some() && keeps_all_writes { format!("no write, only {losses}") } else { losses }
}

/// The identity of the folder without an archive. If its own is lost, the tablets name the store.
fn salvaged_identity(disk: &Disk, founding: Option<&Founding>, shards_found: usize) -> Option<Identity> {
    let mut identity = Identity {
        archive: serde_json::Value::Null,
        archive_epoch: strata_base::ArchiveEpoch(0),
        is_published: false,
        ..disk.identity.clone()
    };
    let scratch = founding.filter(|founding| founding.is_scratch());
    if disk.survey.identity_damage.is_some() {
        let (_, store) = *disk.survey.tablets.values().find_map(|tablet| tablet.state.as_ref()?.1.stores.first())?;
        let membership = Some(Membership { cluster: STANDALONE.to_owned(), incarnation: IncarnationId(store.0) });
        let catalog = serde_json::to_value(scratch.map(|founding| crate::host::first_catalog(&founding.first))).ok()?;
        identity = Identity { format: FeatureLevel::NEWEST.0, membership, catalog, ..Identity::new(store) };
    }
    let shards = u16::try_from(founding.map_or(shards_found, |founding| founding.first.shards.len())).ok()?;
    identity.shards = identity.shards.or(Some(shards).filter(|shards| *shards > 1 && scratch.is_none()));
    Some(identity)
}

/// The shards that the folder was founded with; none if it has others.
fn descriptors(disk: &Disk, identity: &Identity, founding: Option<&Founding>) -> Option<Vec<Descriptor>> {
    let members = [Member { peer: PeerId(1), store: identity.store, role: MemberRole::Voter }];
    let shards: Vec<Descriptor> = match founding {
        Some(founding) => {
            founding.first.shards.iter().map(|shard| Descriptor::create(shard.shard, shard.table, shard.slots, &members)).collect()
        }
        None => {
            let incarnation = identity.membership.as_ref().map_or(identity.store.0, |membership| membership.incarnation.0);
            let (count, table) = (identity.shards.unwrap_or(1), TableId::DEFAULT);
            let create = |(ordinal, slots)| Descriptor::create(ShardId::derive(incarnation, table.0, ordinal), table, slots, &members);
            (0..).zip(SlotRange::of_table(count, count == 1)).map(create).collect()
        }
    };
    let fit = disk.survey.tablets.iter().all(|(shard, tablet)| {
        shards
            .iter()
            .any(|founded| founded.shard == *shard && tablet.state.as_ref().is_none_or(|(_, stored)| stored.slots == founded.slots))
    });
    fit.then_some(shards)
}
