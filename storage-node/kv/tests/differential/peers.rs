//! What Debian's Redis is too old to judge: newer commands, key specifications, categories and payloads, beside Redis 7.2, Redis 8.8 and Valkey 9.1.
//!
//! `make peers` installs these servers and names their programs in `STRATA_REDIS_7`, `STRATA_REDIS_8` and `STRATA_VALKEY`. Without its variable a test says that it
//! is skipped. Where Redis and Valkey disagree we follow Redis, so Valkey is not asked about events or the words of errors.

use crate::{
    Ours, agree,
    notifications::heard,
    now_ms, seed,
    server::{Connection, Server, Value},
    show,
    stream::Random,
    words,
};
use bytes::Bytes;
use std::{collections::BTreeMap, path::Path};
use strata_kv::{Protocol, connection::acl::UserFile};

const REQUESTS: usize = 10_000;

/// The words that may stand for a placeholder in a template. `_` is no word, and `,` separates several.
const PLACEHOLDERS: &[(&str, &str)] = &[
    ("<string>", "s1 s1 s2 s2 s3 h1"),
    ("<hash>", "h1 h1 h1 h2 h2 s1"),
    ("<stream>", "x1 x1 x1 x1 x1 x1 x2 s1"),
    ("<field>", "a b c"),
    ("<value>", "x x y 7 ex"),
    ("<digest>", "eaf06c6480b2cd11 EAF06C6480B2CD11 0123456789abcdef eaf0"),
    ("<time>", "_ _ EX,9000 px,9000000 EXAT,4000000000 PXAT,4000000000123 EX,x EX,-1"),
    ("<exists>", "_ _ NX XX"),
    ("<fields-exist>", "_ _ FNX fxx"),
    ("<policy>", "_ KEEPREF DELREF delref ACKED ACKED"),
    ("<group>", "g k"),
    ("<id>", "1 2 3 4 5 6"),
    ("<odd>", "_ X 0 1 2 -1 FIELDS IDS EX KEEPTTL PERSIST FNX ACKED"),
];

/// Requests that both servers take.
const COMMON: &[&str] = &[
    "SET <string> <value> <time>",
    "SET <string> <value> IFEQ <value> <time>",
    "SET <string> <value> GET IFEQ <value> KEEPTTL",
    "MSETEX 2 s1 <value> s2 <value> <exists> <time>",
    "MSETEX 1 <string> <value> KEEPTTL <exists>",
    "GET <string>",
    "TTL <string>",
    "DEL <string>",
    "DEL <hash>",
    "HSETEX <hash> <fields-exist> <time> FIELDS 2 <field> <value> <field> <value>",
    "HSETEX <hash> <fields-exist> KEEPTTL FIELDS 1 <field> <value>",
    "HGETEX <hash> <time> FIELDS 2 <field> <field>",
    "HGETEX <hash> PERSIST FIELDS 1 <field>",
    "HGETEX <hash> PXAT 1 FIELDS 1 <field>",
    "HGETDEL <hash> FIELDS 2 <field> <field>",
    "HGETALL <hash>",
    "XADD x1 <id> f v",
    "XREAD COUNT 2 STREAMS <stream> absent + +",
];

const ONLY_REDIS: &[&str] = &[
    "SET <string> <value> IFNE <value> GET",
    "SET <string> <value> IFDEQ <digest> <time>",
    "SET <string> <value> IFDNE <digest>",
    "SET <string> <value> IFEQ <value> <odd>",
    "DIGEST <string>",
    "DELEX <string> <odd> <odd>",
    "DELEX <string> IFEQ <value>",
    "DELEX <string> IFNE <value>",
    "DELEX <string> IFDEQ <digest>",
    "DELEX <string> IFDNE <digest>",
    "MSETEX <odd> s1 <value> <odd>",
    "HSETEX <hash> <odd> FIELDS <odd> <field> <value> <odd>",
    "HGETEX <hash> <odd> FIELDS <odd> <field> <odd>",
    "HGETDEL <hash> <odd> <odd> <field>",
    "HPEXPIREAT <hash> 4000000000000 FIELDS 1 <field>",
    "HEXPIRE <hash> 0 FIELDS 1 <field>",
    "XDELEX <stream> <policy> IDS 2 <id> <id>",
    "XDELEX <stream> <odd> IDS <odd> <id> <odd>",
    "XACKDEL <stream> <group> <policy> IDS 2 <id> <id>",
    "XACKDEL <stream> <group> IDS 1 <id> <policy>",
    "XREADGROUP GROUP <group> c COUNT 2 STREAMS x1 >",
    "XPENDING x1 <group>",
    "XRANGE x1 - +",
    "COMMAND GETKEYSANDFLAGS SET k v <exists> <time>",
    "COMMAND GETKEYSANDFLAGS SET k v IFEQ v",
    "COMMAND GETKEYSANDFLAGS DELEX k",
    "COMMAND GETKEYSANDFLAGS MSETEX 2 a 1 b 2 <time>",
    "COMMAND GETKEYSANDFLAGS LMOVE a b LEFT LEFT",
];

