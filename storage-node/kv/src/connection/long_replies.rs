//! Long replies of forwarded writes, stored for a retry. From feature level 12 on.
//!
//! A retry mark keeps its reply in the memory of each replica, where there is little room. But the reply to a pop is the only copy of its
//! element. So a long one goes into a [side record](SideRecord), in the entry of its write. The mark then replays [`LOST`](reply_codec::LOST),
//! and the client's node [reads](read_call) the record.
//!
//! A shard has one record for each connection and each place in a batch. The connection's next batch overwrites it.

use crate::{
    Failure, Reply, RequestId, View,
    command::{Call, Keys, Run, Spec},
    format::record::{self, SideKind, SideRecord},
    limits,
    protocol::reply_codec,
};
use bytes::{Bytes, BytesMut};

/// The effects of a record without its reply are smaller than this, in bytes.
const OVERHEAD_BYTES: usize = 512;

/// `reply|read name slot batch`. It is no command: clients cannot name it.
pub(crate) static READ: Spec = Spec {
    name: "reply|read",
    arity: 4,
    flags: &["readonly"],
    keys: Keys::NONE,
    run: Run::Slot(read),
    group: "server",
    since: "7.2.0",
    summary: "Returns the stored reply to a write.",
    subcommands: &[],
};

/// The name has no space, unlike that of every client of ONCE.
fn name_of(id: RequestId) -> Bytes {
    format!("{:x}.{}", id.connection, id.number).into()
}

/// Stores the reply to a call if it is long, the call has written, and both fit one entry.
pub(crate) fn store(reply: &Reply, view: &mut View<'_>) -> Result<(), Failure> {
    let Some((id, short_bytes, left_bytes)) = view.reply_room() else { return Ok(()) };
    let (size, room) = (reply.size(), left_bytes.saturating_sub(OVERHEAD_BYTES));
    if size <= short_bytes || size > room {
        return Ok(());
    }
    let mut bytes = BytesMut::with_capacity(size);
    reply_codec::encode(reply, &mut bytes);
    if bytes.len() <= room {
        // Rounded, so that most writes of a busy connection leave the due entry alone.
        let expire_ms = (view.now_ms() + limits::STORED_REPLY_MILLIS).next_multiple_of(limits::STORED_REPLY_MILLIS);
        let side = SideRecord { expire_ms, number: id.batch, bytes: bytes.freeze() };
        view.put_side(SideKind::Once, record::once_key(0, &name_of(id)), &side)?;
        view.has_stored_reply = true;
    }
    Ok(())
}

/// The call that reads the stored reply to a write from the shard of a slot. Without one, it replies [`LOST`](reply_codec::LOST).
pub fn read_call(id: RequestId, slot: u16) -> Call {
    let batch = Bytes::copy_from_slice(&id.batch.to_be_bytes());
    Call::new(&READ, vec![Bytes::from_static(READ.name.as_bytes()), name_of(id), slot.to_string().into(), batch])
}

fn read(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let [_, name, _, batch] = arguments else { return Err(reply_codec::LOST.into()) };
    let stored = view.side(&record::once_key(0, name))?.filter(|side| side.number.to_be_bytes() == batch[..]);
    Ok(reply_codec::replay(stored.map(|side| side.bytes).unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Facts, Overlay, command, testing::MapStore};
    use strata_base::{FeatureLevel, Hlc};

    const ID: RequestId = RequestId { connection: 7, batch: 3, number: 1, sent_ms: 0 };
    const LOST: Reply = Reply::Error(reply_codec::LOST);

    /// Swaps a value of some length with `facts`. Returns the reply, and what is read for `id` after a time.
    fn swap(bytes: usize, facts: Facts, (id, after_ms): (RequestId, u64)) -> (Reply, Reply) {
        let (tablet, mut overlay) = (MapStore::default(), Overlay::default());
        let mut run = |call: Call, facts, now_ms| {
            let mut view = View::with_facts(&tablet, &mut overlay, Hlc::from_millis(now_ms), facts);
            (call.evaluate(&mut view), view.finish().has_stored_reply)
        };
        let call = |name: &'static str, value: Vec<u8>| command::parse(vec![name.into(), "key".into(), value.into()]).expect("a command");
        let plain = Facts { level: facts.level, ..Facts::default() };
        run(call("set", vec![b'v'; bytes]), plain, 1);
        let (reply, is_stored) = run(call("getset", Vec::new()), facts, 2);
        let (read, _) = run(read_call(id, 0), plain, 3 + after_ms);
        assert!(is_stored || read == LOST);
        (reply, read)
    }

    fn tagged() -> Facts {
        Facts { request: Some(ID), level: FeatureLevel::NEWEST, ..Facts::default() }
    }

    #[test]
    fn a_long_reply_is_read_by_its_own_request_for_a_while() {
        let (reply, read) = swap(1_000_000, tagged(), (ID, limits::STORED_REPLY_MILLIS));
        assert!(reply == Reply::bulk(vec![b'v'; 1_000_000]) && read == reply);
        for other in [RequestId { batch: 4, ..ID }, RequestId { number: 0, ..ID }, RequestId { connection: 8, ..ID }] {
            assert_eq!(swap(10_000, tagged(), (other, 0)).1, LOST);
        }
        assert_eq!(swap(10_000, tagged(), (ID, 2 * limits::STORED_REPLY_MILLIS)).1, LOST);
    }

    /// Nodes of different builds send it to each other, and its name is that of the stored record.
    #[test]
    fn the_call_keeps_its_words() {
        let call = read_call(RequestId { connection: 0xab, ..ID }, 5);
        assert_eq!(call.arguments, [&b"reply|read"[..], b"ab.1", b"5", &[0, 0, 0, 0, 0, 0, 0, 3]]);
        assert_eq!(crate::connection::transaction::call_of(&call.arguments).map(|call| call.slot()), Some(Ok(Some(5))));
    }

    #[test]
    fn a_write_succeeds_where_its_reply_is_not_stored() {
        let (untagged, old) = (Facts { request: None, ..tagged() }, Facts { level: FeatureLevel::SLABS, ..tagged() });
        for (bytes, facts) in [(100, tagged()), (10_000, untagged), (10_000, old), (10_000, Facts { effect_bytes_max: 10_000, ..tagged() })]
        {
            assert_eq!(swap(bytes, facts, (ID, 0)), (Reply::bulk(vec![b'v'; bytes]), LOST));
        }
    }
}
