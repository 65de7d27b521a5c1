//! The row `collections`: commands on a large hash, set, sorted set and list, beside the same commands on a small one.

use super::{
    Arguments, disk,
    server::{Kind, Program, Server},
    summary,
};
use crate::{
    generator::{data, sliding::connect_patiently},
    tell,
};
use std::time::{Duration, Instant};
use strata_e2e::{
    failure::Failure,
    harness::{memory_group::MemoryUse, resp::Connection},
};

/// Elements that one command adds.
const BATCH: u64 = 1_000;

/// Each command is timed so often, or for so long, whichever ends first.
const SAMPLES: usize = 1_000;
const SAMPLING_MAX: Duration = Duration::from_secs(10);

/// The targets: maximum times in milliseconds, and the maximum ratio of a command's times on the large and the small collection.
const LENGTH_MS_MAX: f64 = 1.0;
const DELETE_MS_MAX: f64 = 5.0;
const RATIO_MAX: f64 = 3.0;

const KEY: &str = "collection";

/// An argument of a command, given the number of an element.
#[derive(Clone, Copy)]
enum Word {
    /// The element's name. Names are scattered, like the keys of the other rows.
    Member,
    /// A name that the collection does not have.
    NewMember,
    Index,
    Value,
    /// A random score.
    Score,
}

/// A command's name, and its arguments after the key.
type Command = (&'static str, &'static [Word]);

/// A type of collection.
#[derive(Clone, Copy)]
pub struct Collection {
    pub name: &'static str,
    add: Command,
    length: &'static str,
    points: &'static [Command],
}

pub const TYPES: [Collection; 4] = {
    use Word::{Index, Member, NewMember, Score, Value};
    [
        Collection {
            name: "hash",
            add: ("HSET", &[Member, Value]),
            length: "HLEN",
            points: &[("HGET", &[Member]), ("HSET", &[Member, Value]), ("HDEL", &[Member])],
        },
        Collection {
            name: "set",
            add: ("SADD", &[Member]),
            length: "SCARD",
            points: &[("SISMEMBER", &[Member]), ("SADD", &[NewMember]), ("SREM", &[Member])],
        },
        Collection {
            name: "sorted_set",
            add: ("ZADD", &[Score, Member]),
            length: "ZCARD",
            points: &[("ZSCORE", &[Member]), ("ZRANK", &[Member]), ("ZADD", &[Score, Member]), ("ZREM", &[Member])],
        },
        Collection {
            name: "list",
            add: ("RPUSH", &[Value]),
            length: "LLEN",
            points: &[("LINDEX", &[Index]), ("LSET", &[Index, Value]), ("RPUSH", &[Value]), ("LPOP", &[])],
        },
    ]
};