const ONLY_VALKEY: &[&str] = &["DELIFEQ <string> <value>", "HSETEX <hash> <exists> <fields-exist> FIELDS 1 <field> <value>"];

/// Builds the stream anew, since the requests use up its entries.
const NEW_STREAM: &[&str] = &[
    "DEL x1",
    "XADD x1 1 f v",
    "XADD x1 2 f v",
    "XADD x1 3 f v",
    "XADD x1 4 f v",
    "XGROUP CREATE x1 g 0",
    "XGROUP CREATE x1 k 0",
    "XGROUP CREATECONSUMER x1 g c",
    "XGROUP CREATECONSUMER x1 k c",
    "XREADGROUP GROUP g c COUNT 3 STREAMS x1 >",
    "XREADGROUP GROUP k c COUNT 1 STREAMS x1 >",
];

#[expect(clippy::disallowed_methods, reason = "the servers are optional, so the environment names them")]
fn start(variable: &str) -> Option<Server> {
    let Some(binary) = std::env::var_os(variable) else {
        // Not by `eprintln!`, which libtest hides from the suite.
        let skipped = format!("skipped: the comparison with {variable}: that variable is not set; `make peers` runs this test\n");
        std::io::Write::write_all(&mut std::io::stderr(), skipped.as_bytes()).expect("standard error is open");
        return None;
    };
    Some(Server::start_other(Path::new(&binary), variable))
}

fn fill(template: &str, random: &mut Random) -> Vec<Bytes> {
    let mut request = Vec::new();
    for word in template.split(' ') {
        let choices: Vec<&str> =
            PLACEHOLDERS.iter().find(|(name, _)| *name == word).map_or(word, |(_, choices)| choices).split(' ').collect();
        let chosen = choices[random.below(choices.len())].split(',').filter(|word| *word != "_");
        request.extend(chosen.map(|word| Bytes::copy_from_slice(word.as_bytes())));
    }
    request
}

/// Whether the fields of a hash expire at about the same times on both sides.
fn fields_expire_alike(key: &str, ours: &mut Ours, judge: &mut Connection) -> bool {
    let request = words(&format!("HEXPIRETIME {key} FIELDS 3 a b c"));
    let times = |reply: Bytes| Value::of(&reply).items().unwrap_or_default().iter().filter_map(Value::integer).collect::<Vec<_>>();
    let (ours, theirs) = (times(ours.ask(&request)), times(judge.ask(&request)));
    ours.len() == theirs.len() && ours.iter().zip(theirs).all(|(ours, theirs)| (ours - theirs).abs() <= if theirs < 0 { 0 } else { 10 })
}

/// Sends random requests to both sides. With `is_exact`, errors and events must be the same too.
fn compare(server: &Server, templates: &[&str], is_exact: bool) {
    let (seed, mut random) = (seed(), Random(seed()));
    let (mut judge, mut listener, mut ours) = (server.connect(), server.connect(), Ours::new(Protocol::Resp2, seed));
    judge.ask(&words("CONFIG SET notify-keyspace-events KEA"));
    listener.ask(&words("PSUBSCRIBE __key*__:*"));
    for index in 0..REQUESTS {
        if index == REQUESTS / 2 {
            let _ = (ours.ask(&words("HELLO 3")), judge.ask(&words("HELLO 3")));
        }
        ours.node.now_ms = now_ms(&mut judge);
        let template = NEW_STREAM.get(index % 100).unwrap_or(&templates[random.below(templates.len())]);
        let request = fill(template, &mut random);
        let (our_reply, their_reply) = (ours.ask(&request), judge.ask(&request));
        let context = format!("STRATA_SEED={seed}, request {index}: {}", show(&request));
        let both_refuse = our_reply.starts_with(b"-") && their_reply.starts_with(b"-");
        assert!(
            agree(&request, &our_reply, &their_reply) || (both_refuse && !is_exact),
            "{context}\nours: {our_reply:?}\ntheirs: {their_reply:?}"
        );
        let text = |bytes: Bytes| bytes.escape_ascii().to_string();
        let mut told: Vec<_> = ours.told.drain(..).map(|publication| (text(publication.channel), text(publication.message))).collect();
        let mut theirs = heard(&mut listener);
        told.sort_unstable();
        theirs.sort_unstable();
        assert!(told == theirs || !is_exact, "{context}\nours: {told:?}\ntheirs: {theirs:?}");
        assert!(["h1", "h2"].iter().all(|key| fields_expire_alike(key, &mut ours, &mut judge)), "{context}: fields expire at other times");
    }
}

