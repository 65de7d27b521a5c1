//! The manifests of `crds/examples/`, with this machine's S3 server in place of the example's.

use super::{Wish, ground::VOLUME_MIB, stage::Done};
use crate::{
    failure::Failure,
    harness::kubernetes::{
        cluster::Cluster,
        lab::{ACCESS_KEY, SECRET_KEY},
        manifest::NO_DNS_DELAY,
    },
    place::repository,
};

/// An example as it lies in the repository.
pub fn example(name: &str) -> Result<String, Failure> {
    let path = repository().join("crds/examples").join(name);
    std::fs::read_to_string(&path).map_err(Failure::of(format!("read {}", path.display())))
}

/// The example without its rule of one pod per machine: the demo grows to four nodes on three machines.
fn sharing_machines(manifest: &str) -> Result<String, Failure> {
    let (Some(start), Some(end)) = (manifest.find("  # Never two pods"), manifest.find("  archive:\n")) else {
        return Err(Failure::broken("cluster.yaml has no anti-affinity before its archive: adapt the demo to it"));
    };
    Ok([&manifest[..start], &manifest[end..]].concat())
}

/// Applies the object store and the cluster, and waits until it is Ready; gives the cluster's manifest.
pub async fn first(cluster: &Cluster, endpoint: &str, wish: &Wish) -> Done<String> {
    let mut manifest = sharing_machines(&example("cluster.yaml")?)?;
    // With the default delay, values would turn cold during the rollout that adds tiering, before the volumes are first measured.
    manifest = with(&manifest, "\n  storage:\n", &format!("\n{NO_DNS_DELAY}  storage:\n"))?;
    if wish.has_small_volumes() {
        manifest = with(&manifest, "    size: 20Gi\n", &format!("    size: {VOLUME_MIB}Mi\n  limits:\n    diskReserve: 16Mi\n"))?;
        manifest = with(&manifest, "\n  archive:\n", "\n  archive:\n    retention: 168h\n")?;
    }
    if wish.has_archive {
        let store = with(&example("object-store.yaml")?, "https://s3.example.com", endpoint)?;
        let store = with(&store, "accessKeyID: replace-me", &format!("accessKeyID: {ACCESS_KEY}"))?;
        let store = with(&store, "secretAccessKey: replace-me", &format!("secretAccessKey: {SECRET_KEY}"))?;
        cluster.kube.apply(&store).await?;
    } else {
        manifest = with(&manifest, "  archive:\n    objectStoreRef:\n      name: s3\n", "")?;
        manifest = with(&manifest, "  bootstrap:\n    policy: RestoreIfExists\n", "")?;
    }
    cluster.kube.apply(&manifest).await?;
    let status = cluster.until_ready().await?;
    let members: Vec<String> = status.members.iter().map(|member| format!("{} in {}", member.pod, member.zone)).collect();
    Ok((manifest, members.join(", ")))
}

/// A manifest with another part in the place of one that it must have.
pub fn with(text: &str, part: &str, other: &str) -> Result<String, Failure> {
    Failure::unless(text.contains(part), || format!("crds/examples no longer says {part:?}, which the demo replaces"))?;
    Ok(text.replace(part, other))
}
