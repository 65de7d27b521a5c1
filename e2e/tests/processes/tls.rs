//! TLS and a file of users on the client ports.

use crate::follow::servers::{Redis, SOON};
use redis::{aio::MultiplexedConnection, cmd};
use std::{fs, path::PathBuf, time::Duration};
use strata_e2e::{
    failure::Failure,
    harness::{
        certificates::Authority,
        child::Ward,
        node_process::{built, node_binary},
        ports::Ports,
        redis_server::RedisServer,
        socket::Socket,
        wait,
    },
    say::say,
    workload::logins::{Login, pem},
};

const ADMIN: &str = "user admin on >secret ~* &* +@all\n";

/// A standalone node with mutual TLS, whose folder has the files of a Kubernetes Secret.
struct Guarded {
    _node: Ward,
    folder: tempfile::TempDir,
    ports: Ports,
    port: u16,
    login: Login,
}

impl Guarded {
    async fn start(users: &str) -> Result<Guarded, Failure> {
        let folder = tempfile::tempdir().map_err(Failure::of("make a folder"))?;
        let authority = Authority::create(folder.path())?;
        let (identity, trusted) = (authority.sign("tls")?, pem(authority.certificate())?);
        for (name, text) in [("ca.crt", &*trusted), ("tls.crt", &pem(&identity.certificate)?), ("users", users), ("password", "secret")] {
            fs::write(folder.path().join(name), text).map_err(Failure::of("write a file"))?;
        }
        let mut ports = Ports::reserve(u64::from(std::process::id()))?;
        let (at, port, second) = (folder.path().display(), ports.take(), ports.take());
        let line = format!(
            "standalone --data {at}/data --port {port} --cluster-port {second} --users-file {at}/users --tls-certificate {at}/tls.crt \
             --tls-key {at}/tls.key --tls-client-ca {at}/ca.crt"
        );
        let _node = Ward::start(&node_binary()?, line.split(' '), &folder.path().join("log"))?;
        let login = Login { credentials: "admin:secret".to_owned(), trusted, identity: Some(identity) };
        let node = Guarded { _node, folder, ports, port, login };
        wait::until(SOON, "the node lets its admin in", async || node.connect(&node.login).await.map_err(|failure| failure.to_string()))
            .await?;
        Ok(node)
    }

    fn file(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn user(&self, credentials: &str) -> Login {
        Login { credentials: credentials.to_owned(), ..self.login.clone() }
    }

    async fn connect(&self, login: &Login) -> Result<MultiplexedConnection, Failure> {
        login.connect(&format!("127.0.0.1:{}", self.port)).await.map_err(Failure::of("connect"))
    }

    async fn until_logged(&self, log: &str, words: &str) -> Result<(), Failure> {
        wait::until(SOON, &format!("{log} says {words:?}"), async || {
            wait::pause(Duration::from_millis(50)).await;
            let text = fs::read_to_string(self.file(log)).unwrap_or_default();
            if text.contains(words) { Ok(()) } else { Err(text) }
        })
        .await
    }
}

#[tokio::test]
async fn only_clients_with_tls_a_certificate_and_a_user_get_in() -> Result<(), Failure> {
    let node = Guarded::start(ADMIN).await?;
    let mut plain = Socket::connect(node.port).await?;
    plain.say(b"AUTH admin secret\r\n").await?;
    assert!(plain.hear_line().await?.starts_with("-ERR this port requires TLS"));
    for login in [Login { identity: None, ..node.login.clone() }, node.user("admin:wrong"), node.user("default:any")] {
        assert!(node.connect(&login).await.is_err(), "{}", login.credentials);
    }
    // Larger than the buffers of the socket and of TLS: its end must not stay in one.
    let (mut admin, large) = (node.connect(&node.login).await?, vec![7_u8; 6 << 20]);
    assert!(cmd("ECHO").arg(&large).query_async::<Vec<u8>>(&mut admin).await.is_ok_and(|echo| echo == large));
    Ok(())
}

#[tokio::test]
async fn the_file_alone_says_what_its_users_are() -> Result<(), Failure> {
    let node = Guarded::start(&format!("{ADMIN}user ada on >hers ~* +ping\nuser default on >weak +ping")).await?;
    let (mut admin, mut ada) = (node.connect(&node.login).await?, node.connect(&node.user("ada:hers")).await?);
    let default = node.connect(&node.user("default:weak")).await?;
    for (user, is_allowed) in [("ada", false), ("default", false), ("eve", true)] {
        assert_eq!(cmd("ACL").arg(&["SETUSER", user, "on", ">other"]).exec_async(&mut admin).await.is_ok(), is_allowed, "{user}");
    }
    fs::write(node.file("users"), "user admin on mistyped").map_err(Failure::of("write users"))?;
    node.until_logged("log", "line 1, rule 2").await?;
    cmd("PING").exec_async(&mut ada).await.map_err(Failure::of("go on beside a malformed file"))?;

    fs::write(node.file("users"), ADMIN).map_err(Failure::of("write users"))?;
    for mut removed in [ada, default] {
        let is_closed =
            async || cmd("PING").exec_async(&mut removed).await.err().filter(|error| error.is_io_error()).ok_or("it is open".to_owned());
        wait::until(SOON, "the connection of a removed user ends", is_closed).await?;
    }
    assert!(node.connect(&node.user("ada:hers")).await.is_err(), "ACL SETUSER must not have stored her");
    node.connect(&node.user("eve:other")).await?;
    cmd("PING").exec_async(&mut admin).await.map_err(Failure::of("keep the connection of another user"))
}

#[tokio::test]
async fn a_redis_is_followed_with_tls_on_both_sides() -> Result<(), Failure> {
    if !RedisServer::is_installed() {
        say("skipped: a_redis_is_followed_with_tls_on_both_sides: redis-server is not installed");
        return Ok(());
    }
    let mut node = Guarded::start(ADMIN).await?;
    let (plain, secure, at) = (node.ports.take(), node.ports.take(), node.folder.path().display());
    let options = format!("--tls-port {secure} --tls-cert-file {at}/tls.crt --tls-key-file {at}/tls.key --tls-ca-cert-file {at}/ca.crt");
    let mut source = Redis::start(node.folder.path(), plain, &options).await?;
    source.client.repeat(5_000, "SET before:# #").await?;
    let start = |line: String, log| Ward::start(&built("strata-follow")?, line.split(' '), &node.file(log));
    let _untrusting = start(format!("report --from rediss://localhost:{secure} --patience-seconds 1"), "report")?;
    node.until_logged("report", "--from-tls-dir").await?;

    let to = format!("--to rediss://admin@127.0.0.1:{} --to-tls-dir {at} --to-password-file {at}/password", node.port);
    let _sync = start(format!("sync --from rediss://localhost:{secure} --from-tls-dir {at} {to} --work-dir {at}"), "sync")?;
    node.until_logged("sync", "ready to cut over").await?;
    source.client.repeat(5_000, "SET after:# #").await?;
    let mut target = node.connect(&node.login).await?;
    let has_all = async || match cmd("KEYS").arg("[ab]*:*").query_async::<Vec<String>>(&mut target).await.map(|keys| keys.len()) {
        Ok(10_000) => Ok(()),
        other => Err(format!("{other:?}")),
    };
    wait::until(SOON, "the target has all keys", has_all).await
}
