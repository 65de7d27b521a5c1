//! SCAN, KEYS, DBSIZE and the flushes on the cluster port. A client asks each primary that it remembers, and joins the replies.

use redis::{cluster::ClusterClient, cluster_async::ClusterConnection};
use std::{collections::BTreeSet, time::Duration};
use strata_base::FeatureLevel;
use strata_e2e::{
    failure::Failure,
    harness::{
        node_process::old_programs,
        process::{Options, ProcessCluster},
        resp::{Connection, Reply},
        wait,
    },
    say::say,
    scene::play,
};

pub const KEYS: usize = 3_000;
const DEADLINE: Duration = Duration::from_secs(30);

/// Founds the cluster, and writes the keys. Half of them share a hash tag, so pages also end within a slot.
pub async fn fill(cluster: &ProcessCluster) -> Result<(), Failure> {
    cluster.bootstrap().await?;
    Connection::open(cluster.ports(0).plain).await?.fill("MSET", (0..KEYS).map(|key| format!("{{{}}}{key} v", key.min(KEYS / 2)))).await?;
    cluster.until_whole().await.map(drop)
}

/// A connection to each primary of one slot map.
struct Primaries(Vec<Connection>);

impl Primaries {
    async fn ports(cluster: &ProcessCluster, seed: usize) -> Result<BTreeSet<u16>, Failure> {
        let map = Connection::open(cluster.ports(seed).cluster).await?.call("CLUSTER SLOTS").await?;
        map.items().iter().map(|range| range.items()[2].items()[1].to_string().parse().map_err(Failure::of("read a port"))).collect()
    }

    async fn connect(ports: &BTreeSet<u16>) -> Result<Primaries, Failure> {
        futures_util::future::try_join_all(ports.iter().map(|port| Connection::open(*port))).await.map(Primaries)
    }

    /// Reloads the map until DBSIZE gives no error. Every command must then see each key exactly once.
    async fn steady(cluster: &ProcessCluster, seed: usize) -> Result<Primaries, Failure> {
        let count = async || {
            let mut primaries = Primaries::connect(&Primaries::ports(cluster, seed).await?).await?;
            let sizes = primaries.ask("DBSIZE").await?;
            Ok::<_, Failure>((primaries, sizes.iter().filter_map(|size| size.to_string().parse::<usize>().ok()).sum::<usize>()))
        };
        let (mut primaries, size) =
            wait::until(DEADLINE, "DBSIZE answers", async || count().await.map_err(|error| error.to_string())).await?;
        let listed = primaries.ask("KEYS *").await?.iter().map(|keys| keys.items().len()).sum();
        let counts = [size, listed, primaries.scan(async || Ok(())).await?];
        Failure::unless(counts == [KEYS; 3], || format!("DBSIZE, KEYS and SCAN count {counts:?} of {KEYS} keys"))?;
        Ok(primaries)
    }

    async fn ask(&mut self, line: &str) -> Result<Vec<Reply>, Failure> {
        let mut replies = Vec::new();
        for primary in &mut self.0 {
            replies.extend(primary.run(&[line]).await?);
        }
        Ok(replies)
    }

    /// Scans one primary after the other, and fails unless it sees every key. Returns their number, with duplicates.
    async fn scan(&mut self, mut after_first_page: impl AsyncFnMut() -> Result<(), Failure>) -> Result<usize, Failure> {
        let mut keys = Vec::new();
        for primary in &mut self.0 {
            let cursor = page(primary, "0", &mut keys).await?;
            after_first_page().await?;
            finish_scan(primary, cursor, &mut keys).await?;
        }
        expect_all(&keys).map(|()| keys.len())
    }

    async fn expect_refusal(&mut self, line: &str) -> Result<(), Failure> {
        let replies = self.ask(line).await.map(|replies| Reply::List(replies).to_string()).unwrap_or_else(|failure| failure.to_string());
        Failure::unless(replies.contains("CLUSTERDOWN"), || format!("{line} should be refused, and gives {replies:.200}"))
    }
}

/// Returns the next cursor.
async fn page(node: &mut Connection, cursor: &str, keys: &mut Vec<String>) -> Result<String, Failure> {
    let page = node.run(&[format!("SCAN {cursor} COUNT 100")]).await?.remove(0);
    keys.extend(page.items()[1].items().iter().map(Reply::to_string));
    Ok(page.items()[0].to_string())
}

async fn finish_scan(node: &mut Connection, mut cursor: String, keys: &mut Vec<String>) -> Result<(), Failure> {
    while cursor != "0" {
        cursor = page(node, &cursor, keys).await?;
    }
    Ok(())
}

fn expect_all(keys: &[String]) -> Result<(), Failure> {
    let found = BTreeSet::from_iter(keys).len();
    Failure::unless(found == KEYS, || format!("the scan finds {found} of {KEYS} keys"))
}

