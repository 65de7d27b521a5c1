//! Fills: every key once, in large batches, before a row measures.

use super::{
    Work,
    commands::{Commands, Keys},
    connect, noise,
    routes::Routes,
    window::Window,
};
use std::time::Duration;
use strata_e2e::{
    failure::Failure,
    harness::{resp::Connection, wait},
};

/// Maximum time that a server may refuse one batch of a fill, as it may while its compactions are behind.
const FILL_DEADLINE: Duration = Duration::from_secs(120);

/// Number of commands in each pipeline of a fill.
const FILL_BATCH: usize = 512;

/// Sets every key once.
pub async fn fill(routes: &Routes, value_bytes: usize, mut seed: u64) -> Result<(), Failure> {
    let noise = noise(seed);
    for (node, keys) in routes.nodes() {
        let mut filler = Filler::open(node, Work::Set, &noise, value_bytes, seed).await?;
        for keys in keys.chunks(FILL_BATCH) {
            let refused = filler.send(keys, 0).await?;
            Failure::unless(refused == 0, || format!("{node} refused {refused} of {} SETs that fill it", keys.len()))?;
        }
        seed = filler.window.workload.seed();
    }
    Ok(())
}

/// Sets these keys in their order. A batch that is refused is sent again. Returns the number of refused commands.
pub async fn fill_in_order(node: &str, keys: &[u32], value_bytes: usize) -> Result<u64, Failure> {
    let (noise, mut refusals) = (noise(1), 0);
    let mut filler = Filler::open(node, Work::Set, &noise, value_bytes, 1).await?;
    for keys in keys.chunks(FILL_BATCH) {
        let taken = wait::until(FILL_DEADLINE, "a batch of SETs is taken", async || match filler.send(keys, 0).await {
            Ok(refused @ 1..) => {
                refusals += refused as u64;
                Err(format!("{node} refused {refused}"))
            }
            outcome => Ok(outcome),
        });
        taken.await??;
    }
    Ok(refusals)
}

/// The command that fills the keys of a load.
#[derive(Clone, Copy, Debug)]
pub struct Filling {
    /// One command, written as for [`Work::Commands`].
    pub command: &'static str,
    /// Number of times that it is sent for each key; `N` counts them.
    pub elements: u32,
    /// The length of a value, in bytes.
    pub value_bytes: usize,
    /// Whether each batch is a transaction, for a server that would otherwise fsync for each command of a pipeline.
    pub in_transactions: bool,
}

/// Fills every key of the first node.
pub async fn fill_elements(routes: &Routes, filling: Filling) -> Result<(), Failure> {
    let Filling { command, elements, value_bytes, in_transactions } = filling;
    let ((node, keys), noise) = (routes.node(0), noise(1));
    let mut filler = Filler { in_transactions, ..Filler::open(node, Work::Commands(command), &noise, value_bytes, 1).await? };
    for element in 0..elements {
        for keys in keys.chunks(FILL_BATCH) {
            Failure::unless(filler.send(keys, element).await? == 0, || format!("{node} refused {command}"))?;
        }
    }
    Ok(())
}

struct Filler<'a> {
    node: &'a str,
    connection: Connection,
    window: Window<Commands<'a>>,
    in_transactions: bool,
}

impl<'a> Filler<'a> {
    async fn open(node: &'a str, work: Work, noise: &'a [u8], value_bytes: usize, seed: u64) -> Result<Filler<'a>, Failure> {
        let window = Window::new(Commands::new(work, Keys::InOrder { keys: &[], element: 0 }, noise, value_bytes, seed));
        Ok(Filler { node, connection: connect(node).await?, window, in_transactions: false })
    }

    /// Sends one batch, and returns the number of commands that were refused.
    async fn send(&mut self, keys: &'a [u32], element: u32) -> Result<usize, Failure> {
        let (window, out) = (&mut self.window, self.connection.output());
        window.workload.keys = Keys::InOrder { keys, element };
        if self.in_transactions {
            window.queue_bare("MULTI", out);
        }
        window.queue(keys.len(), out);
        if self.in_transactions {
            window.queue_bare("EXEC", out);
        }
        window.exchange(&mut self.connection).await.map_err(Failure::of(format!("fill {}", self.node)))
    }
}
