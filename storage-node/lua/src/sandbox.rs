//! The Lua state of a thread, and how a script is run in it.

use crate::{
    Abandon, Asked, Budget, Caller, Ended, Entry, Function, MEMORY_BYTES_MAX, Run, STACK_BYTES, Script, Value,
    arguments::{to_number, to_text},
    bits, builtins,
    convert::{self, Names},
    cost::{self, VALUE_STEPS},
    errors::{self, PRELUDE, plain, reply},
    json, msgpack, number, packing, patterns, random, redis,
    shared::{STEPS_BETWEEN, Shared},
};
use bytes::Bytes;
use mlua::{
    Function as LuaFunction, HookTriggers, Lua, LuaOptions, MultiValue, Result, StdLib, Table, Value as LuaValue, VmState,
    chunk::ChunkMode, debug::Debug,
};
use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    rc::Rc,
};

/// A state that has more than this after a run goes, in bytes: the next script begins with a small one.
const KEPT_BYTES_MAX: usize = 4 << 20;
/// What a brief run may allocate, in bytes, beside the garbage that Lua lets grow as large as the state.
const BRIEF_BYTES_MAX: usize = 1 << 20;
/// The most scripts that a state remembers compiled, and the longest of them in bytes.
const CHUNKS_MAX: usize = 256;
const CHUNK_BYTES_MAX: usize = 64 << 10;

std::thread_local!(static STATE: Cell<Option<State>> = const { Cell::new(None) });

/// Calls of C nest 200 deep in Lua, and `string.gsub` alone takes 8 KiB of the stack each time. So a script gets a stack of its own where less than this is left, in bytes.
const STACK_BYTES_LEFT: usize = 4 << 20;

/// Runs something with the state of this thread. Making one takes longer than most scripts do.
pub(crate) fn with_state<T>(run: impl FnOnce(&mut State) -> T) -> T {
    stacker::maybe_grow(STACK_BYTES_LEFT, STACK_BYTES, || with_state_here(run))
}

fn with_state_here<T>(run: impl FnOnce(&mut State) -> T) -> T {
    let mut state = STATE.take().unwrap_or_else(|| State::new().expect("an empty state has room for its libraries"));
    let result = run(&mut state);
    if state.is_clean() {
        STATE.set(Some(state));
    }
    result
}

pub(crate) struct State {
    lua: Lua,
    shared: Rc<Shared>,
    /// What scripts read as globals, behind a table that refuses writes.
    shown: Table,
    /// The library `redis`, likewise.
    redis: Table,
    /// The tables in front of them, which are empty unless a script got around them.
    fronts: Table,
    /// Calls a function, and describes an error before its frames are gone.
    call: LuaFunction,
    /// `redis` with `register_function`, which a library sees while it registers, and the table in front of it.
    registrar: Table,
    registrar_front: Table,
    /// Takes the place of `register_function` afterwards, for a library that kept the table.
    refuse_registration: LuaFunction,
    names: Names,
    scripts: Chunks,
    libraries: Chunks,
}

/// Compiled code by its text.
type Chunks = BTreeMap<Vec<u8>, LuaFunction>;

