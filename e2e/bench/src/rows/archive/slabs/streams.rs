//! Conversations that go on while their old messages are never read.

use super::{STREAMS, Tiered};
use crate::{Ground, tell};
use std::time::Duration;
use strata_e2e::{
    failure::Failure,
    harness::{process::Options, resp::Connection, wait},
};

const CONVERSATIONS: u64 = 200;
const ENTRY_BYTES: u64 = 200;

/// Appends one entry to each stream. Its text is random, so it hardly compresses.
async fn append(connection: &mut Connection, id: &str, rng: &mut fastrand::Rng) -> Result<(), Failure> {
    let mut text = || std::iter::repeat_with(|| rng.alphanumeric()).take(ENTRY_BYTES as usize).collect::<String>();
    let lines: Vec<String> = (0..CONVERSATIONS).map(|stream| format!("XADD chat:{stream} {id} text {}", text())).collect();
    connection.run(&lines).await.map(drop)
}

pub(super) async fn measure(ground: &mut Ground) -> Result<(), Failure> {
    let entries = ground.wish.slabs.streams_mb * 1_000_000 / ENTRY_BYTES / CONVERSATIONS;
    let tiered = Tiered::start(ground, Options::one_node(ground.wish.shards), Some(60), 16 << 30).await?;
    tiered.found().await?;
    tiered.tier_rows().await?;
    let (mut connection, mut rng) = (tiered.connect().await?, fastrand::Rng::with_seed(1));
    for millis in 1..=entries {
        append(&mut connection, &format!("{millis}-0"), &mut rng).await?;
    }
    let converse = async {
        loop {
            wait::pause(Duration::from_secs(5)).await;
            if let Err(failure) = append(&mut connection, "*", &mut rng).await {
                return failure;
            }
        }
    };
    let old = (entries - 256) * CONVERSATIONS;
    tokio::select! { settled = tiered.until_settled(STREAMS, old / 100 * 99) => settled?, failure = converse => return Err(failure) };
    let mut connection = tiered.connect().await?;
    for stream in 0..CONVERSATIONS {
        let page = connection.call(&format!("XRANGE chat:{stream} {} + COUNT 100", rng.u64(1..entries / 2))).await?;
        Failure::unless(page.items().len() == 100, || format!("a page of old entries is {page}"))?;
    }
    tell(&format!(
        "bench {STREAMS} local={:.1}% page_requests={:.2} append_requests={} ({CONVERSATIONS} streams of {entries} entries)",
        100.0 * tiered.tablet_bytes() as f64 / (entries * CONVERSATIONS * ENTRY_BYTES) as f64,
        tiered.requests(|asked| asked.reads).await as f64 / CONVERSATIONS as f64,
        tiered.requests(|asked| asked.writes).await
    ));
    Ok(())
}
