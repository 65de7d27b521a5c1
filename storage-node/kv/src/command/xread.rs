//! `XREAD [COUNT count] [BLOCK milliseconds] STREAMS key [key …] id [id …]`: the entries of streams that follow the given ids, or no array if there are none. `$` is the
//! last id that a stream has, and `+` asks for its last entry.
//!
//! With BLOCK it waits until there are entries. The node of the client then asks again and again, so it finds out first which entry is the last one: see [`unpinned`].
//! `+` stays as it is: it waits only while the stream is empty, and then gets the entry that is last by that time, as in Redis.

use super::{
    Call, Further, Keys, Run, Spec, Split,
    waiting::Timeout,
    xrange::{gather, parse_count, parse_id},
};
use crate::{ErrorReply, Failure, Reply, StreamId, View, protocol::number};
use bytes::Bytes;
use std::ops::Range;

/// The row of XREAD.
pub static SPEC: Spec = Spec {
    name: "xread",
    arity: -4,
    flags: &["readonly", "blocking"],
    keys: Keys::NONE.and(Further::Streams),
    run: Run::Keyed { evaluate, split: Split::Waits(Timeout::Block) },
    group: "stream",
    since: "5.0.0",
    summary: "Returns entries of several streams that follow the given ids.",
    subcommands: &[],
};

/// What to ask so that a call's `$` can be replaced by ids: the position of each, and the call that tells about its stream.
pub fn unpinned(call: &Call) -> Vec<(usize, Call)> {
    let keys = if call.spec.name == SPEC.name { key_positions(&call.arguments) } else { 0..0 };
    let count = keys.len();
    let last = keys.filter(|position| call.arguments[position + count] == "$");
    let info = |position: usize| super::parse(vec!["XINFO".into(), "STREAM".into(), call.arguments[position].clone()]).ok();
    last.filter_map(|position| Some((position + count, Call { keyspace: call.keyspace, ..info(position)? }))).collect()
}

/// The last id of a stream, as the reply to XINFO STREAM tells it; the first of all ids where there is none. Any other reply is for the client.
pub fn last_id(info: Reply) -> Result<Bytes, Reply> {
    let is_last = |(name, _): &&(Reply, Reply)| *name == Reply::bulk("last-generated-id");
    match &info {
        Reply::Map(pairs) => match pairs.iter().find(is_last) {
            Some((_, Reply::Bulk(id))) => Ok(id.clone()),
            _ => Err(info),
        },
        Reply::Error(error) if *error == ErrorReply::NO_SUCH_KEY => Ok(Bytes::from_static(b"0-0")),
        _ => Err(info),
    }
}

/// The arguments of XREAD or XREADGROUP.
pub(crate) struct Options<'a> {
    /// The most entries of each stream.
    pub(crate) count: u64,
    /// Group and consumer.
    pub(super) group: Option<(&'a Bytes, &'a Bytes)>,
    /// Whether what is delivered counts as acknowledged.
    pub(super) is_acknowledged: bool,
    keys: &'a [Bytes],
    ids: &'a [Bytes],
}

impl Options<'_> {
    /// The keys, each with the id that belongs to it.
    pub(crate) fn streams(&self) -> impl Iterator<Item = (&Bytes, &Bytes)> {
        self.keys.iter().zip(self.ids)
    }
}

/// Where the keys are in a call of XREAD or XREADGROUP; nowhere if the command itself will refuse it.
pub(crate) fn key_positions(arguments: &[Bytes]) -> Range<usize> {
    let Ok(options) = parse(arguments) else { return 0..0 };
    let count = options.keys.len();
    arguments.len() - 2 * count..arguments.len() - count
}