impl State {
    fn new() -> Result<State> {
        let lua = Lua::new_with(StdLib::TABLE | StdLib::STRING | StdLib::MATH, LuaOptions::new().catch_rust_panics(false))?;
        let shared = Rc::new(Shared::default());
        // The prelude calls functions that charge.
        shared.begin(Budget::of_steps(u64::MAX), 0);
        lua.set_app_data(shared.clone());
        builtins::meter(&lua)?;
        let (host, shown, fronts) = (lua.create_table()?, lua.create_table()?, lua.create_table()?);
        let redis = redis::library(&lua, &shared)?;
        let libraries = lua.create_table_from([
            ("bit", bits::library(&lua)?),
            ("cjson", json::library(&lua, &shared)?),
            ("cmsgpack", msgpack::library(&lua)?),
            ("os", clock(&lua, &shared)?),
            ("redis", redis.clone()),
            ("struct", packing::library(&lua)?),
        ])?;
        host.raw_set("libraries", libraries)?;
        host.raw_set("refuse_read", lua.create_function(redis::refuse_read)?)?;
        host.raw_set("refuse_write", lua.create_function(redis::refuse_write)?)?;
        for (name, call) in HOST {
            let shared = shared.clone();
            host.raw_set(*name, lua.create_function(move |lua, values| call(lua, values, &shared))?)?;
        }
        let prelude = lua.load(include_str!("prelude.lua")).set_name(PRELUDE);
        let (globals, call): (Table, LuaFunction) = prelude.call((&host, shown.clone(), fronts.clone()))?;
        lua.set_globals(globals)?;
        let counting = shared.clone();
        let count = move |lua: &Lua, _: &Debug<'_>| {
            if counting.step(lua.used_memory()) { Ok(VmState::Continue) } else { Err(plain("the script was ended")) }
        };
        lua.set_global_hook(HookTriggers::new().every_nth_instruction(STEPS_BETWEEN), count)?;
        let names = Names::new(&lua)?;
        let (registrar, registrar_front) = (host.raw_get("registrar")?, host.raw_get("registrar_front")?);
        let refuse_registration = lua.create_function(redis::refuse_registration)?;
        Ok(State {
            lua,
            shared,
            shown,
            redis,
            fronts,
            call,
            registrar,
            registrar_front,
            refuse_registration,
            names,
            scripts: Chunks::new(),
            libraries: Chunks::new(),
        })
    }

    /// Whether the next script finds it as the last one did.
    fn is_clean(&self) -> bool {
        let is_empty = |front: Result<Table>| front.is_ok_and(|front| front.is_empty());
        self.lua.used_memory() < KEPT_BYTES_MAX && self.fronts.sequence_values().all(is_empty)
    }

    fn begin(&self, budget: Budget, seed: u32) {
        self.shared.begin(budget, seed);
        let bytes_max = if budget.is_brief { 2 * self.lua.used_memory() + BRIEF_BYTES_MAX } else { MEMORY_BYTES_MAX };
        self.lua.set_memory_limit(bytes_max).expect("the state allocates through us");
    }

    pub fn run(&mut self, script: &Script<'_>, call: &mut Caller<'_>) -> Run {
        self.begin(script.budget, script.seed);
        self.shared.kill_switch.replace(script.kill_switch.cloned());
        let result = self.try_run(script, call).unwrap_or_else(|error| Err(errors::ended(&error, &self.shared)));
        self.shared.kill_switch.take();
        Run { steps: self.shared.steps.get(), result }
    }

    pub fn check(&mut self, code: &[u8]) -> std::result::Result<(), Ended> {
        self.begin(Budget::of_steps(u64::MAX), 0);
        self.compile(code, false).map(drop)
    }

    pub fn functions(&mut self, code: &[u8], budget: Budget, is_new: bool) -> std::result::Result<Vec<Function>, Ended> {
        self.begin(budget, 0);
        let registered = self.register(code, is_new).unwrap_or_else(|error| Err(errors::ended(&error, &self.shared)))?;
        Ok(registered.into_iter().map(|(function, _)| function).collect())
    }

    fn compile(&mut self, code: &[u8], is_library: bool) -> std::result::Result<LuaFunction, Ended> {
        let (chunks, name) = if is_library { (&mut self.libraries, "@user_function") } else { (&mut self.scripts, "@user_script") };
        if let Some(chunk) = chunks.get(code) {
            return Ok(chunk.clone());
        }
        // Shorter code is free: whether it is compiled depends on what this thread ran before.
        if code.len() > CHUNK_BYTES_MAX && !self.shared.charge(cost::compiled(code)) {
            return Err(Ended::Steps);
        }
        let chunk = self.lua.load(code).set_name(name).set_mode(ChunkMode::Text).into_function().map_err(|error| match error {
            mlua::Error::SyntaxError { message, .. } => Ended::Malformed(message),
            other => errors::ended(&other, &self.shared),
        })?;
        if chunks.len() >= CHUNKS_MAX {
            chunks.clear();
        }
        if code.len() <= CHUNK_BYTES_MAX {
            chunks.insert(code.to_vec(), chunk.clone());
        }
        Ok(chunk)
    }

    fn try_run(&mut self, script: &Script<'_>, call: &mut Caller<'_>) -> Result<std::result::Result<Value, Ended>> {
        let tables = [script.keys, script.arguments].map(|texts| self.texts(texts));
        let [keys, arguments] = tables;
        let (keys, arguments) = (keys?, arguments?);
        let (function, with) = match script.entry {
            Entry::Script => {
                self.shown.raw_set("KEYS", keys)?;
                self.shown.raw_set("ARGV", arguments)?;
                (self.compile(script.code, false), None)
            }
            Entry::Function(name) => {
                let registered = match self.register(script.code, false)? {
                    Ok(registered) => registered,
                    Err(ended) => return Ok(Err(ended)),
                };
                let named = registered.into_iter().find(|(function, _)| function.name.eq_ignore_ascii_case(name));
                (named.map(|(_, function)| function).ok_or(Ended::NoFunction), Some((keys, arguments)))
            }
        };
        let function = match function {
            Ok(function) => function,
            Err(ended) => return Ok(Err(ended)),
        };
        let (shared, call) = (&*self.shared, RefCell::new(call));
        let ask = |values: &MultiValue, asked| ask(values, asked, shared, &mut **call.borrow_mut());
        let for_reply = || Asked::Reply { is_resp3: shared.is_resp3.get() };
        let or_raise = |lua: &Lua, values: MultiValue, asked| match ask(&values, asked)? {
            Err(text) => Err(reply(text)),
            Ok(Value::Error(text)) => Err(reply(String::from_utf8_lossy(&text))),
            Ok(value) => convert::to_lua(lua, value, shared.is_resp3.get()),
        };
        self.lua.scope(|scope| {
            self.redis.raw_set("call", scope.create_function(|lua, values| or_raise(lua, values, for_reply()))?)?;
            self.redis.raw_set("acl_check_cmd", scope.create_function(|lua, values| or_raise(lua, values, Asked::Permission))?)?;
            let as_value = |lua: &Lua, values: MultiValue| match ask(&values, for_reply())? {
                Err(text) => lua.create_table_from([("err", text)]).map(LuaValue::Table),
                Ok(value) => convert::to_lua(lua, value, shared.is_resp3.get()),
            };
            self.redis.raw_set("pcall", scope.create_function(as_value)?)?;
            self.finish(&function, with)
        })
    }

    /// Calls a function, and gives what it returns first.
    fn finish(&self, function: &LuaFunction, with: Option<(Table, Table)>) -> Result<std::result::Result<Value, Ended>> {
        let (is_done, value): (bool, LuaValue) = match with {
            Some((keys, arguments)) => self.call.call((function, keys, arguments))?,
            None => self.call.call(function)?,
        };
        if is_done {
            return convert::from_lua(&self.lua, &value, self.shared.is_resp3.get(), &self.names).map(Ok);
        }
        // Without memory nothing was described.
        Ok(Err(self.shared.stopped().unwrap_or(Ended::Memory)))
    }

    fn texts(&self, texts: &[Bytes]) -> Result<Table> {
        let table = self.lua.create_table_with_capacity(texts.len(), 0)?;
        for (index, text) in texts.iter().enumerate() {
            table.raw_set(index + 1, self.lua.create_string(text)?)?;
        }
        Ok(table)
    }

    /// Runs a library, and gives the functions that it registers, each with what it is called by.
    fn register(&mut self, code: &[u8], is_new: bool) -> Result<std::result::Result<Vec<(Function, LuaFunction)>, Ended>> {
        for name in ["KEYS", "ARGV"] {
            self.shown.raw_set(name, LuaValue::Nil)?;
        }
        for name in ["call", "pcall", "acl_check_cmd"] {
            self.redis.raw_set(name, LuaValue::Nil)?;
        }
        let library = match self.compile(code, true) {
            Ok(library) => library,
            Err(ended) => return Ok(Err(ended)),
        };
        let registered = RefCell::new(Vec::new());
        let lua = self.lua.clone();
        let redis_front: Table = self.shown.raw_get("redis")?;
        self.shown.raw_set("redis", &self.registrar_front)?;
        let ended = lua.scope(|scope| {
            let register = scope.create_function(|_, values: MultiValue| {
                let function = crate::redis::registration(&values)?;
                let mut registered = registered.borrow_mut();
                cost::charge(&lua, registered.len() as u64 + cost::scanned(function.0.name.len()))?;
                if registered.iter().any(|(other, _): &(Function, LuaFunction)| other.name == function.0.name) {
                    return Err(reply("ERR Function already exists in the library"));
                }
                registered.push(function);
                Ok(())
            })?;
            self.registrar.raw_set("register_function", register)?;
            let globals = if is_new { redis::globals_while_loading(&lua, &self.registrar)? } else { lua.globals() };
            library.set_environment(globals)?;
            self.finish(&library, None)
        });
        self.shown.raw_set("redis", redis_front)?;
        self.registrar.raw_set("register_function", &self.refuse_registration)?;
        Ok(ended?.map(|_| registered.into_inner()))
    }
}

