//! Writes RDB files.

use crate::opcode;
use std::io::{self, Write};
use strata_kv::format::rdb::{CHECKSUM, Outline, Stream, Value, put_length, put_string};

/// The version of Redis 7.0, the first with libraries. Only a hash with fields that expire needs a newer server, whatever the version says.
const HEAD: &[u8] = b"REDIS0010";

/// Number of bytes that are gathered before they are passed on.
const BUFFER_BYTES: usize = 64 << 10;

/// Writes keys and libraries in any order. The file is whole only after [`Writer::finish`].
pub struct Writer<W> {
    output: W,
    buffer: Vec<u8>,
    checksum: crc::Digest<'static, u64, crc::Table<16>>,
    database: Option<u64>,
}

impl<W: Write> Writer<W> {
    /// Begins a file.
    pub fn new(output: W) -> Writer<W> {
        Writer { output, buffer: HEAD.to_vec(), checksum: CHECKSUM.digest(), database: None }
    }

    /// Writes the source code of a library of functions.
    pub fn library(&mut self, code: &[u8]) -> io::Result<()> {
        self.buffer.push(opcode::FUNCTIONS);
        put_string(&mut self.buffer, code);
        self.pass_on(BUFFER_BYTES)
    }

    /// Writes a key. `outline` has counted the `pieces` of its value. Each piece of a stream has all groups, with the pending entries of its range.
    pub fn key(
        &mut self,
        (database, key, expire_ms): (u64, &[u8], Option<u64>),
        outline: Outline,
        pieces: impl IntoIterator<Item = io::Result<Value>>,
    ) -> io::Result<()> {
        if self.database.replace(database) != Some(database) {
            self.buffer.push(opcode::SELECT_DATABASE);
            put_length(&mut self.buffer, database);
        }
        if let Some(expire_ms) = expire_ms {
            self.buffer.push(opcode::EXPIRES_MS);
            self.buffer.extend(expire_ms.to_le_bytes());
        }
        self.buffer.push(outline.kind_and_version().0);
        put_string(&mut self.buffer, key);
        outline.put_head(&mut self.buffer);
        let mut state: Option<Stream> = None;
        for piece in pieces {
            let piece = piece?;
            outline.put_elements(&piece, &mut self.buffer);
            self.pass_on(BUFFER_BYTES)?;
            if let Value::Stream(stream) = piece {
                state = Some(with_pending_of(stream, state));
            }
        }
        state.iter().for_each(|state| outline.put_stream_state(state, &mut self.buffer));
        Ok(())
    }

    /// Ends the file, and returns the output.
    pub fn finish(mut self) -> io::Result<W> {
        self.buffer.push(opcode::END);
        self.pass_on(0)?;
        self.output.write_all(&self.checksum.finalize().to_le_bytes())?;
        Ok(self.output)
    }

    fn pass_on(&mut self, bytes_min: usize) -> io::Result<()> {
        if self.buffer.len() >= bytes_min {
            self.checksum.update(&self.buffer);
            self.output.write_all(&self.buffer)?;
            self.buffer.clear();
            self.buffer.shrink_to(2 * BUFFER_BYTES);
        }
        Ok(())
    }
}

/// A piece of a stream with the pending entries of the pieces before it. Those of a consumer that has gone meanwhile are dropped, as it did.
fn with_pending_of(mut piece: Stream, before: Option<Stream>) -> Stream {
    for mut earlier in before.into_iter().flat_map(|before| before.groups) {
        let Some(group) = piece.groups.iter_mut().find(|group| group.name == earlier.name) else { continue };
        if !earlier.consumers.iter().map(|consumer| &consumer.name).eq(group.consumers.iter().map(|consumer| &consumer.name)) {
            earlier.pending.retain(|_, delivery| {
                let place = group.consumers.iter().position(|consumer| consumer.name == earlier.consumers[delivery.consumer].name);
                place.inspect(|place| delivery.consumer = *place).is_some()
            });
        }
        earlier.pending.extend(std::mem::take(&mut group.pending));
        group.pending = earlier.pending;
    }
    piece
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Item, Reader};
    use strata_kv::{
        StreamId,
        format::rdb::{
            Field,
            streams::{Consumer, Delivery, Group},
        },
    };

    /// The value that is read after these pieces were written.
    fn joined(pieces: &[Value]) -> Value {
        let (mut writer, mut outline) = (Writer::new(Vec::new()), Outline::of(&pieces[0]));
        pieces[1..].iter().for_each(|piece| outline.add(piece));
        writer.library(b"code").expect("memory takes it");
        writer.key((3, b"key", Some(7)), outline, pieces.iter().cloned().map(Ok)).expect("memory takes it");
        let file = writer.finish().expect("memory takes it");
        let mut reader = Reader::new(&file[..]);
        assert_eq!(reader.read(), Ok(Some(Item::Library("code".into()))));
        let Ok(Some(Item::Key { database: 3, value: Some(value), expire_ms: Some(7), .. })) = reader.read() else {
            panic!("a key follows")
        };
        assert_eq!(reader.read(), Ok(None));
        value
    }

    #[test]
    fn a_field_that_expires_may_come_in_any_piece() {
        let fields = [("a", None), ("b", Some(9_000)), ("c", Some(5_000))];
        let fields = fields.map(|(name, expire_ms)| Field { name: name.into(), value: vec![7; BUFFER_BYTES].into(), expire_ms });
        assert_eq!(joined(&fields.clone().map(|field| Value::Hash(vec![field]))), Value::Hash(fields.to_vec()));
    }

    #[test]
    fn a_stream_keeps_the_pending_entries_of_all_its_pieces() {
        let stream = |consumers: &[&'static str], owners: &[(u64, usize)]| {
            let consumers = consumers.iter().map(|name| Consumer { name: (*name).into(), seen_ms: 1, active_ms: Some(1) }).collect();
            let pending = owners.iter().map(|&(millis, consumer)| (StreamId::new(millis, 0), Delivery { consumer, ..Delivery::default() }));
            let (last, pending) = (StreamId::new(2, 0), pending.collect());
            let entries = owners.iter().map(|(millis, _)| (StreamId::new(*millis, 0), vec!["f".into(), "v".into()])).collect();
            let groups = vec![Group { name: "g".into(), last, read: Some(2), consumers, pending }];
            Value::Stream(Stream { entries, last, added: 2, groups, ..Stream::default() })
        };
        assert_eq!(joined(&[stream(&["b"], &[(1, 0)]), stream(&["a", "b"], &[(2, 0)])]), stream(&["a", "b"], &[(1, 1), (2, 0)]));
    }
}
