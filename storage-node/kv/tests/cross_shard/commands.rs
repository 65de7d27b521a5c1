//! What clients get from a table of three shards, beside a shard with one slot that is asked the same. Steps travel as calls and replies.

use crate::{
    features::Leader,
    transaction,
    world::{key, shard_of},
};
use std::collections::BTreeMap;
use strata_base::{FeatureLevel, Hlc, SlotRange};
use strata_kv::{
    Facts, Failure, ReadError, Reply,
    command::{self, Call},
    connection::{
        cross_shard::{self, Coordinator, Ended, Next, Outcome, Plan, Request, Step, Transaction, Verdict, pops::BlockingPop},
        transaction::parse_part,
    },
    format::{intent::TransactionId, record::Keyspace},
    protocol::resp::RequestReader,
    view::notifications::Notifications,
};

/// `$0`, `$1` and `$2` are keys of the three shards, and `$3` to `$5` others of them.
fn filled(line: &str) -> String {
    (0..6).fold(line.to_owned(), |line, number| line.replace(&format!("${number}"), &key(number)))
}

fn call_of(line: &str) -> Call {
    let words = |line: &str| {
        RequestReader::default().next(&mut format!("{line}\r\n").as_str().into()).expect("its quotes are closed").expect("it is whole")
    };
    let line = filled(line);
    match line.strip_prefix("MULTI ") {
        Some(lines) => transaction(None, &lines.split(" ; ").collect::<Vec<_>>()),
        None => command::parse(words(&line)).expect("a well-formed call"),
    }
}

/// Answers calls, and remembers what subscribers would hear.
#[derive(Default)]
struct Table {
    leaders: BTreeMap<SlotRange, Leader>,
    heard: Vec<String>,
    attempts: u128,
    /// So many milliseconds pass before each request.
    latency_ms: u64,
    /// What its coordinators may have.
    memory_bytes: Option<usize>,
    /// The size of the largest request so far.
    request_bytes_max: usize,
}

impl Table {
    fn of(shards: &[SlotRange]) -> Table {
        let leader = |slots: &SlotRange| {
            let mut leader = Leader::with(&[]);
            leader.shard.facts.slots = *slots;
            leader.shard.facts.notifications = Notifications::parse(b"EA").expect("they are letters of the setting");
            (*slots, leader)
        };
        Table { leaders: shards.iter().map(leader).collect(), ..Table::default() }
    }

    fn sharded() -> Table {
        Table::of(&SlotRange::split_evenly(3))
    }

    fn evaluate(&mut self, slot: u16, call: &Call) -> Result<Reply, Failure> {
        let leader = self.leaders.iter_mut().find(|(slots, _)| slots.contains(slot) || **slots == SlotRange::ONE).expect("one has it").1;
        let keyspace = Keyspace { database: call.keyspace.database, ..Keyspace::of(leader.shard.facts.slots) };
        match leader.run(|view| Call { keyspace, ..call.clone() }.try_evaluate(view)) {
            Err(Failure::Reply(error)) => Ok(Reply::Error(error)),
            result => result.inspect(|_| self.heard.extend(leader.last.told.drain(..).map(|told| format!("{told:?}")))),
        }
    }

    fn send(&mut self, request: &Request) -> Outcome {
        for leader in self.leaders.values_mut() {
            leader.pass(self.latency_ms);
            leader.shard.hlc = leader.shard.hlc.max(request.after);
        }
        let call = parse_part(request.to_call().arguments).expect("a node knows every step");
        self.request_bytes_max = self.request_bytes_max.max(call.arguments.iter().map(|word| word.len()).sum());
        Outcome::of(self.evaluate(call.slot().expect("it names one").expect("it names one"), &call).expect("nothing waits"))
    }