async fn connect_redis_rs(cluster: &ProcessCluster) -> Result<ClusterConnection, Failure> {
    let builder = ClusterClient::builder([("127.0.0.1", cluster.ports(0).cluster)]).connection_timeout(DEADLINE).response_timeout(DEADLINE);
    builder.build().map_err(Failure::of("configure redis-rs"))?.get_async_connection().await.map_err(Failure::of("connect"))
}

/// Repeats DBSIZE after errors, as an application would. The first number must be right.
async fn expect_size(client: &mut ClusterConnection) -> Result<(), Failure> {
    let count = async || redis::cmd("DBSIZE").query_async::<usize>(&mut *client).await.map_err(|error| error.to_string());
    let size = wait::until(DEADLINE, "redis-rs counts the keys", count).await?;
    Failure::unless(size == KEYS, || format!("redis-rs counts {size} of {KEYS} keys"))
}

#[test]
fn all_keys_are_covered_while_a_node_is_down_and_when_it_returns() -> Result<(), Failure> {
    play("all_keys_are_covered_while_a_node_is_down_and_when_it_returns", Options::three_nodes(6), async |scene| {
        let cluster = &mut scene.cluster;
        fill(cluster).await?;
        cluster.spread_leaders().await?;
        Primaries::steady(cluster, 0).await?;
        let mut keys = Vec::new();
        let cursor = page(&mut Connection::open(cluster.ports(2).cluster).await?, "0", &mut keys).await?;
        cluster.kill(2);
        let mut stale = Vec::new();
        for _ in 0..4 {
            stale.push(Primaries::steady(cluster, 0).await?);
        }
        let old_map = Primaries::ports(cluster, 0).await?;
        let mut library = connect_redis_rs(cluster).await?;

        cluster.restart(2).await?;
        cluster.spread_leaders().await?;
        finish_scan(&mut Connection::open(cluster.ports(2).cluster).await?, cursor, &mut keys).await?;
        expect_all(&keys)?;
        Primaries::connect(&old_map).await?.scan(async || Ok(())).await?;
        let mut current = Primaries::steady(cluster, 0).await?;
        stale[0].scan(async || Ok(())).await?;
        stale[0].expect_refusal("KEYS *").await?;
        stale[1].expect_refusal("DBSIZE").await?;
        expect_size(&mut library).await?;

        let mut sizes = current.ask("DBSIZE").await?;
        current.0[0].expect("FLUSHALL", "OK").await?;
        sizes[0] = Reply::Text("0".to_owned());
        assert_eq!(current.ask("DBSIZE").await?, sizes, "a node flushes only what it leads");
        assert!(!current.ask("RANDOMKEY").await?.contains(&Reply::Nil), "the table has keys");
        stale[2].expect_refusal("FLUSHDB").await?;
        stale[3].expect_refusal("FLUSHALL").await?;
        current.ask("FLUSHDB").await?;
        Connection::open(cluster.ports(0).plain).await?.expect("DBSIZE", "0").await
    })
}

#[test]
fn all_keys_are_covered_when_the_only_primary_changes() -> Result<(), Failure> {
    play("all_keys_are_covered_when_the_only_primary_changes", Options { is_one_slot: true, ..Options::three_nodes(1) }, async |scene| {
        let cluster = &mut scene.cluster;
        fill(cluster).await?;
        let mut library = connect_redis_rs(cluster).await?;
        cluster.transfer_leader(cluster.shards()[0]).await?;
        expect_size(&mut library).await?;
        Primaries::steady(cluster, 0).await?;
        let (old_map, leader) = (Primaries::ports(cluster, 0).await?, cluster.view().await.busiest());
        cluster.kill(leader);
        Primaries::steady(cluster, (leader + 1) % 3).await?;
        cluster.restart(leader).await?;
        cluster.until_whole().await?;
        let mut stale = Primaries::connect(&old_map).await?;
        stale.scan(async || Ok(())).await?;
        stale.expect_refusal("DBSIZE").await?;
        stale.ask("FLUSHALL").await?;
        Connection::open(cluster.ports(0).plain).await?.expect("DBSIZE", "0").await
    })
}

