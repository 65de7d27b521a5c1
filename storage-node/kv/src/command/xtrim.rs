//! `XTRIM key MAXLEN|MINID [=|~] threshold [LIMIT count]`: removes entries from the beginning of a stream until no more than so many are left, or none with a lower
//! id; how many went.
//!
//! With `~` whole blocks of `stream-node-max-entries` go, or everything, and never more than LIMIT says: an XADD that trims then has something to remove only now and then.

use super::{Keys, Run, Spec, Split, xrange::parse_id};
use crate::{ErrorReply, Failure, Members, Reply, StreamId, View, connection::settings::STREAM_BLOCK_ENTRIES, protocol::number};
use bytes::Bytes;

/// The row of XTRIM.
pub static SPEC: Spec = Spec {
    name: "xtrim",
    arity: -4,
    flags: &["write"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "stream",
    since: "5.0.0",
    summary: "Removes entries from the beginning of a stream.",
    subcommands: &[],
};

/// Which entries are to go.
#[derive(Clone, Copy)]
enum Threshold {
    /// As many as there are more than these.
    Length(u64),
    /// Those with lower ids.
    Id(StreamId),
}

/// What the options of XTRIM, which XADD takes, too, said so far.
#[derive(Clone, Copy, Default)]
pub(super) struct Trimming {
    threshold: Option<Threshold>,
    is_approximate: bool,
    limit: Option<u64>,
}

impl Trimming {
    /// Reads the option that the words begin with, and returns what follows it; none where it is another one.
    pub(super) fn take<'a>(&mut self, words: &'a [Bytes]) -> Result<Option<&'a [Bytes]>, ErrorReply> {
        const TWO_THRESHOLDS: ErrorReply =
            ErrorReply::fixed("ERR syntax error, MAXLEN and MINID options at the same time are not compatible");
        const NEGATIVE_LENGTH: ErrorReply = ErrorReply::fixed("ERR The MAXLEN argument must be >= 0.");
        const NEGATIVE_LIMIT: ErrorReply = ErrorReply::fixed("ERR The LIMIT argument must be >= 0.");
        let [word, value, rest @ ..] = words else { return Ok(None) };
        let parse_count = |text: &[u8], negative: ErrorReply| {
            let count = number::parse_integer(text).ok_or(ErrorReply::NOT_AN_INTEGER)?;
            u64::try_from(count).map_err(|_| negative)
        };
        let word = word.to_ascii_uppercase();
        if word == b"LIMIT" {
            self.limit = Some(parse_count(value, NEGATIVE_LIMIT)?);
            return Ok(Some(rest));
        }
        if word != b"MAXLEN" && word != b"MINID" {
            return Ok(None);
        }
        if self.threshold.is_some() {
            return Err(TWO_THRESHOLDS);
        }
        let (value, rest) = match rest {
            [threshold, rest @ ..] if value == "~" || value == "=" => (threshold, rest),
            _ => (value, rest),
        };
        self.is_approximate = words[1] == "~" && words.len() > 2;
        let threshold =
            if word == b"MAXLEN" { Threshold::Length(parse_count(value, NEGATIVE_LENGTH)?) } else { Threshold::Id(parse_id(value, 0)?) };
        self.threshold = Some(threshold);
        Ok(Some(rest))
    }

    /// Refuses options that do not belong together.
    pub(super) fn check(&self) -> Result<(), ErrorReply> {
        let refuse = |text| Err(ErrorReply::fixed(text));
        match self.limit {
            Some(1..) if self.threshold.is_none() => {
                refuse("ERR syntax error, LIMIT cannot be used without specifying a trimming strategy")
            }
            Some(_) if !self.is_approximate => refuse("ERR syntax error, LIMIT cannot be used without the special ~ option"),
            _ => Ok(()),
        }
    }

    /// Removes what is to go; how many entries that were. [`View::put_members`] must follow.
    pub(super) fn apply(&self, stream: &mut Members, view: &mut View<'_>) -> Result<u64, Failure> {
        let block = view.node().filter(|_| self.is_approximate).map(|(node, _)| node.stream_block_entries());
        // For 0, Redis cuts blocks by their bytes alone.
        let block = block.filter(|entries| *entries > 0).unwrap_or(STREAM_BLOCK_ENTRIES);
        // Without a limit as many as Redis removes at once.
        let limit =
            Some(self.limit.unwrap_or(block.saturating_mul(100))).filter(|limit| self.is_approximate && *limit > 0).unwrap_or(u64::MAX);
        let mut count = match self.threshold {
            None => 0,
            Some(Threshold::Length(length)) => stream.len().saturating_sub(length).min(limit),
            Some(Threshold::Id(id)) => view.count_before(stream, id, limit)?,
        };
        if self.is_approximate && count < stream.len() {
            // Blocks are counted from the first entry that the stream ever had. A stream that fits one block is one.
            let gone = if stream.len() > block { stream.stream().added.saturating_sub(stream.len()) % block } else { 0 };
            count = count.saturating_sub((gone + count) % block);
        }
        if count > 0 {
            view.drop_entries(stream, count)?;
        }
        Ok(count)
    }
}

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    const NO_THRESHOLD: ErrorReply = ErrorReply::fixed("ERR syntax error, XTRIM must be called with a trimming strategy");
    let (mut trimming, mut rest) = (Trimming::default(), &arguments[2..]);
    while !rest.is_empty() {
        rest = trimming.take(rest)?.ok_or(ErrorReply::SYNTAX)?;
    }
    if trimming.threshold.is_none() && trimming.limit.is_none_or(|limit| limit == 0) {
        return Err(NO_THRESHOLD.into());
    }
    trimming.check()?;
    let Some(mut stream) = view.load_stream(&arguments[1])? else { return Ok(Reply::Integer(0)) };
    let count = trimming.apply(&mut stream, view)?;
    if count > 0 {
        view.put_members(&arguments[1], &stream)?;
    }
    Ok(Reply::Integer(count as i64))
}
