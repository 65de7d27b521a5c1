//! Why a script ended without a value, and how errors travel through Lua.

use crate::{convert::to_lua, cost, shared::Shared};
use mlua::{Error, Lua, Value, debug::Debug};
use std::{fmt, rc::Rc, sync::Arc};

/// Why there is no value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ended {
    /// The code does not compile; the text names the line.
    Malformed(String),
    /// An error was raised, and not caught.
    Raised {
        /// Its text. It begins with a code such as `ERR`.
        text: String,
        /// Where it came from: a source as Lua names it, such as `@user_script`, and the line there.
        place: Option<(String, usize)>,
    },
    /// A library has no function of this name.
    NoFunction,
    /// It took all of its instructions, or the time for them.
    Steps,
    /// It took all of its memory.
    Memory,
    /// The caller ended it.
    Abandoned,
    /// Its kill switch was set.
    Killed,
}

/// An error that Rust raises in a script.
#[derive(Clone, Debug)]
pub(crate) struct Raised {
    pub text: String,
    /// Whether the text begins with a code, since it is the reply of a command or as good as that.
    pub is_reply: bool,
}

impl fmt::Display for Raised {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.text)
    }
}

impl std::error::Error for Raised {}

/// What Lua's allocator says.
const NO_MEMORY: &str = "not enough memory";

/// The source of our own chunk, which errors do not name.
pub(crate) const PRELUDE: &str = "=prelude";

/// A mistake in the use of a function, with the line where it was called, as Lua's own functions tell it.
pub(crate) fn mistake(lua: &Lua, text: impl fmt::Display) -> Error {
    let place = lua.inspect_stack(1, |caller| caller.current_line().map(|line| format!("{}:{line}: ", source(caller)))).flatten();
    Error::external(Raised { text: format!("{}{text}", place.unwrap_or_default()), is_reply: false })
}

/// An error that says no line.
pub(crate) fn plain(text: impl Into<String>) -> Error {
    Error::external(Raised { text: text.into(), is_reply: false })
}

/// An error reply.
pub(crate) fn reply(text: impl Into<String>) -> Error {
    Error::external(Raised { text: text.into(), is_reply: true })
}

fn source(frame: &Debug<'_>) -> String {
    frame.source().short_src.map(|source| source.into_owned()).unwrap_or_default()
}

/// Where the script is: its source, that as messages show it, and the line.
fn place(lua: &Lua) -> Option<(String, String, usize)> {
    const FRAMES_MAX: usize = 32;
    let place = |frame: &Debug<'_>| {
        let name = frame.source().source.filter(|name| name != PRELUDE)?.into_owned();
        Some((name, source(frame), frame.current_line()?))
    };
    (0..FRAMES_MAX).map_while(|level| lua.inspect_stack(level, place)).flatten().next()
}

/// Whether Lua says that an error came from a line of our own, which called one of its functions for the script.
fn is_of_prelude(value: &Value) -> bool {
    matches!(value, Value::String(text) if text.as_bytes().starts_with(b"prelude:"))
}

/// What an error value says; none where it is the end of memory.
fn raised(value: &Value) -> Option<Raised> {
    let text_of = |value: &Value| match value {
        Value::String(text) => {
            let text = String::from_utf8_lossy(&text.as_bytes()).into_owned();
            Some(if is_of_prelude(value) { text.split_once(": ").map_or(text.clone(), |(_, text)| text.to_owned()) } else { text })
        }
        _ => None,
    };
    Some(match value {
        Value::Error(error) => of_error(error)?,
        Value::String(_) => Raised { text: text_of(value).filter(|text| text != NO_MEMORY)?, is_reply: false },
        Value::Table(table) => {
            let text = table.raw_get("err").ok().as_ref().and_then(text_of);
            Raised { text: text.unwrap_or_else(|| "ERR unknown error".to_owned()), is_reply: true }
        }
        other => Raised { text: other.to_string().unwrap_or_default(), is_reply: false },
    })
}

