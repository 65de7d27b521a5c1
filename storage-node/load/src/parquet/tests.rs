//! The files are written by pyarrow and pandas: `testdata/parquet/write.py`.

use super::*;
use crate::table::testing::{Flags, line};
use bytes::Bytes;

fn file(name: &str) -> Vec<u8> {
    std::fs::read(format!("{}/testdata/parquet/{name}.parquet", env!("CARGO_MANIFEST_DIR"))).expect("the file is in the repository")
}

/// Each row as `key value @expire_ms`, of a build that began at millisecond 1.
fn load(file: Vec<u8>, flags: &str) -> Result<Vec<String>, String> {
    Rows::open(Bytes::from(file), Flags::of(flags).table())?.map(|row| row.map(line)).collect()
}

#[track_caller]
fn check(name: &str, flags: &str, expected: &[&str]) {
    assert_eq!(load(file(name), flags).expect("it can be loaded"), expected, "{name} {flags}");
}

#[test]
fn a_key_and_a_value_are_a_string_in_every_compression() {
    for codec in ["none", "snappy", "zstd", "gzip", "lz4"] {
        check(codec, "", &["a 'first' @60001", "b ''", "c 'third' @1001"]);
    }
}

#[test]
fn other_columns_are_the_fields_of_a_hash() {
    let expected = "-7 bool=true u64=18446744073709551615 f32=0.1 f64=-2 price=-0.50 whole=120 bytes=\\xff\\x00 \
                    uuid=00000000-0000-0000-0000-0000000000ff date=1815-12-10 time=10:20:30 utc=1969-12-31T23:59:59.999999999Z \
                    local=2026-03-01T12:00:00.5";
    check("types", "", &[expected]);
}

#[test]
fn flags_choose_the_columns() {
    let flags = "--key-column id --key-prefix u: --field-columns name,id --ttl-column ttl";
    check("pandas", flags, &["u:7 name=Ada id=7 @60001", "u:8 id=8", "u:9 name=Grace id=9 @1501"]);
    let flags = "--key-column id --value-column id --expires-at-column until";
    check("pandas", flags, &["7 '7' @1893456000000", "8 '8'", "9 '9' @1893542400000"]);
    check("mistakes", "--value-column millis --expires-at-column expires_at", &["a '1893456000000' @1000"]);
}

#[test]
fn a_duration_has_the_unit_that_its_writer_noted() {
    for (name, column) in [("durations", "s"), ("durations", "ms"), ("durations", "us"), ("durations", "ns"), ("spark-intervals", "ttl")] {
        check(name, &format!("--value-column key --ttl-column {column}"), &["a 'a' @1800001", "b 'b'"]);
    }
    check("durations", "--value-column key --ttl-column float", &["a 'a' @1800001", "b 'b'"]);
    check("mistakes", "--value-column key --expires-at-column millis --time-unit ms", &["a 'a' @1893456000000"]);
}

#[test]
fn a_named_range_index_of_pandas_is_a_column_if_a_flag_names_it() {
    check("range-index", "--key-column id", &["30 name=a", "20 name=b", "10 name=c"]);
    check("range-index", "--key-column name --field-columns id", &["a id=30", "b id=20", "c id=10"]);
    check("range-index", "--key-column id --value-column id", &["30 '30'", "20 '20'", "10 '10'"]);
}

#[test]
fn a_mistake_is_named_with_its_remedy() {
    for (name, flags, named) in [
        ("none", "--key-column id", "there is no column \"id\": choose one of key, value, ttl_seconds with --key-column"),
        ("none", "--field-columns value,age", "there is no column \"age\""),
        ("none", "--ttl-column value", "row 1: column \"value\" is \"first\", which is not a time to live"),
        ("pandas", "--key-column name", "row 2: column \"name\" is null"),
        ("pandas", "--key-column ttl", "has floating-point keys"),
        // All its columns are null, and the index of pandas is no field.
        ("pandas", "--key-column id", "row 2: \"8\" has no members"),
        ("mistakes", "", "column \"tags\" is a list"),
        ("mistakes", "--value-column key", "set only one of them"),
        ("mistakes", "--value-column key --expires-at-column millis", "after the year 9999, so it is not in seconds"),
        ("durations", "--value-column key --expires-at-column ms", "is a duration, not an expire time"),
        ("pandas", "--key-column id --ttl-column until", "is a timestamp, not a time to live"),
        ("spark-intervals", "--value-column key --ttl-column months", "is an interval of months"),
        ("range-index", "--key-column name", "there is no column with values"),
        ("range-index-part", "--key-column id", "call reset_index()"),
        ("brotli", "", "brotli"),
    ] {
        let error = load(file(name), flags).expect_err("it has a mistake");
        assert!(error.contains(named), "{name} {flags}: {error}");
    }
}

#[test]
fn a_truncated_file_and_a_damaged_page_are_refused() {
    let mut bytes = file("none");
    for length in 0..bytes.len() {
        load(bytes[..length].to_vec(), "").expect_err("its footer is missing");
    }
    let value = bytes.windows(5).position(|window| window == b"first").expect("it is not compressed");
    bytes[value] ^= 1;
    assert!(load(bytes, "").expect_err("pages have checksums").contains("checksum"));
}

#[test]
fn no_flipped_bit_ends_the_process() {
    let whole = file("none");
    for bit in 0..whole.len() * 8 {
        let mut bytes = whole.clone();
        bytes[bit / 8] ^= 1 << (bit % 8);
        // Footers and page headers have no checksum, so some of these are files with other rows.
        drop(load(bytes, ""));
    }
}
