//! The library `struct`: numbers and strings in binary formats.
//!
//! A format is a row of letters: `b h i l` are signed integers of C and `B H I L T` unsigned ones; `i` and `I` take a size in bytes. `f d` are floating point numbers, `s` is a
//! string that ends with a zero byte, `c` one of a fixed length, and `x` an unused byte. `<` and `>` choose the order of bytes, and `!` the alignment.

use crate::{
    arguments::Arguments,
    cost::{self, VALUE_STEPS},
    errors::{check_room, mistake},
    number,
};
use mlua::{Lua, MultiValue, Result, Table, Value};

/// The largest integer, in bytes.
const INTEGER_BYTES_MAX: usize = 32;
/// The alignment after `!` without a number.
const NATIVE_ALIGNMENT: usize = 8;

/// `struct`.
pub(crate) fn library(lua: &Lua) -> Result<Table> {
    let library = lua.create_table()?;
    library.raw_set("pack", lua.create_function(pack)?)?;
    library.raw_set("unpack", lua.create_function(unpack)?)?;
    library.raw_set("size", lua.create_function(size)?)?;
    Ok(library)
}

/// One part of a format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    Integer {
        bytes: usize,
        is_signed: bool,
    },
    Float {
        bytes: usize,
    },
    /// A fixed length; 0 for all of the string, or for the number read before it.
    Text {
        bytes: usize,
    },
    Terminated,
    Unused,
    /// A letter that stands for nothing.
    Unknown(u8),
}

impl Part {
    fn bytes(self) -> usize {
        match self {
            Part::Integer { bytes, .. } | Part::Float { bytes } | Part::Text { bytes } => bytes,
            Part::Unused => 1,
            Part::Terminated | Part::Unknown(_) => 0,
        }
    }
}

struct Format<'a> {
    lua: &'a Lua,
    rest: &'a [u8],
    is_big_endian: bool,
    alignment_max: usize,
}

impl<'a> Format<'a> {
    /// Charges for the whole format; the strings that it names are charged as they come.
    fn new(lua: &'a Lua, text: &'a [u8]) -> Result<Format<'a>> {
        cost::charge(lua, VALUE_STEPS * text.len() as u64)?;
        Ok(Format { lua, rest: text, is_big_endian: false, alignment_max: 1 })
    }

    /// A number that follows a letter.
    fn number(&mut self, other: usize) -> Result<usize> {
        let digits = self.rest.iter().take_while(|byte| byte.is_ascii_digit()).count();
        let (text, rest) = self.rest.split_at(digits);
        self.rest = rest;
        if digits == 0 {
            return Ok(other);
        }
        let number = std::str::from_utf8(text).ok().and_then(|text| text.parse::<i32>().ok());
        number.map(|number| number as usize).ok_or_else(|| mistake(self.lua, "integral size overflow"))
    }

    fn integer(&mut self, letter: u8) -> Result<Part> {
        let bytes = self.number(4)?;
        if bytes > INTEGER_BYTES_MAX {
            return Err(mistake(self.lua, format_args!("integral size {bytes} is larger than limit of {INTEGER_BYTES_MAX}")));
        }
        Ok(Part::Integer { bytes, is_signed: letter == b'i' })
    }

    /// The next part; none at the end. Words that only say how to go on are followed.
    fn next(&mut self) -> Result<Option<Part>> {
        while let [letter, rest @ ..] = self.rest {
            self.rest = rest;
            let integer = |bytes| Part::Integer { bytes, is_signed: letter.is_ascii_lowercase() };
            return Ok(Some(match letter {
                b' ' => continue,
                b'<' | b'>' => {
                    self.is_big_endian = *letter == b'>';
                    continue;
                }
                b'!' => {
                    self.alignment_max = self.number(NATIVE_ALIGNMENT)?;
                    if !self.alignment_max.is_power_of_two() {
                        return Err(mistake(self.lua, format_args!("alignment {} is not a power of 2", self.alignment_max)));
                    }
                    continue;
                }
                b'b' | b'B' => integer(1),
                b'h' | b'H' => integer(2),
                b'l' | b'L' => integer(8),
                b'T' => Part::Integer { bytes: 8, is_signed: false },
                b'i' | b'I' => self.integer(*letter)?,
                b'f' => Part::Float { bytes: 4 },
                b'd' => Part::Float { bytes: 8 },
                b's' => Part::Terminated,
                b'c' => Part::Text { bytes: self.number(1)? },
                b'x' => Part::Unused,
                other => Part::Unknown(*other),
            }));
        }
        Ok(None)
    }

    /// How many bytes lie between a place and the next one where a part may begin.
    fn padding(&self, part: Part, at: usize) -> usize {
        let alignment = match part {
            Part::Integer { bytes, .. } | Part::Float { bytes } => bytes.min(self.alignment_max),
            _ => 1,
        };
        if alignment.is_power_of_two() { at.next_multiple_of(alignment) - at } else { 0 }
    }
}

/// Adds an integer of any size. Beyond 64 bits there are zeros, whatever its sign.
fn put_integer(number: f64, bytes: usize, is_big_endian: bool, out: &mut Vec<u8>) {
    let whole = if number < 0.0 { number::to_integer(number) } else { (number as u64).cast_signed() };
    let mut little: Vec<u8> = whole.to_le_bytes().into_iter().chain(std::iter::repeat(0)).take(bytes).collect();
    if is_big_endian {
        little.reverse();
    }
    out.extend(little);
}