    fn follow(&mut self, mut next: Next) -> Result<(Box<Coordinator>, Vec<Reply>), Verdict> {
        loop {
            next = match next {
                Next::Ask(coordinator, requests) => coordinator.hear(requests.iter().map(|request| self.send(request)).collect()),
                Next::Held(coordinator, replies) => return Ok((coordinator, replies)),
                Next::End(verdict, requests) => {
                    requests.iter().for_each(|request| drop(self.send(request)));
                    return Err(verdict);
                }
            };
        }
    }

    fn attempt(&mut self, whole: &mut Transaction) -> Result<Next, Verdict> {
        let plan = |part: &Call| Plan::of(part, |slot| shard_of(slot).1).expect("it was checked");
        self.attempts += 1;
        let (coordinator, replies) =
            self.follow(Coordinator::begin(TransactionId(self.attempts), plan(&whole.first_part()), whole.manner))?;
        if !whole.is_call_by_call() {
            return Ok(coordinator.commit(whole.reply_of(replies)));
        }
        let (mut open, facts, before) = (Ok(coordinator), Facts { level: FeatureLevel::NEWEST, ..Facts::default() }, whole.clone());
        let memory_bytes = self.memory_bytes.unwrap_or(usize::MAX);
        let reserve = |bytes: usize| if bytes <= memory_bytes { Ok(()) } else { Err(strata_kv::ErrorReply::fixed("OOM short")) };
        let ended = cross_shard::run(&before, Hlc::from_millis(1_000_000), facts, &reserve, &mut |part| {
            let coordinator = std::mem::replace(&mut open, Err(Verdict::Unknown)).expect("nothing is asked after the end");
            let followed = self.follow(coordinator.go_on(plan(&part))).inspect_err(|_| _ = whole.declare(&part));
            let replies = followed.as_ref().ok().map(|(_, replies)| replies.clone());
            open = followed.map(|(coordinator, _)| coordinator);
            replies
        });
        Ok(match (open?, ended) {
            (coordinator, Ended::Ready(reply, told)) => {
                self.heard.extend(told.iter().map(|told| format!("{told:?}")));
                coordinator.commit(reply)
            }
            (coordinator, Ended::Failed(error)) => coordinator.fail(error),
            (_, ended) => panic!("{ended:?}"),
        })
    }

    fn across(&mut self, call: Call) -> Verdict {
        match Transaction::new(call, 0) {
            Ok(mut whole) => self.attempt(&mut whole).and_then(|next| self.follow(next)).expect_err("it ends"),
            Err(error) => Verdict::Aborted(Reply::Error(error)),
        }
    }

    fn answer(&mut self, call: Call) -> Reply {
        let (call, is_one_slot) = (Call { spans_shards: true, ..call }, self.leaders.len() == 1);
        let at_home = if is_one_slot { Some(0) } else { call.slot().ok().map(Option::unwrap_or_default) };
        match at_home.map(|slot| self.evaluate(slot, &call)) {
            Some(Ok(reply)) => reply,
            None | Some(Err(Failure::Read(ReadError::OtherSlots))) => match self.across(call) {
                Verdict::Committed(reply) | Verdict::Aborted(reply) => reply,
                verdict => panic!("{verdict:?}"),
            },
            Some(Err(failure)) => panic!("{failure}"),
        }
    }

    fn ask(&mut self, line: &str) -> String {
        format!("{:?}", self.answer(call_of(line)))
    }

    /// The values of all keys with their expire times in seconds, in two databases.
    fn contents(&mut self) -> Vec<Reply> {
        for leader in self.leaders.values() {
            assert!(leader.holds.is_empty() && !leader.holds.has_rows() && leader.shard.check().is_ok(), "{:?}", leader.shard.check());
        }
        let lines = (0..6).flat_map(|number| [format!("DUMP ${number}"), format!("EXPIRETIME ${number}")]);
        let in_both =
            |line: String| [0, 1].map(|database| Call { keyspace: Keyspace { database, ..Keyspace::default() }, ..call_of(&line) });
        lines.flat_map(in_both).map(|call| self.answer(call)).collect()
    }
}

