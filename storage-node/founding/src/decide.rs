//! What a standalone node makes of its flags, its folder and the bucket. Every refusal is one sentence with a remedy.
//!
//! | the folder | no flags | `--path` | `--from` |
//! | --- | --- | --- | --- |
//! | empty | plain | restore, or begin empty | copy |
//! | plain | plain | add the archive, if the path is free | refuse |
//! | archived | refuse | go on, with the same path | refuse |
//! | scratch | refuse | refuse | go on, with the same flags |

use crate::{Beginning, Founding, Moment, PlannedRestore, Role, STANDALONE};
use std::collections::{BTreeMap, BTreeSet};
use strata_archive::{Place, format::documents::Owner, read::lineage::LineageError, restore::PlanError};
use strata_base::{StoreId, rfc3339};
use strata_node_api::ArchivePlace;
use strata_planner::bootstrap::{self, Bootstrap, BootstrapPolicy, BootstrapRefusal, BootstrapView, BucketFact, StoreFact};

/// What the flags ask for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Wish {
    /// What the folder shall be.
    pub role: Role,
    /// The archive.
    pub archive: ArchivePlace,
    /// Whether a new copy may stop short of its moment, at a gap or at the end of the archive.
    pub restores_to_latest: bool,
}

/// What the data folder holds.
#[derive(Clone, Debug, Default)]
pub struct Folder {
    /// Its path, for messages.
    pub name: String,
    /// Its `founding.json`.
    pub founding: Option<Founding>,
    /// Whether its store has joined, so that it may hold data.
    pub has_joined: bool,
    /// Whether its store was ordered to archive.
    pub has_claim: bool,
    /// Whether its first document was seen in the bucket. A restored folder serves nobody before.
    pub is_published: bool,
}

/// What the bucket holds below the path.
#[derive(Clone, Debug)]
pub struct Finding {
    /// Whose path it is; none where nobody ever was.
    pub owner: Option<Owner>,
    /// What a restore for the wish takes, or why there is none.
    pub plan: Result<PlannedRestore, PlanError>,
}

/// What to do.
#[derive(Clone, Debug, PartialEq)]
pub enum Decision {
    /// Run without a bucket.
    Plain,
    /// Read the bucket, and ask again.
    Read,
    /// Store a new founding, and follow it.
    Found(Beginning),
    /// Follow this founding. It differs from the folder's if the archive has moved.
    Resume(Box<Founding>),
}

/// Decides, at `now_ms` since the Unix epoch.
pub fn decide(wish: Option<&Wish>, folder: &Folder, finding: Option<&Finding>, now_ms: u64) -> Result<Decision, String> {
    let name = &folder.name;
    if let Some(founding) = &folder.founding {
        return resume(wish, folder, founding, finding);
    }
    if folder.has_claim {
        return Err(format!(
            "the data folder {name} is archived, but its founding.json is gone: put it back, or restore into an empty folder"
        ));
    }
    let Some(wish) = wish else { return Ok(Decision::Plain) };
    if folder.has_joined && wish.role != Role::Archived {
        return Err(format!(
            "the data folder {name} holds other data, and a scratch copy needs an empty one: choose another folder with --data"
        ));
    }
    let Some(finding) = finding else { return Ok(Decision::Read) };
    Ok(Decision::Found(match begin(wish, folder, finding)? {
        Some(plan) => {
            let here = Place { store: wish.archive.store.clone(), bucket: wish.archive.bucket.clone() };
            Beginning::Restored { parent: plan.parent.clone().named_in(&here), plan: Box::new(plan.clone()) }
        }
        None if folder.has_joined => Beginning::Running { now_ms },
        None => Beginning::Empty,
    }))
}

