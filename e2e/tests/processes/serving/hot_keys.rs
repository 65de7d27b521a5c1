//! What a cluster tells of its load: to administrators with the names of keys, and to all others without.

use std::{process::Command, time::Duration};
use strata_e2e::{
    failure::Failure,
    harness::{
        node_process::node_binary,
        process::Options,
        resp::{Connection, Reply},
        wait,
    },
    scene::{Scene, play},
    workload::slot::slot_of,
};
use strata_node_api::{HotKey, ShardLoad};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

const HOT: &str = "hot-secret";
const DEADLINE: Duration = Duration::from_secs(30);

#[test]
fn hot_keys_are_found_in_all_shards_and_stay_out_of_reports() -> Result<(), Failure> {
    play("hot_keys_are_found_in_all_shards_and_stay_out_of_reports", Options::three_nodes(4), async |scene| {
        scene.cluster.bootstrap().await?;
        scene.cluster.spread_leaders().await?;
        let mut client = Connection::open(scene.cluster.ports(0).plain).await?;
        client.expect("TOPKEYS 0", "-ERR count is not an integer or out of range: choose between 1 and 100").await?;
        client.run(&vec![format!("GET {HOT}"); 40_000]).await?;
        client.run(&vec!["SET written value"; 5_000]).await?;
        client.run(&Vec::from_iter((0..10_000).map(|number| format!("GET rare-{number}")))).await?;
        for node in 0..3 {
            let top = Connection::open(scene.cluster.ports(node).plain).await?.call("TOPKEYS 2").await?;
            let names: Vec<String> = top.items().iter().map(|key| key.items()[0].to_string()).collect();
            assert_eq!(names, [HOT, "written"], "{top}");
        }

        let shard = scene.cluster.shards()[scene.cluster.slots().iter().position(|slots| slots.contains(slot_of(HOT))).expect("a shard")];
        let (leader, load) = wait::until(DEADLINE, "the leader reports the hot slot, and how busy it is", async || {
            let (node, led) = scene.cluster.leader_now(shard).await.map_err(|failure| failure.to_string())?;
            let has_load = scene.cluster.report(node).await?.load.is_some_and(|load| !load.loops_permille.is_empty());
            led.load.filter(|load| has_load && load.work.one_minute > 0).map(|load| (node, load)).ok_or_else(|| format!("{:?}", led.load))
        })
        .await?;
        assert!(load.hottest_slot.is_some_and(|hottest| hottest.slot == slot_of(HOT) && hottest.percent > 50), "{load:?}");
        let hottest = hot_keys_of(scene, leader).await?.remove(0);
        assert_eq!((&*hottest.key, hottest.shard), (HOT, shard));
        let metrics = page(scene, leader, "/metrics").await?;
        for name in [&format!("shard_work_per_second{{shard=\"{shard}\"}}"), "record_cache_hits_total", "record_cache_misses_total"] {
            let value = metrics.lines().find_map(|line| line.strip_prefix(&format!("strata_{name} ")));
            assert!(value.is_some_and(|value| value != "0"), "{name}: {metrics}");
        }
        let public = [metrics, page(scene, leader, "/v1/replicas").await?, format!("{:?}", scene.cluster.report(leader).await)];
        assert!(public.iter().all(|text| !text.contains(HOT)) && public[1].contains("hottestSlot"), "{public:?}");
        assert!(page(scene, leader, "/v1/hot-keys").await?.starts_with("HTTP/1.1 404"));

        scene.cluster.transfer_leader(shard).await?;
        let (successor, led) = scene.cluster.leader_now(shard).await?;
        assert!(matches!(led.load, Some(ShardLoad { hottest_slot: None, .. })) && successor != leader, "{led:?}");
        assert!(hot_keys_of(scene, leader).await?.iter().all(|key| key.shard != shard));

        client.expect("ACL SETUSER reader on nopass ~* +@read", "OK").await?;
        client.expect("AUTH reader any", "OK").await?;
        assert!(matches!(client.call("TOPKEYS").await?, Reply::Error(error) if error.starts_with("NOPERM")));
        Ok(())
    })
}

#[test]
fn keys_that_only_transactions_across_shards_use_are_found() -> Result<(), Failure> {
    play("keys_that_only_transactions_across_shards_use_are_found", Options::three_nodes(4), async |scene| {
        crate::transactions::found(&scene.cluster).await?;
        let mut client = Connection::open(scene.cluster.ports(0).plain).await?;
        client.run(&["MULTI", "INCR a", "INCR b", "EXEC"].repeat(600)).await?;
        let top = client.call("TOPKEYS").await?;
        let mut names: Vec<String> = top.items().iter().map(|key| key.items()[0].to_string()).collect();
        names.sort();
        assert_eq!(names, ["a", "b"], "{top}");
        Ok(())
    })
}

async fn hot_keys_of(scene: &Scene, node: usize) -> Result<Vec<HotKey>, Failure> {
    let mut command = Command::new(node_binary()?);
    command.args(["hot-keys", "--server-name", "localhost", "--config"]).arg(scene.cluster.config(node));
    let output = tokio::task::spawn_blocking(move || command.output()).await.map_err(Failure::of("wait for hot-keys"))?;
    let output = output.map_err(Failure::of("run hot-keys"))?;
    serde_json::from_slice(&output.stdout).map_err(Failure::of(format!("read {output:?}")))
}

/// A page of the status port, with its header.
pub async fn page(scene: &Scene, node: usize, path: &str) -> Result<String, Failure> {
    let read = async {
        let mut stream = TcpStream::connect(("127.0.0.1", scene.cluster.ports(node).status)).await?;
        stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: node\r\nConnection: close\r\n\r\n").as_bytes()).await?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.map(|_| answer)
    };
    read.await.map_err(Failure::of(format!("read {path}")))
}
