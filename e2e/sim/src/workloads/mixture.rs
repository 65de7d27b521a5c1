//! Commands on collections of all kinds, transactions and scripts. Most replies are not judged one by one: all replicas must hold the same, pass the structure check, and
//! pass the audits, which are scripts that return 0 as long as no money and no job was lost or made.

use bytes::Bytes;
use strata_e2e::history::{Call, Fate};
use strata_kv::{
    Reply, command,
    connection::session::{Port, Session},
    testing::{FixedNode, answer},
};

/// What the keys of these commands begin with.
const PREFIX: &str = "{mixed:";

/// Whether a key is one of these.
pub(crate) fn has(key: &str) -> bool {
    key.starts_with(PREFIX)
}

/// What is done to a key, by its kind. The key follows the name, unless `@` or a numbered key says where keys are. `K` is another key of the kind, `K0` to `K2` are
/// these by number, `E` is an element, `N` a small number, and `;` begins a call of a transaction.
const COMMANDS: &[(&str, &[&str])] = &[
    (
        "list",
        &[
            "rpush E E E",
            "rpush E",
            "lpush E E",
            "lpop",
            "rpop N",
            "lmove K left right",
            "lmove K right left",
            "linsert before E E",
            "lrem 0 E",
            "ltrim N -2",
            "lset 0 E",
            "lrange 0 -1",
            "llen",
            "del",
            "rename K",
            "pexpire 700",
        ],
    ),
    (
        "set",
        &[
            "sadd E E E",
            "sadd E",
            "srem E",
            "spop",
            "spop N",
            "smove K E",
            "sunionstore K K",
            "sdiffstore K K",
            "smembers",
            "scard",
            "copy K replace",
        ],
    ),
    (
        "sorted",
        &[
            "zadd N E N E",
            "zadd N E",
            "zincrby N E",
            "zrem E",
            "zpopmin N",
            "zpopmax",
            "zrangestore K 0 -1",
            "zremrangebyrank 0 N",
            "zadd N a N b N c N d N e N f N g N h N i N j N k N l",
            "zremrangebyrank 2 7",
            "zunionstore 2 K K",
            "zrange 0 -1 withscores",
            "zrank E",
            // A run has too few of these commands for a set to gain its parents and then lose every member by chance.
            "multi ; del @ ; zadd @ 1 a 2 b 3 c 4 d 5 e 6 f 7 g 8 h 9 i 10 j ; zrem @ a b c d e f g h i j",
        ],
    ),
    (
        "stream",
        &[
            "xadd * E E",
            "xadd * E E E E",
            "xtrim maxlen N",
            "xlen",
            "xrange - +",
            "del",
            "xgroup create @ group 0 mkstream",
            "xreadgroup group group E count N streams @ >",
            "xautoclaim group E 0 0 count N",
            "xgroup delconsumer @ group E",
        ],
    ),
    (
        "fields",
        &["hset E E E E", "hset E E", "hpexpire 300 fields 1 E", "hpersist fields 1 E", "hdel E", "hgetall", "hincrby count N", "del"],
    ),
    (
        "bits",
        &["setbit 9000 1", "setbit 3 0", "bitfield set u8 #4000 N", "pfadd E E", "append E", "setrange 5000 E", "getrange 0 -1", "del"],
    ),
    ("bank", &["multi ; decr K0 ; decr K1 ; incrby K2 2", "eval TRANSFER 2 @ K N", "eval_ro SUM 3 K0 K1 K2"]),
    ("jobs", &["multi ; incr K2 ; rpush K0 E", "blmove K0 K1 left right 0.05", "eval FINISH 2 K1 K2", "eval_ro MISSING 3 K0 K1 K2"]),
];

/// Range deletes over keys that were just read. A record cache that misses one miscounts the keys, which the structure check finds.
const FLUSHED: (&str, &[&str]) =
    ("flushed", &["multi ; select 1 ; incr @", "multi ; select 1 ; hset @ E E", "multi ; select 1 ; exists @ ; flushdb"]);

/// Scripts by the word that stands for them. A transfer of 3 is too long for the event loop, and is evaluated aside.
const SCRIPTS: [(&str, &str); 4] = [
    (
        "TRANSFER",
        "redis.call('decrby', KEYS[1], ARGV[1]) if ARGV[1] == '3' then for i = 1, 110000 do end end redis.call('incrby', KEYS[2], ARGV[1])",
    ),
    ("SUM", "local sum = 0 for _, key in ipairs(KEYS) do sum = sum + (redis.call('get', key) or 0) end return sum"),
    ("FINISH", "if redis.call('lpop', KEYS[1]) then redis.call('decr', KEYS[2]) end"),
    ("MISSING", "return (redis.call('get', KEYS[3]) or 0) - redis.call('llen', KEYS[1]) - redis.call('llen', KEYS[2])"),
];

/// The next of them, with all of its arguments, and a key of its slot.
pub(crate) fn choose(rng: &mut fastrand::Rng, may_flush: bool) -> (String, Call) {
    let (kind, commands) = *COMMANDS.get(rng.usize(..COMMANDS.len() + usize::from(may_flush))).unwrap_or(&FLUSHED);
    let key = |rng: &mut fastrand::Rng| format!("{PREFIX}{kind}}}:{}", rng.u8(..3));
    let mut words = commands[rng.usize(..commands.len())].split(' ');
    let name = words.next().unwrap_or_default();
    let first = key(rng);
    let draw = |word: &str, rng: &mut fastrand::Rng| match word {
        "@" => first.clone(),
        "K" => key(rng),
        "K0" | "K1" | "K2" => format!("{PREFIX}{kind}}}:{}", &word[1..]),
        "E" => format!("e{}", rng.u8(..20)),
        "N" => rng.u8(1..4).to_string(),
        word => SCRIPTS.iter().find(|(name, _)| *name == word).map_or(word, |(_, script)| script).to_owned(),
    };
    let implied_key = (!words.clone().any(|word| matches!(word, "@" | "K0" | "K1"))).then_some("@");
    let arguments = implied_key.into_iter().chain(words).map(|word| draw(word, rng)).collect();
    (first, Call { name, arguments })
}

/// What a connection gives the shard for one of them.
pub(crate) fn for_shard(call: &Call) -> command::Call {
    let words = [call.name].into_iter().chain(call.arguments.iter().map(String::as_str));
    let mut words: Vec<Bytes> = words.map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
    if call.name != "multi" {
        return command::parse(words).expect("the commands above are well formed");
    }
    words.extend([";", "exec"].map(Bytes::from));
    let node = FixedNode::default();
    let (mut session, mut sent) = (Session::new(0, Port::Plain, &node), None);
    for request in words.split(|word| word == ";") {
        let send = |call: &command::Call| {
            sent = Some(call.clone());
            Ok(Reply::NullArray)
        };
        answer(request.to_vec(), (&mut session, &node), send).expect("the transactions above are well formed");
    }
    sent.expect("EXEC sends the transaction")
}

/// Whether an audit found everything in its place.
pub(crate) fn judge(key: &str, call: &Call, fate: &Fate) -> Result<(), String> {
    match fate {
        Fate::Ok(difference) if call.name == "eval_ro" && *difference != 0 => Err(format!("the audit of {key} is off by {difference}")),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_of_them_is_a_command() {
        let mut rng = fastrand::Rng::with_seed(1);
        for _ in 0..5_000 {
            let (key, call) = choose(&mut rng, true);
            assert_eq!(for_shard(&call).slot(), Ok(Some(strata_kv::protocol::slot::slot_of(key.as_bytes()))), "{call:?}");
        }
    }
}
