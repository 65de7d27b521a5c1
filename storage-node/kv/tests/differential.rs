//! Random requests to a redis-server and to us, reply by reply, in the bytes of RESP2 and of RESP3.
//!
//! The judge is Debian's redis-server 7.0; what Redis 7.2 changed since, and what we do otherwise on purpose, stands in [`DIFFERENCES`] with
//! its reason: nothing else may differ. `STRATA_SEED=…` runs another stream, or the one that a failure names. Commands that are random by
//! nature are asked only where their reply is not; replies without an order are compared as sets; times to live lie in the far future or in
//! the past, so that nothing expires between two questions, and are compared within some seconds.

use bytes::{Bytes, BytesMut};
use server::{Connection, Server, Value};
use std::collections::BTreeMap;
use strata_base::{FeatureLevel, Hlc, SlotRange};
use strata_kv::{
    Effect, ErrorReply, Facts, Overlay, Protocol, Reply, View,
    command::{self, Call, Run},
    connection::session::{Port, Session},
    format::record::Keyspace,
    protocol::{publication::Publication, resp::RequestReader},
    testing::{FixedNode, MapStore, answer},
    view::notifications::Notifications,
};
use stream::{Random, Requests};

#[path = "differential/acl.rs"]
mod acl;
#[path = "differential/functions.rs"]
mod functions;
#[path = "differential/notifications.rs"]
mod notifications;
#[path = "differential/peers.rs"]
mod peers;
#[path = "differential/scripts.rs"]
mod scripts;
#[path = "differential/server.rs"]
mod server;
#[path = "differential/stream.rs"]
mod stream;
#[path = "differential/transactions.rs"]
mod transactions;
#[path = "differential/values.rs"]
mod values;

/// Where we may differ from the judge.
struct Difference {
    /// The beginning of the request, in upper case.
    request: &'static str,
    /// What our reply contains.
    ours: &'static str,
    /// What the judge's reply contains.
    theirs: &'static str,
    reason: &'static str,
}

const DIFFERENCES: &[Difference] = &[
    Difference {
        request: "HELLO",
        ours: "7.2.0",
        theirs: "7.0.",
        reason: "we say which version's behaviour is ours; and connections have other numbers",
    },
    Difference { request: "INFO", ours: "redis_version:", theirs: "redis_version:", reason: "it tells of another server" },
    Difference {
        request: "SORT",
        ours: "*",
        theirs: "can't be converted into double",
        reason: "the judge takes the overflow of an earlier command for one of these numbers",
    },
    Difference {
        request: "LCS",
        ours: "",
        theirs: "transient memory for LCS exceeds",
        reason: "its table may be as large as our longest request, and in the judge as its longest value",
    },
    Difference {
        request: "LPOS",
        ours: "value must between -9223372036854775807",
        theirs: "",
        reason: "7.2 refuses a rank that has no opposite",
    },
    Difference { request: "XREAD STREAMS X1 +", ours: "", theirs: "Invalid stream ID", reason: "7.4 takes + for the last entry" },
    Difference { request: "XREAD", ours: "Unbalanced '", theirs: "Unbalanced XREAD", reason: "7.2 names the command" },
    Difference {
        request: "XSETID",
        ours: "smaller than current max_deleted_entry_id",
        theirs: "",
        reason: "7.2 does not go back behind what was deleted",
    },
    Difference {
        request: "XTRIM X2 MINID ~",
        ours: ":",
        theirs: ":0",
        reason: "the judge keeps a node for a deleted entry whose id is high enough",
    },
    Difference { request: "XGROUP CREATECONSUMER", ours: ":0", theirs: ":1", reason: "7.2 creates consumers that ask in vain" },
    Difference {
        request: "COMMAND GETKEYS XREAD",
        ours: "-ERR Invalid arguments",
        theirs: "*",
        reason: "the judge finds keys in a call that it would refuse",
    },
    Difference { request: "SAVE", ours: "+OK", theirs: "already in progress", reason: "the judge is still busy with a BGSAVE" },
    Difference { request: "MEMORY USAGE", ours: ":", theirs: ":", reason: "values lie on disk, and take other bytes there" },
    Difference { request: "COMMAND COUNT", ours: ":", theirs: ":", reason: "later issues add commands" },
    Difference { request: "ACL GENPASS", ours: "$", theirs: "$", reason: "both are random" },
    Difference { request: "ACL LOG", ours: "entry-id", theirs: "age-seconds", reason: "7.2 says more, of another connection" },
    Difference { request: "CLIENT ID", ours: ":", theirs: ":", reason: "connections have other numbers" },
    Difference { request: "TIME", ours: "*2", theirs: "*2", reason: "the clock went on, and ours counts milliseconds" },
    Difference { request: "ZRANK", ours: "-ERR syntax error", theirs: "-ERR wrong number", reason: "7.2 takes WITHSCORE" },
    Difference { request: "ZREVRANK", ours: "-ERR syntax error", theirs: "-ERR wrong number", reason: "7.2 takes WITHSCORE" },
    Difference {
        request: "",
        ours: "\u{fffd}",
        theirs: "-ERR",
        reason: "an error is text: bytes that are no UTF-8 are shown by a replacement character",
    },
];

