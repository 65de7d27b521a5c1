//! Transactions beside the judge: two connections each, of which the second one writes to what the first one watches.

use crate::{Ours, seed, server::Server, show, stream::Random, words};
use strata_kv::{
    Protocol,
    connection::session::{Port, Session},
};

/// What may stand in a transaction, and between two of them. `K` is a key; all are of one slot, and each reply has one order.
const LINES: &[&str] = &[
    "SET K 1",
    "SET K text",
    "SET K 5 NX GET",
    "GET K",
    "MGET K K",
    "EVAL redis.call('SET',KEYS[1],5)return{KEYS[1],redis.pcall('INCR',KEYS[1])} 1 K",
    "INCR K",
    "INCRBY K 9223372036854775807",
    "APPEND K x",
    "DEL K K",
    "EXISTS K K",
    "TYPE K",
    "RENAME K K",
    "HSET K f 1 g 2",
    "HINCRBY K f 3",
    "HGET K f",
    "HDEL K f g",
    "RPUSH K a b c",
    "LPOP K 2",
    "LMOVE K K LEFT RIGHT",
    "LRANGE K 0 -1",
    "SADD K one",
    "SMOVE K K one",
    "SCARD K",
    "ZADD K 1 a 2 b",
    "ZADD K CH GT 3 a",
    "ZPOPMIN K",
    "ZRANGE K 0 -1 WITHSCORES",
    "EXPIRE K 100000",
    "PERSIST K",
    "PEXPIRE K -1",
    "DBSIZE",
    "PING",
    "ECHO hello",
    "SELECT 0",
    "SELECT 1",
    "MOVE K 1",
    "COPY K K DB 0",
    "FLUSHDB",
    "UNWATCH",
    "FLUSHALL",
];

/// These are refused when they are sent, so that EXEC does nothing; or are about transactions themselves.
const ODD: &[&str] = &["GET", "NOSUCH x", "SET K", "MULTI", "WATCH K", "WATCH", "DISCARD now"];

fn line(random: &mut Random, lines: &[&str]) -> String {
    let line = lines[random.below(lines.len())];
    line.split(' ').map(|word| if word == "K" { ["a", "b", "{c}"][random.below(3)] } else { word }).collect::<Vec<_>>().join(" ")
}

/// What one connection does before the other one writes, and afterwards.
fn scene(random: &mut Random) -> (Vec<String>, Vec<String>) {
    let mut before: Vec<String> = (0..random.below(3)).map(|_| line(random, LINES)).collect();
    before.extend((0..random.below(3)).map(|_| line(random, &["WATCH K", "WATCH K K"])));
    let is_begun = random.below(3) == 0;
    let mut after = Vec::new();
    (if is_begun { &mut before } else { &mut after }).push("MULTI".to_owned());
    for _ in 0..random.below(6) {
        let lines = if random.below(20) == 0 { ODD } else { LINES };
        after.push(line(random, lines));
    }
    after.push(["EXEC", "EXEC", "EXEC", "DISCARD"][random.below(4)].to_owned());
    after.extend((random.below(10) == 0).then(|| "EXEC".to_owned()));
    (before, after)
}

#[test]
fn transactions_are_those_of_redis() {
    let (server, seed) = (Server::start("transactions"), seed());
    let mut ours = Ours::new(Protocol::Resp2, seed);
    let mut other = Session::new(2, Port::Plain, &ours.node);
    let (mut judge, mut other_judge) = (server.connect(), server.connect());
    let mut random = Random(seed);
    for _ in 0..3_000 {
        let (before, after) = scene(&mut random);
        let writes: Vec<String> = (0..random.below(2)).map(|_| line(&mut random, LINES)).collect();
        let all = before
            .iter()
            .map(|line| (line, false))
            .chain(writes.iter().map(|line| (line, true)))
            .chain(after.iter().map(|line| (line, false)));
        let mut history = String::new();
        for (line, is_other) in all {
            let request = words(line);
            if is_other {
                std::mem::swap(&mut ours.session, &mut other);
            }
            let our_reply = ours.ask(&request);
            if is_other {
                std::mem::swap(&mut ours.session, &mut other);
            }
            let their_reply = if is_other { &mut other_judge } else { &mut judge }.ask(&request);
            history += &format!("{}{} -> {}\n", if is_other { "  other: " } else { "" }, show(&request), their_reply.escape_ascii());
            assert_eq!(
                our_reply.escape_ascii().to_string(),
                their_reply.escape_ascii().to_string(),
                "STRATA_SEED={seed}, the last of\n{history}"
            );
        }
    }
}
