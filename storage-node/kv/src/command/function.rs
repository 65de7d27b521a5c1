//! `FUNCTION …`: libraries of functions, which the cluster keeps as it keeps data. FLUSHALL leaves them.
//!
//! The shard of slot 0 has them, whatever node a client is with.

use super::{Keys, Run, Spec, Split};
use crate::{
    ErrorReply, Failure, Reply, View,
    command::scripting::payload,
    connection::session,
    format::library::Library,
    limits,
    protocol::{error::shown, glob},
};
use bytes::Bytes;

/// The row of FUNCTION.
pub static SPEC: Spec = Spec {
    name: "function",
    arity: -2,
    flags: &[],
    keys: Keys::NONE,
    run: Run::Connection(session::without_subcommand),
    group: "scripting",
    since: "7.0.0",
    summary: "A container for commands about functions.",
    subcommands: &[&DELETE, &DUMP, &FLUSH, &HELP, &KILL, &LIST, &LOAD, &RESTORE, &STATS],
};

/// The row of FUNCTION DELETE.
pub static DELETE: Spec = Spec {
    name: "function|delete",
    arity: 3,
    flags: &["write", "noscript"],
    keys: Keys::LIBRARIES,
    run: Run::Keyed { evaluate: delete, split: Split::Refuse },
    group: "scripting",
    since: "7.0.0",
    summary: "Removes a library.",
    subcommands: &[],
};

/// The row of FUNCTION DUMP.
pub static DUMP: Spec = Spec {
    name: "function|dump",
    arity: 2,
    flags: &["noscript"],
    keys: Keys::LIBRARIES,
    run: Run::Keyed { evaluate: dump, split: Split::Refuse },
    group: "scripting",
    since: "7.0.0",
    summary: "Returns all libraries in one payload.",
    subcommands: &[],
};

/// The row of FUNCTION FLUSH.
pub static FLUSH: Spec = Spec {
    name: "function|flush",
    arity: -2,
    flags: &["write", "noscript"],
    keys: Keys::LIBRARIES,
    run: Run::Keyed { evaluate: flush, split: Split::Refuse },
    group: "scripting",
    since: "7.0.0",
    summary: "Removes all libraries.",
    subcommands: &[],
};

