//! Values between RESP and Lua, by the rules of Redis's scripts.

use crate::{
    DEPTH_MAX, Value,
    arguments::to_number,
    cost::{self, VALUE_STEPS},
    errors::check_room,
    number,
};
use bytes::Bytes;
use mlua::{Lua, LuaString, Result, Table, Value as LuaValue};

/// What a script sees of a value. In RESP2, no value is `false`.
pub(crate) fn to_lua(lua: &Lua, value: Value, is_resp3: bool) -> Result<LuaValue> {
    cost::charge(lua, VALUE_STEPS)?;
    let text = |text: &[u8]| cost::charge(lua, cost::copied(text.len())).and_then(|()| lua.create_string(text)).map(LuaValue::String);
    let named = |name: &str, value: LuaValue| lua.create_table_from([(name, value)]).map(LuaValue::Table);
    match value {
        Value::Nil if is_resp3 => Ok(LuaValue::Nil),
        Value::Nil => Ok(LuaValue::Boolean(false)),
        Value::Boolean(yes) => Ok(LuaValue::Boolean(yes)),
        Value::Integer(number) => Ok(LuaValue::Number(number as f64)),
        Value::Bulk(bytes) => text(&bytes),
        Value::Status(line) => named("ok", text(&line)?),
        // JSON made of an error shows both fields.
        Value::Error(line) => {
            let table = named("ignore_error_stats_update", LuaValue::Boolean(true))?;
            if let LuaValue::Table(table) = &table {
                table.raw_set("err", text(&line)?)?;
            }
            Ok(table)
        }
        Value::Double(number) => named("double", LuaValue::Number(number)),
        Value::BigNumber(digits) => named("big_number", text(&digits)?),
        Value::Verbatim(format, string) => {
            named("verbatim_string", LuaValue::Table(lua.create_table_from([("format", text(&format)?), ("string", text(&string)?)])?))
        }
        Value::Array(items) => {
            let table = lua.create_table_with_capacity(items.len(), 0)?;
            for (index, item) in items.into_iter().enumerate() {
                table.raw_set(index + 1, to_lua(lua, item, is_resp3)?)?;
            }
            Ok(LuaValue::Table(table))
        }
        Value::Map(pairs) => {
            let table = lua.create_table_with_capacity(0, pairs.len())?;
            for (key, value) in pairs {
                table.raw_set(to_lua(lua, key, is_resp3)?, to_lua(lua, value, is_resp3)?)?;
            }
            named("map", LuaValue::Table(table))
        }
        Value::Set(members) => {
            let table = lua.create_table_with_capacity(0, members.len())?;
            for member in members {
                table.raw_set(to_lua(lua, member, is_resp3)?, true)?;
            }
            named("set", LuaValue::Table(table))
        }
    }
}

/// The fields that say what a table stands for, made once.
pub(crate) struct Names([LuaString; 9]);

impl Names {
    pub fn new(lua: &Lua) -> Result<Names> {
        let [a, b, c, d, e, f, g, h, i] =
            ["err", "ok", "double", "map", "set", "big_number", "verbatim_string", "format", "string"].map(|name| lua.create_string(name));
        Ok(Names([a?, b?, c?, d?, e?, f?, g?, h?, i?]))
    }
}

/// What a client sees of a value.
pub(crate) fn from_lua(lua: &Lua, value: &LuaValue, is_resp3: bool, names: &Names) -> Result<Value> {
    Reader { lua, names, is_resp3, bytes: 0 }.value(value, 0)
}

/// Reads what a script returned. The fields of a table say what it stands for; without any of them it is a sequence up to its first gap.
struct Reader<'a> {
    lua: &'a Lua,
    names: &'a Names,
    is_resp3: bool,
    /// What was read so far takes about so many bytes.
    bytes: usize,
}

impl Reader<'_> {
    fn take(&mut self, bytes: usize) -> Result<()> {
        const VALUE_BYTES: usize = 48;
        self.bytes += VALUE_BYTES + bytes;
        check_room(self.lua, self.bytes)?;
        cost::charge(self.lua, VALUE_STEPS + cost::copied(bytes))
    }

    fn copy(&mut self, text: &LuaString) -> Result<Bytes> {
        let text = text.as_bytes();
        self.take(text.len())?;
        Ok(Bytes::copy_from_slice(&text))
    }

    fn value(&mut self, value: &LuaValue, depth: usize) -> Result<Value> {
        if depth >= DEPTH_MAX {
            return Ok(Value::Error("ERR reached lua stack limit".into()));
        }
        self.take(0)?;
        Ok(match value {
            LuaValue::String(text) => Value::Bulk(self.copy(text)?),
            LuaValue::Integer(number) => Value::Integer(*number),
            LuaValue::Number(number) => Value::Integer(number::to_integer(*number)),
            LuaValue::Boolean(yes) if self.is_resp3 => Value::Boolean(*yes),
            LuaValue::Boolean(true) => Value::Integer(1),
            LuaValue::Table(table) => match self.meant(table, depth)? {
                Some(value) => value,
                None => self.sequence(table, depth)?,
            },
            _ => Value::Nil,
        })
    }

    fn sequence(&mut self, table: &Table, depth: usize) -> Result<Value> {
        let mut items = Vec::new();
        loop {
            match table.raw_get::<LuaValue>(items.len() + 1)? {
                LuaValue::Nil => return Ok(Value::Array(items)),
                item => items.push(self.value(&item, depth + 1)?),
            }
        }
    }

    fn text(&mut self, table: &Table, name: &LuaString) -> Result<Option<Bytes>> {
        if let LuaValue::String(text) = table.raw_get::<LuaValue>(name)? { self.copy(&text).map(Some) } else { Ok(None) }
    }

    /// What a table stands for by one of its fields.
    fn meant(&mut self, table: &Table, depth: usize) -> Result<Option<Value>> {
        let Names([err, ok, double, map, set, big_number, verbatim_string, format, string]) = self.names;
        if let Some(line) = self.text(table, err)? {
            return Ok(Some(Value::Error(line)));
        }
        if let Some(line) = self.text(table, ok)? {
            return Ok(Some(Value::Status(line)));
        }
        if let number @ (LuaValue::Integer(_) | LuaValue::Number(_)) = table.raw_get::<LuaValue>(double)? {
            return Ok(to_number(&number).map(Value::Double));
        }
        if let LuaValue::Table(map) = table.raw_get::<LuaValue>(map)? {
            let mut pairs = Vec::new();
            for pair in map.pairs::<LuaValue, LuaValue>() {
                let (key, value) = pair?;
                pairs.push((self.value(&key, depth + 1)?, self.value(&value, depth + 1)?));
            }
            return Ok(Some(Value::Map(pairs)));
        }
        if let LuaValue::Table(set) = table.raw_get::<LuaValue>(set)? {
            let members = set.pairs::<LuaValue, LuaValue>().map(|pair| self.value(&pair?.0, depth + 1));
            return members.collect::<Result<_>>().map(|members| Some(Value::Set(members)));
        }
        if let Some(digits) = self.text(table, big_number)? {
            return Ok(Some(Value::BigNumber(digits)));
        }
        let LuaValue::Table(verbatim) = table.raw_get::<LuaValue>(verbatim_string)? else { return Ok(None) };
        let (format, string) = (self.text(&verbatim, format)?, self.text(&verbatim, string)?);
        Ok(format.zip(string).map(|(format, string)| Value::Verbatim(format, string)))
    }
}
