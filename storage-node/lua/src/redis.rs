//! The library `redis`, but for `call`, `pcall` and `acl_check_cmd`, which are in `calls.rs`.

use crate::{
    Function, MALFORMED_NAME,
    arguments::{Arguments, to_text},
    cost,
    errors::{check_room, mistake, plain, reply},
    is_name, sha1_hex,
    shared::Shared,
};
use bytes::Bytes;
use mlua::{Function as LuaFunction, Lua, MultiValue, Result, Table, Value};
use std::{cell::RefCell, rc::Rc};

/// What we say we are: see `kv::session::REDIS_VERSION`.
const VERSION: &str = "7.2.0";
const VERSION_NUMBER: u32 = 0x0007_0200;

/// The steps of a digest, beside those for its input.
const DIGEST_STEPS: u64 = 100;

const LEVELS: [(&str, i64); 4] = [("LOG_DEBUG", 0), ("LOG_VERBOSE", 1), ("LOG_NOTICE", 2), ("LOG_WARNING", 3)];
/// What could be replicated of a script, if it were replicated by its commands.
const REPLICATION: [(&str, i64); 5] = [("REPL_NONE", 0), ("REPL_AOF", 1), ("REPL_SLAVE", 2), ("REPL_REPLICA", 2), ("REPL_ALL", 3)];

/// `redis`.
pub(crate) fn library(lua: &Lua, shared: &Rc<Shared>) -> Result<Table> {
    let library = lua.create_table()?;
    for (name, number) in LEVELS.into_iter().chain(REPLICATION) {
        library.raw_set(name, number)?;
    }
    library.raw_set("REDIS_VERSION", VERSION)?;
    library.raw_set("REDIS_VERSION_NUM", VERSION_NUMBER)?;
    library.raw_set("sha1hex", lua.create_function(sha1)?)?;
    library.raw_set("error_reply", lua.create_function(|lua, values| line_reply(lua, &values, "err"))?)?;
    library.raw_set("status_reply", lua.create_function(|lua, values| line_reply(lua, &values, "ok"))?)?;
    library.raw_set("log", lua.create_function(log)?)?;
    let of = shared.clone();
    library.raw_set("setresp", lua.create_function(move |lua, values| choose_protocol(lua, &values, &of))?)?;
    // What a script writes is replicated as one entry, whatever it says.
    library.raw_set("replicate_commands", lua.create_function(|_, ()| Ok(true))?)?;
    library.raw_set("set_repl", lua.create_function(choose_replication)?)?;
    library.raw_set("breakpoint", lua.create_function(|_, ()| Ok(false))?)?;
    library.raw_set("debug", lua.create_function(|_, _: MultiValue| Ok(()))?)?;
    Ok(library)
}

fn sha1(lua: &Lua, values: MultiValue) -> Result<String> {
    let [value] = values.iter().collect::<Vec<_>>()[..] else { return Err(plain("wrong number of arguments")) };
    let text = to_text(value).unwrap_or_default();
    cost::charge(lua, DIGEST_STEPS + cost::scanned(text.len()))?;
    Ok(sha1_hex(&text))
}

/// A table that stands for an error or a status. An error has a code, which is its first word if there are more.
fn line_reply(lua: &Lua, values: &MultiValue, field: &str) -> Result<Table> {
    let (true, Some(Value::String(text))) = (values.len() == 1, values.front()) else {
        return lua.create_table_from([("err", "ERR wrong number or type of arguments")]);
    };
    let text = text.as_bytes();
    cost::charge(lua, cost::scanned(text.len()))?;
    let mut line = text.to_vec();
    if field == "err" {
        line = text.strip_prefix(b"-").unwrap_or(&text).to_vec();
        if !line.contains(&b' ') {
            line = [b"ERR ", &line[..]].concat();
        }
    }
    lua.create_table_from([(field, lua.create_string(line)?)])
}

/// Checks what Redis checks. The text goes nowhere: scripts run on any node, some of them more than once, and the log is the operator's.
fn log(_: &Lua, values: MultiValue) -> Result<()> {
    if values.len() < 2 {
        return Err(plain("redis.log() requires two arguments or more."));
    }
    match values.front() {
        Some(Value::Integer(0..=3)) => Ok(()),
        Some(Value::Integer(_) | Value::Number(_)) => Err(plain("Invalid debug level.")),
        _ => Err(plain("First argument must be a number (log level).")),
    }
}

fn choose_protocol(lua: &Lua, values: &MultiValue, shared: &Shared) -> Result<()> {
    if values.len() != 1 {
        return Err(plain("redis.setresp() requires one argument."));
    }
    let version = Arguments::new(lua, values, "setresp").integer(0).unwrap_or_default();
    if version != 2 && version != 3 {
        return Err(plain("RESP version must be 2 or 3."));
    }
    shared.is_resp3.set(version == 3);
    Ok(())
}

fn choose_replication(lua: &Lua, values: MultiValue) -> Result<()> {
    if values.len() != 1 {
        return Err(plain("redis.set_repl() requires two arguments."));
    }
    let flags = Arguments::new(lua, &values, "set_repl").integer(0).unwrap_or_default();
    if flags & !3 != 0 {
        return Err(plain("Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE."));
    }
    Ok(())
}

/// What to say of a global that there is not.
pub(crate) fn refuse_read(lua: &Lua, (_, name): (Value, Value)) -> Result<()> {
    /// An error lies outside of the memory that Lua counts, until it is collected.
    const NAME_BYTES_MAX: usize = 256;
    let mut name = to_text(&name).unwrap_or_default();
    name.truncate(NAME_BYTES_MAX);
    Err(mistake(lua, format_args!("Script attempted to access nonexistent global variable '{}'", String::from_utf8_lossy(&name))))
}

