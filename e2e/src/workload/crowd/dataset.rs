//! The keys that a crowd reads, and the replies that it expects for them.

use super::wire::{bulk, command};
use crate::{
    failure::Failure,
    harness::resp::{Connection, Reply},
};
use fastrand::Rng;
use std::sync::Arc;

/// The key of a string of 1 MB.
pub const LARGE_KEY: &str = "large";

/// The key of a hash of 1.7 MB, with 340 bytes in each field and its value.
pub const HASH_KEY: &str = "hash";

/// The key of a string of 100 kB.
pub(super) const MEDIUM_KEY: &str = "medium";

/// The key of a string that is its own value.
pub(super) const SMALL_KEY: &str = "small";

const HASH_FIELDS: usize = 5_000;

/// The values that were written, and the replies that return them.
pub struct Dataset {
    pub(super) large: String,
    pub(super) large_reply: Vec<u8>,
    pub(super) medium: String,
    pub(super) medium_reply: Vec<u8>,
    pub(super) hash_reply: Vec<u8>,
}

impl Dataset {
    /// Writes the keys through a port of this machine. The values are random, so that they hardly compress, and the same in every run.
    pub async fn write(port: u16) -> Result<Arc<Dataset>, Failure> {
        let mut rng = Rng::with_seed(1);
        let mut text = |bytes: usize| (0..bytes).map(|_| rng.alphanumeric()).collect::<String>();
        let (large, medium) = (text(1_000_000), text(100_000));
        let fields: Vec<String> = (0..HASH_FIELDS).map(|field| format!("{field:010} {}", text(330))).collect();
        let mut client = Connection::open(port).await?;
        client
            .run(&[format!("SET {LARGE_KEY} {large}"), format!("SET {MEDIUM_KEY} {medium}"), format!("SET {SMALL_KEY} {SMALL_KEY}")])
            .await?;
        client.fill(&format!("HSET {HASH_KEY}"), fields.iter().cloned()).await?;

        // The node chooses the order of the fields, and keeps it while the hash does not change.
        let replies = client.run(&[format!("HGETALL {HASH_KEY}")]).await?;
        let words: Vec<String> = replies[0].items().iter().map(Reply::to_string).collect();
        let mut returned: Vec<String> = words.chunks(2).map(|pair| pair.join(" ")).collect();
        returned.sort_unstable();
        Failure::unless(returned == fields, || "HGETALL does not return the fields that were written".to_owned())?;
        let hash_reply = command(&words.iter().map(String::as_str).collect::<Vec<_>>());
        Ok(Arc::new(Dataset { large_reply: bulk(&large), large, medium_reply: bulk(&medium), medium, hash_reply }))
    }
}
