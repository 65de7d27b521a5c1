use super::*;
use crate::{
    folder,
    table::testing::{Flags, line},
};

fn load(files: &[(&str, &[u8])], flags: &str) -> Result<Vec<String>, String> {
    load_with_doubts(files, flags).map(|(rows, _)| rows)
}

/// The rows of a folder with these files. Reading them must give the digest that summing them gives.
fn load_with_doubts(files: &[(&str, &[u8])], flags: &str) -> Result<(Vec<String>, Doubts), String> {
    let (parent, flags) = (tempfile::tempdir().expect("a folder"), Flags::of(flags));
    let folder = parent.path().join("rows");
    for (name, bytes) in files {
        let path = folder.join(name);
        fs::create_dir_all(path.parent().expect("it is in the folder")).and_then(|()| fs::write(&path, bytes)).expect("a file");
    }
    let inputs = || Inputs {
        rdb: rdb::Options::default(),
        table: &flags.table,
        csv: &flags.csv,
        now_ms: 1,
        spool: parent.path().join("spool"),
        digest: Sha256::new(),
        left_out: BTreeMap::new(),
        doubts: Default::default(),
    };
    let input = Input { name: "rows".to_owned(), parts: folder::parts(&folder).expect("it has files") };
    let (mut reading, mut summing, mut rows) = (inputs(), inputs(), Vec::new());
    let mut take = |row| {
        rows.push(line(row));
        Ok(())
    };
    reading.read(&input, &mut take).and_then(|()| summing.sum(&input)).map_err(|error| error.to_string())?;
    assert_eq!(reading.digest.finalize(), summing.digest.finalize());
    Ok((rows, reading.doubts))
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).and_then(|()| encoder.finish()).expect("memory takes it")
}

fn zstd(bytes: &[u8]) -> Vec<u8> {
    zstd::encode_all(bytes, 1).expect("memory takes it")
}

#[test]
fn every_format_may_be_compressed_in_one_piece_or_in_several() {
    let testdata = |name: &str| fs::read(Path::new(env!("CARGO_MANIFEST_DIR")).join("testdata").join(name)).expect("it is there");
    let utf16: Vec<u8> = "\u{feff}key\tvalue\r\na\té\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    for (plain, first) in [
        ("\u{feff}{\"key\": \"a\", \"value\": \"x\"}\n".into(), "a 'x'"),
        (utf16, "a 'é'"),
        (testdata("parquet/snappy.parquet"), "a 'first' @60001"),
        (testdata("redis-7.0-databases.rdb"), "here"),
    ] {
        let expected = load(&[("file", &plain)], "").expect("it can be loaded");
        assert!(expected[0].starts_with(first), "{expected:?}");
        for compress in [gzip, zstd] {
            let (one, other) = plain.split_at(plain.len() / 2);
            for file in [compress(&plain), [compress(one), compress(other)].concat()] {
                assert_eq!(load(&[("file", &file)], "").as_ref(), Ok(&expected));
            }
        }
    }
}

#[test]
fn a_compressed_file_that_is_cut_short_is_refused() {
    let text: String = (0..20).map(|row| format!("{row},x\n")).collect();
    for file in [gzip, zstd].map(|compress| compress(format!("key,value\n{text}").as_bytes())) {
        for length in 4..file.len() {
            let error = load(&[("file", &file[..length])], "").expect_err("its end is missing");
            assert!(error.contains("cannot be decompressed"), "{length}: {error}");
        }
    }
}

#[test]
fn a_folder_of_spark_is_one_table() {
    let files: [(&str, &[u8]); 5] = [
        ("_SUCCESS", b""),
        ("city=Rome/.part-0.json.crc", b"crc\0"),
        ("city=Rome/part-0.json", b"{\"id\":1,\"name\":\"Ada\"}\n"),
        ("city=Rome/part-1.json", b""),
        ("city=Oslo/part-0.json.gz", &gzip(b"{\"id\":2,\"ttl\":1}\n")),
    ];
    assert_eq!(load(&files, "--key-column id --ttl-column ttl"), Ok(vec!["2 city=Oslo @1001".into(), "1 name=Ada city=Rome".into()]));
    assert_eq!(load(&[("city=Rome/part-0.csv", b"1,Ada\n")], "--column-names key,name"), Ok(vec!["1 name=Ada city=Rome".into()]));
    let mixed: [(&str, &[u8]); 2] = [("0", br#"{"key":1,"value":2,"unit":"m"}"#), ("1", br#"{"key":2,"value":2}"#)];
    assert!(load(&mixed, "").is_err_and(|error| error.contains("--field-columns")), "the second row may be a hash, too");
}

#[test]
fn keys_that_expire_in_decades_are_counted_unless_the_unit_is_given() {
    let files = [("rows.csv", &b"key,value,ttl_seconds\na,x,2592000000\nb,y,2592000\nc,z,\n"[..])];
    let lasting = |flags| load_with_doubts(&files, flags).map(|(_, doubts)| doubts.lasting_keys);
    assert_eq!((lasting(""), lasting("--time-unit s")), (Ok(1), Ok(0)));
}

#[test]
fn a_time_to_live_of_up_to_a_century_loads_as_seconds_with_a_warning() {
    let files = [("rows.csv", &b"key,value,ttl\na,x,630720000\nb,y,3155760000\nc,z,60\n"[..])];
    let (rows, doubts) = load_with_doubts(&files, "--ttl-column ttl").expect("it needs no unit");
    assert_eq!(rows, ["a 'x' @630720000001", "b 'y' @3155760000001", "c 'z' @60001"]);
    let warning = doubts.to_string();
    for words in ["2 keys expire in more than 10 years", "--time-unit", "--expires-at-column"] {
        assert!(warning.contains(words), "{warning}");
    }
}

#[test]
fn a_marked_row_deletes_its_key_whatever_else_it_has() {
    let flags = "--delete-column gone";
    let csv = b"key,value,ttl_seconds,Gone\na,1,,\nb,,soon, TRUE\nc,3,,0.0\nd,4,,1\n";
    let json = b"{\"key\":\"a\",\"value\":1}\n{\"key\":\"b\",\"gone\":true}\n{\"key\":\"c\",\"value\":3,\"gone\":false}\n{\"key\":\"d\",\"x\":4,\"gone\":1}";
    for file in [&csv[..], json] {
        assert_eq!(load(&[("rows", file)], flags).expect("it is sound"), ["a '1'", "b deleted", "c '3'", "d deleted"]);
    }
    assert_eq!(load(&[("keys", b"key,gone\na,yes\n")], flags).expect("it needs no values"), ["a deleted"]);
    for (file, named) in [
        (&b"key,value,gone\na,1,D\n"[..], "line 2: column \"gone\" is \"D\": write true or 1"),
        (b"key,gone\na,no\n", "has no members"),
        (b"key,value,deleted\na,1,1\n", "--delete-column"),
        (b"{\"key\":\"a\",\"deleted\":true}", "correct --delete-column"),
        (b"key,value,ttl,gone\na,1,5,\n", "looks like an expire time"),
    ] {
        let error = load(&[("rows", file)], flags).expect_err("it is refused");
        assert!(error.contains(named), "{error}");
    }
}

#[test]
fn the_digest_of_a_build_without_deletions_is_that_of_earlier_releases() {
    let earlier =
        "Columns { key_column: None, key_prefix: None, value_column: None, field_columns: [], ttl_column: None, expires_at_column: None }";
    assert_eq!(format!("{:?}", Flags::of("").table.columns), earlier);
    assert_ne!(format!("{:?}", Flags::of("--delete-column gone").table.columns), earlier);
}