#[test]
fn the_masters_of_an_old_cluster_nodes_cover_all_keys() -> Result<(), Failure> {
    play("the_masters_of_an_old_cluster_nodes_cover_all_keys", Options::three_nodes(1), async |scene| {
        let cluster = &mut scene.cluster;
        fill(cluster).await?;
        let leader = cluster.until_whole().await?.busiest();
        let map = Connection::open(cluster.ports(leader).cluster).await?.call("CLUSTER NODES").await?.to_string().replace("myself,", "");
        let all: BTreeSet<u16> = cluster.indexes().map(|node| cluster.ports(node).cluster).collect();
        let masters: BTreeSet<u16> = all.iter().copied().filter(|port| map.contains(&format!("@{port} master "))).collect();
        cluster.transfer_leader(cluster.shards()[0]).await?;
        // The former leader forgets which map it gave out.
        cluster.kill(leader);
        cluster.restart(leader).await?;
        cluster.until_whole().await?;

        let count = async |ports: &BTreeSet<u16>| {
            let sizes = Primaries::connect(ports).await?.ask("DBSIZE").await?;
            Ok::<_, Failure>(sizes.iter().filter_map(|size| size.to_string().parse::<usize>().ok()).sum::<usize>())
        };
        let size = wait::until(DEADLINE, "DBSIZE answers", async || count(&masters).await.map_err(|error| error.to_string())).await?;
        assert_eq!(size, KEYS, "a library keeps its map");
        Connection::open(cluster.ports(leader).cluster).await?.call("CLUSTER NODES").await?;
        assert_eq!(count(&all).await?, KEYS, "a script with a new map is served at once");
        Ok(())
    })
}

#[test]
fn a_new_primary_costs_a_client_one_refusal_at_most() -> Result<(), Failure> {
    play("a_new_primary_costs_a_client_one_refusal_at_most", Options { nodes: 4, ..Options::three_nodes(16) }, async |scene| {
        let cluster = &mut scene.cluster;
        fill(cluster).await?;
        cluster.spread_leaders().await?;
        cluster.kill(3);
        Primaries::steady(cluster, 0).await?;
        cluster.restart(3).await?;
        cluster.until_whole().await?;
        let ports: BTreeSet<u16> = cluster.indexes().map(|node| cluster.ports(node).cluster).collect();
        let (mut go, mut python) = (Primaries::connect(&ports).await?, Primaries::connect(&ports).await?);
        go.ask("CLIENT SETINFO lib-name go-redis").await?;
        python.ask("CLIENT SETINFO lib-name redis-py").await?;
        // The node that has returned comes last.
        python.0.swap(ports.range(..cluster.ports(3).cluster).count(), 3);
        cluster.spread_leaders().await?;
        Primaries::steady(cluster, 0).await?;

        go.0[0].call("CLUSTER SLOTS").await?;
        go.ask("DBSIZE").await?;
        assert_eq!(go.scan(async || Ok(())).await?, KEYS);
        python.expect_refusal("FLUSHALL").await?;
        python.0[0].call("CLUSTER SLOTS").await?;
        python.ask("FLUSHALL").await?;
        Connection::open(cluster.ports(0).plain).await?.expect("DBSIZE", "0").await
    })
}

#[test]
fn all_keys_are_covered_across_moves_and_splits_on_four_nodes() -> Result<(), Failure> {
    play("all_keys_are_covered_across_moves_and_splits_on_four_nodes", Options { nodes: 4, ..Options::three_nodes(16) }, async |scene| {
        let cluster = &mut scene.cluster;
        fill(cluster).await?;
        cluster.spread_leaders().await?;
        cluster.change_catalog(|catalog| catalog.feature_level = FeatureLevel::SCAN_TICKETS).await?;
        let (mut primaries, mut shards) = (Primaries::steady(cluster, 0).await?, cluster.shards());
        primaries.scan(async || cluster.transfer_leader(shards.pop().expect("there are more shards than nodes")).await).await?;
        let (mut primaries, mut parent) = (Primaries::steady(cluster, 0).await?, shards.pop());
        primaries
            .scan(async || if let Some(parent) = parent.take() { cluster.begin_split(parent).await.map(drop) } else { Ok(()) })
            .await?;
        // Until the halves are trimmed, DBSIZE counts some keys twice.
        cluster.finish_splits().await?;

        let mut primaries = Primaries::steady(cluster, 0).await?;
        primaries.0.remove(0).run(&["DBSIZE"]).await?;
        cluster.transfer_leader(shards[0]).await?;
        primaries.expect_refusal("DBSIZE").await
    })
}

#[test]
fn a_scan_covers_all_keys_during_an_upgrade() -> Result<(), Failure> {
    let Some(old) = old_programs() else {
        say("skipped: a_scan_covers_all_keys_during_an_upgrade: only `make upgrade` has an older build");
        return Ok(());
    };
    play("a_scan_covers_all_keys_during_an_upgrade", Options::three_nodes(6), async |scene| {
        let cluster = &mut scene.cluster;
        cluster.set_binary(2, &old.join("strata-node"));
        cluster.lose_everything().await?;
        fill(cluster).await?;
        for shard in cluster.shards() {
            cluster.transfer_leader(shard).await?;
        }
        let mut primaries = Primaries::connect(&cluster.indexes().map(|node| cluster.ports(node).cluster).collect()).await?;
        wait::until(DEADLINE, "DBSIZE answers", async || primaries.ask("DBSIZE").await.map_err(|error| error.to_string())).await?;
        primaries.scan(async || Ok(())).await.map(drop)
    })
}