fn of_error(error: &Error) -> Option<Raised> {
    match error {
        Error::CallbackError { cause, .. } | Error::BadArgument { cause, .. } => of_error(cause),
        Error::WithContext { cause, .. } => of_error(cause),
        Error::MemoryError(_) => None,
        Error::ExternalError(error) => {
            let error: &(dyn std::error::Error + 'static) = Arc::as_ref(error);
            Some(error.downcast_ref::<Raised>().cloned().unwrap_or_else(|| Raised { text: error.to_string(), is_reply: false }))
        }
        Error::RuntimeError(text) | Error::SyntaxError { message: text, .. } => Some(Raised { text: text.clone(), is_reply: false }),
        other => Some(Raised { text: other.to_string(), is_reply: false }),
    }
}

/// Why a run ended, by the error that Lua gave for it.
pub(crate) fn ended(error: &Error, shared: &Shared) -> Ended {
    match (shared.stopped(), of_error(error)) {
        (Some(reason), _) => reason,
        (None, None) => Ended::Memory,
        (None, Some(raised)) => Ended::Raised { text: with_code(raised), place: None },
    }
}

fn with_code(raised: Raised) -> String {
    if raised.is_reply { raised.text } else { format!("ERR {}", raised.text) }
}

/// Sees an error that nobody caught, while its frames are still there.
pub(crate) fn describe(lua: &Lua, value: &Value, shared: &Shared) {
    let Some(mut raised) = raised(value) else { return shared.stop(Ended::Memory) };
    let place = place(lua);
    // Lua's own sort compares outside any line, and its errors name none.
    let has_line = is_of_prelude(value) && !raised.text.starts_with("attempt to compare");
    if let (true, Some((_, source, line))) = (has_line, &place) {
        raised.text = format!("{source}:{line}: {}", raised.text);
    }
    shared.stop(Ended::Raised { text: with_code(raised), place: place.map(|(name, _, line)| (name, line)) });
}

/// Refuses what takes more memory beside Lua's state than the state itself may take, in bytes: copies of one long text may be many.
pub(crate) fn check_room(lua: &Lua, bytes: usize) -> mlua::Result<()> {
    /// Every run has room for this.
    const SMALL_BYTES: usize = 64 << 10;
    if bytes > SMALL_BYTES
        && let Some(shared) = lua.app_data_ref::<Rc<Shared>>()
    {
        if bytes > shared.bytes_max.get() {
            return Err(Error::MemoryError(NO_MEMORY.to_owned()));
        }
        shared.report_size(lua.used_memory() + bytes);
    }
    Ok(())
}

/// After a call that failed: whether the script may go on. Without memory no handler was asked.
pub(crate) fn check(value: &Value, shared: &Shared) -> mlua::Result<Value> {
    if matches!(value, Value::String(_)) && raised(value).is_none() {
        shared.stop(Ended::Memory);
    }
    go_on_if(shared.stopped().is_none())
}

/// Returns to the script, or unwinds it.
pub(crate) fn go_on_if(may_go_on: bool) -> mlua::Result<Value> {
    if may_go_on { Ok(Value::Nil) } else { Err(plain("the script was ended")) }
}

/// What a script catches. The end of its memory and of its instructions goes on; the reply of a command is a table with the field `err`, or where `is_text`, its text.
pub(crate) fn caught(lua: &Lua, value: Value, is_text: bool, shared: &Shared) -> mlua::Result<Value> {
    if shared.stopped().is_some() {
        return Err(plain("the script was ended"));
    }
    let Some(raised) = raised(&value) else {
        shared.stop(Ended::Memory);
        return Err(plain(NO_MEMORY));
    };
    go_on_if(shared.charge(cost::ERROR_STEPS + cost::scanned(raised.text.len())))?;
    match value {
        Value::Error(_) if raised.is_reply && !is_text => to_lua(lua, crate::Value::Error(raised.text.into()), false),
        Value::Error(_) => Ok(Value::String(lua.create_string(raised.text)?)),
        Value::Table(ref table) if is_text => Ok(table.raw_get("err").ok().filter(Value::is_string).unwrap_or(value)),
        Value::String(_) if is_of_prelude(&value) => Ok(Value::String(lua.create_string(raised.text)?)),
        other => Ok(other),
    }
}
