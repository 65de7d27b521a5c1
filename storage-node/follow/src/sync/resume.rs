//! What `sync` leaves in the marker for a later run, and whether that run can go on from there.
//!
//! | field | value |
//! | --- | --- |
//! | `stream:RUN_ID` | replication id, selected database and slots of that primary, at its `offset` |
//! | `keys:RUN_ID` | its keys that are left out or in doubt; empty if they are too many |
//! | `libraries` | the names of the libraries that were copied |
//!
//! The first two are written in the same command as the offset. The target has every write up to there, and perhaps some later ones.

use crate::{limits::SAVED_BYTES_MAX, marker};
use bytes::{Bytes, BytesMut};
use std::collections::{BTreeMap, BTreeSet};
use strata_client::{
    Result,
    key::Key,
    server::{Libraries, Server},
    source::own_slots,
    wire::{self, Reply, Request},
};

/// Where an earlier run was with one primary.
pub struct Saved {
    pub replication_id: String,
    pub offset: u64,
    pub database: u64,
    pub left_out: BTreeMap<Key, String>,
    pub doubted: BTreeSet<Key>,
}

/// An earlier run that can be resumed.
pub struct Earlier {
    pub owner: String,
    pub libraries: Libraries,
    /// One for each primary.
    pub saved: Vec<Saved>,
}

/// The value of the field `stream`.
pub fn stream_field(replication_id: &str, database: u64, slots: &str) -> (&'static str, Bytes) {
    ("stream", format!("{replication_id} {database} {slots}").into())
}

/// The value of the field `keys`: an array of database, name and reason for each key. Those in doubt have no reason.
pub fn keys_field(left_out: &BTreeMap<Key, String>, doubted: &BTreeSet<Key>) -> (&'static str, Bytes) {
    const FRAME_BYTES: usize = 48;
    let keys = left_out.iter().map(|(key, reason)| (key, reason.as_str())).chain(doubted.iter().map(|key| (key, "")));
    let (mut array, mut bytes, mut encoded) = (Request { database: 0, arguments: Vec::new() }, 0, BytesMut::new());
    for (key, reason) in keys {
        bytes += FRAME_BYTES + key.name.len() + reason.len();
        if bytes > SAVED_BYTES_MAX {
            return ("keys", Bytes::new());
        }
        array = array.text(key.database).bytes(&key.name).text(reason);
    }
    array.encode(&mut encoded);
    ("keys", encoded.freeze())
}

fn keys_of(mut field: &[u8]) -> Option<(BTreeMap<Key, String>, BTreeSet<Key>)> {
    let (array, mut left_out, mut doubted) = (wire::decode(&mut field).ok()?, BTreeMap::new(), BTreeSet::new());
    for [database, name, reason] in array.items().as_chunks().0 {
        let key = Key { database: database.number()?, name: name.bytes()? };
        if reason.text().is_empty() {
            doubted.insert(key);
        } else {
            left_out.insert(key, reason.text().into_owned());
        }
    }
    Some((left_out, doubted))
}

/// Notes which libraries of the target are copies, so that a later run can delete those that the source has deleted.
pub fn save_libraries<'a>(target: &mut Server, names: impl Iterator<Item = &'a Bytes>) -> Result<()> {
    let names = names.cloned().collect::<Vec<_>>().join(&b' ');
    target.ask(marker::KEY.request("HSET").words("libraries").all([names.into()])).map(drop)
}

/// The run whose marker the target has; `None` without a marker. An error says why it cannot be resumed. Nothing is changed.
pub fn find(target: &mut Server, primaries: &mut [Server]) -> Result<Option<Earlier>> {
    let fields = target.ask(marker::KEY.request("HMGET").words("owner stop libraries"))?;
    let [owner @ Reply::Bytes(_), stop, names] = fields.items() else { return Ok(None) };
    if stop.bytes().is_some() {
        return Err(target.endpoint.fails(
            "holds the copy of a run that `cut-over` has told to stop: run `cut-over` again; if that fails, empty the target with FLUSHALL and start again",
        ));
    }
    let mut saved = Vec::new();
    for primary in primaries {
        saved.push(saved_for(target, primary)?.map_err(|why| {
            target.endpoint.fails(format!(
                "holds the incomplete copy of another run, which cannot be resumed because {why}: if that run has ended, empty the target with FLUSHALL and start again"
            ))
        })?);
    }
    let mut libraries = target.libraries()?;
    libraries.retain(|name, _| names.text().split(' ').any(|copied| copied.as_bytes() == name));
    Ok(Some(Earlier { owner: owner.text().into_owned(), libraries, saved }))
}

/// The inner error completes "cannot be resumed because".
fn saved_for(target: &mut Server, primary: &mut Server) -> Result<std::result::Result<Saved, String>> {
    let source = primary.endpoint.to_string();
    let fields = target.ask(marker::KEY.request("HMGET").all(["offset", "stream", "keys"].map(|name| marker::field(name, primary))))?;
    let [offset @ Reply::Bytes(_), stream @ Reply::Bytes(_), Reply::Bytes(keys)] = fields.items() else {
        return Ok(Err(format!("it has not finished copying a snapshot of {source}, or that server was restarted or replaced since")));
    };
    let Some((left_out, doubted)) = keys_of(keys) else { return Ok(Err("too many of its keys were left out or in doubt".to_owned())) };
    let stream = stream.text();
    let mut words = stream.splitn(3, ' ');
    let (Some(id), Some(Ok(database)), Some(slots), Some(offset)) =
        (words.next(), words.next().map(str::parse), words.next(), offset.number())
    else {
        return Ok(Err("its marker is damaged".to_owned()));
    };
    if own_slots(primary)? != slots {
        return Ok(Err(format!("{source} has other slots by now")));
    }
    // Asked first, since a PSYNC that cannot continue makes the source fork for a snapshot.
    let info = primary.info("replication")?;
    if info.get("master_replid").is_none_or(|now| now != id) {
        return Ok(Err(format!("{source} has dropped its backlog, after a failover or after repl-backlog-ttl")));
    }
    let first = info.get("repl_backlog_first_byte_offset").and_then(|first| first.parse::<u64>().ok());
    if let Some(missing @ 1..) = first.map(|first| first.saturating_sub(offset + 1)) {
        return Ok(Err(format!("the backlog of {source} is {missing} bytes too short, which a larger repl-backlog-size prevents")));
    }
    Ok(Ok(Saved { replication_id: id.to_owned(), offset, database, left_out, doubted }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn saved_keys_read_back_unless_they_are_too_many() {
        let key = |database, name: &[u8]| Key { database, name: Bytes::copy_from_slice(name) };
        let (left_out, doubted) = ([(key(16, b"a\r\n\xff"), "too large".to_owned())].into(), [key(0, b""), key(3, b"b")].into());
        assert_eq!(keys_of(&keys_field(&left_out, &doubted).1), Some((left_out, doubted)));
        assert_eq!(keys_of(&keys_field(&BTreeMap::new(), &BTreeSet::new()).1), Some(Default::default()));
        assert_eq!(keys_of(&keys_field(&BTreeMap::new(), &[key(0, &vec![0; SAVED_BYTES_MAX])].into()).1), None);
    }
}