const COMMANDS_PER_PROTOCOL: usize = 20_000;
/// After this many differences the comparison ends.
const DIFFERENCES_SHOWN: usize = 10;
/// How far two times to live may lie apart: the clocks are read at different moments.
const TOLERANCE_MS: i64 = 10_000;

/// Us: one shard with all keys in one slot, as the judge has them; one connection.
struct Ours {
    tablet: MapStore,
    overlay: Overlay,
    proposed: Vec<Effect>,
    hlc: Hlc,
    node: FixedNode,
    session: Session,
    random: Random,
    /// What clients heard of changes to keys.
    told: Vec<Publication>,
}

impl Ours {
    fn new(protocol: Protocol, seed: u64) -> Ours {
        let node = FixedNode::default();
        let session = Session { protocol, keyspace: Keyspace::of(SlotRange::ONE), ..Session::new(1, Port::Plain, &node) };
        let (tablet, overlay) = (MapStore::default(), Overlay::default());
        Ours { tablet, overlay, proposed: Vec::new(), hlc: Hlc::ZERO, node, session, random: Random(!seed), told: Vec::new() }
    }

    fn ask(&mut self, request: &[Bytes]) -> Bytes {
        let reply = self.reply_to(request).unwrap_or_else(Reply::Error);
        let mut out = BytesMut::new();
        reply.encode(self.session.protocol, &mut out);
        // Now and then the proposed is applied, so that both layers answer.
        if self.random.below(5) == 0 {
            self.proposed.drain(..).for_each(|effect| self.tablet.apply(&effect));
            self.overlay.clear();
        }
        out.freeze()
    }

    fn reply_to(&mut self, request: &[Bytes]) -> Result<Reply, ErrorReply> {
        let (mut session, node) = (std::mem::take(&mut self.session), self.node.clone());
        let reply = answer(request.to_vec(), (&mut session, &node), |call| self.evaluate(call));
        self.session = session;
        reply
    }

    fn evaluate(&mut self, call: &Call) -> Result<Reply, ErrorReply> {
        if let Run::Cursor(_) = call.spec.run {
            call.slot()?;
        }
        self.hlc = self.hlc.next(self.node.now_ms);
        self.overlay.begin_round();
        let (random, layout) = (self.random.next(), self.random.layout());
        let notifications = Notifications::parse(b"KEA").expect("it is one");
        let facts = Facts {
            level: FeatureLevel::NEWEST,
            counts: self.tablet.counts,
            slots: SlotRange::ONE,
            random,
            layout,
            notifications,
            ..Facts::default()
        };
        let mut view = View::with_facts(&self.tablet, &mut self.overlay, self.hlc, facts);
        let reply = call.evaluate(&mut view);
        let evaluation = view.finish();
        self.hlc = evaluation.hlc;
        self.told.extend(evaluation.told);
        self.proposed.extend(evaluation.effects);
        Ok(reply)
    }
}

fn words(text: &str) -> Vec<Bytes> {
    text.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()
}