/// Values of every type arrive equal by the server's DUMP and our RESTORE.
fn restore_from(server: &Server) {
    let (mut judge, mut ours) = (server.connect(), Ours::new(Protocol::Resp2, seed()));
    ours.node.now_ms = now_ms(&mut judge);
    let long = "long".repeat(50);
    for (build, read) in [
        ("SET k <value>", "GET k"),
        ("RPUSH k a <value>", "LRANGE k 0 -1"),
        ("SADD k 1 <value>", "SMEMBERS k"),
        ("ZADD k 1.5 a 2 <value>", "ZRANGE k 0 -1 WITHSCORES"),
        ("HSET k a <value>", "HGETALL k"),
        ("HSET k a 1;HSETEX k PXAT 4000000000123 FIELDS 1 b <value>", "HPEXPIRETIME k FIELDS 2 a b"),
        ("XADD k 1 f <value>;XGROUP CREATE k g 0;XREADGROUP GROUP g c STREAMS k >", "XREADGROUP GROUP g c STREAMS k 0"),
    ] {
        // A long value makes the server choose another encoding.
        for value in ["7", &long] {
            judge.ask(&words("DEL k"));
            build.split(';').for_each(|line| drop(judge.ask(&words(&line.replace("<value>", value)))));
            let payload = Bytes::copy_from_slice(Value::of(&judge.ask(&words("DUMP k"))).text());
            assert_eq!(ours.ask(&[words("RESTORE k 0"), vec![payload], words("REPLACE")].concat()), "+OK\r\n", "{build}");
            let read = words(read);
            assert!(agree(&read, &ours.ask(&read), &judge.ask(&read)), "{build}");
        }
    }
}

/// The categories and key specifications of each command and subcommand, without the notes.
fn described(commands: &Value, out: &mut BTreeMap<String, (Value, Vec<Vec<Value>>)>) {
    for command in commands.items().expect("an array") {
        let parts = command.items().expect("a command is an array");
        let without_notes = |spec: &Value| {
            spec.items().expect("a map").chunks(2).filter(|pair| pair[0].text() != b"notes").flatten().cloned().collect::<Vec<_>>()
        };
        let specs = parts[8].items().expect("an array").iter().map(without_notes).collect();
        out.insert(String::from_utf8_lossy(parts[0].text()).into_owned(), (parts[6].clone(), specs));
        described(&parts[9], out);
    }
}

/// Compares the rows that both sides have, and that `is_wanted` names.
fn compare_table(server: &Server, is_wanted: impl Fn(&str) -> bool) {
    let (mut ours, mut theirs) = (BTreeMap::new(), BTreeMap::new());
    described(&Value::of(&Ours::new(Protocol::Resp2, 0).ask(&words("COMMAND"))), &mut ours);
    described(&Value::of(&server.connect().ask(&words("COMMAND"))), &mut theirs);
    // Any node serves a sharded channel, so it is no key here.
    for name in ["spublish", "ssubscribe", "sunsubscribe"] {
        theirs.get_mut(name).expect("the server has it").1.clear();
    }
    ours.retain(|name, row| is_wanted(name) && theirs.get(name).is_some_and(|theirs| theirs != row));
    assert!(ours.is_empty(), "categories or key specifications differ: {:?}", ours.keys());
}

/// A file with the server's own lines is read, whichever of its commands and categories they name.
fn read_users_of(server: &Server) {
    let (mut judge, mut commands) = (server.connect(), BTreeMap::new());
    let texts = |reply: Bytes| {
        let items = Value::of(&reply).items().expect("an array").to_vec();
        items.iter().map(|item| String::from_utf8_lossy(item.text()).into_owned()).collect::<Vec<_>>()
    };
    described(&Value::of(&judge.ask(&words("COMMAND"))), &mut commands);
    let categories = texts(judge.ask(&words("ACL CAT"))).into_iter().map(|name| format!("@{name}"));
    for (nth, name) in commands.into_keys().chain(categories).enumerate() {
        let rules = format!("ACL SETUSER u{nth} on >secret %R~a* &b* +@all -{name} (~c* +{name} +select|0)");
        assert_eq!(judge.ask(&words(&rules)), "+OK\r\n", "{rules}");
    }
    let mut refused = texts(judge.ask(&words("ACL LIST")));
    refused.retain(|line| UserFile::parse(line.as_bytes()).is_err());
    assert!(refused.is_empty(), "{refused:#?}");
}

#[test]
fn categories_and_key_specifications_are_those_of_redis_7_2() {
    let Some(server) = start("STRATA_REDIS_7") else { return };
    compare_table(&server, |_| true);
    read_users_of(&server);
}

#[test]
fn newer_commands_are_those_of_redis_8() {
    let Some(server) = start("STRATA_REDIS_8") else { return };
    compare_table(&server, |name| name.starts_with('h') || ["delex", "digest", "msetex", "xackdel", "xdelex"].contains(&name));
    compare(&server, &[COMMON, ONLY_REDIS].concat(), true);
    restore_from(&server);
    read_users_of(&server);
}

#[test]
fn newer_commands_are_those_of_valkey() {
    let Some(server) = start("STRATA_VALKEY") else { return };
    compare_table(&server, |name| name == "delifeq");
    compare(&server, &[COMMON, ONLY_VALKEY].concat(), false);
    restore_from(&server);
    read_users_of(&server);
}
