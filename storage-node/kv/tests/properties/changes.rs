//! What consumers see of the change stream.

use super::table::{Client, Table};
use bytes::Bytes;
use std::collections::BTreeMap;
use strata_base::{SlotRange, StreamRole};
use strata_kv::{
    Protocol, Reply,
    format::{change_stream::Change, record},
};

type Value = BTreeMap<Bytes, Bytes>;

/// The strings of a reply, as RESP2 has them.
fn strings(reply: &Reply) -> Vec<Bytes> {
    match reply {
        Reply::Bulk(bytes) => vec![bytes.clone()],
        Reply::Array(items) | Reply::Set(items) => items.iter().flat_map(strings).collect(),
        Reply::Map(pairs) | Reply::Pairs(pairs) => {
            pairs.iter().flat_map(|(name, value)| [strings(name), strings(value)].concat()).collect()
        }
        other => {
            let mut out = bytes::BytesMut::new();
            other.encode(Protocol::Resp2, &mut out);
            str::from_utf8(&out).expect("it is text").lines().nth(1).map(|text| text.to_owned().into()).into_iter().collect()
        }
    }
}

fn pairs(words: &[Bytes]) -> Value {
    words.as_chunks().0.iter().map(|[name, value]| (name.clone(), value.clone())).collect()
}

fn events(table: &mut Table) -> Vec<Vec<Bytes>> {
    table.changes.drain(..).filter(Change::is_event).map(|change| strings(&change.to_event(SlotRange::ALL)).split_off(1)).collect()
}

/// A key as commands show it. Of a stream it has the ids, and of a list nothing.
fn read(table: &mut Table, (database, key): &(u8, Bytes)) -> Value {
    table.database = *database;
    let mut ask = |name: &'static str, rest: &[&'static str]| {
        table.send([name.into(), key.clone()].into_iter().chain(rest.iter().map(|word| (*word).into())).collect())
    };
    let names = |names: Vec<Bytes>| names.into_iter().map(|name| (name, Bytes::new())).collect();
    match ask("TYPE", &[]) {
        Reply::Status("string") => pairs(&[vec![Bytes::new()], strings(&ask("GET", &[]))].concat()),
        Reply::Status("hash") => pairs(&strings(&ask("HGETALL", &[]))),
        Reply::Status("zset") => pairs(&strings(&ask("ZRANGE", &["0", "-1", "WITHSCORES"]))),
        Reply::Status("set") => names(strings(&ask("SMEMBERS", &[]))),
        Reply::Status("stream") => {
            let Reply::Array(entries) = ask("XRANGE", &["-", "+"]) else { panic!("it is a stream") };
            names(entries.iter().map(|entry| strings(entry).remove(0)).collect())
        }
        _ => Value::new(),
    }
}

/// The value is none where the consumer must read the key.
type Cache = BTreeMap<(u8, Bytes), (Option<u64>, Option<Value>)>;

fn follow(cache: &mut Cache, event: &Value) {
    let get = |name: &str| event.get(name.as_bytes());
    let number = |name| get(name).and_then(|text| str::from_utf8(text).ok()?.parse::<u64>().ok());
    let database = number("db").map(|database| database as u8);
    let Some(key) = database.zip(get("key").cloned()) else {
        return cache.retain(|(of, _), _| database.is_some_and(|database| database != *of));
    };
    let (old, kind) = (cache.remove(&key), get("type").expect("a key has a type"));
    let mut value = get("whole").and_then(|whole| if whole == "1" { Some(Value::new()) } else { old.expect("a patch has a key").1 });
    for (name, field) in event {
        match (&mut value, name.split_at(name.len().min(4))) {
            (Some(value), (b"put:", _)) => value.insert(name.slice(4..), if kind == "stream" { Bytes::new() } else { field.clone() }),
            (Some(value), (b"del:", name)) => value.remove(name),
            (Some(value), _) if name == "value" => value.insert(Bytes::new(), field.clone()),
            _ => None,
        };
    }
    cache.extend((kind != "none").then_some((key, (number("expires"), value))));
}

#[test]
fn a_consumer_rebuilds_the_table_from_its_events() {
    let (mut seen, mut reads) = (0, 0);
    for seed in 0..12 {
        let mut table = Table::new(1, vec![SlotRange::ONE], Some(StreamRole::Primary));
        (table.seed, table.entry_bytes_max) = (Some(seed), if seed % 2 == 0 { 1 << 20 } else { 700 });
        let (mut client, mut cache) = (Client::new(seed, &table), BTreeMap::new());
        for _ in 0..800 {
            let sent = client.write(&mut table);
            table.wait(1);
            assert!(table.changes.is_sorted_by(|one, next| one.id < next.id));
            for event in events(&mut table) {
                follow(&mut cache, &pairs(&event));
                seen += 1;
            }
            let keys = table
                .contents()
                .into_iter()
                .map(|(key, (expire_ms, ..))| ((key[0], record::user_key(&key).expect("it has one").to_vec().into()), expire_ms));
            let cached = cache.iter().map(|(key, (expire_ms, _))| (key.clone(), *expire_ms));
            assert_eq!(BTreeMap::from_iter(cached), keys.collect(), "seed {seed}: {sent:?}");
            for (key, (_, value)) in &mut cache {
                let real = read(&mut table, key);
                reads += usize::from(value.is_none());
                assert_eq!(*value.get_or_insert(real.clone()), real, "seed {seed}: {key:?} after {sent:?}");
            }
        }
    }
    assert!(seen > 2_000 && reads < seen / 3, "{reads} of {seen} events had no value");
}

#[test]
fn events_name_key_type_operation_and_new_data() {
    let mut table = Table::new(1, vec![SlotRange::ALL], Some(StreamRole::Primary));
    table.ask(&(0..2_000).fold("HSET {h}1".to_owned(), |line, field| line + &format!(" {field} v")));
    table.changes.clear();
    for (line, expected) in [
        ("SET k v PX 5", "db 0 key k type string op set expires 1700000000005 whole 1 value v"),
        ("HSET {h}1 a 1", "db 0 key {h}1 type hash op hset whole 0 put:a 1"),
        ("HPEXPIRE {h}1 3 FIELDS 1 a", "db 0 key {h}1 type hash op hexpire whole 0 put:a 1 expires:a 1700000000003"),
        ("RENAME {h}1 {h}2", "db 0 key {h}1 type none op rename_from, db 0 key {h}2 type hash op rename_to from {h}1"),
        ("ZADD z 1.5 m", "db 0 key z type zset op zadd whole 1 put:m 1.5"),
        ("XADD x 1-1 f v", "db 0 key x type stream op xadd whole 1 put:1-1 *2\r\n$1\r\nf\r\n$1\r\nv\r\n"),
        ("RPUSH l a", "db 0 key l type list op rpush"),
        ("SET k w NX", ""),
        ("LOCK other me 5", ""),
        ("", "db 0 key {h}2 type hash op hexpired whole 0 del:a , db 0 key k type none op expired"),
        ("FLUSHDB", "db 0 op flushdb slots 0-16383"),
    ] {
        if line.is_empty() {
            table.wait(10)
        } else {
            drop(table.ask(line))
        }
        let shown: Vec<_> = events(&mut table).iter().map(|words| String::from_utf8_lossy(&words.join(&b' ')).into_owned()).collect();
        assert_eq!(shown.join(", "), expected, "{line}");
    }
    assert!(matches!(table.ask("XADD __changes__ * a b"), Reply::Error(_)));
    table.declare(None);
    assert_eq!((table.ask("XADD __changes__ 1-1 a b"), table.changes.len()), (Reply::bulk("1-1"), 0));
}