fn pack(lua: &Lua, mut values: MultiValue) -> Result<mlua::LuaString> {
    // What is missing is called nil here.
    values.push_back(Value::Nil);
    let arguments = Arguments::new(lua, &values, "pack");
    let text = arguments.text(0)?.as_bytes();
    let mut format = Format::new(lua, &text)?;
    let (mut out, mut next) = (Vec::new(), 1);
    while let Some(part) = format.next()? {
        out.resize(out.len() + format.padding(part, out.len()), 0);
        check_room(lua, out.len())?;
        let (index, written) = (next, out.len());
        next += usize::from(part != Part::Unused);
        match part {
            Part::Unused => out.push(0),
            Part::Integer { bytes, .. } => put_integer(arguments.number(index)?, bytes, format.is_big_endian, &mut out),
            Part::Float { bytes } => {
                let number = arguments.number(index)?;
                let mut little = if bytes == 4 { (number as f32).to_le_bytes().to_vec() } else { number.to_le_bytes().to_vec() };
                if format.is_big_endian {
                    little.reverse();
                }
                out.extend(little);
            }
            Part::Text { bytes } => {
                let text = arguments.text(index)?.as_bytes();
                let bytes = if bytes == 0 { text.len() } else { bytes };
                out.extend_from_slice(text.get(..bytes).ok_or_else(|| arguments.bad(index + 1, "string too short"))?);
            }
            Part::Terminated => {
                out.extend_from_slice(&arguments.text(index)?.as_bytes());
                out.push(0);
            }
            Part::Unknown(letter) => return Err(unknown(&arguments, letter)),
        }
        cost::charge(lua, cost::copied(out.len() - written))?;
    }
    lua.create_string(out)
}

fn unknown(arguments: &Arguments<'_>, letter: u8) -> mlua::Error {
    arguments.bad(0, format_args!("invalid format option '{}'", char::from(letter)))
}

fn unpack(lua: &Lua, values: MultiValue) -> Result<MultiValue> {
    let arguments = Arguments::new(lua, &values, "unpack");
    let (text, data) = (arguments.text(0)?.as_bytes(), arguments.text(1)?.as_bytes());
    let Some(mut at) = usize::try_from(arguments.integer_or(2, 1)? - 1).ok() else {
        return Err(arguments.bad(2, "offset must be 1 or greater"));
    };
    let mut format = Format::new(lua, &text)?;
    let mut found: Vec<Value> = Vec::new();
    while let Some(part) = format.next()? {
        at += format.padding(part, at);
        let bytes = match part {
            Part::Text { bytes: 0 } => match found.pop() {
                Some(Value::Number(length)) => number::to_integer(length).max(0) as usize,
                _ => return Err(mistake(lua, "format 'c0' needs a previous size")),
            },
            other => other.bytes(),
        };
        let taken = at.checked_add(bytes).and_then(|end| data.get(at..end)).ok_or_else(|| arguments.bad(1, "data string too short"))?;
        at += bytes;
        cost::charge(lua, cost::copied(bytes))?;
        match part {
            Part::Unused => {}
            Part::Integer { is_signed, .. } => found.push(Value::Number(take_integer(taken, is_signed, format.is_big_endian))),
            Part::Float { .. } => found.push(Value::Number(take_float(taken, format.is_big_endian))),
            Part::Text { .. } => found.push(Value::String(lua.create_string(taken)?)),
            Part::Terminated => {
                let rest = &data[at..];
                let end = rest.iter().position(|byte| *byte == 0);
                cost::charge(lua, cost::scanned(end.unwrap_or(rest.len())))?;
                let end = end.ok_or_else(|| mistake(lua, "unfinished string in data"))?;
                found.push(Value::String(lua.create_string(&rest[..end])?));
                at += end + 1;
            }
            Part::Unknown(letter) => return Err(unknown(&arguments, letter)),
        }
    }
    found.push(Value::Integer(at as i64 + 1));
    Ok(MultiValue::from_vec(found))
}

/// The lower 64 bits of an integer.
fn take_integer(bytes: &[u8], is_signed: bool, is_big_endian: bool) -> f64 {
    let add = |number: u64, byte: &u8| number << 8 | u64::from(*byte);
    let number = if is_big_endian { bytes.iter().fold(0, add) } else { bytes.iter().rev().fold(0, add) };
    if !is_signed {
        return number as f64;
    }
    let unused = 64 - 8 * bytes.len().clamp(1, 8) as u32;
    ((number << unused).cast_signed() >> unused) as f64
}

fn take_float(bytes: &[u8], is_big_endian: bool) -> f64 {
    let mut little = bytes.to_vec();
    if is_big_endian {
        little.reverse();
    }
    match (little.first_chunk(), little.first_chunk()) {
        (Some(double), _) => f64::from_le_bytes(*double),
        (None, Some(single)) => f64::from(f32::from_le_bytes(*single)),
        _ => 0.0,
    }
}

fn size(lua: &Lua, values: MultiValue) -> Result<i64> {
    let arguments = Arguments::new(lua, &values, "size");
    let text = arguments.text(0)?.as_bytes();
    let mut format = Format::new(lua, &text)?;
    let mut at = 0;
    while let Some(part) = format.next()? {
        match part {
            Part::Terminated => return Err(arguments.bad(0, "option 's' has no fixed size")),
            Part::Text { bytes: 0 } => return Err(arguments.bad(0, "option 'c0' has no fixed size")),
            _ => at += format.padding(part, at) + part.bytes(),
        }
    }
    Ok(at as i64)
}
