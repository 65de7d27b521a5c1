//! The example manifests and chart values of earlier builds, in `e2e/fixtures/manifests`, against today's chart, CRDs and operator.

use crate::{
    examples::{documents, render},
    world::World,
};
use serde_json::{Value, json};
use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};
use strata_crds::{JobPhase, KVBackup};
use strata_e2e::{
    failure::Failure,
    harness::kubernetes::{cluster::Cluster, install::VERSION},
    place::repository,
};

/// An empty namespace, in which no example collides with an object of another scenario.
const NAMESPACE: &str = "old-examples";

/// The name of the KVBackup in `backup.yaml`.
const BACKUP: &str = "orders-before-release";

const BACKUP_DEADLINE: Duration = Duration::from_secs(180);

pub async fn old_examples_and_values_are_valid(world: &mut World) -> Result<(), Failure> {
    world.kube.kubectl(&["create", "namespace", NAMESPACE]).await?;
    for build in builds()? {
        let mut objects = render("strata", &read(&build.join("values.yaml"))?.remove(0)).await?;
        Failure::unless(objects.iter().any(|object| object["kind"] == "Deployment"), || format!("{} gives no operator", build.display()))?;
        for example in entries(&build.join("examples"))? {
            objects.extend(read(&example)?);
        }
        objects.iter_mut().for_each(|object| object["metadata"]["namespace"] = json!(NAMESPACE));
        let all: Vec<String> = objects.iter().map(|object| format!("---\n{object}\n")).collect();
        world.kube.kubectl_with(&["create", "--dry-run=server", "--validate=strict", "--filename", "-"], &all.concat()).await?;
    }
    Ok(())
}

pub async fn old_examples_become_ready_and_are_backed_up(world: &mut World) -> Result<(), Failure> {
    // It has the name and the fields of `object-store.yaml`, whose endpoint and keys are placeholders.
    world.object_store().await?;
    for (number, build) in builds()?.iter().enumerate() {
        let mut manifest = read(&build.join("examples/cluster.yaml"))?.remove(0);
        // The lab has only the image of this build.
        manifest["spec"]["version"] = json!(VERSION);
        // All builds use one name. With the default path, each cluster would be a restore of the one before it.
        manifest["spec"]["archive"]["path"] = json!(format!("old-examples/build-{number}"));
        world.kube.apply(&manifest.to_string()).await?;
        let cluster = Cluster::new(&world.kube, "orders");
        cluster.until_ready().await?;
        world.fill(&cluster, (0..4).map(|key| format!("key:{key}"))).await?;

        world.kube.apply_file(&build.join("examples/backup.yaml")).await?;
        let is_complete = |backup: &KVBackup| match &backup.status {
            Some(status) if status.phase == JobPhase::Complete => Ok(()),
            status => Err(format!("{}: {status:?}", build.display())),
        };
        world.kube.until(BACKUP, BACKUP_DEADLINE, "the backup is complete", is_complete).await?;
        world.kube.delete(&["kvb", BACKUP]).await?;
        world.remove(&cluster).await?;
    }
    Ok(())
}

fn builds() -> Result<Vec<PathBuf>, Failure> {
    entries(&repository().join("e2e/fixtures/manifests"))
}

fn entries(folder: &Path) -> Result<Vec<PathBuf>, Failure> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(folder).map_err(Failure::of(format!("list {}", folder.display())))? {
        paths.push(entry.map_err(Failure::of("list the fixtures"))?.path());
    }
    Failure::unless(!paths.is_empty(), || format!("{} is empty", folder.display()))?;
    paths.sort();
    Ok(paths)
}

fn read(path: &Path) -> Result<Vec<Value>, Failure> {
    documents(&fs::read_to_string(path).map_err(Failure::of(format!("read {}", path.display())))?)
}
