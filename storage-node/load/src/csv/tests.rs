use super::*;
use crate::table::testing::{Flags, line};
use proptest::prelude::*;
use std::io::{BufReader, Read as _};

fn load(input: impl BufRead, flags: &str) -> Result<(Vec<String>, LeftOut), InputError> {
    let flags = Flags::of(flags);
    let Some(mut rows) = Rows::open(input, flags.table(), &flags.csv)? else { return Ok(Default::default()) };
    Ok((rows.by_ref().map(|row| row.map(line)).collect::<Result<_, _>>()?, rows.left_out()))
}

#[track_caller]
fn check(text: &str, flags: &str, expected: &[&str]) -> LeftOut {
    let (rows, left_out) = load(text.as_bytes(), flags).unwrap_or_else(|error| panic!("{text:?}: {error}"));
    assert_eq!(rows, expected, "{text:?}");
    left_out
}

#[test]
fn each_way_to_save_a_table_gives_the_same_rows() {
    const PLAIN: &str = "key,value,ttl_seconds\n007,1.50,60\nb,NULL,\n";
    let changed = |from: &str, to: &str| PLAIN.replace(from, to);
    for text in [
        PLAIN.to_owned(),
        PLAIN.trim_end().to_owned(),
        changed(",", ";"),
        changed(",", "\t"),
        changed(",", "|"),
        changed(",", ", "),
        changed(",", ", ").replace(" NULL", "\"NULL\""),
        changed("\n", "\r\n"),
        changed("\n", "\r"),
        changed("\n", ",\n"),
        changed("\n", "\n\n,,\n  \n"),
        changed("key,value,ttl_seconds", "Key ,VALUE ,TTL Seconds"),
        format!("sep=:\n{}", changed(",", ":")),
        format!("\"sep=;\"\r\n{}", changed(",", ";")),
        "\"key\",\"value\",\"ttl_seconds\"\n\"007\",\"1.50\",\"60\"\n\"b\",\"NULL\",\"\"".to_owned(),
    ] {
        assert_eq!(check(&text, "", &["007 '1.50' @60001", "b 'NULL'"]), LeftOut::default());
    }
}

#[test]
fn titles_repeated_headers_and_an_index_are_left_out_and_counted() {
    let text = "Users; March,,\n,,\n# Source: a, b, c\n,key,value\n0,a,x\n\u{feff}\"\",key,value\n0,b,y\n";
    assert_eq!(check(text, "", &["a 'x'", "b 'y'"]), LeftOut { title_lines: 2, headers: 1, has_index: true });
}

#[test]
fn values_are_stored_byte_for_byte() {
    let text = "key,value\n a , x \nb,\"1,2\r\n\"\"3\"\"\"\nc,5\" disk\nd,\ne,C:\\new\nf,é\0";
    check(text, "", &[" a  ' x '", "b '1,2\r\n\"3\"'", "c '5\" disk'", "d ''", "e 'C:\\new'", "f 'é\0'"]);
    assert_eq!(load(&b"key,value\na,\xe9"[..], "--encoding bytes").map(|(rows, _)| rows), Ok(vec!["a '\\xe9'".to_owned()]));
    let error = load(&b"key,value\na,\xe9"[..], "").expect_err("it is Windows-1252").to_string();
    assert!(error.starts_with("line 2: column \"value\" is not valid UTF-8") && error.contains("--encoding"), "{error}");
}

#[test]
fn an_empty_field_is_left_out_of_its_hash() {
    check("key,name,city\na,,\"\"\n", "", &["a city="]);
    check("\"key\",\"name\",\"city\"\n\"a\",\"Ada\",\"\"\n", "", &["a name=Ada"]);
}