/// Reads the arguments of XREAD, or of XREADGROUP if that is the name before them.
pub(crate) fn parse(arguments: &[Bytes]) -> Result<Options<'_>, ErrorReply> {
    const GROUP_REFUSED: ErrorReply = ErrorReply::fixed("ERR The GROUP option is only supported by XREADGROUP. You called XREAD instead.");
    const NOACK_REFUSED: ErrorReply = ErrorReply::fixed("ERR The NOACK option is only supported by XREADGROUP. You called XREAD instead.");
    const NO_GROUP: ErrorReply = ErrorReply::fixed("ERR Missing GROUP option for XREADGROUP");
    let is_of_group = arguments[0].eq_ignore_ascii_case(b"xreadgroup");
    let mut options = Options { count: u64::MAX, group: None, is_acknowledged: false, keys: &[], ids: &[] };
    let mut rest = &arguments[1..];
    while let [word, after @ ..] = rest {
        rest = after;
        match (word.to_ascii_uppercase().as_slice(), after) {
            (b"BLOCK", [timeout, after @ ..]) => {
                check_timeout(timeout)?;
                rest = after;
            }
            (b"COUNT", [count, after @ ..]) => {
                // Nothing is no limit here.
                options.count = Some(parse_count(count)?).filter(|count| *count > 0).unwrap_or(u64::MAX);
                rest = after;
            }
            (b"GROUP", [_, _, ..]) if !is_of_group => return Err(GROUP_REFUSED),
            (b"GROUP", [group, consumer, after @ ..]) => (options.group, rest) = (Some((group, consumer)), after),
            (b"NOACK", _) if !is_of_group => return Err(NOACK_REFUSED),
            (b"NOACK", _) => options.is_acknowledged = true,
            (b"STREAMS", [_, ..]) => {
                if after.len() % 2 == 1 {
                    return Err(unbalanced(is_of_group));
                }
                (options.keys, options.ids) = after.split_at(after.len() / 2);
                break;
            }
            _ => return Err(ErrorReply::SYNTAX),
        }
    }
    if options.keys.is_empty() {
        return Err(ErrorReply::SYNTAX);
    }
    if is_of_group && options.group.is_none() { Err(NO_GROUP) } else { Ok(options) }
}

fn unbalanced(is_of_group: bool) -> ErrorReply {
    let (name, symbol) = if is_of_group { ("xreadgroup", '>') } else { ("xread", '$') };
    ErrorReply::new(format!("ERR Unbalanced '{name}' list of streams: for each stream key an ID or '{symbol}' must be specified."))
}

fn check_timeout(text: &[u8]) -> Result<(), ErrorReply> {
    match number::parse_integer(text) {
        None => Err(ErrorReply::fixed("ERR timeout is not an integer or out of range")),
        Some(..0) => Err(ErrorReply::fixed("ERR timeout is negative")),
        Some(_) => Ok(()),
    }
}

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    const NOT_OF_GROUP: ErrorReply =
        ErrorReply::fixed("ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.");
    let options = parse(arguments)?;
    let mut wanted = Vec::new();
    for (key, id) in options.streams() {
        let stream = view.load_stream(key)?;
        let after = match &id[..] {
            b"$" => stream.map_or(StreamId::ZERO, |stream| stream.stream().last),
            b"+" => match stream {
                Some(stream) => view.last_entry(&stream)?.previous().unwrap_or_default(),
                None => StreamId::ZERO,
            },
            b">" => return Err(NOT_OF_GROUP.into()),
            id => parse_id(id, 0)?,
        };
        wanted.push((key, after));
    }
    read(&wanted, options.count, view)
}

/// The entries of streams that follow an id each; streams without such entries are left out.
fn read(wanted: &[(&Bytes, StreamId)], count: u64, view: &mut View<'_>) -> Result<Reply, Failure> {
    let mut found = Streams::default();
    for (key, after) in wanted {
        let (Some(stream), Some(from)) = (view.load_stream(key)?, after.next()) else { continue };
        let entries = gather(&stream, (from, StreamId::MAX), false, count, view)?;
        if !entries.is_empty() {
            found.push(key, entries.into_iter().map(|(_, entry)| entry).collect(), view)?;
        }
    }
    Ok(found.reply_or_wait(view))
}

/// The streams of a reply, within its limit. A short request can name one large stream many times.
#[derive(Default)]
pub(super) struct Streams {
    streams: Vec<(Reply, Reply)>,
    bytes: usize,
}

impl Streams {
    pub(super) fn push(&mut self, key: &Bytes, entries: Vec<Reply>, view: &View<'_>) -> Result<(), ErrorReply> {
        self.bytes += key.len() + entries.iter().map(Reply::size).sum::<usize>();
        self.streams.push((Reply::Bulk(key.clone()), Reply::Array(entries)));
        if view.may_keep(self.bytes) { Ok(()) } else { Err(ErrorReply::REPLY_TOO_LARGE) }
    }

    pub(super) fn reply_or_wait(self, view: &mut View<'_>) -> Reply {
        if self.streams.is_empty() {
            view.wait();
            return Reply::NullArray;
        }
        Reply::Named(self.streams)
    }
}