/// The row of FUNCTION HELP.
pub static HELP: Spec = Spec {
    name: "function|help",
    arity: 2,
    flags: &["loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|_, _, _| Ok(session::help(HELP_LINES))),
    group: "scripting",
    since: "7.0.0",
    summary: "Returns help for FUNCTION.",
    subcommands: &[],
};

/// The row of FUNCTION KILL.
pub static KILL: Spec = Spec {
    name: "function|kill",
    arity: 2,
    flags: &["noscript", "allow_busy"],
    keys: Keys::NONE,
    run: Run::Connection(|_, _, node| crate::command::scripting::running::kill(node, true)),
    group: "scripting",
    since: "7.0.0",
    summary: "Ends the functions that this node runs.",
    subcommands: &[],
};

/// The row of FUNCTION LIST.
pub static LIST: Spec = Spec {
    name: "function|list",
    arity: -2,
    flags: &["noscript"],
    keys: Keys::LIBRARIES,
    run: Run::Keyed { evaluate: list, split: Split::Refuse },
    group: "scripting",
    since: "7.0.0",
    summary: "Returns the libraries and their functions.",
    subcommands: &[],
};

/// The row of FUNCTION LOAD.
pub static LOAD: Spec = Spec {
    name: "function|load",
    arity: -3,
    flags: &["write", "denyoom", "noscript"],
    keys: Keys::LIBRARIES,
    run: Run::Keyed { evaluate: load, split: Split::Refuse },
    group: "scripting",
    since: "7.0.0",
    summary: "Keeps a library.",
    subcommands: &[],
};

/// The row of FUNCTION RESTORE.
pub static RESTORE: Spec = Spec {
    name: "function|restore",
    arity: -3,
    flags: &["write", "denyoom", "noscript"],
    keys: Keys::LIBRARIES,
    run: Run::Keyed { evaluate: restore, split: Split::Refuse },
    group: "scripting",
    since: "7.0.0",
    summary: "Keeps the libraries of a payload.",
    subcommands: &[],
};

/// The row of FUNCTION STATS.
pub static STATS: Spec = Spec {
    name: "function|stats",
    arity: 2,
    flags: &["noscript", "allow_busy"],
    keys: Keys::LIBRARIES,
    run: Run::Keyed { evaluate: stats, split: Split::Refuse },
    group: "scripting",
    since: "7.0.0",
    summary: "Counts libraries and functions.",
    subcommands: &[],
};

const HELP_LINES: &[&str] = &[
    "FUNCTION <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "LOAD [REPLACE] <code>",
    "    Keep a library; its first line is '#!lua name=<name>'.",
    "DELETE <name>",
    "    Remove a library.",
    "LIST [LIBRARYNAME <pattern>] [WITHCODE]",
    "    Return the libraries with their functions.",
    "STATS",
    "    Count libraries and functions.",
    "KILL",
    "    End the functions that this node runs. They change nothing.",
    "FLUSH [ASYNC|SYNC]",
    "    Remove all libraries; both words mean the same.",
    "DUMP",
    "    Return all libraries in one payload, as Redis does.",
    "RESTORE <payload> [FLUSH|APPEND|REPLACE]",
    "    Keep the libraries of a payload.",
];

const NOT_FOUND: ErrorReply = ErrorReply::fixed("ERR Library not found");

/// Refuses a library one of whose functions another one has.
fn check_functions(library: &Library, others: &[Library]) -> Result<(), ErrorReply> {
    let others = || others.iter().filter(|other| other.name != library.name);
    match library.functions.iter().find(|function| others().any(|other| other.function(&function.name).is_some())) {
        None => Ok(()),
        Some(function) => Err(ErrorReply::new(format!("ERR Function {} already exists", String::from_utf8_lossy(&function.name)))),
    }
}

fn delete(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let name = &arguments[2];
    if view.libraries()?.iter().all(|library| library.name != name) {
        return Err(NOT_FOUND.into());
    }
    view.remove_library(name)?;
    Ok(Reply::OK)
}

fn dump(_: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    Ok(Reply::Bulk(payload::encode(view.libraries()?.iter().map(|library| &library.code))))
}

fn flush(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    match &arguments[2..] {
        [] => {}
        [word] if word.eq_ignore_ascii_case(b"async") || word.eq_ignore_ascii_case(b"sync") => {}
        [_] => return Err(ErrorReply::fixed("ERR FUNCTION FLUSH only supports SYNC|ASYNC option").into()),
        _ => return Err(wrong_arguments(&arguments[1]).into()),
    }
    remove_all(view)?;
    Ok(Reply::OK)
}

fn remove_all(view: &mut View<'_>) -> Result<(), Failure> {
    view.libraries()?.iter().try_for_each(|library| view.remove_library(&library.name))
}

fn list(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let (mut pattern, mut has_code) = (None, false);
    let mut rest = &arguments[2..];
    while let [word, after @ ..] = rest {
        rest = after;
        match word.to_ascii_uppercase().as_slice() {
            b"WITHCODE" if !has_code => has_code = true,
            b"LIBRARYNAME" if pattern.is_none() => {
                let [given, after @ ..] = rest else { return Err(ErrorReply::fixed("ERR library name argument was not given").into()) };
                (pattern, rest) = (Some(given.to_ascii_lowercase()), after);
            }
            _ => return Err(ErrorReply::new(format!("ERR Unknown argument {}", shown(word, limits::SHOWN_BYTES_MAX))).into()),
        }
    }
    let is_wanted = |library: &Library| pattern.as_ref().is_none_or(|pattern| glob::matches(pattern, &library.name.to_ascii_lowercase()));
    let libraries = view.libraries()?;
    Ok(Reply::Array(libraries.iter().filter(|library| is_wanted(library)).map(|library| describe(library, has_code)).collect()))
}

fn map(pairs: Vec<(&'static str, Reply)>) -> Reply {
    Reply::Map(pairs.into_iter().map(|(key, value)| (Reply::bulk(key), value)).collect())
}

/// A library as LIST shows it; FCALL finds its functions by that, too.
fn describe(library: &Library, has_code: bool) -> Reply {
    let functions = library.functions.iter().map(|function| {
        let flags =
            function.flags.iter().map(|flag| if flag == "no-writes" { Reply::Status("no-writes") } else { Reply::Line(flag.clone()) });
        map(vec![
            ("name", Reply::Bulk(function.name.clone())),
            ("description", Reply::bulk_or_null(function.description.clone())),
            ("flags", Reply::Set(flags.collect())),
        ])
    });
    let mut pairs = vec![
        ("library_name", Reply::Bulk(library.name.clone())),
        ("engine", Reply::bulk("LUA")),
        ("functions", Reply::Array(functions.collect())),
    ];
    pairs.extend(has_code.then(|| ("library_code", Reply::Bulk(library.code.clone()))));
    map(pairs)
}

fn load(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let (options, code) = arguments[2..].split_at(arguments.len() - 3);
    if let Some(unknown) = options.iter().find(|word| !word.eq_ignore_ascii_case(b"replace")) {
        return Err(ErrorReply::new(format!("ERR Unknown option given: {}", shown(unknown, limits::SHOWN_BYTES_MAX))).into());
    }
    let libraries = view.libraries()?;
    let library =
        Library::of_code(&code[0], view.script_budget(), |name| options.is_empty() && libraries.iter().any(|other| other.name == name))?;
    check_functions(&library, &libraries)?;
    view.put_library(&library)?;
    Ok(Reply::Bulk(library.name))
}

fn wrong_arguments(subcommand: &[u8]) -> ErrorReply {
    let word = shown(subcommand, limits::SHOWN_BYTES_MAX);
    ErrorReply::new(format!("ERR unknown subcommand or wrong number of arguments for '{word}'. Try FUNCTION HELP."))
}

fn restore(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let policy = arguments.get(3).map_or(b"APPEND".to_vec(), |word| word.to_ascii_uppercase());
    if arguments.len() > 4 {
        return Err(wrong_arguments(&arguments[1]).into());
    }
    if ![&b"FLUSH"[..], b"APPEND", b"REPLACE"].contains(&policy.as_slice()) {
        return Err(ErrorReply::fixed("ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.").into());
    }
    let codes = payload::decode(&arguments[2], view.effect_bytes_max())?;
    if policy == b"FLUSH" {
        remove_all(view)?;
    }
    for code in codes {
        let libraries = view.libraries()?;
        let library = Library::of_dumped_code(&code, view.script_budget())?;
        if policy == b"APPEND" && libraries.iter().any(|other| other.name == library.name) {
            return Err(ErrorReply::new(format!("ERR Library {} already exists", String::from_utf8_lossy(&library.name))).into());
        }
        check_functions(&library, &libraries)?;
        view.put_library(&library)?;
    }
    Ok(Reply::OK)
}

fn stats(_: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let libraries = view.libraries()?;
    let functions: usize = libraries.iter().map(|library| library.functions.len()).sum();
    let counts = [("libraries_count", libraries.len()), ("functions_count", functions)];
    let counts = map(counts.map(|(name, count)| (name, Reply::Integer(count as i64))).to_vec());
    let running = view.node().map(|(node, table)| node.running_scripts(table)).unwrap_or_default();
    Ok(map(vec![("running_script", crate::command::scripting::running::describe(&running)), ("engines", map(vec![("LUA", counts)]))]))
}
