//! The bucket: what it brings back, whom it lets in, and whose it is.

use crate::{rollout::ROLLOUT_DEADLINE, world::World};
use k8s_openapi::{api::apps::v1::StatefulSet, jiff::Timestamp};
use redis::{Cmd, Value};
use std::{sync::Arc, time::Duration};
use strata_crds::{AddingArchive, ClusterPhase, Condition, ErrorClass, JobPhase, KVBackup, KVClusterStatus, KVRestore};
use strata_e2e::{
    demo::{comparison, load::Model, loss, writer},
    failure::Failure,
    harness::{
        kubernetes::{
            cluster::Cluster,
            lab::SECRET_KEY,
            manifest::{archived, manifest},
        },
        wait,
    },
    say::say,
    workload::{
        client::{Door, RedisClient},
        patient::PatientClients,
    },
};

/// How long a restore may take until every shard serves.
const RESTORE_DEADLINE: Duration = Duration::from_secs(120);

/// How long the archive may take to hold a moment.
const ARCHIVE_DEADLINE: Duration = Duration::from_secs(30);

/// How long trouble with the bucket may take to be named.
const TROUBLE_DEADLINE: Duration = Duration::from_secs(60);

/// How long a claim may take to see that the owner lives: two of its beats, and some.
const REFUSAL_DEADLINE: Duration = Duration::from_secs(150);

/// How long a backup may take.
const BACKUP_DEADLINE: Duration = Duration::from_secs(120);

/// Acknowledged writes before anything happens.
const WRITES: usize = 1_000;

/// Keys that are written before a FLUSHALL.
const KEYS: u64 = 300;

pub async fn everything_is_lost_but_the_bucket(world: &mut World) -> Result<(), Failure> {
    world.object_store().await?;
    let cluster = world.declare("mortal", &archived("")).await?;
    let (writer, _) = writer::start(&cluster).await?;
    wait::until(ARCHIVE_DEADLINE, "enough is written", async || match writer.count() {
        count if count < WRITES => Err(format!("{count} writes were acknowledged")),
        _ => Ok(()),
    })
    .await?;
    until_archived(&cluster, Timestamp::now()).await?;
    let (known, _) = loss::recovery(&cluster).await?;
    destroy(world, &cluster).await?;
    let (acks, _) = writer.finish().await?;

    world.kube.apply(&manifest("mortal", &archived(""))).await?;
    cluster.until(RESTORE_DEADLINE, "is restored", strata_e2e::harness::kubernetes::cluster::is_ready).await?;
    let (_, words) = comparison::run(&cluster, &Model::new(), &acks, &known).await?;
    say(words);
    world.remove(&cluster).await
}

/// Kills all nodes at once, and leaves nothing of the cluster but its archive.
async fn destroy(world: &World, cluster: &Cluster) -> Result<(), Failure> {
    let pods = cluster.pod_names().await?;
    world.lab.kill(&pods.iter().map(String::as_str).collect::<Vec<_>>()).await?;
    for pod in &pods {
        world.lab.empty_disk(&cluster.volume_of(pod).await?).await?;
    }
    world.remove(cluster).await
}

pub async fn an_archive_is_added_under_load_and_restored(world: &mut World) -> Result<(), Failure> {
    world.object_store().await?;
    let cluster = world.declare("late", "").await?;
    let (writer, _) = writer::start(&cluster).await?;
    let patient = PatientClients::start(&Arc::new(cluster.endpoints().await?));

    world.kube.apply(&manifest("late", &archived("").replace("name: s3", "name: mistyped"))).await?;
    let is_pending = |status: &KVClusterStatus| match status.adding_archive {
        Some(AddingArchive::Pending) => Ok(()),
        other => Err(format!("addingArchive is {other:?}")),
    };
    cluster.until(TROUBLE_DEADLINE, "waits for its object store", is_pending).await?;
    world.kube.apply(&manifest("late", "")).await?;

    world.kube.apply(&manifest("late", &archived(""))).await?;
    let is_complete = |status: &KVClusterStatus| match (status.adding_archive, &status.recovery) {
        (None, Some(_)) => Ok(()),
        (phase, _) => Err(format!("addingArchive is {phase:?}, waiting for {:?}, problems {:?}", status.waiting, status.problems)),
    };
    cluster.until(ROLLOUT_DEADLINE, "can be restored", is_complete).await?;
    let refusal = world.kube.refusal(&manifest("late", "")).await?;
    Failure::unless(refusal.contains("once archiving has begun"), || format!("its removal is refused with: {refusal}"))?;
    let done = patient.finish().await?;
    Failure::unless(done.failed.is_empty(), || format!("{} requests failed: {:?}", done.failed.len(), done.failed))?;

    let (acks, _) = writer.finish().await?;
    until_archived(&cluster, Timestamp::now()).await?;
    let (known, _) = loss::recovery(&cluster).await?;
    destroy(world, &cluster).await?;
    world.kube.apply(&manifest("late", &archived(""))).await?;
    cluster.until(RESTORE_DEADLINE, "is restored", strata_e2e::harness::kubernetes::cluster::is_ready).await?;
    let (found, words) = comparison::run(&cluster, &Model::new(), &acks, &known).await?;
    say(format!("archive added: {} requests served, {} attempts repeated, none failed; {words}", done.served, done.repeated));
    Failure::unless(found.keys == acks.len(), || words)?;
    world.remove(&cluster).await
}

