//! What a script cannot do: stay, take all, or leave something behind.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};
use strata_lua::{Abandon, Budget, Ended, Entry, Function, Memory, Meter, Run, Script, Value, functions, run};

const STEPS_MAX: u64 = 10_000_000;

fn run_with(code: &str, call: &mut strata_lua::Caller<'_>) -> Run {
    run(
        &Script {
            code: code.as_bytes(),
            entry: Entry::Script,
            keys: &["k".into()],
            arguments: &["a".into()],
            budget: Budget::of_steps(STEPS_MAX),
            seed: 0,
            kill_switch: None,
        },
        call,
    )
}

fn result_of(code: &str) -> Result<Value, Ended> {
    run_with(code, &mut |_, _| Ok(Value::Status("OK".into()))).result
}

fn text(text: &str) -> Result<Value, Ended> {
    Ok(Value::Bulk(text.to_owned().into()))
}

#[test]
fn a_script_that_goes_on_is_ended_and_cannot_catch_it() {
    for code in [
        "while true do end",
        "local function f(depth) if depth > 0 then for i = 1, 20 do coroutine.wrap(f)(depth - 1) end end end f(9)",
        "return ('a'):rep(250000):find(('a'):rep(125000) .. 'b', 1, true)",
        "return ('a'):rep(100):find(('.-'):rep(20) .. 'b')",
        "return ('a'):rep(100):match(('a*'):rep(20) .. 'b', 1, true)",
        "return pcall(string.gsub, 'b' .. ('a'):rep(100), ('a?'):rep(100) .. 'b', '')",
        "for _ in ('('):rep(1e6):gmatch('%b()') do end",
        "while true do (''):rep(2e9) end",
        "while true do pcall(function() while true do end end) end",
        "pcall(function() while true do end end) return 1",
        "xpcall(function() while true do end end, function() while true do end end) return 1",
        "local turn = coroutine.wrap(function() while true do end end) pcall(turn) return 1",
        "coroutine.resume(coroutine.create(function() while true do end end)) return 1",
        "local function again() return again() end again()",
        "return setmetatable({}, { __index = function(t, k) return t[k + 1] end })[1] or 1, pcall(function() while true do end end)",
    ] {
        let ended = result_of(code);
        let is_over = matches!(&ended, Err(Ended::Steps)) || matches!(&ended, Err(Ended::Raised { text, .. }) if text.contains("overflow"));
        assert!(is_over, "{code}: {ended:?}");
    }
    assert_eq!(result_of("return 'next'"), text("next"));
}

#[test]
fn a_script_that_takes_all_memory_is_ended_and_cannot_catch_it() {
    for code in [
        "local t = {} while true do t[#t + 1] = ('x'):rep(100000) .. #t end",
        "local s = 'x' while true do s = s .. s end",
        "pcall(function() local s = 'x' while true do s = s .. s end end) return 1",
        "pcall(string.rep, 'x', 1e9) return 1",
        "coroutine.resume(coroutine.create(function() return ('x'):rep(1e9) end)) return 1",
        "xpcall(function() return ('x'):rep(1e9) end, function() return 1 end) return 1",
        "local t = {} for i = 1, 1e7 do t[i] = cjson.encode({ tostring(i):rep(20000) }) end",
        "pcall(cjson.encode, { ('\\1'):rep(12e6) }) return 1",
        "local s, t = ('x'):rep(1e6), {} for i = 1, 1000 do t[i] = s end return t",
        "local s, t = ('x'):rep(1e6), {} for i = 1, 1000 do t[i] = s end pcall(cjson.encode, t) return 1",
        "local s, t = ('x'):rep(1e6), {} for i = 1, 1000 do t[i] = s end pcall(cmsgpack.pack, t) return 1",
        "local s, t = ('x'):rep(1e6), {} for i = 1, 1000 do t[i] = s end pcall(redis.call, unpack(t)) return 1",
        "local t = {} for i = 1, 60 do t = { t, t, t, t, t, t, t, t } end return t",
    ] {
        assert_eq!(result_within(Budget::of_steps(10 * STEPS_MAX), code), Err(Ended::Memory), "{code}");
    }
    assert_eq!(result_of("return 'next'"), text("next"));
}

fn result_within(budget: Budget, code: &str) -> Result<Value, Ended> {
    run(
        &Script { code: code.as_bytes(), entry: Entry::Script, keys: &[], arguments: &[], budget, seed: 0, kill_switch: None },
        &mut |_, _| Err(Abandon),
    )
    .result
}

