//! `strata-node standalone`: what somebody has who starts one node by one command.

use redis::{Value, cmd};
use std::{
    collections::BTreeMap,
    net::TcpListener,
    path::{Path, PathBuf},
    process::Stdio,
    sync::Arc,
    time::Duration,
};
use strata_base::FeatureLevel;
use strata_e2e::{
    failure::Failure,
    harness::{certificates::Authority, child::Ward, node_process::node_binary, ports::Ports, process::Options, wait},
    scene::play,
    workload::client::{Door, Endpoints, RedisClient},
};
use strata_engine::identity::Identity;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    process::Command,
};

/// How long a node may take until it answers, and until it refuses to start.
const START_DEADLINE: Duration = Duration::from_secs(20);

struct Standalone {
    folder: PathBuf,
    ports: [u16; 2],
    ward: Ward,
}

impl Standalone {
    async fn start(folder: &Path, ports: [u16; 2]) -> Result<Standalone, Failure> {
        Standalone::start_with(folder, ports, &[]).await
    }

    async fn start_with(folder: &Path, ports: [u16; 2], flags: &[&str]) -> Result<Standalone, Failure> {
        let ward = Ward::start(&node_binary()?, with(arguments(&folder.join("data"), ports), flags), &folder.join("log"))?;
        Standalone::until_serving(folder, ports, ward).await
    }

    async fn until_serving(folder: &Path, ports: [u16; 2], ward: Ward) -> Result<Standalone, Failure> {
        let node = Standalone { folder: folder.to_owned(), ports, ward };
        let mut client = node.client(Door::Plain);
        wait::until(START_DEADLINE, "the standalone node answers PING", async || client.ask(&cmd("PING")).await).await?;
        Ok(node)
    }

    /// As after a crash: the process is killed, and another one starts over the same folder.
    async fn crash(self) -> Result<Standalone, Failure> {
        let Standalone { folder, ports, ward } = self;
        drop(ward);
        Standalone::start(&folder, ports).await
    }

    fn client(&self, door: Door) -> RedisClient {
        let [plain, cluster] = self.ports.map(|port| vec![format!("127.0.0.1:{port}")]);
        RedisClient::new(door, Arc::new(Endpoints { plain, cluster }), 0)
    }
}

fn arguments(data: &Path, [plain, cluster]: [u16; 2]) -> Vec<String> {
    let [plain, cluster] = [plain, cluster].map(|port| port.to_string());
    ["standalone", "--data", &data.display().to_string(), "--port", &plain, "--cluster-port", &cluster].map(str::to_owned).into()
}

fn with(arguments: Vec<String>, more: &[impl ToString]) -> Vec<String> {
    arguments.into_iter().chain(more.iter().map(ToString::to_string)).collect()
}

/// Starts a node that should refuse to, and returns what it says.
async fn refusal_of(arguments: &[String]) -> Result<String, Failure> {
    refusal_by(&node_binary()?, arguments).await
}

async fn refusal_by(program: &Path, arguments: &[String]) -> Result<String, Failure> {
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).kill_on_drop(true);
    let ended = tokio::time::timeout(START_DEADLINE, command.output()).await;
    let output =
        ended.map_err(|_| Failure::broken(format!("{arguments:?} should be refused, and runs")))?.map_err(Failure::of("start a node"))?;
    Failure::unless(!output.status.success(), || format!("{arguments:?} ended well"))?;
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    said.lines()
        .rfind(|line| line.starts_with("strata-node: ") || line.starts_with("error: "))
        .map(str::to_owned)
        .ok_or_else(|| Failure::broken(format!("it says no reason: {said}")))
}

fn expect(wanted: &[&str], refusal: &str) -> Result<(), Failure> {
    let missing = wanted.iter().find(|word| !refusal.contains(**word));
    Failure::unless(missing.is_none(), || format!("the refusal should name {missing:?}: {refusal}"))
}

