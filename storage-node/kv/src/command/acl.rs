//! `ACL …`: users, and what each may do; [`crate::connection::acl`] has their rules.
//!
//! Users belong to the cluster: a change holds on every node, and stays without a file.

use super::{Keys, Run, Spec, lookup, parse};
use crate::{
    ErrorReply, Failure, Reply,
    connection::{
        acl::{self, DEFAULT_USER},
        consumer,
        session::{self, Node, Session},
    },
    limits,
    protocol::{error::shown, number},
};
use bytes::Bytes;

/// The row of ACL.
pub static SPEC: Spec = Spec {
    name: "acl",
    arity: -2,
    flags: &[],
    keys: Keys::NONE,
    run: Run::Connection(session::without_subcommand),
    group: "server",
    since: "6.0.0",
    summary: "A container for commands about users.",
    subcommands: &[&CAT, &DELUSER, &DRYRUN, &GENPASS, &GETUSER, &HELP, &LIST, &LOAD, &LOG, &SAVE, &SETUSER, &USERS, &WHOAMI],
};

/// The row of ACL CAT.
pub static CAT: Spec = Spec {
    name: "acl|cat",
    arity: -2,
    flags: &["noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(cat),
    group: "server",
    since: "6.0.0",
    summary: "Lists the categories, or the commands of one.",
    subcommands: &[],
};

/// The row of ACL DELUSER.
pub static DELUSER: Spec = Spec {
    name: "acl|deluser",
    arity: -3,
    flags: &["admin", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(delete_users),
    group: "server",
    since: "6.0.0",
    summary: "Deletes users, and closes their connections.",
    subcommands: &[],
};

/// The row of ACL DRYRUN.
pub static DRYRUN: Spec = Spec {
    name: "acl|dryrun",
    arity: -4,
    flags: &["admin", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(dry_run),
    group: "server",
    since: "7.0.0",
    summary: "Says whether a user may make a call, without making it.",
    subcommands: &[],
};

/// The row of ACL GENPASS.
pub static GENPASS: Spec = Spec {
    name: "acl|genpass",
    arity: -2,
    flags: &["noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(generate_password),
    group: "server",
    since: "6.0.0",
    summary: "Returns a random password.",
    subcommands: &[],
};

/// The row of ACL GETUSER.
pub static GETUSER: Spec = Spec {
    name: "acl|getuser",
    arity: 3,
    flags: &["admin", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(get_user),
    group: "server",
    since: "6.0.0",
    summary: "Describes a user.",
    subcommands: &[],
};

/// The row of ACL HELP.
pub static HELP: Spec = Spec {
    name: "acl|help",
    arity: 2,
    flags: &["loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|_, _, _| Ok(session::help(HELP_LINES))),
    group: "server",
    since: "6.0.0",
    summary: "Returns help for ACL.",
    subcommands: &[],
};

/// The row of ACL LIST.
pub static LIST: Spec = Spec {
    name: "acl|list",
    arity: 2,
    flags: &["admin", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|_, _, node| Ok(Reply::Array(node.users().lines().map(Reply::Bulk).collect()))),
    group: "server",
    since: "6.0.0",
    summary: "Lists the users as the rules that make them.",
    subcommands: &[],
};

/// The row of ACL LOAD.
pub static LOAD: Spec = Spec {
    name: "acl|load",
    arity: 2,
    flags: &["admin", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(refuse_file),
    group: "server",
    since: "6.0.0",
    summary: "Not supported: there is no file, since the cluster keeps users.",
    subcommands: &[],
};

/// The row of ACL LOG.
pub static LOG: Spec = Spec {
    name: "acl|log",
    arity: -2,
    flags: &["admin", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(log),
    group: "server",
    since: "6.0.0",
    summary: "Lists what users were refused by this node.",
    subcommands: &[],
};

/// The row of ACL SAVE.
pub static SAVE: Spec = Spec {
    name: "acl|save",
    arity: 2,
    flags: &["admin", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(refuse_file),
    group: "server",
    since: "6.0.0",
    summary: "Not supported: there is no file, since the cluster keeps users.",
    subcommands: &[],
};

/// The row of ACL SETUSER.
pub static SETUSER: Spec = Spec {
    name: "acl|setuser",
    arity: -3,
    flags: &["admin", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(set_user),
    group: "server",
    since: "6.0.0",
    summary: "Creates or changes a user.",
    subcommands: &[],
};

/// The row of ACL USERS.
pub static USERS: Spec = Spec {
    name: "acl|users",
    arity: 2,
    flags: &["admin", "noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|_, _, node| Ok(Reply::Array(node.users().names().cloned().map(Reply::Bulk).collect()))),
    group: "server",
    since: "6.0.0",
    summary: "Lists the names of the users.",
    subcommands: &[],
};

/// The row of ACL WHOAMI.
pub static WHOAMI: Spec = Spec {
    name: "acl|whoami",
    arity: 2,
    flags: &["noscript", "loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|_, session, _| Ok(Reply::Bulk(session.user.clone()))),
    group: "server",
    since: "6.0.0",
    summary: "Returns the user of the connection.",
    subcommands: &[],
};

const HELP_LINES: &[&str] = &[
    "ACL <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "CAT [<category>]",
    "    List the categories of commands, or the commands of <category>.",
    "DELUSER <username> [<username> ...]",
    "    Delete users, and close their connections.",
    "DRYRUN <username> <command> [<arg> ...]",
    "    Return whether the user may make the call, without making it.",
    "GETUSER <username>",
    "    Return what the user may do.",
    "GENPASS [<bits>]",
    "    Return a random password of 256 bits, or of as many as <bits> says.",
    "LIST",
    "    Return all users, each as the rules that make it.",
    "LOG [<count> | RESET]",
    "    Return what users were refused by this node.",
    "SETUSER <username> <attribute> [<attribute> ...]",
    "    Create or change a user; the change holds in the whole cluster.",
    "USERS",
    "    Return the names of all users.",
    "WHOAMI",
    "    Return the user of this connection.",
];

fn cat(arguments: &[Bytes], _: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    let names = match &arguments[2..] {
        [] => acl::CATEGORIES.to_vec(),
        [category] => acl::categories::members(category, node.feature_level())
            .map(|members| members.iter().map(|spec| spec.name).collect())
            .ok_or_else(|| ErrorReply::new(format!("ERR Unknown category '{}'", shown(category, limits::SHOWN_BYTES_MAX))))?,
        _ => return Err(session::too_many_arguments(arguments).into()),
    };
    Ok(Reply::Array(names.into_iter().map(Reply::bulk).collect()))
}

fn delete_users(arguments: &[Bytes], session: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    let names = &arguments[2..];
    if names.iter().any(|name| name == DEFAULT_USER) {
        return Err(ErrorReply::fixed("ERR The 'default' user cannot be removed").into());
    }
    let before = node.users();
    let (users, deleted) = before.without(names);
    if deleted > 0 {
        node.change_users(&before, users)?;
    }
    for other in node.other_clients(session.id).iter().filter(|other| names.contains(&other.user)) {
        node.close_client(other.id);
    }
    session.is_closing |= names.contains(&session.user);
    Ok(Reply::Integer(deleted as i64))
}

fn set_user(arguments: &[Bytes], _: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    let before = node.users();
    let users = before.with(&arguments[2], &arguments[3..])?;
    node.change_users(&before, users)?;
    Ok(Reply::OK)
}

fn get_user(arguments: &[Bytes], _: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    let users = node.users();
    let Some(user) = users.get(&arguments[2]) else { return Ok(Reply::Null) };
    let named = |rules: [Bytes; 3]| {
        ["commands", "keys", "channels"].into_iter().zip(rules).map(|(name, rules)| (Reply::bulk(name), Reply::Bulk(rules)))
    };
    let mut rules = user.rules().map(named);
    let flags = Reply::Set(user.flags().into_iter().map(Reply::bulk).collect());
    let passwords = Reply::Array(user.passwords().iter().cloned().map(Reply::bulk).collect());
    let mut pairs = vec![(Reply::bulk("flags"), flags), (Reply::bulk("passwords"), passwords)];
    pairs.extend(rules.next().into_iter().flatten());
    pairs.push((Reply::bulk("selectors"), Reply::Array(rules.map(|rules| Reply::Map(rules.collect())).collect())));
    Ok(Reply::Map(pairs))
}

fn dry_run(arguments: &[Bytes], _: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    let (name, call) = (&arguments[2], arguments[3..].to_vec());
    let users = node.users();
    let named = |what: &Bytes| shown(what, limits::SHOWN_BYTES_MAX).into_owned();
    let user = users.get(name).ok_or_else(|| ErrorReply::new(format!("ERR User '{}' not found", named(name))))?;
    let is_known =
        lookup(&call[0]).is_some_and(|spec| spec.subcommands.is_empty() || call.get(1).is_none_or(|word| spec.subcommand(word).is_some()));
    if !is_known {
        return Err(ErrorReply::new(format!("ERR Command '{}' not found", named(&call[0]))).into());
    }
    let (call, level) = (parse(call)?, node.feature_level());
    if let Err(denial) = user.check(&call, level) {
        return Ok(Reply::bulk(denial.explain(name)));
    }
    let reads_stream = call.spec.name == "mirror|read" || (consumer::is_request(&call) && node.has_change_stream(user.table()));
    if reads_stream && let Err(denial) = user.check_change_stream(&call, level) {
        return Ok(Reply::bulk(user.explain_change_stream(&denial, level)));
    }
    Ok(Reply::OK)
}

fn generate_password(arguments: &[Bytes], _: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    const BITS_MAX: usize = 4096;
    const NO_NUMBER_OF_BITS: ErrorReply =
        ErrorReply::fixed("ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096");
    let bits = match &arguments[2..] {
        [] => 256,
        [bits] => {
            let bits = number::parse_integer(bits).ok_or(ErrorReply::NOT_AN_INTEGER)?;
            usize::try_from(bits).ok().filter(|bits| (1..=BITS_MAX).contains(bits)).ok_or(NO_NUMBER_OF_BITS)?
        }
        _ => return Err(session::too_many_arguments(arguments).into()),
    };
    let mut random = [0; BITS_MAX / 8];
    node.fill_random(&mut random);
    let mut digits: String = random.iter().take(bits.div_ceil(8)).map(|byte| format!("{byte:02x}")).collect();
    digits.truncate(bits.div_ceil(4));
    Ok(Reply::bulk(digits))
}

fn refuse_file(_: &[Bytes], _: &mut Session, _: &dyn Node) -> Result<Reply, Failure> {
    Err(ErrorReply::fixed("ERR This Redis instance is not configured to use an ACL file: the cluster keeps its users, at every change")
        .into())
}

fn log(arguments: &[Bytes], _: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    const COUNT: usize = 10;
    let count = match &arguments[2..] {
        [] => COUNT,
        [word] if word.eq_ignore_ascii_case(b"reset") => {
            node.statistics().forget_refusals();
            return Ok(Reply::OK);
        }
        [count] => usize::try_from(number::parse_integer(count).ok_or(ErrorReply::NOT_AN_INTEGER)?).unwrap_or(0),
        _ => return Err(session::too_many_arguments(arguments).into()),
    };
    let now_ms = node.now_ms();
    let entries = node.statistics().refusals(count).into_iter().map(|refusal| {
        let integer = |number: u64| Reply::Integer(number as i64);
        let pairs = [
            ("count", integer(refusal.count)),
            ("reason", Reply::bulk(refusal.reason)),
            ("context", Reply::bulk(refusal.context)),
            ("object", Reply::Bulk(refusal.object)),
            ("username", Reply::Bulk(refusal.user)),
            ("age-seconds", Reply::Double(now_ms.saturating_sub(refusal.created_ms) as f64 / 1_000.0)),
            ("client-info", Reply::bulk(refusal.client)),
            ("entry-id", integer(refusal.id)),
            ("timestamp-created", integer(refusal.created_ms)),
            ("timestamp-last-updated", integer(refusal.updated_ms)),
        ];
        Reply::Map(pairs.into_iter().map(|(name, value)| (Reply::bulk(name), value)).collect())
    });
    Ok(Reply::Array(entries.collect()))
}
