//! Scripts beside the judge: a list of them (`scripts.txt`), random ones, and what libraries do with them.

use crate::{
    Ours, seed,
    server::{Connection, Server, Value},
    show,
    stream::Random,
    words,
};
use bytes::Bytes;
use strata_kv::Protocol;

const SCRIPTS: &str = include_str!("scripts.txt");

const HELPERS: &str = "local function hex(s) return (s:gsub('.', function(c) return ('%02x'):format(c:byte()) end)) end \
    local function show(t) if type(t) ~= 'table' then return type(t) .. tostring(t) end local s = {} \
    for k, v in pairs(t) do s[#s + 1] = tostring(k) .. '=' .. (type(v) == 'table' and show(v) or type(v) .. tostring(v)) end \
    table.sort(s) return '{' .. table.concat(s, ' ') .. '}' end ";

/// Where a script may end otherwise, by a part of it.
const DIFFERENCES: &[(&str, &str)] = &[
    ("format='abcd'", "a text has one of the two formats that there are"),
    ("redis.call('blpop',", "from 7.2 on it answers at once"),
    ("redis.call('wait',", "likewise"),
];

/// Calls whose replies are of every kind. `K` is a key.
const CALLS: &[&str] = &[
    "'GET', K",
    "'SET', K, 1",
    "'SET', K, 'x', 'NX'",
    "'INCR', K",
    "'INCRBYFLOAT', K, 0.5",
    "'HSET', K, 'f', 1, 'g', 2",
    "'HGETALL', K",
    "'HGET', K, 'none'",
    "'HMGET', K, 'f', 'none'",
    "'SADD', K, 'a'",
    "'SMEMBERS', K",
    "'SISMEMBER', K, 'a'",
    "'ZADD', K, 1.5, 'a', 2, 'b'",
    "'ZADD', K, 'INCR', 1, 'a'",
    "'ZSCORE', K, 'a'",
    "'ZRANGE', K, 0, -1, 'WITHSCORES'",
    "'ZPOPMIN', K",
    "'ZMSCORE', K, 'a', 'none'",
    "'RPUSH', K, 1, 'two', 3.5",
    "'LPOP', K",
    "'LPOP', K, 2",
    "'LRANGE', K, 0, -1",
    "'LPOS', K, 'two'",
    "'MGET', K, K",
    "'TYPE', K",
    "'EXISTS', K, K",
    "'DEL', K",
    "'PING'",
    "'ECHO', K",
    "'EXPIRE', K, 0.5",
    "'TTL', K",
    "'XADD', K, '5-1', 'f', 'v'",
    "'XRANGE', K, '-', '+'",
    "'GEOPOS', K, 'a'",
    "'SELECT', 1",
    "'SELECT', 0",
    "'DBSIZE'",
    "'NOSUCH', K",
    "'GET'",
    "'GET', {}",
    "'MULTI'",
];

/// What is made of the reply `r`.
const RESULTS: &[&str] = &[
    "return r",
    "return r",
    "return { r, { r, 1.9 }, 'x' }",
    "return show(r)",
    "return type(r) == 'table' and (r.err or r.ok or #r) or r",
    "return { map = { key = r } }",
    "return { set = { 'x' }, other = r }",
    "return { double = 0.5 }",
    "return cjson.encode({ r })",
    "return cjson.decode(cjson.encode({ r }))",
    "return hex(cmsgpack.pack(r))",
    "return show(cmsgpack.unpack(cmsgpack.pack({ r })))",
    "return { ok = type(r) }",
    "return { err = 'MY ' .. type(r) }",
    "return r == false or r == nil",
    "return not r",
    "return tostring(r == redis.call('GET', KEYS[1]))",
    "if type(r) == 'table' and r.err then return redis.error_reply(r.err) end return #KEYS",
    "return { pcall(redis.call, 'INCR', KEYS[1]) }",
    "local ok, problem = pcall(function() error({ err = 'MY problem' }) end) return problem",
    "error(type(r))",
];

/// Asks both sides, and says what differs. After an error both begin anew: Redis keeps what a script wrote before it.
fn compare(request: &[Bytes], ours: &mut Ours, judge: &mut Connection) -> Option<String> {
    let (our_reply, their_reply) = (ours.ask(request), judge.ask(request));
    if their_reply.starts_with(b"-") {
        let flush = words("FLUSHALL");
        assert_eq!(ours.ask(&flush), judge.ask(&flush));
    }
    let is_same = our_reply == their_reply || Value::of(&our_reply).with_plain_numbers() == Value::of(&their_reply).with_plain_numbers();
    let line = String::from_utf8_lossy(&request.concat()).into_owned();
    let is_allowed = DIFFERENCES.iter().any(|(part, _)| line.contains(part));
    let differs = format!("{}\n  ours:   {}\n  theirs: {}\n", show(request), our_reply.escape_ascii(), their_reply.escape_ascii());
    (!is_same && !is_allowed).then_some(differs)
}