/// Each command runs by itself, between MULTI and EXEC, and from a script, on the data that these lines make.
fn check_as_in_one_slot(data: &[&str], lines: &[&str]) {
    for line in lines {
        let by_script = format!("EVAL \"return redis.pcall(unpack(ARGV))\" 0 {line}");
        for line in [(*line).to_owned(), format!("MULTI SET $5 before ; {line} ; GET $5"), by_script] {
            let [expected, found] = [Table::of(&[SlotRange::ONE]), Table::sharded()].map(|mut table| {
                data.iter().for_each(|line| assert!(!table.ask(line).starts_with("Error"), "{line}"));
                table.heard.clear();
                let reply = table.ask(&line);
                table.heard.sort();
                (reply, std::mem::take(&mut table.heard), table.contents())
            });
            assert_eq!(found, expected, "{line}");
        }
    }
}

#[test]
fn strings_combine_as_in_one_slot() {
    let data = ["SET $0 ohmytext PXAT 5000000", "SET $1 mynewtext", "RPUSH $3 x"];
    let renames = ["RENAME $0 $1", "RENAME $2 $1", "RENAME $0 $3", "RENAMENX $0 $1", "RENAMENX $0 $2", "RENAME $3 $1"];
    let copies = ["COPY $0 $1", "COPY $0 $1 REPLACE", "COPY $0 $1 DB 1", "COPY $0 $2 DB 99", "COPY $3 $2", "COPY $2 $0 REPLACE"];
    let sets =
        ["MSETNX $2 a $4 b", "MSETNX $2 a $1 b", "MSETNX $2 a $1", "MSETEX 2 $0 a $2 b KEEPTTL", "MSETEX 2 $0 a $1 b XX PXAT 7000000"];
    let bits =
        ["BITOP AND $2 $0 $1", "BITOP XOR $0 $0 $1", "BITOP NOT $1 $2", "BITOP OR $3 $0 $1", "BITOP OR $1 $0 $3", "BITOP WHAT $1 $0"];
    check_as_in_one_slot(&data, &[&renames[..], &copies, &sets, &bits, &["LCS $0 $1", "LCS $0 $1 IDX"]].concat());
    let sketches = ["PFCOUNT $0 $1 $2", "PFMERGE $2 $0 $1", "PFMERGE $0 $1", "PFCOUNT $0 $4"];
    check_as_in_one_slot(&["PFADD $0 a b c", "PFADD $1 c d", "SET $4 text"], &sketches);
}

#[test]
fn a_coordinator_that_lacks_memory_for_its_copies_changes_nothing() {
    let mut table = Table { memory_bytes: Some(200_000), ..Table::sharded() };
    let members = |count: usize| (0..count).map(|number| format!(" m{number}")).collect::<String>();
    table.ask(&format!("SADD $0{}", members(2_000)));
    table.ask(&format!("SADD $1{}", members(10)));
    assert_eq!(table.ask("SUNIONSTORE $2 $1 $3"), "Integer(10)");
    for line in ["SUNIONSTORE $2 $0 $1", "EVAL \"redis.pcall('sunionstore', unpack(KEYS)) return 1\" 3 $2 $0 $1"] {
        assert!(table.ask(line).contains("OOM short"), "{line}");
        assert_eq!(table.ask("SCARD $2"), "Integer(10)");
    }
}

#[test]
fn amid_a_switchover_no_transaction_writes_beside_a_shard_that_is_a_standby() {
    let mut table = Table::sharded();
    let first = table.leaders.values_mut().next().expect("there are three");
    assert_eq!(crate::features::take_role(first, 1, strata_base::StreamRole::Standby), Ok(()));
    for line in ["MULTI SET $0 a ; SET $1 b", "MULTI GET $0 ; SET $1 b"] {
        assert!(table.ask(line).starts_with("Error(ErrorReply(\"READONLY"), "{line}");
    }
    assert_eq!(table.ask("MULTI GET $0 ; GET $1"), "Array([Null, Null])");
}

