//! Small inputs whose results libraries rely on.

use super::{Servers, on_both, until_reply};
use std::collections::BTreeMap;
use strata_e2e::failure::Failure;

#[test]
fn small_inputs_have_the_results_of_redis() -> Result<(), Failure> {
    on_both("small_inputs_have_the_results_of_redis", async |servers: &Servers| {
        random_members_are_uniform_after_pops(servers).await?;
        watch_notices_a_key_that_came_and_went(servers).await?;
        small_collections_have_the_order_of_redis(servers).await?;
        reading_and_writing_do_not_include_scripts(servers).await?;
        a_script_that_sorts_for_ever_is_stopped(servers).await
    })
}

async fn random_members_are_uniform_after_pops(servers: &Servers) -> Result<(), Failure> {
    let mut client = servers.client().await?;
    client.fill("SADD lots", (0..1_000).map(|nth| format!("m{nth}"))).await?;
    let popped = client.call("SPOP lots 400").await?;
    client.expect("SCARD lots", "600").await?;
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for member in client.run(&["SRANDMEMBER lots"; 1_000]).await? {
        Failure::unless(!popped.items().contains(&member), || format!("{member} was popped, and is drawn"))?;
        *counts.entry(member.to_string()).or_default() += 1;
    }
    // Uniform draws find about 487 members. They miss either bound less than once in a hundred million runs.
    let most = counts.values().copied().max().unwrap_or_default();
    Failure::unless(most <= 15 && counts.len() >= 420, || format!("1,000 draws found {} members, and one {most} times", counts.len()))
}

async fn watch_notices_a_key_that_came_and_went(servers: &Servers) -> Result<(), Failure> {
    let mut client = servers.client().await?;
    for mut other in servers.clients().await? {
        client.expect("WATCH {w}lock", "OK").await?;
        other.expect_each(&[("SET {w}lock 1", "OK"), ("DEL {w}lock", "1")]).await?;
        client.expect_each(&[("MULTI", "OK"), ("INCR {w}runs", "QUEUED"), ("EXEC", "nil")]).await?;
    }
    client.expect_each(&[("WATCH {w}lock", "OK"), ("MULTI", "OK"), ("INCR {w}runs", "QUEUED"), ("EXEC", "[1]")]).await
}

async fn small_collections_have_the_order_of_redis(servers: &Servers) -> Result<(), Failure> {
    let conversation = [
        ("HSET hash pear 1 apple 2 quince 3 fig 4", "4"),
        ("HSET hash apple 5 date 6", "1"),
        ("HDEL hash pear", "1"),
        ("HSET hash pear 7", "1"),
        ("HKEYS hash", "[apple quince fig date pear]"),
        ("HVALS hash", "[5 3 4 6 7]"),
        ("HGETALL hash", "[apple 5 quince 3 fig 4 date 6 pear 7]"),
        ("ZADD ranks 3 apple 1 quince 4 fig 2 pear 5 date", "5"),
        ("ZSCAN ranks 0", "[0 [quince 1 pear 2 apple 3 fig 4 date 5]]"),
        ("SADD numbers 10 -3 200 9 0 -20", "6"),
        ("SMEMBERS numbers", "[-20 -3 0 9 10 200]"),
    ];
    servers.client().await?.expect_each(&conversation).await
}

async fn reading_and_writing_do_not_include_scripts(servers: &Servers) -> Result<(), Failure> {
    servers.client().await?.expect("ACL SETUSER worker on >secret ~* +@read +@write", "OK").await?;
    let mut worker = servers.client().await?;
    until_reply(&mut worker, "AUTH worker secret", "OK").await?;
    worker.expect_each(&[("SET allowed 1", "OK"), ("GET allowed", "1")]).await?;
    for line in [r#"EVAL "return 1" 0"#, r#"EVAL_RO "return 1" 0"#, "FCALL any 0"] {
        worker.expect(line, "-NOPERM").await?;
    }
    Ok(())
}

async fn a_script_that_sorts_for_ever_is_stopped(servers: &Servers) -> Result<(), Failure> {
    let script = "local t = {} for i = 1, 100000 do t[i] = i * 7919 % 100003 end while true do table.sort(t) end";
    let mut client = servers.client().await?;
    let reply = client.call(&format!(r#"EVAL "{script}" 1 sorted"#)).await?;
    // On a busy machine the command's deadline comes before the script has had its CPU time.
    ["-did not answer in time", "-was not executed", "-no leader confirmed it in time"]
        .iter()
        .fold(reply.check("an endless script", "-script was stopped"), |checked, late| {
            checked.or_else(|failure| reply.check("an endless script", late).map_err(|_| failure))
        })?;
    until_reply(&mut client, "SET sorted no", "OK").await
}
