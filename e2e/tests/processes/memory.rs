//! No crowd of clients gets a node killed for its memory, on a standalone node or through a follower of three nodes.

mod restore;

use futures_util::future::try_join_all;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use strata_e2e::{
    failure::Failure,
    harness::{
        info::Info,
        limited_nodes::{LimitedNodes, Topology},
        resp::{Connection, Reply},
        wait,
    },
    say::say,
    scene::number,
    workload::crowd::{Crowd, Dataset, HASH_KEY, Kind, LARGE_KEY, Probe},
};

/// Maximum time until a node has released memory, or shows it.
const DEADLINE: Duration = Duration::from_secs(30);

/// How long a node keeps the unread events of a consumer of the change stream, which may come back on another connection.
const CURSOR_LIFETIME: Duration = Duration::from_secs(60);

/// The parts of the account that end with their connections. Cursors, cached scripts and the log's index outlive them.
const CONNECTION_PURPOSES: &[&str] = &["connections", "requests", "replies", "subscriptions"];

/// Maximum memory of an idle connection, in bytes.
const IDLE_BYTES_MAX: u64 = 32 << 10;

/// Maximum memory that the account may hold for clients after they have left, in bytes. It is less than one large reply.
const LEFTOVER_BYTES_MAX: u64 = 512 << 10;

#[derive(Clone, Copy, Debug)]
enum Case {
    IdleConnections,
    ClientList,
    Only(Kind),
    StalledSubscribers,
    OversizedReplies,
    AllKinds,
    LargeWrites,
    LargeRows,
}

/// Idle connections come first: memory that the allocator has kept from another case would hide their cost.
const AT_512_MIB: &[Case] =
    &[Case::IdleConnections, Case::ClientList, Case::Only(Kind::Pipelines), Case::Only(Kind::Hashes), Case::StalledSubscribers];

const AT_128_MIB: &[Case] = &[Case::OversizedReplies, Case::AllKinds];

#[tokio::test]
async fn a_standalone_node_serves_crowds_within_its_memory() -> Result<(), Failure> {
    check(Topology::Standalone, 512, AT_512_MIB).await
}

#[tokio::test]
async fn a_follower_serves_crowds_within_its_memory() -> Result<(), Failure> {
    check(Topology::Cluster, 512, AT_512_MIB).await
}

#[tokio::test]
async fn the_smallest_standalone_node_survives_load() -> Result<(), Failure> {
    check(Topology::Standalone, 128, AT_128_MIB).await
}

#[tokio::test]
async fn the_smallest_cluster_survives_load() -> Result<(), Failure> {
    check(Topology::Cluster, 128, AT_128_MIB).await
}

#[tokio::test]
async fn the_smallest_node_survives_large_writes() -> Result<(), Failure> {
    check(Topology::Standalone, 128, &[Case::LargeWrites]).await
}

#[tokio::test]
async fn a_small_node_survives_reads_of_large_rows() -> Result<(), Failure> {
    check(Topology::Standalone, 256, &[Case::LargeRows]).await
}

/// Plays the cases on the same nodes. After a failure the rest get new nodes, so that one run shows every case that fails.
async fn check(topology: Topology, memory_mib: u64, cases: &[Case]) -> Result<(), Failure> {
    let (mut healthy, mut failed) = (None::<Stage>, Vec::new());
    for &case in cases {
        let mut stage = match healthy.take() {
            Some(stage) => stage,
            None => Stage::start(topology, memory_mib).await?,
        };
        let (name, start) = (format!("memory: {case:?}, {topology:?} with {memory_mib} MiB"), Instant::now());
        let played = stage.play(case).await;
        match played.and(stage.nodes.check_alive()) {
            Ok(()) => {
                say(format!("{name}: holds, {:.1?}, peak so far {:.0}%", start.elapsed(), stage.nodes.peak_share() * 100.0));
                healthy = Some(stage);
            }
            Err(failure) => {
                say(format!("{name}: fails: {failure}\n{}", stage.nodes.describe().await));
                failed.push(format!("{name}: {failure}"));
            }
        }
    }
    Failure::unless(failed.is_empty(), || failed.join("\n"))
}

struct Stage {
    nodes: LimitedNodes,
    /// The port that all clients use. In a cluster it is a follower's.
    port: u16,
    dataset: Arc<Dataset>,
}

impl Stage {
    async fn start(topology: Topology, memory_mib: u64) -> Result<Stage, Failure> {
        let nodes = LimitedNodes::start(topology, memory_mib, 1).await?;
        let port = nodes.ports[0];
        match Dataset::write(port).await {
            Ok(dataset) => Ok(Stage { nodes, port, dataset }),
            Err(failure) => Err(failure.and(&nodes.describe().await)),
        }
    }

