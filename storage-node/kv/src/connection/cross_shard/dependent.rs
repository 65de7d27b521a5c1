//! Commands whose keys lie in several slots, and that depend on each other.
//!
//! | commands | how they run |
//! | --- | --- |
//! | pops of several keys | key by key, until one has something |
//! | LMOVE, SMOVE and their like | a check, then a removal and an insertion |
//! | all others | unchanged, on [copies] of their keys; what they change is written back |

use super::{
    call_by_call::{Shards, call_in},
    copies::{self, Copied},
    pops,
    scratch::Scratch,
};
use crate::{
    Effect, Facts, Failure, Family, Overlay, Reply, View,
    command::{self, Call, call::events::events_of, copy},
    format::record::{self, Keyspace},
    limits,
    view::scripts::Reach,
};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{Hlc, SlotRange};

/// Evaluates a call that is not [independent](Call::is_independent), and is no script.
pub(super) fn evaluate(call: &Call, shards: &Shards<'_, '_>) -> Result<Reply, Failure> {
    if let Some(pops) = pops::one_by_one(call) {
        let nothing = without_keys(call)?;
        let mut replies = pops.into_iter().map(|pop| Ok(shards.ask(&[pop])?.pop().unwrap_or(Reply::Null)));
        return replies.find(|reply| reply.as_ref() != Ok(&nothing)).unwrap_or(Ok(nothing));
    }
    match call.spec.name {
        "lmove" | "blmove" | "rpoplpush" | "brpoplpush" => move_element(call, shards),
        "smove" => move_member(call, shards),
        _ => on_copies(call, shards),
    }
}

/// The reply to a call if none of its keys exists. That is an error if the call is malformed.
pub(super) fn without_keys(call: &Call) -> Result<Reply, Failure> {
    call.evaluate_part(&mut View::new(&Scratch::new(&|_| Ok(())), &mut Overlay::default(), Hlc::ZERO))
}

/// A call of one key, in the database of another call.
fn beside(call: &Call, name: &'static str, words: &[&Bytes]) -> Call {
    let words = [Bytes::from_static(name.as_bytes())].into_iter().chain(words.iter().copied().cloned()).collect();
    Call { keyspace: call.keyspace, ..command::parse_bare(words).expect("it is well formed") }
}

fn move_element(call: &Call, shards: &Shards<'_, '_>) -> Result<Reply, Failure> {
    let (nothing, source, destination) = (without_keys(call)?, &call.arguments[1], &call.arguments[2]);
    let is_left = |position: usize| call.arguments[position].eq_ignore_ascii_case(b"left");
    let (from_left, to_left) = if call.spec.name.ends_with("lmove") { (is_left(3), is_left(4)) } else { (false, true) };
    let index = Bytes::from_static(if from_left { b"0" } else { b"-1" });
    let element = match &shards.ask(&[beside(call, "lindex", &[source, &index]), beside(call, "llen", &[destination])])?[..] {
        [Reply::Error(error), _] | [Reply::Bulk(_), Reply::Error(error)] => return Err(error.clone().into()),
        [Reply::Bulk(element), _] => element.clone(),
        _ => return Ok(nothing),
    };
    let (pop, push) = (if from_left { "lpop" } else { "rpop" }, if to_left { "lpush" } else { "rpush" });
    shards.write_all(&[beside(call, push, &[destination, &element]), beside(call, pop, &[source])])?;
    Ok(Reply::Bulk(element))
}

fn move_member(call: &Call, shards: &Shards<'_, '_>) -> Result<Reply, Failure> {
    let (source, destination, member) = (&call.arguments[1], &call.arguments[2], &call.arguments[3]);
    let checks = [beside(call, "scard", &[source]), beside(call, "scard", &[destination]), beside(call, "sismember", &[source, member])];
    match &shards.ask(&checks)?[..] {
        [Reply::Error(error), ..] | [Reply::Integer(1..), Reply::Error(error), _] => Err(error.clone().into()),
        [.., Reply::Integer(1)] => {
            shards.write_all(&[beside(call, "srem", &[source, member]), beside(call, "sadd", &[destination, member])])?;
            Ok(Reply::from_bool(true))
        }
        _ => Ok(Reply::from_bool(false)),
    }
}

/// The keys of a call with their databases, and whether it reads the value of each. Of a key that it only replaces, a large value is no obstacle.
fn keys_of(call: &Call) -> Result<BTreeMap<(u8, Bytes), bool>, Failure> {
    let (name, mut keys) = (call.spec.name, BTreeMap::new());
    for (nth, position) in call.key_positions().enumerate() {
        let is_replaced = match name {
            "msetnx" | "msetex" => true,
            "rename" | "renamenx" | "copy" | "sort" | "georadius" | "georadiusbymember" => nth == 1,
            _ => nth == 0 && (name.ends_with("store") || name == "bitop"),
        };
        let elsewhere = if name == "copy" && is_replaced { copy::parse_options(&call.arguments[3..])?.1 } else { None };
        *keys.entry((elsewhere.unwrap_or(call.keyspace.database), call.arguments[position].clone())).or_default() |= !is_replaced;
    }
    Ok(keys)
}

