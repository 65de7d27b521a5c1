//! What bulk load reads: files that somebody else wrote.

use super::Target;
use crate::{
    Verdict,
    meter::{FACTOR, bounded_by},
};
use strata_load::{
    csv::{self, CsvOptions},
    encoding, json,
    rdb::{Options, Rows},
    row::{InputError, Row},
    table::{Table, TableOptions},
};

/// What an RDB file may take for each of its bytes: a byte of compressed strings becomes up to ninety, and two bytes of a packed collection an element of its own.
const PACKED_FACTOR: usize = 64 * FACTOR;

fn read_table(bytes: &[u8], read: impl FnOnce(Table<'_>) -> Option<Verdict>) -> Verdict {
    let table = Table { options: &TableOptions::default(), partitions: &[], now_ms: 1_700_000_000_000 };
    bounded_by(FACTOR, bytes, || read(table)).unwrap_or(Verdict::Refused)
}

fn verdict(rows: impl Iterator<Item = Result<Row, InputError>>) -> Verdict {
    for row in rows {
        let Ok(row) = row else { return Verdict::Refused };
        assert_eq!(row.check(), Ok(()), "a row that was read is one that nodes take");
    }
    Verdict::Taken
}

pub(super) const CSV_ROWS: Target = Target {
    name: "csv_rows",
    from: "files of rows",
    sources: &[
        "storage-node/load/src/csv.rs",
        "storage-node/load/src/csv/layout.rs",
        "storage-node/load/src/csv/records.rs",
        "storage-node/load/src/encoding.rs",
    ],
    play: |bytes| {
        read_table(bytes, |table| csv::Rows::open(encoding::decoded(bytes, None).ok()?, table, &CsvOptions::default()).ok()?.map(verdict))
    },
    samples: || {
        vec![
            ("plain", b"key,value,ttl_seconds\na,\"x,\"\"y\"\"\",PT30M\nb,,60\n".to_vec()),
            ("spreadsheet", b"\xef\xbb\xbfsep=;\r\nUsers;;\r\nKey; Name; Expires At\r\n7; Ada; 2030-01-01\r\n;;\r\n".to_vec()),
            ("utf16", "\u{feff}key\tvalue\r\na\tx\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect()),
        ]
    },
};

pub(super) const JSON_ROWS: Target = Target {
    name: "json_rows",
    from: "files of rows",
    sources: &[
        "storage-node/load/src/json.rs",
        "storage-node/load/src/json/members.rs",
        "storage-node/load/src/json/objects.rs",
        "storage-node/load/src/json/value.rs",
        "storage-node/load/src/expiry.rs",
    ],
    play: |bytes| read_table(bytes, |table| Some(verdict(json::Rows::new(bytes, table, &mut json::Seen::default())))),
    samples: || {
        vec![
            ("string", br#"{"key": "user:7", "value": "A\u0064a", "ttl_seconds": 3600}"#.to_vec()),
            ("hash", br#"{"key_base64": "AP8=", "hash_base64": {"AA==": "/w=="}, "expires_at": 1798761600}"#.to_vec()),
            ("sorted_set", br#"{"key": "scores", "sorted_set": {"Ada": 12.5, "Grace": -1e300}}"#.to_vec()),
            (
                "columns",
                br#"[{"key": 7, "age": 36.0, "on": true, "expires_at": "2030-01-01T00:00:00+01:00"}, {"key": 8, "age": 1}]"#.to_vec(),
            ),
        ]
    },
};

pub(super) const RDB_FILES: Target = Target {
    name: "rdb_files",
    from: "files of rows",
    sources: &[
        "storage-node/load/src/rdb.rs",
        "storage-node/rdb/src/lib.rs",
        "storage-node/rdb/src/input.rs",
        "storage-node/kv/src/format/rdb.rs",
        "storage-node/kv/src/format/rdb/packed.rs",
    ],
    play: |bytes| {
        let options = Options { database: Some(0), skips_unsupported: true };
        let rows = bounded_by(PACKED_FACTOR, bytes, || Rows::new(bytes, options).collect::<Result<Vec<_>, _>>());
        let Ok(rows) = rows else { return Verdict::Refused };
        assert!(rows.iter().all(|row| row.check().is_ok()), "a row that was read is one that nodes take");
        Verdict::Taken
    },
    samples: || {
        // As Redis 7.0 wrote them. Without their checksums, so that mutations get further.
        let unsummed = |bytes: &[u8]| [&bytes[..bytes.len() - 8], &[0; 8]].concat();
        vec![
            ("supported", unsummed(include_bytes!("../../../../storage-node/load/testdata/redis-7.0.rdb"))),
            ("unsupported", unsummed(include_bytes!("../../../../storage-node/load/testdata/redis-7.0-all-types.rdb"))),
            ("databases", unsummed(include_bytes!("../../../../storage-node/load/testdata/redis-7.0-databases.rdb"))),
        ]
    },
};
