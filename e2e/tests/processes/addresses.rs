//! Names and IP addresses of peers that are out of date. 127.0.0.1 stands for what a name resolves to, and 127.0.0.2 for the address of a pod.

use serde_json::json;
use std::{collections::BTreeMap, io, time::Duration};
use strata_e2e::{
    failure::Failure,
    harness::{process::Options, wait},
    scene::{Scene, play},
    workload::client::Door,
};
use tokio::{
    net::{TcpListener, TcpStream},
    task::JoinSet,
};

const BY_NAME: &str = "127.0.0.1";
const BY_IP: &str = "127.0.0.2";
const DEADLINE: Duration = Duration::from_secs(20);

/// Who answers at an address of a node.
#[derive(Clone, Copy)]
enum Answers {
    Nobody,
    TheNode,
    /// Another node for this number of connections, which stay open, and then the right one.
    AnotherNode(usize),
}

#[test]
fn peers_are_reached_by_ip_while_their_names_are_stale() -> Result<(), Failure> {
    play("peers_are_reached_by_ip_while_their_names_are_stale", Options::three_nodes(3), async |scene| {
        check(scene, Answers::Nobody, Some(Answers::TheNode)).await
    })
}

#[test]
fn peers_are_reached_by_name_when_their_ips_are_silent() -> Result<(), Failure> {
    play("peers_are_reached_by_name_when_their_ips_are_silent", Options::three_nodes(3), async |scene| {
        check(scene, Answers::TheNode, Some(Answers::Nobody)).await
    })
}

#[test]
fn peers_are_reached_by_name_when_others_have_their_ips() -> Result<(), Failure> {
    play("peers_are_reached_by_name_when_others_have_their_ips", Options::three_nodes(3), async |scene| {
        check(scene, Answers::TheNode, Some(Answers::AnotherNode(usize::MAX))).await
    })
}

#[test]
fn a_connection_to_the_wrong_store_is_dialled_again() -> Result<(), Failure> {
    play("a_connection_to_the_wrong_store_is_dialled_again", Options::three_nodes(3), async |scene| {
        check(scene, Answers::AnotherNode(16), None).await
    })
}

/// The nodes must elect leaders, and forward commands to them.
async fn check(scene: &Scene, by_name: Answers, by_ip: Option<Answers>) -> Result<(), Failure> {
    let (cluster, mut relays) = (&scene.cluster, JoinSet::new());
    let (mut nodes, mut ips) = (Vec::new(), BTreeMap::new());
    for node in cluster.indexes() {
        let (right, wrong) = (cluster.ports(node).peer, cluster.ports((node + 1) % 3).peer);
        let listener = TcpListener::bind((BY_NAME, 0)).await.map_err(Failure::of("listen for a name"))?;
        let port = listener.local_addr().map_err(Failure::of("read a port"))?.port();
        relays.spawn(relay(listener, by_name, right, wrong));
        let mut address = cluster.address(node);
        address.peer = format!("{BY_NAME}:{port}");
        if let Some(by_ip) = by_ip {
            let listener = TcpListener::bind((BY_IP, port)).await.map_err(Failure::of("listen for an IP address"))?;
            relays.spawn(relay(listener, by_ip, right, wrong));
            ips.insert(address.store.to_string(), BY_IP);
        }
        nodes.push(address);
    }
    let mut directory = json!({"kind": "directory", "nodes": nodes});
    if by_ip.is_some() {
        directory["peerIps"] = json!(ips);
    }
    for node in cluster.indexes() {
        for order in [&json!({"kind": "join"}), &directory] {
            cluster.obey(node, serde_json::from_str(&order.to_string()).map_err(Failure::of("read an order"))?).await?;
        }
    }
    cluster.create_shards(&BTreeMap::new()).await?;
    cluster.until_whole().await?;
    for node in cluster.indexes() {
        let mut client = scene.client_of(Door::Plain, node);
        wait::until(DEADLINE, "a node reaches every shard", async || client.ask(&redis::cmd("DBSIZE")).await).await?;
    }
    Ok(())
}

async fn relay(listener: TcpListener, answers: Answers, right: u16, wrong: u16) {
    let mut connections = JoinSet::new();
    while let Ok((caller, _)) = listener.accept().await {
        let port = match answers {
            Answers::Nobody => None,
            Answers::AnotherNode(count) if connections.len() < count => Some(wrong),
            Answers::AnotherNode(_) | Answers::TheNode => Some(right),
        };
        connections.spawn(carry(caller, port));
    }
}

async fn carry(mut caller: TcpStream, port: Option<u16>) -> io::Result<()> {
    let Some(port) = port else { return tokio::io::copy(&mut caller, &mut tokio::io::sink()).await.map(drop) };
    let mut node = TcpStream::connect((BY_NAME, port)).await?;
    caller.set_nodelay(true)?;
    node.set_nodelay(true)?;
    tokio::io::copy_bidirectional(&mut caller, &mut node).await.map(drop)
}
