//! Makes a library of its code, which runs once to register its functions.

use super::memory;
use crate::{
    ErrorReply, Failure, ReadError,
    format::library::{Library, LibraryFunction},
    limits,
    protocol::resp::split_words,
    view::scripts::ScriptBudget,
};
use bytes::Bytes;
use strata_lua::{Budget, Ended, MALFORMED_NAME, MEMORY_BYTES_MAX, is_name};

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
