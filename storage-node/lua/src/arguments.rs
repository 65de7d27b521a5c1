//! The arguments of a function that a script calls, read as Lua's own functions read theirs.

use crate::{cost, errors::mistake, number};
use mlua::{Error, Lua, LuaString, MultiValue, Result, Value};

pub(crate) struct Arguments<'a> {
    pub lua: &'a Lua,
    values: &'a MultiValue,
    /// The function, for errors.
    name: &'static str,
}

impl<'a> Arguments<'a> {
    pub fn new(lua: &'a Lua, values: &'a MultiValue, name: &'static str) -> Arguments<'a> {
        Arguments { lua, values, name }
    }

    pub fn len(&self) -> usize {
        self.values.len()
    }

    pub fn get(&self, index: usize) -> Option<&'a Value> {
        self.values.get(index)
    }

    /// An argument is none that the function takes.
    pub fn bad(&self, index: usize, why: impl std::fmt::Display) -> Error {
        mistake(self.lua, format_args!("bad argument #{} to '{}' ({why})", index + 1, self.name))
    }

    fn expected(&self, index: usize, kind: &str) -> Error {
        let got = self.get(index).map_or("no value", type_name);
        self.bad(index, format_args!("{kind} expected, got {got}"))
    }

    /// A number, or a text that is one.
    pub fn number(&self, index: usize) -> Result<f64> {
        let bytes = self.get(index).and_then(Value::as_string).map_or(0, |text| text.as_bytes().len());
        cost::charge(self.lua, cost::scanned(bytes))?;
        self.get(index).and_then(to_number).ok_or_else(|| self.expected(index, "number"))
    }

    /// A number without its fraction.
    pub fn integer(&self, index: usize) -> Result<i64> {
        self.number(index).map(number::to_integer)
    }

    /// The same, or what to take where there is none.
    pub fn integer_or(&self, index: usize, other: i64) -> Result<i64> {
        if matches!(self.get(index), None | Some(Value::Nil)) { Ok(other) } else { self.integer(index) }
    }

    /// A text, or a number as one. It is not copied: the caller charges for as much as it reads.
    pub fn text(&self, index: usize) -> Result<LuaString> {
        let value = self.get(index).cloned().unwrap_or(Value::Nil);
        self.lua.coerce_string(value)?.ok_or_else(|| self.expected(index, "string"))
    }
}

/// What Lua calls the type of a value.
pub(crate) fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Nil => "nil",
        Value::Boolean(_) => "boolean",
        Value::Integer(_) | Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Table(_) => "table",
        Value::Function(_) => "function",
        Value::Thread(_) => "thread",
        _ => "userdata",
    }
}

pub(crate) fn to_number(value: &Value) -> Option<f64> {
    match value {
        Value::Integer(number) => Some(*number as f64),
        Value::Number(number) => Some(*number),
        Value::String(text) => {
            let text = text.as_bytes().trim_ascii().to_vec();
            number::prefix(&text).filter(|(_, length)| *length == text.len()).map(|(number, _)| number)
        }
        _ => None,
    }
}

pub(crate) fn to_text(value: &Value) -> Option<Vec<u8>> {
    match value {
        Value::String(text) => Some(text.as_bytes().to_vec()),
        Value::Integer(_) | Value::Number(_) => to_number(value).map(|number| number::format(number, 14).into_bytes()),
        _ => None,
    }
}
