//! Sockets of node and operator: IPv6, TCP keepalive, and clients that stay silent.

use redis::{Value, cmd};
use std::{
    net::{IpAddr, Ipv6Addr, SocketAddr, TcpListener},
    sync::Arc,
    time::{Duration, Instant},
};
use strata_e2e::{
    failure::Failure,
    harness::{child::Ward, kubernetes::command::Call, node_process::built, process::Options, socket::Socket, wait},
    say::say,
    scene::play,
    workload::client::{Door, RedisClient},
};

const SOON: Duration = Duration::from_secs(30);

async fn ask(socket: &mut Socket, line: &str) -> Result<String, Failure> {
    socket.say(format!("{line}\r\n").as_bytes()).await?;
    socket.hear_line().await
}

async fn ask_text(socket: &mut Socket, line: &str) -> Result<String, Failure> {
    socket.say(format!("{line}\r\n").as_bytes()).await?;
    Ok(String::from_utf8_lossy(&socket.hear_bulk().await?).into_owned())
}

#[test]
fn three_nodes_on_ipv6_serve_replicate_and_redirect() -> Result<(), Failure> {
    let ip = IpAddr::from(Ipv6Addr::LOCALHOST);
    if TcpListener::bind((ip, 0)).is_err() {
        say("skipped: three_nodes_on_ipv6_serve_replicate_and_redirect: this machine has no address ::1");
        return Ok(());
    }
    let mut options = Options::three_nodes(1);
    options.settings.loopback = ip;
    play("three_nodes_on_ipv6_serve_replicate_and_redirect", options, async |scene| {
        let cluster = &mut scene.cluster;
        cluster.bootstrap().await?;
        let (leader, _) = cluster.leader_now(cluster.shards()[0]).await?;
        let (others, port) = ([(leader + 1) % 3, (leader + 2) % 3], cluster.ports(leader).cluster);
        cluster.until_ready(others[0]).await?;
        Failure::unless(Socket::connect(port).await.is_err(), || "a node on ::1 accepts IPv4".to_owned())?;

        // Redis writes no brackets where it names nodes, and brackets where it names clients.
        let local = SocketAddr::new(ip, cluster.ports(others[0]).cluster);
        let mut socket = Socket::connect_to(local).await?;
        let (moved, nodes) = (ask(&mut socket, "GET key").await?, ask_text(&mut socket, "CLUSTER NODES").await?);
        Failure::unless(moved == format!("-MOVED 12539 ::1:{port}"), || format!("a follower answers {moved}"))?;
        Failure::unless(nodes.contains(&format!(" ::1:{port}@")), || format!("CLUSTER NODES says {nodes}"))?;
        let clients = ask_text(&mut socket, "CLIENT LIST").await?;
        Failure::unless(clients.contains(" addr=[::1]:") && clients.contains(&format!(" laddr={local} ")), || clients.clone())?;

        for subcommand in ["SLOTS", "SHARDS"] {
            let mut socket = Socket::connect_to(local).await?;
            socket.say(format!("CLUSTER {subcommand}\r\nQUIT\r\n").as_bytes()).await?;
            let reply = String::from_utf8_lossy(&socket.hear_out().await?).into_owned();
            Failure::unless(reply.contains("$3\r\n::1\r\n"), || format!("CLUSTER {subcommand} says {reply}"))?;
        }

        let endpoints = Arc::new(cluster.endpoints_of(&others));
        let mut plain = RedisClient::new(Door::Plain, endpoints.clone(), 0);
        plain.ask(cmd("SET").arg("forwarded").arg(1)).await.map_err(Failure::Broken)?;
        RedisClient::following(Door::Cluster, endpoints, 0).ask(cmd("SET").arg("redirected").arg(2)).await.map_err(Failure::Broken)?;
        cluster.until_converged().await?;
        cluster.kill(leader);
        let read = wait::until(SOON, "the others serve", async || plain.ask(cmd("MGET").arg("forwarded").arg("redirected")).await).await?;
        let written = Value::Array(["1", "2"].map(|value| Value::BulkString(value.into())).into());
        Failure::unless(read == written, || format!("the followers have {read:?}"))
    })
}