fn on_copies(call: &Call, shards: &Shards<'_, '_>) -> Result<Reply, Failure> {
    let (scratch, kept) = (&shards.scratch, shards.scratch.kept.get());
    let writes_and_reply = change_copies(call, shards);
    scratch.end_view();
    scratch.kept.set(kept);
    shards.keep(0)?;
    let (writes, reply) = writes_and_reply?;
    if !writes.is_empty() {
        shards.write_all(&writes)?;
    }
    Ok(reply)
}

/// Evaluates a call over copies of its keys. Returns the calls that write back what it has changed, and its reply.
fn change_copies(call: &Call, shards: &Shards<'_, '_>) -> Result<(Vec<Call>, Reply), Failure> {
    let (scratch, values) = (&shards.scratch, fetch(keys_of(call)?, shards)?);
    // The shards have found these keys alive, so they are here too, whatever this node's clock says.
    let first_expiry = values.iter().filter_map(|(_, value)| value.expire_ms).min();
    let hlc = first_expiry.map_or(shards.hlc, |expire_ms| shards.hlc.min(Hlc::from_millis(expire_ms.min(shards.hlc.millis()))));
    let facts = Facts { slots: SlotRange::ONE, effect_bytes_max: limits::HELD_BYTES_MAX, node: None, ..shards.facts };
    let mut overlay = Overlay::default();

    let mut view = View::with_facts(scratch, &mut overlay, hlc, facts);
    for ((database, key), value) in values {
        view.select(database);
        value.store(&key, &mut view)?;
    }
    let hlc = view.finish().hlc.next(0);
    scratch.end_view();

    let ask = |database: u8, calls: Vec<Vec<Bytes>>| {
        shards.ask(&calls.into_iter().map(|words| call_in(database, words)).collect::<Result<Vec<_>, _>>()?)
    };
    let mut view = View::with_facts(scratch, &mut overlay, hlc, facts);
    (view.reach, view.rights) = (Reach::Copies(&ask), shards.rights());
    let reply = Call { keyspace: Keyspace { is_one_slot: true, ..call.keyspace }, ..call.clone() }.evaluate_part(&mut view)?;
    let changed: BTreeSet<(u8, Bytes)> = view.finish().effects.iter().filter_map(key_of).collect();
    scratch.end_view();

    let (mut view, mut writes) = (View::with_facts(scratch, &mut overlay, hlc, facts), Vec::new());
    for (database, key) in changed {
        view.select(database);
        let value = Copied::load(&key, limits::COPIED_BYTES_MAX, &mut view)?;
        shards.keep(value.as_ref().and_then(|value| value.dump.as_ref()).map_or(0, Bytes::len))?;
        let events = events_of(call, &key, value.is_some());
        writes.push(copies::write(database, &key, value, &events));
    }
    Ok((writes, reply))
}

/// A key with its database, and its value.
type Fetched = ((u8, Bytes), Copied);

/// The values of those keys that exist.
fn fetch(keys: BTreeMap<(u8, Bytes), bool>, shards: &Shards<'_, '_>) -> Result<Vec<Fetched>, Failure> {
    /// The values of one round trip are bounded only one by one.
    const DUMPS_AT_ONCE: usize = 8;
    let (mut values, mut left) = (Vec::new(), limits::COPIED_BYTES_MAX);
    let (read, replaced): (Vec<_>, Vec<_>) = keys.into_iter().partition(|(_, is_read)| *is_read);
    let mut groups: Vec<Vec<_>> = read.chunks(DUMPS_AT_ONCE).map(<[_]>::to_vec).collect();
    match groups.first_mut() {
        Some(first) => first.extend(replaced),
        None => groups.extend((!replaced.is_empty()).then_some(replaced)),
    }
    for group in groups {
        let read = |((database, key), is_read): &((u8, Bytes), bool)| copies::read(*database, key, if *is_read { left.max(1) } else { 0 });
        let replies = shards.ask(&group.iter().map(read).collect::<Vec<_>>())?;
        for ((key, _), reply) in group.into_iter().zip(replies) {
            let Some(value) = Copied::of(reply)? else { continue };
            let bytes = value.dump.as_ref().map_or(0, Bytes::len);
            left = left.checked_sub(bytes).ok_or(copies::TOO_LARGE)?;
            shards.keep(bytes)?;
            values.push((key, value));
        }
    }
    Ok(values)
}

/// The database and the key whose record an effect writes.
fn key_of(effect: &Effect) -> Option<(u8, Bytes)> {
    let (Effect::Put { family: Family::Meta, key, .. } | Effect::Delete { family: Family::Meta, key }) = effect else { return None };
    Some((record::database(key).filter(|database| *database < record::DATABASES)?, key.slice_ref(record::user_key(key)?)))
}
