//! The threads that read what memory cannot answer, or what takes long.
//!
//! Many wait for the disk. Who walks over many records needs a processor instead, and few may: the event loop and all connections need the others.
//!
//! Whoever has read finds the next command in the queue, or polls it for a moment before it sleeps. Readers that sleep at once, those of tokio's
//! blocking pool for one, need a switch of threads for each command. Only one idle reader polls: many would keep yielding to each other.

use super::{
    clock::SystemClock,
    per_cpu,
    resources::lower_thread_priority,
    threads::{Inboxes, Token},
};
use crate::{
    change_stream::limits::{ACCOUNT_BYTES_PER_LOG_READER, LOG_READERS},
    host::LogRead,
    host::{DiskRead, DiskReadDone, DiskReadReturn, Event, NotDone, Outcome, PrefetchJob, Prefetched},
    limits,
    shell::s3::cold_values::{Fetched, Segments, Thawed, UNAVAILABLE},
};
use crossbeam_channel::{Receiver, Sender};
use std::{
    sync::{Arc, Mutex},
    thread::Builder,
    time::Duration,
};
use strata_kv::{ErrorReply, Reply};

/// Threads that wait for the disk. They end with it.
pub struct Readers {
    /// A queue for each group of readers, so that many cores do not meet at one.
    reads: Vec<Sender<Box<DiskRead<Token>>>>,
    scans: Sender<Box<DiskRead<Token>>>,
    walks: Sender<Box<DiskRead<Token>>>,
    prefetches: Sender<Box<PrefetchJob>>,
    logs: Sender<Box<LogRead<Token>>>,
}

/// Threads that mostly compute give way to Raft's.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Priority {
    Normal,
    Low,
}

impl Readers {
    /// Starts them; what has no reply goes back to the host. `segments` are where values lie that the disk has not.
    pub fn start(host: Arc<Inboxes>, clock: SystemClock, segments: Option<Segments>, account_bytes: usize) -> Readers {
        let cores = std::thread::available_parallelism().map_or(1, |cores| cores.get());
        let around = Around { host: host.clone(), clock, segments, walks: None };
        let walks = threads("walker", Priority::Low, (cores / limits::CORES_PER_WALKER).max(1), around.clone().reader());
        let reader = Around { walks: Some(walks.clone()), ..around }.reader();
        // As many as the readers would leave loops and connections no share of the processors.
        let scans = threads("scanner", Priority::Low, cores.max(2), reader.clone());
        let reads = (0..cores.min(per_cpu::STRIPES).div_ceil(limits::CORES_PER_READER_GROUP))
            .map(|_| threads("reader", Priority::Normal, limits::READERS, reader.clone()))
            .collect();
        let prefetch = move |job: Box<PrefetchJob>| {
            let prefetched = Box::new(job.perform(|| clock.monotonic_ms()));
            host.give(Event::Prefetched(prefetched));
        };
        let logs = threads(
            "log-reader",
            Priority::Low,
            (account_bytes / ACCOUNT_BYTES_PER_LOG_READER).clamp(1, LOG_READERS),
            |read: Box<LogRead<Token>>| {
                let (token, outcome) = read.perform();
                drop(token.send(outcome));
            },
        );
        Readers { reads, scans, walks, logs, prefetches: threads("prefetch", Priority::Normal, limits::PREFETCH_THREADS, prefetch) }
    }

    /// Reads, and tells who waits; refused where too many wait. What comes back is for the host.
    pub fn read(&self, read: DiskRead<Token>) -> Option<DiskReadReturn<Token>> {
        let threads = if read.is_long() {
            &self.walks
        } else if read.is_scan() {
            &self.scans
        } else {
            &self.reads[per_cpu::stripe() % self.reads.len()]
        };
        match threads.try_send(Box::new(read)).err()?.into_inner().refuse() {
            Ok(returned) => Some(returned),
            Err(token) => {
                // A client that went away takes no reply.
                let _ = token.send(Outcome::NotDone(NotDone::Busy));
                None
            }
        }
    }

    /// Reads the Raft log, and tells who waits; refused where too many wait.
    pub fn read_log(&self, read: Box<LogRead<Token>>) {
        if let Err(full) = self.logs.try_send(read) {
            drop(full.into_inner().into_token().send(Outcome::NotDone(NotDone::Busy)));
        }
    }

    /// Reads records and gives them to the host. If too many jobs wait, returns an empty result for the host instead.
    pub fn prefetch(&self, job: Box<PrefetchJob>) -> Option<Box<Prefetched>> {
        self.prefetches.try_send(job).err().map(|error| Box::new(error.into_inner().refuse()))
    }
}

