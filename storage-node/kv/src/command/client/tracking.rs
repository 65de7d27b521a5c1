//! `CLIENT TRACKING ON|OFF [REDIRECT id] [PREFIX prefix …] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]`, and the subcommands around it. See [`crate::connection::tracking`].

use crate::{
    ErrorReply, Failure, Reply,
    command::{Keys, Run, Spec},
    connection::{
        session::{Node, Session},
        tracking::{Mode, Tracking},
    },
    limits,
    protocol::{error::shown, number},
};
use bytes::Bytes;

/// The row of CLIENT CACHING.
pub static CACHING: Spec = Spec {
    name: "client|caching",
    arity: 3,
    flags: &["noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(choose),
    group: "connection",
    since: "6.0.0",
    summary: "Says whether the keys of the next command are tracked.",
    subcommands: &[],
};

/// The row of CLIENT GETREDIR.
pub static GETREDIR: Spec = Spec {
    name: "client|getredir",
    arity: 2,
    flags: &["noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|_, session, _| Ok(Reply::Integer(session.redirect()))),
    group: "connection",
    since: "6.0.0",
    summary: "Returns the connection that gets the invalidations of this one.",
    subcommands: &[],
};

/// The row of CLIENT TRACKING.
pub static TRACKING: Spec = Spec {
    name: "client|tracking",
    arity: -3,
    flags: &["noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(track),
    group: "connection",
    since: "6.0.0",
    summary: "Turns invalidations for a client-side cache on or off.",
    subcommands: &[],
};

/// The row of CLIENT TRACKINGINFO.
pub static TRACKINGINFO: Spec = Spec {
    name: "client|trackinginfo",
    arity: 2,
    flags: &["noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(describe),
    group: "connection",
    since: "6.2.0",
    summary: "Describes how the connection tracks keys.",
    subcommands: &[],
};

fn track(arguments: &[Bytes], session: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    let (mut wanted, modes) = parse(&arguments[3..], session, node)?;
    match arguments[2].to_ascii_uppercase().as_slice() {
        b"OFF" => session.tracking = None,
        b"ON" => {
            wanted.mode = mode_of(&modes, !wanted.prefixes.is_empty(), session.tracking.as_ref().map(|before| before.mode))?;
            wanted.prefixes.extend(session.tracking.iter().flat_map(|before| before.prefixes.clone()));
            if wanted.mode == Mode::Broadcast && wanted.prefixes.is_empty() {
                wanted.prefixes.insert(Bytes::new());
            }
            check_prefixes(&wanted)?;
            session.tracking = Some(wanted);
        }
        _ => return Err(ErrorReply::SYNTAX.into()),
    }
    Ok(Reply::OK)
}

/// The options, and the modes that they name.
fn parse(mut rest: &[Bytes], session: &Session, node: &dyn Node) -> Result<(Tracking, Vec<Mode>), ErrorReply> {
    const TWO_RECEIVERS: ErrorReply = ErrorReply::fixed("ERR A client can only redirect to a single other client");
    const NO_RECEIVER: ErrorReply = ErrorReply::fixed("ERR The client ID you want redirect to does not exist");
    let (mut wanted, mut modes) = (Tracking::default(), Vec::new());
    while let [word, after @ ..] = rest {
        rest = after;
        match (word.to_ascii_uppercase().as_slice(), after) {
            (b"REDIRECT", [_, ..]) if wanted.redirect.is_some() => return Err(TWO_RECEIVERS),
            (b"REDIRECT", [id, after @ ..]) => {
                let id = number::parse_integer(id).ok_or(ErrorReply::NOT_AN_INTEGER)?.cast_unsigned();
                // Another table's connection must not learn this one's keys.
                if id != session.id && !node.other_clients(session.id).iter().any(|other| other.id == id && other.table == session.table) {
                    return Err(NO_RECEIVER);
                }
                (wanted.redirect, rest) = (Some(id), after);
            }
            (b"PREFIX", [prefix, after @ ..]) => {
                crate::view::check_key(prefix)?;
                wanted.prefixes.insert(Bytes::copy_from_slice(prefix));
                rest = after;
            }
            (b"BCAST", _) => modes.push(Mode::Broadcast),
            (b"OPTIN", _) => modes.push(Mode::OptIn),
            (b"OPTOUT", _) => modes.push(Mode::OptOut),
            (b"NOLOOP", _) => wanted.is_without_loop = true,
            _ => return Err(ErrorReply::SYNTAX),
        }
    }
    Ok((wanted, modes))
}

/// The one mode that the options name; `before` is that of a connection that tracks already.
fn mode_of(modes: &[Mode], has_prefixes: bool, before: Option<Mode>) -> Result<Mode, ErrorReply> {
    let [broadcasts, opts_in, opts_out] = [Mode::Broadcast, Mode::OptIn, Mode::OptOut].map(|mode| modes.contains(&mode));
    let refusal = if has_prefixes && !broadcasts {
        "ERR PREFIX option requires BCAST mode to be enabled"
    } else if before.is_some_and(|before| (before == Mode::Broadcast) != broadcasts) {
        "ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it with a different mode."
    } else if broadcasts && (opts_in || opts_out) {
        "ERR OPTIN and OPTOUT are not compatible with BCAST"
    } else if opts_in && opts_out {
        "ERR You can't use both OPTIN and OPTOUT"
    } else if (opts_in && before == Some(Mode::OptOut)) || (opts_out && before == Some(Mode::OptIn)) {
        "ERR You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then re-enabling it with a different mode."
    } else {
        return Ok(modes.first().copied().unwrap_or_default());
    };
    Err(ErrorReply::fixed(refusal))
}

fn check_prefixes(Tracking { prefixes, .. }: &Tracking) -> Result<(), ErrorReply> {
    if prefixes.len() > limits::TRACKED_PREFIXES_MAX {
        return Err(ErrorReply::new(format!(
            "ERR a connection tracks at most {} prefixes: use shorter ones",
            limits::TRACKED_PREFIXES_MAX
        )));
    }
    // In their order, whatever begins with a prefix comes right behind it.
    let Some((short, long)) = prefixes.iter().zip(prefixes.iter().skip(1)).find(|(short, long)| long.starts_with(short)) else {
        return Ok(());
    };
    let [short, long] = [short, long].map(|prefix| shown(prefix, limits::SHOWN_BYTES_MAX));
    Err(ErrorReply::new(format!("ERR Prefix '{long}' overlaps with prefix '{short}'. Prefixes for a single client must not overlap.")))
}

fn choose(arguments: &[Bytes], session: &mut Session, _: &dyn Node) -> Result<Reply, Failure> {
    let refusal = match (arguments[2].to_ascii_uppercase().as_slice(), session.tracking.as_ref().map(|tracking| tracking.mode)) {
        (b"YES", Some(Mode::OptIn)) | (b"NO", Some(Mode::OptOut)) => {
            session.has_caching_choice = true;
            return Ok(Reply::OK);
        }
        (_, None) => "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled",
        (b"YES", _) => "ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.",
        (b"NO", _) => "ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.",
        _ => return Err(ErrorReply::SYNTAX.into()),
    };
    Err(ErrorReply::fixed(refusal).into())
}

fn describe(_: &[Bytes], session: &mut Session, _: &dyn Node) -> Result<Reply, Failure> {
    let Tracking { mode, prefixes, is_without_loop, .. } = session.tracking.clone().unwrap_or_default();
    let flags = [
        (session.tracking.is_some(), "on"),
        (session.tracking.is_none(), "off"),
        (mode == Mode::Broadcast, "bcast"),
        (mode == Mode::OptIn, "optin"),
        (mode == Mode::OptIn && session.has_caching_choice, "caching-yes"),
        (mode == Mode::OptOut, "optout"),
        (mode == Mode::OptOut && session.has_caching_choice, "caching-no"),
        (is_without_loop, "noloop"),
    ];
    let pairs = [
        ("flags", Reply::Set(flags.into_iter().filter(|(is_set, _)| *is_set).map(|(_, flag)| Reply::bulk(flag)).collect())),
        ("redirect", Reply::Integer(session.redirect())),
        ("prefixes", Reply::Array(prefixes.into_iter().map(Reply::Bulk).collect())),
    ];
    Ok(Reply::Map(pairs.into_iter().map(|(name, value)| (Reply::bulk(name), value)).collect()))
}