#[test]
fn a_script_cannot_catch_its_kill() {
    let is_killed = std::sync::Arc::new(std::sync::atomic::AtomicBool::new(false));
    let code = b"while true do pcall(function() redis.call('ping') while true do end end) end";
    let budget = Budget::of_steps(STEPS_MAX);
    let script = Script { code, entry: Entry::Script, keys: &[], arguments: &[], budget, seed: 0, kill_switch: Some(&is_killed) };
    let killed = run(&script, &mut |_, _| Ok(Value::Boolean(is_killed.swap(true, Ordering::Relaxed))));
    assert_eq!(killed.result, Err(Ended::Killed));
    assert_eq!(result_of("for i = 1, 1e4 do end return 'next'"), text("next"));
}

#[test]
fn unpack_gives_as_many_values_as_in_redis() {
    assert_eq!(result_of("local t = {} for i = 1, 7999 do t[i] = i end return #{unpack(t)}"), Ok(Value::Integer(7_999)));
}

#[test]
fn a_script_of_few_and_slow_instructions_is_ended_by_the_clock() {
    static SECONDS: AtomicU64 = AtomicU64::new(0);
    let (budget, code) = (Budget::of_steps(STEPS_MAX), "for i = 1, 5000 do end");
    assert_eq!(result_within(Budget { clock: Some(|| Duration::ZERO), ..budget }, code), Ok(Value::Nil));
    let racing = || Duration::from_secs(SECONDS.fetch_add(1, Ordering::Relaxed));
    assert_eq!(result_within(Budget { clock: Some(racing), ..budget }, code), Err(Ended::Steps));
}

#[test]
fn the_first_instructions_of_a_brief_run_count_for_its_time() {
    static SECONDS: AtomicU64 = AtomicU64::new(0);
    let racing = || Duration::from_secs(SECONDS.fetch_add(1, Ordering::Relaxed));
    let budget = Budget { steps: STEPS_MAX, clock: Some(racing), is_brief: true, memory: Memory::AMPLE };
    assert_eq!(result_within(budget, "local s = '0123456789' for i = 1, 15 do s = s .. s end for i = 1, 60 do end"), Err(Ended::Steps));
}

#[test]
fn arguments_count_against_the_memory_of_a_run() {
    let budget = Budget { steps: STEPS_MAX, clock: None, is_brief: true, memory: Memory::AMPLE };
    for arguments in [vec![vec![0; 10 << 20].into()], vec!["".into(); 1 << 20]] {
        let script = Script { code: b"", entry: Entry::Script, keys: &[], arguments: &arguments, budget, seed: 0, kill_switch: None };
        assert_eq!(run(&script, &mut |_, _| Err(Abandon)).result, Err(Ended::Memory));
    }
}

#[test]
fn a_library_that_fails_reaches_no_caller_and_leaves_redis_as_it_was() {
    let budget = Budget { steps: STEPS_MAX, clock: None, is_brief: true, memory: Memory::AMPLE };
    for code in [
        "redis.call('ping')",
        "redis.pcall('ping')",
        "return KEYS",
        "local t while true do t = { t } end",
        "local register = redis.register_function register('f', function() register('g', function() end) end)",
    ] {
        let script =
            Script { code: code.as_bytes(), entry: Entry::Function(b"f"), keys: &[], arguments: &[], budget, seed: 0, kill_switch: None };
        let result = run(&script, &mut |_, _| panic!("{code} has called a command")).result;
        assert!(matches!(result, Err(Ended::Raised { .. } | Ended::Memory)), "{code}: {result:?}");
        assert_eq!(result_of("return redis.call('ping').ok .. redis.pcall('ping').ok .. type(redis.register_function)"), text("OKOKnil"));
    }
    assert_eq!(result_of("return coroutine.wrap(function() return redis.call('ping').ok end)()"), text("OK"));
}

#[test]
fn a_function_without_upvalues_needs_no_new_run_of_its_library_and_sees_nothing_of_earlier_calls() {
    let call = |code: &str, name: &str| {
        assert_eq!(result_of("return KEYS[1]"), text("k"));
        let (entry, budget) = (Entry::Function(name.as_bytes()), Budget::of_steps(STEPS_MAX));
        let script = Script { code: code.as_bytes(), entry, keys: &[], arguments: &[], budget, seed: 0, kill_switch: None };
        let Run { result, steps } = run(&script, &mut |_, _| Err(Abandon));
        (result, steps > 5_000)
    };
    let code = "local n = 0 for i = 1, 10000 do end
        redis.register_function('count', function() n = n + 1 return n end)
        redis.register_function('peek', function() return tostring((pcall(function() return KEYS end))) end)";
    for is_first in [true, false] {
        assert_eq!(call(code, "peek"), (text("false"), is_first));
        assert_eq!(call(code, "count"), (Ok(Value::Integer(1)), true));
    }
    let seeded = "math.randomseed(7) redis.register_function('draw', function() return math.random(1000000) end)";
    assert_eq!(call(seeded, "draw"), call(seeded, "draw"));
}

