//! `HOP limit count first-command second-command`: a read for each string that another read returns. `count` is the length of the first command.
//!
//! ```text
//! HOP 100 2 SMEMBERS friends:7 SMEMBERS friends:*   ─►   [[ann, reply of SMEMBERS friends:ann], [bob, …]]
//! ```
//!
//! The string takes the place of the first `*` in each key of the second command, and of nothing else: data never becomes an option. The client's
//! node makes the reads, on whichever shards. They are not atomic together.

use super::{Call, Further, Keys, Run, Spec, parse};
use crate::{ErrorReply, Reply, limits, protocol::number};
use bytes::Bytes;

/// The row of HOP.
pub static SPEC: Spec = Spec {
    name: "hop",
    arity: -7,
    flags: &["readonly", "noscript"],
    keys: Keys::NONE.and(Further::FirstHop),
    run: Run::Hop,
    group: "generic",
    since: "7.2.0",
    summary: "Reads the keys that another read names, across shards. Only in Strata.",
    subcommands: &[],
};

/// The position of the first command among the arguments.
const FIRST: usize = 3;

const TOO_LARGE: ErrorReply = ErrorReply::fixed("HOPLIMIT the reads or their replies take more than 16 MiB: ask for less");

/// A HOP under way. Whoever makes its reads admits each of them, as if the client had sent it.
#[derive(Debug)]
pub struct Hop {
    /// The first read.
    pub first: Call,
    second: Call,
    limit: usize,
    /// The strings whose reads are not answered yet.
    strings: std::vec::IntoIter<Bytes>,
    pairs: Vec<Reply>,
    reply_bytes: usize,
}

fn count_at(arguments: &[Bytes], at: usize) -> Option<usize> {
    usize::try_from(number::parse_integer(arguments.get(at)?)?).ok()
}

/// The words of both commands.
fn commands(arguments: &[Bytes]) -> Option<(&[Bytes], &[Bytes])> {
    arguments.get(FIRST..)?.split_at_checked(count_at(arguments, 2)?).filter(|(first, second)| !first.is_empty() && !second.is_empty())
}

fn parse_read(words: &[Bytes]) -> Result<Call, ErrorReply> {
    const NO_READ: ErrorReply = ErrorReply::fixed("ERR HOP takes two commands that only read keys, do not block, and are no scripts");
    let call = parse(words.to_vec())?;
    let is_read = matches!(call.spec.run, Run::Keyed { .. }) && !call.spec.is_write() && call.spec.group != "scripting";
    if is_read && call.patience().is_none() && call.wrappers.is_empty() { Ok(call) } else { Err(NO_READ) }
}

/// The positions of the keys of the first read.
pub(crate) fn key_positions(arguments: &[Bytes]) -> Vec<usize> {
    let first = commands(arguments).and_then(|(first, _)| parse_read(first).ok());
    first.iter().flat_map(Call::key_positions).map(|at| FIRST + at).collect()
}

impl Hop {
    /// Checks a call of HOP.
    pub fn new(call: &Call) -> Result<Hop, ErrorReply> {
        const BAD_LIMIT: ErrorReply = ErrorReply::fixed("HOPLIMIT the limit must be between 1 and 1000");
        const BAD_COUNT: ErrorReply = ErrorReply::fixed("ERR the second argument of HOP must be the number of words of its first command");
        const NO_STAR: ErrorReply = ErrorReply::fixed("ERR a key of the second command of HOP must contain *");
        let limit = count_at(&call.arguments, 1).filter(|limit| (1..=limits::HOP_READS_MAX).contains(limit)).ok_or(BAD_LIMIT)?;
        let (first, second) = commands(&call.arguments).ok_or(BAD_COUNT)?;
        let read = |words| parse_read(words).map(|read| Call { keyspace: call.keyspace, ..read });
        let (first, second) = (read(first)?, read(second)?);
        if !second.key_positions().any(|at| second.arguments[at].contains(&b'*')) {
            return Err(NO_STAR);
        }
        Ok(Hop { first, second, limit, strings: Vec::new().into_iter(), pairs: Vec::new(), reply_bytes: 0 })
    }

    /// The reads that follow from the reply to the first one.
    pub fn follow(&mut self, reply: Reply) -> Result<Vec<Call>, ErrorReply> {
        const NO_STRINGS: ErrorReply = ErrorReply::fixed("ERR the first command of HOP must return a string or a flat list of strings");
        let items = match reply {
            Reply::Error(error) => return Err(error),
            Reply::Array(items) | Reply::Set(items) => items,
            one => vec![one],
        };
        let present = items.into_iter().filter(|item| !matches!(item, Reply::Null | Reply::NullArray));
        let strings = present.map(|item| if let Reply::Bulk(string) = item { Ok(string) } else { Err(NO_STRINGS) });
        let strings: Vec<Bytes> = strings.collect::<Result<_, _>>()?;
        if strings.len() > self.limit {
            let (count, limit) = (strings.len(), self.limit);
            return Err(ErrorReply::new(format!(
                "HOPLIMIT the first command returned {count} strings, over the limit of {limit}: ask for fewer"
            )));
        }
        let (keys, words) = (self.second.key_positions().count(), self.second.arguments.iter());
        let fixed_bytes: usize = words.map(|word| size_of::<Bytes>() + word.len()).sum();
        if strings.iter().map(|string| fixed_bytes + keys * string.len()).sum::<usize>() > limits::HOP_BYTES_MAX {
            return Err(TOO_LARGE);
        }
        let reads = strings.iter().map(|string| self.read_for(string)).collect();
        self.strings = strings.into_iter();
        Ok(reads)
    }

    fn read_for(&self, string: &[u8]) -> Call {
        let mut read = self.second.clone();
        for at in self.second.key_positions() {
            let key = &mut read.arguments[at];
            if let Some(star) = key.iter().position(|byte| *byte == b'*') {
                *key = [&key[..star], string, &key[star + 1..]].concat().into();
            }
        }
        read
    }

    /// Takes the reply to the next of these reads. An error is the reply to the whole HOP.
    pub fn add(&mut self, reply: Reply) -> Result<(), ErrorReply> {
        self.reply_bytes += reply.size();
        match reply {
            Reply::Error(error) => return Err(error),
            _ if self.reply_bytes > limits::HOP_BYTES_MAX => return Err(TOO_LARGE),
            reply => self.pairs.push(Reply::Array(vec![Reply::Bulk(self.strings.next().unwrap_or_default()), reply])),
        }
        Ok(())
    }

    /// The reply to the HOP.
    pub fn finish(self) -> Reply {
        Reply::Array(self.pairs)
    }
}
