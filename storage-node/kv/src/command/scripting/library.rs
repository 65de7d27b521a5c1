//! Libraries: code that registers functions, kept by the cluster.
//!
//! ```text
//! meta  key    ff 00 00 00000000 name
//!       value  version(1)=1 code, then for each function: name has_description(1) [description] flags(1) flag …
//!              where code, names, descriptions and flags are length(4) bytes
//! ```

use super::{ScriptBudget, memory};
use crate::{ErrorReply, Failure, ReadError, limits, protocol::resp::split_words};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use strata_lua::{Budget, Ended, MALFORMED_NAME, MEMORY_BYTES_MAX, is_name};

/// What FUNCTION LOAD keeps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Library {
    /// What its first line calls it.
    pub name: Bytes,
    /// All of its code.
    pub code: Bytes,
    /// What it registers.
    pub functions: Vec<LibraryFunction>,
}

/// A function of a library.
pub type LibraryFunction = strata_lua::Function;

const VERSION: u8 = 1;

impl Library {
    /// Reads the first line of some code, and runs the rest to see what it registers; `is_taken` says which names of libraries there are already.
    pub(crate) fn of_code(code: &Bytes, budget: ScriptBudget, is_taken: impl Fn(&[u8]) -> bool) -> Result<Library, Failure> {
        Library::registered_by(strata_lua::functions, code, budget, is_taken)
    }

    /// The same for code from a dump.
    pub(crate) fn of_dumped_code(code: &Bytes, budget: ScriptBudget) -> Result<Library, Failure> {
        Library::registered_by(strata_lua::restored_functions, code, budget, |_| false)
    }

    fn registered_by(
        run: fn(&[u8], Budget) -> Result<Vec<LibraryFunction>, Ended>,
        code: &Bytes,
        budget: ScriptBudget,
        is_taken: impl Fn(&[u8]) -> bool,
    ) -> Result<Library, Failure> {
        let (name, body) = split_name(code)?;
        if is_taken(&name) {
            return Err(ErrorReply::new(format!("ERR Library '{}' already exists", String::from_utf8_lossy(&name))).into());
        }
        let (budget, _allowance) = budget.with_memory(true)?;
        let registered = run(body, Budget { steps: budget.steps.min(limits::LIBRARY_STEPS_MAX), ..budget });
        if budget.is_brief && matches!(registered, Err(Ended::Steps | Ended::Memory)) {
            return Err(ReadError::Long.into());
        }
        let functions = registered.map_err(|ended| match ended {
            Ended::Malformed(why) => ErrorReply::new(format!("ERR Error compiling function: {why}")),
            Ended::Raised { text, .. } => ErrorReply::new(format!("ERR Error registering functions: {text}")),
            Ended::Steps => ErrorReply::fixed("ERR Error registering functions: ERR FUNCTION LOAD timeout"),
            Ended::Memory if budget.memory.bytes_max < MEMORY_BYTES_MAX => memory::too_large(budget.memory),
            _ => ErrorReply::fixed("ERR Error registering functions: the library takes too much memory"),
        })?;
        if functions.is_empty() {
            return Err(ErrorReply::fixed("ERR No functions registered").into());
        }
        Ok(Library { name, code: code.clone(), functions })
    }

    /// The function of a name, in any case.
    pub fn function(&self, name: &[u8]) -> Option<&LibraryFunction> {
        self.functions.iter().find(|function| function.name.eq_ignore_ascii_case(name))
    }

    /// The value of its record.
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::new();
        let put = |part: &[u8], out: &mut BytesMut| {
            out.put_u32(part.len() as u32);
            out.put_slice(part);
        };
        out.put_u8(VERSION);
        put(&self.code, &mut out);
        for function in &self.functions {
            put(&function.name, &mut out);
            out.put_u8(u8::from(function.description.is_some()));
            function.description.iter().for_each(|description| put(description, &mut out));
            // A function has as many flags as there are, unless it names one again.
            let flags = &function.flags[..function.flags.len().min(usize::from(u8::MAX))];
            out.put_u8(flags.len() as u8);
            flags.iter().for_each(|flag| put(flag, &mut out));
        }
        out.freeze()
    }

    /// Reads the value of a record; `None` where it is none that this build knows.
    pub fn decode(name: Bytes, mut from: Bytes) -> Option<Library> {
        let take = |from: &mut Bytes| {
            let length = from.try_get_u32().ok()? as usize;
            (length <= from.len()).then(|| from.split_to(length))
        };
        (from.try_get_u8().ok()? == VERSION).then_some(())?;
        let code = take(&mut from)?;
        let mut functions = Vec::new();
        while from.has_remaining() {
            let name = take(&mut from)?;
            let description = match from.try_get_u8().ok()? {
                0 => None,
                1 => Some(take(&mut from)?),
                _ => return None,
            };
            let flags = (0..from.try_get_u8().ok()?).map(|_| take(&mut from)).collect::<Option<_>>()?;
            functions.push(LibraryFunction { name, description, flags });
        }
        Some(Library { name, code, functions })
    }
}

/// The name that the first line of a library gives, and the code from the end of that line on.
fn split_name(code: &[u8]) -> Result<(Bytes, &[u8]), ErrorReply> {
    const INVALID: ErrorReply = ErrorReply::fixed("ERR Invalid library metadata");
    if !code.starts_with(b"#!") {
        return Err(ErrorReply::fixed("ERR Missing library metadata"));
    }
    let end = code.iter().position(|byte| *byte == b'\n').ok_or(INVALID)?;
    let words = split_words(&code[..end]).map_err(|_| INVALID)?;
    let mut name: Option<Bytes> = None;
    for word in words.iter().skip(1) {
        let Some(given) = word.get(..5).filter(|head| head.eq_ignore_ascii_case(b"name=")).map(|head| word.slice(head.len()..)) else {
            return Err(ErrorReply::new(format!("ERR Invalid metadata value given: {}", String::from_utf8_lossy(word))));
        };
        if name.replace(given).is_some() {
            return Err(ErrorReply::fixed("ERR Invalid metadata value, name argument was given multiple times"));
        }
    }
    let name = name.ok_or(ErrorReply::fixed("ERR Library name was not given"))?;
    if !is_name(&name) {
        return Err(ErrorReply::new(format!("ERR {MALFORMED_NAME}")));
    }
    match words.first().and_then(|word| word.strip_prefix(b"#!")) {
        Some(engine) if engine.eq_ignore_ascii_case(b"lua") => Ok((name, &code[end..])),
        engine => {
            let engine = engine.map(|engine| String::from_utf8_lossy(engine)).unwrap_or_default();
            Err(ErrorReply::new(format!("ERR Engine '{engine}' not found")))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_library_survives_its_encoding() {
        let function = |description: Option<&'static str>, flags: Vec<Bytes>| LibraryFunction {
            name: "f".into(),
            description: description.map(Into::into),
            flags,
        };
        let functions = vec![function(None, Vec::new()), function(Some(""), vec!["no-writes".into(), "allow-oom".into()])];
        let library = Library { name: "l".into(), code: "#!lua name=l\n".into(), functions };
        let encoded = library.encode();
        assert_eq!(Library::decode("l".into(), encoded.clone()), Some(library));
        let begins_function = |length: usize| length == 5 + 13 || length == 5 + 13 + 7;
        for length in (0..encoded.len()).filter(|length| !begins_function(*length)) {
            assert_eq!(Library::decode("l".into(), encoded.slice(..length)), None, "{length} bytes");
        }
    }
}