fn resume(wish: Option<&Wish>, folder: &Folder, founding: &Founding, finding: Option<&Finding>) -> Result<Decision, String> {
    let is_restoring = founding.first.parent.is_some() && !folder.is_published;
    let fits = |wish: &&Wish| match () {
        () if wish.role != founding.role => false,
        // The plan was made of what lies there, and cold values stay there.
        () if founding.is_scratch() || is_restoring => wish.archive == founding.archive,
        // A bucket may be copied to another store. The node checks that it is this archive before it writes.
        () if folder.is_published => wish.archive.path == founding.archive.path,
        // Nothing is archived yet, and the claim takes only a free path.
        () => true,
    };
    let Some(wish) = wish.filter(fits) else {
        let kind = if founding.is_scratch() { "a scratch copy" } else { "archived" };
        let (name, flags) = (&folder.name, founding.flags());
        return Err(format!(
            "the data folder {name} is {kind}: start it with {flags} and credentials, or choose another folder with --data"
        ));
    };
    if is_restoring && !founding.is_scratch() {
        let Some(finding) = finding else { return Ok(Decision::Read) };
        is_current(founding, finding, &folder.name)?;
    }
    // A folder serves while its own bucket is down. Another bucket may be a typo, and must answer first.
    if folder.is_published && wish.archive != founding.archive {
        let Some(finding) = finding else { return Ok(Decision::Read) };
        if finding.owner.as_ref().is_none_or(|owner| owner.incarnation != founding.first.incarnation) {
            let (ArchivePlace { store, bucket, .. }, name, flags) = (&wish.archive, &folder.name, founding.flags());
            return Err(format!(
                "bucket {bucket} at {store} does not hold the current archive of the data folder {name}: copy the archive there, or start with {flags}"
            ));
        }
    }
    Ok(Decision::Resume(Box::new(Founding { archive: wish.archive.clone(), ..founding.clone() })))
}

/// Fails if the archive has gone on since a folder planned its restore. To publish that restore would abandon the later writes.
pub fn is_current(founding: &Founding, finding: &Finding, folder_name: &str) -> Result<(), String> {
    let (first, path) = (&founding.first, &founding.archive.path);
    require_standalone(path, finding)?;
    let plan = finding.plan.as_ref().map_err(|error| cannot_restore(path, error))?;
    let planned: BTreeMap<_, _> = first.shards.iter().filter_map(|shard| shard.origin).map(|origin| (origin.shard, origin.cut)).collect();
    if plan.parent.incarnation == first.incarnation || planned == plan.shards.iter().map(|shard| (shard.shard, shard.cut)).collect() {
        return Ok(());
    }
    Err(format!(
        "another node has written to {path} since the restore into {folder_name} began: stop that node, remove the folder, and start again; or use \
         --from for a copy"
    ))
}

/// The restore to begin with; none where the path is free.
fn begin<'a>(wish: &Wish, folder: &Folder, finding: &'a Finding) -> Result<Option<&'a PlannedRestore>, String> {
    let ArchivePlace { store, bucket, path } = &wish.archive;
    let policy = match wish.role {
        Role::Scratch(_) => BootstrapPolicy::RestoreOnly,
        Role::Archived if folder.has_joined => BootstrapPolicy::InitOnly,
        Role::Archived => BootstrapPolicy::RestoreIfExists,
    };
    if wish.role == Role::Archived {
        require_standalone(path, finding)?;
    }
    let fact = match (&finding.plan, &finding.owner) {
        (Ok(plan), _) => BucketFact::Lineage { leaves: vec![plan.parent.incarnation], latest: Some(plan.last_write) },
        (Err(PlanError::Lineage(LineageError::NoCluster { .. })), None) => BucketFact::Nothing,
        (Err(error), _) => BucketFact::Unusable { class: error.class().to_owned(), message: cannot_restore(path, error) },
    };
    // The data of a plain folder is in no archive, so for the bucket its store is a new one.
    let pods = [(STANDALONE.to_owned(), Some(StoreFact::Empty { store: StoreId(0) }))].into();
    match (bootstrap::decide(&BootstrapView { pods, named_lost: BTreeSet::new(), cluster: None, bucket: fact, policy }), &finding.plan) {
        (Bootstrap::Initialise, _) => Ok(None),
        (Bootstrap::Restore { .. }, Ok(plan)) => check(wish, plan).map(|()| Some(plan)),
        (Bootstrap::Refuse(BootstrapRefusal::NothingToRestore), _) => {
            Err(format!("bucket {bucket} at {store} has no archive below {path}: correct --endpoint, --bucket or --from"))
        }
        (Bootstrap::Refuse(BootstrapRefusal::BucketInUse { .. }), _) => Err(format!(
            "{path} holds an archive, and the data folder {} holds other data: choose a free --path to archive the folder, or an empty --data to \
             restore the archive",
            folder.name
        )),
        (Bootstrap::Refuse(refusal), _) => Err(refusal.to_string()),
        (other, _) => Err(format!("cannot begin from {path}: {other}")),
    }
}

