//! `MIRROR …`: the commands by which `strata-follow mirror` keeps a standby in step. Only STATUS is of use to people.
//!
//! READ needs the right to read all keys, and either a rule that names it or the rights of a reader of the change stream. APPLY needs the right to write all keys.

use super::{Call, Keys, Merge, Run, Spec};
use crate::{
    ErrorReply, Failure, ReadError, Reply, View,
    connection::session,
    format::{
        change_stream::{Change, OFF, Position, Role, State, Takeover, end_of},
        mirror::{Batch, MALFORMED, ShardStatus},
    },
};
use bytes::Bytes;
use strata_base::Hlc;

/// The row of MIRROR.
pub static SPEC: Spec = Spec {
    name: "mirror",
    arity: -2,
    flags: &[],
    keys: Keys::NONE,
    run: Run::Connection(session::without_subcommand),
    group: "server",
    since: "7.2.0",
    summary: "A container for commands that mirror a table to its standby. Only in Strata.",
    subcommands: &[&APPLY, &HELP, &READ, &REPORT, &STATUS],
};

/// The row of MIRROR APPLY.
pub static APPLY: Spec = Spec {
    name: "mirror|apply",
    arity: 4,
    flags: &["write", "denyoom", "admin", "noscript"],
    keys: Keys::NONE,
    run: Run::Slot(apply),
    group: "server",
    since: "7.2.0",
    summary: "Applies changes of the source to a shard of a standby.",
    subcommands: &[],
};

/// The row of MIRROR HELP.
pub static HELP: Spec = Spec {
    name: "mirror|help",
    arity: 2,
    flags: &["loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|_, _, _| Ok(session::help(HELP_LINES))),
    group: "server",
    since: "7.2.0",
    summary: "Returns help for MIRROR.",
    subcommands: &[],
};

/// The row of MIRROR READ.
pub static READ: Spec = Spec {
    name: "mirror|read",
    arity: 3,
    flags: &["admin", "noscript"],
    keys: Keys::NONE,
    run: Run::AnyShard(|_, _| Err(OFF.into())),
    group: "server",
    since: "7.2.0",
    summary: "Returns a page of changes in their stored encoding.",
    subcommands: &[],
};

/// The row of MIRROR REPORT.
pub static REPORT: Spec = Spec {
    name: "mirror|report",
    arity: -5,
    flags: &["admin", "noscript"],
    keys: Keys::NONE,
    run: Run::Slot(|_, _| Err(OFF.into())),
    group: "server",
    since: "7.2.0",
    summary: "Passes the mirror's state on to the status of the cluster.",
    subcommands: &[],
};

/// The row of MIRROR STATUS.
pub static STATUS: Spec = Spec {
    name: "mirror|status",
    arity: 2,
    flags: &["admin", "noscript"],
    keys: Keys::NONE,
    run: Run::EveryShard { evaluate: status, merge: Merge::Concatenate },
    group: "server",
    since: "7.2.0",
    summary: "Returns the role and the position of each shard.",
    subcommands: &[],
};

const HELP_LINES: &[&str] = &[
    "MIRROR <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "STATUS",
    "    Return the role and the position of each shard.",
    "READ <request>",
    "APPLY <slot> <batch>",
    "REPORT <slot> <reason> <message> [<position> [<source>]]",
    "    For strata-follow mirror.",
];

/// A call of MIRROR STATUS.
pub fn status_call() -> Call {
    Call::new(&STATUS, vec!["MIRROR".into(), "STATUS".into()])
}

fn status(_: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let status @ ShardStatus { slots, state, .. } = view.stream_status()?.ok_or(OFF)?;
    let of_standby = |text: String| if state.role == Role::Standby { Reply::bulk(text) } else { Reply::Null };
    let fields = [
        ("slots", Reply::bulk(format!("{}-{}", slots.first(), slots.last()))),
        ("role", Reply::bulk(if state.role == Role::Standby { "standby" } else { "primary" })),
        ("stream", Reply::bulk(format!("{:016x}", state.stream))),
        ("follows", of_standby(format!("{:016x}", state.position.stream))),
        ("position", of_standby(state.position.id.to_string())),
        (ShardStatus::FIELD, Reply::Bulk(status.encode())),
    ];
    Ok(Reply::Array(vec![Reply::Map(fields.into_iter().map(|(name, value)| (Reply::bulk(name), value)).collect())]))
}

/// Writes the changes and the position in one entry. It may stop early: the mirror's next pass then finds the position, and sends the rest.
fn apply(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    const MOVED_ON: ErrorReply =
        ErrorReply::fixed("MIRRORPOSITION the shard is no standby with these slots at this position: read MIRROR STATUS again");
    const OLDER: ErrorReply =
        ErrorReply::fixed("MIRRORLEVEL the source has a higher feature level: upgrade the standby, and raise its level");
    let Batch { slots, expected, stream, mut is_drained, page } = Batch::decode(arguments[3].clone()).ok_or(MALFORMED)?;
    let (state, mut position) = (view.stream_status()?.ok_or(OFF)?.state, Position { stream, id: page.until });
    if state.role != Role::Standby || slots != view.slots() || state.position != expected {
        return Err(MOVED_ON.into());
    }
    if page.level > view.level() {
        return Err(OLDER.into());
    }
    // The clone was cut inside this write, so it asks for all parts again. Expiry reclaims those that it was restored with.
    if let Some(began) = page.changes.iter().filter_map(Change::staged_id).find(|id| *id < state.cut()) {
        view.put_stream(&State { position: Position { stream, id: end_of(began) }, promoted: Hlc::ZERO, ..state })?;
        return Ok(Reply::OK);
    }
    for (nth, change) in page.changes.iter().enumerate() {
        let mut is_applied = view.apply_mirrored(stream, change);
        if let Err(Failure::Read(ReadError::Frozen(wanted))) = &mut is_applied {
            view.add_wanted(wanted, &page.changes[nth..])?;
        }
        if !is_applied? {
            (position.id, is_drained) = (change.id.previous().ok_or(MALFORMED)?, false);
            break;
        }
    }
    let takeover = match state.takeover {
        Takeover::Unplanned => Takeover::Unplanned,
        Takeover::Awaited | Takeover::Ready if is_drained => Takeover::Ready,
        Takeover::Awaited | Takeover::Ready => Takeover::Awaited,
    };
    view.put_stream(&State { position, takeover, ..state })?;
    Ok(Reply::OK)
}
