//! What is on disks and in buckets: every line of `testdata/format/v2/` must mean the same for ever.
//!
//! A new version of a format gets a folder of its own beside `v2`; the files of an old one never change. No release wrote version 1.

use bytes::Bytes;
use strata_base::Hlc;
use strata_golden::{check_fixture, fixture, hex, unhex};
use strata_kv::{
    Effect, Family,
    format::{
        cold::{Frame, Segment},
        entry::Entry,
        library::Library,
        rdb::{self, Dumped},
        record::{self, Body, Due, Elements, Kind, Payload, Prefix, Record, StreamState, Stub},
        slab::{self, Summary},
    },
    testing::MapStore,
    upkeep::tiering::name_origins,
};

/// Encoding and meaning of every line of a fixture.
fn lines(text: &'static str) -> impl Iterator<Item = (Vec<u8>, &'static str)> {
    fixture(text).map(|(encoding, meaning)| (unhex(encoding), meaning))
}

fn quoted(bytes: &[u8]) -> String {
    format!("\"{}\"", bytes.escape_ascii())
}

fn meaning_of_payload(payload: &Payload) -> String {
    match payload {
        Payload::Under(id) => format!("id={id}"),
        Payload::Frozen(Stub { segment, offset, bytes, crc32 }) => {
            format!("segment={segment} offset={offset} bytes={bytes} crc32={crc32:08x}")
        }
    }
}

fn meaning_of_record(record: &Record) -> String {
    let body = match &record.body {
        Body::String(value) => format!("string {}", quoted(value)),
        Body::Chunks(chunks) => {
            format!("string length={} chunk_bits={} {}", chunks.length, chunks.bits, meaning_of_payload(&chunks.payload))
        }
        Body::Collection(collection) => {
            let elements = match &collection.elements {
                Elements::Here(packed) => {
                    packed.iter().map(|(key, value)| format!(" {}={}", quoted(key), quoted(value))).collect::<String>()
                }
                Elements::Apart(payload) => format!(" {}", meaning_of_payload(payload)),
            };
            let ends =
                if collection.kind.has_ends() { format!(" low={:x} high={:x}", collection.low, collection.high) } else { String::new() };
            let runs = if collection.kind == Kind::SortedSet { format!(" runs={}", collection.runs) } else { String::new() };
            let runs = if collection.parents > 0 { format!("{runs} parents={}", collection.parents) } else { runs };
            let StreamState { first, last, max_deleted, added, numbers, others } = collection.stream;
            let stream = if collection.kind == Kind::Stream {
                format!(" first={first} last={last} max_deleted={max_deleted} added={added} numbers={numbers} others={others}")
            } else {
                String::new()
            };
            let expiring = collection.expiring.map(|expiring| format!(" expiring={} due_ms={}", expiring.fields, expiring.due_ms));
            let expiring = expiring.unwrap_or_default();
            format!("{} size={}{expiring}{ends}{runs}{stream}{elements}", record.body.type_name(), collection.size)
        }
    };
    let read = record.read_minute.map(|minute| format!(" read_minute={minute}")).unwrap_or_default();
    format!("{body} hlc={}{read} expire_ms={:?}", record.hlc, record.expire_ms)
}

fn meaning_of_effect(effect: &Effect) -> String {
    match effect {
        Effect::Command { hlc } => format!("command {hlc}"),
        Effect::Note(note) => format!("note {:?} {} from {}", note.kind, quoted(&note.operation), note.origin),
        Effect::Mark { id, reply } => format!(
            "mark {} {}.{} at {} {:?}",
            id.connection,
            id.batch,
            id.number,
            id.sent_ms,
            strata_kv::protocol::reply_codec::replay(reply.clone())
        ),
        Effect::Put { family, key, value } => format!("put {family:?} {} {}", quoted(key), quoted(value)),
        Effect::Delete { family, key } => format!("delete {family:?} {}", quoted(key)),
        Effect::DeleteRange { family, from, to } => format!("range {family:?} {} {}", quoted(from), quoted(to)),
        Effect::Count { database: 0, keys, expires } => format!("count {keys:+} {expires:+}"),
        Effect::Count { database, keys, expires } => format!("count of {database} {keys:+} {expires:+}"),
        Effect::ResetCounts { database: 0 } => "reset".to_owned(),
        Effect::ResetCounts { database } => format!("reset of {database}"),
    }
}

