//! Lua's own functions whose time grows with their arguments, each behind a function that charges for it.
//!
//! The wrappers are written in Rust because a tail call of a Lua function drops the caller's frame, and an error could no longer name its line. Functions that call back
//! into the script, and `unpack`, whose results may be more than the bindings can hold, are wrapped in `prelude.lua` instead.

use crate::{
    arguments::{to_number, to_text},
    cost::{self, VALUE_STEPS},
    errors::{check_room, mistake},
    number,
};
use mlua::{Error, Function, Lua, MultiValue, Result, Table, Value};

/// Answers a common call without Lua's function; none leaves the call to that function, with all of its errors.
type Shortcut = fn(&Lua, &MultiValue) -> Result<Option<Value>>;

/// The steps to charge before a call, beside those for its numbers of arguments and results.
type Price = fn(&MultiValue) -> Result<u64>;

const NO_SHORTCUT: Shortcut = |_, _| Ok(None);

/// The library (empty for a global), the name, and how the function is paid for.
const METERED: &[(&str, &str, Price, Shortcut)] = &[
    ("", "tonumber", scans_all, decimal),
    ("string", "byte", scans_positions, one_byte),
    ("string", "char", scans_all, NO_SHORTCUT),
    ("string", "dump", scans_all, NO_SHORTCUT),
    ("string", "format", formats, NO_SHORTCUT),
    ("string", "lower", scans_all, NO_SHORTCUT),
    ("string", "rep", scans_positions, repeat),
    ("string", "reverse", scans_all, NO_SHORTCUT),
    ("string", "sub", scans_positions, substring),
    ("string", "upper", scans_all, NO_SHORTCUT),
    ("table", "concat", joins, NO_SHORTCUT),
    ("table", "insert", inserts, append),
    ("table", "maxn", visits, NO_SHORTCUT),
    ("table", "remove", removes, NO_SHORTCUT),
];

/// Replaces the functions in Lua's own libraries.
pub(crate) fn meter(lua: &Lua) -> Result<()> {
    let globals = lua.globals();
    for &(library, name, price, shortcut) in METERED {
        let library: Table = if library.is_empty() { globals.clone() } else { globals.raw_get(library)? };
        let original: Function = library.raw_get(name)?;
        let metered = move |lua: &Lua, mut values: MultiValue| {
            cost::charge(lua, values.len() as u64 + price(&values)?)?;
            if let Some(result) = shortcut(lua, &values)? {
                values.clear();
                // `table.insert` has no result, and no other shortcut gives nil.
                values.extend(Some(result).filter(|result| !result.is_nil()));
                return Ok(values);
            }
            let results: MultiValue = original.call(values).map_err(|error| as_if_called_directly(lua, error))?;
            cost::charge(lua, results.iter().map(|result| 1 + cost::copied(bytes_of(result))).sum())?;
            Ok(results)
        };
        library.raw_set(name, lua.create_function(metered)?)?;
    }
    Ok(())
}

/// The error of a wrapped function, with the line of the script and the name by which the script called it.
fn as_if_called_directly(lua: &Lua, error: Error) -> Error {
    let Error::RuntimeError(text) = &error else { return error };
    let text = text.rsplit_once("\nstack traceback:").map_or(text.as_str(), |(text, _)| text);
    let parts = text.strip_prefix("bad argument #").and_then(|rest| rest.split_once(" to '?' "));
    let Some((Ok(position), why)) = parts.map(|(position, why)| (position.parse::<usize>(), why)) else { return mistake(lua, text) };
    let called = lua.inspect_stack(0, |frame| {
        let names = frame.names();
        (names.name.as_deref().unwrap_or("?").to_owned(), names.name_what == Some("method"))
    });
    let (name, is_method) = called.unwrap_or_default();
    match position - usize::from(is_method) {
        0 => mistake(lua, format_args!("calling '{name}' on bad self {why}")),
        position => mistake(lua, format_args!("bad argument #{position} to '{name}' {why}")),
    }
}

fn bytes_of(value: &Value) -> usize {
    if let Value::String(text) = value { text.as_bytes().len() } else { 0 }
}

/// An argument as C's `int`, to which Lua cuts it.
fn int(values: &MultiValue, index: usize) -> Option<i64> {
    values.get(index).and_then(to_number).map(|number| i64::from(number::to_integer(number) as i32))
}

/// The length of the table that is the first argument.
fn length(values: &MultiValue) -> i64 {
    values.front().and_then(Value::as_table).map_or(0, |table| table.raw_len() as i64)
}

