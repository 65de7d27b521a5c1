//! `CLIENT …`: what a connection says of itself, and what a node knows of its connections.

use super::{Keys, Run, Spec};
use crate::{
    ErrorReply, Failure, Reply,
    connection::{
        acl::Users,
        session::{self, Node, Replies, Session},
    },
    limits,
    protocol::{error::shown, number},
};
use bytes::Bytes;

mod tracking;

/// The row of CLIENT.
pub static SPEC: Spec = Spec {
    name: "client",
    arity: -2,
    flags: &[],
    keys: Keys::NONE,
    run: Run::Connection(session::without_subcommand),
    group: "connection",
    since: "2.4.0",
    summary: "A container for commands about connections.",
    subcommands: &[
        &tracking::CACHING,
        &GETNAME,
        &tracking::GETREDIR,
        &HELP,
        &ID,
        &INFO,
        &KILL,
        &LIST,
        &NO_EVICT,
        &NO_TOUCH,
        &PAUSE,
        &REPLY,
        &SETINFO,
        &SETNAME,
        &tracking::TRACKING,
        &tracking::TRACKINGINFO,
        &UNBLOCK,
        &UNPAUSE,
    ],
};

/// The row of CLIENT GETNAME.
pub static GETNAME: Spec = Spec {
    name: "client|getname",
    arity: 2,
    flags: &["noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|_, session, _| Ok(name_of(session))),
    group: "connection",
    since: "2.6.9",
    summary: "Returns the name of the connection.",
    subcommands: &[],
};

/// The row of CLIENT HELP.
pub static HELP: Spec = Spec {
    name: "client|help",
    arity: 2,
    flags: &["loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|_, _, _| Ok(session::help(HELP_LINES))),
    group: "connection",
    since: "5.0.0",
    summary: "Returns help for CLIENT.",
    subcommands: &[],
};

/// The row of CLIENT ID.
pub static ID: Spec = Spec {
    name: "client|id",
    arity: 2,
    flags: &["noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|_, session, _| Ok(Reply::Integer(session.id as i64))),
    group: "connection",
    since: "5.0.0",
    summary: "Returns the id of the connection.",
    subcommands: &[],
};

/// The row of CLIENT INFO.
pub static INFO: Spec = Spec {
    name: "client|info",
    arity: 2,
    flags: &["noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(info),
    group: "connection",
    since: "6.2.0",
    summary: "Describes the connection.",
    subcommands: &[],
};

/// The row of CLIENT KILL.
pub static KILL: Spec = Spec {
    name: "client|kill",
    arity: -3,
    flags: &["admin", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(kill),
    group: "connection",
    since: "2.4.0",
    summary: "Closes connections of this node.",
    subcommands: &[],
};

/// The row of CLIENT LIST.
pub static LIST: Spec = Spec {
    name: "client|list",
    arity: -2,
    flags: &["admin", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(list),
    group: "connection",
    since: "2.4.0",
    summary: "Describes the connections of this node.",
    subcommands: &[],
};

/// The row of CLIENT NO-EVICT.
pub static NO_EVICT: Spec = Spec {
    name: "client|no-evict",
    arity: 3,
    flags: &["admin", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|arguments, session, _| set_flag(arguments, &mut session.is_spared_from_eviction)),
    group: "connection",
    since: "7.0.0",
    summary: "Makes the connection the last to be evicted.",
    subcommands: &[],
};

/// The row of CLIENT NO-TOUCH.
pub static NO_TOUCH: Spec = Spec {
    name: "client|no-touch",
    arity: 3,
    flags: &["noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|arguments, session, _| set_flag(arguments, &mut session.is_without_touch)),
    group: "connection",
    since: "7.2.0",
    summary: "Accepted without effect: there are no idle times of keys.",
    subcommands: &[],
};

/// The row of CLIENT PAUSE.
pub static PAUSE: Spec = Spec {
    name: "client|pause",
    arity: -3,
    flags: &["admin", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(refuse_pause),
    group: "connection",
    since: "2.9.50",
    summary: "Not supported: the other nodes of the cluster would go on.",
    subcommands: &[],
};

/// The row of CLIENT REPLY.
pub static REPLY: Spec = Spec {
    name: "client|reply",
    arity: 3,
    flags: &["noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(reply),
    group: "connection",
    since: "3.2.0",
    summary: "Chooses whether the connection gets replies.",
    subcommands: &[],
};

/// The row of CLIENT SETINFO.
pub static SETINFO: Spec = Spec {
    name: "client|setinfo",
    arity: 4,
    flags: &["noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(set_info),
    group: "connection",
    since: "7.2.0",
    summary: "Names the library of the client.",
    subcommands: &[],
};

/// The row of CLIENT SETNAME.
pub static SETNAME: Spec = Spec {
    name: "client|setname",
    arity: 3,
    flags: &["noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(set_name),
    group: "connection",
    since: "2.6.9",
    summary: "Names the connection.",
    subcommands: &[],
};

/// The row of CLIENT UNBLOCK.
pub static UNBLOCK: Spec = Spec {
    name: "client|unblock",
    arity: -3,
    flags: &["admin", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(unblock),
    group: "connection",
    since: "5.0.0",
    summary: "Ends the waiting of another connection of this node.",
    subcommands: &[],
};

/// The row of CLIENT UNPAUSE.
pub static UNPAUSE: Spec = Spec {
    name: "client|unpause",
    arity: 2,
    flags: &["admin", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|_, _, _| Ok(Reply::OK)),
    group: "connection",
    since: "6.2.0",
    summary: "Accepted: nothing is paused.",
    subcommands: &[],
};

const HELP_LINES: &[&str] = &[
    "CLIENT <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "CACHING (YES|NO)",
    "    Say whether the keys of the next command are tracked.",
    "GETREDIR",
    "    Return the ID of the connection that gets the invalidations.",
    "GETNAME",
    "    Return the name of the current connection.",
    "ID",
    "    Return the ID of the current connection.",
    "INFO",
    "    Return information about the current client connection.",
    "KILL <ip:port>",
    "    Kill connection made from <ip:port>.",
    "KILL <option> <value> [<option> <value> [...]]",
    "    Kill connections of this node. Options are ID, ADDR, LADDR, USER, TYPE, MAXAGE and SKIPME.",
    "LIST [TYPE (NORMAL|MASTER|REPLICA|PUBSUB)] [ID <id> [<id> ...]]",
    "    Return information about the connections of this node.",
    "NO-EVICT (ON|OFF)",
    "    Makes the connection the last to be evicted.",
    "NO-TOUCH (ON|OFF)",
    "    Accepted: reads never change a key.",
    "REPLY (ON|OFF|SKIP)",
    "    Control the replies sent to the current connection.",
    "SETINFO (LIB-NAME|LIB-VER) <value>",
    "    Set the name or version of the client library.",
    "SETNAME <name>",
    "    Assign the name <name> to the current connection.",
    "TRACKING (ON|OFF) [REDIRECT <id>] [BCAST] [PREFIX <prefix> [...]] [OPTIN] [OPTOUT] [NOLOOP]",
    "    Turn invalidations for a client-side cache on or off.",
    "TRACKINGINFO",
    "    Describe how the current connection tracks keys.",
    "UNBLOCK <clientid> [TIMEOUT|ERROR]",
    "    End the waiting of another connection of this node.",
];

fn name_of(session: &Session) -> Reply {
    if session.name.is_empty() { Reply::Null } else { Reply::Bulk(session.name.clone()) }
}

/// A name is a word of printable ASCII, so that CLIENT LIST can be cut at spaces.
pub(super) fn check_name(name: &[u8]) -> Result<(), ErrorReply> {
    const BAD_NAME: ErrorReply = ErrorReply::fixed("ERR Client names cannot contain spaces, newlines or special characters.");
    if is_word(name) { Ok(()) } else { Err(BAD_NAME) }
}

fn is_word(text: &[u8]) -> bool {
    text.iter().all(u8::is_ascii_graphic)
}

fn set_name(arguments: &[Bytes], session: &mut Session, _: &dyn Node) -> Result<Reply, Failure> {
    check_name(&arguments[2])?;
    session.name = arguments[2].clone();
    Ok(Reply::OK)
}

fn set_info(arguments: &[Bytes], session: &mut Session, _: &dyn Node) -> Result<Reply, Failure> {
    let (option, value) = (&arguments[2], &arguments[3]);
    let place = match option.to_ascii_lowercase().as_slice() {
        b"lib-name" => &mut session.library_name,
        b"lib-ver" => &mut session.library_version,
        _ => return Err(ErrorReply::new(format!("ERR Unrecognized option '{}'", shown(option, limits::SHOWN_BYTES_MAX))).into()),
    };
    if !is_word(value) {
        let option = shown(option, limits::SHOWN_BYTES_MAX);
        return Err(ErrorReply::new(format!("ERR {option} cannot contain spaces, newlines or special characters.")).into());
    }
    *place = value.clone();
    Ok(Reply::OK)
}

fn set_flag(arguments: &[Bytes], flag: &mut bool) -> Result<Reply, Failure> {
    *flag = match arguments[2].to_ascii_uppercase().as_slice() {
        b"ON" => true,
        b"OFF" => false,
        _ => return Err(ErrorReply::SYNTAX.into()),
    };
    Ok(Reply::OK)
}

fn reply(arguments: &[Bytes], session: &mut Session, _: &dyn Node) -> Result<Reply, Failure> {
    session.replies = match arguments[2].to_ascii_uppercase().as_slice() {
        b"ON" => Replies::On,
        b"OFF" => Replies::Off,
        // This reply and the next; while replies are off, they stay so.
        b"SKIP" if session.replies == Replies::Off => Replies::Off,
        b"SKIP" => Replies::Skip(2),
        _ => return Err(ErrorReply::SYNTAX.into()),
    };
    Ok(Reply::OK)
}

fn info(_: &[Bytes], session: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    Ok(Reply::Verbatim("txt", Bytes::from(session.describe(node.now_ms()) + "\n")))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ClientType {
    Normal,
    Subscriber,
    /// No connection has it, since replicas do not use the Redis ports.
    Replication,
}

fn type_of(session: &Session) -> ClientType {
    if session.subscriptions.is_empty() { ClientType::Normal } else { ClientType::Subscriber }
}

fn parse_type(word: &[u8]) -> Result<ClientType, ErrorReply> {
    match word.to_ascii_uppercase().as_slice() {
        b"NORMAL" => Ok(ClientType::Normal),
        b"PUBSUB" => Ok(ClientType::Subscriber),
        b"MASTER" | b"REPLICA" | b"SLAVE" => Ok(ClientType::Replication),
        _ => Err(ErrorReply::new(format!("ERR Unknown client type '{}'", shown(word, limits::SHOWN_BYTES_MAX)))),
    }
}

fn list(arguments: &[Bytes], session: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    let mut ids = None;
    let mut client_type = None;
    match &arguments[2..] {
        [] => {}
        [option, kind] if option.eq_ignore_ascii_case(b"type") => client_type = Some(parse_type(kind)?),
        [option, wanted @ ..] if option.eq_ignore_ascii_case(b"id") && !wanted.is_empty() => {
            let parse = |id: &Bytes| number::parse_integer(id).ok_or(ErrorReply::fixed("ERR Invalid client ID"));
            ids = Some(wanted.iter().map(parse).collect::<Result<Vec<i64>, _>>()?);
        }
        _ => return Err(ErrorReply::SYNTAX.into()),
    }
    let mut sessions = node.other_clients(session.id);
    sessions.push(session.clone());
    sessions.sort_by_key(|session| session.id);
    sessions.retain(|session| client_type.is_none_or(|wanted| wanted == type_of(session)));
    sessions.retain(|session| ids.as_ref().is_none_or(|ids| ids.contains(&(session.id as i64))));
    let lines: String = sessions.iter().map(|session| session.describe(node.now_ms()) + "\n").collect();
    Ok(Reply::Verbatim("txt", Bytes::from(lines)))
}

/// Which connections KILL closes: those that all given options name.
#[derive(Default)]
struct Victims {
    id: Option<i64>,
    address: Option<Bytes>,
    local_address: Option<Bytes>,
    user: Option<Bytes>,
    client_type: Option<ClientType>,
    age_seconds_min: u64,
    spares_me: bool,
}

impl Victims {
    fn parse(options: &[Bytes], users: &Users) -> Result<Victims, ErrorReply> {
        let mut victims = Victims { spares_me: true, ..Victims::default() };
        for pair in options.chunks(2) {
            let [option, value] = pair else { return Err(ErrorReply::SYNTAX) };
            match option.to_ascii_uppercase().as_slice() {
                b"ID" => {
                    let id = number::parse_integer(value).filter(|id| *id > 0);
                    victims.id = Some(id.ok_or(ErrorReply::fixed("ERR client-id should be greater than 0"))?);
                }
                b"ADDR" => victims.address = Some(value.clone()),
                b"LADDR" => victims.local_address = Some(value.clone()),
                b"TYPE" => victims.client_type = Some(parse_type(value)?),
                b"MAXAGE" => match number::parse_integer(value) {
                    None => return Err(ErrorReply::fixed("ERR maxage is not an integer or out of range")),
                    Some(..=0) => return Err(ErrorReply::fixed("ERR maxage should be greater than 0")),
                    Some(seconds) => victims.age_seconds_min = seconds.unsigned_abs(),
                },
                b"USER" if users.get(value).is_some() => victims.user = Some(value.clone()),
                b"USER" => return Err(ErrorReply::new(format!("ERR No such user '{}'", shown(value, limits::SHOWN_BYTES_MAX)))),
                b"SKIPME" if value.eq_ignore_ascii_case(b"yes") => victims.spares_me = true,
                b"SKIPME" if value.eq_ignore_ascii_case(b"no") => victims.spares_me = false,
                _ => return Err(ErrorReply::SYNTAX),
            }
        }
        Ok(victims)
    }

    fn include(&self, session: &Session, now_ms: u64) -> bool {
        self.client_type.is_none_or(|wanted| wanted == type_of(session))
            && now_ms.saturating_sub(session.connected_ms) / 1_000 >= self.age_seconds_min
            && self.id.is_none_or(|id| id == session.id as i64)
            && self.user.as_ref().is_none_or(|user| *user == session.user)
            && self.address.as_ref().is_none_or(|address| address == session.address.as_bytes())
            && self.local_address.as_ref().is_none_or(|address| address == session.local_address.as_bytes())
    }
}

fn kill(arguments: &[Bytes], session: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    let is_old_form = arguments.len() == 3;
    let victims = if is_old_form {
        let address = Some(arguments[2].clone());
        Victims { address, ..Victims::default() }
    } else {
        Victims::parse(&arguments[2..], &node.users())?
    };
    let (mut closed, now_ms) = (0, node.now_ms());
    for other in node.other_clients(session.id) {
        closed += i64::from(victims.include(&other, now_ms) && node.close_client(other.id));
    }
    if !victims.spares_me && victims.include(session, now_ms) {
        session.is_closing = true;
        closed += 1;
    }
    match (is_old_form, closed) {
        (false, _) => Ok(Reply::Integer(closed)),
        (true, 0) => Err(ErrorReply::fixed("ERR No such client").into()),
        (true, _) => Ok(Reply::OK),
    }
}

fn unblock(arguments: &[Bytes], _: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    if arguments.len() > 4 {
        return Err(session::too_many_arguments(arguments).into());
    }
    let with_error = match arguments.get(3).map(|reason| reason.to_ascii_uppercase()).as_deref() {
        None | Some(b"TIMEOUT") => false,
        Some(b"ERROR") => true,
        Some(_) => return Err(ErrorReply::fixed("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR").into()),
    };
    let id = number::parse_integer(&arguments[2]).ok_or(ErrorReply::NOT_AN_INTEGER)?;
    Ok(Reply::from_bool(u64::try_from(id).is_ok_and(|id| node.unblock_client(id, with_error))))
}

fn refuse_pause(arguments: &[Bytes], _: &mut Session, _: &dyn Node) -> Result<Reply, Failure> {
    if arguments.len() > 4 {
        return Err(session::too_many_arguments(arguments).into());
    }
    if arguments.get(3).is_some_and(|mode| !mode.eq_ignore_ascii_case(b"write") && !mode.eq_ignore_ascii_case(b"all")) {
        return Err(ErrorReply::fixed("ERR CLIENT PAUSE mode must be WRITE or ALL").into());
    }
    match number::parse_integer(&arguments[2]) {
        None => Err(ErrorReply::fixed("ERR timeout is not an integer or out of range").into()),
        Some(..0) => Err(ErrorReply::fixed("ERR timeout is negative").into()),
        Some(_) => Err(ErrorReply::fixed("ERR CLIENT PAUSE is not supported: the clients of the other nodes would go on").into()),
    }
}
