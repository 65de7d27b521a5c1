//! `strata-follow sync`: two threads for each primary, one that receives and one that applies. The first failure ends all of them.

mod follower;
mod resume;

use crate::{
    link::Link,
    marker::{self, Claim},
    spool::Spool,
};
use clap::Args;
use follower::Follower;
use resume::Saved;
use std::{
    io::{BufReader, Read},
    path::PathBuf,
    sync::{
        Mutex, OnceLock,
        atomic::{AtomicU64, AtomicUsize},
    },
    thread::{self, Scope},
};
use strata_client::{
    Error, Result,
    endpoint::{BothArguments, Endpoint},
    limits::READ_BYTES,
    output::{log, say},
    server::{Libraries, Server},
    source::{Source, own_slots},
    target::Target,
};
use strata_rdb::Reader;

/// What to follow, and where to.
#[derive(Args)]
pub struct Arguments {
    #[command(flatten)]
    servers: BothArguments,
    /// Folder for temporary files, with room for the source's snapshot and for its writes during the copy.
    #[arg(long)]
    work_dir: PathBuf,
    /// The most data that may wait in that folder for one primary, in GiB.
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u32).range(1..))]
    spool_gib: u32,
}

/// What the threads of a run share.
struct Run {
    source: Endpoint,
    target: Endpoint,
    /// One for each primary.
    spools: Vec<Spool>,
    /// The owner of the run that this one resumes.
    earlier_owner: Option<String>,
    /// Taken when the first snapshot turns out to be readable: until then the target is unchanged.
    claim: OnceLock<Result<Claim>>,
    /// Those that were copied.
    libraries: Mutex<Libraries>,
    /// How many primaries the target keeps up with.
    ready: AtomicUsize,
    failure: OnceLock<Error>,
}

/// Copies, or resumes an earlier run, and follows until `cut-over` ends it.
pub fn run(arguments: &Arguments) -> Result<()> {
    let (source, target) = (arguments.servers.source()?, arguments.servers.target()?);
    let mut primaries = Source::connect(&source)?.primaries;
    let mut server = Target::connect(target.clone())?.server;
    let (earlier_owner, libraries, saved) = match resume::find(&mut server, &mut primaries)? {
        Some(earlier) => (Some(earlier.owner), earlier.libraries, earlier.saved),
        None => marker::require_empty(&mut server).map(|()| Default::default())?,
    };
    drop(server);
    let spools = primaries.iter().map(|_| Spool::new(&arguments.work_dir, u64::from(arguments.spool_gib) << 30)).collect::<Result<_>>()?;
    let (claim, failure, libraries) = (OnceLock::new(), OnceLock::new(), Mutex::new(libraries));
    let run = Run { source, target, spools, earlier_owner, claim, libraries, ready: 0.into(), failure };
    thread::scope(|scope| {
        let mut saved = saved.into_iter();
        for (primary, spool) in primaries.into_iter().zip(&run.spools) {
            let saved = saved.next();
            run.spawn(scope, "follower", || run.follow(primary, spool, saved));
        }
    });
    match run.failure.into_inner() {
        Some(error) if matches!(run.claim.get(), Some(Ok(_))) && !matches!(error, Error::Replaced(_)) => {
            Err(Error::Failed(format!("{error}; the target is incomplete: run `sync` again to resume, or after FLUSHALL on the target")))
        }
        Some(error) => Err(error),
        None => {
            say("stopped following at the request of cut-over");
            Ok(())
        }
    }
}

impl Run {
    /// Does work whose failure ends the run.
    fn guard(&self, work: impl FnOnce() -> Result<()>) {
        let done = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work));
        if let Err(error) = done.unwrap_or_else(|_| Err(Error::Failed("a thread panicked: please report this".to_owned()))) {
            // Later failures follow from the first.
            self.failure.get_or_init(|| error);
            self.spools.iter().for_each(Spool::close);
        }
    }

    fn spawn<'scope>(&'scope self, scope: &'scope Scope<'scope, '_>, name: &str, work: impl FnOnce() -> Result<()> + Send + 'scope) {
        let spawned = thread::Builder::new().name(name.to_owned()).spawn_scoped(scope, || self.guard(work));
        self.guard(|| spawned.map(drop).map_err(|error| Error::Failed(format!("cannot start a thread: {error}"))));
    }

    fn follow(&self, mut primary: Server, spool: &Spool, saved: Option<Saved>) -> Result<()> {
        // A replica is refused before it makes a snapshot.
        primary.offset()?;
        let (slots, endpoint) = (own_slots(&mut primary)?, primary.endpoint.clone());
        let link = match &saved {
            Some(saved) => {
                log(format!("{endpoint}: resuming at offset {}, once the earlier run has proved to be dead", saved.offset));
                Link::open_at(endpoint.clone(), &saved.replication_id, saved.offset)?
            }
            None => {
                log(format!("{endpoint}: waiting for a snapshot"));
                Link::open(endpoint.clone())?
            }
        };
        let (start, mut mark) = ((link.replication_id.clone(), link.offset), vec![0; link.mark_bytes()]);
        let applied = AtomicU64::new(saved.as_ref().map_or(0, |saved| saved.offset));
        thread::scope(|scope| {
            self.spawn(scope, "link", || link.run(spool, &applied));
            self.guard(|| {
                let mut input = BufReader::with_capacity(READ_BYTES, spool);
                let mut snapshot = Reader::new(&mut input);
                if saved.is_none() {
                    snapshot.version().map_err(|error| unreadable(&endpoint, error))?;
                }
                let mut target = Target::connect(self.target.clone())?;
                let claim = self.claim(&mut target.server)?;
                self.copy_libraries(&mut target)?;
                let mut follower = Follower::new((self, claim, spool), (primary, slots), target, start);
                match saved {
                    Some(saved) => follower.resume(saved)?,
                    None => follower.copy(&mut snapshot)?,
                }
                input.read_exact(&mut mark).map_err(|error| unreadable(&endpoint, error))?;
                follower.follow(&mut input, &applied)
            });
            spool.close();
        });
        Ok(())
    }

    fn claim(&self, target: &mut Server) -> Result<&Claim> {
        let take = || match &self.earlier_owner {
            Some(owner) => Claim::take_over(target, owner),
            None => Claim::take(target),
        };
        self.claim.get_or_init(take).as_ref().map_err(Error::clone)
    }

    /// Each primary has libraries of its own, and the target has one set. So they are read from all primaries, and not from snapshot or stream.
    fn copy_libraries(&self, target: &mut Target) -> Result<()> {
        let mut copied = self.libraries.lock().expect("a panic ends the run");
        let now = Source::connect(&self.source)?.libraries()?;
        resume::save_libraries(&mut target.server, copied.keys().chain(now.keys()))?;
        target.put_libraries(&copied, &now)?;
        *copied = now;
        Ok(())
    }
}

fn unreadable(primary: &Endpoint, error: impl std::fmt::Display) -> Error {
    primary.fails(format!("sent what cannot be read: {error}"))
}
