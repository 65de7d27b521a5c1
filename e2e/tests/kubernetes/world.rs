//! What the stories share: the lab, the API server, and a cluster that serves.

use crate::rollout::ROLLOUT_DEADLINE;
use std::{
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};
use strata_crds::{KVClusterStatus, MemberStatus};
use strata_e2e::{
    failure::Failure,
    harness::kubernetes::{
        cluster::{Cluster, is_whole},
        install,
        kube::Kube,
        lab::{CachedFor, Lab},
        manifest::{manifest, object_store},
    },
    harness::wait,
    say::say,
    workload::{
        Load, Size,
        client::{Door, RedisClient},
        patient::PatientClients,
    },
};

/// A world with an operator in it.
pub struct World {
    /// The ground, and its faults.
    pub lab: Lab,
    /// The API server.
    pub kube: Kube,
    story: String,
    /// The seed of the story.
    pub seed: u64,
    /// Its files, those of the bucket among them.
    pub folder: PathBuf,
}

/// How long a cluster may take to have all its replicas again.
pub const REPAIR_DEADLINE: Duration = Duration::from_secs(300);

/// The cluster that most stories share.
const SHARED: &str = "shared";

impl World {
    /// Loads the image and installs the operator.
    pub async fn found(lab: Lab) -> Result<World, Failure> {
        install::load_image(&lab).await?;
        install::install().await?;
        let folder = tempfile::tempdir().map_err(Failure::of("make a folder"))?.keep();
        Ok(World { lab, kube: Kube::connect().await?, story: String::new(), seed: 0, folder })
    }

    /// Begins a story with a seed of its own, which is printed.
    pub fn begin(&mut self, story: &str) {
        let fresh = std::time::SystemTime::UNIX_EPOCH.elapsed().map_or(1, |since| since.as_nanos() as u64);
        self.seed = std::env::var("STRATA_SEED").ok().and_then(|text| text.parse().ok()).unwrap_or(fresh);
        story.clone_into(&mut self.story);
        say(format!("{story}: seed {}", self.seed));
    }

    /// The shared cluster, whole. Whoever needs it first declares it.
    pub async fn cluster(&self) -> Result<Cluster, Failure> {
        let cluster = Cluster::new(&self.kube, SHARED);
        self.kube.apply(&manifest(SHARED, "")).await?;
        // An earlier scenario may have left other settings, which then roll back.
        cluster.until(ROLLOUT_DEADLINE, "is whole", is_whole).await?;
        Ok(cluster)
    }

    /// Declares a cluster and waits until it is Ready; says how long that took.
    pub async fn declare(&self, name: &str, more: &str) -> Result<Cluster, Failure> {
        let cluster = Cluster::new(&self.kube, name);
        let start = Instant::now();
        self.kube.apply(&manifest(name, more)).await?;
        cluster.until_ready().await?;
        say(format!("applied_to_ready: {:.1}s (bar 20 s)", start.elapsed().as_secs_f64()));
        Ok(cluster)
    }

    /// The object store `s3`, over a bucket of this run. Who needs it first starts it.
    pub async fn object_store(&self) -> Result<(), Failure> {
        let data = self.folder.join("s3");
        if !data.exists() {
            std::fs::create_dir_all(data.join("strata")).map_err(Failure::of("make a bucket"))?;
            let endpoint = self.lab.start_s3(&data).await?;
            self.kube.apply(&object_store(&endpoint)).await?;
        }
        Ok(())
    }

    /// A load on all nodes of a cluster.
    pub async fn load(&self, cluster: &Cluster) -> Result<Load, Failure> {
        Ok(Load::start(cluster.endpoints().await?, self.seed, Size::default()))
    }

    /// Ends a load, and holds the cluster, once it is whole, to every promise it made meanwhile.
    pub async fn judge(&self, cluster: &Cluster, load: Load) -> Result<(), Failure> {
        let counts = load.counts();
        let ledger = load.finish().await?;
        cluster.until_whole().await?;
        let path = self.folder.join(format!("{}.jsonl", self.story));
        ledger.judge(&cluster.endpoints().await?, &path).await?;
        say(format!("{}: {counts}; {} acknowledged keys read back", self.story, ledger.acks.count()));
        // The next load begins on an empty cluster: its keys are called the same.
        let mut client = RedisClient::new(Door::Plain, Arc::new(cluster.endpoints().await?), 0);
        client.ask(&redis::cmd("FLUSHALL")).await.map(drop).map_err(Failure::Broken)
    }