#[test]
fn flags_say_what_the_file_does_not() {
    check(
        "ID;Name;Until\n7;Ada;2030-01-01\n",
        "--key-column id --key-prefix u: --expires-at-column until",
        &["u:7 Name=Ada @1893456000000"],
    );
    check("key,Name,age\na,Ada,36\n", "--field-columns name,AGE", &["a Name=Ada age=36"]);
    check("a\tx,y,z\n", "--column-names key,value", &["a 'x,y,z'"]);
    check("Old,New\na,x\n", "--column-names key,value --skip-lines 1", &["a 'x'"]);
    check("Details,Values\nkey,value\nkey,x\n", "--skip-lines 1", &["key 'x'"]);
    check("key value\na x\n", "--separator=\u{1} --column-names key --value-column key --skip-lines 1", &["a x 'a x'"]);
    check("key, value\na, x\nb,y\n", "--separator ,", &["a ' x'", "b 'y'"]);
    check("key,value\na,\"say \\\"x\\\", \\\\\"\n", "--quotes backslash", &["a 'say \"x\", \\'"]);
    check("key\tvalue\na\t\"x\n", "--quotes none", &["a '\"x'"]);
    check("\"first\nname\",key\nAda,a\n", "", &["a first\nname=Ada"]);
    check("\n\n", "", &[]);
}

#[test]
fn marks_of_joined_files_and_spaces_in_quoted_names_change_nothing() {
    check("a,x\n\u{feff}b,y\n\u{feff}\"c\",z\n", "--column-names key,value", &["a 'x'", "b 'y'", "c 'z'"]);
    check("key,\"name, full\"\na,Ada\nb, Bea\n", "", &["a name, full=Ada", "b name, full= Bea"]);
}

#[test]
fn a_row_that_resembles_the_header_is_not_dropped() {
    check("key\na\nKEY\n", "--value-column key", &["a 'a'", "KEY 'KEY'"]);
    let error = load(&b"key,value\na,1\nb,2\nc,3\nd,4\nKEY,VALUE\n"[..], "").expect_err("it may be a row or a header").to_string();
    assert!(error.starts_with("line 6: ") && error.contains("spelling"), "{error}");
}

#[test]
fn days_since_1970_do_not_pass_for_expired_rows() {
    let (days, flag) = ("key,value,expiry_day\na,x,21915\n", "--expires-at-column expiry_day");
    let error = load(days.as_bytes(), flag).expect_err("the unit is not given").to_string();
    assert!(error.contains("--time-unit d"), "{error}");
    load(days.replace("21915", "30").as_bytes(), flag).expect_err("a few days are no seconds either");
    check(days, &format!("{flag} --time-unit d"), &["a 'x' @1893456000000"]);
    check(&days.replace("21915", "1893456000"), flag, &["a 'x' @1893456000000"]);
}

#[test]
fn a_time_to_live_that_is_given_as_an_expire_time_names_its_flag() {
    for (column, number, is_ttl) in [
        ("expiry_days", 30, true),
        ("expiry_days", 3_650, true),
        ("expiry_ms", 60_000, true),
        ("expiry", 86_400, true),
        ("expiry_days", 21_915, false),
    ] {
        let rows = format!("key,value,{column}\na,x,{number}\n");
        let error = load(rows.as_bytes(), &format!("--expires-at-column {column}")).expect_err(column).to_string();
        assert_eq!(error.contains("--ttl-column"), is_ttl, "{error}");
    }
}

#[test]
fn a_time_in_the_1970s_needs_a_unit_whatever_its_column_is_called() {
    let rows = |time: &str| format!("key,value,expires_at\na,x,{time}\n");
    for time in ["2030", "21915", "20300131"] {
        let error = load(rows(time).as_bytes(), "").expect_err(time).to_string();
        assert!(error.contains("--time-unit"), "{error}");
        check(&rows(time), "--time-unit s", &[&format!("a 'x' @{time}000")]);
    }
    check(&rows("1"), "", &["a 'x' @1000"]);
    check(&rows("1970-01-02"), "", &["a 'x' @86400000"]);
}

#[test]
fn rounded_keys_and_escaped_backslashes_are_counted() {
    let (flags, text) = (Flags::of(""), "key,value\n7.0,a\n1.23457E+15,a\n7,a\nv1.0,\"C:\\\\dir,x\"\n8,\\\\host\n");
    let mut rows = Rows::open(text.as_bytes(), flags.table(), &flags.csv).expect("it has a header").expect("it has rows");
    assert_eq!(rows.by_ref().flatten().count(), 5);
    assert_eq!(rows.doubts(), Doubts { rounded_keys: 2, escaped_rows: 1, lasting_keys: 0 });
}