/// The judge's clock, which is ours, too.
fn now_ms(judge: &mut Connection) -> u64 {
    let reply = Value::of(&judge.ask(&words("TIME")));
    let number = |value: &Value| std::str::from_utf8(value.text()).ok().and_then(|text| text.parse::<u64>().ok());
    let parts: Vec<u64> = reply.items().expect("TIME answers two numbers").iter().filter_map(number).collect();
    parts[0] * 1_000 + parts[1] / 1_000
}

/// Whether two replies to a request say the same.
fn agree(request: &[Bytes], ours: &[u8], theirs: &[u8]) -> bool {
    if ours == theirs {
        return true;
    }
    let name = String::from_utf8_lossy(&request[0]).to_ascii_uppercase();
    // 7.2 writes scores with as few digits as tell them apart, and we have one zero.
    let has_scores = name.starts_with('Z') || name.starts_with("BZ") || name.starts_with("GEO");
    let value = |reply| if has_scores { Value::of(reply).with_plain_numbers() } else { Value::of(reply) };
    let (ours, theirs) = (value(ours), value(theirs));
    match name.as_str() {
        "KEYS" | "HKEYS" | "HVALS" | "SMEMBERS" | "SRANDMEMBER" | "SPOP" | "SINTER" | "SUNION" | "SDIFF" => {
            as_set(&ours, 1) == as_set(&theirs, 1)
        }
        "HGETALL" => as_set(&ours, 2) == as_set(&theirs, 2),
        "HRANDFIELD" | "ZRANDMEMBER" => {
            let is_flat = request.len() > 3 && matches!(&ours, Value::Items(_, items) if items.iter().all(|item| item.items().is_none()));
            let step = if is_flat { 2 } else { 1 };
            as_set(&ours, step) == as_set(&theirs, step)
        }
        // That they mean the same is for `values` to show.
        "DUMP" => [&ours, &theirs].iter().all(|value| matches!(value, Value::Bulk(..))),
        "XPENDING" | "XINFO" => {
            let ours = ours.without_own();
            theirs.without_own().with_lags_of(&ours) == ours
        }
        "TTL" | "EXPIRETIME" => are_near(&ours, &theirs, TOLERANCE_MS / 1_000),
        "PTTL" | "PEXPIRETIME" => are_near(&ours, &theirs, TOLERANCE_MS),
        _ => has_scores && ours == theirs,
    }
}

/// Whether a walk by SCAN, HSCAN, SSCAN or ZSCAN gives the same on both sides, page by page until its end: pages are cut differently.
fn agree_in_the_end(request: &[Bytes], ours: &mut Ours, judge: &mut Connection) -> bool {
    let (at, step) = match request[0].to_ascii_uppercase().as_slice() {
        b"SCAN" => (1, 1),
        b"SSCAN" => (2, 1),
        b"HSCAN" | b"ZSCAN" => (2, 2),
        _ => return false,
    };
    let walk = |ask: &mut dyn FnMut(&[Bytes]) -> Bytes| {
        let (mut request, mut found) = (request.to_vec(), Vec::new());
        loop {
            let reply = Value::of(&ask(&request)).with_plain_numbers();
            let [cursor, Value::Items(_, page)] = reply.items()? else { return None };
            found.extend(page.chunks(step).map(<[Value]>::to_vec));
            if cursor.text() == b"0" {
                found.sort_unstable();
                found.dedup();
                return Some(found);
            }
            request[at] = Bytes::copy_from_slice(cursor.text());
        }
    };
    let found = walk(&mut |request| ours.ask(request));
    found.is_some() && found == walk(&mut |request| judge.ask(request))
}

/// The items in order, `step` together, with the mark of the sequence.
fn as_set(value: &Value, step: usize) -> Option<(u8, Vec<&[Value]>)> {
    let Value::Items(mark, items) = value else { return None };
    let mut groups: Vec<&[Value]> = items.chunks(step).collect();
    groups.sort_unstable();
    Some((*mark, groups))
}

fn are_near(ours: &Value, theirs: &Value, tolerance: i64) -> bool {
    matches!((ours.integer(), theirs.integer()), (Some(ours @ 1..), Some(theirs @ 1..)) if (ours - theirs).abs() <= tolerance)
}

