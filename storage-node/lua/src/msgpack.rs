//! The library `cmsgpack`: MessagePack (msgpack.org), without its extension types.

use crate::{
    arguments::Arguments,
    cost::{self, VALUE_STEPS},
    errors::{check_room, mistake, plain},
};
use mlua::{Lua, MultiValue, Result, Table, Value};

/// Tables that nest deeper are written as nil.
const DEPTH_MAX: usize = 16;
/// What is read nests no deeper.
const READ_DEPTH_MAX: usize = 200;

/// `cmsgpack`.
pub(crate) fn library(lua: &Lua) -> Result<Table> {
    let library = lua.create_table()?;
    library.raw_set("pack", lua.create_function(pack)?)?;
    let unpack = |name: &'static str, limits: fn(&Arguments<'_>) -> Result<(i64, i64)>| {
        let unpack = move |lua: &Lua, values: MultiValue| {
            let arguments = Arguments::new(lua, &values, name);
            let text = arguments.text(0)?.as_bytes();
            let (limit, offset) = limits(&arguments)?;
            unpack(lua, &text, limit, offset, arguments.len() > 1 || name != "unpack")
        };
        library.raw_set(name, lua.create_function(unpack)?)
    };
    unpack("unpack", |_| Ok((0, 0)))?;
    unpack("unpack_one", |arguments| Ok((1, arguments.integer_or(1, 0)?)))?;
    unpack("unpack_limit", |arguments| Ok((arguments.integer(1)?, arguments.integer_or(2, 0)?)))?;
    library.raw_set("_NAME", "cmsgpack")?;
    library.raw_set("_VERSION", "lua-cmsgpack 0.4.0")?;
    library.raw_set("_DESCRIPTION", "MessagePack for Lua")?;
    Ok(library)
}

fn pack(lua: &Lua, values: MultiValue) -> Result<mlua::LuaString> {
    if values.is_empty() {
        return Err(mistake(lua, "bad argument #0 to 'pack' (MessagePack pack needs input.)"));
    }
    let mut out = Vec::new();
    for value in &values {
        write(lua, value, 0, &mut out)?;
    }
    lua.create_string(out)
}

fn write(lua: &Lua, value: &Value, depth: usize, out: &mut Vec<u8>) -> Result<()> {
    check_room(lua, out.len())?;
    cost::charge(lua, VALUE_STEPS)?;
    match value {
        Value::Integer(number) => write_integer(*number, out),
        Value::Number(number) if *number == 0.0 => out.push(0),
        Value::Number(number) => write_float(*number, out),
        Value::Boolean(yes) => out.push(0xc2 + u8::from(*yes)),
        Value::String(text) => {
            let text = text.as_bytes();
            cost::charge(lua, cost::copied(text.len()))?;
            match text.len() {
                length @ 0..32 => out.push(0xa0 | length as u8),
                length => write_length(length, Some(0xd9), 0xda, out),
            }
            out.extend_from_slice(&text);
        }
        Value::Table(table) if depth < DEPTH_MAX => write_table(lua, table, depth + 1, out)?,
        _ => out.push(0xc0),
    }
    Ok(())
}

/// The shortest form that has room for a length: `short` for one byte, `long` for two, and the next mark for four.
fn write_length(length: usize, short: Option<u8>, long: u8, out: &mut Vec<u8>) {
    match (short, u8::try_from(length), u16::try_from(length)) {
        (Some(short), Ok(length), _) => out.extend([short, length]),
        (_, _, Ok(length)) => {
            out.push(long);
            out.extend(length.to_be_bytes());
        }
        _ => {
            out.push(long + 1);
            out.extend((length as u32).to_be_bytes());
        }
    }
}

fn write_integer(number: i64, out: &mut Vec<u8>) {
    let (mark, bytes) = match number {
        -0x20..0x80 => return out.push(number as u8),
        0x80..0x100 => (0xcc, 1),
        0x100..0x1_0000 => (0xcd, 2),
        0x1_0000..0x1_0000_0000 => (0xce, 4),
        0x1_0000_0000.. => (0xcf, 8),
        -0x80..-0x20 => (0xd0, 1),
        -0x8000..-0x80 => (0xd1, 2),
        -0x8000_0000..-0x8000 => (0xd2, 4),
        ..-0x8000_0000 => (0xd3, 8),
    };
    out.push(mark);
    out.extend_from_slice(&number.to_be_bytes()[8 - bytes..]);
}

fn write_float(number: f64, out: &mut Vec<u8>) {
    if f64::from(number as f32) == number {
        out.push(0xca);
        out.extend((number as f32).to_be_bytes());
    } else {
        out.push(0xcb);
        out.extend(number.to_be_bytes());
    }
}