#[test]
fn many_versions_of_a_large_library_do_not_use_up_the_state() {
    for version in 0..120 {
        let code = format!("for i = 1, 100 do redis.register_function('f' .. i, function() return {version} end) end");
        let (entry, budget) = (Entry::Function(b"f1"), Budget::of_steps(STEPS_MAX));
        let script = Script { code: code.as_bytes(), entry, keys: &[], arguments: &[], budget, seed: 0, kill_switch: None };
        assert_eq!(run(&script, &mut |_, _| Err(Abandon)).result, Ok(Value::Integer(version)));
    }
}

#[test]
fn a_brief_run_gets_little_memory() {
    let (budget, code) = (Budget::of_steps(STEPS_MAX), "return #('x'):rep(1e7)");
    assert_eq!(result_within(Budget { is_brief: true, ..budget }, code), Err(Ended::Memory));
    assert_eq!(result_within(budget, code), Ok(Value::Integer(10_000_000)));
}

#[test]
fn a_lower_limit_holds_for_the_heap_and_for_buffers_beside_it() {
    let ample = Budget::of_steps(STEPS_MAX);
    let budget = Budget { memory: Memory { bytes_max: 2 << 20, has_own_stack: true, ..Memory::AMPLE }, ..ample };
    for work in ["s:rep(30)", "table.concat(t)", "cjson.encode(t)", "cmsgpack.pack(t)", "return t"] {
        let code = format!("local s, t = ('x'):rep(1e5), {{}} for i = 1, 30 do t[i] = s end {work}");
        strata_lua::release_state();
        assert_eq!(result_within(budget, &code), Err(Ended::Memory), "{work}");
        assert!(result_within(ample, &code).is_ok(), "{work}");
    }
    strata_lua::release_state();
    let library = "local s = ('x'):rep(1e5)
        for i = 1, 30 do redis.register_function { function_name = 'f' .. i, callback = function() end, description = s } end";
    assert_eq!(functions(library.as_bytes(), budget), Err(Ended::Memory));
}

#[test]
fn a_script_cannot_catch_the_end_of_its_allowance() {
    let budget = Budget { memory: Memory { bytes_max: 2 << 20, ..Memory::AMPLE }, ..Budget::of_steps(u64::MAX) };
    for work in [
        "pcall(grow)",
        "xpcall(grow, type)",
        "coroutine.resume(coroutine.create(grow))",
        "coroutine.wrap(grow)()",
        "pcall(function() coroutine.wrap(grow)() end)",
        "loadstring(s)",
    ] {
        let code = format!("local s = ('x'):rep(1.2e6) local function grow() return s .. s end {work} return 1");
        strata_lua::release_state();
        assert_eq!(result_within(budget, &code), Err(Ended::Memory), "{work}");
    }
}

#[test]
fn a_kept_state_is_metered_and_bounded_with_the_texts_of_its_scripts() {
    #[derive(Debug)]
    struct Sum(AtomicU64);
    impl Meter for Sum {
        fn resize(&self, from_bytes: usize, to_bytes: usize) {
            assert_eq!(self.0.swap(to_bytes as u64, Ordering::Relaxed), from_bytes as u64);
        }
    }
    static SUM: Sum = Sum(AtomicU64::new(0));
    let memory = Memory { kept_bytes_max: 1 << 20, meter: Some(&SUM), ..Memory::AMPLE };
    let sizes = (0..50).map(|number| {
        assert_eq!(strata_lua::check(format!("return {number}{}", " ".repeat(60_000)).as_bytes(), memory), Ok(()));
        SUM.0.load(Ordering::Relaxed)
    });
    assert!(sizes.max().is_some_and(|bytes| (1 << 19..1 << 20).contains(&bytes)));
    strata_lua::release_state();
    assert_eq!(SUM.0.load(Ordering::Relaxed), 0);
}

