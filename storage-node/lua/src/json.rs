//! The library `cjson`: JSON as lua-cjson reads and writes it, with its settings and its errors. Settings are those of one run.

use crate::{
    arguments::{Arguments, type_name},
    cost::{self, VALUE_STEPS},
    errors::{check_room, mistake},
    number,
    shared::Shared,
};
use mlua::{Lua, MultiValue, Result, Table, Value};
use std::rc::Rc;

/// Nothing is read or written that nests deeper, whatever a script sets.
const DEPTH_MAX: i64 = 1_000;
/// The most significant digits of a number.
const DIGITS_MAX: i64 = 14;

/// What a script may set.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Settings {
    /// Whether a sequence with many gaps is written as an object; otherwise it is refused.
    converts_sparse: bool,
    /// A sequence has many gaps if its last index is above this many times its items, and above the next number; 0 for never.
    sparse_ratio: i64,
    sparse_from: i64,
    encode_depth_max: i64,
    decode_depth_max: i64,
    digits: i64,
    invalid_numbers: Invalid,
    reads_invalid_numbers: bool,
    keeps_buffer: bool,
}

/// How to write what is no finite number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Invalid {
    Refuse,
    Write,
    Null,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            converts_sparse: false,
            sparse_ratio: 2,
            sparse_from: 10,
            encode_depth_max: DEPTH_MAX,
            decode_depth_max: DEPTH_MAX,
            digits: DIGITS_MAX,
            invalid_numbers: Invalid::Refuse,
            reads_invalid_numbers: true,
            keeps_buffer: true,
        }
    }
}

/// `cjson`.
pub(crate) fn library(lua: &Lua, shared: &Rc<Shared>) -> Result<Table> {
    let library = lua.create_table()?;
    let add = |name: &'static str, call: fn(&Arguments<'_>, &mut Settings) -> Result<MultiValue>| {
        let shared = shared.clone();
        let call = move |lua: &Lua, values: MultiValue| {
            let mut settings = shared.json.get();
            let result = call(&Arguments::new(lua, &values, name), &mut settings);
            shared.json.set(settings);
            result
        };
        library.raw_set(name, lua.create_function(call)?)
    };
    add("encode", encode)?;
    add("decode", decode)?;
    add("encode_sparse_array", |arguments, settings| {
        if arguments.len() > 0 {
            settings.converts_sparse = matches!(arguments.get(0), Some(Value::Boolean(true)));
        }
        if arguments.len() > 1 {
            settings.sparse_ratio = between(arguments, 1, 0, i64::from(i32::MAX))?;
        }
        if arguments.len() > 2 {
            settings.sparse_from = between(arguments, 2, 0, i64::from(i32::MAX))?;
        }
        let numbers = [settings.sparse_ratio, settings.sparse_from].map(Value::Integer);
        Ok([Value::Boolean(settings.converts_sparse)].into_iter().chain(numbers).collect())
    })?;
    add("encode_max_depth", |arguments, settings| set_number(arguments, &mut settings.encode_depth_max, i64::from(i32::MAX)))?;
    add("decode_max_depth", |arguments, settings| set_number(arguments, &mut settings.decode_depth_max, i64::from(i32::MAX)))?;
    add("encode_number_precision", |arguments, settings| set_number(arguments, &mut settings.digits, DIGITS_MAX))?;
    add("encode_keep_buffer", |arguments, settings| set_flag(arguments, &mut settings.keeps_buffer))?;
    add("decode_invalid_numbers", |arguments, settings| set_flag(arguments, &mut settings.reads_invalid_numbers))?;
    add("encode_invalid_numbers", |arguments, settings| {
        settings.invalid_numbers = match arguments.get(0) {
            None => settings.invalid_numbers,
            Some(Value::Boolean(true)) => Invalid::Write,
            Some(Value::String(word)) if &*word.as_bytes() == b"null" => Invalid::Null,
            Some(_) => Invalid::Refuse,
        };
        one(match settings.invalid_numbers {
            Invalid::Null => Value::String(arguments.lua.create_string("null")?),
            other => Value::Boolean(other == Invalid::Write),
        })
    })?;
    library.raw_set("null", Value::NULL)?;
    library.raw_set("_NAME", "cjson")?;
    library.raw_set("_VERSION", "2.1.0")?;
    // Settings end with the run, so there is nothing that an instance of its own would keep apart.
    let same = library.clone();
    library.raw_set("new", lua.create_function(move |lua, ()| lua.create_table_from(same.pairs::<Value, Value>().flatten()))?)?;
    Ok(library)
}

fn one(value: Value) -> Result<MultiValue> {
    Ok(MultiValue::from_vec(vec![value]))
}