/// A function that knows the run.
type HostFunction = fn(&Lua, MultiValue, &Shared) -> Result<LuaValue>;

/// What `prelude.lua` calls.
const HOST: &[(&str, HostFunction)] = &[
    ("caught", |lua, values, shared| errors::caught(lua, first(values), false, shared)),
    ("caught_text", |lua, values, shared| errors::caught(lua, first(values), true, shared)),
    ("charge", |_, values, shared| errors::go_on_if(shared.charge(to_number(&first(values)).unwrap_or_default() as u64))),
    ("charge_code", |_, values, shared| {
        errors::go_on_if(shared.charge(first(values).as_string().map_or(0, |code| cost::compiled(&code.as_bytes()))))
    }),
    ("check", |_, values, shared| errors::check(&first(values), shared)),
    ("describe", |lua, values, shared| {
        errors::describe(lua, &first(values), shared);
        Ok(LuaValue::Nil)
    }),
    ("is_native", |_, values, _| Ok(LuaValue::Boolean(first(values).as_function().is_some_and(|function| function.info().what == "C")))),
    ("longest", |lua, values, _| builtins::longest(lua, &first(values))),
    ("random", |lua, values, shared| random::random(lua, values, shared).map(LuaValue::Number)),
    ("rehearse", patterns::rehearse),
    ("rehearse_plain", patterns::rehearse_plain),
    ("step", |lua, _, shared| errors::go_on_if(shared.step(lua.used_memory()))),
    ("seed_random", |lua, values, shared| random::seed(lua, values, shared).map(|()| LuaValue::Nil)),
];