#[test]
fn a_script_leaves_nothing_behind() {
    for (code, later, expected) in [
        ("rawset(string, 'x', 1)", "return tostring(rawget(string, 'x'))", "nil"),
        ("rawset(_G, 'x', 1)", "return tostring(rawget(_G, 'x'))", "nil"),
        ("table.insert(redis, 'x')", "return tostring(redis[1])", "nil"),
        ("rawset(redis, 'call', function() return 'forged' end)", "return redis.call('PING').ok", "OK"),
        ("cjson.encode_number_precision(2)", "return cjson.encode(1.2345)", "1.2345"),
        ("math.randomseed(7)", "return tostring(math.random() < 0.9)", "true"),
        ("redis.setresp(3)", "return tostring(redis.call('GET'))", "table: "),
        ("collectgarbage('stop')", "return 'x'", "x"),
        ("KEYS[1] = 'x' ARGV = nil", "return KEYS[1] .. ARGV[1]", "ka"),
    ] {
        let _ = result_of(code);
        let Ok(Value::Bulk(found)) = result_of(later) else { panic!("{later} after {code}") };
        assert!(found.starts_with(expected.as_bytes()), "{later} after {code}: {found:?}");
    }
    for code in [
        "getmetatable('').__index = nil",
        "getmetatable(_G).__index = nil",
        "setmetatable(_G, {})",
        "setmetatable(string, {})",
        "string.format = nil",
        "x = 1",
        "print('x')",
        "dofile('x')",
        "require('x')",
        "io.open('x')",
        "os.exit()",
        "debug.getinfo(1)",
        "getfenv(redis.call)",
        "setfenv(1, {})",
        "newproxy()",
        "loadstring(string.dump(function() return 7 end))()",
        "load(coroutine.wrap(function() coroutine.yield(string.dump(function() return 7 end)) end))()",
    ] {
        assert!(matches!(result_of(code), Err(Ended::Raised { .. })), "{code}: {:?}", result_of(code));
    }
}

#[test]
fn the_caller_may_end_a_script() {
    let mut calls = 0;
    let run = run_with("while true do pcall(redis.call, 'GET', 'a') redis.pcall('GET', 'b') end", &mut |_, _| {
        calls += 1;
        if calls == 3 { Err(Abandon) } else { Ok(Value::Nil) }
    });
    assert_eq!((run.result, calls), (Err(Ended::Abandoned), 3));
}

#[test]
fn errors_say_where_they_came_from() {
    let raised = |text: &str, line| Err(Ended::Raised { text: text.to_owned(), place: Some(("@user_script".to_owned(), line)) });
    assert_eq!(result_of("\nerror('boom')"), raised("ERR user_script:2: boom", 2));
    assert_eq!(result_of("error({ err = 'MY boom' })"), raised("MY boom", 1));
    assert_eq!(
        result_of("\n\nreturn cjson.decode('x')"),
        raised("ERR user_script:3: Expected value but found invalid token at character 1", 3)
    );
    assert_eq!(result_of("error({})"), raised("ERR unknown error", 1));
    let refuse = &mut |_, _| Ok(Value::Error("ERR no".into()));
    assert_eq!(run_with("return redis.call('x')", refuse).result, raised("ERR no", 1));
    assert_eq!(run_with("return redis.pcall('x')", refuse).result, Ok(Value::Error("ERR no".into())));
    assert_eq!(run_with("local _, problem = pcall(redis.call, 'x') return problem", refuse).result, text("ERR no"));
}

#[test]
fn a_library_registers_functions_and_one_of_them_is_called() {
    let code = "local n = 0
        redis.register_function('count', function(keys, arguments) n = n + 1 return { n, keys[1], arguments[1] } end)
        redis.register_function{ function_name = 'ask', callback = function() return redis.call('GET') end, flags = { 'no-writes' }, description = 'asks' }";
    let function = |name: &'static str, description: Option<&'static str>, flags: &[&'static str]| Function {
        name: name.into(),
        description: description.map(Into::into),
        flags: flags.iter().map(|flag| (*flag).into()).collect(),
    };
    assert_eq!(
        functions(code.as_bytes(), Budget::of_steps(STEPS_MAX)),
        Ok(vec![function("count", None, &[]), function("ask", Some("asks"), &["no-writes"])])
    );
    let call = |name: &str| {
        let script = Script {
            code: code.as_bytes(),
            entry: Entry::Function(name.as_bytes()),
            keys: &["k".into()],
            arguments: &["a".into()],
            budget: Budget::of_steps(STEPS_MAX),
            seed: 0,
            kill_switch: None,
        };
        run(&script, &mut |_, _| Ok(Value::Integer(7))).result
    };
    for _ in 0..2 {
        assert_eq!(call("COUNT"), Ok(Value::Array(vec![Value::Integer(1), Value::Bulk("k".into()), Value::Bulk("a".into())])));
    }
    assert_eq!(call("ask"), Ok(Value::Integer(7)));
    assert_eq!(call("other"), Err(Ended::NoFunction));
}