#[test]
fn records_of_version_2_mean_what_they_meant() {
    for (encoded, meaning) in lines(include_str!("../testdata/format/v2/records.txt")) {
        let record = Record::decode(b"key", &Bytes::from(encoded.clone())).expect("an old record decodes");
        assert_eq!(meaning_of_record(&record), meaning);
        assert_eq!(hex(&record.encode()), hex(&encoded), "{meaning}");
    }
}

#[test]
fn entries_of_version_2_mean_what_they_meant() {
    for (encoded, meaning) in lines(include_str!("../testdata/format/v2/entries.txt")) {
        let entry = Entry::decode(Bytes::from(encoded.clone())).expect("an old entry decodes");
        let effects: Vec<String> = entry.effects.iter().map(meaning_of_effect).collect();
        assert_eq!(format!("origin={} hlc={} [{}]", entry.origin, entry.hlc, effects.join(", ")), meaning);
        assert_eq!(hex(&entry.encode()), hex(&encoded), "{meaning}");
    }
}

#[test]
fn keys_of_version_2_are_made_as_they_were() {
    for (encoded, meaning) in lines(include_str!("../testdata/format/v2/keys.txt")) {
        let words: Vec<&str> = meaning.split(' ').collect();
        let meta_key = |key| record::meta_key(&unquoted(key));
        let millis = |text: &str| text.parse().expect("milliseconds");
        let key = match words[..] {
            ["meta", key] => meta_key(key),
            ["data", key, id, element] => Prefix::new(&meta_key(key), hlc(id)).key(&unquoted(element)),
            ["expires", due_ms, key] => record::due_key(millis(due_ms), Due::Key(&meta_key(key))),
            ["fields", due_ms, key] => record::due_key(millis(due_ms), Due::Fields(&meta_key(key))),
            ["unlocks", due_ms, key] => record::due_key(millis(due_ms), Due::Side(&record::lock_key(&meta_key(key)))),
            ["reclaimed", due_ms, key, id] => record::due_key(millis(due_ms), Due::Payload(Prefix::new(&meta_key(key), hlc(id)))),
            _ => panic!("{meaning:?} names no key"),
        };
        assert_eq!(hex(&key), hex(&encoded), "{meaning}");
    }
}

#[test]
fn frozen_values_of_version_1_mean_what_they_meant() {
    for (encoded, meaning) in lines(include_str!("../testdata/format/v2/tiering.txt")) {
        let found = if meaning.starts_with("segment") {
            let segment = Segment::decode(&encoded).expect("an old segment decodes");
            assert_eq!(hex(&segment.encode()), hex(&encoded), "{meaning}");
            let Segment { incarnation, shard, object, bytes, attached, detached, origin } = segment;
            format!(
                "segment incarnation={incarnation} shard={shard} object={object:032x} bytes={bytes} attached={attached} detached={detached} origin={origin:?}"
            )
        } else {
            let frame = Frame::decode(Bytes::from(encoded), b"key").expect("an old frame decodes");
            let records = frame.iter().map(|(key, value)| format!(" {}={}", quoted(key), quoted(value)));
            format!("frame \"key\"{}", records.collect::<String>())
        };
        assert_eq!(found, meaning);
    }
}

#[test]
fn slabs_of_version_1_mean_what_they_meant() {
    let last_slab = std::cell::RefCell::new(Frame::default());
    check_fixture("testdata/format/v2/slabs.txt", |encoded| {
        let Some((key, value)) = encoded.split_once(' ') else {
            last_slab.replace(slab::decode(&unhex(encoded)).expect("an old slab decodes"));
            return last_slab
                .borrow()
                .iter()
                .fold("slab".to_owned(), |text, (key, value)| format!("{text} {}={}", hex(key), quoted(value)));
        };
        let (key, value) = (unhex(key), unhex(value.trim_matches('-')));
        let Some(summary) = Summary::decode(&key, &value).expect("an old summary decodes") else { return "payload marker".to_owned() };
        assert_eq!((hex(&summary.key()), hex(&summary.encode())), (hex(&key), hex(&value)));
        let holds: Vec<bool> = last_slab.borrow().iter().map(|(key, _)| summary.may_hold(key)).collect();
        let (first, last, place) = (hex(&summary.first), hex(&summary.last), meaning_of_payload(&Payload::Frozen(summary.stub)));
        let sizes = format!("rows_bytes={} live={}/{}", summary.rows_bytes, summary.live_rows(), summary.rows());
        format!("summary {:?} {first}..={last} {place} {sizes} holds={holds:?}", summary.family)
    });
    assert_eq!(hex(slab::SHARD_MARKER), "ff000400000000");
}