pub async fn a_new_archive_begins_under_load_and_is_restored(world: &mut World) -> Result<(), Failure> {
    world.object_store().await?;
    let cluster = world.declare("anew", &archived("")).await?;
    let (writer, _) = writer::start(&cluster).await?;
    until_archived(&cluster, Timestamp::now()).await?;

    let has_location = |status: &KVClusterStatus| match &status.archive {
        Some(archive) if archive.location.is_some() => Ok(()),
        other => Err(format!("status.archive is {other:?}")),
    };
    let id = cluster.until(ARCHIVE_DEADLINE, "shows where its archive is", has_location).await?.archive.unwrap_or_default().id;
    let abandoning = |named: &str| manifest("anew", &archived(&format!("    path: anew/{id}\n    abandon: \"{named}\"\n")));
    check_mistyped_id(world, &cluster, &abandoning("mistyped"), &id).await?;

    let (moved, declared) = (abandoning(&id), Timestamp::now());
    world.kube.apply(&moved).await?;
    let is_complete = |status: &KVClusterStatus| match (status.adding_archive, status.recovery.as_ref().and_then(|of| of.earliest.as_ref()))
    {
        (None, Some(earliest)) if earliest.0 > declared => Ok(()),
        (phase, _) => Err(format!("addingArchive is {phase:?}, waiting for {:?}, problems {:?}", status.waiting, status.problems)),
    };
    cluster.until(ROLLOUT_DEADLINE, "has its new archive", is_complete).await?;

    let (acks, _) = writer.finish().await?;
    until_archived(&cluster, Timestamp::now()).await?;
    let (known, _) = loss::recovery(&cluster).await?;
    destroy(world, &cluster).await?;
    world.kube.apply(&moved).await?;
    cluster.until(RESTORE_DEADLINE, "is restored", strata_e2e::harness::kubernetes::cluster::is_ready).await?;
    let (found, words) = comparison::run(&cluster, &Model::new(), &acks, &known).await?;
    Failure::unless(found.keys == acks.len(), || words)?;
    world.remove(&cluster).await
}

/// Applies a new path with a wrong id. The status must name the right one, and nodes must keep their archive.
async fn check_mistyped_id(world: &World, cluster: &Cluster, mistyped: &str, id: &str) -> Result<(), Failure> {
    let before = set_generations(world).await?;
    world.kube.apply(mistyped).await?;
    let is_named = |status: &KVClusterStatus| {
        let found = status.problems.iter().any(|problem| problem.class == ErrorClass::ReferenceMissing && problem.message.contains(id));
        if found { Ok(()) } else { Err(format!("its problems are {:?}", status.problems)) }
    };
    cluster.until(TROUBLE_DEADLINE, "names the right id", is_named).await?;

    let mut client = RedisClient::new(Door::Plain, Arc::new(cluster.endpoints().await?), 0);
    wait::until(ARCHIVE_DEADLINE, "a write is archived", async || {
        client.ask(redis::cmd("SET").arg("probe").arg("x")).await?;
        // The restored cluster must hold only the writer's keys.
        client.ask(redis::cmd("DEL").arg("probe")).await?;
        let reply = client.ask(redis::cmd("WAITARCHIVED").arg(5_000)).await?;
        if reply == Value::Int(1) { Ok(()) } else { Err(format!("WAITARCHIVED returns {reply:?}")) }
    })
    .await?;
    let after = set_generations(world).await?;
    Failure::unless(!before.is_empty() && after == before, || format!("the StatefulSets went from generations {before:?} to {after:?}"))
}

