//! Conversations that go on while their old messages are never read.

use super::{STREAMS, Tiered};
use crate::{Ground, tell};
use std::time::Duration;
use strata_e2e::{
    failure::Failure,
    harness::{process::Options, wait},
};

const CONVERSATIONS: u64 = 200;
const ENTRY_BYTES: u64 = 200;

/// The history is written through so many connections, each for its own streams, and with so many entries of a stream in one pipeline.
const WRITERS: u64 = 4;
const ENTRIES_AT_ONCE: u64 = 10;

/// The command that appends an entry. Its text is random, so it hardly compresses.
fn append(stream: u64, id: &str, rng: &mut fastrand::Rng) -> String {
    let text: String = std::iter::repeat_with(|| rng.alphanumeric()).take(ENTRY_BYTES as usize).collect();
    format!("XADD chat:{stream} {id} text {text}")
}

/// Writes the old entries of one writer's streams.
async fn write_history(tiered: &Tiered, writer: u64, entries: u64) -> Result<(), Failure> {
    let (mut connection, mut rng) = (tiered.connect().await?, fastrand::Rng::with_seed(writer));
    for first in (1..=entries).step_by(ENTRIES_AT_ONCE as usize) {
        let ids = first..=entries.min(first + ENTRIES_AT_ONCE - 1);
        let pairs = (writer..CONVERSATIONS).step_by(WRITERS as usize).flat_map(|stream| ids.clone().map(move |millis| (stream, millis)));
        let lines: Vec<String> = pairs.map(|(stream, millis)| append(stream, &format!("{millis}-0"), &mut rng)).collect();
        connection.run(&lines).await?;
        if writer == 0 && first % 5_000 == 1 {
            tell(&format!("  {STREAMS}: {first} of {entries} entries in each stream"));
        }
    }
    connection.expect(&format!("XLEN chat:{writer}"), &entries.to_string()).await
}

pub(super) async fn measure(ground: &mut Ground) -> Result<(), Failure> {
    let entries = ground.wish.slabs.streams_mb * 1_000_000 / ENTRY_BYTES / CONVERSATIONS;
    let tiered = Tiered::start(ground, Options::one_node(ground.wish.shards), Some(60), 16 << 30).await?;
    tiered.found().await?;
    tiered.tier_rows().await?;
    futures_util::future::try_join_all((0..WRITERS).map(|writer| write_history(&tiered, writer, entries))).await?;
    let (mut connection, mut rng) = (tiered.connect().await?, fastrand::Rng::with_seed(WRITERS));
    let converse = async {
        loop {
            wait::pause(Duration::from_secs(5)).await;
            let lines: Vec<String> = (0..CONVERSATIONS).map(|stream| append(stream, "*", &mut rng)).collect();
            if let Err(failure) = connection.run(&lines).await {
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
