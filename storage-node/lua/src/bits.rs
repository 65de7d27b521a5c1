//! The library `bit`: operations on the lower 32 bits of numbers, with signed results.

use crate::{arguments::Arguments, cost};
use mlua::{Lua, MultiValue, Result, Table};

/// The lower 32 bits of a number. Adding this constant moves them to the end of the fraction, rounded; so large numbers lose theirs, as they do in the original.
fn bits_of(number: f64) -> i32 {
    const SHIFT: f64 = 6_755_399_441_055_744.0;
    (number + SHIFT).to_bits() as u32 as i32
}

fn bits(arguments: &Arguments<'_>, index: usize) -> Result<i32> {
    cost::charge(arguments.lua, 1)?;
    arguments.number(index).map(bits_of)
}

/// `bit`.
pub(crate) fn library(lua: &Lua) -> Result<Table> {
    let library = lua.create_table()?;
    let one = |name: &'static str, operate: fn(i32) -> i32| {
        library
            .raw_set(name, lua.create_function(move |lua, values: MultiValue| bits(&Arguments::new(lua, &values, name), 0).map(operate))?)
    };
    one("tobit", |bits| bits)?;
    one("bnot", |bits| !bits)?;
    one("bswap", i32::swap_bytes)?;
    let all = |name: &'static str, operate: fn(i32, i32) -> i32| {
        let fold = move |lua: &Lua, values: MultiValue| {
            let arguments = Arguments::new(lua, &values, name);
            (1..arguments.len()).try_fold(bits(&arguments, 0)?, |result, index| Ok(operate(result, bits(&arguments, index)?)))
        };
        library.raw_set(name, lua.create_function(fold)?)
    };
    all("band", |a, b| a & b)?;
    all("bor", |a, b| a | b)?;
    all("bxor", |a, b| a ^ b)?;
    let shift = |name: &'static str, operate: fn(i32, u32) -> i32| {
        let shift = move |lua: &Lua, values: MultiValue| {
            let arguments = Arguments::new(lua, &values, name);
            Ok(operate(bits(&arguments, 0)?, bits(&arguments, 1)?.cast_unsigned() & 31))
        };
        library.raw_set(name, lua.create_function(shift)?)
    };
    shift("lshift", |bits, by| bits << by)?;
    shift("rshift", |bits, by| (bits.cast_unsigned() >> by).cast_signed())?;
    shift("arshift", |bits, by| bits >> by)?;
    shift("rol", i32::rotate_left)?;
    shift("ror", i32::rotate_right)?;
    library.raw_set("tohex", lua.create_function(to_hex)?)?;
    Ok(library)
}

fn to_hex(lua: &Lua, values: MultiValue) -> Result<String> {
    const DIGITS: usize = 8;
    let arguments = Arguments::new(lua, &values, "tohex");
    let text = format!("{:08x}", bits(&arguments, 0)?);
    let digits = if arguments.len() > 1 { bits(&arguments, 1)? } else { DIGITS as i32 };
    let text = text[DIGITS - (digits.unsigned_abs() as usize).min(DIGITS)..].to_owned();
    Ok(if digits < 0 { text.to_ascii_uppercase() } else { text })
}