fn both(protocol: Protocol, name: &str) -> (Server, Connection, Ours) {
    let server = Server::start(name);
    let mut judge = server.connect();
    if protocol == Protocol::Resp3 {
        judge.ask(&words("HELLO 3"));
    }
    (server, judge, Ours::new(protocol, seed()))
}

fn eval(script: String, keys: &[&str], arguments: &[String]) -> Vec<Bytes> {
    let helpers = if script.contains("hex(") || script.contains("show(") { HELPERS } else { "" };
    let head = [Bytes::from_static(b"EVAL"), Bytes::from(format!("{helpers}{script}")), Bytes::from(keys.len().to_string())];
    let keys = keys.iter().map(|key| Bytes::copy_from_slice(key.as_bytes()));
    head.into_iter().chain(keys).chain(arguments.iter().cloned().map(Bytes::from)).collect()
}

fn check(differences: &[String]) {
    assert!(
        differences.is_empty(),
        "STRATA_SEED={}, {} differences:\n{}",
        seed(),
        differences.len(),
        differences[..differences.len().min(40)].concat()
    );
}

#[test]
fn listed_scripts_do_what_they_do_in_redis() {
    for (protocol, name) in [(Protocol::Resp2, "scripts2"), (Protocol::Resp3, "scripts3")] {
        let (_server, mut judge, mut ours) = both(protocol, name);
        let mut differences = Vec::new();
        for line in SCRIPTS.lines().filter(|line| !line.is_empty() && !line.starts_with("# ")) {
            for before in ["FLUSHALL", "SET a x", "HSET h f 1", "SADD s m", "ZADD z 1.5 a"] {
                assert_eq!(ours.ask(&words(before)), judge.ask(&words(before)));
            }
            differences.extend(compare(&eval(line.replace('␤', "\n"), &[], &[]), &mut ours, &mut judge));
        }
        check(&differences);
    }
}

#[test]
fn random_scripts_do_what_they_do_in_redis() {
    let mut random = Random(seed());
    for (protocol, name) in [(Protocol::Resp2, "random2"), (Protocol::Resp3, "random3")] {
        let (_server, mut judge, mut ours) = both(protocol, name);
        let mut differences = Vec::new();
        for _ in 0..3_000 {
            let mut line = String::from(["", "", "redis.setresp(3) "][random.below(3)]);
            for turn in 0..1 + random.below(3) {
                let call = CALLS[random.below(CALLS.len())].replace('K', ["KEYS[1]", "KEYS[2]"][random.below(2)]);
                let call = call.replace("'NOSUCH'", "'nosuch'").replace("KEYS[1]EYS", "KEYS");
                let function = ["call", "call", "pcall"][random.below(3)];
                line += &format!("{} r = redis.{function}({call}) ", if turn == 0 { "local" } else { "" });
            }
            line += RESULTS[random.below(RESULTS.len())];
            let key = ["a", "b", "c"][random.below(3)];
            differences.extend(compare(&eval(line, &[key, "d"], &["1".to_owned()]), &mut ours, &mut judge));
        }
        check(&differences);
    }
}