fn between(arguments: &Arguments<'_>, index: usize, low: i64, high: i64) -> Result<i64> {
    let number = arguments.integer(index)?;
    if (low..=high).contains(&number) {
        return Ok(number);
    }
    Err(arguments.bad(index, format_args!("expected integer between {low} and {high}")))
}

fn set_number(arguments: &Arguments<'_>, setting: &mut i64, high: i64) -> Result<MultiValue> {
    if arguments.len() > 0 {
        *setting = between(arguments, 0, 1, high)?;
    }
    one(Value::Integer(*setting))
}

fn set_flag(arguments: &Arguments<'_>, setting: &mut bool) -> Result<MultiValue> {
    if let Some(value) = arguments.get(0) {
        *setting = !matches!(value, Value::Boolean(false) | Value::Nil);
    }
    one(Value::Boolean(*setting))
}

fn only<'a>(arguments: &Arguments<'a>) -> Result<&'a Value> {
    arguments.get(0).filter(|_| arguments.len() == 1).ok_or_else(|| arguments.bad(0, "expected 1 argument"))
}

fn encode(arguments: &Arguments<'_>, settings: &mut Settings) -> Result<MultiValue> {
    let mut writer = Writer { lua: arguments.lua, settings, out: Vec::new() };
    writer.value(only(arguments)?, 0)?;
    one(Value::String(arguments.lua.create_string(writer.out)?))
}

struct Writer<'a> {
    lua: &'a Lua,
    settings: &'a Settings,
    out: Vec<u8>,
}

impl Writer<'_> {
    fn refuse<T>(&self, kind: &str, why: &str) -> Result<T> {
        Err(mistake(self.lua, format_args!("Cannot serialise {kind}: {why}")))
    }

    fn value(&mut self, value: &Value, depth: i64) -> Result<()> {
        check_room(self.lua, self.out.len())?;
        cost::charge(self.lua, VALUE_STEPS)?;
        match value {
            Value::String(text) => self.text(&text.as_bytes())?,
            Value::Integer(number) => self.number(*number as f64)?,
            Value::Number(number) => self.number(*number)?,
            Value::Boolean(yes) => self.out.extend_from_slice(if *yes { b"true" } else { b"false" }),
            Value::Table(table) => self.table(table, depth + 1)?,
            Value::Nil => self.out.extend_from_slice(b"null"),
            Value::LightUserData(pointer) if pointer.0.is_null() => self.out.extend_from_slice(b"null"),
            other => return self.refuse(type_name(other), "type not supported"),
        }
        Ok(())
    }

    fn number(&mut self, number: f64) -> Result<()> {
        if number.is_finite() || self.settings.invalid_numbers == Invalid::Write {
            self.out.extend(number::format(number, self.settings.digits as usize).into_bytes());
        } else if self.settings.invalid_numbers == Invalid::Null {
            self.out.extend_from_slice(b"null");
        } else {
            return self.refuse("number", "must not be NaN or Inf");
        }
        Ok(())
    }

    fn text(&mut self, text: &[u8]) -> Result<()> {
        cost::charge(self.lua, cost::scanned(text.len()))?;
        self.out.push(b'"');
        for byte in text {
            let escape = match byte {
                b'"' | b'\\' | b'/' => *byte,
                b'\n' => b'n',
                b'\r' => b'r',
                b'\t' => b't',
                0x08 => b'b',
                0x0c => b'f',
                0..0x20 | 0x7f => {
                    check_room(self.lua, self.out.len())?;
                    let digit = |half: u8| b"0123456789abcdef"[usize::from(half)];
                    self.out.extend([b'\\', b'u', b'0', b'0', digit(byte >> 4), digit(byte & 0x0f)]);
                    continue;
                }
                _ => {
                    self.out.push(*byte);
                    continue;
                }
            };
            self.out.extend([b'\\', escape]);
        }
        self.out.push(b'"');
        Ok(())
    }

    fn table(&mut self, table: &Table, depth: i64) -> Result<()> {
        if depth > self.settings.encode_depth_max.min(DEPTH_MAX) {
            return Err(mistake(self.lua, format_args!("Cannot serialise, excessive nesting ({depth})")));
        }
        let Some(length) = self.length(table)? else { return self.object(table, depth) };
        self.out.push(b'[');
        for index in 1..=length {
            if index > 1 {
                self.out.push(b',');
            }
            self.value(&table.raw_get(index)?, depth)?;
        }
        self.out.push(b']');
        Ok(())
    }

    fn object(&mut self, table: &Table, depth: i64) -> Result<()> {
        self.out.push(b'{');
        let mut is_first = true;
        for pair in table.pairs::<Value, Value>() {
            let (key, value) = pair?;
            if !std::mem::take(&mut is_first) {
                self.out.push(b',');
            }
            match &key {
                Value::String(text) => self.text(&text.as_bytes())?,
                Value::Integer(_) | Value::Number(_) => {
                    self.out.push(b'"');
                    self.value(&key, depth)?;
                    self.out.push(b'"');
                }
                other => return self.refuse(type_name(other), "table key must be a number or string"),
            }
            self.out.push(b':');
            self.value(&value, depth)?;
        }
        self.out.push(b'}');
        Ok(())
    }

    /// The last index of a sequence; none where a table is no sequence, or an empty one.
    fn length(&self, table: &Table) -> Result<Option<i64>> {
        let (mut last, mut count) = (0, 0);
        for pair in table.pairs::<Value, Value>() {
            cost::charge(self.lua, VALUE_STEPS)?;
            let Value::Integer(index @ 1..) = pair?.0 else { return Ok(None) };
            (last, count) = (last.max(index), count + 1);
        }
        let Settings { sparse_ratio, sparse_from, converts_sparse, .. } = *self.settings;
        if sparse_ratio > 0 && last > sparse_from && last > count * sparse_ratio {
            return if converts_sparse { Ok(None) } else { self.refuse("table", "excessively sparse array") };
        }
        Ok((last > 0).then_some(last))
    }
}

