//! Users with random rules beside the judge: what they are, and what they may do.

use crate::{
    Ours, seed,
    server::{Server, Value},
    show,
    stream::Random,
    words,
};
use bytes::Bytes;
use strata_kv::{
    Protocol,
    connection::{acl::Users, session::Node},
};

/// Rules that may follow each other in any order; some are refused.
const RULES: &[&str] = &[
    "on",
    "off",
    "nopass",
    "resetpass",
    "reset",
    ">one",
    ">two",
    "<one",
    "<none",
    "#2bd806c97f0e00af1a1fc3328fa763a9269723c8db8fac4f93af71db186d6e90",
    "!2bd806c97f0e00af1a1fc3328fa763a9269723c8db8fac4f93af71db186d6e90",
    "#short",
    "sanitize-payload",
    "skip-sanitize-payload",
    "allkeys",
    "~*",
    "resetkeys",
    "~a*",
    "~b?",
    "%R~a*",
    "%W~a*",
    "%RW~c",
    "%r~b*",
    "%X~a",
    "%~a",
    "allchannels",
    "resetchannels",
    "&*",
    "&news*",
    "allcommands",
    "nocommands",
    "+@all",
    "-@all",
    "+@read",
    "-@read",
    "+@write",
    "-@write",
    "+@string",
    "-@hash",
    "+@slow",
    "-@fast",
    "-@dangerous",
    "+@connection",
    "+@admin",
    "+@nosuch",
    "+get",
    "-get",
    "+GET",
    "+set",
    "-set",
    "+client",
    "-client",
    "+client|id",
    "-client|id",
    "+client|nosuch",
    "+config|get",
    "-config",
    "+select|0",
    "+select|1",
    "-select",
    "-select|0",
    "+select|",
    "+config|get|x",
    "+debug",
    "-shutdown",
    "+nosuch",
    "(~a* +get)",
    "(%R~b* +@read)",
    "(%W~b* +@write -set)",
    "(+@all)",
    "(~c +nosuch)",
    "()",
    "( ~b* +set )",
    "(on)",
    "clearselectors",
    "",
    "nosuch",
];

const CALLS: &[&str] = &[
    "GET a1",
    "GET b1",
    "GET c",
    "GET d",
    "SET a1 x",
    "SET b1 x",
    "SET c x GET",
    "SET a1 x EX 10 GET",
    "MGET a1 b1",
    "DEL a1 c",
    "EXISTS b1 c",
    "STRLEN a1",
    "TYPE b1",
    "TTL a1",
    "EXPIRE a1 10",
    "APPEND a1 x",
    "INCR a1",
    "GETDEL b1",
    "GETEX a1",
    "COPY a1 b1",
    "RENAME b1 a1",
    "BITOP AND a1 b1 b2",
    "BITFIELD a1 GET u8 0",
    "BITFIELD a1 SET u8 0 1",
    "BITFIELD a1 GET u8 0 INCRBY u8 0 1",
    "LMOVE a1 b1 LEFT LEFT",
    "LPUSH a1 x",
    "LPOP a1",
    "HSET a1 f v",
    "HGETALL a1",
    "HINCRBY a1 f 1",
    "HEXISTS a1 f",
    "SADD a1 x",
    "SMOVE a1 b1 x",
    "SUNIONSTORE a1 b1 b2",
    "ZADD a1 1 x",
    "ZUNIONSTORE a1 2 b1 b2",
    "ZRANGESTORE b1 a1 0 1",
    "SORT a1",
    "SORT a1 STORE b1",
    "GEORADIUS a1 0 0 1 m STORE b1",
    "PFMERGE a1 b1",
    "XADD a1 * f v",
    "XREAD STREAMS a1 0",
    "XREADGROUP GROUP g c STREAMS a1 >",
    "OBJECT ENCODING b1",
    "PING",
    "AUTH x",
    "CLIENT ID",
    "CLIENT LIST",
    "CONFIG GET x",
    "CONFIG SET x y",
    "SELECT 0",
    "SELECT 1",
    "SELECT 2",
    "KEYS *",
    "FLUSHALL",
    "INFO",
    "WATCH a1 d",
    "ACL LIST",
    "NOSUCH x",
    "CLIENT NOSUCH",
    "GET",
];

/// A description without its rules about commands: 7.2 writes them as they were given, the judge as the fewest that say the same.
fn without_commands(text: &[u8]) -> String {
    let text = String::from_utf8_lossy(text).into_owned();
    let is_kept = |word: &&str| !word.trim_start_matches('(').starts_with(['+', '-']);
    text.split(' ').filter(is_kept).collect::<Vec<_>>().join(" ")
}

fn same_but_for_commands(value: Value) -> Value {
    match value {
        Value::Items(mark, items) => Value::Items(mark, items.into_iter().map(same_but_for_commands).collect()),
        Value::Bulk(mark, text) => Value::Bulk(mark, without_commands(&text).into_bytes()),
        line => line,
    }
}

/// 7.2 names the user.
fn without_user(reply: &[u8], user: &str) -> Vec<u8> {
    let reply = Value::of(reply);
    let text = String::from_utf8_lossy(reply.text()).replace(&format!("User {user} has"), "This user has");
    text.into_bytes()
}

#[test]
fn users_are_those_of_redis() {
    let (server, seed) = (Server::start("acl"), seed());
    let (mut judge, mut ours) = (server.connect(), Ours::new(Protocol::Resp3, seed));
    judge.ask(&words("HELLO 3"));
    let mut random = Random(seed);
    let mut history = String::new();
    for _ in 0..1_000 {
        let user = ["ada", "bob", "eve"][random.below(3)];
        let rules = (0..random.below(6)).map(|_| Bytes::from_static(RULES[random.below(RULES.len())].as_bytes()));
        let request: Vec<Bytes> = words(&format!("ACL SETUSER {user}")).into_iter().chain(rules).collect();
        let (our_reply, their_reply) = (ours.ask(&request), judge.ask(&request));
        history += &format!("{} -> {}\n", show(&request), their_reply.escape_ascii());
        let context = || format!("STRATA_SEED={seed}, after\n{}", history.lines().rev().take(12).collect::<Vec<_>>().join("\n"));
        // We do not show what may be a password.
        let their_reply = String::from_utf8_lossy(&their_reply).replace("<one", "<(redacted)").replace("<none", "<(redacted)");
        assert_eq!(String::from_utf8_lossy(&our_reply), their_reply, "{}", context());
        for request in [words(&format!("ACL GETUSER {user}")), words("ACL LIST"), words("ACL USERS")] {
            let (our_reply, their_reply) = (Value::of(&ours.ask(&request)), Value::of(&judge.ask(&request)));
            assert_eq!(same_but_for_commands(our_reply), same_but_for_commands(their_reply), "{} {}", show(&request), context());
        }
        for _ in 0..12 {
            let request = words(&format!("ACL DRYRUN {user} {}", CALLS[random.below(CALLS.len())]));
            let (our_reply, their_reply) = (without_user(&ours.ask(&request), user), without_user(&judge.ask(&request), user));
            assert_eq!(our_reply.escape_ascii().to_string(), their_reply.escape_ascii().to_string(), "{} {}", show(&request), context());
        }
        let users = ours.node.users();
        let text: Vec<Bytes> = users.lines().collect();
        assert_eq!(Users::parse(&text.join(&b'\n')).as_ref(), Ok(&*users), "what is written reads back: {}", context());
    }
}