fn first(mut values: MultiValue) -> LuaValue {
    values.pop_front().unwrap_or(LuaValue::Nil)
}

/// Asks the caller what a script asks; the inner error is what Redis refuses before it looks for a command.
fn ask(values: &MultiValue, asked: Asked, shared: &Shared, call: &mut Caller<'_>) -> Result<std::result::Result<Value, &'static str>> {
    let text = |value: &LuaValue| match value {
        LuaValue::Integer(number) => Some(Bytes::from(number::format(*number as f64, 17))),
        LuaValue::Number(number) => Some(Bytes::from(number::format(*number, 17))),
        other => to_text(other).map(Bytes::from),
    };
    if values.is_empty() {
        return Ok(Err("ERR Please specify at least one argument for this redis lib call"));
    }
    let text_bytes = |value: &LuaValue| if let LuaValue::String(text) = value { text.as_bytes().len() } else { 0 };
    let bytes = values.iter().map(text_bytes).sum();
    errors::check_room(bytes)?;
    errors::go_on_if(shared.charge(VALUE_STEPS * values.len() as u64 + cost::copied(bytes)))?;
    let Some(arguments) = values.iter().map(text).collect() else {
        return Ok(Err("ERR Lua redis lib command arguments must be strings or integers"));
    };
    call(arguments, asked).map(Ok).map_err(|Abandon| {
        shared.stop(Ended::Abandoned);
        plain("the script was ended")
    })
}

/// `os`, with a clock only. It goes by instructions, a hundred million to the second: a script must do the same however fast its machine is.
fn clock(lua: &Lua, shared: &Rc<Shared>) -> Result<Table> {
    const STEPS_PER_SECOND: f64 = 1e8;
    let shared = shared.clone();
    lua.create_table_from([("clock", lua.create_function(move |_, ()| Ok(shared.steps.get() as f64 / STEPS_PER_SECOND))?)])
}