#[tokio::test]
async fn the_operator_answers_probes_where_there_is_no_ipv4() -> Result<(), Failure> {
    let only_ipv6 = "ip link set lo up && ip address delete 127.0.0.1/8 dev lo && ip -6 route get ::1";
    if Call::new("unshare", &["--net", "sh", "-c", only_ipv6], SOON).run().await.is_err() {
        say("skipped: the_operator_answers_probes_where_there_is_no_ipv4: it needs root, and a kernel with IPv6");
        return Ok(());
    }
    let folder = tempfile::tempdir().map_err(Failure::of("make a folder"))?;
    let kubeconfig = folder.path().join("kubeconfig");
    let server =
        "{current-context: a, contexts: [{name: a, context: {cluster: a}}], clusters: [{name: a, cluster: {server: 'http://[::1]:1'}}]}";
    std::fs::write(&kubeconfig, server).map_err(Failure::of("write a kubeconfig"))?;
    let (script, program) = (format!(r#"{only_ipv6} && exec "$0" --namespace shop --identity one"#), built("strata-operator")?);
    let arguments = ["--net", "sh", "-c", &script, &program.to_string_lossy()].map(str::to_owned);
    let operator =
        Ward::start_in_group("unshare".as_ref(), arguments, &folder.path().join("log"), None, [("KUBECONFIG", kubeconfig.into())])?;
    let (inside, own) = (format!("/proc/{}/ns/net", operator.id()), std::fs::read_link("/proc/self/ns/net").ok());
    for (path, expected) in [("healthz", "ok"), ("readyz", "KVCluster cannot be listed"), ("metrics", "# TYPE strata_")] {
        wait::until(SOON, &format!("/{path} says {expected}"), async || {
            if std::fs::read_link(&inside).ok() == own {
                return Err("it has no network of its own yet".to_owned());
            }
            let curl = [&format!("--net={inside}"), "curl", "--silent", "--noproxy", "*", &format!("http://[::1]:8080/{path}")];
            let body = Call::new("nsenter", &curl, SOON).run().await.map_err(|failure| failure.to_string())?;
            if body.contains(expected) { Ok(()) } else { Err(body) }
        })
        .await?;
    }
    Ok(())
}

/// For each established connection to a port, the seconds until its next keepalive probe, as the kernel lists them.
fn keepalive_seconds(port: u16) -> Result<Vec<Option<u64>>, String> {
    const TICKS_PER_SECOND: u64 = 100;
    let table = std::fs::read_to_string("/proc/net/tcp").map_err(|error| error.to_string())?;
    let rows = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let own = rows.filter(|row| row[1].ends_with(&format!(":{port:04X}")) && row[3] == "01");
    let mut seconds: Vec<_> = own.map(|row| Some(u64::from_str_radix(row[5].strip_prefix("02:")?, 16).ok()? / TICKS_PER_SECOND)).collect();
    seconds.sort_unstable();
    Ok(seconds)
}

#[test]
fn quiet_connections_are_probed() -> Result<(), Failure> {
    play("quiet_connections_are_probed", Options::one_node(1), async |scene| {
        scene.cluster.bootstrap().await?;
        let (port, mut sockets) = (scene.cluster.ports(0).plain, Vec::new());
        // Each connection gets the setting that the one before it has left.
        for next in [100, 0, 300] {
            let mut socket = Socket::connect(port).await?;
            let reply = ask(&mut socket, &format!("CONFIG SET tcp-keepalive {next}")).await?;
            Failure::unless(reply == "+OK", || reply.clone())?;
            sockets.push(socket);
        }
        wait::until(SOON, "the kernel has the timers", async || match keepalive_seconds(port)?[..] {
            [None, Some(50..=100), Some(250..=300)] => Ok(()),
            ref other => Err(format!("{other:?}")),
        })
        .await
    })
}

#[test]
fn silent_clients_are_closed_unless_they_listen_or_wait() -> Result<(), Failure> {
    play("silent_clients_are_closed_unless_they_listen_or_wait", Options::one_node(1), async |scene| {
        scene.cluster.bootstrap().await?;
        let port = scene.cluster.ports(0).plain;
        let after = async |sent: &str, heard: &str| {
            let mut socket = Socket::connect(port).await?;
            socket.say(sent.as_bytes()).await?;
            socket.hear(heard.replace(' ', "\r\n").as_bytes()).await.map(|()| socket)
        };
        let mut monitor = after("MONITOR\r\n", "+OK ").await?;
        let mut subscriber = after("SUBSCRIBE news\r\n", "*3 $9 subscribe $4 news :1 ").await?;
        let mut blocked = after("BLPOP jobs 0\r\n", "").await?;
        let (mut active, began) = (after("CONFIG SET timeout 2\r\n", "+OK ").await?, Instant::now());
        let silent = [after("", "").await?, after("PING\r\n", "+PONG ").await?, after("*2\r\n$3\r\nGET\r\n$9\r\nhalf", "").await?];
        let closed = async {
            for mut socket in silent {
                socket.hear_out().await?;
                Failure::unless(began.elapsed() >= Duration::from_secs(2), || format!("closed after {:?}", began.elapsed()))?;
            }
            Ok::<_, Failure>(())
        };
        let pinging = async {
            let mut beat = tokio::time::interval(Duration::from_millis(100));
            while ask(&mut active, "PING").await.is_ok() {
                beat.tick().await;
            }
        };
        tokio::select! { biased; closed = closed => closed?, () = pinging => return Err(Failure::broken("an active client was closed")) }

        after("RPUSH jobs one\r\nPUBLISH news late\r\n", ":1 :1 ").await?;
        subscriber.hear(b"*3\r\n$7\r\nmessage\r\n$4\r\nnews\r\n$4\r\nlate\r\n").await?;
        blocked.hear(b"*2\r\n$4\r\njobs\r\n$3\r\none\r\n").await?;
        while !monitor.hear_line().await?.contains("\"late\"") {}
        // The time that it was blocked does not count as silence.
        Failure::unless(ask(&mut blocked, "PING").await? == "+PONG", || "a client was closed behind its wait".to_owned())
    })
}
