//! How clients find followers, and which nodes then answer their reads.

use redis::{cluster::ClusterClient, cluster_read_routing::RandomReplicaStrategy};
use std::time::Duration;
use strata_e2e::{
    failure::Failure,
    harness::{
        node_process::Settings,
        process::{Options, ProcessCluster},
        resp::Connection,
        wait,
    },
    scene::play,
};

const DEADLINE: Duration = Duration::from_secs(30);
/// Number of times that each client reads the hot key, also in `e2e/clients`.
const READS: u64 = 300;

async fn ask(port: u16, line: &str) -> Result<String, Failure> {
    Ok(Connection::open(port).await?.call(line).await?.to_string())
}

/// Founds the cluster, and writes the key that the clients read.
pub async fn write_hot_key(cluster: &ProcessCluster) -> Result<(), Failure> {
    cluster.bootstrap().await?;
    cluster.spread_leaders().await?;
    Connection::open(cluster.ports(0).plain).await?.expect("SET hot value", "OK").await?;
    cluster.until_whole().await.map(drop)
}

/// The number of reads that each node has answered from its own replicas since the last call.
async fn take_hits(cluster: &ProcessCluster) -> Result<Vec<u64>, Failure> {
    let mut hits = Vec::new();
    for node in cluster.indexes() {
        let info = ask(cluster.ports(node).plain, "INFO stats").await?;
        let count = info.lines().find_map(|line| line.strip_prefix("keyspace_hits:")?.parse::<u64>().ok());
        hits.push(count.ok_or_else(|| Failure::broken(format!("INFO says {info}")))?);
        Connection::open(cluster.ports(node).plain).await?.expect("CONFIG RESETSTAT", "OK").await?;
    }
    Ok(hits)
}

/// Reads the hot key on the plain port of a node. Returns how many of these reads each node has answered.
async fn read_hot_key(cluster: &ProcessCluster, node: usize) -> Result<Vec<u64>, Failure> {
    let mut client = Connection::open(cluster.ports(node).plain).await?;
    for _ in 0..READS {
        client.expect("GET hot", "value").await?;
    }
    take_hits(cluster).await
}

/// Fails unless the followers of the only shard have answered most reads of a client.
pub async fn expect_followers_served(cluster: &ProcessCluster, client: &str) -> Result<(), Failure> {
    let (hits, leader) = (take_hits(cluster).await?, cluster.until_whole().await?.busiest());
    let by_followers = hits.iter().sum::<u64>() - hits[leader];
    Failure::unless(by_followers > READS / 2, || format!("node {leader} leads, and the nodes answered {hits:?} reads of {client}"))
}

async fn nodes_for_lettuce(port: u16) -> Result<String, Failure> {
    let mut client = Connection::open(port).await?;
    client.expect("CLIENT SETINFO lib-name Lettuce(replicas)", "OK").await?;
    Ok(client.call("CLUSTER NODES").await?.to_string())
}

/// Waits until the line of `node` in the CLUSTER NODES that `asked` gives to Lettuce has these flags and this master.
async fn until_listed(cluster: &ProcessCluster, asked: usize, node: usize, role: &str) -> Result<(), Failure> {
    let wanted = format!("@{} {role} ", cluster.ports(node).cluster);
    wait::until(DEADLINE, &format!("CLUSTER NODES has {wanted}"), async || {
        let nodes = nodes_for_lettuce(cluster.ports(asked).cluster).await.map_err(|failure| failure.to_string())?;
        if nodes.contains(&wanted) { Ok(()) } else { Err(nodes) }
    })
    .await
}

#[test]
fn cluster_clients_find_the_followers_that_are_up() -> Result<(), Failure> {
    play("cluster_clients_find_the_followers_that_are_up", Options::three_nodes(1), async |scene| {
        let cluster = &mut scene.cluster;
        write_hot_key(cluster).await?;
        let leader = cluster.until_whole().await?.busiest();
        let (port, follower) = (cluster.ports(leader).cluster, (leader + 1) % 3);
        let builder = ClusterClient::builder([("127.0.0.1", port)]).connection_timeout(DEADLINE).response_timeout(DEADLINE);
        let client = builder.read_routing_strategy(RandomReplicaStrategy).build().map_err(Failure::of("configure redis-rs"))?;
        let mut connection = client.get_async_connection().await.map_err(Failure::of("connect"))?;
        for _ in 0..READS {
            let value: String = redis::cmd("GET").arg("hot").query_async(&mut connection).await.map_err(Failure::of("read"))?;
            assert_eq!(value, "value");
        }
        expect_followers_served(cluster, "redis-rs").await?;

        let (leader_id, follower_id) = (ask(port, "CLUSTER MYID").await?, ask(cluster.ports(follower).cluster, "CLUSTER MYID").await?);
        cluster.kill(follower);
        until_listed(cluster, leader, follower, &format!("slave,fail {leader_id}")).await?;
        assert_eq!(ask(port, "CLUSTER NODES").await?.matches("master - ").count(), 3, "other clients must go on asking every node");
        assert!(!ask(port, "CLUSTER SLOTS").await?.contains(&follower_id));
        assert_eq!(ask(port, "CLUSTER SHARDS").await?.matches("health fail").count(), 1);
        cluster.restart(follower).await?;
        until_listed(cluster, leader, follower, &format!("slave {leader_id}")).await?;
        assert!(ask(port, "CLUSTER SLOTS").await?.contains(&follower_id));
        Ok(())
    })
}

#[test]
fn the_plain_port_spreads_reads_where_every_node_is_a_master() -> Result<(), Failure> {
    let settings = Settings { environment: vec![("STRATA_RAFT_PLAIN_READS_FOLLOWERS", "true".into())], ..Settings::default() };
    play("the_plain_port_spreads_reads_where_every_node_is_a_master", Options { settings, ..Options::three_nodes(16) }, async |scene| {
        let cluster = &mut scene.cluster;
        write_hot_key(cluster).await?;
        for node in cluster.indexes() {
            until_listed(cluster, (node + 1) % 3, node, "master -").await?;
            // The plain port never waits for a follower, so the leader answers until the follower has its lease.
            wait::until(DEADLINE, &format!("node {node} answers all reads of its client"), async || {
                let hits = read_hot_key(cluster, node).await.map_err(|failure| failure.to_string())?;
                if hits[node] == READS { Ok(()) } else { Err(format!("the nodes answered {hits:?} reads")) }
            })
            .await?;
        }
        cluster.kill(2);
        until_listed(cluster, 0, 2, "master,fail -").await
    })
}