#[test]
fn a_script_sorts_a_set_as_in_one_slot() {
    let script = "EVAL \"redis.call('get', KEYS[2]) return redis.call('sort', KEYS[1], 'by', 'nosort')\" 2 $0 $1";
    let [expected, found] = [Table::of(&[SlotRange::ONE]), Table::sharded()].map(|mut table| {
        table.ask("SADD $0 e b d a c f h g");
        table.ask(script)
    });
    assert_eq!(found, expected);
}

#[test]
fn patterns_of_sort_reach_all_shards_as_in_one_slot() {
    let (long, many) = ("x".repeat(40_000), (0..1_500).map(|number| format!(" {number}")).collect::<String>());
    let lists = [format!("RPUSH $0 a b c d {long} a"), format!("SADD $2{many}")];
    let weights = ["MSET w-a 3 w-b 1 w-c 2 w-1400 -1 w-9 5", "RPUSH w-d other", "HSET h-a f 9", "HSET h-c f 8 g x", "SET h-b text"];
    let lines = [
        "SORT $0 BY w-*",
        "SORT $0 BY h-*->f DESC GET w-* GET h-*->g GET # GET nothing",
        "SORT $0 BY w-* LIMIT 1 3 GET h-*->f STORE $1",
        "SORT $0 BY w-* STORE w-a",
        "SORT $0 BY h-*->g",
        "SORT $0 BY w-* LIMIT 9 1",
        "SORT $0 BY w-* WHAT",
        &format!("SORT $0 BY {long}*"),
        "SORT $3 BY w-* STORE $0",
        "SORT_RO $0 BY nosort GET w-*",
        "SORT_RO $2 BY w-* GET w-*",
    ];
    check_as_in_one_slot(&[&lists.each_ref().map(String::as_str)[..], &weights].concat(), &lines);
    let mut table = Table::sharded();
    table.ask(&lists[1]);
    table.ask(&format!("SORT_RO $2 BY h-*->{long}"));
    assert!(table.request_bytes_max < 2 << 20, "one request has {} bytes", table.request_bytes_max);
    let script = "redis.call('rpush', 'l', 'a', 'b') redis.call('mset', 'w-a', 2, 'w-b', 1) return redis.call('sort', 'l', 'by', 'w-*')";
    assert_eq!(table.ask(&format!("EVAL \"{script}\" 0")), r#"Array([Bulk(b"b"), Bulk(b"a")])"#);
}

#[test]
fn lists_move_and_pop_as_in_one_slot() {
    let data = ["RPUSH $0 3 1 2", "RPUSH $1 last", "SET $4 text"];
    let moves =
        ["LMOVE $0 $1 LEFT RIGHT", "LMOVE $1 $2 right left", "LMOVE $2 $4 LEFT LEFT", "LMOVE $0 $4 LEFT LEFT", "LMOVE $4 $0 LEFT LEFT"];
    let others = ["LMOVE $0 $1 UP DOWN", "RPOPLPUSH $0 $2", "BRPOPLPUSH $0 $1 0", "BLMOVE $2 $1 LEFT LEFT 1", "BLMOVE $0 $1 LEFT LEFT x"];
    let pops =
        ["BRPOP $2 $1 $0 0", "BLPOP $2 $3 0", "BLPOP $2 $4 $0 0", "BLPOP $0 $4 0", "LMPOP 2 $2 $0 RIGHT COUNT 2", "LMPOP 2 $2 $0 UP"];
    check_as_in_one_slot(&data, &[&moves[..], &others, &pops, &["BLMPOP 0 2 $2 $1 LEFT", "SORT $0 STORE $1", "SORT $2 STORE $1"]].concat());
}

#[test]
fn sets_and_sorted_sets_combine_as_in_one_slot() {
    let data = ["SADD $0 1 2 3", "SADD $1 3 4", "ZADD $2 1 1 2 3", "ZADD $3 5 3 6 9", "SET $4 text PXAT 5000000"];
    let moves = ["SMOVE $0 $1 1", "SMOVE $0 $1 3", "SMOVE $0 $1 9", "SMOVE $0 $4 9", "SMOVE $4 $0 1"];
    let algebra = ["SINTER $0 $1", "SUNION $0 $1", "SDIFF $0 $1", "SINTERCARD 2 $0 $1 LIMIT 1", "SINTER $0 $4"];
    let stores = ["SINTERSTORE $4 $0 $1", "SUNIONSTORE $0 $0 $1", "SDIFFSTORE $4 $1 $1", "ZRANGESTORE $4 $2 0 0", "ZDIFFSTORE $1 2 $2 $3"];
    let scored = ["ZUNIONSTORE $2 3 $0 $2 $3 WEIGHTS 1 2 3", "ZINTERSTORE $4 2 $2 $3", "ZINTER 2 $2 $3 WITHSCORES", "ZUNION 2 $2 $3"];
    let pops = ["ZDIFF 2 $2 $3", "ZINTERCARD 2 $2 $3", "BZPOPMAX $3 $2 0", "ZMPOP 2 $3 $2 MIN COUNT 5", "BZMPOP 0 2 $2 $3 MAX"];
    check_as_in_one_slot(&data, &[&moves[..], &algebra, &stores, &scored, &pops].concat());
    let places = ["GEOSEARCHSTORE $1 $0 FROMLONLAT 15 37 BYRADIUS 200 km", "GEORADIUS $0 15 37 100 km STOREDIST $2"];
    check_as_in_one_slot(&["GEOADD $0 13.36 38.11 palermo 15.08 37.50 catania"], &places);
}

#[test]
fn hashes_and_streams_keep_all_they_have_under_a_new_name() {
    let stream = ["XADD $1 1-1 f v", "XADD $1 2-1 f w", "XGROUP CREATE $1 readers 0", "XDEL $1 1-1"];
    let data = [&["HSET $0 z 1 a 2", "HPEXPIREAT $0 5000000 FIELDS 1 a"][..], &stream].concat();
    check_as_in_one_slot(&data, &["RENAME $0 $2", "COPY $1 $2", "RENAME $1 $0", "MSET $0 a $1 b", "DEL $0 $1 $2"]);
}

#[test]
fn a_script_sees_its_own_writes_in_every_shard_and_publishes_only_if_it_commits() {
    let mut table = Table::sharded();
    let body = "redis.call('incr', KEYS[1]) for i = 1, 20 do redis.call('rpush', ARGV[1], i) end redis.call('publish', 'news', 'x')";
    assert!(table.ask(&format!("EVAL \"{body} error('no')\" 1 $0 $1")).starts_with("Error"));
    assert_eq!((table.contents(), table.heard.len()), (Table::sharded().contents(), 0));
    assert_eq!(table.ask(&format!("EVAL \"{body} return redis.call('llen', ARGV[1])\" 1 $0 $1")), "Integer(20)");
    assert_eq!((table.ask("INCR $0"), table.heard.iter().filter(|told| told.contains("news")).count()), ("Integer(2)".to_owned(), 1));
}

#[test]
fn no_key_expires_while_a_script_holds_it() {
    let mut table = Table::sharded();
    table.ask("SET $0 alive PX 25");
    table.latency_ms = 10;
    let script = "local seen = {} for i = 1, 5 do seen[i] = redis.call('pttl', KEYS[1]) > 0 and redis.call('get', KEYS[1]) end return seen";
    assert_eq!(table.ask(&format!("EVAL \"{script}\" 2 $0 $1")).matches("alive").count(), 5);
    assert_eq!(table.ask("GET $0"), "Null");
}

#[test]
fn a_script_that_meets_a_held_key_takes_it_first_in_its_next_attempt() {
    let mut table = Table::sharded();
    let Next::Ask(_, holds) = Coordinator::begin(
        TransactionId(99),
        Plan::of(&call_of("MULTI INCR $2"), |slot| shard_of(slot).1).expect("it spans"),
        cross_shard::Manner::AtOnce,
    ) else {
        panic!("it asks")
    };
    table.send(&holds[0]);
    let mut whole = Transaction::new(call_of("EVAL \"redis.call('incr', KEYS[1]) return redis.pcall('incr', ARGV[1])\" 2 $0 $1 $2"), 0)
        .expect("it spans");
    assert!(matches!(table.attempt(&mut whole), Err(Verdict::Retry(_))));
    assert_eq!(whole.first_part().key_positions().count(), 3);
    table.send(&Request { step: Step::Abort, ..holds[0].clone() });
    assert_eq!(table.contents(), Table::sharded().contents());
}

#[test]
fn what_cannot_span_shards_says_so_and_changes_nothing() {
    let mut table = Table::sharded();
    ["RPUSH $0 1", "LOCK $2 me 100000", "SETRANGE $3 9000000 x", "SETRANGE $4 5000000 x"].iter().for_each(|line| drop(table.ask(line)));
    let before = table.contents();
    for (line, expected) in [
        ("MULTI SET $1 a ; FLUSHALL ; GET $0", "'flushall' cannot span shards"),
        ("MULTI SET $1 a ; LOCK $0 me 5", "'lock' cannot span shards"),
        ("WITHLOCK $0 1 INCR $1", "'withlock' cannot span shards"),
        ("XREAD STREAMS $1 $2 0 0", "CROSSSLOT streams that are read together"),
        ("RENAME $3 $1", "more than 8 MiB"),
        ("BITOP AND $1 $4 $3", "more than 8 MiB"),
        ("RENAME $0 $2", "LOCKED"),
        ("MULTI MSET $1 a $2 b", "EXECABORT Transaction discarded because of: LOCKED"),
        ("MULTI SET $1 a ; EVAL redis.call('del',KEYS[1])error('no') 1 $0", "EXECABORT Transaction discarded because of: ERR"),
        ("EVAL \"return redis.call('dbsize')\" 2 $0 $1", "'dbsize' cannot span shards"),
        ("EVAL \"return redis.call('keys', '*')\" 0", "'keys' cannot span shards"),
    ] {
        let reply = table.ask(line);
        assert!(reply.starts_with("Error") && reply.contains(expected), "{line}: {reply}");
        assert!(table.contents() == before, "{line}");
    }
    assert_eq!(table.ask("RENAME $4 $3"), format!("{:?}", Reply::OK), "a value that is only replaced may be large");
}

#[test]
fn a_blocking_pop_waits_without_taking_and_only_for_its_type() {
    let (mut table, pop) = (Table::sharded(), BlockingPop::of(&call_of("BRPOP $0 $1 0")).expect("it spans"));
    let wait = pop.wait_for([key(1).into()]);
    let mut answers = Vec::new();
    for line in ["GET $1", "SET $1 text", "DEL $1", "RPUSH $1 job"] {
        table.ask(line);
        answers.push(table.answer(wait.clone()) != Reply::NullArray);
    }
    assert_eq!(answers, [false, false, false, true]);
    let tries: Vec<_> = pop.keys().map(|key| BlockingPop::served_by(table.answer(pop.try_of(key).expect("it has it").clone()))).collect();
    assert_eq!(tries, [None, Some(Reply::Array(vec![Reply::bulk(key(1)), Reply::bulk("job")]))]);
    assert!(
        BlockingPop::of(&call_of("BLMPOP 0 2 $0 $1 UP")).is_err() && BlockingPop::of(&call_of("XREAD BLOCK 0 STREAMS $0 $1 0 0")).is_err()
    );
}
