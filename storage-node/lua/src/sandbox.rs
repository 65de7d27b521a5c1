//! The Lua state of a thread, and how a script is run in it.

use crate::{
    Budget, Caller, Ended, Entry, Function, MEMORY_BYTES_MAX, Memory, Run, STACK_BYTES, Script, Value,
    arguments::to_number,
    bits, builtins,
    calls::{self, Bridge},
    convert::{self, Names},
    cost,
    errors::{self, PRELUDE, plain},
    json, msgpack, packing, patterns, random,
    redis::{self, Registered},
    shared::{STEPS_BETWEEN, Shared},
};
use bytes::Bytes;
use mlua::{
    Function as LuaFunction, HookTriggers, Lua, LuaOptions, LuaString, MultiValue, Result, StdLib, Table, Value as LuaValue, VmState,
    chunk::ChunkMode, debug::Debug,
};
use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    rc::Rc,
};

/// The memory of a state that Lua does not count, in bytes: the bindings, and the rounding of the allocator.
const STATE_OVERHEAD_BYTES: usize = 32 << 10;
/// What a brief run may allocate, in bytes, beside the garbage that Lua lets grow as large as the state.
const BRIEF_BYTES_MAX: usize = 1 << 20;
/// Maximum number of functions that a state keeps. Each takes one of the 8,000 references that mlua has, and the arguments of a call need them too.
const KEPT_FUNCTIONS_MAX: usize = 256;

/// The most scripts that a state remembers compiled, and the longest of them in bytes.
const CHUNKS_MAX: usize = 256;
const CHUNK_BYTES_MAX: usize = 64 << 10;
/// Keys or arguments of up to this many bytes are copied into Lua without the memory limit, each counted with [`TEXT_OVERHEAD_BYTES`].
const SMALL_TEXTS_BYTES_MAX: usize = 64 << 10;
const TEXT_OVERHEAD_BYTES: usize = 64;

std::thread_local!(static STATE: Cell<Option<Box<State>>> = const { Cell::new(None) });

/// Calls of C nest 200 deep in Lua, and `string.gsub` alone takes 8 KiB of the stack each time. So a script gets a stack of its own where less than this is left, in bytes.
const STACK_BYTES_LEFT: usize = 4 << 20;

/// Runs something with the state of this thread. Making one takes longer than most scripts do.
pub(crate) fn with_state<T>(memory: Memory, run: impl FnOnce(&mut State) -> T) -> T {
    let run = || with_state_here(memory, run);
    if memory.has_own_stack { stacker::grow(STACK_BYTES, run) } else { stacker::maybe_grow(STACK_BYTES_LEFT, STACK_BYTES, run) }
}

fn with_state_here<T>(memory: Memory, run: impl FnOnce(&mut State) -> T) -> T {
    let mut state = STATE.take().unwrap_or_else(|| Box::new(State::new().expect("an empty state has room for its libraries")));
    let result = run(&mut state);
    if state.bytes() < memory.kept_bytes_max && state.is_clean() {
        state.shared.report_size(state.lua.used_memory());
        STATE.set(Some(state));
    }
    result
}

/// Frees the state of this thread. Its next script gets a new one.
pub fn release_state() {
    STATE.set(None);
}

pub(crate) struct State {
    lua: Lua,
    shared: Rc<Shared>,
    /// What scripts read as globals, behind a table that refuses writes.
    shown: Table,
    /// The library `redis`, likewise.
    redis: Table,
    /// The tables in front of them, which are empty unless a script got around them.
    fronts: Vec<Table>,
    /// Calls a function, and describes an error before its frames are gone.
    call: LuaFunction,
    /// `redis` with `register_function`, which a library sees while it registers, and the table in front of it.
    registrar: Table,
    registrar_front: Table,
    redis_front: Table,
    registered: Rc<RefCell<Option<Registered>>>,
    bridge: Rc<Bridge>,
    /// `redis.call` and its siblings, by their names.
    calls: Vec<(LuaString, LuaFunction)>,
    /// The names `KEYS` and `ARGV`.
    input_names: [LuaString; 2],
    shows_inputs: Cell<bool>,
    redis_name: LuaString,
    names: Names,
    scripts: Chunks,
    libraries: Chunks,
    /// Functions that need no new run of their library, by its text.
    stateless: BTreeMap<Vec<u8>, Registered>,
}

