//! `redis.call`, `redis.pcall` and `redis.acl_check_cmd`, which are created once per state.
//!
//! The caller of a run is borrowed, so only a scoped function can reach it, and creating one takes as long as a short script. Each run
//! creates a single one. Scripts never see it: the three functions leave their request in a [`Bridge`] and call it.

use crate::{
    Abandon, Asked, Caller, Ended, Value,
    arguments::to_text,
    convert,
    cost::{self, VALUE_STEPS},
    errors::{self, plain, reply},
    number,
    shared::Shared,
};
use bytes::Bytes;
use mlua::{Function, Lua, LuaString, MultiValue, Result, Value as LuaValue};
use std::{
    cell::{Cell, RefCell},
    rc::Rc,
};

/// Passes requests from a script to the caller of its run, and replies back.
#[derive(Default)]
pub(crate) struct Bridge {
    /// The scoped function of the current run, which calls [`Bridge::answer`].
    pub caller: RefCell<Option<Function>>,
    request: Cell<Option<(Vec<Bytes>, Asked)>>,
    reply: Cell<Option<std::result::Result<Value, Abandon>>>,
}

impl Bridge {
    /// Has the caller answer the pending request.
    pub fn answer(&self, call: &mut Caller<'_>) {
        self.reply.set(self.request.take().map(|(arguments, asked)| call(arguments, asked)));
    }

    /// Asks the caller what a script asks; the inner error is what Redis refuses before it looks for a command.
    fn ask(&self, lua: &Lua, values: MultiValue, asked: Asked, shared: &Shared) -> Result<std::result::Result<Value, &'static str>> {
        if values.is_empty() {
            return Ok(Err("ERR Please specify at least one argument for this redis lib call"));
        }
        let bytes = values.iter().filter_map(LuaValue::as_string).map(|text| text.as_bytes().len()).sum();
        errors::check_room(lua, bytes)?;
        errors::go_on_if(shared.charge(VALUE_STEPS * values.len() as u64 + cost::copied(bytes)))?;
        let Some(arguments) = values.iter().map(argument).collect() else {
            return Ok(Err("ERR Lua redis lib command arguments must be strings or integers"));
        };
        self.request.set(Some((arguments, asked)));
        let called = self.caller.borrow().as_ref().map_or(Ok(()), |caller| caller.call(()));
        // Nothing stays for a later run, even if Lua had no stack or memory for the call.
        let (_, reply) = (self.request.take(), self.reply.take());
        called?;
        reply.unwrap_or(Err(Abandon)).map(Ok).map_err(|Abandon| {
            shared.stop(Ended::Abandoned);
            plain("the script was ended")
        })
    }
}

fn argument(value: &LuaValue) -> Option<Bytes> {
    match value {
        LuaValue::Integer(number) if number.unsigned_abs() < 1 << f64::MANTISSA_DIGITS => Some(Bytes::from(number.to_string())),
        LuaValue::Integer(number) => Some(Bytes::from(number::format(*number as f64, 17))),
        LuaValue::Number(number) => Some(Bytes::from(number::format(*number, 17))),
        other => to_text(other).map(Bytes::from),
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Call,
    ProtectedCall,
    Permission,
}

/// The three functions, with their names in `redis`.
pub(crate) fn functions(lua: &Lua, bridge: &Rc<Bridge>, shared: &Rc<Shared>) -> Result<Vec<(LuaString, Function)>> {
    let create = |(name, kind): (&str, Kind)| {
        let (bridge, shared) = (bridge.clone(), shared.clone());
        let function = lua.create_function(move |lua, values: MultiValue| {
            let is_resp3 = shared.is_resp3.get();
            let asked = if kind == Kind::Permission { Asked::Permission } else { Asked::Reply { is_resp3 } };
            match bridge.ask(lua, values, asked, &shared)? {
                Err(text) if kind == Kind::ProtectedCall => lua.create_table_from([("err", text)]).map(LuaValue::Table),
                Err(text) => Err(reply(text)),
                Ok(Value::Error(text)) if kind != Kind::ProtectedCall => Err(reply(String::from_utf8_lossy(&text))),
                Ok(value) => convert::to_lua(lua, value, is_resp3),
            }
        })?;
        Ok((lua.create_string(name)?, function))
    };
    [("call", Kind::Call), ("pcall", Kind::ProtectedCall), ("acl_check_cmd", Kind::Permission)].into_iter().map(create).collect()
}