    async fn play(&self, case: Case) -> Result<(), Failure> {
        match case {
            Case::IdleConnections => self.idle_connections_are_small().await?,
            Case::ClientList => self.client_list_shows_unread_messages().await?,
            Case::Only(kind) => self.crowd_is_served(&[kind]).await?,
            Case::StalledSubscribers => self.only_stalled_subscribers_are_closed().await?,
            Case::OversizedReplies => self.oversized_replies_are_refused().await?,
            Case::AllKinds => self.crowd_is_served(Kind::all()).await?,
            Case::LargeWrites => self.large_writes_are_served().await?,
            Case::LargeRows => self.large_rows_are_read().await?,
        }
        for &port in &self.nodes.ports {
            // A node that has ended, or has no account, fails here without the wait.
            reserved_bytes(port, CONNECTION_PURPOSES).await?;
            until_released(port, CONNECTION_PURPOSES, DEADLINE).await?;
            until_released(port, &[CONNECTION_PURPOSES, &["change_stream"]].concat(), CURSOR_LIFETIME + DEADLINE).await?;
        }
        Ok(())
    }

    async fn crowd_is_served(&self, kinds: &[Kind]) -> Result<(), Failure> {
        let deadline = Duration::from_secs(number("STRATA_SCENARIO_SECONDS", 120)?);
        let sizes: Vec<(Kind, usize)> = kinds.iter().map(|kind| (*kind, kind.clients())).collect();
        let crowd = Crowd::connect(&[self.port], &self.dataset, &sizes).await?;
        let (tallies, probe) = (crowd.tallies(), Probe::start(&[self.port])?);
        // The clients outlive the deadline, so that the description shows what they wait for.
        let mut playing = Box::pin(crowd.play_once());
        let Ok(played) = tokio::time::timeout(deadline, &mut playing).await else {
            let counts: Vec<String> = tallies.iter().map(|(kind, tally)| format!("{kind:?}: {}", tally.counts())).collect();
            return Err(Failure::broken(format!("the crowd is stuck: {counts:#?}")).and(&self.nodes.describe().await));
        };
        let small = probe.counts();
        played.and(Failure::unless(small.failed == 0, || format!("small GETs: {small}")))
    }

    async fn large_writes_are_served(&self) -> Result<(), Failure> {
        let value = noise(5 << 20);
        let refusal = Connection::open(self.port).await?.call(&format!("RPUSH rows {value} {value}")).await?.to_string();
        Failure::unless(refusal.contains("OOM the request needs more than the 5 MiB"), || refusal.clone())?;
        let pairs: String = (0..65).map(|key| format!(" {{m}}{key} {}", &value[key * 80_000..][..80_000])).collect();
        self.call_at_once(4, &[format!("MSET{pairs}"), format!("SET string {value}"), format!("RPUSH rows {value}")]).await
    }

    async fn large_rows_are_read(&self) -> Result<(), Failure> {
        let (mut client, value) = (Connection::open(self.port).await?, noise(11 << 20));
        // The later lists push the first two out of the memtables.
        for list in 0..6 {
            client.call(&format!("RPUSH rows{list} {value}")).await?.check("RPUSH", "1")?;
        }
        self.call_at_once(12, &[0, 1].map(|list| format!("LRANGE rows{list} 0 -1"))).await
    }

    /// Sends each command from so many clients. All must get a reply, though a slow machine may refuse some.
    async fn call_at_once(&self, clients: usize, lines: &[String]) -> Result<(), Failure> {
        let calls = lines.iter().cycle().take(clients * lines.len()).map(|line| async move {
            let reply = Connection::open(self.port).await?.call(line).await?;
            Ok::<_, Failure>(if let Reply::Error(error) = reply { Some(error) } else { None })
        });
        let errors = try_join_all(calls).await?;
        Failure::unless(errors.contains(&None), || format!("every command fails: {errors:?}"))
    }

    async fn idle_connections_are_small(&self) -> Result<(), Failure> {
        let (count, limit) = (number("STRATA_CONNECTIONS", Kind::Idle.clients() as u64)?, &self.nodes.limits[0]);
        // What the first reads allocate once, such as cached blocks, is no cost of a connection.
        Crowd::connect(&[self.port], &self.dataset, &[(Kind::Idle, 8)]).await?.play_once().await?;
        let before = limit.anonymous_bytes()?;
        let crowd = Crowd::connect(&[self.port], &self.dataset, &[(Kind::Idle, count as usize)]).await?;
        let each = wait::until(DEADLINE, "idle connections have released their buffers", async || {
            let each = limit.anonymous_bytes().map_err(|failure| failure.to_string())?.saturating_sub(before) / count;
            if each < IDLE_BYTES_MAX { Ok(each) } else { Err(format!("each takes {each} bytes")) }
        })
        .await?;
        say(format!("memory: {count} idle connections take {each} bytes each"));
        crowd.play_once().await
    }

