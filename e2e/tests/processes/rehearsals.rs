//! `strata-node rehearse` against the backup of a real cluster with cold values.

use crate::tiering::{freeze, options};
use rustix::process::Signal;
use std::{fs, net::TcpListener, process::Command, time::Duration};
use strata_archive::restore::Target;
use strata_base::FeatureLevel;
use strata_e2e::{
    failure::Failure,
    harness::{child::Ward, node_process::node_binary, process::ProcessCluster, wait},
    scene::{Scene, play_archived},
    workload::client::Door,
};
use strata_node_api::{ComparisonState, OrderKind, RecordedBackup};

const DEADLINE: Duration = Duration::from_secs(90);

async fn write(scene: &Scene, value: &str) -> Result<(), Failure> {
    let mut client = scene.client(Door::Plain, 0);
    for number in 0..40 {
        client.ask(redis::cmd("SET").arg(format!("late:{number}")).arg(value)).await.map_err(Failure::Broken)?;
    }
    Ok(())
}

/// Records a backup whose log has writes before and after its digests, and returns these as flags.
async fn back_up(scene: &Scene) -> Result<Vec<String>, Failure> {
    let cluster = &scene.cluster;
    let checkpoints = cluster.checkpoint_all().await?.into_iter().map(|(shard, made)| (shard, made.number)).collect();
    write(scene, "before").await?;
    let mut flags = Vec::new();
    for shard in cluster.shards() {
        let flag = wait::until(DEADLINE, "a shard is digested", async || {
            let view = cluster.view().await;
            let (leader, replica) = view.leader(shard).ok_or("nobody leads it")?;
            match replica.comparison.as_ref().map(|report| (report.index, &report.state)) {
                Some((index, ComparisonState::Done { digest, .. })) => Ok(format!("--digest={shard}:{index}:{digest}")),
                _ => Err(format!("{:?}", cluster.order(leader, OrderKind::Compare { shard, comparison: 1 }).await)),
            }
        });
        flags.push(flag.await?);
    }
    write(scene, "after").await?;
    let time_millis = cluster.until_archived().await?.latest();
    let backup = RecordedBackup { name: "nightly".to_owned(), time_millis, namespace_uid: String::new() };
    let ends = cluster.backup_ends(&checkpoints, backup.time_millis).await?;
    let order = OrderKind::RecordBackup { backup, checkpoints, ends };
    wait::until(DEADLINE, "the backup is recorded", async || cluster.order_path_holder(order.clone()).await).await?;
    Ok(flags)
}

/// Expects an exit code and words of the verdict, and that the scratch folder is left as it was.
async fn check(cluster: &ProcessCluster, flags: &[String], code: i32, words: &str) -> Result<(), Failure> {
    let scratch = cluster.folder().join("scratch");
    fs::create_dir_all(scratch.join("neighbour")).map_err(Failure::of("create a folder"))?;
    let mut command = Command::new(node_binary()?);
    command.args(["rehearse", "--backup=nightly", "--deadline-seconds=120"]).args(flags);
    command.arg("--config").arg(cluster.config(0)).arg("--scratch").arg(&scratch);
    let output = tokio::task::spawn_blocking(move || command.output()).await.map_err(Failure::of("wait for the rehearsal"))?;
    let output = output.map_err(Failure::of("run the rehearsal"))?;
    let is_right = output.status.code() == Some(code) && String::from_utf8_lossy(&output.stdout).contains(words);
    Failure::unless(is_right, || format!("expected code {code} and {words:?}: {output:?}"))?;
    let left = fs::read_dir(&scratch).map_err(Failure::of("list the scratch folder"))?.count();
    Failure::unless(left == 1, || format!("the scratch folder has {left} entries"))
}