/// The entry of the table that allows two replies to differ.
fn allowed(request: &[Bytes], ours: &[u8], theirs: &[u8]) -> Option<usize> {
    let line = show(request).to_ascii_uppercase();
    let contains = |bytes: &[u8], part: &str| String::from_utf8_lossy(bytes).contains(part);
    DIFFERENCES.iter().position(|difference| {
        line.starts_with(difference.request) && contains(ours, difference.ours) && contains(theirs, difference.theirs)
    })
}

fn show(request: &[Bytes]) -> String {
    let words: Vec<String> = request.iter().map(|word| word.escape_ascii().to_string()).collect();
    words.join(" ")
}

#[expect(clippy::disallowed_methods, reason = "the one setting of this test, named in its failure")]
fn seed() -> u64 {
    std::env::var("STRATA_SEED").ok().and_then(|text| text.parse().ok()).unwrap_or(1)
}

/// Requests that create the consumers of a request, which both sides have from then on: the judge creates only those that get something.
fn consumers_of(request: &[Bytes]) -> Vec<Vec<Bytes>> {
    let Ok(call) = command::parse(request.to_vec()) else { return Vec::new() };
    let (group, consumer) = match call.spec.name {
        "xclaim" | "xautoclaim" => (2, 3),
        "xreadgroup" => (2, 3),
        _ => return Vec::new(),
    };
    let create = |key: usize| [&words("XGROUP CREATECONSUMER")[..], &[key, group, consumer].map(|at| request[at].clone())].concat();
    call.key_positions().map(create).collect()
}

#[expect(clippy::print_stdout, reason = "a failure must name its seed")]
fn compare(protocol: Protocol, name: &str) {
    let seed = seed();
    println!("STRATA_SEED={seed}");
    let server = Server::start(name);
    let mut judge = server.connect();
    let mut ours = Ours::new(protocol, seed);
    if protocol == Protocol::Resp3 {
        judge.ask(&words("HELLO 3"));
    }
    let mut requests = Requests::new(seed, &[]);
    let (mut history, mut met) = (Vec::new(), BTreeMap::new());
    let (mut differences, mut first_history) = (Vec::new(), None);
    'stream: for index in 0..COMMANDS_PER_PROTOCOL {
        if index % 50 == 0 {
            ours.node.now_ms = now_ms(&mut judge);
        }
        let (request, leaves_expired) = requests.next();
        let mut asked = vec![request];
        if leaves_expired {
            // Redis removes an expired key when it next looks at it; ours is gone at once. Only DBSIZE could tell.
            asked.push(vec![Bytes::from_static(b"EXISTS"), asked[0].get(1).cloned().unwrap_or_default()]);
        }
        asked.extend(consumers_of(&asked[0]));
        for request in asked {
            let (our_reply, their_reply) = (ours.ask(&request), judge.ask(&request));
            history.push(format!("{} -> {}", show(&request), their_reply.escape_ascii()));
            if agree(&request, &our_reply, &their_reply) || agree_in_the_end(&request, &mut ours, &mut judge) {
                continue;
            }
            let Some(entry) = allowed(&request, &our_reply, &their_reply) else {
                let (ours, theirs) = (our_reply.escape_ascii(), their_reply.escape_ascii());
                differences.push(format!("request {index}: {}\n  ours:   {ours}\n  theirs: {theirs}", show(&request)));
                first_history.get_or_insert_with(|| history[history.len().saturating_sub(25)..].join("\n  "));
                if differences.len() == DIFFERENCES_SHOWN {
                    break 'stream;
                }
                continue;
            };
            *met.entry(entry).or_insert(0) += 1;
            if ["XSETID", "XTRIM X2 MINID ~"].contains(&DIFFERENCES[entry].request) {
                // One of the streams was changed.
                let delete = [Bytes::from_static(b"DEL"), request[1].clone()];
                let _ = (ours.ask(&delete), judge.ask(&delete));
            }
        }
    }
    assert!(
        differences.is_empty(),
        "STRATA_SEED={seed}, beginning with the first (the others may follow from it):\n{}\nbefore the first:\n  {}",
        differences.join("\n"),
        first_history.unwrap_or_default()
    );
    for (entry, count) in met {
        println!("{count} times {}: {}", DIFFERENCES[entry].request, DIFFERENCES[entry].reason);
    }
}