/// Starts threads that do the same with whatever they are given.
fn threads<W: Send + 'static>(name: &str, priority: Priority, threads: usize, work: impl Fn(W) + Clone + Send + 'static) -> Sender<W> {
    let (given, taken) = crossbeam_channel::bounded::<W>(limits::COLD_READS_MAX);
    let polling = Arc::new(Mutex::new(()));
    for _ in 0..threads {
        let (taken, polling, work) = (taken.clone(), polling.clone(), work.clone());
        // Not joined: it ends when nobody can ask for anything any more.
        drop(
            Builder::new()
                .name(name.to_owned())
                .stack_size(strata_kv::command::scripting::STACK_BYTES)
                .spawn(move || {
                    if priority == Priority::Low {
                        lower_thread_priority();
                    }
                    std::iter::from_fn(|| next(&taken, &polling)).for_each(work);
                })
                .expect("the system starts a thread"),
        );
    }
    given
}

/// A thread that has polled for this long frees its Lua state.
const IDLE: Duration = Duration::from_millis(250);

/// The next piece of work; none once nobody can give any.
fn next<W>(queue: &Receiver<W>, polling: &Mutex<()>) -> Option<W> {
    queue.try_recv().ok().or_else(|| {
        let alone = polling.lock();
        if let Ok(work) = queue.recv_timeout(IDLE) {
            return Some(work);
        }
        // It sleeps without the lock, so that each of the others finds out that it is idle, too.
        drop(alone);
        strata_kv::command::scripting::release_state();
        queue.recv().ok()
    })
}

#[derive(Clone)]
struct Around {
    host: Arc<Inboxes>,
    clock: SystemClock,
    segments: Option<Segments>,
    /// Where reads go that turn out to be long; none for the threads there.
    walks: Option<Sender<Box<DiskRead<Token>>>>,
}

impl Around {
    fn reader(self) -> impl Fn(Box<DiskRead<Token>>) + Clone {
        move |read| perform(*read, Fetched::default(), &self)
    }
}

/// `fetched` has the memory of the read's frames.
fn perform(mut read: DiskRead<Token>, fetched: Fetched, around: &Around) {
    let Around { host, clock, .. } = around;
    let clock = *clock;
    read.token().enter("read_disk");
    match read.perform(move || clock.monotonic_ms()) {
        DiskReadDone::Answered { token, reply } => drop(token.send(Outcome::Reply(reply))),
        // Its time has gone to the bucket, and its shard is not busy.
        DiskReadDone::Refused { token, why: NotDone::Deadline } if !fetched.values.is_empty() => {
            drop(token.send(Outcome::Reply(Reply::Error(UNAVAILABLE))))
        }
        DiskReadDone::Refused { token, why } => drop(token.send(Outcome::NotDone(why))),
        DiskReadDone::Long(read) => {
            if let Some(Err(full)) = around.walks.as_ref().map(|walks| walks.try_send(read)) {
                drop(full.into_inner().into_token().send(Outcome::NotDone(NotDone::Busy)));
            }
        }
        DiskReadDone::Frozen(mut read, wanted) => match &around.segments {
            Some(segments) => {
                let around = around.clone();
                read.token().enter("read_bucket");
                let span = read.token().stage().cloned().unwrap_or_else(tracing::Span::none);
                read.drop_frames();
                segments.fetch((fetched, wanted), clock.monotonic_ms(), span, move |found| go_on(*read, found, &around));
            }
            None => drop(read.into_token().send(Outcome::Reply(Reply::Error(UNAVAILABLE)))),
        },
        DiskReadDone::Returned(returned) => host.give(Event::DiskReadReturned(returned)),
    }
}

/// Reads on with values from the bucket, and tells the host that somebody uses them.
fn go_on(read: DiskRead<Token>, found: Result<Fetched, ErrorReply>, around: &Around) {
    let mut found = match found {
        Ok(found) => found,
        // A client that went away takes no reply.
        Err(error) => return drop(read.into_token().send(Outcome::Reply(Reply::Error(error)))),
    };
    let (shard, used) = (read.shard(), std::mem::take(&mut found.used));
    let with = |read: DiskRead<Token>, value: &Thawed| read.with_frame(value.0.stub, Arc::new(value.1.clone()));
    perform(found.values.iter().fold(read, with), found, around);
    for value in used.into_iter().filter_map(|value| around.segments.as_ref()?.keep(value)) {
        // A host that is busy hears of the next one.
        around.host.offer(Event::FrozenRead { shard, value }, drop);
    }
}