/// A table whose keys are 1, 2, 3 and so on is an array, an empty one too; any other is a map.
fn write_table(lua: &Lua, table: &Table, depth: usize, out: &mut Vec<u8>) -> Result<()> {
    let (mut count, mut last, mut is_array) = (0, 0, true);
    for pair in table.pairs::<Value, Value>() {
        let (key, _) = pair?;
        cost::charge(lua, VALUE_STEPS)?;
        count += 1;
        match key {
            Value::Integer(index @ 1..) => last = last.max(index),
            _ => is_array = false,
        }
    }
    if is_array && last as usize == count {
        match count {
            0..16 => out.push(0x90 | count as u8),
            _ => write_length(count, None, 0xdc, out),
        }
        return (1..=count).try_for_each(|index| write(lua, &table.raw_get(index)?, depth, out));
    }
    match count {
        0..16 => out.push(0x80 | count as u8),
        _ => write_length(count, None, 0xde, out),
    }
    for pair in table.pairs::<Value, Value>() {
        let (key, value) = pair?;
        write(lua, &key, depth, out)?;
        write(lua, &value, depth, out)?;
    }
    Ok(())
}

/// Reads values from an offset on, at most `limit` of them unless that is 0. Where `tells_offset`, the first result is where the next one begins, or -1 at the end.
fn unpack(lua: &Lua, text: &[u8], limit: i64, offset: i64, tells_offset: bool) -> Result<MultiValue> {
    let length = text.len();
    if limit < 0 || offset < 0 {
        return Err(mistake(lua, format_args!("Invalid request to unpack with offset of {offset} and limit of {length}.")));
    }
    if offset as usize > length {
        return Err(mistake(lua, format_args!("Start offset {offset} greater than input length {length}.")));
    }
    let mut reader = Reader { lua, rest: &text[offset as usize..] };
    let mut values = Vec::new();
    while !reader.rest.is_empty() && (limit == 0 || (values.len() as i64) < limit) {
        values.push(reader.value(0)?);
    }
    if tells_offset && limit > 0 {
        let next = if reader.rest.is_empty() { -1 } else { (length - reader.rest.len()) as i64 };
        values.insert(0, Value::Integer(next));
    }
    Ok(MultiValue::from_vec(values))
}

struct Reader<'a> {
    lua: &'a Lua,
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    fn take(&mut self, count: usize) -> Result<&'a [u8]> {
        let Some((taken, rest)) = self.rest.split_at_checked(count) else { return Err(mistake(self.lua, "Missing bytes in input.")) };
        self.rest = rest;
        cost::charge(self.lua, cost::copied(count))?;
        Ok(taken)
    }

    fn unsigned(&mut self, bytes: usize) -> Result<u64> {
        Ok(self.take(bytes)?.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    fn text(&mut self, length: usize) -> Result<Value> {
        self.take(length).and_then(|text| self.lua.create_string(text)).map(Value::String)
    }

    fn value(&mut self, depth: usize) -> Result<Value> {
        cost::charge(self.lua, VALUE_STEPS)?;
        let mark = self.take(1)?[0];
        Ok(match mark {
            0..0x80 => Value::Integer(i64::from(mark)),
            0xe0.. => Value::Integer(i64::from(mark.cast_signed())),
            0x80..0x90 => self.map(usize::from(mark & 0x0f), depth)?,
            0x90..0xa0 => self.array(usize::from(mark & 0x0f), depth)?,
            0xa0..0xc0 => self.text(usize::from(mark & 0x1f))?,
            0xc0 => Value::Nil,
            0xc2 | 0xc3 => Value::Boolean(mark == 0xc3),
            0xca => Value::Number(f64::from(f32::from_bits(self.unsigned(4)? as u32))),
            0xcb => Value::Number(f64::from_bits(self.unsigned(8)?)),
            0xcc..=0xcf => Value::Number(self.unsigned(1 << (mark - 0xcc))? as f64),
            0xd0..=0xd3 => {
                let bytes = 1 << (mark - 0xd0);
                let unused = 64 - 8 * bytes as u32;
                Value::Number(((self.unsigned(bytes)? << unused).cast_signed() >> unused) as f64)
            }
            0xc4..=0xc6 | 0xd9..=0xdb => {
                let size = if mark >= 0xd9 { mark - 0xd9 } else { mark - 0xc4 };
                let length = self.unsigned(1 << size)? as usize;
                self.text(length)?
            }
            0xdc | 0xdd => {
                let count = self.unsigned(2 << (mark - 0xdc))? as usize;
                self.array(count, depth)?
            }
            0xde | 0xdf => {
                let count = self.unsigned(2 << (mark - 0xde))? as usize;
                self.map(count, depth)?
            }
            _ => return Err(self.malformed()),
        })
    }

    fn malformed(&self) -> mlua::Error {
        mistake(self.lua, "Bad data format in input.")
    }

    fn array(&mut self, count: usize, depth: usize) -> Result<Value> {
        self.deeper(depth)?;
        let table = self.lua.create_table()?;
        for index in 1..=count {
            table.raw_set(index, self.value(depth + 1)?)?;
        }
        Ok(Value::Table(table))
    }

    fn map(&mut self, count: usize, depth: usize) -> Result<Value> {
        self.deeper(depth)?;
        let table = self.lua.create_table()?;
        for _ in 0..count {
            let key = self.value(depth + 1)?;
            let value = self.value(depth + 1)?;
            match key {
                Value::Nil => return Err(plain("table index is nil")),
                Value::Number(number) if number.is_nan() => return Err(plain("table index is NaN")),
                key => table.raw_set(key, value)?,
            }
        }
        Ok(Value::Table(table))
    }

    fn deeper(&self, depth: usize) -> Result<()> {
        if depth < READ_DEPTH_MAX { Ok(()) } else { Err(self.malformed()) }
    }
}