fn scans_all(values: &MultiValue) -> Result<u64> {
    Ok(cost::scanned(values.iter().map(bytes_of).sum()))
}

/// The first argument is only indexed. The others are numbers, which may be given as strings of any length.
fn scans_positions(values: &MultiValue) -> Result<u64> {
    Ok(cost::scanned(values.iter().skip(1).map(bytes_of).sum()))
}

fn formats(values: &MultiValue) -> Result<u64> {
    Ok(scans_all(values)? + VALUE_STEPS * values.len() as u64)
}

/// Lua stops at the first gap, and no table in a script's memory has more elements than the bound.
fn joins(values: &MultiValue) -> Result<u64> {
    const ELEMENTS_MAX: i64 = (crate::MEMORY_BYTES_MAX / 16) as i64;
    let elements = int(values, 3).unwrap_or_else(|| length(values)) - int(values, 2).unwrap_or(1) + 1;
    Ok(4 * elements.clamp(0, ELEMENTS_MAX) as u64 + scans_positions(values)?)
}

/// Lua moves every index from the position on, even where the position is far below 1.
fn inserts(values: &MultiValue) -> Result<u64> {
    if values.len() != 3 {
        return Ok(0);
    }
    let moves = int(values, 1).map_or(0, |position| length(values) + 1 - position);
    Ok(moves.max(0) as u64 / 2 + cost::scanned(bytes_of(&values[1])))
}

fn removes(values: &MultiValue) -> Result<u64> {
    let moves = int(values, 1).filter(|position| *position >= 1).map_or(0, |position| length(values) - position);
    Ok(moves.max(0) as u64 / 2 + scans_positions(values)?)
}

fn visits(values: &MultiValue) -> Result<u64> {
    let mut steps = 0;
    if let Some(Value::Table(table)) = values.front() {
        table.for_each(|_: Value, _: Value| {
            steps += VALUE_STEPS;
            Ok(())
        })?;
    }
    Ok(steps)
}

fn append(_: &Lua, values: &MultiValue) -> Result<Option<Value>> {
    let (2, Some(Value::Table(table))) = (values.len(), values.front()) else { return Ok(None) };
    table.raw_push(&values[1]).map(|()| Some(Value::Nil))
}

fn decimal(lua: &Lua, values: &MultiValue) -> Result<Option<Value>> {
    if values.len() != 1 {
        return Ok(None);
    }
    Ok(lua.coerce_number(values[0].clone())?.map(Value::Number))
}

fn one_byte(_: &Lua, values: &MultiValue) -> Result<Option<Value>> {
    let (2, Some(Value::String(text)), Some(&Value::Integer(position @ 1..))) = (values.len(), values.front(), values.get(1)) else {
        return Ok(None);
    };
    Ok(text.as_bytes().get(position as usize - 1).map(|byte| Value::Integer(i64::from(*byte))))
}

fn substring(lua: &Lua, values: &MultiValue) -> Result<Option<Value>> {
    let (Some(Value::String(text)), Some(&Value::Integer(first @ 1..)), Some(&Value::Integer(last @ 1..))) =
        (values.front(), values.get(1), values.get(2))
    else {
        return Ok(None);
    };
    let text = text.as_bytes();
    let Some(part) = text.get(first as usize - 1..last as usize) else { return Ok(None) };
    cost::charge(lua, cost::copied(part.len()))?;
    lua.create_string(part).map(|part| Some(Value::String(part)))
}

/// Lua would append byte by byte, and repeat an empty string two billion times.
fn repeat(lua: &Lua, values: &MultiValue) -> Result<Option<Value>> {
    let (Some(text), Some(times)) = (values.front().and_then(to_text), int(values, 1)) else { return Ok(None) };
    let times = times.max(0) as usize;
    let bytes = text.len().saturating_mul(times);
    check_room(lua, bytes)?;
    cost::charge(lua, cost::copied(text.len() + bytes))?;
    lua.create_string(text.repeat(times)).map(|text| Some(Value::String(text)))
}

/// The length of the longest string in a sequence, in bytes, for `table.sort` to know whether its comparisons are cheap.
pub(crate) fn longest(lua: &Lua, table: &Value) -> Result<Value> {
    let Value::Table(table) = table else { return Ok(Value::Integer(0)) };
    let length = table.raw_len();
    cost::charge(lua, 2 * length as u64)?;
    let longest = (1..=length).try_fold(0, |longest, index| table.raw_get(index).map(|item| bytes_of(&item).max(longest)))?;
    Ok(Value::Integer(longest as i64))
}