/// What to say of a write to a global, or into a library.
pub(crate) fn refuse_write(lua: &Lua, _: MultiValue) -> Result<()> {
    Err(mistake(lua, "Attempt to modify a readonly table"))
}

/// The functions that a library has registered, each with its callback.
pub(crate) type Registered = Vec<(Function, LuaFunction)>;

/// `redis.register_function`. It adds to `registered`, which is `None` unless the top level of a library runs.
pub(crate) fn register_function(lua: &Lua, registered: Rc<RefCell<Option<Registered>>>) -> Result<LuaFunction> {
    lua.create_function(move |lua, values: MultiValue| {
        let Some(registered) = &mut *registered.borrow_mut() else {
            return Err(reply("ERR redis.register_function can only be called on FUNCTION LOAD command"));
        };
        let (function, callback) = registration(&values)?;
        cost::charge(lua, registered.len() as u64 + cost::scanned(function.name.len()))?;
        if registered.iter().any(|(other, _)| other.name == function.name) {
            return Err(reply("ERR Function already exists in the library"));
        }
        registered.push((function, callback));
        check_room(lua, registered.iter().map(|(function, _)| size(function)).sum())
    })
}

fn size(function: &Function) -> usize {
    function.name.len() + function.description.as_ref().map_or(0, Bytes::len) + 2 * size_of_val(function.flags.as_slice())
}

/// The globals of a library while it is loaded: the part of `redis` that registers functions and logs.
pub(crate) fn globals_while_loading(lua: &Lua, redis: &Table) -> Result<Table> {
    let sealed = |fields: Table| {
        fields.set_metatable(Some(lua.create_table_from([("__index", lua.create_function(refuse_read)?)])?))?;
        let rules = [("__index", Value::Table(fields)), ("__newindex", Value::Function(lua.create_function(refuse_write)?))];
        let front = lua.create_table()?;
        front.set_metatable(Some(lua.create_table_from(rules)?)).map(|()| front)
    };
    let part = lua.create_table()?;
    for name in ["register_function", "log", "REDIS_VERSION", "REDIS_VERSION_NUM"].into_iter().chain(LEVELS.map(|(name, _)| name)) {
        part.raw_set(name, redis.get::<Value>(name)?)?;
    }
    sealed(lua.create_table_from([("redis", sealed(part)?)])?)
}

/// What flags a function may have.
const FUNCTION_FLAGS: [&[u8]; 5] = [b"no-writes", b"allow-oom", b"allow-stale", b"no-cluster", b"allow-cross-slot-keys"];

/// What `redis.register_function` is told: a name and a function, or a table with both and more.
fn registration(values: &MultiValue) -> Result<(Function, LuaFunction)> {
    let refuse = |text: &str| Err(reply(format!("ERR {text}")));
    let (name, callback, description, flags) = match values.iter().collect::<Vec<_>>()[..] {
        [Value::Table(named)] => return named_registration(named),
        [_] => {
            return refuse(
                "calling redis.register_function with a single argument is only applicable to Lua table (representing named arguments).",
            );
        }
        [name, Value::Function(callback)] => (to_text(name), callback.clone(), None, Vec::new()),
        [_, _] => return refuse("second argument to redis.register_function must be a function"),
        _ => return refuse("wrong number of arguments to redis.register_function"),
    };
    let Some(name) = name else { return refuse("first argument to redis.register_function must be a string") };
    function(name, callback, description, flags)
}

fn named_registration(named: &Table) -> Result<(Function, LuaFunction)> {
    let refuse = |text: &str| Err(reply(format!("ERR {text}")));
    let (mut name, mut callback, mut description, mut flags) = (None, None, None, Vec::new());
    for pair in named.pairs::<Value, Value>() {
        let (key, value) = pair?;
        match (to_text(&key).unwrap_or_default().as_slice(), value) {
            (b"function_name", value) => match to_text(&value) {
                Some(text) => name = Some(text),
                None => return refuse("function_name argument given to redis.register_function must be a string"),
            },
            (b"description", value) => match to_text(&value) {
                Some(text) => description = Some(Bytes::from(text)),
                None => return refuse("description argument given to redis.register_function must be a string"),
            },
            (b"callback", Value::Function(function)) => callback = Some(function),
            (b"callback", _) => return refuse("callback argument given to redis.register_function must be a function"),
            (b"flags", Value::Table(table)) => {
                for flag in table.sequence_values::<Value>() {
                    let flag = to_text(&flag?).filter(|flag| FUNCTION_FLAGS.contains(&flag.as_slice()));
                    let Some(flag) = flag else { return refuse("unknown flag given") };
                    flags.push(Bytes::from(flag));
                }
            }
            (b"flags", _) => return refuse("flags argument to redis.register_function must be a table representing function flags"),
            _ => return refuse("unknown argument given to redis.register_function"),
        }
    }
    let Some(name) = name else { return refuse("redis.register_function must get a function name argument") };
    let Some(callback) = callback else { return refuse("redis.register_function must get a callback argument") };
    function(name, callback, description, flags)
}

fn function(name: Vec<u8>, callback: LuaFunction, description: Option<Bytes>, flags: Vec<Bytes>) -> Result<(Function, LuaFunction)> {
    if !is_name(&name) {
        return Err(reply(format!("ERR {MALFORMED_NAME}")));
    }
    Ok((Function { name: name.into(), description, flags }, callback))
}