fn decode(arguments: &Arguments<'_>, settings: &mut Settings) -> Result<MultiValue> {
    only(arguments)?;
    let text = arguments.text(0)?.as_bytes();
    cost::charge(arguments.lua, cost::scanned(text.len()))?;
    let mut reader = Reader { lua: arguments.lua, settings, text: &text, at: 0 };
    let token = reader.next();
    let value = reader.value(token, 0)?;
    match reader.next() {
        (_, Token::End) => one(value),
        found => reader.refuse("the end", &found),
    }
}

enum Token {
    ObjectBegin,
    ObjectEnd,
    ArrayBegin,
    ArrayEnd,
    Text(Vec<u8>),
    Number(f64),
    Boolean(bool),
    Null,
    Colon,
    Comma,
    End,
    Wrong(&'static str),
}

impl Token {
    fn name(&self) -> &'static str {
        match self {
            Token::ObjectBegin => "T_OBJ_BEGIN",
            Token::ObjectEnd => "T_OBJ_END",
            Token::ArrayBegin => "T_ARR_BEGIN",
            Token::ArrayEnd => "T_ARR_END",
            Token::Text(_) => "T_STRING",
            Token::Number(_) => "T_NUMBER",
            Token::Boolean(_) => "T_BOOLEAN",
            Token::Null => "T_NULL",
            Token::Colon => "T_COLON",
            Token::Comma => "T_COMMA",
            Token::End => "T_END",
            Token::Wrong(what) => what,
        }
    }
}

struct Reader<'a> {
    lua: &'a Lua,
    settings: &'a Settings,
    text: &'a [u8],
    at: usize,
}

