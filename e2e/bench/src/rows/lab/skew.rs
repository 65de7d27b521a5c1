//! Skewed reads on a real Kubernetes, where each node has a quarter of a core: one busy shard, one hot key, and one node that leads all busy shards.
//!
//! The operator's periods are the real ones, so it takes a quarter of an hour before the quiet minutes, and runs only where it is named.

use crate::{
    Wish,
    generator::{
        self, Load, Work,
        routes::{Routes, key_name},
    },
    measure::sample::{median, tell_row},
    servers::Side,
    tell,
};
use std::{sync::Arc, time::Duration};
use strata_base::SlotRange;
use strata_e2e::{
    failure::Failure,
    harness::kubernetes::{cluster::Cluster, install, kube::Kube, lab::Lab, manifest::manifest, moves::MoveWatch},
    workload::slot::slot_of,
};

/// The row's name.
pub(crate) const NAME: &str = "skew";

const SHARDS: u16 = 6;
const KEYS: u32 = 30_000;

/// It saturates a quarter of a core on each of three nodes.
const READS: Load = Load { work: Work::Get, connections: 12, depth: 64, value_bytes: 100 };

/// How long the operator may take for a split or for moves, in minutes.
const MINUTES_MAX: u64 = 15;

/// A cluster, and the keys that clients read there.
struct Skewed {
    cluster: Cluster,
    side: Side,
    routes: Routes,
}

impl Skewed {
    /// `edit` adds the setting that is measured. `hot` chooses among all keys.
    async fn create(kube: &Kube, name: &str, edit: (&str, &str), hot: fn(&Routes) -> Vec<u32>) -> Result<Skewed, Failure> {
        let resources = "  resources:\n    requests:\n      cpu: 50m\n    limits:\n      cpu: 250m\n      memory: 1Gi\n";
        let spec = manifest(name, resources).replace("shards: 16", &format!("shards: {SHARDS}"));
        kube.apply(&spec.replace(edit.0, &format!("{}{}", edit.0, edit.1))).await?;
        let cluster = Cluster::new(kube, name);
        cluster.until_whole().await?;
        let side = Side { endpoints: Arc::new(cluster.endpoints().await?), processes: Vec::new() };
        let all = Routes::ask(side.endpoints.clone(), KEYS).await?;
        generator::fill(&all, READS.value_bytes, 1).await?;
        let routes = Routes::of_keys(side.endpoints.clone(), hot(&all).into()).await?;
        Ok(Skewed { cluster, side, routes })
    }

    /// Reads for a minute, and returns the median rate of its rounds. Each round spreads the connections over the leaders anew.
    async fn read_for_a_minute(&self) -> Result<f64, Failure> {
        let mut rates = Vec::new();
        for _ in 0..6 {
            let times = (Duration::ZERO, Duration::from_secs(10));
            rates.push(self.side.measure_drained(times, READS, self.routes.again().await?).await?.rate());
        }
        Ok(median(rates))
    }

    /// The number of shards, and the reason of the condition `LoadSpread`.
    async fn shards_and_warning(&self) -> Result<(i32, String), Failure> {
        let status = self.cluster.status().await?;
        let warning = status.conditions.into_iter().find(|condition| condition.type_ == "LoadSpread");
        Ok((status.shards.map_or(0, |shards| shards.total), warning.map_or_else(|| "none".to_owned(), |warning| warning.reason)))
    }
}

/// Inside the lab. The leaders of the third cluster come to rest while the first two are loaded.
pub(crate) async fn measure(wish: &Wish, lab: &Lab) -> Result<(), Failure> {
    const BY_LOAD: (&str, &str) = ("\nspec:\n", "  split:\n    byLoad: true\n");
    install::load_image(lab).await?;
    install::install().await?;
    let kube = Kube::connect().await?;
    let of_one_shard = |_: &Routes| (0..KEYS).filter(|key| SlotRange::split_evenly(SHARDS)[1].contains(slot_of(&key_name(*key)))).collect();
    // A node may lead a single shard, which no move would relieve.
    let of_one_node = |all: &Routes| all.nodes().map(|(_, keys)| keys).max_by_key(|keys| keys.len()).unwrap_or_default().to_vec();
    let (busy_shard, hot_key, hot_node) = tokio::try_join!(
        Skewed::create(&kube, "busy-shard", BY_LOAD, of_one_shard),
        Skewed::create(&kube, "hot-key", BY_LOAD, |_| vec![0]),
        Skewed::create(&kube, "hot-node", ("  balance:\n", "    load: true\n"), of_one_node),
    )?;
    splits(&busy_shard, &hot_key).await?;
    moves(wish, &hot_node).await
}

async fn splits(busy_shard: &Skewed, hot_key: &Skewed) -> Result<(), Failure> {
    for minute in 1..=MINUTES_MAX {
        let (busy_rate, hot_rate) = tokio::try_join!(busy_shard.read_for_a_minute(), hot_key.read_for_a_minute())?;
        let ((busy_shards, _), (hot_shards, warning)) = (busy_shard.shards_and_warning().await?, hot_key.shards_and_warning().await?);
        tell(&format!("  {NAME}: minute {minute}: {busy_rate:.0} GETs a second of one shard, and {hot_rate:.0} of one key"));
        if (busy_shards > SHARDS.into() && warning == "HotSlot") || minute == MINUTES_MAX {
            tell(&format!("bench {NAME}_busy_shard minutes={minute} shards={busy_shards} before={SHARDS}"));
            tell(&format!("bench {NAME}_hot_key minutes={minute} shards={hot_shards} before={SHARDS} warning={warning}"));
            break;
        }
    }
    Ok(())
}

async fn moves(wish: &Wish, hot_node: &Skewed) -> Result<(), Failure> {
    let watch = MoveWatch::start(&hot_node.cluster).await?;
    let read = async |minute: u64| {
        let rate = hot_node.read_for_a_minute().await?;
        tell(&format!(
            "  {NAME}: minute {minute}: {rate:.0} GETs a second of one node's shards; {} leaders have moved",
            watch.so_far().elections
        ));
        Ok::<f64, Failure>(rate)
    };
    let (before, mut minutes) = (read(1).await?, 1);
    while watch.so_far().elections == 0 && minutes < MINUTES_MAX {
        minutes += 1;
        read(minutes).await?;
    }
    let (after, moved) = (read(minutes + 1).await?, watch.so_far().elections);
    let settings = format!("{moved} leaders moved within {} minutes", minutes + 1);
    tell_row(&format!("{NAME}_hot_node"), "GETs a second after the moves, and before", (after, before), &settings);
    for minute in 1..=wish.quiet_minutes {
        read(minutes + 1 + minute).await?;
    }
    tell(&format!("bench {NAME}_quiet minutes={} elections={}", wish.quiet_minutes, watch.so_far().elections - moved));
    Ok(())
}
