use super::*;
use crate::{
    columns::Partition,
    table::testing::{Flags, line},
};
use std::io::BufReader;

fn load_below(text: &str, flags: &str, partitions: &[Partition]) -> Result<Vec<String>, String> {
    let (flags, mut seen) = (Flags::of(flags), Seen::default());
    // A small buffer ends in the middle of strings and escapes.
    let rows = Rows::new(BufReader::with_capacity(3, text.as_bytes()), Table { partitions, ..flags.table() }, &mut seen);
    let rows = rows.map(|row| row.map(line)).collect::<Result<_, _>>().map_err(|error| error.to_string())?;
    seen.finish(&flags.table.columns).map(|()| rows)
}

#[track_caller]
fn check(text: &str, flags: &str, expected: &[&str]) {
    assert_eq!(load_below(text, flags, &[]).expect("it can be loaded"), expected, "{text}");
}

#[test]
fn explicit_values_are_strings_hashes_and_sorted_sets() {
    for (text, expected) in [
        (r#"{"key": "a", "value": ""}"#, "a ''"),
        (r#"{"value": "\u00e9\n}\\", "key": "a\"b"}"#, "a\"b 'é\n}\\'"),
        (r#"{"key": "a", "value": "b", "ttl_seconds": 60}"#, "a 'b' @60001"),
        (r#"{"key": "a", "value": "b", "ttl_seconds": 630720000}"#, "a 'b' @630720000001"),
        (r#"{"key": "a", "value": "b", "expires_at": 1800000000, "ttl_seconds": null}"#, "a 'b' @1800000000000"),
        (r#"{"key_base64": "YQ==", "value_base64": "/w=="}"#, "a '\\xff'"),
        (r#"{"key": "a", "hash": {"g": "w", "f": "u", "f": "v"}}"#, "a f=v g=w"),
        (r#"{"key": "a", "hash_base64": {"Zg==": "dg=="}}"#, "a f=v"),
        (r#"{"key": "a", "sorted_set": {"m": 1, "n": null}}"#, "a m:1"),
        (r#"{"key": "a", "sorted_set_base64": {"bQ==": -1.5e3}}"#, "a m:-1500"),
        (r#"{"key": "a", "key_base64": null, "value": "b", "hash": null}"#, "a 'b'"),
        (r#"{"key": "a", "value": null, "hash": {"age": 36, "city": null}}"#, "a age=36"),
    ] {
        check(text, "", &[expected]);
    }
}

#[test]
fn numbers_and_booleans_are_stored_as_in_parquet() {
    check(r#"{"key": 1, "value": 5}"#, "", &["1 '5'"]);
    let text = r#"{"key": -7, "id": 123456789012345678901234567890, "age": 36.0, "price": 12.50, "small": 1e-7, "on": true, "hash": "0f"}"#;
    check(text, "", &["-7 id=123456789012345678901234567890 age=36 price=12.50 small=0.0000001 on=true hash=0f"]);
}

#[test]
fn a_time_to_live_may_be_a_float_or_missing() {
    let text =
        ["3600.0", "0.5", "null", "NaN", "\"NaN\""].map(|ttl| format!("{{\"key\":\"a\",\"value\":\"NaN\",\"ttl_seconds\":{ttl}}}\n"));
    check(&text.concat(), "", &["a 'NaN' @3600001", "a 'NaN' @501", "a 'NaN'", "a 'NaN'", "a 'NaN'"]);
}

#[test]
fn flags_choose_columns_that_some_rows_leave_out() {
    let text = "{\"id\": 7, \"name\": \"Ada\", \"tags\": [{}], \"until\": 1893456000000}\n{\"id\": 8}";
    let flags = "--key-column id --key-prefix u: --field-columns name,id --expires-at-column until --time-unit ms";
    check(text, flags, &["u:7 name=Ada id=7 @1893456000000", "u:8 id=8"]);
    check(r#"{"id": 7, "hash": {"f": "v"}}"#, "--key-column id --key-prefix u:", &["u:7 f=v"]);
}

#[test]
fn partitions_are_columns_but_leave_explicit_values_alone() {
    let city = [Partition { column: "city".into(), value: Some("Rome".into()) }];
    for (text, flags, expected) in [
        (r#"{"key": "a", "name": "Ada"}"#, "", "a name=Ada city=Rome"),
        (r#"{"key": "a"}"#, "", "a city=Rome"),
        (r#"{"key": "a", "value": "b"}"#, "", "a 'b'"),
        (r#"{"key": "a", "value": "b"}"#, "--field-columns value,city", "a value=b city=Rome"),
    ] {
        assert_eq!(load_below(text, flags, &city), Ok(vec![expected.to_owned()]));
    }
    let until = [Partition { column: "expires_at".into(), value: Some("2031-01-01".into()) }];
    assert_eq!(load_below(r#"{"key": "a", "value": "b", "ttl_seconds": 1}"#, "", &until), Ok(vec!["a 'b' @1001".to_owned()]));
}

#[test]
fn the_layout_of_the_objects_does_not_matter() {
    let (a, b) = (r#"{"key": "a", "value": "1"}"#, r#"{"key": "b", "value": "2"}"#);
    let indented = format!("{a}\n{b}").replace(", ", ",\n  ").replace('{', "{\n  ");
    for text in [format!("{a}\r\n \r\n{b}\r\n\r\n"), format!("{a}\r{b}"), format!("[{a},{b}]"), format!("{a}\n\u{feff}{b}"), indented] {
        check(&text, "", &["a '1'", "b '2'"]);
    }
}

#[test]
fn a_mistake_is_named_with_its_place_and_remedy() {
    const GOOD: &str = "{\"key\": \"a\", \"value\": \"b\"}\r\n\n";
    for (text, flags, named) in [
        ("{", "", "line 1: the file ends inside"),
        (&format!("[{GOOD}"), "", "the file ends inside"),
        (&format!("{GOOD}{{\"key\": \"c\"\n{GOOD}"), "", "line 3: the object is not closed"),
        (&format!("{GOOD}{{\"key\": \"c\n{GOOD}"), "", "line 3: a string is not closed"),
        (&format!("{GOOD}// note"), "", "line 3: expected a JSON object, and found `/`"),
        (&format!("[{GOOD}, {{\"key\": \"c\"}}]"), "", "row 2: give exactly one of"),
        (&format!("{GOOD}{{\"key\": \"c\", \"value\": \"d\", \"name\": \"e\"}}"), "", "line 3: unknown field `name`"),
        (&format!("{{\"key\": \"c\", \"vaule\": \"d\"}}\n{GOOD}"), "", "line 2: unknown field `vaule`"),
        (GOOD, "--ttl-column tll", "no row has the column \"tll\": correct --ttl-column"),
        (r#"{"key": "a", "value": "b",}"#, "", "not valid JSON"),
        (r#"{"value": "b"}"#, "", "no column \"key\": choose one of value with --key-column"),
        (r#"{"key": "a", "key_base64": "YQ==", "value": "b"}"#, "", "give the key"),
        (r#"{"key": "a", "value": "b", "value": "c"}"#, "", "duplicate field `value`"),
        (r#"{"key": "a", "value": "b", "hash": {"f": "v"}}"#, "", "give exactly one of"),
        (r#"{"key": "a", "hash": {"f": "v"}, "ttl": 5}"#, "", "unknown field `ttl`"),
        (r#"{"key": "a", "value": "b", "ttl": 5}"#, "", "\"ttl\" looks like an expire time"),
        (r#"{"key": "a", "value": "b", "ttl_ms": 5}"#, "--ttl-column ttl_ms", "give --time-unit ms"),
        (r#"{"key": "a", "value": null}"#, "", "column \"value\" is null"),
        (r#"{"key": 7.0, "value": "b"}"#, "", "floating-point keys"),
        (r#"{"key": "a", "value": [1]}"#, "", "column \"value\" is an object or an array"),
        (r#"{"key": "a", "value": "\ud800"}"#, "", "surrogate"),
        (r#"{"key": "a", "value": "b", "ttl_seconds": -5}"#, "", "is not a time to live"),
        (r#"{"key": "a", "value": "b", "expires_at": 1893456000000}"#, "", "after the year 9999"),
        (r#"{"key": "a", "value": "b", "ttl_seconds": 5, "expires_at": 5}"#, "", "set only one of them"),
        (r#"{"key": "a", "value_base64": "?"}"#, "", "value_base64 is no base64"),
        (r#"{"key": "a", "sorted_set": {"m": "NaN"}}"#, "", "write a number"),
        (r#"{"key": "a", "hash": {}}"#, "", "has no members"),
        (r#"{"key": {"0": "a"}, "value": {"0": "b"}}"#, "", "orient=\"records\""),
    ] {
        let error = load_below(text, flags, &[]).expect_err(text);
        assert!(error.contains(named), "{text}: {error}");
    }
}
