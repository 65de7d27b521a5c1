//! The price of work outside Lua's interpreter, in steps. A step is one instruction, or about ten nanoseconds of other work.
//!
//! Prices follow from arguments and results alone, never from the state of the heap, so that a script takes the same steps on every thread.
//! Only the top level of a library differs: it costs nothing where the thread has kept the function.

use crate::{errors::go_on_if, shared::Shared};
use mlua::{Lua, Result};
use std::rc::Rc;

/// One value that is converted between Lua and another form.
pub(crate) const VALUE_STEPS: u64 = 8;

/// An error that a script catches. The bindings walk the stack for each one that Rust raises.
pub(crate) const ERROR_STEPS: u64 = 200;

/// The steps for bytes that are copied as a block.
pub(crate) fn copied(bytes: usize) -> u64 {
    bytes as u64 / 64
}

/// The steps for bytes that are looked at one by one.
pub(crate) fn scanned(bytes: usize) -> u64 {
    bytes as u64 / 4
}

/// The steps for compiling some code. Lua appends each `elseif` and `break` to a list of jumps by walking that list, which takes quadratic time.
pub(crate) fn compiled(code: &[u8]) -> u64 {
    let jumps = (0..code.len()).filter(|at| code[*at..].starts_with(b"elseif") || code[*at..].starts_with(b"break")).count() as u64;
    code.len() as u64 + jumps * jumps / 8
}

/// Charges the running script, and unwinds it where its budget is spent.
pub(crate) fn charge(lua: &Lua, steps: u64) -> Result<()> {
    let may_go_on = steps == 0 || lua.app_data_ref::<Rc<Shared>>().is_none_or(|shared| shared.charge(steps));
    go_on_if(may_go_on).map(drop)
}