#[test]
fn recursion_ends_before_the_stack_does() {
    // Threads of tests have 2 MiB, as most of ours.
    for code in [
        "local function f(n) return (('x'):gsub('x', function() return f(n + 1) end)) end return f(1)",
        "local function f(n) return (('x'):gsub('x', function() return select(2, pcall(f, n + 1)) end)) end return f(1)",
        "local function f() return f() + 1 end return f()",
        "local function f() return select(2, pcall(f)) end return f()",
        "local function f() return coroutine.wrap(f)() end return f()",
        "local function f() return ('x'):gsub('x', coroutine.wrap(f)) end return f()",
        "local t = setmetatable({}, { __tostring = function(t) return ('x'):gsub('x', function() return tostring(t) end) end }) return tostring(t)",
        "local function f() table.sort({ 1, 2, 3 }, function() return ('x'):gsub('x', f) end) end f()",
        "return loadstring('return ' .. ('('):rep(1e5) .. '1' .. (')'):rep(1e5))",
        "return loadstring('return ' .. ('{'):rep(1e5) .. '1' .. ('}'):rep(1e5))",
        "return #cjson.encode(cjson.decode(('['):rep(1000) .. (']'):rep(1000)))",
        "local t = {} for i = 1, 1e5 do t = { t } end return t",
        "return (('x'):rep(1e6)):find(('x?'):rep(1e6))",
        "return (('x'):rep(1e6)):match(('x-'):rep(4096))",
        "return (('x'):rep(1e6)):gsub(('x?'):rep(4096), '')",
    ] {
        let _ = result_of(code);
    }
    assert_eq!(result_of("return 'next'"), text("next"));
}

/// Each of these takes a few thousand instructions, and far more work than the budget inside one built-in function.
#[test]
fn work_inside_built_in_functions_is_charged() {
    const SETUP: &str = "local s, digits = ('x'):rep(1e5), ('1'):rep(1e5)
        local t = { s:byte(1, 4000) }
        local json, packed = cjson.encode(s), cmsgpack.pack(t)";
    let budget = Budget::of_steps(300_000);
    assert_eq!(result_within(budget, &format!("{SETUP} for i = 1, 500 do end")), Ok(Value::Nil));
    for work in [
        "table.sort(t)",
        "table.sort(t, redis.debug)",
        "table.sort({ s, digits, s, digits })",
        "table.insert(t, 1, 0)",
        "table.insert({}, -1e5, 0)",
        "table.remove(t, 1)",
        "table.concat(t)",
        "table.concat({ s, s })",
        "table.maxn(t)",
        "table.foreach(t, redis.debug)",
        "table.foreachi(t, redis.debug)",
        "unpack(t)",
        "unpack({}, 2^32 + 1, 4000)",
        "s:rep(2)",
        "s:upper()",
        "s:lower()",
        "s:reverse()",
        "s:sub(2)",
        "s:sub(2, 99999)",
        "s:byte(1, 4000)",
        "s:gsub('^y', '')",
        "string.gsub('ab', '(x?)', ('%1'):rep(2000))",
        "string.format('%q', s)",
        "tonumber(digits)",
        "bit.tobit(digits)",
        "loadstring(s)",
        "pcall(error, s)",
        "cjson.encode(s)",
        "cjson.encode(t)",
        "cjson.decode(json)",
        "cmsgpack.pack(s)",
        "cmsgpack.pack(t)",
        "cmsgpack.unpack(packed)",
        "struct.pack('s', s)",
        "struct.unpack('c100000', s)",
        "struct.size(s)",
        "redis.sha1hex(s)",
        "redis.status_reply(s)",
    ] {
        assert_eq!(result_within(budget, &format!("{SETUP} for i = 1, 500 do {work} end")), Err(Ended::Steps), "{work}");
    }
}