/// The times of one collection, in milliseconds. All but DEL's are medians.
struct Times {
    fill_seconds: u64,
    length_ms: f64,
    points_ms: Vec<(&'static str, f64)>,
    delete_ms: f64,
}

/// The figures of one type on one server.
struct Comparison {
    small: Times,
    large: Times,
    memory: MemoryUse,
}

impl Comparison {
    /// Each command with its time on the large collection, and the ratio of that to its time on the small one.
    fn points(&self) -> impl Iterator<Item = (&'static str, f64, f64)> {
        self.large.points_ms.iter().zip(&self.small.points_ms).map(|((name, large), (_, small))| (*name, *large, large / small))
    }
}

/// Measures each type on a new server, and prints a line for each.
pub async fn measure(arguments: &Arguments, programs: &[Program]) -> Result<(), Failure> {
    disk::require_room(&arguments.folder(), arguments.elements * 2)?;
    for collection in TYPES.iter().filter(|of| arguments.types.is_empty() || arguments.types.iter().any(|name| name == of.name)) {
        let (mut strata, mut kvrocks) = (None, None);
        for program in programs {
            let side = if program.kind == Kind::Strata { &mut strata } else { &mut kvrocks };
            *side = Some(compare(arguments, program, collection).await?);
        }
        let text = summary::both(strata.as_ref(), kvrocks.as_ref(), |comparison| {
            let Comparison { large, memory, .. } = comparison;
            let points: Vec<_> = comparison.points().map(|(name, ms, ratio)| format!("{name}={ms:.3}ms ({ratio:.2}x)")).collect();
            let (length, points) = (collection.length, points.join(" "));
            format!("{length}={:.3}ms DEL={:.2}ms {points} filled_in={}s {memory}", large.length_ms, large.delete_ms, large.fill_seconds)
        });
        let target = format!(
            "{} elements, length under {LENGTH_MS_MAX} ms, DEL under {DELETE_MS_MAX} ms, point operations at most {RATIO_MAX}x those on {}",
            arguments.elements, arguments.small_elements
        );
        let conditions = [
            ("length", strata.as_ref().map(|strata| strata.large.length_ms < LENGTH_MS_MAX)),
            ("DEL", strata.as_ref().map(|strata| strata.large.delete_ms < DELETE_MS_MAX)),
            ("point operations", strata.as_ref().map(|strata| strata.points().all(|(_, _, ratio)| ratio <= RATIO_MAX))),
        ];
        tell(&summary::line(&format!("collections {}", collection.name), &text, &target, &conditions));
    }
    Ok(())
}

async fn compare(arguments: &Arguments, program: &Program, collection: &Collection) -> Result<Comparison, Failure> {
    let folder = tempfile::Builder::new().prefix("collections-").tempdir_in(arguments.folder()).map_err(Failure::of("make a folder"))?;
    let server = Server::start(program, folder.path(), arguments.memory_mib).await?;
    let label = format!("{} {}", collection.name, program.kind);
    let failed = |error: String| Failure::broken(format!("{label}: {error} ({})", server.memory()));
    let time = async |elements: u64| -> Result<Times, String> {
        let mut client = Client { connection: connect_patiently(server.port).await?, rng: fastrand::Rng::with_seed(elements), elements };
        let fill_seconds = client.fill(arguments, &label, collection).await?;
        server.settle(&label).await;
        let (length_ms, mut points_ms) = (client.median_ms((collection.length, &[]), SAMPLES).await?, Vec::new());
        // Kvrocks finds a rank by walking the set, which takes seconds.
        for command in collection.points.iter().filter(|(name, _)| program.kind == Kind::Strata || *name != "ZRANK") {
            points_ms.push((command.0, client.median_ms(*command, SAMPLES).await?));
        }
        Ok(Times { fill_seconds, length_ms, points_ms, delete_ms: client.median_ms(("DEL", &[]), 1).await? })
    };
    let small = time(arguments.small_elements).await.map_err(failed)?;
    let large = time(arguments.elements).await.map_err(failed)?;
    Ok(Comparison { small, large, memory: server.memory() })
}

/// The client of a collection with so many elements.
struct Client {
    connection: Connection,
    rng: fastrand::Rng,
    elements: u64,
}

impl Client {
    /// The words of a command for these elements.
    fn words(&mut self, (name, arguments): Command, elements: std::ops::Range<u64>) -> Vec<Vec<u8>> {
        let mut words = vec![name.as_bytes().to_vec(), KEY.as_bytes().to_vec()];
        for element in elements {
            words.extend(arguments.iter().map(|word| match word {
                Word::Member => data::key(element).to_vec(),
                Word::NewMember => data::key(self.elements + element).to_vec(),
                Word::Index => element.to_string().into_bytes(),
                Word::Value => data::value(element, self.rng.u64(..)).to_vec(),
                Word::Score => self.rng.u32(..).to_string().into_bytes(),
            }));
        }
        words
    }

    /// Adds all elements, checks their number, and returns the seconds that this took.
    async fn fill(&mut self, arguments: &Arguments, label: &str, collection: &Collection) -> Result<u64, String> {
        let (start, mut reported, elements) = (Instant::now(), Instant::now(), self.elements);
        for first in (0..elements).step_by(BATCH as usize) {
            if start.elapsed() > arguments.load_deadline() {
                return Err(format!("only {first} of {elements} elements were added in time: raise --max-minutes"));
            }
            if reported.elapsed() >= arguments.interval() {
                reported = Instant::now();
                tell(&format!("  {label}: {}s done={first} of {elements}", start.elapsed().as_secs()));
            }
            let words = self.words(collection.add, first..elements.min(first + BATCH));
            self.connection.ask(&words).await.map_err(|error| format!("{} after {first} elements: {error}", collection.add.0))?;
        }
        let length = self.connection.ask(&[collection.length, KEY]).await?;
        if length != elements.to_string().as_bytes() {
            return Err(format!("{} is {}, not {elements}", collection.length, String::from_utf8_lossy(length)));
        }
        Ok(start.elapsed().as_secs())
    }

    /// The median time of a command on random elements, one at a time.
    async fn median_ms(&mut self, command: Command, samples: usize) -> Result<f64, String> {
        let (start, mut times) = (Instant::now(), Vec::new());
        while times.len() < samples && start.elapsed() < SAMPLING_MAX {
            let element = self.rng.u64(..self.elements);
            let words = self.words(command, element..element + 1);
            let sent = Instant::now();
            self.connection.ask(&words).await.map_err(|error| format!("{}: {error}", command.0))?;
            times.push(sent.elapsed());
        }
        times.sort_unstable();
        Ok(times[times.len() / 2].as_secs_f64() * 1e3)
    }
}
