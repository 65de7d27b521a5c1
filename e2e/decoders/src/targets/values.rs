//! What clients bring along from other servers, and what nodes keep for them beside data.

use super::Target;
use crate::{
    Verdict,
    check::steady,
    meter::{FACTOR, bounded_by},
};
use bytes::Bytes;
use crc::{CRC_64_REDIS, Crc};
use strata_kv::{
    command::scripting::payload,
    connection::acl::{UserFile, Users},
    format::{
        library::{Library, LibraryFunction},
        rdb::{self, Dumped, Value},
    },
    view::notifications::Notifications,
};

/// What a value may take for each of its bytes: a byte of compressed strings becomes up to ninety, and two bytes of a packed collection an element of its own.
const PACKED_FACTOR: usize = 64 * FACTOR;

/// The version that a payload names, and its checksum: without them no mutation would get far.
fn with_end(bytes: &[u8]) -> Bytes {
    const CHECKSUM: Crc<u64> = Crc::<u64>::new(&CRC_64_REDIS);
    let summed = [bytes, &[10, 0]].concat();
    Bytes::from([&summed[..], &CHECKSUM.checksum(&summed).to_le_bytes()].concat())
}

fn without_end(payload: &[u8]) -> Vec<u8> {
    payload[..payload.len() - 10].to_vec()
}

pub(super) const DUMPED_VALUES: Target = Target {
    name: "dumped_values",
    from: "clients that RESTORE",
    sources: &["storage-node/kv/src/format/rdb/dumped.rs", "storage-node/kv/src/format/rdb/streams.rs"],
    play: |bytes| {
        let payload = with_end(bytes);
        let read = || Dumped::open(&payload, 1 << 20).and_then(|mut payload| payload.read().ok());
        let Some(value) = bounded_by(PACKED_FACTOR, bytes, read) else { return Verdict::Refused };
        let again = Dumped::open(&Bytes::from(rdb::dump(&value)), usize::MAX).expect("what we write is whole").read();
        assert!(again.is_ok(), "{value:?} is dumped, and reads back as {again:?}");
        Verdict::Taken
    },
    samples: || {
        let sample = |value: Value| without_end(&rdb::dump(&value));
        vec![
            ("string", sample(Value::String("hello".into()))),
            ("list", sample(Value::List(vec!["a".into(), "b".into()]))),
            ("sorted_set", sample(Value::SortedSet(vec![("Ada".into(), 1.5)]))),
        ]
    },
};

pub(super) const LIBRARIES: Target = Target {
    name: "libraries",
    from: "clients that load functions, and disks",
    sources: &["storage-node/kv/src/format/library.rs", "storage-node/kv/src/command/scripting/payload.rs"],
    play: |bytes| {
        let codes = bounded_by(PACKED_FACTOR, bytes, || payload::decode(&with_end(bytes), 1 << 20));
        let kept = steady(bytes, |bytes| Library::decode("name".into(), bytes), Library::encode);
        if codes.is_ok() { Verdict::Taken } else { kept }
    },
    samples: || {
        let function = LibraryFunction { name: "twice".into(), description: Some("x".into()), flags: vec!["no-writes".into()] };
        let library = Library { name: "name".into(), code: "#!lua name=name\n".into(), functions: vec![function] };
        vec![("kept", library.encode().to_vec()), ("dumped", b"\xf5\x03abc".to_vec())]
    },
};

pub(super) const USERS: Target = Target {
    name: "users",
    from: "disks, and other nodes",
    sources: &[
        "storage-node/kv/src/connection/acl.rs",
        "storage-node/kv/src/connection/acl/file.rs",
        "storage-node/kv/src/connection/acl/parsed.rs",
        "storage-node/kv/src/view/notifications.rs",
    ],
    play: |bytes| {
        let _ = Notifications::parse(bytes).map(|chosen| assert!(Notifications::parse(chosen.to_string().as_bytes()).is_some()));
        // A user has a yes or no for each command, whatever the text says.
        let _ = bounded_by(PACKED_FACTOR, bytes, || UserFile::parse(bytes));
        let Ok(users) = bounded_by(PACKED_FACTOR, bytes, || Users::parse(bytes)) else { return Verdict::Refused };
        let text = users.lines().collect::<Vec<_>>().join(&b'\n');
        assert!(Users::parse(&text).is_ok_and(|again| again == users), "the users read back as they were written");
        Verdict::Taken
    },
    samples: || {
        let line = |text: &str| text.as_bytes().to_vec();
        vec![
            ("default", line("user default on nopass ~* &* +@all")),
            ("rules", line("user default off\nuser ada on ~cache:* %R~x resetchannels -@all +get (~y +@write)")),
        ]
    },
};