#[test]
fn replies_in_resp2_are_those_of_redis() {
    compare(Protocol::Resp2, "resp2");
}

#[test]
fn replies_in_resp3_are_those_of_redis() {
    compare(Protocol::Resp3, "resp3");
}

#[test]
fn hyperloglogs_are_those_of_redis() {
    let server = Server::start("hyperloglog");
    let (mut judge, mut ours) = (server.connect(), Ours::new(Protocol::Resp2, seed()));
    let mut random = Random(seed());
    for part in 0..90 {
        // Few at first, so that the change of the encoding is seen.
        let elements = (0..1 + part * 2).map(|_| Bytes::from(random.below(1_000_000).to_string()));
        let add: Vec<Bytes> = words("PFADD log").into_iter().chain(elements).collect();
        // A count of the log itself would be kept in the judge's string.
        for request in [&add, &words("GET log"), &words("PFMERGE other log"), &words("GET other"), &words("PFCOUNT log other")] {
            assert!(ours.ask(request) == judge.ask(request), "part {part}: {}", show(&request[..2]));
        }
    }
    assert_eq!(judge.ask(&words("STRLEN log")), ours.ask(&words("STRLEN log")));
}

/// What Redis 7.2 changed in its table since the judge's version, and what we do otherwise on purpose.
const TABLE_DIFFERENCES: &[(&str, &str)] = &[
    ("client|no-touch", "new in 7.2"),
    ("client|setinfo", "new in 7.2"),
    ("command|getkeys", "7.2 takes a call of one word"),
    ("command|getkeysandflags", "likewise"),
    ("debug|error", "the judge has no rows for these"),
    ("debug|object", "the judge has no rows for these"),
    ("debug|quicklist-packed-threshold", "the judge has no rows for these"),
    ("debug|reload", "the judge has no rows for these"),
    ("debug|set-active-expire", "the judge has no rows for these"),
    ("hexpire", "new in 7.4"),
    ("hexpireat", "new in 7.4"),
    ("hexpiretime", "new in 7.4"),
    ("hpersist", "new in 7.4"),
    ("hpexpire", "new in 7.4"),
    ("hpexpireat", "new in 7.4"),
    ("hpexpiretime", "new in 7.4"),
    ("hpttl", "new in 7.4"),
    ("httl", "new in 7.4"),
    ("hgetdel", "new in 8.0"),
    ("hgetex", "new in 8.0"),
    ("hsetex", "new in 8.0"),
    ("xackdel", "new in 8.2"),
    ("xdelex", "new in 8.2"),
    ("delex", "new in 8.4"),
    ("digest", "new in 8.4"),
    ("msetex", "new in 8.4"),
    ("delifeq", "new in Valkey 9.0"),
    ("eval", "it says that it may write, so that every part of us knows"),
    ("evalsha", "likewise"),
    ("fcall", "likewise"),
    ("spublish", "any node will do, so its channel is no key"),
    ("ssubscribe", "likewise"),
    ("sunsubscribe", "likewise"),
    ("breaklock", "Strata's own"),
    ("mirror", "Strata's own"),
    ("mirror|apply", "likewise"),
    ("mirror|help", "likewise"),
    ("mirror|read", "likewise"),
    ("mirror|report", "likewise"),
    ("mirror|status", "likewise"),
    ("hop", "Strata's own"),
    ("keyrange", "Strata's own"),
    ("lock", "Strata's own"),
    ("once", "Strata's own"),
    ("topkeys", "Strata's own"),
    ("unlock", "Strata's own"),
    ("withlock", "Strata's own"),
    ("waitarchived", "Strata's own"),
    ("zrank", "7.2 takes WITHSCORE"),
    ("zrevrank", "7.2 takes WITHSCORE"),
];