#[tokio::test]
async fn a_standalone_node_keeps_what_it_acknowledged() -> Result<(), Failure> {
    let folder = tempfile::tempdir().map_err(Failure::of("make a folder"))?;
    let mut ports = Ports::reserve(u64::from(std::process::id()))?;
    let mut node = Standalone::start(folder.path(), [ports.take(), ports.take()]).await?;
    for round in 0..3 {
        for door in [Door::Plain, Door::Cluster] {
            let mut client = node.client(door);
            let key = format!("{door:?}:{round}");
            client.ask(cmd("SET").arg(&key).arg(round)).await.map_err(Failure::Broken)?;
            for earlier in 0..=round {
                let value = client.ask(cmd("GET").arg(format!("{door:?}:{earlier}"))).await.map_err(Failure::Broken)?;
                let wanted = Value::BulkString(earlier.to_string().into());
                Failure::unless(value == wanted, || format!("what was acknowledged before crash {earlier} reads {value:?}"))?;
            }
        }
        node = node.crash().await?;
    }
    let log = std::fs::read_to_string(folder.path().join("log")).map_err(Failure::of("read its log"))?;
    Failure::unless(log.lines().next().is_some_and(|line| line.contains("not replicated")), || {
        format!("its first line says what it is not: {log}")
    })
}

#[tokio::test]
async fn a_standalone_node_refuses_what_it_must_not_touch() -> Result<(), Failure> {
    let folder = tempfile::tempdir().map_err(Failure::of("make a folder"))?;
    let mut ports = Ports::reserve(u64::from(std::process::id()))?;
    let own = [ports.take(), ports.take()];
    let (fresh, data) = (folder.path().join("fresh"), folder.path().join("data"));

    let taken = TcpListener::bind("127.0.0.1:0").map_err(Failure::of("listen"))?;
    let port = taken.local_addr().map_err(Failure::of("listen"))?.port();
    expect(&[&port.to_string(), "--port"], &refusal_of(&arguments(&fresh, [port, own[1]])).await?)?;
    expect(&[&port.to_string(), "--cluster-port"], &refusal_of(&arguments(&fresh, [own[0], port])).await?)?;
    Failure::unless(!fresh.exists(), || "a node that could not listen left a folder behind".to_owned())?;

    let node = Standalone::start(folder.path(), own).await?;
    expect(&["another process", "data"], &refusal_of(&arguments(&data, [ports.take(), ports.take()])).await?)?;
    drop(node);

    let strange = folder.path().join("strange");
    std::fs::create_dir(&strange).and_then(|()| std::fs::write(strange.join("letters"), "dear")).map_err(Failure::of("write a file"))?;
    expect(&["strange", "letters"], &refusal_of(&arguments(&strange, own)).await?)?;
    expect(&["cannot create", "letters"], &refusal_of(&arguments(&strange.join("letters/below"), own)).await?)
}

#[tokio::test]
async fn a_standalone_node_without_its_log_keeps_its_tablets() -> Result<(), Failure> {
    let folder = tempfile::tempdir().map_err(Failure::of("make a folder"))?;
    let mut ports = Ports::reserve(u64::from(std::process::id()))?;
    let (own, data, aside) = ([ports.take(), ports.take()], folder.path().join("data"), folder.path().join("aside"));
    let node = Standalone::start(folder.path(), own).await?;
    node.client(Door::Plain).ask(cmd("SET").arg("kept").arg("yes")).await.map_err(Failure::Broken)?;
    drop(node);

    std::fs::rename(data.join("log"), &aside).map_err(Failure::of("move the log away"))?;
    expect(&["no Raft log", "data/log", "put it back"], &refusal_of(&arguments(&data, own)).await?)?;
    std::fs::create_dir(data.join("log")).map_err(Failure::of("make an empty folder"))?;
    expect(&["no Raft log"], &refusal_of(&arguments(&data, own)).await?)?;

    std::fs::rename(&aside, data.join("log")).map_err(Failure::of("put the log back"))?;
    let node = Standalone::start(folder.path(), own).await?;
    let value = node.client(Door::Plain).ask(cmd("GET").arg("kept")).await.map_err(Failure::Broken)?;
    Failure::unless(value == Value::BulkString("yes".into()), || format!("the key reads {value:?}"))
}