/// A generation also shows a template that was changed and put back.
async fn set_generations(world: &World) -> Result<Vec<Option<i64>>, Failure> {
    let sets: Vec<StatefulSet> = world.kube.list("strata.dev/cluster=anew").await?;
    Ok(sets.iter().map(|set| set.metadata.generation).collect())
}

pub async fn a_second_cluster_goes_back_before_a_flushall(world: &mut World) -> Result<(), Failure> {
    world.object_store().await?;
    let first = world.declare("flushed", &archived("")).await?;
    for number in 0..KEYS {
        asked(&first, redis::cmd("SET").arg(format!("before:{number}")).arg(number)).await?;
    }
    // A checkpoint with a file that is large enough for the second cluster to begin without it.
    let mut large = vec![0; 400 << 10];
    fastrand::Rng::with_seed(1).fill(&mut large);
    asked(&first, redis::cmd("SET").arg("large").arg(&large)).await?;
    let backup = "apiVersion: strata.dev/v1alpha1\nkind: KVBackup\nmetadata:\n  name: flushed\nspec:\n  clusterRef:\n    name: flushed\n";
    world.kube.apply(backup).await?;
    let look = |backup: &KVBackup| holds("Complete", &backup.status.clone().unwrap_or_default().conditions);
    world.kube.until("flushed", BACKUP_DEADLINE, "the backup is complete", look).await?;
    let moment = Timestamp::now();
    until_archived(&first, moment).await?;
    asked(&first, &redis::cmd("FLUSHALL")).await?;
    asked(&first, redis::cmd("SET").arg("after").arg("x")).await?;
    until_archived(&first, Timestamp::now()).await?;

    let restore = format!(
        "apiVersion: strata.dev/v1alpha1\nkind: KVRestore\nmetadata:\n  name: before-flushall\nspec:\n  mode: NewCluster\n  source:\n    \
         objectStoreRef:\n      name: s3\n    path: default/flushed\n  target:\n    type: Time\n    time: {moment:?}\n",
        moment = moment.to_string()
    );
    world.kube.apply(&restore).await?;
    let policy = "  bootstrap:\n    policy: RestoreOnly\n    attachFirst: true\n    restoreRef:\n      name: before-flushall\n";
    let second = world.declare("recovered", &archived(policy)).await?;
    for number in 0..KEYS {
        let value = asked(&second, redis::cmd("GET").arg(format!("before:{number}"))).await?;
        Failure::unless(value == Value::BulkString(number.to_string().into_bytes()), || format!("before:{number} is {value:?}"))?;
    }
    let read = asked(&second, redis::cmd("GET").arg("large")).await?;
    Failure::unless(read == Value::BulkString(large), || "the large value is not what was written".to_owned())?;
    let later = asked(&second, redis::cmd("EXISTS").arg("after")).await?;
    Failure::unless(later == Value::Int(0), || "a write from after the moment was restored".to_owned())?;
    let gone = asked(&first, redis::cmd("DBSIZE").arg(&[] as &[&str])).await?;
    Failure::unless(gone == Value::Int(1), || format!("the first cluster should hold one key, and holds {gone:?}"))?;
    let look = |restore: &KVRestore| holds("Independent", &restore.status.clone().unwrap_or_default().conditions);
    world.kube.until("before-flushall", RESTORE_DEADLINE, "the second cluster is independent", look).await?;
    world.kube.delete(&["kvbackup", "flushed"]).await?;
    world.kube.delete(&["kvrestore", "before-flushall"]).await?;
    world.remove(&second).await?;
    world.remove(&first).await
}