/// What a script is for, the script, its keys, and what may stand for each of its arguments.
type Use = (&'static str, &'static str, &'static [&'static str], &'static [&'static [&'static str]]);

/// What libraries and applications do with scripts.
const USES: &[Use] = &[
    (
        "release a lock",
        "if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end redis.call('DEL', KEYS[1]) return 1",
        &["lock"],
        &[&["me", "you"]],
    ),
    (
        "extend a lock",
        "local owner = redis.call('GET', KEYS[1])
        if not owner or owner ~= ARGV[1] then return 0 end
        local left = redis.call('PTTL', KEYS[1])
        if left < 0 then left = 0 end
        if ARGV[3] == '0' then left = 0 end
        redis.call('PEXPIRE', KEYS[1], math.floor((left + ARGV[2]) / 1e9) + 500000)
        return 1",
        &["lock"],
        &[&["me", "you"], &["100000", "200000"], &["0", "1"]],
    ),
    ("take a lock", "return redis.call('SET', KEYS[1], ARGV[1], 'NX', 'PX', 600000)", &["lock"], &[&["me", "you"]]),
    (
        "count within a window",
        "local count = redis.call('INCR', KEYS[1])
        if count == 1 then redis.call('EXPIRE', KEYS[1], ARGV[2]) end
        if count > tonumber(ARGV[1]) then return { 0, redis.call('TTL', KEYS[1]) > 0 and 1 or 0 } end
        return { 1, ARGV[1] - count }",
        &["window"],
        &[&["2", "5"], &["6000"]],
    ),
    (
        "count within a window that slides",
        "local now, window, limit = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3])
        redis.call('ZREMRANGEBYSCORE', KEYS[1], '-inf', now - window)
        local count = redis.call('ZCARD', KEYS[1])
        if count >= limit then
            local oldest = redis.call('ZRANGE', KEYS[1], 0, 0, 'WITHSCORES')
            return { false, tostring(oldest[2] + window - now) }
        end
        redis.call('ZADD', KEYS[1], now, now .. ':' .. count)
        return { true, limit - count - 1 }",
        &["slides"],
        &[&["100", "105", "110.5", "120"], &["10", "15"], &["1", "3"]],
    ),
    (
        "take tokens from a bucket",
        "local state = redis.call('HMGET', KEYS[1], 'tokens', 'at')
        local now, rate, size = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3])
        local tokens = math.min(size, (tonumber(state[1]) or size) + math.max(0, now - (tonumber(state[2]) or now)) * rate)
        local allowed = tokens >= 1
        if allowed then tokens = tokens - 1 end
        redis.call('HSET', KEYS[1], 'tokens', tokens, 'at', now)
        redis.call('EXPIRE', KEYS[1], math.ceil(size / rate) + 100000)
        return { allowed and 1 or 0, tostring(tokens) }",
        &["bucket"],
        &[&["100", "100.25", "101", "103"], &["0.5", "2"], &["2", "4"]],
    ),
    (
        "move jobs that are due to a queue",
        "local jobs = redis.call('ZRANGEBYSCORE', KEYS[1], '-inf', ARGV[1], 'LIMIT', 0, 2)
        for _, job in ipairs(jobs) do
            if redis.call('ZREM', KEYS[1], job) == 1 then redis.call('LPUSH', KEYS[2], job) end
        end
        return #jobs",
        &["due", "queue"],
        &[&["1", "3", "9"]],
    ),
    (
        "schedule a job once",
        "local id = redis.sha1hex(ARGV[1])
        if redis.call('HSETNX', KEYS[2], id, 1) == 0 then return redis.status_reply('DUPLICATE') end
        local job = cjson.encode({ class = ARGV[1], args = { 1, 'two', false } })
        redis.call('ZADD', KEYS[1], ARGV[2], job)
        return { id, cjson.decode(job).args }",
        &["due", "ids"],
        &[&["Mail", "Report"], &["1", "2", "5"]],
    ),
    (
        "finish a job",
        "local job = redis.call('RPOP', KEYS[2])
        if not job then return nil end
        local class = cjson.decode(job)['class']
        redis.call('HINCRBY', KEYS[1], class, 1)
        return redis.call('HGET', KEYS[1], class)",
        &["counts", "queue"],
        &[&["-"]],
    ),
];

#[test]
fn scripts_of_libraries_do_what_they_do_in_redis() {
    let mut random = Random(seed());
    let (_server, mut judge, mut ours) = both(Protocol::Resp2, "libraries");
    let mut differences = Vec::new();
    for turn in 0..3_000 {
        if turn % 300 == 0 {
            for line in ["SCRIPT FLUSH", "FLUSHALL"] {
                assert_eq!(ours.ask(&words(line)), judge.ask(&words(line)));
            }
        }
        let (_, script, keys, arguments) = USES[random.below(USES.len())];
        let arguments: Vec<String> = arguments.iter().map(|values| values[random.below(values.len())].to_owned()).collect();
        let of = ["mail", "{mail}", "report"][random.below(3)];
        let keys: Vec<String> = keys.iter().map(|key| format!("{of}:{key}")).collect();
        let mut request = eval(script.to_owned(), &keys.iter().map(String::as_str).collect::<Vec<_>>(), &arguments);
        match random.below(4) {
            0 => {
                let load = [words("SCRIPT LOAD"), vec![request[1].clone()]].concat();
                differences.extend(compare(&load, &mut ours, &mut judge));
            }
            1 => {}
            // A client tries the hash first.
            _ => {
                request[0] = Bytes::from_static(b"EVALSHA");
                request[1] = Bytes::from(strata_lua::sha1_hex(&request[1]));
            }
        }
        let requests = if random.below(5) == 0 { vec![words("MULTI"), request.clone(), request, words("EXEC")] } else { vec![request] };
        for request in requests {
            differences.extend(compare(&request, &mut ours, &mut judge));
        }
    }
    check(&differences);
}
