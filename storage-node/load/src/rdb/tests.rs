use super::*;
use std::{fmt::Write as _, path::Path};
use strata_kv::format::rdb::kind;

fn file(name: &str) -> Vec<u8> {
    std::fs::read(Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata").join(name)).expect("it is there")
}

fn rows(bytes: &[u8], options: Options) -> (Vec<Row>, Option<InputError>, BTreeMap<&'static str, u64>) {
    let mut rows = Rows::new(bytes, options);
    let mut read = Vec::new();
    let mut failed = None;
    for row in rows.by_ref() {
        match row {
            Ok(row) => read.push(ordered(row)),
            Err(error) => failed = Some(error),
        }
    }
    read.sort_by(|one, other| one.key.cmp(&other.key));
    (read, failed, rows.skipped().clone())
}

/// Redis gives neither fields nor members an order in its files.
fn ordered(mut row: Row) -> Row {
    match &mut row.value {
        Value::String(_) | Value::Dumped(_) | Value::Library(_) | Value::Deleted => {}
        Value::Hash(fields) => fields.sort(),
        Value::SortedSet(members) => members.sort_by(|(one, _), (other, _)| one.cmp(other)),
    }
    row
}

const SKIPPING: Options = Options { database: None, skips_unsupported: true };

/// A file of one key `k`, without a checksum.
fn file_of(kind: u8, value: &[u8]) -> Vec<u8> {
    [b"REDIS0009", &[kind, 1, b'k'][..], value, &[0xff], &[0; 8]].concat()
}

#[test]
fn a_file_of_redis_7_is_read_in_all_its_encodings() {
    let (rows, failed, skipped) = rows(&file("redis-7.0.rdb"), Options::default());
    assert_eq!((failed, skipped.len()), (None, 0));
    let mut text = String::new();
    for Row { key, value, expire_ms, .. } in rows {
        let shown = |bytes: &Bytes| {
            let (begin, length) = (bytes.slice(..bytes.len().min(40)), bytes.len());
            if length > 40 { format!("{begin:?} and more, {length} bytes") } else { format!("{begin:?}") }
        };
        let _ = write!(text, "{} {expire_ms:?}", shown(&key));
        let _ = match value {
            Value::String(value) | Value::Dumped(value) | Value::Library(value) => writeln!(text, " {}", shown(&value)),
            Value::Deleted => panic!("no RDB file deletes a key"),
            Value::Hash(fields) => {
                writeln!(
                    text,
                    "{}",
                    fields.iter().map(|(field, value)| format!("\n    {} = {}", shown(field), shown(value))).collect::<String>()
                )
            }
            Value::SortedSet(members) => {
                writeln!(text, "{}", members.iter().map(|(member, score)| format!("\n    {score} {}", shown(member))).collect::<String>())
            }
        };
    }
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata/redis-7.0.txt");
    strata_golden::expect_all([strata_golden::compare(path, &text)]);
}

#[test]
fn packed_values_of_redis_6_are_read() {
    // name = "Ada", then a number in each of its lengths.
    let elements: [&[u8]; 8] = [
        b"\x00\x04name",
        b"\x06\x40\x03Ada",
        b"\x05\xf1",
        b"\x02\xfe\xfb",
        b"\x03\xc0\x60\xf0",
        b"\x04\xf0\x70\x11\x01",
        b"\x05\xd0\x00\x5e\xd0\xb2",
        b"\xfe\x06\x00\x00\x00\xe0\x00\x70\x32\x86\xd0\xf7\xff\xff",
    ];
    let body = elements.concat();
    let length = (10 + body.len() + 1) as u32;
    let list = [&length.to_le_bytes()[..], &[0; 4], &8_u16.to_le_bytes(), &body, &[0xff]].concat();
    let file = file_of(kind::HASH_ZIPLIST, &[&[length as u8], &list[..]].concat());
    let (rows, failed, _) = rows(&file, Options::default());
    assert_eq!(failed, None);
    let fields = [("name", "Ada"), ("0", "-5"), ("-4000", "70000"), ("-1294967296", "-9000000000000")];
    let expected = Value::Hash(fields.map(|(field, value)| (Bytes::from(field), Bytes::from(value))).to_vec());
    assert_eq!(rows, [ordered(Row { database: 0, key: "k".into(), value: expected, expire_ms: None })]);
}

#[test]
fn lists_sets_streams_and_libraries_are_rows() {
    let (read, failed, skipped) = rows(&file("redis-7.0-all-types.rdb"), Options::default());
    assert_eq!((failed, skipped.len()), (None, 0));
    let count = |kind| read.iter().filter(|row| matches!(&row.value, Value::Dumped(payload) if payload[0] == kind)).count();
    assert_eq!([kind::LIST, kind::SET, kind::STREAM_2].map(count), [2, 4, 1]);
    assert_eq!(read.iter().filter(|row| matches!(row.value, Value::Library(_))).count(), 1);
}

#[test]
fn what_nodes_lack_is_refused_by_name_or_counted() {
    let bytes = file_of(kind::MODULE, &[9, 5, 1, b'v', 0]);
    let error = rows(&bytes, Options::default()).1.expect("it has the value of a module").to_string();
    assert!(error.contains("\"k\" holds what nodes do not support (module value)") && error.contains("--skip-unsupported"), "{error}");
    assert_eq!(rows(&bytes, SKIPPING), (Vec::new(), None, [("module value", 1)].into()));
}

#[test]
fn keys_stay_in_their_databases_unless_one_is_chosen() {
    let bytes = file("redis-7.0-databases.rdb");
    let all: Vec<_> = rows(&bytes, Options::default()).0.into_iter().map(|row| (row.database, row.key)).collect();
    assert_eq!(all, [(3, "elsewhere".into()), (0, "here".into())]);
    for (database, key) in [(0, "here"), (3, "elsewhere")] {
        let (rows, failed, _) = rows(&bytes, Options { database: Some(database), ..Options::default() });
        assert_eq!((rows.len(), rows[0].database, rows[0].key.clone(), failed), (1, 0, Bytes::from(key), None));
    }
}

#[test]
fn every_damage_of_a_file_is_noticed() {
    let whole = file("redis-7.0.rdb");
    for length in 0..whole.len() {
        assert!(rows(&whole[..length], Options::default()).1.is_some(), "{length} of {} bytes", whole.len());
    }
    for at in 0..whole.len() {
        let mut damaged = whole.clone();
        damaged[at] ^= 1;
        assert!(rows(&damaged, SKIPPING).1.is_some(), "byte {at} is another");
    }
    assert!(rows(&[&whole[..], b"more"].concat(), Options::default()).1.is_some());
}

#[test]
fn only_the_end_mark_of_a_piped_transfer_may_follow_the_checksum() {
    let (whole, mark) = (file("redis-7.0.rdb"), "0123456789abcdef0123456789abcdef01234567");
    let with = |end: &str| rows(&[&whole[..], end.as_bytes()].concat(), Options::default());
    assert_eq!(with(mark), with(""));
    for end in [&mark[1..], &format!("{mark}0"), &format!("{mark}\r\nREDIS"), &mark.replace('a', "x")] {
        assert!(with(end).1.is_some_and(|error| error.message.contains("bytes follow the checksum")), "{end}");
    }
}

#[test]
fn a_file_that_is_no_row_of_ours_says_why() {
    for (file, named) in [
        (b"REDIS0080".to_vec(), "version 80"),
        (b"RADIS0009".to_vec(), "no RDB file"),
        (file_of(99, b""), "type that this build does not know, 99"),
        (file_of(kind::STRING, &[0x82]), "no length begins with 0x82"),
        (file_of(kind::STRING, &[0xc3, 2, 50, 0x20, 0]), "does not decompress"),
        (file_of(kind::HASH_LISTPACK, &[9, 9, 0, 0, 0, 1, 0, 5, 1, 0xff]), "without a value"),
        (file_of(kind::STRING, &[0x81, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff]), "ends early"),
    ] {
        let error = rows(&file, Options::default()).1.expect("it is none").to_string();
        assert!(error.starts_with("byte ") && error.contains(named), "{error}");
    }
}