pub async fn wrong_credentials_are_named_and_right_ones_heal(world: &mut World) -> Result<(), Failure> {
    world.object_store().await?;
    let cluster = world.declare("locked-out", &archived("")).await?;
    set_secret(world, "wrong").await?;
    let is_named = |status: &KVClusterStatus| {
        let found = status.problems.iter().any(|problem| problem.class == ErrorClass::AccessDenied);
        if found { Ok(()) } else { Err(format!("its problems are {:?}", status.problems)) }
    };
    cluster.until(TROUBLE_DEADLINE, "names the wrong credentials", is_named).await?;
    let backup =
        "apiVersion: strata.dev/v1alpha1\nkind: KVBackup\nmetadata:\n  name: locked-out\nspec:\n  clusterRef:\n    name: locked-out\n";
    world.kube.apply(backup).await?;
    asked(&cluster, redis::cmd("SET").arg("hot").arg("path")).await?;
    let look = |backup: &KVBackup| match backup.status.clone().unwrap_or_default() {
        status if status.phase == JobPhase::Complete => Err("it is complete, though nobody could write".to_owned()),
        status => status.problem.map(|problem| problem.class).ok_or_else(|| format!("it is {:?}", status.phase)),
    };
    let class = world.kube.until("locked-out", TROUBLE_DEADLINE, "the backup says what holds it up", look).await?;
    Failure::unless(class == ErrorClass::AccessDenied, || format!("the backup waits for {class:?}"))?;

    set_secret(world, SECRET_KEY).await?;
    let look = |backup: &KVBackup| match backup.status.clone().unwrap_or_default() {
        status if status.phase == JobPhase::Complete => Ok(()),
        status => Err(format!("{:?}, {:?}", status.phase, status.problem)),
    };
    world.kube.until("locked-out", BACKUP_DEADLINE, "the backup is complete", look).await?;
    let is_healed = |status: &KVClusterStatus| if status.problems.is_empty() { Ok(()) } else { Err(format!("{:?}", status.problems)) };
    cluster.until(TROUBLE_DEADLINE, "has no problem any more", is_healed).await?;
    world.kube.delete(&["kvbackup", "locked-out"]).await?;
    world.remove(&cluster).await
}

pub async fn a_path_with_a_living_owner_is_refused(world: &mut World) -> Result<(), Failure> {
    world.object_store().await?;
    let owner = world.declare("owner", &archived("")).await?;
    let id = owner.status().await?.cluster_id.unwrap_or_default();
    let claimant = Cluster::new(&world.kube, "claimant");
    let more = archived("").replace("      name: s3\n", "      name: s3\n    path: default/owner\n");
    world.kube.apply(&manifest("claimant", &more)).await?;
    let is_refused = |status: &KVClusterStatus| {
        let problem = status.problems.iter().find(|problem| problem.class == ErrorClass::ForeignOwner);
        match problem {
            Some(problem) if problem.message.contains(&id) || problem.message.contains("owner") => Ok(()),
            _ => Err(format!("{:?}, {:?}", status.phase, status.problems)),
        }
    };
    let status = claimant.until(REFUSAL_DEADLINE, "is refused, naming the owner", is_refused).await?;
    Failure::unless(status.phase != ClusterPhase::Running, || "a second owner of one path runs".to_owned())?;
    asked(&owner, redis::cmd("SET").arg("still").arg("mine")).await?;
    world.remove(&claimant).await?;
    world.remove(&owner).await
}

fn holds(kind: &str, conditions: &[Condition]) -> Result<(), String> {
    let is_true = conditions.iter().any(|condition| condition.type_ == kind && condition.status == "True");
    if is_true { Ok(()) } else { Err(format!("{conditions:?}")) }
}

/// Waits until every acknowledged write before a moment is in the bucket.
pub async fn until_archived(cluster: &Cluster, moment: Timestamp) -> Result<(), Failure> {
    let is_archived = |status: &KVClusterStatus| {
        let latest = status.recovery.as_ref().and_then(|recovery| recovery.latest.as_ref()).map(|latest| latest.0);
        if latest > Some(moment) { Ok(()) } else { Err(format!("recovery.latest is {latest:?}")) }
    };
    cluster.until(ARCHIVE_DEADLINE, &format!("is archived to {moment}"), is_archived).await.map(drop)
}

async fn set_secret(world: &World, key: &str) -> Result<(), Failure> {
    let patch = format!("{{\"stringData\":{{\"secretAccessKey\":{key:?}}}}}");
    world.kube.patch("secret", "s3-credentials", &patch).await
}

/// Asks until there is an answer: commands here may be given twice.
async fn asked(cluster: &Cluster, command: &Cmd) -> Result<Value, Failure> {
    let mut client = RedisClient::new(Door::Plain, Arc::new(cluster.endpoints().await?), 0);
    wait::until(ARCHIVE_DEADLINE, "a command is answered", async || client.ask(command).await).await
}
