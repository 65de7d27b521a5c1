//! Transactions while leaders die: money that is moved between accounts is neither made nor lost.

mod commands;
mod under_faults;

use redis::{Cmd, Value, cmd};
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::Relaxed},
};
use std::time::Duration;
use strata_e2e::{
    failure::Failure,
    harness::{
        process::{Options, ProcessCluster},
        wait,
    },
    say::say,
    scene::play,
    workload::client::{Door, Endpoints, RedisClient},
};
use tokio::task::JoinSet;

const ACCOUNTS: usize = 5;
const EACH: i64 = 100;
const CLIENTS: usize = 6;

/// As many as a cluster has by default.
pub const SHARDS: u16 = 16;

/// Founds a cluster whose default table has `transactions: Table`.
pub async fn found(cluster: &ProcessCluster) -> Result<(), Failure> {
    cluster.bootstrap().await?;
    cluster.span_shards(true).await
}

fn account(number: usize) -> String {
    format!("{{bank}}:{number}")
}

fn number(value: &Value) -> Result<i64, String> {
    match value {
        Value::BulkString(digits) => String::from_utf8_lossy(digits).parse().map_err(|_| format!("{value:?} is no balance")),
        other => Err(format!("{other:?} is no balance")),
    }
}

/// Moves money by WATCH: true if it was moved, false if somebody else wrote first. After an error nobody knows what the connection believes.
async fn transfer(client: &mut RedisClient, (from, to): (usize, usize), amount: i64) -> Result<bool, String> {
    let ask = async |client: &mut RedisClient, command: &Cmd| client.ask(command).await;
    ask(client, cmd("WATCH").arg(account(from)).arg(account(to))).await?;
    let has = number(&ask(client, cmd("GET").arg(account(from))).await?)?;
    let other = number(&ask(client, cmd("GET").arg(account(to))).await?)?;
    ask(client, &cmd("MULTI")).await?;
    ask(client, cmd("SET").arg(account(from)).arg(has - amount)).await?;
    ask(client, cmd("SET").arg(account(to)).arg(other + amount)).await?;
    ask(client, &cmd("EXEC")).await.map(|reply| reply != Value::Nil)
}

async fn total(client: &mut RedisClient) -> Result<i64, String> {
    let accounts: Vec<String> = (0..ACCOUNTS).map(account).collect();
    match client.ask(cmd("MGET").arg(accounts)).await? {
        Value::Array(balances) => balances.iter().map(number).sum(),
        other => Err(format!("{other:?}")),
    }
}

#[test]
fn transactions_move_money_and_make_none() -> Result<(), Failure> {
    play("transactions_move_money_and_make_none", Options::three_nodes(4), async |scene| {
        scene.cluster.bootstrap().await?;
        let mut client = scene.client(Door::Plain, 0);
        for nth in 0..ACCOUNTS {
            let written = client.ask(cmd("SET").arg(account(nth)).arg(EACH)).await;
            Failure::unless(written == Ok(Value::Okay), || format!("SET answers {written:?}"))?;
        }
        let (moved, refused) = (Arc::new(AtomicUsize::new(0)), Arc::new(AtomicUsize::new(0)));
        let endpoints: Arc<Endpoints> = Arc::new(scene.endpoints());
        let mut clients = JoinSet::new();
        for nth in 0..CLIENTS {
            let (endpoints, moved, refused) = (endpoints.clone(), moved.clone(), refused.clone());
            clients.spawn(async move {
                let (mut client, mut tries) = (RedisClient::new(Door::Plain, endpoints.clone(), nth), nth);
                loop {
                    tries += 1;
                    let accounts = (tries % ACCOUNTS, (tries * 7 + 1) % ACCOUNTS);
                    if accounts.0 == accounts.1 {
                        continue;
                    }
                    match transfer(&mut client, accounts, 1 + tries as i64 % 3).await {
                        Ok(true) => drop(moved.fetch_add(1, Relaxed)),
                        Ok(false) => drop(refused.fetch_add(1, Relaxed)),
                        Err(_) => {
                            client = RedisClient::new(Door::Plain, endpoints.clone(), tries);
                            wait::pause(Duration::from_millis(20)).await;
                        }
                    }
                }
            });
        }
        for node in scene.cluster.indexes().chain(scene.cluster.indexes()) {
            let before = moved.load(Relaxed);
            let has_moved = async || if moved.load(Relaxed) > before + 100 { Ok(()) } else { Err("transfers stand still".to_owned()) };
            wait::until(Duration::from_secs(60), "100 more transfers", has_moved).await?;
            scene.cluster.kill(node);
            scene.cluster.restart(node).await?;
            scene.cluster.until_whole().await?;
            // A reader sees no transfer in its middle.
            for _ in 0..50 {
                let total = total(&mut client).await;
                Failure::unless(!matches!(total, Ok(total) if total != ACCOUNTS as i64 * EACH), || format!("the accounts hold {total:?}"))?;
            }
        }
        clients.shutdown().await;
        let mut client = scene.client(Door::Plain, 0);
        let total = total(&mut client).await;
        let (moved, refused) = (moved.load(Relaxed), refused.load(Relaxed));
        say(format!("transfers: moved={moved} refused_by_watch={refused}"));
        Failure::unless(refused > 0, || "no two transfers ever met".to_owned())?;
        Failure::unless(total == Ok(ACCOUNTS as i64 * EACH), || format!("after {moved} transfers the accounts hold {total:?}"))
    })
}