#[test]
fn standalone_nodes_and_clusters_keep_to_their_own_folders() -> Result<(), Failure> {
    play("standalone_nodes_and_clusters_keep_to_their_own_folders", Options::one_node(1), async |scene| {
        scene.cluster.bootstrap().await?;
        scene.cluster.kill(0);
        let (of_cluster, config) = (scene.cluster.disk(0), scene.cluster.config(0));
        let mut ports = Ports::reserve(scene.seed)?;
        let own = [ports.take(), ports.take()];
        expect(&["belongs to cluster", "--data"], &refusal_of(&arguments(&of_cluster, own)).await?)?;

        let elsewhere = scene.cluster.folder().join("standalone");
        std::fs::create_dir_all(&elsewhere).map_err(Failure::of("make a folder"))?;
        drop(Standalone::start(&elsewhere, own).await?);
        let text = std::fs::read_to_string(&config).map_err(Failure::of("read a configuration"))?;
        let other = elsewhere.join("node.toml");
        let text = text.replace(&of_cluster.display().to_string(), &elsewhere.join("data").display().to_string());
        std::fs::write(&other, text).map_err(Failure::of("write a configuration"))?;
        let refusal = refusal_of(&["--config".to_owned(), other.display().to_string()]).await?;
        expect(&["belongs to a standalone node", "standalone --data"], &refusal)
    })
}

/// The bytes of every file below a folder, and nothing for each folder.
fn files_below(folder: &Path) -> std::io::Result<BTreeMap<PathBuf, Vec<u8>>> {
    let mut files = BTreeMap::from([(folder.to_owned(), Vec::new())]);
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        files.extend(if path.is_dir() { files_below(&path)? } else { [(path.clone(), std::fs::read(&path)?)].into() });
    }
    Ok(files)
}

#[test]
fn data_of_record_format_1_is_refused_untouched() -> Result<(), Failure> {
    play("data_of_record_format_1_is_refused_untouched", Options::one_node(1), async |scene| {
        scene.cluster.kill(0);
        scene.cluster.replace_disk(0, &Path::new(env!("CARGO_MANIFEST_DIR")).join("../storage-node/testdata/format/v1/disk"))?;
        let (data, mut ports) = (scene.cluster.disk(0), Ports::reserve(scene.seed)?);
        let before = files_below(&data).map_err(Failure::of("read the folder"))?;
        for line in
            [with(vec!["--config".to_owned()], &[scene.cluster.config(0).display()]), arguments(&data, [ports.take(), ports.take()])]
        {
            expect(&["record format 1", "was not changed", "strata-follow copy"], &refusal_of(&line).await?)?;
        }
        Failure::unless(files_below(&data).is_ok_and(|after| after == before), || "the refusal has changed the folder".to_owned())
    })
}

#[tokio::test]
async fn files_from_windows_let_the_same_clients_in() -> Result<(), Failure> {
    let folder = tempfile::tempdir().map_err(Failure::of("make a folder"))?;
    let authority = Authority::create(folder.path())?;
    let (identity, path) = (authority.sign("node")?, |name: &str| folder.path().join(name));
    let read = |path: &Path| std::fs::read_to_string(path).map_err(Failure::of("read a certificate"));
    let texts = [
        ("password-file", "sesame\n".to_owned()),
        ("users-file", "user ada on >lovelace ~* &* alldbs +@all\n".to_owned()),
        ("tls-certificate", read(&identity.certificate)?),
        ("tls-key", read(&identity.key)?),
    ];
    let mut ports = Ports::reserve(u64::from(std::process::id()))?;
    for is_utf16 in [false, true] {
        let (port, mut flags) = (ports.take(), Vec::new());
        for (flag, text) in &texts {
            let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
            let bytes = if is_utf16 { text.encode_utf16().flat_map(u16::to_le_bytes).collect() } else { text.into_bytes() };
            std::fs::write(path(flag), bytes).map_err(Failure::of("write a file"))?;
            flags.extend([format!("--{flag}"), path(flag).display().to_string()]);
        }
        let _ward = Ward::start(&node_binary()?, with(arguments(&path("data"), [port, ports.take()]), &flags), &path("log"))?;
        let trusted = redis::TlsCertificates { client_tls: None, root_cert: Some(read(authority.certificate())?.into_bytes()) };
        for login in [":sesame", "ada:lovelace"] {
            let client = redis::Client::build_with_tls(format!("rediss://{login}@127.0.0.1:{port}/"), trusted.clone());
            let client = client.map_err(Failure::of("make a client"))?;
            let connect = async || client.get_multiplexed_async_connection().await.map(drop).map_err(|error| error.to_string());
            wait::until(START_DEADLINE, "the client is let in", connect).await?;
        }
    }
    Ok(())
}