/// Name, arity, flags, first key, last key, step, categories: sets are sorted.
type Row = (String, i64, Vec<Vec<u8>>, [i64; 3], Vec<Vec<u8>>);

fn rows(command: &Value, out: &mut BTreeMap<String, Row>) {
    let parts = command.items().expect("a command is an array");
    let set = |value: &Value| {
        // The judge finds some keys by looking at the arguments, and says so beside the positions.
        let words = value.items().expect("a set").iter().map(|word| word.text()[1..].to_vec());
        let mut words: Vec<Vec<u8>> = words.filter(|word| word != b"movablekeys").collect();
        words.sort_unstable();
        words
    };
    let name = String::from_utf8_lossy(parts[0].text()).into_owned();
    let number = |index: usize| parts[index].integer().expect("a number");
    out.insert(name.clone(), (name, number(1), set(&parts[2]), [number(3), number(4), number(5)], set(&parts[6])));
    parts[9].items().expect("an array").iter().for_each(|subcommand| rows(subcommand, out));
}

#[test]
fn the_command_table_is_that_of_redis() {
    let server = Server::start("table");
    let (mut theirs, mut ours) = (BTreeMap::new(), BTreeMap::new());
    let commands = |reply: &[u8]| Value::of(reply).items().expect("an array").to_vec();
    commands(&server.connect().ask(&words("COMMAND"))).iter().for_each(|command| rows(command, &mut theirs));
    commands(&Ours::new(Protocol::Resp2, 0).ask(&words("COMMAND"))).iter().for_each(|command| rows(command, &mut ours));
    // From 7.2 on scripts may call what blocks.
    let blocks = |(name, _, flags, ..): &&mut Row| name == "wait" || flags.iter().any(|flag| flag == b"blocking");
    theirs.values_mut().filter(blocks).for_each(|row| row.2.retain(|flag| flag != b"noscript"));
    for (name, row) in &ours {
        if TABLE_DIFFERENCES.iter().all(|(different, _)| different != name) {
            assert_eq!(Some(row), theirs.get(name), "the row of {name}: ours first");
        }
    }
}

#[test]
fn what_is_no_request_gets_the_reply_of_redis() {
    let inputs: &[&[u8]] = &[
        b"PING\r\n",
        b"  PING \t hello \r\n",
        b"\r\n\r\nPING\n",
        b"ECHO \"a b\\x41\\n\\q\\\"\"\r\n",
        b"ECHO 'a \\n \\' b'\r\n",
        b"ECHO a\"b c\"\r\n",
        b"ECHO \"\"\r\n",
        b"ECHO \"a\"b\r\n",
        b"ECHO \"a\r\n",
        b"ECHO 'a\r\n",
        b"ECHO \"\\x4\"\r\n",
        b"ECHO a\x0bb\r\n",
        b"ECHO \x0b a\x0c\r\n",
        b"*1\r\n$4\r\nPING\r\n",
        b"*0\r\nPING\r\n",
        b"*-1\r\nPING\r\n",
        b"*x\r\n",
        b"*\r\n",
        b"*01\r\n",
        b"*2147483648\r\n",
        b"*1\r\nPING\r\n",
        b"*1\r\n:4\r\n",
        b"*1\r\n\r\n",
        b"*1\r\n$x\r\n",
        b"*1\r\n$-1\r\n",
        b"*1\r\n$536870913\r\n",
        b"*1\r\n$04\r\nPING\r\n",
        b"GET / HTTP/1.1\r\n",
    ];
    let server = Server::start("garbage");
    for input in inputs {
        let mut judge = server.connect();
        judge.send(input);
        let request = RequestReader::default().next(&mut BytesMut::from(*input));
        let ours = match request {
            Ok(request) => Ours::new(Protocol::Resp2, 0).ask(&request.expect("a whole request")),
            Err(error) => {
                let mut out = BytesMut::new();
                error.reply().encode(Protocol::Resp2, &mut out);
                out.freeze()
            }
        };
        assert_eq!(
            ours.escape_ascii().to_string(),
            judge.reply().escape_ascii().to_string(),
            "the reply to {:?}",
            input.escape_ascii().to_string()
        );
    }
}