#[test]
fn a_single_call_without_bound_does_not_begin() {
    for code in [
        "table.insert({}, -2e9, 0)",
        "loadstring('if x then ' .. ('elseif x then '):rep(50000) .. 'end')",
        "cjson.encode_sparse_array(false, 0) cjson.encode({ [5e6] = 1 })",
    ] {
        assert_eq!(result_of(code), Err(Ended::Steps), "{code}");
    }
}

#[test]
fn the_clock_is_read_often_where_single_instructions_may_be_slow() {
    static READINGS: AtomicU64 = AtomicU64::new(0);
    let clock = || {
        READINGS.fetch_add(1, Ordering::Relaxed);
        Duration::ZERO
    };
    let readings = |bytes: usize| {
        let code = format!("local s = ('x'):rep({bytes}) for i = 1, 10000 do end");
        assert_eq!(
            result_within(Budget { steps: STEPS_MAX, clock: Some(clock), is_brief: true, memory: Memory::AMPLE }, &code),
            Ok(Value::Nil)
        );
        READINGS.swap(0, Ordering::Relaxed)
    };
    assert!(readings(1) < 15);
    assert!(readings(500_000) >= 100);
}

#[test]
fn a_job_of_a_queue_fits_into_a_brief_run() {
    let code = "local job = cjson.decode(cjson.encode({ data = ('x'):rep(100000) }))
        local ids = {}
        for i = 1, 200 do table.insert(ids, string.format('%d', tonumber('1000') - i)) end
        table.sort(ids)
        return #cmsgpack.unpack(cmsgpack.pack(job)).data + #table.concat({ unpack(ids) })";
    assert_eq!(
        result_within(Budget { steps: 100_000, clock: None, is_brief: true, memory: Memory::AMPLE }, code),
        Ok(Value::Integer(100_600))
    );
}

#[test]
fn charged_functions_answer_and_refuse_as_those_of_lua() {
    let plain = mlua::Lua::new();
    for expression in [
        "('abc'):sub(2, 2), ('abc'):sub(3, 1), ('abc'):sub(2, 9), ('abc'):sub(-2), string.sub(123, 2, 3), ('abc'):sub(2, 1)",
        "('abc'):byte(2), ('abc'):byte(1, -1)",
        "('abc'):byte(4)",
        "('ab'):rep(2), ('ab'):rep(-1), string.rep(1.5, '2')",
        "tonumber('0x10'), tonumber(' 1e2 '), tonumber('z', 36), tonumber('x'), tonumber(nil), tonumber(2^63), tonumber('-0')",
        "table.insert({}, 1)",
        "table.remove({ 1, 2 }, 1), table.remove({})",
        "table.concat({ 1, 'b' }, '-'), table.maxn({ [7.5] = 1 })",
        "string.format('%5.1f %s %g %d', 1.25, 'x', 1e300, 2^53)",
        "unpack({ 1, 2, 3 }, '2')",
        "table.foreach({ 5 }, math.max), table.foreachi({}, type)",
        "#{ unpack({ string.rep('x', 7990):gsub('x', 'y') }, 1, 7990) }",
        "table.insert(nil, 1)",
        "table.insert({}, 1, 2, 3)",
        "table.concat({ {} })",
        "table.sort({ 1, 'a' })",
        "table.sort({}, 1)",
        "unpack(nil)",
        "tonumber()",
        "('x'):rep({})",
        "string.format('%d', 'x')",
        "pcall(string.upper)",
    ] {
        let code = format!(
            "local function show(...) local all = {{ ... }} for i = 1, select('#', ...) do all[i] = tostring(all[i]) end return table.concat(all, '|') end \
             return select(2, pcall(function() local shown = show({expression}) return shown end))"
        );
        let expected: String = plain.load(&code).set_name("@user_script").eval().expect("errors are caught");
        assert_eq!(result_of(&code), text(&expected), "{expression}");
    }
    let raised = |text: &str| Err(Ended::Raised { text: text.to_owned(), place: Some(("@user_script".to_owned(), 1)) });
    assert_eq!(result_of("return table.concat(nil)"), raised("ERR user_script:1: bad argument #1 to 'concat' (table expected, got nil)"));
    assert_eq!(result_of("table.sort({ 1, 'a' })"), raised("ERR attempt to compare string with number"));
}

#[test]
fn calls_with_as_many_strings_as_lua_allows_do_not_panic() {
    for call in ["string.format", "string.char", "redis.call", "cmsgpack.pack"] {
        let _ = result_of(&format!("local t = {{}} for i = 1, 7995 do t[i] = '1' end return {call}(unpack(t))"));
    }
    assert_eq!(result_of("return 'next'"), text("next"));
}