#[tokio::test]
async fn the_log_names_users_whose_scripts_depend_on_the_feature_level() -> Result<(), Failure> {
    let folder = tempfile::tempdir().map_err(Failure::of("make a folder"))?;
    let (mut ports, users) = (Ports::reserve(u64::from(std::process::id()))?, folder.path().join("users").display().to_string());
    let text = "user default on nopass ~* &* +@all\nuser checkout on >sesame ~* +@read +@write\n";
    std::fs::write(&users, text).map_err(Failure::of("write a file"))?;
    let node = Standalone::start_with(folder.path(), [ports.take(), ports.take()], &["--users-file", &users]).await?;
    node.client(Door::Plain).ask(cmd("ACL").arg("SETUSER").arg("worker").arg("on").arg("+@write")).await.map_err(Failure::Broken)?;
    let is_logged = async || {
        let log = std::fs::read_to_string(folder.path().join("log")).unwrap_or_default();
        if log.contains("checkout, worker") && log.contains("+eval +evalsha +fcall") { Ok(()) } else { Err(log) }
    };
    wait::until(START_DEADLINE, "the log names both users and the remedy", is_logged).await
}

/// Starts a node and kills it; returns the level by which builds refuse its folder, and the level in effect.
async fn levels_after(folder: &Path, ports: [u16; 2], flags: &[&str]) -> Result<[u64; 2], Failure> {
    let node = Standalone::start_with(folder, ports, flags).await?;
    // An acknowledged write comes after everything that the start has stored.
    node.client(Door::Plain).ask(cmd("INCR").arg("starts")).await.map_err(Failure::Broken)?;
    drop(node);
    let identity = Identity::load(&folder.join("data")).map_err(Failure::of("read the identity"))?;
    let identity = identity.ok_or_else(|| Failure::broken("the folder has no identity"))?;
    Ok([identity.format.into(), identity.catalog["featureLevel"].as_u64().unwrap_or(1)])
}

#[tokio::test]
async fn a_new_folder_has_the_newest_level_and_an_old_one_keeps_its_own() -> Result<(), Failure> {
    let [new, old] = [(); 2].map(|()| tempfile::tempdir().expect("a folder can be made"));
    let mut ports = Ports::reserve(u64::from(std::process::id()))?;
    let own = [ports.take(), ports.take()];
    let (newest, text) = (u64::from(FeatureLevel::NEWEST.0), FeatureLevel::NEWEST.to_string());
    assert_eq!(levels_after(new.path(), own, &[]).await?, [newest; 2]);
    assert_eq!(levels_after(old.path(), own, &["--feature-level", "1"]).await?, [1; 2]);
    assert_eq!(levels_after(old.path(), own, &[]).await?, [1; 2]);
    for flags in [&["--feature-level", &text][..], &["--feature-level", &text], &[]] {
        assert_eq!(levels_after(old.path(), own, flags).await?, [newest; 2]);
    }
    let at = |level: &str| with(arguments(&old.path().join("data"), own), &["--feature-level", level]);
    expect(&["--feature-level is 1", "cannot be lowered"], &refusal_of(&at("1")).await?)?;
    expect(&["--feature-level", &format!("1 to {newest}")], &refusal_of(&at("99")).await?)
}

#[tokio::test]
async fn a_node_divides_its_memory_and_its_descriptors_or_says_what_it_needs() -> Result<(), Failure> {
    let folder = tempfile::tempdir().map_err(Failure::of("make a folder"))?;
    let mut ports = Ports::reserve(u64::from(std::process::id()))?;
    let (own, data, prlimit) = ([ports.take(), ports.take()], folder.path().join("data"), Path::new("prlimit"));
    let binary = node_binary()?.display().to_string();
    let line = |files: &str, memory: &str| {
        with(vec![format!("--nofile={files}"), binary.clone()], &with(arguments(&data, own), &["--memory", memory]))
    };
    expect(&["--memory is 64MiB", "128MiB or more"], &refusal_by(prlimit, &line("1024", "64m")).await?)?;
    expect(&["--memory is 1048576GiB", "or less"], &refusal_by(prlimit, &line("1024", "1024TiB")).await?)?;
    expect(&["--memory", "such as 512MiB"], &refusal_by(prlimit, &line("1024", "lots")).await?)?;
    expect(&["open files is 100", "raise it to 20000", "ulimit -n"], &refusal_by(prlimit, &line("100", "512MiB")).await?)?;
    Failure::unless(!data.exists(), || "a node that was refused left a folder behind".to_owned())?;

    // Only the soft limit is too low.
    let ward = Ward::start(prlimit, line("100:1024", "512MiB"), &folder.path().join("log"))?;
    let node = Standalone::until_serving(folder.path(), own, ward).await?;
    let info = node.client(Door::Plain).ask(&cmd("INFO")).await.map_err(Failure::Broken)?;
    let fields = ["maxclients:512", "memory_budget:536870912", "block_cache_budget:187695104", "write_buffer_budget:63963136"];
    expect(&fields, &format!("{info:?}"))?;
    let log = std::fs::read_to_string(folder.path().join("log")).map_err(Failure::of("read its log"))?;
    expect(&["179MiB", "only 512 client connections"], &log)
}

