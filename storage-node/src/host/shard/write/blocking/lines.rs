//! The lines in which blocked commands stand.
//!
//! A *line* holds the commands that want the same thing of the same key. It is ordered so that, if there is nothing for one command, there is
//! nothing for those behind it. A command with several keys stands in several lines.

use super::WaitingPlace;
use bytes::Bytes;
use strata_kv::{
    StreamId,
    command::Call,
    format::record::{self, Keyspace},
};

/// What a command wants of a key.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Want {
    #[default]
    ListElement,
    SortedSetMember,
    StreamEntry,
    /// An entry that the consumer group of this name has not had yet.
    GroupEntry(Bytes),
    Lock,
}

/// Where a command stands in one line. The default is the lowest position.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    /// The meta key, or the key of the lock's record.
    pub(super) key: Bytes,
    pub(super) want: Want,
    /// The id after which XREAD reads. Readers take nothing from each other, so the lowest id can go first.
    after: StreamId,
    pub(super) place: WaitingPlace,
}

impl Position {
    /// The positions of a call that has found nothing.
    pub(super) fn all_of(call: &Call, keyspace: Keyspace, place: WaitingPlace) -> Vec<Position> {
        let count = call.key_positions().count();
        let (want, awaited) = match call.spec.name {
            // The second key of a move is its destination.
            "blmove" | "brpoplpush" => (Want::ListElement, 1),
            "bzpopmin" | "bzpopmax" | "bzmpop" | "await|zset" => (Want::SortedSetMember, count),
            "xread" => (Want::StreamEntry, count),
            "xreadgroup" => (Want::GroupEntry(group_of(call)), count),
            "lock" => (Want::Lock, count),
            _ => (Want::ListElement, count),
        };
        let position = |index: usize| {
            let key = keyspace.meta_key(&call.arguments[index]);
            let key = if want == Want::Lock { record::lock_key(&key) } else { key };
            let after = if want == Want::StreamEntry { read_after(&call.arguments[index + count]) } else { StreamId::ZERO };
            Position { key, want: want.clone(), after, place }
        };
        call.key_positions().take(awaited).map(position).collect()
    }

    /// A position before all lines of a key.
    pub(super) fn before(key: &Bytes) -> Position {
        Position { key: key.clone(), ..Position::default() }
    }

    /// A position behind all commands of this line.
    pub(super) fn end_of_line(&self) -> Position {
        Position { after: StreamId::MAX, place: WaitingPlace { since_ms: u64::MAX, arrival: u64::MAX }, ..self.clone() }
    }
}

/// Any entry satisfies `+`, and none satisfies `$`, which the client's node replaces by an id.
fn read_after(id: &[u8]) -> StreamId {
    if id == b"$" { StreamId::MAX } else { StreamId::parse(id, 0).unwrap_or(StreamId::ZERO) }
}

/// The group of a well-formed XREADGROUP. If it names several, the last one counts.
fn group_of(call: &Call) -> Bytes {
    let (mut words, mut group) = (call.arguments.iter(), None);
    while let Some(word) = words.next().filter(|word| !word.eq_ignore_ascii_case(b"streams")) {
        if word.eq_ignore_ascii_case(b"group") {
            group = words.next();
            let _consumer = words.next();
        }
    }
    group.cloned().unwrap_or_default()
}