#[test]
fn what_is_ambiguous_or_broken_is_named_with_its_line_and_remedy() {
    for (text, flags, named) in [
        ("a,x\nb,y\n", "", "line 1: there is no column \"key\": choose one of a, x with --key-column"),
        ("a,x\nb,y\n", "", "--column-names"),
        ("a,x\nkey,y\nb,z\n", "", "line 1: it looks like a row, but the column \"key\" is only named in line 2: give --skip-lines 1"),
        ("Key,ABC\nkey,value\na,x\n", "", "--skip-lines 0 or --skip-lines 1"),
        ("a;key;b,key,c\n", "", "the separator may be `,` or `;`: choose one with --separator"),
        ("a,b;c\n", "--column-names key,value", "--separator"),
        ("key, value\na, x\nb,y\n", "", "line 3: no space follows"),
        ("key | value\na   | x\n", "", "aligned with spaces"),
        ("key,value\ra,\"x\ry\"\r\nb,1,5\r", "", "line 4: the row has 3 fields, but 2 columns"),
        ("key,name,city\na,Ada\n", "", "line 2: the row has 2 fields"),
        ("key,value\na,\"x\nb,y\n", "", "line 2: field 2 begins with a quote that does not close"),
        ("key,value\na,\"x\nb,\"y\"\n", "", "line 2: field 2 begins with a quote that does not close"),
        ("key,value\na,\"say \\\"x\\\"\"\n", "", "--quotes backslash"),
        ("key,name,name\na,b,c\n", "", "two columns are named \"name\""),
        ("key,,value\na,b,c\n", "", "line 2: column 2 has a value but no name"),
        ("key,value\n,x\n", "", "line 2: column \"key\" is empty"),
        ("key,value,TTL\na,x,5\n", "", "\"TTL\" looks like an expire time"),
        ("key;value;ttl_seconds\na;x;3.600\n", "", "may separate thousands"),
        ("key\tvalue\tttl_seconds\na\tx\t86.400\n", "", "may separate thousands"),
        ("key,value,ttl_seconds,expires_at\na,x,86400,\n", "--time-unit ms", "is named as seconds"),
        ("_id,ID,name\n1,2,a\n", "--key-column id", "may be the column \"_id\" or \"ID\""),
        ("key,value\na,1\nb,2\nc,3\nd,4\nvalue,key\n5,e\n", "", "line 6: it is a header with the columns in another order"),
        ("key;value;ttl_seconds\na;x;3600,5\n", "", "is not a time to live"),
        ("key,value,expires_at\na,x,01/02/2030\n", "", "is \"01/02/2030\""),
    ] {
        let error = load(text.as_bytes(), flags).expect_err(text).to_string();
        assert!(error.contains(named), "{text:?}: {error}");
    }
}

#[test]
fn an_open_quote_in_an_endless_file_is_refused() {
    let error = load(BufReader::new(b"key,value\na,\"".chain(std::io::repeat(b'x'))), "").expect_err("the row has no end");
    assert!(error.to_string().starts_with("line 2: the row has 134217728 bytes or more"), "{error}");
}

proptest! {
    #[test]
    fn quoted_values_come_back_wherever_a_buffer_ends(values in prop::collection::vec("[a\",;\r\n \\\\é]{0,300}", 1..5), buffer in 1_usize..9) {
        let text: String = values.iter().map(|value| format!("k,\"{}\"\r\n", value.replace('"', "\"\""))).collect();
        let separator = Separator { byte: b',', has_space: false };
        let mut records = Records::new(BufReader::with_capacity(buffer, text.as_bytes()), separator, Quotes::Double, 1);
        for value in &values {
            prop_assert_eq!(records.read(), Ok(true));
            prop_assert_eq!(records.fields().collect::<Vec<_>>(), [b"k", value.as_bytes()]);
        }
        prop_assert_eq!(records.read(), Ok(false));
    }
}
