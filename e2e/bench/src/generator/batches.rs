//! A closed loop in batches: each connection writes `depth` requests together, and waits for all their replies.
//!
//! A connection belongs to one node and asks for the keys of that node, as a smart client's pool does. A refusal, such as MOVED, is counted
//! and makes it look where its keys are now.

use super::{
    Ledger, Load, REFUSED_PAUSE, Tally, Work,
    commands::{Commands, Keys},
    next_seed, noise,
    routes::Routes,
    window::Window,
    within_deadline,
    zipf::Zipf,
};
use std::{
    cell::RefCell,
    rc::Rc,
    time::{Duration, Instant},
};
use strata_e2e::{
    failure::Failure,
    harness::{
        resp::{Connection, Error},
        wait,
    },
};
use tokio::{sync::RwLock, task::LocalSet};

/// Runs a load; `begins` and `ends` are called at the edges of its measured part.
pub async fn run(
    load: Load,
    routes: Routes,
    (warm, length): (Duration, Duration),
    begins: impl FnOnce(),
    ends: impl FnOnce(),
) -> Result<Tally, Failure> {
    drive(load, routes, async |shared| Ok(shared.ledger.measure(warm, length, begins, ends).await)).await
}

/// Like [`run`], but no request is in flight at either edge, so the server works on exactly the requests that are counted.
/// Otherwise a thousand requests in flight would blur a measurement that has only some thousands.
pub async fn run_drained(
    load: Load,
    routes: Routes,
    (warm, length): (Duration, Duration),
    begins: impl FnOnce(),
    ends: impl FnOnce(),
) -> Result<Tally, Failure> {
    drive(load, routes, async |shared| {
        wait::pause(warm).await;
        let drained = within_deadline(shared.in_flight.write()).await?;
        shared.ledger.tally.take();
        begins();
        let start = Instant::now();
        drop(drained);
        wait::pause(length).await;
        shared.ledger.is_over.set(true);
        let _drained = within_deadline(shared.in_flight.write()).await?;
        ends();
        Ok(Tally { seconds: start.elapsed().as_secs_f64(), ..shared.ledger.tally.take() })
    })
    .await
}

/// Runs the connections of a load until `measure` ends it.
async fn drive(load: Load, routes: Routes, measure: impl AsyncFnOnce(&Shared) -> Result<Tally, Failure>) -> Result<Tally, Failure> {
    let shared = Rc::new(Shared {
        load,
        seed: if matches!(load.work, Work::Get | Work::Set) { 0 } else { next_seed() },
        zipf: matches!(load.work, Work::Skewed { .. }).then(|| Zipf::over(routes.node(0).1)),
        routes: RefCell::new(Rc::new(routes)),
        ledger: Ledger::default(),
        noise: noise(1),
        in_flight: RwLock::new(()),
    });
    let tasks = LocalSet::new();
    for index in 0..load.connections {
        let shared = shared.clone();
        tasks.spawn_local(async move { connection(index, &shared).await });
    }
    let tally = tasks.run_until(measure(&shared)).await?;
    within_deadline(tasks).await?;
    Ok(tally)
}

struct Shared {
    load: Load,
    /// Each connection adds its number.
    seed: u64,
    zipf: Option<Zipf>,
    /// A connection shares this lock while it waits for replies, so taking it exclusively drains them all.
    in_flight: RwLock<()>,
    routes: RefCell<Rc<Routes>>,
    ledger: Ledger,
    noise: Vec<u8>,
}

async fn connection(index: usize, shared: &Shared) {
    let mut seed = shared.seed + index as u64;
    while !shared.ledger.is_over() {
        let routes = shared.routes.borrow().clone();
        let (node, keys) = routes.node(index);
        let keys = shared.zipf.as_ref().map_or(Keys::Uniform(keys), Keys::Zipf);
        let mut window = Window::new(Commands::new(shared.load.work, keys, &shared.noise, shared.load.value_bytes, seed));
        if serve(shared, &routes, node, &mut window).await.is_ok() {
            return;
        }
        // Whatever broke it: it is counted, and the place of the keys is asked for again.
        seed = window.workload.seed();
        shared.ledger.refused(1);
        wait::pause(REFUSED_PAUSE).await;
        if let Ok(newer) = routes.again().await {
            *shared.routes.borrow_mut() = Rc::new(newer);
        }
    }
}

/// Asks until the load is over, or a request is refused.
async fn serve(shared: &Shared, routes: &Routes, node: &str, window: &mut Window<Commands<'_>>) -> Result<(), Error> {
    let (mut connection, depth) = (Connection::connect(node, None).await?, shared.load.depth);
    if routes.are_replicas_read() {
        connection.ask(&["READONLY"]).await?;
    }
    while !shared.ledger.is_over() {
        let _in_flight = shared.in_flight.read().await;
        window.queue(depth, connection.output());
        let sent = Instant::now();
        let refused = window.exchange(&mut connection).await?.min(depth);
        shared.ledger.answered(depth - refused, sent);
        if refused > 0 {
            shared.ledger.refused(refused);
            return Err(Error::Refused("a request was refused".to_owned()));
        }
    }
    Ok(())
}
