//! A piece of a stream: a page of entries, with the state of the stream and what is pending between the page's ends.

use super::strings;
use crate::{Result, key::Key, limits::PAGE_ELEMENTS, server::Server, wire::Reply};
use bytes::Bytes;
use strata_kv::{
    StreamId,
    format::rdb::{
        Stream,
        streams::{Consumer, Delivery, Group},
    },
};

/// The entries in a reply to XRANGE.
pub(super) fn entries_of(reply: &Reply) -> Option<Stream> {
    let entry = |entry: &Reply| match entry.items() {
        [id, fields] => id_of(id).zip(strings(fields)),
        _ => None,
    };
    Some(Stream { entries: reply.items().iter().map(entry).collect::<Option<_>>()?, ..Stream::default() })
}

fn id_of(reply: &Reply) -> Option<StreamId> {
    StreamId::parse(&reply.bytes()?, 0)
}

/// Completes a page that was read from the id `from` on. The inner error is a refusal of the server, as for a key that has gone.
pub(super) fn add_groups(
    server: &mut Server,
    key: &Key,
    page: &mut Stream,
    (from, is_last): (Option<&Bytes>, bool),
) -> Result<std::result::Result<(), String>> {
    let replies = server.ask_all(&[key.request("XINFO STREAM"), key.request("XINFO GROUPS")])?;
    if let Some(error) = replies.iter().find_map(Reply::error) {
        return Ok(Err(error.to_owned()));
    }
    let (info, groups) = (&replies[0], replies[1].items());
    page.last = server.understood("XINFO STREAM", info.field("last-generated-id").and_then(id_of))?;
    // Servers before Redis 7.0 keep neither of these.
    page.max_deleted = info.field("max-deleted-entry-id").and_then(id_of).unwrap_or_default();
    page.added = ["entries-added", "length"].iter().filter_map(|name| info.field(name)?.number()).max().unwrap_or_default();
    let from = from.and_then(|id| StreamId::parse(id, 0)).unwrap_or_default();
    let to = page.entries.last().filter(|_| !is_last).map_or(StreamId::MAX, |(id, _)| *id);
    for described in groups {
        let named = described.field("name").and_then(Reply::bytes).zip(described.field("last-delivered-id").and_then(id_of));
        let (name, last) = server.understood("XINFO GROUPS", named)?;
        let mut group = Group { name, last, read: described.field("entries-read").and_then(Reply::number), ..Group::default() };
        if let Err(error) = fill_group(server, key, &mut group, (from, to))? {
            return Ok(Err(error));
        }
        page.groups.push(group);
    }
    Ok(Ok(()))
}

/// Adds the consumers of a group, and its pending entries within a range of ids.
fn fill_group(
    server: &mut Server,
    key: &Key,
    group: &mut Group,
    (from, to): (StreamId, StreamId),
) -> Result<std::result::Result<(), String>> {
    let now_ms = server.now_ms()?;
    let since = |idle: &Reply| Some(now_ms.saturating_sub(idle.number()?));
    let consumers = server.try_ask(key.request("XINFO CONSUMERS").bytes(&group.name))?;
    for consumer in consumers.items() {
        let name = server.understood("XINFO CONSUMERS", consumer.field("name").and_then(Reply::bytes))?;
        let seen_ms = consumer.field("idle").and_then(since).unwrap_or(now_ms);
        group.consumers.push(Consumer { name, seen_ms, active_ms: consumer.field("inactive").map_or(Some(seen_ms), since) });
    }
    let mut next = Some(from);
    while let Some(from) = next.filter(|from| *from <= to) {
        // Kvrocks 2.14 returns nothing if the range has another end.
        let pending = server.try_ask(key.request("XPENDING").bytes(&group.name).text(from).words("+").text(PAGE_ELEMENTS))?;
        if let Some(error) = consumers.error().or(pending.error()) {
            return Ok(Err(error.to_owned()));
        }
        next = None;
        for entry in pending.items() {
            let read = match entry.items() {
                [id, owner, idle, count] => id_of(id).zip(owner.bytes()).zip(count.number()).map(|read| (read, since(idle))),
                _ => None,
            };
            let (((id, owner), deliveries), delivered_ms) = server.understood("XPENDING", read.filter(|(((id, _), _), _)| *id >= from))?;
            if id > to {
                return Ok(Ok(()));
            }
            // An entry that XNACK has released has an owner with an empty name, who is no consumer.
            let consumer = group.consumers.iter().position(|known| known.name == owner).unwrap_or(group.consumers.len());
            if consumer == group.consumers.len() {
                group.consumers.push(Consumer { name: owner, ..Consumer::default() });
            }
            group.pending.insert(id, Delivery { consumer, delivered_ms: delivered_ms.unwrap_or_default(), deliveries });
            next = id.next().filter(|_| pending.items().len() as u64 >= PAGE_ELEMENTS);
        }
    }
    Ok(Ok(()))
}