/// Sends bytes as they are, and returns all that comes back until the node closes the connection, or stops for a moment.
async fn exchange(port: u16, sent: &[u8]) -> Result<String, Failure> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).await.map_err(Failure::of("connect"))?;
    stream.write_all(sent).await.map_err(Failure::of("send"))?;
    stream.shutdown().await.map_err(Failure::of("send"))?;
    let mut heard = Vec::new();
    let read = tokio::time::timeout(START_DEADLINE, stream.read_to_end(&mut heard)).await;
    // A connection that is closed with bytes unread is reset.
    let _ = read.map_err(|_| Failure::broken("the connection stays open"))?;
    Ok(String::from_utf8_lossy(&heard).into_owned())
}

#[tokio::test]
async fn what_is_refused_has_no_effect() -> Result<(), Failure> {
    let folder = tempfile::tempdir().map_err(Failure::of("make a folder"))?;
    let mut ports = Ports::reserve(u64::from(std::process::id()))?;
    let node = Standalone::start(folder.path(), [ports.take(), ports.take()]).await?;
    let port = node.ports[0];
    let heard = exchange(port, b"POST / HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\nSET web 1\r\n").await?;
    Failure::unless(heard.is_empty(), || format!("a browser's request was answered: {heard}"))?;
    let heard =
        exchange(port, b"MULTI\r\nSET in 1\r\nNONSENSE\r\nEXEC\r\nMULTI\r\nSET out 1\r\nDISCARD\r\nMULTI\r\nSET after 1\r\nEXEC\r\n")
            .await?;
    Failure::unless(heard.contains("\r\n-EXECABORT ") && heard.ends_with("*1\r\n+OK\r\n"), || {
        format!("transactions were answered: {heard}")
    })?;
    let mut client = node.client(Door::Plain);
    let found = client.ask(cmd("EXISTS").arg("web").arg("in").arg("out").arg("after")).await.map_err(Failure::Broken)?;
    Failure::unless(found == Value::Int(1), || format!("only what the last transaction wrote should be there: {found:?}"))?;
    let info = client.ask(cmd("INFO").arg("keyspace")).await.map_err(Failure::Broken)?;
    Failure::unless(format!("{info:?}").contains("db0:keys=1,"), || format!("INFO should count one key: {info:?}"))
}

#[tokio::test]
async fn a_folder_keeps_the_number_of_shards_that_it_was_created_with() -> Result<(), Failure> {
    let folder = tempfile::tempdir().map_err(Failure::of("make a folder"))?;
    let mut ports = Ports::reserve(u64::from(std::process::id()) + 71)?;
    let ports = [ports.take(), ports.take()];
    let node = Standalone::start_with(folder.path(), ports, &["--shards", "5"]).await?;
    let pairs: Vec<(u32, u32)> = (0..100).map(|key| (key, key)).collect();
    node.client(Door::Plain).ask(cmd("MSET").arg(&pairs)).await.map_err(Failure::Broken)?;

    let node = node.crash().await?;
    assert_eq!(node.client(Door::Plain).ask(&cmd("DBSIZE")).await, Ok(Value::Int(100)));
    let slots = node.client(Door::Cluster).ask(cmd("CLUSTER").arg("SLOTS")).await;
    assert!(matches!(&slots, Ok(Value::Array(ranges)) if ranges.len() == 5), "{slots:?}");
    drop(node);
    for (shards, words) in [("1", "the data has 5"), ("6", "the data has 5"), ("0", "1..=256"), ("257", "1..=256")] {
        expect(&["--shards", words], &refusal_of(&with(arguments(&folder.path().join("data"), ports), &["--shards", shards])).await?)?;
    }
    Ok(())
}