/// Refuses the path of a KVCluster or of a bulk load, even if nobody writes there any more.
fn require_standalone(path: &str, finding: &Finding) -> Result<(), String> {
    let whose = match finding.owner.as_ref().map(|owner| owner.kv_cluster_uid.as_str()) {
        None | Some(STANDALONE) => return Ok(()),
        Some(Owner::BUILDER) => "holds a bulk load".to_owned(),
        Some(uid) => format!("belongs to the KVCluster with UID {uid}"),
    };
    Err(format!("{path} {whose}, and a standalone node does not write there: use --from {path} for a copy, or choose another --path"))
}

fn cannot_restore(path: &str, error: &PlanError) -> String {
    let remedy = match error {
        PlanError::Lineage(LineageError::NoCluster { .. }) => {
            return format!(
                "{path} has a file OWNER but no finished archive: wait for its writer (a build in tasks ends with strata-load finish), choose another path, or run remove-archive"
            );
        }
        PlanError::Unfinished { .. } => "",
        _ if matches!(error.class(), "Damaged" | "Missing") => {
            "; put the object back, or copy an earlier state with --from and --at; verify-bucket lists all damage"
        }
        _ => "",
    };
    format!("cannot restore {path}: {error}{remedy}")
}

/// Refuses a plan that this build cannot follow, or that misses the wanted moment.
fn check(wish: &Wish, plan: &PlannedRestore) -> Result<(), String> {
    let path = &wish.archive.path;
    plan.feature_level.check().map_err(|error| format!("cannot restore {path}: {error}"))?;
    plan.tables.iter().try_for_each(|table| plan.slots_of(table.table).map(drop))?;
    let Role::Scratch(moment) = &wish.role else { return Ok(()) };
    let accept = "add --restore-to-latest to copy as much as there is";
    if let Moment::Time(wanted_ms) = *moment {
        let (wanted, end) = (rfc3339(wanted_ms), rfc3339(plan.end.millis()));
        if plan.end.millis() < wanted_ms && !wish.restores_to_latest {
            return Err(format!("the archive {path} ends at {end}, before {wanted}: choose an earlier time, or {accept}"));
        }
        // The state before the first write is a true one, but whoever asks for it has mistyped a date.
        if plan.last_write.millis() == 0 {
            return Err(format!("the archive {path} has no write before {wanted}: choose a later time, or leave --at out"));
        }
    }
    match plan.shards.iter().find(|shard| shard.gap.is_some()).filter(|_| *moment != Moment::Latest && !wish.restores_to_latest) {
        Some(torn) => {
            let (shard, after) = (torn.shard, rfc3339(torn.cut.hlc.millis()));
            Err(format!(
                "the log of shard {shard} in {path} has a gap after {after}, so{moment} may lack writes: put back the lost log objects, \
                 choose another moment, or {accept}"
            ))
        }
        None => Ok(()),
    }
}

#[cfg(test)]
pub(crate) mod tests;