#[test]
fn a_rehearsal_passes_a_sound_backup_and_names_what_is_wrong() -> Result<(), Failure> {
    play_archived("a_rehearsal_passes_a_sound_backup_and_names_what_is_wrong", options(), async |scene, ground| {
        scene.cluster.bootstrap_archived().await?;
        freeze(scene, &mut scene.client(Door::Plain, 0)).await?;
        let digests = back_up(scene).await?;
        scene.cluster.lose_everything().await?;
        let (cluster, store) = (&scene.cluster, &ground.store);
        check(cluster, &digests, 0, "compared 4 of 4 shards").await?;
        check(cluster, &[], 0, "compared 0 of 4 shards").await?;
        let wrong = format!("{}{}", &digests[0][..digests[0].len() - 64], "0".repeat(64));
        check(cluster, &[wrong], 1, "differs at entry").await?;
        let late = digests[0].replacen(':', ":999999", 1);
        check(cluster, &[late], 1, "before entry 999999").await?;

        let (keys, unreferenced) = (store.keys(&cluster.archive().path)?, cluster.verify_bucket().await?.unreferenced);
        let plan = cluster.plan_restore(Target::Named("nightly".to_owned())).await.map_err(Failure::of("read the bucket"))?;
        let plan = plan.map_err(Failure::of("plan a restore"))?;
        let files = plan.shards.iter().flat_map(|shard| &shard.base).flat_map(|(_, checkpoint)| &checkpoint.files);
        let largest = String::from(files.max_by_key(|file| file.size).expect("a backup has files").object);
        for kind in [largest.as_str(), "/seg/"] {
            let key = keys.iter().find(|key| key.contains(kind) && !unreferenced.contains(*key));
            let key = key.ok_or_else(|| Failure::broken(format!("no {kind} among {keys:?}")))?;
            let bytes = store.read(key)?;
            store.damage(key)?;
            check(cluster, &digests, 1, key).await?;
            store.remove(key)?;
            check(cluster, &digests, 1, &format!("{key} is missing")).await?;
            store.write(key, &bytes)?;
        }
        Ok(())
    })
}

#[test]
fn a_backup_whose_last_log_objects_are_lost_fails_until_they_are_back() -> Result<(), Failure> {
    play_archived("a_backup_whose_last_log_objects_are_lost_fails_until_they_are_back", options(), async |scene, ground| {
        scene.cluster.bootstrap_archived().await?;
        scene.cluster.change_catalog(|catalog| catalog.feature_level = FeatureLevel::NEWEST).await?;
        write(scene, "early").await?;
        scene.cluster.until_archived().await?;
        let (store, path) = (&ground.store, scene.cluster.archive().path.clone());
        let early = store.keys(&path)?;
        back_up(scene).await?;
        // No process follows, so neither a seal nor a later entry shows the loss.
        scene.cluster.lose_everything().await?;
        let mut lost = Vec::new();
        for key in store.keys(&path)?.into_iter().filter(|key| key.contains("/log/") && !early.contains(key)) {
            let bytes = store.read(&key)?;
            store.remove(&key)?;
            lost.push((key, bytes));
        }
        check(&scene.cluster, &[], 1, "has a gap after entry").await?;
        lost.iter().try_for_each(|(key, bytes)| store.write(key, bytes))?;
        check(&scene.cluster, &[], 0, "compared 0 of 4 shards").await
    })
}

#[tokio::test]
async fn a_rehearsal_that_is_stopped_removes_its_folder() -> Result<(), Failure> {
    // This store never answers.
    let store = TcpListener::bind("127.0.0.1:0").expect("a port");
    let folder = tempfile::tempdir().expect("a folder");
    let [scratch, key, log] = ["scratch", "key", "log"].map(|name| folder.path().join(name));
    fs::create_dir(&scratch).and_then(|()| fs::write(&key, "key")).expect("they are written");
    let line = format!(
        "rehearse --backup b --bucket archive --path p --patience-seconds 600 --endpoint http://{0} --scratch {1} \
         --access-key-id-file {2} --secret-access-key-file {2}",
        store.local_addr().expect("an address"),
        scratch.display(),
        key.display()
    );
    let (left, said) = (|| fs::read_dir(&scratch).expect("it is there").count(), || fs::read_to_string(&log).unwrap_or_default());
    for (signal, code) in [(Signal::TERM, 143), (Signal::INT, 130)] {
        let mut ward = Ward::start(&node_binary()?, line.split_whitespace(), &log)?;
        wait::until(DEADLINE, "the rehearsal has a folder", async || if left() == 1 { Ok(()) } else { Err(said()) }).await?;
        ward.signal(signal)?;
        let status = wait::until(DEADLINE, "the rehearsal ends", async || ward.ended().ok_or_else(said)).await?;
        assert_eq!((status.code(), left()), (Some(code), 0), "{}", said());
    }
    Ok(())
}