#[test]
fn values_of_other_servers_are_read() {
    check_fixture("testdata/rdb/payloads.txt", |encoded| {
        let payload = Bytes::from(unhex(encoded));
        let value = Dumped::open(&payload, 10_000).expect("its checksum is right").read().expect("its value is whole");
        let again = Dumped::open(&Bytes::from(rdb::dump(&value)), 10_000).expect("what we write is whole").read();
        assert!(again.as_ref() == Ok(&value) || format!("{value:?}").contains("active_ms"), "{again:?} is not {value:?}");
        format!("{value:?}")
    });
}

#[test]
fn libraries_of_version_1_mean_what_they_meant() {
    for (encoded, meaning) in lines(include_str!("../testdata/format/v2/libraries.txt")) {
        let library = Library::decode("l".into(), Bytes::from(encoded.clone())).expect("an old library decodes");
        let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
        let functions = library.functions.iter().map(|function| {
            let flags: Vec<String> = function.flags.iter().map(text).collect();
            format!(" {} {:?} [{}]", text(&function.name), function.description.as_ref().map(text), flags.join(", "))
        });
        assert_eq!(format!("{}{}", quoted(&library.code), functions.collect::<String>()), meaning);
        assert_eq!(hex(&library.encode()), hex(&encoded), "{meaning}");
    }
}

#[test]
fn what_no_release_wrote_is_refused() {
    let record = Record::decode(b"key", &Bytes::from(unhex("010100018bcfe56800000768656c6c6f")));
    assert!(record.is_err_and(|error| error.to_string().contains("version")));
    assert!(Entry::decode(Bytes::from(unhex("010000018bcfe568000000"))).is_err_and(|error| error.to_string().contains("version")));
}

fn hlc(text: &str) -> Hlc {
    let (millis, counter) = text.split_once('.').expect("an HLC is `millis.counter`");
    let number = |text: &str| text.parse::<u64>().expect("a number");
    Hlc::from_u64(Hlc::from_millis(number(millis)).as_u64() + number(counter))
}

/// The bytes of a quoted word; `\x00` and `\x01` are its only escapes here.
fn unquoted(text: &str) -> Vec<u8> {
    text.trim_matches('"').replace("\\x00", "\0").replace("\\x01", "\u{1}").into_bytes()
}

#[test]
fn messages_of_mirrors_and_states_of_streams() {
    use strata_kv::format::mirror::{Batch, ReadRequest, ShardStatus};
    strata_golden::check_fixture(concat!(env!("CARGO_MANIFEST_DIR"), "/testdata/format/v2/mirror.txt"), |line| {
        let (kind, bytes) = line.split_once(':').map(|(kind, hex)| (kind, Bytes::from(unhex(hex)))).expect("a line names its kind");
        let (meaning, encoded) = match kind {
            "status" => ShardStatus::decode(bytes.clone()).map(|status| (format!("{status:?}"), status.encode())),
            "read" => ReadRequest::decode(bytes.clone()).map(|read| (format!("{read:?}"), read.encode())),
            _ => Batch::decode(bytes.clone()).map(|batch| (format!("{batch:?}"), batch.encode())),
        }
        .expect("it decodes");
        assert_eq!(encoded, bytes);
        meaning
    });
}

#[test]
fn a_clone_in_another_store_names_the_endpoint_of_each_inherited_segment() {
    let row = |(number, origin): (u32, &str)| {
        let (incarnation, shard, object, bytes, attached, detached) = Default::default();
        let value = Segment { incarnation, shard, object, bytes, attached, detached, origin: origin.to_owned() }.encode();
        Effect::Put { family: Family::Meta, key: record::segment_key(number), value }
    };
    let mut store = MapStore::default();
    (1..).zip(["", "bucket/grandparent", "https://north bucket/far"]).map(row).for_each(|row| store.apply(&row));
    let named = name_origins(&store, &|_| Some("https://east bucket/parent".to_owned())).expect("a map is readable");
    assert_eq!(named, [(1, "https://east bucket/parent"), (2, "https://east bucket/grandparent")].map(row));
}
