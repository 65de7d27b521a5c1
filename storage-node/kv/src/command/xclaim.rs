//! `XCLAIM key group consumer min-idle-time id [id …] [IDLE milliseconds] [TIME unix-time-milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]`: makes
//! pending entries, which nobody took up for so long, those of another consumer, and replies with them, or with their ids only.
//!
//! FORCE takes entries that are not pending, too. What was deleted is pending no more. LASTID moves the group forward.

use super::{
    Keys, Run, Spec, Split,
    xpending::load_group,
    xrange::{gather, parse_id, show_id},
};
use crate::{
    ErrorReply, Failure, Members, Reply, StreamId, View,
    format::record::Pending,
    limits,
    protocol::{error::shown, number},
    view::Group,
};
use bytes::Bytes;

/// The row of XCLAIM.
pub static SPEC: Spec = Spec {
    name: "xclaim",
    arity: -6,
    flags: &["write", "fast"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "stream",
    since: "5.0.0",
    summary: "Gives pending entries of a consumer group to another consumer.",
    subcommands: &[],
};

#[derive(Default)]
struct Options {
    /// When the entries count as delivered, in milliseconds since the Unix epoch.
    delivered_ms: u64,
    deliveries: Option<u64>,
    is_forced: bool,
    shows_ids_only: bool,
    last: StreamId,
}

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let (key, name) = (&arguments[1], &arguments[3]);
    let (mut stream, mut group) = load_group(key, &arguments[2], view)?;
    let min_idle_ms = parse_min_idle(&arguments[4], "XCLAIM")?;
    // What is no id begins the options.
    let ids: Vec<StreamId> = arguments[5..].iter().map_while(|word| StreamId::parse(word, 0)).collect();
    let options = parse_options(&arguments[5 + ids.len()..], view.now_ms())?;
    group.state.last = group.state.last.max(options.last);
    let consumer = view.see_consumer(&mut stream, &mut group, name)?;
    let (mut claimed, mut bytes) = (Vec::new(), 0);
    for id in ids {
        let old = view.pending(&stream, &group, id)?;
        if !view.has_entry(&stream, id)? {
            if let Some(old) = old {
                view.forget_pending(&mut stream, &mut group, id, old)?;
            }
            continue;
        }
        let is_idle = old.is_some_and(|old| view.now_ms().saturating_sub(old.delivered_ms) >= min_idle_ms);
        if !is_idle && (old.is_some() || !options.is_forced) {
            continue;
        }
        let increment = u64::from(!options.shows_ids_only);
        let deliveries = options.deliveries.unwrap_or_else(|| old.map_or(1, |old| old.deliveries) + increment);
        let new = Pending { consumer, delivered_ms: options.delivered_ms, deliveries };
        claim(&mut stream, &mut group, id, (old, new), view)?;
        let shown = show_claimed(&stream, id, options.shows_ids_only, view)?;
        bytes += shown.size();
        if !view.may_keep(bytes) {
            return Err(ErrorReply::REPLY_TOO_LARGE.into());
        }
        claimed.push(shown);
    }
    view.put_group(key, stream, group)?;
    Ok(Reply::Array(claimed))
}

/// For how long nobody may have taken up an entry, in milliseconds.
pub(super) fn parse_min_idle(text: &[u8], command: &str) -> Result<u64, ErrorReply> {
    let refused = || ErrorReply::new(format!("ERR Invalid min-idle-time argument for {command}"));
    Ok(u64::try_from(number::parse_integer(text).ok_or_else(refused)?).unwrap_or(0))
}

/// Makes an entry pending for a consumer, who is active thereby.
pub(super) fn claim(
    stream: &mut Members,
    group: &mut Group,
    id: StreamId,
    (old, new): (Option<Pending>, Pending),
    view: &mut View<'_>,
) -> Result<(), Failure> {
    view.set_pending(stream, group, id, (old, new))?;
    view.note_active(stream, group, new.consumer)
}

/// An entry that was claimed, or its id only.
pub(super) fn show_claimed(stream: &Members, id: StreamId, shows_id_only: bool, view: &View<'_>) -> Result<Reply, Failure> {
    let entry = if shows_id_only { None } else { gather(stream, (id, id), false, 1, view)?.pop() };
    Ok(entry.map_or_else(|| show_id(id), |(_, entry)| entry))
}

fn parse_options(words: &[Bytes], now_ms: u64) -> Result<Options, ErrorReply> {
    const IDLE_REFUSED: ErrorReply = ErrorReply::fixed("ERR Invalid IDLE option argument for XCLAIM");
    const TIME_REFUSED: ErrorReply = ErrorReply::fixed("ERR Invalid TIME option argument for XCLAIM");
    const COUNT_REFUSED: ErrorReply = ErrorReply::fixed("ERR Invalid RETRYCOUNT option argument for XCLAIM");
    // A time that lies ahead, or before all times, is taken for now: clocks differ.
    let past = |time_ms: i64| u64::try_from(time_ms).unwrap_or(now_ms).min(now_ms);
    let (mut options, mut rest) = (Options { delivered_ms: now_ms, ..Options::default() }, words);
    while let [word, after @ ..] = rest {
        rest = after;
        match (word.to_ascii_uppercase().as_slice(), after) {
            (b"FORCE", _) => options.is_forced = true,
            (b"JUSTID", _) => options.shows_ids_only = true,
            (b"IDLE", [idle, after @ ..]) => {
                let idle = number::parse_integer(idle).ok_or(IDLE_REFUSED)?;
                (options.delivered_ms, rest) = (past((now_ms as i64).wrapping_sub(idle)), after);
            }
            (b"TIME", [time, after @ ..]) => {
                (options.delivered_ms, rest) = (past(number::parse_integer(time).ok_or(TIME_REFUSED)?), after);
            }
            (b"RETRYCOUNT", [count, after @ ..]) => {
                (options.deliveries, rest) = (u64::try_from(number::parse_integer(count).ok_or(COUNT_REFUSED)?).ok(), after);
            }
            (b"LASTID", [id, after @ ..]) => (options.last, rest) = (parse_id(id, 0)?, after),
            _ => {
                let word = shown(word, limits::SHOWN_BYTES_MAX);
                return Err(ErrorReply::new(format!("ERR Unrecognized XCLAIM option '{word}'")));
            }
        }
    }
    Ok(options)
}