    /// Plays what no client of the shared cluster may notice: under a load, and beside clients with the retries that ordinary ones have, none of whose requests
    /// may fail. Then judges as [`World::judge`] does.
    pub async fn unnoticed(&self, body: impl AsyncFnOnce(&Cluster, &Load) -> Result<(), Failure>) -> Result<(), Failure> {
        let cluster = self.cluster().await?;
        let load = self.load(&cluster).await?;
        let patient = PatientClients::start(&Arc::new(cluster.endpoints().await?));
        load.until_acknowledged(200).await?;
        body(&cluster, &load).await?;
        let done = patient.finish().await?;
        say(format!("{}: {} requests served, {} attempts repeated", self.story, done.served, done.repeated));
        let judged = self.judge(&cluster, load).await;
        Failure::unless(done.failed.is_empty(), || {
            format!("{} requests failed: {:?}; judged: {judged:?}", done.failed.len(), done.failed)
        })?;
        judged
    }

    /// Writes 64 KiB that do not compress to each key.
    pub async fn fill(&self, cluster: &Cluster, keys: impl Iterator<Item = String>) -> Result<(), Failure> {
        let mut client = RedisClient::new(Door::Plain, Arc::new(cluster.endpoints().await?), 0);
        let (mut rng, mut value) = (fastrand::Rng::with_seed(self.seed), vec![0_u8; 64 << 10]);
        for key in keys {
            rng.fill(&mut value);
            wait::until(ROLLOUT_DEADLINE, "a key is written", async || client.ask(redis::cmd("SET").arg(&key).arg(&value[..])).await)
                .await?;
        }
        Ok(())
    }

    /// Waits until a pod has another store than it had, and the cluster is whole.
    pub async fn until_replaced(&self, cluster: &Cluster, before: &MemberStatus) -> Result<(), Failure> {
        let is_replaced = |status: &KVClusterStatus| match status.members.iter().find(|member| member.pod == before.pod) {
            Some(member) if member.store != before.store && member.replicas == before.replicas => is_whole(status),
            other => Err(format!("it is {other:?}")),
        };
        cluster.until(REPAIR_DEADLINE, &format!("has another store in {}, with every replica", before.pod), is_replaced).await.map(drop)
    }

    /// The messages of a cluster's events with this reason.
    pub async fn events(&self, cluster: &Cluster, reason: &str) -> Result<String, Failure> {
        let selector = format!("--field-selector=involvedObject.name={},reason={reason}", cluster.name);
        self.kube.kubectl(&["get", "events", &selector, "--output=jsonpath={.items[*].message}"]).await
    }

    /// Removes a cluster and its data.
    pub async fn remove(&self, cluster: &Cluster) -> Result<(), Failure> {
        cluster.delete().await?;
        cluster.delete_claims().await?;
        self.lab.recycle().await
    }

    /// Sets whether the lab's StorageClass is the default one. Claims that have a class keep it.
    pub async fn set_default_class(&self, is_default: bool) -> Result<(), Failure> {
        let annotation = format!("storageclass.kubernetes.io/is-default-class={is_default}");
        self.kube.kubectl(&["annotate", "--overwrite", "storageclass", "local-nvme", &annotation]).await.map(drop)
    }

    /// After a failure: nothing of any cluster stays. What goes wrong here shows in the next story.
    pub async fn start_over(&self) {
        // A scenario that is cut off does not release what it holds.
        drop(self.lab.release("kube-scheduler").await);
        drop(self.lab.block_peers(false).await);
        drop(self.lab.cache_dns(CachedFor::Pods).await);
        for machine in ["node-1", "node-2", "node-3"] {
            drop(self.lab.thaw(machine).await);
            drop(self.lab.heal(machine).await);
            drop(self.lab.release(&format!("{machine}.kubelet")).await);
            drop(self.kube.kubectl(&["uncordon", machine]).await);
        }
        drop(self.set_default_class(true).await);
        drop(self.kube.delete(&["kvcluster", "--all"]).await);
        // Orphans would keep their pods, and those their claims.
        drop(self.kube.delete(&["statefulsets,poddisruptionbudgets", "--selector", "strata.dev/cluster"]).await);
        drop(self.kube.delete(&["persistentvolumeclaims", "--all"]).await);
        drop(self.lab.recycle().await);
    }
}

impl Drop for World {
    fn drop(&mut self) {
        // Histories are of use to whoever asks for them by a failure's text, which repeats what matters.
        drop(std::fs::remove_dir_all(&self.folder));
    }
}