/// Compiled code by its text.
type Chunks = BTreeMap<Vec<u8>, LuaFunction>;

impl Drop for State {
    fn drop(&mut self) {
        self.shared.report_end();
    }
}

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
        let (registrar, registered, bridge): (Table, _, _) = (host.raw_get("registrar")?, Rc::default(), Rc::default());
        registrar.raw_set("register_function", redis::register_function(&lua, Rc::clone(&registered))?)?;
        let calls = calls::functions(&lua, &bridge, &shared)?;
        calls.iter().try_for_each(|(name, function)| redis.raw_set(name, function))?;
        Ok(State {
            fronts: fronts.sequence_values().collect::<Result<_>>()?,
            registrar_front: host.raw_get("registrar_front")?,
            redis_front: shown.raw_get("redis")?,
            input_names: [lua.create_string("KEYS")?, lua.create_string("ARGV")?],
            shows_inputs: Cell::new(false),
            redis_name: lua.create_string("redis")?,
            lua,
            shared,
            shown,
            redis,
            call,
            registrar,
            registered,
            bridge,
            calls,
            names,
            scripts: Chunks::new(),
            libraries: Chunks::new(),
            stateless: BTreeMap::new(),
        })
    }

    fn bytes(&self) -> usize {
        self.lua.used_memory() + self.shared.outside_bytes.get()
    }

    /// Counts the texts by which compiled code is found.
    fn count_texts(&self) {
        let texts = self.scripts.keys().chain(self.libraries.keys()).chain(self.stateless.keys()).map(Vec::len);
        let names = self.stateless.values().flatten().map(|(function, _)| function.name.len());
        self.shared.outside_bytes.set(STATE_OVERHEAD_BYTES + texts.chain(names).sum::<usize>());
    }

    /// Whether the next script finds it as the last one did.
    fn is_clean(&self) -> bool {
        self.fronts.iter().all(Table::is_empty)
    }

    /// Lifts the memory limit for work that allocates little and runs no script. Under a limit, the bindings make a protected call for each
    /// string, table and assignment. The memory still counts against the limit afterwards.
    fn unlimited<T>(&self, work: impl FnOnce() -> Result<T>) -> Result<T> {
        let limit = self.lua.set_memory_limit(0)?;
        let result = work();
        self.lua.set_memory_limit(limit)?;
        result
    }

    fn begin(&self, budget: Budget, seed: u32) {
        self.shared.begin(budget, seed);
        let bytes_max = if budget.is_brief { 2 * self.lua.used_memory() + BRIEF_BYTES_MAX } else { MEMORY_BYTES_MAX };
        let bytes_max = bytes_max.min(budget.memory.bytes_max);
        self.shared.bytes_max.set(bytes_max);
        self.lua.set_memory_limit(bytes_max).expect("the state allocates through us");
    }

    pub fn run(&mut self, script: &Script<'_>, call: &mut Caller<'_>) -> Run {
        self.begin(script.budget, script.seed);
        self.shared.kill_switch.replace(script.kill_switch.cloned());
        let result = self.try_run(script, call).unwrap_or_else(|error| Err(errors::ended(&error, &self.shared)));
        self.shared.kill_switch.take();
        Run { steps: self.shared.steps.get(), result }
    }

    pub fn check(&mut self, code: &[u8], memory: Memory) -> std::result::Result<(), Ended> {
        if code.len() > memory.bytes_max {
            return Err(Ended::Memory);
        }
        self.begin(Budget { memory, ..Budget::of_steps(u64::MAX) }, 0);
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
        self.count_texts();
        Ok(chunk)
    }

    fn try_run(&mut self, script: &Script<'_>, call: &mut Caller<'_>) -> Result<std::result::Result<Value, Ended>> {
        let tables = [script.keys, script.arguments].map(|texts| self.texts(texts));
        let [keys, arguments] = tables;
        let (keys, arguments) = (keys?, arguments?);
        let (function, with) = match script.entry {
            Entry::Script => {
                self.shows_inputs.set(true);
                let mut inputs = self.input_names.iter().zip([keys, arguments]);
                self.unlimited(|| inputs.try_for_each(|(name, table)| self.shown.raw_set(name, table)))?;
                (self.compile(script.code, false), None)
            }
            Entry::Function(name) => (self.callback(script.code, name)?, Some((keys, arguments))),
        };
        let function = match function {
            Ok(function) => function,
            Err(ended) => return Ok(Err(ended)),
        };
        let answer = |_: &Lua, ()| {
            self.bridge.answer(call);
            Ok(())
        };
        self.lua.scope(|scope| {
            self.bridge.caller.replace(Some(self.unlimited(|| scope.create_function_mut(answer))?));
            let result = self.finish(&function, with);
            self.bridge.caller.take();
            result
        })
    }

    /// A function of a library. No call may see what an earlier one did, so the library runs anew, unless the function has no upvalues.
    fn callback(&mut self, code: &[u8], name: &[u8]) -> Result<std::result::Result<LuaFunction, Ended>> {
        let find = |registered: &Registered| {
            registered.iter().find(|(function, _)| function.name.eq_ignore_ascii_case(name)).map(|(_, callback)| callback.clone())
        };
        let known = self.stateless.get(code).map(find);
        if let Some(Some(callback)) = known {
            self.unlimited(|| self.hide_inputs())?;
            return Ok(Ok(callback));
        }
        let before = self.shared.settings();
        let mut registered = match self.register(code, false)? {
            Ok(registered) => registered,
            Err(ended) => return Ok(Err(ended)),
        };
        let callback = find(&registered).ok_or(Ended::NoFunction);
        // Older releases took libraries that draw random numbers or change a setting at their top level.
        if known.is_none() && code.len() <= CHUNK_BYTES_MAX && self.shared.settings() == before {
            registered.retain(|(_, callback)| callback.info().num_upvalues == 0);
            registered.truncate(KEPT_FUNCTIONS_MAX);
            let kept: usize = self.stateless.values().map(Vec::len).sum();
            if self.stateless.len() >= CHUNKS_MAX || kept + registered.len() > KEPT_FUNCTIONS_MAX {
                self.stateless.clear();
            }
            registered.iter_mut().for_each(|(function, _)| (function.description, function.flags) = (None, Vec::new()));
            self.stateless.insert(code.to_vec(), registered);
            self.count_texts();
        }
        Ok(callback)
    }

    /// Functions have no `KEYS` and `ARGV`, and must not see those of the last script.
    fn hide_inputs(&self) -> Result<()> {
        if !self.shows_inputs.replace(false) {
            return Ok(());
        }
        self.input_names.iter().try_for_each(|name| self.shown.raw_set(name, LuaValue::Nil))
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
        let create = || self.lua.create_sequence_from(texts.iter().map(LuaString::wrap));
        let bytes: usize = texts.iter().map(|text| TEXT_OVERHEAD_BYTES + text.len()).sum();
        if bytes <= SMALL_TEXTS_BYTES_MAX { self.unlimited(create) } else { create() }
    }

    /// Runs a library, and gives the functions that it registers, each with what it is called by.
    fn register(&mut self, code: &[u8], is_new: bool) -> Result<std::result::Result<Registered, Ended>> {
        let library = match self.compile(code, true) {
            Ok(library) => library,
            Err(ended) => return Ok(Err(ended)),
        };
        library.set_environment(if is_new { redis::globals_while_loading(&self.lua, &self.registrar)? } else { self.lua.globals() })?;
        self.unlimited(|| {
            self.hide_inputs()?;
            self.calls.iter().try_for_each(|(name, _)| self.redis.raw_set(name, LuaValue::Nil))?;
            self.shown.raw_set(&self.redis_name, &self.registrar_front)
        })?;
        self.registered.replace(Some(Vec::new()));
        let ended = self.finish(&library, None);
        let registered = self.registered.take().unwrap_or_default();
        // Later scripts need these, even if the library has taken all memory.
        self.unlimited(|| {
            self.calls.iter().try_for_each(|(name, function)| self.redis.raw_set(name, function))?;
            self.shown.raw_set(&self.redis_name, &self.redis_front)
        })?;
        Ok(ended?.map(|_| registered))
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

/// `os`, with a clock only. It goes by instructions, a hundred million to the second: a script must do the same however fast its machine is.
fn clock(lua: &Lua, shared: &Rc<Shared>) -> Result<Table> {
    const STEPS_PER_SECOND: f64 = 1e8;
    let shared = shared.clone();
    lua.create_table_from([("clock", lua.create_function(move |_, ()| Ok(shared.steps.get() as f64 / STEPS_PER_SECOND))?)])
}