    async fn only_stalled_subscribers_are_closed(&self) -> Result<(), Failure> {
        self.crowd_is_served(&[Kind::Stalled, Kind::Subscribers]).await?;
        let evicted = Info::read(self.port, "stats").await?.number("evicted_clients")?;
        Failure::unless((1..=Kind::Stalled.clients() as u64).contains(&evicted), || format!("evicted_clients is {evicted}"))
    }

    async fn client_list_shows_unread_messages(&self) -> Result<(), Failure> {
        // 16 MB are more than the sockets take, and less than a subscriber may leave unread.
        let (messages, text) = (160, "m".repeat(100_000));
        let (mut slow, mut other) = (Connection::open(self.port).await?, Connection::open(self.port).await?);
        slow.expect_each(&[("CLIENT SETNAME slow", "OK"), ("SUBSCRIBE news", "[subscribe news 1]")]).await?;
        for _ in 0..messages {
            other.ask(&["PUBLISH", "news", text.as_str()]).await.map_err(Failure::of("publish"))?;
        }
        until_listed(&mut other, "CLIENT LIST shows unread messages", |omem, total| omem >= 1_000_000 && total >= omem).await?;
        for _ in 0..messages {
            slow.read().await?.check("the subscription", &format!("[message news {text}]"))?;
        }
        until_listed(&mut other, "CLIENT LIST shows an idle client", |omem, total| omem == 0 && (1..IDLE_BYTES_MAX).contains(&total)).await
    }

    /// Each reply is larger than the node's memory, and smaller than the largest reply of a node with enough of it.
    async fn oversized_replies_are_refused(&self) -> Result<(), Failure> {
        let mut client = Connection::open(self.port).await?;
        client.expect("SETRANGE sparse 149999999 x", "150000000").await?;
        let many_keys = format!("MGET {}", [LARGE_KEY; 150].join(" "));
        for line in [many_keys, "GET sparse".to_owned(), format!("HRANDFIELD {HASH_KEY} -420000 WITHVALUES")] {
            let reply = client.call(&line).await.map_err(Failure::of(format!("call {line:.20}")))?;
            let is_refused = matches!(&reply, Reply::Error(error) if error.starts_with("OOM") && error.contains("memory limit"));
            Failure::unless(is_refused, || format!("{line:.20} should name the memory limit, and gives {:.300}", reply.to_string()))?;
            client.expect("GETRANGE sparse -1 -1", "x").await?;
        }
        client.expect("DEL sparse", "1").await
    }
}

/// Text that LZ4 cannot compress, since it repeats only beyond that algorithm's window. `bytes` is a multiple of 128 KiB.
fn noise(bytes: usize) -> String {
    let mut rng = fastrand::Rng::with_seed(1);
    let block: String = (0..128 << 10).map(|_| rng.alphanumeric()).collect();
    block.repeat(bytes / block.len())
}

async fn until_released(port: u16, purposes: &[&str], deadline: Duration) -> Result<(), Failure> {
    wait::until(deadline, "the account has released the memory of clients", async || match reserved_bytes(port, purposes).await {
        Ok(bytes) if bytes <= LEFTOVER_BYTES_MAX => Ok(()),
        other => Err(format!("port {port} holds {other:?} bytes for {purposes:?}")),
    })
    .await
}

async fn reserved_bytes(port: u16, purposes: &[&str]) -> Result<u64, Failure> {
    let info = Info::read(port, "memory").await?;
    purposes.iter().map(|purpose| info.number(&format!("memory_account_{purpose}"))).sum()
}

/// Waits until `omem` and `tot-mem` of the client `slow` meet a condition.
async fn until_listed(client: &mut Connection, what: &str, holds: fn(u64, u64) -> bool) -> Result<(), Failure> {
    wait::until(DEADLINE, what, async || {
        let list = client.call("CLIENT LIST").await.map_err(|failure| failure.to_string())?.to_string();
        let line = list.lines().find(|line| line.contains(" name=slow ")).unwrap_or("it is not listed");
        let field = |name: &str| line.split(' ').find_map(|word| word.strip_prefix(name)?.parse::<u64>().ok());
        if field("omem=").zip(field("tot-mem=")).is_some_and(|(omem, total)| holds(omem, total)) { Ok(()) } else { Err(line.to_owned()) }
    })
    .await
}