impl Reader<'_> {
    fn refuse<T>(&self, expected: &str, (at, found): &(usize, Token)) -> Result<T> {
        Err(mistake(self.lua, format_args!("Expected {expected} but found {} at character {}", found.name(), at + 1)))
    }

    /// The next token, and where it begins; what is wrong says where that is.
    fn next(&mut self) -> (usize, Token) {
        while matches!(self.text.get(self.at), Some(b' ' | b'\t' | b'\n' | b'\r')) {
            self.at += 1;
        }
        let begin = self.at;
        let rest = &self.text[begin..];
        let mark = |token| Some((1, token));
        let simple = match rest.first() {
            None => return (begin, Token::End),
            Some(b'{') => mark(Token::ObjectBegin),
            Some(b'}') => mark(Token::ObjectEnd),
            Some(b'[') => mark(Token::ArrayBegin),
            Some(b']') => mark(Token::ArrayEnd),
            Some(b':') => mark(Token::Colon),
            Some(b',') => mark(Token::Comma),
            Some(b'"') => return self.text_token(),
            _ if rest.starts_with(b"true") => Some((4, Token::Boolean(true))),
            _ if rest.starts_with(b"false") => Some((5, Token::Boolean(false))),
            _ if rest.starts_with(b"null") => Some((4, Token::Null)),
            Some(b'0'..=b'9' | b'-' | b'+') => match number::prefix(rest) {
                Some((number, length)) => Some((length, Token::Number(number))),
                None => return (begin, Token::Wrong("invalid number")),
            },
            Some(b'n' | b'N' | b'i' | b'I') if self.settings.reads_invalid_numbers => {
                number::prefix(rest).map(|(number, length)| (length, Token::Number(number)))
            }
            Some(_) => None,
        };
        let Some((length, token)) = simple else { return (begin, Token::Wrong("invalid token")) };
        self.at += length;
        (begin, token)
    }

    fn text_token(&mut self) -> (usize, Token) {
        let (begin, mut text) = (self.at, Vec::new());
        self.at += 1;
        loop {
            let rest = &self.text[self.at..];
            match rest {
                [] => return (self.at, Token::Wrong("unexpected end of string")),
                [b'"', ..] => {
                    self.at += 1;
                    return (begin, Token::Text(text));
                }
                [b'\\', b'u', ..] => match unicode(rest) {
                    Some((character, length)) => {
                        text.extend(character.encode_utf8(&mut [0; 4]).bytes());
                        self.at += length;
                    }
                    None => return (self.at, Token::Wrong("invalid unicode escape code")),
                },
                [b'\\', after @ ..] => {
                    text.push(match after.first() {
                        Some(mark @ (b'"' | b'\\' | b'/')) => *mark,
                        Some(b'n') => b'\n',
                        Some(b'r') => b'\r',
                        Some(b't') => b'\t',
                        Some(b'b') => 0x08,
                        Some(b'f') => 0x0c,
                        _ => return (self.at, Token::Wrong("invalid escape code")),
                    });
                    self.at += 2;
                }
                [byte, ..] => {
                    text.push(*byte);
                    self.at += 1;
                }
            }
        }
    }

    fn value(&mut self, token: (usize, Token), depth: i64) -> Result<Value> {
        cost::charge(self.lua, VALUE_STEPS)?;
        Ok(match token.1 {
            Token::Text(text) => Value::String(self.lua.create_string(text)?),
            Token::Number(number) => Value::Number(number),
            Token::Boolean(yes) => Value::Boolean(yes),
            Token::Null => Value::NULL,
            Token::ObjectBegin => Value::Table(self.object(depth + 1)?),
            Token::ArrayBegin => Value::Table(self.array(depth + 1)?),
            _ => return self.refuse("value", &token),
        })
    }

    fn check(&self, depth: i64) -> Result<()> {
        if depth <= self.settings.decode_depth_max.min(DEPTH_MAX) {
            return Ok(());
        }
        Err(mistake(self.lua, format_args!("Found too many nested data structures ({depth}) at character {}", self.at)))
    }

    fn object(&mut self, depth: i64) -> Result<Table> {
        self.check(depth)?;
        let table = self.lua.create_table()?;
        let mut token = self.next();
        if matches!(token.1, Token::ObjectEnd) {
            return Ok(table);
        }
        loop {
            let Token::Text(key) = token.1 else { return self.refuse("object key string", &token) };
            token = self.next();
            if !matches!(token.1, Token::Colon) {
                return self.refuse("colon", &token);
            }
            token = self.next();
            table.raw_set(self.lua.create_string(key)?, self.value(token, depth)?)?;
            token = self.next();
            match token.1 {
                Token::ObjectEnd => return Ok(table),
                Token::Comma => token = self.next(),
                _ => return self.refuse("comma or object end", &token),
            }
        }
    }

    fn array(&mut self, depth: i64) -> Result<Table> {
        self.check(depth)?;
        let table = self.lua.create_table()?;
        let mut token = self.next();
        if matches!(token.1, Token::ArrayEnd) {
            return Ok(table);
        }
        for index in 1.. {
            table.raw_set(index, self.value(token, depth)?)?;
            token = self.next();
            match token.1 {
                Token::ArrayEnd => break,
                Token::Comma => token = self.next(),
                _ => return self.refuse("comma or array end", &token),
            }
        }
        Ok(table)
    }
}

/// The character of an escape such as `\u00e9`, and how long it is; two of them make one beyond the first plane.
fn unicode(text: &[u8]) -> Option<(char, usize)> {
    const ESCAPE_BYTES: usize = 6;
    let unit = |text: &[u8]| {
        let digits = text.strip_prefix(b"\\u")?.get(..4)?;
        u32::from_str_radix(std::str::from_utf8(digits).ok().filter(|_| digits.iter().all(u8::is_ascii_hexdigit))?, 16).ok()
    };
    let first = unit(text)?;
    if !(0xd800..0xdc00).contains(&first) {
        return char::from_u32(first).map(|character| (character, ESCAPE_BYTES));
    }
    let second = unit(&text[ESCAPE_BYTES..]).filter(|second| (0xdc00..0xe000).contains(second))?;
    char::from_u32(0x1_0000 + ((first - 0xd800) << 10) + (second - 0xdc00)).map(|character| (character, 2 * ESCAPE_BYTES))
}
